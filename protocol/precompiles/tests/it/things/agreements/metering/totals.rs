//! The terms, exchanges and sources of totals.
use super::*;
use alloy_primitives::Bytes;
use pervade_contracts::{
    IPrecompile::{Limit, LimitExceeded},
    ITotals::TotalFault,
    Rules,
};
use pervade_precompiles::things::measurements::{Risk, risk};

/// Returns a tariff whose total is the increase of the first register.
fn flat() -> Tariff {
    short_tariff([[1, 0]; 3])
}

fn invalid(fault: TotalFault) -> Result<(), Failure> {
    reverted(ITotals::InvalidTotal { fault })
}

/// Proposes a total whose creator is the customer.
fn propose(trip: &mut Trip, tariff: Tariff, meters: Vec<Meter>) -> Result<(), Failure> {
    let terms = TotalTerms {
        supplier: SUPPLIER,
        customer: CUSTOMER,
        arbiter: ARBITER,
        thing: trip.terms.thing,
        mappingId: trip.terms.mappingId,
        tariff: send(&mut trip.harness, CUSTOMER, &ITotals::defineTariffCall { tariff })?,
        meters: send(&mut trip.harness, CUSTOMER, &ITotals::defineMetersCall { meters }).unwrap(),
        graceSeconds: 20,
        responseSeconds: 20,
    };
    trip.things(CUSTOMER, &ITotals::createTotalCall { terms })
}

/// Returns three devices with an approved total for the first `meters` of them.
fn approved(visibility: Visibility, meters: usize) -> Community {
    let mut community = Community::new(visibility, 3);
    propose(&mut community.trip, flat(), community.meters[..meters].to_vec()).unwrap();
    community.trip.things(SUPPLIER, &abi::approveMeasurementCall { measurement: 1 }).unwrap();
    community
}

fn declare(community: &mut Community, meter: u32, time: u64, successor: usize) -> Result<(), Failure> {
    let successor = community.meters[successor].clone();
    let exchange = Exchange { meter, time, successor, last: vec![0; 2], first: vec![0; 2] };
    community.trip.things(CUSTOMER, &ITotals::declareExchangeCall { measurement: 1, exchange })
}

fn final_total(trip: &mut Trip) -> Total {
    trip.run_to(Stage::Final);
    send(&mut trip.harness, CUSTOMER, &ITotals::totalsOfCall { measurement: 1, first: 0, count: 1 }).unwrap().remove(0)
}

#[test]
fn a_tariff_needs_registers_that_can_advance_and_are_counters_of_the_model() {
    let Community { mut trip, meters, .. } = Community::new(Public, 1);
    let rated = |most| Register { maxPerHour: most, fallbackMax: 0, ..flat().registers.remove(0) };
    for (registers, expected) in [
        (vec![rated(1)], Ok(())),
        (vec![], invalid(TotalFault::Weights)),
        (vec![rated(0)], invalid(TotalFault::Rates)),
        (vec![rated(1), Register { property: keccak256("urn:t"), ..rated(1) }], invalid(TotalFault::Counter)),
    ] {
        assert_eq!(propose(&mut trip, Tariff { registers, ..flat() }, meters.clone()), expected);
    }
}

#[test]
fn a_meter_of_a_public_fleet_is_one_of_its_enrolled_instances() {
    let Community { mut trip, meters, .. } = Community::new(Public, 1);
    let retired = meters[0].device;
    propose(&mut trip, flat(), meters).unwrap();
    trip.things(SUPPLIER, &IThings::retireCall { thing: retired }).unwrap();
    for device in [retired, trip.tracker.thing(), trip.terms.thing] {
        assert_eq!(propose(&mut trip, flat(), vec![Meter::unsigned(device)]), invalid(TotalFault::Device));
    }
}

#[test]
fn a_meter_of_a_private_fleet_has_a_tag_of_its_own() {
    let mut trip = Community::new(Private, 1).trip;
    for device in [B256::ZERO, trip.terms.thing] {
        assert_eq!(propose(&mut trip, flat(), vec![Meter::unsigned(device)]), invalid(TotalFault::Device));
    }
}

#[test]
fn a_single_thing_is_its_own_meter() {
    for visibility in [Public, Private] {
        let mut trip = Trip::new(visibility);
        trip.use_mapping(&counter_model(), MAPPING);
        for (device, expected) in [(trip.terms.thing, Ok(())), (B256::repeat_byte(1), invalid(TotalFault::Device))] {
            assert_eq!(propose(&mut trip, flat(), vec![Meter::unsigned(device)]), expected, "{visibility:?}");
        }
    }
}

#[test]
fn a_pinned_key_has_the_registered_type() {
    use pervade_contracts::IThings::KeyType::{P256, Secp256k1};
    let Community { mut trip, meters, .. } = Community::new(Public, 1);
    // Both curves have a point with x = 6.
    let (device, key) = (meters[0].device, Bytes::from([&[2_u8][..], &[0; 31][..], &[6][..]].concat()));
    trip.things(SUPPLIER, &IThings::rotateKeyCall { thing: device, keyType: Secp256k1, key: key.clone() }).unwrap();
    let results = [Secp256k1, P256]
        .map(|kind| propose(&mut trip, flat(), vec![Meter { device, keyType: kind, key: key.clone() }]));
    assert_eq!(results, [Ok(()), reverted(abi::InvalidMeasurement { fault: abi::MeasurementFault::Key })]);
}

