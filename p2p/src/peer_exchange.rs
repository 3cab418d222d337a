//! The peer exchange protocol, with which nodes request the addresses of other peers.
//!
//! ```text
//! offset  bytes  request            offset  bytes  response, integers big-endian
//!      0      1  version, 1              0      1  version, 1
//!                                        1      1  number of addresses
//!                                        2      …  addresses, each: a 2-byte length, then a binary multiaddr
//!                                                  that ends in /p2p/<peer id>
//! ```
//!
//! Received addresses are unverified. They are dialed within the usual limits and removed if they are unreachable.
use crate::{
    address_book::AddressBook,
    config::{ip_of, is_dialable, peer_of},
    limits,
};
use bytes::{Buf, BufMut, Bytes};
use libp2p::{Multiaddr, PeerId, multiaddr::Protocol};
use rand::seq::IteratorRandom;
use std::net::IpAddr;

/// The version of the peer exchange protocol.
pub const PEERS_VERSION: u8 = 1;

pub(crate) fn request() -> Bytes {
    Bytes::from_static(&[PEERS_VERSION])
}

pub(crate) fn is_request(bytes: &[u8]) -> bool {
    bytes.first() == Some(&PEERS_VERSION)
}

/// Returns the addresses of randomly chosen peers that this node has connected to, excluding the requester. Loopback
/// and private addresses are shared only with requesters in the same scope.
pub(crate) fn choose(book: &AddressBook, requester: &PeerId, requester_address: &Multiaddr) -> Vec<Multiaddr> {
    let requester_scope = ip_of(requester_address).map_or(AddressScope::Global, scope);
    let shared = |address: &&Multiaddr| ip_of(address).map_or(AddressScope::Global, scope) >= requester_scope;
    let reached = book.iter().filter(|(peer, known)| *peer != requester && known.last_seen > 0);
    let addresses = reached.filter_map(|(peer, known)| {
        let address = known.addresses.iter().find(shared)?;
        Some(address.clone().with(Protocol::P2p(*peer)))
    });
    addresses.choose_multiple(&mut rand::rng(), limits::PEERS_PER_RESPONSE_MAX)
}

/// The scope within which an IP address is reachable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum AddressScope {
    Loopback,
    Private,
    Global,
}

fn scope(ip: IpAddr) -> AddressScope {
    match ip {
        ip if ip.is_loopback() => AddressScope::Loopback,
        IpAddr::V4(ip) if ip.is_private() || ip.is_link_local() => AddressScope::Private,
        IpAddr::V6(ip) if ip.is_unique_local() || ip.is_unicast_link_local() => AddressScope::Private,
        _ => AddressScope::Global,
    }
}

/// Returns whether an address received from the peer at `from` may be dialed. A peer cannot advertise addresses in a
/// narrower scope than its own.
pub(crate) fn is_plausible(address: &Multiaddr, from: &Multiaddr) -> bool {
    let scope_of = |address| ip_of(address).map_or(AddressScope::Global, scope);
    is_dialable(address) && scope_of(address) >= scope_of(from)
}

pub(crate) fn encode(addresses: &[Multiaddr]) -> Bytes {
    let shared = addresses.iter().filter(|address| address.len() <= limits::ADDRESS_BYTES_MAX);
    let shared: Vec<_> = shared.take(limits::PEERS_PER_RESPONSE_MAX).collect();
    let mut bytes = vec![PEERS_VERSION, u8::try_from(shared.len()).unwrap_or(u8::MAX)];
    for address in shared {
        bytes.put_u16(u16::try_from(address.len()).unwrap_or(u16::MAX));
        bytes.put_slice(address.as_ref());
    }
    bytes.into()
}

