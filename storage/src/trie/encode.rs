//! Encodes trie nodes into a reusable buffer.
use super::node::HASHED_RLP_BYTES_MIN;
use alloy_primitives::keccak256_uncached;
use alloy_rlp::{EMPTY_STRING_CODE, Encodable, Header, length_of_length};
use alloy_trie::{Nibbles, nodes::RlpNode};

/// Encodes a leaf with the part of its key after nibble `depth`.
pub(super) fn leaf(out: &mut Vec<u8>, path: &Nibbles, depth: usize, value: &[u8]) {
    let suffix = path.slice(depth.min(path.len())..);
    list_header(out, hex_prefix_length(&suffix).saturating_add(value.length()));
    hex_prefix(out, &suffix, true);
    value.encode(out);
}

/// Encodes an extension from nibble `depth` to the branch at `path`.
pub(super) fn extension(out: &mut Vec<u8>, path: &Nibbles, depth: usize, child: &RlpNode) {
    let prefix = path.slice(depth.min(path.len())..);
    list_header(out, hex_prefix_length(&prefix).saturating_add(child.len()));
    hex_prefix(out, &prefix, false);
    out.extend_from_slice(child);
}

/// Encodes a branch from raw child references. An empty slice means no child or no value.
pub(super) fn branch(out: &mut Vec<u8>, children: &[&[u8]; 16], value: &[u8]) {
    let payload = children.iter().fold(value.length(), |sum, child| sum.saturating_add(child.len().max(1)));
    list_header(out, payload);
    for child in children {
        if child.is_empty() {
            out.push(EMPTY_STRING_CODE);
        } else {
            out.extend_from_slice(child);
        }
    }
    value.encode(out);
}

/// Returns the reference that a parent stores for a node: its hash, or the node itself if it is short. The root is
/// always hashed.
pub(super) fn reference(rlp: &[u8], is_root: bool) -> RlpNode {
    if rlp.len() < HASHED_RLP_BYTES_MIN && !is_root {
        return RlpNode::from_rlp(rlp);
    }
    // A new node is never in the global cache of hashes, and would only evict the hash of a slot's key.
    RlpNode::word_rlp(&keccak256_uncached(rlp))
}

fn list_header(out: &mut Vec<u8>, payload_length: usize) {
    out.clear();
    out.reserve(payload_length.saturating_add(length_of_length(payload_length)));
    Header { list: true, payload_length }.encode(out);
}

/// Returns the RLP length of the hex-prefix encoding. A one-byte encoding is below 0x80 and needs no RLP header.
fn hex_prefix_length(nibbles: &Nibbles) -> usize {
    match nibbles.len() / 2 {
        0 => 1,
        pairs => pairs.saturating_add(2),
    }
}

/// Writes the hex-prefix encoding (Yellow Paper, appendix C) as an RLP string.
fn hex_prefix(out: &mut Vec<u8>, nibbles: &Nibbles, is_leaf: bool) {
    let pairs = nibbles.len() / 2;
    if pairs > 0 {
        // One flag byte and at most 32 pairs always form a short string.
        out.push(EMPTY_STRING_CODE.saturating_add(pairs.saturating_add(1) as u8));
    }
    let flag = if is_leaf { 0x20 } else { 0x00 };
    if nibbles.len().is_multiple_of(2) {
        out.push(flag);
        out.extend_from_slice(&nibbles.pack());
    } else {
        out.push(flag | 0x10 | nibbles.first().unwrap_or_default());
        out.extend_from_slice(&nibbles.slice(1..).pack());
    }
}
