//! Keeps the lists of agreements and bills up to date and saves them, so that no client waits for them.
use crate::notes::{Note, Notes};
use pervade_agreements::{Agreements, restore_table, save_table, update_table};
use pervade_private_sync::PrivateThreads;
use serde::de::IgnoredAny;
use std::{
    io,
    panic::{AssertUnwindSafe, catch_unwind},
    time::{Duration, Instant},
};

/// The pause while the lists are up to date. A client's call reads what has changed since.
const PAUSE: Duration = Duration::from_secs(1);
/// The time between two saves. After a crash, the first list waits for the agreements that have changed since the last.
const SAVE_INTERVAL: Duration = Duration::from_secs(3_600);

/// Runs until the node shuts down.
pub(crate) fn maintain_lists(agreements: &Agreements, notes: &Notes, threads: &PrivateThreads) {
    if let Err(error) = restore(agreements, notes) {
        tracing::info!(%error, "cannot use the saved lists of agreements; reading them again");
        // Without any rows, no save would replace them. If they stay, the next start tries again.
        let _ = notes.remove(Note::Lists);
    }

    let mut saved_at = None::<Instant>;
    while !threads.is_stopping() {
        // A bug in one agreement's row must not stop private streams. A client that asks gets any lasting error.
        let updated = catch_unwind(AssertUnwindSafe(|| update_table(agreements)));
        if matches!(updated, Ok(Ok(false))) {
            continue;
        }
        if saved_at.is_none_or(|time| time.elapsed() >= SAVE_INTERVAL) && try_save(agreements, notes) {
            saved_at = Some(Instant::now());
        }
        threads.wait(async { tokio::time::sleep(PAUSE).await });
    }
    try_save(agreements, notes);
}

fn restore(agreements: &Agreements, notes: &Notes) -> io::Result<()> {
    let Some(json) = notes.read(Note::Lists)? else { return Ok(()) };
    restore_table(agreements, &json).map_err(io::Error::other)
}

/// Describes the problem with the saved lists, if there is one.
pub(crate) fn check_lists(notes: &Notes) -> Option<String> {
    let error = match notes.read(Note::Lists) {
        Ok(json) => serde_json::from_slice::<IgnoredAny>(&json?).err()?.to_string(),
        Err(error) => error.to_string(),
    };
    Some(format!("{} is damaged ({error}); start the node, which replaces it", notes.path(Note::Lists).display()))
}

/// Returns whether there were any rows to save.
fn try_save(agreements: &Agreements, notes: &Notes) -> bool {
    let Some(json) = save_table(agreements).transpose() else { return false };
    let written = json.map_err(io::Error::other).and_then(|json| notes.write(Note::Lists, &json));
    if let Err(error) = written {
        tracing::warn!(%error, "failed to save the lists of agreements");
    }
    true
}
