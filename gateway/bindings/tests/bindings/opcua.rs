//! Tests of the OPC UA binding. The same scenarios run against asyncua and node-opcua.
use crate::{
    fixtures::{MockResolver, SERVES, TcpProxy, alias, allow, bindings_in, invoke, message, read, write},
    plant::{Controller, PLANT, accept, assert_fails, body, group_with, merged, next, observe, thing_with},
};
use pervade_bindings::{Bindings, FailureCode, Operation, Thing};
use serde_json::{Value, json};

/// The SHA-256 fingerprint of `tests/plant/certificates/server.pem`, as OpenSSL prints it.
const FINGERPRINT: &str =
    "C6:AF:47:30:4A:EA:E4:DF:E4:40:D0:28:0F:E0:22:4E:D3:BA:34:0A:FB:4B:6E:70:E5:84:CE:FF:B8:5E:0E:3C";
/// A heartbeat that does not fall into a test, except at midnight.
const DAILY: u64 = 86_400_000;

/// An oven behind a host name that only an alias resolves, and behind another port than it advertises.
struct Oven {
    controller: Controller,
    proxy: TcpProxy,
}

impl Oven {
    async fn start(stack: &'static str) -> Self {
        let controller = Controller::start(stack).await;
        Self { proxy: TcpProxy::to(controller.port).await, controller }
    }

    fn gateway(&self, sections: &str, password: &str) -> Bindings {
        let directory = tempfile::tempdir().unwrap();
        let port = self.proxy.port;
        std::fs::write(directory.path().join("password"), password).unwrap();
        let login = format!(
            "[[credential]]\n{SERVES}host = 'plc.example'\nport = {port}\nkind = 'basic'\nuser = 'operator'\nsecret = 'password'\n"
        );
        let config = allow("opc.tcp", "plc.example", port) + &alias("plc.example", "127.0.0.1") + &login + sections;
        bindings_in(directory.path(), &config, MockResolver::none())
    }

    /// Returns an `[[opcua]]` section with the certificate `name`, in which `lines` list the tenants.
    fn section(&self, name: &str, fingerprint: &str, lines: &str) -> String {
        format!(
            "[[opcua]]\n{lines}host = 'plc.example'\nport = {}\nserver_certificates = ['{fingerprint}']\n\
             certificate = '{PLANT}/certificates/{name}.pem'\nkey = '{PLANT}/certificates/{name}.key'\n",
            self.proxy.port
        )
    }

    fn secured(&self, node: &str, terms: &Value, scheme: &Value) -> Thing {
        let href = format!("opc.tcp://plc.example:{}/?id=nsu=urn:example:plant;s={node}", self.proxy.port);
        thing_with(merged(json!({"href": href}), terms), scheme)
    }

    fn node(&self, node: &str) -> Thing {
        self.secured(node, &json!({}), &json!({"scheme": "auto"}))
    }

    fn temperature(&self, terms: &Value) -> Thing {
        self.secured("Oven.Temperature", &merged(json!({"pervade:interval": 100}), terms), &json!({"scheme": "auto"}))
    }

    async fn heat(&self, gateway: &Bindings, degrees: f64) -> Value {
        body(invoke(gateway, &self.node("Oven.Heat"), &json!({"data": {"degrees": degrees}}).to_string()).await)
    }
}

#[tokio::test]
async fn long_works_with_asyncua() {
    let mut oven = Oven::start("asyncua").await;
    // asyncua sends the unit ID 0, so only the unit's display name is known.
    every_scenario(&oven, "°C").await;

    let gateway = oven.gateway("", "");
    let mut changes = observe(&gateway, &oven.temperature(&json!({"pervade:heartbeat": DAILY}))).await;
    assert_ne!(next(&mut changes).await.unwrap()["value"], 21.7);
    oven.controller.restart().await;
    assert_eq!(accept(message(&mut changes).await)["value"], 21.7);
    oven.heat(&gateway, 30.5).await;
    assert_eq!(next(&mut changes).await.unwrap()["value"], 30.5);
}

