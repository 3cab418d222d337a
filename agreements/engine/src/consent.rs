//! The review for an arbiter, a referee or the owner of a private stream, whose node does not get the unpublished items.
//!
//! All that such an account consents to is in the offer on chain: its roles, the end, and who can read what.
use crate::{
    Agreement, Agreements,
    error::Result,
    names::{currency_of, named, say_name},
    record::{Head, contract, rules_of_draft},
    registry::Registry,
    review::sections,
};
use alloy_primitives::{Address, B256};
use jiff::tz::TimeZone;
use pervade_contracts::agreements::{IAgreements, Offer, SharedStream};
use pervade_history::private::latest_state;
use pervade_rpc_types::{AgreementReview, Part, ReviewChange, ReviewFact, ReviewSection, Sentence, sentence};
use pervade_terms::{offer::Chain, say};
use std::{collections::BTreeMap, ops::RangeInclusive};

const NONE: &str = "none";

/// Returns whether an account is an offer's arbiter or referee, or owns one of its private streams.
pub(crate) fn has_role(engine: &Agreements, offer: &Offer, account: Address) -> Result<bool> {
    Ok([offer.arbiter, offer.referee].contains(&account) || engine.owners(offer)?.contains(&account))
}

/// Reviews an offer or an amendment without its items.
pub(crate) fn review(
    registry: &Registry<'_>,
    agreement: &Agreement,
    offer: &Offer,
    account: Address,
) -> Result<AgreementReview> {
    let engine = registry.engine;
    let mut summary = Vec::new();
    let parties = sentence!("{} and {}", name_of(engine, offer.supplier)?, name_of(engine, offer.customer)?);
    let end = utc(offer.end());
    for (holder, role) in [(offer.arbiter, "arbiter"), (offer.referee, "referee")] {
        summary
            .extend((holder == account).then(|| sentence!("You are the {} between {} until {}.", role, parties, end)));
    }
    summary.extend(sharing(registry, offer, account)?.map(|sentence| sentence!("{}.", sentence)));
    summary.push("Only the parties review the items and the prices. Your consent does not cover those.".into());

    let mut changes = Vec::new();
    if let Some(replaced) = agreement.offer_with(offer.amendment.replaces) {
        let mut in_force = BTreeMap::from_iter(facts(registry, replaced, account)?);
        for (label, after) in facts(registry, offer, account)? {
            let before = in_force.remove(&label).unwrap_or_else(|| NONE.into());
            changes.extend((before != after).then_some(ReviewChange::new(label, before, after)));
        }
    }

    let mut review = AgreementReview {
        title: format!("Agreement {}", agreement.id),
        offer_hash: offer.offer_hash(),
        currency: currency_of(engine, offer)?.code,
        changes,
        sections: sections(engine, registry.has_private_role, offer, None)?,
        is_approved: true,
        ..AgreementReview::default()
    };
    // The list is all that an owner can check, so it gets every device.
    let listed = listed(registry, offer, account)?.into_iter().map(|(name, time)| ReviewFact::new(None, name, time));
    let facts = Vec::from_iter(listed);
    review.sections.extend((!facts.is_empty()).then(|| ReviewSection { title: "Listed devices".into(), facts }));
    summary.into_iter().for_each(|it| review.add_summary(it));
    Ok(review)
}

/// Says who can read which of an account's private devices for which time, and how long they are kept, if an offer shares any.
pub(crate) fn sharing(registry: &Registry<'_>, offer: &Offer, account: Address) -> Result<Option<Sentence>> {
    let owned =
        Vec::from_iter(owned(registry, offer, account)?.into_iter().map(|(name, time)| sentence!("{} {}", name, time)));
    if owned.is_empty() {
        return Ok(None);
    }
    let engine = registry.engine;
    let supplier = name_of(engine, offer.supplier)?;
    let customer = name_of(engine, offer.customer)?;
    let arbiter = name_of(engine, offer.arbiter)?;
    Ok(Some(sentence!(
        "The parties {} and {}, and in a dispute the arbiter {}, can read {}. Neither erasure nor retention removes \
         those readings until the last period is settled, which can be after {}",
        supplier,
        customer,
        arbiter,
        Sentence::join(&owned, ", and "),
        utc(offer.end())
    )))
}

/// Returns whether the agreement of an offer or an amendment shares the nearest readings instead of its margins.
pub(crate) fn has_narrow_holds(engine: &Agreements, offer: &Offer) -> Result<bool> {
    let id = match offer.amendment.agreement {
        0 => contract(engine, &IAgreements::idOfCall { offerHash: offer.offer_hash() })?,
        id => id,
    };
    let rules = match id {
        0 => rules_of_draft(engine)?,
        id => Head::new(engine)?.rules_at(contract(engine, &IAgreements::agreementOfCall { id })?.offeredBlock)?,
    };
    Ok(rules.features.narrow_holds)
}

