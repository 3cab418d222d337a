//! The queries that take an offer file: forms, trials on history, and drafts.
use crate::{
    Agreement, Agreements, Viewer, bill,
    device_lists::open_for_trial,
    error::{Result, invalid, refused},
    evaluator::Evaluator,
    invoicing::{self, Invoicing},
    mandates::{Signer, mandate_of},
    names::token_currency,
    record::{Head, contract, rules_of_draft},
    registry::Registry,
    review::{base_fee, examine, validators},
    signing::proposing,
    stake::Stake,
    timeline::Timeline,
};
use alloy_primitives::{Address, B256, Bytes, U256};
use pervade_billing::{Carry, Period, Terms};
use pervade_chainspec::params::CREATE2_DEPLOYER_ADDRESS;
use pervade_contracts::agreements::{IAgreements, Offer};
use pervade_history::HistoryError;
use pervade_rpc_types::{
    AgreementBill, AgreementReview, CustomTerms, DraftRequest, OfferFile, PreparedTransaction, TermsChoice, TermsForm,
    TrialRequest, sentence,
};
use pervade_storage::StateReader;
use pervade_terms::{
    money::Currency,
    offer::{Chain, Draft, creation_code, named_currency},
    parameters::Schema,
    templates,
};

/// The deposit of a draft as a multiple of the least one, because the base fee can rise before the offer is signed.
const DEPOSIT_FACTOR: u128 = 3;
/// The number of recent offers that are searched for deployed terms, on a chain without the CREATE2 deployer.
const SEARCHED_OFFERS_MAX: usize = 256;

pub(crate) fn resolve_account(engine: &Agreements, name: &str) -> Result<Address> {
    let found = Registry::new(engine, false).account(name)?;
    found.ok_or_else(|| invalid(format!("{name:?} is neither an address nor the name of a member")))
}

/// Returns the wei that each party of a draft deposits per period for the arbiter.
pub(crate) fn deposit(engine: &Agreements, offer: &Offer) -> Result<u128> {
    Ok(offer.least_deposit(base_fee(engine), validators(engine)?.len()).saturating_mul(DEPOSIT_FACTOR))
}

/// Returns the form of some custom terms, or else those of all templates.
pub fn terms_forms(custom: Option<&CustomTerms>) -> Result<Vec<TermsForm>> {
    match custom {
        Some(custom) => Ok(vec![Schema::of_custom(custom)?.form()]),
        None => templates::all().iter().map(|it| Ok(Schema::of_code(it.terms.code_hash(), None)?.form())).collect(),
    }
}

/// Bills the periods that have started. The last of them ends now at the latest.
pub fn try_terms(engine: &Agreements, viewer: &Viewer, request: TrialRequest) -> Result<Vec<AgreementBill>> {
    let TrialRequest { offer: file, item } = request;
    let registry = Registry::new(engine, viewer.has_private_role);
    let terms = terms_of(engine, &file.terms)?;
    let Draft { mut offer, annex } = Draft::new(&registry, &file, &terms, &currency(engine, &file)?)?;
    open_for_trial(&mut offer);
    let evaluator = Evaluator::new(engine, &offer, &annex, &terms, registry.has_private_role)?;
    let periods: Vec<_> = offer.timing.boundaries.windows(2).take_while(|it| it[0] < registry.now()).collect();
    if periods.is_empty() {
        return Err(refused("start", "a trial needs a start in the past, such as -24h"));
    }
    let timeline = Timeline::new(annex.items.get(item as usize));
    let evaluator = Evaluator { timeline: (periods.len() > 1).then_some(&timeline), ..evaluator };

    let mut bills = Vec::new();
    let mut carry = Carry::default();
    for (index, pair) in periods.iter().enumerate() {
        let end = pair[1].min(registry.now());
        let is_last = index + 1 == periods.len();
        let period = Period { end, ..Period::of(&offer, index as u16, is_last) };
        let billed = evaluator.item(item as usize, period, carry)?;
        let shown = bill::show(&evaluator, item as usize, &billed)?;
        bills.push(AgreementBill { end: pair[1], as_of: (end < pair[1]).then_some(end), ..shown });
        if billed.evidence.bill.completed_at.is_some() {
            break;
        }
        carry = billed.evidence.next();
    }
    Ok(bills)
}

/// Refuses prices that depend on the hour unless the file names its time zone. UTC would shift most tariffs unnoticed.
fn check_tariff_zone(file: &OfferFile) -> Result<()> {
    let parameters = file.items.iter().map(|item| &item.parameters).chain([&file.parameters]);
    let mut registers = parameters.filter_map(|it| it.get("registers")?.as_array()).flatten();
    if file.time_zone.is_none() && registers.any(|it| it["prices"].as_array().is_some_and(|prices| prices.len() > 1)) {
        return Err(refused(
            "timeZone",
            "the prices depend on the local time, so name a zone such as Europe/Berlin or UTC",
        ));
    }
    Ok(())
}

