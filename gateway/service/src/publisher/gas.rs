//! Predicts the gas and size of batches. An estimate makes the node execute a batch several times, so it is only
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
/// The gas that is added for each signed message where possible. Every eighth one takes a new storage slot for its
/// sequence number, and a fleet's devices can all reach that number in a batch that was not estimated.
const SEQUENCE_SLOT_GAS: u64 = 20_000;
/// The number of batches after which an unusually high cost is estimated again.
const ESTIMATE_PERIOD: u32 = 8;
/// The same for signed messages, whose cost is always high.
const SIGNED_ESTIMATE_PERIOD: u32 = 128;
/// The most batches between two failures for which the second one counts as a repetition.
const REPEATED_FAILURE_BATCHES: u32 = 64;

/// Upper bounds on the encoding of a batch's header, and of an entry with its own group but without its strings.
pub(super) const HEADER_BYTES: usize = 64 + 20 * Rules::LATEST.limits.request_gateways_max;
pub(super) const ENTRY_BYTES: usize = 128;

/// Returns an upper bound on the bytes that an entry adds to a batch.
pub(super) fn encoded_bytes(entry: &Entry) -> usize {
    let strings = match &entry.device {
        Device::Thing(_) => 0,
        Device::Instance { id, enroll, .. } => id.len() + enroll.iter().map(|value| value.len() + 3).sum::<usize>(),
    };
    ENTRY_BYTES + strings + entry.payload.len() + entry.signed.as_ref().map_or(0, |signed| signed.signature.len())
}

#[derive(Debug)]
pub(super) struct GasModel {
    entry_gas: u64,
    entries_max: usize,
    /// The number of batches that were sent since the last estimate, or `None` if that is no longer valid.
    since_estimate: Option<u32>,
    /// The size of the batch that was estimated. It says little about a much larger one.
    estimated_entries: usize,
    /// The number of batches that were sent since the last failure, if there was one.
    since_failure: Option<u32>,
    period: u32,
    spare_entry_gas: u64,
}

impl Default for GasModel {
    fn default() -> Self {
        Self {
            entry_gas: ENTRY_GAS,
            entries_max: Rules::LATEST.limits.batch_messages_max,
            since_estimate: None,
            estimated_entries: 0,
            since_failure: None,
            period: ESTIMATE_PERIOD,
            spare_entry_gas: 0,
        }
    }
}

impl GasModel {
    pub(super) fn for_signed() -> Self {
        Self { period: SIGNED_ESTIMATE_PERIOD, spare_entry_gas: SEQUENCE_SLOT_GAS, ..Self::default() }
    }

    pub(super) fn message_gas(&self, payload_bytes: usize) -> u64 {
        self.entry_gas + BYTE_GAS * payload_bytes as u64
    }

    pub(super) fn entries_max(&self) -> usize {
        self.entries_max
    }

    pub(super) fn entry_gas(&self, entry: &Entry) -> u64 {
        let enrolls = matches!(&entry.device, Device::Instance { enroll, .. } if !enroll.is_empty());
        self.message_gas(entry.payload.len()) + if enrolls { ENROLL_GAS } else { 0 }
    }

    /// Returns the gas limit for a batch with the predicted `gas`, or `None` if it must be estimated.
    pub(super) fn limit(&self, entries: usize, gas: u64, gas_max: u64) -> Option<u64> {
        let is_similar = self.since_estimate? < self.period && entries <= 8 * self.estimated_entries;
        let is_current = is_similar || self.entry_gas == ENTRY_GAS;
        (is_current && gas <= gas_max).then(|| gas_max.min(gas + SPARE_GAS + self.spare_entry_gas * entries as u64))
    }

    pub(super) fn on_estimate(&mut self, entries: usize, gas: u64) {
        self.estimated_entries = entries;
        let average = gas.saturating_sub(BATCH_GAS) / entries.max(1) as u64;
        self.entry_gas = ENTRY_GAS.max(average + average / 4);
        self.since_estimate = Some(0);
    }

    pub(super) fn on_sent(&mut self) {
        self.since_estimate = self.since_estimate.map(|batches| batches.saturating_add(1));
        self.since_failure = self.since_failure.map(|batches| batches.saturating_add(1));
        self.entries_max = (self.entries_max * 2).min(Rules::LATEST.limits.batch_messages_max);
    }

    /// Halves the batch size, which isolates an entry that is too expensive on its own.
    pub(super) fn on_too_large(&mut self, entries: usize) {
        self.entries_max = (entries / 2).max(1);
        self.since_estimate = None;
    }

    /// Handles a batch that has failed on chain. A contract could add triggers after each estimate, so repeated
    /// failures also halve the batch size. That ends with single entries, which no trigger can fail.
    pub(super) fn on_failed(&mut self, entries: usize) {
        self.since_estimate = None;
        if self.since_failure.replace(0).is_some_and(|batches| (1..=REPEATED_FAILURE_BATCHES).contains(&batches)) {
            self.on_too_large(entries);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_expensive_estimate_raises_the_prediction_until_a_cheap_one() {
        let mut gas = GasModel::for_signed();
        gas.on_estimate(2, BATCH_GAS + 800_000);
        assert_eq!(gas.message_gas(0), 500_000);
        gas.on_estimate(2, BATCH_GAS + 1_000);
        assert_eq!(gas.message_gas(0), ENTRY_GAS);
    }

    #[test]
    fn estimates_a_high_cost_again_periodically_and_for_much_larger_batches() {
        let mut gas = GasModel::for_signed();
        gas.on_estimate(1, 500_000);
        assert_eq!(
            [8, 9].map(|entries| gas.limit(entries, 1, u64::MAX)),
            [Some(1 + SPARE_GAS + 8 * SEQUENCE_SLOT_GAS), None]
        );
        for batches in 1..=SIGNED_ESTIMATE_PERIOD {
            gas.on_sent();
            assert_eq!(gas.limit(1, 1, 1).is_some(), batches < SIGNED_ESTIMATE_PERIOD);
        }
    }
}
