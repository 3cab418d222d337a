//! The consumption at which a silent meter is estimated until it has a history of its own.
use super::{
    Chain, Draft, OfferError,
    items::Plan,
    properties_of,
    rehearsal::{
        cases::hourly_rate,
        variants::{recent_public_series, variants},
    },
};
use crate::parameters::{int, list};
use pervade_contracts::agreements::Item;
use std::collections::BTreeMap;

/// The sources of a fleet whose readings are sampled. They share a review's recent readings, and get about a day each.
const SAMPLED_SOURCES_MAX: usize = 8;

/// Assumes the recent consumption for each public register of a `metered` draft whose file states none.
///
/// Items with the same terms get the median of a sample. Terms of its own for each would be more than anyone can review.
pub(super) fn assume(chain: &dyn Chain, plan: &Plan<'_>, draft: &mut Draft) -> Result<(), OfferError> {
    for group in variants(&draft.annex.items, 0..draft.annex.items.len()) {
        // A stated zero is encoded like a missing number.
        let mut by_open = BTreeMap::<_, Vec<_>>::new();
        for index in group {
            by_open.entry(open_registers(plan, index)).or_default().push(index);
        }
        for (open, indexes) in by_open.into_iter().filter(|(open, _)| !open.is_empty()) {
            assume_for(chain, plan, draft, &indexes, &open)?;
        }
    }
    Ok(())
}

/// Returns the registers of an item for which the file states no consumption.
fn open_registers(plan: &Plan<'_>, item: usize) -> Vec<usize> {
    let own = plan.file.items.get(item).and_then(|it| it.parameters.get("registers"));
    let registers = own.or(plan.file.parameters.get("registers")).map(list).unwrap_or_default();
    (0..registers.len()).filter(|index| registers[*index]["assumedPerDay"].is_null()).collect()
}

fn assume_for(
    chain: &dyn Chain,
    plan: &Plan<'_>,
    draft: &mut Draft,
    indexes: &[usize],
    open: &[usize],
) -> Result<(), OfferError> {
    let Item { parameters, sources, .. } = &draft.annex.items[indexes[0]];
    let properties = properties_of(chain, sources)?.unwrap_or_default();
    let timer = || chain.check_time();
    let cases = plan.cases(parameters, &properties, &timer)?;
    let count = (SAMPLED_SOURCES_MAX / sources.len().max(1)).max(1);
    let sample = indexes.iter().step_by(indexes.len().div_ceil(count));
    let sampled = Vec::from_iter(sample.flat_map(|index| draft.annex.items[*index].sources.iter().cloned()));
    let recent = recent_public_series(chain, &draft.offer, &cases, &sampled)?;

    let mut raw = cases.raw.clone();
    for source in open.iter().copied().filter(|it| !cases.is_sessions(*it) && !cases.restarts(*it)) {
        // A charger's recent readings are those of its sessions, and say nothing about the time between them.
        if chain.mapping(sources[source].mappingId)?.is_some_and(|it| it.is_charger()) {
            continue;
        }
        let rating = int(&raw["registers"][source]["counter"]["maxPerHour"]);
        let series = recent.iter().skip(source).step_by(sources.len());
        let rates = Vec::from_iter(series.map(|it| hourly_rate(&it.readings).filter(|rate| *rate <= rating)));
        if let Some(rate) = typical_rate(&rates) {
            // A party that may not read the meter yet would have to object to more.
            raw["registers"][source]["assumedPerDay"] = (rate.min(rating / 2) * 24).to_string().into();
        }
    }

    let parameters = plan.schema.encode(&raw)?;
    for index in indexes {
        draft.annex.items[*index].parameters = parameters.clone();
    }
    Ok(())
}

/// Returns the median of the known rates. A review compares it with the first, so it is at most twice that.
fn typical_rate(rates: &[Option<i128>]) -> Option<i128> {
    let mut known = Vec::from_iter(rates.iter().flatten().copied());
    known.sort_unstable();
    let median = *known.get(known.len().checked_sub(1)? / 2)?;
    Some(rates[0].map_or(median, |first| median.min(first.saturating_mul(2))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_a_silent_meter_nor_a_busy_one_sets_the_rate_of_a_fleet() {
        assert_eq!(typical_rate(&[None, Some(900), Some(4), Some(5)]), Some(5));
        assert_eq!(typical_rate(&[Some(1), Some(4), Some(5)]), Some(2));
        assert_eq!(typical_rate(&[None, None]), None);
    }
}
