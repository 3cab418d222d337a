//! Finds the agreements that cover the range of a correction.
use super::{Row, Table};
use crate::{
    AgreementError, AgreementHost, Agreements, Membership,
    error::{Result, internal},
    record::{AgreementCache, contract},
};
use alloy_primitives::{Address, B256};
use pervade_contracts::{agreements::IAgreements, corrections::CorrectionRecord};
use pervade_evm_ext::things;
use pervade_history::{HistoryError, HistoryStores, corrections::CoveringAgreements};
use pervade_rpc_types::AgreementStatus;
use std::sync::{Arc, Weak};

/// The most agreements that a correction lists.
const LISTED_MAX: usize = 16;

/// An engine that its own stores can hold.
pub(crate) struct Coverage {
    stores: Weak<HistoryStores>,
    host: Option<Arc<dyn AgreementHost>>,
    cache: Arc<AgreementCache>,
}

impl Coverage {
    pub(crate) fn of(engine: &Agreements) -> Self {
        Self { stores: Arc::downgrade(&engine.stores), host: engine.host.clone(), cache: engine.cache.clone() }
    }

    fn engine(&self) -> Result<Agreements> {
        let stores = self.stores.upgrade().ok_or_else(|| internal("the node is stopping"))?;
        Ok(Agreements { stores, host: self.host.clone(), cache: self.cache.clone() })
    }
}

impl CoveringAgreements for Coverage {
    fn has_party(&self, correction: &CorrectionRecord, member: u32) -> Result<bool, HistoryError> {
        let engine = &self.engine()?;
        let is_member = |account: Address| Membership::of(engine, account).map(|it| it.member == Some(member));
        let view = engine.storage().latest_view();
        let range = &correction.range;
        let thing = things::thing(engine.spec(), &view, view.number(), range.thing)?;
        let is_public_fleet = range.device.is_zero() && thing.is_some_and(|it| it.is_fleet);
        for row in during(engine, correction)? {
            let is_named = names(&row, correction, true);
            // An offer that was open at the time counts even if it is declined later.
            let had_lapsed = !has_started(&row) && row.expiry < range.times_ms.end / 1_000;
            if !had_lapsed
                && (is_named || is_public_fleet)
                && (is_member(row.supplier.address)? || is_member(row.customer.address)?)
                && (is_named || reads_instance(engine, &row, range.thing)?)
                && contract(engine, &IAgreements::agreementOfCall { id: row.id })?.offeredBlock <= correction.block
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn ids(&self, correction: &CorrectionRecord, has_private_role: bool) -> Result<Vec<u64>, HistoryError> {
        let rows = during(&self.engine()?, correction)?;
        let covering = rows.iter().filter(|row| has_started(row) && names(row, correction, has_private_role));
        Ok(covering.take(LISTED_MAX).map(|row| row.id).collect())
    }
}

const fn has_started(row: &Row) -> bool {
    matches!(row.last_status, AgreementStatus::Active | AgreementStatus::Ended)
}

/// Returns the rows whose time overlaps that of a correction.
fn during(engine: &Agreements, correction: &CorrectionRecord) -> Result<Vec<Arc<Row>>> {
    let times_ms = &correction.range.times_ms;
    let overlaps = |row: &&Arc<Row>| row.start(None) <= times_ms.end / 1_000 && times_ms.start / 1_000 <= row.end(None);
    // A damaged record hides only the items of its row, so it must not fail the queries of readings.
    match Table::read(engine, None, false, |table| Ok(table.rows.all.values().filter(overlaps).cloned().collect())) {
        // The readers of corrections try again after this kind of error.
        Err(error @ (AgreementError::Loading { .. } | AgreementError::Timeout)) => Err(internal(error)),
        rows => rows,
    }
}

/// Returns whether an agreement names a thing that a correction covers, or may do so because its items are unknown.
fn names(row: &Row, correction: &CorrectionRecord, has_private_role: bool) -> bool {
    let range = &correction.range;
    let devices = &row.view(has_private_role).devices;
    let is_listed = row.things.contains(&range.thing);
    if range.device.is_zero() {
        is_listed || devices.binary_search(&range.thing).is_ok()
    } else {
        devices.binary_search(&range.device).is_ok() || (is_listed && devices.is_empty())
    }
}

/// Returns whether an agreement reads a device of a public fleet. A draft lists that fleet, but a proposer need not.
fn reads_instance(engine: &Agreements, row: &Row, fleet: B256) -> Result<bool> {
    let view = engine.storage().latest_view();
    for device in &row.view(true).devices {
        if things::fleet_of(engine.spec(), &view, view.number(), *device)? == Some(fleet) {
            return Ok(true);
        }
    }
    Ok(false)
}
