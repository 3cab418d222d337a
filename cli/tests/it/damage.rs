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
use serde_json::json;
use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, Output},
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
/// The small files in which the check must find any damage.
const CHECKSUMMED: [&str; 2] = ["lists.json", "sinks/positions.json"];
const RECORDS: &str = "agreements/records.redb";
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
        let report =
            json!({"jsonrpc": "2.0", "id": 1, "method": "pervade_submitSinkStatus", "params": [{"name": "erp"}]});
        assert!(crate::access::http(port, "POST /", &report.to_string()).contains("true"));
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
        // An unoptimized node on a busy machine computes reviews and bills slowly.
        let flags = "--dev --dev.period 0 --datadir data --ws=false --rpc.evmtimeout 120s";
        let line = format!("node {flags} --http.port {} --gateway.webhooks 127.0.0.1:{}", self.port, self.webhook_port);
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
            ["genesis.json"] => Self::RestoreFile,
            ["sinks", "positions.json"] | ["lists.json" | "rules"] => Self::Start,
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
        "agreements" => &["running node replaces it"],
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
    let mut bytes = fs::read(site.path(&path)).unwrap();
    let offset = random.random_range(0..bytes.len());
    let is_cut = file == UNCHECKED || random.random();
    if is_cut {
        // Trailing white space is no loss.
        bytes.truncate(offset / 2);
    } else {
        bytes[offset] ^= 1 << random.random_range(0..8);
    }
    fs::write(site.path(&path), &bytes).unwrap();
    println!("{file}: offset {offset}, cut: {is_cut}");

    let findings = site.findings();
    assert!(findings.as_ref().is_none_or(|findings| names(findings, file)), "{findings:?}");
    let must_find = CHECKSUMMED.contains(&file) || (is_cut && file.starts_with("agreements/"));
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
    let damage = |name: &str| {
        let file = site.path("data").join(RECORDS);
        let mut bytes = fs::read(&file).unwrap();
        site.places_of(&site.records().get(name).unwrap().unwrap()).into_iter().for_each(|place| bytes[place] ^= 1);
        fs::write(file, bytes).unwrap();
        let findings = site.findings().unwrap();
        assert!(findings.contains("records.redb is damaged") && findings.contains(name), "{findings}");
        site.start().unwrap()
    };

    let node = damage(&bills);
    wait_until("the node replaces the bills", || node.log().contains("replaced a damaged file"));
    stop(node);
    assert_eq!(site.findings(), None);

    let node = damage(&items);
    let [_, public_bill, private_bill, ..] = site.answers();
    assert!(public_bill == expected[1] && private_bill.contains(&items), "{public_bill}{private_bill}");
    stop(node);
    site.add_pack();
    let node = site.start().unwrap();
    assert_eq!(site.answers(), expected);
    stop(node);
    assert_eq!(site.findings(), None);
}

async fn damage_each(is_chosen: impl Fn(&str) -> bool) {
    let seed = std::env::var("SEED").map_or_else(|_| rand::random(), |seed| seed.parse().unwrap());
    println!("seed {seed}");
    let mut random = StdRng::seed_from_u64(seed);
    let site = Site::new().await;
    assert_eq!(site.findings(), None);
    let node = site.start().unwrap();
    let expected = site.answers();
    stop(node);

    let files = files_in(&site.path("intact"));
    let chosen = Vec::from_iter(files.iter().map(|file| file.to_str().unwrap()).filter(|file| is_chosen(file)));
    assert!(chosen.contains(&RECORDS), "{chosen:?}");
    damage_records(&site, &expected);
    for file in chosen {
        damage_and_repair(&site, file, &expected, &mut random);
    }
}

#[tokio::test]
async fn long_no_answer_hides_a_damaged_file_of_agreements_or_sinks() {
    damage_each(|file| file.starts_with("agreements/") || CHECKSUMMED.contains(&file)).await;
}

#[tokio::test]
async fn slow_no_answer_hides_any_damaged_file() {
    damage_each(|_| true).await;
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
        let call = json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params});
        assert!(crate::access::http(site.port, "POST /", &call.to_string()).contains("result"));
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
    assert_eq!(site.findings(), None);
}

#[test]
fn long_a_sole_validator_signs_again_after_the_advice_for_its_damaged_sign_state() {
    const START: &str = "--config node.toml --metrics 127.0.0.1:0 --rpc.auth=false --port 0";
    let dir = tempfile::tempdir().unwrap();
    found(dir.path(), ["a"]);
    let dir = &dir.path().join("a");
    let run_until_new_head = |flags: &str| {
        let node = RunningNode::start(dir, 0, format!("{START} {flags}").trim_end());
        node.wait_until("it decides a block", || node.log().contains("new head"));
    };
    run_until_new_head("");

    let signed = dir.join("data/consensus/signed");
    fs::write(&signed, &fs::read(&signed).unwrap()[..100]).unwrap();
    let advice = printed(&pervade(dir, &format!("node {START} --http.port 0 --ws=false")).output().unwrap());
    assert!(
        advice.contains("remove its directory") && advice.contains("start once with --validator.unsigned"),
        "{advice}"
    );

    fs::remove_dir_all(dir.join("data/consensus")).unwrap();
    run_until_new_head("--validator.unsigned");
    run_until_new_head("");
}
