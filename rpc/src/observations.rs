//! `pervade_getAssetHistory` and `pervade_getObservations`, which query the observation index and add each
//! observation's provenance.
use crate::{
    RpcError,
    api::{Api, Json, Module, heavy, json},
    block_id::BlockNumber,
    limits::{OBSERVATION_VALUES_MAX, OBSERVATION_WAIT_MAX, OBSERVATIONS_MAX},
    params::{Fixed, Number, Number64},
};
use alloy_consensus::Transaction as _;
use alloy_primitives::{B256, U64, U256};
use jsonrpsee::server::RegisterMethodError;
use pervade_contracts::trust_level_of;
use pervade_evm_ext::{canonical::value_json, mapping};
use pervade_rpc_types::{ObservationEntry, ObservationPage, ObservedValue, SourceLog, TimeSource, TrustLevel};
use pervade_storage::{
    Direction, ObservationFilter, ObservationOrigin, ObservationPosition, ObservationRecord, StorageError,
    TransactionLocation,
};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use std::collections::BTreeMap;

/// The JSON names of the observation origins, in declaration order.
const ORIGINS: [&str; 4] = ["observed", "event", "call", "translation"];
/// The JSON names of `ISemantics.ValueKind`, in declaration order.
const KINDS: [&str; 5] = ["number", "text", "bool", "bytes", "position"];

pub(crate) fn register(module: &mut Module) -> Result<(), RegisterMethodError> {
    heavy(module, "pervade_getAssetHistory", 2, |api, arguments| {
        let subject: B256 = arguments.required::<Fixed<32>>(0)?.into();
        let range = arguments.optional::<RangeArguments>(1)?.unwrap_or_default();
        page(api, 1, ObservationFilter { subjects: vec![subject], ..ObservationFilter::default() }, range)
    })?;
    heavy(module, "pervade_getObservations", 1, |api, arguments| {
        let ObservationQuery { filter, range } = arguments.optional::<ObservationQuery>(0)?.unwrap_or_default();
        page(api, 0, filter.check(0)?, range)
    })
}

/// The block range and the pagination of a query.
#[derive(Deserialize, Default)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
struct RangeArguments {
    from_block: Option<BlockNumber>,
    to_block: Option<BlockNumber>,
    cursor: Option<Number>,
    limit: Option<Number64>,
    order: Order,
}

/// The sort order of a query.
#[derive(Deserialize, Default, Clone, Copy, PartialEq, Eq, Debug)]
#[serde(rename_all = "camelCase")]
enum Order {
    #[default]
    OldestFirst,
    NewestFirst,
}

/// The argument of `pervade_getObservations`.
#[derive(Default)]
struct ObservationQuery {
    filter: FilterArguments,
    range: RangeArguments,
}

impl<'de> Deserialize<'de> for ObservationQuery {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize, Default)]
        #[serde(default, rename_all = "camelCase", deny_unknown_fields)]
        struct Fields {
            subject: OneOrMore,
            source: OneOrMore,
            property: OneOrMore,
            from_block: Option<BlockNumber>,
            to_block: Option<BlockNumber>,
            cursor: Option<Number>,
            limit: Option<Number64>,
            order: Order,
        }
        let Fields { subject, source, property, from_block, to_block, cursor, limit, order } =
            Fields::deserialize(deserializer)?;
        Ok(Self {
            filter: FilterArguments { subject, source, property },
            range: RangeArguments { from_block, to_block, cursor, limit, order },
        })
    }
}

/// An observation filter. Every given criterion must match at least one of its values.
#[derive(Deserialize, Default, Clone)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct FilterArguments {
    subject: OneOrMore,
    source: OneOrMore,
    property: OneOrMore,
}

/// A criterion, which is `null`, a hash or a list of hashes.
#[derive(Default, Clone)]
struct OneOrMore(Vec<B256>);

impl<'de> Deserialize<'de> for OneOrMore {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        #[serde(untagged)]
        enum Either {
            One(B256),
            More(Vec<B256>),
        }
        Ok(Self(match Option::<Either>::deserialize(deserializer)? {
            None => Vec::new(),
            Some(Either::One(hash)) => vec![hash],
            Some(Either::More(hashes)) => hashes,
        }))
    }
}

impl FilterArguments {
    /// Validates the criteria and returns a filter that covers all blocks.
    pub(crate) fn check(self, argument: usize) -> Result<ObservationFilter, RpcError> {
        let lists = [self.subject.0, self.source.0, self.property.0];
        if lists.iter().any(|list| list.len() > OBSERVATION_VALUES_MAX) {
            let reason = format!("a filter accepts at most {OBSERVATION_VALUES_MAX} subjects, sources or properties");
            return Err(RpcError::argument(argument, reason));
        }
        let [subjects, sources, properties] = lists;
        Ok(ObservationFilter { subjects, sources, properties, last: u64::MAX, ..ObservationFilter::default() })
    }
}

