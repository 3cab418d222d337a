//! The bills of all items in a period, and their statement.
use crate::{Bill, ItemBill, Limits, Split, sandbox::printable};
use alloy_primitives::B256;
use pervade_contracts::agreements::{Amount, Annex, Offer, Statement, merkle_proof, merkle_root};
use serde::{Deserialize, Serialize};

/// The reason why bills make no statement. An annex that passes its own check causes neither.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum StatementError {
    /// The item with this index names no payee of the offer.
    #[error("item {0} names a payee that the offer does not have")]
    UnknownPayee(usize),
    /// The sum of the payee with this index is too large.
    #[error("the bills of payee {0} add up to more than 128 bits")]
    Overflow(usize),
}

/// The bills of one period.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeriodBills {
    /// The end of the period in Unix seconds.
    pub end: u64,
    /// The bills in the order of the items.
    pub items: Vec<ItemBill>,
}

/// The encoding of [`PeriodBills`], which leaves out what follows from the annex.
#[derive(Serialize, Deserialize)]
enum Encoded {
    V1 { end: u64, items: Vec<(B256, Bill, bool, Option<String>)> },
}

impl PeriodBills {
    /// Encodes the bills for a store or a peer.
    pub fn to_bytes(&self) -> Vec<u8> {
        let items = self.items.iter().cloned().map(|it| (it.call, it.bill, it.has_ended, it.failure)).collect();
        // Writing these types to memory cannot fail.
        serde_json::to_vec(&Encoded::V1 { end: self.end, items }).unwrap_or_default()
    }

    /// Decodes untrusted bytes, or returns `None` unless they have one bill per item. It recomputes the leaves, so a
    /// matching [`Self::statement`] proves everything except the reasons for failures.
    pub fn from_bytes(bytes: &[u8], offer: &Offer, annex: &Annex) -> Option<Self> {
        Self::with_item_hashes(bytes, offer, annex, annex.leaves())
    }

    /// Like [`Self::from_bytes`], with the [`Annex::leaves`] that an annex had before an erasure.
    pub fn with_item_hashes(bytes: &[u8], offer: &Offer, annex: &Annex, hashes: Vec<B256>) -> Option<Self> {
        let Encoded::V1 { end, items: encoded } = serde_json::from_slice(bytes).ok()?;
        if encoded.len() != annex.items.len() {
            return None;
        }
        let mut items = Vec::with_capacity(encoded.len());
        for (((call, bill, has_ended, failure), item), hash) in encoded.into_iter().zip(&annex.items).zip(hashes) {
            let next = bill.next();
            let split = bill.amount.split(&Limits::of(offer, item));
            let failure = failure.as_deref().map(printable);
            let bill =
                ItemBill { leaf: B256::ZERO, call, payee: item.payee.into(), bill, split, failure, has_ended, next };
            items.push(ItemBill { leaf: bill.leaf_for(hash), ..bill });
        }
        Some(Self { end, items })
    }

    /// Returns the Merkle root of the leaves.
    pub fn root(&self) -> B256 {
        merkle_root(&self.leaves())
    }

    /// Returns the sum of each payee's bills.
    ///
    /// # Errors
    /// Returns the item or the payee that does not fit.
    pub fn amounts(&self, payees: usize) -> Result<Vec<Amount>, StatementError> {
        let mut amounts = vec![Amount::from(Split::default()); payees];
        for (index, ItemBill { payee, split, .. }) in self.items.iter().enumerate() {
            let sum = amounts.get_mut(*payee).ok_or(StatementError::UnknownPayee(index))?;
            let added = sum.due.checked_add(split.due).zip(sum.held.checked_add(split.held));
            (sum.due, sum.held) = added.ok_or(StatementError::Overflow(*payee))?;
            // Both are parts of the held amount, so they fit too.
            sum.byDefault = sum.byDefault.saturating_add(split.by_default);
            sum.byEstimate = sum.byEstimate.saturating_add(split.by_estimate);
        }
        Ok(amounts)
    }

    /// Returns what an agent states. It has no amounts if the offer is confidential.
    ///
    /// # Errors
    /// Returns the item or the payee that does not fit.
    pub fn statement(&self, offer: &Offer) -> Result<Statement, StatementError> {
        let deferred = self.items.iter().map(|it| it.bill.deferred_seconds).max().unwrap_or_default();
        let is_completed = |it: &ItemBill| it.bill.completed_at.is_some();
        let is_open = |it: &ItemBill| !is_completed(it) && !it.has_ended;
        let reserve = |part: fn(&ItemBill) -> i128| {
            let parts = self.items.iter().map(|it| part(it).unsigned_abs());
            if offer.is_on_account() { 0 } else { parts.fold(0, u128::saturating_add) }
        };
        Ok(Statement {
            bills: self.root(),
            billedUntil: self.end.saturating_sub(deferred),
            isHeld: self.items.iter().any(|it| it.split.held > 0),
            isComplete: self.items.iter().any(is_completed) && !self.items.iter().any(is_open),
            supplierReserve: reserve(|it| it.bill.deferred_amount.least.min(0)),
            customerReserve: reserve(|it| it.bill.deferred_amount.most.max(0)),
            amounts: if offer.isConfidential { Vec::new() } else { self.amounts(offer.payees.len())? },
        })
    }

    /// Returns the Merkle proof of an item's leaf, for [`pervade_contracts::agreements::root_from_proof`].
    pub fn proof(&self, item: usize) -> Vec<B256> {
        merkle_proof(&self.leaves(), item)
    }

    fn leaves(&self) -> Vec<B256> {
        self.items.iter().map(|it| it.leaf).collect()
    }
}
