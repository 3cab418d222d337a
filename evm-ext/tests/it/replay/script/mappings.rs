//! The features of the mapping language that the bundled mappings do not use.
use super::{devices::*, semantics::exercise, *};
use alloy_sol_types::SolValue;
use pervade_contracts::ISemantics::*;
use serde_json::{Value, json};

pub(super) fn record(chain: &mut Recorder) {
    let number =
        |iri, unit: &str, exponent| Property { unit: unit.into(), exponent, ..property(iri, ValueKind::Number) };
    let properties = vec![
        number("urn:n", "", -40),
        number("urn:t", "Cel", -2),
        property("urn:s", ValueKind::Text),
        property("urn:b", ValueKind::Bool),
        property("urn:x", ValueKind::Bytes),
        Property { exponent: -7, ..property("urn:p", ValueKind::Position) },
    ];
    let model = define_model(chain, defineModelCall { iri: "urn:language".into(), properties });
    for script in [expressions, operands, times, subjects, queries, envelopes, layouts, records, structures] {
        script(&mut Examples { chain, model });
        chain.block();
    }
}

struct Examples<'a> {
    chain: &'a mut Recorder,
    model: B256,
}

impl Examples<'_> {
    #[track_caller]
    fn define(&mut self, format: Format, document: &Value) -> B256 {
        define_mapping(self.chain, self.model, format, &document.to_string())
    }

    /// Decodes payloads that may or may not be valid.
    #[track_caller]
    fn decode<P: AsRef<[u8]>>(&mut self, format: Format, document: Value, payloads: impl IntoIterator<Item = P>) {
        let mapping = self.define(format, &document);
        for payload in payloads {
            self.chain
                .send(OWNER, normalizeCall { mappingId: mapping, subject: word(1), payload: bytes(payload) })
                .any();
        }
    }

    /// Applies one rule to each element of JSON arrays, which have up to 16 of these values. A rejected value does not
    /// affect the others.
    #[track_caller]
    fn each(&mut self, mut rule: Value, values: Value) {
        rule["each"] = json!("$");
        let mapping = self.define(Format::Json, &json!({"observations": [rule]}));
        for values in values.as_array().unwrap().chunks(16) {
            let payload = bytes(json!(values).to_string());
            self.chain.send(OWNER, recordCall { mappingId: mapping, subject: word(2), payload }).any();
        }
    }

    /// Records and translates a valid payload, and decodes corrupted copies.
    #[track_caller]
    fn exercise(&mut self, format: Format, document: Value, payload: &[u8]) {
        let mapping = self.define(format, &document);
        exercise(self.chain, mapping, payload, 12);
    }
}

/// Returns a rule for each selector.
fn rules(property: &str, selectors: &[&str]) -> Vec<Value> {
    selectors.iter().map(|selector| json!({"property": property, "value": selector})).collect()
}

fn expressions(examples: &mut Examples<'_>) {
    let formulas = "abs(a);floor(a);ceil(a);round(a);trunc(a);min(a,b);max(a,b);default(c,b);a%b;a/b;a^b;-a^2;a-b-1*2;\
        (a<b)+2*(a<=b)+4*(a==b)+8*(a!=b)+16*(a>=b)+32*(a>b);(a&&b)+2*(a||b)+4*!a;and(a,b)+or(a,0xf0)*xor(a,b);shl(a,b);\
        shr(a,b);bit(a,b);bits(a,b,4);signed(a,b);float(a,16);date(2024,b,a,23,59,59);degrees(a);ln(a);log10(a);exp(a);\
        sqrt(a);sin(a);cos(a);atan2(a,b);now+a";
    let pairs =
        [(2.5, 2.0), (-3.5, -0.5), (0.0, 0.0), (29.0, 2.0), (-7.0, 3.0), (128.0, 8.0), (15_460.0, 5.0), (1.0, 129.0)];
    let values = pairs.map(|(a, b)| json!({"a": a, "b": b}));
    for formula in formulas.split(';') {
        examples.each(json!({"property": "urn:n", "compute": formula}), json!(values));
    }
}

