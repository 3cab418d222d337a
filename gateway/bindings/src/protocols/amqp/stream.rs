//! The transport for `lapin`: a policy-approved stream with memory accounting that is aborted when its owner is
//! dropped.
use super::meter::{FrameScanner, MemoryMeter};
use crate::transport::Transport;
use async_rs::{
    Tokio,
    traits::{Executor, Reactor, RuntimeKit},
    util::Task,
};
use bytes::BytesMut;
use futures_io::{AsyncRead, AsyncWrite};
use futures_util::Stream;
use std::{
    fmt, future,
    future::Future,
    io,
    net::SocketAddr,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::{Duration, Instant},
};
use tokio::{
    io::{AsyncRead as TokioRead, AsyncWrite as TokioWrite, ReadBuf},
    sync::oneshot,
};

/// A stream that charges incoming AMQP content to a [`MemoryMeter`] and stops reading when the meter is full.
pub(super) struct MeteredStream {
    transport: Box<dyn Transport>,
    meter: Arc<MemoryMeter>,
    frames: FrameScanner,
    /// The scanned bytes of the last read that `lapin` has not taken yet.
    output: BytesMut,
    /// Completes when the guard is dropped, and is `None` from then on.
    guard: Option<oneshot::Receiver<()>>,
}

impl MeteredStream {
    /// Creates a stream, and a guard that aborts it when dropped.
    pub(super) fn new(transport: Box<dyn Transport>, meter: Arc<MemoryMeter>) -> (Self, oneshot::Sender<()>) {
        let (sender, guard) = oneshot::channel();
        let frames = FrameScanner::default();
        let output = BytesMut::new();
        (Self { transport, meter, frames, output, guard: Some(guard) }, sender)
    }

    /// Returns an error once the guard has been dropped.
    fn poll_guard(&mut self, context: &mut Context<'_>) -> io::Result<()> {
        if let Some(guard) = &mut self.guard
            && Pin::new(guard).poll(context).is_pending()
        {
            return Ok(());
        }
        self.guard = None;
        Err(io::ErrorKind::ConnectionAborted.into())
    }
}

impl AsyncRead for MeteredStream {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        self.poll_guard(context)?;
        let Self { transport, meter, frames, output, .. } = &mut *self;
        let mut buffer = ReadBuf::new(buffer);
        if output.is_empty() {
            ready!(meter.poll_capacity(context));
            ready!(Pin::new(transport).poll_read(context, &mut buffer))?;
            frames.pass(buffer.filled(), meter, output);
            if output.is_empty() && !buffer.filled().is_empty() {
                // A length of 0 would mean that the stream has ended.
                context.waker().wake_by_ref();
                return Poll::Pending;
            }
            buffer.clear();
        }
        let length = output.len().min(buffer.remaining());
        buffer.put_slice(&output.split_to(length));
        Poll::Ready(Ok(length))
    }
}

impl AsyncWrite for MeteredStream {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_guard(context)?;
        Pin::new(&mut self.transport).poll_write(context, buffer)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.transport).poll_flush(context)
    }

    fn poll_close(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.transport).poll_shutdown(context)
    }
}

/// A Tokio runtime adapter that cannot open sockets, so that `lapin` can only use the stream that it is given.
#[derive(Clone)]
pub(super) struct SocketlessRuntime(Tokio);

impl SocketlessRuntime {
    /// Wraps the current Tokio runtime.
    pub(super) fn current() -> Self {
        Self(Tokio::current())
    }

    fn deny<T>() -> io::Result<T> {
        Err(io::Error::new(io::ErrorKind::PermissionDenied, "sockets must be opened through the gateway policy"))
    }
}

impl fmt::Debug for SocketlessRuntime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SocketlessRuntime")
    }
}

impl RuntimeKit for SocketlessRuntime {}

impl Executor for SocketlessRuntime {
    type Task<T: Send + 'static> = <Tokio as Executor>::Task<T>;

    fn block_on<T, F: Future<Output = T>>(&self, future: F) -> T {
        self.0.block_on(future)
    }

    fn spawn<T: Send + 'static, F: Future<Output = T> + Send + 'static>(&self, future: F) -> Task<Self::Task<T>> {
        self.0.spawn(future)
    }

    fn spawn_blocking<T: Send + 'static, F: FnOnce() -> T + Send + 'static>(&self, work: F) -> Task<Self::Task<T>> {
        self.0.spawn_blocking(work)
    }
}

impl Reactor for SocketlessRuntime {
    type TcpStream = MeteredStream;
    type Sleep = <Tokio as Reactor>::Sleep;

    fn register<H: io::Read + io::Write + Send + 'static>(
        &self,
        _socket: H,
    ) -> io::Result<impl AsyncRead + AsyncWrite + Send + Unpin + 'static> {
        Self::deny::<MeteredStream>()
    }

    fn sleep(&self, delay: Duration) -> Self::Sleep {
        self.0.sleep(delay)
    }

    fn interval(&self, delay: Duration) -> impl Stream<Item = Instant> + Send + 'static {
        self.0.interval(delay)
    }

    fn tcp_connect_addr(
        &self,
        _address: SocketAddr,
    ) -> impl Future<Output = io::Result<Self::TcpStream>> + Send + 'static {
        future::ready(Self::deny())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::future::poll_fn;
    use tokio::io::AsyncWriteExt;

    async fn read(stream: &mut MeteredStream) -> io::Result<usize> {
        let mut buffer = [0; 64];
        poll_fn(|context| Pin::new(&mut *stream).poll_read(context, &mut buffer)).await
    }

    #[tokio::test]
    async fn stops_reading_while_meter_is_full() {
        let (near, mut far) = tokio::io::duplex(8 * 1024);
        let meter = MemoryMeter::new(1, 0);
        let (mut stream, _guard) = MeteredStream::new(Box::new(near), meter.clone());
        // Send two messages with a one-byte body each.
        for _ in 0..2 {
            far.write_all(&[2, 0, 1, 0, 0, 0, 12, 0, 60, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0xce]).await.unwrap();
            far.write_all(&[3, 0, 1, 0, 0, 0, 1, 7, 0xce]).await.unwrap();
        }
        assert_eq!(read(&mut stream).await.unwrap(), 58);
        far.write_all(&[8, 0, 0, 0, 0, 0, 0, 0xce]).await.unwrap();
        assert!(futures_util::poll!(Box::pin(read(&mut stream))).is_pending());
        meter.release(1);
        assert_eq!(read(&mut stream).await.unwrap(), 8);
    }

    #[tokio::test]
    async fn dropping_guard_aborts_stream() {
        let (near, _far) = tokio::io::duplex(64);
        let (mut stream, guard) = MeteredStream::new(Box::new(near), MemoryMeter::new(10, 10));
        let abort = async {
            tokio::task::yield_now().await;
            drop(guard);
        };
        let (read, ()) = tokio::join!(read(&mut stream), abort);
        assert_eq!(read.unwrap_err().kind(), io::ErrorKind::ConnectionAborted);
    }
}
