//! Detects a full mesh, in which forwarding a message would only produce duplicates.
//!
//! A node sends its own messages to all of its peers. Its status has a digest of its links: its own ID and those of the
//! peers that it reaches. If all peers report this node's digest, all of them are linked with each other and with
//! nobody else, so each has received the message from its author.
//!
//! If the link between two nodes is down, both report another digest than a node that reaches both. No third party can
//! change that, so a false digest can only cause duplicates or harm its sender.
use crate::limits;
use alloy_primitives::B256;
use libp2p::PeerId;
use std::{collections::BTreeSet, time::Instant};

/// This node's side of the comparison.
#[derive(Debug)]
pub(super) struct FullMesh {
    own: PeerId,
    digest: B256,
    head_changed_at: Option<Instant>,
}

impl FullMesh {
    pub(super) fn new(own: PeerId) -> Self {
        Self { own, digest: digest_of(&BTreeSet::from([own])), head_changed_at: None }
    }

    /// Returns the digest of this node's links, for its status.
    pub(super) fn digest(&self) -> B256 {
        self.digest
    }

    /// Sets the peers that this node's messages reach.
    pub(super) fn set_links(&mut self, mut peers: BTreeSet<PeerId>) {
        peers.insert(self.own);
        self.digest = digest_of(&peers);
    }

    pub(super) fn on_new_head(&mut self, now: Instant) {
        self.head_changed_at = Some(now);
    }

    /// Returns whether this node's head has changed recently.
    pub(super) fn is_advancing(&self, now: Instant) -> bool {
        self.head_changed_at.is_some_and(|at| now.saturating_duration_since(at) < limits::FULL_MESH_HEAD_AGE_MAX)
    }

    /// Returns whether every peer gets every message from its author. `reported` has the digest of each connected peer,
    /// or `None` for a peer without a status.
    ///
    /// The digests count only while the chain advances. A stall may be due to a link that has failed unnoticed, or to a
    /// validator that sends its votes to only some peers, and forwarding repairs both.
    pub(super) fn is_complete(&self, mut reported: impl Iterator<Item = Option<B256>>, now: Instant) -> bool {
        self.is_advancing(now) && reported.all(|digest| digest == Some(self.digest))
    }
}

fn digest_of(nodes: &BTreeSet<PeerId>) -> B256 {
    let mut hasher = blake3::Hasher::new();
    for node in nodes {
        hasher.update(&node.to_bytes());
    }
    B256::new(*hasher.finalize().as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    /// Tries all 1,024 networks of five nodes.
    #[test]
    fn node_stops_forwarding_exactly_if_all_nodes_that_it_can_reach_are_linked() {
        let now = Instant::now();
        let ids = [(); 5].map(|()| PeerId::random());
        let pairs: Vec<_> = (0..ids.len()).flat_map(|high| (0..high).map(move |low| (low, high))).collect();
        for network in 0_u32..1 << pairs.len() {
            let mut peers = [(); 5].map(|()| BTreeSet::new());
            for (bit, (low, high)) in pairs.iter().enumerate() {
                if network & (1 << bit) != 0 {
                    peers[*low].insert(*high);
                    peers[*high].insert(*low);
                }
            }
            let mut meshes = ids.map(FullMesh::new);
            for (mesh, peers) in meshes.iter_mut().zip(&peers) {
                mesh.set_links(peers.iter().map(|peer| ids[*peer]).collect());
                mesh.on_new_head(now);
            }

            for (node, mesh) in meshes.iter().enumerate() {
                let mut reachable = BTreeSet::from([node]);
                for _ in &ids {
                    let next: Vec<_> = reachable.iter().flat_map(|known| peers[*known].iter().copied()).collect();
                    reachable.extend(next);
                }
                let are_linked = reachable.iter().all(|known| peers[*known].len() + 1 == reachable.len());
                let reported = peers[node].iter().map(|peer| Some(meshes[*peer].digest()));
                assert_eq!(mesh.is_complete(reported, now), are_linked, "network {network:b}, node {node}");
            }
        }
    }

    #[test]
    fn node_forwards_unless_its_head_is_recent() {
        let now = Instant::now();
        let mut mesh = FullMesh::new(PeerId::random());
        let reported = [Some(mesh.digest())];
        assert!(!mesh.is_complete(reported.into_iter(), now));

        mesh.on_new_head(now);
        let limit = now + limits::FULL_MESH_HEAD_AGE_MAX;
        assert!(mesh.is_complete(reported.into_iter(), limit - Duration::from_millis(1)));
        assert!(!mesh.is_complete(reported.into_iter(), limit));
    }

    #[test]
    fn node_forwards_if_a_peer_reports_no_digest() {
        let now = Instant::now();
        let mut mesh = FullMesh::new(PeerId::random());
        mesh.on_new_head(now);
        for missing in [None, Some(B256::ZERO)] {
            assert!(!mesh.is_complete([Some(mesh.digest()), missing].into_iter(), now));
        }
    }
}
