//! Scans the index in time order, by merging the rows of the filter's subjects or sources.
use super::search::{Position, Search, Visitor};
use crate::{
    StorageError,
    codec::{
        RecordCursor,
        observation::{BUCKETS_OF_NAME, Row, bucket_of, bucket_start, key},
    },
    columns::Column,
    records::RecordIterator,
};

/// An iterator over the rows that are stored under one name, in the buckets that the directory lists.
pub(super) struct TimeRun<'a> {
    name: u64,
    /// The prefix of the directory entries.
    directory: Vec<u8>,
    /// The directory entries from the current bucket on. A step costs less than a seek, which visits every sorted file.
    listed: Option<RecordIterator<'a>>,
    /// The current bucket, or `None` if the run is exhausted.
    bucket: Option<BucketRows<'a>>,
    /// The position of [`Self::row`].
    at: Position,
    row: Row,
}

/// An iterator over the rows of one name in one bucket.
struct BucketRows<'a> {
    number: u64,
    prefix: Vec<u8>,
    records: RecordIterator<'a>,
}

/// Visits the matching values from `from` on. Returns the position at which to resume, or `None` at the end.
pub(super) fn scan(
    search: &mut Search<'_>,
    from: Option<Position>,
    visitor: &mut Visitor<'_>,
) -> Result<Option<Position>, StorageError> {
    // A source can report on many subjects, but a subject rarely has many sources.
    let names = if search.subjects.is_given() { &search.subjects } else { &search.sources };
    let runs = names.numbers().iter().map(|name| TimeRun::new(*name, vec![BUCKETS_OF_NAME, *name])).collect();
    merge(search, runs, from, visitor)
}

/// Like [`scan`], but reads the given runs.
pub(super) fn merge<'a>(
    search: &mut Search<'a>,
    mut runs: Vec<TimeRun<'a>>,
    from: Option<Position>,
    visitor: &mut Visitor<'_>,
) -> Result<Option<Position>, StorageError> {
    let Some(times_ms) = search.times_ms() else { return Ok(None) };
    let direction = search.direction;
    let time_ms = direction.start(&times_ms);
    let block = direction.start(&(0..=u64::MAX));
    let start = Position { time_ms, block, row: direction.start(&(0..=u32::MAX)), values_done: 0 };
    let from = from.filter(|from| !direction.is_before(&from.time_ms, &time_ms)).unwrap_or(start);
    for run in &mut runs {
        run.seek(search, from)?;
    }

    // The work limit only applies once the scan has left its starting point, so that every call makes progress.
    let mut previous = None;
    loop {
        runs.retain(|run| run.bucket.is_some() && times_ms.contains(&run.at.time_ms));
        let Some(at) = direction.first(runs.iter().map(|run| run.at)) else { return Ok(None) };
        let Some(run) = runs.iter_mut().find(|run| run.at == at) else { return Ok(None) };
        // Two runs have the same row if one is its source and the other its subject.
        if previous != Some(at) {
            if previous.is_some() && search.is_exhausted() {
                return Ok(Some(at));
            }
            if search.blocks.contains(&at.block) && search.accepts(run.row.source, run.row.subject, at.time_ms) {
                let is_resumed = at == Position { values_done: 0, ..from };
                if let Some(stopped) = search.visit(if is_resumed { from } else { at }, &run.row, visitor)? {
                    return Ok(Some(stopped));
                }
            }
        }
        previous = Some(at);
        run.advance(search)?;
    }
}

impl<'a> TimeRun<'a> {
    pub(super) fn new(name: u64, directory: Vec<u64>) -> Self {
        let at = Position { time_ms: 0, block: 0, row: 0, values_done: 0 };
        Self { name, directory: key(&directory), listed: None, bucket: None, at, row: Row::default() }
    }

    /// Moves to the first row that is not before `from`.
    fn seek(&mut self, search: &mut Search<'a>, from: Position) -> Result<(), StorageError> {
        let bucket = bucket_of(from.time_ms);
        let offset_ms = from.time_ms.wrapping_sub(bucket_start(bucket));
        self.listed = Some(search.seek(Column::ObservationDirectory, &self.directory, &[bucket], search.direction)?);
        self.enter(search, Some(bucket), &[offset_ms, from.block, from.row.into()])?;
        self.read(search)
    }

    fn advance(&mut self, search: &mut Search<'a>) -> Result<(), StorageError> {
        if let Some(bucket) = &mut self.bucket {
            bucket.records.step(search.direction);
        }
        self.read(search)
    }

    /// Enters the first listed bucket from `wanted` on. If that is `wanted` itself, skips to the keys `within` it.
    fn enter(&mut self, search: &mut Search<'a>, wanted: Option<u64>, within: &[u64]) -> Result<(), StorageError> {
        self.bucket = None;
        let (Some(wanted), direction) = (wanted, search.direction) else { return Ok(()) };
        if let Some(number) = self.next_listed(search, wanted)? {
            let prefix = key(&[number, self.name]);
            let within = if number == wanted { within } else { &[] };
            let records = search.seek(Column::Observations, &prefix, within, direction)?;
            self.bucket = Some(BucketRows { number, prefix, records });
        }
        Ok(())
    }

    /// Returns the first bucket from `wanted` on that the directory lists.
    fn next_listed(&mut self, search: &mut Search<'a>, wanted: u64) -> Result<Option<u64>, StorageError> {
        let Some(listed) = &mut self.listed else { return Ok(None) };
        while let Some(rest) = listed.key().and_then(|key| key.strip_prefix(&self.directory[..])) {
            let number: u64 = RecordCursor::new(Column::ObservationDirectory.name(), rest).integer()?;
            if !search.direction.is_before(&number, &wanted) {
                return Ok(Some(number));
            }
            search.charge(1, 0);
            listed.step(search.direction);
        }
        listed.status().map_err(StorageError::database("read observations"))?;
        Ok(None)
    }

    /// Decodes the current row, after moving to the next bucket if this one is exhausted.
    fn read(&mut self, search: &mut Search<'a>) -> Result<(), StorageError> {
        while let Some(BucketRows { number, prefix, records }) = &self.bucket {
            let item = records.item().and_then(|(key, body)| Some((key.strip_prefix(&prefix[..])?, body)));
            if let Some((key, body)) = item {
                let mut cursor = RecordCursor::new(Column::Observations.name(), key);
                let time_ms = bucket_start(*number) | cursor.integer::<u64>()?;
                self.at = Position { time_ms, block: cursor.integer()?, row: cursor.integer()?, values_done: 0 };
                search.charge(1, body.len());
                return self.row.decode(self.name, time_ms, body);
            }
            records.status().map_err(StorageError::database("read observations"))?;
            let next = search.direction.after(*number);
            self.enter(search, next, &[])?;
        }
        Ok(())
    }
}
