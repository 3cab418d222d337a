//! The steps that conclude a payment: the note of one outside the contract, and the withdrawal from the escrow.
use super::{Actor, money, prepared, unprepared};
use crate::{
    details::if_known,
    documents::{BillId, Charged},
    error::{Result, invalid},
    names::token_currency,
    record::{Head, contract},
};
use alloy_primitives::{Address, U256, hex};
use pervade_contracts::agreements::{AGREEMENTS_ADDRESS, IAgreements};
use pervade_evm_ext::{CallOutcome, revert_reason};
use pervade_rpc_types::{ActionKind, AgreementAction};
use std::collections::BTreeSet;

/// The longest note of a payment that the contract accepts.
const NOTE_BYTES_MAX: usize = 140;
/// The gas of a trial withdrawal, which runs the code of a token or of the recipient.
const PAYOUT_GAS_MAX: u64 = 2_000_000;
/// The longest reason of a token that is shown.
const REASON_CHARS_MAX: usize = 200;

/// Returns the payees whose payment the account would record as the creditor. For a negative amount, that is the
/// customer. Otherwise a payee records its own, and a supplier that is no payee all of them.
///
/// A `version` other than zero stands for that amendment's lump sums.
fn unpaid(actor: &Actor<'_>, period: u16, version: u16) -> Result<BTreeSet<u16>> {
    let Actor { engine, agreement, .. } = *actor;
    let offer = &agreement.offer;
    let is_payee = offer.payees.iter().any(|payee| actor.invoicing.contains(payee));
    let is_supplier = actor.invoicing.contains(&offer.supplier);
    let is_customer = actor.invoicing.contains(&offer.customer);
    let is_open = version == 0 && agreement.record(period)?.settled.is_none();
    if is_open || !(is_payee || is_supplier || is_customer) {
        return Ok(BTreeSet::new());
    }

    let dues = if version == 0 {
        let amounts = if_known(agreement.amounts(engine, period, actor.has_private_role))?.flatten();
        amounts.unwrap_or_default().iter().map(|amount| amount.due).collect()
    } else {
        if_known(agreement.lump_sums(engine, version, actor.has_private_role))?.unwrap_or_default()
    };
    let mut unpaid = match version {
        0 => agreement.unpaid(engine, period, &dues)?,
        _ => agreement.unpaid_lump_sums(engine, version, &dues)?,
    };
    unpaid.retain(|&payee| match dues.get(usize::from(payee)) {
        Some(..0) => is_customer,
        // Only the annex shows whether a confidential amendment has lump sums.
        None | Some(0) if version != 0 => false,
        _ if is_payee => actor.invoicing.contains(&offer.payees[usize::from(payee)]),
        _ => is_supplier,
    });

    let charged = if version == 0 { Charged::Period(period) } else { Charged::LumpSum(version) };
    let mut payees = BTreeSet::new();
    for payee in unpaid {
        let amount = dues.get(usize::from(payee)).copied().unwrap_or(0);
        if is_paid_outside(actor, BillId { charged, payee }, amount)? {
            payees.insert(payee);
        }
    }
    Ok(payees)
}

/// Returns whether any part of a bill or of its invoice is paid outside the contract.
fn is_paid_outside(actor: &Actor<'_>, bill: BillId, amount: i128) -> Result<bool> {
    if actor.agreement.offer.is_on_account() || actor.shortfalls.of(bill) != 0 {
        return Ok(true);
    }
    let issues = if_known(actor.documents.issues(bill))?.unwrap_or_default();
    Ok(issues.last().is_some_and(|issue| issue.added_vat(amount) != 0))
}

fn bill_name(actor: &Actor<'_>, period: u16, version: u16) -> String {
    match actor.agreement.versions.get(usize::from(version)).map(|it| &it.offer.amendment) {
        Some(amendment) if amendment.isCorrection => {
            format!("the correction of period {} (amendment {version})", amendment.period + 1)
        }
        _ if version != 0 => format!("the fee of amendment {version}"),
        _ => format!("period {}", period + 1),
    }
}

