//! The tombstones of a stream, in an append-only file.
//!
//! A frame with a tombstone hides what it covers. An empty frame records that the oldest pending erasure is complete.
use super::files;
use crate::{Commitment, Erasure, Error, Tombstone, codec::Reader, error::At};
use std::path::PathBuf;

pub struct Tombstones {
    pub path: PathBuf,
    pub bytes: u64,
    /// Each tombstone, with the highest `before_batch` up to it. A new batch therefore needs no scan.
    list: Vec<(Tombstone, u64)>,
    /// The number of tombstones whose erasure is complete.
    pub applied: u64,
}

impl Tombstones {
    /// Reads the file and removes a torn tail.
    pub fn open(path: PathBuf) -> Result<Self, Error> {
        let (tombstones, end) = Self::read(path)?;
        files::truncate(&tombstones.path, end)?;
        Ok(tombstones)
    }

    /// Reads the file without changing it, and also returns the offset after its valid frames.
    pub fn read(path: PathBuf) -> Result<(Self, u64), Error> {
        let mut tombstones = Self { path: path.clone(), bytes: 0, list: Vec::new(), applied: 0 };
        let end = files::scan_frames(&path, |contents| {
            let tombstone = (!contents.is_empty()).then(|| Tombstone::read(&mut Reader(contents)));
            tombstones.register(tombstone.transpose().at(&path)?);
            Ok(())
        })?;
        Ok((tombstones, end))
    }

    pub fn recorded(&self) -> u64 {
        self.list.len() as u64
    }

    /// Returns the oldest tombstone whose erasure is not complete.
    pub fn pending(&self) -> Option<Tombstone> {
        self.list.get(self.applied as usize).map(|(tombstone, _)| tombstone.clone())
    }

    pub fn of(&self, commitment: &Commitment) -> Erasure {
        self.among_first(self.list.len(), commitment)
    }

    /// Like [`Self::of`], but without the tombstones after [`Self::pending`].
    pub fn through_pending(&self, commitment: &Commitment) -> Erasure {
        self.among_first(self.applied as usize + 1, commitment)
    }

    fn among_first(&self, count: usize, commitment: &Commitment) -> Erasure {
        let first = self.list.partition_point(|(_, reach)| *reach <= commitment.number);
        Erasure::of(commitment, self.list.iter().take(count).skip(first).map(|(tombstone, _)| tombstone.clone()))
    }

    /// Writes a tombstone, or with `None` the end of an erasure. It takes effect with [`Self::register`].
    pub fn write(&self, record: Option<&Tombstone>) -> Result<(), Error> {
        files::append(&self.path, self.bytes, &encode(record))
    }

    pub fn register(&mut self, record: Option<Tombstone>) {
        self.bytes += encode(record.as_ref()).len() as u64;
        match record {
            Some(tombstone) => {
                let reach = self.list.last().map_or(0, |(_, reach)| *reach).max(tombstone.before_batch);
                self.list.push((tombstone, reach));
            }
            None => self.applied += 1,
        }
    }
}

fn encode(record: Option<&Tombstone>) -> Vec<u8> {
    let mut contents = Vec::new();
    if let Some(tombstone) = record {
        tombstone.put(&mut contents);
    }
    files::frame(&contents)
}
