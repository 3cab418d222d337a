//! The state of one stream: its head, this gateway's pipeline of batches, and when this gateway acts.
//!
//! A batch of a stream with a quorum needs the confirmations of other gateways:
//!
//! ```text
//!  build ──► propose ──► enough confirmations? ──yes──► submit
//!               ▲              │ no, but enough verdicts
//!               └── the rest ◄─┴─► entries without a quorum are set aside, and proposed again with backoff
//! ```
//!
//! While too few gateways respond, nothing is set aside. The backlog keeps its order until they return.

use super::{
    BatchId, Capacity, Context, Exception, Hold, Ingested, Outgoing, PeerMessage, Refusal, Route, Submission,
    TRANSFERRED,
    gas::{BATCH_GAS, GasModel, HEADER_BYTES, encoded_bytes},
    inquiries::Inquiries,
    lanes::Lane,
    ledger::Ledger,
    limits::{
        ABSENT_AFTER_MS, BACKOFF_MS, BACKOFF_MS_MAX, DENIED_KEPT_MS, DENIED_REPEAT_KEPT_MS, HELD_BACK_AFTER_MS,
        PAGE_ROWS, PATIENCE_MS, PIPELINE_MAX, RESEND_MS, RETRY_MS, RETRY_MS_MAX, STALLED_AFTER_MS, TAKEOVER_MS,
        doubled_ms,
    },
    outbound::{self, Member, Outbound, SignerReply},
    pace::Pace,
    signer::Proposals,
    store::{Result, SourceReader, next_of_source},
    turns::Turns,
};
use alloy_primitives::{Address, B256};
use pervade_bindings::Tenant;
use pervade_contracts::{
    Rules,
    batch::{self, Batch, Device, Stream},
};
use pervade_journal::JournaledMessage;
use pervade_rpc_types::{HoldReason, StreamStatus};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

const DENIED: &str = "too few of the thing's gateways received the message to ever form a quorum; check that all of them \
                      can reach the device and that their clocks are correct";

/// The entries of a source after `after`, up to and including `until`.
#[derive(Debug, Clone, Copy)]
struct Span {
    after: u64,
    until: u64,
}

/// A stream's exchange of proposals and confirmations with its other gateways.
#[derive(Debug, Default)]
struct Quorum {
    /// The entries that the current retry has not proposed yet.
    retry: Option<BTreeMap<B256, Span>>,
    /// The time at which the last retry ended, or at which nothing was set aside.
    retried_at_ms: u64,
    /// The number of retries since a gateway last returned.
    retries: u32,
    proposals: BTreeMap<Address, Proposals>,
    /// The gateways whose verdict was awaited in vain, and that have sent nothing since.
    absent: BTreeSet<Address>,
    announced_at_ms: Option<u64>,
}

impl Quorum {
    fn on_batch(&mut self, parent: B256) {
        self.proposals.values_mut().for_each(|proposals| proposals.on_batch(parent));
    }

    /// Sets the entries that are left to retry. `None` ends the retry.
    fn continue_retry(&mut self, rest: Option<BTreeMap<B256, Span>>, now_ms: u64) {
        if rest.is_none() {
            (self.retried_at_ms, self.retries) = (now_ms, self.retries.saturating_add(1));
        }
        self.retry = rest;
    }
}

/// The oldest entry that is neither on chain nor set aside.
#[derive(Debug, Clone, Copy)]
struct Oldest {
    number: u64,
    source: B256,
    /// The time by which it should be in a batch.
    due_at_ms: u64,
    /// The time since which it has been the oldest. While the leader works off a backlog, this keeps advancing.
    since_ms: u64,
    /// The time for which it is left to each gateway that ranks before this one.
    takeover_ms: u64,
}

