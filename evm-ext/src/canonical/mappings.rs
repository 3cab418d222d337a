//! Limits the mappings that decoding a block compiles.
//!
//! Each transaction's own gas pays for a number of bytes, so no transaction affects what the index has of another. A
//! mapping is charged before it is loaded, whatever a node has cached, so all nodes skip the same items.
use super::CanonicalContext;
use alloy_primitives::B256;
use pervade_chainspec::params::CANONICAL_GAS_PER_PROGRAM_BYTE;
use pervade_precompiles::semantics::StoredMapping;
use pervade_storage::StorageError;
use std::collections::{BTreeMap, btree_map::Entry};

/// The memory of compiled mappings after which an [`Allowance`] loads no further one.
pub(super) const LOADED_BYTES_MAX: usize = 64 << 20;

/// The bytes that may still be loaded, and the mappings that have been paid for.
#[derive(Default)]
struct Allowance {
    bytes_left: u64,
    loaded: BTreeMap<B256, StoredMapping>,
    memory_bytes: usize,
}

/// The mappings of one block.
pub(super) struct BlockMappings {
    transaction: Allowance,
    sizes: BTreeMap<B256, u64>,
}

impl BlockMappings {
    pub(super) fn new() -> Self {
        Self { transaction: Allowance::default(), sizes: BTreeMap::new() }
    }

    pub(super) fn start_transaction(&mut self, gas_used: u64) {
        let bytes_left = gas_used.checked_div(CANONICAL_GAS_PER_PROGRAM_BYTE).unwrap_or(0);
        self.transaction = Allowance { bytes_left, ..Allowance::default() };
    }

    /// Returns a bound mapping, or `None` if nothing pays for it.
    pub(super) fn load(
        &mut self,
        id: B256,
        context: &mut dyn CanonicalContext,
    ) -> Result<Option<StoredMapping>, StorageError> {
        let payer = &mut self.transaction;
        if let Some(stored) = payer.loaded.get(&id) {
            return Ok(Some(stored.clone()));
        }
        let bytes = match self.sizes.entry(id) {
            Entry::Occupied(known) => *known.get(),
            Entry::Vacant(new) => *new.insert(context.mapping_bytes(&id)? as u64),
        };
        if bytes > payer.bytes_left || payer.memory_bytes >= LOADED_BYTES_MAX {
            return Ok(None);
        }
        let Some(stored) = context.mapping(&id)? else { return Ok(None) };
        payer.bytes_left = payer.bytes_left.saturating_sub(bytes);
        payer.memory_bytes = payer.memory_bytes.saturating_add(stored.mapping.memory_bytes());
        payer.loaded.insert(id, stored.clone());
        Ok(Some(stored))
    }
}
