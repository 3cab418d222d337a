//! Reads and verifies byte ranges of UnixFS files from untrusted blocks.
//!
//! ```text
//!                 root  [0, 600)                 range [250, 500) visits root, b, b0, b1 and c
//!            ┌──────┼──────────┐                 in depth-first order; a is skipped
//!         a [0,200) b [200,400) c [400,600)
//!                   ├ b0 [200,300)
//!                   └ b1 [300,400)
//! ```
//!
//! The root hash commits to every size in the tree, so a skipped block cannot shift the bytes that are returned. Each
//! visited block must have the size that its parent declares.
use crate::{AttestationError, Codec, ContentId, DagPbNode, Meter, UnixFsKind, error::limit};
use std::ops::Range;

/// Verifies and returns `length` bytes at `offset` of the file `id`. A `length` of 0 reads to the end of the file.
///
/// `blocks` must hold exactly the blocks that cover the range, in depth-first order. A block that is visited twice must
/// appear twice.
///
/// # Errors
/// Returns an error if a block is missing, unused, malformed or does not match its CID, if a codec or hash function is
/// unsupported, if the range is out of bounds, if a limit is exceeded, or if the meter is exhausted.
pub fn verify_file(
    id: &ContentId,
    offset: u64,
    length: u64,
    blocks: &[&[u8]],
    meter: &mut dyn Meter,
) -> Result<Vec<u8>, AttestationError> {
    let mut remaining = blocks.iter();
    let read = read_file(id, offset, length, &mut |_| remaining.next().copied(), meter)?;
    if remaining.next().is_some() { Err(AttestationError::BlocksLeft) } else { Ok(read) }
}

/// Reads a range like [`verify_file`], but requests each block from `source`, in depth-first order.
///
/// # Errors
/// Returns the same errors as [`verify_file`], except that unused blocks are not detected.
pub fn read_file<'a>(
    id: &ContentId,
    offset: u64,
    length: u64,
    source: &mut dyn FnMut(&ContentId) -> Option<&'a [u8]>,
    meter: &mut dyn Meter,
) -> Result<Vec<u8>, AttestationError> {
    let depth_max = meter.limits().file_depth_max;
    let mut reader = RangeReader { source, meter, blocks: 0, read: Vec::new() };
    let root = reader.part(id)?;
    let size_bytes = root.size;
    let end = if length == 0 { Some(size_bytes) } else { offset.checked_add(length) };
    let range = match end {
        Some(end) if end <= size_bytes && offset <= end => offset..end,
        _ => return Err(AttestationError::Range { size_bytes }),
    };
    reader.walk(&root, 0, &range, depth_max)?;
    Ok(reader.read)
}

struct RangeReader<'s, 'a> {
    source: &'s mut dyn FnMut(&ContentId) -> Option<&'a [u8]>,
    meter: &'s mut dyn Meter,
    blocks: usize,
    read: Vec<u8>,
}

/// A decoded block of a file.
struct FilePart<'a> {
    /// The block's inline data.
    data: &'a [u8],
    /// The links that follow the inline data, each with its content size in bytes.
    children: Vec<(crate::DagPbLink<'a>, u64)>,
    size: u64,
}

impl<'a> RangeReader<'_, 'a> {
    fn fetch(&mut self, id: &ContentId) -> Result<&'a [u8], AttestationError> {
        self.blocks = self.blocks.saturating_add(1);
        limit("blocks in a range proof", self.blocks, self.meter.limits().blocks_max)?;
        let block = (self.source)(id).ok_or(AttestationError::BlockMissing)?;
        limit("bytes in a block", block.len(), self.meter.limits().block_bytes_max)?;
        id.check(block, self.meter)?;
        Ok(block)
    }

    fn part(&mut self, id: &ContentId) -> Result<FilePart<'a>, AttestationError> {
        let block = self.fetch(id)?;
        match id.codec() {
            Codec::Raw => Ok(FilePart { data: block, children: Vec::new(), size: length(block) }),
            Codec::DagPb => node_part(DagPbNode::parse(block, self.meter)?),
            Codec::Other(code) => Err(AttestationError::UnsupportedCodec { code }),
        }
    }

    /// Appends the bytes of `part` that fall within `range`. `start` is the part's offset in the file.
    fn walk(
        &mut self,
        part: &FilePart<'a>,
        start: u64,
        range: &Range<u64>,
        depth: usize,
    ) -> Result<(), AttestationError> {
        let mut at = start;
        let inline = overlap(at, length(part.data), range).and_then(|inline| part.data.get(inline));
        self.read.extend_from_slice(inline.unwrap_or_default());
        at = at.saturating_add(length(part.data));
        for (link, size) in &part.children {
            if overlap(at, *size, range).is_some() {
                let below = depth.checked_sub(1).ok_or(AttestationError::UnixFs { reason: "too many levels" })?;
                let child = self.part(&link.content_id()?)?;
                if child.size != *size {
                    return Err(AttestationError::UnixFs {
                        reason: "block size differs from the size that its parent declares",
                    });
                }
                self.walk(&child, at, range, below)?;
            }
            at = at.saturating_add(*size);
        }
        Ok(())
    }
}

fn node_part(node: DagPbNode<'_>) -> Result<FilePart<'_>, AttestationError> {
    if !matches!(node.kind, UnixFsKind::File | UnixFsKind::Raw) {
        return Err(AttestationError::UnixFs { reason: "not a file" });
    }
    if node.links.len() != node.part_bytes.len() {
        return Err(AttestationError::UnixFs { reason: "number of block sizes differs from the number of links" });
    }
    let parts = node.part_bytes.iter().try_fold(length(node.data), |sum, part| sum.checked_add(*part));
    let size = parts.ok_or(AttestationError::UnixFs { reason: "total size overflows 64 bits" })?;
    if node.file_bytes.is_some_and(|stated| stated != size) {
        return Err(AttestationError::UnixFs { reason: "file size is not the sum of its parts" });
    }
    Ok(FilePart { data: node.data, children: node.links.into_iter().zip(node.part_bytes).collect(), size })
}

/// Returns the intersection of `range` with the `size` bytes at `start`, relative to `start`, or `None` if it is empty.
fn overlap(start: u64, size: u64, range: &Range<u64>) -> Option<Range<usize>> {
    let from = range.start.max(start).saturating_sub(start);
    let to = range.end.min(start.saturating_add(size)).saturating_sub(start);
    if from < to { Some(usize::try_from(from).ok()?..usize::try_from(to).ok()?) } else { None }
}

fn length(bytes: &[u8]) -> u64 {
    u64::try_from(bytes.len()).unwrap_or(u64::MAX)
}
