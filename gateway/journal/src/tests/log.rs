//! Tests of the log and of checkpoints.
use super::*;
use crate::log::{Change, Log, PAGE_BYTES};

const TABLE: Table = Table("t");

type Model = BTreeMap<Vec<u8>, Vec<u8>>;

async fn contents(journal: &Journal) -> Model {
    let rows = journal.transact(|transaction| transaction.rows(TABLE, &[], None, usize::MAX)).await.unwrap();
    rows.into_iter().map(|row| (row.key, row.value)).collect()
}

#[tokio::test]
async fn table_matches_a_map_and_a_power_loss_undoes_only_the_last_deferred_transactions() {
    let seed = rand::random();
    println!("seed {seed}");
    let mut rng = StdRng::seed_from_u64(seed);
    let disk = CrashingDisk::new(seed);
    // `possible` has the states since the last durable one.
    let mut journal = disk.restart(None);
    let mut model = Model::new();
    let mut possible = vec![Model::new()];
    for _ in 0..400 {
        let mut next = model.clone();
        let mut random = StdRng::from_rng(&mut rng);
        let is_deferred = rng.random();
        disk.fail_in(rng.random_bool(0.1).then_some(0));
        let work = move |transaction: &mut Transaction<'_>| {
            for _ in 0..random.random_range(1..60) {
                let key = vec![random.random_range(0..10), random.random_range(0..20)];
                let value = random.random::<[u8; 2]>();
                assert_eq!(transaction.get(TABLE, &key)?.as_ref(), next.get(&key));
                let later = next.keys().filter(|other| other[0] == key[0] && **other > key).take(3);
                assert!(transaction.rows(TABLE, &key[..1], Some(&key), 3)?.iter().map(|row| &row.key).eq(later));
                if random.random() {
                    transaction.put(TABLE, &key, &value)?;
                    next.insert(key, value.into());
                } else {
                    transaction.delete(TABLE, &key)?;
                    next.remove(&key);
                }
            }
            assert_eq!(transaction.count(TABLE)?, next.len() as u64);
            transaction.is_deferred = is_deferred;
            Ok(next)
        };
        if let Ok(next) = journal.transact(work).await {
            possible.retain(|_| is_deferred || next == model);
            possible.push(next.clone());
            model = next;
        }
        if rng.random_bool(0.2) {
            disk.fail_in(rng.random_bool(0.5).then(|| rng.random_range(0..20)));
            journal.checkpoint().await;
        }
        disk.fail_in(None);
        assert_eq!(contents(&journal).await, model);
        if rng.random_bool(0.1) {
            journal = disk.restart(Some(journal));
            model = contents(&journal).await;
            assert!(std::mem::replace(&mut possible, vec![model.clone()]).contains(&model));
        }
    }
}

#[tokio::test]
async fn deferred_changes_and_the_log_are_bounded() {
    let disk = CrashingDisk::new(0);
    let journal = disk.restart(None);
    let put = async |bytes: usize, is_deferred: bool| {
        let work = move |transaction: &mut Transaction<'_>| {
            transaction.is_deferred = is_deferred;
            transaction.put(TABLE, &[], &vec![0; bytes])
        };
        disk.take_writes();
        journal.transact(work).await.unwrap();
        disk.take_writes().0
    };
    for (bytes, syncs) in [(writer::DEFERRED_BYTES_MAX, 1), (writer::DEFERRED_BYTES_MAX - 1, 0)] {
        // The change takes seven bytes besides its value.
        assert_eq!(put(bytes - 7, true).await, syncs);
    }
    for _ in 0..=writer::CHECKPOINT_BYTES / PAGE_BYTES {
        put(0, false).await;
    }
    assert_eq!(disk.0.0.lock().log.len(), writer::CHECKPOINT_BYTES);
}

#[tokio::test]
async fn rows_reach_the_database_only_beyond_the_limit_on_memory() {
    let directory = tempfile::tempdir().unwrap();
    let journal = Journal::open(directory.path(), 1, ACCOUNT).unwrap();
    let stored_bytes = || std::fs::metadata(directory.path().join("journal.redb")).unwrap().len() as usize;
    let quarter = writer::CHANGED_BYTES_MAX / 4;
    for key in 1..=4_u8 {
        // Zeros take almost no space in the log.
        journal.transact(move |transaction| transaction.put(TABLE, &[key], &vec![0; quarter])).await.unwrap();
        journal.transact(|_| Ok(())).await.unwrap();
        assert_eq!(stored_bytes() > quarter, key == 4, "{key}");
    }
}

#[tokio::test]
async fn damage_before_the_last_chunk_is_reported() {
    let disk = Disk::new(0);
    open(&disk, u64::MAX).push(JournaledMessage::default()).await;
    disk.0.lock().log[20] ^= 1;
    assert_eq!(Journal::start(Box::new(disk), 1, ACCOUNT).err(), Some(JournalError::Corrupt("log")));
}

#[tokio::test]
async fn check_reads_the_log_of_a_killed_gateway() {
    let [running, killed] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let journal = Journal::open(running.path(), 1, ACCOUNT).unwrap();
    journal.push(JournaledMessage::default()).await;
    for name in ["FORMAT", "journal.redb"] {
        std::fs::copy(running.path().join(name), killed.path().join(name)).unwrap();
    }
    let mut log = std::fs::read(running.path().join("journal.log")).unwrap();
    for expected in [None, Some("journal.log")] {
        std::fs::write(killed.path().join("journal.log"), &log).unwrap();
        assert_eq!(damaged_file(Journal::check(killed.path(), &killed.path().join("scratch"))), expected);
        log[20] ^= 1;
    }
}

