//! Benchmark cases for measurements. The caller is their creator, the supplier and its gateway.
use super::{
    GasCase,
    bench_chain::{GasBench, StorageLoop},
    fleets::encoded,
};
use alloy_primitives::{Bytes, I256, U256};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{
    IMeasurements::{self as abi, MeasurementTerms},
    IThings::{self, Trigger, TrustLevel},
    Rules, thing_name,
};
use pervade_storage::StateReader;

const ID: &str = "urn:example:measured";
const DAY: u32 = 86_400;
/// The number of calls of each function that changes a measurement.
const CALLS: u64 = 32;
/// The number of blocks within which a deadline of one second passes.
const GRACE_BLOCKS: u64 = 16;

/// Registers a public thing whose messages the caller attests.
pub(super) fn register(bench: &mut GasBench, id: &str) -> eyre::Result<()> {
    let description = format!(
        r#"{{"@context": "https://www.w3.org/2022/wot/td/v1.1", "id": "{id}", "title": "T",
        "securityDefinitions": {{"n": {{"scheme": "nosec"}}}}, "security": "n"}}"#
    );
    let (thing, description) = (thing_name(bench.caller, id), description.into_bytes().into());
    let calls = [
        encoded(&IThings::registerCall {
            id: id.into(),
            keyType: IThings::KeyType::None,
            key: Bytes::new(),
            description,
            possession: Bytes::new(),
        }),
        encoded(&IThings::assignGatewaysCall { thing, gateways: vec![bench.caller] }),
        encoded(&IThings::setMinTrustLevelCall { thing, minimum: TrustLevel::Gateway }),
    ];
    bench.call(THINGS_ADDRESS, &calls, 1).map(drop)
}

fn next_id(bench: &GasBench) -> eyre::Result<u64> {
    Ok(bench.chain.storage.latest_view().storage(&THINGS_ADDRESS, &U256::from(38))?.to::<u64>() + 1)
}

/// Runs short private measurements past their grace period, and returns the calls that state their outcomes.
fn statements(bench: &mut GasBench, private: &MeasurementTerms) -> eyre::Result<Vec<Bytes>> {
    let (first, now) = (next_id(bench)?, bench.chain.storage.head().header().timestamp);
    let terms =
        MeasurementTerms { startTime: now, endTime: now + 4, interval: 1, responseSeconds: DAY, ..private.clone() };
    let mut setup = vec![encoded(&abi::createMeasurementCall { terms }); CALLS as usize];
    setup.extend((first..first + CALLS).map(|measurement| encoded(&abi::approveMeasurementCall { measurement })));
    bench.call(THINGS_ADDRESS, &setup, 8)?;
    bench.confirm(first..first + CALLS)?;
    for _ in 0..GRACE_BLOCKS {
        bench.chain.storage.commit(bench.chain.propose(Vec::new())?)?;
    }
    let state = |measurement| encoded(&abi::submitStatementCall { measurement, statement: abi::Outcome::default() });
    Ok((first..first + CALLS).map(state).collect())
}

/// Returns the cases for a public thing and for the private fleet of `threshold`, whose mapping they use.
pub(super) fn cases(bench: &mut GasBench, threshold: &Trigger) -> eyre::Result<Vec<GasCase>> {
    register(bench, ID)?;
    let (limits, members) = (&Rules::LATEST.limits, super::governance::members(bench.caller));
    let (slots, count) = (limits.measured_slots_max, limits.thing_measurements_max);
    let now = bench.chain.storage.head().header().timestamp;
    let start = now.max(DAY.into());
    let public = MeasurementTerms {
        supplier: bench.caller,
        customer: bench.voter,
        arbiter: members[2].admin,
        thing: thing_name(bench.caller, ID),
        mappingId: threshold.mappingId,
        startTime: start,
        endTime: start + slots * u64::from(DAY),
        interval: DAY,
        graceSeconds: 1,
        responseSeconds: 1,
        ..MeasurementTerms::at_most(threshold.property, I256::ZERO)
    };
    let private = MeasurementTerms { thing: threshold.thing, device: public.thing, ..public.clone() };
    let statements = statements(bench, &private)?;
    let (thing, mapping) = (public.thing, public.mappingId);
    let [public, private] = [public, private].map(|terms| encoded(&abi::createMeasurementCall { terms }));
    let approve = |measurement| encoded(&abi::approveMeasurementCall { measurement });
    let measurement = next_id(bench)?;
    let proposed = measurement + count as u64..measurement + count as u64 + CALLS;
    let creations = vec![private; CALLS as usize];
    let setup = [vec![public; count], creations.clone(), (measurement..proposed.start).map(approve).collect()];
    bench.call(THINGS_ADDRESS, &setup.concat(), 8)?;

    // These calls find everything warm, so no storage cost hides their work. Without a reading, an outcome reads every slot.
    let message = IThings::Message {
        thing,
        sequence: 0,
        observedAtMs: now * 1_000,
        mappingId: mapping,
        payload: "1".into(),
        signature: Bytes::new(),
    };
    let batch = encoded(&IThings::publishBatchCall { messages: vec![message; 64] });
    let case = |function, input: &str, against| GasCase::new(function, input, against, THINGS_ADDRESS);
    let view = |function, call| case(function, "", StorageLoop::Load).calls(32, vec![call; 128]);
    Ok(vec![
        view("measurements.termsOf", encoded(&abi::termsOfCall { measurement })),
        view("measurements.progressOf", encoded(&abi::progressOfCall { measurement })),
        view("measurements.countReadings", encoded(&abi::countReadingsCall { thing })),
        view("measurements.outcomeOf", encoded(&abi::outcomeOfCall { measurement })),
        case("measurements.publishBatch", &format!("{count} measurements"), StorageLoop::Load).calls(1, vec![batch; 8]),
        case("measurements.createMeasurement", "", StorageLoop::Fill).calls(8, creations),
        case("measurements.approveMeasurement", "", StorageLoop::Fill).calls(8, proposed.clone().map(approve)),
        case("measurements.confirmMeasurement", "", StorageLoop::Fill)
            .calls(8, proposed.clone().map(|measurement| encoded(&abi::confirmMeasurementCall { measurement })))
            .by_voter(),
        case("measurements.submitStatement", "", StorageLoop::Fill).calls(8, statements),
        case("measurements.cancelMeasurement", "", StorageLoop::Overwrite)
            .calls(8, proposed.map(|measurement| encoded(&abi::cancelMeasurementCall { measurement }))),
    ])
}
