//! Wires storage, ledger, transaction pool, servers and block production together into a running node.
//!
//! ```text
//!   clients ──► rpc ──► txpool ──► producer ──► ledger ──► storage
//!                ▲                or cluster                   │
//!                │                    │ heads                  │
//!                └────────────────────┴────────────────────────┘
//! ```
pub use crate::role::Role;
use crate::{
    NodeError, blobs, chain_time,
    cluster::{Cluster, ClusterSettings, check_configured_peers, member_peers},
    config::NodeConfig,
    datadir::DataDir,
    gateway::{self, GatewayRole, GatewayStatusView, RunningGateway},
    health::Health,
    ledger::Ledger,
    metrics::{self, MetricsSource},
    notes::Notes,
    observer::{Observer, ObserverThread},
    private::{PrivateSetup, RunningPrivate},
    producer::Producer,
    relay::Relay,
    reload::{ReloadTargets, Reloader},
    reserve,
    shutdown::Shutdown,
    sinks::{self, SinkPositions},
    storage_upkeep,
    time_travel::Controls,
    upgrades,
};
use alloy_signer_local::PrivateKeySigner;
use futures_util::future::{BoxFuture, LocalBoxFuture};
use pervade_agreements::AgreementHost;
use pervade_chainspec::ChainSpec;
use pervade_gateway::StatusBoard;
use pervade_p2p::{NetworkConfig, NetworkHandle};
use pervade_private_access::PrivateStreams;
use pervade_rpc::{
    ClusterView, DevControl, GatewayRelay, GatewayView, NetworkControl, OperatorControl, RpcContext, RpcHandle,
    SinkRegistry,
};
use pervade_storage::{Storage, StorageError};
use pervade_txpool::TxPool;
use std::{
    net::SocketAddr,
    pin::pin,
    sync::Arc,
    thread,
    time::{Duration, Instant},
};
use tempfile::TempDir;
use tokio::{
    runtime::Handle,
    sync::{broadcast, mpsc, oneshot},
    task::JoinHandle,
};

/// The number of heads that a subscriber may lag behind before it misses the oldest.
const HEADS_CAPACITY: usize = 64;
/// The number of indexed blocks that a subscriber may lag behind before its subscription is closed.
const OBSERVED_CAPACITY: usize = 64;
/// The maximum time to wait for in-flight requests on shutdown.
const STOP_TIME_MAX: Duration = Duration::from_secs(10);
/// The further time for which a shutdown waits until nothing uses the database.
const CLOSE_TIME_MAX: Duration = Duration::from_secs(2);

/// An open data directory.
pub struct OpenedChain {
    /// The chain specification.
    pub spec: Arc<ChainSpec>,
    /// The block and state storage.
    pub storage: Storage,
    /// The paths of the data directory.
    pub datadir: DataDir,
    /// The guard of a temporary data directory, which is removed when the node stops.
    pub temporary: Option<TempDir>,
}

/// A running node.
pub struct Node {
    /// The bound address of the JSON-RPC HTTP server.
    pub http: Option<SocketAddr>,
    /// The bound address of the JSON-RPC WebSocket server.
    pub ws: Option<SocketAddr>,
    /// The bound address of the metrics server.
    pub metrics: Option<SocketAddr>,
    /// The handle for reloading settings.
    pub reloader: Reloader,
    ledger: Ledger,
    pool: TxPool,
    health: Health,
    shutdown: Shutdown,
    rpc: RpcHandle,
    rpc_closed: Shutdown,
    metrics_server: Option<JoinHandle<()>>,
    /// Receives the result of block production or consensus when it stops.
    blocks: Option<oneshot::Receiver<Result<(), NodeError>>>,
    network: Option<NetworkHandle>,
    observer: Option<ObserverThread>,
    monitors: [JoinHandle<()>; 4],
    gateway: Option<JoinHandle<()>>,
    sinks: JoinHandle<()>,
    private: Option<RunningPrivate>,
    temporary: Option<TempDir>,
}

