//! Lists every difference between an amendment and the version that it replaces.
//!
//! The rows come from the two offers and annexes alone. The structs are taken apart without `..`, so that a new field
//! cannot compile without a row.
use super::{
    Replaced, Review, Risk,
    facts::{account_name, bearer_name, describe_source},
};
use crate::{
    money::{Currency, format_decimal, unit_label},
    offer::{
        Chain, Description, OfferError, properties_of,
        timeline::{parameters_after, source_after},
    },
    parameters::{Scales, Schema, label_of},
    say,
    view::visible,
};
use alloy_primitives::{Address, B256, Bytes, I256};
use jiff::tz::TimeZone;
use pervade_contracts::agreements::{Amendment, Annex, Item, Money, Offer, SharedStream, Source, SourceChange, Timing};
use pervade_rpc_types::{Part, ReviewChange, Sentence, sentence};
use serde_json::Value;
use std::{
    collections::{BTreeMap, BTreeSet},
    slice,
};

/// The most rows, which is four for each item that an offer can have. A review refuses an amendment with more.
pub(super) const CHANGES_MAX: usize = 65_536;
const NONE: &str = "none";

/// A label, the value in force, and the proposed value.
type Row = [Sentence; 3];

/// Returns the differences: first those in money and time, then those of the items, and then all others.
pub(super) fn list(
    review: &mut Review<'_>,
    replaced: Replaced<'_>,
    schema: Option<&Schema>,
) -> Result<Vec<ReviewChange>, OfferError> {
    let proposal = review.proposal;
    let mut changes = Changes {
        chain: review.chain,
        currency: proposal.currency,
        zone: review.zone,
        schema,
        replaced,
        rows: Vec::new(),
        known: BTreeMap::new(),
    };
    changes.payments(proposal.offer, &proposal.lump_sums())?;
    changes.end(proposal.offer, proposal.end);
    if !changes.items(proposal.offer, proposal.annex)? {
        let message =
            sentence!("The amendment makes more than {} changes, which no one can read. Split it.", CHANGES_MAX);
        review.findings.add("invalid-terms", Risk::Fatal, message);
    }
    changes.offer(proposal.offer)?;
    changes.details(proposal.offer, proposal.annex);

    let shown = |row: Row| {
        let [label, before, after] = row.map(|it| it.escaped(visible));
        ReviewChange::new(label, before, after)
    };
    Ok(changes.rows.into_iter().map(shown).collect())
}

/// The rows so far.
struct Changes<'a> {
    chain: &'a dyn Chain,
    currency: &'a Currency,
    zone: &'a TimeZone,
    schema: Option<&'a Schema>,
    replaced: Replaced<'a>,
    rows: Vec<Row>,
    /// The differences between two sets of parameters for some mappings and properties, which a fleet repeats.
    known: BTreeMap<(Option<Bytes>, Bytes, Vec<(B256, B256)>), Vec<Row>>,
}

