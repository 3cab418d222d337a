//! Tests of batches and encodings, and the examples that the tests of the store share.
use super::*;
use crate::{decode_messages, encode_messages};
use alloy_primitives::hex;
use hmac::{Hmac, Mac};
use sha2::Sha256;
use std::{env, fs, path::PathBuf};

pub const GATEWAY: Address = Address::repeat_byte(0x6a);
/// Noon of a day in 2027.
pub const NOON_MS: u64 = 21_000 * DAY_MS + 12 * HOUR_MS;

pub fn fleet() -> Definition {
    let owner = Address::repeat_byte(0x0a);
    let secret = B256::repeat_byte(0x5e);
    Definition { owner, secret, id: "urn:acme:meter:{{N}}".into(), description: "{}".into(), is_fleet: true }
}

pub fn device_id(device: usize) -> String {
    format!("urn:acme:meter:{device:07}")
}

pub fn tag(device: usize) -> B256 {
    fleet().device(&device_id(device)).tag
}

pub fn message(device: usize, time_ms: u64, payload: &str) -> DeviceMessage {
    let message = Message { time_ms, payload: Bytes::copy_from_slice(payload.as_bytes()), ..Message::default() };
    DeviceMessage { device_id: device_id(device), message }
}

/// Dates a message. A payload that starts with `A:B:` has readings from A to B days before its arrival.
pub fn date(message: &Message) -> Span {
    let before = |days: u8| message.time_ms - u64::from(days - b'0') * DAY_MS;
    match message.payload[..] {
        [first, b':', last, b':', ..] => Span { first_ms: before(first), last_ms: before(last) },
        _ => Span::at(message.time_ms),
    }
}

fn erase(contents: &mut Contents, header: Header, device: usize) {
    let tombstone =
        Tombstone { device: Some(tag(device)), last_day: u32::MAX, before_batch: 2, ..Tombstone::default() };
    contents.erase(&Erasure::of(&Commitment { number: 1, block_number: 1, block_time: 1, header }, [tombstone]));
}

fn redacted() -> Contents {
    let (_, mut contents) = example();
    contents.hide(|_, dated| dated.index == 0);
    contents
}

fn example_messages() -> Vec<DeviceMessage> {
    let mut messages = vec![message(0, NOON_MS + 5, "21.5"), message(1, NOON_MS, "7"), message(0, NOON_MS + 900, "22")];
    messages[1].message.mapping = B256::repeat_byte(0x33);
    messages[1].message.signature = Bytes::from_static(&[0x51, 0x52]);
    messages[2].message.possible_duplicate = true;
    messages
}

/// Returns a batch of two devices with fixed seeds.
pub fn example() -> (Header, Contents) {
    let (mut header, mut contents) = build(example_messages()).unwrap();
    contents.entries.iter_mut().zip(1..).for_each(|(entry, byte)| entry.messages.seed = Some([byte; SEED_BYTES]));
    header.root = hashes::root(contents.trie_entries(&header));
    (header, contents)
}

pub fn golden_path(name: &str) -> PathBuf {
    [env!("CARGO_MANIFEST_DIR"), "golden", name].iter().collect()
}

pub fn assert_golden(name: &str, actual: &str) {
    if env::var_os("REWRITE").is_some() {
        fs::write(golden_path(name), actual).unwrap();
    }
    assert_eq!(actual, fs::read_to_string(golden_path(name)).unwrap(), "a format changed; give it a new version");
}

fn build(messages: Vec<DeviceMessage>) -> Result<(Header, Contents), Invalid> {
    Contents::build(&fleet(), BTreeMap::new(), GATEWAY, 1, messages, date)
}

fn receive(header: &Header, scope: &Scope, bytes: &[u8]) -> Result<(), Invalid> {
    Contents::decode(fleet().stream(), bytes)?.verify(header, scope)
}

fn scoped(header: &Header, contents: &Contents, devices: &[usize]) -> (Scope, Contents) {
    let tags = devices.iter().copied().map(tag).collect();
    let mut part = contents.clone();
    part.build_trie(header);
    part.narrow(header, &tags);
    (Scope::Devices(tags), part)
}

#[test]
fn encodings_have_the_golden_bytes() {
    let (header, mut contents) = example();
    let whole = contents.encode();
    erase(&mut contents, header, 1);
    let encodings = [
        ("definition", fleet().encode()),
        ("submission", encode_messages(&example_messages())),
        ("root", header.root.to_vec()),
        ("whole", whole),
        ("redacted", redacted().encode()),
        ("scoped", scoped(&header, &contents, &[0, 1, 2]).1.encode()),
    ];
    assert_golden("wire-3.txt", &encodings.map(|(name, bytes)| format!("{name} {}\n", hex::encode(bytes))).concat());
    assert_eq!(Definition::decode(&fleet().encode()), Ok(fleet()));
    assert_eq!(decode_messages(&encode_messages(&example_messages())), Ok(example_messages()));
}

