//! Defines [`HeightState`], the state of the current height.
use super::{
    blocks::{BODIES_MAX, BodyState, CandidateBlock, Objection, late_by},
    seen::SeenMessages,
    stall::StallWatch,
    stopwatch::{Execution, Stopwatch},
};
use crate::{
    ValidatorSet,
    action::{Action, BlockSource},
    core::{Core, CoreInput, CoreSet},
    message::{SignedProposal, SignedVote},
    notice::{Notice, SigningDisabledReason},
    parts::Assemblies,
    sign_state::{SignedStep, SigningGuard},
    signing::{ChainIdentity, VoteKind},
    sync::FetchedBlock,
    timing::StepTimeouts,
    wal::{BlockValidity, WalBuffer, WalEntry},
};
use alloy_primitives::{Address, B256, keccak256};
use bytes::Bytes;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// The maximum number of verified inputs queued before the height starts. It allows several messages per validator.
pub(crate) const QUEUED_INPUTS_MAX: usize = 4096;
/// The maximum number of rounds ahead of the current one for which votes are accepted. It matches the core's limit.
pub(crate) const ROUNDS_AHEAD_MAX: u32 = 10;
/// The maximum number of re-proposed blocks tracked per height. Honest proposers produce one or two.
pub(crate) const REPROPOSED_MAX: usize = 64;

/// The lifecycle phase of a height.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum HeightPhase {
    /// The height has not started.
    Waiting,
    /// The blocks in the WAL are being validated, after which the WAL is replayed.
    Replaying,
    /// Consensus rounds are in progress.
    Running,
    /// The height is decided.
    Decided,
}

/// The consensus state of one height.
pub(super) struct HeightState {
    pub(super) number: u64,
    pub(super) parent_timestamp_s: u64,
    /// The monotonic time at which the parent became known, in milliseconds.
    pub(super) since_ms: u64,
    /// Whether the parent came from block sync or was the head at startup.
    pub(super) follows_fetched: bool,
    pub(super) set: Arc<ValidatorSet>,
    pub(super) core: Core,
    pub(super) phase: HeightPhase,
    pub(super) may_sign: bool,
    /// The reason why signing is disabled, if this node is a validator.
    pub(super) disabled_reason: Option<SigningDisabledReason>,
    /// Whether the current inputs come from the WAL.
    pub(super) is_replay: bool,
    pub(super) started_ms: Option<u64>,
    pub(super) timeouts: StepTimeouts,
    pub(super) stopwatch: Stopwatch,
    /// Verified inputs that arrived before the height started.
    pub(super) queued: Vec<CoreInput>,
    /// The validators that voted at this height before it started locally.
    pub(super) early_voters: BTreeSet<Address>,
    pub(super) bodies: BTreeMap<B256, CandidateBlock>,
    pub(super) assemblies: Assemblies,
    /// The blocks whose proposal refers to an earlier polka. This node may not have seen that polka.
    pub(super) reproposed: BTreeSet<B256>,
    /// The blocks for which a polka message was received.
    pub(super) polkas: BTreeSet<B256>,
    /// The rounds whose proposer sent a proposal or a block part.
    pub(super) proposed: BTreeSet<u32>,
    /// The last round that was counted as a missed proposer slot.
    pub(super) missed: Option<u32>,
    /// The verified messages of this height, for deduplication and per-validator limits.
    pub(super) seen: SeenMessages,
    /// The unverified prevotes that arrived after a polka, by round and validator.
    pub(super) surplus_prevotes: BTreeMap<(u32, Address), SignedVote>,
    pub(super) stall: StallWatch,
    /// The step, round and digest of each message that this node has signed.
    pub(super) own: BTreeSet<(SignedStep, u32, B256)>,
    pub(super) own_proposal: Option<SignedProposal>,
    /// The number of rebroadcasts in the current round.
    pub(super) rebroadcasts: u32,
    /// The number of WAL records at this height.
    pub(super) records: u32,
    /// The hashes of the WAL payloads being replayed.
    pub(super) logged: BTreeSet<B256>,
    pub(super) replay: Vec<WalEntry>,
    /// The downloaded block that is being validated.
    pub(super) syncing: Option<FetchedBlock>,
    /// Whether a quorum decided a block that this node considers invalid.
    pub(super) is_stuck: bool,
}

impl HeightState {
    /// Creates a height that has not started. `address` is the consensus address of this node.
    pub(super) fn new(
        number: u64,
        parent_timestamp_s: u64,
        set: ValidatorSet,
        address: Address,
        may_sign: bool,
        now_ms: u64,
    ) -> Self {
        let set = Arc::new(set);
        Self {
            number,
            parent_timestamp_s,
            since_ms: now_ms,
            follows_fetched: false,
            core: Core::new(number, CoreSet::new(Arc::clone(&set)), address, may_sign),
            set,
            phase: HeightPhase::Waiting,
            may_sign,
            disabled_reason: None,
            is_replay: false,
            started_ms: None,
            timeouts: StepTimeouts::default(),
            stopwatch: Stopwatch::default(),
            queued: Vec::new(),
            early_voters: BTreeSet::new(),
            bodies: BTreeMap::new(),
            assemblies: Assemblies::default(),
            reproposed: BTreeSet::new(),
            polkas: BTreeSet::new(),
            proposed: BTreeSet::new(),
            missed: None,
            seen: SeenMessages::default(),
            surplus_prevotes: BTreeMap::new(),
            stall: StallWatch::default(),
            own: BTreeSet::new(),
            own_proposal: None,
            rebroadcasts: 0,
            records: 0,
            logged: BTreeSet::new(),
            replay: Vec::new(),
            syncing: None,
            is_stuck: false,
        }
    }

