//! The trusted peers and their IP addresses.
//!
//! Until a connection is authenticated, its IP address is the only sign that it may come from a trusted peer. A peer's
//! IP addresses are those of its configured addresses, and the one of its last connection.
use super::network;
use crate::{config::ip_of, limits};
use libp2p::{Multiaddr, PeerId};
use std::{collections::BTreeMap, net::IpAddr};

/// The trusted peers, limited to [`limits::TRUSTED_PEERS_MAX`].
#[derive(Debug, Default)]
pub(crate) struct TrustedPeers(BTreeMap<PeerId, TrustedPeer>);

#[derive(Debug, Default)]
struct TrustedPeer {
    /// The IP addresses behind each configured address, oldest address first.
    configured: Vec<ResolvedAddress>,
    last_seen: Option<IpAddr>,
}

/// A configured address and the IP addresses that it stands for.
#[derive(Debug)]
pub(crate) struct ResolvedAddress {
    pub(crate) address: Multiaddr,
    pub(crate) ips: Vec<IpAddr>,
}

impl TrustedPeers {
    /// Trusts a peer at an address. At the limit of addresses per peer, the oldest one is replaced.
    pub(super) fn add(&mut self, peer: PeerId, address: &Multiaddr) {
        if self.0.len() >= limits::TRUSTED_PEERS_MAX && !self.contains(&peer) {
            return;
        }
        let configured = &mut self.0.entry(peer).or_default().configured;
        if configured.iter().any(|known| known.address == *address) {
            return;
        }
        if configured.len() >= limits::ADDRESSES_PER_PEER_MAX {
            configured.remove(0);
        }
        configured.push(ResolvedAddress { address: address.clone(), ips: ip_of(address).into_iter().collect() });
    }

    pub(crate) fn remove(&mut self, peer: &PeerId) {
        self.0.remove(peer);
    }

    pub(crate) fn contains(&self, peer: &PeerId) -> bool {
        self.0.contains_key(peer)
    }

    pub(crate) fn ids(&self) -> impl Iterator<Item = PeerId> + '_ {
        self.0.keys().copied()
    }

    /// Returns the configured addresses of a peer that have a DNS name.
    pub(crate) fn names(&self, peer: &PeerId) -> impl Iterator<Item = &Multiaddr> {
        let configured = self.0.get(peer).into_iter().flat_map(|peer| &peer.configured);
        configured.map(|known| &known.address).filter(|address| ip_of(address).is_none())
    }

    /// Records the result of a DNS lookup.
    pub(crate) fn on_resolved(&mut self, resolved: ResolvedAddress) {
        let mut configured = self.0.values_mut().flat_map(|peer| &mut peer.configured);
        if let Some(known) = configured.find(|known| known.address == resolved.address) {
            *known = resolved;
        }
    }

    /// Records the IP address of an authenticated connection, if its peer is trusted.
    pub(super) fn on_connected(&mut self, peer: &PeerId, ip: Option<IpAddr>) {
        if let Some(peer) = self.0.get_mut(peer) {
            peer.last_seen = ip;
        }
    }

    /// Returns whether a trusted peer has an IP address in this [`network`].
    pub(super) fn has_peer_in(&self, wanted: IpAddr) -> bool {
        self.0.values().any(|peer| {
            let configured = peer.configured.iter().flat_map(|known| &known.ips);
            configured.chain(&peer.last_seen).any(|ip| network(*ip) == wanted)
        })
    }
}