#[derive(Debug)]
pub(super) struct StreamState {
    id: B256,
    pub(super) stream: Stream,
    pub(super) tenant: Tenant,
    /// The things and fleets of the stream, each with [`super::RouteUpdate::covers`].
    pub(super) sources: BTreeMap<B256, u64>,
    /// The hash of the last batch as of the cursor, or `None` if it must be looked up.
    pub(super) head: Option<B256>,
    pub(super) turns: Turns,
    pub(super) gas: GasModel,
    /// The value of the publisher's counter when the stream last submitted a batch.
    pub(super) served: u64,
    /// The batches that descend from the head, in order.
    pipeline: VecDeque<Outbound>,
    quorum: Quorum,
    inquiries: Inquiries,
    oldest: Option<Oldest>,
    /// The time since which the oldest entry has always been overdue.
    behind_since_ms: Option<u64>,
    pace: Pace,
    claim_sent_at_ms: u64,
    /// The number of transactions that have not finished, including those of batches that have left the pipeline.
    unfinished: usize,
    /// Whether they must finish before the next batch is built, because some entries have to be submitted again.
    is_draining: bool,
    paused_until_ms: u64,
    /// The number of batches in a row that have failed or left entries unpublished.
    failures: u32,
    /// The reason why the last batch was not sent or has failed.
    refusal: Option<Hold>,
}

impl StreamState {
    pub(super) fn new(Route { stream, tenant }: Route, leader: Option<Address>, now_ms: u64) -> Self {
        let id = stream.id();
        let mut turns = Turns::new(id, &stream.gateways, leader);
        turns.tick(now_ms);
        Self {
            id,
            stream,
            tenant,
            sources: BTreeMap::new(),
            head: None,
            turns,
            gas: GasModel::default(),
            served: 0,
            pipeline: VecDeque::new(),
            quorum: Quorum::default(),
            inquiries: Inquiries::default(),
            oldest: None,
            behind_since_ms: None,
            pace: Pace::default(),
            claim_sent_at_ms: 0,
            unfinished: 0,
            is_draining: false,
            paused_until_ms: 0,
            failures: 0,
            refusal: None,
        }
    }

    pub(super) fn has_peers(&self) -> bool {
        self.stream.gateways.len() > 1
    }

    pub(super) fn is_unused(&self) -> bool {
        self.sources.is_empty() && self.pipeline.is_empty() && self.unfinished == 0
    }

    /// Returns whether a batch in the pipeline has the given hash.
    pub(super) fn has_batch(&self, hash: B256) -> bool {
        self.pipeline.iter().any(|outbound| outbound.hash == hash)
    }

    /// Returns whether entries of a source are in the pipeline.
    pub(super) fn carries(&self, source: B256) -> bool {
        self.pipeline.iter().any(|outbound| outbound.reach(source).is_some())
    }

    /// Removes a source, and the batches with its entries that can still be withdrawn.
    pub(super) fn remove_source(&mut self, source: B256) {
        self.sources.remove(&source);
        self.oldest = None;
        if self.carries(source) {
            self.pipeline.retain(|outbound| outbound.is_submitted);
        }
    }

    fn send(&self, cx: &mut Context<'_>, message: PeerMessage) {
        if let Some(source) = self.sources.keys().next() {
            cx.output.messages.push(Outgoing { stream: self.id, source: *source, message });
        }
    }

    /// Moves the head. The batch's entries have been settled.
    pub(super) fn on_batch(&mut self, cx: &mut Context<'_>, ingested: &Ingested) -> Result<()> {
        self.head = Some(ingested.hash);
        self.quorum.on_batch(ingested.batch.parent);
        let Some(own) = self.pipeline.pop_front().filter(|outbound| outbound.hash == ingested.hash) else {
            self.pipeline.clear();
            self.turns.on_batch(ingested.submitter);
            if ingested.submitter != cx.own {
                self.inquiries.on_foreign_batch(cx.input, ingested);
            }
            return Ok(());
        };
        // Anyone who has the confirmations can submit the batch, but that does not make them the leader.
        self.turns.on_batch(cx.own);
        if ingested.exceptions.values().any(|exception| !matches!(exception, Exception::Rejected { .. })) {
            self.back_off(cx.input.now_ms);
            return Ok(());
        }
        self.failures = 0;
        self.refusal = None;
        own.skipped.into_iter().try_for_each(|(source, until)| cx.ledger.set_aside(cx.store, source, until))
    }

    /// Handles the end of a transaction. If its batch is still in the pipeline, it has failed or was canceled.
    pub(super) fn on_finished(&mut self, hash: B256, now_ms: u64) {
        self.unfinished = self.unfinished.saturating_sub(1);
        if let Some(failed) = self.pipeline.iter().find(|outbound| outbound.hash == hash && outbound.is_submitted) {
            self.gas.on_failed(failed.members.len());
            self.reset();
            self.back_off(now_ms);
        }
    }

