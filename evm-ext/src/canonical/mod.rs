//! Extracts observations from executed blocks for the observation index.
//!
//! ```text
//!  block, receipts ──► for each transaction: its calldata, then its logs in order
//!                        0x…7103: Observed ─────────────────► one record per value
//!                                 EventBound, CallBound ────► update the bindings for later logs and calls
//!                        other contracts, if bound ─────────► decoded by the mapping, within the budget
//! ```
//!
//! - The output is a pure function of the block, its receipts, earlier bindings and the immutable mappings. It is not
//!   part of consensus, and execution never depends on it.
//! - A log is decoded with the binding that was in effect when it was emitted. Calldata is decoded with the binding
//!   from before its transaction. Internal calls and reverted transactions are ignored.
//! - The source of a bound contract's observations is that contract: its deployer created the binding, and only its own
//!   code can emit its logs. Nobody can impersonate another contract, thing or account.
//! - The work is limited by [`pervade_chainspec::params::CANONICAL_WORK_PER_GAS`] and related constants. Items that
//!   exceed the budget or fail to decode are skipped and reported as [`DecodeFailure`]s.
mod backlogs;
mod budget;
mod mappings;
mod observed;
#[cfg(test)]
mod tests;

pub use backlogs::mark_backlogs;

use alloy_consensus::{Transaction as _, TxReceipt};
use alloy_primitives::{Address, B256, Bytes, I256, Log};
use alloy_sol_types::{SolCall, SolEvent};
use budget::DecodeBudget;
use mappings::BlockMappings;
use observed::ObservedLog;
use pervade_chainspec::params::SEMANTICS_ADDRESS;
use pervade_contracts::ISemantics;
use pervade_precompiles::semantics::StoredMapping;
use pervade_semantics::{
    DecodedPayload, Error, Format, Observation, TimeSource, ValueKind, ValueRejected, abi::event_payload, json,
};
use pervade_storage::{
    BindingChange, BlockObservations, ObservationOrigin, ObservationRecord, Receipt, RecoveredBlock, StorageError,
    Transaction,
};
use std::collections::BTreeMap;

/// The size of the data of an `Observed` log without values, and what each value adds at least.
const OBSERVED_HEAD_BYTES: usize = 8 * 32;
const OBSERVED_VALUE_BYTES: usize = 5 * 32;

/// Provides the bindings and mappings that are needed to decode a block.
pub trait CanonicalContext {
    /// Returns the ID of the mapping that was bound to a contract's event or function before the block. Zero and `None`
    /// both mean that there is no binding.
    ///
    /// # Errors
    /// Returns an error if the index cannot be read.
    fn binding(&mut self, contract: &Address, key: &B256) -> Result<Option<B256>, StorageError>;

    /// Returns the mapping with this ID.
    ///
    /// # Errors
    /// Returns an error if the state cannot be read.
    fn mapping(&mut self, id: &B256) -> Result<Option<StoredMapping>, StorageError>;

    /// Returns the size of a mapping's document in bytes. A context that compiles mappings must answer without doing so.
    ///
    /// # Errors
    /// Returns an error if the state cannot be read.
    fn mapping_bytes(&mut self, id: &B256) -> Result<usize, StorageError> {
        Ok(self.mapping(id)?.map_or(0, |stored| stored.program_bytes))
    }

    /// Returns an empty vector for the block's records. One that has been used before saves the page faults of a new one.
    fn take_buffer(&mut self) -> Vec<ObservationRecord> {
        Vec::new()
    }
}

/// The observations that were extracted from a block.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CanonicalBlock {
    /// The observations and binding changes to add to the index.
    pub records: BlockObservations,
    /// The bound logs and calls that could not be decoded.
    pub failures: Vec<DecodeFailure>,
}

/// A log or call that its mapping failed to decode, in whole or in part.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DecodeFailure {
    /// The index of the transaction in the block.
    pub transaction: u32,
    /// The index of the log in the block, or `None` for a call.
    pub log: Option<u32>,
    /// The source that its observations would have had.
    pub source: B256,
    /// The ID of the mapping.
    pub mapping_id: B256,
    /// The reason for the failure, or for the first rejected value.
    pub reason: Error,
}

