//! Gateway attestations of unsigned messages.
//!
//! Most devices on the market cannot sign. For these, one of the thing's gateways sends the transaction and thereby
//! attests the message. The owner decides whether one gateway is enough, or whether a quorum is needed (`quorum.rs`).
//!
//! If one of several gateways is enough, a message is accepted when the first gateway submits it, and copies from the
//! others are ignored. If the same gateway submits the payload again, it is a new message.
//!
//! ```text
//! keccak256(keccak256(mapping . payload hash) . keccak256(generation . (thing + 10))):
//!   bits 0-63    a bit for each gateway that has submitted this message, by its index in the thing's list
//!   bits 128-191 the low bits of the keccak256 hash of that list
//!   bits 192-255 the time of the last submission in Unix seconds
//! ```
use super::{
    IThings, Result, TrustLevel,
    entry::{Thing, VOTES},
    quorum::{self, Accepted, Voter},
};
use crate::{
    Frame,
    slots::{Field, offset, word},
};
use alloy_primitives::{B256, U256};
use pervade_chainspec::params::{SAME_MESSAGE_SECONDS, THINGS_ADDRESS};

const SUBMITTERS: Field = Field::new(0, 64);
const LIST: Field = Field::new(128, 64);
const TIME: Field = Field::new(192, 64);

/// Returns the caller as a voter if it is a gateway that may attest the thing's messages.
pub(super) fn voter(frame: &mut Frame<'_>, thing: &Thing) -> Result<Option<Voter>> {
    if !matches!(thing.trust_level(), TrustLevel::Gateway | TrustLevel::Quorum) {
        return Ok(None);
    }
    let gateways = thing.gateways(frame)?;
    Voter::among(frame, &gateways)
}

/// Records a gateway's attestation. Returns `None` if this attestation does not make the message accepted.
pub(super) fn vote(
    frame: &mut Frame<'_>,
    thing: &Thing,
    voter: Voter,
    message: &IThings::Message,
    payload_hash: B256,
) -> Result<Option<Accepted>> {
    if voter.quorum == 1 {
        return Ok(Some(Accepted::at(message.observedAtMs)));
    }
    let votes = frame.mapping_of(offset(thing.slot, VOTES), U256::from(thing.generation()))?;
    let message_key = frame.mapping(word(payload_hash), message.mappingId)?;
    if thing.trust_level() == TrustLevel::Quorum {
        return quorum::vote(frame, votes, voter, message_key, message.observedAtMs);
    }
    let slot = frame.mapping_of(votes, message_key)?;
    let (known, now) = (frame.load(THINGS_ADDRESS, slot)?, frame.call().block_timestamp);
    let list: u64 = word(voter.list).wrapping_to();
    let is_recent = LIST.get_u64(known) == list && now <= TIME.get_u64(known).saturating_add(SAME_MESSAGE_SECONDS);
    let others = if is_recent && SUBMITTERS.get_u64(known) & voter.bit == 0 { SUBMITTERS.get_u64(known) } else { 0 };
    let submitters = SUBMITTERS.set_u64(U256::ZERO, others | voter.bit);
    frame.store(THINGS_ADDRESS, slot, TIME.set_u64(LIST.set_u64(submitters, list), now))?;
    Ok((others == 0).then_some(Accepted::at(message.observedAtMs)))
}