impl Changes<'_> {
    fn add(&mut self, label: impl Into<Sentence>, [before, after]: [Sentence; 2]) {
        if before != after {
            self.rows.push([label.into(), before, after]);
        }
    }

    fn time(&self, time: u64) -> Sentence {
        if time == 0 { NONE.into() } else { say::time(time, self.zone) }
    }

    fn amount(&self, amount: u128) -> Sentence {
        self.currency.say(0i128.saturating_add_unsigned(amount))
    }

    fn account(&self, account: Address, none: &str) -> Result<Sentence, OfferError> {
        if account.is_zero() { Ok(none.into()) } else { account_name(self.chain, account) }
    }

    /// Adds the lump sums, which are due even if the replaced version had the same ones.
    fn payments(&mut self, offer: &Offer, amounts: &[i128]) -> Result<(), OfferError> {
        // The first three only say what is replaced, and until when that is possible.
        let Amendment { agreement: _, replaces: _, time: _, isCorrection: is_correction, period, lumpSums: _ } =
            offer.amendment;
        let number = u32::from(period) + 1;
        let label =
            if is_correction { sentence!("Correction of period {}", number) } else { "One-time payment".into() };
        for (payee, amount) in offer.payees.iter().zip(amounts).filter(|(_, amount)| **amount != 0) {
            let shown = self.amount(amount.unsigned_abs());
            let payee = if *payee == offer.supplier { "the supplier".into() } else { self.account(*payee, NONE)? };
            let payment = match *amount > 0 {
                true => sentence!("the customer pays {} {}", payee, shown),
                false => sentence!("the customer gets {} back from {}", shown, payee),
            };
            self.add(&label, [NONE.into(), payment]);
        }
        if is_correction && amounts.iter().all(|it| *it == 0) {
            self.add(label, [NONE.into(), "the same amount, with the invoice details of this version".into()]);
        }
        Ok(())
    }

    /// Adds the end. Any change of the schedule also undoes an earlier notice.
    fn end(&mut self, offer: &Offer, end: u64) {
        let old = self.replaced.offer;
        let cause = if self.replaced.end < old.end() { ", by a notice" } else { "" };
        let before = sentence!("{}{}", self.time(self.replaced.end), cause);
        if end == self.replaced.end {
            self.add("Agreed early end", [old, offer].map(|it| self.time(it.timing.earlyEnd)));
        } else if offer.period_count() == 0 {
            self.add("End", [before, "canceled, so no period is billed".into()]);
        } else {
            self.add("End", [before, self.time(end)]);
        }

        let [before, after] = [old, offer].map(|it| &it.timing.boundaries);
        if let [.., start, old_end] = before[..]
            && let Some(&new_end) = after.get(before.len() - 1).filter(|it| **it != old_end)
        {
            let [old_length, new_length] = [old_end, new_end].map(|it| say::duration(it.saturating_sub(start)));
            let new_length = sentence!("{}, with the same fixed charges and allowances", new_length);
            self.add(sentence!("Length of period {}", before.len() - 1), [old_length, new_length]);
        }
        if before.len() != after.len() {
            let ends = Sentence::join(after.iter().skip(before.len()).map(|it| self.time(*it)), ", ");
            let [before, after] = [before, after].map(|it| it.len().saturating_sub(1));
            self.add(
                "Planned periods",
                [say::count(before), sentence!("{}, of which the new ones end at {}", after, ends)],
            );
        }
    }

    fn offer(&mut self, new: &Offer) -> Result<(), OfferError> {
        let old = self.replaced.offer;
        let before = self.facts(old)?;
        let after = self.facts(new)?;
        self.rows.extend(differences(&before, &after));

        let [before, after] = [old, new].map(|it| BTreeSet::from_iter(&it.things));
        let only = |own: &BTreeSet<&B256>, other: &BTreeSet<&B256>| {
            let names = Vec::from_iter(own.difference(other).map(Part::hex));
            if names.is_empty() { Sentence::from(NONE) } else { Sentence::join(names, ", ") }
        };
        let label = "Devices under which lists find the agreement";
        if before != after {
            self.add(label, [only(&before, &after), only(&after, &before)]);
        } else if old.things != new.things {
            self.add(label, ["as listed".into(), "the same in another order".into()]);
        }
        Ok(())
    }

    /// Returns every field of an offer that has no row of its own, as a label and a value.
    fn facts(&self, offer: &Offer) -> Result<Vec<(String, Sentence)>, OfferError> {
        // The proposer and the expiry belong to the proposal. The annex is compared itself, and not by its commitment.
        let Offer {
            proposer: _,
            annexRoot: _,
            annexBytes: _,
            itemCount: _,
            things: _,
            amendment: _,
            supplier,
            customer,
            payees,
            arbiter,
            referee,
            terms,
            termsHash: terms_hash,
            maxReadings: max_readings,
            streams,
            isConfidential: is_confidential,
            timing,
            money,
        } = offer;
        let Timing {
            expiry: _,
            boundaries: _,
            earlyEnd: _,
            minimumEnd: minimum_end,
            noticeSeconds: notice,
            marginSeconds: margin,
            waitingSeconds: waiting,
            responseSeconds: response,
            rulingSeconds: ruling,
            correctionSeconds: correction,
        } = *timing;
        let Money {
            token,
            currency,
            maxCharge: max_charge,
            maxCredit: max_credit,
            gapBearer: bearer,
            arbitrationDeposit: deposit,
        } = *money;

        let duration = |seconds: u32| say::duration(seconds.into());
        let fixed = [
            ("Missing readings are borne by", Sentence::from(bearer_name(bearer))),
            ("Minimum term until", self.time(minimum_end)),
            ("Notice", duration(notice)),
            ("Arbiter", self.account(*arbiter, "the validators")?),
            ("Referee", self.account(*referee, NONE)?),
            ("Supplier", self.account(*supplier, NONE)?),
            ("Customer", self.account(*customer, NONE)?),
            ("Code of the terms", sentence!("{} at {}", terms_hash, terms)),
            ("Currency", sentence!("{} or the token {}", Part::hex(currency), token)),
            ("Confidential", is_confidential.to_string().into()),
            ("Most that the customer pays per period", self.amount(max_charge)),
            ("Most that the supplier pays per period", self.amount(max_credit)),
            ("Time for late readings", duration(waiting)),
            ("Time to state a closed period", duration(response)),
            ("Time to rule on a held amount", duration(ruling)),
            ("Time for the referee to correct a bill", duration(correction)),
            ("Margin around a period", duration(margin)),
            ("Readings per period for which the arbiter is paid", say::count(max_readings)),
            ("Cost of a dispute per party", Currency::ether().say(0i128.saturating_add_unsigned(deposit))),
        ];
        let mut facts = Vec::from(fixed.map(|(label, value)| (label.to_owned(), value)));
        for (payee, number) in payees.iter().zip(1..) {
            facts.push((format!("Payee {number}"), self.account(*payee, NONE)?));
        }
        for (entry, number) in streams.iter().zip(1..) {
            let SharedStream { stream, device, from, until } = entry;
            // A list changes with the items, which have rows of their own.
            let what = match device.is_zero() {
                true => sentence!("all"),
                false if entry.is_list() => sentence!("the billed devices"),
                false => sentence!("the device {}", device),
            };
            let from = if *from == 0 { "the start".into() } else { self.time(*from) };
            let until = if *until == 0 { "the end".into() } else { self.time(*until) };
            let shared = sentence!("{} of the stream {}, from {} until {}", what, stream, from, until);
            facts.push((format!("Shared private readings {number}"), shared));
        }
        Ok(facts)
    }

    fn details(&mut self, offer: &Offer, new: &Annex) {
        let Annex { salt, details, items: _ } = new;
        let old = self.replaced.annex;
        if old.salt != *salt {
            self.add("Secret that hides the items", ["as before".into(), "a new one".into()]);
        }
        if old.details == *details {
            return;
        }

        // A reason and lump sums belong to one amendment, so those of the replaced one are no difference.
        let before = Description::parse(old.details.as_bytes());
        let mut after = Description::parse(details.as_bytes());
        if offer.isConfidential && !after.lump_sums_of(offer).is_empty() {
            after.lump_sums.clear();
        }
        let effective = [Description { reason: None, lump_sums: Vec::new(), ..before }, after];
        let [before, after] = effective.map(|it| leaves(&serde_json::to_value(it).unwrap_or_default()));
        let mut rows = differences(&before, &after);

        // Whatever else the text has means nothing to this release, but could to a later one.
        let labels = BTreeSet::from_iter(before.iter().chain(&after).map(|(label, _)| label));
        let [before, after] = [&old.details, details].map(|it| leaves(&serde_json::from_str(it).unwrap_or_default()));
        let mut stated = differences(&before, &after);
        let is_only_formatted = stated.is_empty();
        // The version's number only makes the annex differ from the previous one.
        stated.retain(|[label, ..]| {
            let label = label.to_string();
            !["Reason", "Version"].contains(&label.as_str()) && !label.starts_with("Lump sums")
        });
        rows.extend(stated.iter().filter(|[label, ..]| !labels.contains(&label.to_string())).cloned());
        if rows.is_empty() && (is_only_formatted || !stated.is_empty()) {
            rows.push(["Text of the details".into(), say::text(&old.details), say::text(details)]);
        }
        self.rows.extend(rows);
    }

    /// Adds one row for all items that have the same difference. Returns whether the rows are complete.
    fn items(&mut self, offer: &Offer, annex: &Annex) -> Result<bool, OfferError> {
        let old_items = &self.replaced.annex.items;
        let mut order = Vec::new();
        let mut numbers = BTreeMap::<Row, Vec<usize>>::new();
        for (index, new) in annex.items.iter().enumerate().filter(|(index, it)| old_items.get(*index) != Some(it)) {
            self.chain.check_time()?;
            for row in self.item(offer, old_items.get(index), new)? {
                let known = numbers.entry(row.clone()).or_default();
                order.extend(known.is_empty().then_some(row));
                known.push(index + 1);
            }
            if order.len() > CHANGES_MAX {
                return Ok(false);
            }
        }
        self.add("Items", [old_items.len(), annex.items.len()].map(say::count));

        for row in order {
            let scope = match &numbers[&row][..] {
                _ if annex.items.len() == 1 => String::new(),
                all if all.len() == annex.items.len() => "All items: ".into(),
                [number] => format!("Item {number}: "),
                several => format!("Items {}: ", ranges(several)),
            };
            let [label, before, after] = row;
            self.rows.push([sentence!("{}{}", scope, label), before, after]);
        }
        Ok(true)
    }

    fn item(&mut self, offer: &Offer, old: Option<&Item>, new: &Item) -> Result<Vec<Row>, OfferError> {
        let mut rows = self.parameters(old, new)?;
        rows.extend(self.sources(offer, old, new)?);
        rows.extend(differences(&old.map(|it| self.item_facts(it)).unwrap_or_default(), &self.item_facts(new)));

        // Changes that are over are merged into the item.
        let Some(old) = old else { return Ok(rows) };
        let start = self.replaced.undecided_start();
        let first_reading = self.first_reading(offer);
        let past = |item: &Item| {
            let parameters = Vec::from_iter(item.parameterChanges.iter().filter(|it| it.time <= start).cloned());
            let sources = Vec::from_iter(item.sourceChanges.iter().filter(|it| it.time <= first_reading).cloned());
            (parameters, sources)
        };
        let before = past(old);
        let after = past(new);
        let is_extended = after.0.starts_with(&before.0) && after.1.starts_with(&before.1);
        if !is_extended || rows.is_empty() {
            let [before, after] = [before, after].map(|(parameters, sources)| parameters.len() + sources.len());
            rows.push([
                "Changes on record for decided periods".into(),
                say::count(before),
                sentence!("{}, rewritten", after),
            ]);
        }
        Ok(rows)
    }

    fn item_facts(&self, item: &Item) -> Vec<(String, Sentence)> {
        let Item {
            parameters: _,
            parameterChanges: _,
            sources: _,
            sourceChanges: _,
            name,
            payee,
            lowest,
            highest,
            tolerance,
            gapCap: gap_cap,
            from,
            until,
            utcOffsets: offsets,
        } = item;
        let offsets = offsets.iter().map(|it| sentence!("{} s from {}", it.offset, say::time(it.from, self.zone)));
        let offsets = Vec::from_iter(offsets);
        let facts = [
            ("Billed from", if *from == 0 { "the start".into() } else { self.time(*from) }),
            ("Billed until", if *until == 0 { "the end".into() } else { self.time(*until) }),
            ("Name", say::quote(name)),
            ("Paid to payee", (u32::from(*payee) + 1).to_string().into()),
            ("Lowest amount in each undecided period", self.currency.say(*lowest)),
            ("Highest amount in each undecided period", self.currency.say(*highest)),
            ("Tolerance in each undecided period", self.amount(*tolerance)),
            ("Cap on the cost of missing readings", if *gap_cap == 0 { NONE.into() } else { self.amount(*gap_cap) }),
            ("Offsets from UTC", if offsets.is_empty() { NONE.into() } else { Sentence::join(offsets, ", ") }),
        ];
        facts.map(|(label, value)| (label.to_owned(), value)).into()
    }

    /// Compares the parameters at every undecided time.
    fn parameters(&mut self, old: Option<&Item>, new: &Item) -> Result<Vec<Row>, OfferError> {
        let start = self.replaced.undecided_start();
        let cuts =
            |item: &Item| BTreeSet::from_iter(item.parameterChanges.iter().map(|it| it.time).filter(|it| *it > start));
        let old_cuts = old.map(cuts).unwrap_or_default();
        let new_cuts = cuts(new);
        let both = |time: u64| (old.map(|it| parameters_after(it, time)), parameters_after(new, time));

        let mut rows = Vec::new();
        let mut times = vec![start];
        for time in old_cuts.union(&new_cuts).copied() {
            if both(time) != both(time - 1) {
                times.push(time);
            } else if old_cuts.contains(&time) != new_cuts.contains(&time) {
                // The terms then run once more or less, which can change a fixed charge.
                let [before, after] =
                    [&old_cuts, &new_cuts].map(|it| if it.contains(&time) { "yes" } else { "no" }.into());
                rows.push([sentence!("The bill is cut at {}", self.time(time)), before, after]);
            }
        }
        for (index, time) in times.iter().enumerate() {
            let (before, after) = both(*time);
            let until = times.get(index + 1).map(|it| sentence!(" until {}", self.time(*it))).unwrap_or_default();
            let when = sentence!(", from {}{}", say::time(*time, self.zone), until);
            let values = self.values(before, after, &new.sources)?;
            rows.extend(
                values.into_iter().map(|[label, before, after]| [sentence!("{}{}", label, when), before, after]),
            );
        }
        Ok(rows)
    }

    /// Compares two sets of parameters value by value, or else as bytes.
    fn values(&mut self, old: Option<&Bytes>, new: &Bytes, sources: &[Source]) -> Result<Vec<Row>, OfferError> {
        if old == Some(new) {
            return Ok(Vec::new());
        }
        let key = (old.cloned(), new.clone(), sources.iter().map(|it| (it.mappingId, it.property)).collect());
        if let Some(known) = self.known.get(&key) {
            return Ok(known.clone());
        }

        let properties = properties_of(self.chain, sources)?.unwrap_or_default();
        let scales = Scales { currency: self.currency, zone: self.zone, sources: &properties };
        let values = |bytes: &Bytes| {
            let all = self.schema?.values(&self.schema?.decode(bytes)?, scales);
            Some(Vec::from_iter(all.into_iter().map(|it| (it.label, it.shown))))
        };
        let readable = old.map_or(Some(Vec::new()), values).zip(values(new));
        let mut rows = readable.map(|(before, after)| differences(&before, &after)).unwrap_or_default();
        if rows.is_empty() {
            rows.push([
                "Encoded parameters".into(),
                old.map_or(NONE.into(), |it| Part::hex(it).into()),
                Part::hex(new).into(),
            ]);
        }
        self.known.insert(key, rows.clone());
        Ok(rows)
    }

    /// Returns the time up to which no reading counts for an undecided bill.
    fn first_reading(&self, offer: &Offer) -> u64 {
        let margin = offer.timing.marginSeconds.max(self.replaced.offer.timing.marginSeconds);
        self.replaced.billed_until.saturating_sub(u64::from(margin) + 1)
    }

    /// Compares the sources at every time whose readings an undecided bill can use.
    fn sources(&self, offer: &Offer, old: Option<&Item>, new: &Item) -> Result<Vec<Row>, OfferError> {
        let first = self.first_reading(offer);
        let mut rows = Vec::new();
        for place in 0..new.sources.len().max(old.map_or(0, |it| it.sources.len())) {
            let number = place + 1;
            let before = old.and_then(|it| source_after(it, place, first));
            let after = source_after(new, place, first);
            if before != after {
                let [before, after] = self.pair_of_sources(before, after)?;
                rows.push([sentence!("Source {} in all undecided periods", number), before, after]);
            }

            let changes = |item: &Item| {
                let own = item.sourceChanges.iter().filter(|it| usize::from(it.source) == place && it.time > first);
                Vec::from_iter(own.cloned())
            };
            let old_changes = old.map(changes).unwrap_or_default();
            let new_changes = changes(new);
            for time in BTreeSet::from_iter(old_changes.iter().chain(&new_changes).map(|it| it.time)) {
                let [dropped, added] =
                    [&old_changes, &new_changes].map(|all| Vec::from_iter(all.iter().filter(|it| it.time == time)));
                if dropped != added {
                    let in_force = old.and_then(|it| source_after(it, place, time));
                    let [before, after] = self.pair_of_sources(in_force, source_after(new, place, time))?;
                    let label = sentence!("Source {} after {}", number, self.time(time));
                    let before = sentence!("{}{}", before, self.exchanges(&dropped)?);
                    let after = sentence!("{}{}", after, self.exchanges(&added)?);
                    rows.push([label, before, after]);
                }
            }
        }
        Ok(rows)
    }

    /// Describes two sources, and spells out their identifiers if they differ only in those.
    fn pair_of_sources(&self, old: Option<&Source>, new: Option<&Source>) -> Result<[Sentence; 2], OfferError> {
        let describe =
            |source: Option<&Source>| source.map_or(Ok(Sentence::from(NONE)), |it| describe_source(self.chain, it));
        let mut texts = [describe(old)?, describe(new)?];
        if old != new && texts[0] == texts[1] {
            for (text, source) in texts.iter_mut().zip([old, new].into_iter().flatten()) {
                let Source { thing, device, mappingId: mapping, property, minTrustLevel: trust, keyType: key, .. } =
                    source;
                text.push(sentence!(
                    " ({}, {}, {}, {}, {})",
                    thing,
                    device,
                    mapping,
                    property,
                    format!("{trust:?}, {key:?}")
                ));
            }
        }
        Ok(texts)
    }

    /// Describes the values of the counters that replacements declare.
    fn exchanges(&self, changes: &[&SourceChange]) -> Result<Sentence, OfferError> {
        let mut text = Sentence::default();
        for SourceChange { source: _, time: _, next, isCounter: is_counter, lastValue: last, firstValue: first } in
            changes.iter().copied()
        {
            let property = properties_of(self.chain, slice::from_ref(next))?.and_then(|mut it| it.pop());
            let decimals = property.as_ref().map_or(0, |it| -i32::from(it.exponent));
            let unit = property.map(|it| unit_label(&it.unit)).unwrap_or_default();
            let [last, first] =
                [last, first].map(|it| say::quantity(&format_decimal(I256::unchecked_from(*it), decimals), &unit));
            text.push(match is_counter {
                true => sentence!("; the old counter ends at {}, and the new one starts at {}", last, first),
                false => sentence!("; it continues the previous series"),
            });
        }
        Ok(text)
    }
}

