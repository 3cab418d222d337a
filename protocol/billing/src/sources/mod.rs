//! Collects the messages that some items need, in the same way for public and private devices.
//!
//! [`ItemPeriod::request`](crate::ItemPeriod::request) lists the devices and times in [`Streams`]. In one *pass* over its
//! stores, the caller then gives each device its messages.
mod originals;
mod public;
mod reach;

pub use public::{add_receipt, lead_seconds_max, reading_times};
pub use reach::{DeviceEdge, FarEnd, ListedDevices, Neighbors, Share};
pub(crate) use reach::{Narrowing, Reach};

use alloy_primitives::B256;
use originals::Originals;
use pervade_contracts::{
    ISemantics::TrustLevel,
    agreements::{Item, Source},
};
use pervade_readings::{
    Readings,
    series::{Message, Provenance, Sample, Samples, SourceFilter, key_id},
};
use pervade_rules::Rules;
use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

/// The most values that one pass keeps, at about 200 bytes each. A message without a value counts as one.
///
/// An item that has more on its own is billed as a failure, so all nodes must have the same limit.
pub const PASS_VALUES_MAX: usize = 1 << 20;
/// The most values that a pass keeps only to explain why they do not count.
///
/// A device's owner can send any number of replays and of messages with another key. If they counted against
/// [`PASS_VALUES_MAX`], it could turn a proved breach into a failure of the terms.
const STRAY_VALUES_MAX: usize = 1 << 16;
/// The most channels of a device for which comparing each with each value is faster than looking the values up.
const FEW_CHANNELS: usize = 8;
const STRAY_REASON: &str = "the message is one of very many that are replays, or lack the required key, trust or time";

/// Returns what the messages of a source must have.
pub(crate) fn required_by(source: &Source) -> Provenance {
    let key = (!source.key.is_empty()).then(|| key_id(source.keyType as u8, &source.key, source.mappingId));
    Provenance { mapping: source.mappingId, trust: source.minTrustLevel as u8, key }
}

/// Returns the readings of a private device that a source can use.
pub fn filter_of(source: &Source) -> SourceFilter {
    SourceFilter {
        mapping: source.mappingId,
        subject: source.subject,
        property: source.property,
        needs_signed_time: !source.key.is_empty(),
    }
}

/// Returns the name under which a source's device reports.
pub fn device_of(source: &Source) -> B256 {
    if source.device.is_zero() { source.thing } else { source.device }
}

/// Returns the sources of an item, and their replacements.
pub fn sources_of(item: &Item) -> impl Iterator<Item = &Source> {
    item.sources.iter().chain(item.sourceChanges.iter().map(|change| &change.next))
}

/// One property of one subject. A source with the subject zero takes it from any subject.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Channel {
    /// The ID of the subject.
    pub subject: B256,
    /// The ID of the property.
    pub property: B256,
}

impl Channel {
    /// Returns the channel that a source reads.
    pub fn of(source: &Source) -> Self {
        Self { subject: source.subject, property: source.property }
    }

    /// Returns whether this channel of a source has the values of a message's channel.
    fn takes(&self, own: &Self) -> bool {
        self.property == own.property && (self.subject == own.subject || self.subject.is_zero())
    }
}

/// The number of values that a pass has kept.
#[derive(Default)]
pub struct Budget {
    values: AtomicUsize,
    strays: Arc<AtomicUsize>,
}

impl Budget {
    /// Returns a budget for one thread, which counts its values apart. A shared count would make the cores take turns.
    #[must_use]
    pub fn branch(&self) -> Self {
        Self { values: AtomicUsize::new(0), strays: self.strays.clone() }
    }

    /// Takes over the values that a [branch](Self::branch) has counted.
    pub fn absorb(&self, branch: &mut Self) {
        self.values.fetch_add(std::mem::take(branch.values.get_mut()), Ordering::Relaxed);
    }

