//! Erasures and the retention period.
use super::*;
use private::{DAY_SECONDS, SparedDays, Tombstone, layout};

const TODAY: u32 = (START / DAY_SECONDS) as u32;

fn erasure(stream: B256, device: B256, first: u32, last: u32) -> abi::eraseCall {
    abi::eraseCall { stream, device, firstDay: first, lastDay: last }
}

fn commit_days_ago(fleet: &mut Fleet, days: u64) -> BatchHeader {
    fleet.commit_at(START - days * DAY_SECONDS)
}

/// Calls `expire`, and returns its tombstone unless nothing has expired.
fn expire(fleet: &mut Fleet) -> Option<Tombstone> {
    let stream = fleet.stream;
    let is_due = fleet.query(queries::can_expire);
    if !is_due {
        fleet.assert_reverts(RELAYER, &abi::expireCall { stream }, &abi::NothingExpired {});
        return None;
    }
    fleet.send(RELAYER, &abi::expireCall { stream });
    fleet.query(|frame, _| queries::tombstones(frame, stream, 0)).pop()
}

#[test]
fn a_tombstone_covers_the_batches_committed_so_far() {
    let mut fleet = Fleet::new();
    let stream = fleet.stream;
    let [old, recent] = [1, 0].map(|days| commit_days_ago(&mut fleet, days));
    fleet.assert_reverts(OTHER, &erasure(stream, TRUCK, 0, 0), &NotAuthorized { caller: OTHER });
    fleet.assert_reverts(OWNER, &erasure(stream, TRUCK, 1, 0), &abi::InvalidDays {});
    assert!(fleet.send(OWNER, &erasure(stream, TRUCK, TODAY, TODAY)).isComplete);
    let tombstone = Tombstone {
        device: TRUCK,
        firstDay: TODAY,
        lastDay: TODAY,
        throughBatch: 2,
        time: START,
        ..Tombstone::default()
    };
    assert_eq!(events::<abi::Erased>(&fleet.harness.logs)[0].tombstone, tombstone);
    assert_eq!(fleet.send(OTHER, &abi::tombstoneOfCall { stream, index: 0, device: TRUCK }).tombstone, tombstone);
    let first = layout::tombstone_slot(stream, 0);
    assert_eq!(fleet.query(|frame, _| Tombstone::load(first, |slot| frame.load(THINGS_ADDRESS, slot))), tombstone);
    let missing = abi::tombstoneOfCall { stream, index: 1, device: TRUCK };
    fleet.assert_reverts(OTHER, &missing, &pervade_contracts::IPrecompile::NoValue {});
    let later = commit_days_ago(&mut fleet, 0);
    let cases = [(&recent, TRUCK), (&recent, VAN), (&old, TRUCK), (&later, TRUCK)];
    assert_eq!(cases.map(|(batch, tag)| tombstone.erases(batch, tag, &[])), [true, false, false, false]);
}

#[test]
fn an_erasure_stays_pending_for_the_agreements_that_cover_it() {
    let mut fleet = Fleet::new();
    let stream = fleet.stream;
    fleet.hold(EPOCH, EXPIRY);
    let first = private::day_of(EPOCH);
    let last = private::day_of(EXPIRY);
    for (device, first, last, is_complete) in [
        (TRUCK, 0, first, false),
        (B256::ZERO, last, u32::MAX, false),
        (TRUCK, 0, first - 1, true),
        (B256::ZERO, last + 1, u32::MAX, true),
        (VAN, first, last, true),
    ] {
        assert_eq!(fleet.send(OWNER, &erasure(stream, device, first, last)).isComplete, is_complete);
    }
    let pending = |fleet: &mut Fleet| -> Vec<_> {
        fleet.query(queries::pending_erasures).iter().map(|erasure| (erasure.id, erasure.is_held)).collect()
    };
    let complete = abi::completeErasureCall { stream, erasure: 1 };
    assert_eq!(pending(&mut fleet), [(1, true), (2, true)]);
    fleet.assert_reverts(RELAYER, &complete, &ISettlement::UnderAgreement { stream });
    fleet.commit();
    fleet.wait(EXPIRY - START);
    fleet.hold(0, 0);
    fleet.send(RELAYER, &complete);
    assert_eq!(pending(&mut fleet), [(2, false)]);
    let tombstone =
        Tombstone { device: TRUCK, lastDay: first, throughBatch: 1, time: EXPIRY, index: 5, ..Tombstone::default() };
    assert_eq!(fleet.query(|frame, _| queries::tombstones(frame, stream, 5)), [tombstone]);
    fleet.assert_reverts(RELAYER, &complete, &abi::UnknownErasure { erasure: 1 });
}

