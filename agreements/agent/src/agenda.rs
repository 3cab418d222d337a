//! Follows the chain's logs and the clock, and queues the agreements that need a turn. It never runs terms.
use crate::{
    Result,
    bookmark::Bookmark,
    case::{Memory, Plan, Planned, Task},
    context::Context,
    problems::with_remedy,
    review_fetch::ReviewFetch,
    turns::{Cause, Pair, Turn, Turns, Work},
};
use alloy_primitives::{Address, B256, BloomInput, FixedBytes, Log, U256};
use alloy_sol_types::SolEvent;
use pervade_agreements::AgreementError;
use pervade_chainspec::{
    ValidatorConfig, consensus_address,
    params::{GOVERNANCE_ADDRESS, SEMANTICS_ADDRESS, THINGS_ADDRESS},
};
use pervade_contracts::{
    IGovernance::MemberAccountSet,
    IPrivateStreams::Committed,
    agreements::{
        AGREEMENTS_ADDRESS,
        IAgreements::{
            AgentSet, AmendmentProposed, Decided, PaymentRecorded, PolicySet, Ruled, Settled, StageStarted, Stated,
            agreementCountCall, agreementOfCall, pendingOfCall, versionOfCall,
        },
        Phase,
    },
};
use pervade_host::clock::unix_seconds;
use pervade_sender::Subject;
use pervade_terms::Delivery;
use std::{
    collections::{BTreeMap, BTreeSet},
    mem::take,
    ops::Range,
    sync::Arc,
    time::{Duration, Instant},
};

/// The most blocks that one step reads, and the most agreements that it admits from the logs and from the state.
const STEP_ITEMS_MAX: usize = 256;

/// The first blocks of a chain, in which the founders' voters name their agents.
const FOUNDING_BLOCKS: u64 = 16;

/// The time in each second for searching private batches. Their owners decide how long they take to decode.
const SEARCH_TIME_MAX: Duration = Duration::from_millis(200);
/// The further time in which it still lists their devices, so that only the agreements on those get a turn.
const LISTING_TIME_MAX: Duration = Duration::from_millis(500);

/// The quick turns for new readings that cost no rest, per period. An arrival or a period's end takes a few, and thousands
/// of those can come at once.
const FREE_TURNS_MAX: u8 = 8;

/// A private batch that may show a delivery.
struct NewBatch {
    stream: B256,
    batch: u64,
    block: u64,
}

/// An agreement in which the node has a part.
struct Entry {
    pair: Pair,
    plan: Plan,
    /// The memory, unless a task has it.
    memory: Option<Box<Memory>>,
    /// Whether a step or a deadline calls for a turn.
    is_due: bool,
    has_new_readings: bool,
    /// The block of each account's latest ruling or statement. It outdates a call that was planned earlier.
    spoken: BTreeMap<Subject, u64>,
    /// The latest block in which a period has changed its stage. It outdates all calls that were planned earlier.
    moved_block: u64,
    /// The number of [`FREE_TURNS_MAX`] that it has had since the last decision.
    free_turns: u8,
    review: ReviewFetch,
}

/// Everything besides an offer that determines whether the node has a part in it.
#[derive(Default, PartialEq)]
struct Standing {
    member: Option<u32>,
    validators: Vec<ValidatorConfig>,
    is_validator: bool,
    /// The account of the node's validator, if none of the node's keys can rule for it.
    unrepresented: Option<Address>,
}

impl Standing {
    fn read(context: &Context, member: Option<u32>, validators: Vec<ValidatorConfig>) -> Result<Self> {
        let is_validator = !context.speakers(validators.iter().map(|it| it.account))?.is_empty();
        let mut unrepresented = None;
        for validator in validators.iter().filter(|_| context.consensus_key.is_some() && !is_validator) {
            let signer = signer_of(validator);
            if signer.is_some_and(|signer| context.keys.contains(&signer)) || context.serves(validator.account)? {
                unrepresented = Some(validator.account);
            }
        }
        Ok(Self { member, validators, is_validator, unrepresented })
    }

    /// Returns whether the node rules for a validator, although no validator signs with the node's consensus key.
    fn has_replaced(&self, key: Address) -> bool {
        self.is_validator && self.validators.iter().all(|validator| signer_of(validator) != Some(key))
    }
}

