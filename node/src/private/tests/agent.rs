//! Tests the agent's actions by executing them on the chain.
use super::{
    network::{AUDITOR, FEE, Network, OWNER, PROPERTY, READER, START, TestNode, key, settings},
    replication::files_contain,
};
use crate::{
    config::PrivateSettings,
    private::{Request, agent::Agent},
};
use alloy_primitives::{B256, I256, U256, hex, keccak256};
use alloy_signer::SignerSync;
use alloy_sol_types::SolCall;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_client::rpc_types::PrivateDefinition;
use pervade_contracts::{
    IPrivateStreams as abi,
    IThings::{Comparison, Trigger, TriggerKind},
    OFFLINE_MAPPING, digest,
    private::{MessageRef, Terms, day_of},
};
use pervade_evm_ext::private::PrivateTrigger;
use pervade_private_streams::{DeviceKey, Message, Scope, Span, decode_messages, encode_messages};
use pervade_rpc::PrivateStreams;

const NOTHING: [&str; 0] = [];
const RESPONSE_SECONDS: u32 = 100;
/// The default of `--private.challenge-delay`, in seconds.
const DELAY: u64 = 300;
/// The response time of a challenge.
const CHALLENGE_SECONDS: u64 = 600;
const DEVICE_KEY: u32 = 77;
const EXPIRY: u64 = START + 6_000;

/// A node with its agent.
pub(super) struct Party {
    pub(super) node: TestNode,
    agent: Agent,
}

impl Party {
    pub(super) fn new(node: TestNode) -> Self {
        Self { agent: Agent::new(node.service.clone()), node }
    }

    /// Runs a round, executes its actions, and returns the names of their functions.
    pub(super) fn act(&mut self, network: &Network, online: &[&TestNode]) -> Vec<&'static str> {
        network.sync(&self.node, online);
        let (actions, problem) = self.agent.decide(network.time.get(), network.instant());
        assert!(problem.is_none(), "{problem:?}");
        for action in &actions {
            network.transact(self.node.member, THINGS_ADDRESS, U256::ZERO, action.input.to_vec());
        }
        actions.iter().map(|action| action.function).collect()
    }

    fn trigger(&self, id: U256) -> PrivateTrigger {
        self.node.service.head().unwrap().state.trigger(id).unwrap().unwrap()
    }
}

/// Opens a trigger of [`READER`] on the device `a`, and returns its ID with the owner's and the reader's party.
fn open(network: &Network, kind: TriggerKind, does_owner_endorse: bool) -> (U256, Party, Party) {
    let base = Trigger { thing: network.stream, ..Trigger::new(kind, [1, 2, 3, 4], 100_000, FEE) };
    let on_temperature = Trigger {
        model: network.model,
        mappingId: network.mapping,
        property: keccak256(PROPERTY),
        comparison: Comparison::Greater,
        threshold: I256::unchecked_from(8),
        ..base.clone()
    };
    let trigger = match kind {
        TriggerKind::Silence => Trigger { duration: 500, ..base },
        TriggerKind::Exposure => {
            Trigger { startTime: START, endTime: START + 600, interval: 60, duration: 120, ..on_temperature }
        }
        _ => on_temperature,
    };
    network.grant(READER, Some("a"), 0, u64::MAX);
    let terms =
        Terms { device: network.tag("a"), counterparty: READER, expiry: EXPIRY, responseSeconds: RESPONSE_SECONDS };
    let create = abi::createPrivateTriggerCall { trigger, terms }.abi_encode();
    let logs = network.transact(READER, network.deploy_forwarder(READER), U256::ONE << 70, create);
    let id = logs.last().unwrap().topics()[1].into();
    network.send(OWNER, &abi::approveTriggerCall { triggerId: id });
    let settings = PrivateSettings { endorse: does_owner_endorse, ..settings() };
    (
        id,
        Party::new(network.with_definition(network.node_with(OWNER, 0, settings))),
        Party::new(network.node(READER, 0)),
    )
}

