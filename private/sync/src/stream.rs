//! Keeps the store in step with the chain for one stream.
use crate::{
    Result,
    backlog::Backlog,
    chain::{Head, Members, access, all_end_before, registered_definition, scope},
    erasures::{Erasure, Erasures},
    fetch::{Fetched, Job, Part, Selection, Wanted},
    neighbors::Zones,
    questions::Waiting,
    ranges::Ranges,
    reserve::Evidence,
    settle::{Eraser, settle_staged},
    wire::{REQUEST_BATCHES_MAX, REQUEST_QUESTIONS_MAX},
};
use alloy_primitives::B256;
use pervade_chainspec::NodeId;
use pervade_contracts::private::{BatchHeader, PrivateStream, Side};
use pervade_evm_ext::private::Reader;
use pervade_private_store::{Access, BATCH_MESSAGES_MAX, Commitment, SCOPE_DEVICES_MAX, Scope, Store};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
    sync::Arc,
    time::{Duration, Instant},
};

/// The maximum number of batches of one stream that are examined in one step, so that a long history delays no other
/// work.
pub(crate) const SCAN_BATCHES_MAX: usize = 1_024;
/// The number of missing batches that are checked for a dispute at once.
const DISPUTE_CHECKS: usize = 64;
/// The longest pause between two attempts to fetch a definition. A gateway cannot start without it.
const DEFINITION_PAUSE_MAX: Duration = Duration::from_secs(2);

/// The parts of the follower that the work on a stream needs.
pub(crate) struct Context<'a, 'h> {
    pub(crate) head: &'a mut Head<'h>,
    pub(crate) store: &'a Store,
    pub(crate) members: &'a Members,
    /// The member that this node acts for.
    pub(crate) member: Option<u32>,
    /// This node's key.
    pub(crate) node: Option<NodeId>,
    pub(crate) now: Instant,
}

/// The state of a stream on this node, for the agent and the status.
#[derive(Debug, Clone)]
pub(crate) struct StreamReport {
    /// The batches that the member may read and the node lacks.
    pub(crate) missing: Ranges,
    /// The missing batches without a dispute.
    pub(crate) awaited: Ranges,
    /// The missing batches that no peer has delivered despite retries.
    pub(crate) failed: Ranges,
    /// The same for the batches that are needed only to find the nearest reading outside an agreement's time.
    pub(crate) failed_neighbors: [Ranges; 2],
    /// The last batch that any bill has counted whose [questions](crate::questions) the peers were asked.
    pub(crate) asked_through: u64,
    /// The time since which the node has been able to fetch.
    pub(crate) since: Instant,
    /// The member that owns the stream.
    pub(crate) owner: u32,
    /// The last block up to which every batch that the member may read is stored, erased or disputed.
    pub(crate) complete_block: u64,
    /// The age of the oldest awaited batch, in seconds of chain time.
    pub(crate) missing_seconds: u64,
}

/// A stream that the node's member owns or may read, or of which the store has data.
pub(crate) struct FollowedStream {
    id: B256,
    /// The node's member, unless the operator has not accepted the owner and no agreement has shared the stream.
    member: Option<u32>,
    retry_interval: Duration,
    /// The stream as of the last update.
    info: PrivateStream,
    readers: Arc<[Reader]>,
    /// The event times that `readers` let the member read.
    access: Access,
    /// The batches that have not been examined yet. The last range is examined first, from its end.
    unscanned: Vec<RangeInclusive<u64>>,
    eraser: Eraser,
    /// The thread that has the eraser. Other writers of the stream can have to wait for its locks.
    erasure: Option<Erasure>,
    backlog: Backlog,
    awaited: Ranges,
    zones: [Zones; 2],
    questions: Waiting,
    /// See [`StreamReport::asked_through`].
    asked_through: u64,
    since: Instant,
    /// The time since which all sources have responded to each fetch that failed, and none has delivered a failed
    /// batch or a part.
    answered_since: Option<Instant>,
    /// The hash of the last definition that was found in the store.
    definition: Option<B256>,
    /// The time of the next attempt to fetch the definition, or `None` during an attempt.
    definition_due: Option<Instant>,
    /// Whether the next job takes the newest batches. Alternating keeps a long backlog from delaying new batches.
    is_newest_next: bool,
}

