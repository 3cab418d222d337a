//! The consensus state machine, which processes one event per step.
mod blocks;
mod early;
mod height;
mod pacing;
mod replay;
mod seen;
mod signer;
mod spam;
mod stall;
mod stopwatch;
#[cfg(test)]
mod tests;
mod timers;

use crate::{
    CommitCertificate, PeerId, ValidatorSet,
    action::{Action, BlockSource, Offense, Verdict},
    core::{
        CoreInput, CoreOutput, EffectHandler, OutgoingMessage, core_polka, core_proposal, core_round_certificate,
        core_vote, local_value,
    },
    error::ConsensusError,
    event::{BlockVerdict, Event, Now, StartHeight, Topic},
    files::RecoveredState,
    gossip::{GossipMessage, Polka, RoundProof, RoundProofKind},
    message::{SignedProposal, SignedVote},
    notice::{Notice, RoundStep, SigningDisabledReason},
    parts::{BlockPart, PartOutcome, PartsHeader},
    persist::Persist,
    random::SplitMix64,
    sign_state::{SignedStep, SigningGuard},
    signing::{ChainIdentity, Signer, ValidatorSigner, Verifier, VoteKind, consensus_address},
    sync::{SyncClient, SyncServer},
    timing::{
        CATCHING_UP_MS, CATCHING_UP_MS_MAX, MISSED_SLOTS_OFFLINE, NIL_ROUND_MS_MAX, NIL_ROUND_STEP_MS,
        REBROADCAST_JITTER_MS, rebroadcast_ms,
    },
    wal::{RecoveredWal, WalEntry, timeout_step},
};
use alloy_primitives::{Address, B256};
use arc_malachitebft_core_consensus::Input;
use arc_malachitebft_core_types::{Round, Timeout, TimeoutKind};
use blocks::{BodyState, CandidateBlock};
use bytes::Bytes;
use early::{EarlyMessage, EarlyMessages};
use height::{Evaluation, HeightPhase, HeightState};
use pacing::Pacing;
use pervade_chainspec::{params, validator_set_hash};
use replay::{built_block, own_proposal};
use seen::Novelty;
use signer::SignerState;
use spam::SpamLimiter;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use stopwatch::Execution;
use timers::{Timer, Timers};

/// The maximum number of rounds ahead of the current one for which parts are accepted.
const PART_ROUNDS_AHEAD_MAX: u32 = 2;
/// The maximum number of times per round that a proposer rebroadcasts its block. Nodes that still lack the block
/// download it after it is decided.
const RESTREAMS_PER_ROUND_MAX: u32 = 4;

/// The configuration of a [`Machine`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsensusSettings {
    /// The identity of the chain.
    pub chain: ChainIdentity,
    /// The minimum time between the starts of two consecutive heights, in milliseconds.
    pub block_period_ms: u64,
    /// The maximum time without a block, in milliseconds. Zero disables empty blocks.
    pub empty_block_period_ms: u64,
    /// The seed for jitter and tie-breaking. Each node should use a different one.
    pub seed: u64,
}

/// A summary of the consensus state, for `pervade status` and RPC.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MachineStatus {
    /// The current height, or 0 before the first [`Event::StartHeight`].
    pub height: u64,
    /// The current round.
    pub round: u32,
    /// The current step: `waiting`, `propose`, `prevote`, `precommit`, `decided` or `halted`.
    pub step: &'static str,
    /// The consensus address of this node's key, if it has one.
    pub address: Option<Address>,
    /// Whether this node votes at the current height.
    pub is_voting: bool,
    /// The highest head that any peer claims to have.
    pub target: u64,
}

/// The consensus state machine of one node. The crate documentation explains how to drive it.
pub struct Machine {
    settings: ConsensusSettings,
    verifier: Arc<dyn Verifier>,
    signer: SignerState,
    /// This node's consensus address. Without a key it is zero, which matches no validator.
    address: Address,
    random: SplitMix64,
    now: Now,
    height: Option<HeightState>,
    /// The last decided height, once [`Self::halt`] has been called.
    halted_at: Option<u64>,
    recovered: RecoveredState,
    timers: Timers,
    alarm_ms: Option<u64>,
    /// The number of consecutive proposer slots that each validator has missed.
    missed: BTreeMap<Address, u32>,
    /// The validators that misbehaved and have not proposed a valid block since.
    faulty: BTreeSet<Address>,
    early: EarlyMessages,
    spam_limiter: SpamLimiter,
    sync: SyncClient,
    server: SyncServer,
    pacing: Pacing,
    /// Whether the last height was decided by block sync, or no height has been decided yet.
    has_fetched: bool,
    /// A counter that makes each rebroadcast unique.
    repeat: u16,
    /// The output of the current step, which is emitted in this order: verdicts, WAL records, messages, other actions.
    verdicts: Vec<Action>,
    records: Vec<Bytes>,
    messages: Vec<Action>,
    actions: Vec<Action>,
}

impl Machine {
    /// Creates a state machine that resumes from the recovered files. If there is a `signer`, `recovered` must belong
    /// to its key.
    pub fn new(
        settings: ConsensusSettings,
        signer: Option<Box<dyn Signer>>,
        verifier: Arc<dyn Verifier>,
        recovered: RecoveredState,
    ) -> Self {
        let state = recovered.signing.unwrap_or_default();
        Self::with_guard(settings, signer.map(|signer| SigningGuard::new(signer, state)), verifier, recovered)
    }

    /// Creates a state machine whose key is held by an external signer. If the signer maintains its own sign state,
    /// `recovered` contains none.
    pub fn with_signer(
        settings: ConsensusSettings,
        signer: Box<dyn ValidatorSigner>,
        verifier: Arc<dyn Verifier>,
        recovered: RecoveredState,
    ) -> Self {
        let state = recovered.signing.unwrap_or_default();
        Self::with_guard(settings, Some(SigningGuard::with_signer(signer, state)), verifier, recovered)
    }

    fn with_guard(
        settings: ConsensusSettings,
        guard: Option<SigningGuard>,
        verifier: Arc<dyn Verifier>,
        recovered: RecoveredState,
    ) -> Self {
        let address = guard.as_ref().and_then(|guard| consensus_address(&guard.public_key())).unwrap_or_default();
        Self {
            random: SplitMix64::new(settings.seed),
            settings,
            verifier,
            signer: SignerState::new(guard, &recovered),
            address,
            now: Now::default(),
            height: None,
            halted_at: None,
            recovered,
            timers: Timers::default(),
            alarm_ms: None,
            missed: BTreeMap::new(),
            faulty: BTreeSet::new(),
            early: EarlyMessages::default(),
            spam_limiter: SpamLimiter::default(),
            sync: SyncClient::default(),
            server: SyncServer::default(),
            pacing: Pacing::default(),
            has_fetched: true,
            repeat: 0,
            verdicts: Vec::new(),
            records: Vec::new(),
            messages: Vec::new(),
            actions: Vec::new(),
        }
    }

