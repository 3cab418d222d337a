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
            kinds::{Area, Reading, Side},
        },
    },
};
use alloy_primitives::U256;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{
    IPrecompile::Limit,
    IPrivateStreams::{self as abi, FactFault},
    private::layout::pack,
};
use pervade_semantics::Observation;

const ENDORSEMENTS: u64 = 10;
/// The key of a mark, and the member that endorses it.
const ENDORSEMENT_BITS: [usize; 2] = [64, 32];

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

    /// Returns the mark that a [`Self::reading`] shows. A reading within the hysteresis yields no mark.
    pub(super) fn mark(&self, reading: &Reading) -> Option<MarkKey> {
        let config = &self.config;
        let side = match config.kind {
            TriggerKind::Geofence => Area::of(config)?.side_of(config, Position::unpack(reading.value)?),
            _ => Side::of_value(config, reading),
        };
        (side != Side::Margin).then(|| MarkKey::new(reading.time_ms, side == Side::Beyond))
    }

    /// Returns the party other than `member`, or `None` if `member` is not a party. One member can be both parties.
    pub(super) fn other_party(&self, member: u32) -> Option<u32> {
        let (owner, counterparty) = (self.owner_member, self.terms.counterparty);
        (member == owner).then_some(counterparty).or((member == counterparty).then_some(owner))
    }
}

impl Agreement {
    /// Returns a firing about the device, which carries no reading.
    fn firing(&self, frame: &Frame<'_>, kind: FiringKind, time_ms: u64) -> Firing {
        let (thing, subject) = (self.trigger.terms.device, self.trigger.subject());
        Firing { thing, subject, timeMs: time_ms, ..self.record.notice(frame, kind, 0) }
    }

    /// Returns the slot of a member's endorsement of a mark.
    fn endorsement_slot(&self, frame: &mut Frame<'_>, member: u32, mark: MarkKey) -> Result<U256> {
        frame.mapping_of(self.record.slot(ENDORSEMENTS), pack(ENDORSEMENT_BITS, [mark.0, member.into()]))
    }

    /// Returns whether a member was the first to endorse a mark.
    pub(super) fn has_endorsed(&self, frame: &mut Frame<'_>, member: u32, mark: MarkKey) -> Result<bool> {
        let slot = self.endorsement_slot(frame, member, mark)?;
        Ok(!frame.load(THINGS_ADDRESS, slot)?.is_zero())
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
            let firing = Firing { late: next.is_some(), ..self.firing(frame, kind, change.time_ms()) };
            self.record.fire(frame, &firing)?;
        }
        Ok(())
    }
}

pub(in crate::things) fn endorse(frame: &mut Frame<'_>, call: abi::endorseCall) -> Result<abi::endorseReturn> {
    check_limit(Limit::BatchItems, call.marks.len(), rule(frame.rules().limits.private_items_max)?)?;
    let (mut agreement, member) = (Agreement::open(frame, call.triggerId)?, calling_member(frame)?);
    let other = agreement.trigger.other_party(member).ok_or_else(|| not_authorized(frame.call().caller))?;
    frame.emit(THINGS_ADDRESS, &abi::Endorsed { triggerId: call.triggerId, member })?;
    for mark in call.marks {
        if !agreement.trigger.includes(mark.timeMs) {
            return Err(invalid(FactFault::OutsidePeriod));
        }
        let key = MarkKey::new(mark.timeMs, mark.beyond);
        if member == other || agreement.has_endorsed(frame, other, key)? {
            agreement.establish_mark(frame, key)?;
        } else {
            let slot = agreement.endorsement_slot(frame, member, key)?;
            frame.store(THINGS_ADDRESS, slot, U256::ONE)?;
        }
    }
    agreement.save(frame)?;
    Ok(abi::endorseReturn {})
}
