//! [`SnapshotJoin`]: a data directory that begins with a snapshot from peers.
//!
//! ```text
//!  peers ──offers──► the best ──head──► proved from the genesis file ──► state root
//!    │                                                                      │
//!    └──pieces, from many at once, each against its hash ──► in their order ──► Restore ──► whole ──► a chain
//!                                                                           │
//!                                       killed: goes on with the pieces that are not there
//! ```
//! - A piece is checked against the state root before the next one is taken; what peers say of it counts for nothing.
//! - Who gives what is not true is banned. What was taken before is true, and stays.
//! - Nothing proves that no long value was left out. So what any peer has beyond the others is asked for, too.
mod take;

use super::sources::Sources;
use crate::{NodeError, content, datadir::DataDir, shutdown::Shutdown};
use alloy_primitives::B256;
use parking_lot::Mutex;
use pervade_chainspec::ChainSpec;
use pervade_p2p::{ChainIdentity, Head, NetworkConfig, NetworkHandle};
use pervade_storage::{Begun, StorageOptions};
use serde::Serialize;
use std::{
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{sync::mpsc, time::sleep};

/// Others get so much time to say what they have, after the first peer has.
const SETTLE_TIME: Duration = Duration::from_secs(1);
/// Rhythm of looking at what peers say.
const LOOK_PERIOD: Duration = Duration::from_millis(50);
/// Time between two log lines.
const LOG_PERIOD: Duration = Duration::from_secs(10);
/// Another snapshot than the one that was begun is taken only if nothing, or next to nothing, has come of that for so long: its
/// pieces would be lost.
const LOYALTY_TIME: Duration = Duration::from_secs(120);
/// Making a snapshot takes its time, but not for ever.
const MAKING_TIME_MAX: Duration = Duration::from_secs(3_600);

/// How far it is.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct JoinStatus {
    /// The block whose state is fetched; 0 until one is chosen.
    pub number: u64,
    /// Pieces of it, about a mebibyte each.
    pub pieces: usize,
    /// Those that are there.
    pub done: usize,
    /// Peers that have it.
    pub peers: usize,
}

/// A directory that is being filled by peers.
pub struct SnapshotJoin {
    spec: Arc<ChainSpec>,
    datadir: DataDir,
    options: StorageOptions,
    network: NetworkHandle,
    /// Where the node's own network will listen, too.
    socket: Option<SocketAddr>,
    sources: Arc<Sources>,
    status: Arc<Mutex<JoinStatus>>,
    shutdown: Shutdown,
    /// The block whose state the directory has in part, and when the last piece came.
    begun: Option<(B256, Instant)>,
    /// Whoever has the database open has a sender.
    open: mpsc::Sender<()>,
    closed: mpsc::Receiver<()>,
}

impl SnapshotJoin {
    /// Connects to peers. `begun` is what the directory has: nothing, or what an earlier attempt has left. Must be called within a
    /// runtime.
    ///
    /// # Errors
    /// The network cannot listen.
    pub fn start(
        spec: Arc<ChainSpec>,
        datadir: DataDir,
        options: StorageOptions,
        begun: Begun,
        network: NetworkConfig,
        shutdown: Shutdown,
    ) -> Result<Self, NodeError> {
        let begun = match begun {
            Begun::Snapshot(hash) => Some((hash, Instant::now())),
            Begun::Nothing | Begun::Chain => None,
        };
        let socket = content::shared_socket(&network);
        let genesis = spec.genesis_header();
        let head = Head { number: 0, hash: spec.genesis_hash(), timestamp: genesis.timestamp, earliest: 1 };
        let (network, mut events) = pervade_p2p::start(network, ChainIdentity::new(&spec), head)?;
        // There is nothing to say yet: what is dropped tells its sender so.
        tokio::spawn(async move { while events.recv().await.is_some() {} });
        let (sources, (open, closed)) = (Sources::new(network.clone()), mpsc::channel(1));
        let status = Arc::default();
        Ok(Self { spec, datadir, options, network, socket, sources, status, shutdown, begun, open, closed })
    }

    /// How far it is, for whoever asks meanwhile.
    pub fn status(&self) -> Arc<Mutex<JoinStatus>> {
        self.status.clone()
    }

