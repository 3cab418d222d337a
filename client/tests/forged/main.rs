//! A node that lies is found out: thirteen kinds of forged answers, each made from one that holds.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::arithmetic_side_effects
)]
#[cfg(feature = "blocking")]
mod answers;
mod c_library;
#[cfg(feature = "http")]
mod chain;
mod world;

use alloy_primitives::{B256, U256};
use pervade_client::{LightClient, ProofError, ValidatorChange, row_slots, verify_row};
use pervade_contracts::addresses::CONTRACT_DATABASE_ADDRESS;
use pervade_light::LightError;
use world::{ACCOUNT, DATABASE, KEY, LONG, SHORT, TABLE, World, flip};

/// A client that trusts the genesis alone, at the head.
fn followed(world: &World) -> LightClient {
    let mut client = world.client();
    client.follow(&world.change).unwrap();
    assert!(client.finish(&world.head).unwrap());
    client
}

#[test]
fn what_holds_is_believed_across_a_change_of_the_validators() {
    let world = World::new();
    let client = followed(&world);
    assert_eq!(client.header().number, 900);
    let root = client.header().state_root;
    let account = world.account(ACCOUNT, &[]).verify(root, ACCOUNT, &[]).unwrap();
    assert_eq!((account.nonce, account.balance), (7, U256::from(1_000)));
    for (key, value) in [(KEY, SHORT), (LONG, &[7; 100][..])] {
        let slots = row_slots(DATABASE, TABLE, key);
        let proved = world.account(CONTRACT_DATABASE_ADDRESS, &slots);
        let proved = proved.verify(root, CONTRACT_DATABASE_ADDRESS, &slots).unwrap();
        assert_eq!(verify_row(&proved.slots, value).unwrap(), Some(value.to_vec().into()));
    }
    let receipt = world.receipt(1).verify(client.header(), world.hash(1)).unwrap();
    assert_eq!((receipt.succeeded, receipt.logs.len()), (true, 1));
}

#[test]
fn an_account_slot_or_row_that_is_not_there_is_proved_to_be_absent() {
    let world = World::new();
    let root = followed(&world).header().state_root;
    let nobody = ACCOUNT.create(9);
    let proved = world.account(nobody, &[B256::ZERO]).verify(root, nobody, &[B256::ZERO]).unwrap();
    assert_eq!((proved.nonce, &proved.slots[..]), (0, &[U256::ZERO][..]));
    let slots = row_slots(DATABASE, TABLE, B256::repeat_byte(0x99));
    let proved = world.account(CONTRACT_DATABASE_ADDRESS, &slots).verify(root, CONTRACT_DATABASE_ADDRESS, &slots);
    assert_eq!(verify_row(&proved.unwrap().slots, b"made up").unwrap(), None);
}

#[test]
fn a_client_goes_on_where_it_was_saved() {
    let world = World::new();
    let mut client = world.client();
    client.follow(&world.change).unwrap();
    let saved = client.save();
    let mut restored = LightClient::restore(world.chain, &saved).unwrap();
    assert_eq!(restored.hash(), client.hash());
    assert!(restored.finish(&world.head).unwrap());
    for end in [0, 3, 4, saved.len() / 2, saved.len() - 1] {
        assert!(LightClient::restore(world.chain, &saved[..end]).is_err(), "{end}");
    }
}

// 1
#[test]
fn another_genesis() {
    let world = World::new();
    let other = flip(&world.genesis, 40);
    assert!(LightClient::new(world.chain, world.chain.genesis_hash, &other, &world.first).is_err());
}

// 2
#[test]
fn other_validators_of_the_genesis() {
    let world = World::new();
    let refused = LightClient::new(world.chain, world.chain.genesis_hash, &world.genesis, &world.second);
    assert!(matches!(refused.err(), Some(ProofError::Light(LightError::LightStep { .. }))));
}

// 3
#[test]
fn a_header_that_was_changed_after_it_was_signed() {
    let world = World::new();
    let mut client = world.client();
    client.follow(&world.change).unwrap();
    let mut head = world.head.clone();
    head.header = world.header_with(|header| header.state_root = B256::repeat_byte(1));
    let refused = client.finish(&head).unwrap_err();
    assert!(matches!(refused, ProofError::Light(LightError::CertificateForOther { .. })), "{refused}");
}

// 4
#[test]
fn a_certificate_of_too_few() {
    let world = World::new();
    let mut client = world.client();
    client.follow(&world.change).unwrap();
    // Four of seven.
    let refused = client.finish(&world.head_signed_by(&[3, 4, 5, 6])).unwrap_err();
    assert!(
        matches!(refused, ProofError::Light(LightError::CertificatePower { signed: 4, total: 7, .. })),
        "{refused}"
    );
}

// 5
#[test]
fn a_certificate_of_strangers() {
    let world = World::new();
    let mut client = world.client();
    client.follow(&world.change).unwrap();
    let refused = client.finish(&world.head_signed_by(&[20, 21, 22, 23, 24, 25, 26])).unwrap_err();
    assert!(matches!(refused, ProofError::Light(LightError::CertificateSigner { .. })), "{refused}");
}

// 6
#[test]
fn a_signature_that_was_changed() {
    let world = World::new();
    let mut client = world.client();
    client.follow(&world.change).unwrap();
    let mut head = world.head.clone();
    let certificate = head.certificate.unwrap();
    head.certificate = Some(flip(&certificate, certificate.len() - 20));
    let refused = client.finish(&head).unwrap_err();
    assert!(matches!(refused, ProofError::Light(LightError::CertificateSignature { .. })), "{refused}");
}

