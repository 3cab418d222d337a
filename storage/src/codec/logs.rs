//! The stored encodings of a receipt's logs.
//!
//! Release 0.4.0 stores an RLP list. The packed encoding leaves out the padding of ABI words, and whatever a log shares
//! with the previous one, which is most of it in a batch of readings. The first byte tells the two apart.
//!
//! ```text
//! logs   the byte 0, followed by each log
//! log    RLP integer   2 * the number of topics + 1 if the address follows
//!        20 bytes      the address, unless it is that of the previous log
//!        RLP integer   the length of the data
//!        words         the topics
//!        words         the data's whole 32-byte words
//!        remainder     the rest of the data, up to 31 bytes
//! words  one tag byte for each word, followed by the bytes of each word that its tag does not give
//! tag    0 to 32       the word starts with that many bytes of the word at the same place in the previous log, or of zero
//!        33 to 65      the word starts with tag - 33 zero bytes
//!        66            the word equals the preceding word
//! ```
use super::RecordCursor;
use crate::StorageError;
use alloy_primitives::{Address, B256, Log, U256};
use alloy_rlp::Encodable;
use pervade_chainspec::ProtocolVersion;

/// The first byte of packed logs. No RLP list starts with it.
const PACKED: u8 = 0;
const WORD_BYTES: usize = 32;
/// The tag of a word that equals its counterpart in the previous log.
const TAG_UNCHANGED: u8 = 32;
/// The first of the tags that count leading zeros.
const TAG_ZEROS: u8 = 33;
/// The tag of a word that equals the preceding one, as a subject usually equals the source.
const TAG_REPEAT: u8 = 66;

type Word = [u8; WORD_BYTES];
const ZERO: Word = [0; WORD_BYTES];

/// The encoding in which logs are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LogEncoding {
    /// An RLP list, which every release reads.
    Rlp,
    /// The packed encoding, which release 0.4.0 cannot read.
    Packed,
}

impl LogEncoding {
    /// Returns the best encoding for a database whose stamp ends with `version`. Release 0.4.0 refuses version 4.
    pub(crate) fn for_stamp(version: ProtocolVersion) -> Self {
        if version < ProtocolVersion::V4 { Self::Rlp } else { Self::Packed }
    }

    /// Appends the encoding of `logs`, which must be the end of a record.
    pub(crate) fn encode(self, logs: &[Log], out: &mut Vec<u8>) {
        match self {
            Self::Rlp => {
                // The logs of a fleet take megabytes, which a growing buffer would copy several times.
                out.reserve(alloy_rlp::list_length::<Log, Log>(logs));
                alloy_rlp::encode_list::<Log, Log>(logs, out);
            }
            Self::Packed => {
                out.push(PACKED);
                let empty: Log = Log::default();
                for (log, previous) in logs.iter().zip(std::iter::once(&empty).chain(logs)) {
                    pack_log(log, previous, out);
                }
            }
        }
    }
}

/// Decodes logs in either encoding.
pub(crate) fn decode_logs(bytes: &[u8]) -> Result<Vec<Log>, StorageError> {
    let Some(packed) = bytes.strip_prefix(&[PACKED]) else {
        let mut cursor = RecordCursor::new("receipts", bytes);
        let logs = cursor.rlp()?;
        return cursor.end().map(|()| logs);
    };
    let mut cursor = RecordCursor::new("receipts", packed);
    let empty: Log = Log::default();
    let mut logs = Vec::new();
    while !cursor.is_empty() {
        let log = unpack_log(&mut cursor, logs.last().unwrap_or(&empty))?;
        logs.push(log);
    }
    Ok(logs)
}

fn pack_log(log: &Log, previous: &Log, out: &mut Vec<u8>) {
    let has_address = log.address != previous.address;
    let head: usize = log.topics().len().saturating_mul(2) | usize::from(has_address);
    head.encode(out);
    if has_address {
        out.extend_from_slice(log.address.as_slice());
    }
    let data: &[u8] = &log.data.data;
    data.len().encode(out);

    pack_words(topic_words(log), topic_words(previous), out);
    pack_words(data_words(log), data_words(previous), out);
    out.extend_from_slice(data.as_chunks::<WORD_BYTES>().1);
}

