//! Applies tombstones by rewriting files.
//!
//! The tombstone is recorded first, so covered data is neither served nor stored from then on. Every later step
//! replaces one file atomically and can be repeated, so an interrupted erasure simply starts again.
use super::{
    compression::RECENT_PAGES,
    files::{self, Replacement},
    index::PartRef,
    part::{self, Encoded, Kind, Label, Part},
    segment::Segment,
    stream::StreamStore,
};
use crate::{Error, Tombstone, batch::Evidence, error::At};
use parking_lot::MutexGuard;
use std::{collections::BTreeSet, fs::File, thread};

/// Records and applies the tombstones of one stream.
pub struct StreamEraser<'a> {
    stream: &'a StreamStore,
}

impl<'a> StreamEraser<'a> {
    pub fn new(stream: &'a StreamStore) -> Self {
        Self { stream }
    }

    pub fn record_tombstone(&self, index: u64, tombstone: &Tombstone) -> Result<(), Error> {
        let _writer = self.stream.writer.lock();
        let expected = self.stream.state.read().tombstones.recorded();
        if index > expected {
            return Err(Error::TombstoneGap { expected, given: index });
        }
        if index == expected { self.record(Some(tombstone.clone())) } else { Ok(()) }
    }

    pub fn apply_tombstone(&self, index: u64, tombstone: &Tombstone) -> Result<(), Error> {
        let _eraser = self.stream.eraser.lock();
        self.record_tombstone(index, tombstone)?;
        let applied = self.stream.state.read().tombstones.applied;
        (applied..=index).try_for_each(|_| self.complete_erasure())
    }

    /// Carries out the oldest pending erasure, if any. Other writers proceed between its steps.
    fn complete_erasure(&self) -> Result<(), Error> {
        let Some(tombstone) = self.stream.state.read().tombstones.pending() else { return Ok(()) };
        // Backups and checks rely on files only growing.
        let _lock = files::lock_directory(&self.stream.directory, File::lock)?;
        let count = {
            let _writer = self.stream.writer.lock();
            let state = self.stream.state.read();
            state.devices.trim()?;
            state.segments.last().map(Segment::trim).transpose()?;
            state.segments.len()
        };
        for position in 0..count {
            self.erase_from_segment(position, &tombstone, thread::yield_now)?;
        }
        RECENT_PAGES.clear();
        self.remove_unused_devices(&tombstone)?;
        files::sync_directory(&self.stream.directory)?;
        let _writer = self.stream.writer.lock();
        self.record(None)
    }

    /// Appends to the file of tombstones. The caller holds `writer`.
    fn record(&self, record: Option<Tombstone>) -> Result<(), Error> {
        self.stream.state.read().tombstones.write(record.as_ref())?;
        let mut state = self.stream.state.write();
        state.tombstones.register(record);
        state.memos.get_mut().clear();
        Ok(())
    }

