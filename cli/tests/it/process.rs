//! Tests of the binary as an operator uses it: startup, signals, exit codes and keys.
use serde_json::{Value, json};
use std::{
    fs::Permissions,
    io::{BufRead, BufReader, Read, Write},
    net::{TcpListener, TcpStream},
    os::unix::fs::PermissionsExt,
    path::Path,
    process::{Child, Command, Output, Stdio},
    time::Duration,
};

pub(crate) fn pervade(dir: &Path) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_pervade"));
    command.current_dir(dir).env_clear();
    command
}

fn run(dir: &Path, arguments: &[&str]) -> Output {
    pervade(dir).args(arguments).output().unwrap()
}

pub(crate) fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Starts a development node and waits until it prints its address.
fn dev_node(dir: &Path) -> Child {
    let mut command = pervade(dir);
    command.args(["node", "--dev", "--http.port", "0", "--ws.port", "0"]);
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    assert!(http_address(&mut child).starts_with("127.0.0.1:"));
    child
}

/// Reads the JSON-RPC HTTP address from a development node's banner.
pub(crate) fn http_address(child: &mut Child) -> String {
    let mut lines = BufReader::new(child.stdout.as_mut().unwrap()).lines().map(Result::unwrap);
    let line = lines.find(|line| line.starts_with("HTTP:")).unwrap();
    line.split_once("http://").unwrap().1.to_owned()
}

/// Calls `eth_blockNumber` on a new connection and returns the raw HTTP response.
fn block_number(address: &str) -> String {
    let body = r#"{"jsonrpc":"2.0","id":1,"method":"eth_blockNumber"}"#;
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
    let head = "POST / HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\nconnection: close";
    write!(stream, "{head}\r\ncontent-length: {}\r\n\r\n{body}", body.len()).unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    response
}

fn signal(child: &Child, name: &str) {
    let status = Command::new("kill").args([format!("-{name}"), child.id().to_string()]).status().unwrap();
    assert!(status.success());
}

#[test]
fn signal_shuts_node_down_gracefully() {
    let dir = tempfile::tempdir().unwrap();
    for name in ["TERM", "INT"] {
        let child = dev_node(dir.path());
        signal(&child, name);
        let output = child.wait_with_output().unwrap();
        assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
        assert!(text(&output.stderr).contains("node stopped"), "{}", text(&output.stderr));
    }
}

#[test]
fn node_waiting_for_signer_can_be_stopped() {
    let dir = tempfile::tempdir().unwrap();
    assert!(run(dir.path(), &["testnet", "init", "--validators", "1", "--dir", "network"]).status.success());
    let mut command = pervade(dir.path());
    command.args(["node", "--chain", "network/genesis.json", "--datadir", "data", "--validator.signer", "unix:none"]);
    command.args(["--addr", "127.0.0.1", "--port", "0", "--http.port", "0"]);
    let mut node = command.stderr(Stdio::piped()).spawn().unwrap();
    let waits = |line: std::io::Result<String>| line.unwrap().contains("waiting for the remote signer");
    assert!(BufReader::new(node.stderr.as_mut().unwrap()).lines().any(waits));
    signal(&node, "TERM");
    assert_eq!(node.wait().unwrap().code(), Some(0));
}

#[test]
fn node_warns_of_unknown_genesis_settings() {
    let dir = tempfile::tempdir().unwrap();
    let genesis = r#"{"config": {"chainId": 9, "contractSizeLimit": 2147483647},
        "gasLimit": "0x47e7c4", "difficulty": "0x1", "alloc": {}}"#;
    std::fs::write(dir.path().join("besu.json"), genesis).unwrap();
    let mut command = pervade(dir.path());
    command.args(["node", "--chain", "besu.json", "--datadir", "data", "--http", "--http.port", "0"]);
    let mut node = command.stderr(Stdio::piped()).spawn().unwrap();
    let lines = BufReader::new(node.stderr.as_mut().unwrap()).lines().map(Result::unwrap);
    let startup: String = lines.take_while(|line| !line.contains("node started")).collect();
    node.kill().unwrap();
    node.wait().unwrap();
    assert!(startup.contains("unknown genesis setting") && startup.contains("config.contractSizeLimit"), "{startup}");
}

#[test]
fn unassigned_address_exits_with_retryable_code() {
    let dir = tempfile::tempdir().unwrap();
    let output = run(dir.path(), &["node", "--dev", "--http.addr", "192.0.2.7", "--http.port", "0", "--ws.port", "0"]);
    let stderr = text(&output.stderr);
    assert_eq!(output.status.code(), Some(4), "{stderr}");
    assert!(stderr.contains("192.0.2.7") && stderr.contains("or not yet"), "{stderr}");
}

