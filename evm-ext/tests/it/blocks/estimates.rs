//! Tests that a transaction with exactly its estimated gas succeeds in later seconds too.
use crate::blocks::{
    network::{ETHER, GWEI, Network, alice, bob, transaction},
    requests::{self, produce},
    system::{contract, create},
};
use alloy_consensus::Header;
use alloy_primitives::{Address, B256, Bytes, I256, TxKind, U256, hex, keccak256};
use alloy_sol_types::{SolCall, SolValue};
use pervade_chainspec::Activation;
use pervade_contracts::{
    IContractDatabase, ISemantics,
    ISettlement::startDeadlineCall,
    IThings::{self, Trigger, TriggerKind, TrustLevel},
    addresses::{AGREEMENTS_ADDRESS, CONTRACT_DATABASE_ADDRESS, SEMANTICS_ADDRESS, THINGS_ADDRESS},
    thing_name,
};
use pervade_evm_ext::{
    AccountOverride, BlockOverrides, CallEnvironment, CallOutcome, CallRequest, StateOverrides, call, estimate_gas,
};
use pervade_storage::{StateReader, StateView};
use std::time::Duration;

/// The seconds from an estimate to its block. They reach new words on four levels of a set of seconds, and another day.
const DELAYS: [u64; 6] = [0, 1, 300, 70_000, 90_000, 20_000_000];
/// A lower bound of the gas by which a new slot exceeds a changed one.
const NEW_SLOT_GAS_MIN: u64 = 15_000;

fn network() -> Network {
    Network::with(|params| {
        params.precompiles.things = Activation::Block(0);
        params.precompiles.contract_database = Activation::Block(0);
        params.precompiles.semantics = Activation::Block(0);
        params.precompiles.governance = Activation::Block(0);
    })
}

fn now(network: &Network) -> u64 {
    network.storage.head().header().timestamp
}

fn next_nonce(network: &Network) -> u64 {
    network.storage.latest_view().account(&alice().address()).unwrap().unwrap().nonce
}

/// Commits a call of Alice, one second after the head.
fn send(network: &Network, to: Address, wei: u64, input: &impl SolCall) {
    produce(network, [requests::call(&alice(), next_nonce(network), to, wei, input)]);
}

/// Returns the environment of the block after `header`, as the RPC server does for `pending`.
fn pending<'a>(network: &'a Network, view: &'a StateView, header: &'a Header, time: u64) -> CallEnvironment<'a> {
    let number = Some(U256::from(header.number + 1));
    CallEnvironment {
        spec: &network.spec,
        view,
        header,
        block_overrides: BlockOverrides { number, time: Some(time), ..BlockOverrides::default() },
        state_overrides: StateOverrides::new(),
        gas_max: 50_000_000,
        time_max: Duration::from_secs(60),
    }
}

fn by_alice(to: Address, input: Vec<u8>) -> CallRequest {
    CallRequest { from: Some(alice().address()), to: Some(to), input: input.into(), ..CallRequest::default() }
}

/// Asserts that one of the later seconds needed a new slot more than the first, so that the case tests something.
#[track_caller]
fn assert_rises(gas_used: [u64; DELAYS.len()]) {
    assert!(gas_used.iter().any(|gas| *gas > gas_used[0] + NEW_SLOT_GAS_MIN), "{gas_used:?}");
}

/// Estimates a call in the second after the head, and executes it with that gas after each of the delays. `input` gets
/// the block's time, like a contract that reads `block.timestamp`.
#[track_caller]
fn assert_estimate_lasts<C: SolCall>(network: &Network, to: Address, input: impl Fn(u64) -> C) {
    let head = network.storage.head();
    let view = network.storage.latest_view();
    let time = now(network) + 1;
    let environment = pending(network, &view, head.header(), time);
    let estimate = estimate_gas(&environment, &by_alice(to, input(time).abi_encode())).unwrap();

    assert_rises(DELAYS.map(|delay| {
        let input = input(time + delay).abi_encode();
        let sent = transaction(&alice(), next_nonce(network), TxKind::Call(to), U256::ZERO, estimate, input);
        let (proposal, _) = network.propose_after(1 + delay, [sent]);
        assert_eq!(proposal.executed.block.senders[0], alice().address());
        let receipt = &proposal.executed.receipts[0];
        assert!(receipt.success(), "{estimate} gas is too little after {delay} seconds");
        receipt.cumulative_gas_used
    }));
}

