//! A peer that serves corrupt snapshots.
use crate::cluster::LocalCluster;
use eyre::eyre;
use pervade_p2p::{
    ChainIdentity, Multiaddr, NetworkConfig, NetworkEvent, NetworkEvents, NetworkHandle, PeerHead, PeerId, Protocol,
};
use std::{fs, net::Ipv4Addr, path::Path};

/// The first byte of a request for a snapshot piece.
const PIECE: u8 = 3;

/// A peer that proxies snapshot requests to a validator and flips one bit in every piece.
pub(super) struct CorruptPeer {
    pub(super) address: Multiaddr,
    pub(super) network: NetworkHandle,
}

impl CorruptPeer {
    /// Starts a proxy for the validator with index `validator`.
    ///
    /// # Errors
    /// Returns an error if the P2P network cannot be started.
    pub(super) async fn start(dir: &Path, cluster: &LocalCluster, validator: usize) -> eyre::Result<Self> {
        fs::create_dir_all(dir)?;
        let honest: Multiaddr = cluster.peers()[validator].parse()?;
        let peer = honest.to_string().rsplit('/').next().unwrap_or_default().parse();
        let peer = peer.map_err(|error| eyre!("{honest}: {error}"))?;
        let settings = NetworkConfig {
            addr: Ipv4Addr::LOCALHOST.into(),
            port: 0,
            discovery: false,
            quic: false,
            trusted_peers: vec![honest],
            ..NetworkConfig::new(dir.join("nodekey"))
        };
        let (network, events) =
            pervade_p2p::start(settings, ChainIdentity::new(&cluster.spec()?), PeerHead::default())?;
        let address = loop {
            match network.listen_addresses().first() {
                Some(address) => break address.clone(),
                None => tokio::task::yield_now().await,
            }
        };
        tokio::spawn(serve_corrupt_pieces(network.clone(), events, peer));
        Ok(Self { address, network })
    }
}

async fn serve_corrupt_pieces(network: NetworkHandle, mut events: NetworkEvents, honest: PeerId) {
    while let Some(event) = events.recv().await {
        let NetworkEvent::Request(request) = event else { continue };
        if request.protocol != Protocol::Snapshot {
            continue;
        }
        let network = network.clone();
        tokio::spawn(async move {
            let is_piece = request.data.first() == Some(&PIECE);
            let Ok(response) = network.request(honest, Protocol::Snapshot, request.data).await else { return };
            let mut response = response.to_vec();
            if let Some(last) = response.last_mut().filter(|_| is_piece) {
                *last ^= 1;
            }
            // The requester may have disconnected.
            let _ = request.responder.respond(response.into());
        });
    }
}
