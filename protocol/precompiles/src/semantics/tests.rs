//! Tests of the storage layout and of the costs. The ABI is tested on revm in `protocol/precompiles/tests`.
use super::{
    LATEST, PayloadDecoder, Semantics, errors,
    latest::{LatestKey, LatestValues},
    mappings, models, observations,
};
use crate::{
    PrecompileError,
    counting_host::CountingHost,
    memory_host::{MemoryHost, NOW},
    prices::words,
    slots::offset,
};
use alloy_primitives::{Address, B256, Bytes, I256, U256, keccak256};
use alloy_sol_types::{SolCall, SolError, SolValue};
use pervade_chainspec::{
    PervadeConfig,
    params::{GOVERNANCE_ADDRESS, SEMANTICS_ADDRESS},
};
use pervade_contracts::{
    IPrecompile::{Limit, LimitExceeded},
    ISemantics as abi, Rules,
};
use pervade_semantics::{Error, Observation, TimeSource, ValueKind};

const PROGRAM: &str = r#"{"observations":[{"property":"urn:text","value":"$.t"}]}"#;

/// Defines a model with three temperatures and a text.
fn define_model(host: &mut CountingHost) -> B256 {
    let property = |iri: &str, kind, unit: &str| {
        let minimum = I256::MIN;
        let maximum = I256::MAX;
        abi::Property {
            property: keccak256(iri),
            iri: iri.into(),
            kind,
            unit: unit.into(),
            exponent: 0,
            minimum,
            maximum,
        }
    };
    let mut properties = ["urn:a", "urn:b", "urn:c"].map(|iri| property(iri, abi::ValueKind::Number, "Cel")).to_vec();
    properties.push(property("urn:text", abi::ValueKind::Text, ""));
    host.run(|frame| models::define(frame, abi::defineModelCall { iri: "urn:model".into(), properties }))
}

fn load_decoder(host: &mut CountingHost, program: &str) -> PayloadDecoder {
    let model = define_model(host);
    let program = Bytes::copy_from_slice(program.as_bytes());
    let call = abi::defineMappingCall { model, format: abi::Format::Json, program };
    let id = host.run(|frame| mappings::define(frame, call));
    host.run(|frame| PayloadDecoder::load(frame, id))
}

fn text(length: usize) -> Observation {
    Observation {
        subject: B256::ZERO,
        property: keccak256("urn:text"),
        kind: ValueKind::Text,
        number: I256::ZERO,
        exponent: 0,
        data: vec![b'x'; length],
        unit: String::new(),
        time_ms: 0,
        time_source: TimeSource::Message,
    }
}

#[test]
fn new_model_is_charged_per_property_per_byte_of_a_unit_and_per_pair() {
    let mut host = CountingHost::new();
    let Rules { gas, work, .. } = Rules::LATEST;
    define_model(&mut host);
    let first = host.usage.gas;
    define_model(&mut host);
    assert_eq!(first - host.usage.gas, 4 * (work.step + gas.keccak_word) + 9 * work.unit_byte + 4 * 4);
}

#[test]
fn loading_a_mapping_is_charged_per_byte_of_its_program() {
    let mut host = CountingHost::new();
    let Rules { gas, work, .. } = Rules::LATEST;
    load_decoder(&mut host, PROGRAM);
    let short = host.usage.gas;
    load_decoder(&mut host, &PROGRAM.replace("$.t", &format!("$.{}", "t".repeat(33))));
    assert_eq!(host.usage.gas - short, 32 * work.compile_byte + gas.abi_word);
}

#[test]
fn conversion_is_charged_per_byte_of_both_units() {
    let call = abi::convertCall { number: I256::ZERO, exponent: 0, from: "Cel".into(), to: "K".into(), toExponent: -2 };
    let usage = CountingHost::new().measure(|frame| observations::convert(frame, call));
    assert_eq!(usage.gas, Rules::LATEST.gas.convert + 4 * Rules::LATEST.work.unit_byte);
}

#[test]
fn unit_of_work_costs_one_gas() {
    assert_eq!(CountingHost::new().measure(|frame| errors::metered(frame, |meter| meter.spend(7))).gas, 7);
}

#[test]
fn time_in_the_future_reports_the_tolerance_in_milliseconds() {
    let error = errors::revert(Error::TimeAhead { time_ms: 0, tolerance_seconds: 60 });
    let expected = LimitExceeded { limit: Limit::ClockSkewMs, maximum: U256::from(60_000) }.abi_encode();
    assert!(matches!(error, PrecompileError::Revert(revert) if revert.data == expected));
}

#[test]
fn latest_text_occupies_the_slot_for_its_length_and_clears_the_other() {
    let mut host = CountingHost::new();
    let decoder = load_decoder(&mut host, PROGRAM);
    let key = LatestKey { source: B256::ZERO, generation: 0, subject: B256::ZERO, model: B256::ZERO };
    let properties = decoder.compiled().model().properties();
    let values = host.run(|frame| LatestValues::at(frame, key, properties));
    let base = host.run(|frame| frame.mapping(LATEST, keccak256([0u8; 96])));
    // Each update also writes the page.
    for (length, stores) in [(0usize, 1usize), (32, 2), (33, 2), (31, 3), (0, 2)] {
        assert_eq!(
            host.measure(|frame| values.update(frame, &[&text(length)], 0, &mut Vec::new())).stores,
            stores,
            "{length}"
        );
        // The text is property 3, so its slots start at 128 + 2 * 3.
        let is_used = [134, 135].map(|at| !host.run(|frame| frame.load(SEMANTICS_ADDRESS, offset(base, at))).is_zero());
        assert_eq!(is_used, [(1..32).contains(&length), length >= 32], "{length}");
    }
}

#[test]
fn too_many_observations_are_refused_before_any_step_and_a_counter_at_its_step() {
    let mut host = CountingHost::new();
    let Rules { gas, work, mapping, .. } = Rules::LATEST;
    let decoder = load_decoder(&mut host, PROGRAM);
    let maximum = mapping.observations_max;
    for (kind, count, expected, steps) in [
        (abi::ValueKind::Text, maximum, Some(maximum), maximum as u64),
        (abi::ValueKind::Text, maximum + 1, None, 0),
        (abi::ValueKind::Counter, 1, None, 1),
    ] {
        let encoded = (vec![abi::Observation { kind, ..observations::to_abi(text(1)) }; count],).abi_encode_params();
        assert_eq!(host.run(|frame| decoder.decode(frame, &encoded)).map(|list| list.len()), expected);
        assert_eq!(host.usage.gas, words(encoded.len()) * gas.abi_word + steps * work.step, "{count}");
    }
}

#[test]
fn governance_can_change_the_bindings_of_any_contract() {
    let mut host = MemoryHost::new(PervadeConfig::new(Vec::new(), 30_000_000));
    let call = abi::unbindEventCall { emitter: Address::repeat_byte(1), topic0: B256::ZERO, deployment: Bytes::new() };
    for (caller, is_allowed) in [(GOVERNANCE_ADDRESS, true), (SEMANTICS_ADDRESS, false)] {
        assert_eq!(host.call(SEMANTICS_ADDRESS, &Semantics, caller, NOW, &call.abi_encode()).is_ok(), is_allowed);
    }
}
