//! Checks that the sources will count, and who can falsify or withhold them.
use super::{
    Proposal, Review, Risk,
    facts::{account_name, device_name, roster},
    payments::paid_for,
};
use crate::{
    money::format_decimal,
    offer::{
        Chain, Device, DeviceList, FIRST_STREAMS_MAX, MappingDocument, OfferError, Report,
        calendar::DAY,
        gaps::bearing_party,
        properties_of,
        rehearsal::schedule::EVIDENCE_MIN,
        timeline::{all_sources, latest_sources, source_after},
    },
    parameters::{Schema, TemplateKind},
    say,
    view::visible,
};
use alloy_primitives::{Address, B256, I256};
use jiff::tz::TimeZone;
use pervade_billing::sources::device_of;
use pervade_contracts::{
    IThings::TrustLevel,
    agreements::{Item, Offer, Source},
};
use pervade_readings::series::{Reason, Series};
use pervade_rpc_types::{Part, ReviewedMapping, Sentence, sentence};
use pervade_semantics::{Property, ValueKind};
use serde_json::json;
use std::{
    collections::{BTreeMap, BTreeSet},
    slice,
};

/// The most mappings of an offer that a review shows. It refuses an offer with more.
const MAPPINGS_MAX: usize = 64;
/// The most sentences on trust. The findings cover all further sources.
const TRUST_SENTENCES_MAX: usize = 32;
/// The most unsigned devices that one sentence names.
const NAMED_DEVICES_MAX: usize = 4;

/// What decides who can falsify or withhold a source: the owner, the gateways, and whether it is unsigned.
type Origin = (Address, Vec<Address>, bool);

fn origin(source: &Source, device: &Device) -> Origin {
    (device.owner, device.gateways.clone(), source.key.is_empty())
}

/// The sources with one [`Origin`], for which the first one stands.
struct Alike<'a> {
    source: &'a Source,
    device: Device,
    is_counter: bool,
    /// Whether an amendment makes them less trustworthy.
    is_worse: bool,
    /// The names of their devices, in the order of the items.
    names: Vec<Sentence>,
    listed: BTreeSet<B256>,
}

impl Alike<'_> {
    /// Names the first devices, and counts the others.
    fn devices(&self) -> Sentence {
        let (named, rest) = self.names.split_at(self.names.len().min(NAMED_DEVICES_MAX));
        let named = Sentence::join(named.iter().cloned(), ", ");
        if rest.is_empty() { named } else { sentence!("{} and {} more", named, say::count(rest.len())) }
    }
}