    /// Processes one event and returns the actions to execute, in order.
    pub fn step(&mut self, now: Now, event: Event) -> Vec<Action> {
        if let Some(head) = self.halted_at {
            return self.step_halted(head, event);
        }
        self.now.monotonic_ms = self.now.monotonic_ms.max(now.monotonic_ms);
        self.now.unix_ms = now.unix_ms;
        match event {
            Event::StartHeight(start) => self.on_start_height(start),
            Event::WorkPending => self.on_work_pending(),
            Event::Alarm => self.alarm_ms = None,
            Event::Message { id, peer, topic, bytes } => self.on_message(id, peer, topic, bytes),
            Event::Built { height, round, block_hash, body } => self.on_built(height, round, block_hash, body),
            Event::Validated { height, block_hash, verdict } => self.on_validated(height, block_hash, verdict),
            Event::PeerHead { peer, head } => self.sync.on_head(peer, head),
            Event::PeerDisconnected { peer } => self.sync.on_disconnected(&peer),
            Event::Request { id, peer, bytes } => {
                let responses = self.server.on_request(id, peer, &bytes, self.head());
                self.actions.extend(responses);
            }
            Event::BlocksLoaded { id, blocks } => self.actions.extend(self.server.on_loaded(id, blocks)),
            Event::Response { id, peer, bytes } => {
                let current = self.current();
                let actions = self.sync.on_response(id, peer, &bytes, current);
                self.actions.extend(actions);
            }
            Event::RequestFailed { id, .. } => self.sync.on_failed(id, self.current()),
            Event::SignerReconnected { wal } => self.on_signer_reconnected(wal),
        }
        self.fire_timers();
        self.drive_sync();
        self.watch_stall();
        self.finish()
    }

    /// Stops taking part in consensus and block sync for good, because the node cannot execute the blocks after `head`.
    /// Call it in place of [`Event::StartHeight`]. The machine then only serves the blocks up to `head` to its peers.
    pub fn halt(&mut self, head: u64) {
        self.halted_at = Some(head);
    }

    fn step_halted(&mut self, head: u64, event: Event) -> Vec<Action> {
        match event {
            // A message may follow rules that this node does not know, so it neither forwards it nor blames the peer.
            Event::Message { id, .. } => vec![Action::Verdict { id, verdict: Verdict::Ignore }],
            Event::Request { id, peer, bytes } => self.server.on_request(id, peer, &bytes, head),
            Event::BlocksLoaded { id, blocks } => self.server.on_loaded(id, blocks).into_iter().collect(),
            _ => Vec::new(),
        }
    }

    /// Returns a summary of the consensus state.
    pub fn status(&self) -> MachineStatus {
        let height = self.height.as_ref().filter(|_| self.halted_at.is_none());
        let running = height.filter(|height| height.phase == HeightPhase::Running);
        MachineStatus {
            height: height.map_or(self.halted_at.map_or(0, |head| head.saturating_add(1)), |height| height.number),
            round: running.and_then(|height| height.core.round()).unwrap_or(0),
            step: match height.map(|height| &height.phase) {
                Some(HeightPhase::Running) => running.map_or("waiting", |height| height.core.step()),
                Some(HeightPhase::Decided) => "decided",
                None if self.halted_at.is_some() => "halted",
                _ => "waiting",
            },
            address: self.signer.guard.as_ref().map(|_| self.address),
            is_voting: height.is_some_and(|height| height.may_sign),
            target: self.sync.target(),
        }
    }

    /// Returns the lowest undecided height.
    fn current(&self) -> u64 {
        self.head().saturating_add(1)
    }

    /// Returns the last decided height.
    fn head(&self) -> u64 {
        match &self.height {
            None => 0,
            Some(height) if height.phase == HeightPhase::Decided => height.number,
            Some(height) => height.number.saturating_sub(1),
        }
    }

    fn notice(&mut self, notice: Notice) {
        self.actions.push(Action::Notice(notice));
    }

    /// Queues a message, which is broadcast after this step's WAL records are written.
    fn publish(&mut self, message: &GossipMessage) {
        let topic = if matches!(message, GossipMessage::Part(_)) { Topic::BlockParts } else { Topic::Consensus };
        self.repeat = self.repeat.wrapping_add(1);
        self.messages.push(Action::Publish { topic, bytes: message.encoded(self.repeat) });
    }

    /// Queues an entry for the WAL.
    fn record(&mut self, entry: &WalEntry) {
        if let Some(height) = &mut self.height {
            height.core_and_journal(&mut self.records).1.record(entry);
        }
    }

    /// Disables signing for the rest of this height.
    fn disable_signing(&mut self, reason: SigningDisabledReason) {
        let Some(height) = self.height.as_mut().filter(|height| height.may_sign) else { return };
        height.may_sign = false;
        height.disabled_reason = Some(reason);
        height.core.disable_signing();
        let number = height.number;
        self.notice(Notice::SigningDisabled { height: number, reason });
    }

    fn fire_timers(&mut self) {
        while let Some(timer) = self.timers.take_due(self.now.monotonic_ms) {
            match timer {
                Timer::Start => self.on_start_due(),
                Timer::Timeout { step, round } => self.on_timeout(step, round),
                Timer::Rebroadcast { round } => self.on_rebroadcast(round),
                Timer::Sync => {}
            }
        }
    }

    /// Orders the actions of the current step and updates the alarm.
    fn finish(&mut self) -> Vec<Action> {
        let mut actions = std::mem::take(&mut self.verdicts);
        let signed = self.height.as_ref().and_then(|height| self.signer.signed_state(height));
        let records = std::mem::take(&mut self.records);
        if let Some(height) = &self.height
            && (signed.is_some() || !records.is_empty())
        {
            actions.push(Action::Persist(Persist { height: height.number, records, signed }));
        }
        actions.append(&mut self.messages);
        actions.append(&mut self.actions);
        let now_ms = self.now.monotonic_ms;
        self.timers.set(Timer::Sync, self.sync.next_ms(now_ms, self.current()).max(now_ms.saturating_add(1)));
        if let Some(next_ms) = self.timers.next_ms()
            && self.alarm_ms != Some(next_ms)
        {
            self.alarm_ms = Some(next_ms);
            actions.push(Action::SetAlarm { at_ms: next_ms });
        }
        actions
    }

    /// Queues the verdict for a gossip message.
    fn verdict(&mut self, id: u64, verdict: Verdict) {
        self.verdicts.push(Action::Verdict { id, verdict });
    }
}

/// Starting a height.
impl Machine {
    /// Handles [`crate::Event::StartHeight`].
    fn on_start_height(&mut self, start: StartHeight) {
        let number = start.height;
        // The set rarely changes, and creating it decompresses every key.
        let hash = validator_set_hash(&start.validators);
        let unchanged = self.height.as_ref().filter(|height| height.set.hash() == hash);
        let set =
            match unchanged.map_or_else(|| ValidatorSet::new(&start.validators), |height| Ok((*height.set).clone())) {
                Ok(set) => set,
                Err(error) => {
                    let reason = error.to_string();
                    return self.notice(Notice::CoreError { height: number, reason });
                }
            };
        self.init_height(number, start.parent_timestamp_s, set);
    }

