//! Tests of the journal.
mod entries;
mod format;
mod log;
mod private;

use super::{
    feeds::LATEST_VALUES_MAX,
    test_utils::{ACCOUNT, ALL, CrashingDisk, Disk, open},
    *,
};
use alloy_primitives::hex;
use futures_util::FutureExt;
use pervade_bindings::noted_time_ms;
use pervade_private_store::DeviceMessage;
use rand::{Rng, SeedableRng, rngs::StdRng};
use std::{
    collections::BTreeSet,
    sync::atomic::{AtomicU64, Ordering},
};

/// Returns the append of the message `index`, which stores its index in `acknowledged` once it is durable.
fn numbered(index: u64, acknowledged: &Arc<AtomicU64>) -> Append {
    let thing = B256::with_last_byte(index as u8 % 3);
    let acknowledged = acknowledged.clone();
    let entry = JournaledMessage {
        thing,
        arrived_at_ms: index,
        payload: vec![7; index as usize % 700].into(),
        ..JournaledMessage::default()
    };
    let state = FeedState {
        next_receipt: index,
        first_receipt: index.saturating_sub(10),
        arrived_at_ms: u64::MAX,
        ..FeedState::default()
    };
    let feed = FeedUpdate {
        id: FeedId::default(),
        state,
        receipt: Some(Receipt { id: index, digest: 0 }),
        latest: None,
        counter: None,
    };
    let on_synced = Box::new(move || assert_eq!(acknowledged.swap(index, Ordering::SeqCst), index - 1));
    Append { parts: Vec::new(), entry: Some(entry), feed: Some(feed), on_synced }
}

