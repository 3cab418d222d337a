//! Lists what an offer says, with exact numbers.
use crate::{
    money::Currency,
    offer::{
        Chain, Description, Device, OfferError, gap_bearer, last_segment, properties_of,
        rehearsal::variants::{VARIANTS_MAX, variants},
        timeline::{all_sources, parameters_after, parameters_from},
    },
    parameters::{Scales, Schema, TemplateKind, int},
    say, templates,
    view::visible,
};
use alloy_primitives::{Address, B256, Bytes};
use jiff::tz::TimeZone;
use pervade_contracts::agreements::{Annex, Bearer, Item, Offer, Source};
use pervade_rpc_types::{
    ChartLimit, GapBearer, InvoiceFormat, InvoiceParty, InvoiceSettings, Part, Phrase, ReviewFact, ReviewSection,
    Sentence, sentence,
};
use pervade_rules::Rules;
use std::collections::{BTreeMap, BTreeSet};

/// The most sources that are listed in full. A review names the devices of the others.
const LISTED_SOURCES_MAX: usize = 256;

fn fact(label: impl Phrase, value: impl Phrase) -> ReviewFact {
    ReviewFact::new(None, Sentence::from(&label).escaped(visible), Sentence::from(&value).escaped(visible))
}

/// Returns the fact of a parameter, whose label is its path. `when` is the end of that label.
fn parameter(label: &str, when: &Sentence, value: impl Phrase) -> ReviewFact {
    let (group, name) = label.rsplit_once(" / ").map_or((None, label), |(group, name)| (Some(visible(group)), name));
    let ReviewFact { name_parts, value_parts, .. } = fact(sentence!("{}{}", name, when), value);
    ReviewFact::new(group, name_parts, value_parts)
}

pub(super) fn account_name(chain: &dyn Chain, account: Address) -> Result<Sentence, OfferError> {
    Ok(chain
        .member(account)?
        .map_or_else(|| sentence!("{}", account), |name| sentence!("{} ({})", say::text(&name), account)))
}

pub(super) fn device_name(device: &Device) -> Sentence {
    let name = if device.tag.is_zero() { device.thing } else { device.tag };
    device
        .id
        .as_deref()
        .or(device.proved_id.as_deref())
        .map_or_else(|| sentence!("the private device {}", name), say::text)
}

/// Returns the sum of the items' tolerances.
pub(super) fn tolerance(annex: &Annex) -> i128 {
    annex.items.iter().map(|it| it.tolerance).fold(0, i128::saturating_add_unsigned)
}

/// Returns the sums of the items' lowest and highest amounts.
pub(super) fn lowest_and_highest(annex: &Annex) -> [i128; 2] {
    let sum = |of: fn(&Item) -> i128| annex.items.iter().map(of).fold(0, i128::saturating_add);
    [sum(|it| it.lowest), sum(|it| it.highest)]
}

pub(super) const fn bearer_name(bearer: Bearer) -> &'static str {
    match gap_bearer(bearer) {
        GapBearer::Supplier => "the supplier",
        GapBearer::Customer => "the customer",
        GapBearer::Neither => "neither party, so the estimate is paid",
    }
}

/// Returns the most that missing readings can cost the supplier and the customer per period, if no one decides.
///
/// This holds even if the terms fail, so it follows from the limits alone. A party is safe only if the other bears
/// the gaps, and a cap gives back to it all that lies beyond.
pub(super) fn exposure(offer: &Offer, annex: &Annex) -> [i128; 2] {
    let shipment = Schema::of_code(offer.termsHash, None).ok().filter(|it| it.kind == Some(TemplateKind::ColdChain));
    let mut forgiven = BTreeMap::<&Bytes, i128>::new();
    let mut sums = [0i128; 2];
    for item in &annex.items {
        let width = item.highest.saturating_sub(item.lowest);
        let tolerance = 0i128.saturating_add_unsigned(item.tolerance);
        let beyond_cap = if item.gapCap == 0 { 0 } else { width.saturating_sub_unsigned(item.gapCap) };
        let protected = beyond_cap.max(tolerance);
        // A load that thaws at open doors breaks no assumption. So a gap can hide the whole freight.
        let of_parameters =
            |bytes: &Bytes| shipment.as_ref().and_then(|it| it.decode(bytes)).map_or(0, |raw| int(&raw["price"]));
        let hidden = parameters_from(item, 0).map(|it| *forgiven.entry(it).or_insert_with(|| of_parameters(it))).max();
        let losses = match gap_bearer(offer.money.gapBearer) {
            GapBearer::Supplier => [width, protected.saturating_add(hidden.unwrap_or(0))],
            GapBearer::Customer => [protected, width],
            GapBearer::Neither => [width, width],
        };
        for (sum, loss) in sums.iter_mut().zip(losses) {
            *sum = sum.saturating_add(loss.min(width));
        }
    }
    sums
}

