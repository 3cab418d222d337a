//! Verifiable parts of a trie: all leaves below a path, with the nodes above them as proof.
//!
//! ```text
//! root ── node ── node ──┬── part: the sorted leaves rebuild a subtrie, whose hash must
//!   └───── proof ─────┘  │   match the reference in the last proof node
//!                        └── siblings: the other children along the path, which are separate parts
//! ```
//!
//! A verifier that knows the root can accept a part from an untrusted source, and learns which parts are still missing.
use super::{
    EMPTY_ROOT_HASH, NodeReader,
    build::build,
    changes::NodeEvent,
    node::{TrieNode, reference_hash},
    source::{NoNodes, NodeRlp, NodeSource},
    subtrie::{KeyChange, Subtrie, TrieEditor, child_path, has_prefix},
};
use crate::StorageError;
use alloy_primitives::{B256, Bytes, keccak256};
use alloy_trie::{Nibbles, nodes::RlpNode};

/// A part that has been verified against the root.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VerifiedPart {
    /// The path of the subtrie. The part contains all keys with this prefix.
    pub path: Nibbles,
    /// The paths of the other nonempty children of the branches above the part.
    pub siblings: Vec<Nibbles>,
    /// The nodes that have their own record, including the proof nodes.
    pub nodes: Vec<(Nibbles, Bytes)>,
}

/// Returns the RLP of the nodes above the subtrie at `path`, from the root down.
///
/// # Errors
/// Returns [`StorageError::Corrupt`] if a node is missing, malformed or has the wrong hash. Errors from the reader are
/// propagated.
pub fn prove_part(
    reader: &dyn NodeReader,
    owner: Option<&B256>,
    root: B256,
    path: &Nibbles,
) -> Result<Vec<Bytes>, StorageError> {
    let source = NodeSource::new(reader, owner);
    let mut proof = Vec::new();
    let mut at = Nibbles::new();
    let mut reference = reference_of(root);
    while at.len() < path.len() && reference_hash(&reference).is_some() {
        let NodeRlp::Stored(rlp) = source.resolve(&at, &reference)? else { break };
        let Some((below, child)) = child_toward(&source.decode(&at, &rlp)?, &at, path) else { break };
        (at, reference) = (below, source.reference(&below, child)?);
        proof.push(rlp);
    }
    Ok(proof)
}

/// Verifies that `leaves`, sorted by key, are exactly the leaves below `path` in the trie with this root.
///
/// # Errors
/// Returns [`StorageError::InvalidSnapshot`] if verification fails.
pub fn check_part(
    root: B256,
    path: &Nibbles,
    proof: &[Bytes],
    leaves: &[(B256, Vec<u8>)],
) -> Result<VerifiedPart, StorageError> {
    let reject = |reason: &str| StorageError::InvalidSnapshot { reason: reason.into() };

    // Follow the proof from the root, to find the reference that the part must match.
    let mut at = Nibbles::new();
    let mut reference = reference_of(root);
    let mut siblings = Vec::new();
    let mut nodes = Vec::new();
    for rlp in proof {
        if reference_hash(&reference) != Some(&keccak256(rlp)) {
            return Err(reject("a proof node does not match its parent's hash"));
        }
        let node = TrieNode::decode(rlp, at.len()).map_err(|reason| reject(&format!("a proof node {reason}")))?;
        let Some((below, child)) = child_toward(&node, &at, path) else {
            return Err(reject("a proof node does not lead to the part"));
        };
        if let TrieNode::Branch(branch) = &node {
            let children = (0u8..).zip(branch.children).filter(|(_, child)| !child.is_empty());
            siblings.extend(children.map(|(nibble, _)| child_path(&at, nibble)).filter(|sibling| *sibling != below));
        }
        nodes.push((at, rlp.clone()));
        reference = RlpNode::from_raw(child).ok_or_else(|| reject("a proof node has an oversized reference"))?;
        at = below;
    }

    // Rebuild the subtrie from the leaves. A missing, added or changed leaf yields another reference.
    let changes: Vec<_> =
        leaves.iter().map(|(key, value)| KeyChange::new(Nibbles::unpack_array(key), None, Some(value))).collect();
    let is_sorted = changes.is_sorted_by(|previous, next| previous.path < next.path);
    if !is_sorted || [changes.first(), changes.last()].into_iter().flatten().any(|leaf| !has_prefix(&leaf.path, &at)) {
        return Err(reject("the leaves are unsorted or outside the part"));
    }
    let mut built = TrieEditor::new(NodeSource::new(&NoNodes, None), changes.len());
    let subtrie = build(&mut built, &changes, Subtrie::Empty);
    if built.attach(&at, &[], &subtrie).as_slice() != reference.as_slice() {
        return Err(reject("the leaves do not match the root"));
    }
    nodes.extend(built.into_events().into_iter().flatten().filter_map(|(path, event)| match event {
        NodeEvent::Write { rlp, .. } => Some((path, rlp)),
        NodeEvent::Read(_) | NodeEvent::Vacate => None,
    }));
    Ok(VerifiedPart { path: at, siblings, nodes })
}

fn reference_of(root: B256) -> RlpNode {
    if root == EMPTY_ROOT_HASH { RlpNode::default() } else { RlpNode::word_rlp(&root) }
}

/// Returns the path and reference of the child that leads to `path` from the node at `at`. Returns `None` if the node
/// itself belongs to the part.
fn child_toward<'a>(node: &TrieNode<'a>, at: &Nibbles, path: &Nibbles) -> Option<(Nibbles, &'a [u8])> {
    match node {
        TrieNode::Leaf { .. } => None,
        TrieNode::Extension { prefix, child } => {
            let below = at.join(prefix);
            (path.len() > below.len() && has_prefix(path, &below)).then_some((below, *child))
        }
        TrieNode::Branch(branch) => path.get(at.len()).map(|nibble| (child_path(at, nibble), branch.child(nibble))),
    }
}
