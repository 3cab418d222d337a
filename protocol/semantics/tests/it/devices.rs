//! Decodes payloads from commercial devices with short mappings.
use alloy_primitives::B256;
use pervade_semantics::{DecodedPayload, Format, Mapping, Observation, SemanticModel, WorkCounter, json, subject};

/// 2026-12-18T16:00:00Z
const NOW: u64 = 1_797_609_600_000;
/// 2026-12-18T15:00:00Z
const AN_HOUR_AGO: u64 = NOW - 3_600_000;

fn model() -> SemanticModel {
    SemanticModel::parse(
        br#"{"iri":"urn:model","properties":[
        {"iri":"urn:t","unit":"Cel","exponent":-2}, {"iri":"urn:h","unit":"%","exponent":-2},
        {"iri":"urn:pressure","unit":"Pa"}, {"iri":"urn:w","unit":"W","exponent":-1}, {"iri":"urn:wh","unit":"W.h"},
        {"iri":"urn:v","unit":"m/s","exponent":-2}, {"iri":"urn:m3","unit":"m3","exponent":-3},
        {"iri":"urn:s","kind":"Text"}, {"iri":"urn:p","kind":"Position","unit":"deg"}]}"#,
    )
    .unwrap()
}

fn read(program: &str, payload: &str) -> DecodedPayload {
    let document = json::parse(program.as_bytes(), 64).unwrap_or_else(|error| panic!("{program}: {error}"));
    let format = Format::from_name(document.get("format").unwrap().as_text().unwrap()).unwrap();
    let mapping =
        Mapping::compile(&model(), format, program.as_bytes()).unwrap_or_else(|error| panic!("{program}: {error}"));
    let payload = match payload.strip_prefix("0x") {
        Some(digits) => hex::decode(digits.replace(' ', "")).unwrap(),
        None => payload.as_bytes().to_vec(),
    };
    let decoded = mapping.read(B256::ZERO, &payload, NOW, &mut WorkCounter::default());
    decoded.unwrap_or_else(|error| panic!("{program}: {error}"))
}

fn format_observation(observation: &Observation) -> String {
    let model = model();
    let iri = &model.properties().iter().find(|property| property.id == observation.property).unwrap().iri;
    format!("{}={}", iri.trim_start_matches("urn:"), json::write(observation.to_value(iri).get("value").unwrap()))
}

fn summarize(program: &str, payload: &str) -> String {
    let decoded = read(program, payload);
    assert_eq!(decoded.rejected, [], "{program}");
    decoded.observations.iter().map(format_observation).collect::<Vec<_>>().join(" ")
}

fn time(program: &str, payload: &str) -> u64 {
    let times: Vec<_> = read(program, payload).observations.iter().map(|observation| observation.time_ms).collect();
    assert!(times.windows(2).all(|pair| pair[0] == pair[1]), "{times:?}");
    times[0]
}

