//! A cache of device keys for verifying signatures as the chain does. A forged message would otherwise cost gas and
//! displace a valid one.
use super::{chain::Chain, limits::KEYS_MAX};
use alloy_primitives::{B256, keccak256};
use pervade_attestation::{CountingMeter, KeyType, PublicKey};
use pervade_contracts::{DeviceMessage, IThings, SigningDomain, digest_with};
use pervade_link::ThingKey;
use serde_json::json;
use std::{
    collections::{BTreeMap, BTreeSet},
    num::NonZero,
    sync::LazyLock,
};

/// The fewest signatures that are worth waking a further thread.
const SHARE_MIN: usize = 8;

static CORES: LazyLock<usize> = LazyLock::new(|| std::thread::available_parallelism().map_or(1, NonZero::get));

/// The result of verifying a message's signature.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Authenticity {
    Genuine,
    /// The thing has another key, or none.
    Mismatch,
    /// The thing's key is not cached, so only the chain can tell.
    Unknown,
}

/// The registered key of a thing and the generation that it signs for.
#[derive(Clone)]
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

    fn has_signed(&self, message: &IThings::Message, domain_separator: B256) -> bool {
        let signed = DeviceMessage::of(message, self.generation, keccak256(&message.payload));
        let digest = digest_with(&signed, domain_separator);
        self.key.verify_device(&digest.0, &message.signature, &mut CountingMeter::default()).is_ok()
    }
}

/// A message with a copy of its thing's entry in the cache, so that another thread can verify it.
struct SignatureCheck {
    message: IThings::Message,
    is_cached: bool,
    key: Option<DeviceKey>,
}

impl SignatureCheck {
    fn run(&self, domain_separator: B256) -> Authenticity {
        match &self.key {
            Some(key) if key.has_signed(&self.message, domain_separator) => Authenticity::Genuine,
            _ if self.is_cached => Authenticity::Mismatch,
            _ => Authenticity::Unknown,
        }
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
    fn has(&self, thing: B256) -> bool {
        self.known.contains_key(&thing)
    }

    /// Verifies messages against the cached keys of their things, on all cores. The results have the messages' order.
    pub(super) async fn verify(&self, messages: &[&IThings::Message], domain: SigningDomain) -> Vec<Authenticity> {
        if messages.is_empty() {
            return Vec::new();
        }
        let separator = domain.eip712().separator();
        let share_size = messages.len().div_ceil(*CORES).max(SHARE_MIN);
        let mut tasks = Vec::new();
        for share in messages.chunks(share_size) {
            let checks = Vec::from_iter(share.iter().map(|message| self.check_of(message)));
            let run = move || Vec::from_iter(checks.iter().map(|check| check.run(separator)));
            tasks.push((share.len(), tokio::task::spawn_blocking(run)));
        }

        let mut results = Vec::with_capacity(messages.len());
        for (count, task) in tasks {
            // A task is canceled if the runtime shuts down.
            results.extend(task.await.unwrap_or_else(|_| vec![Authenticity::Unknown; count]));
        }
        results
    }

    fn check_of(&self, message: &IThings::Message) -> SignatureCheck {
        let cached = self.known.get(&message.thing);
        SignatureCheck { message: message.clone(), is_cached: cached.is_some(), key: cached.cloned().flatten() }
    }

    /// Records the sequence number of a genuine message.
    pub(super) fn note_verified(&mut self, message: &IThings::Message) {
        if let Some(Some(signer)) = self.known.get_mut(&message.thing) {
            signer.newest = signer.newest.max(Some(message.sequence));
        }
    }

    /// Returns whether a message follows all verified ones of its thing, of which there is at least one.
    pub(super) fn is_newest(&self, message: &IThings::Message) -> bool {
        let newest = self.known.get(&message.thing).and_then(|signer| signer.as_ref()?.newest);
        newest.is_some_and(|newest| message.sequence > newest)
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
    use alloy_primitives::Address;
    use pervade_client::{Device, Ed25519Key, Key, MessageNumber};

    #[tokio::test]
    async fn verifies_each_message_of_a_batch_with_its_own_key() {
        let domain = SigningDomain { chain_id: 7, genesis_hash: B256::repeat_byte(1) };
        let mut cache = KeyCache::default();
        let mut messages = Vec::new();
        let mut expected = Vec::new();
        for seed in 0..=3 * SHARE_MIN {
            let secret = keccak256(seed.to_be_bytes());
            let key = Ed25519Key::new(&secret);
            let public_key = PublicKey::from_raw(KeyType::Ed25519, &key.public_key()).unwrap();
            let registered = DeviceKey { generation: 1, fleet: None, key: public_key, newest: None };
            let device = Device::new(Address::ZERO, &format!("urn:example:{seed}"), key, domain);
            let message = device.message(MessageNumber { generation: 1, sequence: 5 }, 1, B256::ZERO, b"21").unwrap();

            let (cached, authenticity) = match secret[0] % 5 {
                0 => (None, Authenticity::Unknown),
                1 => (Some(None), Authenticity::Mismatch),
                2 => (Some(Some(DeviceKey { generation: 2, ..registered })), Authenticity::Mismatch),
                _ => (Some(Some(registered)), Authenticity::Genuine),
            };
            cache.known.extend(cached.map(|cached| (message.thing, cached)));
            messages.push(message);
            expected.push(authenticity);
        }

        for count in [0, 1, SHARE_MIN, SHARE_MIN + 1, messages.len()] {
            let batch = Vec::from_iter(&messages[..count]);
            assert_eq!(cache.verify(&batch, domain).await, expected[..count], "{count} messages");
        }
    }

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
