//! Accepts sockets and serves HTTP on them: 1.1 with WebSockets, and 2, which a client begins with or TLS agrees on.
use super::{
    Clients, Connection,
    connection::STREAMS_MAX,
    socket::Socket,
    stream::{Delivery, Download, SWEEP_PERIOD, Streams, Upload},
};
use hyper::{
    Request, Response, Version,
    body::{Body, Bytes, Incoming},
    service::service_fn,
};
use hyper_util::{
    rt::{TokioIo, TokioTimer},
    server::conn::auto,
};
use jsonrpsee::{
    core::BoxError,
    server::{HttpBody, StopHandle, stop_channel},
};
use metrics::counter;
use rustix::process::{Resource, getrlimit};
use socket2::SockRef;
use std::{io, os::fd::AsRawFd, pin::pin, sync::Arc, time::Duration};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpListener, TcpStream},
    time::{MissedTickBehavior, interval, sleep, timeout},
};
use tokio_rustls::{TlsAcceptor, rustls::ServerConfig};
use tower::{Service, ServiceExt};

/// Files at the end of the process's limit that no client gets: with them the database opens its next log.
const FILES_RESERVED: u64 = 64;
/// Pause after a socket that could not be accepted.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// Time for the head of a request, and for both sides to agree on a cipher.
const HEAD_TIME_MAX: Duration = Duration::from_secs(30);
/// Bytes of a request's head, and of what waits in between while a body comes or an answer goes.
const BUFFER_BYTES_MAX: usize = 64 * 1024;
/// Bytes of the head of a request over HTTP/2, of which a connection has several.
const STREAM_HEAD_BYTES_MAX: u32 = 8 * 1024;
/// jsonrpsee makes room for so much of a body as soon as the head names its length.
const BODY_BYTES_AHEAD: u64 = 16 * 1024;
/// When the server stops, a connection ends after this time without a byte or a call.
const GOODBYE_TIME_MAX: Duration = Duration::from_secs(1);

/// Bytes of an answer that the system keeps before they are on their way: by itself it takes megabytes for who does not read.
const UNSENT_BYTES_MAX: u32 = 128 * 1024;

/// How the next socket is enciphered, if at all: a certificate can be renewed while the server runs.
pub(crate) type Encryption = Box<dyn Fn() -> Option<Arc<ServerConfig>> + Send + Sync>;

/// Serves pages until `stop`, then waits for requests under way. `service` makes one service for each socket.
pub async fn serve_pages<S, B>(
    listener: TcpListener,
    clients: Clients,
    service: impl Fn() -> S,
    stop: impl Future<Output = ()>,
) where
    S: Service<Request<HttpBody>, Response = Response<B>, Error: Into<BoxError>, Future: Send> + Clone + Send + 'static,
    B: Body<Data = Bytes, Error: Into<BoxError>> + Send + Unpin + 'static,
{
    let (stopping, server) = stop_channel();
    let stopped = async {
        stop.await;
        // An error says that it has stopped already.
        let _ = server.stop();
        server.stopped().await;
    };
    tokio::join!(serve_http(listener, clients, service, Box::new(|| None), stopping), stopped);
}