#[test]
fn decodes_radio_sensor_and_fieldbus_payloads() {
    for (device, program, payload, expected) in [
        (
            "RuuviTag RAWv2, official test vector",
            r#"{"format":"Binary","layout":[{"bits":8},{"name":"t","bits":16,"signed":true,"scale":0.005},{"name":"h","bits":16,"scale":0.0025},
                {"name":"pressure","bits":16,"add":50000}],
                "observations":[{"property":"urn:t","value":"t"},{"property":"urn:h","value":"h"},{"property":"urn:pressure","value":"pressure"}]}"#,
            "0x0512FC5394C37C0004FFFC040CAC364200CDCBB8334C884F",
            "t=24.3 h=53.49 pressure=100044",
        ),
        (
            "BTHome v2",
            r#"{"format":"Binary","endian":"little","layout":[{"bits":8},{"repeat":"rest","layout":[{"name":"id","bits":8},{"switch":"id","cases":{
                "2":[{"name":"t","bits":16,"signed":true,"scale":0.01}],"3":[{"name":"h","bits":16,"scale":0.01}]},"otherwise":"stop"}]}],
                "observations":[{"property":"urn:t","value":"t"},{"property":"urn:h","value":"h"}]}"#,
            "0x40 02ca09 03bf13",
            "t=25.06 h=50.55",
        ),
        (
            "Adeunis field tester, degrees and minutes in BCD",
            r#"{"format":"Binary","layout":[{"bits":16},{"name":"y","bits":28,"type":"bcd","scale":0.001},{"bits":3},{"name":"south","bits":1},
                {"name":"x","bits":28,"type":"bcd","scale":0.01},{"bits":3},{"name":"west","bits":1}],
                "observations":[{"property":"urn:p","position":{"latitude":{"compute":"if(south, -1, 1) * degrees(y)"},"longitude":{"compute":"if(west, -1, 1) * degrees(x)"}}}]}"#,
            "0x9f1b 45159720 00543920",
            r#"p={"latitude":45.2662,"longitude":5.732}"#,
        ),
        (
            "KNX, data point type 9.001",
            r#"{"format":"Binary","layout":[{"name":"x","bits":16}],"observations":[{"property":"urn:t",
                "compute":"0.01 * signed(bits(x, 0, 11) + 2048 * bit(x, 15), 12) * 2^bits(x, 11, 4)"}]}"#,
            "0x8a24",
            "t=-30",
        ),
        (
            "IEEE 11073 Bluetooth thermometer",
            r#"{"format":"Binary","endian":"little","layout":[{"bits":8},{"name":"digits","bits":24,"signed":true},{"name":"power","bits":8,"signed":true}],
                "observations":[{"property":"urn:t","compute":"digits * 10^power"}]}"#,
            "0x00 6c0100 ff",
            "t=36.4",
        ),
        (
            "DLMS register with scaler and unit",
            r#"{"format":"Binary","layout":[{"bits":24},{"name":"value","bits":32},{"bits":24},{"name":"scaler","bits":8,"signed":true},{"bits":8},{"name":"unit","bits":8}],
                "observations":[{"property":"urn:w","compute":"value * 10^scaler","unit":{"path":"unit","enum":{"27":"W","30":"W.h"}}}]}"#,
            "0x0202 06 00003039 0202 0fff 161b",
            "w=1234.5",
        ),
        (
            "heat meter telegram over LoRaWAN with a one-byte module header",
            r#"{"format":"Binary","layout":[{"bits":8},{"name":"telegram","bytes":"rest","type":"bytes"}],"content":{"value":"telegram","mapping":{"format":"MBus","observations":[
                {"property":"urn:wh","value":"energy"},{"property":"urn:m3","value":"volume"},{"property":"urn:t","value":"flow temperature"}]}}}"#,
            "0x1e 0406 05000000 0414 38010000 025a 2c02",
            "wh=5000 m3=3.12 t=55.6",
        ),
    ] {
        assert_eq!(summarize(program, payload), expected, "{device}");
    }
}

#[test]
fn decodes_structured_documents() {
    for (device, program, payload, expected) in [
        (
            "OCPP 1.6, MeterValues",
            r#"{"format":"Json","observations":[{"property":"urn:w","value":"$[3].meterValue[0].sampledValue[?@.measurand == 'Power.Active.Import'].value",
                "unit":{"path":"$[3].meterValue[0].sampledValue[?@.measurand == 'Power.Active.Import'].unit"}}]}"#,
            r#"[2,"1","MeterValues",{"connectorId":1,"meterValue":[{"timestamp":"2026-12-18T15:00:00Z","sampledValue":[
                {"value":"230.1","measurand":"Voltage","unit":"V"},{"value":"7.4","measurand":"Power.Active.Import","unit":"kW"}]}]}]"#,
            "w=7400",
        ),
        (
            "MTConnect",
            r#"{"format":"Xml","observations":[{"property":"urn:t","value":"$.MTConnectStreams.Streams.DeviceStream.ComponentStream.Samples.Temperature"},
                {"property":"urn:s","each":"$.MTConnectStreams.Streams.DeviceStream.ComponentStream.Events.Execution","value":"@"}]}"#,
            r#"<?xml version="1.0"?><MTConnectStreams xmlns="urn:mtconnect.org:MTConnectStreams:2.0"><Streams><DeviceStream name="m"><ComponentStream name="X">
                <Samples><Temperature dataItemId="x" timestamp="2026-12-18T15:00:00Z">21.5</Temperature></Samples>
                <Events><Execution dataItemId="e">ACTIVE</Execution></Events></ComponentStream></DeviceStream></Streams></MTConnectStreams>"#,
            r#"t=21.5 s="ACTIVE""#,
        ),
        (
            "GeoJSON",
            r#"{"format":"Json","observations":[{"property":"urn:p","position":{"latitude":"$.geometry.coordinates[1]","longitude":"$.geometry.coordinates[0]"}}]}"#,
            r#"{"type":"Feature","geometry":{"type":"Point","coordinates":[13.4,52.52]}}"#,
            r#"p={"latitude":52.52,"longitude":13.4}"#,
        ),
        (
            "human-readable coordinates",
            r#"{"format":"Json","observations":[{"property":"urn:p","position":{"latitude":"$.lat","longitude":"$.lon"}}]}"#,
            r#"{"lat":"33°51'54\"S","lon":"E 151 12.5"}"#,
            r#"p={"latitude":-33.865,"longitude":151.2083333}"#,
        ),
        (
            "Home Assistant with a German locale",
            r#"{"format":"Json","observations":[{"property":"urn:wh","value":"$.state","point":",","unit":{"path":"$.attributes.unit_of_measurement"},"absent":["unavailable"]}]}"#,
            r#"{"state":"1.234,5","attributes":{"unit_of_measurement":"kWh"}}"#,
            "wh=1234500",
        ),
        (
            "LwM2M in CBOR",
            r#"{"format":"Cbor","observations":[{"property":"urn:t","value":"$['3303']['0']['5700']"}]}"#,
            "0xa1 190ce7 a1 00 a1 191644 f94d60",
            "t=21.5",
        ),
        (
            "MessagePack",
            r#"{"format":"MessagePack","observations":[{"property":"urn:t","value":"$.t"},{"property":"urn:h","value":"$.h"}]}"#,
            "0x82 a174 cb4035800000000000 a168 30",
            "t=21.5 h=48",
        ),
        (
            "voltage and current paired by time in SenML",
            r#"{"format":"SenmlJson","observations":[{"property":"urn:w","compute":"u * i","with":{"u":"*volt","i":"*amp"},"unit":"W"}]}"#,
            r#"[{"bn":"m:","n":"volt","u":"V","v":230,"t":1},{"n":"amp","u":"A","v":2,"t":1},{"n":"volt","u":"V","v":231,"t":2},{"n":"amp","u":"A","v":3,"t":2}]"#,
            "w=460 w=693",
        ),
    ] {
        assert_eq!(summarize(program, payload), expected, "{device}");
    }
}

