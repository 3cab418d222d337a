//! Describes one agreement for people.
use crate::{
    Agreement, Agreements, Viewer,
    actions::Actor,
    error::{AgreementError, Deadline, Result, refused},
    history::history,
    invoicing::Invoicing,
    names::{currency_of, named},
    next_step::next_step,
    proposals::has_objection,
    receivables::Receivable,
    review::{acceptor, sections},
    table::{Row, Sums},
    terms_in_force::terms_in_force,
};
use alloy_primitives::{Address, B256};
use pervade_contracts::agreements::{Amount, Annex, Item, Offer};
use pervade_history::HistoryError;
use pervade_rpc_types::{
    ActionKind, AgreementAmendment, AgreementDetails, AgreementPeriod, AgreementQuery, EscrowBalances, NamedAccount,
    PeriodStage, ProposedShare,
};
use pervade_terms::{
    money::{Currency, format_percent},
    offer::{Description, gap_bearer},
};
use std::collections::BTreeSet;

/// Returns `None` for a part of an agreement that the node lacks, or that the client may not see.
pub(crate) fn if_known<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(error @ AgreementError::History(HistoryError::Storage(_) | HistoryError::Internal { .. })) => Err(error),
        Err(error @ AgreementError::Damaged { .. }) => Err(error),
        result => Ok(result.ok()),
    }
}

/// Describes an agreement, with the steps that an account can take.
pub fn describe_agreement(engine: &Agreements, viewer: &Viewer, query: AgreementQuery) -> Result<AgreementDetails> {
    let AgreementQuery { agreement: id, account, item } = query;
    let agreement = Agreement::load(engine, id)?;
    let has_private_role = viewer.has_private_role;
    let offer = agreement.offer.as_ref();
    let annex = if_known(agreement.annex(engine, has_private_role))?;
    let row = Row::read(engine, &agreement, has_private_role)?;
    let view = row.view(has_private_role);
    let currency = currency_of(engine, offer)?;
    let overview = Overview { engine, agreement: &agreement, has_private_role, currency, bills: &view.bills };

    let actor = account.map(|account| Actor::new(engine, &agreement, account, has_private_role)).transpose()?;
    let actions = actor.map(|actor| actor.actions()).transpose()?.unwrap_or_default();
    let mut waits_for = Vec::new();
    for action in actions.iter().filter(|it| it.is_awaited) {
        if !waits_for.contains(&action.kind) {
            waits_for.push(action.kind);
        }
    }

    let can_amend = actions.iter().any(|it| it.kind == ActionKind::Amend);
    let amendable = annex.as_deref().filter(|_| can_amend);
    let item = item.unwrap_or(0) as usize;
    if item > 0 && item >= offer.itemCount as usize {
        return Err(refused("item", format!("the agreement has only {} items", offer.itemCount)));
    }
    let in_force = amendable.map(|annex| terms_in_force(engine, has_private_role, &agreement, annex, item));
    let next_step = next_step(&overview)?;

    let optional = |account: Address| (!account.is_zero()).then(|| named(engine, account)).transpose();
    Ok(AgreementDetails {
        summary: row.summary(view, waits_for, agreement.now()),
        next_step: next_step.to_string(),
        next_step_parts: next_step,
        arbiter: optional(offer.arbiter)?,
        referee: optional(offer.referee)?,
        payees: overview.all_named(offer.payees.iter().copied())?,
        invoicing_payees: annex.as_deref().map(|annex| Invoicing::of(offer, annex).invoicing_payees()),
        items: offer.itemCount,
        gaps_borne_by: gap_bearer(offer.money.gapBearer),
        devices: devices_in_force(offer, annex.as_deref(), agreement.now()),
        sections: sections(engine, has_private_role, offer, annex.as_deref())?,
        escrow: overview.escrow(),
        periods: overview.periods()?,
        amendments: overview.amendments()?,
        history: history(engine, &agreement)?,
        actions,
        terms_in_force: if_known(in_force.transpose())?.flatten(),
    })
}

/// Returns the things, fleets and streams that an offer names.
pub(crate) fn devices(offer: &Offer) -> BTreeSet<B256> {
    offer.things.iter().copied().chain(offer.streams.iter().map(|it| it.stream)).collect()
}

/// Returns what an offer names, without the things that only replaced sources or removed items have read.
fn devices_in_force(offer: &Offer, annex: Option<&Annex>, now: u64) -> Vec<B256> {
    let mut retired = BTreeSet::new();
    let mut in_force = BTreeSet::new();
    for item in annex.iter().flat_map(|annex| &annex.items) {
        let (past, current) = things_of(item, now.min(offer.end()));
        retired.extend(past);
        in_force.extend(current);
    }
    devices(offer).into_iter().filter(|thing| in_force.contains(thing) || !retired.contains(thing)).collect()
}

/// Returns the things that an item no longer reads at a Unix second, and those that it reads then or later.
fn things_of(item: &Item, time: u64) -> (Vec<B256>, Vec<B256>) {
    let mut current = Vec::from_iter(item.sources.iter().map(|source| source.thing));
    let mut past = Vec::new();
    for change in &item.sourceChanges {
        match current.get_mut(usize::from(change.source)).filter(|_| change.time <= time) {
            Some(thing) => past.push(std::mem::replace(thing, change.next.thing)),
            None => current.push(change.next.thing),
        }
    }
    if item.until != 0 && item.until < time {
        past.append(&mut current);
    }
    (past, current)
}

/// What one client can see of an agreement.
pub(crate) struct Overview<'a> {
    pub(crate) engine: &'a Agreements,
    pub(crate) agreement: &'a Agreement,
    pub(crate) has_private_role: bool,
    pub(crate) currency: Currency,
    pub(crate) bills: &'a [Receivable],
}

