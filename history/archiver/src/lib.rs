//! Copies a node's blocks, readings and bills to a directory or to S3, and serves exports and proofs from there.
//!
//! ```text
//!  node ──► Archiver ──► staging/ ──► manifests/N.json ──► readings/ private/ blocks/ receipts/ bills/ ──► head.json
//!   ▲                                 (the commit)             └──► DuckDB, ClickHouse, exports, proofs        │
//!   └────────────────────────────────────── position, up to which the node may prune ──────────────────────────┘
//! ```
//!
//! # Invariants
//!
//! - A file gets its final name only after a manifest lists it, and a manifest is never replaced. An engine that reads
//!   all Parquet files therefore sees no reading twice, even after a crash or with two archivers.
//! - The node learns of a segment only after each of its files has been read back.
//! - Every read checks the file's SHA-256 hash, and every manifest has the hash of the previous one.
//! - Private data is only in `private/`, and briefly in `staging/`. Erasures apply whatever the settings are.
//!
//! # Non-goals
//!
//! There is no query engine, and no merging of small files.
mod archive;
mod archiver;
mod bills;
mod blocks;
mod corrections;
mod erasure;
mod error;
mod fleets;
mod manifest;
mod proof;
mod query;
mod store;
mod table;

pub use archive::Archive;
pub use archiver::Archiver;
pub use bills::{BillId, prove_bill};
pub use error::ArchiveError;
pub use manifest::Manifest;
pub use proof::{TrustedBlock, WrittenProof, prove_readings};
pub use query::{ReadingQuery, export};
