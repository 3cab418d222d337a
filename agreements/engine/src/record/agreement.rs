//! [`Agreement`]: the offers and the periods of an agreement as of one block.
use super::{
    Annexes, DatedLog, Head, Journal, Pending, PeriodRecord, Version, annexes, contract, pending::is_outdated,
};
use crate::{
    AgreementRecord, Agreements,
    decided::bills,
    error::{AgreementError, Deadline, Result, internal, invalid},
    kept_logs::KeptLogs,
    logs::{Lookup, PlacedLog, decode, events_in, filter_for, header},
    retention::first_time_of_neighbors,
};
use alloy_primitives::{Address, B256};
use alloy_sol_types::SolEvent;
use pervade_billing::{
    Period,
    sources::{device_of, lead_seconds_max, sources_of},
};
use pervade_chainspec::Rules;
use pervade_contracts::agreements::{
    AGREEMENTS_ADDRESS, AgreementState, Amount, Annex,
    IAgreements::{
        self, Amended, AmendmentProposed, Decided, EstimateAccepted, PaymentRecorded, Ruled, Settled, SharesProposed,
        StageStarted, Stated,
    },
    Offer, PendingAmendment, PeriodState, Phase, Source, Stage,
};
use pervade_history::HistoryError;
use pervade_rpc_types::{AgreementStatus, PeriodStage};
use pervade_terms::offer::Description;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::SystemTime,
};

/// What `periodOf` returns for a period of which the contract stores nothing.
const UNTOUCHED_PERIOD: PeriodState = PeriodState {
    stage: Stage::Open,
    hasDeadline: false,
    hasPassed: false,
    closedBlock: 0,
    version: 0,
    statement: B256::ZERO,
};

/// An agreement as of one block.
#[derive(Debug, Clone)]
pub struct Agreement {
    /// The ID.
    pub id: u64,
    /// The hash of the first offer.
    pub hash: B256,
    /// The offer in force, which describes all undecided periods. Before the start, it is the first offer.
    pub offer: Arc<Offer>,
    /// The first offer, and each amendment that has come into force.
    pub versions: Vec<Version>,
    /// The supplier's and the customer's proposed amendments, unless the node lacks their blocks.
    pub pending: Vec<Pending>,
    /// What the contract stores.
    pub state: AgreementState,
    /// The rules of the first offer's block, by which all periods are billed.
    pub rules: &'static Rules,
    /// The block after which all of this holds.
    pub block: u64,
    /// The time of that block in Unix seconds.
    pub time: u64,
    /// All periods of the offer in force, including those that are not funded. A canceled agreement has none.
    pub periods: Vec<PeriodRecord>,
    pub(crate) journal: Journal,
}

impl Agreement {
    pub(crate) fn load(engine: &Agreements, id: u64) -> Result<Self> {
        Self::load_by(engine, id, Deadline::of_call(engine))
    }

    pub(crate) fn load_by(engine: &Agreements, id: u64, deadline: Deadline) -> Result<Self> {
        let head = Head::new(engine)?;
        Self::without_history(&head, id)?.with_history(&head, deadline)
    }

    /// Reads only the offers and the state. The periods and [`Version::amended`] stay empty.
    pub(crate) fn without_history(head: &Head<'_>, id: u64) -> Result<Self> {
        let engine = head.engine;
        let (state, journal) = Journal::open(head, id)?;
        let hash = state.offerHash;
        let mut offer = journal.offer(engine, hash, state.offeredBlock)?;
        let first =
            Version { number: 0, hash, offer: offer.clone(), proposed_block: state.offeredBlock, amended: None };
        let mut versions = vec![first];
        for number in 1..=state.version {
            let found = head.call(AGREEMENTS_ADDRESS, &IAgreements::versionOfCall { id, version: number })?;
            let proposed_block = found.proposedBlock;
            offer = journal.offer(engine, found.offerHash, proposed_block)?;
            versions.push(Version {
                number,
                hash: found.offerHash,
                offer: offer.clone(),
                proposed_block,
                amended: None,
            });
        }

        let mut proposals = Vec::new();
        if !journal.has_none_of(head, &[AmendmentProposed::SIGNATURE_HASH]) {
            let found = head.call(AGREEMENTS_ADDRESS, &IAgreements::pendingOfCall { id })?;
            proposals.extend([found.bySupplier, found.byCustomer]);
        }
        let mut pending = Vec::new();
        for found in proposals.into_iter().filter(|it| !it.offerHash.is_zero()) {
            let PendingAmendment { offerHash: hash, proposedBlock: proposed_block, .. } = found;
            let proposed = match journal.offer(engine, hash, proposed_block) {
                // A proposal can outlast its block, and must not make the agreement unreadable.
                Err(AgreementError::NoHistory { .. }) => continue,
                proposed => proposed?,
            };
            pending.push(Pending {
                hash,
                proposed_block,
                referee_can_sign: found.refereeCanSign,
                is_published: found.publishedBytes == proposed.annexBytes,
                is_outdated: is_outdated(head, &proposed, &offer, &state)?,
                offer: proposed,
            });
        }

        let rules = head.rules_at(state.offeredBlock)?;
        let block = head.header.number;
        let time = head.header.timestamp;
        Ok(Self { id, hash, offer, versions, pending, state, rules, block, time, periods: Vec::new(), journal })
    }

