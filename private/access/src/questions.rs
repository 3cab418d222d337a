//! Finds the nearest reading that one source of a bill can use, however many other messages lie in between.
//!
//! ```text
//!  messages   counter   status   other counter   status   status │ shared time
//!             neighbor  └──────── never sent ────────┘    zone   edge
//! ```
//!
//! The chain does not say which mapping an agreement bills, so a reader's [zone](NeighborSearch::zone_end) ends with a
//! meter's nearest message. If a bill cannot use that one, the reader's node asks a [`NeighborQuestion`]. The answer has
//! only the neighbor, with its proof. That nothing usable is nearer is the word of the owner, who cannot prove it without
//! showing the messages in between.
use crate::NeighborSearch;
use alloy_primitives::{B256, keccak256};
use pervade_contracts::private::{Edge, NEIGHBOR_COPIES_MAX, Side};
use pervade_evm_ext::private::PrivateState;
use pervade_private_store::{ENCODED_BYTES_MAX, Error, Position, Store, StoredMessage};
use pervade_readings::series::{Sample, SourceFilter};
use pervade_storage::{StateView, StorageError};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::{ControlFlow, RangeInclusive},
};

/// The most batches that are sent with some answers.
pub const ANSWER_BATCHES_MAX: usize = 128;
/// The size at which some answers get no further batches.
const ANSWER_BYTES_TARGET: usize = 1 << 20;
/// The distance from the edge that a search covers first, and the factor by which each further step extends it.
const FIRST_STEP_SECONDS: u64 = 64;
const STEP_FACTOR: u64 = 4;
/// The bytes of messages that a search inflates at a time.
const LOAD_BYTES: usize = 1 << 20;

/// A question for the nearest reading at or beyond an edge that passes a filter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct NeighborQuestion {
    /// The tag of the device, or zero for a single thing.
    pub device: B256,
    /// The edge.
    pub edge: Edge,
    /// The readings that the source can use.
    pub filter: SourceFilter,
}

impl NeighborQuestion {
    /// The size of an encoded question.
    pub const BYTES: usize = 4 * 32 + 8 + 4 + 1;

    /// Returns the tag under which the device reports in its stream.
    pub fn tag(&self, stream: B256) -> B256 {
        if self.device.is_zero() { stream } else { self.device }
    }

    /// Encodes the device, the mapping, the subject and the property, then the edge's time and margin in big-endian
    /// order, and then the flags: 1 for the side after the shared time, and 2 if the time must be signed.
    pub fn encode(&self) -> Vec<u8> {
        let SourceFilter { mapping, subject, property, needs_signed_time } = self.filter;
        let mut bytes: Vec<u8> = [self.device.0, mapping.0, subject.0, property.0].concat();
        bytes.extend(self.edge.time.to_be_bytes());
        bytes.extend(self.edge.margin.to_be_bytes());
        bytes.push(u8::from(self.edge.side == Side::After) + 2 * u8::from(needs_signed_time));
        bytes
    }

    /// Decodes a question, or returns `None` if it is malformed.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (device, rest) = bytes.split_first_chunk::<32>()?;
        let (mapping, rest) = rest.split_first_chunk::<32>()?;
        let (subject, rest) = rest.split_first_chunk::<32>()?;
        let (property, rest) = rest.split_first_chunk::<32>()?;
        let (time, rest) = rest.split_first_chunk::<8>()?;
        let (margin, rest) = rest.split_first_chunk::<4>()?;
        let &[flags @ 0..=3] = rest else { return None };

