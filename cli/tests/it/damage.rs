//! Damages each file of a real data directory in turn. Every answer is then right, or says what is damaged, and the
//! remedy in "Corrupt files" of the troubleshooting guide brings all answers back.
use crate::{
    access::{RunningNode, free_ports, pervade},
    process::text,
    recovery::found,
};
use pervade_node::{dev::mnemonic_accounts, keys::write_keystore};
use pervade_records::{DATABASE_FILE, PACK_FILE, Records};
use pervade_semantics::write_rfc3339;
use pervade_testkit::{Process, Signal};
use rand::{Rng, SeedableRng, rngs::StdRng};
use serde_json::{Value, json};
use std::{
    collections::BTreeSet,
    fs,
    io::{BufRead, BufReader, Read, Write},
    net::TcpListener,
    path::{Path, PathBuf},
    process::{Command, Output},
    sync::mpsc::{self, Receiver},
    thread,
    time::{Duration, Instant, UNIX_EPOCH},
};

const RISKS: &str = "--yes --override \
    no-referee,past-start,unusual-timing,unknown-mapping,unsigned-source,related-arbiter,wrong-range";
const MAPPING: &str = r#"{"model": "urn:pervade:model:smart-meter:1", "format": "Json", "observations": [{
    "property": "http://qudt.org/vocab/quantitykind/ActiveEnergy",
    "each": "$.rows", "value": "@[1]", "time": {"path": "@[0]", "format": "unix-s"}}]}"#;
const QUESTIONS: [&str; 5] = [
    "agreement bills --csv",
    "agreement bill 1",
    "agreement bill 2",
    "thing history urn:example:public",
    "thing history urn:example:private",
];
/// The file without a checksum. The hash of the genesis block does not cover all of its bytes, so it is only cut.
const UNCHECKED: &str = "genesis.json";
const RECORDS: &str = "agreements/records.redb";
const LISTS: &str = "agreements/lists.json";
const VALIDATOR: &str = "--config node.toml --metrics 127.0.0.1:0 --rpc.auth=false --port 0";
const WAIT_TIME_MAX: Duration = Duration::from_secs(120);

fn wait_until(what: &str, mut condition: impl FnMut() -> bool) {
    let started = Instant::now();
    while !condition() {
        assert!(started.elapsed() < WAIT_TIME_MAX, "timed out until {what}");
        thread::sleep(Duration::from_millis(50));
    }
}

fn printed(output: &Output) -> String {
    text(&output.stdout) + &text(&output.stderr)
}

/// Returns the files below `directory` that have any contents, by their paths within it.
fn files_in(directory: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory).unwrap().map(Result::unwrap) {
        let name = PathBuf::from(entry.file_name());
        if entry.path().is_dir() {
            files.extend(files_in(&entry.path()).into_iter().map(|file| name.join(file)));
        } else if entry.metadata().unwrap().len() > 0 {
            files.push(name);
        }
    }
    files.sort();
    files
}

fn seeded() -> StdRng {
    let seed = std::env::var("SEED").map_or_else(|_| rand::random(), |seed| seed.parse().unwrap());
    println!("seed {seed}");
    StdRng::seed_from_u64(seed)
}

/// Cuts a file, or flips one of its bits. Returns whether it has cut it.
fn damage(file: &Path, random: &mut StdRng) -> bool {
    let mut bytes = fs::read(file).unwrap();
    let offset = random.random_range(0..bytes.len());
    let is_cut = file.ends_with(UNCHECKED) || random.random();
    if is_cut {
        // Trailing white space is no loss.
        bytes.truncate(offset / 2);
    } else {
        bytes[offset] ^= 1 << random.random_range(0..8);
    }
    fs::write(file, &bytes).unwrap();
    println!("{}: offset {offset}, cut: {is_cut}", file.display());
    is_cut
}

/// Returns the result of a method.
fn call(port: u16, method: &str, params: &Value) -> Value {
    let request = json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params});
    let response = crate::access::http(port, "POST /", &request.to_string());
    let body = response.split_once("\r\n\r\n").map_or("", |(_, body)| body);
    serde_json::from_str::<Value>(body).unwrap_or_default()["result"].clone()
}

/// Returns the first block that a sink has not delivered, if the node lists that sink.
fn position(port: u16, name: &str) -> Option<u64> {
    let status = call(port, "pervade_nodeStatus", &json!([]));
    let sink = status["sinks"].as_array()?.iter().find(|sink| sink["name"] == name)?;
    u64::from_str_radix(sink["nextBlock"].as_str()?.strip_prefix("0x")?, 16).ok()
}

