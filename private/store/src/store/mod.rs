//! The store on disk.
//!
//! ```text
//! FORMAT, LOCK
//! definitions/HASH
//! keys/STREAM-HASH                a page of the keys of a fleet's devices
//! streams/STREAM/devices          the ID and salt of each device, by number
//!               /N.segment        batches in the order of arrival, each in compressed pages sorted by device number
//!               /N.index          the batches of a full segment, and which of them have each device
//!               /tombstones
//!               /answers          the owner's word on messages that this node may not read
//!               /staged/*         submitted batches that are not committed yet
//! ```
//!
//! A batch is written once and stays together, so serving, proving and streaming it read only its own bytes. Leaves,
//! salts and tries are recomputed on demand.

mod answers;
mod backup;
mod check;
mod compression;
mod coverage;
mod devices;
mod erasure;
mod files;
mod index;
mod keys;
mod memos;
mod pages;
mod part;
mod query;
mod scan;
mod segment;
mod staging;
mod stream;
#[cfg(test)]
mod tests;
mod tombstones;

pub use backup::StoreEntry;
pub use check::Inventory;
pub use keys::{EnrolledKeys, key_identity};
pub use memos::Memo;
pub use query::{Cursor, DeviceQuery, Order, Page, Position, StoredMessage};
pub use scan::{LoadedBatch, Scan, ScanVisitor};

use crate::{
    Access, Commitment, Definition, Device, DeviceKey, DeviceMessage, DeviceProof, Erasure, Error, Header, Invalid,
    Message, PAGE_KEYS_MAX, SCOPE_DEVICES_MAX, Scope, Span, Tombstone, batch::Contents, encode_messages, error::At,
};
use alloy_primitives::{Address, B256, keccak256};
use erasure::StreamEraser;
use files::Source;
use memos::{MEMO_BYTES_MAX, SLOT_BYTES};
use parking_lot::{Mutex, RwLock};
use part::Kind;
use pervade_contracts::SigningDomain;
use pervade_formats::{FORMAT_FILE, Format, FormatProblem};
use pervade_semantics::{DecodedPayload, EventTime};
use query::StreamReader;
use sha2::{Digest, Sha256};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    fs::{File, TryLockError},
    ops::RangeInclusive,
    path::{Path, PathBuf},
    sync::Arc,
};
use stream::{Loaded, StreamStore};

/// The versions of the store.
pub const FORMAT: Format = Format::new("private store", 3, &[])
    .with_marker(|version| format!("pervade private store {version}\n"))
    .with_lock_file(LOCK_FILE);
const LOCK_FILE: &str = "LOCK";
const DEFINITIONS_DIRECTORY: &str = "definitions";
const STREAMS_DIRECTORY: &str = "streams";

/// Checks that this release can use the store in `directory`, if there is one. It writes nothing.
fn check_format(directory: &Path) -> Result<(), Error> {
    match FORMAT.check(directory) {
        Ok(_) => Ok(()),
        // A node refuses the data of a release before 0.4.0 for its rules, so an older number means damage.
        Err(error) if matches!(error.problem, FormatProblem::Unrecognized | FormatProblem::Older { .. }) => {
            Err(Error::corrupt(&directory.join(FORMAT_FILE), "it names no supported format"))
        }
        Err(error) => Err(error.into()),
    }
}

/// The sizes at which pages and segments end. They are not part of the format.
#[derive(Debug, Clone, Copy)]
struct Tuning {
    /// The bytes in a page of messages before compression. A query for one device inflates one page per batch.
    page_bytes: usize,
    index_page_bytes: usize,
    segment_parts: u64,
    /// Bounds the memory of an open segment, and the time to recover it.
    segment_rows: u64,
    /// Bounds the time for which an erasure holds up other writers.
    segment_bytes: u64,
}

impl Tuning {
    const DEFAULT: Self = Self {
        page_bytes: 16 << 10,
        index_page_bytes: 4 << 10,
        segment_parts: 1_024,
        segment_rows: 1 << 21,
        segment_bytes: 64 << 20,
    };
}

/// The batches that a store has of a stream, as sorted ranges that do not touch.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Held {
    /// The batches that are held entirely, or that a tombstone for the whole stream covers.
    pub whole: Vec<RangeInclusive<u64>>,
    /// Those, and the batches that are held for some devices or times.
    pub any: Vec<RangeInclusive<u64>>,
}

/// The size of a stream in a store.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Statistics {
    /// The number of batches that are held, for all devices or some.
    pub batches: u64,
    /// The number of committed messages that have not been erased.
    pub messages: u64,
    /// The number of devices that have messages.
    pub devices: u64,
    /// The number of staged batches.
    pub staged: u64,
    /// The number of applied tombstones.
    pub tombstones: u64,
    /// The total length of the stream's files.
    pub bytes: u64,
}

