//! [`Curve`]: the readings of a counter that are accepted, and the increases between them.
use super::{Counter, Quality, Reading, Register, Series, Tariff};
use std::{collections::BTreeSet, ops::Range};

/// The maximum number of consecutive dips and spikes that one span passes over.
const OUTLIERS_MAX: usize = 3;

/// A plausible increase between two readings.
#[derive(Debug, Clone, Copy)]
pub(super) struct Span {
    from: u64,
    to: u64,
    /// The value at the start, unless an increase was cut at an end of a period.
    value: Option<u64>,
    increase: u64,
}

impl Span {
    pub(super) const fn seconds(&self) -> u64 {
        self.to.saturating_sub(self.from)
    }

    /// Returns whether the span has only the least share of an increase across an end of a period.
    pub(super) const fn is_least_share(&self) -> bool {
        self.value.is_none()
    }

    /// Returns the part of a period that the span covers.
    pub(super) fn clip(&self, period: &Range<u64>) -> Range<u64> {
        self.from.max(period.start)..self.to.min(period.end)
    }

    /// Returns whether this is a gap across the start or the end of a period.
    const fn hides_edge(&self, period: &Range<u64>, max_gap: u64) -> bool {
        self.seconds() > max_gap && self.increase != 0 && self.exceeds(period)
    }

    const fn exceeds(&self, period: &Range<u64>) -> bool {
        self.from < period.start || self.to > period.end
    }

    /// Returns a period's share of the increase. The shares of consecutive periods add up exactly.
    pub(super) fn share(&self, period: &Range<u64>) -> u128 {
        let until = |time: u64| {
            if time >= self.to {
                return u128::from(self.increase);
            }
            let product = u128::from(self.increase).saturating_mul(time.saturating_sub(self.from).into());
            product.checked_div(self.seconds().into()).unwrap_or_default()
        };
        until(period.end).saturating_sub(until(period.start))
    }
}

/// The increase of a counter in a period.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Consumption {
    /// The increase. If it is doubtful, this is the part that is known.
    pub quantity: u128,
    /// The reliability of the quantity.
    pub quality: Quality,
}

/// The validated history of a counter.
#[derive(Debug, Clone, Default)]
pub struct Curve {
    /// The spans in the order of time. They do not overlap.
    spans: Vec<Span>,
    rejected: Vec<Reading>,
}

impl Curve {
    /// Returns the consumption in a period. It is an estimate if the readings around either end are more than `max_gap`
    /// seconds apart, or if it includes a pinned meter's share of an increase across an end of a billed period.
    pub fn consumption(&self, period: Range<u64>, max_gap: u64) -> Consumption {
        let (mut sum, mut known_until) = (Consumption::default(), period.start);
        for span in self.spans_in(&period) {
            sum.quantity = sum.quantity.saturating_add(span.share(&period));
            if span.hides_edge(&period, max_gap) || span.is_least_share() {
                sum.quality = Quality::Estimated;
            }
            if span.from <= known_until {
                known_until = span.to;
            }
        }
        if known_until < period.end {
            sum.quality = Quality::Doubtful;
        }
        sum
    }

    /// Returns the readings that agree with none of their neighbors, in the order of time.
    pub fn rejected(&self) -> &[Reading] {
        &self.rejected
    }

    pub(super) fn spans_in(&self, period: &Range<u64>) -> &[Span] {
        let first = self.spans.partition_point(|span| span.to <= period.start);
        let end = self.spans.partition_point(|span| span.from < period.end || span.to <= period.end);
        self.spans.get(first..end).unwrap_or_default()
    }
}

impl Tariff {
    /// Returns the spans that a total counts in a summarized series.
    pub(super) fn billed(&self, register: &Register, series: &Series) -> Curve {
        let (mut curve, period) = (register.counter.curve(series), self.period());
        // Dividing a gap between two periods would let the owner choose the tariff that applies.
        curve.spans.retain(|span| !span.hides_edge(&period, self.max_gap));
        // The owner can show each period other readings, so shares in proportion to time could add up to too much.
        for span in curve.spans.iter_mut().filter(|span| span.exceeds(&period) && series.is_pinned_at(span.from)) {
            let Range { start: from, end: to } = span.clip(&period);
            if from < to {
                let increase = self.least_share(register, &(span.from..span.to), span.increase);
                *span = Span { from, to, value: span.value.filter(|_| span.increase == 0), increase };
            }
        }
        curve
    }

