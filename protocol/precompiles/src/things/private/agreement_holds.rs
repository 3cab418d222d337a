//! The holds of agreements, which keep a device's batches from being erased and let the parties read them.
//!
//! Their number has no limit, because a party could fill a limited table to keep the arbiter out of a dispute. Holds
//! are listed per device instead, and devices per day on which one of their holds starts. Where too many apply to check
//! them in one transaction, an erasure stays pending and any member may challenge. That changes neither what is erased
//! nor who may read.
//!
//! A hold on a [list of devices](mod@super::device_lists) is one row in the table of device zero, which every search reads
//! anyway. Its cost therefore does not depend on the length of the list.
//!
//! ```text
//! +19  mapping(device => table of holds), in which zero is the whole stream
//! +20  mapping(day => table of the devices with holds that start on it), +21 the set of those days
//! +26  mapping(the ID of a hold => its list)
//! ```
use super::{Key, Reader, Row, StreamRecord, Table, abi, device_lists, past_holds::PastHolds};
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
        BatchHeader, Tombstone, day_of, is_device_list,
        layout::{
            DEVICE_HOLDS, HELD_LISTS, HOLD_BITS, HOLD_MARGIN_SHIFT, PastHold, narrow, pack, split_hold_id, unpack,
        },
    },
};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::{Range, RangeInclusive},
};

const DAY_DEVICES: u64 = 20;
const START_DAYS: u64 = 21;
/// The most lists in which an erasure searches for its device, at up to 70,000 gas each.
const LISTS_SEARCHED_MAX: usize = 64;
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
    /// Whether it is on the devices of a list instead of the whole stream.
    has_list: bool,
}

/// Returns the key of a hold. An agreement can have one on the whole stream and one on a list, which share a table.
fn hold_key(id: U256, has_list: bool) -> Key {
    (id, B256::with_last_byte(has_list.into()))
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

    fn days(&self) -> RangeInclusive<u32> {
        self.first_day()..=self.last_day()
    }

    /// Records that the hold on a device or a list gives up its days, if a tombstone must go on sparing them.
    fn end_days(&self, frame: &mut Frame<'_>, stream: &StreamRecord, target: B256) -> Result<()> {
        let until = stream.counters(frame)?.tombstones;
        if until == self.since {
            return Ok(());
        }
        let past_holds = PastHolds::of(stream);
        let (device, list_margin) = if self.has_list { (B256::ZERO, self.margin) } else { (target, 0) };
        let previous = past_holds.last_of(frame, device)?;
        let (first_day, last_day) = self.days().into_inner();
        let past = PastHold { first_day, last_day, since: self.since, until, previous, list_margin };
        past_holds.push(frame, device, target, past)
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
        hold_key(self.id, self.has_list)
    }

    fn words(&self) -> [U256; 2] {
        let members = self.members.iter().copied().map(u64::from);
        let mut leading = [self.from_time, self.to_time, self.since].into_iter().chain(members);
        let mut fields = HOLD_BITS.map(|_| leading.next().unwrap_or_default());
        let [.., has_list] = &mut fields;
        *has_list = self.has_list.into();
        [pack(HOLD_BITS, fields), self.id | U256::from(self.margin).wrapping_shl(HOLD_MARGIN_SHIFT)]
    }

    fn from_words([fields, id]: [U256; 2]) -> Self {
        let [from_time, to_time, since, members @ .., has_list] = unpack(HOLD_BITS, fields);
        let members = members.into_iter().filter(|member| *member != 0).map(narrow).collect();
        let (id, margin) = split_hold_id(id);
        Self { id, from_time, to_time, margin, since, members, has_list: has_list != 0 }
    }
}

/// The holds on one stream.
pub(super) struct AgreementHolds {
    stream: B256,
    /// The slot of the mapping from a device to its table of holds.
    by_device: U256,
    /// The slot of the mapping from a day to the table of the devices with holds that start on it.
    by_day: U256,
    start_days: NumberSet,
    /// The slot of the mapping from the ID of a hold to its list.
    held_lists: U256,
}

