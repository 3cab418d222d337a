//! Holds the public and private queries, the archive and PostgreSQL to one model under random corrections.
use super::{
    agreements::{archive, with_reader_as_party},
    *,
};
use pervade_archiver::ReadingQuery;
use pervade_contracts::IThings;
use pervade_rpc_types::{Correction, CorrectionStatus, TrustLevel};

impl Fixture {
    /// Marks a range of both twins of a device, or of the whole private fleet and all public twins. Returns the IDs.
    pub(super) async fn invalidate(&self, device: Option<u32>, property: B256, times_ms: &Range<u64>) -> Vec<u64> {
        let [from, to] = [times_ms.start, times_ms.end];
        let reason = || "unplugged".into();
        self.correct(device, |thing, device| IThings::invalidateReadingsCall {
            thing,
            device,
            property,
            fromTimeMs: from,
            toTimeMs: to,
            reason: reason(),
        })
        .await
    }

    /// Has the same range decoded again.
    pub(super) async fn decode_again(&self, device: Option<u32>, mapping: B256, times_ms: &Range<u64>) -> Vec<u64> {
        self.correct(device, |thing, device| IThings::decodeAgainCall {
            thing,
            device,
            mappingId: mapping,
            fromTimeMs: times_ms.start,
            toTimeMs: times_ms.end,
            reason: "renamed".into(),
        })
        .await
    }

    async fn correct<C: SolCall>(&self, device: Option<u32>, call: impl Fn(B256, B256) -> C) -> Vec<u64> {
        let public = DEVICES.into_iter().filter(|it| device.is_none_or(|device| device == *it));
        let mut targets = Vec::from_iter(public.map(|it| (self.twins(it)[0], B256::ZERO)));
        targets.push((self.stream, device.map(|device| self.tag(device)).unwrap_or_default()));

        let known = self.corrections(json!({})).await.len();
        for (thing, device) in targets {
            self.send(&call(thing, device)).await;
        }
        self.corrections(json!({})).await[known..].iter().map(|it| it.id.to()).collect()
    }

    /// Returns the model of the fixture's mapping.
    pub(super) async fn model(&self) -> B256 {
        let data = hex::encode_prefixed(ISemantics::mappingOfCall { mappingId: self.mapping }.abi_encode());
        let returned = self.node.call("eth_call", json!([{"to": SEMANTICS_ADDRESS, "data": data}, "latest"])).await;
        B256::from_slice(&hex::decode(returned.as_str().unwrap()).unwrap()[..32])
    }

    /// Defines another mapping for the fixture's model, and returns its ID.
    pub(super) async fn define_mapping(&self, program: &str) -> B256 {
        self.define_mapping_of(self.model().await, program).await
    }

    pub(super) async fn define_mapping_of(&self, model: B256, program: &str) -> B256 {
        let program = program.as_bytes().to_vec().into();
        let mapping = ISemantics::defineMappingCall { model, format: ISemantics::Format::Json, program };
        self.send_as(&signer(), SEMANTICS_ADDRESS, &mapping).await;
        keccak256(&mapping.abi_encode()[4..])
    }

    pub(super) async fn withdraw(&self, ids: &[u64]) {
        for &id in ids {
            self.send(&IThings::withdrawCorrectionCall { id }).await;
        }
    }

    pub(super) async fn corrections(&self, filter: Value) -> Vec<Correction> {
        serde_json::from_value(self.node.call("pervade_getCorrections", json!([filter])).await).unwrap()
    }

    pub(super) async fn accept(&self, id: u64) {
        self.send_as(&reader_key(), THINGS_ADDRESS, &IThings::acceptCorrectionCall { id }).await;
    }

    /// Returns the sum of all readings of the private fleet, for which the node can use rollups.
    async fn fleet_sum(&self) -> i64 {
        let mut filter = json!({"fleet": self.stream, "intervalMs": hex_of(HOUR_MS)});
        let mut sum = 0;
        loop {
            let page = self.node.call("pervade_getAggregates", json!([filter])).await;
            let hours = page["aggregates"].as_array().unwrap();
            sum += hours.iter().map(|hour| hour["sum"].as_str().unwrap().parse::<i64>().unwrap()).sum::<i64>();
            filter["cursor"] = page["next"].clone();
            if page["next"].is_null() {
                return sum;
            }
        }
    }
}

