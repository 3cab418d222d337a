//! The few sentences with which a review opens. They fit on the screen of a phone.
use super::{
    Proposal, Replaced, Review,
    amendment::earliest_change,
    facts::{exposure, lowest_and_highest},
    losses::loser,
};
use crate::{
    money::{format_decimal, unit_label},
    offer::{
        OfferError, gap_bearer,
        gaps::bearing_party,
        rehearsal::{
            cases::Cases,
            trips::{assumes_sleep, most_hidden, place, trusts_late_start},
        },
    },
    parameters::{TemplateKind, int, list, text},
    say,
};
use alloy_primitives::{Address, I256};
use pervade_rpc_types::{GapBearer, Part, Sentence, sentence};
use serde_json::Value;

/// The most changes, registers or credits that a summary names. The sections have them all.
const LISTED_MAX: usize = 3;
/// The most characters of a value or a name that a summary quotes.
const QUOTE_CHARS_MAX: usize = 60;

/// What the rehearsal of the first item has shown.
#[derive(Default)]
pub(super) struct Figures {
    /// What the customer pays for, as the end of a sentence.
    pub charge: Sentence,
    /// The deductions, as a sentence.
    pub deductions: Option<Sentence>,
    /// The amount that is paid for a period without readings, if no one decides.
    pub silent: i128,
    /// What an outage takes from the supplier, or if it is negative from the customer.
    pub outage_loss: i128,
    /// The time that the cases cover, if that is only the start of a period.
    pub cut_seconds: Option<u64>,
    /// Why the terms pay for some missing readings, as the end of a sentence.
    pub leniency: Sentence,
}

impl Figures {
    /// Describes an item's terms, which usually cost `price` per period.
    pub(super) fn of(cases: &Cases<'_>, price: i128) -> Self {
        let raw = &cases.raw;
        let currency = cases.scales.currency;
        let shown = |key: &str| cases.values.iter().find(|it| it.key == key).map(|it| &it.shown);
        let (charge, deductions) = match cases.schema.kind {
            Some(TemplateKind::ColdChain) => {
                let destination = match text(&raw["handover"]) {
                    "" => place_name(raw, "destination").map(|it| sentence!(" to {}", it)),
                    _ => Some(" to the receiver who scans it".into()),
                };
                let origin = place_name(raw, "origin").map(|it| sentence!(" from {}", it));
                // Without time for a late delivery, a delay holds the freight, and its penalty never applies.
                let late = (int(&raw["lateSeconds"]) > 0).then(|| {
                    sentence!(" {} for a delivery in the last {},", shown("latePenalty"), shown("lateSeconds"))
                });
                (
                    sentence!(
                        "a freight of {} for a load{}{} at {} to {}",
                        shown("price"),
                        origin,
                        destination,
                        shown("low"),
                        shown("high")
                    ),
                    Some(sentence!(
                        "Deductions: {} per hour outside that band beyond {}, {} for a mean above {},{} and \
                         everything for freezing. Without a delivery in the period, the freight is held.",
                        shown("penaltyPerHour"),
                        shown("allowedSeconds"),
                        shown("meanPenalty"),
                        shown("meanLimit"),
                        late
                    )),
                )
            }
            Some(TemplateKind::Availability) => {
                let tier = |it: &Value| {
                    sentence!(
                        "{} below {}",
                        currency.say(int(&it["credit"])),
                        Part::number(decimal(&it["target"], 4), "%")
                    )
                };
                let tiers = listed(list(&raw["tiers"]).iter().map(tier).collect());
                (
                    sentence!("a fee of {} per period", shown("fee")),
                    Some(sentence!("Deductions by availability: {}.", tiers)),
                )
            }
            Some(TemplateKind::IndexInsurance) => (
                sentence!("up to {} per period", shown("sumInsured")),
                Some(sentence!("The payout starts at {}, and is full at {}.", shown("strike"), shown("exit"))),
            ),
            Some(TemplateKind::Metered) => {
                let mut charges = Vec::from_iter(list(&raw["registers"]).iter().map(|it| register(cases, it)));
                charges.extend(
                    (int(&raw["standingCharge"]) != 0).then(|| sentence!("{} per period", shown("standingCharge"))),
                );
                let usual = sentence!("At the rehearsed consumption, that makes {} per period.", currency.say(price));
                let has_credit = list(&raw["registers"]).iter().any(|it| it["isCredit"] == true);
                (listed(charges), (!has_credit).then_some(usual))
            }
            None => ("what custom terms compute".into(), None),
        };
        let leniency = match cases.schema.kind {
            Some(TemplateKind::ColdChain) if assumes_sleep(raw) => {
                ", because short gaps are forgiven and a silent tracker can count as parked".into()
            }
            Some(TemplateKind::ColdChain) => sentence!(
                ", because a gap can hide a frost. Forgiven gaps hide at most {} unless the load {} or thaws \
                 faster than {} per hour",
                currency.say_bound(most_hidden(raw, cases.boundaries)),
                if trusts_late_start(raw) { "starts frozen, or freezes" } else { "freezes" },
                say::quantity(&decimal(&raw["probe"]["maxChangePerHour"], 2), "°C")
            ),
            _ => Sentence::default(),
        };
        Self { charge, deductions, leniency, ..Self::default() }
    }
}

