//! Confirms the proposals of other gateways.
//!
//! A confirmation states that, after the batch's ancestors, each entry is the next message of its device in this
//! gateway's journal, with a time at which it can have been sent. It is bound to the parent, and only one batch with
//! that parent can reach the chain. A signer therefore does not have to remember what it has signed.
use super::{
    Context, PeerMessage,
    lanes::{Lane, Mark},
    limits::{ABSENT_AFTER_MS, PAGE_ROWS, PIPELINE_MAX, RECHECK_MS, SIGNING_TOLERANCE_MS},
    matching::{ChainEntry, Content, Pending},
    store::{Result, next_of_thing},
};
use alloy_primitives::{B256, Bytes};
use pervade_contracts::batch::{self, Batch, Device, Stream};
use pervade_journal::JournaledMessage;
use std::collections::BTreeMap;

/// A journal entry that a proposal would settle.
#[derive(Debug, Clone, Copy)]
struct Consumed {
    content: Content,
    number: u64,
    lane: Lane,
    time_ms: u64,
}

/// The effect of the entries that precede the one being checked.
#[derive(Default)]
struct Predecessors {
    last_numbers: BTreeMap<Content, u64>,
    marks: BTreeMap<Lane, Mark>,
}

impl Predecessors {
    fn add(&mut self, Consumed { content, number, lane, time_ms }: Consumed) {
        self.last_numbers.insert(content, number);
        let mark = self.marks.entry(lane).or_default();
        *mark = Mark { number, time_ms }.max(*mark);
    }
}

enum Check {
    /// The message is acceptable with the given time, which is the proposed one unless that is too late.
    Acceptable(Consumed),
    /// The message is not in the journal, or not in this form. It may still come.
    Missing,
    Unacceptable,
}

#[derive(Debug)]
struct Proposal {
    batch: Batch,
    hash: B256,
    bytes: usize,
    /// The matched entries with their proposed times, even if this gateway has asked for others. A descendant can only
    /// reach the chain after a quorum has confirmed these times.
    consumed: Vec<Consumed>,
    received_at_ms: u64,
    is_answered: bool,
    /// The time and the last admitted entry when the proposal was last checked without a result.
    checked: Option<Mark>,
}

/// The proposals of one other gateway, by parent.
#[derive(Debug, Default)]
pub(super) struct Proposals(BTreeMap<B256, Proposal>);

impl Proposals {
    /// Holds a proposal until it can be answered. Proposals are dropped, newest first, to stay within `bytes_max`.
    pub(super) fn receive(&mut self, encoded: &Bytes, stream: &Stream, bytes_max: usize, now_ms: u64) {
        let Some(batch) = Batch::decode(encoded).ok().filter(|batch| batch.stream == *stream) else { return };
        let parent = batch.parent;
        let hash = batch::hash(encoded);
        let bytes = encoded.len();
        let earlier = self.0.remove(&parent).filter(|earlier| earlier.hash == hash);
        let held: usize = self.0.values().map(|proposal| proposal.bytes).sum();
        if self.0.is_empty() || (self.0.len() < 2 * PIPELINE_MAX && held + bytes <= bytes_max) {
            let consumed = earlier.map(|earlier| earlier.consumed).unwrap_or_default();
            let proposal =
                Proposal { batch, hash, bytes, consumed, received_at_ms: now_ms, is_answered: false, checked: None };
            self.0.insert(parent, proposal);
        }
    }

    /// Returns the parents of the proposals that descend from `head`, in order.
    fn chain(&self, head: B256) -> Vec<B256> {
        let parents = std::iter::successors(Some(head), |parent| Some(self.0.get(parent)?.hash));
        parents.take_while(|parent| self.0.contains_key(parent)).collect()
    }

    /// Drops the proposals that cannot reach the chain. Those with an unknown parent are kept for a while, because
    /// this gateway's node may not have the latest block.
    pub(super) fn clean_up(&mut self, head: B256, now_ms: u64) {
        let chain = self.chain(head);
        self.0.retain(|parent, proposal| {
            let is_new = !proposal.is_answered && now_ms.saturating_sub(proposal.received_at_ms) < ABSENT_AFTER_MS;
            is_new || chain.contains(parent)
        });
    }

    /// Drops the proposal that competed with, or is, the batch that has been added to `parent`.
    pub(super) fn on_batch(&mut self, parent: B256) {
        self.0.remove(&parent);
    }

    /// Returns the verdicts that can be given now.
    pub(super) fn answer(&mut self, cx: &Context<'_>, head: B256) -> Result<Vec<PeerMessage>> {
        // A message that is not indexed yet would seem to be missing.
        if cx.ledger.is_index_behind() {
            return Ok(Vec::new());
        }
        let state = Mark { number: cx.ledger.position.admitted, time_ms: cx.input.now_ms };
        let is_due = |proposal: &Proposal| {
            let is_outdated = |last: Mark| last.number != state.number || last.time_ms + RECHECK_MS <= state.time_ms;
            !proposal.is_answered && proposal.checked.is_none_or(is_outdated)
        };
        let chain = self.chain(head);
        let mut answers = Vec::new();
        let mut predecessors = Predecessors::default();
        let end = chain.iter().rposition(|parent| self.0.get(parent).is_some_and(is_due)).map_or(0, |last| last + 1);
        for parent in chain.iter().take(end.min(PIPELINE_MAX)) {
            let Some(proposal) = self.0.get_mut(parent) else { break };
            if !proposal.is_answered {
                // A descendant cannot be judged while its ancestor may still claim messages.
                let Some(answer) = proposal.judge(cx, &mut predecessors)? else {
                    self.0.values_mut().for_each(|proposal| proposal.checked = Some(state));
                    break;
                };
                proposal.is_answered = true;
                answers.push(answer);
            }
            proposal.consumed.iter().for_each(|consumed| predecessors.add(*consumed));
        }
        Ok(answers)
    }
}

