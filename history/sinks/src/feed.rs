//! Reads pages of events from a node and expands them into [`Event`]s.
use crate::{
    Backlog, Cursor, Event, EventId, SinkError, clamped_rfc3339,
    contract::ContractAbis,
    event::{Body, PrivateBatch, Reading, RecordKind, Source, format_day},
};
use alloy_primitives::{B256, U64, map::B256Map};
use async_trait::async_trait;
use futures_util::future::BoxFuture;
use pervade_client::{ClientError, HttpRpcClient, rpc::decode_result};
use pervade_contracts::private::day_of;
use pervade_rpc_types::{
    BatchPosition, BatchReadings, CompactReading, CorrectionChange, EventDetail, EventFilter, EventKind, EventPage,
    HistoryGap, KnownBlock, LoggedEvent, SinkProblem, SparedDays,
};
use serde::de::DeserializeOwned;
use serde_json::{Value, json, value::RawValue};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};

/// The maximum number of things in one `pervade_getThingIds` call.
const THING_IDS_MAX: usize = 1_024;
/// The number of things whose IDs are cached, at about 200 bytes each. A full cache is cleared.
const SOURCES_CACHED_MAX: usize = 1 << 18;
/// The maximum number of backlogs that are read between two pages of the other events.
const BACKLOG_READS_MAX: usize = 8;
/// The maximum number of heads that a feed remembers. Beyond it, a grant can cause a gap although nothing is missing.
const HEADS_MAX: usize = 4_096;
/// The time between two checks of an observation index that is behind.
const INDEX_POLL_PERIOD: Duration = Duration::from_millis(200);
/// The time without progress after which an observation index counts as stopped.
const INDEX_STALL_MAX: Duration = Duration::from_secs(30);

/// A connection to a node's JSON-RPC API, over a socket or within the process.
#[async_trait]
pub trait NodeClient: Send + Sync {
    /// Calls a method with a JSON array of parameters, and returns the result without parsing it.
    ///
    /// # Errors
    /// Returns an error if there is no response, or if the response is an error.
    async fn request(&self, method: &'static str, params: &Value) -> Result<Box<RawValue>, ClientError>;
}

#[async_trait]
impl NodeClient for HttpRpcClient {
    async fn request(&self, method: &'static str, params: &Value) -> Result<Box<RawValue>, ClientError> {
        self.call_raw(method, params).await
    }
}

/// Calls a method and deserializes its result.
///
/// # Errors
/// Returns an error if the call fails or the result has another type.
pub async fn call<T: DeserializeOwned>(
    node: &dyn NodeClient,
    method: &'static str,
    params: Value,
) -> Result<T, ClientError> {
    decode_result(method, &node.request(method, &params).await?)
}

/// All matching events between two positions.
#[derive(Debug, Clone)]
pub struct Batch {
    /// The hash of the chain's genesis block.
    pub genesis_hash: B256,
    /// The events, in chain order.
    pub events: Vec<Event>,
    /// The position at which the next batch starts.
    pub next: EventId,
    /// The last block that has been read after this batch. See [`Cursor::last_block`].
    pub last_block: Option<KnownBlock>,
    /// The latest block whose events the node had.
    pub head: u64,
    /// The private readings that are behind `next` after this batch. See [`Cursor::delayed`].
    pub delayed: BTreeMap<Backlog, EventId>,
    /// The stream whose batch at `next` the node has not received yet.
    pub waiting_for: Option<Backlog>,
    /// The member whose private messages have used up the node's time for this batch.
    pub slow_owner: Option<u32>,
    /// The delayed streams that still lack a batch, each with the last block that the node can serve.
    pub stalled: BTreeMap<B256, u64>,
    /// The periods of the private messages that were rejected.
    pub rejected: Vec<HistoryGap>,
    /// The first block with private readings that were granted after the feed had passed them. `events` has their gaps.
    pub first_passed_block: Option<u64>,
    /// The first event after which a correction has readings to deliver, and that correction.
    redecoding: Option<(EventId, u64)>,
}

impl Batch {
    /// Returns a batch without events that ends at `cursor`.
    pub(crate) fn empty(genesis_hash: B256, Cursor { next, last_block, delayed }: Cursor) -> Self {
        Self {
            genesis_hash,
            events: Vec::new(),
            next,
            last_block,
            head: next.block,
            delayed,
            waiting_for: None,
            slow_owner: None,
            stalled: BTreeMap::new(),
            rejected: Vec::new(),
            first_passed_block: None,
            redecoding: None,
        }
    }

