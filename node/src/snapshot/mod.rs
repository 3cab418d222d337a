//! Snapshots: a verifiable copy of the state after a block, plus the later blocks. A snapshot initializes an empty data
//! directory, from a file or from peers.
//!
//! ```text
//!  data directory ──export──► file: header │ validator set changes │ block N │ state parts, code, blobs │ later blocks │ end
//!                                               │                      │          │                           │
//!  genesis file ──trusted──► LightState ────────┴──certificate─────────┘          │                           │
//!                                               state root of block N ────────────┘ verifies each part        │
//!                                                        │                                                    │
//!                                                        ▼                                                    │
//!                                               new data directory, starting at block N ◄──executed───────────┘
//! ```
//!
//! ```text
//!  between nodes:   SnapshotStore: the same file without later blocks, in pieces ──► peers ──► SnapshotJoin
//!                   SnapshotStore: segments of old blocks ──► peers ──► Backfill: the blocks before N, on demand
//! ```
//!
//! - An import trusts only the genesis file. The origin of the snapshot does not matter.
//! - An interrupted import keeps the verified data and resumes from there. A node never runs on a partial state.
//! - An export verifies each part too, so it never writes data that an import would reject.
//! - History is not copied. The states, observations and indices after block N are derived by executing the later
//!   blocks.
mod backfill;
mod export;
mod file;
mod import;
mod join;
mod message;
mod pieces;
mod proof;
mod segment;
mod sources;
mod store;

pub use backfill::Backfill;
pub use export::export;
pub use file::{RecordKind, SnapshotFile, SnapshotReader, SnapshotWriter};
pub use import::{Destination, ImportTarget, import};
pub use join::SnapshotJoin;
pub(crate) use message::SnapshotRequest;
pub use pervade_rpc::JoinStatus;
pub use store::{PIECE_BYTES, SnapshotStore};

use alloy_primitives::{Address, B256, Bytes, U256};
use alloy_rlp::{RlpDecodable, RlpEncodable};
use pervade_storage::{Block, ReferencedContent, StatePart};
use std::{
    fmt,
    time::{Duration, Instant},
};

/// The interval between progress log lines.
const LOG_PERIOD: Duration = Duration::from_secs(5);

/// A summary of a snapshot's contents.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SnapshotSummary {
    /// The number of the snapshot's block.
    pub number: u64,
    /// The number of accounts in the state.
    pub accounts: u64,
    /// The number of storage slots in the state.
    pub slots: u64,
    /// The number of the last block.
    pub head: u64,
    /// The hash of the last block.
    pub head_hash: B256,
}

impl SnapshotSummary {
    fn new(number: u64, hash: B256) -> Self {
        Self { number, accounts: 0, slots: 0, head: number, head_hash: hash }
    }

    fn count(&mut self, part: &StatePart) {
        let records = part.len() as u64;
        if part.has_accounts() { self.accounts += records } else { self.slots += records }
    }
}

impl fmt::Display for SnapshotSummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { number, accounts, slots, head, head_hash } = self;
        write!(f, "the state after block {number} ({accounts} accounts, {slots} slots), ")?;
        write!(f, "and the blocks to {head} ({head_hash})")
    }
}

/// Logs the progress of an export or import periodically.
struct Progress {
    logged: Instant,
    action: &'static str,
}

impl Progress {
    fn new(action: &'static str) -> Self {
        Self { logged: Instant::now(), action }
    }

    fn report(&mut self, summary: &SnapshotSummary) {
        if self.logged.elapsed() < LOG_PERIOD {
            return;
        }
        self.logged = Instant::now();
        let SnapshotSummary { accounts, slots, head, .. } = summary;
        tracing::info!(accounts, slots, height = head, "{} a snapshot", self.action);
    }
}

/// The file representation of a blob and the storage slots that reference it.
#[derive(RlpEncodable, RlpDecodable)]
struct ContentRecord {
    bytes: Bytes,
    slots: Vec<SlotRecord>,
}

#[derive(RlpEncodable, RlpDecodable)]
struct SlotRecord {
    address: Address,
    slot: U256,
}

impl From<&ReferencedContent> for ContentRecord {
    fn from(content: &ReferencedContent) -> Self {
        let slot = |(address, slot): &(Address, U256)| SlotRecord { address: *address, slot: *slot };
        Self { bytes: content.bytes.clone(), slots: content.slots.iter().map(slot).collect() }
    }
}

impl From<ContentRecord> for ReferencedContent {
    fn from(record: ContentRecord) -> Self {
        let slots = record.slots.into_iter().map(|slot| (slot.address, slot.slot)).collect();
        Self { bytes: record.bytes, slots }
    }
}

/// A block that follows the snapshot's block, with its certificate.
#[derive(RlpEncodable, RlpDecodable)]
struct NextRecord {
    certificate: Bytes,
    block: Block,
}
