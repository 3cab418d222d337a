//! Objects to an offer whose first bill may lack a meter's last reading before the start.
//!
//! The previous tenant's bill has that reading however old it is, so both could charge for the same units. A meter passes
//! only if the node shows one of these, none of which depends on the items of another agreement:
//!
//! - It has a reading within the reach of the start.
//! - It has no earlier reading either. A public one counts only with the mapping, trust level and key of its source.
//! - It still reports, the start is far ahead, and no agreement on chain can bill it until then.
//!
//! The previous tenant can also sign last. That review then objects if the next agreement's first bill may lack the reading.
//!
//! Only the node of its owner's member has all readings of a private meter, so no other node judges them.
use crate::{
    Agreement, Agreements,
    error::{AgreementError, Deadline, Result},
    evaluator::Evaluator,
    involved::{involving, names_of},
    names::device_id,
    public,
    record::{Head, terms},
    registry::Registry,
};
use alloy_primitives::B256;
use pervade_billing::{
    Terms,
    sources::{Channel, DeviceEdge},
};
use pervade_contracts::{
    Rules,
    agreements::{Annex, Offer, Phase, SharedStream, THINGS_MAX},
    private::{DAY_SECONDS, Edge, Side, reaches_far},
};
use pervade_history::{HistoryError, private::latest_state};
use pervade_terms::{parameters::Schema, templates};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
    sync::Arc,
    time::Instant,
};

/// The code of the objection.
pub(crate) const CODE: &str = "distant-reading";
/// The time for which a meter can be silent, and still counts as one that reports.
const RECENT_SECONDS: u64 = 4 * DAY_SECONDS;

/// A meter that an offer starts to bill.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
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

/// The offers of the agreements for which [`is_successor`] holds, by their IDs.
pub(crate) type Successors = BTreeMap<u64, Arc<Offer>>;

/// Returns whether a signed agreement starts after an offer, and its first bill looks back into the offer's time.
pub(crate) fn is_successor(offer: &Offer, other: &Agreement) -> bool {
    let next: &Offer = &other.offer;
    let start = next.boundary(0);
    other.state.phase == Phase::Active
        && offer.boundary(0) < start
        && start.saturating_sub(reach_of(next)) <= offer.end()
        && divides_at_start(next, other.rules)
}

