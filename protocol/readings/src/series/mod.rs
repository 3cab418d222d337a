//! Builds the series that payment terms receive. `docs/specification/terms.md` specifies the rules.
//!
//! ```text
//! messages ──► mapping, trust, key ──► runs of sequence numbers ──► sort, merge, flag ──► period and neighbors
//! ```
//!
//! The result depends neither on the order of the messages, nor on replays, nor on messages outside [`Window::span_ms`].
//! Nodes that have the same committed messages therefore build the same series.
mod reading;
#[cfg(test)]
mod tests;

pub use reading::{Reading, Sample, Samples, position, text, value_of};

use alloy_primitives::B256;
use pervade_attestation::PublicKey;
use pervade_contracts::{Rules, key_hash, sequence::boot};
use pervade_semantics::TimeSource;
use std::{borrow::Borrow, collections::BTreeMap, fmt, ops::RangeInclusive};

/// The mapping, trust and key that a message has, or that a source requires.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Provenance {
    /// The ID of the mapping.
    pub mapping: B256,
    /// The index of an `ISemantics.TrustLevel`. A source accepts this level and higher ones.
    pub trust: u8,
    /// A hash that identifies the device's key. A source without one accepts any key, and unsigned messages.
    pub key: Option<B256>,
}

/// Returns the [`Provenance::key`] of a registered key under a mapping.
///
/// A meter key ends in a mapping, which this replaces. A record under any other mapping than a source's therefore lacks
/// the source's key, and can neither add a reading nor fill a gap in the sequence numbers.
pub fn key_id(key_type: u8, key: &[u8], mapping: B256) -> B256 {
    match key.split_last_chunk::<32>().filter(|_| key.len() == PublicKey::METER_KEY_BYTES) {
        Some((point, _)) => key_hash(key_type, &[point, mapping.as_slice()].concat()),
        None => key_hash(key_type, key),
    }
}

/// The readings of a private device that one source can use. The device's tag already fixes its key and its trust.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct SourceFilter {
    /// The ID of the mapping. A mapping that only adds properties to it counts too.
    pub mapping: B256,
    /// The ID of the subject, or zero for any.
    pub subject: B256,
    /// The ID of the property.
    pub property: B256,
    /// Whether the source names a key, which must have signed the time.
    pub needs_signed_time: bool,
}

impl SourceFilter {
    /// Returns whether the source reads this property of this subject.
    pub fn has_channel(&self, subject: B256, property: B256) -> bool {
        self.property == property && (self.subject == subject || self.subject.is_zero())
    }

    /// Returns whether a series takes a sample's time and value, given [`Message::uses_arrival`].
    pub fn can_use(&self, sample: &Sample, uses_arrival: bool) -> bool {
        let has_time = sample.time_source != TimeSource::Fallback && !(self.needs_signed_time && uses_arrival);
        has_time && sample.value.is_some()
    }
}

/// A committed and verified message, or a response to a request.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Message {
    /// How the message was authenticated and decoded.
    pub provenance: Provenance,
    /// The signed sequence number, which is `boot << 32 | counter`.
    pub sequence: Option<u64>,
    /// The time of the message itself, or else of its latest observation, in Unix milliseconds.
    pub time_ms: u64,
    /// Whether the time of arrival has replaced the signed time.
    pub uses_arrival: bool,
    /// The values of the source's property. A message without any still shows that its number is not missing.
    pub samples: Samples,
}

/// The values of a counter when its meter was replaced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Exchange {
    /// The last value of the old meter.
    pub last: i128,
    /// The first value of the new meter.
    pub first: i128,
}

impl Exchange {
    /// Returns the two readings that stand for an exchange at a Unix second.
    pub const fn readings(self, time: u64) -> [Reading; 2] {
        [
            Reading { time, value: self.last, flags: Reading::AFTER_GAP },
            Reading { time, value: self.first, flags: Reading::NEW_DEVICE },
        ]
    }
}

/// The original device of a source, or a declared successor.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Segment<M = Message> {
    /// The Unix second after which a successor serves. It is zero for the original device.
    pub from: u64,
    /// What the messages must have.
    pub required: Provenance,
    /// The values at `from`, if a counter does not simply continue.
    pub exchange: Option<Exchange>,
    /// The device's messages, in any order. They can be borrowed.
    pub messages: Vec<M>,
}

/// The time that a series covers, in Unix seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Window {
    /// The start of the period, less the time that the previous bill has deferred. A reading at it is a neighbor.
    pub start: u64,
    /// The end of the period, which owns a reading at that time.
    pub end: u64,
    /// The seconds on each side in which neighbors count.
    pub margin: u64,
}

