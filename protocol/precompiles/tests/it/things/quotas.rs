//! Tests of the quotas that isolate payers on a chain with free gas.
use super::{
    CONTRACT, Device, OTHER, OWNER, RELAYER,
    requests::{read, submit},
    revert_of, send, trigger,
};
use alloy_primitives::{Address, B256, U256, hex};
use alloy_sol_types::SolValue;
use pervade_chainspec::{
    BaseFeeRule, PermissionRule, PervadeConfig, ValidatorConfig,
    params::{GOVERNANCE_ADDRESS, PERMISSION_QUOTA, THINGS_ADDRESS},
};
use pervade_contracts::{IGovernance, IPrecompile, IThings, Rules};
use pervade_evm_ext::test_utils::{Harness, START, forwarder};
use pervade_precompiles::things::{finish_call, plan, promote, start_call};

/// A second forwarding contract.
const SECOND: Address = Address::repeat_byte(0xc3);

fn free(permissions: PermissionRule) -> Harness {
    let public_key = hex!("0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798").into();
    let mut chain = PervadeConfig::new(vec![ValidatorConfig { account: OWNER, public_key, power: 1 }], 200_000_000);
    chain.base_fee = BaseFeeRule::Zero;
    chain.permissions = permissions;
    let code = forwarder(THINGS_ADDRESS, 0xf1);
    Harness::with_code(chain, &[OWNER, OTHER, RELAYER], &[(CONTRACT, &code), (SECOND, &code)])
}

fn govern(harness: &mut Harness, action: IGovernance::Action, arguments: Vec<u8>) {
    let expiry = harness.block().1 + 60;
    let call = IGovernance::proposeCall { action, arguments: arguments.into(), expiry };
    harness.send(OWNER, GOVERNANCE_ADDRESS, U256::ZERO, &call).unwrap();
    harness.next_block(0);
    harness.next_block(0);
}

fn create_trigger() -> IThings::createTriggerCall {
    let trigger = IThings::Trigger {
        startTime: START,
        actionGas: Rules::LATEST.limits.callback_gas_max,
        ..trigger(IThings::TriggerKind::AtTime)
    };
    IThings::createTriggerCall { trigger }
}

/// Runs the scheduled calls, each using `gas_used` gas, and returns the contracts that were called.
fn run_scheduled(harness: &mut Harness, gas_used: u64) -> Vec<Address> {
    let items = harness.as_protocol_with_logs(THINGS_ADDRESS, |frame| {
        promote(frame)?;
        plan(frame, 1 << 40)
    });
    let mut called = Vec::new();
    for (item, _) in items.unwrap() {
        let done = harness.as_protocol_with_logs(THINGS_ADDRESS, |frame| {
            let Some(callback) = start_call(frame, item)? else { return Ok(()) };
            called.push(callback.to);
            finish_call(frame, &callback, true, gas_used)
        });
        done.unwrap();
    }
    called
}

#[test]
fn calls_over_quota_wait_for_next_period_without_blocking_others() {
    let mut harness = free(PermissionRule::Off);
    let name = B256::right_padding_from(b"quotaGas");
    let one = U256::from(Rules::LATEST.limits.quota_gas_min);
    govern(&mut harness, IGovernance::Action::SetParameter, (name, one).abi_encode_params());
    for _ in 0..3 {
        send(&mut harness, CONTRACT, &create_trigger()).unwrap();
    }
    harness.send(OWNER, SECOND, U256::ZERO, &create_trigger()).unwrap();
    assert_eq!(run_scheduled(&mut harness, u64::from(Rules::LATEST.limits.callback_gas_max)), [CONTRACT, SECOND]);
    assert!(run_scheduled(&mut harness, 0).is_empty(), "the quota is exhausted");
    let left = Rules::LATEST.limits.quota_period_seconds - START % Rules::LATEST.limits.quota_period_seconds;
    harness.next_block(left - 1);
    assert!(run_scheduled(&mut harness, 0).is_empty());
    harness.next_block(1);
    // Gas that an action does not use remains available for the next one.
    assert_eq!(run_scheduled(&mut harness, 0), [CONTRACT]);
    assert!(
        run_scheduled(&mut harness, 0).is_empty(),
        "the overhead is charged too, so the largest action no longer fits"
    );
    harness.next_block(Rules::LATEST.limits.quota_period_seconds);
    assert_eq!(run_scheduled(&mut harness, 0), [CONTRACT]);
}