/// Checks the sources of the items with some indexes, at all times.
pub(super) fn check(review: &mut Review<'_>, scope: &[usize]) -> Result<(), OfferError> {
    let chain = review.chain;
    let Proposal { offer, annex, replaced, .. } = review.proposal;
    let template = Schema::of_code(offer.termsHash, None).ok();
    let kind = template.as_ref().and_then(|it| it.kind);
    let rules = |it: &Offer| (it.money.gapBearer, it.referee, it.payees.len());
    let has_same_rules = replaced.is_some_and(|it| rules(it.offer) == rules(offer));
    let mut origins = BTreeMap::new();
    let mut groups = Vec::new();
    let mut unreadable = BTreeSet::new();
    let mut devices = vec![Vec::new(); annex.items.len()];
    for index in scope.iter().copied() {
        let item = &annex.items[index];
        for (place, source) in all_sources(item) {
            chain.check_time()?;
            let (Some(device), Some(mapping)) = (chain.device(source)?, chain.mapping(source.mappingId)?) else {
                let message = sentence!("The thing {} or its mapping is not registered.", source.thing);
                review.findings.add("invalid-source", Risk::Fatal, message);
                continue;
            };
            if !show_mapping(review, source.mappingId, &mapping)? {
                return Ok(());
            }

            if device.is_private != offer.streams.iter().any(|it| it.may_share(source)) {
                let message = sentence!("The offer must share {} exactly if it is private.", device_name(&device));
                review.findings.add("invalid-source", Risk::Fatal, message);
            }
            check_counting(review, source, &device, &mapping)?;
            if replaced.is_none() {
                let owner = chain.member(device.owner)?.unwrap_or_else(|| device.owner.to_string());
                devices[index].push((owner, device_name(&device).to_string()));
            }

            // The next reading of a meter closes its gap, whatever the model calls its values.
            let is_metered = matches!(kind, Some(TemplateKind::Metered | TemplateKind::IndexInsurance));
            let is_counter =
                is_metered || mapping.properties.iter().any(|it| it.id == source.property && it.is_counter);
            // One source stands for all of its origin, but one that is agreed must not stand for a new one.
            let is_new = review.alters(index, |old| introduces(old, item, place, source));
            let is_familiar = is_familiar(review, index, place, source, &device)?;
            let is_worse = is_new && !is_familiar;
            let is_agreed = is_familiar && has_same_rules;
            if !is_agreed {
                let group = *origins.entry((origin(source, &device), is_counter, is_worse)).or_insert_with(|| {
                    let device = device.clone();
                    groups.push(Alike {
                        source,
                        device,
                        is_counter,
                        is_worse,
                        names: Vec::new(),
                        listed: BTreeSet::new(),
                    });
                    groups.len() - 1
                });
                let alike = &mut groups[group];
                if alike.listed.insert(device_of(source)) {
                    alike.names.push(device_name(&device));
                }
            }
            if device.id.is_none() && unreadable.insert((device.owner, is_new)) {
                doubt_unreadable(review, &device)?;
            }
        }
        check_replacements(review, index)?;
        if let Some(schema) = template.as_ref().filter(|_| kind == Some(TemplateKind::ColdChain)) {
            delivery(review, schema, &Item { sources: latest_sources(item), ..item.clone() })?;
        }
    }
    for alike in &groups {
        trust(review, alike)?;
        custody(review, &alike.device, alike.is_counter)?;
    }
    review.result.sections.extend(roster(annex, &devices).filter(|_| replaced.is_none()));
    check_sharing(review)
}

/// Returns whether an amended item puts a source into a place, or returns to one that the old item has left.
fn introduces(old: &Item, new: &Item, place: usize, source: &Source) -> bool {
    !all_sources(old).any(|it| it == (place, source))
        || new.sourceChanges.iter().any(|it| it.next == *source && !old.sourceChanges.contains(it))
}

/// Returns whether an amendment's source is as trustworthy as the one that it replaces.
fn is_familiar(
    review: &Review<'_>,
    index: usize,
    place: usize,
    source: &Source,
    device: &Device,
) -> Result<bool, OfferError> {
    let Some(replaced) = review.proposal.replaced else { return Ok(false) };
    // A fleet's new item is like its last one.
    let old = replaced.annex.items.get(index).or(replaced.annex.items.last());
    let Some(old) = old.and_then(|it| source_after(it, place, u64::MAX)) else { return Ok(false) };
    let Some(known) = review.chain.device(old)? else { return Ok(false) };
    Ok(origin(old, &known) == origin(source, device))
}

/// Checks that the devices which replace an item's own have values that mean the same.
fn check_replacements(review: &mut Review<'_>, index: usize) -> Result<(), OfferError> {
    let chain = review.chain;
    let item = &review.proposal.annex.items[index];
    let scale = |source: &Source| -> Result<_, OfferError> {
        let property = properties_of(chain, slice::from_ref(source))?.and_then(|mut it| it.pop());
        Ok(property.map(|it| (it.kind, it.unit, it.exponent, it.is_counter)))
    };
    let in_force = review.replaced_item(index);
    for change in &item.sourceChanges {
        let Some(first) = item.sources.get(usize::from(change.source)) else { continue };
        if scale(first)? != scale(&change.next)? {
            let message = sentence!(
                "In item {}, the replacement of source {} has another unit, scale or kind, which the terms would misread.",
                index + 1,
                u32::from(change.source) + 1
            );
            review.findings.add("invalid-source", Risk::Fatal, message);
        }
        if in_force.is_none_or(|old| !old.sourceChanges.contains(change)) {
            check_recent(review, &change.next, &Series::default())?;
        }
    }
    Ok(())
}