/// Returns the facts of an offer, and those of its annex if the client may read it.
///
/// # Errors
/// Returns an error if the chain cannot be read.
pub fn sections(
    chain: &dyn Chain,
    offer: &Offer,
    annex: Option<&Annex>,
    currency: &Currency,
) -> Result<Vec<ReviewSection>, OfferError> {
    let description = annex.map(|it| Description::parse(it.details.as_bytes())).unwrap_or_default();
    let mut all = vec![
        ("Parties".to_owned(), parties(chain, offer)?),
        ("Time".to_owned(), times(offer, &description)),
        ("Money".to_owned(), money(offer, annex, currency, &description)),
        ("Missing readings".to_owned(), gaps(offer, annex, currency)),
    ];

    let code = templates::by_code_hash(offer.termsHash).map(|it| sentence!("the template {}", it.name));
    let code = fact("Code", code.unwrap_or_else(|| sentence!("custom, with the hash {}", offer.termsHash)));
    let schema = Schema::of_code(offer.termsHash, description.terms.as_ref()).ok();
    let is_shipment = TemplateKind::of_code(offer.termsHash) == Some(TemplateKind::ColdChain);
    let zone = description.zone();
    let groups = annex.map(|it| variants(&it.items, 0..it.items.len())).unwrap_or_default();
    let items = annex.map(|it| &it.items[..]).unwrap_or_default();
    if groups.is_empty() {
        all.push(("Terms".to_owned(), vec![code.clone()]));
    }

    for group in groups.iter().take(VARIANTS_MAX) {
        let item = &items[group[0]];
        let mut terms = vec![code.clone()];
        let mut assumptions = Vec::new();
        let shown = item.sources.len().min(Rules::LATEST.terms.sources_max);
        let properties = properties_of(chain, &item.sources[..shown])?.unwrap_or_default();
        let scales = Scales { currency, zone: &zone, sources: &properties };
        // After the first parameters come the values that each change alters.
        let changes =
            item.parameterChanges.iter().map(|it| (sentence!(", from {}", say::time(it.time, &zone)), &it.parameters));
        let mut previous = BTreeSet::<(String, Sentence)>::new();
        for (when, parameters) in [(Sentence::default(), &item.parameters)].into_iter().chain(changes) {
            chain.check_time()?;
            let Some(values) = schema.as_ref().and_then(|it| Some(it.values(&it.decode(parameters)?, scales))) else {
                terms.push(fact(sentence!("Unreadable parameters{}", when), Part::hex(parameters)));
                continue;
            };
            let current = BTreeSet::from_iter(values.iter().map(|it| (it.label.clone(), it.shown.clone())));
            let is_zero = |key: &str| values.iter().any(|it| it.key == key && it.number == Some(0));
            let lacks_origin = is_shipment && is_zero("origin.latitude") && is_zero("origin.longitude");
            for value in values.iter().filter(|it| !previous.contains(&(it.label.clone(), it.shown.clone()))) {
                let section = if value.is_assumption { &mut assumptions } else { &mut terms };
                let is_unset = lacks_origin && value.key.starts_with("origin.");
                section.push(ReviewFact { is_unset, ..parameter(&value.label, &when, &value.shown) });
            }
            let dropped = previous.iter().filter(|(label, _)| values.iter().all(|it| it.label != *label));
            terms.extend(dropped.map(|(label, _)| parameter(label, &when, "none")));
            previous = current;
        }
        if items.len() > 1 {
            terms.push(fact(
                "Amount per item",
                sentence!("{} to {}", currency.say(item.lowest), currency.say(item.highest)),
            ));
            terms.push(fact("Tolerance per item", currency.say(0i128.saturating_add_unsigned(item.tolerance))));
            let cap = currency.say(0i128.saturating_add_unsigned(item.gapCap));
            terms.extend((item.gapCap > 0).then(|| fact("Cap on the cost of missing readings per item", cap)));
        }

        let scope = match (groups.len(), group.len() - 1) {
            (1, _) => String::new(),
            (_, 0) => format!(" of item {}", group[0] + 1),
            (_, more) => format!(" of item {} and {more} more", group[0] + 1),
        };
        all.extend([(format!("Terms{scope}"), terms), (format!("Physical assumptions{scope}"), assumptions)]);
    }

    all.push(("Sources".to_owned(), sources(chain, offer, items, &zone)?));
    Ok(all.into_iter().filter(|it| !it.1.is_empty()).map(|(title, facts)| ReviewSection { title, facts }).collect())
}

