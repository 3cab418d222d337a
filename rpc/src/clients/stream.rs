//! Requests over HTTP/2, where many share a socket: each is counted by itself, since nobody can tell from the socket's bytes whose
//! they are.
//!
//! ```text
//!  Streams: a task for each request ─> service ─> Download: pieces of the answer, each when the one before is written
//!     └ ends the task, which resets the stream, if nobody takes a piece
//! ```
use super::{Client, Connection, Exchange};
use hyper::{
    body::{Body, Bytes, Frame, Incoming, SizeHint},
    rt::Executor,
};
use jsonrpsee::core::BoxError;
use parking_lot::Mutex;
use std::{
    cell::OnceCell,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::{Duration, Instant},
};
use tokio::{sync::oneshot, task_local, time::sleep};

/// How often those are looked for that are idle, or do not take their answers.
pub(super) const SWEEP_PERIOD: Duration = Duration::from_millis(250);

/// Bytes of an answer that are on their way at a time: one frame.
const PIECE_BYTES: usize = 16 * 1024;

task_local! {
    /// The answer of the request that a task is for, from when it is there.
    static DELIVERY: OnceCell<Arc<Delivery>>;
}

/// Runs requests, each in a task that ends early if nobody takes its answer. The others of the connection go on.
#[derive(Clone)]
pub(super) struct Streams(pub(super) Client);

impl<F: Future<Output = ()> + Send + 'static> Executor<F> for Streams {
    fn execute(&self, stream: F) {
        tokio::spawn(self.0.step_by_step(DELIVERY.scope(OnceCell::new(), async move {
            tokio::select! {
                // First what was taken while this task waited.
                biased;
                () = stream => {}
                () = stuck() => tracing::debug!("an answer over HTTP/2 was not taken"),
            }
        })));
    }
}

/// Ends when nobody takes the answer of this task.
async fn stuck() {
    while !DELIVERY.with(|delivery| delivery.get().is_some_and(|delivery| delivery.is_stuck())) {
        sleep(SWEEP_PERIOD).await;
    }
}

/// The body of a request.
pub(super) struct Upload {
    pub(super) body: Incoming,
    pub(super) exchange: Arc<Exchange>,
}

impl Body for Upload {
    type Data = Bytes;
    type Error = BoxError;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, BoxError>>> {
        let Some(frame) = ready!(Pin::new(&mut self.body).poll_frame(context)?) else { return Poll::Ready(None) };
        self.exchange.received(frame.data_ref().map_or(0, Bytes::len))?;
        Poll::Ready(Some(Ok(frame)))
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }
}

/// An answer on its way: from when it is there until its last byte is written.
pub(super) struct Delivery {
    connection: Arc<Connection>,
    exchange: Arc<Exchange>,
    /// When the last piece was given to the connection.
    given: Mutex<Instant>,
}

impl Delivery {
    pub(super) fn begin(connection: Arc<Connection>, exchange: Arc<Exchange>) -> Arc<Self> {
        connection.begin_delivery();
        let delivery = Arc::new(Self { connection, exchange, given: Mutex::new(Instant::now()) });
        // Outside of a task for a request (in tests) nobody looks.
        let _ = DELIVERY.try_with(|own| own.set(delivery.clone()));
        delivery
    }

    /// Whether a piece waits for too long. Answers on one connection are written in turn: each has its time.
    fn is_stuck(&self) -> bool {
        let time_max = self.exchange.stall_time_max().saturating_mul(self.connection.deliveries());
        self.given.lock().elapsed() >= time_max
    }
}

impl Drop for Delivery {
    fn drop(&mut self) {
        self.connection.end_delivery();
    }
}

/// The body of an answer. Over HTTP/2 it goes in pieces; all of it must be in memory.
pub(super) struct Download<B> {
    body: B,
    /// `None` with HTTP/1, where the socket counts.
    delivery: Option<Arc<Delivery>>,
    /// What the body gave and the connection did not get yet.
    rest: Bytes,
    /// Length of the piece that the connection has, and the end of its being written.
    piece: Option<(usize, oneshot::Receiver<()>)>,
}

impl<B> Download<B> {
    pub(super) fn new(body: B, delivery: Option<Arc<Delivery>>) -> Self {
        Self { body, delivery, rest: Bytes::new(), piece: None }
    }
}

/// Bytes that the connection has, until it has written them. They are a copy, so that a full socket does not keep the whole answer in
/// memory when its stream is reset.
struct Piece {
    bytes: Vec<u8>,
    _written: oneshot::Sender<()>,
}

impl AsRef<[u8]> for Piece {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl<B: Body<Data = Bytes> + Unpin> Body for Download<B> {
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, B::Error>>> {
        let Self { body, delivery, rest, piece } = &mut *self;
        let Some(delivery) = delivery else { return Pin::new(body).poll_frame(context) };
        if let Some((bytes, written)) = piece {
            // Nothing is sent: the other end is dropped with the piece.
            let _ = ready!(Pin::new(written).poll(context));
            delivery.exchange.settle(*bytes);
            *piece = None;
        }
        while rest.is_empty() {
            let Some(frame) = ready!(Pin::new(&mut *body).poll_frame(context)?) else { return Poll::Ready(None) };
            // An answer has no trailers.
            *rest = frame.into_data().unwrap_or_default();
        }
        let bytes = rest.split_to(rest.len().min(PIECE_BYTES)).to_vec();
        let (sender, written) = oneshot::channel();
        *piece = Some((bytes.len(), written));
        *delivery.given.lock() = Instant::now();
        Poll::Ready(Some(Ok(Frame::data(Bytes::from_owner(Piece { bytes, _written: sender })))))
    }

    /// For the head of the answer: right until the first piece is taken.
    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }

    fn is_end_stream(&self) -> bool {
        self.piece.is_none() && self.rest.is_empty() && self.body.is_end_stream()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{RpcLimits, clients::Clients};
    use futures_util::FutureExt;
    use http_body_util::{BodyExt, Full};

    #[test]
    fn a_piece_goes_when_the_one_before_is_written() {
        let connection = Clients::new(&RpcLimits::default()).admit([127, 0, 0, 1].into()).unwrap();
        let exchange = connection.begin_request(true);
        let body = Full::new(Bytes::from(vec![7; PIECE_BYTES + 1]));
        let mut answer = Download::new(body, Some(Delivery::begin(connection.clone(), exchange)));
        let mut next =
            || answer.frame().now_or_never().map(|frame| frame.map(|frame| frame.unwrap().into_data().unwrap()));
        for length in [PIECE_BYTES, 1] {
            let piece = next().unwrap().unwrap();
            assert_eq!(piece.len(), length);
            assert_eq!(next(), None, "while {length} are written");
        }
        assert_eq!((next(), connection.deliveries()), (Some(None), 1));
        drop(answer);
        assert_eq!(connection.deliveries(), 0);
    }
}
