//! [`PublicPartner`]: feeds a private trigger with the readings of the public thing or fleet in its pair.
use crate::{PrivateError, Result, chain::Head};
use alloy_primitives::B256;
use alloy_sol_types::SolEvent;
use pervade_contracts::{ISemantics::Observed, IThings::Firing, addresses::SEMANTICS_ADDRESS};
use pervade_evm_ext::private::Evaluator;
use pervade_private_access::Mappings;
use pervade_storage::LogFilter;

pub(super) struct PublicPartner {
    name: B256,
    filter: LogFilter,
    /// The first block that has not been evaluated.
    next: u64,
    /// The block time at which the node found that it has pruned some of the blocks, until the contract has been told.
    pub(super) pruned_at: Option<u64>,
}

impl PublicPartner {
    pub(super) fn new(name: B256, is_fleet: bool, first_block: u64) -> Self {
        // A log names its instance, but not the fleet.
        let topics = vec![vec![Observed::SIGNATURE_HASH], if is_fleet { Vec::new() } else { vec![name] }];
        let filter = LogFilter { addresses: vec![SEMANTICS_ADDRESS], topics };
        Self { name, filter, next: first_block, pruned_at: None }
    }

    /// Moves to the next block up to `last` that can have readings, and returns its Unix second.
    pub(super) fn seek(&mut self, head: &Head<'_>, last: u64) -> Result<Option<u64>> {
        if self.next < head.storage.first_block() {
            self.next = head.storage.first_block();
            self.pruned_at = Some(head.time);
        }
        if self.next > last {
            return Ok(None);
        }
        let found = head.storage.blocks_with_logs(&self.filter, self.next, last, 1)?.pop();
        self.next = found.unwrap_or(last + 1);
        found.map(|number| Ok(head.storage.header(number)?.ok_or_else(|| missing(number))?.timestamp)).transpose()
    }

    /// Moves past the block that [`Self::seek`] has found, and returns its readings.
    pub(super) fn take(&mut self, head: &Head<'_>) -> Result<Vec<Observed>> {
        let receipts = head.storage.receipts(self.next)?.ok_or_else(|| missing(self.next))?;
        self.next += 1;
        Ok(receipts.iter().flat_map(|receipt| &receipt.logs).filter_map(Observed::from_log).collect())
    }

    pub(super) fn evaluate(
        &self,
        head: &mut Head<'_>,
        mappings: &mut Mappings,
        evaluator: &mut Evaluator,
        logs: &[Observed],
        block_time: u64,
    ) -> Result<Vec<Firing>> {
        let is_fleet = self.filter.topics.iter().any(Vec::is_empty);
        let mut firings = Vec::new();
        for log in logs.iter().filter(|log| is_fleet || log.source == self.name) {
            let decoder = mappings.load(&mut head.state, log.mappingId)?;
            let model = decoder.map(|decoder| evaluator.model_of(decoder)).unwrap_or_default();
            let mapping = decoder.map_or(log.mappingId, |decoder| evaluator.mapping_of(log.mappingId, decoder));
            let log = Observed { mappingId: mapping, ..log.clone() };
            firings.extend(head.state.observed(evaluator, self.name, &log, model, block_time)?);
        }
        Ok(firings)
    }
}

fn missing(block: u64) -> PrivateError {
    PrivateError::Rejected(format!("block {block} was pruned while a private trigger read it"))
}
