//! Ties the digest of the rules to the recorded behavior of the consensus code.
//!
//! A fix in the code changes no price or limit, but it changes a recording, and with it the fingerprint.
use crate::{PROCEDURE, assert_file, path, read};
use alloy_primitives::{B256, keccak256};
use pervade_rules::Rules;
use std::{fs, path::Path};

/// The directories with recorded results, and the extension of those files.
const RECORDINGS: [(&str, &str); 2] =
    [("evm-ext/tests/replay/chains", "txt"), ("protocol/semantics/tests/determinism", "digests")];

fn file_hashes(directory: &Path, extension: &str) -> Vec<B256> {
    let mut hashes = Vec::new();
    for file in fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()) {
        if file.is_dir() {
            hashes.extend(file_hashes(&file, extension));
        } else if file.extension().is_some_and(|found| found == extension) {
            hashes.push(keccak256(fs::read(file).unwrap()));
        }
    }
    hashes
}

/// Hashes the recordings and the constants without their paths, so that moving code changes nothing.
fn fingerprint() -> B256 {
    let constants = read("protocol/rules/snapshots/constants.txt");
    let mut hashes: Vec<_> = constants.lines().map(|line| keccak256(line.split_once(' ').unwrap().1)).collect();
    for (directory, extension) in RECORDINGS {
        let files = file_hashes(&path(directory), extension);
        assert!(!files.is_empty(), "{directory} has no *.{extension} files");
        hashes.extend(files);
    }
    hashes.sort();
    keccak256(hashes.iter().flat_map(|hash| hash.0).collect::<Vec<_>>())
}

#[test]
fn the_fingerprint_is_the_hash_of_the_recordings() {
    let file = format!("protocol/rules/src/v{}/fingerprint.txt", Rules::LATEST.version);
    assert_eq!(Rules::LATEST.fingerprint, read(&file).trim());
    assert_file(&file, &format!("{}\n", fingerprint()), PROCEDURE);
}

#[test]
fn the_digest_depends_on_the_fingerprint() {
    assert_ne!(Rules { fingerprint: "0x00", ..*Rules::LATEST }.digest(), Rules::LATEST.digest());
}
