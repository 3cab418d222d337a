//! The parameters of templates that follow from other parameters, from the sources or from the time zone.
use super::{Scales, TemplateKind, count_decimals, list, notation::WEEKDAYS, text, written};
use crate::{
    money::{format_decimal, parse_decimal, ucum_of},
    offer::{
        At, OfferError,
        calendar::{DAY, parse_duration, starts_of},
        invalid,
    },
};
use alloy_primitives::I256;
use jiff::civil::Time;
use serde_json::{Map, Value, json};
use std::{collections::BTreeMap, ops::RangeInclusive};

/// The time before an agreement that a schedule of restarts covers, which is the longest usual margin.
const NEIGHBOR_SECONDS: u64 = 7 * DAY;

/// Adds what a person has left out, in the notation of people. `span` is the time of the whole agreement.
pub(super) fn complete(
    kind: TemplateKind,
    given: &mut Value,
    scales: Scales<'_>,
    span: RangeInclusive<u64>,
) -> Result<(), OfferError> {
    match kind {
        TemplateKind::ColdChain => cold_chain(given, scales),
        TemplateKind::Metered => metered(given, scales, span),
        TemplateKind::Availability => Ok(()),
        TemplateKind::IndexInsurance => {
            let step = billed_unit(given, scales)?;
            fill(given, "gauge.resolution", step);
            if given["unit"] == "mm" {
                fill(given, "gauge.maxPerHour", "100");
            }
            restarts(given, scales, &span).at("parameters.restarts")
        }
    }
}

/// Reverses what [`complete`] expands, so that a longer agreement gets a longer schedule of restarts.
pub(super) fn abbreviate(written: &mut Value, scales: Scales<'_>, span: &RangeInclusive<u64>) {
    abbreviate_restarts(written, scales, span);
    for register in written.get_mut("registers").and_then(Value::as_array_mut).into_iter().flatten() {
        abbreviate_restarts(register, scales, span);
        if let Some(Value::Array(prices)) = register.get_mut("prices")
            && let [first, .., last] = &prices[..]
            && first["value"] == last["value"]
        {
            prices.remove(0);
        }
    }
}

/// Checks that changes to `written` parameters refer to no price of a time-of-use tariff by its position.
///
/// The positions are not those of the offer file. An agreement sorts the prices, has one for each day of
/// `Mon-Fri 08:00`, and merges the prices before and after midnight if they are equal.
pub(crate) fn check_price_changes(
    written: &Map<String, Value>,
    changes: &Map<String, Value>,
) -> Result<(), OfferError> {
    let (Some(registers), Some(changes)) = (written.get("registers"), changes.get("registers")) else { return Ok(()) };
    for (index, register) in list(registers).iter().enumerate() {
        let old = list(&register["prices"]);
        let has_times = old.iter().any(|price| text(&price["from"]).contains(':'));
        let change = changes.get(index).or_else(|| changes.get(index.to_string()));
        let is_partial = |price: &Value| price.get("from").is_none() || price.get("value").is_none();
        let uses_position = match change.map(|it| &it["prices"]) {
            Some(Value::Object(_)) => old.len() > 1,
            Some(Value::Array(new)) => new.len() > 1 && new.iter().take(old.len()).any(is_partial),
            _ => false,
        };
        if has_times && uses_position {
            let example = r#"[{"from": "Mon-Fri 08:00", "value": "0.36"}, {"from": "18:00", "value": "0.21"}]"#;
            let reason = format!(
                "a price's position can differ from the offer file; give the whole list with each `from` and \
                 `value`, such as {example}"
            );
            return Err(reason).at(&format!("parameters.registers.{index}.prices"));
        }
    }
    Ok(())
}

/// Gives each register of `later` the notation of `old` if both have the same prices at all times.
///
/// One weekly tariff turns the prices of all registers into weekly lists, which would otherwise look like a change.
pub(crate) fn match_price_notation(old: &Map<String, Value>, later: &mut Map<String, Value>) {
    let steps = |register: &Value| {
        let mut week = cycle(list(&register["prices"]), WEEKDAYS.len()).ok()?;
        week.dedup_by(|next, previous| next["value"] == previous["value"]);
        Some(week).filter(|it| !it.is_empty())
    };
    let (Some(old), Some(Value::Array(later))) = (old.get("registers"), later.get_mut("registers")) else { return };
    for (old, later) in list(old).iter().zip(later) {
        if steps(old).is_some_and(|week| Some(week) == steps(later)) {
            later["prices"] = old["prices"].clone();
        }
    }
}

fn abbreviate_restarts(written: &mut Value, scales: Scales<'_>, span: &RangeInclusive<u64>) {
    let Some(Value::Array(schedule)) = written.get("restarts") else { return };
    let is_same = |stated: &Value, expanded: &Value| {
        ["from", "value"].iter().all(|name| text(&stated[name]).parse().ok() == expanded[name].as_i64())
    };
    let fits = |word: &&str| {
        let mut expanded = json!({"restarts": word});
        let is_known = restarts(&mut expanded, scales, span).is_ok();
        let expanded = list(&expanded["restarts"]);
        let is_long_enough = expanded.len() >= schedule.len() && expanded.is_empty() == schedule.is_empty();
        is_known && is_long_enough && schedule.iter().zip(expanded).all(|(stated, it)| is_same(stated, it))
    };
    if let Some(word) = ["never", "session", "day", "month", "year"].into_iter().find(fits) {
        written["restarts"] = word.into();
    }
}