    pub(crate) fn with_history(mut self, head: &Head<'_>, deadline: Deadline) -> Result<Self> {
        // The contract stores nothing of a period until it starts a stage or is decided.
        let is_untouched = self.state.decided == 0 && self.journal.has_none_of(head, &[StageStarted::SIGNATURE_HASH]);
        for period in 0..self.offer.period_count() {
            let state = match is_untouched {
                true => UNTOUCHED_PERIOD,
                false => head.call(AGREEMENTS_ADDRESS, &IAgreements::periodOfCall { id: self.id, period })?,
            };
            self.periods.push(PeriodRecord::new(state));
        }

        let signatures = [
            StageStarted::SIGNATURE_HASH,
            Stated::SIGNATURE_HASH,
            Decided::SIGNATURE_HASH,
            Settled::SIGNATURE_HASH,
            Amended::SIGNATURE_HASH,
        ];
        // The log index is tried first. The verified lookup is needed only if its result does not match the state.
        for lookup in [Lookup::Indexed, Lookup::Verified] {
            let mut read = self.clone();
            let filter = filter_for(self.id, &signatures);
            let blocks = self.state.offeredBlock..=self.block;
            self.journal.visit(head.engine, lookup, filter, blocks, deadline, &mut |block, logs| {
                read.apply(block, logs);
                // The state counts all that can follow the last settlement, so a complete record needs no blocks.
                !(read.state.phase == Phase::Ended && read.matches_state())
            })?;
            if read.matches_state() {
                return Ok(read);
            }
        }
        Err(self.journal.incomplete(head.engine, "do not match its state"))
    }

    fn apply(&mut self, block: u64, logs: &[PlacedLog]) {
        let started = events_in::<StageStarted>(block, logs);
        let stated = events_in::<Stated>(block, logs);
        let decided = events_in::<Decided>(block, logs);
        let settled = events_in::<Settled>(block, logs);
        let ruled = events_in::<Ruled>(block, logs);
        for (period, index) in self.periods.iter_mut().zip(0_u16..) {
            let ruling = ruled.iter().rfind(|it| it.event.period == index);
            period.ruling_basis = ruling.map(|it| it.event.basis.clone()).or(period.ruling_basis.take());
            let latest = started.iter().rfind(|it| it.event.period == index);
            period.deadline = latest.map(|it| it.event.earliestEnd).or(period.deadline);
            period.stated.extend(stated.iter().filter(|it| it.event.period == index).map(|it| it.event.clone()));
            period.decided = decided.iter().find(|it| it.event.period == index).cloned().or(period.decided.take());
            period.settled = settled.iter().find(|it| it.event.period == index).cloned().or(period.settled.take());
        }
        for amended in events_in::<Amended>(block, logs) {
            if let Some(version) = self.versions.get_mut(usize::from(amended.event.version)) {
                version.amended = Some(amended);
            }
        }
    }

    /// Returns whether every log on which a bill depends has been found.
    fn matches_state(&self) -> bool {
        self.versions.iter().skip(1).all(|version| version.amended.is_some())
            && self.periods.iter().all(PeriodRecord::matches_state)
    }

    /// Returns the node's record of the logs.
    pub(crate) fn kept(&self, engine: &Agreements) -> Result<&KeptLogs> {
        self.journal.kept(engine)
    }

