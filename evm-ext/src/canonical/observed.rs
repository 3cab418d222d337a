//! Reads the words of an `Observed` log in place, because a general ABI decoder copies each of them several times.
//!
//! ```text
//! topics   signature, source, subject, mapping ID
//! data     time, time source, trust level, possible duplicate, offset of the values, offset of the contents
//! value    property, kind, number (or the index of its content), exponent, unit
//! ```
//!
//! Only the Semantics precompile emits this log, so the reader checks offsets and lengths, but not padding.
use alloy_primitives::{B256, Bytes, Log, U256};
use alloy_sol_types::SolEvent;
use pervade_chainspec::params::SEMANTICS_ADDRESS;
use pervade_contracts::ISemantics::{Observed, ValueKind};
use pervade_storage::{ObservationOrigin, ObservationRecord};

type Word = [u8; 32];

/// The number of words before the arrays.
const HEAD_WORDS: usize = 6;
/// The number of words in a value.
const VALUE_WORDS: usize = 5;

/// A view of an `Observed` log.
pub(super) struct ObservedLog<'a> {
    source: &'a B256,
    subject: &'a B256,
    mapping_id: &'a B256,
    head: &'a [Word; HEAD_WORDS],
    values: &'a [[Word; VALUE_WORDS]],
    /// The elements of the array that has the contents of Text and Bytes values.
    contents: Sequence<'a>,
}

impl<'a> ObservedLog<'a> {
    /// Returns `None` unless the log is an `Observed` log of the Semantics precompile.
    pub(super) fn new(log: &'a Log) -> Option<Self> {
        let [signature, source, subject, mapping_id] = log.topics() else { return None };
        if log.address != SEMANTICS_ADDRESS || *signature != Observed::SIGNATURE_HASH {
            return None;
        }
        let data: &[u8] = &log.data.data;
        let head = words(data).first_chunk::<HEAD_WORDS>()?;
        let [.., values_offset, contents_offset] = head;
        let values = Sequence::at(data, values_offset)?;
        let values = words(values.rest).as_chunks::<VALUE_WORDS>().0.get(..values.length)?;
        Some(Self { source, subject, mapping_id, head, values, contents: Sequence::at(data, contents_offset)? })
    }

    /// Appends one record for each value. `position` is the index of the log in its block.
    pub(super) fn append_to(&self, records: &mut Vec<ObservationRecord>, position: u32, transaction: u32) {
        let [time, time_source, trust_level, possible_duplicate, ..] = self.head;
        records.extend(self.values.iter().map(|[property, kind, number, exponent, unit]| {
            let kind = last_byte(kind);
            let has_content = kind == ValueKind::Text as u8 || kind == ValueKind::Bytes as u8;
            let unit = unit.split(|byte| *byte == 0).next().unwrap_or_default();
            ObservationRecord {
                origin: ObservationOrigin::Observed,
                transaction,
                log: Some(position),
                source: *self.source,
                fleet: None,
                mapping_id: *self.mapping_id,
                subject: *self.subject,
                property: B256::new(*property),
                kind,
                number: if has_content { U256::ZERO } else { U256::from_be_bytes(*number) },
                exponent: last_byte(exponent).cast_signed(),
                time_ms: U256::from_be_bytes(*time).saturating_to(),
                time_source: last_byte(time_source),
                trust_level: last_byte(trust_level),
                possible_duplicate: last_byte(possible_duplicate) != 0,
                unit: String::from_utf8_lossy(unit).into_owned(),
                data: if has_content { self.content(number).unwrap_or_default() } else { Bytes::new() },
            }
        }));
    }

    fn content(&self, index: &Word) -> Option<Bytes> {
        let offsets = words(self.contents.rest).get(..self.contents.length)?;
        let content = Sequence::at(self.contents.rest, offsets.get(size(index)?)?)?;
        content.rest.get(..content.length).map(Bytes::copy_from_slice)
    }
}

/// An array or byte string: its length, and all bytes after that length.
struct Sequence<'a> {
    length: usize,
    rest: &'a [u8],
}

impl<'a> Sequence<'a> {
    fn at(bytes: &'a [u8], offset: &Word) -> Option<Self> {
        let (length, rest) = bytes.get(size(offset)?..)?.split_first_chunk::<32>()?;
        Some(Self { length: size(length)?, rest })
    }
}

fn words(bytes: &[u8]) -> &[Word] {
    bytes.as_chunks::<32>().0
}

fn size(word: &Word) -> Option<usize> {
    usize::try_from(U256::from_be_bytes(*word)).ok()
}

const fn last_byte(word: &Word) -> u8 {
    word[31]
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::I256;
    use pervade_contracts::ISemantics::{TimeSource, TrustLevel, Value};
    use proptest::{collection::vec, prelude::*};

    /// Decodes a log with alloy's ABI decoder.
    fn expected_records(log: &Log) -> Vec<ObservationRecord> {
        let event = Observed::from_log(log).unwrap();
        let records = event.observations().into_iter().map(|observation| ObservationRecord {
            origin: ObservationOrigin::Observed,
            transaction: 2,
            log: Some(7),
            source: event.source,
            fleet: None,
            mapping_id: event.mappingId,
            subject: observation.subject,
            property: observation.property,
            kind: observation.kind as u8,
            number: observation.number.into_raw(),
            exponent: observation.exponent,
            time_ms: observation.timeMs,
            time_source: observation.timeSource as u8,
            trust_level: event.trustLevel as u8,
            possible_duplicate: event.possibleDuplicate,
            unit: observation.unit,
            data: observation.data,
        });
        records.collect()
    }

    proptest! {
        #[test]
        fn reads_what_the_abi_decoder_reads(
            names in any::<[[u8; 32]; 3]>(),
            time_ms in any::<u64>(),
            time_source in 0..3u8,
            trust_level in 0..4u8,
            possible_duplicate in any::<bool>(),
            values in vec((0..6u8, any::<[[u8; 32]; 2]>(), any::<i8>(), "[a-z]{0,32}", vec(any::<u8>(), 0..70)), 0..5),
            cut in any::<prop::sample::Index>(),
        ) {
            let mut event = Observed {
                source: B256::new(names[0]),
                subject: B256::new(names[1]),
                mappingId: B256::new(names[2]),
                timeMs: time_ms,
                timeSource: TimeSource::try_from(time_source).unwrap(),
                trustLevel: TrustLevel::try_from(trust_level).unwrap(),
                possibleDuplicate: possible_duplicate,
                values: Vec::new(),
                data: Vec::new(),
            };
            for (kind, [property, number], exponent, unit, content) in values {
                let value = Value {
                    property: B256::new(property),
                    kind: ValueKind::try_from(kind).unwrap(),
                    number: I256::from_raw(U256::from_be_bytes(number)),
                    exponent,
                    unit: Value::unit_word(&unit),
                };
                event.push_value(value, || Bytes::from(content));
            }
            let mut log = Log { address: SEMANTICS_ADDRESS, data: event.encode_log_data() };
            let mut records = Vec::new();
            ObservedLog::new(&log).unwrap().append_to(&mut records, 7, 2);
            prop_assert_eq!(records, expected_records(&log));

            let foreign = Log { address: alloy_primitives::Address::ZERO, data: log.data.clone() };
            prop_assert!(ObservedLog::new(&foreign).is_none());

            // The head is followed by the length of the values, the values, and the length of the contents.
            let required_bytes = 32 * (HEAD_WORDS + 1 + VALUE_WORDS * event.values.len() + 1);
            log.data.data = log.data.data.slice(..cut.index(required_bytes));
            prop_assert!(ObservedLog::new(&log).is_none());
        }
    }
}
