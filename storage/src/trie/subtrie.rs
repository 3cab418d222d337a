//! Defines [`Subtrie`], a detached part of a trie, and [`TrieEditor`], which changes it and attaches it at a position.
use super::{
    build::build,
    changes::{NodeEvent, NodeEvents},
    encode,
    node::{Branch, TrieNode, reference_hash},
    source::{NodeRlp, NodeSource},
};
use crate::StorageError;
use alloy_primitives::{Bytes, keccak256_uncached};
use alloy_trie::{Nibbles, nodes::RlpNode};
use rayon::prelude::*;
use std::borrow::Cow;

/// The minimum number of changes for updating a branch's children in parallel. Each child then takes about 50 µs, which
/// far exceeds the cost of dispatching it to another thread.
const PARALLEL_CHANGES_MIN: usize = 256;

/// The typical number of node events per change in a large batch: a leaf and about one branch, each read and
/// written.
const EVENTS_PER_CHANGE: usize = 4;

/// The new value of one key. An empty value deletes the key, because a trie cannot store empty values.
#[derive(Clone, Copy)]
pub(super) struct KeyChange<'a> {
    pub(super) path: Nibbles,
    pub(super) value: &'a [u8],
    /// The previous value, which is empty if the key did not exist or the caller does not know it.
    pub(super) before: &'a [u8],
}

impl<'a> KeyChange<'a> {
    pub(super) fn new(path: Nibbles, before: Option<&'a [u8]>, after: Option<&'a [u8]>) -> Self {
        Self { path, value: after.unwrap_or_default(), before: before.unwrap_or_default() }
    }
}

/// The keys below a position, detached from their parent.
///
/// Paths are absolute, so a subtrie remains valid wherever a split or collapse moves it. Its top node is only encoded
/// when it is attached. A branch's path never changes, and an extension leads to it if it is attached higher up.
pub(super) enum Subtrie<'a> {
    Empty,
    Leaf { path: Nibbles, value: Cow<'a, [u8]> },
    Branch { path: Nibbles, node: RlpNode },
}

impl Subtrie<'_> {
    pub(super) fn is_empty(&self) -> bool {
        matches!(self, Self::Empty)
    }

    /// Returns whether the detached subtrie has a record at `at`, which only a hashed branch at that path does.
    fn has_record_at(&self, at: &Nibbles) -> bool {
        matches!(self, Self::Branch { path, node } if path == at && node.is_hash())
    }
}

/// The context of a batch update, which reads, encodes and hashes nodes and records the resulting changes.
pub(super) struct TrieEditor<'s> {
    pub(super) source: NodeSource<'s>,
    events: NodeEvents,
    /// The events of the children that were updated in parallel.
    forked: Vec<NodeEvents>,
    rlp: Vec<u8>,
}

impl<'s> TrieEditor<'s> {
    /// Creates a context with capacity for about `changes` changes.
    pub(super) fn new(source: NodeSource<'s>, changes: usize) -> Self {
        // A larger batch leaves nearly all events to its forks.
        let events = Vec::with_capacity(changes.min(PARALLEL_CHANGES_MIN).saturating_mul(EVENTS_PER_CHANGE));
        Self { source, events, forked: Vec::new(), rlp: Vec::new() }
    }

    pub(super) fn into_events(mut self) -> Vec<NodeEvents> {
        self.forked.push(self.events);
        self.forked
    }

