//! [`Stake`]: what a mandate must cover. This mirrors `Mandates.sol`.
use crate::Agreement;
use alloy_primitives::{Address, FixedBytes};
use pervade_contracts::agreements::Offer;
use serde::{Deserialize, Serialize};

/// The money that a signature puts at stake.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Stake {
    pub(crate) token: Address,
    pub(crate) currency: FixedBytes<3>,
    /// The most that can move in the smallest unit, or `None` if the chain cannot see that.
    pub(crate) value: Option<u128>,
}

impl Stake {
    /// Returns the stake of a first offer, or of a step under the offer in force.
    pub(crate) fn of(offer: &Offer) -> Self {
        Self::after(&[], offer)
    }

    /// Like [`Self::of`], but a proposed amendment counts together with all versions of its agreement.
    pub(crate) fn within(agreement: &Agreement, offer: &Offer) -> Self {
        if *offer == *agreement.offer {
            return Self::of(offer);
        }
        Self::after(&Vec::from_iter(agreement.versions.iter().map(|version| version.offer.as_ref())), offer)
    }

    fn after(earlier: &[&Offer], offer: &Offer) -> Self {
        let all = || earlier.iter().copied().chain([offer]);
        let limit = all().map(|it| it.money.maxCharge.max(it.money.maxCredit)).max().unwrap_or_default();
        let periods = offer.timing.boundaries.len().saturating_sub(1) as u128;
        let lump_sums = all().flat_map(|it| &it.amendment.lumpSums).map(|amount| amount.unsigned_abs());
        let value = lump_sums.fold(limit.saturating_mul(periods), u128::saturating_add);
        Self {
            token: offer.money.token,
            currency: offer.money.currency,
            value: (!offer.isConfidential).then_some(value),
        }
    }
}