    /// Initializes the state of a height, replacing any existing state.
    fn init_height(&mut self, number: u64, parent_timestamp_s: u64, set: ValidatorSet) {
        if let Some(height) = &mut self.height {
            let evidence = height.core.take_evidence();
            self.actions.extend(evidence.into_iter().map(Action::StoreEquivocation));
        }
        self.faulty.retain(|address| set.get(address).is_some());

        let disabled_reason = self.signer.disabled_at(number, &set, &self.address);
        let may_sign = self.signer.guard.is_some() && disabled_reason.is_none() && set.get(&self.address).is_some();
        self.height = Some(HeightState {
            timeouts: self.height.as_ref().map(|height| height.timeouts.for_next_height()).unwrap_or_default(),
            follows_fetched: std::mem::take(&mut self.has_fetched),
            disabled_reason,
            ..HeightState::new(number, parent_timestamp_s, set, self.address, may_sign, self.now.monotonic_ms)
        });
        if let Some(reason) = disabled_reason {
            self.notice(Notice::SigningDisabled { height: number, reason });
        }

        self.pacing.work_is_pending = false;
        self.timers.cancel_rounds();
        self.sync.on_height(number);
        self.start_replay();
        self.schedule_start();

        // The buffered messages come last, so that a replay passes the inputs of the WAL to the core before them.
        for early in self.early.take() {
            self.on_message(early.id, early.peer, early.topic, early.bytes);
        }
    }

    /// Handles [`crate::Event::WorkPending`].
    fn on_work_pending(&mut self) {
        self.pacing.work_is_pending = true;
        self.schedule_start();
    }

    /// Schedules the start of the height. Messages from other validators may start it earlier.
    fn schedule_start(&mut self) {
        let Some(height) = self.height.as_ref().filter(|height| height.phase == HeightPhase::Waiting) else { return };
        match self.pacing.start_ms(&self.settings, self.now, height.parent_timestamp_s) {
            Some(start_ms) => self.timers.set(Timer::Start, start_ms),
            None => self.timers.cancel(Timer::Start),
        }
    }

    /// Starts the height when its start timer expires, unless block sync is about to deliver it.
    fn on_start_due(&mut self) {
        let is_waiting = self.height.as_ref().is_some_and(|height| height.phase == HeightPhase::Waiting);
        if is_waiting && self.is_catching_up() {
            // The network has already decided this height, so running a round would be wasted work.
            self.timers.set(Timer::Start, self.now.monotonic_ms.saturating_add(CATCHING_UP_MS));
        } else if is_waiting {
            self.start_rounds();
        }
    }

    /// Returns whether this height is being downloaded and the previous one was too.
    ///
    /// A peer's claim to be ahead is not enough, because a false claim would then halt consensus at no cost.
    fn is_catching_up(&self) -> bool {
        self.height.as_ref().is_some_and(|height| {
            let waited_ms = self.now.monotonic_ms.saturating_sub(height.since_ms);
            height.follows_fetched && waited_ms < CATCHING_UP_MS_MAX && self.sync.is_catching_up(height.number)
        })
    }

    /// Records a vote that arrived before the height started, and starts the height once more than a third of the power
    /// has voted.
    fn on_early_vote(&mut self, voter: Address) {
        let Some(height) = self.height.as_mut().filter(|height| height.phase == HeightPhase::Waiting) else { return };
        height.early_voters.insert(voter);
        let power = height.early_voters.iter().filter_map(|address| height.set.get(address));
        let power = power.fold(0_u64, |sum, member| sum.saturating_add(member.power));
        if height.set.has_honest(power) {
            self.start_rounds();
        }
    }

    /// Starts the first round.
    fn start_rounds(&mut self) {
        let Some(height) = self.height.as_mut().filter(|height| height.phase == HeightPhase::Waiting) else { return };
        height.phase = HeightPhase::Running;
        height.started_ms = Some(self.now.monotonic_ms);
        self.pacing.last_started_ms = Some(self.now.monotonic_ms);
        self.timers.cancel(Timer::Start);
        self.start_core(false);
        self.feed_queued();
    }

    /// Passes the queued inputs to the core.
    fn feed_queued(&mut self) {
        let queued = self.height.as_mut().map(|height| std::mem::take(&mut height.queued)).unwrap_or_default();
        for input in queued {
            self.feed(input);
        }
    }
}

/// Incoming gossip messages, which are verified once and then passed to the core.
impl Machine {
    /// Decodes a gossip message and processes, buffers or drops it according to its height.
    fn on_message(&mut self, id: u64, peer: PeerId, topic: Topic, bytes: Bytes) {
        let message = match GossipMessage::decode(&bytes) {
            Ok(message) if (topic == Topic::BlockParts) == matches!(message, GossipMessage::Part(_)) => message,
            _ => {
                self.verdict(id, Verdict::Reject);
                return self.actions.push(Action::Report { peer, offense: Offense::MalformedMessage });
            }
        };

        let current = self.current();
        let is_open = self.height.as_ref().is_some_and(|height| height.phase != HeightPhase::Decided);
        if message.height() == current && is_open {
            let content = message.content_id(&bytes);
            let verdict = match self.on_current(message) {
                Verdict::Accept if !self.should_forward(content) => Verdict::Ignore,
                verdict => verdict,
            };
            match verdict {
                Verdict::Reject => self.actions.push(Action::Report { peer, offense: Offense::BadSignature }),
                Verdict::Ignore if topic == Topic::Consensus => self.on_spam(peer),
                _ => {}
            }
            return self.verdict(id, verdict);
        }
        if message.height() < current && topic == Topic::Consensus {
            self.on_spam(peer);
            return self.verdict(id, Verdict::Ignore);
        }

        // Buffer only the height that will start next.
        let early = if is_open { current.saturating_add(1) } else { current };
        if message.height() > early {
            self.sync.poll_soon(current);
        }
        let is_buffered = message.height() == early && self.early.push(EarlyMessage { id, peer, topic, bytes });
        if !is_buffered {
            self.verdict(id, Verdict::Ignore);
        }
    }

    fn on_current(&mut self, message: GossipMessage) -> Verdict {
        match message {
            GossipMessage::Vote(vote) => self.on_vote(vote),
            GossipMessage::Proposal(proposal) => self.on_proposal(proposal),
            GossipMessage::Polka(polka) => self.on_polka(polka),
            GossipMessage::RoundProof(proof) => self.on_round_proof(proof),
            GossipMessage::Part(part) => self.on_part(part),
        }
    }

    /// Processes a vote, or sets it aside unverified if it only adds to the polka on which this node has locked.
    ///
    /// Such a prevote changes nothing here, and this node has already forwarded a quorum of them. A second prevote of
    /// the same validator and round is either a rebroadcast, so a node may need it, or evidence. Both are processed then.
    fn on_vote(&mut self, vote: SignedVote) -> Verdict {
        let Some(height) = &mut self.height else { return Verdict::Ignore };
        if vote.kind == VoteKind::Prevote && vote.validator != self.address {
            let key = (vote.round, vote.validator);
            if let Some(first) = height.surplus_prevotes.remove(&key) {
                self.process_vote(first);
            } else if height.is_surplus(&vote) {
                height.surplus_prevotes.insert(key, vote);
                return Verdict::Ignore;
            }
        }
        self.process_vote(vote)
    }

