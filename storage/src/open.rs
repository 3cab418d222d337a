//! Opens a data directory.
//!
//! ```text
//! <datadir>/db        RocksDB, whose LOCK file excludes other processes
//! <datadir>/FORMAT    the format version, once a migration has run
//! <datadir>/head      the durable-head marker
//! <datadir>/rules     the stamp of the rules under which the blocks were executed
//! <datadir>/remains   an incomplete database that is being deleted
//! ```
//!
//! Opening checks, in order: the rules, the format version, the length of RocksDB's manifest, the lock, the sizes of
//! the earlier write-ahead logs, the genesis hash, the head against the durable-head marker, the head against its
//! header, and the state against the head.
use crate::{
    HistoryMode, RulesStamp, StorageError, StorageOptions,
    backend::Database,
    blocks::read_block,
    codec::{FORMAT, block::decode_header, key::block_key, logs::LogEncoding, meta},
    columns::{Column, block_cache, database_options},
    directory::{Markers, Store},
    durable_head::{DurableHeadFile, DurableHeadMarker},
    error::REPAIR,
    genesis, manifest,
    memory_disk::MemoryDisk,
    observations::ObservationsState,
    overlay::Tip,
    stamp,
    writer::WriteQueue,
};
use alloy_primitives::B256;
use pervade_chainspec::{ChainSpec, ProtocolVersion};
use rocksdb::{ColumnFamilyDescriptor, DB, DBCompressionType, ErrorKind, Options};
use std::{
    fs::{self, File},
    io,
    path::Path,
    sync::{Arc, atomic::Ordering},
};

pub(crate) const DATABASE: &str = "db";
/// The protocol version from which the manifest records the sizes of the earlier write-ahead logs.
pub(crate) const FIRST_TRACKED_VERSION: ProtocolVersion = ProtocolVersion::V4;
/// The name to which an incomplete database is moved before deletion. Deleting it in place is unsafe, because RocksDB
/// cannot open a directory that lacks some of its files.
const DISCARDED_DATABASE: &str = "remains";
/// The maximum number of attempts to open a directory read-only while a running node modifies its files.
const READ_ATTEMPTS_MAX: usize = 16;

pub(crate) fn open(dir: &Path, spec: &ChainSpec, options: StorageOptions) -> Result<Store, StorageError> {
    let attempts = if options.read_only { READ_ATTEMPTS_MAX } else { 1 };
    for _ in 1..attempts {
        match open_once(dir, spec, options.clone()) {
            Err(error @ (StorageError::Database { .. } | StorageError::Corrupt { .. })) => {
                tracing::debug!(%error, "retrying read-only open; a running node may have modified the directory");
            }
            opened => return opened,
        }
    }
    open_once(dir, spec, options)
}

fn open_once(dir: &Path, spec: &ChainSpec, options: StorageOptions) -> Result<Store, StorageError> {
    // Read the marker before opening the database. Otherwise a concurrent writer could advance it past the head that a
    // read-only instance sees.
    let durable_head = DurableHeadFile::read(dir)?;
    let database = open_database(dir, &options)?;
    let database = match read_genesis(&database, dir)? {
        Some(found) => {
            let expected = spec.genesis_hash();
            if found != expected {
                return Err(StorageError::WrongChain { path: dir.into(), expected, found });
            }
            database
        }
        None if database.get(Column::Meta, meta::RESTORE)?.is_some() => {
            return Err(StorageError::UnfinishedSnapshot { path: dir.into() });
        }
        None if options.read_only => return Err(StorageError::NoDatabase { path: dir.into() }),
        None => create(dir, spec, &options, database)?,
    };
    load(dir, spec, options, database, durable_head)
}

