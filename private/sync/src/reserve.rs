//! [`Reserve`]: fetches what bills lack from an owner that has reached `--private.owner-quota`.
//!
//! The reserve is as large as the quota. An agreement may take a fixed part of it, its *allowance*, and what exceeds that
//! counts as withheld. A flood therefore neither stalls the ruling on its own agreement, nor takes the room of others.
//!
//! Two members can flood many agreements, so they may take more only while they have taken less than remains free. That
//! leaves room for other members. If an agreement lacks room within its allowance, the node waits as with a full disk,
//! because a ruling must not depend on what other agreements have taken.
use crate::{
    Result,
    backlog::QUICK_RETRIES,
    fetch::{Fetched, Job, Wanted},
    stream::{Context, FollowedStream},
};
use alloy_primitives::B256;
use pervade_chainspec::NodeId;
use pervade_private_store::{ENCODED_BYTES_MAX, SCOPE_DEVICES_MAX, Scope, Store};
use pervade_sender::Parties;
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    time::{Duration, Instant},
};

/// The number of allowances in a reserve.
const ALLOWANCES: u64 = 4;

/// The part of a stream that the bills of one period can read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Evidence {
    /// The members whose share of the reserve it uses.
    pub parties: Parties,
    /// The tags of the devices.
    pub devices: BTreeSet<B256>,
    /// The event times, in Unix seconds.
    pub times: Range<u64>,
    /// The last block whose batches count.
    pub last_block: u64,
}

/// A stream, and the agreement that bills it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct BilledStream {
    pub(crate) stream: B256,
    pub(crate) agreement: u64,
}

/// What agreements have asked of the follower since the node started.
#[derive(Default)]
pub(crate) struct Needs {
    pub(crate) nodes: BTreeSet<NodeId>,
    /// The reserves by owner. One stays if its owner falls below the quota, or erasures could keep restarting the time
    /// for which an arbiter has tried.
    pub(crate) reserves: BTreeMap<u32, Reserve>,
}

/// The attempts to fetch some evidence. Each is a *sweep*, which asks once for every batch that the store lacks.
struct Search {
    evidence: Evidence,
    /// The next batch of the current sweep.
    next: Option<u64>,
    /// The number of finished sweeps.
    sweeps: u32,
    /// The time since which the node has been able to fetch.
    since: Instant,
    last_turn: u64,
}

/// What some parties have taken since the node started.
#[derive(Default, Clone, Copy)]
struct Share {
    bytes: u64,
    last_turn: u64,
}

/// A job in flight. There is only one, so that the growth of its stream shows what it has stored.
struct Running {
    billed: BilledStream,
    parties: Parties,
    stream_bytes: u64,
}

/// The reserve of one owner.
#[derive(Default)]
pub(crate) struct Reserve {
    free_bytes: u64,
    allowance_bytes: u64,
    shares: BTreeMap<Parties, Share>,
    /// The bytes that each agreement has taken since the node started.
    taken: BTreeMap<u64, u64>,
    searches: BTreeMap<BilledStream, Search>,
    running: Option<Running>,
    turns: u64,
}

impl Reserve {
    /// Starts a sweep, unless one is under way.
    pub(crate) fn request(&mut self, billed: BilledStream, evidence: Evidence, now: Instant) {
        let known = self.searches.remove(&billed).filter(|search| search.evidence == evidence);
        let mut search = known.unwrap_or(Search { evidence, next: None, sweeps: 0, since: now, last_turn: 0 });
        search.next.get_or_insert(1);
        self.searches.insert(billed, search);
    }

    /// Ends the searches that do not pass a test.
    pub(crate) fn retain(&mut self, is_kept: impl Fn(&BilledStream) -> bool) {
        self.searches.retain(|billed, _| is_kept(billed));
    }

    /// Notes the size of the owner's streams. What an erasure frees returns to the shares.
    pub(crate) fn set_usage(&mut self, bytes: u64, quota_bytes: u64) {
        let used = bytes.saturating_sub(quota_bytes);
        self.free_bytes = quota_bytes.saturating_sub(used);
        self.allowance_bytes = quota_bytes / ALLOWANCES;
        self.taken.values_mut().for_each(|bytes| *bytes = used.min(*bytes));
        self.taken.retain(|_, bytes| *bytes > 0);
        self.shares.values_mut().for_each(|share| share.bytes = share.bytes.min(used));
    }