#[test]
fn both_parties_endorse_a_breach_once_and_others_do_not() {
    let network = Network::new();
    let (id, mut owner, mut reader) = open(&network, TriggerKind::Threshold, true);
    network.grant(AUDITOR, None, 0, u64::MAX);
    network.commit(&owner.node, &[("a", 5), ("b", 99)]);
    assert_eq!((owner.act(&network, &[]), reader.act(&network, &[&owner.node])), (vec![], vec![]));

    network.wait(10);
    network.commit(&owner.node, &[("a", 9)]);
    assert_eq!(owner.act(&network, &[]), ["endorse"]);
    assert_eq!((reader.act(&network, &[]), reader.trigger(id).changes), (vec![], 0), "the batch has not arrived");
    network.wait(1);
    assert_eq!(reader.act(&network, &[&owner.node]), ["endorse"]);
    assert_eq!(reader.trigger(id).changes, 1);

    drop(reader);
    for mut party in [Party::new(network.node(READER, 0)), Party::new(network.node(AUDITOR, 0))] {
        assert_eq!(party.act(&network, &[&owner.node]), NOTHING);
    }
    assert_eq!(owner.act(&network, &[]), NOTHING);
}

#[test]
fn both_parties_endorse_each_covered_or_exposed_slot_once() {
    let network = Network::new();
    let (_, mut owner, mut reader) = open(&network, TriggerKind::Exposure, true);
    // Returns the marks that a party endorses, with their times in seconds since the start.
    let endorse = |party: &mut Party| {
        let (actions, problem) = party.agent.decide(network.time.get(), network.instant());
        assert!(problem.is_none(), "{problem:?}");
        let mut marks = Vec::new();
        for action in actions {
            let call = abi::endorseCall::abi_decode(&action.input).unwrap();
            network.send(party.node.member, &call);
            marks.extend(call.marks.iter().map(|mark| (mark.timeMs / 1_000 - START, mark.beyond)));
        }
        marks
    };
    // The first slot has two readings, and the third has none.
    for (second, value, marks) in
        [(10, 1, vec![(0, false)]), (59, 2, vec![]), (60, 1, vec![(60, false)]), (190, 9, vec![(180, true)])]
    {
        network.wait(START + second - network.time.get());
        network.commit(&owner.node, &[("a", value)]);
        assert_eq!(endorse(&mut owner), marks, "second {second}");
        network.sync(&reader.node, &[&owner.node]);
        assert_eq!(endorse(&mut reader), marks, "second {second}");
        assert_eq!([owner.act(&network, &[]), reader.act(&network, &[])], [NOTHING; 2]);
    }
}

#[test]
fn reading_outside_its_declared_times_does_not_count() {
    let network = Network::new();
    let (_, owner, mut reader) = open(&network, TriggerKind::Published, false);
    network.wait(100);
    for (declared_age, actions) in [(0, &[][..]), (50, &["endorse"])] {
        network.ages.set(vec![50]);
        let sent = network.submission(&owner.node, &[("a", 5)]);
        let (sequence, messages) = (sent.sequence.to(), decode_messages(&sent.messages).unwrap());
        let declare = |message: &Message| Span::at(message.time_ms - declared_age * 1_000);
        let header =
            owner.node.service.store.stage(&network.definition, sent.gateway, sequence, messages, declare).unwrap();
        let (stream, root) = (network.stream, header.root);
        network.send(
            OWNER,
            &abi::commitCall { stream, sequence, root, count: 1, firstMs: header.first_ms, lastMs: header.last_ms },
        );
        network.sync(&owner.node, &[]);
        assert_eq!(reader.act(&network, &[&owner.node]), actions);
    }
}

/// Returns a network in which the device `a` has the key [`DEVICE_KEY`].
fn with_signing_device() -> Network {
    let mut network = Network::new();
    let public = hex::encode(key(DEVICE_KEY).credential().verifying_key().to_encoded_point(true));
    network
        .definition
        .set_keys(&[("a".into(), DeviceKey::parse(&format!("secp256k1:{public}")).unwrap())].into())
        .unwrap();
    network
        .send(OWNER, &abi::updateDefinitionCall { stream: network.stream, definitionHash: network.definition.hash() });
    network
}

