//! Key encodings for the database columns.
use crate::{Involvement, StorageError, columns::Column, content::ContentRef};
use alloy_primitives::{Address, B256, U256};
use alloy_trie::Nibbles;

/// Encodes a be8 block number.
pub(crate) const fn block_key(number: u64) -> [u8; 8] {
    number.to_be_bytes()
}

/// Encodes a be8 block number followed by a be4 chunk number.
pub(crate) fn chunk_key(number: u64, chunk: u32) -> [u8; 12] {
    let mut key = [0; 12];
    key[..8].copy_from_slice(&number.to_be_bytes());
    key[8..].copy_from_slice(&chunk.to_be_bytes());
    key
}

/// Encodes a 20-byte address followed by a 32-byte slot.
pub(crate) fn slot_key(address: &Address, slot: &U256) -> [u8; 52] {
    let mut key = [0; 52];
    key[..20].copy_from_slice(address.as_slice());
    key[20..].copy_from_slice(&slot.to_be_bytes::<32>());
    key
}

pub(crate) fn decode_slot_key(key: &[u8]) -> Result<(Address, U256), StorageError> {
    match key.split_at_checked(20) {
        Some((address, slot)) if slot.len() == 32 => Ok((Address::from_slice(address), U256::from_be_slice(slot))),
        _ => Err(StorageError::Corrupt { column: "slots", reason: format!("invalid key length {}", key.len()) }),
    }
}

/// Appends a trie path: one byte with the number of nibbles, then two nibbles per byte, high nibble first. The length
/// comes first so that no key is a prefix of another.
pub(crate) fn push_path(path: &Nibbles, key: &mut Vec<u8>) {
    key.push(path.len() as u8); // At most 64.
    key.extend_from_slice(&path.pack());
}

pub(crate) fn decode_path(column: &'static str, key: &[u8]) -> Result<Nibbles, StorageError> {
    let corrupt = || StorageError::Corrupt { column, reason: format!("invalid path length {}", key.len()) };
    let (&length, packed) = key.split_first().ok_or_else(corrupt)?;
    let length = usize::from(length);
    if length > 64 || packed.len() != length.div_ceil(2) {
        return Err(corrupt());
    }
    let mut path = Nibbles::unpack(packed);
    path.truncate(length);
    Ok(path)
}

/// The key of a state record. It identifies the current record and is the prefix of the record's history keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StateKey<'a> {
    /// An account.
    Account(&'a Address),
    /// A storage slot.
    Slot(&'a Address, &'a U256),
    /// A node of the account trie (`None`) or of the storage trie with this hashed address.
    Node(Option<&'a B256>, &'a Nibbles),
    /// A slot's reference to a blob.
    ContentRef(&'a ContentRef),
}

/// The `KIND_*` tags are the first byte of a history key.
pub(crate) const KIND_ACCOUNT: u8 = 0;
pub(crate) const KIND_SLOT: u8 = 1;
pub(crate) const KIND_ACCOUNT_NODE: u8 = 2;
pub(crate) const KIND_STORAGE_NODE: u8 = 3;
pub(crate) const KIND_CONTENT_REF: u8 = 4;

impl StateKey<'_> {
    /// Returns the column of the current record, whose key is [`Self::with_kind`] without the first byte.
    pub(crate) const fn column(self) -> Column {
        match self {
            Self::Account(_) => Column::Accounts,
            Self::Slot(..) => Column::Slots,
            Self::Node(None, _) => Column::AccountTrie,
            Self::Node(Some(_), _) => Column::StorageTrie,
            Self::ContentRef(_) => Column::ContentRefs,
        }
    }

    /// Encodes the key with a leading kind byte. A history key appends a be8 block number to this encoding.
    ///
    /// ```text
    /// kind                    record key
    /// 0  account              address (20 bytes)
    /// 1  slot                 address, slot (32 bytes)
    /// 2  account trie node    path
    /// 3  storage trie node    keccak(address), path
    /// 4  blob reference       hash (32 bytes), address, slot
    /// ```
    pub(crate) fn with_kind(self) -> Vec<u8> {
        let mut key = Vec::with_capacity(1 + 32 + 20 + 32 + 8);
        self.push_with_kind(&mut key);
        key
    }

    /// Appends [`Self::with_kind`].
    pub(crate) fn push_with_kind(self, key: &mut Vec<u8>) {
        match self {
            Self::Account(address) => {
                key.push(KIND_ACCOUNT);
                key.extend_from_slice(address.as_slice());
            }
            Self::Slot(address, slot) => {
                key.push(KIND_SLOT);
                key.extend_from_slice(address.as_slice());
                key.extend_from_slice(&slot.to_be_bytes::<32>());
            }
            Self::Node(None, path) => {
                key.push(KIND_ACCOUNT_NODE);
                push_path(path, key);
            }
            Self::Node(Some(owner), path) => {
                key.push(KIND_STORAGE_NODE);
                key.extend_from_slice(owner.as_slice());
                push_path(path, key);
            }
            Self::ContentRef(ContentRef { hash, address, slot }) => {
                key.push(KIND_CONTENT_REF);
                key.extend_from_slice(hash.as_slice());
                key.extend_from_slice(&slot_key(address, slot));
            }
        }
    }
}

