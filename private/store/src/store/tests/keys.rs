//! Tests of enrolled keys, and of the signatures that the store verifies.
use super::*;
use alloy_primitives::hex;
use pervade_client::{Key, MessageNumber, P256Key, SigningDomain};
use pervade_semantics::{DecodedPayload, SignedPart};
use sha2::{Digest, Sha256};
use std::{
    collections::BTreeSet,
    ops::Range,
    sync::atomic::{AtomicUsize, Ordering},
    thread,
    time::{Duration, Instant},
};

const DOMAIN: SigningDomain = SigningDomain { chain_id: 7, genesis_hash: B256::ZERO };
const MAPPING: B256 = B256::repeat_byte(9);

fn key(seed: u8) -> P256Key {
    P256Key::new(&B256::repeat_byte(seed)).unwrap()
}

fn key_text(seed: u8) -> String {
    format!("p256:{}", hex::encode(key(seed).public_key()))
}

fn rows(devices: Range<usize>, seed: u8) -> Vec<String> {
    let text = key_text(seed);
    devices.map(|device| format!("{}={text}", device_id(device))).collect()
}

/// Returns the tag that a device has if its key is in the description.
fn keyed_tag(device: usize, seed: u8) -> B256 {
    let mut definition = fleet();
    definition.set_keys(&[(device_id(device), DeviceKey::parse(&key_text(seed)).unwrap())].into()).unwrap();
    definition.device(&device_id(device)).tag
}

/// Returns a message of a device with key 1, which the key `seed` has signed.
fn signed(device: usize, seed: u8) -> DeviceMessage {
    let signer = pervade_client::Device::new(GATEWAY, "", key(seed), DOMAIN).with_thing(keyed_tag(device, 1));
    let envelope = signer.message(MessageNumber { generation: 1, sequence: 0 }, NOON_MS, MAPPING, b"1").unwrap();
    let mut next = message(device, NOON_MS, "1");
    next.message.mapping = MAPPING;
    next.message.signature =
        [&[0; 40][..], &NOON_MS.to_be_bytes(), &MAPPING[..], &envelope.signature[..]].concat().into();
    next
}

fn commit_to(store: &Store, definition: &Definition, number: u64, messages: Vec<DeviceMessage>) -> Commitment {
    let commitment = commitment(number, store.stage(definition, GATEWAY, number, messages, date).unwrap());
    assert!(store.promote(definition.stream(), &commitment).unwrap());
    commitment
}

#[test]
fn enrollment_skips_known_keys_names_bad_ones_and_never_changes_a_tag_with_messages() {
    let directory = directory();
    let stream = fleet().stream();
    let store = Store::open(directory.path()).unwrap();
    let first = store.enroll_keys(fleet(), &rows(0..3, 1), &BTreeSet::new()).unwrap().definition;
    commit_to(&store, &first, 1, vec![signed(0, 1), message(3, NOON_MS, "1")]);
    let repeated = store.enroll_keys(first.clone(), &rows(0..3, 1), &BTreeSet::new()).unwrap();
    assert_eq!((&repeated.definition, repeated.added), (&first, 0));

    let mixed = [rows(0..2, 2), rows(3..5, 1), vec!["urn:a=p256:02".into(), "=".into()]].concat();
    let EnrolledKeys { definition, added, replaced, shared, rejected } =
        store.enroll_keys(first.clone(), &mixed, &BTreeSet::new()).unwrap();
    let expected = [(0, Invalid::KeyConflict), (2, Invalid::KeyConflict), (4, Invalid::Key), (5, Invalid::Id)];
    assert_eq!((added, replaced, rejected), (2, vec![1], expected.into()));
    assert_eq!(shared, [3], "device 4 gets the key of devices 0 and 2");
    let tags = |of: &Definition| [0, 1, 3, 4].map(|device| store.defined_device(of, &device_id(device)).unwrap().tag);
    assert_eq!(tags(&definition), [keyed_tag(0, 1), keyed_tag(1, 2), tag(3), keyed_tag(4, 1)]);
    assert_eq!(tags(&first), [keyed_tag(0, 1), keyed_tag(1, 1), tag(3), tag(4)]);
    let mut lost = fleet();
    lost.set_key_page(B256::ZERO).unwrap();
    assert_eq!(tags(&lost), [keyed_tag(0, 1), tag(1), tag(3), tag(4)]);

    assert_eq!(store.unsigned_devices(stream), 1);
    store.apply_tombstone(stream, 0, &tombstone(Some(keyed_tag(0, 1)), 2)).unwrap();
    assert_eq!(store.unsigned_devices(stream), 1);
    assert!(!Remains::of(directory.path()).contain(device_id(0)));
}