impl FollowedStream {
    pub(crate) fn new(
        id: B256,
        info: PrivateStream,
        readers: Arc<[Reader]>,
        member: Option<u32>,
        retry_interval: Duration,
        now: Instant,
    ) -> Self {
        let mut stream = Self {
            id,
            member,
            retry_interval,
            unscanned: vec![1..=info.batches],
            access: access(&info, &readers, member.as_slice()),
            info,
            readers,
            eraser: Eraser::default(),
            erasure: None,
            backlog: Backlog::new(retry_interval, now),
            awaited: Ranges::default(),
            zones: [Side::Before, Side::After].map(|side| Zones::new(id, side, retry_interval, now)),
            questions: Waiting::default(),
            asked_through: 0,
            since: now,
            answered_since: None,
            definition: None,
            definition_due: Some(now),
            is_newest_next: false,
        };
        stream.update_edges();
        stream
    }

    fn update_edges(&mut self) {
        let grants = Vec::from_iter(self.grants().filter(|_| !self.is_owner()).copied());
        self.zones.iter_mut().for_each(|zones| zones.on_grants(&grants));
    }

    pub(crate) const fn owner(&self) -> u32 {
        self.info.member
    }

    /// Restarts the time for which the node has tried to fetch, because its own outage is no fault of the owner.
    pub(crate) const fn on_resumed(&mut self, now: Instant) {
        self.since = now;
    }

    /// Takes over the questions of bills. The owner has no one to ask.
    pub(crate) fn on_questions(&mut self, questions: Waiting) {
        if !self.is_owner() {
            self.questions.append(questions);
        }
    }

    fn is_owner(&self) -> bool {
        self.member == Some(self.info.member)
    }

    fn grants(&self) -> impl Iterator<Item = &Reader> {
        self.readers.iter().filter(|reader| Some(reader.member) == self.member)
    }

    /// Returns whether the member owns the stream or may read a part of it.
    pub(crate) fn is_readable(&self) -> bool {
        self.is_owner() || self.grants().next().is_some()
    }

    /// Returns whether the last step has left batches to examine.
    pub(crate) fn has_work_left(&self) -> bool {
        !self.unscanned.is_empty() || self.zones.iter().any(Zones::has_work_left)
    }

    /// Returns whether an erasure is running or waits for its turn.
    pub(crate) fn is_erasing(&self) -> bool {
        self.erasure.is_some() || self.eraser.applied < self.info.tombstones
    }

    /// Returns whether the node lacks anything.
    pub(crate) fn is_waiting(&self) -> bool {
        let lacks_neighbors = !self.questions.is_empty() || self.zones.iter().any(Zones::is_waiting);
        !self.backlog.missing().is_empty() || self.lacks_definition() || lacks_neighbors
    }

    fn lacks_definition(&self) -> bool {
        self.is_owner() && !self.info.isRetired && self.definition != Some(self.info.definitionHash)
    }

    /// Returns whether the store has applied all known tombstones.
    pub(crate) fn is_erased(&self, store: &Store) -> bool {
        store.tombstone_count(self.id) >= self.info.tombstones
    }

    /// Returns whether the member owns the stream, and an agreement keeps all of its devices beyond their retention.
    pub(crate) fn exceeds_retention(&self, head: &mut Head<'_>) -> Result<bool> {
        Ok(self.is_owner() && self.info.retentionDays != 0 && head.state.first_overdue_day(self.id)?.is_some())
    }

    /// Returns the other members that should be connected to this node.
    pub(crate) fn partners(&self) -> Vec<u32> {
        match self.is_owner() {
            true => self.readers.iter().map(|reader| reader.member).chain(self.member).collect(),
            false => self.grants().next().map(|_| self.info.member).into_iter().chain(self.member).collect(),
        }
    }