/// What a correction does in the model.
#[derive(Clone, Copy)]
enum Effect {
    /// It hides one property, or all for zero.
    Hides(B256),
    /// It multiplies the values of the messages before it. Its mapping may lack the humidity.
    Scales { factor: i64, has_humidity: bool, messages: usize },
}

/// A correction of both twins, in the model.
struct Marked {
    ids: Vec<u64>,
    device: Option<u32>,
    effect: Effect,
    times_ms: Range<u64>,
    is_applied: bool,
}

/// Returns the readings of a device as the applied corrections leave them, with their repeats.
fn corrected(model: &Model, marked: &[Marked], device: u32) -> Vec<Reading> {
    let humidity = keccak256("urn:h");
    let mut readings = Vec::new();
    for (number, message) in model.messages(device) {
        for &original in &message {
            let applied = marked.iter().filter(|it| it.is_applied && it.device.is_none_or(|it| it == device));
            let effects =
                Vec::from_iter(applied.filter(|it| it.times_ms.contains(&original.time_ms)).map(|it| it.effect));
            if effects.iter().any(|it| matches!(it, Effect::Hides(of) if [B256::ZERO, original.property].contains(of)))
            {
                continue;
            }
            let newest = effects.iter().rfind(|it| matches!(it, Effect::Scales { messages, .. } if number < *messages));
            match newest {
                Some(&Effect::Scales { factor, has_humidity, .. }) if has_humidity || original.property != humidity => {
                    let value = original.value * factor;
                    readings.push(Reading { value, trust_level: TrustLevel::Gateway, ..original });
                }
                // A new temperature replaces all readings of its time.
                Some(_) if message.iter().any(|it| it.property != humidity && it.time_ms == original.time_ms) => {}
                _ => readings.push(original),
            }
        }
    }
    readings
}

/// A node with its archive and its database, and what they must show.
struct Run<'a> {
    fixture: Fixture,
    model: Model,
    marked: Vec<Marked>,
    random: StdRng,
    directory: TempDir,
    server: Option<&'a postgres::Postgres>,
}

