//! Finds the events that are logs: trigger firings, request results, erasures, corrections, agreements and the logs of contracts.
use super::{AgreementFeed, BYTES_PER_EVENT, candidates::CANDIDATES_MAX, missing_block};
use crate::{HistoryError, HistoryStores, corrections, private::latest_state, things::decode_enum};
use alloy_consensus::Transaction as _;
use alloy_primitives::{B256, Log, U64, U256};
use alloy_sol_types::{SolCall, SolEvent};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{
    IPrivateStreams::{AccessEnded, Committed, Erased, ReaderSet},
    ISettlement::HoldSet,
    IThings::{CorrectionChanged, Operation, Requested, StatusChanged, Triggered, reportCall},
};
use pervade_evm_ext::{private::Reader, things};
use pervade_private_access::decode_log;
use pervade_rpc_types::{
    EventDetail, EventFilter, EventId, EventKind, LoggedEvent, ReadingKind, RequestOperation, RequestStatus, SparedDays,
};
use pervade_storage::{LogFilter, StateView, Storage, StorageError, Transaction};
use std::time::{Duration, Instant};

/// The time after which a page ends with the current block.
const READ_TIME_MAX: Duration = Duration::from_secs(1);
/// The maximum size of a log's data or a response, in bytes. Larger ones are left out, so that every event fits in a
/// Kafka record.
const DATA_BYTES_MAX: usize = 64 * 1024;
/// The JSON names of `IThings.FiringKind`, in declaration order.
const FIRING_KINDS: [&str; 9] =
    ["triggered", "cleared", "dropped", "skipped", "suspended", "resumed", "reconfigured", "ended", "backlog"];

/// A log that concerns the readings of a private stream.
pub(super) struct PrivateLog {
    pub(super) id: EventId,
    pub(super) transaction_hash: B256,
    pub(super) stream: B256,
    pub(super) change: PrivateChange,
}

/// The contents of a [`PrivateLog`].
pub(super) enum PrivateChange {
    /// The commitment to the batch with this number.
    Batch(u64),
    /// A span that the owner or an agreement lets a member read.
    Granted(Reader),
    AccessEnded(AccessEnded),
}

impl PrivateChange {
    /// The signatures of the logs that are changes.
    pub(super) const SIGNATURES: [B256; 4] =
        [Committed::SIGNATURE_HASH, ReaderSet::SIGNATURE_HASH, HoldSet::SIGNATURE_HASH, AccessEnded::SIGNATURE_HASH];

    /// Returns the stream and the change of a log, if it is one.
    fn decode(log: &Log) -> Option<(B256, Self)> {
        // A heartbeat has no batch.
        if let Some(Committed { stream, batch: batch @ 1.., .. }) = decode_log(log) {
            return Some((stream, Self::Batch(batch)));
        }
        if let Some(ReaderSet { stream, member, device, fromTime: from_time, toTime: to_time }) = decode_log(log) {
            return Some((stream, Self::Granted(Reader { member, device, from_time, to_time, margin: 0 })));
        }
        if let Some(HoldSet { stream, member, device, fromTime: from_time, toTime: to_time, .. }) = decode_log(log) {
            return Some((stream, Self::Granted(Reader { member, device, from_time, to_time, margin: 0 })));
        }
        decode_log::<AccessEnded>(log).map(|ended| (ended.stream, Self::AccessEnded(ended)))
    }
}

/// The logs of a range of blocks, in chain order.
#[derive(Default)]
pub(super) struct Logs {
    /// The matching events, each with its block and its weight against a page's limit.
    pub(super) events: Vec<(u64, usize, LoggedEvent)>,
    pub(super) private: Vec<PrivateLog>,
}

