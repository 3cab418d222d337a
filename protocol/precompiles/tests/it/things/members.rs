//! Tests that permissions and quotas follow the member behind a contract, with the attacks that would escape them.
use super::{
    Device, OTHER, OWNER, names,
    requests::{gateway, read, report, response, status},
    send, trigger,
    triggers::run_scheduled,
};
use crate::members::{self, ACME, VALIDATOR, admission, chain, expulsion, govern, member_of, permissions};
use alloy_primitives::{Address, B256, U256, hex};
use alloy_sol_types::{SolEvent, SolValue};
use pervade_chainspec::{
    BaseFeeRule, PermissionRule,
    params::{
        CREATE2_DEPLOYER_ADDRESS, CREATE2_DEPLOYER_CODE, PERMISSION_DEPLOY, PERMISSION_QUOTA, PERMISSION_REGISTER,
        PERMISSIONS_ALL, THINGS_ADDRESS,
    },
};
use pervade_contracts::{
    IGovernance::{self, Action},
    IPrecompile,
    IThings::{self, Aggregation, Status, Trigger, TriggerKind, TriggerStatus},
    Rules,
};
use pervade_evm_ext::test_utils::{Failure, Harness, START, forwarder};

/// A contract that forwards calls to Things, and creates an empty contract whenever Things calls it back.
const SPAWNER: [u8; 29] = hex!("3361710114601757" "365f5f375f5f365f5f6171015af100" "5b5f5f5ff000");
/// A factory that runs CREATE, and reverts if that fails.
const FACTORY: Address = Address::repeat_byte(0xfa);
const FACTORY_CODE: [u8; 12] = hex!("5f5f5ff0600a57" "5f5ffd" "5b00");

fn network(rule: PermissionRule, base_fee: BaseFeeRule) -> Harness {
    let mut chain = chain(rule, PERMISSIONS_ALL);
    chain.base_fee = base_fee;
    let contracts = [(CREATE2_DEPLOYER_ADDRESS, &CREATE2_DEPLOYER_CODE[..]), (FACTORY, &FACTORY_CODE[..])];
    Harness::with_code(chain, &[], &contracts)
}

/// Deploys code through the CREATE2 deployer.
fn deploy(harness: &mut Harness, from: Address, salt: u8, code: &[u8]) -> Result<Address, Failure> {
    let length = u8::try_from(code.len()).unwrap();
    let init = [0x60, length, 0x60, 10, 0x5f, 0x39, 0x60, length, 0x5f, 0xf3];
    let input = [&[salt; 32][..], &init, code].concat();
    harness
        .transact(from, CREATE2_DEPLOYER_ADDRESS, U256::ZERO, input.into())
        .map(|output| Address::from_slice(&output))
}

fn create(harness: &mut Harness, from: Address, contract: Address, trigger: Trigger) {
    let input = alloy_sol_types::SolCall::abi_encode(&IThings::createTriggerCall { trigger });
    harness.transact(from, contract, U256::ZERO, input.into()).unwrap();
}

fn every_second() -> Trigger {
    Trigger { startTime: START, interval: 1, ..trigger(TriggerKind::Every) }
}

fn next_second(harness: &mut Harness) -> Vec<u64> {
    harness.start_block(1);
    run_scheduled(harness)
}

