//! The consumption at which a silent meter is estimated until it has a history of its own.
use super::{Chain, Draft, OfferError, items::Plan, properties_of};
use crate::{
    parameters::{int, list},
    review::{cases::hourly_rate, items::recent_series},
};

/// Assumes the recent consumption for each register of a `metered` draft whose file states none.
///
/// Only a single meter gets this default. It would give each item of a fleet terms of its own, which no one can review.
pub(super) fn assume(chain: &dyn Chain, plan: &Plan<'_>, draft: &mut Draft) -> Result<(), OfferError> {
    let [item] = &mut draft.annex.items[..] else { return Ok(()) };
    let given = plan.parameters_of(&plan.file.items.first().cloned().unwrap_or_default());
    let registers = given.get("registers").map(list).unwrap_or_default();
    let properties = properties_of(chain, &item.sources)?.unwrap_or_default();
    let timer = || chain.check_time();
    let cases = plan.cases(&item.parameters, &properties, &timer)?;
    let recent = recent_series(chain, &draft.offer, &cases, &item.sources)?;

    let mut raw = cases.raw.clone();
    for (source, (register, series)) in registers.iter().zip(recent).enumerate() {
        let rating = int(&raw["registers"][source]["counter"]["maxPerHour"]);
        let is_open = register["assumedPerDay"].is_null() && !cases.is_sessions(source) && !cases.restarts(source);
        if let Some(rate) = hourly_rate(&series.readings).filter(|rate| is_open && *rate <= rating) {
            // A party that may not read the meter yet would have to object to more.
            raw["registers"][source]["assumedPerDay"] = (rate.min(rating / 2) * 24).to_string().into();
        }
    }
    item.parameters = plan.schema.encode(&raw)?;
    Ok(())
}
