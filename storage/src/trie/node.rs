//! Zero-copy decoding of trie nodes (Yellow Paper, appendix D).
use alloy_primitives::B256;
use alloy_rlp::Header;
use alloy_trie::Nibbles;

/// The maximum path length, which is the number of nibbles in a 32-byte key.
pub(super) const PATH_NIBBLES_MAX: usize = 64;
/// The minimum RLP length of a node that is referenced by hash. Shorter nodes are embedded in their parent.
pub(super) const HASHED_RLP_BYTES_MIN: usize = 32;
/// The length of a hash reference: an RLP string header and 32 bytes.
const HASH_REFERENCE_BYTES: usize = 33;

/// A decoded trie node.
///
/// A child is represented by its raw reference: an empty slice, the RLP of a 32-byte hash, or an embedded node. The
/// value only lives briefly on the stack, so boxing the large variant would not pay off.
pub(super) enum TrieNode<'a> {
    /// A leaf with the remainder of its key and its value.
    Leaf { suffix: Nibbles, value: &'a [u8] },
    /// An extension with the nibbles that all keys below it share, and the branch that it leads to.
    Extension { prefix: Nibbles, child: &'a [u8] },
    /// A branch.
    Branch(Branch<'a>),
}

/// A branch with one child per nibble, and the value of a key that ends here, which 32-byte keys never do.
pub(super) struct Branch<'a> {
    pub(super) children: [&'a [u8]; 16],
    pub(super) value: &'a [u8],
}

impl<'a> Branch<'a> {
    /// Returns the reference to a child, which is empty if there is no child.
    pub(super) fn child(&self, nibble: u8) -> &'a [u8] {
        self.children.get(usize::from(nibble)).copied().unwrap_or_default()
    }
}

impl<'a> TrieNode<'a> {
    /// Decodes a node whose path has `depth` nibbles.
    ///
    /// # Errors
    /// Returns a predicate that completes the sentence "the node ...".
    pub(super) fn decode(mut rlp: &'a [u8], depth: usize) -> Result<Self, &'static str> {
        let mut items = match read_item(&mut rlp)? {
            RlpItem { list: true, payload, .. } if rlp.is_empty() => payload,
            _ => return Err("is not a single RLP list"),
        };
        let first = read_item(&mut items)?;
        let second = read_item(&mut items)?;
        if items.is_empty() {
            Self::decode_short(&first, &second, depth)
        } else {
            Self::decode_branch(first, second, items, depth)
        }
    }

    fn decode_short(key: &RlpItem<'a>, content: &RlpItem<'a>, depth: usize) -> Result<Self, &'static str> {
        if key.list {
            return Err("has a list for its partial key");
        }
        let (nibbles, is_leaf) = decode_hex_prefix(key.payload)?;
        let end = depth.saturating_add(nibbles.len());
        if is_leaf {
            if end > PATH_NIBBLES_MAX {
                return Err("is a leaf whose key is too long");
            }
            if content.list || content.payload.is_empty() {
                return Err("is a leaf without a value");
            }
            return Ok(Self::Leaf { suffix: nibbles, value: content.payload });
        }
        if nibbles.is_empty() || end >= PATH_NIBBLES_MAX {
            return Err("is an extension whose partial key is empty or too long");
        }
        match content.reference()? {
            [] => Err("is an extension without a child"),
            child => Ok(Self::Extension { prefix: nibbles, child }),
        }
    }

    fn decode_branch(
        first: RlpItem<'a>,
        second: RlpItem<'a>,
        mut items: &'a [u8],
        depth: usize,
    ) -> Result<Self, &'static str> {
        if depth >= PATH_NIBBLES_MAX {
            return Err("is a branch below the maximum depth");
        }
        let mut children: [&[u8]; 16] = [&[]; 16];
        let (head, tail) = children.split_at_mut(2);
        head.copy_from_slice(&[first.reference()?, second.reference()?]);
        for child in tail {
            *child = read_item(&mut items)?.reference()?;
        }
        match read_item(&mut items)? {
            RlpItem { list: false, payload, .. } if items.is_empty() => {
                Ok(Self::Branch(Branch { children, value: payload }))
            }
            _ => Err("is not a list of 2 or 17 valid items"),
        }
    }
}

/// Returns the hash in a reference, or `None` if the child is absent or embedded.
pub(super) fn reference_hash(reference: &[u8]) -> Option<&B256> {
    let hash = (reference.len() == HASH_REFERENCE_BYTES).then(|| reference.get(1..)).flatten()?;
    hash.try_into().ok()
}

struct RlpItem<'a> {
    list: bool,
    /// The item including its RLP header.
    raw: &'a [u8],
    payload: &'a [u8],
}

impl<'a> RlpItem<'a> {
    /// Interprets the item as a child reference.
    fn reference(&self) -> Result<&'a [u8], &'static str> {
        match (self.list, self.payload.len()) {
            (false, 0) => Ok(&[]),
            (false, 32) => Ok(self.raw),
            (true, _) if self.raw.len() < HASHED_RLP_BYTES_MIN => Ok(self.raw),
            _ => Err("has a child that is neither a hash nor a short node"),
        }
    }
}

fn read_item<'a>(rest: &mut &'a [u8]) -> Result<RlpItem<'a>, &'static str> {
    let start = *rest;
    let header = Header::decode(rest).map_err(|_| "is not canonical RLP")?;
    let (payload, after) = rest.split_at_checked(header.payload_length).ok_or("is truncated")?;
    *rest = after;
    let raw = start.get(..start.len().saturating_sub(after.len())).ok_or("is truncated")?;
    Ok(RlpItem { list: header.list, raw, payload })
}

/// Decodes a hex-prefix path (Yellow Paper, appendix C), and returns it with whether it belongs to a leaf.
fn decode_hex_prefix(packed: &[u8]) -> Result<(Nibbles, bool), &'static str> {
    let Some((&first, rest)) = packed.split_first() else { return Err("has an empty partial key") };
    let mut nibbles = Nibbles::new();
    match first & 0xd0 {
        0x10 if rest.len() < 32 => nibbles.push_unchecked(first & 0x0f),
        0x00 if rest.len() <= 32 && first & 0x0f == 0 => {}
        _ => return Err("has a malformed partial key"),
    }
    nibbles.extend(&Nibbles::unpack(rest));
    Ok((nibbles, first & 0x20 != 0))
}
