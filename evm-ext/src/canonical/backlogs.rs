//! Marks the observations whose time is only the arrival of a backlog.
//!
//! A gateway states in its batch how long a message may have waited at its source. The chain ignores that, so the mark
//! changes no log and no bill.
use alloy_consensus::Transaction as _;
use alloy_sol_types::SolCall;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{
    ISemantics::{TimeSource, TrustLevel},
    IThings::ingestCall,
    batch::{BACKLOG_SECONDS_MIN, Batch},
};
use pervade_storage::{ObservationRecord, Transaction};
use std::collections::BTreeSet;

/// The `time_source` of a marked record.
const BACKLOG_TIME_SOURCE: u8 = 3;

/// Marks the records of a block with these transactions.
pub fn mark_backlogs(transactions: &[Transaction], records: &mut [ObservationRecord]) {
    let is_dated_by_arrival = |record: &ObservationRecord| {
        record.time_source == TimeSource::Message as u8 && record.trust_level != TrustLevel::Device as u8
    };
    for records in records.chunk_by_mut(|one, other| one.transaction == other.transaction) {
        let first = records.iter().find(|record| is_dated_by_arrival(record));
        let Some(batch) = first.and_then(|first| backlog_of(transactions.get(first.transaction as usize)?)) else {
            continue;
        };
        let late = batch.entries.iter().filter(|entry| entry.delay_seconds >= BACKLOG_SECONDS_MIN);
        let late = BTreeSet::from_iter(late.map(|entry| (entry.time_ms, entry.device.thing())));
        for record in records {
            if is_dated_by_arrival(record) && late.contains(&(record.time_ms, record.source)) {
                record.time_source = BACKLOG_TIME_SOURCE;
            }
        }
    }
}

/// Returns the batch of a transaction, if it has a late entry.
fn backlog_of(transaction: &Transaction) -> Option<Batch> {
    let input = (transaction.to() == Some(THINGS_ADDRESS)).then(|| transaction.input())?;
    let encoded = ingestCall::abi_decode(input).ok()?.batch;
    let has_late = Batch::outline(&encoded).ok()?.iter().any(|entry| entry.delay_seconds >= BACKLOG_SECONDS_MIN);
    has_late.then(|| Batch::decode(&encoded).ok())?
}
