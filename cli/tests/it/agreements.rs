//! Tests of `pervade agreement` against a development node. The book's pages run the usual path on several validators.
use crate::process::{http_address, pervade, text};
use pervade_node::{dev::mnemonic_accounts, keys::write_keystore};
use pervade_semantics::write_rfc3339;
use serde_json::{Value, json};
use std::{
    fs,
    process::{Child, Output, Stdio},
    time::UNIX_EPOCH,
};

const ROLES: [&str; 3] = ["supplier", "customer", "referee"];
const RISKS: &str =
    "--override past-start,unusual-timing,unknown-mapping,unsigned-source,related-arbiter,related-referee,wrong-range";
const MAPPING: &str = r#"{"model": "urn:pervade:model:smart-meter:1", "format": "Json", "observations": [{
    "property": "http://qudt.org/vocab/quantitykind/ActiveEnergy",
    "each": "$.rows", "value": "@[1]", "time": {"path": "@[0]", "format": "unix-s"}}]}"#;

/// A node, and a directory with a keystore for each role.
struct Market {
    node: Child,
    url: String,
    dir: tempfile::TempDir,
    /// An offer of a day at 0.50 per kWh and up to 2 kW, for the meter `old`.
    offer: Value,
    /// The start of that day in Unix seconds, which was 30 hours ago.
    start: u64,
}

impl Market {
    fn open() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let [port] = pervade_testkit::free_ports().unwrap();
        // An unoptimized node on a busy machine computes reviews and bills slowly.
        let flags = "--dev --dev.period 0 --http.port 0 --ws.port 0 --rpc.evmtimeout 120s";
        let arguments = format!("node {flags} --gateway.webhooks 127.0.0.1:{port}");
        let mut node = pervade(dir.path()).args(arguments.split(' ')).stdout(Stdio::piped()).spawn().unwrap();
        let url = format!("http://{}", http_address(&mut node));
        let start = UNIX_EPOCH.elapsed().unwrap().as_secs() - 30 * 3_600;
        let counter = json!({"maxPerHour": "2", "maxStepSeconds": "90m"});
        let mut offer = json!({
            "terms": "metered", "currency": "EUR", "start": write_rfc3339(start * 1_000), "period": "24h",
            "sources": [{"device": "urn:example:old", "property": "ActiveEnergy"}],
            "parameters": {"registers": [{"label": "Energy", "counter": counter, "prices": [{"value": "0.50"}]}]},
        });
        for (role, key) in ROLES.iter().zip(&mnemonic_accounts(7).unwrap()[4..]) {
            write_keystore(&dir.path().join(role), key, "").unwrap();
            offer[role] = json!(key.address());
        }
        fs::write(dir.path().join("mapping.json"), MAPPING).unwrap();
        Self { node, url, dir, offer, start }
    }

    fn run(&self, role: &str, line: &str) -> Output {
        fs::write(self.dir.path().join("offer.json"), self.offer.to_string()).unwrap();
        let environment = [("PERVADE_RPC", self.url.as_str()), ("PERVADE_KEY", role)];
        pervade(self.dir.path()).envs(environment).args(line.split(' ')).output().unwrap()
    }

    /// Requires a command to succeed and to print `expected`, and returns its output.
    #[track_caller]
    fn prints(&self, role: &str, line: &str, expected: &str) -> String {
        let output = self.run(role, line);
        let all = text(&output.stdout) + &text(&output.stderr);
        assert!(output.status.success() && all.contains(expected), "{line}: {all}");
        all
    }

    #[track_caller]
    fn refuses(&self, role: &str, line: &str, expected: &str) {
        let output = self.run(role, line);
        let error = text(&output.stderr);
        assert!(!output.status.success() && error.contains(expected), "{line}: {}{error}", text(&output.stdout));
    }

    /// Lets a role propose an amendment, and returns the command that signs exactly that one.
    #[track_caller]
    fn proposes(&self, role: &str, line: &str) -> String {
        let output = self.prints(role, &format!("{line} {RISKS} --yes"), "waits for");
        let hash = output.lines().find_map(|line| line.strip_prefix("hash")).unwrap().trim();
        format!("agreement accept 1 --hash {hash} {RISKS} --yes")
    }

    /// Adds a meter of the referee, which sends rows of the day's hour and the register in Wh.
    async fn meter(&self, name: &str, rows: impl Iterator<Item = [u64; 2]>) {
        self.report(name, &self.add_meter(name), rows).await;
    }

    /// Returns the output with the meter's webhook.
    fn add_meter(&self, name: &str) -> String {
        self.prints("referee", &format!("thing add urn:example:{name} --webhook --mapping mapping.json"), "")
    }

    async fn report(&self, name: &str, added: &str, rows: impl Iterator<Item = [u64; 2]>) {
        let field = |label: &str| added.lines().find_map(|line| line.strip_prefix(label)?.split_whitespace().next());
        let rows: Vec<_> = rows.map(|[hour, value]| [self.start + hour * 3_600, value]).collect();
        let post = reqwest::Client::new().post(field("webhook").unwrap()).bearer_auth(field("secret").unwrap());
        post.body(json!({"rows": rows}).to_string()).send().await.unwrap().error_for_status().unwrap();
        while !text(&self.run("referee", &format!("thing latest urn:example:{name}")).stdout).contains("W.h") {}
    }

    fn agree(&self) {
        self.prints("supplier", &format!("agreement offer offer.json {RISKS} --yes"), "agreement  1");
        self.prints("customer", &format!("agreement accept 1 {RISKS} --yes"), "accepted");
        self.prints("referee", "agreement accept 1 --yes", "accepted");
    }
}