/// Reports the position of the sink `erp`, as its process would.
fn report_position(port: u16) {
    assert_eq!(call(port, "pervade_submitSinkStatus", &json!([{"name": "erp", "nextBlock": "0x2"}])), true);
}

/// Starts a webhook that refuses only its first request. Returns its port, and the IDs of the events that it gets.
fn start_webhook() -> (u16, Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let (sender, ids) = mpsc::channel();
    thread::spawn(move || {
        for (number, stream) in listener.incoming().enumerate() {
            let mut stream = BufReader::new(stream.unwrap());
            let head = Vec::from_iter(stream.by_ref().lines().map_while(Result::ok).take_while(|it| !it.is_empty()));
            let header = |name: &str| head.iter().find_map(|line| line.strip_prefix(name)).unwrap_or_default();
            let mut body = vec![0; header("content-length: ").parse().unwrap_or(0)];
            let status = if number == 0 { "400 Bad Request" } else { "200 OK" };
            let response = format!("HTTP/1.1 {status}\r\ncontent-length: 0\r\nconnection: close\r\n\r\n");

            // A node that stops can break off a request.
            let _ = sender.send(header("webhook-id: ").to_owned());
            let _ = stream.read_exact(&mut body).and_then(|()| stream.get_mut().write_all(response.as_bytes()));
        }
    });
    (port, ids)
}

/// A directory with keystores and a development node's `data`.
struct Site {
    dir: tempfile::TempDir,
    port: u16,
    webhook_port: u16,
}

