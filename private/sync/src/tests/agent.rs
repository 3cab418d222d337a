//! Tests the agent's actions by executing them on the chain.
use super::{
    network::{AUDITOR, FEE, Network, OWNER, PROPERTY, READER, START, TestNode, key},
    replication::files_contain,
};
use crate::{Request, agent::Agent};
use alloy_primitives::{Address, B256, I256, U256, hex, keccak256};
use alloy_signer::SignerSync;
use alloy_sol_types::SolCall;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_client::rpc_types::PrivateDefinition;
use pervade_contracts::{
    IPrivateStreams as abi,
    IThings::{self, Comparison, FiringKind, Trigger, TriggerKind},
    OFFLINE_MAPPING, digest,
    private::{MessageRef, Reporting, day_of},
};
use pervade_private_access::PrivateStreams;
use pervade_private_store::{Definition, DeviceKey, Message, Scope, Span, decode_messages, encode_messages};
use std::time::Duration;

const NOTHING: [&str; 0] = [];
const REPORT: [&str; 1] = ["reportFirings"];
/// The default of `--private.challenge-delay`, in seconds.
const DELAY: u64 = 300;
/// The response time of a challenge.
const CHALLENGE_SECONDS: u64 = 600;
const DEVICE_KEY: u32 = 77;

/// A node with its agent.
pub(super) struct Party {
    pub(super) node: TestNode,
    pub(super) agent: Agent,
    /// The kind of each reported firing, and its time in seconds since the start.
    pub(super) reported: Vec<(FiringKind, u64)>,
    /// Whether each reported firing was marked as late.
    pub(super) are_late: Vec<bool>,
    /// Whether each owner gets one step per round. Otherwise a round has no limit, so no test depends on the clock.
    is_stepping: bool,
}

impl Party {
    pub(super) fn new(node: TestNode) -> Self {
        Self {
            agent: Agent::new(node.service.clone()),
            node,
            reported: Vec::new(),
            are_late: Vec::new(),
            is_stepping: false,
        }
    }

    /// Runs a round, executes its actions, and returns the names of their functions.
    pub(super) fn act(&mut self, network: &Network, online: &[&TestNode]) -> Vec<&'static str> {
        network.sync(&self.node, online);
        self.agent.slice_length = if self.is_stepping { Duration::ZERO } else { Duration::MAX };
        let (actions, problem) = self.agent.decide(network.time.get(), network.instant());
        assert!(problem.is_none(), "{problem:?}");
        for action in &actions {
            let firings = abi::reportFiringsCall::abi_decode(&action.input).into_iter().flat_map(|it| it.firings);
            for firing in firings {
                self.reported.push((firing.kind, (firing.timeMs / 1_000).saturating_sub(START)));
                self.are_late.push(firing.late);
            }
            network.transact(self.node.member, THINGS_ADDRESS, U256::ZERO, action.input.to_vec());
        }
        actions.iter().map(|action| action.function).collect()
    }

    /// Runs rounds until the agent has caught up, and returns the numbers of those that had actions.
    fn catch_up(&mut self, network: &Network, online: &[&TestNode]) -> Vec<usize> {
        let mut counts = vec![self.act(network, online).len()];
        while self.agent.is_catching_up() {
            counts.push(self.act(network, online).len());
        }
        (1..).zip(counts).filter(|(_, count)| *count > 0).map(|(round, _)| round).collect()
    }
}

/// Opens a trigger on `a` that [`READER`] reports. Returns its contract with the owner's and the reader's party.
fn open(network: &Network, kind: TriggerKind) -> (Address, Party, Party) {
    open_on(network, kind, Some("a"))
}

/// Like [`open`], but for any device or the whole fleet.
fn open_on(network: &Network, kind: TriggerKind, device: Option<&str>) -> (Address, Party, Party) {
    network.grant(READER, device, 0, u64::MAX);
    let consumer = create(network, kind, OWNER, network.stream, device.map_or(B256::ZERO, |it| network.tag(it)));
    (consumer, Party::new(network.owner()), Party::new(network.node(READER, 0)))
}

