//! Who acts for a party: its own account, or a colleague with a mandate. This mirrors `Mandates.sol`.
use crate::{
    Agreements, Membership,
    actions::name_agent,
    error::{Result, refused},
    names::{named, token_currency},
    record::{Head, contract},
    stake::Stake,
};
use alloy_primitives::{Address, FixedBytes, I256, U256};
use pervade_contracts::{
    IGovernance,
    agreements::{IAgreements, Mandate, Offer},
};
use pervade_rpc_types::{ColleagueMandate, Mandates, MandatesQuery, sentence};
use pervade_terms::{
    money::{Currency, format_decimal},
    say,
};
use std::collections::BTreeSet;

/// The limit that allows any value in any currency.
pub(crate) const NO_LIMIT: u128 = u128::MAX;

/// An account that acts for a party.
#[derive(Debug, Clone)]
pub(crate) struct Signer {
    /// The key that signs.
    pub(crate) account: Address,
    /// The supplier or the customer.
    pub(crate) party: Address,
    /// The colleague's rights, or `None` for the party itself.
    pub(crate) mandate: Option<Mandate>,
}

impl Signer {
    /// Returns the party that an account is, or from which it has any right. No one acts for both parties.
    ///
    /// The rights need not cover the offer, so call [`Self::check`] before you prepare a signature.
    pub(crate) fn in_offer(engine: &Agreements, offer: &Offer, account: Address) -> Result<Option<Self>> {
        let parties = [offer.supplier, offer.customer];
        if parties.contains(&account) {
            return Ok(Some(Self { account, party: account, mandate: None }));
        }
        let mut found = Vec::new();
        for party in parties {
            let mandate = mandate_of(engine, party, account)?;
            found.extend(mandate.map(|mandate| Self { account, party, mandate: Some(mandate) }));
        }
        if found.len() > 1 {
            found.retain(Self::can_sign);
        }
        Ok(found.pop().filter(|_| found.is_empty()))
    }

    /// Returns whether the account can sign offers within its limit.
    pub(crate) fn can_sign(&self) -> bool {
        self.mandate.as_ref().is_none_or(|mandate| mandate.canSign)
    }

    /// Returns whether the contract lets the account sign for a stake.
    pub(crate) fn covers(&self, stake: Stake) -> bool {
        let is_within_limit = |mandate: &Mandate| {
            let has_currency = mandate.token == stake.token && mandate.currency == stake.currency;
            has_currency && stake.value.is_some_and(|value| value <= mandate.limit)
        };
        self.can_sign() && self.mandate.as_ref().is_none_or(|it| it.limit == NO_LIMIT || is_within_limit(it))
    }

    /// Fails with the reason and the fix unless the account's rights [cover](Self::covers) a stake.
    pub(crate) fn check(&self, engine: &Agreements, stake: Stake) -> Result<()> {
        let Some(mandate) = self.mandate.as_ref().filter(|_| !self.covers(stake)) else { return Ok(()) };
        let currency = mandate_currency(engine, mandate.token, mandate.currency)?;
        let show = |units: u128| currency.say(0_i128.saturating_add_unsigned(units));
        let limit = show(mandate.limit);
        let reason = match stake.value {
            _ if !mandate.canSign => "may only handle invoices".into(),
            None => {
                sentence!("may sign up to {}, but the chain cannot see the value of a confidential agreement", limit)
            }
            _ if mandate.token != stake.token || mandate.currency != stake.currency => {
                sentence!("may sign only agreements in {}", currency.code)
            }
            Some(value) => sentence!("may sign up to {}, but this agreement can cost {} in all", limit, show(value)),
        };
        let Self { account, party, .. } = self;
        let admin = named(engine, *party)?
            .member
            .map_or_else(|| sentence!("{}", party), |it| sentence!("the admin of {}", say::text(&it)));
        Err(refused("account", sentence!("{} {}; ask {} to sign, or for more rights", account, reason, admin)))
    }
}

fn mandate_currency(engine: &Agreements, token: Address, code: FixedBytes<3>) -> Result<Currency> {
    if code.is_zero() {
        return token_currency(engine, token);
    }
    let known = std::str::from_utf8(code.as_slice()).ok().and_then(Currency::iso);
    Ok(known.unwrap_or_else(|| Currency { code: code.to_string(), decimals: 0 }))
}

/// Returns whether an account is another active account or contract of a party's member.
pub(crate) fn is_colleague(engine: &Agreements, party: Address, account: Address) -> Result<bool> {
    let own = Membership::of(engine, account)?;
    let is_active = own.member.is_some() && !own.is_revoked;
    Ok(account != party && is_active && own.member == Membership::of(engine, party)?.member)
}

/// Returns the mandate that a party has given an account, if it has a right and is in force.
pub(crate) fn mandate_of(engine: &Agreements, party: Address, colleague: Address) -> Result<Option<Mandate>> {
    let mandate = contract(engine, &IAgreements::mandateOfCall { party, colleague })?;
    let is_in_force = (mandate.canSign || mandate.canInvoice) && is_colleague(engine, party, colleague)?;
    Ok(is_in_force.then_some(mandate))
}

/// Returns whether an account is a payee or a supplier itself, or handles its invoices.
pub(crate) fn invoices_for(engine: &Agreements, party: Address, account: Address) -> Result<bool> {
    Ok(account == party || mandate_of(engine, party, account)?.is_some_and(|mandate| mandate.canInvoice))
}

fn member(engine: &Agreements, account: Address) -> Result<Option<IGovernance::Member>> {
    let Some(id) = Membership::of(engine, account)?.member else { return Ok(None) };
    Head::new(engine)?.member(id).map(Some)
}

/// Returns the admin of an account's member if that has given the account a mandate, and otherwise the account.
pub(crate) fn company_of(engine: &Agreements, account: Address) -> Result<Address> {
    let Some(member) = member(engine, account)? else { return Ok(account) };
    Ok(if mandate_of(engine, member.admin, account)?.is_some() { member.admin } else { account })
}

/// Returns the company for which an account acts, and that company's colleagues.
pub fn list_mandates(engine: &Agreements, query: &MandatesQuery) -> Result<Mandates> {
    let company = company_of(engine, query.account)?;
    let mut granted = Vec::new();
    for colleague in BTreeSet::from_iter(contract(engine, &IAgreements::colleaguesOfCall { party: company })?) {
        if let Some(mandate) = mandate_of(engine, company, colleague)? {
            granted.push(describe(engine, colleague, &mandate)?);
        }
    }
    let needs_agent = granted.iter().any(|it| it.can_sign) && name_agent(engine, company)?.is_some();
    Ok(Mandates { company: named(engine, company)?, granted, needs_agent })
}

/// Returns a mandate as a request would state it.
fn describe(engine: &Agreements, colleague: Address, mandate: &Mandate) -> Result<ColleagueMandate> {
    let can_sign = mandate.canSign;
    let rights = ColleagueMandate { colleague, can_sign, can_invoice: mandate.canInvoice, limit: None, currency: None };
    if !can_sign || mandate.limit == NO_LIMIT {
        return Ok(rights);
    }
    let currency = mandate_currency(engine, mandate.token, mandate.currency)?;
    let limit = format_decimal(I256::from_raw(U256::from(mandate.limit)), currency.decimals.into());
    let name = if mandate.token.is_zero() { currency.code } else { mandate.token.to_string() };
    Ok(ColleagueMandate { limit: Some(limit), currency: Some(name), ..rights })
}
