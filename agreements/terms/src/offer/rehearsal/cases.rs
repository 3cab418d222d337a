//! Runs the terms of one item on invented readings. Drafts take their default limits from the same cases.
use super::{custom, invented, schedule::Schedule};
use crate::{
    offer::{
        At, OfferError,
        calendar::{DAY, utc_offsets},
        invalid,
    },
    parameters::{ParameterValue, Scales, Schema, TemplateKind, count_decimals, int, list, text},
    say,
};
use alloy_primitives::Bytes;
use pervade_billing::{Bill, Carry, Input, Period, Terms};
use pervade_readings::series::Reading;
use pervade_rpc_types::{Part, Sentence, sentence};
use pervade_semantics::ValueKind;
use serde_json::Value;
use std::ops::RangeInclusive;

/// The highest tolerance that needs no override, in basis points of the price.
pub(crate) const TOLERANCE_POINTS_MAX: u16 = 500;

/// Fails if the work has taken too long.
pub(crate) type Timer<'a> = &'a dyn Fn() -> Result<(), OfferError>;

/// Returns some basis points of an amount, rounded toward zero.
pub(crate) fn fraction(amount: i128, points: u16) -> i128 {
    let points = i128::from(points.min(10_000));
    amount / 10_000 * points + amount % 10_000 * points / 10_000
}

/// Returns the amount to which a tolerance is compared: a price, but no more than the limits of an item allow.
pub(crate) fn within(price: i128, lowest: i128, highest: i128) -> i128 {
    price.min(lowest.saturating_abs().max(highest.saturating_abs()))
}

/// Returns whether a register of the template `metered` has more than one price.
pub(crate) fn varies(register: &Value) -> bool {
    list(&register["prices"]).len() > 1 || int(&register["spotFactor"]) > 0
}

/// The terms of one item, with parameters and sources that fit them.
pub(crate) struct Cases<'a> {
    pub(crate) terms: &'a Terms,
    pub(crate) schema: &'a Schema,
    pub(crate) scales: Scales<'a>,
    pub(crate) raw: Value,
    pub(crate) values: Vec<ParameterValue>,
    pub(crate) timer: Timer<'a>,
    parameters: Bytes,
    utc_offsets: Vec<(u64, i32)>,
    pub(crate) boundaries: &'a [u64],
}

/// Invented readings, and what the terms make of them.
#[derive(Clone)]
pub(crate) struct Case {
    pub description: Sentence,
    pub input: Input,
    /// The bill without the limits of the offer.
    pub bill: Bill,
}

/// A perfect and a bad period.
pub(crate) struct Invented {
    pub(crate) perfect: Case,
    pub(crate) bad: Case,
    pub(crate) schedule: Schedule,
    /// What the item usually costs per period.
    pub(crate) price: i128,
    /// The failure of custom terms on other invented readings.
    pub(crate) failure: Option<Sentence>,
}

impl Invented {
    /// Returns whether the `amounts` of silent periods can be all that custom terms bill.
    ///
    /// Terms that count events bill nothing without readings, and the invented ones may have no event either.
    pub(crate) fn is_bounded_by(&self, amounts: &RangeInclusive<i128>) -> bool {
        // A period that is cut short can bill less.
        let amounts = (*amounts.start()).min(0)..=(*amounts.end()).max(0);
        amounts != (0..=0) && [&self.perfect, &self.bad].iter().all(|it| amounts.contains(&it.bill.amount.estimate))
    }
}

impl<'a> Cases<'a> {
    /// Checks the parameters and the sources. There must be at least two ascending `boundaries`.
    pub(crate) fn new(
        terms: &'a Terms,
        schema: &'a Schema,
        parameters: &Bytes,
        scales: Scales<'a>,
        boundaries: &'a [u64],
        timer: Timer<'a>,
    ) -> Result<Self, OfferError> {
        let raw = schema.decode(parameters).ok_or("they are not what the ABI of `check` describes").at("parameters")?;
        schema.check(terms, parameters).at("parameters")?;
        let values = schema.values(&raw, scales);
        let parameters = parameters.clone();
        let utc_offsets = utc_offsets(scales.zone, boundaries).iter().map(|it| (it.from, it.offset)).collect();
        let cases = Self { terms, schema, scales, raw, values, timer, parameters, utc_offsets, boundaries };
        if let Some(kind) = schema.kind {
            cases.check_template(kind)?;
        }
        let readings = cases.expected_readings();
        let limit = terms.rules().terms.readings_max as u64;
        if schema.kind.is_some() && readings > limit {
            let reason = sentence!(
                "at two thirds of {}, an item has {} readings, but the limit is {}; use periods of at most {}, or let \
                 the devices report less often and raise {}",
                Part::field("maxStepSeconds"),
                say::count(readings),
                say::count(limit),
                cases.fitting_period(readings),
                Part::field("maxStepSeconds")
            );
            return Err(invalid("period", reason));
        }
        Ok(cases)
    }

