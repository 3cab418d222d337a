//! Facts: how readings yield them, how parties endorse them, and the firings that they cause once they are established.
use super::{
    PrivateTrigger,
    agreement::Agreement,
    marks::{Direction, MarkKey, MarkSet},
};
use crate::{
    Frame, PrecompileError,
    error::{check_limit, not_authorized},
    things::{
        IThings::{Firing, FiringKind, TriggerKind},
        Result, custom,
        geodesy::Position,
        private::{calling_member, rule},
        triggers::{
            definition,
            kinds::{Area, Bitmap, Period, Reading, Side},
            step::{bitmap_slot, state_slot},
            to_ms,
        },
    },
};
use alloy_primitives::U256;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{
    IPrecompile::Limit,
    IPrivateStreams::{self as abi, FactFault},
    private::{Mark, SlotWord, layout::pack},
};
use pervade_semantics::Observation;

const ENDORSEMENTS: u64 = 10;
/// The key of a mark or the index of a word of slots, and the member that endorses it.
const ENDORSEMENT_BITS: [usize; 2] = [64, 32];

/// Something that a reading or a commitment shows about a device.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fact {
    /// A fact of a `Threshold`, `Geofence` or `Silence` trigger.
    Mark(Mark),
    /// A covered slot of an `Exposure` trigger.
    Slot {
        /// The number of the slot, from 0.
        slot: u64,
        /// Whether the slot is also exposed.
        is_exposed: bool,
    },
}

pub(super) fn invalid(fault: FactFault) -> PrecompileError {
    custom(&abi::InvalidFact { fault })
}

impl PrivateTrigger {
    /// Returns the reading of an observation, if the trigger evaluates it.
    pub(super) fn reading(&self, observation: &Observation) -> Option<Reading> {
        let reading = Reading::from(observation);
        let matches = reading.subject == self.subject() && self.includes(reading.time_ms);
        (matches && definition::matches(&self.config, &reading)).then_some(reading)
    }

    /// Returns the fact that a [`Self::reading`] shows. A reading within the hysteresis yields no mark.
    pub(super) fn fact(&self, reading: &Reading) -> Option<Fact> {
        let config = &self.config;
        let side = match config.kind {
            TriggerKind::Geofence => Area::of(config)?.side_of(config, Position::unpack(reading.value)?),
            _ => Side::of_value(config, reading),
        };
        let beyond = side == Side::Beyond;
        match config.kind {
            TriggerKind::Exposure => {
                Some(Fact::Slot { slot: Period(config).slot_of(reading.time_ms), is_exposed: beyond })
            }
            _ => (side != Side::Margin).then_some(Fact::Mark(Mark { timeMs: reading.time_ms, beyond })),
        }
    }

    /// Returns the party other than `member`, or `None` if `member` is not a party. One member can be both parties.
    pub(super) fn other_party(&self, member: u32) -> Option<u32> {
        let (owner, counterparty) = (self.owner_member, self.terms.counterparty);
        (member == owner).then_some(counterparty).or((member == counterparty).then_some(owner))
    }
}

impl Agreement {
    /// Returns a firing about the device, which carries no reading.
    fn firing(&self, frame: &Frame<'_>, kind: FiringKind, value: u64, time_ms: u64) -> Firing {
        let (thing, subject) = (self.trigger.terms.device, self.trigger.subject());
        Firing { thing, subject, timeMs: time_ms, ..self.record.notice(frame, kind, value) }
    }

    pub(super) fn establish(&mut self, frame: &mut Frame<'_>, fact: &Fact) -> Result<()> {
        match *fact {
            Fact::Mark(Mark { timeMs, beyond }) => self.establish_mark(frame, MarkKey::new(timeMs, beyond)),
            Fact::Slot { slot, is_exposed } => {
                let mut bitmap = Bitmap(U256::ZERO);
                bitmap.mark(slot, is_exposed);
                self.establish_slots(frame, Bitmap::index_of(slot), bitmap.0)
            }
        }
    }

    /// Adds a mark, and fires for each change of side that this adds. Before its first mark, a device is back.
    ///
    /// A mark at the end adds one change if it differs from the previous mark. A mark between two others adds two
    /// changes if it differs from both: one at its own time, and one at the time of the next mark.
    pub(super) fn establish_mark(&mut self, frame: &mut Frame<'_>, mark: MarkKey) -> Result<()> {
        let marks = MarkSet::of(&self.record);
        if !marks.insert(frame, mark)?
            || marks.neighbor(frame, mark, Direction::Earlier)?.is_some_and(MarkKey::is_beyond) == mark.is_beyond()
        {
            return Ok(());
        }
        let next = marks.neighbor(frame, mark, Direction::Later)?;
        if next.is_some_and(|next| next.is_beyond() == mark.is_beyond()) {
            return Ok(());
        }
        for change in [mark].into_iter().chain(next) {
            self.trigger.changes = self.trigger.changes.saturating_add(1);
            let kind = match change.is_beyond() {
                true => FiringKind::Triggered,
                false if self.trigger.config.kind == TriggerKind::Threshold => continue,
                false => FiringKind::Cleared,
            };
            let firing = Firing { late: next.is_some(), ..self.firing(frame, kind, 0, change.time_ms()) };
            self.record.fire(frame, &firing)?;
        }
        Ok(())
    }

