//! The filter and the response of `pervade_getEvents`, the feed from which sinks and exports read.
//!
//! A page ends at a position in the chain, so its cursor is valid on every node. What repeats among readings is
//! listed once per page, and each reading is a short array that refers to those lists.
use crate::{
    AgreementEvent, CorrectionChange, EventId, HistoryGap, RequestOperation, RequestStatus, TimeSource, TrustLevel,
};
use alloc::{
    collections::BTreeSet,
    format,
    string::{String, ToString},
    vec::Vec,
};
use alloy_primitives::{Address, B256, Bytes, I256, U64, U256, hex};
use serde::{Deserialize, Serialize, Serializer};

/// The exponent of the coordinates in a position.
const DEGREES_EXPONENT: i8 = -7;

/// A kind of event that the chain produces. A node returns only the kinds that a client names, so new kinds do not
/// affect existing clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum EventKind {
    /// An observation.
    Reading,
    /// A call of a trigger's action.
    Firing,
    /// A status of a request that has an outcome.
    Request,
    /// A tombstone of a private stream.
    Erasure,
    /// A step of an agreement.
    Agreement,
    /// A correction of readings that is made, accepted or withdrawn.
    Correction,
}

/// The readings that a page of events has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ReadingView {
    /// All readings as they were published.
    Original,
    /// All but the repeats. No later block changes such a page, so its client applies the corrections itself.
    Distinct,
    /// All but the repeats, with the corrections that the node applies now.
    Corrected,
}

/// The argument of `pervade_getEvents`. An event must match one value from each list that applies to its kind and is not
/// empty.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct EventFilter {
    /// The kinds of events to return.
    pub kinds: Vec<EventKind>,
    /// The contracts whose logs to return. No other list applies to them.
    pub contract: Vec<Address>,
    /// The things of readings, firings, requests and agreements.
    pub source: Vec<B256>,
    /// The fleets of those things.
    pub fleet: Vec<B256>,
    /// The subjects of readings and firings.
    pub subject: Vec<B256>,
    /// The properties of readings.
    pub property: Vec<B256>,
    /// The readings to return. The default is [`ReadingView::Distinct`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub view: Option<ReadingView>,
    /// A correction with a mapping. The page then has only the readings of its range, as it leaves them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub correction: Option<U64>,
    /// The first block, or `None` for the first one that the node retains.
    pub from_block: Option<U64>,
    /// The first event, instead of the first block. With it, a page can end within a block.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from_event: Option<EventId>,
    /// The `lastBlock` of an earlier page. The call fails if the node has another block with that number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub known_block: Option<KnownBlock>,
    /// Whether to include the private readings that the node holds. With it, a page can end within a block.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub private: bool,
    /// Whether to return only private readings, and to find them without their blocks, which the node may have pruned.
    /// Their positions then have a block number, but not the true transaction and log.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub without_blocks: bool,
    /// The members whose private readings to leave out, so that the page does not wait for their batches.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub except_owners: Vec<u32>,
    /// The private streams whose readings to leave out, for the same reason.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub except_streams: BTreeSet<B256>,
    /// The private stream whose readings are the only readings to return.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub only_stream: Option<B256>,
    /// The member whose private readings are the only readings to return.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub only_owner: Option<u32>,
    /// The last block, or `None` for the head.
    pub to_block: Option<U64>,
    /// The earliest event time of readings, in Unix milliseconds.
    pub from_time_ms: Option<U64>,
    /// The event time at which the range of readings ends, in Unix milliseconds. It is not included.
    pub to_time_ms: Option<U64>,
    /// The number of events after which the page ends with the current block.
    pub limit: Option<U64>,
}

/// A block that a client has read. Its hash also commits to all earlier blocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct KnownBlock {
    /// The block's number.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Quantity"))]
    pub number: U64,
    /// The block's hash.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Hash"))]
    pub hash: B256,
}

