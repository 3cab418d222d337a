//! The files of one stream, and how batches are added to them and loaded from them.
use super::{
    Statistics, Tuning,
    answers::Answers,
    coverage::Coverage,
    devices::DeviceTable,
    files,
    memos::Memos,
    part::{self, Kind, Label, Part, Row},
    segment::Segment,
    staging::Staging,
    tombstones::Tombstones,
};
use crate::{
    Access, Commitment, Erasure, Error, Scope,
    batch::{Contents, DeviceMessages, Evidence},
    error::At,
    ranges::Ranges,
};
use alloy_primitives::B256;
use parking_lot::{Mutex, RwLock};
use std::{
    collections::BTreeSet,
    ops::{Range, RangeInclusive},
    path::PathBuf,
};

pub const ANSWERS_FILE: &str = "answers";
pub const DEVICES_FILE: &str = "devices";
pub const TOMBSTONES_FILE: &str = "tombstones";
pub const STAGED_DIRECTORY: &str = "staged";

/// The files of a stream. The locks are taken in the order of their fields.
///
/// Only the holder of `writer` locks `state` for writing, and only to publish what it has already written. It may
/// therefore keep `state` locked for reading during slow I/O without delaying other readers.
pub struct StreamStore {
    pub directory: PathBuf,
    pub tuning: Tuning,
    /// Held during an erasure, which replaces files.
    pub eraser: Mutex<()>,
    /// Held during a promotion, so that threads which need the same batch verify its signatures only once.
    pub promoter: Mutex<()>,
    pub writer: Mutex<()>,
    pub staging: Staging,
    pub state: RwLock<State>,
    pub coverage: Mutex<Coverage>,
    pub answers: Mutex<Answers>,
}

pub struct State {
    pub devices: DeviceTable,
    pub tombstones: Tombstones,
    /// The segments, oldest first. None is ever removed, so their positions are stable.
    pub segments: Vec<Segment>,
    /// The batches that have a part.
    pub any: Ranges,
    /// The batches that need no more data.
    pub whole: Ranges,
    pub memos: Mutex<Memos>,
}

/// All that is held of a batch.
pub struct Loaded {
    pub commitment: Commitment,
    pub kind: Kind,
    pub contents: Contents,
    pub erasure: Erasure,
}

impl Loaded {
    /// Returns the part of `scope` in which a reader with this access could have further messages.
    pub fn missing(&self, scope: &Scope, access: &Access) -> Option<Scope> {
        let withheld = self.contents.evidence.withheld(&self.erasure);
        let mut lacking =
            withheld.filter(|(tag, span)| scope.includes(*tag) && access.allows(*tag, *span)).map(|(tag, _)| tag);
        match scope {
            Scope::Whole => (self.kind == Kind::Scoped || lacking.next().is_some()).then_some(Scope::Whole),
            Scope::Devices(wanted) => {
                let mut missing = BTreeSet::from_iter(lacking);
                if self.kind == Kind::Scoped {
                    missing.extend(wanted.difference(&self.contents.known_devices(&self.commitment.header, scope)));
                }
                (!missing.is_empty()).then_some(Scope::Devices(missing))
            }
        }
    }

    /// Removes from `contents` what is held already.
    fn subtract_from(&self, contents: &mut Contents) {
        let entries = self.contents.entries.iter();
        let held: BTreeSet<_> =
            entries.flat_map(|entry| entry.messages.list.iter().map(|dated| (entry.device.tag, dated.index))).collect();
        contents.hide(|tag, dated| held.contains(&(tag, dated.index)));
        let with_news: BTreeSet<_> = contents.entries.iter().map(|entry| entry.device.tag).collect();
        let known = self.contents.known_devices(&self.commitment.header, &Scope::Whole);
        contents.retain(|tag| with_news.contains(&tag) || !known.contains(&tag));
        let needs_nodes = self.kind == Kind::Scoped;
        contents.evidence.nodes.retain(|hash, _| needs_nodes && !self.contents.evidence.nodes.contains_key(hash));
    }
}

