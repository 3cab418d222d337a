//! Collects the messages that some items need, in the same way for public and private devices.
use alloy_primitives::B256;
use pervade_billing::series::{Message, Provenance, Sample, Window};
use pervade_contracts::agreements::Source;
use std::{
    collections::BTreeMap,
    ops::RangeInclusive,
    sync::atomic::{AtomicUsize, Ordering},
};

/// The most values that one pass keeps, at about 170 bytes each. A message without a value counts as one.
///
/// An item that has more on its own is billed as a failure, so all nodes must have the same limit.
pub(super) const PASS_VALUES_MAX: usize = 1 << 20;

/// Returns the name under which a source's device reports.
pub(super) fn device_of(source: &Source) -> B256 {
    if source.device.is_zero() { source.thing } else { source.device }
}

/// One property of one subject. A source with the subject zero takes it from any subject.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Channel {
    pub(super) subject: B256,
    pub(super) property: B256,
}

impl Channel {
    pub(super) fn of(source: &Source) -> Self {
        Self { subject: source.subject, property: source.property }
    }
}

/// The number of values that a pass has kept.
#[derive(Default)]
pub(super) struct Budget(AtomicUsize);

impl Budget {
    pub(super) fn is_exceeded(&self) -> bool {
        self.0.load(Ordering::Relaxed) > PASS_VALUES_MAX
    }
}

/// A verified message with all of its values.
pub(super) struct Decoded {
    pub(super) provenance: Provenance,
    pub(super) sequence: Option<u64>,
    pub(super) uses_arrival: bool,
    pub(super) values: Vec<(Channel, Sample)>,
}

/// Messages that yield no readings, for one reason.
#[derive(Debug, Clone, Default)]
pub(super) struct Rejections {
    pub(super) count: u64,
    /// The Unix seconds of the first few.
    pub(super) times: Vec<u64>,
}

impl Rejections {
    const TIMES_MAX: usize = 8;

    pub(super) fn add(&mut self, time_ms: u64) {
        self.count += 1;
        self.times.extend((self.times.len() < Self::TIMES_MAX).then_some(time_ms / 1_000));
    }
}

/// The messages of one device.
#[derive(Debug, Clone)]
pub(super) struct DeviceMessages {
    /// The event times that any of its sources needs.
    pub(super) span_ms: RangeInclusive<u64>,
    pub(super) channels: BTreeMap<Channel, Vec<Message>>,
    pub(super) rejected: BTreeMap<&'static str, Rejections>,
}

/// The devices of one private stream, or the public ones.
pub(super) type Devices = BTreeMap<B256, DeviceMessages>;

/// Adds a source to the devices whose messages are to be collected.
pub(super) fn want(devices: &mut Devices, source: &Source, window: Window) {
    let empty = || DeviceMessages { span_ms: window.span_ms(), channels: BTreeMap::new(), rejected: BTreeMap::new() };
    let device = devices.entry(device_of(source)).or_insert_with(empty);
    device.span_ms = join(device.span_ms.clone(), window.span_ms());
    device.channels.entry(Channel::of(source)).or_default();
}

/// Returns the event times that any of the devices needs, in Unix milliseconds.
pub(super) fn span_of(devices: &Devices) -> RangeInclusive<u64> {
    devices.values().map(|device| device.span_ms.clone()).reduce(join).unwrap_or(0..=0)
}

fn join(one: RangeInclusive<u64>, other: RangeInclusive<u64>) -> RangeInclusive<u64> {
    *one.start().min(other.start())..=*one.end().max(other.end())
}

impl DeviceMessages {
    /// Keeps what the channels need of a message.
    ///
    /// The log of a public message has neither its own time nor, without values, its mapping. Any message therefore
    /// has the time of its latest value, and one without values is a gap.
    pub(super) fn add(&mut self, decoded: &Decoded, budget: &Budget) {
        let Decoded { provenance, sequence, uses_arrival, ref values } = *decoded;
        let Some(time_ms) = values.iter().map(|(_, sample)| sample.time_ms).max().filter(|_| !budget.is_exceeded())
        else {
            return;
        };
        let mut found = BTreeMap::<Channel, Vec<Sample>>::new();
        for (own, sample) in values {
            let any = (!own.subject.is_zero()).then_some(Channel { subject: B256::ZERO, ..*own });
            for channel in any.iter().chain([own]).filter(|channel| self.channels.contains_key(channel)) {
                found.entry(*channel).or_default().push(*sample);
            }
        }
        // A numbered message without the property still shows that its number is not missing.
        if sequence.is_some() && self.span_ms.contains(&time_ms) {
            self.channels.keys().for_each(|channel| _ = found.entry(*channel).or_default());
        }
        for (channel, mut samples) in found {
            if samples.is_empty() || samples.iter().any(|it| self.span_ms.contains(&it.time_ms)) {
                budget.0.fetch_add(samples.len().max(1), Ordering::Relaxed);
                samples.shrink_to_fit();
                let message = Message { provenance, sequence, time_ms, uses_arrival, samples };
                self.channels.entry(channel).or_default().push(message);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pervade_semantics::TimeSource;

    #[test]
    fn only_needed_values_count_against_the_limit() {
        let channel = Channel { subject: B256::ZERO, property: B256::ZERO };
        let channels = [(channel, Vec::new())].into();
        let mut device = DeviceMessages { span_ms: 5..=9, channels, rejected: BTreeMap::new() };
        let budget = Budget((PASS_VALUES_MAX - 1).into());
        let exceeded = [9, 4, 10, 5, 6].map(|time_ms| {
            let values = vec![(channel, Sample { time_ms, time_source: TimeSource::Payload, value: Some(1) })];
            let provenance = Provenance::default();
            device.add(&Decoded { provenance, sequence: Some(time_ms), uses_arrival: false, values }, &budget);
            budget.is_exceeded()
        });
        assert_eq!((exceeded, device.channels[&channel].len()), ([false, false, false, true, true], 2));
    }
}