#[test]
fn sighup_reopens_log_file_without_stopping() {
    let dir = tempfile::tempdir().unwrap();
    let log = dir.path().join("node.log");
    let rotated = dir.path().join("node.log.1");
    let mut command = pervade(dir.path());
    command.args(["node", "--dev", "--http.port", "0", "--ws.port", "0", "--log.file", "node.log"]);
    let mut node = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let address = http_address(&mut node);
    std::fs::rename(&log, &rotated).unwrap();
    signal(&node, "HUP");
    while !log.exists() {
        assert!(block_number(&address).contains("0x0"));
    }
    signal(&node, "TERM");
    assert!(node.wait().unwrap().success());
    assert!(!std::fs::read_to_string(&rotated).unwrap().contains("node stopped"));
    assert!(std::fs::read_to_string(&log).unwrap().contains("node stopped"));
}

#[test]
fn closed_stdout_exits_silently() {
    let dir = tempfile::tempdir().unwrap();
    // The first command uses `println!`, and the others return the write error.
    for arguments in [
        &["testnet", "init", "--validators", "1", "--dir", "network"][..],
        &["genesis", "check", "network/genesis.json"],
        &["completions", "bash"],
    ] {
        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        let output = pervade(dir.path()).args(arguments).stdout(writer).output().unwrap();
        let stderr = text(&output.stderr);
        assert_eq!(output.status.code(), Some(141), "{arguments:?}: {stderr}");
        assert!(!stderr.contains("pipe") && !stderr.contains("panicked"), "{arguments:?}: {stderr}");
    }
}

#[test]
fn node_stops_gracefully_after_its_log_was_closed() {
    let dir = tempfile::tempdir().unwrap();
    let mut node = dev_node(dir.path());
    drop(node.stderr.take());
    signal(&node, "TERM");
    assert_eq!(node.wait().unwrap().code(), Some(0));
}

#[test]
fn long_port_in_use_error_names_its_flag() {
    let dir = tempfile::tempdir().unwrap();
    assert!(run(dir.path(), &["testnet", "init", "--validators", "1", "--dir", "network"]).status.success());
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = listener.local_addr().unwrap();
    let port = taken.port().to_string();
    let free = "0".to_owned();
    for (http, metrics, p2p, setting) in [
        (&port, "127.0.0.1:0", &free, "--http.port"),
        (&free, &*taken.to_string(), &free, "--metrics"),
        (&free, "127.0.0.1:0", &port, "--port"),
    ] {
        let mut command = pervade(&dir.path().join("network/node0"));
        command.args(["node", "--config", "node.toml", "--metrics", metrics, "--port", p2p]);
        let output = command.args(["--http.port", http, "--ws.port", http]).output().unwrap();
        let stderr = text(&output.stderr);
        assert_eq!(output.status.code(), Some(1), "{stderr}");
        let last = stderr.lines().last().unwrap();
        assert!(last.contains("in use") && last.contains(setting) && !stderr.contains("panicked"), "{stderr}");
    }
}

#[test]
fn rejects_second_devnet_in_same_directory() {
    let dir = tempfile::tempdir().unwrap();
    // The metrics port is 1,000 above the HTTP port.
    let port = pervade_testkit::free_port_range(1_001).unwrap();
    let [http, p2p] = [port, port + 1].map(|port| port.to_string());
    let arguments = ["devnet", "--validators", "1", "--dir", "network", "--http.port", &http, "--port", &p2p];
    let mut first = pervade(dir.path()).args(arguments).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    let mut lines = BufReader::new(first.stdout.take().unwrap()).lines().map(Result::unwrap);
    assert!(lines.any(|line| line.starts_with("Explorer:")));
    // The directory has the number of validators, so this command gets as far as the lock.
    let second = run(dir.path(), &["devnet", "--dir", "network", "--http.port", &http]);
    assert_eq!(second.status.code(), Some(1));
    let stderr = text(&second.stderr);
    assert!(stderr.contains("another `pervade devnet` is running in network"), "{stderr}");
    signal(&first, "TERM");
    assert!(lines.any(|line| line.starts_with("stopped; run the same command again")));
    assert!(first.wait().unwrap().success());
}

/// Returns the number of file descriptors that a process has open.
#[cfg(target_os = "linux")]
fn open_files(child: &Child) -> usize {
    std::fs::read_dir(format!("/proc/{}/fd", child.id())).unwrap().count()
}