/// Serves until `stop`; who holds the other end knows when all requests are answered. Every request carries its
/// [`Connection`] and its [`Exchange`](super::Exchange) as extensions.
pub(crate) async fn serve_http<S, B>(
    listener: TcpListener,
    clients: Clients,
    service: impl Fn() -> S,
    encryption: Encryption,
    stop: StopHandle,
) where
    S: Service<Request<HttpBody>, Response = Response<B>, Error: Into<BoxError>, Future: Send> + Clone + Send + 'static,
    B: Body<Data = Bytes, Error: Into<BoxError>> + Send + Unpin + 'static,
{
    let mut stopped = pin!(stop.clone().shutdown());
    let mut sweep = interval(SWEEP_PERIOD);
    sweep.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        let accepted = tokio::select! {
            () = &mut stopped => return,
            _ = sweep.tick() => {
                clients.sweep();
                continue;
            }
            accepted = listener.accept() => accepted,
        };
        let admitted = accepted.and_then(|(stream, address)| {
            check_files(&stream)?;
            Ok((stream, clients.admit(address.ip())))
        });
        match admitted {
            Ok((stream, Some(connection))) => {
                let socket = Socket { stream, connection, clients: clients.clone() };
                let client = socket.connection.client.clone();
                tokio::spawn(client.step_by_step(serve_socket(socket, service(), encryption(), stop.clone())));
            }
            Ok((_, None)) => counter!("pervade_rpc_connections_refused_total", "reason" => "share").increment(1),
            Err(error) => {
                // Out of files, as a rule. Clients have to give theirs back before storage needs one.
                tracing::debug!(%error, "a connection was not accepted");
                counter!("pervade_rpc_connections_refused_total", "reason" => "files").increment(1);
                clients.shed();
                sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

/// The system gives the lowest number that is free: a high one says that files run short, whoever has them.
fn check_files(stream: &TcpStream) -> io::Result<()> {
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    let number = u64::try_from(stream.as_raw_fd()).unwrap_or(u64::MAX);
    if number.saturating_add(FILES_RESERVED) < limit { Ok(()) } else { Err(io::Error::other("files run short")) }
}

fn set_options(stream: &TcpStream) -> io::Result<()> {
    let socket = SockRef::from(stream);
    socket.set_tcp_nodelay(true)?;
    socket.set_tcp_notsent_lowat(UNSENT_BYTES_MAX)
}

/// Serves what comes over a socket, once it is deciphered if the server has a certificate.
async fn serve_socket<S, B>(socket: Socket, service: S, encryption: Option<Arc<ServerConfig>>, stop: StopHandle)
where
    S: Service<Request<HttpBody>, Response = Response<B>, Error: Into<BoxError>, Future: Send> + Clone + Send + 'static,
    B: Body<Data = Bytes, Error: Into<BoxError>> + Send + Unpin + 'static,
{
    let connection = socket.connection.clone();
    let ended = match encryption {
        _ if set_options(&socket.stream).is_err() => Err("the other end has gone".into()),
        None => serve_stream(socket, connection, service, stop).await,
        Some(settings) => {
            let accepted = tokio::select! {
                accepted = timeout(HEAD_TIME_MAX, TlsAcceptor::from(settings).accept(socket)) => accepted,
                () = stop.clone().shutdown() => return,
            };
            match accepted {
                Ok(Ok(stream)) => serve_stream(stream, connection, service, stop).await,
                Ok(Err(error)) => Err(error.into()),
                Err(error) => Err(error.into()),
            }
        }
    };
    if let Err(error) = ended {
        tracing::debug!(%error, "a connection ended early");
    }
}

async fn serve_stream<S, B>(
    stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    connection: Arc<Connection>,
    service: S,
    stop: StopHandle,
) -> Result<(), BoxError>
where
    S: Service<Request<HttpBody>, Response = Response<B>, Error: Into<BoxError>, Future: Send> + Clone + Send + 'static,
    B: Body<Data = Bytes, Error: Into<BoxError>> + Send + Unpin + 'static,
{
    let service = {
        let connection = connection.clone();
        service_fn(move |request| answer(request, connection.clone(), service.clone()))
    };
    let mut http = auto::Builder::new(Streams(connection.client.clone()));
    http.http1().timer(TokioTimer::new()).header_read_timeout(HEAD_TIME_MAX).max_buf_size(BUFFER_BYTES_MAX);
    http.http2()
        .timer(TokioTimer::new())
        .max_concurrent_streams(STREAMS_MAX)
        .max_header_list_size(STREAM_HEAD_BYTES_MAX)
        .initial_stream_window_size(BUFFER_BYTES_MAX as u32)
        .initial_connection_window_size(BUFFER_BYTES_MAX as u32);
    let mut served = pin!(http.serve_connection_with_upgrades(TokioIo::new(stream), service));
    tokio::select! {
        ended = &mut served => return ended,
        () = stop.clone().shutdown() => served.as_mut().graceful_shutdown(),
    }
    tokio::select! {
        ended = &mut served => ended,
        // Some wait for the other end to say goodbye, too.
        () = silence(&connection) => Ok(()),
    }
}

/// Ends when no call has been under way and no byte has moved for [`GOODBYE_TIME_MAX`].
async fn silence(connection: &Connection) {
    while connection.idle_since().is_none_or(|since| since.elapsed() < GOODBYE_TIME_MAX) {
        sleep(SWEEP_PERIOD).await;
    }
}

/// One request, with the connection and what it is counted in as extensions.
async fn answer<S, B>(
    request: Request<Incoming>,
    connection: Arc<Connection>,
    service: S,
) -> Result<Response<Download<B>>, BoxError>
where
    S: Service<Request<HttpBody>, Response = Response<B>, Error: Into<BoxError>>,
{
    let is_stream = request.version() == Version::HTTP_2;
    let exchange = connection.begin_request(is_stream);
    let mut request = if is_stream {
        exchange.received(head_bytes(&request))?;
        request.map(|body| HttpBody::new(Upload { body, exchange: exchange.clone() }))
    } else {
        request.map(HttpBody::new)
    };
    request.extensions_mut().insert(connection.clone());
    request.extensions_mut().insert(exchange.clone());
    let response = service.oneshot(request).await.map_err(Into::<BoxError>::into)?;
    let delivery = is_stream.then(|| Delivery::begin(connection, exchange));
    Ok(response.map(|body| Download::new(body, delivery)))
}

/// What a request takes before its body comes.
fn head_bytes(request: &Request<Incoming>) -> usize {
    let fields = request.headers().iter().map(|(name, value)| name.as_str().len().saturating_add(value.len()));
    fields.sum::<usize>().saturating_add(request.body().size_hint().lower().min(BODY_BYTES_AHEAD) as usize)
}
