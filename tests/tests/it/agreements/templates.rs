//! One series of readings, and what each template must pay for it in cents.
use super::{
    deal::{Deal, with},
    market::{Device, Market, Row, Visibility},
};
use futures_util::future::try_join_all;
use pervade_contracts::agreements::Decider;
use serde_json::{Value, json};
use tokio::sync::Mutex;

/// One hour at 9 °C is 30 minutes beyond the allowance, at 100.00 per hour.
pub const FREIGHT: i128 = 200_000 - 5_000;
/// Ten minutes of four hours leave an availability of 95.8%, which earns the first credit.
const SERVICE: i128 = 500_000 - 50_000;
/// A rain of 48 mm pays (80 - 48) / (80 - 11) of 10,000.00.
const PAYOUT: i128 = 463_768;
/// The meter counts 1.2, 2.4, 3.6 and 4.8 kWh in the four hours, of which the middle two cost 0.34 and the others 0.21.
/// With the standing charge of 9.50, the two periods cost 10.568 and 11.732.
pub const ENERGY: [i128; 2] = [1_057, 1_173];

/// Returns a reading every five minutes for four hours, and four more on each side.
pub fn readings() -> Vec<Row> {
    let row = |step: i64| Row {
        sequence: (step + 4).cast_unsigned(),
        second: step * 300,
        celsius: if (12..24).contains(&step) { 9 } else { 5 },
        has_arrived: step >= 40,
        is_down: (30..32).contains(&step),
        watt_hours: 50_000 + (0..step).map(|earlier| 100 * (1 + earlier / 12)).sum::<i64>(),
        millimeters: 100 + step,
    };
    (-4..=52).map(row).collect()
}

/// Closes a period at once. A dispute then takes a false statement, or an hour of silence.
pub fn closing(file: Value) -> Value {
    with(file, json!({ "waitingTime": "1s" }))
}

impl Device<'_> {
    pub fn shipment(&self, price: &str) -> Value {
        let destination = json!({ "latitude": "60", "longitude": "10" });
        let parameters = json!({ "price": price, "low": "2", "high": "8", "destination": destination });
        self.offer("cold-chain", &["geo", "Temperature"], parameters)
    }

    pub fn supply(&self) -> Value {
        let prices = json!([{ "from": "01:00", "value": "0.34" }, { "from": "03:00", "value": "0.21" }]);
        let registers = json!([{ "counter": { "maxPerHour": "43" }, "prices": prices }]);
        let file = self.offer("metered", &["energy"], json!({ "standingCharge": "9.50", "registers": registers }));
        with(file, json!({ "period": "2h", "periods": 2 }))
    }

    pub fn service(&self, fee: &str) -> Value {
        let tiers = json!([{ "target": "98", "credit": "500.00" }, { "target": "95", "credit": "1250.00" }]);
        let parameters = json!({
            "fee": fee, "tiers": tiers, "downStates": ["fault"], "maxStepSeconds": "7m", "shortestStateSeconds": "10m",
        });
        self.offer("availability", &["state"], parameters)
    }
}

/// Settles each template once by equal statements, and once against a customer that lies or stays silent.
pub async fn settle_all(market: &Market, visibility: Visibility) -> eyre::Result<()> {
    let Market { north, south, .. } = market;
    let device = market.device(north, visibility).await?;
    device.report(&readings()).await?;
    let cover = json!({ "sumInsured": "10000.00", "strike": "80", "exit": "11", "unit": "mm" });
    let cases = [
        (device.shipment("2000.00"), vec![FREIGHT]),
        (device.supply(), ENERGY.to_vec()),
        (device.service("5000.00"), vec![SERVICE]),
        (device.offer("index-insurance", &["rain"], cover), vec![PAYOUT]),
    ];
    // All offers are for one device and time, so the chain refuses a signature whose review has missed another.
    let signing = Mutex::new(());
    let settle = async |(file, amounts): (Value, Vec<i128>)| {
        let turn = signing.lock().await;
        let agreed = Deal::agree(market.honest(), file.clone()).await?;
        // After the response time, an arbiter rules without batches, which a lagging owner does not serve yet.
        let silence = if visibility == Visibility::Private { "15s" } else { "2s" };
        let response = if amounts.len() > 1 { "1h" } else { silence };
        let disputed = Deal::agree([north, south], with(closing(file), json!({ "responseTime": response }))).await?;
        drop(turn);
        if amounts.len() > 1 {
            // The arbiter has had no part in the first period, but needs its carry.
            disputed.answer(south, 0, None).await?;
            disputed.answer(south, 1, Some(0)).await?;
        }
        agreed.expect(&amounts, Decider::Parties).await?;
        disputed.expect(&amounts, Decider::Arbiter).await
    };
    try_join_all(cases.map(|case| Box::pin(settle(case)))).await.map(drop)
}
