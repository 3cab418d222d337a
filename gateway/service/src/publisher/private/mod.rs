//! The batches of one private stream.
//!
//! ```text
//!  locate ──► settle ──► cut ──► stage ──► submit ──► chain
//!     ▲                   ▲                  │          │
//!     │                   └──── backlog ─────┘          │
//!     └─────────────────────────────────────────────────┘
//! ```
//!
//! The chain accepts each sequence number of a gateway once, so nothing is stored but the cuts. A heartbeat is a
//! commitment without messages. One that succeeds also proves that the node is synced and that nothing earlier is pending.
//!
//! A commitment that followed a lone message would show when that arrived. A stream that hides its times therefore commits
//! at the start of each minute: a batch with the times of the previous one rounded outward, or else a heartbeat.
pub(crate) mod cuts;
#[cfg(test)]
mod tests;

use super::{BatchId, Capacity, Context, Hold, Refusal, Submission, pace::Pace, store::Result};
use crate::{
    limits::{
        PRIVATE_BATCHES_IN_FLIGHT_MAX, PRIVATE_CROWD_MESSAGES, PRIVATE_RETRY_DELAY, PRIVATE_RETRY_DELAY_MAX,
        PRIVATE_STALLED_AFTER,
    },
    transactions::gas_limit,
};
use alloy_primitives::B256;
use alloy_sol_types::SolCall;
use cuts::{Batch, Settlement};
use pervade_bindings::Tenant;
use pervade_contracts::{IPrivateStreams::commitCall, Rules};
use pervade_pacing::Backoff;
use pervade_private_store::{DeviceMessage, MINUTE_MS, Span};
use pervade_rpc_types::{HoldReason, PrivateBatchHeader};
use std::time::Duration;

/// A private stream that names this gateway.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PrivateSource {
    pub(crate) tenant: Tenant,
    /// The number of its messages in the journal.
    pub(crate) messages: u64,
    /// Whether small batches show only the minute of their messages, unless the stream is urgent or has a short
    /// `Silence` trigger.
    pub(crate) hides_times: bool,
    /// The time between two batches that are not full.
    pub(crate) delay_ms: u64,
    /// The time without a commitment after which a heartbeat is due.
    pub(crate) heartbeat_ms: u64,
}

/// A call to the node about a private stream. Each needs a [`Reply`], and may have had its effect even if it fails.
#[derive(Debug)]
pub(crate) enum Query {
    /// Reads the gateway's position in the stream, and on request whether a short `Silence` trigger watches it.
    Locate { checks_silence: bool },
    /// Has the node store a batch durably. `start` is the number of its first message in the journal.
    Stage { sequence: u64, start: u64, messages: Vec<DeviceMessage>, round_times: bool },
}

/// The result of a [`Query`]. `block_ms` is the time of the node's latest block.
#[derive(Debug, Clone)]
pub(crate) enum Reply {
    /// The sequence number of the gateway's last batch, and whether a heartbeat has succeeded since the last such reply.
    Located {
        sequence: u64,
        has_heartbeat: bool,
        has_short_silence: bool,
        block_ms: u64,
    },
    /// The values to commit. Devices that are not enrolled are left out, so the count can be zero.
    Staged {
        header: PrivateBatchHeader,
        block_ms: u64,
    },
    Failed(Hold),
}

/// A commitment. The default is a heartbeat.
#[derive(Debug, Clone, Copy, Default)]
struct Commit {
    sequence: u64,
    header: PrivateBatchHeader,
}

/// The reason why the first uncommitted batch needs a heartbeat.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Doubt {
    /// The node accepts none of its messages. Its sequence number is used again, unless an earlier attempt has taken it.
    Empty,
    /// It is dated ahead of the latest block, which may only be old.
    Ahead,
}

#[derive(Debug, Clone, Copy, Default)]
enum Phase {
    #[default]
    Idle,
    /// A query is running.
    Querying,
    Ready(Commit),
    /// The next batch of a backlog follows without waiting for the chain.
    Backlog,
}

#[derive(Debug, Default)]
pub(super) struct PrivateQueue {
    id: B256,
    /// The value of the publisher's counter when the queue last had a turn.
    pub(super) served: u64,
    source: Option<PrivateSource>,
    phase: Phase,
    pace: Pace,
    /// The pace once the batch that was cut last has been sent.
    next_pace: Pace,
    /// The sequence number on chain, and the number of batches that were sent after it.
    committed: u64,
    sent: usize,
    has_sent_heartbeat: bool,
    /// The number of transactions that have not finished.
    pending: usize,
    doubt: Option<Doubt>,
    /// The minute for whose end the remaining messages wait.
    withheld_minute: Option<u64>,
    /// Whether a trigger could take that wait for silence.
    has_short_silence: bool,
    block_ms: u64,
    /// The gas limits of a heartbeat and of a batch. A batch behind a pending one cannot be estimated.
    gas: [Option<u64>; 2],
    committed_at_ms: Option<u64>,
    /// The time since which a commitment has been due or pending.
    due_since_ms: Option<u64>,
    failed_at_ms: u64,
    /// The number of failures in a row.
    failures: u32,
    hold: Option<Hold>,
}