        let side = if flags & 1 == 0 { Side::Before } else { Side::After };
        let edge = Edge { side, time: u64::from_be_bytes(*time), margin: u32::from_be_bytes(*margin) };
        let filter = SourceFilter {
            mapping: B256::new(*mapping),
            subject: B256::new(*subject),
            property: B256::new(*property),
            needs_signed_time: flags & 2 != 0,
        };
        Some(Self { device: B256::new(*device), edge, filter })
    }

    /// Returns the last batch up to which the owner has said that nothing is nearer than `neighbor`, or else zero.
    ///
    /// `neighbor` is the Unix second that the caller has found in the store. If the owner's neighbor is erased, or in a
    /// batch that the caller does not count, the caller finds another one, for which that answer does not hold.
    pub fn answered_through(&self, store: &Store, stream: B256, neighbor: Option<u64>) -> u64 {
        store.answer(stream, self.key(None)).max(store.answer(stream, self.key(neighbor)))
    }

    fn key(&self, neighbor: Option<u64>) -> B256 {
        let mut bytes = self.encode();
        bytes.extend(neighbor.into_iter().flat_map(u64::to_be_bytes));
        keccak256(bytes)
    }
}

/// The answer to a [`NeighborQuestion`]. The default says nothing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct NeighborAnswer {
    /// The Unix second of the neighbor, if there is one.
    pub second: Option<u64>,
    /// The last batch up to which none has a nearer reading.
    pub through: u64,
}

/// The answers to some questions.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NeighborAnswers {
    /// An answer for each question, in their order.
    pub answers: Vec<NeighborAnswer>,
    /// The encoded parts of the batches that have the neighbors, by number. They show no other message.
    pub batches: BTreeMap<u64, Vec<u8>>,
}

/// The nearest reading that a search has seen.
#[derive(Clone, Default)]
struct Nearest {
    second: Option<u64>,
    /// The first [`NEIGHBOR_COPIES_MAX`] messages that have a reading in that second.
    messages: BTreeSet<Position>,
    /// Whether the search has run out of time, so that a nearer reading can exist.
    is_unfinished: bool,
}

