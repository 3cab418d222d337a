//! The transactions that sign a reviewed offer or amendment, and the accounts that a draft will wait for.
use crate::{
    Agreements,
    actions::{allowance_steps, name_agent, prepared},
    consent::{has_narrow_holds, shared_time},
    device_lists::{defining, lists_more},
    error::{Result, invalid, refused},
    mandates::Signer,
    names::currency_of,
    record::contract,
    registry::Registry,
    review::acceptor,
};
use alloy_primitives::{Address, Bytes, U256};
use alloy_sol_types::SolCall;
use pervade_contracts::agreements::{
    ANNEX_PART_BYTES, Annex, Funding, IAgreements, Offer, ROLE_ARBITER, ROLE_OWNER, ROLE_REFEREE, Reviewed, Stage,
};
use pervade_history::HistoryError;
use pervade_rpc_types::{Part, PreparedTransaction, Sentence, sentence};
use pervade_terms::{
    offer::{Chain, SIGNING_SECONDS},
    review::claims,
};

/// Returns the transactions that propose a first offer, or an amendment of the `current` one.
///
/// `encoded` is what the offer publishes, or else the whole annex for this node's store, or nothing if it is unchanged.
/// `reviewed_block` is the latest block at the start of the review.
pub(crate) fn proposing(
    registry: &Registry<'_>,
    offer: &Offer,
    current: Option<&Offer>,
    account: Address,
    annex: &Annex,
    encoded: &[u8],
    reviewed_block: u64,
) -> Result<Vec<PreparedTransaction>> {
    let engine = registry.engine;
    let stranger = || refused("account", sentence!("{} is no party, and has no mandate of exactly one", account));
    let signer = Signer::in_offer(engine, offer, account)?.ok_or_else(stranger)?;
    let reviewed = reviewed(registry, offer, annex, current, signer.party, reviewed_block);
    let published = encoded.get(..offer.annexBytes as usize).unwrap_or_default();
    let mut parts = published.chunks(ANNEX_PART_BYTES).map(Bytes::copy_from_slice);
    let mut all = defining(engine, offer, annex)?;
    let annex = parts.next().unwrap_or_default();

    all.extend(match current {
        None => signing(registry, offer, None, &signer, "Make the offer", |periods| IAgreements::proposeCall {
            offer: offer.clone(),
            periods,
            annex,
            reviewed,
        })?,
        Some(old) => signing(registry, offer, current, &signer, "Propose the amendment", |periods| {
            IAgreements::amendCall { current: old.clone(), offer: offer.clone(), periods, annex, reviewed }
        })?,
    });
    for (part, index) in parts.zip(1usize..) {
        let call = IAgreements::publishCall { offer: offer.clone(), offset: (index * ANNEX_PART_BYTES) as u32, part };
        all.push(prepared(sentence!("Publish part {} of the items", index + 1), &call, U256::ZERO));
    }

    if !offer.is_public() && !encoded.is_empty() {
        let host = engine.host.as_ref().ok_or(HistoryError::NotReader)?;
        let amends = current.map(|_| offer.amendment.agreement);
        host.put_draft(offer.offer_hash(), amends, offer.timing.expiry, encoded).map_err(invalid)?;
    }
    Ok(all)
}

/// Returns the transactions with which a party accepts a first offer, or an amendment of the `current` one.
pub(crate) fn accepting(
    registry: &Registry<'_>,
    offer: &Offer,
    current: Option<&Offer>,
    signer: &Signer,
    annex: &Annex,
    reviewed_block: u64,
) -> Result<Vec<PreparedTransaction>> {
    let verb = if current.is_some() { "Accept the amendment" } else { "Accept the offer" };
    signing(registry, offer, current, signer, verb, |periods| IAgreements::acceptCall {
        offer: offer.clone(),
        periods,
        reviewed: reviewed(registry, offer, annex, current, signer.party, reviewed_block),
    })
}

