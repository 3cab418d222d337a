//! Checks a template's physical assumptions, because a false one voids the tolerance.
//!
//! They must be about as cautious as the defaults, and the recent readings must not contradict them.
use super::{
    Review, Risk,
    meters::{Meter, charges_both_directions, is_reversed},
};
use crate::{
    offer::{
        OfferError,
        calendar::{DAY, HOUR, MINUTE},
        rehearsal::{
            cases::{Cases, hourly_rate, varies},
            schedule::{EVIDENCE_MIN, usual_step},
        },
    },
    parameters::{TemplateKind, count_decimals, int, list, text},
    say,
};
use pervade_contracts::agreements::Source;
use pervade_readings::series::{self, Reading};
use pervade_rpc_types::{Part, Sentence, sentence};
use serde_json::Value;
use std::ops::RangeInclusive;

/// The longest margin that needs no override. It also widens the time for which private readings are shared.
const MARGIN_MAX: u64 = 7 * DAY;
/// One in this many steps between recent readings may contradict an assumption, as after a spike.
const OUTLIER_RATIO: usize = 20;
/// The most states that count as down. Each takes gas per reading, which a short rehearsal does not run out of.
const DOWN_STATES_MAX: usize = 32;
/// The highest rating of an electricity meter that is plausible at any consumption, in kW.
const PLAUSIBLE_KILOWATTS_MAX: i128 = 100;
/// The highest plausible ratio of a larger rating to the recent consumption.
const RATING_RATIO_MAX: i128 = 1_000;
/// The same for other meters. A water meter is rated for a burst pipe, and a small flat uses little.
const OTHER_RATING_RATIO_MAX: i128 = 10_000;