    /// Returns the number of values that count against [`PASS_VALUES_MAX`].
    pub fn values(&self) -> usize {
        self.values.load(Ordering::Relaxed)
    }

    /// Returns whether the pass has too many values, so that the caller can stop.
    pub fn is_exceeded(&self) -> bool {
        self.values() > PASS_VALUES_MAX
    }
}

/// A verified message with all of its values.
pub struct Decoded {
    /// How the message was authenticated and decoded.
    pub provenance: Provenance,
    /// The signed sequence number.
    pub sequence: Option<u64>,
    /// Whether the time of arrival has replaced the signed time.
    pub uses_arrival: bool,
    /// The values of all properties.
    pub values: Vec<(Channel, Sample)>,
}

impl Decoded {
    /// Returns the message of a private device. `key` is the [`key_id`] of the key that has signed it, if one has.
    pub fn private(readings: &Readings, mapping: B256, key: Option<B256>) -> Self {
        let trust = if key.is_some() { TrustLevel::Device } else { TrustLevel::Gateway };
        let observations = readings.observations.iter();
        let values = observations.map(|it| (Channel { subject: it.subject, property: it.property }, Sample::from(it)));
        Self {
            provenance: Provenance { mapping, trust: trust as u8, key },
            sequence: readings.signed.map(|signed| signed.sequence),
            uses_arrival: readings.uses_arrival,
            values: values.collect(),
        }
    }
}

/// Messages that yield no readings, for one reason.
#[derive(Debug, Clone, Default)]
pub struct Rejections {
    /// The number of messages.
    pub count: u64,
    /// The Unix seconds of the first few.
    pub times: Vec<u64>,
}

impl Rejections {
    const TIMES_MAX: usize = 8;

    /// Counts a message with an event time in Unix milliseconds.
    pub fn add(&mut self, time_ms: u64) {
        self.count = self.count.saturating_add(1);
        self.times.extend((self.times.len() < Self::TIMES_MAX).then_some(time_ms / 1_000));
    }
}

/// The messages of one device.
#[derive(Debug, Clone)]
pub struct DeviceMessages {
    /// The event times that any of its sources needs.
    pub span_ms: RangeInclusive<u64>,
    /// The part of those times of which its sources need all messages. It can be empty.
    pub shared_ms: RangeInclusive<u64>,
    /// The ends beyond that part, at each of which a source needs only its neighbor.
    pub far_ends: BTreeSet<FarEnd>,
    /// The messages of each channel that a source reads.
    pub channels: BTreeMap<Channel, Vec<Message>>,
    /// The messages that yield no readings, by reason.
    pub rejected: BTreeMap<&'static str, Rejections>,
    /// The mappings that its sources name.
    pub mappings: BTreeSet<B256>,
    /// The mappings of its messages that continue one of those, each before the one that it continues.
    continuations: BTreeSet<(B256, B256)>,
    /// The least trust that any of its sources requires, by the hash of their key.
    least_trust: BTreeMap<Option<B256>, u8>,
    /// The originals of each channel. It has the same keys as `channels`.
    originals: BTreeMap<Channel, Originals>,
}

/// The devices of one private stream, or the public ones.
pub type Devices = BTreeMap<B256, DeviceMessages>;
/// The devices of each share of a private stream, and under `None` the public ones. No one has to deliver a device's
/// batches outside its share.
pub type Streams = BTreeMap<Option<Share>, Devices>;

/// Adds a source to the devices whose messages are to be collected.
pub(crate) fn want(devices: &mut Devices, source: &Source, reach: &Reach) {
    let span_ms = &reach.span_ms;
    let empty = || DeviceMessages {
        span_ms: span_ms.clone(),
        shared_ms: reach.shared_ms(),
        far_ends: BTreeSet::new(),
        channels: BTreeMap::new(),
        rejected: BTreeMap::new(),
        mappings: BTreeSet::new(),
        continuations: BTreeSet::new(),
        least_trust: BTreeMap::new(),
        originals: BTreeMap::new(),
    };
    let device = devices.entry(device_of(source)).or_insert_with(empty);
    device.span_ms = join(device.span_ms.clone(), span_ms.clone());
    device.shared_ms = join(device.shared_ms.clone(), reach.shared_ms());
    device.far_ends.extend(reach.far_ends.into_iter().flatten());
    device.channels.entry(Channel::of(source)).or_default();
    device.originals.entry(Channel::of(source)).or_default();
    device.mappings.insert(source.mappingId);
    let Provenance { key, trust, .. } = required_by(source);
    device.least_trust.entry(key).and_modify(|least| *least = trust.min(*least)).or_insert(trust);
}

