//! The tables of the database, and the transactions on them.
//!
//! redb verifies its pages only when it is opened, and a damaged key would look like a missing row. Each record therefore
//! has a frame in one table and a stub in the other, which are in different pages. Both tables have the summary.
use crate::{
    DATABASE_FILE, Secrecy,
    frame::{Frame, SUMMARY},
};
use redb::{
    Builder, Database, Error, ReadableDatabase, ReadableTable, ReadableTableMetadata, Table, TableDefinition,
    backends::FileBackend,
};
use std::{
    fs::{self, File},
    io,
    os::unix::fs::OpenOptionsExt,
    panic::{AssertUnwindSafe, catch_unwind},
    path::Path,
};

type Definition = TableDefinition<'static, &'static str, &'static [u8]>;
type Result<T> = std::result::Result<T, Error>;

const RECORDS: Definition = TableDefinition::new("records");
const STUBS: Definition = TableDefinition::new("stubs");
/// The size of the database's page cache.
const CACHE_BYTES: usize = 8 << 20;

/// Returns a builder that verifies the whole file.
pub(crate) fn builder() -> Builder {
    let mut builder = Database::builder();
    builder.set_cache_size(CACHE_BYTES).set_check_integrity_on_open(true);
    builder
}

/// Runs work on a database, which can panic on a damaged page.
pub(crate) fn guarded<T>(work: impl FnOnce() -> Result<T>) -> Result<T> {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|_| Err(corrupt("a page is invalid")))
}

/// Tells a damaged database from one that is in use, and from a failing disk, whose errors have a code.
pub(crate) fn is_damage(error: &Error) -> bool {
    match error {
        Error::Io(error) => error.raw_os_error().is_none(),
        Error::DatabaseAlreadyOpen | Error::LockProtocolMismatch | Error::PreviousIo => false,
        _ => true,
    }
}

/// Returns whether a database has been refused for the length of its file.
pub(crate) fn is_truncation(error: &Error) -> bool {
    matches!(error, Error::Corrupted(reason) if reason.starts_with("File truncated") || reason.starts_with("File length"))
}

fn corrupt(reason: &str) -> Error {
    Error::Corrupted(reason.to_owned())
}

fn decode(name: &str, value: &[u8]) -> Result<Frame> {
    Frame::decode(value).filter(|frame| frame.name == name).ok_or_else(|| corrupt("a checksum does not match"))
}

fn summary(stubs: &impl ReadableTable<&'static str, &'static [u8]>) -> Result<Frame> {
    decode(SUMMARY, stubs.get(SUMMARY)?.ok_or_else(|| corrupt("the summary is missing"))?.value())
}

/// Looks a name up in one table. The other one must confirm that it is absent.
fn find(database: &Database, name: &str, [table, other]: [Definition; 2]) -> Result<Option<Frame>> {
    let snapshot = database.begin_read()?;
    if let Some(value) = snapshot.open_table(table)?.get(name)? {
        return decode(name, value.value()).map(Some);
    }
    let is_lost = snapshot.open_table(other)?.get(name)?.is_some();
    if is_lost { Err(corrupt("a row is missing")) } else { Ok(None) }
}

pub(crate) fn record(database: &Database, name: &str) -> Result<Option<Frame>> {
    find(database, name, [RECORDS, STUBS])
}

pub(crate) fn length(database: &Database, name: &str) -> Result<Option<u64>> {
    Ok(find(database, name, [STUBS, RECORDS])?.map(|stub| stub.length.into()))
}

pub(crate) fn has_remains(database: &Database) -> Result<bool> {
    Ok(summary(&database.begin_read()?.open_table(STUBS)?)?.has_remains())
}

/// Returns the names of the records that start with a prefix.
pub(crate) fn names(database: &Database, prefix: &str) -> Result<Vec<String>> {
    let stubs = database.begin_read()?.open_table(STUBS)?;
    let mut names = Vec::new();
    for row in stubs.range(prefix..)? {
        let (name, value) = row?;
        let Frame { name, .. } = decode(name.value(), value.value())?;
        if !name.starts_with(prefix) {
            break;
        }
        names.extend((name != SUMMARY).then_some(name));
    }
    Ok(names)
}

