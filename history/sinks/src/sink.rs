//! The loop that moves events from a feed to a target.
//!
//! A session connects to the target, reads its cursor, and delivers from there on. Any error ends the session, and the
//! next one starts from the target's cursor again. Recovery from an error is therefore the same as a restart.
use crate::{
    Batch, Cursor, EventId, Feed, NodeClient, SinkConfig, SinkError, StartBlock,
    contract::ContractAbis,
    destination::{Destination, Target, other_chain, unusable_cursor},
    feed::call,
};
use alloy_primitives::{B256, U64};
use futures_util::future::BoxFuture;
use pervade_client::ClientError;
use pervade_pacing::Backoff;
use pervade_rpc_types::{
    ARCHIVE_SINK, EventFilter, EventKind, EventPage, KnownBlock, SINK_NAME_BYTES_MAX, SinkProblem, SinkReport,
    check_sink_name,
};
use serde_json::{Value, json};
use std::{
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{sync::mpsc, task::JoinSet, time::sleep};

/// The time between two reads of a sink that has caught up.
const POLL_PERIOD: Duration = Duration::from_millis(200);
/// The minimum time between two moves of the cursor over blocks without events, which spares the target's disk.
const EMPTY_SAVE_PERIOD: Duration = Duration::from_secs(2);
/// The minimum time between two reports to the node while nothing fails.
const REPORT_PERIOD: Duration = Duration::from_secs(1);
/// The delay before the first retry. It doubles with each failure.
const RETRY_DELAY_MIN: Duration = Duration::from_millis(250);
/// The maximum delay between two retries.
const RETRY_DELAY_MAX: Duration = Duration::from_secs(30);
/// The time after which an unchanged error is logged again.
const LOG_PERIOD: Duration = Duration::from_secs(300);
/// The maximum number of attempts to hold the earliest block of a node that is pruning.
const HOLD_ATTEMPTS_MAX: usize = 8;
/// The JSON-RPC error code of a method that the API key does not allow.
const UNAUTHORIZED: i32 = 4_100;
/// The suffix of the name under which the node holds the blocks of a sink's omitted events.
const OMITTED_SUFFIX: &str = "-omitted";

/// A filter and a target.
pub struct Sink {
    config: SinkConfig,
    name: String,
    destination: Destination,
    kinds: Vec<EventKind>,
    contracts: Arc<ContractAbis>,
    /// The filter, once the node has resolved its names. Later registrations do not change it.
    filter: Option<EventFilter>,
    /// Whether the node should know about this sink.
    is_registered: bool,
    last_report: Option<Instant>,
    /// The last known position. Every report repeats it, in case the node has lost it or a client has replaced it.
    next_block: Option<u64>,
    /// The error since which nothing has been delivered, and the time at which it was last logged.
    failure: Option<(SinkError, Instant)>,
    /// The first block with an event that the target has refused, and that the operator has not dealt with yet. It is
    /// known once `next_block` is.
    first_omitted: Option<u64>,
    /// Whether the node may hold blocks for omitted events, possibly since an earlier run.
    may_hold_omitted: bool,
    backoff: Backoff,
}

impl Sink {
    /// Checks the settings. If they name no cursor file and the target needs one, it is kept in `directory`.
    ///
    /// # Errors
    /// Returns an error if a setting or an ABI is invalid.
    pub fn new(mut config: SinkConfig, directory: Option<&Path>) -> Result<Self, SinkError> {
        config.filter.check_owner()?;
        config.filter.check_properties()?;
        let destination = Destination::parse(&config)?;
        let name = config.name.clone().unwrap_or_else(|| destination.default_name());
        check_sink_name(&name).map_err(|rule| SinkError::config(format!("--name: {rule}")))?;
        if name == ARCHIVE_SINK {
            return Err(SinkError::config("--name: archive is reserved for pervade-archiver; choose another name"));
        }
        let can_omit = destination.can_omit();
        if can_omit && (name.ends_with(OMITTED_SUFFIX) || name.len() + OMITTED_SUFFIX.len() > SINK_NAME_BYTES_MAX) {
            let most = SINK_NAME_BYTES_MAX - OMITTED_SUFFIX.len();
            let rule = format!("a webhook's name has at most {most} characters, and does not end in {OMITTED_SUFFIX}");
            return Err(SinkError::config(format!("--name: {rule}")));
        }
        if destination.needs_cursor_file() && config.cursor.is_none() {
            let missing = || SinkError::config("--cursor: name a file in which the sink can keep its position");
            config.cursor = Some(directory.ok_or_else(missing)?.join(format!("{name}.cursor")));
        }
        Ok(Self {
            name,
            destination,
            kinds: config.kinds()?,
            contracts: Arc::new(ContractAbis::read(&config.contract)?),
            config,
            filter: None,
            is_registered: true,
            last_report: None,
            next_block: None,
            failure: None,
            first_omitted: None,
            may_hold_omitted: can_omit,
            backoff: Backoff::new(RETRY_DELAY_MIN, RETRY_DELAY_MAX),
        })
    }

    /// Returns the name under which the node shows the sink.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Delivers events forever, and retries after every error. The future can be dropped at any time.
    ///
    /// It is boxed, because an `async fn` would be compiled again in each crate that polls it.
    pub fn run(mut self, node: Arc<dyn NodeClient>) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            tracing::info!(sink = self.name, target = self.destination.describe(), "sink started");
            loop {
                let Err(error) = self.session(&node, None).await else { continue };
                let is_logged =
                    |(known, logged): &(SinkError, Instant)| *known == error && logged.elapsed() < LOG_PERIOD;
                if !self.failure.as_ref().is_some_and(is_logged) {
                    tracing::error!(sink = self.name, %error, "sink cannot deliver; retrying");
                    self.failure = Some((error, Instant::now()));
                }
                self.report(&*node, None).await;
                sleep(self.backoff.fail()).await;
            }
        })
    }

    /// Delivers the events up to the node's current head. The node holds blocks for later runs only if the sink has an
    /// explicit name.
    ///
    /// # Errors
    /// Returns the first error. The next run continues where this one ended.
    pub fn catch_up(mut self, node: Arc<dyn NodeClient>) -> BoxFuture<'static, Result<(), SinkError>> {
        Box::pin(async move {
            self.is_registered = self.config.name.is_some();
            let head = Feed::current_extent(&*node).await?.head.to();
            self.session(&node, Some(head)).await
        })
    }

    /// Connects and delivers until an error occurs or block `last` has been delivered.
    async fn session(&mut self, node: &Arc<dyn NodeClient>, last: Option<u64>) -> Result<(), SinkError> {
        let genesis_hash = Feed::extent(&**node).await?.genesis_hash;
        if self.filter.is_none() {
            self.config.filter.warn_of_things_as_subjects(&**node).await;
            for thing in self.config.filter.unknown_things(&**node, self.config.private).await {
                tracing::warn!(
                    sink = self.name,
                    %thing,
                    "the node does not know this --thing, so it may select nothing; check the identifier, or add --private for a private device"
                );
            }
        }
        let filter = match self.filter.clone() {
            Some(filter) => filter,
            None => {
                let resolved = self.config.filter.resolve(&**node).await?;
                for warning in self.config.filter.retired_thing_warnings(&**node, &resolved).await {
                    tracing::warn!(sink = self.name, "{warning}");
                }
                self.filter.insert(resolved).clone()
            }
        };
        let private = self.config.private;
        if filter.private && !private && self.kinds.contains(&EventKind::Reading) {
            return Err(SinkError::config("--thing names a private thing or fleet; add --private"));
        }
        self.contracts.check_deployed(&**node).await?;

        let mut target = self.destination.connect(&self.config, genesis_hash).await?;
        let stored = target.cursor();
        if let Some(cursor) = stored {
            self.check_cursor(&**node, &cursor).await?;
        }
        let mut kinds = self.kinds.clone();
        kinds.extend(target.has_private_readings().then_some(EventKind::Erasure));
        kinds.extend(self.kinds.contains(&EventKind::Reading).then_some(EventKind::Correction));
        let limit = target.batch_events_max().map(U64::from);
        let filter = EventFilter { kinds, to_block: last.map(U64::from), limit, private, ..filter };

        loop {
            self.first_omitted = target.first_omitted_block();
            let from = self.start(&**node, &mut *target, genesis_hash).await?;
            self.report(&**node, Some(from.first_block())).await;
            if last.is_some_and(|last| from.is_past(last)) {
                return Ok(());
            }
            let feed = Feed::new(node.clone(), filter.clone()).with_contracts(self.contracts.clone());
            // The next batch is read while the previous one is delivered. Dropping the set stops the reader.
            let mut reader = JoinSet::new();
            let (sender, mut batches) = mpsc::channel(1);
            reader.spawn(read_ahead(feed, from, sender));
            let mut saved = Instant::now();
            while let Some(batch) = batches.recv().await {
                let batch = batch.map_err(|error| self.with_advice(error))?;
                if batch.genesis_hash != genesis_hash {
                    return Err(other_chain(&genesis_hash.to_string(), batch.genesis_hash));
                }
                if let Some(gap) = batch.rejected.first() {
                    tracing::warn!(sink = self.name, block = batch.next.block, reason = ?gap.reason, "skipping rejected private messages");
                }
                if let Some(block) = batch.first_passed_block {
                    tracing::warn!(
                        sink = self.name,
                        block,
                        "a grant covers private readings that the sink has passed; to get them, run `pervade readings export`, or a new sink with this block as --from-block"
                    );
                }

                let cursor = target.cursor().unwrap_or_default();
                let end = batch.end();
                let is_last = last.is_some_and(|last| end.is_past(last));
                // After a failure, only a successful write shows that the target has recovered.
                let is_due = is_last || self.failure.is_some() || saved.elapsed() >= EMPTY_SAVE_PERIOD;
                if !batch.events.is_empty() || cursor.delayed != end.delayed || (is_due && cursor.next < end.next) {
                    target.deliver(&batch).await?;
                    saved = Instant::now();
                    // Another instance has overtaken this one, or the target was restored from a backup.
                    if is_last || target.cursor() != Some(end) {
                        break;
                    }
                }
                self.first_omitted = target.first_omitted_block();
                self.note_progress(&**node, target.cursor()).await;
            }
        }
    }

    /// Checks a stored cursor against itself and against the chain.
    async fn check_cursor(&self, node: &dyn NodeClient, cursor: &Cursor) -> Result<(), SinkError> {
        let page = call::<EventPage>(node, "pervade_getEvents", json!([{ "knownBlock": cursor.last_block }])).await;
        let head: u64 = page.map_err(|error| self.with_advice(error.into()))?.head.to();
        let wanted_start = match self.config.from_block {
            Some(StartBlock::Number(block)) => EventId::start_of(block),
            _ => EventId::default(),
        };
        let damaged = |reason: String| self.unusable_cursor(&format!("the cursor is damaged: {reason}"));
        cursor.check(head, wanted_start).map_err(damaged)?;

        // The node can compare the cursor's last block only once it has that many.
        if cursor.next.block > head.saturating_add(1) {
            tracing::warn!(
                sink = self.name,
                block = cursor.next.block,
                head,
                "the cursor is ahead of the node, so the sink waits; if a development chain has started over, use a new --schema or --cursor"
            );
        }
        Ok(())
    }

    fn unusable_cursor(&self, reason: &str) -> SinkError {
        match &self.config.cursor {
            Some(file) => unusable_cursor(file, reason),
            None => SinkError::config(format!("{}: {reason}; use a new --schema", self.destination.describe())),
        }
    }

    fn with_advice(&self, error: SinkError) -> SinkError {
        if error.problem == SinkProblem::Pruned {
            let fix = "run the sink against a node that has these blocks, or skip them with --from-block";
            return SinkError::new(error.problem, format!("{}; {fix}", error.detail));
        }
        if error.detail.contains("knownBlock") {
            let causes = "the target has events that the chain has lost, or the cursor is damaged";
            return self.unusable_cursor(&format!("{}; {causes}", error.detail));
        }
        error
    }

    /// Returns the position from which to deliver, and moves the target's cursor there if necessary.
    async fn start(
        &mut self,
        node: &dyn NodeClient,
        target: &mut dyn Target,
        genesis_hash: B256,
    ) -> Result<Cursor, SinkError> {
        let block = match (self.config.from_block.unwrap_or_default(), target.cursor()) {
            (StartBlock::Number(block), cursor)
                if cursor.as_ref().is_none_or(|cursor| cursor.first_block() < block) =>
            {
                check_start_block(block, Feed::current_extent(node).await?.head.to())?;
                block
            }
            (_, Some(cursor)) => return Ok(cursor),
            (StartBlock::Latest, None) => Feed::extent(node).await?.next_block.to(),
            (_, None) => self.hold_earliest(node).await?,
        };
        tracing::info!(sink = self.name, block, "sink starts at block");
        let mut cursor = target.cursor().unwrap_or_default();
        if cursor.next < EventId::start_of(block) {
            cursor.last_block = block_before(node, block).await;
        }
        for position in cursor.delayed.values_mut().chain([&mut cursor.next]) {
            *position = EventId::start_of(block).max(*position);
        }
        target.deliver(&Batch::empty(genesis_hash, cursor.clone())).await?;
        Ok(target.cursor().unwrap_or(cursor))
    }

    /// Returns the node's earliest block, once the node has stopped pruning there.
    async fn hold_earliest(&mut self, node: &dyn NodeClient) -> Result<u64, SinkError> {
        let mut held = None;
        for _ in 0..HOLD_ATTEMPTS_MAX {
            let earliest = Feed::extent(node).await?.from_block.to();
            if held.replace(earliest) == Some(earliest) {
                break;
            }
            self.report(node, held).await;
        }
        Ok(held.unwrap_or_default())
    }

    async fn note_progress(&mut self, node: &dyn NodeClient, cursor: Option<Cursor>) {
        self.backoff.reset();
        if self.failure.take().is_some() {
            tracing::info!(sink = self.name, "sink has recovered");
            self.last_report = None;
        }
        if self.last_report.is_none_or(|last| last.elapsed() >= REPORT_PERIOD) {
            self.report(node, cursor.map(|cursor| cursor.first_block())).await;
        }
    }

    /// Reports the omitted events as a sink of their own that is stuck at the first one, so the node holds their blocks
    /// and alerts as for any other. Returns `false` if there are such events, and the node has not taken that report.
    async fn hold_omitted(&mut self, node: &dyn NodeClient) -> bool {
        let forget = self.first_omitted.is_none();
        if forget && !self.may_hold_omitted {
            return true;
        }
        let name = format!("{}{OMITTED_SUFFIX}", self.name);
        let next_block = self.first_omitted.map(U64::from);
        let report = SinkReport { name, next_block, problem: Some(SinkProblem::Rejected), forget };
        let result = call::<bool>(node, "pervade_submitSinkStatus", json!([report])).await;
        // The node refuses to forget a name that it does not have.
        self.may_hold_omitted = !forget || matches!(result, Err(ClientError::Transport { .. }));
        forget || result.is_ok()
    }

    /// Sends the position and the current problem to the node. Delivery does not depend on it.
    async fn report(&mut self, node: &dyn NodeClient, next_block: Option<u64>) {
        if !self.is_registered {
            return;
        }
        let problem = self.failure.as_ref().map(|(error, _)| error.problem);
        self.next_block = next_block.or(self.next_block);
        let mut report =
            SinkReport { name: self.name.clone(), next_block: self.next_block.map(U64::from), problem, forget: false };
        if self.next_block.is_some() && !self.hold_omitted(node).await {
            // The sink's own position must not release those blocks meanwhile.
            report.next_block = report.next_block.min(self.first_omitted.map(U64::from));
            report.problem = problem.or(Some(SinkProblem::Rejected));
        }
        self.last_report = Some(Instant::now());
        match call::<bool>(node, "pervade_submitSinkStatus", json!([report])).await {
            // Reading from the node fails too, and logs the error.
            Ok(_) | Err(ClientError::Transport { .. }) => {}
            Err(error) => {
                tracing::warn!(sink = self.name, %error, "the node neither shows this sink nor holds blocks for it");
                self.is_registered = !matches!(error, ClientError::Rpc { code: UNAUTHORIZED, .. });
                self.last_report = Instant::now().checked_add(LOG_PERIOD);
            }
        }
    }
}