/// Checks that the offer shares no private readings that it does not bill.
fn check_sharing(review: &mut Review<'_>) -> Result<(), OfferError> {
    let Proposal { offer, annex, replaced, terms, .. } = review.proposal;
    let sources = || annex.items.iter().flat_map(all_sources).map(|(_, source)| source);
    for shared in offer.streams.iter().filter(|it| it.is_list()) {
        if !terms.rules().features.narrow_holds || shared.device != DeviceList::of(offer, annex, shared.stream).id() {
            let message = sentence!(
                "The offer's list of devices for the private stream {} has other devices or times than its items.",
                shared.stream
            );
            review.findings.add("invalid-source", Risk::Fatal, message);
        }
    }

    // An amendment cannot take a stream back, even if a replacement has made it useless.
    for shared in offer.streams.iter().skip(replaced.map_or(0, |it| it.offer.streams.len())) {
        if shared.is_list() || sources().any(|it| it.thing == shared.stream && it.device == shared.device) {
            continue;
        }
        let billed = sources().filter(|it| it.thing == shared.stream).map(device_of).collect();
        let others = if shared.device.is_zero() { review.chain.revealed_devices(offer, shared, &billed)? } else { 0 };
        if others > 0 {
            let message = sentence!(
                "The offer shares the whole private fleet {}, but does not bill {} of its devices. Make offers with at \
                 most {} private devices each, or give the billed devices a fleet of their own.",
                shared.stream,
                others,
                FIRST_STREAMS_MAX
            );
            review.findings.add("shared-fleet", Risk::Fatal, message);
            continue;
        }

        let device = sources().find(|it| it.thing == shared.stream).map(|it| review.chain.device(it)).transpose()?;
        let owner = device.flatten().map_or(review.findings.account, |it| it.owner);
        let stream = shared.stream;
        let what = if shared.device.is_zero() { "all devices, including future ones," } else { "a device" };
        let end = say::time(offer.end(), &TimeZone::UTC);
        let message = sentence!(
            "The offer lets both parties read {} of the private stream {}, which is more than it bills. Neither \
             erasure nor retention removes the shared readings until the last period is settled, which can be after \
             {}.",
            what,
            stream,
            end
        );
        review.findings.add_about("wide-access", Risk::Account(owner), &format!("{stream} {what}"), &message);
    }
    Ok(())
}

/// Checks that no party decides when a load counts as delivered. That needs no forgery, so a key does not prevent it.
fn delivery(review: &mut Review<'_>, schema: &Schema, item: &Item) -> Result<(), OfferError> {
    let chain = review.chain;
    let Some(source) = item.sources.first() else { return Ok(()) };
    let probes = &item.sources[paid_for(Some(schema), item)];
    let is_same_device = |it: &Source| (it.thing, it.device) == (source.thing, source.device);
    chain.check_time()?;
    if item.sources.get(1 + probes.len()).is_some_and(|accuracy| !is_same_device(accuracy)) {
        let message = "The accuracy must come from the tracker. Another device could cast doubt on every position.";
        review.findings.add("false-delivery", Risk::Parties, message);
    }
    let (Some(device), Some(mapping)) = (chain.device(source)?, chain.mapping(source.mappingId)?) else {
        return Ok(());
    };
    let is_tracker = mapping.properties.iter().any(|it| it.id == source.property && it.kind == ValueKind::Position);
    if source.key.is_empty() || (is_tracker && probes.iter().any(is_same_device)) {
        return Ok(());
    }
    for side in review.sides() {
        if review.may_control(&side, device.owner)? {
            let role = side.role;
            let name = device_name(&device);
            let message = sentence!(
                "With {}, the {} can choose when the load counts as delivered, and so which temperatures count. Use \
                 the position of a probe, or a third member's device.",
                name,
                role
            );
            review.findings.add("false-delivery", side.other, message);
        }
    }
    Ok(())
}

fn check_counting(
    review: &mut Review<'_>,
    source: &Source,
    device: &Device,
    mapping: &MappingDocument,
) -> Result<(), OfferError> {
    if let Some(problem) = why_silent(review.chain, source, device, mapping)? {
        let message = sentence!("No reading of {} would count, because {}.", device_name(device), problem);
        review.findings.add("silent-source", Risk::Parties, message);
    }
    Ok(())
}

