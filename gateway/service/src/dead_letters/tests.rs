use super::{store::BLOCK_BYTES, *};
use alloy_primitives::Address;
use pervade_contracts::IPrivateStreams::Tombstone;
use pervade_private_store::Definition;
use std::fs;

fn record(owner: u8, source: u8, payload: &[u8]) -> NewLetter {
    let content = Content::Message(Letter { payload: Bytes::copy_from_slice(payload), ..Letter::default() });
    let of = OwnedSource { owner: Address::repeat_byte(owner), source: B256::repeat_byte(source) };
    NewLetter { of, device: None, record: Record { possible_duplicate: false, content } }
}

/// Returns the first byte of each payload of a source.
fn stored(store: &Store, source: u8) -> Vec<u8> {
    let lines = store.files(B256::repeat_byte(source)).into_iter().flat_map(|file| store.read(file).unwrap());
    let first = |record: Option<Record>| match record.unwrap().content {
        Content::Message(letter) => letter.payload[0],
        Content::Encrypted(_) => panic!("encrypted"),
    };
    lines.map(|(_, record)| first(record)).collect()
}

#[test]
fn format_is_stable_and_survives_a_torn_line() {
    let directory = tempfile::tempdir().unwrap();
    let open = || Store::open(directory.path(), STORED_BYTES_MIN, StatusBoard::default()).unwrap();
    open().add(vec![record(1, 1, &[7])]).unwrap();
    let path = fs::read_dir(&directory).unwrap().next().unwrap().unwrap().path();
    let line = concat!(
        "\n",
        r#"{"possibleDuplicate":false,"message":{"arrivedAtMs":0,"earliestMs":0,"affordance":"","topic":"","#,
        r#""variables":[],"isExclusive":false,"isPacked":false,"payload":"0x07"},"crc32c":"5352bd45"}"#
    );
    assert_eq!(fs::read_to_string(&path).unwrap(), line);
    fs::write(&path, [line.as_bytes(), &line.as_bytes()[..40]].concat()).unwrap();
    let mut store = open();
    store.add(vec![record(1, 1, &[8])]).unwrap();
    assert_eq!(stored(&store, 1), [7, 8]);
    let file = store.files(B256::repeat_byte(1))[0];
    assert!(store.mark(file, &[1].into()).unwrap());
    let marks = open().read(file).unwrap().into_iter().map(|(_, record)| record.unwrap().possible_duplicate);
    assert_eq!(marks.collect::<Vec<_>>(), [true, false]);
    // A second name shows what deleting the file leaves on the disk.
    let witness = directory.path().join("link");
    fs::hard_link(&path, &witness).unwrap();
    store.remove(file, |_| true).unwrap();
    assert!(!path.exists() && fs::read_to_string(witness).unwrap().trim().is_empty());
    assert!(!store.mark(file, &[1].into()).unwrap());
}

