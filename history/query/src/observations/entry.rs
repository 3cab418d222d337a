//! Adds to indexed observations their provenance: the block, transaction and log with which a client can prove them.
use crate::{HistoryError, HistoryStores, private::latest_state};
use alloy_consensus::Transaction as _;
use alloy_primitives::{Address, B256, U64};
use alloy_sol_types::SolEvent;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::IThings;
use pervade_evm_ext::{canonical::value_json, mapping};
use pervade_rpc_types::{ObservationEntry, ObservedValue, REPLAY_DESCRIPTION, SourceLog, TimeSource, TrustLevel};
use pervade_semantics::MappingCache;
use pervade_storage::{
    IndexedObservation, ObservationOrigin, ObservationRecord, Receipt, Storage, StorageError, Transaction,
    TransactionLocation,
};
use serde_json::value::RawValue;
use std::collections::BTreeMap;

/// The JSON names of the observation origins, in declaration order.
const ORIGINS: [&str; 5] = ["observed", "event", "call", "translation", REDECODED];
pub(super) const REDECODED: &str = "redecoded";
/// The JSON names of `ISemantics.ValueKind`, in declaration order.
const KINDS: [&str; 5] = ["number", "text", "bool", "bytes", "position"];
/// The size of the cache of one call or subscription.
const LABELS_BYTES_MAX: usize = 1 << 20;

/// What entries show of a mapping.
struct MappingLabels {
    /// The IRIs of the model's properties.
    iris: BTreeMap<B256, String>,
    marks_replays: bool,
}

/// A builder for response entries, which caches the data that they share.
#[derive(Default)]
pub struct EntryBuilder {
    labels: MappingCache<MappingLabels, LABELS_BYTES_MAX>,
    /// The transaction of the previous entry. A batch has hundreds of observations.
    last: Option<Provenance>,
}

/// A transaction with its block and receipt.
struct Provenance {
    at: TransactionLocation,
    block_hash: B256,
    timestamp: u64,
    transaction: Transaction,
    from: Address,
    receipt: Receipt,
    /// The number of logs of the earlier transactions in the block.
    logs_before: u64,
}

impl Provenance {
    fn read(storage: &Storage, at: TransactionLocation) -> Result<Self, StorageError> {
        let missing = || match storage.first_block() {
            first if at.block_number < first => StorageError::BlockPruned { number: at.block_number, first },
            _ => corrupt(at),
        };
        let (transaction, from) = storage.transaction(at)?.ok_or_else(missing)?;
        let (receipt, _, logs_before) = storage.receipt(at)?.ok_or_else(missing)?;
        let timestamp = storage.header(at.block_number)?.ok_or_else(missing)?.timestamp;
        let block_hash = storage.block_hash(at.block_number)?.ok_or_else(missing)?;
        Ok(Self { at, block_hash, timestamp, transaction, from, receipt, logs_before })
    }

    fn log(&self, index: u32) -> Result<SourceLog, StorageError> {
        let position =
            u64::from(index).checked_sub(self.logs_before).and_then(|position| usize::try_from(position).ok());
        let log = position.and_then(|position| self.receipt.logs.get(position)).ok_or_else(|| corrupt(self.at))?;
        let topics = log.topics().to_vec();
        let data = log.data.data.clone();
        Ok(SourceLog { address: log.address, topics, data, log_index: U64::from(index) })
    }

    /// Returns the gateway that submitted the batch, if the transaction is a direct call of `ingest`.
    fn gateway(&self) -> Option<Address> {
        let mut logs = self.receipt.logs.iter().rev().filter(|log| log.address == THINGS_ADDRESS);
        let is_batch = logs.any(|log| log.topics().first() == Some(&IThings::BatchIngested::SIGNATURE_HASH));
        (is_batch && self.transaction.to() == Some(THINGS_ADDRESS)).then_some(self.from)
    }
}

fn corrupt(at: TransactionLocation) -> StorageError {
    let reason = format!("transaction {} of block {} or its log is missing", at.index, at.block_number);
    StorageError::Corrupt { column: "observations", reason }
}

impl EntryBuilder {
    /// Builds the entries of a page. With `skips_pruned`, those whose block was pruned since the query are left out.
    pub(crate) fn entries(
        &mut self,
        stores: &HistoryStores,
        found: &[IndexedObservation],
        skips_pruned: bool,
    ) -> Result<Vec<ObservationEntry>, HistoryError> {
        let entries = found.iter().map(|found| self.build(stores, found.block, &found.record));
        let is_pruned =
            |entry: &Result<_, _>| matches!(entry, Err(HistoryError::Storage(StorageError::BlockPruned { .. })));
        entries.filter(|entry| !(skips_pruned && is_pruned(entry))).collect()
    }

