//! The layout of the data directory.
//!
//! ```text
//! DIR/genesis.json   a copy of the genesis file, so that later starts do not need --chain
//! DIR/db/            RocksDB: blocks, receipts, state; their rules, and the checkpoint that they lead through
//! DIR/rules          the digest of the rules that a release needs for the other stores, if the database is gone
//! DIR/txpool/        the transaction pool's journal and quarantine
//! DIR/gateway/       the embedded gateway's journal of device messages
//! DIR/private/       the batches and definitions of private streams
//! DIR/agreements/    the logs, bills and unpublished items of agreements, their agent's bookmark, and the node's notes
//! DIR/lists.json     a cache of the rows in the lists of agreements and bills, until it becomes such a note
//! DIR/sinks/         the cursors of the sinks inside this node, and the positions of all until they become such a note
//! DIR/consensus/     the write-ahead log and sign state, on a network with validators
//! DIR/recoveries/    the accepted plans of recoveries from a lost quorum
//! DIR/restored       after a restore, the block of the backup
//! DIR/restoring      exists from a restore until the node has executed a new block
//! DIR/snapshots/     snapshots for new nodes, kept while they are requested
//! DIR/nodekey        the peer-to-peer identity, unless --nodekey specifies another file
//! DIR/peers          the address book of known peers
//! ```
//!
//! [`crate::stores`] lists the formats. Opening a directory for writing first runs the migrations that are due.
use crate::{
    NodeError,
    agreements::check_records,
    cluster::{RESTORED_FILE, RESTORING_FILE, restored_head},
    lists::check_lists,
    notes::Notes,
    recovery,
    rehearsal::Scratch,
    sinks,
    stores::{STORES, StoreLocation},
};
use alloy_primitives::B256;
use pervade_agreement_agent::check_without_chain;
use pervade_chainspec::{ChainSpec, ChainSpecError, ProtocolVersion, Rules};
use pervade_consensus::{
    DirectoryStore,
    sign_state::{SIGN_STATE_FILE, SignStateFile},
    wal::{WAL_FILE, WalFile},
};
use pervade_files::read_text;
use pervade_formats::{CompletedMigration, FORMAT_FILE, FormatError, FormatProblem};
use pervade_gateway::damaged_dead_letters;
use pervade_journal::{Journal, JournalError};
use pervade_p2p::{check_address_book, load_or_create_node_key};
use pervade_private_store::{Inventory, Store};
use pervade_private_sync::describe_absences;
use pervade_storage::{Restore, RestoreStatus, RulesMismatch, RulesStamp, Storage, StorageError, StorageOptions};
use pervade_txpool::TxPool;
use rustix::{
    fs::{FlockOperation, fcntl_lock},
    io::Errno,
};
use std::{
    fs::{self, DirBuilder, File},
    io,
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
    sync::Arc,
};

/// The file with the digest of the oldest rules, or of those for which the stores have been migrated.
const RULES_FILE: &str = "rules";
/// The field for which a genesis file is refused if this release does not have its rules.
const VERSION_FIELD: &str = "config.pervade.protocolVersion";
/// The remedy for a damaged sign state. It depends on the network, which the node's own error explains.
const SIGN_STATE_REMEDY: &str = "start the validator, which refuses to sign and names the repair";

/// Returns the contents of [`RULES_FILE`].
fn rules_text(rules: &Rules) -> String {
    format!("{}\n", rules.digest())
}

/// Describes a write-ahead log that lacks records on which a signature depends.
fn damaged_log(file: &Path) -> String {
    format!("{} is damaged; the validator may skip one height", file.display())
}

/// A write-ahead log that ends before the records of the last signature do. That is damage only while their height is
/// undecided. The next height then overwrites them, and a power loss can keep any part of that write.
#[derive(Debug)]
struct TornLog {
    file: PathBuf,
    /// The height of the last signature.
    height: u64,
}

