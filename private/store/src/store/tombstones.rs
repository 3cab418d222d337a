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
            Some(mut tombstone) => {
                // A tombstone for one device has few exceptions, and would only use up a place in the shared table.
                if tombstone.device.is_none() {
                    let earlier = self.list.iter_mut().rev().filter(|(it, _)| it.device.is_none());
                    tombstone.spared.share(earlier.map(|(it, _)| &mut it.spared));
                }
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

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::{B256, U256};
    use pervade_contracts::private::SparedDays;
    use std::collections::BTreeMap;

    /// Returns a tombstone that spares the devices with these numbers.
    fn sparing(device: Option<B256>, numbers: std::ops::Range<u64>) -> Tombstone {
        let exception = |number: u64| SparedDays { device: U256::from(number).into(), firstDay: 1, lastDay: 9 };
        Tombstone { device, spared: numbers.map(exception).collect(), ..Tombstone::default() }
    }

    #[test]
    fn daily_tombstones_share_their_exceptions_in_memory() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("tombstones");
        let mut tombstones = Tombstones::open(path.clone()).unwrap();
        let mut expected = Vec::new();
        // Each day, one of 100 devices leaves its agreement and another joins. Two other erasures come in between.
        for day in 1..=65 {
            expected.push(sparing(None, day..day + 100));
            expected.push(sparing(None, 0..0));
            expected.push(sparing(Some(U256::from(day).into()), day..day + 1));
        }
        for tombstone in &expected {
            tombstones.register(Some(tombstone.clone()));
        }
        std::fs::write(&path, expected.iter().flat_map(|it| encode(Some(it))).collect::<Vec<_>>()).unwrap();

        for tombstones in [tombstones, Tombstones::open(path).unwrap()] {
            assert_eq!(Vec::from_iter(tombstones.list.iter().map(|(it, _)| it.clone())), expected);
            let tables = BTreeMap::from_iter(tombstones.list.iter().map(|(it, _)| it.spared.allocation()));
            // The first 64 days have 163 devices, the last day has 100, and each single device has a table of its own.
            assert_eq!(tables.values().sum::<usize>(), 163 + 100 + 65);
            let second_day = &tombstones.list[3].0.spared;
            let counts = [1_u64, 2, 101, 102].map(|number| second_day.for_device(U256::from(number).into()).count());
            assert_eq!(counts, [0, 1, 1, 0]);
        }
    }
}
