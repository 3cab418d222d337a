//! Malformed messages.
use super::{Adversary, AdversaryContext, Outgoing};
use crate::sim::{coverage::CoveragePoint, random::Random};
use bytes::Bytes;
use pervade_consensus::Topic;

/// The maximum length of a random message in bytes.
const NOISE_BYTES_MAX: u64 = 300;

/// An adversary that sends random bytes, and truncated, extended or corrupted copies of other messages.
#[derive(Default)]
pub struct Garbage {
    seen: Option<Bytes>,
}

impl Garbage {
    fn corrupt(&self, random: &mut Random) -> Vec<u8> {
        let Some(seen) = self.seen.as_ref().filter(|seen| !seen.is_empty() && random.per_mille(800)) else {
            return (0..random.below(NOISE_BYTES_MAX)).map(|_| random.number() as u8).collect();
        };
        let mut bytes = seen.to_vec();
        match random.below(4) {
            0 => bytes.truncate(random.index(bytes.len())),
            1 => bytes.extend((0..random.between(1, 9)).map(|_| random.number() as u8)),
            _ => {
                for _ in 0..random.between(1, 3) {
                    let byte = random.index(bytes.len());
                    bytes[byte] ^= 1 << random.below(8);
                }
            }
        }
        bytes
    }
}

impl Adversary for Garbage {
    fn on_message(&mut self, context: &mut AdversaryContext<'_>, _: Topic, bytes: &Bytes) -> Vec<Outgoing> {
        self.seen = Some(bytes.clone());
        if !context.random.per_mille(200) {
            return Vec::new();
        }
        context.coverage.hit(CoveragePoint::Garbage);
        let topic = *context.random.pick(&[Topic::Consensus, Topic::BlockParts]);
        vec![Outgoing::all(topic, self.corrupt(context.random))]
    }

    fn respond(&mut self, context: &mut AdversaryContext<'_>, response: Bytes) -> Option<Bytes> {
        context.coverage.hit(CoveragePoint::Garbage);
        self.seen = Some(response);
        context.random.per_mille(700).then(|| self.corrupt(context.random).into())
    }
}
