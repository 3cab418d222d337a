//! Objects to an offer whose first bill may lack a meter's last reading before the start.
//!
//! The previous tenant's bill has that reading however old it is, so both could charge for the same units. A meter passes
//! only if the node shows one of these:
//!
//! - It has a reading within the reach of the start.
//! - It has no earlier reading either.
//! - It still reports or has yet to, the start is far ahead, and no agreement on chain can bill it until then.
//!
//! A reading counts only if the meter's source can use it. An owner that does not get the items knows no source, so it
//! takes the reading of any counter, and leaves out the devices without one.
//!
//! The previous tenant can also sign or extend its agreement last. That review then objects if the next agreement's first
//! bill may lack the reading. It must be able to find that agreement, so the third case needs a meter that all can see.
//!
//! Only the node of its owner's member has all readings of a private meter, so no other node judges them.
use crate::{
    Agreement, Agreements,
    error::{AgreementError, Deadline, Result},
    evaluator::Evaluator,
    involved::shares,
    names::device_id,
    private, public,
    record::{Head, terms},
    registry::Registry,
    table::{Candidates, Hint, Wanted},
};
use alloy_primitives::B256;
use pervade_billing::{
    Terms,
    sources::{Channel, DeviceEdge, filter_of},
};
use pervade_contracts::{
    Rules,
    agreements::{Annex, Offer, Phase, Source, THINGS_MAX},
    private::{DAY_SECONDS, Edge, NEIGHBOR_SECONDS_MAX, Side, reaches_far},
};
use pervade_history::{HistoryError, private::latest_state};
use pervade_readings::series::SourceFilter;
use pervade_rpc_types::AgreementStatus;
use pervade_terms::{
    parameters::Schema,
    review::{Proposal, paid_sources},
    templates,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::{Range, RangeInclusive},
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
    /// The readings of a private device that its source can use, if the node has the items.
    filter: Option<SourceFilter>,
}

impl Meter {
    fn of(offer: &Offer, source: &Source) -> Self {
        let device = Self::of_device(source.thing, source.device);
        if offer.streams.iter().any(|it| it.may_share(source)) {
            Self { filter: Some(filter_of(source)), ..device }
        } else {
            Self { channel: Some(Channel::of(source)), ..device }
        }
    }

    /// Returns a meter whose source is unknown. It precedes all others of its device.
    const fn of_device(thing: B256, device: B256) -> Self {
        Self { thing, device, channel: None, filter: None }
    }

    /// Returns the stream and the tag, if the meter's source is unknown.
    fn without_source(&self) -> Option<(B256, B256)> {
        (self.channel.is_none() && self.filter.is_none()).then(|| (self.thing, self.name()))
    }

    /// Returns the device's tag, or else its thing.
    fn name(self) -> B256 {
        if self.device.is_zero() { self.thing } else { self.device }
    }
}

/// Meters by the Unix second from which they are billed.
type Meters = BTreeMap<u64, Vec<Meter>>;

/// The Unix seconds from the first to the last time that an agreement bills each meter.
type Times = BTreeMap<Meter, Range<u64>>;

/// What a first offer or an amendment changes.
struct Change {
    /// The ID of its agreement, unless it is a draft of a first offer.
    agreement: Option<u64>,
    /// The meters that it starts to bill.
    starting: Meters,
    /// The times without it.
    old: Times,
    /// The times with it.
    new: Times,
}

/// Some meters that another agreement can bill.
struct Neighbor {
    id: u64,
    meters: Vec<Meter>,
    /// The Unix seconds in which it can bill them.
    time: Range<u64>,
    /// The seconds for which its first bill looks back, if that bill divides an increase.
    reach: Option<u64>,
}