/// Returns whether an observation matches a filter, regardless of its block.
pub(crate) fn fits(filter: &ObservationFilter, record: &ObservationRecord) -> bool {
    let any = |list: &[B256], value: &B256| list.is_empty() || list.contains(value);
    any(&filter.subjects, &record.subject)
        && any(&filter.sources, &record.source)
        && any(&filter.properties, &record.property)
}

fn page(api: &Api, argument: usize, filter: ObservationFilter, range: RangeArguments) -> Result<Json, RpcError> {
    let head = api.storage().head().number();
    let resolve = |bound: Option<BlockNumber>, default| match bound {
        None => default,
        Some(BlockNumber::Earliest) => 0,
        Some(BlockNumber::Latest | BlockNumber::Pending) => head,
        Some(BlockNumber::Number(number)) => number,
    };
    let (first, last) = (resolve(range.from_block, 0), resolve(range.to_block, head));
    if first > last {
        return Err(RpcError::InvalidParams { reason: "invalid block range params" });
    }
    if last > head {
        return Err(RpcError::InvalidParams { reason: "block range extends beyond current head block" });
    }
    let resume_at = match range.cursor {
        Some(Number(cursor)) => Some(position(cursor).ok_or_else(|| RpcError::argument(argument, "invalid cursor"))?),
        None => None,
    };
    let limit = range.limit.map_or(OBSERVATIONS_MAX, |Number64(limit)| {
        usize::try_from(limit).unwrap_or(usize::MAX).clamp(1, OBSERVATIONS_MAX)
    });
    // The index lags slightly behind the head. Wait, so that a client that has just seen a block also finds it here.
    api.storage().wait_until_indexed(last, OBSERVATION_WAIT_MAX);
    let next = api.storage().next_unindexed_block().ok_or(RpcError::NotIndexed)?;
    let (first, last) = (first.max(api.storage().first_indexed_block()), last.min(next.saturating_sub(1)));
    let (oldest, newest) =
        (ObservationPosition { block: first, ordinal: 0 }, ObservationPosition { block: last, ordinal: u32::MAX });
    let traversal = match range.order {
        Order::OldestFirst => (Direction::Forward, resume_at.map_or(oldest, |cursor| cursor.max(oldest)), last),
        Order::NewestFirst => (Direction::Backward, resume_at.map_or(newest, |cursor| cursor.min(newest)), first),
    };
    let (direction, from, end_block) = traversal;
    let found = api.storage().observations(&ObservationFilter { direction, from, last: end_block, ..filter }, limit)?;
    let mut entries = EntryBuilder::default();
    let mut observations = Vec::with_capacity(found.found.len());
    for (position, record) in &found.found {
        observations.push(entries.entry(api, position.block, record)?);
    }
    let (from_block, to_block) = (U64::from(first), U64::from(last));
    json(&ObservationPage { from_block, to_block, observations, next: found.next.map(cursor) })
}

/// Encodes a position as a cursor: the block number, followed by 32 bits for the ordinal in the block.
fn cursor(position: ObservationPosition) -> U256 {
    (U256::from(position.block) << 32) | U256::from(position.ordinal)
}

fn position(cursor: U256) -> Option<ObservationPosition> {
    let block = u64::try_from(cursor >> 32).ok()?;
    let ordinal = u32::try_from(cursor & U256::from(u32::MAX)).ok()?;
    Some(ObservationPosition { block, ordinal })
}

/// A builder for response entries, which caches the data that they share.
#[derive(Default)]
pub(crate) struct EntryBuilder {
    /// The property IRIs of each mapping.
    iris: BTreeMap<B256, BTreeMap<B256, String>>,
}

/// The maximum number of mappings in the IRI cache. When it is full, it is cleared.
const IRI_CACHE_MAX: usize = 1_024;

