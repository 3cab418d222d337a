//! Converts between `Observed` logs and observations.
use crate::{
    ISemantics::{Observation, Observed, Value, ValueKind},
    addresses::SEMANTICS_ADDRESS,
};
use alloc::{string::String, vec::Vec};
use alloy_primitives::{B256, Bytes, I256, Log};
use alloy_sol_types::SolEvent;

impl Observed {
    /// Decodes a log. Returns `None` unless it is an `Observed` log of the Semantics precompile.
    pub fn from_log(log: &Log) -> Option<Self> {
        if log.address != SEMANTICS_ADDRESS || log.topics().first() != Some(&Self::SIGNATURE_HASH) {
            return None;
        }
        Self::decode_log_data(&log.data).ok()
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
    use alloy_primitives::Address;
    use alloy_sol_types::SolValue;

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
