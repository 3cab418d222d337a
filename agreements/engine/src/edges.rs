//! Checks the nearest readings at the two ends of an item's time, which the previous and the next tenant's bills use too.
use crate::{
    Agreement, Agreements,
    error::{AgreementError, Deadline, Result},
    evaluator::Evaluator,
    installations::installations,
    involved::names_of,
    names::device_name,
    record::terms,
    registry::Registry,
    retention::{first_time_of_neighbors, missing_history},
};
use alloy_primitives::B256;
use pervade_billing::{
    Carry, ItemPeriod, Period, Terms,
    sources::{Channel, DeviceEdge, device_of},
};
use pervade_contracts::{
    agreements::{Annex, Offer, Source},
    private::{DAY_SECONDS, Edge, Side, reaches_far},
};
use pervade_history::{HistoryError, private::latest_state};
use pervade_terms::templates;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Instant,
};

/// The number of edges that are searched together. The first meter that is silent ends the search.
const SEARCHED_EDGES_MAX: usize = 256;

/// Implements [`Agreements::lacks_final_reading`].
pub(crate) fn lacks_final_reading(engine: &Agreements, agreement: &Agreement, now: u64) -> Result<bool> {
    let timing = &agreement.offer.timing;
    let index = agreement.state.decided;
    let period = agreement.period(index);
    let is_awaited = |end: u64| period.start < end && end <= period.end && now < end + u64::from(timing.rulingSeconds);
    if !agreement.rules.features.narrow_holds || !reaches_far(timing.marginSeconds) || !is_awaited(period.end) {
        return Ok(false);
    }

    let annex = match engine.annex(agreement) {
        // An arbiter that steps in for the parties has no items, and must not cut their wait short.
        Err(AgreementError::NoAnnex { .. }) => {
            return Ok(period.is_last || agreement.versions.iter().any(|it| is_awaited(it.offer.amendment.time)));
        }
        annex => annex?,
    };
    let terms = terms(engine, agreement)?;
    let evaluator = Evaluator { deadline: Deadline(None), ..Evaluator::of(engine, agreement, index, &annex, &terms)? };
    let ending = annex.items.iter().filter(|item| period.is_last || is_awaited(item.until));
    let listed = evaluator.listed(ending.clone())?;
    let prepare = |item| ItemPeriod::new(evaluator.offer, item, period, Carry::default()).with_lists(&listed);
    let edges = ending.flat_map(|item| prepare(item).final_edges(agreement.rules));
    let edges = Vec::from_iter(edges.filter(|it| is_awaited(it.edge.time)));

    for edges in edges.chunks(SEARCHED_EDGES_MAX) {
        let edges = BTreeSet::from_iter(edges.iter().copied());
        if evaluator.neighbors(&edges)?.len() < edges.len() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns the reason to refuse an offer, if a public meter's last reading before its item can be in a pruned block.
///
/// The first `agreed` items are in force already.
pub(crate) fn pruned_problem(
    engine: &Agreements,
    offer: &Offer,
    annex: &Annex,
    terms: &Terms,
    agreed: usize,
) -> Result<Option<String>> {
    let prunes = engine.host.as_ref().is_some_and(|host| host.retained_blocks().is_some());
    let start = offer.boundary(0);
    if !prunes || missing_history(engine, offer, first_time_of_neighbors(offer, terms.rules(), start))?.is_none() {
        return Ok(None);
    }

    let whole = Period { start, end: offer.end(), ..Period::default() };
    let prepare = |item| ItemPeriod::new(offer, item, whole, Carry::default());
    let edges = annex.items.iter().skip(agreed).flat_map(|item| prepare(item).edges(terms.rules()));
    // The node keeps the blocks from now on, so a meter that has reported lately is enough for any later start.
    let now = engine.storage().head().header().timestamp;
    let by_now = |it: DeviceEdge| DeviceEdge { edge: Edge { time: it.edge.time.min(now), ..it.edge }, ..it };
    let edges = edges.filter(|it| it.channel.is_some() && it.edge.side == Side::Before);
    let edges = BTreeSet::from_iter(edges.map(by_now));
    match Evaluator::new(engine, offer, annex, terms, true)?.neighbors(&edges) {
        Err(AgreementError::NoHistory { first_block }) => Ok(Some(format!(
            "The first bill needs each meter's last reading before the start. One meter has none since block \
             {first_block}, and this node has pruned the earlier blocks. Let the meter report first, or get those \
             blocks with --backfill and keep more history."
        ))),
        found => found.map(|_| None),
    }
}

/// Returns the objection to an offer that takes a meter over from another agreement, if its first bill may lack the
/// meter's last reading. The other bill has that reading however old it is, so both could charge for the same units.
///
/// The first `agreed` items are in force already. A node that cannot see the other agreement in time has no objection.
pub(crate) fn distant_problem(
    registry: &Registry<'_>,
    offer: &Offer,
    annex: &Annex,
    terms: &Terms,
    agreed: usize,
) -> Result<Option<String>> {
    let margin = offer.timing.marginSeconds;
    let is_metered = templates::by_code_hash(offer.termsHash).is_some_and(|it| it.name == "metered");
    if !terms.rules().features.narrow_holds || !reaches_far(margin) || !is_metered {
        return Ok(None);
    }

    // The rest of the review needs time too.
    let deadline = Deadline(Instant::now().checked_add(registry.engine.stores.call_time_max / 4));
    let evaluator = Evaluator { deadline, ..Evaluator::new(registry.engine, offer, annex, terms, true)? };
    let source = match first_distant(&evaluator, registry.has_private_role, agreed) {
        Err(
            AgreementError::Timeout
            | AgreementError::NoHistory { .. }
            | AgreementError::History(HistoryError::NotReader),
        ) => None,
        source => source?,
    };
    let Some(source) = source else { return Ok(None) };
    let name = device_name(registry.engine, registry.has_private_role, source)?;
    let days = Edge { side: Side::Before, time: 0, margin }.reach() / DAY_SECONDS;
    Ok(Some(format!(
        "Another agreement bills {name} before the start, and the meter has no reading from the last {days} days \
         before it. Both agreements could then bill the same units. Sign once the meter has reported in those days, or \
         set a `margin` that reaches back to its last reading."
    )))
}

/// Returns the source of a new item that an earlier agreement bills, and that has no reading within reach of its start.
fn first_distant<'a>(evaluator: &Evaluator<'a>, has_private_role: bool, agreed: usize) -> Result<Option<&'a Source>> {
    let Evaluator { engine, offer, annex, deadline, .. } = *evaluator;
    let margin = offer.timing.marginSeconds;
    let reach = Edge { side: Side::Before, time: 0, margin }.reach();
    let is_private = |source: &Source| offer.streams.iter().any(|it| it.may_share(source));

    // A device that is newer than the reach has no reading beyond it. The others are searched by fleet and start.
    let mut state = latest_state(&engine.stores);
    let mut groups = BTreeMap::<(B256, u64), Vec<&Source>>::new();
    for item in annex.items.iter().skip(agreed) {
        deadline.check()?;
        let start = offer.boundary(0).max(item.from);
        let earliest = start.saturating_sub(reach);
        for source in &item.sources {
            let is_older = if is_private(source) {
                has_private_role && state.batch(source.thing, 1)?.is_some_and(|it| it.blockTime < earliest)
            } else {
                state.first_registered_at(source.thing)?.is_none_or(|time| time < earliest)
            };
            if is_older {
                let fleet = names_of(engine, false, source.thing)?.pop().unwrap_or(source.thing);
                groups.entry((fleet, start)).or_default().push(source);
            }
        }
    }

    for ((fleet, start), mut sources) in groups {
        deadline.check()?;
        let earliest = start.saturating_sub(reach);
        let devices = Vec::from_iter(sources.iter().copied().map(device_of));
        let billed = installations(engine, has_private_role, fleet, &devices, &(earliest..start.saturating_sub(1)))?;
        sources.retain(|it| billed.contains_key(&(device_of(it), it.property)));

        // A search forward from the far end of the reach covers the same seconds, even if the start is still to come.
        let edge = Edge { side: Side::After, time: earliest, margin };
        let edge_of = |source: &Source| {
            let channel = (!is_private(source)).then(|| Channel::of(source));
            DeviceEdge { stream: source.thing, device: source.device, channel, edge }
        };
        let found = evaluator.neighbors(&sources.iter().copied().map(edge_of).collect())?;
        if let Some(source) = sources.into_iter().find(|it| !found.contains_key(&edge_of(it))) {
            return Ok(Some(source));
        }
    }
    Ok(None)
}
