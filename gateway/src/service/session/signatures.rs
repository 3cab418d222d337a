//! Loads signed messages from the journal and verifies them, so that forged ones do not reach the chain.
//!
//! ```text
//!  journal ──► matches the thing's key? ──yes, or key lookup failed─────────► mailbox
//!    ▲                  └──no──► unverified ──no later block in time─────────►┘
//!    │                              │ later block
//!    └──────── key changed ─────────┴───── key unchanged ──► forged: removed from the journal
//! ```
use super::{ServiceState, Session};
use crate::{
    GatewayError, Tenant, Tenants,
    journal::{EntryKind, Journal, JournalError, JournaledMessage, Page},
    service::{
        envelope,
        limits::{CHECK_TIME, CLOCK_SKEW_MAX, INCOMING_MAX, KEYS_READ_MAX, UNVERIFIED_MAX, UNVERIFIED_TIMEOUT},
        mailbox::{HeldMessage, SLOT_BYTES, message_rank},
        status::count_messages,
    },
};
use alloy_primitives::B256;
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    ops::Bound,
    sync::Arc,
    time::Instant,
};
use tokio::sync::Semaphore;

const FORGED: &str = "the signature does not match the thing's registered key; the message is forged or the device uses another \
     key";

/// A signed message that has not reached the mailbox yet.
pub(super) struct SignedMessage {
    /// The thing whose subscription delivered the message.
    pub(super) source: B256,
    /// The tenant of that subscription.
    pub(super) tenant: Tenant,
    pub(super) held: HeldMessage,
    pub(super) loaded_at: Instant,
    /// The arrival time in Unix seconds.
    pub(super) arrived_at_seconds: u64,
}

/// The signed entries of one source that are not in memory yet.
struct Unloaded {
    /// The tenant of the next entry.
    tenant: Tenant,
    /// The number of the last entry that was loaded.
    after: u64,
    /// The number of the last entry that may be loaded.
    until: u64,
}

/// The signed messages on their way from the journal to the mailbox.
pub(super) struct SignedMessages {
    unloaded: BTreeMap<B256, Unloaded>,
    /// The source that was loaded last. Sources take turns.
    last_source: B256,
    /// Each tenant's slots for messages in memory. Further messages wait in the journal.
    slots: BTreeMap<Tenant, Arc<Semaphore>>,
    /// The messages whose signatures have not been checked yet.
    pub(super) unchecked: VecDeque<SignedMessage>,
    /// The messages whose signatures do not match the known key of their thing.
    pub(super) unverified: VecDeque<SignedMessage>,
}

impl SignedMessages {
    pub(super) fn new(tenants: &Tenants) -> Self {
        let slots =
            tenants.limits().iter().map(|(tenant, limits)| (*tenant, Arc::new(Semaphore::new(limits.messages))));
        Self {
            unloaded: BTreeMap::new(),
            last_source: B256::ZERO,
            slots: slots.collect(),
            unchecked: VecDeque::new(),
            unverified: VecDeque::new(),
        }
    }

    /// Notes a signed entry that has been checked. Entries must be noted in order.
    pub(super) fn note(&mut self, entry: &JournaledMessage) {
        let first = Unloaded { tenant: entry.tenant, after: entry.number.saturating_sub(1), until: 0 };
        self.unloaded.entry(entry.source).or_insert(first).until = entry.number;
    }

    /// Returns the next source whose tenant has a slot for the largest message, and the page to load from it.
    fn next_page(&self) -> Option<(B256, Page)> {
        let later = self.unloaded.range((Bound::Excluded(self.last_source), Bound::Unbounded));
        later.chain(self.unloaded.range(..=self.last_source)).find_map(|(source, unloaded)| {
            let free = self.slots.get(&unloaded.tenant)?.available_permits();
            let page = Page { after: unloaded.after, limit: free.min(INCOMING_MAX) };
            (free > crate::limits::UPLINK_BYTES_MAX / SLOT_BYTES).then_some((*source, page))
        })
    }

    /// Returns whether there are messages to load or to check.
    pub(super) fn has_work(&self) -> bool {
        !self.unchecked.is_empty() || self.next_page().is_some()
    }

