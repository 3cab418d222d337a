//! Checks that no device is paid for twice for the same time, in one offer or in several agreements.
use super::{Concurrent, Proposal, Replaced, Review, Risk};
use crate::{
    offer::{Chain, OfferError, properties_of},
    parameters::{Schema, TemplateKind, list},
};
use alloy_primitives::{Address, B256};
use pervade_billing::sources::device_of;
use pervade_contracts::agreements::{Annex, Item, Offer, Source};
use pervade_rpc_types::{Part, sentence};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    slice,
};

/// A source, and the time for which an item bills it.
#[derive(Clone)]
pub(super) struct Billing<'a> {
    item: usize,
    place: usize,
    pub source: &'a Source,
    pub time: Range<u64>,
}

impl<'a> Billing<'a> {
    /// Returns each device that has one of some places among an item's sources, within the time of its agreement.
    pub(super) fn of(index: usize, item: &'a Item, places: Range<usize>, agreed: &Range<u64>) -> Vec<Self> {
        let start = agreed.start.max(item.from);
        let end = if item.until == 0 { agreed.end } else { agreed.end.min(item.until) };
        let mut all = Vec::new();
        for place in places {
            let mut current = Self { item: index, place, source: &item.sources[place], time: start..end };
            for change in item.sourceChanges.iter().filter(|it| usize::from(it.source) == place) {
                all.push(Self { time: current.time.start..change.time.min(end), ..current });
                current = Self { item: index, place, source: &change.next, time: change.time.max(start)..end };
            }
            all.push(current);
        }
        all.retain(|it| !it.time.is_empty());
        all
    }

    /// Returns the device's tag, or else its thing.
    pub(super) fn name(&self) -> B256 {
        device_of(self.source)
    }

    /// Returns the name of the device's key.
    pub(super) fn key(&self) -> Option<B256> {
        key_of(self.source)
    }

    fn identities(&self) -> impl Iterator<Item = B256> + use<> {
        identities(self.source)
    }

    /// Returns whether another billing of the same device can count the same readings.
    fn overlaps(&self, other: &Billing<'_>) -> bool {
        let origin = |it: &Source| (it.thing, it.device, it.mappingId);
        let subjects = [self.source.subject, other.source.subject];
        // Under another thing or mapping, the same signed record has another subject.
        let is_other_sensor = origin(self.source) == origin(other.source)
            && !subjects.contains(&B256::ZERO)
            && subjects[0] != subjects[1];
        !is_other_sensor && self.time.start < other.time.end && other.time.start < self.time.end
    }
}

/// Returns the name of a source's key. One key can be registered for several things, and in several encodings.
fn key_of(source: &Source) -> Option<B256> {
    let key = &source.key;
    // An encoding of odd length has a prefix before the x coordinate.
    key.get(key.len() % 2..).and_then(|key| key.first_chunk::<32>()).map(|x| B256::new(*x))
}

/// Returns the name of a source's device, and then its key's. Sources that share neither have no reading in common.
pub fn identities(source: &Source) -> impl Iterator<Item = B256> + use<> {
    [device_of(source)].into_iter().chain(key_of(source))
}

/// Returns each source that an agreement pays for if it ends at the Unix second `end`, and the seconds in which it does.
pub fn paid_sources<'a>(offer: &Offer, annex: &'a Annex, end: u64) -> Vec<(&'a Source, Range<u64>)> {
    let template = Schema::of_code(offer.termsHash, None).ok();
    let agreed = offer.boundary(0)..end;
    let billings = annex.items.iter().flat_map(|it| Billing::of(0, it, paid_for(template.as_ref(), it), &agreed));
    billings.map(|it| (it.source, it.time)).collect()
}

/// Returns the places of the sources that an item pays for. A scanner and published prices can serve any number of items.
pub(super) fn paid_for(template: Option<&Schema>, item: &Item) -> Range<usize> {
    let count = item.sources.len();
    match template.map(|it| (it.kind, it)) {
        Some((Some(TemplateKind::ColdChain), schema)) if count > 0 => {
            let has_accuracy =
                count > 2 && schema.decode(&item.parameters).is_some_and(|raw| raw["hasAccuracy"] == true);
            1..count - usize::from(has_accuracy)
        }
        Some((Some(TemplateKind::Metered), schema)) if count > 1 => {
            0..schema.decode(&item.parameters).map_or(count, |raw| list(&raw["registers"]).len().min(count))
        }
        _ => 0..count,
    }
}

/// What the version in force bills. A double payment that was accepted for one device and time excuses no other.
struct Accepted<'a> {
    by_item: Vec<Vec<Billing<'a>>>,
    /// The Unix second up to which an amendment changes no bill.
    billed_until: u64,
}

