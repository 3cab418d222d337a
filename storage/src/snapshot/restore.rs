//! [`Restore`]: a directory that begins with the state after a block.
//!
//! ```text
//! column meta:   restore                      hash of the block whose state is being put together
//!                piece, hash                  a note of whoever brings the parts: these are there
//!                part, place ─► root          a part of a trie that is missing: at first, all accounts
//!
//! put(part) ──► checked against the root of its missing place ──► one batch:  its records and nodes
//!                                                                              the place, and what was found beside it
//! ```
//! So what is missing is always written down, and whoever goes on after a kill needs to ask for no more. Parts need not be cut alike:
//! one that is there in part is mended. The marker `genesis`, without which a directory is none, comes last, with a sync.
use super::{KeptContent, StatePart, part::place};
use crate::{
    ExecutedBlock, MemoryDisk, StorageError, StorageOptions,
    backend::{Batch, Database},
    codec::{
        FORMAT_VERSION,
        account::{decode_account, decode_slot},
        block::encode_header,
        key::{StateKey, block_key, slot_key},
        meta,
    },
    columns::Column,
    commit::put_block,
    content::{ContentRef, has_reference, put_reference},
    genesis, open,
    seal::put_seal,
    trie::check_part,
    witness::Witness,
};
use alloy_consensus::{Header, constants::KECCAK_EMPTY};
use alloy_primitives::{Address, B256, Bytes, U256, keccak256, map::B256Set};
use alloy_trie::{EMPTY_ROOT_HASH, Nibbles};
use parking_lot::Mutex;
use pervade_chainspec::{ChainSpec, params::PRECOMPILE_ADDRESSES};
use std::path::Path;

/// Missing code that is named.
const MISSING_CODE_MAX: usize = 1_024;

/// A block after which other validators decide, with its proof.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CertifiedChange {
    /// Its header.
    pub header: Header,
    /// Its commit certificate.
    pub certificate: Bytes,
    /// The encoded set that decides the next one.
    pub next_validators: Bytes,
}

/// The block whose state a directory begins with, and what there is of the chain before it.
#[derive(Debug, Clone)]
pub struct SnapshotHead {
    /// The block with its receipts. The update of its state is not looked at.
    pub block: ExecutedBlock,
    /// Its commit certificate.
    pub certificate: Bytes,
    /// Headers of the blocks before it, which contracts can ask for by their hashes.
    pub ancestors: Vec<Header>,
    /// Every change of the validators from the genesis to this block.
    pub changes: Vec<CertifiedChange>,
}

/// What a directory has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Begun {
    /// Nothing, or what the interrupted creation of a chain has left.
    Nothing,
    /// A part of the state after the block of this hash.
    Snapshot(B256),
    /// A chain.
    Chain,
}

/// A directory that is being filled with the state after a block.
pub struct Restore {
    database: Database,
    /// Hashes of code that accounts have and that has not come yet; read when the first comes.
    codes: Mutex<Option<B256Set>>,
}

impl Restore {
    /// Looks what a directory has, which need not exist.
    ///
    /// # Errors
    /// [`StorageError::DataDirectoryInUse`]; the database cannot be read.
    pub fn begun(dir: &Path, options: &StorageOptions) -> Result<Begun, StorageError> {
        // A chain that was ever opened has a witness: only what is new or unfinished is opened to look.
        if Witness::read(dir)?.is_some() {
            return Ok(Begun::Chain);
        }
        if !open::has_database(dir) {
            return Ok(Begun::Nothing);
        }
        let database = open::open_database(dir, options)?;
        if database.get(Column::Meta, meta::GENESIS)?.is_some() {
            return Ok(Begun::Chain);
        }
        let hash = database.get(Column::Meta, meta::RESTORE)?.map(|record| meta::decode_hash(&record)).transpose()?;
        let Some(hash) = hash else { return Ok(Begun::Nothing) };
        let mut has_state = false;
        database.for_each(Column::Accounts, &[], |_, _| {
            has_state = true;
            Ok(false)
        })?;
        let restore = Self { database, codes: Mutex::default() };
        // Killed before anything came: any other beginning is as good.
        if has_state { Ok(Begun::Snapshot(hash)) } else { restore.give_up().map(|()| Begun::Nothing) }
    }