/// Returns the objection to the items of an offer. The first `agreed` are in force already.
pub(crate) fn problem_of_items(
    registry: &Registry<'_>,
    offer: &Offer,
    annex: &Annex,
    terms: &Terms,
    agreed: usize,
    successors: &Successors,
) -> Result<Option<String>> {
    let Some(build) = templates::by_code_hash(offer.termsHash).filter(|_| divides_at_start(offer, terms.rules()))
    else {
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
    problem(registry, offer, annex, terms, meters, successors)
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
    if !divides_at_start(offer, terms.rules()) {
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
    problem(registry, offer, &Annex::default(), &terms, meters, &Successors::new())
}

fn is_metered(offer: &Offer) -> bool {
    templates::by_code_hash(offer.termsHash).is_some_and(|it| it.name == "metered")
}

/// Returns whether an offer's first bill divides a counter's increase since a reading beyond the margin.
fn divides_at_start(offer: &Offer, rules: &Rules) -> bool {
    rules.features.narrow_holds && reaches_far(offer.timing.marginSeconds) && is_metered(offer)
}

/// Returns the seconds for which an offer's first bill looks back.
fn reach_of(offer: &Offer) -> u64 {
    Edge { side: Side::Before, time: 0, margin: offer.timing.marginSeconds }.reach()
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
    successors: &Successors,
) -> Result<Option<String>> {
    let engine = registry.engine;
    let reach = reach_of(offer);
    let days = reach / DAY_SECONDS;
    // The rest of the review needs time too.
    let deadline = Deadline(Instant::now().checked_add(engine.stores.call_time_max / 4));
    let evaluator = Evaluator { deadline, ..Evaluator::new(engine, offer, annex, terms, true)? };

    let name_of = |meter: Meter| {
        device_id(engine, registry.has_private_role, if meter.device.is_zero() { meter.thing } else { meter.device })
    };

    let all = BTreeSet::from_iter(meters.values().flatten().copied());
    match first_distant(&evaluator, registry.has_private_role, meters, reach) {
        Ok(None) => {}
        Ok(Some(meter)) => {
            let name = name_of(meter)?;
            return Ok(Some(format!(
                "The meter {name} has no reading from the last {days} days before the start, so a previous agreement \
                 could bill the same units. Sign once the meter has reported in those days, or set a `margin` that \
                 reaches back to its last reading."
            )));
        }
        Err(error) => return unfinished(error, days).map(Some),
    }

    for (id, next) in successors {
        let days = reach_of(next) / DAY_SECONDS;
        match first_distant_for_successor(&evaluator, registry.has_private_role, &all, next) {
            Ok(None) => {}
            Ok(Some(meter)) => {
                let name = name_of(meter)?;
                return Ok(Some(format!(
                    "Agreement {id} bills the meter {name} next, and has no reading from the last {days} days before \
                     its start, so both could bill the same units. Sign once the meter has reported in those days, or \
                     replace agreement {id} with one whose `margin` reaches back to the meter's last reading."
                )));
            }
            Err(error) => return unfinished(error, days).map(Some),
        }
    }
    Ok(None)
}

/// Returns the objection for a search that has lacked time, blocks or a role. Any other error fails the review.
fn unfinished(error: AgreementError, days: u64) -> Result<String> {
    let cause = match error {
        AgreementError::Timeout => "The search has run out of time",
        AgreementError::NoHistory { .. } => "This node has pruned blocks that the search needs",
        AgreementError::History(HistoryError::PrivateRoleRequired) => "The search needs the role `private`",
        error => return Err(error),
    };
    Ok(format!(
        "The review could not check that each meter has a reading from the last {days} days before the start. Without \
         one, a previous agreement could bill the same units. {cause}."
    ))
}

/// Fails if a client may not learn when one of some meters has reported.
fn check_role(has_private_role: bool, meters: &[Meter]) -> Result<()> {
    if !has_private_role && meters.iter().any(|it| it.channel.is_none()) {
        return Err(HistoryError::PrivateRoleRequired.into());
    }
    Ok(())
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
        check_role(has_private_role, &meters)?;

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

/// Returns one of some meters whose last reading may be beyond the reach of the first bill of `next`.
fn first_distant_for_successor(
    evaluator: &Evaluator<'_>,
    has_private_role: bool,
    meters: &BTreeSet<Meter>,
    next: &Offer,
) -> Result<Option<Meter>> {
    evaluator.deadline.check()?;
    let now = evaluator.engine.storage().head().header().timestamp;
    let start = next.boundary(0);
    let earliest = start.saturating_sub(reach_of(next));
    let latest = start.min(now);
    let meters = named_by(evaluator.engine, next, meters)?;
    // Any meter can still fall silent before the reach begins.
    if now < earliest || meters.is_empty() {
        return Ok(meters.first().copied());
    }

    let meters = older_than(evaluator, meters, earliest)?;
    check_role(has_private_role, &meters)?;
    let (_, distant) = split_by_reading(evaluator, meters, earliest..=latest)?;
    let (fallen_silent, _) = split_by_reading(evaluator, distant, 0..=latest)?;
    Ok(fallen_silent.first().copied())
}

/// Returns the meters that this node judges, and that can have a reading before a Unix second.
fn older_than(evaluator: &Evaluator<'_>, meters: Vec<Meter>, time: u64) -> Result<Vec<Meter>> {
    let stores = &evaluator.engine.stores;
    let member = stores.private.as_deref().and_then(|service| service.progress().borrow().member);
    let mut state = latest_state(stores);
    // All devices of a private stream have the same answer.
    let mut answers = BTreeMap::<B256, bool>::new();
    let mut older = Vec::new();
    for meter in meters {
        let is_older = if let Some(known) = answers.get(&meter.thing) {
            *known
        } else if meter.channel.is_some() {
            state.first_registered_at(meter.thing)?.is_none_or(|registered| registered < time)
        } else {
            let is_own = state.stream(meter.thing)?.is_some_and(|it| Some(it.member) == member);
            is_own && state.batch(meter.thing, 1)?.is_some_and(|it| it.blockTime < time)
        };
        answers.insert(meter.thing, is_older);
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
    let edge = Edge { side: Side::Before, time: *seconds.end(), margin: u32::try_from(length).unwrap_or(u32::MAX) };
    let edge_of =
        |it: &Meter| DeviceEdge { stream: it.thing, device: it.device, channel: it.channel, filter: None, edge };

    let (public_edges, private_edges): (Vec<_>, Vec<_>) =
        meters.iter().map(edge_of).partition(|it| it.channel.is_some());
    let mut found = evaluator.neighbors(&BTreeSet::from_iter(private_edges))?;
    if !public_edges.is_empty() {
        found.extend(public::any_readings(evaluator, edge, &public_edges)?);
    }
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

    // Each fleet, and each thing outside one, has one of its meters here.
    let mut fleets = BTreeMap::new();
    for (thing, meter) in BTreeMap::from_iter(meters.iter().map(|it| (it.thing, *it))) {
        deadline.check()?;
        fleets.insert(names_of(engine, false, thing)?.pop().unwrap_or(thing), meter);
    }
    let meters = BTreeSet::from_iter(meters.iter().copied());
    let names = Vec::from_iter(fleets.keys().copied());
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

        if let Some(meter) = named_by(engine, offer, &meters)?.first() {
            return Ok(Some(*meter));
        }
        // In a full list of things, a fleet stands for the devices that do not fit.
        if offer.things.len() == THINGS_MAX
            && let Some(meter) = offer.things.iter().find_map(|it| fleets.get(it))
        {
            return Ok(Some(*meter));
        }
    }
    Ok(None)
}

/// Returns the meters that an offer on chain lists or shares.
fn named_by(engine: &Agreements, offer: &Offer, meters: &BTreeSet<Meter>) -> Result<Vec<Meter>> {
    let mut named = Vec::new();
    for thing in &offer.things {
        named.extend(meters_of(meters, *thing, B256::ZERO));
    }
    for shared in shares(engine, offer)? {
        named.extend(meters_of(meters, shared.stream, shared.device));
    }
    Ok(named)
}

/// Returns the meters of one device of a thing, or of the whole thing if `device` is zero.
fn meters_of(meters: &BTreeSet<Meter>, thing: B256, device: B256) -> impl Iterator<Item = Meter> {
    let first = Meter { thing, device, channel: None };
    meters.range(first..).copied().take_while(move |it| it.thing == thing && (device.is_zero() || it.device == device))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn private_meter(stream: u8, device: u8) -> Meter {
        Meter { thing: B256::repeat_byte(stream), device: B256::repeat_byte(device), channel: None }
    }

    fn public_meter(thing: u8) -> Meter {
        let channel = Channel { subject: B256::ZERO, property: B256::ZERO };
        Meter { channel: Some(channel), ..private_meter(thing, 0) }
    }

    #[test]
    fn a_search_without_time_or_blocks_objects_and_any_other_error_fails_the_review() {
        assert!(unfinished(AgreementError::Timeout, 92).unwrap().ends_with("has run out of time."));
        assert!(unfinished(AgreementError::NoHistory { first_block: 2 }, 92).unwrap().contains("has pruned blocks"));
        assert!(matches!(unfinished(AgreementError::Unknown { id: 1 }, 92), Err(AgreementError::Unknown { id: 1 })));
    }

    #[test]
    fn a_search_without_the_role_objects_only_if_a_meter_is_private() {
        let meters = [public_meter(1), private_meter(2, 1)];
        let error = check_role(false, &meters).unwrap_err();
        assert!(unfinished(error, 92).unwrap().ends_with("needs the role `private`."));
        assert!(check_role(true, &meters).is_ok());
        assert!(check_role(false, &meters[..1]).is_ok());
    }

    #[test]
    fn a_name_selects_its_own_device_or_all_devices_of_its_thing() {
        let all = [public_meter(1), private_meter(2, 1), private_meter(2, 3), private_meter(3, 1)];
        let meters = BTreeSet::from(all);
        let selected =
            |thing, device| Vec::from_iter(meters_of(&meters, B256::repeat_byte(thing), B256::repeat_byte(device)));
        assert_eq!(selected(1, 0), [all[0]]);
        assert_eq!(selected(2, 0), [all[1], all[2]]);
        assert_eq!(selected(2, 1), [all[1]]);
        assert!(selected(2, 2).is_empty());
    }
}