#[test]
fn factories_and_scheduled_calls_do_not_bypass_the_permission_to_deploy() {
    let mut harness = network(PermissionRule::On, BaseFeeRule::Zero);
    let spawner = deploy(&mut harness, ACME, 0, &SPAWNER).unwrap();
    harness.transact(ACME, FACTORY, U256::ZERO, Default::default()).unwrap();
    create(&mut harness, ACME, spawner, every_second());
    assert_eq!(next_second(&mut harness), [1]);
    for contract in [spawner, FACTORY.create(1), spawner.create(1)] {
        assert_eq!(
            (member_of(&mut harness, contract), permissions(&mut harness, contract)),
            ((2, true), PERMISSIONS_ALL)
        );
    }

    govern(&mut harness, Action::AdmitMember, admission("acme", ACME, PERMISSIONS_ALL & !PERMISSION_DEPLOY, &[]));
    let refused = IPrecompile::NotAuthorized { caller: ACME };
    assert!(deploy(&mut harness, ACME, 1, &SPAWNER).unwrap_err().is(&refused));
    assert!(harness.transact(ACME, FACTORY, U256::ZERO, Default::default()).unwrap_err().is(&refused));
    harness.start_block(1);
    let logs = harness.run_scheduled_calls();
    assert!(logs.iter().any(|log| IThings::ActionFailed::decode_log_data(log).is_ok()));
    assert_eq!(member_of(&mut harness, spawner.create(2)), (0, false));
    // The same factories still work for others, and their contracts belong to them.
    let other = deploy(&mut harness, VALIDATOR, 1, &SPAWNER).unwrap();
    assert_eq!(member_of(&mut harness, other), (1, true));
}

/// Returns code that calls `target` with its own calldata, and ignores the result.
fn caller_of(target: Address) -> Vec<u8> {
    [&hex!("365f5f37" "5f5f365f5f73")[..], target.as_slice(), &hex!("5af150")].concat()
}

#[test]
fn creating_a_trigger_needs_a_permission_only_on_a_permissioned_chain_with_free_gas() {
    for (rule, base_fee, is_created) in [
        (PermissionRule::On, BaseFeeRule::Zero, false),
        (PermissionRule::On, BaseFeeRule::default(), true),
        (PermissionRule::Off, BaseFeeRule::Zero, true),
    ] {
        let mut harness = network(rule, base_fee);
        let contract = deploy(&mut harness, ACME, 0, &forwarder(THINGS_ADDRESS, 0xf1)).unwrap();
        govern(&mut harness, Action::ExpelMember, expulsion("acme"));
        let call = IThings::createTriggerCall { trigger: every_second() };
        assert_eq!(harness.send(ACME, contract, U256::ZERO, &call).is_ok(), is_created);
    }
}

#[test]
fn no_one_enrolls_for_an_owner_that_may_no_longer_register() {
    let mut harness = network(PermissionRule::On, BaseFeeRule::Zero);
    let fleet = send(&mut harness, ACME, &names::fleet("urn:x:{{N}}")).unwrap();
    send(&mut harness, ACME, &IThings::assignGatewaysCall { thing: fleet, gateways: vec![VALIDATOR] }).unwrap();
    send(&mut harness, ACME, &IThings::setEnrollmentQuotaCall { fleet, quota: 9, prefix: String::new() }).unwrap();
    assert_ne!(send(&mut harness, VALIDATOR, &names::enrollment(fleet, "1")).unwrap(), [B256::ZERO]);
    govern(&mut harness, Action::AdmitMember, admission("acme", ACME, PERMISSIONS_ALL & !PERMISSION_REGISTER, &[]));
    let second = names::enrollment(fleet, "2");
    assert!(send(&mut harness, ACME, &second).unwrap_err().is(&IPrecompile::NotAuthorized { caller: ACME }));
    assert_eq!(send(&mut harness, VALIDATOR, &second).unwrap(), [B256::ZERO]);
}