    fn process_vote(&mut self, vote: SignedVote) -> Verdict {
        let Some(height) = &self.height else { return Verdict::Ignore };
        if height.is_too_far(vote.round) {
            return Verdict::Ignore;
        }
        match height.seen.vote(&vote) {
            Novelty::Duplicate => {
                self.on_validator_seen(vote.validator);
                return Verdict::Accept; // Forward it to peers that missed it.
            }
            Novelty::Redundant => return Verdict::Ignore,
            Novelty::New => {}
        }
        if !vote.is_authentic(&self.settings.chain, &height.set, self.verifier.as_ref()) {
            return Verdict::Reject;
        }
        self.on_validator_seen(vote.validator);
        if vote.validator == self.address {
            let step = match vote.kind {
                VoteKind::Prevote => SignedStep::Prevote,
                VoteKind::Precommit => SignedStep::Precommit,
            };
            self.on_own_signature(step, vote.round, vote.digest(&self.settings.chain));
        }
        if self.height.as_mut().is_some_and(|height| height.seen.record_vote(&vote)) {
            self.on_fault(vote.validator);
        }
        self.feed(Input::Vote(core_vote(&vote)));
        self.on_early_vote(vote.validator);
        Verdict::Accept
    }

    fn on_proposal(&mut self, proposal: SignedProposal) -> Verdict {
        let Some(height) = &self.height else { return Verdict::Ignore };
        if height.is_too_far(proposal.round) {
            return Verdict::Ignore;
        }
        let has_polka = height.has_polka(proposal.block_hash);
        match height.seen.proposal(&proposal, has_polka) {
            Novelty::Duplicate => return Verdict::Accept,
            Novelty::Redundant => return Verdict::Ignore,
            Novelty::New => {}
        }
        let expected_proposer = height.set.proposer(height.number, proposal.round).address;
        let is_authentic = proposal.proposer == expected_proposer
            && proposal.is_authentic(&self.settings.chain, &height.set, self.verifier.as_ref());
        if !is_authentic {
            return Verdict::Reject;
        }
        if proposal.proposer == self.address {
            self.on_own_signature(SignedStep::Proposal, proposal.round, proposal.digest(&self.settings.chain));
        }
        if self.height.as_mut().is_some_and(|height| height.seen.record_proposal(&proposal)) {
            self.on_fault(proposal.proposer);
        }
        self.on_proposer_alive(proposal.round, proposal.proposer);
        if proposal.round == 0 {
            self.start_rounds();
        }
        if proposal.polka_round.is_none() {
            self.on_offered(proposal.block_hash, proposal.round);
        } else if let Some(height) = &mut self.height {
            height.record_reproposed(proposal.block_hash);
        }
        self.feed(Input::Proposal(core_proposal(&proposal)));
        Verdict::Accept
    }

    fn on_polka(&mut self, polka: Polka) -> Verdict {
        let Some(height) = &self.height else { return Verdict::Ignore };
        if height.seen.has_polka(polka.round, polka.block_hash) {
            return Verdict::Ignore;
        }
        if !polka.is_authentic(&self.settings.chain, &height.set, self.verifier.as_ref()) {
            return Verdict::Reject;
        }
        self.start_rounds();
        if let Some(height) = &mut self.height {
            height.seen.record_polka(polka.round, polka.block_hash);
            height.polkas.insert(polka.block_hash);
        }
        // Re-evaluate first. Otherwise the core would react to the polka with a stale verdict on the block.
        self.reevaluate();
        self.feed(Input::PolkaCertificate(core_polka(&polka)));
        Verdict::Accept
    }

    fn on_round_proof(&mut self, proof: RoundProof) -> Verdict {
        let Some(height) = &self.height else { return Verdict::Ignore };
        let round = height.core.round().unwrap_or(0);
        let is_past = match proof.kind {
            RoundProofKind::Skip => proof.round <= round,
            RoundProofKind::Precommits => proof.round < round,
        };
        if is_past || height.seen.has_proof(proof.kind, proof.round) {
            return Verdict::Ignore;
        }
        if !proof.is_authentic(&self.settings.chain, &height.set, self.verifier.as_ref()) {
            return Verdict::Reject;
        }
        if let Some(height) = &mut self.height {
            height.seen.record_proof(proof.kind, proof.round);
        }
        self.start_rounds();
        self.feed(Input::RoundCertificate(core_round_certificate(&proof)));
        Verdict::Accept
    }

    /// Returns whether a message with this content ID should be forwarded now.
    fn should_forward(&mut self, content: B256) -> bool {
        let now_ms = self.now.monotonic_ms;
        self.height.as_mut().is_some_and(|height| height.seen.should_forward(content, now_ms))
    }

    /// Charges a stale or redundant message to a peer, and reports the peer if it exceeds its rate limit.
    fn on_spam(&mut self, peer: PeerId) {
        let validators = self.height.as_ref().map_or(1, |height| height.set.members().len());
        if !self.spam_limiter.charge(&peer, self.now.monotonic_ms, validators) {
            self.actions.push(Action::Report { peer, offense: Offense::Spam });
        }
    }

    /// Checks a received message that is signed with this node's key. If this node did not sign it, the key is in use
    /// elsewhere.
    fn on_own_signature(&mut self, step: SignedStep, round: u32, digest: B256) {
        let Some(height) = &self.height else { return };
        // Several nodes may share a signer that has its own sign state, and that signer prevents double signing.
        if self.signer.guard.as_ref().is_some_and(SigningGuard::owns_sign_state) {
            return;
        }
        // A node that cannot sign at this height may have lost its WAL, and so may not recognize its own messages.
        if !height.may_sign || height.own.contains(&(step, round, digest)) {
            return;
        }
        let number = height.number;
        self.signer.key_in_use_elsewhere = true;
        self.notice(Notice::KeyInUseElsewhere { height: number, round });
        self.disable_signing(SigningDisabledReason::KeyInUseElsewhere);
    }
}

/// Building, streaming, reassembling and validating the blocks of the current height.
impl Machine {
    /// Proposes a block that the driver has built.
    fn on_built(&mut self, number: u64, round: u32, block_hash: B256, bytes: Bytes) {
        let Some(height) = self.height.as_mut().filter(|height| height.number == number) else { return };
        height.on_executed(Execution::Build { round }, self.now.monotonic_ms);
        let fits = (1..=params::BLOCK_BODY_BYTES_MAX).contains(&bytes.len()) && block_hash != B256::ZERO;
        let is_due = height.phase == HeightPhase::Running && height.core.round() == Some(round);
        if !is_due || !fits {
            return;
        }
        height.evict_if_full();
        // Another validator may have predicted this block and sent it first. Replace that entry with our own.
        let is_logged = height.bodies.get(&block_hash).is_some_and(|body| body.is_logged);
        let body = CandidateBlock::built(bytes, round, is_logged);
        height.bodies.insert(block_hash, body);
        self.write_body_to_wal(block_hash);
        self.feed(Input::Propose(local_value(number, round, block_hash)));
    }