fn parties(chain: &dyn Chain, offer: &Offer) -> Result<Vec<ReviewFact>, OfferError> {
    let mut facts = Vec::new();
    for (label, account, none) in [
        ("Supplier, who is paid", offer.supplier, "none"),
        ("Customer, who pays", offer.customer, "none"),
        ("Arbiter", offer.arbiter, "the validators"),
        ("Referee", offer.referee, "none"),
    ] {
        facts.push(fact(label, if account.is_zero() { none.into() } else { account_name(chain, account)? }));
    }
    for (index, payee) in offer.payees.iter().enumerate().filter(|_| offer.payees != [offer.supplier]) {
        facts.push(fact(sentence!("Payee {}", index + 1), account_name(chain, *payee)?));
    }
    Ok(facts)
}

fn times(offer: &Offer, description: &Description) -> Vec<ReviewFact> {
    let timing = &offer.timing;
    let zone = description.zone();
    let time = |time: Option<&u64>| say::time(time.copied().unwrap_or(0), &zone);
    let mut lengths = Vec::from_iter((0..offer.period_count()).map(|it| offer.boundary(it + 1) - offer.boundary(it)));
    lengths.sort_unstable();
    let periods = lengths.chunk_by(|a, b| a == b).map(|it| sentence!("{} of {}", it.len(), say::duration(it[0])));
    vec![
        fact("Start", time(timing.boundaries.first())),
        fact("End", time(Some(&offer.end()))),
        fact("Periods", if lengths.is_empty() { sentence!("none") } else { Sentence::join(periods, ", ") }),
        fact(
            "Minimum term",
            if timing.minimumEnd == 0 {
                sentence!("none")
            } else {
                sentence!("until {}", time(Some(&timing.minimumEnd)))
            },
        ),
        fact(
            "Notice",
            if timing.noticeSeconds == 0 { sentence!("none") } else { say::duration(timing.noticeSeconds.into()) },
        ),
        fact("Time zone", description.time_zone.as_deref().unwrap_or("UTC")),
        fact("Offer open until", time(Some(&timing.expiry))),
        fact("Time for late readings", say::duration(timing.waitingSeconds.into())),
        fact("Time to state a closed period", say::duration(timing.responseSeconds.into())),
        fact("Time to rule on a held amount", say::duration(timing.rulingSeconds.into())),
        fact("Time for the referee to correct a bill", say::duration(timing.correctionSeconds.into())),
        fact("Margin around a period", say::duration(timing.marginSeconds.into())),
    ]
}

fn money(offer: &Offer, annex: Option<&Annex>, currency: &Currency, description: &Description) -> Vec<ReviewFact> {
    let payment = match offer.money.token {
        _ if offer.is_on_account() => "on account: the amount is guaranteed, but its payment is not".into(),
        token if token.is_zero() => "from an escrow in ether".into(),
        token => sentence!("from an escrow in the token {}, with {} decimals", token, currency.decimals),
    };
    let visibility = match (offer.isConfidential, offer.is_public()) {
        (true, _) if templates::by_code_hash(offer.termsHash).is_none() => {
            "the code of the terms with any prices in it, but neither parameters nor amounts"
        }
        (true, _) => "neither prices nor amounts",
        (_, true) => "prices and amounts",
        _ => "amounts, including the highest possible one, which reveals a fixed price such as a freight",
    };
    let mut facts = vec![fact("Payment", payment), fact("Other members see", visibility)];

    if let Some(annex) = annex {
        let [lowest, highest] = lowest_and_highest(annex);
        facts.extend((annex.items.len() > 1).then(|| fact("Items", say::count(annex.items.len()))));
        facts.push(fact("Amount per period", sentence!("{} to {}", currency.say(lowest), currency.say(highest))));
        facts.push(fact("Tolerance per period", currency.say(tolerance(annex))));
        if offer.period_count() > 1 {
            let total = |amount: i128| currency.say(amount.saturating_mul(offer.period_count().into()));
            facts.push(fact("Most in all periods", total(highest)));
            facts.push(fact("Tolerance in all periods", total(tolerance(annex))));
        }

        facts.extend(invoice_facts(description.invoice.clone().unwrap_or_default()));
        facts.extend(description.order_reference.as_ref().map(|it| fact("Order reference", say::text(it))));
    }

    let deposit = Currency::ether().say(0i128.saturating_add_unsigned(offer.money.arbitrationDeposit));
    facts.push(fact("Cost of a dispute per party", deposit));
    facts
}

