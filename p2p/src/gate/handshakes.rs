//! Unauthenticated inbound connections: which one gives up its slot, and how it is closed.
//!
//! libp2p lets a behavior refuse such a connection, but not close it later. [`AbortableTransport`] therefore gives the
//! gate a [`HandshakeGuard`] for each one.
use super::{network, prefix};
use crate::config::ip_of;
use libp2p::{
    Multiaddr, Transport,
    core::transport::{Boxed, DialOpts, ListenerId, TransportError, TransportEvent},
    multiaddr::Protocol,
    swarm::ConnectionId,
};
use parking_lot::Mutex;
use std::{
    collections::BTreeMap,
    convert::Infallible,
    io,
    net::IpAddr,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};
use tokio::sync::oneshot;

/// The IPv4 and IPv6 prefix lengths by which the sources of one transport are grouped, from the widest to one host.
const GROUP_PREFIXES: [(u32, u32); 4] = [(0, 0), (16, 32), (24, 48), (32, 64)];

/// The origin of a connection. TCP and QUIC count separately, because the source of a QUIC packet can be forged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Source {
    pub(super) is_tcp: bool,
    pub(super) network: Option<IpAddr>,
}

impl Source {
    pub(super) fn of(remote: &Multiaddr) -> Self {
        Self { is_tcp: remote.iter().any(|part| matches!(part, Protocol::Tcp(_))), network: ip_of(remote).map(network) }
    }
}

/// Returns the oldest handshake of the largest group, which is narrowed from the transport down to one host.
pub(super) fn next_eviction(mut handshakes: Vec<(ConnectionId, Source)>) -> Option<ConnectionId> {
    for (v4_bits, v6_bits) in GROUP_PREFIXES {
        let group = |source: &Source| (source.is_tcp, source.network.map(|ip| prefix(ip, v4_bits, v6_bits)));
        let mut sizes = BTreeMap::<_, usize>::new();
        for (_, source) in &handshakes {
            *sizes.entry(group(source)).or_default() += 1;
        }
        let largest = sizes.values().max();
        handshakes.retain(|(_, source)| sizes.get(&group(source)) == largest);
    }
    // Connection IDs ascend.
    handshakes.into_iter().map(|(connection, _)| connection).min()
}

/// A handle that closes its connection when it is dropped, unless the handshake has finished.
pub(super) type HandshakeGuard = oneshot::Sender<Infallible>;

/// The guard of the transport's latest inbound connection. The swarm presents each connection to the gate before it polls
/// the transport again.
#[derive(Debug, Clone, Default)]
pub(crate) struct LatestHandshake(Arc<Mutex<Option<HandshakeGuard>>>);

impl LatestHandshake {
    pub(super) fn take(&self) -> Option<HandshakeGuard> {
        self.0.lock().take()
    }
}

/// A transport whose inbound handshakes last only as long as their guards.
pub(crate) struct AbortableTransport<O> {
    pub(crate) inner: Boxed<O>,
    pub(crate) latest: LatestHandshake,
}

impl<O: Send + 'static> Transport for AbortableTransport<O> {
    type Output = O;
    type Error = io::Error;
    type ListenerUpgrade = <Boxed<O> as Transport>::ListenerUpgrade;
    type Dial = <Boxed<O> as Transport>::Dial;

    fn listen_on(&mut self, id: ListenerId, address: Multiaddr) -> Result<(), TransportError<io::Error>> {
        self.inner.listen_on(id, address)
    }

    fn remove_listener(&mut self, id: ListenerId) -> bool {
        self.inner.remove_listener(id)
    }

    fn dial(&mut self, address: Multiaddr, options: DialOpts) -> Result<Self::Dial, TransportError<io::Error>> {
        self.inner.dial(address, options)
    }

    fn poll(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<TransportEvent<Self::ListenerUpgrade, Self::Error>> {
        let Self { inner, latest } = self.get_mut();
        let guarded = |upgrade: Self::ListenerUpgrade| -> Self::ListenerUpgrade {
            let (guard, dropped) = oneshot::channel();
            *latest.0.lock() = Some(guard);
            Box::pin(async move {
                tokio::select! {
                    upgraded = upgrade => upgraded,
                    _ = dropped => Err(io::Error::other("a newer connection took the handshake slot")),
                }
            })
        };
        Pin::new(inner).poll(context).map(|event| event.map_upgrade(guarded))
    }
}
