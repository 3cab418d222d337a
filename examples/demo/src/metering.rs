//! The metering story: a household's meter misbehaves, and its bill under a time-of-use tariff is still right.
use crate::{agreement::DemoAgreement, network::DemoNetwork};
use eyre::ensure;
use pervade_client::rpc_types::PeriodStage;
use pervade_tests::gateway::{SimulatedDevice, now_ms};
use serde_json::json;

const METER: &str = "meter-12";
const HOUR: u64 = 3_600;
const MAPPING: &str = r#"{"model": "urn:pervade:model:smart-meter:1", "format": "Json", "observations": [
    {"property": "http://qudt.org/vocab/quantitykind/ActiveEnergy", "value": "$.import", "unit": "W.h"},
    {"property": "urn:pervade:meter/ExportedEnergy", "value": "$.export", "unit": "W.h"}]}"#;
/// The number of hourly readings. They cover the billed day, and its neighbors on both sides.
const READINGS: u64 = 32;

pub(crate) async fn run(network: &mut DemoNetwork) -> eyre::Result<()> {
    let model = include_str!("../../../contracts/models/smart-meter/model.json");
    let (_, mapping) = network.owner.define(model, MAPPING).await?;
    let meter = SimulatedDevice::new(&network.owner, METER);
    let about = json!({ "title": "Meter 12", "description": "The meter of a household with solar panels." });
    network.register(&meter, METER, about).await?;
    let first_hour = now_ms() / 1_000 / HOUR - (READINGS - 1);

    let counter = json!({ "maxPerHour": "11", "maxStepSeconds": "90m", "modulus": "1000" });
    let prices = json!([{ "from": "11:00", "value": "-0.02" }, { "from": "15:00", "value": "0.30" }]);
    let source = |property| json!({ "device": meter.id(), "property": property, "mapping": mapping });
    let offer = json!({
        "title": "A day of electricity", "terms": "metered", "currency": "EUR", "start": "-30h", "period": "24h",
        "sources": [source("ActiveEnergy"), source("ExportedEnergy")],
        "parameters": { "registers": [
            { "label": "Import", "counter": counter, "prices": prices },
            { "label": "Export", "counter": counter, "prices": [{ "value": "0.08" }], "isCredit": true },
        ] },
    });
    let agreement = DemoAgreement::sign(
        network,
        offer,
        &["past-start", "unknown-mapping", "unverified-assumption", "unverified-source", "no-referee"],
    )
    .await?;
    network
        .narrate("An energy community agrees on a tariff with its supplier. At noon, the price is negative.")
        .await?;

    // A false reading at a change of price would leave the price of two hours open.
    let false_zero = if [11, 15].contains(&((first_hour + 16) % 24)) { 17 } else { 16 };
    // The household draws 500 W all day, and feeds in 3 kW from 11:00 to 15:00.
    let message = |step: u64| {
        let hour = first_hour + step;
        let import = if step == false_zero { 0 } else { (995_250 + 500 * step) % 1_000_000 };
        let export = 40_000 + 3_000 * (first_hour..hour).filter(|hour| (11..15).contains(&(hour % 24))).count();
        let payload = json!({ "import": import, "export": export });
        meter.signed_json(step + 1, hour * HOUR * 1_000, mapping, payload.to_string().as_bytes())
    };
    network.deliver(&meter, METER, READINGS, &Vec::from_iter((12..READINGS).map(message))).await?;
    network.deliver(&meter, METER, 12, &Vec::from_iter((0..12).map(message))).await?;
    network.narrate("A meter rolls over, reports a zero by mistake, and sends its first readings last.").await?;
    network.print_link(&format!("thing/{}", meter.id()));

    // 10 kWh at 0.30 and 2 kWh at -0.02, less 12 kWh at 0.08.
    let bill = agreement.bill(|bill| bill.stage == PeriodStage::Settled).await?;
    ensure!(bill.amounts.due == "2.00" && bill.amounts.held == "0.00", "{bill:?}");
    network.narrate("The bill is exactly 2.00 EUR, for 12 kWh of import and 12 kWh of export.").await?;
    network.print_link(&format!("agreement/{}", agreement.id));
    Ok(())
}
