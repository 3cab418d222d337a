//! A customer's node asks the owner's for a private meter's nearest counters, and gets none of the messages in between.
use super::{
    deal::{Deal, eventually},
    market::{Device, HOUR, Market, Row, Visibility::PrivateUnsigned},
};
use crate::private::{
    network::Member,
    search::{Haystack, Marker},
};
use pervade_contracts::agreements::Decider;
use serde_json::{Value, json};

/// The number of status messages between each end of the agreement and its counter. A zone has at most 16 messages.
const STATUSES: i64 = 20;
/// The meter reports every half hour, from 40 minutes before the start to 50 minutes after the end four hours later.
const WATT_HOURS: [i64; 12] =
    [49_000, 50_000, 53_000, 54_000, 55_000, 56_000, 57_000, 58_000, 59_000, 60_000, 66_000, 67_000];
/// A kWh costs 1.00. The agreement has two thirds of the 3 kWh across its start, 7 kWh, and a third of the 6 kWh across its end.
const CENTS: i128 = 200 + 700 + 200;

/// Returns messages without the counter, one every ten seconds after a second of the agreement. Each has a random note.
fn statuses(meter: &Device<'_>, after: i64) -> Vec<Value> {
    let status = |index: i64| {
        let time = meter.start.saturating_add_signed(after + 10 * index);
        let note = hex::encode(rand::random::<[u8; 8]>());
        json!({ "ts": time, "t": 5, "lat": 60, "lon": 10, "state": "running", "note": note })
    };
    (1..=STATUSES).map(status).collect()
}

fn markers<'a>(statuses: impl IntoIterator<Item = &'a Value>) -> Vec<Marker> {
    let marker =
        |it: &Value| Marker::new(format!("the status at {}", it["ts"]), it["note"].as_str().unwrap_or_default());
    statuses.into_iter().map(marker).collect()
}

fn stored(member: &Member, meter: &Device<'_>) -> eyre::Result<Haystack> {
    let mut files = Haystack::default();
    files.add_files(&member.store().join(format!("streams/{:x}", meter.thing)))?;
    Ok(files)
}

pub async fn run(market: &Market) -> eyre::Result<()> {
    let meter = market.device(&market.north, PrivateUnsigned).await?;
    let row = |(index, watt_hours): (i64, i64)| Row { second: 1_800 * index - 2_400, watt_hours, ..Row::default() };
    let rows = Vec::from_iter((0_i64..).zip(WATT_HOURS).map(row));
    let before = statuses(&meter, rows[1].second);
    let after = statuses(&meter, 4 * HOUR);

    // The first neighbor is in an earlier batch than its status messages, and the second is sent along with its own.
    meter.report(&rows[..2]).await?;
    let shared = meter.messages(&rows[2..10]).await?;
    let last = meter.messages(&rows[10..11]).await?;
    meter.publish(&[&before[..], &shared[..], &after[..], &last[..]].concat()).await?;
    meter.report(&rows[11..]).await?;

    let register =
        json!({ "counter": { "maxPerHour": "43", "maxStepSeconds": "1h" }, "prices": [{ "value": "1.00" }] });
    let deal =
        Deal::agree(market.honest(), meter.offer("metered", &["energy"], json!({ "registers": [register] }))).await?;
    deal.expect(&[CENTS], Decider::Parties).await?;

    // Each zone ends with the message that is nearest to the agreement's time.
    let (far_before, near_before) = before.split_at(before.len() - 1);
    let (near_after, far_after) = after.split_at(1);
    let between = markers(far_before.iter().chain(far_after));
    stored(&market.north, &meter)?.has_all(&between)?;
    let nearest = markers(near_before.iter().chain(near_after));
    eventually(async || stored(&market.retailer, &meter)?.has_all(&nearest)).await?;
    stored(&market.retailer, &meter)?.has_none(&between)
}
