//! What the engine keeps in memory.
use super::KnownAnnex;
use crate::{blooms::VerifiedBlooms, logs::BlockLogs, mentions::Mentions, table::Table};
use alloy_primitives::{B256, Bytes};
use parking_lot::Mutex;
use pervade_billing::{PeriodBills, Terms};
use pervade_contracts::agreements::Offer;
use pervade_rpc_types::BundleReceipt;
use pervade_semantics::MappingCache;
use std::sync::Arc;

/// The size of the cache of offers, which is enough for 35,000 shipments. A miss reads the receipts of a whole block.
const OFFERS_BYTES_MAX: usize = 64 << 20;
/// The size of the cache of views. Only those of the latest block are asked for.
const VIEWS_BYTES_MAX: usize = 4 << 20;
/// The size of each other cache.
const CACHE_BYTES_MAX: usize = 32 << 20;

type Cache<T> = Mutex<MappingCache<T, CACHE_BYTES_MAX>>;

/// Values that only an erasure changes. Each key includes the hash of a whole offer, a block, a state or some code.
#[derive(Default)]
pub(crate) struct AgreementCache {
    pub(super) offers: Mutex<MappingCache<Arc<Offer>, OFFERS_BYTES_MAX>>,
    /// An invalid annex has the reason instead, so that it is not inflated again.
    pub(super) annexes: Cache<Result<KnownAnnex, String>>,
    pub(crate) bills: Cache<Arc<PeriodBills>>,
    /// The roots of decided bills, by the hash of their statement alone. Both are public.
    pub(crate) roots: Cache<B256>,
    pub(crate) blocks: Cache<BlockLogs>,
    /// The proofs of each block's receipts with offers or decisions.
    pub(crate) proofs: Cache<Arc<[BundleReceipt]>>,
    /// The outputs of views. Thousands of agreements ask the same about their few accounts.
    pub(super) views: Mutex<MappingCache<Bytes, VIEWS_BYTES_MAX>>,
    pub(super) terms: Cache<Terms>,
    pub(crate) blooms: VerifiedBlooms,
    /// This and the table are the exceptions, which follow the chain.
    pub(crate) mentions: Mutex<Mentions>,
    pub(crate) table: Table,
}

impl AgreementCache {
    /// Drops the copies of all items and bills.
    pub(crate) fn forget_records(&self) {
        *self.annexes.lock() = MappingCache::new();
        *self.bills.lock() = MappingCache::new();
    }
}