    /// Builds a single entry. It keeps no transaction in memory, because a subscription lives for a long time.
    pub fn entry(
        &mut self,
        stores: &HistoryStores,
        block_number: u64,
        record: &ObservationRecord,
    ) -> Result<ObservationEntry, HistoryError> {
        let entry = self.build(stores, block_number, record);
        self.last = None;
        entry
    }

    /// Builds an entry, and keeps its transaction for the next one.
    pub(crate) fn build(
        &mut self,
        stores: &HistoryStores,
        block_number: u64,
        record: &ObservationRecord,
    ) -> Result<ObservationEntry, HistoryError> {
        let entry = self.without_provenance(stores, block_number, record)?;
        let at = TransactionLocation { block_number, index: record.transaction };
        let known = self.last.take().filter(|last| last.at == at);
        let provenance = &*self.last.insert(known.map_or_else(|| Provenance::read(stores.storage(), at), Ok)?);
        Ok(ObservationEntry {
            block_hash: provenance.block_hash,
            block_timestamp: U64::from(provenance.timestamp),
            transaction_hash: *provenance.transaction.tx_hash(),
            transaction_index: U64::from(record.transaction),
            from: provenance.from,
            to: provenance.transaction.to(),
            gateway: entry.trust_level.filter(|level| *level == TrustLevel::Gateway).and_then(|_| provenance.gateway()),
            log: record.log.map(|index| provenance.log(index)).transpose()?,
            input: matches!(record.origin, ObservationOrigin::Call | ObservationOrigin::Translation)
                .then(|| provenance.transaction.input().clone()),
            ..entry
        })
    }

    /// Builds the members of an entry that do not need its block.
    pub(crate) fn without_provenance(
        &mut self,
        stores: &HistoryStores,
        block_number: u64,
        record: &ObservationRecord,
    ) -> Result<ObservationEntry, HistoryError> {
        let iri = self.iri(stores, record.mapping_id, record.property)?;
        Ok(ObservationEntry {
            block_number: U64::from(block_number),
            origin: ORIGINS.get(record.origin as usize).copied().unwrap_or("unknown").into(),
            source: record.source,
            fleet: record.fleet,
            possible_duplicate: record.possible_duplicate,
            replayed: self.labels.get(&record.mapping_id).is_some_and(|labels| labels.marks_replays),
            trust_level: TrustLevel::from_abi(record.trust_level).filter(|level| *level != TrustLevel::None),
            mapping_id: record.mapping_id,
            observation: ObservedValue {
                subject: record.subject,
                property: record.property,
                iri,
                kind: KINDS.get(usize::from(record.kind)).copied().unwrap_or("unknown").into(),
                value: RawValue::from_string(value_json(record))?,
                unit: record.unit.clone(),
                number: record.number.into(),
                exponent: record.exponent,
                data: record.data.clone(),
                time_ms: U64::from(record.time_ms),
                time_source: TimeSource::from_abi(record.time_source).unwrap_or_default(),
            },
            ..ObservationEntry::default()
        })
    }

    /// Returns the IRI of a property from the model of a mapping.
    pub(crate) fn iri(
        &mut self,
        stores: &HistoryStores,
        mapping_id: B256,
        property: B256,
    ) -> Result<Option<String>, HistoryError> {
        if self.labels.get(&mapping_id).is_none() {
            let stored = mapping(stores.spec(), stores.storage().latest_view(), mapping_id)?;
            let document = latest_state(stores).mapping_documents(mapping_id)?.into_iter().next().unwrap_or_default();
            let marks_replays =
                String::from_utf8_lossy(&document).contains(&format!(r#""description":"{REPLAY_DESCRIPTION}"#));
            let bytes = stored.as_ref().map_or(0, |stored| stored.mapping.model().memory_bytes());
            let iris = stored.map(|stored| stored.iris().map(|(id, iri)| (id, iri.to_owned())).collect());
            self.labels.insert(mapping_id, MappingLabels { iris: iris.unwrap_or_default(), marks_replays }, bytes);
        }
        Ok(self.labels.get(&mapping_id).and_then(|labels| labels.iris.get(&property)).cloned())
    }
}
