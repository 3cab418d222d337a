//! Decides whether a validator may create a new sign state.
//!
//! A validator that lost its sign state may have signed anything. A new one is created only if double signing is
//! impossible: either signing is disabled through the network's current height, or the operator confirms that the key
//! has not signed. Only trusted peers are asked for that height, because a false claim would disable signing.
//!
//! A node that was restored from a backup also knows a block that the chain had reached. It does not count peers below
//! that block, or several restored validators would take each other for a new network and sign its heights again.
//! Its old machine may also still run, so it counts a peer only after [`EXCLUSIVE_CONNECTION_AGE`] without a disconnect.
use crate::{NodeError, shutdown::Shutdown};
use pervade_chainspec::ProtocolVersion;
use pervade_consensus::{
    ConsensusFiles, DirectoryStore, MissingSignState, PublicKey, RecoveredState, sign_state::SIGN_STATE_FILE,
    signing::consensus_address,
};
use pervade_formats::checked_json;
use pervade_p2p::{NetworkEvent, NetworkEvents, PeerId, limits::EXCLUSIVE_CONNECTION_AGE};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::Path,
    time::Duration,
};
use tokio::time::{Instant, interval_at, sleep_until};

/// The interval between warnings while waiting for trusted peers.
const WARNING_PERIOD: Duration = Duration::from_secs(5);
/// The advice that is logged while waiting for trusted peers.
const ADVICE: &str = "start the missing peers (`systemctl start pervade`) or correct trusted-peers; if you are sure that \
                      this key has not signed at the current height, start once with --validator.unsigned";
/// The advice that is logged while a restored node waits for trusted peers.
const RESTORED_ADVICE: &str = "if peers keep disconnecting, the old machine probably still runs this node, so stop \
                               it; if they are down, start them or correct trusted-peers";
/// The advice for a restored validator that may be behind.
const SYNC_ADVICE: &str = "First run it without --validator.key, and with the surviving nodes in trusted-peers, until \
                           `pervade status` shows their head";
/// The number of heights above the best known head at which the key may have signed: the height in progress, and one
/// more because head announcements lag.
const UNDECIDED_HEIGHTS: u64 = 2;

/// Returns whether `directory` lacks a sign state file.
pub(super) fn is_missing(directory: &Path) -> bool {
    !directory.join(SIGN_STATE_FILE).exists()
}

/// The file in the data directory in which a restore records the number of a block that the chain had reached. It is
/// not next to the sign state, because operators remove that directory in order to sign again.
pub const RESTORED_FILE: &str = "restored";

/// The contents of [`RESTORED_FILE`] that have a checksum.
#[derive(Serialize, Deserialize)]
struct RestoredMarker {
    block: u64,
}

/// Returns the contents of [`RESTORED_FILE`]. Release 0.4.0 reads only a bare number, so they have a checksum only if
/// the stores have been migrated for `version`, which that release refuses anyway.
///
/// # Errors
/// Returns an error if the JSON cannot be encoded.
pub fn restored_marker(block: u64, version: Option<ProtocolVersion>) -> io::Result<Vec<u8>> {
    match version {
        Some(_) => checked_json::encode(&RestoredMarker { block }),
        None => Ok(format!("{block}\n").into_bytes()),
    }
}

/// Returns the block number that a restore has recorded in the data directory `directory`, or 0.
pub(crate) fn restored_head(directory: &Path) -> Result<u64, NodeError> {
    let path = directory.join(RESTORED_FILE);
    let number = match fs::read_to_string(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(0),
        Ok(text) if text.starts_with('{') => checked_json::decode::<RestoredMarker>(text.as_bytes()).map(|it| it.block),
        text => text.and_then(|text| text.trim().parse::<u64>().map_err(io::Error::other)),
    };
    number.map_err(NodeError::file("read", path))
}

/// The file in the data directory in which `pervade member rotate` records the address of a consensus key that it has
/// just generated, and that has therefore signed nothing.
pub const ROTATED_FILE: &str = "rotated";

/// Removes the former key's sign state and WAL in `directory`, if [`ROTATED_FILE`] names `key`. Returns whether it does.
///
/// [`finish_rotation`] must follow before the key signs, or the next start would forget those signatures.
pub(super) fn begin_rotation(datadir: &Path, directory: &Path, key: Option<&PublicKey>) -> Result<bool, NodeError> {
    let path = datadir.join(ROTATED_FILE);
    let named = match fs::read_to_string(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        text => text.map_err(NodeError::file("read", path))?,
    };
    let is_new = key.and_then(consensus_address).is_some_and(|address| address.to_string() == named.trim());
    if is_new && directory.exists() {
        fs::remove_dir_all(directory).map_err(NodeError::file("remove", directory))?;
    }
    Ok(is_new)
}

/// Durably removes [`ROTATED_FILE`].
pub(super) fn finish_rotation(datadir: &Path) -> Result<(), NodeError> {
    let path = datadir.join(ROTATED_FILE);
    let removed = fs::remove_file(&path).and_then(|()| pervade_host::fs::sync_parent(&path));
    removed.map_err(NodeError::file("remove", path))
}