impl<'a> Accepted<'a> {
    fn of(replaced: Replaced<'a>, template: Option<&Schema>) -> Self {
        let agreed = replaced.offer.boundary(0)..replaced.end;
        let items = replaced.annex.items.iter().enumerate();
        let by_item = items.map(|(index, item)| Billing::of(index, item, paid_for(template, item), &agreed)).collect();
        Self { by_item, billed_until: replaced.billed_until }
    }

    /// Returns whether an amendment's billing has a part of `time` for which its place had no like source.
    fn lacks(&self, own: &Billing<'_>, time: &Range<u64>, is_alike: impl Fn(&Billing<'_>) -> bool) -> bool {
        let mut start = own.time.start.max(time.start).max(self.billed_until);
        // The billings of a place are in the order of their times.
        for old in self.by_item.get(own.item).into_iter().flatten() {
            if old.place == own.place && old.time.contains(&start) && is_alike(old) {
                start = old.time.end;
            }
        }
        start < own.time.end.min(time.end)
    }

    /// Returns whether an amendment's billing has a new source for a part of `time`.
    fn lacks_source(&self, own: &Billing<'_>, time: &Range<u64>) -> bool {
        self.lacks(own, time, |old| old.source == own.source)
    }

    /// Returns whether an amendment's billing overlaps another one for a new device or time.
    fn lacks_overlap(&self, own: &Billing<'_>, other: &Billing<'_>) -> bool {
        let what = |it: &Billing<'_>| (it.name(), it.source.subject, it.source.property);
        self.lacks(own, &other.time, |old| {
            let is_same_device = old.name() == other.name() || old.key() == own.key();
            what(old) == what(own) && is_same_device && old.overlaps(other)
        })
    }
}

/// What an offer bills, by each name of each device.
type Billed<'a> = BTreeMap<B256, Vec<Billing<'a>>>;

pub(super) fn check(review: &mut Review<'_>) -> Result<(), OfferError> {
    let Proposal { offer, annex, end, concurrent, is_search_complete, .. } = review.proposal;
    let customer = Risk::Account(offer.customer);
    let template = Schema::of_code(offer.termsHash, None).ok();
    let agreed = offer.boundary(0)..end;
    let accepted = review.proposal.replaced.map(|it| Accepted::of(it, template.as_ref()));
    let accepted = accepted.as_ref();

    let mut billed = Billed::new();
    for (index, item) in annex.items.iter().enumerate() {
        review.chain.check_time()?;
        for billing in Billing::of(index, item, paid_for(template.as_ref(), item), &agreed) {
            let repeats = |known: &&Billing<'_>| {
                let is_same_thing = known.item == index && known.source.thing == billing.source.thing;
                known.overlaps(&billing) && !(is_same_thing && known.source.property != billing.source.property)
            };
            let repeated = || billing.identities().filter_map(|it| billed.get(&it)).flatten().filter(repeats);
            let added = accepted.and_then(|it| {
                repeated().find(|known| it.lacks_overlap(&billing, known) || it.lacks_overlap(known, &billing))
            });
            if let Some(known) = added.or_else(|| repeated().next()) {
                let message =
                    sentence!("Item {} counts a device that item {} already counts.", index + 1, known.item + 1);
                let risk = if known.item == index { Risk::Parties } else { customer };
                review.findings.add_graded("already-paid", risk, &message, added.is_some().into(), &message);
            }
            billing.identities().for_each(|it| billed.entry(it).or_default().push(billing.clone()));
        }
    }

    let bills_more = accepted.is_some_and(|it| billed.values().flatten().any(|own| it.lacks_source(own, &agreed)));
    if !is_search_complete {
        let message = "The node could not search all other agreements. Try again, or raise --rpc.evmtimeout.";
        review.findings.add_graded("already-paid", customer, message, bills_more.into(), message);
    }
    if !review.proposal.is_supplier_search_complete && bills_counter(review, &billed)? {
        let message = "The node could not search all offers on the same devices, so the supplier may bill a meter to \
                       another customer too. Try again, or raise --rpc.evmtimeout.";
        review.findings.add_graded("partial-review", Risk::Parties, message, bills_more.into(), message);
    }
    for other in concurrent {
        review.chain.check_time()?;
        if other.offer.boundary(0) < agreed.end && agreed.start < other.end {
            compare(review, &billed, accepted, other)?;
        }
    }
    Ok(())
}

/// Returns whether an offer bills units that can be used only once.
fn bills_counter(review: &Review<'_>, billed: &Billed<'_>) -> Result<bool, OfferError> {
    for billing in billed.values().flatten() {
        if is_counted(review, billing.source)? {
            return Ok(true);
        }
    }
    Ok(false)
}

