//! The terms that a measurement accepts.
use super::*;
use alloy_primitives::Bytes;
use pervade_contracts::{IMeasurements::MeasurementFault as Fault, Rules};

/// Proposes each of the terms, which must have the given fault or be accepted.
#[track_caller]
fn assert_faults(trip: &mut Trip, cases: impl IntoIterator<Item = (MeasurementTerms, Option<Fault>)>) {
    for (index, (terms, fault)) in cases.into_iter().enumerate() {
        let result = trip.things(CUSTOMER, &abi::createMeasurementCall { terms });
        assert_eq!(result, fault.map_or(Ok(()), |fault| reverted(abi::InvalidMeasurement { fault })), "case {index}");
    }
}

/// Returns the vertices of a convex polygon. A single one is the center of a circle.
fn area(vertices: u64) -> Vec<I256> {
    (0..vertices).map(|index| I256::from_raw(U256::from_limbs([index, 0, index * index, 0]))).collect()
}

#[test]
fn the_parties_are_two_different_nonzero_accounts() {
    let mut trip = Trip::new(Public);
    let cases =
        [(Address::ZERO, CUSTOMER), (SUPPLIER, Address::ZERO), (SUPPLIER, SUPPLIER)].map(|(supplier, customer)| {
            (MeasurementTerms { supplier, customer, ..trip.terms.clone() }, Some(Fault::Parties))
        });
    assert_faults(&mut trip, cases);
}

#[test]
fn the_period_has_whole_slots_and_one_before_it_and_ends_in_the_future() {
    let mut trip = Trip::new(Public);
    let keyless = MeasurementTerms { key: Bytes::new(), ..trip.terms.clone() };
    let period = |start, end, interval: u64| MeasurementTerms {
        startTime: start,
        endTime: end,
        interval: interval as u32,
        ..keyless.clone()
    };
    let latest = Rules::LATEST.limits.trigger_seconds_max;
    for (valid, invalid) in [
        (period(BEGIN, BEGIN + 7, 7), period(BEGIN, BEGIN, 7)),
        (period(BEGIN, BEGIN + 14, 7), period(BEGIN, BEGIN + 15, 7)),
        (period(START - 6, START + 1, 7), period(START - 7, START, 7)),
        (period(latest - 7, latest, 7), period(latest - 6, latest + 1, 7)),
        (period(START, 2 * START, START), period(START - 1, 2 * START - 1, START)),
    ] {
        assert_faults(&mut trip, [(valid, None), (invalid, Some(Fault::Period))]);
    }
}

#[test]
fn with_a_key_and_no_destination_the_grace_period_lasts_at_least_a_slot() {
    let mut trip = Trip::new(Public);
    let grace = |seconds: u64| MeasurementTerms { graceSeconds: seconds as u32, ..trip.terms.clone() };
    let cases = [
        (grace(SLOT), None),
        (grace(SLOT - 1), Some(Fault::Deadlines)),
        (MeasurementTerms { destination: area(1), ..grace(1) }, None),
        (MeasurementTerms { key: Bytes::new(), ..grace(1) }, None),
        (MeasurementTerms { key: Bytes::new(), ..grace(0) }, Some(Fault::Deadlines)),
    ];
    assert_faults(&mut trip, cases);
}

#[test]
fn a_destination_is_a_circle_or_a_polygon_within_the_limit() {
    let (mut trip, most, fault) =
        (Trip::new(Public), Rules::LATEST.limits.polygon_vertices_max, Some(Fault::Destination));
    let cases = [(1, None), (2, fault), (3, None), (most, None), (most + 1, fault)]
        .map(|(vertices, fault)| (MeasurementTerms { destination: area(vertices), ..trip.terms.clone() }, fault));
    assert_faults(&mut trip, cases);
}

#[test]
fn a_destination_needs_a_model_with_exactly_one_position() {
    let mut trip = Trip::new(Public);
    let kinds = [("urn:t", ValueKind::Number), ("urn:p", ValueKind::Position), ("urn:q", ValueKind::Position)];
    let properties = kinds.map(|(iri, kind)| ISemantics::Property {
        property: keccak256(iri),
        iri: iri.into(),
        kind,
        unit: String::new(),
        exponent: -7,
        minimum: I256::MIN,
        maximum: I256::MAX,
    });
    for (positions, fault) in [(0_usize, Some(Fault::Destination)), (1, None), (2, Some(Fault::Destination))] {
        let model = ISemantics::defineModelCall {
            iri: format!("urn:model:{positions}"),
            properties: properties[..=positions].to_vec(),
        };
        trip.use_mapping(&model, r#"{"observations": [{"property": "urn:t", "value": "$.t"}]}"#);
        let terms = MeasurementTerms { destination: area(1), ..trip.terms.clone() };
        assert_faults(&mut trip, [(terms, fault)]);
    }
}

#[test]
fn only_a_private_fleet_needs_the_tag_of_a_device() {
    let (mut trip, tag, fault) = (Trip::new(Private), B256::repeat_byte(1), Some(Fault::Device));
    let register = IPrivateStreams::registerPrivateCall {
        blindedId: tag,
        isFleet: true,
        definitionHash: tag,
        gateways: vec![RELAYER],
    };
    let (single, fleet) = (trip.terms.thing, send(&mut trip.harness, SUPPLIER, &register).unwrap());
    let cases = [(fleet, tag, None), (fleet, B256::ZERO, fault), (fleet, fleet, fault), (single, tag, fault)]
        .map(|(thing, device, fault)| (MeasurementTerms { thing, device, ..trip.terms.clone() }, fault));
    assert_faults(&mut trip, cases);
}