/// Opens an in-memory disk, writing the genesis state if the disk is empty.
pub(crate) fn open_in_memory(
    disk: &MemoryDisk,
    spec: &ChainSpec,
    options: StorageOptions,
) -> Result<Store, StorageError> {
    let dir = Path::new("memory");
    let database = Database::in_memory(disk.clone());
    match read_genesis(&database, dir)? {
        Some(found) if found != spec.genesis_hash() => {
            let expected = spec.genesis_hash();
            return Err(StorageError::WrongChain { path: dir.into(), expected, found });
        }
        Some(_) => {}
        None if database.get(Column::Meta, meta::RESTORE)?.is_some() => {
            return Err(StorageError::UnfinishedSnapshot { path: dir.into() });
        }
        None => genesis::write(&database, spec)?,
    }
    let mut store = load(dir, spec, options, database, disk.durable_head())?;
    store.committing.get_mut().head_marker = DurableHeadMarker::Memory(disk.clone());
    store.queue = WriteQueue::manual();
    Ok(store)
}

/// Validates the database and builds the [`Store`]. `durable_head` is the head recorded in the durable-head marker.
fn load(
    dir: &Path,
    spec: &ChainSpec,
    options: StorageOptions,
    database: Database,
    durable_head: Option<(u64, B256)>,
) -> Result<Store, StorageError> {
    let (head, state, first_state) = read_markers(&database)?;
    let optional = |key| database.get(Column::Meta, key)?.map(|record| meta::decode_u64(&record)).transpose();
    let observations = ObservationsState::load(&database, head.0)?;
    let first_block = optional(meta::FIRST_BLOCK)?.unwrap_or_default();
    let is_writable_on_disk = !options.read_only && database.rocks().is_some();
    let head_marker = if is_writable_on_disk {
        DurableHeadMarker::File(DurableHeadFile::open(dir)?)
    } else {
        DurableHeadMarker::Disabled
    };
    check_durable_head(&database, dir, head.0, first_block, durable_head)?;
    let tip = read_tip(&database, head.0, state)?;
    if tip.head.hash != head.1 {
        let reason =
            format!("the head marker has block {} {}, but that header's hash is {}", head.0, head.1, tip.head.hash);
        return Err(StorageError::Corrupt { column: Column::Headers.name(), reason });
    }
    let genesis_hash = spec.genesis_hash();
    let has_validators = spec.pervade().is_some();
    let mut rules = RulesStamp::new(spec, tip.head.header());
    // The stamp is ahead of the blocks if the operator has migrated the stores before the activation.
    if is_writable_on_disk
        && let Some(stored) = RulesStamp::check_directory(dir)?
        && stored.first == rules.first
        && stored.last > rules.last
    {
        rules = stored;
    }
    rules.record(&database)?;
    let markers = Markers { genesis_hash, has_validators, rules, state, first_state, first_block, observations };
    let store = Store::new(dir.into(), options, database, markers, tip, head_marker);
    raise_first_state(&store, state);
    Ok(store)
}

/// Returns the `head`, `state` and `first_state` markers.
fn read_markers(database: &Database) -> Result<((u64, B256), u64, u64), StorageError> {
    let marker = |key: &[u8], name: &str| {
        let reason = || format!("the marker {name} is missing");
        let record = database.get(Column::Meta, key)?.map(|record| record.to_vec());
        record.ok_or_else(|| StorageError::Corrupt { column: Column::Meta.name(), reason: reason() })
    };
    let head = meta::decode_head(&marker(meta::HEAD, "head")?)?;
    let state = meta::decode_u64(&marker(meta::STATE, "state")?)?;
    let first_state = meta::decode_u64(&marker(meta::FIRST_STATE, "first_state")?)?;
    if state > head.0 || first_state > state {
        let reason = format!("the state range {first_state} to {state} is inconsistent with head block {}", head.0);
        return Err(StorageError::Corrupt { column: Column::Meta.name(), reason });
    }
    Ok((head, state, first_state))
}

/// Builds a tip without layers from the head block and the written state.
pub(crate) fn read_tip(database: &Database, head: u64, state: u64) -> Result<Tip, StorageError> {
    let missing = |number| StorageError::Corrupt {
        column: Column::Headers.name(),
        reason: format!("the header of block {number} is missing"),
    };
    let block = read_block(database, head)?.ok_or_else(|| missing(head))?;
    let record = database.get(Column::Headers, &block_key(state))?.ok_or_else(|| missing(state))?;
    let state_root = decode_header(&record)?.2.state_root;
    Ok(Tip { head: Arc::new(block), state_number: state, state_root, layers: Vec::new(), staged: Vec::new() })
}

