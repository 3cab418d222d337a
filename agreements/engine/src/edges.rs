//! Checks the nearest readings at the two ends of an item's time, which the previous and the next tenant's bills use too.
use crate::{
    Agreement, Agreements,
    error::{AgreementError, Deadline, Result},
    evaluator::Evaluator,
    private,
    record::terms,
    retention::{first_time_of_neighbors, missing_history},
};
use pervade_billing::{Carry, ItemPeriod, Period, Terms, sources::DeviceEdge};
use pervade_contracts::{
    agreements::{Annex, Offer},
    private::{Edge, Side, reaches_far},
};
use std::collections::BTreeSet;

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
        let found = evaluator.neighbors(&edges)?;
        if found.len() < edges.len() {
            private::ask_for_neighbors(&evaluator, edges.iter().filter(|it| !found.contains_key(*it)))?;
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
