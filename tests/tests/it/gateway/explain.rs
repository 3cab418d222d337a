//! Makes mistakes all along the path, and checks that `pervade explain` names the stage and the cause of each.
use alloy_primitives::{Address, B256, Bytes, I256, U256, keccak256, utils::parse_ether};
use eyre::ensure;
use pervade_chainspec::params::GOVERNANCE_ADDRESS;
use pervade_contracts::{
    IGovernance::{addAccountCall, revokeAccountCall},
    IThings::{self, Trigger, TriggerKind},
};
use pervade_tests::gateway::{
    AccountClient, BrokerProtocol, CliTestbed, GatewayProcess, SimulatedDevice, allow, gateway_key, now_ms, printed_id,
    wait_until,
};
use serde_json::json;
use std::{fs, path::Path};

/// A contract that forwards calls to the Things precompile. Called by the precompile, it succeeds only for the selector
/// `0x00000001`.
pub(super) const FORWARDER: &str =
    "60218060095f395ff35f3560e01c600114601f57365f5f375f5f365f346171015af1601f575f5ffd5b00";
pub(super) const ACCEPTED: [u8; 4] = [0, 0, 0, 1];
const CONFIG: &str = "[batch]\ndelay_ms = 200\n[[allow]]\nscheme = 'mqtt'\nhost = '127.0.0.1'\nport = 1\n\
    path = '/**'\ntenants = ['*']\noperations = ['subscribe', 'read']\n";

/// Writes a mapping that reads the level from a member, and returns the flag that names it.
pub(super) fn mapping(dir: &Path, member: &str) -> eyre::Result<String> {
    let properties =
        json!([{"iri": "urn:level", "maximum": 100}, {"iri": "urn:unused"}, {"iri": "urn:text", "kind": "Text"}]);
    let time = json!({"path": "$.ts", "format": "unix-ms", "optional": true});
    let rules = json!([{"property": "urn:level", "value": format!("$.{member}"), "time": time}]);
    let file = dir.join(format!("{member}.json"));
    let model = json!({"iri": "urn:tank", "properties": properties});
    fs::write(&file, json!({"format": "Json", "model": model, "observations": rules}).to_string())?;
    Ok(format!("--mapping {}", file.display()))
}

/// Waits until the explanation of `target` satisfies `is_expected`.
pub(super) async fn explained(
    testbed: &CliTestbed,
    target: &str,
    is_expected: impl Fn(&str) -> bool,
) -> eyre::Result<()> {
    let mut output = String::new();
    let waited = wait_until("the explanation", async || {
        output = testbed.run(&format!("explain {target}")).unwrap_or_else(|error| error.to_string());
        Ok(is_expected(&output))
    });
    let waited = waited.await;
    println!("$ pervade explain {target}\n{output}");
    waited
}

pub(super) async fn fails(testbed: &CliTestbed, target: &str, stage: &str, cause: &str) -> eyre::Result<()> {
    explained(testbed, target, |output| {
        let field = |label| output.lines().find_map(|line| line.strip_prefix(label)).unwrap_or_default().trim();
        field("fails at") == stage && field("reason").contains(cause) && !field("fix").is_empty()
    })
    .await
}

pub(super) async fn start(dir: &Path) -> eyre::Result<CliTestbed> {
    CliTestbed::start_with(dir, BrokerProtocol::Mqtt, CONFIG).await
}

