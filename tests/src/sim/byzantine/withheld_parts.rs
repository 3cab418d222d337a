//! Withheld block parts.
use super::{Adversary, AdversaryContext, Outgoing, wire};
use crate::sim::coverage::CoveragePoint;
use bytes::Bytes;
use pervade_consensus::Topic;

/// An adversary that proposes a block but withholds its parts from some or all peers.
pub struct WithheldParts;

impl Adversary for WithheldParts {
    fn publish(&mut self, context: &mut AdversaryContext<'_>, topic: Topic, bytes: Bytes) -> Vec<Outgoing> {
        if wire::kind(&bytes) != Some(wire::PART) {
            return vec![Outgoing::all(topic, bytes)];
        }
        context.coverage.hit(CoveragePoint::WithheldParts);
        if context.random.per_mille(300) {
            return Vec::new();
        }
        let favored = context.random.below(1 << context.nodes);
        let recipients = context.others().filter(|to| favored >> to & 1 == 1);
        recipients.map(|to| Outgoing::one(to, topic, bytes.clone())).collect()
    }
}