/// The `LOG_*` tags are the first byte of a log index key. A topic's tag is `LOG_TOPIC_0` plus its position.
pub(crate) const LOG_BLOCK: u8 = 0;
pub(crate) const LOG_ADDRESS: u8 = 1;
pub(crate) const LOG_TOPIC_0: u8 = 2;
pub(crate) const LOG_TOPIC_PAIR: u8 = 6;

/// A value by which logs are indexed.
///
/// ```text
/// 1 byte     0: any log, 1: address, 2 to 5: topic 0 to 3
/// n bytes    empty | 20 bytes | 32 bytes
/// ```
///
/// A log index key appends a be8 block number to this encoding, and its value is empty.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum LogKey {
    Any,
    Address(Address),
    Topic(u8, B256),
    /// A value that is both topic 1 and topic 2 of a log. It replaces those two keys.
    TopicPair(B256),
}

impl LogKey {
    pub(crate) fn prefix(&self) -> Vec<u8> {
        let mut key = Vec::with_capacity(41);
        match self {
            Self::Any => key.push(LOG_BLOCK),
            Self::Address(address) => {
                key.push(LOG_ADDRESS);
                key.extend_from_slice(address.as_slice());
            }
            Self::Topic(position, topic) => {
                key.push(LOG_TOPIC_0.saturating_add(*position));
                key.extend_from_slice(topic.as_slice());
            }
            Self::TopicPair(topic) => {
                key.push(LOG_TOPIC_PAIR);
                key.extend_from_slice(topic.as_slice());
            }
        }
        key
    }

    pub(crate) fn at(&self, number: u64) -> Vec<u8> {
        let mut key = self.prefix();
        key.extend_from_slice(&number.to_be_bytes());
        key
    }
}

/// The tag of the index by account, which shares its column with the log index.
pub(crate) const INVOLVED_PREFIX: [u8; 1] = [7];

/// Encodes the tag, then 0 for any part or 1 for a creation, and the address. A key appends a be8 block number.
pub(crate) fn involved_prefix(part: Involvement) -> [u8; 22] {
    let (kind, account) = match part {
        Involvement::Any(account) => (0, account),
        Involvement::Created(account) => (1, account),
    };
    let mut prefix = [0; 22];
    prefix[..2].copy_from_slice(&[INVOLVED_PREFIX[0], kind]);
    prefix[2..].copy_from_slice(account.as_slice());
    prefix
}

/// Encodes the tag, then 2 and zeros, for the blocks that could not be indexed. A key appends a be8 block number.
pub(crate) fn unreadable_prefix() -> [u8; 22] {
    let mut prefix = [0; 22];
    prefix[..2].copy_from_slice(&[INVOLVED_PREFIX[0], 2]);
    prefix
}