    /// Validates a block part and adds it to its body.
    fn on_part(&mut self, part: BlockPart) -> Verdict {
        let Some(height) = &mut self.height else { return Verdict::Ignore };
        let head = part.head;
        let round = height.core.round().unwrap_or(0);
        let novelty = height.seen.head(&head);
        if novelty == Novelty::Redundant || head.round > round.saturating_add(PART_ROUNDS_AHEAD_MAX) {
            return Verdict::Ignore;
        }

        // A known header has been verified before, so only the part itself is checked.
        let proposer = height.set.proposer(height.number, head.round).clone();
        let is_authentic = part.matches_root()
            && (novelty == Novelty::Duplicate
                || head.is_authentic(&self.settings.chain, &proposer.public_key, self.verifier.as_ref()));
        if !is_authentic {
            return Verdict::Reject;
        }
        height.seen.record_header(head);
        self.on_proposer_alive(head.round, proposer.address);
        if head.round == 0 {
            self.start_rounds();
        }

        let Some(height) = &mut self.height else { return Verdict::Ignore };
        if height.bodies.contains_key(&head.block_hash) {
            self.on_offered(head.block_hash, head.round);
            return Verdict::Accept; // Forward it to peers that lack the body.
        }
        if height.seen.is_finished(&head) {
            return Verdict::Ignore; // The body did not match its hash, or was evicted.
        }
        match height.assemblies.add(part, round) {
            PartOutcome::Stored | PartOutcome::Duplicate => Verdict::Accept,
            PartOutcome::NoCapacity => Verdict::Ignore,
            PartOutcome::Complete(bytes) => {
                self.on_body(head, bytes);
                Verdict::Accept
            }
        }
    }

    /// Stores a reassembled body and requests its validation.
    fn on_body(&mut self, head: PartsHeader, bytes: Bytes) {
        let Some(height) = &mut self.height else { return };
        height.seen.finish(&head);
        height.evict_if_full();
        let account = height.set.proposer(height.number, head.round).account;
        let body = CandidateBlock::received(bytes.clone(), head, account, self.now.unix_ms);
        height.bodies.insert(head.block_hash, body);
        let number = height.number;
        let block_hash = head.block_hash;
        height.stopwatch.start(Execution::Validate { block_hash }, self.now.monotonic_ms);
        self.actions.push(Action::Validate { height: number, block_hash, body: bytes, source: BlockSource::Proposal });
    }

    /// Records that the proposer of `round` offers this block as its own.
    ///
    /// If another validator offered the block earlier, it is evaluated again. Otherwise an attacker could get a block
    /// rejected by predicting it and sending it early.
    fn on_offered(&mut self, block_hash: B256, round: u32) {
        let Some(height) = &mut self.height else { return };
        let account = height.set.proposer(height.number, round).account;
        let Some(body) = height.bodies.get_mut(&block_hash).filter(|body| body.validity != Some(true)) else { return };
        if body.offered_by.insert(account) {
            body.complete_unix_ms = body.complete_unix_ms.map(|_| self.now.unix_ms);
        }
        if height.phase == HeightPhase::Running || height.phase == HeightPhase::Waiting {
            self.evaluate(block_hash);
        }
    }

    /// Handles the driver's validation result for a block.
    fn on_validated(&mut self, number: u64, block_hash: B256, verdict: BlockVerdict) {
        let Some(height) = self.height.as_mut() else { return };
        if height.number != number || height.phase == HeightPhase::Decided {
            return;
        }
        height.on_executed(Execution::Validate { block_hash }, self.now.monotonic_ms);
        if height.syncing.as_ref().is_some_and(|fetched| fetched.block.certificate.block_hash == block_hash) {
            return self.on_synced_validated(verdict);
        }

        let is_replay = height.phase == HeightPhase::Replaying;
        let Some(body) = height.bodies.get_mut(&block_hash) else { return };
        if body.state != BodyState::Validating {
            return;
        }
        let round = body.round;
        let proposer = height.core.proposer(round);
        match verdict {
            BlockVerdict::Valid { timestamp_s, author } => body.state = BodyState::Valid { timestamp_s, author },
            BlockVerdict::Invalid => {
                body.state = BodyState::Invalid;
                self.notice(Notice::InvalidProposal { height: number, round, block_hash });
            }
            // The real block may be valid and may still arrive intact.
            BlockVerdict::Mismatch => {
                height.bodies.remove(&block_hash);
                self.notice(Notice::InvalidProposal { height: number, round, block_hash });
            }
        }

        // The WAL has only blocks that this node once accepted, so in a replay a failure is not the proposer's fault.
        if !is_replay {
            if !matches!(verdict, BlockVerdict::Valid { .. }) {
                self.on_fault(proposer);
            }
            return self.evaluate(block_hash);
        }
        if !matches!(verdict, BlockVerdict::Valid { .. }) {
            self.disable_signing(SigningDisabledReason::WalBlockInvalid);
        }
        self.continue_replay();
    }

    /// Applies the rules for fresh proposals, and passes the block's validity to the core if it has changed.
    fn evaluate(&mut self, block_hash: B256) {
        let Some(height) = &mut self.height else { return };
        let number = height.number;
        let Some(Evaluation { validity, notice }) = height.evaluate(block_hash, self.now.monotonic_ms) else { return };
        if let Some(notice) = notice {
            self.notice(notice);
        }
        if validity.is_valid {
            self.on_valid_block(&validity.proposer);
            self.write_body_to_wal(block_hash);
        }
        self.feed(validity.input(number));
    }

    /// Re-evaluates the blocks that were rejected or deferred under the rules for fresh proposals, in case a polka now
    /// overrides those rules.
    fn reevaluate(&mut self) {
        let is_open = |height: &&HeightState| height.phase == HeightPhase::Running && !height.is_replay;
        let Some(height) = self.height.as_ref().filter(is_open) else { return };
        let rejected = height.bodies.iter().filter(|(_, body)| body.validity != Some(true));
        let rejected = rejected.filter(|(_, body)| matches!(body.state, BodyState::Valid { .. }));
        let rejected: Vec<B256> = rejected.map(|(block_hash, _)| *block_hash).collect();
        for block_hash in rejected {
            self.evaluate(block_hash);
        }
    }

    /// Writes a block body to the WAL before any vote depends on it.
    fn write_body_to_wal(&mut self, block_hash: B256) {
        let body = self.height.as_mut().and_then(|height| height.bodies.get_mut(&block_hash));
        let Some(body) = body.filter(|body| !body.is_logged) else { return };
        body.is_logged = true;
        let entry = WalEntry::Body { block_hash, body: body.bytes.clone() };
        self.record(&entry);
    }

    /// Broadcasts the parts of a block.
    ///
    /// If this node is the current proposer, it signs a new parts header. Otherwise it reuses the header that came with
    /// the parts. A re-proposed block needs a new header because the original proposer may have exhausted the header
    /// limit of its round.
    fn stream(&mut self, block_hash: B256) {
        let (Some(height), Some(guard)) = (&mut self.height, &mut self.signer.guard) else { return };
        let number = height.number;
        let round = height.core.round().unwrap_or(0);
        let is_proposer = height.core.proposer(round) == self.address;
        let Some(body) = height.bodies.get_mut(&block_hash) else { return };
        let is_signed_this_round = body.head.is_some_and(|head| head.round == round);
        if !is_signed_this_round && is_proposer && height.may_sign {
            let unsigned = PartsHeader::unsigned(number, round, block_hash, &body.bytes);
            let head = match guard.sign(&unsigned.statement(), &self.settings.chain) {
                Ok(signature) => PartsHeader { signature, ..unsigned },
                Err(error) => return self.on_unsigned(round, &error),
            };
            body.head = Some(head);
            height.seen.record_header(head);
        }
        let Some(head) = body.head else { return };
        for part in head.cut(&body.bytes.clone()) {
            self.publish(&GossipMessage::Part(part));
        }
    }
}