impl Run<'_> {
    /// Makes a correction that hides readings if `factor` is 1, and that scales them otherwise.
    async fn correct(&mut self, factor: i64, times_ms: Range<u64>) {
        let device = [None, Some(1), Some(SIGNING)][self.random.random_range(0..3)];
        let is_whole: bool = self.random.random();
        let (effect, ids) = if factor == 1 {
            let property = if is_whole { B256::ZERO } else { keccak256("urn:t") };
            (Effect::Hides(property), self.fixture.invalidate(device, property, &times_ms).await)
        } else {
            let mut program: Value = MAPPING.parse().unwrap();
            let rules = program["observations"].as_array_mut().unwrap();
            rules.iter_mut().for_each(|rule| rule["scale"] = json!(factor));
            rules.truncate(if is_whole { 2 } else { 1 });
            let mapping = self.fixture.define_mapping(&program.to_string()).await;
            let effect = Effect::Scales { factor, has_humidity: is_whole, messages: self.model.message_count() };
            (effect, self.fixture.decode_again(device, mapping, &times_ms).await)
        };
        self.marked.push(Marked { ids, device, effect, times_ms, is_applied: self.fixture.member == OWNER });
    }

    /// Withdraws a correction if it is applied, and otherwise accepts it.
    async fn toggle(&mut self, chosen: usize) {
        if self.marked[chosen].is_applied {
            return self.fixture.withdraw(&self.marked.remove(chosen).ids).await;
        }
        for id in &self.marked[chosen].ids {
            self.fixture.accept(*id).await;
        }
        self.marked[chosen].is_applied = true;
    }

    /// Checks the archive and PostgreSQL for the twins with these indexes. Each call has a new archiver and a new sink,
    /// as after a restart.
    async fn check_copies(&self, twins: &[usize]) {
        let Self { fixture, model, server, .. } = self;
        let member = fixture.member;
        let archive = archive::archive_of(fixture, self.directory.path(), true).await;
        if let Some(server) = server {
            let url = format!("postgres://test@/postgres?host={}", server.0.path().display());
            let config = SinkConfig { url, private: true, schema: Some(format!("s{member}")), ..SinkConfig::default() };
            Sink::new(config, None).unwrap().catch_up(fixture.local()).await.unwrap();
        }

        for (original, view) in [(false, "readings"), (true, "original_readings")] {
            let query = ReadingQuery { private: true, original, ..ReadingQuery::default() };
            let lines = archive::exported(&archive, &query).await.unwrap();
            for (device, twin) in DEVICES.into_iter().flat_map(|device| twins.iter().map(move |twin| (device, *twin))) {
                let source = fixture.twins(device)[twin];
                let readings = corrected(model, if original { &[] } else { &self.marked }, device);
                let expected =
                    Model::distinct(&readings).into_iter().map(|it| format!("{}|{}", it.value, it.trust_level));
                let expected = Vec::from_iter(expected);
                // New values follow their correction in a copy, and so have another order.
                let check = |mut found: Vec<String>, copy| {
                    let mut expected = expected.clone();
                    if !original {
                        found.sort();
                        expected.sort();
                    }
                    assert_eq!(found, expected, "{view} of twin {twin} of device {device} in {copy}");
                };
                let own = lines.iter().filter(|line| line["thing"] == json!(source));
                let text = |line: &Value| ["text", "trustLevel"].map(|member| line[member].as_str().unwrap()).join("|");
                check(own.map(text).collect(), "the archive");
                if let Some(server) = server {
                    let rows =
                        format!("SELECT value, trust_level FROM s{member}.{view} WHERE thing = '{source}' ORDER BY id");
                    check(server.query(&rows), "PostgreSQL");
                }
            }
        }
    }

    /// Checks all queries, and returns the number of readings that are hidden and of those that have new values.
    async fn check_node(&self) -> [usize; 2] {
        let mut fleet_sum = 0;
        let mut changes = [0; 2];
        for device in DEVICES {
            let published = self.model.readings(device, &ALWAYS);
            let valid = corrected(&self.model, &self.marked, device);
            changes[0] += published.len() - valid.len();
            changes[1] += valid.iter().filter(|it| !published.contains(it)).count();
            fleet_sum += Model::distinct(&valid).iter().map(|it| it.value).sum::<i64>();
            for source in self.fixture.twins(device) {
                check_queries(&self.fixture, source, &ALWAYS, &valid).await;
                check_originals(&self.fixture, source, &ALWAYS, &published).await;
            }
        }
        assert_eq!(self.fixture.fleet_sum().await, fleet_sum);
        changes
    }

    /// Prunes all messages and corrections, and then withdraws one and makes another.
    async fn check_pruning(&mut self) {
        let pruned = self.fixture.node.storage.head().number();
        // A node keeps at least the blocks that `BLOCKHASH` can reach.
        (0..257).for_each(|_| self.fixture.wait(1));
        self.check_copies(&[0, 1]).await;
        self.fixture.node.storage.prune_history(1).unwrap();
        assert!(self.fixture.node.storage.prune_blocks(1).unwrap() > pruned);

        let applied = self.marked.iter().rposition(|it| it.is_applied).unwrap();
        self.toggle(applied).await;
        self.check_copies(&[0, 1]).await;

        // Only the private store still has the messages. The copies keep what they have of the public ones.
        self.correct(-10_000, 0..self.fixture.now_ms()).await;
        if self.fixture.member != OWNER {
            self.toggle(self.marked.len() - 1).await;
        }
        self.check_copies(&[1]).await;
        for device in DEVICES {
            let found = self.fixture.readings(OBSERVATIONS, self.fixture.tag(device), &ALWAYS, json!({})).await;
            assert_eq!(found, Model::distinct(&corrected(&self.model, &self.marked, device)));
        }
        self.marked.pop();
        self.check_copies(&[0]).await;
    }
}