/// Sets a member unless it is given. A value of the wrong type stays, and is reported later.
fn fill(target: &mut Value, path: &str, value: impl Into<Value>) {
    let mut target = target;
    for name in path.split('.') {
        if !(target.is_object() || target.is_null()) {
            return;
        }
        target = &mut target[name];
    }
    if target.is_null() {
        *target = value.into();
    }
}

fn cold_chain(given: &mut Value, scales: Scales<'_>) -> Result<(), OfferError> {
    let price =
        written(&given["price"]).and_then(|it| scales.currency.parse(it.trim_end_matches(&scales.currency.code)));
    let price = price.at("parameters.price")?;
    for (name, divisor) in [("penaltyPerHour", 20), ("meanPenalty", 4), ("latePenalty", 10)] {
        fill(given, name, scales.currency.format(price / divisor));
    }
    let read = |given: &Value, name: &str| {
        let number = written(&given[name]).and_then(|it| parse_decimal(it.trim_end_matches("°C"), 2));
        let number = number.and_then(|it| i32::try_from(it).map_err(|_| "this is no temperature".to_owned()));
        number.map(i64::from).at(&format!("parameters.{name}"))
    };
    let degrees = |hundredths: i64| format_decimal(I256::unchecked_from(hundredths), 2);
    let low = read(given, "low")?;
    let high = read(given, "high")?;
    fill(given, "meanLimit", degrees(high));
    fill(given, "freezing", degrees(default_freezing(low)));
    let freezing = read(given, "freezing")?;
    let possible = default_probe_range(freezing, high);
    fill(given, "probe.lowest", degrees(*possible.start()));
    fill(given, "probe.highest", degrees(*possible.end()));
    fill(given, "hasAccuracy", scales.sources.last().is_some_and(|it| it.unit == "m"));
    if given["origin"].is_null() {
        fill(given, "origin.latitude", "0");
        fill(given, "origin.longitude", "0");
    }
    if !text(&given["handover"]).is_empty() {
        fill(given, "destination.latitude", "0");
        fill(given, "destination.longitude", "0");
    }
    Ok(())
}

/// Lets a trip that forgives no time forgive no single losses either, unless it names their share.
pub(super) fn complete_forgiven_losses(given: &mut Value) {
    if written(&given["forgivenSeconds"]).and_then(|it| parse_duration(it.trim())) == Ok(0) {
        fill(given, "forgivenLossPercent", "0");
    }
}

/// Returns the freezing temperature for a band that starts at `low`, both in hundredths of a degree.
const fn default_freezing(low: i64) -> i64 {
    if low > 0 { 0 } else { low - 1_000 }
}

/// Returns the temperatures that a working probe can report, in hundredths of a degree.
fn default_probe_range(freezing: i64, high: i64) -> RangeInclusive<i64> {
    freezing - 3_000..=(high + 2_000).max(5_000)
}

/// Removes the default temperatures from a trip's `written` parameters, so that they follow a new band.
pub(crate) fn omit_default_temperatures(written: &mut Map<String, Value>) {
    fn hundredths(members: &Map<String, Value>, name: &str) -> Option<i64> {
        let number = parse_decimal(text(members.get(name)?), 2).ok()?;
        i32::try_from(number).ok().map(i64::from)
    }
    fn omit(members: &mut Map<String, Value>, name: &str, default: i64) {
        if hundredths(members, name) == Some(default) {
            members.remove(name);
        }
    }

    let Some(low) = hundredths(written, "low") else { return };
    let Some(high) = hundredths(written, "high") else { return };
    let Some(freezing) = hundredths(written, "freezing") else { return };
    omit(written, "meanLimit", high);
    omit(written, "freezing", default_freezing(low));
    if let Some(Value::Object(probe)) = written.get_mut("probe") {
        let possible = default_probe_range(freezing, high);
        omit(probe, "lowest", *possible.start());
        omit(probe, "highest", *possible.end());
    }
}

/// Turns the word in the member `restarts` into the schedule of `Restarts.sol`. A list stays as it is.
fn restarts(given: &mut Value, scales: Scales<'_>, span: &RangeInclusive<u64>) -> Result<(), String> {
    fill(given, "restarts", "never");
    let Some(word) = given["restarts"].as_str() else { return Ok(()) };
    let mut schedule = Vec::<[i64; 2]>::new();
    match word {
        "never" => {}
        "session" => schedule.push([0, 1]),
        unit => {
            // The neighbors of the first period can be days older than its start.
            let starts = starts_of(unit, scales.zone, span.start().saturating_sub(NEIGHBOR_SECONDS), *span.end())
                .ok_or_else(|| format!("{unit:?} is none of never, day, month, year and session"))?;
            schedule.extend(starts.windows(2).map(|pair| [pair[0], pair[1] - pair[0]]));
            schedule.dedup_by_key(|[_, seconds]| *seconds);
        }
    }
    given["restarts"] = schedule.into_iter().map(|[from, value]| json!({"from": from, "value": value})).collect();
    Ok(())
}

