use super::*;
use crate::Rules;
use alloc::{format, vec};
use alloy_primitives::hex;

fn instance(id: &str, enroll: &[&str]) -> Device {
    let enroll = enroll.iter().map(|value| (*value).into()).collect();
    Device::Instance { fleet: B256::repeat_byte(0xf1), id: id.into(), enroll }
}

fn entry(device: Device, time_ms: u64, payload: &[u8]) -> Entry {
    let mapping = B256::repeat_byte(0x3a);
    let payload = Bytes::copy_from_slice(payload);
    Entry { device, mapping, time_ms, delay_seconds: 0, possible_duplicate: false, signed: None, payload }
}

fn batch(entries: Vec<Entry>) -> Batch {
    let gateways = vec![Address::repeat_byte(0xa1), Address::repeat_byte(0xa2)];
    let stream = Stream { owner: Address::repeat_byte(0x0e), gateways, is_quorum: true };
    Batch { stream, parent: B256::repeat_byte(0x77), entries }
}

fn sample() -> Batch {
    batch(vec![
        entry(instance("urn:x:17", &[]), 1_300, b"on"),
        Entry { possible_duplicate: true, delay_seconds: 9, ..entry(Device::Thing(B256::repeat_byte(0x55)), 5, b"") },
        entry(instance("urn:x:2", &["2"]), 1_000, b"off"),
    ])
}

fn fault(batch: &Batch) -> Option<BatchFault> {
    Batch::decode(&batch.encode()).err()
}

#[test]
fn encoding_matches_golden_bytes() {
    let word = |byte: &str| byte.repeat(32);
    let golden = [
        format!("01{}{}01", word("77"), "0e".repeat(20)),
        format!("02{}{}", "a1".repeat(20), "a2".repeat(20)),
        format!("02 01{}e807{}0675726e3a783a 00{}05", word("3a"), word("f1"), word("3a")),
        format!("03 0000ac02023137026f6e 01050009{}00 0002000132010132036f6666", word("55")),
    ];
    let golden = hex::decode(golden.concat().replace(' ', "")).unwrap();
    assert_eq!(hex::encode(sample().encode()), hex::encode(&golden));
    assert_eq!(Batch::decode(&golden), Ok(sample()));
}

#[test]
fn stream_id_is_the_hash_of_its_abi_encoding() {
    let words = ["0e".repeat(20), "60".into(), "01".into(), "02".into(), "a1".repeat(20), "a2".repeat(20)];
    let encoded = hex::decode(words.map(|word| format!("{word:0>64}")).concat()).unwrap();
    assert_eq!(sample().stream.id(), keccak256(encoded));
}

#[test]
fn threshold_is_more_than_two_thirds() {
    let stream = |count, is_quorum| Stream { owner: Address::ZERO, gateways: vec![Address::ZERO; count], is_quorum };
    assert_eq!([1, 2, 3, 4, 6, 7, 64].map(|count| stream(count, true).threshold()), [1, 2, 3, 3, 5, 5, 43]);
    assert_eq!(stream(4, false).threshold(), 1);
}

#[test]
fn no_mutation_is_another_encoding_of_the_same_batch() {
    let encoded = sample().encode();
    for position in 0..encoded.len() {
        assert_eq!(Batch::decode(&encoded[..position]), Err(BatchFault::Malformed));
        for byte in [0, 1, 2, 4, 0x7f, 0x80, 0xff] {
            let mut replaced = encoded.clone();
            let mut inserted = encoded.clone();
            replaced[position] = byte;
            inserted.insert(position + 1, byte);
            assert_eq!(Batch::decode(&replaced) == Ok(sample()), replaced == encoded);
            assert_ne!(Batch::decode(&inserted), Ok(sample()));
        }
    }
    let padded_count = [&encoded[..54], &[0x82, 0][..], &encoded[55..]].concat();
    assert_eq!(Batch::decode(&padded_count), Err(BatchFault::NotCanonical));
    assert_eq!(Batch::decode(&[&[2][..], &encoded[1..]].concat()), Err(BatchFault::UnknownVersion));
}