/// Returns the event times that any of the devices needs, in Unix milliseconds.
pub fn span_of(devices: &Devices) -> RangeInclusive<u64> {
    devices.values().map(|device| device.span_ms.clone()).reduce(join).unwrap_or(0..=0)
}

fn join(one: RangeInclusive<u64>, other: RangeInclusive<u64>) -> RangeInclusive<u64> {
    *one.start().min(other.start())..=*one.end().max(other.end())
}

impl DeviceMessages {
    /// Returns whether a private message with these event times can count. The others must not use up the budget, or a
    /// bill could fail only on the node that has them.
    pub fn needs(&self, times_ms: &RangeInclusive<u64>) -> bool {
        let seconds = *times_ms.start() / 1_000..=*times_ms.end() / 1_000;
        (times_ms.start() <= self.shared_ms.end() && self.shared_ms.start() <= times_ms.end())
            || self.far_ends.iter().any(|end| end.neighbor.is_some_and(|second| seconds.contains(&second)))
    }

    /// Makes room for some more messages in each channel. Growing step by step would touch twice the memory.
    pub fn reserve(&mut self, messages: usize) {
        self.channels.values_mut().for_each(|kept| kept.reserve_exact(messages));
    }

    /// Gives back the room of each channel that is less than half full.
    pub fn trim(&mut self) {
        self.channels.values_mut().filter(|kept| kept.len() < kept.capacity() / 2).for_each(Vec::shrink_to_fit);
    }

    /// Finds the mappings of the collected messages that count as one that a source names. `continues` is
    /// `Mapping::continues` for two IDs.
    ///
    /// # Errors
    /// Returns the first error of `continues`.
    pub fn find_continuations<E>(
        &mut self,
        rules: &Rules,
        mut continues: impl FnMut(B256, B256) -> Result<bool, E>,
    ) -> Result<(), E> {
        if !rules.features.continued_mappings {
            return Ok(());
        }
        let mut used = BTreeSet::new();
        for messages in self.channels.values() {
            let runs = messages.chunk_by(|a, b| a.provenance.mapping == b.provenance.mapping);
            used.extend(runs.filter_map(|run| Some(run.first()?.provenance.mapping)));
        }
        for later in used {
            for &earlier in self.mappings.iter().filter(|earlier| **earlier != later) {
                if continues(later, earlier)? {
                    self.continuations.insert((later, earlier));
                }
            }
        }
        Ok(())
    }

