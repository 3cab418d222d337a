//! The cold-chain story, which the book's tutorial builds step by step. A truck goes offline while it is warm.
use crate::network::{DemoNetwork, WAIT, ether};
use alloy_primitives::{Address, B256, I256, U256, keccak256};
use alloy_sol_types::SolValue;
use eyre::ensure;
use pervade_contracts::{
    Agreement,
    IMeasurements::{self, MeasurementTerms},
    IThings,
    addresses::THINGS_ADDRESS,
};
use pervade_tests::{
    gateway::{AccountClient, SimulatedDevice, now_ms},
    harness::dev_account,
};
use serde_json::json;

const TRUCK: &str = "truck-7";
/// The time between two readings, in seconds.
const SLOT_SECONDS: u32 = 600;
/// The time for stored readings to reach the chain after the arrival, in seconds.
const GRACE_SECONDS: u32 = 15;
/// The temperature in °C, the latitude and the longitude of each reading. The first precedes the trip, and the last
/// is at the destination.
const TRIP: [[f64; 3]; 8] = [
    [4.0, 52.39, 12.55],
    [4.1, 52.39, 12.55],
    [5.3, 52.38, 12.72],
    [12.4, 52.36, 12.89],
    [11.2, 52.38, 13.05],
    [5.8, 52.43, 13.19],
    [4.4, 52.50, 13.28],
    [4.2, 52.52, 13.405],
];
/// The readings that the truck takes without a connection.
const OFFLINE: std::ops::Range<u64> = 3..6;

pub(crate) async fn run(network: &mut DemoNetwork) -> eyre::Result<()> {
    let model = include_str!("../../../contracts/models/cold-chain/model.json");
    let program = include_str!("../../../contracts/models/cold-chain/json-tracker.mapping.json");
    let (_, mapping) = network.owner.define(model, program).await?;
    let truck = SimulatedDevice::new(&network.owner, TRUCK);
    let about = json!({ "title": "Truck 7", "description": "A refrigerated truck that signs its readings." });
    network.register(&truck, TRUCK, about).await?;
    let start = now_ms() / 1_000 - 6 * u64::from(SLOT_SECONDS);
    let mut shipper = AccountClient::new(network.explorer_url(), dev_account(4)).await?;
    let escrow = agree(&mut network.owner, &mut shipper, &truck, mapping, start).await?;
    network
        .narrate("A food maker puts 10 ether in escrow. Each minute above 8 °C costs the carrier 0.15 ether.")
        .await?;

    let message = |(slot, [celsius, latitude, longitude]): (u64, [f64; 3])| {
        let seconds = start - u64::from(SLOT_SECONDS) + slot * u64::from(SLOT_SECONDS);
        let payload = json!({ "ts": seconds, "temperature": celsius, "lat": latitude, "lon": longitude });
        truck.signed_json(slot + 1, seconds * 1_000, mapping, payload.to_string().as_bytes())
    };
    let (stored, live): (Vec<_>, Vec<_>) = (0..).zip(TRIP).partition(|(slot, _)| OFFLINE.contains(slot));
    network.deliver(&truck, TRUCK, TRIP.len() as u64, &Vec::from_iter(live.into_iter().map(message))).await?;
    let measurement = network.owner.view(escrow, &Agreement::measurementCall {}).await?;
    let before = network.owner.view(THINGS_ADDRESS, &IMeasurements::outcomeOfCall { measurement }).await?;
    // The missing sequence numbers could also belong to the slots on either side.
    ensure!((before.exposedSeconds, before.gapSeconds) == (0, 3_000), "the gap was not measured");
    network.narrate("The truck arrives. All its readings are cold, but it was offline for 30 minutes.").await?;

    network.deliver(&truck, TRUCK, OFFLINE.end, &Vec::from_iter(stored.into_iter().map(message))).await?;
    network.narrate("It sends its stored readings, which show 20 minutes at 11 to 12 °C.").await?;
    network.print_link(&format!("thing/{}", truck.id()));

    let carrier = Agreement::creditCall { account: network.owner.address() };
    network.owner.wait_for(escrow, &carrier, WAIT, |credit| !credit.is_zero()).await?;
    let earned = network.owner.view(escrow, &carrier).await?;
    let refund = network.owner.view(escrow, &Agreement::creditCall { account: shipper.address() }).await?;
    ensure!((earned, refund) == (ether(7), ether(3)), "the carrier got {earned} wei and the shipper {refund} wei");
    network.narrate("After the grace period, the carrier gets 7 ether and the food maker 3 ether back.").await
}

/// Deploys the escrow, and has both parties accept it.
async fn agree(
    carrier: &mut AccountClient,
    shipper: &mut AccountClient,
    tracker: &SimulatedDevice,
    mapping: B256,
    start: u64,
) -> eyre::Result<Address> {
    let terms = MeasurementTerms {
        supplier: carrier.address(),
        customer: shipper.address(),
        thing: tracker.id(),
        keyType: IThings::KeyType::Secp256k1,
        key: tracker.public_key().into(),
        mappingId: mapping,
        destination: vec![I256::from_raw(U256::from(525_200_000) << 128 | U256::from(134_050_000))],
        radiusMeters: 200,
        startTime: start,
        endTime: start + 12 * u64::from(SLOT_SECONDS),
        interval: SLOT_SECONDS,
        graceSeconds: GRACE_SECONDS,
        ..MeasurementTerms::at_most(keccak256("http://qudt.org/vocab/quantitykind/Temperature"), I256::try_from(8)?)
    };
    let code = include_str!("../../../tests/contracts/ColdChain.hex");
    let payment = Agreement::Payment { price: ether(10).to(), ..Default::default() };
    let arguments = (terms, payment, 0u32, 150_000_000_000_000_000_u128 / 60).abi_encode_params();
    let escrow = shipper.deploy(code, arguments, U256::ZERO).await?;
    let measurement = shipper.view(escrow, &Agreement::measurementCall {}).await?;
    carrier.things(&IMeasurements::approveMeasurementCall { measurement }).await?;
    carrier.call(escrow, &Agreement::acceptCall {}, U256::ZERO).await?;
    shipper.call(escrow, &Agreement::fundCall {}, ether(10)).await?;
    Ok(escrow)
}
