//! The agent, which sends the transactions that the node's member owes or is entitled to.
//!
//! Each round derives the due [`Action`]s from the state and the store alone. An action that is lost, reverts or is
//! preempted by another node of the member therefore needs no special handling: the next round finds it again, or not.
mod challenges;
mod evaluation;
mod policy;
mod scan;

pub(super) use evaluation::disclosures;

use super::{
    PrivateError, Result,
    chain::{Head, access, scope},
    service::PrivateService,
    stream::StreamReport,
};
use crate::sender::{Action, Priority, Subject};
use alloy_primitives::{B256, U256};
use alloy_sol_types::SolCall;
use challenges::{Committed, Situation, Step};
use evaluation::Evaluation;
use pervade_chainspec::Rules;
use pervade_contracts::{IPrivateStreams as abi, private::PrivateStream};
use pervade_evm_ext::private::{Claim, PrivateTrigger};
use pervade_private_streams::Scope;
use policy::{ClaimStep, Schedule};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Instant,
};

/// The number of seconds by which the next block's time may be behind this host's clock without making a call revert.
const CLOCK_MARGIN_SECONDS: u64 = 1;

/// The agent's caches. It only decides, and the sender sends.
pub(super) struct Agent {
    service: Arc<PrivateService>,
    streams: BTreeMap<B256, StreamDuties>,
    member: Option<u32>,
    is_catching_up: bool,
}

/// The open triggers of a stream in which the member has a part.
#[derive(Default)]
struct StreamDuties {
    /// The revision of the stream at which they were listed.
    revision: Option<u64>,
    triggers: BTreeMap<U256, TriggerDuty>,
}

struct TriggerDuty {
    evaluation: Evaluation,
    /// Whether the member has endorsed everything that the judge has seen.
    is_endorsed: bool,
}

/// The inputs and the result of a round.
struct Round<'a> {
    service: &'a PrivateService,
    head: Head<'a>,
    member: u32,
    /// The revision of the store.
    revision: u64,
    /// The earliest time of the next block, in Unix seconds.
    now: u64,
    instant: Instant,
    /// The other member that the current work concerns.
    party: u32,
    actions: Vec<Action>,
}

impl Agent {
    pub(super) const fn new(service: Arc<PrivateService>) -> Self {
        Self { service, streams: BTreeMap::new(), member: None, is_catching_up: false }
    }

    /// Returns whether the last round left batches unexamined, so that the next one should follow at once.
    pub(super) const fn is_catching_up(&self) -> bool {
        self.is_catching_up
    }

    /// Returns the actions that are due, most important first, and an error that may have hidden others. `clock` is
    /// this host's time in Unix seconds. The node must have caught up with the chain.
    pub(super) fn decide(&mut self, clock: u64, instant: Instant) -> (Vec<Action>, Option<PrivateError>) {
        let service = self.service.clone();
        let (progress, report) = (service.progress.borrow().clone(), service.report());
        if progress.member != self.member {
            (self.member, self.streams) = (progress.member, BTreeMap::new());
        }
        self.is_catching_up = false;
        let Some(member) = self.member.filter(|_| !report.streams.is_empty()) else { return (Vec::new(), None) };
        let head = match service.head().and_then(|head| check_account(head, &service, member)) {
            Ok(head) => head,
            Err(error) => return (Vec::new(), Some(error)),
        };
        let now = head.time.max(clock.saturating_sub(CLOCK_MARGIN_SECONDS));
        let mut round = Round {
            service: &service,
            head,
            member,
            revision: progress.revision,
            now,
            instant,
            party: member,
            actions: Vec::new(),
        };
        let mut problem = None;
        for (id, stream) in &report.streams {
            match round.stream(*id, self.streams.entry(*id).or_default(), stream, report.problem.is_none()) {
                Ok(is_catching_up) => self.is_catching_up |= is_catching_up,
                Err(error) => problem = Some(error),
            }
        }
        round.actions.sort_by_key(|action| action.priority);
        (round.actions, problem)
    }
}

fn check_account<'a>(mut head: Head<'a>, service: &PrivateService, member: u32) -> Result<Head<'a>> {
    let account = service.identity.account.unwrap_or_default();
    match head.state.acting_member(account)? == Some(member) {
        true => Ok(head),
        false => {
            Err(PrivateError::Rejected(format!("{account} does not act for member {member}; add it to the member")))
        }
    }
}

