//! [`SequenceNumber`]: the record of which sequence numbers a thing has used, and for which messages.
//!
//! Number s has the 32 bits from `32 (s & 7)` of the word at `keccak256((s >> 3) . keccak256(generation . thing + 6))`.
//! They are zero, or the [`fingerprint`](pervade_contracts::sequence::fingerprint) of the message. The sender pays for
//! each new slot, which discourages filling the state with sparse words.
use super::{
    IThings, Result,
    entry::{SEQUENCES, Thing},
    recorder::{Checked, RejectionCode},
};
use crate::{
    Frame,
    slots::{Field, offset},
};
use alloy_primitives::U256;
use pervade_chainspec::params::THINGS_ADDRESS;

/// One sequence number of a thing, with the word that records it.
pub(super) struct SequenceNumber {
    sequence: u64,
    slot: U256,
    word: U256,
    field: Field,
}

impl SequenceNumber {
    /// Loads a number of the thing's current generation.
    pub(super) fn load(frame: &mut Frame<'_>, thing: &Thing, sequence: u64) -> Result<Self> {
        let field = Field::new(u16::from(sequence.to_le_bytes()[0] & 7).saturating_mul(32), 32);
        let slot = slot_of(frame, thing, U256::from(thing.generation()), sequence >> 3)?;
        Ok(Self { sequence, slot, word: frame.load(THINGS_ADDRESS, slot)?, field })
    }

    /// Loads the number of a meter's record. A meter cannot restart its numbers, so each has only one bit.
    pub(super) fn load_of_meter(frame: &mut Frame<'_>, thing: &Thing, key_hash: U256, sequence: u64) -> Result<Self> {
        let field = Field::new(sequence.to_le_bytes()[0].into(), 1);
        let slot = slot_of(frame, thing, key_hash, sequence >> 8)?;
        Ok(Self { sequence, slot, word: frame.load(THINGS_ADDRESS, slot)?, field })
    }

    /// Returns the fingerprint of the message that has used the number, or zero.
    pub(super) fn fingerprint(&self) -> u32 {
        self.field.get(self.word).saturating_to()
    }

    /// Rejects a message with this fingerprint if the number is used.
    pub(super) fn check_unused(&self, fingerprint: u32) -> Checked<()> {
        let sequence = self.sequence;
        match self.fingerprint() {
            0 => Ok(()),
            known if known == fingerprint => Err(RejectionCode::Replayed.because(&IThings::Replayed { sequence })),
            _ => Err(RejectionCode::Replayed.because(&IThings::SequenceReused { sequence })),
        }
    }

    /// Records that a message with this fingerprint has used the number.
    pub(super) fn use_for(self, frame: &mut Frame<'_>, fingerprint: u32) -> Result<()> {
        frame.store(THINGS_ADDRESS, self.slot, self.field.set_u64(self.word, fingerprint.into()))
    }
}

/// Returns the slot of a word in one of a thing's series of numbers.
fn slot_of(frame: &mut Frame<'_>, thing: &Thing, series: U256, index: u64) -> Result<U256> {
    let words = frame.mapping_of(offset(thing.slot, SEQUENCES), series)?;
    frame.mapping_of(words, U256::from(index))
}
