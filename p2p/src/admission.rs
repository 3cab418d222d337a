//! The rules for which peers may connect.
use libp2p::PeerId;
use pervade_chainspec::{ChainSpec, NodeId};
use std::collections::BTreeSet;

/// The operator's rule for which peers may connect.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Admission {
    /// Any peer of the same chain may connect.
    #[default]
    Open,
    /// Only these peers, the trusted peers and the [`MemberPeers`] may connect. Any other is disconnected as soon as it
    /// has proved its peer ID.
    Closed(BTreeSet<PeerId>),
}

/// The peers that the chain's state admits to a closed network.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MemberPeers {
    /// The nodes of the members.
    pub current: BTreeSet<PeerId>,
    /// The nodes of expelled members and those in the genesis file, unless they are `current`. They are rejected even if
    /// they are configured, because the members of a network usually have each other as trusted peers.
    ///
    /// A node that a member has added and then removed is not in this set. Otherwise a member could ban any peer at no
    /// cost.
    pub removed: BTreeSet<PeerId>,
}

impl MemberPeers {
    /// Returns the peers of a chain whose members currently have these `nodes`, and whose expelled members list the
    /// nodes `expelled`.
    pub fn new(
        spec: &ChainSpec,
        nodes: impl IntoIterator<Item = NodeId>,
        expelled: impl IntoIterator<Item = NodeId>,
    ) -> Self {
        let current: BTreeSet<_> = nodes.into_iter().filter_map(peer_id).collect();
        let former = genesis_nodes(spec).chain(expelled);
        let removed = former.filter_map(peer_id).filter(|peer| !current.contains(peer)).collect();
        Self { current, removed }
    }

    /// Returns the peers of a node that has no state yet.
    pub fn at_genesis(spec: &ChainSpec) -> Self {
        Self::new(spec, genesis_nodes(spec), [])
    }
}

fn genesis_nodes(spec: &ChainSpec) -> impl Iterator<Item = NodeId> {
    spec.pervade().into_iter().flat_map(|chain| chain.members.iter()).flat_map(|member| member.nodes.iter().copied())
}

fn peer_id(node: NodeId) -> Option<PeerId> {
    PeerId::from_bytes(&node.peer_id_bytes()).ok()
}
