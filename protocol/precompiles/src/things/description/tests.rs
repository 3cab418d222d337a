//! Tests of Thing Description validation.
use super::*;

const ID: &str = "urn:example:lamp";

fn lamp(more: &str) -> String {
    format!(
        r#"{{"@context": ["https://www.w3.org/2022/wot/td/v1.1", {{"iot": "http://iot.example/"}}], "id": "{ID}",
        "title": "Lamp", "securityDefinitions": {{"b": {{"scheme": "basic", "in": "header"}}, "n": {{"scheme": "nosec"}},
        "c": {{"scheme": "combo", "oneOf": ["b", "n"]}}}}, "security": ["b"]{more}}}"#
    )
}

fn error_for(document: &str) -> String {
    check(ID, document.as_bytes()).unwrap_err()
}

#[test]
fn accepts_a_full_description() {
    let more = r#", "@type": ["Thing", "iot:Lamp"], "titles": {"de": "Lampe"}, "support": "mailto:a@example.com",
        "created": "2018-11-13T20:20:39Z", "modified": "2018-11-13T20:20:39.5+02:00", "base": "coap://lamp.example/",
        "version": {"instance": "1.0"}, "profile": ["https://p.example"], "schemaDefinitions": {"e": {"type": "object"}},
        "uriVariables": {"step": {"type": "integer", "minimum": 0}},
        "links": [{"href": "a.png", "rel": "icon", "sizes": "16x16"}, {"href": "b", "rel": "type", "hreflang": "de-AT"}],
        "forms": [{"href": "all", "op": "readallproperties"}],
        "properties": {"state": {"type": "string", "enum": ["on", "off"], "observable": true,
            "forms": [{"href": "s", "op": ["readproperty", "observeproperty"], "security": "c", "cov:method": "GET"}]}},
        "actions": {"toggle": {"safe": false, "input": {"oneOf": [{"type": "null"}]},
            "forms": [{"href": "t", "response": {"contentType": "text/plain"},
                "additionalResponses": [{"success": false, "schema": "e"}]}]}},
        "events": {"hot": {"data": {"type": "array", "minItems": 10e-1, "maxItems": 1e4096, "items": [{"type": "number", "multipleOf": 0.5}]},
            "forms": [{"href": "h", "subprotocol": "longpoll"}]}}"#;
    check(ID, lamp(more).as_bytes()).unwrap();
    check(ID, lamp("").as_bytes()).unwrap();
}