/// A handle to the private data of a node. Clones share it, and any thread may call any method.
///
/// Methods block on file I/O. Writes to one stream take turns, and reads do not wait for them to reach the disk. Every
/// method that returns a `Result` can fail with [`Error::Io`] or [`Error::Corrupt`].
#[derive(Clone)]
pub struct Store(Arc<Shared>);

struct Shared {
    directory: PathBuf,
    tuning: Tuning,
    /// Held while a stream or a definition is created.
    creator: Mutex<()>,
    streams: RwLock<BTreeMap<B256, Arc<StreamStore>>>,
    /// The hash of the ID and the hash of each stored definition, from the first search on. Lock it after `creator`.
    definition_ids: RwLock<Option<BTreeSet<(B256, B256)>>>,
    keys: keys::Keys,
    /// The bytes of the memos that were made since all were last dropped.
    memo_bytes: Mutex<usize>,
    _lock: File,
}

impl fmt::Debug for Store {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_tuple("Store").field(&self.0.directory).finish()
    }
}

impl Store {
    /// Opens or creates the store in a directory. It removes torn writes.
    ///
    /// An interrupted erasure keeps hiding what it covers, until [`Self::apply_tombstone`] completes it.
    ///
    /// # Errors
    /// Returns [`Error::Locked`] if the store is already open, or [`Error::Format`] if this release cannot use it.
    pub fn open(directory: &Path) -> Result<Self, Error> {
        Self::open_with(directory, Tuning::DEFAULT)
    }

    fn open_with(directory: &Path, tuning: Tuning) -> Result<Self, Error> {
        check_format(directory)?;
        files::create_directory(directory)?;
        let lock_path = directory.join(LOCK_FILE);
        let lock = files::open_for_writing(&lock_path).at(&lock_path)?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Err(Error::Locked { path: directory.to_owned() }),
            Err(TryLockError::Error(source)) => return Err(Error::Io { path: lock_path, source }),
        }

        // A backup writes the format file last, so streams without it are an incomplete copy and not a new store.
        let format_path = directory.join(FORMAT_FILE);
        let streams_path = directory.join(STREAMS_DIRECTORY);
        if !format_path.try_exists().at(&format_path)? {
            if streams_path.try_exists().at(&streams_path)? {
                return Err(Error::corrupt(directory, "it has no FORMAT file, so it may be an incomplete backup"));
            }
            files::replace(&format_path, FORMAT.marker(FORMAT.oldest).as_bytes())?;
        }
        files::create_directory(&directory.join(DEFINITIONS_DIRECTORY))?;
        files::remove_temporaries(&directory.join(DEFINITIONS_DIRECTORY))?;
        files::create_directory(&streams_path)?;

