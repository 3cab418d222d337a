//! Sends the gateway's status to its node: soon after its problems change, and otherwise rarely.
use super::Link;
use crate::{
    limits::{STATUS_INTERVAL, STATUS_INTERVAL_BYTES, STATUS_TICK, WAITING_REPORTED_MAX},
    status::{GatewayStatus, StatusBoard},
};
use pervade_link::ToNode;
use pervade_rpc_types::SourceState;
use std::time::Instant;

struct Reported {
    status: GatewayStatus,
    /// The time from which changed counters are reported.
    next_at: Instant,
    connection: u64,
}

pub(crate) async fn report_status(link: Option<&Link>, board: &StatusBoard) {
    let Some(link) = link else { return };
    let mut last = None::<Reported>;
    loop {
        tokio::time::sleep(STATUS_TICK).await;
        let mut status = board.get();
        let connection = link.state.lock().connections;
        status.sources.retain(|source| source.state != SourceState::Connected);
        status.waiting = status.waiting.into_iter().take(WAITING_REPORTED_MAX).collect();
        let is_due = last.as_mut().filter(|last| last.connection == connection).is_none_or(|last| {
            last.status.head = status.head;
            last.status != status && (Instant::now() >= last.next_at || outline(&last.status) != outline(&status))
        });
        if is_due && link.notify(ToNode::Status(Box::new(status.clone()))).await.is_ok() {
            let parts = serde_json::to_vec(&status).map_or(1, |json| json.len().div_ceil(STATUS_INTERVAL_BYTES));
            last = Some(Reported { status, next_at: Instant::now() + STATUS_INTERVAL * parts as u32, connection });
        }
    }
}

/// The number of a thing's failed messages that are reported at once, for someone who is setting it up.
const PROMPT_FAILURES_MAX: u64 = 8;

/// Returns the parts of a status that steady traffic does not change.
fn outline(status: &GatewayStatus) -> impl PartialEq {
    let lists =
        [status.subscription_errors.len(), status.rejections.len(), status.failures.len(), status.waiting.len()];
    let intake = status.intake.values().map(|counts| {
        let first = [counts.failed, counts.dead_letters].map(|count| count.min(PROMPT_FAILURES_MAX));
        (
            first,
            counts.received > counts.failed,
            counts.failed < PROMPT_FAILURES_MAX && counts.problem.is_empty(),
            counts.replayed_until_ms,
        )
    });
    // Lack of capacity comes and goes with the traffic.
    let held = status
        .streams
        .iter()
        .filter_map(|stream| stream.held_back)
        .filter(|reason| *reason != pervade_rpc_types::HoldReason::Capacity);
    let assignments = Vec::from_iter(status.shared.values().map(|source| source.assignment));
    let stages = (intake.collect::<Vec<_>>(), held.min(), assignments);
    (&status.sources, status.subscriptions, status.problem.is_empty(), &status.journal.problem, lists, stages)
}
