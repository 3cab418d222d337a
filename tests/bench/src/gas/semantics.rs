//! Benchmark cases for the Semantics precompile (0x…7103).
use super::{
    GasCase,
    bench_chain::{GasBench, StorageLoop},
    protobuf,
};
use crate::gas::samples::samples;
use alloy_primitives::{Address, B256, Bytes, FixedBytes, I256, U256, keccak256};
use alloy_sol_types::{SolCall, SolValue};
use pervade_chainspec::params::SEMANTICS_ADDRESS;
use pervade_contracts::{
    ISemantics::{self, Format, Property, ValueKind},
    Rules,
};
use pervade_semantics::limits::PROPERTIES_MAX;

const TO: Address = SEMANTICS_ADDRESS;
const SUBJECT: B256 = B256::repeat_byte(0x5b);
/// The number of rules in the largest mapping, and therefore of values in the largest payload.
const RULES: usize = 64;

pub(super) fn cases(bench: &mut GasBench) -> eyre::Result<Vec<GasCase>> {
    let many = models(PROPERTIES_MAX, 0);
    let model = model_id(&many);
    bench.call(TO, &[many.abi_encode().into()], 1)?;
    let small = mapping(model, Format::Json, &program(1, 0));
    let large = mapping(model, Format::Json, &program(RULES, 0));
    let kelvin = mapping(model, Format::Json, &program(1, 1));
    let calls: Vec<Bytes> = [&small, &large, &kelvin].map(|call| call.abi_encode().into()).to_vec();
    bench.call(TO, &calls, 1)?;
    let ids = [&small, &large, &kelvin].map(mapping_id);
    let mut cases = documents(model, &large);
    cases.extend(readings(bench.caller, model, ids));
    cases.extend(formats(bench, model)?);
    cases.extend(wire_formats(bench, model)?);
    cases.extend(numbers());
    cases.extend(bindings(bench)?);
    Ok(cases)
}

fn documents(model: B256, large: &ISemantics::defineMappingCall) -> Vec<GasCase> {
    let define =
        |properties: usize, from: u64| (from..from + 24).map(move |n| models(properties, n).abi_encode().into());
    let define_mapping = |rules: usize| {
        let call = move |n| mapping(model, Format::Json, &program(rules, n)).abi_encode().into();
        (10..34).map(call)
    };
    let padded = |n: u64| {
        let mut text = program(RULES, 100 + n);
        text.push_str(&" ".repeat(Rules::LATEST.mapping.program_bytes_max - text.len()));
        mapping(model, Format::Json, &text).abi_encode().into()
    };
    let model_of = ISemantics::modelOfCall { model }.abi_encode();
    let mapping_of = ISemantics::mappingOfCall { mappingId: mapping_id(large) }.abi_encode();
    let properties = format!("{PROPERTIES_MAX} properties");
    vec![
        GasCase::new("semantics.defineModel", "1 property", StorageLoop::Fill, TO).calls(8, define(1, 100)),
        GasCase::new("semantics.defineModel", properties.clone(), StorageLoop::Fill, TO)
            .calls(2, define(PROPERTIES_MAX, 200)),
        GasCase::new("semantics.modelOf", properties, StorageLoop::Load, TO).calls(1, vec![model_of.into(); 40]),
        GasCase::new("semantics.defineMapping", "1 rule", StorageLoop::Fill, TO).calls(8, define_mapping(1)),
        GasCase::new("semantics.defineMapping", format!("{RULES} rules"), StorageLoop::Fill, TO)
            .calls(2, define_mapping(RULES)),
        GasCase::new("semantics.defineMapping", "24 KiB", StorageLoop::Fill, TO).calls(2, (0..24).map(padded)),
        GasCase::new("semantics.mappingOf", format!("{RULES} rules"), StorageLoop::Load, TO)
            .calls(1, vec![mapping_of.into(); 40]),
    ]
}

