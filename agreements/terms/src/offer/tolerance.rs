//! The default tolerance of a meter whose price varies.
//!
//! A lost reading at a change of price leaves an amount open that grows with the load, which the terms do not state.
use super::{
    Chain, Draft, OfferError,
    items::Plan,
    properties_of,
    rehearsal::{
        cases::{TOLERANCE_POINTS_MAX, fraction, varies, within},
        variants::{recent_public_series, variants},
    },
};
use crate::parameters::{int, list};
use serde_json::Value;

/// The usual tolerance, in basis points of the price.
pub(super) const DEFAULT_POINTS: u16 = 50;
/// The steps of a price per smallest unit of the currency, as in `MeteredTerms.sol`.
const PRICE_SCALE: i128 = 1_000_000;

/// Returns what two lost readings at changes of price can leave open at any load, but no more than a review accepts.
///
/// Each can misplace half of what the meter counts in one interval, which is two thirds of `maxStepSeconds`.
pub(super) fn of_lost_readings(raw: &Value, price: i128) -> i128 {
    let open = |register: &Value| {
        let prices = || list(&register["prices"]).iter().map(|it| int(&it["value"]));
        let spread = prices().max().unwrap_or(0).saturating_sub(prices().min().unwrap_or(0));
        let [rate, step] = ["maxPerHour", "maxStepSeconds"].map(|name| int(&register["counter"][name]));
        (rate.saturating_mul(step * 2 / 3) / 3_600).saturating_mul(spread)
    };
    let sum = varying(raw).map(open).fold(0, i128::saturating_add);
    (sum / PRICE_SCALE / int(&raw["countsPerUnit"]).max(1)).min(fraction(price, TOLERANCE_POINTS_MAX))
}

/// Returns the counters that have more than one price.
fn varying(raw: &Value) -> impl Iterator<Item = &Value> {
    list(&raw["registers"]).iter().filter(|it| varies(it) && it["isSessions"].as_bool() != Some(true))
}

/// Fits the default tolerances of a `metered` draft to the recent consumption by which a review will judge them.
pub(super) fn fit(chain: &dyn Chain, plan: &Plan<'_>, draft: &mut Draft) -> Result<(), OfferError> {
    let timer = || chain.check_time();
    for group in variants(&draft.annex.items, 0..draft.annex.items.len()) {
        let item = &draft.annex.items[group[0]];
        let properties = properties_of(chain, &item.sources)?.unwrap_or_default();
        let cases = plan.cases(&item.parameters, &properties, &timer)?;
        if varying(&cases.raw).next().is_none() {
            continue;
        }
        let recent = Vec::from_iter(
            recent_public_series(chain, &draft.offer, &cases, &item.sources)?.into_iter().map(|it| it.readings),
        );
        if recent.first().is_none_or(|readings| readings.len() < 2) {
            continue;
        }
        let price = within(cases.template_price(&recent)?, item.lowest, item.highest);
        // One busy meter says nothing about a fleet. The consumption may halve before the other party's review.
        let [least, most] = [if group.len() == 1 { DEFAULT_POINTS } else { 0 }, TOLERANCE_POINTS_MAX / 2]
            .map(|points| fraction(price, points).unsigned_abs());
        let tolerance = item.tolerance.clamp(least, most);
        group.into_iter().for_each(|index| draft.annex.items[index].tolerance = tolerance);
    }
    Ok(())
}
