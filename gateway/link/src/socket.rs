//! Carries a [`Channel`] over a WebSocket.
//!
//! A message is JSON, cut into parts, so that a slow link shows progress during a large one. Each part is one binary
//! WebSocket message: a byte of flags, then the data. The compressed parts of one direction form a single DEFLATE stream
//! (RFC 1951) that is flushed after each part, so that recurring names and values cost a few bits.
use crate::Channel;
use futures_util::{SinkExt, StreamExt};
use serde::{Serialize, de::DeserializeOwned};
use std::{io, time::Duration};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    sync::watch,
    time::timeout,
};
use tokio_tungstenite::{
    WebSocketStream,
    tungstenite::{Message, protocol::WebSocketConfig},
};
use zlib_rs::{Deflate, DeflateFlush, Inflate, InflateFlush};

/// The WebSocket subprotocol, which includes the version of the messages.
pub const PROTOCOL: &str = "pervade-gateway.1";
/// The time without a message after which either side sends a keepalive.
pub const KEEPALIVE: Duration = Duration::from_secs(25);
/// The time without data after which either side closes the link.
pub const SILENCE_MAX: Duration = Duration::from_secs(60);
/// The time for which a gateway that has another node waits for any data after a ping.
const FAILOVER_SILENCE: Duration = Duration::from_secs(8);
/// The pauses before the first keepalives that such a gateway sends after a message, which may still await its reply.
const FAILOVER_KEEPALIVES: [Duration; 2] = [Duration::from_secs(4); 2];
/// The maximum size of a part before compression.
const PART_BYTES_MAX: usize = 16 << 10;
/// The maximum size of a WebSocket message, which leaves space for a part that compression has enlarged.
const FRAME_BYTES_MAX: usize = 2 * PART_BYTES_MAX;
/// The lowest level that finds the repetitions in hexadecimal text. At level 3, a large batch takes a tenth more bytes.
const COMPRESSION_LEVEL: i32 = 4;
/// The base-2 logarithm of DEFLATE's largest window.
const WINDOW_BITS: u8 = 15;
const COMPRESSED: u8 = 1;
const LAST: u8 = 2;

/// A message of one direction.
pub trait Wire: Serialize + DeserializeOwned {
    /// The message that only shows that the sender is alive.
    const KEEPALIVE: Self;

    /// Returns whether the message must not be compressed. Otherwise a tenant who sees the lengths of packets could
    /// test guesses of another's private data.
    fn is_private(&self) -> bool;
}

/// An account of the memory that the messages of a link use.
pub trait Meter: Sync {
    /// Charges bytes of an incoming message.
    ///
    /// # Errors
    /// Returns an error to close the link.
    fn received(&self, bytes: usize) -> io::Result<()>;
    /// Releases bytes of an outgoing message.
    fn sent(&self, bytes: usize);
}

/// The meter of a gateway, which has only one link.
pub struct Unmetered;

impl Meter for Unmetered {
    fn received(&self, _: usize) -> io::Result<()> {
        Ok(())
    }

    fn sent(&self, _: usize) {}
}

/// Returns the settings of a link's WebSocket.
pub fn socket_config() -> WebSocketConfig {
    let limit = Some(FRAME_BYTES_MAX);
    WebSocketConfig::default().read_buffer_size(PART_BYTES_MAX).max_message_size(limit).max_frame_size(limit)
}

/// Exchanges messages until the other end of the channel is dropped. An incoming one has at most `bytes_max` bytes.
///
/// # Errors
/// Returns an error if the connection ends, stays silent or carries invalid data.
pub async fn pump<Out: Wire, In: Wire>(
    socket: WebSocketStream<impl AsyncRead + AsyncWrite + Unpin>,
    channel: Channel<In, Out>,
    bytes_max: usize,
    meter: &impl Meter,
) -> io::Result<()> {
    pump_with_failover(socket, channel, bytes_max, meter, false).await
}

