//! Tests that verifying devices' signatures ahead of execution changes no result, and does no unpaid work.
use crate::blocks::{
    network::{Network, PROPOSER, alice, bob, transaction},
    system::{check, commit, network},
};
use alloy_consensus::{Header, proofs::calculate_transaction_root, transaction::SignerRecoverable};
use alloy_primitives::{Address, B256, Bytes, TxKind, U256, keccak256};
use alloy_sol_types::{SolCall, SolEvent, SolValue};
use ed25519_dalek::Signer;
use p256::ecdsa::signature::hazmat::PrehashSigner;
use pervade_chainspec::{ProtocolVersion, params::THINGS_ADDRESS};
use pervade_contracts::{
    DeviceMessage,
    IThings::{self, KeyType, Message},
    batch::{Batch, Device, Entry},
    digest,
};
use pervade_evm_ext::{
    BlockExecutor, BlockState, DeviceSignatures, ProposalAttributes, ProposalTransaction, TransactionSource,
    propose_block,
};
use pervade_storage::{Account, Receipt, StateChanges, StateReader, StateView, StorageError, Transaction};
use proptest::prelude::*;
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

/// The number of registered things. Thing `n` starts with key `n`.
const THINGS: u8 = 3;
const AMPLE_GAS: u64 = 1_000_000;

/// A device's key. Even numbers are on P-256, and odd ones on Ed25519.
#[derive(Debug, Clone, Copy)]
struct Key(u8);

impl Key {
    fn p256(self) -> Option<p256::ecdsa::SigningKey> {
        self.0.is_multiple_of(2).then(|| p256::ecdsa::SigningKey::from_slice(&[self.0 + 1; 32]).unwrap())
    }

    fn ed25519(self) -> ed25519_dalek::SigningKey {
        ed25519_dalek::SigningKey::from_bytes(&[self.0; 32])
    }

    fn sign(self, digest: B256) -> Vec<u8> {
        let Some(key) = self.p256() else { return self.ed25519().sign(digest.as_slice()).to_bytes().to_vec() };
        let signature: p256::ecdsa::Signature = key.sign_prehash(digest.as_slice()).unwrap();
        signature.to_bytes().to_vec()
    }

    fn rotation(self, thing: u8) -> Vec<u8> {
        let (key_type, key) = match self.p256() {
            Some(key) => (KeyType::P256, key.verifying_key().to_encoded_point(true).as_bytes().to_vec()),
            None => (KeyType::Ed25519, self.ed25519().verifying_key().as_bytes().to_vec()),
        };
        IThings::rotateKeyCall { thing: name_of(thing), keyType: key_type, key: key.into() }.abi_encode()
    }
}

fn id_of(thing: u8) -> String {
    format!("urn:example:sensor:{thing}")
}

fn name_of(thing: u8) -> B256 {
    keccak256((alice().address(), id_of(thing)).abi_encode_params())
}

/// A message that is still to be signed.
#[derive(Debug, Clone, Copy)]
struct Draft {
    thing: u8,
    sequence: u64,
    key: Key,
    /// Whether the payload changes after the device has signed it.
    is_forged: bool,
}

impl Draft {
    fn valid(thing: u8, sequence: u64) -> Self {
        Self { thing, sequence, key: Key(thing), is_forged: false }
    }
}

/// The content of a transaction.
#[derive(Debug, Clone)]
enum Action {
    Publish(Draft),
    PublishBatch(Vec<Draft>),
    Ingest { drafts: Vec<Draft>, is_stale: bool },
    Rotate { thing: u8, key: Key },
    Retire(u8),
}

/// The calls whose signatures are verified ahead.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Ahead {
    None,
    Large,
    All,
}

/// The results of some transactions.
struct Run {
    effects: (Vec<Receipt>, StateChanges),
    /// The number of signatures that were verified during the execution of a transaction.
    on_executor: u64,
    /// The number of signatures that were verified at all.
    total: u64,
}

/// A network with Alice's things, and the header of its next block.
struct Fixture {
    network: Network,
    header: Header,
}

