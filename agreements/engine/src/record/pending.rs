//! The amendments that wait for signatures.
use super::{Agreement, Head};
use crate::error::Result;
use alloy_primitives::B256;
use alloy_sol_types::SolError;
use pervade_contracts::agreements::{AGREEMENTS_ADDRESS, AgreementState, IAgreements, Offer};
use pervade_evm_ext::CallOutcome;
use std::sync::Arc;

/// The gas of a trial of an amendment. The contract looks for a notice before it does anything else.
const TRIAL_GAS_MAX: u64 = 2_000_000;

/// The amendment that a party has proposed last. It may have expired.
#[derive(Debug, Clone)]
pub struct Pending {
    /// The hash of the offer.
    pub hash: B256,
    /// The offer.
    pub offer: Arc<Offer>,
    /// The block of its `AmendmentProposed` event.
    pub proposed_block: u64,
    /// Whether the referee can sign in place of the other party.
    pub referee_can_sign: bool,
    /// Whether the proposer has published all `annexBytes`, so that others can sign.
    pub is_published: bool,
    /// Whether it moves the end, and a party has given notice since.
    pub is_outdated: bool,
}

impl Pending {
    /// Returns whether it can no longer come into force at a Unix second.
    pub fn has_expired(&self, now: u64) -> bool {
        now > self.offer.timing.expiry
    }

    /// Returns whether neither a notice nor the decision of a period that it changes keeps it out of force for good.
    pub fn applies_to(&self, agreement: &Agreement) -> bool {
        !self.is_outdated && applies(&self.offer, &agreement.offer, &agreement.state, agreement.state.decided)
    }

    /// Returns whether it applies now, but would be void once the first undecided period is decided.
    pub fn changes_next_period_of(&self, agreement: &Agreement) -> bool {
        let next = agreement.state.decided.saturating_add(1);
        self.applies_to(agreement) && !applies(&self.offer, &agreement.offer, &agreement.state, next)
    }
}

/// Returns whether a notice has made a pending amendment void. No view says which came first, so this tries the amendment.
pub(super) fn is_outdated(head: &Head<'_>, offer: &Offer, current: &Offer, state: &AgreementState) -> Result<bool> {
    // The last decision shortens an agreement too, but voids the amendment anyway.
    if state.maxPeriods >= current.period_count() || state.decided >= state.maxPeriods {
        return Ok(false);
    }
    let call = IAgreements::proceedCall { offer: offer.clone(), period: 0 };
    let error = IAgreements::InvalidAmendment { fault: IAgreements::AmendmentFault::Outdated }.abi_encode();
    let outcome = head.outcome(AGREEMENTS_ADDRESS, &call, TRIAL_GAS_MAX)?;
    Ok(matches!(outcome, CallOutcome::Revert { output, .. } if output.starts_with(&error)))
}

/// Returns whether `_checkApplies` in `Amendments.sol` admits an amendment after a number of decided periods.
fn applies(offer: &Offer, current: &Offer, state: &AgreementState, decided: u16) -> bool {
    let timing = &offer.timing;
    let before = &current.timing;
    let reschedules = timing.boundaries != before.boundaries || timing.earlyEnd != before.earlyEnd;
    let has_new_limits =
        offer.money.maxCharge != current.money.maxCharge || offer.money.maxCredit != current.money.maxCredit;
    let binds_longer = timing.minimumEnd > before.minimumEnd || timing.noticeSeconds > before.noticeSeconds;
    let time = offer.amendment.time;

    let needs_a_period = time != 0 || reschedules || has_new_limits || binds_longer;
    let first_changed = state.maxPeriods.min(offer.period_count()).saturating_sub(1);
    let undecided_from = timing.boundaries.get(usize::from(decided)).copied().unwrap_or(u64::MAX);
    (!needs_a_period || decided < state.periods)
        && (!reschedules || decided <= first_changed)
        && (time == 0 || time >= undecided_from)
}

#[cfg(test)]
mod tests {
    use super::*;
    use pervade_contracts::agreements::Phase;

    /// Returns how many of the three periods from 100 to 400 can be decided before a change becomes void.
    fn lasts(change: impl Fn(&mut Offer)) -> Option<u16> {
        let mut current = Offer::default();
        current.timing.boundaries = vec![100, 200, 300, 400];
        let mut offer = current.clone();
        change(&mut offer);
        let state = AgreementState {
            offerHash: B256::ZERO,
            phase: Phase::Active,
            hasNamedArbiter: false,
            offeredBlock: 1,
            billedUntil: 100,
            version: 0,
            publishedBytes: 0,
            periods: 3,
            decided: 0,
            supplierPeriods: 3,
            customerPeriods: 3,
            maxPeriods: 3,
            supplierBalance: 0,
            customerBalance: 0,
            supplier: Default::default(),
            customer: Default::default(),
            expiry: 0,
            notes: 0,
            notedBlock: 0,
        };
        (0..=3).rfind(|decided| applies(&offer, &current, &state, *decided))
    }

    #[test]
    fn an_amendment_lasts_until_the_first_period_that_it_changes_is_decided() {
        assert_eq!([99, 199, 200].map(|time| lasts(|it| it.amendment.time = time)), [None, Some(0), Some(1)]);
        // An end at a boundary makes the period before it the last one.
        assert_eq!([100, 200, 201].map(|end| lasts(|it| it.timing.earlyEnd = end)), [Some(0), Some(0), Some(1)]);
        assert_eq!(lasts(|it| it.timing.boundaries.push(500)), Some(2));
        assert_eq!(lasts(|it| it.timing.boundaries[3] = 450), Some(2));
        assert_eq!(lasts(|it| it.money.maxCharge = 1), Some(2));
        assert_eq!(lasts(|it| it.amendment.isCorrection = true), Some(3));
    }
}