/// What a period with a held amount comes to, in the smallest unit.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Outcomes {
    pub(crate) by_default: i128,
    pub(crate) by_estimate: i128,
}

impl Overview<'_> {
    /// Returns what a period comes to by each rule, if it has a held amount that the client may see.
    pub(crate) fn outcomes(&self, period: u16) -> Result<Option<Outcomes>> {
        if self.agreement.stage(period) != PeriodStage::Held {
            return Ok(None);
        }
        let amounts = if_known(self.agreement.amounts(self.engine, period, self.has_private_role))?.flatten();
        Ok(amounts.map(|amounts| {
            let sum = |part: fn(&Amount) -> u128| {
                amounts.iter().map(|it| it.due.saturating_add_unsigned(part(it))).fold(0, i128::saturating_add)
            };
            Outcomes { by_default: sum(|it| it.byDefault), by_estimate: sum(|it| it.byEstimate) }
        }))
    }

    fn all_named(&self, accounts: impl IntoIterator<Item = Address>) -> Result<Vec<NamedAccount>> {
        accounts.into_iter().map(|account| named(self.engine, account)).collect()
    }

    fn escrow(&self) -> Option<EscrowBalances> {
        let Agreement { offer, state, .. } = self.agreement;
        let format = |balance: u128| self.currency.format(0_i128.saturating_add_unsigned(balance));
        (!offer.is_on_account()).then(|| EscrowBalances {
            supplier: format(state.supplierBalance),
            customer: format(state.customerBalance),
            funded_periods: state.periods.into(),
        })
    }

    fn periods(&self) -> Result<Vec<AgreementPeriod>> {
        let Self { engine, agreement, .. } = *self;
        let deadline = Deadline::of_call(engine);
        let format = |amount: i128| self.currency.format(amount);
        let mut periods = Vec::new();
        for (record, index) in agreement.periods.iter().zip(0_u16..) {
            deadline.check()?;
            let times = agreement.period(index);
            let stage = agreement.stage(index);
            let bills = Vec::from_iter(self.bills.iter().filter(|bill| bill.is_of_period(index)));
            let sums = Sums::of(bills.iter().copied()).filter(|_| !bills.is_empty());
            let outcomes = self.outcomes(index)?;
            let mut proposed_shares = Vec::new();
            for (party, shares) in agreement.proposed_shares(engine, index)? {
                let shares = shares.into_iter().map(format_percent).collect();
                proposed_shares.push(ProposedShare { account: named(engine, party)?, shares });
            }
            periods.push(AgreementPeriod {
                index: index.into(),
                start: times.start,
                end: times.end,
                stage,
                deadline: record.deadline.filter(|_| record.state.hasDeadline),
                due: sums.map(|sums| format(sums.due)),
                held: sums.map(|sums| format(sums.held)),
                by_default: outcomes.map(|it| format(it.by_default)),
                estimate: outcomes.map(|it| format(it.by_estimate)),
                proposed_shares,
                estimate_accepted_by: self.all_named(agreement.estimate_accepted_by(engine, index)?)?,
                due_date: bills.iter().filter_map(|bill| bill.due).map(|due| due.day).min().map(|day| day.to_string()),
                is_paid: stage == PeriodStage::Settled && bills.iter().all(|bill| bill.is_paid),
            });
        }
        Ok(periods)
    }

    fn amendments(&self) -> Result<Vec<AgreementAmendment>> {
        let Self { engine, agreement, .. } = *self;
        let deadline = Deadline::of_call(engine);
        let mut all = Vec::new();
        for version in agreement.versions.iter().skip(1) {
            let amendment = self.amendment(version.hash, &version.offer, deadline)?;
            all.push(AgreementAmendment { version: Some(version.number.into()), ..amendment });
        }
        let now = agreement.now();
        for pending in agreement.pending.iter().filter(|it| !it.has_expired(now) && it.applies_to(agreement)) {
            let Some(awaited) = agreement.still_awaited_by(engine, &pending.offer)? else { continue };
            let awaited = BTreeSet::from_iter(awaited);
            let has_objection =
                awaited.contains(&acceptor(&pending.offer)) && has_objection(engine, agreement, pending)?;
            let amendment = self.amendment(pending.hash, &pending.offer, deadline)?;
            all.push(AgreementAmendment {
                is_pending: true,
                awaited: self.all_named(awaited)?,
                has_objection,
                ..amendment
            });
        }
        Ok(all)
    }

    fn amendment(&self, hash: B256, offer: &Offer, deadline: Deadline) -> Result<AgreementAmendment> {
        let Self { engine, agreement, has_private_role, .. } = *self;
        let amendment = &offer.amendment;
        // The reason in an annex that an amendment keeps is that of an earlier one.
        let has_own_annex = agreement.items_key(hash) == Some(hash);
        let annex =
            has_own_annex.then(|| deadline.check().and_then(|()| agreement.annex_of(engine, hash, has_private_role)));
        let annex = annex.map(if_known).transpose()?.flatten();
        let sums = if_known(agreement.lump_sums_of(engine, hash, has_private_role))?.unwrap_or_default();
        let total = sums.into_iter().filter(|amount| *amount != 0).reduce(i128::saturating_add);
        Ok(AgreementAmendment {
            offer_hash: hash,
            proposer: named(engine, offer.proposer)?,
            reason: annex.and_then(|annex| Description::parse(annex.details.as_bytes()).reason),
            time: Some(amendment.time).filter(|time| *time != 0),
            expiry: offer.timing.expiry,
            corrects: amendment.isCorrection.then_some(amendment.period.into()),
            amount: total.map(|amount| self.currency.format(amount)),
            ..AgreementAmendment::default()
        })
    }
}
