//! [`Agreements`]: the stores from which agreements are read, and the interface of the node's agent.
use crate::{
    Agreement, AgreementHost, AgreementRecord, SharedRecord,
    decided::{History, parse_bills},
    error::{AgreementError, Deadline, Result, internal, invalid},
    evaluator::{Billed, Evaluator},
    logs::{Lookup, header},
    pauses, private,
    record::{AgreementCache, Annexes, Head, Journal, contract, terms},
    retention,
};
use alloy_primitives::{Address, B256, Bytes};
use alloy_sol_types::SolCall;
use pervade_billing::{Carry, Period, PeriodBills, Terms, basis::Basis};
use pervade_chainspec::ChainSpec;
use pervade_contracts::agreements::{
    AGREEMENTS_ADDRESS, Amount, Annex, IAgreements::periodOfCall, Offer, Phase, Stage, Statement,
};
use pervade_history::{HistoryStores, private::latest_state};
use pervade_storage::Storage;
use pervade_terms::Delivery;
use std::{
    collections::BTreeSet,
    fmt,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Instant,
};

/// The most bytes of inputs that are stored with a period's bills. Proofs of the other items need the blocks.
const INPUTS_BYTES_MAX: usize = 8 << 20;

/// A node's access to agreements, with all roles. Every method blocks, and fails with what the node lacks.
///
/// Clones share the caches.
#[derive(Clone)]
pub struct Agreements {
    pub(crate) stores: Arc<HistoryStores>,
    pub(crate) host: Option<Arc<dyn AgreementHost>>,
    pub(crate) cache: Arc<AgreementCache>,
}

impl fmt::Debug for Agreements {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Agreements").finish_non_exhaustive()
    }
}

/// The choices of [`Agreements::evaluate`].
#[derive(Debug, Clone, Copy, Default)]
pub struct EvaluationOptions {
    /// Whether to leave out the private batches that the store lacks, as an arbiter does after its deadline.
    pub allows_missing: bool,
    /// Whether to trust the log index, which is faster. The result must not be stated.
    pub is_preview: bool,
    /// An earlier block after which no readings count.
    pub block: Option<u64>,
    /// The time at which to give up.
    pub deadline: Option<Instant>,
}

/// The bills of one period.
#[derive(Debug, Clone)]
pub struct Evaluation {
    /// The index of the period.
    pub period: u16,
    /// The last block whose readings count.
    pub block: u64,
    /// The statement.
    pub statement: Statement,
    /// The amounts of each payee, which a confidential statement leaves out.
    pub amounts: Vec<Amount>,
    /// The argument `basis` of `state` and `rule`.
    pub basis: Bytes,
    /// Whether each source has all of its neighbors after the period, so that only late readings can change the bills.
    pub has_all_neighbors: bool,
    /// The delivery that the only item's first source has yet to show. Until then, no other reading completes the bill.
    pub awaited: Option<Delivery>,
    records: BillRecords,
}

/// What a node stores of the bills of one period.
#[derive(Debug, Clone)]
struct BillRecords {
    bills: PeriodBills,
    /// One line for each item, with its evidence as JSON if that is kept.
    inputs: Vec<u8>,
}

impl Evaluation {
    /// Drops the copy of the public readings, which only a party needs for its proofs.
    pub fn drop_inputs(&mut self) {
        self.records.inputs = Vec::new();
    }
}

/// The part of a period that determines who may have its records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PeriodOutline {
    /// The stage.
    pub stage: Stage,
    /// The root of the bills that have decided the period.
    pub bills: Option<B256>,
    /// The [`Agreement::items_key`] of its version.
    pub items: B256,
}

impl Agreements {
    /// Creates the engine of a node. Without a `host`, it has no unpublished items and stores no bills.
    pub fn new(stores: Arc<HistoryStores>, host: Option<Arc<dyn AgreementHost>>) -> Self {
        let engine = Self { stores, host, cache: Arc::default() };
        engine.stores.set_agreements(Box::new(crate::table::Coverage::of(&engine)));
        engine
    }

