//! States the outcomes of the measurements in which the member is a party or the arbiter.
//!
//! A party states only what follows from all batches. The arbiter does the same if it can. Otherwise it leaves out the
//! batches that no one has delivered in time, which with a pinned key can only cost the supplier.
//!
//! Each pair of parties has one [`Task`] at a time, which reads the store and asks the supplier's nodes for the rest. It
//! stores nothing, so no quota can stop a statement. The time in which a duty waits for its turn does not count, so only
//! the supplier can use up the time for its evidence.
//!
//! Whenever the supplier fails to deliver, the arbiter's next task asks a customer that has stated, on a separate clock.
use super::{
    agenda::{Agenda, Pair, is_open, is_over},
    budget::Priority,
    policy::{Action, Subject},
    scan::DeviceScan,
};
use crate::private::{
    PrivateError, Result,
    backlog::Backlog,
    chain::{Head, tag},
    fetch::{Fetcher, Job, Transport, Wanted},
    follower::JOBS_PER_OWNER_MAX,
    service::PrivateService,
    settle::{record_tombstones, settle_staged},
    wire::REQUEST_BATCHES_MAX,
};
use alloy_primitives::B256;
use alloy_sol_types::SolCall;
use pervade_contracts::{
    IMeasurements::{Outcome, Progress, Stage, submitStatementCall},
    ITotals::submitTotalsCall,
};
use pervade_evm_ext::private::Assessor;
use pervade_private_streams::{Access, Commitment, Scope};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};

/// The number of response times after which the arbiter rules even if it has not yet examined every batch. A supplier
/// could otherwise delay the ruling at will, with many commitments or slow responses.
const RESPONSE_TIMES_MAX: u32 = 10;
/// The further time for each batch, up to the length of the period, so that much evidence does not cost its supplier.
const BATCH_TIME: Duration = Duration::from_millis(250);
/// The maximum number of tasks in flight, in total and for one supplier. They stay within the network's request slots.
const TASKS_MAX: usize = 16;
const TASKS_PER_SUPPLIER_MAX: usize = 2;
/// The maximum number of duties of one pair. Further ones stay on the agenda.
const DUTIES_PER_PAIR_MAX: usize = 1_024;
/// The most that the time between two steps counts. More than that is an outage of this node.
const STEP_TIME_MAX: Duration = Duration::from_secs(10);
/// The same for a task, whose requests time out earlier.
const TASK_TIME_MAX: Duration = Duration::from_secs(30);

const _: () = assert!(TASKS_PER_SUPPLIER_MAX + JOBS_PER_OWNER_MAX <= pervade_p2p::limits::PARTNER_REQUESTS_RESERVED);

/// The measurements that await the member's statement. The caller runs the tasks that [`Self::step`] returns.
pub(in crate::private) struct Statements {
    service: Arc<PrivateService>,
    member: Option<u32>,
    /// The block at which the duties were last updated.
    block: Option<u64>,
    agenda: Agenda,
    duties: BTreeMap<u64, Duty>,
    /// The pairs that have a task in flight, and the time at which each pair's last task has finished.
    busy: BTreeSet<Pair>,
    served: BTreeMap<Pair, Instant>,
    last_step: Option<Instant>,
}

struct Duty {
    stream: B256,
    progress: Progress,
    /// The evidence so far, unless a task has it or the statement is made.
    evidence: Option<Box<Evidence>>,
    statement: Option<Action>,
    /// The time that this node has spent on it or has waited for the supplier, and the part of that without a new batch.
    tried: Duration,
    fruitless: Duration,
    /// The value of `tried` at which the arbiter rules with what it has.
    tried_max: Duration,
    /// The batch from which the customer is asked next, because the supplier has not delivered it.
    relay_from: Option<u64>,
    /// The time spent on asking the customer. It is also limited to `tried_max`.
    relay_time: Duration,
    /// Whether a sweep has started after the response time ran out.
    is_last_sweep: bool,
    /// Whether the last step has found nothing to do but to wait for a retry.
    awaits_supplier: bool,
    /// The earliest time of the next task. Within a pair, the duty that has waited longest goes first.
    due: Instant,
    problem: Option<String>,
}

struct Evidence {
    assessor: Assessor,
    scan: DeviceScan,
    /// The schedule for the gaps of the scan.
    backlog: Backlog,
    /// The size of the stream in the store at the last scan. The follower also fetches from other readers.
    stored_bytes: u64,
    /// The number of the stream's tombstones when the duty arose. Later ones cannot cover the evidence.
    tombstones: u64,
}

