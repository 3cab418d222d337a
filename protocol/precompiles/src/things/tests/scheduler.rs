//! Tests of the timer wheel and of the round-robin queue.
use super::host;
use crate::{
    memory_host::NOW,
    things::{
        ScheduledCall, plan, promote,
        queue::{self, QueueEntry},
        wheel,
    },
};
use alloy_primitives::{Address, U256};
use pervade_chainspec::{Rules, params::THINGS_ADDRESS};
use proptest::prelude::*;
use std::collections::{BTreeMap, VecDeque};

fn payer(number: u8) -> Address {
    Address::repeat_byte(number)
}

#[test]
fn payers_are_served_round_robin() {
    let mut host = host();
    let served = host.run(THINGS_ADDRESS, |frame| {
        for id in 0..6u64 {
            queue::push(frame, payer(1), ScheduledCall::Trigger(U256::from(id)))?;
        }
        queue::push(frame, payer(2), ScheduledCall::Request(U256::from(10)))?;
        queue::push(frame, payer(3), ScheduledCall::Trigger(U256::from(20)))?;
        let mut served = Vec::new();
        while let Some((payer, entry)) = queue::front(frame)? {
            queue::pop(frame, payer)?;
            if let QueueEntry::Call(ScheduledCall::Trigger(id) | ScheduledCall::Request(id)) = entry {
                served.push(id.to::<u64>());
            }
        }
        Ok(served)
    });
    assert_eq!(served.unwrap(), [0, 10, 20, 1, 2, 3, 4, 5]);
}

#[test]
fn a_block_removes_a_bounded_number_of_stale_entries() {
    for (count, is_left) in
        [(Rules::LATEST.limits.stale_items_max, false), (Rules::LATEST.limits.stale_items_max + 1, true)]
    {
        let mut host = host();
        let left = host.run(THINGS_ADDRESS, |frame| {
            // These triggers do not exist.
            for id in 0..count {
                queue::push(frame, payer(1), ScheduledCall::Trigger(U256::from(id + 1)))?;
            }
            assert!(plan(frame, 1 << 40)?.is_empty());
            Ok(queue::front(frame)?.is_some())
        });
        assert_eq!(left.unwrap(), is_left, "{count}");
    }
}

#[test]
fn a_block_checks_a_bounded_number_of_timers() {
    for (count, is_left) in
        [(Rules::LATEST.limits.timer_checks_max, false), (Rules::LATEST.limits.timer_checks_max + 1, true)]
    {
        let left = host().run(THINGS_ADDRESS, |frame| {
            for id in 0..count {
                wheel::put(frame, NOW, payer(1), QueueEntry::Timer(U256::from(id + 1)))?;
            }
            promote(frame)?;
            assert!(plan(frame, 1 << 40)?.is_empty());
            Ok(queue::front(frame)?.is_some())
        });
        assert_eq!(left.unwrap(), is_left, "{count}");
    }
}

#[test]
fn sweeps_count_as_timer_checks() {
    let left = host().run(THINGS_ADDRESS, |frame| {
        for _ in 0..frame.rules().limits.timer_checks_max {
            queue::push(frame, payer(1), QueueEntry::Sweep(U256::ONE))?;
        }
        queue::push(frame, payer(1), QueueEntry::Timer(U256::ONE))?;
        plan(frame, 1 << 40)?;
        queue::front(frame)
    });
    assert_eq!(left.unwrap(), Some((payer(1), QueueEntry::Timer(U256::ONE))));
}

#[test]
fn a_call_that_replaces_a_timer_keeps_its_turn() {
    let call = QueueEntry::Call(ScheduledCall::Trigger(U256::ONE));
    let front = host().run(THINGS_ADDRESS, |frame| {
        for account in [1, 1, 2] {
            queue::push(frame, payer(account), QueueEntry::Timer(U256::ONE))?;
        }
        queue::replace_front(frame, payer(1), call)?;
        queue::front(frame)
    });
    assert_eq!(front.unwrap(), Some((payer(1), call)));
}