fn note_step(actor: &Actor<'_>, period: u16, version: u16) -> Result<Option<AgreementAction>> {
    let label = format!("Record the payment of {}", bill_name(actor, period, version));
    Ok((!unpaid(actor, period, version)?.is_empty()).then(|| unprepared(ActionKind::RecordPayment, label)))
}

pub(super) fn unpaid_period(actor: &Actor<'_>, period: u16) -> Result<Option<AgreementAction>> {
    note_step(actor, period, 0)
}

pub(super) fn unpaid_lump_sum(actor: &Actor<'_>, version: u16) -> Result<Option<AgreementAction>> {
    Ok(note_step(actor, 0, version)?.map(|step| AgreementAction { version: Some(version.into()), ..step }))
}

pub(super) fn record_payment(actor: &Actor<'_>, period: u16, version: u16, note: &str) -> Result<AgreementAction> {
    if note.len() > NOTE_BYTES_MAX {
        return Err(invalid(format!("reference: use at most {NOTE_BYTES_MAX} bytes")));
    }
    let label = format!("Record that {} has been paid", bill_name(actor, period, version));
    let record = |payee| {
        let call = IAgreements::recordPaymentCall { offer: actor.offer(), period, version, payee, note: note.into() };
        prepared(&label, &call, U256::ZERO)
    };
    let transactions = unpaid(actor, period, version)?.into_iter().map(record).collect();
    Ok(AgreementAction { transactions, ..unprepared(ActionKind::RecordPayment, label) })
}

/// Returns the withdrawal of the credit from all agreements, in ether and in this one's token.
///
/// Credit goes only to its owner. A payout that would fail gets no transaction, so that it blocks no other one, and
/// the label names its cause.
pub(super) fn withdrawal(actor: &Actor<'_>) -> Result<Option<AgreementAction>> {
    let engine = actor.engine;
    let mut payable = Vec::new();
    let mut failures = Vec::new();
    let mut transactions = Vec::new();
    for account in actor.companies.iter().copied() {
        for token in BTreeSet::from([Address::ZERO, actor.agreement.offer.money.token]) {
            let credit = contract(engine, &IAgreements::creditOfCall { account, token })?;
            if credit.is_zero() {
                continue;
            }
            let mut amount = money(&token_currency(engine, token)?, credit);
            if account != actor.account {
                amount = format!("{amount} to {}", actor.name(account)?);
            }
            let call = IAgreements::withdrawCall { account, token, to: account };
            match cause(&Head::new(engine)?.outcome(AGREEMENTS_ADDRESS, &call, PAYOUT_GAS_MAX)?) {
                Some(cause) => failures.push(format!("The payout of {amount} fails, and the credit stays: {cause}")),
                None => {
                    transactions.push(prepared(format!("Withdraw {amount}"), &call, U256::ZERO));
                    payable.push(amount);
                }
            }
        }
    }
    let paid = (!payable.is_empty()).then(|| format!("Withdraw {}", payable.join(" and ")));
    let label = Vec::from_iter(paid.into_iter().chain(failures)).join(". ");
    Ok((!label.is_empty()).then(|| AgreementAction { transactions, ..unprepared(ActionKind::Withdraw, label) }))
}

/// Returns why a payout has failed, in the words of the token or of the recipient.
fn cause(outcome: &CallOutcome) -> Option<String> {
    let cause = match outcome {
        CallOutcome::Success { .. } => return None,
        CallOutcome::Halt { message, .. } => message.clone(),
        CallOutcome::Revert { output, .. } => revert_reason(output).unwrap_or_else(|| {
            format!("it was refused with the error {}", hex::encode_prefixed(output.get(..4).unwrap_or_default()))
        }),
    };
    Some(cause.chars().take(REASON_CHARS_MAX).collect())
}
