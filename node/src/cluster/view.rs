//! The node's view of consensus and of its peers, for JSON-RPC, metrics and health probes.
use super::transactions::TrackedTransaction;
use crate::ledger::{Ledger, validators};
use alloy_primitives::{Address, B256, Bytes};
use parking_lot::RwLock;
use pervade_consensus::SigningDisabledReason;
use pervade_p2p::{Direction, NetworkHandle, PeerId, PeerInfo};
use pervade_rpc::{
    ClusterStatus, ClusterView, CommandFuture, NetworkControl, PeerConnection, PeerStatus, ProposerStatus, StallStatus,
    SyncProgress,
};
use pervade_storage::RecoveredBlock;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::atomic::{AtomicBool, AtomicU64, Ordering},
    time::{Duration, Instant},
};
use tokio::sync::mpsc;

/// The number of blocks that a node may lag behind its peers and still count as synced. Nodes decide at slightly
/// different times, so a small lag is normal.
pub const BEHIND_BLOCKS: u64 = 3;
/// The interval between refreshes of the peer list.
pub(super) const PEERS_PERIOD: Duration = Duration::from_secs(1);

/// The consensus and peer status, shared between the node's components.
pub struct LocalView {
    network: NetworkHandle,
    /// The consensus status, which the driver updates.
    consensus: RwLock<ConsensusStatus>,
    peers: RwLock<Vec<PeerStatus>>,
    /// The connected trusted peers.
    trusted: RwLock<BTreeSet<PeerId>>,
    head: AtomicU64,
    highest: AtomicU64,
    starting: AtomicU64,
    behind: AtomicBool,
    caught_up: AtomicBool,
    earliest: u64,
    broadcast_queue: mpsc::Sender<TrackedTransaction>,
    validator: RwLock<Option<Address>>,
}

/// The current consensus position and any detected problems.
#[derive(Debug, Clone, Default)]
pub(super) struct ConsensusStatus {
    pub(super) height: u64,
    pub(super) round: u32,
    pub(super) step: &'static str,
    pub(super) missed_blocks: u64,
    pub(super) clock_skew_ms: Option<i64>,
    pub(super) signing: SigningStatus,
    /// Whether the remote signer is reachable, or `None` if there is no remote signer.
    pub(super) signer_is_connected: Option<bool>,
    pub(super) stall: Option<StallStatus>,
    pub(super) proposers: Proposers,
}

/// The maximum number of validators with proposer statistics. It covers years of validator set changes.
const PROPOSERS_MAX: usize = 1_024;

/// Proposer statistics, by consensus address.
#[derive(Debug, Clone, Default)]
pub(super) struct Proposers(BTreeMap<Address, ProposerStatus>);

impl Proposers {
    /// Returns a validator's entry, creating it if necessary. At the limit, a new entry evicts another one.
    pub(super) fn entry(&mut self, address: Address) -> &mut ProposerStatus {
        if self.0.len() >= PROPOSERS_MAX && !self.0.contains_key(&address) {
            self.0.pop_first();
        }
        self.0.entry(address).or_insert(ProposerStatus { address, ..ProposerStatus::default() })
    }
}

/// The last height at which signing was disabled and the reason, or `None` while the validator signs.
#[derive(Debug, Clone, Default)]
pub(super) struct SigningStatus(Option<(u64, SigningDisabledReason)>);

impl SigningStatus {
    /// Records that signing is disabled at a height. Returns `true` if it was enabled before or the reason has changed.
    pub(super) fn on_disabled(&mut self, height: u64, reason: SigningDisabledReason) -> bool {
        let before = self.0.replace((height, reason));
        before.is_none_or(|(_, earlier)| earlier != reason)
    }

    /// Returns the reason why signing is disabled, if it is.
    pub(super) fn reason(&self) -> Option<SigningDisabledReason> {
        self.0.map(|(_, reason)| reason)
    }

    /// Records that a round started at `height`. Returns `true` if signing was disabled only at earlier heights and has
    /// now resumed.
    pub(super) fn on_round(&mut self, height: u64) -> bool {
        self.0.take_if(|(last, _)| *last < height).is_some()
    }
}

impl LocalView {
    pub(super) fn new(
        network: NetworkHandle,
        head: u64,
        earliest: u64,
        broadcast_queue: mpsc::Sender<TrackedTransaction>,
    ) -> Self {
        Self {
            network,
            consensus: RwLock::new(ConsensusStatus {
                height: head.saturating_add(1),
                step: "waiting",
                ..Default::default()
            }),
            peers: RwLock::default(),
            trusted: RwLock::default(),
            head: AtomicU64::new(head),
            highest: AtomicU64::new(head),
            starting: AtomicU64::new(head),
            behind: AtomicBool::new(false),
            caught_up: AtomicBool::new(false),
            earliest,
            broadcast_queue,
            validator: RwLock::default(),
        }
    }