impl Site {
    /// Settles one public and one confidential agreement, and keeps a copy of the data in `intact`.
    async fn new() -> Self {
        let [port, webhook_port] = free_ports();
        let site = Self { dir: tempfile::tempdir().unwrap(), port, webhook_port };
        let start = UNIX_EPOCH.elapsed().unwrap().as_secs() - 30 * 3_600;
        let counter = json!({"maxPerHour": "2", "maxStepSeconds": "90m"});
        let mut offer = json!({
            "terms": "metered", "currency": "EUR", "start": write_rfc3339(start * 1_000), "period": "24h",
            "parameters": {"registers": [{"label": "Energy", "counter": counter, "prices": [{"value": "0.50"}]}]},
        });
        for (role, key) in ["supplier", "customer", "arbiter"].into_iter().zip(mnemonic_accounts(3).unwrap()) {
            write_keystore(&site.path(role), &key, "").unwrap();
            offer[role] = json!(key.address());
        }
        fs::write(site.path("mapping.json"), MAPPING).unwrap();

        let node = site.start().unwrap();
        for (name, id) in [("public", 1), ("private", 2)] {
            // The meters start at different values, so that the records of their bills differ.
            let rows = Vec::from_iter((0..29).map(|hour| [start + hour * 3_600, 5_000 * id + 1_000 * hour]));
            let added =
                site.succeed(&format!("thing add urn:example:{name} --{name} --webhook --mapping mapping.json"));
            let field = |label| added.lines().find_map(|line| line.strip_prefix(label)?.split_whitespace().next());
            let post = reqwest::Client::new().post(field("webhook").unwrap()).bearer_auth(field("secret").unwrap());
            post.body(json!({"rows": rows}).to_string()).send().await.unwrap().error_for_status().unwrap();
            let latest = format!("thing latest urn:example:{name}");
            wait_until("the readings arrive", || printed(&site.run(&latest)).contains("W.h"));

            offer["sources"] = json!([{"device": format!("urn:example:{name}"), "property": "ActiveEnergy"}]);
            fs::write(site.path("offer.json"), offer.to_string()).unwrap();
            site.succeed(&format!("agreement offer offer.json {RISKS} --key supplier"));
            site.succeed(&format!("agreement accept {id} {RISKS} --key customer"));
            site.succeed(&format!("agreement accept {id} --yes --key arbiter"));
            // The meter counts 1 kWh an hour.
            assert!(site.succeed(&format!("agreement bill {id} --wait")).contains("12.00 EUR"));
        }
        report_position(port);
        wait_until("the agent has finished", || {
            let bookmark = text(&site.records().get("bookmark.json").unwrap().unwrap_or_default());
            bookmark.contains(r#""lastId":2"#) && bookmark.contains(r#""unfinished":[]"#)
        });
        stop(node);

        site.copy("data", "intact");
        site
    }

    fn path(&self, name: impl AsRef<Path>) -> PathBuf {
        self.dir.path().join(name)
    }

    fn records(&self) -> Records {
        Records::read_only(&self.path("data/agreements")).unwrap()
    }

    /// Returns the names of the confidential agreement's items and bills.
    fn private_records(&self) -> [String; 2] {
        let records = self.records();
        let has_items = |offer: &String| offer.len() == 64 && records.list(offer).unwrap().contains("items");
        let offer = records.list("").unwrap().into_iter().find(has_items).unwrap();
        let bills = records.list(&offer).unwrap().into_iter().rfind(|name| name.ends_with(".bills")).unwrap();
        [format!("{offer}/items"), format!("{offer}/{bills}")]
    }

    /// Returns each place at which the database of agreements has some bytes.
    fn places_of(&self, record: &[u8]) -> Vec<usize> {
        let bytes = fs::read(self.path("data").join(RECORDS)).unwrap();
        bytes.windows(record.len()).enumerate().filter(|(_, part)| *part == record).map(|(place, _)| place).collect()
    }

    /// Replaces the file or directory `to` with a copy of `from`.
    fn copy(&self, from: impl AsRef<Path>, to: impl AsRef<Path>) {
        self.remove(&to);
        assert!(Command::new("cp").arg("-a").args([self.path(from), self.path(to)]).status().unwrap().success());
    }

    fn remove(&self, name: impl AsRef<Path>) {
        assert!(Command::new("rm").arg("-rf").arg(self.path(name)).status().unwrap().success());
    }

    /// Gives the node the small records of agreements, as a backup of the intact data has them.
    fn add_pack(&self) {
        let pack = Records::pack(&self.path("intact/agreements")).unwrap();
        fs::write(self.path("data/agreements").join(PACK_FILE), pack).unwrap();
    }

    fn run(&self, line: &str) -> Output {
        pervade(self.dir.path(), line).env("PERVADE_RPC", format!("http://127.0.0.1:{}", self.port)).output().unwrap()
    }

    #[track_caller]
    fn succeed(&self, line: &str) -> String {
        let output = self.run(line);
        assert!(output.status.success(), "{line}: {}", printed(&output));
        text(&output.stdout)
    }

    /// Starts the node, or returns the log with which it has refused.
    fn start(&self) -> Result<Process, String> {
        self.start_with("")
    }

    fn start_with(&self, more_flags: &str) -> Result<Process, String> {
        // An unoptimized node on a busy machine computes reviews and bills slowly.
        let flags = "--dev --dev.period 0 --datadir data --ws=false --rpc.evmtimeout 120s";
        let line = format!("node {flags} --http.port {} --gateway.webhooks 127.0.0.1:{}", self.port, self.webhook_port);
        let line = line + more_flags;
        self.remove("log");
        let mut node = Process::logged(&mut pervade(self.dir.path(), &line), self.path("log")).unwrap();
        wait_until("the node starts or exits", || node.log().contains("node started") || node.check().is_err());
        match node.check() {
            Ok(()) => Ok(node),
            Err(_) => Err(node.log()),
        }
    }

    /// Returns what each of the questions prints, all asked at once.
    fn answers(&self) -> [String; QUESTIONS.len()] {
        let ask = |question| {
            let mut answer = String::new();
            wait_until("the private store has caught up", || {
                answer = printed(&self.run(question));
                !answer.contains("has not caught up")
            });
            answer
        };
        thread::scope(|scope| QUESTIONS.map(|question| scope.spawn(move || ask(question))).map(|it| it.join().unwrap()))
    }

    /// Returns the output of `datadir check` if it has anything to report.
    fn findings(&self) -> Option<String> {
        Some(printed(&self.run("datadir check --datadir data"))).filter(|output| !output.contains("no problem found"))
    }
}

fn stop(mut node: Process) {
    node.stop(Signal::TERM).unwrap();
}

/// What the guide says to do about a damaged file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Remedy {
    /// The next start replaces or ignores it.
    Start,
    Delete,
    /// It comes back from a backup.
    RestoreFile,
    /// The command keeps the intact records, and a backup adds the others, because the node has no peer.
    RepairAgreements,
    /// Its whole store comes back from a backup, or else from the peers that this node lacks.
    RestoreStore,
    MoveStoreAway,
}

