use super::*;
use Secrecy::{Private, Public};
use std::{fs, os::unix::fs::PermissionsExt};
use tempfile::TempDir;

/// The records of [`filled`]. Their contents are too long to share a page, and occur nowhere else.
const NAMES: [&str; 3] = ["a/items", "b/items", "c/items"];

fn contents_of(name: &str) -> Vec<u8> {
    format!("<{name}>").repeat(400).into_bytes()
}

/// Returns a closed store with a row for each of the [`NAMES`], and no older copy of any.
fn filled() -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    let files = Records::in_files(directory.path()).unwrap();
    NAMES.iter().for_each(|name| files.put(name, &contents_of(name), Private).unwrap());
    Records::migrate(directory.path(), |_| Some(Private)).unwrap();
    directory
}

fn all(records: &Records) -> [Option<Vec<u8>>; 3] {
    NAMES.map(|name| records.get(name).unwrap())
}

fn intact() -> [Option<Vec<u8>>; 3] {
    NAMES.map(|name| Some(contents_of(name)))
}

fn file_names(directory: &Path) -> Vec<String> {
    Vec::from_iter(BTreeSet::from_iter(Files::new(directory).all_names().unwrap()))
}

fn offset_of(directory: &Path, bytes: &[u8]) -> Option<usize> {
    memchr::memmem::find(&fs::read(directory.join(DATABASE_FILE)).unwrap(), bytes)
}

/// Flips a bit in place, so that an open database sees it too.
fn flip(directory: &Path, offset: usize) {
    use std::os::unix::fs::FileExt;
    let path = directory.join(DATABASE_FILE);
    let byte = fs::read(&path).unwrap()[offset];
    fs::File::options().write(true).open(path).unwrap().write_all_at(&[byte ^ 1], offset as u64).unwrap();
}

#[test]
fn pack_matches_golden_bytes() {
    let directory = tempfile::tempdir().unwrap();
    Records::migrate(directory.path(), |_| None).unwrap();
    Records::open(directory.path()).unwrap().put("a/b", b"hi", Private).unwrap();
    // The checksums are from an independent implementation of CRC-32C.
    let summary: &[u8] = b"\xf7PVREC01\x00\x93\x78\x3a\x03\0\0\0\0\0\0\0\0\0\0\0\x01\x00\0\0\0\x01\x00";
    let record: &[u8] = b"\xf7PVREC01\xae\xad\x82\x69\x00\0\0\0\0\0\0\0\0\0\0\0\x02\x03\0\0\0\x02a/bhi";
    assert_eq!(Records::pack(directory.path()).unwrap(), [summary, record].concat());

    for bit in 0..record.len() * 8 {
        let mut damaged = record.to_vec();
        damaged[bit / 8] ^= 1 << (bit % 8);
        assert_eq!(Frame::decode(&damaged), None, "{bit}");
    }
}

#[test]
fn only_large_records_and_those_that_imitate_a_frame_are_files() {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    let planted = Frame::of_record("a/logs", b"forged", Private).unwrap().encode();
    let given = [
        ("a/large", vec![1; ROW_BYTES_MAX + 1], Public),
        ("a/logs", vec![2; ROW_BYTES_MAX], Public),
        ("a/planted", planted, Private),
        ("note", b"0123".to_vec(), Private),
    ];
    Records::migrate(directory, |_| None).unwrap();
    let records = Records::open(directory).unwrap();
    records.put("a/large", b"small at first", Public).unwrap();
    given.iter().for_each(|(name, bytes, secrecy)| records.put(name, bytes, *secrecy).unwrap());
    assert_eq!(file_names(directory), ["a/large", "a/planted", DATABASE_FILE]);
    assert_eq!(fs::metadata(directory.join(DATABASE_FILE)).unwrap().permissions().mode() & 0o777, 0o600);

    // The copy is taken while the database is open, as after a kill.
    let copy = Records::read_only(directory).unwrap();
    assert!(copy.problems().is_empty() && copy.put("note", b"", Private).is_err());
    for records in [&records, &copy] {
        for (name, bytes, _) in &given {
            assert_eq!(records.get(name).unwrap().as_ref(), Some(bytes), "{name}");
            assert_eq!(records.length(name).unwrap(), Some(bytes.len() as u64), "{name}");
        }
        assert_eq!([1, 9].map(|offset| records.read("note", offset, 2).unwrap().unwrap()), [b"12".to_vec(), vec![]]);
        assert_eq!((records.get("other").unwrap(), records.length("other").unwrap()), (None, None));
        assert_eq!(Vec::from_iter(records.list("a").unwrap()), ["large", "logs", "planted"]);
        assert_eq!(Vec::from_iter(records.list("").unwrap()), ["a", "note", DATABASE_FILE]);
    }
    records.remove("a/large", Public).unwrap();
    assert_eq!(records.get("a/large").unwrap(), None, "the first version must not return");
}

