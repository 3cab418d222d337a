//! The holds of agreements, which keep a device's batches from being erased and let the parties read them.
//!
//! Their number has no limit, because a party could fill a limited table to keep the arbiter out of a dispute. Holds
//! are listed per device instead, and devices per day on which one of their holds starts. Where too many apply to check
//! them in one transaction, an erasure stays pending and any member may challenge. That changes neither what is erased
//! nor who may read.
//!
//! ```text
//! +19  mapping(device => table of holds), in which zero is the whole stream
//! +20  mapping(day => table of the devices with holds that start on it), +21 the set of those days
//! ```
use super::{Key, Reader, Row, StreamRecord, Table, abi, past_holds::PastHolds};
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
        BatchHeader, Tombstone, day_of,
        layout::{DEVICE_HOLDS, HOLD_BITS, PastHold, narrow, pack, unpack},
    },
};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

const DAY_DEVICES: u64 = 20;
const START_DAYS: u64 = 21;
/// The position of the margin in the `id` of `setHold`, and in the second word of a hold.
const MARGIN_SHIFT: usize = 224;
const _: () = assert!(Rules::LATEST.limits.hold_readers_max <= 8 && Rules::LATEST.limits.members_max < 1 << 16);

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
    /// The seconds at each end that are only kept from erasure, and of which the members read only the nearest reading.
    margin: u32,
    /// The number of tombstones when the hold got its days. The later ones spare them.
    since: u64,
    members: BTreeSet<u32>,
}

/// Splits a word into the ID and the margin of a hold.
fn split_id(word: U256) -> (U256, u32) {
    (word & !U256::MAX.wrapping_shl(MARGIN_SHIFT), word.wrapping_shr(MARGIN_SHIFT).saturating_to())
}

impl AgreementHold {
    /// Returns the Unix seconds of which the members read everything.
    fn shared(&self) -> Range<u64> {
        let margin = u64::from(self.margin);
        // A hold that starts at zero may have had no room for its margin.
        let start = if self.from_time == 0 { 0 } else { self.from_time.saturating_add(margin) };
        start..self.to_time.saturating_sub(margin)
    }

    fn first_day(&self) -> u32 {
        day_of(self.from_time)
    }

    fn last_day(&self) -> u32 {
        day_of(self.to_time.saturating_sub(1))
    }

    /// Records that the hold gives up its days, if a tombstone must go on sparing them.
    fn end_days(&self, frame: &mut Frame<'_>, stream: &StreamRecord, device: B256) -> Result<()> {
        let until = stream.counters(frame)?.tombstones;
        if until == self.since {
            return Ok(());
        }
        let past_holds = PastHolds::of(stream);
        let previous = past_holds.last_of(frame, device)?;
        let past =
            PastHold { first_day: self.first_day(), last_day: self.last_day(), since: self.since, until, previous };
        past_holds.push(frame, device, past)
    }

    /// Announces the members that lose some of this hold's time when `next` replaces it, or when it is released.
    fn end_access(&self, frame: &mut Frame<'_>, stream: B256, device: B256, next: Option<&Self>) -> Result<()> {
        let shared = self.shared();
        let wider = next.filter(|next| next.shared().start <= shared.start && shared.end <= next.shared().end);
        let losers = self.members.iter().filter(|member| wider.is_none_or(|next| !next.members.contains(*member)));
        let members = Vec::from_iter(losers.copied());
        if members.is_empty() {
            return Ok(());
        }
        let event =
            abi::AccessEnded { stream, device, fromTime: shared.start, toTime: shared.end, isHold: true, members };
        frame.emit(THINGS_ADDRESS, &event)
    }
}

impl Row for AgreementHold {
    fn key(&self) -> Key {
        (self.id, B256::ZERO)
    }

    fn words(&self) -> [U256; 2] {
        let members = self.members.iter().copied().map(u64::from);
        let mut fields = [self.from_time, self.to_time, self.since].into_iter().chain(members);
        let id = self.id | U256::from(self.margin).wrapping_shl(MARGIN_SHIFT);
        [pack(HOLD_BITS, std::array::from_fn(|_| fields.next().unwrap_or_default())), id]
    }

