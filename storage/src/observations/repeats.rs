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
use pervade_contracts::ISemantics::{TimeSource, TrustLevel};
use schnellru::{ByLength, LruMap};
use std::{cmp::Reverse, collections::BTreeMap, ops::Range};

/// The maximum number of earlier messages with the same time in which the original of a reading is sought.
pub const REPEAT_SEARCH_MAX: usize = 256;
/// The number of subjects whose vacant times the writer remembers. Beyond it, a message can cost one more seek.
const VACANT_CACHED_MAX: u32 = 1 << 18;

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
    /// The subject has no later row before this time. It is zero if the search ended too early to tell.
    vacant_until_ms: u64,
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

        let mut found = Self { originals: Vec::new(), vacant_until_ms: 0 };
        let mut row = Row::default();
        for _ in 0..REPEAT_SEARCH_MAX {
            let item = records.item().and_then(|(key, body)| Some((key.strip_prefix(&prefix[..])?, body)));
            let Some((rest, body)) = item else {
                // The end of the last bucket wraps to zero.
                found.vacant_until_ms = bucket_start(bucket.saturating_add(1));
                break;
            };
            let mut cursor = RecordCursor::new(Column::Observations.name(), rest);
            let found_offset_ms: u64 = cursor.integer()?;
            if found_offset_ms != offset_ms {
                found.vacant_until_ms = bucket_start(bucket).saturating_add(found_offset_ms);
                break;
            }
            if (cursor.integer::<u64>()?, cursor.integer::<u32>()?) >= end {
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

/// For each subject, two ranges of time in which it has no row that can repeat, the later one first.
///
/// A reading in such a range needs no search. One range usually follows the newest reading, and the other one is the
/// gap that a backlog is filling.
pub(super) struct VacantTimes(LruMap<u64, [Range<u64>; 2]>);

impl Default for VacantTimes {
    fn default() -> Self {
        Self(LruMap::new(ByLength::new(VACANT_CACHED_MAX)))
    }
}

impl VacantTimes {
    /// Records a row, and returns whether its time was known to be vacant.
    fn occupy(&mut self, subject: u64, time_ms: u64) -> bool {
        let Some(ranges) = self.0.get(&subject) else { return false };
        let mut was_vacant = false;
        for range in ranges.iter_mut().filter(|range| range.contains(&time_ms)) {
            range.start = time_ms.saturating_add(1);
            was_vacant = true;
        }
        was_vacant
    }

    fn learn(&mut self, subject: u64, vacant: Range<u64>) {
        if vacant.is_empty() {
            return;
        }
        let Some(ranges) = self.0.get_or_insert(subject, || [0..0, 0..0]) else { return };
        ranges[1] = vacant;
        ranges.sort_unstable_by_key(|range| Reverse(range.start));
    }
}

/// The subject and time of a row in the block that is being written, and its place among that block's rows.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct PendingKey {
    subject: u64,
    time_ms: u64,
    place: usize,
}

/// Finds the repeats in the rows of one block.
pub(super) struct RepeatFinder<'a> {
    database: &'a Database,
    dictionary: Dictionary<'a>,
    /// The block's rows up to the last search, which the database does not have yet.
    pending: BTreeMap<PendingKey, &'a [ObservationRecord]>,
    /// The rows since then. Most blocks need no search, and never sort them.
    unsorted: Vec<(PendingKey, &'a [ObservationRecord])>,
}

impl<'a> RepeatFinder<'a> {
    pub(super) const fn new(database: &'a Database, dictionary: Dictionary<'a>) -> Self {
        Self { database, dictionary, pending: BTreeMap::new(), unsorted: Vec::new() }
    }

    /// Returns the positions of the repeats among the observations of the next row, which is about `subject`.
    pub(super) fn find(
        &mut self,
        vacant: &mut VacantTimes,
        subject: u64,
        row: &'a [ObservationRecord],
    ) -> Result<Vec<usize>, StorageError> {
        let Some(time_ms) = row.iter().find(|it| it.can_repeat()).map(|it| it.time_ms) else { return Ok(Vec::new()) };
        let own = PendingKey { subject, time_ms, place: self.pending.len().saturating_add(self.unsorted.len()) };
        let repeats = if vacant.occupy(subject, time_ms) { Vec::new() } else { self.search(vacant, own, row)? };
        self.unsorted.push((own, row));
        Ok(repeats)
    }

    /// Compares a row with the stored and pending ones of its time, and learns how long the time after it is vacant.
    fn search(
        &mut self,
        vacant: &mut VacantTimes,
        own: PendingKey,
        row: &[ObservationRecord],
    ) -> Result<Vec<usize>, StorageError> {
        let PendingKey { subject, time_ms, .. } = own;
        self.pending.extend(self.unsorted.drain(..));
        // Later rows count too. A backfilled reading then yields to the copy that queries have shown so far.
        let stored = Simultaneous::read(self.database, &mut self.dictionary, subject, time_ms, (u64::MAX, u32::MAX))?;

        let mut until_ms = stored.vacant_until_ms;
        if let Some((next, _)) = self.pending.range(own..).next()
            && next.subject == subject
        {
            until_ms = until_ms.min(next.time_ms);
        }
        vacant.learn(subject, time_ms.saturating_add(1)..until_ms);

        let simultaneous = self.pending.range(PendingKey { place: 0, ..own }..own).take(REPEAT_SEARCH_MAX);
        let mut earlier = Vec::from_iter(&stored.originals);
        earlier.extend(simultaneous.flat_map(|(_, records)| records.iter()));
        Ok((0..row.len()).filter(|position| earlier.iter().any(|original| row[*position].repeats(original))).collect())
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