    /// Returns the agreement's logs in chain order, within the limits of [`KeptLogs`].
    pub(crate) fn logs(&self, engine: &Agreements) -> Result<Vec<DatedLog>> {
        let mut logs = self.kept(engine)?.clone();
        logs.update_without_proofs(engine, self, Deadline::of_call(engine))?;
        Ok(logs.dated())
    }

    /// Returns the latest events of a type that a party can emit without limit, oldest first. With a period, the result
    /// can still have events of other periods.
    pub(crate) fn recent<E: SolEvent>(&self, engine: &Agreements, period: Option<u16>) -> Result<Vec<E>> {
        Ok(self.journal.recent(engine, &[E::SIGNATURE_HASH], period)?.iter().filter_map(decode).collect())
    }

    /// Returns the time in Unix seconds of a block with one of the agreement's logs.
    pub(crate) fn time_of(&self, engine: &Agreements, block: u64) -> Result<u64> {
        match header(engine.storage(), block) {
            Err(error @ AgreementError::NoHistory { .. }) => {
                self.kept(engine)?.blocks.get(&block).map(|it| it.time).ok_or(error)
            }
            found => Ok(found?.timestamp),
        }
    }

    /// Returns the version in force, or the first offer.
    pub fn latest_version(&self) -> &Version {
        &self.versions[self.versions.len() - 1]
    }

    /// Returns the version under which a period was decided, or else the latest one. It needs the history.
    pub fn version_of(&self, period: u16) -> &Version {
        let record = self.periods.get(usize::from(period)).filter(|_| period < self.state.decided);
        let decided = record.and_then(|record| self.versions.get(usize::from(record.state.version)));
        decided.unwrap_or_else(|| self.latest_version())
    }

    /// Returns the offer of [`Self::version_of`].
    pub fn offer_of(&self, period: u16) -> &Arc<Offer> {
        &self.version_of(period).offer
    }

    /// Returns the version or the pending amendment with a hash.
    pub fn offer_with(&self, hash: B256) -> Option<&Arc<Offer>> {
        let version = self.versions.iter().find(|it| it.hash == hash).map(|it| &it.offer);
        version.or_else(|| self.pending.iter().find(|it| it.hash == hash).map(|it| &it.offer))
    }

    pub(crate) fn unknown_offer(&self, hash: B256) -> AgreementError {
        invalid(format!("offerHash: {hash} is neither a version nor a pending amendment of agreement {}", self.id))
    }

    /// Returns the hash under which nodes store the unpublished items of a version or a pending amendment. It is that of
    /// the offer that has last changed the annex.
    pub fn items_key(&self, hash: B256) -> Option<B256> {
        annexes::items_key(self, hash)
    }

    /// Returns a period as the terms see it once it has ended. No amendment can move a decided period.
    pub fn period(&self, index: u16) -> Period {
        Period::of(&self.offer, index, index >= self.state.periods.saturating_sub(1))
    }

    pub(crate) fn record(&self, period: u16) -> Result<&PeriodRecord> {
        self.periods.get(usize::from(period)).ok_or_else(|| match self.periods.len() {
            0 => invalid("period: the agreement was canceled, and has no periods"),
            count => invalid(format!("period: the agreement has only {count} periods")),
        })
    }

    /// Returns the version that has canceled the agreement, if any. Later ones only correct its fee.
    pub(crate) fn cancellation(&self) -> Option<&Version> {
        self.versions.iter().find(|it| it.offer.period_count() == 0)
    }

    /// Returns whether the phase allows an amendment, as `_checkApplies` in `Amendments.sol` does.
    pub(crate) fn takes(&self, amendment: &Offer) -> bool {
        self.state.phase == Phase::Active || amendment.amendment.isCorrection || self.state.maxPeriods == 0
    }

    /// Returns the block of the last settlement or of the cancellation, once the agreement has ended.
    pub fn end_block(&self) -> Option<u64> {
        let settled = self.periods.iter().filter_map(|period| Some(period.settled.as_ref()?.block)).max();
        let canceled = self.cancellation().and_then(|it| it.amended.as_ref()).map(|it| it.block);
        settled.or(canceled).filter(|_| self.state.phase == Phase::Ended)
    }

    /// Returns the last block whose readings count for a period that is not decided.
    pub(crate) fn readings_block(&self, period: u16) -> Result<u64> {
        Ok(Some(self.record(period)?.state.closedBlock).filter(|block| *block > 0).unwrap_or(self.block))
    }

