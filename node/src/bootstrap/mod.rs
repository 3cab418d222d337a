//! Decides whether a new data directory starts from genesis or from a snapshot, and downloads the snapshot.
//!
//! ```text
//!  the directory already has a chain ──────────────────────────────────► nothing to do
//!  --syncmode full ────────────────────────────────────────────────────► genesis
//!  --syncmode snap, or a partial snapshot exists ──────────────────────► snapshot, unless all peers are new too
//!  auto ──► archive node, gateway, young chain or no known peer ───────► genesis
//!       └─► connect to peers ──► a peer has the whole, short chain ────► genesis
//!                            ├─► after a restore, a peer has all blocks ─► genesis
//!                            ├─► no peer offers a snapshot ────────────► genesis
//!                            └─────────────────────────────────────────► snapshot
//! ```
mod status_server;

use crate::{
    NodeError,
    checkpoint::Ancestry,
    cluster::RESTORING_FILE,
    config::{GcMode, NodeConfig, SyncMode},
    datadir::DataDir,
    pacing::unix_seconds,
    shutdown::Shutdown,
    snapshot::SnapshotJoin,
};
use futures_util::future::LocalBoxFuture;
use pervade_chainspec::ChainSpec;
use pervade_p2p::{MemberPeers, NetworkConfig};
use pervade_storage::{Restore, RestoreStatus};
use std::{sync::Arc, time::Duration};

/// The chain length from which `auto` prefers a snapshot. A shorter chain executes within minutes, and a node with the
/// full history can serve more queries.
const LONG_CHAIN_BLOCKS: u64 = 50_000;
/// The age in seconds below which a chain is assumed to be short, so that nodes start without waiting for peers.
const YOUNG_CHAIN_S: u64 = 3_600;
/// The maximum time to wait for a peer before falling back to genesis.
const PEERS_TIME_MAX: Duration = Duration::from_secs(20);
/// The maximum time to wait for a snapshot offer before falling back to genesis.
const OFFERS_TIME_MAX: Duration = Duration::from_secs(60);

/// The conditions for starting from a snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct SnapshotPlan {
    /// The block number that a peer must have reached.
    number: u64,
    /// The timeouts for finding a peer and for receiving an offer. `None` waits indefinitely.
    timeouts: Option<(Duration, Duration)>,
}

/// Downloads a snapshot into a new data directory if the sync mode calls for one. Returns early on shutdown.
///
/// # Errors
/// Returns an error if the network cannot listen or the directory cannot be written.
pub fn prepare<'a>(
    config: &'a NodeConfig,
    datadir: &'a DataDir,
    spec: &'a Arc<ChainSpec>,
    shutdown: &'a Shutdown,
) -> LocalBoxFuture<'a, Result<(), NodeError>> {
    Box::pin(async move {
        // An interrupted migration would keep the database from being read.
        datadir.migrate_due(spec)?;
        let options = config.storage_options()?;
        let restore_status = Restore::status(&datadir.database(), &options)?;
        let Some(plan) = plan(config, datadir, spec, restore_status) else { return Ok(()) };
        datadir.prepare_for_snapshot(spec, config.chain.chain.as_deref(), restore_status)?;
        let network =
            NetworkConfig { members: MemberPeers::at_genesis(spec), ..config.network_config(datadir.root())? };
        let ancestry = config.network.checkpoint.map(|checkpoint| Ancestry::new(checkpoint, datadir)).transpose()?;
        let mut join =
            SnapshotJoin::start(spec.clone(), datadir.clone(), options, restore_status, network, shutdown.clone())?
                .with_ancestry(ancestry);
        let downloaded = download_snapshot(config, spec, plan, restore_status, &mut join).await;
        join.stop().await;
        if downloaded?.is_none() && !shutdown.is_triggered() {
            tracing::info!("starting from genesis");
        }
        Ok(())
    })
}

async fn download_snapshot(
    config: &NodeConfig,
    spec: &ChainSpec,
    plan: SnapshotPlan,
    restore_status: RestoreStatus,
    join: &mut SnapshotJoin,
) -> Result<Option<u64>, NodeError> {
    let (peers_time_max, offers_time_max) = plan.timeouts.unzip();
    // A snapshot lags behind the head.
    let mut min_number = plan.number / 2;
    if restore_status == RestoreStatus::Empty && !join.is_behind(plan.number, peers_time_max).await? {
        if !join.is_history_unavailable().await? {
            return Ok(None);
        }
        min_number = 0;
    }
    let status_server = status_server::serve(config, spec, join.status()).await?;
    let downloaded = Box::pin(join.run(min_number, offers_time_max)).await;
    status_server.stop().await;
    downloaded
}

