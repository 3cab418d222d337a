//! The limits on the calls that one block runs or skips.
use super::*;
use pervade_contracts::Rules;

/// Returns a world with one due trigger for each gas limit.
fn with_due(action_gas: impl IntoIterator<Item = u32>) -> World {
    with_due_in(World::new(), action_gas)
}

fn with_due_in(mut world: World, action_gas: impl IntoIterator<Item = u32>) -> World {
    let hourly = Trigger { startTime: START, interval: 3_600, ..trigger(TriggerKind::Every) };
    for gas in action_gas {
        let trigger = Trigger { actionGas: gas, maxFeePerGas: BASE_FEE.into(), ..hourly.clone() };
        world.harness.call_free(CONTRACT, THINGS_ADDRESS, &IThings::createTriggerCall { trigger });
    }
    world
}

/// Starts a block in the same second, and returns the number of calls that it makes with ample gas.
fn planned(world: &mut World, base_fee: u64) -> usize {
    world.harness.evm.ctx.block.basefee = base_fee;
    world.harness.start_block(0);
    world.deliver().len()
}

#[test]
fn a_block_postpones_a_bounded_number_of_calls() {
    // One trigger that has not been postponed earns the turns for all earlier calls of its contract.
    let most = Rules::LATEST.limits.skipped_calls_max;
    for (triggers, calls) in [(most, 0), (most + 1, most + 1)] {
        let mut world = with_due(vec![100_000; triggers]);
        assert_eq!([BASE_FEE + 1, BASE_FEE].map(|base_fee| planned(&mut world, base_fee)), [0, calls]);
    }
}

#[test]
fn a_call_whose_funds_are_promised_to_another_counts_as_skipped() {
    let most = Rules::LATEST.limits.skipped_calls_max;
    for (skipped, calls) in [(most - 1, 2), (most, 1)] {
        // The funds cover the first call and the cheaper last one, which only version 3 lets overtake the others.
        let mut world = with_due_in(World::version_3(), std::iter::repeat_n(100_000, 1 + skipped).chain([90_000]));
        world.leave_funds(2 * CALL_WEI - 1);
        assert_eq!(planned(&mut world, BASE_FEE), calls, "{skipped}");
    }
}

#[test]
fn a_block_runs_a_bounded_number_of_calls() {
    let limits = &Rules::LATEST.limits;
    let mut world = with_due(vec![100_000; limits.system_transactions_max + 1]);
    // Postponed calls need no timer check, which has a limit of its own.
    for _ in 0..=limits.system_transactions_max / limits.skipped_calls_max {
        assert_eq!(planned(&mut world, BASE_FEE + 1), 0);
    }
    world.harness.next_block(limits.postponed_seconds);
    assert_eq!([(); 2].map(|()| planned(&mut world, BASE_FEE)), [limits.system_transactions_max, 1]);
}

#[test]
fn an_action_below_the_base_fee_is_checked_ever_more_rarely_and_never_lost() {
    let mut world = with_due([100_000]);
    let mut delay = 0;
    world.harness.evm.ctx.block.basefee = BASE_FEE + 1;
    for postponements in 0..25 {
        assert!(world.wait(delay).is_empty());
        let next = world.harness.as_protocol(THINGS_ADDRESS, next_due_time).unwrap().unwrap();
        delay = next - world.harness.block().1;
        assert_eq!(delay, Rules::LATEST.limits.postponed_seconds << postponements);
    }
    world.harness.evm.ctx.block.basefee = BASE_FEE;
    assert_eq!(kinds(&world.wait(delay)), [FiringKind::Triggered]);
}

#[test]
fn a_message_wakes_a_postponed_action_once_it_can_pay() {
    let mut world = World::new();
    world.create(world.on_thing(TriggerKind::Published));
    for (base_fee, calls) in [(BASE_FEE + 1, 0), (BASE_FEE + 1, 0), (BASE_FEE, 3), (BASE_FEE + 1, 0)] {
        world.harness.evm.ctx.block.basefee = base_fee;
        world.harness.start_block(1);
        world.report_new(1);
        assert_eq!(world.deliver().len(), calls);
    }
    // The timer of the first postponement has no effect on the second.
    assert!(world.wait(9).is_empty());
    world.harness.evm.ctx.block.basefee = BASE_FEE;
    assert_eq!(world.wait(1).len(), 1);
    assert!(world.is_idle());
}