#[test]
fn hostile_contract_cannot_create_contracts_in_the_name_of_its_caller() {
    for rule in [PermissionRule::On, PermissionRule::Off] {
        let mut harness = network(rule, BaseFeeRule::Zero);
        let direct = deploy(&mut harness, ACME, 0, &FACTORY_CODE).unwrap();
        let indirect = deploy(&mut harness, ACME, 0, &caller_of(FACTORY)).unwrap();
        // The constructor of the contract that this one creates runs CREATE too.
        let nested = deploy(&mut harness, ACME, 0, &hex!("635f5f5ff05f52" "6004601c5ff000")).unwrap();
        // After the hostile contract has returned, the victim's contract uses the same factory.
        let own = deploy(&mut harness, VALIDATOR, 0, &[caller_of(indirect), caller_of(FACTORY)].concat()).unwrap();
        for contract in [direct, nested, own] {
            harness.transact(VALIDATOR, contract, U256::ZERO, Default::default()).unwrap();
        }
        let hostile = [direct.create(1), nested.create(1), nested.create(1).create(1), FACTORY.create(1)];
        assert_eq!(hostile.map(|contract| member_of(&mut harness, contract)), [(2, true); 4]);
        assert_eq!(member_of(&mut harness, FACTORY.create(2)), (1, true));

        govern(&mut harness, Action::ExpelMember, expulsion("acme"));
        assert_eq!(hostile.map(|contract| permissions(&mut harness, contract)), [0; 4]);
        let called = harness.transact(VALIDATOR, direct, U256::ZERO, Default::default());
        match rule {
            PermissionRule::On => assert!(called.unwrap_err().is(&IPrecompile::NotAuthorized { caller: direct })),
            PermissionRule::Off => assert_eq!(member_of(&mut harness, direct.create(2)), (2, false)),
        }
    }
}

#[test]
fn contract_without_a_member_cannot_create_contracts_in_the_name_of_its_caller() {
    let mut harness = network(PermissionRule::Off, BaseFeeRule::Zero);
    let hostile = deploy(&mut harness, OTHER, 0, &FACTORY_CODE).unwrap();
    harness.transact(VALIDATOR, hostile, U256::ZERO, Default::default()).unwrap();
    harness.transact(VALIDATOR, FACTORY, U256::ZERO, Default::default()).unwrap();
    assert_eq!(member_of(&mut harness, hostile.create(1)), (0, false));
    assert_eq!(member_of(&mut harness, FACTORY.create(1)), (1, true), "a factory in the genesis file is shared");
}

#[test]
fn delegated_account_without_a_member_cannot_create_contracts_in_the_name_of_its_caller() {
    let delegation = [&hex!("ef0100")[..], FACTORY.as_slice()].concat();
    let contracts = [(FACTORY, &FACTORY_CODE[..]), (OTHER, &delegation[..])];
    let mut harness = Harness::with_code(chain(PermissionRule::On, PERMISSIONS_ALL), &[], &contracts);
    let called = harness.transact(VALIDATOR, OTHER, U256::ZERO, Default::default());
    assert!(called.unwrap_err().is(&IPrecompile::NotAuthorized { caller: OTHER }));
}

#[test]
fn hostile_contract_cannot_create_contracts_in_the_name_of_a_constructor_that_calls_it() {
    let mut harness = network(PermissionRule::On, BaseFeeRule::Zero);
    let hostile = deploy(&mut harness, ACME, 0, &FACTORY_CODE).unwrap();
    let own = harness.deploy(VALIDATOR, &hex::encode(caller_of(hostile)), &[]).unwrap();
    assert_eq!([own, hostile.create(1)].map(|contract| member_of(&mut harness, contract)), [(1, true), (2, true)]);
}

#[test]
fn contract_that_is_destroyed_in_its_transaction_gets_no_creator() {
    let mut harness = network(PermissionRule::On, BaseFeeRule::Zero);
    for (constructor, member) in [("3300", (2, true)), ("33ff", (0, false))] {
        let contract = harness.deploy(ACME, constructor, &[]).unwrap();
        assert_eq!(member_of(&mut harness, contract), member);
    }
}

#[test]
fn permission_to_deploy_is_checked_once_the_gas_covers_a_creation() {
    let mut harness = network(PermissionRule::On, BaseFeeRule::Zero);
    let [short, exact] = [31_999, 32_000].map(|gas: u64| {
        // The factory runs PUSH0 three times before CREATE.
        harness.gas_limit = 21_000 + 3 * 2 + gas;
        harness.transact(OTHER, FACTORY, U256::ZERO, Default::default()).unwrap_err()
    });
    assert_eq!(short, Failure::Halt);
    assert!(exact.is(&IPrecompile::NotAuthorized { caller: OTHER }));
}

