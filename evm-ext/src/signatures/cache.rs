//! [`DeviceSignatures`]: the verdicts on recent signatures of devices, and their parsed keys.
use alloy_primitives::B256;
use hashlink::LruCache;
use parking_lot::Mutex;
use pervade_attestation::{AttestationError, KeyType, PublicKey, SignatureCache};
use std::sync::{
    Arc, OnceLock,
    atomic::{AtomicU64, Ordering},
};

/// The number of cached verdicts, which take 5 MiB. That is more than a block at the default gas limit can pay for.
const VERDICTS_MAX: usize = 65_536;
/// The number of cached keys, which take 12 MiB. A larger fleet has its keys parsed once per message, by the thread pool.
const KEYS_MAX: usize = 32_768;

static SHARED: OnceLock<Arc<DeviceSignatures>> = OnceLock::new();

/// An LRU cache of verdicts and keys. No lock is held during a verification.
pub struct DeviceSignatures {
    verdicts: Mutex<LruCache<B256, bool>>,
    /// The valid keys, by their type and bytes.
    keys: Mutex<LruCache<Vec<u8>, PublicKey>>,
    verifications: AtomicU64,
}

impl DeviceSignatures {
    /// Makes all later executions in this process share one cache. Nodes call it. The tools that check gas prices do
    /// not, because they repeat a call in order to time its work.
    pub fn share() -> &'static Self {
        SHARED.get_or_init(Arc::default)
    }

    /// Returns the cache of [`Self::share`], if that has been called.
    pub(crate) fn shared() -> Option<Arc<Self>> {
        SHARED.get().cloned()
    }

    /// Returns the number of signatures that were verified because their verdict was not cached.
    pub fn verifications(&self) -> u64 {
        self.verifications.load(Ordering::Relaxed)
    }
}

impl Default for DeviceSignatures {
    fn default() -> Self {
        Self {
            verdicts: Mutex::new(LruCache::new(VERDICTS_MAX)),
            keys: Mutex::new(LruCache::new(KEYS_MAX)),
            verifications: AtomicU64::new(0),
        }
    }
}

impl SignatureCache for DeviceSignatures {
    fn verdict(&self, id: B256, verify: &dyn Fn() -> bool) -> bool {
        let known = self.verdicts.lock().get(&id).copied();
        known.unwrap_or_else(|| {
            let verdict = verify();
            self.verifications.fetch_add(1, Ordering::Relaxed);
            self.verdicts.lock().insert(id, verdict);
            verdict
        })
    }

    fn key(&self, key_type: KeyType, bytes: &[u8]) -> Result<PublicKey, AttestationError> {
        let id = [&[key_type as u8][..], bytes].concat();
        let known = self.keys.lock().get(&id).cloned();
        if let Some(key) = known {
            return Ok(key);
        }
        let key = PublicKey::from_registered(key_type, bytes)?;
        self.keys.lock().insert(id, key.clone());
        Ok(key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::{U256, hex};

    #[test]
    fn evicts_the_least_recently_used_verdict() {
        let cache = DeviceSignatures::default();
        let verdict = |index: usize, fresh: bool| cache.verdict(U256::from(index).into(), &|| fresh);
        for index in 0..VERDICTS_MAX {
            verdict(index, true);
        }
        assert!(verdict(0, false));
        verdict(VERDICTS_MAX, true);
        assert_eq!([verdict(2, false), verdict(1, false)], [true, false]);
    }

    #[test]
    fn keeps_a_limited_number_of_keys_and_tells_their_types_apart() {
        let cache = DeviceSignatures::default();
        // The generator of secp256k1, which is not on P-256. Each mapping makes another meter key of it.
        let point = hex!(
            "0479be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798"
            "483ada7726a3c4655da4fbfc0e1108a8fd17b448a68554199c47d08ffb10d4b8"
        );
        for index in 0..=KEYS_MAX {
            let mapping = B256::from(U256::from(index));
            let key = cache.key(KeyType::Secp256k1, &[&point[..], &mapping[..]].concat()).unwrap();
            assert_eq!(key.meter_mapping(), Some(mapping));
        }
        assert_eq!(cache.keys.lock().len(), KEYS_MAX);
        assert!(cache.key(KeyType::Secp256k1, &point).is_ok());
        assert!(cache.key(KeyType::P256, &point).is_err());
    }
}
