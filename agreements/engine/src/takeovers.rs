//! Objects to an offer whose first bill may lack a meter's last reading before the start.
//!
//! The previous tenant's bill has that reading however old it is, so both could charge for the same units. A meter passes
//! only if the node shows one of these, none of which depends on the items of another agreement:
//!
//! - It has a reading within the reach of the start.
//! - It has no earlier reading either. A public one counts only with the mapping, trust level and key of its source.
//! - It still reports, the start is far ahead, and no agreement on chain can bill it until then.
//!
//! Only the node of its owner's member has all readings of a private meter, so no other node judges one.
use crate::{
    Agreement, Agreements,
    error::{AgreementError, Deadline, Result},
    evaluator::Evaluator,
    involved::{involving, names_of},
    names::device_id,
    record::{Head, terms},
    registry::Registry,
};
use alloy_primitives::B256;
use pervade_billing::{
    Terms,
    sources::{Channel, DeviceEdge},
};
use pervade_contracts::{
    agreements::{Annex, Offer, Phase, SharedStream, THINGS_MAX},
    private::{DAY_SECONDS, Edge, NEIGHBOR_SECONDS_MAX, Side, reaches_far},
};
use pervade_history::{HistoryError, private::latest_state};
use pervade_terms::{parameters::Schema, templates};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
    time::Instant,
};

/// The code of the objection.
pub(crate) const CODE: &str = "distant-reading";
/// The time for which a meter can be silent, and still counts as one that reports.
const RECENT_SECONDS: u64 = 4 * DAY_SECONDS;

/// A meter that an offer starts to bill.
#[derive(Clone, Copy)]
struct Meter {
    /// The public thing or the private stream.
    thing: B256,
    /// The tag of a device in a private fleet, or else zero.
    device: B256,
    /// The channel of a public thing. It is `None` for a private device.
    channel: Option<Channel>,
}

/// Meters by the Unix second from which they are billed.
type Meters = BTreeMap<u64, Vec<Meter>>;

/// Returns the objection to the items of an offer. The first `agreed` are in force already.
pub(crate) fn problem_of_items(
    registry: &Registry<'_>,
    offer: &Offer,
    annex: &Annex,
    terms: &Terms,
    agreed: usize,
) -> Result<Option<String>> {
    let Some(build) = templates::by_code_hash(offer.termsHash).filter(|_| divides_at_start(offer, terms)) else {
        return Ok(None);
    };
    let schema = Schema::of_template(build)?;
    let mut meters = Meters::new();
    // Most items have the same parameters.
    let mut registers = BTreeMap::new();
    for item in annex.items.iter().skip(agreed) {
        registry.deadline.check()?;
        let count = *registers.entry(&item.parameters[..]).or_insert_with(|| schema.register_count(&item.parameters));
        for source in item.sources.iter().take(count) {
            let is_private = offer.streams.iter().any(|it| it.may_share(source));
            let channel = (!is_private).then(|| Channel::of(source));
            let meter = Meter { thing: source.thing, device: source.device, channel };
            meters.entry(offer.boundary(0).max(item.from)).or_default().push(meter);
        }
    }
    problem(registry, offer, annex, terms, meters)
}

/// Returns the objection to the private devices that an offer newly shares, for an owner that does not get the items.
pub(crate) fn problem_of_shares(
    registry: &Registry<'_>,
    agreement: &Agreement,
    offer: &Offer,
) -> Result<Option<String>> {
    let engine = registry.engine;
    if !is_metered(offer) {
        return Ok(None);
    }
    let terms = terms(engine, agreement)?;
    if !divides_at_start(offer, &terms) {
        return Ok(None);
    }

    let mut agreed = BTreeSet::new();
    if let Some(replaced) = agreement.offer_with(offer.amendment.replaces) {
        agreed.extend(shares(engine, replaced)?.iter().map(|it| (it.stream, it.device)));
    }
    let mut meters = Meters::new();
    for shared in shares(engine, offer)?.iter().filter(|it| !agreed.contains(&(it.stream, it.device))) {
        let meter = Meter { thing: shared.stream, device: shared.device, channel: None };
        meters.entry(offer.boundary(0).max(shared.from)).or_default().push(meter);
    }
    problem(registry, offer, &Annex::default(), &terms, meters)
}

