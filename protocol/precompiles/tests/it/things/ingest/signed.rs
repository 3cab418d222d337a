//! Tests of batches of signed messages, and of the keys that they read.
use super::{NOW_MS, Site, bits, confirmed, gateway, invalid, refunds};
use crate::things::{OTHER, OWNER, send, transfer};
use alloy_primitives::{Address, B256, Bytes, keccak256};
use alloy_sol_types::SolCall;
use p256::ecdsa::{Signature, SigningKey, signature::hazmat::PrehashSigner};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{
    DeviceMessage,
    IThings::{self, BatchFault, KeyType, Message, TrustLevel},
    OPTION_NO_LATEST,
    batch::{Batch, Entry},
    digest, key_hash,
    signers::signers,
};
use pervade_evm_ext::test_utils::DOMAIN;

fn secret(device: usize) -> SigningKey {
    SigningKey::from_slice(keccak256(device.to_string()).as_slice()).unwrap()
}

fn compressed(device: usize) -> Bytes {
    secret(device).verifying_key().to_encoded_point(true).as_bytes().to_vec().into()
}

impl Site {
    fn thing(&self, device: usize) -> B256 {
        self.reading(device, 0).device.thing()
    }

    fn with_keys(mut self, devices: usize) -> Self {
        for device in 0..devices {
            let call =
                IThings::rotateKeyCall { thing: self.thing(device), keyType: KeyType::P256, key: compressed(device) };
            send(&mut self.harness, OWNER, &call).unwrap();
        }
        self
    }

    fn signed(&self, device: usize, sequence: u64, payload: &'static str) -> (usize, Message) {
        let thing = self.thing(device);
        let payload = Bytes::from(payload);
        let signature = Bytes::new();
        let message = Message { thing, sequence, observedAtMs: NOW_MS, mappingId: self.mapping, payload, signature };
        let digest = digest(&DeviceMessage::of(&message, 1, keccak256(&message.payload)), DOMAIN);
        let signature: Signature = secret(device).sign_prehash(digest.as_slice()).unwrap();
        (device, Message { signature: signature.to_vec().into(), ..message })
    }

    fn signed_batch(&self, messages: &[(usize, Message)]) -> Batch {
        let entry = |(device, message)| Entry::of_signed(self.reading(device, 0).device, message);
        Batch::of_signed(messages.iter().cloned().map(entry).collect())
    }
}

const WARM: &str = r#"{"t": 20}"#;

#[test]
fn anyone_publishes_each_signed_entry_once_with_the_logs_of_publish_batch() {
    let [mut site, mut twin] = [(); 2].map(|()| Site::new(1, TrustLevel::Device, 3).with_keys(2));
    let messages = [
        site.signed(0, 9, WARM),
        (1, Message { sequence: 4, ..site.signed(1, 3, WARM).1 }),
        site.signed(1, 5, "{}"),
        site.signed(1, 4, WARM),
        site.signed(0, 9, WARM),
        site.signed(0, 2, "undecodable"),
        site.signed(0, 2, WARM),
        site.signed(2, 1, WARM),
        site.signed(3, 1, WARM),
    ];
    let batch = site.signed_batch(&messages);
    assert_eq!(send(&mut site.harness, OTHER, &confirmed(&batch, &[0])), invalid(BatchFault::MalformedConfirmations));
    assert_eq!(send(&mut site.harness, OTHER, &confirmed(&batch, &[])), Ok(bits(0b100_1101)));
    let call = IThings::publishBatchCall { messages: messages.map(|(_, message)| message).to_vec() };
    assert_eq!(send(&mut twin.harness, OTHER, &call).unwrap(), [0, 4, 0, 0, 2, 5, 0, 4, 1]);
    assert_eq!(site.harness.logs, twin.harness.logs);

    let logs = &site.harness.logs;
    let found = signers(logs).into_iter().map(|(position, it)| (logs[position].topics()[1], it.key, it.sequence));
    let origin = |(device, sequence)| (site.thing(device), key_hash(1, &compressed(device)), sequence);
    assert_eq!(Vec::from_iter(found), [(0, 9), (1, 4), (0, 2)].map(origin));
    assert!(site.events::<IThings::Published>().iter().map(|event| event.sequence).eq([5]));
    assert_eq!(send(&mut site.harness, OTHER, &confirmed(&batch, &[])), Ok(bits(0)));
}

#[test]
fn signed_batch_cannot_overtake_its_parent() {
    let mut site = Site::new(1, TrustLevel::Device, 1).with_keys(1);
    let first = site.signed_batch(&[site.signed(0, 1, WARM)]).following(OWNER, B256::ZERO);
    let second = site.signed_batch(&[site.signed(0, 2, WARM)]).following(OWNER, keccak256(first.encode()));
    assert_eq!(send(&mut site.harness, gateway(0), &confirmed(&second, &[])), Ok(bits(0)));
    assert_eq!((site.events::<IThings::BatchStale>().len(), site.harness.logs.len()), (1, 1));

    assert_eq!(send(&mut site.harness, gateway(0), &confirmed(&first, &[])), Ok(bits(1)));
    // Another sender, another owner and the stream of the same owner and gateway each have a head of their own.
    let other = site.signed_batch(&[site.signed(0, 3, WARM)]);
    send(&mut site.harness, OTHER, &confirmed(&other.clone().following(OWNER, B256::ZERO), &[])).unwrap();
    send(&mut site.harness, gateway(0), &confirmed(&other.following(OTHER, B256::ZERO), &[])).unwrap();
    assert_eq!(site.head().head, B256::ZERO);
    assert_eq!(send(&mut site.harness, gateway(0), &confirmed(&second, &[])), Ok(bits(1)));
}