/// Returns `None` if the directory already has a chain or should start from genesis.
fn plan(
    config: &NodeConfig,
    datadir: &DataDir,
    spec: &ChainSpec,
    restore_status: RestoreStatus,
) -> Option<SnapshotPlan> {
    spec.pervade()?;
    match (config.network.syncmode, restore_status) {
        (_, RestoreStatus::Chain) | (SyncMode::Full, _) => None,
        (SyncMode::Snap, _) | (_, RestoreStatus::Snapshot(_)) => Some(SnapshotPlan { number: 1, timeouts: None }),
        (SyncMode::Auto, RestoreStatus::Empty) => {
            let needs_history = config.store.gcmode == GcMode::Archive;
            let is_young = unix_seconds().saturating_sub(spec.genesis_header().timestamp) < YOUNG_CHAIN_S;
            let network = &config.network;
            let knows_peers =
                !network.bootnodes.0.is_empty() || !network.trusted_peers.0.is_empty() || datadir.peers().exists();
            let timeouts = Some((PEERS_TIME_MAX, OFFERS_TIME_MAX));
            // A restored node had the old readings, so it takes a snapshot only if no peer has the whole chain.
            let had_history = datadir.root().join(RESTORING_FILE).exists() && config.history.blocks_kept().is_none();
            let number = if had_history && config.network.backfill.is_none() { u64::MAX } else { LONG_CHAIN_BLOCKS };
            (!needs_history && !is_young && knows_peers).then_some(SnapshotPlan { number, timeouts })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{config::NodeOptions, keys::compressed_public_key};
    use alloy_primitives::B256;
    use alloy_signer_local::PrivateKeySigner;
    use pervade_chainspec::{NetworkParams, ValidatorConfig};

    fn spec(timestamp: u64) -> ChainSpec {
        let key = PrivateKeySigner::random();
        let validator = ValidatorConfig { account: key.address(), public_key: compressed_public_key(&key), power: 1 };
        let params = NetworkParams { timestamp, ..NetworkParams::new(7, vec![validator]) };
        ChainSpec::from_genesis(ChainSpec::new_network(params), None).unwrap()
    }

    fn is_planned(change: impl FnOnce(&mut NodeOptions), timestamp: u64, restore_status: RestoreStatus) -> bool {
        plan(&config(change), &DataDir::new("nowhere"), &spec(timestamp), restore_status).is_some()
    }

    fn config(change: impl FnOnce(&mut NodeOptions)) -> NodeConfig {
        let mut options = NodeOptions::default();
        options.chain.datadir = Some("nowhere".into());
        options.network.trusted_peers = Some(crate::config::List::new(&[
            "/ip4/192.0.2.1/tcp/30303/p2p/12D3KooWK99VoVxNE7XzyBwXEzW7xhK7Gpv85r9F3V3fyKSUKPH5",
        ]));
        change(&mut options);
        options.resolve(None).unwrap()
    }

    #[test]
    fn restored_node_prefers_the_whole_chain_unless_it_prunes() {
        let directory = tempfile::tempdir().unwrap();
        let least_length = |blocks_kept: Option<u64>| {
            let config = config(|options| options.history.chain = blocks_kept);
            plan(&config, &DataDir::new(directory.path()), &spec(1), RestoreStatus::Empty).unwrap().number
        };
        assert_eq!(least_length(None), LONG_CHAIN_BLOCKS);
        std::fs::write(directory.path().join(RESTORING_FILE), "").unwrap();
        assert_eq!([least_length(None), least_length(Some(1_000_000))], [u64::MAX, LONG_CHAIN_BLOCKS]);
    }

    #[test]
    fn auto_mode_uses_snapshot_for_old_chain_unless_history_is_needed() {
        let old = 1;
        let young = unix_seconds();
        let nothing = RestoreStatus::Empty;
        assert!(is_planned(|_| {}, old, nothing));
        assert!(!is_planned(|_| {}, young, nothing));
        assert!(!is_planned(|options| options.network.trusted_peers = None, old, nothing));
        assert!(!is_planned(|options| options.store.gcmode = Some(GcMode::Archive), old, nothing));
        assert!(is_planned(|options| options.gateway.config = Some("gateway.toml".into()), old, nothing));
    }

    #[test]
    fn explicit_mode_and_existing_data_override_auto_rules() {
        let restore_status = RestoreStatus::Snapshot(B256::ZERO);
        let mode = |mode| move |options: &mut NodeOptions| options.network.syncmode = Some(mode);
        assert!(is_planned(mode(SyncMode::Snap), unix_seconds(), RestoreStatus::Empty));
        assert!(is_planned(mode(SyncMode::Auto), unix_seconds(), restore_status));
        assert!(!is_planned(mode(SyncMode::Full), 1, restore_status));
        assert!(!is_planned(mode(SyncMode::Snap), 1, RestoreStatus::Chain));
    }
}