    /// Forgets the head and the pipeline.
    pub(super) fn reset(&mut self) {
        self.pipeline.clear();
        self.head = None;
        self.is_draining = true;
    }

    /// Restarts the timers after the clock was set back.
    pub(super) fn on_clock_set_back(&mut self) {
        self.pipeline.retain(|outbound| outbound.is_submitted);
        self.inquiries.on_clock_set_back();
        self.paused_until_ms = 0;
        self.oldest = None;
        self.behind_since_ms = None;
    }

    fn back_off(&mut self, now_ms: u64) {
        self.pipeline.retain(|outbound| outbound.is_submitted);
        if !std::mem::replace(&mut self.is_draining, true) || self.paused_until_ms <= now_ms {
            self.paused_until_ms = now_ms + doubled_ms(BACKOFF_MS, BACKOFF_MS_MAX, self.failures);
            self.failures = self.failures.saturating_add(1);
        }
    }

    /// Answers the other gateways, and extends the pipeline if it is this gateway's turn.
    pub(super) fn advance(&mut self, cx: &mut Context<'_>) -> Result<()> {
        let (Some(head), Some(_)) = (self.head, cx.input.latest_ms) else {
            // The leader may have published the entries in blocks that this gateway has not read.
            self.oldest = None;
            self.behind_since_ms = None;
            return Ok(());
        };
        self.is_draining &= self.unfinished > 0;
        let inquiry = self.inquiries.ask(cx, &self.stream, &self.sources)?;
        for message in self.inquiries.answer(cx)?.into_iter().chain(inquiry) {
            self.send(cx, message);
        }
        self.answer_proposals(cx, head)?;
        self.revise(cx)?;
        self.find_oldest(cx)?;
        let is_ready = !self.is_draining && cx.input.now_ms >= self.paused_until_ms && cx.may_send(self.tenant);
        let is_due = self.is_due(cx);
        let is_retry_due = self.is_retry_due(cx);
        if self.take_turn(cx, is_ready && (is_due || is_retry_due)) {
            self.extend(cx, head, is_due)?;
        }
        self.propose(cx);
        Ok(())
    }

    fn find_oldest(&mut self, cx: &Context<'_>) -> Result<()> {
        let now_ms = cx.input.now_ms;
        if let Some(oldest) = self.oldest {
            match cx.store.entry(oldest.number)?.filter(|_| oldest.number > cx.ledger.tried_until(oldest.source)) {
                Some(entry) if !self.inquiries.holds_back(cx, &entry)? => {}
                _ => self.oldest = None,
            }
        }
        if self.oldest.is_none() {
            for source in self.sources.keys() {
                let Some(state) = cx.ledger.source(*source).filter(|state| state.pending > state.unconfirmed) else {
                    continue;
                };
                if let Some(entry) = next_of_source(cx.store, *source, state.tried_until)?
                    && self.oldest.is_none_or(|oldest| entry.number < oldest.number)
                    && !self.inquiries.holds_back(cx, &entry)?
                {
                    let is_awaited = entry.is_exclusive && self.has_peers() && !self.needs_confirmations();
                    self.oldest = Some(Oldest {
                        number: entry.number,
                        source: *source,
                        due_at_ms: entry.arrived_at_ms + if is_awaited { 0 } else { cx.input.delay_ms },
                        since_ms: now_ms,
                        takeover_ms: if is_awaited { TAKEOVER_MS / 2 } else { TAKEOVER_MS },
                    });
                }
            }
        }
        let is_behind = self.oldest.is_some_and(|oldest| now_ms.saturating_sub(oldest.due_at_ms) > TAKEOVER_MS);
        self.behind_since_ms = is_behind.then(|| self.behind_since_ms.unwrap_or(now_ms));
        Ok(())
    }

