//! Follows the chain: finds the streams that concern this node, keeps the store in step with them, and plans fetches.
use crate::{
    PrivateError, Result,
    chain::{Head, Members},
    erasures::Erasures,
    fetch::{Fetched, Job},
    reserve::Reserve,
    service::{PrivateService, Report},
    stream::{Context, FollowedStream},
};
use alloy_primitives::{B256, Bloom, BloomInput};
use alloy_sol_types::SolEvent;
use metrics::gauge;
use pervade_chainspec::NodeId;
use pervade_contracts::{IPrivateStreams::ReaderSet, ISettlement::HoldSet};
use pervade_private_access::PrivateProgress;
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Bound,
    sync::Arc,
    time::{Duration, Instant},
};

/// The maximum number of fetches in flight. It leaves most of the network's request slots to block sync.
pub(crate) const JOBS_MAX: usize = 4;
/// The maximum number of those for the streams of one member, so that its stalling nodes cannot block all of them.
pub(crate) const JOBS_PER_OWNER_MAX: usize = JOBS_MAX / 2;
/// The maximum number of blocks whose log blooms are searched for new readers. After a longer gap, all streams are read.
const BLOOMS_MAX: u64 = 256;
/// The pause between steps while the node lacks something, and otherwise.
const PAUSE_WAITING: Duration = Duration::from_millis(100);
const PAUSE_IDLE: Duration = Duration::from_secs(5);

/// The state of the follower. It performs no network I/O: the caller runs the jobs that [`Self::step`] returns.
pub(crate) struct Follower {
    service: Arc<PrivateService>,
    member: Option<u32>,
    members: Members,
    /// The last block whose streams have been listed.
    block: Option<u64>,
    streams: BTreeMap<B256, FollowedStream>,
    /// The streams that did not concern this node when they were last read.
    others: Vec<B256>,
    /// The owners whose streams the operator has been told are ignored.
    declined: BTreeSet<u32>,
    /// The owners that have reached their quota, and of which the node therefore stores only evidence.
    full: BTreeSet<u32>,
    /// The answers of [`Self::is_stranger`], and the times until which they hold.
    strangers: BTreeMap<u32, (bool, Instant)>,
    /// The owner of the stream of each job in flight.
    jobs: Vec<u32>,
    erasures: Erasures,
    /// The stream of the last job. Streams take turns.
    last_turn: B256,
    has_caught_up: bool,
    /// Whether the node had the network's latest block in the last step.
    is_current: bool,
    revision: u64,
    /// The last error of the store while fetching. It lasts until a fetch stores something, or nothing is missing.
    fetch_problem: Option<String>,
    problem: Option<String>,
}

impl Follower {
    pub(crate) fn new(service: Arc<PrivateService>) -> Self {
        Self {
            service,
            member: None,
            members: Members::default(),
            block: None,
            streams: BTreeMap::new(),
            others: Vec::new(),
            declined: BTreeSet::new(),
            full: BTreeSet::new(),
            strangers: BTreeMap::new(),
            jobs: Vec::new(),
            erasures: Erasures::default(),
            last_turn: B256::ZERO,
            has_caught_up: false,
            is_current: false,
            revision: 0,
            fetch_problem: None,
            problem: None,
        }
    }

    /// Brings the store up to date with the latest block, publishes the progress, and returns the fetches to start.
    ///
    /// `is_current` says whether the node had the network's latest block before this call.
    pub(crate) fn step(&mut self, is_current: bool, now: Instant) -> Vec<Job> {
        let service = self.service.clone();
        let mut jobs = Vec::new();
        let problem = match service.head().and_then(|mut head| self.follow(&mut head, is_current, now, &mut jobs)) {
            Ok(problem) => problem.map(|error| error.to_string()),
            Err(error) if error.is_outdated() => None,
            Err(error) => {
                // It is unknown which tombstones exist.
                service.suspend(error.to_string());
                Some(error.to_string())
            }
        };
        if let Some(error) = problem.as_ref().filter(|_| problem != self.problem) {
            tracing::error!(%error, "failed to update the private store; retrying");
        }
        self.problem = problem;
        jobs
    }

