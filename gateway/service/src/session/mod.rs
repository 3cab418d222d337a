//! The service loop. A [`Session`] lasts until a call to the node fails. It waits for events, passes the node's logs to
//! its components, and gives each of them a turn.
//!
//! | Component | Responsibility |
//! |---|---|
//! | [`Receivers`] | The subscriptions and private streams, which append messages to the journal |
//! | [`Fleets`] | Checking new entries of the journal against the enrollment of their devices |
//! | [`Streams`] | Publishing the checked entries |
//! | [`Reads`] | The jobs of open reads |
//! | [`CommandRunner`] | The queues of open writes and invocations |
//! | [`TransactionSender`] | The transactions of the previous three, and the budgets of tenants |
//! | [`Backlogs`] | Finding how far the things that several gateways share are published |
//! | [`Following`] | Deciding whether the gateway needs every block |
//!
//! No component knows the session. Its methods receive the [`SessionContext`] and the other components that they need.
//! [`ServiceState`] carries the components that outlive a session to the next one.
mod backlogs;
mod commands;
mod context;
mod fleet_commands;
mod fleets;
mod following;
mod instances;
mod reads;
mod receivers;
mod sender;
mod state;
mod streams;
mod tenants;

pub(super) use state::{Connection, ServiceState};

use super::{
    chain::{ChainHead, RequestStatus, ThingRequest, ThingsLog, is_command},
    keys::KeyCache,
    limits::{IDLE, LOOP_INTERVAL_MIN},
    link::Mirror,
};
use crate::GatewayError;
use alloy_primitives::{B256, U256};
use alloy_sol_types::SolEvent;
use backlogs::Backlogs;
use commands::CommandRunner;
use context::SessionContext;
use fleets::Fleets;
use following::Following;
use pervade_contracts::{IFleetCommands, IThings};
use pervade_journal::JournalError;
use pervade_link::Update;
use reads::Reads;
use receivers::Receivers;
use sender::TransactionSender;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};
use streams::Streams;

/// One uninterrupted period of communication with the node.
pub(super) struct Session {
    context: SessionContext,
    /// The number of the last processed block.
    processed_block: u64,
    receivers: Receivers,
    fleets: Fleets,
    streams: Streams,
    reads: Reads,
    commands: CommandRunner,
    sender: TransactionSender,
    following: Following,
    backlogs: Backlogs,
}

impl Session {
    /// Takes over the state of the previous session. Call [`Self::start`] next.
    pub(super) fn new(state: ServiceState, connection: Connection) -> Self {
        let ServiceState { mut receivers, fleets, mut reads, mut commands, spending } = state;
        let Connection { context, transactions, first } = connection;
        let mut sender = TransactionSender { transactions, spending };
        if let Some(head) = &first {
            sender.see_account(&context, head);
        }
        receivers.connect(&context);
        reads.restart();
        commands.restart();
        let processed_block = context.head_number();
        let streams = Streams::default();
        let following = Following::default();
        let backlogs = Backlogs::default();
        Self { context, processed_block, receivers, fleets, streams, reads, commands, sender, following, backlogs }
    }

    /// Ends the session, and returns the state for the next one.
    pub(super) fn close(self) -> ServiceState {
        let Self { receivers, fleets, reads, commands, sender, .. } = self;
        ServiceState { receivers, fleets, reads, commands, spending: sender.spending }
    }

    /// Loads the publisher and the open requests.
    pub(super) async fn start(&mut self) -> Result<(), GatewayError> {
        // A new journal must follow the chain from before its first message.
        unless_disk_failed(self.streams.open(&self.context, &self.sender).await)?;
        // Blocks since the previous session are skipped, so query the current state instead.
        self.reload().await?;
        self.context.status.update(|status| {
            status.problem.clear();
            status.head = self.processed_block;
            status.lookups = self.receivers.subscriptions.lookups();
        });
        Ok(())
    }

    /// Waits for an event and then runs one iteration of the service loop.
    pub(super) async fn step(&mut self) -> Result<(), GatewayError> {
        self.wait().await;
        self.receivers.finish_lookups();
        self.sender.spending.usage.renew(Instant::now());
        self.reads.finish_attempts(&mut self.context);
        unless_disk_failed(self.check_entries().await)?;
        self.receive().await?;
        let Self { context, receivers, fleets, streams, reads, commands, sender, .. } = self;
        unless_disk_failed(commands.run(context, sender, streams.has_more).await)?;
        receivers.private.maintain(&context.journal);
        reads.run(context, sender, &receivers.subscriptions).await?;
        unless_disk_failed(streams.run(context, sender, receivers, fleets).await)?;
        unless_disk_failed(sender.spending.usage.save(&context.journal).await.map_err(GatewayError::from))?;
        unless_disk_failed(receivers.subscriptions.save_assignments().await.map_err(GatewayError::from))?;
        if self.backlogs.is_due() {
            let searched = self.backlogs.search(&self.context.journal, self.receivers.subscriptions.shared()).await;
            unless_disk_failed(searched.map_err(GatewayError::from))?;
        }
        self.update_status();
        Ok(())
    }

