//! Decides whether a member relies on the readings that a correction covers, through an agreement or a binding grant.
//!
//! Only what precedes a correction counts. Its status therefore changes only with an event of its own, which sinks get.
use crate::{HistoryError, HistoryStores, private::latest_state};
use alloy_primitives::{Address, B256};
use alloy_sol_types::SolEvent;
use parking_lot::Mutex;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{
    IThings::{BindingGranted, BindingReleased},
    corrections::CorrectionRecord,
};
use pervade_evm_ext::things;
use pervade_storage::LogFilter;
use std::{collections::BTreeMap, sync::OnceLock, time::Instant};

/// The number of blocks that are read between two checks of the time.
const BLOCKS_PER_READ: usize = 256;

/// The agreements whose time and devices overlap those of a correction. `pervade-agreements` implements this.
pub trait CoveringAgreements: Send + Sync {
    /// Returns whether a member is the supplier or the customer of one.
    fn has_party(&self, correction: &CorrectionRecord, member: u32) -> Result<bool, HistoryError>;

    /// Returns the IDs of the first few that have started, as far as a client may know their devices.
    fn ids(&self, correction: &CorrectionRecord, has_private_role: bool) -> Result<Vec<u64>, HistoryError>;
}

/// The sources of the parties.
#[derive(Default)]
pub(crate) struct Parties {
    pub(crate) agreements: OnceLock<Box<dyn CoveringAgreements>>,
    grants: Mutex<BindingGrants>,
}

/// The binding grants in the logs, at about 150 bytes each. It follows the logs when a correction needs it.
#[derive(Default)]
struct BindingGrants {
    next_block: u64,
    /// Whether the node has lacked some of the blocks.
    is_incomplete: bool,
    /// The grants by their single thing or fleet, and then by the thing that they are on and their consumer.
    by_thing: BTreeMap<B256, BTreeMap<(B256, Address), Vec<BoundTime>>>,
}

/// The Unix seconds in which a grant was binding.
struct BoundTime {
    block: u64,
    from: u64,
    until: u64,
}

impl Parties {
    /// Returns whether a member other than the author's must accept a correction before its nodes apply it.
    pub(super) fn includes(
        &self,
        stores: &HistoryStores,
        correction: &CorrectionRecord,
        member: u32,
    ) -> Result<bool, HistoryError> {
        // A node that cannot tell must not hide anything.
        let Some(agreements) = self.agreements.get() else { return Ok(true) };
        Ok(self.has_grant(stores, correction, member)? || agreements.has_party(correction, member)?)
    }

    fn has_grant(
        &self,
        stores: &HistoryStores,
        correction: &CorrectionRecord,
        member: u32,
    ) -> Result<bool, HistoryError> {
        let mut grants = self.grants.lock();
        grants.follow(stores, correction.block)?;
        let mut state = latest_state(stores);
        let range = &correction.range;
        let first = range.times_ms.start / 1_000;
        let last = range.times_ms.end.saturating_sub(1) / 1_000;

        for ((holder, consumer), times) in grants.by_thing.get(&range.thing).into_iter().flatten() {
            let has_device = range.device.is_zero() || [range.thing, range.device].contains(holder);
            let has_time = times.iter().any(|it| it.block <= correction.block && it.from <= last && first <= it.until);
            if has_device && has_time && state.member_of(*consumer)? == Some(member) {
                return Ok(true);
            }
        }
        // The state does not list the consumers, so a grant from a pruned block may be any member's.
        Ok(grants.is_incomplete && state.binding_expiry(range.thing)?.is_some_and(|expiry| first <= expiry))
    }
}

impl BindingGrants {
    /// Reads the logs up to the block `last`.
    fn follow(&mut self, stores: &HistoryStores, last: u64) -> Result<(), HistoryError> {
        let storage = stores.storage();
        let topics = vec![vec![BindingGranted::SIGNATURE_HASH, BindingReleased::SIGNATURE_HASH]];
        let filter = LogFilter { addresses: vec![THINGS_ADDRESS], topics };
        let deadline = Instant::now() + stores.call_time_max;
        while self.next_block <= last {
            // The genesis block has no logs.
            self.is_incomplete |= storage.first_block() > self.next_block.max(1);
            self.next_block = self.next_block.max(storage.first_block());
            if self.next_block > last {
                break;
            }
            if Instant::now() > deadline {
                return Err(super::still_loading());
            }
            let blocks = storage.blocks_with_logs(&filter, self.next_block, last, BLOCKS_PER_READ)?;
            for &block in &blocks {
                self.read_block(stores, block)?;
                self.next_block = block + 1;
            }
            if blocks.len() < BLOCKS_PER_READ {
                self.next_block = last + 1;
            }
        }
        Ok(())
    }

    fn read_block(&mut self, stores: &HistoryStores, block: u64) -> Result<(), HistoryError> {
        let storage = stores.storage();
        let (Some(header), Some(receipts)) = (storage.header(block)?, storage.receipts(block)?) else {
            self.is_incomplete = true;
            return Ok(());
        };
        let view = storage.latest_view();
        let now = header.timestamp;
        for log in receipts.iter().flat_map(|receipt| &receipt.logs).filter(|log| log.address == THINGS_ADDRESS) {
            let (holder, consumer, expiry) = if let Ok(it) = BindingGranted::decode_log_data(log) {
                (it.thing, it.consumer, Some(it.expiry))
            } else if let Ok(it) = BindingReleased::decode_log_data(log) {
                (it.thing, it.consumer, None)
            } else {
                continue;
            };
            let thing = things::fleet_of(stores.spec(), &view, view.number(), holder)?.unwrap_or(holder);
            let times = self.by_thing.entry(thing).or_default().entry((holder, consumer)).or_default();
            match expiry {
                Some(until) => times.push(BoundTime { block, from: now, until }),
                None => times.iter_mut().for_each(|it| it.until = it.until.min(now)),
            }
        }
        Ok(())
    }
}