    /// Restarts the time for which the node has tried, because its own outage is no fault of the owner.
    pub(crate) fn on_resumed(&mut self, now: Instant) {
        self.searches.values_mut().for_each(|search| search.since = now);
    }

    fn share(&self, search: &Search) -> Share {
        self.shares.get(&search.evidence.parties).copied().unwrap_or_default()
    }

    /// Returns what is left of an agreement's allowance, in bytes.
    fn allowance(&self, billed: BilledStream) -> u64 {
        self.allowance_bytes.saturating_sub(self.taken.get(&billed.agreement).copied().unwrap_or_default())
    }

    /// Returns the bytes that a search may still take. Each of them also shrinks what remains free.
    fn room(&self, billed: BilledStream, search: &Search) -> u64 {
        self.free_bytes.saturating_sub(self.share(search).bytes).div_ceil(2).min(self.allowance(billed))
    }

    /// Returns whether the node has tried for `time`, and has asked for each batch as often as it would below the quota,
    /// or has used up the agreement's allowance.
    pub(crate) fn has_tried(&self, billed: BilledStream, time: Duration, now: Instant) -> bool {
        self.searches.get(&billed).is_some_and(|search| {
            now.saturating_duration_since(search.since) >= time
                && (search.sweeps > QUICK_RETRIES || self.allowance(billed) == 0)
        })
    }

    /// Returns the search that can continue now. Parties take turns, and so do the agreements of the same parties.
    pub(crate) fn next_in_turn(&self) -> Option<BilledStream> {
        let ready =
            self.searches.iter().filter(|(billed, search)| search.next.is_some() && self.room(**billed, search) > 0);
        let next = ready.min_by_key(|(_, search)| (self.share(search).last_turn, search.last_turn));
        next.map(|(billed, _)| *billed).filter(|_| self.running.is_none())
    }

    /// Continues a search in the stream `id`, if it has the turn.
    pub(crate) fn next_job(
        &mut self,
        context: &mut Context<'_, '_>,
        id: B256,
        stream: &mut FollowedStream,
    ) -> Result<Option<Job>> {
        let Some(billed) = self.next_in_turn().filter(|billed| billed.stream == id) else { return Ok(None) };
        let room = self.searches.get(&billed).map_or(0, |search| self.room(billed, search));
        let Some(search) = self.searches.get_mut(&billed) else { return Ok(None) };
        let parties = search.evidence.parties;
        self.turns += 1;
        let share = self.shares.entry(parties).or_default();
        search.last_turn = self.turns;
        share.last_turn = self.turns;
        // A job exceeds the room by at most one batch.
        let batches_max = room / ENCODED_BYTES_MAX as u64;
        let job = stream.next_evidence_job(context, &search.evidence, &mut search.next, batches_max.max(1));
        let mut job = job.inspect_err(|_| search.next = None)?;
        if job.is_none() && search.next.is_none() {
            job = stream.next_neighbor_job(context)?.map(|job| Job { is_evidence: true, ..job });
        }
        search.sweeps = search.sweeps.saturating_add(search.next.is_none().into());
        self.running =
            job.is_some().then(|| Running { billed, parties, stream_bytes: context.store.statistics(id).bytes });
        Ok(job)
    }

    /// Charges the agreement and its parties for what their job has stored.
    pub(crate) fn on_fetched(&mut self, fetched: &Fetched, store: &Store) {
        let Some(Running { billed, parties, stream_bytes }) = self.running.take() else { return };
        let growth = store.statistics(billed.stream).bytes.saturating_sub(stream_bytes);
        self.shares.entry(parties).or_default().bytes += growth;
        *self.taken.entry(billed.agreement).or_default() += growth;
        // A batch can lack more devices than one request may name.
        if let Wanted::Batches { scope: Scope::Devices(devices), .. } = &fetched.job.wanted
            && devices.len() == SCOPE_DEVICES_MAX
            && let Some(first) = fetched.stored.iter().flatten().min()
            && let Some(search) = self.searches.get_mut(&billed)
        {
            search.next = search.next.min(Some(*first));
        }
    }
}
