//! Checks that an offer bills the whole time that it shows, and on the terms and the readings that it shows.
use super::{Proposal, Review, Risk, payments::Billing};
use crate::say;
use pervade_contracts::agreements::{Item, SharedStream};
use pervade_rpc_types::sentence;

pub(super) fn check(review: &mut Review<'_>) {
    schedules(review);
    shared_times(review);
}

/// Objects to changes in a first offer. No offer file makes any, and neither a summary nor a rehearsal has them all.
fn schedules(review: &mut Review<'_>) {
    let Proposal { offer, annex, .. } = review.proposal;
    let has_changes =
        |it: &Item| it.from != 0 || it.until != 0 || !it.parameterChanges.is_empty() || !it.sourceChanges.is_empty();
    if let Some(index) = annex.items.iter().position(has_changes).filter(|_| !offer.is_amendment()) {
        let message = sentence!(
            "Item {} has a start or an end of its own, or later gets other parameters, sources or meter values. This \
             review does not show all of that. Ask for an offer without changes, and agree on them in an amendment.",
            index + 1
        );
        review.findings.add("partial-review", Risk::Parties, message);
    }
}

/// Checks that each private source is shared for as long as it is billed. Its other readings would count as missing.
fn shared_times(review: &mut Review<'_>) {
    let Proposal { offer, annex, end, replaced, .. } = review.proposal;
    let unbilled = replaced.map_or(offer.boundary(0), |it| it.billed_until)..end;
    for (index, item) in annex.items.iter().enumerate().filter(|_| !offer.streams.is_empty()) {
        for Billing { source, time, .. } in Billing::of(index, item, 0..item.sources.len(), &unbilled) {
            // A bill reads only one of the entries for a device and for its whole stream, so both must be long enough.
            let cuts = |it: &&SharedStream| {
                it.may_share(source) && (it.from > time.start || (it.until != 0 && it.until < time.end))
            };
            let Some(shared) = offer.streams.iter().find(cuts) else { continue };
            let until = if shared.until == 0 { time.end } else { shared.until.min(time.end) };
            let [from, until] = [shared.from.max(time.start), until].map(|it| say::time(it, review.zone));
            let message = sentence!(
                "The private readings of item {} are shared only from {} until {}. The rest of its time would count as \
                 a gap, although the device reports.",
                index + 1,
                from,
                until
            );
            review.findings.add("invalid-source", Risk::Fatal, message);
        }
    }
}
