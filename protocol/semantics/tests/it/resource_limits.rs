//! Checks that mappings and payloads cannot cause more work than they are charged for.
use alloy_primitives::B256;
use pervade_rules::Rules;
use pervade_semantics::{Error, Format, Mapping, SemanticModel, WorkCounter};

const NOW: u64 = 1_700_000_000_000;

fn compile(format: Format, program: &str) -> Result<Mapping, Error> {
    let model = br#"{"iri":"urn:m","properties":[{"iri":"urn:t","exponent":-2},{"iri":"urn:s","kind":"Text"}]}"#;
    Mapping::compile(&SemanticModel::parse(model).unwrap(), format, program.as_bytes())
}

#[test]
fn encoding_enforces_payload_size_limit() {
    let from = compile(Format::Json, r#"{"observations":[{"property":"urn:t","value":"$.t"}]}"#).unwrap();
    let observations = from.normalize(B256::ZERO, br#"{"t":5}"#, NOW, &mut WorkCounter::default()).unwrap();
    let written = |field: &str| {
        let program =
            format!(r#"{{"layout":[{{"name":"t",{field}}}],"observations":[{{"property":"urn:t","value":"t"}}]}}"#);
        compile(Format::Binary, &program).unwrap().write(&observations, &mut WorkCounter::default())
    };
    let last = Rules::LATEST.mapping.payload_bytes_max - 1;
    let payload = written(&format!(r#""offset":{last},"bits":8"#)).unwrap();
    assert_eq!((payload.len(), payload.last()), (Rules::LATEST.mapping.payload_bytes_max, Some(&5)));
    for field in [
        format!(
            r#""offset":{payload_bytes_max},"bits":8"#,
            payload_bytes_max = Rules::LATEST.mapping.payload_bytes_max
        ),
        format!(r#""offset":{last},"bits":16"#),
        r#""offset":4000000000,"bits":8"#.to_owned(),
        r#""offset":"2^62","bits":8"#.to_owned(),
        r#""bytes":"10^12""#.to_owned(),
        r#""bytes":"2^62""#.to_owned(),
    ] {
        assert_eq!(
            written(&field),
            Err(Error::LimitExceeded {
                what: "bytes of a payload",
                limit: Rules::LATEST.mapping.payload_bytes_max as u64
            }),
            "{field}"
        );
    }
}

#[test]
fn enforces_constant_size_limit() {
    let rule = |members: &str| {
        let program = format!(r#"{{"observations":[{{"property":"urn:t",{members}}}]}}"#);
        compile(Format::Json, &program).map(drop)
    };
    for members in [
        r#""value":"$","scale":1e-383"#,
        r#""value":"$","scale":"1/1e462""#,
        r#""compute":"x * 1e462""#,
        // The binary64 values with the smallest and the largest magnitude.
        r#""value":"$","absent":[4.9406564584124654e-324,-1.7976931348623157e308]"#,
    ] {
        assert_eq!(rule(members), Ok(()), "{members}");
    }
    for (members, location) in [
        (r#""value":"$","scale":1e-384"#, "/observations/0/scale"),
        (r#""value":"$","scale":"1/1e463""#, "/observations/0/scale"),
        (r#""value":"$","table":[[1,2],[3,1e4000]]"#, "/observations/0/table/1/1"),
        (r#""compute":"x * 1e463""#, "/observations/0/compute"),
    ] {
        match rule(members) {
            Err(Error::InvalidMapping { at, .. }) => assert_eq!(at, location, "{members}"),
            other => panic!("{members}: {other:?}"),
        }
    }
}

#[test]
fn document_settings_are_compiled_once() {
    let rules = vec![r#"{"property":"urn:t","value":{"offset":4,"bits":8}}"#; 100].join(",");
    let time = r#"{"path":{"offset":0,"bits":32},"format":"unix-s"}"#;
    let mapping = compile(Format::Binary, &format!(r#"{{"time":{time},"observations":[{rules}]}}"#)).unwrap();
    let found = mapping.normalize(B256::ZERO, &[0x5f, 0x5e, 0x10, 0, 7], NOW, &mut WorkCounter::default()).unwrap();
    assert_eq!((found.len(), found[99].time_ms), (100, 1_600_000_000_000));
    // Names resolve differently in a rule with `each`, so the setting is compiled separately for it.
    let program = r#"{"when":"ok","observations":[{"property":"urn:t","value":"$.t"},{"property":"urn:t","each":"$.l","value":"@.t"},
        {"property":"urn:t","value":"$.t"}]}"#;
    let payload = br#"{"ok":1,"t":1,"l":[{"ok":0,"t":2},{"ok":1,"t":3}]}"#;
    let mapping = compile(Format::Json, program).unwrap();
    let found = mapping.normalize(B256::ZERO, payload, NOW, &mut WorkCounter::default()).unwrap();
    assert_eq!(found.iter().map(|observation| observation.number.as_i64()).collect::<Vec<_>>(), [100, 300, 100]);
}

#[test]
fn enforces_numeric_string_length_limit() {
    let mapping = compile(Format::Json, r#"{"observations":[{"property":"urn:t","value":"$","absent":[7]}]}"#).unwrap();
    let read = |text: &str, bytes: usize| {
        let payload = format!("\"{text:0>bytes$}\"");
        let found = mapping.normalize(B256::ZERO, payload.as_bytes(), NOW, &mut WorkCounter::default());
        found.map(|found| found.iter().map(|observation| observation.number.as_i64()).collect::<Vec<_>>())
    };
    assert_eq!((read("21.5", 4), read("21.5", 1_100)), (Ok(vec![2_150]), Ok(vec![2_150])));
    assert!(matches!(read("21.5", 1_101), Err(Error::InvalidValue { .. })));
    assert_eq!((read("7.0", 3), read("7", 1_100)), (Ok(Vec::new()), Ok(Vec::new())), "absent");
}

#[test]
fn enforces_width_limit_on_dynamically_sized_fields() {
    let layout = r#"{"layout":[{"name":"n","bits":8},{"name":"x","bytes":"n"}],"observations":[{"property":"urn:s","value":"x"}]}"#;
    let mapping = compile(Format::Binary, layout).unwrap();
    let read = |bytes: u8| {
        let payload = [vec![bytes], vec![0; usize::from(bytes) - 1], vec![9]].concat();
        mapping.normalize(B256::ZERO, &payload, NOW, &mut WorkCounter::default()).map(|found| found[0].data.clone())
    };
    assert_eq!((read(1), read(32)), (Ok(b"9".to_vec()), Ok(b"9".to_vec())));
    assert_eq!(read(33), Err(Error::LimitExceeded { what: "bits of a number", limit: 256 }));
}

#[test]
fn numeric_strings_are_charged_only_when_used_as_numbers() {
    let work = |property: &str, text: &str| {
        let program = format!(r#"{{"observations":[{{"property":"{property}","value":"$.a"}}]}}"#);
        let mut counter = WorkCounter::default();
        let payload = format!(r#"{{"a":"{text}"}}"#);
        let _ = compile(Format::Json, &program).unwrap().normalize(B256::ZERO, payload.as_bytes(), NOW, &mut counter);
        counter.work
    };
    assert_eq!(work("urn:s", "12e3901"), work("urn:s", "12x3901"));
    assert!(work("urn:t", "12e3901") > 100_000);
}
