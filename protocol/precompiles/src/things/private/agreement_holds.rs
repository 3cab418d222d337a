//! The holds of agreements, which keep a device's batches from being erased and let the parties read them.
//!
//! Their number has no limit, because a party could fill a limited table to keep the arbiter out of a dispute. Holds
//! are listed per device instead, and devices per day on which one of their holds starts. Where too many apply to check
//! them in one transaction, every day from the start of the first unchecked one counts as held, which can delay an
//! erasure but never grants reading.
//!
//! ```text
//! +19  mapping(device => table of holds), in which zero is the whole stream
//! +20  mapping(day => table of the devices with holds that start on it), +21 the set of those days
//! ```
use super::{Key, Reader, Row, StreamRecord, Table, abi};
use crate::{
    Frame,
    error::check_limit,
    governance,
    things::{Result, number_set::NumberSet, wheel::TIME_MAX},
};
use alloy_primitives::{B256, U256};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{
    IPrecompile::Limit,
    ISettlement::{HoldReleased, HoldSet, setHoldCall},
    Rules,
    private::{
        BatchHeader, SparedDays, day_of,
        layout::{TOMBSTONE_SLOTS, narrow, pack, unpack},
    },
};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
};

const DEVICE_HOLDS: u64 = 19;
const DAY_DEVICES: u64 = 20;
const START_DAYS: u64 = 21;
/// The two times, followed by the readers' members.
const AGREEMENT_HOLD_BITS: [usize; 10] = [40, 40, 16, 16, 16, 16, 16, 16, 16, 16];
const _: () = assert!(Rules::LATEST.limits.hold_readers_max <= 8 && Rules::LATEST.limits.members_max < 1 << 16);
// A tombstone has two words of its own, two for each checked hold, and two for the unchecked ones.
const _: () = assert!(Rules::LATEST.limits.holds_checked_max as u64 <= TOMBSTONE_SLOTS / 2 - 2);

/// A device with a hold that starts on some day.
struct HeldDevice {
    device: B256,
    /// The number of its other holds that start on that day. It is usually zero, which costs no storage.
    others: u64,
}

impl Row for HeldDevice {
    fn key(&self) -> Key {
        (U256::ZERO, self.device)
    }

    fn words(&self) -> [U256; 2] {
        [U256::from(self.others), self.device.into()]
    }

    fn from_words([others, device]: [U256; 2]) -> Self {
        Self { device: device.into(), others: others.saturating_to() }
    }
}

/// A claim on a device's batches from `from_time` up to `to_time`, in Unix seconds.
struct AgreementHold {
    id: U256,
    from_time: u64,
    to_time: u64,
    members: BTreeSet<u32>,
}

impl AgreementHold {
    fn first_day(&self) -> u32 {
        day_of(self.from_time)
    }

    fn last_day(&self) -> u32 {
        day_of(self.to_time.saturating_sub(1))
    }

    /// Announces the members that lose some of this hold's time when `next` replaces it, or when it is released.
    fn end_access(&self, frame: &mut Frame<'_>, stream: B256, device: B256, next: Option<&Self>) -> Result<()> {
        let wider = next.filter(|next| next.from_time <= self.from_time && self.to_time <= next.to_time);
        let losers = self.members.iter().filter(|member| wider.is_none_or(|next| !next.members.contains(*member)));
        let members = Vec::from_iter(losers.copied());
        if members.is_empty() {
            return Ok(());
        }
        let event =
            abi::AccessEnded { stream, device, fromTime: self.from_time, toTime: self.to_time, isHold: true, members };
        frame.emit(THINGS_ADDRESS, &event)
    }
}

impl Row for AgreementHold {
    fn key(&self) -> Key {
        (self.id, B256::ZERO)
    }

    fn words(&self) -> [U256; 2] {
        let mut fields = [self.from_time, self.to_time].into_iter().chain(self.members.iter().copied().map(u64::from));
        [pack(AGREEMENT_HOLD_BITS, std::array::from_fn(|_| fields.next().unwrap_or_default())), self.id]
    }

    fn from_words([fields, id]: [U256; 2]) -> Self {
        let [from_time, to_time, members @ ..] = unpack(AGREEMENT_HOLD_BITS, fields);
        let members = members.into_iter().filter(|member| *member != 0).map(narrow).collect();
        Self { id, from_time, to_time, members }
    }
}

/// The holds on one stream.
pub(super) struct AgreementHolds {
    /// The slot of the mapping from a device to its table of holds.
    by_device: U256,
    /// The slot of the mapping from a day to the table of the devices with holds that start on it.
    by_day: U256,
    start_days: NumberSet,
}