impl Remedy {
    fn of(file: &str) -> Self {
        match file.split('/').collect::<Vec<_>>()[..] {
            ["agreements", "FORMAT"] => Self::Delete,
            ["agreements", DATABASE_FILE] => Self::RepairAgreements,
            ["genesis.json"] | ["agreements", _, _] => Self::RestoreFile,
            ["agreements", "lists.json"] | ["rules"] => Self::Start,
            ["db" | "private", ..] => Self::RestoreStore,
            ["gateway" | "txpool", ..] => Self::MoveStoreAway,
            _ => panic!("the guide has no remedy for {file}"),
        }
    }
}

/// Returns whether a message names a file, or the store that must be replaced with it.
fn names(message: &str, file: &str) -> bool {
    let phrases: &[&str] = match file.split('/').next().unwrap() {
        "agreements" if file.ends_with("FORMAT") => &["store of agreements"],
        // A record that the database has lost is named like a file.
        "agreements" if file == RECORDS => &["running node replaces it"],
        "db" => &["data/db", "\"db\" subdirectory"],
        "gateway" => &["data/gateway", "gateway: the journal"],
        // The last batch of a file counts as never received, as after a power loss.
        "private" => &["private store", "gap: readings", "does not have the readings of this bill"],
        _ => &[],
    };
    message.contains(file.rsplit('/').next().unwrap()) || phrases.iter().any(|phrase| message.contains(phrase))
}

fn damage_and_repair(site: &Site, file: &str, expected: &[String], random: &mut StdRng) {
    let path = Path::new("data").join(file);
    let remedy = Remedy::of(file);
    site.copy("intact", "data");
    let is_cut = damage(&site.path(&path), random);

    let findings = site.findings();
    assert!(findings.as_ref().is_none_or(|findings| names(findings, file)), "{findings:?}");
    let must_find = file == LISTS || (is_cut && file.starts_with("agreements/"));
    assert!(findings.is_some() || !must_find, "the check has missed it");
    let mut is_noticed = findings.is_some();
    match site.start() {
        Ok(node) => {
            for (answer, expected) in
                site.answers().iter().zip(expected).filter(|(answer, expected)| answer != expected)
            {
                assert!(names(answer, file), "{answer}\ninstead of\n{expected}");
                is_noticed = true;
            }
            stop(node);
        }
        Err(log) => {
            assert!(names(&log, file), "{log}");
            is_noticed = true;
        }
    }
    if !is_noticed {
        return;
    }

    let store = file.split('/').next().unwrap();
    match remedy {
        Remedy::Start => {}
        Remedy::RepairAgreements => {
            site.succeed("datadir repair-agreements --datadir data");
            site.add_pack();
        }
        Remedy::Delete => site.remove(&path),
        Remedy::RestoreFile => site.copy(format!("intact/{file}"), &path),
        Remedy::RestoreStore => site.copy(format!("intact/{store}"), format!("data/{store}")),
        Remedy::MoveStoreAway => site.remove(format!("data/{store}")),
    }
    let node = site.start().unwrap();
    assert_eq!(site.answers(), expected);
    stop(node);
    assert_eq!(site.findings(), None);
}

/// Damages the bills, which the node computes again, and then the items, which only a backup has.
fn damage_records(site: &Site, expected: &[String]) {
    site.copy("intact", "data");
    let [items, bills] = site.private_records();
    let damage_row = |name: &str| {
        let file = site.path("data").join(RECORDS);
        let mut bytes = fs::read(&file).unwrap();
        site.places_of(&site.records().get(name).unwrap().unwrap()).into_iter().for_each(|place| bytes[place] ^= 1);
        fs::write(file, bytes).unwrap();
        let findings = site.findings().unwrap();
        assert!(findings.contains("records.redb is damaged") && findings.contains(name), "{findings}");
        site.start().unwrap()
    };

    let node = damage_row(&bills);
    wait_until("the node replaces the bills", || node.log().contains("replaced a damaged file"));
    stop(node);
    assert_eq!(site.findings(), None);

    let node = damage_row(&items);
    let [_, public_bill, private_bill, ..] = site.answers();
    assert!(public_bill == expected[1] && private_bill.contains(&items), "{public_bill}{private_bill}");
    stop(node);
    site.add_pack();
    let node = site.start().unwrap();
    assert_eq!(site.answers(), expected);
    stop(node);
    assert_eq!(site.findings(), None);
}

