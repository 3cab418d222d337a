//! The methods about meters: their consumption, their bills, and the proof of a bill.
//!
//! Consumption follows from the history of either store, by the rules that totals use. In the period of a total, it is
//! exactly the quantity that the total counts, so that a chart agrees with the bill.
mod billed;
mod bills;
mod consumption;
mod periods;
mod totals;

pub(crate) use bills::permitted_bundle;

use crate::{
    RpcError,
    api::{Api, Module, heavy, json},
    private::Selection,
};
use alloy_primitives::B256;
use jsonrpsee::server::RegisterMethodError;
use pervade_evm_ext::things;
use pervade_storage::ObservationFilter;
use std::time::Duration;

/// The time after which a page ends with the current meter or total.
const PAGE_TIME_MAX: Duration = Duration::from_secs(1);

pub(crate) fn register(module: &mut Module) -> Result<(), RegisterMethodError> {
    heavy(module, "pervade_getConsumption", 1, |api, arguments| json(&consumption::page(api, arguments)?))?;
    heavy(module, "pervade_getBills", 1, |api, arguments| json(&bills::page(api, arguments)?))?;
    heavy(module, "pervade_getBillProof", 1, |api, arguments| json(&bills::proof(api, arguments)?))
}

/// The device or the fleet that a call is about.
struct Target {
    device: Option<B256>,
    /// The fleet, or the device if it has none.
    thing: B256,
    is_private: bool,
}

impl Target {
    fn new(api: &Api, has_private_role: bool, source: Option<B256>, fleet: Option<B256>) -> Result<Self, RpcError> {
        let name = source.xor(fleet).ok_or_else(|| RpcError::argument(0, "either a source or a fleet is required"))?;
        let names = ObservationFilter { sources: vec![name], ..ObservationFilter::default() };
        let (private, view) = (Selection::of(api, &names, has_private_role, false)?, api.storage().latest_view());
        let thing = match &private {
            _ if fleet.is_some() => name,
            Some(selection) => selection.stream,
            None => things::fleet_of(api.spec(), &view, view.number(), name)?.unwrap_or(name),
        };
        Ok(Self { device: source, thing, is_private: private.is_some() })
    }
}