    /// Whether a peer says that it is at least at block `number`. No, if none connects in time; `None` is for ever.
    ///
    /// # Errors
    /// The network has ended.
    pub async fn is_behind(&self, number: u64, time_max: Option<Duration>) -> Result<bool, NodeError> {
        let (begun, mut met, mut told) = (Instant::now(), None, Instant::now());
        while !self.shutdown.has_begun() {
            let best = self.network.peers().await?.iter().map(|peer| peer.head.number).max();
            if best.is_some_and(|best| best >= number) {
                return Ok(true);
            }
            // The first to come may be new itself.
            let has_settled = best.is_some() && met.get_or_insert_with(Instant::now).elapsed() > SETTLE_TIME;
            if has_settled || time_max.is_some_and(|max| begun.elapsed() > max) {
                return Ok(false);
            }
            if told.elapsed() > LOG_PERIOD {
                told = Instant::now();
                tracing::warn!("waiting for a peer to begin with a snapshot of its state");
            }
            sleep(LOOK_PERIOD).await;
        }
        Ok(false)
    }

    /// Whether peers have blocks, and none has the first one: they began with snapshots, or have let old blocks go.
    ///
    /// # Errors
    /// The network has ended.
    pub async fn is_beginning_lost(&self) -> Result<bool, NodeError> {
        let peers = self.network.peers().await?;
        let earliest = peers.iter().filter(|peer| peer.head.number > 0).map(|peer| peer.head.earliest).min();
        Ok(earliest.is_some_and(|earliest| earliest > 1))
    }

    /// Fetches a snapshot of a block from `least` on that peers can prove. Answers its block; `None`: the shutdown began, or nobody
    /// offered one for `patience`, if there is one.
    ///
    /// # Errors
    /// The directory cannot be written.
    pub async fn run(&mut self, least: u64, patience: Option<Duration>) -> Result<Option<u64>, NodeError> {
        let (sources, shutdown) = (self.sources.clone(), self.shutdown.clone());
        tokio::select! {
            () = shutdown.begun() => Ok(None),
            () = sources.look() => Ok(None),
            taken = self.take_best(least, patience) => taken,
        }
    }

    /// Disconnects. When this returns, ports and directory are free.
    pub async fn end(self) {
        self.network.shutdown().await;
        let Self { open, mut closed, socket, .. } = self;
        drop(open);
        // Nobody ever sends: this waits for the last sender to go.
        let _ = closed.recv().await;
        if let Some(socket) = socket {
            content::until_free(socket).await;
        }
    }

    async fn take_best(&mut self, least: u64, patience: Option<Duration>) -> Result<Option<u64>, NodeError> {
        let (started, mut offered, mut told) = (Instant::now(), Instant::now(), Instant::now());
        // Who goes on with a snapshot has nothing to choose.
        let mut has_settled = self.begun.is_some();
        loop {
            let begun = self.begun.filter(|(_, at)| at.elapsed() < LOYALTY_TIME).map(|(hash, _)| hash);
            let is_making = self.sources.are_most_making();
            // One peer's offer is not taken before the others had the time to make theirs.
            let is_early = begun.is_none() && is_making && started.elapsed() < MAKING_TIME_MAX;
            let offer = self.sources.best(least, begun);
            if let Some(offer) = offer.filter(|offer| !is_early || self.sources.is_offered_by_most(offer)) {
                if !has_settled {
                    has_settled = true;
                    sleep(SETTLE_TIME).await;
                    continue;
                }
                if self.take(offer).await? {
                    return Ok(Some(offer.number));
                }
                self.sources.give_up(offer);
                offered = Instant::now();
            }
            // Who has begun with a snapshot has no genesis to fall back on.
            let patience = patience.filter(|_| self.begun.is_none());
            let time_max = patience.map(|patience| if is_making { MAKING_TIME_MAX } else { patience });
            if time_max.is_some_and(|max| offered.elapsed() > max) {
                return Ok(None);
            }
            if told.elapsed() > LOG_PERIOD {
                told = Instant::now();
                tracing::info!(is_making, "waiting for a peer that offers a snapshot");
            }
            sleep(LOOK_PERIOD).await;
        }
    }
}
