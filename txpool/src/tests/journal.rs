//! Tests of journal recovery after crashes and corruption.
use super::*;
use crate::journal::{JournalFile, RecordBuffer};
use std::{fs, path::Path};

const HEADER_BYTES: usize = 40;

/// Writes one record per list, and returns the end offsets of the header and of each record.
fn write(path: &Path, records: &[Vec<PooledTransaction>]) -> Vec<usize> {
    let mut file = JournalFile::open(path, &mut |_| panic!("a new journal is empty")).unwrap();
    let mut ends = vec![HEADER_BYTES];
    for record in records {
        let mut buffer = RecordBuffer::default();
        for transaction in record {
            buffer.push(&transaction.sender, transaction.bytes, |out| transaction.encode_into(out));
        }
        file.append(&mut buffer).unwrap();
        let bytes: usize = record.iter().map(|tx| 24 + tx.bytes).sum();
        ends.push(ends.last().unwrap() + 28 + bytes);
    }
    ends
}

/// Creates a temporary directory, in memory if possible because these tests sync thousands of files.
fn directory() -> tempfile::TempDir {
    tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap()
}

fn read(path: &Path) -> Result<Vec<B256>, PoolError> {
    let mut hashes = Vec::new();
    JournalFile::open(path, &mut |entry| {
        assert!(entry.sender != Address::ZERO);
        hashes.push(keccak256(entry.encoded));
    })?;
    Ok(hashes)
}

fn records() -> Vec<Vec<PooledTransaction>> {
    (0..4_u8)
        .map(|record| (0..=record).map(|nonce| pooled(sender(1 + record), transfer(nonce.into(), 1, 1))).collect())
        .collect()
}

fn hashes(records: &[Vec<PooledTransaction>]) -> Vec<B256> {
    records.iter().flatten().map(|tx| tx.hash).collect()
}

#[test]
fn long_restores_synced_records_after_truncation_at_any_offset() {
    let dir = directory();
    let path = dir.path().join("j");
    let records = records();
    let ends = write(&path, &records);
    assert_eq!(read(&path).unwrap(), hashes(&records));
    let whole = fs::read(&path).unwrap();
    for length in HEADER_BYTES..=ends[4] {
        let synced = ends.iter().filter(|end| **end <= length).count() - 1;
        // Truncate the file, both with and without preallocated zeros after the cut.
        for fill in [0, 1_000] {
            let mut bytes = whole[..length].to_vec();
            bytes.resize(length + fill, 0);
            fs::write(&path, &bytes).unwrap();
            assert_eq!(read(&path).unwrap(), hashes(&records[..synced]), "{length} {fill}");
            if length % 16 != 0 && !ends.contains(&length) {
                continue;
            }
            // The torn record is removed permanently, and records appended afterward are readable.
            let mut file = JournalFile::open(&path, &mut |_| {}).unwrap();
            let more = pooled(sender(9), transfer(9, 1, 1));
            let mut buffer = RecordBuffer::default();
            buffer.push(&more.sender, more.bytes, |out| more.encode_into(out));
            file.append(&mut buffer).unwrap();
            let expected = [hashes(&records[..synced]), vec![more.hash]].concat();
            assert_eq!(read(&path).unwrap(), expected, "{length} {fill}");
        }
    }
    for length in 0..HEADER_BYTES {
        fs::write(&path, &whole[..length]).unwrap();
        assert!(message(read(&path)).contains("shorter than its header"));
    }
}

#[test]
fn check_tells_a_truncated_record_from_a_torn_one() {
    let dir = directory();
    let path = dir.path().join("j");
    let ends = write(&path, &records());
    let whole = fs::read(&path).unwrap();
    for length in HEADER_BYTES..=ends[4] {
        let mut bytes = whole[..length].to_vec();
        fs::write(&path, &bytes).unwrap();
        // The recovery from a crash also leaves a file that ends after a record.
        assert_eq!(JournalFile::check(&path).is_ok(), ends.contains(&length), "{length}");
        bytes.resize(ends[4], 0);
        fs::write(&path, &bytes).unwrap();
        assert!(JournalFile::check(&path).is_ok(), "{length}");
        assert_eq!(fs::read(&path).unwrap(), bytes);
    }
}

