//! [`SequenceNumber`]: the record of which sequence numbers a thing has used, and for which messages.
//!
//! A message leaves its [`fingerprint`](pervade_contracts::sequence::fingerprint) in the first free one of three places.
//! Each is 32 bits from bit `32 (s & 7)` of a word of the mapping at `keccak256(generation . thing + 6)`:
//!
//! ```text
//! key of the word, in limbs of 64 bits from the lowest
//! [s >> 3, 0,    0,           0]   the first message with the number s
//! [s >> 3, day,  0,           1]   after a restart of the numbers, the first one of its UTC day
//! [s,      time, fingerprint, 2]   any other
//! ```
//!
//! No place is ever cleared, so a copy meets its fingerprint before it meets a free place. A message costs at most three
//! loads and one new slot, however often its device restarts, and eight messages usually share a slot. The sender pays
//! for each new slot, which discourages filling the state with sparse words.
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
use pervade_contracts::private::day_of;

/// One use of a sequence number, with the word that records it.
pub(super) struct SequenceNumber {
    sequence: u64,
    slot: U256,
    word: U256,
    field: Field,
}

impl SequenceNumber {
    /// Loads the first use of a number in the thing's current generation.
    pub(super) fn load(frame: &mut Frame<'_>, thing: &Thing, sequence: u64) -> Result<Self> {
        Self::load_at(frame, thing, sequence, U256::from(sequence >> 3))
    }

    /// Loads the place that has a message's fingerprint, or else the one that would get it.
    pub(super) fn load_for(
        frame: &mut Frame<'_>,
        thing: &Thing,
        sequence: u64,
        time_ms: u64,
        fingerprint: u32,
    ) -> Result<Self> {
        let mut number = Self::load(frame, thing, sequence)?;
        if !frame.rules().features.restarted_numbers {
            return Ok(number);
        }

        let of_day = [sequence >> 3, day_of(time_ms / 1_000).into(), 0, 1];
        let of_message = [sequence, time_ms, fingerprint.into(), 2];
        for key in [of_day, of_message] {
            if number.fingerprint() == 0 || number.fingerprint() == fingerprint {
                break;
            }
            number = Self::load_at(frame, thing, sequence, U256::from_limbs(key))?;
        }
        Ok(number)
    }

    fn load_at(frame: &mut Frame<'_>, thing: &Thing, sequence: u64, key: U256) -> Result<Self> {
        let field = Field::new(u16::from(sequence.to_le_bytes()[0] & 7).saturating_mul(32), 32);
        let slot = slot_of(frame, thing, U256::from(thing.generation()), key)?;
        Ok(Self { sequence, slot, word: frame.load(THINGS_ADDRESS, slot)?, field })
    }

    /// Loads the number of a meter's record. A meter cannot restart its numbers, so each has only one bit.
    pub(super) fn load_of_meter(frame: &mut Frame<'_>, thing: &Thing, key_hash: U256, sequence: u64) -> Result<Self> {
        let field = Field::new(sequence.to_le_bytes()[0].into(), 1);
        let slot = slot_of(frame, thing, key_hash, U256::from(sequence >> 8))?;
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
fn slot_of(frame: &mut Frame<'_>, thing: &Thing, series: U256, key: U256) -> Result<U256> {
    let words = frame.mapping_of(offset(thing.slot, SEQUENCES), series)?;
    frame.mapping_of(words, key)
}
