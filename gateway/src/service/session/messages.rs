//! Receives device messages and publishes them in batches.
use super::{ServiceState, Session, TransactionPurpose, sending::TransactionLabel, signatures::SignedMessage};
use crate::{
    Delivery, GatewayError, Presence, Tenant,
    service::{
        chain::{BUSY, TrustLevel},
        clock::{host_milliseconds, host_seconds},
        envelope,
        funds::FundsMonitor,
        limits::{FUTURE_MAX, PUBLISH_TIME, QUORUM_MESSAGE_GAS},
        mailbox::{AttestationParams, Batch, DuplicateRisk, MessageKey, attestation_rank},
        message_cache::CachedMessage,
        status::count_messages,
        subscriptions::ReceivedMessage,
        transactions::{Call, GAS_MAX, gas_limit},
    },
};
use alloy_primitives::{Bytes, U256};
use alloy_sol_types::SolCall;
use pervade_chainspec::params::{BATCH_MESSAGES_MAX, PAYLOAD_BYTES_MAX, THINGS_ADDRESS};
use pervade_contracts::IThings;
use std::time::{Duration, Instant};

/// The rejection reason for a message whose timestamp is too far in the future.
const FAR_AHEAD: &str = "the timestamp is more than ten minutes in the future; check the device's clock";

impl Session {
    /// Processes the messages that arrived since the last iteration.
    pub(super) async fn receive(&mut self, state: &mut ServiceState, arrived: Vec<ReceivedMessage>) {
        for arrived in arrived {
            let feed = arrived.feed.clone();
            if let Some(reason) = arrived.loss {
                count_messages("loss-warning", 1);
                state.rejections.count(feed.source, reason, &self.status, Instant::now());
            }
            match &feed.fleet {
                Some(fleet) => self.receive_fleet_message(state, fleet, arrived),
                None => self.handle_message(state, arrived),
            }
            // Parsing large messages is slow, so yield to other tasks.
            tokio::task::consume_budget().await;
        }
        self.check_signatures(state).await;
    }

    pub(super) fn handle_message(&mut self, state: &mut ServiceState, arrived: ReceivedMessage) {
        match state.subscriptions.tenant(arrived.feed.source) {
            Some(tenant) if tenant == arrived.feed.tenant => {}
            Some(_) => return self.count_transferred(state, arrived.feed.source),
            // The subscription has ended. The message is not acknowledged, so the broker keeps it.
            None => return,
        }
        let (thing, now) = (arrived.feed.source, Instant::now());
        let received_at_ms = self.record_arrival(state, &arrived, now);
        match envelope::read(&arrived.body, arrived.thing) {
            Ok(message) => {
                // Use the later clock, because chain time may be far behind while the node syncs.
                let arrived_at_seconds = self.clock.seconds(now).max(host_seconds());
                if is_far_ahead(message.observedAtMs, arrived_at_seconds) {
                    self.reject(state, thing, FAR_AHEAD, arrived.ack_handle, now);
                    return;
                }
                let maybe_duplicate = self.is_starting(now) || arrived.missed.is_some();
                let ack_handle = arrived.ack_handle;
                state.signed.push_back(SignedMessage {
                    source: thing,
                    tenant: arrived.feed.tenant,
                    message,
                    ack_handle,
                    maybe_duplicate,
                    arrived_at: now,
                    arrived_at_seconds,
                });
            }
            Err(_) if state.subscriptions.trust_level(thing).accepts_attestations() => {
                if arrived.body.len() > PAYLOAD_BYTES_MAX {
                    let reason = format!("the payload exceeds the chain's limit of {PAYLOAD_BYTES_MAX} bytes");
                    return self.reject(state, thing, &reason, arrived.ack_handle, now);
                }
                count_messages("received", 1);
                self.attest(state, arrived, now, received_at_ms);
            }
            Err(reason) => {
                count_messages("malformed", 1);
                let advice =
                    "the message must be signed unless the owner allows gateway attestations (setMinTrustLevel)";
                state.rejections.count(thing, &format!("{advice}: {reason}"), &self.status, now);
                arrived.ack_handle.accept();
            }
        }
    }