    /// Returns whether the gateways that rank before this one have had their chance to publish the oldest entry.
    fn is_due(&self, cx: &Context<'_>) -> bool {
        let rank = self.turns.rank(cx.own);
        let has_waited =
            |since_ms: u64, per_rank_ms: u64| cx.input.now_ms.saturating_sub(since_ms) >= rank * per_rank_ms;
        self.oldest.is_some_and(|oldest| {
            let since_ms = oldest.due_at_ms.clamp(oldest.since_ms, oldest.since_ms + cx.input.delay_ms);
            // A leader that asks about its copies publishes nothing behind them.
            has_waited(since_ms, oldest.takeover_ms) || self.inquiries.is_awaited_by(self.turns.leader())
        }) || self.behind_since_ms.is_some_and(|since_ms| has_waited(since_ms, PATIENCE_MS))
    }

    /// Claims or releases a turn as needed. Returns whether this gateway may add a batch.
    fn take_turn(&mut self, cx: &mut Context<'_>, has_work: bool) -> bool {
        if self.turns.leader() == cx.own {
            return has_work && self.turns.is_open_to(cx.own);
        }
        if has_work && self.pipeline.is_empty() {
            // The margin keeps the claim from reaching another gateway just before its own interval ends.
            self.turns.claim(cx.own, 2 * RESEND_MS);
        }
        if self.turns.has_claim(cx.own) {
            if !has_work && self.pipeline.is_empty() {
                self.turns.release(cx.own);
                self.send(cx, PeerMessage::Release);
            } else if cx.input.now_ms.abs_diff(self.claim_sent_at_ms) >= RESEND_MS {
                self.claim_sent_at_ms = cx.input.now_ms;
                self.send(cx, PeerMessage::Claim);
            }
        }
        // One batch decides the race, and more would only waste gas if it is lost.
        has_work && self.pipeline.is_empty() && self.turns.holder() == Some(cx.own)
    }

    /// Returns whether the next batch can be submitted.
    pub(super) fn can_submit(&self, cx: &Context<'_>) -> bool {
        cx.input.now_ms >= self.paused_until_ms
            && self.turns.is_open_to(cx.own)
            && cx.may_send(self.tenant)
            && self.pipeline.iter().find(|outbound| !outbound.is_submitted).is_some_and(Outbound::is_confirmed)
    }

    /// Marks the next batch as submitted.
    pub(super) fn submit(&mut self, gas_max: u64) -> Option<(Submission, &Outbound)> {
        let outbound = self.pipeline.iter_mut().find(|outbound| !outbound.is_submitted)?;
        let gas = BATCH_GAS + outbound.batch.entries.iter().map(|entry| self.gas.entry_gas(entry)).sum::<u64>();
        let submission = Submission {
            id: BatchId { stream: self.id, hash: outbound.hash },
            tenant: self.tenant,
            is_private: false,
            encoded: outbound.encoded.clone(),
            entries: outbound.members.len(),
            confirmations: outbound.confirmations()?,
            gas: self.gas.limit(outbound.members.len(), gas, gas_max),
            signed: Vec::new(),
        };
        outbound.is_submitted = true;
        Some((submission, outbound))
    }

    pub(super) fn on_sent(&mut self) {
        self.unfinished += 1;
        self.refusal = None;
        self.gas.on_sent();
    }

    /// Takes back the last submitted batch. Returns the number of its entry if that can never be published.
    pub(super) fn on_refused(&mut self, refusal: &Refusal, now_ms: u64) -> Option<u64> {
        let index = self.pipeline.iter().rposition(|outbound| outbound.is_submitted)?;
        let outbound = self.pipeline.get_mut(index)?;
        outbound.is_submitted = false;
        let entries = outbound.members.len();
        let number = outbound.members.first()?.number;
        match refusal {
            Refusal::TooExpensive(_) if entries > 1 => {}
            Refusal::Unexecutable(_) => {}
            Refusal::TooExpensive(hold) | Refusal::Postponed(hold) => {
                self.refusal = hold.clone();
                self.paused_until_ms = now_ms + BACKOFF_MS;
                return None;
            }
        }
        self.pipeline.truncate(index);
        self.gas.on_too_large(entries);
        self.pace.built_at_ms = 0;
        (entries == 1).then_some(number)
    }

    // Building the next batch from the journal.