/// Returns the address of a validator's consensus key.
fn signer_of(validator: &ValidatorConfig) -> Option<Address> {
    FixedBytes::try_from(&validator.public_key[..]).ok().and_then(|key| consensus_address(&key))
}

/// The open agreements of a node.
pub(crate) struct Agenda {
    context: Arc<Context>,
    /// The last block whose logs have been read.
    block: u64,
    /// The last of those blocks that may have readings or private batches.
    readings_block: u64,
    standing: Option<Standing>,
    /// The node's agent, if it cannot send transactions.
    revoked_agent: Option<Address>,
    /// The IDs that have not been checked since the standing changed.
    unscanned: Range<u64>,
    /// The IDs without an entry that a log has named.
    mentioned: BTreeSet<u64>,
    /// The agreements that cannot be admitted yet, with the reason.
    unreadable: BTreeMap<u64, String>,
    /// Those of them whose offers the node lacks, each with its block.
    missing_offers: BTreeMap<u64, u64>,
    /// The highest ID that the state or a log has shown.
    last_id: u64,
    /// The latest block in which either has shown the proposal of an amendment, or the note of a payment.
    last_change_block: u64,
    entries: BTreeMap<u64, Entry>,
    /// The agreements that wait for the next reading of each thing or stream.
    watchers: BTreeSet<(B256, u64)>,
    /// Up to [`STEP_ITEMS_MAX`] batches that are searched once the node has stored them.
    unsearched: Vec<NewBatch>,
    /// The agreements whose plans have calls.
    calling: BTreeSet<u64>,
    turns: Turns,
}

impl Agenda {
    pub(crate) fn new(context: Arc<Context>, block: u64) -> Self {
        let (standing, unscanned, mentioned, unreadable, entries, watchers, calling, turns) = Default::default();
        Self {
            context,
            block,
            readings_block: block,
            standing,
            revoked_agent: None,
            unscanned,
            mentioned,
            unreadable,
            missing_offers: BTreeMap::new(),
            last_id: 0,
            last_change_block: 0,
            entries,
            watchers,
            unsearched: Vec::new(),
            calling,
            turns,
        }
    }

    pub(crate) fn plans(&self) -> impl ExactSizeIterator<Item = &Plan> {
        self.entries.values().map(|entry| &entry.plan)
    }

    /// Returns whether agreements are waiting to be admitted.
    pub(crate) fn has_backlog(&self) -> bool {
        self.standing.is_some() && (!self.unscanned.is_empty() || !self.mentioned.is_empty())
    }

    /// Returns whether a quick turn is running, so that more calls may follow soon.
    pub(crate) fn is_busy(&self) -> bool {
        self.turns.is_running(Work::Quick)
    }

    /// Returns whether every agreement in which the node has a part has been looked for.
    fn is_complete(&self) -> bool {
        self.standing.is_some() && !self.has_backlog()
    }

    /// Returns the oldest block that the agent may still need.
    pub(crate) fn first_block(&self) -> u64 {
        let is_known = self.is_complete() && self.unreadable.is_empty();
        let unread = if is_known { self.block } else { self.block.min(self.context.storage().first_block()) };
        self.needed_block().map_or(unread, |needed| needed.min(unread))
    }

    /// Returns the oldest block that the known agreements need.
    fn needed_block(&self) -> Option<u64> {
        let stored = self.context.storage().first_block();
        let planned = self.plans().map(|plan| plan.first_block.unwrap_or(stored));
        planned.chain(self.missing_offers.values().copied()).chain(self.block_of_lost_member()).min()
    }

    /// Returns the oldest block that the bookmark notes for a member for which the node no longer acts.
    fn block_of_lost_member(&self) -> Option<u64> {
        self.context.records.block_of_lost_member(self.standing.as_ref()?.member)
    }