    /// Caches a message and returns its arrival time in Unix milliseconds.
    ///
    /// The message may have waited in the gateway, for example while the node was down. It is never dated before its
    /// predecessor, although the estimate of the chain's time changes with each block.
    fn record_arrival(&mut self, state: &mut ServiceState, arrived: &ReceivedMessage, now: Instant) -> u64 {
        let property = (arrived.thing, arrived.feed.affordance.clone());
        let now_ms = self.clock.arrival_milliseconds(now, host_milliseconds());
        let waited_ms = u64::try_from(now.saturating_duration_since(arrived.received_at).as_millis());
        let previous_ms = state.message_cache.get(&property).map_or(0, |previous| previous.at_ms);
        let at_ms = now_ms.saturating_sub(waited_ms.unwrap_or(u64::MAX)).max(previous_ms.min(now_ms));
        if arrived.presence == Some(Presence::Online) {
            return at_ms;
        }
        // A death certificate replaces the cached value, so that reads are no longer served from it.
        let feed = arrived.feed.cache_version.filter(|_| arrived.presence.is_none());
        let is_retained = arrived.delivery == Delivery::Retained;
        state.message_cache.put(property, CachedMessage { body: arrived.body.clone(), at_ms, is_retained, feed })
    }

    /// Queues an unsigned message for attestation. Its body becomes the payload and its arrival time the observation
    /// time.
    fn attest(&mut self, state: &mut ServiceState, arrived: ReceivedMessage, now: Instant, observed_at_ms: u64) {
        let ReceivedMessage { feed, thing, body, delivery, missed, mapping, ack_handle, .. } = arrived;
        let now_us = self.clock.milliseconds(now).saturating_mul(1_000);
        state.last_number = state.last_number.saturating_add(1).max(now_us);
        let message = IThings::Message {
            thing,
            sequence: state.last_number,
            observedAtMs: observed_at_ms,
            mappingId: mapping,
            payload: body,
            signature: Bytes::new(),
        };
        let gateways = state.subscriptions.gateways(feed.source);
        let needs_quorum = state.subscriptions.trust_level(feed.source) == TrustLevel::Quorum && gateways.len() > 1;
        let rank = (!needs_quorum).then(|| attestation_rank(thing, gateways, state.own));
        let duplicate_risk = match delivery {
            Delivery::First => self.outage_start(state, feed.source, missed).map(DuplicateRisk::Outage),
            Delivery::Redelivered => Some(DuplicateRisk::Redelivered(missed)),
            Delivery::Retained => Some(DuplicateRisk::Retained),
        };
        state.mailbox.of(feed.tenant).attest(
            message,
            ack_handle,
            AttestationParams { source: feed.source, rank, duplicate_risk },
            now,
        );
    }

    /// Sends the due messages in as many transactions as needed, with the tenants taking turns. Once the time budget is
    /// used up, the rest waits for the next iteration.
    pub(super) async fn publish(&mut self, state: &mut ServiceState, linger: Duration) -> Result<(), GatewayError> {
        let started_at = Instant::now();
        let mut turns = state.mailbox.turns();
        while started_at.elapsed() < PUBLISH_TIME
            && self.transactions.has_capacity()
            && let Some(tenant) = turns.pop_front()
        {
            let messages_max = self.message_gas(tenant).messages_max();
            if state.usage.has_budget(tenant)
                && state.mailbox.of(tenant).has_batch(Instant::now(), messages_max, linger)
                && self.publish_batch(state, tenant).await?
            {
                state.mailbox.last_served = tenant;
                turns.push_back(tenant);
            }
        }
        Ok(())
    }

    fn message_gas(&mut self, tenant: Tenant) -> &mut MessageGas {
        self.message_gas.entry(tenant).or_default()
    }

