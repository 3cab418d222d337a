//! Publishes device-signed messages in batches.
use super::{ServiceState, Session, TransactionPurpose, sending::TransactionLabel};
use crate::{
    GatewayError, Tenant,
    service::{
        chain::BUSY,
        funds::FundsMonitor,
        limits::PUBLISH_TIME,
        mailbox::{Batch, MessageKey, key_of},
        status::count_messages,
        transactions::{Call, GAS_MAX, gas_limit},
    },
};
use alloy_primitives::{Bytes, U256};
use alloy_sol_types::SolCall;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{IThings, Rules};
use std::time::{Duration, Instant};

impl Session {
    /// Sends the due messages in as many transactions as needed, with the tenants taking turns. Once the time budget is
    /// used up, the rest waits for the next iteration.
    pub(super) async fn publish(&mut self, state: &mut ServiceState, linger: Duration) -> Result<(), GatewayError> {
        let started_at = Instant::now();
        let mut turns = state.mailbox.turns();
        while started_at.elapsed() < PUBLISH_TIME
            && self.transactions.has_capacity()
            && let Some(tenant) = turns.pop_front()
        {
            if !state.usage.may_publish(tenant) {
                continue;
            }
            // Batches shrink in proportion if the fee cap or the balance does not allow a transaction's full gas limit.
            let parts =
                usize::try_from(GAS_MAX.div_ceil(self.transactions.gas_max(&self.head).max(1))).unwrap_or(usize::MAX);
            let messages_max = (self.message_gas(tenant).messages_max() / parts).max(1);
            let batch = state.mailbox.of(tenant).batch(Instant::now(), messages_max, linger);
            if !batch.messages.is_empty() && self.publish_batch(state, tenant, batch).await? {
                state.mailbox.last_served = tenant;
                turns.push_back(tenant);
            }
        }
        Ok(())
    }

    fn message_gas(&mut self, tenant: Tenant) -> &mut MessageGas {
        self.message_gas.entry(tenant).or_default()
    }

    /// Sends a batch, unless some of its messages are already on chain. Returns `false` if it made no progress.
    ///
    /// Gas estimation executes a batch several times. Large batches are therefore only estimated periodically and after
    /// a failure.
    async fn publish_batch(
        &mut self,
        state: &mut ServiceState,
        tenant: Tenant,
        Batch { messages, numbers, is_retried }: Batch,
    ) -> Result<bool, GatewayError> {
        // Another gateway, the device itself or an earlier process may have published any message.
        let keys: Vec<MessageKey> = messages.iter().map(key_of).collect();
        let are_published = self.chain.are_published(&keys).await?;
        if are_published.contains(&true) {
            for (key, _) in keys.iter().zip(are_published).filter(|(_, is_published)| *is_published) {
                state.mailbox.published(*key);
                count_messages("duplicate", 1);
            }
            return Ok(true);
        }
        let input: Bytes = IThings::publishBatchCall { messages }.abi_encode().into();
        let label = TransactionLabel { kind: "messages", id: U256::from(keys.len()), tenant };
        let known = if is_retried { None } else { self.message_gas(tenant).limit(keys.len()) };
        let gas_max = self.transactions.gas_max(&self.head);
        let gas = match known.filter(|gas| *gas <= gas_max) {
            Some(gas) => gas,
            None => match self.chain.estimate_gas(state.own, THINGS_ADDRESS, &input).await {
                Ok(estimate) if estimate <= GAS_MAX => {
                    self.message_gas(tenant).learn(keys.len(), estimate);
                    gas_limit(estimate).min(gas_max.max(estimate))
                }
                Ok(_) => {
                    return self
                        .on_batch_rejected(state, tenant, &keys, &numbers, gas_limit_exceeded())
                        .map(|()| false);
                }
                Err(error) => return self.on_batch_rejected(state, tenant, &keys, &numbers, error).map(|()| false),
            },
        };
        let is_sent = self
            .transact(
                state,
                Call::things(input, Some(gas)),
                TransactionPurpose::Publish(tenant, numbers.clone()),
                label,
            )
            .await?;
        if is_sent {
            state.mailbox.of(tenant).set_sent(&numbers);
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
        numbers: &[u64],
        error: GatewayError,
    ) -> Result<(), GatewayError> {
        if let GatewayError::Rpc { code, message, .. } = &error
            && !FundsMonitor::is_insufficient(message)
            && let ([(thing, _)], [number]) = (keys, numbers)
        {
            let mailbox = state.mailbox.of(tenant);
            if *code == BUSY {
                mailbox.pause(Instant::now());
            } else if mailbox.rejected(*number, Instant::now()) {
                count_messages("rejected", 1);
                self.status.reject(*thing, &format!("the node rejected the message: {message}"));
            }
        }
        self.message_gas(tenant).rejected(keys.len());
        self.not_sent(state, error, TransactionLabel { kind: "messages", id: U256::from(keys.len()), tenant })
    }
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
        Self { per_message: 0, fallback_batch_size: Rules::LATEST.limits.batch_messages_max, batches_since_estimate: 0 }
    }
}

impl MessageGas {
    /// Returns the maximum number of messages that fit into the gas limit of one transaction.
    fn messages_max(&self) -> usize {
        let all = (GAS_MAX.saturating_sub(gas_limit(0)) / 5).saturating_mul(4);
        match all.checked_div(self.per_message) {
            Some(count) => {
                usize::try_from(count).unwrap_or(usize::MAX).clamp(1, Rules::LATEST.limits.batch_messages_max)
            }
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
        assert_eq!(
            (gas.messages_max(), gas.limit(Rules::LATEST.limits.batch_messages_max)),
            (Rules::LATEST.limits.batch_messages_max, None)
        );
        gas.rejected(Rules::LATEST.limits.batch_messages_max);
        assert_eq!((gas.messages_max(), gas.limit(1)), (Rules::LATEST.limits.batch_messages_max / 2, None));
        gas.learn(100, 8_000_000);
        let batch_size = gas.messages_max();
        assert!(batch_size < Rules::LATEST.limits.batch_messages_max);
        assert_eq!(gas.limit(batch_size), Some(GAS_MAX), "twice the cost would exceed the transaction gas limit");
        assert_eq!(gas.limit(80), Some(2 * 80 * 80_000));
        assert_eq!(gas.limit(KNOWN_MESSAGES_MIN - 1), None, "small batches are always estimated");
        assert_eq!(gas.limit(batch_size + 1), None, "the batch exceeds the transaction gas limit");
        gas.learn(100, 100_000);
        gas.learn(100, 100_000);
        assert_eq!(gas.messages_max(), Rules::LATEST.limits.batch_messages_max);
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
        assert_eq!((gas.messages_max(), gas.per_message), (Rules::LATEST.limits.batch_messages_max, 50_000));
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