async fn run(member: u32, seed: u64, server: Option<&postgres::Postgres>) {
    let (fixture, model) = run_random_history(member, seed).await;
    let fixture = with_reader_as_party(fixture).await;
    let random = StdRng::seed_from_u64(seed);
    let mut run = Run { fixture, model, marked: Vec::new(), random, directory: tempfile::tempdir().unwrap(), server };
    let mut changes = Vec::new();
    for round in 0..4 {
        // No two factors give the same value, so the model can find the repeats among the new values.
        for factor in [1, 10_007 + 10_000 * round] {
            let [one, other] = [random_time(&mut run.random), random_time(&mut run.random)];
            run.correct(factor, one.min(other)..one.max(other) + 1).await;
        }
        for _ in 0..if member == OWNER { 1 } else { 2 } {
            let chosen = run.random.random_range(0..run.marked.len());
            run.toggle(chosen).await;
        }
        // An invalid range also covers a backlog that arrives after it, whereas a new mapping does not.
        let late = Report::valid(1, 1_000 + round, [random_time(&mut run.random); 2]);
        (0..2).for_each(|_| run.model.add(&late, run.fixture.now_ms()));
        run.fixture.deliver(&[late; 2]).await;

        changes.push(run.check_node().await);
        run.check_copies(&[0, 1]).await;
    }
    assert!([0, 1].iter().all(|kind| changes.iter().any(|it| it[*kind] > 0)), "a kind had no effect: {changes:?}");
    run.check_pruning().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn long_an_owners_queries_and_archive_follow_random_corrections() {
    run(OWNER, 1, None).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn long_a_readers_queries_and_archive_follow_random_corrections() {
    run(READER, 2, None).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_postgres_follows_random_corrections() {
    let server = postgres::Postgres::start();
    run(OWNER, 3, Some(&server)).await;
    run(READER, 4, Some(&server)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_schema_without_corrections_gains_them_with_the_first_one() {
    let server = postgres::Postgres::start();
    let mut fixture = Fixture::with_twins(OWNER).await;
    let url = format!("postgres://test@/postgres?host={}", server.0.path().display());
    let sink = || Sink::new(SinkConfig { url: url.clone(), ..SinkConfig::default() }, None).unwrap();
    fixture.deliver(&[Report::valid(1, 2, [START_MS; 2])]).await;
    sink().catch_up(fixture.local()).await.unwrap();
    // This leaves the tables of release 0.4.0. The views go too, and are created again.
    server.query("DROP VIEW pervade.original_readings; DROP TABLE pervade.corrections CASCADE");
    server.query("ALTER TABLE pervade.reading_values DROP COLUMN decoded_by");

    fixture.invalidate(Some(1), keccak256("urn:t"), &(0..fixture.now_ms())).await;
    sink().catch_up(fixture.local()).await.unwrap();
    assert_eq!(server.query("SELECT value FROM pervade.readings"), ["102"]);
    assert_eq!(server.query("SELECT value FROM pervade.original_readings ORDER BY 1"), ["2", "102"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn another_party_sees_the_marked_original_until_it_accepts() {
    let mut fixture = with_reader_as_party(Fixture::with_twins(READER).await).await;
    fixture.deliver(&[Report::valid(1, 2, [START_MS; 2])]).await;
    let ids = fixture.invalidate(Some(1), keccak256("urn:t"), &(START_MS..START_MS + 1)).await;

    for (source, id) in fixture.twins(1).into_iter().zip(ids) {
        let status =
            async || fixture.corrections(json!({"thing": source})).await.iter().map(|it| it.status).collect::<Vec<_>>();
        let entries = fixture.query(OBSERVATIONS, "observations", source, &ALWAYS, json!({})).await;
        assert_eq!(Vec::from_iter(entries.iter().map(|it| it["correction"].clone())), [json!(hex_of(id)), Value::Null]);
        assert_eq!(status().await, [CorrectionStatus::Pending]);

        // The consent of a third member changes nothing here.
        fixture.send_as(&arbiter_key(), THINGS_ADDRESS, &IThings::acceptCorrectionCall { id }).await;
        assert_eq!(values(&fixture, source).await, [2, 102]);
        fixture.accept(id).await;
        assert_eq!((values(&fixture, source).await, status().await), (vec![102], vec![CorrectionStatus::Applied]));
        fixture.send(&IThings::withdrawCorrectionCall { id }).await;
        assert_eq!((values(&fixture, source).await, status().await), (vec![2, 102], vec![CorrectionStatus::Withdrawn]));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn long_one_correction_covers_a_month_of_one_meter() {
    const PER_DAY: i64 = 96;
    let mut fixture = Fixture::with_twins(OWNER).await;
    let time_of = |index: i64| START_MS - 32 * DAY_MS + index.cast_unsigned() * HOUR_MS / 4;
    let reports = Vec::from_iter((0..32 * PER_DAY).map(|index| Report::valid(1, index, [time_of(index); 2])));
    for half_day in reports.chunks(48) {
        fixture.deliver(half_day).await;
    }
    let month = PER_DAY..31 * PER_DAY;
    let times_ms = time_of(month.start)..time_of(month.end);
    // The first and the last day are the control.
    let check = async |in_month: &dyn Fn(i64) -> Option<i64>| {
        let all = (0..32 * PER_DAY).flat_map(|index| [(index, index), (index, index + 100)]);
        let kept = all.filter_map(|(index, value)| if month.contains(&index) { in_month(value) } else { Some(value) });
        let expected = Vec::from_iter(kept);
        for source in fixture.twins(1) {
            assert!(values(&fixture, source).await == expected, "{source}");
        }
        assert_eq!(fixture.fleet_sum().await, expected.iter().sum::<i64>());
    };

    let ids = fixture.invalidate(Some(1), B256::ZERO, &times_ms).await;
    assert_eq!(ids.len(), 2, "one for each twin");
    check(&|_| None).await;
    fixture.withdraw(&ids).await;
    check(&Some).await;

    let mut program: Value = MAPPING.parse().unwrap();
    program["observations"].as_array_mut().unwrap().iter_mut().for_each(|rule| rule["scale"] = json!(10));
    let mapping = fixture.define_mapping(&program.to_string()).await;
    fixture.decode_again(Some(1), mapping, &times_ms).await;
    check(&|value| Some(value * 10)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn retries_count_once_unless_their_arrival_dates_them() {
    let mut fixture = Fixture::with_twins(OWNER).await;
    let first = Report::valid(1, 2, [START_MS; 2]);
    let retried = Report::valid(1, 10, [START_MS + 1; 2]);
    let without_clock = Report::valid(1, 7, [5_000; 2]);
    fixture.deliver(&[first, retried, retried, without_clock, without_clock]).await;
    fixture.deliver(&[retried]).await;
    for source in fixture.twins(1) {
        assert_eq!(values(&fixture, source).await, [2, 102, 10, 110, 7, 107, 7, 107]);
        assert_eq!(fixture.readings(OBSERVATIONS, source, &ALWAYS, json!({"original": true})).await.len(), 12);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn aggregates_keep_the_sensors_of_a_device_apart() {
    let mut fixture = Fixture::with_twins(OWNER).await;
    let program = r#"{"observations":[{"property":"urn:t","value":"$.t"},
        {"property":"urn:t","value":"$.h","subject":{"part":{"constant":"probe"}}}]}"#;
    fixture.mapping = fixture.define_mapping(program).await;
    fixture.deliver(&[Report::valid(1, -20, [START_MS; 2])]).await;

    let [public, private] = fixture.twins(1);
    for (field, name) in [("source", public), ("source", private), ("fleet", fixture.stream)] {
        let means = async |merges: bool| {
            let filter = json!({field: name, "intervalMs": hex_of(DAY_MS), "mergeSubjects": merges});
            let page = fixture.node.call("pervade_getAggregates", json!([filter])).await;
            Vec::from_iter(
                page["aggregates"].as_array().unwrap().iter().map(|it| json!([it["mean"], it["subject"].is_string()])),
            )
        };
        assert_eq!(means(false).await, [json!(["-20.000000", false]), json!(["80.000000", true])]);
        assert_eq!(means(true).await, [json!(["30.000000", false])]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn private_backlog_is_marked_unless_its_payload_has_a_time() {
    let mut fixture = Fixture::with_twins(OWNER).await;
    let mut program: Value = MAPPING.parse().unwrap();
    program["observations"][0].as_object_mut().unwrap().remove("time").unwrap();
    fixture.mapping = fixture.define_mapping(&program.to_string()).await;
    let mut messages =
        Vec::from_iter([1, 2].map(|value| fixture.private_message(&Report::valid(1, value, [START_MS; 2]))));
    messages[0].message.is_backlog = true;
    fixture.commit_messages(messages, MessageDates::date).await;

    use pervade_rpc_types::TimeSource::{Backlog, Message, Payload};
    let found = fixture.readings(OBSERVATIONS, fixture.tag(1), &ALWAYS, json!({})).await;
    assert_eq!(Vec::from_iter(found.iter().map(|it| it.time_source)), [Backlog, Payload, Message, Payload]);

    // The commitment binds the mark.
    let bundles = fixture.bundles(fixture.tag(1), &ALWAYS).await;
    assert_eq!(fixture.verified(&bundles).unwrap().0.len(), found.len());
    let unmarked = json!(bundles).to_string().replace(r#""isBacklog":true"#, r#""isBacklog":false"#);
    assert!(
        fixture.verified(&serde_json::from_str::<Vec<pervade_rpc_types::ProofBundle>>(&unmarked).unwrap()).is_err()
    );
}