    /// Adds a batch to the pipeline: of new entries if they are due, or else of entries that were set aside.
    fn extend(&mut self, cx: &mut Context<'_>, head: B256, is_due: bool) -> Result<()> {
        let now_ms = cx.input.now_ms;
        let waiting = self.pipeline.iter().find(|outbound| !outbound.is_submitted);
        let is_stalled = |first: &Outbound| first.is_confirmed() || now_ms >= first.created_at_ms + STALLED_AFTER_MS;
        if self.pipeline.len() >= PIPELINE_MAX || waiting.is_some_and(is_stalled) {
            return Ok(());
        }
        let may_retry = waiting.is_none();
        let parent = self.pipeline.back().map_or(head, |last| last.hash);
        if is_due && self.has_new_batch(cx) {
            let mut spans = self.new_entries(cx);
            if let Some(outbound) = self.build(cx, parent, &mut spans, false)? {
                self.pipeline.push_back(outbound);
                return Ok(());
            }
        }
        if may_retry && let Some(mut spans) = self.quorum.retry.take() {
            let outbound = self.build(cx, parent, &mut spans, true)?;
            self.quorum.continue_retry(outbound.is_some().then_some(spans), now_ms);
            self.pipeline.extend(outbound);
        }
        Ok(())
    }

    /// Returns whether enough new entries are waiting, or whether they have waited long enough.
    fn has_new_batch(&self, cx: &mut Context<'_>) -> bool {
        let states = self.sources.keys().filter_map(|source| cx.ledger.source(*source));
        let new: u64 = states.map(|state| state.pending - state.unconfirmed).sum();
        let batched = self.pipeline.iter().filter(|outbound| !outbound.is_retry).map(|outbound| outbound.members.len());
        let waiting = new.saturating_sub(batched.sum::<usize>() as u64);
        let is_full = waiting >= self.gas.entries_max() as u64;
        let in_flight = self.pipeline.len();
        waiting > 0
            && (self.pace.is_due(cx, is_full, in_flight)
                || (self.has_urgent(cx) && self.pace.is_urgent_due(cx, in_flight)))
    }

    /// Returns whether an urgent source has a new entry that is in no batch.
    fn has_urgent(&self, cx: &Context<'_>) -> bool {
        let is_urgent = |source: &B256| cx.input.urgent.contains(source);
        let states = self.sources.keys().copied().filter(is_urgent).filter_map(|source| cx.ledger.source(source));
        let new: u64 = states.map(|state| state.pending - state.unconfirmed).sum();
        let batched = self.pipeline.iter().filter(|outbound| !outbound.is_retry).flat_map(|outbound| &outbound.members);
        new > 0 && new > batched.filter(|member| is_urgent(&member.source)).count() as u64
    }

    fn new_entries(&self, cx: &Context<'_>) -> BTreeMap<B256, Span> {
        let span = |source: &B256| {
            let tried_until = cx.ledger.source(*source)?.tried_until;
            let after = self.pipeline.iter().filter_map(|outbound| outbound.reach(*source)).fold(tried_until, u64::max);
            Some((*source, Span { after, until: u64::MAX }))
        };
        self.sources.keys().filter_map(span).collect()
    }