/// The events of a range of blocks.
///
/// It has all matches from `fromBlock` or `fromEvent` up to but not including `nextEvent`, which is in `nextBlock`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct EventPage {
    /// The hash of the chain's genesis block.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Hash"))]
    pub genesis_hash: B256,
    /// The first block of the range.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Quantity"))]
    pub from_block: U64,
    /// The block in which the next page starts.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Quantity"))]
    pub next_block: U64,
    /// The position at which the next page starts.
    #[serde(default)]
    #[cfg_attr(feature = "schemars", schemars(with = "String"))]
    pub next_event: EventId,
    /// The last block before that position, or the block within which it is. An empty range or a pruned block has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_block: Option<KnownBlock>,
    /// The private stream whose batch at `nextEvent` the node has not received yet, if the page ends for that reason.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Hash"))]
    pub waiting_for: Option<B256>,
    /// The member that owns that stream.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waiting_for_owner: Option<u32>,
    /// The member whose private messages took the most time, if the page ends because its time is up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub slow_owner: Option<u32>,
    /// The streams of `exceptStreams` whose batches the node waits for, each with the last block that it can serve.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "schemars", schemars(with = "Vec<(crate::schema::Hash, crate::schema::Quantity)>"))]
    pub stalled: Vec<(B256, U64)>,
    /// The periods of the private messages on this page that were rejected, and so have no readings.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rejected: Vec<HistoryGap>,
    /// The latest block whose events the node can return.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Quantity"))]
    pub head: U64,
    /// The sources and subjects to which readings refer.
    #[cfg_attr(feature = "schemars", schemars(with = "Vec<crate::schema::Hash>"))]
    pub names: Vec<B256>,
    /// The IDs of the devices with private readings, each after the index of its tag in `names`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub device_ids: Vec<(usize, String)>,
    /// The fields to which readings refer.
    pub fields: Vec<ReadingField>,
    /// The blocks in the range that have events, in ascending order.
    pub blocks: Vec<BlockEvents>,
}

/// The events of one block.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct BlockEvents {
    /// The block number.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Quantity"))]
    pub number: U64,
    /// The block's timestamp, in Unix seconds.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Quantity"))]
    pub timestamp: U64,
    /// The readings, in chain order.
    pub readings: Vec<CompactReading>,
    /// The private readings, in chain order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub batches: Vec<BatchReadings>,
    /// The other events, in chain order.
    pub logs: Vec<LoggedEvent>,
}

/// Readings of one batch of a private stream.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct BatchReadings {
    /// The number of the batch in its stream.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Quantity"))]
    pub batch: U64,
    /// The readings, each after the position of its message among those of its device in the batch. Their transaction
    /// and log are those of the commitment, and their index counts the values of the message.
    pub readings: Vec<(u8, CompactReading)>,
}

/// The type of a reading's value (`ISemantics.ValueKind`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub enum ReadingKind {
    /// A decimal number.
    Number,
    /// A string.
    Text,
    /// A boolean.
    Bool,
    /// A byte string.
    Bytes,
    /// A latitude and a longitude.
    Position,
}

impl ReadingKind {
    /// Converts the ABI value.
    pub fn from_abi(value: u8) -> Option<Self> {
        [Self::Number, Self::Text, Self::Bool, Self::Bytes, Self::Position].get(usize::from(value)).copied()
    }

    /// Returns the name in JSON.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Number => "number",
            Self::Text => "text",
            Self::Bool => "bool",
            Self::Bytes => "bytes",
            Self::Position => "position",
        }
    }

    /// Formats a value exactly: a decimal number, the string itself, `true` or `false`, `0x` and hex digits, or
    /// `LATITUDE,LONGITUDE` in degrees.
    pub fn format(self, number: I256, exponent: i8, data: &[u8]) -> String {
        match self {
            Self::Number => format_decimal(number, exponent),
            Self::Text => String::from_utf8_lossy(data).into_owned(),
            Self::Bool => (!number.is_zero()).to_string(),
            Self::Bytes => hex::encode_prefixed(data),
            Self::Position => {
                let latitude = number.asr(128);
                let longitude = number.wrapping_shl(128).asr(128);
                [latitude, longitude].map(|degrees| format_decimal(degrees, DEGREES_EXPONENT)).join(",")
            }
        }
    }
}

/// Formats `number * 10^exponent` without an exponent, keeping trailing zeros.
fn format_decimal(number: I256, exponent: i8) -> String {
    let magnitude = number.unsigned_abs();
    // Formatting 64 bits is several times faster.
    let mut text = u64::try_from(magnitude).map_or_else(|_| magnitude.to_string(), |small| small.to_string());
    let places = usize::from(exponent.unsigned_abs());
    if exponent < 0 {
        if text.len() <= places {
            text = format!("{text:0>width$}", width = places + 1);
        }
        text.insert(text.len() - places, '.');
    } else if !number.is_zero() {
        text.extend(core::iter::repeat_n('0', places));
    }
    if number.is_negative() {
        text.insert(0, '-');
    }
    text
}

