//! Memory accounting for AMQP deliveries. Bytes are counted when they arrive and released once the message is
//! processed.
//!
//! `lapin` reads as fast as the broker sends and buffers deliveries without limit. To apply backpressure, the
//! underlying stream scans the frames (AMQP 0-9-1, section 4.2.3) and counts those that carry content:
//!
//! ```text
//! 0      1           3           7                          7 + size
//! │ type │ channel u16 │ size u32 │ payload                  │ 0xce │
//!
//! payload of a content header, type 2 (4.2.6.1)
//! │ class u16 │ weight u16 │ body size u64 │ properties │
//!
//! payload of a content body, type 3: a fragment of the body
//! ```
use futures_util::task::AtomicWaker;
use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    task::{Context, Poll},
};

/// The memory that `lapin` needs per message besides the body: method, properties and bookkeeping.
pub(super) const PER_MESSAGE_BYTES: usize = 4 * 1024;

/// The error for a content header that declares an oversized body.
#[derive(Debug, thiserror::Error)]
#[error("incoming message of {bytes} bytes exceeds the limit of {bytes_max} bytes")]
pub(super) struct MessageTooLarge {
    bytes: u64,
    bytes_max: usize,
}

/// A shared counter of the bytes that were read but not yet released.
#[derive(Debug, Clone)]
pub(super) struct MemoryMeter(Arc<MeterState>);

#[derive(Debug)]
struct MeterState {
    held: AtomicUsize,
    message_bytes_max: usize,
    held_bytes_max: usize,
    reader: AtomicWaker,
}

impl MemoryMeter {
    /// Creates a meter that rejects messages above `message_bytes_max` and pauses reading while at least
    /// `held_bytes_max` bytes are held. The second limit is raised if necessary, so that a single message always fits.
    pub(super) fn new(message_bytes_max: usize, held_bytes_max: usize) -> Self {
        let held_bytes_max = held_bytes_max.max(message_bytes_max.saturating_add(PER_MESSAGE_BYTES).saturating_add(1));
        let reader = AtomicWaker::new();
        Self(Arc::new(MeterState { held: AtomicUsize::new(0), message_bytes_max, held_bytes_max, reader }))
    }

    /// Releases the memory of a processed message with the given body length.
    pub(super) fn release(&self, body_bytes: usize) {
        let bytes = body_bytes.saturating_add(PER_MESSAGE_BYTES);
        let subtract = |held: usize| Some(held.saturating_sub(bytes));
        // This cannot fail because the closure always returns `Some`.
        let _ = self.0.held.fetch_update(Ordering::AcqRel, Ordering::Acquire, subtract);
        self.0.reader.wake();
    }

    /// Returns `Poll::Ready` once there is capacity to read more.
    pub(super) fn poll_capacity(&self, context: &mut Context<'_>) -> Poll<()> {
        if self.has_capacity() {
            return Poll::Ready(());
        }
        self.0.reader.register(context.waker());
        // Check again in case memory was released before the waker was registered.
        if self.has_capacity() { Poll::Ready(()) } else { Poll::Pending }
    }

    fn has_capacity(&self) -> bool {
        self.0.held.load(Ordering::Acquire) < self.0.held_bytes_max
    }

    fn hold(&self, bytes: usize) {
        self.0.held.fetch_add(bytes, Ordering::AcqRel);
    }

    fn begin_message(&self, bytes: u64) -> io::Result<()> {
        let bytes_max = self.0.message_bytes_max;
        if usize::try_from(bytes).is_ok_and(|bytes| bytes <= bytes_max) {
            self.hold(PER_MESSAGE_BYTES);
            return Ok(());
        }
        Err(io::Error::other(MessageTooLarge { bytes, bytes_max }))
    }
}

const CONTENT_HEADER: u8 = 2;
const CONTENT_BODY: u8 = 3;
/// The length of a frame header: type, channel and size.
const FRAME_HEAD_BYTES: usize = 7;
/// The length of the fixed part of a content header: class, weight and body size.
const CONTENT_HEAD_BYTES: usize = 12;

/// An incremental parser that tracks the stream's position within a frame.
#[derive(Debug, Default)]
pub(super) struct FrameScanner {
    /// The frame header, followed by the fixed part of a content header if the frame has one.
    head: Vec<u8>,
    /// The number of bytes left to skip in this frame. `is_body` indicates whether they belong to a message body.
    skip_bytes: usize,
    is_body: bool,
}

impl FrameScanner {
    /// Scans the next bytes of the stream and charges their content to `meter`.
    ///
    /// # Errors
    /// Returns an error if a content header declares an oversized body.
    pub(super) fn pass(&mut self, mut bytes: &[u8], meter: &MemoryMeter) -> io::Result<()> {
        while !bytes.is_empty() {
            if self.skip_bytes > 0 {
                let (skipped, rest) = bytes.split_at(self.skip_bytes.min(bytes.len()));
                self.skip_bytes = self.skip_bytes.saturating_sub(skipped.len());
                if self.is_body {
                    // The frame-end byte is not part of the body.
                    meter.hold(skipped.len().saturating_sub(usize::from(self.skip_bytes == 0)));
                }
                bytes = rest;
            } else if let Some((byte, rest)) = bytes.split_first() {
                self.head.push(*byte);
                bytes = rest;
                self.parse_header(meter)?;
            }
        }
        Ok(())
    }