/// Returns a row for each label whose value differs, or that only one side has.
fn differences(before: &[(String, Sentence)], after: &[(String, Sentence)]) -> Vec<Row> {
    // A label can repeat, so its first value in force belongs to its first proposed one.
    let mut old = BTreeMap::<&String, Vec<&Sentence>>::new();
    for (label, value) in before.iter().rev() {
        old.entry(label).or_default().push(value);
    }
    let mut rows = Vec::new();
    for (label, value) in after {
        let previous = old.get_mut(label).and_then(Vec::pop);
        if previous != Some(value) {
            rows.push([label.into(), previous.cloned().unwrap_or_else(|| NONE.into()), value.clone()]);
        }
    }
    for (label, values) in old {
        rows.extend(values.into_iter().map(|value| [label.into(), value.clone(), NONE.into()]));
    }
    rows
}

/// Returns every value in a JSON document, with its path in words.
fn leaves(document: &Value) -> Vec<(String, Sentence)> {
    let mut found = Vec::new();
    let mut pending = vec![(String::new(), document)];
    while let Some((label, value)) = pending.pop() {
        let separator = if label.is_empty() { "" } else { " / " };
        // An address is a key too, and has no words.
        let word = |name: &str| if name.starts_with("0x") { name.to_owned() } else { label_of(name) };
        match value {
            Value::Object(members) => {
                pending
                    .extend(members.iter().rev().map(|(name, it)| (format!("{label}{separator}{}", word(name)), it)));
            }
            Value::Array(all) => {
                pending.extend(all.iter().enumerate().rev().map(|(at, it)| (format!("{label} {}", at + 1), it)))
            }
            Value::Null => {}
            Value::String(text) => found.push((label, Part::text(text).into())),
            other => found.push((label, Part::text(other.to_string()).into())),
        }
    }
    found
}

/// Formats ascending numbers, such as `1 to 3, 7`.
fn ranges(numbers: &[usize]) -> String {
    let range = |run: &[usize]| match run {
        [first, .., last] => format!("{first} to {last}"),
        _ => run[0].to_string(),
    };
    Vec::from_iter(numbers.chunk_by(|a, b| a + 1 == *b).map(range)).join(", ")
}
