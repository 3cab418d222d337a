//! The remote signer's listener: a Unix socket that only its owner can open, or a TCP port with mutual TLS.
use super::{
    SignerAddress, SignerService, TlsFiles,
    protocol::{SignerStream, receive, send},
};
use crate::{NodeError, shutdown::Shutdown};
use futures_util::future::BoxFuture;
use pervade_rpc::bind_private;
use std::{fs, io, net::SocketAddr, path::PathBuf, sync::Arc, time::Duration};
use tokio::{
    net::{TcpListener, TcpStream, UnixListener, UnixStream},
    task::JoinSet,
    time::{sleep, timeout},
};
use tokio_rustls::TlsAcceptor;

/// The maximum number of concurrent connections. It allows for a primary node, a standby node and some dead connections
/// that have not timed out.
const CONNECTIONS_MAX: usize = 16;
/// The time after which an idle connection is closed. Nodes send a health check at least every second.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// The timeout for the TLS handshake and for writing a response.
const IO_TIMEOUT: Duration = Duration::from_secs(5);
/// The delay after a failed `accept`, which usually indicates resource exhaustion.
const ACCEPT_PAUSE: Duration = Duration::from_millis(200);

/// A bound listening socket.
pub struct SignerListener {
    socket: ListenSocket,
    acceptor: Option<TlsAcceptor>,
}

enum ListenSocket {
    Unix(UnixListener, PathBuf),
    Tcp(TcpListener),
}

/// An accepted connection, before any TLS handshake.
enum AcceptedStream {
    Unix(UnixStream),
    Tcp(TcpStream, TlsAcceptor),
}

impl SignerListener {
    /// Binds an address, replacing a stale socket file from a killed signer.
    ///
    /// # Errors
    /// Returns an error if the address is in use or cannot be bound, or if a certificate file is unusable.
    pub async fn bind(address: &SignerAddress, tls: Option<&TlsFiles>) -> Result<Self, NodeError> {
        let failed = |source| NodeError::Serve { what: format!("nodes at {address}"), source };
        match (address, tls) {
            (SignerAddress::Unix(path), _) => {
                let listener = bind_private(path).and_then(UnixListener::from_std);
                Ok(Self { socket: ListenSocket::Unix(listener.map_err(failed)?, path.clone()), acceptor: None })
            }
            (SignerAddress::Tls { host, port }, Some(tls)) => {
                let acceptor = Some(tls.acceptor()?);
                let listener = TcpListener::bind((host.as_str(), *port)).await.map_err(failed)?;
                Ok(Self { socket: ListenSocket::Tcp(listener), acceptor })
            }
            (SignerAddress::Tls { .. }, None) => {
                let reason =
                    "a tls:// address requires --cert and --ca, so that only authorized nodes can use the key".into();
                Err(NodeError::Setting { setting: "listen", reason })
            }
        }
    }

    /// Returns the bound TCP address, or `None` for a Unix socket.
    pub fn local_addr(&self) -> Option<SocketAddr> {
        match &self.socket {
            ListenSocket::Tcp(listener) => listener.local_addr().ok(),
            ListenSocket::Unix(..) => None,
        }
    }

    /// Serves nodes until shutdown.
    ///
    /// # Errors
    /// Returns an error if the sign state cannot be written.
    pub fn serve(self, service: Arc<SignerService>, shutdown: Shutdown) -> BoxFuture<'static, Result<(), NodeError>> {
        Box::pin(async move {
            let mut connections = JoinSet::new();
            let result = loop {
                let accepted = tokio::select! {
                    () = shutdown.triggered() => break Ok(()),
                    Some(result) = connections.join_next() => match result {
                        Ok(Err(fatal)) => break Err(fatal),
                        _ => continue,
                    },
                    accepted = self.accept() => accepted,
                };
                match accepted {
                    Ok(raw) if connections.len() < CONNECTIONS_MAX => {
                        connections.spawn(serve_connection(raw, service.clone()));
                    }
                    Ok(_) => tracing::warn!(
                        connections = CONNECTIONS_MAX,
                        "connection limit reached; closing the new connection"
                    ),
                    Err(error) => {
                        tracing::warn!(%error, "failed to accept connection");
                        sleep(ACCEPT_PAUSE).await;
                    }
                }
            };
            connections.shutdown().await;
            if let ListenSocket::Unix(_, path) = &self.socket {
                // A failure is harmless, because the next signer replaces the file.
                let _ = fs::remove_file(path);
            }
            result
        })
    }

    async fn accept(&self) -> io::Result<AcceptedStream> {
        match (&self.socket, &self.acceptor) {
            (ListenSocket::Unix(listener, _), _) => Ok(AcceptedStream::Unix(listener.accept().await?.0)),
            (ListenSocket::Tcp(listener), Some(acceptor)) => {
                Ok(AcceptedStream::Tcp(listener.accept().await?.0, acceptor.clone()))
            }
            (ListenSocket::Tcp(_), None) => Err(io::Error::other("TLS is not configured")),
        }
    }
}

/// Serves requests until the connection closes. Any returned error is fatal for the signer.
async fn serve_connection(raw: AcceptedStream, service: Arc<SignerService>) -> Result<(), NodeError> {
    let mut stream: Box<dyn SignerStream> = match raw {
        AcceptedStream::Unix(stream) => Box::new(stream),
        AcceptedStream::Tcp(stream, acceptor) => {
            // Responses are small and latency-sensitive.
            let _ = stream.set_nodelay(true);
            match timeout(IO_TIMEOUT, acceptor.accept(stream)).await {
                Ok(Ok(stream)) => Box::new(stream),
                Ok(Err(error)) => {
                    tracing::warn!(%error, "TLS handshake failed");
                    return Ok(());
                }
                Err(_) => return Ok(()),
            }
        }
    };
    tracing::debug!("node connected");
    while let Ok(Ok(frame)) = timeout(IDLE_TIMEOUT, receive(&mut *stream)).await {
        let service = service.clone();
        let response = tokio::task::spawn_blocking(move || service.handle(&frame)).await;
        let response = response.map_err(|e| NodeError::Stopped { part: "the signer", reason: e.to_string() })??;
        if !matches!(timeout(IO_TIMEOUT, send(&mut *stream, &response.encoded())).await, Ok(Ok(()))) {
            break;
        }
    }
    tracing::debug!("node disconnected");
    Ok(())
}