#[test]
fn salts_are_the_hmac_of_the_index_under_a_fresh_seed() {
    let (_, contents) = build(example_messages()).unwrap();
    let messages = &contents.entries[0].messages;
    let seed = &messages.seed.unwrap();
    for (salt, index) in messages.salts().zip(0..) {
        Hmac::<Sha256>::new_from_slice(seed).unwrap().chain_update([index]).verify_slice(salt.as_slice()).unwrap();
    }
    assert_ne!(*seed, contents.entries[1].messages.seed.unwrap());
    assert_ne!(*seed, build(example_messages()).unwrap().1.entries[0].messages.seed.unwrap());
}

#[test]
fn no_byte_of_an_exported_batch_can_be_changed_removed_or_added() {
    let (header, whole) = example();
    for (scope, contents) in [scoped(&header, &whole, &[0, 2]), (Scope::Whole, whole), (Scope::Whole, redacted())] {
        let bytes = contents.encode();
        assert_eq!(receive(&header, &scope, &bytes), Ok(()));
        assert!(receive(&header, &scope, &[&bytes[..], &[0]].concat()).is_err());
        for offset in 0..bytes.len() {
            assert!(receive(&header, &scope, &bytes[..offset]).is_err());
            for bit in 0..8 {
                let mut changed = bytes.clone();
                changed[offset] ^= 1 << bit;
                assert!(receive(&header, &scope, &changed).is_err(), "bit {bit} at {offset}");
            }
        }
    }
}

#[test]
fn a_peer_cannot_omit_reorder_or_add_anything() {
    let (header, whole) = example();
    let check = |(scope, mut contents): (Scope, Contents), change: &dyn Fn(&mut Contents)| {
        change(&mut contents);
        receive(&header, &scope, &contents.encode()).unwrap_err()
    };
    let all = || (Scope::Whole, whole.clone());
    let first = || scoped(&header, &whole, &[0]);
    assert_eq!(check(all(), &|contents| _ = contents.entries.pop()), Invalid::Count);
    assert_eq!(check(all(), &|contents| contents.entries[0].messages.list.reverse()), Invalid::Root);
    assert_eq!(check(all(), &|contents| contents.entries[0].messages.list.clear()), Invalid::Empty);
    assert_eq!(check(all(), &|contents| contents.evidence = first().1.evidence), Invalid::Scope);
    assert_eq!(check(all(), &|contents| contents.entries = vec![whole.entries[1].clone(); 3]), Invalid::Scope);
    assert_eq!(check(first(), &|contents| contents.entries.clear()), Invalid::Root);
    assert_eq!(check(first(), &|contents| _ = contents.entries[0].messages.list.pop()), Invalid::Root);
    assert_eq!(check(first(), &|contents| *contents = Contents::default()), Invalid::Scope);
    assert_eq!(check(first(), &|contents| contents.entries = whole.entries.clone()), Invalid::Scope);
    assert_eq!(
        check(first(), &|contents| contents.evidence = scoped(&header, &whole, &[0, 1]).1.evidence),
        Invalid::Root
    );
    let absent = scoped(&header, &whole, &[2]);
    assert_eq!(check(absent, &|contents| _ = contents.evidence.erased.insert(tag(2), B256::ZERO)), Invalid::Root);
}

#[test]
fn an_owner_cannot_commit_a_false_header() {
    let (header, mut contents) = example();
    let check = |contents: &Contents, header: Header| contents.verify(&header, &Scope::Whole);
    assert_eq!(check(&contents, Header { count: 2, ..header }), Err(Invalid::Count));
    assert_eq!(check(&contents, Header { count: 4, ..header }), Err(Invalid::Count));
    assert_eq!(check(&contents, Header { first_ms: header.first_ms + 1, ..header }), Err(Invalid::TimeSpan));
    assert_eq!(check(&contents, Header { last_ms: header.last_ms - 1, ..header }), Err(Invalid::TimeSpan));
    assert_eq!(check(&contents, Header { sequence: 2, ..header }), Err(Invalid::Root));
    assert_eq!(
        Contents::decode(B256::ZERO, &contents.encode()).unwrap().verify(&header, &Scope::Whole),
        Err(Invalid::Root)
    );
    erase(&mut contents, header, 0);
    let accepted = [1, 2, 256, 257].map(|count| check(&contents, Header { count, ..header }).is_ok());
    assert_eq!(accepted, [false, true, true, false]);
}

