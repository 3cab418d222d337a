//! Tests of the Semantics precompile.
use alloy_primitives::{Address, B256, Bytes, FixedBytes, I256, U256, keccak256};
use alloy_sol_types::{SolCall, SolError, SolEvent, SolValue};
use pervade_chainspec::{PervadeConfig, ValidatorConfig, params};
use pervade_contracts::{IPrecompile, ISemantics as abi};
use pervade_evm_ext::test_utils::{Failure, Harness, START, forwarder};
use pervade_precompiles::{Frame, Precompile, semantics::Semantics};

const SEMANTICS: Address = params::SEMANTICS_ADDRESS;
const AUTHOR: Address = Address::repeat_byte(0xa1);
const DEVICE: Address = Address::repeat_byte(0xde);
const OTHER: Address = Address::repeat_byte(0x57);
/// Contracts that forward their calldata to the precompile with DELEGATECALL and STATICCALL.
const DELEGATE: Address = Address::repeat_byte(0xd1);
const STATIC: Address = Address::repeat_byte(0xd2);
const TEMPERATURE: &str = "urn:temperature";
const SUBJECT: B256 = B256::repeat_byte(0x5b);

fn harness() -> Harness {
    let validator = ValidatorConfig { account: AUTHOR, public_key: Bytes::from(vec![2; 33]), power: 1 };
    let chain = PervadeConfig::new(vec![validator], params::GAS_LIMIT_DEFAULT);
    let own: &[(Address, &'static dyn Precompile)] = &[(SEMANTICS, &Semantics)];
    let delegate = forwarder(SEMANTICS, 0xf4);
    let fixed = forwarder(SEMANTICS, 0xfa);
    Harness::with_precompiles(chain, &[AUTHOR, DEVICE, OTHER], &[(DELEGATE, &delegate[..]), (STATIC, &fixed[..])], own)
}

fn property(iri: &str, unit: &str, exponent: i8, kind: abi::ValueKind) -> abi::Property {
    abi::Property {
        property: keccak256(iri),
        iri: iri.into(),
        kind,
        unit: unit.into(),
        exponent,
        minimum: I256::MIN,
        maximum: I256::MAX,
    }
}

fn model(chain: &mut Harness) -> B256 {
    let properties = vec![
        property(TEMPERATURE, "Cel", -2, abi::ValueKind::Number),
        property("urn:seal", "", 0, abi::ValueKind::Text),
    ];
    let call = abi::defineModelCall { iri: "urn:model".into(), properties };
    chain.send(AUTHOR, SEMANTICS, U256::ZERO, &call).unwrap()
}

fn mapping(chain: &mut Harness, format: abi::Format, program: &str) -> Result<B256, Failure> {
    let model = model(chain);
    let call = abi::defineMappingCall { model, format, program: program.as_bytes().to_vec().into() };
    chain.send(AUTHOR, SEMANTICS, U256::ZERO, &call)
}

const FAHRENHEIT: &str = r#"{"observations":[{"property":"urn:temperature","value":"$.f","unit":"[degF]"},{"property":"urn:seal","value":"$.seal"}]}"#;

fn record(chain: &mut Harness, from: Address, id: B256, payload: &str) -> Result<U256, Failure> {
    let call = abi::recordCall { mappingId: id, subject: SUBJECT, payload: payload.as_bytes().to_vec().into() };
    chain.send(from, SEMANTICS, U256::ZERO, &call)
}

fn latest(chain: &mut Harness, source: Address, model: B256, property: &str) -> Result<abi::Observation, Failure> {
    let property = keccak256(property);
    let call = abi::latestCall { source: source.into_word(), subject: SUBJECT, model, property };
    chain.send(AUTHOR, SEMANTICS, U256::ZERO, &call)
}

#[test]
fn models_are_content_addressed_and_defined_once() {
    let mut chain = harness();
    let id = model(&mut chain);
    assert_eq!(chain.logs.len(), 1);
    let stored = chain.send(AUTHOR, SEMANTICS, U256::ZERO, &abi::modelOfCall { model: id }).unwrap();
    assert_eq!(id, keccak256((stored.iri.clone(), stored.properties.clone()).abi_encode_params()));
    assert_eq!((stored.iri.as_str(), stored.properties.len()), ("urn:model", 2));
    assert_eq!(model(&mut chain), id);
    assert!(chain.logs.is_empty());
    let missing = chain.send(AUTHOR, SEMANTICS, U256::ZERO, &abi::modelOfCall { model: SUBJECT }).unwrap_err();
    assert!(missing.is(&abi::UnknownModel { model: SUBJECT }));
    let wrong = abi::defineModelCall {
        iri: "urn:m".into(),
        properties: vec![property("urn:t", "Celsius", 0, abi::ValueKind::Number)],
    };
    let failure = chain.send(AUTHOR, SEMANTICS, U256::ZERO, &wrong).unwrap_err();
    assert!(failure.is(&abi::InvalidModel {}));
    assert!(chain.diagnostic(&failure).starts_with("properties/0/unit"));
}

#[test]
fn mappings_are_validated_on_definition() {
    let mut chain = harness();
    let id = mapping(&mut chain, abi::Format::Json, FAHRENHEIT).unwrap();
    let stored = chain.send(AUTHOR, SEMANTICS, U256::ZERO, &abi::mappingOfCall { mappingId: id }).unwrap();
    assert_eq!(id, keccak256((stored.model, stored.format, stored.program.clone()).abi_encode_params()));
    assert_eq!(stored.program.to_vec(), FAHRENHEIT.as_bytes());
    let wrong = FAHRENHEIT.replace("[degF]", "m");
    let failure = mapping(&mut chain, abi::Format::Json, &wrong).unwrap_err();
    assert!(failure.is(&abi::InvalidMapping {}));
    assert!(chain.diagnostic(&failure).starts_with("/observations/0/unit"));
    let unknown = abi::normalizeCall { mappingId: SUBJECT, subject: SUBJECT, payload: Bytes::new() };
    assert!(
        chain
            .send(AUTHOR, SEMANTICS, U256::ZERO, &unknown)
            .unwrap_err()
            .is(&abi::UnknownMapping { mappingId: SUBJECT })
    );
}

#[test]
fn latest_values_are_scoped_to_caller_and_model() {
    let mut chain = harness();
    let id = mapping(&mut chain, abi::Format::Json, FAHRENHEIT).unwrap();
    let model_id = model(&mut chain);
    assert_eq!(
        record(&mut chain, DEVICE, id, r#"{"f":72.5,"seal":"a text that is longer than thirty-one bytes"}"#).unwrap(),
        U256::from(2)
    );
    let events: Vec<_> = chain.logs.iter().map(|log| abi::Observed::decode_log(log).unwrap()).collect();
    assert_eq!((events.len(), events[0].source), (1, DEVICE.into_word()));
    let stored = [TEMPERATURE, "urn:seal"].map(|property| latest(&mut chain, DEVICE, model_id, property).unwrap());
    assert_eq!(events[0].observations(), stored);
    let found = latest(&mut chain, DEVICE, model_id, TEMPERATURE).unwrap();
    assert_eq!((found.number, found.exponent, found.unit.as_str()), (I256::try_from(2_250).unwrap(), -2, "Cel"));
    assert_eq!(found.timeMs, START * 1_000);
    assert_eq!(
        latest(&mut chain, DEVICE, model_id, "urn:seal").unwrap().data,
        b"a text that is longer than thirty-one bytes"[..]
    );
    // Records of another account or another model are stored separately.
    record(&mut chain, OTHER, id, r#"{"f":32}"#).unwrap();
    assert_eq!(latest(&mut chain, DEVICE, model_id, TEMPERATURE).unwrap(), found);
    assert_eq!(latest(&mut chain, OTHER, model_id, TEMPERATURE).unwrap().number, I256::ZERO);
    assert!(latest(&mut chain, DEVICE, SUBJECT, TEMPERATURE).unwrap_err().is(&IPrecompile::NoValue {}));
}

#[test]
fn latest_value_ignores_older_observations() {
    let mut chain = harness();
    let program =
        r#"{"observations":[{"property":"urn:temperature","value":"$.c","time":{"path":"$.t","format":"unix-s"}}]}"#;
    let id = mapping(&mut chain, abi::Format::Json, program).unwrap();
    let model_id = model(&mut chain);
    record(&mut chain, DEVICE, id, r#"{"c":1,"t":1600000010}"#).unwrap();
    record(&mut chain, DEVICE, id, r#"{"c":2,"t":1600000009}"#).unwrap();
    assert_eq!(latest(&mut chain, DEVICE, model_id, TEMPERATURE).unwrap().number, I256::try_from(100).unwrap());
    record(&mut chain, DEVICE, id, r#"{"c":3,"t":1600000010}"#).unwrap();
    assert_eq!(latest(&mut chain, DEVICE, model_id, TEMPERATURE).unwrap().number, I256::try_from(300).unwrap());
}

#[test]
fn invalid_value_is_rejected_and_others_are_recorded() {
    let mut chain = harness();
    let id = mapping(&mut chain, abi::Format::Json, FAHRENHEIT).unwrap();
    assert_eq!(record(&mut chain, DEVICE, id, r#"{"f":"broken","seal":"whole"}"#).unwrap(), U256::ONE);
    assert_eq!(abi::Observed::decode_log(&chain.logs[0]).unwrap().observations()[0].data, b"whole"[..]);
    let rejected = abi::ValueRejected::decode_log(&chain.logs[1]).unwrap();
    assert_eq!(
        (rejected.source, rejected.mappingId, rejected.property),
        (DEVICE.into_word(), id, keccak256(TEMPERATURE))
    );
    assert_eq!(rejected.reason, abi::MalformedPayload { offset: U256::ZERO }.abi_encode());
    // If the only value is invalid, the call reverts.
    let failure = record(&mut chain, DEVICE, id, r#"{"f":"broken"}"#).unwrap_err();
    assert!(failure.is(&abi::MalformedPayload { offset: U256::ZERO }));
}

#[test]
fn first_of_simultaneous_values_becomes_latest() {
    let mut chain = harness();
    // The payload is a history without timestamps, newest value first.
    let program = r#"{"layout":[{"repeat":"rest","layout":[{"name":"t","bits":8}]}],"observations":[{"property":"urn:temperature","value":"t"}]}"#;
    let id = mapping(&mut chain, abi::Format::Binary, program).unwrap();
    let model_id = model(&mut chain);
    assert_eq!(record(&mut chain, DEVICE, id, "\u{15}\u{14}\u{13}").unwrap(), U256::from(3));
    assert_eq!(latest(&mut chain, DEVICE, model_id, TEMPERATURE).unwrap().number, I256::try_from(2_100).unwrap());
}

#[test]
fn equivalent_identifiers_have_same_subject() {
    let mut chain = harness();
    let mut subject = |identifier: &str| {
        chain.send(AUTHOR, SEMANTICS, U256::ZERO, &abi::subjectOfCall { identifier: identifier.into() }).unwrap()
    };
    let link = "https://id.gs1.org/01/09506000134352/21/123";
    assert_eq!(subject("urn:epc:id:sgtin:9506000.013435.123"), keccak256(link));
    assert_eq!(subject(link), keccak256(link));
    assert_eq!(subject("container 7"), keccak256("container 7"));
}

#[test]
fn translates_payload_between_mappings_of_one_model() {
    let mut chain = harness();
    let from = mapping(&mut chain, abi::Format::Json, FAHRENHEIT).unwrap();
    let to = mapping(
        &mut chain,
        abi::Format::Json,
        r#"{"observations":[{"property":"urn:temperature","value":"$.kelvin","unit":"K"}]}"#,
    )
    .unwrap();
    let call = abi::translateCall { from, to, subject: SUBJECT, payload: br#"{"f":212}"#.to_vec().into() };
    assert_eq!(chain.send(AUTHOR, SEMANTICS, U256::ZERO, &call).unwrap().to_vec(), br#"{"kelvin":373.15}"#);
}

#[test]
fn conversion_is_exact_or_reverts() {
    let mut chain = harness();
    let number = |number: i64| I256::try_from(number).unwrap();
    let exact = |value: i64, from: &str, to: &str, digits: i8| abi::convertCall {
        number: number(value),
        exponent: 0,
        from: from.into(),
        to: to.into(),
        toExponent: digits,
    };
    assert_eq!(chain.send(AUTHOR, SEMANTICS, U256::ZERO, &exact(100, "Cel", "[degF]", 0)).unwrap(), number(212));
    assert!(
        chain.send(AUTHOR, SEMANTICS, U256::ZERO, &exact(100, "[degF]", "Cel", -2)).unwrap_err().is(&abi::Inexact {})
    );
    let rounded = abi::convertRoundedCall {
        number: number(100),
        exponent: 0,
        from: "[degF]".into(),
        to: "Cel".into(),
        toExponent: -2,
    };
    assert_eq!(chain.send(AUTHOR, SEMANTICS, U256::ZERO, &rounded).unwrap(), number(3_778));
    let other = abi::Incommensurable {};
    assert!(chain.send(AUTHOR, SEMANTICS, U256::ZERO, &exact(1, "m", "s", 0)).unwrap_err().is(&other));
    let failure = chain.send(AUTHOR, SEMANTICS, U256::ZERO, &exact(1, "B[W]", "W", 0)).unwrap_err();
    assert!(failure.is(&abi::InvalidUnit {}));
    assert!(chain.diagnostic(&failure).contains("B[W] is defined by the function lg"));
}

#[test]
fn values_are_extracted_from_documents() {
    let mut chain = harness();
    let mut extract = |path: &str| {
        let document = br#"{"a":[1.50,"x",true]}"#.to_vec().into();
        chain.send(
            AUTHOR,
            SEMANTICS,
            U256::ZERO,
            &abi::extractCall { format: abi::Format::Json, document, path: path.into() },
        )
    };
    let found = extract("$.a[0]").unwrap();
    assert_eq!(
        (found.kind, found.value),
        (abi::ValueKind::Number, (I256::try_from(15).unwrap(), -1i8).abi_encode().into())
    );
    assert_eq!(extract("$.a[1]").unwrap().value.to_vec(), b"x");
    assert_eq!(extract("$.a[2]").unwrap().value.to_vec(), true.abi_encode());
    assert!(extract("$.b").unwrap_err().is(&IPrecompile::NoValue {}));
}

#[test]
fn only_contract_or_its_deployer_can_bind() {
    let mut chain = harness();
    let program = r#"{"event":"event Sealed(bytes32 indexed box, int32 t)","subject":"box","observations":[{"property":"urn:temperature","value":"t"}]}"#;
    let id = mapping(&mut chain, abi::Format::AbiEvent, program).unwrap();
    let topic0 = keccak256("Sealed(bytes32,int32)");
    let made = AUTHOR.create(7);
    let salt = B256::repeat_byte(1);
    let salted = AUTHOR.create2(salt, SUBJECT);
    let bind = |emitter: Address, deployment: Vec<u8>| abi::bindEventCall {
        emitter,
        topic0,
        mappingId: id,
        deployment: deployment.into(),
    };
    let by_nonce = bind(made, U256::from(7).abi_encode());
    let by_salt = bind(salted, (salt, SUBJECT).abi_encode());
    for call in [&by_nonce, &by_salt] {
        chain.send(AUTHOR, SEMANTICS, U256::ZERO, call).unwrap();
        let event = abi::EventBound { emitter: call.emitter, topic0, mappingId: id, previous: B256::ZERO };
        assert_eq!(chain.logs[0].data, event.encode_log_data());
        assert_eq!(bound(&mut chain, call.emitter, topic0), id);
    }
    for (caller, call) in [
        (OTHER, &by_nonce),
        (OTHER, &by_salt),
        (AUTHOR, &bind(made, U256::from(8).abi_encode())),
        (AUTHOR, &bind(made, Vec::new())),
    ] {
        assert!(
            chain.send(caller, SEMANTICS, U256::ZERO, call).err().unwrap().is(&IPrecompile::NotAuthorized { caller })
        );
    }
    chain.send(OTHER, SEMANTICS, U256::ZERO, &bind(OTHER, Vec::new())).unwrap();
    let unbind = abi::unbindEventCall { emitter: made, topic0, deployment: by_nonce.deployment.clone() };
    assert!(chain.send(OTHER, SEMANTICS, U256::ZERO, &unbind).is_err());
    chain.send(AUTHOR, SEMANTICS, U256::ZERO, &unbind).unwrap();
    let event = abi::EventBound { emitter: made, topic0, mappingId: B256::ZERO, previous: id };
    assert_eq!(chain.logs[0].data, event.encode_log_data());
    assert_eq!(bound(&mut chain, made, topic0), B256::ZERO);
    let wrong = abi::bindEventCall { topic0: SUBJECT, ..by_nonce };
    assert!(chain.send(AUTHOR, SEMANTICS, U256::ZERO, &wrong).is_err());
}

/// Returns the mapping that is bound to a contract's topic or padded selector.
fn bound(chain: &mut Harness, contract: Address, key: B256) -> B256 {
    chain.as_protocol(SEMANTICS, |frame| pervade_precompiles::semantics::binding(frame, contract, key)).unwrap()
}

#[test]
fn calls_are_bound_by_selector() {
    let mut chain = harness();
    let program = r#"{"call":"seal(bytes32 box, int32 t)","subject":"box","observations":[{"property":"urn:temperature","value":"t"}]}"#;
    let id = mapping(&mut chain, abi::Format::AbiCall, program).unwrap();
    let selector = FixedBytes::<4>::from_slice(&keccak256("seal(bytes32,int32)")[..4]);
    let call = abi::bindCallCall { target: DEVICE, selector, mappingId: id, deployment: Bytes::new() };
    chain.send(DEVICE, SEMANTICS, U256::ZERO, &call).unwrap();
    let event = abi::CallBound { target: DEVICE, selector, mappingId: id, previous: B256::ZERO };
    assert_eq!(chain.logs[0].data, event.encode_log_data());
    let key = B256::right_padding_from(selector.as_slice());
    assert_eq!(bound(&mut chain, DEVICE, key), id);
    let json = mapping(&mut chain, abi::Format::Json, FAHRENHEIT).unwrap();
    assert!(chain.send(DEVICE, SEMANTICS, U256::ZERO, &abi::bindCallCall { mappingId: json, ..call }).is_err());
}

#[test]
fn static_and_delegated_calls_cannot_write() {
    let mut chain = harness();
    let id = mapping(&mut chain, abi::Format::Json, FAHRENHEIT).unwrap();
    let payload: Bytes = br#"{"f":50}"#.to_vec().into();
    let read = abi::normalizeCall { mappingId: id, subject: SUBJECT, payload: payload.clone() }.abi_encode();
    let write = abi::recordCall { mappingId: id, subject: SUBJECT, payload }.abi_encode();
    assert!(chain.transact(AUTHOR, STATIC, U256::ZERO, read.into()).is_ok());
    for contract in [STATIC, DELEGATE] {
        let failure = chain.transact(AUTHOR, contract, U256::ZERO, write.clone().into()).unwrap_err();
        assert!(failure.reason().contains("cannot write"), "{failure:?}");
    }
    assert!(
        chain
            .transact(AUTHOR, SEMANTICS, U256::ZERO, vec![1, 2, 3, 4].into())
            .unwrap_err()
            .reason()
            .contains("UnknownFunction")
    );
}

#[test]
fn gas_depends_on_work_and_not_on_caching() {
    let mut chain = harness();
    let id = mapping(&mut chain, abi::Format::Json, FAHRENHEIT).unwrap();
    let call = |payload: &str| abi::normalizeCall {
        mappingId: id,
        subject: SUBJECT,
        payload: payload.as_bytes().to_vec().into(),
    };
    chain.send(AUTHOR, SEMANTICS, U256::ZERO, &call(r#"{"f":50}"#)).unwrap();
    let first = chain.gas_used;
    chain.send(AUTHOR, SEMANTICS, U256::ZERO, &call(r#"{"f":50}"#)).unwrap();
    assert_eq!(chain.gas_used, first);
    let long = format!(r#"{{"f":50,"x":"{}"}}"#, "y".repeat(10_000));
    chain.send(AUTHOR, SEMANTICS, U256::ZERO, &call(&long)).unwrap();
    assert!(chain.gas_used > first + 10_000 * 12, "{} after {first}", chain.gas_used);
    chain.gas_limit = first - 1;
    assert_eq!(chain.send(AUTHOR, SEMANTICS, U256::ZERO, &call(r#"{"f":50}"#)), Err(Failure::Halt));
    let error = abi::MalformedPayload { offset: U256::from(5) };
    chain.gas_limit = 1 << 40;
    assert!(chain.send(AUTHOR, SEMANTICS, U256::ZERO, &call(r#"{"f":}"#)).unwrap_err().is(&error));
}

#[test]
fn short_value_resembling_blob_hash_round_trips() {
    let mut chain = harness();
    let properties = vec![property("urn:raw", "", 0, abi::ValueKind::Bytes)];
    let model_id =
        chain.send(AUTHOR, SEMANTICS, U256::ZERO, &abi::defineModelCall { iri: "urn:raw".into(), properties }).unwrap();
    let program = br#"{"observations":[{"property":"urn:raw","value":"$.d"}]}"#.to_vec().into();
    let call = abi::defineMappingCall { model: model_id, format: abi::Format::Cbor, program };
    let id = chain.send(AUTHOR, SEMANTICS, U256::ZERO, &call).unwrap();
    // {"d": h'...'}
    let mut round_trip = |data: &[u8]| {
        let payload = [&[0xa1, 0x61, b'd', 0x58, data.len() as u8], data].concat().into();
        chain
            .send(DEVICE, SEMANTICS, U256::ZERO, &abi::recordCall { mappingId: id, subject: SUBJECT, payload })
            .unwrap();
        latest(&mut chain, DEVICE, model_id, "urn:raw").unwrap().data
    };
    let long = (0u64..).map(|number| number.to_be_bytes().repeat(5)).find(|data| keccak256(data)[31] == 0).unwrap();
    let short = keccak256(&long)[..31].to_vec();
    for data in [&short, &long, &short, &long] {
        assert_eq!(round_trip(data), *data);
    }
}

#[test]
fn overridden_state_does_not_poison_mapping_cache() {
    let mut chain = harness();
    let right =
        mapping(&mut chain, abi::Format::Json, r#"{"observations":[{"property":"urn:temperature","value":"$.t"}]}"#)
            .unwrap();
    let wrong =
        mapping(&mut chain, abi::Format::Json, r#"{"observations":[{"property":"urn:temperature","value":"$.w"}]}"#)
            .unwrap();
    let payload = br#"{"t":1,"w":666}"#.to_vec();
    let read = |chain: &mut Harness| {
        let call = abi::normalizeCall { mappingId: right, subject: SUBJECT, payload: payload.clone().into() };
        chain.send(AUTHOR, SEMANTICS, U256::ZERO, &call).unwrap()[0].number
    };
    // Store the other mapping's document under this mapping's ID, as a state override could.
    let slots = |frame: &mut Frame<'_>, id| frame.mapping(U256::ONE, id);
    let swap = |chain: &mut Harness, words: Option<[U256; 2]>| {
        let swapped = chain.as_protocol(SEMANTICS, |frame| {
            let to = slots(frame, right)?;
            let from = slots(frame, wrong)?;
            let mut before = [U256::ZERO; 2];
            for (index, word) in before.iter_mut().enumerate() {
                let index = U256::from(index);
                *word = frame.load(SEMANTICS, to + index)?;
                let other = frame.load(SEMANTICS, from + index)?;
                frame.store(SEMANTICS, to + index, words.map_or(other, |words| words[index.to::<usize>()]))?;
            }
            Ok(before)
        });
        swapped.unwrap()
    };
    let before = swap(&mut chain, None);
    assert_eq!(read(&mut chain), I256::try_from(66_600).unwrap());
    swap(&mut chain, Some(before));
    assert_eq!(read(&mut chain), I256::try_from(100).unwrap());
}

#[test]
fn a_published_event_becomes_a_latest_value_that_another_contract_reads() {
    alloy_sol_types::sol! { function seal(bytes32 mappingId, bytes32 subject, int32 t) external; }
    let config = PervadeConfig::new(Vec::new(), params::GAS_LIMIT_DEFAULT);
    let mut chain = Harness::with_code(config, &[AUTHOR], &[(STATIC, &forwarder(SEMANTICS, 0xfa))]);
    let program = r#"{"event":"event Sealed(bytes32 indexed box, int32 t)","subject":"box",
        "observations":[{"property":"urn:temperature","value":"t","unit":"[degF]"}]}"#;
    let id = mapping(&mut chain, abi::Format::AbiEvent, program).unwrap();
    let model = model(&mut chain);
    let source = chain.deploy(AUTHOR, include_str!("../../../../tests/contracts/Logbook.hex"), &[0; 64]).unwrap();
    chain.send(AUTHOR, source, U256::ZERO, &sealCall { mappingId: id, subject: SUBJECT, t: 41 }).unwrap();
    let call =
        abi::latestCall { source: source.into_word(), subject: SUBJECT, model, property: keccak256(TEMPERATURE) };
    assert_eq!(chain.send(AUTHOR, STATIC, U256::ZERO, &call).unwrap().number, I256::unchecked_from(500));
}