fn is_metered(offer: &Offer) -> bool {
    templates::by_code_hash(offer.termsHash).is_some_and(|it| it.name == "metered")
}

/// Returns whether an offer's first bill divides a counter's increase since a reading beyond the margin.
fn divides_at_start(offer: &Offer, terms: &Terms) -> bool {
    terms.rules().features.narrow_holds && reaches_far(offer.timing.marginSeconds) && is_metered(offer)
}

/// Returns the entries of an offer on chain, with one for each device of its lists.
fn shares(engine: &Agreements, offer: &Offer) -> Result<Vec<SharedStream>> {
    let mut all = Vec::new();
    for shared in &offer.streams {
        if shared.is_list() {
            let devices = latest_state(&engine.stores).listed_devices(shared.stream, shared.device, None)?;
            all.extend(devices.iter().map(|it| shared.for_listed(it)));
        } else {
            all.push(shared.clone());
        }
    }
    Ok(all)
}

fn problem(
    registry: &Registry<'_>,
    offer: &Offer,
    annex: &Annex,
    terms: &Terms,
    meters: Meters,
) -> Result<Option<String>> {
    let engine = registry.engine;
    let reach = Edge { side: Side::Before, time: 0, margin: offer.timing.marginSeconds }.reach();
    let days = reach / DAY_SECONDS;
    // The rest of the review needs time too.
    let deadline = Deadline(Instant::now().checked_add(engine.stores.call_time_max / 4));
    let evaluator = Evaluator { deadline, ..Evaluator::new(engine, offer, annex, terms, true)? };

    let cause = match first_distant(&evaluator, registry.has_private_role, meters, reach) {
        Ok(None) => return Ok(None),
        Ok(Some(meter)) => {
            let name = if meter.device.is_zero() { meter.thing } else { meter.device };
            let name = device_id(engine, registry.has_private_role, name)?;
            return Ok(Some(format!(
                "The meter {name} has no reading from the last {days} days before the start, so a previous agreement \
                 could bill the same units. Sign once the meter has reported in those days, or set a `margin` that \
                 reaches back to its last reading."
            )));
        }
        Err(AgreementError::Timeout) => "The search has run out of time",
        Err(AgreementError::NoHistory { .. }) => "This node has pruned blocks that the search needs",
        Err(AgreementError::History(HistoryError::PrivateRoleRequired)) => "The search needs the role `private`",
        Err(error) => return Err(error),
    };
    Ok(Some(format!(
        "The review could not check that each meter has a reading from the last {days} days before the start. Without \
         one, a previous agreement could bill the same units. {cause}."
    )))
}

/// Returns a meter that does not pass, given the seconds for which a first bill looks back.
fn first_distant(
    evaluator: &Evaluator<'_>,
    has_private_role: bool,
    meters: Meters,
    reach: u64,
) -> Result<Option<Meter>> {
    let now = evaluator.engine.storage().head().header().timestamp;
    for (start, meters) in meters {
        let earliest = start.saturating_sub(reach);
        let latest = start.min(now);
        let meters = older_than(evaluator, meters, earliest)?;
        if !has_private_role && meters.iter().any(|it| it.channel.is_none()) {
            return Err(HistoryError::PrivateRoleRequired.into());
        }

        let (_, distant) = split_by_reading(evaluator, meters, earliest..=latest)?;
        let (reporting, silent) = split_by_reading(evaluator, distant, latest.saturating_sub(RECENT_SECONDS)..=latest)?;
        let (fallen_silent, _) = split_by_reading(evaluator, silent, 0..=latest)?;
        if let Some(meter) = fallen_silent.first() {
            return Ok(Some(*meter));
        }
        if let Some(meter) = first_billed(evaluator, &reporting, &(earliest..=start.saturating_sub(1)))? {
            return Ok(Some(meter));
        }
    }
    Ok(None)
}

