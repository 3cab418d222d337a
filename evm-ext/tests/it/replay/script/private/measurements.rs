//! Measurements of a public and a private device, and the clock of their deadlines.
use super::*;
use pervade_contracts::IMeasurements::*;

const KEY: Key = Key { kind: IThings::KeyType::Ed25519, seed: 9 };

pub(in crate::replay::script) fn record(chain: &mut Recorder) {
    let mapping = Telemetry::define(chain).mapping;
    let stream = Stream::register(chain, 80, true, mapping).name;
    let thing = chain.get(OWNER, keyed_registration(chain, "urn:measured", KEY));
    chain.send(OTHER, countReadingsCall { thing }).gives("NotAuthorized");
    chain.send(OWNER, countReadingsCall { thing: stream }).gives("IsPrivate");
    chain.send(OWNER, countReadingsCall { thing });
    // The last segment has ended with a halt.
    run(chain, 600);
    chain.block();
    let public = MeasurementTerms {
        supplier: OWNER.address(),
        customer: OTHER.address(),
        arbiter: ADMIN.address(),
        thing,
        keyType: KEY.kind,
        key: KEY.public(),
        mappingId: mapping,
        destination: vec![triggers::position(600_000_000, 100_000_000)],
        radiusMeters: 100,
        startTime: chain.now - 590,
        endTime: chain.now + 10,
        interval: 60,
        graceSeconds: 20,
        responseSeconds: 10,
        ..MeasurementTerms::at_most(keccak256("urn:n4"), int(8))
    };
    let private = MeasurementTerms { thing: stream, device: word(1), ..public.clone() };
    invalid_terms(chain, &private);
    let stated = [(); 3].map(|()| start(chain, &private));
    chain.send(OWNER, confirmMeasurementCall { measurement: stated[0] }).gives("NotAuthorized");
    for measurement in stated {
        chain.send(OTHER, confirmMeasurementCall { measurement }).value(ETHER);
    }
    chain.send(OWNER, IThings::retireCall { thing: stream }).gives("UnderMeasurement");
    trip(chain, &public);
    statements(chain, stated);
}

/// Records what becomes of the deposit and the hold of a private measurement, and then a chain whose blocks are late.
pub(in crate::replay::script) fn record_deadlines(chain: &mut Recorder) {
    let mapping = Telemetry::define(chain).mapping;
    let mut batches = Stream::register(chain, 100, false, mapping);
    let stream = batches.name;
    let terms = unsigned_terms(stream, mapping, chain.now);
    let [unconfirmed, canceled, contested] = [(); 3].map(|()| start(chain, &terms));
    chain.send(OTHER, confirmMeasurementCall { measurement: canceled }).gives("Underfunded");
    for measurement in [canceled, contested] {
        chain.send(OTHER, confirmMeasurementCall { measurement }).value(ETHER);
    }
    chain.send(OTHER, cancelMeasurementCall { measurement: canceled });
    let challenge = challengeCall { stream, batch: batches.commit(chain, &[(stream, "{}")]), device: B256::ZERO };
    chain.send(OTHER, challenge.clone());
    chain.send(ADMIN, challenge.clone()).gives("NotReader");
    let erasure = chain.get(OWNER, eraseCall { stream, device: stream, firstDay: 0, lastDay: u32::MAX }).erasure;
    run(chain, 600);
    chain.send(OWNER, completeErasureCall { stream, erasure }).gives("UnderMeasurement");
    assert_eq!(chain.get(OTHER, progressOfCall { measurement: unconfirmed }).stage, Stage::Canceled);
    let state = |gap| submitStatementCall {
        measurement: contested,
        statement: Outcome { gapSeconds: gap, ..Outcome::default() },
    };
    chain.send(OWNER, state(0));
    chain.send(OTHER, state(10));
    chain.send(ADMIN, challenge);
    // The arbiter is paid once, although the dispute has ended.
    chain.send(OTHER, cancelMeasurementCall { measurement: contested });
    chain.send(ADMIN, state(0));
    chain.send(ADMIN, state(0)).gives("WrongStage");
    chain.send(OWNER, completeErasureCall { stream, erasure });
    // A block is due after 5 seconds. Once the recoveries are used up, a halt must be twice as long.
    for (blocks, seconds) in [(2, 14), (10, 15), (2, 24), (10, 25), (1, 45), (20, 15)] {
        (0..blocks).for_each(|_| chain.wait(seconds));
    }
}

/// Returns the terms for five minutes of a device without a key.
pub(super) fn unsigned_terms(thing: B256, mapping: B256, start_time: u64) -> MeasurementTerms {
    MeasurementTerms {
        supplier: OWNER.address(),
        customer: OTHER.address(),
        arbiter: ADMIN.address(),
        thing,
        mappingId: mapping,
        startTime: start_time,
        endTime: start_time + 300,
        interval: 10,
        graceSeconds: 100,
        responseSeconds: 3_600,
        ..MeasurementTerms::at_most(keccak256("urn:n4"), int(500))
    }
}

#[track_caller]
pub(super) fn start(chain: &mut Recorder, terms: &MeasurementTerms) -> u64 {
    let measurement = chain.get(OTHER, createMeasurementCall { terms: terms.clone() });
    chain.send(OWNER, approveMeasurementCall { measurement });
    measurement
}