/// The attributes that many readings have in common.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct ReadingField {
    /// The mapping that decoded the reading.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Hash"))]
    pub mapping_id: B256,
    /// The fleet of the source, if it is an instance.
    #[cfg_attr(feature = "schemars", schemars(with = "Option<crate::schema::Hash>"))]
    pub fleet: Option<B256>,
    /// The keccak-256 hash of the property's IRI.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Hash"))]
    pub property: B256,
    /// The property's IRI, or `None` if the mapping's model is not available.
    pub iri: Option<String>,
    /// The type of the value.
    pub kind: ReadingKind,
    /// The unit, as a UCUM code.
    pub unit: String,
    /// The origin of the reading's time.
    pub time_source: TimeSource,
    /// The strength of the proof behind the reading.
    pub trust_level: TrustLevel,
    /// Whether the gateway could not rule out that the message had already been published.
    pub possible_duplicate: bool,
    /// A correction that covers the reading, and that the view does not apply. The view `distinct` names none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub correction: Option<u64>,
    /// The correction that has decoded the reading again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub decoded_by: Option<u64>,
}

/// A reading, which is an array of its members in JSON.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "schemars", schemars(with = "(u32, Option<u32>, u32, usize, usize, usize, u64, String)"))]
pub struct CompactReading {
    /// The index of the transaction in the block.
    pub transaction: u32,
    /// The index of the log in the block, or `None` if the reading was decoded from calldata.
    pub log: Option<u32>,
    /// The position among all values of that log or calldata, starting at 1. It does not depend on the filter.
    pub index: u32,
    /// The index of the source in [`EventPage::names`].
    pub source: usize,
    /// The index of the subject in [`EventPage::names`].
    pub subject: usize,
    /// The index in [`EventPage::fields`].
    pub field: usize,
    /// The event time, in Unix milliseconds.
    pub time_ms: u64,
    /// The value, as [`ReadingKind::format`] returns it.
    pub value: String,
}

impl Serialize for CompactReading {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self { transaction, log, index, source, subject, field, time_ms, value } = self;
        (transaction, log, index, source, subject, field, time_ms, value).serialize(serializer)
    }
}

/// An event that corresponds to one log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct LoggedEvent {
    /// The index of the transaction in the block.
    pub transaction: u32,
    /// The index of the log in the block.
    pub log: u32,
    /// The hash of the transaction.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Hash"))]
    pub transaction_hash: B256,
    /// The thing that the event concerns, if any.
    #[cfg_attr(feature = "schemars", schemars(with = "Option<crate::schema::Hash>"))]
    pub thing: Option<B256>,
    /// The contents of the event.
    pub detail: EventDetail,
}