    /// Returns what a restart must know, unless the agenda is incomplete. Invoices need the blocks from `invoice_block` on.
    pub(crate) fn bookmark(&self, invoice_block: Option<u64>) -> Option<Bookmark> {
        let standing = self.standing.as_ref().filter(|_| self.is_complete())?;
        // A restored node may only be waiting for its member to list it.
        let serves_no_one = standing.member.is_none() && self.context.clients.is_empty() && !standing.is_validator;
        if serves_no_one || self.block_of_lost_member().is_some() {
            return None;
        }
        Some(Bookmark {
            member: standing.member,
            clients: self.context.clients.clone(),
            last_id: self.last_id,
            last_change_block: self.last_change_block,
            unfinished: self.entries.keys().chain(self.unreadable.keys()).copied().collect(),
            needed_block: self.needed_block().into_iter().chain(invoice_block).min(),
        })
    }

    /// Returns what keeps the agent from all of its work, or from knowing its agreements.
    pub(crate) fn general_problems(&self) -> Vec<String> {
        let Some(standing) = &self.standing else { return Vec::new() };
        let revoked = self.revoked_agent.map(|agent| {
            format!(
                "the agent's account {agent} is revoked, or its member is expelled; replace a revoked key with \
                 `pervade member rotate agent`, or copy agent.json from your other node"
            )
        });
        // A node that is catching up may not have reached the block that lists its key.
        let unlisted = self.block_of_lost_member().filter(|_| self.context.private.has_caught_up()).map(|_| {
            "this node has agreements, but its member is expelled or no longer lists it; run `pervade member add-node` \
             for an unlisted node, or stop it and run `pervade datadir repair-agreements` if it has left for good"
                .to_owned()
        });
        let unrepresented = standing.unrepresented.filter(|_| self.block > FOUNDING_BLOCKS).map(|account| {
            format!(
                "this node cannot rule on disputed agreements for its validator; set --private.key, and run `pervade \
                 agreement agent --key voter.json` with the key of {account}"
            )
        });
        let unreadable = self.unreadable.first_key_value().map(|(id, reason)| format!("agreement {id}: {reason}"));
        [revoked, unlisted, unrepresented, unreadable].into_iter().flatten().collect()
    }

    /// Returns the reason and the remedy if the node's validator has another consensus key than the node or its signer.
    pub(crate) fn consensus_key_problem(&self) -> Option<String> {
        let standing = self.standing.as_ref()?;
        let key = self.context.consensus_key.filter(|key| standing.has_replaced(*key))?;
        // A node that is catching up may not have reached the block that admits its key.
        self.context.private.has_caught_up().then(|| {
            format!(
                "this node does not sign, because its validator has another consensus key than {key}; restore \
                 a backup made after its last rotation, or run `pervade member rotate validator` to finish or repeat \
                 the rotation. With a remote signer, give the signer the current key and restart the node"
            )
        })
    }

    /// Returns the agreements in which the node cannot do its part, with the reasons.
    pub(crate) fn agreement_problems(&self) -> BTreeMap<u64, String> {
        self.entries.iter().filter_map(|(id, entry)| Some((*id, entry.plan.exposure.problem.clone()?))).collect()
    }

    /// Reads new logs and admits agreements. Returns whether it has reached the head.
    pub(crate) fn follow(&mut self) -> Result<bool> {
        let storage = self.context.storage().clone();
        let head = storage.head().number();
        for number in (self.block + 1..=head).take(STEP_ITEMS_MAX) {
            self.block = number;
            // The state shows whatever an unreadable block has changed.
            self.read_block(number).inspect_err(|_| self.standing = None)?;
        }
        // Without a standing, the node cannot tell whether it has a part in an agreement.
        let count = if self.standing.is_some() { STEP_ITEMS_MAX } else { 0 };
        for _ in 0..count {
            let mentioned = self.mentioned.pop_first();
            let scanned = self.unscanned.next_back();
            for id in mentioned.into_iter().chain(scanned) {
                match self.admit(id, Some(id) == mentioned) {
                    Ok(()) => self.unreadable.remove(&id),
                    Err(error) => self.unreadable.insert(id, with_remedy(&error)),
                };
            }
        }
        Ok(self.block >= head)
    }

