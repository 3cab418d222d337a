//! What the node knows of its cluster, for JSON-RPC, metrics and probes.
use alloy_primitives::{Address, Bytes};
use parking_lot::RwLock;
use pervade_consensus::SilenceReason;
use pervade_p2p::{Direction, NetworkHandle, PeerId, PeerInfo};
use pervade_rpc::{
    ClusterStatus, ClusterView, NetworkAnswer, NetworkControl, PeerConnection, PeerStatus, ProposerStatus, StallStatus,
    SyncProgress,
};
use pervade_storage::RecoveredBlock;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::atomic::{AtomicBool, AtomicU64, Ordering},
    time::Duration,
};
use tokio::sync::mpsc;

/// Blocks that a node may be behind the best head of its peers and still count as in step: heads travel, and a block is
/// decided here a moment later than there.
pub const BEHIND_BLOCKS: u64 = 3;
/// How often the peers are listed.
pub(super) const PEERS_PERIOD: Duration = Duration::from_secs(1);

/// The node's own view; shared by its parts.
pub struct LocalView {
    network: NetworkHandle,
    /// What the driver says.
    agreement: RwLock<Agreement>,
    peers: RwLock<Vec<PeerStatus>>,
    /// Those that are trusted, or validators.
    protected: RwLock<BTreeSet<PeerId>>,
    head: AtomicU64,
    highest: AtomicU64,
    starting: AtomicU64,
    behind: AtomicBool,
    earliest: u64,
    told: mpsc::Sender<Bytes>,
    validator: RwLock<Option<Address>>,
}

/// Height, round and step, and what went wrong.
#[derive(Debug, Clone, Default)]
pub(super) struct Agreement {
    pub(super) height: u64,
    pub(super) round: u32,
    pub(super) step: &'static str,
    pub(super) missed_blocks: u64,
    pub(super) clock_skew_ms: Option<i64>,
    pub(super) silence: Silence,
    /// Whether a signer elsewhere answers; `None`: the key is here.
    pub(super) signer_answers: Option<bool>,
    pub(super) stall: Option<StallStatus>,
    pub(super) proposers: Proposers,
}

/// Validators of which something was noticed: as many as sets of some years have.
const PROPOSERS_MAX: usize = 1_024;

/// What was noticed of validators in their turns, by consensus address.
#[derive(Debug, Clone, Default)]
pub(super) struct Proposers(BTreeMap<Address, ProposerStatus>);

impl Proposers {
    /// The entry of a validator. Who is one too many takes the place of another.
    pub(super) fn entry(&mut self, address: Address) -> &mut ProposerStatus {
        if self.0.len() >= PROPOSERS_MAX && !self.0.contains_key(&address) {
            self.0.pop_first();
        }
        self.0.entry(address).or_insert(ProposerStatus { address, ..ProposerStatus::default() })
    }
}

/// The last height at which this validator did not sign, and why, until one at which it does.
#[derive(Debug, Clone, Default)]
pub(super) struct Silence(Option<(u64, SilenceReason)>);

impl Silence {
    /// It does not sign at a height. True if it did before, or did not for another reason.
    pub(super) fn begins(&mut self, height: u64, reason: SilenceReason) -> bool {
        let before = self.0.replace((height, reason));
        before.is_none_or(|(_, earlier)| earlier != reason)
    }

    /// Why it does not sign, if so.
    pub(super) fn reason(&self) -> Option<SilenceReason> {
        self.0.map(|(_, reason)| reason)
    }

    /// There is a round of a height. True if it was silent until that height.
    pub(super) fn ends(&mut self, height: u64) -> bool {
        self.0.take_if(|(last, _)| *last < height).is_some()
    }
}

impl LocalView {
    pub(super) fn new(network: NetworkHandle, head: u64, earliest: u64, told: mpsc::Sender<Bytes>) -> Self {
        Self {
            network,
            agreement: RwLock::new(Agreement { height: head.saturating_add(1), step: "waiting", ..Default::default() }),
            peers: RwLock::default(),
            protected: RwLock::default(),
            head: AtomicU64::new(head),
            highest: AtomicU64::new(head),
            starting: AtomicU64::new(head),
            behind: AtomicBool::new(false),
            earliest,
            told,
            validator: RwLock::default(),
        }
    }

    /// The node answers for a head that is not the network's.
    pub fn is_behind(&self) -> bool {
        self.behind.load(Ordering::Relaxed)
    }

    /// What is waited for, if no block was decided for long.
    pub fn stall(&self) -> Option<StallStatus> {
        self.agreement.read().stall.clone()
    }

    /// This node's account in the set of the present height.
    pub(super) fn set_validator(&self, account: Option<Address>) {
        if *self.validator.read() != account {
            *self.validator.write() = account;
        }
    }

    /// Oldest block that this node serves with its certificate, if it keeps blocks from `first` on.
    pub(super) fn earliest(&self, first: u64) -> u64 {
        self.earliest.max(first)
    }

    /// Changes what the driver says.
    pub(super) fn update<T>(&self, change: impl FnOnce(&mut Agreement) -> T) -> T {
        change(&mut self.agreement.write())
    }

    /// A block became the head.
    pub(super) fn committed(&self, block: &RecoveredBlock) {
        self.head.store(block.number(), Ordering::Relaxed);
        self.judge();
    }