    /// Parses the buffered header once it is complete and determines how many bytes to skip.
    fn parse_header(&mut self, meter: &MemoryMeter) -> io::Result<()> {
        let Some((frame, content)) = self.head.split_first_chunk::<FRAME_HEAD_BYTES>() else { return Ok(()) };
        let [kind, _, _, size @ ..] = *frame;
        let size = usize::try_from(u32::from_be_bytes(size)).unwrap_or(usize::MAX);
        let needed = if kind == CONTENT_HEADER { CONTENT_HEAD_BYTES.min(size) } else { 0 };
        if content.len() < needed {
            return Ok(());
        }
        if let Some(body_size) = content.last_chunk().filter(|_| needed == CONTENT_HEAD_BYTES) {
            meter.begin_message(u64::from_be_bytes(*body_size))?;
        }
        self.skip_bytes = size.saturating_sub(needed).saturating_add(1);
        self.is_body = kind == CONTENT_BODY;
        self.head.clear();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::{future::poll_fn, task::noop_waker};
    use proptest::prelude::*;

    const LARGEST: usize = 1_000;

    fn frame(kind: u8, payload: &[u8]) -> Vec<u8> {
        let size = u32::try_from(payload.len()).unwrap().to_be_bytes();
        [&[kind, 0, 1][..], &size, payload, &[0xce]].concat()
    }

    fn content_header(body: usize) -> Vec<u8> {
        let size = u64::try_from(body).unwrap().to_be_bytes();
        frame(CONTENT_HEADER, &[&[0, 60, 0, 0][..], &size, b"properties"].concat())
    }

    /// Encodes a message whose body frames carry at most `frame_max` bytes each.
    fn message(body: usize, frame_max: usize) -> Vec<u8> {
        let parts = vec![7; body].chunks(frame_max).map(|part| frame(CONTENT_BODY, part)).collect::<Vec<_>>();
        [frame(1, b"deliver"), content_header(body), parts.concat()].concat()
    }

    fn held(meter: &MemoryMeter) -> usize {
        meter.0.held.load(Ordering::Acquire)
    }

    fn has_capacity(meter: &MemoryMeter) -> bool {
        meter.poll_capacity(&mut Context::from_waker(&noop_waker())).is_ready()
    }

    #[test]
    fn enforces_message_size_limit() {
        let meter = MemoryMeter::new(LARGEST, 0);
        FrameScanner::default().pass(&message(LARGEST, 300), &meter).unwrap();
        let error = FrameScanner::default().pass(&content_header(LARGEST + 1), &meter).unwrap_err();
        assert!(error.get_ref().is_some_and(|inner| inner.is::<MessageTooLarge>()), "{error}");
    }

    #[test]
    fn does_not_count_frames_without_content() {
        let (meter, mut frames) = (MemoryMeter::new(LARGEST, 0), FrameScanner::default());
        for _ in 0..100_000 {
            frames.pass(&frame(8, b""), &meter).unwrap();
        }
        assert_eq!(held(&meter), 0);
    }

    #[test]
    fn pauses_reading_at_limit_until_memory_is_released() {
        let message_bytes = 500 + PER_MESSAGE_BYTES;
        let (meter, mut frames) = (MemoryMeter::new(LARGEST, 3 * message_bytes), FrameScanner::default());
        frames.pass(&message(500, 300), &meter).unwrap();
        frames.pass(&message(500, 300), &meter).unwrap();
        frames.pass(&message(499, 300), &meter).unwrap();
        assert!(has_capacity(&meter));
        // The next content header alone takes the total past the limit.
        frames.pass(&content_header(1), &meter).unwrap();
        assert!(!has_capacity(&meter));
        meter.release(500);
        assert!(has_capacity(&meter));
    }

    #[test]
    fn always_reads_single_largest_message() {
        let (meter, mut frames) = (MemoryMeter::new(LARGEST, 0), FrameScanner::default());
        frames.pass(&message(LARGEST, 300), &meter).unwrap();
        assert!(has_capacity(&meter));
    }

    #[tokio::test]
    async fn release_wakes_blocked_reader() {
        let (meter, mut frames) = (MemoryMeter::new(LARGEST, 0), FrameScanner::default());
        frames.pass(&[message(LARGEST, 300), message(LARGEST, 300)].concat(), &meter).unwrap();
        assert!(!has_capacity(&meter));
        let release = async {
            tokio::task::yield_now().await;
            meter.release(LARGEST);
        };
        tokio::join!(poll_fn(|context| meter.poll_capacity(context)), release);
    }

    proptest! {
        #[test]
        fn counts_same_bytes_for_any_chunking(
            bodies in prop::collection::vec((0..LARGEST, 1usize..400), 0..20),
            cuts in prop::collection::vec(1usize..600, 1..50),
        ) {
            let (meter, mut frames) = (MemoryMeter::new(LARGEST, 0), FrameScanner::default());
            let bytes: Vec<u8> = bodies.iter().flat_map(|(body, frame_max)| message(*body, *frame_max)).collect();
            let mut rest = bytes.as_slice();
            for cut in cuts.iter().cycle() {
                let (part, after) = rest.split_at((*cut).min(rest.len()));
                frames.pass(part, &meter).unwrap();
                rest = after;
                if rest.is_empty() {
                    break;
                }
            }
            prop_assert_eq!(held(&meter), bodies.iter().map(|(body, _)| body + PER_MESSAGE_BYTES).sum::<usize>());
            for (body, _) in bodies {
                meter.release(body);
            }
            prop_assert_eq!(held(&meter), 0);
        }
    }
}
