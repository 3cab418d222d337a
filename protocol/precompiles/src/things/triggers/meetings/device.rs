//! [`Device`]: the newest position of one thing or instance of a `Colocated` trigger.
use super::{aged, distance_mm, grid};
use crate::{
    Frame,
    slots::Field,
    things::{
        IThings, Result,
        triggers::{
            kinds::{Fix, Side, is_outdated},
            pack,
            record::Trigger,
            step::state_slot,
        },
    },
};
use alloy_primitives::{B256, U256};
use pervade_chainspec::params::THINGS_ADDRESS;

// The word starts with the fix.
const IS_TOGETHER: Field = Field::new(128, 1);
const IS_LISTED: Field = Field::new(129, 1);
const INDEX: Field = Field::new(130, 40);
const PARTED_SECOND: Field = Field::new(170, 40);
const PATHS_MM: [Field; 2] = [Field::new(210, 23), Field::new(233, 23)];
/// The longest path that fits into its field. It stands for any distance.
const PATH_MM_MAX: u64 = (1 << 23) - 1;

/// The state of one device.
#[derive(Debug, Clone, Copy)]
pub(super) struct Device {
    pub(super) fix: Option<Fix>,
    /// Whether the device has met `otherThing`, and has not been found apart since.
    pub(super) is_together: bool,
    /// Whether the device is in a list of the grid.
    pub(super) is_listed: bool,
    /// The Unix second by which all earlier meetings had ended, or zero.
    parted_second: u64,
    /// How far the device has moved in the period of its newest position, and in the one before.
    paths_mm: [u64; 2],
    name: B256,
    slot: U256,
    stored: U256,
}

impl Device {
    pub(super) fn load(frame: &mut Frame<'_>, trigger: &Trigger, name: B256) -> Result<Self> {
        let slot = state_slot(frame, trigger, name, name)?;
        Ok(Self::decode(name, slot, frame.load(THINGS_ADDRESS, slot)?))
    }

    fn decode(name: B256, slot: U256, stored: U256) -> Self {
        Self {
            fix: Fix::from_word(stored),
            is_together: IS_TOGETHER.is_set(stored),
            is_listed: IS_LISTED.is_set(stored),
            parted_second: PARTED_SECOND.get_u64(stored),
            paths_mm: PATHS_MM.map(|field| field.get_u64(stored)),
            name,
            slot,
            stored,
        }
    }

    /// Adds a fix to the path, and keeps it unless it is late. Returns its distance from the previous fix in millimeters.
    pub(super) fn move_to(&mut self, frame: &mut Frame<'_>, config: &IThings::Trigger, fix: Fix) -> Result<u64> {
        let previous = *self.fix.get_or_insert(fix);
        let step_mm = distance_mm(frame, previous.position, fix.position)?;
        let [current_mm, earlier_mm] = aged(frame, self.paths_mm, previous.time_ms, fix.time_ms);
        // No position can be compared with both ends of such a pause.
        let has_paused = is_outdated(previous.time_ms, fix.time_ms, config.interval.saturating_mul(2));
        self.paths_mm =
            if has_paused { [0; 2] } else { [current_mm.saturating_add(step_mm).min(PATH_MM_MAX), earlier_mm] };
        if previous.time_ms <= fix.time_ms {
            self.fix = Some(fix);
        }
        Ok(step_mm)
    }

    /// Returns how near and how far the recent positions of this device can be from a fix of the partner, as sides of
    /// the radius. Returns `None` unless the fix lags behind this device, and the device has moved.
    pub(super) fn recent_sides(
        self,
        frame: &mut Frame<'_>,
        config: &IThings::Trigger,
        fix: Fix,
    ) -> Result<Option<[Side; 2]>> {
        let [current_mm, earlier_mm] = self.paths_mm;
        let path_mm =
            if self.paths_mm.contains(&PATH_MM_MAX) { u64::MAX } else { current_mm.saturating_add(earlier_mm) };
        let Some(newest) = self.fix.filter(|newest| fix.time_ms < newest.time_ms && path_mm > 0) else {
            return Ok(None);
        };
        let apart_mm = distance_mm(frame, fix.position, newest.position)?;
        let bounds_mm = [apart_mm.saturating_sub(path_mm), apart_mm.saturating_add(path_mm)];
        Ok(Some(bounds_mm.map(|bound_mm| Side::of_distance(config, bound_mm))))
    }

    /// Starts or ends a meeting after a comparison. `time_ms` is the newest time of both things.
    pub(super) fn follow(&mut self, side: Side, time_ms: u64) {
        if self.is_together && side == Side::Back {
            self.parted_second = time_ms / 1_000;
        }
        self.is_together = side == Side::Beyond || (self.is_together && side == Side::Margin);
    }

    /// Returns whether a meeting has lasted until this time or longer.
    pub(super) fn was_together_since(self, time_ms: u64) -> bool {
        self.is_together || time_ms / 1_000 <= self.parted_second
    }

    /// Stores the changes, and moves the device to the list in which it now belongs.
    pub(super) fn save(self, frame: &mut Frame<'_>, trigger: &Trigger) -> Result<()> {
        let mut index = INDEX.get_u64(self.stored);
        if self.word(index) == self.stored {
            return Ok(());
        }
        let from = Self::decode(self.name, self.slot, self.stored).list(frame, trigger)?;
        let to = self.list(frame, trigger)?;
        if from != to {
            if let Some(list) = from
                && let Some(name) = grid::swap_remove(frame, list, index)?
            {
                let moved = Self::load(frame, trigger, name)?;
                frame.store(THINGS_ADDRESS, moved.slot, moved.word(index))?;
            }
            index = to.map_or(Ok(0), |list| grid::push(frame, list, self.name))?;
        }
        frame.store(THINGS_ADDRESS, self.slot, self.word(index))
    }

    fn word(self, index: u64) -> U256 {
        self.fix.map_or(U256::ZERO, Fix::word)
            | pack([
                (IS_TOGETHER, self.is_together.into()),
                (IS_LISTED, self.is_listed.into()),
                (INDEX, index),
                (PARTED_SECOND, self.parted_second),
                (PATHS_MM[0], self.paths_mm[0]),
                (PATHS_MM[1], self.paths_mm[1]),
            ])
    }

    /// Returns the slot of the list in which the device belongs.
    fn list(self, frame: &mut Frame<'_>, trigger: &Trigger) -> Result<Option<U256>> {
        match self.fix.filter(|_| self.is_listed) {
            Some(_) if self.is_together => grid::together(frame, trigger).map(Some),
            Some(fix) => grid::cell_of(frame, trigger, fix.position).map(Some),
            None => Ok(None),
        }
    }
}