/// Returns the events of the candidates up to `last`, and lowers `last` if the page is full earlier.
pub(super) fn read(
    stores: &HistoryStores,
    agreements: &dyn AgreementFeed,
    filter: &EventFilter,
    candidates: &[u64],
    limit: usize,
    last: &mut u64,
) -> Result<Logs, HistoryError> {
    let storage = stores.storage();
    let started = Instant::now();
    let reader = LogReader { stores, agreements, filter, view: storage.latest_view() };
    let mut found = Logs::default();
    let mut total = 0;

    for &number in candidates {
        if number > *last {
            break;
        }
        let block = storage.block(number)?.ok_or_else(|| missing_block(storage, number))?;
        let receipts = storage.receipts(number)?.ok_or_else(|| missing_block(storage, number))?;
        let transactions = block.block.body.transactions.iter().zip(receipts.iter()).zip(0..);
        let logs =
            transactions.flat_map(|((sent, receipt), index)| receipt.logs.iter().map(move |log| (sent, index, log)));
        for ((sent, transaction, log), index) in logs.zip(0..) {
            let transaction_hash = *sent.tx_hash();
            if let Some(Decoded { thing, detail, bytes }) = reader.decode(log, sent)? {
                let weight = 1 + bytes / BYTES_PER_EVENT;
                total += weight;
                found.events.push((
                    number,
                    weight,
                    LoggedEvent { transaction, log: index, transaction_hash, thing, detail },
                ));
            }
            if let Some((stream, change)) = PrivateChange::decode(log) {
                let id = EventId::of_log(number, transaction, index);
                found.private.push(PrivateLog { id, transaction_hash, stream, change });
            }
        }

        // A page ends only between blocks, so that it has all logged events of its last block.
        if total >= limit || started.elapsed() > READ_TIME_MAX {
            *last = number;
        }
    }
    Ok(found)
}

/// Returns a gap for each selected source and block up to `last` of which the index has skipped contract events, and
/// lowers `last` if there are too many. The gaps follow the logs of their block, so that they have positions of their own.
pub(super) fn skipped(
    storage: &Storage,
    filter: &EventFilter,
    first: u64,
    last: &mut u64,
) -> Result<Vec<(u64, LoggedEvent)>, StorageError> {
    // A contract belongs to no fleet.
    if !filter.fleet.is_empty() {
        return Ok(Vec::new());
    }
    let blocks = storage.skipped_sources(first..=*last, CANDIDATES_MAX)?;
    *last = blocks.keys().nth(CANDIDATES_MAX - 1).copied().unwrap_or(*last);

    let is_selected = |source: &B256| filter.source.is_empty() || filter.source.contains(source);
    let mut gaps = Vec::new();
    for (number, sources) in blocks.into_iter().filter(|(_, sources)| sources.iter().any(is_selected)) {
        let header = storage.header(number)?.ok_or_else(|| missing_block(storage, number))?;
        let receipts = storage.receipts(number)?.ok_or_else(|| missing_block(storage, number))?;
        let transaction = receipts.len() as u32;
        let logs = receipts.iter().map(|receipt| receipt.logs.len() as u32).sum::<u32>();
        let time_ms = U64::from(header.timestamp.saturating_mul(1_000));
        for (source, log) in sources.into_iter().zip(logs..).filter(|(source, _)| is_selected(source)) {
            let detail = EventDetail::Gap {
                stream: None,
                batch: None,
                first_time_ms: time_ms,
                last_time_ms: time_ms,
                batch_block: None,
            };
            let thing = Some(source);
            gaps.push((number, LoggedEvent { transaction, log, transaction_hash: B256::ZERO, thing, detail }));
        }
    }
    Ok(gaps)
}

/// The contents of a matching log.
struct Decoded {
    thing: Option<B256>,
    detail: EventDetail,
    /// The approximate size of the contents.
    bytes: usize,
}

/// Decodes and filters logs. It reads only values from the state that never change, so all nodes agree.
struct LogReader<'a> {
    stores: &'a HistoryStores,
    agreements: &'a dyn AgreementFeed,
    filter: &'a EventFilter,
    view: StateView,
}

