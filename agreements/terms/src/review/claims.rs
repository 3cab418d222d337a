//! Tells the chain what a customer's signature pays for, so that it can refuse one that a review could not see.
//!
//! Two offers that pay for the same readings have conflicting claims. Claims are public, so whoever knows a private
//! device's key must not be able to find it in them. A node therefore hashes keys with a secret. Claims with different
//! secrets cannot be compared, and always conflict.
use super::payments::{Billing, paid_for};
use crate::parameters::Schema;
use alloy_primitives::{B256, FixedBytes, keccak256};
use pervade_contracts::agreements::{Annex, Claim, Offer, Source};
use std::collections::BTreeMap;

/// The most claims of a signature. Each one can cost a new storage slot.
pub(super) const CLAIMS_MAX: usize = 64;

/// The topic that stands for all devices. An offer that names its own devices shares it with those that name keys in
/// the same way.
const ALL_DEVICES: B256 = B256::ZERO;
/// The group of the offers whose keys are named without a secret.
const PLAIN_KEYS: u32 = 1;
/// The group that conflicts with every other claim on its topic.
const EXCLUSIVE: u32 = 0;

/// Returns the claims with which a customer signs a first offer, or an amendment of the `current` one.
///
/// `secret` hides the keys. Without it, an offer with a private key claims all devices.
pub fn claims(offer: &Offer, annex: &Annex, current: Option<&Offer>, secret: Option<B256>) -> Vec<Claim> {
    let pays_for_the_same = |current: &Offer| {
        current.annexRoot == offer.annexRoot
            && current.timing.boundaries == offer.timing.boundaries
            && current.timing.earlyEnd == offer.timing.earlyEnd
    };
    if current.is_some_and(pays_for_the_same) {
        return Vec::new();
    }
    let groups = named_devices(offer, annex, secret).unwrap_or_else(|| BTreeMap::from([(ALL_DEVICES, EXCLUSIVE)]));
    let claim = |(name, group): (B256, u32)| Claim { topic: FixedBytes::from_slice(&keccak256(name)[..16]), group };
    groups.into_iter().map(claim).collect()
}

/// Returns the group for each topic, or `None` if there are too many or the offer keeps its devices secret.
fn named_devices(offer: &Offer, annex: &Annex, secret: Option<B256>) -> Option<BTreeMap<B256, u32>> {
    let template = Schema::of_code(offer.termsHash, None).ok();
    let agreed = offer.boundary(0)..offer.end();
    let mut groups = BTreeMap::from([(ALL_DEVICES, secret.map_or(PLAIN_KEYS, group_of_secret))]);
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
            // A public key is hidden too, because a private device can have the same one.
            let key = match (billing.key(), secret) {
                (Some(key), Some(secret)) => Some(keccak256([secret.0, key.0].concat())),
                (Some(_), None) if is_private => return None,
                (key, _) => key,
            };
            for name in [billing.name()].into_iter().chain(key) {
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

/// Returns the group of the offers whose keys a secret hides. It is neither [`EXCLUSIVE`] nor [`PLAIN_KEYS`].
fn group_of_secret(secret: B256) -> u32 {
    let [a, b, c, d, ..] = keccak256(secret).0;
    u32::from_be_bytes([a, b, c, d]).max(PLAIN_KEYS + 1)
}

/// Returns the group of the sources that differ only in their subjects.
fn group_of(source: &Source) -> u32 {
    let [a, b, c, d, ..] = keccak256([source.thing.0, source.mappingId.0].concat()).0;
    u32::from_be_bytes([a, b, c, d])
}