    /// Reads the changes on chain, settles the staged batches and applies the tombstones. Returns whether the store may
    /// have changed.
    pub(crate) fn update(&mut self, context: &mut Context<'_, '_>, erasures: &mut Erasures) -> Result<bool> {
        let Some(info) = context.head.state.stream(self.id)? else { return Ok(false) };
        if info.revision != self.info.revision {
            self.on_revision(context, info.batches)?;
        }
        let has_grown = info.batches > self.info.batches;
        if has_grown {
            let new = self.info.batches + 1..=info.batches;
            self.zones.iter_mut().for_each(|zones| zones.on_batches(new.clone()));
            self.unscanned.push(new);
        }
        self.info = info;
        if self.lacks_definition() && registered_definition(context.store, self.id, &self.info)?.is_some() {
            self.definition = Some(self.info.definitionHash);
        }
        // Promoting can fail for lack of space, which erasing frees.
        let promoted = settle_staged(context.head, context.store, self.id, &self.info);
        let erased = self.apply_tombstones(context, erasures)?;
        let promoted = promoted?;
        promoted.iter().for_each(|batch| self.forget(*batch));
        // Another thread may have promoted the new batches.
        Ok(erased || !promoted.is_empty() || (has_grown && self.is_owner()))
    }

    fn on_revision(&mut self, context: &mut Context<'_, '_>, batches: u64) -> Result<()> {
        let key = |reader: &Reader| (reader.device, reader.from_time, reader.to_time);
        let before: BTreeSet<_> = self.grants().map(key).collect();
        let readers = context.head.readers(self.id)?;
        if self.member.is_none() {
            self.member = context.head.party_to_hold(self.id, &readers, context.member)?;
        }
        self.readers = readers;
        self.update_edges();
        let after: BTreeSet<_> = self.grants().map(key).collect();
        if before != after {
            self.access = access(&self.info, &self.readers, self.member.as_slice());
            // The backlog stays, so that changing a grant cannot make the node forget what the owner withholds.
            let unfinished = self.unscanned.iter().map(|range| *range.start()).chain(self.backlog.missing().first());
            // A busy fleet gains and loses holds all the time, and each of them concerns only recent batches.
            let from_time = after.difference(&before).map(|(_, from_time, _)| *from_time).min();
            let granted = from_time.map(|time| context.head.first_batch_from(self.id, &self.info, time)).transpose()?;
            let first = unfinished.chain(granted).min();
            self.unscanned = Vec::from_iter(first.map(|first| first..=batches));
        }
        let Some(member) = self.member else { return Ok(()) };
        // Another node of the member may have made and completed a challenge since the last update.
        loop {
            let awaited = self.awaited.len();
            for batch in self.awaited.iter().take(DISPUTE_CHECKS).collect::<Vec<_>>() {
                if context.head.state.is_disputed(self.id, member, batch)? {
                    self.awaited.remove(batch);
                }
            }
            if self.awaited.len() == awaited {
                return Ok(());
            }
        }
    }

    fn apply_tombstones(&mut self, context: &mut Context<'_, '_>, erasures: &mut Erasures) -> Result<bool> {
        let is_running = self.erasure.as_ref().is_some_and(|erasure| !erasure.has_ended());
        if is_running || self.eraser.applied >= self.info.tombstones {
            return Ok(false);
        }
        if self.erasure.is_none() {
            self.eraser.load(context.head, context.store, self.id)?;
            if self.eraser.has_work_left() {
                self.erasure = erasures.start(context.store, self.id, self.info.member, &mut self.eraser)?;
            }
        }
        if let Some(erasure) = self.erasure.take_if(|erasure| erasure.has_ended()) {
            self.eraser = erasure.finish()?;
        }
        if self.is_erasing() {
            return Ok(true);
        }
        self.zones.iter_mut().for_each(Zones::on_erased);
        // Batches that are erased completely are no longer missing.
        let missing = self.backlog.missing();
        self.unscanned.extend(missing.first().zip(missing.last()).map(|(first, last)| first..=last));
        Ok(true)
    }

