//! JSON-RPC over HTTP and WebSocket: the methods that wallets, explorers and libraries expect of an Ethereum node.
//!
//! ```text
//!  TCP ─> clients (who may have how many sockets)
//!           └> http (hosts, origins, CORS, /health, /ready, the page for browsers)
//!                └> gzip (large answers) ─> cbor (for devices) ─> jsonrpsee (bodies, batches, WebSockets)
//!                     └> middleware (is it served here, metrics, batches side by side)
//!                          └> eth/*  net  web3  txpool  pervade ──> convert ──> JSON
//!                               │ light: at once      │ heavy: bounded blocking threads
//!                               └──────────> storage, txpool, evm-ext
//! ```
//!
//! Programs of the node's own user have a socket file (ipc), and there `admin`.
//!
//! Invariants:
//! - a transaction hash is answered only after the pool has the transaction on disk, a block or receipt only after
//!   storage has it there;
//! - `latest`, `safe` and `finalized` are one block, since blocks are final; nothing is ever `removed`;
//! - every request, answer, queue and wait has a limit in [`limits`];
//! - no input makes a handler panic: what does not parse is an error with geth's code.
//!
//! Not here: execution (`pervade-evm-ext`), admission of transactions (`pervade-txpool`), and keys, but for those of a
//! development network, which everybody knows.
#![cfg_attr(not(test), warn(unused_crate_dependencies))]
mod access;
mod admin;
mod api;
mod block_id;
mod browse;
mod cbor;
pub mod clients;
mod cluster;
mod config;
mod context;
mod convert;
mod database;
mod debug;
mod errors;
mod eth;
mod filters;
mod gateway;
mod gzip;
mod heavy;
mod http;
mod ipc;
pub mod limits;
mod local;
mod log_query;
mod members;
mod methods;
mod middleware;
mod modules;
mod net;
mod observations;
mod otterscan;
mod page;
mod params;
mod pervade;
mod receipt_proof;
pub mod reference;
mod replay;
mod server;
mod subscribe;
mod subscription;
mod testing;
mod things;
mod threads;
mod trace;
mod txpool;
mod web3;

pub use access::AccessLists;
pub use cluster::{Cluster, ClusterStatus, ClusterView, PeerStatus, ProposerStatus, StallStatus, SyncProgress};
pub use config::RpcConfig;
pub use context::{
    AnswerBoard, GatewayView, NetworkAnswer, NetworkControl, ObservedBlock, OperatorControl, PeerConnection, Reloaded,
    RpcContext,
};
pub use errors::RpcError;
pub use http::{Probe, is_host_allowed};
pub use ipc::bind_private;
pub use limits::RpcLimits;
pub use local::LocalCalls;
pub use server::{NAMESPACES, RpcHandle, serve};