/// Feeding inputs to the Tendermint core, and executing its outputs.
impl Machine {
    /// Starts the core's first round.
    fn start_core(&mut self, is_restart: bool) {
        let Some(height) = &mut self.height else { return };
        let (core, journal) = height.core_and_journal(&mut self.records);
        let mut handler = EffectHandler {
            chain: &self.settings.chain,
            guard: self.signer.guard.as_mut(),
            journal,
            outputs: Vec::new(),
        };
        let outputs = core.start(is_restart, &mut handler);
        self.handle_outputs(outputs);
    }

    /// Passes a verified input to the core, or queues it if the height has not started.
    fn feed(&mut self, input: CoreInput) {
        let Some(height) = &mut self.height else { return };
        match height.phase {
            HeightPhase::Waiting | HeightPhase::Replaying => return height::queue(&mut height.queued, input),
            HeightPhase::Decided => return,
            HeightPhase::Running => {}
        }
        let (core, journal) = height.core_and_journal(&mut self.records);
        let mut handler = EffectHandler {
            chain: &self.settings.chain,
            guard: self.signer.guard.as_mut(),
            journal,
            outputs: Vec::new(),
        };
        let outputs = core.input(input, &mut handler);
        self.handle_outputs(outputs);
        self.reevaluate();
    }

    fn handle_outputs(&mut self, outputs: Vec<CoreOutput>) {
        for output in outputs {
            self.handle_output(output);
        }
    }

    fn handle_output(&mut self, output: CoreOutput) {
        let Some(height) = &mut self.height else { return };
        let number = height.number;
        match output {
            CoreOutput::CancelAll => self.timers.cancel_rounds(),
            CoreOutput::Cancel(timeout) => {
                if let Some(timer) = round_timer(&timeout) {
                    self.timers.cancel(timer);
                }
            }
            CoreOutput::Schedule(timeout) => self.schedule_timeout(&timeout),
            CoreOutput::Round { round, proposer } => self.on_round(round, proposer),
            CoreOutput::Publish(outgoing) => self.send(outgoing),
            CoreOutput::Restream { block_hash } => self.stream(block_hash),
            CoreOutput::Build { round } if !height.is_replay => self.request_block(round),
            // `resume_proposal` requests a block after the replay if one is still needed.
            CoreOutput::Build { .. } => {}
            CoreOutput::Decide(certificate) => self.decide(certificate),
            CoreOutput::Evidence(evidence) => {
                self.actions.extend(evidence.into_iter().map(Action::StoreEquivocation));
            }
            CoreOutput::Unsigned { round, error } => self.on_unsigned(round, &error),
            CoreOutput::Failed(reason) => {
                let is_replay = height.is_replay;
                self.notice(Notice::CoreError { height: number, reason });
                if is_replay {
                    self.disable_signing(SigningDisabledReason::WalCorrupt);
                }
            }
        }
    }

    /// Asks the driver to build a block for this round.
    fn request_block(&mut self, round: u32) {
        // The others wait only briefly for such a proposer, so with a full block it would miss every further slot.
        let seems_offline = self.seems_offline(self.address);
        let Some(height) = &mut self.height else { return };
        height.stopwatch.start(Execution::Build { round }, self.now.monotonic_ms);
        let budget_ms = height.timeouts.step_ms(RoundStep::Propose, seems_offline);
        self.actions.push(Action::Build { height: height.number, round, budget_ms });
    }

    fn seems_offline(&self, proposer: Address) -> bool {
        self.missed.get(&proposer).is_some_and(|missed| *missed >= MISSED_SLOTS_OFFLINE)
    }

    fn schedule_timeout(&mut self, timeout: &Timeout) {
        let (Some(timer), Some(height)) = (round_timer(timeout), &self.height) else { return };
        let step_timeout_ms = match timer {
            Timer::Timeout { step, round } => {
                let proposer = height.core.proposer(round);
                // A quorum precommitted nil, so this round cannot decide and the full timeout is unnecessary. A short
                // backoff keeps repeatedly rejected proposals from flooding the WAL and the network.
                if step == RoundStep::Precommit && height.core.has_nil_precommits(round) {
                    NIL_ROUND_STEP_MS.saturating_mul(round.into()).min(NIL_ROUND_MS_MAX)
                } else {
                    height.timeouts.step_ms(step, proposer != self.address && self.seems_offline(proposer))
                }
            }
            _ => rebroadcast_ms(height.rebroadcasts).saturating_add(self.random.below(REBROADCAST_JITTER_MS)),
        };
        self.timers.set(timer, self.now.monotonic_ms.saturating_add(step_timeout_ms));
    }

    /// Handles the expiry of a step timeout.
    fn on_timeout(&mut self, step: RoundStep, round: u32) {
        let Some(height) = self.height.as_mut().filter(|height| height.phase == HeightPhase::Running) else { return };
        // After a quorum precommitted nil, the timer is only a backoff, and more time would not have helped.
        if step != RoundStep::Precommit || !height.core.has_nil_precommits(round) {
            height.timeouts.on_slow_round(round);
        }
        let number = height.number;
        self.notice(Notice::Timeout { height: number, round, step });
        let entry = WalEntry::Timeout { step, round };
        if let Some(input) = entry.to_input(number) {
            self.feed(input);
        }
    }

    /// Rebroadcasts this node's messages while the round is undecided.
    fn on_rebroadcast(&mut self, round: u32) {
        let Some(height) = self.height.as_mut().filter(|height| height.phase == HeightPhase::Running) else { return };
        let own = height.own_proposal.filter(|own| Some(own.round) == height.core.round());
        let own = own.filter(|_| height.rebroadcasts < RESTREAMS_PER_ROUND_MAX);
        height.rebroadcasts = height.rebroadcasts.saturating_add(1);
        if let Some(proposal) = own {
            self.stream(proposal.block_hash);
            self.publish(&GossipMessage::Proposal(proposal));
        }
        self.feed(Input::TimeoutElapsed(Timeout::rebroadcast(Round::new(round))));
    }

    fn on_round(&mut self, round: u32, proposer: Address) {
        self.count_missed_proposal(round);
        let Some(height) = &mut self.height else { return };
        height.rebroadcasts = 0;
        let number = height.number;
        let ours = proposer == self.address;
        self.notice(Notice::Round { height: number, round, proposer, ours });
    }

    /// Counts the round before `round` as a missed proposer slot if nothing arrived from its proposer. Each round is
    /// counted at most once.
    fn count_missed_proposal(&mut self, round: u32) {
        let Some(last) = round.checked_sub(1) else { return };
        let Some(height) = &mut self.height else { return };
        if height.is_replay || height.proposed.contains(&last) || height.missed >= Some(last) {
            return;
        }
        height.missed = Some(last);
        let number = height.number;
        let proposer = height.core.proposer(last);
        let missed = self.missed.entry(proposer).or_default();
        *missed = missed.saturating_add(1);
        let consecutive = *missed;
        self.notice(Notice::MissedProposal { height: number, round: last, proposer, consecutive });
    }

