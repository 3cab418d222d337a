//! Challenges of batches that a reader has not received, and the disputes that they become.
//!
//! Each trigger has its own response time. The owner can create triggers in any counterparty's name, so a trigger with
//! a long response time must not delay the notices of the others.
use super::{Hold, Key, Row, StreamRecord, Table, abi, calling_member, check_passed, rule};
use crate::{
    Frame,
    error::check_limit,
    things::{Result, custom, triggers::private::report_dispute},
};
use alloy_primitives::{B256, U256};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{
    IPrecompile::Limit,
    private::{
        BatchHeader,
        layout::{narrow, pack, unpack},
    },
};

const CHALLENGES: u64 = 11;
const OPEN_CHALLENGES: u64 = 13;
const DISPUTES: u64 = 14;
const KEY_BITS: [usize; 2] = [32, 64];
const CHALLENGE_BITS: [usize; 4] = [32, 64, 64, 64];

/// A member's statement that it has not received a valid copy of a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Challenge {
    /// The ID of the member.
    pub member: u32,
    /// The number of the batch.
    pub batch: u64,
    /// The block time of the challenge.
    pub challenged_at: u64,
    /// The block time after which `declareDispute` succeeds.
    pub deadline: u64,
}

fn key_of(member: u32, batch: u64) -> Key {
    (pack(KEY_BITS, [member.into(), batch]), B256::ZERO)
}

impl Row for Challenge {
    fn key(&self) -> Key {
        key_of(self.member, self.batch)
    }

    fn words(&self) -> [U256; 2] {
        [pack(CHALLENGE_BITS, [self.member.into(), self.batch, self.challenged_at, self.deadline]), U256::ZERO]
    }

    fn from_words([fields, _]: [U256; 2]) -> Self {
        let [member, batch, challenged_at, deadline] = unpack(CHALLENGE_BITS, fields);
        Self { member: narrow(member), batch, challenged_at, deadline }
    }
}

impl StreamRecord {
    fn challenge_table(&self) -> Table<Challenge> {
        Table::at(self.slot(CHALLENGES))
    }

    fn dispute_slot(&self, frame: &mut Frame<'_>, member: u32, batch: u64) -> Result<U256> {
        frame.mapping_of(self.slot(DISPUTES), key_of(member, batch).0)
    }

    /// Adds `change` to the number of a member's open challenges, and returns the new number.
    fn count_challenges(&self, frame: &mut Frame<'_>, member: u32, change: isize) -> Result<usize> {
        let slot = frame.mapping_of(self.slot(OPEN_CHALLENGES), U256::from(member))?;
        let count = frame.load(THINGS_ADDRESS, slot)?.saturating_to::<usize>().saturating_add_signed(change);
        frame.store(THINGS_ADDRESS, slot, U256::from(count))?;
        Ok(count)
    }

    fn close_challenge(&self, frame: &mut Frame<'_>, member: u32, batch: u64) -> Result<()> {
        if !self.challenge_table().remove(frame, key_of(member, batch))? {
            return Err(custom(&abi::NotOpen { member }));
        }
        self.count_challenges(frame, member, -1).map(drop)
    }

    /// Returns the triggers that a member's dispute over a batch has yet to reach, shortest response time first.
    fn concerned(&self, frame: &mut Frame<'_>, member: u32, batch: &BatchHeader) -> Result<Vec<Hold>> {
        let mut holds = self.holds(frame)?;
        holds.retain(|hold| {
            hold.counterparty == member && !hold.is_disputed && batch.overlaps(hold.start_time, hold.expiry)
        });
        holds.sort_unstable_by_key(|hold| (hold.response_seconds, hold.trigger));
        Ok(holds)
    }
}