impl DecodeFailure {
    /// Returns whether the item was skipped because its transaction used too little gas to pay for decoding it.
    pub fn is_over_budget(&self) -> bool {
        self.reason == Error::OutOfWork
    }
}

/// Extracts the observations and binding changes from a block.
///
/// # Errors
/// Returns an error if a lookup in `context` fails.
pub fn interpret_block(
    block: &RecoveredBlock,
    receipts: &[Receipt],
    context: &mut dyn CanonicalContext,
) -> Result<CanonicalBlock, StorageError> {
    let time_ms = block.header().timestamp.saturating_mul(1_000);
    let mut decoder = BlockDecoder {
        context,
        time_ms,
        bound: BTreeMap::new(),
        mappings: BlockMappings::new(),
        out: CanonicalBlock::default(),
    };
    let logs = receipts.iter().flat_map(|receipt| &receipt.logs).filter(|log| log.address == SEMANTICS_ADDRESS);
    let values = logs.map(|log| log.data.data.len().saturating_sub(OBSERVED_HEAD_BYTES) / OBSERVED_VALUE_BYTES);
    decoder.out.records.observations = decoder.context.take_buffer();
    decoder.out.records.observations.reserve(values.sum());
    let mut first_log = 0u32;
    let mut gas_before = 0u64;
    let transactions = block.block.body.transactions.iter().zip(&block.senders).zip(receipts).zip(0u32..);
    for (((transaction, sender), receipt), index) in transactions {
        let gas_used = receipt.cumulative_gas_used.saturating_sub(gas_before);
        gas_before = receipt.cumulative_gas_used;
        if receipt.status() {
            let position_in_block = TransactionPosition { index, first_log, gas_used };
            decoder.transaction(transaction, *sender, receipt, position_in_block)?;
        }
        first_log = first_log.saturating_add(u32::try_from(receipt.logs.len()).unwrap_or(u32::MAX));
    }
    Ok(decoder.out)
}

/// Returns only the binding changes in a block's receipts, which is all that decoding later blocks requires.
pub fn bindings_of(receipts: &[Receipt]) -> Vec<BindingChange> {
    let logs = receipts.iter().flat_map(|receipt| &receipt.logs).zip(0u32..);
    logs.filter_map(|(log, position)| binding_change(log, position)).collect()
}

/// Like [`bindings_of`], but each change has the mapping that it has replaced, or zero.
pub fn replaced_bindings(receipts: &[Receipt]) -> Vec<BindingChange> {
    let logs = receipts.iter().flat_map(|receipt| &receipt.logs).zip(0u32..);
    let replaced = |(log, position): (&Log, u32)| {
        let change = binding_change(log, position)?;
        // It is the only field of both events that is not indexed.
        Some(BindingChange { mapping_id: B256::try_from(&log.data.data[..]).ok()?, ..change })
    };
    logs.filter_map(replaced).collect()
}

/// Returns the topics of the events that change bindings.
pub fn binding_topics() -> [B256; 2] {
    [ISemantics::EventBound::SIGNATURE_HASH, ISemantics::CallBound::SIGNATURE_HASH]
}

/// Formats the value of an observation as JSON: a number with full precision, a string, a boolean, `0x`-prefixed hex
/// for bytes, or an object with `latitude` and `longitude` in degrees.
pub fn value_json(record: &ObservationRecord) -> String {
    let kind = ValueKind::ALL.get(usize::from(record.kind)).copied();
    let observation = Observation {
        subject: record.subject,
        property: record.property,
        kind: kind.unwrap_or(ValueKind::Bytes),
        number: I256::from_raw(record.number),
        exponent: record.exponent,
        data: record.data.to_vec(),
        unit: record.unit.clone(),
        time_ms: record.time_ms,
        time_source: TimeSource::ALL.get(usize::from(record.time_source)).copied().unwrap_or(TimeSource::Payload),
    };
    observation.to_value("").get("value").map_or_else(|| "null".to_owned(), json::write)
}

/// The position of a transaction in its block, and the gas that it used.
#[derive(Clone, Copy)]
struct TransactionPosition {
    index: u32,
    first_log: u32,
    gas_used: u64,
}

struct BlockDecoder<'a> {
    context: &'a mut dyn CanonicalContext,
    time_ms: u64,
    /// The current bindings that have been looked up or changed so far. Zero means unbound.
    bound: BTreeMap<(Address, B256), B256>,
    mappings: BlockMappings,
    out: CanonicalBlock,
}