/// Returns the meters that this node judges, and that can have a reading before a Unix second.
fn older_than(evaluator: &Evaluator<'_>, meters: Vec<Meter>, time: u64) -> Result<Vec<Meter>> {
    let stores = &evaluator.engine.stores;
    let member = stores.private.as_deref().and_then(|service| service.progress().borrow().member);
    let mut state = latest_state(stores);
    let mut older = Vec::new();
    for meter in meters {
        let is_older = if meter.channel.is_some() {
            state.first_registered_at(meter.thing)?.is_none_or(|registered| registered < time)
        } else {
            let is_own = state.stream(meter.thing)?.is_some_and(|it| Some(it.member) == member);
            is_own && state.batch(meter.thing, 1)?.is_some_and(|it| it.blockTime < time)
        };
        if is_older {
            evaluator.deadline.check()?;
            older.push(meter);
        }
    }
    Ok(older)
}

/// Returns the meters that have a reading in some Unix seconds, and then the others.
fn split_by_reading(
    evaluator: &Evaluator<'_>,
    meters: Vec<Meter>,
    seconds: RangeInclusive<u64>,
) -> Result<(Vec<Meter>, Vec<Meter>)> {
    let Some(length) = seconds.end().checked_sub(*seconds.start()) else { return Ok((Vec::new(), meters)) };
    // The search reads the margin at once, so this is the shortest one whose reach has all the seconds.
    let margin = if length <= u64::from(NEIGHBOR_SECONDS_MAX) { length.min(DAY_SECONDS) } else { length };
    let edge = Edge { side: Side::Before, time: *seconds.end(), margin: u32::try_from(margin).unwrap_or(u32::MAX) };
    let edge_of = |it: &Meter| DeviceEdge { stream: it.thing, device: it.device, channel: it.channel, edge };

    let found = evaluator.neighbors(&meters.iter().map(edge_of).collect())?;
    Ok(meters.into_iter().partition(|it| found.get(&edge_of(it)).is_some_and(|time| seconds.contains(time))))
}

/// Returns a meter that a signed agreement can bill in some Unix seconds, judging by its offer on chain.
fn first_billed(evaluator: &Evaluator<'_>, meters: &[Meter], seconds: &RangeInclusive<u64>) -> Result<Option<Meter>> {
    let Evaluator { engine, deadline, .. } = *evaluator;
    if meters.is_empty() {
        return Ok(None);
    }
    let first_block = engine.storage().first_block();
    if first_block > 1 {
        return Err(AgreementError::NoHistory { first_block });
    }

    let mut fleets = BTreeMap::new();
    for thing in BTreeSet::from_iter(meters.iter().map(|it| it.thing)) {
        deadline.check()?;
        fleets.insert(thing, names_of(engine, false, thing)?.pop().unwrap_or(thing));
    }
    let names = Vec::from_iter(BTreeSet::from_iter(fleets.values().copied()));
    let ids = involving(engine, &names, usize::MAX, deadline)?;
    // An earlier state could lack an offer that the search has found.
    let head = Head::new(engine)?;

    for id in ids {
        deadline.check()?;
        let other = Agreement::without_history(&head, id)?;
        let offer: &Offer = &other.offer;
        let end = offer.boundary(if other.is_running() { other.state.maxPeriods } else { other.state.periods });
        let overlaps = offer.boundary(0) <= *seconds.end() && *seconds.start() <= end;
        if !overlaps || !is_metered(offer) || !matches!(other.state.phase, Phase::Active | Phase::Ended) {
            continue;
        }

        let shared = BTreeSet::from_iter(shares(engine, offer)?.iter().map(|it| (it.stream, it.device)));
        let is_shared = |it: &Meter| [it.device, B256::ZERO].iter().any(|tag| shared.contains(&(it.thing, *tag)));
        // In a full list of things, a fleet stands for the devices that do not fit.
        let is_full = offer.things.len() == THINGS_MAX;
        let has_fleet = |it: &Meter| fleets.get(&it.thing).is_some_and(|fleet| offer.things.contains(fleet));
        let can_bill = |it: &Meter| is_shared(it) || offer.things.contains(&it.thing) || (is_full && has_fleet(it));
        if let Some(meter) = meters.iter().copied().find(can_bill) {
            return Ok(Some(meter));
        }
    }
    Ok(None)
}
