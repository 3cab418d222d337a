//! Connects the [`Publisher`] to the node and the journal: gathers its input, runs a step and performs its output.
mod blocks;
mod private;
mod relay;
mod reporting;
mod sending;
mod signed;

use super::{SessionContext, fleets::Fleets, receivers::Receivers, sender::TransactionSender};
use crate::{
    GatewayError,
    chain::{ThingsLog, TrustLevel},
    limits::{IDLE, STREAM_LOOKUPS_MAX, STREAM_POLL},
    link::check_not_behind,
    ownership::{OwnedThing, look_up_thing},
    publisher::{BatchId, Input, Publisher, Route, RouteUpdate, SignedOutcome, Start, Submission, Unrouted},
    subscriptions::SubscriptionManager,
};
use alloy_primitives::{Address, B256};
use blocks::BlockReader;
use pervade_contracts::batch::Stream;
use pervade_journal::{CLOCK_SKEW_MAX, Transaction};
use pervade_rpc_types::StreamStatus;
use private::Queries;
use reporting::StreamReporter;
use signed::Screener;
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

/// The component that publishes the journal's messages. Each session starts with a new one.
#[derive(Default)]
pub(super) struct Streams {
    /// The state machine, or `None` if it must be loaded from the journal.
    publisher: Option<Box<Publisher>>,
    admitted: Option<u64>,
    /// The first nonce since the publisher was loaded. Earlier transactions may carry batches that it does not know.
    first_nonce: u64,
    pub(super) reader: BlockReader,
    pub(super) queries: Queries,
    pub(super) screener: Screener,
    reporter: StreamReporter,
    routes: BTreeMap<B256, FutureRoute>,
    progress: Option<FutureProgress>,
    finished: Vec<BatchId>,
    outcomes: Vec<SignedOutcome>,
    pub(super) has_more: bool,
    /// The time at which the next batch is due.
    due_at: Option<Instant>,
    /// Whether other gateways take part in any stream.
    has_peers: bool,
    stepped_at: Option<Instant>,
}

