//! The input and output of a step of the publisher.
use super::{PeerMessage, PrivateSource, Query, Reply, SignedMember, SignedOutcome, SignedSource, Start};
use alloy_primitives::{Address, B256, Bytes, FixedBytes};
use pervade_bindings::Tenant;
use pervade_contracts::batch::{Batch, Stream};
use pervade_journal::JournaledMessage;
use pervade_rpc_types::HoldReason;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// Everything that has happened since the last step.
#[derive(Debug, Default)]
pub(crate) struct Input {
    /// The time on the journal's clock.
    pub(crate) now_ms: u64,
    /// The time between two batches that are not full.
    pub(crate) delay_ms: u64,
    /// The sources whose messages do not wait for that time.
    pub(crate) urgent: BTreeSet<B256>,
    /// The last journal entry whose device has been checked since the process started.
    pub(crate) vetted_until: u64,
    /// The devices that their messages must enroll.
    pub(crate) unenrolled: Arc<BTreeSet<B256>>,
    /// The subscribed sources, each with the time before which all of its messages have been admitted.
    pub(crate) progress: Option<BTreeMap<B256, u64>>,
    /// The sources that have a message waiting for space in the journal.
    pub(crate) waiting: BTreeSet<B256>,
    /// The sources with several gateways whose subscriptions are all connected.
    pub(crate) connected: BTreeSet<B256>,
    /// The point at which to continue, if the node has pruned the blocks after the cursor.
    pub(crate) gap: Option<Start>,
    /// The new cursor.
    pub(crate) block: u64,
    /// The batches up to `block` of all streams that include this gateway, in the order of the chain.
    pub(crate) batches: Vec<Ingested>,
    /// The timestamp of `block` in Unix milliseconds if it is the node's latest block, and otherwise `None`.
    pub(crate) latest_ms: Option<u64>,
    /// The routes that were looked up no later than `block`.
    pub(crate) routes: Vec<RouteUpdate>,
    /// The heads of streams as of `block`.
    pub(crate) heads: BTreeMap<B256, B256>,
    /// The submitted batches whose transactions were included or replaced no later than `block`.
    pub(crate) finished: Vec<BatchId>,
    /// The sources that have had signed entries, by tenant.
    pub(crate) signed: BTreeMap<Tenant, BTreeMap<B256, SignedSource>>,
    /// The outcomes of signed messages. They come no later than their batch is `finished`.
    pub(crate) outcomes: Vec<SignedOutcome>,
    /// The private streams to serve.
    pub(crate) private: BTreeMap<B256, PrivateSource>,
    /// The results of the queries about them.
    pub(crate) replies: BTreeMap<B256, Reply>,
    /// The messages of other gateways. The signatures of confirmations have been verified.
    pub(crate) messages: Vec<Incoming>,
    pub(crate) capacity: Capacity,
}

/// The transactions that the gateway can send now.
#[derive(Debug, Default)]
pub(crate) struct Capacity {
    pub(crate) transactions: usize,
    /// The gas limit that one of them can have.
    pub(crate) gas_max: u64,
    /// The reason why `gas_max` is reduced or transactions are not being included, if it is known.
    pub(crate) constraint: Option<Hold>,
    /// The tenants for which nothing may be sent, with the reason unless it is momentary.
    pub(crate) exhausted: BTreeMap<Tenant, Option<Hold>>,
}

/// The reason why messages wait.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Hold {
    pub(crate) reason: HoldReason,
    /// A description that includes the fix.
    pub(crate) problem: String,
}

impl Hold {
    /// Creates the hold for a failure of the node or of a transaction.
    pub(crate) fn node(problem: impl ToString) -> Self {
        Self { reason: HoldReason::Node, problem: problem.to_string() }
    }
}

/// A batch that became the head of its stream.
#[derive(Debug, Clone)]
pub(crate) struct Ingested {
    pub(crate) batch: Batch,
    pub(crate) hash: B256,
    pub(crate) submitter: Address,
    /// The entries that were not published, by index.
    pub(crate) exceptions: BTreeMap<usize, Exception>,
}

/// The reason why an entry of a batch was not published.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Exception {
    /// Its thing has moved to another stream.
    WrongStream,
    /// Its time is in the chain's future.
    TooEarly,
    /// The chain has rejected it for good, with a code of `publishBatch` and an ABI-encoded error.
    Rejected { code: u16, error: Bytes },
}