/// The inputs for deciding what to do about a missing sign state.
pub(super) struct RecoveryContext {
    /// The number of the local head block.
    pub(super) head: u64,
    /// The result of [`restored_head`].
    pub(super) restored_head: u64,
    /// Whether the node has not executed a new block since a restore.
    pub(super) is_restoring: bool,
    /// Whether the operator confirmed that the key has not signed.
    pub(super) declared_unsigned: bool,
    /// Whether this key is the only validator.
    pub(super) alone: bool,
    /// The trusted peers.
    pub(super) trusted: BTreeSet<PeerId>,
}

/// Returns the policy for a missing sign state, and the latest status event of each connected peer.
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
    let RecoveryContext { head, restored_head, is_restoring, declared_unsigned, alone, trusted } = context;

    // The operator's declaration, or the lack of trusted peers, decides without waiting for a majority.
    if head < restored_head && (*declared_unsigned || trusted.is_empty()) {
        let reason = format!(
            "this validator was restored from a backup at block {restored_head}, but has only block {head}, so it would \
             sign those heights again. {SYNC_ADVICE}"
        );
        return Err(NodeError::Chain { reason });
    }
    if *is_restoring && *declared_unsigned {
        return Ok((MissingSignState::Create { low_watermark: 0 }, check_head(context, events, shutdown).await?));
    }
    if *is_restoring && trusted.is_empty() {
        let reason = format!(
            "this validator was restored, and has no trusted peers to ask for the chain's head. {SYNC_ADVICE}. Then \
             start it once with --validator.unsigned"
        );
        return Err(NodeError::Chain { reason });
    }
    if *declared_unsigned || (*head == 0 && *alone && trusted.is_empty()) {
        return Ok((MissingSignState::Create { low_watermark: 0 }, Vec::new()));
    }
    if trusted.is_empty() {
        return Ok((MissingSignState::Fail, Vec::new()));
    }

    // Wait for a majority of the trusted peers. Their status events are kept, because consensus needs them too.
    let interrupted = NodeError::Interrupted { waiting_for: "the heads of trusted peers" };
    let mut reminder = interval_at(Instant::now() + WARNING_PERIOD, WARNING_PERIOD);
    let age_min = if *restored_head > 0 { EXCLUSIVE_CONNECTION_AGE } else { Duration::ZERO };
    let mut peers = TrustedHeads::default();
    let mut buffered = BTreeMap::new();
    let low_watermark = loop {
        let height = low_watermark(&peers.heads, trusted.len(), *head);
        if let Some(height) = height.filter(|_| peers.connected_for(age_min, Instant::now()) > trusted.len() / 2) {
            break height;
        }
        let event = tokio::select! {
            () = shutdown.triggered() => return Err(interrupted),
            _ = reminder.tick() => {
                if *restored_head > 0 && height.is_some() {
                    let seconds = age_min.as_secs();
                    let disconnects = peers.disconnects;
                    let next = RESTORED_ADVICE;
                    tracing::warn!(seconds, disconnects, next, "node was restored; waiting for uninterrupted connections to a majority of trusted peers");
                } else {
                    let responded = peers.since.len();
                    let expected_peers = trusted.len();
                    let missing: Vec<_> = trusted.iter().filter(|peer| !peers.since.contains_key(*peer)).map(PeerId::to_string).collect();
                    let missing = missing.join(", ");
                    let next = if *restored_head > 0 { RESTORED_ADVICE } else { ADVICE };
                    tracing::warn!(responded, expected_peers, missing, head_min = *restored_head, next, "sign state is missing; waiting for the heads of a majority of trusted peers");
                }
                continue;
            }
            event = events.recv() => event,
        };
        let Some(event) = event else { return Err(interrupted) };
        match buffer_status(&mut buffered, event) {
            Some((peer, None)) => peers.on_disconnected(&peer),
            Some((peer, Some(number))) if trusted.contains(&peer) && number >= *restored_head => {
                peers.on_head(peer, number, Instant::now());
            }
            _ => {}
        }
    };

    if low_watermark > 0 {
        tracing::warn!(low_watermark, "sign state is missing; signing is disabled through this height");
    }
    Ok((MissingSignState::Create { low_watermark }, buffered.into_values().collect()))
}

/// Checks that no peer is ahead, for long enough that all running peers connect. Returns the latest status event of
/// each connected peer.
async fn check_head(
    RecoveryContext { head, trusted, .. }: &RecoveryContext,
    events: &mut NetworkEvents,
    shutdown: &Shutdown,
) -> Result<Vec<NetworkEvent>, NodeError> {
    let seconds = EXCLUSIVE_CONNECTION_AGE.as_secs();
    let mut buffered = BTreeMap::new();
    tracing::info!(seconds, "node was restored; checking that no peer is ahead before signing");
    let deadline = Instant::now() + EXCLUSIVE_CONNECTION_AGE;
    let mut heads = BTreeMap::new();
    loop {
        let event = tokio::select! {
            () = shutdown.triggered() => None,
            () = sleep_until(deadline) => break,
            event = events.recv() => event,
        };
        let event = event.ok_or(NodeError::Interrupted { waiting_for: "the heads of peers" })?;
        if let Some((peer, Some(number))) = buffer_status(&mut buffered, event) {
            heads.insert(peer, number);
            if number > *head && (trusted.is_empty() || trusted.contains(&peer)) {
                break;
            }
        }
    }
    let Some((peer, number)) = best_peer(&heads, trusted).filter(|(_, number)| number > head) else {
        return Ok(buffered.into_values().collect());
    };
    let reason = format!(
        "peer {peer} has block {number}, but this restored validator has only block {head}, so it would sign those \
         heights again. {SYNC_ADVICE}"
    );
    Err(NodeError::Chain { reason })
}

