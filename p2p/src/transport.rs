//! The transport stack: TCP with Noise and Yamux, QUIC, DNS resolution and throttling.
use crate::{
    NetworkConfig, NetworkError,
    gate::{AbortableTransport, LatestHandshake},
    limits,
    names::DnsTransport,
    throttle::Throttle,
};
use libp2p::{
    PeerId, Transport as _,
    core::{
        muxing::StreamMuxerBox,
        transport::{Boxed, OrTransport},
        upgrade::Version,
    },
    identity::Keypair,
    noise, quic, tcp, yamux,
};

/// An authenticated, multiplexed transport.
pub(crate) type Transport = Boxed<(PeerId, StreamMuxerBox)>;

/// Builds the transport stack.
///
/// # Errors
/// Returns [`NetworkError::Transport`] if Noise cannot be configured.
pub(crate) fn transport(
    config: &NetworkConfig,
    key: &Keypair,
    throttle: Throttle,
    latest: LatestHandshake,
) -> Result<Transport, NetworkError> {
    let direct = AbortableTransport { inner: direct(config, key)?, latest }.boxed();
    Ok(DnsTransport::new(direct).map(move |(peer, muxer), _| (peer, throttle.wrap(peer, muxer))).boxed())
}

/// Builds the TCP and QUIC transports for IP addresses.
fn direct(config: &NetworkConfig, key: &Keypair) -> Result<Transport, NetworkError> {
    let failed = |error: noise::Error| NetworkError::Transport { what: "noise", problem: error.to_string() };
    let mut yamux = yamux::Config::default();
    yamux.set_max_num_streams(limits::STREAMS_PER_CONNECTION_MAX);
    let tcp = tcp::tokio::Transport::new(tcp::Config::default().nodelay(true))
        .upgrade(Version::V1Lazy)
        .authenticate(noise::Config::new(key).map_err(failed)?)
        .multiplex(yamux)
        .timeout(limits::CONNECTION_UPGRADE_TIMEOUT)
        .map(|(peer, muxer), _| (peer, StreamMuxerBox::new(muxer)));
    if !config.quic {
        return Ok(tcp.boxed());
    }
    let mut settings = quic::Config::new(key);
    settings.handshake_timeout = limits::CONNECTION_UPGRADE_TIMEOUT;
    settings.max_concurrent_stream_limit = u32::try_from(limits::STREAMS_PER_CONNECTION_MAX).unwrap_or(u32::MAX);
    let quic = quic::tokio::Transport::new(settings).map(|(peer, muxer), _| (peer, StreamMuxerBox::new(muxer)));
    Ok(OrTransport::new(quic, tcp).map(|either, _| either.into_inner()).boxed())
}