/// Damages the files of a sink inside the node, whose webhook has refused one event.
fn damage_sink(site: &Site, random: &mut StdRng) {
    const CURSOR: &str = "data/sinks/hook.cursor";
    const OMITTED: &str = "data/sinks/hook.cursor.omitted";
    let (port, ids) = start_webhook();
    let settings = format!("[[sink]]\nname = 'hook'\nurl = 'http://127.0.0.1:{port}/'\nsecret = 'hook.secret'\n");
    fs::write(site.path("sinks.toml"), settings).unwrap();
    let start = || site.start_with(" --sinks sinks.toml").unwrap();
    // Only a report of the running sink can be past a new block.
    let deliver_all = || {
        call(site.port, "evm_mine", &json!([]));
        let head = call(site.port, "eth_blockNumber", &json!([]));
        let head = u64::from_str_radix(&head.as_str().unwrap()[2..], 16).unwrap();
        wait_until("the sink has delivered all blocks", || position(site.port, "hook") > Some(head));
        BTreeSet::from_iter(ids.try_iter())
    };

    site.copy("intact", "data");
    let node = start();
    let events = deliver_all();
    let held = position(site.port, "hook-omitted");
    assert!(!events.is_empty() && held.is_some(), "{}", node.log());
    stop(node);

    damage(&site.path(OMITTED), random);
    let node = start();
    deliver_all();
    assert_eq!(position(site.port, "hook-omitted"), held);
    stop(node);

    damage(&site.path(CURSOR), random);
    assert!(site.findings().unwrap().contains("hook.cursor: "));
    let node = start();
    wait_until("the sink names its cursor", || node.log().contains("hook.cursor: "));
    site.remove(CURSOR);
    site.remove(OMITTED);
    assert!(deliver_all().is_superset(&events));
    assert_eq!(position(site.port, "hook-omitted"), None);
    stop(node);
    assert_eq!(site.findings(), None);
}

/// Returns the site, and its answers before any damage.
async fn intact_site() -> (Site, [String; QUESTIONS.len()]) {
    let site = Site::new().await;
    assert_eq!(site.findings(), None);
    let node = site.start().unwrap();
    let expected = site.answers();
    assert_eq!(position(site.port, "erp"), Some(2));
    stop(node);
    (site, expected)
}

fn damage_each(site: &Site, expected: &[String], random: &mut StdRng, is_chosen: impl Fn(&str) -> bool) {
    let files = files_in(&site.path("intact"));
    let chosen = Vec::from_iter(files.iter().map(|file| file.to_str().unwrap()).filter(|file| is_chosen(file)));
    assert!(!chosen.is_empty(), "{files:?}");
    for file in chosen {
        damage_and_repair(site, file, expected, random);
    }
}

#[tokio::test]
async fn long_no_answer_hides_a_damaged_file_of_agreements_or_sinks() {
    let random = &mut seeded();
    let (site, expected) = intact_site().await;
    let is_row = |name: &str| site.records().get(name).unwrap().is_some();
    assert!(is_row("lists.json") && is_row("sink-positions.json"));
    assert!(!site.path("data/lists.json").exists() && !site.path("data/sinks/positions.json").exists());

    damage_records(&site, &expected);
    damage_each(&site, &expected, random, |file| file.starts_with("agreements/"));
    damage_sink(&site, random);
}

#[tokio::test]
async fn slow_no_answer_hides_any_damaged_file() {
    let random = &mut seeded();
    let (site, expected) = intact_site().await;
    damage_records(&site, &expected);
    damage_each(&site, &expected, random, |_| true);
    damage_sink(&site, random);

    // Large records are files, as all were in release 0.4.0.
    site.copy("intact", "data");
    let records = site.records();
    let mut names = vec!["lists.json".to_owned()];
    for offer in records.list("").unwrap().into_iter().filter(|name| name.len() == 64) {
        fs::create_dir_all(site.path("intact/agreements").join(&offer)).unwrap();
        names.extend(records.list(&offer).unwrap().iter().map(|name| format!("{offer}/{name}")));
    }
    for name in &names {
        fs::write(site.path("intact/agreements").join(name), records.get(name).unwrap().unwrap()).unwrap();
    }
    damage_each(&site, &expected, random, |file| names.iter().any(|name| file == format!("agreements/{name}")));
}