    /// Returns whether the local head is more than [`BEHIND_BLOCKS`] behind the network's.
    pub fn is_behind(&self) -> bool {
        self.behind.load(Ordering::Relaxed)
    }

    /// Returns whether this node alone decides the next block.
    pub(crate) fn is_sole_validator(&self, ledger: &Ledger) -> bool {
        let is_validator = self.validator.read().is_some();
        let next = ledger.head().number().saturating_add(1);
        is_validator && validators(ledger.spec(), ledger.storage(), next).is_ok_and(|set| set.len() == 1)
    }

    /// Returns whether the node has no peers although it needs some, because it cannot decide the next block alone.
    pub(crate) fn is_cut_off(&self, ledger: &Ledger) -> bool {
        if self.network.peer_count() > 0 {
            return false;
        }
        let account = *self.validator.read();
        let next = ledger.head().number().saturating_add(1);
        let set = validators(ledger.spec(), ledger.storage(), next).unwrap_or_default();
        let total_power: u128 = set.iter().map(|validator| u128::from(validator.power)).sum();
        let own = set.iter().find(|validator| Some(validator.account) == account);
        own.is_none_or(|own| 3 * u128::from(own.power) <= 2 * total_power)
    }

    /// Records that the node has caught up for the first time since its start.
    pub(super) fn set_caught_up(&self) {
        self.caught_up.store(true, Ordering::Release);
    }

    /// Returns the details of the current consensus stall, if there is one.
    pub fn stall(&self) -> Option<StallStatus> {
        self.consensus.read().stall.clone()
    }

    /// Sets this node's account in the current validator set.
    pub(super) fn set_validator(&self, account: Option<Address>) {
        if *self.validator.read() != account {
            *self.validator.write() = account;
        }
    }

    /// Returns the oldest block that this node can serve with a certificate, given that `first` is its oldest stored
    /// block.
    pub(super) fn earliest(&self, first: u64) -> u64 {
        self.earliest.max(first)
    }

    /// Applies a change to the consensus status.
    pub(super) fn update<T>(&self, change: impl FnOnce(&mut ConsensusStatus) -> T) -> T {
        change(&mut self.consensus.write())
    }

    /// Returns whether consensus has moved past this round of this height.
    pub(super) fn has_left_round(&self, height: u64, round: u32) -> bool {
        let consensus = self.consensus.read();
        consensus.height == height && consensus.round > round
    }

    /// Records a new head block.
    pub(super) fn committed(&self, block: &RecoveredBlock) {
        self.head.store(block.number(), Ordering::Relaxed);
        self.update_sync_status();
    }

    /// Updates the sync target from the heads that the connected peers claim. If any trusted peers are
    /// connected, only their heads count.
    pub(super) fn on_peer_heads<'a>(&self, heads: impl Iterator<Item = (&'a PeerId, u64)> + Clone) {
        let trusted_peers = self.trusted.read();
        let trusted: Vec<u64> =
            heads.clone().filter(|(peer, _)| trusted_peers.contains(peer)).map(|(_, head)| head).collect();
        let claims = if trusted.is_empty() { heads.map(|(_, head)| head).collect() } else { trusted };
        self.highest.store(credible_head(claims), Ordering::Relaxed);
        self.update_sync_status();
    }

    fn update_sync_status(&self) {
        let head = self.head.load(Ordering::Relaxed);
        let highest = self.highest.load(Ordering::Relaxed);
        let behind = highest.saturating_sub(head) > BEHIND_BLOCKS;
        if behind && !self.behind.swap(true, Ordering::Relaxed) {
            self.starting.store(head, Ordering::Relaxed);
            tracing::info!(height = head, target = highest, "catching up");
        } else if !behind && self.behind.swap(false, Ordering::Relaxed) {
            tracing::info!(height = head, "caught up");
        }
    }

    pub(super) fn set_peers(&self, peers: &[PeerInfo]) {
        *self.trusted.write() = peers.iter().filter(|peer| peer.trusted).map(|peer| peer.peer).collect();
        *self.peers.write() = peers
            .iter()
            .map(|peer| PeerStatus {
                peer_id: peer.peer.to_string(),
                agent: peer.agent.clone(),
                head: peer.head.number,
                supported_version: peer.supported_version,
                score: peer.score,
                ping_ms: peer.ping_ms,
            })
            .collect();
    }
}

/// Returns the highest head that more than a third of the peers have reached, so that at least one of them is honest.
pub(super) fn credible_head(mut claims: Vec<u64>) -> u64 {
    claims.sort_unstable_by(|a, b| b.cmp(a));
    claims.get(claims.len() / 3).copied().unwrap_or_default()
}