impl PrivateQueue {
    pub(super) fn new(id: B256) -> Self {
        Self { id, ..Self::default() }
    }

    const fn is_unsettled(&self) -> bool {
        self.sent > 0 || self.has_sent_heartbeat
    }

    /// Returns whether the stream still names this gateway, or the queue waits for the node or the chain.
    pub(super) const fn is_needed(&self) -> bool {
        self.source.is_some() || self.is_unsettled() || matches!(self.phase, Phase::Querying)
    }

    /// Applies the input and starts the next query. `key_changes` identifies the gateway's account.
    pub(super) fn advance(&mut self, cx: &mut Context<'_>, key_changes: u64) -> Result<()> {
        let input = cx.input;
        let id = self.id;
        self.source = input.private.get(&id).copied();
        self.pending = self.pending.saturating_sub(input.finished.iter().filter(|batch| batch.stream == id).count());
        if let Some(reply) = input.replies.get(&id) {
            self.phase = Phase::Idle;
            match reply.clone() {
                Reply::Located { sequence, has_heartbeat, has_short_silence, block_ms } => {
                    self.has_short_silence = has_short_silence;
                    self.block_ms = block_ms;
                    self.on_located(cx, key_changes, sequence, has_heartbeat)?;
                }
                Reply::Staged { header, block_ms } => {
                    self.block_ms = block_ms;
                    self.on_staged(header);
                }
                Reply::Failed(hold) => self.fail(Some(hold), input.now_ms),
            }
        }
        match self.phase {
            Phase::Ready(_) | Phase::Backlog if self.source.is_none() => self.phase = Phase::Idle,
            Phase::Backlog => self.cut(cx)?,
            _ => {}
        }
        let is_paused = Duration::from_millis(input.now_ms.abs_diff(self.failed_at_ms)) < self.pause();
        if !matches!(self.phase, Phase::Idle) || self.pending > 0 || is_paused {
            return Ok(());
        }
        let has_messages = self.source.is_some_and(|source| source.messages > 0);
        if self.is_unsettled() || (has_messages && self.is_batch_due(cx)) || self.is_heartbeat_due(cx) {
            self.due_since_ms.get_or_insert(input.now_ms);
            // Without capacity, transactions of an earlier process may still be pending.
            if self.is_unsettled() || (input.capacity.transactions > 0 && self.payer(cx).is_some()) {
                let checks_silence = self.source.is_some_and(|source| source.hides_times);
                self.query(cx, Query::Locate { checks_silence });
            }
        }
        Ok(())
    }

    fn payer(&self, cx: &Context<'_>) -> Option<Tenant> {
        self.source.map(|source| source.tenant).filter(|tenant| cx.may_send(*tenant))
    }

    fn hides_times(&self, cx: &Context<'_>) -> bool {
        let needs_speed = self.has_short_silence || cx.input.urgent.contains(&self.id);
        self.source.is_some_and(|source| source.hides_times) && !needs_speed
    }

    /// Returns the current minute if its messages must wait for its end.
    fn minute_to_withhold(&self, cx: &Context<'_>) -> Option<u64> {
        let is_small = self.source.is_some_and(|source| source.messages < PRIVATE_CROWD_MESSAGES);
        (is_small && self.hides_times(cx)).then_some(cx.input.now_ms / MINUTE_MS)
    }

    fn is_batch_due(&self, cx: &mut Context<'_>) -> bool {
        if self.withheld_minute.is_some() && self.withheld_minute == self.minute_to_withhold(cx) {
            return false;
        }
        let is_urgent = cx.input.urgent.contains(&self.id) && self.pace.is_urgent_due(cx, self.pending);
        self.source.is_some_and(|source| is_urgent || self.pace.has_waited(cx, source.delay_ms))
    }

    fn is_heartbeat_due(&self, cx: &Context<'_>) -> bool {
        let Some(source) = self.source else { return false };
        let Some(last_ms) = self.committed_at_ms else { return true };
        let now_ms = cx.input.now_ms;
        if self.hides_times(cx) {
            // Heartbeats keep to the clock, so that a batch takes the place of one.
            now_ms / source.heartbeat_ms != last_ms / source.heartbeat_ms
        } else {
            now_ms.abs_diff(last_ms) >= source.heartbeat_ms
        }
    }

