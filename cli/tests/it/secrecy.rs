//! Tests that commands with default settings neither publish nor drop data without a choice.
use crate::{
    access::{RunningNode, free_ports, http, run, succeed},
    founding::fail,
    recovery::found,
};
use alloy_primitives::{B256, hex};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_cli::{account::Account, remote::Remote};
use pervade_client::{Device, Ed25519Key, MessageNumber, SigningDomain};
use pervade_contracts::IThings;
use pervade_node::dev::mnemonic_accounts;
use pervade_testkit::Mosquitto;
use serde_json::{Value, json};
use std::{fs, path::Path, process::Command, time::UNIX_EPOCH};

const MAPPING: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../contracts/models/climate/json-sensor.mapping.json");

/// A running node, and the flags with which commands reach it.
struct Site<'a> {
    dir: &'a Path,
    node: RunningNode,
    port: u16,
    key: String,
}

impl<'a> Site<'a> {
    /// Starts a founder's node with its generated settings.
    fn founder(dir: &'a Path, name: &str) -> Self {
        let [port] = free_ports();
        let keys = fs::read_to_string(dir.join(name).join("api-keys.txt")).unwrap();
        let node = RunningNode::start(&dir.join(name), port, "--config node.toml --metrics 127.0.0.1:0");
        Self { dir, node, port, key: keys.split(' ').next().unwrap().to_owned() }
    }

    /// Starts a development node that keeps its chain in `dir`.
    fn development(dir: &'a Path, flags: &str) -> Self {
        let [port] = free_ports();
        let node = RunningNode::start(dir, port, &format!("--dev --dev.period 200ms --datadir data{flags}"));
        let site = Self { dir, node, port, key: String::new() };
        site.wait_until_synced();
        site
    }

    fn with_gateway(dir: &'a Path, broker: &Mosquitto) -> Self {
        Self::development(dir, &format!(" --gateway.allow mqtt://127.0.0.1:{}", broker.port))
    }

    fn wait_until_synced(&self) {
        self.node.wait_until("it has caught up", || self.call("pervade_privateStatus", json!([]))["isSynced"] == true);
    }

    /// Returns the result of a call, or `null` if there is none.
    fn call(&self, method: &str, params: Value) -> Value {
        let request = json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params});
        let response = http(self.port, &format!("POST /{}", self.key), &request.to_string());
        let body = response.split_once("\r\n\r\n").unwrap_or_default().1;
        body.parse::<Value>().unwrap_or_default()["result"].take()
    }

    fn line(&self, command: &str) -> String {
        format!("{command} --rpc http://127.0.0.1:{}/{}", self.port, self.key)
    }

    fn run(&self, command: &str) -> String {
        succeed(self.dir, &self.line(command))
    }

    fn refuses(&self, command: &str, reason: &str) {
        fail(self.dir, &self.line(command), reason);
    }

    /// Returns the number of temperatures in the feed that sinks read.
    fn exported(&self, filter: &str) -> usize {
        let output = run(self.dir, &self.line(&format!("readings export - {filter}")));
        String::from_utf8_lossy(&output.stdout).matches("Temperature").count()
    }

    fn wait_for_readings(&self, filter: &str, count: usize) {
        self.node.wait_until("it has the readings", || self.exported(filter) == count);
    }

    /// Returns whether the input of any transaction contains a text.
    fn has_on_chain(&self, text: &str) -> bool {
        let head = self.call("eth_blockNumber", json!([]));
        let head = u64::from_str_radix(&head.as_str().unwrap()[2..], 16).unwrap();
        let block = |number| self.call("eth_getBlockByNumber", json!([format!("{number:#x}"), true]));
        (0..=head).any(|number| block(number)["transactions"].to_string().contains(&hex::encode(text)))
    }
}

fn printed_id<'a>(output: &'a str, label: &str) -> &'a str {
    output.lines().find_map(|line| line.strip_prefix(label)?.split_whitespace().next()).unwrap()
}

fn start_broker() -> Mosquitto {
    Mosquitto::start("allow_anonymous true\n").unwrap()
}

/// Returns the flags of a thermometer that publishes to `topic`.
fn source(broker: &Mosquitto, topic: &str) -> String {
    format!("--mqtt mqtt://127.0.0.1:{}/{topic} --mapping {MAPPING}", broker.port)
}

fn publish(broker: &Mosquitto, topic: &str, temperature: u32) {
    let payload = json!({ "temperature": temperature }).to_string();
    let arguments = ["-h", "127.0.0.1", "-p", &broker.port.to_string(), "-q", "1", "-t", topic, "-m", &payload];
    assert!(Command::new("mosquitto_pub").args(arguments).status().unwrap().success());
}