    /// Does the work of a step. The failure of one stream does not stop the others, and is returned as a value.
    fn follow(
        &mut self,
        head: &mut Head<'_>,
        is_current: bool,
        now: Instant,
        jobs: &mut Vec<Job>,
    ) -> Result<Option<PrivateError>> {
        if self.block != Some(head.number) {
            self.list_streams(head, now)?;
        }

        if is_current && !self.is_current {
            self.streams.values_mut().for_each(|stream| stream.on_resumed(now));
            self.service.needs.lock().reserves.values_mut().for_each(|reserve| reserve.on_resumed(now));
        }
        self.is_current = is_current;
        self.has_caught_up = self.has_caught_up || is_current;

        let service = self.service.clone();
        let members = self.members.clone();
        let node = service.identity.node;
        let mut context = Context { head, store: &service.store, members: &members, member: self.member, node, now };
        let asked = std::mem::take(&mut *service.questions.lock());
        for (id, questions) in asked {
            if let Some(stream) = self.streams.get_mut(&id) {
                stream.on_questions(questions);
            }
        }

        let mut problem = None;
        for stream in self.streams.values_mut() {
            match stream.update(&mut context, &mut self.erasures) {
                Ok(is_changed) => self.revision += u64::from(is_changed),
                Err(error @ PrivateError::State(_)) => return Err(error),
                Err(error) => problem = Some(error),
            }
            problem = stream.scan(&mut context).err().or(problem);
        }

        self.apply_quotas(&mut context)?;
        // An old state may lack tombstones, and peers judge requests by their own state.
        if is_current {
            problem = self.plan(&mut context, jobs).or(problem);
            for stream in self.streams.values_mut() {
                problem = stream.give_up(&mut context, service.settings.challenge_delay).err().or(problem);
            }
        }

        if !self.streams.values().any(FollowedStream::is_waiting) {
            self.fetch_problem = None;
        }
        self.publish(head, problem.as_ref().map(ToString::to_string).or_else(|| self.fetch_problem.clone()))?;
        Ok(problem)
    }

    /// Finds the node's member and the streams that have started to concern it.
    fn list_streams(&mut self, head: &mut Head<'_>, now: Instant) -> Result<()> {
        self.members = head.members()?;
        let member = self.service.identity.member(head, &self.members)?;
        if member != self.member {
            self.member = member;
            self.streams = BTreeMap::new();
            self.others = Vec::new();
        }

        let new = head.state.streams((self.streams.len() + self.others.len()) as u64)?;
        // The streams that did not concern the member are examined again only if a grant may have changed that.
        let unchanged = if self.may_have_new_grants(head.number)? { 0 } else { self.others.len() };
        let candidates: Vec<B256> = self.others.iter().skip(unchanged).copied().chain(new).collect();
        let stored = if candidates.is_empty() { Vec::new() } else { self.service.store.streams() };
        let stored: BTreeSet<B256> = stored.into_iter().collect();

        let mut followed = Vec::new();
        let mut others = Vec::new();
        for id in candidates {
            let Some(info) = head.state.stream(id)? else {
                others.push(id);
                continue;
            };
            let owner = info.member;

            // Other members' agreements can have millions of readers, which this node has no reason to list.
            let is_named = member.map_or(Ok(false), |own| head.state.names_reader(id, own))?;
            if !is_named && member != Some(owner) && !stored.contains(&id) {
                others.push(id);
                continue;
            }
            let readers = head.readers(id)?;
            let settings = &self.service.settings;
            let reader = match member {
                Some(own) if own == owner || settings.owners.contains(owner) => member,
                _ => head.party_to_hold(id, &readers, member)?,
            };
            let is_declined = reader.is_none() && readers.iter().any(|grant| Some(grant.member) == member);
            if is_declined && self.declined.insert(owner) {
                tracing::warn!(owner, stream = %id, "ignoring a private stream; unless an agreement bills it, add its owner to --private.owners");
            }
            match FollowedStream::new(id, info, readers, reader, settings.retry_interval, now) {
                // A former reader must still apply tombstones.
                stream if stream.is_readable() || stored.contains(&id) => followed.push((id, stream)),
                _ => others.push(id),
            }
        }

        self.others.splice(unchanged.., others);
        self.streams.extend(followed);
        self.block = Some(head.number);
        Ok(())
    }

