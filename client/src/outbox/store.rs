//! The outbox on disk: a redb database, whose commits are all or nothing.
//!
//! ```text
//! entries   u64 number => entry.rs        in order
//! later     (u64 unix seconds, u64 number) => entry.rs
//!                                         what goes back to the entries at that time
//! flight    0 => flight.rs                the transaction on its way, if there is one
//! numbers   0 => u64 the next number      never given twice
//! ```
use super::{ENTRIES_MAX, entry::Entry, flight::Flight};
use crate::ClientError;
use alloc::{string::ToString, vec::Vec};
use redb::{Database, ReadableDatabase, ReadableTable, ReadableTableMetadata, StorageBackend, TableDefinition};
use std::{fs, path::Path};

const ENTRIES: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("entries");
const LATER: TableDefinition<'_, (u64, u64), &[u8]> = TableDefinition::new("later");
const FLIGHT: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("flight");
const NUMBERS: TableDefinition<'_, u64, u64> = TableDefinition::new("numbers");
/// Bytes of the database that are kept in memory.
const CACHE_BYTES: usize = 1 << 20;

/// Why an outbox did not do what it should.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OutboxError {
    /// There is no link now, or the chain's answer does not hold. Nothing is lost; try again later.
    #[error(transparent)]
    Link(#[from] ClientError),
    /// It holds as much as it may.
    #[error("the outbox holds {ENTRIES_MAX} entries; deliver some before more are put")]
    Full,
    /// The message or the call is longer than the chain takes.
    #[error("the message's payload or signature, or the call's input, is longer than the chain takes")]
    TooLong,
    /// The call's gas does not pay for its input.
    #[error("the call's gas limit must be at least {least}, or 0 to have it estimated")]
    TooLittleGas {
        /// What its input alone costs.
        least: u64,
    },
    /// Somebody else has it open.
    #[error("the outbox is in use")]
    InUse,
    /// The file cannot be read or written. After a failed write nothing more is taken: open it again.
    #[error("the outbox's file: {reason}")]
    File {
        /// What the database says.
        reason: alloc::string::String,
    },
    /// Something in it does not decode.
    #[error("{what} is damaged")]
    Damaged {
        /// What.
        what: &'static str,
    },
}

#[derive(Debug)]
pub(super) struct Store(Database);

fn failed(error: impl Into<redb::Error>) -> OutboxError {
    match error.into() {
        redb::Error::DatabaseAlreadyOpen => OutboxError::InUse,
        error => OutboxError::File { reason: error.to_string() },
    }
}

impl Store {
    /// A new file is made under another name: one that was cut off while it was made could not be opened any more.
    pub(super) fn open(file: &Path) -> Result<Self, OutboxError> {
        let database = |file: &Path| redb::Builder::new().set_cache_size(CACHE_BYTES).create(file).map_err(failed);
        let wrong = |error: std::io::Error| OutboxError::File { reason: error.to_string() };
        if file.try_exists().map_err(wrong)? {
            return Self::ready(database(file)?);
        }
        let new = file.with_added_extension("new");
        let made = match database(&new) {
            Err(OutboxError::File { .. }) => {
                fs::remove_file(&new).map_err(wrong)?;
                database(&new)?
            }
            made => made?,
        };
        // Somebody else has made it meanwhile.
        if file.try_exists().map_err(wrong)? {
            drop(made);
            let _gone = fs::remove_file(&new);
            return Self::ready(database(file)?);
        }
        let made = Self::ready(made)?;
        fs::rename(&new, file).map_err(wrong)?;
        let folder = file.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
        fs::File::open(folder).and_then(|folder| folder.sync_all()).map_err(wrong)?;
        Ok(made)
    }

    pub(super) fn on(backend: impl StorageBackend) -> Result<Self, OutboxError> {
        Self::ready(redb::Builder::new().set_cache_size(CACHE_BYTES).create_with_backend(backend).map_err(failed)?)
    }

    /// Makes the tables, so that reading finds them.
    fn ready(database: Database) -> Result<Self, OutboxError> {
        if database.begin_read().map_err(failed)?.open_table(LATER).is_ok() {
            return Ok(Self(database));
        }
        let change = database.begin_write().map_err(failed)?;
        change.open_table(ENTRIES).map_err(failed)?;
        change.open_table(LATER).map_err(failed)?;
        change.open_table(FLIGHT).map_err(failed)?;
        change.open_table(NUMBERS).map_err(failed)?;
        change.commit().map_err(failed)?;
        Ok(Self(database))
    }

