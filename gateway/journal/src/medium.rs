//! The files of a journal.
use super::{
    JournalError, Transaction,
    checkpoint::Tables,
    keyring::{KEY_BYTES, KeyBytes, Keyring},
    log::{Log, PAGE_BYTES},
    spans::Boot,
    synced_end::SyncedEnd,
};
use pervade_chainspec::Rules;
use pervade_formats::{FORMAT_FILE, Format, FormatProblem};
use redb::{Database, DatabaseError, StorageError};
use rustix::{
    fs::{Advice, FallocateFlags, fadvise, fallocate, statvfs},
    io::Errno,
};
use std::{
    fs::{self, DirBuilder, File, TryLockError},
    io::{self, Read},
    os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt},
    panic::{AssertUnwindSafe, catch_unwind},
    path::{Path, PathBuf},
    time::Duration,
};

/// The size of the database's page cache.
const CACHE_BYTES: usize = 8 << 20;
/// The disk space that is set aside for removing entries from a full disk.
const RESERVE_BYTES: u64 = 8 << 20;

/// The versions of the journal. They are checked before the database is opened, which would change it.
///
/// The marker has the digest of the oldest rules, which all releases share. The link to the node compares later ones.
pub const FORMAT: Format = Format::new("gateway's journal", 3, &[])
    .with_marker(|version| format!("{version}\n{}\n", Rules::V3.digest()))
    .with_lock_file(LOCK_FILE);

const DATABASE_FILE: &str = "journal.redb";
const LOG_FILE: &str = "journal.log";
const SYNCED_END_FILE: &str = "journal.end";
const KEYS_FILE: &str = "keys";
const RESERVE_FILE: &str = "reserve";
const LOCK_FILE: &str = "lock";

const CORRUPT_DATABASE: JournalError = JournalError::Corrupt("database");

/// The pace at which the journal's thread uses a medium.
pub(super) struct Pacing {
    /// The delay before the database is reopened after a storage failure.
    pub(super) reopen_delay: Duration,
    /// The delay before a failed group is retried. It is longer, so that entries can be removed in between.
    pub(super) retry_delay: Duration,
    /// The number of changes after which a checkpoint commits. Each can copy a page.
    pub(super) checkpoint_changes_max: usize,
}

/// The place where a journal is stored. Tests substitute one that fails.
pub(super) trait Medium: Send {
    /// Returns the pace that suits the medium.
    fn pacing(&self) -> Pacing;

    /// Identifies the run of the host, if that is possible.
    fn boot(&self) -> Option<Boot>;

    /// Opens the database in the state that is on the medium, after a start or a failure.
    fn open(&mut self) -> Result<Database, JournalError>;

    /// Sets space aside. The database copies pages on write, so even removing entries needs free space.
    fn reserve(&mut self) -> Result<(), JournalError>;

    /// Frees the space that was set aside.
    fn release(&mut self);

    /// Returns the log in the state that is on the medium.
    fn read_log(&mut self) -> Result<Vec<u8>, JournalError>;

    /// Writes to the log, and makes that durable.
    fn write_log(&mut self, offset: u64, bytes: &[u8]) -> Result<(), JournalError>;

    /// Returns a note that [`Self::note_synced_end`] has stored, if there is one. It need not be the last.
    fn read_synced_end(&mut self) -> Option<SyncedEnd>;

    /// Notes how far the log is durable, without waiting for the disk.
    fn note_synced_end(&mut self, end: SyncedEnd);

    /// Returns the slots of the keyring in the state that is on the medium.
    fn read_keys(&mut self) -> Result<Vec<u8>, JournalError>;

    /// Overwrites slots of the keyring in place, and makes them durable.
    fn write_keys(&mut self, keys: &[(u32, KeyBytes)]) -> Result<(), JournalError>;
}

/// A directory that this process has locked.
pub(super) struct Directory {
    path: PathBuf,
    /// The database's own lock does not suffice, because it is released while the database is reopened.
    lock: File,
}

impl Drop for Directory {
    fn drop(&mut self) {
        // Closing the file would leave the lock to a child process that is just being spawned.
        let _ = self.lock.unlock();
    }
}

impl Directory {
    pub(super) fn lock(path: &Path) -> Result<Self, JournalError> {
        let failed = |error: io::Error| JournalError::Storage(format!("{}: {error}", path.display()));
        DirBuilder::new().recursive(true).mode(0o700).create(path).map_err(failed)?;
        check_format(path)?;
        let lock = File::create(path.join(LOCK_FILE)).map_err(failed)?;
        match lock.try_lock() {
            Ok(()) => Ok(Self { path: path.canonicalize().map_err(failed)?, lock }),
            Err(TryLockError::WouldBlock) => Err(JournalError::Locked(path.to_owned())),
            Err(TryLockError::Error(error)) => Err(failed(error)),
        }
    }

