//! Defines [`Restore`], which initializes a directory from a state snapshot.
//!
//! ```text
//! meta column:   restore                   hash of the block whose state is being restored
//!                piece, hash               set by the caller once a downloaded piece has been applied
//!                part, position ─► root    a missing subtrie; initially the whole account trie
//!
//! put(part) ──► verify against the root of the missing subtrie ──► one batch: write the records and nodes,
//!                                                                  replace the missing entry with its siblings
//! ```
//!
//! The missing subtries are always recorded, so an interrupted restore resumes without requesting anything twice. Parts
//! from different splits can be mixed, because a partially present part is completed. The `genesis` marker, which makes
//! the directory valid, is written last and synced.
use super::{ReferencedContent, StatePart, part::position};
use crate::{
    ExecutedBlock, MemoryDisk, RulesStamp, StorageError, StorageOptions,
    backend::Database,
    batch::DatabaseBatch,
    codec::{
        FORMAT,
        account::{decode_account, decode_slot},
        block::encode_header,
        key::{StateKey, block_key, slot_key},
        logs::LogEncoding,
        meta,
    },
    columns::Column,
    commit::put_block,
    content::{ContentRef, has_reference, put_reference},
    durable_head::DurableHeadFile,
    genesis, open,
    seal::put_seal,
    trie::check_part,
};
use alloy_consensus::{Header, constants::KECCAK_EMPTY};
use alloy_primitives::{Address, B256, Bytes, U256, keccak256, map::B256Set};
use alloy_trie::{EMPTY_ROOT_HASH, Nibbles};
use parking_lot::Mutex;
use pervade_chainspec::{ChainSpec, params::PRECOMPILE_ADDRESSES};
use std::path::Path;

/// The maximum number of missing code hashes to report.
const MISSING_CODE_MAX: usize = 1_024;

/// A block that changes the validator set, with its commit certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CertifiedChange {
    /// The block's header.
    pub header: Header,
    /// The block's commit certificate.
    pub certificate: Bytes,
    /// The encoded set that decides the next block.
    pub next_validators: Bytes,
}

/// The block whose state a snapshot contains, with the earlier chain data that a node needs.
#[derive(Debug, Clone)]
pub struct SnapshotHead {
    /// The block and its receipts. Its state update is ignored.
    pub block: ExecutedBlock,
    /// The block's commit certificate.
    pub certificate: Bytes,
    /// The headers of the ancestors whose hashes contracts can read with `BLOCKHASH`.
    pub ancestors: Vec<Header>,
    /// Every validator set change from genesis to this block.
    pub changes: Vec<CertifiedChange>,
}

/// The contents of a directory, as found before a restore.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RestoreStatus {
    /// The directory is empty, or contains only the leftovers of an interrupted initialization.
    Empty,
    /// The directory contains a partially restored state of the block with this hash.
    Snapshot(B256),
    /// The directory contains a chain.
    Chain,
}

/// A snapshot restore in progress.
pub struct Restore {
    database: Database,
    /// The hashes of the code that accounts need and that has not arrived yet. The set is built when the first code
    /// arrives.
    codes: Mutex<Option<B256Set>>,
}

impl Restore {
    /// Inspects a directory, which need not exist.
    ///
    /// # Errors
    /// Returns [`StorageError::DataDirectoryInUse`], or another error if the database cannot be read.
    pub fn status(dir: &Path, options: &StorageOptions) -> Result<RestoreStatus, StorageError> {
        // A chain in use has a durable-head marker, so only new or incomplete databases need to be opened.
        if DurableHeadFile::read(dir)?.is_some() {
            return Ok(RestoreStatus::Chain);
        }
        if !open::has_database(dir) {
            return Ok(RestoreStatus::Empty);
        }
        let database = open::open_database(dir, options)?;
        if database.get(Column::Meta, meta::GENESIS)?.is_some() {
            return Ok(RestoreStatus::Chain);
        }
        let hash = database.get(Column::Meta, meta::RESTORE)?.map(|record| meta::decode_hash(&record)).transpose()?;
        let Some(hash) = hash else { return Ok(RestoreStatus::Empty) };
        let mut has_state = false;
        database.for_each(Column::Accounts, &[], |_, _| {
            has_state = true;
            Ok(false)
        })?;
        let restore = Self { database, codes: Mutex::default() };
        // A restore that has not received any state yet can be discarded at no cost.
        if has_state { Ok(RestoreStatus::Snapshot(hash)) } else { restore.abandon().map(|()| RestoreStatus::Empty) }
    }