/// A bounded part of the work on one statement.
pub(in crate::private) struct Task {
    measurement: u64,
    pair: Pair,
    last_batch: u64,
    evidence: Box<Evidence>,
    requested: Vec<u64>,
    /// Whether it asks the customer instead of the supplier.
    is_relay: bool,
    error: Option<PrivateError>,
}

impl Statements {
    pub(in crate::private) fn new(service: Arc<PrivateService>) -> Self {
        let (agenda, duties, busy, served) = Default::default();
        Self { service, member: None, block: None, agenda, duties, busy, served, last_step: None }
    }

    /// Returns the statements to send. The pairs take turns.
    pub(in crate::private) fn actions(&self) -> Vec<Action> {
        let mut ready: Vec<&Duty> = self.duties.values().filter(|duty| duty.statement.is_some()).collect();
        ready.sort_by_key(|duty| duty.due);
        let (mut turns, mut actions) = (BTreeMap::<Pair, usize>::new(), Vec::new());
        for duty in ready {
            let turn = turns.entry(Pair::of(&duty.progress)).or_default();
            *turn += 1;
            actions.extend(duty.statement.clone().map(|action| (*turn, action)));
        }
        actions.sort_by_key(|(turn, _)| *turn);
        actions.into_iter().map(|(_, action)| action).collect()
    }

    /// Returns the reason why a statement cannot be computed.
    pub(in crate::private) fn problem(&self) -> Option<String> {
        self.duties.values().find_map(|duty| duty.problem.clone())
    }

    /// Notes that the node is behind or cut off. The time until the next step does not count against any supplier.
    pub(in crate::private) const fn pause(&mut self) {
        self.last_step = None;
    }

    /// Makes the statements that are ready, and returns the tasks to start.
    pub(in crate::private) fn step(&mut self, now: Instant) -> Result<Vec<Task>> {
        let elapsed = self.last_step.replace(now).map(|last| now.saturating_duration_since(last).min(STEP_TIME_MAX));
        for duty in self.duties.values_mut().filter(|duty| duty.awaits_supplier && duty.problem.is_none()) {
            duty.tried += elapsed.unwrap_or_default();
            duty.fruitless += elapsed.unwrap_or_default();
        }
        self.refresh(now)?;
        let mut duties: Vec<_> = self.duties.iter_mut().collect();
        duties.sort_by_key(|(_, duty)| (self.served.get(&Pair::of(&duty.progress)).copied(), duty.due));
        let mut tasks = Vec::new();
        for (&measurement, duty) in duties {
            if is_over(&duty.progress) {
                let call = submitStatementCall { measurement, statement: Outcome::default() };
                duty.state(self.member, measurement, &call);
                continue;
            }
            let Some(mut evidence) = duty.evidence.take_if(|_| duty.due <= now) else { continue };
            let (pair, last_batch) = (Pair::of(&duty.progress), duty.progress.lastBatch);
            let is_examined = evidence.scan.has_examined(last_batch);
            let is_scanned = is_examined && evidence.stored_bytes == self.service.store.statistics(duty.stream).bytes;
            let response = Duration::from_secs(evidence.assessor.terms().responseSeconds.into());
            let has_tried_all = is_scanned && evidence.backlog.failed().len() == evidence.scan.gaps.len();
            let may_rule = (duty.progress.stage, Some(duty.progress.arbiter.member)) == (Stage::Ruling, self.member)
                && duty.problem.is_none();
            let may_relay = may_rule && duty.progress.customer.hasStated && duty.relay_time < duty.tried_max;
            let relay_from = duty.relay_from.filter(|_| may_relay);
            let is_relay = relay_from.is_some();
            let is_overdue = may_rule && has_tried_all && duty.fruitless >= response;
            // The supplier's node may have come back since the last sweep.
            if is_overdue && !std::mem::replace(&mut duty.is_last_sweep, true) {
                evidence.backlog.start_sweep(now);
            }
            let gives_up =
                (is_overdue && evidence.backlog.queue().is_empty()) || (may_rule && duty.tried >= duty.tried_max);
            if !is_relay {
                evidence.backlog.queue_due(now);
            }
            duty.awaits_supplier = !is_relay && is_scanned && evidence.backlog.queue().is_empty();
            let of_supplier = self.busy.iter().filter(|busy| busy.supplier == pair.supplier).count();
            let has_capacity = self.busy.len() < TASKS_MAX && of_supplier < TASKS_PER_SUPPLIER_MAX;
            if (gives_up && !is_relay) || (is_examined && evidence.scan.gaps.is_empty()) {
                if let Some(totals) = evidence.assessor.totals() {
                    duty.state(self.member, measurement, &submitTotalsCall { measurement, totals });
                } else {
                    let statement = evidence.assessor.statement();
                    duty.state(self.member, measurement, &submitStatementCall { measurement, statement });
                }
            } else if !duty.awaits_supplier && has_capacity && self.busy.insert(pair) {
                let requested = evidence.next_request(relay_from);
                tasks.push(Task { measurement, pair, last_batch, evidence, requested, is_relay, error: None });
            } else {
                duty.evidence = Some(evidence);
            }
        }
        Ok(tasks)
    }

