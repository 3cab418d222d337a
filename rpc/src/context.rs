//! [`RpcContext`]: what the node gives the servers, and the traits it implements for them.
use crate::{cluster::Cluster, http::Probe};
use alloy_primitives::{Bytes, U256};
use alloy_signer_local::PrivateKeySigner;
use pervade_chainspec::ChainSpec;
use pervade_storage::{ExecutedBlock, ObservationRecord, Storage};
use pervade_txpool::TxPool;
use serde::Serialize;
use serde_json::Value;
use std::{pin::Pin, sync::Arc};
use tokio::sync::broadcast;

/// What the handlers read.
#[derive(Clone)]
pub struct RpcContext {
    /// The chain.
    pub spec: Arc<ChainSpec>,
    /// Blocks and state.
    pub storage: Storage,
    /// The pool.
    pub pool: TxPool,
    /// Every new head, in order, after it is durable.
    pub heads: broadcast::Sender<ExecutedBlock>,
    /// Every new block with what it says, in order, after the canonical index has it.
    pub observed: broadcast::Sender<Arc<ObservedBlock>>,
    /// The network that this node is part of.
    pub cluster: Cluster,
    /// The same network, as the operator changes it.
    pub control: Option<Arc<dyn NetworkControl>>,
    /// The node's settings, as the operator changes them.
    pub operator: Option<Arc<dyn OperatorControl>>,
    /// Where the signed answers of gateways meet.
    pub answers: Option<Arc<dyn AnswerBoard>>,
    /// The gateway inside this node.
    pub gateway: Option<Arc<dyn GatewayView>>,
    /// Accounts that the node signs for: those of a development network.
    pub accounts: Vec<PrivateKeySigner>,
    /// `web3_clientVersion`.
    pub client_version: String,
    /// `GET /health`: the process works, no write has failed.
    pub health: Probe,
    /// `GET /ready`: the node serves its chain.
    pub ready: Probe,
}

/// A block, and what it says.
#[derive(Debug, Clone)]
pub struct ObservedBlock {
    /// Its number.
    pub number: u64,
    /// In its order.
    pub observations: Vec<ObservationRecord>,
}

/// Where gateways' signed answers meet: what came over the network, and what this node's clients said.
pub trait AnswerBoard: Send + Sync {
    /// Takes an answer, keeps it, and tells the network.
    ///
    /// # Errors
    /// Why it is none: it is malformed, or none of the request's gateways signed it.
    fn submit(&self, message: Bytes) -> Result<(), &'static str>;
    /// The latest answer of each gateway to each of these requests.
    ///
    /// # Errors
    /// Why the node cannot tell.
    fn answers(&self, requests: &[U256]) -> Result<Vec<Bytes>, &'static str>;
}

/// The gateway that runs inside this node.
pub trait GatewayView: Send + Sync {
    /// Its state, as JSON.
    fn status(&self) -> Value;
}

/// What the network answers later. An error is for the operator.
pub type NetworkAnswer<'a, T> = Pin<Box<dyn Future<Output = Result<T, String>> + Send + 'a>>;

/// The network between nodes, as its operator sees and changes it.
pub trait NetworkControl: Send + Sync {
    /// Where this node listens, each with its identity at the end.
    fn listen_addresses(&self) -> Vec<String>;
    /// Connected peers.
    fn connections(&self) -> NetworkAnswer<'_, Vec<PeerConnection>>;
    /// Connects to a peer and keeps it a place.
    fn add_peer(&self, address: String) -> NetworkAnswer<'_, ()>;
    /// Forgets a peer, by its identity, and closes its connections.
    fn remove_peer(&self, peer_id: String) -> NetworkAnswer<'_, ()>;
}

/// The settings of a running node, as its operator changes them.
pub trait OperatorControl: Send + Sync {
    /// Reads the settings again, and takes those that can change while the node runs.
    fn reload(&self) -> NetworkAnswer<'_, Reloaded>;
    /// Logs as much as this says, until the next start or change: 0 to 5, or filters such as `info,pervade_p2p=debug`.
    ///
    /// # Errors
    /// It says nothing of the kind.
    fn set_log_level(&self, level: &str) -> Result<(), String>;
}

/// What came of reading the settings again, in words.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Reloaded {
    /// What holds from now on.
    pub changed: Vec<String>,
    /// Settings that differ from those that the node runs with, and need a restart.
    pub restart: Vec<String>,
}

/// A peer and how it is connected.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PeerConnection {
    /// Its identity.
    pub peer_id: String,
    /// Its program, as it says.
    pub agent: String,
    /// Where it is.
    pub address: String,
    /// It opened the connection.
    pub is_inbound: bool,
    /// It is kept a place.
    pub is_protected: bool,
    /// Number of its head, as it says.
    pub head: u64,
}
