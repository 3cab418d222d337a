//! Starts and stops the threads for private streams (`pervade-private-sync`) and agreements.
use crate::{
    NodeError,
    agreements::set_up_agent,
    cluster::{Cluster, HEAD_AGE_SECONDS_MAX, LocalView},
    config::NodeConfig,
    datadir::DataDir,
    dev,
    keys::unlock_keystore,
    ledger::Ledger,
    lists::maintain_lists,
    notes::Notes,
    pacing::unix_seconds,
    service::Role,
    shutdown::Shutdown,
    upkeep::keep_up,
};
use alloy_primitives::Address;
use async_trait::async_trait;
use metrics::gauge;
use pervade_agreement_agent::AgentSetup;
use pervade_agreements::AgreementHost;
use pervade_chainspec::ChainSpec;
use pervade_client::{Account, Secp256k1Key};
use pervade_p2p::{EventQueue, NetworkHandle};
use pervade_private_store::Store;
use pervade_private_sync::{
    AcceptedOwners, ChainStatus, Identity, PrivateService, PrivateThreads, SyncSettings, node_id,
};
use pervade_rpc::{ClusterView, LocalCalls, RpcHandle};
use pervade_sender::{NodeCalls, Sender};
use pervade_storage::{ExecutedBlock, Storage};
use pervade_txpool::TxPool;
use serde_json::{Value, value::RawValue};
use std::{io, sync::Arc, thread::JoinHandle};
use tokio::sync::{Mutex, broadcast};

/// The inverse of the part of the disk that a member may use without the operator's consent or an agreement.
const STRANGER_DISK_DIVISOR: u64 = 50;

/// The private store and the agent's key, which are opened before anything else starts.
pub(crate) struct PrivateSetup {
    store: Store,
    agreements: AgentSetup,
    notes: Notes,
    settings: SyncSettings,
    account: Option<Account<Secp256k1Key>>,
    /// The accounts with which the agent of agreements states: `account`, and that of the node's validator.
    agent_accounts: Vec<Account<Secp256k1Key>>,
}

impl PrivateSetup {
    /// Opens the store and reads the key. Returns `None` if the chain is not a Pervade chain or the store is unusable.
    ///
    /// # Errors
    /// Returns an error if the keystore cannot be opened.
    pub(crate) fn open(
        config: &NodeConfig,
        spec: &ChainSpec,
        datadir: &DataDir,
        storage: &Storage,
        role: &Role,
    ) -> Result<Option<Self>, NodeError> {
        if spec.pervade().is_none() {
            return Ok(None);
        }
        let private = &config.private;
        let key = match &private.key {
            Some(file) => Some(unlock_keystore(file, private.password.as_deref())?),
            None => config.dev.enabled.then(dev::validator).transpose()?,
        };
        let account =
            key.as_ref().map(|key| Account::new(Secp256k1Key::new(&key.to_bytes())?, spec.chain_id())).transpose()?;
        let disk = rustix::fs::statvfs(datadir.root());
        let disk = disk.map_err(|error| NodeError::file("inspect", datadir.root())(error.into()))?;
        let settings = SyncSettings {
            owners: AcceptedOwners::from_names(&private.owners.0),
            member: private.member.or(config.dev.enabled.then_some(dev::MEMBER_ID)),
            owner_quota: private.owner_quota,
            stranger_quota: (disk.f_blocks.saturating_mul(disk.f_frsize) >> 20) / STRANGER_DISK_DIVISOR,
            replicas: private.replicas,
            challenge_delay: private.challenge_delay.0,
            retry_interval: private.retry_interval.0,
            gas_budget: private.gas_budget,
        };

        datadir.prepare_agreements(spec)?;
        let agreements = set_up_agent(config, datadir, storage, key.as_ref())?;
        let mut agent_accounts = Vec::from_iter(account.clone());
        if let Role::Member { key: Some(key) } = role {
            agent_accounts.push(Account::new(Secp256k1Key::new(&key.to_bytes())?, spec.chain_id())?);
        }
        agent_accounts.dedup_by_key(|account| account.address());

        let notes = Notes::new(datadir, Some(agreements.records()));
        match Store::open(&datadir.private()) {
            Ok(store) => Ok(Some(Self { store, agreements, notes, settings, account, agent_accounts })),
            // Private streams must not keep a validator from running.
            Err(error) => {
                tracing::error!(%error, "failed to open the private store; running without private streams");
                gauge!("pervade_private_failing").set(1);
                gauge!("pervade_agreements_failing").set(1);
                Ok(None)
            }
        }
    }

    /// Returns the node's own records, which are in the agent's store.
    pub(crate) fn notes(&self) -> Notes {
        self.notes.clone()
    }

    /// Connects the store to the chain and the network.
    pub(crate) fn attach(
        self,
        ledger: &Ledger,
        cluster: Option<&Cluster>,
        heads: &broadcast::Sender<ExecutedBlock>,
    ) -> AttachedPrivate {
        let identity = Identity {
            node: cluster.and_then(|cluster| node_id(cluster.network.peer_id())),
            member: self.settings.member,
            account: self.account.as_ref().map(Account::address),
        };
        let spec = ledger.spec().clone();
        let storage = ledger.storage().clone();
        AttachedPrivate {
            service: Arc::new(PrivateService::new(spec, storage, self.store, identity, self.settings.clone())),
            agreements: self.agreements,
            notes: self.notes,
            settings: self.settings,
            account: self.account,
            agent_accounts: self.agent_accounts,
            consensus_key: cluster.and_then(|cluster| cluster.consensus_key),
            network: cluster.map(|cluster| cluster.network.clone()),
            sync: SyncState { ledger: ledger.clone(), view: cluster.map(|cluster| cluster.view.clone()) },
            heads: heads.subscribe(),
        }
    }
}