/// A log or call, with the mapping that decodes it.
struct BoundItem<'a> {
    origin: ObservationOrigin,
    log: Option<u32>,
    source: B256,
    subject: B256,
    mapping_id: B256,
    format: Format,
    payload: ItemPayload<'a>,
}

enum ItemPayload<'a> {
    Log(&'a Log),
    Input(Bytes),
}

impl BlockDecoder<'_> {
    fn transaction(
        &mut self,
        transaction: &Transaction,
        sender: Address,
        receipt: &Receipt,
        position_in_block: TransactionPosition,
    ) -> Result<(), StorageError> {
        // Collect the items first, because the budget depends on the transaction's logs. Each remembers how many
        // recorded observations precede it.
        let start = self.out.records.observations.len();
        let mut items = Vec::from_iter(self.call(transaction, sender)?.map(|item| (start, item)));
        for (log, position) in receipt.logs.iter().zip(position_in_block.first_log..) {
            if let Some(change) = binding_change(log, position) {
                self.bound.insert((change.contract, change.key), change.mapping_id);
                self.out.records.bindings.push(change);
            } else if let Some(observed) = ObservedLog::new(log) {
                observed.append_to(&mut self.out.records.observations, position, position_in_block.index);
            } else if let Some(item) = self.event(log, position)? {
                items.push((self.out.records.observations.len(), item));
            }
        }
        let Some(&(mut merged, _)) = items.first() else { return Ok(()) };

        let logs = items.iter().map(|(_, item)| match item.payload {
            ItemPayload::Log(log) => Some(log),
            ItemPayload::Input(_) => None,
        });
        self.mappings.start_transaction(position_in_block.gas_used);
        let mut budget = DecodeBudget::new(position_in_block.gas_used, logs);

        // Merge both kinds, so that the observations stay in the order of their logs.
        let mut observed = self.out.records.observations.split_off(merged).into_iter();
        for (before, item) in &items {
            self.out.records.observations.extend(observed.by_ref().take(before.saturating_sub(merged)));
            merged = *before;
            self.item(item, position_in_block.index, &mut budget)?;
        }
        self.out.records.observations.extend(observed);
        Ok(())
    }

    /// Returns the transaction as an item if it calls a bound function or `ISemantics.translate`.
    fn call(&mut self, transaction: &Transaction, sender: Address) -> Result<Option<BoundItem<'static>>, StorageError> {
        let (Some(to), input) = (transaction.to(), transaction.input()) else { return Ok(None) };
        let Some(selector) = input.first_chunk::<4>() else { return Ok(None) };
        if to == SEMANTICS_ADDRESS {
            return self.translation(selector, input, sender);
        }
        let Some(mapping_id) = self.binding(to, B256::right_padding_from(selector))? else { return Ok(None) };
        let source = to.into_word();
        Ok(Some(BoundItem {
            origin: ObservationOrigin::Call,
            log: None,
            source,
            subject: source,
            mapping_id,
            format: Format::AbiCall,
            payload: ItemPayload::Input(input.clone()),
        }))
    }

    fn translation(
        &mut self,
        selector: &[u8; 4],
        input: &Bytes,
        sender: Address,
    ) -> Result<Option<BoundItem<'static>>, StorageError> {
        if *selector != ISemantics::translateCall::SELECTOR {
            return Ok(None);
        }
        // The transaction succeeded, so its calldata is valid.
        let Ok(call) = ISemantics::translateCall::abi_decode(input) else { return Ok(None) };
        let Some(stored) = self.context.mapping(&call.from)? else { return Ok(None) };
        Ok(Some(BoundItem {
            origin: ObservationOrigin::Translation,
            log: None,
            source: sender.into_word(),
            subject: call.subject,
            mapping_id: call.from,
            format: stored.mapping.format(),
            payload: ItemPayload::Input(call.payload),
        }))
    }

    fn event<'l>(&mut self, log: &'l Log, position: u32) -> Result<Option<BoundItem<'l>>, StorageError> {
        let Some(topic0) = log.topics().first() else { return Ok(None) };
        let Some(mapping_id) = self.binding(log.address, *topic0)? else { return Ok(None) };
        let source = log.address.into_word();
        Ok(Some(BoundItem {
            origin: ObservationOrigin::Event,
            log: Some(position),
            source,
            subject: source,
            mapping_id,
            format: Format::AbiEvent,
            payload: ItemPayload::Log(log),
        }))
    }

    fn binding(&mut self, contract: Address, key: B256) -> Result<Option<B256>, StorageError> {
        let mapping = match self.bound.get(&(contract, key)) {
            Some(mapping) => *mapping,
            None => {
                let mapping = self.context.binding(&contract, &key)?.unwrap_or_default();
                self.bound.insert((contract, key), mapping);
                mapping
            }
        };
        Ok(Some(mapping).filter(|mapping| !mapping.is_zero()))
    }

    fn item(&mut self, item: &BoundItem<'_>, transaction: u32, budget: &mut DecodeBudget) -> Result<(), StorageError> {
        budget.start_item();
        let stored = self.mappings.load(item.mapping_id, self.context)?;
        let read = stored.ok_or(Error::OutOfWork).and_then(|stored| self.read(item, &stored, budget));
        let log = item.log;
        let source = item.source;
        let mapping_id = item.mapping_id;
        match read {
            Ok(decoded) => {
                self.out.records.observations.extend(
                    decoded
                        .observations
                        .into_iter()
                        .map(|found| canonical_record(item.origin, transaction, log, source, mapping_id, found)),
                );
                let failure = |rejected: ValueRejected| DecodeFailure {
                    transaction,
                    log,
                    source,
                    mapping_id,
                    reason: rejected.reason,
                };
                self.out.failures.extend(decoded.rejected.into_iter().next().map(failure));
            }
            Err(reason) => {
                self.out.failures.push(DecodeFailure { transaction, log, source, mapping_id, reason });
            }
        }
        Ok(())
    }

    fn read(
        &self,
        item: &BoundItem<'_>,
        stored: &StoredMapping,
        budget: &mut DecodeBudget,
    ) -> Result<DecodedPayload, Error> {
        if stored.mapping.format() != item.format {
            return Err(Error::NoValue);
        }
        let decoded = match &item.payload {
            ItemPayload::Log(log) => {
                let payload = event_payload(log.topics(), &log.data.data);
                stored.mapping.read(item.subject, &payload, self.time_ms, budget)?
            }
            ItemPayload::Input(input) => stored.mapping.read(item.subject, input, self.time_ms, budget)?,
        };
        budget.charge_observations(decoded.observations.iter().map(|found| found.data.len()))?;
        Ok(decoded)
    }
}

