//! Tests `pervade_simulateStep`. The Solidity tests in `tests/clients/forge` cover the steps that need contracts.
use super::harness::{CHAIN_ID, TestNode, config, signer};
use abi::ISteps;
use alloy_primitives::{Address, B256, Bytes, U256};
use alloy_sol_types::{SolCall, SolValue};
use pervade_chainspec::{
    Activation, ChainSpec, NetworkParams, PermissionRule, PrecompileActivations, ValidatorConfig,
    params::{CONTRACT_DATABASE_ADDRESS as DATABASE, GOVERNANCE_ADDRESS, PERMISSIONS_ALL, THINGS_ADDRESS},
};
use pervade_contracts::{
    IContractDatabase::{openCall, ownerOfCall},
    IGovernance::permissionsOfCall,
    IThings::withdrawCall,
};
use pervade_storage::StorageOptions;
use serde_json::json;

mod abi {
    alloy_sol_types::sol!("../contracts/test/ISteps.sol");
}

const CALLER: Address = Address::repeat_byte(0xca);

async fn start() -> TestNode {
    start_with(PermissionRule::Off).await
}

async fn start_with(permissions: PermissionRule) -> TestNode {
    let public_key = signer().credential().verifying_key().to_encoded_point(true).as_bytes().to_vec().into();
    let validator = ValidatorConfig { account: signer().address(), public_key, power: 1 };
    let precompiles = PrecompileActivations {
        things: Activation::Block(0),
        contract_database: Activation::Block(0),
        governance: Activation::Block(0),
        ..Default::default()
    };
    let network = NetworkParams { precompiles, permissions, ..NetworkParams::new(CHAIN_ID, vec![validator]) };
    let spec = ChainSpec::from_genesis(ChainSpec::new_network(network), None).unwrap();
    TestNode::start_on(spec, StorageOptions::default(), config(), |_| ()).await
}

async fn simulate<C: SolCall>(node: &TestNode, step: &C) -> C::Return {
    let result = node.call("pervade_simulateStep", json!([Bytes::from(step.abi_encode())])).await;
    C::abi_decode_returns(&serde_json::from_value::<Bytes>(result).unwrap()).unwrap()
}

/// Returns the step that calls the Contract Database in the next block.
async fn step(node: &TestNode, state: &Bytes, call: impl SolCall) -> ISteps::runCall {
    let current = simulate(node, &ISteps::describeCall {}).await.next;
    let call = ISteps::Call {
        precompile: DATABASE,
        caller: CALLER,
        origin: CALLER,
        value: U256::ZERO,
        gasLimit: 1_000_000,
        isStatic: false,
        isDirect: true,
        callerHasCode: false,
        input: call.abi_encode().into(),
    };
    ISteps::runCall { context: ISteps::Context { current, state: state.clone() }, call }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_exists_only_in_the_returned_state() {
    let node = start().await;
    let opened = simulate(&node, &step(&node, &Bytes::new(), openCall { salt: B256::ZERO }).await).await;
    assert!(opened.outcome.succeeded);
    assert_eq!(opened.effects.logs.len(), 1);

    let database = B256::from_slice(&opened.outcome.output);
    for (state, owner) in [(opened.effects.state, CALLER), (Bytes::new(), Address::ZERO)] {
        let found = simulate(&node, &step(&node, &state, ownerOfCall { database }).await).await;
        assert_eq!(found.outcome.output.to_vec(), owner.abi_encode());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_beneficiary_is_warm_as_in_a_transaction() {
    let node = start().await;
    let beneficiary = Address::repeat_byte(0xbe);
    let mut gas = Vec::new();
    for to in [beneficiary, Address::repeat_byte(0xc0)] {
        let mut withdrawal = step(&node, &Bytes::new(), withdrawCall { to, value: U256::ZERO }).await;
        withdrawal.call.precompile = THINGS_ADDRESS;
        withdrawal.context.current.beneficiary = beneficiary;
        let outcome = simulate(&node, &withdrawal).await.outcome;
        assert!(outcome.succeeded);
        gas.push(outcome.gasUsed);
    }
    // EIP-2929 charges 2,600 gas for a cold account and 100 for a warm one.
    assert_eq!(gas[0] + 2_500, gas[1]);
}

#[tokio::test(flavor = "multi_thread")]
async fn refuses_steps_that_the_bridge_never_sends() {
    let node = start().await;
    let valid = step(&node, &Bytes::new(), openCall { salt: B256::ZERO }).await;
    let mut other_state = valid.clone();
    other_state.context.state = Bytes::from_static(b"other");
    let mut other_address = valid.clone();
    other_address.call.precompile = Address::with_last_byte(5);
    for (step, reason) in [
        (Vec::new(), "unknown step"),
        (valid.abi_encode()[..100].to_vec(), "malformed step"),
        (other_state.abi_encode(), "malformed state"),
        (other_address.abi_encode(), "is not an active precompile"),
    ] {
        let (_, message) = node.error("pervade_simulateStep", json!([Bytes::from(step)])).await;
        assert!(message.contains(reason), "{message}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_contract_of_the_client_gets_the_permissions_that_callbacks_need() {
    let node = start_with(PermissionRule::On).await;
    for (has_code, expected) in [(true, PERMISSIONS_ALL), (false, 0)] {
        let mut open = step(&node, &Bytes::new(), openCall { salt: B256::ZERO }).await;
        open.call.callerHasCode = has_code;
        let state = simulate(&node, &open).await.effects.state;
        let mut query = step(&node, &state, permissionsOfCall { account: CALLER }).await;
        query.call.precompile = GOVERNANCE_ADDRESS;
        assert_eq!(simulate(&node, &query).await.outcome.output.to_vec(), U256::from(expected).abi_encode());
    }
}