    async fn wait(&mut self) {
        let journal = &self.context.journal;
        let delay = IDLE.min(self.streams.delay());
        let is_healthy = journal.summary().failure.is_none();
        tokio::select! {
            () = self.context.chain.wait_for_activity() => {}
            () = tokio::time::sleep(delay) => {}
            Some(()) = self.reads.wait_for_attempt() => {}
            Some(()) = self.commands.wait_for_attempt() => {}
            () = journal.wait_for_entry_after(self.fleets.checked_until()), if is_healthy => {}
            () = journal.wait_for_urgent() => self.streams.has_more = true,
            Some(()) = self.receivers.wait_for_lookup() => {}
            Some(()) = self.streams.queries.wait() => {}
        }
        // Wait briefly, so that a burst of events is handled in one iteration.
        tokio::time::sleep(LOOP_INTERVAL_MIN).await;
    }

    async fn check_entries(&mut self) -> Result<(), GatewayError> {
        self.fleets.check_entries(&self.context, &mut self.receivers.subscriptions, self.streams.admitted()).await
    }

    /// Processes the new blocks, responses and rejections of transactions.
    async fn receive(&mut self) -> Result<(), GatewayError> {
        // The update that is taken afterward has the requests of all these responses.
        let responses = self.context.chain.pushed(|mirror| mirror.responses.take())?;
        if let Some(update) = self.context.chain.pushed(Mirror::take_update)? {
            let now = Instant::now();
            let made_at = now.checked_sub(Duration::from_millis(update.age_ms)).unwrap_or(now);
            self.context.head = ChainHead::from(&update.head);
            self.context.journal.see_block(update.head.timestamp);
            // If the clock was ahead, requests may have been dropped as expired by mistake.
            self.reads.has_more |= self.context.clock.see(update.head.timestamp, made_at);
            self.process_blocks(update).await?;
        }
        self.reads.record_responses(&self.context, &responses);
        self.streams.on_finished(self.sender.take_rejected(&self.context).await?);
        let is_awaited = self.reads.has_more || self.streams.screener.awaits_block(&self.context);
        self.following.follow(&self.context.chain, &self.sender.transactions, self.processed_block, is_awaited).await
    }

    /// Processes the blocks that were added since the last call.
    async fn process_blocks(&mut self, update: Update) -> Result<(), GatewayError> {
        let to = update.head.number;
        self.streams.reader.add(self.processed_block, (!update.has_gap).then_some(update.batches));
        if let Some(commands) = &self.commands.queues {
            commands.see_block(to);
        }
        let needs_reload = update.has_gap
            || match self.apply_logs(update.logs, update.requests).await {
                Ok(()) => false,
                Err(GatewayError::Rpc { .. }) => true,
                Err(error) => return Err(error),
            };
        if needs_reload {
            self.reload().await?;
            self.streams.screener.keys = KeyCache::default();
            self.streams.invalidate(|_| true);
        }
        self.processed_block = to;
        self.streams.on_finished(self.sender.advance(&self.context, &update.head).await?);
        self.reads.list_more(&self.context).await
    }

    /// Queries the open requests and the things, in place of the logs of blocks that are not processed individually.
    async fn reload(&mut self) -> Result<(), GatewayError> {
        self.reads.list(&self.context).await?;
        unless_disk_failed(self.commands.list(&self.context).await)?;
        self.fleets.forget();
        self.receivers.scan_all(&self.context);
        Ok(())
    }