/// Adds a mapping to the review unless it is there. Returns false if the offer has too many.
fn show_mapping(review: &mut Review<'_>, id: B256, mapping: &MappingDocument) -> Result<bool, OfferError> {
    if review.result.mappings.iter().any(|it| it.id == id) {
        return Ok(true);
    }
    if review.result.mappings.len() == MAPPINGS_MAX {
        let message = sentence!("The offer has more than {} mappings. Split the agreement.", MAPPINGS_MAX);
        review.findings.add("invalid-source", Risk::Fatal, message);
        return Ok(false);
    }
    if let Some(name) = mapping.name {
        review.result.mappings.push(ReviewedMapping { id, name: Some(name.into()), document: None, model: None });
        return Ok(true);
    }

    let property = |it: &Property| {
        let limit = |value: I256| {
            (value != I256::MIN && value != I256::MAX).then(|| format_decimal(value, -i32::from(it.exponent)))
        };
        let kind = if it.is_counter { "Counter" } else { it.kind.name() };
        let unit = &it.unit;
        let [minimum, maximum] = [it.minimum, it.maximum].map(limit);
        let entry = json!({
            "iri": it.iri, "kind": kind, "unit": unit, "exponent": it.exponent, "minimum": minimum, "maximum": maximum,
        });
        visible(&entry.to_string())
    };
    let model = mapping.properties.iter().map(property).collect::<Vec<_>>().join("\n");
    // Blank lines could push a rule out of sight.
    let document = mapping.text.lines().filter(|it| !it.trim().is_empty()).map(visible).collect::<Vec<_>>().join("\n");
    review.result.mappings.push(ReviewedMapping { id, name: None, document: Some(document), model: Some(model) });

    let in_force = review.proposal.replaced.map(|it| &it.annex.items[..]).unwrap_or_default();
    let is_agreed = in_force.iter().flat_map(all_sources).any(|(_, source)| source.mappingId == id);
    let doubt =
        &sentence!("The mapping {} or its model is not bundled. Read both: they can scale, cap or drop readings.", id);
    review.require_trust(
        "unknown-mapping",
        if is_agreed { Risk::Nobody } else { Risk::Parties },
        id,
        &id.to_string(),
        doubt,
    )?;
    Ok(true)
}

/// Returns why a source cannot have readings, as far as the registry shows.
fn why_silent(
    chain: &dyn Chain,
    source: &Source,
    device: &Device,
    mapping: &MappingDocument,
) -> Result<Option<&'static str>, OfferError> {
    let is_signed = !source.key.is_empty();
    let mut uses_mapping = device.mappings.is_empty() || device.mappings.contains(&source.mappingId);
    for used in &device.mappings {
        uses_mapping = uses_mapping || chain.continues(*used, source.mappingId)?;
    }

    Ok(if !mapping.properties.iter().any(|it| it.id == source.property && mapping.reads(it)) {
        Some("the mapping never reads the property")
    } else if gives_subject(source, device, mapping) == Some(false) {
        Some("the mapping never gives the property the subject that the offer names")
    } else if !uses_mapping {
        Some("the device uses another mapping, even if its rules are the same")
    } else if device.id.is_some() && is_signed && (source.keyType, &source.key) != (device.key_type, &device.key) {
        Some("the device has another key")
    } else if !is_signed
        && device.key.is_empty()
        && source.minTrustLevel as u8 > (device.trust as u8).max(TrustLevel::Gateway as u8)
    {
        Some("the offer requires more trust than the device's messages have")
    } else {
        None
    })
}

/// Returns whether the mapping can give a source's subject, or `None` if that depends on the device's messages.
fn gives_subject(source: &Source, device: &Device, mapping: &MappingDocument) -> Option<bool> {
    let property = mapping.properties.iter().find(|it| it.id == source.property)?;
    mapping.subjects(property).can_give(source.subject, device.subject())
}