/// Turns an offer file into an offer, reviews it, and prepares its transactions if the review approves it.
pub fn draft_offer(engine: &Agreements, viewer: &Viewer, request: DraftRequest) -> Result<AgreementReview> {
    let DraftRequest { offer: mut file, account, overrides } = request;
    let registry = Registry::new(engine, viewer.has_private_role);
    let terms = terms_of(engine, &file.terms)?;
    if let Some(settings) = &mut file.invoice {
        invoicing::complete_settings(engine, file.currency.parse().unwrap_or_default(), settings)?;
    }
    if !engine.spec().is_development() {
        check_tariff_zone(&file)?;
    }
    let mut draft = Draft::new(&registry, &file, &terms, &currency(engine, &file)?)?;
    draft.disclose(&file, registry.prove_devices(&draft.offer)?)?;
    let encoded = draft.seal(&registry, &file, party_of(&registry, &file, account)?, B256::new(rand::random()))?;
    let Draft { mut offer, annex } = draft;
    Invoicing::of(&offer, &annex).check_draft()?;
    if !offer.is_public() && !registry.has_private_role {
        return Err(HistoryError::PrivateRoleRequired.into());
    }
    if let Some(signer) = Signer::in_offer(engine, &offer, account)? {
        signer.check(engine, Stake::of(&offer))?;
    }
    let (address, deployment) = deployment(engine, &file.terms, &terms, account)?;
    offer.terms = address;
    offer.money.arbitrationDeposit = deposit(engine, &offer)?;

    let reviewed_block = engine.storage().latest_view().number();
    let mut review = examine(&registry, &offer, &annex, &terms, None, account, &overrides)?;
    if review.is_approved {
        review.transactions.extend(deployment);
        review.transactions.extend(proposing(&registry, &offer, None, account, &annex, &encoded, reviewed_block)?);
    }
    Ok(review)
}

/// Returns the party of an offer file that has given an account a mandate, or else the account itself.
fn party_of(registry: &Registry<'_>, file: &OfferFile, account: Address) -> Result<Address> {
    let mut parties = Vec::new();
    for name in [&file.supplier, &file.customer] {
        parties.extend(registry.account(name)?);
    }
    let mut found = account;
    for party in parties.iter().copied().filter(|_| !parties.contains(&account)) {
        if mandate_of(registry.engine, party, account)?.is_some_and(|it| it.canSign || found == account) {
            found = party;
        }
    }
    Ok(found)
}

fn currency(engine: &Agreements, file: &OfferFile) -> Result<Currency> {
    match file.currency.parse() {
        Ok(token) if code_at(engine, token)?.is_none() => {
            Err(refused("currency", sentence!("{} is no contract", token)))
        }
        Ok(token) => token_currency(engine, token),
        Err(_) => Ok(named_currency(&file.currency)?),
    }
}

fn code_at(engine: &Agreements, address: Address) -> Result<Option<Bytes>> {
    let view = engine.storage().latest_view();
    let code = view.account(&address)?.map(|account| view.code(&account.code_hash)).transpose()?;
    Ok(code.filter(|code| !code.is_empty()))
}

fn terms_of(engine: &Agreements, choice: &TermsChoice) -> Result<Terms> {
    let rules = rules_of_draft(engine)?;
    if let TermsChoice::Custom(CustomTerms { address: Some(address), .. }) = choice {
        let missing = || refused("terms.address", sentence!("{} has no code", address));
        return code_at(engine, *address)?.map(|code| Terms::new(code, rules)).ok_or_else(missing);
    }
    Terms::from_creation_code(creation_code(choice)?, rules)
        .map_err(|failure| refused("terms.bytecode", failure.to_string()))
}

/// Returns the address of terms, with the transaction that deploys them unless they are there already.
fn deployment(
    engine: &Agreements,
    choice: &TermsChoice,
    terms: &Terms,
    account: Address,
) -> Result<(Address, Option<PreparedTransaction>)> {
    if let TermsChoice::Custom(CustomTerms { address: Some(address), .. }) = choice {
        return Ok((*address, None));
    }
    let code = creation_code(choice)?;
    let deploy = |to, data| PreparedTransaction::new("Deploy the terms".into(), to, data, U256::ZERO);
    if code_at(engine, CREATE2_DEPLOYER_ADDRESS)?.is_some() {
        let address = CREATE2_DEPLOYER_ADDRESS.create2_from_code(B256::ZERO, &code);
        let transaction = deploy(Some(CREATE2_DEPLOYER_ADDRESS), [B256::ZERO.as_slice(), &code[..]].concat().into());
        return Ok((address, code_at(engine, address)?.is_none().then_some(transaction)));
    }
    let head = Head::new(engine)?;
    let count = contract(engine, &IAgreements::agreementCountCall {})?;
    for known in (1..=count).rev().take(SEARCHED_OFFERS_MAX).map_while(|id| Agreement::without_history(&head, id).ok())
    {
        if known.offer.termsHash == terms.code_hash() && code_at(engine, known.offer.terms)? == Some(terms.code()) {
            return Ok((known.offer.terms, None));
        }
    }
    // If the account sends something else first, the contract finds no such code and refuses the offer.
    let nonce = engine.storage().latest_view().account(&account)?.map_or(0, |it| it.nonce);
    Ok((account.create(nonce), Some(deploy(None, code))))
}

#[cfg(test)]
mod tests {
    use super::*;
    use pervade_rpc_types::OfferItem;
    use serde_json::{Value, json};

    #[test]
    fn prices_by_the_hour_need_a_time_zone() {
        let parameters = |prices: Value| serde_json::from_value(json!({"registers": [{"prices": prices}]})).unwrap();
        let by_hour = json!([{"from": "06:00", "value": "0.34"}, {"from": "22:00", "value": "0.21"}]);
        let flat = OfferFile { parameters: parameters(json!([{"value": "0.3"}])), ..OfferFile::default() };
        assert!(check_tariff_zone(&flat).is_ok());

        let items = vec![OfferItem { parameters: parameters(by_hour.clone()), ..OfferItem::default() }];
        for file in [OfferFile { parameters: parameters(by_hour), ..flat.clone() }, OfferFile { items, ..flat }] {
            assert!(check_tariff_zone(&file).is_err_and(|error| error.to_string().contains("timeZone")));
            assert!(check_tariff_zone(&OfferFile { time_zone: Some("UTC".into()), ..file }).is_ok());
        }
    }
}