#[test]
fn flipped_bit_is_reported_or_drops_the_last_record() {
    let dir = directory();
    let path = dir.path().join("j");
    let records = records();
    let ends = write(&path, &records);
    let mut whole = fs::read(&path).unwrap();
    whole.truncate(ends[4] + 100);
    for position in 0..ends[4] {
        let mut bytes = whole.clone();
        bytes[position] ^= 1 << (position % 8);
        fs::write(&path, &bytes).unwrap();
        let result = read(&path);
        if position < ends[3] {
            let text = message(result);
            assert!(text.contains("corrupt at byte") || text.contains("is newer than"), "{position}: {text}");
        } else {
            assert_eq!(result.unwrap(), hashes(&records[..3]), "{position}");
        }
    }
}

#[test]
fn truncates_torn_record_with_a_missing_start() {
    let dir = directory();
    let path = dir.path().join("j");
    let records = records();
    let ends = write(&path, &records);
    let mut bytes = fs::read(&path).unwrap();
    bytes[ends[3]..ends[3] + 200].fill(0);
    fs::write(&path, &bytes).unwrap();
    assert_eq!(read(&path).unwrap(), hashes(&records[..3]));
}

#[test]
fn transaction_data_cannot_forge_a_record() {
    let dir = directory();
    let path = dir.path().join("j");
    // Embed records from another journal, with higher sequence numbers, in a transaction of the last record.
    let other = dir.path().join("other");
    let ends = write(&other, &records());
    let bait = fs::read(&other).unwrap()[ends[2]..ends[4]].to_vec();
    let carrier = pooled(sender(1), TxEip1559 { input: bait.into(), ..transfer(0, 1, 1) });
    let ends = write(&path, &[vec![carrier]]);
    let mut bytes = fs::read(&path).unwrap();
    bytes[ends[0] + 21] ^= 1;
    fs::write(&path, &bytes).unwrap();
    assert!(read(&path).unwrap().is_empty());
}

#[test]
fn rewrite_keeps_live_transactions_and_ignores_incomplete_files() {
    let dir = directory();
    let path = dir.path().join("pool.journal");
    write(&path, &records());
    let live: Vec<_> = records().into_iter().flatten().skip(3).map(Arc::new).collect();
    let expected: Vec<_> = live.iter().map(|tx| tx.hash).collect();
    fs::write(path.with_extension("new"), b"unfinished").unwrap();
    let file = JournalFile::create(&path, &live).unwrap();
    assert_eq!(read(&path).unwrap(), expected);
    // A crash before the rename leaves the old file intact, and the incomplete new file is removed.
    fs::write(path.with_extension("new"), b"unfinished").unwrap();
    assert_eq!(read(&path).unwrap(), expected);
    assert!(!path.with_extension("new").exists());
    assert!(!file.is_mostly_obsolete(0, 0, 1 << 20));
}

#[test]
fn file_grows_beyond_its_preallocation() {
    let dir = directory();
    let path = dir.path().join("j");
    let large = |nonce| pooled(sender(1), TxEip1559 { input: vec![7; 120_000].into(), ..transfer(nonce, 1, 1) });
    let records: Vec<Vec<_>> =
        (0..10_u64).map(|record| (0..9).map(|nonce| large(record * 9 + nonce)).collect()).collect();
    write(&path, &records);
    assert_eq!(read(&path).unwrap(), hashes(&records));
}

#[test]
fn reports_missing_directory_and_foreign_file() {
    let dir = directory();
    let missing = dir.path().join("missing").join("j");
    let text = message(JournalFile::open(&missing, &mut |_| {}));
    assert!(text.contains("cannot create") && text.contains("missing"), "{text}");
    fs::write(dir.path().join("text"), "this is a text file, long enough for a header").unwrap();
    let text = message(read(&dir.path().join("text")));
    assert!(text.contains("corrupt at byte 0") && text.contains("move it away"), "{text}");
}