impl Fixture {
    fn new() -> Self {
        let network = network();
        let description = r#"{"@context": "https://www.w3.org/2022/wot/td/v1.1", "title": "T",
            "securityDefinitions": {"n": {"scheme": "nosec"}}, "security": "n"}"#;
        let register = |thing| IThings::registerCall {
            id: id_of(thing),
            keyType: KeyType::None,
            key: Bytes::new(),
            description: description.into(),
            possession: Bytes::new(),
        };
        let inputs = (0..THINGS).flat_map(|thing| [register(thing).abi_encode(), Key(thing).rotation(thing)]);
        let (proposal, _) = network.propose(inputs.zip(0..).map(|(input, nonce)| by_alice(nonce, AMPLE_GAS, input)));
        assert!(proposal.executed.receipts.iter().all(|receipt| receipt.success()));
        commit(&network, &proposal.executed);
        let header = network.propose([]).0.executed.block.header().clone();
        Self { network, header }
    }

    fn message(&self, Draft { thing, sequence, key, is_forged }: Draft) -> Message {
        let message = Message { thing: name_of(thing), sequence, observedAtMs: 1_000_000, ..Message::default() };
        let signed = DeviceMessage::of(&message, 1, keccak256("21"));
        let signature = key.sign(digest(&signed, self.network.spec.signing_domain())).into();
        Message { signature, payload: if is_forged { "12" } else { "21" }.into(), ..message }
    }

    fn input(&self, action: &Action) -> Vec<u8> {
        let messages = |drafts: &[Draft]| Vec::from_iter(drafts.iter().map(|draft| self.message(*draft)));
        match action {
            Action::Publish(draft) => IThings::publishCall { message: self.message(*draft) }.abi_encode(),
            Action::PublishBatch(drafts) => IThings::publishBatchCall { messages: messages(drafts) }.abi_encode(),
            Action::Ingest { drafts, is_stale } => {
                let entries = messages(drafts).into_iter().map(|it| Entry::of_signed(Device::Thing(it.thing), it));
                let parent = B256::with_last_byte(u8::from(*is_stale));
                let batch = Batch::of_signed(entries.collect()).following(alice().address(), parent);
                IThings::ingestCall { batch: batch.encode().into(), confirmations: Bytes::new() }.abi_encode()
            }
            Action::Rotate { thing, key } => key.rotation(*thing),
            Action::Retire(thing) => IThings::retireCall { thing: name_of(*thing) }.abi_encode(),
        }
    }

    /// Returns Alice's next transactions, each with its gas limit.
    fn transactions(&self, actions: &[(Action, u64)]) -> Vec<Transaction> {
        // She has registered each thing and set its key.
        let nonces = 2 * u64::from(THINGS)..;
        actions.iter().zip(nonces).map(|((action, gas), nonce)| by_alice(nonce, *gas, self.input(action))).collect()
    }

    /// Executes transactions as a proposer does, which leaves out the invalid ones.
    fn run(&self, transactions: &[Transaction], cache: Option<&Arc<DeviceSignatures>>, ahead: Ahead) -> Run {
        let count = || cache.map_or(0, |cache| cache.verifications());
        let at_start = count();
        let view = self.network.storage.latest_view();
        let state = BlockState::new(&view).with_signatures(cache.cloned());
        let mut executor = BlockExecutor::new(&self.network.spec, &self.header, true, state).unwrap();
        executor.start(&self.header).unwrap();

        let calls = Vec::from_iter(transactions.iter().map(|it| (it, it.recover_signer().unwrap())));
        if ahead == Ahead::All {
            executor.verify_small_calls(calls.iter().copied());
        }
        let mut on_executor = 0;
        for (transaction, sender) in calls {
            if ahead != Ahead::None {
                executor.verify_large_call(transaction, sender);
            }
            let before = count();
            let _ = executor.transact(transaction, sender);
            on_executor += count() - before;
        }
        Run { effects: (executor.receipts().to_vec(), executor.changes()), on_executor, total: count() - at_start }
    }
}