    /// Starts a restore in an empty directory, or resumes one for the same block. A partial restore of another block is
    /// discarded.
    ///
    /// # Errors
    /// Returns [`StorageError::NotEmpty`], [`StorageError::DataDirectoryInUse`], or another error if a write fails.
    pub fn open(
        dir: &Path,
        options: &StorageOptions,
        block_hash: B256,
        state_root: B256,
    ) -> Result<Self, StorageError> {
        let database = open::open_database(dir, options)?;
        if database.get(Column::Meta, meta::GENESIS)?.is_some() || DurableHeadFile::read(dir)?.is_some() {
            return Err(StorageError::NotEmpty { path: dir.into() });
        }
        let restoring_hash =
            database.get(Column::Meta, meta::RESTORE)?.map(|record| meta::decode_hash(&record)).transpose()?;
        if restoring_hash == Some(block_hash) {
            return Ok(Self { database, codes: Mutex::default() });
        }
        Self::start(open::recreate_if_incomplete(dir, options, database)?, block_hash, state_root)
    }

    /// Like [`Self::open`], but on an in-memory disk for simulations.
    ///
    /// # Errors
    /// Returns [`StorageError::NotEmpty`] if the disk has a chain or a partial restore of another block, or another
    /// error if a write fails.
    pub fn open_in_memory(disk: &MemoryDisk, block_hash: B256, state_root: B256) -> Result<Self, StorageError> {
        let database = Database::in_memory(disk.clone());
        if database.get(Column::Meta, meta::FORMAT)?.is_none() {
            return Self::start(database, block_hash, state_root);
        }
        if database.get(Column::Meta, meta::RESTORE)?.is_none_or(|restoring_hash| restoring_hash[..] != block_hash[..])
        {
            return Err(StorageError::NotEmpty { path: "memory".into() });
        }
        Ok(Self { database, codes: Mutex::default() })
    }

    fn start(database: Database, block_hash: B256, state_root: B256) -> Result<Self, StorageError> {
        let mut batch = DatabaseBatch::default();
        batch.put(Column::Meta, meta::FORMAT, &FORMAT.oldest.to_be_bytes())?;
        batch.put(Column::Meta, meta::RESTORE, block_hash.as_slice())?;
        if state_root != EMPTY_ROOT_HASH {
            put_missing(&mut batch, None, &Nibbles::new(), &state_root)?;
        }
        database.write(batch, true)?;
        Ok(Self { database, codes: Mutex::default() })
    }

    /// Verifies and adds a part, and returns whether any of it was missing. An account must precede its slots.
    ///
    /// # Errors
    /// Returns [`StorageError::InvalidSnapshot`] without writing anything if the part does not match the state root.
    /// Other errors are fatal.
    pub fn put(&self, part: &StatePart) -> Result<bool, StorageError> {
        let database = &self.database;
        let Some(missing) = self.missing(part)? else { return self.check_duplicate(part).map(|()| false) };
        let verified = check_part(missing.root, &part.path, &part.proof, &part.leaves()?)?;

        let owner = part.owner.as_ref();
        let mut batch = DatabaseBatch::default();
        batch.delete(Column::Meta, &missing_key(owner, &missing.position))?;
        database.for_each(Column::Meta, &missing_key(owner, &verified.path), |key, _| {
            batch.delete(Column::Meta, key)?;
            Ok(true)
        })?;
        for sibling in verified.siblings.iter().filter(|sibling| sibling.len() > missing.position.len()) {
            put_missing(&mut batch, owner, sibling, &missing.root)?;
        }
        for (key, record) in &part.records {
            match owner {
                None => {
                    // If the account already exists, its slots are either present or already recorded as missing.
                    let may_exist = missing.is_partial || verified.path.len() < missing.position.len();
                    let is_known = may_exist && database.get(Column::Accounts, key)?.is_some();
                    batch.put(Column::Accounts, key, record)?;
                    let storage_root = decode_account(record)?.storage_root;
                    if storage_root != EMPTY_ROOT_HASH && !is_known {
                        put_missing(&mut batch, Some(&Address::from_slice(key)), &Nibbles::new(), &storage_root)?;
                    }
                }
                Some(owner) => batch.put(Column::Slots, &[owner.as_slice(), key].concat(), record)?,
            }
        }
        let owner = owner.map(keccak256);
        for (path, node) in &verified.nodes {
            let key = StateKey::Node(owner.as_ref(), path);
            batch.put(key.column(), &key.with_kind()[1..], node)?;
        }
        database.write(batch, false)?;
        Ok(true)
    }

    /// Returns the missing subtrie that the part overlaps, or `None` if the part is already present.
    fn missing(&self, part: &StatePart) -> Result<Option<MissingSubtrie>, StorageError> {
        let owner = part.owner.as_ref();
        for length in 0..=part.path.len() {
            let position = part.path.slice(..length);
            if let Some(root) = self.database.get(Column::Meta, &missing_key(owner, &position))? {
                return Ok(Some(MissingSubtrie { root: meta::decode_hash(&root)?, position, is_partial: false }));
            }
        }
        let mut root = None;
        self.database.for_each(Column::Meta, &missing_key(owner, &part.path), |_, record| {
            root = Some(meta::decode_hash(record)?);
            Ok(false)
        })?;
        Ok(root.map(|root| MissingSubtrie { root, position: part.path, is_partial: true }))
    }

