//! Tests of a trigger's counters, in states that take many transactions to reach.
use super::{
    AcceptedMessage, Inbox, Trigger,
    list::{Member, TriggerList, Watched},
    record::Watch,
};
use crate::{
    Frame,
    memory_host::MemoryHost,
    things::{
        IThings::{self, FiringKind, SuspensionReason, TriggerKind, TriggerStatus},
        Result, TrustLevel,
        entry::Thing,
    },
};
use alloy_primitives::{B256, I256, U256};
use pervade_chainspec::{PervadeConfig, params::THINGS_ADDRESS};
use pervade_contracts::ProtocolVersion;

pub(super) const THING: Watched = Watched { name: B256::repeat_byte(1), generation: 0 };

pub(super) fn run(test: impl FnOnce(&mut Frame<'_>) -> Result<()>) {
    run_version(ProtocolVersion::LATEST, test);
}

fn run_version(protocol_version: ProtocolVersion, test: impl FnOnce(&mut Frame<'_>) -> Result<()>) {
    let config = PervadeConfig { protocol_version, ..PervadeConfig::new(Vec::new(), 200_000_000) };
    MemoryHost::new(config).run(THINGS_ADDRESS, test).unwrap();
}

/// Stores a trigger on [`THING`] whose queue is full with two entries.
pub(super) fn create(frame: &mut Frame<'_>, id: u64) -> Result<Trigger> {
    let member = Member { id: U256::from(id), owner: frame.call().caller };
    let place = TriggerList::load(frame, THING)?.add(frame, member)?;
    let config = IThings::Trigger {
        thing: THING.name,
        maxPending: 2,
        ..IThings::Trigger::new(TriggerKind::Published, [1; 4], 1, 0)
    };
    let mut trigger = Trigger::create(frame, member.id, config, vec![Watch { thing: THING, place, revision: 0 }])?;
    trigger.save(frame)?;
    Ok(trigger)
}

/// Returns an inbox with a signed message of each thing.
pub(super) fn inbox_of(frame: &mut Frame<'_>, names: &[B256]) -> Result<Inbox> {
    let mut inbox = Inbox::default();
    let mapping = B256::ZERO;
    let trust_level = TrustLevel::Device;
    for &name in names {
        let mut thing = Thing::at(frame, name)?;
        thing.set_has_triggers(frame, true)?;
        inbox.add(
            AcceptedMessage { name, thing, mapping, trust_level, time_ms: 0, sequence: 0, possible_duplicate: false },
            None,
        );
    }
    Ok(inbox)
}

fn fire(frame: &mut Frame<'_>, trigger: &mut Trigger, times: u64) -> Result<()> {
    let firing = trigger.notice(frame, FiringKind::Triggered, 0);
    (0..times).try_for_each(|_| trigger.fire(frame, &firing))
}

#[test]
fn every_firing_in_the_slots_of_version_3_is_delivered_or_reported_once() {
    for (deliveries, lost) in [(0, 6), (1, 5), (2, 1)] {
        run_version(ProtocolVersion::V3, |frame| {
            let mut trigger = create(frame, 1)?;
            fire(frame, &mut trigger, 5)?;
            trigger.pop(frame)?;
            // The first of these reports three dropped firings, and the second is dropped.
            fire(frame, &mut trigger, 2)?;
            for _ in 0..deliveries {
                trigger.pop(frame)?;
            }
            assert_eq!(trigger.outbox.discard(), lost);
            Ok(())
        });
    }
}

#[test]
fn trigger_has_one_scheduled_call_at_a_time() {
    run(|frame| {
        let mut trigger = create(frame, 1)?;
        fire(frame, &mut trigger, 2)?;
        assert_eq!([(); 2].map(|()| trigger.schedule().is_some()), [true, false]);
        Ok(())
    });
}

#[test]
fn notice_waits_while_the_trigger_is_suspended_or_active_and_full() {
    use TriggerStatus::{Active, Ended, Suspended};
    for (status, firings, notices) in [(Active, 1, 1), (Active, 2, 0), (Suspended, 0, 0), (Ended, 2, 1)] {
        run(|frame| {
            let mut trigger = create(frame, 1)?;
            fire(frame, &mut trigger, firings)?;
            trigger.status = status;
            trigger.marks.skipped = 7;
            trigger.push_deferred_notices(frame)?;
            assert_eq!(trigger.outbox.len(), firings + notices, "{status:?}, {firings}");
            Ok(())
        });
    }
}

#[test]
fn notices_count_only_the_growth_of_the_lists_counters() {
    let set_counters = |frame: &mut Frame<'_>, messages: u64, skipped: u64| -> Result<()> {
        let mut list = TriggerList::load(frame, THING)?;
        list.messages = messages;
        list.skipped = skipped;
        list.save(frame)
    };
    // Version 3 keeps the notices where this test can take them out.
    run_version(ProtocolVersion::V3, |frame| {
        let mut trigger = create(frame, 1)?;
        trigger.marks.skipped_seen = 3;
        trigger.marks.skipped = 1;
        set_counters(frame, 10, 7)?;
        trigger.suspend(frame, SuspensionReason::Underfunded)?;
        // One message was waiting to be reported, and the list has skipped 7 - 3 more.
        assert_eq!(trigger.marks.skipped, 5);
        set_counters(frame, 11, 7)?;
        trigger.resume(frame)?;
        trigger.pop(frame)?;
        assert_eq!(trigger.pop(frame)?.map(|it| (it.kind, it.value)), Some((FiringKind::Resumed, I256::ONE)));
        Ok(())
    });
}

#[test]
fn check_of_the_sender_may_use_all_of_its_gas() {
    run(|frame| {
        let inbox = inbox_of(frame, &[1, 2].map(B256::repeat_byte))?;
        assert!(inbox.may_share_budget(frame, 0)?.is_some(), "this host charges no gas");
        Ok(())
    });
}

#[test]
fn packing_sets_each_field_like_the_storage_layout() {
    use crate::slots::Field;
    for (offset, bits) in (0..256).flat_map(|offset| (1..=256 - offset).map(move |bits| (offset, bits))) {
        let field = Field::new(offset, bits);
        let value = 0xfedc_ba98_7654_3217;
        assert_eq!(super::pack([(field, value)]), field.set_u64(alloy_primitives::U256::ZERO, value), "{field:?}");
    }
}
