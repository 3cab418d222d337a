//! Tells the chain what a customer's signature pays for, so that it can refuse one that a review could not see.
//!
//! Two offers that pay for the same readings have conflicting claims. The only exception is one key under two names,
//! of which one is private. Claims are public, and must not reveal more than the offer does.
use super::payments::{Billing, paid_for};
use crate::parameters::Schema;
use alloy_primitives::{B256, FixedBytes, keccak256};
use pervade_contracts::agreements::{Annex, Claim, Offer, Source};
use std::collections::BTreeMap;

/// The most claims of a signature. Each one can cost a new storage slot.
pub(super) const CLAIMS_MAX: usize = 64;

/// The topic that stands for all devices. An offer that names its own devices shares it with others that do.
const ALL_DEVICES: B256 = B256::ZERO;
const NAMES_ITS_DEVICES: u32 = 1;
/// The group that conflicts with every other claim on its topic.
const EXCLUSIVE: u32 = 0;

/// Returns the claims with which a customer signs a first offer, or an amendment of the `current` one.
pub fn claims(offer: &Offer, annex: &Annex, current: Option<&Offer>) -> Vec<Claim> {
    let pays_for_the_same = |current: &Offer| {
        current.annexRoot == offer.annexRoot
            && current.timing.boundaries == offer.timing.boundaries
            && current.timing.earlyEnd == offer.timing.earlyEnd
    };
    if current.is_some_and(pays_for_the_same) {
        return Vec::new();
    }
    let groups = named_devices(offer, annex).unwrap_or_else(|| BTreeMap::from([(ALL_DEVICES, EXCLUSIVE)]));
    let claim = |(name, group): (B256, u32)| Claim { topic: FixedBytes::from_slice(&keccak256(name)[..16]), group };
    groups.into_iter().map(claim).collect()
}

/// Returns the group for each topic, or `None` if there are too many or the offer keeps its devices secret.
fn named_devices(offer: &Offer, annex: &Annex) -> Option<BTreeMap<B256, u32>> {
    let template = Schema::of_code(offer.termsHash, None).ok();
    let agreed = offer.boundary(0)..offer.end();
    let mut groups = BTreeMap::from([(ALL_DEVICES, NAMES_ITS_DEVICES)]);
    for item in &annex.items {
        for billing in Billing::of(0, item, paid_for(template.as_ref(), item), &agreed) {
            let source = billing.source;
            let mut shared = offer.streams.iter().filter(|it| it.stream == source.thing).peekable();
            let is_private = shared.peek().is_some();
            if is_private && !shared.any(|it| it.device == source.device) {
                return None;
            }

            // Offers for different subjects of one source share the device, such as the loads in a provider's feed.
            let has_subject = offer.is_public() && !source.subject.is_zero();
            let group = if has_subject { group_of(source) } else { EXCLUSIVE };
            if has_subject {
                groups.insert(keccak256([source.thing.0, source.subject.0].concat()), EXCLUSIVE);
            }
            // Whoever knows a private device's key could otherwise find its agreements.
            for name in billing.identities().take(if is_private { 1 } else { 2 }) {
                let known = groups.entry(name).or_insert(group);
                if *known != group {
                    *known = EXCLUSIVE;
                }
            }
        }
        if groups.len() > CLAIMS_MAX {
            return None;
        }
    }
    Some(groups)
}

/// Returns the group of the sources that differ only in their subjects.
fn group_of(source: &Source) -> u32 {
    let [a, b, c, d, ..] = keccak256([source.thing.0, source.mappingId.0].concat()).0;
    u32::from_be_bytes([a, b, c, d])
}
