//! The encoding of a trie node's previous version as a patch against the version that replaced it.
//!
//! ```text
//! 1 byte     0, with which no trie node starts
//! repeated   be2 offset, the 32 bytes of the previous version at that offset
//! ```
//!
//! A block usually changes one of a branch's 16 hashes, so a patch takes 35 bytes instead of 532. It also takes
//! 35 bytes for a leaf with a new value of the same length, instead of about 70 for a slot and 110 for an account.
use super::RecordCursor;
use crate::{StorageError, columns::Column};

const MARKER: u8 = 0;
/// The number of bytes that each part of a patch replaces, which is the size of a hash.
const PART_BYTES: usize = 32;

/// Returns whether the history entry of a trie node is a patch.
pub(crate) fn is_patch(entry: &[u8]) -> bool {
    entry.first() == Some(&MARKER)
}

/// Returns the patch that turns `after` into `before`, or `None` if their lengths differ or it would save no space.
pub(crate) fn encode(before: &[u8], after: &[u8]) -> Option<Vec<u8>> {
    let last_offset = before.len().checked_sub(PART_BYTES).filter(|_| before.len() == after.len())?;
    let mut patch = Vec::with_capacity(before.len());
    patch.push(MARKER);
    let mut done = 0_usize;
    while let Some(equal) = first_difference(before.get(done..)?, after.get(done..)?) {
        let offset = done.checked_add(equal)?.min(last_offset);
        done = offset.checked_add(PART_BYTES)?;
        patch.extend_from_slice(&u16::try_from(offset).ok()?.to_be_bytes());
        patch.extend_from_slice(before.get(offset..done)?);
    }
    (patch.len() < before.len()).then_some(patch)
}

/// Returns the offset of the first byte that differs. Most of a branch is unchanged, so this skips 16 bytes at a time.
fn first_difference(one: &[u8], other: &[u8]) -> Option<usize> {
    let words = one.as_chunks::<16>().0.iter().zip(other.as_chunks::<16>().0);
    let skipped = words.take_while(|(old, new)| old == new).count().checked_mul(16)?;
    let mut rest = one.get(skipped..)?.iter().zip(other.get(skipped..)?);
    rest.position(|(old, new)| old != new)?.checked_add(skipped)
}

/// Applies a patch to `node`.
///
/// # Errors
/// Returns [`StorageError::Corrupt`] if the patch is truncated or does not fit the node.
pub(crate) fn apply(patch: &[u8], node: &mut [u8]) -> Result<(), StorageError> {
    let column = Column::History.name();
    let mut cursor = RecordCursor::new(column, patch);
    cursor.u8()?;
    for part in cursor.rest().chunks(PART_BYTES + 2) {
        let mut part = RecordCursor::new(column, part);
        let offset = usize::from(u16::from_be_bytes(part.array()?));
        let length = node.len();
        let Some(bytes) = node.get_mut(offset..offset.saturating_add(PART_BYTES)) else {
            let reason = format!("a patch at offset {offset} does not fit a trie node of {length} bytes");
            return Err(StorageError::Corrupt { column, reason });
        };
        bytes.copy_from_slice(part.take(PART_BYTES)?);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn changed(node: &[u8], offsets: &[usize]) -> Vec<u8> {
        let mut node = node.to_vec();
        offsets.iter().for_each(|offset| node[*offset] ^= 0xff);
        node
    }

    #[test]
    fn has_the_documented_layout() {
        let before: Vec<u8> = (0..100).collect();
        let patch = encode(&before, &changed(&before, &[3, 34, 99])).unwrap();
        // The part at offset 3 covers bytes 3 and 34. The part for byte 99 starts at 68, so that its 32 bytes fit.
        assert_eq!(patch, [&[0, 0, 3], &before[3..35], &[0, 68], &before[68..]].concat());
    }

    #[test]
    fn restores_any_two_changed_bytes() {
        let before: Vec<u8> = (0..100).collect();
        for (first, second) in (0..100).flat_map(|second| (0..second).map(move |first| (first, second))) {
            let mut node = changed(&before, &[first, second]);
            apply(&encode(&before, &node).unwrap(), &mut node).unwrap();
            assert_eq!(node, before);
        }
    }

    #[test]
    fn is_used_only_if_it_is_shorter_and_the_lengths_are_equal() {
        assert_eq!(encode(&[1; 35], &changed(&[1; 35], &[0])), None);
        assert!(encode(&[1; 36], &changed(&[1; 36], &[0])).is_some());
        assert_eq!(encode(&[1; 100], &[1; 101]), None);
        assert_eq!(encode(&[1; 31], &[2; 31]), None);
    }

    #[test]
    fn rejects_corrupt_patches() {
        let patch = encode(&[1; 100], &changed(&[1; 100], &[99])).unwrap();
        assert!(apply(&patch, &mut [0; 99]).is_err());
        assert!(apply(&patch[..patch.len() - 1], &mut [0; 100]).is_err());
    }
}