/// Like [`pump`]. With `has_other_node`, a ping precedes each part, so that a silent node is given up within seconds,
/// while a long upload over a slow link keeps getting answers.
///
/// # Errors
/// Returns the same errors as [`pump`].
pub async fn pump_with_failover<Out: Wire, In: Wire>(
    socket: WebSocketStream<impl AsyncRead + AsyncWrite + Unpin>,
    Channel { sender, mut receiver }: Channel<In, Out>,
    bytes_max: usize,
    meter: &impl Meter,
    has_other_node: bool,
) -> io::Result<()> {
    let (is_pinged, mut changes) = watch::channel(false);
    let set_pinged = |value: bool| is_pinged.send_if_modified(|known| std::mem::replace(known, value) != value);
    let unanswered = async {
        while changes.wait_for(|is_pinged| *is_pinged).await.is_ok() {
            if timeout(FAILOVER_SILENCE, changes.changed()).await.is_err() {
                break;
            }
        }
    };
    let (mut sink, mut source) = socket.split();
    let write = async {
        let mut encoder = Encoder::new();
        let mut keepalives = 0;
        loop {
            let pause = FAILOVER_KEEPALIVES.get(keepalives).copied().filter(|_| has_other_node).unwrap_or(KEEPALIVE);
            let next = timeout(pause, receiver.recv()).await;
            keepalives = if next.is_ok() { 0 } else { keepalives + 1 };
            let Some(message) = next.unwrap_or(Some(Out::KEEPALIVE)) else { break };
            let json = serde_json::to_vec(&message)?;
            let flags = if message.is_private() { 0 } else { COMPRESSED };
            drop(message);
            let mut parts = json.chunks(PART_BYTES_MAX).peekable();
            while let Some(part) = parts.next() {
                let frame = encoder.frame(part, if parts.peek().is_none() { flags | LAST } else { flags })?;
                if has_other_node {
                    set_pinged(true);
                    sink.feed(Message::Ping(Default::default())).await.map_err(io::Error::other)?;
                }
                sink.send(Message::binary(frame)).await.map_err(io::Error::other)?;
                meter.sent(part.len());
            }
        }
        Ok(())
    };
    let read = async {
        let mut decoder = Decoder::new(bytes_max);
        loop {
            let next = timeout(SILENCE_MAX, source.next()).await;
            let next = next.map_err(|_| io::Error::other(format!("no data for {} seconds", SILENCE_MAX.as_secs())))?;
            set_pinged(false);
            let frame = match next.transpose().map_err(io::Error::other)? {
                Some(Message::Binary(frame)) => frame,
                Some(Message::Ping(_) | Message::Pong(_)) => continue,
                _ => return Err(io::Error::other("the connection was closed")),
            };
            if let Some(json) = decoder.push(&frame, meter)? {
                // If the other end is gone, `write` still sends its last messages.
                let message = serde_json::from_slice(&json)?;
                let _ = sender.send(message).await;
            }
            // A small read can hold many parts that are expensive to decode.
            tokio::task::coop::consume_budget().await;
        }
    };
    tokio::select! {
        ended = write => ended,
        ended = read => ended,
        () = unanswered => Err(io::Error::other("the node does not answer a ping")),
    }
}

struct Encoder {
    stream: Deflate,
    /// The space for one compressed part.
    buffer: Vec<u8>,
}

impl Encoder {
    fn new() -> Self {
        Self { stream: Deflate::new(COMPRESSION_LEVEL, false, WINDOW_BITS), buffer: vec![0; FRAME_BYTES_MAX] }
    }

    fn frame(&mut self, part: &[u8], flags: u8) -> io::Result<Vec<u8>> {
        let data = if flags & COMPRESSED == 0 { part } else { self.deflate(part)? };
        Ok([[flags].as_slice(), data].concat())
    }

    fn deflate(&mut self, part: &[u8]) -> io::Result<&[u8]> {
        let start = self.stream.total_out();
        self.stream
            .compress(part, &mut self.buffer, DeflateFlush::SyncFlush)
            .map_err(|error| io::Error::other(error.as_str()))?;
        Ok(self.buffer.get(..(self.stream.total_out() - start) as usize).unwrap_or_default())
    }
}

struct Decoder {
    stream: Inflate,
    /// The space for one decompressed part, and for one more byte, which shows that the part is too large.
    buffer: Vec<u8>,
    message: Vec<u8>,
    bytes_max: usize,
}

impl Decoder {
    fn new(bytes_max: usize) -> Self {
        let stream = Inflate::new(false, WINDOW_BITS);
        Self { stream, buffer: vec![0; PART_BYTES_MAX + 1], message: Vec::new(), bytes_max }
    }