    /// Returns the Unix second from which blocks can have readings for the undecided periods.
    pub fn first_time(&self) -> u64 {
        self.unbilled_from().saturating_sub(u64::from(self.offer.timing.marginSeconds) + lead_seconds_max(self.rules))
    }

    /// Like [`Self::first_time`], but also for a public meter that has been silent before an item that is not billed yet.
    ///
    /// A node keeps these blocks if it has them, and downloads them only if a bill needs them.
    pub fn first_kept_time(&self) -> u64 {
        let unbilled_from = self.unbilled_from();
        let adds_items = |pair: &&[Version]| pair[1].offer.itemCount > pair[0].offer.itemCount;
        let added = self.versions.windows(2).filter(adds_items).map(|pair| pair[1].offer.amendment.time);
        let starts = added.chain([self.offer.boundary(0)]).filter(|start| *start >= unbilled_from);
        starts.map(|start| first_time_of_neighbors(&self.offer, self.rules, start)).fold(self.first_time(), u64::min)
    }

    fn unbilled_from(&self) -> u64 {
        let latest = self.periods.iter().rev().find_map(|period| period.decided.as_ref());
        latest.map_or(self.offer.boundary(0), |it| it.event.statement.billedUntil)
    }

    /// Returns bills, inputs or logs from the node's store.
    pub(crate) fn stored(&self, engine: &Agreements, record: AgreementRecord) -> Result<Option<Vec<u8>>> {
        engine.host.as_ref().map_or(Ok(None), |host| host.get(self.hash, record).map_err(internal))
    }

    /// Returns the annex in force, which has been checked against its offer.
    pub(crate) fn annex(&self, engine: &Agreements, has_private_role: bool) -> Result<Arc<Annex>> {
        self.annex_by(engine, has_private_role, Deadline::of_call(engine))
    }

    pub(crate) fn annex_by(
        &self,
        engine: &Agreements,
        has_private_role: bool,
        deadline: Deadline,
    ) -> Result<Arc<Annex>> {
        self.annexes(engine, has_private_role, deadline)?.get(self.latest_version().hash)
    }

    /// Returns the annex of a version or a pending amendment.
    pub(crate) fn annex_of(&self, engine: &Agreements, hash: B256, has_private_role: bool) -> Result<Arc<Annex>> {
        self.annexes(engine, has_private_role, Deadline::of_call(engine))?.get(hash)
    }

    /// Returns the annex of [`Self::version_of`].
    pub(crate) fn annex_for(&self, engine: &Agreements, period: u16, has_private_role: bool) -> Result<Arc<Annex>> {
        self.annex_of(engine, self.version_of(period).hash, has_private_role)
    }