async fn until(condition: impl Fn() -> bool) {
    while !condition() {
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn long_matches_model_despite_crashes_and_failed_or_torn_writes() {
    let seed = rand::random();
    println!("seed {seed}");
    let mut rng = StdRng::seed_from_u64(seed);
    let disk = Disk::new(seed);
    let acknowledged = Arc::<AtomicU64>::default();
    let mut journal = open(&disk, u64::MAX);
    let mut model = BTreeSet::new();
    let mut sent = 0;
    for _ in 0..120 {
        let has_checkpoint = rng.random_bool(0.4);
        let operations = if has_checkpoint { 40 } else { 3 };
        disk.0.lock().fails_in = rng.random_bool(0.7).then(|| rng.random_range(0..operations));
        for _ in 0..rng.random_range(0..20) {
            sent += 1;
            model.insert(sent);
            journal.append(Tenant::Anyone, numbered(sent, &acknowledged)).await;
            if rng.random_bool(0.05) {
                journal.hurry();
            }
        }
        let durable = acknowledged.load(Ordering::SeqCst);
        let removed: Vec<u64> = model.range(..=durable).copied().filter(|_| rng.random_bool(0.3)).collect();
        let is_removed = journal.remove(removed.clone()).await.is_ok();
        if has_checkpoint {
            journal.checkpoint().await;
        }
        if rng.random_bool(0.4) {
            if rng.random() {
                until(|| disk.0.lock().fails_in.is_none() || acknowledged.load(Ordering::SeqCst) == sent).await;
            }
            disk.0.lock().is_broken = true;
            drop(journal);
            {
                let mut disk = disk.0.lock();
                disk.is_broken = false;
                disk.fails_in = None;
            }
            journal = open(&disk, u64::MAX);
            // Messages that were not acknowledged may be lost, but only at the end. Their source sends them again.
            sent = journal.last_number();
            assert!(sent >= acknowledged.swap(sent, Ordering::SeqCst), "an acknowledged message was lost");
            model.retain(|index| *index <= sent);
        }
        journal.flush().await;
        disk.0.lock().fails_in = None;
        let entries = journal.all().await;
        if is_removed || entries.iter().all(|entry| !removed.contains(&entry.number)) {
            model.retain(|index| !removed.contains(index));
        }
        assert!(entries.iter().map(|entry| entry.number).eq(model.iter().copied()));
        assert!(entries.iter().all(|entry| entry.arrived_at_ms == entry.number), "a message was stored twice");
        assert_eq!(acknowledged.load(Ordering::SeqCst), sent);
        let bytes = entries.iter().map(JournaledMessage::charged_bytes).sum();
        let summary = journal.summary();
        let backlog = summary.backlogs.get(&Tenant::Anyone).copied().unwrap_or_default();
        assert_eq!(
            (backlog, summary.oldest_ms),
            (Backlog { entries: model.len() as u64, bytes }, model.first().copied())
        );
        let read = move |transaction: &mut Transaction<'_>| {
            assert_eq!(transaction.of_source(EntryKind::Unsigned, B256::ZERO, ALL)?, entries);
            transaction.receipts(FeedId::default())
        };
        let receipts = journal.transact(read).await.unwrap();
        assert!(receipts.iter().map(|receipt| receipt.id).eq(sent.saturating_sub(10) + 1..=sent));
    }
}

#[tokio::test]
async fn acknowledges_nothing_while_disk_is_broken_or_full_and_then_recovers() {
    let disk = Disk::new(0);
    let acknowledged = Arc::<AtomicU64>::default();
    let journal = open(&disk, u64::MAX);
    journal.append(Tenant::Anyone, numbered(1, &acknowledged)).await;
    journal.flush().await;
    {
        let mut disk = disk.0.lock();
        disk.is_broken = true;
        disk.is_full = true;
    }
    journal.append(Tenant::Anyone, numbered(2, &acknowledged)).await;
    until(|| journal.summary().failure.is_some()).await;
    disk.0.lock().is_broken = false;
    journal.remove(vec![1]).await.expect("a full disk does not keep entries from leaving");
    assert_eq!((acknowledged.load(Ordering::SeqCst), journal.last_number()), (1, 1));
    disk.0.lock().is_full = false;
    assert_eq!(journal.all().await.iter().map(|entry| entry.arrived_at_ms).collect::<Vec<_>>(), [2]);
    assert_eq!((acknowledged.load(Ordering::SeqCst), journal.summary().failure), (2, None));
}

#[tokio::test]
async fn full_tenant_waits_for_space_without_blocking_others() {
    let greedy = Tenant::Account(ACCOUNT);
    let other = Tenant::Anyone;
    let entry = |tenant| JournaledMessage { tenant, ..JournaledMessage::default() };
    let bytes = entry(greedy).charged_bytes();
    let journal = open(&Disk::new(0), 2 * 3 * bytes);
    journal.set_tenants(2);
    for _ in 0..3 {
        assert!(!journal.is_full(greedy));
        journal.push(entry(greedy)).await;
    }
    let mut waiting = Box::pin(journal.push(entry(greedy)));
    assert!((&mut waiting).now_or_never().is_none() && journal.is_full(greedy));
    assert_eq!(journal.push(entry(other)).await, 4);
    assert!((&mut waiting).now_or_never().is_none());
    journal.remove(vec![1]).await.unwrap();
    assert_eq!(waiting.await, 5);
}

#[tokio::test]
async fn full_share_takes_one_batch_of_each_subscription_with_a_quorum() {
    let entry = |feed| JournaledMessage { feed, ..JournaledMessage::default() };
    let append = |feed| Append { parts: Vec::new(), entry: Some(entry(feed)), feed: None, on_synced: Box::new(|| {}) };
    let disk = Disk::new(0);
    let share = 3 * SPARE_ENTRIES;
    let reopen = || open(&disk, share * entry(1).charged_bytes());
    let fill = async |journal: &Journal, feed| {
        let mut total = 0;
        // A message counts twice while it is being committed, so only an idle journal is known to be full.
        loop {
            let appended = || journal.append_for_quorum(Tenant::Anyone, append(feed)).now_or_never();
            match std::iter::from_fn(appended).count() as u64 {
                0 => return total,
                count => total += count,
            }
            journal.flush().await;
        }
    };
    let journal = reopen();
    assert_eq!(fill(&journal, 1).await, share);
    assert!(journal.append(Tenant::Anyone, append(2)).now_or_never().is_none());
    assert_eq!(fill(&journal, 2).await, SPARE_ENTRIES);

    drop(journal);
    let journal = reopen();
    assert_eq!(fill(&journal, 2).await, 0);
    journal.remove(vec![share + 1]).await.unwrap();
    assert_eq!((fill(&journal, 1).await, fill(&journal, 2).await), (0, 1));
    // The spare space ends at half of the share.
    assert_eq!(fill(&journal, 3).await, SPARE_ENTRIES / 2);
}

#[tokio::test]
async fn queue_of_failing_journal_is_bounded() {
    let disk = Disk::new(0);
    let journal = open(&disk, u64::MAX);
    disk.0.lock().is_broken = true;
    let append = || {
        journal
            .append(Tenant::Anyone, Append { parts: Vec::new(), entry: None, feed: None, on_synced: Box::new(|| {}) })
    };
    let queued = (0..).take_while(|_| append().now_or_never().is_some()).count();
    assert_eq!(queued as u64, QUEUED_BYTES_MAX / EMPTY_APPEND_BYTES);
}

#[tokio::test]
async fn messages_that_arrive_together_share_a_sync() {
    let disk = Disk::new(0);
    let acknowledged = Arc::<AtomicU64>::default();
    let journal = open(&disk, u64::MAX);
    for index in 1..=2_000 {
        journal.append(Tenant::Anyone, numbered(index, &acknowledged)).await;
    }
    journal.flush().await;
    assert!(disk.0.lock().syncs < 100);
}

#[tokio::test]
async fn failed_transaction_changes_nothing() {
    let journal = Journal::in_memory();
    let number = journal.push(JournaledMessage::default()).await;
    let work = move |transaction: &mut Transaction<'_>| {
        transaction.remove(number)?;
        transaction.put(Table("cursors"), b"a", b"1")?;
        Err::<(), _>(JournalError::Corrupt("test"))
    };
    assert!(journal.transact(work).await.is_err());
    assert_eq!(journal.transact(|transaction| transaction.get(Table("cursors"), b"a")).await, Ok(None));
    assert_eq!((journal.all().await.len(), journal.summary().failure), (1, None));
}

