//! Totals of a public and a private meter, with each invalid term and each limit.
use super::*;
use pervade_contracts::{
    IMeasurements::{approveMeasurementCall, confirmMeasurementCall, countReadingsCall, outcomeOfCall},
    ISemantics::{Format, ValueKind, defineModelCall},
    ITotals::{self as totals, Exchange, Meter, Quality, Register, Tariff, Total, TotalTerms},
};

const KEY: Key = Key { kind: IThings::KeyType::Ed25519, seed: 10 };
const PROGRAM: &str =
    r#"{"time":{"path":"$.ts","format":"unix-s"},"observations":[{"property":"urn:n4","value":"$.n"}]}"#;

pub(in crate::replay::script) fn record(chain: &mut Recorder) {
    let stream = Stream::register(chain, 90, true, B256::ZERO).name;
    let mapping = counter_mapping(chain);
    let thing = chain.get(OWNER, keyed_registration(chain, "urn:metered", KEY));
    let meter = Meter { device: thing, keyType: KEY.kind, key: KEY.public() };
    let start = chain.now - 290;
    let tariff = tariff_from(start, [7, -2, 3]);
    invalid_definitions(chain, &tariff);
    let public = TotalTerms {
        supplier: OWNER.address(),
        customer: OTHER.address(),
        arbiter: ADMIN.address(),
        thing,
        mappingId: mapping,
        tariff: chain.get(OTHER, totals::defineTariffCall { tariff }),
        meters: chain.get(OTHER, totals::defineMetersCall { meters: vec![meter.clone()] }),
        graceSeconds: 20,
        responseSeconds: 3_600,
    };
    invalid_terms(chain, &public);
    let meters = chain.get(OTHER, totals::defineMetersCall { meters: [word(1), word(2)].map(Meter::unsigned).into() });
    let terms = TotalTerms { thing: stream, meters, ..public.clone() };
    chain.send(OTHER, totals::createTotalCall { terms }).gives("TotalFault.Reader");
    let [measurement, stated] = [thing, stream].map(|thing| {
        let measurement = chain.get(OTHER, totals::createTotalCall { terms: TotalTerms { thing, ..public.clone() } });
        chain.send(OWNER, approveMeasurementCall { measurement });
        measurement
    });
    chain.send(OTHER, confirmMeasurementCall { measurement: stated }).value(ETHER);
    // These have a rollover, a spike, a gap across a boundary, an exchange, and nothing at the end.
    for (second, value) in [(80, 20), (0, 980), (20, 990), (40, 999), (60, 10), (70, 700), (250, 15), (120, 50)] {
        let payload = format!(r#"{{"ts":{},"n":{value}}}"#, start + second);
        let unsigned = IThings::Message { sequence: second + 1, ..message(chain, thing, mapping, &payload) };
        chain.send(OUTSIDER, IThings::publishCall { message: signed(chain, KEY, unsigned) });
    }
    let exchange = Exchange { meter: 0, time: start + 200, successor: meter, last: vec![60], first: vec![5] };
    invalid_exchanges(chain, stated, &exchange);
    let declare = totals::declareExchangeCall { measurement, exchange };
    chain.send(OWNER, declare.clone()).gives("NotAuthorized");
    chain.send(OTHER, declare.clone());
    let read = |measurement| totals::totalsOfCall { measurement, first: 0, count: 9 };
    chain.send(OTHER, read(measurement)).gives("WrongStage");
    let open = |seconds: usize| totals::openCorrectionsCall { measurement, correctionSeconds: seconds as u32 };
    chain.send(OTHER, open(5)).gives("WrongStage");
    run(chain, 700);
    chain.send(OWNER, open(5)).gives("NotAuthorized");
    chain.send(OTHER, open(2_592_001)).gives("Limit.ResponseSeconds");
    chain.send(OTHER, open(5));
    run(chain, 40);
    chain.send(OTHER, declare).gives("WrongStage");
    let expected = vec![Total { amount: 7 * 50 - 2 * 30 + 3 * 15, quality: Quality::Doubtful }];
    assert_eq!(chain.get(OTHER, read(measurement)), expected);
    assert_eq!(chain.get(OWNER, totals::reportTotalsCall { measurement, first: 0, count: 9 }), expected);
    chain.send(OTHER, outcomeOfCall { measurement }).gives("TotalFault.Kind");
    let state = |totals| totals::submitTotalsCall { measurement: stated, totals };
    chain.send(OWNER, state(Vec::new())).gives("MeasurementFault.Statement");
    for party in [OWNER, OTHER] {
        chain.send(party, state(expected.clone()));
    }
    assert_eq!(chain.get(OTHER, read(stated)), expected);
    chain.send(OTHER, totals::statedTotalsOfCall { measurement: stated, role: totals::Role::Customer });
    chain.send(OTHER, totals::tariffOfCall { id: public.tariff });
    chain.send(OTHER, totals::metersOfCall { id: public.meters });
    chain.send(OTHER, totals::exchangesOfCall { measurement });
    assert_eq!(chain.get(OTHER, totals::totalTermsOfCall { measurement }), public);
}

fn counter_mapping(chain: &mut Recorder) -> B256 {
    let properties = vec![property("urn:n4", ValueKind::Counter)];
    let model = define_model(chain, defineModelCall { iri: "urn:counter".into(), properties });
    define_mapping(chain, model, Format::Json, PROGRAM)
}

fn tariff_from(start: u64, weights: [i64; 3]) -> Tariff {
    let register = Register {
        property: keccak256("urn:n4"),
        maxPerHour: 3_600,
        resolution: 1,
        modulus: 1_000,
        fallbackMin: 360,
        fallbackMax: 720,
        weights: weights.into(),
    };
    let boundaries = (0..4).map(|window| start + 100 * window).collect();
    Tariff { boundaries, maxGapSeconds: 30, registers: vec![register] }
}

/// Records the totals and the counts of a public fleet, a measurement of an instance, and a ruling on a private fleet.
pub(in crate::replay::script) fn record_fleet_totals(chain: &mut Recorder) {
    let stream = Stream::register(chain, 91, true, B256::ZERO).name;
    chain.send(OWNER, reader(stream, RETAILER, B256::ZERO));
    let (mapping, fleet, start) = (counter_mapping(chain), fleet(chain, "urn:flat:{{N}}"), chain.now - 290);
    let mut devices = chain.get(OWNER, enrollment(fleet, &["a", "b", "c", "d", "e", "f"]));
    chain.send(OWNER, countReadingsCall { thing: fleet });
    devices.extend(chain.get(OWNER, enrollment(fleet, &["g", "h", "i", "j", "k", "l"])));
    let mut list: Vec<_> = devices.iter().copied().map(Meter::unsigned).collect();
    for meter in list.iter_mut().step_by(2) {
        (meter.keyType, meter.key) = (KEY.kind, KEY.public());
        chain.send(OWNER, IThings::rotateKeyCall { thing: meter.device, keyType: KEY.kind, key: KEY.public() });
    }
    let measured = measurements::start(chain, &measurements::unsigned_terms(devices[1], mapping, start));
    chain.send(OWNER, IThings::retireCall { thing: fleet }).gives("UnderMeasurement");
    let meters = chain.get(OTHER, totals::defineMetersCall { meters: list[..11].to_vec() });
    let [first, second, stated] =
        [(fleet, [7, -2, 3]), (fleet, [-5, 4, -1]), (stream, [1; 3])].map(|(thing, weights)| {
            let terms = TotalTerms {
                supplier: OWNER.address(),
                customer: OTHER.address(),
                arbiter: ADMIN.address(),
                thing,
                mappingId: mapping,
                tariff: chain.get(OTHER, totals::defineTariffCall { tariff: tariff_from(start, weights) }),
                meters,
                graceSeconds: 100,
                responseSeconds: 3_600,
            };
            let measurement = chain.get(OTHER, totals::createTotalCall { terms });
            chain.send(OWNER, approveMeasurementCall { measurement });
            measurement
        });
    chain.send(OTHER, confirmMeasurementCall { measurement: stated }).value(ETHER);
    let exchange =
        Exchange { meter: 0, time: start + 150, successor: list[11].clone(), last: vec![10], first: vec![990] };
    chain.send(OTHER, totals::declareExchangeCall { measurement: first, exchange });
    run(chain, 50);
    for meter in &list {
        publish_history(chain, meter, mapping, start);
    }
    // The total of a fleet does not lock its instances, and one that is enrolled again is still counted.
    chain.send(OWNER, IThings::retireCall { thing: devices[11] });
    chain.send(OWNER, enrollment(fleet, &["l"]));
    run(chain, 200);
    for (actor, amount) in [(OWNER, 3), (OTHER, 1), (ADMIN, 2)] {
        let totals = vec![Total { amount, quality: Quality::Measured }; 11];
        chain.send(actor, totals::submitTotalsCall { measurement: stated, totals });
    }
    for measurement in [first, second, stated] {
        chain.send(OTHER, totals::reportTotalsCall { measurement, first: 0, count: 4 });
        chain.send(OTHER, totals::reportTotalsCall { measurement, first: 4, count: 99 });
    }
    chain.send(OTHER, outcomeOfCall { measurement: measured });
    chain.send(OWNER, IThings::retireCall { thing: fleet });
}

/// Publishes pseudorandom readings around a period, out of order and with gaps, zeros, spikes and a rollover.
fn publish_history(chain: &mut Recorder, meter: &Meter, mapping: B256, start: u64) {
    let (mut time, mut count, mut messages) = (start - 31, 900, Vec::new());
    while time <= start + 330 {
        let value = match chain.random.below(12) {
            0 => 0,
            1 => chain.random.below(1_100),
            _ => count % 1_000,
        };
        let payload = format!(r#"{{"ts":{time},"n":{value}}}"#);
        let unsigned = IThings::Message { sequence: time, ..message(chain, meter.device, mapping, &payload) };
        let message = if meter.key.is_empty() { unsigned } else { signed(chain, KEY, unsigned) };
        let position = chain.random.below(messages.len() + 1);
        messages.insert(position, message);
        let seconds: usize = chain.random.pick(&[1, 10, 10, 20, 30, 31, 60]);
        time += seconds as u64;
        count += chain.random.below(seconds + 4);
    }
    chain.send(GATEWAY, IThings::publishBatchCall { messages }).gives("Observed");
}

fn invalid_definitions(chain: &mut Recorder, valid: &Tariff) {
    let with = |change: &dyn Fn(&mut Tariff)| {
        let mut tariff = valid.clone();
        change(&mut tariff);
        totals::defineTariffCall { tariff }
    };
    let faults: [(&str, &dyn Fn(&mut Tariff)); 6] = [
        ("TotalFault.Boundaries", &|tariff| tariff.boundaries[1] = tariff.boundaries[0]),
        ("TotalFault.Boundaries", &|tariff| tariff.maxGapSeconds = 0),
        ("TotalFault.Weights", &|tariff| tariff.registers[0].weights.push(1)),
        ("TotalFault.Weights", &|tariff| tariff.registers.extend_from_within(..)),
        ("TotalFault.Rates", &|tariff| tariff.registers[0].fallbackMax = 3_601),
        ("TotalFault.Modulus", &|tariff| tariff.registers[0].modulus = 102),
    ];
    for (fault, change) in faults {
        chain.send(OTHER, with(change)).gives(fault);
    }
    chain.limit(OTHER, "Limit.Registers", 4, |count| {
        let register = |index| Register { property: word(index), ..valid.registers[0].clone() };
        with(&|tariff| tariff.registers = (0..count).map(register).collect())
    });
    chain.limit(OTHER, "Limit.Weights", 1_536, |count| {
        with(&|tariff| {
            (tariff.boundaries, tariff.registers[0].weights) = ((99..).take(count + 1).collect(), vec![0; count])
        })
    });
    let meters = |devices: Vec<usize>| totals::defineMetersCall {
        meters: devices.into_iter().map(|device| Meter::unsigned(word(device))).collect(),
    };
    for devices in [vec![], vec![1, 1]] {
        chain.send(OTHER, meters(devices)).gives("TotalFault.Meters");
    }
    chain.send(OTHER, meters(vec![1]));
    chain.limit(OTHER, "Limit.Meters", 250, |count| meters((1..=count).collect()));
}

fn invalid_terms(chain: &mut Recorder, valid: &TotalTerms) {
    let other_key = Meter { device: valid.thing, keyType: KEY.kind, key: Key { seed: 11, ..KEY }.public() };
    let [other_key, other_device] = [other_key, Meter::unsigned(word(1))]
        .map(|meter| chain.get(OTHER, totals::defineMetersCall { meters: vec![meter] }));
    for (fault, terms) in [
        ("TotalFault.Undefined", TotalTerms { tariff: valid.meters, ..valid.clone() }),
        ("TotalFault.Counter", TotalTerms { mappingId: Telemetry::define(chain).mapping, ..valid.clone() }),
        ("TotalFault.Device", TotalTerms { meters: other_device, ..valid.clone() }),
        ("MeasurementFault.Key", TotalTerms { meters: other_key, ..valid.clone() }),
    ] {
        chain.send(OTHER, totals::createTotalCall { terms }).gives(fault);
    }
}

fn invalid_exchanges(chain: &mut Recorder, measurement: u64, valid: &Exchange) {
    let at = |time: usize| totals::declareExchangeCall {
        measurement,
        exchange: Exchange { time: time as u64, ..valid.clone() },
    };
    for time in 1..32 {
        chain.send(OTHER, at(time));
    }
    for (fault, exchange) in [
        ("TotalFault.Exchange", at(31).exchange),
        ("TotalFault.Exchange", Exchange { time: chain.now + 60, ..valid.clone() }),
        ("TotalFault.Exchange", Exchange { meter: 1, ..valid.clone() }),
        ("TotalFault.Exchange", Exchange { first: Vec::new(), ..valid.clone() }),
        ("TotalFault.Device", Exchange { successor: Meter::unsigned(word(1)), ..valid.clone() }),
    ] {
        chain.send(OTHER, totals::declareExchangeCall { measurement, exchange }).gives(fault);
    }
    chain.send(OTHER, at(32));
    chain.send(OTHER, at(33)).gives("Limit.Exchanges");
}
