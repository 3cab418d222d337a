//! Tests of the trigger evaluation that senders do not pay for, within whole blocks.
use crate::blocks::{
    network::{ETHER, GWEI, Network, alice, bob, transaction},
    simulations::{LONG, run},
    system::{check, commit, contract, create, create_trigger, network},
};
use alloy_consensus::{Transaction as _, proofs::calculate_transaction_root};
use alloy_primitives::{Address, B256, TxKind, U256, keccak256};
use alloy_sol_types::{SolCall, SolValue};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::IThings::{self, KeyType, Trigger, TriggerKind, TrustLevel};
use pervade_evm_ext::{BlockOverrides, BlockRequest, CallRequest};
use pervade_precompiles::things::evaluation_gas;
use pervade_storage::{StateReader, Transaction};

const ID: &str = "urn:example:sensor";

fn by_alice(nonce: u64, call: &impl SolCall) -> Transaction {
    transaction(&alice(), nonce, TxKind::Call(THINGS_ADDRESS), U256::ZERO, 5_000_000, call.abi_encode())
}

fn thing() -> B256 {
    keccak256((alice().address(), ID.to_owned()).abi_encode_params())
}

/// Creates a network on which Alice is the owner and gateway of a thing, and Bob's contract has this trigger on it.
/// A `Published` trigger takes whole messages, which are costly to queue.
fn network_with(trigger: Trigger) -> Network {
    let network = network();
    let thing = thing();
    let consumer = bob().address().create(0);
    let description = r#"{"@context": "https://www.w3.org/2022/wot/td/v1.1", "title": "T",
        "securityDefinitions": {"n": {"scheme": "nosec"}}, "security": "n"}"#;
    let register = IThings::registerCall {
        id: ID.to_owned(),
        keyType: KeyType::None,
        key: Default::default(),
        description: description.into(),
        possession: Default::default(),
    };
    let trigger = Trigger { thing, ..trigger };
    let creation = if trigger.kind == TriggerKind::Published {
        let input = IThings::createMessageTriggerCall { trigger }.abi_encode();
        transaction(&bob(), 1, TxKind::Call(consumer), U256::from(ETHER), 2_000_000, input)
    } else {
        create_trigger(1, consumer, trigger)
    };
    let (proposal, _) = network.propose([
        by_alice(0, &register),
        by_alice(1, &IThings::assignGatewaysCall { thing, gateways: vec![alice().address()] }),
        by_alice(2, &IThings::setMinTrustLevelCall { thing, minimum: TrustLevel::Gateway }),
        by_alice(3, &IThings::grantCall { thing, consumer, operations: 8, expiry: u64::MAX }),
        create(0, &contract("00")),
        creation,
    ]);
    assert!(proposal.executed.receipts.iter().all(|receipt| receipt.success()), "{:?}", proposal.rejected);
    commit(&network, &proposal.executed);
    network
}

fn publish(count: usize) -> Transaction {
    let message = IThings::Message { thing: thing(), observedAtMs: 1_000_000, ..IThings::Message::default() };
    by_alice(4, &IThings::publishBatchCall { messages: vec![message; count] })
}

#[test]
fn evaluation_gas_counts_against_the_space_left_in_a_block() {
    let network = network_with(Trigger::new(TriggerKind::Published, [1; 4], 100_000, 100 * GWEI));
    // Each message takes a new storage slot.
    let messages = publish(256);
    let burn = transaction(&bob(), 2, TxKind::Create, U256::ZERO, 10_000_000, vec![0xfe]);
    let (alone, _) = network.propose([burn.clone(), messages.clone()]);
    let receipts = &alone.executed.receipts;
    let evaluation = evaluation_gas(&receipts[1].logs);
    assert!(evaluation > 256 * 20_000, "{evaluation}");
    let header_gas = alone.executed.block.header().gas_used;
    assert_eq!(header_gas, receipts.last().unwrap().cumulative_gas_used + evaluation, "it must raise the base fee");
    let left = alone.executed.block.header().gas_limit - receipts[1].cumulative_gas_used - evaluation;

    let transfer = |gas| transaction(&bob(), 3, TxKind::Call(Address::ZERO), U256::ZERO, gas, vec![]);
    let propose = |gas| network.propose([burn.clone(), messages.clone(), transfer(gas)]);
    assert_eq!(propose(left + 1).1.skipped, 1);
    let (proposal, queue) = propose(left);
    assert_eq!(queue.skipped, 0);
    let mut block = proposal.executed.block.block.clone();
    check(&network, block.clone()).unwrap();
    // The larger transaction would use the same gas, so only the limit can make the block invalid.
    block.body.transactions[2] = transfer(left + 1);
    block.header.transactions_root = calculate_transaction_root(&block.body.transactions);
    let error = check(&network, block).unwrap_err().to_string();
    assert!(error.contains("that the block has left"), "{error}");
}