impl Drop for Market {
    fn drop(&mut self) {
        let _ = self.node.kill().and_then(|()| self.node.wait());
    }
}

#[tokio::test]
async fn long_nothing_is_signed_without_the_overrides_and_a_confirmation() {
    let mut market = Market::open();
    market.meter("old", (0..29).map(|hour| [hour, 5_000 + 1_000 * hour])).await;
    market.prints("supplier", "agreement try offer.json", "due        12.00 EUR");
    market.offer["title"] = json!("Energy\u{202e}");

    market.refuses("supplier", "agreement offer offer.json --yes", "unknown-mapping");
    market.refuses("supplier", &format!("agreement offer offer.json {RISKS}"), "--yes");
    market.prints("supplier", "agreement list", "no agreements");
    market.prints("supplier", &format!("agreement offer offer.json {RISKS} --yes"), "agreement  1");

    market.refuses("customer", "agreement review 1", "--override");
    market.refuses("customer", "agreement accept 1 --override past-start --yes", "unknown-mapping");
    market.refuses("supplier", &format!("agreement accept 1 {RISKS} --yes"), "needs no acceptance");
    let review = market.prints("customer", &format!("agreement review 1 --details {RISKS}"), "$.rows");
    assert!(!(review + &market.prints("customer", "agreement list --waiting", "please accept")).contains('\u{202e}'));
    market.refuses("customer", "agreement show 1 --wait=1s", "no outcome yet");
    market.prints("customer", "agreement decline 1 --yes", "done");
    market.refuses("supplier", "agreement show 1 --wait", "was declined");
}

