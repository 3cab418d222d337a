//! Connects the [`Publisher`] to the node and the journal: gathers its input, runs a step and performs its output.
mod blocks;
mod private;
mod relay;
mod reporting;
mod sending;
mod signed;

use super::{ServiceState, Session};
use crate::{
    GatewayError,
    journal::Transaction,
    service::{
        chain::TrustLevel,
        limits::{CLOCK_SKEW_MAX, IDLE, STREAM_LOOKUPS_MAX, STREAM_POLL},
        link::check_not_behind,
        ownership::OwnedThing,
        publisher::{BatchId, Input, Publisher, Route, RouteUpdate, SignedOutcome, Start, Unrouted},
    },
};
use alloy_primitives::{Address, B256};
use blocks::BlockReader;
use pervade_contracts::batch::Stream;
use pervade_rpc_types::{HoldReason, StreamStatus};
use private::Queries;
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

/// A route that is held back until the publisher has read the blocks before its lookup. They may contain the source's
/// messages in its previous stream.
struct FutureRoute {
    update: RouteUpdate,
    block: u64,
}

/// The progress of the subscriptions, which is held back until the entries that precede it have been admitted.
struct FutureProgress {
    progress: BTreeMap<B256, u64>,
    last_number: u64,
}

#[derive(Default)]
pub(super) struct Streams {
    /// The state machine, or `None` if it must be loaded from the journal.
    publisher: Option<Box<Publisher>>,
    admitted: Option<u64>,
    /// The first nonce since the publisher was loaded. Earlier transactions may carry batches that it does not know.
    first_nonce: u64,
    pub(super) reader: BlockReader,
    pub(super) queries: Queries,
    routes: BTreeMap<B256, FutureRoute>,
    progress: Option<FutureProgress>,
    finished: Vec<BatchId>,
    outcomes: Vec<SignedOutcome>,
    pub(super) has_more: bool,
    has_messages: bool,
    /// The time at which the next batch is due.
    due_at: Option<Instant>,
    /// Whether other gateways take part in any stream.
    has_peers: bool,
    /// The number of unconfirmed messages after the last step.
    unconfirmed: u64,
    stepped_at: Option<Instant>,
    logged_at: BTreeMap<HoldReason, Instant>,
    /// The status of each stream after the last step.
    pub(super) statuses: Vec<StreamStatus>,
}

impl Streams {
    /// Returns the time after which the publisher needs its next step even if nothing happens.
    pub(super) fn delay(&self) -> Duration {
        let period = match self.has_more {
            true => Duration::ZERO,
            false if self.has_messages && self.has_peers => STREAM_POLL,
            false => IDLE,
        };
        let next = self.stepped_at.map(|last| last + period).into_iter().chain(self.due_at).min();
        next.map_or(Duration::ZERO, |next| next.saturating_duration_since(Instant::now()))
    }

    /// Returns the last entry that belongs to the publisher, or `None` if the journal has not been readable yet.
    pub(super) fn admitted(&self) -> Option<u64> {
        self.admitted
    }

    /// Has the streams of the things and fleets that `has_changed` accepts looked up again.
    pub(super) fn invalidate(&mut self, has_changed: impl Fn(&B256) -> bool) {
        if let Some(publisher) = &mut self.publisher {
            publisher.invalidate(self.routes.keys().copied(), has_changed);
        }
    }

    /// Records that the transaction of a batch has been included or replaced.
    pub(super) fn on_finished(&mut self, batch: BatchId) {
        self.finished.push(batch);
    }
}

impl Session {
    /// Loads the publisher from the journal.
    pub(super) async fn open_publisher(&mut self, state: &ServiceState) -> Result<(), GatewayError> {
        let (accounts, now_ms) = (state.journal.accounts(), state.journal.now_ms());
        // The windows of the first messages start a little before their subscriptions.
        let margin_ms = 2 * CLOCK_SKEW_MAX.as_secs() * 1_000;
        let time_ms = self.head_ms().min(now_ms).saturating_sub(margin_ms);
        let (start, sign) = (Start { block: self.head.number.to(), time_ms }, self.confirmation_signer());
        let open =
            move |transaction: &mut Transaction<'_>| Publisher::open(transaction, &accounts, sign, start, now_ms);
        let publisher = Box::new(state.journal.transact(open).await?);
        check_not_behind(self.head.number.to(), publisher.cursor())?;
        self.streams = Streams {
            admitted: Some(publisher.admitted()),
            publisher: Some(publisher),
            first_nonce: self.transactions.next_nonce(),
            has_more: true,
            ..Streams::default()
        };
        Ok(())
    }

