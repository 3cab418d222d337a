//! Verifies content against its identifier, and attestation tokens against a policy.
use super::{IContractDatabase, Result, segments};
use crate::{Frame, PrecompileError, meter::GasMeter};
use alloy_primitives::{Bytes, U256};
use pervade_attestation::{AttestationError, ContentId, Policy, verify_excerpts, verify_file};
use pervade_contracts::IPrecompile::{self, Limit};

/// Verifies all blocks and returns the requested range of the file.
pub(super) fn verify_content(frame: &mut Frame<'_>, call: IContractDatabase::verifyContentCall) -> Result<Bytes> {
    read_range(frame, &call.cid, call.offset, call.length, &call.blocks)
}

/// Returns the range of a file that the blocks prove.
///
/// # Errors
/// Reverts with `InvalidContent` or `LimitExceeded` if the blocks do not verify.
pub(super) fn read_range(
    frame: &mut Frame<'_>,
    cid: &[u8],
    offset: u64,
    length: u32,
    blocks: &[Bytes],
) -> Result<Bytes> {
    let invalid = |error| verification_revert(error, &IContractDatabase::InvalidContent {});
    let id = ContentId::parse(cid).map_err(invalid)?;
    let blocks: Vec<&[u8]> = blocks.iter().map(AsRef::as_ref).collect();
    if !frame.rules().features.content_excerpts {
        return verify_file(&id, offset, length.into(), &blocks, &mut GasMeter(frame))
            .map(Bytes::from)
            .map_err(invalid);
    }
    let range = verify_excerpts(&id, offset, length.into(), &blocks, &mut GasMeter(frame)).map_err(invalid)?;
    for midstate in range.assumed {
        segments::check_proven(frame, midstate)?;
    }
    Ok(range.data.into())
}

/// Verifies a token against a policy at the block time, and returns its claims.
pub(super) fn verify_attestation(
    frame: &mut Frame<'_>,
    call: IContractDatabase::verifyAttestationCall,
) -> Result<Bytes> {
    let now_s = frame.call().block_timestamp;
    let mut meter = GasMeter(frame);
    let claims = Policy::parse(&call.policy, &mut meter)
        .and_then(|policy| policy.verify(&call.evidence, call.nonce.as_slice(), now_s, &mut meter));
    let claims = claims.map_err(|error| verification_revert(error, &IContractDatabase::InvalidAttestation {}))?;
    Ok(claims.encoded.into())
}

/// Converts a verification error to the revert `invalid`, unless the cause is a limit or a lack of gas.
pub(super) fn verification_revert<E: alloy_sol_types::SolError>(
    error: AttestationError,
    invalid: &E,
) -> PrecompileError {
    match error {
        AttestationError::Exhausted(_) => PrecompileError::OutOfGas,
        AttestationError::Limit { max, .. } => {
            let exceeded = IPrecompile::LimitExceeded { limit: Limit::Attestation, maximum: U256::from(max) };
            PrecompileError::with_diagnostic(&exceeded, error)
        }
        _ => PrecompileError::with_diagnostic(invalid, error),
    }
}