/// Decodes a response, or returns `None` if it is malformed. Addresses that this node cannot dial are skipped.
pub(crate) fn decode(mut bytes: &[u8]) -> Option<Vec<(PeerId, Multiaddr)>> {
    if bytes.try_get_u8().ok()? != PEERS_VERSION {
        return None;
    }
    let count = bytes.try_get_u8().ok()?;
    if usize::from(count) > limits::PEERS_PER_RESPONSE_MAX {
        return None;
    }
    let mut peers = Vec::with_capacity(usize::from(count));
    for _ in 0..count {
        let length = usize::from(bytes.try_get_u16().ok()?);
        if length > limits::ADDRESS_BYTES_MAX || bytes.remaining() < length {
            return None;
        }
        let address = Multiaddr::try_from(bytes.copy_to_bytes(length).to_vec()).ok()?;
        if let Ok(peer) = peer_of("peers", &address) {
            peers.push((peer, address));
        }
    }
    bytes.is_empty().then_some(peers)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::address_book::AddressOrigin;
    use alloy_primitives::hex;
    use std::time::Instant;

    fn address(text: &str) -> Multiaddr {
        text.parse().unwrap()
    }

    fn peer_address(peer: PeerId, port: u16) -> Multiaddr {
        address(&format!("/ip4/192.0.2.1/tcp/{port}/p2p/{peer}"))
    }

    #[test]
    fn response_matches_golden_bytes() {
        let peer = "12D3KooWK99VoVxNE7XzyBwXEzW7xhK7Gpv85r9F3V3fyKSUKPH5".parse().unwrap();
        let golden = hex!(
            "01" "01" "0031" "04c0000201" "06765f" "a50326"
            "002408011220" "8a88e3dd7409f195fd52db2d3cba5d72ca6709bf1d94121bf3748801b40f6f5c"
        );
        assert_eq!(hex::encode(encode(&[peer_address(peer, 30_303)])), hex::encode(golden));
        assert_eq!(decode(&golden), Some(vec![(peer, peer_address(peer, 30_303))]));
        assert_eq!(request()[..], [1]);
    }

    #[test]
    fn limits_peers_per_response() {
        let many: Vec<_> = (1..40).map(|port| peer_address(PeerId::random(), port)).collect();
        let encoded = encode(&many);
        assert_eq!(decode(&encoded).unwrap().len(), limits::PEERS_PER_RESPONSE_MAX);
        let mut more = encoded.to_vec();
        more[1] += 1;
        more.extend(&encode(&many[..1])[2..]);
        assert_eq!(decode(&more), None);
    }

    #[test]
    fn rejects_truncated_and_overlong_responses() {
        let encoded = encode(&[peer_address(PeerId::random(), 1), peer_address(PeerId::random(), 2)]);
        for length in 0..encoded.len() {
            assert_eq!(decode(&encoded[..length]), None);
        }
        assert_eq!(decode(&[&encoded[..], &[0]].concat()), None);
    }

    #[test]
    fn private_addresses_stay_within_their_scope() {
        let mut book = AddressBook::default();
        for host in ["127.0.0.1", "10.0.0.1", "192.0.2.9"] {
            let known = address(&format!("/ip4/{host}/tcp/1"));
            book.add(PeerId::random(), &known, AddressOrigin::Learned, 1, Instant::now());
        }
        book.add(PeerId::random(), &address("/ip4/192.0.2.10/tcp/1"), AddressOrigin::Learned, 0, Instant::now());
        let shared = |requester| choose(&book, &PeerId::random(), &address(requester)).len();
        assert_eq!(shared("/ip4/127.0.0.1/tcp/9"), 3, "peers that were never connected should not be shared");
        assert_eq!(shared("/ip4/10.0.0.7/tcp/9"), 2);
        assert_eq!(shared("/ip4/192.0.2.7/tcp/9"), 1);
        let accepted = |shared, from| is_plausible(&address(shared), &address(from));
        assert!(accepted("/ip4/10.0.0.1/tcp/1", "/ip4/10.0.0.7/tcp/9"));
        assert!(accepted("/ip4/192.0.2.1/tcp/1", "/ip4/10.0.0.7/tcp/9"));
        assert!(!accepted("/ip4/10.0.0.1/tcp/1", "/ip4/192.0.2.7/tcp/9"));
        assert!(!accepted("/ip4/127.0.0.1/tcp/1", "/ip4/10.0.0.7/tcp/9"));
    }
}
