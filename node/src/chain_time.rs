//! Warns while the chain's time is ahead of this host's clock.
//!
//! Block timestamps never decrease. If the validators' clocks were wrong and have been corrected, every new block
//! repeats the wrong timestamp until the real time catches up. Consensus sees no clock skew in that state.
use crate::{pacing::unix_seconds, shutdown::Shutdown};
use pervade_rpc::ChainTimeAhead;
use pervade_storage::Storage;
use std::time::Duration;

/// The interval between checks.
const CHECK_PERIOD: Duration = Duration::from_secs(5);
/// The number of checks after which the warning is repeated, which is every five minutes.
const REPEAT_CHECKS: u64 = 60;

/// Compares the head's timestamp with the host's clock until shutdown.
pub(crate) async fn monitor(storage: Storage, shutdown: Shutdown) {
    let mut checks_ahead = 0u64;
    loop {
        match ChainTimeAhead::measure(storage.head().header().timestamp, unix_seconds()) {
            Some(ChainTimeAhead { seconds, effect }) => {
                if checks_ahead.is_multiple_of(REPEAT_CHECKS) {
                    tracing::warn!(ahead_seconds = seconds, %effect, "chain time is ahead of this host's clock");
                }
                checks_ahead += 1;
            }
            None if std::mem::take(&mut checks_ahead) > 0 => {
                tracing::info!("chain time is no longer ahead of this host's clock");
            }
            None => {}
        }
        tokio::select! {
            () = shutdown.triggered() => return,
            () = tokio::time::sleep(CHECK_PERIOD) => {}
        }
    }
}
