//! Says what an agreement waits for, and for whom.
use crate::{
    amendments::is_open_to_referee,
    details::{Overview, if_known},
    error::Result,
    names::named,
    record::contract,
};
use alloy_primitives::Address;
use pervade_contracts::agreements::{Bearer, IAgreements, Phase};
use pervade_rpc_types::{AgreementStatus, PeriodStage};
use std::collections::{BTreeMap, BTreeSet};

/// Returns one or more sentences.
pub(crate) fn next_step(overview: &Overview<'_>) -> Result<String> {
    let step = NextStep(overview);
    let mut sentences = step.progress()?;
    sentences.extend(step.amendments()?);
    sentences.extend(step.payments()?);
    let problems = overview.engine.host.iter().flat_map(|host| host.problems(Some(overview.agreement.id)));
    sentences.extend(problems.map(|problem| format!("This node cannot settle the agreement: {problem}.")));
    Ok(sentences.join(" "))
}

struct NextStep<'a>(&'a Overview<'a>);

impl NextStep<'_> {
    /// Returns the names of some accounts' members, each once.
    fn names(&self, accounts: impl IntoIterator<Item = Address>) -> Result<String> {
        let name = |it: Address| named(self.0.engine, it).map(|named| named.member.unwrap_or_else(|| it.to_string()));
        let all = accounts.into_iter().map(name).collect::<Result<BTreeSet<_>>>()?;
        Ok(Vec::from_iter(all).join(" and "))
    }

    fn progress(&self) -> Result<Vec<String>> {
        let Overview { engine, agreement, .. } = *self.0;
        let sentence = match (agreement.status(), agreement.state.phase) {
            (AgreementStatus::Offered, _) => match self.names(agreement.awaited(engine)?)?.as_str() {
                "" => "Everyone has consented, so anyone can start the agreement.".into(),
                awaited => format!("The offer is waiting for {awaited}."),
            },
            (AgreementStatus::Declined, Phase::Offered) => "The offer has expired.".into(),
            (AgreementStatus::Declined, _) => "The offer was declined or withdrawn.".into(),
            (AgreementStatus::Ended, _) if agreement.periods.is_empty() => "The agreement was canceled.".into(),
            (AgreementStatus::Ended, _) => "All periods are settled.".into(),
            (AgreementStatus::Active, _) => return self.periods(),
        };
        Ok(vec![sentence])
    }

    /// Describes the first period with a held amount, and the first undecided one unless that needs no one.
    fn periods(&self) -> Result<Vec<String>> {
        let agreement = self.0.agreement;
        let next = agreement.state.decided;
        let held = (0..next).find(|period| agreement.stage(*period) == PeriodStage::Held);
        let mut sentences = Vec::from_iter(held.map(|period| self.held(period)).transpose()?);
        let step = match agreement.stage(next) {
            PeriodStage::Open | PeriodStage::Closed => self.statements()?,
            PeriodStage::Disputed => self.dispute(next)?,
            _ if held.is_some() => return Ok(sentences),
            PeriodStage::Running => "is running. The parties' nodes bill it when it ends.".into(),
            _ => "has not started.".into(),
        };
        sentences.push(format!("Period {} {step}", next + 1));
        Ok(sentences)
    }

    fn statements(&self) -> Result<String> {
        let Overview { engine, agreement, .. } = *self.0;
        let mut silent = Vec::new();
        for party in [agreement.offer.supplier, agreement.offer.customer] {
            let stated = contract(engine, &IAgreements::statementOfCall { id: agreement.id, party })?;
            silent.extend(stated.statement.is_zero().then_some(party));
        }
        Ok(match self.names(silent)?.as_str() {
            "" => "is waiting for late readings until its deadline.".into(),
            silent => format!("has ended, and is waiting for the statement of {silent}."),
        })
    }

    fn dispute(&self, period: u16) -> Result<String> {
        let agreement = self.0.agreement;
        let offer = &agreement.offer;
        if offer.arbiter.is_zero() {
            return Ok("is disputed, and is waiting for the validators to decide.".into());
        }
        let waiting = format!("is disputed, and is waiting for {} to decide.", self.names([offer.arbiter])?);
        if !agreement.record(period)?.state.hasPassed {
            return Ok(waiting);
        }
        let mut ways = vec!["both parties can name another arbiter".to_owned()];
        if !offer.referee.is_zero() {
            ways.push(format!("one party can do so with the consent of {}", self.names([offer.referee])?));
        }
        if offer.is_public() {
            ways.push("one party alone can name the validators".into());
        }
        Ok(format!("{waiting} The arbiter is overdue. With an amendment, {}.", ways.join(", or ")))
    }

    fn held(&self, period: u16) -> Result<String> {
        let Overview { engine, agreement, .. } = *self.0;
        let offer = &agreement.offer;
        let parties = [offer.supplier, offer.customer];
        let proposed = agreement.proposed_shares(engine, period)?;
        let estimating = agreement.estimate_accepted_by(engine, period)?;
        let silent =
            Vec::from_iter(parties.into_iter().filter(|it| !proposed.contains_key(it) && !estimating.contains(it)));
        let mut deciders = match silent[..] {
            [] => format!("{} to agree", self.names(parties)?),
            _ => format!("{} to divide it", self.names(silent)?),
        };
        if !offer.referee.is_zero() {
            deciders += &format!(", or for {} to rule", self.names([offer.referee])?);
        }

        let outcomes = self.0.outcomes(period)?;
        let total = |amount: Option<i128>| amount.map(|it| format!(", for a total of {}", self.0.currency.show(it)));
        let by_default = total(outcomes.map(|it| it.by_default)).unwrap_or_default();
        let by_estimate = total(outcomes.map(|it| it.by_estimate)).unwrap_or_default();
        let when = match agreement.record(period)?.state.hasPassed {
            true => "The deadline has passed, so anyone can settle it",
            false => "After the deadline, it is settled",
        };
        let (bearer, other) = match offer.money.gapBearer {
            Bearer::Supplier => (offer.supplier, offer.customer),
            Bearer::Customer => (offer.customer, offer.supplier),
            _ => (Address::ZERO, Address::ZERO),
        };
        let outcome = if bearer.is_zero() {
            format!("{when} at the estimate{by_default}.")
        } else {
            let bearer = self.names([bearer])?;
            let other = self.names([other])?;
            format!("{when} against {bearer}{by_default}. Until then, {other} can accept the estimate{by_estimate}.")
        };
        let number = period + 1;
        Ok(format!("Period {number} has a held amount for missing readings, and is waiting for {deciders}. {outcome}"))
    }

    fn amendments(&self) -> Result<Vec<String>> {
        let Overview { engine, agreement, has_private_role, .. } = *self.0;
        let mut sentences = Vec::new();
        for pending in agreement.pending.iter().filter(|it| !it.has_expired(agreement.now())) {
            let offer = &pending.offer;
            let proposer = self.names([offer.proposer])?;
            let awaited = if_known(agreement.awaited_by(engine, offer))?.unwrap_or_default();
            let other = if offer.proposer == offer.supplier { offer.customer } else { offer.supplier };
            let state = if pending.is_outdated {
                "is void, because a party has given notice since".to_owned()
            } else if !pending.applies_to(agreement) {
                "is void, because a period that it changes has been decided".to_owned()
            } else if !pending.is_published {
                format!("is waiting for {proposer} to publish the rest of it")
            } else if awaited.is_empty() {
                "has all signatures, so anyone can put it in force".to_owned()
            } else if awaited.contains(&other) && is_open_to_referee(engine, agreement, pending, has_private_role)? {
                let referee = self.names([offer.referee])?;
                format!("is waiting for {}, and {referee} can be asked to sign as the referee", self.names(awaited)?)
            } else {
                format!("is waiting for {}", self.names(awaited)?)
            };
            sentences.push(format!("The amendment of {proposer} {state}."));
        }
        Ok(sentences)
    }

    /// Returns a sentence for the unpaid bills on account, or sentences on what an escrow leaves to be collected.
    fn payments(&self) -> Result<Vec<String>> {
        let offer = &self.0.agreement.offer;
        let unpaid = Vec::from_iter(self.0.bills.iter().filter(|bill| bill.settled_at.is_some() && !bill.is_paid));
        if offer.is_on_account() {
            let payers = unpaid.iter().map(|bill| if bill.unpaid < 0 { offer.supplier } else { offer.customer });
            let payers = self.names(BTreeSet::from_iter(payers))?;
            return Ok(match unpaid.len() {
                0 => Vec::new(),
                1 => vec![format!("One bill is waiting for its payment by {payers}.")],
                count => vec![format!("{count} bills are waiting for their payment by {payers}.")],
            });
        }

        let mut owed = BTreeMap::<Address, Debt>::new();
        for bill in unpaid {
            let payee = offer.payees.get(usize::from(bill.id.payee)).copied().unwrap_or(offer.supplier);
            let debt = owed.entry(if bill.unpaid < 0 { offer.customer } else { payee }).or_default();
            let shortfall = bill.unpaid.saturating_sub(bill.unpaid_vat);
            debt.shortfall = debt.shortfall.saturating_add(shortfall.saturating_abs());
            debt.vat = debt.vat.saturating_add(bill.unpaid_vat.saturating_abs());
        }

        let mut sentences = Vec::new();
        for (creditor, debt) in owed {
            let creditor = self.names([creditor])?;
            if debt.shortfall != 0 {
                let amount = self.0.currency.show(debt.shortfall);
                sentences.push(format!(
                    "The escrow could not pay {amount} to {creditor}, who must collect it in another way."
                ));
            }
            if debt.vat != 0 {
                let amount = self.0.currency.show(debt.vat);
                sentences
                    .push(format!("The escrow pays no added VAT, so {creditor} must collect {amount} separately."));
            }
        }
        Ok(sentences)
    }
}

/// What an escrow has not paid to one creditor, in the smallest unit.
#[derive(Default)]
struct Debt {
    shortfall: i128,
    vat: i128,
}
