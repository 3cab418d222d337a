//! Reads the messages of many devices in one pass, as a fleet's bill needs them.
//!
//! A page has many devices, but a device's messages must be visited in order. A scan therefore alternates between two
//! steps, each of which any number of threads can share: they [load](Scan::load) different batches, and then
//! [visit](ScanVisitor::visit) different devices in all of those.
use super::{
    Position, StoredMessage,
    files::Source,
    index::PartRef,
    part::{InflatedPage, Part},
    stream::StreamStore,
};
use crate::{Commitment, Device, Erasure, Error, Message, Span, batch::DatedMessage, error::At, ranges::overlap};
use alloy_primitives::{Address, B256};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::{ControlFlow, RangeInclusive},
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

/// The least that a part counts against the size of a load, which so also bounds its number of reads.
const PART_BYTES_MIN: usize = 1 << 10;

/// The segment that a load has open. The file keeps its contents if an erasure replaces it.
struct OpenSegment {
    position: usize,
    source: Source,
    parts: Vec<PartRef>,
}

/// The result of [`Store::scan`](super::Store::scan).
pub struct Scan {
    stream: Arc<StreamStore>,
    times_ms: RangeInclusive<u64>,
    /// The sorted numbers of the devices.
    numbers: Vec<u32>,
    /// The batches in ascending order, each with the positions of the segments that have matching parts of it.
    batches: Vec<(u64, BTreeSet<usize>)>,
    /// The index of the first batch that no load has taken.
    next: AtomicUsize,
}

/// The pages of one batch that have any device of a scan.
pub struct LoadedBatch {
    number: u64,
    parts: Vec<LoadedPart>,
}

struct LoadedPart {
    path: PathBuf,
    commitment: Commitment,
    erasure: Erasure,
    pages: Vec<InflatedPage>,
}

impl LoadedBatch {
    /// Returns the number of the batch.
    pub fn number(&self) -> u64 {
        self.number
    }
}

impl Scan {
    /// Finds the batches to visit, without reading their messages.
    pub(super) fn plan(
        stream: Arc<StreamStore>,
        tags: &[B256],
        batches: &RangeInclusive<u64>,
        times_ms: RangeInclusive<u64>,
    ) -> Result<Self, Error> {
        let state = stream.state.read();
        let mut numbers = Vec::from_iter(tags.iter().filter_map(|tag| state.devices.number(*tag)));
        numbers.sort_unstable();
        let segments = state.segments.len();
        drop(state);

        let mut segments_by_batch = BTreeMap::<u64, BTreeSet<usize>>::new();
        for position in 0..segments {
            let segment = &stream.state.read().segments[position];
            if overlap(&segment.summary.times_ms(), &times_ms)
                && segment.summary.any.bounds().is_some_and(|own| overlap(&own, batches))
            {
                let parts = segment.parts_with_any(&numbers)?.into_iter();
                for part in parts.filter(|part| batches.contains(&part.batch) && overlap(&part.times_ms(), &times_ms)) {
                    segments_by_batch.entry(part.batch).or_default().insert(position);
                }
            }
        }
        Ok(Self { stream, times_ms, numbers, batches: Vec::from_iter(segments_by_batch), next: AtomicUsize::new(0) })
    }

    /// Returns the number of batches that have any of the devices.
    pub const fn batch_count(&self) -> usize {
        self.batches.len()
    }

    /// Returns whether all batches have been loaded.
    pub fn is_finished(&self) -> bool {
        self.next.load(Ordering::Relaxed) >= self.batches.len()
    }

    /// Inflates the next batches, until they have `bytes` or none is left. Concurrent calls take turns among the batches,
    /// so together they leave no gap.
    ///
    /// # Errors
    /// Returns an error if a file cannot be read or is corrupt.
    pub fn load(&self, bytes: usize) -> Result<Vec<LoadedBatch>, Error> {
        // Consecutive batches are usually in one segment, so it stays open between them.
        let mut open = None::<OpenSegment>;
        let mut loaded = Vec::new();
        let mut loaded_bytes = 0;
        while loaded_bytes < bytes
            && let Some((number, positions)) = self.batches.get(self.next.fetch_add(1, Ordering::Relaxed))
        {
            let mut parts = Vec::new();
            for &position in positions {
                let segment = match open.take().filter(|it| it.position == position) {
                    Some(segment) => segment,
                    None => {
                        let segment = &self.stream.state.read().segments[position];
                        OpenSegment { position, source: segment.source()?, parts: segment.parts(None)? }
                    }
                };
                for part in segment.parts.iter().filter(|part| part.batch == *number) {
                    let part = Part::open(&segment.source, part.offset)?;
                    let commitment = part.label.commitment;
                    let erasure = self.stream.state.read().tombstones.of(&commitment);
                    let pages = part.pages_with(&self.numbers)?;
                    loaded_bytes += pages.iter().map(InflatedPage::bytes).sum::<usize>().max(PART_BYTES_MIN);
                    parts.push(LoadedPart { path: segment.source.path.clone(), commitment, erasure, pages });
                }
                open = Some(segment);
            }
            loaded.push(LoadedBatch { number: *number, parts });
        }
        Ok(loaded)
    }

