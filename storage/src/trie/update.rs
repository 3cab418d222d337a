//! Applies a batch of changes to a stored trie.
use super::{
    EMPTY_ROOT_HASH, NodeChanges, NodeReader,
    build::build,
    node::{Branch, TrieNode},
    source::NodeSource,
    subtrie::{KeyChange, Subtrie, TrieEditor, by_child, child_path, has_prefix},
};
use crate::StorageError;
use alloy_primitives::B256;
use alloy_trie::{Nibbles, nodes::RlpNode};
use std::borrow::Cow;

/// Applies `changes` to the trie with this `root`, and returns the new root and the changes to the stored nodes.
///
/// `changes` holds unique hashed keys in ascending order, each with its new leaf value or `None` to delete it. Deleting
/// an absent key has no effect. `owner` is the hashed address for a storage trie, or `None` for the account trie.
///
/// Starting from [`EMPTY_ROOT_HASH`] builds a new trie without reading any node. Each leaf needs about 0.5 KiB of
/// memory until its nodes are written, so build a large trie in ascending batches, which only overlap at their
/// boundaries.
///
/// # Errors
/// Returns [`StorageError::Corrupt`] if a node on a changed path is missing, malformed or has the wrong hash. Errors
/// from the reader are propagated.
pub fn update_trie(
    reader: &dyn NodeReader,
    owner: Option<&B256>,
    root: B256,
    changes: &[(B256, Option<Vec<u8>>)],
) -> Result<(B256, NodeChanges), StorageError> {
    let changes: Vec<_> =
        changes.iter().map(|(key, value)| KeyChange::new(Nibbles::unpack_array(key), None, value.as_deref())).collect();
    update(NodeSource::new(reader, owner), root, &changes)
}

/// A change to one key, including its previous value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeafChange {
    /// The hashed key.
    pub key: B256,
    /// The previous leaf value, or `None` if it is absent or unknown.
    pub before: Option<Vec<u8>>,
    /// The new leaf value, or `None` to delete the key.
    pub after: Option<Vec<u8>>,
}

/// Like [`update_trie`], but uses the previous values to avoid reading the leaves, which are the nodes least likely to
/// be cached.
///
/// A wrong `before` is harmless. The rebuilt leaf then fails to match its parent's hash, and the real leaf is read.
///
/// # Errors
/// Returns the same errors as [`update_trie`].
pub fn update_leaves(
    reader: &dyn NodeReader,
    owner: Option<&B256>,
    root: B256,
    changes: &[LeafChange],
) -> Result<(B256, NodeChanges), StorageError> {
    let changes: Vec<_> = changes
        .iter()
        .map(|change| {
            KeyChange::new(Nibbles::unpack_array(&change.key), change.before.as_deref(), change.after.as_deref())
        })
        .collect();
    update(NodeSource::new(reader, owner), root, &changes)
}

/// Like [`update_trie`], but for keys of up to 64 nibbles that may be prefixes of each other. Only Ethereum's trie
/// tests use such keys.
///
/// # Errors
/// Returns the same errors as [`update_trie`].
pub fn update_trie_by_path(
    reader: &dyn NodeReader,
    owner: Option<&B256>,
    root: B256,
    changes: &[(Nibbles, Option<Vec<u8>>)],
) -> Result<(B256, NodeChanges), StorageError> {
    let changes: Vec<_> = changes.iter().map(|(path, value)| KeyChange::new(*path, None, value.as_deref())).collect();
    update(NodeSource::new(reader, owner), root, &changes)
}

fn update(source: NodeSource<'_>, root: B256, changes: &[KeyChange<'_>]) -> Result<(B256, NodeChanges), StorageError> {
    debug_assert!(changes.is_sorted_by(|a, b| a.path < b.path), "changes must be sorted and unique");
    let at = Nibbles::new();
    let before = if root == EMPTY_ROOT_HASH { RlpNode::default() } else { RlpNode::word_rlp(&root) };
    let mut nodes = TrieEditor::new(source, changes.len());
    let Some(subtrie) = nodes.update(&at, &before, changes)? else { return Ok((root, NodeChanges::default())) };
    let root = nodes.attach(&at, &before, &subtrie).as_hash().unwrap_or(EMPTY_ROOT_HASH);
    Ok((root, NodeChanges::from_events(nodes.into_events())))
}

/// The updated subtrie, or `None` if it is unchanged.
type SubtrieUpdate<'a> = Result<Option<Subtrie<'a>>, StorageError>;