#[test]
fn the_expiry_of_a_request_needs_no_quota() {
    let mut harness = free(PermissionRule::Off);
    let device = Device::new(7);
    let quota = Rules::LATEST.limits.quota_gas_min;
    let name = B256::right_padding_from(b"quotaGas");
    govern(&mut harness, IGovernance::Action::SetParameter, (name, U256::from(quota)).abi_encode_params());
    send(&mut harness, CONTRACT, &create_trigger()).unwrap();
    assert_eq!(run_scheduled(&mut harness, quota), [CONTRACT]);
    device.register(&mut harness);
    let grant = IThings::grantCall { thing: device.thing(), consumer: CONTRACT, operations: 1, expiry: u64::MAX };
    send(&mut harness, OWNER, &grant).unwrap();
    submit(&mut harness, read(&device, IThings::Aggregation::Device)).unwrap();
    harness.start_block(101);
    assert_eq!(harness.as_protocol(THINGS_ADDRESS, |frame| plan(frame, 1 << 40)).unwrap().len(), 1);
}

#[test]
fn gas_that_a_callback_has_used_counts_against_the_quota() {
    use super::requests::{device_response, read, report, submit};
    let mut harness = free(PermissionRule::Off);
    let device = super::Device::new(7);
    let quota = (B256::right_padding_from(b"quotaGas"), U256::from(3_000_000));
    govern(&mut harness, IGovernance::Action::SetParameter, quota.abi_encode_params());
    device.register(&mut harness);
    let grant = IThings::grantCall { thing: device.thing(), consumer: CONTRACT, operations: 1, expiry: u64::MAX };
    send(&mut harness, OWNER, &grant).unwrap();
    let params = IThings::Request { callbackGas: 1_000_000, ..read(&device, IThings::Aggregation::Device) };
    let calls = [(); 3].map(|()| {
        let id = submit(&mut harness, params.clone()).unwrap();
        report(&mut harness, id, 0, b"7", vec![device_response(&device.signer, id, 0, b"7")]).unwrap();
        run_scheduled(&mut harness, 800_000).len()
    });
    assert_eq!(calls, [1, 1, 0], "a call needs 1,524,000 gas of the quota to start");
}

#[test]
fn permissioned_chain_requires_quota_permission_of_contract_or_origin() {
    let mut harness = free(PermissionRule::On);
    let from_other = |harness: &mut Harness| harness.send(OTHER, CONTRACT, U256::ZERO, &create_trigger()).map(|_| ());
    // Validator accounts have all permissions.
    send(&mut harness, CONTRACT, &create_trigger()).unwrap();
    let failure = from_other(&mut harness).unwrap_err();
    assert!(failure.is(&IPrecompile::NotAuthorized { caller: CONTRACT }));
    for account in [OTHER, CONTRACT] {
        let set = |bits: u8| (account, U256::from(bits)).abi_encode_params();
        govern(&mut harness, IGovernance::Action::SetPermission, set(PERMISSION_QUOTA));
        from_other(&mut harness).unwrap();
        govern(&mut harness, IGovernance::Action::SetPermission, set(0));
        assert!(from_other(&mut harness).is_err());
    }
    revert_of(&mut harness, OTHER, &create_trigger());
}

#[test]
fn raising_a_small_quota_frees_the_backlog_in_the_next_period() {
    let mut harness = free(PermissionRule::Off);
    let limits = &Rules::LATEST.limits;
    for _ in 0..100 {
        harness.call_free(CONTRACT, THINGS_ADDRESS, &create_trigger());
    }
    let calls = [limits.quota_gas_min, limits.quota_gas_default].map(|gas| {
        let parameter = (B256::right_padding_from(b"quotaGas"), U256::from(gas)).abi_encode_params();
        govern(&mut harness, IGovernance::Action::SetParameter, parameter);
        harness.start_block(limits.quota_period_seconds);
        run_scheduled(&mut harness, limits.callback_gas_max.into()).len()
    });
    // The smallest quota pays for one of the 100 calls, and the default one for the rest.
    assert_eq!(calls, [1, 99]);
}