        let keys = keys::Keys::open(directory)?;
        let mut streams = BTreeMap::new();
        for name in files::list(&streams_path)? {
            if let Ok(id) = name.parse() {
                streams.insert(id, Arc::new(StreamStore::open(id, streams_path.join(name), tuning)?));
            }
        }
        let directory = directory.to_owned();
        let streams = RwLock::new(streams);
        Ok(Self(Arc::new(Shared {
            directory,
            tuning,
            creator: Mutex::default(),
            streams,
            definition_ids: RwLock::default(),
            keys,
            memo_bytes: Mutex::default(),
            _lock: lock,
        })))
    }

    /// Stores a definition and returns its hash. Earlier versions of it stay available.
    ///
    /// # Errors
    /// Returns [`Error::Invalid`] if the definition exceeds a limit, lacks a key page, or conflicts with a stored one.
    pub fn put_definition(&self, definition: &Definition) -> Result<B256, Error> {
        let encoded = definition.encode();
        let hash = definition.hash();
        Definition::decode(&encoded)?;
        if self.missing_key_page(definition)?.is_some() {
            return Err(Invalid::KeyPage.into());
        }
        let _creator = self.0.creator.lock();
        if self.definition(hash)?.is_some_and(|stored| stored != *definition) {
            return Err(Invalid::DefinitionConflict.into());
        }
        if let Some(ids) = self.0.definition_ids.write().as_mut() {
            ids.insert((keccak256(&definition.id), hash));
        }
        files::replace(&self.definition_path(hash), &files::frame(&encoded))?;
        Ok(hash)
    }

    /// Returns the definition with this hash.
    pub fn definition(&self, hash: B256) -> Result<Option<Definition>, Error> {
        let path = self.definition_path(hash);
        if !path.try_exists().at(&path)? {
            return Ok(None);
        }
        let source = Source::open(path)?;
        Definition::decode(&source.frame(0)?).map(Some).at(&source.path)
    }

    /// Returns all versions of all definitions.
    pub fn definitions(&self) -> Result<Vec<Definition>, Error> {
        let names = files::list(&self.0.directory.join(DEFINITIONS_DIRECTORY))?;
        names.iter().filter_map(|name| self.definition(name.parse().ok()?).transpose()).collect()
    }

    /// Returns all versions of the definitions with an ID. Only the first search reads those with other IDs.
    pub fn definitions_with_id(&self, id: &str) -> Result<Vec<Definition>, Error> {
        if self.0.definition_ids.read().is_none() {
            let _creator = self.0.creator.lock();
            let ids = self.definitions()?.iter().map(|it| (keccak256(&it.id), it.hash())).collect();
            *self.0.definition_ids.write() = Some(ids);
        }

        let id = keccak256(id);
        let own = (id, B256::ZERO)..=(id, B256::repeat_byte(u8::MAX));
        let entries =
            Vec::from_iter(self.0.definition_ids.read().iter().flat_map(|ids| ids.range(own.clone())).copied());
        entries.into_iter().filter_map(|(_, hash)| self.definition(hash).transpose()).collect()
    }

    /// Builds a batch from a gateway's messages, stores it, and returns the header that the gateway commits.
    ///
    /// While the batch is staged, the same messages with the same gateway and sequence number return the same header.
    /// `date` returns the event times of a message.
    ///
    /// # Errors
    /// Returns [`Error::Invalid`] if the messages do not form a valid batch, or [`Error::TooManyStaged`].
    pub fn stage(
        &self,
        definition: &Definition,
        gateway: Address,
        sequence: u64,
        messages: Vec<DeviceMessage>,
        date: impl FnMut(&Message) -> Span,
    ) -> Result<Header, Error> {
        self.stage_with(definition, gateway, sequence, messages, date, |span| span)
    }

    /// Like [`Self::stage`], but the header shows only the minutes of the messages.
    pub fn stage_rounded(
        &self,
        definition: &Definition,
        gateway: Address,
        sequence: u64,
        messages: Vec<DeviceMessage>,
        date: impl FnMut(&Message) -> Span,
    ) -> Result<Header, Error> {
        self.stage_with(definition, gateway, sequence, messages, date, Span::whole_minutes)
    }

    fn stage_with(
        &self,
        definition: &Definition,
        gateway: Address,
        sequence: u64,
        messages: Vec<DeviceMessage>,
        date: impl FnMut(&Message) -> Span,
        widen: fn(Span) -> Span,
    ) -> Result<Header, Error> {
        let digest = B256::new(Sha256::digest(encode_messages(&messages)).into());
        let keys = self.keys_of(definition, messages.iter().map(|next| next.device_id.as_str()))?;
        let (header, contents) = Contents::build(definition, keys, gateway, sequence, messages, date)?;
        let Span { first_ms, last_ms } = widen(header.span());
        let header = Header { first_ms, last_ms, ..header };
        self.stream_or_create(definition.stream())?.staging.insert(header, digest, &contents.encode())
    }

    /// Stores a committed batch if no peer is needed for it, and returns whether the whole batch is now held.
    ///
    /// That is the case if it is staged, or if a tombstone for the whole stream covers it. Other staged batches with
    /// the same gateway and sequence number are discarded. Call it for every commitment before fetching the batch.
    pub fn promote(&self, stream: B256, commitment: &Commitment) -> Result<bool, Error> {
        let Some(files) = self.stream(stream) else { return Ok(false) };
        let header = &commitment.header;
        let _promoter = files.promoter.lock();
        files.staging.discard(|staged| staged.competes_with(header) && staged != header)?;
        if let Some(staged) = files.staging.read(header)? {
            let contents = Contents::decode(stream, &staged).at(&files.directory)?;
            files.add(commitment, Kind::Whole, self.0.keys.with_verdicts(contents))?;
        }
        let is_erased = files.state.read().tombstones.of(commitment).covers_batch(None);
        if is_erased {
            files.add(commitment, Kind::Erased, Contents::default())?;
        }
        Ok(files.state.read().whole.contains(commitment.number))
    }

    /// Returns the headers of the staged batches.
    pub fn staged(&self, stream: B256) -> Vec<Header> {
        self.stream(stream).map(|stream| stream.staging.headers()).unwrap_or_default()
    }

    /// Removes a staged batch that can no longer be committed.
    pub fn discard(&self, stream: B256, header: &Header) -> Result<(), Error> {
        self.stream(stream).map_or(Ok(()), |stream| stream.staging.discard(|staged| staged == header))
    }

    /// Encodes a batch for a reader, in at most [`ENCODED_BYTES_MAX`](crate::ENCODED_BYTES_MAX) bytes.
    ///
    /// Messages outside `access` are reduced to their leaves.
    /// Returns `None` if the store lacks any of the others, or if a tombstone for the whole stream covers it.
    ///
    /// # Errors
    /// Returns [`Error::Invalid`] if the scope has too many devices.
    pub fn export(&self, stream: B256, batch: u64, scope: &Scope, access: &Access) -> Result<Option<Vec<u8>>, Error> {
        scope.check()?;
        Ok(self.select(stream, batch, scope, access)?.map(|(_, mut contents)| {
            contents.hide(|tag, dated| !access.allows(tag, dated.span));
            contents.encode()
        }))
    }

    /// Like [`Self::export`] for the whole batch, unless that has another device than these.
    pub fn export_whole(
        &self,
        stream: B256,
        batch: u64,
        devices: &BTreeSet<B256>,
        access: &Access,
    ) -> Result<Option<Vec<u8>>, Error> {
        let Some((commitment, mut contents)) = self.select(stream, batch, &Scope::Whole, access)? else {
            return Ok(None);
        };
        if !contents.known_devices(&commitment.header, &Scope::Whole).is_subset(devices) {
            return Ok(None);
        }
        contents.hide(|tag, dated| !access.allows(tag, dated.span));
        Ok(Some(contents.encode()))
    }

    /// Like [`Self::export`] for the devices of some messages of a batch, but shows only these messages.
    pub fn export_messages(
        &self,
        stream: B256,
        batch: u64,
        shown: &BTreeSet<Position>,
    ) -> Result<Option<Vec<u8>>, Error> {
        let scope = Scope::Devices(shown.iter().map(|it| it.device).collect());
        scope.check()?;
        Ok(self.select(stream, batch, &scope, &Access::default())?.map(|(_, mut contents)| {
            contents.hide(|device, dated| !shown.contains(&Position { batch, device, index: dated.index }));
            contents.encode()
        }))
    }

    /// Encodes whatever is held of `scope`, for an owner that has lost the batch. If the batch is held only for some
    /// devices, that is at most [`SCOPE_DEVICES_MAX`] of them.
    pub fn export_held(&self, stream: B256, batch: u64, scope: &Scope) -> Result<Option<Vec<u8>>, Error> {
        let scope = match self.load(stream, batch)? {
            Some(held) if held.kind == Kind::Scoped => {
                let tags = held.contents.known_devices(&held.commitment.header, scope).into_iter();
                Scope::Devices(tags.take(SCOPE_DEVICES_MAX).collect())
            }
            _ => scope.clone(),
        };
        if scope == Scope::Devices(BTreeSet::new()) {
            return Ok(None);
        }
        Ok(self.select(stream, batch, &scope, &Access::default())?.map(|(_, contents)| contents.encode()))
    }

    /// Like [`Self::import`], but accepts any devices and event times, as [`Self::export_held`] returns them.
    pub fn import_any(
        &self,
        stream: B256,
        commitment: &Commitment,
        requested: &Scope,
        bytes: &[u8],
    ) -> Result<usize, Error> {
        let mut contents = Contents::decode(stream, bytes)?;
        let mut scope = Scope::Whole;
        let header = &commitment.header;
        if !contents.evidence.nodes.is_empty() {
            // Only these count, or a peer could fill the disk by proving that made-up devices are absent.
            let tags = &contents.known_devices(header, &Scope::Whole) | &contents.known_devices(header, requested);
            if tags.is_empty() {
                return Ok(0);
            }
            contents.narrow(header, &tags);
            scope = Scope::Devices(tags);
        }
        let kind = self.verify(stream, commitment, &scope, &Access::default(), &contents)?;
        self.stream_or_create(stream)?.add(commitment, kind, self.0.keys.with_verdicts(contents))
    }

    /// Verifies that `bytes` is exactly `scope` of a commitment, stores what is new, and counts the new messages.
    ///
    /// Batches may arrive in any order and more than once, and a later import may add messages. Messages that a
    /// tombstone covers are dropped before anything is written.
    ///
    /// # Errors
    /// Returns [`Error::Invalid`] if the bytes do not match the commitment, or [`Error::UnknownErasure`].
    pub fn import(
        &self,
        stream: B256,
        commitment: &Commitment,
        scope: &Scope,
        access: &Access,
        bytes: &[u8],
    ) -> Result<usize, Error> {
        let contents = Contents::decode(stream, bytes)?;
        let kind = self.verify(stream, commitment, scope, access, &contents)?;
        self.stream_or_create(stream)?.add(commitment, kind, self.0.keys.with_verdicts(contents))
    }

    fn verify(
        &self,
        stream: B256,
        commitment: &Commitment,
        scope: &Scope,
        access: &Access,
        contents: &Contents,
    ) -> Result<Kind, Error> {
        contents.verify(&commitment.header, scope)?;
        let erasure = self.stream(stream).map(|files| files.state.read().tombstones.of(commitment));
        let erasure = erasure.unwrap_or_else(|| Erasure::of(commitment, []));
        let evidence = &contents.evidence;
        if !evidence.erased.keys().all(|device| erasure.covers_batch(Some(*device)))
            || evidence.withheld(&erasure).any(|(device, span)| access.allows(device, span))
        {
            return Err(Error::UnknownErasure { batch: commitment.number });
        }
        Ok(match scope {
            Scope::Devices(_) => Kind::Scoped,
            Scope::Whole if evidence.withheld(&erasure).next().is_some() => Kind::Redacted,
            Scope::Whole => Kind::Whole,
        })
    }

    /// Returns the batches that are held. It does not read from disk.
    pub fn held(&self, stream: B256) -> Held {
        let Some(stream) = self.stream(stream) else { return Held::default() };
        let state = stream.state.read();
        Held { whole: state.whole.iter().collect(), any: state.any.iter().collect() }
    }

    /// Proves which messages a device has in a batch, if any. It hashes the batch once.
    ///
    /// Returns `None` if the batch is not held for the device, or if a tombstone for the whole stream covers it.
    pub fn prove(&self, stream: B256, batch: u64, device: B256) -> Result<Option<DeviceProof>, Error> {
        let selected = self.select(stream, batch, &Scope::Devices(BTreeSet::from([device])), &Access::default())?;
        Ok(selected.map(|(commitment, contents)| contents.into_proof(commitment, device)))
    }

    /// Hides the messages that a tombstone covers, without waiting for an erasure in progress. They stay in the files
    /// until [`Self::apply_tombstone`]. A recorded tombstone is ignored.
    ///
    /// # Errors
    /// Returns [`Error::TombstoneGap`] if an earlier tombstone has not been recorded.
    pub fn record_tombstone(&self, stream: B256, index: u64, tombstone: &Tombstone) -> Result<(), Error> {
        let stream = self.stream_or_create(stream)?;
        StreamEraser::new(&stream).record_tombstone(index, tombstone)
    }

    /// Returns the number of recorded tombstones, which include the applied ones.
    pub fn recorded_tombstones(&self, stream: B256) -> u64 {
        self.stream(stream).map_or(0, |stream| stream.state.read().tombstones.recorded())
    }

    /// Erases what the stream's tombstone with this index covers. Indexes start at 0, and an applied one is ignored.
    ///
    /// When it returns, the payloads and seeds are gone from every file, and so are the IDs and salts of devices that
    /// have no other messages. A staged batch is not committed, so no tombstone covers it until it is promoted.
    ///
    /// # Errors
    /// Returns [`Error::TombstoneGap`] if an earlier tombstone has not been recorded.
    pub fn apply_tombstone(&self, stream: B256, index: u64, tombstone: &Tombstone) -> Result<(), Error> {
        let stream = self.stream_or_create(stream)?;
        StreamEraser::new(&stream).apply_tombstone(index, tombstone)
    }

    /// Returns the number of tombstones that have been applied completely.
    pub fn tombstone_count(&self, stream: B256) -> u64 {
        self.stream(stream).map_or(0, |stream| stream.state.read().tombstones.applied)
    }

    /// Returns the streams that have batches or tombstones here.
    pub fn streams(&self) -> Vec<B256> {
        self.0.streams.read().keys().copied().collect()
    }

    /// Returns the size of a stream. It does not read from disk.
    pub fn statistics(&self, stream: B256) -> Statistics {
        self.stream(stream).map(|stream| stream.statistics()).unwrap_or_default()
    }

    fn definition_path(&self, hash: B256) -> PathBuf {
        self.0.directory.join(DEFINITIONS_DIRECTORY).join(format!("{hash:x}"))
    }

    fn stream(&self, id: B256) -> Option<Arc<StreamStore>> {
        self.0.streams.read().get(&id).cloned()
    }

    fn stream_or_create(&self, id: B256) -> Result<Arc<StreamStore>, Error> {
        if let Some(stream) = self.stream(id) {
            return Ok(stream);
        }
        let _creator = self.0.creator.lock();
        if let Some(stream) = self.stream(id) {
            return Ok(stream);
        }
        let stream = Arc::new(StreamStore::open(id, stream_path(&self.0.directory, id), self.0.tuning)?);
        self.0.streams.write().insert(id, stream.clone());
        Ok(stream)
    }

    fn load(&self, stream: B256, batch: u64) -> Result<Option<Loaded>, Error> {
        self.stream(stream).map_or(Ok(None), |stream| stream.state.read().load(batch))
    }

    /// Returns what is held of a batch for `scope`, if that includes all messages that `access` allows.
    fn select(
        &self,
        stream: B256,
        batch: u64,
        scope: &Scope,
        access: &Access,
    ) -> Result<Option<(Commitment, Contents)>, Error> {
        let held =
            self.load(stream, batch)?.filter(|held| held.kind != Kind::Erased && held.missing(scope, access).is_none());
        let Some(Loaded { commitment, kind, mut contents, .. }) = held else { return Ok(None) };
        match scope {
            Scope::Whole => contents.evidence.nodes.clear(),
            Scope::Devices(devices) => {
                if kind != Kind::Scoped {
                    contents.build_trie(&commitment.header);
                }
                contents.narrow(&commitment.header, devices);
            }
        }
        Ok(Some((commitment, contents)))
    }
}