#[test]
fn a_store_remembers_its_own_verdicts_and_takes_none_from_a_peer() {
    let own = directory();
    let other = directory();
    let stream = fleet().stream();
    let store = Store::open(own.path()).unwrap();
    store.verify_on_arrival(DOMAIN, || |_: &Message, _, _| None);
    let definition = store.enroll_keys(fleet(), &rows(0..3, 1), &BTreeSet::new()).unwrap().definition;
    let commitment = commit_to(&store, &definition, 1, vec![signed(0, 1), signed(1, 1), signed(1, 2), signed(2, 2)]);
    drop(store);
    let verdicts = |store: &Store, domain| {
        let mut messages = store.batch(stream, 1).unwrap().unwrap();
        messages.sort_by_key(|stored| stored.device_id.clone());
        let is_valid = |stored: &StoredMessage| stored.read(domain, |_| Some(Default::default())).is_ok();
        Vec::from_iter(messages.iter().map(|stored| (stored.is_verified, is_valid(stored))))
    };
    let store = Store::open(own.path()).unwrap();
    assert_eq!(verdicts(&store, DOMAIN), [(true, true), (false, true), (false, false), (false, false)]);

    let reader = Store::open(other.path()).unwrap();
    let elsewhere = SigningDomain { chain_id: 8, ..DOMAIN };
    reader.verify_on_arrival(elsewhere, || |_: &Message, _, _| None);
    let bytes = store.export_held(stream, 1, &Scope::Whole).unwrap().unwrap();
    reader.import_any(stream, &commitment, &Scope::Whole, &bytes).unwrap();
    assert_eq!(verdicts(&reader, elsewhere), [(false, false); 4]);
}

#[test]
fn threads_that_promote_the_same_batch_verify_it_once() {
    static VERIFICATIONS: AtomicUsize = AtomicUsize::new(0);
    let directory = directory();
    let store = Store::open(directory.path()).unwrap();
    store.verify_on_arrival(DOMAIN, || {
        VERIFICATIONS.fetch_add(1, Ordering::Relaxed);
        thread::sleep(Duration::from_millis(100));
        |_: &Message, _, _| None
    });
    let definition = store.enroll_keys(fleet(), &rows(0..1, 1), &BTreeSet::new()).unwrap().definition;
    let commitment = commitment(1, store.stage(&definition, GATEWAY, 1, vec![signed(0, 1)], date).unwrap());
    thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| assert!(store.promote(definition.stream(), &commitment).unwrap()));
        }
    });
    assert_eq!(VERIFICATIONS.load(Ordering::Relaxed), 1);
}

#[test]
fn a_meters_own_records_are_verified_on_arrival() {
    /// The generator of P-256, which is the public key of the secret 1.
    const POINT: &str = "046b17d1f2e12c4247f8bce6e563a440f277037d812deb33a0f4a13945d898c296\
                         4fe342e2fe1a7f9b8ee7eb4a7c0f9e162bce33576b315ececbb6406837bf51f5";
    fn decode(message: &Message) -> Option<DecodedPayload> {
        let signature = P256Key::new(&B256::with_last_byte(1)).ok()?.sign(&B256::new(Sha256::digest("genuine").into()));
        let record = SignedPart { bytes: message.payload.to_vec(), signature: signature.ok()?.into(), sequence: 7 };
        Some(DecodedPayload { signed: Some(record), ..DecodedPayload::default() })
    }
    let directory = directory();
    let store = Store::open(directory.path()).unwrap();
    store.verify_on_arrival(DOMAIN, || |message: &Message, _, _| decode(message));
    let definition = store
        .enroll_keys(fleet(), &[format!("{}=p256:{POINT}{MAPPING:x}", device_id(0))], &BTreeSet::new())
        .unwrap()
        .definition;
    for (batch, payload, expected) in [(1, "genuine", Some(7)), (2, "forged", None)] {
        let mut record = message(0, NOON_MS, payload);
        record.message.mapping = MAPPING;
        commit_to(&store, &definition, batch, vec![record]);
        let stored = store.batch(definition.stream(), batch).unwrap().unwrap().remove(0);
        let sequence = stored.read(DOMAIN, |_| decode(&stored.message)).ok().map(|it| it.signed.unwrap().sequence);
        assert_eq!((stored.is_verified, sequence), (expected.is_some(), expected));
    }
}

fn enrolls_and_restores(count: usize) {
    let directory = tempfile::tempdir().unwrap();
    let started = Instant::now();
    let [own, copy] = ["own", "copy"].map(|name| directory.path().join(name));
    let store = Store::open(&own).unwrap();
    let mut definition = fleet();
    let too_many = store.enroll_keys(fleet(), &rows(0..PAGE_KEYS_MAX + 1, 1), &BTreeSet::new());
    assert!(matches!(too_many, Err(Error::Invalid(Invalid::Limit { .. }))));
    for first in (0..count).step_by(PAGE_KEYS_MAX) {
        definition = store
            .enroll_keys(definition, &rows(first..count.min(first + PAGE_KEYS_MAX), 1), &BTreeSet::new())
            .unwrap()
            .definition;
    }
    println!("enrolled {count} keys in {:?}", started.elapsed());
    drop(store);
    Store::backup(&own, &copy).unwrap();
    let store = Store::open(&copy).unwrap();
    let started = Instant::now();
    store.verify_on_arrival(DOMAIN, || |_: &Message, _, _| None);
    commit_to(&store, &definition, 1, vec![signed(0, 1), signed(count / 2, 1), signed(count - 1, 1)]);
    println!("loaded them in {:?}", started.elapsed());
    assert_eq!(store.batch(definition.stream(), 1).unwrap().unwrap().iter().filter(|it| it.is_verified).count(), 3);
}

#[test]
fn keys_span_pages_and_survive_a_backup() {
    enrolls_and_restores(PAGE_KEYS_MAX + 1);
}

#[test]
fn slow_a_fleet_holds_a_million_keys() {
    enrolls_and_restores(1_000_000);
}