    /// Checks a duplicate part against the stored records, which have already been verified.
    fn check_duplicate(&self, part: &StatePart) -> Result<(), StorageError> {
        for (key, record) in &part.records {
            let found = match &part.owner {
                None => self.database.get(Column::Accounts, key)?,
                Some(owner) => self.database.get(Column::Slots, &[owner.as_slice(), key].concat())?,
            };
            if found.is_none_or(|found| found[..] != record[..]) {
                return Err(StorageError::InvalidSnapshot {
                    reason: "a record differs from the one verified earlier".into(),
                });
            }
        }
        Ok(())
    }

    /// Records that the piece with this caller-defined hash has been applied. The mark only survives a crash if all
    /// earlier writes do.
    ///
    /// # Errors
    /// Returns a fatal error if the write fails.
    pub fn mark_piece(&self, hash: &B256) -> Result<(), StorageError> {
        let mut batch = DatabaseBatch::default();
        batch.put(Column::Meta, &[meta::PIECE, hash.as_slice()].concat(), &[])?;
        self.database.write(batch, false)
    }

    /// Returns whether [`Self::mark_piece`] was called with this hash.
    ///
    /// # Errors
    /// Returns an error if the database cannot be read.
    pub fn has_piece(&self, hash: &B256) -> Result<bool, StorageError> {
        Ok(self.database.get(Column::Meta, &[meta::PIECE, hash.as_slice()].concat())?.is_some())
    }

    /// Adds contract code. All accounts must already be present, and each code may be added only once.
    ///
    /// # Errors
    /// Returns [`StorageError::InvalidSnapshot`] without writing anything if a code is a duplicate or belongs to no
    /// account. Other errors are fatal.
    pub fn put_code(&self, codes: &[Bytes]) -> Result<(), StorageError> {
        let mut awaited = self.codes.lock();
        if awaited.is_none() {
            let mut referenced = B256Set::default();
            self.for_each_code(|hash| {
                referenced.insert(hash);
                Ok(true)
            })?;
            *awaited = Some(referenced);
        }
        let awaited = awaited.get_or_insert_default();
        let hashes: Vec<_> = codes.iter().map(keccak256).collect();
        if let Some(hash) = hashes.iter().find(|hash| !awaited.contains(*hash)) {
            return Err(StorageError::InvalidSnapshot {
                reason: format!("code {hash} is a duplicate or belongs to no account"),
            });
        }
        let mut batch = DatabaseBatch::default();
        for (hash, code) in hashes.iter().zip(codes) {
            awaited.remove(hash);
            batch.put(Column::Code, hash.as_slice(), code)?;
        }
        self.database.write(batch, false)
    }

    /// Adds blobs, and returns whether any of their references was new. The referencing slots must already be present.
    ///
    /// # Errors
    /// Returns [`StorageError::InvalidSnapshot`] without writing anything if a slot does not hold the blob's hash.
    /// Other errors are fatal.
    pub fn put_content(&self, contents: &[ReferencedContent]) -> Result<bool, StorageError> {
        let mut batch = DatabaseBatch::default();
        let mut was_missing = false;
        for ReferencedContent { bytes, slots } in contents {
            let hash = keccak256(bytes);
            for (address, slot) in slots {
                let record = self.database.get(Column::Slots, &slot_key(address, slot))?;
                let slot_value = record.map(|record| decode_slot(&record)).transpose()?;
                if slot_value != Some(U256::from_be_bytes(hash.0)) || !PRECOMPILE_ADDRESSES.contains(address) {
                    let reason = format!("slot {slot} of {address} does not reference blob {hash}");
                    return Err(StorageError::InvalidSnapshot { reason });
                }
                let reference = ContentRef { hash, address: *address, slot: *slot };
                was_missing |= !has_reference(&self.database, &reference)?;
                put_reference(&mut batch, &reference)?;
            }
            if !slots.is_empty() {
                batch.put(Column::Content, hash.as_slice(), bytes)?;
            }
        }
        self.database.write(batch, false)?;
        Ok(was_missing)
    }

    /// Abandons the restore, so that the directory is treated as empty.
    ///
    /// # Errors
    /// Returns a fatal error if the write fails.
    pub fn abandon(self) -> Result<(), StorageError> {
        let mut batch = DatabaseBatch::default();
        batch.delete(Column::Meta, meta::RESTORE)?;
        self.database.write(batch, true)
    }