#[tokio::test(flavor = "multi_thread")]
async fn long_names_each_mistake_between_a_device_and_the_chain() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = &start(dir.path()).await?;
    let mapping = mapping(dir.path(), "v")?;
    let add = |flags: &str| testbed.run(&format!("thing add urn:x:a --mqtt {flags}"));
    let expect = async |stage: &str, cause: &str| fails(testbed, "urn:x:a", stage, cause).await;
    add("mqtt://127.0.0.1:2/a --no-check")?;
    expect("connected", "allow").await?;
    assert!(add("mqtt://127.0.0.1:1/a --no-check")?.contains("may keep queuing"));
    expect("connected", "Connection refused").await?;
    add("BROKER/a --login --no-check")?;
    expect("connected", "credential").await?;
    add("BROKER/a --replace")?;
    testbed.publish("A", r#"{"v":1}"#).await?;
    expect("received", "no message has arrived").await?;
    testbed.publish("a", r#"{"v":1}"#).await?;
    expect("decoded", "has no mapping").await?;
    let thing = printed_id(&add(&format!("BROKER/a {mapping}"))?, "thing")?;
    for (payload, cause) in [
        (r#"{"V":1}"#.to_owned(), r#"matches no rule of the mapping: {"V":1}"#),
        ("v=1".to_owned(), "malformed payload"),
        (r#"{"v":101}"#.to_owned(), "101 is above 100"),
        (json!({"v": 1, "ts": now_ms() + 3_600_000}).to_string(), "the device's clock"),
        (json!({"v": 1, "image": "a".repeat(100_000)}).to_string(), "exceeds the chain's limit"),
    ] {
        testbed.publish("a", payload).await?;
        expect("decoded", cause).await?;
    }
    testbed.publish("a", r#"{"v":1}"#).await?;
    let healthy = ["received   7 ", "decoded    1 ", "committed  1 ", "read the warnings", "5 kept"];
    explained(testbed, "urn:x:a", |output| healthy.iter().all(|line| output.contains(line))).await?;

    // A tracker that has missed a GPS week rollover passes all stages, long after it was set up.
    testbed.run("thing add urn:x:t --mqtt BROKER/t --mapping models/cold-chain/json-tracker.mapping.json")?;
    let track = async |message: serde_json::Value| testbed.publish("t", message.to_string()).await;
    for celsius in 0..9 {
        track(json!({"ts": now_ms() / 1_000, "temperature": celsius})).await?;
    }
    explained(testbed, "urn:x:t", |output| output.contains("committed  9 ") && output.contains("No stage fails"))
        .await?;
    let time = now_ms() / 1_000 - 1_024 * 7 * 86_400;
    track(json!({"ts": time, "temperature": 5, "humidity": 101, "probe": 14})).await?;
    let warnings = ["no bill will count", "add 619315200 to the `shift`", "no rule reads: $.probe", "101 is above 100"];
    explained(testbed, "urn:x:t", |output| {
        let is_warned = |text: &&str| output.lines().any(|line| line.starts_with("warning") && line.contains(text));
        warnings.iter().all(is_warned) && !output.contains("No stage fails")
    })
    .await?;

    let mut owner = testbed.client().await?;
    owner.things(&IThings::setMinTrustLevelCall { thing, minimum: IThings::TrustLevel::None }).await?;
    let device = SimulatedDevice::new(&owner, "signer");
    device.register(&mut owner, &json!({}), &[]).await?;
    let forged = IThings::Message { sequence: 2, ..device.signed(1, now_ms(), B256::ZERO, b"") };
    owner.things(&IThings::publishBatchCall { messages: vec![forged] }).await?;
    fails(testbed, &device.urn(), "committed", "signature").await?;
    testbed.run(&format!("fleet add urn:y:{{{{N}}}} --mqtt BROKER/fleet/{{{{N}}}} {mapping}"))?;
    testbed.publish("fleet/new", r#"{"v":1}"#).await?;
    fails(testbed, "urn:y:{{N}}", "committed", "urn:y:new is not enrolled").await?;

    // Each device of a fleet is examined on its own, even if another one has reported since.
    testbed.run(&format!("fleet add urn:z:{{{{N}}}} --mqtt BROKER/z/{{{{N}}}} --admit 2 {mapping}"))?;
    testbed.publish("z/odd", r#"{"v":1,"w":2}"#).await?;
    testbed.publish("z/fine", r#"{"v":1}"#).await?;
    explained(testbed, "urn:z:fine", |output| output.contains("committed  1 ") && output.contains("No stage fails"))
        .await?;
    explained(testbed, "urn:z:odd", |output| output.contains("in the newest message, no rule reads: $.w")).await?;
    explained(testbed, "urn:z:{{N}}", |output| output.contains("message of urn:z:odd, no rule reads: $.w")).await?;

    // A trigger on the fleet has one count of firings, which only a device's explanation must point out.
    let note = "count the firings of all devices";
    ensure!(!testbed.run("explain urn:z:fine")?.contains(note));
    testbed.run("thing alarm urn:z:{{N}} level --above 8")?;
    explained(testbed, "urn:z:fine", |output| output.contains(note)).await?;
    explained(testbed, "urn:z:{{N}}", |output| output.contains("triggers examined") && !output.contains(note)).await?;

    testbed.publish("a", r#"{"v":1}"#).await?;
    expect("decoded", "must be signed").await
}

#[tokio::test(flavor = "multi_thread")]
async fn long_names_each_mistake_at_a_remote_gateway() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = &start(dir.path()).await?;
    let mapping = mapping(dir.path(), "v")?;
    testbed.run(&format!("thing add urn:x:a --mqtt BROKER/a {mapping} --gateway {}", gateway_key(2).address()))?;
    let expect = async |stage: &str, cause: &str| fails(testbed, "urn:x:a", stage, cause).await;
    expect("connected", "has not contacted this node").await?;
    let config = allow("mqtt", "127.0.0.1", "127.0.0.1", testbed.broker.port()) + "[fees]\nmax_per_gas = 1\n";
    let mut gateway = GatewayProcess::start(&dir.path().join("remote"), 2, testbed.node.rpc.url(), &config).await?;
    expect("received", "no message has arrived").await?;
    testbed.publish("a", "{}").await?;
    expect("decoded", "matches no rule").await?;
    testbed.publish("a", r#"{"v":1}"#).await?;
    expect("committed", "base fee").await?;
    gateway.kill()?;
    expect("connected", "has lost its connection").await
}

#[tokio::test(flavor = "multi_thread")]
async fn long_revoked_key_of_a_remote_gateway_is_reported_everywhere() -> eyre::Result<()> {
    const REMEDY: &str = "pervade member rotate gateway";
    let dir = tempfile::tempdir()?;
    let testbed = &start(dir.path()).await?;
    let mapping = mapping(dir.path(), "v")?;
    let account = gateway_key(2).address();
    // After a rotation, a thing names the new key, which a gateway from an older backup does not have.
    let successor = gateway_key(3).address();
    testbed.run(&format!("thing add urn:x:a --mqtt BROKER/a {mapping} --gateway {account}"))?;
    testbed.run(&format!("thing add urn:x:moved --mqtt BROKER/moved {mapping} --gateway {successor}"))?;
    let config = allow("mqtt", "127.0.0.1", "127.0.0.1", testbed.broker.port());
    let gateway = GatewayProcess::start(&dir.path().join("remote"), 2, testbed.node.rpc.url(), &config).await?;
    let page = async |name: &str| -> eyre::Result<String> {
        Ok(reqwest::get(format!("http://127.0.0.1:{}/{name}", gateway.metrics_port())).await?.text().await?)
    };
    let mut admin = AccountClient::new(testbed.node.rpc.url(), pervade_node::dev::validator()?).await?;

    admin.call(GOVERNANCE_ADDRESS, &revokeAccountCall { account }, U256::ZERO).await?;
    fails(testbed, "urn:x:a", "connected", "is revoked").await?;
    fails(testbed, "urn:x:moved", "connected", "its member's revoked gateway").await?;
    wait_until("the node's status to name the remedy", async || Ok(testbed.run("status")?.contains(REMEDY))).await?;
    ensure!(page("ready").await?.contains(REMEDY));
    ensure!(page("metrics").await?.contains("pervade_gateway_barred 1"));
    wait_until("the log to name the remedy", async || Ok(gateway.log().contains(REMEDY))).await?;

    // As a control, all reports end when the account is restored.
    admin.call(GOVERNANCE_ADDRESS, &addAccountCall { account, consent: Bytes::new() }, U256::ZERO).await?;
    fails(testbed, "urn:x:a", "received", "no message has arrived").await?;
    ensure!(!testbed.run("explain urn:x:moved")?.contains("revoked"));
    wait_until("the node's status to recover", async || Ok(!testbed.run("status")?.contains(REMEDY))).await?;
    ensure!(!page("ready").await?.contains(REMEDY));
    ensure!(page("metrics").await?.contains("pervade_gateway_barred 0"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_names_each_mistake_in_a_trigger_or_request() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = &start(dir.path()).await?;
    let mapping = mapping(dir.path(), "v")?;
    let added = testbed.run(&format!("thing add urn:x:a --mqtt BROKER/a {mapping}"))?;
    let away = printed_id(&testbed.run("thing add urn:x:away --mqtt mqtt://127.0.0.1:1/a --no-check")?, "thing")?;
    let thing = printed_id(&added, "thing")?;
    let model = printed_id(&added, "model")?;
    let other = B256::repeat_byte(7);
    let mut owner = testbed.client().await?;
    let contract = owner.deploy(FORWARDER, Vec::new(), U256::ZERO).await?;
    let grant = |thing, operations| IThings::grantCall { thing, consumer: contract, operations, expiry: u64::MAX };
    owner.things(&grant(thing, 15)).await?;
    owner.things(&grant(away, 15)).await?;
    owner.call(contract, &IThings::fundCall { account: contract }, parse_ether("100")?).await?;
    let property = keccak256("urn:level");
    let comparison = IThings::Comparison::Greater;
    let fee = 100_000_000_000;
    let right = || Trigger {
        thing,
        model,
        property,
        comparison,
        ..Trigger::new(TriggerKind::Threshold, ACCEPTED, 100_000, fee)
    };
    let mistakes = [
        (Trigger { property: keccak256("level"), ..right() }, "matched", "the model has no property"),
        (Trigger { model: other, ..right() }, "matched", "does not use the model"),
        (Trigger { mappingId: other, ..right() }, "matched", "does not use the mapping"),
        (Trigger { minTrustLevel: IThings::TrustLevel::Quorum, ..right() }, "matched", "reach only gateway"),
        (
            Trigger {
                kind: TriggerKind::Geofence,
                area: vec![I256::ZERO],
                radiusMeters: 1,
                property: keccak256("urn:text"),
                ..right()
            },
            "matched",
            "the type of urn:text",
        ),
        (Trigger { property: keccak256("urn:unused"), ..right() }, "matched", "has a value for its property"),
        (Trigger { subject: other, ..right() }, "matched", "no reading has the subject"),
        (Trigger { startTime: now_ms() / 1_000 + 3_600, ..right() }, "matched", "outside its period"),
        (
            Trigger { threshold: I256::ONE, exponent: 2, ..right() },
            "fired",
            "> 100, and the readings range from 5 to 5",
        ),
        (Trigger { action: [9; 4].into(), ..right() }, "delivered", "its action ran out of gas, or reverted"),
    ];
    let triggers = [right()].into_iter().chain(mistakes.iter().map(|(trigger, ..)| trigger.clone()));
    owner
        .call_all(contract, &triggers.map(|trigger| IThings::createTriggerCall { trigger }).collect::<Vec<_>>())
        .await?;
    testbed.publish("a", r#"{"v":5}"#).await?;
    explained(testbed, "--trigger 1", |output| output.contains("delivered  1 ") && output.contains("No stage fails"))
        .await?;
    for ((_, stage, cause), id) in mistakes.iter().zip(2..) {
        fails(testbed, &format!("--trigger {id}"), stage, cause).await?;
    }
    fails(testbed, "urn:x:a", "matched", "trigger 6: ").await?;
    // Triggers 2 and 6 fail in the same stage. Trigger 1 works, and trigger 10 only waits for its condition.
    let shown = testbed.run("thing show urn:x:a")?;
    let has_problem = [1, 2, 6, 10].map(|id| shown.contains(&format!("problem    trigger {id}: ")));
    assert_eq!(has_problem, [false, true, true, false], "{shown}");

    fails(testbed, "--trigger 11", "delivered", "1 failed firings wait for a retry").await?;

    let read = || IThings::Request {
        thing,
        operation: IThings::Operation::ReadProperty,
        affordance: "state".into(),
        input: Default::default(),
        mappingId: B256::ZERO,
        aggregation: IThings::Aggregation::Gateway,
        minGateways: 1,
        deadline: now_ms() / 1_000 + 600,
        maxAttempts: 1,
        maxResultBytes: 256,
        onResult: ACCEPTED.into(),
        onFailure: ACCEPTED.into(),
        callbackGas: 100_000,
        maxFeePerGas: fee,
    };
    let mistakes = [
        (IThings::Request { thing: away, ..read() }, "received", "Connection refused"),
        (IThings::Request { maxResultBytes: 1, ..read() }, "decoded", "too large"),
        (
            IThings::Request { onResult: [9; 4].into(), ..read() },
            "delivered",
            "the callback ran out of gas, or reverted",
        ),
    ];
    let requests = [read()].into_iter().chain(mistakes.iter().map(|(request, ..)| request.clone()));
    owner.call_all(contract, &requests.map(|request_| IThings::requestCall { request_ }).collect::<Vec<_>>()).await?;
    explained(testbed, "--request 1", |output| output.contains("No stage fails")).await?;
    for ((_, stage, cause), id) in mistakes.iter().zip(2..) {
        fails(testbed, &format!("--request {id}"), stage, cause).await?;
    }
    owner.things(&IThings::assignGatewaysCall { thing: away, gateways: vec![Address::repeat_byte(1)] }).await?;
    owner
        .call(contract, &IThings::requestCall { request_: IThings::Request { thing: away, ..read() } }, U256::ZERO)
        .await?;
    fails(testbed, "--request 5", "connected", "has not contacted this node").await?;
    owner.things(&grant(thing, 0)).await?;
    testbed.publish("a", r#"{"v":6}"#).await?;
    fails(testbed, "--trigger 1", "matched", "has no watch grant").await?;

    // The trigger works again, but has missed a reading.
    owner.things(&grant(thing, 15)).await?;
    ensure!(testbed.run("thing resume 1")?.contains("resumed    trigger 1"));
    ensure!(testbed.run("thing resume 1 --value 1ether")?.contains("was not suspended"));

    // The account that has deployed the contract retries a failed firing, and gives it up when it has failed again.
    ensure!(testbed.run("thing retry 11 1")?.contains("queued     firing 1"));
    wait_until("the second failure", async || Ok(testbed.run("thing skip 11 1").is_ok())).await?;
    ensure!(testbed.run("thing retry 11 1").is_err());
    let warning = "trigger 1: it was suspended";
    wait_until("the warning", async || Ok(testbed.run("thing show urn:x:a")?.contains(warning))).await
}

#[tokio::test(flavor = "multi_thread")]
async fn names_a_rejected_value_of_a_private_device_without_quoting_it() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = &start(dir.path()).await?;
    testbed.run("thing add urn:x:a --private --mqtt BROKER/a --mapping models/climate/json-sensor.mapping.json")?;
    testbed.publish("a", r#"{"temperature":4,"humidity":400.25}"#).await?;
    explained(testbed, "urn:x:a", |output| output.contains("only a part") && !output.contains("400.25")).await
}

#[tokio::test(flavor = "multi_thread")]
async fn long_a_mapping_that_may_lose_the_subject_of_a_trigger_needs_consent() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let add = |flags: &str| testbed.run(&format!("thing add urn:a --mqtt BROKER/a {flags}"));
    let added = add(&mapping(dir.path(), "v")?)?;
    let (thing, model) = (printed_id(&added, "thing")?, printed_id(&added, "model")?);
    let mut owner = testbed.client().await?;
    let contract = owner.deploy(FORWARDER, Vec::new(), U256::ZERO).await?;
    owner.things(&IThings::grantCall { thing, consumer: contract, operations: 15, expiry: u64::MAX }).await?;
    let threshold = Trigger::new(TriggerKind::Threshold, ACCEPTED, 100_000, 100_000_000_000);
    let trigger = Trigger { thing, model, property: keccak256("urn:level"), subject: thing, ..threshold };
    owner.call(contract, &IThings::createTriggerCall { trigger }, parse_ether("1")?).await?;

    let renamed = mapping(dir.path(), "w")?;
    add(&renamed)?;
    let file = dir.path().join("w.json");
    let mut document: serde_json::Value = fs::read_to_string(&file)?.parse()?;
    document["observations"][0]["subject"] = json!({"part": {"constant": "probe"}});
    fs::write(&file, document.to_string())?;
    let refusal = add(&renamed).unwrap_err().to_string();
    assert!(refusal.contains("still reports the subject") && refusal.contains("--replace"), "{refusal}");
    add(&format!("{renamed} --replace"))?;
    Ok(())
}