#[test]
fn decodes_text_lines() {
    for (device, program, payload, expected) in [
        (
            "NMEA 0183, RMC",
            r#"{"format":"Text","lines":["$GPRMC,{clock},{fix},{y},{north},{x},{east},{knots},{*},{date},{*}"],
                "time":{"path":["date","clock"],"format":"%d%m%y %H%M%S","zone":"UTC"},"when":{"path":"fix","equals":"A"},"observations":[
                {"property":"urn:v","value":"knots","unit":"[kn_i]"},{"property":"urn:p","position":{
                "latitude":{"compute":"side * degrees(y)","with":{"side":{"value":"north","enum":{"N":1,"S":-1}}}},
                "longitude":{"compute":"side * degrees(x)","with":{"side":{"value":"east","enum":{"E":1,"W":-1}}}}}}]}"#,
            "$GPGSV,1,1,00*79\r\n$GPRMC,150000.00,A,4807.038,N,01131.000,W,022.4,084.4,181226,003.1,W*5E\r\n",
            r#"v=11.52 p={"latitude":48.1173,"longitude":-11.5166667}"#,
        ),
        (
            "a logger with decimal commas",
            r#"{"format":"Text","lines":["{date};{clock};{t};{h}"],"time":{"path":["date","clock"],"format":"%d.%m.%Y %H:%M:%S","zone":"+01:00"},
                "observations":[{"property":"urn:t","value":"t","point":","},{"property":"urn:h","value":"h","point":","}]}"#,
            "18.12.2026;16:00:00;21,5;48,25\n",
            "t=21.5 h=48.25",
        ),
        (
            "DSMR smart meter in standard time",
            r#"{"format":"Text","lines":["0-0:1.0.0({y:2}{mo:2}{d:2}{h:2}{mi:2}{s:2}{season})","1-0:1.8.1({energy}*kWh)"],
                "time":{"compute":"date(2000 + y, mo, d, h, mi, s) - offset","format":"unix-s","with":{"offset":{"value":"season","enum":{"W":3600,"S":7200}}}},
                "observations":[{"property":"urn:wh","value":"energy","unit":"kW.h"}]}"#,
            "/KFM5\r\n\r\n0-0:1.0.0(261218160000W)\r\n1-0:1.8.1(000123.456*kWh)\r\n!\r\n",
            "wh=123456",
        ),
        (
            "DSMR smart meter in daylight saving time",
            r#"{"format":"Text","lines":["0-0:1.0.0({y:2}{mo:2}{d:2}{h:2}{mi:2}{s:2}{season})","1-0:1.8.1({energy}*kWh)"],
                "time":{"compute":"date(2000 + y, mo, d, h, mi, s) - offset","format":"unix-s","with":{"offset":{"value":"season","enum":{"W":3600,"S":7200}}}},
                "observations":[{"property":"urn:wh","value":"energy","unit":"kW.h"}]}"#,
            "/KFM5\r\n\r\n0-0:1.0.0(261218170000S)\r\n1-0:1.8.1(000123.456*kWh)\r\n!\r\n",
            "wh=123456",
        ),
        (
            "InfluxDB's line protocol",
            r#"{"format":"Text","lines":["{*} {*}temperature={t:number}{*} {at}"],"time":{"path":"at","format":"unix-ns"},"observations":[{"property":"urn:t","value":"t"}]}"#,
            "weather,room=7 humidity=48i,temperature=21.5,x=1 1797606000000000000",
            "t=21.5",
        ),
        (
            "Ecowitt weather station form data",
            r#"{"format":"Text","time":{"path":"{*}&dateutc={}&{*}","format":"%Y-%m-%d+%H:%M:%S","zone":"UTC"},"observations":[
                {"property":"urn:t","value":"{*}&tempf={:number}{*}","unit":"[degF]"},{"property":"urn:h","value":"{*}&humidity={:number}{*}"}]}"#,
            "PASSKEY=A&stationtype=G&dateutc=2026-12-18+15:00:00&tempinf=70&tempf=70.7&humidity=48",
            "t=21.5 h=48",
        ),
        (
            "date and time in separate members",
            r#"{"format":"Json","time":{"path":["$.date","$.time"],"format":"iso8601","zone":"CET-1CEST,M3.5.0,M10.5.0/3"},"observations":[{"property":"urn:t","value":"$.t"}]}"#,
            r#"{"date":"2026-12-18","time":"16:00:00","t":21.5}"#,
            "t=21.5",
        ),
    ] {
        assert_eq!(summarize(program, payload), expected, "{device}");
        assert_eq!(time(program, payload), AN_HOUR_AGO, "{device}");
    }
}

