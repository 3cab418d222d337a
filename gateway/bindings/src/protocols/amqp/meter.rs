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
//!
//! A message can be rejected only once `lapin` has delivered it. The scanner therefore cuts an oversized body off one
//! byte past the limit, and its receiver recognizes it by that length.
use bytes::BytesMut;
use futures_util::task::AtomicWaker;
use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    task::{Context, Poll},
};

/// The memory that `lapin` needs per message besides the body: method, properties and bookkeeping.
pub(super) const PER_MESSAGE_BYTES: usize = 4 * 1024;

/// A shared counter of the bytes that were read but not yet released.
#[derive(Debug)]
pub(super) struct MemoryMeter {
    held: AtomicUsize,
    /// The length at which a body is cut off.
    cut_bytes: usize,
    held_bytes_max: usize,
    reader: AtomicWaker,
}

impl MemoryMeter {
    /// Creates a meter that cuts off messages above `message_bytes_max` and pauses reading while at least
    /// `held_bytes_max` bytes are held. The second limit is raised if necessary, so that a single message always fits.
    pub(super) fn new(message_bytes_max: usize, held_bytes_max: usize) -> Arc<Self> {
        let cut_bytes = message_bytes_max.saturating_add(1);
        let held_bytes_max = held_bytes_max.max(cut_bytes.saturating_add(PER_MESSAGE_BYTES).saturating_add(1));
        let reader = AtomicWaker::new();
        Arc::new(Self { held: AtomicUsize::new(0), cut_bytes, held_bytes_max, reader })
    }

    /// Releases the memory of a processed message with the given body length.
    pub(super) fn release(&self, body_bytes: usize) {
        self.shrink(body_bytes.saturating_add(PER_MESSAGE_BYTES));
    }

    /// Releases the bytes by which the body of a message that is still held has become shorter.
    pub(super) fn shrink(&self, bytes: usize) {
        let subtract = |held: usize| Some(held.saturating_sub(bytes));
        // This cannot fail because the closure always returns `Some`.
        let _ = self.held.fetch_update(Ordering::AcqRel, Ordering::Acquire, subtract);
        self.reader.wake();
    }

    /// Returns `Poll::Ready` once there is capacity to read more.
    pub(super) fn poll_capacity(&self, context: &mut Context<'_>) -> Poll<()> {
        if self.has_capacity() {
            return Poll::Ready(());
        }
        self.reader.register(context.waker());
        // Check again in case memory was released before the waker was registered.
        if self.has_capacity() { Poll::Ready(()) } else { Poll::Pending }
    }

    fn has_capacity(&self) -> bool {
        self.held.load(Ordering::Acquire) < self.held_bytes_max
    }

    fn hold(&self, bytes: usize) {
        self.held.fetch_add(bytes, Ordering::AcqRel);
    }
}

const CONTENT_HEADER: u8 = 2;
const CONTENT_BODY: u8 = 3;
/// The length of a frame header: type, channel and size.
const FRAME_HEAD_BYTES: usize = 7;
/// The header of a heartbeat frame, which has no payload.
const HEARTBEAT_HEAD: [u8; FRAME_HEAD_BYTES] = [8, 0, 0, 0, 0, 0, 0];
/// The length of the fixed part of a content header: class, weight and body size.
const CONTENT_HEAD_BYTES: usize = 12;

/// An incremental parser that tracks the stream's position within a frame.
#[derive(Debug, Default)]
pub(super) struct FrameScanner {
    /// The frame header, followed by the fixed part of a content header if the frame has one.
    head: Vec<u8>,
    /// The rest of the frame, once its header is complete.
    rest: Option<FrameRest>,
    /// The number of bytes that the current body may still have. Only one channel receives messages at a time.
    body_room: usize,
}

/// The bytes before the frame-end byte: first those that are passed on, and then those that are dropped.
#[derive(Debug)]
struct FrameRest {
    passed: usize,
    dropped: usize,
    is_body: bool,
}

impl FrameScanner {
    /// Scans the next bytes of the stream, appends those for `lapin` to `output`, and charges their content to `meter`.
    pub(super) fn pass(&mut self, mut bytes: &[u8], meter: &MemoryMeter, output: &mut BytesMut) {
        while let Some((&byte, after)) = bytes.split_first() {
            bytes = match &mut self.rest {
                None => {
                    self.head.push(byte);
                    self.rest = self.parse_header(meter, output);
                    after
                }
                Some(rest) if rest.passed > 0 => {
                    let (part, after) = bytes.split_at(rest.passed.min(bytes.len()));
                    rest.passed -= part.len();
                    if rest.is_body {
                        meter.hold(part.len());
                    }
                    output.extend_from_slice(part);
                    after
                }
                Some(rest) if rest.dropped > 0 => {
                    let (part, after) = bytes.split_at(rest.dropped.min(bytes.len()));
                    rest.dropped -= part.len();
                    after
                }
                Some(_) => {
                    output.extend_from_slice(&[byte]);
                    self.head.clear();
                    self.rest = None;
                    after
                }
            };
        }
    }