#[tokio::test]
async fn long_an_exchanged_meter_is_billed_and_proved() {
    let market = Market::open();
    market.meter("old", (0..10).map(|hour| [hour, 800_000 + 1_000 * hour])).await;
    market.meter("new", (11..29).map(|hour| [hour, 17 + 500 * (hour - 10)])).await;
    market.agree();
    market.prints("customer", "explain --agreement 1", "counted    9 readings\ngap");
    market.refuses("supplier", "agreement invoice 1", "no period is settled");

    let time = write_rfc3339((market.start + 10 * 3_600) * 1_000);
    let replace = format!("agreement replace 1 urn:example:new --from {time} --last 810000 --first 17");
    // The supplier changes its proposal after the customer has read it.
    let outdated = market.proposes("supplier", &replace.replace("810000", "809500"));
    let approval = market.proposes("supplier", &replace);
    market.refuses("customer", &outdated, "pending");
    market.refuses("customer", &format!("agreement accept 1 {RISKS} --yes"), "--hash");
    // Moving last must not hide the supplier's proposal from the referee.
    market.proposes("customer", &replace.replace("810000", "809000"));
    market.refuses("referee", &format!("agreement review 1 {RISKS}"), "two amendments are pending");
    market.prints("referee", &approval, "810000");
    market.prints("customer", "agreement bill 1 --wait", "17 kWh  8.50 EUR");
    market.prints("customer", "agreement bill 1", "urn:example:new replaced urn:example:old at");
    market.prints("customer", "agreement show 1", "urn:example:new");
    let start = write_rfc3339(market.start * 1_000);
    let (day, _) = start.split_once('T').unwrap();
    market.prints("referee", &format!("thing consumption urn:example:old --from {day}"), "a bill can differ");
    let unpaid = "agreement bills --role supplier --payment unpaid";
    market.prints("supplier", &format!("{unpaid} --csv"), ",EUR,8.50,0.00,");
    market.prints("supplier", "agreement bills --mine", "receivable 8.50 EUR billed, of which 8.50 unpaid");
    market.prints("customer", "agreement list --mine", "payable    8.50 EUR billed");
    market.prints("supplier", "agreement paid 1 --yes", "done");
    market.prints("supplier", unpaid, "no bills");
    market.prints("customer", "agreement show 1", "recorded the payment of period 1");
    market.refuses("supplier", "agreement paid 1 --yes", "no period is settled and unpaid");
    market.refuses("supplier", "agreement paid 1 --period 1 --yes", "already paid");

    let anchor = format!("--checkpoint {}", text(&market.run("customer", "checkpoint").stdout).trim());
    market.prints("customer", &format!("agreement prove 1 bill.json {anchor}"), "bill.json");
    market.prints("customer", &format!("verify bill.json {anchor}"), "8.50 EUR");
}

#[tokio::test]
async fn long_the_bill_of_one_item_says_that_there_are_others() {
    let mut market = Market::open();
    for name in ["old", "new"] {
        market.meter(name, (0..29).map(|hour| [hour, 5_000 + 1_000 * hour])).await;
    }
    market.offer["sources"] = json!([{"property": "ActiveEnergy"}]);
    market.offer["items"] = json!([{"device": "urn:example:old"}, {"device": "urn:example:new"}]);
    market.prints("supplier", "agreement try offer.json", "item       1 of 2");
    market.agree();
    market.prints("customer", "agreement bill 1 --wait", "item       1 of 2");
    market.prints("customer", "agreement bill 1 --item 2", "item       2 of 2");
    let anchor = format!("--checkpoint {}", text(&market.run("customer", "checkpoint").stdout).trim());
    market.prints("customer", &format!("agreement prove 1 bill.json {anchor}"), "item       1 of 2");
    market.prints(
        "customer",
        &format!("agreement prove 1 new.json --device urn:example:new {anchor}"),
        "item       2 of 2",
    );
    // The node knows an erased device no better than this one.
    market.refuses("customer", "agreement prove 1 gone.json --device urn:example:gone", "readings are erased");
}

#[test]
fn long_a_third_owner_consents_once_to_a_private_meter_with_two_registers() {
    let mut market = Market::open();
    write_keystore(&market.dir.path().join("owner"), &mnemonic_accounts(1).unwrap()[0], "").unwrap();
    let mut mapping: Value = serde_json::from_str(MAPPING).unwrap();
    let offer = &mut market.offer;
    for list in [&mut mapping["observations"], &mut offer["parameters"]["registers"]] {
        *list = json!([list[0], list[0]]);
    }
    mapping["observations"][1]["property"] = json!("urn:pervade:meter/ExportedEnergy");
    offer["sources"] = json!([offer["sources"][0], {"device": "urn:example:old", "property": "ExportedEnergy"}]);
    offer["arbiter"] = offer["referee"].clone();
    fs::write(market.dir.path().join("mapping.json"), mapping.to_string()).unwrap();
    for name in ["old", "new"] {
        market.prints("owner", &format!("thing add urn:example:{name} --webhook --private --mapping mapping.json"), "");
    }
    market.prints("supplier", &format!("agreement offer offer.json {RISKS} --yes"), "agreement  1");
    for role in ["customer", "referee", "owner"] {
        market.prints(role, &format!("agreement accept 1 {RISKS},unverified-assumption --yes"), "accepted");
    }

    let time = write_rfc3339((market.start + 10 * 3_600) * 1_000);
    let values = format!("--from {time} --last 5 --first 0 --last 7 --first 0");
    let approval = market.proposes("supplier", &format!("agreement replace 1 urn:example:new {values}"));
    let approval = approval.replace(RISKS, &format!("{RISKS},unverified-assumption"));
    assert!(!market.prints("customer", &approval, "waits for").contains("\ndone"));
    market.prints("owner", &approval, "amendment 1 of agreement 1 is in force");
    for role in ["customer", "owner", "referee"] {
        market.refuses(role, &approval, "pending");
    }
}

