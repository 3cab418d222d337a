//! Indexes the journal entries and the chain entries that have no partner yet.
//!
//! Gateways share no message IDs, but each receives a device's messages in the same order. The first chain entry with
//! some content is therefore paired with the first journal entry that has the same content, whatever their times.
use super::{
    limits::TOLERANCE_MS,
    store::{Result, Store},
};
use alloy_primitives::{B256, Keccak256};
use pervade_contracts::batch::{self, Device};
use pervade_journal::{JournalError, JournaledMessage, Row, Table};

/// The [`Pending`] state of the journal's unsigned entries that have been indexed.
const PENDING: Table = Table("stream_pending");
/// The [`ChainEntry`]s that this gateway has not received.
pub(super) const REMEMBERED: Table = Table("stream_remembered");

/// A truncated hash of a message's thing, mapping and payload.
pub(super) type Content = [u8; 16];

fn content(thing: B256, mapping: B256, payload: &[u8]) -> Content {
    let mut hasher = Keccak256::new();
    [thing.as_slice(), mapping.as_slice(), payload].iter().for_each(|part| hasher.update(part));
    hasher.finalize().first_chunk().copied().unwrap_or_default()
}

/// Returns a key of either table, or the start of one. `name` is a content or a source.
fn key(standing: Standing, name: &[u8], numbers: &[u64]) -> Vec<u8> {
    let mut key = Vec::with_capacity(1 + name.len() + size_of_val(numbers));
    key.push(standing as u8);
    key.extend_from_slice(name);
    numbers.iter().for_each(|number| key.extend_from_slice(&number.to_be_bytes()));
    key
}

/// Returns the thing or fleet whose subscription delivers a batch entry.
pub(super) fn source_of(entry: &batch::Entry) -> B256 {
    match entry.device {
        Device::Thing(thing) => thing,
        Device::Instance { fleet, .. } => fleet,
    }
}

/// What is known about a second copy of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Standing {
    /// Nothing suggests that there is one.
    Certain,
    /// The message may be on chain, or in the journal, a second time.
    Doubtful,
    /// The journal entry is a *copy*: it has a partner on chain, which may however be an older message with the same
    /// content that this gateway has missed.
    Paired,
}

/// A message in a batch.
#[derive(Debug, Clone, Copy)]
pub(super) struct ChainEntry {
    pub(super) content: Content,
    pub(super) source: B256,
    pub(super) time_ms: u64,
    /// Whether the entry may be a second copy of another one. A quorum would not confirm that.
    pub(super) is_doubtful: bool,
    pub(super) is_quorum: bool,
    /// Whether this gateway has published the entry from a state of its journal that was lost.
    pub(super) is_restored: bool,
    /// The number that tells remembered entries with the same content and time apart.
    pub(super) serial: u64,
}

impl ChainEntry {
    pub(super) fn new(entry: &batch::Entry, is_quorum: bool) -> Self {
        Self {
            content: content(entry.device.thing(), entry.mapping, &entry.payload),
            source: source_of(entry),
            time_ms: entry.time_ms,
            is_doubtful: entry.possible_duplicate && !is_quorum,
            is_quorum,
            is_restored: false,
            serial: 0,
        }
    }

    /// Returns whether a journal entry with the same content is bound to be the same measurement.
    pub(super) fn identifies(&self, entry: &JournaledMessage) -> bool {
        self.is_quorum || entry.is_unique || entry.is_retained
    }

    /// Returns whether a journal entry with the same content can be the partner of this entry.
    pub(super) fn pairs_with(&self, entry: &JournaledMessage) -> bool {
        self.identifies(entry) || !(self.is_doubtful || entry.is_exclusive)
    }

    fn key(&self) -> Vec<u8> {
        let standing = if self.is_doubtful { Standing::Doubtful } else { Standing::Certain };
        key(standing, &self.content, &[self.time_ms, self.serial])
    }

    pub(super) fn decode(row: &Row) -> Result<Self> {
        let decode = || {
            let (standing, rest) = row.key.split_first()?;
            let (content, rest) = rest.split_first_chunk::<16>()?;
            let ([time_ms, serial], []) = rest.as_chunks::<8>() else { return None };
            let (is_quorum, source) = row.value.split_first()?;
            Some(Self {
                content: *content,
                source: B256::try_from(source).ok()?,
                time_ms: u64::from_be_bytes(*time_ms),
                is_doubtful: *standing == Standing::Doubtful as u8,
                is_quorum: *is_quorum != 0,
                is_restored: false,
                serial: u64::from_be_bytes(*serial),
            })
        };
        decode().ok_or(JournalError::Corrupt(REMEMBERED.0))
    }