    /// Records a task that has run for the time `took`.
    pub(in crate::private) fn on_finished(&mut self, mut task: Task, took: Duration, now: Instant) {
        self.busy.remove(&task.pair);
        self.served.insert(task.pair, now);
        let Some(duty) = self.duties.get_mut(&task.measurement) else { return };
        if task.is_relay {
            duty.relay_time += took.min(TASK_TIME_MAX);
        } else if task.error.is_none() {
            duty.tried += took.min(TASK_TIME_MAX);
            duty.fruitless += took.min(TASK_TIME_MAX);
        }
        let Evidence { scan, backlog, .. } = &mut *task.evidence;
        for batch in backlog.missing().clone().iter().filter(|batch| !scan.gaps.contains(*batch)) {
            backlog.remove(batch);
            (duty.fruitless, duty.is_last_sweep) = (Duration::ZERO, false);
        }
        scan.gaps.iter().for_each(|batch| backlog.add(batch));
        task.requested.iter().for_each(|batch| backlog.on_failure(*batch, now));
        if !task.is_relay {
            duty.relay_from = task.requested.iter().copied().find(|batch| scan.gaps.contains(*batch));
        } else if task.error.is_none() && task.requested.iter().all(|batch| scan.gaps.contains(*batch)) {
            // The customer keeps its turn while it delivers, so a slow supplier cannot limit how much it is asked for.
            duty.relay_from = None;
        }
        duty.problem = task.error.filter(|error| !error.is_outdated()).map(|error| error.to_string());
        duty.due = if duty.problem.is_some() { now + self.service.settings.retry_interval.0 } else { now };
        duty.evidence = Some(task.evidence);
    }

    /// Updates the duties, and adds those that have become due.
    fn refresh(&mut self, now: Instant) -> Result<()> {
        let service = self.service.clone();
        let member = service.progress.borrow().member;
        if member != self.member {
            (self.member, self.agenda, self.duties) = (member, Agenda::default(), BTreeMap::new());
        }
        let Some(member) = member.filter(|_| service.settings.endorse) else { return Ok(()) };
        let mut head = service.head()?;
        if self.block != Some(head.number) {
            for (id, duty) in &mut self.duties {
                if let Some(progress) = head.state.progress(*id)? {
                    duty.progress = progress;
                }
            }
            self.duties.retain(|_, duty| is_open(&duty.progress, member));
            self.block = Some(head.number);
        }
        let mut counts = BTreeMap::<Pair, usize>::new();
        for duty in self.duties.values() {
            *counts.entry(Pair::of(&duty.progress)).or_default() += 1;
        }
        self.agenda.extend(&mut head, member, &service.settings)?;
        self.agenda.offer(&mut head, member, &mut |head, id, progress| {
            let count = counts.entry(Pair::of(&progress)).or_default();
            if *count >= DUTIES_PER_PAIR_MAX {
                return Ok(false);
            }
            let backlog = Backlog::new(service.settings.retry_interval.0, now);
            self.duties.extend(Duty::new(head, id, progress, backlog, now)?.map(|duty| (id, duty)));
            *count += 1;
            Ok(true)
        })
    }
}

impl Duty {
    fn new(head: &mut Head<'_>, id: u64, progress: Progress, backlog: Backlog, now: Instant) -> Result<Option<Self>> {
        let Some(assessor) = head.state.assessor(id)? else { return Ok(None) };
        let (stream, times) = (assessor.terms().thing, assessor.times());
        let Some(info) = head.state.stream(stream)? else { return Ok(None) };
        let period = Duration::from_secs(times.end.saturating_sub(times.start));
        let response = Duration::from_secs(assessor.terms().responseSeconds.into());
        let scan = DeviceScan::new(head, stream, assessor.devices().collect(), times, progress.lastBatch)?;
        let batches = u32::try_from(scan.remaining(progress.lastBatch)).unwrap_or(u32::MAX);
        let tombstones = info.tombstones;
        Ok(Some(Self {
            stream,
            progress,
            evidence: Some(Box::new(Evidence { assessor, scan, backlog, stored_bytes: 0, tombstones })),
            statement: None,
            tried: Duration::ZERO,
            fruitless: Duration::ZERO,
            tried_max: response * RESPONSE_TIMES_MAX + period.min(BATCH_TIME * batches),
            relay_from: None,
            relay_time: Duration::ZERO,
            is_last_sweep: false,
            awaits_supplier: false,
            due: now,
            problem: None,
        }))
    }

