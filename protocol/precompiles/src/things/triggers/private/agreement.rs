//! The terms and the life cycle of a private trigger.
use crate::{
    Frame,
    error::limit_exceeded,
    governance,
    slots::word,
    things::{
        IThings::{self, FiringKind, TriggerKind, TriggerStatus},
        Result, TrustLevel, custom,
        observations::load_decoder,
        private::{Hold, StreamRecord},
        triggers::{functions, record::Trigger, timers, to_ms},
    },
};
use alloy_primitives::{Address, B256, U256};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{
    IPrecompile::Limit,
    IPrivateStreams::{self as abi, TermsFault},
    private::{
        BatchHeader, Terms,
        layout::{narrow, pack, unpack},
    },
};
use std::ops::Range;

const TERMS: u64 = 7;
const DEVICE: u64 = 8;
const TERMS_BITS: [usize; 6] = [32, 40, 32, 32, 40, 40];

/// A private trigger.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PrivateTrigger {
    /// The ID, which is unique among all triggers.
    pub id: U256,
    /// The contract that created the trigger.
    pub owner: Address,
    /// The configuration. Its `thing` is the stream.
    pub config: IThings::Trigger,
    /// The terms. Their device is never zero.
    pub terms: Terms,
    /// The member of the stream's owner.
    pub owner_member: u32,
    /// The block time of the approval, or zero.
    pub approved_at: u64,
    /// Whether the trigger is approved, and has neither ended nor expired.
    pub is_open: bool,
    /// The number of changes of side that the established marks show.
    pub changes: u64,
}

impl PrivateTrigger {
    /// Returns whether the trigger counts the messages of a batch.
    pub const fn counts(&self, batch: &BatchHeader) -> bool {
        batch.overlaps(self.config.startTime, self.terms.expiry)
    }

    /// Returns the subject whose readings the trigger evaluates.
    pub fn subject(&self) -> B256 {
        if self.config.subject.is_zero() { self.terms.device } else { self.config.subject }
    }

    /// Returns the Unix seconds in which the counterparty must be a reader.
    pub(super) const fn access(&self) -> Range<u64> {
        self.config.startTime..self.terms.expiry
    }

    /// Returns the Unix seconds that facts may be about.
    pub(super) const fn period(&self) -> Range<u64> {
        self.config.startTime..if self.config.endTime == 0 { self.terms.expiry } else { self.config.endTime }
    }

    /// Returns whether a time in Unix milliseconds lies in the [`Self::period`].
    pub(super) fn includes(&self, time_ms: u64) -> bool {
        let period = self.period();
        (to_ms(period.start)..to_ms(period.end)).contains(&time_ms)
    }
}

/// A private trigger with its record. It is changed in memory, and written back by [`Self::save`].
pub(super) struct Agreement {
    pub(super) record: Trigger,
    pub(super) trigger: PrivateTrigger,
}

impl Agreement {
    pub(super) fn load(frame: &mut Frame<'_>, id: U256) -> Result<Self> {
        let record = Trigger::load(frame, id)?;
        if !record.is_private {
            return Err(custom(&abi::NotPrivateTrigger { triggerId: id }));
        }
        let [counterparty, expiry, response, owner_member, approved_at, changes] =
            unpack(TERMS_BITS, frame.load(THINGS_ADDRESS, record.slot(TERMS))?);
        let device = frame.load(THINGS_ADDRESS, record.slot(DEVICE))?.into();
        let trigger = PrivateTrigger {
            id,
            owner: record.owner,
            config: record.config.clone(),
            terms: Terms { device, counterparty: narrow(counterparty), expiry, responseSeconds: narrow(response) },
            owner_member: narrow(owner_member),
            approved_at,
            is_open: approved_at != 0 && record.status != TriggerStatus::Ended && frame.call().block_timestamp < expiry,
            changes,
        };
        Ok(Self { record, trigger })
    }

