//! The record of one segment, and the names of its files.
use crate::{
    corrections::ArchivedCorrection,
    error::{Result, malformed},
    store::{PRIVATE, STAGING},
};
use alloy_primitives::B256;
use pervade_client::{ValidatorChange, ValidatorConfig};
use pervade_sinks::{Cursor, format_day};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The directories whose files the manifests list.
pub(crate) const DATA_DIRECTORIES: [&str; 6] = ["readings/", "decoded/", "blocks/", "receipts/", "bills/", PRIVATE];

/// The partition of 2100-01-01, which also has all later days. Otherwise, one device with a wrong clock could name a
/// partition that makes ClickHouse fail to query the others.
const PARTITION_DAY_MAX: u32 = 47_482;

/// What one segment adds to the archive and removes from it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Manifest {
    /// The number of the segment, from 1.
    pub segment: usize,
    /// The SHA-256 hash of this manifest's file, which covers the whole archive up to here.
    #[serde(skip)]
    pub digest: B256,
    pub(crate) previous: B256,
    pub(crate) genesis_hash: B256,
    /// The first block of the whole archive.
    pub first_block: u64,
    /// The time of that block, in Unix seconds.
    pub first_time: u64,
    /// The block before which the archive has all blocks and public readings.
    pub next_block: u64,
    /// The time of the block before that, in Unix seconds.
    pub last_time: u64,
    pub(crate) last_hash: Option<B256>,
    /// The position in the node's events, which can be ahead of `next_block`.
    pub(crate) cursor: String,
    /// The Unix second at which the segment reached the node's head, or `None` if it was full before that.
    pub(crate) caught_up_at: Option<u64>,
    /// Whether private data was requested.
    pub(crate) private: bool,
    /// The number of gaps in the private batches, and of periods with rejected private messages.
    pub(crate) private_gaps: usize,
    /// Whether the node's index has skipped contract events of these blocks.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_skipped_events: bool,
    /// In the first segment, the validators that decided the first block.
    pub(crate) validators: Vec<ValidatorConfig>,
    /// The changes by block. The first segment has all since genesis.
    pub(crate) validator_changes: BTreeMap<u64, ValidatorChange>,
    pub(crate) unproved: Vec<UnprovedBills>,
    /// The changes of corrections, in chain order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) corrections: Vec<ArchivedCorrection>,
    pub(crate) files: Vec<ArchivedFile>,
    /// The earlier files that an erasure has deleted or replaced.
    pub(crate) removed: Vec<ArchivedFile>,
}

impl Manifest {
    pub(crate) fn path(segment: usize) -> String {
        format!("manifests/{segment:010}.json")
    }

    pub(crate) fn cursor(&self) -> Result<Cursor> {
        self.cursor.parse().map_err(malformed)
    }

    /// Returns the start of the next segment.
    pub(crate) fn successor(&self) -> Self {
        let Self { genesis_hash, first_block, first_time, next_block, last_time, last_hash, .. } = *self;
        Self {
            segment: self.segment + 1,
            previous: self.digest,
            genesis_hash,
            first_block,
            first_time,
            next_block,
            last_time,
            last_hash,
            cursor: self.cursor.clone(),
            ..Self::default()
        }
    }
}

/// A period of which the node could not prove some or all bills.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct UnprovedBills {
    pub(crate) agreement: u64,
    pub(crate) period: u16,
    pub(crate) reason: String,
}

/// A data file. Its path follows from these members, so that a manifest cannot name a file outside the archive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ArchivedFile {
    /// The segment that first had the contents. A file that an erasure has rewritten keeps it.
    pub(crate) segment: usize,
    pub(crate) sha256: B256,
    pub(crate) contents: Contents,
}

/// The kind of a file. Days are UTC days from 1970, and ranges include both ends.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Contents {
    Blocks {
        first: u64,
        last: u64,
    },
    Receipts {
        first: u64,
        last: u64,
    },
    /// Public readings if there are no `streams`, and otherwise private ones.
    Readings {
        day: u32,
        streams: BTreeSet<B256>,
        /// The correction that has decoded them again.
        #[serde(default, rename = "decodedBy", skip_serializing_if = "Option::is_none")]
        decoded_by: Option<u64>,
    },
    /// The IDs of private fleets.
    Fleets {
        streams: BTreeSet<B256>,
    },
    /// Bills as of `block`, which are private or confidential if there is a set of `streams`.
    Bills {
        agreement: u64,
        period: u16,
        items: [usize; 2],
        block: u64,
        days: [u32; 2],
        streams: Option<BTreeSet<B256>>,
    },
}

impl ArchivedFile {
    pub(crate) fn path(&self) -> String {
        let name = format!("{:010}-{}", self.segment, alloy_primitives::hex::encode(&self.sha256[..8]));
        match &self.contents {
            Contents::Blocks { first, last } => format!("blocks/{first:012}-{last:012}.rlp.gz"),
            Contents::Receipts { first, last } => format!("receipts/{first:012}-{last:012}.rlp.gz"),
            Contents::Readings { day, streams, decoded_by } => {
                let root = if streams.is_empty() { "" } else { PRIVATE };
                let table = decoded_by.map_or_else(|| "readings".to_owned(), |id| format!("decoded/decoded_by={id}"));
                format!("{root}{table}/date={}/{name}.parquet", format_day(PARTITION_DAY_MAX.min(*day)))
            }
            Contents::Fleets { .. } => format!("{PRIVATE}fleets/{name}.json"),
            Contents::Bills { agreement, streams, .. } => {
                format!("{}bills/{agreement}/{name}.json.gz", if streams.is_none() { "" } else { PRIVATE })
            }
        }
    }

    /// Returns the path of the file while `segment` is being written.
    pub(crate) fn staged_path(&self, segment: usize) -> String {
        format!("{STAGING}{segment}-{:x}", self.sha256)
    }
}

/// Returns the segment for which a file was staged, or zero for a temporary file.
pub(crate) fn staged_for(path: &str) -> usize {
    path.trim_start_matches(STAGING).split_once('-').and_then(|(segment, _)| segment.parse().ok()).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn distant_days_share_the_last_partition() {
        let partition = |day| {
            let contents = Contents::Readings { day, streams: BTreeSet::new(), decoded_by: None };
            ArchivedFile { segment: 1, sha256: B256::ZERO, contents }.path()[14..24].to_owned()
        };
        let days = [PARTITION_DAY_MAX - 1, PARTITION_DAY_MAX, PARTITION_DAY_MAX + 1];
        assert_eq!(days.map(partition), ["2099-12-31", "2100-01-01", "2100-01-01"]);
    }
}