fn operands(examples: &mut Examples<'_>) {
    let values = json!([
        0,
        1,
        5,
        10,
        30,
        31,
        "1.234,5",
        "21.5 °C",
        "70 F",
        "n/a",
        "0x7fff",
        " 7 ",
        "ON",
        "no",
        true,
        null,
        [1],
        32_767
    ]);
    for members in [
        json!({}),
        json!({"table": [[1, 50], [10, 25], [30, 0]]}),
        json!({"enum": {"0": 7, "ON": 8}, "otherwise": null}),
        json!({"absent": [32_767, "n/a"], "default": 3, "scale": "1/3", "add": -1}),
        json!({"point": ","}),
        json!({"match": "{} F", "unit": "[degF]"}),
        json!({"scale": "1/8", "exact": true}),
        json!({"when": {"any": [{"path": "@", "minimum": 5, "maximum": 30}, {"path": "@", "in": [0, " 7 "]}]}}),
        json!({"property": "urn:s"}),
        json!({"property": "urn:b"}),
        json!({"property": "urn:x"}),
    ] {
        let mut rule = json!({"property": "urn:t", "value": "@"});
        rule.as_object_mut().unwrap().extend(members.as_object().unwrap().clone());
        examples.each(rule, values.clone());
    }
    for aggregate in ["sum", "mean", "min", "max", "count"] {
        let values = json!([[1, 2, 4.5], {"a": 3, "b": -1}, 7, [], [1, null], ["x"]]);
        examples.each(json!({"property": "urn:n", "value": "@", "aggregate": aggregate}), values);
    }
    let phases = json!([{"p": [{"u": 230, "i": 2}, {"u": 231, "i": 1}]}]);
    examples.each(json!({"property": "urn:n", "over": "@.p", "compute": "u * i", "aggregate": "sum"}), phases);
    let places = json!([
        ["52.52 N", "13 W"],
        ["S 52 31.2", "E 13"],
        ["52°31'12\"N", 180],
        [90, -180],
        [90.000_000_1, 0],
        [0, 180.1]
    ]);
    examples.each(json!({"property": "urn:p", "position": {"latitude": "@[0]", "longitude": "@[1]"}}), places);
    for (codes, units) in [
        ("ucum", json!(["°C", "°F", "K", "degC", "℃", "mK", "m"])),
        ("cefact", json!(["CEL", "FAH", "KEL", 4_408_652, "XXX"])),
        ("senml", json!(["Cel", "K", "dBm"])),
    ] {
        examples.each(json!({"property": "urn:t", "constant": 40, "unit": {"path": "@", "codes": codes}}), units);
    }
}

fn times(examples: &mut Examples<'_>) {
    let zone = "CET-1CEST,M3.5.0,M10.5.0/3";
    let iso = "2026-12-01T12:30:00.1239+05:30 20261201T123000,5Z 2026-W51-5 2026-W53-7 2026-352 2024-366 2026-366 2026-02-29 \
        2026-12-01T24:00:00Z 2026-12-01T23:59:60Z 2026-12-01T12Z 2026-12-01T12:00Z/2026-12-01T13:00Z 1969-12-31T23:59:59Z \
        2026-03-29T01:59:59 2026-03-29T02:30:00 2026-03-29T03:00:00 2026-10-25T02:30:00 2026-10-25T03:00:00 2100-03-01";
    for (time, values) in [
        (json!({"format": "iso8601", "zone": zone}), json!(iso.split(' ').collect::<Vec<_>>())),
        (
            json!({"format": "iso8601", "zone": "AEST-10AEDT,M10.1.0,M4.1.0/3"}),
            json!(["2026-01-01T00:00", "2026-07-01T00:00"]),
        ),
        (
            json!({"format": "%d.%m.%Y %H:%M:%S", "zone": "-03:30"}),
            json!(["18.12.2026 17:00:00.25", "1.2.2026 7:0:0", "31.04.2026 00:00:00"]),
        ),
        (
            json!({"format": "%a, %d %b %y %I:%M %p %Z", "zone": zone}),
            json!(["Fri, 18 Dec 26 12:05 AM GMT", "Mon, 01 jun 69 12:05 pm CET", "Mon, 01 Jun 68 01:05 PM X"]),
        ),
        (json!({"format": "%FT%T.%f%z"}), json!(["2026-12-18T17:00:00.5+0100", "2026-12-18T17:00:00.123456Z"])),
        (json!({"format": "%y%j%H%M%S", "zone": "UTC"}), json!([26_352_170_000u64, 6_001_000_000u64, "26000000000"])),
        (json!({"format": "unix-ns"}), json!([1_800_000_000_000_999_999u64, -1, "5"])),
        (json!({"format": "unix-us"}), json!([1_800_000_000_000_999u64])),
        (json!({"format": "ms-ago"}), json!([0, 1.5, -1])),
        (json!({"format": "s-ago"}), json!([0, 1.000_5, 1e12])),
    ] {
        let mut rule = json!({"property": "urn:n", "constant": 1, "time": time});
        rule["time"]["path"] = json!("@");
        examples.each(rule, values);
    }
}