/// The result of [`DataDir::check_files`].
#[derive(Debug)]
pub struct FileFindings {
    /// The files that are certainly corrupt or lost.
    pub problems: Vec<String>,
    /// The data that is absent, either through a loss or for a legitimate reason.
    pub warnings: Vec<String>,
    private: Inventory,
    /// The directory with the records of agreements.
    agreements: PathBuf,
    /// The height of the last signature, if the write-ahead log has no record of that height or a later one.
    unlogged_height: Option<u64>,
    torn_log: Option<TornLog>,
}

impl FileFindings {
    /// Adds what only the chain shows: damaged records of agreements and of consensus, and absent data. Open `storage`
    /// before reading the files, so that a running node's newest batches do not count.
    pub fn compare_with_chain(&mut self, spec: &ChainSpec, storage: &Storage) {
        check_records(&self.agreements.clone(), spec, storage, self);
        let head = storage.head().number();
        if let Some(log) = &self.torn_log
            && log.height > head
        {
            self.problems.push(damaged_log(&log.file));
        }
        if let Some(height) = self.unlogged_height.filter(|height| *height > head) {
            self.warnings.push(format!(
                "consensus/{WAL_FILE} lacks the records of height {height}; the validator may skip that height"
            ));
        }
        match describe_absences(&self.private, spec, storage) {
            Ok(warnings) => self.warnings.extend(warnings),
            Err(error) => self.warnings.push(format!("the private store was not compared with the chain: {error}")),
        }
    }
}

/// The paths within a data directory.
#[derive(Debug, Clone)]
pub struct DataDir {
    root: PathBuf,
    stores: &'static [StoreLocation],
}

impl DataDir {
    /// Creates a handle for the directory `root`, which does not have to exist yet.
    pub fn new(root: impl Into<PathBuf>) -> Self {
        Self { root: root.into(), stores: STORES }
    }

    /// Replaces the list of stores, as another release would have it.
    #[must_use]
    pub fn with_stores(self, stores: &'static [StoreLocation]) -> Self {
        Self { stores, ..self }
    }

    /// Like [`Self::new`], but refuses data with other rules or a newer format. It only reads, and every command calls
    /// it before it writes to the directory.
    ///
    /// # Errors
    /// Returns an error if this build does not have the rules of the data or the format of a store. Damage is left for
    /// the reader of each file to report, so that it does not prevent a backup or a restore.
    pub fn checked(root: impl Into<PathBuf>) -> Result<Self, NodeError> {
        let datadir = Self::new(root);
        match RulesStamp::check_directory(&datadir.database()) {
            Ok(Some(_)) => {}
            Err(error @ StorageError::OtherRules { .. }) => return Err(error.into()),
            Ok(None) | Err(_) => datadir.check_rules_without_database()?,
        }
        for store in datadir.stores {
            if let Err(error) = store.format.read(&datadir.path_of(store))
                && matches!(error.problem, FormatProblem::Newer { .. })
            {
                return Err(error.into());
            }
        }
        Ok(datadir)
    }

    /// Fails if a build with other rules has used the directory. The other stores remain when the database is moved
    /// aside, and --chain overrides the stored genesis file.
    fn check_rules_without_database(&self) -> Result<(), NodeError> {
        if let Err(error) = ChainSpec::read(&self.genesis())
            && matches!(&error, ChainSpecError::Field { field, .. } if field == VERSION_FIELD)
        {
            return Err(error.into());
        }
        // The pool's directory shows that any build has used the directory.
        if !self.txpool().exists() || self.stored_rules().is_some() {
            return Ok(());
        }
        let reason = format!("{} {}", self.root.display(), RulesMismatch::Unknown);
        Err(NodeError::Setting { setting: "datadir", reason })
    }

