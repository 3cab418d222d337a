//! Blocks with the wrong fee recipient.
use super::{Adversary, AdversaryContext, Candidate, SecondBlock};
use crate::sim::coverage::CoveragePoint;

/// An adversary that proposes blocks that pay another validator. The blocks would be valid if that validator had
/// proposed them.
pub struct FalseBeneficiary;

impl Adversary for FalseBeneficiary {
    fn second_block(&self) -> Option<SecondBlock> {
        Some(SecondBlock::PaysNextValidator)
    }

    fn build(&mut self, context: &mut AdversaryContext<'_>, built: Candidate, other: Option<Candidate>) -> Candidate {
        match other.filter(|_| context.random.per_mille(600)) {
            Some(other) => {
                context.coverage.hit(CoveragePoint::FalseBeneficiary);
                other
            }
            None => built,
        }
    }
}