pub(super) fn check(
    review: &mut Review<'_>,
    cases: &Cases<'_>,
    sources: &[Source],
    recent: &[Vec<Reading>],
    prefix: &str,
) -> Result<(), OfferError> {
    if cases.schema.kind.is_some() {
        for (source, readings) in recent.iter().enumerate() {
            check_rating(review, cases, source, readings, prefix);
        }
    }

    let chain = review.chain;
    let offer = review.proposal.offer;
    let raw = &cases.raw;
    let mut add = |code, risk, message: Sentence| review.findings.add(code, risk, sentence!("{}{}", prefix, message));

    let margin = u64::from(offer.timing.marginSeconds);
    let step = cases.longest_step();
    let least = (2 * step).max(1);
    let most = MARGIN_MAX.max(4 * step);
    if !(least..=most).contains(&margin) {
        let [margin, least, most] = [margin, least, most].map(say::duration);
        let message =
            sentence!("Readings count within {} around a period. Use a margin of {} to {}.", margin, least, most);
        add("unusual-timing", Risk::Parties, message);
    }

    let mut per_period = 0;
    for readings in recent.iter().filter(|it| it.len() >= EVIDENCE_MIN) {
        let seconds = (readings[readings.len() - 1].time - readings[0].time).max(HOUR);
        per_period += cases.longest_period() * readings.len() as u64 / seconds;
    }
    let fewest = (0..sources.len()).filter_map(|it| cases.max_step(it)).map(|it| cases.longest_period() / it).max();
    let readings = per_period.max(fewest.unwrap_or(0));
    let readings_max = cases.terms.rules().terms.readings_max;
    if readings > readings_max as u64 {
        let message = sentence!(
            "At the devices' rate, a period has {} readings, but terms fail beyond {}. Use periods of at most {}, or \
             let the devices report less often.",
            say::count(readings),
            say::count(readings_max),
            cases.fitting_period(readings)
        );
        add("failing-terms", Risk::Parties, message);
    }

    // Only the parameters of a template have a known meaning.
    let Some(kind) = cases.schema.kind else { return Ok(()) };

    for (key, plausible, advice) in bounds(cases, kind) {
        for it in cases.values.iter().filter(|it| it.key == key && it.number.is_some_and(|it| !plausible.contains(&it)))
        {
            let message = sentence!(
                "\"{}\" is {}, so missing readings can hide more than the tolerance. Set {} to {}.",
                it.label,
                it.shown,
                Part::field(key),
                advice
            );
            add("weak-assumption", Risk::Parties, message);
        }
    }

    if kind == TemplateKind::Metered && is_reversed(list(&raw["registers"]), sources) {
        let message = sentence!(
            "The customer pays for the export, and is credited for the import. Unless the supplier is the producer, \
             list the sources in the order of the registers."
        );
        add("false-assumption", Risk::Parties, message);
    }
    // A grid fee can apply to both directions, so this needs no override.
    if kind == TemplateKind::Metered && charges_both_directions(list(&raw["registers"]), sources) {
        let message = sentence!(
            "The customer pays for the export as well as the import. To credit the export, set {} in its register, \
             also if an item has its own registers.",
            Part::field("isCredit")
        );
        add("false-assumption", Risk::Nobody, message);
    }

    for (source, readings) in recent.iter().enumerate() {
        let number = source + 1;
        if kind == TemplateKind::Metered && cases.counter(source).is_some() {
            let own = &raw["registers"][source];
            let paid = Risk::Account(if is_credit(own) { offer.customer } else { offer.supplier });
            let mapping = chain.mapping(sources[source].mappingId)?;
            let is_signed = !sources[source].key.is_empty();
            let meter = Meter { number, register: own, mapping: mapping.as_deref(), readings, is_signed, paid };
            meter.check(&mut add);
        }

        if cases.is_published(source) {
            let message = sentence!(
                "A price that source {} lacks can be anything from {} to {}, so a few lost prices can hold much of a \
                 bill. Publish each day's prices as one list, and repeat what is lost.",
                number,
                Part::field("spotFloor"),
                Part::field("spotCap")
            );
            add("unverified-assumption", Risk::Nobody, message);
        }

        // Only a bundled model is known to mark its counters.
        let is_total = cases.counter(source).is_some() && !cases.is_sessions(source) && !cases.restarts(source);
        if is_total
            && !cases.scales.sources[source].is_counter
            && chain.mapping(sources[source].mappingId)?.is_some_and(|it| it.name.is_some())
        {
            let message = sentence!(
                "Source {} is no counter, so equal values would bill nothing. Set {}.",
                number,
                Part::field("isSessions")
            );
            add("false-assumption", Risk::Parties, message);
        }
    }

    if list(&raw["downStates"]).len() > DOWN_STATES_MAX {
        let message = sentence!(
            "With more than {} states that count as down, a full period can run out of gas.",
            DOWN_STATES_MAX
        );
        add("failing-terms", Risk::Parties, message);
    }

    // The rehearsal reports these very texts, so it cannot show that the device never does.
    let (Some(source), Some(property)) = (sources.first(), cases.scales.sources.first()) else { return Ok(()) };
    let Some(mapping) = chain.mapping(source.mappingId)? else { return Ok(()) };
    let is_seen = |state: &str| recent[0].iter().any(|it| it.value == series::text(state));
    for awaited in list(&raw["downStates"]).iter().chain([&raw["handover"]]).map(text).filter(|it| !it.is_empty()) {
        let is_plain = awaited.split(' ').all(|word| !word.is_empty() && word.bytes().all(|it| it.is_ascii_graphic()));
        if is_seen(awaited) {
            continue;
        }
        let is_listed = |state: &str| list(&raw["downStates"]).iter().any(|it| text(it) == state);
        if let Some(reported) = spellings(awaited).into_iter().find(|it| is_seen(it) && !is_listed(it)) {
            let message = sentence!(
                "The terms look for \"{}\", but the device reports \"{}\". Use the device's spelling.",
                say::text(&awaited.escape_default().to_string()),
                say::text(&reported.escape_default().to_string())
            );
            add("silent-source", Risk::Parties, message);
        } else if !(is_plain && mapping.can_yield(property, awaited)) {
            let message = sentence!(
                "The terms look for \"{}\", which the device may never report.",
                say::text(&awaited.escape_default().to_string())
            );
            add("silent-source", Risk::Parties, message);
        }
    }
    Ok(())
}

/// Returns a text in lowercase, in uppercase and with a capital. A reading keeps too little of its text to ignore case.
fn spellings(state: &str) -> [String; 3] {
    let lower = state.to_ascii_lowercase();
    let mut capitalized = lower.clone();
    if let Some(first) = capitalized.get_mut(..1) {
        first.make_ascii_uppercase();
    }
    [lower, state.to_ascii_uppercase(), capitalized]
}

