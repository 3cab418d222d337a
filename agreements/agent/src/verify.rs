//! Checks all records of a [`RecordStore`], for a running node and for the commands that check or copy a data directory.
use crate::{
    RecordStore,
    bookmark::{Bookmark, DAMAGED_BOOKMARK},
    format::{BOOKMARK, INVOICE_BLOCKS, is_migrated, lease_name, record_named},
    leases,
    note::read_note,
    store::InvoiceBlocks,
};
use alloy_primitives::B256;
use pervade_agreements::{AgreementRecord, Agreements};
use pervade_records::Records;
use std::{io, path::Path};

/// Describes the damage that needs no chain to be found: in the database, the bookmark, the leases and the blocks for
/// invoices. `directory` is that of a [`RecordStore`].
///
/// # Errors
/// Returns an error if a file or directory cannot be read.
pub fn check_without_chain(directory: &Path) -> io::Result<Vec<String>> {
    let records = Records::read_only(directory)?;
    let mut problems = records.problems();
    if is_migrated(directory)? {
        problems.extend(Records::describe_absence(directory)?);
    }
    if read_note::<Bookmark>(&records, BOOKMARK)?.is_damaged() {
        problems.push(DAMAGED_BOOKMARK.to_owned());
    }
    if read_note::<InvoiceBlocks>(&records, INVOICE_BLOCKS)?.is_damaged() {
        problems.push(format!("agreements/{INVOICE_BLOCKS} is damaged; start the node, which replaces it"));
    }
    for (offer, _) in leases::read_all(&records)?.into_iter().filter(|(_, lease)| lease.is_none()) {
        problems.push(format!("agreements/{} is damaged; start the node, which discards it", lease_name(offer)));
    }
    Ok(problems)
}

impl RecordStore {
    /// Returns the offers that have records.
    ///
    /// # Errors
    /// Returns an error if the store cannot be read.
    pub fn offers(&self) -> io::Result<Vec<B256>> {
        Ok(self.records.list("")?.iter().filter_map(|name| name.parse().ok()).collect())
    }

    /// Returns the records of one of the [`Self::offers`].
    pub(crate) fn records_of(&self, offer: B256) -> io::Result<Vec<AgreementRecord>> {
        Ok(self.records.list(&format!("{offer:x}"))?.iter().filter_map(|name| record_named(name)).collect())
    }

    /// Checks the records of one of the [`Self::offers`] against the chain, and adds to [`Self::damage`]. This store must
    /// be the host of `agreements`.
    ///
    /// # Errors
    /// Returns a message if the node lacks something that the check needs.
    pub fn verify(&self, agreements: &Agreements, offer: B256) -> Result<(), String> {
        let unchecked = |reason: String| format!("agreements/{offer:x} was not checked: {reason}");
        let records = self.records_of(offer).map_err(|error| unchecked(error.to_string()))?;
        agreements.verify_records(offer, &records).map_err(|error| unchecked(error.to_string()))
    }
}