impl StreamStore {
    /// Opens or creates a stream, and completes whatever a crash interrupted, except an erasure, which can take minutes.
    pub fn open(id: B256, directory: PathBuf, tuning: Tuning) -> Result<Self, Error> {
        files::create_directory(&directory)?;
        files::remove_temporaries(&directory)?;
        let staging = Staging::open(directory.join(STAGED_DIRECTORY))?;
        let mut segments = Vec::new();
        let mut any = Ranges::default();
        let mut whole = Ranges::default();
        for number in files::list(&directory)?.iter().filter_map(|name| Segment::parse_name(name)) {
            let segment = Segment::open(&directory, number)?;
            any.extend(&segment.summary.any);
            whole.extend(&segment.summary.whole);
            segments.push(segment);
        }
        let devices_used = segments.iter().map(|segment| segment.summary.devices_used).max().unwrap_or(0);
        let devices = DeviceTable::open(id, directory.join(DEVICES_FILE), devices_used)?;
        let tombstones = Tombstones::open(directory.join(TOMBSTONES_FILE))?;
        let count = segments.len();
        let state = RwLock::new(State { devices, tombstones, segments, any, whole, memos: Mutex::default() });
        let (eraser, promoter, writer, coverage) = Default::default();
        let answers = Mutex::new(Answers::open(directory.join(ANSWERS_FILE))?);
        let stream = Self { directory, tuning, eraser, promoter, writer, staging, state, coverage, answers };

        stream.seal(0..count.saturating_sub(1))?;
        // A crash can come between storing a batch and discarding its staged copy.
        let last = stream.state.read().last_label()?;
        if let Some(label) = last.filter(|label| label.kind.is_final()) {
            stream.staging.discard(|staged| staged.competes_with(&label.commitment.header))?;
        }
        Ok(stream)
    }

    /// Stores what is new and not erased of verified contents, and returns the number of new messages.
    pub fn add(&self, commitment: &Commitment, kind: Kind, contents: Contents) -> Result<usize, Error> {
        let _writer = self.writer.lock();
        let is_held = self.state.read().whole.contains(commitment.number);
        let added = if is_held { 0 } else { self.add_part(commitment, kind, contents)? };
        let is_whole = self.state.read().whole.contains(commitment.number);
        if is_whole {
            self.staging.discard(|staged| staged.competes_with(&commitment.header))?;
        }
        Ok(added)
    }

    fn add_part(&self, commitment: &Commitment, mut kind: Kind, mut contents: Contents) -> Result<usize, Error> {
        let state = self.state.read();
        let erasure = state.tombstones.of(commitment);
        let held = state.load(commitment.number)?;
        drop(state);
        if erasure.covers_batch(None) {
            kind = Kind::Erased;
            contents = Contents::default();
        }
        contents.erase(&erasure);
        if let Some(held) = &held {
            held.subtract_from(&mut contents);
        }
        let is_first = held.is_none();
        let changes_kind = kind.is_final() || (kind == Kind::Redacted && held.is_none_or(|held| held.kind != kind));
        if !changes_kind && contents.entries.is_empty() && contents.evidence.is_empty() {
            return Ok(0);
        }

        let rows = self.number_devices(contents.entries)?;
        let label = Label { kind, is_first, commitment: *commitment };
        let encoded = part::encode(label, rows, &contents.evidence, self.tuning.page_bytes).at(&self.directory)?;
        let position = self.writable_segment()?;
        {
            let segment = &self.state.read().segments[position];
            files::append(&segment.path, segment.summary.bytes, &encoded.bytes)?;
        }
        let mut state = self.state.write();
        state.segments[position].push(&label, encoded.messages, encoded.devices, encoded.bytes.len() as u64);
        state.memos.get_mut().split_off(&commitment.number);
        state.any.insert(commitment.number..=commitment.number);
        if kind.is_final() {
            state.whole.insert(commitment.number..=commitment.number);
        }
        Ok(encoded.messages as usize)
    }

    /// Turns entries into rows, and adds their new devices to the table.
    pub fn number_devices(&self, entries: Vec<DeviceMessages>) -> Result<Vec<Row>, Error> {
        let mut rows = Vec::with_capacity(entries.len());
        let mut new_devices = Vec::new();
        let state = self.state.read();
        for DeviceMessages { device, messages } in entries {
            let next = state.devices.next_number() + new_devices.len() as u32;
            let number = state.devices.number(device.tag).unwrap_or(next);
            if number == next {
                new_devices.push(device);
            }
            rows.push(Row { device: number, messages });
        }
        state.devices.write(&new_devices)?;
        drop(state);
        self.state.write().devices.register(&new_devices);
        Ok(rows)
    }

    /// Returns the position of an open segment that is not full.
    fn writable_segment(&self) -> Result<usize, Error> {
        let state = self.state.read();
        let count = state.segments.len();
        let last = state.segments.last();
        if last.is_some_and(|last| last.index.is_some() && !last.is_full(&self.tuning)) {
            return Ok(count - 1);
        }
        let number = last.map_or(0, |last| last.number + 1);
        drop(state);
        self.seal(count.saturating_sub(1)..count)?;
        self.state.write().segments.push(Segment::new(&self.directory, number));
        Ok(count)
    }

    /// Moves the indexes of these segments from memory to files. The caller holds `writer`.
    pub fn seal(&self, positions: Range<usize>) -> Result<(), Error> {
        for position in positions {
            let state = self.state.read();
            let segment = &state.segments[position];
            let Some(index) = &segment.index else { continue };
            let file = index.encode(&segment.summary, self.tuning.index_page_bytes);
            segment.trim()?;
            files::replace(&segment.index_path(), &file)?;
            drop(state);
            let segment = &mut self.state.write().segments[position];
            segment.index = None;
            segment.index_bytes = file.len() as u64;
        }
        Ok(())
    }

