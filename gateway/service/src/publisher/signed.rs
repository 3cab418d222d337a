//! The batches of one tenant's device-signed messages.
//!
//! The chain accepts each signed message once, so nothing is stored but the entries. Each source has a
//! cursor, and after any doubt the cursors return to the start. A batch names the pending one before it as its parent,
//! so the messages keep their order if that one fails. A tenant that relays or forges another tenant's message cannot
//! hold the genuine one back, because each has its own batches.
use super::{
    BatchId, Context, DropCause, Dropped, Refusal, Submission,
    gas::{BATCH_GAS, GasModel, HEADER_BYTES, encoded_bytes},
    limits::{
        BACKOFF_MS, COPY_RETRY_MS, EARLY_RETRY_MS, EARLY_TRIES_MAX, PAGE_ROWS, PIPELINE_MAX, POSTPONED_MAX,
        TAKEOVER_MS, UNEXECUTABLE_RETRY_MS, UNEXECUTABLE_TRIES_MAX,
    },
    pace::Pace,
    store::Result,
};
use crate::{
    envelope,
    limits::{UNVERIFIED_MAX, UNVERIFIED_TIMEOUT},
};
use alloy_primitives::{Address, B256, Bytes, keccak256};
use alloy_sol_types::SolError;
use pervade_bindings::Tenant;
use pervade_contracts::{
    IThings, Rules,
    batch::{self, Batch, Device, Entry},
};
use pervade_journal::{CLOCK_SKEW_MAX, EntryKind, JournaledMessage, Page};
use std::collections::{BTreeMap, BTreeSet};

const FORGED: &str = "the signature does not match the thing's registered key; the message is forged or the device uses \
                      another key";
const REUSED: &str = "the device has signed a new message with a sequence number that is already on chain; make it count \
                      from a higher boot number, which it keeps across restarts, or upgrade the chain to protocol \
                      version 4";
/// Rejection codes of `MessageRejected`.
const REPLAYED: u16 = 2;
const TOO_EARLY: u16 = 3;

/// The identity of a signed message: its thing, sequence number and time. A device can restart its numbers.
type MessageKey = (B256, u64, u64);

/// The checked, signed entries of one source and tenant.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct SignedSource {
    pub(crate) last_number: u64,
    /// Their number, including those that have left the journal.
    pub(crate) count: usize,
    /// The number of gateways that get to send them before this one.
    pub(crate) rank: u32,
}

/// A message of a batch.
#[derive(Debug, Clone)]
pub(crate) struct SignedMember {
    number: u64,
    pub(crate) source: B256,
    pub(crate) message: IThings::Message,
    /// The shortest way to name the message's thing in a batch.
    device: Device,
    /// The block time after which a key that was registered before the message arrived must be known.
    key_known_ms: u64,
    /// The position in its batch, once that is sent.
    index: u16,
}

impl SignedMember {
    fn key(&self) -> MessageKey {
        (self.message.thing, self.message.sequence, self.message.observedAtMs)
    }

    fn entry(&self) -> Entry {
        Entry::of_signed(self.device.clone(), self.message.clone())
    }
}

/// Encodes the batch of a submission's signed messages. A zero `parent` lets it follow any batch.
pub(crate) fn encode_signed(submission: &Submission, parent: B256) -> Bytes {
    let owner = match submission.tenant {
        Tenant::Account(account) => account,
        Tenant::Anyone => Address::ZERO,
    };
    let entries = submission.signed.iter().map(SignedMember::entry).collect();
    Batch::of_signed(entries).following(owner, parent).encode().into()
}

/// The result of checking a message against the chain before it is sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Screening {
    /// The signature is valid, or the key could not be read.
    Passed,
    /// The chain has this message.
    Published,
    /// The chain has this sequence number, but for another message, and its version allows no restart of the numbers.
    Reused,
    /// The signature does not match the thing's key.
    Mismatch,
}

/// A log of one of this gateway's batches.
#[derive(Debug, Clone)]
pub(crate) struct SignedOutcome {
    pub(crate) batch: BatchId,
    /// A rejected message, or `None` for the last log, which shows that all others were published.
    pub(crate) rejection: Option<IThings::MessageRejected>,
}

/// A message that later ones may pass, because it may be a forgery.
#[derive(Debug, Default)]
struct Postponed {
    /// The time of the next attempt, or `None` while the message is in a batch.
    due_ms: Option<u64>,
    /// The block time after which the attempt is made earlier.
    block_ms: Option<u64>,
    failures: u32,
}