    /// Returns the rules that [`RULES_FILE`] names, if this build has them.
    fn stored_rules(&self) -> Option<&'static Rules> {
        let stored = fs::read_to_string(self.root.join(RULES_FILE)).ok()?;
        Rules::SUPPORTED.iter().copied().chain([Rules::TEST]).find(|rules| rules_text(rules) == stored)
    }

    /// Returns the stores that the directory can have.
    pub fn stores(&self) -> &'static [StoreLocation] {
        self.stores
    }

    /// Returns the directory of a store.
    pub fn path_of(&self, store: &StoreLocation) -> PathBuf {
        self.root.join(store.directory)
    }

    /// Returns the protocol version that a release needs for this directory. That is the version of the chain, or a
    /// later one if the operator has migrated the stores early.
    ///
    /// # Errors
    /// Returns an error if the database has other rules, or its stamp is damaged.
    pub fn required_version(&self, spec: &ChainSpec) -> Result<ProtocolVersion, NodeError> {
        let stamp = RulesStamp::check_directory(&self.database())?;
        let of_chain = stamp.map_or(spec.version_of(spec.genesis_header()), |stamp| stamp.last);
        Ok(self.stored_rules().map_or(of_chain, |rules| rules.version.max(of_chain)))
    }

    /// Runs the migrations whose protocol version is active, and any interrupted ones. This process must not have a
    /// store open. If none is due, nothing is written.
    ///
    /// # Errors
    /// Returns an error if a store has an unknown format or is in use, or if a migration fails.
    pub fn migrate_due(&self, spec: &ChainSpec) -> Result<Vec<CompletedMigration>, NodeError> {
        self.migrate(self.required_version(spec)?)
    }

    /// Like [`Self::migrate_due`], but also runs the migrations that still wait.
    ///
    /// # Errors
    /// Returns the errors of that function.
    pub fn migrate_all(&self) -> Result<Vec<CompletedMigration>, NodeError> {
        self.migrate(ProtocolVersion::new(u16::MAX))
    }

    fn migrate(&self, active: ProtocolVersion) -> Result<Vec<CompletedMigration>, NodeError> {
        // Read all versions first, so that an unknown one leaves every store untouched.
        let mut outdated = Vec::new();
        let mut needed = None::<u16>;
        for store in self.stores {
            match store.format.due(&self.path_of(store), active.get()) {
                Ok([]) => {}
                Ok([.., last]) => {
                    outdated.push(store);
                    needed = needed.max(Some(last.protocol_version));
                }
                Err(error) if store.is_optional && !matches!(error.problem, FormatProblem::Newer { .. }) => {}
                Err(error) => return Err(error.into()),
            }
        }
        let Some(needed) = needed else { return Ok(Vec::new()) };

        let _lock = self.lock()?;
        self.require(ProtocolVersion::new(needed))?;
        let mut completed = Vec::new();
        for store in outdated {
            completed.extend(store.format.migrate(&self.path_of(store), active.get())?);
        }
        Ok(completed)
    }

    /// Makes every release without `version` refuse the directory. Release 0.4.0 reads the version of only some stores,
    /// but always checks one of these two files.
    fn require(&self, version: ProtocolVersion) -> Result<(), NodeError> {
        let unknown =
            || NodeError::Chain { reason: format!("a migration names the unknown protocol version {version}") };
        let rules = Rules::for_version(version).ok_or_else(unknown)?;
        let rules = self.stored_rules().filter(|stored| stored.version > version).unwrap_or(rules);
        RulesStamp::require(&self.database(), version)?;
        write_atomically(&self.root.join(RULES_FILE), rules_text(rules).as_bytes())
    }

    /// Returns the protocol version for whose activation a store has been migrated, or the latest if there are several.
    pub fn version_of_formats(&self) -> Option<ProtocolVersion> {
        let versions = self.stores.iter().filter_map(|store| store.format.migrated_for(&self.path_of(store)));
        versions.max().map(ProtocolVersion::new)
    }

    /// Prepares the directory for stores that have been migrated for `version`, so that older releases refuse it.
    /// Returns the paths that it may have created.
    ///
    /// # Errors
    /// Returns an error if a file cannot be written.
    pub fn admit_migrated_stores(&self, version: ProtocolVersion) -> Result<Vec<PathBuf>, NodeError> {
        self.require(version)?;
        // Without a database, a release reads the rules only if this directory exists.
        fs::create_dir_all(self.txpool()).map_err(NodeError::file("create", self.txpool()))?;
        pervade_host::fs::sync_parent(&self.txpool()).map_err(NodeError::file("create", self.txpool()))?;
        let paths = [self.txpool(), self.root.join(RULES_FILE), self.database().join(RULES_FILE)];
        Ok(paths.into_iter().filter(|path| path.exists()).collect())
    }

    /// Creates the store of agreements, if it is missing, in the newest format that the chain's version allows. It
    /// would otherwise lack its database until the second start. Call this before the store is opened.
    pub(crate) fn prepare_agreements(&self, spec: &ChainSpec) -> Result<(), NodeError> {
        let directory = self.agreements();
        let format = pervade_agreement_agent::FORMAT;
        if !directory.exists() {
            let created = DirBuilder::new().mode(0o700).create(&directory);
            let created = created.and_then(|()| pervade_host::fs::sync_parent(&directory));
            created.map_err(NodeError::file("create", &directory))?;

            let active = self.required_version(spec)?.get();
            if let Some(last) = format.due(&directory, active)?.last() {
                self.require(ProtocolVersion::new(last.protocol_version))?;
                format.migrate(&directory, active)?;
            }
        }
        Ok(())
    }

    /// Fails if a store is half converted, because it cannot be read or copied then.
    ///
    /// # Errors
    /// Returns an error that names the store.
    pub fn check_migrations_finished(&self) -> Result<(), NodeError> {
        let mut errors = self.stores.iter().filter_map(|store| store.format.check(&self.path_of(store)).err());
        let is_unfinished = |error: &FormatError| matches!(error.problem, FormatProblem::Unfinished { .. });
        errors.find(is_unfinished).map_or(Ok(()), |error| Err(error.into()))
    }

    /// Returns the files at the top of the directory, other than the node key. Not all of them exist.
    pub(crate) fn loose_files(&self) -> Vec<PathBuf> {
        let named = [FORMAT_FILE, RULES_FILE, RESTORED_FILE, RESTORING_FILE].map(|name| self.root.join(name));
        [self.genesis(), self.lists(), self.peers()].into_iter().chain(named).collect()
    }

    /// Returns the path of the directory itself.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Returns the path of the stored genesis file.
    pub fn genesis(&self) -> PathBuf {
        self.root.join("genesis.json")
    }

    /// Returns the path of the database.
    pub fn database(&self) -> PathBuf {
        self.root.join("db")
    }

    /// Returns the path of the last verified checkpoint. It is next to the blocks, so that it is removed with them.
    pub fn checkpoint(&self) -> PathBuf {
        self.database().join("verified-checkpoint")
    }

    /// Returns the directory of the sinks' cursors.
    pub fn sinks(&self) -> PathBuf {
        self.root.join("sinks")
    }

    /// Returns the directory with the items and bills of agreements.
    pub fn agreements(&self) -> PathBuf {
        self.root.join("agreements")
    }

    /// Returns the file with the saved lists of agreements and bills, until the store of agreements has a database.
    pub fn lists(&self) -> PathBuf {
        self.root.join("lists.json")
    }

    /// Returns the directory of the private store.
    pub fn private(&self) -> PathBuf {
        self.root.join("private")
    }

    /// Returns the directory in which a restore assembles the private store.
    pub fn unfinished_private(&self) -> PathBuf {
        self.private().with_extension("part")
    }

    /// Fails if a restore was interrupted, because no erasure would reach the readings that it has copied.
    pub(crate) fn check_restore_finished(&self) -> Result<(), NodeError> {
        let path = self.unfinished_private();
        if path.exists() {
            let reason =
                format!("a restore was interrupted; run `pervade restore` again, or delete {}", path.display());
            return Err(NodeError::Setting { setting: "datadir", reason });
        }
        Ok(())
    }

    /// Fails if `head` is below the block of a restored backup. A node without peers would then build another chain,
    /// which lacks the erasures and does not match the private store.
    pub(crate) fn check_restored_head(&self, head: u64) -> Result<(), NodeError> {
        let restored = restored_head(self.root())?;
        if head < restored {
            let reason = format!(
                "this node was restored from a backup at block {restored}, but has only block {head} and no peers to \
                 sync from. Run `pervade import` with all of its blocks, or use an empty data directory"
            );
            return Err(NodeError::Chain { reason });
        }
        Ok(())
    }

    /// Returns the path of the transaction pool's journal.
    pub fn txpool(&self) -> PathBuf {
        self.root.join("txpool")
    }

    /// Returns the directory of the embedded gateway's journal.
    pub fn gateway(&self) -> PathBuf {
        self.root.join("gateway")
    }

    /// Returns the directory of the write-ahead log and the sign state.
    pub fn consensus(&self) -> PathBuf {
        self.root.join("consensus")
    }

    /// Returns the directory of the accepted plans of recoveries from a lost quorum.
    pub fn recoveries(&self) -> PathBuf {
        self.root.join("recoveries")
    }

    /// Returns the default path of the node key.
    pub fn node_key(&self) -> PathBuf {
        self.root.join("nodekey")
    }

    /// Returns the path of the peer address book.
    pub fn peers(&self) -> PathBuf {
        self.root.join("peers")
    }

    /// Returns the directory of the snapshots that are served to new nodes.
    pub fn snapshots(&self) -> PathBuf {
        self.root.join("snapshots")
    }

    /// Reads the chain specification from `chain`, or from the stored genesis file if `chain` is `None`, and adds the
    /// accepted recoveries.
    ///
    /// # Errors
    /// Returns an error if there is no genesis file or it is invalid.
    pub fn read_chain(&self, chain: Option<&Path>) -> Result<Arc<ChainSpec>, NodeError> {
        let stored = self.genesis();
        let file = match chain {
            Some(file) => file,
            None if stored.exists() => &stored,
            None => {
                let reason =
                    format!("is required, because {} does not contain a genesis file yet", self.root.display());
                return Err(NodeError::Setting { setting: "chain", reason });
            }
        };
        Ok(Arc::new(recovery::with_accepted(ChainSpec::read(file)?, self)?))
    }

    /// Runs the migrations that are due and opens the database, initializing a new one with the genesis state. Once the
    /// database has accepted the chain, `json` is stored as the directory's genesis file.
    ///
    /// # Errors
    /// Returns an error if the directory belongs to another chain, is in use, is corrupt, or cannot be written.
    pub fn open(&self, spec: &ChainSpec, options: StorageOptions, json: &[u8]) -> Result<Storage, NodeError> {
        if options.read_only {
            self.check_migrations_finished()?;
            return Ok(Storage::open(&self.database(), spec, options)?);
        }
        self.migrate_due(spec)?;
        self.create().map_err(NodeError::file("create", &self.root))?;
        let storage = Storage::open(&self.database(), spec, options)?;
        if !self.genesis().exists() {
            write_atomically(&self.genesis(), json)?;
        }

        // A new database must keep older releases away from migrated stores, as the one before it did.
        if let Some(rules) = self.stored_rules().filter(|rules| rules.version > ProtocolVersion::V3) {
            RulesStamp::require(&self.database(), rules.version)?;
        }
        if let Err(error) = Scratch::remove_abandoned(&self.root) {
            tracing::warn!(%error, "failed to remove the copy of a rehearsal; delete it, because it has private data");
        }
        Ok(storage)
    }

    /// Creates the directory for a snapshot sync and stores the genesis file `chain`. `restore_status` describes the directory's
    /// current contents.
    ///
    /// # Errors
    /// Returns an error if the directory contains data of another chain or cannot be written.
    pub(crate) fn prepare_for_snapshot(
        &self,
        spec: &ChainSpec,
        chain: Option<&Path>,
        restore_status: RestoreStatus,
    ) -> Result<(), NodeError> {
        self.create().map_err(NodeError::file("create", &self.root))?;
        let stored = self.genesis();
        if restore_status != RestoreStatus::Empty && stored.exists() {
            let expected = spec.genesis_hash();
            let found = ChainSpec::read(&stored)?.genesis_hash();
            let is_same = found == expected;
            let wrong_chain = || StorageError::WrongChain { path: self.root.clone(), expected, found };
            return if is_same { Ok(()) } else { Err(wrong_chain().into()) };
        }
        match chain {
            Some(file) => write_atomically(
                &stored,
                read_text(file, ChainSpec::FILE).map_err(NodeError::file("read", file))?.as_bytes(),
            ),
            None => Ok(()),
        }
    }

    /// Creates the directory and its subdirectories, and syncs their entries to disk.
    fn create(&self) -> io::Result<()> {
        fs::create_dir_all(self.database())?;
        if self.stored_rules().is_none() {
            // The file may have been lost after a migration.
            let rules = self.version_of_formats().and_then(Rules::for_version).unwrap_or(Rules::V3);
            pervade_host::fs::replace(&self.root.join(RULES_FILE), rules_text(rules).as_bytes())?;
        }
        fs::create_dir_all(self.txpool())?;
        File::open(&self.root)?.sync_all()?;
        pervade_host::fs::sync_parent(&self.root)
    }

    /// Takes the lock of the database, if there is one, until the result is dropped. It does not open the database,
    /// which may be corrupt. The lock only excludes other processes, so this one must not have the database open.
    ///
    /// # Errors
    /// Returns an error if the directory is in use, or its lock file cannot be opened.
    pub fn lock(&self) -> Result<Option<File>, NodeError> {
        let path = self.database().join("db/LOCK");
        let file = match File::options().write(true).open(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            file => file.map_err(NodeError::file("open", &path))?,
        };
        // RocksDB takes a record lock, which `File::try_lock` would not notice.
        match fcntl_lock(&file, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => Ok(Some(file)),
            Err(Errno::AGAIN | Errno::ACCESS) => {
                Err(StorageError::DataDirectoryInUse { path: self.root.clone() }.into())
            }
            Err(error) => Err(NodeError::file("lock", &path)(io::Error::from(error))),
        }
    }

    /// Starts or resumes restoring the state after the given block.
    ///
    /// # Errors
    /// Returns an error if the directory already has a chain, is in use, or cannot be written.
    pub fn restore(&self, options: &StorageOptions, block_hash: B256, state_root: B256) -> Result<Restore, NodeError> {
        self.create().map_err(NodeError::file("create", &self.root))?;
        Ok(Restore::open(&self.database(), options, block_hash, state_root)?)
    }

    /// Reads the files that a backup has, and describes each problem. It changes none, and the node may be running.
    ///
    /// # Errors
    /// Returns an error if a directory cannot be read.
    pub fn check_irreplaceable_files(&self) -> Result<FileFindings, NodeError> {
        let mut private = Inventory::default();
        if self.private().exists() {
            match Store::check(&self.private()) {
                Ok(found) => private = found,
                Err(error) => private.problems.push(error),
            }
        }
        let mut problems: Vec<String> = private.problems.iter().map(ToString::to_string).collect();
        let warnings = Vec::from_iter(private.torn.iter().map(|file| {
            format!("{} ends in an incomplete batch; that is normal only if a write was under way", file.display())
        }));

        for store in self.stores.iter().filter(|store| !store.is_optional) {
            problems.extend(store.format.check(&self.path_of(store)).err().map(|error| error.to_string()));
        }
        if self.node_key().exists() {
            problems.extend(load_or_create_node_key(&self.node_key()).err().map(|error| error.to_string()));
        }
        problems.extend(check_without_chain(&self.agreements()).map_err(NodeError::file("read", self.agreements()))?);
        problems.extend(sinks::check_positions(&Notes::read_only(self)?));
        if self.sinks().exists() {
            let found = sinks::check_cursors(&self.sinks(), self.read_chain(None)?.genesis_hash());
            problems.extend(found.map_err(NodeError::file("read", self.sinks()))?);
        }
        let agreements = self.agreements();
        Ok(FileFindings { problems, warnings, private, agreements, unlogged_height: None, torn_log: None })
    }

    /// Reads the stores beside the database, and describes each problem. It changes none of them.
    ///
    /// # Errors
    /// Returns an error if a gateway is using the directory, or a temporary file cannot be created.
    pub fn check_files(&self) -> Result<FileFindings, NodeError> {
        let mut findings = self.check_irreplaceable_files()?;
        let FileFindings { problems, warnings, .. } = &mut findings;

        // Only a node that signs writes the log.
        let signed = self.consensus().join(SIGN_STATE_FILE);
        if self.consensus().join(WAL_FILE).exists() && !signed.exists() {
            warnings.push(format!(
                "{} is absent; for a validator, that is normal only with a remote signer",
                signed.display()
            ));
        }

        problems.extend(TxPool::check_journal(&self.txpool()).err().map(|error| error.to_string()));
        problems.extend(self.check_restore_finished().err().map(|error| error.to_string()));
        problems.extend(restored_head(self.root()).err().map(|error| error.to_string()));
        problems.extend(check_lists(&Notes::read_only(self)?));
        problems.extend(check_address_book(&self.peers()).err().map(|error| error.to_string()));

        if self.gateway().exists() {
            let scratch = tempfile::NamedTempFile::new().map_err(NodeError::file("write", std::env::temp_dir()))?;
            match Journal::check(&self.gateway(), scratch.path()) {
                Ok(warning) => warnings.extend(warning),
                Err(JournalError::Locked(_)) => {
                    return Err(StorageError::DataDirectoryInUse { path: self.root.clone() }.into());
                }
                Err(error) => problems.push(format!("{}: {error}", self.gateway().display())),
            }
            let damaged = damaged_dead_letters(&self.gateway()).map_err(NodeError::file("read", self.gateway()))?;
            problems.extend(damaged.iter().map(|file| format!("{} has an unreadable dead letter", file.display())));
        }

        self.check_consensus(&mut findings)?;
        Ok(findings)
    }

    /// Reads the sign state, and the records of the write-ahead log on which its last signature depends.
    fn check_consensus(&self, findings: &mut FileFindings) -> Result<(), NodeError> {
        let directory = self.consensus();
        let file = directory.join(SIGN_STATE_FILE);
        let log = directory.join(WAL_FILE);
        if !file.exists() {
            return Ok(());
        }
        let bytes = fs::read(&file).unwrap_or_default();
        let Some(state) = SignStateFile::newest_state(&bytes) else {
            findings
                .problems
                .push(format!("{} has no readable copy of the sign state; {SIGN_STATE_REMEDY}", file.display()));
            return Ok(());
        };
        if SignStateFile::is_truncated(&bytes) {
            findings
                .problems
                .push(format!("{} is truncated, and may lack the last signature; {SIGN_STATE_REMEDY}", file.display()));
        }
        let mut store = DirectoryStore::open(&directory).map_err(NodeError::file("open", &directory))?;
        let (_, wal) = WalFile::open(&mut store)?;
        let lacks_header = wal.torn_bytes > 0 && fs::metadata(&log).is_ok_and(|found| found.len() == wal.torn_bytes);
        if wal.records.len() < state.wal_records as usize && (wal.height == state.height || lacks_header) {
            // A power loss leaves the header, or zeros in a sector that was never written. Other bytes are damage.
            if lacks_header && !fs::read(&log).is_ok_and(|bytes| bytes.starts_with(&[0])) {
                findings.problems.push(damaged_log(&log));
            } else {
                findings.torn_log = Some(TornLog { file: log, height: state.height });
            }
        } else if wal.height < state.height && state.wal_records > 0 {
            // The log starts again once a height is decided, and a kill can then leave it without a complete record.
            findings.unlogged_height = Some(state.height);
        }
        Ok(())
    }

    /// Calls [`Self::read_chain`] and then [`Self::open`].
    ///
    /// # Errors
    /// Returns the errors of those two functions.
    pub fn open_chain(
        &self,
        chain: Option<&Path>,
        options: StorageOptions,
    ) -> Result<(Arc<ChainSpec>, Storage), NodeError> {
        let spec = self.read_chain(chain)?;
        let stored = self.genesis();
        let file = chain.unwrap_or(&stored);
        let json = read_text(file, ChainSpec::FILE).map_err(NodeError::file("read", file))?.into_bytes();
        let storage = self.open(&spec, options, &json)?;
        Ok((spec, storage))
    }
}

