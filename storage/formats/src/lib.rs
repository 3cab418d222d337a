//! The format versions of stores, and the numbered migrations between them.
//!
//! A store is a directory. Its file `FORMAT` names its version, and a store without that file has the version of release
//! 0.4.0. A [`Migration`] converts the store to the next version in three durable steps:
//!
//! ```text
//!   FORMAT: "1"  ──►  FORMAT: "2", "unfinished"  ──►  the migration runs  ──►  FORMAT: "2"
//!                                                      ▲             │
//!                                                      └─── crash ───┘
//! ```
//!
//! # Invariants
//! - A store of an unknown version is refused before anything is written to it.
//! - The new version is durable before a migration changes a file, so an older release refuses a half-converted store.
//! - An interrupted migration runs again before the store is used.
//! - An older release cannot read a migrated store. Each migration therefore waits for a protocol version, whose
//!   activation ends the use of that release anyway.
//!
//! # Changing a format
//! Add a [`Migration`] to the store's [`Format`], and name the newest protocol version. Until the migration has run, the
//! store must read and write the version that [`Format::check`] returns. A new store starts at the oldest version,
//! unless its owner migrates it while it is empty.
//!
//! [`checked_json`] is the one format of the small files that the stores replace as a whole.
//!
//! # Non-goals
//! This crate does not know the contents of any store, and never converts one back.
#![cfg_attr(not(test), warn(unused_crate_dependencies))]

pub mod checked_json;
mod error;
mod format;

pub use error::{FormatError, FormatProblem};
pub use format::{FORMAT_FILE, Format, StoredVersion};

use std::{io, ops::RangeInclusive, path::Path, time::Duration};

/// The conversion of a store from one version to the next.
#[derive(Debug, Clone, Copy)]
pub struct Migration {
    /// The version of the store after the migration.
    pub version: u32,
    /// The protocol version for whose activation the migration waits.
    pub protocol_version: u16,
    /// A summary for the operator.
    pub description: &'static str,
    /// Converts the closed store in a directory, and syncs its changes.
    ///
    /// After a crash, it runs again from the start. It must therefore accept every state that it can leave behind,
    /// including the final one.
    pub run: fn(&Path) -> io::Result<()>,
}

/// A migration that has run.
#[derive(Debug, Clone, Copy)]
pub struct CompletedMigration {
    /// The name of the store.
    pub store: &'static str,
    /// The migration.
    pub migration: &'static Migration,
    /// The time that it took.
    pub elapsed: Duration,
}

/// Checks the version of a store or an exported file. `subject` names the data in the error.
///
/// # Errors
/// Returns an error unless `found` is one of the `supported` versions.
pub fn check_version(subject: &str, found: u32, supported: RangeInclusive<u32>) -> Result<(), FormatError> {
    let problem = if found > *supported.end() {
        FormatProblem::Newer { found, newest: *supported.end() }
    } else if found < *supported.start() {
        FormatProblem::Older { found }
    } else {
        return Ok(());
    };
    Err(FormatError { subject: subject.to_owned(), problem })
}