    /// Loads a trigger that accepts facts, or reverts. A suspended trigger does, so it misses nothing.
    pub(super) fn open(frame: &mut Frame<'_>, id: U256) -> Result<Self> {
        let agreement = Self::load(frame, id)?;
        agreement.check_not_ended(frame)?;
        if agreement.trigger.is_open { Ok(agreement) } else { Err(custom(&abi::NotApproved { triggerId: id })) }
    }

    fn check_not_ended(&self, frame: &Frame<'_>) -> Result<()> {
        if self.record.status == TriggerStatus::Ended || frame.call().block_timestamp >= self.trigger.terms.expiry {
            return Err(custom(&IThings::TriggerEnded { triggerId: self.trigger.id }));
        }
        Ok(())
    }

    pub(super) fn stream(&self, frame: &mut Frame<'_>) -> Result<StreamRecord> {
        StreamRecord::load(frame, self.trigger.config.thing)
    }

    pub(super) fn save(&mut self, frame: &mut Frame<'_>) -> Result<()> {
        let PrivateTrigger { owner_member, approved_at, changes, .. } = self.trigger;
        let Terms { counterparty, expiry, responseSeconds: response, .. } = self.trigger.terms;
        let fields = [counterparty.into(), expiry, response.into(), owner_member.into(), approved_at, changes];
        frame.store(THINGS_ADDRESS, self.record.slot(TERMS), pack(TERMS_BITS, fields))?;
        self.record.commit(frame)
    }
}

/// Checks what a private trigger must satisfy in addition to the rules for all triggers.
fn check_terms(frame: &mut Frame<'_>, config: &IThings::Trigger, terms: &Terms) -> Result<()> {
    use TriggerKind::{Exposure, Geofence, Published, Silence, Sustained, Threshold};
    let (limits, now) = (&frame.rules().limits, frame.call().block_timestamp);
    let maximum = limits.response_seconds_max;
    if terms.responseSeconds > maximum {
        return Err(limit_exceeded(Limit::ResponseSeconds, maximum));
    }
    governance::check_member(frame, terms.counterparty)?;
    let is_silence = config.kind == Silence;
    let has_mapping = !is_silence
        && load_decoder(frame, config.mappingId)?
            .is_some_and(|decoder| config.property.is_zero() || decoder.model() == config.model);
    let has_filter = [config.mappingId, config.property, config.subject].iter().any(|filter| !filter.is_zero());
    let earliest_expiry = now.max(config.startTime).saturating_add(1).max(config.endTime);
    let faults = [
        (
            TermsFault::UnsupportedKind,
            !matches!(config.kind, Published | Threshold | Sustained | Exposure | Geofence | Silence),
        ),
        (TermsFault::InvalidMapping, !is_silence && !has_mapping),
        (TermsFault::SilenceFilter, is_silence && has_filter),
        (TermsFault::TrustLevelTooHigh, config.minTrustLevel == TrustLevel::Quorum),
        (TermsFault::TrustLevelTooHigh, is_silence && config.minTrustLevel == TrustLevel::Device),
        (TermsFault::InvalidExpiry, !(earliest_expiry..=limits.trigger_seconds_max).contains(&terms.expiry)),
        (TermsFault::MissingResponseTime, terms.responseSeconds == 0),
    ];
    match faults.into_iter().find(|(_, applies)| *applies) {
        Some((fault, _)) => Err(custom(&abi::InvalidTerms { fault })),
        None => Ok(()),
    }
}

pub(in crate::things) fn create(frame: &mut Frame<'_>, call: abi::createPrivateTriggerCall) -> Result<U256> {
    let abi::createPrivateTriggerCall { trigger: mut config, mut terms } = call;
    if config.startTime == 0 {
        config.startTime = frame.call().block_timestamp;
    }
    let id = functions::admit(frame, &config)?;
    let stream = StreamRecord::registered(frame, config.thing)?;
    let settings = stream.settings(frame)?;
    terms.device = match stream.selection(frame, terms.device)? {
        device if !device.is_zero() => device,
        device if settings.is_fleet => return Err(custom(&abi::InvalidDevice { device })),
        _ => stream.name,
    };
    check_terms(frame, &config, &terms)?;
    let mut record = functions::store(frame, id, config.clone(), Vec::new())?;
    record.is_private = true;
    frame.store(THINGS_ADDRESS, record.slot(DEVICE), word(terms.device))?;
    timers::end_at(frame, &record, terms.expiry)?;
    frame.emit(THINGS_ADDRESS, &abi::ApprovalRequested { triggerId: id, stream: stream.name, terms: terms.clone() })?;
    let trigger = PrivateTrigger {
        id,
        owner: record.owner,
        config,
        terms,
        owner_member: settings.member,
        approved_at: 0,
        is_open: false,
        changes: 0,
    };
    Agreement { record, trigger }.save(frame)?;
    Ok(id)
}

