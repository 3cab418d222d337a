//! Finds the mappings that count as the one which a source names, because they only add properties to it.
use crate::{Agreements, error::Result};
use alloy_primitives::B256;
use pervade_evm_ext::mapping;
use std::collections::BTreeMap;

/// The pairs of mappings that one pass has compared. The devices of a fleet usually share them.
pub(crate) struct Continuations<'a> {
    engine: &'a Agreements,
    known: BTreeMap<(B256, B256), bool>,
}

impl<'a> Continuations<'a> {
    pub(crate) const fn new(engine: &'a Agreements) -> Self {
        Self { engine, known: BTreeMap::new() }
    }

    /// Returns whether both mappings are defined, and `later` continues `earlier`.
    pub(crate) fn continues(&mut self, later: B256, earlier: B256) -> Result<bool> {
        if let Some(known) = self.known.get(&(later, earlier)) {
            return Ok(*known);
        }
        let load = |id| mapping(self.engine.spec(), self.engine.storage().latest_view(), id);
        let both = load(later)?.zip(load(earlier)?);
        let continues = both.is_some_and(|(later, earlier)| later.mapping.continues(&earlier.mapping));
        self.known.insert((later, earlier), continues);
        Ok(continues)
    }
}