/// Commits a warm reading of the device `a`, which is signed with a time in Unix seconds after `change` was applied.
fn commit_signed(network: &Network, node: &TestNode, signer: u32, time: u64, change: fn(&mut Message)) {
    let mut sent = network.submission(node, &[("a", 9)]);
    let mut messages = decode_messages(&sent.messages).unwrap();
    let message = &mut messages[0].message;
    change(message);
    message.signature = [&[0; 40][..], &(time * 1_000).to_be_bytes(), &message.mapping[..]].concat().into();
    let (claim, _) = MessageRef::from(&*message).signed(network.tag("a")).unwrap();
    let signature = key(signer).sign_hash_sync(&digest(&claim, network.ledger.spec().signing_domain())).unwrap();
    message.signature = [&message.signature[..], &signature.as_bytes()].concat().into();
    sent.messages = encode_messages(&messages).into();
    network.commit_submission(node, &sent);
    network.sync(node, &[]);
}

#[test]
fn forgeries_replays_bad_payloads_and_death_certificates_do_not_end_a_silence() {
    let network = with_signing_device();
    let (id, mut owner, mut reader) = open(&network, TriggerKind::Silence, true);
    network.wait(10);
    commit_signed(&network, &owner.node, DEVICE_KEY, START + 10, |_| ());
    network.wait(400);
    commit_signed(&network, &owner.node, DEVICE_KEY, START + 10, |_| ());
    commit_signed(&network, &owner.node, DEVICE_KEY, START - 1, |_| ());
    commit_signed(&network, &owner.node, DEVICE_KEY, START + 401, |it| it.payload = "{garbled".into());
    commit_signed(&network, &owner.node, DEVICE_KEY, START + 402, |it| it.mapping = OFFLINE_MAPPING);
    commit_signed(&network, &owner.node, DEVICE_KEY + 1, START + 403, |_| ());
    commit_signed(&network, &owner.node, DEVICE_KEY + 1, START + 404, |it| it.mapping = B256::ZERO);
    network.commit(&owner.node, &[("a", 1)]);
    network.wait(101 + DELAY);
    for changes in [1, 2] {
        assert_eq!(reader.act(&network, &[&owner.node]), ["endorse"], "a claim could be refuted");
        assert_eq!((owner.act(&network, &[]), reader.trigger(id).changes), (vec!["endorse"], changes));
        commit_signed(&network, &owner.node, DEVICE_KEY, network.time.get(), |_| ());
        network.wait(1);
    }
}

#[test]
fn replacement_of_a_lost_definition_must_keep_the_keys_of_stored_devices() {
    let network = with_signing_device();
    let owner = network.owner();
    commit_signed(&network, &owner, DEVICE_KEY, START, |_| ());
    let stream = network.stream;
    network.send(OWNER, &abi::updateDefinitionCall { stream, definitionHash: B256::repeat_byte(1) });
    let mut definition = network.definition.clone();
    let put = |bytes: Vec<u8>| owner.service.put_definition(&PrivateDefinition { stream, definition: bytes.into() });
    put(definition.encode()).unwrap();
    definition.description = "{}".into();
    assert!(put(definition.encode()).unwrap_err().contains("lose its own"));
}

#[test]
fn reader_proves_a_signed_breach_without_revealing_the_id_and_ignores_forged_ones() {
    let network = with_signing_device();
    let (id, owner, mut reader) = open(&network, TriggerKind::Threshold, false);
    for (signer, actions) in [(DEVICE_KEY + 1, &[][..]), (DEVICE_KEY, &["endorse"])] {
        commit_signed(&network, &owner.node, signer, START, |_| ());
        assert_eq!(reader.act(&network, &[&owner.node]), actions);
    }
    let call = reader.node.service.disclosures(id).unwrap().calls.remove(0);
    assert!(!call.windows(32).any(|word| word == network.definition.device("a").salt.as_slice()));
    network.transact(READER, THINGS_ADDRESS, U256::ZERO, call.to_vec());
    assert_eq!(reader.trigger(id).changes, 1);
}