    fn read_block(&mut self, number: u64) -> Result<()> {
        let storage = self.context.storage().clone();
        let missing = || AgreementError::NoHistory { first_block: storage.first_block() };
        let bloom = storage.header(number)?.ok_or_else(missing)?.logs_bloom;
        let has = |bytes: &[u8]| bloom.contains_input(BloomInput::Raw(bytes));
        let has_readings = has(SEMANTICS_ADDRESS.as_slice()) || has(Committed::SIGNATURE_HASH.as_slice());
        if has_readings {
            self.readings_block = number;
        }
        if (has_readings && !self.watchers.is_empty())
            || has(AGREEMENTS_ADDRESS.as_slice())
            || has(MemberAccountSet::SIGNATURE_HASH.as_slice())
        {
            let receipts = storage.receipts(number)?.ok_or_else(missing)?;
            receipts.iter().flat_map(|receipt| &receipt.logs).try_for_each(|log| self.read_log(log))?;
        }
        Ok(())
    }

    /// Notes new readings for those watchers of a thing or stream whose [`Plan::delivery`] passes a test.
    fn wake_watchers(&mut self, name: B256, mut matters: impl FnMut(Option<(B256, Delivery)>) -> bool) {
        for (_, id) in self.watchers.range((name, 0)..=(name, u64::MAX)) {
            self.entries.entry(*id).and_modify(|entry| entry.has_new_readings |= matters(entry.plan.delivery));
        }
    }

    /// Searches each new private batch once for all agreements. If that fails, any of them may be complete.
    fn search_batches(&mut self) {
        let context = self.context.clone();
        let deadline = Instant::now() + SEARCH_TIME_MAX;
        let stored = self.unsearched.extract_if(.., |it| !context.private.is_fetching(it.stream, it.block));
        for NewBatch { stream, batch, .. } in Vec::from_iter(stored) {
            let mut values = BTreeMap::<B256, Vec<Option<i128>>>::new();
            let keep = &mut |device, value| values.entry(device).or_default().push(value);
            let has_failed = Instant::now() >= deadline + LISTING_TIME_MAX
                || context.agreements.visit_values(stream, batch, deadline, keep).is_err();
            self.wake_watchers(stream, |delivery| {
                let Some((device, delivery)) = delivery.filter(|_| !has_failed) else { return true };
                let may_be = |value: &Option<i128>| value.is_none_or(|it| delivery.may_be(it));
                values.get(&device).is_some_and(|own| Instant::now() >= deadline || own.iter().any(may_be))
            });
        }
    }

    fn read_log(&mut self, log: &Log) -> Result<()> {
        let &[kind, name, ref rest @ ..] = log.topics() else { return Ok(()) };
        if log.address == SEMANTICS_ADDRESS {
            self.wake_watchers(name, |delivery| delivery.is_none_or(|(_, it)| it.may_be_in(log)));
        } else if log.address == THINGS_ADDRESS && kind == Committed::SIGNATURE_HASH {
            if let Ok(Committed { batch: batch @ 1.., .. }) = Committed::decode_log_data(&log.data) {
                let is_full = self.unsearched.len() == STEP_ITEMS_MAX;
                let mut is_awaited = false;
                self.wake_watchers(name, |delivery| {
                    is_awaited |= delivery.is_some();
                    delivery.is_none() || is_full
                });
                self.unsearched.extend((is_awaited && !is_full).then_some(NewBatch {
                    stream: name,
                    batch,
                    block: self.block,
                }));
            }
        } else if log.address == GOVERNANCE_ADDRESS && kind == MemberAccountSet::SIGNATURE_HASH {
            if self.context.serves(rest.first().copied().map(Address::from_word).unwrap_or_default())? {
                self.standing = None;
            }
        } else if log.address == AGREEMENTS_ADDRESS && kind == AgentSet::SIGNATURE_HASH {
            if self.context.serves(Address::from_word(name))? {
                self.standing = None;
            }
        } else if log.address == AGREEMENTS_ADDRESS && kind == PolicySet::SIGNATURE_HASH {
            // The policy may be the last consent that an offer or an amendment needs. A running turn has the entry's
            // memory, and may have read the state before the policy.
            for entry in self.entries.values_mut() {
                entry.is_due |= entry.plan.awaits_consent || entry.memory.is_none();
            }
        } else if let (AGREEMENTS_ADDRESS, Ok(agreement)) = (log.address, u64::try_from(U256::from_be_bytes(name.0))) {
            if [AmendmentProposed::SIGNATURE_HASH, PaymentRecorded::SIGNATURE_HASH].contains(&kind) {
                self.last_change_block = self.last_change_block.max(self.block);
            }
            let Some(entry) = self.entries.get_mut(&agreement) else {
                self.mentioned.insert(agreement);
                return Ok(());
            };

            let account = rest.last().copied().map(Address::from_word).unwrap_or_default();
            if kind == Stated::SIGNATURE_HASH {
                entry.note_statement(Subject::Statement { agreement, account }, self.block);
                if entry.plan.calls.is_empty() {
                    self.calling.remove(&agreement);
                }
            } else if kind == Ruled::SIGNATURE_HASH {
                entry.spoken.insert(Subject::Ruling { agreement, account }, self.block);
            } else if kind == Decided::SIGNATURE_HASH {
                entry.free_turns = 0;
            }
            // The contract limits the number of these events, so no one can keep a plan outdated with them.
            if [StageStarted::SIGNATURE_HASH, Settled::SIGNATURE_HASH].contains(&kind) {
                entry.moved_block = self.block;
            }
            entry.is_due |= kind != Stated::SIGNATURE_HASH;
            entry.queue(agreement, &mut self.turns, 0);
        }
        Ok(())
    }