#[derive(Debug)]
pub(super) struct SignedQueue {
    pub(super) gas: GasModel,
    /// The value of the publisher's counter when the queue last had a turn.
    pub(super) served: u64,
    pace: Pace,
    /// The last entry of each source that has been taken.
    cursors: BTreeMap<B256, u64>,
    /// The sum of the sources' counts when the last batch was cut.
    counted: usize,
    /// The unsettled entries of each pending batch.
    sent: BTreeMap<B256, BTreeMap<MessageKey, SignedMember>>,
    /// The hash of the encoding of the last batch that was sent.
    last_hash: B256,
    postponed: BTreeMap<u64, Postponed>,
    /// The entries that the next step removes, with the cause unless they are on chain.
    leaving: Vec<(u64, Option<DropCause>)>,
    /// Whether a batch has failed. The pending ones must finish before the cursors return.
    has_failed: bool,
    paused_until_ms: u64,
    opened_at_ms: u64,
    latest_ms: u64,
}

impl SignedQueue {
    pub(super) fn new(now_ms: u64) -> Self {
        Self {
            gas: GasModel::for_signed(),
            served: 0,
            pace: Pace::default(),
            cursors: BTreeMap::new(),
            counted: 0,
            sent: BTreeMap::new(),
            last_hash: B256::ZERO,
            postponed: BTreeMap::new(),
            leaving: Vec::new(),
            has_failed: false,
            paused_until_ms: 0,
            opened_at_ms: now_ms,
            latest_ms: 0,
        }
    }

    pub(super) fn on_clock_set_back(&mut self) {
        self.paused_until_ms = 0;
        self.postponed.values_mut().filter_map(|one| one.due_ms.as_mut()).for_each(|due_ms| *due_ms = 0);
    }

    /// Applies the outcomes of the batches, and removes the entries that are finished.
    pub(super) fn settle(&mut self, cx: &mut Context<'_>) -> Result<()> {
        let now_ms = cx.input.now_ms;
        self.latest_ms = cx.input.latest_ms.unwrap_or(self.latest_ms);
        for SignedOutcome { batch, rejection } in &cx.input.outcomes {
            let Some(members) = self.sent.get_mut(&batch.hash) else { continue };
            let Some(IThings::MessageRejected { index, code, reason, .. }) = rejection.clone() else {
                cx.ledger.settled += members.len();
                self.leaving.extend(std::mem::take(members).into_values().map(|member| (member.number, None)));
                continue;
            };
            let rejected = members.extract_if(.., |_, member| member.index == index).next();
            let Some((_, SignedMember { number, .. })) = rejected else { continue };
            match code {
                REPLAYED if reason.starts_with(&IThings::SequenceReused::SELECTOR) => {
                    self.leaving.push((number, Some(DropCause::Gateway(REUSED.to_owned()))));
                }
                REPLAYED => {
                    cx.ledger.settled += 1;
                    self.leaving.push((number, None));
                }
                TOO_EARLY if self.retry(number, EARLY_TRIES_MAX, |tries| now_ms + (EARLY_RETRY_MS << tries)) => {
                    cx.output.too_early += 1;
                }
                code => self.leaving.push((number, Some(DropCause::Chain { code, error: reason }))),
            }
        }

        // A finished batch whose members have had no outcome has failed.
        for batch in &cx.input.finished {
            if let Some(unsettled) = self.sent.remove(&batch.hash).filter(|unsettled| !unsettled.is_empty()) {
                self.has_failed = true;
                self.paused_until_ms = now_ms + TAKEOVER_MS;
                self.gas.on_failed(unsettled.len());
            }
        }

        for (number, cause) in self.leaving.drain(..) {
            self.postponed.remove(&number);
            cx.output
                .dropped
                .extend(cx.store.remove(number)?.zip(cause).map(|(entry, cause)| Dropped { entry, cause }));
        }

        // After a failure, all sources are read again from their start, once no batch is in flight.
        if self.sent.is_empty() && std::mem::take(&mut self.has_failed) {
            self.postponed.values_mut().for_each(|one| one.due_ms = one.due_ms.or(Some(0)));
            self.cursors = BTreeMap::new();
            self.pace.built_at_ms = 0;
        }
        Ok(())
    }

    /// Postpones a message to a time that depends on its earlier failures. Returns `false` if it has had its tries.
    fn retry(&mut self, number: u64, tries_max: u32, due_ms: impl Fn(u32) -> u64) -> bool {
        let failures = self.postponed.get(&number).map_or(0, |one| one.failures);
        self.postponed
            .insert(number, Postponed { due_ms: Some(due_ms(failures)), block_ms: None, failures: failures + 1 });
        failures + 1 < tries_max
    }