/// What the store lacks of a batch.
impl Store {
    /// Returns the part of `scope` for which the store can lack messages that `access` allows, if there is any.
    pub fn missing(&self, stream: B256, batch: u64, scope: &Scope, access: &Access) -> Result<Option<Scope>, Error> {
        let Some(stream) = self.stream(stream) else { return Ok(Some(scope.clone())) };
        stream.missing(batch, scope, access)
    }

    /// Returns the first of these batches for which only [`Self::missing`] can tell whether the devices are complete.
    /// It does not read from disk.
    pub fn first_unchecked(
        &self,
        stream: B256,
        mut batches: RangeInclusive<u64>,
        tags: &BTreeSet<B256>,
    ) -> Option<u64> {
        let Some(stream) = self.stream(stream) else { return batches.next() };
        stream.first_unchecked(batches, tags)
    }
}

/// The owner's answers about messages that this node may not read. Each has a key, and holds up to some batch.
impl Store {
    /// Returns the last batch for which the answer with this key holds, or zero. It does not read from disk.
    pub fn answer(&self, stream: B256, key: B256) -> u64 {
        self.stream(stream).map_or(0, |stream| stream.answers.lock().get(key))
    }

    /// Stores answers durably, and returns whether any of them holds for more batches than before.
    pub fn add_answers(&self, stream: B256, answers: &[(B256, u64)]) -> Result<bool, Error> {
        self.stream_or_create(stream)?.answers.lock().add(answers)
    }
}