    /// Adds an agreement if the node has a part in it. One that is over matters only if it is in the news, or if the node
    /// may not have its final records yet.
    fn admit(&mut self, id: u64, is_news: bool) -> Result<()> {
        let Some(standing) = self.standing.as_ref().filter(|_| !self.entries.contains_key(&id)) else { return Ok(()) };
        let context = &self.context;
        let state = context.agreements.view(&agreementOfCall { id })?;
        let was_missing = self.missing_offers.remove(&id).is_some();
        let proposal = latest_proposal(context, id, state.version)?;
        let proposed_block = proposal.map_or(0, |(block, _)| block);
        let note = |block| context.records.is_unfinished(id, block, standing.member, &context.clients);
        let needs_repair = !context.records.damage(Some(id)).is_empty();
        let mut is_unfinished = if was_missing || needs_repair { Some(true) } else { note(0) };
        let is_party = || Ok::<_, AgreementError>(context.serves(state.supplier)? || context.serves(state.customer)?);
        if is_unfinished == Some(false) && note(state.notedBlock) == Some(true) && is_party()? {
            is_unfinished = Some(true);
        }
        // Most amendments are those of other members. Their own offers show that, without the agreement's older blocks.
        if let Some((block, hash)) =
            proposal.filter(|_| is_unfinished == Some(false) && note(proposed_block) == Some(true))
        {
            is_unfinished = match context.agreements.proposed_offer(id, hash, block) {
                Err(AgreementError::NoHistory { .. }) => Some(true),
                offer => Some(context.has_part(offer?.as_ref(), state.phase)?),
            };
        }

        let is_open = matches!(state.phase, Phase::Offered | Phase::Active);
        let is_final = state.phase == Phase::Ended && is_unfinished != Some(false);
        let arbitrates = is_open && !state.hasNamedArbiter && standing.is_validator;
        let may_serve = arbitrates || standing.member.is_some() || !context.clients.is_empty();
        if state.phase == Phase::None {
            return Ok(());
        }
        self.last_id = self.last_id.max(id);
        self.last_change_block = self.last_change_block.max(proposed_block).max(state.notedBlock);
        if !may_serve || !(is_open || is_final || is_news) {
            return Ok(());
        }

        let offer = match context.agreements.offer(id) {
            Err(error @ AgreementError::NoHistory { .. }) => {
                let may_matter = arbitrates || is_unfinished != Some(false);
                let has_expired = context.storage().head().header().timestamp > state.expiry;
                let is_needed = match state.phase {
                    Phase::Active => may_matter,
                    Phase::Offered => may_matter && (!has_expired || context.serves_signer(&state)?),
                    Phase::Ended => may_matter && (is_party()? || may_referee(context, id)?),
                    _ => false,
                };
                self.missing_offers.extend(is_needed.then_some((id, state.offeredBlock)));
                return if is_needed { Err(error) } else { Ok(()) };
            }
            offer => offer?,
        };
        if arbitrates || context.has_part(&offer, state.phase)? {
            let member = |account| context.member_of(account).map(Option::unwrap_or_default);
            let pair = Pair { supplier: member(offer.supplier)?, customer: member(offer.customer)? };
            self.entries.entry(id).or_insert(Entry::new(pair)).queue(id, &mut self.turns, 0);
        }
        Ok(())
    }