    fn from_words([fields, id]: [U256; 2]) -> Self {
        let [from_time, to_time, since, members @ ..] = unpack(HOLD_BITS, fields);
        let members = members.into_iter().filter(|member| *member != 0).map(narrow).collect();
        let (id, margin) = split_id(id);
        Self { id, from_time, to_time, margin, since, members }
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

    /// Returns the first day of a hold on the whole stream. No transaction calls this, because the work grows with the
    /// holds.
    pub(super) fn first_day_held_whole(&self, frame: &mut Frame<'_>) -> Result<Option<u32>> {
        Ok(self.on_device(frame, B256::ZERO)?.rows(frame)?.iter().map(AgreementHold::first_day).min())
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

    /// Returns whether a hold is an exception of a new tombstone, or too many may be.
    pub(super) fn may_be_spared_by(&self, frame: &mut Frame<'_>, tombstone: &Tombstone) -> Result<bool> {
        let (first_day, last_day) = tombstone.reached_days().into_inner();
        let mut next = self.first_held_day(frame)?;
        if next.is_none_or(|day| last_day < day) {
            return Ok(false);
        }

        let mut checked = BTreeMap::new();
        if tombstone.device.is_zero() {
            while let Some(day) = next.filter(|day| *day <= last_day) {
                let table = self.starting_on(frame, day)?;
                if table.count(frame)? > frame.rules().limits.holds_checked_max {
                    return Ok(true);
                }
                let devices = table.rows(frame)?.into_iter().map(|held| held.device);
                if !self.check(frame, devices, &mut checked)? {
                    return Ok(true);
                }
                next = self.next_start(frame, day)?;
            }
        } else if !self.check(frame, [B256::ZERO, tombstone.device], &mut checked)? {
            return Ok(true);
        }
        Ok(checked.values().flatten().any(|hold| hold.first_day() <= last_day && first_day <= hold.last_day()))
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
            for hold in self.on_device(frame, device)?.rows(frame)? {
                let Range { start: from_time, end: to_time } = hold.shared();
                let reader = |member| Reader { member, device, from_time, to_time, margin: hold.margin };
                readers.extend(hold.members.iter().copied().map(reader));
            }
        }
        Ok(readers)
    }
}

/// Executes `setHold` for a caller that is authorized.
pub(in crate::things) fn set_hold(frame: &mut Frame<'_>, call: setHoldCall) -> Result<()> {
    check_limit(Limit::HoldReaders, call.readers.len(), frame.rules().limits.hold_readers_max)?;
    let stream = StreamRecord::load(frame, call.stream)?;
    let (id, margin) = if frame.rules().features.narrow_holds { split_id(call.id) } else { (call.id, 0) };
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
            released.end_days(frame, &stream, device)?;
            stream.retain_again(frame, released.first_day())?;
            released.end_access(frame, stream.name, device, None)?;
            stream.revise(frame)?;
            frame.emit(THINGS_ADDRESS, &HoldReleased { stream: stream.name, id, device })?;
        }
        return Ok(());
    }

    let since = stream.counters(frame)?.tombstones;
    let from_time = from_time.saturating_sub(margin.into());
    let to_time = to_time.saturating_add(margin.into()).min(TIME_MAX);
    let mut hold = AgreementHold { id, from_time, to_time, margin, since, members: BTreeSet::new() };
    for account in call.readers {
        // Only the member's nodes read, so it does not matter who controls a contract or a revoked account.
        hold.members.extend(governance::unexpelled_member(frame, account)?);
    }
    // The owner's member reads everything without being listed.
    let settings = stream.settings(frame)?;
    hold.members.remove(&settings.member);
    // A reader does not know the devices of a whole fleet, so it could not ask for their nearest readings.
    if device.is_zero() && settings.is_fleet {
        hold.margin = 0;
    }
    let Range { start: from_time, end: to_time } = hold.shared();

    match replaced {
        Some(replaced) => {
            // Nodes follow the readers by their events, so the loss of the last one needs an event too.
            if hold.members.is_empty() && !replaced.members.is_empty() {
                let event =
                    HoldSet { stream: stream.name, member: 0, id, device, fromTime: from_time, toTime: to_time };
                frame.emit(THINGS_ADDRESS, &event)?;
            }
            replaced.end_access(frame, stream.name, device, Some(&hold))?;
            if hold.first_day() == replaced.first_day() && hold.last_day() == replaced.last_day() {
                hold.since = replaced.since;
            } else {
                replaced.end_days(frame, &stream, device)?;
            }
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
