//! Counts the logs that show a trigger in trouble, for the metrics.
use alloy_sol_types::SolEvent;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::IThings::{ActionFailed, MessagesSkipped, TriggerSuspended};
use pervade_storage::Receipt;

/// Adds the logs of a block to `pervade_trigger_problems_total`.
pub(super) fn count_problems(receipts: &[Receipt]) {
    let logs = receipts.iter().flat_map(|receipt| &receipt.logs).filter(|log| log.address == THINGS_ADDRESS);
    let problems = [
        ("failed", ActionFailed::SIGNATURE_HASH),
        ("suspended", TriggerSuspended::SIGNATURE_HASH),
        ("skipped", MessagesSkipped::SIGNATURE_HASH),
    ];
    // Adding zero creates the series, without which an alert would miss the first problem.
    for (problem, event) in problems {
        let count = logs.clone().filter(|log| log.topics().first() == Some(&event)).count();
        metrics::counter!("pervade_trigger_problems_total", "problem" => problem).increment(count as u64);
    }
}