fn is_credit(register: &Value) -> bool {
    register["isCredit"] == true
}

/// Checks that a source's readings fit the assumptions, and that its rating is neither too high nor too low.
fn check_rating(review: &mut Review<'_>, cases: &Cases<'_>, source: usize, readings: &[Reading], prefix: &str) {
    let offer = review.proposal.offer;
    let acceptor = review.acceptor();
    let raw = &cases.raw;
    let number = source + 1;
    let mut add = |code, risk, degree, message: Sentence| {
        let message = sentence!("{}{}", prefix, message);
        review.findings.add_graded(code, risk, &message, degree, &message);
    };

    let strictness = cases.rating(source).saturating_neg();
    if readings.len() >= EVIDENCE_MIN
        && let Some(problem) = contradiction(cases, source, readings)
    {
        let message = sentence!("The recent readings of source {} {}.", number, problem);
        add("false-assumption", Risk::Parties, strictness, message);
    }
    if cases.schema.kind != Some(TemplateKind::Metered) || cases.counter(source).is_none() {
        return;
    }

    let own = &raw["registers"][source];
    let rating = |it: &Value| int(&it["counter"]["maxPerHour"]);
    let paid = Risk::Account(if is_credit(own) { offer.customer } else { offer.supplier });
    if let Some((comparison, is_measured)) = absurd_rating(cases, source, readings) {
        // Without a consumption, the rating also sets the price, and with it the author's tolerance.
        let payer = Risk::Account(if is_credit(own) { offer.supplier } else { offer.customer });
        let message = sentence!(
            "Source {} is rated {}. The rating sets what a gap puts at stake, so check {} in the offer, and its unit.",
            number,
            comparison,
            Part::field("maxPerHour")
        );
        add("high-rating", if is_measured { payer } else { acceptor }, cases.rating(source), message);
    }

    // Whatever exceeds the limit is not billed, so the party that pays for a register gains from a low one.
    // Readings cannot confirm it, because a customer can leave its meter idle until the offer is accepted.
    let opposite = list(&raw["registers"]).iter().filter(|it| is_credit(it) != is_credit(own));
    let is_mutual = is_credit(own) && opposite.map(rating).max().is_some_and(|it| it <= rating(own));
    if readings.len() < EVIDENCE_MIN || (paid == acceptor && !is_mutual) {
        let message = sentence!(
            "Nothing above the largest increase per hour of source {} is billed. Compare it with the meter's rating.",
            number
        );
        add("unverified-assumption", if paid == acceptor { paid } else { Risk::Nobody }, strictness, message);
    }
}

/// Returns how a register's rating compares with its recent readings if it is far too high, and whether they count.
fn absurd_rating(cases: &Cases<'_>, source: usize, readings: &[Reading]) -> Option<(Sentence, bool)> {
    let rating = cases.rating(source);
    let per_kilowatt = count_decimals(&cases.scales.sources[source], "kW.h").map(|places| 10i128.pow(places));
    if per_kilowatt.is_some_and(|counts| rating <= PLAUSIBLE_KILOWATTS_MAX * counts) {
        return None;
    }
    // A session of an hour is a rate, and a counter that restarts has several.
    let rate = match cases.is_sessions(source) || cases.restarts(source) {
        true => readings.iter().map(|it| it.value).max().filter(|it| *it > 0),
        false => hourly_rate(readings),
    };
    let ratio_max = if per_kilowatt.is_some() { RATING_RATIO_MAX } else { OTHER_RATING_RATIO_MAX };
    match (rate, per_kilowatt) {
        (Some(rate), _) => (rating / rate > ratio_max)
            .then(|| (sentence!("for over {} times its recent consumption", say::count(ratio_max)), true)),
        (None, Some(counts)) => {
            Some((sentence!("at {} kW, which no recent consumption confirms", say::count(rating / counts)), false))
        }
        (None, None) => None,
    }
}