#[tokio::test]
async fn long_the_referee_divides_what_a_silent_meter_leaves_open() {
    let mut market = Market::open();
    market.meter("old", (0..=4).map(|hour| [hour, 5_000 + 1_000 * hour])).await;
    market.offer["waitingTime"] = json!("1s");
    // With a margin of a day or more, the period would wait for the meter.
    market.offer["margin"] = json!("6h");
    market.offer["highest"] = json!("12.00");
    market.agree();
    market.prints("supplier", "agreement show 1 --wait", "due        2.00 EUR\nheld       10.00 EUR");
    market.prints("supplier", "agreement settle 1 100% --yes", "waits for");
    market.prints("customer", "agreement show 1", "proposes 100%");
    let unconfirmed = text(&market.run("customer", "agreement settle 1 --estimate").stdout);
    assert!(unconfirmed.contains("due        2.00 EUR\nheld       10.00 EUR\ntotal      "), "{unconfirmed}");
    market.prints("referee", "agreement settle 1 70% --yes", "done");
    market.prints("customer", "agreement show 1", "status     ended\ndue        9.00 EUR");
}

#[tokio::test]
async fn long_a_customer_funds_further_periods_and_ends_an_escrow() {
    let mut market = Market::open();
    market.meter("old", (0..29).map(|hour| [hour, 5_000 + 1_000 * hour])).await;
    let offer = &mut market.offer;
    offer["currency"] = json!("ether");
    offer["start"] = json!("now");
    offer["periods"] = json!(3);
    offer["highest"] = json!("20");
    // After a revocation, the offer needs the referee's own acceptance again.
    let consent = format!("agreement consent {} {} --yes", offer["supplier"], offer["customer"]).replace('"', "");
    market.prints("referee", &consent, "done");
    market.prints("referee", &format!("{consent} --revoke"), "done");
    market.agree();
    market.prints("customer", "agreement fund 1 --yes", "sends 20 ether");
    market.prints("customer", "agreement agent 0x1000000000000000000000000000000000000001 --yes", "done");
    market.prints("customer", "agreement end 1 --yes", "done");
    market.prints("customer", "agreement show 1", "canceled");
}

#[tokio::test]
async fn transactions_are_tried_at_the_time_of_a_node_that_has_skipped_ahead() {
    let mut market = Market::open();
    let added = market.add_meter("old");
    let skipped = 10 * 365 * 86_400;
    let body = json!({"jsonrpc": "2.0", "id": 1, "method": "evm_increaseTime", "params": [skipped]}).to_string();
    let post = reqwest::Client::new().post(&market.url).header("content-type", "application/json");
    post.body(body).send().await.unwrap().error_for_status().unwrap();
    // No block has the new time yet, but the gateway takes its readings.
    market.start += skipped;
    market.report("old", &added, (0..29).map(|hour| [hour, 5_000 + 1_000 * hour])).await;
    market.offer["start"] = json!("now");
    market.agree();
    market.prints("referee", "thing add urn:example:room --http http://127.0.0.1:1/ --no-check", "");
    // The gateway may not use this address, but the request reaches it.
    market.refuses("referee", "thing read urn:example:room --within 20s", "the read failed");
}

#[tokio::test]
async fn long_a_bill_says_that_it_has_been_corrected() {
    let market = Market::open();
    market.meter("old", (0..29).map(|hour| [hour, 5_000 + 1_000 * hour])).await;
    market.agree();
    assert!(!market.prints("customer", "agreement bill 1 --wait", "settled").contains("corrects"));
    let approval = market.proposes("supplier", "agreement correct 1 --period 1 --amount -2.00");
    market.prints("customer", &approval, "is in force");
    market.prints("customer", "agreement bill 1", "Amendment 1 corrects this period");
}