#[tokio::test]
async fn directory_belongs_to_one_process_chain_and_format() {
    let directory = tempfile::tempdir().unwrap();
    let open = |account| Journal::open(&directory.path().join("new"), 1, account);
    let journal = open(ACCOUNT).unwrap();
    assert!(matches!(open(ACCOUNT), Err(JournalError::Locked(_))));
    journal.bind(B256::repeat_byte(1)).await.unwrap();
    let tomorrow = journal.now_ms() / 1_000 + 86_400;
    journal.see_block(tomorrow);
    journal.push(JournaledMessage::default()).await;
    drop(journal);
    assert_eq!(open(Address::ZERO).unwrap().accounts(), [ACCOUNT, Address::ZERO]);
    let journal = open(ACCOUNT).unwrap();
    assert!(matches!(journal.bind(B256::ZERO).await, Err(JournalError::Mismatch { field: "genesis", .. })));
    assert!(journal.now_ms() >= tomorrow * 1_000, "the clock ran backward");
    assert_eq!(journal.push(JournaledMessage::default()).await, 2);
    let next = u64::from(FORMAT.newest()) + 1;
    journal.transact(move |transaction| transaction.put(Table::META, b"version", &next.to_be_bytes())).await.unwrap();
    journal.checkpoint().await;
    drop(journal);
    assert!(open(ACCOUNT).err().unwrap().to_string().contains(&format!("has format {next}, but")));
}

#[tokio::test]
async fn flags_retained_messages_of_topics_beyond_the_limit() {
    let journal = Journal::in_memory();
    for topic in (0..=LATEST_VALUES_MAX).chain([0]) {
        let latest = Some(LatestValue { topic, digest: 0, repetition: Repetition::Retained });
        let feed = Some(FeedUpdate {
            id: FeedId::default(),
            state: FeedState::default(),
            receipt: None,
            latest,
            counter: None,
        });
        journal
            .append(
                Tenant::Anyone,
                Append {
                    parts: Vec::new(),
                    entry: Some(JournaledMessage::default()),
                    feed,
                    on_synced: Box::new(|| {}),
                },
            )
            .await;
    }
    let flags = journal.all().await.into_iter().map(|entry| entry.is_possible_duplicate);
    assert!(flags.eq((0..=LATEST_VALUES_MAX).map(|topic| topic == LATEST_VALUES_MAX)));
}