#[test]
fn extracts_subjects_from_substrings_and_record_names() {
    let mac = subject("urn:dev:mac:08b61ffffece2d34");
    for (device, program, payload, expected) in [
        (
            "Shelly",
            r#"{"format":"Json","subject":{"eui":{"value":"$.src","match":"{*}-{}"}},"observations":[{"property":"urn:t","value":"$.params['temperature:0'].tC"}]}"#,
            r#"{"src":"shellyplusht-08b61fce2d34","params":{"temperature:0":{"tC":21.5}}}"#,
            mac,
        ),
        (
            "SenML pack",
            r#"{"format":"SenmlJson","subject":{"value":"@~","match":"{}/temp"},"observations":[{"property":"urn:t","value":"*/temp"}]}"#,
            r#"[{"bn":"urn:dev:mac:08b61ffffece2d34/","n":"temp","v":21.5}]"#,
            mac,
        ),
        (
            "RFID reader with 198-bit tags",
            r#"{"format":"Json","subject":{"epc":"$.tag"},"observations":[{"property":"urn:t","constant":21.5}]}"#,
            r#"{"tag":"NhZEM0ANHtmywr8QAAAAAAAAAAAAAAAAAA=="}"#,
            subject("urn:epc:id:sgtin:9506000.013435.32a%2Fb"),
        ),
    ] {
        let found = read(program, payload).observations;
        let found: Vec<_> =
            found.iter().map(|observation| (format_observation(observation), observation.subject)).collect();
        assert_eq!(found, [("t=21.5".to_owned(), expected)], "{device}");
    }
}

#[test]
fn pairs_values_from_the_same_device() {
    for (device, program, payload, expected) in [
        (
            "two vehicles with the same timestamp",
            r#"{"format":"SenmlJson","observations":[{"property":"urn:p","position":{"latitude":{"unit":"lat"},"longitude":{"unit":"lon"}}}]}"#,
            r#"[{"bn":"a/","n":"lat","u":"lat","v":1},{"n":"lon","u":"lon","v":2},{"bn":"b/","n":"lat","u":"lat","v":3},{"n":"lon","u":"lon","v":4}]"#,
            r#"p={"latitude":1,"longitude":2} p={"latitude":3,"longitude":4}"#,
        ),
        (
            "two LwM2M sensors with different units",
            r#"{"format":"SenmlJson","observations":[{"property":"urn:t","value":"/3303/*/5700","unit":{"path":"/3303/*/5701"}}]}"#,
            r#"[{"bn":"/3303/0/","n":"5700","v":70.7},{"n":"5701","vs":"[degF]"},{"bn":"/3303/1/","n":"5700","v":22},{"n":"5701","vs":"Cel"}]"#,
            "t=21.5 t=22",
        ),
        (
            "one scale factor record per inverter",
            r#"{"format":"SenmlJson","observations":[{"property":"urn:w","compute":"w*10^sf","with":{"w":"*/W","sf":"*/SF"}}]}"#,
            r#"[{"n":"1/W","v":50},{"n":"1/SF","v":1},{"n":"2/W","v":70},{"n":"2/SF","v":0}]"#,
            "w=500 w=70",
        ),
        (
            "a list followed by a field that its rule reads",
            r#"{"format":"Binary","layout":[{"name":"n","bits":8},{"repeat":"n","layout":[{"name":"x","bits":16}]},{"name":"ok","bits":8}],
                "observations":[{"property":"urn:t","value":"x","when":{"path":"ok","equals":1}}]}"#,
            "0x02 0001 0002 01",
            "t=1 t=2",
        ),
    ] {
        assert_eq!(summarize(program, payload), expected, "{device}");
    }
    let trailing_time = r#"{"format":"Binary","layout":[{"name":"n","bits":8},{"repeat":"n","layout":[{"name":"x","bits":16}]},{"name":"at","bits":32}],
        "time":{"path":"at","format":"unix-s"},"observations":[{"property":"urn:t","value":"x"}]}"#;
    assert_eq!(time(trailing_time, "0x02 0001 0002 6b255c80"), 0x6b25_5c80 * 1_000);
}

