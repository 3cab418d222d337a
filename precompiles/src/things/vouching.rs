//! Messages that their thing did not sign: those whom its owner lets vouch say them.
//!
//! Most things on the market sign nothing. The sender of the transaction, one of the thing's gateways, vouches for what it
//! brings; the owner says whether the word of one suffices, or that of more than two thirds of them (`quorum.rs`).
//!
//! Where one of several suffices, a message counts when the first brings it, and again when one of them brings it a second time:
//!
//! ```text
//! keccak256(keccak256(mapping . payload hash) . keccak256(generation . (thing + 10))):
//!   bits 0-63    gateways that have brought this message, by their place in the thing's list
//!   bits 128-191 which list that is: the end of its keccak256
//!   bits 192-255 when the last of them did, unix seconds
//! ```
use super::{
    IThings, Result, Voucher,
    entry::{Thing, VOTES},
    quorum::{self, Counted, Voter},
};
use crate::{
    Frame,
    slots::{Field, offset, word},
};
use alloy_primitives::{B256, U256};
use pervade_chainspec::params::{SAME_MESSAGE_SECONDS, THINGS_ADDRESS};

const SAID: Field = Field::new(0, 64);
const LIST: Field = Field::new(128, 64);
const TIME: Field = Field::new(192, 64);

/// The caller as one who may vouch for a thing.
pub(super) fn voter(frame: &mut Frame<'_>, thing: &Thing) -> Result<Option<Voter>> {
    if !matches!(thing.voucher(), Voucher::Gateway | Voucher::Gateways) {
        return Ok(None);
    }
    let gateways = thing.gateways(frame)?;
    Voter::among(frame, &gateways)
}

/// Takes a gateway's word for a message. `None`: it does not count by that.
pub(super) fn vote(
    frame: &mut Frame<'_>,
    (thing, voter): (&Thing, Voter),
    (message, payload_hash): (&IThings::Message, B256),
) -> Result<Option<Counted>> {
    if voter.quorum == 1 {
        return Ok(Some(Counted::at(message.observedAtMs)));
    }
    let votes = frame.mapping_of(offset(thing.slot, VOTES), U256::from(thing.generation()))?;
    let said = frame.mapping(word(payload_hash), message.mappingId)?;
    if thing.voucher() == Voucher::Gateways {
        return quorum::vote(frame, votes, voter, said);
    }
    let slot = frame.mapping_of(votes, said)?;
    let (known, now) = (frame.load(THINGS_ADDRESS, slot)?, frame.call().block_timestamp);
    let list: u64 = word(voter.list).wrapping_to();
    let is_recent = LIST.get_u64(known) == list && now <= TIME.get_u64(known).saturating_add(SAME_MESSAGE_SECONDS);
    let others = if is_recent && SAID.get_u64(known) & voter.bit == 0 { SAID.get_u64(known) } else { 0 };
    let said_by = SAID.set_u64(U256::ZERO, others | voter.bit);
    frame.store(THINGS_ADDRESS, slot, TIME.set_u64(LIST.set_u64(said_by, list), now))?;
    Ok((others == 0).then_some(Counted::at(message.observedAtMs)))
}