    /// Examines a bounded number of batches, and adds those that are missing to the backlog.
    pub(crate) fn scan(&mut self, context: &mut Context<'_, '_>) -> Result<()> {
        self.zones.iter_mut().try_for_each(|zones| zones.update(context, &self.info))?;
        let Some(member) = self.member.filter(|_| self.is_readable()) else {
            self.unscanned.clear();
            return Ok(());
        };
        if self.unscanned.is_empty() {
            return Ok(());
        }
        let from_time = self.grants().map(|grant| grant.from_time).min().filter(|_| !self.is_owner()).unwrap_or(0);
        let whole = context.store.held(self.id).whole;
        for _ in 0..SCAN_BATCHES_MAX {
            let Some((first, number)) = self.unscanned.last().map(|range| (*range.start(), *range.end())) else {
                break;
            };
            let held = whole.get(whole.partition_point(|held| *held.end() < number));
            let lowest_done = match held.filter(|held| held.contains(&number)) {
                _ if number < first => first,
                Some(held) if !self.backlog.missing().contains(number) => *held.start(),
                _ => {
                    let batch = context.head.batch(self.id, number)?;
                    self.examine(context, member, &batch)?;
                    // Block times never decrease, so all earlier batches also end before the first grant.
                    let is_last = match batch.is_removed() {
                        true => self.backlog.missing().first().is_none_or(|missing| missing > number),
                        false => all_end_before(&batch, self.info.maxLeadSeconds, from_time),
                    };
                    if is_last { first } else { number }
                }
            };
            self.unscanned.pop();
            if first < lowest_done {
                self.unscanned.push(first..=lowest_done - 1);
            }
        }
        Ok(())
    }

    fn examine(&mut self, context: &mut Context<'_, '_>, member: u32, batch: &BatchHeader) -> Result<()> {
        if self.lacking(context.store, batch)?.is_none() {
            self.forget(batch.number);
        } else {
            if !context.head.state.is_disputed(self.id, member, batch.number)? {
                self.awaited.insert(batch.number);
            }
            self.backlog.add(batch.number);
        }
        Ok(())
    }

    /// Returns the part of a batch that the member may read and the store lacks.
    fn lacking(&self, store: &Store, batch: &BatchHeader) -> Result<Option<Scope>> {
        if batch.is_removed() {
            return Ok(None);
        }
        let Some(scope) = self.member.and_then(|member| scope(&self.info, &self.readers, member, batch)) else {
            return Ok(None);
        };
        // Promoting can wait for a running erasure, which would delay other streams. A job then does it instead.
        if self.erasure.is_none() && store.promote(self.id, &Commitment::from(batch))? {
            return Ok(None);
        }
        Ok(store.missing(self.id, batch.number, &scope, &self.access)?)
    }

    fn forget(&mut self, batch: u64) {
        self.backlog.remove(batch);
        self.awaited.remove(batch);
    }

    /// Returns the next fetch that is due.
    pub(crate) fn next_job(&mut self, context: &mut Context<'_, '_>) -> Result<Option<Job>> {
        if self.lacks_definition() && self.definition_due.take_if(|due| *due <= context.now).is_some() {
            return Ok(Some(self.job(context, Wanted::Definition(self.info.clone()), &[])));
        }
        let candidates = self.backlog.candidates(context.now, self.is_newest_next);
        let lacking = |batch: &BatchHeader| self.lacking(context.store, batch);
        let Selection { scope, batches, complete } = Selection::of(context.head, self.id, candidates, lacking)?;
        complete.into_iter().for_each(|number| self.forget(number));
        let Some(scope) = scope else { return self.next_neighbor_job(context) };
        self.is_newest_next = !self.is_newest_next;
        batches.iter().for_each(|batch| self.backlog.on_requested(batch.number));
        let commitments = batches.iter().map(Commitment::from).collect();
        Ok(Some(self.job(context, Wanted::Batches { scope, commitments }, &batches)))
    }

    /// Returns the next fetch of batches that can have the nearest readings outside the shared times.
    pub(crate) fn next_neighbor_job(&mut self, context: &mut Context<'_, '_>) -> Result<Option<Job>> {
        for index in 0..self.zones.len() {
            let Some((scope, batches)) = self.zones[index].next_batches(context, &self.info)? else { continue };
            let commitments = batches.iter().map(Commitment::from).collect();
            let job = self.job_with_parties(context, Wanted::Batches { scope, commitments });
            return Ok(Some(Job { neighbors: Some(self.zones[index].side()), ..job }));
        }
        let Some((last_batch, questions)) = self.questions.take(REQUEST_QUESTIONS_MAX) else { return Ok(None) };
        Ok(Some(self.job_with_parties(context, Wanted::Neighbors { last_batch, questions })))
    }

