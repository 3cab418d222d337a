//! Recognizes a measurement that the index has already, such as a webhook's retry or a poll of an unchanged value.
//!
//! The writer marks each repeat in its field, so queries and rollups need no search. Release 0.4.0 wrote no marks, and a
//! query therefore searches for the originals of the rows before [`unmarked_blocks`].
use super::{ObservationRecord, dictionary::Dictionary};
use crate::{
    StorageError,
    backend::{Database, ReadPattern},
    batch::DatabaseBatch,
    codec::{
        RecordCursor, meta,
        observation::{Row, bucket_of, bucket_start, key},
    },
    columns::Column,
};
use alloy_primitives::map::HashMap;
use pervade_contracts::ISemantics::{TimeSource, TrustLevel};
use schnellru::{ByLength, LruMap};

/// The maximum number of earlier messages with the same time in which the original of a reading is sought.
pub const REPEAT_SEARCH_MAX: usize = 256;
/// The number of subjects whose newest time the writer remembers. Beyond it, a message can cost one more seek.
const NEWEST_CACHED_MAX: u32 = 1 << 18;

/// Returns whether an equal reading would be the same measurement. That needs the device's own timestamp. A signed
/// message has its own sequence number, so it is always another measurement.
pub(super) const fn can_repeat(time_source: u8, trust_level: u8) -> bool {
    time_source == TimeSource::Payload as u8
        && (trust_level == TrustLevel::Gateway as u8 || trust_level == TrustLevel::Quorum as u8)
}

impl ObservationRecord {
    /// Returns whether this is the same measurement as an observation of an earlier message.
    pub fn repeats(&self, earlier: &Self) -> bool {
        let series = |it: &Self| (it.time_ms, it.property, it.subject, it.source);
        let value = |it: &Self| (it.number, it.exponent, it.kind);
        self.can_repeat()
            && earlier.can_repeat()
            && series(self) == series(earlier)
            && value(self) == value(earlier)
            && (&self.unit, &self.data) == (&earlier.unit, &earlier.data)
    }

    /// Returns whether any other observation can repeat this one, or be repeated by it.
    pub const fn can_repeat(&self) -> bool {
        can_repeat(self.time_source, self.trust_level)
    }
}

/// The stored observations about one subject at one time.
pub(super) struct Simultaneous {
    /// The ones that are not marked as repeats themselves.
    pub(super) originals: Vec<ObservationRecord>,
    /// Whether the subject has no later row in the same bucket.
    is_newest: bool,
}

impl Simultaneous {
    /// Reads the rows before the one with the block and the index `end`.
    pub(super) fn read(
        database: &Database,
        dictionary: &mut Dictionary<'_>,
        subject: u64,
        time_ms: u64,
        end: (u64, u32),
    ) -> Result<Self, StorageError> {
        let bucket = bucket_of(time_ms);
        let offset_ms = time_ms.wrapping_sub(bucket_start(bucket));
        let prefix = key(&[bucket, subject]);
        let mut records = database.records(Column::Observations, &prefix, ReadPattern::Lookup)?;
        records.seek(key(&[bucket, subject, offset_ms]));

        let mut found = Self { originals: Vec::new(), is_newest: false };
        let mut row = Row::default();
        for _ in 0..REPEAT_SEARCH_MAX {
            let item = records.item().and_then(|(key, body)| Some((key.strip_prefix(&prefix[..])?, body)));
            let Some((rest, body)) = item else {
                found.is_newest = true;
                break;
            };
            let mut cursor = RecordCursor::new(Column::Observations.name(), rest);
            if cursor.integer::<u64>()? != offset_ms || (cursor.integer::<u64>()?, cursor.integer::<u32>()?) >= end {
                break;
            }
            row.decode(subject, time_ms, body)?;
            for value in &row.values {
                if !dictionary.field(value.field)?.is_repeat {
                    found.originals.push(dictionary.record(&row, value)?);
                }
            }
            records.next();
        }
        records.status().map_err(StorageError::database("read observations"))?;
        Ok(found)
    }
}

/// For each subject, a time after which its bucket has no row that can repeat. Readings in time order need no search.
pub(super) struct NewestTimes(LruMap<u64, u64>);

impl Default for NewestTimes {
    fn default() -> Self {
        Self(LruMap::new(ByLength::new(NEWEST_CACHED_MAX)))
    }
}

/// Finds the repeats in the rows of one block.
pub(super) struct RepeatFinder<'a> {
    database: &'a Database,
    dictionary: Dictionary<'a>,
    /// The block's rows so far by subject and time, which the database does not have yet.
    pending: HashMap<(u64, u64), Vec<&'a [ObservationRecord]>>,
}

impl<'a> RepeatFinder<'a> {
    pub(super) fn new(database: &'a Database) -> Self {
        Self { database, dictionary: Dictionary::new(database), pending: HashMap::default() }
    }

    /// Returns the positions of the repeats among the observations of the next row, which is about `subject`.
    pub(super) fn find(
        &mut self,
        newest: &mut NewestTimes,
        subject: u64,
        row: &'a [ObservationRecord],
    ) -> Result<Vec<usize>, StorageError> {
        let Some(time_ms) = row.iter().find(|it| it.can_repeat()).map(|it| it.time_ms) else { return Ok(Vec::new()) };
        let known_ms = newest.0.get(&subject).copied();
        let stored = if known_ms.is_some_and(|known_ms| known_ms < time_ms && bucket_of(known_ms) == bucket_of(time_ms))
        {
            Simultaneous { originals: Vec::new(), is_newest: true }
        } else {
            // Later rows count too. A backfilled reading then yields to the copy that queries have shown so far.
            Simultaneous::read(self.database, &mut self.dictionary, subject, time_ms, (u64::MAX, u32::MAX))?
        };
        if stored.is_newest && known_ms < Some(time_ms) {
            newest.0.insert(subject, time_ms);
        }

        let pending = self.pending.entry((subject, time_ms)).or_default();
        let is_repeat = |record: &ObservationRecord| {
            stored.originals.iter().chain(pending.iter().copied().flatten()).any(|earlier| record.repeats(earlier))
        };
        let repeats = (0..row.len()).filter(|position| is_repeat(&row[*position])).collect();
        if pending.len() < REPEAT_SEARCH_MAX {
            pending.push(row);
        }
        Ok(repeats)
    }
}

/// Returns the block before which rows and rollups may lack their marks, in an index whose next block is `next`.
pub(super) fn unmarked_blocks(database: &Database, next: u64) -> Result<u64, StorageError> {
    let Some(record) = database.get(Column::Meta, meta::MARKED)? else { return Ok(next) };
    let mut cursor = RecordCursor::new(Column::Meta.name(), &record);
    let first = cursor.u64()?;
    // An operator can go back to 0.4.0 for a while, which then extends the index but not this record.
    Ok(if cursor.u64()? < next { next } else { first })
}

/// Adds to `batch` the record that the blocks from `first` up to `next` have their marks.
pub(super) fn put_marked(batch: &mut DatabaseBatch, first: u64, next: u64) -> Result<(), StorageError> {
    batch.put(Column::Meta, meta::MARKED, &[first.to_be_bytes(), next.to_be_bytes()].concat())
}
