//! How a new data directory begins: with the genesis, or with a snapshot from peers.
//!
//! ```text
//!  a chain is there ─────────────────────────────────────────────► nothing to do
//!  --syncmode full ──────────────────────────────────────────────► genesis
//!  --syncmode snap, or a part of a snapshot is there ─────────────► snapshot, unless all peers are new as well
//!  auto ──► archive, gateway, young chain, no peer known ─────────► genesis
//!       └─► connects to peers ──► a short chain, whole at a peer ──► genesis
//!                             ├─► none offers a snapshot ──────────► genesis
//!                             └─────────────────────────────────► snapshot
//! ```
mod page;

use crate::{
    NodeError,
    config::{GcMode, NodeConfig, SyncMode},
    datadir::DataDir,
    pacing::unix_seconds,
    shutdown::Shutdown,
    snapshot::SnapshotJoin,
};
use pervade_chainspec::ChainSpec;
use pervade_storage::{Begun, Restore};
use std::{sync::Arc, time::Duration};

/// A chain with fewer blocks is executed within minutes, and a node that has all of it can answer more.
const LONG_CHAIN_BLOCKS: u64 = 50_000;
/// A chain that began later is not long: its nodes need not look for peers before they begin.
const YOUNG_CHAIN_S: u64 = 3_600;
/// Longest wait for a peer, where the genesis will do.
const PEERS_TIME_MAX: Duration = Duration::from_secs(20);
/// Longest wait for a peer that offers a snapshot, where the genesis will do.
const OFFERS_TIME_MAX: Duration = Duration::from_secs(60);

/// When a snapshot is taken.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Plan {
    /// A peer has this block.
    number: u64,
    /// Longest waits for a peer, and for one that offers a snapshot; `None`: for ever.
    waits: Option<(Duration, Duration)>,
}

/// Fills a new data directory from peers, if that is how it is to begin. Ends early when the shutdown begins.
///
/// # Errors
/// The network cannot listen; the directory cannot be written.
pub async fn prepare(
    config: &NodeConfig,
    datadir: &DataDir,
    spec: &Arc<ChainSpec>,
    shutdown: &Shutdown,
) -> Result<(), NodeError> {
    let options = config.storage_options()?;
    let begun = Restore::begun(&datadir.database(), &options)?;
    let Some(plan) = plan(config, datadir, spec, begun) else { return Ok(()) };
    datadir.begin(spec, config.chain.chain.as_deref(), begun)?;
    let network = config.network_config(datadir.root())?;
    let mut join = SnapshotJoin::start(spec.clone(), datadir.clone(), options, begun, network, shutdown.clone())?;
    let taken = take(config, spec, plan, begun, &mut join).await;
    join.end().await;
    if taken?.is_none() && !shutdown.has_begun() {
        tracing::info!("beginning with the genesis");
    }
    Ok(())
}

async fn take(
    config: &NodeConfig,
    spec: &ChainSpec,
    plan: Plan,
    begun: Begun,
    join: &mut SnapshotJoin,
) -> Result<Option<u64>, NodeError> {
    let (peers_time_max, offers_time_max) = plan.waits.unzip();
    // A snapshot is somewhat older than the head.
    let mut least = plan.number / 2;
    if begun == Begun::Nothing && !join.is_behind(plan.number, peers_time_max).await? {
        if !join.is_beginning_lost().await? {
            return Ok(None);
        }
        least = 0;
    }
    let page = page::serve(config, spec, join.status()).await?;
    let taken = Box::pin(join.run(least, offers_time_max)).await;
    page.stop().await;
    taken
}

/// `None`: there is a chain, or it begins with the genesis.
fn plan(config: &NodeConfig, datadir: &DataDir, spec: &ChainSpec, begun: Begun) -> Option<Plan> {
    spec.pervade()?;
    match (config.network.syncmode, begun) {
        (_, Begun::Chain) | (SyncMode::Full, _) => None,
        (SyncMode::Snap, _) | (_, Begun::Snapshot(_)) => Some(Plan { number: 1, waits: None }),
        (SyncMode::Auto, Begun::Nothing) => {
            let needs_all = config.store.gcmode == GcMode::Archive || config.gateway.is_wanted();
            let is_young = unix_seconds().saturating_sub(spec.genesis_header().timestamp) < YOUNG_CHAIN_S;
            let network = &config.network;
            let knows_peers =
                !network.bootnodes.0.is_empty() || !network.trusted_peers.0.is_empty() || datadir.peers().exists();
            let waits = Some((PEERS_TIME_MAX, OFFERS_TIME_MAX));
            (!needs_all && !is_young && knows_peers).then_some(Plan { number: LONG_CHAIN_BLOCKS, waits })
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

    fn is_planned(change: impl FnOnce(&mut NodeOptions), timestamp: u64, begun: Begun) -> bool {
        let mut options = NodeOptions::default();
        options.chain.datadir = Some("nowhere".into());
        options.network.trusted_peers = Some(crate::config::List::of(&[
            "/ip4/192.0.2.1/tcp/30303/p2p/12D3KooWK99VoVxNE7XzyBwXEzW7xhK7Gpv85r9F3V3fyKSUKPH5",
        ]));
        change(&mut options);
        plan(&options.resolve(None).unwrap(), &DataDir::new("nowhere"), &spec(timestamp), begun).is_some()
    }

    #[test]
    fn by_itself_a_node_looks_for_a_snapshot_where_the_chain_may_be_long_and_nothing_needs_its_beginning() {
        let (old, young, nothing) = (1, unix_seconds(), Begun::Nothing);
        assert!(is_planned(|_| {}, old, nothing));
        assert!(!is_planned(|_| {}, young, nothing));
        assert!(!is_planned(|options| options.network.trusted_peers = None, old, nothing));
        assert!(!is_planned(|options| options.store.gcmode = Some(GcMode::Archive), old, nothing));
        assert!(!is_planned(|options| options.gateway.config = Some("gateway.toml".into()), old, nothing));
    }

    #[test]
    fn what_was_said_or_begun_counts_more() {
        let begun = Begun::Snapshot(B256::ZERO);
        let mode = |mode| move |options: &mut NodeOptions| options.network.syncmode = Some(mode);
        assert!(is_planned(mode(SyncMode::Snap), unix_seconds(), Begun::Nothing));
        assert!(is_planned(mode(SyncMode::Auto), unix_seconds(), begun));
        assert!(!is_planned(mode(SyncMode::Full), 1, begun));
        assert!(!is_planned(mode(SyncMode::Snap), 1, Begun::Chain));
    }
}
