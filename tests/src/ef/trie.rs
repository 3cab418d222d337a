//! Runs trie tests, which check the root hash and the key order of a trie.
use super::{
    Verdict,
    json::{self, failed},
};
use alloy_primitives::{B256, Bytes, keccak256};
use pervade_storage::{
    StorageError,
    trie::{EMPTY_ROOT_HASH, Nibbles, NodeReader, update_trie, update_trie_by_path, visit_leaves},
};
use serde_json::Value;
use std::collections::BTreeMap;

/// Runs one root test, applying the entries both individually and as a batch. If `secure` is set, keys are hashed.
pub(super) fn run(test: &Value, secure: bool) -> Result<(), Verdict> {
    let entries = entries(&test["in"])?;
    let expected = json::hash_field(test, "root")?.unwrap_or_default();
    let mut single = MemoryTrie::default();
    for entry in &entries {
        single.update(std::slice::from_ref(entry), secure)?;
    }
    // A batch holds only the last entry for each key.
    let last: BTreeMap<_, _> = entries.into_iter().collect();
    let mut batch = MemoryTrie::default();
    batch.update(&last.into_iter().collect::<Vec<_>>(), secure)?;
    for (mode, trie) in [("one by one", &single), ("in one batch", &batch)] {
        if trie.root != expected {
            return failed(format!("root is {} after applying the entries {mode}, expected {expected}", trie.root));
        }
        let walked = visit_leaves(trie, None, trie.root, &mut |_, _| Ok(()))?;
        if walked.stored_nodes != trie.nodes.len() as u64 {
            return failed(format!(
                "{} nodes are stored, but only {} are reachable from the root",
                trie.nodes.len(),
                walked.stored_nodes
            ));
        }
    }
    Ok(())
}

/// Runs a key order test, which gives the previous and the next key for each probe.
pub(super) fn run_order(test: &Value) -> Result<(), Verdict> {
    let text = |value: &Value| value.as_str().unwrap_or_default().as_bytes().to_vec();
    let entries: Vec<TrieEntry> =
        test["in"].as_array().into_iter().flatten().map(|key| (text(key), Some(text(key)))).collect();
    let mut trie = MemoryTrie::default();
    trie.update(&entries, false)?;
    let mut keys: Vec<Vec<u8>> = Vec::new();
    visit_leaves(&trie, None, trie.root, &mut |_, value| {
        keys.push(value.to_vec());
        Ok(())
    })?;
    for case in test["tests"].as_array().into_iter().flatten() {
        let probe = text(&case[0]);
        let before = keys.iter().rev().find(|key| **key < probe).cloned().unwrap_or_default();
        let after = keys.iter().find(|key| **key > probe).cloned().unwrap_or_default();
        if (before, after) != (text(&case[1]), text(&case[2])) {
            return failed(format!("wrong neighbors for {}", case[0]));
        }
    }
    Ok(())
}

type TrieEntry = (Vec<u8>, Option<Vec<u8>>);

/// Parses a list of pairs or an object. Strings that start with `0x` are hex, and a `null` value deletes the key.
fn entries(value: &Value) -> Result<Vec<TrieEntry>, Verdict> {
    let bytes = |text: &str| match text.starts_with("0x") {
        true => json::bytes(text).map(|bytes| bytes.to_vec()),
        false => Ok(text.as_bytes().to_vec()),
    };
    let value_bytes = |value: &Value| value.as_str().map(bytes).transpose();
    match value {
        Value::Array(pairs) => pairs
            .iter()
            .map(|pair| Ok((bytes(pair[0].as_str().unwrap_or_default())?, value_bytes(&pair[1])?)))
            .collect(),
        Value::Object(pairs) => pairs.iter().map(|(key, value)| Ok((bytes(key)?, value_bytes(value)?))).collect(),
        other => failed(format!("expected a list or object of entries, found {other}")),
    }
}

/// The storage crate's trie, backed by an in-memory node store.
struct MemoryTrie {
    root: B256,
    nodes: BTreeMap<Nibbles, Bytes>,
}

impl Default for MemoryTrie {
    fn default() -> Self {
        Self { root: EMPTY_ROOT_HASH, nodes: BTreeMap::new() }
    }
}

impl MemoryTrie {
    fn update(&mut self, entries: &[TrieEntry], secure: bool) -> Result<(), StorageError> {
        let (root, changes) = if secure {
            let mut changes: Vec<_> = entries.iter().map(|(key, value)| (keccak256(key), value.clone())).collect();
            changes.sort();
            update_trie(self, None, self.root, &changes)?
        } else {
            let mut changes: Vec<_> =
                entries.iter().map(|(key, value)| (Nibbles::unpack(key), value.clone())).collect();
            changes.sort();
            update_trie_by_path(self, None, self.root, &changes)?
        };
        self.root = root;
        for (path, node) in changes {
            match node {
                Some(node) => self.nodes.insert(path, node),
                None => self.nodes.remove(&path),
            };
        }
        Ok(())
    }
}

impl NodeReader for MemoryTrie {
    fn node(&self, _: Option<&B256>, path: &Nibbles) -> Result<Option<Bytes>, StorageError> {
        Ok(self.nodes.get(path).cloned())
    }
}