    /// Returns the messages of a source within its reach. Those of a continuation have the source's own mapping.
    pub(crate) fn messages_for(&self, source: &Source, reach: &Reach) -> Vec<Cow<'_, Message>> {
        let all = self.channels.get(&Channel::of(source)).map_or(&[][..], Vec::as_slice);
        let mut messages = Vec::with_capacity(all.len());
        let mut counts = reach.selector();
        for message in all {
            let mapping = message.provenance.mapping;
            let continues = self.continuations.contains(&(mapping, source.mappingId));
            if counts(message, continues || mapping == source.mappingId) {
                let mut message = Cow::Borrowed(message);
                if continues {
                    message.to_mut().provenance.mapping = source.mappingId;
                }
                messages.push(message);
            }
        }
        messages
    }

    /// Keeps what the channels need of a message.
    ///
    /// The log of a public message has neither its own time nor, without values, its mapping. Any message therefore
    /// has the time of its latest value, and one without values is a gap.
    pub fn add(&mut self, decoded: &Decoded, budget: &Budget) {
        let Decoded { provenance, sequence, uses_arrival, ref values } = *decoded;
        let Some(time_ms) = values.iter().map(|(_, sample)| sample.time_ms).max().filter(|_| !budget.is_exceeded())
        else {
            return;
        };

        // A numbered message without the property still shows that its number is not missing.
        let fills_number = sequence.is_some() && !uses_arrival && self.span_ms.contains(&time_ms);
        // Replays and messages that are not authentic have a budget of their own, so that they cannot use up that of
        // the others.
        let suffices = |key| self.least_trust.get(&key).is_some_and(|least| provenance.trust >= *least);
        let is_authentic = suffices(None) || (!uses_arrival && suffices(provenance.key));

        let mut is_dropped = false;
        let mut keep = |kept: &mut Vec<Message>, originals: &mut Originals, samples: Samples| {
            let is_needed = match samples.as_slice() {
                [] => fills_number,
                samples => samples.iter().any(|it| self.span_ms.contains(&it.time_ms)),
            };
            if !is_needed {
                return;
            }
            let size = samples.len().max(1);
            let message = Message { provenance, sequence, time_ms, uses_arrival, samples };
            let is_replay = |number| kept.get(originals.first((time_ms, number), kept.len())) == Some(&message);
            if is_authentic && !sequence.is_some_and(is_replay) {
                budget.values.fetch_add(size, Ordering::Relaxed);
            } else if budget.strays.fetch_add(size, Ordering::Relaxed).saturating_add(size) > STRAY_VALUES_MAX {
                is_dropped = true;
                return;
            }
            kept.push(message);
        };

        if self.channels.len() <= FEW_CHANNELS {
            for ((channel, kept), originals) in self.channels.iter_mut().zip(self.originals.values_mut()) {
                keep(kept, originals, samples_of(channel, values));
            }
        } else {
            for (channel, samples) in grouped(&self.channels, values, fills_number) {
                keep(self.channels.entry(channel).or_default(), self.originals.entry(channel).or_default(), samples);
            }
        }

        if is_dropped {
            self.rejected.entry(STRAY_REASON).or_default().add(time_ms);
        }
    }
}

/// Returns the samples of one channel, without spare capacity.
fn samples_of(channel: &Channel, values: &[(Channel, Sample)]) -> Samples {
    let mut samples: Samples = values.iter().filter(|(own, _)| channel.takes(own)).map(|(_, sample)| *sample).collect();
    samples.shrink_to_fit();
    samples
}