/// Returns the peer with the highest head. Any peer can claim one, so the others count only if no trusted peer has.
fn best_peer(heads: &BTreeMap<PeerId, u64>, trusted: &BTreeSet<PeerId>) -> Option<(PeerId, u64)> {
    heads.iter().map(|(peer, number)| (*peer, *number)).max_by_key(|(peer, number)| (trusted.contains(peer), *number))
}

/// Keeps the latest status event of each connected peer. Returns the event's peer with its head, or with `None` if it
/// has disconnected.
fn buffer_status(buffered: &mut BTreeMap<PeerId, NetworkEvent>, event: NetworkEvent) -> Option<(PeerId, Option<u64>)> {
    let (peer, number) = match &event {
        NetworkEvent::PeerConnected { peer, status, .. } => (*peer, status.head.number),
        NetworkEvent::PeerStatus { peer, head } => (*peer, head.number),
        NetworkEvent::PeerDisconnected { peer } => {
            buffered.remove(peer);
            return Some((*peer, None));
        }
        // Drop gossip that arrives before consensus starts. Votes and block parts are rebroadcast.
        _ => return None,
    };
    buffered.insert(peer, event);
    Some((peer, Some(number)))
}

/// The heads that trusted peers have reported, and the ages of their connections.
#[derive(Default)]
struct TrustedHeads {
    /// The last head of each peer, even if it has disconnected since.
    heads: BTreeMap<PeerId, u64>,
    /// The time of the first head on each open connection.
    since: BTreeMap<PeerId, Instant>,
    disconnects: u64,
}

impl TrustedHeads {
    fn on_head(&mut self, peer: PeerId, number: u64, now: Instant) {
        self.heads.insert(peer, number);
        self.since.entry(peer).or_insert(now);
    }

    fn on_disconnected(&mut self, peer: &PeerId) {
        if self.since.remove(peer).is_some() {
            self.disconnects = self.disconnects.saturating_add(1);
        }
    }

    /// Returns the number of peers that have been connected for at least `age`.
    fn connected_for(&self, age: Duration, now: Instant) -> usize {
        self.since.values().filter(|since| now.saturating_duration_since(**since) >= age).count()
    }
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
    restored_head: u64,
    chain: &pervade_consensus::ChainIdentity,
    key: Option<&PublicKey>,
    missing: MissingSignState,
) -> Result<(ConsensusFiles, RecoveredState), NodeError> {
    let store = DirectoryStore::open(directory).map_err(NodeError::file("open", directory))?;
    let (files, recovered) = ConsensusFiles::open(Box::new(store), chain, key, missing)?;
    if let Some(state) = &recovered.signing
        && head < restored_head
        && state.height.max(state.low_watermark) <= restored_head
    {
        let reason = format!(
            "this validator was restored from a backup at block {restored_head}, but has only block {head} and no \
             newer sign state, so it could double sign. Delete {}, and start again",
            directory.join(SIGN_STATE_FILE).display()
        );
        return Err(NodeError::Chain { reason });
    }
    Ok((files, recovered))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn age_of_a_connection_survives_new_heads_but_not_a_disconnect() {
        let mut peers = TrustedHeads::default();
        let peer = PeerId::random();
        let start = Instant::now();
        let age = EXCLUSIVE_CONNECTION_AGE;
        let tick = Duration::from_millis(1);
        peers.on_head(peer, 7, start);
        peers.on_head(peer, 8, start + tick);
        assert_eq!([age - tick, age].map(|after| peers.connected_for(age, start + after)), [0, 1]);
        peers.on_disconnected(&peer);
        assert_eq!((peers.connected_for(Duration::ZERO, start + age), peers.heads[&peer]), (0, 8));
        peers.on_head(peer, 9, start + age);
        assert_eq!([age * 2 - tick, age * 2].map(|after| peers.connected_for(age, start + after)), [0, 1]);
    }

    #[test]
    fn other_peers_count_only_if_no_trusted_one_has_reported() {
        let [trusted, absent, other] = [(); 3].map(|()| PeerId::random());
        let heads = [(trusted, 7), (other, 9)].into();
        assert_eq!(best_peer(&heads, &[trusted, absent].into()), Some((trusted, 7)));
        assert_eq!(best_peer(&heads, &[absent].into()), Some((other, 9)));
    }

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
