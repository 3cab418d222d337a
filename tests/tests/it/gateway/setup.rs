//! Connects devices with `pervade` commands, and checks that all of their values reach the chain.
use super::webhooks::{WEBHOOKS, printed};
use alloy_primitives::{B256, hex};
use pervade_testkit::{Process, free_ports};
use pervade_tests::gateway::{BrokerProtocol, CliTestbed, gateway_key, printed_id, wait_until};
use serde_json::{Value, json};
use std::{net::TcpListener, process::Command, time::UNIX_EPOCH};

/// Sends a request, and returns the status code.
fn curl(arguments: &[&str]) -> eyre::Result<String> {
    let mut curl = Command::new("curl");
    curl.args(["--silent", "--noproxy", "*", "--output", "/dev/null", "--write-out", "%{http_code}"]);
    Ok(String::from_utf8(curl.args(arguments).output()?.stdout)?)
}

/// Waits until a thing has at least `count` readings, and returns their values in the order of the chain.
async fn values(testbed: &CliTestbed, added: &str, count: usize) -> eyre::Result<Vec<Value>> {
    let thing = printed_id(added, "thing")?;
    let mut values = Vec::new();
    wait_until("all readings", async || {
        let mut filter = json!({"source": thing, "fromBlock": "0x0", "order": "oldestFirst", "original": true});
        values.clear();
        loop {
            let page = testbed.node.rpc.call("pervade_getObservations", json!([filter])).await?;
            let found = page["observations"].as_array().into_iter().flatten();
            values.extend(found.map(|it| it["observation"]["value"].clone()));
            filter["cursor"] = page["next"].clone();
            if filter["cursor"].is_null() {
                return Ok(values.len() >= count);
            }
        }
    })
    .await?;
    Ok(values)
}

