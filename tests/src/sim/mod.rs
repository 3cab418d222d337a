//! A deterministic simulator that runs a whole cluster in one thread. Consensus, execution, storage and the transaction
//! pool are production code. Their environment is simulated.
//!
//! ```text
//!   seed ──► Plan: size, adversaries, faults                       Oracle: checks the invariants independently
//!              │                                                       ▲ decisions, messages, states, restarts
//!   Schedule ──┴─► Simulation ──► SimNode: a process and its disks ────┘
//!     ▲   one event queue            │ Machine, ClusterLedger, Storage, TxPool
//!     └───────────── Network ◄───────┘ Clock, SharedFiles, MemoryDisk, MemoryJournal
//!                      ▲
//!                 Adversary: between a state machine and the network
//! ```
//! - The seed determines everything that happens. The same seed produces a byte-identical trace.
//! - RocksDB, files, sockets, clocks and threads are replaced, because they are too slow for thousands of runs. The
//!   code that decides what to write, when to write it and how to recover is unchanged.
//! - [`Coverage`] counts each fault and recovery path. A long run fails if any of them is never exercised.
//!
//! RocksDB and sockets are covered by tests of real processes instead, such as those in `powerloss` and `cluster`.
mod actions;
pub mod ballot;
pub mod byzantine;
pub mod chain;
mod clients;
pub mod clock;
pub mod coverage;
mod disk;
pub mod electorate;
mod import;
pub mod keys;
mod light;
pub mod model;
pub mod network;
mod node;
pub mod oracle;
pub mod plan;
pub mod random;
pub mod report;
pub mod schedule;
mod signer;
pub mod simulation;
pub mod trace;
mod world;

pub use coverage::{Coverage, CoveragePoint};
pub use plan::Mutant;
pub use report::{Report, run_seeds};
pub use simulation::{SeedOutcome, run};
pub use trace::Trace;
