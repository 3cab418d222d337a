//! [`Connection`]: what is known of one socket, for those who must choose which one to close.
use super::{Budget, Client, Exchange, STALL_TIME_MAX, Share};
use futures_util::task::AtomicWaker;
use parking_lot::Mutex;
use std::{
    io,
    net::IpAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU32, AtomicUsize, Ordering},
    },
    task::{Context, Poll},
    time::Instant,
};

/// Calls under way on one connection (a WebSocket); it is not read meanwhile.
const CALLS_MAX: usize = 128;
/// Bytes of requests that are read from a connection whatever else its client holds.
const SMALL_REQUEST_BYTES: usize = 64 * 1024;
/// Requests under way on one connection of HTTP/2: enough for a page, and few enough to count with.
pub(super) const STREAMS_MAX: u32 = 32;
/// Of the small requests, the part of each of them.
const SMALL_STREAM_BYTES: usize = SMALL_REQUEST_BYTES / STREAMS_MAX as usize;
const _: () = assert!((STREAMS_MAX as usize) < CALLS_MAX, "reading never stops for calls: their windows must open");

/// One socket of a client.
#[derive(Debug)]
pub(crate) struct Connection {
    pub(super) id: u64,
    /// Where it comes from.
    pub(crate) address: IpAddr,
    /// Whom the socket is counted for.
    pub(super) client: Client,
    calls: AtomicUsize,
    /// Answers over HTTP/2 that are on their way.
    deliveries: AtomicU32,
    closed: AtomicBool,
    reader: AtomicWaker,
    writer: AtomicWaker,
    traffic: Mutex<Traffic>,
}

#[derive(Debug)]
struct Traffic {
    /// When a byte went one way or the other.
    moved: Instant,
    /// Since when the socket takes nothing though there is something to take.
    stalled: Option<Instant>,
    /// What the socket's bytes are counted in; `None` with HTTP/2, where each request has its own.
    exchange: Option<Arc<Exchange>>,
}

impl Connection {
    pub(super) fn new(id: u64, address: IpAddr, client: Client) -> Self {
        let (now, exchange) = (Instant::now(), Exchange::new(&client, SMALL_REQUEST_BYTES));
        let traffic = Traffic { moved: now, stalled: None, exchange: Some(exchange) };
        Self {
            id,
            address,
            client,
            calls: AtomicUsize::default(),
            deliveries: AtomicU32::default(),
            closed: AtomicBool::default(),
            reader: AtomicWaker::default(),
            writer: AtomicWaker::default(),
            traffic: Mutex::new(traffic),
        }
    }

    /// A new request. Without HTTP/2 what was there before it is answered.
    pub(super) fn begin_request(&self, is_stream: bool) -> Arc<Exchange> {
        let small_bytes = if is_stream { SMALL_STREAM_BYTES } else { SMALL_REQUEST_BYTES };
        let exchange = Exchange::new(&self.client, small_bytes);
        self.traffic.lock().exchange = (!is_stream).then(|| exchange.clone());
        exchange
    }

    /// One more answer over HTTP/2 is on its way.
    pub(super) fn begin_delivery(&self) {
        self.deliveries.fetch_add(1, Ordering::Relaxed);
    }

    /// One of them is written, or will not be.
    pub(super) fn end_delivery(&self) {
        self.deliveries.fetch_sub(1, Ordering::Relaxed);
    }

    /// How many there are.
    pub(super) fn deliveries(&self) -> u32 {
        self.deliveries.load(Ordering::Relaxed)
    }

    /// Since when nothing moved. `None` while a call is under way.
    pub(super) fn idle_since(&self) -> Option<Instant> {
        (self.calls.load(Ordering::Relaxed) == 0).then(|| self.traffic.lock().moved)
    }

    /// Whether the socket has taken nothing for too long though there is something to take.
    pub(super) fn is_stuck(&self) -> bool {
        let traffic = self.traffic.lock();
        let time_max = || traffic.exchange.as_ref().map_or(STALL_TIME_MAX, |exchange| exchange.stall_time_max());
        traffic.stalled.is_some_and(|since| since.elapsed() >= time_max())
    }

    /// Ends reading and writing, whoever owns the socket: a server drops it then.
    pub(super) fn close(&self) {
        self.closed.store(true, Ordering::Release);
        self.reader.wake();
        self.writer.wake();
    }