/// Deploys a contract that forwards calls to the Things precompile.
fn forwarder(network: &Network) -> Address {
    produce(network, [create(0, &contract("00"))]);
    bob().address().create(0)
}

/// Registers a thing whose owner and gateway is Alice.
fn thing(network: &Network) -> B256 {
    let register = requests::register(network);
    let thing = thing_name(alice().address(), &register.id);
    send(network, THINGS_ADDRESS, 0, &register);
    send(network, THINGS_ADDRESS, 0, &IThings::assignGatewaysCall { thing, gateways: vec![alice().address()] });
    thing
}

/// Defines a model with two numbers, and a mapping for each.
fn mappings(network: &Network) -> [B256; 2] {
    fn define(network: &Network, definition: &impl SolCall) -> B256 {
        send(network, SEMANTICS_ADDRESS, 0, definition);
        keccak256(&definition.abi_encode()[4..])
    }
    let iris = ["urn:a", "urn:b"];
    let properties = iris.map(|iri| ISemantics::Property {
        property: keccak256(iri),
        iri: iri.into(),
        kind: ISemantics::ValueKind::Number,
        unit: "L".into(),
        exponent: 0,
        minimum: I256::MIN,
        maximum: I256::MAX,
    });
    let model = define(network, &ISemantics::defineModelCall { iri: "urn:m".into(), properties: properties.into() });
    iris.map(|iri| {
        let program = format!(r#"{{"observations":[{{"property":"{iri}","value":"$"}}]}}"#).into_bytes().into();
        define(network, &ISemantics::defineMappingCall { model, format: ISemantics::Format::Json, program })
    })
}

#[test]
fn estimate_of_a_request_lasts_beyond_the_second_that_it_shares() {
    let network = network();
    let consumer = forwarder(&network);
    let grant = IThings::grantCall { thing: thing(&network), consumer, operations: 1, expiry: u64::MAX };
    send(&network, THINGS_ADDRESS, 0, &grant);
    // The estimate runs two seconds from now, so its request has the same deadline.
    send(&network, consumer, ETHER, &requests::request(now(&network) + 62));
    assert_estimate_lasts(&network, consumer, |time| requests::request(time + 60));
}

#[test]
fn estimate_of_a_timer_lasts_beyond_the_second_that_it_shares() {
    let network = network();
    let owner = forwarder(&network);
    let at = |time| IThings::createTriggerCall {
        trigger: Trigger { startTime: time, ..Trigger::new(TriggerKind::AtTime, [1; 4], 100_000, 100 * GWEI) },
    };
    send(&network, owner, ETHER, &at(now(&network) + 62));
    assert_estimate_lasts(&network, owner, |time| at(time + 60));
}

#[test]
fn estimate_of_a_series_entry_lasts_beyond_its_time_unit() {
    let network = network();
    let salt = B256::ZERO;
    let database = keccak256((alice().address(), salt).abi_encode());
    send(&network, CONTRACT_DATABASE_ADDRESS, 0, &IContractDatabase::openCall { salt });
    // Each value fills a chunk. The estimate's second, 1,003, is in the unit of the first entry.
    let value = Bytes::from(vec![1; 150]);
    let append = |time: u64| IContractDatabase::appendCall {
        database,
        series: salt,
        timeMs: time * 1_000,
        value: value.clone(),
    };
    send(&network, CONTRACT_DATABASE_ADDRESS, 0, &append(now(&network)));
    assert_estimate_lasts(&network, CONTRACT_DATABASE_ADDRESS, append);
}

#[test]
fn estimate_of_a_counted_reading_lasts_beyond_midnight() {
    let network = network();
    let thing = thing(&network);
    let [mapping, _] = mappings(&network);
    send(&network, THINGS_ADDRESS, 0, &IThings::setMinTrustLevelCall { thing, minimum: TrustLevel::Gateway });
    send(&network, THINGS_ADDRESS, 0, &IThings::countReadingsCall { thing });
    let publish = |time: u64| IThings::publishCall {
        message: IThings::Message {
            thing,
            observedAtMs: time * 1_000,
            mappingId: mapping,
            payload: Bytes::from_static(b"7"),
            ..IThings::Message::default()
        },
    };
    send(&network, THINGS_ADDRESS, 0, &publish(now(&network)));
    assert_estimate_lasts(&network, THINGS_ADDRESS, publish);
}

#[test]
fn estimate_of_a_latest_value_lasts_when_its_page_grows() {
    let network = network();
    let [older, newer] = mappings(&network);
    // Each value takes 11 bytes. With their times and 5 bytes of headers, they fill one word while a second apart.
    let payload = Bytes::from_static(b"1000000000000000000000");
    let record = |mapping| ISemantics::recordCall { mappingId: mapping, subject: B256::ZERO, payload: payload.clone() };
    send(&network, SEMANTICS_ADDRESS, 0, &record(older));
    assert_estimate_lasts(&network, SEMANTICS_ADDRESS, |_| record(newer));
}

#[test]
fn estimate_of_a_deadline_lasts_beyond_the_second_that_it_shares() {
    let network = network();
    let head = network.storage.head();
    let view = network.storage.latest_view();
    let time = now(&network) + 1;

    // In place of the Agreements contract, this code starts deadlines of `time` and of TIMESTAMP seconds. It fails
    // unless both calls succeed.
    let selector = hex::encode(startDeadlineCall::SELECTOR);
    let start = "6004525f5f60245f5f6171015af1";
    let code = hex::decode(format!("63{selector}60e01b5f5261{time:04x}{start}42{start}025860060157fe5b")).unwrap();
    let agreements = AccountOverride { code: Some(code.into()), ..AccountOverride::default() };
    let environment = |time| CallEnvironment {
        state_overrides: StateOverrides::from([(AGREEMENTS_ADDRESS, agreements.clone())]),
        ..pending(&network, &view, head.header(), time)
    };
    let request = by_alice(AGREEMENTS_ADDRESS, Vec::new());
    let estimate = estimate_gas(&environment(time), &request).unwrap();

    let request = CallRequest { gas: Some(estimate), ..request };
    assert_rises(DELAYS.map(|delay| {
        let result = call(&environment(time + delay), &request).unwrap();
        assert!(matches!(result.outcome, CallOutcome::Success { .. }), "{estimate} gas after {delay} seconds");
        result.gas_used
    }));
}

#[test]
fn estimate_is_the_allowance_if_that_covers_only_the_present_second() {
    let network = network();
    let owner = forwarder(&network);
    let trigger = Trigger { startTime: 2_000, ..Trigger::new(TriggerKind::AtTime, [1; 4], 100_000, 100 * GWEI) };
    let input = IThings::createTriggerCall { trigger };
    send(&network, owner, ETHER, &input);

    let head = network.storage.head();
    let view = network.storage.latest_view();
    let environment = pending(&network, &view, head.header(), now(&network) + 1);
    let request = by_alice(owner, input.abi_encode());
    // The timer shares its second, so it uses only one of the nine new slots that the worst second needs.
    let allowance = estimate_gas(&environment, &request).unwrap() - 4 * NEW_SLOT_GAS_MIN;
    assert_eq!(estimate_gas(&environment, &CallRequest { gas: Some(allowance), ..request }).unwrap(), allowance);
}