fn subjects(examples: &mut Examples<'_>) {
    let tags = "2C164522A4000200000004D2 2D164522A4075BCD15000000 2F364433400D1EC00000007B 30364433400D1EC00000007B \
        303E4433400D1EC00000007B 313644334042F69715000000 32364522A400020000000005 33364522A43FE6000000005A \
        34364522A40000000063D773 350000001000002000000003 36164433400D1ED9B2C2BF1000000000000000000000000000 \
        37164522A43FE618B266D20DAC2BC000000000000000 MDZEM0ANHsAAAAB7 urn:epc:id:giai:0614141.12345400";
    for (subject, values) in [
        (json!({"epc": "@"}), json!(tags.split(' ').collect::<Vec<_>>())),
        (json!({"eui": "@"}), json!(["A84041FFFF123456", "qEBB//8SNFY=", "a8-40-41-12-34-56", "A840"])),
        (
            json!({"gtin": "@[0]", "serial": "@[1]"}),
            json!([["9506000134352", "a/1"], [9_506_000_134_352u64], ["9506000134353"]]),
        ),
        (json!({"sscc": "@"}), json!(["106141412345678908", "1"])),
        (json!({"gln": "@[0]", "extension": "@[1]"}), json!([["0614141123452", "7"]])),
        (json!({"barcode": "@"}), json!(["9506000134352", "010950600013435210L7\u{1d}21123", "x"])),
        (json!("@"), json!([7, -1, word(5).to_string(), ["a", "b"], true])),
    ] {
        examples.each(json!({"property": "urn:n", "constant": 1, "subject": subject}), values);
    }
}