    /// Creates a job whose sources include the parties to the agreements on its devices. An arbiter must be able to get
    /// the readings from the party that does not own them.
    fn job_with_parties(&self, context: &Context<'_, '_>, wanted: Wanted) -> Job {
        let mut job = self.job(context, wanted, &[]);
        let parties = self.readers.iter().filter(|it| it.margin > 0 && job.has_device(it.device));
        let members = BTreeSet::from_iter(parties.map(|it| it.member));
        let nodes = members.into_iter().flat_map(|member| context.members.nodes_of(member));
        job.reader_nodes = nodes.filter(|node| Some(*node) != context.node).collect();
        job
    }

    /// Returns a fetch of the evidence that the next few batches lack. It advances `next`, and clears it after the last.
    pub(crate) fn next_evidence_job(
        &self,
        context: &mut Context<'_, '_>,
        Evidence { devices, times, last_block, .. }: &Evidence,
        next: &mut Option<u64>,
        batches_max: u64,
    ) -> Result<Option<Job>> {
        let first = context.head.first_batch_from(self.id, &self.info, times.start)?.max(next.unwrap_or(1));
        let mut wanted = None::<Scope>;
        let mut batches = Vec::new();
        let mut messages = 0;

        for number in (first..).take(REQUEST_BATCHES_MAX) {
            let Some(batch) = context.head.state.batch(self.id, number)?.filter(|it| it.blockNumber <= *last_block)
            else {
                *next = wanted.is_some().then_some(number);
                break;
            };
            let member = self.member.filter(|_| batch.overlaps(times.start, times.end));
            let readable = match member.and_then(|member| scope(&self.info, &self.readers, member, &batch)) {
                Some(Scope::Whole) => devices.clone(),
                Some(Scope::Devices(granted)) => &granted & devices,
                None => BTreeSet::new(),
            };

            // A job has one scope, so it ends before the first batch that lacks other devices.
            if !readable.is_empty()
                && let Some(Scope::Devices(lacking)) =
                    context.store.missing(self.id, number, &Scope::Devices(readable), &self.access)?
            {
                let scope = Scope::Devices(lacking.into_iter().take(SCOPE_DEVICES_MAX).collect());
                let is_full = messages >= BATCH_MESSAGES_MAX as u64 || batches.len() as u64 >= batches_max;
                if is_full || wanted.as_ref().is_some_and(|it| *it != scope) {
                    break;
                }
                wanted = Some(scope);
                messages += u64::from(batch.count);
                batches.push(batch);
            }
            *next = Some(number + 1);
        }

        let commitments = batches.iter().map(Commitment::from).collect();
        let job = wanted.map(|scope| self.job(context, Wanted::Batches { scope, commitments }, &batches));
        Ok(job.map(|job| Job { is_evidence: true, ..job }))
    }

    /// Creates a job, whose sources include the readers of `batches`.
    fn job(&self, context: &Context<'_, '_>, wanted: Wanted, batches: &[BatchHeader]) -> Job {
        let owner = self.info.member;
        let nodes_of = |member| context.members.nodes_of(member).filter(|node| Some(*node) != context.node);
        let readers: BTreeSet<u32> = self.readers.iter().map(|reader| reader.member).collect();
        let mut reader_nodes = Vec::new();
        let mut parts = Vec::new();
        for reader in readers.into_iter().filter(|reader| *reader != owner) {
            let mut is_source = false;
            let mut by_devices = BTreeMap::<_, Vec<_>>::new();
            for batch in batches {
                let readable = scope(&self.info, &self.readers, reader, batch);
                is_source |= readable.is_some();
                if let Some(Scope::Devices(devices)) = readable.filter(|_| self.is_owner()) {
                    for chunk in Vec::from_iter(devices).chunks(SCOPE_DEVICES_MAX) {
                        by_devices.entry(chunk.to_vec()).or_default().push(Commitment::from(batch));
                    }
                }
            }
            reader_nodes.extend(nodes_of(reader).filter(|_| is_source));
            parts.extend(by_devices.into_iter().map(|(devices, commitments)| Part {
                scope: Scope::Devices(devices.into_iter().collect()),
                access: access(&self.info, &self.readers, &[reader]),
                commitments,
                nodes: nodes_of(reader).collect(),
            }));
        }
        let owner_nodes = nodes_of(owner).collect();
        let access = self.access.clone();
        Job {
            stream: self.id,
            owner,
            wanted,
            access,
            owner_nodes,
            reader_nodes,
            parts,
            is_evidence: false,
            neighbors: None,
        }
    }