/// Calls that are due in the same second are served round-robin, even if the first payer has most of them.
#[test]
fn payer_with_many_due_calls_does_not_block_others() {
    let mut host = host();
    let now = NOW;
    let served_order = host.run(THINGS_ADDRESS, |frame| {
        for id in 0..3_000u64 {
            wheel::put(frame, now, payer(1), ScheduledCall::Request(U256::from(id)))?;
        }
        wheel::put(frame, now, payer(2), ScheduledCall::Request(U256::from(3_000)))?;
        wheel::put(frame, now - 1, payer(3), ScheduledCall::Request(U256::from(3_001)))?;
        promote(frame)?;
        let mut served_order = Vec::new();
        for _ in 0..4 {
            let Some((payer, entry)) = queue::front(frame)? else { break };
            served_order.push((payer, entry));
            queue::rotate(frame, payer)?;
        }
        Ok(served_order)
    });
    let entry_of = |account, time| (payer(account), QueueEntry::Second(time));
    assert_eq!(served_order.unwrap(), [entry_of(3, now - 1), entry_of(1, now), entry_of(2, now), entry_of(3, now - 1)]);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn wheel_yields_the_earliest_second_and_its_payers_in_order(
        steps in prop::collection::vec(prop_oneof![
            3 => (prop_oneof![0u64..2_000, 1_699_999_000u64..1_700_001_000, 0..wheel::TIME_MAX + 1], 0u8..3).prop_map(Some),
            2 => Just(None),
        ], 1..60),
    ) {
        let mut host = host();
        let mut model: BTreeMap<u64, VecDeque<(u8, VecDeque<U256>)>> = BTreeMap::new();
        for (id, step) in (1u64..).zip(steps) {
            // Either insert a call, or take the first payer and all of its calls in that second.
            let found = host.run(THINGS_ADDRESS, |frame| match step {
                Some((time, account)) => {
                    wheel::put(frame, time, payer(account), ScheduledCall::Trigger(U256::from(id)))?;
                    Ok((wheel::first(frame)?, None))
                }
                None => {
                    let Some(time) = wheel::first(frame)? else { return Ok((None, None)) };
                    let account = wheel::take(frame, time)?;
                    let mut items = Vec::new();
                    while let Some(QueueEntry::Call(ScheduledCall::Trigger(id))) = wheel::item(frame, time, account)? {
                        items.push(id);
                        let others = wheel::drop_item(frame, time, account)?;
                        assert_eq!(others, wheel::item(frame, time, account)?.is_some());
                    }
                    Ok((wheel::first(frame)?, Some((account, items))))
                }
            }).unwrap();
            let mut taken = None;
            match step {
                Some((time, account)) => {
                    let bucket = model.entry(time).or_default();
                    match bucket.iter_mut().find(|(known, _)| *known == account) {
                        Some((_, items)) => items.push_back(U256::from(id)),
                        None => bucket.push_back((account, VecDeque::from([U256::from(id)]))),
                    }
                }
                None => {
                    if let Some(mut entry) = model.first_entry() {
                        taken = entry.get_mut().pop_front().map(|(account, items)| (payer(account), Vec::from(items)));
                        if entry.get().is_empty() {
                            entry.remove();
                        }
                    }
                }
            }
            prop_assert_eq!(found, (model.keys().next().copied(), taken));
        }
    }

    #[test]
    fn queue_matches_a_simple_model(steps in prop::collection::vec((0u8..4, 0u8..5), 1..80)) {
        let mut host = host();
        let mut ring: VecDeque<u8> = VecDeque::new();
        let mut items: BTreeMap<u8, VecDeque<U256>> = BTreeMap::new();
        for (id, (account, kind)) in (1u64..).zip(steps) {
            let front = host.run(THINGS_ADDRESS, |frame| {
                match (kind, queue::front(frame)?) {
                    (0..=2, _) => queue::push(frame, payer(account), ScheduledCall::Trigger(U256::from(id)))?,
                    (3, Some((payer, _))) => queue::pop(frame, payer)?,
                    (_, Some((payer, _))) => queue::rotate(frame, payer)?,
                    _ => {}
                }
                queue::front(frame)
            }).unwrap();
            match (kind, ring.front().copied()) {
                (0..=2, _) => {
                    let list = items.entry(account).or_default();
                    list.push_back(U256::from(id));
                    if list.len() == 1 {
                        ring.push_back(account);
                    }
                }
                (3, Some(first)) => {
                    ring.pop_front();
                    let list = items.get_mut(&first).unwrap();
                    list.pop_front();
                    if !list.is_empty() {
                        ring.push_back(first);
                    }
                }
                (_, Some(_)) => ring.rotate_left(1),
                _ => {}
            }
            let expected = ring.front().map(|account| (payer(*account), QueueEntry::Call(ScheduledCall::Trigger(items[account][0]))));
            prop_assert_eq!(front, expected);
        }
    }
}
