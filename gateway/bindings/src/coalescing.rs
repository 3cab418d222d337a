//! A TCP connection that is read on a timer while it is busy.
//!
//! A broker writes each message on its own, and waking up for one costs more than handling it. The kernel reports every
//! segment to a registered socket, whether or not a task waits for it. A busy socket therefore leaves the reactor until a
//! read finds nothing, as a network driver turns off its interrupts.
use std::{
    io::{self, Read, Write},
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
    time::{Instant, Sleep, sleep_until},
};

/// The number of reads within [`BUSY_TIME`] at which a connection is busy. A write restarts the count, so that a broker
/// with a smaller window is never delayed while it waits for acknowledgments.
const BUSY_READS: u32 = 32;
const BUSY_TIME: Duration = Duration::from_millis(16);
/// The pause after a read that has emptied a busy socket.
const PAUSE: Duration = Duration::from_millis(4);
/// The length to which a write cuts that pause, because the broker may have been waiting for acknowledgments.
const PAUSE_WITH_WRITE: Duration = Duration::from_millis(1);

enum Socket {
    Registered(TcpStream),
    /// The socket is still nonblocking.
    Polled(std::net::TcpStream),
    /// A change between the other two has failed.
    Closed,
}

/// The recent reads of a registered socket.
struct Activity {
    reads: u32,
    since: Instant,
}

impl Activity {
    /// Counts a read. Returns whether the connection has become busy.
    fn on_read(&mut self, now: Instant) -> bool {
        if self.reads == 0 || now.duration_since(self.since) > BUSY_TIME {
            *self = Self { reads: 0, since: now };
        }
        self.reads = (self.reads + 1) % BUSY_READS;
        self.reads == 0
    }
}

/// The wait before the next read of a polled socket.
struct Pause {
    since: Instant,
    timer: Pin<Box<Sleep>>,
}

impl Pause {
    fn start() -> Self {
        let since = Instant::now();
        Self { since, timer: Box::pin(sleep_until(since + PAUSE)) }
    }

    fn on_write(&mut self) {
        self.timer.as_mut().reset(self.since + PAUSE_WITH_WRITE);
    }
}

/// The connection. One task must do both its reads and its writes.
pub(crate) struct CoalescingStream {
    socket: Socket,
    activity: Activity,
    /// The pause before the next read of a polled socket, unless the last read has filled its buffer.
    pause: Option<Pause>,
}

impl CoalescingStream {
    pub(crate) fn new(stream: TcpStream) -> Self {
        Self { socket: Socket::Registered(stream), activity: Activity { reads: 0, since: Instant::now() }, pause: None }
    }

    fn start_polling(&mut self) -> io::Result<()> {
        self.socket = match std::mem::replace(&mut self.socket, Socket::Closed) {
            Socket::Registered(stream) => Socket::Polled(stream.into_std()?),
            other => other,
        };
        self.pause = Some(Pause::start());
        Ok(())
    }

    /// Returns the socket, which is registered again if it was polled.
    fn registered(&mut self) -> io::Result<Pin<&mut TcpStream>> {
        self.pause = None;
        self.socket = match std::mem::replace(&mut self.socket, Socket::Closed) {
            Socket::Polled(stream) => Socket::Registered(TcpStream::from_std(stream)?),
            other => other,
        };
        match &mut self.socket {
            Socket::Registered(stream) => Ok(Pin::new(stream)),
            Socket::Polled(_) | Socket::Closed => Err(io::ErrorKind::NotConnected.into()),
        }
    }
}

impl AsyncRead for CoalescingStream {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if let Socket::Polled(stream) = &mut this.socket {
            if let Some(pause) = &mut this.pause {
                ready!(pause.timer.as_mut().poll(context));
            }
            // A socket that is never empty must not keep the thread from its other tasks.
            let budget = ready!(tokio::task::coop::poll_proceed(context));
            match stream.read(buffer.initialize_unfilled()) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                read => {
                    budget.made_progress();
                    buffer.advance(read?);
                    this.pause = (buffer.remaining() > 0).then(Pause::start);
                    return Poll::Ready(Ok(()));
                }
            }
        }

        ready!(this.registered()?.poll_read(context, buffer))?;
        // A read that fills its buffer shows a backlog, which costs no wake-ups.
        if buffer.remaining() > 0 && this.activity.on_read(Instant::now()) {
            // The bytes have been read, so the next call reports a failure.
            let _ = this.start_polling();
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for CoalescingStream {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.activity.reads = 0;
        if let Some(pause) = &mut self.pause {
            pause.on_write();
        }
        if let Socket::Polled(stream) = &mut self.socket {
            match stream.write(bytes) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                written => return Poll::Ready(written),
            }
        }
        self.registered()?.poll_write(context, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.registered()?.poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::TcpListener,
    };

    async fn polled() -> (CoalescingStream, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut near = CoalescingStream::new(TcpStream::connect(listener.local_addr().unwrap()).await.unwrap());
        near.start_polling().unwrap();
        (near, listener.accept().await.unwrap().0)
    }

    #[test]
    fn is_busy_only_after_enough_reads_in_a_short_time() {
        for (last_after, is_busy) in [(BUSY_TIME, true), (BUSY_TIME + Duration::from_nanos(1), false)] {
            let start = Instant::now();
            let mut activity = Activity { reads: 0, since: start };
            assert!(!(1..BUSY_READS).any(|_| activity.on_read(start)));
            assert_eq!(activity.on_read(start + last_after), is_busy);
        }
    }

    #[tokio::test]
    async fn write_shortens_the_pause() {
        let (mut near, _far) = polled().await;
        let length = |near: &CoalescingStream| near.pause.as_ref().map(|pause| pause.timer.deadline() - pause.since);
        assert_eq!(length(&near), Some(PAUSE));
        for _ in 0..2 {
            near.write_u8(7).await.unwrap();
            assert_eq!(length(&near), Some(PAUSE_WITH_WRITE));
        }
    }

    #[tokio::test]
    async fn silent_socket_returns_to_the_reactor() {
        let (mut near, mut far) = polled().await;
        near.pause.as_mut().unwrap().timer.as_mut().await;
        assert!(near.read_u8().now_or_never().is_none() && matches!(near.socket, Socket::Registered(_)));
        far.write_u8(7).await.unwrap();
        assert_eq!(near.read_u8().await.unwrap(), 7);
    }

    #[tokio::test]
    async fn polled_socket_carries_more_than_its_buffers_hold_in_both_directions() {
        let sent = Vec::from_iter((0..4_000_000_u32).flat_map(u32::to_be_bytes));
        let (mut near, mut far) = polled().await;
        let echo = async {
            let mut received = vec![0; sent.len()];
            far.read_exact(&mut received).await.unwrap();
            far.write_all(&received).await.unwrap();
            far.shutdown().await.unwrap();
        };
        let exchange = async {
            near.write_all(&sent).await.unwrap();
            let mut received = Vec::new();
            let mut buffer = vec![0; 1 << 16];
            loop {
                near.start_polling().unwrap();
                match near.read(&mut buffer).await.unwrap() {
                    0 => return received,
                    bytes => received.extend_from_slice(&buffer[..bytes]),
                }
            }
        };
        assert!(tokio::join!(echo, exchange).1 == sent);
    }
}