impl AgreementHolds {
    pub(super) fn of(stream: &StreamRecord) -> Self {
        Self {
            stream: stream.name,
            held_lists: stream.slot(HELD_LISTS),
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

    /// Returns the list of the hold with an ID.
    fn list_of(&self, frame: &mut Frame<'_>, id: U256) -> Result<B256> {
        let slot = frame.mapping_of(self.held_lists, id)?;
        frame.load(THINGS_ADDRESS, slot).map(B256::from)
    }

    fn set_list(&self, frame: &mut Frame<'_>, id: U256, list: B256) -> Result<()> {
        let slot = frame.mapping_of(self.held_lists, id)?;
        frame.store(THINGS_ADDRESS, slot, list.into())
    }

    /// Returns the holds on lists, each with its list. No transaction calls this, because the work grows with the holds.
    fn on_lists(&self, frame: &mut Frame<'_>) -> Result<Vec<(AgreementHold, B256)>> {
        let holds = self.on_device(frame, B256::ZERO)?.rows(frame)?.into_iter().filter(|hold| hold.has_list);
        holds.map(|hold| self.list_of(frame, hold.id).map(|list| (hold, list))).collect()
    }

    /// Returns the lists that have holds. No transaction calls this.
    pub(super) fn lists(&self, frame: &mut Frame<'_>) -> Result<BTreeSet<B256>> {
        Ok(self.on_lists(frame)?.into_iter().map(|(_, list)| list).collect())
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
        let holds = self.on_device(frame, B256::ZERO)?.rows(frame)?;
        Ok(holds.iter().filter(|hold| !hold.has_list).map(AgreementHold::first_day).min())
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

        let is_reached = |days: RangeInclusive<u32>| first_day.max(*days.start()) <= last_day.min(*days.end());
        let reached = Vec::from_iter(checked.values().flatten().filter(|hold| is_reached(hold.days())));
        if tombstone.device.is_zero() || reached.len() > LISTS_SEARCHED_MAX || reached.iter().any(|it| !it.has_list) {
            return Ok(!reached.is_empty());
        }
        let tags = BTreeSet::from([tombstone.device]);
        for hold in reached {
            let list = self.list_of(frame, hold.id)?;
            let listed = device_lists(frame, self.stream).devices(list, Some(&tags))?;
            if listed.iter().any(|device| is_reached(device.cut_days(&hold.days(), hold.margin))) {
                return Ok(true);
            }
        }
        Ok(false)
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

    /// Returns the devices that have holds of their own. No transaction calls this, because the work grows with the holds.
    pub(super) fn devices(&self, frame: &mut Frame<'_>) -> Result<BTreeSet<B256>> {
        let mut devices = BTreeSet::new();
        let mut next = self.first_held_day(frame)?;
        while let Some(day) = next {
            devices.extend(self.starting_on(frame, day)?.rows(frame)?.into_iter().map(|held| held.device));
            next = self.next_start(frame, day)?;
        }
        Ok(devices)
    }

    /// Returns whether any hold names a member. It reads no list.
    pub(super) fn have_member(&self, frame: &mut Frame<'_>, member: u32) -> Result<bool> {
        for device in self.devices(frame)? {
            if self.on_device(frame, device)?.rows(frame)?.iter().any(|hold| hold.members.contains(&member)) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the readers that agreements add for some devices, or with `None` for all.
    pub(super) fn readers(&self, frame: &mut Frame<'_>, devices: Option<&BTreeSet<B256>>) -> Result<Vec<Reader>> {
        let mut readers = Vec::new();
        let mut add = |hold: &AgreementHold, device: B256, Range { start: from_time, end: to_time }| {
            let reader = |member| Reader { member, device, from_time, to_time, margin: hold.margin };
            readers.extend(hold.members.iter().copied().map(reader));
        };
        for device in devices.cloned().map_or_else(|| self.devices(frame), Ok)? {
            for hold in self.on_device(frame, device)?.rows(frame)?.iter().filter(|hold| !hold.has_list) {
                add(hold, device, hold.shared());
            }
        }
        let mut by_list = BTreeMap::<B256, Vec<AgreementHold>>::new();
        self.on_lists(frame)?.into_iter().for_each(|(hold, list)| by_list.entry(list).or_default().push(hold));
        for (list, holds) in by_list {
            for device in device_lists(frame, self.stream).devices(list, devices)? {
                for hold in &holds {
                    let shared = device.cut(&hold.shared());
                    if !shared.is_empty() {
                        add(hold, device.tag, shared);
                    }
                }
            }
        }
        Ok(readers)
    }
}

/// Executes `setHold` for a caller that is authorized.
pub(in crate::things) fn set_hold(frame: &mut Frame<'_>, call: setHoldCall) -> Result<()> {
    check_limit(Limit::HoldReaders, call.readers.len(), frame.rules().limits.hold_readers_max)?;
    let stream = StreamRecord::load(frame, call.stream)?;
    let (id, margin) = if frame.rules().features.narrow_holds { split_hold_id(call.id) } else { (call.id, 0) };
    let target = stream.selection(frame, call.device)?;
    let has_list = margin > 0 && is_device_list(target);
    let device = if has_list { B256::ZERO } else { target };
    let from_time = call.fromTime;
    let to_time = call.toTime.min(TIME_MAX);
    let holds = AgreementHolds::of(&stream);
    let table = holds.on_device(frame, device)?;
    let replaced = table.get(frame, hold_key(id, has_list))?;
    let old_target = if has_list { holds.list_of(frame, id)? } else { target };

    // A hold without readers or without a duration is the way to release one.
    if call.readers.is_empty() || from_time >= to_time {
        if let Some(released) = replaced {
            table.remove(frame, released.key())?;
            holds.remove_start(frame, device, released.first_day())?;
            if has_list {
                holds.set_list(frame, id, B256::ZERO)?;
            }
            released.end_days(frame, &stream, old_target)?;
            stream.retain_again(frame, released.first_day())?;
            released.end_access(frame, stream.name, old_target, None)?;
            stream.revise(frame)?;
            frame.emit(THINGS_ADDRESS, &HoldReleased { stream: stream.name, id, device: old_target })?;
        }
        return Ok(());
    }

    let since = stream.counters(frame)?.tombstones;
    let from_time = from_time.saturating_sub(margin.into());
    let to_time = to_time.saturating_add(margin.into()).min(TIME_MAX);
    let mut hold = AgreementHold { id, from_time, to_time, margin, since, members: BTreeSet::new(), has_list };
    for account in call.readers {
        // Only the member's nodes read, so it does not matter who controls a contract or a revoked account.
        hold.members.extend(governance::unexpelled_member(frame, account)?);
    }
    // The owner's member reads everything without being listed.
    let settings = stream.settings(frame)?;
    hold.members.remove(&settings.member);
    // A reader does not know the devices of a whole fleet, so it could not ask for their nearest readings.
    if target.is_zero() && settings.is_fleet {
        hold.margin = 0;
    }
    let Range { start: from_time, end: to_time } = hold.shared();

    let event =
        |member| HoldSet { stream: stream.name, member, id, device: target, fromTime: from_time, toTime: to_time };
    match replaced {
        Some(replaced) => {
            // Nodes follow the readers by their events, so the loss of the last one needs an event too.
            if hold.members.is_empty() && !replaced.members.is_empty() {
                frame.emit(THINGS_ADDRESS, &event(0))?;
            }
            // Any device can lose time with another list, and days with another margin.
            let keeps_devices = target == old_target;
            let changes_list = !keeps_devices || (has_list && hold.margin != replaced.margin);
            replaced.end_access(frame, stream.name, old_target, keeps_devices.then_some(&hold))?;
            if hold.days() == replaced.days() && !changes_list {
                hold.since = replaced.since;
            } else {
                replaced.end_days(frame, &stream, old_target)?;
            }
            if hold.first_day() != replaced.first_day() {
                holds.add_start(frame, device, hold.first_day())?;
                holds.remove_start(frame, device, replaced.first_day())?;
            }
            if changes_list || hold.first_day() > replaced.first_day() || hold.last_day() < replaced.last_day() {
                stream.retain_again(frame, replaced.first_day())?;
            }
        }
        None => holds.add_start(frame, device, hold.first_day())?,
    }
    table.put(frame, &hold)?;
    if has_list {
        holds.set_list(frame, id, target)?;
    }

    for member in hold.members {
        frame.emit(THINGS_ADDRESS, &event(member))?;
    }
    stream.revise(frame)
}