    /// Returns the core and a journal for its inputs. `unsaved` collects the records that are not yet in the WAL.
    pub(super) fn core_and_journal<'a>(&'a mut self, unsaved: &'a mut Vec<Bytes>) -> (&'a mut Core, WalBuffer<'a>) {
        let journal = WalBuffer {
            height: self.number,
            may_sign: self.may_sign,
            replayed: self.is_replay.then_some(&self.logged),
            count: &mut self.records,
            unsaved,
        };
        (&mut self.core, journal)
    }

    /// Records that the driver finished an execution, even if its result is no longer needed.
    pub(super) fn on_executed(&mut self, execution: Execution, now_ms: u64) {
        self.timeouts.on_executed(self.stopwatch.stop(execution, now_ms));
    }

    /// Evicts the oldest body that is not in use if the cache is full.
    pub(super) fn evict_if_full(&mut self) {
        if self.bodies.len() < BODIES_MAX {
            return;
        }
        let held = [self.core.locked(), self.core.valid()].map(|held| held.map(|(_, block_hash)| block_hash));
        let free = self.bodies.iter().filter(|(block_hash, _)| !held.contains(&Some(**block_hash)));
        let free = free.filter(|(_, body)| body.state != BodyState::Validating);
        let oldest = free.min_by_key(|(_, body)| body.round).map(|(block_hash, _)| *block_hash);
        if let Some(block_hash) = oldest {
            self.bodies.remove(&block_hash);
        }
    }

    /// Applies the rules for fresh proposals to a block, and returns its validity if that has changed.
    pub(super) fn evaluate(&mut self, block_hash: B256, now_ms: u64) -> Option<Evaluation> {
        let number = self.number;
        let has_polka = self.has_polka(block_hash);
        // Only the proposal shows whether a block is fresh or re-proposed, and it may arrive after the parts.
        let is_fresh = self.seen.has_proposal_for(block_hash) && !self.reproposed.contains(&block_hash);
        let parent_timestamp_s = self.parent_timestamp_s;
        let age_ms_max = self.timeouts.proposal_age_ms();
        let body = self.bodies.get_mut(&block_hash)?;
        let (is_valid, objection) = match (body.state, body.complete_unix_ms) {
            (BodyState::Validating, _) => return None,
            (BodyState::Invalid, _) => (false, None),
            (BodyState::Valid { timestamp_s, author }, Some(local_ms)) if !has_polka => {
                let objection = body.objection(timestamp_s, local_ms, age_ms_max, author, parent_timestamp_s);
                (objection.is_none() && timestamp_s >= parent_timestamp_s, objection)
            }
            (BodyState::Valid { .. }, _) => (true, None),
        };

        // A valid verdict is final, and an unchanged verdict need not be repeated.
        if body.validity == Some(true) || body.validity == Some(is_valid) {
            return None;
        }
        // The polka for a re-proposed block may still arrive. Defer the verdict, because a rejection would trigger a
        // vote that cannot be withdrawn.
        if objection.is_some() && !is_fresh {
            return None;
        }
        body.validity = Some(is_valid);

        let round = body.round;
        let proposer = self.core.proposer(round);
        let waited_ms = self.started_ms.map_or(0, |started_ms| now_ms.saturating_sub(started_ms));
        let notice = match objection {
            Some(Objection::Clock { offset_ms }) => match late_by(offset_ms, waited_ms) {
                Some(late_ms) => {
                    self.timeouts.on_slow_round(self.core.round().unwrap_or(0));
                    Some(Notice::LateProposal { height: number, proposer, late_ms })
                }
                None => Some(Notice::ClockSkew { height: number, proposer, offset_ms }),
            },
            Some(Objection::Beneficiary) => Some(Notice::WrongBeneficiary { height: number, round, block_hash }),
            None => None,
        };
        let validity = BlockValidity { round, valid_round: None, proposer, block_hash, is_valid };
        Some(Evaluation { validity, notice })
    }

    /// Returns whether this node has seen a quorum of prevotes for the block in any round.
    pub(super) fn has_polka(&self, block_hash: B256) -> bool {
        self.polkas.contains(&block_hash) || self.core.has_polka(block_hash)
    }

    /// Returns whether a prevote is a validator's first in the locked round, and is for the locked block.
    pub(super) fn is_surplus(&self, prevote: &SignedVote) -> bool {
        self.core.locked() == Some((prevote.round, prevote.block_hash))
            && self.set.get(&prevote.validator).is_some()
            && !self.seen.has_voted(prevote)
    }

    /// Records a proposal that refers to a polka. Beyond the limit, the block is treated as a fresh proposal.
    pub(super) fn record_reproposed(&mut self, block_hash: B256) {
        if self.reproposed.len() < REPROPOSED_MAX {
            self.reproposed.insert(block_hash);
        }
    }

    /// Returns whether a round is too far ahead for its messages to be accepted.
    pub(super) fn is_too_far(&self, round: u32) -> bool {
        round > self.core.round().unwrap_or(0).saturating_add(ROUNDS_AHEAD_MAX)
    }

    /// Prepares the replay of `entries`, the decoded `records`. It adds a request to validate each block to `actions`.
    pub(super) fn load_wal(
        &mut self,
        entries: Vec<WalEntry>,
        records: &[Bytes],
        now_ms: u64,
        actions: &mut Vec<Action>,
    ) {
        self.records = u32::try_from(entries.len()).unwrap_or(u32::MAX);
        self.logged = records.iter().map(keccak256).collect();
        self.phase = HeightPhase::Replaying;
        let number = self.number;
        for entry in &entries {
            if let WalEntry::Body { block_hash, body } = entry
                && !self.bodies.contains_key(block_hash)
            {
                self.bodies.insert(*block_hash, CandidateBlock::logged(body.clone()));
                let block_hash = *block_hash;
                let body = body.clone();
                self.stopwatch.start(Execution::Validate { block_hash }, now_ms);
                actions.push(Action::Validate { height: number, block_hash, body, source: BlockSource::Wal });
            }
        }
        self.replay = entries;
    }

    /// Advances the sign state to this node's signatures in the WAL. The WAL is written first, so a crash can leave it
    /// ahead of the sign state.
    pub(super) fn learn_signatures(&mut self, guard: &mut SigningGuard, address: Address, chain: &ChainIdentity) {
        for entry in &self.replay {
            let (round, step, block_hash, digest, signature) = match entry {
                WalEntry::Vote(vote) if vote.validator == address => {
                    let step = match vote.kind {
                        VoteKind::Prevote => SignedStep::Prevote,
                        VoteKind::Precommit => SignedStep::Precommit,
                    };
                    (vote.round, step, vote.block_hash, vote.digest(chain), vote.signature)
                }
                WalEntry::Proposal(own) if own.proposer == address => {
                    (own.round, SignedStep::Proposal, own.block_hash, own.digest(chain), own.signature)
                }
                _ => continue,
            };
            self.own.insert((step, round, digest));
            guard.learn(self.number, round, step, block_hash, digest, signature);
        }
    }

    /// Restores what the WAL says about the blocks and the messages of this height, apart from the state of the core.
    pub(super) fn restore(&mut self, entries: &[WalEntry]) {
        for entry in entries {
            match entry {
                WalEntry::Validity(validity) => {
                    if let Some(body) = self.bodies.get_mut(&validity.block_hash) {
                        body.validity = Some(validity.is_valid);
                        body.round = validity.round;
                    }
                }
                WalEntry::Vote(vote) => {
                    self.seen.record_vote(vote);
                }
                WalEntry::Proposal(proposal) => {
                    self.seen.record_proposal(proposal);
                    self.proposed.insert(proposal.round);
                    if proposal.polka_round.is_some() {
                        self.record_reproposed(proposal.block_hash);
                    }
                }
                _ => {}
            }
        }
    }

    /// Returns a [`Notice::Stalled`] if one is due. `own` is the consensus address of this node.
    pub(super) fn stall_notice(&mut self, own: Address, now_ms: u64) -> Option<Notice> {
        let started_ms = self.started_ms.unwrap_or(now_ms);
        if !self.stall.take_due(started_ms, now_ms) {
            return None;
        }

        let mut online_power = 0u64;
        let mut missing = Vec::new();
        for member in self.set.members() {
            let is_online =
                if member.address == own { self.may_sign } else { self.stall.is_voting(&member.address, now_ms) };
            if is_online {
                online_power = online_power.saturating_add(member.power);
            } else {
                missing.push(member.account);
            }
        }
        let round = self.core.round().unwrap_or(0);
        let power = self.set.total_power();
        let waited_ms = now_ms.saturating_sub(started_ms);
        Some(Notice::Stalled { height: self.number, round, waited_ms, online_power, power, missing })
    }
}

/// Queues an input until the height starts, dropping duplicates and inputs beyond the limit.
pub(super) fn queue(queued: &mut Vec<CoreInput>, input: CoreInput) {
    if queued.len() < QUEUED_INPUTS_MAX && !queued.contains(&input) {
        queued.push(input);
    }
}

/// A changed verdict on a block.
pub(super) struct Evaluation {
    pub(super) validity: BlockValidity,
    /// The report of the rule that a fresh proposal has broken.
    pub(super) notice: Option<Notice>,
}