/// The copies of a staged batch on the other nodes of its owner.
impl Store {
    /// Encodes a staged batch, if there is one with this header.
    pub fn export_staged(&self, stream: B256, header: &Header) -> Result<Option<Vec<u8>>, Error> {
        self.stream(stream).map_or(Ok(None), |stream| stream.staging.read(header))
    }

    /// Verifies a batch from [`Self::export_staged`], and stages it durably.
    ///
    /// # Errors
    /// Returns [`Error::Invalid`] if the batch does not match the header, or [`Error::TooManyStaged`].
    pub fn import_staged(&self, stream: B256, header: &Header, bytes: &[u8]) -> Result<(), Error> {
        Contents::decode(stream, bytes)?.verify(header, &Scope::Whole)?;
        self.stream_or_create(stream)?.staging.insert(*header, header.root, bytes).map(drop)
    }
}

/// Queries. An unknown stream or device has no data. They fail only with [`Error::Io`] or [`Error::Corrupt`].
impl Store {
    /// Returns a page of the messages of a device. It reads one compressed page per batch in the result.
    pub fn device_messages(&self, stream: B256, query: &DeviceQuery) -> Result<Page, Error> {
        self.some_device_messages(stream, query, usize::MAX)
    }

    /// Like [`Self::device_messages`], but gives up after `reads_max` compressed pages. The result then
    /// [has more](Page::has_more), and can lack any message, so no query can resume from it.
    pub fn some_device_messages(&self, stream: B256, query: &DeviceQuery, reads_max: usize) -> Result<Page, Error> {
        let Some(reader) = self.reader(stream) else { return Ok(Page::default()) };
        reader.some_device_messages(query, reads_max)
    }