    /// Terms see bare integers, so nothing else keeps a template from billing Wh as kWh, or humidity as a temperature.
    fn check_template(&self, kind: TemplateKind) -> Result<(), OfferError> {
        let is_huge = |it: &&ParameterValue| it.number.is_some_and(|number| number.unsigned_abs() >> 120 > 0);
        if let Some(value) = self.values.iter().find(is_huge) {
            return Err(invalid(&format!("parameters.{}", value.key), "the value must be below 2^120"));
        }
        let unit = text(&self.raw["unit"]);
        let counts = int(&self.raw["countsPerUnit"]);
        for (index, it) in self.scales.sources.iter().enumerate() {
            let is_number = it.kind == ValueKind::Number;
            let is_text = matches!(it.kind, ValueKind::Text | ValueKind::Bytes);
            let (fits, needed) = match kind {
                TemplateKind::ColdChain if self.is_accuracy(index) => {
                    (is_number && it.unit == "m" && it.exponent == 0, "the accuracy of the positions in whole meters")
                }
                TemplateKind::ColdChain if index > 0 => (
                    is_number && it.unit == "Cel" && it.exponent == -2,
                    "a temperature in hundredths of a degree Celsius; give the device a mapping with such a model, for \
                     example urn:pervade:model:cold-chain:1",
                ),
                TemplateKind::ColdChain if text(&self.raw["handover"]).is_empty() => {
                    (it.kind == ValueKind::Position, "a position, unless there is a handover text")
                }
                TemplateKind::ColdChain | TemplateKind::Availability => (is_text, "a text"),
                _ if self.counter(index).is_none() => (is_number && !it.is_counter, "a published price"),
                _ if self.is_sessions(index) && it.is_counter => (false, "the quantity of a session, and no counter"),
                _ => (
                    is_number && count_decimals(it, unit).map(|places| 10i128.pow(places)) == Some(counts),
                    "a counter of which countsPerUnit steps make one billed unit",
                ),
            };
            if !fits {
                return Err(invalid(&format!("sources[{index}]"), format!("the terms need {needed}")));
            }
        }
        Ok(())
    }

    /// Returns a template's assumptions about the counter at an index of the sources.
    pub(crate) fn counter(&self, source: usize) -> Option<&Value> {
        match self.schema.kind? {
            TemplateKind::Metered => list(&self.raw["registers"]).get(source).map(|it| &it["counter"]),
            TemplateKind::IndexInsurance => Some(&self.raw["gauge"]),
            _ => None,
        }
    }

    /// Returns the largest increase per hour of a template's counter, or zero for another source.
    pub(crate) fn rating(&self, source: usize) -> i128 {
        self.counter(source).map_or(0, |it| int(&it["maxPerHour"]))
    }

    /// Returns whether a source has the published prices of the template `metered`.
    pub(crate) fn is_published(&self, source: usize) -> bool {
        self.schema.kind == Some(TemplateKind::Metered) && self.counter(source).is_none()
    }

    pub(crate) fn is_sessions(&self, source: usize) -> bool {
        self.raw["registers"][source]["isSessions"].as_bool() == Some(true)
    }

    /// Returns whether a template's counter is declared to return to zero.
    pub(crate) fn restarts(&self, source: usize) -> bool {
        !self.restart_schedule(source).is_empty()
    }

    pub(crate) fn restart_schedule(&self, source: usize) -> &[Value] {
        list(self.raw.get("restarts").unwrap_or(&self.raw["registers"][source]["restarts"]))
    }

    /// Returns whether a source is the accuracy of a shipment's positions.
    pub(crate) fn is_accuracy(&self, source: usize) -> bool {
        let is_shipment = self.schema.kind == Some(TemplateKind::ColdChain);
        is_shipment && self.raw["hasAccuracy"] == true && source + 1 == self.scales.sources.len()
    }

    /// Returns the integer parameters that have a name, in any struct.
    pub(crate) fn numbers(&self, name: &str) -> Vec<i128> {
        self.values.iter().filter(|it| it.key.rsplit('.').next() == Some(name)).filter_map(|it| it.number).collect()
    }

    /// Returns the longest regular time between a source's readings, or `None` if it reports events.
    pub(crate) fn max_step(&self, source: usize) -> Option<u64> {
        let seconds = match (self.schema.kind, self.counter(source)) {
            (Some(TemplateKind::ColdChain), _) if source == 0 && !text(&self.raw["handover"]).is_empty() => {
                return None;
            }
            (_, Some(_)) if self.is_sessions(source) => return None,
            (_, Some(counter)) => int(&counter["maxStepSeconds"]),
            (Some(TemplateKind::Metered), None) => int(&self.raw["spotSeconds"]),
            _ => self.numbers("maxStepSeconds").into_iter().min()?,
        };
        Some(seconds.clamp(1, u32::MAX.into()) as u64)
    }