fn readings(caller: Address, model: B256, [small, large, kelvin]: [B256; 3]) -> Vec<GasCase> {
    let normalize = |mapping: B256, payload: String| -> Bytes {
        ISemantics::normalizeCall { mappingId: mapping, subject: SUBJECT, payload: payload.into_bytes().into() }
            .abi_encode()
            .into()
    };
    let record = |mapping: B256, payload: fn(u64) -> String, count: u64| -> Vec<Bytes> {
        let call = |n: u64| ISemantics::recordCall {
            mappingId: mapping,
            subject: keccak256(n.to_be_bytes()),
            payload: payload(n).into_bytes().into(),
        };
        (0..count).map(|n| call(n).abi_encode().into()).collect()
    };
    let translate = ISemantics::translateCall {
        from: small,
        to: kelvin,
        subject: SUBJECT,
        payload: payload(1, 7).into_bytes().into(),
    };
    let latest = (0..400u64).map(|n| {
        let subject = keccak256(n.to_be_bytes());
        let property = property_id(0);
        ISemantics::latestCall { source: caller.into_word(), subject, model, property }.abi_encode().into()
    });
    let case = |function, input: &str, against| GasCase::new(function, input, against, TO);
    let all = format!("{RULES} values");
    let full = normalize(large, padded_payload());
    vec![
        case("semantics.normalize", "1 value", StorageLoop::Load).calls(4, vec![normalize(small, payload(1, 7)); 400]),
        case("semantics.normalize", &all, StorageLoop::Load).calls(4, vec![normalize(large, payload(RULES, 7)); 80]),
        case("semantics.normalize", "24 KiB", StorageLoop::Load).calls(4, vec![full; 40]),
        case("semantics.translate", "1 value", StorageLoop::Load).calls(4, vec![translate.abi_encode().into(); 200]),
        case("semantics.record", "1 value", StorageLoop::Fill).calls(50, record(small, |n| payload(1, n), 400)),
        case("semantics.record", &all, StorageLoop::Fill).calls(2, record(large, |n| payload(RULES, n), 24)),
        case("semantics.record again", "1 value", StorageLoop::Overwrite)
            .calls(50, record(small, |n| payload(1, n + 1), 400)),
        case("semantics.latest", "", StorageLoop::Load).calls(50, latest),
    ]
}

/// Returns a case for every payload format and mapping function.
fn formats(bench: &mut GasBench, model: B256) -> eyre::Result<Vec<GasCase>> {
    let mut cases = Vec::new();
    for sample in samples() {
        let index = pervade_semantics::Format::ALL.iter().take_while(|format| **format != sample.format).count();
        let define = mapping(model, Format::try_from(u8::try_from(index)?)?, &sample.program.replace("urn:t", &iri(0)));
        bench.call(TO, &[define.abi_encode().into()], 1)?;
        let call = ISemantics::normalizeCall {
            mappingId: mapping_id(&define),
            subject: SUBJECT,
            payload: sample.payload.into(),
        };
        cases.push(
            GasCase::new("semantics.normalize", sample.name, StorageLoop::Load, TO)
                .calls(1, vec![call.abi_encode().into(); 12]),
        );
    }
    let link = format!("https://a.example/01/09506000134352/21/{}", "%2f".repeat(20));
    for (input, identifier) in [("GS1 URN", "urn:epc:id:sgtin:9506000.013435.123"), ("Digital Link", &link)] {
        let call = ISemantics::subjectOfCall { identifier: identifier.into() }.abi_encode();
        cases.push(
            GasCase::new("semantics.subjectOf", input, StorageLoop::Load, TO).calls(100, vec![call.into(); 1_000]),
        );
    }
    Ok(cases)
}