fn by_alice(nonce: u64, gas_limit: u64, input: Vec<u8>) -> Transaction {
    transaction(&alice(), nonce, TxKind::Call(THINGS_ADDRESS), U256::ZERO, gas_limit, input)
}

fn accepted(run: &Run) -> usize {
    let logs = run.effects.0.iter().flat_map(|receipt| &receipt.logs);
    logs.filter(|log| log.topics().first() == Some(&IThings::Published::SIGNATURE_HASH)).count()
}

/// Returns a valid message of each thing.
fn round(sequence: u64) -> Vec<Draft> {
    (0..THINGS).map(|thing| Draft::valid(thing, sequence)).collect()
}

fn drafts() -> impl Strategy<Value = Draft> {
    // There are few sequence numbers, so replays are common. The last thing is not registered.
    let other_key = prop::option::weighted(0.3, 0..=THINGS);
    (0..=THINGS, 0..6_u64, other_key, prop::bool::weighted(0.2)).prop_map(|(thing, sequence, key, is_forged)| Draft {
        thing,
        sequence,
        key: Key(key.unwrap_or(thing)),
        is_forged,
    })
}

fn actions() -> impl Strategy<Value = Action> {
    let batch = || prop::collection::vec(drafts(), 1..7);
    prop_oneof![
        3 => drafts().prop_map(Action::Publish),
        3 => batch().prop_map(Action::PublishBatch),
        3 => (batch(), prop::bool::weighted(0.2)).prop_map(|(drafts, is_stale)| Action::Ingest { drafts, is_stale }),
        3 => (0..THINGS, 0..=THINGS).prop_map(|(thing, key)| Action::Rotate { thing, key: Key(key) }),
        1 => (0..THINGS).prop_map(Action::Retire),
    ]
}

#[test]
fn receipts_and_state_are_the_same_with_a_cold_a_warm_and_no_cache() {
    let fixture = Fixture::new();
    // It keeps the verdicts of all cases, including those under keys that have since been replaced.
    let warm = Arc::<DeviceSignatures>::default();
    let gas = prop_oneof![4 => Just(AMPLE_GAS), 1 => 60_000..160_000_u64];
    proptest!(ProptestConfig::with_cases(40), |(steps in prop::collection::vec((actions(), gas), 1..10))| {
        let transactions = fixture.transactions(&steps);
        let expected = fixture.run(&transactions, None, Ahead::All).effects;
        let [inline, large, all] =
            [Ahead::None, Ahead::Large, Ahead::All].map(|ahead| fixture.run(&transactions, Some(&Arc::default()), ahead));
        let [warming, warmed] = [(); 2].map(|()| fixture.run(&transactions, Some(&warm), Ahead::All));
        for run in [&inline, &large, &all, &warming, &warmed] {
            prop_assert_eq!(&run.effects, &expected);
        }
        prop_assert_eq!(warmed.total, 0);
        // A call that runs out of gas has paid for signatures that it does not reach.
        if steps.iter().all(|(_, gas)| *gas == AMPLE_GAS) {
            prop_assert_eq!(large.total, inline.total);
        }
    });
}

#[test]
fn damaged_calldata_has_the_same_effects_with_and_without_a_cache() {
    let fixture = Fixture::new();
    let inputs = [
        Action::Publish(Draft::valid(0, 0)),
        Action::PublishBatch(round(0)),
        Action::Ingest { drafts: round(0), is_stale: false },
    ];
    let inputs = Vec::from_iter(inputs.iter().map(|action| fixture.input(action)));
    let changes = prop::collection::vec(any::<(prop::sample::Index, u8)>(), 0..3);
    let end = prop::option::weighted(0.2, any::<prop::sample::Index>());
    proptest!(ProptestConfig::with_cases(200), |(input in prop::sample::select(inputs), changes in changes, end in end)| {
        let mut input = input;
        for (place, byte) in changes {
            *place.get_mut(&mut input) = byte;
        }
        input.truncate(end.map_or(usize::MAX, |end| end.index(input.len())));
        let transactions = [by_alice(2 * u64::from(THINGS), AMPLE_GAS, input)];
        let cached = fixture.run(&transactions, Some(&Arc::default()), Ahead::All);
        prop_assert_eq!(cached.effects.0.len(), 1);
        prop_assert_eq!(cached.effects, fixture.run(&transactions, None, Ahead::None).effects);
    });
}