#[test]
fn dry_run_of_a_signed_batch_needs_no_parent_and_covers_the_refund() {
    let [mut real, mut dry] = [(); 2].map(|()| Site::new(1, TrustLevel::Device, 1).with_keys(1));
    refunds::allow(&mut real, 1 << 50, 1 << 50);
    real.harness.evm.ctx.block.basefee = 7;
    let batch = real.signed_batch(&[real.signed(0, 1, WARM)]);
    let first = batch.clone().following(OWNER, B256::ZERO);
    assert_eq!(send(&mut real.harness, gateway(0), &confirmed(&first, &[])), Ok(bits(1)));
    assert_eq!(real.events::<IThings::GatewayRefunded>().len(), 1);

    let pipelined = batch.following(OWNER, B256::repeat_byte(1));
    assert_eq!(send(&mut dry.harness, Address::ZERO, &confirmed(&pipelined, &[])), Ok(bits(1)));
    let needed = real.harness.gas_used;
    assert!((needed..needed + 10_000).contains(&dry.harness.gas_used), "{} for {needed}", dry.harness.gas_used);
}

#[test]
fn an_empty_signature_does_not_make_an_entry_attested() {
    let mut site = Site::new(1, TrustLevel::Gateway, 2).with_keys(1);
    let bare = [0, 1].map(|device| (device, Message { signature: Bytes::new(), ..site.signed(device, 1, WARM).1 }));
    let call = confirmed(&site.signed_batch(&bare), &[]);
    assert_eq!(send(&mut site.harness, gateway(0), &call), Ok(bits(0)));
}

#[test]
fn owner_pays_for_its_signed_entries_but_not_for_the_signatures_of_forgeries() {
    let [short, long] = [64, 1_024].map(|bytes| {
        let mut site = refunds::site(1 << 50, 1 << 50).with_keys(1);
        let forged = (0, Message { signature: vec![1; bytes].into(), ..site.signed(0, 2, WARM).1 });
        let call = confirmed(&site.signed_batch(&[site.signed(0, 1, WARM), forged]), &[]);
        refunds::submit(&mut site, gateway(0), THINGS_ADDRESS, call.abi_encode()).1
    });
    assert!(short > 0 && long < short + short / 100, "{short} and {long}");
}

#[test]
fn a_key_of_any_form_takes_one_slot_per_word_and_leaves_none_behind() {
    let mut site = Site::new(1, TrustLevel::Device, 1);
    let thing = site.thing(0);
    let point = secret(0).verifying_key().to_encoded_point(false).as_bytes().to_vec();
    let edwards = ed25519_dalek::SigningKey::from_bytes(&[1; 32]).verifying_key().to_bytes().to_vec();
    site = site.with_keys(1);
    transfer(&mut site.harness, site.fleet, OWNER, OTHER);
    assert!(send(&mut site.harness, OTHER, &IThings::thingOfCall { thing }).unwrap().key.is_empty());
    let without_key = site.slots() - 1;
    for (kind, key) in [
        (KeyType::None, Vec::new()),
        (KeyType::P256, [&point[..], &site.mapping[..]].concat()),
        (KeyType::P256, [&[2][..], &point[1..33]].concat()),
        (KeyType::P256, point[1..].to_vec()),
        (KeyType::P256, [&[3][..], &point[1..33]].concat()),
        (KeyType::P256, point.clone()),
        (KeyType::Ed25519, edwards),
    ] {
        let call = IThings::rotateKeyCall { thing, keyType: kind, key: key.into() };
        send(&mut site.harness, OTHER, &call).unwrap();
        let found = send(&mut site.harness, OTHER, &IThings::thingOfCall { thing }).unwrap();
        assert_eq!((site.slots(), found.keyType, found.key), (without_key + call.key.len() / 32, kind, call.key));
    }
}

#[test]
fn a_signature_adds_little_more_than_its_verification_and_its_sequence_number() {
    const DEVICES: usize = 32;
    let mut site = Site::new(1, TrustLevel::Gateway, DEVICES).with_keys(DEVICES);
    send(&mut site.harness, OWNER, &IThings::setOptionsCall { thing: site.fleet, options: OPTION_NO_LATEST }).unwrap();
    let mut costs = Vec::new();
    // The first round creates the slots.
    for sequence in [1, 2] {
        let unsigned = site.call((0..DEVICES).map(|device| site.reading(device, 20)).collect(), &[]);
        let messages = Vec::from_iter((0..DEVICES).map(|device| site.signed(device, sequence, WARM)));
        for call in [unsigned, confirmed(&site.signed_batch(&messages), &[])] {
            assert_eq!(send(&mut site.harness, gateway(0), &call).unwrap().count_ones(), DEVICES);
            assert_eq!(site.harness.logs.len(), DEVICES + 1);
            costs.push((site.harness.gas_used / DEVICES as u64, call.batch.len() / DEVICES));
        }
    }
    let unsigned = costs[2];
    let signed = costs[3];
    println!("gas and bytes of calldata per message: unsigned {unsigned:?}, signed {signed:?}");
    assert!(signed.0 - unsigned.0 <= 17_200 && signed.1 - unsigned.1 <= 66);
}
