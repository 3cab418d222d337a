//! The compact encodings of what a contract is owed. They are RLP lists, in which small numbers take little space.
use crate::{
    PrecompileError,
    slots::word,
    things::{
        IThings::{Firing, FiringKind},
        Result,
    },
};
use alloy_primitives::{B256, Bytes, I256, U256};
use alloy_rlp::{Decodable, RlpDecodable, RlpEncodable};
use pervade_contracts::ISemantics::{DecodedMessage, Observation};

/// An entry of a contract's mailbox.
#[derive(Debug, Clone, RlpEncodable, RlpDecodable)]
pub(super) struct Mail {
    pub(super) trigger: U256,
    /// The entry's index in its trigger's outbox, which shows whether that has been discarded since.
    pub(super) index: u64,
    /// Whether the contract has been called with this firing before.
    pub(super) is_retry: bool,
    pub(super) firing: PackedFiring,
}

/// A [`Firing`]. The XOR of two names is zero, and therefore short, in the usual case that they are equal.
#[derive(Debug, Clone, RlpEncodable, RlpDecodable)]
pub(super) struct PackedFiring {
    kind: u8,
    number: u64,
    dropped: u64,
    thing_xor_watched: U256,
    subject_xor_thing: U256,
    value: U256,
    exponent: u8,
    time_ms: u64,
    is_late: bool,
}

impl PackedFiring {
    /// Packs a firing of a trigger on the thing `watched`.
    pub(super) fn new(firing: &Firing, watched: B256) -> Self {
        Self {
            kind: firing.kind as u8,
            number: firing.number,
            dropped: firing.dropped,
            thing_xor_watched: word(firing.thing ^ watched),
            subject_xor_thing: word(firing.subject ^ firing.thing),
            value: to_zigzag(firing.value),
            exponent: firing.exponent.cast_unsigned(),
            time_ms: firing.timeMs,
            is_late: firing.late,
        }
    }

    /// Returns the event time in Unix milliseconds, or `None` for a notice.
    pub(super) fn event_ms(&self) -> Option<u64> {
        (self.number != 0).then_some(self.time_ms)
    }

    pub(super) fn unpack(&self, watched: B256) -> Firing {
        let thing = B256::from(self.thing_xor_watched) ^ watched;
        Firing {
            kind: FiringKind::try_from(self.kind).unwrap_or(FiringKind::__Invalid),
            number: self.number,
            dropped: self.dropped,
            thing,
            subject: B256::from(self.subject_xor_thing) ^ thing,
            value: from_zigzag(self.value),
            exponent: self.exponent.cast_signed(),
            timeMs: self.time_ms,
            late: self.is_late,
        }
    }
}

/// A [`DecodedMessage`], with the firing that it has caused.
#[derive(Debug, RlpEncodable, RlpDecodable)]
pub(super) struct PackedMessage {
    firing: PackedFiring,
    mapping: B256,
    trust_level: u8,
    sequence: u64,
    possible_duplicate: bool,
    values: Vec<PackedValue>,
}

#[derive(Debug, RlpEncodable, RlpDecodable)]
struct PackedValue {
    subject_xor_thing: U256,
    property: B256,
    kind: u8,
    number: U256,
    exponent: u8,
    data: Bytes,
    unit: String,
    time_ms: u64,
    time_source: u8,
}

impl PackedMessage {
    pub(super) fn new(firing: &Firing, message: DecodedMessage, watched: B256) -> Self {
        let pack = |value: Observation| PackedValue {
            subject_xor_thing: word(value.subject ^ firing.thing),
            property: value.property,
            kind: value.kind as u8,
            number: to_zigzag(value.number),
            exponent: value.exponent.cast_unsigned(),
            data: value.data,
            unit: value.unit,
            time_ms: value.timeMs,
            time_source: value.timeSource as u8,
        };
        Self {
            firing: PackedFiring::new(firing, watched),
            mapping: message.mappingId,
            trust_level: message.trustLevel as u8,
            sequence: message.sequence,
            possible_duplicate: message.possibleDuplicate,
            values: message.values.into_iter().map(pack).collect(),
        }
    }

    pub(super) fn unpack(self, watched: B256) -> Result<(Firing, DecodedMessage)> {
        let firing = self.firing.unpack(watched);
        let mut values = Vec::with_capacity(self.values.len());
        for value in self.values {
            values.push(Observation {
                subject: B256::from(value.subject_xor_thing) ^ firing.thing,
                property: value.property,
                kind: value.kind.try_into().map_err(PrecompileError::internal)?,
                number: from_zigzag(value.number),
                exponent: value.exponent.cast_signed(),
                data: value.data,
                unit: value.unit,
                timeMs: value.time_ms,
                timeSource: value.time_source.try_into().map_err(PrecompileError::internal)?,
            });
        }
        let message = DecodedMessage {
            thing: firing.thing,
            mappingId: self.mapping,
            trustLevel: self.trust_level.try_into().map_err(PrecompileError::internal)?,
            sequence: self.sequence,
            timeMs: firing.timeMs,
            late: firing.late,
            possibleDuplicate: self.possible_duplicate,
            values,
        };
        Ok((firing, message))
    }
}

/// Decodes the first item of stored bytes, and moves past it.
pub(super) fn decode<T: Decodable>(bytes: &mut &[u8]) -> Result<T> {
    T::decode(bytes).map_err(PrecompileError::internal)
}

/// Maps 0, -1, 1, -2 and so on to 0, 1, 2, 3, as Protocol Buffers do.
fn to_zigzag(number: I256) -> U256 {
    number.into_raw().wrapping_shl(1) ^ number.asr(255).into_raw()
}

fn from_zigzag(word: U256) -> I256 {
    let magnitude = word.wrapping_shr(1);
    I256::from_raw(if word.bit(0) { !magnitude } else { magnitude })
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::hex;

    #[test]
    fn zigzag_keeps_small_numbers_small_and_covers_the_range() {
        let cases = [(I256::ZERO, U256::ZERO), (I256::MINUS_ONE, U256::ONE), (I256::MIN, U256::MAX)];
        for (number, word) in cases.into_iter().chain([(I256::MAX, U256::MAX - U256::ONE)]) {
            assert_eq!(to_zigzag(number), word);
            assert_eq!(from_zigzag(word), number);
        }
    }

    #[test]
    fn firing_of_the_watched_thing_has_its_golden_bytes() {
        let thing = B256::repeat_byte(7);
        let firing = Firing {
            kind: FiringKind::Cleared,
            number: 2,
            dropped: 0,
            thing,
            subject: thing,
            value: I256::unchecked_from(-3),
            exponent: -2,
            timeMs: 0x1234,
            late: true,
        };
        let mail =
            Mail { trigger: U256::from(9), index: 4, is_retry: false, firing: PackedFiring::new(&firing, thing) };
        let bytes = alloy_rlp::encode(mail);
        assert_eq!(bytes, hex!("d0 09 04 80 cc 01 02 80 80 80 05 81fe 821234 01"));
        assert_eq!(decode::<Mail>(&mut &bytes[..]).unwrap().firing.unpack(thing), firing);
    }
}
