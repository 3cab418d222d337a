//! Rollups, which summarize a fleet's values in a span of blocks, by field and quarter of an hour of event time.
//!
//! ```text
//!  rows of 16 blocks ──► span of 16 ──► span of 256 ──► span of 4,096 ──► span of 65,536
//! ```
//!
//! A rollup is written after the last block of its span and never changes: a late reading is in the span of its own
//! block. The rollups of a span are complete if it lies between the first indexed block and the marker `rolled_up`,
//! which is written after them. A fleet without a record then has no values in the span.
//!
//! Cells do not tell devices or subjects apart. A query reads the rows instead wherever that matters: if a correction
//! touches a cell, or if the fleet has readings about other subjects than its devices.
use super::{aggregate::AGGREGATED_KINDS, dictionary::Dictionary, repeats::can_repeat, search::Search};
use crate::{
    StorageError,
    backend::{Database, ReadPattern},
    batch::DatabaseBatch,
    codec::{
        RecordCursor,
        key::block_key,
        meta,
        observation::{Row, decode_block, key},
        rollup::{Cell, Summary, decode_cells},
    },
    columns::Column,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

/// The number of blocks in the shortest span, and of spans in the next longer one.
const FANOUT: u64 = 16;
const SPAN_BLOCKS: [u64; 4] = [FANOUT, FANOUT.pow(2), FANOUT.pow(3), FANOUT.pow(4)];
/// The event time that one cell can cover. The hours and days of all time zones start at multiples of it.
const CELL_MS: u64 = 900_000;
/// The maximum number of cells in the rollups of one span. Beyond it, the fleet with the most cells is left out, and
/// queries read its shorter spans or its rows.
pub const ROLLUP_CELLS_MAX: usize = 1 << 15;
/// The number of shortest spans after which a call stops catching up with the index.
const CATCH_UP_SPANS: usize = 64;
/// The same for the number of rows.
const CATCH_UP_ROWS: usize = 1 << 14;
/// The number of a query's steps that looking up a rollup costs.
const LOOKUP_STEPS: usize = 16;
/// The bit that turns a fleet's number into that of a marker. The marker is left out of a span if the fleet has other
/// subjects in it, and longer spans inherit that as they do for a fleet.
const OTHER_SUBJECTS: u64 = 1 << 62;

/// A range of blocks that starts at a multiple of its length.
#[derive(Debug, Clone, Copy)]
pub(super) struct BlockSpan {
    first: u64,
    blocks: u64,
}

impl BlockSpan {
    const fn around(block: u64, blocks: u64) -> Self {
        Self { first: block & !blocks.saturating_sub(1), blocks }
    }

    /// Returns the shortest span that contains a block.
    pub(super) const fn shortest(block: u64) -> Self {
        Self::around(block, FANOUT)
    }

    /// Returns the spans that start with a block, longest first.
    pub(super) fn starting_at(block: u64) -> impl Iterator<Item = Self> {
        SPAN_BLOCKS.map(|blocks| Self::around(block, blocks)).into_iter().rev().filter(move |span| span.first == block)
    }

    pub(super) const fn last(self) -> u64 {
        self.first | self.blocks.saturating_sub(1)
    }

    fn prefix(self) -> Vec<u8> {
        key(&[self.last(), self.blocks])
    }

    fn key(self, fleet: u64) -> Vec<u8> {
        key(&[self.last(), self.blocks, fleet])
    }

    /// Returns whether a fleet of a search can have readings about other subjects than its devices.
    pub(super) fn may_have_other_subjects(self, search: &mut Search<'_>) -> Result<bool, StorageError> {
        if self.first < search.unmarked {
            return Ok(true);
        }
        search.charge(search.fleets.numbers().len().saturating_mul(LOOKUP_STEPS), 0);
        for fleet in search.fleets.numbers() {
            if search.database.get(Column::ObservationRollups, &self.key(fleet | OTHER_SUBJECTS))?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the cells that count for a search, or `None` if one of its fleets was left out, or if only the rows can
    /// tell which values count.
    pub(super) fn cells(self, search: &mut Search<'_>) -> Result<Option<Vec<Cell>>, StorageError> {
        let keys: Vec<_> = search.fleets.numbers().iter().map(|fleet| self.key(*fleet)).collect();
        search.charge(keys.len().saturating_mul(LOOKUP_STEPS), 0);
        let database = search.database;
        let omissions = &search.filter.omissions;
        let mut found = Vec::new();
        for key in keys {
            let Some(record) = database.get(Column::ObservationRollups, &key)? else { continue };
            if record.is_empty() {
                return Ok(None);
            }
            let cells = decode_cells(&record)?;
            search.charge(cells.len(), record.len());
            for cell in cells {
                let field = search.dictionary.field(cell.field)?;
                if !search.properties.accepts(field.property) || (omissions.repeats && field.is_repeat) {
                    continue;
                }
                if omissions.repeats && self.first < search.unmarked && can_repeat(field.time_source, field.trust_level)
                {
                    return Ok(None);
                }
                if !omissions.invalid.is_empty() {
                    let fleet = search.dictionary.name(field.fleet)?;
                    let property = search.dictionary.name(field.property)?;
                    if omissions.invalid.touches(fleet, property, &(cell.summary.first_ms..=cell.summary.last_ms)) {
                        return Ok(None);
                    }
                }
                found.push(cell);
            }
        }
        Ok(Some(found))
    }
}

/// The rollups of one span while they are computed.
#[derive(Default)]
struct RollupBuilder {
    /// The cells of each fleet, by quarter of an hour and field.
    fleets: BTreeMap<u64, BTreeMap<(u64, u64), Cell>>,
    /// The pairs of a number of cells and the fleet that has them.
    sizes: BTreeSet<(usize, u64)>,
    cells: usize,
    left_out: BTreeSet<u64>,
}

impl RollupBuilder {
    fn add(&mut self, fleet: u64, cell: &Cell) {
        if self.left_out.contains(&fleet) {
            return;
        }
        let cells = self.fleets.entry(fleet).or_default();
        let place = (cell.summary.first_ms / CELL_MS, cell.field);
        if let Some(known) = cells.get_mut(&place) {
            known.summary.merge(&cell.summary);
            return;
        }
        self.sizes.remove(&(cells.len(), fleet));
        cells.insert(place, *cell);
        self.sizes.insert((cells.len(), fleet));
        self.cells = self.cells.saturating_add(1);
        if self.cells > ROLLUP_CELLS_MAX
            && let Some((_, largest)) = self.sizes.last().copied()
        {
            self.leave_out(largest);
        }
    }

    fn leave_out(&mut self, fleet: u64) {
        let size = self.fleets.remove(&fleet).map_or(0, |cells| cells.len());
        self.sizes.remove(&(size, fleet));
        self.cells = self.cells.saturating_sub(size);
        self.left_out.insert(fleet);
    }

    /// Adds the rows of a span's blocks, and returns their number.
    fn add_rows(&mut self, database: &Database, span: BlockSpan) -> Result<usize, StorageError> {
        let mut dictionary = Dictionary::new(database);
        let mut row = Row::default();
        let mut rows = 0_usize;
        for_each_in(database, Column::ObservationBlocks, span.first..span.last().saturating_add(1), |_, record| {
            for stored in decode_block(record)? {
                row.decode(stored.source, stored.time_ms, stored.body)?;
                rows = rows.saturating_add(1);
                for value in &row.values {
                    let field = dictionary.field(value.field)?;
                    if field.fleet != 0 && AGGREGATED_KINDS.contains(&field.kind) {
                        let summary = Summary::of(row.time_ms, value.number);
                        self.add(field.fleet, &Cell { field: value.field, summary });
                        if row.subject != row.source {
                            self.left_out.insert(field.fleet | OTHER_SUBJECTS);
                        }
                    }
                }
            }
            Ok(())
        })?;
        Ok(rows)
    }

    /// Adds the rollups of the next shorter spans within a span.
    fn add_parts(&mut self, database: &Database, span: BlockSpan) -> Result<(), StorageError> {
        let blocks = span.blocks / FANOUT;
        for first in (span.first..span.last()).step_by(blocks as usize) {
            let prefix = BlockSpan { first, blocks }.prefix();
            database.for_each(Column::ObservationRollups, &prefix, |key, record| {
                let mut cursor = RecordCursor::new(Column::ObservationRollups.name(), key);
                cursor.take(prefix.len())?;
                let fleet: u64 = cursor.integer()?;
                if record.is_empty() {
                    self.leave_out(fleet);
                }
                decode_cells(record)?.iter().for_each(|cell| self.add(fleet, cell));
                Ok(true)
            })?;
        }
        Ok(())
    }

    /// Writes the rollups, in place of any that remain from before the span was pruned and backfilled.
    fn write(&self, database: &Database, span: BlockSpan) -> Result<(), StorageError> {
        let column = Column::ObservationRollups;
        let mut batch = DatabaseBatch::default();
        database.for_each(column, &span.prefix(), |key, _| batch.delete(column, key).map(|()| true))?;
        for (fleet, cells) in &self.fleets {
            let mut record = Vec::new();
            cells.values().for_each(|cell| cell.encode(&mut record));
            batch.put(column, &span.key(*fleet), &record)?;
        }
        self.left_out.iter().try_for_each(|fleet| batch.put(column, &span.key(*fleet), &[]))?;
        if batch.len() == 0 { Ok(()) } else { database.write(batch, false) }
    }
}

/// Returns the first block that has not been rolled up.
pub(super) fn next_block(database: &Database) -> Result<u64, StorageError> {
    database.get(Column::Meta, meta::ROLLED_UP)?.map_or(Ok(0), |record| meta::decode_u64(&record))
}

/// Rolls up the next spans within the `indexed` blocks. More than one is due after a backfill.
pub(super) fn advance(database: &Database, indexed: Range<u64>) -> Result<(), StorageError> {
    let start = next_block(database)?.max(indexed.start);
    let mut next = start;
    let mut rows = 0_usize;
    for _ in 0..CATCH_UP_SPANS {
        let last = BlockSpan::shortest(next).last();
        if last >= indexed.end || rows >= CATCH_UP_ROWS {
            break;
        }
        let spans = SPAN_BLOCKS.map(|blocks| BlockSpan::around(last, blocks));
        for span in spans.into_iter().filter(|span| span.last() == last && span.first >= indexed.start) {
            let mut builder = RollupBuilder::default();
            if span.blocks == FANOUT {
                rows = rows.saturating_add(builder.add_rows(database, span)?);
            } else {
                builder.add_parts(database, span)?;
            }
            builder.write(database, span)?;
        }
        next = last.saturating_add(1);
    }
    if next == start {
        return Ok(());
    }
    let mut batch = DatabaseBatch::default();
    batch.put(Column::Meta, meta::ROLLED_UP, &block_key(next))?;
    database.write(batch, false)
}

/// Adds to `batch` the deletion of the rollups whose spans end in a range of blocks.
pub(super) fn delete(database: &Database, batch: &mut DatabaseBatch, blocks: Range<u64>) -> Result<(), StorageError> {
    for_each_in(database, Column::ObservationRollups, blocks, |key, _| batch.delete(Column::ObservationRollups, key))
}

/// Adds to `batch` the deletion of the rollups that include the blocks from `next` on.
pub(super) fn unwind(database: &Database, batch: &mut DatabaseBatch, next: u64) -> Result<(), StorageError> {
    let rolled_up = next_block(database)?.min(BlockSpan::shortest(next).first);
    batch.put(Column::Meta, meta::ROLLED_UP, &block_key(rolled_up))?;
    delete(database, batch, next..u64::MAX)
}

/// Calls `each` with the keys that start with one of these blocks, and their records.
fn for_each_in(
    database: &Database,
    column: Column,
    blocks: Range<u64>,
    mut each: impl FnMut(&[u8], &[u8]) -> Result<(), StorageError>,
) -> Result<(), StorageError> {
    let mut records = database.records(column, &[], ReadPattern::Scan)?;
    let end = key(&[blocks.end]);
    records.seek(key(&[blocks.start]));
    while let Some((key, record)) = records.item().filter(|(key, _)| *key < end.as_slice()) {
        each(key, record)?;
        records.next();
    }
    records.status().map_err(StorageError::database("read observations"))
}