/// Writes a file atomically, so that a crash leaves either the complete file or none.
pub(crate) fn write_atomically(path: &Path, bytes: &[u8]) -> Result<(), NodeError> {
    pervade_host::fs::replace(path, bytes).map_err(NodeError::file("write", path))
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use pervade_consensus::{
        SignState,
        signing::{ChainIdentity, PublicKey},
    };

    /// Writes a log with three records of height 7, and a signature that depends on two of them.
    fn sign(datadir: &DataDir) {
        let mut store = DirectoryStore::open(datadir.consensus()).unwrap();
        let chain = ChainIdentity { chain_id: 1, genesis_hash: B256::ZERO };
        let state = SignState { height: 7, wal_records: 2, ..SignState::default() };
        SignStateFile::create(&mut store, &chain, &PublicKey::ZERO, &state).unwrap();
        let (mut wal, _) = WalFile::open(&mut store).unwrap();
        wal.append(&mut store, 7, &["record 0", "record 1", "record 2"].map(Bytes::from)).unwrap();
    }

    /// Runs the check while a file has these contents, which it must not change.
    fn check_with(datadir: &DataDir, file: &Path, bytes: &[u8]) -> FileFindings {
        fs::write(file, bytes).unwrap();
        let findings = datadir.check_files().unwrap();
        assert_eq!(fs::read(file).unwrap(), bytes);
        findings
    }

    #[test]
    fn check_reads_the_small_files_and_creates_none() {
        let directory = tempfile::tempdir().unwrap();
        let datadir = DataDir::new(directory.path());
        assert!(datadir.check_files().unwrap().problems.is_empty());
        assert_eq!(fs::read_dir(datadir.root()).unwrap().count(), 0);
        fs::create_dir(datadir.consensus()).unwrap();
        load_or_create_node_key(&datadir.node_key()).unwrap();
        assert!(datadir.check_files().unwrap().problems.is_empty());
        for name in ["nodekey", "peers", "restored"] {
            let problems = check_with(&datadir, &datadir.root().join(name), b"damaged").problems;
            assert!(problems.concat().contains(&format!("{name}: ")), "{problems:?}");
        }
    }

    #[test]
    fn truncated_log_is_noticed_unless_the_signature_has_its_records() {
        let directory = tempfile::tempdir().unwrap();
        let datadir = DataDir::new(directory.path());
        sign(&datadir);
        let file = datadir.consensus().join(WAL_FILE);
        let intact = fs::read(&file).unwrap();
        for length in 0..=intact.len() {
            // The header has 8 bytes, and each record has 40.
            let expected = match length {
                0 | 8..48 => (0, Some(7), None),
                1..8 => (1, None, None),
                48..88 => (0, None, Some(7)),
                _ => (0, None, None),
            };
            let findings = check_with(&datadir, &file, &intact[..length]);
            let torn_height = findings.torn_log.map(|log| log.height);
            assert_eq!((findings.problems.len(), findings.unlogged_height, torn_height), expected, "{length}");
        }
    }

    #[test]
    fn truncated_sign_state_fails_the_check_and_a_torn_slot_does_not() {
        let directory = tempfile::tempdir().unwrap();
        let datadir = DataDir::new(directory.path());
        sign(&datadir);
        let file = datadir.consensus().join(SIGN_STATE_FILE);
        let mut bytes = fs::read(&file).unwrap();
        bytes[9] ^= 1;
        assert!(check_with(&datadir, &file, &bytes).problems.is_empty());
        bytes.pop();
        assert!(check_with(&datadir, &file, &bytes).problems.concat().contains("is truncated"));
    }
}
