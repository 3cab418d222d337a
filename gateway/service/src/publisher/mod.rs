//! Publishes the journal's messages once and in order per device, together with the other gateways.
//!
//! The [`Publisher`] is a state machine. It has no clock and performs no I/O except on the journal transaction that it
//! is given, so a test can drive several of them through any sequence of faults. `session/streams` connects it to a node.
//!
//! ```text
//!  journal ──► admit ──► pending ──► build ──► propose ──► submit ──► chain
//!                │          ▲          ▲          ▲                     │
//!                ▼          │        turns ◄──► other gateways          │
//!            remembered ◄── settle ◄────────────────────────────────────┘
//! ```
//!
//! Unsigned messages take this path in hash-chained streams. Signed ones need no comparison, because the chain knows
//! their sequence numbers. Neither do private ones, whose batches a node stores before their roots are submitted. All
//! share the pace, the turns, the capacity and the reporting.
//!
//! # Invariants
//! - An entry leaves the journal only when it is on chain or can never get there, and in the same transaction that
//!   moves the cursor.
//! - A batch names the head at the cursor, or a descendant of it, as its parent. It can therefore only reach the chain
//!   if everything before it has been compared with the journal.
//! - All other state can be lost at any time. The output of a step takes effect only after its transaction is durable.
//! - The work of a step and the memory between steps do not depend on the size of the backlog.
mod batches;
mod gas;
mod inquiries;
mod io;
mod lanes;
mod ledger;
mod limits;
mod matching;
mod message;
mod outbound;
mod pace;
mod private;
mod reception;
mod routes;
mod signed;
mod signer;
mod store;
mod stream;
#[cfg(test)]
mod tests;
mod turns;

pub(crate) use io::{
    BatchId, Capacity, DropCause, Dropped, Exception, Hold, Incoming, Ingested, Input, Outgoing, Output, Refusal,
    Route, RouteUpdate, Submission, Unrouted,
};
pub(crate) use ledger::Start;
pub(crate) use message::PeerMessage;
pub(crate) use private::{PrivateSource, Query, Reply, cuts};
pub(crate) use signed::{Screening, SignedMember, SignedOutcome, SignedSource, encode_signed};

use alloy_primitives::{Address, B256, FixedBytes};
use lanes::Mark;
use ledger::Ledger;
use limits::{CLEANUP_MS, PROPOSAL_BYTES_MAX};
use pervade_bindings::Tenant;
use pervade_rpc_types::StreamStatus;
use private::PrivateQueue;
use routes::Routes;
use signed::SignedQueue;
use std::collections::{BTreeMap, BTreeSet};
use store::{Result, Store};
use stream::StreamState;

/// The reason for dropping a message that must not become the data of a thing's next owner.
const TRANSFERRED: &str = "the thing changed its owner before the message was published";

/// The problem of messages whose thing no longer names this gateway.
pub(crate) const REASSIGNED: &str = "the messages' thing names other gateways, so they are dropped after seven days; if this \
    gateway is being replaced, run `pervade gateway replace` and start it with the new key and the same journal";

/// A function that signs the confirmation of the batch with the given hash.
pub(crate) type Sign = Box<dyn Fn(B256) -> FixedBytes<65> + Send + Sync>;

/// The parts of the publisher that all streams use during a step.
struct Context<'a> {
    store: &'a mut dyn Store,
    ledger: &'a mut Ledger,
    input: &'a Input,
    output: &'a mut Output,
    own: Address,
    sign: &'a Sign,
    ceiling: &'a mut Mark,
    stale_routes: &'a mut BTreeSet<B256>,
}

impl Context<'_> {
    /// Returns whether the gateway has read the latest block and can pay for a tenant's batch.
    fn may_send(&self, tenant: Tenant) -> bool {
        let capacity = &self.input.capacity;
        self.input.latest_ms.is_some() && capacity.gas_max > 0 && !capacity.exhausted.contains_key(&tenant)
    }

    /// Removes an entry that cannot be published, and reports it.
    fn discard(&mut self, number: u64, reason: &str) -> Result<()> {
        let dropped = |entry| Dropped { entry, cause: DropCause::Gateway(reason.to_owned()) };
        self.output.dropped.extend(self.ledger.remove(self.store, number)?.map(dropped));
        Ok(())
    }
}