    /// Loads entries from the journal, as far as their tenants have slots. Returns the numbers of unreadable ones.
    async fn load(&mut self, journal: &Journal) -> Result<Vec<u64>, JournalError> {
        let mut unreadable = Vec::new();
        while self.unchecked.len() < INCOMING_MAX
            && let Some((source, page)) = self.next_page()
        {
            let entries = journal.transact(move |transaction| transaction.of_source(EntryKind::Signed, source, page));
            let entries = entries.await?;
            self.last_source = source;
            let Some(unloaded) = self.unloaded.get_mut(&source) else { break };
            let until = unloaded.until;
            if entries.first().is_none_or(|entry| entry.number > until) {
                unloaded.after = until;
            }
            for entry in entries.into_iter().take_while(|entry| entry.number <= until) {
                unloaded.tenant = entry.tenant;
                let weight = (entry.payload.len() / SLOT_BYTES).saturating_add(1) as u32;
                let slots = self.slots.get(&entry.tenant).cloned();
                let Some(slot) = slots.and_then(|slots| slots.try_acquire_many_owned(weight).ok()) else { break };
                unloaded.after = entry.number;
                match envelope::read(&entry.payload, entry.thing) {
                    Ok(message) => self.unchecked.push_back(SignedMessage {
                        source,
                        tenant: entry.tenant,
                        held: HeldMessage { number: entry.number, message, _slot: slot },
                        loaded_at: Instant::now(),
                        arrived_at_seconds: entry.arrived_at_ms / 1_000,
                    }),
                    Err(_) => unreadable.push(entry.number),
                }
            }
            if unloaded.after >= until {
                self.unloaded.remove(&source);
            }
        }
        Ok(unreadable)
    }
}

impl Session {
    /// Loads signed messages and verifies their signatures.
    ///
    /// The time and the number of key lookups per iteration are limited, because anyone who can publish to a topic can
    /// send many messages, including ones for nonexistent things.
    pub(super) async fn check_signatures(&mut self, state: &mut ServiceState) -> Result<(), GatewayError> {
        state.mailbox.finished.extend(state.signed.load(&state.journal).await?);
        let mut missing = BTreeSet::new();
        for signed in &state.signed.unchecked {
            if missing.len() >= KEYS_READ_MAX {
                break;
            }
            if !self.keys.has(signed.held.message.thing) {
                missing.insert(signed.held.message.thing);
            }
        }
        let failed_lookups = self.keys.read(&self.chain, missing).await;
        let started_at = Instant::now();
        // If no block arrives in time, leave the verification to the chain.
        let is_overdue =
            |signed: &mut SignedMessage| started_at.saturating_duration_since(signed.loaded_at) >= UNVERIFIED_TIMEOUT;
        while let Some(signed) = state.signed.unverified.pop_front_if(is_overdue) {
            put(state, signed);
        }
        for signed in std::mem::take(&mut state.signed.unchecked) {
            let thing = signed.held.message.thing;
            let lookup_failed = failed_lookups.contains(&thing);
            if started_at.elapsed() >= CHECK_TIME || !(lookup_failed || self.keys.has(thing)) {
                state.signed.unchecked.push_back(signed);
                continue;
            }
            if lookup_failed
                || self.keys.verify(&signed.held.message, self.chain.domain)
                || state.signed.unverified.len() >= UNVERIFIED_MAX
            {
                put(state, signed);
            } else {
                state.signed.unverified.push_back(signed);
            }
            // Signature verification is slow, so yield to other tasks.
            tokio::task::consume_budget().await;
        }
        Ok(())
    }

    /// Rechecks the unverified messages after a new block.
    ///
    /// A message is forged if it arrived before the block and the thing's key has not changed. Until such a block
    /// exists, the thing may have a new key that this node has not seen.
    pub(super) fn recheck_unverified(&self, state: &mut ServiceState) {
        let time = self.head.timestamp.to::<u64>();
        // Go backward, so that rechecked messages stay in order and ahead of later ones.
        for signed in std::mem::take(&mut state.signed.unverified).into_iter().rev() {
            if !self.keys.has(signed.held.message.thing) {
                state.signed.unchecked.push_front(signed);
            } else if signed.arrived_at_seconds.saturating_add(CLOCK_SKEW_MAX.as_secs()) < time {
                count_messages("rejected", 1);
                self.status.reject(signed.source, FORGED);
                state.mailbox.finished.push(signed.held.number);
            } else {
                state.signed.unverified.push_front(signed);
            }
        }
    }
}

/// Moves a signed message into the mailbox.
fn put(state: &mut ServiceState, SignedMessage { source, tenant, held, .. }: SignedMessage) {
    let rank = message_rank(held.message.thing, state.subscriptions.gateways(source), state.own);
    state.mailbox.of(tenant).put(held, rank, Instant::now());
}
