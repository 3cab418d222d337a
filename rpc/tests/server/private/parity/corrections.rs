//! Holds the public and private queries, the archive and PostgreSQL to one model under random corrections.
use super::{agreements::archive, *};
use pervade_archiver::ReadingQuery;
use pervade_contracts::IThings;
use pervade_rpc_types::{Correction, CorrectionStatus};

impl Fixture {
    /// Marks a range of both twins of a device, or of the whole private fleet and all public twins. Returns the IDs.
    pub(super) async fn invalidate(&self, device: Option<u32>, property: B256, times_ms: &Range<u64>) -> Vec<u64> {
        let public = DEVICES.into_iter().filter(|it| device.is_none_or(|device| device == *it));
        let mut targets = Vec::from_iter(public.map(|it| (self.twins(it)[0], B256::ZERO)));
        targets.push((self.stream, device.map(|device| self.tag(device)).unwrap_or_default()));

        let known = self.corrections(json!({})).await.len();
        for (thing, device) in targets {
            let reason = "unplugged".into();
            let Range { start, end } = *times_ms;
            self.send(&IThings::invalidateReadingsCall {
                thing,
                device,
                property,
                fromTimeMs: start,
                toTimeMs: end,
                reason,
            })
            .await;
        }
        self.corrections(json!({})).await[known..].iter().map(|it| it.id.to()).collect()
    }

    async fn corrections(&self, filter: Value) -> Vec<Correction> {
        serde_json::from_value(self.node.call("pervade_getCorrections", json!([filter])).await).unwrap()
    }

    async fn accept(&self, id: u64) {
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

/// A correction of both twins, in the model.
struct Marked {
    ids: Vec<u64>,
    device: Option<u32>,
    property: B256,
    times_ms: Range<u64>,
    is_applied: bool,
}

impl Marked {
    fn hides(&self, device: u32, reading: &Reading) -> bool {
        self.is_applied
            && self.device.is_none_or(|it| it == device)
            && [B256::ZERO, reading.property].contains(&self.property)
            && self.times_ms.contains(&reading.time_ms)
    }
}

/// Makes one correction, and sometimes accepts or withdraws an earlier one.
async fn change(fixture: &Fixture, random: &mut StdRng, marked: &mut Vec<Marked>) {
    let device = [None, Some(1), Some(SIGNING)][random.random_range(0..3)];
    let property = [B256::ZERO, keccak256("urn:t")][random.random_range(0..2)];
    let [one, other] = [random_time(random), random_time(random)];
    let times_ms = one.min(other)..one.max(other) + 1;
    let ids = fixture.invalidate(device, property, &times_ms).await;
    marked.push(Marked { ids, device, property, times_ms, is_applied: fixture.member == OWNER });

    let chosen = random.random_range(0..marked.len());
    if marked[chosen].is_applied && marked.len() > 1 {
        for id in marked.remove(chosen).ids {
            fixture.send(&IThings::withdrawCorrectionCall { id }).await;
        }
    } else {
        for id in &marked[chosen].ids {
            fixture.accept(*id).await;
        }
        marked[chosen].is_applied = true;
    }
}

async fn run(member: u32, seed: u64, server: Option<&postgres::Postgres>) {
    let (mut fixture, mut model) = run_random_history(member, seed).await;
    let mut random = StdRng::seed_from_u64(seed);
    let directory = tempfile::tempdir().unwrap();
    let mut marked = Vec::new();
    let mut hidden = 0;
    for round in 0..4 {
        change(&fixture, &mut random, &mut marked).await;
        // A correction also covers a backlog that arrives after it.
        let late = Report::valid(1, 1_000 + round, [random_time(&mut random); 2]);
        (0..2).for_each(|_| model.add(&late, fixture.now_ms()));
        fixture.deliver(&[late; 2]).await;

        // Each round has a new archiver and a new sink, as after a restart.
        let archive = archive::archive_of(&fixture, directory.path(), true).await;
        if let Some(server) = server {
            let url = format!("postgres://test@/postgres?host={}", server.0.path().display());
            let config = SinkConfig { url, private: true, schema: Some(format!("s{member}")), ..SinkConfig::default() };
            Sink::new(config, None).unwrap().catch_up(fixture.local()).await.unwrap();
        }

        let mut fleet_sum = 0;
        for device in DEVICES {
            let published = model.readings(device, &ALWAYS);
            let mut valid = published.clone();
            valid.retain(|reading| !marked.iter().any(|it| it.hides(device, reading)));
            hidden += published.len() - valid.len();
            fleet_sum += Model::distinct(&valid).iter().map(|it| it.value).sum::<i64>();

            for source in fixture.twins(device) {
                check_queries(&fixture, source, &ALWAYS, &valid).await;
                check_originals(&fixture, source, &ALWAYS, &published).await;
                for (original, view, readings) in [(false, "readings", &valid), (true, "original_readings", &published)]
                {
                    let values = Vec::from_iter(Model::distinct(readings).iter().map(|it| it.value.to_string()));
                    let query = ReadingQuery { private: true, original, ..ReadingQuery::default() };
                    let mut lines = archive::exported(&archive, &query).await.unwrap();
                    lines.retain(|line| line["thing"] == json!(source));
                    assert_eq!(Vec::from_iter(lines.iter().map(|line| line["text"].as_str().unwrap())), values);
                    if let Some(server) = server {
                        let rows = format!("SELECT value FROM s{member}.{view} WHERE thing = '{source}' ORDER BY id");
                        assert_eq!(server.query(&rows), values, "{view}");
                    }
                }
            }
        }
        assert_eq!(fixture.fleet_sum().await, fleet_sum);
    }
    assert!(hidden > 0, "no correction has covered a reading");
}

#[tokio::test(flavor = "multi_thread")]
async fn long_queries_and_the_archive_follow_random_corrections() {
    run(OWNER, 1, None).await;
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

    fixture.invalidate(Some(1), keccak256("urn:t"), &(0..fixture.now_ms())).await;
    sink().catch_up(fixture.local()).await.unwrap();
    assert_eq!(server.query("SELECT value FROM pervade.readings"), ["102"]);
    assert_eq!(server.query("SELECT value FROM pervade.original_readings ORDER BY 1"), ["2", "102"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn another_member_sees_the_marked_original_until_it_accepts() {
    let mut fixture = Fixture::with_twins(READER).await;
    read_during(&fixture, &ALWAYS).await;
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
    let call = json!({"to": SEMANTICS_ADDRESS, "data": hex::encode_prefixed(ISemantics::mappingOfCall { mappingId: fixture.mapping }.abi_encode())});
    let returned = fixture.node.call("eth_call", json!([call, "latest"])).await;
    let model = B256::from_slice(&hex::decode(returned.as_str().unwrap()).unwrap()[..32]);
    let program = r#"{"observations":[{"property":"urn:t","value":"$.t"},
        {"property":"urn:t","value":"$.h","subject":{"part":{"constant":"probe"}}}]}"#;
    let mapping = ISemantics::defineMappingCall { model, format: ISemantics::Format::Json, program: program.into() };
    fixture.send_as(&signer(), SEMANTICS_ADDRESS, &mapping).await;
    fixture.mapping = keccak256(&mapping.abi_encode()[4..]);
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