fn decimal(raw: &Value, decimals: i32) -> String {
    format_decimal(I256::unchecked_from(int(raw)), decimals)
}

/// Returns the coordinates of the origin or the destination of a shipment, if it has that place.
fn place_name(raw: &Value, name: &str) -> Option<Sentence> {
    let [latitude, longitude] = place(raw, name)?;
    let angle = |units: i128, positive: &str, negative: &str| {
        let degrees = format_decimal(I256::unchecked_from(units.saturating_abs()), 7);
        sentence!("{}° {}", Part::number(degrees, ""), if units < 0 { negative } else { positive })
    };
    Some(sentence!("{} {}", angle(latitude, "N", "S"), angle(longitude, "E", "W")))
}

/// Describes the prices of a register of the template `metered`.
fn register(cases: &Cases<'_>, register: &Value) -> Sentence {
    let currency = cases.scales.currency;
    let mut prices = Vec::from_iter(list(&register["prices"]).iter().map(|it| &it["value"]));
    prices.sort_by_key(|it| int(it));
    // Prices are in millionths of the smallest unit.
    let ends =
        [prices.first(), prices.last()].into_iter().flatten().map(|it| decimal(it, i32::from(currency.decimals) + 6));
    let mut ends = Vec::from_iter(ends);
    ends.dedup();
    let credit = if register["isCredit"] == true { "a credit of " } else { "" };
    let spot = if int(&register["spotFactor"]) > 0 { " plus the spot price" } else { "" };
    sentence!(
        "{}{} {} per {}{}",
        credit,
        Sentence::join(ends.into_iter().map(|it| Part::amount(it, "")), " to "),
        currency.code,
        say::text(&quoted(&unit_label(text(&cases.raw["unit"])))),
        spot
    )
}

fn listed(mut all: Vec<Sentence>) -> Sentence {
    if all.len() > LISTED_MAX {
        let more = all.len() - LISTED_MAX;
        all.truncate(LISTED_MAX);
        all.push(sentence!("{} more", more));
    }
    match all.split_last() {
        Some((last, others)) if !others.is_empty() => sentence!("{} and {}", Sentence::join(others, ", "), last),
        _ => Sentence::join(&all, ""),
    }
}

