//! Benchmark cases for totals of a public meter. The caller is their creator, the supplier and its gateway.
use super::{
    GasCase,
    bench_chain::{GasBench, StorageLoop},
    fleets::encoded,
};
use alloy_primitives::{Address, B256, Bytes, I256, U256, keccak256};
use alloy_sol_types::SolValue;
use eyre::OptionExt;
use pervade_chainspec::params::{SEMANTICS_ADDRESS, THINGS_ADDRESS};
use pervade_contracts::{
    IMeasurements::approveMeasurementCall,
    ISemantics, IThings,
    ITotals::{self as abi, Meter, Register, Tariff, TotalTerms},
    Rules, thing_name,
};
use pervade_storage::StateReader;

const ID: &str = "urn:example:metered";
/// The number of windows of the total that is computed. Each block takes one second, and so one window.
const WINDOWS: u64 = 24;

fn tariff(start: u64, windows: u64, seconds: u64) -> Tariff {
    let (weights, rate) = ((1..).take(windows as usize).collect(), 1 << 40);
    let register = Register { property: keccak256(ID), maxPerHour: rate, weights, ..Default::default() };
    Tariff {
        boundaries: (0..=windows).map(|at| start + at * seconds).collect(),
        maxGapSeconds: 1,
        registers: vec![register],
    }
}

fn define_mapping(bench: &mut GasBench) -> eyre::Result<B256> {
    let property = ISemantics::Property {
        property: keccak256(ID),
        iri: ID.into(),
        kind: ISemantics::ValueKind::Counter,
        unit: String::new(),
        exponent: 0,
        minimum: I256::ZERO,
        maximum: I256::MAX,
    };
    let model = encoded(&ISemantics::defineModelCall { iri: ID.into(), properties: vec![property] });
    let program = format!(r#"{{"observations":[{{"property":"{ID}","value":"$"}}]}}"#).into_bytes().into();
    let format = ISemantics::Format::Json;
    let mapping = encoded(&ISemantics::defineMappingCall { model: keccak256(&model[4..]), format, program });
    let id = keccak256(&mapping[4..]);
    bench.call(SEMANTICS_ADDRESS, &[model, mapping], 1).map(|_| id)
}

pub(super) fn cases(bench: &mut GasBench) -> eyre::Result<Vec<GasCase>> {
    super::measurements::register(bench, ID)?;
    let (thing, mapping, limits) = (thing_name(bench.caller, ID), define_mapping(bench)?, &Rules::LATEST.limits);
    let (weights, meters) = limits.tariff_weights_max.zip(limits.total_meters_max).ok_or_eyre("no totals")?;
    let now = bench.chain.storage.head().header().timestamp;
    let (short, long) = (tariff(now, WINDOWS, 1), tariff(now, weights as u64, 86_400));
    let (sole, many) = (vec![Meter::unsigned(thing)], (0..meters).map(|it| Meter::unsigned(U256::from(it).into())));
    let [create_short, create_long] = [&short, &long].map(|tariff| {
        let terms = TotalTerms {
            supplier: bench.caller,
            customer: Address::repeat_byte(1),
            thing,
            mappingId: mapping,
            tariff: keccak256(tariff.abi_encode()),
            meters: keccak256(sole.abi_encode()),
            graceSeconds: 1,
            ..Default::default()
        };
        encoded(&abi::createTotalCall { terms })
    });
    let many: Vec<_> = many.collect();
    let read_tariff = encoded(&abi::tariffOfCall { id: keccak256(long.abi_encode()) });
    let read_meters = encoded(&abi::metersOfCall { id: keccak256(many.abi_encode()) });
    let [short, long] = [short, long].map(|tariff| encoded(&abi::defineTariffCall { tariff }));
    let [sole, many] = [sole, many].map(|meters| encoded(&abi::defineMetersCall { meters }));
    let measurement = bench.chain.storage.latest_view().storage(&THINGS_ADDRESS, &U256::from(38))?.to::<u64>() + 1;
    let message = |index: u64| IThings::Message {
        thing,
        sequence: 0,
        observedAtMs: (now + index / 4) * 1_000,
        mappingId: mapping,
        payload: index.to_string().into_bytes().into(),
        signature: Bytes::new(),
    };
    let batch = encoded(&IThings::publishBatchCall { messages: (0..4 * WINDOWS).map(message).collect() });
    let mut setup = vec![short, long.clone(), sole, many.clone(), create_short, create_long.clone()];
    setup.extend([measurement, measurement + 1].map(|measurement| encoded(&approveMeasurementCall { measurement })));
    setup.push(batch.clone());
    bench.call(THINGS_ADDRESS, &setup, 1)?;
    let exchanges = encoded(&abi::exchangesOfCall { measurement: measurement + 1 });
    for _ in 0..2 * WINDOWS {
        bench.call(THINGS_ADDRESS, std::slice::from_ref(&exchanges), 1)?;
    }

    // These calls store nothing new, so no storage cost hides their work.
    let case = |function, against| GasCase::new(function, "", against, THINGS_ADDRESS);
    let warm = |function, repeats, call| case(function, StorageLoop::Load).calls(repeats, vec![call; 8 * repeats]);
    Ok(vec![
        warm("totals.defineTariff", 1, long),
        warm("totals.defineMeters", 1, many),
        warm("totals.tariffOf", 8, read_tariff),
        warm("totals.metersOf", 8, read_meters),
        warm("totals.exchangesOf", 8, exchanges),
        warm("totals.totalsOf", 32, encoded(&abi::totalsOfCall { measurement, first: 0, count: 1 })),
        warm("totals.publishBatch", 1, batch),
        case("totals.createTotal", StorageLoop::Fill).calls(8, vec![create_long; 32]),
    ])
}