#[tokio::test]
async fn long_the_invoice_of_one_payee_says_that_there_are_others() {
    let mut market = Market::open();
    for name in ["old", "new"] {
        market.meter(name, (0..29).map(|hour| [hour, 5_000 + 1_000 * hour])).await;
    }
    let payee = mnemonic_accounts(1).unwrap()[0].address();
    let company = json!({
        "name": "Acme", "street": "Kai 1", "postalCode": "20457", "city": "Hamburg", "country": "DE",
        "vatId": "DE123456789",
    });
    market.offer["invoice"] = json!({"vatPercent": "19", "seller": company, "buyer": company});
    market.offer["sources"] = json!([{"property": "ActiveEnergy"}]);
    market.offer["items"] = json!([{"device": "urn:example:old"}, {"device": "urn:example:new", "payee": payee}]);
    market.agree();
    market.prints("customer", "agreement bill 1 --wait", "settled");
    market.prints("supplier", "agreement invoice 1", "payee      1 of 2");
}

#[tokio::test]
async fn long_the_list_of_all_bills_has_the_time_of_all_items() {
    let mut market = Market::open();
    for name in ["old", "new"] {
        market.meter(name, (0..29).map(|hour| [hour, 5_000 + 1_000 * hour])).await;
    }
    market.offer["period"] = json!("48h");
    market.offer["sources"] = json!([{"property": "ActiveEnergy"}]);
    market.offer["items"] = json!([{"device": "urn:example:old"}, {"device": "urn:example:new"}]);
    market.agree();
    let before = market.prints("customer", "agreement bill 1 --all", "period");
    let approval = market.proposes("supplier", "agreement amend 1 --remove 1 --from -20h");
    market.prints("customer", &approval, "is in force");
    market.prints("customer", "agreement bill 1 --all", before.lines().next().unwrap());
}

#[tokio::test]
async fn long_moving_an_end_does_not_silently_repeat_its_fee() {
    let mut market = Market::open();
    market.meter("old", (0..29).map(|hour| [hour, 5_000 + 1_000 * hour])).await;
    market.offer["period"] = json!("96h");
    market.agree();
    let approval = market.proposes("supplier", "agreement end 1 --at +48h --fee 25.00");
    market.prints("customer", &approval, "is in force");

    let again = format!("agreement end 1 --at +24h --fee 25.00 {RISKS} --yes");
    market.refuses("supplier", &again, "already-paid");
    let refund = format!("agreement end 1 --at +24h --fee -10.00 {RISKS} --yes");
    market.prints("supplier", &refund, "All fees then come to 15.00 EUR instead of 25.00 EUR.");
}

#[tokio::test]
async fn long_a_review_names_the_pending_proposal_that_is_lost() {
    let market = Market::open();
    market.meter("old", (0..29).map(|hour| [hour, 5_000 + 1_000 * hour])).await;
    market.agree();
    market.prints("customer", "agreement bill 1 --wait", "settled");
    let correction = format!("agreement correct 1 --period 1 --amount -2.00 {RISKS} --yes");
    assert!(!market.prints("supplier", &correction, "waits for").contains("your pending"));
    market.prints("supplier", &correction.replace("-2.00", "-3.00"), "replaces your pending correction of period 1");
    let approval = market.proposes("customer", "agreement correct 1 --period 1 --amount -4.00");
    market.prints("supplier", &approval, "voids your pending correction of period 1");
}

#[tokio::test]
async fn long_a_payment_must_name_its_bill_while_a_correction_is_unpaid() {
    let market = Market::open();
    market.meter("old", (0..29).map(|hour| [hour, 5_000 + 1_000 * hour])).await;
    market.agree();
    market.prints("customer", "agreement bill 1 --wait", "settled");
    let approval = market.proposes("supplier", "agreement correct 1 --period 1 --amount 2.00");
    market.prints("customer", &approval, "is in force");
    market.refuses("supplier", "agreement paid 1 --yes", "--period or --amendment");
    market.prints("supplier", "agreement paid 1 --amendment 1 --yes", "(amendment 1) has been paid");
    market.prints("supplier", "agreement paid 1 --yes", "Record that period 1 has been paid");
}

#[test]
fn only_the_account_that_gave_rights_can_take_them_back() {
    let market = Market::open();
    let colleague = market.offer["referee"].as_str().unwrap();
    market.prints("supplier", &format!("agreement colleague add {colleague} --invoices --yes"), "done");
    let removal = format!("agreement colleague remove {colleague} --yes");
    market.refuses("customer", &removal, "has no rights from");
    market.prints("supplier", &removal, "Take back all rights");
}
