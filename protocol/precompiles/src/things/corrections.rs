//! Records the corrections of readings. Only queries apply them: no other function reads this state.
//!
//! ```text
//! 80  mapping(uint64 id => Correction):
//!       +0 thing, +1 device, +2 property
//!       +3 bits 0-159 author, 160-191 its member or zero, 192 is withdrawn, 193 has a mapping
//!       +4 bits 0-63 first time, 64-127 time after the last, 128-191 its block
//!       +5 string reason
//!       +6 mapping(uint32 member => has accepted)
//!       +7 the mapping that decodes the messages again
//! 81  bits 0-63 number of corrections, 64-127 number of changes
//! 82  mapping(uint64 change => uint64 id)
//! ```
//!
//! The list of changes lets a node follow the corrections without their logs, which it may have pruned.
use super::{
    Result, custom,
    entry::{EntryKind, Thing},
    observations::{latest_ms, load_decoder},
    private::{self, calling_member},
    slot,
};
use crate::{
    Frame, PrecompileError, governance,
    slots::{Field, offset, word},
};
use alloy_primitives::{B256, U256};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{
    IThings::{self, CorrectionFault, CorrectionStep},
    corrections::{CorrectionRecord, InvalidRange, Redecoding},
    limits::CORRECTION_REASON_BYTES_MAX,
};

const CORRECTIONS: U256 = slot(80);
const COUNTERS: U256 = slot(81);
const CHANGES: U256 = slot(82);

const DEVICE: u64 = 1;
const PROPERTY: u64 = 2;
const AUTHORSHIP: u64 = 3;
const TIMES: u64 = 4;
const REASON: u64 = 5;
const ACCEPTED: u64 = 6;
const MAPPING: u64 = 7;

const AUTHOR: Field = Field::new(0, 160);
const MEMBER: Field = Field::new(160, 32);
const IS_WITHDRAWN: Field = Field::new(192, 1);
const HAS_MAPPING: Field = Field::new(193, 1);
const FROM_MS: Field = Field::new(0, 64);
const TO_MS: Field = Field::new(64, 64);
const BLOCK: Field = Field::new(128, 64);
const CORRECTION_COUNT: Field = Field::new(0, 64);
const CHANGE_COUNT: Field = Field::new(64, 64);

fn invalid(fault: CorrectionFault) -> PrecompileError {
    custom(&IThings::InvalidCorrection { fault })
}

pub(super) fn invalidate(frame: &mut Frame<'_>, call: IThings::invalidateReadingsCall) -> Result<u64> {
    make(frame, call, None)
}

pub(super) fn decode_again(frame: &mut Frame<'_>, call: IThings::decodeAgainCall) -> Result<u64> {
    let IThings::decodeAgainCall { thing, device, mappingId, fromTimeMs, toTimeMs, reason } = call;
    let range = IThings::invalidateReadingsCall { thing, device, property: B256::ZERO, fromTimeMs, toTimeMs, reason };
    make(frame, range, Some(mappingId))
}

