//! Imperfect devices earn what perfect ones do, with default terms and no manual step.
use super::{
    deal::{Deal, with},
    market::{
        HOUR, Market, Row,
        Visibility::{self, *},
    },
};
use crate::private::Steps;
use eyre::ensure;
use futures_util::future::join_all;
use pervade_contracts::{agreements::Decider, sequence};
use serde_json::{Value, json};

/// Turns the row with an index into what the device delivers.
type Fault = fn(u32, Row) -> Option<Row>;

const TRIPS: [(&str, Visibility, Fault); 8] = [
    ("a perfect logger", Public, |_, row| Some(row)),
    ("numbers from the clock", Private, |_, row| Some(Row { sequence: (row.second + HOUR) as u64 * 1_000, ..row })),
    ("one lost message", Public, |index, row| (index != 100).then_some(row)),
    ("1% lost", Private, |index, row| (index % 100 != 50).then_some(row)),
    ("3% lost", Public, |index, row| (index % 33 != 20).then_some(row)),
    ("a jitter of 3 s", Private, |index, row| Some(Row { second: row.second + i64::from(index % 2) * 6 - 3, ..row })),
    ("reboots", Public, |index, row| Some(Row { sequence: sequence::number(index / 100, index % 100), ..row })),
    ("numbers that restart", Private, |_, row| Some(Row { sequence: row.sequence % 200, ..row })),
];

#[tokio::test(flavor = "multi_thread")]
async fn slow_honest_suppliers_earn_full_pay_with_imperfect_devices() -> eyre::Result<()> {
    Steps::in_directory(async |root, steps| {
        let (_cluster, market) = Market::start(root).await?;
        let market = &market;
        join_all(TRIPS.map(|(name, visibility, fault)| Box::pin(steps.run(name, trip(market, visibility, fault)))))
            .await;
        let quarters = |offset: i64| (-5..=37).map(move |step| step * 900 + offset);
        let hours = |away: i64| (-4..=148_i64).filter(move |hour| (hour - 72).abs() >= away / 2).map(|it| it * HOUR);
        tokio::join!(
            steps.run("a meter that reports at :00", meter(market, 4, quarters(0).collect())),
            steps.run("a meter that reports at :07", meter(market, 4, quarters(420).collect())),
            steps.run("a meter that is never away", meter(market, 72, hours(0).collect())),
            steps.run("a meter that is away for 60 hours", meter(market, 72, hours(60).collect())),
            steps.run("a session within a period", session(market, 3, [900, 0])),
            // The first bill estimates three of the session's four hours, and the second one deducts that.
            steps.run("a session across the end of a period", session(market, 5, [300 + 450, 600 - 450])),
        );
        Ok(())
    })
    .await
}

/// A trip of 24 hours that is always cold is worth 10.00.
async fn trip(market: &Market, visibility: Visibility, fault: Fault) -> eyre::Result<()> {
    let row = |index: u32| {
        let sequence = index.into();
        let second = (i64::from(index) - 4) * 300;
        fault(index, Row { sequence, second, celsius: 5, has_arrived: index >= 290, ..Row::default() })
    };
    let truck = market.device(&market.north, visibility).await?;
    truck.report(&Vec::from_iter((0..297).filter_map(row))).await?;
    let deal = Deal::agree(market.honest(), with(truck.shipment("10.00"), json!({ "period": "24h" }))).await?;
    deal.expect(&[1_000], Decider::Parties).await
}

/// Bills pairs of a second and a counter at 0.30 per kWh, in two periods.
async fn bill(market: &Market, hours: i64, register: Value, points: Vec<(i64, i64)>) -> eyre::Result<Vec<i128>> {
    let row = |((second, watt_hours), sequence)| Row { sequence, second, watt_hours, ..Row::default() };
    let meter = market.device(&market.north, Private).await?;
    meter.report(&Vec::from_iter(points.into_iter().zip(0..).map(row))).await?;
    let registers = [with(register, json!({ "prices": [{ "value": "0.30" }] }))];
    let file = meter.offer("metered", &["energy"], json!({ "registers": registers }));
    let file = with(file, json!({ "period": format!("{hours}h"), "periods": 2 }));
    Deal::agree(market.honest(), file).await?.amounts().await
}

/// A load of 6 kW costs 1.80 per hour.
async fn meter(market: &Market, hours: i64, seconds: Vec<i64>) -> eyre::Result<()> {
    let counter = json!({ "maxPerHour": "43", "maxStepSeconds": format!("{}s", (seconds[1] - seconds[0]) * 3 / 2) });
    let points = seconds.into_iter().map(|second| (second, 100_000 + second * 6_000 / HOUR)).collect();
    let amounts = bill(market, hours, json!({ "counter": counter }), points).await?;
    ensure!(amounts.iter().sum::<i128>() == i128::from(2 * hours * 180), "{amounts:?}");
    Ok(())
}

/// A session of 10 kWh ends after an hour, and one of 20 kWh at the hour `end`. Records have the lifetime register.
async fn session(market: &Market, end: i64, expected: [i128; 2]) -> eyre::Result<()> {
    let points = [(0, 100), (1, 110), (end, 130), (9, 130)].map(|(hour, energy)| (hour * HOUR, energy * 1_000));
    let amounts = bill(market, 4, json!({ "counter": { "maxPerHour": "22" } }), points.into()).await?;
    ensure!(amounts == expected, "{amounts:?}");
    Ok(())
}