fn unpack_log(cursor: &mut RecordCursor<'_>, previous: &Log) -> Result<Log, StorageError> {
    let head: usize = cursor.rlp()?;
    let address = if head & 1 == 1 { Address::from(cursor.array::<20>()?) } else { previous.address };
    let data_bytes: usize = cursor.rlp()?;

    // Taking the tags first checks the counts before they size any buffer.
    let tags = cursor.take(head / 2)?;
    let mut topics = Vec::with_capacity(tags.len());
    unpack_words(cursor, tags, topic_words(previous), |word| topics.push(B256::new(*word)))?;

    let tags = cursor.take(data_bytes / WORD_BYTES)?;
    let mut data: Vec<u8> = Vec::with_capacity(data_bytes);
    unpack_words(cursor, tags, data_words(previous), |word| data.extend_from_slice(word))?;
    data.extend_from_slice(cursor.take(data_bytes % WORD_BYTES)?);
    Ok(Log::new_unchecked(address, topics, data.into()))
}

fn topic_words(log: &Log) -> impl ExactSizeIterator<Item = &Word> {
    log.topics().iter().map(|topic| &topic.0)
}

fn data_words(log: &Log) -> impl ExactSizeIterator<Item = &Word> {
    let data: &[u8] = &log.data.data;
    data.as_chunks::<WORD_BYTES>().0.iter()
}

/// Appends `words`. Their `counterparts` are the words at the same places in the previous log.
fn pack_words<'a>(
    words: impl ExactSizeIterator<Item = &'a Word>,
    mut counterparts: impl Iterator<Item = &'a Word>,
    out: &mut Vec<u8>,
) {
    let tags = out.len()..out.len().saturating_add(words.len());
    out.resize(tags.end, TAG_UNCHANGED);
    let mut preceding = &ZERO;
    for (tag_at, word) in tags.zip(words) {
        let counterpart = counterparts.next().unwrap_or(&ZERO);
        if word != counterpart {
            let shared = common_prefix(word, counterpart);
            let zeros = common_prefix(word, &ZERO);
            let (tag, given) = if word == preceding {
                (TAG_REPEAT, WORD_BYTES)
            } else if shared > zeros {
                (shared, usize::from(shared))
            } else {
                (TAG_ZEROS.saturating_add(zeros), usize::from(zeros))
            };
            out[tag_at] = tag;
            out.extend_from_slice(&word[given..]);
        }
        preceding = word;
    }
}

/// Calls `each` with the word of every tag.
fn unpack_words<'a>(
    cursor: &mut RecordCursor<'_>,
    tags: &[u8],
    mut counterparts: impl Iterator<Item = &'a Word>,
    mut each: impl FnMut(&Word),
) -> Result<(), StorageError> {
    let mut preceding = ZERO;
    for &tag in tags {
        let counterpart = counterparts.next().unwrap_or(&ZERO);
        // Most words are unchanged, and need no copy of a variable length.
        if tag == TAG_UNCHANGED {
            each(counterpart);
            preceding = *counterpart;
            continue;
        }
        let (mut word, given) = match tag {
            0..=TAG_UNCHANGED => (*counterpart, usize::from(tag)),
            TAG_ZEROS..TAG_REPEAT => (ZERO, usize::from(tag.saturating_sub(TAG_ZEROS))),
            TAG_REPEAT => (preceding, WORD_BYTES),
            _ => return Err(cursor.corrupt(format!("unknown tag {tag} in a log"))),
        };
        let rest = &mut word[given..];
        let stored = cursor.take(rest.len())?;
        rest.copy_from_slice(stored);
        each(&word);
        preceding = word;
    }
    Ok(())
}