/// The state machine. It must be discarded if the transaction of a step fails.
pub(crate) struct Publisher {
    own: Address,
    accounts: Vec<Address>,
    sign: Sign,
    ledger: Ledger,
    routes: Routes,
    /// The sources whose routes must be looked up again.
    stale_routes: BTreeSet<B256>,
    streams: BTreeMap<B256, StreamState>,
    signed: BTreeMap<Tenant, SignedQueue>,
    private: BTreeMap<B256, PrivateQueue>,
    /// The latest time for the entries up to a number, which arrived while the journal's clock was ahead.
    ceiling: Mark,
    /// The entries that fail even in a batch of their own, with the reason.
    unexecutable: BTreeMap<u64, String>,
    /// The number of the last turn of each tenant. All tenants share the counter.
    served: BTreeMap<Tenant, u64>,
    cleaned_at_ms: u64,
}

impl Publisher {
    /// Loads the state from the journal. A new journal follows the chain from `start`. `accounts` are those that
    /// the journal has had, ending with the current one.
    pub(crate) fn open(
        store: &mut dyn Store,
        accounts: &[Address],
        sign: Sign,
        start: Start,
        now_ms: u64,
    ) -> Result<Self> {
        let mut ledger = Ledger::open(store, start, now_ms)?;
        let key_changes = accounts.len().saturating_sub(1) as u64;
        if ledger.position.key_changes != key_changes {
            ledger.change_key(key_changes, batches::abandon_records(store)?);
            ledger.save(store)?;
        }
        Ok(Self {
            own: accounts.last().copied().unwrap_or_default(),
            accounts: accounts.to_vec(),
            sign,
            ledger,
            routes: Routes::default(),
            stale_routes: BTreeSet::new(),
            streams: BTreeMap::new(),
            signed: BTreeMap::new(),
            private: BTreeMap::new(),
            ceiling: Mark::default(),
            unexecutable: BTreeMap::new(),
            served: BTreeMap::new(),
            cleaned_at_ms: now_ms,
        })
    }

    /// Returns the last block whose batches have been settled.
    pub(crate) fn cursor(&self) -> u64 {
        self.ledger.position.block
    }

    /// Returns the last journal entry that has been admitted. Only the publisher may remove the unsigned ones up to it.
    pub(crate) fn admitted(&self) -> u64 {
        self.ledger.position.admitted
    }

    /// Returns whether the next step should get the blocks after the cursor.
    pub(crate) fn wants_blocks(&self) -> bool {
        self.ledger.wants_blocks()
    }

    /// Returns up to `limit` sources that `is_free` accepts and whose routes the caller must look up.
    pub(crate) fn take_wanted_routes(&mut self, is_free: impl Fn(&B256) -> bool, limit: usize) -> Vec<B256> {
        let unknown = self.ledger.active_sources().into_iter().filter(|source| !self.routes.contains(*source));
        let wanted: BTreeSet<B256> =
            self.stale_routes.iter().copied().chain(unknown).filter(is_free).take(limit).collect();
        self.stale_routes.retain(|source| !wanted.contains(source));
        wanted.into_iter().collect()
    }

    /// Has the routes of the sources that `has_changed` accepts looked up again, among the known and the `upcoming` ones.
    pub(crate) fn invalidate(&mut self, upcoming: impl Iterator<Item = B256>, has_changed: impl Fn(&B256) -> bool) {
        self.stale_routes.extend(self.routes.sources().chain(upcoming).filter(has_changed));
    }

    /// Returns the streams whose heads the caller must look up.
    pub(crate) fn wanted_heads(&self) -> Vec<B256> {
        self.streams.iter().filter(|(_, stream)| stream.head.is_none()).map(|(id, _)| *id).collect()
    }

    /// Returns the streams in which other gateways send messages.
    pub(crate) fn shared_streams(&self) -> Vec<B256> {
        self.streams.iter().filter(|(_, stream)| stream.has_peers()).map(|(id, _)| *id).collect()
    }

    /// Returns whether a confirmation of a batch would be of use, and is therefore worth verifying.
    pub(crate) fn has_batch(&self, id: BatchId) -> bool {
        self.streams.get(&id.stream).is_some_and(|stream| stream.has_batch(id.hash))
    }

    pub(crate) fn statuses(&self, capacity: &Capacity) -> Vec<StreamStatus> {
        let streams = self.streams.values().map(|stream| stream.status(&self.ledger, capacity, self.own));
        streams.chain(self.routes.reassigned(&self.ledger)).collect()
    }

    /// Returns the private streams that the publisher works on, each with the reason why it waits.
    pub(crate) fn private_holds(&self, capacity: &Capacity) -> BTreeMap<B256, Option<Hold>> {
        self.private.iter().map(|(id, queue)| (*id, queue.hold(self.ledger.now_ms, capacity))).collect()
    }

