//! The quarantine, which keeps transactions whose execution panics out of the pool.
//!
//! It is a directory with one file per transaction, named after the hash. The operator releases a transaction by deleting
//! its file. The pool never reads the content, which is for a bug report. Files are not synced, because a proposer
//! quarantines a forgotten transaction again.
use crate::PoolError;
use alloy_eips::Encodable2718;
use alloy_primitives::{B256, hex};
use pervade_evm_ext::ProposalTransaction;
use std::{
    fs, io,
    path::PathBuf,
    sync::atomic::{AtomicBool, Ordering},
};

/// The name of the directory, which is next to the journal.
pub(crate) const QUARANTINE_DIR: &str = "quarantine";
/// The maximum number of quarantined transactions. Further ones are only dropped from the pool.
pub(crate) const QUARANTINED_MAX: usize = 256;

/// The directory of the quarantine. It is created for the first transaction.
pub(crate) struct Quarantine {
    directory: PathBuf,
    /// Whether the directory may exist. It almost never does, which saves a system call for each transaction.
    is_used: AtomicBool,
}

impl Quarantine {
    pub(crate) fn open(directory: PathBuf) -> Self {
        Self { is_used: AtomicBool::new(directory.exists()), directory }
    }

    fn file(&self, hash: B256) -> PathBuf {
        self.directory.join(hash.to_string())
    }

    pub(crate) fn count(&self) -> usize {
        fs::read_dir(&self.directory).map_or(0, Iterator::count)
    }

    /// Rejects a quarantined transaction.
    pub(crate) fn check(&self, hash: B256) -> Result<(), PoolError> {
        let is_quarantined = self.is_used.load(Ordering::SeqCst) && self.file(hash).exists();
        if is_quarantined { Err(PoolError::Quarantined { hash }) } else { Ok(()) }
    }

    pub(crate) fn add(&self, candidate: &ProposalTransaction, message: &str) -> io::Result<()> {
        if self.count() >= QUARANTINED_MAX {
            return Err(io::Error::other(format!("the quarantine is full with {QUARANTINED_MAX} transactions")));
        }
        let sender = candidate.sender;
        let encoded = hex::encode_prefixed(candidate.transaction.encoded_2718());
        self.is_used.store(true, Ordering::SeqCst);
        fs::create_dir_all(&self.directory)?;
        fs::write(self.file(candidate.hash), format!("sender: {sender}\ntransaction: {encoded}\npanic: {message}\n"))
    }
}
