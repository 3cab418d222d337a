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
        Result, TrustLevel, custom,
        geodesy::Position,
        private::calling_member,
        triggers::{
            definition,
            kinds::{Area, Period, Reading, Side},
            step, to_ms,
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
use pervade_readings::Readings;

const ENDORSEMENTS: u64 = 10;
/// The key of a mark, and the member that endorses it.
const ENDORSEMENT_BITS: [usize; 2] = [64, 32];

pub(super) fn invalid(fault: FactFault) -> PrecompileError {
    custom(&abi::InvalidFact { fault })
}

impl PrivateTrigger {
    /// Returns whether a valid message has the trust level that the trigger requires.
    pub(super) fn trusts(&self, message: &Readings) -> bool {
        self.config.minTrustLevel != TrustLevel::Device || (message.signed.is_some() && !message.uses_arrival)
    }

    /// Returns the readings of a message that the trigger evaluates.
    pub(super) fn readings(&self, message: &Readings) -> Vec<Reading> {
        let mut readings = if definition::matches_messages(&self.config) {
            vec![Reading::of_message(self.terms.device, message.time_ms)]
        } else {
            message.observations.iter().map(Reading::from).collect()
        };
        readings.retain(|reading| {
            reading.subject == self.subject()
                && self.includes(reading.time_ms)
                && definition::matches(&self.config, reading)
        });
        readings
    }

    /// Returns the mark that one of the [`Self::readings`] shows. A reading within the hysteresis yields no mark.
    pub(super) fn mark(&self, reading: &Reading) -> Option<MarkKey> {
        let config = &self.config;
        let side = match config.kind {
            TriggerKind::Published => Side::Beyond,
            TriggerKind::Geofence => Area::of(config)?.side_of(config, Position::unpack(reading.value)?),
            _ => Side::of_value(config, reading),
        };
        if config.kind == TriggerKind::Exposure {
            // The readings of a slot share their marks, which therefore reveal no more than the slot.
            let offset = Period(config).seconds(Period(config).slot_of(reading.time_ms));
            return Some(MarkKey::new(to_ms(config.startTime.saturating_add(offset)), side == Side::Beyond));
        }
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

    /// Adds a mark, and queues the firings that it causes if it is new.
    pub(super) fn establish_mark(&mut self, frame: &mut Frame<'_>, mark: MarkKey) -> Result<()> {
        if !MarkSet::of(&self.record).insert(frame, mark)? {
            return Ok(());
        }
        let firing = match self.trigger.config.kind {
            TriggerKind::Published => {
                mark.is_beyond().then(|| self.firing(frame, FiringKind::Triggered, mark.time_ms()))
            }
            TriggerKind::Exposure => {
                let reading = Reading::of_message(self.trigger.subject(), mark.time_ms());
                step::expose(frame, &self.record, self.trigger.terms.device, &reading, mark.is_beyond())?
            }
            _ => return self.change_side(frame, mark),
        };
        firing.map_or(Ok(()), |firing| self.record.fire(frame, &firing))
    }

    /// Fires for each change of side that a new mark adds. Before its first mark, a device is back.
    ///
    /// A mark at the end adds one change if it differs from the previous mark. A mark between two others adds two
    /// changes if it differs from both: one at its own time, and one at the time of the next mark.
    fn change_side(&mut self, frame: &mut Frame<'_>, mark: MarkKey) -> Result<()> {
        let marks = MarkSet::of(&self.record);
        if marks.neighbor(frame, mark, Direction::Earlier)?.is_some_and(MarkKey::is_beyond) == mark.is_beyond() {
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
                false if matches!(self.trigger.config.kind, TriggerKind::Threshold | TriggerKind::Sustained) => {
                    continue;
                }
                false => FiringKind::Cleared,
            };
            let firing = Firing { late: next.is_some(), ..self.firing(frame, kind, change.time_ms()) };
            self.record.fire(frame, &firing)?;
        }
        Ok(())
    }
}

pub(in crate::things) fn endorse(frame: &mut Frame<'_>, call: abi::endorseCall) -> Result<abi::endorseReturn> {
    check_limit(Limit::BatchItems, call.marks.len(), frame.rules().limits.private_items_max)?;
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
