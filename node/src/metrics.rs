//! Prometheus metrics, and the HTTP server for the metrics and the health probes.
//!
//! Metric names follow the Prometheus conventions: the prefix `pervade_`, a noun, and a suffix such as `seconds`,
//! `bytes` or `total`.
use crate::{NodeError, health::Health, pacing::unix_seconds, shutdown::Shutdown, sinks::SinkPositions};
use axum::{
    Router,
    extract::{Request, State},
    http::{StatusCode, header::HOST},
    middleware::{Next, from_fn},
    response::{IntoResponse, Response},
    routing::get,
};
use metrics::{counter, describe_counter, describe_gauge, describe_histogram, gauge, histogram};
use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusHandle};
use pervade_gateway::describe_metrics;
use pervade_host::process_gauges;
use pervade_rpc::{
    RpcLimits,
    clients::{Clients, serve_pages},
    is_host_allowed,
};
use pervade_storage::{ExecutedBlock, Storage};
use pervade_txpool::TxPool;
use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
    time::{Duration, Instant},
};
use tokio::{net::TcpListener, task::JoinHandle};

/// The histogram bucket bounds in seconds. They range from an in-memory block to a failing disk.
const SECONDS_BUCKETS: [f64; 12] = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 10.0];
/// The interval at which histograms are drained, so that they do not grow between scrapes.
const UPKEEP_PERIOD: Duration = Duration::from_secs(10);
/// The maximum number of connections to the metrics server.
pub(crate) const CONNECTIONS_MAX: u32 = 64;

/// The global recorder. In tests, several nodes in one process share it.
static RECORDER: OnceLock<Option<PrometheusHandle>> = OnceLock::new();

/// The components that a scrape reads.
#[derive(Clone)]
pub struct MetricsSource {
    /// The block storage.
    pub storage: Storage,
    /// The transaction pool.
    pub pool: TxPool,
    /// The health probes.
    pub health: Health,
    /// The time at which the node started.
    pub started: Instant,
    /// The data directory.
    pub datadir: PathBuf,
    /// The positions of the sinks.
    pub sinks: Arc<SinkPositions>,
}

/// Installs the global recorder. Metrics that are recorded before this call are discarded.
pub fn install() {
    RECORDER.get_or_init(|| {
        let builder = PrometheusBuilder::new().set_buckets(&SECONDS_BUCKETS).ok()?;
        let handle = builder.install_recorder().ok()?;
        describe();
        initialize();
        Some(handle)
    });
}

/// Exports the metrics of rare events from the start. Otherwise the dashboard of a healthy network would have no data,
/// and `increase` would miss the first event.
fn initialize() {
    stalled(0, 1.0);
    counter!("pervade_observations_over_budget_total").increment(0);
    counter!("pervade_execution_panics_total").increment(0);
    counter!("pervade_consensus_missed_proposals_total").increment(0);
    counter!("pervade_consensus_late_proposals_total").increment(0);
    counter!("pervade_consensus_invalid_proposals_total").increment(0);
}