/// Returns what binds a signature for a party to a review. The contract reads only the customer's claims.
pub(crate) fn reviewed(
    registry: &Registry<'_>,
    offer: &Offer,
    annex: &Annex,
    current: Option<&Offer>,
    party: Address,
    block: u64,
) -> Reviewed {
    // A caller without the role could otherwise draft an offer for a key, and look for its claim on chain.
    let host = registry.engine.host.as_ref().filter(|_| registry.has_private_role);
    let secret = host.and_then(|it| it.claims_secret());
    let claims = if party == offer.customer { claims(offer, annex, current, secret) } else { Vec::new() };
    Reviewed { blockNumber: block, claims }
}

/// Returns the transactions with which an arbiter, a referee or the owner of a private stream consents.
pub(crate) fn consenting(
    engine: &Agreements,
    offer: &Offer,
    account: Address,
    reviewed: Reviewed,
) -> Result<Vec<PreparedTransaction>> {
    let label = if offer.is_amendment() { "Consent to the amendment" } else { "Consent to the offer" };
    let consent = prepared(label, &IAgreements::consentCall { offer: offer.clone(), reviewed }, U256::ZERO);
    Ok(name_agent(engine, account)?.filter(|_| account == offer.arbiter).into_iter().chain([consent]).collect())
}

/// Returns the transactions with which a party proposes or accepts. `call` takes the number of periods to fund.
fn signing<C: SolCall>(
    registry: &Registry<'_>,
    offer: &Offer,
    current: Option<&Offer>,
    signer: &Signer,
    verb: &str,
    call: impl FnOnce(u16) -> C,
) -> Result<Vec<PreparedTransaction>> {
    let engine = registry.engine;
    let party = signer.party;
    let agent = name_agent(engine, party)?;
    if agent.is_some() && signer.mandate.is_some() {
        return Err(refused(
            "account",
            sentence!(
                "no node states bills for {} yet, and a colleague cannot name one; ask that account to do so once, \
                 under Colleagues in the explorer{}",
                party,
                Part::hint(" or with `pervade agreement agent`")
            ),
        ));
    }

    let (periods, funding, deposit) = match current {
        Some(current) => {
            let (periods, funding) = cost_of_amendment(registry, offer, current, party)?;
            (periods, funding, None)
        }
        None => {
            let periods = first_periods(offer, registry.now());
            let deposit = U256::from(offer.money.arbitrationDeposit) * U256::from(offer.period_count());
            (periods, offer.funding(party, 0, periods), Some(deposit))
        }
    };
    let ether = if offer.money.token.is_zero() && !offer.is_on_account() { funding.value } else { U256::ZERO };
    let funds = funding.tokens + ether.saturating_sub(deposit.unwrap_or_default());
    let description = match funds.is_zero() {
        true => Sentence::from(verb),
        false => {
            sentence!("{}, and pay {} into the escrow", verb, currency_of(engine, offer)?.say(funds.saturating_to()))
        }
    };

    let mut all = Vec::from_iter(agent);
    all.extend(allowance_steps(engine, offer, signer, funding.tokens)?);
    all.push(prepared(description, &call(periods), funding.value));
    Ok(all)
}

/// Returns the periods that a party funds with its signature at about the Unix second `now`.
///
/// A period is the last unless the next one is funded by its end, so those that have started cannot wait. Nor can the
/// minimum term, and the notice from the time at which the transaction arrives.
fn first_periods(offer: &Offer, now: u64) -> u16 {
    let bound = offer.bound_periods(now + 1, now + SIGNING_SECONDS);
    // The notice for the last of those may be about to start, which would leave no time to fund another.
    (bound + u16::from(offer.timing.noticeSeconds > 0)).min(offer.period_count())
}

/// Returns the periods that stay funded with an amendment, and what the party lacks for that.
fn cost_of_amendment(
    registry: &Registry<'_>,
    offer: &Offer,
    current: &Offer,
    party: Address,
) -> Result<(u16, Funding)> {
    let engine = registry.engine;
    let state = contract(engine, &IAgreements::agreementOfCall { id: offer.amendment.agreement })?;
    let funded = if party == offer.customer { state.customerPeriods } else { state.supplierPeriods };
    // A party that has had nothing to fund counts as having funded all periods, but need not pay for all of them now.
    let rate = if party == offer.customer { current.money.maxCharge } else { current.money.maxCredit };
    let periods = if rate == 0 { first_periods(offer, registry.now()) } else { funded };
    let call = IAgreements::costOfCall { current: current.clone(), offer: offer.clone(), party, periods };
    let cost = contract(engine, &call)?;
    Ok((cost.funded, Funding { value: cost.value, tokens: cost.tokens }))
}