    /// Resolves a nonempty reference on the path to `changes`. A leaf whose previous value is known is rebuilt instead
    /// of read.
    ///
    /// # Errors
    /// Returns [`StorageError::Corrupt`] if the record is missing or has the wrong hash. Errors from the reader are
    /// propagated.
    pub(super) fn resolve<'r>(
        &mut self,
        at: &Nibbles,
        reference: &'r [u8],
        changes: &[KeyChange<'_>],
    ) -> Result<NodeRlp<'r>, StorageError> {
        let Some(hash) = reference_hash(reference) else { return Ok(NodeRlp::Embedded(reference)) };
        if let Some(rlp) = self.source.cached(at, hash) {
            return Ok(NodeRlp::Stored(rlp));
        }
        if let Some(known) = only_known(changes) {
            encode::leaf(&mut self.rlp, &known.path, at.len(), known.before);
            if keccak256_uncached(&self.rlp) == *hash {
                return Ok(NodeRlp::Stored(Bytes::copy_from_slice(&self.rlp)));
            }
        }
        self.source.read(at, hash).map(NodeRlp::Stored)
    }

    /// Records the node that was previously stored at a changed path.
    pub(super) fn replaced(&mut self, at: &Nibbles, rlp: NodeRlp<'_>) {
        if let NodeRlp::Stored(rlp) = rlp {
            self.events.push((*at, NodeEvent::Read(rlp)));
        }
    }

    /// Attaches `subtrie` at `at` in place of the reference `before`. Returns the new reference, which is empty for an
    /// empty subtrie.
    pub(super) fn attach(&mut self, at: &Nibbles, before: &[u8], subtrie: &Subtrie<'_>) -> RlpNode {
        let node = match subtrie {
            Subtrie::Empty => RlpNode::default(),
            Subtrie::Leaf { path, value } => {
                encode::leaf(&mut self.rlp, path, at.len(), value);
                self.store(at, TrieNodeKind::Leaf)
            }
            Subtrie::Branch { path, node } if path == at => node.clone(),
            Subtrie::Branch { path, node } => {
                encode::extension(&mut self.rlp, path, at.len(), node);
                self.store(at, TrieNodeKind::Inner)
            }
        };
        if reference_hash(before).is_some() && !node.is_hash() {
            self.events.push((*at, NodeEvent::Vacate));
        }
        node
    }

    /// Removes the record that `before` referenced at `at`, because its replacement `subtrie` is attached elsewhere.
    pub(super) fn vacate(&mut self, at: &Nibbles, before: &[u8], subtrie: &Subtrie<'_>) {
        if reference_hash(before).is_some() && !subtrie.has_record_at(at) {
            self.events.push((*at, NodeEvent::Vacate));
        }
    }

    /// Writes a branch. If it is embedded, the caller must remove any older record at its path.
    pub(super) fn branch(&mut self, path: &Nibbles, children: &[&[u8]; 16], value: &[u8]) -> RlpNode {
        encode::branch(&mut self.rlp, children, value);
        self.store(path, TrieNodeKind::Inner)
    }

    fn store(&mut self, at: &Nibbles, kind: TrieNodeKind) -> RlpNode {
        let node = encode::reference(&self.rlp, at.is_empty());
        if let Some(hash) = node.as_hash() {
            let rlp = Bytes::copy_from_slice(&self.rlp);
            self.events.push((*at, NodeEvent::Write { rlp, hash, is_inner: kind == TrieNodeKind::Inner }));
        }
        node
    }

    /// Runs `work` for each group, in parallel for large batches, and returns the results in order.
    pub(super) fn for_each_child<'c, 'a, R: Send>(
        &mut self,
        groups: &[ChildChanges<'c, 'a>],
        work: impl Fn(&mut Self, &ChildChanges<'c, 'a>) -> R + Sync,
    ) -> Vec<R> {
        let total: usize = groups.iter().map(|group| group.changes.len()).sum();
        if total < PARALLEL_CHANGES_MIN || groups.len() < 2 {
            return groups.iter().map(|group| work(self, group)).collect();
        }
        let source = self.source;
        let forks: Vec<_> = groups
            .par_iter()
            .map(|group| {
                let mut fork = TrieEditor::new(source, group.changes.len());
                let result = work(&mut fork, group);
                (result, fork.into_events())
            })
            .collect();
        let mut results = Vec::with_capacity(forks.len());
        for (result, events) in forks {
            self.forked.extend(events);
            results.push(result);
        }
        results
    }
}

/// The updated subtrie, or `None` if it is unchanged.
type SubtrieUpdate<'a> = Result<Option<Subtrie<'a>>, StorageError>;

/// Applying changes to the stored nodes.
impl TrieEditor<'_> {
    /// Applies `changes`, all of which are at or below `at`, to the node at that path.
    pub(super) fn update<'a>(
        &mut self,
        at: &Nibbles,
        reference: &[u8],
        changes: &[KeyChange<'a>],
    ) -> SubtrieUpdate<'a> {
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

        // The branch disappears, so a surviving child moves up and none stays at its old path.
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

/// The kind of a node, which determines whether it is cached.
#[derive(Clone, Copy, PartialEq, Eq)]
enum TrieNodeKind {
    Leaf,
    Inner,
}

/// Returns the only change with a known previous value. If there are several, their common node cannot be a leaf.
fn only_known<'c, 'a>(changes: &'c [KeyChange<'a>]) -> Option<&'c KeyChange<'a>> {
    let mut known = changes.iter().filter(|change| !change.before.is_empty());
    let first = known.next()?;
    known.next().is_none().then_some(first)
}

/// The changes below one child of a branch.
pub(super) struct ChildChanges<'c, 'a> {
    pub(super) nibble: u8,
    /// The path of the child.
    pub(super) at: Nibbles,
    pub(super) changes: &'c [KeyChange<'a>],
}

/// Groups sorted changes by the nibble that follows `path`. All of their paths must be longer than `path`.
pub(super) fn by_child<'c, 'a>(path: &Nibbles, mut changes: &'c [KeyChange<'a>]) -> Vec<ChildChanges<'c, 'a>> {
    let mut groups = Vec::with_capacity(changes.len().min(16));
    while let Some(nibble) = changes.first().and_then(|change| change.path.get(path.len())) {
        let count = changes.partition_point(|change| change.path.get(path.len()) == Some(nibble));
        // Take at least one, so that the loop terminates even if the input is unsorted.
        let (group, rest) = changes.split_at(count.max(1));
        groups.push(ChildChanges { nibble, at: child_path(path, nibble), changes: group });
        changes = rest;
    }
    groups
}

/// Returns the path of a branch's child.
pub(super) fn child_path(path: &Nibbles, nibble: u8) -> Nibbles {
    let mut child = *path;
    child.push_unchecked(nibble);
    child
}

/// Returns whether `path` starts with `prefix`.
pub(super) fn has_prefix(path: &Nibbles, prefix: &Nibbles) -> bool {
    path.len() >= prefix.len() && path.common_prefix_length(prefix) == prefix.len()
}