    pub fn statistics(&self) -> Statistics {
        let staged = self.staging.headers().len() as u64;
        let staged_bytes = self.staging.bytes();
        let state = self.state.read();
        let segment_bytes: u64 = state.segments.iter().map(|segment| segment.summary.bytes + segment.index_bytes).sum();
        Statistics {
            batches: state.any.count(),
            messages: state.segments.iter().map(|segment| segment.summary.messages).sum(),
            devices: state.devices.count() as u64,
            staged,
            tombstones: state.tombstones.applied,
            bytes: segment_bytes + state.devices.bytes() + state.tombstones.bytes + staged_bytes,
        }
    }

    /// Implements [`Store::missing`](super::Store::missing).
    pub fn missing(&self, batch: u64, scope: &Scope, access: &Access) -> Result<Option<Scope>, Error> {
        if self.state.read().whole.contains(batch) {
            return Ok(None);
        }
        let mut scope = scope.clone();
        if let Scope::Devices(tags) = &mut scope {
            let coverage = self.coverage.lock();
            tags.retain(|tag| !coverage.contains(*tag, batch));
            if tags.is_empty() {
                return Ok(None);
            }
        }

        let Some(held) = self.state.read().load(batch)? else { return Ok(Some(scope)) };
        let incomplete = held.missing(&scope, &Access::all());
        if let Scope::Devices(tags) = scope {
            let mut coverage = self.coverage.lock();
            let complete = tags.into_iter().filter(|tag| incomplete.as_ref().is_none_or(|it| !it.includes(*tag)));
            complete.for_each(|tag| coverage.insert(tag, batch));
        }
        Ok(incomplete.and_then(|scope| held.missing(&scope, access)))
    }

    /// Implements [`Store::first_unchecked`](super::Store::first_unchecked).
    pub fn first_unchecked(&self, batches: RangeInclusive<u64>, tags: &BTreeSet<B256>) -> Option<u64> {
        let state = self.state.read();
        let coverage = self.coverage.lock();
        let mut batch = *batches.start();
        while batches.contains(&batch) {
            let covered = || tags.iter().try_fold(u64::MAX, |end, tag| Some(end.min(coverage.run_end(tag, batch)?)));
            let Some(end) = state.whole.run_end(batch).or_else(covered) else { return Some(batch) };
            batch = end.checked_add(1)?;
        }
        None
    }
}

impl State {
    /// Calls `visit` with each part of a batch. It searches from the newest segment, where recent batches are.
    pub fn visit_parts(&self, batch: u64, mut visit: impl FnMut(Part<'_>) -> Result<(), Error>) -> Result<(), Error> {
        if !self.any.contains(batch) {
            return Ok(());
        }
        for segment in self.segments.iter().rev().filter(|segment| segment.summary.any.contains(batch)) {
            let source = segment.source()?;
            for part in segment.parts(None)?.into_iter().rev().filter(|part| part.batch == batch) {
                visit(Part::open(&source, part.offset)?)?;
                if part.is_first {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    /// Adds the IDs of their devices to rows.
    pub fn contents(&self, rows: Vec<Row>, evidence: Evidence) -> Result<Contents, Error> {
        let devices = self.devices.read(rows.iter().map(|row| row.device))?;
        let entries =
            rows.into_iter().zip(devices).map(|(row, device)| DeviceMessages { device, messages: row.messages });
        Ok(Contents { entries: entries.collect(), evidence })
    }

    /// Loads a batch with its entries sorted by tag. Pending erasures already apply.
    pub fn load(&self, batch: u64) -> Result<Option<Loaded>, Error> {
        let mut commitment = None;
        let mut kind = Kind::Scoped;
        let mut contents = Contents::default();
        self.visit_parts(batch, |part| {
            commitment = Some(part.label.commitment);
            // The newest part comes first, and none follows a whole one.
            if kind == Kind::Scoped {
                kind = part.label.kind;
            }
            contents.merge(self.contents(part.rows()?, part.evidence()?)?);
            Ok(())
        })?;
        let Some(commitment) = commitment else { return Ok(None) };
        let erasure = self.tombstones.of(&commitment);
        if erasure.covers_batch(None) {
            kind = Kind::Erased;
            contents = Contents::default();
        }
        contents.erase(&erasure);
        Ok(Some(Loaded { commitment, kind, contents, erasure }))
    }

    /// Returns the label of the part that was added last.
    fn last_label(&self) -> Result<Option<Label>, Error> {
        let Some(segment) = self.segments.last() else { return Ok(None) };
        segment.parts(None)?.last().map(|part| Ok(Part::open(&segment.source()?, part.offset)?.label)).transpose()
    }
}
