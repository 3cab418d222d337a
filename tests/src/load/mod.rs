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
mod compare;
mod error;
mod http;
mod process;
mod report;
mod run;
mod verify;
mod wallet;
mod workload;

pub use chain::NodeClient;
pub use compare::{CompareOptions, ServerUnderTest, compare};
pub use error::LoadError;
pub use http::Connection;
pub(crate) use process::reset_peak;
pub use process::{Usage, own_usage, usage_of};
pub use report::{RunReport, print_reports, table};
pub use run::{LoadOptions, run};
pub use workload::Workload;