#[test]
#[cfg(target_os = "linux")]
fn long_idle_connections_do_not_exhaust_file_descriptors() {
    const FILES: usize = 1_024;
    // This process holds the client side of every connection.
    pervade_node::files::raise_limit(0).unwrap();
    let dir = tempfile::tempdir().unwrap();
    // Set both the hard and the soft limit, so that the node cannot raise it.
    let mut command = Command::new("bash");
    command.current_dir(dir.path()).env_clear().args(["-c", &format!("ulimit -n {FILES}; exec \"$0\" \"$@\"")]);
    command.arg(env!("CARGO_BIN_EXE_pervade")).args(["node", "--dev", "--http.port", "0", "--ws.port", "0"]);
    let mut node = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let address = http_address(&mut node);
    let idle: Vec<TcpStream> = (0..FILES).map(|_| TcpStream::connect(&address).unwrap()).collect();
    let response = block_number(&address);
    assert!(response.contains("0x0"), "{response}");
    let open = open_files(&node);
    assert!(open < FILES / 2, "{open} files are open");
    // The shutdown needs descriptors to write the state and a new log file.
    signal(&node, "TERM");
    let output = node.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
    drop(idle);
}

#[test]
fn dev_node_prints_its_accounts() {
    let dir = tempfile::tempdir().unwrap();
    let mut command = pervade(dir.path());
    command.args(["node", "--dev", "--http.port", "0", "--ws.port", "0"]).stdout(Stdio::piped()).stderr(Stdio::null());
    let mut child = command.spawn().unwrap();
    let lines = BufReader::new(child.stdout.as_mut().unwrap()).lines().map(Result::unwrap);
    let shown: Vec<String> = lines.take_while(|line| !line.starts_with("HTTP:")).collect();
    signal(&child, "TERM");
    assert!(child.wait().unwrap().success());
    let shown = shown.join("\n");
    for expected in [
        "0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266",
        "0xac0974bec39a17e36ba4a6b4d238ff944bacb478cbed5efcae784d7bf4f2ff80",
    ] {
        assert!(shown.contains(expected), "{shown}");
    }
}

#[test]
fn data_directory_is_locked_to_one_process() {
    let dir = tempfile::tempdir().unwrap();
    let mut command = pervade(dir.path());
    command.args(["node", "--dev", "--http.port", "0", "--ws.port", "0", "--datadir", "d"]);
    let mut first = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    let lines = BufReader::new(first.stdout.as_mut().unwrap()).lines().map(Result::unwrap);
    assert!(lines.into_iter().any(|line| line.starts_with("HTTP:")));
    let second = run(dir.path(), &["node", "--dev", "--http.port", "0", "--ws.port", "0", "--datadir", "d"]);
    assert_eq!(second.status.code(), Some(1));
    assert!(text(&second.stderr).contains("in use"), "{}", text(&second.stderr));
    signal(&first, "TERM");
    assert!(first.wait().unwrap().success());
}

#[test]
fn creates_shows_and_imports_keys() {
    let dir = tempfile::tempdir().unwrap();
    let password = dir.path().join("password");
    std::fs::write(&password, "secret\n").unwrap();
    let rejected = run(dir.path(), &["keys", "new", "k.json", "--password", "password"]);
    assert!(text(&rejected.stderr).contains("chmod 600 password"), "{}", text(&rejected.stderr));
    std::fs::set_permissions(&password, Permissions::from_mode(0o600)).unwrap();
    std::fs::copy(&password, dir.path().join("other")).unwrap();
    std::fs::write(dir.path().join("other"), "guess\n").unwrap();
    let key = "0xac0974bec39a17e36ba4a6b4d238ff944bacb478cbed5efcae784d7bf4f2ff80\n";
    std::fs::write(dir.path().join("bare"), key).unwrap();

    let created = run(dir.path(), &["keys", "new", "k.json", "--password", "password"]);
    assert!(created.status.success(), "{}", text(&created.stderr));
    let shown = run(dir.path(), &["keys", "show", "k.json", "--password", "password"]);
    assert_eq!(text(&created.stdout), text(&shown.stdout));
    let mode = std::fs::metadata(dir.path().join("k.json")).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600);

    let imported = run(dir.path(), &["keys", "import", "bare", "i.json", "--password", "password"]);
    let stdout = text(&imported.stdout);
    assert!(stdout.contains("0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266"), "{stdout}{}", text(&imported.stderr));
    assert!(stdout.contains("0x038318535b54105d4a7aae60c08fc45f9687181b4fdfc625bd1a753fa7397fed75"), "{stdout}");

    let rejected = run(dir.path(), &["keys", "show", "k.json", "--password", "other"]);
    assert_eq!(rejected.status.code(), Some(1));
    assert!(text(&rejected.stderr).contains("wrong password"), "{}", text(&rejected.stderr));
    let missing = run(dir.path(), &["keys", "show", "none.json", "--password", "password"]);
    assert!(text(&missing.stderr).contains("none.json"), "{}", text(&missing.stderr));
}