/// Returns whether a source would have no readings, because of the registry or because its device reports only other values.
pub(super) fn is_absent(chain: &dyn Chain, source: &Source) -> Result<bool, OfferError> {
    let (Some(device), Some(mapping)) = (chain.device(source)?, chain.mapping(source.mappingId)?) else {
        return Ok(true);
    };
    Ok(why_silent(chain, source, &device, &mapping)?.is_some() || reports_only_others(source, &chain.reports(&device)?))
}

fn reports_only_others(source: &Source, reports: &[Report]) -> bool {
    let is_own =
        |it: &Report| it.property == source.property && (source.subject.is_zero() || it.subject == source.subject);
    !reports.is_empty() && !reports.iter().any(is_own)
}

/// Compares a source with what its device has reported lately.
pub(super) fn check_recent(review: &mut Review<'_>, source: &Source, series: &Series) -> Result<(), OfferError> {
    let Some(device) = review.chain.device(source)? else { return Ok(()) };
    let name = device_name(&device);
    let reports = review.chain.reports(&device)?;
    let subjects: BTreeSet<_> =
        reports.iter().filter(|it| it.property == source.property).map(|it| it.subject).collect();
    let counted = series.readings.last().map(|it| it.time);
    let left_out = series.left_out.iter().rfind(|it| it.reason != Reason::Duplicate);
    if let Some(latest) = left_out.filter(|it| Some(it.time_ms / 1_000) > counted) {
        let message = sentence!("The latest reading of {} would not count: {}.", name, latest.reason.to_string());
        review.findings.add("silent-source", Risk::Parties, message);
    } else if counted.is_none() && reports_only_others(source, &reports) {
        let message = sentence!("{} reports values, but not the property and the subject that the offer names.", name);
        review.findings.add("silent-source", Risk::Parties, message);
    }
    // The review already says that nothing confirms a device which the account may not read.
    let is_unconfirmed = device.id.is_some() && counted.is_none() && reports.is_empty();
    let mapping = review.chain.mapping(source.mappingId)?;
    if is_unconfirmed && mapping.is_some_and(|it| gives_subject(source, &device, &it).is_none()) {
        let message = "A source names a subject that comes from its device's messages, and no reading has confirmed \
                       it yet. If it is misspelled or absent, no reading counts.";
        review.findings.add("unverified-source", Risk::Nobody, message);
    }
    let delay = reports.iter().filter(|it| it.property == source.property).map(|it| it.delay_seconds).min();
    if let Some(delay) = delay.filter(|it| counted.is_none() && *it > DAY).map(say::duration) {
        let message =
            sentence!("The readings of {} arrive {} late. For a slow clock, set the mapping's `shift`.", name, delay);
        review.findings.add("silent-source", Risk::Parties, message);
    }
    if source.subject.is_zero() && subjects.len() > 1 {
        let message = sentence!("{} reports on several subjects, whose readings would mix. Name the subject.", name);
        review.findings.add("silent-source", Risk::Parties, message);
    }
    Ok(())
}

/// Objects to a source with too few recent readings, for which the rehearsal only assumes the interval and the mapping.
pub(super) fn doubt_unseen(review: &mut Review<'_>, source: &Source) -> Result<(), OfferError> {
    let Some(device) = review.chain.device(source)? else { return Ok(()) };
    let is_readable = device.id.is_some();
    // A gap then costs both parties alike, and the one that drafts the offer can read the device.
    if !is_readable && bearing_party(review.proposal.offer).is_none() {
        return Ok(());
    }

    let name = device_name(&device);
    let fix = if is_readable { "Let it report first" } else { "Ask its owner to let you read it first" };
    let message = sentence!(
        "The review has seen fewer than {} recent readings of {}. If it reports more rarely than {}, or with another \
         mapping, its time counts as a gap. {}.",
        EVIDENCE_MIN,
        name,
        Part::field("maxStepSeconds"),
        fix
    );
    review.findings.add("unseen-source", risk_of_gaps(review), message);
    Ok(())
}

/// Objects to a source whose recent readings are `step` seconds apart, which is more than the terms allow.
pub(super) fn doubt_slow(review: &mut Review<'_>, source: &Source, step: u64) -> Result<(), OfferError> {
    let Some(device) = review.chain.device(source)? else { return Ok(()) };
    let message = sentence!(
        "The recent readings of {} are {} apart, so each step counts as a gap. Let it report more often, or raise {}.",
        device_name(&device),
        say::duration(step),
        Part::field("maxStepSeconds")
    );
    review.findings.add("unseen-source", risk_of_gaps(review), message);
    Ok(())
}