#[tokio::test(flavor = "multi_thread")]
async fn long_a_webhook_keeps_what_it_acknowledges() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start_with(dir.path(), BrokerProtocol::Mqtt, WEBHOOKS).await?;
    let start = UNIX_EPOCH.elapsed()?.as_secs() - 864 * 300;
    let folder = dir.path().display();
    let reading = |index: u64| json!({"ts": (start + 300 * index) * 1_000, "values": {"t": index}});
    let backlog = |count: u64| json!({"log": (0..count).map(reading).collect::<Value>()}).to_string();
    std::fs::write(dir.path().join("log.json"), backlog(2))?;
    std::fs::write(dir.path().join("query.json"), r#"{"level": "1"}"#)?;
    std::fs::write(
        dir.path().join("draft.json"),
        testbed.run(&format!("mapping init --from {folder}/log.json {folder}/query.json"))?,
    )?;
    let add = format!("thing add urn:example:logger --webhook --mapping {folder}/draft.json");
    let added = testbed.run(&add)?;
    let url = format!("{}?secret={}", printed(&added, "webhook"), printed(&added, "secret"));

    assert_eq!(curl(&["--data", &"a".repeat(30_000), &url])?, "413");
    assert_eq!(curl(&["--data", &backlog(864), &url])?, "200");
    assert_eq!(curl(&[&format!("{url}&level=-1")])?, "405");
    testbed.run(&format!("{add} --webhook-get"))?;
    assert_eq!(curl(&[&format!("{url}&level=864")])?, "200");
    let numbers = values(&testbed, &added, 865).await?.iter().filter_map(Value::as_f64).collect::<Vec<_>>();
    assert_eq!(numbers, (0..865).map(f64::from).collect::<Vec<_>>());
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_a_second_command_adds_to_a_meter_with_a_hundred_registers() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/plant/run.sh");
    assert!(Command::new(script).arg("--install").status()?.success());
    let [port] = free_ports()?;
    let address = format!("127.0.0.1:{port}");
    let mut meters = Process::spawn(Command::new(script).args(["meters-tcp", &port.to_string()]))?;
    meters.wait_for_port(port)?;
    let rule = format!(
        "[[allow]]\nscheme = 'modbus+tcp'\nhost = '127.0.0.1'\nport = {port}\npath = '/**'\ntenants = ['*']\noperations = ['subscribe']\n"
    );
    let testbed = CliTestbed::start_with(dir.path(), BrokerProtocol::Mqtt, &rule).await?;
    let add = |unit: u8, more: &str| {
        testbed.run(&format!("thing add urn:example:meter --modbus {address}/{unit} --interval 86400 {more}"))
    };
    let registers: Vec<_> = (0..100).map(|address| format!("--register r{address}=holding:{address}")).collect();
    let added = add(1, &(registers.join(" ") + " --min-trust quorum"))?;
    values(&testbed, &added, 100).await?;
    assert_eq!(printed(&add(2, "--register door=holding:0,bit=8")?, "min trust"), "quorum:");
    // The new description restarts the subscriptions, which report their values again.
    let found = values(&testbed, &added, 201).await?;
    assert!((1_000..1_100).all(|number| found[100..].iter().any(|value| value.as_f64() == Some(number.into()))));
    assert!(found.contains(&json!(true)));
    assert_eq!(printed(&add(2, "--register door=holding:0,bit=8 --replace")?, "removed"), "r0,");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_each_command_adds_a_topic_or_a_polled_url() -> eyre::Result<()> {
    use std::io::{BufRead, BufReader, Write};
    let dir = tempfile::tempdir()?;
    let device = TcpListener::bind("127.0.0.1:0")?;
    let address = device.local_addr()?;
    std::thread::spawn(move || {
        for mut client in device.incoming().flatten() {
            let _ = BufReader::new(&client).lines().map_while(Result::ok).find(String::is_empty);
            let _ = client.write_all(b"HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 7\r\n\r\n{\"c\":3}");
        }
    });
    let rule = pervade_tests::gateway::allow("http", "127.0.0.1", "127.0.0.1", address.port());
    let testbed = CliTestbed::start_with(dir.path(), BrokerProtocol::Mqtt, &rule).await?;
    let add = |name: &str, source: &str| {
        let mapping = super::explain::mapping(dir.path(), name)?;
        testbed.run(&format!("thing add urn:example:esp --property {name} {source} {mapping} --one-sensor"))
    };
    add("a", "--mqtt BROKER/a --drop-repeats")?;
    add("b", "--mqtt BROKER/b")?;
    let added = add("c", &format!("--http http://{address}/status --interval 86400"))?;
    values(&testbed, &added, 1).await?;
    let telegram = json!({"a": 1, "ts": UNIX_EPOCH.elapsed()?.as_secs() * 1_000}).to_string();
    for payload in [telegram.as_str(), telegram.as_str(), r#"{"a":4}"#] {
        testbed.publish("a", payload).await?;
    }
    values(&testbed, &added, 3).await?;
    testbed.publish("b", r#"{"b":2}"#).await?;
    assert_eq!(json!(values(&testbed, &added, 4).await?), json!([3, 1, 4, 2]));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_a_mapping_without_a_time_is_refused_for_a_quorum_and_pointed_out_for_a_standby() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let undated = "--mapping models/climate/json-sensor.mapping.json";
    let dated = super::explain::mapping(dir.path(), "level")?;
    let gateways = format!("--gateway 0x{} --gateway 0x{}", "11".repeat(20), "22".repeat(20));

    for (name, mapping, trust, is_refused, is_warned) in [
        ("a", undated, "quorum", true, false),
        ("b", undated, "quorum --drop-repeats", false, false),
        ("c", dated.as_str(), "quorum", false, false),
        ("d", undated, "gateway", false, true),
        ("e", dated.as_str(), "gateway", false, false),
    ] {
        let add = format!("thing add urn:x:{name} --mqtt BROKER/{name} {mapping} {gateways} --min-trust {trust}");
        let output = testbed.command(&format!("{add} --no-check"))?.output()?;
        let text = String::from_utf8([output.stdout, output.stderr].concat())?;
        assert_eq!(text.contains("a quorum recognizes a message by its payload"), is_refused, "{add}: {text}");
        assert_eq!(text.contains("two equal payloads can count as one"), is_warned, "{add}: {text}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_assumed_unit_range_and_precision_of_a_register_are_pointed_out() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let add = "thing add urn:x:a --modbus meter --register power=input:0 --register voltage=input:1,unit=V --register x=input:2 --dry-run";
    let report = String::from_utf8(testbed.command(add)?.output()?.stderr)?;
    assert!(report.contains("power: unit ASSUMED to be W") && !report.contains("voltage: unit"), "{report}");
    assert!(report.contains("voltage: values outside of 0 to 1000000") && report.contains("6 decimals"), "{report}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_advised_parts_of_a_large_controller_fit_and_have_each_value_once() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let registers: Vec<_> = (0..500).map(|address| format!("--register r{address}=holding:{address}")).collect();
    let add = |more: &str| testbed.run(&format!("thing add urn:x:a --modbus meter {} {more}", registers.join(" ")));
    assert!(add("--no-check").unwrap_err().to_string().contains("--part 1/3 to --part 3/3"));
    let mut all = String::new();
    for part in 1..=3 {
        let description = add(&format!("--part {part}/3 --dry-run"))?.parse::<Value>()?.to_string();
        assert!(description.len() < 15 * 1_024);
        all += &description;
    }
    assert!((0..500).all(|address| all.matches(&format!("\"r{address}\"")).count() == 1));
    assert!(add("--part 0/3 --dry-run").is_err() && add("--part 4/3 --dry-run").is_err());
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_a_repeated_command_resets_options_only_with_replace() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let mapping = super::explain::mapping(dir.path(), "v")?;

    for (command, options) in [
        ("thing add urn:a --mqtt BROKER/a", "--drop-repeats --login"),
        ("thing add urn:b --http http://127.0.0.1:1/", "--interval 2.5"),
        ("thing add urn:c --modbus 127.0.0.1:1 --register v=input:0", "--timeout 0.5"),
        ("fleet add urn:d:{{N}} --mqtt BROKER/d/{{N}} --private", "--name-levels 2"),
    ] {
        let add = format!("{command} {mapping} --no-check");
        testbed.run(&format!("{add} {options}"))?;
        let refusal = testbed.run(&add).unwrap_err().to_string();
        assert!(refusal.contains(&format!("is registered with `{options}`")), "{refusal}");

        testbed.run(&format!("{add} {options}"))?;
        testbed.run(&format!("{add} --replace"))?;
        testbed.run(&add)?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_a_repeated_command_keeps_the_prefix_of_a_fleets_quota() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;

    for (stem, flags) in [("urn:a:", "--no-check"), ("urn:b:", "--no-check --private --keep-public")] {
        let add = format!("fleet add {stem}{{{{N}}}} --mqtt BROKER/t/{{{{N}}}} {flags}");
        testbed.run(&format!("{add} --admit 1 --admit-prefix {stem}eu"))?;
        let fleet = printed_id(&testbed.run(&format!("{add} --admit 2"))?, "fleet")?;
        let expected = format!("2 more devices whose IDs start with {stem}eu");
        wait_until("the new quota", async || Ok(testbed.run(&format!("thing show {fleet}"))?.contains(&expected)))
            .await?;
        let raised = testbed.run(&format!("fleet enroll {fleet} --admit 3"))?;
        assert!(raised.contains(&format!("3 more devices whose IDs start with {stem}eu")), "{raised}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_a_grant_stops_a_trigger_only_by_force_and_the_next_one_resumes_it() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let mapping = super::explain::mapping(dir.path(), "v")?;
    let add = format!("thing add urn:a --mqtt BROKER/a {mapping}");
    testbed.run(&add)?;
    let armed = testbed.run("thing alarm urn:a level --above 8")?;
    let alarm = armed.split_whitespace().find(|word| word.starts_with("0x")).unwrap();

    let widened = testbed.run(&format!("thing grant urn:a {alarm}"))?;
    assert!(!widened.contains("warning"), "{widened}");
    let narrow = format!("thing grant urn:a {alarm} --operations write");
    let refusal = testbed.run(&narrow).unwrap_err().to_string();
    assert!(refusal.contains("loses read, watch, so its triggers stop") && refusal.contains("--force"), "{refusal}");
    assert!(testbed.run(&format!("{narrow} --add"))?.contains("may read, write, watch"));

    testbed.run(&format!("{narrow} --force"))?;
    assert!(testbed.run("thing show urn:a")?.contains("it is suspended"));
    let restored = testbed.run(&format!("{add} --grant {alarm}"))?;
    assert!(restored.contains("loses write;") && restored.contains("trigger 1 resumes"), "{restored}");
    assert!(!testbed.run("thing show urn:a")?.contains("it is suspended"));
    Ok(())
}

async fn skip_two_hours(testbed: &CliTestbed) -> eyre::Result<()> {
    testbed.node.rpc.call("evm_increaseTime", json!([7_200])).await?;
    testbed.node.rpc.call("evm_mine", json!([])).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_an_expired_grant_is_shown_as_expired() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let mapping = super::explain::mapping(dir.path(), "v")?;
    testbed.run(&format!("thing add urn:a --mqtt BROKER/a {mapping}"))?;
    let contract = "0x1111111111111111111111111111111111111111";
    let refusal = testbed.run(&format!("thing grant urn:a {contract} --until 2020-01-01")).unwrap_err().to_string();
    assert!(refusal.contains("would have ended on 2020-01-01"), "{refusal}");
    testbed.run(&format!("thing grant urn:a {contract} --until 1h"))?;
    skip_two_hours(&testbed).await?;

    let shown = testbed.run("thing show urn:a")?;
    assert!(shown.contains(&format!("expired    {contract} read, watch")), "{shown}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_a_new_mapping_cuts_off_an_alarm_only_with_replace() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let first = super::explain::mapping(dir.path(), "v")?;
    let compatible = super::explain::mapping(dir.path(), "w")?;
    let other_model = "--mapping models/climate/json-sensor.mapping.json";
    let other_property = super::explain::mapping(dir.path(), "x")?;
    let file = dir.path().join("x.json");
    let mut document: Value = std::fs::read_to_string(&file)?.parse()?;
    document["observations"][0]["property"] = "urn:unused".into();
    std::fs::write(&file, document.to_string())?;

    for (trigger, command, watched) in [
        (1, "thing add urn:a --mqtt BROKER/a", "urn:a"),
        (2, "fleet add urn:b:{{N}} --mqtt BROKER/b/{{N}}", "urn:b:1"),
        (3, "thing add urn:c --mqtt BROKER/c --private", "urn:c"),
        (4, "fleet add urn:d:{{N}} --mqtt BROKER/d/{{N}} --private", "urn:d:{{N}}"),
    ] {
        let add = |flags: &str| testbed.run(&format!("{command} {flags}"));
        add(&first)?;
        if watched == "urn:b:1" {
            testbed.run("fleet enroll urn:b:{{N}} 1")?;
        }
        testbed.run(&format!("thing alarm {watched} level --above 8"))?;
        add(&compatible)?;

        for mapping in [other_model, other_property.as_str()] {
            let refusal = add(mapping).unwrap_err().to_string();
            assert!(refusal.contains(&format!("would cut off trigger {trigger} ")), "{refusal}");
        }
        let replaced = add(&format!("{other_model} --replace"))?;
        assert_eq!(replaced.matches("gets no more readings").count(), 1, "{replaced}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_a_correction_of_a_private_thing_needs_consent() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    testbed.run("thing add urn:a --mqtt BROKER/a --private")?;
    let correct = "readings invalidate urn:a --from 1h --reason unplugged";
    assert!(testbed.run(correct).unwrap_err().to_string().contains("--reveal"));
    assert!(!testbed.run("readings corrections")?.contains("unplugged"));
    testbed.run(&format!("{correct} --reveal"))?;
    assert!(testbed.run("readings corrections")?.contains("unplugged"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_a_correction_neither_misses_its_property_nor_silently_displaces_another() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let mapping = |member| super::explain::mapping(dir.path(), member);
    let thing = printed_id(&testbed.run(&format!("thing add urn:a --mqtt BROKER/a {}", mapping("v")?))?, "thing")?;
    testbed.publish("a", r#"{"v":1,"w":2}"#).await?;
    wait_until("the reading", async || Ok(!testbed.observations(thing).await?.is_empty())).await?;
    let correct = |command: &str| testbed.run(&format!("readings {command} urn:a --from 1h --reason wrong"));

    assert!(correct("invalidate --property urn:levle").unwrap_err().to_string().contains("only readings of urn:level"));
    correct(&format!("decode {}", mapping("w")?))?;
    let again = format!("decode {}", mapping("x")?);
    assert!(correct(&again).unwrap_err().to_string().contains("correction 1 has already decoded"));
    correct(&format!("{again} --replace"))?;
    correct("invalidate --property urn:level")?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_all_keys_of_a_fleet_of_meters_follow_its_mapping() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let point = |number| gateway_key(number).credential().verifying_key().to_encoded_point(false);
    let flag = |number| format!("--meter-key urn:a:{number}=secp256k1:{}", hex::encode(point(number)));
    let add = |mapping: &str, keys: String| {
        let command = "fleet add urn:a:{{N}} --mqtt BROKER/a/{{N}}";
        printed_id(&testbed.run(&format!("{command} --mapping {mapping} {keys}"))?, "mapping")
    };
    let second_key = async || {
        let thing = printed_id(&testbed.run("thing show urn:a:2")?, "thing")?;
        eyre::Ok(testbed.node.rpc.call("pervade_getThing", json!([thing])).await?["key"].clone())
    };
    let bound_to = |mapping: B256| json!(hex::encode_prefixed([point(2).as_bytes(), &mapping[..]].concat()));

    let first = add("models/smart-meter/ocmf.mapping.json", format!("{} {}", flag(1), flag(2)))?;
    assert_eq!(second_key().await?, bound_to(first));
    let mut changed: Value = include_str!("../../../../contracts/models/smart-meter/ocmf.mapping.json").parse()?;
    changed["description"] = "A corrected mapping".into();
    let file = dir.path().join("changed.json");
    std::fs::write(&file, changed.to_string())?;
    let second = add(&file.display().to_string(), flag(1))?;
    assert_ne!(first, second);
    assert_eq!(second_key().await?, bound_to(second));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_a_wildcard_needs_a_topic_or_a_payload_that_names_the_device() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let mapping = super::explain::mapping(dir.path(), "v")?;
    let file = dir.path().join("v.json");
    let mut document: Value = std::fs::read_to_string(&file)?.parse()?;

    for (command, subject, is_accepted, is_pointed_out) in [
        ("thing add urn:a --mqtt BROKER/tele/+/SENSOR", json!("given"), false, true),
        ("thing add urn:a --mqtt BROKER/tele/# --private", json!("given"), false, true),
        ("thing add urn:a --mqtt BROKER/tele/+", json!({"part": "$.probe"}), false, true),
        ("thing add urn:a --mqtt BROKER/tele/+", json!("$.id"), true, false),
        ("thing add urn:plug --mqtt BROKER/tele/plug/+", json!("given"), true, true),
        ("fleet add urn:b:{{N}} --mqtt BROKER/+/{{N}}", json!("given"), true, true),
        ("fleet add urn:c:{{N}} --mqtt BROKER/tele/+ --device-field $.id", json!("given"), true, false),
    ] {
        document["subject"] = subject;
        std::fs::write(&file, document.to_string())?;
        let result = testbed.run(&format!("{command} {mapping} --no-check"));
        assert_eq!(result.is_ok(), is_accepted, "{command}: {result:?}");
        let text = result.unwrap_or_else(|error| error.to_string());
        assert_eq!(text.contains("count as one device"), is_pointed_out, "{command}: {text}");
    }

    // Without --mapping, the registered mapping decides.
    testbed.run("thing add urn:a --mqtt BROKER/other/+ --no-check")?;
    let refusal = testbed.run("thing add urn:plug --mqtt BROKER/other/+ --no-check").unwrap_err().to_string();
    assert!(refusal.contains("count as one device"), "{refusal}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_two_sources_of_one_property_need_their_own_subjects() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let front = super::explain::mapping(dir.path(), "v")?;
    let rear = super::explain::mapping(dir.path(), "w")?;
    let file = dir.path().join("w.json");
    let mut document: Value = std::fs::read_to_string(&file)?.parse()?;
    let added = testbed.run(&format!("thing add urn:a --mqtt BROKER/front --property front {front} --no-check"))?;
    assert!(!added.contains("count as one sensor"), "{added}");

    let add_rear =
        |flags: &str| testbed.run(&format!("thing add urn:a --mqtt BROKER/rear --property rear {rear} {flags}"));
    for subject in [json!({"part": {"constant": "rear"}}), json!("$.id")] {
        document["subject"] = subject;
        std::fs::write(&file, document.to_string())?;
        let added = add_rear("--no-check")?;
        assert!(!added.contains("count as one sensor"), "{added}");
    }

    document["subject"] = json!("given");
    std::fs::write(&file, document.to_string())?;
    let refusal = add_rear("--no-check").unwrap_err().to_string();
    assert!(refusal.contains("front and rear count as one sensor") && refusal.contains("--one-sensor"), "{refusal}");
    add_rear("--no-check --one-sensor")?;
    // The owner decides once.
    assert!(add_rear("--no-check")?.contains("count as one sensor"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_a_network_server_needs_a_fleet_or_a_subject_to_tell_devices_apart() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start_with(dir.path(), BrokerProtocol::Mqtt, WEBHOOKS).await?;
    let decoded = super::explain::mapping(dir.path(), "v")?;
    let binary = "--mapping models/climate/milesight-em300.mapping.json";

    let add =
        |command: &str, mapping: &str| testbed.run(&format!("{command} --webhook chirpstack {mapping} --no-check"));
    let refusal = add("thing add urn:a", &decoded).unwrap_err().to_string();
    assert!(refusal.contains("count as one device") && refusal.contains("--one-sensor"), "{refusal}");
    add("thing add urn:a --one-sensor", &decoded)?;
    add("thing add urn:b", binary)?;
    add("fleet add urn:c:{{EUI}}", &decoded)?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_a_private_fleet_merges_the_topics_of_several_sites_only_by_choice() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let add = "fleet add urn:a:{{N}} --mqtt BROKER/a/{{SITE}}/{{N}} --private";
    let refusal = testbed.run(add).unwrap_err().to_string();
    assert!(refusal.contains("differ only in {{SITE}}") && refusal.contains("--one-sensor"), "{refusal}");
    testbed.run(&format!("{add} --one-sensor"))?;
    testbed.run("fleet add urn:b:{{SITE}}/{{N}} --mqtt BROKER/b/{{SITE}}/{{N}} --private")?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_an_alarm_that_can_never_fire_is_refused() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let mapping = super::explain::mapping(dir.path(), "v")?;
    testbed.run(&format!("thing add urn:a --mqtt BROKER/a {mapping}"))?;
    testbed.run("thing add urn:b --mqtt BROKER/b --mapping models/climate/json-sensor.mapping.json")?;

    let refusal = testbed.run("thing alarm urn:a unused --above 8").unwrap_err().to_string();
    assert!(refusal.contains("numeric properties are urn:level"), "{refusal}");

    // Both properties have the maximum 100. Their exponents are 0 and -2.
    for watched in ["urn:a level", "urn:b RelativeHumidity"] {
        let refusal = testbed.run(&format!("thing alarm {watched} --above 100")).unwrap_err().to_string();
        assert!(refusal.contains("maximum is 100"), "{refusal}");
        testbed.run(&format!("thing alarm {watched} --above 99"))?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_an_alarm_that_cannot_be_paid_deploys_no_contract() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let mapping = super::explain::mapping(dir.path(), "v")?;
    testbed.run(&format!("thing add urn:a --mqtt BROKER/a {mapping}"))?;

    for (value, cause) in [("1", "the trigger's deposit"), ("1000000000000000ether", "the account's balance")] {
        let output = testbed.command(&format!("thing alarm urn:a level --above 8 --value {value}"))?.output()?;
        assert!(!String::from_utf8_lossy(&output.stdout).contains("contract"), "{output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains(cause), "{output:?}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_a_private_alarm_uses_the_current_mapping() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let add = "thing add urn:a --mqtt BROKER/a --private";
    let added = testbed.run(&format!("{add} {}", super::explain::mapping(dir.path(), "v")?))?;
    testbed.publish("a", r#"{"v":1}"#).await?;
    values(&testbed, &added, 1).await?;

    testbed.run(&format!("{add} --mapping models/climate/json-sensor.mapping.json"))?;
    let refusal = testbed.run("thing alarm urn:a level --above 8").unwrap_err().to_string();
    assert!(refusal.contains("level is unknown"), "{refusal}");
    testbed.run("thing alarm urn:a temperature --above 8")?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_a_summary_keeps_the_sensors_of_a_device_apart() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let mapping = super::explain::mapping(dir.path(), "v")?;
    let file = dir.path().join("v.json");
    let mut document: Value = std::fs::read_to_string(&file)?.parse()?;
    document["subject"] = json!({"part": "$.probe"});
    std::fs::write(&file, document.to_string())?;
    let added = testbed.run(&format!("thing add urn:a --mqtt BROKER/a {mapping}"))?;

    for (count, probe, sensors) in [(1, "inner", 1), (2, "inner", 1), (3, "outer", 2)] {
        testbed.publish("a", json!({"v": count, "probe": probe}).to_string()).await?;
        values(&testbed, &added, count).await?;
        // One interval holds the whole test.
        let summary = testbed.run("thing history urn:a --interval 36500d")?;
        assert_eq!(summary.matches("  subject 0x").count(), sensors, "{summary}");
        assert_eq!(testbed.run("thing history urn:a --interval 36500d --merge-subjects")?.lines().count(), 1);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_a_public_thing_does_not_silently_share_a_private_topic() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    testbed.run("thing add urn:a --mqtt BROKER/t/1")?;
    let add = "fleet add urn:b:{{N}} --mqtt BROKER/t/{{N}} --private";
    let refusal = testbed.run(add).unwrap_err().to_string();
    assert!(refusal.contains("can still read the messages of t/1") && refusal.contains("--keep-public"), "{refusal}");
    testbed.run(&format!("{add} --keep-public"))?;

    for command in ["thing add urn:c --mqtt BROKER/t/2", "fleet add urn:b:{{ID}} --mqtt BROKER/t/{{ID}}"] {
        let refusal = testbed.run(command).unwrap_err().to_string();
        assert!(refusal.contains("receives from t/{{N}}"), "{refusal}");
    }
    testbed.run("thing add urn:c --mqtt BROKER/other/2")?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_adding_a_thing_warns_of_an_absent_gateway() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let absent = alloy_primitives::Address::repeat_byte(7);

    let added = testbed.run(&format!("thing add urn:a --mqtt BROKER/a --gateway {absent}"))?;
    assert!(added.contains(&format!("{absent} is not connected")), "{added}");
    assert!(!testbed.run("thing add urn:b --mqtt BROKER/b")?.contains("until it subscribes"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_a_repeated_command_renames_a_property_only_on_request() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let add = "thing add urn:a --mqtt BROKER/a --no-check";
    testbed.run(&format!("{add} --property level"))?;

    let refusal = testbed.run(add).unwrap_err().to_string();
    assert!(refusal.contains("is registered with `--property 'level'`"), "{refusal}");
    assert!(testbed.run(&format!("{add} --property state"))?.contains("still wait at the broker"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_a_reused_id_points_to_the_retired_stream() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let add = "thing add urn:a --mqtt BROKER/a --private";
    let is_listed = async |stream: &str| -> eyre::Result<bool> {
        let status = testbed.node.rpc.call("pervade_privateStatus", json!([])).await?;
        Ok(status["streams"].as_array().into_iter().flatten().any(|it| it["stream"] == stream && it["id"] == "urn:a"))
    };
    let retired = printed_id(&testbed.run(add)?, "thing")?.to_string();
    wait_until("the first stream", async || is_listed(&retired).await).await?;
    assert!(testbed.run("thing remove urn:a")?.contains("triggers stop"));

    let added = testbed.run(add)?;
    assert!(added.contains(&format!("the earlier stream {retired}")), "{added}");
    let current = printed_id(&added, "thing")?.to_string();
    wait_until("the second stream", async || is_listed(&current).await).await?;
    let erased = testbed.run("private erase urn:a --yes")?;
    assert!(erased.contains(&format!("repeat this command for {retired}")), "{erased}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_a_second_source_warns_if_an_alarm_ignores_its_model() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let climate = "--mapping models/climate/json-sensor.mapping.json";
    testbed.run(&format!("thing add urn:a --mqtt BROKER/a {climate}"))?;
    testbed.run("thing alarm urn:a temperature --above 8")?;

    for (mapping, is_ignored) in [(climate, false), ("--mapping models/cold-chain/json-tracker.mapping.json", true)] {
        let added = testbed.run(&format!("thing add urn:a --mqtt BROKER/b --property b {mapping} --one-sensor"))?;
        assert_eq!(added.contains("trigger 1 ignores"), is_ignored, "{added}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_a_repeated_command_keeps_the_end_of_a_readers_span() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let add = "thing add urn:a --mqtt BROKER/a --private --reader dev";
    testbed.run(add)?;
    testbed.run("private reader remove urn:a dev --after 2099-01-01")?;

    let again = testbed.run(add)?;
    assert!(again.contains("dev keeps its limited time span"), "{again}");
    wait_until("the span's end", async || Ok(testbed.run("private status")?.contains("until 2099-01-01"))).await
}

#[tokio::test(flavor = "multi_thread")]
async fn long_a_repeated_command_keeps_the_expiry_of_a_grant() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let contract = "0x1111111111111111111111111111111111111111";
    let add = format!("thing add urn:a --mqtt BROKER/a --grant {contract}");
    testbed.run(&add)?;
    testbed.run(&format!("thing grant urn:a {contract} --until 1h"))?;
    skip_two_hours(&testbed).await?;

    let again = testbed.run(&add)?;
    assert!(again.contains("keeps its expiry, 20"), "{again}");
    let shown = testbed.run("thing show urn:a")?;
    assert!(shown.contains(&format!("expired    {contract}")), "{shown}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_a_new_topic_does_not_leave_the_commands_on_the_old_device() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let add =
        |name: &str, flags: &str| testbed.run(&format!("thing add urn:a --mqtt BROKER/tele/{name}/SENSOR {flags}"));
    add("old", "--commands tasmota")?;
    add("old", "--no-check")?;

    let refusal = add("new", "--no-check").unwrap_err().to_string();
    assert!(refusal.contains("the commands for power would still go to the old topics"), "{refusal}");
    add("new", "--commands tasmota")?;

    // A second source can move without the commands.
    add("probe", "--property probe")?;
    let moved = add("other", "--property probe")?;
    assert!(moved.contains("to move them too"), "{moved}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_a_device_shows_the_grants_of_its_fleet() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let contract = "0x1111111111111111111111111111111111111111";
    let fleet = "urn:a:{{N}}";
    testbed.run("fleet add urn:a:{{N}} --mqtt BROKER/a/{{N}}")?;
    testbed.run(&format!("fleet enroll {fleet} 1"))?;
    testbed.run(&format!("thing grant {fleet} {contract} --operations write"))?;

    let shown = testbed.run("thing show urn:a:1")?;
    assert!(shown.contains(&format!("granted    {contract} write  inherited")), "{shown}");
    testbed.run(&format!("thing grant urn:a:1 {contract} --operations none"))?;
    let shown = testbed.run("thing show urn:a:1")?;
    assert!(!shown.contains("granted") && shown.contains(&format!("excluded   {contract}")), "{shown}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_revoking_a_fleets_grant_revokes_those_on_its_devices_or_names_them() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let contract = "0x1111111111111111111111111111111111111111";
    let fleet = "urn:a:{{N}}";
    testbed.run("fleet add urn:a:{{N}} --mqtt BROKER/a/{{N}}")?;
    testbed.run(&format!("fleet enroll {fleet} 1"))?;
    testbed.run(&format!("thing grant {fleet} {contract} --operations write"))?;
    testbed.run(&format!("thing grant urn:a:1 {contract} --operations write"))?;

    testbed.run(&format!("fleet enroll {fleet} 2"))?;
    testbed.run(&format!("thing grant urn:a:2 {contract} --binding --until 30d"))?;

    let revoked = testbed.run(&format!("thing grant {fleet} {contract} --operations none"))?;
    assert!(revoked.contains("also loses its own grant on urn:a:1"), "{revoked}");
    assert!(revoked.contains("keeps read, watch on urn:a:2, because that grant is binding"), "{revoked}");
    assert!(!testbed.run("thing show urn:a:1")?.contains(contract));

    let granted = testbed.run(&format!("thing grant {fleet} {contract}"))?;
    assert!(granted.contains("gets no access on urn:a:1"), "{granted}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_polling_warns_that_heartbeats_repeat_a_dated_reading() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let mapping = "--mapping models/cold-chain/json-tracker.mapping.json";
    let add = format!("thing add urn:a --http http://127.0.0.1:1/ {mapping} --no-check");

    let added = testbed.run(&add)?;
    assert!(added.contains("each heartbeat"), "{added}");
    assert!(!testbed.run(&format!("{add} --drop-repeats"))?.contains("each heartbeat"));
    Ok(())
}