fn gaps(offer: &Offer, annex: Option<&Annex>, currency: &Currency) -> Vec<ReviewFact> {
    let mut facts = vec![fact("Borne by", bearer_name(offer.money.gapBearer))];
    let Some(annex) = annex else { return facts };
    if annex.items.iter().all(|it| it.gapCap > 0) {
        let cap = annex.items.iter().map(|it| it.gapCap).fold(0, i128::saturating_add_unsigned);
        facts.push(fact("Cap per period, beyond the estimate", currency.say(cap)));
    }
    let [supplier, customer] = exposure(offer, annex).map(|it| currency.say(it));
    facts.push(fact("Most that they cost the supplier per period, if no one decides", supplier));
    facts.push(fact("Most that they cost the customer per period, if no one decides", customer));
    facts
}

fn invoice_facts(invoice: InvoiceSettings) -> Vec<ReviewFact> {
    let rate = invoice.vat_percent.map_or("the seller's rate".into(), |it| say::percent(&it));
    let vat = match (invoice.reverse_charge, invoice.includes_vat) {
        (true, _) => "reverse charge: the customer accounts for it".into(),
        (false, true) => sentence!("included at {}", rate),
        (false, false) => sentence!("added at {}", rate),
    };
    let format = match invoice.format {
        InvoiceFormat::En16931 => None,
        InvoiceFormat::Xrechnung => Some("XRechnung"),
        InvoiceFormat::Peppol => Some("Peppol BIS"),
    };

    let mut facts = vec![fact("VAT", vat)];
    facts.extend(format.map(|name| fact("Format of invoices", name)));
    facts.extend(invoice.currency.map(|code| fact("Currency of invoices", say::text(&code))));
    facts.extend(invoice.payment_days.map(|days| fact("Days to pay an invoice", days.to_string())));
    facts.extend(invoice.seller.map(|it| fact("Seller on invoices", address_line(it))));
    for (account, party) in invoice.payees {
        facts.push(fact("Payee on invoices", sentence!("{}: {}", say::text(&account), address_line(party))));
    }
    facts.extend(invoice.buyer.map(|it| fact("Buyer on invoices", address_line(it))));
    facts.extend(invoice.buyer_reference.map(|it| fact("Buyer's reference", say::text(&it))));
    facts
}

fn address_line(party: InvoiceParty) -> Sentence {
    let InvoiceParty { name, street, postal_code, city, country, vat_id, iban, contact, phone, email, peppol_id } =
        party;
    let parts = [Some(name), street, postal_code, city, Some(country), vat_id, iban, contact, phone, email, peppol_id];
    Sentence::join(parts.into_iter().flatten().map(Part::text), ", ")
}

fn sources(chain: &dyn Chain, offer: &Offer, items: &[Item], zone: &TimeZone) -> Result<Vec<ReviewFact>, OfferError> {
    let mut facts = Vec::new();
    let mut unlisted = 0;
    for (item, of) in items.iter().zip(1_usize..) {
        let name = if items.len() > 1 { format!("Item {of}, source") } else { "Source".to_owned() };
        let payee = if offer.payees.len() > 1 { format!(", for payee {}", item.payee + 1) } else { String::new() };
        let times = item.sources.iter().map(|_| None).chain(item.sourceChanges.iter().map(|it| Some(it.time)));
        for ((place, source), time) in all_sources(item).zip(times) {
            if facts.len() >= LISTED_SOURCES_MAX {
                unlisted += 1;
                continue;
            }
            let when = time.map(|it| sentence!(", after {}", say::time(it, zone))).unwrap_or_default();
            facts.push(fact(
                sentence!("{} {}{}", name, place + 1, when),
                sentence!("{}{}", describe_source(chain, source)?, payee),
            ));
        }
        for (bound, time) in [("from", item.from), ("until", item.until)] {
            if time != 0 && facts.len() < LISTED_SOURCES_MAX {
                facts.push(fact(sentence!("Item {} is billed {}", of, bound), say::time(time, zone)));
            }
        }
    }
    facts.extend((unlisted > 0).then(|| fact("Further sources", say::count(unlisted))));
    Ok(facts)
}