    /// Returns the curve by which a total bills `series`, in more detail. The other `readings` only divide the increases
    /// inside of a window, so the consumption of each window and of the period is exactly what the total counts.
    pub fn curve(&self, register: &Register, series: &Series, readings: &[Reading]) -> Curve {
        let (kept, counter) = (self.summarize(series), &register.counter);
        let all = Series { readings: readings.to_vec(), exchanges: series.exchanges.clone(), ..*series };
        let (billed, outliers) = (self.billed(register, &kept), BTreeSet::from_iter(counter.curve(&all).rejected));
        let (mut spans, mut unused) = (Vec::new(), BTreeSet::from_iter(all.readings));
        for mut span in billed.spans {
            let next = self.boundaries.get(self.boundaries.partition_point(|boundary| *boundary <= span.from));
            let end = if next.is_some_and(|boundary| *boundary >= span.to) { span.to } else { span.from };
            let later = unused.range(Reading { time: span.from.saturating_add(1), value: 0 }..).copied();
            for reading in Vec::from_iter(later.take_while(|it| it.time < end).filter(|it| !outliers.contains(it))) {
                if let Some(value) = span.value
                    && let Some(increase) = counter.increase(Reading { time: span.from, value }, reading)
                    && let Some(rest) = span.increase.checked_sub(increase)
                {
                    spans.push(Span { to: reading.time, increase, ..span });
                    span = Span { from: reading.time, to: span.to, value: Some(reading.value), increase: rest };
                    unused.remove(&reading);
                }
            }
            spans.push(span);
        }
        let (mut accepted, rejected) = (BTreeSet::from_iter(kept.readings), BTreeSet::from_iter(billed.rejected));
        accepted.retain(|reading| !rejected.contains(reading));
        Curve { spans, rejected: unused.difference(&accepted).copied().collect() }
    }
}

/// The best choice of spans up to one reading.
#[derive(Clone, Copy, Default)]
struct Choice {
    /// The seconds that the spans cover, and their number.
    score: (u64, u64),
    /// The reading whose choice this one extends.
    previous: Option<usize>,
    /// The span from that reading. There is none across an unexplained jump.
    span: Option<Span>,
}

impl Counter {
    /// Validates a series. Each meter between two exchanges is judged separately.
    pub fn curve(&self, series: &Series) -> Curve {
        let Series { mut readings, mut exchanges, .. } = series.clone();
        readings.sort_unstable();
        readings.dedup();
        exchanges.sort_by_key(|exchange| exchange.time);
        let (mut curve, mut segment, mut rest) = (Curve::default(), Vec::new(), readings.into_iter().peekable());
        for exchange in exchanges {
            let time = exchange.time;
            // A reading at the very time of the exchange could be from either meter.
            let earlier = std::iter::from_fn(|| rest.next_if(|reading| reading.time <= time));
            segment.extend(earlier.filter(|reading| reading.time < time));
            segment.push(Reading { time, value: exchange.last });
            self.extend(&mut curve, &segment);
            segment = vec![Reading { time, value: exchange.first }];
        }
        segment.extend(rest);
        self.extend(&mut curve, &segment);
        curve
    }

    /// Adds the plausible spans of one meter that cover the most time, and of those the ones with the most readings.
    fn extend(&self, curve: &mut Curve, segment: &[Reading]) {
        let readings = self.without_dropouts(segment);
        let (mut choices, mut jump) = (Vec::<Choice>::with_capacity(readings.len()), Choice::default());
        for index in 0..readings.len() {
            let mut best = jump;
            // The earliest predecessor wins a tie, so that a dip does not become the baseline.
            for from in (0..index).rev().take(OUTLIERS_MAX + 1) {
                let Some(span) = self.span(&readings[from..=index]) else { continue };
                let (seconds, count) = choices[from].score;
                let score = (seconds.saturating_add(span.seconds()), count.saturating_add(1));
                if score >= best.score {
                    best = Choice { score, previous: Some(from), span: Some(span) };
                }
            }
            if best.score > jump.score {
                jump = Choice { score: best.score, previous: Some(index), span: None };
            }
            choices.push(best);
        }
        let mut accepted: Vec<_> = std::iter::successors(jump.previous, |index| choices[*index].previous).collect();
        accepted.reverse();
        curve.spans.extend(accepted.iter().filter_map(|index| choices[*index].span));
        let is_rejected =
            |reading: &&Reading| accepted.binary_search_by_key(*reading, |index| readings[*index]).is_err();
        curve.rejected.extend(segment.iter().filter(is_rejected));
    }

    /// Returns the span from the first reading to the last, if it is plausible and all others are dips or spikes.
    /// Passing over a value that lies on the way would spread a jump over enough time to make it plausible.
    fn span(&self, readings: &[Reading]) -> Option<Span> {
        let [first, skipped @ .., last] = readings else { return None };
        let increase = self.increase(*first, *last)?;
        let is_outlier = |reading: &Reading| self.distance(first.value, reading.value).is_none_or(|it| it > increase);
        skipped.iter().all(is_outlier).then_some(Span {
            from: first.time,
            to: last.time,
            value: Some(first.value),
            increase,
        })
    }

    /// Removes each run of zeros, however long, after which the counter continues where it was.
    fn without_dropouts(&self, readings: &[Reading]) -> Vec<Reading> {
        let mut kept = Vec::with_capacity(readings.len());
        let mut runs = readings.chunk_by(|left, right| (left.value == 0) == (right.value == 0)).peekable();
        let follows = |from: &Reading, to: &Reading| self.increase(*from, *to).is_some();
        while let Some(run) = runs.next() {
            let is_dropout = match (kept.as_slice(), run, runs.peek()) {
                ([earlier @ .., before], [zero @ Reading { value: 0, .. }, ..], Some([after, ..])) => {
                    let is_spike = earlier.last().is_some_and(|earlier| !follows(earlier, before));
                    !is_spike && follows(before, after) && !(follows(before, zero) && follows(zero, after))
                }
                _ => false,
            };
            if !is_dropout {
                kept.extend_from_slice(run);
            }
        }
        kept
    }
}