impl Node {
    /// Opens the transaction pool, binds the servers and starts producing or following blocks.
    ///
    /// # Errors
    /// Returns an error if the stored chain is corrupt or an address cannot be bound.
    pub fn start(
        config: &NodeConfig,
        chain: OpenedChain,
        role: Role,
        gateway: Option<GatewayRole>,
        shutdown: Shutdown,
    ) -> LocalBoxFuture<'_, Result<Self, NodeError>> {
        // With an `async fn`, each crate that polls it would compile all of the node's tasks again.
        Box::pin(Self::assemble(config, chain, role, gateway, shutdown))
    }

    async fn assemble(
        config: &NodeConfig,
        chain: OpenedChain,
        role: Role,
        gateway: Option<GatewayRole>,
        shutdown: Shutdown,
    ) -> Result<Self, NodeError> {
        let started = Instant::now();
        // Without a metrics server, nothing drains the recorder and it would grow without bound.
        if config.operator.metrics.is_some() {
            metrics::install();
        }
        let OpenedChain { spec, storage, datadir, temporary } = chain;
        datadir.check_restore_finished()?;
        let unlocked = config.dev.unlock.map(|index| crate::dev::unlock(&spec, index)).transpose()?;
        let test_voter = crate::dev::own_test_voter(&spec, &config.dev)?;
        let sinks =
            config.operator.sinks.as_deref().map(|file| sinks::read_embedded(file, &datadir.sinks())).transpose()?;
        let private = PrivateSetup::open(config, &spec, &datadir, &storage, &role)?;
        let lacks_store = private.is_none() && spec.pervade().is_some();
        let idle_records =
            lacks_store.then(|| crate::agreements::records_without_agent(&datadir, &storage)).transpose()?;
        let notes = match &private {
            Some(private) => private.notes(),
            None => Notes::new(&datadir, idle_records.clone()),
        };
        let positions = Arc::new(SinkPositions::open(notes, storage.clone(), &config.history)?);
        let idle_records = idle_records.map(|records| records as Arc<dyn AgreementHost>);
        let is_networked = matches!(role, Role::Member { .. });
        let network = || -> Result<NetworkConfig, NodeError> {
            Ok(NetworkConfig { members: member_peers(&spec, &storage)?, ..config.network_config(datadir.root())? })
        };
        if is_networked {
            check_configured_peers(&network()?, &datadir)?;
        }
        blobs::ensure(&spec, &storage, is_networked.then(network).transpose()?, &shutdown).await?;
        let mut ledger = open_ledger(spec.clone(), storage.clone()).await?;
        ledger.follow_recovery()?;
        if matches!(role, Role::Producer { .. }) {
            datadir.check_restored_head(ledger.head().number())?;
            // An earlier run may have skipped time.
            crate::time_travel::advance_clock(ledger.head().header().timestamp);
        }
        match config.network.checkpoint {
            Some(checkpoint) if is_networked => {
                ledger = checkpoint.enforce(ledger, network()?, &datadir, &shutdown).await?
            }
            Some(checkpoint) => checkpoint.verify(&ledger, &datadir)?,
            None => {}
        }
        let pool = TxPool::open(&datadir.txpool(), spec.clone(), storage.clone(), config.pool_config())?;
        let journal = match &gateway {
            Some(role) => {
                Some(gateway::open_journal(&datadir.gateway(), config.gateway.journal_size, role.key.address()).await?)
            }
            None => None,
        };
        let heads = broadcast::Sender::new(HEADS_CAPACITY);
        let observed = broadcast::Sender::new(OBSERVED_CAPACITY);
        let relay = Arc::new(Relay::new(spec.clone(), storage.clone()));
        let cluster = match &role {
            Role::Member { key } => {
                let settings = cluster_settings(config, network()?, &datadir, key.clone(), relay.clone());
                Some(Cluster::start(settings, ledger.clone(), pool.clone(), heads.clone(), shutdown.clone()).await?)
            }
            _ => None,
        };
        let view = cluster.as_ref().map(|cluster| cluster.view.clone());
        let health = Health::new(ledger.clone(), shutdown.clone(), view.clone());
        let private = private.map(|setup| setup.attach(&ledger, cluster.as_ref(), &heads));
        let status = StatusBoard::default();
        let reloader = Reloader::default();
        let rpc_closed = Shutdown::default();
        let (blocks, requests) = mpsc::channel(1);
        let dev = match &role {
            Role::Producer { travel, pacing, .. } => {
                let travel = travel.clone();
                let storage = storage.clone();
                let shutdown = shutdown.clone();
                let rpc_closed = rpc_closed.clone();
                let has_block_interval = !pacing.block_period.is_zero();
                let controls = Controls { travel, storage, blocks, has_block_interval, shutdown, rpc_closed };
                Some(Arc::new(controls) as Arc<dyn DevControl>)
            }
            Role::Member { .. } | Role::ReadOnly => None,
        };
        let hardhat = dev.clone().filter(|_| config.dev.hardhat);
        let context = RpcContext {
            dev: dev.clone(),
            spec: spec.clone(),
            storage: storage.clone(),
            pool: pool.clone(),
            heads: heads.clone(),
            observed: observed.clone(),
            control: view.clone().map(|view| view as Arc<dyn NetworkControl>),
            operator: Some(Arc::new(reloader.clone()) as Arc<dyn OperatorControl>),
            cluster: view.map(|view| view as Arc<dyn ClusterView>),
            relay: spec.pervade().is_some().then_some(relay as Arc<dyn GatewayRelay>),
            gateway: gateway.is_some().then(|| Arc::new(GatewayStatusView(status.clone())) as Arc<dyn GatewayView>),
            sinks: spec.pervade().is_some().then(|| positions.clone() as Arc<dyn SinkRegistry>),
            private: private.as_ref().map(|private| private.service.clone() as Arc<dyn PrivateStreams>),
            agreements: private.as_ref().map(|private| private.agreement_host()).or(idle_records),
            accounts: match &role {
                Role::Producer { accounts, .. } => accounts.clone(),
                Role::Member { .. } | Role::ReadOnly => Vec::from_iter(unlocked),
            },
            test_voter,
            client_version: hardhat.as_ref().map_or("", |_| "hardhat-compatible ").to_owned()
                + &crate::client_version(),
            health: health.healthy_probe(),
            ready: health.ready_probe(),
        };
        let source = MetricsSource {
            storage: storage.clone(),
            pool: pool.clone(),
            health: health.clone(),
            started,
            datadir: datadir.root().to_owned(),
            sinks: positions,
        };
        let (rpc, metrics, metrics_server) = match serve(config, context, source, &shutdown).await {
            Ok(served) => served,
            Err(error) => {
                if let Some(cluster) = cluster {
                    cluster.abandon(&shutdown).await;
                }
                return Err(error);
            }
        };

        let has_voted = match (&role, &gateway) {
            (Role::Producer { account, .. }, Some(gateway)) => {
                crate::dev_gateway::propose(&ledger, &rpc.local, *account, gateway).await
            }
            _ => false,
        };
        let gateway = gateway
            .zip(journal)
            .map(|(role, journal)| gateway::start(role, journal, rpc.local.clone(), status, shutdown.clone()));
        let (blocks, network, private_requests) = match (role, cluster) {
            (Role::Producer { account, pacing, travel, .. }, _) => {
                let producer = Producer {
                    ledger: ledger.clone(),
                    pool: pool.clone(),
                    heads,
                    proposer: account,
                    pacing,
                    travel,
                    requests,
                    shutdown: shutdown.clone(),
                };
                (Some(producer.start(Handle::current())?), None, None)
            }
            (_, Some(cluster)) => (Some(cluster.ended), Some(cluster.network), Some(cluster.private_requests)),
            (_, None) => (None, None, None),
        };
        // Start these last, so that a failed startup leaves no thread behind.
        let private =
            private.map(|private| private.start(private_requests, &rpc, pool.clone(), &shutdown)).transpose()?;
        let observer = match Observer::is_supported(&spec) {
            true => {
                Some(ObserverThread::start(spec, storage.clone(), config.network.backfill, observed, shutdown.clone())?)
            }
            false => None,
        };
        let (gateway, setups) = gateway.map(|RunningGateway { task, setups }| (task, setups)).unzip();
        let restart = (!config.dev.enabled).then(|| shutdown.clone());
        let targets = ReloadTargets { network: network.clone(), access: rpc.access.clone(), gateway: setups, restart };
        reloader.attach(config, targets).await;
        tokio::spawn(reload_on_sighup(reloader.clone(), shutdown.clone()));
        tokio::spawn(reloader.clone().follow_provider(shutdown.clone()));
        let monitors = [
            tokio::spawn(reserve::maintain(datadir, shutdown.clone())),
            tokio::spawn(storage_upkeep::run(storage.clone(), shutdown.clone())),
            tokio::spawn(chain_time::monitor(storage, shutdown.clone())),
            tokio::spawn(upgrades::monitor(ledger.clone(), shutdown.clone())),
        ];
        let sinks = sinks::start(sinks.unwrap_or_default(), rpc.local.clone(), shutdown.clone());
        if let Some(dev) = dev.filter(|_| has_voted) {
            // The producer reports its own failures.
            let _ = dev.mine(crate::dev_gateway::VOTE_BLOCKS, 0).await;
        }
        // Hardhat's tests take the time from the latest block, and the genesis block has a fixed one.
        if let Some(dev) = hardhat.filter(|_| ledger.head().number() == 0) {
            // The producer reports its own failures.
            let _ = dev.mine(1, 0).await;
        }
        health.set_serving();
        let http = rpc.http;
        let ws = rpc.ws;
        Ok(Self {
            http,
            ws,
            metrics,
            reloader,
            ledger,
            pool,
            health,
            shutdown,
            rpc,
            rpc_closed,
            metrics_server,
            blocks,
            network,
            observer,
            monitors,
            gateway,
            sinks,
            private,
            temporary,
        })
    }

    /// Runs until shutdown or a fatal error, and then stops gracefully. Block production finishes the current block,
    /// the servers finish in-flight requests, and storage finishes its last write.
    ///
    /// # Errors
    /// Returns the fatal error that stopped the node.
    pub fn run(self) -> BoxFuture<'static, Result<(), NodeError>> {
        Box::pin(self.supervise())
    }

    async fn supervise(mut self) -> Result<(), NodeError> {
        let blocks = self.blocks.take();
        let shutdown = self.shutdown.clone();
        let produced = async move {
            match blocks {
                Some(blocks) => blocks.await.unwrap_or_else(|_| {
                    let reason = "its thread panicked".to_owned();
                    Err(NodeError::Stopped { part: "block production", reason })
                }),
                None => {
                    shutdown.triggered().await;
                    Ok(())
                }
            }
        };
        let mut produced = pin!(produced);
        let result = tokio::select! {
            result = &mut produced => result,
            error = write_failure(&self.pool, self.ledger.storage()) => {
                self.health.set_failed();
                self.shutdown.trigger();
                // Let the current block finish. Its result no longer matters.
                let _ = produced.await;
                Err(error)
            }
        };
        if let Err(error) = &result {
            self.health.set_failed();
            tracing::error!(%error, "fatal error, shutting down");
        }
        // Report only the first error. Errors during shutdown are usually its consequences.
        result.and(self.stop().await)
    }

    async fn stop(self) -> Result<(), NodeError> {
        self.shutdown.trigger();
        let servers = async {
            if let Some(gateway) = self.gateway {
                // The task stops on shutdown. Tokio logs a panic in it, so the result is ignored.
                let _ = gateway.await;
            }
            // The monitors hold the storage open until they have stopped.
            for monitor in self.monitors {
                let _ = monitor.await;
            }
            let _ = self.sinks.await;
            if let Some(private) = self.private {
                private.join().await;
            }
            tokio::join!(self.rpc.stop(), async { self.rpc_closed.trigger() });
            if let Some(network) = self.network {
                network.shutdown().await;
            }
            if let Some(server) = self.metrics_server {
                // The task stops on shutdown. Tokio logs a panic in it, so the result is ignored.
                let _ = server.await;
            }
        };
        if tokio::time::timeout(STOP_TIME_MAX, servers).await.is_err() {
            tracing::warn!("timed out waiting for in-flight requests; aborting them");
        }
        drop((self.pool, self.reloader, self.health));
        let ledger = self.ledger;
        let observer = self.observer;
        let finish = move || {
            if let Some(observer) = observer {
                observer.join();
            }
            let synced = ledger.sync();
            let storage = ledger.storage().clone();
            drop(ledger);
            // The executor and other background work end on their own, and keep the data directory locked until then.
            if !storage.close(CLOSE_TIME_MAX) {
                tracing::warn!("timed out waiting for background work to release the database");
            }
            synced
        };
        let synced = tokio::task::spawn_blocking(finish).await;
        // Remove the temporary directory only after the database is closed.
        drop(self.temporary);
        synced.unwrap_or_else(|e| Err(NodeError::Stopped { part: "storage", reason: e.to_string() }))
    }

    /// Returns the ledger, for tests and tools in the same process.
    pub fn ledger(&self) -> &Ledger {
        &self.ledger
    }
}