/// Returns the accounts that a draft will wait for once it is proposed.
pub(crate) fn awaited_by_draft(
    registry: &Registry<'_>,
    offer: &Offer,
    annex: &Annex,
    current: Option<&Offer>,
) -> Result<Vec<Address>> {
    let mut accounts = needed_consents(registry, offer, annex, current)?;
    // A party consents for its own streams by signing.
    accounts.retain(|it| ![offer.supplier, offer.customer].contains(it));
    if !current.map(|it| is_appeal(registry.engine, offer, it)).transpose()?.unwrap_or(false) {
        accounts.insert(0, acceptor(offer));
    }
    Ok(accounts)
}

/// Returns whether an amendment only hands an overdue dispute to the validators, which one party can do alone.
fn is_appeal(engine: &Agreements, offer: &Offer, current: &Offer) -> Result<bool> {
    let mut same = Offer { proposer: offer.proposer, arbiter: Address::ZERO, annexBytes: 0, ..current.clone() };
    same.amendment = offer.amendment.clone();
    same.timing.expiry = offer.timing.expiry;
    same.money.arbitrationDeposit = offer.money.arbitrationDeposit;
    if current.arbiter.is_zero()
        || *offer != same
        || offer.amendment.isCorrection
        || !offer.amendment.lumpSums.is_empty()
    {
        return Ok(false);
    }
    let id = offer.amendment.agreement;
    let period = contract(engine, &IAgreements::agreementOfCall { id })?.decided;
    let state = contract(engine, &IAgreements::periodOfCall { id, period })?;
    Ok(state.stage == Stage::Disputed && state.hasPassed)
}

/// Returns the accounts without a policy whose consent an offer needs, as `_neededConsents` in `Amendments.sol` does.
pub(crate) fn needed_consents(
    registry: &Registry<'_>,
    offer: &Offer,
    annex: &Annex,
    current: Option<&Offer>,
) -> Result<Vec<Address>> {
    let parties = [offer.supplier, offer.customer];
    let is_longer = current.is_none_or(|it| offer.end() > it.end());
    let has_new_arbiter = current.is_none_or(|it| it.arbiter != offer.arbiter);
    let has_new_referee = current.is_none_or(|it| it.referee != offer.referee);
    let cuts_margin = current.is_some_and(|it| offer.timing.marginSeconds < it.timing.marginSeconds)
        && has_narrow_holds(registry.engine, offer)?;

    let mut roles = Vec::new();
    roles.extend((is_longer || has_new_arbiter).then_some((offer.arbiter, ROLE_ARBITER)));
    roles.extend((is_longer || has_new_referee).then_some((offer.referee, ROLE_REFEREE)));
    for (index, shared) in offer.streams.iter().enumerate() {
        let Some(owner) = registry.owner_of(shared.stream)? else { continue };
        let new = shared_time(offer, shared);
        let is_wider = match current.and_then(|it| Some((it, it.streams.get(index)?))) {
            Some((current, entry)) => {
                let old = shared_time(current, entry);
                let is_longer = new.start() < old.start() || new.end() > old.end();
                let has_new_list = entry.device != shared.device;
                let widens_list = shared.is_list() && offer.timing.marginSeconds > current.timing.marginSeconds;
                cuts_margin
                    || is_longer
                    || widens_list
                    || (has_new_list && lists_more(registry.engine, entry, offer, annex)?)
            }
            None => true,
        };
        roles.extend((is_wider || (has_new_arbiter && !parties.contains(&owner))).then_some((owner, ROLE_OWNER)));
    }

    let mut accounts = Vec::new();
    for (account, role) in roles.into_iter().filter(|(account, _)| !account.is_zero()) {
        let mut policy = role;
        for party in parties {
            policy &= contract(registry.engine, &IAgreements::policyOfCall { account, party })?;
        }
        accounts.extend((policy == 0).then_some(account));
    }
    Ok(accounts)
}