/// Passes each record to `visit`, and fails unless they are complete.
pub(crate) fn visit(database: &Database, visit: &mut dyn FnMut(Frame) -> Result<()>) -> Result<()> {
    let snapshot = database.begin_read()?;
    let records = snapshot.open_table(RECORDS)?;
    let mut count = 0;
    for row in records.iter()? {
        let (name, value) = row?;
        let frame = decode(name.value(), value.value())?;
        if frame.name != SUMMARY {
            count += 1;
            visit(frame)?;
        }
    }
    if count == summary(&snapshot.open_table(STUBS)?)?.length { Ok(()) } else { Err(corrupt("a row is missing")) }
}

/// Both tables within a write transaction.
struct Writer<'a> {
    records: Table<'a, &'static str, &'static [u8]>,
    stubs: Table<'a, &'static str, &'static [u8]>,
}

impl Writer<'_> {
    /// Returns whether the record has existed.
    fn insert(&mut self, mut frame: Frame, commit: u64) -> Result<bool> {
        frame.commit = commit;
        self.stubs.insert(frame.name.as_str(), frame.stub().encode().as_slice())?;
        Ok(self.records.insert(frame.name.as_str(), frame.encode().as_slice())?.is_some())
    }

    /// Returns whether the record has existed.
    fn remove(&mut self, name: &str) -> Result<bool> {
        self.stubs.remove(name)?;
        Ok(self.records.remove(name)?.is_some())
    }

    fn summarize(&mut self, commit: u64, has_remains: bool) -> Result<()> {
        self.records.remove(SUMMARY)?;
        let summary = Frame::summary(commit, self.records.len()? as u32, has_remains).encode();
        self.records.insert(SUMMARY, summary.as_slice())?;
        self.stubs.insert(SUMMARY, summary.as_slice())?;
        Ok(())
    }
}

fn transact(database: &Database, work: impl FnOnce(&mut Writer<'_>) -> Result<()>) -> Result<()> {
    let transaction = database.begin_write()?;
    work(&mut Writer { records: transaction.open_table(RECORDS)?, stubs: transaction.open_table(STUBS)? })?;
    Ok(transaction.commit()?)
}

/// Replaces or removes a record durably.
pub(crate) fn change(database: &Database, name: &str, frame: Option<Frame>, secrecy: Secrecy) -> Result<()> {
    transact(database, |writer| {
        let before = summary(&writer.stubs)?;
        let commit = before.commit + 1;
        let has_existed = match frame {
            Some(frame) => writer.insert(frame, commit)?,
            None => writer.remove(name)?,
        };
        writer.summarize(commit, before.has_remains() || (has_existed && secrecy == Secrecy::Private))
    })
}

/// Replaces a directory's database durably with a new file, which has the records that `fill` passes to its argument.
pub(crate) fn create(
    directory: &Path,
    fill: impl FnOnce(&mut dyn FnMut(Frame) -> Result<()>) -> Result<()>,
) -> Result<()> {
    let path = directory.join(DATABASE_FILE);
    let temporary = path.with_added_extension("tmp");
    let write = || -> Result<()> {
        let file = File::options().read(true).write(true).create(true).truncate(true).mode(0o600).open(&temporary)?;
        let database = builder().create_with_backend(FileBackend::new(file))?;
        transact(&database, |writer| {
            fill(&mut |frame| writer.insert(frame, 0).map(drop))?;
            writer.summarize(0, false)
        })?;
        Ok(database.close()?)
    };
    // The unfinished file may have filled the disk.
    write().inspect_err(|_| _ = fs::remove_file(&temporary))?;
    Ok(pervade_host::fs::persist(&temporary, &path)?)
}

/// Returns an error that names the database.
pub(crate) fn describe(directory: &Path, error: &Error) -> io::Error {
    let path = directory.join(DATABASE_FILE);
    let path = path.display();
    io::Error::other(match is_damage(error) {
        true => format!("{path} is damaged ({error}); retry, because the node rebuilds it"),
        false => format!("{path}: {error}"),
    })
}