#[test]
fn migration_moves_the_records_and_can_run_again() {
    let directory = filled();
    let directory = directory.path();
    assert_eq!(fs::read_dir(directory).unwrap().count(), 1);

    // A crash has come before this file was removed.
    Records::in_files(directory).unwrap().put(NAMES[0], &contents_of(NAMES[0]), Private).unwrap();
    fs::write(directory.join("FORMAT"), "2").unwrap();
    Records::migrate(directory, |name| NAMES.contains(&name).then_some(Private)).unwrap();
    assert_eq!(file_names(directory), ["FORMAT", DATABASE_FILE]);
    assert_eq!(all(&Records::open(directory).unwrap()), intact());
}

#[test]
fn private_bytes_leave_the_file_with_the_next_rewrite_even_after_a_restart() {
    let directory = filled();
    let directory = directory.path();
    let is_in_file = |name| offset_of(directory, &contents_of(name)[..64]).is_some();
    let records = Records::open(directory).unwrap();
    records.put(NAMES[2], &contents_of(NAMES[2]), Private).unwrap();
    for note in [b"first", b"later"] {
        records.put("note", note, Public).unwrap();
    }
    assert!(!records.rewrite().unwrap(), "nothing private has changed");

    records.put(NAMES[0], b"erased", Private).unwrap();
    records.remove(NAMES[1], Private).unwrap();
    assert!(is_in_file(NAMES[1]), "the control: a free page still has it");
    assert!(memchr::memmem::find(&Records::pack(directory).unwrap(), b"<b/items>").is_none());
    drop(records);

    let records = Records::open(directory).unwrap();
    assert_eq!([(); 2].map(|()| records.rewrite().unwrap()), [true, false]);
    assert_eq!(NAMES.map(is_in_file), [false, false, true]);
    assert_eq!(all(&records), [Some(b"erased".to_vec()), None, Some(contents_of(NAMES[2]))]);
    assert_eq!(file_names(directory), [DATABASE_FILE]);
}

#[test]
fn flipped_bit_costs_only_its_record_which_a_pack_brings_back() {
    let directory = filled();
    let directory = directory.path();
    let pack = Records::pack(directory).unwrap();
    while let Some(offset) = offset_of(directory, &contents_of(NAMES[1])) {
        flip(directory, offset);
    }
    let [first, _, last] = intact();
    let expected = [first, Some(Vec::new()), last];

    let copy = Records::read_only(directory).unwrap();
    assert!(copy.problems().concat().contains("records.redb is damaged; start the node"));
    assert_eq!(all(&copy), expected);
    let records = Records::open(directory).unwrap();
    assert_eq!(all(&records), expected);
    assert_eq!(file_names(directory), [NAMES[1], DATABASE_FILE]);

    records.put(NAMES[0], b"newer than the backup", Private).unwrap();
    drop(records);
    fs::write(directory.join(PACK_FILE), pack).unwrap();
    let [_, second, last] = intact();
    assert_eq!(all(&Records::open(directory).unwrap()), [Some(b"newer than the backup".to_vec()), second, last]);
    assert_eq!(file_names(directory), [DATABASE_FILE]);
}