/// Creates a trigger on a stream of `owner` that [`READER`] reports, and returns its contract.
fn create(network: &Network, kind: TriggerKind, owner: u32, thing: B256, device: B256) -> Address {
    let base = Trigger { thing, ..Trigger::new(kind, [1, 2, 3, 4], 100_000, FEE) };
    let on_temperature = Trigger {
        model: network.model,
        mappingId: network.mapping,
        property: keccak256(PROPERTY),
        comparison: Comparison::Greater,
        threshold: I256::unchecked_from(8),
        hysteresis: U256::ONE,
        ..base.clone()
    };
    let trigger = match kind {
        TriggerKind::Silence => Trigger { duration: 500, ..base },
        _ => on_temperature,
    };
    let consumer = network.deploy_forwarder(READER);
    network.send(owner, &IThings::grantCall { thing, consumer, operations: 8, expiry: u64::MAX });
    let reporting = Reporting { device, otherDevice: B256::ZERO, reporter: READER };
    network.transact(
        READER,
        consumer,
        U256::ONE << 70,
        abi::createPrivateTriggerCall { trigger, reporting }.abi_encode(),
    );
    consumer
}

#[test]
fn each_owner_gets_one_slice_of_a_round_however_many_messages_and_triggers_it_has() {
    let network = Network::new();
    let (_, owner, mut reader) = open(&network, TriggerKind::Threshold);
    create(&network, TriggerKind::Threshold, OWNER, network.stream, network.tag("a"));
    let gateway = key(READER).address();
    let own = Definition::generate(gateway, "urn:own:{{ID}}".into(), "{}".into(), true);
    let stream = own.stream();
    let blinded = own.blinded_id();
    let hash = own.hash();
    let gateways = vec![gateway];
    network
        .send(READER, &abi::registerPrivateCall { blindedId: blinded, isFleet: true, definitionHash: hash, gateways });
    create(&network, TriggerKind::Threshold, READER, stream, B256::ZERO);

    network.commit(&owner.node, &[&[("a", 1); 19][..], &[("a", 9)]].concat());
    network.commit(&owner.node, &[("a", 1), ("a", 9)]);
    let messages = decode_messages(&network.submission(&owner.node, &[("a", 9)]).messages).unwrap();
    let header = reader.node.service.store.stage(&own, gateway, 1, messages, |it| Span::at(it.time_ms)).unwrap();
    let root = header.root;
    let first = header.first_ms;
    let last = header.last_ms;
    network.send(READER, &abi::commitCall { stream, sequence: 1, root, count: 1, firstMs: first, lastMs: last });

    reader.is_stepping = true;
    // Each owner gets one step per round. A trigger needs one step to open a batch and one for each message, and every
    // batch here ends with a message that fires.
    let [own_batch, first_batch, second_batch] = [1, 20, 2].map(|messages: usize| 1 + messages);
    let reporting_rounds = [
        // The reader's own stream does not wait for the other owner.
        own_batch,
        // The other owner's two triggers take turns by batch.
        first_batch,
        2 * first_batch,
        2 * first_batch + second_batch,
        2 * first_batch + 2 * second_batch,
    ];
    assert_eq!(reader.catch_up(&network, &[&owner.node]), reporting_rounds);
}

#[test]
fn trigger_keeps_its_state_across_a_revision_of_its_model() {
    let mut network = Network::new();
    // The trigger names the first mapping, which that of the revision continues.
    let (_, owner, mut reader) = open(&network, TriggerKind::Threshold);
    network.commit(&owner.node, &[("a", 9)]);
    assert_eq!(reader.act(&network, &[&owner.node]), REPORT);

    network.extend_model();
    network.wait(10);
    network.commit(&owner.node, &[("a", 10)]);
    assert_eq!(reader.act(&network, &[&owner.node]), NOTHING, "it is still too warm");
    network.wait(10);
    network.commit(&owner.node, &[("a", 1), ("a", 9)]);
    assert_eq!(reader.act(&network, &[&owner.node]), REPORT);
    assert_eq!(reader.reported, [(FiringKind::Triggered, 0), (FiringKind::Triggered, 20)]);
}