    /// Begins in an empty directory, or goes on where an earlier call for the same block stopped. What one for another block has
    /// left is removed.
    ///
    /// # Errors
    /// [`StorageError::NotEmpty`], [`StorageError::DataDirectoryInUse`]; a write failed.
    pub fn open(
        dir: &Path,
        options: &StorageOptions,
        block_hash: B256,
        state_root: B256,
    ) -> Result<Self, StorageError> {
        let database = open::open_database(dir, options)?;
        if database.get(Column::Meta, meta::GENESIS)?.is_some() || Witness::read(dir)?.is_some() {
            return Err(StorageError::NotEmpty { path: dir.into() });
        }
        let begun = database.get(Column::Meta, meta::RESTORE)?.map(|record| meta::decode_hash(&record)).transpose()?;
        if begun == Some(block_hash) {
            return Ok(Self { database, codes: Mutex::default() });
        }
        Self::begin(open::without_remains(dir, options, database)?, block_hash, state_root)
    }

    /// [`Self::open`] on a disk in memory, for simulations.
    ///
    /// # Errors
    /// [`StorageError::NotEmpty`], also with a part of another block's state; a write failed.
    pub fn open_in_memory(disk: &MemoryDisk, block_hash: B256, state_root: B256) -> Result<Self, StorageError> {
        let database = Database::in_memory(disk.clone());
        if database.get(Column::Meta, meta::FORMAT)?.is_none() {
            return Self::begin(database, block_hash, state_root);
        }
        if database.get(Column::Meta, meta::RESTORE)?.is_none_or(|begun| begun[..] != block_hash[..]) {
            return Err(StorageError::NotEmpty { path: "memory".into() });
        }
        Ok(Self { database, codes: Mutex::default() })
    }

    fn begin(database: Database, block_hash: B256, state_root: B256) -> Result<Self, StorageError> {
        let mut batch = database.batch();
        batch.put(Column::Meta, meta::FORMAT, &FORMAT_VERSION.to_be_bytes())?;
        batch.put(Column::Meta, meta::RESTORE, block_hash.as_slice())?;
        if state_root != EMPTY_ROOT_HASH {
            put_missing(&mut batch, None, &Nibbles::new(), &state_root)?;
        }
        database.write(batch, true)?;
        Ok(Self { database, codes: Mutex::default() })
    }