/// Checks that the block in the durable-head marker is in the database or has been pruned.
///
/// The marker can lag many blocks behind, because it is not synced and imports do not update it.
fn check_durable_head(
    database: &Database,
    dir: &Path,
    head: u64,
    first_block: u64,
    durable_head: Option<(u64, B256)>,
) -> Result<(), StorageError> {
    let Some((number, hash)) = durable_head else { return Ok(()) };
    let is_consistent = match database.get(Column::Headers, &block_key(number))? {
        Some(record) => decode_header(&record)?.0 == hash,
        None => number < first_block,
    };
    if number <= head && is_consistent {
        return Ok(());
    }
    Err(StorageError::Corrupt {
        column: "write-ahead log",
        reason: format!(
            "block {number} {hash} was durable, but the database ends at block {head} or has a different block \
             at that height; the disk has lost or changed data: restore a backup, or move only this database \
             aside and sync again (if you restored an older backup on purpose, remove the file \"head\" in {})",
            dir.display()
        ),
    })
}

/// Applies a shortened history window immediately.
fn raise_first_state(store: &Store, state: u64) {
    if let HistoryMode::Window { .. } = store.options.history {
        let first = store.options.history.first_kept(state);
        store.first_state.fetch_max(first, Ordering::SeqCst);
    }
}

/// Returns the genesis hash, or `None` if the directory is new or its initialization was interrupted.
fn read_genesis(database: &Database, dir: &Path) -> Result<Option<B256>, StorageError> {
    if let Some(format) = database.get(Column::Meta, meta::FORMAT)? {
        FORMAT.check_number(dir, meta::decode_u32(&format)?)?;
    }
    let record = database.get(Column::Meta, meta::GENESIS)?;
    record.map(|record| meta::decode_hash(&record)).transpose()
}

/// Writes the genesis state after deleting any leftovers of an interrupted attempt, which may be from another chain.
fn create(
    dir: &Path,
    spec: &ChainSpec,
    options: &StorageOptions,
    database: Database,
) -> Result<Database, StorageError> {
    let database = recreate_if_incomplete(dir, options, database)?;
    genesis::write(&database, spec)?;
    Ok(database)
}

/// Replaces an incomplete database with an empty one.
pub(crate) fn recreate_if_incomplete(
    dir: &Path,
    options: &StorageOptions,
    database: Database,
) -> Result<Database, StorageError> {
    let discarded = dir.join(DISCARDED_DATABASE);
    // A previous deletion may have been interrupted.
    remove_directory(&discarded)?;
    if database.get(Column::Meta, meta::FORMAT)?.is_none() {
        return Ok(database);
    }
    drop(database);
    let path = dir.join(DATABASE);
    // A symlink or mount point must stay where the operator put it, so empty it in place.
    let is_link = fs::symlink_metadata(&path).is_ok_and(|found| found.is_symlink());
    if is_link || fs::rename(&path, &discarded).is_err() {
        DB::destroy(&Options::default(), &path).map_err(StorageError::database("remove an incomplete database"))?;
    }
    remove_directory(&discarded)?;
    open_database(dir, options)
}

fn remove_directory(path: &Path) -> Result<(), StorageError> {
    match fs::remove_dir_all(path) {
        Err(source) if source.kind() != io::ErrorKind::NotFound => {
            Err(StorageError::Directory { path: path.into(), source })
        }
        _ => Ok(()),
    }
}

/// Returns whether the directory contains a RocksDB database.
pub(crate) fn has_database(dir: &Path) -> bool {
    dir.join(DATABASE).join("CURRENT").is_file()
}