/// Sets `unit` and `countsPerUnit`, and returns one step of the readings in that unit.
fn billed_unit(given: &mut Value, scales: Scales<'_>) -> Result<String, OfferError> {
    let counter = scales.sources.first().ok_or_else(|| invalid("sources", "name at least one counter"))?;
    fill(given, "unit", if count_decimals(counter, "kW.h").is_some() { "kW.h" } else { counter.unit.as_str() });
    let unit = ucum_of(text(&given["unit"]));
    let Some(decimals) = count_decimals(counter, &unit) else {
        let reason = format!("readings in {:?} cannot be billed in {unit:?}; use a decimal multiple", counter.unit);
        return Err(invalid("parameters.unit", reason));
    };
    given["unit"] = unit.into();
    fill(given, "countsPerUnit", 10u64.pow(decimals));
    Ok(format_decimal(I256::ONE, decimals.cast_signed()))
}

fn metered(given: &mut Value, scales: Scales<'_>, span: RangeInclusive<u64>) -> Result<(), OfferError> {
    let step = billed_unit(given, scales)?;
    let registers = list(&given["registers"]);
    let names_day = |price: &Value| text(&price["from"]).starts_with(char::is_alphabetic);
    let days: usize = if registers.iter().flat_map(|it| list(&it["prices"])).any(names_day) { 7 } else { 1 };
    let factor = |it: &Value| written(&it["spotFactor"]).and_then(|factor| parse_decimal(&factor, 18));
    if registers.iter().any(|it| factor(it).is_ok_and(|factor| !factor.is_zero())) {
        fill(given, "spotSeconds", "15m");
        let code = &scales.currency.code;
        if given["unit"] == "kW.h" && code == "EUR" {
            // These are the limits of Europe's day-ahead market in euros.
            fill(given, "spotFloor", "-0.5");
            fill(given, "spotCap", "4");
        }
        for name in ["spotFloor", "spotCap"] {
            if given[name].is_null() {
                let reason =
                    format!("only EUR per kWh has a default; give the market's limit in {code} per billed unit");
                return Err(invalid(&format!("parameters.{name}"), reason));
            }
        }
    } else {
        for name in ["spotSeconds", "spotFloor", "spotCap"] {
            fill(given, name, "0");
        }
    }
    for (index, register) in given["registers"].as_array_mut().into_iter().flatten().enumerate() {
        // An invoice merges the lines that have the same label, and would add an export to an import.
        if index > 0 {
            fill(register, "label", format!("Register {}", index + 1));
        }
        fill(register, "counter.resolution", step.as_str());
        fill(register, "assumedPerDay", "0");
        if register["isSessions"].as_bool() == Some(true) {
            fill(register, "counter.maxStepSeconds", "1d");
        }
        restarts(register, scales, &span).at(&format!("parameters.registers[{index}].restarts"))?;
        if let Some(Value::Array(prices)) = register.get_mut("prices") {
            *prices = cycle(prices, days).at(&format!("parameters.registers[{index}].prices"))?;
        }
    }
    fill(given, "cycleSeconds", days as u64 * DAY);
    Ok(())
}

/// Sorts prices by the second of a cycle. The last one also applies from the cycle's start.
fn cycle(prices: &[Value], days: usize) -> Result<Vec<Value>, String> {
    let mut changes = BTreeMap::new();
    for price in prices {
        let members = price.as_object().ok_or(r#"write a price as {"from": "06:00", "value": "0.34"}"#)?;
        let from = members.get("from").map_or("00:00", text);
        let seconds =
            seconds_of(from, days).ok_or("`from` must be a time such as 06:00, Sat 06:00 or Mon-Fri 06:00")?;
        for second in seconds {
            if changes.insert(second, price).is_some() {
                return Err(format!("two prices start at {from}; remove one"));
            }
        }
    }
    if let Some(last) = changes.values().next_back().copied() {
        changes.entry(0).or_insert(last);
    }
    let dated = |(second, price): (u64, &Value)| {
        let mut price = price.clone();
        price["from"] = second.into();
        price
    };
    Ok(changes.into_iter().map(dated).collect())
}

fn seconds_of(from: &str, days: usize) -> Option<Vec<u64>> {
    let weekday = |name: &str| WEEKDAYS.iter().position(|it| *it == name);
    let (first, last, time) = match from.split_once(' ') {
        Some((names, time)) => {
            let (first, last) = names.split_once('-').unwrap_or((names, names));
            (weekday(first)?, weekday(last)?, time)
        }
        None => (0, days - 1, from),
    };
    let time = Time::strptime("%H:%M", time).or_else(|_| Time::strptime("%T", time)).ok()?;
    let second = time.duration_since(Time::midnight()).as_secs().unsigned_abs();
    (first <= last).then(|| (first..=last).map(|day| day as u64 * DAY + second).collect())
}
