//! [`Curve`]: the readings of a counter that are accepted, and the increases between them.
use super::{Counter, Quality, Reading, Series};
use std::ops::Range;

/// The maximum number of consecutive dips and spikes that one span passes over.
const OUTLIERS_MAX: usize = 3;

/// A plausible increase between two readings.
#[derive(Debug, Clone, Copy)]
struct Span {
    from: u64,
    to: u64,
    increase: u64,
    /// Whether the readings in between keep counting after a single break, so that the increase may be greater. A meter
    /// does that if a power cut returns it to a saved value, but so does a gateway that repeats old values.
    may_have_fallen: bool,
}

impl Span {
    const fn seconds(&self) -> u64 {
        self.to.saturating_sub(self.from)
    }

    /// Returns whether this is a gap across the start or the end of a period.
    const fn hides_edge(&self, period: &Range<u64>, max_gap: u64) -> bool {
        self.seconds() > max_gap && self.increase != 0 && (self.from < period.start || self.to > period.end)
    }

    /// Returns a period's share of the increase. The shares of consecutive periods add up exactly.
    fn share(&self, period: &Range<u64>) -> u128 {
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
    /// seconds apart.
    pub fn consumption(&self, period: Range<u64>, max_gap: u64) -> Consumption {
        let (mut sum, mut known_until) = (Consumption::default(), period.start);
        for span in self.spans_in(&period) {
            sum.quantity = sum.quantity.saturating_add(span.share(&period));
            if span.hides_edge(&period, max_gap) {
                sum.quality = Quality::Estimated;
            }
            if span.from <= known_until && !span.may_have_fallen {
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

    fn spans_in(&self, period: &Range<u64>) -> &[Span] {
        let first = self.spans.partition_point(|span| span.to <= period.start);
        let end = self.spans.partition_point(|span| span.from < period.end || span.to <= period.end);
        self.spans.get(first..end).unwrap_or_default()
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
        let Series { mut readings, mut exchanges } = series.clone();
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
        let breaks = readings.windows(2).filter(|pair| self.increase(pair[0], pair[1]).is_none());
        let keeps_counting = matches!(skipped, [early, .., late] if early.value != late.value);
        skipped.iter().all(is_outlier).then(|| Span {
            from: first.time,
            to: last.time,
            increase,
            may_have_fallen: keeps_counting && breaks.count() == 1,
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