/// Returns the Unix seconds for which an offer keeps a stream at most, as `_sharedSpan` in `Offers.sol` does.
pub(crate) fn shared_time(offer: &Offer, shared: &SharedStream) -> RangeInclusive<u64> {
    with_margin(offer, shared, offer.timing.marginSeconds.into())
}

fn with_margin(offer: &Offer, shared: &SharedStream, margin: u64) -> RangeInclusive<u64> {
    let until = if shared.until == 0 { offer.end() } else { offer.end().min(shared.until) };
    offer.boundary(0).max(shared.from).saturating_sub(margin)..=until + margin
}

/// Returns the label and the value of each fact to which an account consents.
fn facts(registry: &Registry<'_>, offer: &Offer, account: Address) -> Result<Vec<(Sentence, Sentence)>> {
    let mut all = vec![
        ("End".into(), utc(offer.end())),
        ("Arbiter".into(), name_of(registry.engine, offer.arbiter)?),
        ("Referee".into(), name_of(registry.engine, offer.referee)?),
    ];
    let mut shared = owned(registry, offer, account)?;
    shared.extend(listed(registry, offer, account)?);
    all.extend(shared.into_iter().map(|(name, time)| (sentence!("Sharing of {}", name), time)));
    Ok(all)
}

/// Returns the name and the shared time of each of an account's devices, lists and whole streams in an offer.
fn owned(registry: &Registry<'_>, offer: &Offer, account: Address) -> Result<Vec<(Sentence, Sentence)>> {
    let mut state = latest_state(&registry.engine.stores);
    let mut all = Vec::new();
    for shared in &offer.streams {
        if registry.owner_of(shared.stream)? != Some(account) {
            continue;
        }
        let is_whole_fleet = shared.device.is_zero() && state.stream(shared.stream)?.is_some_and(|it| it.isFleet);
        let is_narrow = !is_whole_fleet && has_narrow_holds(registry.engine, offer)?;
        let time = say_time(offer, shared, is_narrow);
        all.push(if is_narrow && shared.is_list() {
            let count = say::count(state.listed_devices(shared.stream, shared.device, None)?.len());
            let name = sentence!("the listed devices of {}", name_in(registry, shared.stream));
            (name, sentence!("({} in all) at most {}", count, time))
        } else {
            (shared_name(registry, shared), time)
        });
    }
    Ok(all)
}

/// Like [`owned`], for each device in the account's lists.
fn listed(registry: &Registry<'_>, offer: &Offer, account: Address) -> Result<Vec<(Sentence, Sentence)>> {
    let mut all = Vec::new();
    for list in offer.streams.iter().filter(|it| it.is_list()) {
        if registry.owner_of(list.stream)? != Some(account) || !has_narrow_holds(registry.engine, offer)? {
            continue;
        }
        for device in latest_state(&registry.engine.stores).listed_devices(list.stream, list.device, None)? {
            registry.deadline.check()?;
            let shared = list.for_listed(&device);
            let time = match with_margin(offer, &shared, 0).is_empty() {
                true => "for no time, but its margin can keep it from erasure".into(),
                false => say_time(offer, &shared, true),
            };
            all.push((name_in(registry, device.tag), time));
        }
    }
    Ok(all)
}

/// Says for which time an entry is shared.
fn say_time(offer: &Offer, shared: &SharedStream, is_narrow: bool) -> Sentence {
    let time = if is_narrow { with_margin(offer, shared, 0) } else { shared_time(offer, shared) };
    let [from, to] = [*time.start(), *time.end()].map(utc);
    match (time.is_empty(), is_narrow) {
        (true, _) => "for no time".into(),
        (false, true) => sentence!("from {} to {}, with the nearest reading on each side", from, to),
        (false, false) => sentence!("from {} to {}", from, to),
    }
}

/// Names a shared device or a whole stream.
fn shared_name(registry: &Registry<'_>, shared: &SharedStream) -> Sentence {
    match shared.device.is_zero() {
        true => sentence!("all of {}", name_in(registry, shared.stream)),
        false => name_in(registry, shared.device),
    }
}

/// Names a private stream or device by its ID, if the client may read that.
fn name_in(registry: &Registry<'_>, name: B256) -> Sentence {
    let identifier = name.to_string();
    let device = registry.find(&identifier, None).ok().flatten();
    device.and_then(|it| it.id).map_or_else(|| Sentence::from(Part::hex(&identifier)), |id| say::text(&id))
}

fn name_of(engine: &Agreements, account: Address) -> Result<Sentence> {
    if account.is_zero() {
        return Ok(NONE.into());
    }
    Ok(say_name(&named(engine, account)?))
}

/// Formats Unix seconds. The agreement's own time zone is among its unpublished details.
fn utc(seconds: u64) -> Sentence {
    say::time(seconds, &TimeZone::UTC)
}
