//! Limits the mappings that decoding a block compiles.
//!
//! A transaction's gas pays for a number of bytes. A mapping that does not fit into them comes from a fixed reserve, and
//! then serves the rest of the block. A mapping is charged before it is loaded, whatever a node has cached, so all nodes
//! skip the same items.
use super::CanonicalContext;
use alloy_primitives::B256;
use pervade_chainspec::params::CANONICAL_GAS_PER_PROGRAM_BYTE;
use pervade_precompiles::semantics::StoredMapping;
use pervade_storage::StorageError;
use std::collections::{BTreeMap, btree_map::Entry};

/// The bytes of mapping documents that a block may load without gas. Four of the largest fit.
pub(super) const RESERVE_BYTES: u64 = 100 << 10;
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
    reserve: Allowance,
    sizes: BTreeMap<B256, u64>,
}

impl BlockMappings {
    pub(super) fn new() -> Self {
        let reserve = Allowance { bytes_left: RESERVE_BYTES, ..Allowance::default() };
        Self { transaction: Allowance::default(), reserve, sizes: BTreeMap::new() }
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
        let allowances = [&mut self.transaction, &mut self.reserve];
        if let Some(stored) = allowances.iter().find_map(|allowance| allowance.loaded.get(&id)) {
            return Ok(Some(stored.clone()));
        }
        let bytes = match self.sizes.entry(id) {
            Entry::Occupied(known) => *known.get(),
            Entry::Vacant(new) => *new.insert(context.mapping_bytes(&id)? as u64),
        };
        let payer = allowances.into_iter().find(|at| bytes <= at.bytes_left && at.memory_bytes < LOADED_BYTES_MAX);
        let Some(payer) = payer else { return Ok(None) };
        let Some(stored) = context.mapping(&id)? else { return Ok(None) };
        payer.bytes_left = payer.bytes_left.saturating_sub(bytes);
        payer.memory_bytes = payer.memory_bytes.saturating_add(stored.mapping.memory_bytes());
        payer.loaded.insert(id, stored.clone());
        Ok(Some(stored))
    }
}
