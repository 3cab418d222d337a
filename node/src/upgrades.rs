//! Tells the operator about protocol upgrades, and warns while this build is too old for one.
use crate::{ledger::Ledger, shutdown::Shutdown};
use pervade_rpc::ProtocolStatus;
use std::time::{Duration, Instant};

/// The interval between checks.
const CHECK_PERIOD: Duration = Duration::from_secs(1);
/// The interval at which the warning or error of an outdated build is repeated.
const REPEAT_PERIOD: Duration = Duration::from_secs(300);

/// The part of the status whose change is logged: the version, and the version and time of the scheduled upgrade.
type Logged = (u16, Option<(u16, u64)>);

/// Logs the protocol status at startup and whenever it changes, until shutdown.
pub(crate) async fn monitor(ledger: Ledger, shutdown: Shutdown) {
    let mut last: Option<(Logged, Instant)> = None;
    loop {
        // A storage error also fails the next block, which stops the node.
        if let Ok(status) = ledger.protocol_status() {
            let current = (status.version, status.scheduled.map(|upgrade| (upgrade.version, upgrade.time)));
            let is_outdated = status.newest() > status.supported;
            if last.is_none_or(|(logged, at)| logged != current || (is_outdated && at.elapsed() >= REPEAT_PERIOD)) {
                log(&status, ledger.head().number());
                last = Some((current, Instant::now()));
            }
        }
        tokio::select! {
            () = shutdown.triggered() => return,
            () = tokio::time::sleep(CHECK_PERIOD) => {}
        }
    }
}

fn log(status: &ProtocolStatus, height: u64) {
    let ProtocolStatus { version, supported, upgrade_required, scheduled } = *status;
    match scheduled {
        _ if upgrade_required => tracing::error!(
            version,
            supported,
            height,
            "upgrade required: the chain has activated a protocol version that this build does not support; serving \
             reads only until a newer release is installed"
        ),
        Some(upgrade) if upgrade.version > supported => tracing::warn!(
            version = upgrade.version,
            supported,
            time = upgrade.time,
            "the validators have scheduled a protocol version that this build does not support; install a newer \
             release before it is activated"
        ),
        Some(upgrade) => tracing::info!(version = upgrade.version, time = upgrade.time, "protocol upgrade scheduled"),
        None => tracing::info!(version, supported, height, "protocol version active"),
    }
}
