//! Metrics for Prometheus, and the page that serves them with the probes.
//!
//! Names follow Prometheus' rules: `pervade_`, a noun, a base unit (`seconds`, `bytes`, `total`).
use crate::{NodeError, health::Health, shutdown::Shutdown};
use axum::{
    Router,
    extract::{Request, State},
    http::{
        StatusCode,
        header::{CONTENT_TYPE, HOST},
    },
    middleware::{Next, from_fn},
    response::{IntoResponse, Response},
    routing::get,
};
use metrics::{counter, describe_counter, describe_gauge, describe_histogram, gauge, histogram};
use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusHandle};
use pervade_gateway::service::{StatusBoard, describe_metrics};
use pervade_rpc::{
    RpcLimits,
    clients::{Clients, serve_pages},
    is_host_allowed,
};
use pervade_storage::{ExecutedBlock, Storage};
use pervade_txpool::TxPool;
use std::{
    fs,
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::OnceLock,
    time::{Duration, Instant},
};
use tokio::{net::TcpListener, task::JoinHandle};

/// Bucket bounds of times, seconds: from a block in memory to a disk in trouble.
const SECONDS_BUCKETS: [f64; 12] = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 10.0];
/// How often histograms are condensed while nobody scrapes.
const UPKEEP_PERIOD: Duration = Duration::from_secs(10);
/// Sockets of all that ask for these pages.
pub(crate) const CONNECTIONS_MAX: u32 = 64;
/// Clock ticks a second in `/proc`: the kernel's constant for user space.
const TICKS_PER_SECOND: f64 = 100.0;

/// The process's recorder: one, however many nodes run in it (tests).
static RECORDER: OnceLock<Option<PrometheusHandle>> = OnceLock::new();

/// What a scrape reads.
#[derive(Clone)]
pub struct MetricsSource {
    /// Blocks.
    pub storage: Storage,
    /// Transactions.
    pub pool: TxPool,
    /// Probes.
    pub health: Health,
    /// When the node started.
    pub started: Instant,
    /// The data directory.
    pub datadir: PathBuf,
}

/// Installs the process's recorder; before it, recording costs nothing and is lost.
pub fn install() {
    RECORDER.get_or_init(|| {
        let builder = PrometheusBuilder::new().set_buckets(&SECONDS_BUCKETS).ok()?;
        let handle = builder.install_recorder().ok()?;
        describe();
        Some(handle)
    });
}

fn describe() {
    describe_gauge!("pervade_head_number", "Number of the newest block");
    describe_gauge!("pervade_head_timestamp_seconds", "Unix time of the newest block");
    describe_gauge!("pervade_base_fee_wei", "Base fee of the newest block");
    describe_counter!("pervade_blocks_total", "Blocks that this process made the head");
    describe_counter!("pervade_transactions_total", "Transactions in them");
    describe_counter!("pervade_gas_total", "Gas used by them");
    describe_histogram!("pervade_block_build_seconds", "Time to execute a block and compute its state root");
    describe_histogram!("pervade_block_commit_seconds", "Time to make a block durable");
    describe_histogram!("pervade_block_validate_seconds", "Time to check and execute a proposed block");
    describe_gauge!("pervade_consensus_height", "Height that is being decided");
    describe_gauge!("pervade_consensus_round", "Round of that height");
    describe_counter!("pervade_consensus_timeouts_total", "Waits of a round that ended in vain, by step");
    describe_counter!("pervade_consensus_missed_turns_total", "Turns that their proposers missed");
    describe_counter!("pervade_consensus_missed_blocks_total", "Blocks that this validator did not sign");
    describe_gauge!(
        "pervade_consensus_stalled_seconds",
        "Time that a height has taken without a decision; 0 while blocks come"
    );
    describe_gauge!(
        "pervade_consensus_heard_ratio",
        "Part of the voting power that is heard while no block is decided; 1 else"
    );
    describe_gauge!("pervade_consensus_missing_signatures", "Validators that did not sign the newest block");
    describe_counter!("pervade_consensus_late_proposals_total", "Proposals that came too late to be voted for");
    describe_counter!("pervade_consensus_invalid_proposals_total", "Proposed blocks that are invalid");
    describe_counter!("pervade_consensus_evidence_total", "Proofs that a validator signed twice");
    describe_histogram!("pervade_consensus_height_seconds", "Time from the begin of a height to its decision");
    describe_gauge!("pervade_signer_connected", "Whether the process that has this validator's key answers");
    describe_gauge!("pervade_clock_skew_seconds", "A proposer's clock less this host's, if they differed too much");
    describe_gauge!("pervade_peers", "Connected peers of this chain");
    describe_counter!("pervade_transactions_heard_total", "Transactions that peers told and the pool took");
    describe_counter!(
        "pervade_sender_recoveries_total",
        "Senders recovered from signatures, for the pool and for blocks"
    );
    describe_counter!("pervade_transactions_untold_total", "Accepted transactions that could not be told to peers");
    describe_gauge!("pervade_snapshot_pieces", "Pieces of the snapshot that this node begins with");
    describe_gauge!("pervade_snapshot_pieces_fetched", "Those that are there");
    describe_counter!("pervade_snapshot_served_bytes", "Bytes of snapshots and old blocks given to new nodes");
    describe_gauge!("pervade_txpool_pending", "Transactions that can be executed now");
    describe_gauge!("pervade_txpool_queued", "Transactions that wait behind a nonce gap");
    describe_counter!("pervade_observations_total", "Canonical observations that this process has indexed");
    describe_counter!("pervade_observations_unread_total", "Bound logs and calls that their mappings do not read");
    describe_metrics();
    describe_gauge!("pervade_uptime_seconds", "Time since this node started");
    describe_gauge!("pervade_disk_free_bytes", "What the file system of the data directory has left for this user");
    describe_gauge!("pervade_disk_size_bytes", "Size of that file system");
    describe_gauge!("process_resident_memory_bytes", "Memory of this process");
    describe_gauge!("process_cpu_seconds_total", "User and system CPU time of this process");
    describe_gauge!("process_open_fds", "Open file descriptors of this process");
}