    /// Returns an engine on the same stores that knows only what a restarted node would, for tests.
    #[doc(hidden)]
    #[must_use]
    pub fn with_empty_caches(&self) -> Self {
        Self::new(self.stores.clone(), self.host.clone())
    }

    /// Returns the chain specification.
    pub fn spec(&self) -> &ChainSpec {
        self.stores.spec()
    }

    /// Returns the stores, with the caches that all queries share.
    pub fn history(&self) -> &HistoryStores {
        &self.stores
    }

    /// Returns the blocks and the state.
    pub fn storage(&self) -> &Storage {
        self.stores.storage()
    }

    /// Calls a view of the contract in the latest state.
    pub fn view<C: SolCall>(&self, call: &C) -> Result<C::Return> {
        contract(self, call)
    }

    /// Returns the Unix second from which late readings could arrive after one of an agreement's periods.
    ///
    /// That is the period's `end`, unless the next block came much later. Without empty blocks, the chain records no
    /// pause for such a halt.
    pub fn start_of_wait(&self, agreement: &Agreement, end: u64) -> Result<u64> {
        pauses::start_of_wait(self, agreement, end)
    }

    /// Returns the earliest Unix second at which the chain has been up for `seconds` since the Unix second `start`.
    ///
    /// A halt and the recovery after it do not count. The result is `None` if that time has come at `now`, but during
    /// a halt that is still in progress.
    pub fn end_of_wait(&self, start: u64, seconds: u64, now: u64) -> Result<Option<u64>> {
        Head::new(self)?.pauses().end_of_wait(start, seconds, now)
    }

    /// Returns whether anyone could send a call to the contract in the latest state.
    pub fn would_succeed<C: SolCall>(&self, call: &C) -> Result<bool> {
        Head::new(self)?.would_succeed(AGREEMENTS_ADDRESS, call)
    }

    /// Returns the code of an agreement's terms, under its rules.
    pub fn terms(&self, agreement: &Agreement) -> Result<Terms> {
        terms(self, agreement)
    }

    /// Returns the owners of an offer's private streams.
    pub fn owners(&self, offer: &Offer) -> Result<BTreeSet<Address>> {
        let mut state = latest_state(&self.stores);
        let mut owners = BTreeSet::new();
        for shared in &offer.streams {
            owners.extend(state.stream(shared.stream)?.map(|it| it.owner));
        }
        Ok(owners)
    }

    /// Returns the offer in force, or the first one. It reads at most one block.
    pub fn offer(&self, id: u64) -> Result<Arc<Offer>> {
        Journal::offer_at(&Head::new(self)?, id, None)
    }

    /// Returns the amendment with a hash, which the contract says was proposed in a block. It reads only that block.
    pub fn proposed_offer(&self, id: u64, hash: B256, block: u64) -> Result<Arc<Offer>> {
        let (_, journal) = Journal::open(&Head::new(self)?, id)?;
        journal.offer(self, hash, block)
    }

    /// Like [`Self::get`], without the periods. It reads only the blocks of the offers.
    pub fn get_offers(&self, id: u64) -> Result<Agreement> {
        Agreement::without_history(&Head::new(self)?, id)
    }

    /// Returns an agreement as of the latest block.
    pub fn get(&self, id: u64) -> Result<Agreement> {
        Agreement::load_by(self, id, Deadline(None))
    }

    /// Returns the periods up to the first undecided one. Only a new decision makes it read logs, until `deadline`.
    pub fn outline(&self, id: u64, deadline: Instant) -> Result<Vec<PeriodOutline>> {
        let head = Head::new(self)?;
        let roots = &self.cache.roots;
        let mut periods = Vec::new();
        let agreement = Agreement::without_history(&head, id)?;
        for period in 0..agreement.offer.period_count().min(agreement.state.decided + 1) {
            let state = head.call(AGREEMENTS_ADDRESS, &periodOfCall { id, period })?;
            if !state.statement.is_zero() && roots.lock().get(&state.statement).is_none() {
                let read = agreement.clone().with_history(&head, Deadline(Some(deadline)))?;
                for statement in read.periods.into_iter().filter_map(|it| Some(it.decided?.event.statement)) {
                    roots.lock().insert(statement.statement_hash(), statement.bills, 0);
                }
            }
            let bills = roots.lock().get(&state.statement).copied();
            let version = agreement.versions.get(usize::from(state.version)).filter(|_| !state.statement.is_zero());
            let hash = version.unwrap_or_else(|| agreement.latest_version()).hash;
            periods.push(PeriodOutline { stage: state.stage, bills, items: agreement.items_key(hash).unwrap_or(hash) });
        }
        Ok(periods)
    }