    /// Builds a batch of entries in `spans`, whose sources take turns, and removes them from the spans.
    fn build(
        &mut self,
        cx: &mut Context<'_>,
        parent: B256,
        spans: &mut BTreeMap<B256, Span>,
        is_retry: bool,
    ) -> Result<Option<Outbound>> {
        let mut turns = self.pace.turns(spans.keys().copied().filter(|source| self.sources.contains_key(source)));
        let mut entries = Vec::new();
        let mut gas = BATCH_GAS;
        let mut bytes = HEADER_BYTES;
        let mut has_more = true;
        let until = cx.ledger.compared().min(cx.input.vetted_until);
        let mut reader = SourceReader::new(turns.len());

        for _ in 0..PAGE_ROWS + turns.len() {
            let Some(source) = turns.pop_front() else {
                has_more = false;
                break;
            };
            let Some(span) = spans.get_mut(&source) else { continue };
            let entry = reader.take(cx.store, source, span.after)?;
            let Some(entry) = entry.filter(|entry| entry.number <= span.until.min(until)) else { continue };
            if self.inquiries.holds_back(cx, &entry)? {
                continue;
            }
            let number = entry.number;
            if entry.owner == self.stream.owner {
                let proposed = self.entry_for_batch(cx, &entry)?;
                gas += self.gas.entry_gas(&proposed);
                bytes += encoded_bytes(&proposed);
                let is_over = gas > cx.input.capacity.gas_max || bytes > Rules::LATEST.limits.batch_bytes_max;
                if entries.len() >= self.gas.entries_max() || (is_over && !entries.is_empty()) {
                    break;
                }
                let is_repeat = entry.is_possible_duplicate || entry.is_retained;
                let kept_ms = if is_repeat { DENIED_REPEAT_KEPT_MS } else { DENIED_KEPT_MS };
                let is_expired = cx.input.now_ms.saturating_sub(entry.arrived_at_ms) >= kept_ms;
                entries.push((proposed, Member { number, source, is_expired }));
            } else if self.sources.get(&source).is_some_and(|covers| number <= *covers) {
                cx.discard(number, TRANSFERRED)?;
            } else {
                cx.stale_routes.insert(source);
                continue;
            }
            span.after = number;
            self.pace.last_source = source;
            turns.push_back(source);
        }

        if !is_retry {
            self.pace.on_built(cx.input.now_ms, has_more || entries.is_empty());
        }
        entries.sort_by_key(|(_, member)| member.number);
        let (entries, members): (_, Vec<_>) = entries.into_iter().unzip();
        cx.output.has_more |= has_more;
        let batch = Batch { stream: self.stream.clone(), parent, entries };
        Ok((!members.is_empty()).then(|| Outbound::new(batch, members, is_retry, cx.input.now_ms)))
    }

    fn entry_for_batch(&self, cx: &Context<'_>, entry: &JournaledMessage) -> Result<batch::Entry> {
        let pending = cx.ledger.pending(cx.store, entry)?;
        let mut time_ms = entry.arrived_at_ms;
        if entry.number <= cx.ceiling.number {
            time_ms = time_ms.min(cx.ceiling.time_ms);
        }
        if self.has_peers() {
            time_ms = cx.ledger.lanes.time_of(cx.store, Lane::of(entry), &pending, time_ms)?;
        }
        let mut delay_seconds = outbound::delay_seconds(entry.earliest_ms, time_ms);
        // The nodes mark a backlog. Other delays matter only to a quorum, and a retained value is still the current one.
        let is_backlog = delay_seconds >= batch::BACKLOG_SECONDS_MIN && !entry.is_retained;
        if !is_backlog && !self.needs_confirmations() {
            delay_seconds = 0;
        }
        let device = entry.device.as_ref().map_or(Device::Thing(entry.thing), |device| Device::Instance {
            fleet: entry.source,
            id: device.id.clone(),
            enroll: if cx.input.unenrolled.contains(&entry.thing) { device.values() } else { Vec::new() },
        });
        Ok(batch::Entry {
            device,
            mapping: entry.mapping,
            time_ms,
            delay_seconds,
            possible_duplicate: cx.ledger.needs_flag(entry, &pending, self.has_peers()),
            signed: None,
            payload: entry.payload.clone(),
        })
    }

    // Collecting and giving confirmations.

    pub(super) fn needs_confirmations(&self) -> bool {
        self.stream.threshold() > 1
    }

    /// Handles a message of another gateway. `bytes_max` limits the proposals that are held for it.
    pub(super) fn on_message(&mut self, cx: &Context<'_>, sender: Address, message: &PeerMessage, bytes_max: usize) {
        let now_ms = cx.input.now_ms;
        self.quorum.absent.remove(&sender);
        let (batch, verdict) = match message {
            PeerMessage::Confirmation { batch, signature } => (batch, SignerReply::Confirmed(*signature)),
            PeerMessage::Objection { batch, times_ms } => (batch, SignerReply::Objected(times_ms.clone())),
            PeerMessage::Proposal(encoded) if self.needs_confirmations() => {
                let proposals = self.quorum.proposals.entry(sender).or_default();
                return proposals.receive(encoded, &self.stream, bytes_max, now_ms);
            }
            PeerMessage::Proposal(_) => return,
            PeerMessage::Claim => return self.turns.claim(sender, 0),
            PeerMessage::Release => return self.turns.release(sender),
            PeerMessage::Returned => {
                self.quorum.retries = 0;
                return;
            }
            PeerMessage::Inquiry(sources) => {
                for (source, number) in sources.iter().filter(|(source, _)| self.sources.contains_key(source)) {
                    self.inquiries.on_inquiry(sender, *source, *number, cx.input.vetted_until);
                }
                return;
            }
            PeerMessage::Assurance { asker, since_ms, sources } => {
                for (source, number) in sources.iter().filter(|_| *asker == cx.own) {
                    self.inquiries.on_assurance(*source, *number, *since_ms);
                }
                return;
            }
        };
        if let Some(outbound) = self.pipeline.iter_mut().find(|outbound| outbound.hash == *batch) {
            outbound.record(sender, verdict, now_ms);
        }
    }

