//! Checks all files of a [`RecordStore`], for a running node and for the commands that check or copy a data directory.
use crate::{
    RecordStore,
    bookmark::Bookmark,
    leases::{self, Lease},
    store::{INVOICE_BLOCKS, LEASES, read_invoice_blocks},
};
use alloy_primitives::B256;
use pervade_agreements::{AgreementRecord, Agreements};
use pervade_formats::checked_json;
use std::{
    fs,
    io::{self, ErrorKind},
    path::Path,
};

/// Describes the damage among the files that need no chain to be checked: the bookmark, the leases and the blocks for
/// invoices. `directory` is that of a [`RecordStore`].
///
/// # Errors
/// Returns an error if a file or directory cannot be read.
pub fn check_notes(directory: &Path) -> io::Result<Vec<String>> {
    let mut problems = Vec::from_iter(Bookmark::read(directory).err().map(|error| error.to_string()));
    if read_invoice_blocks(directory)?.is_none() {
        problems.push(format!("agreements/{INVOICE_BLOCKS} is damaged; start the node, which replaces it"));
    }
    for (offer, file) in leases::files(&directory.join(LEASES))? {
        match checked_json::read::<Lease>(&file) {
            Err(error) if error.kind() == ErrorKind::InvalidData => problems.push(format!(
                "agreements/{LEASES}/{offer:x} is damaged; delete it, which only keeps the offer's files"
            )),
            lease => _ = lease?,
        }
    }
    Ok(problems)
}

impl RecordStore {
    /// Returns the offers that have records.
    ///
    /// # Errors
    /// Returns an error if the directory cannot be read.
    pub fn offers(&self) -> io::Result<Vec<B256>> {
        Ok(names_in(self.directory())?.iter().filter_map(|name| name.parse().ok()).collect())
    }

    /// Checks the records of one of the [`Self::offers`] against the chain, and adds to [`Self::damage`]. This store must
    /// be the host of `agreements`.
    ///
    /// # Errors
    /// Returns a message if the node lacks something that the check needs.
    pub fn verify(&self, agreements: &Agreements, offer: B256) -> Result<(), String> {
        let unchecked = |reason: String| format!("agreements/{offer:x} was not checked: {reason}");
        let names = names_in(&self.directory().join(format!("{offer:x}")));
        let names = names.map_err(|error| unchecked(error.to_string()))?;
        let records = Vec::from_iter(names.iter().filter_map(|name| record_named(name)));
        agreements.verify_records(offer, &records).map_err(|error| unchecked(error.to_string()))
    }
}

/// Returns the record that a file holds, unless it is an unfinished copy.
fn record_named(name: &str) -> Option<AgreementRecord> {
    match name.split_once('.') {
        None if name == "items" => Some(AgreementRecord::Items),
        None if name == "logs" => Some(AgreementRecord::Logs),
        Some((root, "bills")) => root.parse().ok().map(AgreementRecord::Bills),
        Some((root, "inputs")) => root.parse().ok().map(AgreementRecord::Inputs),
        _ => None,
    }
}

/// Returns the names in a directory, which need not exist.
pub(crate) fn names_in(directory: &Path) -> io::Result<Vec<String>> {
    match fs::read_dir(directory) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        entries => entries?.map(|entry| entry.map(|it| it.file_name().to_string_lossy().into_owned())).collect(),
    }
}
