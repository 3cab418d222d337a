//! What the chain records about batches.
use crate::{
    DAY_MS, Exceptions, Invalid, Span,
    codec::{Put, Reader},
};
use alloy_primitives::{Address, B256};
use pervade_contracts::private::{self as on_chain, HoldHistory, SparedDays};
use std::ops::RangeInclusive;

/// What a gateway commits for a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Header {
    /// The gateway.
    pub gateway: Address,
    /// The gateway's number for the batch.
    pub sequence: u64,
    /// The root of the batch's trie.
    pub root: B256,
    /// The number of messages.
    pub count: u32,
    /// The earliest arrival time or event time, in Unix milliseconds.
    pub first_ms: u64,
    /// The latest arrival time or event time, in Unix milliseconds.
    pub last_ms: u64,
}

impl Header {
    /// Returns the span that contains all arrival times and event times.
    pub const fn span(&self) -> Span {
        Span { first_ms: self.first_ms, last_ms: self.last_ms }
    }

    /// Returns the trie key of the device with this tag.
    pub fn key_of(&self, device: B256) -> B256 {
        on_chain::trie_key(device, self.gateway, self.sequence)
    }

    /// Returns whether both have the same gateway and sequence number, which the chain accepts only once.
    pub(crate) fn competes_with(&self, other: &Self) -> bool {
        (self.gateway, self.sequence) == (other.gateway, other.sequence)
    }

    pub(crate) fn put(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(self.gateway.as_slice());
        out.put_number(self.sequence);
        out.extend(self.root);
        out.put_number(self.count.into());
        out.put_number(self.first_ms);
        out.put_number(self.last_ms);
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Self, Invalid> {
        Ok(Self {
            gateway: reader.array("a gateway")?.into(),
            sequence: reader.number("a sequence number")?,
            root: reader.array("a root")?.into(),
            count: reader.number("a count")?,
            first_ms: reader.number("a time")?,
            last_ms: reader.number("a time")?,
        })
    }

    /// Encodes the header as in the store's files.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.put(&mut bytes);
        bytes
    }

    /// Decodes a header, or returns `None` if it is malformed.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let mut reader = Reader(bytes);
        Self::read(&mut reader).ok().filter(|_| reader.0.is_empty())
    }
}

/// A batch as the chain's state records it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Commitment {
    /// The number of the batch in its stream.
    pub number: u64,
    /// The number of the block that committed it.
    pub block_number: u64,
    /// The time of that block, in Unix seconds.
    pub block_time: u64,
    /// What the gateway committed.
    pub header: Header,
}

impl From<&on_chain::BatchHeader> for Commitment {
    fn from(batch: &on_chain::BatchHeader) -> Self {
        let on_chain::BatchHeader { gateway, sequence, root, count, firstMs: first_ms, lastMs: last_ms, .. } = *batch;
        let header = Header { gateway, sequence, root, count, first_ms, last_ms };
        Self { number: batch.number, block_number: batch.blockNumber, block_time: batch.blockTime, header }
    }
}

/// An order to erase messages.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tombstone {
    /// The tag of the device, or `None` for the whole stream.
    pub device: Option<B256>,
    /// The first UTC day, counted from 1970.
    pub first_day: u32,
    /// The last UTC day, which is included.
    pub last_day: u32,
    /// The number of the first batch to which it does not apply.
    pub before_batch: u64,
    /// The exceptions, which agreements need. A message that touches one of them is kept.
    pub spared: Exceptions,
}

impl Tombstone {
    /// Returns a tombstone of the chain with its exceptions. It is valid only for the devices that `holds` was loaded
    /// for, so a store needs the holds of all devices.
    pub fn new(tombstone: &on_chain::Tombstone, holds: &HoldHistory) -> Self {
        Self {
            device: Some(tombstone.device).filter(|device| !device.is_zero()),
            first_day: tombstone.firstDay,
            last_day: tombstone.lastDay,
            before_batch: tombstone.throughBatch.saturating_add(1),
            spared: Exceptions::from_iter(holds.spared_by(tombstone)),
        }
    }

    /// Returns whether it applies to the batch with this number and these times.
    pub(crate) fn applies_to(&self, batch: u64, times_ms: &RangeInclusive<u64>) -> bool {
        batch < self.before_batch && self.overlaps(times_ms)
    }

    /// Returns whether one of these times lies in its days.
    pub(crate) fn overlaps(&self, times_ms: &RangeInclusive<u64>) -> bool {
        times_ms.start() / DAY_MS <= u64::from(self.last_day) && times_ms.end() / DAY_MS >= u64::from(self.first_day)
    }

    pub(crate) fn put(&self, out: &mut Vec<u8>) {
        out.push(self.device.is_some().into());
        out.extend(self.device.into_iter().flatten());
        out.put_number(self.first_day.into());
        out.put_number(self.last_day.into());
        out.put_number(self.before_batch);
        // The exceptions fill the rest of the frame.
        for spared in self.spared.iter() {
            out.extend(spared.device);
            out.put_number(spared.firstDay.into());
            out.put_number(spared.lastDay.into());
        }
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Self, Invalid> {
        Ok(Self {
            device: reader
                .flag("the kind of a tombstone")?
                .then(|| reader.array("a tag").map(B256::new))
                .transpose()?,
            first_day: reader.number("a day")?,
            last_day: reader.number("a day")?,
            before_batch: reader.number("a batch number")?,
            spared: Exceptions::from_iter(read_spared(reader)?),
        })
    }
}

fn read_spared(reader: &mut Reader<'_>) -> Result<Vec<SparedDays>, Invalid> {
    let mut spared = Vec::new();
    while !reader.0.is_empty() {
        let device = B256::new(reader.array("a tag")?);
        spared.push(SparedDays { device, firstDay: reader.number("a day")?, lastDay: reader.number("a day")? });
    }
    Ok(spared)
}
