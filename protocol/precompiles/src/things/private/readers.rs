//! The members that may read a private stream.
use super::{Key, Row, StreamRecord, abi, agreement_holds::AgreementHolds};
use crate::{Frame, error::check_limit, governance, things::Result};
use alloy_primitives::{B256, U256};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{
    IPrecompile::Limit,
    private::{
        BatchHeader, Edge, PrivateStream, Side,
        layout::{narrow, pack, unpack},
    },
};
use std::{collections::BTreeSet, ops::Range};

const READER_BITS: [usize; 3] = [32, 64, 64];

/// A member's right to read the batches that overlap a time span.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Reader {
    /// The ID of the member.
    pub member: u32,
    /// The tag of the device, or zero for the whole stream.
    pub device: B256,
    /// The start of the span in Unix seconds.
    pub from_time: u64,
    /// The first second after the span.
    pub to_time: u64,
    /// The margin of a narrow hold in seconds, which also shares the neighbor of each [edge](Self::edge). Otherwise zero.
    pub margin: u32,
}

impl Row for Reader {
    fn key(&self) -> Key {
        (U256::from(self.member), self.device)
    }

    fn words(&self) -> [U256; 2] {
        [pack(READER_BITS, [self.member.into(), self.from_time, self.to_time]), self.device.into()]
    }

    fn from_words([fields, device]: [U256; 2]) -> Self {
        let [member, from_time, to_time] = unpack(READER_BITS, fields);
        Self { member: narrow(member), device: device.into(), from_time, to_time, margin: 0 }
    }
}

impl Reader {
    /// Returns an end of the span, if the member may read its neighbor.
    pub fn edge(&self, side: Side) -> Option<Edge> {
        let time = if side == Side::Before { self.from_time } else { self.to_time.saturating_sub(1) };
        (self.margin > 0).then_some(Edge { side, time, margin: self.margin })
    }

    pub(super) fn covers(&self, times: &Range<u64>) -> bool {
        self.from_time <= times.start && times.end <= self.to_time
    }
}

/// The part of a batch that a member may read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Scope {
    /// The whole batch.
    All,
    /// The messages of these devices, whose tags are in ascending order.
    Devices(Vec<B256>),
    /// Nothing.
    None,
}

/// Returns the part of a batch that a member may read, given the [`readers`] of the stream.
pub fn scope(stream: &PrivateStream, readers: &[Reader], member: u32, batch: &BatchHeader) -> Scope {
    let applies = |reader: &&Reader| reader.member == member && batch.overlaps(reader.from_time, reader.to_time);
    let mut devices: Vec<_> = readers.iter().filter(applies).map(|reader| reader.device).collect();
    devices.sort_unstable();
    devices.dedup();
    match devices.first() {
        _ if member == stream.member => Scope::All,
        Some(device) if device.is_zero() => Scope::All,
        Some(_) => Scope::Devices(devices),
        None => Scope::None,
    }
}

pub(super) fn set_reader(frame: &mut Frame<'_>, call: abi::setReaderCall) -> Result<abi::setReaderReturn> {
    let abi::setReaderCall { member, fromTime, toTime, .. } = call;
    let stream = StreamRecord::owned(frame, call.stream)?;
    governance::check_member(frame, member)?;
    let device = stream.selection(frame, call.device)?;
    let table = stream.reader_table();
    let reader = Reader { member, device, from_time: fromTime, to_time: toTime, margin: 0 };
    if let Some(old) = table.get(frame, reader.key())?.filter(|old| !reader.covers(&(old.from_time..old.to_time))) {
        let event = abi::AccessEnded {
            stream: stream.name,
            device,
            fromTime: old.from_time,
            toTime: old.to_time,
            isHold: false,
            members: vec![member],
        };
        frame.emit(THINGS_ADDRESS, &event)?;
    }
    if fromTime < toTime {
        table.put(frame, &reader)?;
        check_limit(Limit::Readers, table.count(frame)?, frame.rules().limits.private_readers_max)?;
    } else {
        table.remove(frame, reader.key())?;
    }
    stream.revise(frame)?;
    frame.emit(THINGS_ADDRESS, &abi::ReaderSet { stream: stream.name, member, device, fromTime, toTime })?;
    Ok(abi::setReaderReturn {})
}

pub(super) fn reader_of(frame: &mut Frame<'_>, call: abi::readerOfCall) -> Result<abi::readerOfReturn> {
    let stream = StreamRecord::load(frame, call.stream)?;
    let key = (U256::from(call.member), stream.selection(frame, call.device)?);
    let (from, to) = stream.reader_table().get(frame, key)?.map_or((0, 0), |reader| (reader.from_time, reader.to_time));
    Ok(abi::readerOfReturn { fromTime: from, toTime: to })
}

/// Returns the readers of a stream, including those that agreements add. The owner's member may read everything
/// without being listed.
///
/// # Errors
/// Returns an error if the stream does not exist or the state cannot be read.
pub fn readers(frame: &mut Frame<'_>, stream: B256) -> Result<Vec<Reader>> {
    let stream = StreamRecord::load(frame, stream)?;
    Ok([stream.reader_table().rows(frame)?, AgreementHolds::of(&stream).readers(frame, None)?].concat())
}

/// Returns whether a member can be among the [`readers`]. Unlike theirs, its work does not grow with the lists of holds.
///
/// # Errors
/// Returns an error if the stream does not exist or the state cannot be read.
pub fn names_reader(frame: &mut Frame<'_>, stream: B256, member: u32) -> Result<bool> {
    let stream = StreamRecord::load(frame, stream)?;
    let is_granted = stream.reader_table().rows(frame)?.iter().any(|reader| reader.member == member);
    Ok(is_granted || AgreementHolds::of(&stream).have_member(frame, member)?)
}

/// Returns the [`readers`] whose device is one of these. It reads no holds on other single devices.
///
/// # Errors
/// Returns an error if the stream does not exist or the state cannot be read.
pub fn readers_of(frame: &mut Frame<'_>, stream: B256, devices: &BTreeSet<B256>) -> Result<Vec<Reader>> {
    let stream = StreamRecord::load(frame, stream)?;
    let granted = stream.reader_table().rows(frame)?.into_iter().filter(|reader| devices.contains(&reader.device));
    Ok(granted.chain(AgreementHolds::of(&stream).readers(frame, Some(devices))?).collect())
}