#[test]
fn reader_proves_denied_breaches_with_one_reading_per_change_of_side() {
    let network = Network::new();
    let (id, mut owner, mut reader) = open(&network, TriggerKind::Threshold, false);
    for readings in [&[("a", 1)][..], &[("a", 2), ("a", 9), ("a", 10), ("b", 11)], &[("a", 3)], &[("a", 12)]] {
        network.commit(&owner.node, readings);
        network.wait(60);
    }
    assert_eq!((owner.act(&network, &[]), reader.act(&network, &[&owner.node])), (vec![], vec!["endorse"]));
    let outsider = network.node(AUDITOR, 0);
    network.sync(&outsider, &[]);
    assert!(outsider.service.disclosures(id).unwrap_err().contains("may not read"));

    let found = reader.node.service.disclosures(id).unwrap();
    let payloads: Vec<_> = found.messages.iter().map(|message| String::from_utf8_lossy(&message.payload)).collect();
    assert_eq!(payloads, [r#"{"t":9,"age":0}"#, r#"{"t":3,"age":0}"#, r#"{"t":12,"age":0}"#]);
    for call in &found.calls {
        network.transact(READER, THINGS_ADDRESS, U256::ZERO, call.to_vec());
    }
    assert!(reader.node.service.disclosures(id).unwrap().calls.is_empty());
}

#[test]
fn either_party_refutes_a_false_claim_of_silence() {
    let network = Network::new();
    let (id, mut owner, mut reader) = open(&network, TriggerKind::Silence, true);
    network.wait(300);
    network.commit(&owner.node, &[("a", 1)]);
    network.wait(300);
    let claim = abi::claimSilenceCall { triggerId: id, time: START + 550 };
    network.send(READER, &claim);
    assert_eq!(owner.act(&network, &[]), ["refuteSilence"]);
    network.send(OWNER, &claim);
    assert_eq!(reader.act(&network, &[&owner.node]), ["refuteSilence"]);
    assert_eq!(
        (reader.node.service.head().unwrap().state.claims(id).unwrap(), reader.trigger(id).changes),
        (vec![], 0)
    );
}

/// Erases the first day of a device.
fn erase(network: &Network, device: &str) {
    let (stream, device, day) = (network.stream, network.tag(device), day_of(START));
    network.send(OWNER, &abi::eraseCall { stream, device, firstDay: day, lastDay: day });
}

#[test]
fn owner_refutes_a_false_claim_of_silence_during_an_erasure() {
    let network = Network::new();
    let (id, mut owner, _) = open(&network, TriggerKind::Silence, true);
    network.commit(&owner.node, &[("b", 1)]);
    owner.node.start_backup();
    erase(&network, "b");
    assert_eq!(owner.act(&network, &[]), NOTHING);
    network.wait(300);
    network.commit(&owner.node, &[("a", 1)]);
    network.wait(300);
    network.send(READER, &abi::claimSilenceCall { triggerId: id, time: START + 550 });
    assert_eq!(owner.act(&network, &[]), ["refuteSilence"]);
    assert_eq!(owner.node.service.store.tombstone_count(network.stream), 0);
}

#[test]
fn reader_proves_a_breach_during_an_erasure_and_stores_nothing_that_is_erased() {
    const ERASED: &str = "urn:truck:to-be-forgotten";
    let network = Network::new();
    let (id, owner, mut reader) = open(&network, TriggerKind::Threshold, false);
    network.grant(READER, None, 0, u64::MAX);
    network.commit(&owner.node, &[("b", 1)]);
    network.sync(&reader.node, &[&owner.node]);
    reader.node.start_backup();
    erase(&network, "b");
    assert_eq!(reader.act(&network, &[]), NOTHING);
    while reader.node.service.store.recorded_tombstones(network.stream) == 0 {
        std::thread::yield_now();
    }

    // The owner erases again, but offers the new batch as it was before.
    network.commit(&owner.node, &[("a", 9), (ERASED, 2)]);
    let request = Request::Batches { stream: network.stream, scope: Scope::Whole, batches: vec![2] };
    let stale = owner.node.respond(reader.node.id, &request);
    erase(&network, ERASED);
    network.sync_over(&reader.node, &|_, _| Some(stale.clone()));
    assert_eq!(reader.act(&network, &[]), ["endorse"]);
    assert!(!files_contain(&reader.node.directory, ERASED));

    erase(&network, "c");
    let call = reader.node.service.disclosures(id).unwrap().calls.remove(0);
    network.transact(READER, THINGS_ADDRESS, U256::ZERO, call.to_vec());
    let (service, stream) = (reader.node.service.clone(), network.stream);
    assert_eq!(reader.trigger(id).changes, 1);
    assert_eq!((service.store.recorded_tombstones(stream), service.store.tombstone_count(stream)), (3, 0));

    reader.node.backup = None;
    network.sync(&reader.node, &[]);
    assert_eq!((service.store.tombstone_count(stream), reader.node.values(network.tag("a"))), (3, vec![9]));
}

#[test]
fn counterparty_claims_and_concludes_a_silence_that_the_owner_does_not_endorse() {
    let network = Network::new();
    let (id, mut owner, mut reader) = open(&network, TriggerKind::Silence, false);
    network.wait(400);
    network.commit(&owner.node, &[("b", 1)]);
    network.wait(101);
    assert_eq!(reader.act(&network, &[]), NOTHING, "the missing batch may have a message");
    network.wait(1);
    assert_eq!(reader.act(&network, &[&owner.node]), ["endorse"]);
    network.wait(DELAY - 3);
    assert_eq!(reader.act(&network, &[]), NOTHING);
    network.wait(1);
    assert_eq!(reader.act(&network, &[]), ["claimSilence"]);
    network.wait(RESPONSE_SECONDS.into());
    assert_eq!((owner.act(&network, &[]), reader.act(&network, &[])), (vec![], vec![]));
    network.wait(1);
    assert_eq!(reader.act(&network, &[]), ["concludeSilence"]);
    assert_eq!((reader.act(&network, &[]), reader.trigger(id).changes), (vec![], 1));
}

#[test]
fn withheld_batch_is_challenged_and_then_withdrawn_or_disputed() {
    let network = Network::new();
    let (_, owner, mut reader) = open(&network, TriggerKind::Threshold, true);
    let withhold = |reader: &mut Party| {
        network.commit(&owner.node, &[("a", 1)]);
        for _ in 0..10 {
            assert_eq!(reader.act(&network, &[]), NOTHING);
            network.wait(DELAY / 10);
            // Changing a grant gains the owner no time.
            network.grant(READER, Some("unused"), 0, network.time.get());
        }
        assert_eq!(reader.act(&network, &[]), ["challenge"]);
        network.wait(CHALLENGE_SECONDS);
        assert_eq!((reader.act(&network, &[]), reader.node.status().challenged), (vec![], 1));
    };
    withhold(&mut reader);
    network.wait(30);
    assert_eq!(reader.act(&network, &[&owner.node]), ["withdrawChallenge"]);

    withhold(&mut reader);
    network.wait(1);
    reader.node.follower.lock().step(false, network.instant());
    assert_eq!(reader.act(&network, &[]), NOTHING, "the node has just been cut off itself");
    network.wait(DELAY);
    assert_eq!(reader.act(&network, &[]), ["declareDispute"]);
    network.wait(DELAY);
    assert_eq!(reader.act(&network, &[]), NOTHING);
    let status = reader.node.status();
    assert_eq!((status.missing, status.disputed, status.complete_block.to()), (1, 1, network.head()));

    network.wait(30);
    assert_eq!(reader.act(&network, &[&owner.node]), NOTHING);
    assert_eq!(reader.node.values(network.tag("a")), [1, 1], "a disputed batch is still fetched");
}

#[test]
fn owner_completes_held_erasures_and_enforces_retention() {
    let network = Network::new();
    let (_, mut owner, _) = open(&network, TriggerKind::Threshold, true);
    let (stream, a, b, day) = (network.stream, network.tag("a"), network.tag("b"), day_of(START));
    network.commit(&owner.node, &[("a", 1), ("b", 2)]);
    network.send(OWNER, &abi::eraseCall { stream, device: a, firstDay: day, lastDay: day });
    network.send(OWNER, &abi::setRetentionCall { stream, retentionDays: 1 });
    assert_eq!((owner.act(&network, &[]), owner.node.status().pending_erasures.len()), (vec![], 1));

    network.wait(EXPIRY - START);
    assert_eq!(owner.act(&network, &[]), ["completeErasure"]);
    assert_eq!((owner.act(&network, &[]), owner.node.values(a), owner.node.values(b)), (vec![], vec![], vec![2]));
    network.wait(2 * 86_400);
    assert_eq!(owner.act(&network, &[]), ["expire"]);
    assert_eq!((owner.act(&network, &[]), owner.node.values(b)), (vec![], vec![]));
}
