//! The journal's error type.
use pervade_formats::FormatError;
use std::path::PathBuf;

/// An error of the gateway's journal.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum JournalError {
    /// Another process has opened the journal.
    #[error("the journal in {} is in use by another process; give each gateway its own directory", .0.display())]
    Locked(PathBuf),
    /// The journal was created for another chain.
    #[error("the journal belongs to {field} {stored}, not {expected}; use another directory, or delete this one")]
    Mismatch {
        /// The name of the property that differs.
        field: &'static str,
        /// The journal's value.
        stored: String,
        /// The gateway's value.
        expected: String,
    },
    /// The journal has a format that this release cannot use.
    #[error(transparent)]
    Format(#[from] FormatError),
    /// A record of the given kind cannot be decoded.
    #[error("the journal has a corrupt {0} record; move its directory away to start with an empty journal")]
    Corrupt(&'static str),
    /// A file is missing, truncated or corrupt.
    #[error(
        "{} is {problem}; move the directory {} away to start with an empty journal, which loses the messages that \
         are not on chain yet",
        directory.join(file).display(),
        directory.display()
    )]
    Damaged {
        /// The journal's directory.
        directory: PathBuf,
        /// The name of the file.
        file: &'static str,
        /// An adjective for its state.
        problem: &'static str,
    },
    /// The disk or the database failed.
    #[error("the journal cannot be written: {0}; free disk space or repair the disk")]
    Storage(String),
}

macro_rules! storage_errors {
    ($($error:ty),*) => {$(
        impl From<$error> for JournalError {
            fn from(error: $error) -> Self {
                Self::Storage(error.to_string())
            }
        }
    )*};
}

storage_errors!(std::io::Error, redb::StorageError, redb::TableError, redb::TransactionError);
storage_errors!(redb::CommitError, redb::DatabaseError, redb::CompactionError, redb::CursorError);
