//! For whom an agreement waits. The filters of the tables and the steps of an account both use these rules.
use crate::{
    Agreement, Agreements, amendments::is_open_to_referee, error::Result, mandates::Signer, proposals::has_objection,
    stake::Stake,
};
use alloy_primitives::{Address, B256};
use pervade_contracts::agreements::{Offer, Phase};
use pervade_rpc_types::{ActionKind, AgreementAction, PeriodStage};
use serde::{Deserialize, Serialize};
use std::ops::Range;

const ALWAYS: Range<u64> = 0..u64::MAX;

/// A step that an agreement needs from an account.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Wait {
    account: Address,
    /// The hash of the offer that is to be signed, or else of the one in force.
    offer_hash: B256,
    /// The period whose held amount is to be divided.
    period: Option<u32>,
    pub(super) kind: ActionKind,
    /// The Unix seconds in which it is needed, unless a transaction changes that.
    pub(super) times: Range<u64>,
    /// What a colleague's mandate must cover, if the account is a party.
    stake: Option<Stake>,
}

impl Wait {
    fn new(agreement: &Agreement, offer: &Offer, account: Address, kind: ActionKind, times: Range<u64>) -> Self {
        let is_party = [offer.supplier, offer.customer].contains(&account);
        let stake = is_party.then(|| Stake::within(agreement, offer));
        Self { account, offer_hash: offer.offer_hash(), period: None, kind, times, stake }
    }

    /// Returns the waits that a client may know of. Those of the referee depend on items that can be private.
    pub(crate) fn all_of(engine: &Agreements, agreement: &Agreement, has_private_role: bool) -> Result<Vec<Self>> {
        let offer = &agreement.offer;
        let state = &agreement.state;
        let funded = [(offer.supplier, state.supplierPeriods), (offer.customer, state.customerPeriods)];
        let wait = |account, kind, times| Self::new(agreement, offer, account, kind, times);
        let mut all = Vec::<Self>::new();

        if state.phase == Phase::Offered {
            all.extend(Self::for_signatures(engine, agreement, offer)?);
            let expired = offer.timing.expiry.saturating_add(1)..u64::MAX;
            let depositors = funded.iter().filter(|(_, periods)| *periods > 0);
            all.extend(depositors.map(|(party, _)| wait(*party, ActionKind::Decline, expired.clone())));
        }
        let possible = agreement.pending.iter().filter(|it| agreement.takes(&it.offer));
        for pending in possible.filter(|it| it.is_published && it.applies_to(agreement)) {
            let mut signatures = Self::for_signatures(engine, agreement, &pending.offer)?;
            let is_accepted = !signatures.iter().any(|it| it.kind == ActionKind::Accept);
            if !is_accepted && pending.referee_can_sign {
                // The referee cannot consent to another role without also signing in place of the party.
                signatures.retain(|it| it.account != pending.offer.referee);
            }
            if !is_accepted && has_objection(engine, agreement, pending)? {
                signatures.retain(|it| it.kind != ActionKind::Accept);
            }
            all.extend(signatures);
            if !is_accepted && is_open_to_referee(engine, agreement, pending, has_private_role)? {
                let times = 0..pending.offer.timing.expiry.saturating_add(1);
                all.push(Self::new(agreement, &pending.offer, pending.offer.referee, ActionKind::Consent, times));
            }
        }
        if state.phase != Phase::Active {
            return Ok(all);
        }

        // The agreement ends unless the next period is funded before the notice for the last funded one starts.
        let notice_seconds = u64::from(offer.timing.noticeSeconds);
        let until = offer.boundary(state.periods).saturating_sub(notice_seconds);
        for (party, periods) in funded.into_iter().filter(|(_, periods)| *periods < state.maxPeriods) {
            let from = offer.boundary(periods.saturating_sub(1)).saturating_sub(notice_seconds);
            all.push(wait(party, ActionKind::Fund, from..until));
        }

        for period in (0..state.decided).filter(|period| agreement.stage(*period) == PeriodStage::Held) {
            let proposed = agreement.proposed_shares(engine, period)?;
            let estimating = agreement.estimate_accepted_by(engine, period)?;
            let deciders = [offer.supplier, offer.customer, offer.referee].into_iter().filter(|it| !it.is_zero());
            let silent = deciders.filter(|it| !proposed.contains_key(it) && !estimating.contains(it));
            all.extend(
                silent.map(|account| Self { period: Some(period.into()), ..wait(account, ActionKind::Share, ALWAYS) }),
            );
        }
        Ok(all)
    }

    /// Returns the steps that would put a first offer or an amendment in force.
    fn for_signatures(engine: &Agreements, agreement: &Agreement, offer: &Offer) -> Result<Vec<Self>> {
        let parties = [offer.supplier, offer.customer];
        let times = 0..offer.timing.expiry.saturating_add(1);
        let wait = |account, kind| Self::new(agreement, offer, account, kind, times.clone());
        let Some(awaited) = agreement.still_awaited_by(engine, offer)? else { return Ok(Vec::new()) };
        if awaited.is_empty() {
            return Ok(parties.map(|party| wait(party, ActionKind::Proceed)).into());
        }
        let kind = |account| if parties.contains(&account) { ActionKind::Accept } else { ActionKind::Consent };
        Ok(awaited.into_iter().map(|account| wait(account, kind(account))).collect())
    }

    /// Returns whether it is a step that is listed for an account at the Unix second `now`.
    pub(crate) fn is_step(&self, step: &AgreementAction, signer: &Signer, now: u64) -> bool {
        let has_same_subject = step.period == self.period && step.offer_hash.is_none_or(|hash| hash == self.offer_hash);
        step.kind == self.kind && has_same_subject && self.times.contains(&now) && self.is_for(signer)
    }

    /// Returns whether an account can take the step: as its own, or as a colleague of a party.
    pub(super) fn is_for(&self, signer: &Signer) -> bool {
        self.account == signer.account
            || (self.account == signer.party && self.stake.is_some_and(|stake| signer.covers(stake)))
    }
}