    /// Ends the batch with the first correction that adds readings, and makes those a backlog. A target can save its
    /// position within a batch, but saves a new backlog only at the end.
    fn open_correction(&mut self) {
        let Some((event, id)) = self.redecoding else { return };
        self.events.retain(|earlier| earlier.id <= event);
        self.next = EventId { index: 1, ..event };
        self.waiting_for = None;
        self.slow_owner = None;
        self.delayed.insert(Backlog::of_correction(id), EventId::start_of(1));
    }

    /// Returns the position after this batch.
    pub fn end(&self) -> Cursor {
        Cursor { next: self.next, last_block: self.last_block, delayed: self.delayed.clone() }
    }
}

/// A reader of the events that match a filter.
pub struct Feed {
    node: Arc<dyn NodeClient>,
    filter: EventFilter,
    contracts: Arc<ContractAbis>,
    sources: B256Map<Arc<Source>>,
    /// The backlog that was read last. Backlogs take turns.
    last_turn: Option<Backlog>,
    /// The node's recent heads, each with the position from which all pages have known the grants up to that head.
    heads: BTreeMap<u64, EventId>,
}

impl Feed {
    /// Creates a reader. The filter's first block is ignored.
    pub fn new(node: Arc<dyn NodeClient>, filter: EventFilter) -> Self {
        Self {
            node,
            filter: EventFilter { from_block: None, ..filter },
            contracts: Arc::default(),
            sources: B256Map::default(),
            last_turn: None,
            heads: BTreeMap::new(),
        }
    }

    /// Adds the decoded logs of these contracts to the feed.
    pub(crate) fn with_contracts(mut self, contracts: Arc<ContractAbis>) -> Self {
        self.filter.contract = contracts.addresses();
        Self { contracts, ..self }
    }

    /// Returns a page without events, which spans all blocks that the node can serve.
    ///
    /// # Errors
    /// Returns an error if the node does not respond or has no observation index.
    pub fn extent(node: &dyn NodeClient) -> BoxFuture<'_, Result<EventPage, SinkError>> {
        Box::pin(async move { Ok(call(node, "pervade_getEvents", json!([{}])).await?) })
    }

