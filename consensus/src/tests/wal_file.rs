//! Tests for the WAL file.
use super::CHAIN;
use crate::{
    ConsensusFiles, FileStore, MemoryStore, MissingSignState, SplitMix64,
    wal::{KEPT_BYTES_MAX, WAL_FILE, WAL_RECORD_BYTES_MAX, WalFile},
};
use alloy_primitives::hex;
use bytes::Bytes;
use proptest::prelude::*;
use std::sync::{Arc, Mutex};

const END_MARK_BYTES: u64 = 16;

fn payloads(count: usize) -> Vec<Bytes> {
    (0..count).map(|index| Bytes::from(vec![index as u8; 40 * index + 1])).collect()
}

#[test]
fn record_encoding_matches_specification() {
    let mut store = MemoryStore::new();
    let (mut wal, _) = WalFile::open(&mut store).unwrap();
    wal.append(&mut store, 0x102, &[Bytes::from_static(b"abc"), Bytes::from_static(b"d")]).unwrap();
    let bytes = hex::encode(store.read(WAL_FILE).unwrap().unwrap());
    let head = "5056434c4f473031";
    let first = "00000003".to_owned() + "0000000000000102" + "00000000" + "616263";
    let checksum = &hex::encode(alloy_primitives::keccak256(hex::decode(head.to_owned() + &first).unwrap()))[..32];
    let second = "00000001".to_owned() + "0000000000000102" + "00000001" + "64";
    let chained = alloy_primitives::keccak256(hex::decode(checksum.to_owned() + &second).unwrap());
    let end_mark = alloy_primitives::keccak256(&chained[..16]);
    let records = first + checksum + &second + &hex::encode(chained)[..32];
    assert_eq!(bytes, head.to_owned() + &records + &hex::encode(end_mark)[..32]);
}

#[test]
fn new_height_overwrites_wal_and_keeps_its_length() {
    let mut store = MemoryStore::new();
    let (mut wal, _) = WalFile::open(&mut store).unwrap();
    wal.append(&mut store, 1, &payloads(5)).unwrap();
    let length = store.read(WAL_FILE).unwrap().unwrap().len();
    wal.append(&mut store, 2, &payloads(2)).unwrap();
    assert_eq!(store.read(WAL_FILE).unwrap().unwrap().len(), length);
    let (_, recovered) = WalFile::open(&mut store).unwrap();
    assert_eq!((recovered.height, recovered.records, recovered.torn_bytes), (2, payloads(2), 0));

    // The header and the first record take 8 + 33 bytes, so this damages the second record.
    assert!(store.flip_bit(WAL_FILE, 8 * 60));
    let (_, recovered) = WalFile::open(&mut store).unwrap();
    assert_eq!((recovered.records, recovered.torn_bytes), (payloads(1), length as u64 - 41));
}

#[test]
fn new_height_releases_the_space_of_a_large_block() {
    for length in [KEPT_BYTES_MAX, KEPT_BYTES_MAX + 1] {
        let mut store = MemoryStore::new();
        store.write(WAL_FILE, 0, &vec![1; length as usize]).unwrap();
        let (mut wal, _) = WalFile::open(&mut store).unwrap();
        wal.append(&mut store, 1, &payloads(1)).unwrap();
        assert_eq!(store.read(WAL_FILE).unwrap().unwrap().len() as u64, KEPT_BYTES_MAX);
    }
}

#[test]
fn appends_after_torn_tail() {
    let mut store = MemoryStore::new();
    let (mut wal, _) = WalFile::open(&mut store).unwrap();
    wal.append(&mut store, 1, &payloads(4)).unwrap();
    let length = store.read(WAL_FILE).unwrap().unwrap().len();
    store.truncate(WAL_FILE, length as u64 - END_MARK_BYTES - 5).unwrap();
    let (mut wal, recovered) = WalFile::open(&mut store).unwrap();
    assert_eq!(recovered.records, payloads(3));
    assert!(recovered.torn_bytes > 0 && !recovered.is_corrupt);
    wal.append(&mut store, 1, &[Bytes::from_static(b"next")]).unwrap();
    let (_, recovered) = WalFile::open(&mut store).unwrap();
    assert_eq!((recovered.records.len(), recovered.torn_bytes), (4, 0));
}