fn invalid_terms(chain: &mut Recorder, valid: &MeasurementTerms) {
    let with = |change: &dyn Fn(&mut MeasurementTerms)| {
        let mut terms = valid.clone();
        change(&mut terms);
        createMeasurementCall { terms }
    };
    let faults: [(&str, &dyn Fn(&mut MeasurementTerms)); 12] = [
        ("MeasurementFault.Parties", &|terms| terms.customer = terms.supplier),
        ("MeasurementFault.Members", &|terms| terms.arbiter = terms.supplier),
        ("MeasurementFault.Members", &|terms| terms.arbiter = OUTSIDER.address()),
        ("MeasurementFault.Device", &|terms| terms.device = B256::ZERO),
        ("MeasurementFault.Property", &|terms| terms.property = keccak256("urn:s")),
        ("MeasurementFault.Period", &|terms| terms.endTime += 1),
        ("MeasurementFault.Period", &|terms| terms.endTime -= 60),
        ("MeasurementFault.Period", &|terms| terms.interval = 0),
        ("MeasurementFault.Destination", &|terms| terms.radiusMeters = 0),
        ("MeasurementFault.Key", &|terms| terms.keyType = IThings::KeyType::None),
        ("MeasurementFault.Deadlines", &|terms| terms.responseSeconds = 0),
        ("MeasurementFault.Deadlines", &|terms| terms.destination.clear()),
    ];
    for (fault, change) in faults {
        chain.send(OTHER, with(change)).gives(fault);
    }
    chain.limit(OTHER, "Limit.MeasuredSlots", 2_048, |slots| {
        with(&|terms| terms.endTime = terms.startTime + 60 * slots as u64)
    });
    chain
        .limit(OTHER, "Limit.ResponseSeconds", 2_592_000, |seconds| with(&|terms| terms.graceSeconds = seconds as u32));
    chain.send(OTHER, termsOfCall { measurement: 0 }).gives("UnknownMeasurement");
}

/// Records an arrival, a halt that is longer than the grace period, and then a backlog with a hole.
fn trip(chain: &mut Recorder, terms: &MeasurementTerms) {
    let [measurement, ..] = [(); 8].map(|()| start(chain, terms));
    let extra = chain.get(OTHER, createMeasurementCall { terms: terms.clone() });
    chain.send(OTHER, approveMeasurementCall { measurement: extra }).gives("NotAuthorized");
    chain.send(OWNER, approveMeasurementCall { measurement: extra }).gives("Limit.Measurements");
    chain.send(OWNER, cancelMeasurementCall { measurement }).gives("NotAuthorized");
    chain.send(OTHER, cancelMeasurementCall { measurement: extra - 1 });
    chain.send(OWNER, IThings::retireCall { thing: terms.thing }).gives("UnderMeasurement");
    let publish = |chain: &mut Recorder, index: u64, value: u8, latitude: u8| {
        let payload = format!(r#"{{"ts":{},"n":{value},"lat":{latitude},"lon":10}}"#, terms.lead_time() + 60 * index);
        let unsigned =
            IThings::Message { sequence: 254 + index, ..message(chain, terms.thing, terms.mappingId, &payload) };
        chain.send(OUTSIDER, IThings::publishCall { message: signed(chain, KEY, unsigned) });
    };
    publish(chain, 8, 4, 60);
    chain.wait(45);
    chain.blocks(2);
    for (index, value) in [(0, 4), (1, 4), (2, 12), (3, 4), (4, 4), (6, 4), (7, 4)] {
        publish(chain, index, value, 59);
    }
    run(chain, 60);
    chain.block();
    assert_eq!(chain.get(OTHER, progressOfCall { measurement }).stage, Stage::Final);
    let expected = Outcome { exposedSeconds: 60, gapSeconds: 180, arrivalTime: terms.startTime + 420 };
    assert_eq!(chain.get(OTHER, outcomeOfCall { measurement }), expected);
    chain.send(OTHER, termsOfCall { measurement });
    chain.send(OWNER, IThings::retireCall { thing: terms.thing });
}

fn statements(chain: &mut Recorder, [agreed, contested, ignored]: [u64; 3]) {
    let state = |measurement, gap| submitStatementCall {
        measurement,
        statement: Outcome { gapSeconds: gap, ..Outcome::default() },
    };
    chain.send(ADMIN, state(agreed, 0)).gives("WrongStage");
    chain.limit(OWNER, "MeasurementFault.Statement", 600, |gap| state(agreed, gap as u64));
    chain.send(OWNER, state(agreed, 0)).gives("AlreadyStated");
    chain.send(OTHER, state(agreed, 600));
    for (actor, gap) in [(OWNER, 0), (OTHER, 120), (ADMIN, 60)] {
        chain.send(actor, state(contested, gap));
    }
    run(chain, 20);
    chain.block();
    assert_eq!(chain.get(OTHER, progressOfCall { measurement: ignored }).stage, Stage::Ruling);
    chain.send(ADMIN, state(ignored, 180));
    let gaps =
        [agreed, contested, ignored].map(|measurement| chain.get(OTHER, outcomeOfCall { measurement }).gapSeconds);
    assert_eq!(gaps, [600, 60, 180]);
}