pub(crate) fn open_database(dir: &Path, options: &StorageOptions) -> Result<Database, StorageError> {
    let path = dir.join(DATABASE);
    let exists = has_database(dir);
    if options.read_only && !exists {
        return Err(StorageError::NoDatabase { path: dir.into() });
    }

    // These checks come before RocksDB opens the directory, so that a refusal changes no file.
    let rules = RulesStamp::check_directory(dir)?;
    FORMAT.check(dir)?;
    if !options.read_only {
        let failed = |source| StorageError::Directory { path: path.clone(), source };
        fs::create_dir_all(&path).map_err(failed)?;
        // RocksDB syncs the entries within its directory, but not the directory's own entry.
        File::open(dir).and_then(|dir| dir.sync_all()).map_err(failed)?;
        if !exists {
            manifest::remove_marker(&path).map_err(failed)?;
            stamp::write_blank(dir)?;
        }
    }

    let cache = block_cache(options.block_cache_bytes);
    let mut database_options = database_options(options);
    // RocksDB crashes if it opens a database with tracked logs read-only and without this option, as release 0.4.0 does.
    // The logs are therefore tracked only once that release refuses the directory.
    if !options.read_only && rules.is_none_or(|stamp| stamp.last < FIRST_TRACKED_VERSION) {
        database_options.set_track_and_verify_wals_in_manifest(false);
    }
    // Compressing the write-ahead log takes a tenth of a validator's CPU time, and pays only for unpacked logs.
    if rules.is_some_and(|stamp| LogEncoding::for_stamp(stamp.last) == LogEncoding::Rlp) {
        database_options.set_wal_compression_type(DBCompressionType::Zstd);
    }
    if !options.preallocates {
        let changed = database_options.get_options_from_string("allow_fallocate=false");
        database_options = changed.map_err(StorageError::database("configure"))?;
    }

    // RocksDB opens a database for writing only with all of its columns, including those unknown to this release.
    let list = || if exists { DB::list_cf(&database_options, &path) } else { Ok(Vec::new()) };
    // If the repair fails, RocksDB's original error is more informative.
    let repair = || !options.read_only && manifest::truncate_torn_tail(&path).unwrap_or(false);
    let stored =
        list().or_else(|error| if error.kind() == ErrorKind::Corruption && repair() { list() } else { Err(error) });
    let stored = stored.map_err(|error| open_error(error, dir))?;
    // This precedes the opening, which would delete the tables that a truncated manifest no longer lists.
    if exists {
        manifest::check_length(&path)?;
    }
    let describe = |column: Column| Ok(ColumnFamilyDescriptor::new(column.name(), column.options(&cache)?));
    let mut columns = Column::ALL.into_iter().map(describe).collect::<Result<Vec<_>, StorageError>>()?;
    columns.extend(unknown_columns(stored));

    let opened = match options.read_only {
        true => DB::open_cf_descriptors_read_only(&database_options, &path, columns, false),
        false => DB::open_cf_descriptors(&database_options, &path, columns),
    };
    let rocks = opened.map_err(|error| open_error(error, dir))?;
    Ok(Database::new(rocks, options.read_only))
}

/// Returns descriptors for the columns of a newer format, so that the database opens and its version can be reported.
fn unknown_columns(stored: Vec<String>) -> impl Iterator<Item = ColumnFamilyDescriptor> {
    let unknown = stored.into_iter().filter(|name| Column::ALL.iter().all(|column| column.name() != name));
    unknown.map(|name| ColumnFamilyDescriptor::new(name, Options::default()))
}

fn open_error(error: rocksdb::Error, dir: &Path) -> StorageError {
    let message = error.as_ref();
    let reason = format!("{}: {}; {REPAIR}", dir.display(), message.trim_end_matches('.'));
    let corrupt = StorageError::Corrupt { column: "database", reason };
    match error.kind() {
        // RocksDB has no error kind for a held lock, so match the file name in the message.
        ErrorKind::IOError if message.contains("/LOCK") && message.to_lowercase().contains("lock") => {
            StorageError::DataDirectoryInUse { path: dir.into() }
        }
        ErrorKind::Corruption => corrupt,
        // A truncated manifest has lost the records of its last columns.
        ErrorKind::InvalidArgument if message.contains("Column family not found") => corrupt,
        _ => StorageError::Database { operation: "open", source: error },
    }
}
