//! Executes the commands that a [`crate::NetworkHandle`] sends.
use super::{Driver, unix_seconds};
use crate::{
    address_book::AddressOrigin,
    handle::{Command, PeerInfo},
};
use libp2p::PeerId;
use std::time::Instant;
use tokio::sync::oneshot;

impl Driver {
    /// Executes a command. For a shutdown command, returns the channel on which to confirm completion.
    pub(super) fn on_command(&mut self, command: Command) -> Option<oneshot::Sender<()>> {
        match command {
            Command::Publish { topic, data } => self.publish(topic, &data),
            Command::Validate { token, verdict } => self.validate(&token, verdict),
            Command::Request { peer, protocol, data, reply } => self.request(peer, protocol, data, reply),
            Command::Respond { protocol, channel, data } => self.respond(protocol, channel, data),
            Command::Report { peer, offense } => self.penalize(peer, offense),
            // The caller may have dropped its receiver.
            Command::Peers { reply } => drop(reply.send(self.peer_infos(Instant::now()))),
            Command::Counts { reply } => drop(reply.send(self.counts(Instant::now()))),
            Command::AddPeer { peer, address } => {
                self.book.add(peer, &address, AddressOrigin::Trusted, unix_seconds(), Instant::now());
                self.swarm.behaviour_mut().gate.trust(peer, &address);
                self.update_fast();
                self.dial(Instant::now());
            }
            Command::RemovePeer { peer } => {
                self.book.remove(&peer);
                self.swarm.behaviour_mut().gate.trusted.remove(&peer);
                self.swarm.behaviour_mut().gate.forget_removed();
                self.update_fast();
                self.disconnect(peer);
            }
            Command::SetAdmission { admission } => {
                self.swarm.behaviour_mut().gate.admission = admission;
                self.enforce_admission();
            }
            Command::SetPartners { peers } => {
                self.swarm.behaviour_mut().gate.set_partners(peers);
                self.dial(Instant::now());
            }
            Command::Shutdown { reply } => return Some(reply),
        }
        None
    }

    /// Disconnects the peers that are no longer accepted, and releases their handshake slots.
    pub(super) fn enforce_admission(&mut self) {
        self.swarm.behaviour_mut().gate.forget_removed();
        let gate = &self.swarm.behaviour().gate;
        let removed: Vec<_> = self.swarm.connected_peers().filter(|peer| !gate.accepts(peer)).copied().collect();
        for peer in removed {
            tracing::info!(%peer, "disconnecting peer that is no longer allowed");
            self.disconnect(peer);
        }
    }

    fn peer_infos(&self, now: Instant) -> Vec<PeerInfo> {
        let info = |(id, peer): (&PeerId, &super::ConnectedPeer)| {
            let (direction, address) = peer.endpoint();
            Some(PeerInfo {
                peer: *id,
                address,
                direction,
                agent: peer.agent.clone(),
                head: peer.status?.head,
                supported_version: peer.status?.supported_version,
                score: self.reputation.score(id, now),
                trusted: self.swarm.behaviour().gate.is_trusted(id),
                ping_ms: peer.ping.map(|ping| u64::try_from(ping.as_millis()).unwrap_or(u64::MAX)),
                connected_seconds: now.saturating_duration_since(peer.since).as_secs(),
            })
        };
        self.peers.iter().filter_map(info).collect()
    }
}