    pub(super) fn put(&self, entry: &Entry) -> Result<u64, OutboxError> {
        let change = self.0.begin_write().map_err(failed)?;
        let number = {
            let mut entries = change.open_table(ENTRIES).map_err(failed)?;
            let mut numbers = change.open_table(NUMBERS).map_err(failed)?;
            let later = change.open_table(LATER).map_err(failed)?.len().map_err(failed)?;
            if entries.len().map_err(failed)?.saturating_add(later) >= ENTRIES_MAX {
                return Err(OutboxError::Full);
            }
            let number = numbers.get(0).map_err(failed)?.map_or(0, |number| number.value());
            numbers.insert(0, number.saturating_add(1)).map_err(failed)?;
            entries.insert(number, &entry.encode()[..]).map_err(failed)?;
            number
        };
        change.commit().map_err(failed)?;
        Ok(number)
    }

    /// Entries that were ever put.
    pub(super) fn count(&self) -> Result<u64, OutboxError> {
        let read = self.0.begin_read().map_err(failed)?;
        let numbers = read.open_table(NUMBERS).map_err(failed)?;
        Ok(numbers.get(0).map_err(failed)?.map_or(0, |number| number.value()))
    }

    pub(super) fn len(&self) -> Result<u64, OutboxError> {
        let read = self.0.begin_read().map_err(failed)?;
        let later = read.open_table(LATER).map_err(failed)?.len().map_err(failed)?;
        Ok(read.open_table(ENTRIES).map_err(failed)?.len().map_err(failed)?.saturating_add(later))
    }

    /// Puts what was put off back among the entries, at most so many at a time: what is due at `now`, and what is due later than
    /// anything can be, since the clock was set back.
    pub(super) fn wake(&self, now: u64, latest: u64, count: usize) -> Result<(), OutboxError> {
        let read = self.0.begin_read().map_err(failed)?;
        let later = read.open_table(LATER).map_err(failed)?;
        let due = later.range(..=(now, u64::MAX)).map_err(failed)?;
        let due = due.chain(later.range((latest.saturating_add(1), 0)..).map_err(failed)?).take(count);
        let due = due.map(|item| Ok(item.map_err(failed)?.0.value())).collect::<Result<Vec<_>, OutboxError>>()?;
        if due.is_empty() {
            return Ok(());
        }
        let change = self.0.begin_write().map_err(failed)?;
        {
            let mut entries = change.open_table(ENTRIES).map_err(failed)?;
            let mut later = change.open_table(LATER).map_err(failed)?;
            for place in due {
                if let Some(entry) = later.remove(place).map_err(failed)? {
                    entries.insert(place.1, entry.value()).map_err(failed)?;
                }
            }
        }
        change.commit().map_err(failed)
    }

    /// The first entries, at most so many.
    pub(super) fn first(&self, count: usize) -> Result<Vec<(u64, Entry)>, OutboxError> {
        let read = self.0.begin_read().map_err(failed)?;
        let entries = read.open_table(ENTRIES).map_err(failed)?;
        let first = entries.iter().map_err(failed)?.take(count);
        first
            .map(|item| {
                let (number, entry) = item.map_err(failed)?;
                Ok((number.value(), Entry::decode(entry.value())?))
            })
            .collect()
    }

    pub(super) fn flight(&self) -> Result<Option<Flight>, OutboxError> {
        let read = self.0.begin_read().map_err(failed)?;
        let flight = read.open_table(FLIGHT).map_err(failed)?;
        flight.get(0).map_err(failed)?.map(|bytes| Flight::decode_from(bytes.value())).transpose()
    }

    /// A transaction is about to be sent.
    pub(super) fn launch(&self, flight: &Flight) -> Result<(), OutboxError> {
        let change = self.0.begin_write().map_err(failed)?;
        change.open_table(FLIGHT).map_err(failed)?.insert(0, &flight.encoded()[..]).map_err(failed)?;
        change.commit().map_err(failed)
    }

    /// No transaction is on its way any more. These entries have left, and those of `later` wait until their time.
    pub(super) fn land(&self, left: &[u64], later: &[(u64, u64, Entry)]) -> Result<(), OutboxError> {
        let change = self.0.begin_write().map_err(failed)?;
        {
            let mut entries = change.open_table(ENTRIES).map_err(failed)?;
            for number in left {
                entries.remove(number).map_err(failed)?;
            }
            let mut waiting = change.open_table(LATER).map_err(failed)?;
            for (due, number, entry) in later {
                entries.remove(number).map_err(failed)?;
                waiting.insert((*due, *number), &entry.encode()[..]).map_err(failed)?;
            }
            change.open_table(FLIGHT).map_err(failed)?.remove(0).map_err(failed)?;
        }
        change.commit().map_err(failed)
    }
}