#[test]
fn last_evaluation_does_not_raise_the_gas_used_above_the_limit() {
    let network = network_with(Trigger::new(TriggerKind::Published, [1; 4], 100_000, 100 * GWEI));
    let burn = |nonce| transaction(&bob(), nonce, TxKind::Create, U256::ZERO, 12_500_000, vec![0xfe]);
    let executed = network.propose([burn(2), burn(3), publish(256)]).0.executed;
    let header = executed.block.header();
    let receipt = &executed.receipts[2];
    assert!(receipt.cumulative_gas_used + evaluation_gas(&receipt.logs) > header.gas_limit);
    assert_eq!(header.gas_used, header.gas_limit);
}

#[test]
fn timer_check_pays_the_beneficiary_without_a_system_transaction() {
    let silence = Trigger { duration: 10, ..Trigger::new(TriggerKind::Silence, [1; 4], 100_000, 100 * GWEI) };
    let network = network_with(silence);
    commit(&network, &network.propose_after(5, [publish(1)]).0.executed);
    let balance =
        |account| network.storage.latest_view().account(&account).unwrap().map_or(U256::ZERO, |found| found.balance);
    let (proposal, _) = network.propose_after(5, []);
    let header = proposal.executed.block.header().clone();
    assert!(proposal.executed.receipts.is_empty());
    let funds = balance(THINGS_ADDRESS);
    let earned = balance(header.beneficiary);
    commit(&network, &proposal.executed);
    let fee = U256::from(20_000 * header.base_fee_per_gas.unwrap());
    assert!(!fee.is_zero() && funds < U256::from(ETHER));
    assert_eq!((balance(THINGS_ADDRESS), balance(header.beneficiary)), (funds - fee, earned + fee));
    assert_eq!(
        network.propose_after(5, []).0.executed.receipts.len(),
        1,
        "the trigger fires ten seconds after the message"
    );
}

#[test]
fn evaluation_gas_counts_against_a_simulated_block_and_the_gas_cap() {
    let network = network_with(Trigger::new(TriggerKind::Published, [1; 4], 100_000, 100 * GWEI));
    let messages = publish(256);
    let (proposal, _) = network.propose([messages.clone()]);
    let receipt = &proposal.executed.receipts[0];
    let used = receipt.cumulative_gas_used + evaluation_gas(&receipt.logs);
    // A call without a gas limit gets what is left of the block or of the cap of 50 million, whichever is less.
    let gas_left = |block_gas| {
        let call = CallRequest {
            from: Some(alice().address()),
            to: Some(Address::ZERO),
            max_fee_per_gas: Some(10 * GWEI),
            ..CallRequest::default()
        };
        let first = CallRequest { to: Some(THINGS_ADDRESS), input: messages.input().clone(), ..call.clone() };
        let block_overrides = BlockOverrides { gas_limit: Some(block_gas), ..BlockOverrides::default() };
        let request = BlockRequest { block_overrides, calls: vec![first, call], ..BlockRequest::default() };
        run(&network, 1, LONG, vec![request]).unwrap()[0].block.block.body.transactions[1].gas_limit()
    };
    assert_eq!([gas_left(30_000_000), gas_left(100_000_000)], [30_000_000 - used, 50_000_000 - used]);
}