    /// Returns whether a block since the last listing may have made the member a reader. This spares a node the work of
    /// reading every stream after every block.
    fn may_have_new_grants(&self, head: u64) -> Result<bool> {
        let Some(member) = self.member.filter(|_| !self.others.is_empty()) else { return Ok(false) };
        let Some(last) = self.block.filter(|last| head.saturating_sub(*last) <= BLOOMS_MAX) else { return Ok(true) };
        let is_match = |bloom: Bloom| {
            let has = |topic: B256| bloom.contains_input(BloomInput::Raw(&topic.0));
            has(B256::left_padding_from(&member.to_be_bytes()))
                && (has(ReaderSet::SIGNATURE_HASH) || has(HoldSet::SIGNATURE_HASH))
        };
        for number in last + 1..=head {
            let bloom = self.service.storage.header(number)?.map(|header| header.logs_bloom);
            if bloom.is_none_or(is_match) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Blocks the streams of the other members that have reached their quota.
    fn apply_quotas(&mut self, context: &mut Context<'_, '_>) -> Result<()> {
        let now = context.now;
        let mut used = BTreeMap::<u32, u64>::new();
        for (id, stream) in self.streams.iter().filter(|(_, stream)| Some(stream.owner()) != self.member) {
            *used.entry(stream.owner()).or_default() += self.service.store.statistics(*id).bytes;
        }

        let owner_bytes = self.service.settings.owner_quota.saturating_mul(1 << 20);
        let stranger_bytes = self.service.settings.stranger_quota.saturating_mul(1 << 20);
        let mut full = BTreeMap::new();
        for (&owner, &bytes) in &used {
            if stranger_bytes < owner_bytes && bytes >= stranger_bytes && self.is_stranger(context, owner)? {
                full.insert(owner, "add it to --private.owners");
            } else if bytes >= owner_bytes {
                full.insert(owner, "raise --private.owner-quota");
            }
        }

        let mut needs = self.service.needs.lock();
        for (owner, remedy) in full.iter().filter(|(owner, _)| !self.full.contains(owner)) {
            tracing::error!(owner, "an owner's private streams have reached the quota; {remedy}");
            needs.reserves.entry(*owner).or_default();
        }
        self.full = full.into_keys().collect();
        for (owner, reserve) in &mut needs.reserves {
            reserve.set_usage(used.get(owner).copied().unwrap_or_default(), owner_bytes);
            reserve.retain(|billed| self.streams.contains_key(&billed.stream));
        }
        // The quota is this node's own outage, so it must not lead to a challenge.
        for stream in self.streams.values_mut().filter(|stream| self.full.contains(&stream.owner())) {
            stream.on_resumed(now);
        }
        Ok(())
    }

    /// Returns whether neither the operator nor an agreement has chosen an owner. Anyone can grant a stream, so such an
    /// owner must not be able to fill the disk.
    fn is_stranger(&mut self, context: &mut Context<'_, '_>, owner: u32) -> Result<bool> {
        let settings = &self.service.settings;
        if settings.owners.names(owner) {
            return Ok(false);
        }
        // Each grant costs a call, so the answer is kept for a while.
        if let Some(&(is_stranger, _)) = self.strangers.get(&owner).filter(|(_, until)| context.now < *until) {
            return Ok(is_stranger);
        }
        let mut is_stranger = true;
        for (id, _) in self.streams.iter().filter(|(_, stream)| stream.owner() == owner) {
            let readers = context.head.readers(*id)?;
            is_stranger = is_stranger && context.head.party_to_hold(*id, &readers, self.member)?.is_none();
        }
        self.strangers.insert(owner, (is_stranger, context.now + settings.retry_interval));
        Ok(is_stranger)
    }

    /// Adds jobs while there is capacity. Returns the error of a stream, if there is one.
    fn plan(&mut self, context: &mut Context<'_, '_>, jobs: &mut Vec<Job>) -> Option<PrivateError> {
        let searched = self.searched_streams();
        let later = self.streams.range((Bound::Excluded(self.last_turn), Bound::Unbounded));
        let waiting = later
            .chain(self.streams.range(..=self.last_turn))
            .filter(|(id, it)| it.is_waiting() || searched.contains(*id));
        let turns: Vec<B256> = waiting.map(|(id, _)| *id).collect();
        let mut problem = None;
        for id in turns.iter().cycle().take(turns.len() * JOBS_PER_OWNER_MAX) {
            let Some(stream) = self.streams.get_mut(id) else { continue };
            let of_owner = self.jobs.iter().filter(|owner| **owner == stream.owner()).count();
            if self.jobs.len() >= JOBS_MAX || of_owner >= JOBS_PER_OWNER_MAX {
                continue;
            }
            let evidence = match self.service.needs.lock().reserves.get_mut(&stream.owner()) {
                Some(reserve) => reserve.next_job(context, *id, stream),
                None => Ok(None),
            };
            let job = match evidence {
                Ok(None) if !self.full.contains(&stream.owner()) => stream.next_job(context),
                evidence => evidence,
            };
            match job {
                Ok(Some(job)) => {
                    self.last_turn = *id;
                    self.jobs.push(job.owner);
                    jobs.push(job);
                }
                Ok(None) => {}
                Err(error) => problem = Some(error),
            }
        }
        problem
    }

    /// Returns the streams in which a search for evidence can continue.
    fn searched_streams(&self) -> BTreeSet<B256> {
        self.service.needs.lock().reserves.values().filter_map(Reserve::next_in_turn).map(|it| it.stream).collect()
    }

    /// Records a finished job. The next step publishes its effect.
    pub(crate) fn on_fetched(&mut self, fetched: &Fetched, now: Instant) {
        if let Some(index) = self.jobs.iter().position(|owner| *owner == fetched.job.owner) {
            self.jobs.swap_remove(index);
        }
        if fetched.job.is_evidence {
            let reserves = &mut self.service.needs.lock().reserves;
            reserves.entry(fetched.job.owner).or_default().on_fetched(fetched, &self.service.store);
        }
        if let Some(stream) = self.streams.get_mut(&fetched.job.stream) {
            stream.on_fetched(fetched, now);
        }
        match &fetched.stored {
            Ok(stored) if stored.is_empty() && !fetched.has_parts => return,
            Ok(_) => self.fetch_problem = None,
            Err(error) => {
                if self.fetch_problem.replace(error.to_string()).is_none() {
                    tracing::error!(%error, stream = %fetched.job.stream, "failed to store private data; retrying");
                }
            }
        }
        self.revision += 1;
    }

    fn publish(&self, head: &mut Head<'_>, problem: Option<String>) -> Result<()> {
        let store = &self.service.store;
        let reports = self.streams.iter().map(|(id, stream)| Ok((*id, stream.report(head)?)));
        let streams = reports.collect::<Result<BTreeMap<_, _>>>()?;
        let incomplete = streams.iter().filter(|(_, report)| !report.missing.is_empty());
        let erasing = self.streams.iter().filter(|(id, it)| !it.is_erased(store) && store.statistics(**id).batches > 0);
        let progress = PrivateProgress {
            member: self.member,
            awaited_member: if self.member.is_none() { self.service.identity.chosen_member(head)? } else { None },
            is_synced: self.has_caught_up,
            erasing: erasing.map(|(id, _)| *id).collect(),
            block: head.number,
            revision: self.revision,
            streams: streams.iter().map(|(id, report)| (*id, report.complete_block)).collect(),
            missing: incomplete.map(|(id, report)| (*id, report.missing.runs().collect())).collect(),
        };
        let missing: u64 = streams.values().map(|report| report.missing.len()).sum();
        let missing_seconds = streams.values().map(|report| report.missing_seconds).max().unwrap_or(0);
        let bytes: u64 = streams.keys().map(|id| store.statistics(*id).bytes).sum();
        gauge!("pervade_private_streams")
            .set(self.streams.values().filter(|stream| stream.is_readable()).count() as f64);
        gauge!("pervade_private_missing_batches").set(missing as f64);
        gauge!("pervade_private_missing_seconds").set(missing_seconds as f64);
        gauge!("pervade_private_store_bytes").set(bytes as f64);
        let mut overdue_fleets = 0_u32;
        for stream in self.streams.values() {
            overdue_fleets += u32::from(stream.exceeds_retention(head)?);
        }
        gauge!("pervade_private_overdue_fleets").set(overdue_fleets);
        self.service.publish(progress, Report { streams, has_caught_up: self.has_caught_up, problem });
        Ok(())
    }

    /// Returns the nodes to stay connected to. The owners of missing data come first, in case there are too many.
    pub(crate) fn partners(&self) -> Vec<NodeId> {
        let waiting = self.streams.values().filter(|stream| stream.is_waiting()).map(FollowedStream::owner);
        let mut seen = BTreeSet::new();
        let members = waiting.chain(self.streams.values().flat_map(FollowedStream::partners));
        let nodes = members.filter(|member| seen.insert(*member)).flat_map(|member| self.members.nodes_of(member));
        let mut listed = BTreeSet::new();
        let needed = self.service.needs.lock().nodes.clone();
        nodes.chain(needed).filter(|node| Some(*node) != self.service.identity.node && listed.insert(*node)).collect()
    }

    pub(crate) fn is_erasing(&self) -> bool {
        self.streams.values().any(FollowedStream::is_erasing)
    }

    /// Returns the time until the next step, unless a block or a finished job comes first.
    pub(crate) fn pause(&self) -> Duration {
        // While jobs are in flight, a search may have to wait for one of them.
        let can_search = self.is_current && self.jobs.is_empty() && !self.searched_streams().is_empty();
        if self.problem.is_some() {
            self.service.settings.retry_interval.min(PAUSE_IDLE)
        } else if self.streams.values().any(FollowedStream::has_work_left) || can_search {
            Duration::ZERO
        } else if !self.is_current || self.is_erasing() || self.streams.values().any(FollowedStream::is_waiting) {
            PAUSE_WAITING
        } else {
            PAUSE_IDLE
        }
    }
}