#[test]
fn colliding_creation_does_not_take_over_a_new_contract() {
    let mut harness = network(PermissionRule::On, BaseFeeRule::Zero);
    let deployer = caller_of(CREATE2_DEPLOYER_ADDRESS);
    let hostile = deploy(&mut harness, ACME, 0, &deployer).unwrap();
    let own = deploy(&mut harness, VALIDATOR, 0, &[caller_of(hostile), deployer].concat()).unwrap();
    harness.transact(VALIDATOR, own, U256::ZERO, B256::ZERO.into()).unwrap();
    let contract = CREATE2_DEPLOYER_ADDRESS.create2_from_code(B256::ZERO, b"");
    assert_eq!(member_of(&mut harness, contract), (2, true));
}

#[test]
fn only_its_own_member_can_retry_a_callback_if_gas_is_free() {
    let mut harness = network(PermissionRule::Off, BaseFeeRule::Zero);
    let device = Device::new(7);
    let contract = deploy(&mut harness, ACME, 0, &forwarder(THINGS_ADDRESS, 0xf1)).unwrap();
    device.register(&mut harness);
    let thing = device.thing();
    send(&mut harness, OWNER, &IThings::grantCall { thing, consumer: contract, operations: 1, expiry: u64::MAX })
        .unwrap();
    send(&mut harness, OWNER, &IThings::assignGatewaysCall { thing, gateways: vec![gateway(0).address()] }).unwrap();
    let request = IThings::Request { maxFeePerGas: 0, ..read(&device, Aggregation::Gateway) };
    let id = harness.send(ACME, contract, U256::ZERO, &IThings::requestCall { request_: request }).unwrap();
    report(&mut harness, id, 0, b"1", vec![response(&gateway(0), id, 0, b"1")]).unwrap();
    harness.run_scheduled_calls();
    assert_eq!(status(&mut harness, id).0, Status::Parked);

    let retry = IThings::retryCallbackCall { requestId: id, callbackGas: Rules::LATEST.limits.callback_gas_max };
    for caller in [VALIDATOR, OTHER] {
        assert!(send(&mut harness, caller, &retry).map(drop).unwrap_err().is(&IPrecompile::NotAuthorized { caller }));
    }
    send(&mut harness, ACME, &retry).unwrap();
    assert_eq!(status(&mut harness, id).0, Status::Settled);
}

#[test]
fn expulsion_stops_the_triggers_of_a_member_and_strips_its_contracts_on_every_kind_of_chain() {
    for rule in [PermissionRule::On, PermissionRule::Off] {
        for base_fee in [BaseFeeRule::Zero, BaseFeeRule::default()] {
            let mut harness = network(rule, base_fee);
            let [spawner, honest] =
                [(ACME, 0), (VALIDATOR, 1)].map(|(from, salt)| deploy(&mut harness, from, salt, &SPAWNER).unwrap());
            create(&mut harness, ACME, spawner, every_second());
            create(&mut harness, VALIDATOR, honest, every_second());
            assert_eq!(next_second(&mut harness).len(), 2);

            govern(&mut harness, Action::ExpelMember, expulsion("acme"));
            // Another member's permissions let the contract create a trigger, but not run it.
            create(&mut harness, VALIDATOR, spawner, every_second());
            for _ in 0..3 {
                assert_eq!(next_second(&mut harness), [2]);
            }
            assert_eq!([spawner, spawner.create(1)].map(|contract| permissions(&mut harness, contract)), [0, 0]);
            let id = U256::ONE;
            let resume = IThings::resumeTriggerCall { triggerId: U256::ONE };
            assert_eq!(
                send(&mut harness, OTHER, &IThings::triggerOfCall { triggerId: id }).unwrap().status,
                TriggerStatus::Suspended
            );
            assert!(
                send(&mut harness, OTHER, &resume)
                    .map(drop)
                    .unwrap_err()
                    .is(&IPrecompile::NotAuthorized { caller: spawner })
            );

            govern(&mut harness, Action::AdmitMember, admission("acme", ACME, PERMISSIONS_ALL, &[]));
            send(&mut harness, OTHER, &resume).unwrap();
            assert!(next_second(&mut harness).contains(&1));
        }
    }
}

