//! [`HistoryStores`]: everything that a query reads.
use crate::{
    HistoryError,
    catalog::PrivateStandings,
    corrections::{CorrectionCache, CoveringAgreements, Parties},
    lookup::{Followed, IdIndex, TriggerIndex},
};
use pervade_chainspec::ChainSpec;
use pervade_private_access::{PrivateStreams, ReaderCache, TombstoneCache};
use pervade_storage::Storage;
use std::{sync::Arc, time::Duration};

/// The chain and the private store of a node, with the caches that its queries share.
pub struct HistoryStores {
    spec: Arc<ChainSpec>,
    storage: Storage,
    /// The private store and the service that fills it, if the node has them.
    pub private: Option<Arc<dyn PrivateStreams>>,
    /// The time after which a query fails, or ends its page.
    pub call_time_max: Duration,
    /// The tombstones of private streams.
    pub tombstones: TombstoneCache,
    pub(crate) readers: ReaderCache,
    pub(crate) corrections: CorrectionCache,
    pub(crate) parties: Parties,
    pub(crate) standings: PrivateStandings,
    pub(crate) ids: Followed<IdIndex>,
    pub(crate) triggers: Followed<TriggerIndex>,
}

impl HistoryStores {
    /// Combines the stores of a node. The caches start empty.
    pub fn new(
        spec: Arc<ChainSpec>,
        storage: Storage,
        private: Option<Arc<dyn PrivateStreams>>,
        call_time_max: Duration,
    ) -> Self {
        Self {
            spec,
            storage,
            private,
            call_time_max,
            tombstones: TombstoneCache::default(),
            readers: ReaderCache::default(),
            corrections: CorrectionCache::default(),
            parties: Parties::default(),
            standings: PrivateStandings::default(),
            ids: Followed::default(),
            triggers: Followed::default(),
        }
    }

    /// Names the source of the agreements, unless there is one. Without it, a member must accept every other's corrections.
    pub fn set_agreements(&self, agreements: Box<dyn CoveringAgreements>) {
        let _ = self.parties.agreements.set(agreements);
    }

    /// Does a little of the work that the next search for an ID or for a thing's triggers would have to do. Returns
    /// whether none is left.
    pub fn update_lookups(&self) -> Result<bool, HistoryError> {
        let has_ids = self.ids.advance(self)?;
        let has_triggers = self.triggers.advance(self)?;
        Ok(has_ids && has_triggers)
    }

    /// Returns the chain specification.
    pub fn spec(&self) -> &ChainSpec {
        &self.spec
    }

    /// Returns the blocks, the state and the indexes.
    pub fn storage(&self) -> &Storage {
        &self.storage
    }
}
