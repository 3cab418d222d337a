//! The cold-chain story, which the book builds step by step. A truck goes offline while it is warm.
use crate::{agreement::DemoAgreement, network::DemoNetwork};
use eyre::ensure;
use pervade_client::rpc_types::PeriodStage;
use pervade_tests::gateway::{SimulatedDevice, now_ms};
use serde_json::json;
use std::ops::Range;

const TRUCK: &str = "truck-7";
/// The time between two readings, in seconds.
const STEP_SECONDS: u32 = 300;
/// The number of readings, which start before the trip and end after it.
const READINGS: u32 = 30;
/// The first reading at the destination.
const ARRIVAL: u32 = 25;
/// The readings at 9 °C.
const WARM: Range<u32> = 10..16;
/// The readings that the truck takes without a connection.
const OFFLINE: Range<u32> = 8..18;

pub(crate) async fn run(network: &mut DemoNetwork) -> eyre::Result<()> {
    let model = include_str!("../../../contracts/models/cold-chain/model.json");
    let program = include_str!("../../../contracts/models/cold-chain/json-tracker.mapping.json");
    let (_, mapping) = network.owner.define(model, program).await?;
    let truck = SimulatedDevice::new(&network.owner, TRUCK);
    let about = json!({ "title": "Truck 7", "description": "A refrigerated truck that signs its readings." });
    network.register(&truck, TRUCK, about).await?;
    let sources =
        ["geo", "Temperature"].map(|name| json!({ "device": truck.id(), "property": name, "mapping": mapping }));
    let offer = json!({
        "title": "Medicine to Berlin", "terms": "cold-chain", "currency": "EUR", "start": "-2h", "period": "24h",
        "sources": sources,
        "parameters": {
            "price": "2000.00", "low": "2", "high": "8", "allowedSeconds": "10m", "penaltyPerHour": "600.00",
            "destination": { "latitude": "52.52", "longitude": "13.405" },
        },
    });
    let agreement = DemoAgreement::sign(network, offer, &["past-start", "unverified-source", "no-referee"]).await?;
    network
        .narrate("The freight is 2,000 EUR. After 10 minutes above 8 °C, each minute costs the carrier 10 EUR.")
        .await?;

    let now = now_ms() / 1_000;
    let message = |step: u32| {
        let seconds = now - u64::from((READINGS - 1 - step) * STEP_SECONDS);
        let longitude = 13.405 - f64::from(ARRIVAL.saturating_sub(step)) / 12.5;
        // The tracker's noise shows that its position at the destination is not stale.
        let latitude = f64::from(5_252_000 + step % 3) / 1e5;
        let celsius = if WARM.contains(&step) { 9 } else { 6 };
        let payload = json!({ "ts": seconds, "temperature": celsius, "lat": latitude, "lon": longitude });
        truck.signed_json(u64::from(step) + 1, seconds * 1_000, mapping, payload.to_string().as_bytes())
    };
    let live: Vec<_> = (0..READINGS).filter(|step| !OFFLINE.contains(step)).map(message).collect();
    network.deliver(&truck, TRUCK, READINGS.into(), &live).await?;
    let open = agreement.bill(|bill| bill.amounts.estimate == "2000.00" && bill.amounts.held != "0.00").await?.amounts;
    let text = format!("The truck arrives with only cold readings, but ten are missing. {} EUR are held.", open.held);
    network.narrate(&text).await?;

    network.deliver(&truck, TRUCK, OFFLINE.end.into(), &Vec::from_iter(OFFLINE.map(message))).await?;
    network.narrate("It sends its stored readings, which show 30 minutes at 9 °C.").await?;
    network.print_link(&format!("thing/{}", truck.id()));

    let bill = agreement.bill(|bill| bill.stage == PeriodStage::Settled).await?;
    ensure!(bill.amounts.due == "1800.00" && bill.amounts.held == "0.00", "{bill:?}");
    network.narrate("The nodes of both parties state the same bill, so the shipper owes 1,800 EUR.").await?;
    network.print_link(&format!("agreement/{}", agreement.id));
    Ok(())
}
