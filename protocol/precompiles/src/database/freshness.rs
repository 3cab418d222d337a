//! Keeps a provider's old signed payload from passing as new.
//!
//! A signature shows who made a payload, but not when, and a gateway can keep it. A payload is as old as the issue time
//! in its protected header. Without one, it dates from the first time that the chain saw it.
//!
//! ```text
//! Provider  +3 mapping(keccak256(abi.encode(payload hash, issue time or 0)) => Sighting)
//!              bits 0-63 the ID of the first request that received the payload, 64-127 the block time of its report
//!           +4 mapping(keccak256(abi.encode(requester, affordance, input)) => uint256)
//!              the highest such ID among the payloads that this question has received
//! ```
use super::{PROVIDERS, Result, load, store};
use crate::{
    Frame,
    slots::{Field, offset},
};
use alloy_primitives::{B256, U256};
use alloy_sol_types::SolValue;
use pervade_attestation::{SignedPayload, Validity};

const SIGHTINGS: u64 = 3;
const NEWEST: u64 = 4;
const FIRST_REQUEST: Field = Field::new(0, 64);
const SEEN_AT: Field = Field::new(64, 64);

/// The request that a payload answers.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Question {
    pub(crate) request: U256,
    /// The Unix second at which the request was made. The wait for its report does not age a payload.
    pub(crate) created: u64,
    /// The hash of the requester, affordance and input. A payload only supersedes those for the same subject.
    pub(crate) subject: B256,
}

/// Returns whether a payload is fresh enough to answer a question, and if so records that it has.
pub(crate) fn admit_payload(
    frame: &mut Frame<'_>,
    provider: B256,
    payload: &SignedPayload,
    question: Question,
) -> Result<bool> {
    let Validity { issued_s, expires_s } = payload.validity;
    let provider = frame.mapping(PROVIDERS, provider)?;
    let payload_hash = frame.keccak(&payload.bytes)?;
    let identity = frame.keccak(&(payload_hash, issued_s.unwrap_or_default()).abi_encode())?;
    let sighting_slot = frame.mapping(offset(provider, SIGHTINGS), identity)?;
    let mut sighting = load(frame, sighting_slot)?;
    if sighting.is_zero() {
        sighting = SEEN_AT.set_u64(FIRST_REQUEST.set(sighting, question.request), frame.call().block_timestamp);
    }

    // A clock that is ahead must not keep a payload fresh, so it is never younger than its first sighting.
    let signed_at = SEEN_AT.get_u64(sighting).min(issued_s.unwrap_or(u64::MAX));
    let lifetime = frame.rules().limits.database_payload_seconds_max;
    if expires_s.unwrap_or(signed_at.saturating_add(lifetime)) <= question.created {
        return Ok(false);
    }

    // Reports can overtake each other, so a payload is superseded only for the requests after that of its successor.
    let newest_slot = frame.mapping(offset(provider, NEWEST), question.subject)?;
    let newest = load(frame, newest_slot)?;
    let first_request = FIRST_REQUEST.get(sighting);
    if first_request < newest && newest < question.request {
        return Ok(false);
    }

    store(frame, sighting_slot, sighting)?;
    store(frame, newest_slot, newest.max(first_request))?;
    Ok(true)
}