#[test]
fn errors_name_the_path_of_the_invalid_member() {
    for (more, reason) in [
        (r#", "version": {"model": "1"}"#, "version.instance is missing"),
        (r#", "created": "yesterday""#, "created is not a date and time"),
        (r#", "created": "2018-13-13T20:20:39Z""#, "created is not a date and time"),
        (r#", "links": [{"rel": "x"}]"#, "links[0].href is missing"),
        (r#", "links": [{"href": "x", "sizes": "big", "rel": "icon"}]"#, "links[0].sizes"),
        (r#", "links": [{"href": "a", "rel": "type"}, {"href": "b", "rel": "type"}]"#, "more than one model"),
        (r#", "links": [{"href": "a", "hreflang": "not a tag"}]"#, "links[0].hreflang"),
        (r#", "forms": [{"href": "x"}]"#, "forms[0].op is missing"),
        (r#", "forms": []"#, "forms is empty"),
        (r#", "@type": "tm:ThingModel""#, "Thing Model"),
        (r#", "schemaDefinitions": {}"#, "schemaDefinitions is empty"),
        (r#", "profile": []"#, "profile"),
        (r#", "titles": {"de": 1}"#, "titles"),
        (r#", "properties": {"p": {}}"#, "properties.p.forms is missing"),
        (r#", "properties": {"p": {"forms": [{"href": 1}]}}"#, "properties.p.forms[0].href is not a string"),
        (r#", "properties": {"p": {"type": "float", "forms": [{"href": "x"}]}}"#, "properties.p.type is not one of"),
        (r#", "properties": {"p": {"enum": [], "forms": [{"href": "x"}]}}"#, "properties.p.enum is empty"),
        (r#", "properties": {"p": {"enum": [1, 1], "forms": [{"href": "x"}]}}"#, "a duplicate value"),
        (
            r#", "properties": {"p": {"enum": [{"a": 10}, 2, {"a": 1e1}], "forms": [{"href": "x"}]}}"#,
            "a duplicate value",
        ),
        (
            r#", "properties": {"a name of more than 32 characters": 1}"#,
            "properties.a name of more than 32 character is",
        ),
        (r#", "properties": {"p": {"minLength": -1, "forms": [{"href": "x"}]}}"#, "minLength"),
        (r#", "properties": {"p": {"minLength": 15e-1, "forms": [{"href": "x"}]}}"#, "minLength"),
        (r#", "properties": {"p": {"multipleOf": 0, "forms": [{"href": "x"}]}}"#, "multipleOf"),
        (r#", "properties": {"p": {"readOnly": "yes", "forms": [{"href": "x"}]}}"#, "readOnly"),
        (r#", "properties": {"p": {"forms": [{"href": "x", "op": []}]}}"#, "properties.p.forms[0].op is empty"),
        (r#", "properties": {"p": {"forms": [{"href": "x", "security": "z"}]}}"#, "names z, which is not defined"),
        (r#", "actions": {"a": {"forms": [{"href": "x", "op": "invokeAction"}]}}"#, "invokeAction is not one of"),
        (r#", "actions": {"a": "b"}"#, "actions.a is not an object"),
        (r#", "actions": {"a": {"input": {"type": "odd"}, "forms": [{"href": "x"}]}}"#, "actions.a.input.type"),
        (r#", "events": {"e": {"forms": [{"href": "x", "op": "readproperty"}]}}"#, "readproperty is not one of"),
        (r#", "profile": ["urn:p", 1]"#, "profile"),
        (r#", "links": [{"href": "x", "sizes": "ax16", "rel": "icon"}]"#, "links[0].sizes"),
        (r#", "links": [{"href": "x", "sizes": "16xa", "rel": "icon"}]"#, "links[0].sizes"),
        (r#", "links": [{"href": "x", "sizes": "16x16", "rel": "item"}]"#, "links[0].sizes"),
        (r#", "uriVariables": {"v": {"multipleOf": -1}}"#, "uriVariables.v.multipleOf"),
        (r#", "uriVariables": {"v": {"required": ["a", 1]}}"#, "uriVariables.v.required"),
        (r#", "uriVariables": {"v": {"required": ["a"]}}"#, ""),
        (r#", "actions": {"a": {"safe": 1, "forms": [{"href": "x"}]}}"#, "actions.a.safe"),
        (r#", "events": {"e": {"safe": 1, "forms": [{"href": "x"}]}}"#, ""),
        (r#", "title": "again""#, "not JSON"),
        (r#", "id2": 1"#, ""),
    ] {
        match reason {
            "" => check(ID, lamp(more).as_bytes()).unwrap(),
            reason => assert!(error_for(&lamp(more)).contains(reason), "{more}: {}", error_for(&lamp(more))),
        }
    }
}

#[test]
fn detects_a_duplicate_among_thousands_of_enum_values() {
    let values: Vec<_> =
        (0..3_000).map(|n| n.to_string()).chain([r#""1""#.into(), "[1]".into(), "true".into()]).collect();
    let property = |more: &str| {
        let values = values.join(",");
        lamp(&format!(r#", "properties": {{"p": {{"enum": [{values}{more}], "forms": [{{"href": "x"}}]}}}}"#))
    };
    assert!(check(ID, property("").as_bytes()).is_ok());
    assert!(error_for(&property(",2999.0")).contains("a duplicate value"));
}

#[test]
fn mandatory_members_are_required() {
    for (from, to, reason) in [
        (r#""title": "Lamp","#, "", "title is missing"),
        (r#""security": ["b"]"#, r#""security": []"#, "security is empty"),
        (r#", "security": ["b"]"#, "", "security is missing"),
        (r#""security": ["b"]"#, r#""security": "z""#, "security names z"),
        (r#""scheme": "nosec""#, r#""scheme": "mostSecure""#, "securityDefinitions.n.scheme is unknown"),
        (r#""in": "header""#, r#""in": "trunk""#, "securityDefinitions.b.in is not one of"),
        (r#"["b", "n"]"#, r#"["b"]"#, "combines fewer than two"),
        (r#"["b", "n"]"#, r#"["b", "q"]"#, "not defined"),
        ("2022/wot/td/v1.1", "2030/wot/td/v9", "@context"),
        ("\"@context\"", "\"context\"", "@context is missing"),
        ("urn:example:lamp", "urn:other", "id differs"),
    ] {
        let document = lamp("").replace(from, to);
        assert_ne!(document, lamp(""), "{from}");
        assert!(error_for(&document).contains(reason), "{from}: {}", error_for(&document));
    }
}

#[test]
fn rejects_truncated_and_deeply_nested_documents() {
    let document = lamp("");
    for end in 0..document.len() {
        assert!(check(ID, &document.as_bytes()[..end]).is_err());
    }
    let deep = format!("{}{}", "[".repeat(5_000), "]".repeat(5_000));
    assert!(error_for(&deep).contains("not JSON"));
}

#[test]
fn a_security_scheme_is_checked_for_its_own_members_only() {
    for (scheme, is_valid) in [
        (r#""digest", "qop": "auth-int""#, true),
        (r#""digest", "qop": "none""#, false),
        (r#""oauth2", "flow": "client", "scopes": ["a"]"#, true),
        (r#""oauth2", "flow": "client", "scopes": [1]"#, false),
        (r#""basic", "qop": "none", "scopes": [1]"#, true),
        (r#""iot:Custom""#, true),
        (r#"":Custom""#, false),
    ] {
        assert_eq!(check(ID, lamp("").replace(r#""nosec""#, scheme).as_bytes()).is_ok(), is_valid, "{scheme}");
    }
}

#[track_caller]
fn assert_grammar(accepts: fn(&str) -> bool, valid: &[&str], invalid: &[&str]) {
    for text in valid.iter().chain(invalid) {
        assert_eq!(accepts(text), valid.contains(text), "{text}");
    }
}

#[test]
fn a_language_tag_starts_with_letters_and_has_subtags_of_one_to_eight_characters() {
    assert_grammar(is_language_tag, &["de", "de-1996", "x-abcdefgh"], &["", "de-", "x-abcdefghi", "de-A_T", "d1-AT"]);
}

#[test]
fn a_uri_has_a_scheme_a_remainder_and_no_excluded_character() {
    assert_grammar(is_uri, &["a:!", "coap+tcp://a", "a1-b.c:d"], &["a", ":b", "1a:b", "a_b:c", "a:"]);
    for excluded in " \n<>\"{}|\\^`".chars() {
        assert!(!is_uri(&format!("urn:a{excluded}b")), "{excluded:?}");
    }
}

#[test]
fn a_date_and_time_has_its_separators_and_a_possible_day_hour_and_minute() {
    let invalid = [
        "2018/01/01T00:00:00Z",
        "2018-01-00T00:00:00Z",
        "2018-01-32T00:00:00Z",
        "2018-01-01T24:00:00Z",
        "2018-01-01T00:60:00Z",
    ];
    assert_grammar(is_date_time, &["2018-01-01T00:00:00Z", "2018-12-31T23:59:59Z"], &invalid);
}

#[test]
fn an_affordance_may_list_several_mappings() {
    let mappings = [1, 2, 3].map(B256::repeat_byte);
    let document = format!(r#"{{"actions": {{"a": {{"{MAPPING_TERM}": ["{}", "{}"]}}}}}}"#, mappings[0], mappings[1]);
    let listed = mappings.map(|mapping| affordance(document.as_bytes(), "actions", "a", mapping, Rules::LATEST));
    assert_eq!(listed, [Some(true), Some(true), Some(false)]);
}
