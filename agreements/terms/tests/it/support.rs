//! Agreements with the default terms, and the messages of their devices. Amounts are in cents.
use alloy_primitives::{B256, U256};
use pervade_billing::{Carry, Evidence, Input, Limits, Period, Terms};
use pervade_contracts::agreements::{Item, ParameterChange, UtcOffset};
use pervade_readings::series::{self, Message, Sample, Segment};
use pervade_semantics::TimeSource;
use pervade_terms::offer;
use serde_json::{Value, json};
use std::ops::RangeInclusive;

pub const HOUR: u64 = 3_600;
pub const DAY: u64 = 24 * HOUR;
/// The start of October 1, 2026 in Berlin.
pub const START: u64 = 1_790_805_600;
/// The time at which Berlin's clocks go back.
pub const WINTER: u64 = 1_792_890_000;

pub fn message(sequence: u64, time: u64, value: i128) -> Message {
    let time_ms = time * 1_000;
    let samples = [Sample { time_ms, time_source: TimeSource::Payload, value: Some(value) }].into();
    Message { sequence: Some(sequence), time_ms, samples, ..Message::default() }
}

pub fn regular(times: RangeInclusive<u64>, step: u64, value: impl Fn(u64) -> i128) -> Vec<Message> {
    times.step_by(step as usize).zip(0..).map(|(time, sequence)| message(sequence, time, value(time))).collect()
}

/// Returns the position of a truck that drives to the example's destination at 20 m/s.
pub fn approaching(seconds_left: u64) -> i128 {
    series::position(525_200_000 - 1_800 * seconds_left.cast_signed(), 134_050_000)
}

/// Returns the positions and temperatures of a trip of 20 hours. `temperature` takes the seconds since the start.
pub fn trip(temperature: impl Fn(u64) -> i128) -> Vec<Vec<Message>> {
    // Each fix has a little noise, as that of a real tracker does.
    let fix = |time: u64| approaching((START + 20 * HOUR).saturating_sub(time)) + i128::from(time / 300 % 4);
    let positions = regular(START..=START + DAY, 300, fix);
    vec![positions, regular(START..=START + DAY, 300, |time| temperature(time - START))]
}

pub struct Agreement {
    pub terms: Terms,
    pub limits: Limits,
    pub boundaries: Vec<u64>,
    pub most_hidden: i128,
    pub item: Item,
    margin: u64,
}

impl Agreement {
    /// Returns a template's example offer for one period from [`START`], after an edit.
    pub fn example(name: &str, edit: impl FnOnce(&mut Value)) -> Self {
        let mut file: Value = serde_json::from_str(offer::example(name).unwrap()).unwrap();
        file["start"] = json!("2026-10-01T00:00:00+02:00");
        file["periods"] = json!(1);
        edit(&mut file);
        let item = offer::OfflineItem::new(&serde_json::from_value(file).unwrap(), START).unwrap();
        let offer::OfflineItem { terms, limits, boundaries, parameters, margin, most_hidden, utc_offsets, .. } = item;
        let offsets = utc_offsets.into_iter().map(|(from, offset)| UtcOffset { from, offset });
        let item = Item { parameters, utcOffsets: offsets.collect(), ..Item::default() };
        Self { terms, limits, boundaries, item, margin, most_hidden }
    }

    /// Returns the example shipment as release 0.4.0 offered it, which forgives 45 minutes.
    pub fn released_shipment() -> Self {
        let mut agreement = Self::example("cold-chain", |file| file["parameters"]["forgivenSeconds"] = json!("45m"));
        let code = include_str!("../../../../protocol/billing/tests/corpus/terms/cold-chain.hex");
        agreement.terms = Terms::new(code.trim().parse().unwrap(), agreement.terms.rules());
        // Its parameters lack the word for `forgivenLossPercent`, so the text of `handover` starts one word earlier.
        let mut words = Vec::from_iter(agreement.item.parameters.chunks(32).map(U256::from_be_slice));
        assert_eq!(words.remove(21), U256::from(2));
        words[12] -= U256::from(32);
        agreement.item.parameters = words.iter().flat_map(U256::to_be_bytes::<32>).collect();
        agreement
    }

    /// Applies the parameters of another agreement after a time.
    pub fn change_at(&mut self, time: u64, other: &Self) {
        self.item.parameterChanges.push(ParameterChange { time, parameters: other.item.parameters.clone() });
    }

    /// Returns daily bills for one register, without a standing charge.
    pub fn metered(prices: Value, days: u32, edit: impl FnOnce(&mut Value)) -> Self {
        Self::example("metered", |file| {
            file["period"] = json!("1 day");
            file["periods"] = json!(days);
            file["parameters"]["standingCharge"] = json!("0");
            file["parameters"]["registers"][0]["prices"] = prices;
            edit(file);
        })
    }

    pub fn bill(&self, index: usize, carry: &Carry, sources: &[Vec<Segment>]) -> Evidence {
        let start = self.boundaries[index];
        let end = self.boundaries[index + 1];
        let is_last = index + 2 == self.boundaries.len();
        let period = Period { index: index as u64, start, end, is_last, seconds: end - start };
        let mut input = Input::new(&self.item, period, carry.clone());
        let window = input.window(self.margin);
        input.series = sources.iter().map(|it| series::build(it, window, self.terms.rules()).readings).collect();
        let evidence = Evidence::new(&self.terms, B256::ZERO, self.limits, input);
        assert_eq!(evidence.failure, None);
        evidence
    }

    /// Bills all periods from the same messages.
    pub fn bills(&self, sources: &[Vec<Message>]) -> Vec<Evidence> {
        let sources = Vec::from_iter(sources.iter().cloned().map(device));
        let mut bills = Vec::new();
        for index in 0..self.boundaries.len() - 1 {
            bills.push(self.bill(index, &bills.last().map(Evidence::next).unwrap_or_default(), &sources));
        }
        bills
    }

    /// Returns the amounts due and held in all periods.
    pub fn pay(&self, sources: &[Vec<Message>]) -> (i128, i128) {
        total(&self.bills(sources))
    }
}

pub fn device(messages: Vec<Message>) -> Vec<Segment> {
    vec![Segment { messages, ..Segment::default() }]
}

pub fn total(bills: &[Evidence]) -> (i128, i128) {
    bills.iter().map(Evidence::split).fold((0, 0), |(due, held), it| (due + it.due, held + it.held.cast_signed()))
}

/// Returns what the bills pay in all if no one decides their held amounts.
pub fn paid_by_default(bills: &[Evidence]) -> i128 {
    bills.iter().map(|it| it.split().paid_by_default()).sum()
}
