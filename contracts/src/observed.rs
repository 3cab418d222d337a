//! Converts between `Observed` logs and observations.
use crate::{
    ISemantics::{Observation, Observed, Value, ValueKind},
    addresses::SEMANTICS_ADDRESS,
};
use alloc::{string::String, vec, vec::Vec};
use alloy_primitives::{B256, Bytes, I256, Log, LogData, U256};
use alloy_sol_types::SolEvent;

impl Observed {
    /// Decodes a log. Returns `None` unless it is an `Observed` log of the Semantics precompile.
    pub fn from_log(log: &Log) -> Option<Self> {
        if log.address != SEMANTICS_ADDRESS || log.topics().first() != Some(&Self::SIGNATURE_HASH) {
            return None;
        }
        Self::decode_log_data(&log.data).ok()
    }

    /// Returns the same as [`SolEvent::encode_log_data`]. The usual log, which has no text or bytes, is written directly.
    pub fn to_log_data(&self) -> LogData {
        if !self.data.is_empty() {
            return self.encode_log_data();
        }
        let word = |number: U256| number.to_be_bytes::<32>();
        // The head has six words. Each array then starts with its length, and a value has five words.
        let values_offset = size_of::<[B256; 6]>();
        let values_bytes = self.values.len().saturating_mul(size_of::<[B256; 5]>()).saturating_add(size_of::<B256>());
        let data_offset = values_offset.saturating_add(values_bytes);

        let mut bytes = Vec::with_capacity(data_offset.saturating_add(size_of::<B256>()));
        let head = [
            word(U256::from(self.timeMs)),
            word(U256::from(self.timeSource as u8)),
            word(U256::from(self.trustLevel as u8)),
            word(U256::from(u8::from(self.possibleDuplicate))),
            word(U256::from(values_offset)),
            word(U256::from(data_offset)),
            word(U256::from(self.values.len())),
        ];
        bytes.extend_from_slice(head.as_flattened());
        for value in &self.values {
            let mut exponent = [if value.exponent < 0 { u8::MAX } else { 0 }; 32];
            exponent[31] = value.exponent.cast_unsigned();
            let kind = word(U256::from(value.kind as u8));
            let words = [value.property.0, kind, word(value.number.into_raw()), exponent, value.unit.0];
            bytes.extend_from_slice(words.as_flattened());
        }
        bytes.extend_from_slice(&word(U256::ZERO));
        LogData::new_unchecked(vec![Self::SIGNATURE_HASH, self.source, self.subject, self.mappingId], bytes.into())
    }

    /// Returns the observations that the log holds, in order.
    pub fn observations(&self) -> Vec<Observation> {
        self.values.iter().map(|value| self.observation(value)).collect()
    }

    /// Appends the value of an observation that has the log's subject and time.
    pub fn push(&mut self, observation: Observation) {
        let Observation { property, kind, number, exponent, data, unit, .. } = observation;
        self.push_value(Value { property, kind, number, exponent, unit: Value::unit_word(&unit) }, || data);
    }

    /// Appends a value, with its `data` if it is of a kind that has any.
    pub fn push_value(&mut self, mut value: Value, data: impl FnOnce() -> Bytes) {
        if has_data(value.kind) {
            value.number = I256::try_from(self.data.len()).unwrap_or_default();
            self.data.push(data());
        }
        self.values.push(value);
    }

    fn observation(&self, value: &Value) -> Observation {
        let (number, data) = if has_data(value.kind) {
            let data = usize::try_from(value.number).ok().and_then(|index| self.data.get(index));
            (I256::ZERO, data.cloned().unwrap_or_default())
        } else {
            (value.number, Bytes::new())
        };
        let unit = value.unit.split(|byte| *byte == 0).next().unwrap_or_default();
        Observation {
            subject: self.subject,
            property: value.property,
            kind: value.kind,
            number,
            exponent: value.exponent,
            data,
            unit: String::from_utf8_lossy(unit).into_owned(),
            timeMs: self.timeMs,
            timeSource: self.timeSource,
        }
    }
}

impl Value {
    /// Returns a unit's code as a log holds it.
    pub fn unit_word(unit: &str) -> B256 {
        let mut word = B256::ZERO;
        word.iter_mut().zip(unit.bytes()).for_each(|(target, byte)| *target = byte);
        word
    }
}

fn has_data(kind: ValueKind) -> bool {
    matches!(kind, ValueKind::Text | ValueKind::Bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ISemantics::{TimeSource, TrustLevel};
    use alloy_primitives::{Address, keccak256};
    use alloy_sol_types::SolValue;

    #[test]
    fn direct_encoding_equals_that_of_the_library() {
        let mut state = B256::with_last_byte(117);
        let mut random = || {
            state = keccak256(state);
            state
        };
        for case in 0..200 {
            let choices = random();
            let mut event = Observed {
                source: random(),
                subject: random(),
                mappingId: random(),
                timeMs: u64::from_be_bytes(*random().0.first_chunk().unwrap()),
                timeSource: TimeSource::try_from(choices[0] % 3).unwrap(),
                trustLevel: TrustLevel::try_from(choices[1] % 4).unwrap(),
                possibleDuplicate: choices[2] < 128,
                values: Vec::new(),
                data: Vec::new(),
            };
            for _ in 0..choices[3] % 5 {
                let kind = ValueKind::try_from(random()[0] % 5).unwrap();
                let number = I256::from_be_bytes(random().0);
                let exponent = random()[0].cast_signed();
                let value = Value { property: random(), kind, number, exponent, unit: random() };
                event.push_value(value, || Bytes::from_static(b"open"));
            }
            assert_eq!(event.to_log_data(), event.encode_log_data(), "case {case}");
        }
    }

    #[test]
    fn observations_survive_the_log() {
        let observation = |kind, number: i64, data: &'static [u8], unit: &str| Observation {
            subject: B256::repeat_byte(2),
            property: B256::repeat_byte(kind as u8),
            kind,
            number: I256::try_from(number).unwrap(),
            exponent: 0,
            data: data.into(),
            unit: unit.into(),
            timeMs: 7,
            timeSource: TimeSource::Message,
        };
        let observations = [
            observation(ValueKind::Text, 0, b"open", ""),
            observation(ValueKind::Number, -5, b"", &"m".repeat(31)),
            observation(ValueKind::Bytes, 0, b"\0\x01", ""),
        ];
        let mut event = Observed {
            source: B256::repeat_byte(1),
            subject: B256::repeat_byte(2),
            mappingId: B256::repeat_byte(3),
            timeMs: 7,
            timeSource: TimeSource::Message,
            trustLevel: TrustLevel::Quorum,
            possibleDuplicate: true,
            values: Vec::new(),
            data: Vec::new(),
        };
        observations.iter().for_each(|observation| event.push(observation.clone()));
        let log = |address| Log { address, data: event.encode_log_data() };
        let decoded = Observed::from_log(&log(SEMANTICS_ADDRESS)).unwrap();
        assert_eq!(decoded.observations().abi_encode(), observations.to_vec().abi_encode());
        assert!(Observed::from_log(&log(Address::repeat_byte(9))).is_none(), "any contract can emit this event");
    }
}
