//! Verifies device signatures, so that forged messages do not reach the chain.
//!
//! ```text
//!  signed ──► matches the thing's key? ──yes, or key lookup failed──────────► mailbox
//!    ▲                  └──no──► unverified ──no later block in time─────────►┘
//!    │                              │ later block
//!    └──────── key changed ─────────┴───── key unchanged ──► forged: acknowledged and dropped
//! ```
use super::{ServiceState, Session};
use crate::{
    AckHandle, Tenant,
    service::{
        limits::{CHECK_TIME, CLOCK_SKEW_MAX, KEYS_READ_MAX, UNVERIFIED_MAX, UNVERIFIED_TIMEOUT},
        mailbox::message_rank,
        status::count_messages,
    },
};
use alloy_primitives::B256;
use pervade_contracts::IThings;
use std::{collections::BTreeSet, time::Instant};

const FORGED: &str = "the signature does not match the thing's registered key; the message is forged or the device uses another \
     key";

/// A signed message that has not reached the mailbox yet.
pub(super) struct SignedMessage {
    /// The thing whose subscription delivered the message.
    pub(super) source: B256,
    /// The tenant of that subscription.
    pub(super) tenant: Tenant,
    pub(super) message: IThings::Message,
    pub(super) ack_handle: AckHandle,
    /// Whether another gateway or process may have published the message.
    pub(super) maybe_duplicate: bool,
    pub(super) arrived_at: Instant,
    /// The arrival time in Unix seconds.
    pub(super) arrived_at_seconds: u64,
}

impl Session {
    /// Verifies the signatures of received messages.
    ///
    /// The time and the number of key lookups per iteration are limited, because anyone who can publish to a topic can
    /// send many messages, including ones for nonexistent things.
    pub(super) async fn check_signatures(&mut self, state: &mut ServiceState) {
        let mut missing = BTreeSet::new();
        for signed in &state.signed {
            if missing.len() >= KEYS_READ_MAX {
                break;
            }
            if !self.keys.has(signed.message.thing) {
                missing.insert(signed.message.thing);
            }
        }
        let failed_lookups = self.keys.read(&self.chain, missing).await;
        let started_at = Instant::now();
        // If no block arrives in time, leave the verification to the chain.
        while let Some(signed) = state.unverified.pop_front() {
            if started_at.saturating_duration_since(signed.arrived_at) < UNVERIFIED_TIMEOUT {
                state.unverified.push_front(signed);
                break;
            }
            put(state, signed);
        }
        for signed in std::mem::take(&mut state.signed) {
            let thing = signed.message.thing;
            let lookup_failed = failed_lookups.contains(&thing);
            if started_at.elapsed() >= CHECK_TIME || !(lookup_failed || self.keys.has(thing)) {
                state.signed.push_back(signed);
                continue;
            }
            if lookup_failed
                || self.keys.verify(&signed.message, self.chain.id)
                || state.unverified.len() >= UNVERIFIED_MAX
            {
                put(state, signed);
            } else {
                state.unverified.push_back(SignedMessage { maybe_duplicate: true, ..signed });
            }
            // Signature verification is slow, so yield to other tasks.
            tokio::task::consume_budget().await;
        }
    }

    /// Rechecks the unverified messages after a new block.
    ///
    /// A message is forged if it arrived before the block and the thing's key has not changed. Until such a block
    /// exists, the thing may have a new key that this node has not seen.
    pub(super) fn recheck_unverified(&self, state: &mut ServiceState) {
        let (now, time) = (Instant::now(), self.head.timestamp.to::<u64>());
        for signed in std::mem::take(&mut state.unverified) {
            if !self.keys.has(signed.message.thing) {
                state.signed.push_back(signed);
            } else if signed.arrived_at_seconds.saturating_add(CLOCK_SKEW_MAX.as_secs()) < time {
                self.reject(state, signed.source, FORGED, signed.ack_handle, now);
            } else {
                state.unverified.push_back(signed);
            }
        }
    }

    /// Counts, acknowledges and drops a message that the chain would never accept.
    pub(super) fn reject(
        &self,
        state: &mut ServiceState,
        thing: B256,
        reason: &str,
        ack_handle: AckHandle,
        now: Instant,
    ) {
        count_messages("rejected", 1);
        state.rejections.count(thing, reason, &self.status, now);
        ack_handle.accept();
    }
}

/// Moves a signed message into the mailbox.
fn put(state: &mut ServiceState, signed: SignedMessage) {
    let SignedMessage { source, tenant, message, ack_handle, maybe_duplicate, .. } = signed;
    count_messages("received", 1);
    let rank = message_rank((message.thing, message.sequence), state.subscriptions.gateways(source), state.own);
    state.mailbox.of(tenant).put(message, ack_handle, rank, Instant::now(), maybe_duplicate);
}
