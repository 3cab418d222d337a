//! Finds out whether a subscription with a new address has left its broker, or only uses another name of it.
//!
//! The subscription's own session cannot show that. Once it has connected, both addresses have one in either case.
use super::{
    client_ids::with_stored_prefix,
    drain::{Predecessors, Rival},
    task::{DRAIN_FAILURES_MAX, SubscriptionTask},
};
use pervade_bindings::{
    Failure,
    limits::{ATTEMPT_TIMEOUT, RECONNECT_BACKOFF},
};
use std::{sync::atomic::Ordering, time::Instant};

/// Asks the brokers of the predecessors for which it matters.
///
/// # Errors
/// Returns a transient failure of the subscription's own broker.
pub(super) async fn locate_rivals(task: &SubscriptionTask, predecessors: &mut Predecessors) -> Result<(), Failure> {
    let is_unchecked = task.feed.is_unchecked.load(Ordering::Relaxed);
    for rival in &mut predecessors.rivals {
        if rival.is_elsewhere.is_none() && (is_unchecked || rival.is_in_doubt()) {
            rival.is_elsewhere = is_elsewhere(task, rival).await?;
        }
    }
    Ok(())
}

/// Returns whether a predecessor has another broker, or `None` if either broker does not tell.
async fn is_elsewhere(task: &SubscriptionTask, rival: &Rival) -> Result<Option<bool>, Failure> {
    let SubscriptionTask { bindings, thing, operation, feed, to, .. } = task;
    let earlier = with_stored_prefix(rival.thing.clone(), rival.prefix_key, &to.journal).await;
    let started = Instant::now();
    let mut backoff = RECONNECT_BACKOFF;
    for attempt in 1..=DRAIN_FAILURES_MAX {
        match bindings.has_same_broker(thing, &earlier, *operation, &feed.affordance).await {
            Ok(Some(is_same)) => return Ok(Some(!is_same)),
            // The new broker queues nothing meanwhile, so one timeout of the old one is enough.
            Ok(None) if attempt < DRAIN_FAILURES_MAX && started.elapsed() < ATTEMPT_TIMEOUT => {
                tokio::time::sleep(backoff.fail()).await;
            }
            Err(failure) if failure.transient => return Err(failure),
            // A broker that refuses the question may still accept the subscription.
            Ok(None) | Err(_) => break,
        }
    }
    Ok(None)
}