fn quoted(text: &str) -> String {
    match text.char_indices().nth(QUOTE_CHARS_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

fn party(review: &Review<'_>, role: &str, account: Address) -> Result<Sentence, OfferError> {
    Ok(review
        .chain
        .member(account)?
        .map_or_else(|| role.into(), |name| sentence!("{} ({})", role, say::text(&quoted(&name)))))
}

/// Returns the summary of a first offer.
pub(super) fn of_offer(review: &Review<'_>) -> Result<Vec<Sentence>, OfferError> {
    let Proposal { offer, annex, currency, .. } = review.proposal;
    let Some(figures) = &review.figures else { return Ok(Vec::new()) };
    let customer = party(review, "customer", offer.customer)?;
    let supplier = party(review, "supplier", offer.supplier)?;
    let scope =
        (annex.items.len() > 1).then(|| sentence!(", for the first of {} items", say::count(annex.items.len())));
    let mut sentences = vec![sentence!("The {} pays the {} {}{}.", customer, supplier, figures.charge, scope)];
    sentences.extend(figures.deductions.clone());

    let [lowest, highest] = lowest_and_highest(annex).map(|it| currency.say(it));
    let payment = if offer.is_on_account() { "by invoice" } else { "from an escrow" };
    let [start, end] = [offer.boundary(0), offer.end()].map(|it| say::time(it, review.zone));
    let bills = match offer.period_count() {
        1 => sentence!("one bill of {} to {}", lowest, highest),
        count => sentence!("{} bills of {} to {} each", count, lowest, highest),
    };
    sentences.push(sentence!("The agreement runs from {} to {}, and has {}, paid {}.", start, end, bills, payment));

    let timing = &offer.timing;
    let term = (timing.minimumEnd > 0).then(|| sentence!("not before {}", say::time(timing.minimumEnd, review.zone)));
    let notice = (timing.noticeSeconds > 0)
        .then(|| sentence!("with a notice of {}", say::duration(timing.noticeSeconds.into())));
    let conditions = Vec::from_iter(term.into_iter().chain(notice));
    sentences.extend(
        (!conditions.is_empty())
            .then(|| sentence!("A party can end it alone {}.", Sentence::join(&conditions, ", and "))),
    );

    sentences.push(gaps(review, &figures.leniency));
    let mut examples = sentence!("Without any reading, {} is paid.", currency.say(figures.silent));
    if figures.outage_loss != 0 {
        let loss = currency.say(figures.outage_loss.saturating_abs());
        examples.push(sentence!(
            " An outage costs the {} {}, unless the device resends.",
            loser(figures.outage_loss),
            loss
        ));
    }
    if let Some(seconds) = figures.cut_seconds {
        examples.push(sentence!(" The rehearsal covers only the first {} of a period.", say::duration(seconds)));
    }
    sentences.push(if annex.items.len() > 1 { sentence!("For the first item: {}", examples) } else { examples });
    Ok(sentences)
}

/// Says who bears missing readings, and the most that they can cost each side.
fn gaps(review: &Review<'_>, leniency: &Sentence) -> Sentence {
    let Proposal { offer, annex, currency, .. } = review.proposal;
    let rule = match gap_bearer(offer.money.gapBearer) {
        GapBearer::Supplier => "The supplier bears missing readings",
        GapBearer::Customer => "The customer bears missing readings",
        GapBearer::Neither => "Missing readings are estimated",
    };
    let [supplier, customer] = exposure(offer, annex).map(|it| currency.say(it));
    let cap = annex.items.iter().map(|it| it.gapCap).fold(0, i128::saturating_add_unsigned);
    let is_capped = bearing_party(offer).is_some() && annex.items.iter().all(|it| it.gapCap > 0);
    let cap = is_capped.then(|| sentence!(", up to {} beyond the estimate", currency.say(cap)));
    sentence!(
        "{}{}. If no one decides, they can cost the supplier up to {} per period, and the customer up to {}{}.",
        rule,
        cap,
        supplier,
        customer,
        leniency
    )
}

/// Returns the summary of an amendment, whose changes the review has listed.
pub(super) fn of_amendment(review: &Review<'_>, replaced: Replaced<'_>) -> Result<Vec<Sentence>, OfferError> {
    let Proposal { offer, annex, .. } = review.proposal;
    let role = if offer.proposer == offer.supplier { "supplier" } else { "customer" };
    let proposer = party(review, role, offer.proposer)?;
    let changes = &review.result.changes;
    let count =
        if changes.len() == 1 { sentence!("one change") } else { sentence!("{} changes", say::count(changes.len())) };
    let mut sentences =
        vec![sentence!("The {} proposes {} to agreement {}.", proposer, count, offer.amendment.agreement)];
    if review.proposal.is_stand_in {
        let (role, account) =
            if offer.proposer == offer.supplier { ("customer", offer.customer) } else { ("supplier", offer.supplier) };
        let absent = party(review, role, account)?;
        sentences.push(sentence!(
            "As the referee, you sign in place of the {}, who is then bound without having agreed.",
            absent
        ));
    }

    // A client with room for the whole table of changes does without these sentences.
    for change in changes.iter().take(LISTED_MAX) {
        // The time is at the end of a label.
        let label = if change.label.len() > 2 * QUOTE_CHARS_MAX { quoted(&change.label) } else { change.label.clone() };
        let words = match change.before.as_str() {
            "none" => format!("{label}: {}.", quoted(&change.after)),
            before => format!("{label}: {} instead of {}.", quoted(&change.after), quoted(before)),
        };
        sentences.push(Part::hint(words).into());
    }
    if changes.len() > LISTED_MAX {
        sentences.push(Part::hint(format!("Read the other {} too.", changes.len() - LISTED_MAX)).into());
    }

    let earliest = earliest_change(replaced, &annex.items);
    sentences.extend(earliest.map(|time| sentence!("Bills change from {}.", say::time(time, review.zone))));
    if exposure(offer, annex) != exposure(replaced.offer, replaced.annex) {
        sentences.push(gaps(review, &review.figures.as_ref().map(|it| it.leniency.clone()).unwrap_or_default()));
    }
    Ok(sentences)
}