    /// Sends one batch of a tenant's due messages. Returns `false` if none was sent.
    ///
    /// Gas estimation executes a batch several times. Large batches are therefore only estimated periodically and after
    /// a failure.
    async fn publish_batch(&mut self, state: &mut ServiceState, tenant: Tenant) -> Result<bool, GatewayError> {
        let now = Instant::now();
        self.drop_duplicates(state, tenant, now).await?;
        let Batch { messages, is_retried, quorum_messages } =
            state.mailbox.of(tenant).batch(now, self.message_gas(tenant).messages_max());
        if messages.is_empty() {
            return Ok(false);
        }
        let keys: Vec<MessageKey> = messages.iter().map(|message| (message.thing, message.sequence)).collect();
        let input: Bytes = IThings::publishBatchCall { messages }.abi_encode().into();
        let label = TransactionLabel { kind: "messages", id: U256::from(keys.len()), tenant };
        let known = if is_retried { None } else { self.message_gas(tenant).limit(keys.len()) };
        let gas = match known {
            Some(gas) => gas,
            None => match self.chain.estimate_gas(state.own, THINGS_ADDRESS, &input).await {
                Ok(estimate) if estimate <= GAS_MAX => {
                    self.message_gas(tenant).learn(keys.len(), estimate);
                    gas_limit(estimate)
                }
                Ok(_) => return self.on_batch_rejected(state, tenant, &keys, gas_limit_exceeded()).map(|()| false),
                Err(error) => return self.on_batch_rejected(state, tenant, &keys, error).map(|()| false),
            },
        };
        let gas = gas.saturating_add(QUORUM_MESSAGE_GAS.saturating_mul(quorum_messages as u64));
        let is_sent = self
            .transact(state, Call::things(input, Some(gas)), TransactionPurpose::Publish(tenant, keys.clone()), label)
            .await?;
        if is_sent {
            state.mailbox.of(tenant).set_sent(&keys);
        }
        Ok(is_sent)
    }

    /// Handles a batch that the node rejected by reducing the batch size. A message that is rejected on its own is
    /// postponed.
    fn on_batch_rejected(
        &mut self,
        state: &mut ServiceState,
        tenant: Tenant,
        keys: &[MessageKey],
        error: GatewayError,
    ) -> Result<(), GatewayError> {
        if let GatewayError::Rpc { code, message, .. } = &error
            && !FundsMonitor::is_insufficient(message)
            && let [key] = keys
        {
            let now = Instant::now();
            if state.mailbox.of(tenant).rejected(*key, *code == BUSY, now) {
                count_messages("rejected", 1);
                state.rejections.count(key.0, &format!("the node rejected the message: {message}"), &self.status, now);
            }
        }
        self.message_gas(tenant).rejected(keys.len());
        self.not_sent(state, error, TransactionLabel { kind: "messages", id: U256::from(keys.len()), tenant })
    }
}

/// Returns whether an observation time is too far in the future to wait for. `now` is in Unix seconds.
fn is_far_ahead(observed_at_ms: u64, now: u64) -> bool {
    observed_at_ms / 1_000 > now.saturating_add(FUTURE_MAX.as_secs())
}

fn gas_limit_exceeded() -> GatewayError {
    let message = "gas estimate exceeds the transaction gas limit".to_owned();
    GatewayError::Rpc { method: "eth_estimateGas", code: -32_000, message }
}

/// The number of batches after which gas is estimated again, because the cost of messages changes over time.
const ESTIMATE_PERIOD: u32 = 128;
/// The smallest batch that may reuse an earlier estimate. A message that writes new slots can be far more expensive
/// than others, and estimating a small batch is affordable.
const KNOWN_MESSAGES_MIN: usize = 64;

/// The gas cost per message, learned from earlier batches.
#[derive(Debug)]
pub(super) struct MessageGas {
    /// The highest recent average gas per message, or 0 if unknown.
    per_message: u64,
    /// The maximum batch size while the cost is unknown.
    fallback_batch_size: usize,
    /// The number of batches since the last estimate.
    batches_since_estimate: u32,
}

impl Default for MessageGas {
    fn default() -> Self {
        Self { per_message: 0, fallback_batch_size: BATCH_MESSAGES_MAX, batches_since_estimate: 0 }
    }
}