#[test]
fn damage_to_an_open_database_is_an_error_and_then_repaired() {
    let directory = filled();
    let directory = directory.path();
    let open = Database::open(directory).unwrap();
    // redb would return this value as it is.
    let damage = |database: &redb::Database| {
        let transaction = database.begin_write()?;
        let table = redb::TableDefinition::<&str, &[u8]>::new("records");
        transaction.open_table(table)?.insert(NAMES[1], &b"other bytes"[..])?;
        transaction.open_table(table)?.remove(NAMES[2])?;
        Ok(transaction.commit()?)
    };
    open.write(damage).unwrap();
    assert!(open.read(|tables| Ok(tables::record(tables, NAMES[2]).is_err())).unwrap(), "it must not look absent");

    let records = Records { rows: Rows::Live(open), ..Records::in_files(directory).unwrap() };
    assert!(records.get(NAMES[1]).unwrap_err().to_string().contains("records.redb is damaged"));
    // A free page may still have the record.
    for (found, intact) in all(&records).into_iter().zip(intact()) {
        assert!(found == intact || found == Some(Vec::new()), "{found:?}");
    }
}

#[test]
fn no_flipped_page_changes_or_hides_a_record() {
    let directory = filled();
    let directory = directory.path();
    let bytes = fs::read(directory.join(DATABASE_FILE)).unwrap();
    let mut noticed = 0;
    // A page starts with its kind, the number of its entries, and their offsets.
    for offset in (4_096..bytes.len()).step_by(4_096).flat_map(|page| [page, page + 2, page + 5]) {
        flip(directory, offset);
        let copy = Records::read_only(directory).unwrap();
        noticed += copy.problems().len();
        for (found, intact) in all(&copy).into_iter().zip(intact()) {
            assert!(found == intact || (found == Some(Vec::new()) && !copy.problems().is_empty()), "{offset}");
        }
        flip(directory, offset);
    }
    assert!(noticed > 0);
}

#[test]
fn store_with_unknown_losses_opens_only_after_a_salvage() {
    for file in [DATABASE_FILE, PACK_FILE] {
        let directory = filled();
        let directory = directory.path();
        if file == PACK_FILE {
            fs::write(directory.join(file), Records::pack(directory).unwrap()).unwrap();
            fs::remove_file(directory.join(DATABASE_FILE)).unwrap();
        }
        // The cut is within the record that is last in the file.
        let bytes = fs::read(directory.join(file)).unwrap();
        let end = NAMES.iter().filter_map(|name| memchr::memmem::find(&bytes, &contents_of(name))).max().unwrap();
        fs::write(directory.join(file), &bytes[..end]).unwrap();

        let error = Records::open(directory).err().unwrap().to_string();
        assert!(error.contains(file) && error.contains("repair-agreements"), "{error}");
        assert_eq!(Records::read_only(directory).unwrap().problems(), [error]);
        Records::salvage(directory).unwrap();
        let found = all(&Records::open(directory).unwrap());
        assert_eq!(found.into_iter().zip(intact()).filter(|(found, intact)| found == intact).count(), 2);
    }
}

#[test]
fn store_without_its_database_opens_only_after_a_salvage() {
    let directory = filled();
    let directory = directory.path();
    assert_eq!(Records::describe_absence(directory).unwrap(), None);
    fs::remove_file(directory.join(DATABASE_FILE)).unwrap();

    let error = Records::open(directory).err().unwrap().to_string();
    assert!(error.contains("records.redb is missing") && error.contains("repair-agreements"), "{error}");
    Records::salvage(directory).unwrap();
    assert_eq!(all(&Records::open(directory).unwrap()), [None, None, None]);
}
