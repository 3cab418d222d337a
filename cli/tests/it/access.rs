//! Tests who can use a running node: API keys, closed networks and members.
use pervade_testkit::Process;
use std::{
    fs::{self, File, Permissions},
    io::{Read, Write},
    net::TcpStream,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::{Command, Output, Stdio},
    thread,
    time::{Duration, Instant},
};

const WAIT_TIME_MAX: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

pub fn pervade(dir: &Path, arguments: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_pervade"));
    command.current_dir(dir).env_clear().args(arguments.split(' '));
    command
}

pub fn run(dir: &Path, arguments: &str) -> Output {
    pervade(dir, arguments).output().unwrap()
}

pub fn succeed(dir: &Path, arguments: &str) -> String {
    let output = run(dir, arguments);
    assert!(output.status.success(), "{arguments}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

pub fn free_ports<const N: usize>() -> [u16; N] {
    pervade_testkit::free_ports().unwrap()
}

/// Returns the raw response to an HTTP request, or nothing if the server is not up yet.
pub fn http(port: u16, request_line: &str, body: &str) -> String {
    let Ok(mut stream) = TcpStream::connect(("127.0.0.1", port)) else { return String::new() };
    let head = "host: localhost\r\ncontent-type: application/json\r\nconnection: close";
    let request = format!("{request_line} HTTP/1.1\r\n{head}\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    let mut response = String::new();
    stream
        .write_all(request.as_bytes())
        .and_then(|()| stream.read_to_string(&mut response))
        .map(|_| response)
        .unwrap_or_default()
}

/// A node process, which is killed when it is dropped.
pub struct RunningNode {
    _process: Process,
    dir: PathBuf,
    http_port: u16,
}

impl RunningNode {
    pub fn start(dir: &Path, http_port: u16, arguments: &str) -> Self {
        let log = File::create(dir.join("log")).unwrap();
        let arguments = format!("node --http.port {http_port} --ws=false {arguments}");
        let process = Process::spawn(pervade(dir, &arguments).stdout(Stdio::null()).stderr(log)).unwrap();
        Self { _process: process, dir: dir.to_owned(), http_port }
    }

    pub fn log(&self) -> String {
        fs::read_to_string(self.dir.join("log")).unwrap()
    }

    pub fn wait_until(&self, what: &str, condition: impl Fn() -> bool) {
        let started = Instant::now();
        while !condition() {
            assert!(started.elapsed() < WAIT_TIME_MAX, "timed out until {what}:\n{}", self.log());
            thread::sleep(POLL_INTERVAL);
        }
    }

    /// Returns whether the result of a method without parameters is zero, or `None` if there is no result.
    pub fn is_zero(&self, method: &str) -> Option<bool> {
        let response = http(self.http_port, "POST /", &format!(r#"{{"jsonrpc":"2.0","id":1,"method":"{method}"}}"#));
        response.split_once(r#""result":"#).map(|(_, result)| result.starts_with(r#""0x0""#))
    }

    fn reload(&self, settings: &str) {
        fs::write(self.dir.join("node.toml"), settings).unwrap();
        self.wait_until("it reloads", || run(&self.dir, "admin reload").status.success());
    }
}

#[test]
fn long_wallet_reaches_a_founders_node_until_its_key_is_revoked() {
    let dir = tempfile::tempdir().unwrap();
    crate::recovery::found(dir.path(), ["a"]);
    let dir = &dir.path().join("a");
    let [port] = free_ports();
    let call = |key: &str, method: &str| {
        http(port, &format!("POST /{key}"), &format!(r#"{{"jsonrpc":"2.0","id":1,"method":"{method}"}}"#))
    };
    let keys = fs::read_to_string(dir.join("api-keys.txt")).unwrap();
    let login = keys.split(' ').next().unwrap();
    let node = RunningNode::start(dir, port, "--config node.toml --metrics 127.0.0.1:0");
    node.wait_until("it serves the login", || call(login, "eth_chainId").contains("result"));
    assert!(call("", "eth_chainId").starts_with("HTTP/1.1 401"));

    let response = call(login, "pervade_getWalletKey");
    let wallet = response.split(r#""result":""#).nth(1).unwrap().split('"').next().unwrap();
    assert!(call(wallet, "eth_chainId").contains("result"));
    assert!(call(wallet, "pervade_privateStatus").contains(r#""code":4100"#));

    fs::write(dir.join("api-keys.txt"), keys.replace(&format!(",wallet:{wallet}"), "")).unwrap();
    node.wait_until("it reloads", || run(dir, "admin reload").status.success());
    assert!(call(wallet, "eth_chainId").starts_with("HTTP/1.1 401"));
    assert!(call(login, "pervade_getWalletKey").contains(r#""result":null"#));
    node.wait_until("it logs the refusal", || node.log().contains("unknown API key"));
    assert!(!node.log().contains(wallet) && !node.log().contains(login));
}

#[test]
fn exposed_node_warns_until_it_requires_a_key_that_the_cli_can_pass() {
    const WARNING: &str = "exposed without authentication";
    let dir = tempfile::tempdir().unwrap();
    let [port] = free_ports();
    let dir = dir.path();
    fs::write(dir.join("keys"), "0123456789abcdef read\n").unwrap();
    fs::set_permissions(dir.join("keys"), Permissions::from_mode(0o600)).unwrap();
    fs::write(dir.join("node.toml"), "").unwrap();
    let node = RunningNode::start(dir, port, "--dev --config node.toml --ipcpath pervade.ipc --http.addr 0.0.0.0");
    node.wait_until("it warns", || node.log().contains(WARNING));
    assert_eq!(node.is_zero("eth_blockNumber"), Some(true));

    node.reload("[rpc]\nauth = true\nkeys = \"keys\"\n");
    assert_eq!(node.log().matches(WARNING).count(), 1);
    assert_eq!(node.is_zero("eth_blockNumber"), None);
    succeed(dir, &format!("status --rpc http://127.0.0.1:{port}/0123456789abcdef"));
    succeed(dir, &format!("status --rpc http://:0123456789abcdef@127.0.0.1:{port}"));
    let rejected = run(dir, &format!("status --rpc http://127.0.0.1:{port}/mistyped-secret"));
    let printed = String::from_utf8(rejected.stderr).unwrap();
    assert!(printed.contains("--rpc.keys") && !printed.contains("mistyped-secret"), "{printed}");
}

#[test]
fn long_node_serves_other_hosts_without_a_key_only_by_choice() {
    let network = Consortium::new(0);
    let dir = &network.dir.path().join("node0");
    let port = network.validator_http;
    let arguments = "--config node.toml --port 0 --metrics 127.0.0.1:0";
    for flag in ["--http.addr 0.0.0.0", "--ws.addr 0.0.0.0", "--rpc.proxies 127.0.0.1", "--http.vhosts node.example"] {
        let mut command = pervade(dir, &format!("node {arguments} --http.port {port} --ws.port {port} {flag}"));
        let mut refused = Process::logged(&mut command, network.dir.path().join(format!("{flag}.log"))).unwrap();
        assert!(refused.wait_for_port(port).is_err(), "the node serves without a key with {flag}");
        let has_failed = refused.exit_status().unwrap().is_some_and(|status| !status.success());
        let printed = refused.log();
        assert!(has_failed && printed.contains(flag) && printed.contains("--rpc.auth=false"), "{printed}");
    }

    let local = fs::read_to_string(dir.join("node.toml")).unwrap();
    let exposed = local.replace("[http]\naddr = \"127.0.0.1\"", "[http]\naddr = \"0.0.0.0\"");
    fs::write(dir.join("node.toml"), exposed.replace("\n[rpc]\n", "\n[rpc]\nauth = false\n")).unwrap();
    let node = RunningNode::start(dir, port, arguments);
    node.wait_for_block(0);
    node.reload(&exposed.replace("\n[rpc]\n", "\n[rpc]\nauth = true\n"));
    assert_eq!(node.height(), None);

    // These settings are safe after a restart, but the server still listens on all addresses.
    fs::write(dir.join("node.toml"), local).unwrap();
    assert!(String::from_utf8_lossy(&run(dir, "admin reload").stderr).contains("--rpc.auth=false"));
    assert_eq!(node.height(), None);
}

#[test]
fn long_follower_gets_blocks_from_closed_network_only_while_it_is_allowed() {
    let dir = tempfile::tempdir().unwrap();
    let [port, metrics, validator_http, follower_http] = free_ports();
    let dir = dir.path();
    succeed(dir, "testnet init --dir . --validators 1 --chain-id 4242 --empty-block-period-ms 200");
    let settings = fs::read_to_string(dir.join("node0/node.toml")).unwrap();
    let address = succeed(dir, &format!("keys node node0/nodekey --host 127.0.0.1 --port {port}"));
    let own_address = succeed(dir, "keys node nodekey --host 127.0.0.1");
    let follower_id = own_address.trim().rsplit('/').next().unwrap();

    let arguments = format!("--config node.toml --addr 127.0.0.1 --port {port} --metrics 127.0.0.1:{metrics}");
    let validator = RunningNode::start(&dir.join("node0"), validator_http, &arguments);
    validator.wait_until("it has blocks", || validator.is_zero("eth_blockNumber") == Some(false));
    let arguments = "--chain genesis.json --datadir data --nodekey nodekey --syncmode full --addr 127.0.0.1 --port 0";
    let follower = RunningNode::start(dir, follower_http, &format!("{arguments} --trusted-peers {}", address.trim()));
    validator
        .wait_until("it rejects the follower", || http(metrics, "GET /metrics", "").contains(r#"reason="closed""#));
    follower.wait_until("it serves an empty chain", || follower.is_zero("eth_blockNumber") == Some(true));

    validator.reload(&settings.replace("allowed-peers = [", &format!("allowed-peers = [\"{follower_id}\"")));
    follower.wait_until("it has blocks", || follower.is_zero("eth_blockNumber") == Some(false));
    validator.reload(&settings);
    follower.wait_until("it is disconnected", || follower.is_zero("net_peerCount") == Some(true));
}

/// Returns the number of connections that the node with this metrics port has refused because it is closed.
fn rejections(metrics: u16) -> u64 {
    let page = http(metrics, "GET /metrics", "");
    let count = page.lines().find_map(|line| line.split_once(r#"reason="closed"} "#));
    count.map_or(0, |(_, count)| count.parse().unwrap())
}

/// A closed network of the member `founder`, which runs the only validator, and a node that is not admitted yet.
struct Consortium {
    dir: tempfile::TempDir,
    port: u16,
    metrics: u16,
    validator_http: u16,
    follower_http: u16,
    /// The peer ID of the other node.
    follower: String,
}

impl Consortium {
    fn new(empty_block_period_ms: u64) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let [port, metrics, validator_http, follower_http] = free_ports();
        let periods = format!("--block-period-ms 0 --empty-block-period-ms {empty_block_period_ms}");
        succeed(dir.path(), &format!("testnet init --dir . --validators 1 --member founder {periods}"));
        let address = succeed(dir.path(), "keys node nodekey --host 127.0.0.1");
        let follower = address.trim().rsplit('/').next().unwrap().to_owned();
        Self { dir, port, metrics, validator_http, follower_http, follower }
    }

    fn spawn_validator(&self) -> RunningNode {
        let arguments = format!("--config node.toml --port {} --metrics 127.0.0.1:{}", self.port, self.metrics);
        RunningNode::start(&self.dir.path().join("node0"), self.validator_http, &arguments)
    }

    /// Starts the validator, and waits for its first block.
    fn start_validator(&self) -> RunningNode {
        let node = self.spawn_validator();
        node.wait_for_block(1);
        node
    }

    fn start_follower(&self, more: &str) -> RunningNode {
        self.start_follower_on(0, more)
    }

    fn start_follower_on(&self, port: u16, more: &str) -> RunningNode {
        let peer = succeed(self.dir.path(), &format!("keys node node0/nodekey --host 127.0.0.1 --port {}", self.port));
        let arguments = format!("--chain genesis.json --datadir data --nodekey nodekey --addr 127.0.0.1 --port {port}");
        RunningNode::start(
            self.dir.path(),
            self.follower_http,
            &format!("{arguments} --trusted-peers {}{more}", peer.trim()),
        )
    }

    fn settings_that_trust_the_follower(&self) -> String {
        let settings = fs::read_to_string(self.dir.path().join("node0/node.toml")).unwrap();
        // The follower dials the validator, so its own port does not matter.
        let trusted = format!("trusted-peers = [\"/ip4/127.0.0.1/tcp/1/p2p/{}\"", self.follower);
        settings.replace("trusted-peers = [", &trusted)
    }

    fn rejections(&self) -> u64 {
        rejections(self.metrics)
    }

    /// Runs a command against the validator's node.
    fn ask(&self, command: &str) -> String {
        succeed(self.dir.path(), &format!("{command} --rpc http://127.0.0.1:{}", self.validator_http))
    }

    fn as_founder(&self, command: &str) -> String {
        let role = if command.starts_with("governance") { "voter" } else { "admin" };
        self.ask(&format!("{command} --key keys/founder/{role}.json --password keys/founder/{role}-password.txt"))
    }

    fn admit_follower(&self) {
        self.as_founder(&format!("governance propose member acme 0x{} --node {}", "ac".repeat(20), self.follower));
    }
}

impl RunningNode {
    fn height(&self) -> Option<u64> {
        let response = http(self.http_port, "POST /", r#"{"jsonrpc":"2.0","id":1,"method":"eth_blockNumber"}"#);
        u64::from_str_radix(response.split_once(r#""result":"0x"#)?.1.split('"').next()?, 16).ok()
    }

    /// Checks that this new node gets no block, because its peer with this metrics port rejects it.
    fn assert_is_rejected(&self, peer_metrics: u16) {
        self.wait_until("it answers", || self.height().is_some());
        self.wait_until("it is rejected or served", || rejections(peer_metrics) > 0 || self.height() > Some(0));
        assert_eq!(self.height(), Some(0), "a node that no member lists has received blocks");
    }

    /// Waits for a block, for as long as the node makes progress.
    fn wait_for_block(&self, number: u64) {
        loop {
            let before = self.height();
            if before >= Some(number) {
                return;
            }
            self.wait_until("it has another block", || self.height() > before);
        }
    }
}

#[test]
fn long_closed_network_follows_admission_and_expulsion_across_a_full_stop() {
    let network = Consortium::new(100);
    let validator = network.start_validator();
    let follower = network.start_follower("");
    validator.wait_until("it rejects the outsider", || {
        http(network.metrics, "GET /metrics", "").contains(r#"reason="closed""#)
    });
    follower.wait_until("it serves an empty chain", || follower.height() == Some(0));

    network.admit_follower();
    follower.wait_for_block(validator.height().unwrap() + 2);
    let status = network.ask("status");
    assert!(status.contains("members    founder, acme") && status.contains("(founder)"), "{status}");
    assert!(network.ask("member list").contains(&network.follower));
    // The first account is the admin of acme, and the second belongs to no member.
    let gateways = ["ac", "bd"].map(|byte| format!("0x{}", byte.repeat(20)));
    for gateway in &gateways {
        network.as_founder(&format!("governance propose gateway {gateway}"));
    }

    drop(follower);
    validator.wait_for_block(validator.height().unwrap() + 3);
    let checkpoint = network.ask("checkpoint");
    drop(validator);
    let follower = network.start_follower(&format!(" --checkpoint {}", checkpoint.trim()));
    let validator = network.start_validator();
    follower.wait_for_block(validator.height().unwrap() + 2);
    assert!(follower.log().contains("downloading the headers that lead to the checkpoint"));

    let proposal = network.as_founder("governance propose member --expel acme").to_lowercase();
    let expelled_by = validator.height().unwrap();
    assert!(proposal.contains(&format!("propose gateway {} --remove", gateways[0])), "{proposal}");
    assert!(!proposal.contains(&gateways[1]), "{proposal}");
    follower.wait_until("it is disconnected", || follower.is_zero("net_peerCount") == Some(true));
    validator.wait_for_block(expelled_by + 20);
    assert!(follower.height().unwrap() <= expelled_by + 1, "it still receives blocks");
}

#[test]
fn long_trusted_node_gets_blocks_only_while_a_member_lists_it() {
    let network = Consortium::new(100);
    let validator = network.start_validator();
    validator.reload(&network.settings_that_trust_the_follower());
    let follower = network.start_follower("");
    follower.assert_is_rejected(network.metrics);

    let is_cut_off = || {
        follower.wait_until("it is disconnected", || follower.is_zero("net_peerCount") == Some(true));
        let rejections = network.rejections();
        validator.wait_until("it rejects the follower again", || network.rejections() > rejections);
    };
    network.as_founder(&format!("member add-node {}", network.follower));
    follower.wait_for_block(validator.height().unwrap() + 1);
    network.as_founder(&format!("member remove-node {}", network.follower));
    is_cut_off();

    network.admit_follower();
    follower.wait_for_block(validator.height().unwrap() + 3);
    network.as_founder("governance propose member --expel acme");
    is_cut_off();

    network.admit_follower();
    follower.wait_for_block(validator.height().unwrap() + 1);
}

#[test]
fn long_follower_passes_the_chain_to_a_stranger_only_if_it_is_opened() {
    let network = Consortium::new(100);
    let dir = network.dir.path();
    let [port, metrics, stranger_http] = free_ports();
    let _validator = network.start_validator();
    network.admit_follower();
    fs::write(dir.join("node.toml"), "").unwrap();
    let follower = network
        .start_follower_on(port, &format!(" --config node.toml --ipcpath pervade.ipc --metrics 127.0.0.1:{metrics}"));
    follower.wait_for_block(1);

    let peer = succeed(dir, &format!("keys node nodekey --host 127.0.0.1 --port {port}"));
    fs::create_dir(dir.join("stranger")).unwrap();
    let arguments = "--chain ../genesis.json --datadir data --closed=false --addr 127.0.0.1 --port 0 --trusted-peers";
    let stranger = RunningNode::start(&dir.join("stranger"), stranger_http, &format!("{arguments} {}", peer.trim()));
    stranger.assert_is_rejected(metrics);

    follower.reload("closed = false");
    stranger.wait_for_block(1);
}

#[test]
fn long_upgraded_node_names_an_unlisted_trusted_peer_before_it_cuts_it_off() {
    let network = Consortium::new(100);
    let dir = &network.dir.path().join("node0");
    let settings = network.settings_that_trust_the_follower();
    // Neither a new node nor one that has passed the check is held up. A new validator would wait for its trusted peer.
    fs::write(dir.join("node.toml"), settings.replace("[validator]\n", "[validator]\nunsigned = true\n")).unwrap();
    drop(network.start_validator());
    fs::write(dir.join("node.toml"), &settings).unwrap();
    drop(network.start_validator());

    // Release 0.4.0 did not write this file.
    fs::remove_file(dir.join("data/peers-checked")).unwrap();
    let refused = network.spawn_validator();
    let names_the_fix = || refused.log().contains("`pervade member add-node`");
    refused.wait_until("it refuses or starts", || names_the_fix() || refused.height().is_some());
    assert_eq!(refused.height(), None, "the node has started without its trusted peer");
    assert!(refused.log().contains(&format!("no member lists {}", network.follower)), "{}", refused.log());
    drop(refused);

    let allowed = format!("allowed-peers = [\"{}\"", network.follower);
    fs::write(dir.join("node.toml"), settings.replace("allowed-peers = [", &allowed)).unwrap();
    let validator = network.start_validator();
    network.start_follower("").wait_for_block(validator.height().unwrap() + 1);
}

#[test]
fn long_idle_node_is_ready_only_while_it_has_a_peer_or_decides_alone() {
    // Without empty blocks, no block is ever overdue.
    let network = Consortium::new(0);
    let readiness = |port| http(port, "GET /ready", "");
    let is_ready = |port| readiness(port).starts_with("HTTP/1.1 200");
    let validator = network.spawn_validator();
    validator.wait_until("it is ready without peers", || is_ready(network.validator_http));

    network.admit_follower();
    let follower = network.start_follower("");
    follower.wait_until("it is ready", || is_ready(network.follower_http));
    drop(validator);
    follower.wait_until("it reports the loss", || readiness(network.follower_http).contains("the node has no peers"));
    assert!(!is_ready(network.follower_http));
    assert!(http(network.follower_http, "GET /health", "").starts_with("HTTP/1.1 200"));
}

#[test]
fn export_from_genesis_does_not_ask_to_trust_the_file() {
    let network = Consortium::new(100);
    let validator = network.start_validator();
    validator.wait_for_block(3);
    drop(validator);
    let output = run(network.dir.path(), "export --datadir node0/data chain.rlp 0 1");
    let log = String::from_utf8_lossy(&output.stderr);
    assert!(log.contains("exported blocks 0 to 1") && !log.contains("--trust-file"), "{log}");
}

#[test]
fn member_can_be_funded_before_its_admission_takes_effect() {
    // Without empty blocks, the admission is still pending.
    let network = Consortium::new(0);
    let validator = network.spawn_validator();
    validator.wait_until("it is ready", || http(network.validator_http, "GET /ready", "").starts_with("HTTP/1.1 200"));
    network.admit_follower();
    assert!(network.as_founder(&format!("fund 1ether 0x{}", "ac".repeat(20))).contains("now has 1 ether"));
}

#[test]
fn admin_manages_accounts_and_nodes_without_a_vote() {
    let network = Consortium::new(100);
    let _validator = network.start_validator();
    succeed(network.dir.path(), "keys new --password node0/password.txt other.json");
    let consent = network.ask("member consent founder --key other.json --password node0/password.txt");
    let account = consent.split(' ').next().unwrap();
    assert!(network.as_founder(&format!("member add-account {}", consent.trim())).contains(account));
    assert!(!network.as_founder(&format!("member revoke-account {account}")).contains(account));
    let payer = "--key keys/founder/admin.json --password keys/founder/admin-password.txt";
    let fund = format!("fund 1ether {account} {payer} --rpc http://127.0.0.1:{}", network.validator_http);
    assert!(String::from_utf8_lossy(&run(network.dir.path(), &fund).stderr).contains("would be frozen"));
    assert!(network.as_founder(&format!("member add-node {}", network.follower)).contains(&network.follower));
}

#[test]
fn removing_the_node_of_a_needed_validator_takes_force() {
    let network = Consortium::new(100);
    let _validator = network.start_validator();
    let address = succeed(network.dir.path(), "keys node node0/nodekey --host 127.0.0.1");
    let own = address.trim().rsplit('/').next().unwrap();

    // The validator signs on the node that is asked, so the member's other node is not needed.
    network.as_founder(&format!("member add-node {}", network.follower));
    let removed = network.as_founder(&format!("member remove-node {}", network.follower));
    assert!(!removed.contains("quorum-lost"), "{removed}");

    let admin = "--key keys/founder/admin.json --password keys/founder/admin-password.txt";
    let remove = format!("member remove-node {own} {admin} --rpc http://127.0.0.1:{}", network.validator_http);
    crate::founding::fail(network.dir.path(), &remove, "--force: is required");
    let listed = network.ask("member list");
    assert!(listed.contains(own) && !listed.contains(&network.follower), "{listed}");

    assert!(network.as_founder(&format!("member remove-node {own} --force")).contains("[quorum-lost]"));
    assert!(!network.ask("member list").contains(own));
}

#[test]
fn slow_closed_network_admits_a_node_that_was_away_for_10_000_blocks() {
    let network = Consortium::new(1);
    let validator = network.start_validator();
    network.admit_follower();
    let follower = network.start_follower("");
    follower.wait_for_block(1);
    drop(follower);
    validator.wait_for_block(validator.height().unwrap() + 10_000);
    // Slow the chain down, so that the follower does not compete with it for the CPU.
    network.as_founder("governance propose parameter emptyBlockPeriodMs 1s");
    let follower = network.start_follower(&format!(" --checkpoint {}", network.ask("checkpoint").trim()));
    follower.wait_for_block(validator.height().unwrap() + 1);
}

#[test]
fn idle_chain_lists_a_member_as_soon_as_the_vote_has_passed() {
    let dir = tempfile::tempdir().unwrap();
    let [port] = free_ports();
    let node = RunningNode::start(dir.path(), port, "--dev");
    node.wait_for_block(0);
    let ask = |command: &str| succeed(dir.path(), &format!("{command} --rpc http://127.0.0.1:{port}"));
    ask(&format!("governance propose member acme 0x{}", "ac".repeat(20)));
    assert!(ask("member list").contains("acme, may send"));
}
