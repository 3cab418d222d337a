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
use crate::{
    AttestationError, Codec, ContentId, DagPbNode, Excerpt, Meter, Midstate, UnixFsKind, error::limit,
    limits::SEGMENT_BYTES,
};
use alloy_primitives::B256;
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
    let mut reader = RangeReader::new(source, meter);
    reader.read_range(id, offset, length)?;
    Ok(reader.read)
}

/// A range of a file that is valid if some states of SHA-256 have been proven.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AssumedRange {
    /// The bytes of the range.
    pub data: Vec<u8>,
    /// The states at which the proof's excerpts end.
    pub assumed: Vec<Midstate>,
}

/// Reads a range like [`verify_file`], but also accepts an [`Excerpt`] in place of a raw block.
///
/// # Errors
/// Returns the same errors as [`verify_file`].
pub fn verify_excerpts(
    id: &ContentId,
    offset: u64,
    length: u64,
    blocks: &[&[u8]],
    meter: &mut dyn Meter,
) -> Result<AssumedRange, AttestationError> {
    let mut remaining = blocks.iter();
    let mut source = |_: &ContentId| remaining.next().copied();
    let mut reader = RangeReader { accepts_excerpts: true, ..RangeReader::new(&mut source, meter) };
    reader.read_range(id, offset, length)?;
    let range = AssumedRange { data: reader.read, assumed: reader.assumed };
    if remaining.next().is_some() { Err(AttestationError::BlocksLeft) } else { Ok(range) }
}

/// A proof for [`verify_excerpts`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShortProof<'a> {
    /// The blocks and excerpts.
    pub blocks: Vec<Vec<u8>>,
    /// The segments that must be proven first, in this order.
    pub segments: Vec<Excerpt<'a>>,
}

/// Replaces each large raw block of a proof for [`verify_file`] with the excerpt that the range needs.
///
/// # Errors
/// Returns the same errors as [`read_file`].
pub fn shorten_proof<'a>(
    id: &ContentId,
    offset: u64,
    length: u64,
    blocks: &[&'a [u8]],
    meter: &mut dyn Meter,
) -> Result<ShortProof<'a>, AttestationError> {
    let mut remaining = blocks.iter();
    let mut source = |_: &ContentId| remaining.next().copied();
    let mut reader = RangeReader::new(&mut source, meter);
    reader.read_range(id, offset, length)?;

    let mut proof = ShortProof { blocks: Vec::new(), segments: Vec::new() };
    for (block, visit) in blocks.iter().zip(reader.visits) {
        if let Visit { digest: Some(digest), used: Some(used) } = visit
            && block.len() > SEGMENT_BYTES
        {
            let excerpt = Excerpt::covering(digest, block, used);
            proof.segments.extend(excerpt.later_segments(block));
            proof.blocks.push(excerpt.to_bytes());
        } else {
            proof.blocks.push(block.to_vec());
        }
    }
    Ok(proof)
}

struct RangeReader<'s, 'a> {
    source: &'s mut dyn FnMut(&ContentId) -> Option<&'a [u8]>,
    meter: &'s mut dyn Meter,
    accepts_excerpts: bool,
    visits: Vec<Visit>,
    assumed: Vec<Midstate>,
    read: Vec<u8>,
}

/// What has been read from one block of a proof.
struct Visit {
    /// The block's digest, if an excerpt could replace the block.
    digest: Option<B256>,
    /// The part of its inline data that lies in the range.
    used: Option<Range<usize>>,
}

/// A decoded block of a file.
struct FilePart<'a> {
    /// The size of the block's inline data.
    data_bytes: u64,
    /// The inline data from the offset `known_from`. Only an excerpt has less than all of it.
    data: &'a [u8],
    known_from: usize,
    /// The links that follow the inline data, each with its content size in bytes.
    children: Vec<(crate::DagPbLink<'a>, u64)>,
    size: u64,
}

impl<'s, 'a> RangeReader<'s, 'a> {
    fn new(source: &'s mut dyn FnMut(&ContentId) -> Option<&'a [u8]>, meter: &'s mut dyn Meter) -> Self {
        Self { source, meter, accepts_excerpts: false, visits: Vec::new(), assumed: Vec::new(), read: Vec::new() }
    }

    fn read_range(&mut self, id: &ContentId, offset: u64, length: u64) -> Result<(), AttestationError> {
        let root = self.part(id)?;
        let size_bytes = root.size;
        let end = if length == 0 { Some(size_bytes) } else { offset.checked_add(length) };
        let range = match end {
            Some(end) if end <= size_bytes && offset <= end => offset..end,
            _ => return Err(AttestationError::Range { size_bytes }),
        };
        self.walk(&root, 0, &range, self.meter.limits().file_depth_max)
    }

    fn part(&mut self, id: &ContentId) -> Result<FilePart<'a>, AttestationError> {
        let digest = id.excerpt_digest();
        self.visits.push(Visit { digest, used: None });
        limit("blocks in a range proof", self.visits.len(), self.meter.limits().blocks_max)?;
        let block = (self.source)(id).ok_or(AttestationError::BlockMissing)?;
        limit("bytes in a block", block.len(), self.meter.limits().block_bytes_max)?;

        match (id.check(block, self.meter), digest) {
            (Err(AttestationError::BlockMismatch), Some(digest)) if self.accepts_excerpts => {
                let excerpt = Excerpt::parse(digest, block)?;
                self.assumed.extend(excerpt.check(self.meter)?);
                return Ok(raw_part(excerpt.start.block_bytes, excerpt.start.offset, excerpt.data));
            }
            (checked, _) => checked?,
        }
        match id.codec() {
            Codec::Raw => Ok(raw_part(block.len(), 0, block)),
            Codec::DagPb => node_part(DagPbNode::parse(block, self.meter)?),
            Codec::Other(code) => Err(AttestationError::UnsupportedCodec { code }),
        }
    }

    /// Appends the bytes of `part` that fall within `range`. `start` is the part's offset in the file. The part must
    /// be the last one that was visited.
    fn walk(
        &mut self,
        part: &FilePart<'a>,
        start: u64,
        range: &Range<u64>,
        depth: usize,
    ) -> Result<(), AttestationError> {
        if let Some(used) = overlap(start, part.data_bytes, range) {
            let known =
                used.start.checked_sub(part.known_from).and_then(|from| part.data.get(from..)?.get(..used.len()));
            self.read.extend_from_slice(known.ok_or(AttestationError::BlockMissing)?);
            if let Some(visit) = self.visits.last_mut() {
                visit.used = Some(used);
            }
        }

        let mut at = start.saturating_add(part.data_bytes);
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

fn raw_part(block_bytes: usize, known_from: usize, data: &[u8]) -> FilePart<'_> {
    let size = u64::try_from(block_bytes).unwrap_or(u64::MAX);
    FilePart { data_bytes: size, data, known_from, children: Vec::new(), size }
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
    let children = node.links.into_iter().zip(node.part_bytes).collect();
    Ok(FilePart { data_bytes: length(node.data), data: node.data, known_from: 0, children, size })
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