#[tokio::test]
async fn format_is_stable() {
    let entry = JournaledMessage {
        number: 1,
        kind: EntryKind::Signed,
        tenant: Tenant::Account(Address::repeat_byte(0x11)),
        owner: Address::repeat_byte(0x22),
        source: B256::repeat_byte(0x33),
        feed: 4,
        thing: B256::repeat_byte(0x55),
        device: Some(FleetDevice { id: "d".to_owned(), variables: vec![("n".to_owned(), "v".to_owned())] }.into()),
        mapping: B256::repeat_byte(0x66),
        payload: b"on".into(),
        signature: Default::default(),
        arrived_at_ms: 8,
        earliest_ms: 7,
        is_retained: true,
        is_possible_duplicate: true,
        is_backlog: false,
        is_unique: true,
        is_exclusive: true,
    };
    let [tenant, owner] = ["11", "22"].map(|byte| byte.repeat(20));
    let [source, thing, mapping] = ["33", "55", "66"].map(|byte| byte.repeat(32));
    let golden = format!(
        "08011214{tenant}1a14{owner}2220{source}2a20{thing}3201643a016e3a01764220{mapping}4a026f6e\
         5108000000000000005907000000000000006001680175040000007801800101"
    );
    assert_eq!((FORMAT.newest(), hex::encode(entry.encode())), (3, golden));
    let state = FeedState {
        endpoint: 1,
        first_receipt: 2,
        next_receipt: 3,
        reuses_ids: true,
        offset: Some(5),
        arrived_at_ms: 6,
        complete_until_ms: 7,
        ..FeedState::default()
    };
    let latest = Some(LatestValue { topic: 10, digest: 11, repetition: Repetition::New });
    let counter = Some(pervade_bindings::TelegramCounter { meter: 12, value: 13, digest: 14 });
    let feed = Some(FeedUpdate {
        id: FeedId([0xff; 16]),
        state,
        receipt: Some(Receipt { id: 8, digest: 9 }),
        latest,
        counter,
    });
    let journal = Journal::in_memory();
    journal
        .append(
            entry.tenant,
            Append { parts: Vec::new(), entry: Some(entry.clone()), feed, on_synced: Box::new(|| {}) },
        )
        .await;
    assert_eq!(journal.all().await, [entry]);
    let dump = |transaction: &mut Transaction<'_>| {
        let mut lines = Vec::new();
        for table in ["feeds", "receipts", "latest", "telegram_counters", "usage"] {
            let rows = transaction.rows(Table(table), &[], None, 2)?;
            lines.extend(rows.iter().map(|row| format!("{} {}", hex::encode(&row.key), hex::encode(&row.value))));
        }
        Ok(lines)
    };
    let feed = "ff".repeat(16);
    let golden = [
        format!("{feed} 090100000000000000100218032001280530063807"),
        format!("{feed}0000000000000003 00000000000000080000000000000009"),
        format!("{feed}000000000000000a 000000000000000b"),
        format!("{feed}000000000000000c 0000000d000000000000000e"),
        format!("{tenant} 00000000000000010000000000000121"),
    ];
    assert_eq!(journal.transact(dump).await.unwrap(), golden);
}

#[tokio::test]
async fn entries_that_are_set_aside_survive_a_power_loss_until_they_are_released() {
    let disk = CrashingDisk::new(0);
    let journal = disk.restart(None);
    let number = journal.push(JournaledMessage { payload: vec![7].into(), ..JournaledMessage::default() }).await;
    let remove = move |transaction: &mut Transaction<'_>| {
        let removed = transaction.remove(number)?;
        transaction.set_aside(removed.as_slice())
    };
    let held = journal.transact(remove).await.unwrap();
    assert_eq!((held[0].number, &held[0].payload[..]), (number, &[7][..]));
    let journal = disk.restart(Some(journal));
    assert_eq!(journal.transact(remove).await.unwrap(), held);
    journal.transact(move |transaction| transaction.release(&held)).await.unwrap();
    assert_eq!(disk.restart(Some(journal)).transact(remove).await.unwrap(), []);
}

#[test]
fn time_for_certificates_follows_the_journals_clock() {
    let journal = Journal::in_memory();
    journal.see_block(journal.now_ms().max(noted_time_ms()) / 1_000 + 86_400);
    assert!(journal.now_ms() <= noted_time_ms());
}

/// Returns the file that a result names as damaged.
fn damaged_file<T>(result: Result<T, JournalError>) -> Option<&'static str> {
    match result {
        Ok(_) => None,
        Err(JournalError::Damaged { file, .. }) => Some(file),
        Err(other) => panic!("{other}"),
    }
}