impl Streams {
    /// Returns the time after which the publisher needs its next step even if nothing happens.
    pub(super) fn delay(&self) -> Duration {
        let period = match self.has_more {
            true => Duration::ZERO,
            false if self.reporter.has_messages() && self.has_peers => STREAM_POLL,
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

    /// Returns the status of each stream after the last step.
    pub(super) fn statuses(&self) -> &[StreamStatus] {
        &self.reporter.statuses
    }

    /// Records that the transactions of batches have been included, replaced or rejected.
    pub(super) fn on_finished(&mut self, batches: Vec<BatchId>) {
        self.finished.extend(batches);
    }

    /// Notes a log about signed messages, or returns `false` for any other.
    pub(super) fn on_message_log(&mut self, sender: &TransactionSender, log: &ThingsLog) -> bool {
        signed::read_outcome(sender, log, &mut self.outcomes)
    }

    /// Loads the publisher from the journal.
    pub(super) async fn open(
        &mut self,
        context: &SessionContext,
        sender: &TransactionSender,
    ) -> Result<(), GatewayError> {
        let accounts = context.journal.accounts();
        let now_ms = context.journal.now_ms();
        // The windows of the first messages start a little before their subscriptions.
        let margin_ms = 2 * CLOCK_SKEW_MAX.as_secs() * 1_000;
        let time_ms = context.head_ms().min(now_ms).saturating_sub(margin_ms);
        let start = Start { block: context.head_number(), time_ms };
        let sign = relay::confirmation_signer(context);
        let open =
            move |transaction: &mut Transaction<'_>| Publisher::open(transaction, &accounts, sign, start, now_ms);
        let publisher = Box::new(context.journal.transact(open).await?);
        check_not_behind(context.head_number(), publisher.cursor())?;
        *self = Self {
            admitted: Some(publisher.admitted()),
            publisher: Some(publisher),
            first_nonce: sender.transactions.next_nonce(),
            has_more: true,
            screener: std::mem::take(&mut self.screener),
            ..Self::default()
        };
        Ok(())
    }

    /// Runs one step of the publisher if there is a reason to. After an error, it is loaded again.
    pub(super) async fn run(
        &mut self,
        context: &SessionContext,
        sender: &mut TransactionSender,
        receivers: &mut Receivers,
        fleets: &Fleets,
    ) -> Result<(), GatewayError> {
        let is_due = self.delay().is_zero();
        let is_retry_due = self.stepped_at.is_none_or(|last| last.elapsed() >= IDLE);
        self.has_more = false;
        self.due_at.take_if(|_| is_due);

        // An error below drops the publisher, so that it is opened again from the journal.
        let Some(mut publisher) = self.publisher.take() else {
            if is_retry_due {
                self.stepped_at = Some(Instant::now());
                self.open(context, sender).await?;
            }
            return Ok(());
        };

        let input = self.gather_input(context, sender, &mut receivers.subscriptions, fleets, &mut publisher).await?;
        let is_news = input.block != publisher.cursor()
            || input.vetted_until > publisher.admitted()
            || !(input.messages.is_empty()
                && input.routes.is_empty()
                && input.heads.is_empty()
                && input.replies.is_empty()
                && input.finished.is_empty());
        if !is_due && !is_news {
            self.publisher = Some(publisher);
            return Ok(());
        }

        // The step runs on the journal's thread, in one transaction.
        self.stepped_at = Some(Instant::now());
        let progress = self.take_progress(context, &receivers.subscriptions, publisher.admitted());
        let signed = fleets.signed.clone();
        let outcomes = std::mem::take(&mut self.outcomes);
        let private = receivers.private.hand_over(&context.head);
        let waiting = receivers.subscriptions.waiting();
        let urgent = receivers.subscriptions.urgent();
        let connected = receivers.subscriptions.connected();
        let input = Input { progress, signed, private, outcomes, waiting, connected, urgent, ..input };
        let (mut publisher, input, output, unpublished) = context
            .journal
            .transact(move |transaction| {
                let output = publisher.step(transaction, &input)?;
                let unpublished = transaction.set_aside(&reporting::unpublished(&output))?;
                Ok((publisher, input, output, unpublished))
            })
            .await?;
        self.admitted = Some(publisher.admitted());
        self.due_at = output.due_in_ms.map(|left_ms| Instant::now() + Duration::from_millis(left_ms));
        self.has_peers = !publisher.shared_streams().is_empty();

        if !unpublished.is_empty() {
            receivers.subscriptions.keep(&unpublished).await;
            context.journal.transact(move |transaction| transaction.release(&unpublished)).await?;
        }

        reporting::report_messages(context, &receivers.subscriptions, &output);
        for (stream, query) in output.queries {
            self.queries.start(context.chain.clone(), context.own, stream, query);
        }
        for message in &output.messages {
            relay::send(context, message).await?;
        }
        for submission in output.submissions {
            self.submit(context, sender, &receivers.subscriptions, &mut publisher, submission).await?;
        }
        if let Some(time_ms) = output.clock_ms {
            tracing::warn!(time_ms, "chain rejected arrival times as too early; check the host's clock");
            context.journal.set_clock_back(time_ms);
        }

        let is_behind = publisher.cursor() < context.head_number() && publisher.wants_blocks();
        self.has_more |= output.has_more || is_behind || !input.routes.is_empty();
        self.reporter.report(context, &receivers.private, &publisher, &input.capacity);
        self.publisher = Some(publisher);
        Ok(())
    }

    /// Sends a batch and tells the publisher the result.
    async fn submit(
        &mut self,
        context: &SessionContext,
        sender: &mut TransactionSender,
        subscriptions: &SubscriptionManager,
        publisher: &mut Publisher,
        mut submission: Submission,
    ) -> Result<(), GatewayError> {
        let results = self.screener.screen(context, subscriptions, &submission.signed).await?;
        publisher.screen(&mut submission, &results);
        if submission.entries == 0 && !submission.is_private {
            return Ok(());
        }
        let submission = &submission;
        match sending::submit(context, sender, publisher, submission).await? {
            Ok(hash) => {
                self.queries.heartbeats.extend((submission.entries == 0).then_some((submission.id.stream, hash)));
                publisher.on_sent(submission);
            }
            Err(refusal) => publisher.on_refused(submission, &refusal),
        }
        Ok(())
    }

    async fn gather_input(
        &mut self,
        context: &SessionContext,
        sender: &mut TransactionSender,
        subscriptions: &mut SubscriptionManager,
        fleets: &Fleets,
        publisher: &mut Publisher,
    ) -> Result<Input, GatewayError> {
        let mut input = Input { block: publisher.cursor(), ..Input::default() };
        if publisher.wants_blocks() {
            self.reader.read(context, &mut sender.spending, &mut input).await?;
        }
        self.look_up_routes(context, publisher).await?;
        let routes = self.routes.extract_if(.., |_, route| route.block <= input.block);
        input.routes = routes.map(|(_, route)| route.update).collect();
        if input.block == context.head_number() {
            input.latest_ms = Some(context.head_ms());
            input.finished = std::mem::take(&mut self.finished);
            input.heads = blocks::look_up_heads(context, publisher.wanted_heads()).await?;
        }
        input.messages = relay::receive(context, publisher)?;
        input.replies = self.queries.take_replies();
        subscriptions.keep(&std::mem::take(&mut self.queries.unenrolled)).await;
        input.capacity = sending::capacity(context, sender, self.first_nonce);
        input.vetted_until = fleets.checked_until();
        input.unenrolled = fleets.unenrolled();
        input.now_ms = context.journal.now_ms();
        input.delay_ms = context.settings.batch_delay_ms;
        Ok(input)
    }

    fn take_progress(
        &mut self,
        context: &SessionContext,
        subscriptions: &SubscriptionManager,
        admitted: u64,
    ) -> Option<BTreeMap<B256, u64>> {
        let read = || FutureProgress { progress: subscriptions.progress(), last_number: context.journal.last_number() };
        self.progress.get_or_insert_with(read);
        self.progress.take_if(|future| future.last_number <= admitted).map(|future| future.progress)
    }

    async fn look_up_routes(
        &mut self,
        context: &SessionContext,
        publisher: &mut Publisher,
    ) -> Result<(), GatewayError> {
        let sources = publisher.take_wanted_routes(|source| !self.routes.contains_key(source), STREAM_LOOKUPS_MAX);
        if sources.is_empty() {
            return Ok(());
        }
        let covers = context.journal.last_number();
        let mut updates = Vec::new();
        for source in sources {
            let route = route(look_up_thing(&context.chain, context.bindings.tenants(), source).await?, context.own);
            updates.push(RouteUpdate { source, route, covers });
        }
        let block = context.chain.head_number().await?.to();
        self.routes.extend(updates.into_iter().map(|update| (update.source, FutureRoute { update, block })));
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
