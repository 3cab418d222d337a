//! The agent's durable note of the agreements that it has not finished with.
//!
//! The state shows only the parties of an agreement, and the offer with all roles can be pruned. After a restart or a
//! restore, this note tells the agreements that are known not to matter from those that are not known yet.
use alloy_primitives::Address;
use pervade_formats::checked_json;
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeSet,
    io::{self, ErrorKind},
    path::Path,
};

/// The name of the file in the directory of the records.
pub const BOOKMARK_FILE: &str = "bookmark.json";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Bookmark {
    /// The member and the clients that the node served. The note says nothing about the agreements of others.
    pub(crate) member: Option<u32>,
    pub(crate) clients: Vec<Address>,
    /// The highest ID that the agent has looked at.
    pub(crate) last_id: u64,
    /// The block of the latest proposed amendment or recorded payment that it has seen. A later one can revive an
    /// agreement that has ended, or give the node a part in another.
    pub(crate) last_change_block: u64,
    /// Those IDs up to `last_id` in which the node has a part and work left, or whose offers it has not read.
    pub(crate) unfinished: BTreeSet<u64>,
    /// The oldest block that agreements need.
    pub(crate) needed_block: Option<u64>,
}

impl Bookmark {
    /// Reads the note in the directory of the records, if there is one.
    pub(crate) fn read(directory: &Path) -> io::Result<Option<Self>> {
        checked_json::read(&directory.join(BOOKMARK_FILE)).map_err(|error| {
            if error.kind() != ErrorKind::InvalidData {
                return error;
            }
            let reason = format!("{BOOKMARK_FILE} is damaged ({error}); restore it from a backup, or delete it");
            io::Error::new(ErrorKind::InvalidData, reason)
        })
    }

    /// Returns whether an agreement may still need work, or `None` if the note was made for other accounts.
    ///
    /// `changed_block` is that of its latest amendment or recorded payment, or zero.
    pub(crate) fn is_unfinished(
        &self,
        id: u64,
        changed_block: u64,
        member: Option<u32>,
        clients: &[Address],
    ) -> Option<bool> {
        let is_new = id > self.last_id || changed_block > self.last_change_block;
        (self.member == member && self.clients == clients).then(|| is_new || self.unfinished.contains(&id))
    }

    /// Returns the oldest block that the noted member's agreements need, if the node now acts for no `member`.
    ///
    /// Such a node cannot recognize those agreements, but may only be waiting for its member to list a new key.
    pub(crate) fn block_of_lost_member(&self, member: Option<u32>) -> Option<u64> {
        self.needed_block.filter(|_| self.member.is_some() && member.is_none())
    }
}

/// Returns the oldest block that the node's offers and agreements needed when it last ran. `directory` is that of
/// its [`crate::RecordStore`].
///
/// # Errors
/// Returns an error if the agent's note cannot be read.
pub fn needed_block(directory: &Path) -> io::Result<Option<u64>> {
    Ok(Bookmark::read(directory)?.and_then(|bookmark| bookmark.needed_block))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::RecordStore;
    use std::fs;

    #[test]
    fn the_note_outlasts_the_node_and_applies_only_to_the_same_accounts() {
        let directory = tempfile::tempdir().unwrap();
        let records = directory.path().join("data/agreements");
        assert_eq!(needed_block(&records).unwrap(), None);
        let unfinished = BTreeSet::from([2]);
        let note = Bookmark {
            member: Some(1),
            clients: Vec::new(),
            last_id: 3,
            last_change_block: 5,
            unfinished,
            needed_block: Some(7),
        };
        RecordStore::open(records.clone(), None, None).unwrap().set_bookmark(note).unwrap();
        let json = r#"{"member":1,"clients":[],"lastId":3,"lastChangeBlock":5,"unfinished":[2],"neededBlock":7}"#;
        assert_eq!(fs::read_to_string(records.join(BOOKMARK_FILE)).unwrap(), json);
        assert_eq!(needed_block(&records).unwrap(), Some(7));

        let note = Bookmark::read(&records).unwrap().unwrap();
        assert_eq!([2, 3, 4].map(|id| note.is_unfinished(id, 5, Some(1), &[])), [Some(true), Some(false), Some(true)]);
        assert_eq!(note.is_unfinished(3, 6, Some(1), &[]), Some(true));
        assert_eq!(
            [note.is_unfinished(3, 0, Some(2), &[]), note.is_unfinished(3, 0, Some(1), &[Address::ZERO])],
            [None; 2]
        );
    }

    #[test]
    fn a_damaged_note_is_named_with_its_remedy() {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join(BOOKMARK_FILE), "{").unwrap();
        let error = needed_block(directory.path()).unwrap_err().to_string();
        assert!(error.starts_with("bookmark.json is damaged") && error.ends_with("delete it"), "{error}");
    }

    #[test]
    fn a_node_that_has_lost_its_member_still_needs_the_noted_blocks() {
        let directory = tempfile::tempdir().unwrap();
        let records = RecordStore::open(directory.path().join("agreements"), None, None).unwrap();
        assert_eq!(records.block_of_lost_member(None), None);
        for (noted, current, block) in [(Some(1), None, Some(7)), (Some(1), Some(1), None), (None, None, None)] {
            let unfinished = BTreeSet::from([2]);
            let note = Bookmark {
                member: noted,
                clients: Vec::new(),
                last_id: 3,
                last_change_block: 5,
                unfinished,
                needed_block: Some(7),
            };
            records.set_bookmark(note).unwrap();
            assert_eq!(records.block_of_lost_member(current), block);
        }
    }
}