fn describe() {
    describe_gauge!("pervade_head_number", "Number of the latest block");
    describe_gauge!("pervade_head_timestamp_seconds", "Unix timestamp of the latest block");
    describe_gauge!("pervade_chain_time_ahead_seconds", "Lead of the latest block's timestamp over the local clock");
    describe_gauge!("pervade_protocol_version", "Protocol version of the next block");
    describe_gauge!("pervade_protocol_supported_version", "Highest protocol version that this build supports");
    describe_gauge!(
        "pervade_protocol_scheduled_version",
        "Protocol version of the scheduled upgrade; 0 if there is none"
    );
    describe_gauge!("pervade_upgrade_required", "Whether the node has stopped executing blocks until it is upgraded");
    describe_gauge!("pervade_base_fee_wei", "Base fee of the latest block");
    describe_counter!("pervade_blocks_total", "Blocks committed by this process");
    describe_counter!("pervade_urgent_blocks_total", "Blocks that this validator proposed early, by member");
    describe_counter!("pervade_transactions_total", "Transactions in the committed blocks");
    describe_counter!("pervade_gas_total", "Gas used by the committed blocks");
    describe_histogram!("pervade_block_build_seconds", "Time to execute a block and compute its state root");
    describe_histogram!("pervade_block_commit_seconds", "Time to make a block durable");
    describe_histogram!("pervade_block_validate_seconds", "Time to validate and execute a proposed block");
    describe_gauge!("pervade_consensus_height", "Current consensus height");
    describe_gauge!("pervade_consensus_round", "Current consensus round");
    describe_counter!("pervade_consensus_timeouts_total", "Consensus timeouts, by step");
    describe_counter!("pervade_consensus_missed_proposals_total", "Proposer slots without a proposal");
    describe_counter!("pervade_consensus_missed_blocks_total", "Blocks that this validator did not sign");
    describe_gauge!(
        "pervade_consensus_stalled_seconds",
        "Duration of the current consensus stall; 0 while blocks are decided"
    );
    describe_gauge!(
        "pervade_consensus_active_power_ratio",
        "Fraction of the voting power that is active during a stall; otherwise 1"
    );
    describe_gauge!("pervade_consensus_missing_signatures", "Validators that did not sign the latest block");
    describe_counter!("pervade_consensus_late_proposals_total", "Proposals that arrived too late for a vote");
    describe_counter!("pervade_consensus_invalid_proposals_total", "Invalid proposed blocks");
    describe_counter!("pervade_consensus_evidence_total", "Detected equivocations (double signing)");
    describe_histogram!("pervade_consensus_height_seconds", "Time from the start of a height to its decision");
    describe_gauge!("pervade_signer_connected", "Whether the remote signer is connected");
    describe_gauge!("pervade_clock_skew_seconds", "Proposer clock minus local clock, if the skew was too large");
    describe_gauge!("pervade_peers", "Connected peers of this chain");
    describe_counter!("pervade_transactions_gossip_received_total", "Gossiped transactions accepted into the pool");
    describe_counter!(
        "pervade_sender_recoveries_total",
        "Sender addresses recovered from signatures, for the pool and for blocks"
    );
    describe_counter!("pervade_transactions_gossip_dropped_total", "Accepted transactions that could not be broadcast");
    describe_gauge!("pervade_snapshot_pieces", "Total pieces in the snapshot being downloaded");
    describe_gauge!("pervade_snapshot_pieces_fetched", "Snapshot pieces downloaded so far");
    describe_counter!("pervade_snapshot_served_bytes", "Bytes of snapshots and backfill served to peers");
    describe_gauge!("pervade_txpool_pending", "Executable transactions in the pool");
    describe_gauge!("pervade_txpool_queued", "Pool transactions queued behind a nonce gap");
    describe_gauge!("pervade_txpool_quarantined", "Transactions that are refused because their execution panics");
    describe_counter!("pervade_execution_panics_total", "Panics caught while building or validating blocks");
    describe_gauge!("pervade_index_lag_seconds", "Time for which the oldest unindexed block has waited");
    describe_gauge!("pervade_index_stopped", "Whether observation indexing has failed");
    describe_counter!("pervade_observations_total", "Observations indexed by this process");
    describe_counter!("pervade_observations_undecodable_total", "Bound logs and calls that failed to decode");
    describe_counter!("pervade_observations_over_budget_total", "Bound logs and calls skipped for lack of gas");
    describe_counter!("pervade_trigger_problems_total", "Failed actions, suspended triggers and skipped evaluations");
    describe_gauge!("pervade_triggers_stopped", "Triggers that are suspended or whose calls are held up");
    describe_gauge!("pervade_triggers_low_on_funds", "Running triggers whose contract can pay for few more calls");
    describe_gauge!("pervade_silence_alarms", "Open alarms of Silence triggers");
    describe_metrics();
    crate::sinks::describe_metrics();
    pervade_private_sync::describe_metrics();
    pervade_agreement_agent::describe_metrics();
    describe_counter!("pervade_corrupt_reads_total", "Reads that failed a checksum or found a record lost, by store");
    describe_gauge!("pervade_uptime_seconds", "Time since this node started");
    describe_gauge!("pervade_disk_free_bytes", "Available space on the file system of the data directory");
    describe_gauge!("pervade_disk_size_bytes", "Total size of the file system of the data directory");
    describe_gauge!("process_resident_memory_bytes", "Resident memory of this process");
    describe_gauge!("process_cpu_seconds_total", "User and system CPU time of this process");
    describe_gauge!("process_open_fds", "Open file descriptors of this process");
}