    /// Adds a frame, and returns the message that it completes.
    fn push(&mut self, frame: &[u8], meter: &impl Meter) -> io::Result<Option<Vec<u8>>> {
        let (flags, mut part) = frame.split_first().ok_or_else(|| io::Error::other("a frame is empty"))?;
        if flags & COMPRESSED != 0 {
            let start = self.stream.total_out();
            self.stream
                .decompress(part, &mut self.buffer, InflateFlush::SyncFlush)
                .map_err(|error| io::Error::other(format!("a part cannot be decompressed: {}", error.as_str())))?;
            part = self.buffer.get(..(self.stream.total_out() - start) as usize).unwrap_or_default();
        }

        if part.len() > PART_BYTES_MAX || self.message.len() + part.len() > self.bytes_max {
            return Err(io::Error::other(format!(
                "a part is too large, or a message exceeds {} bytes",
                self.bytes_max
            )));
        }
        meter.received(part.len())?;
        self.message.extend_from_slice(part);
        Ok((flags & LAST != 0).then(|| std::mem::take(&mut self.message)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Call, ToNode, channel};
    use alloy_primitives::keccak256;
    use flate2::{Compression, write};
    use serde_json::value::to_raw_value;
    use std::io::Write;
    use tokio_tungstenite::tungstenite::protocol::Role;

    #[test]
    fn parts_of_any_size_survive_many_windows() {
        let mut encoder = Encoder::new();
        let mut decoder = Decoder::new(PART_BYTES_MAX);
        for round in 0..300_usize {
            let words = (0..).flat_map(|word: usize| keccak256((round * (word % (round + 1))).to_be_bytes()).0);
            let part: Vec<u8> = words.take(PART_BYTES_MAX - round * round * 31 % PART_BYTES_MAX).collect();
            let frame = encoder.frame(&part, if round % 7 == 6 { LAST } else { LAST | COMPRESSED }).unwrap();
            assert!(decoder.push(&frame, &Unmetered).unwrap() == Some(part), "round {round}");
        }
    }

    /// Release 0.4.0 uses `flate2` with its default backend, at level 3.
    #[test]
    fn exchanges_parts_with_another_implementation_of_deflate() {
        let mut encoder = Encoder::new();
        let mut decoder = Decoder::new(PART_BYTES_MAX);
        let mut other_encoder = write::DeflateEncoder::new(Vec::new(), Compression::new(3));
        let mut other_decoder = write::DeflateDecoder::new(Vec::new());
        for round in 0..40_usize {
            // Words recur within a part, and across parts.
            let words = (0..).map(|word: usize| keccak256((word * (round % 3) % 300).to_be_bytes()));
            let text = words.flat_map(|word| word.to_string().into_bytes());
            let part: Vec<u8> = text.take(PART_BYTES_MAX - round * round * 31 % PART_BYTES_MAX).collect();

            other_decoder.write_all(&encoder.frame(&part, COMPRESSED).unwrap()[1..]).unwrap();
            other_decoder.flush().unwrap();
            assert!(std::mem::take(other_decoder.get_mut()) == part, "round {round}");

            other_encoder.get_mut().push(LAST | COMPRESSED);
            other_encoder.write_all(&part).unwrap();
            other_encoder.flush().unwrap();
            let frame = std::mem::take(other_encoder.get_mut());
            assert!(decoder.push(&frame, &Unmetered).unwrap() == Some(part), "round {round}");
        }
    }

    #[test]
    fn limits_the_size_of_parts_and_messages() {
        for (bytes, bytes_max, fits) in
            [(PART_BYTES_MAX + 1, usize::MAX, false), (1 << 20, usize::MAX, false), (50, 100, true), (50, 99, false)]
        {
            let mut encoder = Encoder::new();
            let mut decoder = Decoder::new(bytes_max);
            let mut push = || decoder.push(&encoder.frame(&vec![0; bytes], COMPRESSED).unwrap(), &Unmetered).is_ok();
            assert_eq!(push() && push(), fits, "{bytes} {bytes_max}");
        }
    }

    #[tokio::test]
    async fn slow_only_a_gateway_with_another_node_gives_up_a_silent_one_early() {
        let outlasts_the_limit = async |has_other_node: bool, is_answering: bool| {
            let (near, far) = tokio::io::duplex(1_024);
            let (gateway, node) = channel(1);
            let near = WebSocketStream::from_raw_socket(near, Role::Client, None).await;
            let mut far = WebSocketStream::from_raw_socket(far, Role::Server, None).await;
            gateway.sender.send(ToNode::KEEPALIVE).await.unwrap();
            tokio::select! {
                biased;
                () = async { while far.next().await.is_some() {} }, if is_answering => false,
                _ = pump_with_failover(near, node, 0, &Unmetered, has_other_node) => false,
                () = tokio::time::sleep(FAILOVER_SILENCE + Duration::from_secs(2)) => true,
            }
        };
        let outcomes = tokio::join!(
            outlasts_the_limit(true, false),
            outlasts_the_limit(true, true),
            outlasts_the_limit(false, false)
        );
        assert_eq!(outcomes, (false, true, true));
    }

    #[tokio::test]
    async fn compresses_repetitions_unless_they_are_private() {
        let (near, far) = tokio::io::duplex(1_024);
        let (gateway, node) = channel(1);
        let near = WebSocketStream::from_raw_socket(near, Role::Client, None).await;
        let mut far = WebSocketStream::from_raw_socket(far, Role::Server, None).await;
        tokio::spawn(pump(near, node, 0, &Unmetered));
        let mut send = async |method: &str| {
            let call = Call { id: 1, method: method.to_owned(), params: to_raw_value(&[7]).unwrap(), nonce: None };
            gateway.sender.send(ToNode::Call(call)).await.unwrap();
            far.next().await.unwrap().unwrap().into_data()
        };
        let golden = [&[2][..], br#"{"call":{"id":1,"method":"pervade_submitPrivateBatch","params":[7]}}"#].concat();
        assert_eq!(send("pervade_submitPrivateBatch").await, golden);
        let first = send("eth_call").await;
        let repeated = send("eth_call").await;
        assert_eq!(first[0], 3);
        assert!(repeated.len() < first.len() / 2, "{} and {} bytes", first.len(), repeated.len());
    }
}