// 7
#[test]
fn validators_that_no_header_names() {
    let world = World::new();
    let change = ValidatorChange { next_validators: World::members(&[40, 41, 42, 43]), ..world.change.clone() };
    assert!(world.client().follow(&change).is_err());
    // And none at all: the head names validators that nobody has told of.
    assert!(!world.client().finish(&world.head).unwrap());
}

// 8
#[test]
fn an_older_head() {
    let world = World::new();
    let mut client = followed(&world);
    let refused = client.follow(&world.change).unwrap_err();
    assert!(matches!(refused, ProofError::Light(LightError::LightStep { height: 700, .. })), "{refused}");
    assert_eq!(client.header().number, 900, "it stays where it was");
}

// 9
#[test]
fn an_account_with_another_balance_or_of_another_state() {
    let world = World::new();
    let root = followed(&world).header().state_root;
    let richer = world.account_as(ACCOUNT, &[], |account| account.balance += U256::ONE);
    assert_eq!(richer.verify(root, ACCOUNT, &[]), Err(ProofError::Account));
    let absent = world.account_as(ACCOUNT, &[], |account| (account.nonce, account.balance) = Default::default());
    assert_eq!(absent.verify(root, ACCOUNT, &[]), Err(ProofError::Account));
    let true_then = world.account(ACCOUNT, &[]);
    assert_eq!(true_then.verify(B256::repeat_byte(1), ACCOUNT, &[]), Err(ProofError::Account));
}

// 10
#[test]
fn slots_of_an_account_that_is_not_there() {
    let world = World::new();
    let root = followed(&world).header().state_root;
    let nobody = ACCOUNT.create(9);
    // The account is absent, as the proof says; its storage is that of another one.
    let slots = row_slots(DATABASE, TABLE, KEY);
    let forged = world.account_with_storage_of(nobody, CONTRACT_DATABASE_ADDRESS, &slots);
    assert_eq!(forged.verify(root, nobody, &slots), Err(ProofError::Account));
}

// 11
#[test]
fn another_value_of_a_row() {
    let world = World::new();
    let root = followed(&world).header().state_root;
    let slots = row_slots(DATABASE, TABLE, LONG);
    let proof = world.account(CONTRACT_DATABASE_ADDRESS, &slots);
    let proved = proof.verify(root, CONTRACT_DATABASE_ADDRESS, &slots).unwrap();
    assert_eq!(verify_row(&proved.slots, &[8; 100]), Err(ProofError::Row));
    assert_eq!(verify_row(&proved.slots, &[7; 99]), Err(ProofError::Row));
    assert_eq!(verify_row(&proved.slots, &[]), Err(ProofError::Row));
    // A slot with another value, one of another row, and one left out.
    let forged = world.slots_as(CONTRACT_DATABASE_ADDRESS, &slots, |values| values[0] += U256::ONE);
    let refused = forged.verify(root, CONTRACT_DATABASE_ADDRESS, &slots);
    assert_eq!(refused, Err(ProofError::Slot { slot: slots[0] }));
    let other = row_slots(DATABASE, TABLE, KEY);
    let refused = world.account(CONTRACT_DATABASE_ADDRESS, &other).verify(root, CONTRACT_DATABASE_ADDRESS, &slots);
    assert_eq!(refused, Err(ProofError::Slot { slot: slots[0] }));
    let fewer = world.account(CONTRACT_DATABASE_ADDRESS, &slots[..1]);
    let refused = fewer.verify(root, CONTRACT_DATABASE_ADDRESS, &slots);
    assert_eq!(refused, Err(ProofError::Slots { expected: 2, found: 1 }));
}

// 12
#[test]
fn the_receipt_of_another_transaction() {
    let world = World::new();
    let client = followed(&world);
    let header = client.header();
    // Transaction 0 failed; the node shows what came of transaction 1.
    assert!(!world.receipt(0).verify(header, world.hash(0)).unwrap().succeeded);
    assert_eq!(world.receipt(1).verify(header, world.hash(0)), Err(ProofError::Transaction));
    let mut mixed = world.receipt(0);
    let other = world.receipt(1);
    (mixed.receipt, mixed.proof) = (other.receipt, other.proof);
    assert_eq!(mixed.verify(header, world.hash(0)), Err(ProofError::Receipt));
    let mut changed = world.receipt(1);
    changed.receipt = flip(&changed.receipt, changed.receipt.len() - 1);
    assert_eq!(changed.verify(header, world.hash(1)), Err(ProofError::Receipt));
}

// 13
#[test]
fn validators_with_a_header_that_names_no_others() {
    let world = World::new();
    let mut client = world.client();
    client.follow(&world.change).unwrap();
    let strangers = World::members(&[40, 41, 42, 43]);
    client.follow(&ValidatorChange { block: world.head.clone(), next_validators: strangers }).unwrap();
    assert_eq!(client.header().number, 900, "it is decided");
    let restored = LightClient::restore(world.chain, &client.save()).unwrap();
    assert_eq!(restored.hash(), client.hash(), "the strangers are not kept");
}

#[test]
fn an_earlier_block_is_proved_by_what_the_chain_keeps_of_it() {
    let world = World::new();
    let client = followed(&world);
    let slot = client.history_slot(700).unwrap();
    let proof = world.account(pervade_client::HISTORY_ADDRESS, &[slot]);
    assert_eq!(client.ancestor(&world.change.block.header, &proof).unwrap().number, 700);
    let other = world.header_with(|header| header.number = 700);
    assert_eq!(client.ancestor(&other, &proof), Err(ProofError::Ancestor { number: 700 }));
    assert_eq!(client.history_slot(900), None, "not yet");
    assert_eq!(client.history_slot(u64::MAX), None);
}