/// Records a block that this node made.
pub fn block_produced(executed: &ExecutedBlock, build: Duration, commit: Duration) {
    block_built(build);
    block_committed(executed, commit);
}

/// Records that a block was built.
pub fn block_built(elapsed: Duration) {
    histogram!("pervade_block_build_seconds").record(elapsed.as_secs_f64());
}

/// Records that a block was executed to be voted for.
pub fn block_validated(elapsed: Duration) {
    histogram!("pervade_block_validate_seconds").record(elapsed.as_secs_f64());
}

/// Records that a block became the head.
pub fn block_committed(executed: &ExecutedBlock, elapsed: Duration) {
    counter!("pervade_blocks_total").increment(1);
    counter!("pervade_transactions_total").increment(executed.block.senders.len() as u64);
    counter!("pervade_gas_total").increment(executed.block.header().gas_used);
    histogram!("pervade_block_commit_seconds").record(elapsed.as_secs_f64());
}

/// Records the round that is being decided.
pub fn round(height: u64, round: u32) {
    gauge!("pervade_consensus_height").set(height as f64);
    gauge!("pervade_consensus_round").set(f64::from(round));
}

/// Records that a wait of a round ended in vain.
pub fn timeout(step: &'static str) {
    counter!("pervade_consensus_timeouts_total", "step" => step).increment(1);
}

/// Records that a proposer did not propose.
pub fn missed_turn() {
    counter!("pervade_consensus_missed_turns_total").increment(1);
}

/// Records a decided height: how long it took here (0: it was fetched), how many did not sign, and whether this node is
/// one of them.
pub fn decided(elapsed_ms: u64, missing: usize, missed: bool) {
    if elapsed_ms > 0 {
        histogram!("pervade_consensus_height_seconds").record(Duration::from_millis(elapsed_ms).as_secs_f64());
    }
    gauge!("pervade_consensus_missing_signatures").set(missing as f64);
    counter!("pervade_consensus_missed_blocks_total").increment(u64::from(missed));
}

/// Records how long no block is decided, and the part of the voting power that is heard.
pub fn stalled(seconds: u64, heard: f64) {
    gauge!("pervade_consensus_stalled_seconds").set(seconds as f64);
    gauge!("pervade_consensus_heard_ratio").set(heard);
}

/// Records the difference between a proposer's clock and this host's.
pub fn clock_skew(offset_ms: i64) {
    gauge!("pervade_clock_skew_seconds").set(offset_ms as f64 / 1000.0);
}

/// Whether the signer answers.
pub fn signer(answers: bool) {
    gauge!("pervade_signer_connected").set(f64::from(u8::from(answers)));
}