    /// Waits until the node has indexed the chain's current head, and then returns [`Self::extent`].
    ///
    /// # Errors
    /// Also returns an error if the index is behind and makes no progress.
    pub fn current_extent(node: &dyn NodeClient) -> BoxFuture<'_, Result<EventPage, SinkError>> {
        Box::pin(wait_for_index(node, INDEX_STALL_MAX))
    }

    /// Returns the next events from `from` on. The batch is empty if there are none yet, or if the node still
    /// lacks the next private batch.
    ///
    /// # Errors
    /// Returns an error if the node does not respond or has pruned the block.
    pub fn read(&mut self, from: EventId) -> BoxFuture<'_, Result<Batch, SinkError>> {
        Box::pin(async move {
            let batch = self.read_with(self.filter.clone(), from).await?;
            self.note_head(batch.head, &Cursor::from(from));
            Ok(batch)
        })
    }

    /// Returns the next batches from a cursor on, and moves the cursor past them. Unlike [`Self::read`], it passes the
    /// private readings of a stream whose data is missing, and returns them once they have arrived. It also passes
    /// those of an owner whose messages are slow to read, and returns one page of them per call. The readings
    /// that a correction decodes again follow that correction in the same way.
    ///
    /// # Errors
    /// See [`Self::read`]. It also fails if the node has replaced the cursor's last block. The cursor is then unchanged.
    pub async fn advance(&mut self, cursor: &mut Cursor) -> Result<Vec<Batch>, SinkError> {
        // The main read leaves out every backlog, so that none of them can hold it up.
        let streams: BTreeSet<B256> = cursor.delayed.keys().filter_map(|backlog| backlog.stream).collect();
        let owners = cursor.delayed.keys().filter(|it| it.stream.is_none() && it.correction.is_none());
        let except_owners = owners.map(|it| it.owner).collect();
        let filter = EventFilter {
            except_owners,
            except_streams: streams.clone(),
            known_block: cursor.last_block,
            ..self.filter.clone()
        };
        let mut main = Batch { delayed: cursor.delayed.clone(), ..self.read_with(filter, cursor.next).await? };
        if self.filter.kinds.contains(&EventKind::Reading) {
            main.open_correction();
        }
        self.note_head(main.head, cursor);
        let slow = main.slow_owner.map(|owner| Backlog::private(owner, None));
        let mut end = main.end();
        let left_behind = main.waiting_for.or(slow);

        // A node that is behind may still have readings whose erasure has been delivered.
        let is_current = main.head.saturating_add(1) >= end.next.block;
        let mut turns = Vec::from_iter(cursor.delayed.clone());
        turns.retain(|(backlog, from)| is_current && end.can_move(*backlog, *from, &main.stalled));
        // Backlogs take turns, starting after the one that was read last.
        turns.sort_by_key(|(backlog, _)| Some(*backlog) <= self.last_turn);
        let mut slow_owners = BTreeSet::from_iter(main.slow_owner);
        let mut turns = turns.into_iter();
        let mut batches = vec![main];
        for _ in 0..BACKLOG_READS_MAX {
            let Some((backlog, from)) = turns.find(|(backlog, _)| !slow_owners.contains(&backlog.owner)) else { break };
            self.last_turn = Some(backlog);
            let filter = match backlog.correction {
                Some(id) => EventFilter { correction: Some(U64::from(id)), ..self.filter.clone() },
                None => EventFilter {
                    kinds: vec![EventKind::Reading],
                    contract: Vec::new(),
                    only_owner: Some(backlog.owner),
                    only_stream: backlog.stream,
                    except_streams: if backlog.stream.is_none() { streams.clone() } else { BTreeSet::new() },
                    ..self.filter.clone()
                },
            };
            let mut late = self.read_with(filter, from).await?;
            slow_owners.extend(late.slow_owner);
            if late.next > from || late.waiting_for.is_none() {
                end.catch_up(backlog, late.next);
            }
            let missing = late.waiting_for.filter(|_| backlog.correction.is_none());
            if end.delayed.get(&backlog) != Some(&from) {
                late.events.retain(|event| event.id < end.next);
                batches.push(Batch {
                    next: end.next,
                    last_block: end.last_block,
                    delayed: end.delayed.clone(),
                    ..late
                });
            }
            // This needs a batch of its own, because a batch changes at most one backlog.
            if missing.is_some_and(|stream| backlog.stream.is_none() && end.split_off(stream)) {
                batches.push(Batch::empty(batches[0].genesis_hash, end.clone()));
            }
        }

        if let Some(backlog) = left_behind {
            end.delay(backlog);
            batches.push(Batch::empty(batches[0].genesis_hash, end.clone()));
        }

        *cursor = end;
        Ok(batches)
    }

    /// Records the head of the page that starts at a cursor, and forgets the heads that no later grant can concern.
    fn note_head(&mut self, head: u64, cursor: &Cursor) {
        self.heads = self.heads.split_off(&cursor.first_block());
        if self.heads.len() < HEADS_MAX {
            self.heads.entry(head).or_insert(cursor.next);
        }
    }

    /// Returns whether this feed has read `block` when the node already knew the grants of `grant_block`.
    fn knew_grants(&self, grant_block: u64, block: u64) -> bool {
        self.heads.range(grant_block..).next().is_some_and(|(_, from)| *from <= EventId::start_of(block))
    }

    async fn read_with(&mut self, filter: EventFilter, from: EventId) -> Result<Batch, SinkError> {
        // A cursor from another node can be far past the last block, and the node refuses such a reversed range.
        let to_block = filter.to_block.map(|last| last.max(U64::from(from.block.saturating_sub(1))));
        let filter = EventFilter { from_event: Some(from), to_block, ..filter };
        let page: EventPage = call(&*self.node, "pervade_getEvents", json!([filter])).await?;

        // Readings refer to the page's names and fields by index.
        if self.sources.len() > SOURCES_CACHED_MAX {
            self.sources.clear();
        }
        self.load_sources(&page).await?;
        let invalid = || SinkError::new(SinkProblem::Node, "pervade_getEvents: a reading refers to a missing entry");
        let mut sources: Vec<_> = page.names.iter().map(|name| self.sources.get(name).cloned()).collect();
        for (index, id) in page.device_ids {
            let thing = *page.names.get(index).ok_or_else(invalid)?;
            sources[index] = Some(Arc::new(Source { thing, id: Some(id) }));
        }
        let fields: Vec<_> = page.fields.into_iter().map(Arc::new).collect();

        let expand = |block, reading: CompactReading, private: Option<(u8, PrivateBatch)>| {
            let CompactReading { transaction, log, index, time_ms, .. } = reading;
            let subject = *page.names.get(reading.subject)?;
            let device = *page.names.get(reading.source)?;
            let position = private.map(|(message, _)| BatchPosition { device, message, value: index });
            let index = if private.is_some() { 0 } else { index };
            let field = fields.get(reading.field)?.clone();
            let batch = private.map(|(_, batch)| batch);
            Some(Event {
                id: EventId { block, transaction, log, index, private: position },
                time_ms,
                source: sources.get(reading.source)?.clone(),
                body: Body::Reading(Reading { subject, field, text: reading.value, batch }),
            })
        };

        let mut events = Vec::with_capacity(page.blocks.iter().map(|block| block.readings.len()).sum());
        let mut passed_blocks = Vec::new();
        let mut redecoding = None;
        for block in page.blocks {
            let number = block.number.to();
            let block_time_ms = block.timestamp.to::<u64>().saturating_mul(1_000);
            for reading in block.readings {
                events.push(expand(number, reading, None).ok_or_else(invalid)?);
            }
            for BatchReadings { batch, readings } in block.batches {
                for (message, reading) in readings {
                    let batch = PrivateBatch { number: batch.to(), day: day_of(reading.time_ms / 1_000) };
                    events.push(expand(number, reading, Some((message, batch))).ok_or_else(invalid)?);
                }
            }
            for log in block.logs {
                if let EventDetail::Gap { batch_block: Some(batch_block), .. } = log.detail {
                    let batch_block = batch_block.to::<u64>();
                    if self.knew_grants(number, batch_block) {
                        continue;
                    }
                    passed_blocks.push(batch_block);
                }
                if let EventDetail::Correction(change) = &log.detail
                    && change.adds_readings
                {
                    let event = EventId::of_log(number, log.transaction, log.log);
                    redecoding = redecoding.or(Some((event, change.correction.id.to())));
                }
                events.push(self.expand(number, block_time_ms, log));
            }
        }
        events.sort_by_key(|event| event.id);

        Ok(Batch {
            genesis_hash: page.genesis_hash,
            events,
            next: page.next_event.max(from),
            last_block: page.last_block.or(filter.known_block),
            head: page.head.to(),
            delayed: BTreeMap::new(),
            rejected: page.rejected,
            redecoding,
            first_passed_block: passed_blocks.into_iter().min(),
            waiting_for: page.waiting_for_owner.map(|owner| Backlog::private(owner, page.waiting_for)),
            slow_owner: page.slow_owner,
            stalled: page.stalled.iter().map(|(stream, block)| (*stream, block.to::<u64>())).collect(),
        })
    }

    /// Caches the public IDs of the things on a page. Only readings carry the IDs of private devices.
    async fn load_sources(&mut self, page: &EventPage) -> Result<(), SinkError> {
        let mut is_source = vec![false; page.names.len()];
        for reading in page.blocks.iter().flat_map(|block| &block.readings) {
            if let Some(is_source) = is_source.get_mut(reading.source) {
                *is_source = true;
            }
        }
        let mut missing: Vec<B256> =
            page.blocks.iter().flat_map(|block| &block.logs).filter_map(|log| log.thing).collect();
        missing.extend(page.names.iter().zip(is_source).filter_map(|(name, is_source)| is_source.then_some(name)));
        missing.retain(|thing| !self.sources.contains_key(thing));
        missing.sort_unstable();
        missing.dedup();
        for things in missing.chunks(THING_IDS_MAX) {
            let ids: Vec<Option<String>> = call(&*self.node, "pervade_getThingIds", json!([things])).await?;
            self.sources.extend(things.iter().zip(ids).map(|(&thing, id)| (thing, Arc::new(Source { thing, id }))));
        }
        Ok(())
    }

    fn expand(&self, block: u64, mut time_ms: u64, log: LoggedEvent) -> Event {
        let (kind, mut members) = match log.detail {
            EventDetail::Firing { trigger_id, kind, number, dropped, subject, value, time_ms: at, late, succeeded } => {
                time_ms = at.to();
                let members = json!({
                    "triggerId": trigger_id.to_string(), "kind": kind, "number": number.to::<u64>(),
                    "dropped": dropped.to::<u64>(), "subject": subject, "value": value, "late": late, "succeeded": succeeded,
                });
                (RecordKind::Firing, members)
            }
            EventDetail::Request {
                request_id,
                requester,
                operation,
                affordance,
                status,
                code,
                result_hash,
                response,
            } => {
                let text = response.as_ref().and_then(|response| std::str::from_utf8(response).ok());
                let members = json!({
                    "requestId": request_id.to_string(), "requester": requester, "operation": operation,
                    "affordance": affordance, "status": status, "code": code, "resultHash": result_hash,
                    "response": response, "responseText": text,
                });
                (RecordKind::Request, members)
            }
            EventDetail::Erasure { stream, device, first_day, last_day, through_batch, spared } => {
                let spared = spared.into_iter().map(|SparedDays { device, first_day, last_day }| {
                    json!({"device": device, "firstDay": format_day(first_day), "lastDay": format_day(last_day)})
                });
                let spared = Vec::from_iter(spared);
                let members = json!({
                    "stream": stream, "device": device, "firstDay": format_day(first_day),
                    "lastDay": format_day(last_day), "throughBatch": through_batch.to::<u64>(), "spared": spared,
                });
                (RecordKind::Erasure, members)
            }
            EventDetail::Gap { stream, batch, first_time_ms, last_time_ms, .. } => {
                let members = json!({
                    "stream": stream, "batch": batch.map(|batch| batch.to::<u64>()),
                    "firstTime": clamped_rfc3339(first_time_ms.to()), "lastTime": clamped_rfc3339(last_time_ms.to()),
                });
                (RecordKind::Gap, members)
            }
            EventDetail::Correction(CorrectionChange { correction: it, .. }) => {
                let members = json!({
                    "correctionId": it.id.to::<u64>(), "thing": it.thing, "device": it.device, "propertyId": it.property,
                    "fromTime": clamped_rfc3339(it.from_time_ms.to()), "toTime": clamped_rfc3339(it.to_time_ms.to()),
                    "author": it.author, "reason": it.reason, "status": it.status,
                    "mappingId": it.mapping_id, "beforeBlock": it.before_block.map(|block| block.to::<u64>()),
                });
                (RecordKind::Correction, members)
            }
            EventDetail::Agreement(it) => {
                let members = json!({
                    "agreementId": it.agreement.to_string(), "kind": it.kind, "period": it.period,
                    "supplier": it.supplier, "customer": it.customer, "currency": it.currency, "due": it.due,
                    "atRisk": it.at_risk,
                    "deadline": it.deadline.map(|time| clamped_rfc3339(time.saturating_mul(1_000))),
                });
                (RecordKind::Agreement, members)
            }
            EventDetail::Contract { address, topics, data } => {
                let decoded = data.as_ref().and_then(|data| self.contracts.decode(address, &topics, data));
                let (event, args) = decoded.map(|log| (log.name, log.arguments)).unzip();
                let members =
                    json!({ "address": address, "event": event, "args": args, "topics": topics, "data": data });
                (RecordKind::Contract, members)
            }
        };

        members["transactionHash"] = json!(log.transaction_hash);
        Event {
            id: EventId::of_log(block, log.transaction, log.log),
            time_ms,
            source: log.thing.and_then(|thing| self.sources.get(&thing).cloned()),
            body: Body::Record(kind, members.as_object_mut().map(std::mem::take).unwrap_or_default()),
        }
    }
}