#[test]
fn extreme_times_and_a_prefix_that_splits_a_character_round_trip() {
    let batch = batch(vec![entry(instance("urn:ä", &[]), u64::MAX, b""), entry(instance("urn:ö", &[]), 0, b"")]);
    assert_eq!(Batch::decode(&batch.encode()), Ok(batch));
}

#[test]
fn enforces_each_limit_at_its_edge() {
    let one = |device| batch(vec![entry(device, 0, b"")]);
    let entries = |count| batch(vec![entry(instance("a", &[]), 0, b""); count]);
    let gateways =
        |count| Batch { stream: Stream { gateways: vec![Address::ZERO; count], ..sample().stream }, ..sample() };
    let bytes = |length: usize| {
        let with = |payload: usize| batch(vec![entry(instance("a", &[]), 0, &vec![0; payload])]);
        with(length - (with(length).encode().len() - length))
    };
    let cases: [(&dyn Fn(usize) -> Batch, _, _); 5] = [
        (&entries, Rules::LATEST.limits.batch_messages_max, BatchFault::EntryCount),
        (&gateways, Rules::LATEST.limits.request_gateways_max, BatchFault::GatewayCount),
        (&bytes, Rules::LATEST.limits.batch_bytes_max, BatchFault::TooLarge),
        (
            &|length| one(instance(&"a".repeat(length), &[])),
            Rules::LATEST.limits.thing_id_bytes_max,
            BatchFault::IdTooLong,
        ),
        (
            &|count| one(instance("a", &vec!["v"; count])),
            Rules::LATEST.limits.fleet_variables_max,
            BatchFault::ValueCount,
        ),
    ];
    for (build, limit, expected) in cases {
        assert_eq!((fault(&build(limit)), fault(&build(limit + 1))), (None, Some(expected)));
    }
    assert_eq!(fault(&entries(0)), Some(BatchFault::EntryCount));
    assert_eq!(fault(&gateways(0)), Some(BatchFault::GatewayCount));
}

#[test]
fn signed_batch_has_no_gateways_and_no_flags() {
    let signed = Some(Signed { sequence: 300, signature: Bytes::from_static(b"sig") });
    let first = Entry { signed, mapping: B256::ZERO, ..entry(Device::Thing(B256::repeat_byte(7)), 5, b"p") };
    let header = [&[0x81][..], &[8; 32], &[9; 20]].concat();
    let golden = [&header[..], &[1, 0], &[0; 32], &[5, 1, 0, 0, 0], &[7; 32], b"\x01p\xac\x02\x03sig"].concat();
    let batch = Batch::of_signed([first.clone()].into()).following(Address::repeat_byte(9), B256::repeat_byte(8));
    assert_eq!((Batch::decode(&golden), batch.encode()), (Ok(batch), golden));
    let flagged = Batch::of_signed([Entry { possible_duplicate: true, ..first.clone() }].into());
    assert_eq!(Batch::decode(&flagged.encode()), Err(BatchFault::NotCanonical));
    let mut mixed = sample();
    mixed.entries.push(first);
    assert_eq!(Batch::decode(&mixed.encode()), Err(BatchFault::NotCanonical));
}

#[test]
fn outline_has_the_source_and_the_delay_of_each_entry() {
    let mut unsigned = sample();
    unsigned.entries.push(Entry { delay_seconds: 301, ..entry(instance("urn:x:9", &["9", "b"]), 7, b"late") });
    let signed = Some(Signed { sequence: 300, signature: Bytes::from_static(&[7; 64]) });
    let sign = |device| Entry { signed: signed.clone(), ..entry(device, 7, b"signed") };
    let signed = Batch::of_signed(vec![sign(instance("urn:x:1", &[])), sign(Device::Thing(B256::repeat_byte(9)))]);
    for batch in [unsigned, signed] {
        let expected = batch.entries.iter().map(|entry| {
            let (Device::Thing(source) | Device::Instance { fleet: source, .. }) = entry.device;
            EntryOutline { source, delay_seconds: entry.delay_seconds }
        });
        let encoded = batch.encode();
        assert_eq!(Batch::outline(&encoded).unwrap(), Vec::from_iter(expected));
        assert_eq!(Batch::outline(&encoded[..encoded.len() - 1]), Err(BatchFault::Malformed));
    }
}