    /// Returns the annex in force, which has been checked against its offer.
    pub fn annex(&self, agreement: &Agreement) -> Result<Arc<Annex>> {
        self.annex_of(agreement, agreement.latest_version().hash)
    }

    /// Like [`Self::annex`], for the version or the pending amendment with a hash.
    pub fn annex_of(&self, agreement: &Agreement, hash: B256) -> Result<Arc<Annex>> {
        Annexes { engine: self, agreement, deadline: Deadline(None) }.get(hash)
    }

    /// Returns the Unix second at which an agreement has ended, if it has. A later correction does not change that.
    pub fn ended_at(&self, agreement: &Agreement) -> Result<Option<u64>> {
        agreement.end_block().map(|block| agreement.time_of(self, block)).transpose()
    }

    /// Returns a warning if the node may prune an agreement's blocks before it ends.
    pub fn retention_warning(&self, agreement: &Agreement) -> Option<String> {
        let offered_at = header(self.storage(), agreement.state.offeredBlock).map_or(agreement.time, |it| it.timestamp);
        retention::warning(self, &agreement.offer.timing, offered_at)
    }

    /// Returns the node's first block, if earlier ones can have public readings for an agreement's undecided periods,
    /// or for any period once it has ended.
    pub fn missing_history(&self, agreement: &Agreement) -> Result<Option<u64>> {
        if agreement.state.phase == Phase::Ended {
            return self.missing_history_of_any_period(&agreement.offer);
        }
        retention::missing_history(self, &agreement.offer, agreement.first_time())
    }

    /// Returns the node's first block, if earlier ones can have public readings for any period of an offer.
    pub fn missing_history_of_any_period(&self, offer: &Offer) -> Result<Option<u64>> {
        retention::missing_history(self, offer, retention::first_time(offer))
    }

    /// Verifies a record from a peer, and stores it.
    pub fn import(&self, agreement: &Agreement, record: SharedRecord, bytes: &[u8]) -> Result<()> {
        match record {
            SharedRecord::Items(hash) => {
                let offer = agreement.offer_with(hash).ok_or_else(|| agreement.unknown_offer(hash))?;
                Annex::decode(bytes).and_then(|annex| annex.check(offer)).map_err(invalid)?;
                self.put(agreement, agreement.items_key(hash).unwrap_or(hash), AgreementRecord::Items, bytes)
            }
            SharedRecord::Bills(root) => {
                let decided = agreement.state.decided;
                let period = (0..decided).find(|period| agreement.bills_root(*period).is_ok_and(|it| it == root));
                let version = agreement.version_of(period.unwrap_or(decided));
                let annex = Annexes { engine: self, agreement, deadline: Deadline(None) }.known(version.hash)?;
                let bills = parse_bills(bytes, &version.offer, &annex, root);
                let mut bills = bills.ok_or_else(|| invalid("the bills do not have the stated root"))?;
                // The root does not bind these texts.
                bills.items.iter_mut().for_each(|item| item.failure = None);
                self.put(agreement, agreement.hash, AgreementRecord::Bills(root), &bills.to_bytes())
            }
            SharedRecord::Evidence { .. } => Err(internal("the readings of a bill are not stored")),
        }
    }

