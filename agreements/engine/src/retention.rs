//! Compares the length of an agreement with the time for which the node keeps blocks.
use crate::{Agreements, error::Result};
use pervade_billing::sources::lead_seconds_max;
use pervade_chainspec::Rules;
use pervade_contracts::{
    agreements::{IAgreements::Timing, Offer},
    private::{Edge, Side},
};

/// Returns a warning if the node may prune blocks that an offer from the Unix second `offered_at` still needs.
pub(crate) fn warning(engine: &Agreements, timing: &Timing, offered_at: u64) -> Option<String> {
    let kept = engine.host.as_ref()?.retained_blocks()?;
    let needed = needed_blocks(timing, offered_at, engine.spec().pervade()?.block_period_ms)?;
    let lacking = needed.saturating_sub(kept);
    (lacking > 0).then(|| {
        format!(
            "The agreement can last for {needed} blocks, but this node keeps at most {kept}, and cannot bill it after \
             that. Raise --history.agreements by at least {lacking}, or remove --history.chain and --history.days."
        )
    })
}

/// Returns the reason to refuse an offer, if the node has already pruned blocks that its first bill needs.
pub(crate) fn pruned_problem(engine: &Agreements, offer: &Offer) -> Result<Option<String>> {
    if engine.host.as_ref().is_none_or(|host| host.retained_blocks().is_none()) {
        return Ok(None);
    }
    let time = first_time(offer);
    Ok(missing_history(engine, offer, time)?.map(|first| {
        format!(
            "The first bill needs the blocks of {} hours before the start, but this node has pruned those before block \
             {first}, so it could not bill the agreement. Start later, or get those blocks with --backfill and keep \
             more history.",
            lead_seconds(offer).div_ceil(3_600)
        )
    }))
}

/// Returns the time before a period from which blocks can have readings for its bill, under any version.
fn lead_seconds(offer: &Offer) -> u64 {
    let lead = Rules::SUPPORTED.iter().copied().map(lead_seconds_max).max().unwrap_or_default();
    u64::from(offer.timing.marginSeconds) + lead
}

/// Returns the Unix second from which blocks can have readings for an offer's first period.
pub(crate) fn first_time(offer: &Offer) -> u64 {
    offer.timing.boundaries.first().map_or(0, |start| start.saturating_sub(lead_seconds(offer)))
}

/// Returns the Unix second from which blocks can have the last reading of a public meter before an item's `start`.
pub(crate) fn first_time_of_neighbors(offer: &Offer, rules: &Rules, start: u64) -> u64 {
    let edge = Edge { side: Side::Before, time: start, margin: offer.timing.marginSeconds };
    let has_neighbors = rules.features.narrow_holds && !offer.things.is_empty();
    let reach = if has_neighbors { edge.reach() } else { edge.margin.into() };
    start.saturating_sub(reach + lead_seconds_max(rules))
}

/// Returns the node's first block, if earlier ones can have an offer's public readings from the Unix second `time` on.
pub(crate) fn missing_history(engine: &Agreements, offer: &Offer, time: u64) -> Result<Option<u64>> {
    let first = engine.storage().first_block();
    let is_private = offer.things.is_empty() && !offer.streams.is_empty();
    if first <= 1 || is_private {
        return Ok(None);
    }
    // The block is missing only if it has just been pruned. The next one is about as old.
    let header = match engine.storage().header(first) {
        Ok(Some(header)) => Some(header),
        _ => engine.storage().header(engine.storage().first_block())?,
    };
    Ok(header.is_some_and(|it| it.timestamp >= time).then_some(first))
}

/// Returns the blocks of a busy chain from the offer or the first reading until the last deadline.
fn needed_blocks(timing: &Timing, offered_at: u64, block_period_ms: u64) -> Option<u64> {
    let first = timing.boundaries.first()?.saturating_sub(timing.marginSeconds.into()).min(offered_at);
    // A response time passes before the waiting time, after it, and in a dispute.
    let deadlines =
        3 * u64::from(timing.responseSeconds) + u64::from(timing.waitingSeconds) + u64::from(timing.rulingSeconds);
    let end = if timing.earlyEnd == 0 { *timing.boundaries.last()? } else { timing.earlyEnd };
    let last = offered_at.max(end).saturating_add(deadlines);
    Some((last - first).saturating_mul(1_000).div_ceil(block_period_ms.max(1)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_are_needed_from_the_offer_or_the_margin_until_the_last_deadline() {
        let timing = Timing {
            boundaries: vec![1_000, 2_000, 3_000],
            marginSeconds: 100,
            waitingSeconds: 20,
            responseSeconds: 10,
            rulingSeconds: 50,
            ..Timing::default()
        };
        assert_eq!([0, 1_500, 4_000].map(|time| needed_blocks(&timing, time, 500).unwrap()), [6_200, 4_400, 6_400]);
        assert_eq!(needed_blocks(&Timing { earlyEnd: 1_500, ..timing }, 0, 500), Some(3_200));
    }
}