#[test]
fn recovers_records_up_to_size_limit() {
    for (bytes, records) in [(WAL_RECORD_BYTES_MAX, 1), (WAL_RECORD_BYTES_MAX + 1, 0)] {
        let mut store = MemoryStore::new();
        let (mut wal, _) = WalFile::open(&mut store).unwrap();
        wal.append(&mut store, 1, &[Bytes::from(vec![0_u8; bytes])]).unwrap();
        assert_eq!(WalFile::open(&mut store).unwrap().1.records.len(), records);
    }
}

#[test]
fn recovery_stops_at_wrong_sequence_number() {
    for (number, records) in [("00000000", 1), ("00000001", 0)] {
        let mut bytes =
            hex::decode(hex::encode(b"PVCLOG01") + "00000001" + "0000000000000007" + number + "64").unwrap();
        let checksum = alloy_primitives::keccak256(&bytes);
        bytes.extend_from_slice(&checksum.0[..16]);
        let mut store = MemoryStore::new();
        store.write(WAL_FILE, 0, &bytes).unwrap();
        assert_eq!(WalFile::open(&mut store).unwrap().1.records.len(), records);
    }
}

#[test]
fn records_saved_for_remote_signer_survive_power_loss() {
    for seed in 0..8 {
        let store = Arc::new(Mutex::new(MemoryStore::new()));
        let (mut files, _) =
            ConsensusFiles::open(Box::new(store.clone()), &CHAIN, None, MissingSignState::Fail).unwrap();
        files.save(7, &payloads(3)).unwrap();
        store.lock().unwrap().lose_power(&mut SplitMix64::new(seed));
        let recovered = files.read_wal().unwrap();
        assert_eq!((recovered.height, recovered.records), (7, payloads(3)), "seed {seed}");
    }
}

proptest! {
    #[test]
    fn power_loss_keeps_synced_records_and_prefix_of_the_rest(
        synced in 0_usize..8, unsynced in 0_usize..8, seed: u64,
    ) {
        let mut store = MemoryStore::new();
        let (mut wal, _) = WalFile::open(&mut store).unwrap();
        // The file first holds an older height, whose bytes may survive.
        wal.append(&mut store, 6, &payloads(6)).unwrap();
        wal.sync(&mut store).unwrap();
        let all = payloads(synced + unsynced);
        wal.append(&mut store, 7, &all[..synced]).unwrap();
        wal.sync(&mut store).unwrap();
        for payload in &all[synced..] {
            wal.append(&mut store, 7, std::slice::from_ref(payload)).unwrap();
        }
        store.lose_power(&mut SplitMix64::new(seed));
        let (_, mut recovered) = WalFile::open(&mut store).unwrap();
        recovered.require(7, synced as u32);
        prop_assert!(!recovered.is_corrupt);
        if recovered.height == 7 {
            prop_assert_eq!(&recovered.records[..], &all[..recovered.records.len()]);
        } else {
            prop_assert_eq!(synced, 0);
        }
    }

    #[test]
    fn bit_flip_is_corruption_only_within_required_records(
        bit in 0_usize..6_000, required in 1_u32..6,
    ) {
        let mut store = MemoryStore::new();
        let (mut wal, _) = WalFile::open(&mut store).unwrap();
        wal.append(&mut store, 7, &payloads(6)).unwrap();
        wal.sync(&mut store).unwrap();
        prop_assume!(store.flip_bit(WAL_FILE, bit));
        let (_, mut recovered) = WalFile::open(&mut store).unwrap();
        recovered.require(7, required);
        prop_assert!(recovered.records.len() < 6, "a flipped bit went unnoticed");
        prop_assert_eq!(&recovered.records[..], &payloads(6)[..recovered.records.len()]);
        prop_assert_eq!(recovered.is_corrupt, recovered.records.len() < required as usize);
    }
}
