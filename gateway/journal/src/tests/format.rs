//! Tests that journals of other formats are refused and left untouched.
use super::ACCOUNT;
use crate::{Journal, JournalError, checkpoint::definition};
use alloy_primitives::{B256, keccak256};
use pervade_chainspec::{NEW_CHAIN_ADVICE, Rules};
use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

fn hashes(directory: &Path) -> BTreeMap<PathBuf, B256> {
    let paths = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    paths.map(|path| (path.clone(), keccak256(fs::read(path).unwrap()))).collect()
}

fn assert_refused(directory: &Path, expected: &JournalError) {
    let before = hashes(directory);
    let scratch = tempfile::NamedTempFile::new().unwrap();
    assert_eq!(Journal::open(directory, 1, ACCOUNT).err().as_ref(), Some(expected));
    assert_eq!(Journal::check(directory, scratch.path()).err().as_ref(), Some(expected));
    assert_eq!(hashes(directory), before);
}

#[test]
fn journal_of_an_earlier_release_is_refused_with_advice() {
    for version in [1_u64, 2] {
        let [stopped, killed] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let database = redb::Database::create(stopped.path().join("journal.redb")).unwrap();
        let transaction = database.begin_write().unwrap();
        let mut meta = transaction.open_table(definition("meta")).unwrap();
        meta.insert(b"version".as_slice(), version.to_be_bytes().as_slice()).unwrap();
        drop(meta);
        transaction.commit().unwrap();
        // Opening this copy would repair it.
        fs::copy(stopped.path().join("journal.redb"), killed.path().join("journal.redb")).unwrap();
        drop(database);
        for directory in [stopped.path(), killed.path()] {
            let expected = JournalError::Outdated(directory.to_owned());
            assert_refused(directory, &expected);
            assert!(expected.to_string().ends_with(NEW_CHAIN_ADVICE));
            assert!(expected.to_string().contains("publish its backlog"));
        }
    }
}

#[test]
fn journal_of_release_0_3_0_is_refused_with_advice() {
    let directory = tempfile::tempdir().unwrap();
    drop(Journal::open(directory.path(), 1, ACCOUNT).unwrap());
    let stamp = "3\n0x1f76f52406d83a7d08d2a81494a6d82c0b8dc5664d9b990bf99fc4c70bebfd7d\n";
    fs::write(directory.path().join("FORMAT"), stamp).unwrap();

    let error = Journal::open(directory.path(), 1, ACCOUNT).err().unwrap();
    assert!(error.to_string().ends_with(NEW_CHAIN_ADVICE), "{error}");
    assert_refused(directory.path(), &error);
}

#[test]
fn other_rules_and_a_newer_or_damaged_format_file_are_refused() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("FORMAT");
    drop(Journal::open(directory.path(), 1, ACCOUNT).unwrap());
    assert_eq!(fs::read_to_string(&file).unwrap(), format!("3\n{}\n", Rules::V3.digest()));
    let other = format!("3\n{}\n", Rules { fingerprint: "0x00", ..*Rules::V3 }.digest());
    for (contents, expected) in [
        (other.as_str(), JournalError::OtherRules(file.clone())),
        ("3\n0x", JournalError::Corrupt("format")),
        ("4\n", JournalError::Version(4)),
        ("", JournalError::Corrupt("format")),
    ] {
        fs::write(&file, contents).unwrap();
        assert_refused(directory.path(), &expected);
    }
}