    /// Returns the numbers of up to `limit` held batches that have messages of a device. It reads only indexes.
    pub fn device_batches(
        &self,
        stream: B256,
        device: B256,
        batches: RangeInclusive<u64>,
        order: Order,
        limit: usize,
    ) -> Result<Vec<u64>, Error> {
        let Some(reader) = self.reader(stream) else { return Ok(Vec::new()) };
        reader.device_batches(device, batches, order, limit)
    }

    /// Returns all held messages of a batch in canonical order, or `None` if nothing of the batch is held.
    pub fn batch(&self, stream: B256, batch: u64) -> Result<Option<Vec<StoredMessage>>, Error> {
        let Some(reader) = self.reader(stream) else { return Ok(None) };
        reader.batch(batch)
    }

    /// Returns a page of the messages after `after`, in canonical order.
    ///
    /// It skips batches that are not held. Use [`Self::held`] to stop at a gap.
    pub fn messages(
        &self,
        stream: B256,
        batches: RangeInclusive<u64>,
        after: Option<Position>,
        limit: usize,
    ) -> Result<Page, Error> {
        let Some(reader) = self.reader(stream) else { return Ok(Page::default()) };
        reader.messages(batches, after, limit)
    }

    /// Returns the commitment of a held batch.
    pub fn commitment(&self, stream: B256, batch: u64) -> Result<Option<Commitment>, Error> {
        let Some(stream) = self.stream(stream) else { return Ok(None) };
        let mut commitment = None;
        stream.state.read().visit_parts(batch, |part| {
            commitment = Some(part.label.commitment);
            Ok(())
        })?;
        Ok(commitment)
    }

    /// Returns the commitments of the first `limit` held batches in a range whose time spans overlap `times_ms`.
    pub fn commitments(
        &self,
        stream: B256,
        batches: RangeInclusive<u64>,
        times_ms: RangeInclusive<u64>,
        limit: usize,
    ) -> Result<Vec<Commitment>, Error> {
        let Some(reader) = self.reader(stream) else { return Ok(Vec::new()) };
        reader.commitments(batches, times_ms, limit)
    }