fn queries(examples: &mut Examples<'_>) {
    let document = bytes(r#"{"a":[{"k":"x","v":1},{"k":2,"v":2},{"k":true,"v":3},{"k":null,"v":4}],"é\n😀":5}"#);
    let paths = r#"$.a[?@.k=='x'].v;$.a[?(@.k == 2.0)].v;$.a[?true==@.k].v;$.a[?@.k==null].v;$.a[?@.k>1].v;$.a[?@.k];$.a[0:1];$.a[*];
$.a[?@.k=='x'&&@.v==1].v;$.a[?length(@.k)==1];$.a[?!@.k];$.a[?@.k==02];$["\u00e9\n\ud83d\ude00"];$['\ud83d'];$['\"'];$.a[0,1];$.a[9007199254740992]"#;
    for path in paths.split(';').map(str::trim) {
        examples
            .chain
            .send(OTHER, extractCall { format: Format::Json, document: document.clone(), path: path.into() })
            .any();
    }
    let members = json!({"observations": [{"property": "urn:s", "each": "$", "value": "@~"}]});
    examples.decode(
        Format::Json,
        members.clone(),
        [&b"\xef\xbb\xbf{a:1,'b':2 \"c\":3}\0x"[..], b"\xff\xfe{\0a\0:\x001\0}\0", b"{\"\xb0\":1}", b"\x1f\x8b\x08\0"],
    );
    examples.decode(
        Format::Cbor,
        members,
        [&hex!("a4 0101 2101 42cafe01 83010203 01")[..], &hex!("bf 7f6161ff 9f01ff ff"), &hex!("a1 f5 01")],
    );
    let values = json!({"observations": [{"property": "urn:n", "each": "$", "value": "@"}]});
    let items = hex!(
        "9c cc80 cd0100 ce00010000 cf0000000100000000 d080 d2ffffff00 d3ffffffffffffff00 cb3ff8000000000000 ff c0 d90131 d6ff00000001"
    );
    examples.decode(
        Format::MessagePack,
        values.clone(),
        [&items[..], &hex!("dc0001 01"), &hex!("de0001 01 02"), &hex!("91 c1")],
    );
    examples.decode(Format::Cbor, values, [hex!("85 c3420100 c5822003 fa3fc00000 c11a00000001 f4")]);
}

fn envelopes(examples: &mut Examples<'_>) {
    let inner = json!({"format": "Binary", "port": true, "layout": [{"name": "t", "bits": 16}],
        "observations": [{"property": "urn:t", "value": "t", "scale": 0.1, "when": "port == 85"}]});
    for (encoding, values) in [
        ("base64", vec![json!("AOs="), json!("AOs"), json!("AOt="), json!("A-_s"), json!("AO s="), json!("A")]),
        ("hex", vec![json!("00eb"), json!("0x00EB"), json!("00 eb"), json!("0eb")]),
        ("registers", vec![json!([235]), json!([-1]), json!([65_536])]),
        ("bytes", vec![json!([0, 235]), json!([0, 256])]),
    ] {
        let content = json!({"value": "$.data", "encoding": encoding, "port": "$.port", "mapping": inner});
        let document = json!({"time": {"path": "$.ts", "format": "unix-s"}, "subject": "$.id", "content": content});
        let payloads =
            values.iter().map(|data| json!({"ts": 1_800_000_000, "id": "a", "port": 85, "data": data}).to_string());
        examples.decode(Format::Json, document, payloads);
    }
    let line = json!({"format": "Json", "observations": rules("urn:t", &["$.t"])});
    examples.exercise(Format::Text, json!({"content": {"value": "{}", "mapping": line}}), b"{\"t\":1}\n{\"t\":2}\n");
    let lines = json!({"lines": ["at({y:2}{mo:2}{d:2})", "e({energy}*{*})"], "observations": rules("urn:n", &["energy"]),
        "time": {"compute": "date(2000 + y, mo, d, 0, 0, 0)", "format": "unix-s"}});
    examples.exercise(Format::Text, lines, b"e(1.5*kWh)\nat(261218)\ne(002.5*kWh)\nat(261219)");
}

fn layouts(examples: &mut Examples<'_>) {
    let field = |members: Value| {
        let mut field = json!({"name": "v", "bits": 32});
        field.as_object_mut().unwrap().extend(members.as_object().unwrap().clone());
        json!({"layout": [field], "observations": rules("urn:n", &["v"])})
    };
    for kind in ["uint", "int", "sign-magnitude", "bcd", "float"] {
        for endian in ["big", "little", "CDAB", "BADC"] {
            let document = field(json!({"type": kind, "endian": endian}));
            let mapping = examples.define(Format::Binary, &document);
            exercise(examples.chain, mapping, &hex!("41424344"), 0);
            exercise(examples.chain, mapping, &hex!("80818283"), 0);
        }
    }
    examples.decode(Format::Binary, field(json!({"type": "bcd"})), [hex!("f0000012"), hex!("0000001a")]);
    examples.decode(
        Format::Binary,
        field(json!({"signed": true, "shift": 4, "mask": "0xfff", "absent": ["0x800"]})),
        [hex!("0000fff0"), hex!("00008000")],
    );
    let layout = json!([{"name": "b", "bits": 1, "type": "bool"}, {"name": "n", "bits": 11, "signed": true}, {"bits": 4},
        {"name": "s", "bytes": 3, "type": "text"}, {"name": "x", "bytes": 2, "type": "bytes"}, {"name": "h", "bytes": 1, "type": "hex"}]);
    let observations =
        [rules("urn:b", &["b"]), rules("urn:n", &["n"]), rules("urn:s", &["s", "h"]), rules("urn:x", &["x"])].concat();
    for order in ["msb", "lsb"] {
        let document = json!({"bitOrder": order, "layout": layout, "observations": observations});
        examples.exercise(Format::Binary, document, &hex!("c5a3 616200 cafe 0f"));
    }
    // Translation inverts units, scales, enums, times and conditions.
    let observations = json!([
        {"property": "urn:t", "value": "$.a[0].t", "unit": "[degF]", "scale": 3, "decimals": 1, "when": {"path": "$.ok", "equals": true}},
        {"property": "urn:s", "value": "$.s", "enum": {"0": "closed", "1": "open"}},
        {"property": "urn:p", "position": {"latitude": "$.y", "longitude": "$.x"}}]);
    let document = json!({"time": {"path": "$.at", "format": "iso8601"}, "observations": observations});
    let payload = br#"{"a":[{"t":23.45}],"ok":true,"s":1,"y":-1.5,"x":2,"at":"2026-12-18T16:00:00.5Z"}"#;
    let [from, to] = [Format::Json, Format::Cbor].map(|format| examples.define(format, &document));
    for to in [from, to] {
        examples.chain.send(OWNER, translateCall { from, to, subject: word(1), payload: bytes(payload) });
    }
}

/// Encodes a length-delimited Protocol Buffers field of less than 128 bytes.
pub(super) fn protobuf_field(number: u8, content: &[u8]) -> Vec<u8> {
    let key = u16::from(number) << 3 | 2;
    let key = if key < 128 { vec![key as u8] } else { vec![key as u8 | 0x80, (key >> 7) as u8] };
    [&key[..], &[u8::try_from(content.len()).unwrap()], content].concat()
}

fn records(examples: &mut Examples<'_>) {
    let all = json!({"observations": [{"property": "urn:s", "value": "*", "subject": {"part": "@~"}}]});
    let metric =
        |kind: u8, value: &[u8]| protobuf_field(2, &[&protobuf_field(1, b"m")[..], &[4 << 3, kind], value].concat());
    let scalars = [
        &hex!("50ffffffff0f")[..],
        &hex!("58feffffffffffffffff01"),
        &hex!("650000c03f"),
        &hex!("69000000000000f83f"),
        &hex!("7001"),
        &hex!("7a0161"),
    ];
    let metrics =
        (1..=14).map(|kind| metric(kind, scalars[[0, 0, 0, 1, 0, 0, 0, 1, 2, 3, 4, 5, 1, 5][usize::from(kind) - 1]]));
    let arrays = (22..=34).map(|kind| metric(kind, &protobuf_field(16, &hex!("03000000 a0000000"))));
    let long = [64, 65].map(|length| metric(22, &protobuf_field(16, &vec![0xfe; length])));
    let data_set = hex!("0801 120161 1803 2204 0a020807");
    let template = protobuf_field(2, &hex!("0a0173 2003 5009"));
    let nested = [metric(16, &protobuf_field(17, &data_set)), metric(19, &protobuf_field(18, &template))];
    examples.decode(Format::Sparkplug, all.clone(), metrics.chain(arrays).chain(long).chain(nested));

    let packs = [
        r#"[{"bn":"d:","bt":1.6e9,"bv":10,"bs":5,"bver":10,"n":"a","v":1,"t":-1},{"n":"b","s":2},{"n":"c","vs":"x"},{"n":"d","vb":true},{"n":"e","vd":"AQI"}]"#,
        r#"[{"n":"a","v":1,"t":-5},{"n":"b","v":"2","t":268435455},{"n":"c","v":3,"t":268435456},{"n":"d","v":1,"vs":"x"},{"v":1}]"#,
        r#"[{"bver":11,"n":"a","v":1}]"#,
        r#"[{"n":"a","v":1,"x_":1}]"#,
        r#"{"bn":"/3303/0/","e":[{"n":"5700","v":1},{"n":"5701","sv":"Cel"},{"n":"1","bv":true}]}"#,
    ];
    examples.decode(Format::SenmlJson, all.clone(), packs);
    let total = json!({"observations": [{"property": "urn:t", "value": {"suffix": "t"}, "aggregate": "mean"}]});
    examples.decode(
        Format::SenmlJson,
        total,
        [r#"[{"bu":"K","n":"1t","v":300},{"n":"2t","v":301},{"n":"3t","v":280,"t":-9}]"#],
    );

    // One telegram for each value information field, for each kind of data field, and for some extensions.
    let codes = |prefix: &'static [u8]| {
        (0..0x80).step_by(16).map(move |first: u8| {
            (first..first + 16)
                .filter(|code| *code < 0x7b)
                .flat_map(|code| [&[2], prefix, &[code, 0x21, 0x1c]].concat())
                .collect::<Vec<_>>()
        })
    };
    let kinds = (1..=14).map(|kind| [&[kind, 0x13][..], &hex!("0312345678901234")].concat());
    let others = [
        "046d1f0c3a1c",
        "066d001f0c3a1c00",
        "c4101301000000",
        "141301000000",
        "04933c01000000",
        "0d13c21234",
        "0d13d112",
        "2f2f0213 0100 0f0102",
        // Only the first of these frames has the right checksum.
        "6813136808007278563412 2440 0107 55000000 0213 0100 6516",
        "6813136808007278563412 2440 0107 55000000 0213 0100 4a16",
    ];
    let others = others.map(|telegram| hex::decode(telegram.replace(' ', "")).unwrap());
    examples.decode(
        Format::MBus,
        all,
        codes(&[]).chain(codes(&[0xfb])).chain(codes(&[0xfd])).chain(kinds).chain(others),
    );
}

fn structures(examples: &mut Examples<'_>) {
    let schema = r#"syntax = "proto3"; package p; import "google/protobuf/timestamp.proto"; // A comment.
message R { int32 a = 1; uint64 b = 2; sfixed32 c = 3; double d = 4; repeated sint64 e = 5; map<string, int32> f = 6;
oneof o { bool g = 7; string h = 8; } optional bytes i = 9 [deprecated = true]; google.protobuf.Timestamp j = 10; reserved 11; }"#;
    let observations =
        rules("urn:s", &["$.a", "$.b", "$.c", "$.d", "$.e[-1]", "$.f.k", "$.g", "$.h", "$.i", "$.j.seconds"]);
    let message = hex!(
        "08ffffffffffffffffff01 1005 1dfeffffff 21000000000000f83f 2a020304 2801 32050a016b1002 3801 420161 4a01ff 52020809 6001"
    );
    let document = json!({"schema": schema, "observations": observations});
    examples.exercise(Format::Protobuf, document.clone(), &message);
    // The other member of the `oneof` is last, a number has the wrong wire type, and a submessage occurs twice.
    examples.decode(Format::Protobuf, document, [&hex!("420161 3801")[..], &hex!("1805"), &hex!("52020809 52021001")]);

    let signature = "f(string s, (uint8 n, bytes x)[] list, int16[2] pair, address, bytes3 b)";
    let list = vec![(7u16, bytes([1, 2]))];
    let arguments =
        ("text", list, [-1i16, 2], OWNER.address(), alloy_primitives::FixedBytes([9u8; 3])).abi_encode_params();
    let call = [&keccak256("f(string,(uint8,bytes)[],int16[2],address,bytes3)")[..4], &arguments].concat();
    let observations = rules("urn:s", &["s", "list[0].n", "list[0].x", "pair[0]", "$['3']", "b"]);
    examples.exercise(Format::AbiCall, json!({"call": signature, "observations": observations}), &call);

    let event = r#"<e:EPCISDocument xmlns:e="urn:epcglobal:epcis:xsd:1" schemaVersion="1.2"><EPCISBody><EventList><ObjectEvent>
<eventTime>2026-12-01T12:30:00Z</eventTime><eventTimeZoneOffset>+01:00</eventTimeZoneOffset>
<epcList><epc>urn:epc:id:sgtin:9506000.013435.123</epc></epcList><action>OBSERVE</action>
<bizStep>urn:epcglobal:cbv:bizstep:shipping</bizStep><readPoint><id>urn:epc:id:sgln:9521321.00001.0</id></readPoint>
<bizTransactionList><bizTransaction type="urn:epcglobal:cbv:btt:po">urn:po:1</bizTransaction></bizTransactionList><extension>
<quantityList><quantityElement><epcClass>urn:epc:class:lgtin:9506000.013435.L7</epcClass><quantity>2.5</quantity><uom>KGM</uom></quantityElement></quantityList>
<sourceList><source type="urn:epcglobal:cbv:sdt:owning_party">urn:party:1</source></sourceList>
<sensorElementList><sensorElement><sensorMetadata time="2026-12-01T12:29:00Z"/><sensorReport type="gs1:Temperature" value="4.5" uom="CEL"/>
</sensorElement></sensorElementList></extension></ObjectEvent></EventList></EPCISBody></e:EPCISDocument>"#;
    let paths = "$.why.bizStep $.where.readPoint $.when.offsetMinutes $.quantities[0].unit $.why.transactions[0].type $.why.sources[0].type $.sensors[0].type $.sensors[0].time";
    let observations = rules("urn:s", &paths.split(' ').collect::<Vec<_>>());
    examples.exercise(Format::Epcis, json!({"observations": observations}), event.as_bytes());
}
