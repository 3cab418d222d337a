//! The states of SHA-256 that have been proven for blocks of IPFS files that are too large for one transaction.
//!
//! ```text
//! Block  +0      bits 0-31 the size of the block, 32-63 the offset of the first proven segment
//!        +1 + i  the state before segment i
//! ```
//!
//! A segment proves itself, so anyone may send it. It serves all later reads of the block.
use super::{BLOCKS, IContractDatabase, Result, load, proofs::verification_revert, store};
use crate::{
    Frame, PrecompileError,
    meter::GasMeter,
    slots::{self, Field},
};
use alloy_primitives::U256;
use pervade_attestation::{Excerpt, Midstate, limits::SEGMENT_BYTES};

const SIZE: Field = Field::new(0, 32);
const PROVEN_FROM: Field = Field::new(32, 32);

pub(super) fn prove(
    frame: &mut Frame<'_>,
    call: IContractDatabase::proveSegmentCall,
) -> Result<IContractDatabase::proveSegmentReturn> {
    let invalid = IContractDatabase::InvalidContent {};
    let segment = Excerpt::parse(call.digest, &call.segment).ok().filter(Excerpt::is_segment);
    let segment = segment.ok_or_else(|| PrecompileError::custom(&invalid))?;
    if let Some(end) = segment.check(&mut GasMeter(frame)).map_err(|error| verification_revert(error, &invalid))? {
        check_proven(frame, end)?;
    }

    let Midstate { digest, block_bytes, offset, state } = segment.start;
    let slot = frame.mapping(BLOCKS, digest)?;
    let head = load(frame, slot)?;
    if head.is_zero() || U256::from(offset) < PROVEN_FROM.get(head) {
        store(frame, slot, PROVEN_FROM.set(SIZE.set(head, U256::from(block_bytes)), U256::from(offset)))?;
        store(frame, state_slot(slot, offset), slots::word(state))?;
    }
    Ok(IContractDatabase::proveSegmentReturn {})
}

pub(super) fn proven_from(frame: &mut Frame<'_>, call: IContractDatabase::provenFromCall) -> Result<u64> {
    let slot = frame.mapping(BLOCKS, call.digest)?;
    let head = load(frame, slot)?;
    Ok(if head.is_zero() { u64::MAX } else { PROVEN_FROM.get_u64(head) })
}

/// Reverts with `InvalidContent` unless a proven segment starts with this state.
pub(super) fn check_proven(frame: &mut Frame<'_>, midstate: Midstate) -> Result<()> {
    let slot = frame.mapping(BLOCKS, midstate.digest)?;
    let head = load(frame, slot)?;
    let is_covered =
        SIZE.get(head) == U256::from(midstate.block_bytes) && PROVEN_FROM.get(head) <= U256::from(midstate.offset);
    if is_covered && load(frame, state_slot(slot, midstate.offset))? == slots::word(midstate.state) {
        return Ok(());
    }
    let reason = format!("the excerpt does not lead to a proven segment at byte {} of its block", midstate.offset);
    Err(PrecompileError::with_diagnostic(&IContractDatabase::InvalidContent {}, reason))
}

fn state_slot(block: U256, offset: usize) -> U256 {
    slots::offset(block, 1).wrapping_add(U256::from(offset / SEGMENT_BYTES))
}
