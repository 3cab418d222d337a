//! A peer that performs a valid handshake and then writes arbitrary bytes on any protocol. It is built from libp2p and
//! the documented wire formats, independently of this crate's code.
use libp2p::{
    Multiaddr, PeerId, StreamProtocol, Swarm, SwarmBuilder,
    futures::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, StreamExt},
    identity::Keypair,
    noise,
    request_response::{self, Codec, Event, Message, ProtocolSupport},
    swarm::{NetworkBehaviour, SwarmEvent, dial_opts::DialOpts},
    tcp, yamux,
};
use std::{io, time::Duration};

const READ_BYTES_MAX: u64 = 1 << 20;
const STATUS: &str = "/pervade/status/1";

/// A codec that writes bytes unchanged and reads until the end of the stream.
#[derive(Clone, Default)]
pub struct RawCodec;

impl Codec for RawCodec {
    type Protocol = StreamProtocol;
    type Request = Vec<u8>;
    type Response = Vec<u8>;

    async fn read_request<T: AsyncRead + Unpin + Send>(
        &mut self,
        _: &StreamProtocol,
        io: &mut T,
    ) -> io::Result<Vec<u8>> {
        read_to_end(io).await
    }

    async fn read_response<T: AsyncRead + Unpin + Send>(
        &mut self,
        _: &StreamProtocol,
        io: &mut T,
    ) -> io::Result<Vec<u8>> {
        read_to_end(io).await
    }

    async fn write_request<T>(&mut self, _: &StreamProtocol, io: &mut T, bytes: Vec<u8>) -> io::Result<()>
    where
        T: AsyncWrite + Unpin + Send,
    {
        io.write_all(&bytes).await?;
        io.flush().await
    }

    async fn write_response<T>(&mut self, _: &StreamProtocol, io: &mut T, bytes: Vec<u8>) -> io::Result<()>
    where
        T: AsyncWrite + Unpin + Send,
    {
        io.write_all(&bytes).await?;
        io.flush().await
    }
}

async fn read_to_end<T: AsyncRead + Unpin + Send>(io: &mut T) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    io.take(READ_BYTES_MAX).read_to_end(&mut bytes).await?;
    Ok(bytes)
}

#[derive(NetworkBehaviour)]
pub struct Protocols {
    status: request_response::Behaviour<RawCodec>,
    target: request_response::Behaviour<RawCodec>,
}

pub struct RawPeer {
    pub swarm: Swarm<Protocols>,
    status: Vec<u8>,
}

/// The result of an action by a raw peer.
#[derive(Debug, PartialEq)]
pub enum RawOutcome {
    Connected,
    /// The connection failed or was closed.
    Closed,
    /// The bytes of a response.
    Response(Vec<u8>),
    Failed,
}

fn raw(protocol: &'static str) -> request_response::Behaviour<RawCodec> {
    let config = request_response::Config::default()
        .with_request_timeout(Duration::from_secs(20))
        .with_max_concurrent_streams(1_000);
    request_response::Behaviour::with_codec(RawCodec, [(StreamProtocol::new(protocol), ProtocolSupport::Full)], config)
}

/// Encodes a status message for a chain.
pub fn status(chain_id: u64, genesis: [u8; 32]) -> Vec<u8> {
    let mut bytes = vec![1];
    bytes.extend(chain_id.to_be_bytes());
    bytes.extend(genesis);
    let fork_hash = alloy_eips::eip2124::ForkHash::from(alloy_primitives::B256::from(genesis)).0;
    bytes.extend(fork_hash);
    bytes.extend([0; 8 + 8 + 32 + 8 + 8]);
    // The highest protocol version, and the digest of its rules.
    bytes.extend(pervade_chainspec::ProtocolVersion::LATEST.get().to_be_bytes());
    bytes.extend([0; 32]);
    bytes
}

