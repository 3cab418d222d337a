//! [`Hold`]: what an open trigger demands of its stream.
//!
//! A hold repeats the terms of its trigger in two words, so that one transaction can check all holds of a stream.
use super::{Key, Row, StreamRecord, Table, abi};
use crate::{
    Frame, PrecompileError,
    error::check_limit,
    things::{Result, custom},
};
use alloy_primitives::{B256, U256};
use pervade_contracts::{
    IPrecompile::Limit,
    private::{
        day_of,
        layout::{narrow, pack, unpack},
    },
};

const HOLDS: u64 = 9;
const HOLD_BITS: [usize; 4] = [64, 32, 40, 40];

/// A claim on a device's batches from `start_time` up to `expiry`.
#[derive(Debug, Clone, Copy)]
pub(in crate::things) struct Hold {
    pub(in crate::things) trigger: U256,
    pub(in crate::things) device: B256,
    pub(in crate::things) counterparty: u32,
    pub(in crate::things) start_time: u64,
    pub(in crate::things) expiry: u64,
}

impl Row for Hold {
    fn key(&self) -> Key {
        (self.trigger, B256::ZERO)
    }

    fn words(&self) -> [U256; 2] {
        let fields = [self.trigger.saturating_to(), self.counterparty.into(), self.start_time, self.expiry];
        [pack(HOLD_BITS, fields), self.device.into()]
    }

    fn from_words([fields, device]: [U256; 2]) -> Self {
        let [id, member, start_time, expiry] = unpack(HOLD_BITS, fields);
        Self { trigger: U256::from(id), device: device.into(), counterparty: narrow(member), start_time, expiry }
    }
}

impl Hold {
    /// Returns whether the held device is `device`, or either stands for the whole stream.
    pub(super) fn is_on(&self, device: B256) -> bool {
        device.is_zero() || self.device.is_zero() || device == self.device
    }

    /// Returns whether the trigger can count a batch from one of these days.
    pub(super) fn covers_days(&self, first_day: u32, last_day: u32) -> bool {
        day_of(self.start_time) <= last_day && first_day <= day_of(self.expiry.saturating_sub(1))
    }

    /// Returns the revert for a change that this hold forbids.
    pub(super) fn error(&self) -> PrecompileError {
        custom(&abi::Held { triggerId: self.trigger, expiry: self.expiry })
    }
}

impl StreamRecord {
    fn hold_table(&self) -> Table<Hold> {
        Table::at(self.slot(HOLDS))
    }

    /// Returns the holds in force. That of an expired trigger stays in the table until the trigger's timer is checked.
    pub(in crate::things) fn holds(&self, frame: &mut Frame<'_>) -> Result<Vec<Hold>> {
        let (mut holds, now) = (self.hold_table().rows(frame)?, frame.call().block_timestamp);
        holds.retain(|hold| now < hold.expiry);
        Ok(holds)
    }

    pub(in crate::things) fn put_hold(&self, frame: &mut Frame<'_>, hold: &Hold) -> Result<()> {
        let table = self.hold_table();
        table.put(frame, hold)?;
        check_limit(Limit::PrivateTriggers, table.count(frame)?, frame.rules().limits.private_triggers_max)?;
        self.revise(frame)
    }

    /// Removes a hold, if it exists.
    pub(in crate::things) fn release_hold(&self, frame: &mut Frame<'_>, trigger: U256) -> Result<()> {
        if self.hold_table().remove(frame, (trigger, B256::ZERO))? { self.revise(frame) } else { Ok(()) }
    }

    /// Reverts if a hold forbids retiring the stream.
    pub(in crate::things) fn check_not_held(&self, frame: &mut Frame<'_>) -> Result<()> {
        if self.first_held_day(frame)?.is_some() {
            return Err(self.under_agreement());
        }
        self.holds(frame)?.first().map_or(Ok(()), |hold| Err(hold.error()))
    }
}