/// Returns the samples of each channel that has any, or of all channels.
fn grouped(
    channels: &BTreeMap<Channel, Vec<Message>>,
    values: &[(Channel, Sample)],
    has_all: bool,
) -> BTreeMap<Channel, Samples> {
    let mut found = BTreeMap::<Channel, Samples>::new();
    if has_all {
        found.extend(channels.keys().map(|channel| (*channel, Samples::new())));
    }
    for (own, sample) in values {
        let any = (!own.subject.is_zero()).then_some(Channel { subject: B256::ZERO, ..*own });
        for channel in any.iter().chain([own]).filter(|channel| channels.contains_key(channel)) {
            found.entry(*channel).or_default().push(*sample);
        }
    }
    found.values_mut().for_each(Samples::shrink_to_fit);
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use pervade_semantics::TimeSource;

    const CHANNEL: Channel = Channel { subject: B256::ZERO, property: B256::ZERO };
    const SIGNED: Provenance = Provenance { mapping: B256::ZERO, trust: 3, key: Some(B256::repeat_byte(1)) };

    /// Returns a signing device, and a budget with room for one more value of each kind.
    fn nearly_full() -> (DeviceMessages, Budget) {
        let channels = [(CHANNEL, Vec::new())].into();
        let least_trust = [(SIGNED.key, SIGNED.trust)].into();
        let originals = [(CHANNEL, Originals::default())].into();
        let (far_ends, rejected, mappings, continuations) = Default::default();
        let budget = Budget { values: (PASS_VALUES_MAX - 1).into(), strays: Arc::new((STRAY_VALUES_MAX - 1).into()) };
        let device = DeviceMessages {
            span_ms: 5..=9,
            shared_ms: 5..=9,
            far_ends,
            channels,
            rejected,
            mappings,
            continuations,
            least_trust,
            originals,
        };
        (device, budget)
    }

    fn signed(time_ms: u64) -> Decoded {
        let values = vec![(CHANNEL, Sample { time_ms, time_source: TimeSource::Payload, value: Some(1) })];
        Decoded { provenance: SIGNED, sequence: Some(time_ms), uses_arrival: false, values }
    }

    #[test]
    fn only_needed_values_count_against_the_limit() {
        let (mut device, budget) = nearly_full();
        let exceeded = [9, 4, 10, 5, 6].map(|time_ms| {
            device.add(&signed(time_ms), &budget);
            budget.is_exceeded()
        });
        assert_eq!((exceeded, device.channels[&CHANNEL].len()), ([false, false, false, true, true], 2));
    }

    #[test]
    fn a_device_that_sends_less_than_expected_gives_back_its_room() {
        for (expected, capacity) in [(4, 4), (100, 3)] {
            let (mut device, _) = nearly_full();
            device.reserve(expected);
            [5, 6, 7].into_iter().for_each(|time_ms| device.add(&signed(time_ms), &Budget::default()));
            device.trim();
            let kept = &device.channels[&CHANNEL];
            assert_eq!((kept.len(), kept.capacity()), (3, capacity));
        }
    }

    #[test]
    fn a_branch_shares_the_strays_and_hands_over_its_values() {
        let (mut device, budget) = nearly_full();
        let mut branch = budget.branch();
        [5, 6, 5, 5].into_iter().for_each(|time_ms| device.add(&signed(time_ms), &branch));
        assert_eq!((budget.is_exceeded(), device.rejected[STRAY_REASON].count), (false, 1));
        budget.absorb(&mut branch);
        assert_eq!((budget.values(), branch.values()), (PASS_VALUES_MAX + 1, 0));
    }

    #[test]
    fn few_and_many_channels_get_the_same_samples() {
        let all = Vec::from_iter(
            (0..9).map(|it| Channel { subject: B256::with_last_byte(it / 3), property: B256::with_last_byte(it % 3) }),
        );
        let channels = BTreeMap::from_iter(all.iter().step_by(2).map(|channel| (*channel, Vec::new())));
        for subset in 0..1 << all.len() {
            let chosen = all.iter().zip(0..).filter(|(_, index)| subset >> index & 1 == 1);
            let values = Vec::from_iter(chosen.map(|(channel, index)| (*channel, signed(index).values[0].1)));
            let few = channels.keys().map(|channel| (*channel, samples_of(channel, &values)));
            assert_eq!(BTreeMap::from_iter(few), grouped(&channels, &values, true), "{subset:b}");
        }
    }

    #[test]
    fn a_flood_without_the_key_cannot_make_the_terms_fail() {
        for stray in [
            signed(5),
            Decoded { uses_arrival: true, ..signed(6) },
            Decoded { provenance: Provenance { key: Some(B256::ZERO), ..SIGNED }, ..signed(5) },
            Decoded { provenance: Provenance::default(), sequence: None, ..signed(6) },
        ] {
            let (mut device, budget) = nearly_full();
            [&stray, &stray, &signed(5), &stray].into_iter().for_each(|it| device.add(it, &budget));
            let kept = &device.channels[&CHANNEL];
            assert_eq!((budget.is_exceeded(), kept.len(), device.rejected[STRAY_REASON].count), (false, 2, 2));
            assert_eq!((kept[1].provenance, kept[1].time_ms), (SIGNED, 5));
        }
    }
}
