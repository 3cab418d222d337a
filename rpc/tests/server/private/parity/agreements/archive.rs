//! An archive gives the same exports, bundles and bills as its node, and forgets what the node erases.
use super::{
    proofs::{settled_of, verify},
    *,
};
use pervade_archiver::{Archive, ArchiveError, Archiver, BillId, ReadingQuery, TrustedBlock};
use pervade_billing::proof::BillFile;
use pervade_proofs::BundleVerifier;
use pervade_sinks::{ExportFormat, ReadingFilter, Sink, SinkConfig};
use std::{
    fs,
    path::Path,
    sync::atomic::{AtomicUsize, Ordering},
    time::Duration,
};

/// The node with a registry of sinks, which the fixture lacks. It checks that no position is ahead of the archive.
struct Registered(Arc<dyn NodeClient>, String);

#[async_trait::async_trait]
impl NodeClient for Registered {
    async fn request(&self, method: &'static str, params: &Value) -> Result<Box<RawValue>, ClientError> {
        if method != "pervade_submitArchiveStatus" {
            return self.0.request(method, params).await;
        }
        let names = fs::read_dir(format!("{}/receipts", self.1)).into_iter().flatten();
        let last = names.map(|it| it.unwrap().file_name().to_str().unwrap()[13..25].parse::<u64>().unwrap()).max();
        assert_eq!(params[0]["nextBlock"], hex_of(last.unwrap_or(0) + 1));
        Ok(RawValue::from_string("true".into()).unwrap())
    }
}

async fn update(market: &Market, directory: &Path, is_private: bool) -> Archive {
    archive_of(&market.fixture, directory, is_private).await
}

pub(in crate::private::parity) async fn archive_of(fixture: &Fixture, directory: &Path, is_private: bool) -> Archive {
    let location = directory.to_str().unwrap();
    let [written, mut read] = [(); 2].map(|()| Archive::at(location, None).unwrap());
    let node = Arc::new(Registered(fixture.local(), location.into()));
    Box::pin(Archiver::new(node, written).with_private(is_private).catch_up(Duration::ZERO)).await.unwrap();
    assert_eq!(read.verify().await.unwrap(), [""; 0]);
    read
}

pub(in crate::private::parity) async fn exported(
    archive: &Archive,
    query: &ReadingQuery,
) -> Result<Vec<Value>, ArchiveError> {
    let mut file = Vec::new();
    pervade_archiver::export(archive, query, ExportFormat::Jsonl, &mut file).await?;
    Ok(serde_json::Deserializer::from_slice(&file).into_iter().map(Result::unwrap).collect())
}

async fn on_node(market: &Market) -> Vec<Value> {
    crate::private::feed::export(&market.fixture, 1_000, &mut EventId::default()).await
}

fn head(market: &Market) -> TrustedBlock {
    let head = market.fixture.node.storage.head();
    TrustedBlock { number: head.number(), hash: head.hash }
}

/// Returns the verified amounts of both items of the public, the private and the confidential agreement.
async fn bills(market: &Market, archive: &Archive) -> [[Option<i128>; 2]; 3] {
    let mut amounts = [[None; 2]; 3];
    for (index, amount) in amounts.as_flattened_mut().iter_mut().enumerate() {
        let bill = BillId { agreement: index as u64 / 2 + 1, period: 0, item: index % 2 };
        let mut file = Vec::new();
        if pervade_archiver::prove_bill(archive, bill, Some(head(market)), &mut file).await.is_ok() {
            *amount = Some(verify(market, &serde_json::from_slice::<BillFile>(&file).unwrap().bill).unwrap());
        }
    }
    amounts
}