#[tokio::test]
async fn long_works_with_node_opcua() {
    let oven = Oven::start("node-opcua").await;
    every_scenario(&oven, "Cel").await;

    let stranger = oven.section("server", FINGERPRINT, &format!("{SERVES}application_uri = 'urn:example:oven'\n"));
    let response = read(&oven.gateway(&stranger, ""), &oven.node("Oven.Batch")).await;
    assert_fails(response, FailureCode::RejectedByThing, "must trust the gateway's certificate");
}

async fn every_scenario(oven: &Oven, unit: &str) {
    Box::pin(reads_and_writes(oven, unit)).await;
    Box::pin(reads_structures_and_groups(oven)).await;
    Box::pin(proposes_a_description(oven, unit)).await;
    Box::pin(secures_the_channel(oven)).await;
    Box::pin(reports_changes(oven)).await;
    Box::pin(checks_the_arguments_of_methods(oven)).await;
}

async fn reads_and_writes(oven: &Oven, unit: &str) {
    let gateway = oven.gateway("", "");
    let reading = body(read(&gateway, &oven.node("Oven.Temperature")).await);
    assert_eq!(
        reading,
        json!({"status": "Good", "unit": unit, "value": 21.7, "since": reading["since"].as_str().unwrap()})
    );
    let href = format!("opc.tcp://plc.example:{}", oven.proxy.port);
    let node_wot = json!({"href": href, "opcua:nodeId": "nsu=urn:example:plant;s=Oven.Batch"});
    assert_eq!(body(read(&gateway, &thing_with(node_wot, &json!({"scheme": "nosec"}))).await)["value"], "B-17");
    assert_fails(read(&gateway, &oven.node("Nothing")).await, FailureCode::RejectedByThing, "failed with BadNodeId");

    for (node, data) in [("Oven.Setpoint", json!(-40)), ("Oven.Dwell", json!(2.5)), ("Oven.Profile", json!([1, 2, 3]))]
    {
        assert_eq!(body(write(&gateway, &oven.node(node), &data.to_string()).await)["value"], data, "{node}");
    }
    assert_fails(write(&gateway, &oven.node("Oven.Setpoint"), "32768").await, FailureCode::Malformed, "Int16");
    assert_fails(
        write(&gateway, &oven.node("Oven.Batch"), r#""B-18""#).await,
        FailureCode::RejectedByThing,
        "the write",
    );
}

async fn reads_structures_and_groups(oven: &Oven) {
    let gateway = oven.gateway("", "");
    let port = oven.proxy.port;
    let id = |name: &str| json!({"opcua:nodeId": format!("nsu=urn:example:plant;s=Oven.{name}")});
    let form = merged(json!({"href": format!("opc.tcp://plc.example:{port}")}), &id("Batch"));
    let group = group_with(form, &json!({"batch": id("Batch"), "t": id("Temperature")}));
    let fan = json!({"Temp": 61.5, "Fault": null, "Currents": [1.1, 1.2], "Front": {"Worn": true}});
    for (thing, value) in [(&oven.node("Oven.Fan"), fan), (&group, json!({"batch": "B-17", "t": 21.7}))] {
        assert_eq!(body(read(&gateway, thing).await)["value"], value);
        assert_eq!(next(&mut observe(&gateway, thing).await).await.unwrap()["value"], value);
        assert!(write(&gateway, thing, "{}").await.unwrap_err().reason.contains("cannot be written"));
    }
    let rule = allow("opc.tcp", "plc.example", port).replace("/**", "/*Batch");
    let narrow = crate::fixtures::bindings(&(rule + &alias("plc.example", "127.0.0.1")), MockResolver::none());
    assert_fails(read(&narrow, &group).await, FailureCode::NotAllowed, "Oven.Temperature");
}

async fn proposes_a_description(oven: &Oven, unit: &str) {
    let root = json!({"href": format!("opc.tcp://plc.example:{}?id=i=85", oven.proxy.port)});
    let found = oven.gateway("", "").discover(&thing_with(root, &json!({"scheme": "auto"})), "p").await.unwrap();
    let names = |kind: &str| found[kind].as_object().unwrap().keys().cloned().collect::<Vec<_>>();
    assert_eq!(names("properties"), ["Batch", "Dwell", "Fan", "Profile", "Setpoint", "Temperature", "Up"]);
    assert_eq!(names("actions"), ["BreakSensor", "Heat"]);
    let forms = json!([{"href": "?id=nsu=urn:example:plant;s=Oven.Temperature"}]);
    assert_eq!(
        found["properties"]["Temperature"],
        json!({"type": "number", "unit": unit, "readOnly": true, "forms": forms})
    );
    assert_eq!(found["properties"]["Setpoint"]["readOnly"], false);
    assert_eq!(found["properties"]["Profile"]["items"]["type"], "integer");
    assert_eq!(found["properties"]["Profile"]["maxItems"], 3);
    assert_eq!(found["properties"]["Fan"]["properties"]["Front"]["properties"], json!({"Worn": {"type": "boolean"}}));
    assert_eq!(names("skipped"), ["Link"]);
    assert_eq!(found["actions"]["Heat"]["input"]["properties"], json!({"degrees": {"type": "number"}}));
}

async fn secures_the_channel(oven: &Oven) {
    let batch = |scheme: Value| oven.secured("Oven.Batch", &json!({}), &scheme);
    let channel = |mode: &str, policy: &str| {
        batch(json!({"scheme": "uav:channelsec", "uav:securityMode": mode, "uav:securityPolicy": policy}))
    };
    let anonymous = batch(json!({"scheme": "nosec"}));
    let user = batch(json!({"scheme": "basic"}));
    let trusting = oven.section("gateway", FINGERPRINT, SERVES);
    let plain = oven.gateway("", "secret");
    let secure = oven.gateway(&trusting, "secret");
    for thing in [
        channel("Sign", "Basic256Sha256"),
        channel("SignAndEncrypt", "Basic256Sha256"),
        channel("SignAndEncrypt", "Aes128_Sha256_RsaOaep"),
        channel("SignAndEncrypt", "Aes256_Sha256_RsaPss"),
    ] {
        assert_eq!(body(read(&secure, &thing).await)["value"], "B-17");
        assert_fails(read(&plain, &thing).await, FailureCode::NotAllowed, "[[opcua]]");
    }
    assert_fails(read(&secure, &channel("Sign", "Basic128Rsa15")).await, FailureCode::UnsupportedForm, "Basic128Rsa15");
    // A description cannot waive the operator's security.
    let warnings =
        async |gateway: &Bindings| gateway.probe(&anonymous, Operation::ReadProperty, "p").await.unwrap().warnings;
    assert!(warnings(&plain).await[0].contains("neither signed nor encrypted"));
    assert!(warnings(&secure).await.is_empty());

    assert_fails(read(&plain, &user).await, FailureCode::NotAllowed, "could obtain the password");
    let section = format!("[[opcua]]\n{SERVES}host = 'plc.example'\nport = {}\ninsecure = true\n", oven.proxy.port);
    let insecure = oven.gateway(&section, "secret");
    assert_fails(read(&insecure, &channel("Sign", "Basic256Sha256")).await, FailureCode::NotAllowed, "a certificate");
    // node-opcua wants the password encrypted even on a channel without security.
    for gateway in [&insecure, &secure] {
        assert_eq!(body(read(gateway, &user).await)["value"], "B-17");
    }
    assert_fails(read(&oven.gateway(&trusting, "wrong"), &user).await, FailureCode::RejectedByThing, "the session");

    let impostor = oven.gateway(&oven.section("gateway", &"00".repeat(32), SERVES), "secret");
    assert_fails(read(&impostor, &user).await, FailureCode::NotAllowed, &FINGERPRINT.replace(':', "").to_lowercase());
    let other_tenant = oven.gateway(&oven.section("gateway", FINGERPRINT, &SERVES.replace("01", "02")), "secret");
    assert_fails(read(&other_tenant, &user).await, FailureCode::NotAllowed, "[[opcua]]");
}

async fn reports_changes(oven: &Oven) {
    let gateway = oven.gateway("", "");
    let mut drift =
        observe(&gateway, &oven.temperature(&json!({"pervade:deadband": 1, "pervade:heartbeat": DAILY}))).await;
    let mut changes = observe(&gateway, &oven.temperature(&json!({"pervade:heartbeat": DAILY}))).await;
    for subscription in [&mut drift, &mut changes] {
        // The current value is dated by its arrival, and the first notification does not repeat it.
        let current = next(subscription).await.unwrap();
        assert!(current["value"] == 21.7 && current["since"].is_string() && current["time"].is_null(), "{current}");
    }
    // No single step exceeds the deadband.
    for step in [22.2, 22.7, 22.8] {
        oven.heat(&gateway, step).await;
        let change = next(&mut changes).await.unwrap();
        assert!(change["value"] == step && change["time"].is_string(), "{change}");
    }
    assert_eq!(next(&mut drift).await.unwrap()["value"], 22.8);

    // node-opcua sends the last value together with the bad status.
    invoke(&gateway, &oven.node("Oven.BreakSensor"), "").await.unwrap();
    let rejection = next(&mut changes).await.unwrap_err();
    assert!(rejection.message.is_some() && rejection.reason.contains("BadSensorFailure"), "{rejection:?}");
    assert_fails(
        read(&gateway, &oven.node("Oven.Temperature")).await,
        FailureCode::RejectedByThing,
        "BadSensorFailure",
    );
    oven.heat(&gateway, 22.8).await;
    assert_eq!(next(&mut changes).await.unwrap()["value"], 22.8);

    // The session is reactivated and keeps its subscription. A new session would show as a failure.
    oven.proxy.cut();
    let current = next(&mut changes).await.unwrap();
    assert!(current["value"] == 22.8 && current["time"].is_null(), "{current}");
    oven.heat(&gateway, 24.0).await;
    let change = next(&mut changes).await.unwrap();
    assert!(change["value"] == 24 && change["time"].is_string(), "{change}");

    let mut beats = observe(&gateway, &oven.temperature(&json!({"pervade:heartbeat": 100}))).await;
    for _ in 0..3 {
        let beat = next(&mut beats).await.unwrap();
        assert!(beat["value"] == 24 && beat["time"].is_null(), "{beat}");
    }
}

async fn checks_the_arguments_of_methods(oven: &Oven) {
    let gateway = oven.gateway("", "");
    oven.heat(&gateway, 50.5).await;
    // asyncua would pass any of these to the method.
    for data in [json!({}), json!({"degrees": "hot"}), json!({"degrees": 1, "more": 2}), json!([1]), json!({"d": 1})] {
        let response = invoke(&gateway, &oven.node("Oven.Heat"), &json!({"data": data}).to_string()).await;
        assert_fails(response, FailureCode::Malformed, "degrees");
    }
    let method = json!({"opcua:method": "nsu=urn:example:plant;s=Oven.Heat"});
    let on_object = oven.secured("Oven", &method, &json!({"scheme": "auto"}));
    assert_eq!(body(invoke(&gateway, &on_object, r#"{"data": {"degrees": 60}}"#).await), json!({"previous": 50.5}));

    let port = oven.proxy.port;
    let rule = allow("opc.tcp", "plc.example", port).replace("/**", "/nsu=urn:example:plant;s=Oven.H*");
    let narrow = crate::fixtures::bindings(&(rule + &alias("plc.example", "127.0.0.1")), MockResolver::none());
    assert_eq!(oven.heat(&narrow, 70.0).await, json!({"previous": 60}));
    assert_fails(invoke(&narrow, &on_object, r#"{"data": {"degrees": 1}}"#).await, FailureCode::NotAllowed, "s=Oven ");
    assert_fails(read(&narrow, &oven.node("Oven.Batch")).await, FailureCode::NotAllowed, "allow list");
}