impl Proposal {
    /// Returns the verdict, or `None` if a message is missing that is likely to arrive.
    fn judge(&mut self, cx: &Context<'_>, predecessors: &mut Predecessors) -> Result<Option<PeerMessage>> {
        let mut times_ms = vec![0; self.batch.entries.len()];
        let is_pipelined = !predecessors.marks.is_empty();
        self.consumed.clear();
        for (entry, time_ms) in self.batch.entries.iter().zip(&mut times_ms) {
            let proposed = ChainEntry::new(entry, true);
            match check(cx, &self.batch.stream, entry, &proposed, predecessors)? {
                Check::Acceptable(consumed) => {
                    *time_ms = consumed.time_ms;
                    predecessors.add(consumed);
                    self.consumed.push(Consumed { time_ms: entry.time_ms, ..consumed });
                }
                Check::Missing if cx.ledger.reception.is_awaited(&proposed, is_pipelined, cx.input.now_ms) => {
                    return Ok(None);
                }
                Check::Missing | Check::Unacceptable => {}
            }
        }
        let is_acceptable = self.consumed.len() == times_ms.len()
            && self.batch.entries.iter().map(|entry| entry.time_ms).eq(times_ms.iter().copied());
        Ok(Some(match is_acceptable {
            true => PeerMessage::Confirmation { batch: self.hash, signature: (cx.sign)(self.hash) },
            false => PeerMessage::Objection { batch: self.hash, times_ms },
        }))
    }
}

fn check(
    cx: &Context<'_>,
    stream: &Stream,
    entry: &batch::Entry,
    proposed: &ChainEntry,
    predecessors: &Predecessors,
) -> Result<Check> {
    let after = predecessors.last_numbers.get(&proposed.content).copied().unwrap_or_default();
    let Some((own, pending)) = cx.ledger.find(cx.store, &proposed.content, after)? else { return Ok(Check::Missing) };
    let is_same_device = match &entry.device {
        Device::Thing(_) => own.device.is_none(),
        // The chain would reject the message for good.
        Device::Instance { enroll, .. } if enroll.is_empty() && cx.input.unenrolled.contains(&own.thing) => {
            return Ok(Check::Missing);
        }
        Device::Instance { enroll, .. } => {
            own.device.as_ref().is_some_and(|device| enroll.is_empty() || *enroll == device.values())
        }
    };
    if cx.ledger.needs_flag(&own, &pending, true) && !entry.possible_duplicate {
        return Ok(Check::Missing);
    }
    let lane = Lane::of(&own);
    let pipelined = predecessors.marks.get(&lane).copied().unwrap_or_default();
    let mark = cx.ledger.lanes.mark(cx.store, lane)?.max(pipelined);
    let is_acceptable = is_same_device
        && (own.source, own.owner, &own.payload) == (proposed.source, stream.owner, &entry.payload)
        && is_next(cx, &own, mark)?;
    Ok(match acceptable_time(&own, &pending, mark, entry.time_ms).filter(|_| is_acceptable) {
        Some(time_ms) => Check::Acceptable(Consumed { content: proposed.content, number: own.number, lane, time_ms }),
        None => Check::Unacceptable,
    })
}

/// Returns `proposed_ms` if it lies in a message's window and keeps the order of its lane, this gateway's own time if it
/// is later than that, and `None` if it is earlier.
fn acceptable_time(own: &JournaledMessage, pending: &Pending, mark: Mark, proposed_ms: u64) -> Option<u64> {
    let (floor_ms, ceiling_ms) = match pending.overtaken_at_ms {
        Some(successor_ms) => (0, successor_ms.saturating_sub(1)),
        None if own.number < mark.number => (0, mark.time_ms.saturating_sub(1)),
        None => (mark.time_ms, u64::MAX),
    };
    let in_order = |time_ms: u64| time_ms.clamp(floor_ms, ceiling_ms);
    let is_too_late = proposed_ms > in_order(own.arrived_at_ms.saturating_add(SIGNING_TOLERANCE_MS));
    (proposed_ms >= in_order(own.earliest_ms.saturating_sub(SIGNING_TOLERANCE_MS)))
        .then(|| if is_too_late { in_order(own.arrived_at_ms) } else { proposed_ms })
}

/// Returns whether no earlier message of the same lane must be published first. Those that this gateway has proposed
/// without success, and those that may be repeats, can be passed.
fn is_next(cx: &Context<'_>, entry: &JournaledMessage, mark: Mark) -> Result<bool> {
    let mut after = mark.number.max(cx.ledger.tried_until(entry.source));
    for _ in 0..PAGE_ROWS * PIPELINE_MAX {
        let Some(earlier) = next_of_thing(cx.store, entry.thing, after)?.filter(|one| one.number < entry.number) else {
            return Ok(true);
        };
        if earlier.feed == entry.feed && !earlier.is_possible_duplicate && !earlier.is_retained {
            break;
        }
        after = earlier.number;
    }
    Ok(false)
}
