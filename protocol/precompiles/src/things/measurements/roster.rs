//! [`Roster`]: the measurements that nodes watch. Anyone can propose a measurement, so proposals are not listed.
use crate::{
    Frame,
    slots::offset,
    things::{MEASUREMENT_COUNT, Result},
};
use alloy_primitives::U256;
use pervade_chainspec::params::THINGS_ADDRESS;

/// An append-only list of measurements. Its first slot holds their number, and the following slots their IDs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Roster {
    /// The private measurements that their customers have confirmed, at `keccak256(38)`.
    Private,
    /// The public measurements that their suppliers have approved, at `keccak256(38) + 2^63`.
    Public,
}

impl Roster {
    /// Returns the measurement that was listed after `skip` others.
    ///
    /// # Errors
    /// Returns an error if the state cannot be read.
    pub fn get(self, frame: &mut Frame<'_>, skip: u64) -> Result<Option<u64>> {
        let list = self.slot(frame)?;
        let id = frame.load(THINGS_ADDRESS, offset(list, skip.saturating_add(1)))?;
        Ok((!id.is_zero()).then(|| id.saturating_to()))
    }

    pub(super) fn push(self, frame: &mut Frame<'_>, id: u64) -> Result<()> {
        let list = self.slot(frame)?;
        let count = frame.load(THINGS_ADDRESS, list)?.saturating_add(U256::ONE);
        frame.store(THINGS_ADDRESS, list, count)?;
        frame.store(THINGS_ADDRESS, offset(list, count.saturating_to()), U256::from(id))
    }

    fn slot(self, frame: &mut Frame<'_>) -> Result<U256> {
        Ok(offset(frame.elements(MEASUREMENT_COUNT)?, if self == Self::Public { 1 << 63 } else { 0 }))
    }
}
