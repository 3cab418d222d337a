//! Names for people: of accounts, currencies, devices and properties.
use crate::{Agreements, Membership, error::Result, record::Head};
use alloy_primitives::{Address, B256};
use alloy_sol_types::sol;
use pervade_billing::sources::device_of;
use pervade_contracts::agreements::{Offer, Source};
use pervade_evm_ext::{mapping, things};
use pervade_history::private::PrivateView;
use pervade_rpc_types::{NamedAccount, Part, Sentence};
use pervade_semantics::Property;
use pervade_terms::{money::Currency, say};

/// The gas of a call to a token, which is another member's code.
pub(crate) const TOKEN_GAS_MAX: u64 = 200_000;
/// The longest symbol of a token that is shown.
const SYMBOL_BYTES_MAX: usize = 16;
/// The most decimals with which one token is still a valid amount.
const DECIMALS_MAX: u8 = 36;

sol! {
    function symbol() returns (string);
    function decimals() returns (uint8);
}

pub(crate) fn currency_of(engine: &Agreements, offer: &Offer) -> Result<Currency> {
    if !offer.is_on_account() {
        return token_currency(engine, offer.money.token);
    }
    let known = std::str::from_utf8(offer.money.currency.as_slice()).ok().and_then(Currency::iso);
    Ok(known.unwrap_or_else(|| Currency { code: offer.money.currency.to_string(), decimals: 0 }))
}

/// Returns the currency of an ERC-20 token, or ether for the zero address.
pub(crate) fn token_currency(engine: &Agreements, token: Address) -> Result<Currency> {
    if token.is_zero() {
        return Ok(Currency::ether());
    }
    let head = Head::new(engine)?;
    let decimals = head.try_call(token, &decimalsCall {}, TOKEN_GAS_MAX)?.filter(|it| *it <= DECIMALS_MAX);
    let name = head.try_call(token, &symbolCall {}, TOKEN_GAS_MAX)?.and_then(token_name);
    Ok(declared_currency(token, name, decimals))
}

/// Returns the currency that a token declares. ERC-20 makes both the symbol and the decimals optional.
fn declared_currency(token: Address, name: Option<String>, decimals: Option<u8>) -> Currency {
    let code = match (name, decimals) {
        (Some(name), Some(_)) => name,
        // The size of a whole token is unknown, so an amount must not read like a number of them.
        (Some(name), None) => format!("smallest units of {name}"),
        (None, _) => token.to_string(),
    };
    Currency { code, decimals: decimals.unwrap_or(0) }
}

/// Returns the name under which a token with this symbol cannot pass for real money.
fn token_name(symbol: String) -> Option<String> {
    let is_plain =
        (1..=SYMBOL_BYTES_MAX).contains(&symbol.len()) && symbol.bytes().all(|it| it.is_ascii_alphanumeric());
    let upper = symbol.to_ascii_uppercase();
    let is_taken = ["ETH", "ETHER"].contains(&upper.as_str()) || Currency::iso(&upper).is_some();
    is_plain.then(|| if is_taken { format!("{symbol} tokens") } else { symbol })
}

/// Returns the ID of an account's member, or zero.
pub(crate) fn member_of(engine: &Agreements, account: Address) -> Result<u32> {
    Ok(Membership::of(engine, account)?.member.unwrap_or_default())
}

pub(crate) fn named(engine: &Agreements, address: Address) -> Result<NamedAccount> {
    let member = match member_of(engine, address)? {
        0 => None,
        id => Some(Head::new(engine)?.member(id)?.name),
    };
    Ok(NamedAccount { address, member })
}

/// Returns the name of an account's member for a sentence, or else its address.
pub(crate) fn say_name(account: &NamedAccount) -> Sentence {
    account.member.as_deref().map_or_else(|| Part::address(account.address).into(), say::text)
}

/// Returns a source's property as the model of its mapping defines it.
pub(crate) fn property_of(engine: &Agreements, source: &Source) -> Result<Option<Property>> {
    let stored = mapping(engine.spec(), engine.storage().latest_view(), source.mappingId)?;
    Ok(stored.and_then(|it| it.mapping.model().properties().iter().find(|it| it.id == source.property).cloned()))
}

/// Returns the ID of a source's device, or else its identifier or tag.
pub(crate) fn device_name(engine: &Agreements, has_private_role: bool, source: &Source) -> Result<String> {
    device_id(engine, has_private_role, device_of(source))
}

/// Like [`device_name`], for the name under which a device reports.
pub(crate) fn device_id(engine: &Agreements, has_private_role: bool, device: B256) -> Result<String> {
    let view = engine.storage().latest_view();
    let private =
        PrivateView::if_available(&engine.stores, has_private_role).map(|mut it| it.id_of(device)).transpose()?;
    let public = things::thing(engine.spec(), &view, view.number(), device)?.map(|record| record.id);
    Ok(private.flatten().or(public).filter(|id| !id.is_empty()).unwrap_or_else(|| device.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_without_decimals_is_shown_in_its_smallest_units() {
        let show = |decimals| declared_currency(Address::repeat_byte(1), Some("EURC".into()), decimals).show(2_000);
        assert_eq!([Some(2), Some(0), None].map(show), ["20.00 EURC", "2000 EURC", "2000 smallest units of EURC"]);
    }

    #[test]
    fn token_cannot_pass_for_another_currency() {
        let names = ["EURC", "eur", "Ether", "EUR ", "\u{415}UR", ""].map(|symbol| token_name(symbol.into()));
        let expected = [Some("EURC"), Some("eur tokens"), Some("Ether tokens"), None, None, None];
        assert_eq!(names.each_ref().map(Option::as_deref), expected);
        assert_eq!([0, 1].map(|more| token_name("a".repeat(SYMBOL_BYTES_MAX + more)).is_some()), [true, false]);
    }
}