    /// Applies the input to the journal and decides what to do next.
    pub(crate) fn step(&mut self, store: &mut dyn Store, input: &Input) -> Result<Output> {
        let mut output = Output::default();
        let now_ms = input.now_ms;
        self.ledger.reception.tick(now_ms.saturating_sub(self.ledger.now_ms), &input.waiting);
        if now_ms < std::mem::replace(&mut self.ledger.now_ms, now_ms) {
            self.streams.values_mut().for_each(StreamState::on_clock_set_back);
            self.signed.values_mut().for_each(SignedQueue::on_clock_set_back);
        }
        if let Some(progress) = &input.progress {
            self.ledger.reception.set_progress(progress);
        }
        if let Some(start) = input.gap {
            self.ledger.skip_to(start);
            self.streams.values_mut().for_each(StreamState::reset);
        }
        output.has_more = self.ledger.admit(store, input.vetted_until)?;
        index_if_needed(store, &mut self.ledger, &self.streams)?;
        self.streams.values_mut().for_each(|stream| stream.turns.tick(now_ms));

        let Self { own, sign, ledger, ceiling, stale_routes, streams, .. } = self;
        let cx = &mut Context { store, ledger, input, output: &mut output, own: *own, sign, ceiling, stale_routes };
        for (number, reason) in std::mem::take(&mut self.unexecutable) {
            cx.discard(number, &reason)?;
        }

        // The chain comes first, so that nothing is proposed or submitted that a block already has.
        follow(cx, streams)?;
        if input.latest_ms.is_some() {
            cx.ledger.current_until = cx.ledger.position.admitted;
        }
        self.routes.update(cx, streams, &self.accounts)?;
        index_if_needed(cx.store, cx.ledger, streams)?;

        let peers = streams.values().filter(|stream| stream.needs_confirmations());
        let bytes_max = PROPOSAL_BYTES_MAX / peers.map(|stream| stream.stream.gateways.len()).sum::<usize>().max(1);
        for Incoming { stream, sender, message } in input.messages.iter().filter(|one| one.sender != *own) {
            if let Some(stream) = streams.get_mut(stream).filter(|stream| stream.stream.gateways.contains(sender)) {
                stream.on_message(cx, *sender, message, bytes_max);
            }
        }

        streams.values_mut().try_for_each(|stream| stream.advance(cx))?;
        for tenant in input.signed.keys() {
            self.signed.entry(*tenant).or_insert_with(|| SignedQueue::new(now_ms)).settle(cx)?;
        }
        for id in input.private.keys() {
            self.private.entry(*id).or_insert_with(|| PrivateQueue::new(*id));
        }
        let key_changes = cx.ledger.position.key_changes;
        self.private.values_mut().try_for_each(|queue| queue.advance(cx, key_changes))?;
        self.private.retain(|_, queue| queue.is_needed());
        submit(cx, streams, &mut self.signed, &mut self.private, &mut self.served)?;

        // The partner of a remembered chain entry may be waiting to be indexed.
        if self.ledger.is_index_behind() {
            output.has_more = true;
        } else if now_ms.abs_diff(self.cleaned_at_ms) >= CLEANUP_MS {
            self.routes.clean_up(&self.ledger.active_sources(), &mut self.streams);
            if !self.ledger.clean_up(store)? {
                self.cleaned_at_ms = now_ms;
            }
        }
        output.published = std::mem::take(&mut self.ledger.settled);
        self.ledger.save(store)?;

        // A step without outside effects need not wait for a sync.
        if !output.has_effects() {
            store.defer();
        }
        Ok(output)
    }

    fn queue_of(&mut self, submission: &Submission) -> Option<&mut SignedQueue> {
        self.signed.get_mut(&submission.tenant).filter(|_| submission.id.is_signed())
    }

    /// Applies the results of checking each signed message of a submission. If no entry is left, it must not be sent.
    pub(crate) fn screen(&mut self, submission: &mut Submission, results: &[Screening]) {
        let now_ms = self.ledger.now_ms;
        if let Some(queue) = self.queue_of(submission) {
            queue.screen(submission, results, now_ms);
        }
    }

    /// Records the gas that the node has estimated for a submission.
    pub(crate) fn on_estimate(&mut self, submission: &Submission, gas: u64) {
        if let Some(queue) = self.queue_of(submission) {
            queue.gas.on_estimate(submission.entries, gas);
        } else if let Some(queue) = self.private.get_mut(&submission.id.stream) {
            queue.on_estimate(submission, gas);
        } else if let Some(stream) = self.streams.get_mut(&submission.id.stream) {
            stream.gas.on_estimate(submission.entries, gas);
        }
    }