    fn query(&mut self, cx: &mut Context<'_>, query: Query) {
        self.phase = Phase::Querying;
        cx.output.queries.push((self.id, query));
    }

    /// Removes the committed messages, and prepares the next commitment if one is due.
    fn on_located(&mut self, cx: &mut Context<'_>, key_changes: u64, sequence: u64, has_heartbeat: bool) -> Result<()> {
        let id = self.id;
        let now_ms = cx.input.now_ms;

        // Compare what was sent with what the chain has.
        let is_proved = self.has_sent_heartbeat && has_heartbeat;
        let has_failed = self.has_sent_heartbeat != is_proved
            || (self.sent > 0 && sequence < self.committed.saturating_add(self.sent as u64));
        let mut problem =
            has_failed.then(|| "a commitment has failed or was not included; it is sent again".to_owned());
        self.doubt = self.doubt.filter(|_| is_proved && sequence == self.committed);
        if self.is_unsettled() && !has_failed {
            self.committed_at_ms = self.due_since_ms.replace(now_ms);
            if self.doubt != Some(Doubt::Ahead) {
                self.failures = 0;
                self.hold = None;
            }
        }
        self.committed = sequence;
        self.sent = 0;
        self.has_sent_heartbeat = false;
        cx.output.has_settled_private = true;

        match cuts::settle(cx.store, id, key_changes, sequence)? {
            Settlement::Unknown if is_proved => cuts::start(cx.store, id, key_changes, sequence)?,
            // A node that is behind would report a sequence number that is already taken, and the batch that has it
            // would later be mistaken for ours.
            Settlement::Unknown => self.phase = Phase::Ready(Commit::default()),
            Settlement::Behind(seen) => {
                problem = Some(format!(
                    "the node has {sequence} of this gateway's batches, but the journal has seen {seen}; wait until the \
                     node is synced, or delete the journal if the chain was reset"
                ));
            }
            Settlement::Removed { messages, is_restored } => {
                cx.output.is_restored |= is_restored;
                cx.ledger.settled += messages as usize;
            }
        }
        if let Some(problem) = problem {
            self.fail(Some(Hold::node(problem)), now_ms);
            return Ok(());
        }

        if self.doubt.take_if(|doubt| *doubt == Doubt::Empty).is_some() {
            cuts::skip(cx.store, id)?;
            self.pace = std::mem::take(&mut self.next_pace);
        }

        let numbers = cx.store.private_numbers(id)?;
        let messages = numbers.end.saturating_sub(numbers.start);
        self.source = self.source.map(|source| PrivateSource { messages, ..source });
        if matches!(self.phase, Phase::Idle) && messages > 0 && self.is_batch_due(cx) {
            self.cut(cx)?;
        }
        match self.phase {
            Phase::Idle if self.is_heartbeat_due(cx) => self.phase = Phase::Ready(Commit::default()),
            Phase::Idle => (self.due_since_ms, self.failures, self.hold) = (None, 0, None),
            _ => {}
        }
        Ok(())
    }

    const fn next_sequence(&self) -> u64 {
        self.committed.saturating_add(self.sent as u64 + 1)
    }

    /// Returns whether a time of arrival is too far ahead of the latest block.
    const fn is_ahead(&self, time_ms: u64) -> bool {
        time_ms > self.block_ms.saturating_add(Rules::LATEST.limits.observed_ahead_ms_max)
    }

    /// Has the next batch staged.
    fn cut(&mut self, cx: &mut Context<'_>) -> Result<()> {
        self.phase = Phase::Idle;
        let withheld_minute = self.minute_to_withhold(cx);
        let Some(batch) = cuts::batch(cx.store, self.id, self.sent, withheld_minute)? else {
            self.withheld_minute = withheld_minute;
            return Ok(());
        };
        let Batch { start, mut messages, has_more } = batch;
        self.next_pace.on_built(cx.input.now_ms, has_more);

        // Whether a heartbeat precedes the batch must not show more of the times than its header does.
        let round_times = self.hides_times(cx) && (messages.len() as u64) < PRIVATE_CROWD_MESSAGES;
        let last_ms = messages.iter().map(|next| next.message.time_ms).max().unwrap_or_default();
        let shown_ms = if round_times { Span::at(last_ms).whole_minutes().last_ms } else { last_ms };
        if self.is_ahead(shown_ms) && self.doubt != Some(Doubt::Ahead) {
            self.probe(Doubt::Ahead);
            return Ok(());
        }
        if self.is_ahead(last_ms) {
            // The block is newer than the messages, so the host's clock was wrong.
            cx.output.clock_ms = Some(self.block_ms);
            messages.iter_mut().for_each(|next| next.message.time_ms = next.message.time_ms.min(self.block_ms));
        }
        let sequence = self.next_sequence();
        self.query(cx, Query::Stage { sequence, start, messages, round_times });
        Ok(())
    }