#[test]
fn coerces_strings_to_numbers_and_booleans() {
    let when = r#"{"format":"Xml","observations":[{"property":"urn:t","value":"$.r.t","when":{"path":"$.r.ok","equals":EQUALS}}]}"#;
    for (value, payload) in [("1", "<r><ok>1</ok><t>5</t></r>"), ("true", "<r><ok>on</ok><t>5</t></r>")] {
        assert_eq!(summarize(&when.replace("EQUALS", value), payload), "t=5");
    }
    let absent = r#"{"format":"Json","observations":[{"property":"urn:t","value":"$.t","absent":[-127]},{"property":"urn:h","value":"$.h"}]}"#;
    assert_eq!(summarize(absent, r#"{"t":"-127","h":50}"#), "h=50");
}

/// The telegrams and expected values were published by the manufacturers, libmbus or wmbusmeters.
#[test]
fn decodes_real_meter_telegrams() {
    let program = r#"{"format":"MBus","observations":[{"property":"urn:m3","value":"volume"},{"property":"urn:wh","value":"energy"}]}"#;
    for (meter, telegram, expected) in [
        (
            "Kamstrup Multical 21",
            "0x2A442D2C998734761B168D2091D37CAC21576C7802FF207100041308190000441308190000615B7F616713",
            "m3=6.408",
        ),
        ("Diehl Hydrus", "0x1E4424238B07797389607A8F00107D041312170100426CBF23441344100100", "m3=71.442"),
        (
            "AMT Calec MB, wired",
            "0x6831316808017245585703B40534049E0027B60306F934150315C6004D052E00000000053D00000000055B22F32642055FC7DA0D42FA16",
            "m3=504647 wh=1389817000",
        ),
    ] {
        assert_eq!(summarize(program, telegram), expected, "{meter}");
    }
}

#[test]
fn accepts_unmodified_proto_files() {
    let program = r#"{"format":"Protobuf","message":"plant.v1.Up","schema":"SCHEMA","time":{"path":"$.at.seconds","format":"unix-s"},
        "observations":[{"property":"urn:t","value":"$.reading.t"}]}"#;
    let schema = "syntax = 'proto3'; package plant.v1; import 'google/protobuf/timestamp.proto';\
        service Plant { rpc Say(Up) returns (Up) { option deprecated = true; } }\
        message Reading { sint32 t = 1; } message Up { .plant.v1.Reading reading = 1; google.protobuf.Timestamp at = 2; }";
    let program = program.replace("SCHEMA", schema);
    let payload = "0x0a02082a 1206 08c0ef90d906";
    assert_eq!(summarize(&program, payload), "t=21");
    assert_eq!(time(&program, payload), 1_797_535_680_000);
}

#[test]
fn enforces_schema_name_length_limit() {
    let limit = pervade_semantics::limits::PROTOBUF_NAME_BYTES_MAX;
    for schema in ["message A { int32 NAME = 1; }", "message A { repeated E e = 1; } enum E { NAME = 0; }"] {
        let program = format!(r#"{{"schema":"{schema}","observations":[{{"property":"urn:t","constant":1}}]}}"#);
        let compiles = |bytes| {
            Mapping::compile(&model(), Format::Protobuf, program.replace("NAME", &"n".repeat(bytes)).as_bytes()).is_ok()
        };
        assert_eq!([limit, limit + 1].map(compiles), [true, false], "{schema}");
    }
}