/// Returns the plausible raw values of parameters, and the same for people.
fn bounds(cases: &Cases<'_>, kind: TemplateKind) -> Vec<(&'static str, RangeInclusive<i128>, Sentence)> {
    let raw = &cases.raw;
    let seconds =
        |key: &'static str, most: u64| (key, 0..=i128::from(most), sentence!("at most {}", say::duration(most)));
    let at_least = |least: i128| least..=i128::MAX;
    let resolution = 0..=cases.numbers("maxPerHour").into_iter().min().unwrap_or(0);
    match kind {
        TemplateKind::ColdChain => {
            // The speed only bounds an arrival that a tracker shows.
            let speed = if text(&raw["handover"]).is_empty() { 25 } else { 0 };
            let warmest = int(&raw["high"]).max(int(&raw["meanLimit"]));
            vec![
                seconds("probe.maxStepSeconds", 25 * MINUTE),
                seconds("probe.shortGapSeconds", HOUR),
                seconds("forgivenSeconds", HOUR),
                ("forgivenLossPercent", 0..=5, sentence!("at most 5%")),
                ("maxWarmingPerHour", at_least(12_000), sentence!("at least 120 °C")),
                ("probe.maxChangePerHour", at_least(1_200), sentence!("at least 12 °C")),
                ("probe.lowest", i128::MIN..=int(&raw["freezing"]) - 3_000, sentence!("at least 30 °C below freezing")),
                (
                    "probe.highest",
                    at_least((warmest + 2_000).max(5_000)),
                    sentence!("at least 50 °C, and 20 °C above the limits"),
                ),
                ("maxMetersPerSecond", at_least(speed), sentence!("at least 25 m/s")),
            ]
        }
        TemplateKind::Availability => {
            vec![seconds("maxStepSeconds", 8 * MINUTE), seconds("shortestStateSeconds", 5 * MINUTE)]
        }
        TemplateKind::Metered => {
            let registers = list(&raw["registers"]).iter().enumerate();
            let mut counters = registers.filter(|(source, _)| !cases.is_sessions(*source));
            let varies = counters.any(|(_, it)| varies(it));
            let step = if varies { 90 * MINUTE } else { 2 * DAY };
            vec![
                seconds("registers.counter.maxStepSeconds", step),
                ("registers.counter.resolution", resolution, sentence!("at most {}", Part::field("maxPerHour"))),
            ]
        }
        TemplateKind::IndexInsurance => {
            // A dry week says nothing about a cloudburst, so recent readings cannot confirm this limit.
            let (rate, advice) = match text(&raw["unit"]) {
                "mm" => (int(&raw["countsPerUnit"]) * 100, sentence!("at least 100 mm")),
                _ => (int(&raw["strike"]).max(int(&raw["exit"])), sentence!("at least the strike and the exit")),
            };
            vec![
                seconds("gauge.maxStepSeconds", 90 * MINUTE),
                ("gauge.maxPerHour", at_least(rate), advice),
                ("gauge.resolution", resolution, sentence!("at most {}", Part::field("maxPerHour"))),
            ]
        }
    }
}

/// Returns how a source's readings contradict the assumptions.
fn contradiction(cases: &Cases<'_>, source: usize, readings: &[Reading]) -> Option<Sentence> {
    // The invented prices come once per slot, whatever the real ones do.
    if cases.is_published(source) && usual_step(readings) > cases.max_step(source) {
        return Some(sentence!(
            "are further apart than a slot, so most slots lack a price; raise {} in the offer",
            Part::field("spotSeconds")
        ));
    }
    let counter = cases.counter(source)?;
    let [rate, resolution, modulus] = ["maxPerHour", "resolution", "modulus"].map(|name| int(&counter[name]));
    let is_implausible = |pair: &&[Reading]| {
        let is_from_zero = cases.is_sessions(source) || (cases.restarts(source) && pair[1].value < pair[0].value);
        let increase = pair[1].value.saturating_sub(if is_from_zero { 0 } else { pair[0].value });
        let most = rate.saturating_mul((pair[1].time - pair[0].time + 1).into()) / 3_600 + 1 + resolution;
        let increase = if increase < 0 { increase + modulus } else { increase };
        !(0..=most).contains(&increase) || (modulus > 0 && pair[1].value >= modulus)
    };
    (readings.windows(2).filter(is_implausible).count() * OUTLIER_RATIO >= readings.len()).then(|| {
        sentence!(
            "fall, rise too fast or exceed the rollover value, so they would not be billed; check {}, {} and {} in the \
             offer",
            Part::field("maxPerHour"),
            Part::field("modulus"),
            Part::field("restarts")
        )
    })
}