    /// Returns a visitor for some of the scan's devices. It is fastest for [neighbors](super::Store::place_of).
    ///
    /// # Errors
    /// Returns an error if the devices cannot be read.
    pub fn visitor(&self, tags: &[B256]) -> Result<ScanVisitor, Error> {
        let state = self.stream.state.read();
        let known = tags.iter().enumerate().filter_map(|(index, tag)| Some((state.devices.number(*tag)?, index)));
        let (numbers, indexes): (Vec<u32>, Vec<usize>) = BTreeMap::from_iter(known).into_iter().unzip();
        let devices = state.devices.read(numbers.iter().copied())?;
        let devices = indexes.into_iter().zip(devices.into_iter().map(blank)).collect();
        Ok(ScanVisitor { times_ms: self.times_ms.clone(), numbers, devices, found: Vec::new() })
    }
}

/// Finds the messages of some devices in loaded batches.
pub struct ScanVisitor {
    times_ms: RangeInclusive<u64>,
    /// The sorted numbers of the devices.
    numbers: Vec<u32>,
    /// In the order of `numbers`, the index of each device among the caller's tags, and its latest message. The next one
    /// replaces only what differs.
    devices: Vec<(usize, StoredMessage)>,
    /// The messages that have yet to be visited, each with its place in `devices`.
    found: Vec<(usize, DatedMessage)>,
}

impl ScanVisitor {
    /// Passes each message of a batch that is not erased and overlaps the scan's times to `visit`, until that breaks. The
    /// first argument is the index of the device's tag. The messages of one device come in their order.
    ///
    /// # Errors
    /// Returns the first error of the store or of `visit`.
    pub fn visit<E: From<Error>>(
        &mut self,
        batch: &LoadedBatch,
        mut visit: impl FnMut(usize, &StoredMessage) -> Result<ControlFlow<()>, E>,
    ) -> Result<ControlFlow<()>, E> {
        let Some(LoadedPart { commitment, .. }) = batch.parts.first() else { return Ok(ControlFlow::Continue(())) };
        self.found.clear();
        for LoadedPart { path, erasure, pages, .. } in &batch.parts {
            for page in pages {
                let keep = |place: usize, dated: DatedMessage| {
                    let tag = self.devices[place].1.position.device;
                    if dated.span.overlaps(&self.times_ms) && !erasure.covers(tag, dated.span) {
                        self.found.push((place, dated));
                    }
                };
                page.visit_messages_of(&self.numbers, keep).at(path)?;
                // The messages of a single part are in order, and need not wait until they have left the core's cache.
                if batch.parts.len() == 1 && self.pass_on(commitment, &mut visit)?.is_break() {
                    return Ok(ControlFlow::Break(()));
                }
            }
        }
        self.found.sort_by_key(|(place, dated)| (*place, dated.index));
        self.pass_on(commitment, &mut visit)
    }

    /// Passes the messages that have been found to `visit`, until that breaks.
    fn pass_on<E>(
        &mut self,
        commitment: &Commitment,
        visit: &mut impl FnMut(usize, &StoredMessage) -> Result<ControlFlow<()>, E>,
    ) -> Result<ControlFlow<()>, E> {
        for (place, dated) in self.found.drain(..) {
            let (index, stored) = &mut self.devices[place];
            stored.position.batch = commitment.number;
            stored.position.index = dated.index;
            stored.block_number = commitment.block_number;
            stored.block_time = commitment.block_time;
            stored.gateway = commitment.header.gateway;
            stored.span = dated.span;
            stored.is_verified = dated.is_verified;
            stored.message = dated.message;
            let flow = visit(*index, stored)?;
            // A fleet's payloads must not stay in memory.
            stored.message = Message::default();
            if flow.is_break() {
                return Ok(flow);
            }
        }
        Ok(ControlFlow::Continue(()))
    }
}

/// Returns what all messages of a device share.
fn blank(device: Device) -> StoredMessage {
    StoredMessage {
        position: Position { device: device.tag, ..Position::default() },
        block_number: 0,
        block_time: 0,
        gateway: Address::ZERO,
        device_id: device.id.as_str().into(),
        key: device.key,
        span: Span::at(0),
        message: Message::default(),
        is_verified: false,
    }
}