#[tokio::test]
async fn truncated_or_missing_file_is_named_but_a_torn_chunk_is_no_damage() {
    let root = tempfile::tempdir().unwrap();
    let directory = &root.path().join("gateway");
    let open = || Journal::open(directory, 1, ACCOUNT);
    let check = || Journal::check(directory, &root.path().join("scratch"));
    open().unwrap().push(JournaledMessage::default()).await;

    for name in ["journal.log", "journal.redb"] {
        let path = directory.join(name);
        let whole = std::fs::read(&path).unwrap();
        for length in [None, Some(0), Some(100), Some(PAGE_BYTES + 20), Some(whole.len() - 1)] {
            match length {
                None => std::fs::remove_file(&path).unwrap(),
                Some(length) => std::fs::write(&path, &whole[..length]).unwrap(),
            }
            assert_eq!([damaged_file(check()), damaged_file(open())], [Some(name); 2], "{length:?}");
            assert_eq!(std::fs::read(&path).ok().as_deref(), length.map(|length| &whole[..length]));
        }
        std::fs::write(&path, whole).unwrap();
    }

    // A kill can leave the first page of a longer chunk.
    let mut log = std::fs::read(directory.join("journal.log")).unwrap();
    let end = log.len();
    log.extend_from_within(..PAGE_BYTES);
    log[end + 9] = 1;
    std::fs::write(directory.join("journal.log"), log).unwrap();
    assert_eq!(check(), Ok(None));
    assert_eq!(open().unwrap().all().await.len(), 1);

    std::fs::write(directory.join("journal.redb"), "").unwrap();
    let remedy = format!("move the directory {} away", directory.display());
    assert!(open().err().unwrap().to_string().contains(&remedy));
    std::fs::rename(directory, root.path().join("damaged")).unwrap();
    assert!(open().unwrap().all().await.is_empty());
}

#[tokio::test]
async fn log_that_has_lost_synced_chunks_at_its_end_is_named() {
    let root = tempfile::tempdir().unwrap();
    let directory = &root.path().join("gateway");
    let open = || Journal::open(directory, 1, ACCOUNT);
    let check = || Journal::check(directory, &root.path().join("scratch"));
    let journal = open().unwrap();
    for _ in 0..3 {
        journal.push(JournaledMessage::default()).await;
    }
    drop(journal);

    // The start and each message have a page of their own.
    let path = directory.join("journal.log");
    let whole = std::fs::read(&path).unwrap();
    assert_eq!(whole.len(), 4 * PAGE_BYTES);
    let cut = |pages: usize| whole[..pages * PAGE_BYTES].to_vec();
    let zeroed = [cut(3), vec![0; PAGE_BYTES]].concat();
    let mut flipped = whole.clone();
    flipped[3 * PAGE_BYTES + 20] ^= 1;
    for damaged in [cut(1), cut(2), zeroed, flipped, cut(3)] {
        std::fs::write(&path, &damaged).unwrap();
        assert_eq!([damaged_file(check()), damaged_file(open())], [Some("journal.log"); 2]);
        assert_eq!(std::fs::read(&path).unwrap(), damaged);
    }

    // The control: without a valid note, as release 0.4.0 leaves a journal, the last message is gone unnoticed.
    std::fs::write(directory.join("journal.end"), [0; 20]).unwrap();
    assert_eq!(open().unwrap().all().await.len(), 2);
}

#[test]
fn chunk_matches_golden_bytes() {
    let mut disk = Disk::new(0);
    let mut log = Log { salt: 7, ..Log::default() };
    for value in [Some(b"v".as_slice()), None] {
        Change { table: "t", key: b"k", value }.encode(&mut log.unsynced);
    }
    log.sync(&mut disk).unwrap();
    let mut golden = hex!("0000000000000007 0000000e 340dc745 0c2c 0174016b010176 0174016b00").to_vec();
    golden.resize(PAGE_BYTES, 0);
    assert_eq!(disk.0.lock().log, golden);
    assert_eq!(disk.0.lock().synced_end.unwrap().encode(), hex!("0000000000000007 0000000000001000 bad5a571"));
}

#[tokio::test]
async fn indexes_follow_their_entries_wherever_a_checkpoint_is_interrupted() {
    for operations in (0..).step_by(5) {
        let disk = CrashingDisk::new(operations.into());
        let acknowledged = Arc::<AtomicU64>::default();
        let journal = disk.restart(None);
        journal.commit((1..=100).map(|index| numbered(index, &acknowledged)).collect()).await;
        journal.checkpoint().await;
        journal.commit((101..=140).map(|index| numbered(index, &acknowledged)).collect()).await;
        journal.remove((1..=140).step_by(2).collect()).await.unwrap();
        journal.commit(vec![numbered(141, &acknowledged)]).await;
        let entries = journal.all().await;
        disk.fail_in(Some(operations));
        journal.checkpoint().await;
        let is_undisturbed = disk.0.0.lock().fails_in.is_some();
        let read = |transaction: &mut Transaction<'_>| {
            Ok((transaction.of_source(EntryKind::Unsigned, B256::ZERO, ALL)?, transaction.of_thing(B256::ZERO, ALL)?))
        };
        let (of_source, of_thing) = disk.restart(Some(journal)).transact(read).await.unwrap();
        assert!(entries.len() == 71 && of_source == entries);
        assert!(of_thing.iter().eq(entries.iter().filter(|entry| entry.thing.is_zero())));
        if is_undisturbed {
            break;
        }
    }
}
