//! Claims of silence, which no reading can prove.
//!
//! Each member has its own claim, because the owner's member is a reader too and could otherwise block all claims.
use super::{PrivateTrigger, agreement::Agreement, facts::invalid, marks::MarkKey};
use crate::{
    Frame,
    things::{
        IThings::TriggerKind,
        Result, custom,
        private::{Key, Row, Table, calling_member, check_passed},
        triggers::to_ms,
        uptime::{Clock, after_pause},
    },
};
use alloy_primitives::{B256, U256};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{
    IPrivateStreams::{self as abi, FactFault},
    private::layout::{narrow, pack, unpack},
};
use std::ops::RangeInclusive;

const CLAIMS: u64 = 11;
const CLAIM_BITS: [usize; 3] = [32, 64, 64];

/// A member's claim that no message of a device was committed in a trigger's duration up to and including `time`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Claim {
    /// The ID of the member.
    pub member: u32,
    /// The end of the silence in Unix seconds.
    pub time: u64,
    /// The block time after which `concludeSilence` succeeds. It is stored as an uptime, so a halt postpones it.
    pub deadline: u64,
}

fn key_of(member: u32) -> Key {
    (U256::from(member), B256::ZERO)
}

impl Row for Claim {
    fn key(&self) -> Key {
        key_of(self.member)
    }

    fn words(&self) -> [U256; 2] {
        [pack(CLAIM_BITS, [self.member.into(), self.time, self.deadline]), U256::ZERO]
    }

    fn from_words([fields, _]: [U256; 2]) -> Self {
        let [member, time, deadline] = unpack(CLAIM_BITS, fields);
        Self { member: narrow(member), time, deadline }
    }
}

impl Claim {
    /// Returns the block times at which a message refutes the claim.
    pub(super) const fn window(&self, trigger: &PrivateTrigger) -> RangeInclusive<u64> {
        self.time.saturating_add(1).saturating_sub(trigger.config.duration)..=self.time
    }
}

impl Agreement {
    fn open_silence(frame: &mut Frame<'_>, id: U256) -> Result<Self> {
        let agreement = Self::open(frame, id)?;
        let is_silence = agreement.trigger.config.kind == TriggerKind::Silence;
        if is_silence { Ok(agreement) } else { Err(invalid(FactFault::WrongKind)) }
    }

    fn claim_table(&self) -> Table<Claim> {
        Table::at(self.record.slot(CLAIMS))
    }
}

pub(in crate::things) fn claim(frame: &mut Frame<'_>, call: abi::claimSilenceCall) -> Result<abi::claimSilenceReturn> {
    let (agreement, member) = (Agreement::open_silence(frame, call.triggerId)?, calling_member(frame)?);
    let (trigger, time, now) = (&agreement.trigger, call.time, frame.call().block_timestamp);
    agreement.stream(frame)?.check_reader(frame, member, trigger.terms.device, trigger.access())?;
    if !trigger.period().contains(&time) {
        return Err(invalid(FactFault::OutsidePeriod));
    }
    // Another block can have the time `now`, and could still commit a message. After a halt, so could a backlog.
    if time >= now
        || time < trigger.config.startTime.saturating_add(trigger.config.duration)
        || after_pause(frame, time)? != time
    {
        return Err(invalid(FactFault::SilenceNotOver));
    }
    let deadline = now.saturating_add(trigger.terms.responseSeconds.into());
    if deadline.saturating_add(1) >= trigger.terms.expiry {
        return Err(invalid(FactFault::ClaimTooLate));
    }
    let table = agreement.claim_table();
    if table.get(frame, key_of(member))?.is_some() {
        return Err(custom(&abi::AlreadyRaised { member }));
    }
    let uptime = deadline.saturating_sub(Clock::load(frame)?.lag());
    table.put(frame, &Claim { member, time, deadline: uptime })?;
    frame.emit(THINGS_ADDRESS, &abi::SilenceClaimed { triggerId: trigger.id, member, time, deadline })?;
    Ok(abi::claimSilenceReturn {})
}

pub(in crate::things) fn refute(
    frame: &mut Frame<'_>,
    call: abi::refuteSilenceCall,
) -> Result<abi::refuteSilenceReturn> {
    let mut agreement = Agreement::open_silence(frame, call.triggerId)?;
    let time = agreement.committed(frame, call.batch, &call.proof)?.0.blockTime;
    if !agreement.trigger.period().contains(&time) {
        return Err(invalid(FactFault::OutsidePeriod));
    }
    let table = agreement.claim_table();
    for claim in table.rows(frame)? {
        if claim.window(&agreement.trigger).contains(&time) {
            table.remove(frame, claim.key())?;
            let event = abi::SilenceRefuted { triggerId: call.triggerId, member: claim.member, batch: call.batch };
            frame.emit(THINGS_ADDRESS, &event)?;
        }
    }
    agreement.establish_mark(frame, MarkKey::new(to_ms(time), false))?;
    agreement.save(frame)?;
    Ok(abi::refuteSilenceReturn {})
}

pub(in crate::things) fn conclude(
    frame: &mut Frame<'_>,
    call: abi::concludeSilenceCall,
) -> Result<abi::concludeSilenceReturn> {
    let (mut agreement, member) = (Agreement::open_silence(frame, call.triggerId)?, call.member);
    let table = agreement.claim_table();
    let claim = table.get(frame, key_of(member))?.ok_or_else(|| custom(&abi::NotOpen { member }))?;
    check_passed(frame, claim.deadline)?;
    table.remove(frame, claim.key())?;
    frame.emit(THINGS_ADDRESS, &abi::SilenceConcluded { triggerId: call.triggerId, member, time: claim.time })?;
    agreement.establish_mark(frame, MarkKey::new(to_ms(claim.time), true))?;
    agreement.save(frame)?;
    Ok(abi::concludeSilenceReturn {})
}

/// Returns the open claims of a private trigger.
///
/// # Errors
/// Returns an error if the trigger does not exist or the state cannot be read.
pub fn claims(frame: &mut Frame<'_>, trigger: U256) -> Result<Vec<Claim>> {
    let (rows, lag) = (Agreement::load(frame, trigger)?.claim_table().rows(frame)?, Clock::load(frame)?.lag());
    Ok(rows.into_iter().map(|row| Claim { deadline: row.deadline.saturating_add(lag), ..row }).collect())
}
