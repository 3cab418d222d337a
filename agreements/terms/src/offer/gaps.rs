//! Who bears missing readings: by default the party that could withhold them.
use super::{Chain, Device, OfferError, invalid, properties_of};
use crate::parameters::TemplateKind;
use alloy_primitives::{Address, B256};
use pervade_contracts::agreements::{Annex, Bearer, Offer};
use pervade_rpc_types::{GapBearer, OfferFile};
use std::collections::BTreeSet;

/// Converts the bearer of gaps for the contract.
pub const fn bearer(stated: GapBearer) -> Bearer {
    match stated {
        GapBearer::Neither => Bearer::Neither,
        GapBearer::Supplier => Bearer::Supplier,
        GapBearer::Customer => Bearer::Customer,
    }
}

/// Converts the bearer of gaps for clients.
pub const fn gap_bearer(bearer: Bearer) -> GapBearer {
    match bearer {
        Bearer::Supplier => GapBearer::Supplier,
        Bearer::Customer => GapBearer::Customer,
        _ => GapBearer::Neither,
    }
}

/// Returns the account of the party that bears an offer's gaps, if one does.
pub(crate) const fn bearing_party(offer: &Offer) -> Option<Address> {
    match gap_bearer(offer.money.gapBearer) {
        GapBearer::Supplier => Some(offer.supplier),
        GapBearer::Customer => Some(offer.customer),
        GapBearer::Neither => None,
    }
}

/// Returns the bearer that a file or its template names, or `None` if that depends on who has the devices.
pub(super) fn stated(file: &OfferFile, code_hash: B256) -> Option<GapBearer> {
    file.gaps_borne_by.or(match TemplateKind::of_code(code_hash) {
        // The carrier has the load, whoever owns the logger.
        Some(TemplateKind::ColdChain) => Some(GapBearer::Supplier),
        Some(TemplateKind::Metered | TemplateKind::IndexInsurance) => Some(GapBearer::Neither),
        Some(TemplateKind::Availability) | None => None,
    })
}

/// Returns the party that has an offer's devices. Counters do not matter, because their next reading closes a gap.
pub(super) fn by_custody(chain: &dyn Chain, offer: &Offer, annex: &Annex) -> Result<GapBearer, OfferError> {
    let custody = Custody::of(chain, offer)?;
    let mut holders = BTreeSet::new();
    for item in &annex.items {
        chain.check_time()?;
        let properties = properties_of(chain, &item.sources)?.unwrap_or_default();
        for (source, _) in item.sources.iter().zip(properties).filter(|(_, property)| !property.is_counter) {
            if let Some(device) = chain.device(source)? {
                holders.extend(custody.holders(&device)?);
            }
        }
    }
    match (holders.contains(&offer.supplier), holders.contains(&offer.customer)) {
        (false, false) => Ok(GapBearer::Neither),
        (true, false) => Ok(GapBearer::Supplier),
        (false, true) => Ok(GapBearer::Customer),
        (true, true) => Err(invalid(
            "gapsBorneBy",
            "each party has a device or its gateway, so both can withhold readings; choose supplier, customer or neither",
        )),
    }
}

/// Tells to which party of an offer a device belongs.
pub(crate) struct Custody<'a> {
    chain: &'a dyn Chain,
    offer: &'a Offer,
    /// The members of the supplier and the payees.
    paid_members: BTreeSet<String>,
    customer_member: Option<String>,
}

impl<'a> Custody<'a> {
    pub(crate) fn of(chain: &'a dyn Chain, offer: &'a Offer) -> Result<Self, OfferError> {
        let mut paid_members = BTreeSet::new();
        for account in offer.payees.iter().chain([&offer.supplier]) {
            paid_members.extend(chain.member(*account)?);
        }
        Ok(Self { chain, offer, paid_members, customer_member: chain.member(offer.customer)? })
    }

    /// Returns the parties that own a device or run one of its gateways.
    pub(crate) fn holders(&self, device: &Device) -> Result<BTreeSet<Address>, OfferError> {
        let mut holders = BTreeSet::new();
        for account in device.gateways.iter().chain([&device.owner]) {
            holders.extend(self.party_of(*account)?);
        }
        Ok(holders)
    }

    /// Returns the party that an account is, or whose member alone it belongs to.
    fn party_of(&self, account: Address) -> Result<Option<Address>, OfferError> {
        let Offer { supplier, customer, .. } = *self.offer;
        if account == supplier || account == customer {
            return Ok(Some(account));
        }
        let Some(member) = self.chain.member(account)? else { return Ok(None) };
        Ok(match (self.paid_members.contains(&member), self.customer_member == Some(member)) {
            (true, false) => Some(supplier),
            (false, true) => Some(customer),
            _ => None,
        })
    }
}
