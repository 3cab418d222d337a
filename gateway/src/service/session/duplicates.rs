//! Detects messages that are already on chain, such as redeliveries, retained values and messages that another gateway
//! published during an outage.
//!
//! A signed message is identified by its sequence number. An unsigned message has none, so its payload hash is searched
//! for in the `GatewayAttested` logs.
use super::{ServiceState, Session};
use crate::{
    GatewayError, Tenant,
    service::{
        chain::{PayloadComparison, ThingsLog, TrustLevel},
        limits::{ATTESTATION_SEARCH_BLOCKS_MAX, DEDUP_AFTER_START, UNACKNOWLEDGED_BLOCKS},
        mailbox::{DuplicateRisk, Mailbox, MessageKey},
        outages::GapStart,
        status::count_messages,
        subscriptions::ONLINE_PAYLOAD,
    },
};
use alloy_primitives::{Address, B256, keccak256};
use alloy_sol_types::SolEvent;
use pervade_contracts::{IThings, OFFLINE_MAPPING};
use std::{ops::RangeInclusive, time::Instant};

impl Session {
    /// Removes the messages of the next batch that are already on chain. Signed messages are checked in a single call.
    pub(super) async fn drop_duplicates(
        &mut self,
        state: &mut ServiceState,
        tenant: Tenant,
        now: Instant,
    ) -> Result<(), GatewayError> {
        let Some(mailbox) = state.mailbox.get(tenant) else { return Ok(()) };
        let candidates = mailbox.possible_duplicates(now);
        if candidates.is_empty() {
            return Ok(());
        }
        let is_signed = |key: &MessageKey| mailbox.message(*key).is_some_and(|message| !message.signature.is_empty());
        let (signed, attested): (Vec<_>, Vec<_>) = candidates.into_iter().partition(|(key, _)| is_signed(key));
        let signed: Vec<MessageKey> = signed.into_iter().map(|(key, _)| key).collect();
        let mut known = self.chain.are_published(&signed).await?;
        for (key, duplicate_risk) in &attested {
            known.push(self.is_duplicate_attestation(state, mailbox, *key, *duplicate_risk).await?);
        }
        for (key, is_known) in signed.into_iter().chain(attested.into_iter().map(|(key, _)| key)).zip(known) {
            if is_known {
                state.mailbox.of(tenant).published(key);
                count_messages("duplicate", 1);
            } else {
                state.mailbox.of(tenant).mark_new(key);
            }
        }
        Ok(())
    }

