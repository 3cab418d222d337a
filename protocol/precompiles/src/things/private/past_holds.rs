//! [`PastHolds`]: the days that holds no longer have, but that the tombstones of their time spare forever.
use super::{
    StreamRecord,
    table::{load_pair, store_pair},
};
use crate::{Frame, things::Result};
use alloy_primitives::{B256, U256};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::private::layout::{self, PastHold};
use std::collections::BTreeSet;

/// The past holds of one stream, in the order in which they have ended. They are numbered from 1.
pub(super) struct PastHolds {
    /// The slot of their array.
    list: U256,
    /// The slot of the mapping from a device to the number of its last one.
    by_device: U256,
}

impl PastHolds {
    pub(super) fn of(stream: &StreamRecord) -> Self {
        Self { list: stream.slot(layout::PAST_HOLDS), by_device: stream.slot(layout::LAST_PAST_HOLDS) }
    }

    fn count(&self, frame: &mut Frame<'_>) -> Result<u64> {
        Ok(frame.load(THINGS_ADDRESS, self.list)?.saturating_to())
    }

    /// Returns the number of a device's last past hold, or zero.
    pub(super) fn last_of(&self, frame: &mut Frame<'_>, device: B256) -> Result<u64> {
        let slot = frame.mapping(self.by_device, device)?;
        Ok(frame.load(THINGS_ADDRESS, slot)?.saturating_to())
    }

    /// Appends a hold, whose `previous` must be the result of [`Self::last_of`]. `target` is the device, or the list of a
    /// hold in the chain of device zero.
    pub(super) fn push(&self, frame: &mut Frame<'_>, device: B256, target: B256, hold: PastHold) -> Result<()> {
        let position = self.count(frame)?;
        let first = frame.elements(self.list)?;
        store_pair(frame, first, position, [hold.word(), target.into()])?;

        let number = U256::from(position.saturating_add(1));
        frame.store(THINGS_ADDRESS, self.list, number)?;
        let slot = frame.mapping(self.by_device, device)?;
        frame.store(THINGS_ADDRESS, slot, number)
    }

    /// Returns the device of the hold with this number, if that exists and has ended after the tombstone with this index.
    fn device_if_after(&self, frame: &mut Frame<'_>, number: u64, tombstone: u64) -> Result<Option<B256>> {
        let Some(position) = number.checked_sub(1) else { return Ok(None) };
        let first = frame.elements(self.list)?;
        let [hold, device] = load_pair(frame, first, position)?;
        Ok((PastHold::from_word(hold).until > tombstone).then_some(B256::from(device)))
    }

    /// Returns whether a hold that applies to a device, or to any device if that is zero, has ended after a tombstone.
    pub(super) fn has_any_after(&self, frame: &mut Frame<'_>, device: B256, tombstone: u64) -> Result<bool> {
        // The later of two holds has the greater number.
        let last = if device.is_zero() {
            self.count(frame)?
        } else {
            self.last_of(frame, device)?.max(self.last_of(frame, B256::ZERO)?)
        };
        Ok(self.device_if_after(frame, last, tombstone)?.is_some())
    }

    /// Returns the devices and lists of the holds that have ended after a tombstone. No transaction calls this, because
    /// the work grows with the holds.
    pub(super) fn devices_after(&self, frame: &mut Frame<'_>, tombstone: u64) -> Result<BTreeSet<B256>> {
        let mut devices = BTreeSet::new();
        let mut number = self.count(frame)?;
        while let Some(device) = self.device_if_after(frame, number, tombstone)? {
            devices.insert(device);
            number = number.saturating_sub(1);
        }
        Ok(devices)
    }
}