/// Records that this node proposes early for a member's urgent transaction.
pub(crate) fn urgent_block(member: Option<u32>) {
    let member = member.map_or_else(|| "none".to_owned(), |id| id.to_string());
    counter!("pervade_urgent_blocks_total", "member" => member).increment(1);
}

/// Records a block that this node built and committed.
pub fn block_produced(executed: &ExecutedBlock, build: Duration, commit: Duration) {
    block_built(build);
    block_committed(executed, commit);
}

/// Records the time taken to build a block.
pub fn block_built(elapsed: Duration) {
    histogram!("pervade_block_build_seconds").record(elapsed.as_secs_f64());
}

/// Records the time taken to validate and execute a proposed block.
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

/// Records the current consensus height and round.
pub fn round(height: u64, round: u32) {
    gauge!("pervade_consensus_height").set(height as f64);
    gauge!("pervade_consensus_round").set(f64::from(round));
}

/// Records a consensus timeout.
pub fn timeout(step: &'static str) {
    counter!("pervade_consensus_timeouts_total", "step" => step).increment(1);
}

/// Records a proposer slot without a proposal.
pub fn missed_proposal() {
    counter!("pervade_consensus_missed_proposals_total").increment(1);
}

/// Records a decided height: its duration (0 for a synced block), the number of missing signatures, and whether this
/// validator's is one of them.
pub fn decided(elapsed_ms: u64, missing: usize, missed: bool) {
    if elapsed_ms > 0 {
        histogram!("pervade_consensus_height_seconds").record(Duration::from_millis(elapsed_ms).as_secs_f64());
    }
    gauge!("pervade_consensus_missing_signatures").set(missing as f64);
    counter!("pervade_consensus_missed_blocks_total").increment(u64::from(missed));
}

/// Records the duration of a consensus stall and the fraction of the voting power that is active.
pub fn stalled(seconds: u64, active_ratio: f64) {
    gauge!("pervade_consensus_stalled_seconds").set(seconds as f64);
    gauge!("pervade_consensus_active_power_ratio").set(active_ratio);
}

/// Records the difference between a proposer's clock and the local clock.
pub fn clock_skew(offset_ms: i64) {
    gauge!("pervade_clock_skew_seconds").set(offset_ms as f64 / 1000.0);
}

/// Records whether the remote signer is connected.
pub fn signer(connected: bool) {
    gauge!("pervade_signer_connected").set(f64::from(u8::from(connected)));
}

/// Records a proposal that arrived too late for a vote.
pub fn late_proposal() {
    counter!("pervade_consensus_late_proposals_total").increment(1);
}

/// Records that an invalid block was proposed.
pub fn invalid_proposal() {
    counter!("pervade_consensus_invalid_proposals_total").increment(1);
}

/// Records a panic that was caught while building or validating a block.
pub(crate) fn execution_panicked() {
    counter!("pervade_execution_panics_total").increment(1);
}

/// Records an equivocation.
pub fn evidence() {
    counter!("pervade_consensus_evidence_total").increment(1);
}

/// Records the number of connected peers.
pub fn peers(count: usize) {
    gauge!("pervade_peers").set(count as f64);
}

/// Records gossiped transactions that the pool accepted.
pub fn transactions_received(count: u64) {
    counter!("pervade_transactions_gossip_received_total").increment(count);
}

/// Records accepted transactions that could not be broadcast.
pub fn transactions_dropped(count: u64) {
    counter!("pervade_transactions_gossip_dropped_total").increment(count);
}

/// Records the progress of a snapshot download.
pub fn snapshot_fetched(done: usize, pieces: usize) {
    gauge!("pervade_snapshot_pieces").set(pieces as f64);
    gauge!("pervade_snapshot_pieces_fetched").set(done as f64);
}

/// Records bytes of snapshot or backfill data served to a peer.
pub fn snapshot_served(bytes: usize) {
    counter!("pervade_snapshot_served_bytes").increment(bytes as u64);
}