    /// Returns the span of the erased messages that start before `time_ms` and end at or after it. At the edge of an
    /// erasure, these have taken readings of other days with them.
    pub fn erased_across(
        &self,
        stream: B256,
        time_ms: u64,
        is_selected: impl Fn(B256) -> bool,
    ) -> Result<Option<Span>, Error> {
        let Some(reader) = self.reader(stream) else { return Ok(None) };
        reader.erased_across(time_ms, is_selected)
    }

    /// Returns the stream in which a device has messages. It does not read from disk.
    pub fn stream_of(&self, device: B256) -> Option<B256> {
        let has_device =
            |id: &B256| self.stream(*id).is_some_and(|stream| stream.state.read().devices.number(device).is_some());
        // The tag of a single thing is its stream.
        Some(device).filter(has_device).or_else(|| self.streams().into_iter().find(has_device))
    }

    /// Returns the device with this tag, if it has messages.
    pub fn device(&self, stream: B256, device: B256) -> Result<Option<Device>, Error> {
        self.reader(stream).map_or(Ok(None), |reader| Ok(reader.device(device)?.map(|(_, device)| device)))
    }

    /// Returns the device with this ID, if it has messages.
    pub fn device_by_id(&self, stream: B256, id: &str) -> Result<Option<Device>, Error> {
        self.stream(stream).map_or(Ok(None), |stream| stream.state.read().devices.find(id))
    }

    /// Returns up to `limit` devices that have messages, in the order of their tags, starting after `after`.
    pub fn devices(&self, stream: B256, after: Option<B256>, limit: usize) -> Result<Vec<Device>, Error> {
        let Some(stream) = self.stream(stream) else { return Ok(Vec::new()) };
        let state = stream.state.read();
        state.devices.read(state.devices.numbers_after(after).take(limit))
    }

    fn reader(&self, stream: B256) -> Option<StreamReader> {
        self.stream(stream).map(StreamReader::new)
    }
}

/// Reading many devices in one pass.
impl Store {
    /// Returns a device's place in the order of this store's pages. A [scan](Self::scan) is fastest for neighbors.
    pub fn place_of(&self, stream: B256, device: B256) -> Option<u32> {
        self.stream(stream)?.state.read().devices.number(device)
    }

    /// Prepares to read the messages of some devices whose spans overlap `times_ms`. Each page is inflated once. A stream
    /// without any batch has no scan.
    ///
    /// # Errors
    /// Returns an error if an index cannot be read.
    pub fn scan(
        &self,
        stream: B256,
        tags: &[B256],
        batches: &RangeInclusive<u64>,
        times_ms: RangeInclusive<u64>,
    ) -> Result<Option<Scan>, Error> {
        self.stream(stream).map(|stream| Scan::plan(stream, tags, batches, times_ms)).transpose()
    }
}

/// Values that callers derive from batches.
impl Store {
    /// Returns the memo of a batch, or else derives it. It lasts until the stream gets a tombstone, or until this batch
    /// or an earlier one gains messages. If `derive` returns `None`, nothing is kept.
    ///
    /// # Errors
    /// Returns the error of `derive`.
    pub fn memo<T: Memo, E>(
        &self,
        stream: B256,
        batch: u64,
        derive: impl FnOnce() -> Result<Option<T>, E>,
    ) -> Result<Option<Arc<T>>, E> {
        let Some(files) = self.stream(stream) else { return Ok(None) };
        let slot = files.state.read().memos.lock().entry(batch).or_default().clone();
        if let Some(known) = slot.get() {
            return Ok(known.clone().downcast().ok());
        }
        let value = derive()?.map(Arc::new);
        let mut bytes = self.0.memo_bytes.lock();
        *bytes += SLOT_BYTES;
        if let Some(value) = &value
            && slot.set(value.clone()).is_ok()
        {
            *bytes += value.bytes();
        }
        if *bytes > MEMO_BYTES_MAX {
            *bytes = 0;
            self.streams()
                .into_iter()
                .filter_map(|id| self.stream(id))
                .for_each(|it| it.state.read().memos.lock().clear());
        }
        Ok(value)
    }
}

