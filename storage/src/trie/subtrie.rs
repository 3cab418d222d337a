//! Defines [`Subtrie`], a detached part of a trie, and [`TrieEditor`], which attaches it at a position.
use super::{
    changes::{NodeEvent, sort},
    encode,
    node::reference_hash,
    source::{NodeRlp, NodeSource},
};
use crate::StorageError;
use alloy_primitives::{Bytes, keccak256};
use alloy_trie::{Nibbles, nodes::RlpNode};
use rayon::prelude::*;
use std::borrow::Cow;

/// The minimum number of changes for updating a branch's children in parallel. Each child then takes about 50 µs, which
/// far exceeds the cost of dispatching it to another thread.
const PARALLEL_CHANGES_MIN: usize = 256;

/// The typical number of node events per change in a large batch: a leaf and a share of a branch, each read and
/// written.
const EVENTS_PER_CHANGE: usize = 3;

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
    /// The node events, unsorted. A path may be read, vacated and written again.
    events: Vec<(Nibbles, NodeEvent)>,
    rlp: Vec<u8>,
}

impl<'s> TrieEditor<'s> {
    /// Creates a context with capacity for about `changes` changes.
    pub(super) fn new(source: NodeSource<'s>, changes: usize) -> Self {
        Self { source, events: Vec::with_capacity(changes.saturating_mul(EVENTS_PER_CHANGE)), rlp: Vec::new() }
    }

    pub(super) fn into_events(self) -> Vec<(Nibbles, NodeEvent)> {
        self.events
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
            if keccak256(&self.rlp) == *hash {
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
            let inner_hash = (kind == TrieNodeKind::Inner).then_some(hash);
            self.events.push((*at, NodeEvent::Write(Bytes::copy_from_slice(&self.rlp), inner_hash)));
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
                sort(&mut fork.events);
                (result, fork.events)
            })
            .collect();
        let mut results = Vec::with_capacity(forks.len());
        self.events.reserve(forks.iter().map(|(_, events)| events.len()).sum());
        for (result, events) in forks {
            self.events.extend(events);
            results.push(result);
        }
        results
    }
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