/// Updates the node's gauges and renders all metrics in the Prometheus text format.
pub fn render(source: &MetricsSource) -> String {
    let head = source.storage.head();
    let pool = source.pool.status();
    gauge!("pervade_head_number").set(head.number() as f64);
    gauge!("pervade_head_timestamp_seconds").set(head.header().timestamp as f64);
    gauge!("pervade_chain_time_ahead_seconds").set(head.header().timestamp.saturating_sub(unix_seconds()) as f64);
    gauge!("pervade_base_fee_wei").set(head.header().base_fee_per_gas.unwrap_or(0) as f64);
    if let Some(protocol) = source.health.protocol() {
        gauge!("pervade_protocol_version").set(protocol.version);
        gauge!("pervade_protocol_supported_version").set(protocol.supported);
        gauge!("pervade_protocol_scheduled_version").set(protocol.scheduled.map_or(0, |upgrade| upgrade.version));
        gauge!("pervade_upgrade_required").set(u8::from(protocol.upgrade_required));
    }
    if let Some(index) = source.health.index() {
        gauge!("pervade_index_lag_seconds").set(index.lag.as_secs_f64());
        gauge!("pervade_index_stopped").set(u8::from(index.is_stopped));
    }
    gauge!("pervade_txpool_pending").set(pool.pending as f64);
    gauge!("pervade_txpool_queued").set(pool.queued as f64);
    gauge!("pervade_txpool_quarantined").set(source.pool.quarantined() as f64);
    gauge!("pervade_uptime_seconds").set(source.started.elapsed().as_secs_f64());
    disk_gauges(&source.datadir);
    source.sinks.record_metrics();
    text()
}

/// Updates the process gauges and renders all metrics.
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

/// Serves `/metrics`, `/health` and `/ready` until the node stops. Returns the bound address and the server task.
///
/// # Errors
/// Returns an error if the address cannot be bound.
pub async fn serve(
    addr: SocketAddr,
    source: MetricsSource,
    shutdown: Shutdown,
) -> Result<(SocketAddr, JoinHandle<()>), NodeError> {
    let bind_failed = |source| NodeError::Serve { what: format!("metrics (--metrics {addr})"), source };
    let listener = TcpListener::bind(addr).await.map_err(bind_failed)?;
    let bound = listener.local_addr().map_err(bind_failed)?;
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

pub(crate) async fn serve_router(listener: TcpListener, router: Router, shutdown: Shutdown) {
    let upkeep = tokio::spawn(upkeep());
    let is_local = listener.local_addr().is_ok_and(|address| address.ip().is_loopback());
    let router = if is_local { router.layer(from_fn(reject_unknown_hosts)) } else { router };
    let clients = Clients::new(&RpcLimits { connections_max: CONNECTIONS_MAX, ..RpcLimits::default() });
    serve_pages(listener, clients, || router.clone(), shutdown.triggered()).await;
    upkeep.abort();
}

/// Rejects unknown host names on a loopback listener, to prevent DNS rebinding attacks.
async fn reject_unknown_hosts(request: Request, next: Next) -> Response {
    let host = request.headers().get(HOST).and_then(|host| host.to_str().ok());
    // In HTTP/2, the host is part of the URI.
    let host = host.or_else(|| request.uri().host());
    if is_host_allowed(&["localhost".into()], host) {
        next.run(request).await
    } else {
        (StatusCode::FORBIDDEN, "invalid host specified: use localhost or an IP address\n").into_response()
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
    async fn loopback_server_rejects_other_host_names() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let shutdown = Shutdown::default();
        let router = Router::new().route("/metrics", get(|| async { "1" }));
        let server = tokio::spawn(serve_router(listener, router, shutdown.clone()));
        let status_for = async |host: &str| {
            let request = reqwest::Client::new().get(format!("http://{address}/metrics")).header("host", host);
            request.send().await.unwrap().status().as_u16()
        };
        assert_eq!(status_for(&address.to_string()).await, 200);
        assert_eq!(status_for("localhost:6060").await, 200);
        assert_eq!(status_for("evil.example").await, 403);
        let mut socket = TcpStream::connect(address).await.unwrap();
        socket.write_all(b"GET http://evil.example/metrics HTTP/1.1\r\nconnection: close\r\n\r\n").await.unwrap();
        let mut response = String::new();
        socket.read_to_string(&mut response).await.unwrap();
        assert!(response.starts_with("HTTP/1.1 403"), "{response}");
        shutdown.trigger();
        server.await.unwrap();
    }
}