/// Returns the worst cases of Protocol Buffers and Sparkplug.
fn wire_formats(bench: &mut GasBench, model: B256) -> eyre::Result<Vec<GasCase>> {
    let mut cases = Vec::new();
    for sample in protobuf::oneofs(&iri(0)).into_iter().chain(protobuf::sparkplug(&iri(0))) {
        let define = mapping(model, sample.format, &sample.program);
        bench.call(TO, &[define.abi_encode().into()], 1)?;
        let call = ISemantics::normalizeCall {
            mappingId: mapping_id(&define),
            subject: SUBJECT,
            payload: sample.payload.into(),
        };
        cases.push(
            GasCase::new("semantics.normalize protobuf", sample.name, StorageLoop::Load, TO)
                .calls(1, vec![call.abi_encode().into(); 12]),
        );
    }
    Ok(cases)
}

fn numbers() -> Vec<GasCase> {
    let convert = |number: I256, exponent: i8, from: &str, to: &str| -> Bytes {
        let call =
            ISemantics::convertRoundedCall { number, exponent, from: from.into(), to: to.into(), toExponent: -60 };
        call.abi_encode().into()
    };
    let exact = ISemantics::convertCall {
        number: I256::unchecked_from(100),
        exponent: 0,
        from: "Cel".into(),
        to: "[degF]".into(),
        toExponent: 0,
    };
    // Both units have as many factors as fit into a unit string.
    let long = ["[ft_i]"; 30].join(".");
    let meters = ["m"; 30].join(".");
    let extract = |document: String, path: &str| -> Bytes {
        let document = document.into_bytes().into();
        ISemantics::extractCall { format: Format::Json, document, path: path.into() }.abi_encode().into()
    };
    let deep = format!("$.{}", ["a"; 14].join("."));
    let nested = format!("{}1{}", r#"{"a":"#.repeat(14), "}".repeat(14));
    let wide = format!("[{}1]", "1,".repeat(Rules::LATEST.mapping.payload_bytes_max / 2 - 2));
    let last = format!("$[{}]", Rules::LATEST.mapping.payload_bytes_max / 2 - 2);
    let case = |function, input: &str| GasCase::new(function, input, StorageLoop::Load, TO);
    vec![
        case("semantics.convert", "Cel to [degF]").calls(100, vec![exact.abi_encode().into(); 1_000]),
        case("semantics.convertRounded", "60 digits").calls(100, vec![convert(I256::MAX, -60, "[degF]", "Cel"); 1_000]),
        case("semantics.convertRounded", "30 factors")
            .calls(10, vec![convert(I256::unchecked_from(7), -60, &long, &meters); 100]),
        case("semantics.extract", "small").calls(100, vec![extract(r#"{"a":[1.50,"x"]}"#.into(), "$.a[0]"); 1_000]),
        case("semantics.extract", "14 levels").calls(100, vec![extract(nested, &deep); 400]),
        case("semantics.extract", "24 KiB").calls(4, vec![extract(wide, &last); 40]),
    ]
}

fn bindings(bench: &mut GasBench) -> eyre::Result<Vec<GasCase>> {
    let model = models(1, 1);
    bench.call(TO, &[model.abi_encode().into()], 1)?;
    let program = format!(
        r#"{{"event":"event Sealed(bytes32 indexed box, int32 t)","subject":"box","observations":[{{"property":"{}","value":"t"}}]}}"#,
        iri(0)
    );
    let event = mapping(model_id(&model), Format::AbiEvent, &program);
    bench.call(TO, &[event.abi_encode().into()], 1)?;
    let program = program
        .replace(r#""event":"event Sealed(bytes32 indexed box, int32 t)""#, r#""call":"seal(bytes32 box, int32 t)""#);
    let function = mapping(model_id(&model), Format::AbiCall, &program);
    bench.call(TO, &[function.abi_encode().into()], 1)?;
    let function_id = mapping_id(&function);
    let selector = first_four(keccak256("seal(bytes32,int32)"));
    let id = mapping_id(&event);
    let topic0 = keccak256("Sealed(bytes32,int32)");
    // The addresses derive from the caller and a nonce, which proves that the caller deployed the contracts.
    let deployed = |nonce: u64| (bench.caller.create(nonce), Bytes::from(U256::from(nonce).abi_encode()));
    let bind = (0..400).map(|n| {
        let (emitter, deployment) = deployed(n);
        ISemantics::bindEventCall { emitter, topic0, mappingId: id, deployment }.abi_encode().into()
    });
    let unbind = (0..400).map(|n| {
        let (emitter, deployment) = deployed(n);
        ISemantics::unbindEventCall { emitter, topic0, deployment }.abi_encode().into()
    });
    let bind_call = (0..400).map(|n| {
        let (target, deployment) = deployed(n);
        ISemantics::bindCallCall { target, selector, mappingId: function_id, deployment }.abi_encode().into()
    });
    let unbind_call = (0..400).map(|n| {
        let (target, deployment) = deployed(n);
        ISemantics::unbindCallCall { target, selector, deployment }.abi_encode().into()
    });
    Ok(vec![
        GasCase::new("semantics.bindCall", "", StorageLoop::Fill, TO).calls(50, bind_call.collect::<Vec<_>>()),
        GasCase::new("semantics.unbindCall", "", StorageLoop::Overwrite, TO).calls(50, unbind_call.collect::<Vec<_>>()),
        GasCase::new("semantics.bindEvent", "", StorageLoop::Fill, TO).calls(50, bind.collect::<Vec<_>>()),
        GasCase::new("semantics.unbindEvent", "", StorageLoop::Overwrite, TO).calls(50, unbind.collect::<Vec<_>>()),
    ])
}

fn first_four(hash: B256) -> FixedBytes<4> {
    FixedBytes([hash[0], hash[1], hash[2], hash[3]])
}

fn iri(number: usize) -> String {
    format!("urn:example:property:{number}")
}

fn property_id(number: usize) -> B256 {
    keccak256(iri(number))
}

/// Defines a model that is unique for each `number`.
pub(super) fn models(properties: usize, number: u64) -> ISemantics::defineModelCall {
    let property = |index| Property {
        property: property_id(index),
        iri: iri(index),
        kind: ValueKind::Number,
        unit: "Cel".into(),
        exponent: -2,
        minimum: I256::MIN,
        maximum: I256::MAX,
    };
    let properties = (0..properties).map(property).collect();
    ISemantics::defineModelCall { iri: format!("urn:example:model:{number}"), properties }
}

pub(super) fn model_id(call: &ISemantics::defineModelCall) -> B256 {
    keccak256((call.iri.clone(), call.properties.clone()).abi_encode_params())
}

/// Returns a mapping program with `rules` rules that is unique for each `number`.
fn program(rules: usize, number: u64) -> String {
    let unit = if number == 1 { "K" } else { "[degF]" };
    let rule = |index| format!(r#"{{"property":"{}","value":"$.v{number}x{index}","unit":"{unit}"}}"#, iri(index));
    format!(r#"{{"observations":[{}]}}"#, (0..rules).map(rule).collect::<Vec<_>>().join(","))
}

/// Returns a payload that program 0 can decode.
fn payload(values: usize, seed: u64) -> String {
    let value = |index| format!(r#""v0x{index}":{}.25"#, (seed + index as u64) % 100);
    format!("{{{}}}", (0..values).map(value).collect::<Vec<_>>().join(","))
}

/// Returns the largest payload, padded with a string that no rule reads.
fn padded_payload() -> String {
    let read = payload(RULES, 7);
    let text = "x".repeat(Rules::LATEST.mapping.payload_bytes_max - read.len() - 16);
    format!(r#"{{"text":"{text}",{}"#, read.trim_start_matches('{'))
}

fn mapping(model: B256, format: Format, program: &str) -> ISemantics::defineMappingCall {
    ISemantics::defineMappingCall { model, format, program: program.as_bytes().to_vec().into() }
}

fn mapping_id(call: &ISemantics::defineMappingCall) -> B256 {
    keccak256((call.model, call.format, call.program.clone()).abi_encode_params())
}