    /// Queues the agreements whose time has come, and starts over if the node's standing has changed.
    pub(crate) fn tick(&mut self, now: u64) -> Result<()> {
        let member = self.context.private.member();
        let validators = self.context.validators()?;
        if self.standing.as_ref().is_none_or(|known| known.member != member || known.validators != validators) {
            let standing = Standing::read(&self.context, member, validators)?;
            self.unscanned = 1..self.context.agreements.view(&agreementCountCall {})? + 1;
            self.standing = Some(standing);
            for entry in self.entries.values_mut() {
                // The contract counts the rulings of a new validator set only when one of them is repeated.
                entry.spoken.retain(|subject, _| !matches!(subject, Subject::Ruling { .. }));
                entry.is_due = true;
                entry.has_new_readings = true;
            }
        }
        // An expulsion and a reinstatement take effect in a later block, which has no log of them.
        self.revoked_agent = self.context.revoked_agent()?;
        self.mentioned.extend(self.unreadable.keys().rev().take(STEP_ITEMS_MAX));
        let damaged = self.context.records.damaged.lock().take_due();
        for id in damaged {
            match self.entries.get_mut(&id) {
                Some(entry) => entry.is_due = true,
                None => _ = self.mentioned.insert(id),
            }
        }
        self.search_batches();
        self.entries.iter_mut().for_each(|(id, entry)| entry.queue(*id, &mut self.turns, now));
        Ok(())
    }

    /// Returns a task for which a thread is free.
    pub(crate) fn next_task(&mut self, now: Instant) -> Option<Task> {
        loop {
            let turn = self.turns.start(self.context.private.member(), now)?;
            let entry = self.entries.get_mut(&turn.id).filter(|_| turn.work == Work::Offer);
            if let Some(record) = entry.and_then(|entry| entry.review.start(unix_seconds())) {
                return Some(Task::for_review(turn, record));
            }
            if let Some(entry) = self.entries.get_mut(&turn.id)
                && entry.work() == turn.work
                && (entry.is_due || entry.has_new_readings)
                && let Some(memory) = entry.memory.take()
            {
                entry.is_due = false;
                let has_new_readings = take(&mut entry.has_new_readings);
                let spoken = entry.spoken.clone();
                return Some(Task { turn, memory, has_new_readings, spoken, review: None });
            }
            // Another turn has done the work.
            self.turns.finish(turn, Duration::ZERO, now);
        }
    }

    /// Adopts the plan of a task that has run for the time `took`.
    pub(crate) fn finish(&mut self, task: Task, plan: Plan, took: Duration) {
        let id = task.turn.id;
        let is_free = self.entries.get_mut(&id).is_some_and(|entry| entry.take_free_turn(task.turn));
        self.turns.finish(task.turn, if is_free { Duration::ZERO } else { took }, Instant::now());
        if task.review.is_some() {
            self.entries.entry(id).and_modify(|entry| {
                entry.review.finish();
                entry.is_due = true;
            });
            return;
        }
        let Some(mut entry) = self.entries.remove(&id) else { return };
        for name in entry.plan.watched.difference(&plan.watched) {
            self.watchers.remove(&(*name, id));
        }
        for name in plan.watched.difference(&entry.plan.watched) {
            self.watchers.insert((*name, id));
        }
        self.calling.remove(&id);
        if plan.is_over {
            self.context.private.release_evidence(id);
            // A payment note that has arrived during the turn belongs in the record too.
            self.mentioned.extend(entry.is_due.then_some(id));
        } else {
            self.calling.extend((!plan.calls.is_empty()).then_some(id));
            plan.exposure.announce(id, &entry.plan.exposure);
            entry.has_new_readings |= plan.has_unread || may_have_missed(&entry.plan, &plan, self.readings_block);
            entry.review.want(plan.lacks_for_review);
            entry.plan = plan;
            entry.memory = Some(task.memory);
            self.entries.entry(id).or_insert(entry).queue(id, &mut self.turns, 0);
        }
    }