/// The keys of devices, and the signatures of their messages.
impl Store {
    /// Verifies the signatures of all messages that arrive from now on, for the chain `domain`, so that queries need not.
    ///
    /// `new_decode` returns a function that applies a mapping, given a device's tag. Only that finds the signature in a
    /// meter's own record. Each batch gets its own, so that one owner's mappings cannot hold up another's batches.
    pub fn verify_on_arrival<D: FnMut(&Message, B256, EventTime) -> Option<DecodedPayload> + 'static>(
        &self,
        domain: SigningDomain,
        new_decode: impl Fn() -> D + Send + Sync + 'static,
    ) {
        self.0.keys.verify_on_arrival(domain, new_decode);
    }

    /// Returns the keys of those of these devices that have one, by ID. A device with messages keeps its key even if
    /// the pages are lost.
    pub fn keys_of<'a>(
        &self,
        definition: &Definition,
        ids: impl IntoIterator<Item = &'a str>,
    ) -> Result<BTreeMap<String, DeviceKey>, Error> {
        let stream = definition.stream();
        let ids = BTreeSet::from_iter(ids);
        let mut keys = BTreeMap::new();
        if definition.key_page().is_some() {
            keys = self.0.keys.listed(definition, &ids)?;
            for id in &ids {
                if !keys.contains_key(*id) {
                    keys.extend(self.device_by_id(stream, id)?.and_then(|device| Some((device.id, device.key?))));
                }
            }
        }
        keys.extend(definition.keys()?.into_iter().filter(|(id, _)| ids.contains(id.as_str())));
        Ok(keys)
    }

    /// Returns the device with this ID, whether or not it has messages.
    pub fn defined_device(&self, definition: &Definition, id: &str) -> Result<Device, Error> {
        Ok(definition.device_in(definition.stream(), id.to_owned(), self.keys_of(definition, [id])?.remove(id)))
    }

    /// Returns the number of devices that have messages but no key. It does not read from disk.
    pub fn unsigned_devices(&self, stream: B256) -> u64 {
        self.stream(stream).map_or(0, |stream| stream.state.read().devices.unsigned() as u64)
    }

    /// Stores a version of a fleet's definition with further keys, each written as `ID=KEY`. Known ones are skipped.
    /// A key is rejected if it would change the tag of a device with messages, or one of the `used_tags`.
    ///
    /// # Errors
    /// Returns [`Error::Invalid`] if there are more than [`PAGE_KEYS_MAX`], or if the stream is not a fleet.
    pub fn enroll_keys(
        &self,
        mut definition: Definition,
        keys: &[String],
        used_tags: &BTreeSet<B256>,
    ) -> Result<EnrolledKeys, Error> {
        Invalid::check("the number of keys", keys.len(), PAGE_KEYS_MAX)?;
        if !definition.is_fleet {
            return Err(Invalid::OtherDevice.into());
        }
        let stream = definition.stream();
        let screened = self.0.keys.screen(&definition, keys, used_tags, |id| self.device_by_id(stream, id))?;

        // The page comes first, because a definition is stored only after all of its pages.
        if !screened.new.is_empty() {
            let page = screened.encode_page(&definition);
            let hash = keccak256(&page);
            self.put_key_page(stream, hash, &page)?;
            definition.set_key_page(hash)?;
            self.put_definition(&definition)?;
        }
        Ok(EnrolledKeys {
            definition,
            added: screened.new.len(),
            replaced: screened.replaced,
            shared: screened.shared,
            rejected: screened.rejected,
        })
    }

    /// Returns the hash of the newest page of a definition that is not stored.
    pub fn missing_key_page(&self, definition: &Definition) -> Result<Option<B256>, Error> {
        self.0.keys.missing_page(definition)
    }

    /// Returns a page of keys, for another node of the owner.
    pub fn key_page(&self, stream: B256, hash: B256) -> Result<Option<Vec<u8>>, Error> {
        self.0.keys.page(stream, hash)
    }

    /// Stores a page of keys.
    ///
    /// # Errors
    /// Returns [`Error::Invalid`] if the page is malformed, or has another hash.
    pub fn put_key_page(&self, stream: B256, hash: B256, page: &[u8]) -> Result<(), Error> {
        if keccak256(page) != hash {
            return Err(Invalid::KeyPage.into());
        }
        keys::decode_page(page)?;
        let _creator = self.0.creator.lock();
        files::replace(&self.0.keys.path(stream, hash), &files::frame(page))
    }
}

/// Operations on a directory that need not be open.
impl Store {
    /// Copies the store in `from` to the new directory `to`. [`Self::open`] rejects an incomplete copy.
    ///
    /// The copy has everything that was stored before the call. The erasures of a stream wait while it is copied.
    pub fn backup(from: &Path, to: &Path) -> Result<(), Error> {
        backup::copy_store(from, to)
    }

    /// Passes everything that [`Self::backup`] copies to `copy`, in its order and under its locks, for a caller that
    /// stores the files in its own way.
    pub fn visit_files(
        directory: &Path,
        mut copy: impl FnMut(StoreEntry<'_>) -> std::io::Result<()>,
    ) -> Result<(), Error> {
        backup::visit_store(directory, &mut |entry| copy(entry).at(directory))
    }

    /// Reads every file of the store in `directory`.
    ///
    /// Damage to the last write of a file that is still growing looks like a crash, and does not count as a problem.
    pub fn check(directory: &Path) -> Result<Inventory, Error> {
        Inventory::read(directory)
    }
}

fn stream_path(directory: &Path, stream: B256) -> PathBuf {
    directory.join(STREAMS_DIRECTORY).join(format!("{stream:x}"))
}