#[test]
fn only_the_reporter_reports_and_each_excursion_counts_once_across_restarts() {
    let network = Network::new();
    let (_, mut owner, mut reader) = open(&network, TriggerKind::Threshold);
    network.grant(AUDITOR, None, 0, u64::MAX);
    network.commit(&owner.node, &[("a", 5), ("b", 99)]);
    assert_eq!(reader.act(&network, &[&owner.node]), NOTHING);
    network.wait(10);
    network.commit(&owner.node, &[("a", 9)]);
    assert_eq!([owner.act(&network, &[]), reader.act(&network, &[])], [NOTHING; 2], "the batch has not arrived");
    network.wait(1);
    assert_eq!(Party::new(network.node(AUDITOR, 0)).act(&network, &[&owner.node]), NOTHING);
    assert_eq!(reader.act(&network, &[&owner.node]), REPORT);

    // The excursion outlasts what a restarted node evaluates again.
    for _ in 0..4 {
        network.wait(86_401);
        network.commit(&owner.node, &[("a", 9)]);
        reader.agent = Agent::new(reader.node.service.clone());
        assert_eq!(reader.act(&network, &[&owner.node]), REPORT, "the cursor advances");
    }
    assert_eq!(reader.reported, [(FiringKind::Triggered, 10)]);
    network.commit(&owner.node, &[[("a", 1), ("a", 9)]; 65].concat());
    for count in [65, 66, 66] {
        reader.agent = Agent::new(reader.node.service.clone());
        reader.act(&network, &[&owner.node]);
        assert_eq!(reader.reported.len(), count);
    }
}

#[test]
fn restarted_reporter_remembers_a_device_that_reports_weekly() {
    use FiringKind::{Cleared, Triggered};
    let cases = [
        (TriggerKind::Threshold, &[Triggered; 2][..]),
        (TriggerKind::Silence, &[Triggered, Cleared, Triggered, Cleared, Triggered, Cleared, Triggered]),
    ];
    for (kind, expected) in cases {
        for device in [Some("a"), None] {
            let network = Network::new();
            let (_, owner, mut reader) = open_on(&network, kind, device);
            for value in [9, 9, 1, 9] {
                network.commit(&owner.node, &[("a", value)]);
                reader.agent = Agent::new(reader.node.service.clone());
                for seconds in [0, 600, 7 * 86_400, 1] {
                    network.wait(seconds);
                    reader.act(&network, &[&owner.node]);
                }
            }
            assert_eq!(Vec::from_iter(reader.reported.iter().map(|it| it.0)), expected, "{kind:?} on {device:?}");
        }
    }
}

#[test]
fn restarted_reporter_fires_once_for_a_backlog_however_old_it_is() {
    // The newest reading is six days old. The late normal reading causes a notice, because not all are recalled.
    for (age_days, value, expected) in
        [(5, 9, &[false][..]), (7, 9, &[true]), (9, 9, &[true]), (9, 2, &[true]), (5, 2, &[])]
    {
        let network = Network::new();
        let (_, owner, mut reader) = open_on(&network, TriggerKind::Threshold, None);
        for _ in 0..2 {
            network.commit(&owner.node, &[("a", 1); 8]);
            network.wait(4 * 86_400);
            reader.act(&network, &[&owner.node]);
            network.wait(2 * 86_400);
        }
        reader.agent = Agent::new(reader.node.service.clone());
        network.ages.set(vec![age_days * 86_400; 2]);
        network.commit(&owner.node, &[("a", value); 2]);
        reader.act(&network, &[&owner.node]);
        assert_eq!(reader.are_late, expected, "{age_days} days");
    }
}