impl AgreementHolds {
    pub(super) fn of(stream: &StreamRecord) -> Self {
        Self {
            by_device: stream.slot(DEVICE_HOLDS),
            by_day: stream.slot(DAY_DEVICES),
            start_days: NumberSet::at(stream.slot(START_DAYS)),
        }
    }

    fn on_device(&self, frame: &mut Frame<'_>, device: B256) -> Result<Table<AgreementHold>> {
        frame.mapping(self.by_device, device).map(Table::at)
    }

    fn starting_on(&self, frame: &mut Frame<'_>, day: u32) -> Result<Table<HeldDevice>> {
        frame.mapping_of(self.by_day, U256::from(day)).map(Table::at)
    }

    /// Records that one more hold on a device starts on a day.
    fn add_start(&self, frame: &mut Frame<'_>, device: B256, day: u32) -> Result<()> {
        let table = self.starting_on(frame, day)?;
        let others = table.get(frame, (U256::ZERO, device))?.map_or(0, |held| held.others.saturating_add(1));
        table.put(frame, &HeldDevice { device, others })?;
        self.start_days.insert(frame, day.into())
    }

    /// Reverses [`Self::add_start`].
    fn remove_start(&self, frame: &mut Frame<'_>, device: B256, day: u32) -> Result<()> {
        let table = self.starting_on(frame, day)?;
        let key = (U256::ZERO, device);
        if let Some(others) = table.get(frame, key)?.and_then(|held| held.others.checked_sub(1)) {
            return table.put(frame, &HeldDevice { device, others });
        }
        table.remove(frame, key)?;
        if table.count(frame)? == 0 { self.start_days.remove(frame, day.into()) } else { Ok(()) }
    }

    /// Returns the first day that an agreement holds, for any device.
    pub(super) fn first_held_day(&self, frame: &mut Frame<'_>) -> Result<Option<u32>> {
        Ok(self.start_days.first(frame)?.map(narrow))
    }

    /// Returns the next day on which a hold starts.
    fn next_start(&self, frame: &mut Frame<'_>, day: u32) -> Result<Option<u32>> {
        Ok(self.start_days.first_after(frame, day.into())?.map(narrow))
    }

    /// Adds the holds on these devices to `checked`. Returns `false` as soon as they would be too many.
    fn check(
        &self,
        frame: &mut Frame<'_>,
        devices: impl IntoIterator<Item = B256>,
        checked: &mut BTreeMap<B256, Vec<AgreementHold>>,
    ) -> Result<bool> {
        let mut count: usize = checked.values().map(Vec::len).sum();
        for device in devices {
            if checked.contains_key(&device) {
                continue;
            }
            let table = self.on_device(frame, device)?;
            count = count.saturating_add(table.count(frame)?);
            if count > frame.rules().limits.holds_checked_max {
                return Ok(false);
            }
            checked.insert(device, table.rows(frame)?);
        }
        Ok(true)
    }

    /// Returns what a tombstone must spare if it erases some days of a device, or of all devices if `device` is zero.
    /// A message is erased as a whole, so holds within `reach` days count too.
    pub(super) fn spared(
        &self,
        frame: &mut Frame<'_>,
        device: B256,
        days: &RangeInclusive<u32>,
        reach: u32,
    ) -> Result<Vec<SparedDays>> {
        let reached = days.start().saturating_sub(reach)..=days.end().saturating_add(reach);
        // Every hold that starts before this day is checked.
        let mut unchecked_from = self.first_held_day(frame)?;
        if unchecked_from.is_none_or(|day| *reached.end() < day) {
            return Ok(Vec::new());
        }

        let mut checked = BTreeMap::new();
        if device.is_zero() {
            // A busy fleet has thousands of later holds, and one exception can stand for them all.
            while let Some(day) = unchecked_from.filter(|day| day <= days.end()) {
                let table = self.starting_on(frame, day)?;
                if table.count(frame)? > frame.rules().limits.holds_checked_max {
                    break;
                }
                let devices = table.rows(frame)?.into_iter().map(|held| held.device);
                if !self.check(frame, devices, &mut checked)? {
                    break;
                }
                unchecked_from = self.next_start(frame, day)?;
            }
        } else if self.check(frame, [B256::ZERO, device], &mut checked)? {
            unchecked_from = None;
        }

        let mut spans = BTreeSet::from_iter(unchecked_from.map(|day| (B256::ZERO, day, u32::MAX)));
        for (device, holds) in checked {
            let earlier = holds.iter().filter(|hold| unchecked_from.is_none_or(|day| hold.first_day() < day));
            spans.extend(earlier.map(|hold| (device, hold.first_day(), hold.last_day())));
        }
        let all = spans.into_iter().map(|(device, first, last)| SparedDays { device, firstDay: first, lastDay: last });
        Ok(all.filter(|spared| spared.touches(&reached)).collect())
    }