/// Reloads the settings on every SIGHUP until shutdown.
async fn reload_on_sighup(reloader: Reloader, shutdown: Shutdown) {
    loop {
        tokio::select! {
            () = shutdown.triggered() => return,
            () = shutdown.hung_up() => reloader.reload_and_log().await,
        }
    }
}

/// Binds the JSON-RPC servers and, if configured, the metrics server.
async fn serve(
    config: &NodeConfig,
    context: RpcContext,
    source: MetricsSource,
    shutdown: &Shutdown,
) -> Result<(RpcHandle, Option<SocketAddr>, Option<JoinHandle<()>>), NodeError> {
    let bind_failed = |source| NodeError::Serve { what: "JSON-RPC".into(), source };
    let rpc = pervade_rpc::serve(config.rpc_config()?, context).await.map_err(bind_failed)?;
    config.warn_if_rpc_is_open();
    let Some(addr) = config.operator.metrics else { return Ok((rpc, None, None)) };
    let (bound, server) = metrics::serve(addr, source, shutdown.clone()).await?;
    Ok((rpc, Some(bound), Some(server)))
}

fn cluster_settings(
    config: &NodeConfig,
    network: NetworkConfig,
    datadir: &DataDir,
    key: Option<PrivateKeySigner>,
    relay: Arc<Relay>,
) -> ClusterSettings {
    ClusterSettings {
        network,
        datadir: datadir.root().to_owned(),
        directory: datadir.consensus(),
        key,
        signer: config.signer(),
        declared_unsigned: config.validator.unsigned,
        snapshots: config.network.snapshots.then(|| datadir.snapshots()),
        backfill: config.network.backfill,
        relay,
    }
}

