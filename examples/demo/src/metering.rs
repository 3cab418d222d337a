//! The metering story: a household's meter misbehaves, and its bill under a time-of-use tariff is still right.
use crate::network::{DemoNetwork, WAIT, ether};
use alloy_primitives::{Address, B256, U256, aliases::U96, keccak256};
use alloy_sol_types::SolValue;
use eyre::ensure;
use pervade_contracts::{
    Agreement, IMeasurements, IThings,
    ITotals::{self, Meter, Quality, Register, Tariff, TotalTerms},
    Metered,
};
use pervade_tests::{
    gateway::{AccountClient, SimulatedDevice, now_ms},
    harness::dev_account,
};
use serde_json::json;

const METER: &str = "meter-12";
const HOUR: u64 = 3_600;
/// The time in seconds that the parties have to sign before the period ends, and then the meter has to report.
const STEP_SECONDS: u32 = 15;
const CENT: u64 = 10_000_000_000_000_000;
/// The hourly import and export in Wh. The import rolls over, and the fourth reading is a spurious zero.
const READINGS: [[u64; 2]; 7] =
    [[998_500, 40_000], [999_500, 40_000], [500, 40_000], [0, 0], [3_500, 45_000], [5_500, 46_000], [7_500, 46_000]];
/// The cents per kWh in three windows of two hours.
const PRICES: [(&str, [i64; 3]); 2] = [
    ("http://qudt.org/vocab/quantitykind/ActiveEnergy", [30, -2, 40]),
    ("urn:pervade:meter/ExportedEnergy", [-8, -3, -12]),
];

pub(crate) async fn run(network: &mut DemoNetwork) -> eyre::Result<()> {
    let model = include_str!("../../../contracts/templates/metered/mappings/model.json");
    let program = include_str!("../../../contracts/templates/metered/mappings/meter.json");
    let (_, mapping) = network.owner.define(model, program).await?;
    let meter = SimulatedDevice::new(&network.owner, METER);
    let about = json!({ "title": "Meter 12", "description": "The meter of a household with solar panels." });
    network.register(&meter, METER, about).await?;
    let mut community = AccountClient::new(network.explorer_url(), dev_account(4)).await?;
    let start = now_ms() / 1_000 + u64::from(STEP_SECONDS) - 6 * HOUR;
    let escrow = agree(&mut network.owner, &mut community, &meter, mapping, start).await?;
    network
        .narrate("An energy community agrees on a tariff with its meter operator. At noon, the price is negative.")
        .await?;

    let message = |(hour, [import, export]): (u64, [u64; 2])| {
        let payload = json!({ "ts": start + hour * HOUR, "import": import, "export": export });
        meter.signed_json(hour + 1, (start + hour * HOUR) * 1_000, mapping, payload.to_string().as_bytes())
    };
    let messages: Vec<_> = (0..).zip(READINGS).map(message).collect();
    network.deliver(&meter, METER, 7, &messages[3..]).await?;
    network.deliver(&meter, METER, 3, &messages[..3]).await?;
    network.narrate("A meter rolls over, reports a zero by mistake, and sends the morning's readings last.").await?;
    network.print_link(&format!("thing/{}", meter.id()));

    community.wait_for(escrow, &Agreement::phaseCall {}, WAIT, |phase| *phase == Agreement::Phase::Settled).await?;
    community.call(escrow, &Metered::billCall { count: 1 }, U256::ZERO).await?;
    let bills = community.view(escrow, &Metered::billsCall {}).await?;
    let amount = (2 * 30 - 3 * 2 + 4 * 40 - 5 * 3 - 12) * i128::from(CENT);
    ensure!(bills == [Metered::Bill { amount, quality: Quality::Measured as u8, isCorrected: false }], "{bills:?}");
    network.narrate("The bill is exactly 1.87 ether, for 9 kWh of import and 6 kWh of export.").await?;
    network.print_link(&format!("account/{escrow}"));
    Ok(())
}

/// Deploys the escrow, and has both parties accept it.
async fn agree(
    operator: &mut AccountClient,
    community: &mut AccountClient,
    meter: &SimulatedDevice,
    mapping: B256,
    start: u64,
) -> eyre::Result<Address> {
    let registers = PRICES.map(|(iri, prices)| Register {
        property: keccak256(iri),
        maxPerHour: 11_000,
        resolution: 1,
        modulus: 1_000_000,
        fallbackMin: 0,
        fallbackMax: 11_000,
        weights: prices.into(),
    });
    let boundaries = (0..4).map(|window| start + 2 * window * HOUR).collect();
    let tariff = Tariff { boundaries, maxGapSeconds: 3_600, registers: registers.into() };
    let meters =
        vec![Meter { device: meter.id(), keyType: IThings::KeyType::Secp256k1, key: meter.public_key().into() }];
    let terms = TotalTerms {
        supplier: operator.address(),
        customer: community.address(),
        thing: meter.id(),
        mappingId: mapping,
        tariff: keccak256(tariff.abi_encode()),
        meters: keccak256(meters.abi_encode()),
        graceSeconds: STEP_SECONDS,
        ..Default::default()
    };
    community.things(&ITotals::defineTariffCall { tariff }).await?;
    community.things(&ITotals::defineMetersCall { meters }).await?;
    let payment = Agreement::Payment { price: ether(10).to(), ..Default::default() };
    let (unit, divisor) = (U96::from(CENT), U96::from(1_000));
    let billing = Metered::Billing { collateral: ether(5).to(), billingUnit: unit, divisor, ..Default::default() };
    let code = include_str!("../../../tests/contracts/Metered.hex");
    let escrow = community.deploy(code, (terms, payment, billing).abi_encode_params(), U256::ZERO).await?;
    let measurement = community.view(escrow, &Agreement::measurementCall {}).await?;
    operator.things(&IMeasurements::approveMeasurementCall { measurement }).await?;
    operator.call(escrow, &Agreement::acceptCall {}, ether(5)).await?;
    community.call(escrow, &Agreement::fundCall {}, ether(10)).await?;
    Ok(escrow)
}