    /// Runs one step of the publisher if there is a reason to. After an error, it is loaded again.
    pub(super) async fn drive_streams(&mut self, state: &mut ServiceState) -> Result<(), GatewayError> {
        let is_due = self.streams.delay().is_zero();
        let is_retry_due = self.streams.stepped_at.is_none_or(|last| last.elapsed() >= IDLE);
        self.streams.has_more = false;
        self.streams.due_at.take_if(|_| is_due);
        let Some(mut publisher) = self.streams.publisher.take() else {
            if is_retry_due {
                self.streams.stepped_at = Some(Instant::now());
                self.open_publisher(state).await?;
            }
            return Ok(());
        };
        let input = self.gather_input(state, &mut publisher).await?;
        let is_news = input.block != publisher.cursor()
            || input.vetted_until > publisher.admitted()
            || !(input.messages.is_empty()
                && input.routes.is_empty()
                && input.heads.is_empty()
                && input.replies.is_empty()
                && input.finished.is_empty());
        if !is_due && !is_news {
            self.streams.publisher = Some(publisher);
            return Ok(());
        }
        self.streams.stepped_at = Some(Instant::now());
        let progress = self.take_progress(state, publisher.admitted());
        let (signed, outcomes) = (state.fleets.signed.clone(), std::mem::take(&mut self.streams.outcomes));
        let private = state.private.hand_over();
        let (waiting, urgent) = (state.subscriptions.waiting(), state.subscriptions.urgent());
        let input = Input { progress, signed, private, outcomes, waiting, urgent, ..input };
        let (mut publisher, input, output, unpublished) = state
            .journal
            .transact(move |transaction| {
                let output = publisher.step(transaction, &input)?;
                let unpublished = transaction.set_aside(&reporting::unpublished(&output))?;
                Ok((publisher, input, output, unpublished))
            })
            .await?;
        self.streams.admitted = Some(publisher.admitted());
        self.streams.due_at = output.due_in_ms.map(|left_ms| Instant::now() + Duration::from_millis(left_ms));
        self.streams.has_peers = !publisher.shared_streams().is_empty();
        if !unpublished.is_empty() {
            state.subscriptions.keep(&unpublished).await;
            state.journal.transact(move |transaction| transaction.release(&unpublished)).await?;
        }
        self.report_messages(state, &output);
        for (stream, query) in output.queries {
            self.streams.queries.start(self.chain.clone(), state.own, stream, query);
        }
        for message in &output.messages {
            self.relay(state, message).await?;
        }
        for submission in output.submissions {
            self.submit(state, &mut publisher, submission).await?;
        }
        if let Some(time_ms) = output.clock_ms {
            tracing::warn!(time_ms, "chain rejected arrival times as too early; check the host's clock");
            state.journal.set_clock_back(time_ms);
        }
        let is_behind = publisher.cursor() < self.head.number.to::<u64>() && publisher.wants_blocks();
        self.streams.has_more |= output.has_more || is_behind || !input.routes.is_empty();
        self.report_streams(state, &publisher, &input.capacity);
        self.streams.publisher = Some(publisher);
        Ok(())
    }

    fn head_ms(&self) -> u64 {
        self.head.timestamp.to::<u64>().saturating_mul(1_000)
    }

    async fn gather_input(
        &mut self,
        state: &mut ServiceState,
        publisher: &mut Publisher,
    ) -> Result<Input, GatewayError> {
        let mut input = Input { block: publisher.cursor(), ..Input::default() };
        if publisher.wants_blocks() {
            self.read_blocks(state, &mut input).await?;
        }
        self.look_up_routes(state, publisher).await?;
        let routes = self.streams.routes.extract_if(.., |_, route| route.block <= input.block);
        input.routes = routes.map(|(_, route)| route.update).collect();
        if input.block == self.head.number.to::<u64>() {
            input.latest_ms = Some(self.head_ms());
            input.finished = std::mem::take(&mut self.streams.finished);
            input.heads = self.look_up_heads(publisher.wanted_heads()).await?;
        }
        input.messages = self.receive_relayed(state, publisher)?;
        input.replies = self.streams.queries.take_replies();
        state.subscriptions.keep(&std::mem::take(&mut self.streams.queries.unenrolled)).await;
        input.capacity = self.capacity(state);
        (input.vetted_until, input.unenrolled) = (state.fleets.checked_until(), state.fleets.unenrolled());
        (input.now_ms, input.delay_ms) = (state.journal.now_ms(), state.bindings.batch_delay_ms());
        Ok(input)
    }

    fn take_progress(&mut self, state: &ServiceState, admitted: u64) -> Option<BTreeMap<B256, u64>> {
        let read =
            || FutureProgress { progress: state.subscriptions.progress(), last_number: state.journal.last_number() };
        self.streams.progress.get_or_insert_with(read);
        self.streams.progress.take_if(|future| future.last_number <= admitted).map(|future| future.progress)
    }

    async fn look_up_routes(&mut self, state: &ServiceState, publisher: &mut Publisher) -> Result<(), GatewayError> {
        let sources =
            publisher.take_wanted_routes(|source| !self.streams.routes.contains_key(source), STREAM_LOOKUPS_MAX);
        if sources.is_empty() {
            return Ok(());
        }
        let (covers, mut updates) = (state.journal.last_number(), Vec::new());
        for source in sources {
            let route = route(state.ownership.thing(&self.chain, source).await?, state.own);
            updates.push(RouteUpdate { source, route, covers });
        }
        let block = self.chain.head_number().await?.to();
        self.streams.routes.extend(updates.into_iter().map(|update| (update.source, FutureRoute { update, block })));
        Ok(())
    }
}

/// Returns the route of a thing or fleet, or the reason why this gateway cannot publish its unsigned messages.
fn route(thing: Option<OwnedThing>, own: Address) -> Result<Route, Unrouted> {
    let OwnedThing { registered, principal } =
        thing.ok_or(Unrouted::Gone("the thing was retired before the message was published"))?;
    let tenant = principal
        .map_err(|_| {
            Unrouted::Gone("the thing passed to an owner that is not a tenant before the message was published")
        })?
        .tenant;
    if !registered.trust_level.accepts_attestations() {
        return Err(Unrouted::Gone("the thing stopped accepting unsigned messages before this one was published"));
    }
    let is_quorum = registered.trust_level == TrustLevel::Quorum;
    let stream = Stream { owner: registered.owner, gateways: registered.gateways, is_quorum };
    if stream.gateways.contains(&own) { Ok(Route { stream, tenant }) } else { Err(Unrouted::Reassigned(stream)) }
}