    /// Returns whether the session started recently, so that incoming messages may be from a backlog.
    pub(super) fn is_starting(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.started) < DEDUP_AFTER_START
    }

    /// Returns the start of the period in which other gateways may have published a thing's messages while this
    /// gateway, its node or its broker connection (`missed`) was down.
    pub(super) fn outage_start(&self, state: &ServiceState, thing: B256, missed: Option<GapStart>) -> Option<GapStart> {
        let is_shared = state.subscriptions.trust_level(thing) == TrustLevel::Gateway
            && state.subscriptions.gateways(thing).len() > 1;
        let since = if self.is_starting(Instant::now()) { Some(GapStart::LastAttestation) } else { missed };
        since.filter(|_| is_shared)
    }

    /// Returns the attestation logs in a block range. If the node rejects the query, the range is narrowed to its most
    /// recent blocks. If even one block is rejected, the result is empty.
    async fn attestation_logs(
        &self,
        blocks: RangeInclusive<u64>,
        thing: B256,
        payload: Option<B256>,
        by: Option<Address>,
    ) -> Result<Vec<ThingsLog>, GatewayError> {
        let (mut from, to) = blocks.into_inner();
        loop {
            match self.chain.attestation_logs(from, to, thing, payload, by).await {
                Err(GatewayError::Rpc { message, .. }) => {
                    tracing::debug!(%thing, from, reason = message, "node rejected the attestation log query");
                    let Some(later) = narrow_range(from, to) else { return Ok(Vec::new()) };
                    from = later;
                }
                response => return response,
            }
        }
    }

    /// Returns whether an unsigned message is already on chain. If the node cannot tell, the message counts as new.
    async fn is_duplicate_attestation(
        &mut self,
        state: &ServiceState,
        mailbox: &Mailbox,
        key: MessageKey,
        duplicate_risk: DuplicateRisk,
    ) -> Result<bool, GatewayError> {
        let Some(message) = mailbox.message(key) else { return Ok(false) };
        let (thing, payload) = (key.0, keccak256(&message.payload));
        if duplicate_risk == DuplicateRisk::Retained {
            if message.mappingId == OFFLINE_MAPPING {
                return self.is_last_reported_offline(thing).await;
            }
            if *message.payload == ONLINE_PAYLOAD {
                return Ok(!mailbox.has_death_before(key) && !self.is_last_reported_offline(thing).await?);
            }
            match self.chain.compare(message.mappingId, key.0, &message.payload).await? {
                PayloadComparison::Unreadable => {}
                PayloadComparison::Same { .. } => return Ok(true),
                // The value differs from the latest one. If it was published exactly once, newer non-retained messages
                // have superseded it. If it was published several times, it is a recurring state, such as a door's, and
                // counts as a change.
                PayloadComparison::New => {
                    let range = search_start(self.processed_block)..=self.processed_block;
                    let logs = self.attestation_logs(range, thing, Some(payload), None).await?;
                    return Ok(logs.iter().filter(|log| took_effect(log)).count() == 1);
                }
            }
        }
        let by_others = match duplicate_risk {
            DuplicateRisk::Outage(since) => Some(since),
            // The check below already covers the attestations of all gateways.
            DuplicateRisk::Retained => None,
            DuplicateRisk::Sent => self.outage_start(state, mailbox.source(key), None),
            DuplicateRisk::Redelivered(missed) => self.outage_start(state, mailbox.source(key), missed),
        };
        if !matches!(duplicate_risk, DuplicateRisk::Outage(_))
            && self.is_attested_before(state.own, key, payload, duplicate_risk).await?
        {
            return Ok(true);
        }
        match by_others {
            Some(since) => self.is_attested_by_others(state.own, thing, payload, since).await,
            None => Ok(false),
        }
    }

    /// Returns whether a thing's most recent presence report is a death certificate.
    ///
    /// This differs from `isOffline` for a device that never replaces its retained will. Its later data must not be
    /// overruled by the same will whenever the gateway reconnects.
    async fn is_last_reported_offline(&self, thing: B256) -> Result<bool, GatewayError> {
        let last_block = |payload: B256| async move {
            let range = search_start(self.processed_block)..=self.processed_block;
            let logs = self.attestation_logs(range, thing, Some(payload), None).await?;
            Ok::<_, GatewayError>(logs.iter().rfind(|log| took_effect(log)).map(|log| log.block_number))
        };
        let Some(death) = last_block(keccak256(b"")).await? else { return Ok(false) };
        match last_block(keccak256(ONLINE_PAYLOAD)).await? {
            Some(online) if online == death => self.chain.view(&IThings::isOfflineCall { thing }).await,
            online => Ok(online < Some(death)),
        }
    }

    /// Returns whether this gateway has already attested a message. For a retained message, an attestation by any
    /// gateway counts.
    async fn is_attested_before(
        &self,
        own: Address,
        (thing, sequence): MessageKey,
        payload: B256,
        duplicate_risk: DuplicateRisk,
    ) -> Result<bool, GatewayError> {
        let by = (duplicate_risk != DuplicateRisk::Retained).then_some(own);
        let range = search_start(self.processed_block)..=self.processed_block;
        let logs = self.attestation_logs(range, thing, Some(payload), by).await?;
        let Some(last) = logs.last() else { return Ok(false) };
        match duplicate_risk {
            // Another gateway's attestation that did not take effect may be waiting for ours to complete a quorum.
            DuplicateRisk::Retained | DuplicateRisk::Outage(_) => {
                Ok(logs.iter().any(|log| took_effect(log) || log.topics.get(3) == Some(&own.into_word())))
            }
            DuplicateRisk::Sent => Ok(logs.iter().any(|log| {
                IThings::GatewayAttested::abi_decode_data(&log.data).is_ok_and(|(_, number)| number == sequence)
            })),
            // An unacknowledged message must be among this gateway's most recent attestations for the thing. An older
            // one with the same payload is a different message.
            DuplicateRisk::Redelivered(missed) => {
                // Nothing was acknowledged during an outage, however long it lasted.
                let last_received = match missed {
                    Some(GapStart::Block(block)) => block,
                    _ => self.processed_block,
                };
                let last: u64 = last.block_number.to();
                let since = last.saturating_add(UNACKNOWLEDGED_BLOCKS);
                if since > last_received {
                    return Ok(true);
                }
                match self.chain.attestation_logs(since, self.processed_block, thing, None, Some(own)).await {
                    Ok(later) => Ok(later.is_empty()),
                    Err(GatewayError::Rpc { .. }) => Ok(false),
                    Err(error) => Err(error),
                }
            }
        }
    }

    /// Returns whether another gateway has attested the same payload since the gap started.
    ///
    /// If the start block is unknown, this gateway's last attestation for the thing is used. A false positive is
    /// harmless: if the device has just repeated the payload, the other gateway received it too and will publish it.
    async fn is_attested_by_others(
        &mut self,
        own: Address,
        thing: B256,
        payload: B256,
        since: GapStart,
    ) -> Result<bool, GatewayError> {
        let known = self.last_attested.get(&thing).copied();
        let last_attested = match (since, known) {
            // The last received message is in one of these blocks, whichever gateway published it.
            (GapStart::Block(block), _) => block.saturating_add(UNACKNOWLEDGED_BLOCKS),
            (GapStart::LastAttestation, Some(block)) => block,
            (GapStart::LastAttestation, None) => {
                let first = search_start(self.opened_at);
                let logs = self.attestation_logs(first..=self.opened_at, thing, None, Some(own)).await?;
                let last = logs.last().map_or(first, |log| log.block_number.to());
                self.last_attested.insert(thing, last);
                last
            }
        };
        if last_attested > self.processed_block {
            return Ok(false);
        }
        let range = last_attested.max(search_start(self.processed_block))..=self.processed_block;
        let logs = self.attestation_logs(range, thing, Some(payload), None).await?;
        Ok(logs.iter().filter_map(|log| log.topics.get(3)).any(|gateway| Address::from_word(*gateway) != own))
    }
}

/// Returns the first block of the attestation search range that ends at `last`.
fn search_start(last: u64) -> u64 {
    last.saturating_sub(ATTESTATION_SEARCH_BLOCKS_MAX.saturating_sub(1))
}

/// Returns whether an attestation made its message take effect.
fn took_effect(log: &ThingsLog) -> bool {
    IThings::GatewayAttested::abi_decode_data(&log.data).is_ok_and(|(by, _)| by != IThings::TrustLevel::None)
}

/// Returns the start of the last tenth of a block range, or `None` if the range cannot be narrowed further.
fn narrow_range(from: u64, to: u64) -> Option<u64> {
    let blocks = to.saturating_sub(from);
    (blocks > 0).then(|| to.saturating_sub(blocks / 10))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn narrows_rejected_log_query_down_to_one_block() {
        let starts: Vec<u64> = std::iter::successors(Some(1), |from| narrow_range(*from, 100_000)).collect();
        assert_eq!(starts, [1, 90_001, 99_001, 99_901, 99_991, 100_000]);
        assert_eq!(narrow_range(7, 5), None, "the range is empty");
    }
}