    /// Records the result of a job.
    pub(crate) fn on_fetched(&mut self, fetched: &Fetched, now: Instant) {
        let (scope, commitments) = match &fetched.job.wanted {
            Wanted::Batches { scope, commitments } => (scope, commitments),
            Wanted::Definition(_) => {
                self.definition_due = Some(now + self.retry_interval.min(DEFINITION_PAUSE_MAX));
                return;
            }
            Wanted::Neighbors { last_batch, .. } => {
                self.asked_through = self.asked_through.max(*last_batch);
                return;
            }
        };
        for zones in &mut self.zones {
            zones.on_stored(commitments);
            if fetched.job.neighbors == Some(zones.side()) {
                zones.on_answered(commitments);
            }
        }
        if fetched.job.is_evidence || fetched.job.neighbors.is_some() {
            return;
        }

        let is_all = *scope == Scope::Whole && fetched.job.access == self.access;
        // New batches do not count, or they would keep the feeds waiting forever.
        let has_recovered =
            fetched.has_parts || fetched.stored.iter().flatten().any(|number| self.backlog.failed().contains(*number));
        if has_recovered {
            self.answered_since = None;
        }
        for number in commitments.iter().map(|commitment| commitment.number) {
            match fetched.stored.as_ref().is_ok_and(|stored| stored.contains(&number)) {
                true if is_all => self.forget(number),
                // The member may read more than the request named, or its access may have grown. The next job finds out.
                true => self.backlog.on_progress(number),
                false => {
                    self.backlog.on_failure(number, now);
                    let is_fruitless = fetched.is_answered && !has_recovered;
                    self.answered_since = is_fruitless.then(|| self.answered_since.unwrap_or(now));
                }
            }
        }
    }

    /// Lets the owner's feeds pass the batches that no source has had for `delay`. They are still fetched.
    ///
    /// A reader disputes such batches on chain. That is too slow for the thousands that an owner can lose with its
    /// machine, and no one is to blame for them.
    pub(crate) fn give_up(&mut self, context: &mut Context<'_, '_>, delay: Duration) -> Result<()> {
        let has_waited = |since: Instant| context.now.saturating_duration_since(since.max(self.since)) >= delay;
        if !self.is_owner() || !self.answered_since.is_some_and(has_waited) {
            return Ok(());
        }
        let before = self.awaited.len();
        for number in Vec::from_iter(self.awaited.iter().take(SCAN_BATCHES_MAX)) {
            let due = context.head.batch(self.id, number)?.blockTime.saturating_add(delay.as_secs());
            if context.head.time < due || !self.backlog.awaits_sweep(number) {
                break;
            }
            self.awaited.remove(number);
        }
        if let batches @ 1.. = before - self.awaited.len() {
            tracing::warn!(stream = %self.id, batches, "no node has these private batches; feeds report them as gaps");
        }
        Ok(())
    }

    pub(crate) fn report(&self, head: &mut Head<'_>) -> Result<StreamReport> {
        let unscanned = self.unscanned.iter().filter(|range| !range.is_empty()).map(|range| *range.start());
        let complete_block = match unscanned.chain(self.awaited.first()).min() {
            Some(first) => head.batch(self.id, first)?.blockNumber.saturating_sub(1),
            None => head.number,
        };
        let missing_seconds = match self.awaited.first() {
            Some(first) => head.time.saturating_sub(head.batch(self.id, first)?.blockTime),
            None => 0,
        };
        Ok(StreamReport {
            missing: self.backlog.missing().clone(),
            awaited: self.awaited.clone(),
            failed: self.backlog.failed().clone(),
            failed_neighbors: self.zones.each_ref().map(|zones| zones.failed().clone()),
            asked_through: self.asked_through,
            since: self.since,
            owner: self.info.member,
            complete_block,
            missing_seconds,
        })
    }
}
