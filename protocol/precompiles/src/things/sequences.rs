//! [`SequenceNumber`]: the record of which sequence numbers a thing has used, and for which messages.
//!
//! Number s has four bits, from bit `4 (s & 63)` of the word at `keccak256((s >> 6) . keccak256(series . thing + 6))`.
//! They are zero, or the [`fingerprint`](pervade_contracts::sequence::fingerprint) of the message. The sender pays for
//! each new slot, which discourages filling the state with sparse words.
use super::{
    IThings, Result,
    entry::{SEQUENCES, Thing},
    recorder::{Checked, RejectionCode},
};
use crate::{Frame, slots::offset};
use alloy_primitives::U256;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::sequence::FINGERPRINT_MAX;

/// One sequence number of a thing, with the word that records it.
pub(super) struct SequenceNumber {
    sequence: u64,
    slot: U256,
    word: U256,
}

impl SequenceNumber {
    /// Loads a number of the thing's current generation.
    pub(super) fn load(frame: &mut Frame<'_>, thing: &Thing, sequence: u64) -> Result<Self> {
        Self::load_in(frame, thing, U256::from(thing.generation()), sequence)
    }

    /// Loads a number in one of the thing's series.
    pub(super) fn load_in(frame: &mut Frame<'_>, thing: &Thing, series: U256, sequence: u64) -> Result<Self> {
        let words = frame.mapping_of(offset(thing.slot, SEQUENCES), series)?;
        let slot = frame.mapping_of(words, U256::from(sequence >> 6))?;
        Ok(Self { sequence, slot, word: frame.load(THINGS_ADDRESS, slot)? })
    }

    fn first_bit(&self) -> usize {
        usize::from(self.sequence.to_le_bytes()[0] & 63).saturating_mul(4)
    }

    /// Returns the fingerprint of the message that has used the number, or zero.
    pub(super) fn fingerprint(&self) -> u8 {
        self.word.wrapping_shr(self.first_bit()).byte(0) & FINGERPRINT_MAX
    }

    /// Rejects a message with this fingerprint if the number is used.
    pub(super) fn check_unused(&self, fingerprint: u8) -> Checked<()> {
        let sequence = self.sequence;
        match self.fingerprint() {
            0 => Ok(()),
            known if known == fingerprint => Err(RejectionCode::Replayed.because(&IThings::Replayed { sequence })),
            _ => Err(RejectionCode::Replayed.because(&IThings::SequenceReused { sequence })),
        }
    }

    /// Records that a message with this fingerprint has used the number.
    pub(super) fn use_for(self, frame: &mut Frame<'_>, fingerprint: u8) -> Result<()> {
        frame.store(THINGS_ADDRESS, self.slot, self.word | U256::from(fingerprint).wrapping_shl(self.first_bit()))
    }
}
