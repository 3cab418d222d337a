//! Decides whether a validator may create a new sign state.
//!
//! A validator that lost its sign state may have signed anything. A new one is created only if double signing is
//! impossible: either signing is disabled through the network's current height, or the operator confirms that the key
//! has not signed. Only trusted peers are asked for that height, because a false claim would disable signing.
//!
//! A node that was restored from a backup also knows a block that the chain had reached. It does not count peers below
//! that block, or several restored validators would take each other for a new network and sign its heights again.
use crate::{NodeError, shutdown::Shutdown};
use pervade_consensus::{
    ConsensusFiles, DirectoryStore, MissingSignState, PublicKey, RecoveredState, sign_state::SIGN_STATE_FILE,
};
use pervade_p2p::{NetworkEvent, NetworkEvents, PeerId};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::Path,
    time::Duration,
};
use tokio::time::{Instant, interval_at};

/// The interval between warnings while waiting for trusted peers.
const WARNING_PERIOD: Duration = Duration::from_secs(5);
/// The advice that is logged while waiting for trusted peers.
const ADVICE: &str = "start the missing peers (`systemctl start pervade`) or correct trusted-peers; if you are sure that \
                      this key has not signed at the current height, start once with --validator.unsigned";
/// The number of heights above the best known head at which the key may have signed: the height in progress, and one
/// more because head announcements lag.
const UNDECIDED_HEIGHTS: u64 = 2;

/// Returns whether `directory` lacks a sign state file.
pub(super) fn is_missing(directory: &Path) -> bool {
    !directory.join(SIGN_STATE_FILE).exists()
}

/// The file next to the sign state in which a restore records the number of a block that the chain had reached.
pub const RESTORED_FILE: &str = "restored";

/// Returns the block number that a restore has recorded in `directory`, or 0.
pub(crate) fn restored_head(directory: &Path) -> Result<u64, NodeError> {
    let path = directory.join(RESTORED_FILE);
    let number = match fs::read_to_string(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(0),
        text => text.and_then(|text| text.trim().parse::<u64>().map_err(io::Error::other)),
    };
    number.map_err(NodeError::file("read", path))
}

/// The inputs for deciding what to do about a missing sign state.
pub(super) struct RecoveryContext {
    /// The number of the local head block.
    pub(super) head: u64,
    /// The result of [`restored_head`].
    pub(super) restored_head: u64,
    /// Whether the operator confirmed that the key has not signed.
    pub(super) declared_unsigned: bool,
    /// Whether this key is the only validator.
    pub(super) alone: bool,
    /// The trusted peers.
    pub(super) trusted: BTreeSet<PeerId>,
}