#[test]
fn late_reading_that_splits_an_old_excursion_causes_a_notice_after_a_restart_too() {
    for is_restarted in [false, true] {
        let network = Network::new();
        let (_, owner, mut reader) = open_on(&network, TriggerKind::Threshold, None);
        // The excursion lasts from day 0 to day 4, and more normal readings follow than a restart recalls.
        for readings in [&[("a", 9)][..], &[("a", 9)], &[("a", 1); 20], &[("b", 1)]] {
            network.commit(&owner.node, readings);
            network.wait(4 * 86_400);
            reader.act(&network, &[&owner.node]);
        }
        if is_restarted {
            reader.agent = Agent::new(reader.node.service.clone());
        }
        network.ages.set(vec![14 * 86_400]);
        network.commit(&owner.node, &[("a", 1)]);
        reader.act(&network, &[&owner.node]);
        let kinds = Vec::from_iter(reader.reported.iter().map(|(kind, _)| *kind));
        assert_eq!(kinds, [FiringKind::Triggered, FiringKind::Backlog], "restarted: {is_restarted}");
    }
}

#[test]
fn restarted_reporter_recalls_past_the_hysteresis_and_marks_a_possible_repetition_if_it_cannot() {
    let cases = [(false, &[false; 2][..]), (true, &[false, true, false])];
    for ((is_erased, expected), is_stepping) in cases.into_iter().flat_map(|case| [(case, false), (case, true)]) {
        let network = Network::new();
        let (_, owner, mut reader) = open_on(&network, TriggerKind::Threshold, None);
        reader.is_stepping = is_stepping;
        for readings in [&[("a", 9)][..], &[("a", 8); 40], &[("b", 1)], &[("a", 9)], &[("a", 1), ("a", 9)]] {
            if is_erased && readings[0].0 == "b" {
                erase(&network, "a");
            }
            network.commit(&owner.node, readings);
            for seconds in [0, 3 * 86_400] {
                network.wait(seconds);
                reader.agent = Agent::new(reader.node.service.clone());
                reader.catch_up(&network, &[&owner.node]);
            }
        }
        assert_eq!(reader.are_late, expected);
    }
}

#[test]
fn reporter_reveals_nothing_without_the_grant_and_says_what_it_has_missed() {
    let network = Network::new();
    let (consumer, owner, mut reader) = open(&network, TriggerKind::Threshold);
    network.commit(&owner.node, &[("a", 1)]);
    for (states_max, actions) in [(1, 0), (1, 0), (0, 0), (1, 1)] {
        reader.agent.states_max = states_max;
        assert_eq!(reader.act(&network, &[&owner.node]).len(), actions);
    }
    network.grant(READER, Some("a"), 0, START + 1);
    network.wait(10);
    network.commit(&owner.node, &[("a", 9)]);
    assert_eq!(reader.act(&network, &[&owner.node]), REPORT);

    network.grant(READER, Some("a"), 0, u64::MAX);
    network.commit(&owner.node, &[("a", 9)]);
    network.send(OWNER, &IThings::grantCall { thing: network.stream, consumer, operations: 0, expiry: 0 });
    assert_eq!([1, 0], [(); 2].map(|()| reader.act(&network, &[&owner.node]).len()));
    assert_eq!(reader.reported, [(FiringKind::Skipped, 0); 2]);
}

