//! Enrolls signing devices from a CSV file with `pervade fleet enroll --csv`.
use alloy_primitives::{Address, B256, U256};
use pervade_client::{Device, Ed25519Key, Key, Numbering, SigningDomain, message_json};
use pervade_tests::gateway::{BrokerProtocol, CliTestbed, now_ms, printed_id};
use serde_json::{from_value, json};

fn key(device: usize) -> Ed25519Key {
    Ed25519Key::new(&B256::from(U256::from(device)))
}

#[tokio::test(flavor = "multi_thread")]
async fn long_bad_rows_are_named_a_repetition_resumes_and_the_devices_sign() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start_with(dir.path(), BrokerProtocol::Mqtt, "[batch]\ndelay_ms = 200\n").await?;
    let file = dir.path().join("devices.csv");
    let genesis_hash = from_value(testbed.node.rpc.call("pervade_signingDomain", json!([])).await?["salt"].take())?;
    for (name, flag, count) in [("open", "", 4), ("hidden", " --private", 9_000)] {
        let id = format!("urn:{name}:{{{{N}}}}");
        let add = format!(
            "fleet add {id} --mqtt BROKER/{name}/{{{{N}}}} --mapping models/climate/json-sensor.mapping.json --admit 0{flag}"
        );
        let added = testbed.run(&add)?;
        let fleet = printed_id(&added, "fleet")?;
        let mapping = printed_id(&added, "mapping")?;
        let rows = Vec::from_iter((0..count).map(|it| format!("{it},ed25519:{}\n", hex::encode(key(it).public_key()))));
        let enroll = |rows: String| -> eyre::Result<String> {
            std::fs::write(&file, format!("N,key\n{rows}"))?;
            testbed.run(&format!("fleet enroll {id} --csv {}", file.display()))
        };
        let error = enroll(format!("{0}1,p256:00\n2\n{0}{1}", rows[0], rows[3])).unwrap_err().to_string();
        for expected in ["2 enrolled", "line 3: a device key", "line 4: the row", "line 5: an earlier row", "3 of 5"] {
            assert!(error.contains(expected), "{error}");
        }
        let quoted = format!("\"0\",{}", &rows[0][2..]);
        let error = enroll(format!("\n\"{}{quoted}2\n", rows[1]).replace('\n', "\r\n")).unwrap_err().to_string();
        for expected in ["0 enrolled, 1 unchanged", "line 3: a quote", "line 5: the row", "2 of 3"] {
            assert!(error.contains(expected), "{error}");
        }
        assert!(enroll(format!("{}{}", rows[0], rows[3]).replace('\n', "\r"))?.contains("0 enrolled, 2 unchanged"));
        let enrolled = enroll(rows.concat())?;
        assert!(enrolled.contains(&format!("{} enrolled, 2 unchanged", count - 2)) && !enrolled.contains("warning"));
        // Device 2 gets the key of device 1, which is not in this file.
        let warned = enroll(format!("{}2{}", rows[0], &rows[1][1..]))?;
        for expected in [
            "line 3: another device of the fleet has the same key".to_owned(),
            format!("line 3: urn:{name}:2 had another key"),
        ] {
            assert!(warned.contains(&expected) && !warned.contains("line 2:"), "{warned}");
        }
        // A new description keeps the keys.
        testbed.run(&format!("{add} --replace"))?;
        for number in [0, count - 1] {
            let id = format!("urn:{name}:{number}");
            let thing = match flag {
                "" => pervade_contracts::fleet::instance_name(fleet, &id),
                _ => from_value(testbed.node.rpc.call("pervade_getPrivateTag", json!([fleet, id])).await?)?,
            };
            // The command finds an enrolled device before its first message, and no other.
            assert_eq!(printed_id(&testbed.run(&format!("thing show {id}"))?, "thing")?, thing);
            assert!(
                testbed.run(&format!("thing show {id}x")).unwrap_err().to_string().contains("no thing with the ID")
            );
            let device = Device::new(Address::ZERO, &id, key(number), SigningDomain { chain_id: 1337, genesis_hash });
            let first = Numbering::from_boot(0).advance();
            let message = device.with_thing(thing).message(first, now_ms(), mapping, br#"{"temperature":4}"#)?;
            testbed.publish_until_observed(thing, &format!("{name}/{number}"), &message_json(&message)).await?;
            let readings = testbed.temperatures(thing).await?;
            assert!(
                readings.len() == 1 && readings[0].to_string().contains(r#""trustLevel":"device""#),
                "{readings:?}"
            );
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_misnamed_key_column_is_reported() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start_with(dir.path(), BrokerProtocol::Mqtt, "").await?;
    let mapping = "models/climate/json-sensor.mapping.json";
    testbed.run(&["fleet add urn:open:{{N}} --mqtt BROKER/open/{{N}} --mapping", mapping].join(" "))?;
    let file = dir.path().join("devices.csv");
    std::fs::write(&file, format!("N,public_key\n1,ed25519:{}\n", hex::encode(key(1).public_key())))?;
    let enroll = format!("fleet enroll urn:open:{{{{N}}}} --csv {}", file.display());

    let error = testbed.run(&format!("{enroll} --meter-mapping {mapping}")).unwrap_err().to_string();
    assert!(error.contains("lacks `key`"), "{error}");
    let warned = testbed.run(&enroll)?;
    assert!(warned.contains("the column `public_key` is ignored"), "{warned}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_spreadsheet_enrolls_only_the_ids_that_it_has_not_changed() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start_with(dir.path(), BrokerProtocol::Mqtt, "").await?;
    testbed
        .run("fleet add urn:open:{{N}} --mqtt BROKER/open/{{N}} --mapping models/climate/json-sensor.mapping.json")?;
    let file = dir.path().join("devices.csv");
    std::fs::write(&file, "\u{feff}Stock;\r\nroom;n\r\nhall;=\"007\"\r\nhall;4.200.017\r\nattic;8\r\n;\r\n")?;

    let error = testbed.run(&format!("fleet enroll urn:open:{{{{N}}}} --csv {}", file.display())).unwrap_err();
    for expected in ["2 enrolled", "line 4: \"4.200.017\" looks like a number", "1 of 3"] {
        assert!(error.to_string().contains(expected), "{error}");
    }
    testbed.run("thing show urn:open:007")?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_list_does_not_bring_a_retired_device_back() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start_with(dir.path(), BrokerProtocol::Mqtt, "").await?;
    testbed
        .run("fleet add urn:open:{{N}} --mqtt BROKER/open/{{N}} --mapping models/climate/json-sensor.mapping.json")?;
    let file = dir.path().join("devices.csv");
    let enroll = format!("fleet enroll urn:open:{{{{N}}}} --csv {}", file.display());
    std::fs::write(&file, "N\n1\n2\n")?;
    testbed.run(&enroll)?;
    testbed.run("thing remove urn:open:2")?;

    std::fs::write(&file, "N\n1\n2\n3\n")?;
    let refusal = testbed.run(&enroll).unwrap_err().to_string();
    assert!(refusal.contains("line 3: urn:open:2 was retired") && refusal.contains("1 of 3 rows"), "{refusal}");
    testbed.run("thing show urn:open:3")?;
    assert!(testbed.run("thing show urn:open:2").is_err());

    testbed.run("fleet enroll urn:open:{{N}} N=2")?;
    assert!(testbed.run(&enroll)?.contains("0 enrolled, 3 unchanged"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_list_updates_a_placeholder_that_is_not_in_the_id() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start_with(dir.path(), BrokerProtocol::Mqtt, "").await?;
    testbed.run(
        "fleet add urn:open:{{N}} --mqtt BROKER/open/{{ROOM}}/{{N}} --mapping models/climate/json-sensor.mapping.json",
    )?;
    let file = dir.path().join("devices.csv");
    for (room, expected) in [("hall", "1 enrolled"), ("attic", "1 enrolled"), ("attic", "1 unchanged")] {
        std::fs::write(&file, format!("N,ROOM\n1,{room}\n"))?;
        let printed = testbed.run(&format!("fleet enroll urn:open:{{{{N}}}} --csv {}", file.display()))?;
        assert!(printed.contains(expected), "{room}: {printed}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_private_fleet_refuses_values_that_could_form_another_devices_id() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start_with(dir.path(), BrokerProtocol::Mqtt, "").await?;
    let flags = "--mqtt BROKER/x/{{A}}/{{B}} --mapping models/climate/json-sensor.mapping.json --private --admit 0";
    let add = |id: &str| testbed.run(&format!("fleet add {id} {flags}"));
    assert!(add("urn:x:{{A}}{{B}}").unwrap_err().to_string().contains("needs a separator"));
    add("urn:x:{{A}}:{{B}}")?;

    let file = dir.path().join("devices.csv");
    std::fs::write(&file, format!("A,B,key\na:b,c,ed25519:{}\n", hex::encode(key(1).public_key())))?;
    let enroll = |devices: &str| testbed.run(&["fleet enroll urn:x:{{A}}:{{B}}", devices].join(" "));
    for devices in ["A=a:b,B=c".to_owned(), format!("--csv {}", file.display())] {
        let error = enroll(&devices).unwrap_err().to_string();
        assert!(error.contains("could get the same ID"), "{error}");
    }
    assert!(enroll("A=a,B=b:c")?.contains("urn:x:a:b:c"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_list_cannot_change_the_tag_of_a_device_with_an_alarm() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start_with(dir.path(), BrokerProtocol::Mqtt, "").await?;
    testbed.run(
        "fleet add urn:hidden:{{N}} --mqtt BROKER/hidden/{{N}} --mapping models/climate/json-sensor.mapping.json --private",
    )?;
    let file = dir.path().join("devices.csv");
    let enroll = |device: usize| -> eyre::Result<String> {
        std::fs::write(&file, format!("N,key\n{device},ed25519:{}\n", hex::encode(key(device).public_key())))?;
        testbed.run(&format!("fleet enroll urn:hidden:{{{{N}}}} --csv {}", file.display()))
    };
    let alarm = |device: usize| {
        testbed.run(&format!("thing alarm urn:hidden:{device} --fleet urn:hidden:{{{{N}}}} temperature --above 8"))
    };
    alarm(2)?;
    let error = enroll(2).unwrap_err().to_string();
    assert!(error.contains("would change the device's tag"), "{error}");

    // A key that precedes the alarm can be repeated.
    assert!(enroll(1)?.contains("1 enrolled"));
    alarm(1)?;
    assert!(enroll(1)?.contains("1 unchanged"));

    // The node cannot know where a printed tag ends up.
    for (device, is_final) in [(1, true), (3, false)] {
        let output = testbed.command(&format!("private tag urn:hidden:{{{{N}}}} urn:hidden:{device}"))?.output()?;
        assert!(output.status.success());
        assert_eq!(String::from_utf8(output.stderr)?.contains("another tag"), !is_final);
    }
    Ok(())
}