impl ClusterView for LocalView {
    fn status(&self) -> ClusterStatus {
        let consensus = self.consensus.read().clone();
        let validator = *self.validator.read();
        ClusterStatus {
            role: if validator.is_some() { "validator" } else { "follower" }.into(),
            validator,
            peer_id: self.network.peer_id().to_string(),
            height: consensus.height,
            round: consensus.round,
            step: consensus.step.into(),
            missed_blocks: consensus.missed_blocks,
            not_signing_reason: consensus.signing.reason().map(super::notices::describe_reason).map(Into::into),
            clock_skew_ms: consensus.clock_skew_ms,
            signer: consensus
                .signer_is_connected
                .map(|is_connected| if is_connected { "connected" } else { "disconnected" })
                .map(Into::into),
            stall: consensus.stall,
            proposers: consensus.proposers.0.into_values().collect(),
            peers: self.peers.read().clone(),
        }
    }

    fn syncing(&self) -> Option<SyncProgress> {
        self.is_behind().then(|| SyncProgress {
            starting: self.starting.load(Ordering::Relaxed),
            current: self.head.load(Ordering::Relaxed),
            highest: self.highest.load(Ordering::Relaxed),
        })
    }

    fn has_caught_up(&self) -> bool {
        self.caught_up.load(Ordering::Acquire)
    }

    fn peer_count(&self) -> usize {
        self.network.peer_count()
    }

    fn publish(&self, hash: B256, encoded: Bytes) {
        // If the queue is full, the transaction stays in the local pool, and a validator includes it in its own next
        // proposal.
        if self.broadcast_queue.try_send(TrackedTransaction::new(hash, encoded, Instant::now())).is_err() {
            crate::metrics::transactions_dropped(1);
        }
    }
}

impl NetworkControl for LocalView {
    fn listen_addresses(&self) -> Vec<String> {
        self.network.listen_addresses().iter().map(ToString::to_string).collect()
    }

    fn connections(&self) -> CommandFuture<'_, Vec<PeerConnection>> {
        Box::pin(async {
            let peers = self.network.peers().await.map_err(|error| error.to_string())?;
            Ok(peers.into_iter().map(connection).collect())
        })
    }

    fn add_peer(&self, address: String) -> CommandFuture<'_, ()> {
        Box::pin(async move {
            let parsed = address.parse().map_err(|error| format!("invalid peer address `{address}`: {error}"))?;
            self.network.add_peer(parsed).await.map(|_| ()).map_err(|error| error.to_string())
        })
    }

    fn remove_peer(&self, peer_id: String) -> CommandFuture<'_, ()> {
        Box::pin(async move {
            let parsed = peer_id.parse().map_err(|error| format!("invalid peer ID `{peer_id}`: {error}"))?;
            self.network.remove_peer(parsed).await.map_err(|error| error.to_string())
        })
    }
}

fn connection(peer: PeerInfo) -> PeerConnection {
    PeerConnection {
        peer_id: peer.peer.to_string(),
        agent: peer.agent,
        address: peer.address.to_string(),
        is_inbound: peer.direction == Direction::Inbound,
        is_trusted: peer.trusted,
        head: peer.head.number,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use SigningDisabledReason::{HeightForbidden, WalCorrupt};

    #[test]
    fn limits_tracked_proposers() {
        let mut proposers = Proposers::default();
        for index in 0..=PROPOSERS_MAX as u64 {
            proposers.entry(Address::left_padding_from(&index.to_be_bytes())).missed_slots += 1;
        }
        assert_eq!(proposers.0.len(), PROPOSERS_MAX);
        let last = Address::left_padding_from(&(PROPOSERS_MAX as u64).to_be_bytes());
        proposers.entry(last).missed_slots += 1;
        assert_eq!(proposers.entry(last).missed_slots, 2);
    }

    #[test]
    fn reports_each_disable_reason_and_resumption_once() {
        let mut signing = SigningStatus::default();
        assert!(!signing.on_round(4));
        assert!(signing.on_disabled(5, HeightForbidden));
        assert!(!signing.on_round(5), "signing is still disabled at this height");
        assert!(!signing.on_disabled(6, HeightForbidden));
        assert!(signing.on_disabled(6, WalCorrupt));
        assert!(signing.on_round(7) && !signing.on_round(8));
        assert!(signing.on_disabled(9, WalCorrupt));
    }

    #[test]
    fn sync_target_tolerates_one_third_of_false_claims() {
        assert_eq!(credible_head(Vec::new()), 0);
        assert_eq!(credible_head(vec![7]), 7);
        assert_eq!(credible_head(vec![5, u64::MAX, 6]), 6);
        assert_eq!(credible_head(vec![5, u64::MAX, 6, 7]), 7);
        assert_eq!(credible_head(vec![u64::MAX, u64::MAX, 5, 6, 7, 4, 3]), 7);
    }
}