    /// Like [`Self::max_step`], for a source that must report. An accuracy is optional.
    pub(crate) fn regular_step(&self, source: usize) -> Option<u64> {
        self.max_step(source).filter(|_| !self.is_accuracy(source))
    }

    pub(crate) fn longest_step(&self) -> u64 {
        (0..self.scales.sources.len()).filter_map(|source| self.max_step(source)).max().unwrap_or(0)
    }

    pub(crate) fn longest_period(&self) -> u64 {
        self.boundaries.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or(0)
    }

    /// Returns the readings per period of devices whose interval is two thirds of the longest regular one.
    pub(crate) fn expected_readings(&self) -> u64 {
        let readings = |source| self.max_step(source).map_or(1_000, |step| self.longest_period() * 3 / 2 / step + 1);
        (0..self.scales.sources.len()).map(readings).sum()
    }

    /// Returns the longest period that terms can bill, in words, if the offer's longest one has some readings.
    pub(crate) fn fitting_period(&self, readings: u64) -> Sentence {
        let readings_max = self.terms.rules().terms.readings_max as u64;
        let seconds = self.longest_period().saturating_mul(readings_max) / readings.max(1);
        say::duration(if seconds >= DAY { seconds / DAY * DAY } else { seconds })
    }

    pub(crate) fn first_period(&self) -> Period {
        let start = self.boundaries[0];
        let end = self.boundaries[1];
        Period { index: 0, start, end, is_last: true, seconds: end - start }
    }

    pub(crate) fn input(&self, period: Period, series: Vec<Vec<Reading>>) -> Input {
        let parameters = self.parameters.clone();
        Input { parameters, utc_offsets: self.utc_offsets.clone(), period, series, ..Input::default() }
    }

    pub(crate) fn run(&self, description: Sentence, input: Input) -> Result<Case, OfferError> {
        (self.timer)()?;
        match self.terms.evaluate(&input) {
            Ok(bill) => Ok(Case { description, input, bill }),
            Err(failure) => {
                Err(invalid("terms", sentence!("{}. The case was: {}", say::text(&failure.to_string()), description)))
            }
        }
    }

    /// Returns the input of a period without readings.
    pub(crate) fn silent(&self, period: Period) -> Input {
        self.input(period, vec![Vec::new(); self.scales.sources.len()])
    }

    /// Returns the amounts that any period can have, because a silent one leaves all of them open.
    pub(crate) fn possible(&self) -> Result<RangeInclusive<i128>, OfferError> {
        let mut least = i128::MAX;
        let mut most = i128::MIN;
        let mut carry = Carry::default();
        for (pair, index) in self.boundaries.windows(2).zip(0..) {
            let mut run = |is_last| {
                let period = Period { index, start: pair[0], end: pair[1], is_last, seconds: pair[1] - pair[0] };
                let input = self.silent(period);
                let description = sentence!("No reading arrives until the end of period {}.", index + 1);
                let bill = self.run(description, Input { carry: carry.clone(), ..input })?.bill;
                least = least.min(bill.amount.least);
                most = most.max(bill.amount.most);
                Ok::<_, OfferError>(bill)
            };
            // Either party can make any period the last.
            let last = run(true)?;
            if self.schema.kind.is_none() && self.boundaries.last() != pair.last() {
                let bill = run(false)?;
                if bill.completed_at.is_some() {
                    break;
                }
                // Deferred time brings the limits of its own period along, so it must not raise those of the next.
                carry.data = if bill.deferred_seconds == 0 { bill.carry } else { last.carry };
            }
        }
        Ok(least..=most)
    }

    /// Invents a perfect and a bad period of up to `readings_max` readings, which resemble the `recent` series.
    pub(crate) fn invent(&self, recent: &[Vec<Reading>], readings_max: u64) -> Result<Invented, OfferError> {
        let schedule = Schedule::new(self, recent, readings_max);
        match self.schema.kind {
            Some(kind) => invented::invent(self, kind, recent, schedule),
            None => custom::invent(self, recent, schedule),
        }
    }

    /// Returns the same price as [`Self::invent`] with little work, or zero for custom terms.
    pub(crate) fn template_price(&self, recent: &[Vec<Reading>]) -> Result<i128, OfferError> {
        self.schema.kind.map_or(Ok(0), |kind| invented::price(self, kind, recent))
    }
}

/// Returns a counter's mean increase per hour, if it has increased.
pub(crate) fn hourly_rate(readings: &[Reading]) -> Option<i128> {
    let first = readings.first()?;
    let last = readings.last()?;
    let increase = last.value.checked_sub(first.value)?.checked_mul(3_600)?;
    increase.checked_div(last.time.checked_sub(first.time)?.into()).filter(|rate| *rate > 0)
}