impl NeighborSearch<'_> {
    /// Returns the Unix second of each question's neighbor in this store. The search ends if `check` fails.
    ///
    /// Only a counter's neighbor can be beyond the zone. Without one in the zone, another property has the zone's end.
    ///
    /// # Errors
    /// Returns the error of `check`, or an error if the state or the store cannot be read.
    pub fn neighbors<E: From<StorageError> + From<Error>>(
        &mut self,
        state: &mut PrivateState<'_, StateView>,
        questions: &[NeighborQuestion],
        check: &dyn Fn() -> Result<(), E>,
    ) -> Result<Vec<Option<u64>>, E> {
        let found = self.locate::<E>(state, questions, &|| check().map(ControlFlow::Continue))?;
        Ok(found.into_iter().map(|it| it.second).collect())
    }

    /// Answers a reader's questions about counters. The caller lowers the answers for any batches that the store lacks.
    ///
    /// Meters that never send the counter make the search read the whole reach. Once `has_time` fails, it finishes only
    /// the first open question, so that a reader that repeats the others gets all answers in the end.
    ///
    /// # Errors
    /// Returns an error if the state or the store cannot be read.
    pub fn answer<E: From<StorageError> + From<Error>>(
        &mut self,
        state: &mut PrivateState<'_, StateView>,
        questions: &[NeighborQuestion],
        has_time: &dyn Fn() -> bool,
    ) -> Result<NeighborAnswers, E> {
        let flow = || if has_time() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) };
        let mut found = self.locate::<E>(state, questions, &|| Ok(flow()))?;
        for (question, nearest) in questions.iter().zip(&mut found) {
            if nearest.is_unfinished && self.is_counter(state, question.filter)? {
                let mut alone = self.locate::<E>(state, &[*question], &|| Ok(ControlFlow::Continue(())))?;
                *nearest = alone.swap_remove(0);
                break;
            }
        }

        let mut counters = Vec::new();
        for (question, nearest) in questions.iter().zip(found) {
            let is_answered = !nearest.is_unfinished && self.is_counter(state, question.filter)?;
            counters.push(is_answered.then_some(nearest));
        }

        let mut shown = BTreeMap::<u64, BTreeSet<Position>>::new();
        for position in counters.iter().flatten().flat_map(|it| &it.messages) {
            shown.entry(position.batch).or_default().insert(*position);
        }

        // The batches of one neighbor are sent together, or a response could lack a part of each.
        let mut batches = BTreeMap::new();
        let mut bytes = 0;
        for nearest in counters.iter().flatten() {
            if bytes >= ANSWER_BYTES_TARGET || batches.len() + nearest.messages.len() > ANSWER_BATCHES_MAX {
                break;
            }
            for (batch, messages) in nearest.messages.iter().filter_map(|it| shown.remove_entry(&it.batch)) {
                let encoded = self.store.export_messages(self.stream, batch, &messages)?;
                let Some(encoded) = encoded.filter(|it| bytes + it.len() <= ENCODED_BYTES_MAX / 2) else { continue };
                bytes += encoded.len();
                batches.insert(batch, encoded);
            }
        }

        // The reader asks again for the neighbors that have not fit, and for those that were not found in time.
        let through = *self.batches.end();
        let answer = |nearest: Option<Nearest>| {
            let sent = nearest.filter(|it| it.messages.iter().all(|message| batches.contains_key(&message.batch)));
            sent.map(|it| NeighborAnswer { second: it.second, through }).unwrap_or_default()
        };
        let answers = counters.into_iter().map(answer).collect();
        Ok(NeighborAnswers { answers, batches })
    }

    /// Returns what a reader is to [store](Store::add_answers) of the owner's answers, once it has imported their batches.
    ///
    /// An answer counts only if the store has that neighbor, or a nearer one that another party has supplied.
    ///
    /// # Errors
    /// Returns an error if the state or the store cannot be read.
    pub fn accept<E: From<StorageError> + From<Error>>(
        &mut self,
        state: &mut PrivateState<'_, StateView>,
        questions: &[NeighborQuestion],
        answers: &[NeighborAnswer],
    ) -> Result<Vec<(B256, u64)>, E> {
        let held = self.neighbors::<E>(state, questions, &|| Ok(()))?;
        let mut accepted = Vec::new();
        for ((question, answer), own) in questions.iter().zip(answers).zip(held) {
            let through = answer.through.min(*self.batches.end());
            if answer.second.is_none() {
                accepted.push((question.key(None), through));
            } else if own.is_some_and(|second| question.edge.seconds(answer.second).contains(&second)) {
                accepted.push((question.key(own), through));
            }
        }
        Ok(accepted)
    }

    /// Searches outward from each edge in growing steps. All devices of an edge share a step, so each inflates a page once.
    ///
    /// Once `check` breaks, it reads no further batches, and marks the questions that need them as unfinished.
    fn locate<E: From<StorageError> + From<Error>>(
        &mut self,
        state: &mut PrivateState<'_, StateView>,
        questions: &[NeighborQuestion],
        check: &dyn Fn() -> Result<ControlFlow<()>, E>,
    ) -> Result<Vec<Nearest>, E> {
        let mut found = vec![Nearest::default(); questions.len()];
        let mut by_edge = BTreeMap::<Edge, Vec<usize>>::new();
        for (index, question) in questions.iter().enumerate() {
            if check()?.is_break() {
                found[index].is_unfinished = true;
                continue;
            }
            if self.is_early(question.edge) {
                found[index].second = Some(question.edge.time);
                continue;
            }
            if !self.is_counter(state, question.filter)? {
                found[index].second = self.zone_end::<E>(state, question.device, question.edge)?;
            }
            by_edge.entry(question.edge).or_default().push(index);
        }

        'edges: for (edge, mut open) in by_edge {
            let mut distances = 0..=FIRST_STEP_SECONDS.min(edge.reach());
            while !open.is_empty() && !distances.is_empty() {
                let mut by_tag = BTreeMap::<B256, Vec<usize>>::new();
                for &index in &open {
                    by_tag.entry(questions[index].tag(self.stream)).or_default().push(index);
                }
                let (tags, asking): (Vec<B256>, Vec<Vec<usize>>) = by_tag.into_iter().unzip();

                if let Some(scan) = self.store.scan(self.stream, &tags, &self.batches, times_ms(edge, &distances))? {
                    let mut visitor = scan.visitor(&tags)?;
                    while !scan.is_finished() {
                        if check()?.is_break() {
                            open.iter().for_each(|index| found[*index].is_unfinished = true);
                            continue 'edges;
                        }
                        let mut loaded = scan.load(LOAD_BYTES)?;
                        loaded.retain(|batch| !(self.is_omitted)(batch.number()));
                        for batch in &loaded {
                            let _ = visitor.visit::<E>(batch, |device, stored| {
                                for &index in &asking[device] {
                                    self.consider(state, &questions[index], stored, &mut found[index])?;
                                }
                                Ok(ControlFlow::Continue(()))
                            })?;
                        }
                    }
                }

                let covered = *distances.end();
                open.retain(|index| found[*index].second.is_none_or(|second| second.abs_diff(edge.time) > covered));
                distances = covered + 1..=(covered * STEP_FACTOR).min(edge.reach());
            }
        }
        Ok(found)
    }

    /// Notes a message if it has a reading for a question that is at least as near as the nearest so far.
    fn consider(
        &mut self,
        state: &mut PrivateState<'_, StateView>,
        &NeighborQuestion { edge, filter, .. }: &NeighborQuestion,
        stored: &StoredMessage,
        nearest: &mut Nearest,
    ) -> Result<(), StorageError> {
        let seconds = edge.seconds(nearest.second);
        let can_be_nearer =
            stored.span.first_ms / 1_000 <= *seconds.end() && *seconds.start() <= stored.span.last_ms / 1_000;
        if !can_be_nearer || !self.counts_as(state, stored.message.mapping, filter.mapping)? {
            return Ok(());
        }
        let Ok(readings) = self.mappings.read(state, self.domain, stored)? else { return Ok(()) };

        let own = readings.observations.iter().filter(|it| filter.has_channel(it.subject, it.property));
        let usable = own.map(Sample::from).filter(|sample| filter.can_use(sample, readings.uses_arrival));
        let times = usable.map(|sample| sample.time_ms / 1_000).filter(|second| seconds.contains(second));
        if let Some(second) = times.min_by_key(|second| second.abs_diff(edge.time)) {
            if nearest.second.replace(second) != Some(second) {
                nearest.messages.clear();
            }
            nearest.messages.insert(stored.position);
            if nearest.messages.len() > NEIGHBOR_COPIES_MAX {
                nearest.messages.pop_last();
            }
        }
        Ok(())
    }

    /// Returns whether a message's mapping is the one that a source names, or only adds properties to it.
    fn counts_as(
        &mut self,
        state: &mut PrivateState<'_, StateView>,
        own: B256,
        named: B256,
    ) -> Result<bool, StorageError> {
        if own == named {
            return Ok(true);
        }
        let Some(earlier) = self.mappings.load(state, named)?.cloned() else { return Ok(false) };
        Ok(self.mappings.load(state, own)?.is_some_and(|later| later.continues(&earlier)))
    }

    fn is_counter(
        &mut self,
        state: &mut PrivateState<'_, StateView>,
        filter: SourceFilter,
    ) -> Result<bool, StorageError> {
        let decoder = self.mappings.load(state, filter.mapping)?;
        Ok(decoder.is_some_and(|it| it.counters().any(|counter| counter == filter.property)))
    }
}

/// Returns the Unix milliseconds that are some seconds beyond an edge.
fn times_ms(edge: Edge, distances: &RangeInclusive<u64>) -> RangeInclusive<u64> {
    let (near, far) = distances.clone().into_inner();
    let (first, last) = match edge.side {
        Side::Before => (edge.time.saturating_sub(far), edge.time.saturating_sub(near)),
        Side::After => (edge.time.saturating_add(near), edge.time.saturating_add(far)),
    };
    first.saturating_mul(1_000)..=last.saturating_mul(1_000).saturating_add(999)
}
