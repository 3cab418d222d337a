//! Reads the agent's own records: the bookmark, the leases and the blocks for invoices. No hash on chain confirms them.
use pervade_formats::checked_json;
use pervade_records::Records;
use serde::de::DeserializeOwned;
use std::io;

pub(crate) enum Note<T> {
    Absent,
    Damaged,
    Intact(T),
}

impl<T> Note<T> {
    pub(crate) const fn is_damaged(&self) -> bool {
        matches!(self, Self::Damaged)
    }

    pub(crate) fn intact(self) -> Option<T> {
        if let Self::Intact(note) = self { Some(note) } else { None }
    }
}

pub(crate) fn read_note<T: DeserializeOwned>(records: &Records, name: &str) -> io::Result<Note<T>> {
    let Some(bytes) = records.get(name)? else { return Ok(Note::Absent) };
    Ok(checked_json::decode(&bytes).map_or(Note::Damaged, Note::Intact))
}