#[test]
fn an_agreement_that_expires_at_midnight_does_not_hold_the_next_day() {
    let day = TODAY + 2;
    for (second, is_complete) in [(0, true), (1, false)] {
        let mut fleet = Fleet::new();
        let call = erasure(fleet.stream, TRUCK, day, day);
        fleet.hold(EPOCH, u64::from(day) * DAY_SECONDS + second);
        assert_eq!(fleet.send(OWNER, &call).isComplete, is_complete);
    }
}

#[test]
fn limits_the_pending_erasures() {
    let mut fleet = Fleet::new();
    let stream = fleet.stream;
    let most = Rules::LATEST.limits.private_erasures_max;
    fleet.hold(EPOCH, EXPIRY);
    let held = erasure(stream, TRUCK, TODAY, TODAY);
    (0..most).for_each(|_| fleet.harness.call_free(OWNER, THINGS_ADDRESS, &held));
    fleet.assert_reverts(OWNER, &held, &exceeded(Limit::PendingErasures, most));
    assert!(fleet.send(OWNER, &erasure(stream, VAN, TODAY, TODAY)).isComplete);
}

#[test]
fn the_retention_period_returns_to_the_days_that_an_agreement_has_released() {
    let mut fleet = Fleet::new();
    let days_ago = |fleet: &mut Fleet| expire(fleet).map(|found| (TODAY - found.firstDay, TODAY - found.lastDay));
    for days in [5, 9, 0] {
        commit_days_ago(&mut fleet, days);
    }
    assert_eq!(days_ago(&mut fleet), None);
    let retention = abi::setRetentionCall { stream: fleet.stream, retentionDays: 2 };
    fleet.assert_reverts(OTHER, &retention, &NotAuthorized { caller: OTHER });
    fleet.send(OWNER, &retention);
    fleet.hold(START - 6 * DAY_SECONDS, EXPIRY);
    assert_eq!([days_ago(&mut fleet), days_ago(&mut fleet)], [Some((9, 3)), None]);
    fleet.hold(0, 0);
    assert_eq!([days_ago(&mut fleet), days_ago(&mut fleet)], [Some((6, 3)), None]);

    let backlog = commit_days_ago(&mut fleet, 8);
    assert!(expire(&mut fleet).unwrap().erases(&backlog, VAN, &[]));
    fleet.wait(10 * DAY_SECONDS);
    assert_eq!(days_ago(&mut fleet), Some((2, 0)));
    fleet.wait(10 * DAY_SECONDS);
    assert_eq!(days_ago(&mut fleet), None);
    let backlog = commit_days_ago(&mut fleet, 4);
    assert!(expire(&mut fleet).unwrap().erases(&backlog, TRUCK, &[]));
}

#[test]
fn a_tombstone_spares_the_agreements_into_whose_days_a_message_can_reach() {
    let mut fleet = Fleet::new();
    let stream = fleet.stream;
    let first = private::day_of(EPOCH);
    let last = private::day_of(EXPIRY);
    fleet.hold(EPOCH, EXPIRY);
    let [from, to] = [EPOCH - 3 * DAY_SECONDS, EPOCH].map(|time| time * 1_000);
    fleet.send(RELAYER, &abi::commitCall { stream, sequence: 1, root: TRUCK, count: 1, firstMs: from, lastMs: to });
    let days = [first - 4, first - 3, last + 3, last + 4];
    let completed = days.map(|day| fleet.send(OWNER, &erasure(stream, TRUCK, day, day)).isComplete);
    assert_eq!(completed, [true, false, false, true]);
    fleet.send(OWNER, &abi::setRetentionCall { stream, retentionDays: 1 });
    let expired = expire(&mut fleet).unwrap();
    assert_eq!((expired.firstDay, expired.lastDay), (first - 3, first - 1), "the long batch delays no day");
    let call = abi::tombstoneOfCall { stream, index: expired.index, device: TRUCK };
    assert_eq!(fleet.send(OTHER, &call).spared, [SparedDays { device: TRUCK, firstDay: first, lastDay: last }]);
    fleet.hold(0, 0);
    fleet.wait(10 * DAY_SECONDS);
    assert_eq!(expire(&mut fleet).map(|found| (found.firstDay, found.lastDay)), Some((first, first)));
}
