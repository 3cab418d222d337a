//! Work that no client should have to wait for: indexing things and triggers, counting the triggers in trouble, and
//! checking the records of agreements and erasing from them.
use pervade_agreement_agent::{RecordEraser, RecordStore};
use pervade_agreements::Agreements;
use pervade_history::{HistoryStores, triggers::TriggerCensus};
use pervade_private_sync::PrivateThreads;
use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    time::{Duration, Instant},
};

/// The pause while nothing is left to do.
const PAUSE: Duration = Duration::from_secs(1);

/// Runs until the node shuts down. It checks each file once, which makes the agent replace the damaged ones.
pub(crate) fn keep_up(agreements: &Agreements, records: &RecordStore, threads: &PrivateThreads) {
    let listed = records.offers().inspect_err(|error| tracing::warn!(%error, "failed to list the files of agreements"));
    let mut unchecked = listed.unwrap_or_default();
    let mut census = TriggerCensus::default();
    let mut eraser = RecordEraser::default();
    let mut counted_at = Instant::now();

    while !threads.is_stopping() {
        // A client that asks gets any lasting error.
        if matches!(agreements.history().update_lookups(), Ok(false)) {
            continue;
        }
        // A node that is catching up does not know all offers yet.
        if threads.has_caught_up()
            && let Some(offer) = unchecked.pop()
        {
            // A bug in one agreement must not stop private streams.
            if let Ok(Err(error)) = catch_unwind(AssertUnwindSafe(|| records.verify(agreements, offer))) {
                tracing::debug!(%error, "cannot check the files of an agreement");
            }
            continue;
        }
        let is_erasing = threads.has_caught_up()
            && catch_unwind(AssertUnwindSafe(|| eraser.step(records, agreements))).unwrap_or(false);

        // Erasing can take hours, so it takes turns with the census.
        if !is_erasing || counted_at.elapsed() >= PAUSE {
            count_triggers(&mut census, agreements.history());
            counted_at = Instant::now();
        }
        if !is_erasing {
            threads.wait(async { tokio::time::sleep(PAUSE).await });
        }
    }
}

/// Continues the census, and updates its metrics at the end of a round.
fn count_triggers(census: &mut TriggerCensus, history: &HistoryStores) {
    match census.step(history) {
        Ok(Some(counts)) => {
            metrics::gauge!("pervade_triggers_stopped").set(counts.stopped as f64);
            metrics::gauge!("pervade_triggers_low_on_funds").set(counts.low_on_funds as f64);
        }
        Ok(None) => {}
        Err(error) => tracing::debug!(%error, "cannot count the triggers"),
    }
}