    /// Adds a part, if it is not there yet; answers whether something of it was missing. An account comes before its slots.
    ///
    /// # Errors
    /// [`StorageError::Unproved`]: it is not what the state root commits to, and nothing was written. Others are fatal.
    pub fn put(&self, part: &StatePart) -> Result<bool, StorageError> {
        let database = &self.database;
        let Some(missing) = self.missing(part)? else { return self.check_same(part).map(|()| false) };
        let proved = check_part(missing.root, &part.path, &part.proof, &part.leaves()?)?;

        let owner = part.owner.as_ref();
        let mut batch = database.batch();
        batch.delete(Column::Meta, &missing_key(owner, &missing.place))?;
        database.for_each(Column::Meta, &missing_key(owner, &proved.at), |key, _| {
            batch.delete(Column::Meta, key)?;
            Ok(true)
        })?;
        for beside in proved.beside.iter().filter(|beside| beside.len() > missing.place.len()) {
            put_missing(&mut batch, owner, beside, &missing.root)?;
        }
        for (key, record) in &part.records {
            match owner {
                None => {
                    // Slots of an account that is there already are there, or known to be missing.
                    let may_be_there = missing.is_partial || proved.at.len() < missing.place.len();
                    let is_known = may_be_there && database.get(Column::Accounts, key)?.is_some();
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
        for (path, node) in &proved.nodes {
            let key = StateKey::Node(owner.as_ref(), path);
            batch.put(key.column(), &key.with_kind()[1..], node)?;
        }
        database.write(batch, false)?;
        Ok(true)
    }

    /// What of a part is missing; `None`: nothing.
    fn missing(&self, part: &StatePart) -> Result<Option<Missing>, StorageError> {
        let owner = part.owner.as_ref();
        for length in 0..=part.path.len() {
            let place = part.path.slice(..length);
            if let Some(root) = self.database.get(Column::Meta, &missing_key(owner, &place))? {
                return Ok(Some(Missing { root: meta::decode_hash(&root)?, place, is_partial: false }));
            }
        }
        let mut root = None;
        self.database.for_each(Column::Meta, &missing_key(owner, &part.path), |_, record| {
            root = Some(meta::decode_hash(record)?);
            Ok(false)
        })?;
        Ok(root.map(|root| Missing { root, place: part.path, is_partial: true }))
    }

    /// What is there was proved: so is a part that has the same.
    fn check_same(&self, part: &StatePart) -> Result<(), StorageError> {
        for (key, record) in &part.records {
            let found = match &part.owner {
                None => self.database.get(Column::Accounts, key)?,
                Some(owner) => self.database.get(Column::Slots, &[owner.as_slice(), key].concat())?,
            };
            if found.is_none_or(|found| found[..] != record[..]) {
                return Err(StorageError::Unproved { reason: "a record is not the one that was proved before".into() });
            }
        }
        Ok(())
    }

    /// Writes down that what has this hash was put, whatever it is. After a crash the note is there only if all is that was put
    /// before it.
    ///
    /// # Errors
    /// The write failed, which is fatal.
    pub fn note(&self, hash: &B256) -> Result<(), StorageError> {
        let mut batch = self.database.batch();
        batch.put(Column::Meta, &[meta::PIECE, hash.as_slice()].concat(), &[])?;
        self.database.write(batch, false)
    }

    /// Whether that was written down.
    ///
    /// # Errors
    /// It cannot be read.
    pub fn is_noted(&self, hash: &B256) -> Result<bool, StorageError> {
        Ok(self.database.get(Column::Meta, &[meta::PIECE, hash.as_slice()].concat())?.is_some())
    }

    /// Adds code of contracts, each once. All accounts must be there.
    ///
    /// # Errors
    /// [`StorageError::Unproved`]: no account has it, or it came before, and nothing was written. Others are fatal.
    pub fn put_code(&self, codes: &[Bytes]) -> Result<(), StorageError> {
        let mut awaited = self.codes.lock();
        if awaited.is_none() {
            let mut named = B256Set::default();
            self.for_each_code(|hash| {
                named.insert(hash);
                Ok(true)
            })?;
            *awaited = Some(named);
        }
        let awaited = awaited.get_or_insert_default();
        let hashes: Vec<_> = codes.iter().map(keccak256).collect();
        if let Some(hash) = hashes.iter().find(|hash| !awaited.contains(*hash)) {
            return Err(StorageError::Unproved {
                reason: format!("no account has the code {hash}, or it came before"),
            });
        }
        let mut batch = self.database.batch();
        for (hash, code) in hashes.iter().zip(codes) {
            awaited.remove(hash);
            batch.put(Column::Code, hash.as_slice(), code)?;
        }
        self.database.write(batch, false)
    }

    /// Adds long values of precompiles; answers whether one of their names was missing. The slots that name them must be there.
    ///
    /// # Errors
    /// [`StorageError::Unproved`]: a slot names another value, and nothing was written. Others are fatal.
    pub fn put_content(&self, contents: &[KeptContent]) -> Result<bool, StorageError> {
        let (mut batch, mut was_missing) = (self.database.batch(), false);
        for KeptContent { bytes, slots } in contents {
            let hash = keccak256(bytes);
            for (address, slot) in slots {
                let record = self.database.get(Column::Slots, &slot_key(address, slot))?;
                let named = record.map(|record| decode_slot(&record)).transpose()?;
                if named != Some(U256::from_be_bytes(hash.0)) || !PRECOMPILE_ADDRESSES.contains(address) {
                    let reason = format!("slot {slot} of {address} does not name the long value {hash}");
                    return Err(StorageError::Unproved { reason });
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

    /// Leaves a directory that is taken for an empty one.
    ///
    /// # Errors
    /// The write failed, which is fatal.
    pub fn give_up(self) -> Result<(), StorageError> {
        let mut batch = self.database.batch();
        batch.delete(Column::Meta, meta::RESTORE)?;
        self.database.write(batch, true)
    }

    /// Makes a directory of it whose first block is `head`, if nothing of the state is missing. Durable when this returns.
    ///
    /// # Errors
    /// [`StorageError::Unproved`] with what is missing; a write failed, which is fatal.
    pub fn finish(self, spec: &ChainSpec, head: &SnapshotHead) -> Result<(), StorageError> {
        let database = &self.database;
        self.check_whole()?;
        let block = &head.block.block;
        let (number, total_difficulty) = (block.number(), &head.block.total_difficulty);
        let changed = head.changes.iter().map(|change| &change.header).filter(|header| header.number != number);
        for header in head.ancestors.iter().chain(changed) {
            let (mut batch, key, hash) = (database.batch(), block_key(header.number), header.hash_slow());
            batch.put(Column::Headers, &key, &encode_header(&hash, total_difficulty, header))?;
            batch.put(Column::BlockNumbers, hash.as_slice(), &key)?;
            database.write(batch, false)?;
        }
        for change in &head.changes {
            let mut batch = database.batch();
            put_seal(&mut batch, change.header.number, Some(&change.certificate), Some(&change.next_validators))?;
            database.write(batch, false)?;
        }

        let mut batch = database.batch();
        let first = genesis::block(spec);
        put_block(&mut batch, &first)?;
        put_block(&mut batch, &head.block)?;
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

    /// Whether all accounts, slots and code are there. Nothing says so of long values.
    ///
    /// # Errors
    /// [`StorageError::Unproved`] with what is missing; the database cannot be read.
    pub fn check_whole(&self) -> Result<(), StorageError> {
        let mut missing = None;
        self.database.for_each(Column::Meta, meta::MISSING_PART, |key, _| {
            missing = Some(alloy_primitives::hex::encode(key.get(meta::MISSING_PART.len()..).unwrap_or_default()));
            Ok(false)
        })?;
        if let Some(place) = missing {
            return Err(StorageError::Unproved { reason: format!("a part of the state is missing, at {place}") });
        }
        if let Some(code) = self.missing_code()?.first() {
            return Err(StorageError::Unproved { reason: format!("the code {code} is missing") });
        }
        Ok(())
    }

    /// Hashes of code that accounts name and that is not there, the first 1,024.
    ///
    /// # Errors
    /// A record cannot be read.
    pub fn missing_code(&self) -> Result<Vec<B256>, StorageError> {
        let (mut seen, mut missing) = (B256Set::default(), Vec::new());
        self.for_each_code(|hash| {
            if seen.insert(hash) && self.database.get(Column::Code, hash.as_slice())?.is_none() {
                missing.push(hash);
            }
            Ok(missing.len() < MISSING_CODE_MAX)
        })?;
        Ok(missing)
    }

    /// Calls `each` with the hash of every account's code until it answers `false`.
    fn for_each_code(&self, mut each: impl FnMut(B256) -> Result<bool, StorageError>) -> Result<(), StorageError> {
        self.database.for_each(Column::Accounts, &[], |_, record| {
            let hash = decode_account(record)?.code_hash;
            if hash == KECCAK_EMPTY { Ok(true) } else { each(hash) }
        })
    }
}

/// What a part has and the database has not.
struct Missing {
    /// Root of the part's trie.
    root: B256,
    /// All below it; or below the part itself, which is there in part.
    place: Nibbles,
    is_partial: bool,
}

fn put_missing(
    batch: &mut Batch<'_>,
    owner: Option<&Address>,
    place: &Nibbles,
    root: &B256,
) -> Result<(), StorageError> {
    batch.put(Column::Meta, &missing_key(owner, place), root.as_slice())
}

/// "part" and the place: what lies below begins with its key.
fn missing_key(owner: Option<&Address>, path: &Nibbles) -> Vec<u8> {
    [meta::MISSING_PART, &place(owner, path)].concat()
}
