//! Transfers of things and fleets, which the owner offers and the recipient accepts.
//!
//! Accepting starts a new generation with the recipient's own description. Nothing that the previous owner configured
//! applies any longer, so gateways can rely on the owner in the state.
//!
//! ```text
//! Offer at thing + 20: bits 0-159 recipient, 160-223 generation of the thing, 224-255 number of the offer
//! ```
use super::{
    IThings, Result, custom,
    entry::{EntryKind, OFFER, Thing},
    names::{self, OwnerFleets},
    registry,
    triggers::changes,
};
use crate::{
    Frame,
    slots::{Field, offset},
};
use alloy_primitives::{Address, U256};
use pervade_chainspec::params::THINGS_ADDRESS;

const RECIPIENT: Field = Field::new(0, 160);
const GENERATION: Field = Field::new(160, 64);
const NUMBER: Field = Field::new(224, 32);

/// The last offer to transfer a thing or fleet.
pub(super) struct Offer {
    /// The recipient. It is zero if the offer was withdrawn or belongs to an earlier generation.
    to: Address,
    number: u32,
}

impl Offer {
    pub(super) fn load(frame: &mut Frame<'_>, thing: &Thing) -> Result<Self> {
        let word = frame.load(THINGS_ADDRESS, offset(thing.slot, OFFER))?;
        let is_current = GENERATION.get_u64(word) == thing.generation();
        let to = if is_current { RECIPIENT.get_address(word) } else { Address::ZERO };
        Ok(Self { to, number: NUMBER.get(word).saturating_to() })
    }

    pub(super) fn is_pending(&self) -> bool {
        !self.to.is_zero()
    }

    /// Reverts if the fleet is offered, because its instances must then stay as the recipient has reviewed them.
    pub(super) fn check_not_pending(&self) -> Result<()> {
        if self.is_pending() { Err(custom(&IThings::TransferPending { to: self.to })) } else { Ok(()) }
    }
}

pub(super) fn offer(frame: &mut Frame<'_>, call: IThings::offerTransferCall) -> Result<u32> {
    let thing = match call.to.is_zero() {
        true => registry::owned(frame, call.thing)?,
        false => registry::owned_non_instance(frame, call.thing)?,
    };
    thing.check_public(call.thing)?;
    // Each offer has a new number. An owner therefore cannot withdraw an offer, change the instances of a fleet and
    // offer it again just before the recipient's transaction.
    let offer = Offer::load(frame, &thing)?.number.wrapping_add(1);
    let word = GENERATION.set_u64(RECIPIENT.set_address(U256::ZERO, call.to), thing.generation());
    frame.store(THINGS_ADDRESS, offset(thing.slot, OFFER), NUMBER.set_u64(word, offer.into()))?;
    frame.emit(THINGS_ADDRESS, &IThings::TransferOffered { thing: call.thing, to: call.to, offer })?;
    Ok(offer)
}

pub(super) fn accept(
    frame: &mut Frame<'_>,
    call: IThings::acceptTransferCall,
) -> Result<IThings::acceptTransferReturn> {
    let name = call.thing;
    let owner = frame.call().caller;
    let before = Thing::load_any(frame, name)?;
    let offered = Offer::load(frame, &before)?;
    if !offered.is_pending() || offered.to != owner || offered.number != call.offer {
        return Err(custom(&IThings::UnknownOffer { offer: call.offer }));
    }
    before.check_unlocked(frame)?;
    let id = before.id(frame)?;
    registry::check_registration(frame, &id)?;
    registry::check_replacement(frame, &before, &id, &call.description)?;
    names::receive(frame, owner, &id, name)?;
    if before.kind() == EntryKind::Fleet {
        OwnerFleets::load(frame, before.owner())?.remove(frame, name)?;
        OwnerFleets::load(frame, owner)?.add(frame, name)?;
    }
    let mut thing = before;
    thing.transfer(frame, owner)?;
    thing.set_description(frame, &call.description)?;
    thing.set_owned_since(frame)?;
    frame.emit(THINGS_ADDRESS, &IThings::ThingTransferred { thing: name, owner, generation: thing.generation() })?;
    changes::generation_ended(frame, name, &before)?;
    Ok(IThings::acceptTransferReturn {})
}

pub(super) fn offer_of(
    frame: &mut Frame<'_>,
    call: IThings::transferOfferOfCall,
) -> Result<IThings::transferOfferOfReturn> {
    let thing = Thing::load_any(frame, call.thing)?;
    let offer = Offer::load(frame, &thing)?;
    Ok(IThings::transferOfferOfReturn { to: offer.to, offer: offer.number })
}
