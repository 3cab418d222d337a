use super::*;
use crate::store::erasure::StreamEraser;
use rand::{Rng, SeedableRng, rngs::StdRng};
use std::{
    sync::atomic::{AtomicBool, Ordering},
    thread,
    time::Instant,
};

fn open() -> (TempDir, Store, B256) {
    let directory = directory();
    let store = Store::open(directory.path()).unwrap();
    (directory, store, fleet().stream())
}

/// Returns a message with 55 bytes of JSON and three random values.
fn reading(rng: &mut StdRng, device: usize, time_ms: u64) -> DeviceMessage {
    let celsius = rng.random_range(10.0..40.0);
    let humidity = rng.random_range(10.0..99.0);
    let volts = rng.random_range(2.0..4.0);
    let payload = format!(r#"{{"temperature":{celsius:.2},"humidity":{humidity:.2},"battery":{volts:.4}}}"#);
    assert_eq!(payload.len(), 55);
    let mut reading = message(device, time_ms, &payload);
    reading.message.mapping = B256::repeat_byte(0xa7);
    reading
}

#[test]
fn definitions_keep_all_versions_and_cannot_be_replaced() {
    let (_directory, store, _) = open();
    let updated = Definition { description: "{ }".into(), ..fleet() };
    assert_eq!(store.definition(fleet().hash()).unwrap(), None);
    for definition in [fleet(), updated.clone(), fleet()] {
        assert_eq!(store.put_definition(&definition).unwrap(), definition.hash());
    }
    let conflict = store.put_definition(&Definition { is_fleet: false, ..fleet() });
    assert!(matches!(conflict, Err(Error::Invalid(Invalid::DefinitionConflict))));
    assert_eq!(store.definition(fleet().hash()).unwrap(), Some(fleet()));
    assert_eq!(store.definition(updated.hash()).unwrap(), Some(updated));
    assert_eq!(store.definitions().unwrap().len(), 2);
}

#[test]
fn a_search_for_an_id_reads_only_its_own_definitions() {
    let (_directory, store, _) = open();
    let [other, later] = ["urn:other:{{N}}", "urn:later:{{N}}"].map(|id| Definition { id: id.into(), ..fleet() });
    store.put_definition(&fleet()).unwrap();
    store.put_definition(&other).unwrap();
    assert_eq!(store.definitions_with_id(&later.id).unwrap(), []);

    // Reading the other definition would now fail.
    fs::write(store.definition_path(other.hash()), "").unwrap();
    store.put_definition(&later).unwrap();
    assert_eq!(store.definitions_with_id(&fleet().id).unwrap(), [fleet()]);
    assert_eq!(store.definitions_with_id(&later.id).unwrap(), [later]);
    assert!(store.definitions_with_id(&other.id).is_err());
}

#[test]
fn a_repeated_submission_gets_the_same_header_after_a_restart() {
    let (directory, store, stream) = open();
    let stage =
        |store: &Store, payload| store.stage(&fleet(), GATEWAY, 1, vec![message(0, NOON_MS, payload)], date).unwrap();
    let header = stage(&store, "a");
    assert!(matches!(Store::open(directory.path()), Err(Error::Locked { .. })));
    drop(store);
    let store = Store::open(directory.path()).unwrap();
    assert_eq!(stage(&store, "a"), header);
    assert_ne!(stage(&store, "b"), header);
    assert_eq!(store.batch(stream, 1).unwrap(), None);

    let elsewhere = Header { root: B256::repeat_byte(1), ..header };
    assert!(!store.promote(stream, &commitment(1, elsewhere)).unwrap());
    assert_eq!(store.staged(stream), []);
}

#[test]
fn the_number_of_staged_batches_is_limited() {
    let (_directory, store, stream) = open();
    let stage = |sequence: usize| store.stage(&fleet(), GATEWAY, sequence as u64, vec![message(0, NOON_MS, "a")], date);
    let headers: Vec<_> = (0..STAGED_BATCHES_MAX).map(|sequence| stage(sequence).unwrap()).collect();
    assert!(matches!(stage(STAGED_BATCHES_MAX), Err(Error::TooManyStaged)));
    assert_eq!(stage(0).unwrap(), headers[0]);
    store.discard(stream, &headers[0]).unwrap();
    stage(STAGED_BATCHES_MAX).unwrap();
}

#[test]
fn an_owner_keeps_no_proofs_of_absence_that_it_has_not_requested() {
    let (_peer_directory, peer, stream) = open();
    let (_owner_directory, owner, _) = open();
    let commitment = commit(&peer, 1, (0..40).map(|device| message(device, NOON_MS, "a")).collect());
    let scope = Scope::Devices((39..80).map(tag).collect());
    let bytes = peer.export_held(stream, 1, &scope).unwrap().unwrap();
    for (requested, new, lacks_proofs) in [(&Scope::Whole, 1, true), (&scope, 0, false)] {
        assert_eq!(owner.import_any(stream, &commitment, requested, &bytes).unwrap(), new);
        assert_eq!(owner.missing(stream, 1, &scope, &Access::all()).unwrap().is_some(), lacks_proofs);
    }
}

#[test]
fn a_rounded_header_shows_only_minutes_and_a_reader_accepts_it() {
    let (_owner_directory, owner, stream) = open();
    let (_reader_directory, reader, _) = open();
    let messages = vec![message(0, NOON_MS + 17_123, "a"), message(1, NOON_MS + 60_000, "b")];
    let header = owner.stage_rounded(&fleet(), GATEWAY, 1, messages, |it| Span::at(it.time_ms)).unwrap();
    assert_eq!(header.span(), Span { first_ms: NOON_MS, last_ms: NOON_MS + 119_999 });

    let commitment = commitment(1, header);
    assert!(owner.promote(stream, &commitment).unwrap());
    let bytes = owner.export(stream, 1, &Scope::Whole, &Access::all()).unwrap().unwrap();
    assert_eq!(reader.import(stream, &commitment, &Scope::Whole, &Access::all(), &bytes).unwrap(), 2);
}

#[test]
fn a_single_thing_has_its_stream_as_its_tag() {
    let (_owner_directory, owner, _) = open();
    let (_reader_directory, reader, _) = open();
    let thing = Definition { id: device_id(0), is_fleet: false, ..fleet() };
    let stream = thing.stream();
    let commitment = commitment(1, owner.stage(&thing, GATEWAY, 1, vec![message(0, NOON_MS, "a")], date).unwrap());
    assert!(owner.promote(stream, &commitment).unwrap());
    let bytes = owner.export(stream, 1, &Scope::Whole, &Access::all()).unwrap().unwrap();
    assert_eq!(reader.import(stream, &commitment, &Scope::Whole, &Access::all(), &bytes).unwrap(), 1);
    assert_eq!(reader.device_by_id(stream, &thing.id).unwrap().unwrap().tag, stream);
    // Another owner cannot pass the thing off as a device of its own stream.
    let replayed = reader.import(fleet().stream(), &commitment, &Scope::Whole, &Access::all(), &bytes);
    assert!(matches!(replayed, Err(Error::Invalid(Invalid::OtherDevice))));
    assert_eq!(reader.streams(), [stream]);
}

#[test]
fn a_peer_may_omit_only_what_a_tombstone_covers() {
    let (_owner_directory, owner, stream) = open();
    let (_reader_directory, reader, _) = open();
    let commitment = commit(&owner, 1, vec![message(0, NOON_MS, "a"), message(1, NOON_MS, "b")]);
    let erasure = tombstone(Some(tag(0)), 2);
    owner.apply_tombstone(stream, 0, &erasure).unwrap();
    let import = |scope: &Scope| {
        reader.import(
            stream,
            &commitment,
            scope,
            &Access::all(),
            &owner.export(stream, 1, scope, &Access::all())?.unwrap(),
        )
    };
    let scopes = [Scope::Devices([tag(0)].into()), Scope::Whole];

    let day = erasure.last_day + 1;
    let misses = [
        tombstone(Some(tag(2)), 2),
        tombstone(None, 1),
        Tombstone { first_day: day, last_day: day, ..erasure.clone() },
    ];
    for (index, miss) in (0..).zip(misses) {
        reader.apply_tombstone(stream, index, &miss).unwrap();
        assert!(scopes.iter().all(|scope| matches!(import(scope), Err(Error::UnknownErasure { batch: 1 }))));
    }
    let gap = reader.apply_tombstone(stream, 4, &erasure);
    assert!(matches!(gap, Err(Error::TombstoneGap { expected: 3, given: 4 })));
    reader.apply_tombstone(stream, 3, &erasure).unwrap();
    assert_eq!(scopes.map(|scope| import(&scope).unwrap()), [0, 1]);
}

#[test]
fn recorded_tombstones_hide_messages_during_another_erasure_and_after_a_restart() {
    let (directory, store, stream) = open();
    let payloads = ["marker-first", "marker-second", "marker-kept"];
    let batch = commit(&store, 1, (0..).zip(payloads).map(|(device, text)| message(device, NOON_MS, text)).collect());
    let tombstones = [0, 1].map(|device| tombstone(Some(tag(device)), 2));
    let export = |store: &Store| store.export(stream, 1, &Scope::Whole, &Access::all()).unwrap().unwrap();
    let (_reader_directory, reader, _) = open();
    let masked = {
        let files = store.stream(stream).unwrap();
        let _eraser = files.eraser.lock();
        for (index, tombstone) in (0..).zip(&tombstones) {
            store.record_tombstone(stream, index, tombstone).unwrap();
            reader.record_tombstone(stream, index, tombstone).unwrap();
        }
        export(&store)
    };
    assert_eq!((store.recorded_tombstones(stream), store.tombstone_count(stream)), (2, 0));
    assert_eq!(reader.import(stream, &batch, &Scope::Whole, &Access::all(), &masked).unwrap(), 1);

    drop(store);
    let store = Store::open(directory.path()).unwrap();
    assert_eq!(export(&store), masked);
    store.apply_tombstone(stream, 1, &tombstones[1]).unwrap();
    assert_eq!((export(&store), store.tombstone_count(stream)), (masked, 2));
    let remains = Remains::of(directory.path());
    assert_eq!(payloads.map(|payload| remains.contain(payload)), [false, false, true]);
}

#[test]
fn batches_can_be_added_to_a_segment_while_it_is_rewritten() {
    // The smaller segment also becomes full and is sealed meanwhile.
    for segment_parts in [3, 8] {
        let directory = directory();
        let stream = fleet().stream();
        let store = Store::open_with(directory.path(), Tuning { segment_parts, ..Tuning::DEFAULT }).unwrap();
        let mut batch = 0;
        let mut add = || {
            batch += 1;
            commit(&store, batch, vec![message(0, NOON_MS, "a"), message(1, NOON_MS, "b")]);
        };
        add();
        add();
        let erasure = tombstone(Some(tag(0)), 3);
        store.record_tombstone(stream, 0, &erasure).unwrap();
        StreamEraser::new(&store.stream(stream).unwrap()).erase_from_segment(0, &erasure, add).unwrap();
        let counts = |store: &Store| [1, 2, 3, 4].map(|batch| store.batch(stream, batch).unwrap().unwrap().len());
        // Batches 1 and 2 have lost the message of device 0. Each of them caused a pause that added a batch.
        assert_eq!((counts(&store), store.statistics(stream).messages), ([1, 1, 2, 2], 6));
        drop(store);
        assert_eq!(counts(&Store::open(directory.path()).unwrap()), [1, 1, 2, 2]);
    }
}

#[test]
fn recording_tombstones_early_keeps_the_trie_value_of_a_partly_erased_device() {
    let (_directory, store, stream) = open();
    let messages = vec![message(0, NOON_MS, "a"), message(1, NOON_MS - DAY_MS, "b"), message(1, NOON_MS, "c")];
    let batch = commit(&store, 1, messages);
    let [other, partial] = [0, 1].map(|device| tombstone(Some(tag(device)), 2));
    store.apply_tombstone(stream, 0, &partial).unwrap();
    store.record_tombstone(stream, 1, &other).unwrap();
    store.apply_tombstone(stream, 2, &Tombstone { first_day: 0, ..partial }).unwrap();
    let bytes = store.export(stream, 1, &Scope::Whole, &Access::all()).unwrap().unwrap();
    assert_eq!(store.import(stream, &batch, &Scope::Whole, &Access::all(), &bytes).unwrap(), 0);
}

#[test]
fn a_tombstone_reaches_a_staged_batch_when_it_is_promoted() {
    let (directory, store, stream) = open();
    let messages = vec![message(0, NOON_MS, "marker-erased"), message(1, NOON_MS, "marker-kept")];
    let first = commitment(1, store.stage(&fleet(), GATEWAY, 1, messages, date).unwrap());
    store.apply_tombstone(stream, 0, &tombstone(Some(tag(0)), 2)).unwrap();
    assert!(store.promote(stream, &first).unwrap());
    let remains = Remains::of(directory.path());
    assert!(remains.contain("marker-kept") && !remains.contain("marker-erased") && !remains.contain(device_id(0)));

    // A batch that is erased entirely needs no data.
    let second = commitment(2, Header { sequence: 2, ..first.header });
    assert!(!store.promote(stream, &second).unwrap());
    store.apply_tombstone(stream, 1, &tombstone(None, 3)).unwrap();
    assert!(store.promote(stream, &second).unwrap());
    assert_eq!(store.held(stream).whole, [1..=2]);
    assert!(!Remains::of(directory.path()).contain("urn:"));
}

#[test]
fn pages_end_at_their_limits() {
    let (_directory, store, stream) = open();
    let small = (0..=PAGE_MESSAGES_MAX).map(|index| message(index / DEVICE_MESSAGES_MAX, NOON_MS, ""));
    commit(&store, 1, small.collect());
    let page = store.messages(stream, 1..=1, None, usize::MAX).unwrap();
    assert_eq!((page.messages.len(), page.has_more), (PAGE_MESSAGES_MAX, true));
    let rest = store.messages(stream, 1..=1, Some(page.messages[0].position), usize::MAX).unwrap();
    assert_eq!((rest.messages.len(), rest.has_more), (PAGE_MESSAGES_MAX, false));

    let large = message(99, NOON_MS, &"x".repeat(16 << 10));
    for (batch, count) in [(2, 200), (3, 200), (4, 112), (5, 1)] {
        commit(&store, batch, vec![large.clone(); count]);
        let page = store.device_messages(stream, &DeviceQuery::new(tag(99))).unwrap();
        assert_eq!(page.has_more, batch == 5);
        assert_eq!(page.messages.len() * large.message.size() == PAGE_BYTES_MAX, batch >= 4);
    }
}

#[test]
fn reads_and_backups_are_consistent_during_writes_and_erasures() {
    let directory = directory();
    let stream = fleet().stream();
    let is_done = AtomicBool::new(false);
    let store = Store::open_with(&directory.path().join("store"), TINY).unwrap();
    store.put_definition(&fleet()).unwrap();
    let check = |store: &Store| {
        let count = store.statistics(stream).batches;
        let history = store.device_messages(stream, &DeviceQuery::new(tag(0))).unwrap().messages;
        assert!(history.len() as u64 >= count && history.iter().zip(1..).all(|(m, batch)| m.position.batch == batch));
        for commitment in store.commitments(stream, 0..=u64::MAX, 0..=u64::MAX, usize::MAX).unwrap() {
            let bytes = store.export(stream, commitment.number, &Scope::Whole, &Access::all()).unwrap().unwrap();
            batch::Contents::decode(stream, &bytes).unwrap().verify(&commitment.header, &Scope::Whole).unwrap();
        }
    };
    thread::scope(|scope| {
        let reader = scope.spawn(|| {
            for round in (0..).take_while(|round| *round == 0 || !is_done.load(Ordering::Relaxed)) {
                check(&store);
                let copy = directory.path().join(format!("backup-{round}"));
                let source = directory.path().join("store");
                let before = store.statistics(stream);
                Store::backup(&source, &copy).unwrap();
                assert!(Store::backup(&source, &copy).is_err());
                assert!(Store::check(&copy).unwrap().problems.is_empty());
                let restored = Store::open(&copy).unwrap();
                let after = restored.statistics(stream);
                assert!(after.batches >= before.batches && after.tombstones >= before.tombstones);
                assert_eq!(restored.definitions().unwrap(), [fleet()]);
                check(&restored);
            }
        });
        let writer = scope.spawn(|| {
            for batch in 1..=60 {
                commit(&store, batch, (0..4).map(|device| message(device, NOON_MS + batch, "a")).collect());
                store
                    .apply_tombstone(stream, batch - 1, &tombstone(Some(tag(1 + batch as usize % 3)), batch + 1))
                    .unwrap();
            }
        });
        let written = writer.join();
        is_done.store(true, Ordering::Relaxed);
        written.and(reader.join()).unwrap();
    });
}

#[test]
fn a_backup_includes_staged_batches_and_is_rejected_if_incomplete() {
    let (source, store, stream) = open();
    let target = directory();
    let header = store.stage(&fleet(), GATEWAY, 1, vec![message(0, NOON_MS, "a")], date).unwrap();
    let copy = target.path().join("copy");
    Store::backup(source.path(), &copy).unwrap();
    assert!(Store::open(&copy).unwrap().promote(stream, &commitment(1, header)).unwrap());
    fs::remove_file(copy.join("FORMAT")).unwrap();
    assert!(matches!(Store::open(&copy), Err(Error::Corrupt { .. })));
}

#[test]
fn check_names_any_corrupt_file_and_accepts_a_torn_end() {
    let directory = directory();
    let stream = fleet().stream();
    let store = Store::open_with(directory.path(), TINY).unwrap();
    store.put_definition(&fleet()).unwrap();
    for batch in 1..=6 {
        commit(&store, batch, (0..3).map(|device| message(device, NOON_MS + batch, "a")).collect());
    }
    store.apply_tombstone(stream, 0, &tombstone(Some(tag(1)), 3)).unwrap();
    store.stage(&fleet(), GATEWAY, 7, vec![message(0, NOON_MS, "a")], date).unwrap();
    store.add_answers(stream, &[(B256::repeat_byte(1), 5), (B256::repeat_byte(2), 6)]).unwrap();
    let files = Vec::from_iter(files_in(directory.path()).into_iter().filter(|path| !path.ends_with("LOCK")));
    assert_eq!(files.len(), 9, "{files:?}");
    for path in files {
        let intact = fs::read(&path).unwrap();
        let is_growing = ["0000000001.segment", "tombstones", "answers"].iter().any(|name| path.ends_with(name));
        // The last write of a growing file is in its second half.
        for offset in 0..if is_growing { intact.len() / 2 } else { intact.len() } {
            let mut bytes = intact.clone();
            bytes[offset] ^= 1;
            fs::write(&path, bytes).unwrap();
            let problems = Store::check(directory.path()).unwrap().problems;
            let is_named = matches!(&problems[..], [Error::Corrupt { path: named, .. }] if *named == path);
            assert!(is_named, "{} at {offset}: {problems:?}", path.display());
        }
        let torn = [&intact[..], &intact[..if is_growing { 10 } else { 0 }]].concat();
        fs::write(&path, &torn).unwrap();
        assert!(Store::check(directory.path()).unwrap().problems.is_empty());
        assert_eq!(fs::read(&path).unwrap(), torn);
    }
}

#[test]
fn check_finds_a_staged_batch_that_is_truncated_anywhere() {
    let (directory, store, stream) = open();
    store.stage(&fleet(), GATEWAY, 1, vec![message(0, NOON_MS, "a")], date).unwrap();
    let path = files_in(&directory.path().join(format!("streams/{stream:x}/staged"))).remove(0);
    let intact = fs::read(&path).unwrap();
    for length in 0..=intact.len() {
        fs::write(&path, &intact[..length]).unwrap();
        assert_eq!(Store::check(directory.path()).unwrap().problems.is_empty(), length == intact.len(), "{length}");
    }
}

#[test]
fn check_finds_lost_segments_and_empty_definitions() {
    let directory = directory();
    let stream = fleet().stream();
    let store = Store::open_with(directory.path(), TINY).unwrap();
    let hash = store.put_definition(&fleet()).unwrap();
    for batch in 1..=6 {
        commit(&store, batch, vec![message(0, NOON_MS + batch, "a")]);
    }
    let check = || {
        let inventory = Store::check(directory.path()).unwrap();
        (inventory.problems.len(), Vec::from_iter(inventory.absent(stream, 6).into_iter().flatten()))
    };
    store.apply_tombstone(stream, 0, &tombstone(None, 3)).unwrap();
    assert_eq!(check(), (0, vec![]));
    for (number, last) in [(0, 3_u64), (1, 6)] {
        fs::remove_file(directory.path().join(format!("streams/{stream:x}/{number:010}.segment"))).unwrap();
        assert_eq!(check(), (1, Vec::from_iter(1..=last)));
    }
    fs::write(store.definition_path(hash), "").unwrap();
    assert_eq!(check().0, 2);
}

#[test]
fn long_a_minute_of_readings_takes_less_than_60_bytes_each() {
    let (directory, store, stream) = open();
    let mut rng = StdRng::seed_from_u64(0);
    for second in 0..60 {
        let time_ms = |index| NOON_MS + second * 1_000 + index as u64 * 1_000 / 1_667;
        let messages =
            (0..1_667).map(|index| reading(&mut rng, (second as usize * 1_667 + index) % 3_000, time_ms(index)));
        commit(&store, second + 1, messages.collect());
    }
    let stream_files = files_in(&directory.path().join("streams"));
    let bytes: u64 = stream_files.iter().map(|path| path.metadata().unwrap().len()).sum();
    let statistics = store.statistics(stream);
    assert_eq!((statistics.bytes, statistics.messages), (bytes, 60 * 1_667));
    println!("{:.1} bytes per message", bytes as f64 / statistics.messages as f64);
    assert!(bytes <= 60 * statistics.messages);
}

#[test]
fn slow_a_million_devices_fit_and_stay_queryable() {
    const DEVICES: usize = 1_000_000;
    const PER_BATCH: usize = 20_000;
    let directory = tempfile::tempdir().unwrap();
    let stream = fleet().stream();
    let mut rng = StdRng::seed_from_u64(0);
    let store = Store::open(directory.path()).unwrap();
    let timed = |name: &str, action: &mut dyn FnMut()| {
        let start = Instant::now();
        action();
        let status = fs::read_to_string("/proc/self/status").unwrap();
        println!("{name}: {:?}, {}", start.elapsed(), status.lines().find(|line| line.starts_with("VmRSS")).unwrap());
    };
    let mut batch = 0;
    let mut bytes = Vec::new();
    for _ in 0..3 {
        timed("one message of each device", &mut || {
            for first in (0..DEVICES).step_by(PER_BATCH) {
                batch += 1;
                let time_ms = |index| NOON_MS + batch * 1_200 + (index - first) as u64 / 17;
                let messages =
                    (first..first + PER_BATCH).map(|index| reading(&mut rng, index * 7_919 % DEVICES, time_ms(index)));
                commit(&store, batch, messages.collect());
            }
        });
        bytes.push(store.statistics(stream).bytes);
    }
    println!("bytes after each round: {bytes:?}");
    assert!(bytes[2] - bytes[1] <= 60 * DEVICES as u64);
    let history = |store: &Store| store.device_messages(stream, &DeviceQuery::new(tag(0))).unwrap().messages.len();
    timed("history", &mut || assert_eq!(history(&store), 3));
    timed("proof", &mut || assert!(store.prove(stream, 1, tag(0)).unwrap().is_some()));
    timed("erasure", &mut || store.apply_tombstone(stream, 0, &tombstone(Some(tag(0)), batch + 1)).unwrap());
    drop(store);
    timed("restart", &mut || {
        let store = Store::open(directory.path()).unwrap();
        assert_eq!((history(&store), store.statistics(stream).devices), (0, DEVICES as u64 - 1));
    });
}
