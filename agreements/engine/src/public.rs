//! Reads the messages of public devices from receipts. It never uses the observation index, which can lag or skip.
use crate::{
    continuations::Continuations,
    error::{AgreementError, Result},
    evaluator::Evaluator,
    logs::{Lookup, header, receipts},
};
use alloy_primitives::B256;
use alloy_sol_types::SolEvent;
use pervade_billing::sources::{
    Budget, Channel, DeviceEdge, Devices, Neighbors, add_receipt, lead_seconds_max, reading_times, sources_of, span_of,
};
use pervade_contracts::{
    ISemantics::Observed,
    addresses::SEMANTICS_ADDRESS,
    agreements::Source,
    private::{Edge, Side},
};
use pervade_history::private::latest_state;
use pervade_storage::{LogFilter, Receipt, Storage};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
};

/// Collects the messages of all devices in one pass over the blocks.
pub(crate) fn collect(evaluator: &Evaluator<'_>, devices: &mut Devices, budget: &Budget) -> Result<()> {
    let storage = evaluator.engine.storage();
    let last = evaluator.block;
    let lead = lead_seconds_max(evaluator.terms.rules());
    let first = first_block_from(storage, (span_of(devices).start() / 1_000).saturating_sub(lead), last)?;
    let names = Vec::from_iter(devices.keys().copied());
    let runs = match evaluator.timeline.filter(|_| evaluator.lookup == Lookup::Indexed) {
        Some(timeline) => timeline.narrow(evaluator, first, &span_of(devices))?,
        None => runs_with(evaluator, &names, first..=last)?,
    };
    if budget.is_exceeded() {
        return Ok(());
    }
    visit_blocks(evaluator, names, runs, |receipts| {
        for receipt in receipts {
            add_receipt(devices, &receipt.logs, budget);
        }
        !budget.is_exceeded()
    })
}

/// Finds the neighbors of some channels at one edge. A neighbor is a reading that one of the offer's sources admits.
///
/// The search goes back in growing steps, so that it reads old blocks only for a meter that has been silent.
pub(crate) fn neighbors(evaluator: &Evaluator<'_>, edge: Edge, edges: &[DeviceEdge]) -> Result<Neighbors> {
    let storage = evaluator.engine.storage();
    let lead = lead_seconds_max(evaluator.terms.rules());
    let mut search = NeighborSearch::new(evaluator, edge, edges);
    if edge.side == Side::After {
        let first = first_block_from(storage, edge.time.saturating_sub(lead), evaluator.block)?;
        search.read(evaluator, first..=evaluator.block)?;
        return Ok(search.found);
    }

    let mut state = latest_state(&evaluator.engine.stores);
    let mut distance = u64::from(edge.margin);
    let mut last = evaluator.block;
    loop {
        // After this step, the search has seen all blocks from `seen_from` on.
        let wanted_from = edge.time.saturating_sub(distance + lead);
        let (first, seen_from) = match first_block_from(storage, wanted_from, last) {
            Err(AgreementError::NoHistory { first_block }) => {
                (first_block, header(storage, first_block)?.timestamp + 1)
            }
            first => (first?, wanted_from),
        };
        search.read(evaluator, first..=last)?;

        // An earlier block has no nearer reading than one that is found, and none of a thing that did not exist.
        for it in search.open.clone() {
            let is_nearest = search.found.get(&it).is_some_and(|time| time.saturating_sub(lead) >= seen_from);
            if is_nearest || state.first_registered_at(it.stream)?.is_some_and(|time| time >= seen_from) {
                search.open.remove(&it);
            }
        }
        if search.open.is_empty() {
            return Ok(search.found);
        }
        if seen_from > wanted_from {
            return Err(AgreementError::NoHistory { first_block: first });
        }
        if distance == edge.reach() || first <= 1 {
            return Ok(search.found);
        }
        distance = edge.reach().min(2 * distance);
        last = first - 1;
    }
}

/// Finds a reading within the margin before an edge for each of some channels that has one. It need not be the nearest,
/// so no bill can use it. The result can also have more distant readings.
///
/// The index leads to each thing's last block before the edge, and no block is read twice. A thing that reports thus
/// costs one lookup and at most one block, and a silent one costs only lookups, however long the margin is.
pub(crate) fn any_readings(evaluator: &Evaluator<'_>, edge: Edge, edges: &[DeviceEdge]) -> Result<Neighbors> {
    let storage = evaluator.engine.storage();
    let wanted_from = edge.time.saturating_sub(u64::from(edge.margin) + lead_seconds_max(evaluator.terms.rules()));
    let (first, seen_from) = match first_block_from(storage, wanted_from, evaluator.block) {
        Err(AgreementError::NoHistory { first_block }) => (first_block, header(storage, first_block)?.timestamp + 1),
        first => (first?, wanted_from),
    };
    // The blocks after the edge matter only for readings that have arrived late.
    let first_late = first_block_from(storage, seen_from.max(edge.time + 1), evaluator.block)?;

    let mut search = NeighborSearch::new(evaluator, edge, edges);
    let mut read = BTreeSet::new();
    for blocks in [first..first_late, first_late..evaluator.block + 1] {
        for it in edges {
            let filter = readings_of(vec![it.stream]);
            let mut next = blocks.end.checked_sub(1);
            while let Some(last) = next.filter(|last| blocks.contains(last) && search.open.contains(it)) {
                evaluator.deadline.check()?;
                let (found, rest) = storage.newest_blocks_with_logs(&filter, blocks.start, last, 1)?;
                next = found.first().map_or(rest, |number| number.checked_sub(1));
                if let Some(&number) = found.first()
                    && read.insert(number)
                {
                    receipts(storage, number)?.iter().try_for_each(|receipt| search.add(receipt))?;
                }
            }
        }
    }

    // A pruned block has no reading of a thing that did not exist.
    if seen_from > wanted_from {
        let mut state = latest_state(&evaluator.engine.stores);
        for it in &search.open {
            if state.first_registered_at(it.stream)?.is_none_or(|time| time < seen_from) {
                return Err(AgreementError::NoHistory { first_block: first });
            }
        }
    }
    Ok(search.found)
}