pub(in crate::things) fn approve(
    frame: &mut Frame<'_>,
    call: abi::approveTriggerCall,
) -> Result<abi::approveTriggerReturn> {
    let mut agreement = Agreement::load(frame, call.triggerId)?;
    let trigger = &agreement.trigger;
    let stream = StreamRecord::registered(frame, trigger.config.thing)?;
    stream.entry.check_owner(frame)?;
    agreement.check_not_ended(frame)?;
    if trigger.is_open {
        return Err(custom(&abi::AlreadyApproved { triggerId: trigger.id }));
    }
    let Terms { device, counterparty, expiry, .. } = trigger.terms;
    stream.check_reader(frame, counterparty, device, trigger.access())?;
    let (id, start_time) = (trigger.id, trigger.config.startTime);
    let hold = Hold { trigger: id, device, counterparty, start_time, expiry };
    stream.put_hold(frame, &hold)?;
    agreement.trigger.approved_at = frame.call().block_timestamp;
    agreement.record.push_notice(frame, FiringKind::Approved, 0)?;
    frame.emit(THINGS_ADDRESS, &abi::TriggerApproved { triggerId: id, stream: stream.name })?;
    agreement.save(frame)?;
    Ok(abi::approveTriggerReturn {})
}

/// Checks that the caller owns the stream of a private trigger, and has not approved the trigger.
pub(in crate::things::triggers) fn check_owner_may_delete(frame: &mut Frame<'_>, id: U256) -> Result<()> {
    let agreement = Agreement::load(frame, id)?;
    agreement.stream(frame)?.entry.check_owner(frame)?;
    agreement.check_not_ended(frame)?;
    let expiry = agreement.trigger.terms.expiry;
    if agreement.trigger.is_open { Err(custom(&abi::Held { triggerId: id, expiry })) } else { Ok(()) }
}

/// Returns whether the newest established mark of an open trigger shows this device and subject beyond the limit.
pub(in crate::things::triggers) fn is_beyond(
    frame: &mut Frame<'_>,
    id: U256,
    tag: B256,
    subject: B256,
) -> Result<bool> {
    let trigger = trigger(frame, id)?;
    Ok(trigger.is_open && (trigger.terms.device, trigger.subject()) == (tag, subject) && trigger.changes % 2 == 1)
}

pub(in crate::things) fn private_trigger_of(
    frame: &mut Frame<'_>,
    call: abi::privateTriggerOfCall,
) -> Result<abi::privateTriggerOfReturn> {
    let PrivateTrigger { terms, approved_at, changes, .. } = trigger(frame, call.triggerId)?;
    Ok(abi::privateTriggerOfReturn { terms, approvedAt: approved_at, changes })
}

/// Returns a private trigger, whether or not it is open.
///
/// # Errors
/// Returns an error if it does not exist or the state cannot be read.
pub fn trigger(frame: &mut Frame<'_>, id: U256) -> Result<PrivateTrigger> {
    Ok(Agreement::load(frame, id)?.trigger)
}

/// Returns the open triggers of a stream.
///
/// # Errors
/// Returns an error if the stream does not exist or the state cannot be read.
pub fn open_triggers(frame: &mut Frame<'_>, stream: B256) -> Result<Vec<PrivateTrigger>> {
    let holds = StreamRecord::load(frame, stream)?.holds(frame)?;
    holds.iter().map(|hold| trigger(frame, hold.trigger)).collect()
}