    /// What the connected peers claim to have.
    pub(super) fn on_claims<'a>(&self, heads: impl Iterator<Item = (&'a PeerId, u64)> + Clone) {
        let protected = self.protected.read();
        let trusted: Vec<u64> =
            heads.clone().filter(|(peer, _)| protected.contains(peer)).map(|(_, head)| head).collect();
        let claims = if trusted.is_empty() { heads.map(|(_, head)| head).collect() } else { trusted };
        self.highest.store(believed(claims), Ordering::Relaxed);
        self.judge();
    }

    fn judge(&self) {
        let (head, highest) = (self.head.load(Ordering::Relaxed), self.highest.load(Ordering::Relaxed));
        let behind = highest.saturating_sub(head) > BEHIND_BLOCKS;
        if behind && !self.behind.swap(true, Ordering::Relaxed) {
            self.starting.store(head, Ordering::Relaxed);
            tracing::info!(height = head, target = highest, "catching up");
        } else if !behind && self.behind.swap(false, Ordering::Relaxed) {
            tracing::info!(height = head, "caught up");
        }
    }

    pub(super) fn set_peers(&self, peers: &[PeerInfo]) {
        *self.protected.write() = peers.iter().filter(|peer| peer.protected).map(|peer| peer.peer).collect();
        *self.peers.write() = peers
            .iter()
            .map(|peer| PeerStatus {
                peer_id: peer.peer.to_string(),
                agent: peer.agent.clone(),
                head: peer.head.number,
                score: peer.score,
                ping_ms: peer.ping_ms,
            })
            .collect();
    }
}

/// The highest head that more than a third claim to have: one of them is honest.
fn believed(mut claims: Vec<u64>) -> u64 {
    claims.sort_unstable_by(|a, b| b.cmp(a));
    claims.get(claims.len() / 3).copied().unwrap_or_default()
}

impl ClusterView for LocalView {
    fn status(&self) -> ClusterStatus {
        let agreement = self.agreement.read().clone();
        let validator = *self.validator.read();
        ClusterStatus {
            role: if validator.is_some() { "validator" } else { "follower" },
            validator,
            peer_id: self.network.peer_id().to_string(),
            height: agreement.height,
            round: agreement.round,
            step: agreement.step,
            missed_blocks: agreement.missed_blocks,
            silent: agreement.silence.reason().map(super::notices::silence),
            clock_skew_ms: agreement.clock_skew_ms,
            signer: agreement.signer_answers.map(|answers| if answers { "connected" } else { "away" }),
            stall: agreement.stall,
            proposers: agreement.proposers.0.into_values().collect(),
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

    fn peer_count(&self) -> usize {
        self.network.peer_count()
    }

    fn publish(&self, encoded: Bytes) {
        // A full queue: the pool has it, and a validator proposes it itself when its turn comes.
        if self.told.try_send(encoded).is_err() {
            crate::metrics::transactions_untold(1);
        }
    }
}

impl NetworkControl for LocalView {
    fn listen_addresses(&self) -> Vec<String> {
        self.network.listen_addresses().iter().map(ToString::to_string).collect()
    }

    fn connections(&self) -> NetworkAnswer<'_, Vec<PeerConnection>> {
        Box::pin(async {
            let peers = self.network.peers().await.map_err(|error| error.to_string())?;
            Ok(peers.into_iter().map(connection).collect())
        })
    }

    fn add_peer(&self, address: String) -> NetworkAnswer<'_, ()> {
        Box::pin(async move {
            let parsed = address.parse().map_err(|error| format!("`{address}` is no address of a peer: {error}"))?;
            self.network.add_peer(parsed).await.map(|_| ()).map_err(|error| error.to_string())
        })
    }

    fn remove_peer(&self, peer_id: String) -> NetworkAnswer<'_, ()> {
        Box::pin(async move {
            let parsed = peer_id.parse().map_err(|error| format!("`{peer_id}` is no peer's identity: {error}"))?;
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
        is_protected: peer.protected,
        head: peer.head.number,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use SilenceReason::{HeightForbidden, LogDamaged};

    #[test]
    fn proposers_are_remembered_up_to_their_limit() {
        let mut proposers = Proposers::default();
        for index in 0..=PROPOSERS_MAX as u64 {
            proposers.entry(Address::left_padding_from(&index.to_be_bytes())).missed_turns += 1;
        }
        assert_eq!(proposers.0.len(), PROPOSERS_MAX);
        let last = Address::left_padding_from(&(PROPOSERS_MAX as u64).to_be_bytes());
        proposers.entry(last).missed_turns += 1;
        assert_eq!(proposers.entry(last).missed_turns, 2);
    }

    #[test]
    fn silence_is_told_once_for_each_reason_and_so_is_its_end() {
        let mut silence = Silence::default();
        assert!(!silence.ends(4));
        assert!(silence.begins(5, HeightForbidden));
        assert!(!silence.ends(5), "a round of the silent height");
        assert!(!silence.begins(6, HeightForbidden));
        assert!(silence.begins(6, LogDamaged));
        assert!(silence.ends(7) && !silence.ends(8));
        assert!(silence.begins(9, LogDamaged));
    }

    #[test]
    fn a_third_of_the_peers_can_claim_what_they_like() {
        assert_eq!(believed(Vec::new()), 0);
        assert_eq!(believed(vec![7]), 7);
        assert_eq!(believed(vec![5, u64::MAX, 6]), 6);
        assert_eq!(believed(vec![5, u64::MAX, 6, 7]), 7);
        assert_eq!(believed(vec![u64::MAX, u64::MAX, 5, 6, 7, 4, 3]), 7);
    }
}
