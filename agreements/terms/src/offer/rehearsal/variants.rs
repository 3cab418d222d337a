//! Chooses the items and the recent readings that are rehearsed.
use super::cases::Cases;
use crate::offer::{Chain, OfferError, calendar::DAY, timeline::all_sources};
use pervade_contracts::agreements::{Item, Offer, Source};
use pervade_readings::series::{Series, Window};
use std::collections::BTreeSet;

/// The most different terms of an offer's items that a review rehearses and shows.
pub(crate) const VARIANTS_MAX: usize = 16;
/// The most recent readings that are rehearsed per item.
const RECENT_READINGS_MAX: usize = 1_000;
/// The longest time from which recent readings come.
pub(crate) const RECENT_SECONDS_MAX: u64 = 7 * DAY;

/// Returns whether two items differ only in their names, times, devices and payees.
pub(crate) fn has_same_terms(a: &Item, b: &Item) -> bool {
    let limits = |it: &Item| (it.lowest, it.highest, it.tolerance, it.gapCap);
    let meanings =
        |item: &Item| BTreeSet::from_iter(all_sources(item).map(|(place, it)| (place, it.mappingId, it.property)));
    limits(a) == limits(b)
        && a.parameters == b.parameters
        && a.parameterChanges == b.parameterChanges
        && a.utcOffsets == b.utcOffsets
        && meanings(a) == meanings(b)
}

/// Groups the indexes of items that have the same terms. It stops one group beyond the limit.
pub(crate) fn variants(items: &[Item], indexes: impl Iterator<Item = usize>) -> Vec<Vec<usize>> {
    let mut groups = Vec::<Vec<usize>>::new();
    for index in indexes {
        if let Some(group) = groups.iter_mut().find(|group| has_same_terms(&items[group[0]], &items[index])) {
            group.push(index);
        } else if groups.len() <= VARIANTS_MAX {
            groups.push(vec![index]);
        }
    }
    groups
}

/// Returns the Unix second up to which readings count as recent.
pub(crate) fn recent_end(chain: &dyn Chain, offer: &Offer) -> u64 {
    chain.now().min(offer.timing.boundaries.last().copied().unwrap_or(u64::MAX))
}

/// Like [`recent_series`], but without the readings of private sources. The other party sees an offer before it has
/// signed, and a default that followed those readings would show it what the previous tenant has used.
pub(crate) fn recent_public_series(
    chain: &dyn Chain,
    offer: &Offer,
    cases: &Cases<'_>,
    sources: &[Source],
) -> Result<Vec<Series>, OfferError> {
    let is_private = |source: &Source| offer.streams.iter().any(|it| it.may_share(source));
    // Reading a week of a private fleet only to drop it would take most of a draft's time.
    if sources.iter().all(is_private) {
        return Ok(vec![Series::default(); sources.len()]);
    }

    let mut all = recent_series(chain, offer, cases, sources)?;
    for (source, series) in sources.iter().zip(&mut all) {
        if is_private(source) {
            series.readings.clear();
        }
    }
    Ok(all)
}

/// Returns the latest readings of each source, up to the end of the agreement.
pub(crate) fn recent_series(
    chain: &dyn Chain,
    offer: &Offer,
    cases: &Cases<'_>,
    sources: &[Source],
) -> Result<Vec<Series>, OfferError> {
    let each = RECENT_READINGS_MAX / sources.len().max(1);
    let end = recent_end(chain, offer);
    let length = if cases.longest_step() == 0 { DAY } else { cases.longest_step() * each as u64 };
    let window = Window { start: end.saturating_sub(length.min(RECENT_SECONDS_MAX)), end, margin: 0 };
    let mut all = chain.history(offer, sources, window)?;
    for series in &mut all {
        series.readings.drain(..series.readings.len().saturating_sub(each));
    }
    Ok(all)
}