#[test]
fn no_flipped_bit_changes_a_letter_and_a_line_of_the_last_release_is_read() {
    let directory = tempfile::tempdir().unwrap();
    let mut store = Store::open(directory.path(), STORED_BYTES_MIN, StatusBoard::default()).unwrap();
    store.add(vec![record(1, 1, &[7])]).unwrap();
    let path = fs::read_dir(&directory).unwrap().next().unwrap().unwrap().path();
    let file = store.files(B256::repeat_byte(1))[0];
    assert!(store.mark(file, &[1].into()).unwrap());
    let intact = fs::read(&path).unwrap();

    // The first byte is the line break.
    for offset in 1..intact.len() {
        let mut bytes = intact.clone();
        bytes[offset] ^= 1;
        fs::write(&path, bytes).unwrap();
        assert!(store.read(file).unwrap().iter().all(|(_, record)| record.is_none()), "offset {offset}");
    }

    let text = String::from_utf8(intact).unwrap();
    let (members, _) = text.split_once(r#","crc32c""#).unwrap();
    fs::write(&path, format!("{members}}}")).unwrap();
    assert_eq!(stored(&store, 1), [7]);
}

#[test]
fn evicts_and_counts_the_oldest_letters_of_the_largest_owner() {
    let directory = tempfile::tempdir().unwrap();
    let status = StatusBoard::default();
    let mut store = Store::open(directory.path(), 5 * (store::FILE_BYTES + BLOCK_BYTES), status.clone()).unwrap();
    let file = |owner, source, byte| record(owner, source, &vec![byte; store::FILE_BYTES as usize / 2]);
    store.add(vec![file(1, 9, 1), file(1, 9, 2), file(2, 2, 3), file(2, 2, 4), file(2, 3, 5)]).unwrap();
    assert!(status.get().intake.values().all(|counts| counts.evicted == 0));
    store.add(vec![record(1, 9, &[6])]).unwrap();
    assert_eq!([9, 2, 3].map(|source| stored(&store, source)), [vec![1, 2, 6], vec![4], vec![5]]);
    let counts: Vec<_> = status.get().intake.values().map(|counts| (counts.dead_letters, counts.evicted)).collect();
    assert_eq!(counts, [(1, 1), (1, 0), (3, 0)]);
}

/// Returns a letter of a device of the fleet `source`. Its payload repeats the device's number.
fn of_device(source: u8, device: u8, bytes: usize) -> NewLetter {
    let variables = vec![("N".to_owned(), device.to_string())];
    let letter = Letter { variables, payload: vec![device; bytes].into(), ..Letter::default() };
    let mut new = NewLetter { device: Some(letter.device()), ..record(1, source, &[]) };
    new.record.content = Content::Message(letter);
    new
}

#[test]
fn one_device_displaces_no_other_of_its_fleet_and_a_warning_comes_first() {
    let directory = tempfile::tempdir().unwrap();
    let status = StatusBoard::default();
    let open = || Store::open(directory.path(), 8 * store::FILE_BYTES, status.clone()).unwrap();
    // A letter has two digits for each byte, so eight of these fill a file.
    let flood = |source, letters| Vec::from_iter((0..letters).map(|_| of_device(source, 2, 16 << 10)));
    let evicted = || status.get().intake[&B256::repeat_byte(1)].evicted;

    let mut store = open();
    store.add(vec![of_device(1, 1, 10)]).unwrap();
    store.add(flood(1, 24)).unwrap();
    assert!(evicted() == 0 && status.get().rejections[0].reason.contains("a quarter"));
    store.add(flood(1, 64)).unwrap();
    // Half of the store is 32 letters, and a restart gives the device no more.
    assert_eq!(evicted(), 24 + 64 - 32);
    let mut store = open();
    store.add(flood(1, 1)).unwrap();
    store.add(vec![of_device(1, 1, 10)]).unwrap();
    assert_eq!(stored(&store, 1), [vec![1], vec![2; 32], vec![1]].concat());
}

#[test]
fn a_fleet_keeps_its_share_of_a_store_that_another_thing_has_filled() {
    let directory = tempfile::tempdir().unwrap();
    let mut store = Store::open(directory.path(), 16 * store::FILE_BYTES, StatusBoard::default()).unwrap();
    store.add(Vec::from_iter((0..16).map(|_| record(1, 9, &vec![9; store::FILE_BYTES as usize / 2])))).unwrap();
    // Three files are less than half of the fleet's share of eight.
    store.add(Vec::from_iter((0..24).map(|_| of_device(1, 2, 16 << 10)))).unwrap();
    assert_eq!(stored(&store, 1).len(), 24);
}

#[test]
fn an_erasure_covers_every_letter_that_may_have_its_readings() {
    let definition = Definition::generate(Address::ZERO, "urn:{{N}}".into(), "{}".into(), true);
    let covered = |device, name: Option<&str>| {
        let tombstone = Tombstone { device, firstDay: 2, lastDay: 3, time: 4 * 86_400, ..Tombstone::default() };
        let tag = name.map(|name| definition.device(&format!("urn:{name}")).tag);
        let letter = |day: u64| Letter { arrived_at_ms: day * 86_400_000, ..Letter::default() };
        (1..6).filter(|day| erasure::covers(&tombstone, tag, &letter(*day))).collect::<Vec<_>>()
    };
    let tag = definition.device("urn:a").tag;
    assert_eq!([covered(tag, Some("a")), covered(tag, None)], [[2, 3, 4], [2, 3, 4]]);
    assert!(covered(tag, Some("b")).is_empty());
    assert_eq!(covered(B256::ZERO, Some("b")), [2, 3]);
}