impl Window {
    /// Returns the event times that matter, in Unix milliseconds.
    pub fn span_ms(&self) -> RangeInclusive<u64> {
        let last = self.end.saturating_add(self.margin).min(Reading::TIME_MAX);
        self.start.saturating_sub(self.margin).saturating_mul(1_000)..=last.saturating_mul(1_000).saturating_add(999)
    }
}

/// The reason why a reading does not count. It displays as a clause for people.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reason {
    /// Another mapping has decoded the message.
    OtherMapping,
    /// The message has less trust than the source requires.
    LowTrust,
    /// The source's key has not signed the message.
    OtherKey,
    /// The time is a substitute.
    SubstituteTime,
    /// The source has a key, which has not signed the time.
    UnsignedTime,
    /// The value needs more than 128 bits.
    ValueTooLarge,
    /// Another device served the source at that time.
    OutOfService,
    /// An equal reading counts instead.
    Duplicate,
}

impl fmt::Display for Reason {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::OtherMapping => "the message has another mapping than the agreement names",
            Self::LowTrust => "the message has a lower trust level than the agreement requires",
            Self::OtherKey => "the message is not signed with the key that the agreement names",
            Self::SubstituteTime => "the timestamp was missing or implausible; check the device's clock",
            Self::UnsignedTime => "the device did not sign a usable time; check the device's clock",
            Self::ValueTooLarge => "the value does not fit into 128 bits",
            Self::OutOfService => "the agreement names another device for that time",
            Self::Duplicate => "an equal reading with the same time already counts",
        })
    }
}

/// A reading of the period that does not count.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct LeftOut {
    /// The event time in Unix milliseconds.
    pub time_ms: u64,
    /// The value, if it fits.
    pub value: Option<i128>,
    /// The sequence number of the message.
    pub sequence: Option<u64>,
    /// Why the reading does not count.
    pub reason: Reason,
}

/// The readings of one source.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Series {
    /// The readings of the period and their neighbors, in the order of time.
    pub readings: Vec<Reading>,
    /// The number of readings after the period. At the rules' `neighbors_max`, newer readings no longer change the series.
    pub neighbors_after: usize,
    /// The readings of the period that do not count, in the order of time.
    pub left_out: Vec<LeftOut>,
}

/// A sample that counts, before equal ones are merged.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Candidate {
    time_ms: u64,
    value: i128,
    is_gateway_time: bool,
    run: Option<Run>,
    sequence: Option<u64>,
}

/// Messages with consecutive sequence numbers, of which no reading is left out.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Run {
    id: usize,
    /// Whether no message of the period can precede the run.
    covers_start: bool,
}

/// Builds the series of a source from its original device and its successors, in the order of [`Segment::from`].
pub fn build<M: Borrow<Message>>(segments: &[Segment<M>], window: Window, rules: &Rules) -> Series {
    let mut readings = Vec::new();
    let mut left_out = Vec::new();
    let mut counted = Vec::new();
    for (index, segment) in segments.iter().enumerate() {
        // A reading in the very second of an exchange could be from either meter.
        let until = |next: &Segment<M>| next.from.saturating_sub(next.exchange.is_some().into());
        let service = segment.from.saturating_add(1)..=segments.get(index.saturating_add(1)).map_or(u64::MAX, until);
        let candidates = candidates(segment, |time| service.contains(&time), window, &mut left_out);
        let mut own = merge(&candidates, &mut left_out);
        if segments.len() > 1 {
            counted.extend(candidates.iter().map(|it| (it.time_ms, Some(it.value))));
        }
        if index > 0 && window.span_ms().contains(&segment.from.saturating_mul(1_000)) {
            if let Some(exchange) = segment.exchange {
                readings.extend(exchange.readings(segment.from));
            } else if let Some(first) = own.first_mut() {
                first.flags |= Reading::AFTER_GAP;
            }
        }
        readings.append(&mut own);
    }
    // After a change of the key or the mapping, two segments have the same messages.
    left_out.retain(|it| it.reason != Reason::OutOfService || counted.binary_search(&(it.time_ms, it.value)).is_err());
    left_out.retain(|it| it.time_ms / 1_000 > window.start && it.time_ms / 1_000 <= window.end);
    left_out.sort_unstable();
    left_out.dedup_by_key(|it| (it.time_ms, it.value, it.sequence));

    let end = readings.partition_point(|it| it.time <= window.end);
    readings.truncate(end.saturating_add(rules.terms.neighbors_max));
    let neighbors_after = readings.len().saturating_sub(end);
    let start = readings.partition_point(|it| it.time <= window.start);
    readings.drain(..start.saturating_sub(rules.terms.neighbors_max));
    Series { readings, neighbors_after, left_out }
}