#[test]
fn long_owner_on_a_founded_network_chooses_who_reads_and_a_reader_gets_the_readings() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let broker = start_broker();
    found(dir, ["a", "b"]);
    let genesis: Value = fs::read_to_string(dir.join("genesis.json")).unwrap().parse().unwrap();
    let admin = &genesis["config"]["pervade"]["members"][0]["admin"];
    let rule = format!(
        "[batch]\ndelay_ms = 1000\n[[allow]]\nscheme = 'mqtt'\nhost = '127.0.0.1'\nport = {}\npath = '/**'\ntenants = [{admin}]\n\
         operations = ['read', 'subscribe']\n[[alias]]\nhost = '127.0.0.1'\naddress = '127.0.0.1'\n",
        broker.port
    );
    fs::write(dir.join("a/gateway.toml"), rule).unwrap();
    let [owner, reader] = ["a", "b"].map(|name| Site::founder(dir, name));
    owner.wait_until_synced();
    let key = "--key a-keys/admin.json --password a-keys/admin-password.txt";

    let thing = format!("thing add urn:example:marked {} {key}", source(&broker, "cellar"));
    let fleet = format!("fleet add urn:example:marked:{{{{N}}}} {} {key}", source(&broker, "rooms/{{N}}"));
    for add in [&thing, &fleet] {
        owner.refuses(add, "--public: is required");
    }
    let admin = admin.as_str().unwrap();
    succeed(
        dir,
        &format!("device new device.json --id urn:example:marked-device --owner {admin} --from-genesis genesis.json"),
    );
    let device = format!("device register device.json {}", key.replace("--key", "--account"));
    owner.refuses(&device, "--public: is required");
    assert!(!owner.has_on_chain("urn:example:marked"));
    for add in [&thing, &fleet, &device] {
        assert!(owner.run(&format!("{add} --public")).contains("everyone on this network can read"));
    }
    assert!(owner.has_on_chain("urn:example:marked"));

    // The generated settings let the reader's node fetch what is granted to it, and nothing else.
    owner.run(&format!("thing add urn:example:kept --private {} {key}", source(&broker, "kept")));
    owner.run(&format!("thing add urn:example:shared --private --reader b {} {key}", source(&broker, "shared")));
    publish(&broker, "kept", 9);
    (1..=5).for_each(|temperature| publish(&broker, "shared", temperature));
    owner.wait_for_readings("--private", 6);
    reader.wait_for_readings("--private", 5);
}

#[test]
fn long_private_device_is_commanded_erased_and_shared_only_as_intended() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start_broker();
    let site = Site::with_gateway(dir.path(), &broker);
    let fleet = "urn:example:lock:{{N}}";
    site.run(&format!("fleet add {fleet} --private --commands tasmota {}", source(&broker, "tele/{{N}}/SENSOR")));
    publish(&broker, "tele/front/SENSOR", 20);
    site.wait_for_readings("--private", 1);

    let write = "thing write urn:example:lock:front power PIN-4711 --within 2s";
    site.refuses(write, "--reveal: is required");
    site.refuses("thing invoke urn:example:lock:front open PIN-4711", "--reveal: is required");
    site.refuses(&format!("thing write {fleet} power PIN-4711 --device urn:example:lock:front"), "--reveal: is");
    let grant = format!("thing grant {fleet} 0x{} --operations write", "11".repeat(20));
    site.refuses(&grant, "--reveal");
    assert!(!site.has_on_chain("PIN-4711"));
    site.run(&format!("{grant} --reveal"));
    site.refuses(&format!("{write} --reveal"), "not confirmed");
    assert!(site.has_on_chain("PIN-4711"));

    // A customer's key starts now, unless it is told to start earlier.
    let before = UNIX_EPOCH.elapsed().unwrap().as_secs();
    let start = |flags: &str| {
        let line = site.run(&format!("thing credential urn:example:lock:front{flags}"));
        line.trim().split_once("period:").map_or(0, |(_, period)| period.trim_end_matches('-').parse::<u64>().unwrap())
    };
    assert!(start("") >= before, "the key shows earlier readings");
    assert_eq!(start(" --from 2023-11-14"), 1_699_920_000);

    site.refuses(&format!("private erase {fleet} --device urn:example:lock:fornt --yes"), "mistyped");
    site.run(&format!("private erase {fleet} --device urn:example:lock:front --yes"));
    site.wait_for_readings("--private", 0);
}