/// Prefixes content with its length.
pub fn frame(content: &[u8]) -> Vec<u8> {
    [&u32::try_from(content.len()).unwrap().to_be_bytes()[..], content].concat()
}

impl RawPeer {
    /// Creates a peer with a random key that handshakes with `status` and supports `protocol`.
    pub fn new(status: Vec<u8>, protocol: &'static str) -> Self {
        let swarm = SwarmBuilder::with_existing_identity(Keypair::generate_ed25519())
            .with_tokio()
            .with_tcp(tcp::Config::default().nodelay(true), noise::Config::new, yamux::Config::default)
            .unwrap()
            .with_behaviour(|_| Protocols { status: raw(STATUS), target: raw(protocol) })
            .unwrap()
            .with_swarm_config(|config| config.with_idle_connection_timeout(Duration::from_secs(30)))
            .build();
        Self { swarm, status }
    }

    /// Dials an address, and returns whether the connection was established.
    pub async fn dial(&mut self, address: &Multiaddr) -> RawOutcome {
        self.swarm.dial(DialOpts::unknown_peer_id().address(address.clone()).build()).unwrap();
        loop {
            match self.swarm.select_next_some().await {
                SwarmEvent::ConnectionEstablished { .. } => return RawOutcome::Connected,
                SwarmEvent::OutgoingConnectionError { .. } => return RawOutcome::Closed,
                event => drop(self.handle_event(event)),
            }
        }
    }

    /// Listens on a free loopback port, and returns the address at which a node can dial this peer.
    pub async fn listen(&mut self) -> Multiaddr {
        self.swarm.listen_on("/ip4/127.0.0.1/tcp/0".parse().unwrap()).unwrap();
        loop {
            if let SwarmEvent::NewListenAddr { address, .. } = self.swarm.select_next_some().await {
                return address.with_p2p(*self.swarm.local_peer_id()).unwrap();
            }
        }
    }

    /// Sends the handshake and returns the response.
    pub async fn handshake(&mut self, peer: &PeerId) -> RawOutcome {
        let status = frame(&self.status);
        self.swarm.behaviour_mut().status.send_request(peer, status);
        loop {
            match self.next().await {
                None => {}
                Some(outcome) => return outcome,
            }
        }
    }

    /// Opens a stream on the target protocol and writes bytes to it.
    pub fn write(&mut self, peer: &PeerId, bytes: Vec<u8>) {
        self.swarm.behaviour_mut().target.send_request(peer, bytes);
    }

    /// Drives the swarm until the next outcome.
    pub async fn outcome(&mut self) -> RawOutcome {
        loop {
            if let Some(outcome) = self.next().await {
                return outcome;
            }
        }
    }

    /// Drives the swarm until the other side closes the connection.
    pub async fn closed(&mut self) {
        while self.outcome().await != RawOutcome::Closed {}
    }

    async fn next(&mut self) -> Option<RawOutcome> {
        let event = self.swarm.select_next_some().await;
        self.handle_event(event)
    }

    fn handle_event(&mut self, event: SwarmEvent<ProtocolsEvent>) -> Option<RawOutcome> {
        match event {
            SwarmEvent::ConnectionClosed { num_established: 0, .. } => Some(RawOutcome::Closed),
            SwarmEvent::Behaviour(ProtocolsEvent::Status(Event::Message {
                message: Message::Request { channel, .. },
                ..
            })) => {
                let response = frame(&[&[0], &self.status[..]].concat());
                let _ = self.swarm.behaviour_mut().status.send_response(channel, response);
                None
            }
            SwarmEvent::Behaviour(ProtocolsEvent::Status(event) | ProtocolsEvent::Target(event)) => match event {
                Event::Message { message: Message::Response { response, .. }, .. } => {
                    Some(RawOutcome::Response(response))
                }
                Event::OutboundFailure { .. } => Some(RawOutcome::Failed),
                _ => None,
            },
            _ => None,
        }
    }
}