#[test]
fn wrong_keystore_is_reported_before_the_password_and_a_private_key_is_never_printed() {
    let dir = tempfile::tempdir().unwrap();
    let digits = "ac0974bec39a17e36ba4a6b4d238ff944bacb478cbed5efcae784d7bf4f2ff80";
    let key = format!("0x{digits}");
    let mut node = pervade(dir.path());
    node.args(["node", "--dev", "--http.port", "0", "--ws.port", "0"]);
    let mut node = node.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    let url = format!("http://{}", http_address(&mut node));
    let recipient = "0x0000000000000000000000000000000000000007";
    let outputs = [
        run(dir.path(), &["fund", "1ether", recipient, "--rpc", &url, "--key", &key]),
        run(dir.path(), &["keys", "show", digits]),
        run(dir.path(), &["keys", "show", &key[..60]]),
        run(dir.path(), &["keys", "import", &key, "k.json"]),
    ];
    node.kill().unwrap();
    node.wait().unwrap();
    for output in outputs {
        let stderr = text(&output.stderr);
        assert!(stderr.starts_with("pervade: a private key was given") && !stderr.contains("ac0974"), "{stderr}");
    }

    let missing = text(&run(dir.path(), &["keys", "show", "none.json"]).stderr);
    assert!(missing.starts_with("pervade: cannot read none.json"), "{missing}");
    let help = text(&pervade(dir.path()).env("PERVADE_KEY", &key).args(["fund", "--help"]).output().unwrap().stdout);
    assert!(help.contains("PERVADE_KEY") && !help.contains("ac0974"), "{help}");
}

#[test]
fn usage_error_never_quotes_a_private_key() {
    let dir = tempfile::tempdir().unwrap();
    let digits = "ac0974bec39a17e36ba4a6b4d238ff944bacb478cbed5efcae784d7bf4f2ff80";
    let key = format!("0x{digits}");
    for (arguments, expected) in [
        (["fund", "1ether", key.as_str()], "may be a private key"),
        (["fund", "1ether", digits], "may be a private key"),
        (["thing", "list", format!("--owner={key}").as_str()], "invalid value '<hidden>' for '--owner"),
        (["thing", "list", key.as_str()], "unexpected argument '<hidden>'"),
        (["fund", "1ether", "0x1234"], "invalid value '0x1234'"),
    ] {
        let output = run(dir.path(), &arguments);
        let stderr = text(&output.stderr);
        assert!(stderr.contains(expected) && !stderr.contains("ac0974"), "{stderr}");
        assert_eq!(output.status.code(), Some(2));
    }
}

#[test]
fn password_in_place_of_its_file_is_never_printed() {
    let dir = tempfile::tempdir().unwrap();
    let stderr = |password| text(&run(dir.path(), &["keys", "new", "k.json", "--password", password]).stderr);
    for password in ["hunter2", "hunter2.x", "hunter2/x+Y=", "/hunter2"] {
        let stderr = stderr(password);
        assert!(stderr.starts_with("pervade: the password file does not exist"), "{stderr}");
        assert!(!stderr.contains("hunter2"), "{stderr}");
    }
    for path in ["none.txt", "./none"] {
        assert!(stderr(path).starts_with(&format!("pervade: cannot read {path}")), "{path}");
    }

    let help = pervade(dir.path()).env("PERVADE_PASSWORD", "hunter2").args(["fund", "--help"]).output().unwrap();
    let help = text(&help.stdout);
    assert!(help.contains("PERVADE_PASSWORD") && !help.contains("hunter2"), "{help}");
}

#[test]
fn gateway_without_a_policy_names_each_way_to_give_one() {
    let dir = tempfile::tempdir().unwrap();
    let problem = |policy: &[&str]| {
        let output =
            run(dir.path(), &[&["gateway", "--key", "none.json", "--journal-dir", "journal"][..], policy].concat());
        text(&output.stderr).split("Usage:").next().unwrap().to_owned()
    };
    let missing = problem(&[]);
    assert!(["--config", "--allow", "--webhooks"].iter().all(|flag| missing.contains(flag)), "{missing}");
    let next = problem(&["--allow", "mqtt://localhost/plant", "--tenants", "*"]);
    assert!(next.contains("pervade: cannot read none.json"), "{next}");
}