fn risk_of_gaps(review: &Review<'_>) -> Risk {
    review.in_production(bearing_party(review.proposal.offer).map_or(Risk::Parties, Risk::Account))
}

fn trust(review: &mut Review<'_>, alike: &Alike<'_>) -> Result<(), OfferError> {
    let Alike { source, device, is_worse, .. } = alike;
    let name = device_name(device);
    let all = alike.devices();
    let owner = account_name(review.chain, device.owner)?;
    let is_signed = !source.key.is_empty();
    if review.result.trust.len() < TRUST_SENTENCES_MAX {
        review.result.add_trust(if is_signed {
            sentence!("Both sides trust that {} measures truly, and that its owner {} cannot use its key.", name, owner)
        } else {
            sentence!("Both sides trust {} and its gateways to report the unsigned readings of {} truly.", owner, all)
        });
    }

    if !is_signed {
        review.require_admin("unsigned-source", &sentence!("owner of {}", name), device.owner)?;
    }

    for side in review.sides() {
        let role = side.role;
        let mut controls = review.may_control(&side, device.owner)?;
        for gateway in &device.gateways {
            // A neutral owner answers for the gateways that it has chosen, unless one is known to be a party's.
            let is_known = *gateway == side.account || review.chain.member(*gateway)?.is_some();
            controls |= is_known && review.may_control(&side, *gateway)?;
        }
        if controls && !is_signed {
            let message = sentence!(
                "The {} can invent the readings of {}. Pin a key, or use a third member's device.",
                role,
                all
            );
            // An amendment that adds a device like the others causes no new finding.
            let subject = format!("{role} {name}");
            review.findings.add_graded("unsigned-source", side.other, &subject, (*is_worse).into(), &message);
        }
    }
    Ok(())
}

/// Points out that the account cannot check a private device before it signs.
fn doubt_unreadable(review: &mut Review<'_>, device: &Device) -> Result<(), OfferError> {
    let name = device_name(device);
    let owner = account_name(review.chain, device.owner)?;
    let doubt = if device.proved_id.is_some() { "its readings will count" } else { "it is the right device" };
    let fix = if device.proved_id.is_some() { "" } else { " for an offer with its ID in the title" };
    let message = sentence!("You may not read {} yet, so nothing confirms that {}. Ask {}{}.", name, doubt, owner, fix);
    let risk = if review.proposal.offer.referee.is_zero() { review.acceptor() } else { Risk::Nobody };
    review.findings.add("unverified-source", risk, message);
    Ok(())
}

/// Checks that a party which can withhold a device's readings does not gain by that.
fn custody(review: &mut Review<'_>, device: &Device, is_counter: bool) -> Result<(), OfferError> {
    let chain = review.chain;
    let offer = review.proposal.offer;
    let name = device_name(device);
    let mut holders = review.custody.holders(device)?;
    // Anyone can create an account without a member, so such an owner can be the author in disguise.
    if holders.is_empty() && chain.member(device.owner)?.is_none() && chain.member(offer.proposer)?.is_some() {
        holders.insert(offer.proposer);
    }

    for side in review.sides().into_iter().filter(|it| holders.contains(&it.account)) {
        let role = side.role;
        if bearing_party(offer) == Some(side.account) {
            continue;
        }
        if !is_counter {
            let message = sentence!(
                "The {} can withhold the readings of {}, but does not bear their gaps. Set {} to {}, or use a third \
                 member's device and gateway.",
                role,
                name,
                Part::field("gapsBorneBy"),
                role
            );
            review.findings.add("withholding-gain", side.other, message);
        } else if offer.referee.is_zero() {
            let message = sentence!(
                "The {} can withhold the last readings of {}, and no one could rule on what is then held. Name a \
                 referee.",
                role,
                name
            );
            review.findings.add("no-referee", side.other, message);
        }
    }
    Ok(())
}