fn make(frame: &mut Frame<'_>, call: IThings::invalidateReadingsCall, mapping: Option<B256>) -> Result<u64> {
    // A broken sensor is often retired before its readings are corrected. The instances of a retired fleet have no owner.
    let entry = Thing::at(frame, call.thing)?;
    if entry.generation() == 0 || (entry.kind() == EntryKind::Instance && entry.fleet().is_none()) {
        return Err(custom(&IThings::UnknownThing { thing: call.thing }));
    }
    entry.check_owner(frame)?;
    let takes_device = entry.is_private() && private::stream(frame, call.thing)?.isFleet;
    if !call.device.is_zero() && !takes_device {
        return Err(invalid(CorrectionFault::Device));
    }
    if call.fromTimeMs >= call.toTimeMs || call.toTimeMs > latest_ms(frame) {
        return Err(invalid(CorrectionFault::Range));
    }
    // The first owner also answers for a backlog from before the registration.
    if entry.settings().generation() > 1 && call.fromTimeMs / 1_000 < entry.settings().owned_since(frame)? {
        return Err(invalid(CorrectionFault::EarlierOwner));
    }
    if !(1..=CORRECTION_REASON_BYTES_MAX).contains(&call.reason.len()) {
        return Err(invalid(CorrectionFault::Reason));
    }
    if let Some(mapping) = mapping {
        load_decoder(frame, mapping)?.ok_or_else(|| invalid(CorrectionFault::Mapping))?;
    }

    let counters = frame.load(THINGS_ADDRESS, COUNTERS)?;
    let id = CORRECTION_COUNT.get_u64(counters).saturating_add(1);
    frame.store(THINGS_ADDRESS, COUNTERS, CORRECTION_COUNT.set_u64(counters, id))?;

    // An instance is stored like a private device, so that all corrections of a fleet have the same thing.
    let thing = entry.fleet().unwrap_or(call.thing);
    let device = if entry.fleet().is_some() { call.thing } else { call.device };
    let author = frame.call().caller;
    let member = governance::acting_member(frame, author)?.unwrap_or_default();
    let first = frame.mapping_of(CORRECTIONS, U256::from(id))?;
    let authorship = MEMBER.set_u64(AUTHOR.set_address(U256::ZERO, author), member.into());
    let authorship = HAS_MAPPING.set_u64(authorship, mapping.is_some().into());
    let times = TO_MS.set_u64(FROM_MS.set_u64(U256::ZERO, call.fromTimeMs), call.toTimeMs);
    let times = BLOCK.set_u64(times, frame.call().block_number);
    if let Some(mapping) = mapping {
        frame.store(THINGS_ADDRESS, offset(first, MAPPING), word(mapping))?;
    }
    frame.store(THINGS_ADDRESS, first, word(thing))?;
    frame.store(THINGS_ADDRESS, offset(first, DEVICE), word(device))?;
    frame.store(THINGS_ADDRESS, offset(first, PROPERTY), word(call.property))?;
    frame.store(THINGS_ADDRESS, offset(first, AUTHORSHIP), authorship)?;
    frame.store(THINGS_ADDRESS, offset(first, TIMES), times)?;
    frame.store_bytes(THINGS_ADDRESS, offset(first, REASON), call.reason.as_bytes())?;
    announce(frame, id, thing, CorrectionStep::Made)?;
    Ok(id)
}

pub(super) fn accept(
    frame: &mut Frame<'_>,
    IThings::acceptCorrectionCall { id }: IThings::acceptCorrectionCall,
) -> Result<IThings::acceptCorrectionReturn> {
    let thing = in_force(frame, id)?.range.thing;
    let member = calling_member(frame)?;
    let slot = acceptance_slot(frame, id, member)?;
    if frame.load(THINGS_ADDRESS, slot)?.is_zero() {
        frame.store(THINGS_ADDRESS, slot, U256::ONE)?;
        announce(frame, id, thing, CorrectionStep::Accepted)?;
    }
    Ok(IThings::acceptCorrectionReturn {})
}

pub(super) fn withdraw(
    frame: &mut Frame<'_>,
    IThings::withdrawCorrectionCall { id }: IThings::withdrawCorrectionCall,
) -> Result<IThings::withdrawCorrectionReturn> {
    let record = in_force(frame, id)?;
    if record.author != frame.call().caller {
        Thing::at(frame, record.range.thing)?.check_owner(frame)?;
    }
    let slot = offset(frame.mapping_of(CORRECTIONS, U256::from(id))?, AUTHORSHIP);
    let authorship = frame.load(THINGS_ADDRESS, slot)?;
    frame.store(THINGS_ADDRESS, slot, IS_WITHDRAWN.set_u64(authorship, 1))?;
    announce(frame, id, record.range.thing, CorrectionStep::Withdrawn)?;
    Ok(IThings::withdrawCorrectionReturn {})
}