    pub(super) fn save(&self, store: &mut dyn Store) -> Result<()> {
        let value: Vec<u8> = [u8::from(self.is_quorum)].into_iter().chain(self.source.0).collect();
        store.put(REMEMBERED, &self.key(), &value)
    }

    pub(super) fn delete(&self, store: &mut dyn Store) -> Result<()> {
        store.delete(REMEMBERED, &self.key())
    }

    /// Returns the first remembered entry with the content of a journal entry, preferring one without doubt. A doubtful
    /// one casts no doubt on a message that was sent after it.
    pub(super) fn recall(store: &dyn Store, entry: &JournaledMessage) -> Result<Option<Self>> {
        let content = content(entry.thing, entry.mapping, &entry.payload);
        let doubtful_since_ms = entry.earliest_ms.saturating_sub(TOLERANCE_MS);
        for (standing, since_ms) in [(Standing::Certain, 0), (Standing::Doubtful, doubtful_since_ms)] {
            let after = key(standing, &content, &[since_ms]);
            if let Some(row) = store.rows(REMEMBERED, &key(standing, &content, &[]), Some(&after), 1)?.first() {
                return Self::decode(row).map(Some);
            }
        }
        Ok(None)
    }
}

/// What the publisher has learned about a journal entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Pending {
    pub(super) standing: Standing,
    /// Whether another gateway may have published the message at a time of which this gateway has no record.
    pub(super) is_uncovered: bool,
    /// The time of the first later message of the same device that is on chain.
    pub(super) overtaken_at_ms: Option<u64>,
}

impl Pending {
    /// Returns the key of an entry. Copies are listed by source, because they take no other partner.
    fn key(standing: Standing, entry: &JournaledMessage) -> Vec<u8> {
        match standing {
            Standing::Paired => key(standing, entry.source.as_slice(), &[entry.number]),
            _ => key(standing, &content(entry.thing, entry.mapping, &entry.payload), &[entry.number]),
        }
    }

    pub(super) fn load(store: &dyn Store, entry: &JournaledMessage) -> Result<Self> {
        for standing in [Standing::Certain, Standing::Doubtful, Standing::Paired] {
            if let Some(value) = store.get(PENDING, &Self::key(standing, entry))?
                && let Some((is_uncovered, overtaken)) = value.split_first()
            {
                let overtaken_at_ms = overtaken.first_chunk().copied().map(u64::from_be_bytes);
                return Ok(Self { standing, is_uncovered: *is_uncovered != 0, overtaken_at_ms });
            }
        }
        Err(JournalError::Corrupt(PENDING.0))
    }

    pub(super) fn save(&self, store: &mut dyn Store, entry: &JournaledMessage) -> Result<()> {
        let overtaken = self.overtaken_at_ms.into_iter().flat_map(u64::to_be_bytes);
        let value: Vec<u8> = [u8::from(self.is_uncovered)].into_iter().chain(overtaken).collect();
        store.put(PENDING, &Self::key(self.standing, entry), &value)
    }

    /// Deletes the state of an entry, and returns the standing that it had.
    pub(super) fn delete(store: &mut dyn Store, entry: &JournaledMessage) -> Result<Option<Standing>> {
        for standing in [Standing::Certain, Standing::Doubtful, Standing::Paired] {
            if store.delete_existing(PENDING, &Self::key(standing, entry))? {
                return Ok(Some(standing));
            }
        }
        Ok(None)
    }

    pub(super) fn move_to(self, store: &mut dyn Store, entry: &JournaledMessage, standing: Standing) -> Result<()> {
        store.delete(PENDING, &Self::key(self.standing, entry))?;
        Self { standing, ..self }.save(store, entry)
    }

    /// Returns the number of the first entry after `after` that has a standing. `name` is the entry's content, or the
    /// source of a copy.
    pub(super) fn first_number(store: &dyn Store, standing: Standing, name: &[u8], after: u64) -> Result<Option<u64>> {
        let rows = store.rows(PENDING, &key(standing, name, &[]), Some(&key(standing, name, &[after])), 1)?;
        Ok(rows.first().and_then(|row| row.key.last_chunk()).copied().map(u64::from_be_bytes))
    }

    /// Returns the first entry after `after` that has a content and one of `standings`.
    pub(super) fn first(
        store: &dyn Store,
        standings: &[Standing],
        content: &Content,
        after: u64,
    ) -> Result<Option<(JournaledMessage, Self)>> {
        let mut numbers = Vec::new();
        for standing in standings {
            numbers.extend(Self::first_number(store, *standing, content, after)?);
        }
        let Some(number) = numbers.into_iter().min() else { return Ok(None) };
        let entry = store.entry(number)?.ok_or(JournalError::Corrupt(PENDING.0))?;
        let pending = Self::load(store, &entry)?;
        Ok(Some((entry, pending)))
    }
}