/// Returns the binding change in a log, if it is an `EventBound` or `CallBound` event of the precompile.
fn binding_change(log: &Log, position: u32) -> Option<BindingChange> {
    if log.address != SEMANTICS_ADDRESS {
        return None;
    }
    let topic0 = log.topics().first()?;
    if *topic0 == ISemantics::EventBound::SIGNATURE_HASH {
        let event = ISemantics::EventBound::decode_log(log).ok()?;
        let contract = event.emitter;
        let key = event.topic0;
        let mapping_id = event.mappingId;
        return Some(BindingChange { contract, key, log: position, mapping_id });
    }
    if *topic0 == ISemantics::CallBound::SIGNATURE_HASH {
        let event = ISemantics::CallBound::decode_log(log).ok()?;
        let key = B256::right_padding_from(event.selector.as_slice());
        return Some(BindingChange { contract: event.target, key, log: position, mapping_id: event.mappingId });
    }
    None
}

fn canonical_record(
    origin: ObservationOrigin,
    transaction: u32,
    log: Option<u32>,
    source: B256,
    mapping_id: B256,
    observation: Observation,
) -> ObservationRecord {
    let kind = ValueKind::ALL.iter().zip(0u8..).find(|(kind, _)| **kind == observation.kind);
    ObservationRecord {
        origin,
        transaction,
        log,
        source,
        fleet: None,
        mapping_id,
        subject: observation.subject,
        property: observation.property,
        kind: kind.map_or(0, |(_, number)| number),
        number: observation.number.into_raw(),
        exponent: observation.exponent,
        time_ms: observation.time_ms,
        time_source: observation.time_source as u8,
        trust_level: ISemantics::TrustLevel::None as u8,
        possible_duplicate: false,
        unit: observation.unit,
        data: observation.data.into(),
    }
}
