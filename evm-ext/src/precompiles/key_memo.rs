//! [`KeyMemo`]: remembers the hashes that locate the state of devices.
//!
//! Each message of a device needs the same few hashes in the same order. Reading a random place of a large table costs
//! nearly as much as hashing, so the memo stores hashes in the order of their first use, and always tries the record
//! after the previous one first. Only the first hash of such a run needs the index.
//!
//! ```text
//! record   1 byte: the length of the preimage; the preimage; 32 bytes: its hash
//! ```
//!
//! A hash is only returned after its whole preimage has been compared, so the memo cannot change a result.
use crate::state::BlockState;
use alloy_primitives::{B256, keccak256, keccak256_uncached, map::HashMap};
use parking_lot::{Mutex, MutexGuard};
use std::{hash::BuildHasher, sync::LazyLock};

/// The size of the records at which the memo starts afresh. They hold the keys of about 24,000 devices.
const KEY_MEMO_BYTES_MAX: usize = 16 << 20;

static SHARED: LazyLock<Mutex<KeyMemo>> = LazyLock::new(|| Mutex::new(KeyMemo::new(KEY_MEMO_BYTES_MAX)));

/// A host's exclusive use of the process's memo, if it has got it.
pub(super) struct KeyHasher(Option<MutexGuard<'static, KeyMemo>>);

impl KeyHasher {
    /// Takes the memo unless it is in use. Queries and RPC requests never do, so that they cannot slow down a block.
    pub(super) fn for_state<R>(state: &BlockState<R>) -> Self {
        Self(if state.executes_block && !state.limits.apply() { SHARED.try_lock() } else { None })
    }

    /// Returns the Keccak-256 hash of `preimage`.
    pub(super) fn hash(&mut self, preimage: &[u8]) -> B256 {
        match &mut self.0 {
            Some(memo) => memo.hash(preimage),
            None => keccak256(preimage),
        }
    }
}

struct KeyMemo {
    bytes_max: usize,
    records: Vec<u8>,
    /// The offsets of the records, by a fingerprint of their preimages.
    index: HashMap<u64, usize>,
    /// The offset of the record after the one that was used last.
    next: usize,
}

impl KeyMemo {
    fn new(bytes_max: usize) -> Self {
        Self { bytes_max, records: Vec::new(), index: HashMap::default(), next: 0 }
    }

    fn hash(&mut self, preimage: &[u8]) -> B256 {
        let Ok(length) = u8::try_from(preimage.len()) else { return keccak256_uncached(preimage) };
        if let Some(hash) = self.read(self.next, preimage) {
            return hash;
        }

        let fingerprint = self.index.hasher().hash_one(preimage);
        if let Some(offset) = self.index.get(&fingerprint).copied()
            && let Some(hash) = self.read(offset, preimage)
        {
            return hash;
        }

        if self.records.len().saturating_add(record_bytes(preimage)) > self.bytes_max {
            self.records.clear();
            self.index.clear();
        }
        let hash = keccak256_uncached(preimage);
        self.index.insert(fingerprint, self.records.len());
        self.records.push(length);
        self.records.extend_from_slice(preimage);
        self.records.extend_from_slice(hash.as_slice());
        self.next = self.records.len();
        hash
    }

    /// Returns the hash in the record at `offset` and moves past it, if it is the record of `preimage`.
    fn read(&mut self, offset: usize, preimage: &[u8]) -> Option<B256> {
        let (length, rest) = self.records.get(offset..)?.split_first()?;
        let (known, rest) = rest.split_at_checked(usize::from(*length))?;
        if known != preimage {
            return None;
        }
        let hash = B256::new(*rest.first_chunk::<32>()?);
        self.next = offset.saturating_add(record_bytes(preimage));
        Some(hash)
    }
}

const fn record_bytes(preimage: &[u8]) -> usize {
    preimage.len().saturating_add(size_of::<u8>()).saturating_add(size_of::<B256>())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::{collection::vec, prelude::*, sample::select, test_runner::RngSeed};

    /// Returns one of a few preimages, which differ only in their length or their last byte.
    fn preimage() -> impl Strategy<Value = Vec<u8>> {
        (select(vec![0_usize, 31, 63, 95, 254, 255]), 0..3_u8)
            .prop_map(|(zeros, last)| std::iter::repeat_n(0, zeros).chain([last]).collect::<Vec<u8>>())
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 64, rng_seed: RngSeed::Fixed(117), ..ProptestConfig::default() })]

        #[test]
        fn equals_keccak_and_stays_within_its_size(preimages in vec(preimage(), 0..200), bytes_max in 288..2_000_usize) {
            let mut memo = KeyMemo::new(bytes_max);
            for preimage in preimages {
                prop_assert_eq!(memo.hash(&preimage), keccak256_uncached(&preimage));
                prop_assert!(memo.records.len() <= bytes_max);
            }
        }
    }

    #[test]
    fn finds_a_known_preimage_in_any_order() {
        let mut memo = KeyMemo::new(KEY_MEMO_BYTES_MAX);
        for byte in [1, 2, 3, 1, 2, 3, 3, 2, 1] {
            memo.hash(&[byte; 64]);
        }
        assert_eq!(memo.records.len(), 3 * record_bytes(&[0; 64]));
    }
}
