//! Tests that the evaluation of triggers counts against a quota if gas is free.
use super::{CONTRACT, OTHER, OTHER_CONTRACT, OWNER, RELAYER, World};
use crate::members::{VALIDATOR, admission, chain, expulsion, govern};
use alloy_primitives::{B256, U256};
use alloy_sol_types::SolValue;
use pervade_chainspec::{
    BaseFeeRule, PermissionRule,
    params::{PERMISSIONS_ALL, THINGS_ADDRESS},
};
use pervade_contracts::{
    IGovernance::Action,
    IThings::{self, TriggerKind, TriggerStatus},
    ProtocolVersion, Rules,
};
use pervade_evm_ext::test_utils::{Harness, forwarder};
use pervade_precompiles::things::evaluation_gas;

pub(super) fn world_with_free_gas() -> World {
    free_world_of(ProtocolVersion::LATEST)
}

fn free_world_of(version: ProtocolVersion) -> World {
    let mut chain = chain(PermissionRule::Off, 0);
    chain.protocol_version = version;
    let code = forwarder(THINGS_ADDRESS, 0xf1);
    chain.base_fee = BaseFeeRule::Zero;
    let contracts = [(CONTRACT, &code[..]), (OTHER_CONTRACT, &code[..])];
    let mut world = World::on(Harness::with_code(chain, &[OWNER, OTHER, RELAYER, VALIDATOR], &contracts));
    world.harness.evm.ctx.block.basefee = 0;
    world
}

pub(super) fn set_least_quota(world: &mut World) {
    let quota =
        (B256::right_padding_from(b"quotaGas"), U256::from(Rules::LATEST.limits.quota_gas_min)).abi_encode_params();
    govern(&mut world.harness, Action::SetParameter, quota);
}

fn publish(world: &mut World) -> u64 {
    let messages = vec![world.message(world.thing, "{}".to_owned())];
    world.send(RELAYER, &IThings::publishBatchCall { messages });
    evaluation_gas(&world.harness.logs)
}

#[test]
fn trigger_of_an_expelled_member_is_suspended_before_any_call_is_due() {
    let mut world = world_with_free_gas();
    govern(&mut world.harness, Action::AdmitMember, admission("rival", CONTRACT, PERMISSIONS_ALL, &[]));
    let id = world.create(world.on_thing(TriggerKind::Published));
    govern(&mut world.harness, Action::ExpelMember, expulsion("rival"));
    assert_eq!(world.status(id), TriggerStatus::Active);
    publish(&mut world);
    assert_eq!(world.status(id), TriggerStatus::Suspended);
}

#[test]
fn trigger_is_evaluated_on_credit_beyond_the_quota() {
    let mut world = world_with_free_gas();
    set_least_quota(&mut world);
    let id = world.create(world.on_thing(TriggerKind::Published));
    let mut used = 0;
    while used < 2 * Rules::LATEST.limits.quota_gas_min {
        used += publish(&mut world);
        assert_eq!(world.status(id), TriggerStatus::Active);
    }
}

#[test]
fn trigger_of_version_3_is_suspended_when_evaluation_has_used_up_the_quota() {
    let mut world = free_world_of(ProtocolVersion::V3);
    set_least_quota(&mut world);
    let id = world.create(world.on_thing(TriggerKind::Published));
    let mut used = 0;
    while world.status(id) == TriggerStatus::Active {
        used += publish(&mut world);
        assert!(used <= Rules::LATEST.limits.quota_gas_min, "{used}");
    }
    assert!(used > Rules::LATEST.limits.quota_gas_min / 2, "{used}");

    world.harness.next_block(Rules::LATEST.limits.quota_period_seconds);
    world.resume(id);
    publish(&mut world);
    assert_eq!(world.status(id), TriggerStatus::Active);
}
