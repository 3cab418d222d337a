//! Finds the totals that the owner of a device has approved.
use super::Target;
use crate::{RpcError, api::Api, browse::events, eth::view};
use alloy_primitives::B256;
use alloy_sol_types::SolCall;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{
    IMeasurements::{self, Progress, Stage},
    ITotals::{self, Exchange, Meter, Tariff, TotalTerms},
};
use std::{collections::BTreeSet, ops::Range};

impl Target {
    /// Returns the numbers of the totals that can list the device or the fleet's devices, newest first.
    pub(super) fn totals(&self, api: &Api) -> Result<Vec<u64>, RpcError> {
        let mut found = BTreeSet::new();
        for thing in BTreeSet::from_iter(self.device.into_iter().chain([self.thing])) {
            let approved = events::<ITotals::TotalApproved>(api, THINGS_ADDRESS, &[None, Some(thing)])?;
            found.extend(approved.iter().map(|it| it.event.measurement));
        }
        Ok(found.into_iter().rev().collect())
    }
}

/// A total in the latest state.
pub(super) struct Total {
    pub(super) terms: TotalTerms,
    pub(super) progress: Progress,
    pub(super) tariff: Tariff,
    pub(super) meters: Vec<Meter>,
    pub(super) exchanges: Vec<Exchange>,
}

fn read<C: SolCall>(api: &Api, call: &C) -> Result<C::Return, RpcError> {
    view(api, THINGS_ADDRESS, call)?
        .ok_or_else(|| RpcError::Internal { reason: format!("{} has failed", C::SIGNATURE) })
}

impl Total {
    /// Loads a total that exists, unless it is canceled or its period does not touch `times`, in Unix seconds.
    pub(super) fn load(api: &Api, measurement: u64, times: &Range<u64>) -> Result<Option<Self>, RpcError> {
        let common = read(api, &IMeasurements::termsOfCall { measurement })?;
        let progress = read(api, &IMeasurements::progressOfCall { measurement })?;
        if common.endTime < times.start || common.startTime > times.end || progress.stage == Stage::Canceled {
            return Ok(None);
        }
        let terms = read(api, &ITotals::totalTermsOfCall { measurement })?;
        Ok(Some(Self {
            tariff: read(api, &ITotals::tariffOfCall { id: terms.tariff })?,
            meters: read(api, &ITotals::metersOfCall { id: terms.meters })?,
            exchanges: read(api, &ITotals::exchangesOfCall { measurement })?,
            terms,
            progress,
        }))
    }

    /// Returns the period in Unix seconds.
    pub(super) fn period(&self) -> Range<u64> {
        let boundaries = &self.tariff.boundaries;
        boundaries.first().copied().unwrap_or_default()..boundaries.last().copied().unwrap_or_default()
    }

    /// Returns the Unix seconds whose readings can count.
    pub(super) fn evidence(&self) -> Range<u64> {
        let (period, max_gap) = (self.period(), u64::from(self.tariff.maxGapSeconds));
        period.start.saturating_sub(max_gap)..period.end + max_gap
    }

    /// Returns the devices that have served as the same meter as this one.
    pub(super) fn devices_with(&self, device: B256) -> BTreeSet<B256> {
        let meter = self.source(device).map(|(meter, _)| meter);
        self.sources().filter(|(index, _)| Some(*index) == meter).map(|(_, source)| source.device).collect()
    }

    /// Returns the index of the register with this property.
    pub(super) fn register(&self, property: B256) -> Option<usize> {
        self.tariff.registers.iter().position(|register| register.property == property)
    }

    /// Returns each device that has served as a meter, with the index of that meter.
    pub(super) fn sources(&self) -> impl Iterator<Item = (u32, &Meter)> {
        (0..).zip(&self.meters).chain(self.exchanges.iter().map(|exchange| (exchange.meter, &exchange.successor)))
    }

    /// Returns the first of [`Self::sources`] with this device.
    pub(super) fn source(&self, device: B256) -> Option<(u32, &Meter)> {
        self.sources().find(|(_, source)| source.device == device)
    }

    /// Returns the exchanges of a meter, each with the device that it removes.
    pub(super) fn exchanges_of(&self, meter: u32) -> impl Iterator<Item = (B256, &Exchange)> {
        let devices = self.sources().filter(move |(index, _)| *index == meter).map(|(_, source)| source.device);
        devices.zip(self.exchanges.iter().filter(move |exchange| exchange.meter == meter))
    }
}
