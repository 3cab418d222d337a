//! Accounts for HTTP/2 requests. Many streams share a socket, so each is tracked separately instead of by the socket's
//! byte counts.
//!
//! ```text
//!  StreamExecutor: one task per request ─> service ─> ResponseBody: sends a chunk after the previous one is written
//!     └ ends the task, which resets the stream, if the client stops reading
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

/// The interval between checks for connections that are idle or are not reading their responses.
pub(super) const SWEEP_PERIOD: Duration = Duration::from_millis(250);

/// The number of response bytes that are in flight at a time, which is one HTTP/2 frame.
const CHUNK_BYTES: usize = 16 * 1024;

task_local! {
    /// The response of the current task's request, once it exists.
    static DELIVERY: OnceCell<Arc<Delivery>>;
}

/// An executor that runs each request in a task, and ends that task if the client does not read the response. Other
/// streams are not affected.
#[derive(Clone)]
pub(super) struct StreamExecutor(pub(super) Client);

impl<F: Future<Output = ()> + Send + 'static> Executor<F> for StreamExecutor {
    fn execute(&self, stream: F) {
        tokio::spawn(self.0.schedule(DELIVERY.scope(OnceCell::new(), async move {
            tokio::select! {
                // Poll the stream first, because the client may have read data while this task was waiting.
                biased;
                () = stream => {}
                () = stuck() => tracing::debug!("resetting HTTP/2 stream with an unread response"),
            }
        })));
    }
}

/// Completes when the client has stopped reading this task's response.
async fn stuck() {
    while !DELIVERY.with(|delivery| delivery.get().is_some_and(|delivery| delivery.is_stuck())) {
        sleep(SWEEP_PERIOD).await;
    }
}

/// A request body that charges its bytes to an exchange.
pub(super) struct RequestBody {
    pub(super) body: Incoming,
    pub(super) exchange: Arc<Exchange>,
}

impl Body for RequestBody {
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

/// A response that is being sent, until its last byte is written.
pub(super) struct Delivery {
    connection: Arc<Connection>,
    exchange: Arc<Exchange>,
    /// The time at which the last chunk was handed to the connection.
    last_sent: Mutex<Instant>,
}

impl Delivery {
    pub(super) fn start(connection: Arc<Connection>, exchange: Arc<Exchange>) -> Arc<Self> {
        connection.start_delivery();
        let delivery = Arc::new(Self { connection, exchange, last_sent: Mutex::new(Instant::now()) });
        // Outside a request task, as in tests, nothing monitors the delivery.
        let _ = DELIVERY.try_with(|own| own.set(delivery.clone()));
        delivery
    }

    /// Returns whether a chunk has waited too long. Responses on one connection are interleaved, so the timeout grows
    /// with their number.
    fn is_stuck(&self) -> bool {
        let time_max = self.exchange.stall_time_max().saturating_mul(self.connection.deliveries());
        self.last_sent.lock().elapsed() >= time_max
    }
}

impl Drop for Delivery {
    fn drop(&mut self) {
        self.connection.end_delivery();
    }
}

/// A response body, which must be fully in memory. Over HTTP/2, it is sent in chunks.
pub(super) struct ResponseBody<B> {
    body: B,
    /// The delivery, or `None` with HTTP/1, where the socket counts the bytes.
    delivery: Option<Arc<Delivery>>,
    /// The bytes that were taken from the body but not yet handed to the connection.
    rest: Bytes,
    /// The length of the chunk in flight, and a receiver that completes when it has been written.
    chunk: Option<(usize, oneshot::Receiver<()>)>,
}

impl<B> ResponseBody<B> {
    pub(super) fn new(body: B, delivery: Option<Arc<Delivery>>) -> Self {
        Self { body, delivery, rest: Bytes::new(), chunk: None }
    }
}

/// A chunk that the connection holds until it is written. It is a copy, so that a blocked socket does not keep the
/// whole response in memory after its stream is reset.
struct Chunk {
    bytes: Vec<u8>,
    _written: oneshot::Sender<()>,
}

impl AsRef<[u8]> for Chunk {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl<B: Body<Data = Bytes> + Unpin> Body for ResponseBody<B> {
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, B::Error>>> {
        let Self { body, delivery, rest, chunk } = &mut *self;
        let Some(delivery) = delivery else { return Pin::new(body).poll_frame(context) };
        if let Some((bytes, written)) = chunk {
            // No value is ever sent. The sender is dropped together with the chunk.
            let _ = ready!(Pin::new(written).poll(context));
            delivery.exchange.release_response(*bytes);
            *chunk = None;
        }
        while rest.is_empty() {
            let Some(frame) = ready!(Pin::new(&mut *body).poll_frame(context)?) else { return Poll::Ready(None) };
            // Responses have no trailers.
            *rest = frame.into_data().unwrap_or_default();
        }
        let bytes = rest.split_to(rest.len().min(CHUNK_BYTES)).to_vec();
        let (sender, written) = oneshot::channel();
        *chunk = Some((bytes.len(), written));
        *delivery.last_sent.lock() = Instant::now();
        Poll::Ready(Some(Ok(Frame::data(Bytes::from_owner(Chunk { bytes, _written: sender })))))
    }

    /// Returns the size for the response headers. It is accurate only until the first chunk is taken.
    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }

    fn is_end_stream(&self) -> bool {
        self.chunk.is_none() && self.rest.is_empty() && self.body.is_end_stream()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{RpcLimits, clients::Clients};
    use futures_util::FutureExt;
    use http_body_util::{BodyExt, Full};

    #[test]
    fn sends_next_chunk_after_previous_is_written() {
        let connection = Clients::new(&RpcLimits::default()).admit([127, 0, 0, 1].into()).unwrap();
        let exchange = connection.start_request(true);
        let body = Full::new(Bytes::from(vec![7; CHUNK_BYTES + 1]));
        let mut response = ResponseBody::new(body, Some(Delivery::start(connection.clone(), exchange)));
        let mut next =
            || response.frame().now_or_never().map(|frame| frame.map(|frame| frame.unwrap().into_data().unwrap()));
        for length in [CHUNK_BYTES, 1] {
            let chunk = next().unwrap().unwrap();
            assert_eq!(chunk.len(), length);
            assert_eq!(next(), None, "the chunk of {length} bytes is still being written");
        }
        assert_eq!((next(), connection.deliveries()), (Some(None), 1));
        drop(response);
        assert_eq!(connection.deliveries(), 0);
    }
}