/// Sends consecutive batches until an error occurs or the receiver is dropped.
async fn read_ahead(mut feed: Feed, mut cursor: Cursor, batches: mpsc::Sender<Result<Batch, SinkError>>) {
    loop {
        let from = cursor.next;
        let read = match feed.advance(&mut cursor).await {
            Ok(read) => read,
            Err(error) => return drop(batches.send(Err(error)).await),
        };
        let is_at_end = matches!(&read[..], [only] if only.next == from || only.next.block > only.head);
        for batch in read {
            if batches.send(Ok(batch)).await.is_err() {
                return;
            }
        }
        if is_at_end {
            sleep(POLL_PERIOD).await;
        }
    }
}

/// Checks that a sink would start no later than at the next block. A cursor never goes back, so a mistyped number
/// would otherwise silence the sink even after the number is corrected.
fn check_start_block(block: u64, head: u64) -> Result<(), SinkError> {
    if block > head.saturating_add(1) {
        let reason = format!("the node's latest block is {head}, so block {block} is in the future");
        return Err(SinkError::config(format!("--from-block: {reason}; pass an earlier block, or latest")));
    }
    Ok(())
}

/// Returns the block before a sink's first one, against which [`Cursor::check`] checks. The node may have pruned it.
async fn block_before(node: &dyn NodeClient, block: u64) -> Option<KnownBlock> {
    let number = U64::from(block.checked_sub(1)?);
    let found = call::<Value>(node, "eth_getBlockByNumber", json!([number, false])).await.ok()?;
    Some(KnownBlock { number, hash: found["hash"].as_str()?.parse().ok()? })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::value::RawValue;

    /// A node that forwards the parameters of each call.
    struct MockNode(mpsc::Sender<Value>);

    #[async_trait::async_trait]
    impl NodeClient for MockNode {
        async fn request(&self, _method: &'static str, params: &Value) -> Result<Box<RawValue>, ClientError> {
            self.0.try_send(params.clone()).unwrap();
            Ok(RawValue::from_string("true".into()).unwrap())
        }
    }

    #[test]
    fn sink_cannot_release_blocks_in_the_name_of_the_archive() {
        let config =
            SinkConfig { url: "postgres://db/erp".into(), name: Some("archive".into()), ..SinkConfig::default() };
        assert!(Sink::new(config, None).err().unwrap().detail.contains("reserved"));
    }

    fn webhook(name: &str) -> Result<Sink, SinkError> {
        let name = Some(name.to_owned());
        let config = SinkConfig { url: "https://erp".into(), name, secret: Some("s".into()), ..SinkConfig::default() };
        Sink::new(config, Some(Path::new("sinks")))
    }

    #[test]
    fn a_webhooks_name_leaves_room_for_its_omitted_events() {
        let names = ["a".repeat(55), "a".repeat(56), "erp-omitted".to_owned()];
        assert_eq!(names.map(|name| webhook(&name).is_ok()), [true, false, false]);
    }

    #[tokio::test]
    async fn omitted_events_hold_their_blocks_until_the_operator_has_dealt_with_them() {
        let mut sink = webhook("erp").unwrap();
        let (sender, mut calls) = mpsc::channel(2);
        let node = MockNode(sender);
        let steps = [
            // A sink that cannot open its cursor does not know of any, and must release nothing.
            (None, None, json!([["erp", null, false]])),
            (Some(5), Some(9), json!([["erp-omitted", "0x5", false], ["erp", "0x9", false]])),
            (None, Some(10), json!([["erp-omitted", null, true], ["erp", "0xa", false]])),
            (None, Some(11), json!([["erp", "0xb", false]])),
        ];
        for (first_omitted, next_block, expected) in steps {
            sink.first_omitted = first_omitted;
            sink.report(&node, next_block).await;
            let reports = std::iter::from_fn(|| calls.try_recv().ok());
            let reports = reports.map(|it| json!([it[0]["name"], it[0]["nextBlock"], it[0]["forget"]]));
            assert_eq!(reports.collect::<Value>(), expected);
        }
    }

    #[test]
    fn starts_no_later_than_at_the_next_block() {
        assert_eq!([9, 10, 11].map(|block| check_start_block(block, 9).is_ok()), [true, true, false]);
    }

    #[test]
    fn refuses_an_owner_without_things() {
        let mut config = SinkConfig { url: "postgres://db/erp".into(), ..SinkConfig::default() };
        config.filter.owner = Some(alloy_primitives::Address::repeat_byte(1));
        assert!(Sink::new(config.clone(), None).is_err_and(|error| error.detail.contains("--thing")));
        config.filter.thing.push("urn:example:cellar".into());
        assert!(Sink::new(config, None).is_ok());
    }

    #[test]
    fn refuses_the_short_name_of_a_property() {
        let hash = B256::repeat_byte(1).to_string();
        for (name, is_valid) in [("temperature", false), ("urn:example:temperature", true), (hash.as_str(), true)] {
            let mut config = SinkConfig { url: "postgres://db/erp".into(), ..SinkConfig::default() };
            config.filter.property.push(name.into());
            assert_eq!(Sink::new(config, None).is_ok(), is_valid, "{name}");
        }
    }

    #[test]
    fn refuses_a_list_of_properties_in_one_value() {
        for (name, is_valid) in [("http://a/b,http://a/c", false), ("urn:a, urn:b", false), ("tag:a.org,2026:b", true)]
        {
            let mut config = SinkConfig { url: "postgres://db/erp".into(), ..SinkConfig::default() };
            config.filter.property.push(name.into());
            assert_eq!(Sink::new(config, None).is_ok(), is_valid, "{name}");
        }
    }

    #[tokio::test]
    async fn failing_sink_repeats_its_last_position() {
        let config = SinkConfig { url: "postgres://db/erp".into(), ..SinkConfig::default() };
        let mut sink = Sink::new(config, None).unwrap();
        let (sender, mut calls) = mpsc::channel(1);
        let node = MockNode(sender);
        for next_block in [Some(7), None] {
            sink.report(&node, next_block).await;
            assert_eq!(calls.try_recv().unwrap()[0]["nextBlock"], "0x7");
        }
    }
}