impl Provenance {
    fn admit(&self, message: &Message) -> Result<(), Reason> {
        match message.provenance {
            it if self.key.is_some() && it.key != self.key => Err(Reason::OtherKey),
            it if it.trust < self.trust => Err(Reason::LowTrust),
            _ => Ok(()),
        }
    }

    fn value(&self, message: &Message, sample: &Sample) -> Result<i128, Reason> {
        self.admit(message)?;
        if message.provenance.mapping != self.mapping {
            return Err(Reason::OtherMapping);
        }
        if sample.time_source == TimeSource::Fallback {
            return Err(Reason::SubstituteTime);
        }
        if self.key.is_some() && message.uses_arrival {
            return Err(Reason::UnsignedTime);
        }
        sample.value.ok_or(Reason::ValueTooLarge)
    }
}

/// Returns the sorted samples of a device that count.
fn candidates(
    segment: &Segment<impl Borrow<Message>>,
    serves: impl Fn(u64) -> bool,
    window: Window,
    left_out: &mut Vec<LeftOut>,
) -> Vec<Candidate> {
    let span = window.span_ms();
    let required = &segment.required;
    let matters = |it: &&Message| match it.samples.as_slice() {
        [] => span.contains(&it.time_ms),
        samples => samples.iter().any(|sample| span.contains(&sample.time_ms)),
    };
    let mut messages = Vec::with_capacity(segment.messages.len());
    messages.extend(segment.messages.iter().map(Borrow::borrow).filter(matters));
    // Numbers are followed in the order of time, so those from before a restart cannot fill a gap after it.
    messages.sort_by_key(|it| (it.time_ms, it.sequence));

    // A run is a series of consecutive sequence numbers within one boot. Only a message whose samples are all valid
    // extends it.
    let mut found = Vec::with_capacity(messages.len());
    let mut boots = BTreeMap::<u32, (u64, Run)>::new();
    for (id, copies) in messages.chunk_by(|a, b| (a.time_ms, a.sequence) == (b.time_ms, b.sequence)).enumerate() {
        let is_whole = |message: &&&Message| {
            required.admit(message).is_ok() && message.samples.iter().all(|it| required.value(message, it).is_ok())
        };
        let run = copies.iter().find(is_whole).and_then(|message| {
            let sequence = message.sequence?;
            let previous = boots.get(&boot(sequence)).filter(|(last, _)| last.checked_add(1) == Some(sequence));
            let covers_start = sequence == 0 || message.time_ms / 1_000 <= window.start;
            let run = previous.map_or(Run { id, covers_start }, |(_, run)| *run);
            boots.insert(boot(sequence), (sequence, run));
            Some(run)
        });

        for message in copies {
            for sample in message.samples.iter().filter(|it| span.contains(&it.time_ms)) {
                let time_ms = sample.time_ms;
                let sequence = message.sequence;
                let is_gateway_time =
                    sample.time_source == TimeSource::Message && (sequence.is_none() || message.uses_arrival);
                match if serves(time_ms / 1_000) { required.value(message, sample) } else { Err(Reason::OutOfService) }
                {
                    Ok(value) => found.push(Candidate { time_ms, value, is_gateway_time, run, sequence }),
                    Err(reason) => left_out.push(LeftOut { time_ms, value: sample.value, sequence, reason }),
                }
            }
        }
    }

    found.sort_unstable();
    found
}

/// Merges equal candidates, and sets the flags.
fn merge(candidates: &[Candidate], left_out: &mut Vec<LeftOut>) -> Vec<Reading> {
    let mut readings = Vec::<Reading>::with_capacity(candidates.len());
    let mut previous = Vec::<Run>::new();
    for instant in candidates.chunk_by(|a, b| a.time_ms == b.time_ms) {
        for equal in instant.chunk_by(|a, b| a.value == b.value) {
            let [first, copies @ ..] = equal else { continue };
            let runs = || equal.iter().filter_map(|it| it.run);
            let continues =
                |run: Run| if readings.is_empty() { run.covers_start } else { previous.binary_search(&run).is_ok() };
            let is_after_gap = equal.iter().any(|it| it.sequence.is_some()) && !runs().any(continues);
            let flag = |flag: u8, is_set: bool| if is_set { flag } else { 0 };
            let flags = flag(Reading::AFTER_GAP, is_after_gap)
                | flag(Reading::GATEWAY_TIME, first.is_gateway_time)
                | flag(Reading::CONFLICT, equal.len() < instant.len());
            readings.push(Reading { time: first.time_ms / 1_000, value: first.value, flags });
            previous.clear();
            previous.extend(runs());
            previous.sort_unstable();
            left_out.extend(copies.iter().map(|it| LeftOut {
                time_ms: it.time_ms,
                value: Some(it.value),
                sequence: it.sequence,
                reason: Reason::Duplicate,
            }));
        }
    }
    readings
}