    /// Records that the proposer of a round is online. A faulty proposer must first propose a valid block.
    fn on_proposer_alive(&mut self, round: u32, proposer: Address) {
        if self.faulty.contains(&proposer) {
            return;
        }
        self.missed.remove(&proposer);
        if let Some(height) = &mut self.height {
            height.proposed.insert(round);
        }
    }

    /// Marks a validator as faulty because it double signed or sent an invalid block. Its proposer slots at this height
    /// count as missed, so it soon gets the same short timeout as an offline proposer.
    fn on_fault(&mut self, validator: Address) {
        self.faulty.insert(validator);
        if let Some(height) = &mut self.height {
            let core = &height.core;
            height.proposed.retain(|round| core.proposer(*round) != validator);
        }
    }

    /// Clears a validator's fault and missed slots after it proposed a valid block.
    fn on_valid_block(&mut self, proposer: &Address) {
        self.faulty.remove(proposer);
        self.missed.remove(proposer);
    }

    /// Broadcasts a message from the core. A fresh proposal from this node is preceded by its block parts.
    fn send(&mut self, outgoing: OutgoingMessage) {
        let Some(height) = &mut self.height else { return };
        let message = match outgoing {
            OutgoingMessage::Vote(vote) => {
                if vote.validator == self.address {
                    let step = match vote.kind {
                        VoteKind::Prevote => SignedStep::Prevote,
                        VoteKind::Precommit => SignedStep::Precommit,
                    };
                    height.own.insert((step, vote.round, vote.digest(&self.settings.chain)));
                }
                GossipMessage::Vote(vote)
            }
            OutgoingMessage::Proposal(proposal) => {
                if proposal.proposer == self.address {
                    let digest = proposal.digest(&self.settings.chain);
                    height.own.insert((SignedStep::Proposal, proposal.round, digest));
                    height.own_proposal = Some(proposal);
                    height.proposed.insert(proposal.round);
                    self.missed.remove(&self.address);
                    if proposal.polka_round.is_none() {
                        self.stream(proposal.block_hash);
                    }
                }
                GossipMessage::Proposal(proposal)
            }
            OutgoingMessage::Polka(polka) => GossipMessage::Polka(polka),
            OutgoingMessage::RoundProof(proof) => GossipMessage::RoundProof(proof),
        };
        self.publish(&message);
    }
}

/// Completing a height, either through consensus rounds or through block sync.
impl Machine {
    /// Completes the height with a certificate from the core.
    fn decide(&mut self, certificate: CommitCertificate) {
        let Some(height) = self.height.as_ref().filter(|height| height.phase != HeightPhase::Decided) else { return };
        let body = height.bodies.get(&certificate.block_hash).map(|body| body.bytes.clone());
        match body {
            Some(body) => self.end_height(certificate, body),
            // This should be unreachable, because the core decides only validated blocks. Block sync would recover from
            // it.
            None => {
                let reason = "the body of the decided block is missing".to_owned();
                self.notice(Notice::CoreError { height: certificate.height, reason });
            }
        }
    }

    fn end_height(&mut self, certificate: CommitCertificate, body: Bytes) {
        self.count_missed_proposal(certificate.round);
        let Some(height) = &mut self.height else { return };
        height.phase = HeightPhase::Decided;
        let elapsed_ms = height.started_ms.map_or(0, |started_ms| self.now.monotonic_ms.saturating_sub(started_ms));
        let missing = certificate.missing(&height.set);
        let number = height.number;
        let round = certificate.round;
        let block_hash = certificate.block_hash;
        let evidence = height.core.take_evidence();
        // The bodies and parts are no longer needed.
        height.bodies.clear();
        height.assemblies = Default::default();
        self.timers.cancel_rounds();
        self.timers.cancel(Timer::Start);
        self.actions.extend(evidence.into_iter().map(Action::StoreEquivocation));
        self.notice(Notice::Decided { height: number, round, block_hash, elapsed_ms, missing });
        self.actions.push(Action::Decide { certificate, body, following: self.sync.following(number) });
    }

    /// Applies a downloaded block if one is ready, and requests missing blocks from peers.
    fn drive_sync(&mut self) {
        let current = self.current();
        // Sync cannot start until the local height is known.
        if self.height.is_none() {
            return;
        }
        self.take_fetched();
        let actions = self.sync.drive(self.now.monotonic_ms, current, &mut self.random);
        self.actions.extend(actions);
    }

    /// Decides the current height with a downloaded block, if one is available and its certificate is valid.
    fn take_fetched(&mut self) {
        loop {
            let Some(height) = self.height.as_mut() else { return };
            let is_open = matches!(height.phase, HeightPhase::Waiting | HeightPhase::Running);
            if !is_open || height.is_stuck || height.syncing.is_some() {
                return;
            }
            let number = height.number;
            let Some(fetched) = self.sync.ready(number).cloned() else { return };
            let certificate = &fetched.block.certificate;
            let block_hash = certificate.block_hash;
            if certificate.verify(&self.settings.chain, &height.set, self.verifier.as_ref()).is_err() {
                self.sync.on_invalid_block(&fetched.peer, number);
                self.actions.push(Action::Report { peer: fetched.peer, offense: Offense::InvalidBlock });
                continue;
            }
            match height.bodies.get(&block_hash).map(|body| (body.state, body.bytes.clone())) {
                Some((BodyState::Valid { .. }, body)) => {
                    self.has_fetched = true;
                    return self.end_height(fetched.block.certificate, body);
                }
                // Validation is in progress. This check runs again when the result arrives.
                Some((BodyState::Validating, _)) => return,
                Some((BodyState::Invalid, _)) => return self.stop_at(number, block_hash),
                None => {}
            }
            let body = fetched.block.body.clone();
            height.syncing = Some(fetched);
            let target = self.sync.target();
            if target > number {
                self.notice(Notice::Syncing { height: number, target });
            }
            return self.actions.push(Action::Validate { height: number, block_hash, body, source: BlockSource::Sync });
        }
    }

    /// Handles the driver's validation result for a downloaded block.
    fn on_synced_validated(&mut self, verdict: BlockVerdict) {
        let Some(height) = self.height.as_mut() else { return };
        let Some(fetched) = height.syncing.take() else { return };
        let number = height.number;
        let block_hash = fetched.block.certificate.block_hash;
        match verdict {
            BlockVerdict::Valid { .. } => {
                self.has_fetched = true;
                self.end_height(fetched.block.certificate, fetched.block.body);
            }
            BlockVerdict::Mismatch => {
                self.sync.on_invalid_block(&fetched.peer, number);
                self.actions.push(Action::Report { peer: fetched.peer, offense: Offense::InvalidBlock });
            }
            BlockVerdict::Invalid => self.stop_at(number, block_hash),
        }
    }

    /// Stops advancing, because a quorum decided a block that this node considers invalid.
    fn stop_at(&mut self, number: u64, block_hash: B256) {
        if let Some(height) = &mut self.height {
            height.is_stuck = true;
        }
        self.notice(Notice::DecidedBlockInvalid { height: number, block_hash });
    }
}