    /// Returns whether an agreement entitles a member to challenge a device's part of a batch, or too many may.
    pub(super) fn is_held_for(
        &self,
        frame: &mut Frame<'_>,
        member: u32,
        device: B256,
        batch: &BatchHeader,
    ) -> Result<bool> {
        let mut checked = BTreeMap::new();
        let has_checked_all = self.check(frame, [B256::ZERO, device], &mut checked)?;
        let entitles =
            |hold: &AgreementHold| hold.members.contains(&member) && batch.overlaps(hold.from_time, hold.to_time);
        Ok(!has_checked_all || checked.values().flatten().any(entitles))
    }

    /// Returns the devices that have holds. No transaction calls this, because the work grows with the holds.
    pub(super) fn devices(&self, frame: &mut Frame<'_>) -> Result<BTreeSet<B256>> {
        let mut devices = BTreeSet::new();
        let mut next = self.first_held_day(frame)?;
        while let Some(day) = next {
            devices.extend(self.starting_on(frame, day)?.rows(frame)?.into_iter().map(|held| held.device));
            next = self.next_start(frame, day)?;
        }
        Ok(devices)
    }

    /// Returns the readers that agreements add for some devices.
    pub(super) fn readers(&self, frame: &mut Frame<'_>, devices: &BTreeSet<B256>) -> Result<Vec<Reader>> {
        let mut readers = Vec::new();
        for &device in devices {
            for AgreementHold { from_time, to_time, members, .. } in self.on_device(frame, device)?.rows(frame)? {
                readers.extend(members.into_iter().map(|member| Reader { member, device, from_time, to_time }));
            }
        }
        Ok(readers)
    }
}

/// Executes `setHold` for a caller that is authorized.
pub(in crate::things) fn set_hold(frame: &mut Frame<'_>, call: setHoldCall) -> Result<()> {
    check_limit(Limit::HoldReaders, call.readers.len(), frame.rules().limits.hold_readers_max)?;
    let stream = StreamRecord::load(frame, call.stream)?;
    let id = call.id;
    let device = stream.selection(frame, call.device)?;
    let from_time = call.fromTime;
    let to_time = call.toTime.min(TIME_MAX);
    let holds = AgreementHolds::of(&stream);
    let table = holds.on_device(frame, device)?;
    let replaced = table.get(frame, (id, B256::ZERO))?;

    // A hold without readers or without a duration is the way to release one.
    if call.readers.is_empty() || from_time >= to_time {
        if let Some(released) = replaced {
            table.remove(frame, released.key())?;
            holds.remove_start(frame, device, released.first_day())?;
            stream.retain_again(frame, released.first_day())?;
            released.end_access(frame, stream.name, device, None)?;
            stream.revise(frame)?;
            frame.emit(THINGS_ADDRESS, &HoldReleased { stream: stream.name, id, device })?;
        }
        return Ok(());
    }

    let mut hold = AgreementHold { id, from_time, to_time, members: BTreeSet::new() };
    for account in call.readers {
        // Only the member's nodes read, so it does not matter who controls a contract or a revoked account.
        hold.members.extend(governance::unexpelled_member(frame, account)?);
    }
    // The owner's member reads everything without being listed.
    hold.members.remove(&stream.settings(frame)?.member);

    match replaced {
        Some(replaced) => {
            // Nodes follow the readers by their events, so the loss of the last one needs an event too.
            if hold.members.is_empty() && !replaced.members.is_empty() {
                let event =
                    HoldSet { stream: stream.name, member: 0, id, device, fromTime: from_time, toTime: to_time };
                frame.emit(THINGS_ADDRESS, &event)?;
            }
            replaced.end_access(frame, stream.name, device, Some(&hold))?;
            if hold.first_day() != replaced.first_day() {
                holds.add_start(frame, device, hold.first_day())?;
                holds.remove_start(frame, device, replaced.first_day())?;
            }
            if hold.first_day() > replaced.first_day() || hold.last_day() < replaced.last_day() {
                stream.retain_again(frame, replaced.first_day())?;
            }
        }
        None => holds.add_start(frame, device, hold.first_day())?,
    }
    table.put(frame, &hold)?;

    for member in hold.members {
        let event = HoldSet { stream: stream.name, member, id, device, fromTime: from_time, toTime: to_time };
        frame.emit(THINGS_ADDRESS, &event)?;
    }
    stream.revise(frame)
}