/// Returns the policy for a missing sign state, and the network events that arrived in the meantime.
///
/// It waits indefinitely for a majority of the trusted peers, without which a validator could not decide blocks anyway.
/// If there are no trusted peers to ask, it does not guess.
///
/// # Errors
/// Returns [`NodeError::Interrupted`] if shutdown starts, or an error if a restored key would sign old heights.
pub(super) async fn decide(
    context: &RecoveryContext,
    events: &mut NetworkEvents,
    shutdown: &Shutdown,
) -> Result<(MissingSignState, Vec<NetworkEvent>), NodeError> {
    let RecoveryContext { head, restored_head, declared_unsigned, alone, trusted } = context;
    if head < restored_head && (*declared_unsigned || trusted.is_empty()) {
        let reason = format!(
            "this validator was restored from a backup at block {restored_head}, but has only block {head}, so it would \
             sign those heights again. First sync the chain without --validator.key, or import a snapshot"
        );
        return Err(NodeError::Chain { reason });
    }
    if *declared_unsigned || (*head == 0 && *alone && trusted.is_empty()) {
        return Ok((MissingSignState::Create { low_watermark: 0 }, Vec::new()));
    }
    if trusted.is_empty() {
        return Ok((MissingSignState::Fail, Vec::new()));
    }
    let interrupted = NodeError::Interrupted { waiting_for: "the heads of trusted peers" };
    let mut reminder = interval_at(Instant::now() + WARNING_PERIOD, WARNING_PERIOD);
    let mut heads = BTreeMap::new();
    let mut buffered = Vec::new();
    let low_watermark = loop {
        if let Some(height) = low_watermark(&heads, trusted.len(), *head) {
            break height;
        }
        let event = tokio::select! {
            () = shutdown.triggered() => return Err(interrupted),
            _ = reminder.tick() => {
                let (responded, expected_peers) = (heads.len(), trusted.len());
                let missing: Vec<_> = trusted.iter().filter(|peer| !heads.contains_key(*peer)).map(PeerId::to_string).collect();
                let (missing, next) = (missing.join(", "), ADVICE);
                tracing::warn!(responded, expected_peers, missing, head_min = *restored_head, next, "sign state is missing; waiting for the heads of a majority of trusted peers");
                continue;
            }
            event = events.recv() => event,
        };
        let Some(event) = event else { return Err(interrupted) };
        let (peer, number) = match &event {
            NetworkEvent::PeerConnected { peer, status, .. } => (*peer, status.head.number),
            NetworkEvent::PeerStatus { peer, head } => (*peer, head.number),
            // Drop gossip that arrives before consensus starts. Votes and block parts are rebroadcast.
            _ => continue,
        };
        if trusted.contains(&peer) && number >= *restored_head {
            heads.insert(peer, number);
        }
        buffered.push(event);
    };
    if low_watermark > 0 {
        tracing::warn!(low_watermark, "sign state is missing; signing is disabled through this height");
    }
    Ok((MissingSignState::Create { low_watermark }, buffered))
}

/// Returns the low watermark for a new sign state, once more than half of the trusted peers have reported their heads.
/// That majority includes a validator that decided the parent of the last block that the key signed.
fn low_watermark(heads: &BTreeMap<PeerId, u64>, trusted: usize, own: u64) -> Option<u64> {
    if heads.len() <= trusted / 2 {
        return None;
    }
    let best = heads.values().copied().fold(own, u64::max);
    Some(if best == 0 { 0 } else { best.saturating_add(UNDECIDED_HEIGHTS) })
}

/// Opens the WAL and the sign state of a node at block `head`. It rejects a sign state that a restored backup shows to
/// be out of date, such as that of an older disk image.
pub(super) fn open(
    directory: &Path,
    head: u64,
    chain: &pervade_consensus::ChainIdentity,
    key: Option<&PublicKey>,
    missing: MissingSignState,
) -> Result<(ConsensusFiles, RecoveredState), NodeError> {
    let store = DirectoryStore::open(directory).map_err(NodeError::file("open", directory))?;
    let (files, recovered) = ConsensusFiles::open(Box::new(store), chain, key, missing)?;
    if let Some(state) = &recovered.signing {
        let restored_head = restored_head(directory)?;
        if head < restored_head && state.height.max(state.low_watermark) <= restored_head {
            let reason = format!(
                "this validator was restored from a backup at block {restored_head}, but has only block {head} and no \
                 newer sign state, so it could double sign. Delete {}, and start again",
                directory.join(SIGN_STATE_FILE).display()
            );
            return Err(NodeError::Chain { reason });
        }
    }
    Ok((files, recovered))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn watermark_requires_majority_of_trusted_peers() {
        let heads = |numbers: &[u64]| numbers.iter().map(|head| (PeerId::random(), *head)).collect::<BTreeMap<_, _>>();
        for (reported, trusted, own, expected) in [
            (&[][..], 1, 0, None),
            (&[7], 1, 0, Some(9)),
            (&[7], 3, 0, None),
            (&[7, 0], 3, 0, Some(9)),
            (&[7, 9], 4, 0, None),
            (&[7, 9, 8], 4, 0, Some(11)),
            (&[7, 9, 8], 4, 12, Some(14)),
            (&[0, 0], 3, 0, Some(0)),
        ] {
            assert_eq!(low_watermark(&heads(reported), trusted, own), expected, "{reported:?} of {trusted}, own {own}");
        }
    }
}