    /// Passes the buffered header on once it is complete, with the sizes that remain after the cut.
    fn parse_header(&mut self, meter: &MemoryMeter, output: &mut BytesMut) -> Option<FrameRest> {
        let (frame, content) = self.head.split_first_chunk_mut::<FRAME_HEAD_BYTES>()?;
        let [kind, _, _, size @ ..] = *frame;
        let size = u32::from_be_bytes(size) as usize;
        let needed = if kind == CONTENT_HEADER { CONTENT_HEAD_BYTES.min(size) } else { 0 };
        if content.len() < needed {
            return None;
        }
        if let Some(body_size) = content.last_chunk_mut::<8>().filter(|_| needed == CONTENT_HEAD_BYTES) {
            self.body_room = meter.cut_bytes;
            *body_size = u64::from_be_bytes(*body_size).min(self.body_room as u64).to_be_bytes();
            meter.hold(PER_MESSAGE_BYTES);
        }
        let mut rest = FrameRest { passed: size - needed, dropped: 0, is_body: kind == CONTENT_BODY };
        if rest.is_body {
            rest.passed = size.min(self.body_room);
            rest.dropped = size - rest.passed;
            self.body_room -= rest.passed;
            *frame.last_chunk_mut::<4>()? = (rest.passed as u32).to_be_bytes();
            if rest.passed == 0 {
                // Otherwise, `lapin` would take the broker for dead while a long body crosses a slow link.
                *frame = HEARTBEAT_HEAD;
            }
        }
        output.extend_from_slice(&self.head);
        Some(rest)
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
        meter.held.load(Ordering::Acquire)
    }

    fn has_capacity(meter: &MemoryMeter) -> bool {
        meter.poll_capacity(&mut Context::from_waker(&noop_waker())).is_ready()
    }

    #[test]
    fn cuts_a_body_off_one_byte_past_the_limit() {
        let heartbeat = [8_u8, 0, 0, 0, 0, 0, 0, 0xce];
        for (body, dropped_frames) in [(LARGEST, 0), (LARGEST + 1, 0), (LARGEST + 2, 0), (3_000, 6)] {
            for chunk in [1, 5, 10_000] {
                let meter = MemoryMeter::new(LARGEST, 0);
                let mut frames = FrameScanner::default();
                let kept = body.min(LARGEST + 1);
                let mut output = BytesMut::new();
                for part in [message(body, 300), message(9, 300)].concat().chunks(chunk) {
                    frames.pass(part, &meter, &mut output);
                }
                assert_eq!(output, [message(kept, 300), heartbeat.repeat(dropped_frames), message(9, 300)].concat());
                assert_eq!(held(&meter), kept + 9 + 2 * PER_MESSAGE_BYTES);
            }
        }
    }

    #[test]
    fn does_not_count_frames_without_content() {
        let meter = MemoryMeter::new(LARGEST, 0);
        let mut frames = FrameScanner::default();
        for _ in 0..100_000 {
            frames.pass(&frame(8, b""), &meter, &mut BytesMut::new());
        }
        assert_eq!(held(&meter), 0);
    }

    #[test]
    fn pauses_reading_at_limit_until_memory_is_released() {
        let message_bytes = 500 + PER_MESSAGE_BYTES;
        let meter = MemoryMeter::new(LARGEST, 3 * message_bytes);
        let mut frames = FrameScanner::default();
        frames.pass(&message(500, 300), &meter, &mut BytesMut::new());
        frames.pass(&message(500, 300), &meter, &mut BytesMut::new());
        frames.pass(&message(499, 300), &meter, &mut BytesMut::new());
        assert!(has_capacity(&meter));
        // The next content header alone takes the total past the limit.
        frames.pass(&content_header(1), &meter, &mut BytesMut::new());
        assert!(!has_capacity(&meter));
        meter.release(500);
        assert!(has_capacity(&meter));
    }

    #[test]
    fn a_shortened_message_keeps_its_overhead_until_it_is_released() {
        let meter = MemoryMeter::new(LARGEST, 0);
        let mut frames = FrameScanner::default();
        frames.pass(&message(500, 300).repeat(2), &meter, &mut BytesMut::new());
        meter.shrink(100);
        assert_eq!(held(&meter), 900 + 2 * PER_MESSAGE_BYTES);
        meter.release(400);
        assert_eq!(held(&meter), 500 + PER_MESSAGE_BYTES);
    }

    #[test]
    fn always_reads_single_largest_message() {
        let meter = MemoryMeter::new(LARGEST, 0);
        let mut frames = FrameScanner::default();
        frames.pass(&message(2 * LARGEST, 300), &meter, &mut BytesMut::new());
        assert!(has_capacity(&meter));
    }

    #[tokio::test]
    async fn release_wakes_blocked_reader() {
        let meter = MemoryMeter::new(LARGEST, 0);
        let mut frames = FrameScanner::default();
        frames.pass(&[message(LARGEST, 300), message(LARGEST, 300)].concat(), &meter, &mut BytesMut::new());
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
            let meter = MemoryMeter::new(LARGEST, 0);
            let mut frames = FrameScanner::default();
            let bytes: Vec<u8> = bodies.iter().flat_map(|(body, frame_max)| message(*body, *frame_max)).collect();
            let mut rest = bytes.as_slice();
            for cut in cuts.iter().cycle() {
                let (part, after) = rest.split_at((*cut).min(rest.len()));
                frames.pass(part, &meter, &mut BytesMut::new());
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
