//! The agent's durable note of the agreements that it has not finished with.
//!
//! The state shows only the parties of an agreement, and the offer with all roles can be pruned. After a restart or a
//! restore, this note tells the agreements that are known not to matter from those that are not known yet.
use crate::{
    RecordStore,
    format::{BOOKMARK, is_migrated},
    note::{Note, read_note},
};
use alloy_primitives::Address;
use pervade_records::{Records, Secrecy};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeSet,
    io::{self, ErrorKind},
    path::Path,
};

/// The problem and the remedy.
pub(crate) const DAMAGED_BOOKMARK: &str = "agreements/bookmark.json is damaged; start the node, which replaces it";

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
    let records = Records::read_only(directory)?;
    let damaged = |problem: &str| Err(io::Error::new(ErrorKind::InvalidData, problem));
    match read_note::<Bookmark>(&records, BOOKMARK)? {
        Note::Intact(bookmark) => Ok(bookmark.needed_block),
        Note::Damaged => damaged(DAMAGED_BOOKMARK),
        Note::Absent => records.problems().first().map_or(Ok(None), |problem| damaged(problem)),
    }
}

/// Keeps the intact records of a stopped node, and removes its bookmark. The agent then examines all agreements, and
/// fetches what it lacks.
///
/// # Errors
/// Returns an error if the store cannot be read or written.
pub fn start_over(directory: &Path) -> io::Result<()> {
    if is_migrated(directory)? {
        Records::salvage(directory)?;
    }
    RecordStore::open(directory.to_owned(), None, None)?.records.remove(BOOKMARK, Secrecy::Public)
}

/// Notes for a stopped node that an ended agreement needs no more work. Returns whether it was unfinished.
///
/// # Errors
/// Returns an error if the store cannot be read or written.
pub fn give_up(directory: &Path, id: u64) -> io::Result<bool> {
    let store = RecordStore::open(directory.to_owned(), None, None)?;
    let Some(mut bookmark) = read_note::<Bookmark>(&store.records, BOOKMARK)?.intact() else { return Ok(false) };
    let was_unfinished = bookmark.unfinished.remove(&id);
    store.set_bookmark(bookmark).map(|()| was_unfinished)
}

#[cfg(test)]
mod tests {
    use super::*;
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
        assert_eq!(fs::read_to_string(records.join(BOOKMARK)).unwrap(), json);
        assert_eq!(needed_block(&records).unwrap(), Some(7));

        let note: Bookmark = serde_json::from_str(json).unwrap();
        assert_eq!([2, 3, 4].map(|id| note.is_unfinished(id, 5, Some(1), &[])), [Some(true), Some(false), Some(true)]);
        assert_eq!(note.is_unfinished(3, 6, Some(1), &[]), Some(true));
        assert_eq!(
            [note.is_unfinished(3, 0, Some(2), &[]), note.is_unfinished(3, 0, Some(1), &[Address::ZERO])],
            [None; 2]
        );

        let is_unfinished =
            || RecordStore::open(records.clone(), None, None).unwrap().is_unfinished(2, 5, Some(1), &[]);
        assert_eq!(is_unfinished(), Some(true));
        assert_eq!([2, 2].map(|id| give_up(&records, id).unwrap()), [true, false]);
        assert_eq!(is_unfinished(), Some(false));
        start_over(&records).unwrap();
        assert_eq!(is_unfinished(), None);
    }

    #[test]
    fn a_damaged_note_is_named_until_a_start_discards_it() {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join(BOOKMARK), "{").unwrap();
        assert_eq!(needed_block(directory.path()).unwrap_err().to_string(), DAMAGED_BOOKMARK);
        RecordStore::open(directory.path().to_owned(), None, None).unwrap();
        assert_eq!(needed_block(directory.path()).unwrap(), None);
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