impl Round<'_> {
    fn act(&mut self, subject: Subject, priority: Priority, call: &impl SolCall) {
        self.actions.push(Action::new(subject, self.party, priority, call));
    }

    /// Adds the actions for one stream. Returns whether there are batches left to examine.
    fn stream(&mut self, id: B256, duties: &mut StreamDuties, report: &StreamReport, is_healthy: bool) -> Result<bool> {
        let Some(stream) = self.head.state.stream(id)? else { return Ok(false) };
        if duties.revision != Some(stream.revision) {
            let mut open = self.head.state.open_triggers(id)?;
            open.retain(|trigger| [trigger.owner_member, trigger.terms.counterparty].contains(&self.member));
            let ids: BTreeSet<U256> = open.iter().map(|trigger| trigger.id).collect();
            duties.triggers.retain(|id, _| ids.contains(id));
            open.retain(|trigger| !duties.triggers.contains_key(&trigger.id));
            for trigger in open {
                let (id, evaluation) = (trigger.id, Evaluation::new(&mut self.head, trigger, stream.batches)?);
                duties.triggers.insert(id, TriggerDuty { evaluation, is_endorsed: false });
            }
            duties.revision = Some(stream.revision);
        }
        // One failure must not keep another trigger from being defended.
        let mut result = Ok(());
        for duty in duties.triggers.values_mut() {
            result = self.trigger(duty, stream.batches).and(result);
        }
        self.party = stream.member;
        if stream.member == self.member {
            self.erasures(id)?;
        } else {
            self.challenges(id, &stream, report, is_healthy)?;
        }
        let is_behind = |duty: &TriggerDuty| {
            self.now < duty.evaluation.judge.trigger().terms.expiry
                && !duty.evaluation.scan.has_examined(stream.batches)
        };
        result.map(|()| duties.triggers.values().any(is_behind))
    }

    fn trigger(&mut self, duty: &mut TriggerDuty, batches: u64) -> Result<()> {
        let trigger = duty.evaluation.judge.trigger();
        let (id, schedule) = (trigger.id, schedule(trigger));
        if self.now >= schedule.expiry {
            return Ok(());
        }
        self.party =
            if trigger.owner_member == self.member { trigger.terms.counterparty } else { trigger.owner_member };
        let advanced = duty.evaluation.advance(&mut self.head, &self.service.store, batches, self.revision);
        // Silence grows without any message.
        duty.is_endorsed &= matches!(advanced, Ok(false)) && !duty.evaluation.is_silence();
        advanced?;
        let complete_before = duty.evaluation.scan.complete_before(&mut self.head, batches)?;
        if duty.evaluation.is_silence() {
            self.silence(&duty.evaluation, complete_before)?;
        }
        if duty.is_endorsed || !self.service.settings.endorse {
            return Ok(());
        }
        let marks = self.head.state.to_endorse(&mut duty.evaluation.judge, self.member, complete_before)?;
        duty.is_endorsed = marks.is_empty();
        if !duty.is_endorsed {
            self.act(
                Subject::Endorsement { trigger: id },
                Priority::Outcome,
                &abi::endorseCall { triggerId: id, marks },
            );
        }
        Ok(())
    }

    /// Responds to the claims of a Silence trigger, and establishes the facts that the other party does not endorse.
    fn silence(&mut self, evaluation: &Evaluation, complete_before: u64) -> Result<()> {
        let trigger = evaluation.judge.trigger();
        let (id, schedule, member) = (trigger.id, schedule(trigger), self.member);
        let claims = self.head.state.claims(id)?;
        for claim in &claims {
            let refutation = evaluation.judge.refutation(claim);
            match policy::claim_step(claim, member, refutation, self.now) {
                Some(ClaimStep::Refute { batch }) => self.refute(trigger, batch, Priority::Defense)?,
                // After a restart, the judge may not have reached the batch that contradicts the claim.
                Some(ClaimStep::Conclude) if claim.time < complete_before => {
                    let call = abi::concludeSilenceCall { triggerId: id, member };
                    self.act(Subject::Claim { trigger: id }, Priority::Outcome, &call);
                }
                _ => {}
            }
        }
        let mut may_claim = trigger.terms.counterparty == member
            && policy::can_claim(schedule, self.now)
            && claims.iter().all(|claim| claim.member != member);
        let (delay, mut may_refute) = (self.service.settings.challenge_delay.0, true);
        for unproven in self.head.state.unproven(&evaluation.judge, complete_before)? {
            let time = unproven.mark.timeMs / 1_000;
            match unproven.source {
                _ if !policy::is_endorsement_overdue(time, schedule, delay, self.now) => break,
                Some(source) if std::mem::take(&mut may_refute) => {
                    self.refute(trigger, source.batch, Priority::Outcome)?
                }
                // The owner could refute this claim with a rejected message, again and again.
                None if evaluation.committed.refutation(&Claim { member, time, deadline: 0 }).is_some() => {}
                None if std::mem::take(&mut may_claim) => {
                    let call = abi::claimSilenceCall { triggerId: id, time };
                    self.act(Subject::Claim { trigger: id }, Priority::Outcome, &call);
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Proves that a batch has messages of the trigger's device. The proof contains only hashes.
    fn refute(&mut self, trigger: &PrivateTrigger, batch: u64, priority: Priority) -> Result<()> {
        if let Some(proof) = self.service.store.prove(trigger.config.thing, batch, trigger.terms.device)? {
            let call = abi::refuteSilenceCall { triggerId: trigger.id, batch, proof: proof.nodes };
            self.act(Subject::Refutation { trigger: trigger.id, batch }, priority, &call);
        }
        Ok(())
    }

    fn erasures(&mut self, stream: B256) -> Result<()> {
        for erasure in self.head.state.pending_erasures(stream)?.into_iter().filter(|erasure| !erasure.is_held) {
            let call = abi::completeErasureCall { stream, erasure: erasure.id };
            self.act(Subject::Erasure { stream, erasure: erasure.id }, Priority::Outcome, &call);
        }
        if self.head.state.can_expire(stream)? {
            self.act(Subject::Retention { stream }, Priority::Outcome, &abi::expireCall { stream });
        }
        Ok(())
    }

    fn challenges(&mut self, id: B256, stream: &PrivateStream, report: &StreamReport, is_healthy: bool) -> Result<()> {
        let (member, service) = (self.member, self.service);
        let mut challenges = self.head.state.challenges(id)?;
        challenges.retain(|challenge| challenge.member == member);
        if challenges.is_empty() && report.failed.is_empty() {
            return Ok(());
        }
        let readers = self.head.state.readers(id)?;
        let mut open = Vec::new();
        for challenge in challenges {
            let header = self.head.batch(id, challenge.batch)?;
            let is_lacking = match scope(stream, &readers, member, &header) {
                Some(scope) => {
                    service.store.missing(id, header.number, &scope, &access(stream, &readers, &[member]))?.is_some()
                }
                None => false,
            };
            open.push((challenge, is_lacking));
        }
        let head = &mut self.head;
        let committed = |batch| head.batch(id, batch).map(|header| Committed { batch, time: header.blockTime });
        let capacity = Rules::LATEST.limits.private_challenges_max;
        let awaited = report.awaited.iter().take(capacity).map(committed).collect::<Result<Vec<_>>>()?;
        let (delay, instant, now) = (service.settings.challenge_delay.0, self.instant, self.now);
        let situation = Situation { report, is_healthy, open: &open, awaited: &awaited, capacity, delay, instant, now };
        let subject = |batch| Subject::Challenge { stream: id, batch };
        for step in situation.steps() {
            match step {
                Step::Challenge(batch) => {
                    let device = match scope(stream, &readers, member, &self.head.batch(id, batch)?) {
                        Some(Scope::Devices(devices)) => devices.first().copied().unwrap_or_default(),
                        Some(Scope::Whole) => B256::ZERO,
                        None => continue,
                    };
                    self.act(subject(batch), Priority::Routine, &abi::challengeCall { stream: id, batch, device });
                }
                // The budget has limited the challenges. One that stayed open would block others, or have no effect.
                Step::Withdraw(batch) => {
                    self.act(subject(batch), Priority::Defense, &abi::withdrawChallengeCall { stream: id, batch });
                }
                Step::Dispute(batch) => {
                    self.act(subject(batch), Priority::Defense, &abi::declareDisputeCall { stream: id, member, batch });
                }
            }
        }
        Ok(())
    }
}

fn schedule(trigger: &PrivateTrigger) -> Schedule {
    Schedule { expiry: trigger.terms.expiry, response_seconds: trigger.terms.responseSeconds.into() }
}