#[test]
fn long_batches_are_accepted_up_to_each_limit() {
    let check = |max: usize, messages: &dyn Fn(usize) -> Vec<DeviceMessage>| {
        let (header, contents) = build(decode_messages(&encode_messages(&messages(max))).unwrap()).unwrap();
        assert_eq!(receive(&header, &Scope::Whole, &contents.encode()), Ok(()));
        let Err(Invalid::Limit { value, .. }) = build(messages(max + 1)) else { panic!("{max} can be exceeded") };
        assert_eq!(value, max as u64 + 1);
    };
    let empty = message(0, NOON_MS, "");
    let with = |message: Message| vec![DeviceMessage { message, ..empty.clone() }];
    check(DEVICE_MESSAGES_MAX, &|count| vec![empty.clone(); count]);
    check(BATCH_MESSAGES_MAX, &|count| (0..count).map(|index| message(index % 300, NOON_MS, "")).collect());
    check(DEVICE_ID_BYTES_MAX, &|size| vec![DeviceMessage { device_id: "x".repeat(size), ..empty.clone() }]);
    check(PAYLOAD_BYTES_MAX, &|size| with(Message { payload: vec![0; size].into(), ..Message::default() }));
    check(SIGNATURE_BYTES_MAX, &|size| with(Message { signature: vec![0; size].into(), ..Message::default() }));
    check(BATCH_BYTES_MAX, &|size| {
        let payload = |index| "x".repeat((size + index) / 512 - empty.size());
        (0..512).map(|index| message(index, NOON_MS, &payload(index))).collect()
    });
}

#[test]
fn scopes_and_definitions_are_accepted_up_to_their_limits() {
    let (header, whole) = example();
    for (extra, is_accepted) in [(0, true), (1, false)] {
        let (scope, contents) = scoped(&header, &whole, &Vec::from_iter(0..SCOPE_DEVICES_MAX + extra));
        assert_eq!(
            [scope.check(), receive(&header, &scope, &contents.encode())].map(|result| result.is_ok()),
            [is_accepted; 2]
        );
        let definition = Definition { description: "x".repeat(DESCRIPTION_BYTES_MAX + extra), ..fleet() };
        assert_eq!(Definition::decode(&definition.encode()).is_ok(), is_accepted);
    }
}

#[test]
fn invalid_submissions_are_rejected() {
    let error = |messages| build(messages).err();
    let span = |last_ms| vec![message(0, NOON_MS, ""), message(1, last_ms, "")];
    assert_eq!(error(Vec::new()), Some(Invalid::Empty));
    for id in ["", "a\0"] {
        assert_eq!(error(vec![DeviceMessage { device_id: id.into(), message: Message::default() }]), Some(Invalid::Id));
    }
    let thing = Definition { id: device_id(0), is_fleet: false, ..fleet() };
    assert_eq!(
        Contents::build(&thing, BTreeMap::new(), GATEWAY, 1, span(NOON_MS), date).err(),
        Some(Invalid::OtherDevice)
    );
    assert_eq!(decode_messages(&[2, 0]), Err(Invalid::Version(2)));
    assert!(matches!(decode_messages(&[[1].as_slice(), &[0xff; 11]].concat()), Err(Invalid::Malformed(_))));
}

#[test]
fn debug_output_has_no_private_data() {
    let (header, contents) = example();
    let commitment = Commitment { number: 1, block_number: 1, block_time: 1, header };
    let proof = scoped(&header, &contents, &[0]).1.into_proof(commitment, tag(0));
    let output = format!("{:?} {:?} {proof:?}", fleet(), example_messages());
    let salt = hex::encode(fleet().device(&device_id(0)).salt);
    assert!(["acme", "5e5e5e", "32312e35", "21.5", &salt].iter().all(|secret| !output.contains(secret)), "{output}");
}

#[test]
fn a_tag_binds_the_key_of_its_device() {
    let key = "secp256k1:0x0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798";
    for mut definition in [fleet(), Definition { id: device_id(0), is_fleet: false, ..fleet() }] {
        definition.set_keys(&[(device_id(0), crate::DeviceKey::parse(key).unwrap())].into()).unwrap();
        let Device { tag, id, salt, owner, .. } = definition.device(&device_id(0));
        let has_tag = |id: &str, key| {
            Device::derive(definition.stream(), owner, id.into(), salt, key).is_ok_and(|it| it.tag == tag)
        };
        let other = key.replace("0x02", "0x03");
        assert!(has_tag(&id, Some(key)) && !has_tag(&id, Some(&other)));
        assert!(!has_tag(&id, None) && !has_tag(&format!("{id}\n{key}"), None));
        definition.description = definition.description.replace(":02", ":07");
        assert_eq!(Definition::decode(&definition.encode()), Err(Invalid::Key));
    }
}