#[test]
fn each_meter_has_its_own_order_of_exchanges_and_its_own_devices() {
    let mut community = approved(Public, 2);
    for (meter, time, successor, expected) in [
        (0, START - 1, 2, Ok(())),
        (0, START - 1, 2, invalid(TotalFault::Exchange)),
        (0, START + 1, 2, invalid(TotalFault::Exchange)),
        (0, START, 0, Ok(())),
        (1, START - 1, 0, invalid(TotalFault::Meters)),
        (1, START - 1, 2, invalid(TotalFault::Meters)),
        (1, START - 1, 1, Ok(())),
    ] {
        assert_eq!(declare(&mut community, meter, time, successor), expected, "{meter}, {time}, {successor}");
    }
}

#[test]
fn only_the_sole_meter_of_a_private_fleet_must_keep_its_device() {
    let results = [(Public, 1), (Private, 2), (Private, 1)]
        .map(|(visibility, meters)| declare(&mut approved(visibility, meters), 0, START, 2));
    assert_eq!(results, [Ok(()), Ok(()), invalid(TotalFault::Device)]);
}

#[test]
fn a_device_cannot_report_the_readings_of_another() {
    const NAMING: &str = r#"{"observations": [
        {"property": "urn:import", "subject": "$.of", "value": "$.n", "unit": "W.h"},
        {"property": "urn:export", "subject": "$.of", "value": "$.n", "unit": "W.h"}]}"#;
    for (reporter, amount, quality) in [(0_usize, 100, Quality::Measured), (1, 0, Quality::Doubtful)] {
        let Community { mut trip, meters, .. } = Community::new(Public, 2);
        trip.use_mapping(&ISemantics::defineModelCall { iri: "urn:named".into(), ..counter_model() }, NAMING);
        let messages = [(BEGIN, 10), (END, 110)].map(|(time, value)| Message {
            thing: meters[reporter].device,
            sequence: 0,
            observedAtMs: time * 1_000,
            mappingId: trip.terms.mappingId,
            payload: format!(r#"{{"of":"{}","n":{value}}}"#, meters[0].device).into_bytes().into(),
            signature: Bytes::new(),
        });
        propose(&mut trip, flat(), meters).unwrap();
        trip.things(SUPPLIER, &abi::approveMeasurementCall { measurement: 1 }).unwrap();
        trip.run_to(Stage::Grace);
        for message in messages {
            trip.things(RELAYER, &IThings::publishCall { message }).unwrap();
        }
        assert_eq!(final_total(&mut trip), Total { amount, quality });
    }
}

#[test]
fn a_device_that_succeeds_itself_pays_for_each_reading_once() {
    let [reset, replaced] = [0, 1].map(|successor| {
        let mut community = approved(Public, 1);
        community.trip.block(BEGIN - START);
        declare(&mut community, 0, BEGIN, successor).unwrap();
        community.submit(&[Sample { device: 0, time: BEGIN, values: [1; 2] }]);
        community.trip.harness.gas_used
    });
    assert_eq!(reset, replaced);
}

#[test]
fn a_total_pays_only_for_the_windows_in_which_a_source_has_served() {
    let [before, at_boundary, after] = [39, 40, 41].map(|second: u64| {
        let mut community = approved(Public, 1);
        community.trip.run_to(Stage::Grace);
        community.submit(&[BEGIN + 50, BEGIN + 60].map(|time| Sample { device: 0, time, values: [1; 2] }));
        declare(&mut community, 0, BEGIN + second, 1).unwrap();
        final_total(&mut community.trip);
        community.trip.harness.gas_used
    });
    assert!(before == at_boundary && at_boundary < after, "{before}, {at_boundary}, {after}");
}

#[test]
fn limits_the_time_for_corrections() {
    let (mut trip, most) = (approved(Public, 1).trip, Rules::LATEST.limits.response_seconds_max);
    trip.run_to(Stage::Final);
    let open =
        |seconds| trip.things(CUSTOMER, &ITotals::openCorrectionsCall { measurement: 1, correctionSeconds: seconds });
    let exceeded = LimitExceeded { limit: Limit::ResponseSeconds, maximum: U256::from(most) };
    assert_eq!([most + 1, most].map(open), [reverted(exceeded), Ok(())]);
}

#[test]
fn the_first_reading_is_overdue_at_two_gaps_and_the_first_batch_after_three() {
    let gap = u64::from(flat().maxGapSeconds);
    for (visibility, overdue) in [(Public, BEGIN + 2 * gap), (Private, BEGIN + 3 * gap + 1)] {
        let mut trip = approved(visibility, 1).trip;
        let risks = [overdue - 1, overdue].map(|time| {
            trip.block(time - trip.now());
            trip.harness.as_protocol(THINGS_ADDRESS, |frame| risk(frame, 1, 1)).unwrap()
        });
        assert_eq!(risks, [Risk::Calm, Risk::Readings], "{visibility:?}");
    }
}
