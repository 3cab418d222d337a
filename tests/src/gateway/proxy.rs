//! A TCP proxy that simulates an unreliable link between a gateway and a server.
use std::{io, net::SocketAddr};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::watch,
    task::JoinHandle,
};

/// A proxy that forwards connections to a local port and can be cut. It stops when dropped.
#[derive(Debug)]
pub struct LinkProxy {
    /// The port that the proxy listens on.
    pub port: u16,
    is_up: watch::Sender<bool>,
    task: JoinHandle<()>,
}

impl LinkProxy {
    /// Starts a proxy that forwards to `port`.
    ///
    /// # Errors
    /// Returns an error if no local port is available.
    pub async fn start(port: u16) -> io::Result<Self> {
        Self::start_at(SocketAddr::from(([127, 0, 0, 1], 0)), port).await
    }

    /// Starts a proxy that listens on `address` and forwards to `port`.
    ///
    /// # Errors
    /// Returns an error if the address is in use.
    pub async fn start_at(address: SocketAddr, port: u16) -> io::Result<Self> {
        let listener = TcpListener::bind(address).await?;
        let listen_port = listener.local_addr()?.port();
        let (is_up, states) = watch::channel(true);
        let task = tokio::spawn(async move {
            while let Ok((inbound, _)) = listener.accept().await {
                // While the link is cut, new connections are closed immediately.
                if *states.borrow() {
                    tokio::spawn(forward(inbound, port, states.clone()));
                }
            }
        });
        Ok(Self { port: listen_port, is_up, task })
    }

    /// Closes all connections, and keeps closing new ones until the link is restored.
    pub fn cut(&self) {
        self.is_up.send_replace(false);
    }

    /// Resumes forwarding new connections.
    pub fn restore(&self) {
        self.is_up.send_replace(true);
    }
}

async fn forward(mut inbound: TcpStream, port: u16, mut states: watch::Receiver<bool>) {
    let Ok(mut outbound) = TcpStream::connect(("127.0.0.1", port)).await else { return };
    // Disable Nagle's algorithm so that the proxy adds no delay.
    let _ = (inbound.set_nodelay(true), outbound.set_nodelay(true));
    tokio::select! {
        // Either side may close the connection first.
        _ = tokio::io::copy_bidirectional(&mut inbound, &mut outbound) => {}
        _ = states.wait_for(|is_up| !is_up) => {}
    }
}

impl Drop for LinkProxy {
    fn drop(&mut self) {
        self.task.abort();
        self.cut();
    }
}