impl LogReader<'_> {
    fn decode(&self, log: &Log, transaction: &Transaction) -> Result<Option<Decoded>, HistoryError> {
        let is = |kind, signature| {
            log.address == THINGS_ADDRESS
                && log.topics().first() == Some(&signature)
                && self.filter.kinds.contains(&kind)
        };
        if is(EventKind::Firing, Triggered::SIGNATURE_HASH) {
            return self.firing(&decode_event(log)?);
        }
        if is(EventKind::Request, StatusChanged::SIGNATURE_HASH) {
            return self.request(&decode_event(log)?, transaction);
        }
        if is(EventKind::Erasure, Erased::SIGNATURE_HASH) {
            return erasure(self.stores, &decode_event(log)?).map(Some);
        }
        // No filter applies, for the same reason as with an erasure.
        if is(EventKind::Correction, CorrectionChanged::SIGNATURE_HASH) {
            let changed: CorrectionChanged = decode_event(log)?;
            let change = corrections::after_change(self.stores, &changed)?;
            let bytes = change.correction.reason.len();
            return Ok(Some(Decoded { thing: Some(changed.thing), detail: EventDetail::Correction(change), bytes }));
        }
        if self.filter.kinds.contains(&EventKind::Agreement)
            && let Some(event) = self.agreements.event(log, self.filter)?
        {
            return Ok(Some(Decoded { thing: None, detail: EventDetail::Agreement(event), bytes: 0 }));
        }
        Ok(self.filter.contract.contains(&log.address).then(|| {
            let data = Some(log.data.data.clone()).filter(|data| data.len() <= DATA_BYTES_MAX);
            let bytes = data.as_ref().map_or(0, |data| data.len()) + 32 * log.topics().len();
            let detail = EventDetail::Contract { address: log.address, topics: log.topics().to_vec(), data };
            Decoded { thing: None, detail, bytes }
        }))
    }

    fn firing(&self, event: &Triggered) -> Result<Option<Decoded>, HistoryError> {
        let firing = &event.firing;
        let has_subject = self.filter.subject.is_empty() || self.filter.subject.contains(&firing.subject);
        if !has_subject || !(self.accepts_thing(firing.thing)? || self.accepts_private_trigger(event)?) {
            return Ok(None);
        }
        let detail = EventDetail::Firing {
            trigger_id: event.triggerId,
            kind: FIRING_KINDS.get(firing.kind as usize).copied().unwrap_or("unknown").to_owned(),
            number: U64::from(firing.number),
            dropped: U64::from(firing.dropped),
            subject: nonzero(firing.subject),
            value: ReadingKind::Number.format(firing.value, firing.exponent, &[]),
            time_ms: U64::from(firing.timeMs),
            late: firing.late,
            succeeded: event.succeeded,
        };
        Ok(Some(Decoded { thing: nonzero(firing.thing), detail, bytes: 0 }))
    }

    /// Returns whether a firing is that of a private trigger on a selected stream. Its thing is the tag of a device.
    fn accepts_private_trigger(&self, event: &Triggered) -> Result<bool, StorageError> {
        let Some(trigger) = latest_state(self.stores).trigger(event.triggerId)? else { return Ok(false) };
        let EventFilter { source, fleet, .. } = self.filter;
        let stream = trigger.config.thing;
        Ok((fleet.is_empty() || fleet.contains(&stream))
            && (source.is_empty() || source.contains(&stream) || source.contains(&event.firing.thing)))
    }

    /// Describes a request from the state or else from its log. Returns `None` if the node has neither any more.
    fn requested(&self, id: U256) -> Result<Option<Requested>, HistoryError> {
        if let Some(record) = things::request(self.stores.spec(), &self.view, self.view.number(), id)? {
            let operation = Operation::try_from(record.operation).unwrap_or(Operation::__Invalid);
            let thing = record.thing;
            let requester = record.requester;
            let affordance = record.affordance;
            return Ok(Some(Requested { requestId: id, thing, requester, operation, affordance }));
        }
        let storage = self.stores.storage();
        let topics = vec![vec![Requested::SIGNATURE_HASH], vec![id.into()]];
        let filter = LogFilter { addresses: vec![THINGS_ADDRESS], topics };
        let mut first = storage.first_block();
        while let Some(number) = storage.blocks_with_logs(&filter, first, self.view.number(), 1)?.pop() {
            let receipts = storage.receipts(number)?.ok_or_else(|| missing_block(storage, number))?;
            let mut all = receipts.iter().flat_map(|it| &it.logs).filter_map(decode_log::<Requested>);
            if let Some(found) = all.find(|it| it.requestId == id) {
                return Ok(Some(found));
            }
            first = number + 1;
        }
        Ok(None)
    }

    fn request(&self, event: &StatusChanged, transaction: &Transaction) -> Result<Option<Decoded>, HistoryError> {
        let status = decode_enum(event.status as u8, RequestStatus::from_abi)?;
        if matches!(status, RequestStatus::Pending | RequestStatus::Queued) {
            return Ok(None);
        }
        let Some(record) = self.requested(event.requestId)? else { return Ok(None) };
        if !self.accepts_thing(record.thing)? {
            return Ok(None);
        }
        let is_report = status == RequestStatus::Settled && transaction.to() == Some(THINGS_ADDRESS);
        let report = is_report.then(|| reportCall::abi_decode(transaction.input()).ok()).flatten();
        let report = report.filter(|report| report.requestId == event.requestId && report.code == 0);
        let response = report.map(|report| report.result).filter(|result| result.len() <= DATA_BYTES_MAX);
        let bytes = response.as_ref().map_or(0, |response| response.len());
        let detail = EventDetail::Request {
            request_id: event.requestId,
            requester: record.requester,
            operation: decode_enum(record.operation as u8, RequestOperation::from_abi)?,
            affordance: record.affordance,
            status,
            code: event.code,
            result_hash: event.resultHash,
            response,
        };
        Ok(Some(Decoded { thing: nonzero(record.thing), detail, bytes }))
    }

    fn accepts_thing(&self, thing: B256) -> Result<bool, StorageError> {
        let EventFilter { source, fleet: fleets, .. } = self.filter;
        if !source.is_empty() && !source.contains(&thing) {
            return Ok(false);
        }
        // The notices of a trigger on a fleet name the fleet itself.
        if fleets.is_empty() || fleets.contains(&thing) {
            return Ok(true);
        }
        let fleet = match self.stores.storage().fleet_of(&thing)? {
            None => things::fleet_of(self.stores.spec(), &self.view, self.view.number(), thing)?,
            found => found,
        };
        Ok(fleet.is_some_and(|fleet| fleets.contains(&fleet)))
    }
}