    /// Reads a file from the disk, and creates it if it is missing.
    fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        let mut file = File::options().read(true).append(true).create(true).mode(0o600).open(self.path.join(name))?;
        File::open(&self.path)?.sync_all()?;
        evict(&file)?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes)?;
        evict(&file).map(|()| bytes)
    }
}

/// Implements [`super::Journal::check`].
pub(super) fn check(directory: &Path, scratch: &Path) -> Result<Option<String>, JournalError> {
    if !directory.join(DATABASE_FILE).try_exists()? {
        return check_lengths(directory).map(|()| None);
    }
    let _lock = Directory::lock(directory)?;
    check_lengths(directory)?;
    naming_damage(directory, || check_contents(directory, scratch))?;

    let log = directory.join(LOG_FILE);
    let state = match length(&log)? {
        None => "absent",
        Some(0) => "empty",
        Some(_) => return Ok(None),
    };
    Ok(Some(format!("{} is {state}; that is normal only if the gateway's first start was interrupted", log.display())))
}

fn check_contents(directory: &Path, scratch: &Path) -> Result<(), JournalError> {
    io::copy(&mut File::open(directory.join(DATABASE_FILE))?, &mut File::create(scratch)?)?;
    let mut database = Database::builder().set_cache_size(CACHE_BYTES).open(scratch).map_err(opening_error)?;
    if !database.check_integrity().map_err(opening_error)? {
        return Err(CORRUPT_DATABASE);
    }
    let (mut tables, salt) = Tables::open(database)?;
    let read = |name: &str| match fs::read(directory.join(name)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        bytes => bytes,
    };
    Log::default()
        .replay(&read(LOG_FILE)?, salt, read_synced_end(directory), |changes| tables.replay_chunk(changes))?;
    let mut changes = Vec::new();
    let mut keyring = Keyring::new(&read(KEYS_FILE)?);
    Transaction::new(&mut tables, &mut changes, &mut keyring).check_queues()
}

/// Checks that no file is missing or shorter than a crash can leave it. The gateway would otherwise start without the
/// messages that it has acknowledged.
pub(super) fn check_lengths(directory: &Path) -> Result<(), JournalError> {
    let damaged = |file, problem| Err(JournalError::Damaged { directory: directory.to_owned(), file, problem });
    let log = length(&directory.join(LOG_FILE))?;
    // The database is durable before the other files are created.
    if !directory.join(DATABASE_FILE).try_exists()? && (log.is_some() || directory.join(KEYS_FILE).try_exists()?) {
        return damaged(DATABASE_FILE, "missing");
    }

    // The log never shrinks. It is written at every start, and the reserve only before the first message.
    let has_had_messages = directory.join(RESERVE_FILE).try_exists()?;
    // A power loss or a full disk ends a write between two blocks of the file system.
    let block_bytes = statvfs(directory).map_err(io::Error::from)?.f_frsize.clamp(1, PAGE_BYTES as u64);
    match log {
        None if has_had_messages => damaged(LOG_FILE, "missing"),
        Some(0) if has_had_messages => damaged(LOG_FILE, "truncated"),
        Some(bytes) if !bytes.is_multiple_of(block_bytes) => damaged(LOG_FILE, "truncated"),
        _ => Ok(()),
    }
}

fn read_synced_end(directory: &Path) -> Option<SyncedEnd> {
    SyncedEnd::decode(&fs::read(directory.join(SYNCED_END_FILE)).ok()?)
}

/// Returns the length of a file, if it exists.
fn length(path: &Path) -> io::Result<Option<u64>> {
    match fs::metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        metadata => Ok(Some(metadata?.len())),
    }
}

/// Runs `open`, and names the file if that finds a corrupt record.
pub(super) fn naming_damage<T>(
    directory: &Path,
    open: impl FnOnce() -> Result<T, JournalError>,
) -> Result<T, JournalError> {
    // The database trusts the pages that it reads while it opens, and can panic on a corrupt one.
    let file = match catch_unwind(AssertUnwindSafe(open)).unwrap_or(Err(CORRUPT_DATABASE)) {
        Err(JournalError::Corrupt("log")) => LOG_FILE,
        Err(JournalError::Corrupt("key" | "private")) => KEYS_FILE,
        Err(JournalError::Corrupt(_)) => DATABASE_FILE,
        result => return result,
    };
    Err(JournalError::Damaged { directory: directory.to_owned(), file, problem: "truncated or corrupt" })
}

/// Tells a damaged database from a failing disk, whose errors have a code of the operating system.
fn opening_error(error: DatabaseError) -> JournalError {
    match error {
        DatabaseError::Storage(StorageError::Corrupted(_)) => CORRUPT_DATABASE,
        DatabaseError::Storage(StorageError::Io(error)) if error.raw_os_error().is_none() => CORRUPT_DATABASE,
        error => error.into(),
    }
}