    fn annexes<'a>(
        &'a self,
        engine: &'a Agreements,
        has_private_role: bool,
        deadline: Deadline,
    ) -> Result<Annexes<'a>> {
        if !self.offer.is_public() && !has_private_role {
            return Err(HistoryError::PrivateRoleRequired.into());
        }
        Ok(Annexes { engine, agreement: self, deadline })
    }

    /// Returns the sources of an existing item, and their replacements.
    pub(crate) fn sources<'a>(&self, annex: &'a Annex, item: usize) -> impl Iterator<Item = &'a Source> + use<'a> {
        sources_of(&annex.items[item])
    }

    /// Returns whether an existing item reads a device at any time.
    pub(crate) fn reads(&self, annex: &Annex, item: usize, device: B256) -> bool {
        self.sources(annex, item).any(|source| device_of(source) == device)
    }

    pub(crate) fn bills_root(&self, period: u16) -> Result<B256> {
        let root = self.record(period)?.decided.as_ref().map(|decided| decided.event.statement.bills);
        root.ok_or_else(|| invalid(format!("period {} is not decided yet", period + 1)))
    }

    /// Returns each payee's amounts in a decided period. Once it is settled, `due` is the final amount.
    pub(crate) fn amounts(
        &self,
        engine: &Agreements,
        period: u16,
        has_private_role: bool,
    ) -> Result<Option<Vec<Amount>>> {
        let record = self.record(period)?;
        let Some(decided) = &record.decided else { return Ok(None) };
        let payees = self.offer_of(period).payees.len();
        let mut amounts = match self.offer.isConfidential {
            true => bills(engine, self, period, has_private_role)?.amounts(payees).map_err(invalid)?,
            false => decided.event.statement.amounts.clone(),
        };
        if let Some(settled) = &record.settled {
            for (payee, amount) in amounts.iter_mut().enumerate() {
                let due = amount.settled(settled.event.decider, settled.event.shares.get(payee).copied());
                *amount = Amount { due, held: 0, byDefault: 0, byEstimate: 0 };
            }
        }
        Ok(Some(amounts))
    }

    /// Returns what each payee gets for a period before any correction, or `None` if it is not settled.
    pub(crate) fn final_amounts(
        &self,
        engine: &Agreements,
        period: u16,
        has_private_role: bool,
    ) -> Result<Option<Vec<i128>>> {
        if self.record(period)?.settled.is_none() {
            return Ok(None);
        }
        Ok(self.amounts(engine, period, has_private_role)?.map(|all| all.iter().map(|amount| amount.due).collect()))
    }

    /// Returns what a version pays each payee once, or an empty list.
    pub(crate) fn lump_sums(&self, engine: &Agreements, version: u16, has_private_role: bool) -> Result<Vec<i128>> {
        let unknown = || invalid(format!("version: the agreement has only {} amendments", self.state.version));
        self.lump_sums_of(engine, self.versions.get(usize::from(version)).ok_or_else(unknown)?.hash, has_private_role)
    }

    /// Like [`Self::lump_sums`], for the version or the pending amendment with a hash.
    pub(crate) fn lump_sums_of(&self, engine: &Agreements, hash: B256, has_private_role: bool) -> Result<Vec<i128>> {
        let offer = self.offer_with(hash).ok_or_else(|| self.unknown_offer(hash))?;
        // An annex that an amendment keeps has the lump sums of an earlier one, which must not be due again.
        if !offer.isConfidential || !offer.is_amendment() || self.items_key(hash) != Some(hash) {
            return Ok(offer.amendment.lumpSums.clone());
        }
        let annex = self.annex_of(engine, hash, has_private_role)?;
        Ok(Description::parse(annex.details.as_bytes()).lump_sums_of(offer))
    }

    /// Returns about the time of the next block in Unix seconds. The latest block of an idle chain is much older.
    pub(crate) fn now(&self) -> u64 {
        SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs().max(self.time)
    }

    pub(crate) fn status(&self) -> AgreementStatus {
        match self.state.phase {
            Phase::Offered if self.now() <= self.offer.timing.expiry => AgreementStatus::Offered,
            Phase::Active => AgreementStatus::Active,
            Phase::Ended => AgreementStatus::Ended,
            _ => AgreementStatus::Declined,
        }
    }

    /// Returns whether the last funded period is still to end.
    pub(crate) fn is_running(&self) -> bool {
        self.state.phase == Phase::Active && self.now() < self.offer.boundary(self.state.periods)
    }

    pub(crate) fn stage(&self, index: u16) -> PeriodStage {
        let times = self.period(index);
        let now = self.now();
        let possible = if self.is_running() { self.state.maxPeriods } else { self.state.periods };
        match self.periods.get(usize::from(index)).map(|record| record.state.stage) {
            Some(Stage::Closed) => PeriodStage::Closed,
            Some(Stage::Disputed) => PeriodStage::Disputed,
            Some(Stage::Held) => PeriodStage::Held,
            Some(Stage::Settled) => PeriodStage::Settled,
            _ if self.status() == AgreementStatus::Offered => PeriodStage::Upcoming,
            _ if self.state.phase != Phase::Active || index >= possible => PeriodStage::Canceled,
            _ if now < times.start => PeriodStage::Upcoming,
            _ if now < times.end => PeriodStage::Running,
            _ => PeriodStage::Open,
        }
    }

    /// Returns the accounts whose acceptance or consent the first offer still needs.
    pub(crate) fn awaited(&self, engine: &Agreements) -> Result<Vec<Address>> {
        self.awaited_by(engine, &self.offer)
    }

    /// Returns the accounts whose acceptance or consent the first offer or a pending amendment still needs.
    pub fn awaited_by(&self, engine: &Agreements, offer: &Offer) -> Result<Vec<Address>> {
        contract(engine, &IAgreements::awaitedCall { offer: offer.clone() })
    }

    /// Like [`Self::awaited_by`], but returns `None` if a later block has replaced or cleared the offer.
    ///
    /// The view runs on the latest state, and reverts for such an offer. That must not fail a query of the agreement.
    pub fn still_awaited_by(&self, engine: &Agreements, offer: &Offer) -> Result<Option<Vec<Address>>> {
        let awaited = self.awaited_by(engine, offer);
        if matches!(awaited, Err(AgreementError::Invalid(_))) && Head::new(engine)?.header.number != self.block {
            return Ok(None);
        }
        awaited.map(Some)
    }

    /// Returns the shares that each party proposes for a held amount.
    pub(crate) fn proposed_shares(&self, engine: &Agreements, period: u16) -> Result<BTreeMap<Address, Vec<u16>>> {
        let latest = self.proposals_for(engine, period)?.into_iter();
        Ok(latest.filter_map(|(party, shares)| Some((party, shares.filter(|it| !it.is_empty())?))).collect())
    }

    /// Returns the parties that would settle a held amount at the estimates.
    pub(crate) fn estimate_accepted_by(&self, engine: &Agreements, period: u16) -> Result<BTreeSet<Address>> {
        let latest = self.proposals_for(engine, period)?.into_iter();
        Ok(latest.filter(|(_, shares)| shares.is_none()).map(|(party, _)| party).collect())
    }

    /// Returns each party's latest shares for a held amount, or `None` if it has accepted the estimates since.
    fn proposals_for(&self, engine: &Agreements, period: u16) -> Result<BTreeMap<Address, Option<Vec<u16>>>> {
        let mut latest = BTreeMap::new();
        if self.stage(period) != PeriodStage::Held {
            return Ok(latest);
        }
        let signatures = [SharesProposed::SIGNATURE_HASH, EstimateAccepted::SIGNATURE_HASH];
        for log in self.journal.recent(engine, &signatures, Some(period))? {
            let shares = decode::<SharesProposed>(&log).filter(|it| it.period == period);
            latest.extend(shares.map(|it| (it.party, Some(it.shares))));
            let accepted = decode::<EstimateAccepted>(&log).filter(|it| it.period == period);
            latest.extend(accepted.map(|it| (it.party, None)));
        }
        Ok(latest)
    }

    /// Returns the payees for which the creditor has recorded no payment of a settled period. An escrow needs none for
    /// what it has paid. `dues` has each payee's amount, or is empty if they are not known.
    pub(crate) fn unpaid(&self, engine: &Agreements, period: u16, dues: &[i128]) -> Result<BTreeSet<u16>> {
        let Some(settled) = self.record(period)?.settled.as_ref() else {
            return Ok(BTreeSet::new());
        };
        let mut unpaid = owed(self.offer_of(period), &settled.event.amounts);
        for paid in self.creditors_notes(engine, Some(period), dues)? {
            unpaid.retain(|payee| (period, 0, *payee) != (paid.period, paid.version, paid.payee));
        }
        Ok(unpaid)
    }

    /// Like [`Self::unpaid`], for the lump sums of a version. It does not know whether a confidential amendment that
    /// changes the annex has any.
    pub(crate) fn unpaid_lump_sums(&self, engine: &Agreements, version: u16, sums: &[i128]) -> Result<BTreeSet<u16>> {
        let has_lump_sums = |it: &&Version| match it.offer.isConfidential {
            true => it.number > 0 && self.items_key(it.hash) == Some(it.hash),
            false => !it.offer.amendment.lumpSums.is_empty(),
        };
        let Some(found) = self.versions.get(usize::from(version)).filter(has_lump_sums) else {
            return Ok(BTreeSet::new());
        };
        let mut unpaid = owed(&found.offer, &found.offer.amendment.lumpSums);
        for paid in self.creditors_notes(engine, None, sums)? {
            unpaid.retain(|payee| (version, *payee) != (paid.version, paid.payee));
        }
        Ok(unpaid)
    }

    /// Returns the recent notes of payments, except for those that a debtor of `dues` has made on its own debt.
    fn creditors_notes(&self, engine: &Agreements, period: Option<u16>, dues: &[i128]) -> Result<Vec<PaymentRecorded>> {
        if self.state.notes == 0 {
            return Ok(Vec::new());
        }
        let mut notes = self.recent::<PaymentRecorded>(engine, period)?;
        notes.retain(|note| note.isRefund == dues.get(usize::from(note.payee)).is_some_and(|due| *due < 0));
        Ok(notes)
    }
}

/// Returns the payees whose amount is not known to be zero.
fn owed(offer: &Offer, amounts: &[i128]) -> BTreeSet<u16> {
    (0..offer.payees.len() as u16).filter(|payee| amounts.get(usize::from(*payee)) != Some(&0)).collect()
}