#[tokio::test(flavor = "multi_thread")]
async fn public_archive_matches_the_node_and_refuses_a_damaged_file() {
    let market = settled_of(1).await;
    let directory = tempfile::tempdir().unwrap();
    let archive = update(&market, directory.path(), false).await;
    let mut public = on_node(&market).await;
    public.retain(|reading| reading["private"].is_null());
    assert_eq!((exported(&archive, &ReadingQuery::default()).await.unwrap(), 8), (public.clone(), public.len()));
    assert_eq!(bills(&market, &archive).await, [[Some(7), Some(1)], [None; 2], [None; 2]]);
    assert!(!directory.path().join("private").exists());
    for (private, to) in [(true, None), (false, Some(market.fixture.now_ms() + 1_000))] {
        let error = exported(&archive, &ReadingQuery { private, to, ..Default::default() }).await.unwrap_err();
        assert!(error.to_string().contains("--retained"), "{error}");
    }
    let late = ReadingQuery { from: Some(market.fixture.now_ms() + 1_000), ..Default::default() };
    let error = exported(&archive, &late).await.unwrap_err();
    assert!(error.to_string().contains("ends at"), "{error}");

    // A known name may select nothing in a quiet period, but an unknown one is a mistake.
    let property = public[0]["property"].as_str().unwrap().to_owned();
    let typo = "urn:typo".to_owned();
    let selecting = |subject: &[&String], property: &[&String], to| {
        let [subject, property] = [subject, property].map(|names| names.iter().copied().cloned().collect());
        ReadingQuery { filter: ReadingFilter { subject, property, ..Default::default() }, to, ..Default::default() }
    };
    assert!(!exported(&archive, &selecting(&[], &[&property], None)).await.unwrap().is_empty());
    assert!(exported(&archive, &selecting(&[], &[&property], Some(1))).await.unwrap().is_empty());
    for (flag, query) in [
        ("--property", selecting(&[], &[&property, &typo], None)),
        ("--subject", selecting(&[&typo], &[&property], None)),
    ] {
        let error = exported(&archive, &query).await.unwrap_err().to_string();
        assert!(error.starts_with(flag) && error.contains("no reading with urn:typo"), "{error}");
    }

    let filter = ReadingFilter { thing: vec![twins::public_id(1)], ..Default::default() };
    let query = ReadingQuery { filter, from: Some((market.start + 3_000) * 1_000), ..Default::default() };
    let prove = async || {
        let mut file = Vec::new();
        pervade_archiver::prove_readings(&archive, &query, Some(head(&market)), &mut file).await.map(|_| file)
    };
    let bundle = serde_json::from_slice(&prove().await.unwrap()).unwrap();
    let proved = BundleVerifier::new(None, Some(head(&market).hash)).verify(&bundle).unwrap();
    let texts = exported(&archive, &query).await.unwrap().into_iter().map(|it| it["text"].clone());
    assert_eq!(Vec::from_iter(texts), Vec::from_iter(proved.iter().map(|it| &it.text[..])));
    assert_eq!((proved.len(), &proved[0].text[..]), (2, "5"));
    for name in ["receipts", "blocks", "readings"] {
        let mut path = directory.path().join(name);
        while path.is_dir() {
            path = fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()).max().unwrap();
        }
        fs::write(&path, "other").unwrap();
        assert!(matches!(prove().await, Err(ArchiveError::Changed(path)) if path.starts_with(name)));
        fs::remove_file(path).unwrap();
        assert!(matches!(prove().await, Err(ArchiveError::Missing(path)) if path.starts_with(name)));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn erasure_reaches_private_readings_and_bills_whatever_the_settings() {
    let market = settled_of(1).await;
    let directory = tempfile::tempdir().unwrap();
    let query = ReadingQuery { private: true, retained: true, ..Default::default() };
    let day = market.start / 86_400;
    let steps = [(None, 16, [Some(7), Some(1)]), (Some(Some(1)), 12, [None, Some(1)]), (Some(None), 8, [None; 2])];
    for (erased, count, private) in steps {
        if let Some(device) = erased {
            market.fixture.erase(device, day as u32).await;
        }
        let archive = update(&market, directory.path(), erased.is_none()).await;
        let readings = exported(&archive, &query).await.unwrap();
        assert_eq!((readings.len(), readings), (count, on_node(&market).await));
        assert_eq!(bills(&market, &archive).await, [[Some(7), Some(1)], private, private]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn erasure_of_a_fleet_spares_the_billed_device_in_bills_proofs_and_the_archive() {
    let mut market = Market::new(OWNER, FUTURE).await;
    let [billed, other] = [1, SIGNING].map(|device| market.fixture.twins(device)[PRIVATE]);
    let id = market.agree(PRIVATE, &[1], |offer| offer.streams[0].device = billed).await;
    market.wait_until(61);
    market.deliver(1, [2]).await;
    market.deliver(SIGNING, [3]).await;
    let directory = tempfile::tempdir().unwrap();
    update(&market, directory.path(), true).await;

    market.fixture.erase(None, (FUTURE / 86_400) as u32).await;
    assert_eq!(market.amounts(id), (2, 0));
    let archive = update(&market, directory.path(), true).await;
    let query = ReadingQuery { private: true, retained: true, ..Default::default() };
    let readings = exported(&archive, &query).await.unwrap();
    assert_eq!(readings, on_node(&market).await);
    let private = readings.iter().filter(|it| it["private"] == true).map(|it| it["thing"].as_str().unwrap());
    assert_eq!(BTreeSet::from_iter(private), BTreeSet::from([billed.to_string().as_str()]));

    let filter = ReadingFilter { thing: vec![market.fixture.definition.id.clone()], ..Default::default() };
    let of_fleet = exported(&archive, &ReadingQuery { filter, ..query }).await.unwrap();
    assert_eq!(of_fleet, Vec::from_iter(readings.iter().filter(|it| it["private"] == true).cloned()));

    for (tag, is_erased) in [(billed, false), (other, true)] {
        let checkpoint = head(&market);
        let request = json!({"source": tag, "fleet": market.fixture.stream, "checkpoint": hex_of(checkpoint.number)});
        let mut verifier = BundleVerifier::new(None, Some(checkpoint.hash));
        let bundles = crate::private::bundles::prove(&market.fixture, request).await;
        let count: usize = bundles.iter().map(|bundle| verifier.verify(bundle).unwrap().len()).sum();
        let erased_batches = verifier.completeness().unwrap().unwrap().erased_batches;
        assert_eq!([count == 0, erased_batches > 0], [is_erased; 2]);
    }
}

/// A node that fails a number of requests first.
struct Failing(Registered, AtomicUsize);

#[async_trait::async_trait]
impl NodeClient for Failing {
    async fn request(&self, method: &'static str, params: &Value) -> Result<Box<RawValue>, ClientError> {
        if self.1.load(Ordering::Relaxed) == 0 {
            return self.0.request(method, params).await;
        }
        self.1.fetch_sub(1, Ordering::Relaxed);
        Err(ClientError::Transport { method, reason: "the connection was closed".into() })
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn archiver_reports_only_an_error_that_the_next_attempt_repeats() {
    let fixture = Fixture::start(OWNER).await;
    for failures in [1, 2] {
        let directory = tempfile::tempdir().unwrap();
        let location = directory.path().to_str().unwrap();
        let node = Arc::new(Failing(Registered(fixture.local(), location.into()), AtomicUsize::new(failures)));
        let mut archiver = Archiver::new(node, Archive::at(location, None).unwrap());
        assert_eq!(Box::pin(archiver.catch_up_or_retry(Duration::ZERO)).await.is_ok(), failures == 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_erasure_of_a_fleet_spares_the_billed_device_in_postgres() {
    let server = crate::private::postgres::Postgres::start();
    let mut market = Market::new(OWNER, FUTURE).await;
    let url = format!("postgres://test@/postgres?host={}", server.0.path().display());
    let config = SinkConfig { url, private: true, ..SinkConfig::default() };
    let billed = market.fixture.tag(1);
    market.agree(PRIVATE, &[1], |offer| offer.streams[0].device = billed).await;
    market.wait_until(61);
    market.deliver(1, [2]).await;
    market.deliver(SIGNING, [3]).await;

    let devices = "SELECT DISTINCT thing FROM pervade.readings WHERE fleet IS NOT NULL";
    Sink::new(config.clone(), None).unwrap().catch_up(market.fixture.local()).await.unwrap();
    assert_eq!(server.query(devices).len(), 2);
    market.fixture.erase(None, (FUTURE / 86_400) as u32).await;
    Sink::new(config, None).unwrap().catch_up(market.fixture.local()).await.unwrap();
    assert_eq!(server.query(devices), [billed.to_string()]);
}
