//! Checks that acknowledged data survives crashes. A node under load is repeatedly killed at random times and restarted
//! on the same data directory.
//!
//! ```text
//!   senders (one per account) ──► node ◄── observer (heads, blocks, receipts)
//!        └───────────► Acknowledged ◄─────────┘
//!                           │
//!   SIGKILL or power loss, restart ──► check that everything is present and unchanged
//! ```
//!
//! A transaction is acknowledged once the pool has returned its hash. A head number, block or receipt is acknowledged
//! once it has been served. After each restart, the head's state root is checked with Merkle proofs, using alloy's
//! verifier rather than Pervade's own trie.
mod acknowledged;
mod load;
mod proofs;
mod run;

pub use acknowledged::{Acknowledged, Loss};
pub use run::{CrashKind, CrashReport, CrashRun};
