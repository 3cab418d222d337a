//! Predicts the gas of a stream's batches. An estimate makes the node execute a batch several times, so it is only
//! requested while the cost is unknown or unusually high. The prediction is generous, since unused gas is not charged.
use pervade_contracts::{
    Rules,
    batch::{Device, Entry},
};

/// The gas of a batch without its entries.
pub(super) const BATCH_GAS: u64 = 100_000;
/// The gas that is assumed for an entry at least. It covers a device's first message with a few values.
const ENTRY_GAS: u64 = 50_000;
/// The gas of a byte of calldata (EIP-7623).
const BYTE_GAS: u64 = 40;
/// The additional gas of an entry that enrolls its device.
const ENROLL_GAS: u64 = 150_000;
/// The gas that is added to a prediction where possible, so that one expensive entry does not fail a small batch.
const SPARE_GAS: u64 = 1_000_000;
/// The number of batches after which an unusually high cost is estimated again.
const ESTIMATE_PERIOD: u32 = 8;

#[derive(Debug)]
pub(super) struct GasModel {
    entry_gas: u64,
    entries_max: usize,
    /// The number of batches that were sent since the last estimate, or `None` if that is no longer valid.
    since_estimate: Option<u32>,
}

impl Default for GasModel {
    fn default() -> Self {
        Self { entry_gas: ENTRY_GAS, entries_max: Rules::LATEST.limits.batch_messages_max, since_estimate: None }
    }
}

impl GasModel {
    pub(super) fn entries_max(&self) -> usize {
        self.entries_max
    }

    pub(super) fn entry_gas(&self, entry: &Entry) -> u64 {
        let enrolls = matches!(&entry.device, Device::Instance { enroll, .. } if !enroll.is_empty());
        self.entry_gas + BYTE_GAS * entry.payload.len() as u64 + if enrolls { ENROLL_GAS } else { 0 }
    }

    /// Returns the gas limit for a batch, or `None` if it must be estimated.
    pub(super) fn limit(&self, entries: &[Entry], gas_max: u64) -> Option<u64> {
        let is_current = self.since_estimate? < ESTIMATE_PERIOD || self.entry_gas == ENTRY_GAS;
        let gas = BATCH_GAS + entries.iter().map(|entry| self.entry_gas(entry)).sum::<u64>();
        (is_current && gas <= gas_max).then(|| gas_max.min(gas + SPARE_GAS))
    }

    pub(super) fn on_estimate(&mut self, entries: usize, gas: u64) {
        let average = gas.saturating_sub(BATCH_GAS) / entries.max(1) as u64;
        (self.entry_gas, self.since_estimate) = (ENTRY_GAS.max(average + average / 4), Some(0));
    }

    pub(super) fn on_sent(&mut self) {
        self.since_estimate = self.since_estimate.map(|batches| batches.saturating_add(1));
        self.entries_max = (self.entries_max * 2).min(Rules::LATEST.limits.batch_messages_max);
    }

    /// Halves the batch size, which isolates an entry that is too expensive on its own.
    pub(super) fn on_too_large(&mut self, entries: usize) {
        (self.entries_max, self.since_estimate) = ((entries / 2).max(1), None);
    }

    pub(super) fn on_failed(&mut self) {
        self.since_estimate = None;
    }
}