/// A state whose slots cannot be read while it is broken.
struct Breakable {
    view: StateView,
    is_broken: AtomicBool,
    panics: bool,
}

impl StateReader for Breakable {
    fn storage(&self, address: &Address, slot: &U256) -> Result<U256, StorageError> {
        if !self.is_broken.load(Ordering::Relaxed) {
            return self.view.storage(address, slot);
        }
        assert!(!self.panics, "planted panic");
        Err(StorageError::UnknownBlock { number: 0 })
    }
    fn account(&self, address: &Address) -> Result<Option<Account>, StorageError> {
        self.view.account(address)
    }
    fn code(&self, code_hash: &B256) -> Result<Bytes, StorageError> {
        self.view.code(code_hash)
    }
    fn content(&self, hash: &B256) -> Result<Bytes, StorageError> {
        self.view.content(hash)
    }
    fn block_hash(&self, number: u64) -> Result<Option<B256>, StorageError> {
        self.view.block_hash(number)
    }
}

#[test]
fn error_or_panic_ahead_of_execution_changes_nothing() {
    let fixture = Fixture::new();
    let transactions = fixture.transactions(&[(Action::PublishBatch(round(0)), AMPLE_GAS)]);
    let expected = fixture.run(&transactions, None, Ahead::None).effects;
    for panics in [false, true] {
        let reader = Breakable { view: fixture.network.storage.latest_view(), is_broken: false.into(), panics };
        let cache = Arc::<DeviceSignatures>::default();
        let state = BlockState::new(&reader).with_signatures(Some(cache.clone()));
        let mut executor = BlockExecutor::new(&fixture.network.spec, &fixture.header, true, state).unwrap();
        executor.start(&fixture.header).unwrap();

        reader.is_broken.store(true, Ordering::Relaxed);
        executor.verify_large_call(&transactions[0], alice().address());
        assert_eq!(cache.verifications(), 0);
        reader.is_broken.store(false, Ordering::Relaxed);
        executor.transact(&transactions[0], alice().address()).unwrap();
        assert_eq!((executor.receipts().to_vec(), executor.changes()), expected);
    }
}

#[test]
fn executor_verifies_no_signature_even_after_a_key_has_changed_in_the_block() {
    let fixture = Fixture::new();
    let with_new_key = (5..8).map(|sequence| Draft { key: Key(3), ..Draft::valid(0, sequence) }).collect();
    let actions = [
        Action::Publish(Draft::valid(0, 0)),
        Action::Publish(Draft::valid(1, 0)),
        Action::PublishBatch(round(1)),
        Action::Ingest { drafts: round(2), is_stale: false },
        Action::Rotate { thing: 0, key: Key(3) },
        Action::PublishBatch(with_new_key),
    ];
    let transactions = fixture.transactions(&actions.map(|action| (action, AMPLE_GAS)));
    let run = fixture.run(&transactions, Some(&Arc::default()), Ahead::All);
    // Two single messages, and three batches of three.
    assert_eq!((accepted(&run), run.total, run.on_executor), (11, 11, 0));
}

