//! Tests that entries behave the same whether they are in memory or in the database.
use super::*;
use crate::{
    checkpoint::definition,
    entry::EntryRecord,
    log::PAGE_BYTES,
    medium::Medium,
    recent::{RecentEntries, Selection},
    writer::{BACKLOG_ENTRIES_MIN, CHECKPOINT_BYTES, LOG_BYTES_MAX},
};
use prost::Message;
use redb::{ReadableDatabase, ReadableTable};

/// Returns an entry whose fields have their usual value about half of the time.
fn random_entry(rng: &mut StdRng) -> JournaledMessage {
    let [source, thing, mapping] = [(); 3].map(|()| B256::with_last_byte(rng.random_range(0..3)));
    let [account, owner] = [(); 2].map(|()| Address::with_last_byte(rng.random_range(0..2)));
    let [arrived_at_ms, earliest_ms] = [(); 2].map(|()| rng.random::<u64>() * rng.random_range(0..2));
    let [id, name, value] = [(); 3].map(|()| "é".repeat(rng.random_range(0..3)));
    let device = FleetDevice { id, variables: vec![(name, value); rng.random_range(0..3)] };
    JournaledMessage {
        kind: if rng.random() { EntryKind::Signed } else { EntryKind::Unsigned },
        tenant: if rng.random() { Tenant::Account(account) } else { Tenant::Anyone },
        owner,
        source,
        feed: rng.random::<u32>() * rng.random_range(0..2),
        thing,
        device: rng.random::<bool>().then(|| device.into()),
        mapping,
        // A length takes a second byte from 128 on.
        payload: vec![7; [0, 1, 127, 128, 300][rng.random_range(0..5)]].into(),
        arrived_at_ms,
        earliest_ms,
        is_retained: rng.random(),
        is_possible_duplicate: rng.random(),
        is_unique: rng.random(),
        is_exclusive: rng.random(),
        ..JournaledMessage::default()
    }
}

fn seeded() -> (u64, StdRng) {
    let seed = rand::random();
    println!("seed {seed}");
    (seed, StdRng::seed_from_u64(seed))
}

async fn commit(journal: &Journal, entries: impl IntoIterator<Item = JournaledMessage>) {
    let append = |entry| Append { entry: Some(entry), parts: Vec::new(), feed: None, on_synced: Box::new(|| {}) };
    journal.commit(entries.into_iter().map(append).collect()).await;
}

/// Returns the rows of a table in the database of a closed journal, in hex.
fn stored_rows(disk: &Disk, table: Table) -> Vec<String> {
    let database = disk.clone().open().unwrap();
    let Ok(table) = database.begin_read().unwrap().open_table(definition(table.0)) else { return Vec::new() };
    let rows = table.iter().unwrap().map(Result::unwrap);
    rows.map(|(key, value)| format!("{} {}", hex::encode(key.value()), hex::encode(value.value()))).collect()
}

#[test]
fn encoding_is_that_of_protocol_buffers() {
    let (_, mut rng) = seeded();
    for _ in 0..2_000 {
        let entry = random_entry(&mut rng);
        let encoded = entry.encode();
        assert_eq!(EntryRecord::decode(encoded.as_slice()).unwrap().encode_to_vec(), encoded);
        assert_eq!(entry.encoded_len(), encoded.len());
        assert_eq!(JournaledMessage::decode(0, &encoded), Ok(entry));
    }
}

#[tokio::test]
async fn pages_match_a_map_across_interrupted_checkpoints_and_power_losses() {
    let (seed, mut rng) = seeded();
    let disk = CrashingDisk::new(seed);
    let mut journal = disk.restart(None);
    let mut model = BTreeMap::new();
    for _ in 0..60 {
        let numbers = (journal.last_number() + 1..).take(rng.random_range(0..150));
        let entries = Vec::from_iter(numbers.map(|number| JournaledMessage { number, ..random_entry(&mut rng) }));
        model.extend(entries.iter().map(|entry| (entry.number, entry.clone())));
        commit(&journal, entries).await;

        let share = [0.0, 0.3, 0.9, 1.0][rng.random_range(0..4)];
        let leaving = Vec::from_iter(model.extract_if(.., |_, _| rng.random_bool(share)));
        let remove = |transaction: &mut Transaction<'_>| {
            for (number, entry) in leaving {
                assert_eq!(transaction.entry(number)?.as_ref(), Some(&entry));
                assert_eq!([transaction.remove(number)?, transaction.remove(number)?], [Some(entry), None]);
            }
            Ok(())
        };
        journal.transact(remove).await.unwrap();

        if rng.random_bool(0.4) {
            disk.fail_in(rng.random_bool(0.6).then(|| rng.random_range(0..80)));
            journal.checkpoint().await;
            disk.fail_in(None);
        }
        if rng.random_bool(0.2) {
            journal = disk.restart(Some(journal));
        }

        for _ in 0..6 {
            let after = rng.random_range(journal.last_number().saturating_sub(300)..=journal.last_number());
            let page = Page { after, limit: [0, 1, 20, usize::MAX][rng.random_range(0..4)] };
            let JournaledMessage { kind, source, thing, .. } = random_entry(&mut rng);
            let expected = |is_selected: &dyn Fn(&JournaledMessage) -> bool| {
                let later = model.range(after + 1..).map(|(_, entry)| entry.clone());
                Vec::from_iter(later.filter(is_selected).take(page.limit))
            };
            let expected = [
                expected(&|_| true),
                expected(&|entry| entry.kind == kind && entry.source == source),
                expected(&|entry| entry.kind == EntryKind::Unsigned && entry.thing == thing),
            ];
            let read = move |it: &mut Transaction<'_>| {
                Ok([it.entries(page)?, it.of_source(kind, source, page)?, it.of_thing(thing, page)?])
            };
            assert_eq!(journal.transact(read).await.unwrap(), expected);
        }
        let bytes = journal.summary().backlogs.values().map(|backlog| backlog.bytes).sum::<u64>();
        assert_eq!(bytes, model.values().map(JournaledMessage::charged_bytes).sum::<u64>());
    }
}