/// The contents of a `LoggedEvent`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub enum EventDetail {
    /// A call of a trigger's action, with a firing or a notice.
    Firing {
        /// The trigger.
        #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Quantity"))]
        trigger_id: U256,
        /// The `IThings.FiringKind` in lower case, such as `triggered`.
        kind: String,
        /// The number of the firing, or zero for a notice.
        #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Quantity"))]
        number: U64,
        /// The number of firings that were dropped since the previous call.
        #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Quantity"))]
        dropped: U64,
        /// The subject, if the firing has one.
        #[cfg_attr(feature = "schemars", schemars(with = "Option<crate::schema::Hash>"))]
        subject: Option<B256>,
        /// The value, as a decimal number.
        value: String,
        /// The time of the firing, in Unix milliseconds.
        #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Quantity"))]
        time_ms: U64,
        /// Whether the reading was older than one that the trigger had already seen.
        late: bool,
        /// Whether the action succeeded.
        succeeded: bool,
    },
    /// A new status of a request that is no longer open.
    Request {
        /// The request.
        #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Quantity"))]
        request_id: U256,
        /// The contract that created the request.
        #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Address"))]
        requester: Address,
        /// The operation.
        operation: RequestOperation,
        /// The name of the affordance.
        affordance: String,
        /// The new status.
        status: RequestStatus,
        /// The failure code, or zero.
        code: u16,
        /// The keccak-256 hash of the result that the callback receives.
        #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Hash"))]
        result_hash: B256,
        /// The response before any mapping, if the transaction is the `report` call that settled the request.
        #[cfg_attr(feature = "schemars", schemars(with = "Option<crate::schema::Bytes>"))]
        response: Option<Bytes>,
    },
    /// A tombstone of a private stream. The readings that it covers must be deleted.
    Erasure {
        /// The stream.
        #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Hash"))]
        stream: B256,
        /// The tag of the device, or `None` for all devices.
        #[cfg_attr(feature = "schemars", schemars(with = "Option<crate::schema::Hash>"))]
        device: Option<B256>,
        /// The first UTC day of the erased messages, counted from 1970.
        first_day: u32,
        /// The last such day.
        last_day: u32,
        /// The last batch that the tombstone covers.
        #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Quantity"))]
        through_batch: U64,
        /// The exceptions, whose readings agreements still need. A later tombstone covers them.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        spared: Vec<SparedDays>,
    },
    /// Readings that are left out: a disputed batch, batches that the node may no longer fetch, batches before the page
    /// that a grant makes readable, or the contract events that the index has skipped in a block. The last kind follows
    /// the block's logs, and has no transaction.
    Gap {
        /// The private stream, or `None` for contract events.
        #[cfg_attr(feature = "schemars", schemars(with = "Option<crate::schema::Hash>"))]
        stream: Option<B256>,
        /// The number of the first missing batch, or `None` for contract events.
        #[cfg_attr(feature = "schemars", schemars(with = "Option<crate::schema::Quantity>"))]
        batch: Option<U64>,
        /// The start of the gap, in Unix milliseconds.
        #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Quantity"))]
        first_time_ms: U64,
        /// Its end, which is included.
        #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Quantity"))]
        last_time_ms: U64,
        /// For a grant, the block of the first batch. A client lacks nothing if it has read that block from a page
        /// whose `head` had already reached the grant.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[cfg_attr(feature = "schemars", schemars(with = "Option<crate::schema::Quantity>"))]
        batch_block: Option<U64>,
    },
    /// A step of an agreement.
    Agreement(AgreementEvent),
    /// A correction that has been made, accepted or withdrawn.
    Correction(CorrectionChange),
    /// A log of a contract.
    Contract {
        /// The contract.
        #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Address"))]
        address: Address,
        /// The log's topics.
        #[cfg_attr(feature = "schemars", schemars(with = "Vec<crate::schema::Hash>"))]
        topics: Vec<B256>,
        /// The log's data, or `None` if it is too large.
        #[cfg_attr(feature = "schemars", schemars(with = "Option<crate::schema::Bytes>"))]
        data: Option<Bytes>,
    },
}

/// Days that a tombstone leaves out.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct SparedDays {
    /// The tag of the device, or `None` for all devices.
    #[cfg_attr(feature = "schemars", schemars(with = "Option<crate::schema::Hash>"))]
    pub device: Option<B256>,
    /// The first UTC day, counted from 1970.
    pub first_day: u32,
    /// The last such day.
    pub last_day: u32,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_values_exactly() {
        let number = |number: i64, exponent| ReadingKind::Number.format(I256::try_from(number).unwrap(), exponent, &[]);
        let cases =
            [(2_150, -2, "21.50"), (-5, -3, "-0.005"), (15, -2, "0.15"), (0, -1, "0.0"), (0, 2, "0"), (-7, 2, "-700")];
        for (mantissa, exponent, text) in cases {
            assert_eq!(number(mantissa, exponent), text);
        }
        assert_eq!(ReadingKind::Number.format(I256::MIN, 0, &[]), I256::MIN.to_string());
        // The text is "0." and 128 decimal places.
        assert_eq!(number(1, i8::MIN).len(), 130);
        let packed = B256::from_slice(&[(-339_249_000_i128).to_be_bytes(), (-5_i128).to_be_bytes()].concat());
        let position = ReadingKind::Position.format(I256::from_be_bytes(packed.0), 0, &[]);
        assert_eq!(position, "-33.9249000,-0.0000005");
        assert_eq!(ReadingKind::Bytes.format(I256::ZERO, 0, &[0, 255]), "0x00ff");
        assert_eq!(ReadingKind::Bool.format(I256::ONE, 0, &[]), "true");
    }

    #[test]
    fn reading_matches_golden_json() {
        let golden = r#"[1,null,2,3,4,5,6,"7.0"]"#;
        let reading: CompactReading = serde_json::from_str(golden).unwrap();
        assert_eq!((reading.index, reading.field, reading.time_ms), (2, 5, 6));
        assert_eq!(serde_json::to_string(&reading).unwrap(), golden);
    }
}
