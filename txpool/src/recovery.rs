//! [`SenderCache`]: one signature recovery per transaction, whether its gossip or its block comes first.
use alloy_consensus::transaction::SignerRecoverable;
use alloy_primitives::{Address, B256};
use parking_lot::Mutex;
use pervade_storage::Transaction;
use schnellru::{ByLength, LruMap};
use std::sync::{Arc, OnceLock};

/// Cached senders: several seconds of the busiest network, about 5 MB.
const SENDERS_CACHED_MAX: u32 = 32_768;

/// Empty while a thread recovers it; `None`: the signature is invalid.
type Sender = Arc<OnceLock<Option<Address>>>;

/// Senders by transaction hash. The least recently used go first.
pub(crate) struct SenderCache(Mutex<LruMap<B256, Sender, ByLength>>);

impl SenderCache {
    pub(crate) fn new() -> Self {
        Self(Mutex::new(LruMap::new(ByLength::new(SENDERS_CACHED_MAX))))
    }

    /// The cached sender, or what `find` answers. A second caller waits for the first: gossip and blocks have transactions in
    /// much the same order, so two threads that met would otherwise both recover all the rest.
    pub(crate) fn get_or_find(&self, hash: B256, find: impl FnOnce() -> Option<Address>) -> Option<Address> {
        let sender = self.0.lock().get_or_insert(hash, Sender::default).cloned().unwrap_or_default();
        *sender.get_or_init(find)
    }
}

/// Recovers a sender, also from a signature with a high `s` (EIP-2).
pub(crate) fn recover(transaction: &Transaction) -> Option<Address> {
    metrics::counter!("pervade_sender_recoveries_total").increment(1);
    transaction.recover_signer_unchecked().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::U256;

    #[test]
    fn one_sender_too_many_evicts_the_least_recently_used() {
        let cache = SenderCache::new();
        let get = |index: u32, found| cache.get_or_find(U256::from(index).into(), || found);
        for index in 0..SENDERS_CACHED_MAX {
            get(index, Some(Address::ZERO));
        }
        assert_eq!(get(0, None), Some(Address::ZERO));
        get(SENDERS_CACHED_MAX, Some(Address::ZERO));
        assert_eq!((get(2, None), get(1, None)), (Some(Address::ZERO), None));
    }
}