/// The service for private streams before its threads have started.
pub(crate) struct AttachedPrivate {
    /// The service for JSON-RPC clients.
    pub(crate) service: Arc<PrivateService>,
    agreements: AgentSetup,
    notes: Notes,
    settings: SyncSettings,
    account: Option<Account<Secp256k1Key>>,
    agent_accounts: Vec<Account<Secp256k1Key>>,
    consensus_key: Option<Address>,
    network: Option<NetworkHandle>,
    sync: SyncState,
    heads: broadcast::Receiver<ExecutedBlock>,
}

impl AttachedPrivate {
    pub(crate) fn agreement_host(&self) -> Arc<dyn AgreementHost> {
        self.agreements.host()
    }

    /// Starts the follower, the server if there is a network, and the agent if there is a key.
    ///
    /// # Errors
    /// Returns an error if a thread cannot be spawned.
    pub(crate) fn start(
        self,
        requests: Option<EventQueue>,
        rpc: &RpcHandle,
        pool: TxPool,
        shutdown: &Shutdown,
    ) -> Result<RunningPrivate, NodeError> {
        let failed = |error: io::Error| NodeError::Stopped { part: "private streams", reason: error.to_string() };
        let shared = PrivateThreads::new(self.service, Arc::new(self.sync), self.network, shutdown.subscribe());
        let mut threads = vec![shared.start_follower(self.heads).map_err(failed)?];

        // Both agents can use the same account, so all senders take their nonces under one lock.
        let nonce_lock = Arc::new(Mutex::new(()));
        let calls: Arc<dyn NodeCalls> = Arc::new(OwnMethods(rpc.local.clone()));
        let settings = self.settings;
        let sender = |account: Account<Secp256k1Key>| {
            Sender::new(
                account,
                nonce_lock.clone(),
                calls.clone(),
                pool.clone(),
                settings.gas_budget,
                settings.retry_interval,
            )
        };

        let senders = self.agent_accounts.into_iter().map(sender).collect();
        let store = self.agreements.records();
        let agent = self.agreements.connect(rpc.agreements.clone(), shared.clone(), senders, self.consensus_key);
        let records = agent.record_server();
        threads.push(shared.spawn("agreements", move |_| agent.run()).map_err(failed)?);
        let agreements = rpc.agreements.clone();
        let notes = self.notes;
        threads.push(shared.spawn("lists", move |shared| maintain_lists(&agreements, &notes, shared)).map_err(failed)?);
        let agreements = rpc.agreements.clone();
        threads.push(shared.spawn("upkeep", move |shared| keep_up(&agreements, &store, shared)).map_err(failed)?);
        if let Some(requests) = requests {
            threads.push(shared.start_server(requests, records).map_err(failed)?);
        }
        if let Some(account) = self.account {
            threads.push(shared.start_agent(sender(account)).map_err(failed)?);
        }
        Ok(RunningPrivate { threads })
    }
}

/// The node's own JSON-RPC methods, through which its transactions enter the pool.
struct OwnMethods(LocalCalls);

#[async_trait]
impl NodeCalls for OwnMethods {
    async fn call(&self, method: &'static str, params: Value) -> Result<Box<RawValue>, serde_json::Error> {
        self.0.call(method, &params).await
    }
}

/// The running threads for private streams.
pub(crate) struct RunningPrivate {
    threads: Vec<JoinHandle<()>>,
}

impl RunningPrivate {
    /// Waits for the threads to finish. Call this after triggering the shutdown.
    pub(crate) async fn join(self) {
        // Panics have already been logged.
        let _ = tokio::task::spawn_blocking(|| self.threads.into_iter().for_each(|thread| drop(thread.join()))).await;
    }
}

/// The knowledge of whether this node has the network's latest block.
struct SyncState {
    ledger: Ledger,
    view: Option<Arc<LocalView>>,
}

impl ChainStatus for SyncState {
    fn is_behind(&self) -> bool {
        let age = unix_seconds().saturating_sub(self.ledger.head().header().timestamp);
        let is_cut_off = |view: &LocalView| view.peer_count() == 0 && !view.is_sole_validator(&self.ledger);
        self.view.as_deref().is_some_and(|view| lacks_blocks(view.is_behind(), age) || is_cut_off(view))
    }

    fn is_current(&self) -> bool {
        self.view.as_ref().is_none_or(|view| view.has_caught_up()) && !self.is_behind()
    }
}

/// Returns whether to believe the peers' claims of later blocks, given the age of the head. They are not proven, and a
/// member with many nodes could use them to keep this one from stating an outcome or serving the evidence.
const fn lacks_blocks(peers_claim_more: bool, head_age_seconds: u64) -> bool {
    peers_claim_more && head_age_seconds > HEAD_AGE_SECONDS_MAX
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peers_cannot_silence_a_node_while_deadlines_run() {
        let limits = &pervade_chainspec::Rules::LATEST.limits;
        let halt = limits.heartbeat_seconds + limits.halt_seconds_min;
        assert!(!lacks_blocks(true, halt) && lacks_blocks(true, halt + 1) && !lacks_blocks(false, u64::MAX));
    }
}