fn is_counted(review: &Review<'_>, source: &Source) -> Result<bool, OfferError> {
    let is_metered = TemplateKind::of_code(review.proposal.offer.termsHash) == Some(TemplateKind::Metered);
    let properties = properties_of(review.chain, slice::from_ref(source))?.unwrap_or_default();
    Ok(is_metered || properties.iter().any(|it| it.is_counter))
}

/// Compares what an offer bills with another agreement of its customer or its supplier.
fn compare(
    review: &mut Review<'_>,
    billed: &Billed<'_>,
    accepted: Option<&Accepted<'_>>,
    other: &Concurrent,
) -> Result<(), OfferError> {
    let chain = review.chain;
    let offer = review.proposal.offer;
    let kind = TemplateKind::of_code(offer.termsHash);
    let has_same_customer = other.offer.customer == offer.customer;

    let agreed = other.offer.boundary(0)..other.end;
    let mut shared = Vec::new();
    let mut shares_more = false;
    if let Some(annex) = &other.annex {
        for billing in annex.items.iter().flat_map(|it| Billing::of(0, it, 0..it.sources.len(), &agreed)) {
            chain.check_time()?;
            let same_device = || billing.identities().filter_map(|it| billed.get(&it)).flatten();
            shared.extend(same_device().find(|it| it.overlaps(&billing)).map(|it| it.source));
            shares_more |= accepted
                .is_some_and(|it| same_device().any(|own| own.overlaps(&billing) && it.lacks_overlap(own, &billing)));
        }
    } else {
        // Without the items, the offer still says which devices it reads, and for a private one also when.
        let private = other.offer.streams.iter().map(|it| {
            let name = if it.device.is_zero() || it.is_list() { it.stream } else { it.device };
            (name, it.from..if it.until == 0 { other.end } else { it.until })
        });
        for (name, time) in private.chain(other.offer.things.iter().map(|it| (*it, 0..other.end))) {
            let own = billed.get(&name).into_iter().flatten();
            shares_more |= accepted.is_some_and(|it| own.clone().any(|billing| it.lacks_source(billing, &time)));
            shared.extend(own.filter(|it| it.time.start < time.end && time.start < it.time.end).map(|it| it.source));
        }
    }

    let id = other.id;
    let is_certain = other.annex.is_some();
    if has_same_customer {
        let shares_stream =
            other.offer.streams.iter().any(|it| offer.streams.iter().any(|own| own.stream == it.stream));
        // Only the items show the keys, and any supplier can have the same key under another ID.
        let has_key = || billed.values().flatten().any(|it| it.key().is_some());
        let may_share_any = !is_certain && (shares_stream || other.offer.supplier == offer.supplier || has_key());
        if shared.is_empty() && !may_share_any {
            return Ok(());
        }
        shares_more |= may_share_any
            && accepted.is_some_and(|it| billed.values().flatten().any(|own| it.lacks_source(own, &agreed)));

        // An insurer covers many farmers on the same gauges, but none twice, whoever gets the money.
        let is_other_risk = kind == Some(TemplateKind::IndexInsurance)
            && beneficiaries(chain, offer)?.is_disjoint(&beneficiaries(chain, &other.offer)?);
        let risk = if is_other_risk { Risk::Nobody } else { Risk::Account(offer.customer) };
        let verb = if is_certain { "already pays" } else { "may already pay" };
        let message = if other.is_pending {
            sentence!(
                "With an amendment of agreement {} that the customer has signed, it {} for the same device and time. \
                 Withdraw that amendment first{}.",
                id,
                verb,
                Part::hint(format!(", with `pervade agreement decline {id}`"))
            )
        } else if is_certain {
            sentence!("In agreement {}, the customer {} for the same device and time.", id, verb)
        } else {
            sentence!(
                "In agreement {}, the customer {} for the same device and time. To compare the items, review on the \
                 customer's node with the role `private`.",
                id,
                verb
            )
        };
        review.findings.add_graded("already-paid", risk, &message, shares_more.into(), &message);
    } else if other.offer.supplier == offer.supplier {
        // One truck can carry the loads of several shippers, but a counted unit is used only once.
        for source in shared {
            if is_counted(review, source)? {
                let verb = if is_certain { "bills" } else { "may bill" };
                let message = sentence!(
                    "In agreement {}, the supplier {} the same meter and time to another customer. End that agreement \
                     first, or start later.",
                    id,
                    verb
                );
                review.findings.add_graded("already-paid", Risk::Parties, &message, shares_more.into(), &message);
                break;
            }
        }
    }
    Ok(())
}

/// Returns the members of the supplier and the payees, or their addresses if they have none.
fn beneficiaries(chain: &dyn Chain, offer: &Offer) -> Result<BTreeSet<String>, OfferError> {
    let name = |account: &Address| Ok(chain.member(*account)?.unwrap_or_else(|| account.to_string()));
    offer.payees.iter().chain([&offer.supplier]).map(name).collect()
}
