//! Snapshots: the state after a block with its proof, and the blocks since, to begin an empty data directory with: as a file, or from
//! peers.
//!
//! ```text
//!  data directory ──export──► file: header │ changes of the validators │ block N │ state in parts, code, long values │ blocks to the head │ end
//!                                               │                         │          │                                     │
//!  genesis file ──trusted──► LightState ────────┴──certificate────────────┘          │                                     │
//!                                               state root of block N ───────────────┘ each part proves itself             │
//!                                                        │                                                                 │
//!                                                        ▼                                                                 │
//!                                               empty data directory, whose first block is N ◄──executed, as imports are───┘
//! ```
//! ```text
//!  between nodes:   SnapshotStore: the same file without the blocks, cut into pieces ──► peers ──► SnapshotJoin: Sources, Restore
//!                   SnapshotStore: segments of old blocks ──► peers ──► Backfill: the blocks before N, on demand
//! ```
//! - Whoever imports trusts his genesis file, and nobody else: who made the file, and where it has been, is of no matter.
//! - What an import has checked is kept. If it is interrupted it goes on there; a node takes no half of a state for a chain.
//! - An export never writes what an import would refuse: it checks each part as well.
//! - History is not copied but made: states, observations and indices since block N follow from its state and the blocks.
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
pub use join::{JoinStatus, SnapshotJoin};
pub use store::{PIECE_BYTES, SnapshotStore};

use alloy_primitives::{Address, B256, Bytes, U256};
use alloy_rlp::{RlpDecodable, RlpEncodable};
use pervade_storage::{Block, KeptContent, StatePart};
use std::{
    fmt,
    time::{Duration, Instant},
};

/// Time between two log lines.
const LOG_PERIOD: Duration = Duration::from_secs(5);

/// What a snapshot has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SnapshotSummary {
    /// The block whose state it has.
    pub number: u64,
    /// Accounts in that state.
    pub accounts: u64,
    /// Slots in that state.
    pub slots: u64,
    /// Its last block.
    pub head: u64,
    /// Hash of its last block.
    pub head_hash: B256,
}

impl SnapshotSummary {
    fn begin(number: u64, hash: B256) -> Self {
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

/// Says now and then how far something is.
struct Progress {
    logged: Instant,
    what: &'static str,
}

impl Progress {
    fn begin(what: &'static str) -> Self {
        Self { logged: Instant::now(), what }
    }

    fn is_at(&mut self, summary: &SnapshotSummary) {
        if self.logged.elapsed() < LOG_PERIOD {
            return;
        }
        self.logged = Instant::now();
        let SnapshotSummary { accounts, slots, head, .. } = summary;
        tracing::info!(accounts, slots, height = head, "{} a snapshot", self.what);
    }
}

/// A long value as the file has it.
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

impl From<&KeptContent> for ContentRecord {
    fn from(content: &KeptContent) -> Self {
        let slot = |(address, slot): &(Address, U256)| SlotRecord { address: *address, slot: *slot };
        Self { bytes: content.bytes.clone(), slots: content.slots.iter().map(slot).collect() }
    }
}

impl From<ContentRecord> for KeptContent {
    fn from(record: ContentRecord) -> Self {
        let slots = record.slots.into_iter().map(|slot| (slot.address, slot.slot)).collect();
        Self { bytes: record.bytes, slots }
    }
}

/// A block after the one whose state the file has.
#[derive(RlpEncodable, RlpDecodable)]
struct NextRecord {
    certificate: Bytes,
    block: Block,
}