/// Checks that a directory has no journal of another format or of other rules. It writes nothing.
fn check_format(directory: &Path) -> Result<(), JournalError> {
    // The format file is durable before these files are created.
    let has_journal = [DATABASE_FILE, LOG_FILE, KEYS_FILE].iter().any(|name| directory.join(name).exists());
    if has_journal && !directory.join(FORMAT_FILE).try_exists()? {
        return Err(FORMAT.error(directory, FormatProblem::Unrecognized).into());
    }
    FORMAT.check(directory)?;
    Ok(())
}

/// Removes a file from the page cache. After a failed fsync, Linux keeps pages there that never reached the disk. It
/// also caches large reads and writes in large units, which a later small write would dirty as a whole.
fn evict(file: &File) -> io::Result<()> {
    file.sync_data()?;
    Ok(fadvise(file, 0, None, Advice::DontNeed)?)
}

impl Medium for Directory {
    fn pacing(&self) -> Pacing {
        Pacing {
            reopen_delay: Duration::from_millis(500),
            retry_delay: Duration::from_secs(2),
            checkpoint_changes_max: 1_024,
        }
    }

    fn boot(&self) -> Option<Boot> {
        Boot::current()
    }

    fn open(&mut self) -> Result<Database, JournalError> {
        let path = self.path.join(DATABASE_FILE);
        let mut builder = Database::builder();
        builder.set_cache_size(CACHE_BYTES);
        if !path.try_exists()? {
            pervade_host::fs::replace(&self.path.join(FORMAT_FILE), FORMAT.marker(FORMAT.oldest).as_bytes())?;
            // A crash while the database is initialized must not leave a file that cannot be opened.
            let new = path.with_extension("new");
            File::create(&new)?;
            builder.create(&new)?.close()?;
            pervade_host::fs::persist(&new, &path)?;
            pervade_host::fs::sync_parent(&self.path)?;
        }
        evict(&File::open(&path)?)?;
        builder.open(path).map_err(opening_error)
    }

    fn reserve(&mut self) -> Result<(), JournalError> {
        let path = self.path.join(RESERVE_FILE);
        if fs::metadata(&path).is_ok_and(|file| file.len() == RESERVE_BYTES) {
            return Ok(());
        }
        // Leave as much space as is taken. Otherwise the reserve would be taken back as soon as it has been released.
        let disk = statvfs(&self.path).map_err(io::Error::from)?;
        if disk.f_bavail.saturating_mul(disk.f_frsize) < 2 * RESERVE_BYTES {
            return Err(io::Error::from(io::ErrorKind::StorageFull).into());
        }
        let allocate = |mut file: File| match fallocate(&file, FallocateFlags::empty(), 0, RESERVE_BYTES) {
            Err(Errno::OPNOTSUPP) => io::copy(&mut io::repeat(0xff).take(RESERVE_BYTES), &mut file).map(drop),
            result => result.map_err(io::Error::from),
        };
        Ok(File::create(path).and_then(allocate).inspect_err(|_| self.release())?)
    }

    fn release(&mut self) {
        // The file is missing if it has been released before.
        let _ = fs::remove_file(self.path.join(RESERVE_FILE));
    }

    fn read_log(&mut self) -> Result<Vec<u8>, JournalError> {
        Ok(self.read(LOG_FILE)?)
    }

    fn write_log(&mut self, offset: u64, bytes: &[u8]) -> Result<(), JournalError> {
        let file = File::options().write(true).open(self.path.join(LOG_FILE))?;
        if offset == 0 {
            evict(&file)?;
        }
        file.write_all_at(bytes, offset)?;
        Ok(file.sync_data()?)
    }

    fn read_synced_end(&mut self) -> Option<SyncedEnd> {
        read_synced_end(&self.path)
    }

    fn note_synced_end(&mut self, end: SyncedEnd) {
        let path = self.path.join(SYNCED_END_FILE);
        let file = File::options().write(true).create(true).truncate(false).mode(0o600).open(path);
        // The commit is durable, and an older note is still true. On a full disk, entries must be able to leave.
        let _ = file.and_then(|file| file.write_all_at(&end.encode(), 0));
    }

    fn read_keys(&mut self) -> Result<Vec<u8>, JournalError> {
        Ok(self.read(KEYS_FILE)?)
    }

    fn write_keys(&mut self, keys: &[(u32, KeyBytes)]) -> Result<(), JournalError> {
        let file = File::options().write(true).open(self.path.join(KEYS_FILE))?;
        keys.iter().try_for_each(|(slot, key)| file.write_all_at(key, u64::from(*slot) * KEY_BYTES as u64))?;
        Ok(file.sync_data()?)
    }
}