    /// Records that the node has accepted the transaction of a submission.
    pub(crate) fn on_sent(&mut self, submission: &Submission) {
        if let Some(queue) = self.queue_of(submission) {
            queue.on_sent(submission);
        } else if let Some(queue) = self.private.get_mut(&submission.id.stream) {
            queue.on_sent(submission);
        } else if let Some(stream) = self.streams.get_mut(&submission.id.stream) {
            stream.on_sent();
        }
    }

    /// Records that a submission was not sent.
    pub(crate) fn on_refused(&mut self, submission: &Submission, refusal: &Refusal) {
        let now_ms = self.ledger.now_ms;
        if let Some(queue) = self.queue_of(submission) {
            queue.on_refused(submission, refusal, now_ms);
        } else if let Some(queue) = self.private.get_mut(&submission.id.stream) {
            queue.on_refused(refusal, now_ms);
        } else if let Some(stream) = self.streams.get_mut(&submission.id.stream)
            && let Some(number) = stream.on_refused(refusal, now_ms)
            && let Refusal::Unexecutable(error) = refusal
        {
            self.unexecutable.insert(number, format!("the chain cannot process the message even on its own: {error}"));
        }
    }
}

/// Indexes a page of entries, unless no batch of another journal can have them.
fn index_if_needed(store: &mut dyn Store, ledger: &mut Ledger, streams: &BTreeMap<B256, StreamState>) -> Result<()> {
    ledger.has_peers = streams.values().any(StreamState::has_peers);
    if ledger.is_index_behind() { ledger.index(store) } else { Ok(()) }
}

/// Submits one batch of as many streams and queues as possible. Tenants take turns, and so do the batches of each.
fn submit(
    cx: &mut Context<'_>,
    streams: &mut BTreeMap<B256, StreamState>,
    signed: &mut BTreeMap<Tenant, SignedQueue>,
    private: &mut BTreeMap<B256, PrivateQueue>,
    served: &mut BTreeMap<Tenant, u64>,
) -> Result<()> {
    let ready = streams.iter().filter(|(_, stream)| stream.can_submit(cx));
    let mut ready: BTreeSet<_> = ready.map(|(id, stream)| (stream.served, *id, stream.tenant)).collect();
    ready.extend(signed.iter().map(|(tenant, queue)| (queue.served, B256::ZERO, *tenant)));
    ready.extend(private.iter().filter_map(|(id, queue)| Some((queue.served, *id, queue.submission(cx)?.tenant))));
    while cx.output.submissions.len() < cx.input.capacity.transactions
        && let Some(next @ (_, id, tenant)) = ready.iter().copied().min_by_key(|(.., tenant)| served.get(tenant))
    {
        ready.remove(&next);
        let (submission, own_turn) = match (streams.get_mut(&id), private.get_mut(&id), signed.get_mut(&tenant)) {
            (Some(stream), ..) => {
                batches::limit_records(cx.store, id, |hash| stream.has_batch(hash))?;
                let Some((submission, outbound)) = stream.submit(cx.input.capacity.gas_max) else { continue };
                batches::record(cx.store, id, outbound)?;
                (Some(submission), &mut stream.served)
            }
            (None, Some(queue), _) => (queue.submission(cx), &mut queue.served),
            (None, None, Some(queue)) => (queue.submit(cx, tenant)?, &mut queue.served),
            (None, None, None) => continue,
        };
        if let Some(submission) = submission {
            *own_turn = served.values().max().map_or(1, |last| last + 1);
            served.insert(tenant, *own_turn);
            cx.output.submissions.push(submission);
            cx.output.has_more = true;
        }
    }
    Ok(())
}

/// Moves the cursor over the new blocks.
fn follow(cx: &mut Context<'_>, streams: &mut BTreeMap<B256, StreamState>) -> Result<()> {
    let input = cx.input;
    for ingested in &input.batches {
        let id = ingested.batch.stream.id();
        batches::apply(cx, id, ingested)?;
        if let Some(stream) = streams.get_mut(&id) {
            stream.on_batch(cx, ingested)?;
        }
    }
    cx.ledger.advance_to(input.block, !input.batches.is_empty());
    for BatchId { stream, hash } in &input.finished {
        if let Some(stream) = streams.get_mut(stream) {
            stream.on_finished(*hash, input.now_ms);
        }
    }
    for (id, head) in &input.heads {
        if let Some(stream) = streams.get_mut(id) {
            stream.head = Some(*head);
        }
    }
    Ok(())
}
