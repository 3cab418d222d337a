//! The keys of a fleet's devices, in a chain of pages that only the owner's nodes have.
//!
//! ```text
//! chain ──► definition ──► newest page ──► … ──► first page
//! page = hash of the previous page or zero, list of (name 16, key type and key)
//! ```
//!
//! A *name* is a hash of the device's salt, so a page has no ID that an erasure would have to reach. A later entry
//! replaces an earlier one. A definition is stored only after all of its pages.
use super::files::{self, FRAME_HEADER_BYTES, Source};
use crate::{
    Definition, Device, DeviceKey, Error, Invalid, Message, PAGE_KEYS_MAX,
    batch::Contents,
    codec::{Put, Reader},
    definition::check_id,
    error::At,
    readings::{Decode, NewDecode},
};
use alloy_primitives::{B128, B256, keccak256};
use parking_lot::Mutex;
use pervade_attestation::{KeyType, PublicKey};
use pervade_contracts::{SigningDomain, private::device_salt};
use pervade_semantics::{DecodedPayload, EventTime};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    sync::OnceLock,
};

pub const KEYS_DIRECTORY: &str = "keys";

/// Keys by name, each after the byte of its type. A compressed key takes about 100 bytes of memory.
type Entries = BTreeMap<B128, Box<[u8]>>;

/// The keys in the pages up to `newest`.
#[derive(Default)]
struct KeyIndex {
    newest: B256,
    entries: Entries,
}

/// The part of a store that concerns keys and signatures.
pub struct Keys {
    directory: PathBuf,
    indexes: Mutex<BTreeMap<B256, KeyIndex>>,
    verifier: OnceLock<(SigningDomain, Box<NewDecode>)>,
}

/// The result of [`crate::Store::enroll_keys`].
#[derive(Debug)]
pub struct EnrolledKeys {
    /// The stored definition with the new keys. They take effect once the owner has registered its hash.
    pub definition: Definition,
    /// The number of keys that are new or have changed.
    pub added: usize,
    /// The positions of the keys that replace another.
    pub replaced: Vec<usize>,
    /// The positions of the new keys that another device has too.
    pub shared: Vec<usize>,
    /// The reasons for leaving out keys, by their positions.
    pub rejected: BTreeMap<usize, Invalid>,
}

/// The result of [`Keys::screen`].
pub struct ScreenedKeys {
    /// The keys that are new or have changed, by name.
    pub new: BTreeMap<B128, DeviceKey>,
    /// The positions of the keys that replace another.
    pub replaced: Vec<usize>,
    /// The positions of the new keys that another device has too.
    pub shared: Vec<usize>,
    /// The reasons for leaving out keys, by their positions.
    pub rejected: BTreeMap<usize, Invalid>,
}

impl ScreenedKeys {
    /// Encodes the new keys as the page that follows the newest one of `definition`.
    pub fn encode_page(&self, definition: &Definition) -> Vec<u8> {
        let mut page = definition.key_page().unwrap_or_default().to_vec();
        page.put_length(self.new.len());
        for (name, key) in &self.new {
            page.extend(name.0);
            page.put_bytes(&[&[key.key_type() as u8][..], key.as_bytes()].concat());
        }
        page
    }
}

fn name_of(definition: &Definition, id: &str) -> B128 {
    B128::from_slice(&keccak256(device_salt(definition.secret, id))[..B128::len_bytes()])
}

/// Returns what all encodings of a public key have in common: the x coordinate of a point, or a whole Ed25519 key.
pub fn key_identity(key: &[u8]) -> B256 {
    let (_tag, words) = key.as_rchunks::<32>();
    words.first().map(B256::from).unwrap_or_default()
}

pub fn decode_page(page: &[u8]) -> Result<Entries, Invalid> {
    let mut reader = Reader(page);
    reader.array::<32>("the previous page")?;
    let entries = reader.list("the number of keys", PAGE_KEYS_MAX, |reader| {
        let name = B128::new(reader.array("the name of a device")?);
        Ok((name, Box::from(reader.bytes("the size of a device key", 1 + PublicKey::METER_KEY_BYTES)?)))
    })?;
    reader.finish().map(|()| entries.into_iter().collect())
}

