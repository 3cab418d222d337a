//! Rehearses terms whose meaning the review does not know. It guesses values that matter from the parameters.
use super::{
    cases::{Case, Cases, Invented, STEPS, hourly_rate, sampled},
    invented::without,
};
use crate::{
    Evidence, Input, Limits, Period, Split,
    money::{format_decimal, unit_label},
    offer::{OfferError, calendar::format_duration, invalid},
    series::{self, Reading},
};
use alloy_primitives::{B256, I256};
use pervade_semantics::ValueKind;

/// The most readings of one invented period. They bound the gas of a call, and a longer period is cut short.
const READINGS_MAX: u64 = 320;
/// The most values that are tried for a source.
const LEVELS_MAX: usize = 6;
/// The most sources that the search withholds one at a time.
const WITHHELD_SOURCES_MAX: usize = 3;

/// A steady value, or a counter's increase per hour, with its text.
type Level = (i128, String);

fn levels(cases: &Cases<'_>, source: usize, recent: &[Reading]) -> Vec<Level> {
    let property = &cases.scales.sources[source];
    let number = |value: i128| {
        let digits = format_decimal(I256::unchecked_from(value), -i32::from(property.exponent));
        let per = if property.is_counter { " per hour" } else { "" };
        (value, format!("{digits} {}", unit_label(&property.unit)).trim().to_owned() + per)
    };
    let latest = recent.last().map(|it| it.value);
    let named = latest.map(|value| (value, "its latest value".to_owned())).into_iter();
    match property.kind {
        ValueKind::Number if property.is_counter => {
            let most = cases.numbers("maxPerHour").into_iter().min().unwrap_or(1_000);
            hourly_rate(recent).into_iter().chain([0, most / 100, most / 2]).map(number).collect()
        }
        ValueKind::Number => {
            let has_limits = cases.values.iter().any(|it| cases.schema.is_limit(&it.key, source));
            let values = cases.values.iter().filter(|it| !it.is_assumption && !it.key.ends_with("Seconds"));
            let limits = values.filter(|it| !has_limits || cases.schema.is_limit(&it.key, source));
            let around = |it: i128| [1, -1].map(|sign| it.saturating_add(sign * ((it / 10).abs() + 1)));
            latest
                .into_iter()
                .chain(limits.filter_map(|it| it.number).flat_map(around))
                .chain([0])
                .map(number)
                .collect()
        }
        ValueKind::Bool => vec![(0, "false".into()), (1, "true".into())],
        ValueKind::Text | ValueKind::Bytes => {
            let texts = ["other"].into_iter().chain(cases.values.iter().filter_map(|it| it.text.as_deref()));
            named.chain(texts.map(|text| (series::text(text), format!("{text:?}")))).collect()
        }
        ValueKind::Position => {
            let places =
                [(0, 0)].into_iter().chain(cases.numbers("latitude").into_iter().zip(cases.numbers("longitude")));
            let degrees = |it: i128| format_decimal(I256::unchecked_from(it), 7);
            let level = |(north, east): (i128, i128)| {
                (series::position(north as i64, east as i64), format!("{}, {}", degrees(north), degrees(east)))
            };
            named.chain(places.map(level)).collect()
        }
    }
}

/// Tries steady readings at several values. The best for the supplier is the perfect case, and the worst the bad one.
pub(super) fn invent(cases: &Cases<'_>, recent: &[Vec<Reading>]) -> Result<Invented, OfferError> {
    let (sources, whole) = (cases.scales.sources, cases.first_period());
    let step = cases.max_step(0).unwrap_or(u64::MAX).min((whole.end - whole.start).div_ceil(STEPS));
    let length = (whole.end - whole.start).min(step * (READINGS_MAX / sources.len().max(1) as u64).max(1));
    let period = Period { end: whole.start + length, ..whole };
    let all = (0..sources.len()).map(|it| levels(cases, it, recent.get(it).map(Vec::as_slice).unwrap_or_default()));
    let all: Vec<_> = all.collect();
    let (mut tried, mut failure) = (Vec::<Case>::new(), None);
    for round in 0..all.iter().map(Vec::len).max().unwrap_or(1).min(LEVELS_MAX) {
        let (values, texts): (Vec<_>, Vec<_>) = all.iter().map(|it| it[round % it.len()].clone()).unzip();
        let series = values.into_iter().zip(sources).map(|(level, property)| {
            let value = |_, at: u64| if property.is_counter { level.saturating_mul(at.into()) / 3_600 } else { level };
            sampled(period, length.div_ceil(step), value)
        });
        let description = format!("The readings stay at {} for {}.", texts.join(" and "), format_duration(length));
        match cases.run(description, cases.input(period, series.collect())) {
            Ok(case) => tried.push(case),
            Err(OfferError::Invalid { reason, .. }) => failure = Some(reason),
            Err(error) => return Err(error),
        }
    }
    tried.sort_by_key(|it| it.bill.amount.estimate);
    let (Some(bad), Some(perfect)) = (tried.first().cloned(), tried.pop()) else {
        return Err(invalid("terms", failure.unwrap_or_default()));
    };
    let price = perfect.bill.amount.estimate.saturating_abs().max(bad.bill.amount.estimate.saturating_abs());
    Ok(Invented { perfect, bad, price, failure })
}

/// Withholds readings in several ways, and returns the most that a party is then certain to get beyond its due.
///
/// The complete period is perfect in its first and last quarter, and bad between them.
pub(super) fn largest_gain(cases: &Cases<'_>, invented: &Invented, limits: Limits) -> Result<i128, OfferError> {
    let mut complete = invented.perfect.input.clone();
    let count = complete.series.first().map_or(0, Vec::len);
    let spell = count / 4..count * 3 / 4;
    for ((series, bad), property) in
        complete.series.iter_mut().zip(&invented.bad.input.series).zip(cases.scales.sources)
    {
        if !property.is_counter {
            series[spell.clone()].copy_from_slice(&bad[spell.clone()]);
        }
    }
    let settle = |input: Input, limits: Limits| -> Result<[i128; 2], OfferError> {
        (cases.timer)()?;
        let Split { due, held } = Evidence::new(cases.terms, B256::ZERO, limits, input).split();
        Ok([due, due.saturating_add_unsigned(held)])
    };
    let [least, most] = settle(complete.clone(), Limits { tolerance: 0, ..limits })?;
    let patterns: [&dyn Fn(usize) -> bool; 8] = [
        &|_| true,
        &|at| spell.contains(&at),
        &|at| !spell.contains(&at),
        &|at| at >= spell.start,
        &|at| at < spell.end,
        &|at| at == spell.start,
        &|at| at == spell.end,
        &|at| at.is_multiple_of(2),
    ];
    let singles = if complete.series.len() > 1 { complete.series.len().min(WITHHELD_SOURCES_MAX) } else { 0 };
    let mut gain = 0i128;
    for target in (0..singles).map(Some).chain([None]) {
        for is_lost in patterns {
            let withheld = |(source, series): (usize, &Vec<Reading>)| {
                without(series, |at, _| target.is_none_or(|it| it == source) && is_lost(at))
            };
            let series = complete.series.iter().enumerate().map(withheld).collect();
            let [due, at_most] = settle(cases.input(complete.period, series), limits)?;
            gain = gain.max(due.saturating_sub(most)).max(least.saturating_sub(at_most));
        }
    }
    Ok(gain)
}