    /// Passes each log to the components that it concerns. `requests` are those that the node has pushed with the logs.
    async fn apply_logs(&mut self, logs: Vec<ThingsLog>, requests: Vec<ThingRequest>) -> Result<(), GatewayError> {
        let mut requests: BTreeMap<B256, _> = requests.into_iter().map(|new| (new.request_id.into(), new)).collect();
        let mut changed = BTreeSet::new();
        let mut instances = BTreeSet::new();
        for log in logs {
            if self.streams.on_message_log(&self.sender, &log) {
                continue;
            }
            let (Some(kind), Some(subject)) = (log.topics.first().copied(), log.topics.get(1).copied()) else {
                continue;
            };
            match kind {
                IThings::Requested::SIGNATURE_HASH => self.requested(subject.into(), requests.remove(&subject)).await?,
                IThings::StatusChanged::SIGNATURE_HASH => self.status_changed(subject.into(), &log),
                IFleetCommands::DevicesUpdated::SIGNATURE_HASH => {
                    if let Some(commands) = &mut self.commands.queues {
                        fleet_commands::devices_updated(commands, &log, self.sender.claimed_at(&log));
                    }
                }
                IThings::ThingTransferred::SIGNATURE_HASH => {
                    // Stop at once. The old subscription's messages must not become the new owner's data.
                    self.receivers.subscriptions.set(subject, None);
                    changed.insert(subject);
                }
                IThings::Enrolled::SIGNATURE_HASH => {
                    self.context.status.enrolled(subject);
                    self.fleets.enrolled(subject);
                    instances.insert(subject);
                }
                // Retiring a fleet retires all of its instances.
                IThings::ThingRetired::SIGNATURE_HASH if self.receivers.subscriptions.has_fleet(subject) => {
                    self.fleets.forget();
                    changed.insert(subject);
                }
                _ => {
                    changed.insert(subject);
                }
            }
        }

        self.streams.screener.keys.forget(&changed);
        self.streams.invalidate(|source| changed.contains(source));
        changed.union(&instances).for_each(|thing| self.fleets.changed(*thing));
        self.receivers.subscriptions.refresh(self.context.chain.clone(), &changed - &instances);
        Ok(())
    }

    /// Admits a new request, which is looked up unless the node has pushed it.
    async fn requested(&mut self, id: U256, pushed: Option<ThingRequest>) -> Result<(), GatewayError> {
        let request = match pushed {
            None => self.context.chain.request(id).await?,
            pushed => pushed,
        };
        let Some(mut request) = request else { return Ok(()) };
        if !is_command(&request) {
            return self.reads.admit(&self.context, vec![request]).await;
        }
        // Another gateway may be sending it. The logs that follow show that, and close it again.
        if request.gateways.len() > 1 && !request.is_open() {
            request.status = RequestStatus::Queued;
        }
        self.commands.admit(&self.context, request).await
    }

    fn status_changed(&mut self, id: U256, log: &ThingsLog) {
        let status = log.topics.get(2).map(|topic| U256::from_be_bytes(topic.0).saturating_to::<u8>());
        match status.map(IThings::Status::try_from) {
            Some(Ok(IThings::Status::Pending)) => {}
            Some(Ok(IThings::Status::Queued)) => {
                if let Some(commands) = &self.commands.queues {
                    commands.claimed(id, self.sender.claimed_at(log));
                }
                self.reads.claimed(id);
            }
            status => {
                let is_reported = matches!(status, Some(Ok(IThings::Status::Settled)));
                let of_command = self.commands.queues.as_mut().and_then(|commands| commands.close(id, is_reported));
                let tenant = self.reads.close(id).or(of_command);
                if let (Some(tenant), Some(Ok(IThings::Status::Expired))) = (tenant, status) {
                    tenants::note_if_held_back(&self.context.status, &self.sender.spending.usage, id, tenant);
                }
            }
        }
    }

    fn update_status(&self) {
        let Self { context, receivers, streams, reads, commands, sender, .. } = self;
        let board = &context.status;
        let journal = &context.journal;
        let subscriptions = &receivers.subscriptions;
        // The backlog is counted afterward, so that it includes all that has been received.
        let mut shared = subscriptions.shared();
        for (thing, source) in &mut shared {
            source.published_until_ms = self.backlogs.published_until_ms(*thing);
        }
        board.set_tenants(tenants::tenant_statuses(&sender.spending.usage, subscriptions, journal));
        board.set_journal(journal);
        let lookups = receivers.lookups();
        let private = receivers.private.statuses(journal);
        let version = context.head.protocol_version();
        let mut previous_version = version;
        board.update(|status| {
            status.lookups = lookups;
            status.shared = shared;
            status.streams = streams.statuses().iter().cloned().chain(private).collect();
            status.head = self.processed_block;
            status.open_requests = reads.open_requests() + commands.open_requests();
            status.attempts = reads.attempts() + commands.attempts();
            status.transactions = sender.transactions.waiting();
            status.subscriptions = subscriptions.len();
            previous_version = std::mem::replace(&mut status.protocol_version, version);
        });
        if previous_version != version {
            journal.note_protocol_version(version);
            tokio::spawn(crate::intake::note_protocol_version(journal.clone(), version));
            let supported = pervade_client::PROTOCOL_VERSION;
            if version > supported {
                tracing::warn!(version, supported, "the chain has a newer protocol version; upgrade this gateway");
            }
        }
    }
}

/// Ignores a storage error of the journal, which reports and repairs it by itself. Reads do not need the journal,
/// so they are served in the meantime.
fn unless_disk_failed(result: Result<(), GatewayError>) -> Result<(), GatewayError> {
    match result {
        Err(GatewayError::Journal(JournalError::Storage(_))) => Ok(()),
        other => other,
    }
}

#[cfg(test)]
mod tests;