    fn answer_proposals(&mut self, cx: &mut Context<'_>, head: B256) -> Result<()> {
        if !self.needs_confirmations() {
            return Ok(());
        }
        let now_ms = cx.input.now_ms;
        let mut answers = Vec::new();
        if self.quorum.announced_at_ms.is_none_or(|last_ms| cx.ledger.backlog_at_ms >= last_ms + RETRY_MS) {
            self.quorum.announced_at_ms = Some(now_ms);
            answers.push(PeerMessage::Returned);
        }
        for (proposer, proposals) in &mut self.quorum.proposals {
            proposals.clean_up(head, now_ms);
            if self.turns.is_open_to(*proposer) {
                answers.extend(proposals.answer(cx, head)?);
            }
        }
        answers.into_iter().for_each(|answer| self.send(cx, answer));
        Ok(())
    }

    /// Sends the proposals that are new or have not been answered.
    fn propose(&mut self, cx: &mut Context<'_>) {
        let now_ms = cx.input.now_ms;
        let mut proposals = Vec::new();
        let mut is_behind = false;
        for outbound in &mut self.pipeline {
            if outbound.take_proposal(now_ms, is_behind) {
                proposals.push(PeerMessage::Proposal(outbound.encoded.clone()));
            }
            is_behind |= !outbound.is_confirmed();
        }
        proposals.into_iter().for_each(|proposal| self.send(cx, proposal));
    }

    /// Replaces the first batch that cannot get a quorum with the part of it that can. Its descendants are dropped.
    fn revise(&mut self, cx: &mut Context<'_>) -> Result<()> {
        let now_ms = cx.input.now_ms;
        let Some((index, outbound)) = self.pipeline.iter().enumerate().find(|(_, one)| !one.is_confirmed()) else {
            return Ok(());
        };
        let Some(answered_at_ms) = outbound.answered_at_ms else { return Ok(()) };
        if !outbound.is_decided() {
            // Setting a message aside gives up its order, so every gateway that could prevent that gets its time.
            let is_awaited = |gateway: &Address| {
                *gateway != cx.own && !outbound.has_verdict(*gateway) && !self.quorum.absent.contains(gateway)
            };
            let awaited: Vec<Address> = self.stream.gateways.iter().copied().filter(is_awaited).collect();
            let is_over = now_ms.saturating_sub(answered_at_ms) >= ABSENT_AFTER_MS && self.turns.is_open_to(cx.own);
            if !awaited.is_empty() && !is_over {
                return Ok(());
            }
            self.quorum.absent.extend(awaited);
        }

        let Some(failed) = self.pipeline.drain(index..).next() else { return Ok(()) };
        let revision = failed.revise();
        let mut skipped = BTreeMap::new();
        if revision.kept.len() + revision.skipped.len() == failed.members.len() {
            skipped.clone_from(&failed.skipped);
        }
        for index in revision.skipped.iter().copied() {
            let Some(member) = failed.members.get(index) else { continue };
            if member.is_expired && failed.is_retry && failed.is_denied(index) {
                cx.discard(member.number, DENIED)?;
            }
            let until = skipped.entry(member.source).or_default();
            *until = member.number.max(*until);
        }

        self.pace.built_at_ms = 0;
        cx.output.has_more = true;
        if !revision.kept.is_empty() {
            self.pipeline.push_back(failed.revised(&revision, now_ms));
        }

        // While a batch is in the pipeline, the skipped entries are only set aside once it is on chain.
        for (source, until) in skipped {
            match self.pipeline.back_mut() {
                Some(last) => {
                    let known = last.skipped.entry(source).or_default();
                    *known = until.max(*known);
                }
                None => cx.ledger.set_aside(cx.store, source, until)?,
            }
        }
        Ok(())
    }

