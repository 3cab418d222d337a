//! Drills with a member's second node. `ROUNDS=50` destroys one that many times.
use crate::{
    access::{RunningNode, free_ports, http, pervade, run, succeed},
    recovery::found,
};
use pervade_testkit::{Mosquitto, Process};
use serde_json::{Value, json};
use std::{fs, path::Path, process::Command, thread, time::Duration};

const FLAGS: &str = "--metrics 127.0.0.1:0 --rpc.auth=false";
const MAPPING: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../contracts/models/climate/json-sensor.mapping.json");
/// The readings of one round, and the time between two of them.
const READINGS: usize = 40;
const INTERVAL: Duration = Duration::from_millis(25);

/// A running node, and its URL with the API key.
struct Node {
    process: RunningNode,
    port: u16,
    url: String,
}

impl Node {
    fn start(dir: &Path, flags: &str) -> Self {
        let ([port], keys) = (free_ports(), fs::read_to_string(dir.join(pervade_cli::testnet::API_KEYS_FILE)).unwrap());
        let process = RunningNode::start(dir, port, &format!("{FLAGS} {flags}"));
        process.wait_until("it has blocks", || process.is_zero("eth_blockNumber") == Some(false));
        Self { process, port, url: format!("http://127.0.0.1:{port}/{}", keys.split(' ').next().unwrap()) }
    }

    /// Founds a network, and starts its validator without the embedded gateway.
    fn first(dir: &Path) -> Self {
        found(dir, ["a"]);
        let mut settings: toml::Table = toml::from_str(&fs::read_to_string(dir.join("a/node.toml")).unwrap()).unwrap();
        settings.remove("gateway");
        fs::write(dir.join("a/plain.toml"), settings.to_string()).unwrap();
        Self::start(&dir.join("a"), "--config plain.toml")
    }

    fn as_admin(&self, dir: &Path, command: &str) -> String {
        succeed(dir, &format!("{command} --key a/validator.json --password a/password.txt --rpc {}", self.url))
    }

    /// Adds and starts a second node, and returns its address too.
    fn second(&self, dir: &Path, flags: &str) -> (Self, String) {
        let [port] = free_ports();
        let output = self.as_admin(dir, &format!("member second-node b --host 127.0.0.1 --port {port} --dir a"));
        assert!(output.contains("the gateway runs in the first node") && !dir.join("b/validator.json").exists());
        let address = output.split_whitespace().find(|word| word.contains("/p2p/")).unwrap().to_owned();
        (Self::start(&dir.join("b"), &format!("--config node.toml {flags}")), address)
    }

    fn call(&self, method: &str, params: Value) -> String {
        http(self.port, "POST /", &json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}).to_string())
    }

    fn output(&self, dir: &Path, command: &str) -> String {
        String::from_utf8(run(dir, &format!("{command} --rpc {}", self.url)).stdout).unwrap()
    }
}

#[test]
fn slow_destroying_the_gateways_node_loses_no_private_reading() {
    let (root, broker) = (tempfile::tempdir().unwrap(), Mosquitto::start("allow_anonymous true").unwrap());
    let (dir, port) = (root.path(), broker.port.to_string());
    let (survivor, topic) = (Node::first(dir), format!("mqtt://127.0.0.1:{port}/probe"));
    let [owner, account] = ["a/validator.json", "a/gateway.json"].map(|file| {
        let keystore: Value = serde_json::from_slice(&fs::read(dir.join(file)).unwrap()).unwrap();
        format!("0x{}", keystore["address"].as_str().unwrap())
    });
    let source = format!("--mqtt {topic} --mapping {MAPPING} --gateway {account} --no-check");
    survivor.as_admin(dir, &format!("thing add urn:probe --private {source}"));
    fs::write(dir.join("gateway.toml"), "[private]\ncommit_ms = 100\n").unwrap();
    let value = |number: usize| format!("{}.{:02}", number / 100, number % 100);
    let has_all = |count: usize| {
        let export = survivor.output(dir, "readings export - --format jsonl --thing urn:probe");
        (0..count).all(|number| export.contains(&format!(r#""text":"{}""#, value(number))))
    };
    let publish = |number: usize| {
        let message = format!(r#"{{"temperature": {}}}"#, value(number));
        let arguments = ["-h", "127.0.0.1", "-p", &port, "-q", "1", "-r", "-t", "probe", "-m", &message];
        assert!(Command::new("mosquitto_pub").args(arguments).status().unwrap().success());
    };

    for round in 0..std::env::var("ROUNDS").map_or(1, |rounds| rounds.parse::<usize>().unwrap()) {
        let ((doomed, address), first) = (survivor.second(dir, "--syncmode full"), round * READINGS);
        doomed.process.wait_until("it has the stream", || doomed.output(dir, "private status").contains("urn:probe"));
        let command = format!(
            "gateway --rpc {},{} --config gateway.toml --key a/gateway.json --password a/gateway-password.txt \
             --journal-dir journal{round} --allow {topic} --tenants {owner}",
            doomed.url, survivor.url
        );
        let gateway = Process::logged(&mut pervade(dir, &command), dir.join("gateway.log")).unwrap();
        publish(first);
        doomed.process.wait_until("the gateway publishes", || has_all(first + 1));

        let (mut doomed, moment) = (Some(doomed), first + rand::random_range(10..READINGS));
        println!("destroying the node after reading {moment}");
        for number in first + 1..first + READINGS {
            publish(number);
            drop(doomed.take_if(|_| number == moment));
            thread::sleep(INTERVAL);
        }
        fs::remove_dir_all(dir.join("b")).unwrap();
        survivor.process.wait_until("it has every reading", || has_all(first + READINGS));
        assert!(gateway.log().matches("connected to node").count() > 1, "{}", gateway.log());
        survivor.as_admin(dir, &format!("member remove-node {address}"));
    }
}

#[test]
fn slow_node_from_a_snapshot_fetches_the_blocks_that_a_sink_needs() {
    let root = tempfile::tempdir().unwrap();
    let first = Node::first(root.path());
    let has_block =
        |node: &Node, number| node.call("eth_getBlockByNumber", json!([number, false])).contains("stateRoot");
    first.process.wait_until("it has some blocks", || has_block(&first, "0x8"));
    let (second, _) = first.second(root.path(), "--syncmode snap");
    assert!(!has_block(&second, "0x2"));
    second.call("pervade_submitSinkStatus", json!([{"name": "erp", "nextBlock": "0x2", "forget": false}]));
    let has_events =
        || second.call("pervade_getEvents", json!([{"kinds": ["reading"], "fromBlock": "0x2"}])).contains("nextEvent");
    second.process.wait_until("the sink can continue", || has_block(&second, "0x2") && has_events());
    assert!(!has_block(&second, "0x1"));
}
