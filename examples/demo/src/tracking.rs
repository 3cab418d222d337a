//! The asset tracking story. When a container meets the retailer, a contract pays the supplier by itself.
use crate::network::{DemoNetwork, WAIT, ether};
use alloy_primitives::{Address, B256, U256};
use alloy_sol_types::{SolValue, sol};
use pervade_tests::{
    gateway::{SimulatedDevice, now_ms},
    journey::abi::ISemantics::Format,
};
use serde_json::{Value, json};

sol! {
    /// The functions of `contracts/examples/PayOnArrival.sol` that the story calls.
    interface IPayOnArrival {
        function start(bytes32 mappingId) external payable;
        function isPaid() external view returns (bool);
        function triggers(uint256 index) external view returns (uint256);
    }
}

const SUPPLIER: Address = Address::repeat_byte(0x47);
/// The price of the delivery, in ether.
const PRICE: u64 = 3;
const CONTAINER: &str = "container-4711";
const RETAILER: &str = "retailer-berlin";
/// The route from the port of Hamburg to Berlin, as latitudes and longitudes.
const ROUTE: [(f64, f64); 12] = [
    (53.5396, 9.9300),
    (53.4790, 10.2100),
    (53.4290, 10.6020),
    (53.3390, 10.9480),
    (53.3240, 11.4990),
    (53.2470, 11.8220),
    (53.0760, 12.1240),
    (52.9160, 12.5010),
    (52.7560, 12.8410),
    (52.6480, 13.0490),
    (52.5610, 13.2460),
    (52.5200, 13.3900),
];
/// The position of the retailer's loading ramp.
const RAMP: (f64, f64) = (52.5200, 13.4050);
/// The time between two positions, in milliseconds.
const POSITION_MS: u64 = 25 * 60_000;
/// The time between two temperature readings, in milliseconds.
const READING_MS: u64 = 6 * 60_000;
const READINGS: u64 = 90;

pub(crate) async fn run(network: &mut DemoNetwork) -> eyre::Result<()> {
    let model = include_str!("../../../contracts/models/position/model.json");
    let program = include_str!("../../../contracts/models/position/owntracks.mapping.json");
    let (_, positions) = network.owner.define(model, program).await?;
    let climate = network.owner.define_model(include_str!("../../../contracts/models/climate/model.json")).await?;
    let program = r#"{"observations":[{"property":"http://qudt.org/vocab/quantitykind/Temperature","value":"$.inside","unit":"Cel"}]}"#;
    let readings = network.owner.define_mapping(climate, Format::Json, program).await?;

    let container = SimulatedDevice::new(&network.owner, CONTAINER);
    let retailer = SimulatedDevice::new(&network.owner, RETAILER);
    let about = json!({
        "title": "Container 4711", "description": "A refrigerated container that signs its position and temperature.",
    });
    network.register(&container, CONTAINER, about).await?;
    let about = json!({ "title": "Retailer, Berlin", "description": "The retailer's loading ramp." });
    network.register(&retailer, RETAILER, about).await?;
    let code = include_str!("../../../tests/contracts/PayOnArrival.hex");
    let arguments = (SUPPLIER, container.id(), retailer.id(), now_ms() / 1_000 + 86_400).abi_encode_params();
    let before = network.owner.balance(SUPPLIER).await?;
    let contract = network.owner.deploy(code, arguments, ether(PRICE)).await?;
    for device in [&container, &retailer] {
        device.grant(&mut network.owner, contract).await?;
    }
    network.owner.call(contract, &IPayOnArrival::startCall { mappingId: positions }, ether(1)).await?;
    network.narrate("A contract holds 3 ether, to be paid when the container reaches the retailer.").await?;

    let started = now_ms() - POSITION_MS * ROUTE.len() as u64;
    let mut messages = Vec::new();
    for (sequence, (latitude, longitude)) in (1..).zip(ROUTE) {
        messages.push(at(&container, sequence, started + POSITION_MS * (sequence - 1), positions, latitude, longitude));
    }
    for reading in 0..READINGS {
        let time = now_ms() - READING_MS * (READINGS - reading);
        let payload = format!(r#"{{"inside":{:.2}}}"#, degrees(reading));
        messages.push(container.signed_json(100 + reading, time, readings, payload.as_bytes()));
    }
    network.deliver(&container, CONTAINER, 99 + READINGS, &messages).await?;
    network
        .narrate("The container leaves Hamburg and publishes signed positions and temperatures. Nothing is paid yet.")
        .await?;
    network.print_link(&format!("history/{}", container.id()));
    network.ensure_earned(SUPPLIER, before, 0).await?;

    // The container is offline at the ramp. Like many trackers, it then sends its live position before the stored one.
    let met_ms = now_ms() + 2_000;
    network.deliver(&retailer, RETAILER, 1, &[at(&retailer, 1, met_ms, positions, RAMP.0, RAMP.1)]).await?;
    let live = at(&container, 51, met_ms + 20_000, positions, RAMP.0 + 0.002, RAMP.1);
    let stored = at(&container, 50, met_ms, positions, RAMP.0 + 0.0001, RAMP.1);
    network.deliver(&container, CONTAINER, 50, &[live, stored]).await?;
    network.owner.wait_for(contract, &IPayOnArrival::isPaidCall {}, WAIT, |is_paid| *is_paid).await?;
    network.ensure_earned(SUPPLIER, before, PRICE).await?;
    network
        .narrate("The container's backlog shows it within 50 meters of the retailer, and the contract pays 3 ether.")
        .await?;
    let trigger = network.owner.view(contract, &IPayOnArrival::triggersCall { index: U256::ZERO }).await?;
    network.print_link(&format!("trigger/{trigger}"));
    Ok(())
}

/// Returns a signed OwnTracks location message.
fn at(device: &SimulatedDevice, sequence: u64, time_ms: u64, mapping: B256, latitude: f64, longitude: f64) -> Value {
    let seconds = time_ms / 1_000;
    let payload = format!(r#"{{"_type":"location","lat":{latitude:.7},"lon":{longitude:.7},"tst":{seconds}}}"#);
    device.signed_json(sequence, time_ms, mapping, payload.as_bytes())
}

/// Returns a simulated temperature with a cooling cycle and one spike from an open door.
fn degrees(reading: u64) -> f64 {
    let cooling = 0.6 * (reading as f64 / 4.0).sin();
    let door = if (40..52).contains(&reading) { 3.8 - 0.3 * (reading - 40) as f64 } else { 0.0 };
    4.0 + cooling + door
}