    /// Durably completes the restore, making `head` the directory's first block.
    ///
    /// # Errors
    /// Returns [`StorageError::InvalidSnapshot`] if part of the state is missing, or a fatal error if a write fails.
    pub fn finish(self, spec: &ChainSpec, head: &SnapshotHead) -> Result<(), StorageError> {
        let database = &self.database;
        self.check_complete()?;
        let block = &head.block.block;
        RulesStamp::new(spec, block.header()).record(database)?;

        // These writes need no sync, because the directory counts as incomplete until the last batch.
        let number = block.number();
        let total_difficulty = &head.block.total_difficulty;
        let changed = head.changes.iter().map(|change| &change.header).filter(|header| header.number != number);
        for header in head.ancestors.iter().chain(changed) {
            let mut batch = DatabaseBatch::default();
            let key = block_key(header.number);
            let hash = header.hash_slow();
            batch.put(Column::Headers, &key, &encode_header(&hash, total_difficulty, header))?;
            batch.put(Column::BlockNumbers, hash.as_slice(), &key)?;
            database.write(batch, false)?;
        }
        for change in &head.changes {
            let mut batch = DatabaseBatch::default();
            put_seal(&mut batch, change.header.number, Some(&change.certificate), Some(&change.next_validators))?;
            database.write(batch, false)?;
        }

        // One synced batch sets the markers and removes the records of the restore, which completes the directory.
        let mut batch = DatabaseBatch::default();
        let first = genesis::block(spec);
        put_block(&mut batch, &first, LogEncoding::Rlp)?;
        put_block(&mut batch, &head.block, LogEncoding::Rlp)?;
        put_seal(&mut batch, number, Some(&head.certificate), None)?;
        batch.put(Column::Meta, meta::HEAD, &meta::encode_head(number, &block.hash))?;
        for marker in [meta::STATE, meta::FIRST_STATE, meta::FIRST_BLOCK] {
            batch.put(Column::Meta, marker, &block_key(number))?;
        }
        batch.delete(Column::Meta, meta::RESTORE)?;
        database.for_each(Column::Meta, meta::PIECE, |key, _| {
            batch.delete(Column::Meta, key)?;
            Ok(true)
        })?;
        batch.put(Column::Meta, meta::GENESIS, first.block.hash.as_slice())?;
        database.write(batch, true)
    }

    /// Checks that all accounts, slots and code are present. Missing blobs cannot be detected here.
    ///
    /// # Errors
    /// Returns [`StorageError::InvalidSnapshot`] if anything is missing, or another error if the database cannot be
    /// read.
    pub fn check_complete(&self) -> Result<(), StorageError> {
        let mut missing = None;
        self.database.for_each(Column::Meta, meta::MISSING_PART, |key, _| {
            missing = Some(alloy_primitives::hex::encode(key.get(meta::MISSING_PART.len()..).unwrap_or_default()));
            Ok(false)
        })?;
        if let Some(position) = missing {
            return Err(StorageError::InvalidSnapshot { reason: format!("the state part at {position} is missing") });
        }
        if let Some(code) = self.missing_code()?.first() {
            return Err(StorageError::InvalidSnapshot { reason: format!("the code {code} is missing") });
        }
        Ok(())
    }

    /// Returns up to 1,024 hashes of code that accounts reference but that is missing.
    ///
    /// # Errors
    /// Returns an error if a record cannot be read.
    pub fn missing_code(&self) -> Result<Vec<B256>, StorageError> {
        let mut seen = B256Set::default();
        let mut missing = Vec::new();
        self.for_each_code(|hash| {
            if seen.insert(hash) && self.database.get(Column::Code, hash.as_slice())?.is_none() {
                missing.push(hash);
            }
            Ok(missing.len() < MISSING_CODE_MAX)
        })?;
        Ok(missing)
    }

    /// Calls `each` with the code hash of every contract, until it returns `false`.
    fn for_each_code(&self, mut each: impl FnMut(B256) -> Result<bool, StorageError>) -> Result<(), StorageError> {
        self.database.for_each(Column::Accounts, &[], |_, record| {
            let hash = decode_account(record)?.code_hash;
            if hash == KECCAK_EMPTY { Ok(true) } else { each(hash) }
        })
    }
}

/// A missing subtrie that a part overlaps.
struct MissingSubtrie {
    /// The root of the trie to which the part belongs.
    root: B256,
    /// The path of the missing subtrie, or the part's own path if the part is partially present.
    position: Nibbles,
    is_partial: bool,
}

fn put_missing(
    batch: &mut DatabaseBatch,
    owner: Option<&Address>,
    position: &Nibbles,
    root: &B256,
) -> Result<(), StorageError> {
    batch.put(Column::Meta, &missing_key(owner, position), root.as_slice())
}

/// Returns the `part` marker key for a position. It is a prefix of the keys of all positions below it.
fn missing_key(owner: Option<&Address>, path: &Nibbles) -> Vec<u8> {
    [meta::MISSING_PART, &position(owner, path)].concat()
}