impl MessageGas {
    /// Returns the maximum number of messages that fit into the gas limit of one transaction.
    fn messages_max(&self) -> usize {
        let all = (GAS_MAX.saturating_sub(gas_limit(0)) / 5).saturating_mul(4);
        match all.checked_div(self.per_message) {
            Some(count) => usize::try_from(count).unwrap_or(usize::MAX).clamp(1, BATCH_MESSAGES_MAX),
            None => self.fallback_batch_size,
        }
    }

    /// Returns the gas limit for a batch, or `None` if it must be estimated. The limit is twice the expected cost where
    /// possible, since unused gas is not charged.
    fn limit(&mut self, messages: usize) -> Option<u64> {
        let all = self.per_message.checked_mul(u64::try_from(messages).ok()?)?;
        if self.per_message == 0 || messages < KNOWN_MESSAGES_MIN || gas_limit(all) > GAS_MAX {
            return None;
        }
        self.batches_since_estimate = self.batches_since_estimate.saturating_add(1);
        let limit = gas_limit(all).max(all.saturating_mul(2).min(GAS_MAX));
        (self.batches_since_estimate < ESTIMATE_PERIOD).then_some(limit)
    }

    /// Records the gas estimate for a batch. The influence of an earlier, more expensive batch decays over time.
    fn learn(&mut self, messages: usize, gas: u64) {
        let messages = u64::try_from(messages).unwrap_or(u64::MAX).max(1);
        self.per_message = gas.div_ceil(messages).max(self.per_message / 2);
        self.batches_since_estimate = 0;
    }

    /// Halves the batch size after a rejection, which may mean that the batch exceeded the transaction gas limit.
    fn rejected(&mut self, messages: usize) {
        *self = Self { fallback_batch_size: (messages / 2).max(1), ..Self::default() };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_batches_to_gas_limit_after_first_estimate() {
        let mut gas = MessageGas::default();
        assert_eq!((gas.messages_max(), gas.limit(BATCH_MESSAGES_MAX)), (BATCH_MESSAGES_MAX, None));
        gas.rejected(BATCH_MESSAGES_MAX);
        assert_eq!((gas.messages_max(), gas.limit(1)), (BATCH_MESSAGES_MAX / 2, None));
        gas.learn(100, 8_000_000);
        let batch_size = gas.messages_max();
        assert!(batch_size < BATCH_MESSAGES_MAX);
        assert_eq!(gas.limit(batch_size), Some(GAS_MAX), "twice the cost would exceed the transaction gas limit");
        assert_eq!(gas.limit(80), Some(2 * 80 * 80_000));
        assert_eq!(gas.limit(KNOWN_MESSAGES_MIN - 1), None, "small batches are always estimated");
        assert_eq!(gas.limit(batch_size + 1), None, "the batch exceeds the transaction gas limit");
        gas.learn(100, 100_000);
        gas.learn(100, 100_000);
        assert_eq!(gas.messages_max(), BATCH_MESSAGES_MAX);
    }

    #[test]
    fn tolerates_limited_future_timestamps() {
        let latest_ms = (1_000 + FUTURE_MAX.as_secs()) * 1_000 + 999;
        assert!(!is_far_ahead(0, 1_000) && !is_far_ahead(latest_ms, 1_000));
        assert!(is_far_ahead(latest_ms + 1, 1_000) && is_far_ahead(u64::MAX, 1_000));
    }

    #[test]
    fn expensive_estimate_decays_after_cheap_batches() {
        let mut gas = MessageGas::default();
        gas.learn(1, 14_000_000);
        assert_eq!((gas.messages_max(), gas.limit(1)), (1, None));
        for _ in 0..10 {
            let messages = gas.messages_max();
            gas.learn(messages, messages as u64 * 50_000);
        }
        assert_eq!((gas.messages_max(), gas.per_message), (BATCH_MESSAGES_MAX, 50_000));
    }

    #[test]
    fn estimates_again_periodically() {
        let mut gas = MessageGas::default();
        gas.learn(1, 50_000);
        let known = (0..).take_while(|_| gas.limit(100).is_some()).count();
        assert_eq!(known, ESTIMATE_PERIOD as usize - 1);
        assert_eq!(gas.limit(100), None, "an estimate is still due");
        gas.learn(1, 50_000);
        assert!(gas.limit(100).is_some());
    }
}
