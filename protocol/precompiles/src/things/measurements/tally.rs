//! [`Tally`]: the summary of a device's messages from which the outcome follows.
//!
//! Adding a message is commutative and idempotent. With a pinned key, leaving one out never shortens the sum of the
//! exposed time and the gaps, and never yields an earlier arrival.
//!
//! ```text
//! cell 0         the time of the arrival
//! cell 1 + i     Slot i. Slot 0 precedes the period, and the last one follows it.
//! cell 2^32 + i  the received sequence numbers from 256 i, as a bitmap
//! ```
use super::terms;
use crate::things::{Result, triggers};
use alloy_primitives::{B256, U256};
use pervade_contracts::{
    IMeasurements::{MeasurementTerms, Outcome},
    Rules,
    private::layout::{pack, unpack},
};
use pervade_semantics::{EventTime, Observation, TimeSource, ValueKind};
use std::ops::RangeInclusive;

const ARRIVAL: u64 = 0;
const SLOTS: u64 = 1;
const SEQUENCES: u64 = 1 << 32;
const SLOT_BITS: [usize; 4] = [1, 1, 64, 64];

/// The storage of a tally: the state for a public device, and a node's memory for a private one.
pub(super) trait Cells {
    fn get(&mut self, index: u64) -> Result<U256>;
    fn set(&mut self, index: u64, word: U256) -> Result<()>;
    fn charge(&mut self, gas: u64) -> Result<()>;
}

/// An authenticated and decoded message.
#[derive(Clone, Copy)]
pub(in crate::things) struct Report<'a> {
    /// The sequence number, if the device has signed the message.
    pub(in crate::things) sequence: Option<u64>,
    pub(in crate::things) time: EventTime,
    pub(in crate::things) mapping: B256,
    pub(in crate::things) observations: &'a [Observation],
}

/// A slot that has readings, with the lowest and the highest sequence number of their messages.
#[derive(Clone, Copy)]
struct Slot {
    is_exposed: bool,
    first: u64,
    last: u64,
}

pub(super) struct Tally<'a, C> {
    pub(super) terms: &'a MeasurementTerms,
    pub(super) rules: &'static Rules,
    pub(super) cells: C,
}