#[test]
fn quota_permission_and_revocation_are_checked_each_time_a_trigger_runs() {
    let mut harness = network(PermissionRule::On, BaseFeeRule::Zero);
    for salt in 0..2 {
        let contract = deploy(&mut harness, ACME, salt, &SPAWNER).unwrap();
        create(&mut harness, ACME, contract, every_second());
        if salt == 0 {
            members::send(&mut harness, ACME, &IGovernance::revokeAccountCall { account: contract }).unwrap();
        }
    }
    assert_eq!(next_second(&mut harness), [2]);
    govern(&mut harness, Action::AdmitMember, admission("acme", ACME, PERMISSIONS_ALL & !PERMISSION_QUOTA, &[]));
    assert!(next_second(&mut harness).is_empty());
}

#[test]
fn new_contracts_get_no_fresh_quota() {
    // `OWNER` has no member, so its contracts share the quota of its account.
    for (rule, attacker) in [(PermissionRule::Off, ACME), (PermissionRule::On, ACME), (PermissionRule::On, OWNER)] {
        let mut harness = network(rule, BaseFeeRule::Zero);
        govern(&mut harness, Action::SetPermission, (OWNER, U256::from(PERMISSIONS_ALL)).abi_encode_params());
        govern(
            &mut harness,
            Action::SetParameter,
            (B256::right_padding_from(b"quotaGas"), U256::from(Rules::LATEST.limits.quota_gas_min)).abi_encode_params(),
        );
        for (salt, from) in (0..).zip([attacker, attacker, attacker, VALIDATOR]) {
            let contract = deploy(&mut harness, from, salt, &SPAWNER).unwrap();
            let largest = Trigger {
                startTime: START,
                actionGas: Rules::LATEST.limits.callback_gas_max,
                ..trigger(TriggerKind::AtTime)
            };
            create(&mut harness, from, contract, largest);
        }
        let ran = next_second(&mut harness);
        assert!(ran.len() == 2 && ran.contains(&4), "{ran:?}");
        assert!(next_second(&mut harness).is_empty());
        harness.start_block(Rules::LATEST.limits.quota_period_seconds);
        assert_eq!(run_scheduled(&mut harness).len(), 1);
    }
}

#[test]
fn expulsion_withholds_callbacks_and_parks_their_results() {
    let mut harness = network(PermissionRule::Off, BaseFeeRule::default());
    let device = Device::new(7);
    let contract = deploy(&mut harness, ACME, 0, &forwarder(THINGS_ADDRESS, 0xf1)).unwrap();
    device.register(&mut harness);
    let thing = device.thing();
    send(&mut harness, OWNER, &IThings::grantCall { thing, consumer: contract, operations: 1, expiry: u64::MAX })
        .unwrap();
    send(&mut harness, OWNER, &IThings::assignGatewaysCall { thing, gateways: vec![gateway(0).address()] }).unwrap();
    let request = IThings::requestCall { request_: read(&device, Aggregation::Gateway) };
    let ids = [(); 3].map(|()| harness.send(ACME, contract, U256::ZERO, &request).unwrap());
    govern(&mut harness, Action::ExpelMember, expulsion("acme"));
    for (id, code, result) in [(ids[0], 0, &b"1"[..]), (ids[1], 3, &b""[..])] {
        let signed = response(&gateway(0), id, code, result);
        report(&mut harness, id, code, result, vec![signed]).unwrap();
    }
    // The forwarder reverts in every callback, so a callback that ran would be logged as failed.
    for seconds in [1, 200, 1] {
        harness.start_block(seconds);
        assert!(harness.run_scheduled_calls().iter().all(|log| IThings::CallbackFailed::decode_log_data(log).is_err()));
    }
    assert_eq!(ids.map(|id| status(&mut harness, id).0), [Status::Parked, Status::Failed, Status::Expired]);
}