#[test]
fn large_call_that_does_not_pay_for_its_signatures_has_none_verified() {
    let fixture = Fixture::new();
    let total = |transactions: &[Transaction]| fixture.run(transactions, Some(&Arc::default()), Ahead::All).total;
    let total_of = |actions: Vec<Action>| {
        total(&fixture.transactions(&Vec::from_iter(actions.into_iter().map(|it| (it, AMPLE_GAS)))))
    };
    assert_eq!(total_of(vec![Action::Ingest { drafts: round(0), is_stale: true }]), 0);

    // A replay is not verified, even with a new signature. Another payload may follow a restart, so it pays for that.
    let replays = Vec::from_iter(round(0).into_iter().map(|draft| Draft { key: Key(draft.key.0 + 1), ..draft }));
    let others = Vec::from_iter(round(0).into_iter().map(|draft| Draft { is_forged: true, ..draft }));
    for (second, verified) in [(replays, 3), (others, 6)] {
        assert_eq!(total_of(vec![Action::PublishBatch([round(0), second.clone()].concat())]), verified);
        assert_eq!(total_of(vec![Action::PublishBatch(round(0)), Action::PublishBatch(second)]), verified);
    }

    let input = fixture.input(&Action::PublishBatch(round(0)));
    let by_bob = |nonce, wei: u64, gas| {
        transaction(&bob(), nonce, TxKind::Call(THINGS_ADDRESS), U256::from(wei), gas, input.clone())
    };
    assert_eq!(total(&[by_bob(0, 0, AMPLE_GAS)]), 3);
    assert_eq!(total(&[by_bob(1, 0, AMPLE_GAS)]), 0, "the nonce is too high");
    assert_eq!(total(&[by_bob(0, 1, AMPLE_GAS)]), 0, "the function is not payable");
    assert_eq!(total(&[by_bob(0, 0, fixture.header.gas_limit + 1)]), 0, "it does not fit into the block");

    // The gas limit does not cover sixty P-256 signatures at 6,900 gas each.
    let many = Action::Ingest { drafts: (0..60).map(|sequence| Draft::valid(0, sequence)).collect(), is_stale: false };
    assert_eq!(total(&fixture.transactions(&[(many, 300_000)])), 300_000 / 6_900);
}

/// A source that announces transactions, and then offers none.
struct Announcements(Vec<Transaction>);

impl TransactionSource for Announcements {
    fn next(&mut self) -> Option<ProposalTransaction> {
        None
    }
    fn upcoming_calls(&self, _to: Address, _limit: usize) -> Vec<ProposalTransaction> {
        let offer = |it: &Transaction| ProposalTransaction {
            transaction: Arc::new(it.clone()),
            hash: *it.tx_hash(),
            sender: alice().address(),
        };
        self.0.iter().map(offer).collect()
    }
    fn skip_sender(&mut self) {}
}

/// Each case has signatures that execution never reaches. Other tests in the process can only add to the counts.
#[test]
fn proposers_and_validators_verify_ahead() {
    let fixture = Fixture::new();
    let network = &fixture.network;
    let cache = DeviceSignatures::share();
    let verified_by = |work: &dyn Fn()| {
        let before = cache.verifications();
        work();
        cache.verifications() - before
    };
    let small_calls = |sequence| {
        fixture.transactions(&Vec::from_iter(round(sequence).into_iter().map(|it| (Action::Publish(it), AMPLE_GAS))))
    };
    let out_of_gas = |first: u64| {
        let drafts = (first..first + 60).map(|sequence| Draft::valid(0, sequence)).collect();
        fixture.transactions(&[(Action::Ingest { drafts, is_stale: false }, 300_000)])
    };
    let propose_announced = |transactions| {
        let head = network.storage.head();
        let attributes = ProposalAttributes {
            timestamp: head.header().timestamp,
            proposer: PROPOSER,
            supported_version: ProtocolVersion::LATEST,
            time_max: Duration::MAX,
        };
        let view = network.storage.latest_view();
        let mut source = Announcements(transactions);
        propose_block(&network.spec, head.header(), head.hash, &view, &attributes, &mut source).unwrap();
    };
    // The block has the roots and the gas of an empty one, so it is invalid in the end.
    let validate = |transactions: Vec<Transaction>| {
        let mut block = network.propose([]).0.executed.block.block.clone();
        block.header.transactions_root = calculate_transaction_root(&transactions);
        block.body.transactions = transactions;
        check(network, block).unwrap_err();
    };

    assert!(verified_by(&|| propose_announced(small_calls(0))) >= 3);
    assert!(verified_by(&|| validate(small_calls(1).into_iter().rev().collect())) >= 3);
    assert!(verified_by(&|| drop(network.propose(out_of_gas(100)))) >= 300_000 / 6_900);
    assert!(verified_by(&|| validate(out_of_gas(200))) >= 300_000 / 6_900);
}