    /// Cuts the next batch if it is due. It must pass through [`Self::screen`].
    pub(super) fn submit(&mut self, cx: &mut Context<'_>, tenant: Tenant) -> Result<Option<Submission>> {
        let input = cx.input;
        let now_ms = cx.input.now_ms;
        let is_ready = !self.has_failed && now_ms >= self.paused_until_ms && self.sent.len() < PIPELINE_MAX;
        let Some(sources) = input.signed.get(&tenant).filter(|_| is_ready && cx.may_send(tenant)) else {
            return Ok(None);
        };

        let is_due = |one: &Postponed| {
            one.due_ms.is_some_and(|due_ms| due_ms <= now_ms || one.block_ms.is_some_and(|ms| ms < self.latest_ms))
        };
        let mut due: BTreeSet<u64> =
            self.postponed.iter().filter(|(_, one)| is_due(one)).map(|(number, _)| *number).take(PAGE_ROWS).collect();
        let has_room = self.postponed.len() < POSTPONED_MAX;
        let unread =
            sources.iter().filter(|(id, source)| has_room && self.cursors.get(*id) < Some(&source.last_number));
        let mut turns = self.pace.turns(unread.map(|(id, _)| *id));
        let count: usize = sources.values().map(|source| source.count).sum();
        let is_full = count.saturating_sub(self.counted) >= self.gas.entries_max();
        let is_urgent =
            turns.iter().any(|id| input.urgent.contains(id)) && self.pace.is_urgent_due(cx, self.sent.len());
        if (due.is_empty() && turns.is_empty()) || !(is_urgent || self.pace.is_due(cx, is_full, self.sent.len())) {
            return Ok(None);
        }

        // Postponed messages that are due come first. Then the sources take turns.
        let mut members = Vec::new();
        let mut gas = BATCH_GAS;
        let mut bytes = HEADER_BYTES;
        let mut has_more = true;
        for _ in 0..PAGE_ROWS + turns.len() {
            let entry = if let Some(number) = due.pop_first() {
                self.postponed.entry(number).or_default().due_ms = None;
                cx.store.entry(number)?
            } else if let Some((id, source)) = turns.pop_front().and_then(|id| Some((id, sources.get(&id)?))) {
                let entry = self.take_next(cx, id, source)?.inspect(|_| turns.push_back(id));
                entry.filter(|entry| entry.tenant == tenant && !self.postponed.contains_key(&entry.number))
            } else {
                has_more = false;
                break;
            };
            let Some(JournaledMessage { number, source, thing, device, payload, arrived_at_ms, .. }) = entry else {
                continue;
            };
            let key_known_ms = arrived_at_ms + CLOCK_SKEW_MAX.as_secs() * 1_000;
            let member = match envelope::read(&payload, thing) {
                Ok(message) => {
                    // A topic can also carry the messages of other things.
                    let device = match device.filter(|_| message.thing == thing) {
                        Some(device) => Device::Instance { fleet: source, id: device.id.clone(), enroll: Vec::new() },
                        None => Device::Thing(message.thing),
                    };
                    SignedMember { number, source, message, device, key_known_ms, index: 0 }
                }
                Err(reason) => {
                    self.leaving.push((number, Some(DropCause::Gateway(reason))));
                    continue;
                }
            };
            let next_gas = gas + self.gas.message_gas(member.message.payload.len());
            bytes += encoded_bytes(&member.entry());
            let is_over = next_gas > input.capacity.gas_max || bytes > Rules::LATEST.limits.batch_bytes_max;
            if members.len() >= self.gas.entries_max() || (is_over && !members.is_empty()) {
                self.put_back(&member);
                break;
            }
            gas = next_gas;
            self.pace.last_source = source;
            members.push(member);
        }
        cx.output.has_more |= has_more;

        if members.is_empty() {
            return Ok(None);
        }
        self.pace.on_built(now_ms, has_more);
        self.counted = count;
        members.sort_by_key(|member| member.number);
        let numbers = members.iter().map(|member| member.number).chain([self.served]);
        Ok(Some(Submission {
            id: BatchId { stream: B256::ZERO, hash: keccak256(Vec::from_iter(numbers.flat_map(u64::to_be_bytes))) },
            tenant,
            is_private: false,
            encoded: Bytes::new(),
            entries: members.len(),
            confirmations: Vec::new(),
            gas: self.gas.limit(members.len(), gas, input.capacity.gas_max),
            signed: members,
        }))
    }

