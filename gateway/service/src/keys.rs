//! A cache of device keys for verifying signatures as the chain does. A forged message would otherwise cost gas and
//! displace a valid one.
use super::{chain::Chain, limits::KEYS_MAX};
use alloy_primitives::{B256, keccak256};
use pervade_attestation::{CountingMeter, KeyType, PublicKey};
use pervade_contracts::{DeviceMessage, IThings, SigningDomain, digest};
use pervade_link::ThingKey;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

/// The registered key of a thing and the generation that it signs for.
struct DeviceKey {
    generation: u64,
    /// The fleet of an instance, whose transfer or retirement invalidates the key.
    fleet: Option<B256>,
    key: PublicKey,
    /// The highest sequence number that has been verified.
    newest: Option<u64>,
}

impl DeviceKey {
    /// Returns `None` if the thing has no key.
    fn new(registered: &ThingKey) -> Option<Self> {
        let key = PublicKey::from_raw(KeyType::from_index(registered.key_type)?, &registered.key).ok()?;
        Some(Self { generation: registered.generation, fleet: registered.fleet, key, newest: None })
    }

    fn has_signed(&self, message: &IThings::Message, domain: SigningDomain) -> bool {
        let signed = DeviceMessage::of(message, self.generation, keccak256(&message.payload));
        self.key.verify_device(&digest(&signed, domain).0, &message.signature, &mut CountingMeter::default()).is_ok()
    }
}

/// The keys of things, as of the last processed block or later.
#[derive(Default)]
pub(super) struct KeyCache {
    /// The cached keys. `None` means that the thing has no key or does not exist.
    known: BTreeMap<B256, Option<DeviceKey>>,
}

impl KeyCache {
    /// Invalidates the entries of things that have changed, and of the instances of such fleets.
    pub(super) fn forget(&mut self, things: &BTreeSet<B256>) {
        if things.is_empty() {
            return;
        }
        let has_changed_fleet = |key: &DeviceKey| key.fleet.is_some_and(|fleet| things.contains(&fleet));
        self.known.retain(|thing, key| !things.contains(thing) && !key.as_ref().is_some_and(has_changed_fleet));
    }

    /// Returns whether the cache has an entry for a thing.
    pub(super) fn has(&self, thing: B256) -> bool {
        self.known.contains_key(&thing)
    }

    /// Returns whether a message is signed with the cached key of its thing.
    pub(super) fn verify(&mut self, message: &IThings::Message, domain: SigningDomain) -> bool {
        let signer = self.known.get_mut(&message.thing).and_then(Option::as_mut);
        let Some(signer) = signer.filter(|signer| signer.has_signed(message, domain)) else { return false };
        signer.newest = signer.newest.max(Some(message.sequence));
        true
    }

    /// Returns whether a message follows all verified ones of its thing, of which there is at least one.
    pub(super) fn is_newest(&self, message: &IThings::Message) -> bool {
        let newest = self.known.get(&message.thing).and_then(|signer| signer.as_ref()?.newest);
        newest.is_some_and(|newest| message.sequence > newest)
    }

    /// Returns whether a message is signed with the cached key of its thing, or that key is not cached.
    pub(super) fn may_be_genuine(&self, message: &IThings::Message, domain: SigningDomain) -> bool {
        let may_have_signed =
            |cached: &Option<DeviceKey>| cached.as_ref().is_some_and(|key| key.has_signed(message, domain));
        self.known.get(&message.thing).is_none_or(may_have_signed)
    }

    /// Removes as few other keys as `things` need. It takes the lowest IDs, because devices report in turn: the key that
    /// has been unused for the longest time is the next one to be needed.
    fn make_room(&mut self, things: &BTreeSet<B256>, capacity: usize) {
        let needed = self.known.len() + things.iter().filter(|thing| !self.has(**thing)).count();
        let others = self.known.keys().filter(|thing| !things.contains(*thing));
        for thing in Vec::from_iter(others.take(needed.saturating_sub(capacity)).copied()) {
            self.known.remove(&thing);
        }
    }

    /// Loads the missing keys of a batch's things with one call. They stay missing if it fails.
    pub(super) async fn read(&mut self, chain: &Chain, things: BTreeSet<B256>) {
        self.make_room(&things, KEYS_MAX);
        let things: Vec<B256> = things.into_iter().filter(|thing| !self.has(*thing)).collect();
        if things.is_empty() {
            return;
        }
        match chain.rpc::<Vec<Option<ThingKey>>>("link_keys", json!(things)).await {
            Ok(keys) => {
                let keys = keys.iter().map(|key| key.as_ref().and_then(DeviceKey::new));
                self.known.extend(things.into_iter().zip(keys));
            }
            Err(error) => tracing::debug!(%error, "failed to load device keys"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fleet_that_exceeds_the_cache_misses_only_its_excess() {
        let mut cache = KeyCache::default();
        let misses = [(); 3].map(|()| {
            let mut misses = 0;
            for thing in (0..110).map(B256::with_last_byte) {
                cache.make_room(&[thing].into(), 100);
                misses += usize::from(cache.known.insert(thing, None).is_none());
                assert!(cache.known.len() <= 100);
            }
            misses
        });
        assert_eq!(misses, [110, 11, 11]);
    }
}
