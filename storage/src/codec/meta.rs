//! Keys and encodings of the markers in the `meta` column.
//!
//! | Key | Value |
//! |---|---|
//! | `format` | The be4 format version. |
//! | `genesis` | The 32-byte genesis hash. It is written last, so it is absent if initialization was interrupted. |
//! | `head` | The be8 number and 32-byte hash of the latest block. |
//! | `state` | The be8 number of the block whose state the flat tables and tries hold. |
//! | `first_state` | The be8 number of the first block whose state can be read. |
//! | `first_block` | The be8 number of the first fully retained block after genesis. Absent if all are retained. |
//! | `restore` | The 32-byte hash of the block whose state is being restored. `genesis` is absent until done. |
//! | `piece`, 32-byte hash | Empty. The snapshot piece has been applied; see [`crate::Restore::mark_piece`]. |
//! | `part`, position | The 32-byte root of a trie that lacks the part at this position; see [`crate::Restore`]. |
//! | `observed` | The be8 number of the next block to add to the observation index. Absent if there is no index. |
//! | `first_observed` | The be8 number of the first block whose observations are retained. |
//! | `observed_backfill_start` | The be8 number of the first backfilled block that is indexed but not yet visible. |
//! | `observed_backfill_end` | The be8 number of the next backfilled block to index. |
//! | `rolled_up` | The be8 number of the first block that rollups do not cover yet. Absent if they cover none. |
//! | `postdated`, scope | The first block, first and last time and largest lead of postdated observations, as compact integers. |
//! | `accounts_indexed` | The be8 numbers of the first and the next block of the index by account, and the last one's hash. |
//! | `content_mark` | The 32-byte blob hash at which the next scrub resumes. If absent, all blobs are scrubbed. |
//! | `sought_content` | The 32-byte hash of a missing blob without a reference record; see [`crate::Restore`]. |
use super::RecordCursor;
use crate::StorageError;
use alloy_primitives::B256;

pub(crate) const FORMAT: &[u8] = b"format";
pub(crate) const GENESIS: &[u8] = b"genesis";
pub(crate) const HEAD: &[u8] = b"head";
pub(crate) const STATE: &[u8] = b"state";
pub(crate) const FIRST_STATE: &[u8] = b"first_state";
pub(crate) const FIRST_BLOCK: &[u8] = b"first_block";
pub(crate) const RESTORE: &[u8] = b"restore";
pub(crate) const PIECE: &[u8] = b"piece";
pub(crate) const MISSING_PART: &[u8] = b"part";
pub(crate) const OBSERVED: &[u8] = b"observed";
pub(crate) const FIRST_OBSERVED: &[u8] = b"first_observed";
pub(crate) const OBSERVED_BACKFILL_START: &[u8] = b"observed_backfill_start";
pub(crate) const OBSERVED_BACKFILL_END: &[u8] = b"observed_backfill_end";
pub(crate) const ROLLED_UP: &[u8] = b"rolled_up";
pub(crate) const MARKED: &[u8] = b"marked";
pub(crate) const ACCOUNTS_INDEXED: &[u8] = b"accounts_indexed";
pub(crate) const POSTDATED: &[u8] = b"postdated";
pub(crate) const SOUGHT_CONTENT: &[u8] = b"sought_content";
pub(crate) const CONTENT_MARK: &[u8] = b"content_mark";

pub(crate) fn encode_head(number: u64, hash: &B256) -> [u8; 40] {
    let mut bytes = [0; 40];
    bytes[..8].copy_from_slice(&number.to_be_bytes());
    bytes[8..].copy_from_slice(hash.as_slice());
    bytes
}

pub(crate) fn decode_head(bytes: &[u8]) -> Result<(u64, B256), StorageError> {
    let mut cursor = RecordCursor::new("meta", bytes);
    let head = (cursor.u64()?, B256::from(cursor.array()?));
    cursor.end()?;
    Ok(head)
}

pub(crate) fn decode_u64(bytes: &[u8]) -> Result<u64, StorageError> {
    let mut cursor = RecordCursor::new("meta", bytes);
    let number = cursor.u64()?;
    cursor.end()?;
    Ok(number)
}

pub(crate) fn decode_u32(bytes: &[u8]) -> Result<u32, StorageError> {
    let mut cursor = RecordCursor::new("meta", bytes);
    let number = cursor.u32()?;
    cursor.end()?;
    Ok(number)
}

pub(crate) fn decode_hash(bytes: &[u8]) -> Result<B256, StorageError> {
    let mut cursor = RecordCursor::new("meta", bytes);
    let hash = B256::from(cursor.array()?);
    cursor.end()?;
    Ok(hash)
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::hex;

    #[test]
    fn head_matches_golden_bytes() {
        let bytes = encode_head(3, &B256::repeat_byte(0xab));
        assert_eq!(hex::encode(bytes), format!("0000000000000003{}", "ab".repeat(32)));
        assert_eq!(decode_head(&bytes).unwrap(), (3, B256::repeat_byte(0xab)));
        assert!(decode_head(&bytes[1..]).is_err());
    }
}