    /// Returns the calls to send. The pairs take turns.
    pub(crate) fn calls(&self) -> Vec<&Planned> {
        let mut counts = BTreeMap::new();
        let mut calls = Vec::new();
        let entries = self.calling.iter().filter_map(|id| self.entries.get(id));
        for entry in entries.filter(|entry| entry.moved_block <= entry.plan.block) {
            let count = counts.entry(entry.pair.parties()).or_insert(0_usize);
            // A statement can make the deadline unnecessary, so it goes first.
            for call in entry.plan.calls.iter().rev() {
                if entry.spoken.get(&call.action.subject).is_none_or(|block| *block <= entry.plan.block) {
                    *count += 1;
                    calls.push((*count, call));
                }
            }
        }
        calls.sort_by_key(|(turn, _)| *turn);
        calls.into_iter().map(|(_, call)| call).collect()
    }
}

/// Returns whether readings that matter to a new plan may have passed unnoticed, because the old plan has watched the
/// readings up to `read_block`.
fn may_have_missed(old: &Plan, new: &Plan, read_block: u64) -> bool {
    let watches_more = !new.watched.is_subset(&old.watched) || new.delivery != old.delivery;
    watches_more && new.judged_block < read_block
}

/// Returns whether the node may be asked to sign a pending amendment as the referee.
fn may_referee(context: &Context, id: u64) -> Result<bool> {
    let pending = context.agreements.view(&pendingOfCall { id })?;
    for proposal in [pending.bySupplier, pending.byCustomer].into_iter().filter(|it| it.refereeCanSign) {
        let is_possible = match context.agreements.proposed_offer(id, proposal.offerHash, proposal.proposedBlock) {
            Err(AgreementError::NoHistory { .. }) => true,
            offer => context.serves(offer?.referee)?,
        };
        if is_possible {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns the block and the hash of the latest amendment that is in force or pending.
fn latest_proposal(context: &Context, id: u64, version: u16) -> Result<Option<(u64, B256)>> {
    let pending = context.agreements.view(&pendingOfCall { id })?;
    let mut proposals = Vec::from([pending.bySupplier, pending.byCustomer].map(|it| (it.proposedBlock, it.offerHash)));
    if version > 0 {
        let in_force = context.agreements.view(&versionOfCall { id, version })?;
        proposals.push((in_force.proposedBlock, in_force.offerHash));
    }
    Ok(proposals.into_iter().filter(|(_, hash)| !hash.is_zero()).max())
}

impl Entry {
    fn new(pair: Pair) -> Self {
        Self {
            pair,
            plan: Plan::default(),
            memory: Some(Box::default()),
            is_due: true,
            has_new_readings: false,
            spoken: BTreeMap::new(),
            moved_block: 0,
            free_turns: 0,
            review: ReviewFetch::default(),
        }
    }

    /// Notes a party's statement in a block, and makes a turn due unless the plan has foreseen it.
    fn note_statement(&mut self, subject: Subject, block: u64) {
        self.spoken.insert(subject, block);
        // A running task is about to replace the plan.
        let is_foreseen = take(&mut self.plan.states_first) && self.memory.is_some() && block > self.plan.block;
        if !is_foreseen {
            self.is_due |= !self.plan.is_neutral;
            return;
        }

        self.plan.calls.retain(|call| call.action.subject != subject);
        if self.plan.calls.is_empty() {
            // No reading makes a party state again before the other has answered. The answer makes it bill again.
            self.has_new_readings = true;
            self.plan.watch_from = u64::MAX;
        }
    }

    /// Counts a finished turn, and returns whether it is one of the [`FREE_TURNS_MAX`].
    fn take_free_turn(&mut self, turn: Turn) -> bool {
        let is_free = turn.cause == Cause::Readings && turn.work == Work::Quick && self.free_turns < FREE_TURNS_MAX;
        self.free_turns += u8::from(is_free);
        is_free
    }

    fn work(&self) -> Work {
        self.plan.work.unwrap_or(Work::Quick)
    }

    /// Asks for a turn if one is due at the Unix second `now`, unless a task is running.
    fn queue(&mut self, id: u64, turns: &mut Turns, now: u64) {
        if self.review.is_due(now) {
            turns.push(Turn { id, pair: self.pair, work: Work::Offer, cause: Cause::Step });
        }
        if self.memory.is_none() {
            return;
        }
        self.is_due |= self.plan.wake.is_some_and(|wake| wake <= now);
        if self.is_due || (self.has_new_readings && self.plan.watch_from <= now) {
            let cause = if self.is_due { Cause::Step } else { Cause::Readings };
            turns.push(Turn { id, pair: self.pair, work: self.work(), cause });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::bytes;
    use pervade_sender::{Action, Priority};

    #[test]
    fn a_consensus_key_is_replaced_only_if_the_nodes_validator_has_another() {
        let public_key = bytes!("0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798");
        let validator = ValidatorConfig { account: Address::repeat_byte(1), public_key, power: 1 };
        let current = signer_of(&validator).unwrap();
        let other = Address::repeat_byte(2);
        for (is_validator, key, is_replaced) in [(true, current, false), (true, other, true), (false, other, false)] {
            let standing = Standing { validators: vec![validator.clone()], is_validator, ..Standing::default() };
            assert_eq!(standing.has_replaced(key), is_replaced);
        }
    }

    #[test]
    fn only_the_first_eight_quick_turns_for_readings_cost_no_rest() {
        let pair = Pair { supplier: 1, customer: 2 };
        let mut entry = Entry::new(pair);
        let readings = Turn { id: 1, pair, work: Work::Quick, cause: Cause::Readings };
        assert!(!entry.take_free_turn(Turn { cause: Cause::Step, ..readings }));
        assert!(!entry.take_free_turn(Turn { work: Work::Slow(1), ..readings }));
        assert_eq!((0..9).filter(|_| entry.take_free_turn(readings)).count(), 8);
    }

    fn statement(party: u8) -> Subject {
        Subject::Statement { agreement: 1, account: Address::repeat_byte(party) }
    }

    /// Returns an entry that has planned the first statement, for the party 1, at block 7.
    fn stating() -> Entry {
        let action = Action::new(statement(1), 2, Priority::Defense, &agreementCountCall {});
        let calls = vec![Planned { key: Address::ZERO, action }];
        let plan = Plan { block: 7, calls, states_first: true, ..Plan::default() };
        Entry { plan, is_due: false, ..Entry::new(Pair { supplier: 1, customer: 2 }) }
    }

    #[test]
    fn only_the_second_statement_of_a_period_causes_a_turn() {
        for (first, second, calls, watch_from) in [(1, 2, 0, u64::MAX), (2, 1, 1, 0)] {
            let mut entry = stating();
            entry.note_statement(statement(first), 8);
            assert_eq!((entry.is_due, entry.plan.calls.len(), entry.plan.watch_from), (false, calls, watch_from));
            entry.note_statement(statement(second), 8);
            assert!(entry.is_due);
        }
    }

    #[test]
    fn a_statement_before_the_plan_or_during_a_task_causes_a_turn() {
        for (mut entry, block) in [(stating(), 7), (Entry { memory: None, ..stating() }, 8)] {
            entry.note_statement(statement(1), block);
            assert_eq!((entry.is_due, entry.plan.calls.len()), (true, 1));
        }
    }

    #[test]
    fn a_plan_that_starts_to_watch_needs_another_turn_only_if_later_blocks_have_passed() {
        let watching = || Plan { watched: [B256::ZERO].into(), judged_block: 7, ..Plan::default() };
        let awaiting = Plan { delivery: Some((B256::ZERO, Delivery::Value(1))), ..watching() };
        for old in [Plan::default(), awaiting] {
            assert_eq!([7, 8].map(|block| may_have_missed(&old, &watching(), block)), [false, true]);
        }
        assert!(!may_have_missed(&watching(), &watching(), 8));
    }
}