/// Damages the files that a development node lacks. The validator has no peer, so it must decide every block itself.
#[test]
fn slow_a_validator_survives_or_names_each_damaged_file() {
    let random = &mut seeded();
    let [port, webhook_port] = free_ports();
    let site = Site { dir: tempfile::tempdir().unwrap(), port, webhook_port };
    found(site.dir.path(), ["a"]);
    let dir = &site.path("a");
    let block = || call(port, "eth_getBlockByNumber", &json!(["0x1", false]))["hash"].clone();
    // Returns the hash of the first block once the validator has decided another, or the log with which it has refused.
    let run = |flags: &str| {
        let line = format!("node {VALIDATOR} --http.port {port} --ws=false{flags}");
        site.remove("log");
        let mut node = Process::logged(&mut pervade(dir, &line), site.path("log")).unwrap();
        wait_until("the validator decides or exits", || {
            (node.log().contains("new head") && !block().is_null()) || node.check().is_err()
        });
        if node.check().is_err() {
            return Err(node.log());
        }
        let hash = block();
        stop(node);
        Ok(hash)
    };
    let findings = || {
        let output = printed(&site.run("datadir check --datadir a/data"));
        Some(output).filter(|output| !output.contains("no problem found"))
    };
    let expected = run("").unwrap();
    site.copy("a", "intact");

    for file in ["nodekey", "data/consensus/signed", "data/consensus/log"] {
        site.copy("intact", "a");
        damage(&dir.join(file), random);
        let name = file.trim_start_matches("data/");
        let found = findings();
        assert!(found.as_ref().is_none_or(|found| found.contains(name)), "{found:?}");

        // A validator that the check warns of may wait for others to decide its height.
        if found.is_none() || !name.starts_with("consensus/") {
            match run("") {
                Ok(hash) => {
                    assert_eq!(hash, expected);
                    assert_eq!(findings(), None);
                    continue;
                }
                Err(log) => assert!(log.contains(name), "{log}"),
            }
        }
        let flags = if name.starts_with("consensus/") {
            site.remove("a/data/consensus");
            " --validator.unsigned"
        } else {
            site.copy(format!("intact/{file}"), format!("a/{file}"));
            ""
        };
        assert_eq!(run(flags).unwrap(), expected);
        assert_eq!(findings(), None);
    }
}

#[tokio::test]
async fn long_erased_reading_leaves_the_database_of_agreements_and_no_amount_changes() {
    let site = Site::new().await;
    let [_, bills] = site.private_records();
    let whole = site.records().get(&bills).unwrap().unwrap();
    assert!(text(&whole).contains(r#""carry":"0x0"#) && !site.places_of(&whole).is_empty());

    let node = site.start().unwrap();
    assert!(site.answers()[2].contains("12.00 EUR"));
    assert!(site.succeed("private erase urn:example:private --yes").contains("until 30 days after"));
    for (method, params) in [("evm_increaseTime", json!([31 * 86_400])), ("evm_mine", json!([]))] {
        let request = json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params});
        assert!(crate::access::http(site.port, "POST /", &request.to_string()).contains("result"));
    }
    wait_until("the old bills have left the file", || site.places_of(&whole).is_empty());
    assert!(text(&site.records().get(&bills).unwrap().unwrap()).contains(r#""carry":"0x""#));
    assert!(site.succeed("agreement bill 2").contains("12.00 EUR"));
    stop(node);
    assert_eq!(site.findings(), None);

    // The operator can delete the rest.
    let erased = site.records().get(&bills).unwrap().unwrap();
    assert!(!site.places_of(&erased).is_empty());
    site.succeed("datadir delete-agreement 2 --datadir data --yes");
    assert!(site.places_of(&erased).is_empty());
    assert_eq!(site.records().get("lists.json").unwrap(), None);
    assert_eq!(site.findings(), None);
}

#[test]
fn long_a_sole_validator_signs_again_after_the_advice_for_its_damaged_sign_state() {
    let dir = tempfile::tempdir().unwrap();
    found(dir.path(), ["a"]);
    let dir = &dir.path().join("a");
    let run_until_new_head = |flags: &str| {
        let node = RunningNode::start(dir, 0, format!("{VALIDATOR} {flags}").trim_end());
        node.wait_until("it decides a block", || node.log().contains("new head"));
    };
    run_until_new_head("");

    let signed = dir.join("data/consensus/signed");
    fs::write(&signed, &fs::read(&signed).unwrap()[..100]).unwrap();
    let advice = printed(&pervade(dir, &format!("node {VALIDATOR} --http.port 0 --ws=false")).output().unwrap());
    assert!(
        advice.contains("remove its directory") && advice.contains("start once with --validator.unsigned"),
        "{advice}"
    );

    fs::remove_dir_all(dir.join("data/consensus")).unwrap();
    run_until_new_head("--validator.unsigned");
    run_until_new_head("");
}