impl<C: Cells> Tally<'_, C> {
    /// Adds a message, and returns whether it has a position at the destination.
    pub(super) fn add(&mut self, report: Report<'_>) -> Result<bool> {
        let (terms, gas) = (self.terms, &self.rules.gas);
        let sequence = match report.sequence {
            _ if terms.key.is_empty() => 0,
            // Whoever submits a message that is dated by its block could choose its slot.
            _ if report.time.source == TimeSource::Fallback => return Ok(false),
            Some(sequence) => self.receive(sequence).map(|()| sequence)?,
            None => return Ok(false),
        };
        let subject = if terms.subject.is_zero() { terms.source() } else { terms.subject };
        let (condition, mut has_arrived) = (terms::condition(terms), false);
        for observation in report.observations.iter().filter(|_| report.mapping == terms.mappingId) {
            self.cells.charge(gas.trigger_match)?;
            let time = observation.time_ms / 1_000;
            let Some(index) = self.slot_of(time).filter(|_| observation.subject == subject) else { continue };
            if observation.property == terms.property {
                self.cells.charge(gas.comparison)?;
                self.mark(index, sequence, triggers::is_beyond(&condition, observation))?;
            } else if observation.kind == ValueKind::Position && (terms.startTime..terms.endTime).contains(&time) {
                let vertices = terms.destination.len() as u64;
                self.cells.charge(gas.distance.saturating_add(gas.vertex.saturating_mul(vertices)))?;
                if triggers::is_beyond(&condition, observation) {
                    let earliest = self.arrival()?.map_or(time, |known| known.min(time));
                    self.cells.set(ARRIVAL, U256::from(earliest))?;
                    has_arrived = true;
                }
            }
        }
        Ok(has_arrived)
    }

    /// Returns the outcome for the slots that have ended by the arrival, and by `time` in Unix seconds.
    pub(super) fn outcome(&mut self, time: u64) -> Result<Outcome> {
        let (terms, arrival) = (self.terms, self.arrival()?);
        // Slots from this one on do not count, but the first of them that has a reading bounds the last one that does.
        let end = self.slot_of(arrival.unwrap_or(terms.endTime).min(time)).unwrap_or_default();
        let mut filled = Vec::new();
        for index in 0..=terms.slots().saturating_add(1) {
            if let Some(slot) = self.slot(index)? {
                filled.push((index, slot));
                if index >= end {
                    break;
                }
            }
        }
        let (mut exposed, mut gaps) = (0u64, end.saturating_sub(1));
        for (position, (_, slot)) in filled.iter().enumerate().filter(|(_, (index, _))| (1..end).contains(index)) {
            let neighbor = |step| Some(filled.get(position.checked_add_signed(step)?)?.1);
            let is_known = match neighbor(-1).zip(neighbor(1)) {
                _ if slot.is_exposed || terms.key.is_empty() => true,
                Some((before, after)) => self.has_all(before.last.min(slot.first)..=after.first.max(slot.last))?,
                None => false,
            };
            exposed = exposed.saturating_add(slot.is_exposed.into());
            gaps = gaps.saturating_sub(is_known.into());
        }
        let seconds = |slots: u64| slots.saturating_mul(terms.interval.into());
        Ok(Outcome { exposedSeconds: seconds(exposed), gapSeconds: seconds(gaps), arrivalTime: arrival.unwrap_or(0) })
    }

    fn slot_of(&self, time: u64) -> Option<u64> {
        let index = time.checked_sub(self.terms.lead_time())?.checked_div(self.terms.interval.into())?;
        (index <= self.terms.slots().saturating_add(1)).then_some(index)
    }

    fn arrival(&mut self) -> Result<Option<u64>> {
        Ok(Some(self.cells.get(ARRIVAL)?.saturating_to()).filter(|time: &u64| *time != 0))
    }

    fn slot(&mut self, index: u64) -> Result<Option<Slot>> {
        let [is_filled, is_exposed, first, last] = unpack(SLOT_BITS, self.cells.get(SLOTS.saturating_add(index))?);
        Ok((is_filled != 0).then_some(Slot { is_exposed: is_exposed != 0, first, last }))
    }

    fn mark(&mut self, index: u64, sequence: u64, is_exposed: bool) -> Result<()> {
        let known = self.slot(index)?.unwrap_or(Slot { is_exposed, first: sequence, last: sequence });
        let fields = [1, (known.is_exposed || is_exposed).into(), known.first.min(sequence), known.last.max(sequence)];
        self.cells.set(SLOTS.saturating_add(index), pack(SLOT_BITS, fields))
    }

    fn receive(&mut self, sequence: u64) -> Result<()> {
        let index = SEQUENCES.saturating_add(sequence >> 8);
        let word = self.cells.get(index)?;
        self.cells.set(index, word | U256::ONE.wrapping_shl(bit_of(sequence)))
    }

    /// Returns whether all of these messages were received. The limit keeps the outcome readable in one transaction.
    fn has_all(&mut self, sequences: RangeInclusive<u64>) -> Result<bool> {
        let (first, last) = sequences.into_inner();
        let total = last.saturating_sub(first).saturating_mul(self.terms.slots());
        if total > self.rules.limits.measured_messages_max {
            return Ok(false);
        }
        for index in first >> 8..=last >> 8 {
            let from = if index == first >> 8 { bit_of(first) } else { 0 };
            let through = if index == last >> 8 { bit_of(last) } else { 255 };
            let wanted = U256::MAX.wrapping_shl(from) & !U256::MAX.wrapping_shl(through).wrapping_shl(1);
            if self.cells.get(SEQUENCES.saturating_add(index))? & wanted != wanted {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

fn bit_of(sequence: u64) -> usize {
    sequence.to_le_bytes()[0].into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use ValueKind::{Number, Position};
    use alloy_primitives::I256;
    use std::collections::BTreeMap;

    const MEASURED: B256 = B256::repeat_byte(1);
    const OTHER: B256 = B256::repeat_byte(2);

    fn reading(property: B256, kind: ValueKind, value: u64, second: u64) -> Observation {
        Observation {
            subject: B256::ZERO,
            property,
            kind,
            number: I256::unchecked_from(value),
            exponent: 0,
            data: Vec::new(),
            unit: String::new(),
            time_ms: second * 1_000,
            time_source: TimeSource::Message,
        }
    }

    /// Returns the outcome of signed messages with these sequence numbers, for three slots from second 100 to 130.
    fn outcome(messages: impl IntoIterator<Item = (u64, Observation)>) -> Outcome {
        let terms = MeasurementTerms {
            key: vec![1_u8].into(),
            destination: vec![I256::ZERO],
            radiusMeters: 100,
            startTime: 100,
            endTime: 130,
            interval: 10,
            ..MeasurementTerms::at_most(MEASURED, I256::unchecked_from(8))
        };
        let mut cells = BTreeMap::<u64, U256>::new();
        let mut tally = Tally { terms: &terms, rules: Rules::LATEST, cells: &mut cells };
        for (sequence, observation) in messages {
            let (sequence, time) = (Some(sequence), EventTime::message(observation.time_ms));
            tally.add(Report { sequence, time, mapping: B256::ZERO, observations: &[observation] }).unwrap();
        }
        tally.outcome(u64::MAX).unwrap()
    }

    #[test]
    fn the_arrival_is_the_earliest_position_at_the_destination_within_the_period() {
        for (seconds, arrival) in [([99, 130], 0), ([100, 129], 100), ([129, 100], 100), ([99, 129], 129)] {
            let messages = seconds.map(|second| (second, reading(OTHER, Position, 0, second)));
            assert_eq!(outcome(messages).arrivalTime, arrival, "{seconds:?}");
        }
    }

    #[test]
    fn a_number_of_another_property_counts_for_nothing() {
        assert_eq!(outcome([(1, reading(OTHER, Number, 9, 110))]), Outcome { gapSeconds: 30, ..Outcome::default() });
    }

    #[test]
    fn a_missing_message_is_a_gap_in_the_slots_that_it_could_belong_to() {
        let seconds = [95, 105, 111, 115, 119, 125, 135];
        for first in [0_u64, 1 << 40] {
            for (missing, gap) in [(None, 0), (Some(115), 10), (Some(111), 20), (Some(119), 20)] {
                let received = (first..).zip(seconds).filter(|(_, second)| Some(*second) != missing);
                let messages = received.map(|(sequence, second)| (sequence, reading(MEASURED, Number, 4, second)));
                assert_eq!(outcome(messages).gapSeconds, gap, "from {first} without {missing:?}");
            }
        }
    }
}
