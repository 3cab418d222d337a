//! Converts the observations of a block to rows, and writes their entries.
use super::{
    ObservationRecord,
    dictionary::{Dictionary, Numbering, SharedNames},
    keys::BlockKeys,
    repeats::{RepeatFinder, VacantTimes},
};
use crate::{
    StorageError,
    backend::Database,
    batch::DatabaseBatch,
    codec::observation::{BlockRow, Field, Row, Value, bucket_of, epoch_of},
};
use alloy_primitives::B256;
use schnellru::{ByLength, LruMap};

/// The number of pairs of source and subject whose directory entries the writer remembers, at about 120 bytes each.
/// Beyond it, each message writes its directory entries again.
const LISTINGS_CACHED_MAX: u32 = 1 << 18;
/// The number of fields that one [`Listing`] remembers.
const LISTING_FIELDS_MAX: usize = 32;

/// The directory entries that were last written for a source and subject.
struct Listing {
    /// The latest block that wrote some of them.
    block: u64,
    bucket: u64,
    fields: Vec<u64>,
}

/// The state of the block that is being converted.
struct BlockDraft<'a> {
    database: &'a Database,
    keys: BlockKeys,
    finder: RepeatFinder<'a>,
    /// The current row.
    row: Row,
    /// The latest field at each position of a row. The messages of a batch usually have the same fields in one order.
    recent: Vec<RecentField<'a>>,
}

/// The number of a record's field.
struct RecentField<'a> {
    record: &'a ObservationRecord,
    is_repeat: bool,
    number: u64,
}

/// The caches of the index writer. They must be discarded if a batch is not written, or if blocks are unwound.
pub(super) struct EntryWriter {
    names: Numbering<B256>,
    fields: Numbering<Vec<u8>>,
    listings: LruMap<(u64, u64), Listing>,
    vacant: VacantTimes,
}

impl Default for EntryWriter {
    fn default() -> Self {
        let listings = LruMap::new(ByLength::new(LISTINGS_CACHED_MAX));
        Self { names: Numbering::of_names(), fields: Numbering::of_fields(), listings, vacant: VacantTimes::default() }
    }
}

impl EntryWriter {
    /// Adds the entries of a block to `batch`.
    pub(super) fn put_block(
        &mut self,
        database: &Database,
        shared: &SharedNames,
        batch: &mut DatabaseBatch,
        block: u64,
        observations: &[ObservationRecord],
    ) -> Result<(), StorageError> {
        if observations.is_empty() {
            return Ok(());
        }
        let mut record = Vec::new();
        let mut previous_ms = 0;
        let mut draft = BlockDraft {
            database,
            keys: BlockKeys::new(block),
            finder: RepeatFinder::new(database, Dictionary::new(database).with_names(shared)),
            row: Row::default(),
            recent: Vec::new(),
        };
        for records in observations.chunk_by(have_same_row) {
            self.next_row(&mut draft, records)?;
            let row = &draft.row;
            let is_listed = self.must_list(block, row);
            let body = draft.keys.add_row(row, is_listed)?;
            BlockRow { source: row.source, time_ms: row.time_ms, is_listed, body }.encode(previous_ms, &mut record);
            previous_ms = row.time_ms;
        }
        self.names.save(batch)?;
        self.fields.save(batch)?;
        draft.keys.for_each(&record, |column, key, value| batch.put(column, key, value))
    }

    /// Passes the names of the blocks that have been written since the last call on to the readers.
    pub(super) fn share_names(&mut self, shared: &SharedNames) {
        shared.extend(self.names.take_learned());
        self.fields.take_learned();
    }

    /// Replaces the draft's row with the one that has these records, of which there is at least one.
    fn next_row<'a>(
        &mut self,
        draft: &mut BlockDraft<'a>,
        records: &'a [ObservationRecord],
    ) -> Result<(), StorageError> {
        let BlockDraft { database, keys, finder, row, recent } = draft;
        let database: &Database = database;
        let first = &records[0];
        row.source = self.names.number(database, first.source)?;
        row.subject =
            if first.subject == first.source { row.source } else { self.names.number(database, first.subject)? };
        row.time_ms = first.time_ms;
        row.transaction = first.transaction;
        row.log = first.log;

        let repeats = finder.find(&mut self.vacant, row.subject, records)?;
        row.values.clear();
        for (position, record) in records.iter().enumerate() {
            let is_repeat = repeats.contains(&position);
            let field = match recent.get(position) {
                Some(known) if known.is_repeat == is_repeat && have_same_field(known.record, record) => known.number,
                _ => {
                    let number = self.field_number(database, record, is_repeat, keys)?;
                    recent.truncate(position);
                    recent.push(RecentField { record, is_repeat, number });
                    number
                }
            };
            row.values.push(Value { field, number: record.number, data: record.data.clone() });
        }
        Ok(())
    }

    /// Returns the number of a record's field, and declares that field in `keys`.
    fn field_number(
        &mut self,
        database: &Database,
        record: &ObservationRecord,
        is_repeat: bool,
        keys: &mut BlockKeys,
    ) -> Result<u64, StorageError> {
        let mut name = |name| self.names.number(database, name);
        let field = Field {
            origin: record.origin,
            mapping: name(record.mapping_id)?,
            fleet: record.fleet.map_or(Ok(0), &mut name)?,
            property: name(record.property)?,
            kind: record.kind,
            exponent: record.exponent,
            time_source: record.time_source,
            trust_level: record.trust_level,
            possible_duplicate: record.possible_duplicate,
            is_repeat,
            unit: record.unit.clone(),
        };
        let number = self.fields.number(database, field.encode())?;
        keys.add_field(number, &field);
        Ok(number)
    }

    /// Returns whether a row must write directory entries, and remembers them if so.
    ///
    /// A row can rely on the entries of an earlier block in its epoch, because unwinding removes later blocks first and
    /// pruning removes only epochs that are no longer visible.
    fn must_list(&mut self, block: u64, row: &Row) -> bool {
        let bucket = bucket_of(row.time_ms);
        let empty = || Listing { block, bucket, fields: Vec::new() };
        let Some(listing) = self.listings.get_or_insert((row.source, row.subject), empty) else { return true };
        if listing.bucket != bucket || listing.block > block || epoch_of(listing.block) != epoch_of(block) {
            *listing = empty();
        }
        let mut is_new = false;
        for Value { field, .. } in &row.values {
            if !listing.fields.contains(field) {
                is_new = true;
                listing.block = block;
                if listing.fields.len() < LISTING_FIELDS_MAX {
                    listing.fields.push(*field);
                }
            }
        }
        is_new
    }
}

/// Returns whether two consecutive records belong to one [`Row`].
fn have_same_row(one: &ObservationRecord, other: &ObservationRecord) -> bool {
    (one.transaction, one.log, one.time_ms) == (other.transaction, other.log, other.time_ms)
        && one.source == other.source
        && one.subject == other.subject
}

/// Returns whether two records agree in everything that a [`Field`] holds.
fn have_same_field(one: &ObservationRecord, other: &ObservationRecord) -> bool {
    let codes = |at: &ObservationRecord| {
        (at.origin, at.kind, at.exponent, at.time_source, at.trust_level, at.possible_duplicate)
    };
    one.property == other.property
        && one.mapping_id == other.mapping_id
        && one.fleet == other.fleet
        && codes(one) == codes(other)
        && one.unit == other.unit
}