#[tokio::test]
async fn checkpoint_writes_the_rows_of_release_0_4_0() {
    let disk = Disk::new(0);
    let journal = open(&disk, u64::MAX);
    let entry = |kind| JournaledMessage {
        kind,
        source: B256::repeat_byte(0x33),
        thing: B256::repeat_byte(0x55),
        ..JournaledMessage::default()
    };
    let entries = [EntryKind::Unsigned, EntryKind::Signed].map(entry);
    commit(&journal, entries.clone()).await;
    journal.checkpoint().await;
    drop(journal);

    let [source, thing] = ["33", "55"].map(|byte| byte.repeat(32));
    let [first, second] = ["0000000000000001", "0000000000000002"];
    let [unsigned, signed] = entries.map(|entry| hex::encode(entry.encode()));
    assert_eq!(stored_rows(&disk, Table("messages")), [format!("{first} {unsigned}"), format!("{second} {signed}")]);
    assert_eq!(stored_rows(&disk, Table("by_source")), [format!("00{source}{first} "), format!("01{source}{second} ")]);
    assert_eq!(stored_rows(&disk, Table("by_thing")), [format!("{thing}{first} ")]);
}

#[tokio::test]
async fn database_has_the_rows_of_exactly_the_remaining_entries_after_each_checkpoint() {
    let (seed, mut rng) = seeded();
    let disk = Disk::new(seed);
    let mut model = BTreeMap::new();
    // Nothing is searched by thing, so the rows of that index stay until the checkpoint.
    for share in [0.0, 0.3, 0.95, 1.0, 0.5, 1.0] {
        let journal = open(&disk, u64::MAX);
        let leaving = Vec::from_iter(model.extract_if(.., |_, _| rng.random_bool(share)).map(|(number, _)| number));
        let numbers = (journal.last_number() + 1..).take(200);
        let entries = Vec::from_iter(numbers.map(|number| JournaledMessage { number, ..random_entry(&mut rng) }));
        model.extend(entries.iter().map(|entry| (entry.number, entry.clone())));
        commit(&journal, entries).await;
        journal.remove(leaving).await.unwrap();
        journal.checkpoint().await;
        drop(journal);

        let mut expected = [(); 3].map(|()| BTreeSet::new());
        for (number, entry) in &model {
            expected[0].insert(format!("{number:016x} {}", hex::encode(entry.encode())));
            expected[1].insert(format!("{:02x}{:x}{number:016x} ", entry.kind as u8, entry.source));
            if entry.kind == EntryKind::Unsigned {
                expected[2].insert(format!("{:x}{number:016x} ", entry.thing));
            }
        }
        let stored = [Table::MESSAGES, Table::BY_SOURCE, Table::BY_THING].map(|table| stored_rows(&disk, table));
        assert_eq!(stored, expected.map(Vec::from_iter));
    }
}

#[tokio::test]
async fn checkpoint_waits_for_a_backlog_until_the_log_is_at_its_limit() {
    for (entries, has_reserve, log_bytes) in [
        (BACKLOG_ENTRIES_MIN - 1, true, CHECKPOINT_BYTES),
        (BACKLOG_ENTRIES_MIN, true, LOG_BYTES_MAX),
        (BACKLOG_ENTRIES_MIN, false, CHECKPOINT_BYTES),
    ] {
        let disk = Disk::new(0);
        let journal = open(&disk, u64::MAX);
        // Only an append takes the reserve.
        if has_reserve {
            journal.flush().await;
        }
        commit(&journal, vec![JournaledMessage::default(); entries]).await;
        for _ in 0..LOG_BYTES_MAX / PAGE_BYTES {
            journal.transact(|transaction| transaction.put(Table("t"), &[], &[])).await.unwrap();
        }
        drop(journal);
        assert_eq!(disk.0.lock().log.len(), log_bytes);
        assert_eq!(stored_rows(&disk, Table::MESSAGES).len(), entries);
    }
}

#[test]
fn memory_is_counted_until_the_last_entry_of_a_run_leaves() {
    let (_, mut rng) = seeded();
    let mut recent = RecentEntries::default();
    for number in 1..=200 {
        recent.insert(JournaledMessage { number, ..random_entry(&mut rng) });
    }
    recent.scan(Selection::Thing(B256::ZERO), 0, |_| false);
    for number in 1..=200 {
        assert!(recent.bytes() >= recent.count() * size_of::<JournaledMessage>() && recent.remove(number).is_some());
    }
    assert_eq!((recent.count(), recent.bytes()), (0, 0));
}
