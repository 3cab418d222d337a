//! End-to-end tests for mappings in each format.
use alloy_primitives::{B256, U256, keccak256};
use pervade_semantics::{Error, Format, Mapping, SemanticModel, WorkCounter, abi, json};

pub(crate) const NOW: u64 = 1_700_000_000_000;

fn model() -> SemanticModel {
    SemanticModel::parse(
        br#"{"iri":"urn:model","properties":[
        {"iri":"urn:t","unit":"Cel","exponent":-2,"minimum":-60,"maximum":150},
        {"iri":"urn:h","unit":"%","exponent":-1},
        {"iri":"urn:s","kind":"Text"},
        {"iri":"urn:b","kind":"Bool"},
        {"iri":"urn:d","kind":"Bytes"},
        {"iri":"urn:p","kind":"Position","unit":"deg"}]}"#,
    )
    .unwrap()
}

pub(crate) fn compile(format: Format, program: &str) -> Mapping {
    Mapping::compile(&model(), format, program.as_bytes()).unwrap_or_else(|error| panic!("{error}"))
}

/// Decodes a payload and formats each observation as `property=value unit`.
pub(crate) fn summarize(mapping: &Mapping, payload: &[u8]) -> Result<Vec<String>, Error> {
    let observations = mapping.normalize(B256::ZERO, payload, NOW, &mut WorkCounter::default())?;
    let each = observations.iter().map(|observation| {
        let property =
            mapping.model().properties().iter().find(|property| property.id == observation.property).unwrap();
        let value = json::write(observation.to_value(&property.iri).get("value").unwrap());
        format!("{}={value} {}", property.iri.trim_start_matches("urn:"), observation.unit).trim_end().to_owned()
    });
    Ok(each.collect())
}

fn binary(program: &str, payload: &str) -> Vec<String> {
    let payload = hex::decode(payload.replace(' ', "")).unwrap();
    summarize(&compile(Format::Binary, program), &payload).unwrap_or_else(|error| vec![error.to_string()])
}