impl Keys {
    pub fn open(store: &Path) -> Result<Self, Error> {
        let directory = store.join(KEYS_DIRECTORY);
        files::create_directory(&directory)?;
        files::remove_temporaries(&directory)?;
        Ok(Self { directory, indexes: Mutex::default(), verifier: OnceLock::new() })
    }

    pub fn path(&self, stream: B256, hash: B256) -> PathBuf {
        self.directory.join(format!("{stream:x}-{hash:x}"))
    }

    fn source(&self, stream: B256, hash: B256) -> Result<Option<Source>, Error> {
        let path = self.path(stream, hash);
        path.try_exists().at(&path)?.then(|| Source::open(path)).transpose()
    }

    /// Returns the stored pages from `next` back to `known`, the start or a missing page, and the hash that follows.
    fn walk(&self, stream: B256, mut next: B256, known: B256) -> Result<(Vec<B256>, B256), Error> {
        let mut pages = Vec::new();
        while next != known
            && let Some(source) = self.source(stream, next)?
        {
            pages.push(next);
            next = B256::from_slice(&source.bytes(FRAME_HEADER_BYTES as u64, B256::len_bytes() as u64)?);
        }
        Ok((pages, next))
    }

    /// Returns the index of a definition's pages. It reads only the pages that are new.
    fn index<'a>(
        &self,
        indexes: &'a mut BTreeMap<B256, KeyIndex>,
        definition: &Definition,
    ) -> Result<&'a KeyIndex, Error> {
        let stream = definition.stream();
        let newest = definition.key_page().unwrap_or_default();
        let index = indexes.entry(stream).or_default();
        let (pages, base) = self.walk(stream, newest, index.newest)?;
        if base.is_zero() {
            *index = KeyIndex::default();
        } else if base != index.newest {
            return Err(Error::corrupt(&self.path(stream, base), "the file is missing"));
        }
        for hash in pages.into_iter().rev() {
            let source = Source::open(self.path(stream, hash))?;
            index.entries.extend(decode_page(&source.frame(0)?).at(&source.path)?);
            index.newest = hash;
        }
        Ok(index)
    }

    /// Returns the keys that the pages of a definition have for these IDs.
    pub fn listed(&self, definition: &Definition, ids: &BTreeSet<&str>) -> Result<BTreeMap<String, DeviceKey>, Error> {
        let mut indexes = self.indexes.lock();
        let index = self.index(&mut indexes, definition)?;
        let key = |id: &&str| {
            let (key_type, bytes) = index.entries.get(&name_of(definition, id))?.split_first()?;
            Some(((*id).to_owned(), DeviceKey::unchecked(KeyType::from_index(*key_type)?, bytes)))
        };
        Ok(ids.iter().filter_map(key).collect())
    }

    /// Implements [`Store::verify_on_arrival`](super::Store::verify_on_arrival).
    pub fn verify_on_arrival<D: FnMut(&Message, B256, EventTime) -> Option<DecodedPayload> + 'static>(
        &self,
        domain: SigningDomain,
        new_decode: impl Fn() -> D + Send + Sync + 'static,
    ) {
        self.verifier.get_or_init(|| (domain, Box::new(move || -> Box<Decode> { Box::new(new_decode()) })));
    }

    /// Marks the messages that have valid signatures, if these are verified on arrival.
    pub fn with_verdicts(&self, mut contents: Contents) -> Contents {
        if let Some((domain, new_decode)) = self.verifier.get() {
            contents.verify_signatures(*domain, new_decode().as_mut());
        }
        contents
    }

    /// Implements [`Store::missing_key_page`](super::Store::missing_key_page).
    pub fn missing_page(&self, definition: &Definition) -> Result<Option<B256>, Error> {
        let Some(newest) = definition.key_page() else { return Ok(None) };
        Ok(Some(self.walk(definition.stream(), newest, B256::ZERO)?.1).filter(|hash| !hash.is_zero()))
    }

    /// Implements [`Store::key_page`](super::Store::key_page).
    pub fn page(&self, stream: B256, hash: B256) -> Result<Option<Vec<u8>>, Error> {
        self.source(stream, hash)?.map(|source| source.frame(0)).transpose()
    }

    /// Sorts keys that are written as `ID=KEY` into new and rejected ones, and skips those that the pages already have.
    /// The tags in `used_tags` must not change. `find_device` returns the device with an ID, if it has messages.
    pub fn screen(
        &self,
        definition: &Definition,
        keys: &[String],
        used_tags: &BTreeSet<B256>,
        find_device: impl Fn(&str) -> Result<Option<Device>, Error>,
    ) -> Result<ScreenedKeys, Error> {
        let keys = Vec::from_iter(keys.iter().map(|text| text.rsplit_once('=').unwrap_or((text.as_str(), ""))));
        let stream = definition.stream();
        let described = definition.keys()?;
        let listed = self.listed(definition, &keys.iter().map(|(id, _)| *id).collect())?;

        let mut new = BTreeMap::new();
        let mut added = Vec::new();
        let mut replaced = Vec::new();
        let mut rejected = BTreeMap::new();
        for (position, (id, text)) in keys.into_iter().enumerate() {
            if listed.get(id).is_some_and(|key| DeviceKey::parse_unchecked(text).as_ref() == Some(key)) {
                continue;
            }
            // A key must not contradict the one that the device's messages or the description already have.
            let stored = find_device(id)?;
            let is_fixed = stored.is_some() || described.contains_key(id);
            let is_used =
                || used_tags.contains(&definition.device_in(stream, id.to_owned(), listed.get(id).cloned()).tag);
            let checked = check_id(id).and_then(|()| DeviceKey::parse(text).ok_or(Invalid::Key)).and_then(|key| {
                let is_same = stored.is_none_or(|device| device.key.as_ref() == Some(&key))
                    && described.get(id).is_none_or(|other| *other == key);
                if !is_same {
                    return Err(Invalid::KeyConflict);
                }
                let changes_tag = !is_fixed && listed.get(id) != Some(&key);
                if changes_tag && is_used() { Err(Invalid::TagInUse) } else { Ok(key) }
            });
            match checked {
                Ok(key) => {
                    replaced.extend(listed.get(id).is_some_and(|old| *old != key).then_some(position));
                    added.push((position, name_of(definition, id)));
                    new.insert(name_of(definition, id), key);
                }
                Err(reason) => _ = rejected.insert(position, reason),
            }
        }

        // A key is shared if a device that keeps its key has it, or an earlier one of the new devices.
        let mut taken = self.taken(definition, &new)?;
        let mut is_shared = |name: &B128| new.get(name).is_some_and(|key| !taken.insert(key_identity(key.as_bytes())));
        let shared = added.iter().filter(|(_, name)| is_shared(name)).map(|(position, _)| *position).collect();
        Ok(ScreenedKeys { new, replaced, shared, rejected })
    }

    /// Returns the identities of those `new` keys that any other device of the fleet has.
    fn taken(&self, definition: &Definition, new: &BTreeMap<B128, DeviceKey>) -> Result<BTreeSet<B256>, Error> {
        let wanted = BTreeSet::from_iter(new.values().map(|key| key_identity(key.as_bytes())));
        let described = definition.keys()?;
        let described = described.iter().map(|(id, key)| (name_of(definition, id), key.as_bytes()));
        let mut indexes = self.indexes.lock();
        let paged = self.index(&mut indexes, definition)?.entries.iter();
        let paged = paged.map(|(name, entry)| (*name, entry.get(1..).unwrap_or_default()));
        let all = described.chain(paged).map(|(name, bytes)| (name, key_identity(bytes)));
        Ok(all.filter(|(name, key)| wanted.contains(key) && !new.contains_key(name)).map(|(_, key)| key).collect())
    }
}