    /// Moves a source's cursor over its next entry, unless the gateways before this one still have time for it.
    fn take_next(&mut self, cx: &Context<'_>, id: B256, source: &SignedSource) -> Result<Option<JournaledMessage>> {
        let cursor = self.cursors.entry(id).or_default();
        let entry = cx.store.of_source(EntryKind::Signed, id, Page { after: *cursor, limit: 1 })?.pop();
        let entry = entry.filter(|entry| entry.number <= source.last_number);
        let wait_ms = u64::from(source.rank) * (TAKEOVER_MS + cx.input.delay_ms);
        // The sender of a message that no other gateway has received is waiting for it to be published.
        if entry
            .as_ref()
            .filter(|one| !one.is_exclusive)
            .is_some_and(|one| cx.input.now_ms.abs_diff(one.arrived_at_ms.max(self.opened_at_ms)) < wait_ms)
        {
            return Ok(None);
        }
        *cursor = entry.as_ref().map_or(source.last_number, |entry| entry.number);
        Ok(entry)
    }

    /// Returns a message of the newest batch to its place.
    fn put_back(&mut self, member: &SignedMember) {
        if let Some(postponed) = self.postponed.get_mut(&member.number) {
            postponed.due_ms = Some(0);
        } else if let Some(cursor) = self.cursors.get_mut(&member.source) {
            *cursor = (member.number - 1).min(*cursor);
        }
    }

    /// Takes the messages out of a batch that would only waste gas, and encodes the rest.
    pub(super) fn screen(&mut self, submission: &mut Submission, results: &[Screening], now_ms: u64) {
        let mut kept = BTreeMap::new();
        for (member, result) in std::mem::take(&mut submission.signed).into_iter().zip(results) {
            let number = member.number;
            let key = member.key();
            let may_wait = !self.postponed.contains_key(&number) && self.postponed.len() < UNVERIFIED_MAX;
            let twin = self.sent.values().chain([&kept]).find_map(|batch| batch.get(&key));
            match result {
                Screening::Published => self.leaving.push((number, None)),
                Screening::Reused => self.leaving.push((number, Some(DropCause::Gateway(REUSED.to_owned())))),
                // The other copy stays in the journal until it is on chain.
                _ if twin.is_some_and(|twin| twin.message == member.message) => self.leaving.push((number, None)),
                Screening::Mismatch if member.key_known_ms < self.latest_ms => {
                    self.leaving.push((number, Some(DropCause::Gateway(FORGED.to_owned()))));
                }
                // The thing may have a new key. If no block shows that in time, the chain verifies the message.
                Screening::Mismatch if may_wait => {
                    let due_ms = Some(now_ms + UNVERIFIED_TIMEOUT.as_secs() * 1_000);
                    self.postponed
                        .insert(number, Postponed { due_ms, block_ms: Some(member.key_known_ms), failures: 0 });
                }
                _ if twin.is_some() => {
                    let copy = self.postponed.entry(number).or_default();
                    copy.due_ms = Some(now_ms + COPY_RETRY_MS);
                    copy.block_ms = None;
                }
                Screening::Passed | Screening::Mismatch => {
                    kept.insert(key, member.clone());
                    submission.signed.push(member);
                }
            }
        }
        submission.entries = submission.signed.len();
        let parent = if self.sent.is_empty() { B256::ZERO } else { self.last_hash };
        submission.encoded = encode_signed(submission, parent);
    }

    pub(super) fn on_sent(&mut self, submission: &Submission) {
        let members = submission.signed.iter().zip(0..);
        let members = members.map(|(member, index)| (member.key(), SignedMember { index, ..member.clone() }));
        self.sent.insert(submission.id.hash, members.collect());
        self.last_hash = batch::hash(&submission.encoded);
        self.gas.on_sent();
    }

    pub(super) fn on_refused(&mut self, submission: &Submission, refusal: &Refusal, now_ms: u64) {
        submission.signed.iter().for_each(|member| self.put_back(member));
        self.pace.built_at_ms = 0;
        match (refusal, submission.signed.as_slice()) {
            (Refusal::Unexecutable(error), [only]) => {
                if !self.retry(only.number, UNEXECUTABLE_TRIES_MAX, |_| now_ms + UNEXECUTABLE_RETRY_MS) {
                    let reason = format!("the node rejected the message: {error}");
                    self.leaving.push((only.number, Some(DropCause::Gateway(reason))));
                }
            }
            (Refusal::Postponed(_), _) | (Refusal::TooExpensive(_), [_]) => self.paused_until_ms = now_ms + BACKOFF_MS,
            (Refusal::Unexecutable(_) | Refusal::TooExpensive(_), members) => self.gas.on_too_large(members.len()),
        }
    }
}