    /// Starts a retry of the entries that were set aside if it is time. Returns whether one is in progress.
    fn is_retry_due(&mut self, cx: &Context<'_>) -> bool {
        if self.quorum.retry.is_some() || !self.needs_confirmations() {
            return self.quorum.retry.is_some();
        }
        let span = |source: &B256| {
            let state = cx.ledger.source(*source).filter(|state| state.unconfirmed > 0)?;
            Some((*source, Span { after: 0, until: state.tried_until }))
        };
        let mut spans = self.sources.keys().filter_map(span).peekable();
        let now_ms = cx.input.now_ms;
        let delay_ms = doubled_ms(RETRY_MS, RETRY_MS_MAX, self.quorum.retries);
        if spans.peek().is_none() {
            self.quorum.retried_at_ms = now_ms;
            self.quorum.retries = 0;
        } else if now_ms.abs_diff(self.quorum.retried_at_ms) >= delay_ms
            && !self.pipeline.iter().any(|one| one.is_retry)
        {
            self.quorum.retry = Some(spans.collect());
        }
        self.quorum.retry.is_some()
    }

    // Reporting the backlog, and the reason why it waits.

    pub(super) fn status(&self, ledger: &Ledger, capacity: &Capacity, own: Address) -> StreamStatus {
        let states = || self.sources.keys().filter_map(|source| ledger.source(*source));
        let messages = states().map(|state| state.pending).sum();
        let hold = if messages > 0 { self.hold(ledger.now_ms, capacity, own) } else { None };
        let held_back = hold.as_ref().map(|hold| hold.reason);
        StreamStatus {
            id: self.id,
            owner: self.stream.owner,
            gateways: self.stream.gateways.clone(),
            is_quorum: self.stream.is_quorum,
            leader: self.turns.leader(),
            messages,
            unconfirmed: match held_back {
                Some(HoldReason::Quorum) => messages,
                _ => states().map(|state| state.unconfirmed).sum(),
            },
            held_back,
            problem: hold.map(|hold| hold.problem).unwrap_or_default(),
        }
    }

    fn hold(&self, now_ms: u64, capacity: &Capacity, own: Address) -> Option<Hold> {
        if let Some(hold) = capacity.exhausted.get(&self.tenant).and_then(Option::as_ref).or(self.refusal.as_ref()) {
            return Some(hold.clone());
        }
        let is_old = |time_ms: u64| now_ms.saturating_sub(time_ms) >= HELD_BACK_AFTER_MS;
        let is_unanswered = |one: &&Outbound| !one.is_confirmed() && one.answered_at_ms.is_none();
        if let Some(first) = self.pipeline.iter().find(is_unanswered).filter(|first| is_old(first.created_at_ms)) {
            let silent =
                self.stream.gateways.iter().filter(|gateway| **gateway != own && !first.has_verdict(**gateway));
            let problem = format!(
                "a quorum needs {} of {} gateways, but these do not respond: {}; start them and check their nodes",
                self.stream.threshold(),
                self.stream.gateways.len(),
                silent.map(Address::to_string).collect::<Vec<_>>().join(", ")
            );
            return Some(Hold { reason: HoldReason::Quorum, problem });
        }
        let is_acting = self.turns.leader() == own || !self.pipeline.is_empty() || capacity.gas_max == 0;
        self.oldest.filter(|oldest| is_acting && is_old(oldest.due_at_ms))?;
        let fallback = || match self.failures {
            0 | 1 => Hold {
                reason: HoldReason::Capacity,
                problem:
                    "the chain has not included the backlog yet; if it keeps growing, check that blocks are being \
                          made and are not full"
                        .to_owned(),
            },
            failures => Hold {
                reason: HoldReason::Node,
                problem: format!("the last {failures} batches failed on chain; check the gateway's transactions"),
            },
        };
        Some(capacity.constraint.clone().unwrap_or_else(fallback))
    }
}