impl EntryBuilder {
    pub(crate) fn entry(
        &mut self,
        api: &Api,
        block_number: u64,
        record: &ObservationRecord,
    ) -> Result<ObservationEntry, RpcError> {
        let storage = api.storage();
        let at = TransactionLocation { block_number, index: record.transaction };
        let missing = || StorageError::Corrupt {
            column: "observations",
            reason: format!("transaction {} of block {block_number} is missing", record.transaction),
        };
        let header = storage.header(block_number)?.ok_or_else(missing)?;
        let block_hash = storage.block_hash(block_number)?.ok_or_else(missing)?;
        let (transaction, from) = storage.transaction(at)?.ok_or_else(missing)?;
        let mut attestation = None;
        let log = match record.log {
            None => None,
            Some(index) => {
                let (receipt, _, logs_before) = storage.receipt(at)?.ok_or_else(missing)?;
                let log_index =
                    u64::from(index).checked_sub(logs_before).and_then(|log_index| usize::try_from(log_index).ok());
                attestation = log_index.and_then(|log_index| trust_level_of(&receipt.logs, log_index));
                let log = log_index.and_then(|log_index| receipt.logs.get(log_index)).ok_or_else(missing)?;
                Some(SourceLog {
                    address: log.address,
                    topics: log.topics().to_vec(),
                    data: log.data.data.clone(),
                    log_index: U64::from(index),
                })
            }
        };
        Ok(ObservationEntry {
            block_number: U64::from(block_number),
            block_hash,
            block_timestamp: U64::from(header.timestamp),
            transaction_hash: *transaction.tx_hash(),
            transaction_index: U64::from(record.transaction),
            from,
            to: transaction.to(),
            origin: ORIGINS.get(record.origin as usize).copied().unwrap_or("unknown").into(),
            source: record.source,
            trust_level: attestation.and_then(|(trust_level, _)| TrustLevel::from_abi(trust_level)),
            gateway: attestation.and_then(|(_, gateway)| gateway),
            mapping_id: record.mapping_id,
            observation: ObservedValue {
                subject: record.subject,
                property: record.property,
                iri: self.iri(api, record)?,
                kind: KINDS.get(usize::from(record.kind)).copied().unwrap_or("unknown").into(),
                value: RawValue::from_string(value_json(record))?,
                unit: record.unit.clone(),
                number: record.number.into(),
                exponent: record.exponent,
                data: record.data.clone(),
                time_ms: U64::from(record.time_ms),
                time_source: TimeSource::from_abi(record.time_source).unwrap_or_default(),
            },
            input: matches!(record.origin, ObservationOrigin::Call | ObservationOrigin::Translation)
                .then(|| transaction.input().clone()),
            log,
        })
    }

    fn iri(&mut self, api: &Api, record: &ObservationRecord) -> Result<Option<String>, RpcError> {
        if !self.iris.contains_key(&record.mapping_id) {
            let stored = mapping(api.spec(), api.storage().latest_view(), record.mapping_id)?;
            if self.iris.len() >= IRI_CACHE_MAX {
                self.iris.clear();
            }
            let iris = stored.map(|stored| stored.iris().map(|(id, iri)| (id, iri.to_owned())).collect());
            self.iris.insert(record.mapping_id, iris.unwrap_or_default());
        }
        Ok(self.iris.get(&record.mapping_id).and_then(|iris| iris.get(&record.property)).cloned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cursor_round_trips_and_rejects_invalid_values() {
        for original in [ObservationPosition::default(), ObservationPosition { block: u64::MAX, ordinal: u32::MAX }] {
            assert_eq!(position(cursor(original)), Some(original));
        }
        assert_eq!(position(U256::MAX), None);
    }

    #[test]
    fn criterion_accepts_hash_or_bounded_list() {
        let hash = |byte: u8| B256::repeat_byte(byte);
        let parse = |text: String| serde_json::from_str::<FilterArguments>(&text).unwrap().check(0);
        let one = parse(format!("{{\"subject\":\"{}\",\"source\":null}}", hash(1))).unwrap();
        assert_eq!((one.subjects, one.sources, one.last), (vec![hash(1)], vec![], u64::MAX));
        let list = |count| format!("{{\"property\":[{}]}}", vec![format!("\"{}\"", hash(2)); count].join(","));
        assert_eq!(parse(list(OBSERVATION_VALUES_MAX)).unwrap().properties.len(), OBSERVATION_VALUES_MAX);
        assert!(parse(list(OBSERVATION_VALUES_MAX + 1)).unwrap_err().to_string().contains("at most 64"));
        for invalid in ["{\"subject\":5}", "{\"subject\":\"0x12\"}", "{\"topic\":null}"] {
            assert!(serde_json::from_str::<FilterArguments>(invalid).is_err(), "{invalid}");
        }
        let query = format!("{{\"source\":\"{}\",\"fromBlock\":\"0x5\",\"limit\":\"0x2\"}}", hash(3));
        let query: ObservationQuery = serde_json::from_str(&query).unwrap();
        assert_eq!((query.filter.source.0, query.range.limit), (vec![hash(3)], Some(Number64(2))));
    }
}
