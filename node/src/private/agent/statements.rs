//! States the outcomes of the measurements in which the member is a party or the arbiter.
//!
//! A party states only what follows from all batches. The arbiter does the same if it can. Otherwise it leaves out the
//! batches that no one has delivered in time, which with a pinned key can only cost the supplier.
//!
//! Each supplier has one [`Task`] at a time, which reads the store and asks the supplier's nodes for the rest. It stores
//! nothing. No quota can therefore stop a statement, and only the supplier can use up the time for its evidence.
use super::{
    budget::Priority,
    policy::{Action, Subject},
    scan::DeviceScan,
};
use crate::private::{
    PrivateError, Result,
    backlog::Backlog,
    chain::{Head, tag},
    fetch::{Fetcher, Job, Transport, Wanted},
    service::PrivateService,
    wire::REQUEST_BATCHES_MAX,
};
use alloy_primitives::B256;
use pervade_contracts::{
    IMeasurements::{Progress, Stage, submitStatementCall},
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
/// The most that the time between two steps counts. More than that is an outage of this node.
const STEP_TIME_MAX: Duration = Duration::from_secs(10);

/// The measurements that await the member's statement. The caller runs the tasks that [`Self::step`] returns.
pub(in crate::private) struct Statements {
    service: Arc<PrivateService>,
    member: Option<u32>,
    /// The block at which the duties were listed, and the revision that each stream had.
    block: Option<u64>,
    revisions: BTreeMap<B256, u64>,
    duties: BTreeMap<u64, Duty>,
    /// The suppliers that have a task in flight.
    busy: BTreeSet<u32>,
    last_step: Option<Instant>,
}

struct Duty {
    stream: B256,
    progress: Progress,
    /// A supplier can make up any number of measurements, which must not use up the gas for those with funds at stake.
    priority: Priority,
    /// The number of the stream's tombstones when the duty arose. Later ones cannot cover the evidence.
    tombstones: u64,
    /// The evidence so far, unless a task has it or the statement is made.
    evidence: Option<Box<Evidence>>,
    statement: Option<Action>,
    /// The time for which this node has been able to work on it, and the part of that without a new batch.
    tried: Duration,
    fruitless: Duration,
    /// The earliest time of the next task. The duty that has waited longest goes first.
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
}

/// A bounded part of the work on one statement.
pub(in crate::private) struct Task {
    measurement: u64,
    supplier: u32,
    last_batch: u64,
    evidence: Box<Evidence>,
    requested: Vec<u64>,
    error: Option<PrivateError>,
}

/// Returns whether a member can state the outcome now.
fn is_due(progress: &Progress, member: Option<u32>) -> bool {
    let count = match progress.stage {
        Stage::Stating => 2,
        Stage::Collecting | Stage::Ruling => 3,
        _ => 0,
    };
    let parts = [&progress.supplier, &progress.customer, &progress.arbiter];
    parts.into_iter().take(count).any(|part| Some(part.member) == member && !part.hasStated)
}

impl Statements {
    pub(in crate::private) fn new(service: Arc<PrivateService>) -> Self {
        let (revisions, duties, busy) = Default::default();
        Self { service, member: None, block: None, revisions, duties, busy, last_step: None }
    }

    /// Returns the statements to send. Within a priority, older ones come first, so that new ones cannot keep using up
    /// the gas budget.
    pub(in crate::private) fn actions(&self) -> Vec<Action> {
        let mut actions: Vec<_> = self.duties.values().filter_map(|duty| duty.statement.clone()).collect();
        actions.sort_by_key(|action| action.priority);
        actions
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
        for duty in self.duties.values_mut().filter(|duty| duty.problem.is_none() && duty.is_erased(&self.service)) {
            duty.tried += elapsed.unwrap_or_default();
            duty.fruitless += elapsed.unwrap_or_default();
        }
        self.refresh(now)?;
        let mut duties: Vec<_> = self.duties.iter_mut().filter(|(_, duty)| duty.is_erased(&self.service)).collect();
        duties.sort_by_key(|(_, duty)| duty.due);
        let mut tasks = Vec::new();
        for (&measurement, duty) in duties {
            let Some(mut evidence) = duty.evidence.take_if(|_| duty.due <= now) else { continue };
            let (supplier, last_batch) = (duty.progress.supplier.member, duty.progress.lastBatch);
            let is_examined = evidence.scan.has_examined(last_batch);
            let is_scanned = is_examined && evidence.stored_bytes == self.service.store.statistics(duty.stream).bytes;
            let response = Duration::from_secs(evidence.assessor.terms().responseSeconds.into());
            let has_tried_all = is_scanned && evidence.backlog.failed().len() == evidence.scan.gaps.len();
            let gives_up = (duty.progress.stage, Some(duty.progress.arbiter.member)) == (Stage::Ruling, self.member)
                && duty.problem.is_none()
                && ((has_tried_all && duty.fruitless >= response) || duty.tried >= response * RESPONSE_TIMES_MAX);
            evidence.backlog.queue_due(now);
            if gives_up || (is_examined && evidence.scan.gaps.is_empty()) {
                duty.statement = Some(evidence.statement(measurement, supplier, duty.priority));
            } else if !(is_scanned && evidence.backlog.queue().is_empty()) && self.busy.insert(supplier) {
                let requested: Vec<_> = evidence.backlog.queue().iter().take(REQUEST_BATCHES_MAX).collect();
                requested.iter().for_each(|batch| evidence.backlog.on_requested(*batch));
                tasks.push(Task { measurement, supplier, last_batch, evidence, requested, error: None });
            } else {
                duty.evidence = Some(evidence);
            }
        }
        Ok(tasks)
    }

    /// Records a task that has run.
    pub(in crate::private) fn on_finished(&mut self, mut task: Task, now: Instant) {
        self.busy.remove(&task.supplier);
        let Some(duty) = self.duties.get_mut(&task.measurement) else { return };
        let Evidence { scan, backlog, .. } = &mut *task.evidence;
        for batch in backlog.missing().clone().iter().filter(|batch| !scan.gaps.contains(*batch)) {
            backlog.remove(batch);
            duty.fruitless = Duration::ZERO;
        }
        scan.gaps.iter().for_each(|batch| backlog.add(batch));
        task.requested.iter().for_each(|batch| backlog.on_failure(*batch, now));
        duty.problem = task.error.filter(|error| !error.is_outdated()).map(|error| error.to_string());
        duty.due = if duty.problem.is_some() { now + self.service.settings.retry_interval.0 } else { now };
        duty.evidence = Some(task.evidence);
    }

    /// Lists the duties again after a new block.
    fn refresh(&mut self, now: Instant) -> Result<()> {
        let service = self.service.clone();
        let (member, report) = (service.progress.borrow().member, service.report());
        if member != self.member {
            (self.member, self.revisions, self.duties) = (member, BTreeMap::new(), BTreeMap::new());
        }
        let is_listed = self.block == Some(service.storage.head().number());
        if !service.settings.endorse || (is_listed && self.revisions.len() == report.streams.len()) {
            return Ok(());
        }
        let mut head = service.head()?;
        for (id, duty) in &mut self.duties {
            if let Some(progress) = head.state.progress(*id)? {
                duty.progress = progress;
            }
        }
        self.duties.retain(|_, duty| is_due(&duty.progress, member));
        for id in report.streams.keys() {
            let Some(stream) = head.state.stream(*id)? else { continue };
            let is_accepted = Some(stream.member) == member || service.settings.accepts_owner(stream.member);
            // Each change of a stage changes the revision.
            if is_accepted && self.revisions.get(id) != Some(&stream.revision) {
                self.add_duties(&mut head, *id, stream.tombstones, now)?;
            }
            self.revisions.insert(*id, stream.revision);
        }
        self.block = Some(head.number);
        Ok(())
    }

    fn add_duties(&mut self, head: &mut Head<'_>, stream: B256, tombstones: u64, now: Instant) -> Result<()> {
        let mut open = head.state.open_measurements(stream)?;
        open.retain(|id| !self.duties.contains_key(id));
        for id in open {
            if let Some(progress) = head.state.progress(id)?.filter(|progress| is_due(progress, self.member))
                && let Some(assessor) = head.state.assessor(id)?
            {
                let priority = match Some(progress.supplier.member) == self.member {
                    true => Priority::Defense,
                    false if head.has_funded(assessor.terms().customer, progress.creator)? => Priority::Outcome,
                    false => Priority::Routine,
                };
                let (devices, times) = (assessor.devices().collect(), assessor.times());
                let scan = DeviceScan::new(head, stream, devices, times, progress.lastBatch)?;
                let backlog = Backlog::new(self.service.settings.retry_interval.0, now);
                let evidence = Some(Box::new(Evidence { assessor, scan, backlog, stored_bytes: 0 }));
                let (statement, tried, fruitless, problem) = Default::default();
                let duty = Duty {
                    stream,
                    progress,
                    priority,
                    tombstones,
                    evidence,
                    statement,
                    tried,
                    fruitless,
                    due: now,
                    problem,
                };
                self.duties.insert(id, duty);
            }
        }
        Ok(())
    }
}

impl Duty {
    /// A node that has yet to apply an erasure would count readings that the others no longer have.
    fn is_erased(&self, service: &PrivateService) -> bool {
        service.store.tombstone_count(self.stream) >= self.tombstones
    }
}

impl Evidence {
    fn statement(&mut self, measurement: u64, party: u32, priority: Priority) -> Action {
        let subject = Subject::Statement { measurement };
        if let Some(totals) = self.assessor.totals() {
            return Action::new(subject, party, priority, &submitTotalsCall { measurement, totals });
        }
        let statement = self.assessor.statement();
        Action::new(subject, party, priority, &submitStatementCall { measurement, statement })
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
        let Evidence { assessor, scan, stored_bytes, .. } = &mut *self.evidence;
        let (store, stream, times) = (&service.store, assessor.terms().thing, assessor.times());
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
        let job = Job {
            stream,
            owner: self.supplier,
            wanted: Wanted::Batches { scope: scope.clone(), commitments: commitments.clone() },
            access: Access::during(times.start, times.end),
            owner_nodes: members.nodes_of(self.supplier).filter(|node| Some(*node) != service.identity.node).collect(),
            // The customer's nodes could stall until the supplier's time is up.
            reader_nodes: Vec::new(),
        };
        let delivered = fetcher.batches(&job, &scope, &commitments, peers, &mut |commitment, bytes| {
            let messages = store.inspect(stream, commitment, &scope, &job.access, bytes)?;
            scan.fill_gap(&mut service.head()?, commitment.number, &messages, &mut |device, batch, message| {
                assessor.add(device, batch, message);
            })
        });
        delivered.map(drop)
    }
}