    /// Returns the slot of the number of exposed slots, which the established words follow.
    pub(super) fn exposure_slot(&self, frame: &mut Frame<'_>) -> Result<U256> {
        state_slot(frame, &self.record, self.trigger.terms.device, self.trigger.subject())
    }

    /// Adds bits to a word of slots, and fires if the exposure reaches the trigger's duration.
    fn establish_slots(&mut self, frame: &mut Frame<'_>, index: u64, bits: U256) -> Result<()> {
        let state = self.exposure_slot(frame)?;
        let known = frame.load(THINGS_ADDRESS, bitmap_slot(state, index))?;
        frame.store(THINGS_ADDRESS, bitmap_slot(state, index), known | bits)?;
        let (added, config) = (Bitmap(bits & !known), &self.trigger.config);
        if added.exposed() == 0 || config.duration == 0 {
            return Ok(());
        }
        let before: u64 = frame.load(THINGS_ADDRESS, state)?.saturating_to();
        frame.store(THINGS_ADDRESS, state, U256::from(before.saturating_add(added.exposed())))?;
        let period = Period(config);
        let mut counted = added.exposed_slots(index).zip(before.saturating_add(1)..);
        let Some((slot, exposed)) = counted.find(|(_, exposed)| period.reaches_duration(*exposed)) else {
            return Ok(());
        };
        let time_ms = to_ms(config.startTime.saturating_add(period.seconds(slot)));
        let firing = self.firing(frame, FiringKind::Triggered, period.seconds(exposed), time_ms);
        self.record.fire(frame, &firing)
    }

    /// Returns the slot and the bits of what a member has endorsed: 1 for a mark, or the bits of a word of slots.
    pub(super) fn endorsement(&self, frame: &mut Frame<'_>, member: u32, item: u64) -> Result<(U256, U256)> {
        let slot = frame.mapping_of(self.record.slot(ENDORSEMENTS), pack(ENDORSEMENT_BITS, [item, member.into()]))?;
        Ok((slot, frame.load(THINGS_ADDRESS, slot)?))
    }

    /// Returns those of a party's `bits` that the other party has endorsed too, and records the rest.
    fn state(&self, frame: &mut Frame<'_>, [member, other]: [u32; 2], item: u64, bits: U256) -> Result<U256> {
        let agreed = if member == other { bits } else { bits & self.endorsement(frame, other, item)?.1 };
        if agreed != bits {
            let (slot, own) = self.endorsement(frame, member, item)?;
            frame.store(THINGS_ADDRESS, slot, own | bits)?;
        }
        Ok(agreed)
    }

    fn check_slots(&self, word: &SlotWord) -> Result<()> {
        let (bitmap, slots) = (Bitmap(word.bits), Period(&self.trigger.config).slots_in(0..u64::MAX));
        if bitmap.within(word.index.into(), &slots).0 != word.bits {
            return Err(invalid(FactFault::OutsidePeriod));
        }
        if bitmap.is_consistent() { Ok(()) } else { Err(invalid(FactFault::ExposedNotCovered)) }
    }
}

pub(in crate::things) fn endorse(frame: &mut Frame<'_>, call: abi::endorseCall) -> Result<abi::endorseReturn> {
    let items = call.marks.len().saturating_add(call.slots.len());
    check_limit(Limit::BatchItems, items, rule(frame.rules().limits.private_items_max)?)?;
    let (mut agreement, member) = (Agreement::open(frame, call.triggerId)?, calling_member(frame)?);
    let other = agreement.trigger.other_party(member).ok_or_else(|| not_authorized(frame.call().caller))?;
    let is_exposure = agreement.trigger.config.kind == TriggerKind::Exposure;
    if (is_exposure && !call.marks.is_empty()) || (!is_exposure && !call.slots.is_empty()) {
        return Err(invalid(FactFault::WrongKind));
    }
    frame.emit(THINGS_ADDRESS, &abi::Endorsed { triggerId: call.triggerId, member })?;
    for mark in call.marks {
        if !agreement.trigger.includes(mark.timeMs) {
            return Err(invalid(FactFault::OutsidePeriod));
        }
        let key = MarkKey::new(mark.timeMs, mark.beyond);
        if !agreement.state(frame, [member, other], key.0, U256::ONE)?.is_zero() {
            agreement.establish_mark(frame, key)?;
        }
    }
    for word in call.slots {
        agreement.check_slots(&word)?;
        let agreed = agreement.state(frame, [member, other], word.index.into(), word.bits)?;
        if !agreed.is_zero() {
            agreement.establish_slots(frame, word.index.into(), agreed)?;
        }
    }
    agreement.save(frame)?;
    Ok(abi::endorseReturn {})
}