/// Records that a proposal came too late to be voted for.
pub fn late_proposal() {
    counter!("pervade_consensus_late_proposals_total").increment(1);
}

/// Records that an invalid block was proposed.
pub fn invalid_proposal() {
    counter!("pervade_consensus_invalid_proposals_total").increment(1);
}

/// Records that a validator was caught signing twice.
pub fn evidence() {
    counter!("pervade_consensus_evidence_total").increment(1);
}

/// Records the number of connected peers.
pub fn peers(count: usize) {
    gauge!("pervade_peers").set(count as f64);
}

/// Records transactions that peers told and the pool took.
pub fn transactions_heard(count: u64) {
    counter!("pervade_transactions_heard_total").increment(count);
}

/// Records accepted transactions that could not be told to peers.
pub fn transactions_untold(count: u64) {
    counter!("pervade_transactions_untold_total").increment(count);
}

/// Records how many pieces of a snapshot are there, of how many.
pub fn snapshot_fetched(done: usize, pieces: usize) {
    gauge!("pervade_snapshot_pieces").set(pieces as f64);
    gauge!("pervade_snapshot_pieces_fetched").set(done as f64);
}

/// Records what a new node was given.
pub fn snapshot_served(bytes: usize) {
    counter!("pervade_snapshot_served_bytes").increment(bytes as u64);
}

/// The page's text.
pub fn render(source: &MetricsSource) -> String {
    let head = source.storage.head();
    let pool = source.pool.status();
    gauge!("pervade_head_number").set(head.number() as f64);
    gauge!("pervade_head_timestamp_seconds").set(head.header().timestamp as f64);
    gauge!("pervade_base_fee_wei").set(head.header().base_fee_per_gas.unwrap_or(0) as f64);
    gauge!("pervade_txpool_pending").set(pool.pending as f64);
    gauge!("pervade_txpool_queued").set(pool.queued as f64);
    gauge!("pervade_uptime_seconds").set(source.started.elapsed().as_secs_f64());
    disk_gauges(&source.datadir);
    text()
}

/// What is recorded, with the figures of the process.
pub(crate) fn text() -> String {
    process_gauges();
    RECORDER.get().and_then(Option::as_ref).map(PrometheusHandle::render).unwrap_or_default()
}

fn disk_gauges(datadir: &Path) {
    if let Ok(disk) = rustix::fs::statvfs(datadir) {
        gauge!("pervade_disk_free_bytes").set(disk.f_bavail as f64 * disk.f_frsize as f64);
        gauge!("pervade_disk_size_bytes").set(disk.f_blocks as f64 * disk.f_frsize as f64);
    }
}

fn process_gauges() {
    if let Some(bytes) = resident_bytes() {
        gauge!("process_resident_memory_bytes").set(bytes);
    }
    if let Some(seconds) = cpu_seconds() {
        gauge!("process_cpu_seconds_total").set(seconds);
    }
    if let Ok(entries) = fs::read_dir("/proc/self/fd") {
        gauge!("process_open_fds").set(entries.count() as f64);
    }
}

/// `VmRSS` of `/proc/self/status`, which is in kilobytes (proc(5)).
fn resident_bytes() -> Option<f64> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    let kilobytes: f64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    Some(kilobytes * 1024.0)
}

/// Fields 14 and 15 of `/proc/self/stat`, in clock ticks (proc(5)). The name in brackets may hold spaces.
fn cpu_seconds() -> Option<f64> {
    let stat = fs::read_to_string("/proc/self/stat").ok()?;
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace().skip(11);
    let user: f64 = fields.next()?.parse().ok()?;
    let system: f64 = fields.next()?.parse().ok()?;
    Some((user + system) / TICKS_PER_SECOND)
}

/// Serves `/metrics`, `/health` and `/ready` until the node stops. Returns the bound address.
///
/// # Errors
/// The address is taken.
pub async fn serve(
    addr: SocketAddr,
    source: MetricsSource,
    shutdown: Shutdown,
) -> Result<(SocketAddr, JoinHandle<()>), NodeError> {
    let wrong = |source| NodeError::Serve { what: format!("metrics (--metrics {addr})"), source };
    let listener = TcpListener::bind(addr).await.map_err(wrong)?;
    let bound = listener.local_addr().map_err(wrong)?;
    let router = Router::new()
        .route("/metrics", get(|State(source): State<MetricsSource>| async move { render(&source) }))
        .route(
            "/health",
            get(|State(source): State<MetricsSource>| async move { probe(&source, source.health.is_healthy()) }),
        )
        .route(
            "/ready",
            get(|State(source): State<MetricsSource>| async move { probe(&source, source.health.is_ready()) }),
        )
        .with_state(source);
    Ok((bound, tokio::spawn(serve_router(listener, router, shutdown))))
}