/// Describes an erasure. No filter applies to it, because a sink can hold readings from before its filter was narrowed.
fn erasure(stores: &HistoryStores, Erased { stream, tombstone, .. }: &Erased) -> Result<Decoded, HistoryError> {
    let mut state = latest_state(stores);
    // An older state can lack a hold, whose readings a sink would then delete.
    if tombstone.sparesHolds && state.stream(*stream)?.is_none_or(|record| record.tombstones <= tombstone.index) {
        let reason = format!("the state lacks tombstone {} of stream {stream}; try again", tombstone.index);
        return Err(HistoryError::Internal { reason });
    }
    let holds = state.hold_history(*stream, std::slice::from_ref(tombstone))?;

    let device = nonzero(tombstone.device);
    let first_day = tombstone.firstDay;
    let last_day = tombstone.lastDay;
    let through_batch = U64::from(tombstone.throughBatch);
    let spared = holds.spared_by(tombstone).into_iter().map(|it| SparedDays {
        device: nonzero(it.device),
        first_day: it.firstDay,
        last_day: it.lastDay,
    });
    let spared = Vec::from_iter(spared);
    let bytes = spared.len() * size_of::<SparedDays>();
    let detail = EventDetail::Erasure { stream: *stream, device, first_day, last_day, through_batch, spared };
    Ok(Decoded { thing: Some(device.unwrap_or(*stream)), detail, bytes })
}

fn decode_event<E: SolEvent>(log: &Log) -> Result<E, HistoryError> {
    E::decode_log_data(&log.data)
        .map_err(|error| HistoryError::Internal { reason: format!("{}: {error}", E::SIGNATURE) })
}

fn nonzero(name: B256) -> Option<B256> {
    (!name.is_zero()).then_some(name)
}
