//! The firings whose action has failed. They wait for a retry, or to be skipped.
//!
//! ```text
//! Trigger +10  bits 0-39 failed firings, 40-79 whole messages that have failed or wait behind a failed one
//!         +11  mapping(uint64 number => the hash of the blob with the failed firing)
//! ```
use super::{
    mail::{self, PackedFiring},
    pack,
    record::Trigger,
};
use crate::{
    Frame,
    slots::{Field, word},
    things::{IThings::Firing, Result},
};
use alloy_primitives::{B256, U256};
use pervade_chainspec::params::THINGS_ADDRESS;

const COUNTS: u64 = 10;
const FIRINGS: u64 = 11;
const FAILED: Field = Field::new(0, 40);
const WAITING: Field = Field::new(40, 40);

/// What a trigger's failures hold up. Both counts become zero when its contract deletes the trigger.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Counts {
    pub(super) failed: u64,
    pub(super) waiting: u64,
}

impl Counts {
    pub(super) fn load(frame: &mut Frame<'_>, trigger: &Trigger) -> Result<Self> {
        let stored = frame.load(THINGS_ADDRESS, trigger.slot(COUNTS))?;
        Ok(Self { failed: FAILED.get_u64(stored), waiting: WAITING.get_u64(stored) })
    }

    pub(super) fn store(self, frame: &mut Frame<'_>, trigger: &Trigger) -> Result<()> {
        frame.store(THINGS_ADDRESS, trigger.slot(COUNTS), pack([(FAILED, self.failed), (WAITING, self.waiting)]))
    }
}

fn slot_of(frame: &mut Frame<'_>, trigger: &Trigger, number: u64) -> Result<U256> {
    frame.mapping_of(trigger.slot(FIRINGS), U256::from(number))
}

/// Keeps a failed firing, unless an earlier failure has.
pub(super) fn keep(frame: &mut Frame<'_>, trigger: &Trigger, firing: &Firing) -> Result<()> {
    let slot = slot_of(frame, trigger, firing.number)?;
    if !frame.load(THINGS_ADDRESS, slot)?.is_zero() {
        return Ok(());
    }
    let hash = frame.keep_content(alloy_rlp::encode(PackedFiring::new(firing, trigger.config.thing)))?;
    frame.store(THINGS_ADDRESS, slot, word(hash))?;
    let counts = Counts::load(frame, trigger)?;
    Counts { failed: counts.failed.saturating_add(1), ..counts }.store(frame, trigger)
}

/// Returns the failed firing with this number.
pub(super) fn find(frame: &mut Frame<'_>, trigger: &Trigger, number: u64) -> Result<Option<Firing>> {
    let slot = slot_of(frame, trigger, number)?;
    let hash = B256::from(frame.load(THINGS_ADDRESS, slot)?);
    if hash.is_zero() || Counts::load(frame, trigger)?.failed == 0 {
        return Ok(None);
    }
    let packed: PackedFiring = mail::decode(&mut &frame.content(hash)?[..])?;
    Ok(Some(packed.unpack(trigger.config.thing)))
}

/// Removes a failed firing, which must exist.
pub(super) fn remove(frame: &mut Frame<'_>, trigger: &Trigger, number: u64) -> Result<()> {
    let slot = slot_of(frame, trigger, number)?;
    frame.store(THINGS_ADDRESS, slot, U256::ZERO)?;
    let counts = Counts::load(frame, trigger)?;
    Counts { failed: counts.failed.saturating_sub(1), ..counts }.store(frame, trigger)
}
