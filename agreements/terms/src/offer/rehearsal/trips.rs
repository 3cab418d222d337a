//! What the raw parameters of `cold-chain` say about a trip.
use crate::parameters::{int, text};
use serde_json::Value;

const HALF_TURN: i128 = 1_800_000_000;

/// Returns the most by which forgiven gaps can change the freight of raw parameters in any of the periods between
/// `boundaries`, or zero for other terms.
///
/// They can hide their own length outside the band, and one more step at each end of the trip. That can also decide
/// the mean temperature. A silence that counts as a stop can hide that there was no delivery. An unseen frost is not
/// counted here: it is worth the whole freight.
pub(crate) fn most_hidden(raw: &Value, boundaries: &[u64]) -> i128 {
    if assumes_sleep(raw) {
        return int(&raw["price"]);
    }
    let longest = boundaries.windows(2).map(|it| it[1].saturating_sub(it[0])).max().unwrap_or_default();
    let singles = i128::from(longest).saturating_mul(int(&raw["forgivenLossPercent"])) / 100;
    let ends = int(&raw["probe"]["maxStepSeconds"]).saturating_mul(2);
    let seconds = int(&raw["forgivenSeconds"]).saturating_add(singles).saturating_add(ends);
    let excursions = seconds.saturating_mul(int(&raw["penaltyPerHour"])).saturating_add(3_599) / 3_600;
    excursions.saturating_add(int(&raw["meanPenalty"])).min(int(&raw["price"]))
}

/// Returns whether raw parameters are those of release 0.4.0, whose template takes a late first reading for the load's
/// temperature since the pickup. It also has no share of single losses.
pub(crate) fn trusts_late_start(raw: &Value) -> bool {
    raw["forgivenLossPercent"].is_null()
}

/// Returns whether raw parameters take a tracker's silence for a stop.
pub(crate) fn assumes_sleep(raw: &Value) -> bool {
    int(&raw["sleepMeters"]) > 0 && text(&raw["handover"]).is_empty()
}

/// Returns the latitude and the longitude of `origin` or `destination`, unless they are 0, 0.
pub(crate) fn place(raw: &Value, name: &str) -> Option<[i128; 2]> {
    Some(["latitude", "longitude"].map(|it| int(&raw[name][it]))).filter(|it| *it != [0, 0])
}

/// Returns the same longitude within half a turn of zero.
pub(crate) fn wrapped(longitude: i128) -> i128 {
    (longitude + HALF_TURN).rem_euclid(2 * HALF_TURN) - HALF_TURN
}