    /// Makes the statement. A party has agreed to bear its gas, and the deposit covers the arbiter's.
    fn state(&mut self, member: Option<u32>, measurement: u64, call: &impl SolCall) {
        let (priority, refund) = match member == Some(self.progress.arbiter.member) {
            true => (Priority::Outcome, self.progress.rulingDeposit),
            false => (Priority::Defense, 0),
        };
        let action = Action::new(Subject::Statement { measurement }, self.progress.customer.member, priority, call);
        self.statement = Some(Action { refund, ..action });
    }
}

impl Evidence {
    /// Returns the batches for the next task. Those for the customer leave the supplier's schedule as it is.
    fn next_request(&mut self, relay_from: Option<u64>) -> Vec<u64> {
        if let Some(first) = relay_from {
            return self.scan.gaps.iter().skip_while(|batch| *batch < first).take(REQUEST_BATCHES_MAX).collect();
        }
        let requested: Vec<_> = self.backlog.queue().iter().take(REQUEST_BATCHES_MAX).collect();
        requested.iter().for_each(|batch| self.backlog.on_requested(*batch));
        requested
    }
}

impl Task {
    /// Adds stored and fetched batches to the evidence. This blocks.
    pub(in crate::private) fn run(
        mut self,
        service: &PrivateService,
        fetcher: &Fetcher,
        peers: &impl Transport,
    ) -> Self {
        self.error = self.collect(service, fetcher, peers).err();
        self
    }

    fn collect(&mut self, service: &PrivateService, fetcher: &Fetcher, peers: &impl Transport) -> Result<()> {
        let Evidence { assessor, scan, stored_bytes, tombstones, .. } = &mut *self.evidence;
        let (store, stream, times) = (&service.store, assessor.terms().thing, assessor.times());
        let mut head = service.head()?;
        if let Some(info) = head.state.stream(stream)? {
            // The follower reports a failure, and the batch then counts as missing.
            let _ = settle_staged(&mut head, store, stream, &info);
        }
        // Even a tombstone that spares the evidence is needed to verify a batch from which the supplier has erased.
        record_tombstones(&mut head, store, stream)?;
        // A node that lacks an earlier one would count readings that the others no longer have.
        if store.recorded_tombstones(stream) < *tombstones {
            return Ok(());
        }
        let bytes = store.statistics(stream).bytes;
        scan.advance_within_period(
            &mut service.head()?,
            store,
            self.last_batch,
            bytes,
            &mut |device, batch, message| {
                assessor.add(device, batch, message);
            },
        )?;
        *stored_bytes = bytes;

        let mut head = service.head()?;
        let lacking = self.requested.iter().filter(|batch| scan.gaps.contains(**batch));
        let commitments =
            lacking.map(|batch| Ok(Commitment::from(&head.batch(stream, *batch)?))).collect::<Result<Vec<_>>>()?;
        let scope = tag(assessor.terms().device).map_or(Scope::Whole, |device| Scope::Devices([device].into()));
        let members = head.members()?;
        let source = if self.is_relay { self.pair.customer } else { self.pair.supplier };
        let job = Job {
            stream,
            owner: self.pair.supplier,
            wanted: Wanted::Batches { scope: scope.clone(), commitments: commitments.clone() },
            access: Access::during(times.start, times.end),
            owner_nodes: members.nodes_of(source).filter(|node| Some(*node) != service.identity.node).collect(),
            // A task asks only the party on whose clock it runs, and does so even after a fault.
            reader_nodes: Vec::new(),
            parts: Vec::new(),
        };
        let delivered = fetcher.batches(&job, &scope, &commitments, peers, &mut |commitment, bytes| {
            let messages = store.inspect(stream, commitment, &scope, &job.access, bytes)?;
            scan.fill_gap(&mut service.head()?, commitment.number, &messages, &mut |device, batch, message| {
                assessor.add(device, batch, message);
            })?;
            Ok(true)
        });
        delivered.map(drop)
    }
}