/// Names every device by its terms, its payee and its owner, unless [`sections`] already shows all of that.
pub(super) fn roster(annex: &Annex, devices: &[Vec<(String, String)>]) -> Option<ReviewSection> {
    let groups = variants(&annex.items, 0..annex.items.len());
    let mut names = BTreeMap::<_, BTreeSet<&str>>::new();
    for (first, index) in groups.iter().flat_map(|group| group.iter().map(|index| (group[0], *index))) {
        for (owner, name) in &devices[index] {
            names.entry((first + 1, annex.items[index].payee + 1, owner)).or_default().insert(name);
        }
    }
    let facts = names.into_iter().map(|((item, payee, owner), names)| {
        fact(
            sentence!("Like item {}", item),
            sentence!("of {}, for payee {}: {}", say::text(owner), payee, say::text(&Vec::from_iter(names).join(", "))),
        )
    });
    let is_needed = groups.len() > 1 || devices.iter().map(Vec::len).sum::<usize>() > LISTED_SOURCES_MAX;
    is_needed.then(|| ReviewSection { title: "All devices".into(), facts: facts.collect() })
}

pub(super) fn describe_source(chain: &dyn Chain, source: &Source) -> Result<Sentence, OfferError> {
    let (Some(device), Some(mapping)) = (chain.device(source)?, chain.mapping(source.mappingId)?) else {
        return Ok(sentence!("{}, which is not registered", source.thing));
    };
    let property = mapping.properties.iter().find(|it| it.id == source.property);
    let property =
        property.map_or_else(|| sentence!("An unknown property"), |it| say::property(&it.iri, last_segment(it)));
    let subject = (source.subject != B256::ZERO).then(|| sentence!(" about {}", source.subject));
    let owner = chain.member(device.owner)?.map_or_else(|| sentence!("{}", device.owner), |name| say::text(&name));
    let mapping = mapping.name.map_or_else(|| sentence!("{}", source.mappingId), Sentence::from);
    let proof = if source.key.is_empty() {
        sentence!("with no key, at the trust level {}", format!("{:?}", source.minTrustLevel).to_lowercase())
    } else {
        sentence!("signed with the key {}", Part::hex(&source.key))
    };
    Ok(sentence!(
        "{}{} from {} of {}, by the mapping {}, {}",
        property,
        subject,
        device_name(&device),
        owner,
        mapping,
        proof
    ))
}

/// Returns the texts that an item's parameters and a source's mapping mention. A series has only the hashes of texts.
pub fn known_texts(chain: &dyn Chain, offer: &Offer, annex: &Annex, item: &Item, source: &Source) -> Vec<String> {
    let description = Description::parse(annex.details.as_bytes());
    let of_parameters = || {
        let schema = Schema::of_code(offer.termsHash, description.terms.as_ref()).ok()?;
        let properties = properties_of(chain, &item.sources).ok()??;
        let scales = Scales { currency: &Currency::ether(), zone: &description.zone(), sources: &properties };
        let values = schema.values(&schema.decode(parameters_after(item, chain.now()))?, scales);
        Some(Vec::from_iter(values.into_iter().filter_map(|it| it.text)))
    };
    let mut texts = of_parameters().unwrap_or_default();
    let mapping = chain.mapping(source.mappingId).ok().flatten();
    texts.extend(mapping.iter().flat_map(|it| it.texts()).map(str::to_owned));
    texts
}

/// Returns the thresholds that an item's parameters set for one of its sources, or `None` if they are unreadable.
pub fn chart_limits(
    chain: &dyn Chain,
    offer: &Offer,
    annex: &Annex,
    item: usize,
    source: usize,
) -> Option<Vec<ChartLimit>> {
    let description = Description::parse(annex.details.as_bytes());
    let item = annex.items.get(item)?;
    let schema = Schema::of_code(offer.termsHash, description.terms.as_ref()).ok()?;
    let properties = properties_of(chain, &item.sources).ok()??;
    // No threshold is an amount, so the currency does not matter.
    let scales = Scales { currency: &Currency::ether(), zone: &description.zone(), sources: &properties };
    Some(schema.limits(parameters_after(item, chain.now()), scales, source))
}