/// The stream of a thing or fleet.
#[derive(Debug, Clone)]
pub(crate) struct Route {
    pub(crate) stream: Stream,
    pub(crate) tenant: Tenant,
}

/// The reason why this gateway cannot publish a source's unsigned messages.
#[derive(Debug, Clone)]
pub(crate) enum Unrouted {
    /// The source has moved to a stream of other gateways, one of which may be this gateway's next key.
    Reassigned(Stream),
    /// The messages are dropped for the given reason.
    Gone(&'static str),
}

/// The result of looking up a thing or fleet.
#[derive(Debug, Clone)]
pub(crate) struct RouteUpdate {
    pub(crate) source: B256,
    /// The route, or the reason why this gateway cannot publish the source's unsigned messages.
    pub(crate) route: Result<Route, Unrouted>,
    /// The last journal entry before the lookup. Later ones may belong to a newer route.
    pub(crate) covers: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct BatchId {
    pub(crate) stream: B256,
    pub(crate) hash: B256,
}

impl BatchId {
    /// Returns whether the batch has signed messages, which belong to no stream.
    pub(crate) fn is_signed(self) -> bool {
        self.stream.is_zero()
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Incoming {
    pub(crate) stream: B256,
    pub(crate) sender: Address,
    pub(crate) message: PeerMessage,
}

/// What to do after a step has been committed to the journal.
#[derive(Debug, Default)]
pub(crate) struct Output {
    /// The batches to send, at most one for each stream. Each needs a call to `Publisher::on_sent` or `on_refused`.
    pub(crate) submissions: Vec<Submission>,
    pub(crate) messages: Vec<Outgoing>,
    /// The queries to start, by private stream.
    pub(crate) queries: Vec<(B256, Query)>,
    /// Whether private messages may have left the journal. Their keys are destroyed once that is durable.
    pub(crate) has_settled_private: bool,
    /// The messages that have left the journal without being published.
    pub(crate) dropped: Vec<Dropped>,
    /// The number of messages that have left the journal because they are on chain.
    pub(crate) published: usize,
    /// The number of signed messages that the chain has found to be too early.
    pub(crate) too_early: usize,
    /// The time to which the journal's clock must be set back, because the chain has shown that it is ahead.
    pub(crate) clock_ms: Option<u64>,
    /// Whether the chain has a batch of this gateway that the journal does not know.
    pub(crate) is_restored: bool,
    /// Whether the next step has work to do even without new input.
    pub(crate) has_more: bool,
    /// The time until the next batch is due, if messages wait for it.
    pub(crate) due_in_ms: Option<u64>,
}

impl Output {
    /// Returns whether the step is visible outside of the process. Any other step can be repeated after a crash.
    pub(crate) fn has_effects(&self) -> bool {
        self.has_settled_private
            || !(self.submissions.is_empty()
                && self.queries.is_empty()
                && self.messages.is_empty()
                && self.dropped.is_empty())
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Submission {
    pub(crate) id: BatchId,
    pub(crate) tenant: Tenant,
    pub(crate) is_private: bool,
    /// A public batch, or the call that commits a private one.
    pub(crate) encoded: Bytes,
    /// The messages of a signed batch.
    pub(crate) signed: Vec<SignedMember>,
    pub(crate) entries: usize,
    /// The signatures of the other gateways.
    pub(crate) confirmations: Vec<FixedBytes<65>>,
    /// The gas limit, or `None` if it must be estimated.
    pub(crate) gas: Option<u64>,
}

/// The reason why a [`Submission`] was not sent.
#[derive(Debug, Clone)]
pub(crate) enum Refusal {
    /// The batch fails even with the highest gas limit. The string is the node's error.
    Unexecutable(String),
    /// The batch needs more gas than [`Capacity::gas_max`].
    TooExpensive(Option<Hold>),
    /// The cause does not depend on the batch. It is `None` if it is momentary.
    Postponed(Option<Hold>),
}

#[derive(Debug, Clone)]
pub(crate) struct Outgoing {
    pub(crate) stream: B256,
    /// A thing or fleet of the stream, through which nodes look up its gateways.
    pub(crate) source: B256,
    pub(crate) message: PeerMessage,
}

#[derive(Debug, Clone)]
pub(crate) struct Dropped {
    pub(crate) entry: JournaledMessage,
    pub(crate) cause: DropCause,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum DropCause {
    /// See [`Exception::Rejected`].
    Chain { code: u16, error: Bytes },
    /// The gateway cannot publish the message, for the given reason.
    Gateway(String),
}