#[test]
fn reading_outside_its_declared_times_does_not_count() {
    let network = Network::new();
    let (_, owner, mut reader) = open(&network, TriggerKind::Published);
    network.wait(100);
    for (declared_age, actions) in [(0, &[][..]), (50, &REPORT)] {
        network.ages.set(vec![50]);
        let sent = network.submission(&owner.node, &[("a", 5)]);
        let sequence = sent.sequence.to();
        let messages = decode_messages(&sent.messages).unwrap();
        let declare = |message: &Message| Span::at(message.time_ms - declared_age * 1_000);
        let header =
            owner.node.service.store.stage(&network.definition, sent.gateway, sequence, messages, declare).unwrap();
        let stream = network.stream;
        let root = header.root;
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
    let previous = network.definition.hash();
    let public = hex::encode(key(DEVICE_KEY).credential().verifying_key().to_encoded_point(true));
    network
        .definition
        .set_keys(&[("a".into(), DeviceKey::parse(&format!("secp256k1:{public}")).unwrap())].into())
        .unwrap();
    network.update_definition(previous, network.definition.hash());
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
    let signature = key(signer).sign_hash_sync(&digest(&claim, network.spec.signing_domain())).unwrap();
    message.signature = [&message.signature[..], &signature.as_bytes()].concat().into();
    sent.messages = encode_messages(&messages).into();
    network.commit_submission(node, &sent);
    network.sync(node, &[]);
}

#[test]
fn forgeries_replays_bad_payloads_and_death_certificates_do_not_end_a_silence() {
    let network = with_signing_device();
    let (_, mut owner, mut reader) = open(&network, TriggerKind::Silence);
    network.wait(10);
    commit_signed(&network, &owner.node, DEVICE_KEY, START + 10, |_| ());
    network.wait(400);
    commit_signed(&network, &owner.node, DEVICE_KEY, START + 10, |_| ());
    commit_signed(&network, &owner.node, DEVICE_KEY, START + 401, |it| it.payload = "{garbled".into());
    commit_signed(&network, &owner.node, DEVICE_KEY, START + 402, |it| it.mapping = OFFLINE_MAPPING);
    commit_signed(&network, &owner.node, DEVICE_KEY + 1, START + 403, |_| ());
    commit_signed(&network, &owner.node, DEVICE_KEY + 1, START + 404, |it| it.mapping = B256::ZERO);
    network.commit(&owner.node, &[("a", 1)]);
    network.wait(101 + DELAY);
    assert_eq!((owner.act(&network, &[]), reader.act(&network, &[&owner.node])), (vec![], REPORT.to_vec()));
    commit_signed(&network, &owner.node, DEVICE_KEY, network.time.get(), |_| ());
    reader.act(&network, &[&owner.node]);
    assert_eq!(reader.reported, [(FiringKind::Triggered, 510), (FiringKind::Cleared, 811)]);
}

#[test]
fn reporter_checks_sixteen_forgeries_of_a_message_and_then_marks_a_possible_repetition() {
    for (forgeries, expected) in [(16, [false]), (17, [true])] {
        let network = with_signing_device();
        let (_, owner, mut reader) = open(&network, TriggerKind::Threshold);
        let time = network.time.get();
        (0..forgeries).for_each(|_| commit_signed(&network, &owner.node, DEVICE_KEY + 1, time, |_| ()));
        commit_signed(&network, &owner.node, DEVICE_KEY, time, |_| ());
        reader.act(&network, &[&owner.node]);
        assert_eq!(reader.are_late, expected);
    }
}

#[test]
fn replacement_of_a_lost_definition_must_keep_the_keys_of_stored_devices() {
    let network = with_signing_device();
    let owner = network.owner();
    commit_signed(&network, &owner, DEVICE_KEY, START, |_| ());
    let stream = network.stream;
    network.update_definition(network.definition.hash(), B256::repeat_byte(1));
    let mut definition = network.definition.clone();
    let put = |bytes: Vec<u8>| owner.service.put_definition(&PrivateDefinition { stream, definition: bytes.into() });
    put(definition.encode()).unwrap();
    definition.description = "{}".into();
    assert!(put(definition.encode()).unwrap_err().contains("lose its own"));
}

/// Erases the first day of a device.
fn erase(network: &Network, device: &str) {
    let stream = network.stream;
    let device = network.tag(device);
    let day = day_of(START);
    network.send(OWNER, &abi::eraseCall { stream, device, firstDay: day, lastDay: day });
}

#[test]
fn reader_reports_a_breach_during_an_erasure_and_stores_nothing_that_is_erased() {
    const ERASED: &str = "urn:truck:to-be-forgotten";
    let network = Network::new();
    let (_, owner, mut reader) = open(&network, TriggerKind::Threshold);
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
    assert_eq!(reader.act(&network, &[]), REPORT);
    assert!(!files_contain(&reader.node.directory, ERASED));

    let service = reader.node.service.clone();
    let stream = network.stream;
    assert_eq!((service.store.recorded_tombstones(stream), service.store.tombstone_count(stream)), (2, 0));

    reader.node.backup = None;
    network.sync(&reader.node, &[]);
    assert_eq!((service.store.tombstone_count(stream), reader.node.values(network.tag("a"))), (2, vec![9]));
}

#[test]
fn silence_waits_for_missing_batches_and_fires_on_an_idle_chain() {
    let network = Network::new();
    let (_, owner, mut reader) = open(&network, TriggerKind::Silence);
    network.wait(400);
    network.commit(&owner.node, &[("a", 1)]);
    network.wait(101);
    assert_eq!(reader.act(&network, &[]), NOTHING, "the missing batch may have a message");
    network.wait(1);
    assert_eq!(reader.act(&network, &[&owner.node]), NOTHING);
    network.time.set(START + 902);
    assert_eq!([1, 1, 0], [(); 3].map(|()| reader.act(&network, &[]).len()));
    assert_eq!(reader.reported, [(FiringKind::Triggered, 900)]);
}

#[test]
fn withheld_batch_is_challenged_and_then_withdrawn_or_disputed() {
    let network = Network::new();
    let (_, owner, mut reader) = open(&network, TriggerKind::Threshold);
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
    assert_eq!(reader.act(&network, &[]), REPORT);
    assert_eq!(reader.reported, [(FiringKind::Skipped, 0)]);
    assert_eq!(reader.act(&network, &[]), NOTHING);
    let status = reader.node.status();
    assert_eq!((status.missing, status.disputed, status.complete_block.to()), (1, 1, network.head()));

    network.wait(30);
    assert_eq!(reader.act(&network, &[&owner.node]), NOTHING);
    assert_eq!(reader.node.values(network.tag("a")), [1, 1], "a disputed batch is still fetched");
}

#[test]
fn a_trigger_delays_neither_an_erasure_nor_the_retention() {
    let network = Network::new();
    let (_, mut owner, _) = open(&network, TriggerKind::Threshold);
    let stream = network.stream;
    let a = network.tag("a");
    let b = network.tag("b");
    let day = day_of(START);
    network.commit(&owner.node, &[("a", 1), ("b", 2)]);
    network.send(OWNER, &abi::eraseCall { stream, device: a, firstDay: day, lastDay: day });
    network.send(OWNER, &abi::setRetentionCall { stream, retentionDays: 1 });
    assert_eq!((owner.act(&network, &[]), owner.node.values(a), owner.node.values(b)), (vec![], vec![], vec![2]));
    network.wait(2 * 86_400);
    assert_eq!(owner.act(&network, &[]), ["expire"]);
    assert_eq!((owner.act(&network, &[]), owner.node.values(b)), (vec![], vec![]));
}

#[test]
fn the_owner_removes_expired_headers_and_a_new_node_does_not_miss_their_batches() {
    let network = Network::new();
    let (_, mut owner, _) = open(&network, TriggerKind::Threshold);
    network.commit(&owner.node, &[("b", 1)]);
    network.commit(&owner.node, &[("b", 2)]);
    network.send(OWNER, &abi::setRetentionCall { stream: network.stream, retentionDays: 1 });
    network.wait(91 * 86_400);
    network.commit(&owner.node, &[("b", 3)]);
    assert_eq!([(); 3].map(|()| owner.act(&network, &[])), [vec!["expire"], vec!["expire"], vec![]]);
    let second = network.node(OWNER, 1);
    network.sync(&second, &[&owner.node]);
    assert_eq!((second.values(network.tag("b")), second.status().missing), (vec![3], 0));
}