/// Opens the ledger on a blocking thread, because crash recovery executes blocks.
async fn open_ledger(spec: Arc<ChainSpec>, storage: Storage) -> Result<Ledger, NodeError> {
    // The pool verifies signatures and computes roots. It would otherwise inherit the name and the priority of its first
    // user, which can be an RPC thread. This fails only if the process already has the pool, or cannot start threads.
    let _ = rayon::ThreadPoolBuilder::new().thread_name(|index| format!("block-pool-{index}")).build_global();
    let opened = tokio::task::spawn_blocking(move || Ledger::open(spec, storage)).await;
    opened.unwrap_or_else(|e| Err(NodeError::Stopped { part: "recovery", reason: e.to_string() }))
}

/// Waits until the transaction pool or storage can no longer write, and returns the error.
async fn write_failure(pool: &TxPool, storage: &Storage) -> NodeError {
    let failures = storage.watch_failure();
    let (sender, reason) = oneshot::channel();
    // Use a dedicated thread, because the runtime would wait for a blocking task on shutdown. The thread exits when
    // storage is closed.
    let watch = thread::Builder::new().name("storage-watch".into()).spawn(move || {
        if let Ok(reason) = failures.recv() {
            let _ = sender.send(reason);
        }
    });
    if let Err(error) = watch {
        return NodeError::Stopped { part: "the storage monitor", reason: error.to_string() };
    }
    tokio::select! {
        error = pool.failure() => error.into(),
        Ok(reason) = reason => StorageError::Stopped { reason }.into(),
    }
}