/// Returns the block of a key of the index by account.
pub(crate) fn involved_block(key: &[u8]) -> Result<u64, StorageError> {
    let mut cursor = super::RecordCursor::new(Column::LogIndex.name(), key);
    cursor.take(22)?;
    cursor.u64()
}

/// Returns the smallest key greater than all keys with this prefix, or `None` if no such key exists.
pub(crate) fn after_prefix(prefix: &[u8]) -> Option<Vec<u8>> {
    let mut end = prefix.to_vec();
    while let Some(last) = end.pop() {
        if let Some(next) = last.checked_add(1) {
            end.push(next);
            return Some(end);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::hex;

    #[test]
    fn keys_match_golden_bytes() {
        assert_eq!(block_key(0x0102), [0, 0, 0, 0, 0, 0, 1, 2]);
        assert_eq!(chunk_key(1, 2), [0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 2]);
        let address = Address::repeat_byte(0xaa);
        let slot = U256::from(0xbb);
        let slot_hex = format!("{}{}bb", "aa".repeat(20), "00".repeat(31));
        assert_eq!(hex::encode(slot_key(&address, &slot)), slot_hex);
        assert_eq!(decode_slot_key(&slot_key(&address, &slot)).unwrap(), (address, slot));

        let path = Nibbles::from_nibbles([1, 2, 3]);
        let owner = B256::repeat_byte(0xcc);
        assert_eq!(hex::encode(StateKey::Account(&address).with_kind()), format!("00{}", "aa".repeat(20)));
        assert_eq!(hex::encode(StateKey::Slot(&address, &slot).with_kind()), format!("01{slot_hex}"));
        assert_eq!(hex::encode(StateKey::Node(None, &path).with_kind()), "02031230");
        let node = hex::encode(StateKey::Node(Some(&owner), &path).with_kind());
        assert_eq!(node, format!("03{}031230", "cc".repeat(32)));
        let reference = ContentRef { hash: owner, address, slot };
        let reference = hex::encode(StateKey::ContentRef(&reference).with_kind());
        assert_eq!(reference, format!("04{}{slot_hex}", "cc".repeat(32)));

        assert_eq!(hex::encode(involved_prefix(Involvement::Any(address))), format!("0700{}", "aa".repeat(20)));
        assert_eq!(hex::encode(involved_prefix(Involvement::Created(address))), format!("0701{}", "aa".repeat(20)));
        assert_eq!(hex::encode(unreadable_prefix()), format!("0702{}", "00".repeat(20)));
        assert_eq!(hex::encode(LogKey::Any.at(1)), "000000000000000001");
        assert_eq!(hex::encode(LogKey::Address(address).at(1)), format!("01{}0000000000000001", "aa".repeat(20)));
        assert_eq!(hex::encode(LogKey::Topic(3, owner).at(1)), format!("05{}0000000000000001", "cc".repeat(32)));
    }

    #[test]
    fn paths_round_trip_and_are_prefix_free() {
        let mut keys = Vec::new();
        for length in 0..=64 {
            let path = Nibbles::from_nibbles(vec![7u8; length]);
            let mut key = Vec::new();
            push_path(&path, &mut key);
            assert_eq!(decode_path("account_trie", &key).unwrap(), path);
            assert!(keys.iter().all(|earlier: &Vec<u8>| !key.starts_with(earlier)));
            keys.push(key);
        }
        for bad in [&[][..], &[65; 34], &[3, 1], &[0, 0]] {
            assert!(decode_path("account_trie", bad).is_err());
        }
    }

    #[test]
    fn after_prefix_carries() {
        assert_eq!(after_prefix(&[1, 2]), Some(vec![1, 3]));
        assert_eq!(after_prefix(&[1, 255]), Some(vec![2]));
        assert_eq!(after_prefix(&[255]), None);
    }
}
