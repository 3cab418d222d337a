//! Keeps the lists of agreements and bills up to date and saves them, so that no client waits for them.
use pervade_agreements::{Agreements, restore_table, save_table, update_table};
use pervade_formats::checked_json;
use pervade_private_sync::PrivateThreads;
use serde::de::IgnoredAny;
use std::{
    fs, io,
    panic::{AssertUnwindSafe, catch_unwind},
    path::Path,
    time::{Duration, Instant},
};

/// The pause while the lists are up to date. A client's call reads what has changed since.
const PAUSE: Duration = Duration::from_secs(1);
/// The time between two saves. After a crash, the first list waits for the agreements that have changed since the last.
const SAVE_INTERVAL: Duration = Duration::from_secs(3_600);

/// Runs until the node shuts down.
pub(crate) fn maintain_lists(agreements: &Agreements, file: &Path, threads: &PrivateThreads) {
    let restore = |bytes: Vec<u8>| restore_table(agreements, &checked_json::verify(&bytes)?).map_err(io::Error::other);
    if let Some(error) = fs::read(file).and_then(restore).err().filter(|error| error.kind() != io::ErrorKind::NotFound)
    {
        tracing::info!(%error, "cannot use the saved lists of agreements; reading them again");
        // Without any rows, no save would replace it. If it stays, the next start tries again.
        let _ = fs::remove_file(file);
    }

    let mut saved_at = None::<Instant>;
    while !threads.is_stopping() {
        // A bug in one agreement's row must not stop private streams. A client that asks gets any lasting error.
        let updated = catch_unwind(AssertUnwindSafe(|| update_table(agreements)));
        if matches!(updated, Ok(Ok(false))) {
            continue;
        }
        if saved_at.is_none_or(|time| time.elapsed() >= SAVE_INTERVAL) && try_save(agreements, file) {
            saved_at = Some(Instant::now());
        }
        threads.wait(async { tokio::time::sleep(PAUSE).await });
    }
    try_save(agreements, file);
}

/// Describes the problem with the saved lists, if there is one.
pub(crate) fn check_lists(file: &Path) -> Option<String> {
    let error = checked_json::read::<IgnoredAny>(file).err()?;
    Some(format!("{} is damaged ({error}); start the node, which replaces it", file.display()))
}

/// Returns whether there were any rows to save.
fn try_save(agreements: &Agreements, file: &Path) -> bool {
    let Some(bytes) = save_table(agreements).transpose() else { return false };
    let bytes = bytes.map(|json| checked_json::with_checksum(&json)).map_err(io::Error::other);
    let written = bytes.and_then(|it| pervade_host::fs::replace_with_mode(file, &it, 0o600));
    if let Err(error) = written {
        tracing::warn!(%error, "failed to save the lists of agreements");
    }
    true
}