    pub(super) fn is_closed(&self) -> bool {
        self.closed.load(Ordering::Acquire)
    }

    /// Whether to read on. Who does not take his answers is not listened to, nor who has enough calls under way.
    pub(super) fn poll_read(&self, context: &Context<'_>) -> Poll<io::Result<()>> {
        self.reader.register(context.waker());
        let busy = self.calls.load(Ordering::Acquire) >= CALLS_MAX || self.traffic.lock().stalled.is_some();
        if busy && !self.is_closed() { Poll::Pending } else { Poll::Ready(self.check()) }
    }

    /// Whether to write on.
    pub(super) fn check_write(&self, context: &Context<'_>) -> io::Result<()> {
        self.writer.register(context.waker());
        self.check()
    }

    fn check(&self) -> io::Result<()> {
        if self.is_closed() { Err(io::ErrorKind::ConnectionAborted.into()) } else { Ok(()) }
    }

    /// Bytes were read.
    ///
    /// # Errors
    /// They are of a large request, and the client has its share of memory.
    pub(super) fn received(&self, bytes: usize) -> io::Result<()> {
        let mut traffic = self.traffic.lock();
        traffic.moved = Instant::now();
        traffic.exchange.as_ref().map_or(Ok(()), |exchange| exchange.received(bytes))
    }

    /// Bytes were written.
    pub(super) fn sent(&self, bytes: usize) {
        let mut traffic = self.traffic.lock();
        traffic.moved = Instant::now();
        if let Some(exchange) = &traffic.exchange {
            exchange.settle(bytes);
        }
        if traffic.stalled.take().is_some() {
            self.reader.wake();
        }
    }

    /// The other end takes nothing.
    pub(super) fn stall(&self) {
        self.traffic.lock().stalled.get_or_insert_with(Instant::now);
    }
}

/// Who makes a call: a client, over a connection.
#[derive(Debug, Clone)]
pub(crate) struct Caller {
    client: Client,
    connection: Arc<Connection>,
    exchange: Arc<Exchange>,
}

impl Caller {
    pub(crate) fn new(client: Client, connection: Arc<Connection>, exchange: Arc<Exchange>) -> Self {
        Self { client, connection, exchange }
    }

    /// Who made a request that came through a server.
    pub(crate) fn of(extensions: &hyper::http::Extensions) -> Option<Self> {
        extensions.get::<Self>().cloned()
    }

    /// What the bytes of such a request and of its answer are counted in.
    pub(crate) fn exchange(extensions: &hyper::http::Extensions) -> Option<Arc<Exchange>> {
        extensions.get::<Self>().map(|caller| caller.exchange.clone())
    }

    /// Whose budgets the call is counted in.
    pub(crate) fn client(&self) -> &Client {
        &self.client
    }

    /// Which connection it comes over.
    pub(super) fn connection(&self) -> u64 {
        self.connection.id
    }

    /// So many bytes go to the socket.
    pub(crate) fn owe(&self, bytes: usize) {
        self.exchange.owe(&self.client, bytes);
    }

    /// A call or a batch that is being answered.
    pub(crate) fn begin(&self) -> CallUnderWay {
        self.connection.calls.fetch_add(1, Ordering::AcqRel);
        let request = self.exchange.take_request();
        CallUnderWay { caller: self.clone(), _request: request, answer: self.client.hold(Budget::Answers) }
    }
}

/// See [`Caller::begin`]. Until it ends, the connection is not idle, and the request's bytes are counted.
pub(crate) struct CallUnderWay {
    caller: Caller,
    _request: Share,
    answer: Share,
}

impl CallUnderWay {
    /// So many more bytes of the answer are there. Whether the client may have more still.
    pub(crate) fn grow(&mut self, bytes: usize) -> bool {
        self.answer.grow(bytes)
    }

    /// The answer goes to the socket.
    pub(crate) fn answered(&mut self, bytes: usize) {
        self.answer.shrink(self.answer.amount());
        self.caller.owe(bytes);
    }
}

impl Drop for CallUnderWay {
    fn drop(&mut self) {
        let connection = &self.caller.connection;
        // Its answer is still to be sent: the time of being idle begins now.
        connection.traffic.lock().moved = Instant::now();
        if connection.calls.fetch_sub(1, Ordering::AcqRel) == CALLS_MAX {
            connection.reader.wake();
        }
    }
}