/// A search for the neighbors of public channels at one edge.
struct NeighborSearch<'a> {
    edge: Edge,
    /// The offer's sources on each of the things.
    sources: BTreeMap<B256, Vec<&'a Source>>,
    continuations: Continuations<'a>,
    /// The channels that can still get a nearer reading that matters. One within the margin is near enough.
    open: BTreeSet<DeviceEdge>,
    found: Neighbors,
}

impl<'a> NeighborSearch<'a> {
    fn new(evaluator: &Evaluator<'a>, edge: Edge, edges: &[DeviceEdge]) -> Self {
        // All items take part, so that the result does not depend on which of them share a pass.
        let mut sources = BTreeMap::from_iter(edges.iter().map(|it| (it.stream, Vec::new())));
        for source in evaluator.annex.items.iter().flat_map(sources_of) {
            if let Some(own) = sources.get_mut(&source.thing) {
                own.push(source);
            }
        }
        let continuations = Continuations::new(evaluator.engine);
        Self { edge, sources, continuations, open: edges.iter().copied().collect(), found: Neighbors::new() }
    }

    fn read(&mut self, evaluator: &Evaluator<'_>, blocks: RangeInclusive<u64>) -> Result<()> {
        if blocks.is_empty() {
            return Ok(());
        }
        let names = Vec::from_iter(BTreeSet::from_iter(self.open.iter().map(|it| it.stream)));
        let runs = runs_with(evaluator, &names, blocks)?;
        let mut outcome = Ok(());
        visit_blocks(evaluator, names, runs, |receipts| {
            outcome = receipts.iter().try_for_each(|receipt| self.add(receipt));
            outcome.is_ok() && !self.open.is_empty()
        })?;
        outcome
    }

    fn add(&mut self, receipt: &Receipt) -> Result<()> {
        let Self { edge, sources, continuations, open, found } = self;
        let edge = *edge;
        reading_times(&receipt.logs, sources, |source, mapping, time| {
            let channel = Some(Channel::of(source));
            let at = DeviceEdge { stream: source.thing, device: B256::ZERO, channel, filter: None, edge };
            let is_nearer = open.contains(&at) && edge.seconds(found.get(&at).copied()).contains(&time);
            if is_nearer && (mapping == source.mappingId || continuations.continues(mapping, source.mappingId)?) {
                found.insert(at, time);
                if time.abs_diff(edge.time) <= u64::from(edge.margin) {
                    open.remove(&at);
                }
            }
            Ok(())
        })
    }
}

/// Returns ascending runs of `blocks`, outside of which some devices have no readings.
fn runs_with(
    evaluator: &Evaluator<'_>,
    names: &[B256],
    blocks: RangeInclusive<u64>,
) -> Result<Vec<RangeInclusive<u64>>> {
    let engine = evaluator.engine;
    match evaluator.lookup {
        Lookup::Indexed => Ok(vec![blocks]),
        Lookup::Verified => engine.cache.blooms.narrow(engine.storage(), names, blocks, evaluator.deadline),
    }
}

/// Returns the filter for the readings of some devices.
fn readings_of(names: Vec<B256>) -> LogFilter {
    LogFilter { addresses: vec![SEMANTICS_ADDRESS], topics: vec![vec![Observed::SIGNATURE_HASH], names] }
}

/// Visits the receipts of each block that can have readings of some devices, until `visit` returns `false`.
fn visit_blocks(
    evaluator: &Evaluator<'_>,
    names: Vec<B256>,
    runs: Vec<RangeInclusive<u64>>,
    mut visit: impl FnMut(&[Receipt]) -> bool,
) -> Result<()> {
    let filter = readings_of(names);
    let mut goes_on = true;
    for run in runs {
        let mut visit = |_, receipts: &[Receipt]| {
            goes_on = visit(receipts);
            goes_on
        };
        evaluator.lookup.blocks(evaluator.engine.storage(), filter.clone(), run, evaluator.deadline, &mut visit)?;
        if !goes_on {
            break;
        }
    }
    Ok(())
}

/// Returns the first block at or after a Unix second, or the one after `last`.
pub(crate) fn first_block_from(storage: &Storage, time: u64, last: u64) -> Result<u64> {
    let mut low = storage.first_block().max(1);
    let mut high = last + 1;
    if low > 1 && header(storage, low)?.timestamp >= time {
        return Err(AgreementError::NoHistory { first_block: low });
    }
    while low < high {
        let middle = low.midpoint(high);
        if header(storage, middle)?.timestamp < time { low = middle + 1 } else { high = middle }
    }
    Ok(low)
}
