//! Benchmark cases for totals of a public meter and a private fleet. The caller is their creator, the supplier and its gateway.
use super::{
    GasCase,
    bench_chain::{GasBench, StorageLoop},
    fleets::encoded,
};
use alloy_primitives::{Address, B256, Bytes, I256, U256, hex, keccak256};
use alloy_sol_types::SolValue;
use pervade_chainspec::params::{SEMANTICS_ADDRESS, THINGS_ADDRESS};
use pervade_contracts::{
    IMeasurements::approveMeasurementCall,
    IPrivateStreams, ISemantics, IThings,
    ITotals::{self as abi, Exchange, Meter, Quality, Register, Tariff, Total, TotalTerms},
    Rules, private, thing_name,
};
use pervade_storage::StateReader;

const ID: &str = "urn:example:metered";
/// The number of windows of the total that is computed. Each block takes one second, and so one window.
const WINDOWS: u64 = 24;
/// The number of private totals.
const STATEMENTS: u64 = 8;
/// The generator of P-256. Parsing a compressed point takes a square root.
const COMPRESSED_KEY: [u8; 33] = hex!("036b17d1f2e12c4247f8bce6e563a440f277037d812deb33a0f4a13945d898c296");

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

/// Returns the calls that register a private fleet, share it, and create `STATEMENTS` totals of it.
fn private_totals(bench: &GasBench, mapping: B256, tariff: &Tariff, meters: &[Meter]) -> Vec<Bytes> {
    let (id, members) = (keccak256(ID), super::governance::members(bench.caller));
    let (stream, gateways) = (private::stream_name(bench.caller, id), vec![bench.caller]);
    let terms = TotalTerms {
        supplier: bench.caller,
        customer: bench.voter,
        arbiter: members[2].admin,
        thing: stream,
        mappingId: mapping,
        tariff: keccak256(tariff.abi_encode()),
        meters: keccak256(meters.abi_encode()),
        graceSeconds: 1,
        responseSeconds: 86_400,
    };
    let mut calls = vec![
        encoded(&IPrivateStreams::registerPrivateCall { blindedId: id, isFleet: true, definitionHash: id, gateways }),
        encoded(&IPrivateStreams::setReaderCall {
            stream,
            member: 2,
            device: B256::ZERO,
            fromTime: 0,
            toTime: u64::MAX,
        }),
    ];
    calls.extend(vec![encoded(&abi::createTotalCall { terms }); STATEMENTS as usize]);
    calls
}

pub(super) fn cases(bench: &mut GasBench) -> eyre::Result<Vec<GasCase>> {
    super::measurements::register(bench, ID)?;
    let (thing, mapping, limits) = (thing_name(bench.caller, ID), define_mapping(bench)?, &Rules::LATEST.limits);
    let (weights, meters) = (limits.tariff_weights_max, limits.total_meters_max);
    let now = bench.chain.storage.head().header().timestamp;
    let (short, long) = (tariff(now, WINDOWS, 1), tariff(now, weights as u64, 86_400));
    let (sole, many) = (vec![Meter::unsigned(thing)], (1..=meters).map(|it| Meter::unsigned(U256::from(it).into())));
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
    let with_key =
        |meter: &Meter| Meter { device: meter.device, keyType: IThings::KeyType::P256, key: COMPRESSED_KEY.into() };
    let keyed = encoded(&abi::defineMetersCall { meters: many.iter().map(with_key).collect() });
    let private = private_totals(bench, mapping, &short, &many);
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
    let stated = measurement + 2..measurement + 2 + STATEMENTS;
    setup.extend(private);
    setup.extend((measurement..stated.end).map(|measurement| encoded(&approveMeasurementCall { measurement })));
    setup.push(batch.clone());
    bench.call(THINGS_ADDRESS, &setup, 1)?;
    bench.confirm(stated.clone())?;
    let exchanges = encoded(&abi::exchangesOfCall { measurement: measurement + 1 });
    for _ in 0..2 * WINDOWS {
        bench.call(THINGS_ADDRESS, std::slice::from_ref(&exchanges), 1)?;
    }
    let totals = vec![Total { amount: 1, quality: Quality::Measured }; meters];
    let state = |measurement| encoded(&abi::submitTotalsCall { measurement, totals: totals.clone() });
    bench.call(THINGS_ADDRESS, &[state(stated.start)], 1)?;
    bench.measure_by(bench.voter, THINGS_ADDRESS, &[state(stated.start)], 1)?;
    let read_stated = encoded(&abi::totalsOfCall { measurement: stated.start, first: 0, count: u32::MAX });
    let report_stated = encoded(&abi::reportTotalsCall { measurement: stated.start, first: 0, count: 1 });
    let no_exchanges = encoded(&abi::exchangesOfCall { measurement: stated.start });
    let read_statement = encoded(&abi::statedTotalsOfCall { measurement: stated.start, role: abi::Role::Supplier });
    let declare = |time| {
        let exchange = Exchange { meter: 0, time, successor: Meter::unsigned(thing), last: vec![0], first: vec![0] };
        encoded(&abi::declareExchangeCall { measurement: measurement + 1, exchange })
    };

    // These calls store nothing new, so no storage cost hides their work.
    let case = |function, against| GasCase::new(function, "", against, THINGS_ADDRESS);
    let warm = |function, repeats, call| case(function, StorageLoop::Load).calls(repeats, vec![call; 8 * repeats]);
    Ok(vec![
        warm("totals.defineTariff", 1, long),
        warm("totals.defineMeters", 1, many),
        GasCase { input: "250 keys".into(), ..warm("totals.defineMeters", 1, keyed.clone()).before([keyed]) },
        GasCase { input: "250 stated".into(), ..warm("totals.totalsOf", 8, read_stated) },
        GasCase { input: "1 of 250 stated".into(), ..warm("totals.reportTotals", 8, report_stated) },
        GasCase { input: "250 meters".into(), ..warm("totals.exchangesOf", 8, no_exchanges) },
        warm("totals.tariffOf", 8, read_tariff),
        warm("totals.metersOf", 8, read_meters),
        warm("totals.exchangesOf", 8, exchanges),
        warm("totals.totalsOf", 32, encoded(&abi::totalsOfCall { measurement, first: 0, count: 1 })),
        warm("totals.reportTotals", 32, encoded(&abi::reportTotalsCall { measurement, first: 0, count: 1 })),
        warm("totals.openCorrections", 8, encoded(&abi::openCorrectionsCall { measurement, correctionSeconds: 1 })),
        warm("totals.totalTermsOf", 8, encoded(&abi::totalTermsOfCall { measurement: stated.start })),
        warm("totals.statedTotalsOf", 8, read_statement),
        case("totals.submitTotals", StorageLoop::Fill).calls(1, stated.skip(1).map(state)),
        case("totals.declareExchange", StorageLoop::Fill).calls(1, (1..=32).map(declare)),
        warm("totals.publishBatch", 1, batch),
        case("totals.createTotal", StorageLoop::Fill).calls(8, vec![create_long; 32]),
    ])
}