    /// Rewrites a segment. After each covered part, it lets other writers proceed and calls `pause`.
    pub fn erase_from_segment(
        &self,
        position: usize,
        tombstone: &Tombstone,
        mut pause: impl FnMut(),
    ) -> Result<(), Error> {
        let mut writer = self.stream.writer.lock();
        let state = self.stream.state.read();
        let segment = &state.segments[position];
        // The indexes tell which parts can have covered messages. A segment without any is left alone.
        let device = match tombstone.device.map(|tag| state.devices.number(tag)) {
            Some(None) => return Ok(()),
            device => device.flatten(),
        };
        if !tombstone.overlaps(&segment.summary.times_ms()) {
            return Ok(());
        }
        let is_covered =
            |part: &PartRef| part.kind != Kind::Erased && tombstone.applies_to(part.batch, &part.times_ms());
        let covered: BTreeSet<u64> =
            segment.parts(device)?.into_iter().filter(is_covered).map(|part| part.offset).collect();
        if covered.is_empty() {
            return Ok(());
        }

        // Copy all parts to a replacement file, and encode the covered ones again on the way.
        let index_path = segment.index_path();
        let mut rewritten = Segment::new(&self.stream.directory, segment.number);
        let mut replacement = Replacement::create(&segment.path)?;
        drop(state);
        let mut done = 0;
        // Parts that are appended meanwhile have nothing to erase, and a further pass copies them.
        let (index, is_last) = loop {
            let state = self.stream.state.read();
            let source = state.segments[position].source()?;
            let index = state.segments[position].load_index()?;
            if done == index.parts.len() {
                break (index, position + 1 == state.segments.len());
            }
            drop(state);
            for (PartRef { offset, .. }, devices) in index.parts.iter().zip(&index.devices).skip(done) {
                let part = Part::open(&source, *offset)?;
                let encoded = if covered.contains(offset) {
                    let encoded = self.erase_from_part(&part, device)?;
                    MutexGuard::unlocked_fair(&mut writer, &mut pause);
                    encoded
                } else {
                    let bytes = source.bytes(*offset, part.end - offset)?;
                    Encoded { label: part.label, messages: part.messages, devices: devices.clone(), bytes }
                };
                replacement.write(&encoded.bytes)?;
                rewritten.push(&encoded.label, encoded.messages, encoded.devices, encoded.bytes.len() as u64);
            }
            done = index.parts.len();
        };
        replacement.sync()?;

        // An index file must never describe another version of its segment, so it is removed before the switch.
        {
            let segment = &mut self.stream.state.write().segments[position];
            segment.index = Some(index);
            segment.index_bytes = 0;
        }
        files::remove(&index_path)?;
        {
            let mut state = self.stream.state.write();
            replacement.rename()?;
            state.whole.extend(&rewritten.summary.whole);
            state.segments[position] = rewritten;
        }
        files::sync_directory(&self.stream.directory)?;
        if is_last { Ok(()) } else { self.stream.seal(position..position + 1) }
    }

    /// Encodes a part without the erased messages of `device`, or of all devices.
    fn erase_from_part(&self, part: &Part<'_>, device: Option<u32>) -> Result<Encoded, Error> {
        // A later tombstone can cover another device, whose trie value needs rows that are left out here.
        let erasure = self.stream.state.read().tombstones.through_pending(&part.label.commitment);
        let (label, rows, evidence) = if erasure.covers_batch(None) {
            (Label { kind: Kind::Erased, ..part.label }, Vec::new(), Evidence::default())
        } else {
            let (affected, mut rows) =
                part.rows()?.into_iter().partition::<Vec<_>, _>(|row| device.is_none_or(|it| it == row.device));
            let mut contents = self.stream.state.read().contents(affected, part.evidence()?)?;
            contents.erase(&erasure);
            rows.extend(self.stream.number_devices(contents.entries)?);
            (part.label, rows, contents.evidence)
        };
        part::encode(label, rows, &evidence, self.stream.tuning.page_bytes).at(&self.stream.directory)
    }

    /// Removes the ID and the salt of each device of the tombstone that has no messages left.
    fn remove_unused_devices(&self, tombstone: &Tombstone) -> Result<(), Error> {
        let state = self.stream.state.read();
        let mut unused: BTreeSet<u32> = match tombstone.device {
            Some(tag) => state.devices.number(tag).into_iter().collect(),
            None => state.devices.numbers_after(None).collect(),
        };
        // The segments before the last cannot change now, so they are searched without holding up writers.
        let settled = state.segments.len().saturating_sub(1);
        drop(state);
        for position in (0..settled).rev() {
            self.stream.state.read().segments[position].subtract_from(&mut unused)?;
        }
        let _writer = self.stream.writer.lock();
        let state = self.stream.state.read();
        state.segments[settled..].iter().try_for_each(|segment| segment.subtract_from(&mut unused))?;
        if unused.is_empty() {
            return Ok(());
        }
        // A part that a failed append has left could refer to these devices.
        state.segments.last().map(Segment::trim).transpose()?;
        state.devices.trim()?;
        let rewritten = state.devices.rewrite(unused)?;
        drop(state);
        self.stream.state.write().devices.adopt(rewritten)?;
        files::sync_directory(&self.stream.directory)
    }
}
