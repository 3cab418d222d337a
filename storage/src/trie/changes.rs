//! Defines [`NodeChanges`], the effect of a batch on the stored nodes of one trie.
use alloy_primitives::{B256, Bytes};
use alloy_trie::Nibbles;

/// The RLP of a stored node before and after a batch. The two values always differ.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeChange {
    /// The path at which the node is stored.
    pub path: Nibbles,
    /// The previous node, if any. The update has already read it, so it is available at no extra cost.
    pub before: Option<Bytes>,
    /// The new node, or `None` to delete the record.
    pub after: Option<Bytes>,
    /// The hash of `after`.
    pub hash: Option<B256>,
    /// Whether `after` is a branch or extension, which are the nodes worth caching.
    pub is_inner: bool,
}

impl NodeChange {
    /// Creates a change that has neither a previous nor a new node yet.
    pub(crate) const fn at(path: Nibbles) -> Self {
        Self { path, before: None, after: None, hash: None, is_inner: false }
    }
}

/// The nodes to write and delete, ordered by path, with one entry per path.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NodeChanges {
    changes: Vec<NodeChange>,
}

impl NodeChanges {
    /// Merges the reads, writes and removals that a batch recorded at each path.
    pub(super) fn from_events(mut lists: Vec<NodeEvents>) -> Self {
        // An event has over 100 bytes, so sort references. The start of the path decides most comparisons.
        let mut sorted = Vec::with_capacity(lists.iter().map(Vec::len).sum());
        sorted.extend(lists.iter_mut().flatten().map(|event| (first_nibbles(&event.0), event)));
        sorted.sort_by(|(start, one), (other_start, other)| start.cmp(other_start).then_with(|| one.0.cmp(&other.0)));

        let mut changes = Vec::with_capacity(sorted.len());
        for events in sorted.chunk_by_mut(|(_, one), (_, other)| one.0 == other.0) {
            let Some((_, first)) = events.first() else { continue };
            let mut change = NodeChange::at(first.0);
            let mut is_changed = false;
            for (_, event) in events {
                match std::mem::replace(&mut event.1, NodeEvent::Vacate) {
                    NodeEvent::Read(rlp) => change.before = Some(rlp),
                    NodeEvent::Write { rlp, hash, is_inner } => {
                        change.after = Some(rlp);
                        change.hash = Some(hash);
                        change.is_inner = is_inner;
                        is_changed = true;
                    }
                    NodeEvent::Vacate => is_changed = true,
                }
            }
            if is_changed {
                changes.push(change);
            }
        }
        Self { changes }
    }

    /// Returns the change to the node at `path`, or `None` if the node is unchanged.
    #[must_use]
    pub fn get(&self, path: &Nibbles) -> Option<&NodeChange> {
        let index = self.changes.binary_search_by(|change| change.path.cmp(path)).ok()?;
        self.changes.get(index)
    }

    /// Returns each changed path with its new node, or `None` for a deletion, in ascending order.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&Nibbles, Option<&Bytes>)> {
        self.changes.iter().map(|change| (&change.path, change.after.as_ref()))
    }

    /// Returns all changes, including the previous nodes, ordered by path.
    #[must_use]
    pub fn into_changes(self) -> Vec<NodeChange> {
        self.changes
    }

    /// Returns the number of changed nodes.
    #[must_use]
    pub fn len(&self) -> usize {
        self.changes.len()
    }

    /// Returns whether no node changed.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }
}

impl IntoIterator for NodeChanges {
    type Item = (Nibbles, Option<Bytes>);
    type IntoIter = std::iter::Map<std::vec::IntoIter<NodeChange>, fn(NodeChange) -> Self::Item>;

    fn into_iter(self) -> Self::IntoIter {
        self.changes.into_iter().map(|change| (change.path, change.after))
    }
}

/// An operation that a batch performed at one path.
pub(super) enum NodeEvent {
    /// This node was previously stored at the path.
    Read(Bytes),
    /// This node is stored at the path, overriding any `Vacate`.
    Write { rlp: Bytes, hash: B256, is_inner: bool },
    /// The path no longer has a node with its own record.
    Vacate,
}

/// The events that one thread recorded, unsorted. A path may be read, vacated and written again.
pub(super) type NodeEvents = Vec<(Nibbles, NodeEvent)>;

/// Returns the first 16 nibbles of a path, padded with zeros.
fn first_nibbles(path: &Nibbles) -> u64 {
    let mut packed = [0; 32];
    path.pack_to(&mut packed);
    u64::from_be_bytes(std::array::from_fn(|index| packed[index]))
}