/// Replaying the WAL of the current height after a restart.
///
/// The driver first validates the blocks in the WAL, to restore their execution results. The core then receives all
/// inputs in their original order, and so reaches the same votes, lock and round. Votes in the WAL are rebroadcast with
/// their original signatures. If the replay does not reach the lock in the sign state, the WAL is unreliable and the
/// node does not sign at this height.
impl Machine {
    /// Loads the WAL of this height, if there is one, and requests validation of its blocks.
    fn start_replay(&mut self) {
        let wal = std::mem::take(&mut self.recovered.wal);
        let Some(height) = self.height.as_mut().filter(|height| height.may_sign) else { return };
        if wal.height != height.number || wal.records.is_empty() {
            return;
        }
        let Ok(entries) = wal.records.iter().map(WalEntry::decode).collect::<Result<Vec<_>, _>>() else {
            return self.disable_signing(SigningDisabledReason::WalCorrupt);
        };
        height.load_wal(entries, &wal.records, self.now.monotonic_ms, &mut self.actions);
        if let Some(guard) = &mut self.signer.guard {
            height.learn_signatures(guard, self.address, &self.settings.chain);
        }
        self.continue_replay();
    }

    /// Replays the WAL once all of its blocks have been validated.
    fn continue_replay(&mut self) {
        let Some(height) = self.height.as_mut().filter(|height| height.phase == HeightPhase::Replaying) else { return };
        if height.bodies.values().any(|body| body.state == BodyState::Validating) {
            return;
        }
        let entries = std::mem::take(&mut height.replay);
        let inputs: Vec<CoreInput> = entries.iter().filter_map(|entry| entry.to_input(height.number)).collect();
        height.restore(&entries);

        // If a block of the WAL failed validation, signing is disabled by now, and the height starts without a replay.
        if height.may_sign {
            self.pacing.last_started_ms = Some(self.now.monotonic_ms);
            height.started_ms = Some(self.now.monotonic_ms);
            height.phase = HeightPhase::Running;
            height.is_replay = true;
            self.start_core(true);
            self.replay(inputs);
            if let Some(height) = &mut self.height {
                height.is_replay = false;
            }
            self.check_lock();
            self.resume_proposal(&entries);
        } else if let Some(height) = &mut self.height {
            height.phase = HeightPhase::Waiting;
            self.start_rounds();
        }
        self.feed_queued();
    }

    fn replay(&mut self, inputs: Vec<CoreInput>) {
        if let Some(height) = &mut self.height {
            height.core.start_replay(&inputs);
        }
        for input in inputs {
            self.feed(input);
        }
        if let Some(height) = &mut self.height {
            height.core.end_replay();
        }
    }

    /// Disables signing if the replayed lock is behind, or conflicts with, the lock in the sign state.
    fn check_lock(&mut self) {
        let (Some(height), Some(guard)) = (&self.height, &self.signer.guard) else { return };
        let state = guard.state();
        let recorded = state.locked.filter(|_| state.height == height.number);
        let is_behind = recorded.is_some_and(|recorded| {
            height.core.locked().is_none_or(|(round, block_hash)| {
                round < recorded.round || (round == recorded.round && block_hash != recorded.block_hash)
            })
        });
        if is_behind {
            self.disable_signing(SigningDisabledReason::WalBehindSignState);
        }
    }

    /// Rebroadcasts this node's proposal for the current round, or creates one if the round is still in the propose
    /// step.
    fn resume_proposal(&mut self, entries: &[WalEntry]) {
        let Some(height) = self.height.as_ref().filter(|height| height.phase == HeightPhase::Running) else { return };
        let Some(round) = height.core.round().filter(|_| height.may_sign) else { return };
        if height.core.proposer(round) != self.address {
            return;
        }
        let number = height.number;
        if let Some(proposal) = own_proposal(entries, round, self.address) {
            if let Some(height) = &mut self.height {
                height.own_proposal = Some(proposal);
            }
            self.stream(proposal.block_hash);
            return self.publish(&GossipMessage::Proposal(proposal));
        }
        if !height.core.is_proposing() {
            return;
        }
        match built_block(entries, round, self.address).filter(|block_hash| height.bodies.contains_key(block_hash)) {
            Some(block_hash) => self.feed(Input::Propose(local_value(number, round, block_hash))),
            None => self.request_block(round),
        }
    }
}

/// Signing failures and signer outages.
///
/// If a remote signer rejects a request or is unreachable, the node stops signing at that height and behaves like a
/// follower. When the signer reconnects, the height restarts from the WAL as it would after a process restart. The core
/// then reaches the same votes and requests the missing signature again.
impl Machine {
    /// Disables signing after a vote, proposal or parts header could not be signed.
    fn on_unsigned(&mut self, round: u32, error: &ConsensusError) {
        let Some(number) = self.height.as_ref().map(|height| height.number) else { return };
        let reason = match error {
            ConsensusError::DoubleSign { .. } | ConsensusError::BelowWatermark { .. } => {
                self.notice(Notice::DoubleSignPrevented { height: number, round });
                SigningDisabledReason::WalBehindSignState
            }
            ConsensusError::SignerUnavailable { .. } => {
                self.signer.is_unavailable = true;
                SigningDisabledReason::SignerUnavailable
            }
            ConsensusError::File { .. } | ConsensusError::WriteFailed => {
                // This empty write fails in the driver, which then exits the process.
                self.actions.push(Action::Persist(Persist { height: number, records: Vec::new(), signed: None }));
                SigningDisabledReason::WalCorrupt
            }
            rejection => {
                self.notice(Notice::SignerRejected { height: number, round, reason: rejection.to_string() });
                SigningDisabledReason::SignerRejected
            }
        };
        self.disable_signing(reason);
    }

    /// Restarts the height from the WAL if a signer outage interrupted it.
    fn on_signer_reconnected(&mut self, wal: RecoveredWal) {
        if !std::mem::take(&mut self.signer.is_unavailable) {
            return;
        }
        let is_open = |height: &&HeightState| {
            height.phase != HeightPhase::Decided
                && height.disabled_reason == Some(SigningDisabledReason::SignerUnavailable)
        };
        let Some(height) = self.height.as_ref().filter(is_open) else { return };
        let number = height.number;
        let parent_timestamp_s = height.parent_timestamp_s;
        let set = (*height.set).clone();
        let is_due = height.started_ms.is_some() || self.pacing.work_is_pending;
        self.recovered.wal = wal;
        self.init_height(number, parent_timestamp_s, set);
        if is_due {
            self.on_work_pending();
        }
    }
}

/// Stalled heights.
impl Machine {
    /// Records the time of a valid vote from a validator.
    fn on_validator_seen(&mut self, validator: Address) {
        let now_ms = self.now.monotonic_ms;
        if let Some(height) = &mut self.height {
            height.stall.on_vote(validator, now_ms);
        }
    }

    /// Emits [`Notice::Stalled`] periodically while the height remains undecided.
    fn watch_stall(&mut self) {
        if self.is_catching_up() {
            return;
        }
        let Some(height) = self.height.as_mut().filter(|height| height.phase == HeightPhase::Running) else { return };
        if let Some(notice) = height.stall_notice(self.address, self.now.monotonic_ms) {
            self.notice(notice);
        }
    }
}

/// Returns the timer that corresponds to a core timeout.
fn round_timer(timeout: &Timeout) -> Option<Timer> {
    let round = timeout.round.as_u32()?;
    match timeout.kind {
        TimeoutKind::Rebroadcast => Some(Timer::Rebroadcast { round }),
        kind => timeout_step(kind).map(|step| Timer::Timeout { step, round }),
    }
}