    /// Bills the first undecided period, up to its closing block or else the block at which the agreement was read.
    ///
    /// Before its end, a period counts as the last one.
    pub fn evaluate(&self, agreement: &Agreement, options: EvaluationOptions) -> Result<Evaluation> {
        let annex = self.annex(agreement)?;
        let terms = terms(self, agreement)?;
        let period = agreement.state.decided;
        let deadline = Deadline(options.deadline);
        let lookup = if options.is_preview { Lookup::Indexed } else { Lookup::Verified };
        let keeps_evidence = options.allows_missing;
        let evaluator =
            Evaluator { deadline, lookup, keeps_evidence, ..Evaluator::of(self, agreement, period, &annex, &terms)? };
        let block = agreement.readings_block(period)?.min(options.block.unwrap_or(u64::MAX));
        let mut times = agreement.period(period);
        times.is_last |= agreement.time < times.end;
        let history = History { agreement, evaluator };
        let mut basis = Basis { block, is_last: times.is_last, omitted: vec![] };
        loop {
            match evaluation(&history, period, times, &basis) {
                Err(AgreementError::NoBatches { stream, batches, .. }) if options.allows_missing => {
                    basis.omit(stream, &batches);
                }
                result => return result,
            }
        }
    }

    /// Returns [`Evaluation::awaited`] without billing the period, which need not have started. It trusts the log index.
    pub fn awaited_delivery(&self, agreement: &Agreement, deadline: Option<Instant>) -> Result<Option<Delivery>> {
        let annex = self.annex(agreement)?;
        let terms = terms(self, agreement)?;
        let [item] = &annex.items[..] else { return Ok(None) };
        let Some(delivery) = Delivery::of(&terms, &item.parameters) else { return Ok(None) };

        let period = agreement.state.decided;
        let evaluator = Evaluator::of(self, agreement, period, &annex, &terms)?;
        let evaluator = Evaluator { deadline: Deadline(deadline), allows_missing: false, ..evaluator };
        let carry = History { agreement, evaluator }.carries(period)?.pop().unwrap_or_default();
        let times = Period { is_last: true, ..agreement.period(period) };
        let may_have_arrived = evaluator.may_show(delivery, 0, times, &carry)?;
        Ok((!may_have_arrived).then_some(delivery))
    }

    /// Passes the tag and the value of each reading in a stored private batch to `visit`, including replays.
    ///
    /// After the deadline, it decodes no further message, and passes `None` for each of them.
    pub fn visit_values(
        &self,
        stream: B256,
        batch: u64,
        deadline: Instant,
        visit: &mut dyn FnMut(B256, Option<i128>),
    ) -> Result<()> {
        private::visit_values(self, stream, batch, Deadline(Some(deadline)), visit)
    }

    /// Returns whether this node has no reading of a meter since its item has ended in the first undecided period. That
    /// end must be less than the ruling time before the Unix second `now`.
    pub fn lacks_final_reading(&self, agreement: &Agreement, now: u64) -> Result<bool> {
        crate::edges::lacks_final_reading(self, agreement, now)
    }

    /// Stores the bills of an evaluation durably. An agent does so before it states.
    pub fn store(&self, agreement: &Agreement, evaluation: &Evaluation) -> Result<()> {
        self.put_bills(agreement, evaluation.statement.bills, &evaluation.records)
    }

    /// Computes the bills that have decided a period again, and stores them durably. A party does so if it has not
    /// stated them itself, because its invoices and proofs must outlast the blocks.
    pub fn keep_bills(&self, agreement: &Agreement, period: u16, deadline: Option<Instant>) -> Result<()> {
        let root = agreement.bills_root(period)?;
        let annex = self.annex_of(agreement, agreement.version_of(period).hash)?;
        let terms = terms(self, agreement)?;
        let evaluator = Evaluator::of(self, agreement, period, &annex, &terms)?;
        let evaluator = Evaluator { deadline: Deadline(deadline), ..evaluator };
        let history = History { agreement, evaluator };
        let carries = history.carries(period)?;
        let found = history.reproduce(period, |evaluator, times| {
            let (records, ..) = bill_items(evaluator, times, &carries)?;
            Ok((records.bills.root() == root).then_some(records))
        })?;
        self.put_bills(agreement, root, &found.ok_or(AgreementError::NoBills { period, root })?)
    }

