//! Damages each file of a real data directory in turn. Every answer is then right, or says what is damaged, and the
//! remedy in "Corrupt files" of the troubleshooting guide brings all answers back.
use crate::{
    access::{RunningNode, free_ports, pervade},
    process::text,
    recovery::found,
};
use pervade_chainspec::{ProtocolVersion, agreements_code, params::AGREEMENTS_ADDRESS};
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
/// The files in which the check must find any damage.
const ALWAYS_FOUND: [&str; 3] = ["agreements/lists.json", "lists.json", "sinks/positions.json"];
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

/// Returns the word after a label in a command's output.
fn field<'a>(output: &'a str, label: &str) -> &'a str {
    output.lines().find_map(|line| line.strip_prefix(label)?.split_whitespace().next()).unwrap()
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
    fn empty() -> Self {
        let [port, webhook_port] = free_ports();
        Self { dir: tempfile::tempdir().unwrap(), port, webhook_port }
    }

    /// Returns a site whose chain will have protocol version 3, and so the stores of release 0.4.0.
    fn of_version_3() -> Self {
        let site = Self::empty();
        stop(site.start().unwrap());
        let file = site.path("data/genesis.json");
        let mut genesis: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
        genesis["config"]["pervade"]["protocolVersion"] = json!(3);
        genesis["alloc"][format!("{AGREEMENTS_ADDRESS:#x}")]["code"] = json!(agreements_code(ProtocolVersion::V3));
        site.remove("data");
        fs::create_dir(site.path("data")).unwrap();
        fs::write(file, genesis.to_string()).unwrap();
        site
    }

    /// Settles one public and one confidential agreement, adds dead letters, and keeps a copy of the data in `intact`.
    async fn filled(self) -> Self {
        let start = UNIX_EPOCH.elapsed().unwrap().as_secs() - 30 * 3_600;
        let counter = json!({"maxPerHour": "2", "maxStepSeconds": "90m"});
        let mut offer = json!({
            "terms": "metered", "currency": "EUR", "start": write_rfc3339(start * 1_000), "period": "24h",
            "parameters": {"registers": [{"label": "Energy", "counter": counter, "prices": [{"value": "0.50"}]}]},
        });
        for (role, key) in ["supplier", "customer", "arbiter"].into_iter().zip(mnemonic_accounts(3).unwrap()) {
            write_keystore(&self.path(role), &key, "").unwrap();
            offer[role] = json!(key.address());
        }
        fs::write(self.path("mapping.json"), MAPPING).unwrap();

        let node = self.start().unwrap();
        for (name, id) in [("public", 1), ("private", 2)] {
            // The meters start at different values, so that the records of their bills differ.
            let rows = Vec::from_iter((0..29).map(|hour| [start + hour * 3_600, 5_000 * id + 1_000 * hour]));
            let added =
                self.succeed(&format!("thing add urn:example:{name} --{name} --webhook --mapping mapping.json"));
            fs::write(self.path(format!("{name}.txt")), added).unwrap();
            self.post(name, json!({"rows": rows}).to_string()).await;
            let latest = format!("thing latest urn:example:{name}");
            wait_until("the readings arrive", || printed(&self.run(&latest)).contains("W.h"));

            offer["sources"] = json!([{"device": format!("urn:example:{name}"), "property": "ActiveEnergy"}]);
            fs::write(self.path("offer.json"), offer.to_string()).unwrap();
            self.succeed(&format!("agreement offer offer.json {RISKS} --key supplier"));
            self.succeed(&format!("agreement accept {id} {RISKS} --key customer"));
            self.succeed(&format!("agreement accept {id} --yes --key arbiter"));
            // The meter counts 1 kWh an hour.
            assert!(self.succeed(&format!("agreement bill {id} --wait")).contains("12.00 EUR"));
        }
        for number in 1..=2 {
            self.post("public", format!("message {number} is no JSON")).await;
        }
        wait_until("the gateway keeps both messages", || {
            let files = fs::read_dir(self.path("data/gateway/dead-letters")).into_iter().flatten();
            let letters = String::from_iter(files.map(|file| fs::read_to_string(file.unwrap().path()).unwrap()));
            letters.matches("payload").count() >= 2
        });
        report_position(self.port);
        wait_until("the agent has finished", || {
            let bookmark = text(&self.records().get("bookmark.json").unwrap().unwrap_or_default());
            bookmark.contains(r#""lastId":2"#) && bookmark.contains(r#""unfinished":[]"#)
        });
        stop(node);

        self.copy("data", "intact");
        self
    }

    fn path(&self, name: impl AsRef<Path>) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Posts a message to the webhook of the thing `public` or `private`.
    async fn post(&self, name: &str, message: String) {
        let added = fs::read_to_string(self.path(format!("{name}.txt"))).unwrap();
        let post = reqwest::Client::new().post(field(&added, "webhook")).bearer_auth(field(&added, "secret"));
        post.body(message).send().await.unwrap().error_for_status().unwrap();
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
        self.start_with("--dev.period 0")
    }

    fn start_with(&self, more_flags: &str) -> Result<Process, String> {
        // An unoptimized node on a busy machine computes reviews and bills slowly.
        let flags = "--dev --datadir data --ws=false --rpc.evmtimeout 120s";
        let line = format!("node {flags} --http.port {} --gateway.webhooks 127.0.0.1:{}", self.port, self.webhook_port);
        let line = format!("{line} {more_flags}");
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
    /// Returns the remedy for each kind of file. A new kind needs a checksum, a remedy in the guide, and a test here.
    fn of(file: &str) -> Self {
        match file.split('/').collect::<Vec<_>>()[..] {
            ["agreements", "FORMAT"] | ["restored"] => Self::Delete,
            ["agreements", DATABASE_FILE] => Self::RepairAgreements,
            ["genesis.json"] | ["recoveries", _] | ["agreements", PACK_FILE] => Self::RestoreFile,
            ["agreements", "leases", _] | ["agreements", _, "items" | "logs"] => Self::RestoreFile,
            ["agreements", _, name] if name.ends_with(".bills") || name.ends_with(".inputs") => Self::RestoreFile,
            ["agreements", "lists.json" | "bookmark.json" | "invoice-blocks"] => Self::Start,
            ["rules" | "lists.json" | "peers"] | ["sinks", "positions.json"] => Self::Start,
            // RocksDB chooses the files of its own directory.
            ["db", "head" | "rules"] | ["db", "db", _] => Self::RestoreStore,
            ["private", "FORMAT"] | ["private", "definitions" | "keys", _] => Self::RestoreStore,
            ["private", "streams", _, "devices" | "tombstones" | "answers"] => Self::RestoreStore,
            ["private", "streams", _, "staged", _] => Self::RestoreStore,
            ["private", "streams", _, name] if name.ends_with(".segment") => Self::RestoreStore,
            ["gateway", "FORMAT" | "journal.redb" | "journal.log" | "journal.end" | "keys" | "reserve"]
            | ["gateway", "dead-letters", _]
            | ["txpool", "transactions.journal"]
            | ["consensus", "signed" | "log"] => Self::MoveStoreAway,
            _ => panic!("the test does not know the kind of {file}"),
        }
    }
}

/// Returns the files of a data directory, and fails if one is of an unknown kind.
fn known_files(directory: &Path) -> Vec<String> {
    let files = Vec::from_iter(files_in(directory).iter().map(|file| file.to_str().unwrap().to_owned()));
    for file in &files {
        Remedy::of(file);
    }
    files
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
    let must_find = ALWAYS_FOUND.contains(&file) || (is_cut && file.starts_with("agreements/"));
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
    let start = || site.start_with("--dev.period 0 --sinks sinks.toml").unwrap();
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

/// Damages a private batch that a killed node has stored, but whose commitment is in no block yet.
async fn damage_staged_batch(site: &Site, random: &mut StdRng) {
    let staged = || files_in(&site.path("data/private")).into_iter().find(|file| file.iter().any(|it| it == "staged"));
    let started = Instant::now();
    let file = loop {
        assert!(started.elapsed() < WAIT_TIME_MAX, "the block has always come before the kill");
        site.copy("intact", "data");
        let mut node = site.start_with("--dev.period 2").unwrap();
        let stream = fs::read_dir(site.path("data/private/streams")).unwrap().next().unwrap().unwrap().path();
        site.post("private", json!({"rows": [[UNIX_EPOCH.elapsed().unwrap().as_secs(), 39_000]]}).to_string()).await;
        let posted = Instant::now();
        wait_until("the batch is staged, or was missed", || {
            let mut files = fs::read_dir(stream.join("staged")).into_iter().flatten().flatten();
            files.any(|file| file.path().extension().is_none()) || posted.elapsed() > WAIT_TIME_MAX / 8
        });
        node.kill().unwrap();
        if let Some(file) = staged() {
            break format!("private/{}", file.display());
        }
    };
    assert_eq!(Remedy::of(&file), Remedy::RestoreStore);
    site.copy("data/private", "saved");
    let latest = || printed(&site.run("thing latest urn:example:private"));

    damage(&site.path("data").join(&file), random);
    assert!(site.findings().unwrap().contains(&file));
    let node = site.start().unwrap();
    wait_until("the node names the batch", || node.log().contains(&file));
    wait_until("the answer says what it lacks", || names(&latest(), &file));
    stop(node);

    site.copy("saved", "data/private");
    let node = site.start().unwrap();
    wait_until("the reading arrives", || latest().contains("39000 W.h"));
    stop(node);
    assert_eq!(site.findings(), None);
}

/// Fills a site, and returns it with its answers before any damage.
async fn intact_site(site: Site) -> (Site, [String; QUESTIONS.len()]) {
    let site = site.filled().await;
    assert_eq!(site.findings(), None);
    let node = site.start().unwrap();
    let expected = site.answers();
    assert_eq!(position(site.port, "erp"), Some(2));
    stop(node);
    (site, expected)
}

fn damage_each(site: &Site, expected: &[String], random: &mut StdRng, is_chosen: impl Fn(&str) -> bool) {
    let files = known_files(&site.path("intact"));
    let chosen = Vec::from_iter(files.iter().map(String::as_str).filter(|file| is_chosen(file)));
    assert!(!chosen.is_empty(), "{files:?}");
    for file in chosen {
        damage_and_repair(site, file, expected, random);
    }
}

#[tokio::test]
async fn long_no_answer_hides_a_damaged_file_of_agreements_or_sinks() {
    let random = &mut seeded();
    let (site, expected) = intact_site(Site::empty()).await;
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
    let (site, expected) = intact_site(Site::empty()).await;
    damage_records(&site, &expected);
    damage_each(&site, &expected, random, |_| true);
    damage_sink(&site, random);
    damage_staged_batch(&site, random).await;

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

#[tokio::test]
async fn slow_no_answer_hides_a_damaged_file_of_protocol_version_3() {
    let random = &mut seeded();
    let (site, expected) = intact_site(Site::of_version_3()).await;
    for file in ["lists.json", "sinks/positions.json", "agreements/bookmark.json", "agreements/invoice-blocks"] {
        assert!(site.path("intact").join(file).exists(), "{file}");
    }
    // The other stores have the same files in both versions.
    damage_each(&site, &expected, random, |file| file.starts_with("agreements/") || ALWAYS_FOUND.contains(&file));
}

/// Founds a network of two members, and recovers it from the loss of `b`. The node of `a` then knows a peer and a plan.
fn recover_from_lost_peer(site: &Site) {
    found(site.dir.path(), ["a", "b"]);
    let nodes = ["a", "b"].map(|name| {
        let line = "node --config node.toml --metrics 127.0.0.1:0 --http.port 0 --ws=false --syncmode full";
        Process::logged(&mut pervade(&site.path(name), line), site.path(format!("{name}.log"))).unwrap()
    });
    wait_until("the validators decide a block", || nodes[0].log().contains("new head"));
    nodes.into_iter().rev().for_each(stop);

    site.succeed("recovery report report.json --datadir a/data");
    let planned = site.succeed("recovery plan report.json --out plan.json --datadir a/data");
    site.succeed(&format!("recovery accept plan.json --checkpoint {} --datadir a/data", field(&planned, "checkpoint")));
}

/// Replaces a digit, `distance` bytes after the last `label` in a file, with another one. The file still parses then.
fn change_digit(file: &Path, label: &str, distance: usize) {
    let mut bytes = fs::read(file).unwrap();
    let offset = text(&bytes).rfind(label).unwrap() + label.len() + distance;
    bytes[offset] = if bytes[offset] == b'1' { b'2' } else { b'1' };
    fs::write(file, bytes).unwrap();
}

/// Damages the files that a development node lacks. The validator has lost its peer, so it decides every block itself.
#[test]
fn slow_a_validator_survives_or_names_each_damaged_file() {
    let random = &mut seeded();
    let site = Site::empty();
    let port = site.port;
    recover_from_lost_peer(&site);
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

    let plan = known_files(&dir.join("data")).into_iter().find(|file| file.starts_with("recoveries/")).unwrap();
    let plan_path = format!("data/{plan}");
    for file in ["nodekey", "data/peers", "data/consensus/signed", "data/consensus/log", plan_path.as_str()] {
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

    // The proposer of the last block follows two prefixes of 6 digits, two hashes of 66 digits, and its own prefix.
    site.copy("intact", "a");
    change_digit(&dir.join(&plan_path), r#"","0x"#, 2 * 6 + 2 * 66 + 2);
    assert!(findings().unwrap().contains(&plan) && run("").unwrap_err().contains(&plan));

    site.copy("intact", "a");
    site.succeed("backup backup --dir a");
    site.remove("a/data/private");
    site.succeed("restore backup --dir a --yes");
    assert!(known_files(&dir.join("data")).iter().any(|file| file == "restored"));
    change_digit(&dir.join("data/restored"), r#""block":"#, 0);
    assert!(findings().unwrap().contains("data/restored") && run("").unwrap_err().contains("data/restored"));
    site.remove("a/data/restored");
    assert_eq!(run("").unwrap(), expected);
    assert_eq!(findings(), None);
}

#[tokio::test]
async fn long_erased_reading_leaves_the_database_of_agreements_and_no_amount_changes() {
    let site = Site::empty().filled().await;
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