#[test]
fn long_messages_that_wait_for_a_gateway_outlast_a_new_topic_and_a_retirement() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start_broker();
    let site = Site::with_gateway(dir.path(), &broker);
    site.run(&format!("thing add urn:example:moved {}", source(&broker, "old")));
    let added = site.run(&format!("thing add urn:example:retired --private {}", source(&broker, "retired")));
    let stream = printed_id(&added, "thing");
    for topic in ["old", "retired"] {
        publish(&broker, topic, 1);
    }
    site.wait_for_readings("--private", 2);
    drop(site);

    let site = Site::development(dir.path(), "");
    for topic in ["old", "retired"] {
        publish(&broker, topic, 2);
    }
    let readdress = format!("thing add urn:example:moved --no-check {}", source(&broker, "new"));
    site.refuses(&readdress, "--no-handover");
    site.refuses("thing remove urn:example:retired", "--discard-waiting");
    drop(site);

    // The gateway returns and publishes both messages. A third one then waits in its journal for the next batch.
    fs::write(dir.path().join("gateway.toml"), "[batch]\ndelay_ms = 20000\n").unwrap();
    let flags = format!(" --gateway gateway.toml --gateway.allow mqtt://127.0.0.1:{}", broker.port);
    let site = Site::development(dir.path(), &flags);
    let has = |thing: &str, value: &str| site.run(&format!("thing history {thing}")).contains(value);
    site.node.wait_until("it has both", || has(stream, " 2 Cel") && has("urn:example:moved", " 2 Cel"));
    site.run(&readdress);
    publish(&broker, "retired", 3);
    let is_waiting = || site.call("pervade_gatewayStatus", json!([]))["messages"] == 1;
    site.node.wait_until("it has the third message", || is_waiting() || has(stream, " 3 Cel"));
    site.run("thing remove urn:example:retired");
    assert!(has(stream, " 3 Cel"));
}

#[tokio::test(flavor = "multi_thread")]
async fn long_proof_shows_the_readings_of_another_owner_only_after_a_confirmation() {
    let dir = tempfile::tempdir().unwrap();
    let site = Site::development(dir.path(), "");
    let defined = site.run(&format!("mapping define {MAPPING}"));
    let mapping: B256 = printed_id(&defined, "mapping").parse().unwrap();
    let genesis = site.call("eth_getBlockByNumber", json!(["0x0", false]));
    let domain = SigningDomain { chain_id: 1337, genesis_hash: genesis["hash"].as_str().unwrap().parse().unwrap() };
    let mut owners = Vec::new();
    for key in mnemonic_accounts(2).unwrap() {
        owners.push(Account::with_key(Remote::new(format!("http://127.0.0.1:{}", site.port)), key).await.unwrap());
    }

    // Each list is one transaction, with the name and the owner of each device.
    for devices in [&[("alone", 0)][..], &[("own", 0), ("sibling", 0)], &[("mixed", 0), ("foreign", 1)]] {
        let mut messages = Vec::new();
        for &(name, owner) in devices {
            let id = format!("urn:example:{name}");
            let device = Device::new(owners[owner].address(), &id, Ed25519Key::new(&B256::repeat_byte(7)), domain);
            let description = json!({
                "@context": "https://www.w3.org/2022/wot/td/v1.1", "id": id, "title": name,
                "securityDefinitions": { "none": { "scheme": "nosec" } }, "security": "none",
            });
            let registration = device.registration(description.to_string().as_bytes()).unwrap();
            owners[owner].send(THINGS_ADDRESS, &registration).await.unwrap();
            let number = MessageNumber { generation: 1, sequence: 1 };
            let now_ms = UNIX_EPOCH.elapsed().unwrap().as_secs() * 1_000;
            messages.push(device.message(number, now_ms, mapping, br#"{"temperature":4}"#).unwrap());
        }
        owners[0].send(THINGS_ADDRESS, &IThings::publishBatchCall { messages }).await.unwrap();
    }

    let checkpoint = site.run("checkpoint");
    let prove = |name| format!("readings prove {name} --thing urn:example:{name} --checkpoint {}", checkpoint.trim());
    assert!(!site.run(&prove("alone")).contains("reveals"));
    assert!(site.run(&prove("own")).contains("reveals"));
    site.refuses(&prove("mixed"), "may belong to other members");
    assert!(!dir.path().join("mixed").exists());
    site.run(&format!("{} --yes", prove("mixed")));
    assert!(dir.path().join("mixed").exists());
}