    /// Stores an agreement's logs durably, so that the node can read it without its blocks.
    ///
    /// If notes of payments are in blocks that the node lacks, it returns the first block to download.
    pub fn keep_logs(&self, agreement: &Agreement) -> Result<Option<u64>> {
        let stored = agreement.kept(self)?;
        // A backfill may add blocks that the update has not read.
        let first_stored = self.storage().first_block();
        let mut logs = stored.clone();
        logs.update(self, agreement)?;
        let missing = logs.check_notes(&agreement.state, first_stored);
        if logs != *stored {
            self.put(agreement, agreement.hash, AgreementRecord::Logs, &logs.encode()?)?;
        }
        Ok(missing)
    }

    fn put_bills(&self, agreement: &Agreement, root: B256, records: &BillRecords) -> Result<()> {
        if !records.inputs.trim_ascii().is_empty() {
            self.put(agreement, agreement.hash, AgreementRecord::Inputs(root), &records.inputs)?;
        }
        self.put(agreement, agreement.hash, AgreementRecord::Bills(root), &records.bills.to_bytes())
    }

    pub(crate) fn put(&self, agreement: &Agreement, offer: B256, record: AgreementRecord, bytes: &[u8]) -> Result<()> {
        let host = self.host.as_ref().ok_or_else(|| internal("this node stores no agreements"))?;
        host.put(offer, record, bytes).map_err(internal)?;
        // A row needs only what the node's blocks do not show.
        let changes_row = match record {
            AgreementRecord::Items => true,
            AgreementRecord::Bills(_) => agreement.offer.isConfidential,
            AgreementRecord::Inputs(_) => false,
            AgreementRecord::Logs => agreement.state.offeredBlock < self.storage().first_block(),
        };
        if changes_row {
            self.cache.table.invalidate(agreement.id);
        }
        Ok(())
    }
}

fn evaluation(history: &History<'_>, period: u16, times: Period, basis: &Basis) -> Result<Evaluation> {
    let evaluator = history.evaluator.on(basis);
    let (records, has_all_neighbors, awaited) = bill_items(&evaluator, times, &history.carries(period)?)?;
    Ok(Evaluation {
        period,
        block: basis.block,
        statement: records.bills.statement(evaluator.offer).map_err(invalid)?,
        amounts: records.bills.amounts(evaluator.offer.payees.len()).map_err(invalid)?,
        basis: basis.to_bytes(),
        has_all_neighbors,
        awaited,
        records,
    })
}

/// Bills all items of a period. The other values are [`Evaluation::has_all_neighbors`] and [`Evaluation::awaited`].
fn bill_items(
    evaluator: &Evaluator<'_>,
    times: Period,
    carries: &[Carry],
) -> Result<(BillRecords, bool, Option<Delivery>)> {
    let delivery = match &evaluator.annex.items[..] {
        [item] => Delivery::of(evaluator.terms, &item.parameters),
        _ => None,
    };
    let has_arrived = AtomicBool::new(false);
    let used = AtomicUsize::new(0);
    let keep = |index: usize, billed: Billed| {
        // An erasure would not reach a copy of private readings.
        let is_kept = evaluator.offer.is_public() && used.load(Ordering::Relaxed) < INPUTS_BYTES_MAX;
        let input = is_kept.then(|| serde_json::to_vec(&billed.evidence).ok()).flatten();
        let input = input.filter(|it| used.fetch_add(it.len(), Ordering::Relaxed) + it.len() <= INPUTS_BYTES_MAX);
        let mut readings = billed.evidence.input.series.first().into_iter().flatten();
        if delivery.is_some_and(|delivery| readings.any(|reading| delivery.may_be(reading.value))) {
            has_arrived.store(true, Ordering::Relaxed);
        }
        let bill = billed.evidence.item_bill(evaluator.annex.items[index].payee.into());
        (bill, (input.unwrap_or_default(), billed.has_all_neighbors))
    };
    let (items, (inputs, neighbors)): (Vec<_>, (Vec<Vec<u8>>, Vec<bool>)) =
        evaluator.items(times, carries, keep)?.into_iter().unzip();
    let bills = PeriodBills { end: times.end, items };
    let awaited = delivery.filter(|_| !has_arrived.load(Ordering::Relaxed));
    Ok((BillRecords { bills, inputs: inputs.join(&b'\n') }, !neighbors.contains(&false), awaited))
}