pub(super) fn challenge(frame: &mut Frame<'_>, call: abi::challengeCall) -> Result<abi::challengeReturn> {
    let (stream, member) = (StreamRecord::load(frame, call.stream)?, calling_member(frame)?);
    let (header, table) = (stream.batch(frame, call.batch)?, stream.challenge_table());
    if !stream.may_read(frame, member, call.device, &header)? {
        return Err(custom(&abi::NotReader { member }));
    }
    if table.get(frame, key_of(member, call.batch))?.is_some() {
        return Err(custom(&abi::AlreadyRaised { member }));
    }
    let (limits, now) = (&frame.rules().limits, frame.call().block_timestamp);
    check_limit(Limit::Challenges, stream.count_challenges(frame, member, 1)?, rule(limits.private_challenges_max)?)?;
    let seconds = match stream.concerned(frame, member, &header)?.first() {
        Some(hold) => hold.response_seconds,
        None => rule(limits.response_seconds_default)?,
    };
    let (batch, deadline) = (call.batch, now.saturating_add(seconds.into()));
    table.put(frame, &Challenge { member, batch, challenged_at: now, deadline })?;
    stream.revise(frame)?;
    frame.emit(THINGS_ADDRESS, &abi::Challenged { stream: stream.name, member, batch, deadline })?;
    Ok(abi::challengeReturn {})
}

pub(super) fn withdraw(
    frame: &mut Frame<'_>,
    call: abi::withdrawChallengeCall,
) -> Result<abi::withdrawChallengeReturn> {
    let (stream, member) = (StreamRecord::load(frame, call.stream)?, calling_member(frame)?);
    stream.close_challenge(frame, member, call.batch)?;
    stream.revise(frame)?;
    frame.emit(THINGS_ADDRESS, &abi::ChallengeWithdrawn { stream: stream.name, member, batch: call.batch })?;
    Ok(abi::withdrawChallengeReturn {})
}

pub(super) fn declare_dispute(frame: &mut Frame<'_>, call: abi::declareDisputeCall) -> Result<bool> {
    let (stream, member, batch) = (StreamRecord::load(frame, call.stream)?, call.member, call.batch);
    let found = stream.challenge_table().get(frame, key_of(member, batch))?;
    let challenge = found.ok_or_else(|| custom(&abi::NotOpen { member }))?;
    check_passed(frame, challenge.deadline)?;
    let slot = stream.dispute_slot(frame, member, batch)?;
    if frame.load(THINGS_ADDRESS, slot)?.is_zero() {
        frame.store(THINGS_ADDRESS, slot, U256::ONE)?;
        frame.emit(THINGS_ADDRESS, &abi::DisputeDeclared { stream: stream.name, member, batch })?;
    }
    let (header, now) = (stream.batch(frame, batch)?, frame.call().block_timestamp);
    let deadline_of = |hold: &Hold| challenge.challenged_at.saturating_add(hold.response_seconds.into());
    let mut holds = stream.concerned(frame, member, &header)?.into_iter().peekable();
    for _ in 0..rule(frame.rules().limits.dispute_notices_max)? {
        let Some(hold) = holds.next_if(|hold| deadline_of(hold) < now) else { break };
        stream.hold_table().put(frame, &Hold { is_disputed: true, ..hold })?;
        report_dispute(frame, hold.trigger, batch)?;
    }
    let next = holds.next();
    match &next {
        Some(hold) => stream.challenge_table().put(frame, &Challenge { deadline: deadline_of(hold), ..challenge })?,
        None => stream.close_challenge(frame, member, batch)?,
    }
    stream.revise(frame)?;
    Ok(next.is_none())
}

/// Returns the open challenges of a stream.
///
/// # Errors
/// Returns an error if the stream does not exist or the state cannot be read.
pub fn challenges(frame: &mut Frame<'_>, stream: B256) -> Result<Vec<Challenge>> {
    StreamRecord::load(frame, stream)?.challenge_table().rows(frame)
}

/// Returns whether a member's challenge of a batch has ever become a dispute.
///
/// # Errors
/// Returns an error if the stream does not exist or the state cannot be read.
pub fn is_disputed(frame: &mut Frame<'_>, stream: B256, member: u32, batch: u64) -> Result<bool> {
    let slot = StreamRecord::load(frame, stream)?.dispute_slot(frame, member, batch)?;
    Ok(!frame.load(THINGS_ADDRESS, slot)?.is_zero())
}