/// Returns the objection to the items of an offer or an amendment, given the ID of its agreement.
pub(crate) fn problem_of_items(
    registry: &Registry<'_>,
    proposal: Proposal<'_>,
    agreement: Option<u64>,
) -> Result<Option<String>> {
    let Proposal { offer, annex, terms, end, replaced, .. } = proposal;
    let Some(build) = templates::by_code_hash(offer.termsHash).filter(|_| divides_at_start(offer, terms.rules()))
    else {
        return Ok(None);
    };
    let schema = Schema::of_template(build)?;
    let mut starting = Meters::new();
    // Most items have the same parameters.
    let mut registers = BTreeMap::new();
    for item in annex.items.iter().skip(replaced.map_or(0, |it| it.annex.items.len())) {
        registry.deadline.check()?;
        let count = *registers.entry(&item.parameters[..]).or_insert_with(|| schema.register_count(&item.parameters));
        for source in item.sources.iter().take(count) {
            starting.entry(offer.boundary(0).max(item.from)).or_default().push(Meter::of(offer, source));
        }
    }

    let old = replaced.map(|it| joined(times_of_items(it.offer, it.annex, it.end))).unwrap_or_default();
    let new = joined(times_of_items(offer, annex, end));
    problem(registry, offer, annex, terms, Change { agreement, starting, old, new })
}

/// Returns the objection to the private devices that an offer shares, for an owner that does not get the items.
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

    let mut old = Times::new();
    if let Some(replaced) = agreement.offer_with(offer.amendment.replaces) {
        // Another end also lifts a notice.
        let end =
            if offer.end() == replaced.end() { offer.end() } else { replaced.boundary(agreement.state.maxPeriods) };
        old = joined(times_of_shares(engine, replaced, end)?);
    }
    let new = joined(times_of_shares(engine, offer, offer.end())?);
    let mut starting = Meters::new();
    for (meter, time) in new.iter().filter(|(meter, _)| !old.contains_key(*meter)) {
        starting.entry(time.start).or_default().push(*meter);
    }
    problem(registry, offer, &Annex::default(), &terms, Change { agreement: Some(agreement.id), starting, old, new })
}

/// Returns when some items bill their meters, in an agreement that ends at the Unix second `end`.
fn times_of_items(offer: &Offer, annex: &Annex, end: u64) -> Vec<(Meter, Range<u64>)> {
    paid_sources(offer, annex, end).into_iter().map(|(source, time)| (Meter::of(offer, source), time)).collect()
}

/// Returns when an offer on chain shares its private devices and streams, if it ends at the Unix second `end`.
fn times_of_shares(engine: &Agreements, offer: &Offer, end: u64) -> Result<Vec<(Meter, Range<u64>)>> {
    let mut all = Vec::new();
    for shared in shares(engine, offer)? {
        let meter = Meter::of_device(shared.stream, shared.device);
        let until = if shared.until == 0 { end } else { shared.until.min(end) };
        all.push((meter, offer.boundary(0).max(shared.from)..until));
    }
    Ok(all)
}

fn joined(all: Vec<(Meter, Range<u64>)>) -> Times {
    let mut times = Times::new();
    for (meter, time) in all {
        let known = times.entry(meter).or_insert_with(|| time.clone());
        *known = known.start.min(time.start)..known.end.max(time.end);
    }
    times
}

