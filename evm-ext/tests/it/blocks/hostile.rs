//! Tests that a malicious trigger action cannot affect other contracts. The contract is `tests/contracts/Hostile.sol`.
use crate::blocks::{
    network::{CHAIN_ID, ETHER, GWEI, Network, alice, bob, sign, transaction},
    system::{commit, slot},
};
use alloy_consensus::TxEip1559;
use alloy_primitives::{Address, TxKind, U256, hex};
use alloy_sol_types::{SolCall, SolEvent, SolValue, sol};
use pervade_chainspec::{PrecompileActivations, params::SYSTEM_ACCOUNT};
use pervade_contracts::{IThings, Rules};
use pervade_storage::{ExecutedBlock, StateReader};

sol! {
    #![sol(all_derives)]
    enum Behavior { Nothing, Revert, BurnGas, ReturnMegabyte, SelfDestruct, CallEverything, DeleteTrigger, ResumeTrigger, CreateTrigger }
    function watch(uint64 startTime) external payable returns (uint256);
}

const CODE: &str = include_str!("../../../../tests/contracts/Hostile.hex");
/// The contract's storage slots: the number of times it was called, and a bitmap of its successful calls.
const CALLS: u64 = 1;
const OUTCOMES: u64 = 2;

/// Creates a network with a hostile and a harmless contract, whose actions are due one second after genesis.
fn network_with(behavior: Behavior) -> (Network, [Address; 2]) {
    let network = Network::with(|params| params.precompiles = PrecompileActivations::all_from_genesis());
    let contracts = [0, 1].map(|nonce| bob().address().create(nonce));
    let create = |nonce, behavior: Behavior| {
        let code = [hex::decode(CODE.trim()).unwrap(), U256::from(behavior as u8).abi_encode()].concat();
        transaction(&bob(), nonce, TxKind::Create, U256::from(ETHER), 5_000_000, code)
    };
    let watch = |nonce, to| {
        let input = watchCall { startTime: 1_001 }.abi_encode();
        // Each trigger that an action creates needs a deposit of half an ether.
        transaction(&bob(), nonce, TxKind::Call(to), U256::from(3 * ETHER), 2_000_000, input)
    };
    let transactions =
        [create(0, behavior), create(1, Behavior::Nothing), watch(2, contracts[0]), watch(3, contracts[1])];
    let (proposal, _) = network.propose(transactions);
    assert!(proposal.executed.receipts.iter().all(|receipt| receipt.success()), "{:?}", proposal.rejected);
    commit(&network, &proposal.executed);
    (network, contracts)
}

/// Proposes, validates and commits the next block.
fn block(network: &Network, seconds: u64) -> ExecutedBlock {
    let transfer = TxEip1559 {
        chain_id: CHAIN_ID,
        nonce: network.storage.latest_view().account(&alice().address()).unwrap().unwrap().nonce,
        gas_limit: 21_000,
        max_fee_per_gas: 100 * GWEI,
        to: TxKind::Call(Address::repeat_byte(9)),
        value: U256::ONE,
        ..TxEip1559::default()
    };
    let (proposal, _) = network.propose_after(seconds, [sign(&alice(), transfer)]);
    commit(network, &proposal.executed);
    proposal.executed
}

/// Returns the trigger ID and success of each executed action.
fn triggered(executed: &ExecutedBlock) -> Vec<(u64, bool)> {
    let logs = executed.receipts.iter().flat_map(|receipt| &receipt.logs);
    let events = logs.filter_map(|log| IThings::Triggered::decode_log_data(&log.data).ok());
    events.map(|event| (event.triggerId.to(), event.succeeded)).collect()
}

#[test]
fn hostile_action_does_not_affect_other_actions_or_block_limits() {
    for (behavior, succeeds) in [
        (Behavior::Nothing, true),
        (Behavior::Revert, false),
        (Behavior::BurnGas, false),
        // A megabyte of memory costs more gas than an action has.
        (Behavior::ReturnMegabyte, false),
        (Behavior::SelfDestruct, true),
    ] {
        let (network, [hostile, harmless]) = network_with(behavior);
        let executed = block(&network, 1);
        assert_eq!(triggered(&executed), [(1, succeeds), (2, true)], "{behavior:?}");
        assert!(executed.receipts.iter().all(|receipt| receipt.success()), "{behavior:?}");
        let max_gas = 21_000 + 2 * (u64::from(Rules::LATEST.limits.callback_gas_max) + 524_000);
        assert!(executed.block.header().gas_used <= max_gas, "{behavior:?}: {}", executed.block.header().gas_used);
        assert_eq!(slot(&network, harmless, CALLS), U256::ONE, "{behavior:?}");
        let calls = U256::from(u64::from(succeeds));
        assert_eq!(slot(&network, hostile, CALLS), calls, "{behavior:?}");
        // Both triggers keep firing on schedule.
        assert_eq!(triggered(&block(&network, 10)), [(1, succeeds), (2, true)], "{behavior:?}");
    }
}

#[test]
fn action_has_no_extra_privileges_at_precompiles() {
    let (network, [hostile, _]) = network_with(Behavior::CallEverything);
    let executed = block(&network, 1);
    assert_eq!(triggered(&executed), [(1, true), (2, true)]);
    assert_eq!(
        slot(&network, hostile, OUTCOMES),
        U256::from(0b111_1111),
        "only the first seven of eleven calls succeed"
    );
    // The trigger that the action created fires in the next block.
    let next = block(&network, 0);
    assert_eq!(triggered(&next), [(3, true)]);
}

#[test]
fn action_that_deletes_its_own_trigger_runs_once() {
    let (network, [hostile, _]) = network_with(Behavior::DeleteTrigger);
    assert_eq!(triggered(&block(&network, 1)), [(1, true), (2, true)]);
    assert_eq!(slot(&network, hostile, CALLS), U256::ONE);
    assert_eq!(triggered(&block(&network, 10)), [(2, true)]);
    let view = network.storage.latest_view();
    assert_eq!(view.account(&SYSTEM_ACCOUNT).unwrap().unwrap().nonce, 3);
}

#[test]
fn action_cannot_resume_own_trigger_and_new_triggers_wait_one_block() {
    let (network, [hostile, _]) = network_with(Behavior::ResumeTrigger);
    assert_eq!(triggered(&block(&network, 1)), [(1, true), (2, true)]);
    assert_eq!(slot(&network, hostile, OUTCOMES), U256::ZERO, "a running trigger is not suspended");
    let (network, _) = network_with(Behavior::CreateTrigger);
    assert_eq!(triggered(&block(&network, 1)), [(1, true), (2, true)]);
    assert_eq!(triggered(&block(&network, 0)), [(3, true)], "each new trigger fires in the next block");
    assert_eq!(triggered(&block(&network, 0)), [(4, true)]);
}
