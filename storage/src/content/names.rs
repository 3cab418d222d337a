//! Walking through what names content: a page at a time, in the order of the hashes.
use crate::{Storage, StorageError, backend::Purpose, codec::key::decode_slot_key, columns::Column};
use alloy_primitives::{Address, B256, U256};
use std::cmp::Ordering;

/// Bytes of a hash, and of a slot, in a place.
const HASH_BYTES: usize = 15;
const SLOT_BYTES: usize = 16;
/// Bytes of an account and a slot.
const NAME_BYTES: usize = 52;

/// Where to go on: what a hash and a slot begin with. Precompiles name content in slots that are hashes, so that no two have it in
/// common.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ContentPlace(pub [u8; HASH_BYTES + SLOT_BYTES]);

/// Slots that name content.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ContentSlots {
    /// Slots of the account that was asked for, each with its place.
    pub slots: Vec<(U256, ContentPlace)>,
    /// The place of what comes next; `None`: that was all.
    pub next: Option<ContentPlace>,
}

/// A record of the column.
struct Name {
    hash: B256,
    account: Address,
    slot: U256,
}

impl Name {
    fn read(key: &[u8]) -> Result<Self, StorageError> {
        let (hash, slot) = key.split_at_checked(B256::len_bytes()).unwrap_or_default();
        let (account, slot) = decode_slot_key(slot)?;
        Ok(Self { hash: B256::try_from(hash).unwrap_or_default(), account, slot })
    }

    /// Its place among the names of an account.
    fn place(&self, account: &Address) -> ContentPlace {
        let slot = match self.account.cmp(account) {
            Ordering::Less => U256::ZERO,
            Ordering::Equal => self.slot,
            Ordering::Greater => U256::MAX,
        };
        let mut place = ContentPlace::default();
        let (first, second) = place.0.split_at_mut(HASH_BYTES);
        first.copy_from_slice(&self.hash[..HASH_BYTES]);
        second.copy_from_slice(&slot.to_be_bytes::<32>()[..SLOT_BYTES]);
        place
    }
}

impl Storage {
    /// Slots of a precompile's account that name content in the newest written state, from a place on: `names_max` at most.
    ///
    /// # Errors
    /// The database cannot be read.
    pub fn content_slots(
        &self,
        account: &Address,
        from: &ContentPlace,
        names_max: usize,
    ) -> Result<ContentSlots, StorageError> {
        let mut names = self.store().database.records(Column::ContentRefs, &[], Purpose::Scan)?;
        let (hash, slot) = from.0.split_at(HASH_BYTES);
        names.seek(hash);
        let first = names.key().filter(|key| key.starts_with(hash)).map(Name::read).transpose()?;
        if let Some(Name { hash, .. }) = first {
            names.seek([hash.as_slice(), account.as_slice(), slot].concat());
        }
        let mut slots = Vec::new();
        for _ in 0..names_max {
            let Some(name) = names.key().map(Name::read).transpose()? else { break };
            match name.account.cmp(account) {
                Ordering::Less => names.seek([name.hash.as_slice(), account.as_slice()].concat()),
                Ordering::Equal => {
                    slots.push((name.slot, name.place(account)));
                    names.next();
                }
                // To the next hash.
                Ordering::Greater => names.seek([name.hash.as_slice(), &[u8::MAX; NAME_BYTES]].concat()),
            }
        }
        let next = names.key().map(Name::read).transpose()?.map(|name| name.place(account));
        names.status().map_err(StorageError::database("read references of content"))?;
        Ok(ContentSlots { slots, next })
    }
}