async fn wait_for_index(node: &dyn NodeClient, stall_max: Duration) -> Result<EventPage, SinkError> {
    let head: U64 = call(node, "eth_blockNumber", json!([])).await?;
    let mut indexed = None;
    let mut advanced = Instant::now();
    loop {
        let extent = Feed::extent(node).await?;
        if extent.head >= head {
            return Ok(extent);
        }
        if indexed < Some(extent.head) {
            indexed = Some(extent.head);
            advanced = Instant::now();
        } else if advanced.elapsed() >= stall_max {
            let detail = format!(
                "the observation index has stopped at block {} of {head}; check `pervade status` and the node's log",
                extent.head
            );
            return Err(SinkError::new(SinkProblem::Node, detail));
        }
        tokio::time::sleep(INDEX_POLL_PERIOD).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cursor::DELAYED_STREAMS_MAX;
    use std::sync::atomic::{AtomicU64, Ordering};

    /// A node whose chain ends with block 9, and whose pages come from a function.
    struct MockNode<F>(F);

    #[async_trait]
    impl<F: Fn(&EventFilter) -> EventPage + Send + Sync> NodeClient for MockNode<F> {
        async fn request(&self, method: &'static str, params: &Value) -> Result<Box<RawValue>, ClientError> {
            let result = match method {
                "eth_blockNumber" => json!("0x9"),
                _ => json!(self.0(&serde_json::from_value(params[0].clone()).unwrap())),
            };
            Ok(RawValue::from_string(result.to_string()).unwrap())
        }
    }

    #[tokio::test]
    async fn current_extent_waits_for_the_index_unless_it_has_stopped() {
        for last in [9, 8] {
            let next = AtomicU64::new(7);
            let node = MockNode(|_: &EventFilter| EventPage {
                head: U64::from(next.fetch_add(1, Ordering::Relaxed).min(last)),
                ..EventPage::default()
            });
            match wait_for_index(&node, Duration::ZERO).await {
                Ok(extent) => assert_eq!((last, extent.head.to::<u64>()), (9, 9)),
                Err(error) => assert!(last == 8 && error.detail.contains("stopped at block 8 of 9"), "{error}"),
            }
        }
    }

    #[tokio::test]
    async fn cursor_past_the_last_block_asks_for_no_reversed_range() {
        let node = Arc::new(MockNode(|filter: &EventFilter| {
            assert_eq!(filter.to_block, Some(U64::from(19)));
            EventPage::default()
        }));
        let mut feed = Feed::new(node, EventFilter { to_block: Some(U64::from(9)), ..EventFilter::default() });
        assert_eq!(feed.read(EventId::start_of(20)).await.unwrap().next, EventId::start_of(20));
    }

    #[tokio::test]
    async fn missing_batch_of_a_delayed_owner_holds_up_only_its_stream_within_the_quota() {
        const STREAM: B256 = B256::repeat_byte(7);
        let node = Arc::new(MockNode(|filter: &EventFilter| {
            let waits = filter.only_owner.is_some()
                && filter.only_stream.is_none_or(|only| only == STREAM)
                && !filter.except_streams.contains(&STREAM);
            EventPage {
                head: U64::from(9),
                next_event: EventId::start_of(if waits { 5 } else { 10 }),
                waiting_for: waits.then_some(STREAM),
                waiting_for_owner: waits.then_some(1),
                ..EventPage::default()
            }
        }));
        let [owner, stream] = [None, Some(STREAM)].map(|stream| Backlog::private(1, stream));
        let next = EventId::start_of(10);
        let missing = Some(EventId::start_of(5));
        for (first, others) in [(3, 0), (5, 0), (3, DELAYED_STREAMS_MAX - 1), (3, DELAYED_STREAMS_MAX)] {
            let mut cursor = Cursor { delayed: BTreeMap::from([(owner, EventId::start_of(first))]), ..next.into() };
            let names = (0..others).map(|index| B256::left_padding_from(&index.to_be_bytes()));
            cursor.delayed.extend(names.map(|name| (Backlog::private(1, Some(name)), next)));
            let mut feed = Feed::new(node.clone(), EventFilter::default());
            let mut saved = cursor.clone();
            for _ in 0..2 {
                for batch in feed.advance(&mut cursor).await.unwrap() {
                    let changed = batch.delayed.iter().filter(|(it, from)| saved.delayed.get(it) != Some(from));
                    assert!(changed.count() <= 1);
                    saved = batch.end();
                }
                assert_eq!(saved, cursor);
            }
            let expected = if others < DELAYED_STREAMS_MAX { [None, missing] } else { [missing, None] };
            assert_eq!([owner, stream].map(|backlog| cursor.delayed.get(&backlog).copied()), expected);
        }
    }
}