/// Returns whether a meter is billed until a Unix second. Another mapping does not make a private device another meter.
fn is_billed_until(times: &Times, meter: Meter, time: u64) -> bool {
    let first = Meter { filter: None, ..meter };
    let mut own = times.range(first..).take_while(|(it, _)| first == Meter { filter: None, ..**it });
    own.any(|(_, billed)| time <= billed.end)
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

fn problem(
    registry: &Registry<'_>,
    offer: &Offer,
    annex: &Annex,
    terms: &Terms,
    change: Change,
) -> Result<Option<String>> {
    let engine = registry.engine;
    let days = reach_of(offer) / DAY_SECONDS;
    // The rest of the review needs time too.
    let deadline = Deadline(Instant::now().checked_add(engine.stores.call_time_max / 4));
    let evaluator = Evaluator { deadline, ..Evaluator::new(engine, offer, annex, terms, true)? };
    let check = Check { evaluator: &evaluator, has_private_role: registry.has_private_role, change };

    match check.first_distant() {
        Ok(None) => {}
        Ok(Some(meter)) => {
            let name = device_id(engine, registry.has_private_role, meter.name())?;
            return Ok(Some(format!(
                "The meter {name} has no reading from the last {days} days before the start, so a previous agreement \
                 could bill the same units. Sign once the meter has reported in those days, or set a `margin` that \
                 reaches back to its last reading."
            )));
        }
        Err(error) => return unfinished(error, days).map(Some),
    }

    match check.first_distant_for_successor() {
        Ok(None) => Ok(None),
        Ok(Some((meter, Neighbor { id, reach, .. }))) => {
            let name = device_id(engine, registry.has_private_role, meter.name())?;
            let days = reach.unwrap_or_default() / DAY_SECONDS;
            Ok(Some(format!(
                "Agreement {id} can bill the meter {name} next, and has no reading from the last {days} days before \
                 its start, so both could bill the same units. Sign once the meter has reported in those days, or \
                 replace agreement {id} with one whose `margin` reaches back to the meter's last reading."
            )))
        }
        Err(error) => unfinished(error, days).map(Some),
    }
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

/// The check of a change for one client.
struct Check<'a, 'b> {
    evaluator: &'a Evaluator<'b>,
    has_private_role: bool,
    change: Change,
}

impl Check<'_, '_> {
    /// Returns a starting meter that does not pass.
    fn first_distant(&self) -> Result<Option<Meter>> {
        let evaluator = self.evaluator;
        let offer = evaluator.offer;
        let now = evaluator.engine.storage().head().header().timestamp;
        for (&start, meters) in &self.change.starting {
            let earliest = start.saturating_sub(reach_of(offer));
            let latest = start.min(now);
            let meters = older_than(evaluator, meters.clone(), earliest)?;
            check_role(self.has_private_role, &meters)?;
            let meters = self.with_counters(meters)?;

            let (_, distant) = split_by_reading(evaluator, meters, earliest..=latest)?;
            let recent = latest.saturating_sub(RECENT_SECONDS)..=latest;
            let (mut at_risk, silent) = split_by_reading(evaluator, distant, recent)?;
            let (fallen_silent, unheard) = split_by_reading(evaluator, silent, 0..=latest)?;
            if let Some(meter) = fallen_silent.first() {
                return Ok(Some(*meter));
            }
            // A new meter can still report and fall silent before the reach begins.
            if now < earliest {
                at_risk.extend(unheard);
            }

            // Without the items, a later review sees only the public things that the offer lists, and only its start.
            let is_hidden = |it: &&Meter| {
                let is_listed = start == offer.boundary(0) && offer.things.contains(&it.thing);
                it.channel.is_some() && !offer.is_public() && !is_listed
            };
            if let Some(meter) = at_risk.iter().find(is_hidden) {
                return Ok(Some(*meter));
            }
            let seconds = earliest..=start.saturating_sub(1);
            let previous = self.neighbors(&BTreeSet::from_iter(at_risk), &seconds, Side::Before)?;
            if let Some(meter) = previous.iter().find_map(|it| it.meters.first()) {
                return Ok(Some(*meter));
            }
        }
        Ok(None)
    }

    /// Returns a meter that the change bills into the reach of another agreement's first bill, which may lack its last reading.
    fn first_distant_for_successor(&self) -> Result<Option<(Meter, Neighbor)>> {
        let evaluator = self.evaluator;
        let Change { old, new, .. } = &self.change;
        let now = evaluator.engine.storage().head().header().timestamp;
        let ended_before = |meter: &Meter, time: u64| !is_billed_until(old, *meter, time);
        let longer = new.iter().filter(|(meter, time)| ended_before(meter, time.end)).map(|(meter, _)| *meter);
        let later = evaluator.offer.boundary(0).saturating_add(1)..=u64::MAX;

        for next in self.neighbors(&BTreeSet::from_iter(longer), &later, Side::After)? {
            evaluator.deadline.check()?;
            let Some(reach) = next.reach else { continue };
            let start = next.time.start;
            let earliest = start.saturating_sub(reach);
            let latest = start.min(now);
            let enters_reach = |meter: &Meter| {
                new.get(meter).is_some_and(|it| it.start < start && earliest <= it.end) && ended_before(meter, earliest)
            };
            let mut meters = self.with_counters(Vec::from_iter(next.meters.iter().copied().filter(enters_reach)))?;

            // Until the reach begins, any meter can still fall silent.
            if earliest <= now && !meters.is_empty() {
                let older = older_than(evaluator, meters, earliest)?;
                check_role(self.has_private_role, &older)?;
                let (_, distant) = split_by_reading(evaluator, older, earliest..=latest)?;
                (meters, _) = split_by_reading(evaluator, distant, 0..=latest)?;
            }
            if let Some(meter) = meters.first() {
                return Ok(Some((*meter, next)));
            }
        }
        Ok(None)
    }

    /// Drops the shared devices that have no counter, such as a source of prices. No search then reads all their messages.
    fn with_counters(&self, mut meters: Vec<Meter>) -> Result<Vec<Meter>> {
        let evaluator = self.evaluator;
        if !self.has_private_role || evaluator.engine.stores.private.is_none() {
            return Ok(meters);
        }
        let devices = meters.iter().filter_map(Meter::without_source);
        let others = private::select_by_counters(evaluator, devices, |search, tag| {
            search.lacks_counters::<AgreementError>(tag, &|| evaluator.deadline.check())
        })?;
        meters.retain(|it| it.without_source().is_none_or(|device| !others.contains(&device)));
        Ok(meters)
    }

    /// Returns the other agreements that can bill some meters in some Unix seconds, on one side of the offer's start.
    fn neighbors(&self, meters: &BTreeSet<Meter>, seconds: &RangeInclusive<u64>, side: Side) -> Result<Vec<Neighbor>> {
        let Evaluator { engine, deadline, .. } = *self.evaluator;
        if meters.is_empty() {
            return Ok(Vec::new());
        }
        let mut wanted = Wanted::new(self.has_private_role, seconds.clone());
        for meter in meters {
            wanted.add_device(meter.thing);
            wanted.add_device(meter.name());
        }
        if side == Side::Before {
            wanted.add_hint(Hint::FullList);
        }
        let mut candidates = Candidates::find(engine, &wanted)?;
        candidates.read_stale(engine, &wanted, deadline)?;
        let Candidates { matching: mut ids, missing_in_force, .. } = candidates;
        for (id, billed_until) in missing_in_force {
            if side == Side::Before || seconds.contains(&billed_until) {
                ids.insert(id);
            }
        }

        // An earlier state could lack an agreement that the search has found.
        let head = Head::new(engine)?;
        let mut found = Vec::new();
        for id in ids.into_iter().filter(|id| Some(*id) != self.change.agreement) {
            deadline.check()?;
            match Agreement::without_history(&head, id) {
                // Of a pruned offer, the state has only the start. Its first bill looks back at least this far.
                Err(AgreementError::NoHistory { .. }) if side == Side::After => {
                    if let Some(start) = head.billed_until_if_in_force(id)? {
                        let meters = meters.iter().copied().collect();
                        let reach = Some(u64::from(NEIGHBOR_SECONDS_MAX));
                        found.push(Neighbor { id, meters, time: start..u64::MAX, reach });
                    }
                }
                other => found.extend(self.billed_by(&other?, meters, side)?),
            }
        }
        found.retain(|it| it.time.start <= *seconds.end() && *seconds.start() <= it.time.end);
        Ok(found)
    }

    /// Returns when another agreement can bill some meters, also with its pending amendments.
    fn billed_by(&self, other: &Agreement, meters: &BTreeSet<Meter>, side: Side) -> Result<Vec<Neighbor>> {
        let engine = self.evaluator.engine;
        let state = &other.state;
        // Once both parties have signed, a consent starts the agreement without another review by them.
        let is_signed = state.supplierPeriods > 0 && state.customerPeriods > 0;
        let periods = match state.phase {
            Phase::Offered if is_signed && other.status() == AgreementStatus::Offered => state.maxPeriods,
            Phase::Active if other.is_running() => state.maxPeriods,
            Phase::Active => state.periods,
            Phase::Ended if side == Side::Before => state.periods,
            _ => return Ok(Vec::new()),
        };
        let mut offers = vec![(other.latest_version().hash, &other.offer, other.offer.boundary(periods))];
        let pending = other.pending.iter().filter(|it| !it.has_expired(other.now()) && it.applies_to(other));
        offers.extend(pending.map(|it| (it.hash, &it.offer, it.offer.end())));

        let mut found = Vec::new();
        for (hash, offer, end) in offers.into_iter().filter(|(_, offer, _)| is_metered(offer)) {
            let billed = if let Ok(annex) = other.annex_of(engine, hash, self.has_private_role) {
                times_of_items(offer, &annex, end)
            } else {
                let mut things = offer.things.clone();
                // A full list can lack any public thing. The review of a successor has objected to that itself.
                if side == Side::Before && things.len() == THINGS_MAX {
                    things.extend(meters.iter().filter(|it| it.channel.is_some()).map(|it| it.thing));
                }
                let whole = |thing| (Meter::of_device(thing, B256::ZERO), offer.boundary(0)..end);
                times_of_shares(engine, offer, end)?.into_iter().chain(things.into_iter().map(whole)).collect()
            };

            let mut by_time = BTreeMap::<(u64, u64), Vec<Meter>>::new();
            for (billed, time) in billed {
                for meter in meters_of(meters, billed.thing, billed.device) {
                    by_time.entry((time.start, time.end)).or_default().push(meter);
                }
            }
            let reach = divides_at_start(offer, other.rules).then(|| reach_of(offer));
            for ((from, until), meters) in by_time {
                found.push(Neighbor { id: other.id, meters, time: from..until, reach });
            }
        }
        Ok(found)
    }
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
        |it: &Meter| DeviceEdge { stream: it.thing, device: it.device, channel: it.channel, filter: it.filter, edge };

    let private_edges = BTreeSet::from_iter(meters.iter().filter(|it| it.filter.is_some()).map(edge_of));
    let public_edges = Vec::from_iter(meters.iter().filter(|it| it.channel.is_some()).map(edge_of));
    let mut found = evaluator.neighbors(&private_edges)?;
    if !public_edges.is_empty() {
        found.extend(public::any_readings(evaluator, edge, &public_edges)?);
    }
    let devices = meters.iter().filter_map(Meter::without_source);
    let counting = private::select_by_counters(evaluator, devices, |search, tag| {
        search.has_reading::<AgreementError>(tag, &seconds, &|| evaluator.deadline.check())
    })?;

    Ok(meters.into_iter().partition(|it| match it.without_source() {
        Some(device) => counting.contains(&device),
        None => found.get(&edge_of(it)).is_some_and(|time| seconds.contains(time)),
    }))
}

/// Returns the meters of one device of a thing, or of the whole thing if `device` is zero.
fn meters_of(meters: &BTreeSet<Meter>, thing: B256, device: B256) -> impl Iterator<Item = Meter> {
    let first = Meter::of_device(thing, device);
    meters.range(first..).copied().take_while(move |it| it.thing == thing && (device.is_zero() || it.device == device))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn private_meter(stream: u8, device: u8) -> Meter {
        Meter::of_device(B256::repeat_byte(stream), B256::repeat_byte(device))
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