/// Serves `/metrics`, `/status` and `/health` of a gateway that stands alone, until it stops. It is healthy while nothing
/// keeps it from working. Returns the bound address.
///
/// # Errors
/// The address is taken.
pub async fn serve_gateway(addr: SocketAddr, status: StatusBoard, shutdown: Shutdown) -> Result<SocketAddr, NodeError> {
    let wrong = |source| NodeError::Serve { what: format!("metrics (--metrics {addr})"), source };
    let listener = TcpListener::bind(addr).await.map_err(wrong)?;
    let bound = listener.local_addr().map_err(wrong)?;
    let health = |State(status): State<StatusBoard>| async move {
        let problem = status.get().problem;
        let code = if problem.is_empty() { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
        (code, problem)
    };
    let json = |State(status): State<StatusBoard>| async move {
        let text = serde_json::to_string(&status.get()).unwrap_or_default();
        ([(CONTENT_TYPE, "application/json")], text)
    };
    let router = Router::new()
        .route("/metrics", get(|| async { text() }))
        .route("/status", get(json))
        .route("/health", get(health))
        .with_state(status);
    tokio::spawn(serve_router(listener, router, shutdown));
    Ok(bound)
}

pub(crate) async fn serve_router(listener: TcpListener, router: Router, shutdown: Shutdown) {
    let upkeep = tokio::spawn(upkeep());
    let is_local = listener.local_addr().is_ok_and(|address| address.ip().is_loopback());
    let router = if is_local { router.layer(from_fn(refuse_other_names)) } else { router };
    let clients = Clients::new(&RpcLimits { connections_max: CONNECTIONS_MAX, ..RpcLimits::default() });
    serve_pages(listener, clients, || router.clone(), shutdown.begun()).await;
    upkeep.abort();
}

/// What is for this machine only is not for web pages that point a name of their own at it.
async fn refuse_other_names(request: Request, next: Next) -> Response {
    let host = request.headers().get(HOST).and_then(|host| host.to_str().ok());
    // Over HTTP/2 the name is in the URI.
    let host = host.or_else(|| request.uri().host());
    if is_host_allowed(&["localhost".into()], host) {
        next.run(request).await
    } else {
        (StatusCode::FORBIDDEN, "invalid host specified: ask localhost, or an address\n").into_response()
    }
}

async fn upkeep() {
    loop {
        tokio::time::sleep(UPKEEP_PERIOD).await;
        if let Some(Some(recorder)) = RECORDER.get() {
            recorder.run_upkeep();
        }
    }
}

fn probe(source: &MetricsSource, ok: bool) -> (StatusCode, String) {
    let status = if ok { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    (status, source.health.describe(ok))
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::TcpStream,
    };

    #[tokio::test]
    async fn a_local_page_is_not_for_other_names() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let shutdown = Shutdown::default();
        let router = Router::new().route("/metrics", get(|| async { "1" }));
        let server = tokio::spawn(serve_router(listener, router, shutdown.clone()));
        let ask = async |host: &str| {
            let request = reqwest::Client::new().get(format!("http://{address}/metrics")).header("host", host);
            request.send().await.unwrap().status().as_u16()
        };
        assert_eq!(ask(&address.to_string()).await, 200);
        assert_eq!(ask("localhost:6060").await, 200);
        assert_eq!(ask("evil.example").await, 403);
        let mut socket = TcpStream::connect(address).await.unwrap();
        socket.write_all(b"GET http://evil.example/metrics HTTP/1.1\r\nconnection: close\r\n\r\n").await.unwrap();
        let mut answer = String::new();
        socket.read_to_string(&mut answer).await.unwrap();
        assert!(answer.starts_with("HTTP/1.1 403"), "{answer}");
        shutdown.begin();
        server.await.unwrap();
    }

    #[test]
    fn the_process_knows_its_memory_and_time() {
        assert!(resident_bytes().unwrap() > 100_000.0);
        assert!(cpu_seconds().unwrap() >= 0.0);
    }
}