/// Returns the number of leading bytes in which two words agree.
fn common_prefix(one: &Word, other: &Word) -> u8 {
    let difference = U256::from_be_bytes(*one) ^ U256::from_be_bytes(*other);
    (difference.leading_zeros() / 8) as u8
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::hex;
    use proptest::{collection::vec, prelude::*};

    fn encoded(encoding: LogEncoding, logs: &[Log]) -> Vec<u8> {
        let mut bytes = Vec::new();
        encoding.encode(logs, &mut bytes);
        bytes
    }

    /// Generates words that often have padding, and often share a prefix or all bytes with each other.
    fn words(count_max: usize) -> impl Strategy<Value = Vec<Word>> {
        let word = (0..3_u8, 0..=WORD_BYTES, 0..3_u8).prop_map(|(start, length, end)| {
            let mut word = [end; WORD_BYTES];
            word[..length].fill(start);
            word
        });
        vec(word, 0..=count_max)
    }

    fn any_logs() -> impl Strategy<Value = Vec<Log>> {
        let log = (0..3_u8, words(4), words(9), vec(any::<u8>(), 0..WORD_BYTES)).prop_map(
            |(address, topics, words, rest)| {
                let topics = topics.into_iter().map(B256::new).collect();
                let data: Vec<u8> = [words.as_flattened(), rest.as_slice()].concat();
                Log::new_unchecked(Address::repeat_byte(address), topics, data.into())
            },
        );
        vec(log, 0..6)
    }

    #[test]
    fn packed_logs_match_golden_bytes() {
        let log = |thing: u8, time: u64, value: u64| {
            let topics = [0xee, thing, thing].map(B256::repeat_byte).to_vec();
            let mut data = [time, value].map(|number| U256::from(number).to_be_bytes::<WORD_BYTES>()).concat();
            data.push(0xdd);
            Log::new_unchecked(Address::repeat_byte(0xaa), topics, data.into())
        };
        let logs = [log(1, 0x11_2233, 0x4455), log(2, 0x11_2234, 0x66)];
        let [event, first, second] = ["ee", "01", "02"].map(|byte| byte.repeat(WORD_BYTES));
        let address = "aa".repeat(20);
        let golden = [
            "00".to_owned(),
            // Three topics, an address and 65 bytes of data. Its words have 29 and 30 leading zeros.
            format!("07 {address} 41 212142 {event} {first} 3e3f 112233 4455 dd"),
            // The event is unchanged. The time shares 31 bytes with the previous one, and the value has 31 zeros.
            format!("06 41 202142 {second} 1f40 34 66 dd"),
        ];
        let bytes = encoded(LogEncoding::Packed, &logs);
        assert_eq!(hex::encode(&bytes), golden.concat().replace(' ', ""));
        assert_eq!(decode_logs(&bytes).unwrap(), logs);
    }

    #[test]
    fn rejects_invalid_tags_and_lengths() {
        // An unknown tag, a word without its last byte, data of 2^64 - 1 bytes, and a byte after an RLP list.
        for invalid in ["00028043", "00028040", "008088ffffffffffffffff", "c000"] {
            assert!(decode_logs(&hex::decode(invalid).unwrap()).is_err(), "{invalid}");
        }
    }

    #[test]
    fn logs_are_packed_only_once_release_0_4_0_refuses_the_database() {
        assert_eq!(LogEncoding::for_stamp(ProtocolVersion::V3), LogEncoding::Rlp);
        assert_eq!(LogEncoding::for_stamp(ProtocolVersion::V4), LogEncoding::Packed);
    }

    proptest! {
        #[test]
        fn both_encodings_give_the_logs_of_the_rlp_library(logs in any_logs()) {
            let rlp = alloy_rlp::encode(&logs);
            prop_assert_eq!(&encoded(LogEncoding::Rlp, &logs), &rlp);
            prop_assert_eq!(&decode_logs(&rlp).unwrap(), &logs);
            prop_assert_eq!(&decode_logs(&encoded(LogEncoding::Packed, &logs)).unwrap(), &logs);
        }

        #[test]
        fn damaged_logs_never_cause_a_panic(logs in any_logs(), at in any::<usize>(), byte in any::<u8>()) {
            let mut bytes = encoded(LogEncoding::Packed, &logs);
            let at = at % bytes.len();
            bytes[at] = byte;
            let _ = decode_logs(&bytes);
        }
    }
}