/// Appends a change to the list, and emits its event.
fn announce(frame: &mut Frame<'_>, id: u64, thing: B256, step: CorrectionStep) -> Result<()> {
    let counters = frame.load(THINGS_ADDRESS, COUNTERS)?;
    let change = CHANGE_COUNT.get_u64(counters);
    frame.store(THINGS_ADDRESS, COUNTERS, CHANGE_COUNT.set_u64(counters, change.saturating_add(1)))?;
    let slot = frame.mapping_of(CHANGES, U256::from(change))?;
    frame.store(THINGS_ADDRESS, slot, U256::from(id))?;
    let account = frame.call().caller;
    frame.emit(THINGS_ADDRESS, &IThings::CorrectionChanged { id, thing, step, account, change })
}

fn in_force(frame: &mut Frame<'_>, id: u64) -> Result<CorrectionRecord> {
    let record = correction(frame, id)?;
    if record.is_withdrawn { Err(invalid(CorrectionFault::Withdrawn)) } else { Ok(record) }
}

fn acceptance_slot(frame: &mut Frame<'_>, id: u64, member: u32) -> Result<U256> {
    let first = frame.mapping_of(CORRECTIONS, U256::from(id))?;
    frame.mapping_of(offset(first, ACCEPTED), U256::from(member))
}

/// Returns a correction, even if it has been withdrawn.
///
/// # Errors
/// Returns an error if no correction has this ID, or if the state cannot be read.
pub fn correction(frame: &mut Frame<'_>, id: u64) -> Result<CorrectionRecord> {
    let first = frame.mapping_of(CORRECTIONS, U256::from(id))?;
    let thing = B256::from(frame.load(THINGS_ADDRESS, first)?);
    if thing.is_zero() {
        return Err(invalid(CorrectionFault::Unknown));
    }
    let device = frame.load(THINGS_ADDRESS, offset(first, DEVICE))?.into();
    let property = frame.load(THINGS_ADDRESS, offset(first, PROPERTY))?.into();
    let authorship = frame.load(THINGS_ADDRESS, offset(first, AUTHORSHIP))?;
    let times = frame.load(THINGS_ADDRESS, offset(first, TIMES))?;
    let reason = frame.load_bytes(THINGS_ADDRESS, offset(first, REASON))?;
    let block = BLOCK.get_u64(times);
    let mapping = HAS_MAPPING.is_set(authorship).then(|| frame.load(THINGS_ADDRESS, offset(first, MAPPING)));
    Ok(CorrectionRecord {
        block,
        redecoding: mapping.transpose()?.map(|mapping| Redecoding { mapping: mapping.into(), block }),
        range: InvalidRange { thing, device, property, times_ms: FROM_MS.get_u64(times)..TO_MS.get_u64(times) },
        author: AUTHOR.get_address(authorship),
        member: Some(MEMBER.get(authorship).saturating_to::<u32>()).filter(|member| *member != 0),
        reason: String::from_utf8_lossy(&reason).into_owned(),
        is_withdrawn: IS_WITHDRAWN.is_set(authorship),
    })
}

/// Returns whether a member has accepted a correction.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn has_accepted_correction(frame: &mut Frame<'_>, id: u64, member: u32) -> Result<bool> {
    let slot = acceptance_slot(frame, id, member)?;
    Ok(!frame.load(THINGS_ADDRESS, slot)?.is_zero())
}

/// Returns the ID of the correction in each of up to `limit` changes, without the first `skip`.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn changed_corrections(frame: &mut Frame<'_>, skip: u64, limit: usize) -> Result<Vec<u64>> {
    let count = CHANGE_COUNT.get_u64(frame.load(THINGS_ADDRESS, COUNTERS)?);
    let mut ids = Vec::new();
    for change in (skip..count).take(limit) {
        let slot = frame.mapping_of(CHANGES, U256::from(change))?;
        ids.push(frame.load(THINGS_ADDRESS, slot)?.saturating_to());
    }
    Ok(ids)
}
