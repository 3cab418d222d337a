//! Reads the head of a peer's snapshot through the [`Read`] trait.
use super::SnapshotPeers;
use crate::snapshot::message::{SLICE_BYTES, SnapshotRequest};
use bytes::Bytes;
use pervade_p2p::PeerId;
use std::{
    io::{self, Read},
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::runtime::Handle;

/// The maximum time that a peer may take to send the head.
const HEAD_TIME_MAX: Duration = Duration::from_secs(60);

/// A reader that requests the bytes on demand and blocks the thread until they arrive.
pub(in crate::snapshot) struct HeadReader {
    sources: Arc<SnapshotPeers>,
    peer: PeerId,
    number: u64,
    runtime: Handle,
    started: Instant,
    offset: u64,
    slice: Bytes,
    is_last: bool,
}

impl HeadReader {
    /// Creates a reader for the head of the snapshot of block `number`.
    pub(in crate::snapshot) fn new(sources: Arc<SnapshotPeers>, peer: PeerId, number: u64, runtime: Handle) -> Self {
        Self { sources, peer, number, runtime, started: Instant::now(), offset: 0, slice: Bytes::new(), is_last: false }
    }
}

impl Read for HeadReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.slice.is_empty() && !self.is_last {
            if self.started.elapsed() > HEAD_TIME_MAX {
                return Err(io::ErrorKind::TimedOut.into());
            }
            let request = SnapshotRequest::Head { number: self.number, from: self.offset };
            self.slice = self.runtime.block_on(self.sources.request(self.peer, request)).map_err(io::Error::other)?;
            self.offset += self.slice.len() as u64;
            // A short slice ends the head, so a peer cannot trickle it in tiny responses.
            self.is_last = self.slice.len() < SLICE_BYTES;
        }
        let count = buffer.len().min(self.slice.len());
        buffer[..count].copy_from_slice(&self.slice.split_to(count));
        Ok(count)
    }
}
