//! A load generator that works with any Ethereum node through JSON-RPC.
//!
//! ```text
//! prepare   derive senders from the mnemonic ─▶ fund them ─▶ sign all transactions ─▶ encode batches
//! measure   submit the batches over N connections, and poll blocks until all transactions are included
//! verify    check the transactions of every block and the balance of every recipient
//! ```
//!
//! All CPU-intensive work happens before or after the measured phase. That phase uses only one blocking socket per
//! connection, so the generator barely competes with the node on a small machine.
mod chain;
mod error;
mod http;
mod latency;
mod reads;
mod report;
mod run;
mod server;
mod verify;
mod wallet;
mod workload;

pub use chain::NodeClient;
pub use error::LoadError;
pub use http::Connection;
pub use latency::receipt_latency_p99;
pub use reads::{Read, ReadLoad, ReadReport};
pub use report::{RunReport, print_reports, table};
pub use run::{LoadOptions, run};
pub use server::{Program, ServerOptions, ServerUnderTest};
pub use workload::{MESSAGES_PER_STORE, Workload};