impl TrieEditor<'_> {
    /// Applies `changes`, all of which are at or below `at`, to the node at that path.
    fn update<'a>(&mut self, at: &Nibbles, reference: &[u8], changes: &[KeyChange<'a>]) -> SubtrieUpdate<'a> {
        if changes.is_empty() {
            return Ok(None);
        }
        if reference.is_empty() {
            let leaves = without_deletions(changes);
            return Ok((!leaves.is_empty()).then(|| build(self, &leaves, Subtrie::Empty)));
        }
        let rlp = self.resolve(at, reference, changes)?;
        let updated = match self.source.decode(at, rlp.as_ref())? {
            TrieNode::Leaf { suffix, value } => self.update_leaf(at.join(&suffix), value, changes),
            TrieNode::Extension { prefix, child } => self.update_extension(at.join(&prefix), child, changes)?,
            TrieNode::Branch(branch) => self.update_branch(at, &branch, changes)?,
        };
        if updated.is_some() {
            self.replaced(at, rlp);
        }
        Ok(updated)
    }

    fn update_leaf<'a>(&mut self, path: Nibbles, value: &[u8], changes: &[KeyChange<'a>]) -> Option<Subtrie<'a>> {
        let replaced = changes.iter().find(|change| change.path == path);
        let leaves = without_deletions(changes);
        match (&*leaves, replaced) {
            ([], None) => None,
            ([leaf], Some(_)) if leaf.path == path && leaf.value == value => None,
            (_, Some(_)) => Some(build(self, &leaves, Subtrie::Empty)),
            (_, None) => Some(build(self, &leaves, Subtrie::Leaf { path, value: Cow::Owned(value.to_vec()) })),
        }
    }

    /// Updates an extension that leads to the branch at `path`.
    fn update_extension<'a>(&mut self, path: Nibbles, child: &[u8], changes: &[KeyChange<'a>]) -> SubtrieUpdate<'a> {
        let (before, rest) = changes.split_at(changes.partition_point(|change| change.path < path));
        let (below, after) = rest.split_at(rest.partition_point(|change| has_prefix(&change.path, &path)));
        let updated = self.update(&path, child, below)?;
        if let Some(subtrie) = &updated {
            self.vacate(&path, child, subtrie);
        }
        let diverging: Vec<_> = before.iter().chain(after).filter(|change| !change.value.is_empty()).copied().collect();
        if diverging.is_empty() {
            return Ok(updated);
        }
        let subtrie = match updated {
            Some(subtrie) => subtrie,
            None => Subtrie::Branch { path, node: self.source.reference(&path, child)? },
        };
        Ok(Some(build(self, &diverging, subtrie)))
    }

    fn update_branch<'a>(&mut self, at: &Nibbles, branch: &Branch<'_>, changes: &[KeyChange<'a>]) -> SubtrieUpdate<'a> {
        let (value, below) = match changes {
            [here, below @ ..] if here.path.len() == at.len() => (Some(here.value), below),
            _ => (None, changes),
        };
        let value = value.filter(|new| *new != branch.value);
        let groups = by_child(at, below);
        let results = self
            .for_each_child(&groups, |nodes, group| nodes.update(&group.at, branch.child(group.nibble), group.changes));
        let mut updated = Vec::with_capacity(results.len());
        for (group, result) in groups.iter().zip(results) {
            if let Some(subtrie) = result? {
                updated.push((group.nibble, subtrie));
            }
        }
        if updated.is_empty() && value.is_none() {
            return Ok(None);
        }
        self.finish_branch(at, branch, updated, value)
    }

    /// Re-encodes the branch if at least two entries remain. Otherwise, collapses it into the remaining entry.
    fn finish_branch<'a>(
        &mut self,
        at: &Nibbles,
        branch: &Branch<'_>,
        mut updated: Vec<(u8, Subtrie<'a>)>,
        value: Option<&'a [u8]>,
    ) -> SubtrieUpdate<'a> {
        let mut present = branch.children.map(|child| !child.is_empty());
        for (nibble, subtrie) in &updated {
            if let Some(flag) = present.get_mut(usize::from(*nibble)) {
                *flag = !subtrie.is_empty();
            }
        }
        let remaining = present.iter().filter(|flag| **flag).count();
        let has_value = !value.unwrap_or(branch.value).is_empty();
        if remaining.saturating_add(usize::from(has_value)) >= 2 {
            let attached: Vec<_> = updated
                .iter()
                .map(|(nibble, subtrie)| {
                    (*nibble, self.attach(&child_path(at, *nibble), branch.child(*nibble), subtrie))
                })
                .collect();
            let mut children = branch.children;
            for (nibble, node) in &attached {
                if let Some(child) = children.get_mut(usize::from(*nibble)) {
                    *child = node.as_slice();
                }
            }
            let node = self.branch(at, &children, value.unwrap_or(branch.value));
            return Ok(Some(Subtrie::Branch { path: *at, node }));
        }

        for (nibble, subtrie) in &updated {
            self.vacate(&child_path(at, *nibble), branch.child(*nibble), subtrie);
        }
        if has_value {
            let value = value.map_or_else(|| Cow::Owned(branch.value.to_vec()), Cow::Borrowed);
            return Ok(Some(Subtrie::Leaf { path: *at, value }));
        }
        let Some(nibble) = present.iter().position(|flag| *flag).and_then(|index| u8::try_from(index).ok()) else {
            return Ok(Some(Subtrie::Empty));
        };
        if let Some(index) = updated.iter().position(|(survivor, _)| *survivor == nibble) {
            return Ok(Some(updated.swap_remove(index).1));
        }
        self.detach(&child_path(at, nibble), branch.child(nibble)).map(Some)
    }

    /// Detaches an unchanged node so that it can be attached at another path.
    fn detach<'a>(&mut self, at: &Nibbles, reference: &[u8]) -> Result<Subtrie<'a>, StorageError> {
        let rlp = self.source.resolve(at, reference)?;
        let subtrie = match self.source.decode(at, rlp.as_ref())? {
            TrieNode::Leaf { suffix, value } => {
                Subtrie::Leaf { path: at.join(&suffix), value: Cow::Owned(value.to_vec()) }
            }
            TrieNode::Extension { prefix, child } => {
                let path = at.join(&prefix);
                Subtrie::Branch { path, node: self.source.reference(&path, child)? }
            }
            TrieNode::Branch(_) => Subtrie::Branch { path: *at, node: self.source.reference(at, reference)? },
        };
        self.vacate(at, reference, &subtrie);
        self.replaced(at, rlp);
        Ok(subtrie)
    }
}

fn without_deletions<'c, 'a>(changes: &'c [KeyChange<'a>]) -> Cow<'c, [KeyChange<'a>]> {
    if changes.iter().any(|change| change.value.is_empty()) {
        return Cow::Owned(changes.iter().filter(|change| !change.value.is_empty()).copied().collect());
    }
    Cow::Borrowed(changes)
}
