//! The cold-chain story, which the book's tutorial builds step by step. A truck goes offline while it is warm.
use crate::network::{DemoNetwork, WAIT, ether};
use alloy_primitives::{Address, B256, I256, U256, keccak256};
use alloy_sol_types::{SolValue, sol};
use eyre::ensure;
use pervade_contracts::IThings;
use pervade_tests::{
    gateway::{AccountClient, SimulatedDevice, now_ms},
    harness::dev_account,
};
use serde_json::json;

sol! {
    /// The parts of `contracts/examples/ColdChain.sol` that the story uses.
    contract ColdChain {
        struct Source { bytes32 mappingId; bytes32 subject; bytes32 model; bytes32 property; }
        struct Terms {
            address shipper; address carrier; uint256 price; bytes32 tracker; uint8 minTrustLevel;
            Source temperature; Source position; int256 limit; int8 exponent; int256[] destination; uint32 radiusMeters;
            uint64 startTime; uint64 deadline; uint32 interval; uint32 allowedGap; uint32 allowedExposure;
            uint128 penaltyPerSecond; uint32 gracePeriod; uint32 silenceWarning;
        }
        function requiredBinding() external view returns (uint64);
        function offer() external payable;
        function fund() external payable;
        function arrivalTime() external view returns (uint64);
        function penaltyUntil(uint64 time) external view returns (uint64 exposedSeconds, uint64 gapSeconds, uint256 penalty);
        function credit(address account) external view returns (uint256);
    }
}

const TRUCK: &str = "truck-7";
/// The time between two readings, in seconds.
const SLOT_SECONDS: u32 = 600;
/// The time for stored readings to reach the chain after the arrival, in seconds.
const GRACE_SECONDS: u32 = 15;
/// The temperature in °C, the latitude and the longitude of each reading. The last position is the destination.
const TRIP: [[f64; 3]; 7] = [
    [4.1, 52.39, 12.55],
    [5.3, 52.38, 12.72],
    [12.4, 52.36, 12.89],
    [11.2, 52.38, 13.05],
    [5.8, 52.43, 13.19],
    [4.4, 52.50, 13.28],
    [4.2, 52.52, 13.405],
];
/// The readings that the truck takes without a connection.
const OFFLINE: std::ops::Range<u64> = 2..5;

/// The model and the mapping of the truck's messages.
#[derive(Clone, Copy)]
struct Decoding {
    model: B256,
    mapping: B256,
}

pub(crate) async fn run(network: &mut DemoNetwork) -> eyre::Result<()> {
    let model = include_str!("../../../contracts/models/cold-chain/model.json");
    let program = include_str!("../../../contracts/models/cold-chain/json-tracker.mapping.json");
    let (model, mapping) = network.owner.define(model, program).await?;
    let truck = SimulatedDevice::new(&network.owner, TRUCK);
    let about = json!({ "title": "Truck 7", "description": "A refrigerated truck that signs its readings." });
    network.register(&truck, TRUCK, about).await?;
    let start = now_ms() / 1_000 - 6 * u64::from(SLOT_SECONDS);
    let mut shipper = AccountClient::new(network.explorer_url(), dev_account(4)).await?;
    let escrow = agree(&mut network.owner, &mut shipper, truck.id(), Decoding { model, mapping }, start).await?;
    network
        .narrate("A food maker puts 10 ether in escrow. Each minute above 8 °C costs the carrier 0.15 ether.")
        .await?;

    let message = |(slot, [celsius, latitude, longitude]): (u64, [f64; 3])| {
        let seconds = start + slot * u64::from(SLOT_SECONDS);
        let payload = json!({ "ts": seconds, "temperature": celsius, "lat": latitude, "lon": longitude });
        truck.signed_json(slot + 1, seconds * 1_000, mapping, payload.to_string().as_bytes())
    };
    let (stored, live): (Vec<_>, Vec<_>) = (0..).zip(TRIP).partition(|(slot, _)| OFFLINE.contains(slot));
    network.deliver(&truck, TRUCK, TRIP.len() as u64, &Vec::from_iter(live.into_iter().map(message))).await?;
    network.owner.wait_for(escrow, &ColdChain::arrivalTimeCall {}, WAIT, |time| *time != 0).await?;
    let time = network.owner.view(escrow, &ColdChain::arrivalTimeCall {}).await?;
    let before = network.owner.view(escrow, &ColdChain::penaltyUntilCall { time }).await?;
    ensure!((before.exposedSeconds, before.gapSeconds) == (0, 1_800), "the gap was not measured");
    network.narrate("The truck arrives. All its readings are cold, but it was offline for 30 minutes.").await?;

    network.deliver(&truck, TRUCK, OFFLINE.end, &Vec::from_iter(stored.into_iter().map(message))).await?;
    network.narrate("It sends its stored readings, which show 20 minutes at 11 to 12 °C.").await?;
    network.print_link(&format!("thing/{}", truck.id()));

    let carrier = ColdChain::creditCall { account: network.owner.address() };
    network.owner.wait_for(escrow, &carrier, WAIT, |credit| !credit.is_zero()).await?;
    let earned = network.owner.view(escrow, &carrier).await?;
    let refund = network.owner.view(escrow, &ColdChain::creditCall { account: shipper.address() }).await?;
    ensure!((earned, refund) == (ether(7), ether(3)), "the carrier got {earned} wei and the shipper {refund} wei");
    network.narrate("After the grace period, the carrier gets 7 ether and the food maker 3 ether back.").await
}

/// Deploys the escrow, and has both parties accept it.
async fn agree(
    carrier: &mut AccountClient,
    shipper: &mut AccountClient,
    tracker: B256,
    Decoding { model, mapping }: Decoding,
    start: u64,
) -> eyre::Result<Address> {
    let source = |iri| ColdChain::Source { mappingId: mapping, subject: tracker, model, property: keccak256(iri) };
    let terms = ColdChain::Terms {
        shipper: shipper.address(),
        carrier: carrier.address(),
        price: ether(10),
        tracker,
        minTrustLevel: IThings::TrustLevel::Device as u8,
        temperature: source("http://qudt.org/vocab/quantitykind/Temperature"),
        position: source("https://gs1.org/voc/geo"),
        limit: I256::try_from(8)?,
        exponent: 0,
        destination: vec![I256::from_raw(U256::from(525_200_000) << 128 | U256::from(134_050_000))],
        radiusMeters: 200,
        startTime: start,
        deadline: start + 12 * u64::from(SLOT_SECONDS),
        interval: SLOT_SECONDS,
        allowedGap: 0,
        allowedExposure: 0,
        penaltyPerSecond: 150_000_000_000_000_000 / 60,
        gracePeriod: GRACE_SECONDS,
        silenceWarning: 0,
    };
    let code = include_str!("../../../tests/contracts/ColdChain.hex");
    let escrow = shipper.deploy(code, terms.abi_encode(), U256::ZERO).await?;
    let expiry = shipper.view(escrow, &ColdChain::requiredBindingCall {}).await?;
    carrier.things(&IThings::grantBindingCall { thing: tracker, consumer: escrow, operations: 8, expiry }).await?;
    carrier.call(escrow, &ColdChain::offerCall {}, ether(1)).await?;
    shipper.call(escrow, &ColdChain::fundCall {}, ether(10)).await?;
    Ok(escrow)
}