/// Compiles a mapping with one rule.
pub(crate) fn one_rule(format: Format, property: &str, members: &str) -> Mapping {
    compile(format, &format!(r#"{{"observations":[{{"property":"urn:{property}",{members}}}]}}"#))
}

/// Returns the temperatures that one rule finds, separated by spaces, or the error message.
fn temperatures(format: Format, members: &str, payload: &str) -> String {
    let found = summarize(&one_rule(format, "t", members), payload.as_bytes());
    found.map_or_else(|error| error.to_string(), |found| found.join(" ").replace("t=", "").replace(" Cel", ""))
}

#[test]
fn converts_fahrenheit_to_celsius() {
    let mapping = compile(
        Format::Json,
        r#"{"observations":[
        {"property":"urn:t","value":"$.data.temp","unit":"[degF]","time":{"path":"$.ts","format":"unix-ms"},"when":{"path":"$.ok","equals":true}},
        {"property":"urn:s","value":"$.door","enum":{"0":"closed","1":"open"}}]}"#,
    );
    let payload = br#"{"data":{"temp":72.5},"ts":1600000000000,"ok":true,"door":1}"#;
    assert_eq!(summarize(&mapping, payload).unwrap(), ["t=22.5 Cel", "s=\"open\""]);
    let observations = mapping.normalize(B256::ZERO, payload, NOW, &mut WorkCounter::default()).unwrap();
    assert_eq!((observations[0].time_ms, observations[1].time_ms), (1_600_000_000_000, NOW));
    assert_eq!(summarize(&mapping, br#"{"data":{"temp":72.5},"ok":false}"#).unwrap(), Vec::<String>::new());
    assert!(matches!(summarize(&mapping, br#"{"ok":true,"data":{"temp":9999}}"#), Err(Error::OutOfRange { .. })));
    assert!(matches!(summarize(&mapping, br#"{"door":7}"#), Err(Error::InvalidValue { .. })));
}

#[test]
fn each_element_of_an_array_is_observed() {
    let mapping = compile(
        Format::Json,
        r#"{"observations":[{"property":"urn:t","each":"$.list","value":"@.v","absent":[-999,"n/a"],"subject":"@.id","unit":"K"}]}"#,
    );
    let payload = br#"{"list":[{"id":"a","v":273.15},{"id":"b","v":-999},{"id":"c","v":"300"},{"id":"d","v":"n/a"}]}"#;
    let observations = mapping.normalize(B256::ZERO, payload, NOW, &mut WorkCounter::default()).unwrap();
    let subjects: Vec<_> = observations.iter().map(|observation| observation.subject).collect();
    assert_eq!(subjects, [keccak256("a"), keccak256("c")]);
    assert_eq!(summarize(&mapping, payload).unwrap(), ["t=0 Cel", "t=26.85 Cel"]);
}

#[test]
fn each_transformation_applies_on_its_own() {
    for (members, payload, expected) in [
        (r#""value":"$","add":-40"#, "61", "21"),
        (r#""value":"$","table":[[0,10],[4,30]]"#, "0", "10"),
        (r#""value":"$","table":[[0,10],[4,30]]"#, "1", "15"),
        (r#""value":"$","table":[[0,10],[4,30]]"#, "4", "30"),
        (r#""value":"$","enum":{"0x000000000000000a":1},"otherwise":2"#, "10", "1"),
        (r#""value":"$","enum":{"0x0000000000000000a":1},"otherwise":2"#, "10", "2"),
        (r#""value":"$""#, r#""300 K""#, "26.85"),
    ] {
        assert_eq!(temperatures(Format::Json, members, payload), expected, "{members}");
    }
}

#[test]
fn rules_run_once_per_line_or_element_that_they_read_and_otherwise_once() {
    for (format, members, payload, expected) in [
        (Format::Text, r#""value":"T={}","required":true"#, "T=1\nT=2", "1 2"),
        (Format::Text, r#""value":"T={}","required":true"#, "H=1", "no value"),
        (Format::Text, r#""constant":7,"when":{"path":"T={}","minimum":2}"#, "T=1\nT=2\nT=3", "7 7"),
        (Format::Text, r#""constant":7,"subject":"T={}","required":true"#, "T=1\nT=2\nT=3", "7"),
        (Format::Xml, r#""each":"$.r.t","value":"@""#, "<r><t>1</t></r>", "1"),
        (Format::Xml, r#""each":"$.r.t","value":"@""#, "<r><t>1</t><t>2</t></r>", "1 2"),
        (
            Format::SenmlJson,
            r#""compute":"default(a, 7)","with":{"a":"a"}"#,
            r#"[{"n":"b","v":1},{"n":"c","v":2}]"#,
            "7",
        ),
    ] {
        assert_eq!(temperatures(format, members, payload), expected, "{members}");
    }
}

#[test]
fn a_number_becomes_a_subject_of_256_bits() {
    let mapping = one_rule(Format::Json, "t", r#""constant":1,"subject":"$""#);
    let subject = |number: String| {
        let found = mapping.normalize(B256::ZERO, number.as_bytes(), NOW, &mut WorkCounter::default());
        found.ok().map(|found| found[0].subject)
    };
    for number in [U256::MAX.wrapping_shr(1), U256::MAX.wrapping_shl(255), U256::MAX] {
        assert_eq!(subject(number.to_string()), Some(B256::from(number)));
    }
    assert_eq!(subject("12e76".to_owned()), None);
}

#[test]
fn positions_are_converted_to_degrees_and_plain_numbers_are_not() {
    let model = br#"{"iri":"urn:m","properties":[{"iri":"urn:p","kind":"Position"},{"iri":"urn:n"}]}"#;
    let model = SemanticModel::parse(model).unwrap();
    let read = |format, members: &str, payload: &str| {
        let program = format!(r#"{{"observations":[{{{members}}}]}}"#);
        Mapping::compile(&model, format, program.as_bytes()).and_then(|mapping| summarize(&mapping, payload.as_bytes()))
    };
    for (format, members, payload) in [
        (Format::Json, r#""property":"urn:p","position":{"latitude":"$","longitude":"$"},"unit":"gon""#, "50"),
        (
            Format::SenmlJson,
            r#""property":"urn:p","position":{"latitude":"a","longitude":"a"}"#,
            r#"[{"n":"a","vs":"50 gon"}]"#,
        ),
    ] {
        assert_eq!(read(format, members, payload).unwrap(), [r#"p={"latitude":45,"longitude":45}"#]);
    }
    let angle = read(Format::Json, r#""property":"urn:n","value":"$","unit":"gon""#, "50");
    assert!(matches!(angle, Err(Error::InvalidMapping { .. })), "{angle:?}");
}

#[test]
fn different_formats_decode_to_same_property() {
    let json = compile(Format::Json, r#"{"observations":[{"property":"urn:t","value":"$.tempF","unit":"[degF]"}]}"#);
    let senml = compile(Format::SenmlCbor, r#"{"observations":[{"property":"urn:t","value":"*spindle"}]}"#);
    let plc = compile(
        Format::Binary,
        r#"{"observations":[{"property":"urn:t","value":{"offset":4,"bits":16,"signed":true,"endian":"little","scale":0.1}}]}"#,
    );
    let pack = hex::decode("81a3006a6d313a7370696e646c6501614b02c48221198cbe").unwrap();
    assert_eq!(summarize(&json, br#"{"tempF":188.06}"#).unwrap(), ["t=86.7 Cel"]);
    assert_eq!(summarize(&senml, &pack).unwrap(), ["t=87.15 Cel"]);
    assert_eq!(summarize(&plc, &hex::decode("00000000630300").unwrap()).unwrap(), ["t=86.7 Cel"]);
}

#[test]
fn positions_are_packed() {
    let mapping = compile(
        Format::Json,
        r#"{"observations":[{"property":"urn:p","position":{"latitude":"$.lat","longitude":{"value":"$.lon","scale":-1}}}]}"#,
    );
    assert_eq!(
        summarize(&mapping, br#"{"lat":-33.8688,"lon":-151.2093}"#).unwrap(),
        [r#"p={"latitude":-33.8688,"longitude":151.2093} deg"#]
    );
    assert!(matches!(summarize(&mapping, br#"{"lat":90.0000001,"lon":0}"#), Err(Error::OutOfRange { .. })));
    for (payload, range) in [(r#"{"lat":91,"lon":0}"#, "±90"), (r#"{"lat":0,"lon":181}"#, "±180")] {
        assert!(summarize(&mapping, payload.as_bytes()).unwrap_err().to_string().contains(range), "{payload}");
    }
    assert_eq!(summarize(&mapping, br#"{"lat":1}"#).unwrap(), Vec::<String>::new());
}

#[test]
fn decodes_tag_length_value_with_repeat_and_switch() {
    let cayenne = r#"{"layout":[{"repeat":"rest","layout":[
        {"name":"channel","bits":8},{"name":"type","bits":8},
        {"switch":"type","cases":{
            "0x67":[{"name":"temperature","bits":16,"signed":true,"scale":"1/10"}],
            "0x68":[{"name":"humidity","bits":8,"scale":0.5}],
            "0x88":[{"name":"lat","bits":24,"signed":true,"scale":0.0001},{"name":"lon","bits":24,"signed":true,"scale":0.0001},{"bits":24}]
        },"otherwise":"stop"}]}],
        "observations":[
        {"property":"urn:t","value":"temperature","when":"channel == 3"},
        {"property":"urn:h","value":"humidity"},
        {"property":"urn:p","position":{"latitude":"lat","longitude":"lon"}}]}"#;
    assert_eq!(binary(cayenne, "03 67 0110 05 67 00ff 04 68 60"), ["t=27.2 Cel", "h=48 %"]);
    assert_eq!(binary(cayenne, "01 88 06765f f2960a 0003e8"), [r#"p={"latitude":42.3519,"longitude":-87.9094} deg"#]);
    assert_eq!(binary(cayenne, "04 68 60 ff ff 01"), ["h=48 %"]);
    assert!(binary(cayenne, "03 67 01")[0].contains("byte 2"));
}

#[test]
fn flags_lengths_windows_and_sentinels_are_read() {
    let program = r#"{"endian":"little","layout":[
        {"name":"flags","bits":8},
        {"when":"bit(flags,0)","then":[{"name":"t","bits":16,"signed":true,"absent":["0x7fff",32767],"scale":0.01}]},
        {"when":"bit(flags,1) && payload.remaining > 0","then":[{"name":"n","bits":8},{"window":"n","layout":[{"name":"s","bytes":"rest","type":"text"}]}]},
        {"name":"crc","bits":16,"optional":true}],
        "observations":[{"property":"urn:t","value":"t"},{"property":"urn:s","value":"s"},
        {"property":"urn:b","value":{"offset":0,"bits":8,"shift":2,"mask":1}}]}"#;
    assert_eq!(binary(program, "05 c409"), ["t=25 Cel", "b=true"]);
    assert_eq!(binary(program, "03 ff7f 03 616263 ffff"), ["s=\"abc\"", "b=false"]);
    assert_eq!(
        binary(program, "02 05 6162"),
        ["malformed payload at byte 2: window extends past the end of the payload"]
    );
}

#[test]
fn decodes_all_numeric_field_types() {
    let field = |field: &str, payload: &str| {
        binary(&format!(r#"{{"observations":[{{"property":"urn:t","value":{field},"unit":"Cel"}}]}}"#), payload)
    };
    assert_eq!(field(r#"{"offset":0,"bits":16,"type":"bcd","scale":0.1}"#, "0235"), ["t=23.5 Cel"]);
    assert_eq!(field(r#"{"offset":0,"bits":16,"type":"sign-magnitude","scale":0.1}"#, "80eb"), ["t=-23.5 Cel"]);
    assert_eq!(field(r#"{"offset":0,"bits":32,"type":"float","endian":"little"}"#, "0000bc41"), ["t=23.5 Cel"]);
    assert_eq!(field(r#"{"offset":0,"bits":16,"type":"float"}"#, "4de0"), ["t=23.5 Cel"]);
    assert_eq!(field(r#"{"offset":0,"bits":16,"type":"float"}"#, "7e00"), Vec::<String>::new());
    assert_eq!(field(r#"{"offset":0,"bit":4,"bits":12,"signed":true,"scale":0.1}"#, "fffb"), ["t=-0.5 Cel"]);
    assert_eq!(field(r#"{"offset":-2,"bits":8,"mask":"0x7f","add":-32}"#, "00 b9 00"), ["t=25 Cel"]);
    assert_eq!(
        field(r#"{"offset":0,"bits":32,"endian":"little","mask":"0x0fffffff","signed":true}"#, "fbffff3f"),
        ["t=-5 Cel"]
    );
}

#[test]
fn sensor_formulas_are_exact() {
    let program = r#"{"layout":[{"bits":8},{"name":"device","bits":16},{"name":"flags","bits":16},
        {"when":"bit(flags,0)","then":[{"name":"x0","bits":16},{"name":"x1","bits":16},
            {"name":"temperature","compute":"175.72 * x0 / 65536 - 46.85"},{"name":"humidity","compute":"125 * x1 / 65536 - 6"}]}],
        "observations":[{"property":"urn:t","value":"temperature"},{"property":"urn:h","compute":"min(humidity, 100)"}]}"#;
    assert_eq!(binary(program, "02 0001 0003 6677 8888"), ["t=23.48 Cel", "h=60.7 %"]);
}

#[test]
fn each_history_entry_has_its_own_scope() {
    let program = r#"{"port":true,"layout":[{"when":"port == 3","then":[{"repeat":"rest","layout":[
        {"name":"at","bits":32},{"name":"t","bits":16,"signed":true,"scale":0.1}]}]}],
        "observations":[{"property":"urn:t","value":"t","time":{"path":"at","format":"unix-s"}}]}"#;
    let mapping = compile(Format::Binary, program);
    let payload = hex::decode("03 5f5e1000 00eb 5f5e1e10 ffff".replace(' ', "")).unwrap();
    let observations = mapping.normalize(B256::ZERO, &payload, NOW, &mut WorkCounter::default()).unwrap();
    let times: Vec<_> = observations.iter().map(|observation| observation.time_ms).collect();
    // The entries have the times 0x5f5e1000 and 0x5f5e1e10, in seconds.
    assert_eq!(times, [1_600_000_000_000, 1_600_003_600_000]);
    assert_eq!(summarize(&mapping, &hex::decode("02ffff").unwrap()).unwrap(), Vec::<String>::new());
}

#[test]
fn repeat_index_counts_iterations() {
    // The values are a fixed number of minutes apart, newest first.
    let program = r#"{"layout":[{"name":"minutes","bits":8},{"repeat":"rest","layout":[{"name":"t","bits":16,"signed":true},
        {"name":"ago","compute":"60 * minutes * repeat.index"}]}],
        "observations":[{"property":"urn:t","value":"t","time":{"path":"ago","format":"s-ago"}}]}"#;
    let payload = hex::decode("0a 0015 0014 fff0".replace(' ', "")).unwrap();
    let found =
        compile(Format::Binary, program).normalize(B256::ZERO, &payload, NOW, &mut WorkCounter::default()).unwrap();
    let times: Vec<_> = found.iter().map(|observation| (NOW - observation.time_ms) / 60_000).collect();
    assert_eq!(times, [0, 10, 20]);

    // A bit mask marks the valid values. The inner repetition has its own index, and the index is undefined outside a
    // repetition.
    let program = r#"{"layout":[{"name":"outside","compute":"default(repeat.index, 7)"},{"name":"valid","bits":8},{"repeat":"4","layout":[
        {"repeat":"2","layout":[{"bits":4,"name":"n"},{"name":"twice","compute":"repeat.index"}]},
        {"name":"v","compute":"10 * outside + repeat.index"},{"name":"ok","compute":"bit(valid, repeat.index)"}]}],
        "observations":[{"property":"urn:t","value":"v","when":"ok"}]}"#;
    assert_eq!(binary(program, "05 01020304"), ["t=70 Cel", "t=72 Cel"]);
}

#[test]
fn a_required_field_must_occur_in_some_entry() {
    let program = r#"{"layout":[{"repeat":"rest","layout":[{"name":"tag","bits":8},{"when":"tag","then":[{"name":"t","bits":8}]}]}],
        "observations":[{"property":"urn:t","value":"t","required":true}]}"#;
    assert_eq!(binary(program, "00 0107 00"), ["t=7 Cel"]);
    assert_eq!(binary(program, "00 00"), ["no value"]);
}

#[test]
fn a_field_named_now_hides_the_time_of_the_message() {
    let program = r#"{"layout":[{"name":"now","bits":8}],"observations":[{"property":"urn:t","compute":"now + 1"}]}"#;
    assert_eq!(binary(program, "07"), ["t=8 Cel"]);
}

#[test]
fn explanations_list_each_rule_as_applied_or_unused() {
    let explain =
        |mapping: Mapping, payload: &[u8]| mapping.explain(B256::ZERO, payload, NOW, &mut WorkCounter::default());
    let program = r#"{"layout":[{"name":"t","bits":8},{"when":"t","then":[{"name":"h","bits":8}]}],
        "observations":[{"property":"urn:t","value":"t"},{"property":"urn:h","value":"h"}]}"#;
    assert_eq!(explain(compile(Format::Binary, program), &[0]).unused, ["/observations/1"]);
    for (members, expected) in [(r#""value":"a""#, "1"), (r#""value":"b""#, "no matching record; available records: a")]
    {
        let applied = explain(one_rule(Format::SenmlJson, "t", members), br#"[{"n":"a","v":1}]"#).applied;
        assert_eq!(Vec::from_iter(applied.iter().map(|step| step.found[0].1.as_str())), [expected]);
    }
}

#[test]
fn a_second_record_is_the_first_with_the_most_similar_name_and_of_no_other_instance() {
    for (name, selector, first, second, expected) in [
        ("v.b", "u*", "u.a", "u.b", "2"),
        ("v.c", "u*", "u.a", "u.b", "1"),
        ("/3303/1/5700", "/3303/*/5701", "/3303/0/5701", "/3303/1/5701", "2"),
        ("/3303/1/5700", "/3303/*/5701", "/3303/0/5701", "/3303/11/5701", ""),
        // These are not instances of one LwM2M object.
        ("/3304/1/5700", "/3303/*/5701", "/3303/0/5701", "x", "1"),
        ("/1/v", "/*/u", "/0/u", "x", "1"),
        ("d/1/v", "d/*/u", "d/0/u", "x", "1"),
        ("/d/1v", "/d/*u", "/d/0u", "x", "1"),
    ] {
        let members = format!(r#""compute":"a + b","with":{{"a":"{name}","b":"{selector}"}}"#);
        let pack = format!(r#"[{{"n":"{name}","v":0}},{{"n":"{first}","v":1}},{{"n":"{second}","v":2}}]"#);
        assert_eq!(temperatures(Format::SenmlJson, &members, &pack), expected, "{pack}");
    }
}

#[test]
fn senml_units_come_from_records() {
    let mapping = compile(
        Format::SenmlJson,
        r#"{"observations":[{"property":"urn:t","value":{"suffix":"temp"}},{"property":"urn:h","value":"dev:hum","required":true},
        {"property":"urn:p","position":{"latitude":{"unit":"lat"},"longitude":{"unit":"lon"}}}]}"#,
    );
    let pack = br#"[{"bn":"dev:","bt":1600000000,"n":"temp","u":"K","v":300.15},{"n":"hum","u":"%RH","v":40},{"n":"temp","v":1,"u":"Cel","t":60},
        {"n":"x","u":"lat","v":60.1},{"n":"x","u":"lon","v":24.3}]"#;
    let expected = ["t=27 Cel", "t=1 Cel", "h=40 %", r#"p={"latitude":60.1,"longitude":24.3} deg"#];
    assert_eq!(summarize(&mapping, pack).unwrap(), expected);
    assert_eq!(summarize(&mapping, br#"[{"n":"dev:temp","v":1}]"#), Err(Error::NoValue));
    assert!(matches!(summarize(&mapping, br#"[{"n":"dev:hum","v":1,"u":"Cel"}]"#), Err(Error::Incommensurable { .. })));
}

#[test]
fn events_and_calls_of_contracts_are_read() {
    let event = compile(
        Format::AbiEvent,
        r#"{"event":"event Sealed(bytes32 indexed container, int32 temperature, string seal, address by)","subject":"container",
        "observations":[{"property":"urn:t","value":"temperature","scale":0.01},{"property":"urn:s","value":"seal"},{"property":"urn:d","value":"by"}]}"#,
    );
    let container = B256::repeat_byte(0xc0);
    let word = |hex: &str| format!("{hex:0>64}");
    let data = hex::decode(
        [word("f00").as_str(), &word("60"), &word(&"ab".repeat(20)), &word("3"), &format!("{:0<64}", "612d31")]
            .concat(),
    )
    .unwrap();
    let payload = abi::event_payload(&[event.signature().unwrap().hash(), container], &data);
    assert_eq!(
        summarize(&event, &payload).unwrap(),
        ["t=38.4 Cel", "s=\"a-1\"", r#"d="0xabababababababababababababababababababab""#]
    );
    let observations = event.normalize(B256::ZERO, &payload, NOW, &mut WorkCounter::default()).unwrap();
    assert!(observations.iter().all(|observation| observation.subject == container));
    let call = compile(
        Format::AbiCall,
        r#"{"call":"move(uint256 id, (int256 t, bool ok) reading)","observations":[{"property":"urn:t","value":"reading.t","subject":"id","when":{"path":"reading.ok","equals":true}}]}"#,
    );
    let hash = call.signature().unwrap().hash();
    let payload = [&hash[..4], &hex::decode([word("7"), word("19"), word("1")].concat()).unwrap()].concat();
    assert_eq!(summarize(&call, &payload).unwrap(), ["t=25 Cel"]);
}

#[test]
fn epcis_events_yield_one_observation_per_identifier() {
    let mapping = compile(
        Format::Epcis,
        r#"{"observations":[{"property":"urn:s","value":"$.why.bizStep"},
        {"property":"urn:t","each":"$.sensors","value":"@.value","unit":{"path":"@.unit"},"time":{"path":"@.time","format":"unix-ms"},"subject":"given",
         "when":{"path":"@.type","equals":"https://gs1.org/voc/Temperature"}}]}"#,
    );
    let payload = br#"{"type":"ObjectEvent","action":"OBSERVE","eventTime":"2020-05-08T15:00:00Z","eventTimeZoneOffset":"+01:00","bizStep":"shipping",
        "epcList":["urn:a:1","urn:a:2"],"sensorElementList":[{"sensorReport":[{"type":"Temperature","value":50,"uom":"FAH"},{"type":"Speed","value":1,"uom":"MTS"}]}]}"#;
    let observations = mapping.normalize(B256::ZERO, payload, NOW, &mut WorkCounter::default()).unwrap();
    let subjects: Vec<_> = observations.iter().map(|observation| observation.subject).collect();
    assert_eq!(subjects, [keccak256("urn:a:1"), keccak256("urn:a:2"), B256::ZERO]);
    assert_eq!(summarize(&mapping, payload).unwrap().last().unwrap(), "t=10 Cel");
}

#[test]
fn errors_include_json_pointer() {
    for (format, program, at) in [
        (Format::Json, r#"{"observations":[}"#, "byte 17"),
        (Format::Json, r#"{"observations":[]}"#, "/observations"),
        (Format::Json, r#"{"observation":[]}"#, "/observation"),
        (Format::Json, r#"{"observations":[{"property":"urn:x","value":"$.a"}]}"#, "/observations/0/property"),
        (Format::Json, r#"{"observations":[{"property":"urn:t","value":"$.a","unit":"m"}]}"#, "/observations/0/unit"),
        (
            Format::Json,
            r#"{"observations":[{"property":"urn:t","value":"$.a","unit":"Celsius"}]}"#,
            "/observations/0/unit",
        ),
        (Format::Json, r#"{"observations":[{"property":"urn:t","value":"$.a[*]"}]}"#, "/observations/0/value"),
        (Format::Json, r#"{"observations":[{"property":"urn:t","value":"@.a"}]}"#, "/observations/0/value"),
        (Format::Json, r#"{"observations":[{"property":"urn:t"}]}"#, "/observations/0/value"),
        (Format::Json, r#"{"observations":[{"property":"urn:t","value":"$.a","scale":"x"}]}"#, "/observations/0/scale"),
        (Format::Json, r#"{"observations":[{"property":"urn:t","compute":"a +"}]}"#, "/observations/0/compute"),
        (
            Format::Json,
            r#"{"observations":[{"property":"urn:t","value":"$.a","time":{"path":"$.t","format":"unix"}}]}"#,
            "/observations/0/time/format",
        ),
        (Format::Json, r#"{"observations":[{"property":"urn:s","value":"@~"}]}"#, "/observations/0/value"),
        (
            Format::Json,
            r#"{"time":{"fallback":true},"observations":[{"property":"urn:t","value":"$"}]}"#,
            "/time/value",
        ),
        (
            Format::Json,
            r#"{"observations":[{"property":"urn:t","value":"$","table":[[1,2],[1,3]]}]}"#,
            "/observations/0/table/1",
        ),
        (Format::Text, r#"{"observations":[{"property":"urn:t","each":"$","value":"{}"}]}"#, "/observations/0/each"),
        (Format::MBus, r#"{"observations":[{"property":"urn:t","each":"$","value":"t"}]}"#, "/observations/0/each"),
        (Format::Json, r#"{"format":"Cbor","observations":[{"property":"urn:t","value":"$.a"}]}"#, "/format"),
        (Format::Binary, r#"{"observations":[{"property":"urn:t","value":"x"}]}"#, "/observations/0/value"),
        (
            Format::Binary,
            r#"{"observations":[{"property":"urn:t","value":{"bits":8}}]}"#,
            "/observations/0/value/offset",
        ),
        (
            Format::Binary,
            r#"{"layout":[{"name":"a","bits":12,"endian":"little"}],"observations":[{"property":"urn:t","value":"a"}]}"#,
            "/layout/0/endian",
        ),
        (
            Format::Binary,
            r#"{"layout":[{"switch":"a","cases":{"x":[]}}],"observations":[{"property":"urn:t","constant":1}]}"#,
            "/layout/0/cases/x",
        ),
        (
            Format::AbiEvent,
            r#"{"event":"E(uint a)","observations":[{"property":"urn:t","value":"b"}]}"#,
            "/observations/0/value",
        ),
        (Format::AbiCall, r#"{"call":"f(uint7 a)","observations":[{"property":"urn:t","value":"a"}]}"#, "/call"),
    ] {
        match Mapping::compile(&model(), format, program.as_bytes()) {
            Err(Error::InvalidMapping { at: location, .. }) => assert_eq!(location, at, "{program}"),
            other => panic!("{program}: {other:?}"),
        }
    }
}

#[test]
fn enforces_list_length_limits() {
    let absent = |count: usize| {
        let program = format!(
            r#"{{"observations":[{{"property":"urn:t","value":"$.a","absent":[{}]}}]}}"#,
            vec!["1"; count].join(",")
        );
        Mapping::compile(&model(), Format::Json, program.as_bytes())
    };
    assert!(absent(64).is_ok());
    assert!(absent(65).unwrap_err().to_string().contains("at most 64 values"));
    let parts = |count: usize| {
        let parts = vec!["\"$.a\""; count].join(",");
        let time = format!(r#"{{"path":[{parts}],"format":"iso8601"}}"#);
        let program = format!(r#"{{"time":{time},"observations":[{{"property":"urn:t","value":"$.a"}}]}}"#);
        Mapping::compile(&model(), Format::Json, program.as_bytes())
    };
    assert!(parts(4).is_ok());
    assert!(parts(0).is_err() && parts(5).unwrap_err().to_string().contains("1 to 4 selectors"));
}

#[test]
fn enforces_observation_step_and_size_limits() {
    let mapping = compile(Format::Json, r#"{"observations":[{"property":"urn:t","each":"$","value":"@"}]}"#);
    let list = |count: usize| format!("[{}]", vec!["1"; count].join(","));
    assert_eq!(summarize(&mapping, list(256).as_bytes()).unwrap().len(), 256);
    assert_eq!(
        summarize(&mapping, list(257).as_bytes()),
        Err(Error::LimitExceeded { what: "observations", limit: 256 })
    );
    let endless = r#"{"layout":[{"repeat":"60000","layout":[{"name":"a","compute":"1"}]}],"observations":[{"property":"urn:s","constant":"x"}]}"#;
    assert_eq!(binary(endless, "00"), ["steps exceed the limit of 4096"]);
    let long = vec![b' '; 24 * 1024 + 1];
    assert!(matches!(summarize(&mapping, &long), Err(Error::LimitExceeded { .. })));
}

#[test]
fn a_missing_value_is_rejected_with_the_reason_of_the_mapping() {
    let program = |members: &str| format!(r#"{{"observations":[{{"property":"urn:t","value":"$.t",{members}}}]}}"#);
    let mapping = compile(Format::Json, &program(r#""absent":[85],"missing":"attach the probe""#));
    assert!(summarize(&mapping, br#"{"t":5}"#).is_ok());
    for payload in ["{}", r#"{"t":85}"#] {
        let error = summarize(&mapping, payload.as_bytes()).unwrap_err();
        assert_eq!(error.to_string(), "expected a value, found none: attach the probe");
    }

    let is_valid = |members: &str| Mapping::compile(&model(), Format::Json, program(members).as_bytes()).is_ok();
    assert_eq!([1_024, 1_025].map(|bytes| is_valid(&format!(r#""missing":"{}""#, "x".repeat(bytes)))), [true, false]);
    assert!(!is_valid(r#""missing":"x","default":1"#));
}