    fn on_staged(&mut self, header: PrivateBatchHeader) {
        self.doubt = None;
        match header.count {
            0 => self.probe(Doubt::Empty),
            _ => self.phase = Phase::Ready(Commit { sequence: self.next_sequence(), header }),
        }
    }

    /// Prepares a heartbeat, unless earlier batches must be settled first.
    fn probe(&mut self, doubt: Doubt) {
        if self.sent == 0 {
            self.doubt = Some(doubt);
            self.phase = Phase::Ready(Commit::default());
        }
    }

    /// Returns the time for which the stream waits after its last failure.
    fn pause(&self) -> Duration {
        let backoff = Backoff::new(PRIVATE_RETRY_DELAY, PRIVATE_RETRY_DELAY_MAX);
        self.failures.checked_sub(1).map_or(Duration::ZERO, |doublings| backoff.doubled(doublings))
    }

    /// Pauses for a time that doubles, because a commitment that fails on chain costs gas.
    fn fail(&mut self, hold: Option<Hold>, now_ms: u64) {
        self.failures = self.failures.saturating_add(1);
        self.phase = Phase::Idle;
        self.doubt = None;
        self.gas = [None; 2];
        self.pace = Pace::default();
        self.failed_at_ms = now_ms;
        self.hold = hold;
    }

    /// Returns the commitment that can be sent now.
    pub(super) fn submission(&self, cx: &Context<'_>) -> Option<Submission> {
        let Phase::Ready(Commit { sequence, header }) = self.phase else { return None };
        let stream = self.id;
        let PrivateBatchHeader { root, count, first_ms, last_ms } = header;
        let call = commitCall { stream, sequence, root, count, firstMs: first_ms.to(), lastMs: last_ms.to() };
        Some(Submission {
            id: BatchId { stream, hash: root },
            tenant: self.payer(cx)?,
            is_private: true,
            encoded: call.abi_encode().into(),
            signed: Vec::new(),
            entries: count as usize,
            confirmations: Vec::new(),
            gas: if count > 0 { self.gas[1] } else { self.gas[0] },
        })
    }

    pub(super) fn on_estimate(&mut self, submission: &Submission, gas: u64) {
        let [heartbeat, batch] = &mut self.gas;
        let limit = if submission.entries > 0 { batch } else { heartbeat };
        *limit = Some(gas_limit(gas.saturating_mul(2)));
    }

    pub(super) fn on_sent(&mut self, submission: &Submission) {
        self.phase = Phase::Idle;
        self.pending += 1;
        if submission.entries == 0 {
            self.has_sent_heartbeat = true;
            return;
        }
        self.pace = std::mem::take(&mut self.next_pace);
        self.sent += 1;
        if self.pace.built_at_ms == 0 && self.sent < PRIVATE_BATCHES_IN_FLIGHT_MAX {
            self.phase = Phase::Backlog;
        }
    }

    pub(super) fn on_refused(&mut self, refusal: &Refusal, now_ms: u64) {
        let hold = match refusal {
            Refusal::Unexecutable(error) => Some(Hold::node(format!("the chain rejects the commitment: {error}"))),
            Refusal::TooExpensive(hold) | Refusal::Postponed(hold) => hold.clone(),
        };
        self.fail(hold, now_ms);
    }

    /// Returns the reason why a commitment that is due has to wait.
    pub(super) fn hold(&self, now_ms: u64, capacity: &Capacity) -> Option<Hold> {
        let is_stalled = Duration::from_millis(now_ms.saturating_sub(self.due_since_ms?)) >= PRIVATE_STALLED_AFTER;
        let stalled = || Hold {
            reason: HoldReason::Capacity,
            problem: "the chain does not include the gateway's commitments; check that it makes blocks".to_owned(),
        };
        let budget = self.source.and_then(|source| capacity.exhausted.get(&source.tenant)?.clone());
        let constraint = capacity.constraint.clone().filter(|_| is_stalled || capacity.gas_max == 0);
        budget.or(constraint).or_else(|| self.hold.clone()).or_else(|| is_stalled.then(stalled))
    }
}
