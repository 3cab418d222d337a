//! [`HoldHistory`]: the exceptions of tombstones.
//!
//! A fleet can have more holds than a transaction can copy, so a tombstone lists none. Each hold instead records the
//! tombstones that were made while it had its days, and leaves a [`PastHold`] when it ends. The exceptions of a tombstone
//! are therefore the same in every state that has the tombstone.
use super::{
    DeviceLists, SparedDays, Tombstone, day_of,
    layout::{self, HOLD_BITS, PastHold, split_hold_id, unpack},
};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use alloy_primitives::{B256, U256};
use core::ops::Range;

/// The maximum number of a tombstone's exceptions for one device. The last one extends over any further holds.
pub const DEVICE_EXCEPTIONS_MAX: usize = 64;

/// Days of a device that an agreement holds, or has held.
#[derive(Debug, Clone)]
struct HeldDays {
    first_day: u32,
    last_day: u32,
    /// The indexes of the tombstones that were made meanwhile.
    tombstones: Range<u64>,
}

impl HeldDays {
    fn is_spared_by(&self, tombstone: &Tombstone) -> bool {
        let reached = tombstone.reached_days();
        self.tombstones.contains(&tombstone.index)
            && self.first_day <= *reached.end()
            && *reached.start() <= self.last_day
    }
}

/// An open or past hold on a list of devices.
struct HeldList {
    list: B256,
    /// The margin in seconds.
    margin: u32,
    days: HeldDays,
}

/// The open and past holds on some devices of a stream, in the order of their first days. The default has none.
#[derive(Debug, Clone, Default)]
pub struct HoldHistory(BTreeMap<B256, Vec<HeldDays>>);

impl HoldHistory {
    /// Reads the holds that these tombstones can spare for these devices, including the holds on the whole stream.
    /// `load` returns the value of a slot, in a state that has the tombstones.
    ///
    /// # Errors
    /// Returns the first error of `load`.
    pub fn load<E>(
        stream: B256,
        devices: &[B256],
        tombstones: &[Tombstone],
        mut load: impl FnMut(U256) -> Result<U256, E>,
    ) -> Result<Self, E> {
        let mut history = Self::default();
        let Some(oldest) = tombstones.iter().filter(|it| it.sparesHolds).map(|it| it.index).min() else {
            return Ok(history);
        };
        let first_past_hold = layout::first_element(layout::stream_slot(stream, layout::PAST_HOLDS));

        let devices = BTreeSet::from_iter(devices.iter().copied().chain([B256::ZERO]));
        let mut lists = Vec::new();
        for &device in &devices {
            let mut holds = Vec::new();
            let table = layout::device_slot(stream, layout::DEVICE_HOLDS, device);
            let first_row = layout::first_element(table);
            for position in 0..load(table)?.saturating_to::<u64>() {
                let slot = pair_slot(first_row, position);
                let [from_time, to_time, since, .., has_list] = unpack(HOLD_BITS, load(slot)?);
                let last_day = day_of(to_time.saturating_sub(1));
                let days = HeldDays { first_day: day_of(from_time), last_day, tombstones: since..u64::MAX };
                if has_list == 0 {
                    holds.push(days);
                } else {
                    let (id, margin) = split_hold_id(load(slot.wrapping_add(U256::ONE))?);
                    let list = load(layout::device_slot(stream, layout::HELD_LISTS, id.into()))?.into();
                    lists.push(HeldList { list, margin, days });
                }
            }

            // The list starts with the hold that has ended last.
            let mut number: u64 = load(layout::device_slot(stream, layout::LAST_PAST_HOLDS, device))?.saturating_to();
            while let Some(position) = number.checked_sub(1) {
                let slot = pair_slot(first_past_hold, position);
                let PastHold { first_day, last_day, since, until, previous, list_margin } =
                    PastHold::from_word(load(slot)?);
                if until <= oldest {
                    break;
                }
                let days = HeldDays { first_day, last_day, tombstones: since..until };
                if list_margin == 0 {
                    holds.push(days);
                } else {
                    lists.push(HeldList {
                        list: load(slot.wrapping_add(U256::ONE))?.into(),
                        margin: list_margin,
                        days,
                    });
                }
                number = previous;
            }

            if !holds.is_empty() {
                history.0.insert(device, holds);
            }
        }

        let mut stored = DeviceLists::new(stream, load);
        lists.retain(|held| tombstones.iter().any(|it| it.sparesHolds && held.days.is_spared_by(it)));
        for HeldList { list, margin, days } in lists {
            for device in stored.devices(list, Some(&devices))? {
                let (first_day, last_day) = device.cut_days(&(days.first_day..=days.last_day), margin).into_inner();
                if first_day <= last_day {
                    history.add(device.tag, HeldDays { first_day, last_day, ..days.clone() });
                }
            }
        }
        history.0.values_mut().for_each(|holds| holds.sort_by_key(|hold| hold.first_day));
        Ok(history)
    }

    /// Adds an earlier hold on a device. An amendment replaces a whole list, although most devices keep their days.
    fn add(&mut self, device: B256, earlier: HeldDays) {
        let holds = self.0.entry(device).or_default();
        let continues = |it: &&mut HeldDays| {
            (it.first_day, it.last_day, it.tombstones.start)
                == (earlier.first_day, earlier.last_day, earlier.tombstones.end)
        };
        match holds.last_mut().filter(continues) {
            Some(later) => later.tombstones.start = earlier.tombstones.start,
            None => holds.push(earlier),
        }
    }

    /// Returns the exceptions of a tombstone for the loaded devices, ordered by device and day.
    pub fn spared_by(&self, tombstone: &Tombstone) -> Vec<SparedDays> {
        if !tombstone.sparesHolds {
            return Vec::new();
        }
        if tombstone.device.is_zero() {
            return self.0.keys().flat_map(|device| self.of_device(*device, tombstone)).collect();
        }
        [B256::ZERO, tombstone.device].into_iter().flat_map(|device| self.of_device(device, tombstone)).collect()
    }

    /// Returns a tombstone's exceptions for the holds on one device. Holds that overlap or touch share an exception.
    fn of_device(&self, device: B256, tombstone: &Tombstone) -> Vec<SparedDays> {
        let mut spared = Vec::<SparedDays>::new();
        for hold in self.0.get(&device).into_iter().flatten().filter(|hold| hold.is_spared_by(tombstone)) {
            let days = SparedDays { device, firstDay: hold.first_day, lastDay: hold.last_day };
            let is_full = spared.len() == DEVICE_EXCEPTIONS_MAX;
            match spared.last_mut() {
                Some(last) if is_full || days.firstDay <= last.lastDay.saturating_add(1) => {
                    last.lastDay = last.lastDay.max(days.lastDay);
                }
                _ => spared.push(days),
            }
        }
        spared
    }
}

/// Returns the first slot of an element in an array of pairs of words, given the slot of its first element.
fn pair_slot(first: U256, position: u64) -> U256 {
    first.wrapping_add(U256::from(position.saturating_mul(2)))
}