#[test]
fn periodic_blocks_do_not_come_between_those_of_hardhat_mine() {
    const BLOCKS: usize = 50;
    const INTERVAL_S: u64 = 1_000;
    // The blocks move the clock of the whole process, so the node needs its own.
    let dir = tempfile::tempdir().unwrap();
    let [port] = crate::access::free_ports();
    let node = crate::access::RunningNode::start(dir.path(), port, "--dev --dev.period 1ms");
    node.wait_until("it has blocks", || node.is_zero("eth_blockNumber") == Some(false));
    let call = |method: &str, params: Value| {
        let request = json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}).to_string();
        let response = crate::access::http(port, "POST /", &request);
        serde_json::from_str::<Value>(response.split_once("\r\n\r\n").unwrap().1).unwrap()
    };
    let number = |value: &Value| u64::from_str_radix(&value.as_str().unwrap()[2..], 16).unwrap();
    let head = || number(&call("eth_blockNumber", json!([]))["result"]);

    let before = head();
    assert_eq!(call("hardhat_mine", json!([format!("{BLOCKS:#x}"), format!("{INTERVAL_S:#x}")]))["result"], true);
    let time = |block| number(&call("eth_getHeaderByNumber", json!([format!("{block:#x}")]))["result"]["timestamp"]);
    let times = Vec::from_iter((before..=head()).map(time));
    let is_evenly_spaced = |run: &[u64]| run.windows(2).all(|pair| pair[1] - pair[0] == INTERVAL_S);
    assert!(times.windows(BLOCKS).any(is_evenly_spaced), "{times:?}");

    let too_far = call("hardhat_mine", json!(["0x2", "0xffffffffff"]));
    assert!(too_far["error"]["message"].as_str().unwrap().contains("after the year 9998"), "{too_far}");
}

#[test]
fn unknown_flag_is_usage_error() {
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(run(dir.path(), &["node", "--htpp"]).status.code(), Some(2));
}

#[test]
fn version_includes_commit_and_target() {
    let dir = tempfile::tempdir().unwrap();
    let version = text(&run(dir.path(), &["--version"]).stdout);
    let (number, rest) = version.lines().next().unwrap().split_once(" (").unwrap();
    assert_eq!(number, concat!("pervade ", env!("CARGO_PKG_VERSION")));
    let (origin, target) = rest.trim_end_matches(')').split_once(", ").unwrap();
    assert!(origin == "development build" || origin.chars().all(|c| c.is_ascii_hexdigit()), "{version}");
    assert!(target.starts_with(std::env::consts::ARCH), "{version}");
}

#[test]
fn only_a_development_build_names_the_command_for_an_optimized_one() {
    let dir = tempfile::tempdir().unwrap();
    let version = text(&run(dir.path(), &["--version"]).stdout);
    let node = dev_node(dir.path());
    signal(&node, "TERM");
    let log = text(&node.wait_with_output().unwrap().stderr);

    for output in [version, log] {
        let has_notice = output.contains("development build") && output.contains("make devnet RELEASE=1");
        assert_eq!(has_notice, cfg!(debug_assertions), "{output}");
    }
}

#[test]
fn completions_and_man_pages_cover_commands() {
    let dir = tempfile::tempdir().unwrap();
    for shell in ["bash", "zsh", "fish"] {
        let script = text(&run(dir.path(), &["completions", shell]).stdout);
        assert!(script.contains("devnet") && script.contains("testnet"), "{shell}: {script}");
    }
    // fish completes nothing if one of these options contains a dot.
    let script = text(&run(dir.path(), &["completions", "fish"]).stdout);
    let options = script.lines().find(|line| line.contains("h/help")).unwrap();
    assert!(options.contains("log-format") && !options.contains('.'), "{options}");
    assert!(run(dir.path(), &["man", "pages"]).status.success());
    let page = |name: &str| std::fs::read_to_string(dir.path().join("pages").join(name)).unwrap();
    assert!(page("pervade.1").contains("devnet"));
    assert!(page("pervade-node.1").contains("txpool"));
    assert!(page("pervade-keys-new.1").contains("password"));
}

#[test]
fn allocator_uses_built_in_options() {
    let dir = tempfile::tempdir().unwrap();
    // With `confirm_conf`, jemalloc prints every option string that it reads.
    let output = pervade(dir.path()).env("_RJEM_MALLOC_CONF", "confirm_conf:true").arg("--version").output().unwrap();
    let stderr = text(&output.stderr);
    let expected = if cfg!(target_os = "linux") {
        "dirty_decay_ms:5000,oversize_threshold:8388608,background_thread:true,max_background_threads:1"
    } else {
        "dirty_decay_ms:1000,oversize_threshold:1048576"
    };
    assert!(stderr.contains(expected), "{stderr}");
}
