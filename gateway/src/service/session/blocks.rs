//! Processes new blocks: opened and closed requests, published and rejected messages, and changed things.
use super::{ServiceState, Session, TransactionPurpose};
use crate::{
    GatewayError,
    service::{
        chain::{RequestStatus, ThingsLog},
        keys::KeyCache,
        limits::{JOBS_MAX, LOG_BLOCKS_MAX},
        mailbox::RejectionHandling,
        rejections::rejection_reason,
        status::count_messages,
    },
};
use alloy_primitives::{Address, B256, U256};
use alloy_sol_types::SolEvent;
use pervade_contracts::IThings;
use std::{collections::BTreeSet, time::Instant};

impl Session {
    /// Processes the blocks that were added since the last call.
    pub(super) async fn process_blocks(&mut self, state: &mut ServiceState) -> Result<(), GatewayError> {
        let (from, to) = (self.processed_block.saturating_add(1), self.head.number.to::<u64>());
        let applied = match to.saturating_sub(from) < LOG_BLOCKS_MAX {
            true => self.apply_logs(state, from, to).await,
            false => Ok(false),
        };
        match applied {
            Ok(true) => {}
            // There are too many blocks or logs to process individually, so reload all state.
            Ok(false) | Err(GatewayError::Rpc { .. }) => {
                self.list_requests(state).await?;
                self.keys = KeyCache::default();
                state.fleets.forget();
                state.mailbox.recheck_all(Instant::now());
                state.subscriptions.scan_all(self.chain.clone());
            }
            Err(error) => return Err(error),
        }
        self.processed_block = to;
        self.recheck_unverified(state);
        let balance = self.chain.balance(state.own).await?;
        self.status.update(|status| status.balance = balance);
        for purpose in self.transactions.advance(&self.chain, &self.head).await? {
            if let TransactionPurpose::Publish(tenant, keys) = purpose {
                state.mailbox.of(tenant).requeue(&keys, Instant::now());
            }
        }
        self.settle_gas(state).await?;
        state.ownership.keep_up(&self.chain, to).await?;
        if self.has_more && state.jobs.len() < JOBS_MAX / 2 {
            self.list_requests(state).await?;
        } else if self.has_more {
            self.list_page(state).await?;
        }
        Ok(())
    }

    /// Applies the logs of blocks `from` to `to`. Returns `true` on success.
    async fn apply_logs(&mut self, state: &mut ServiceState, from: u64, to: u64) -> Result<bool, GatewayError> {
        let kinds = [
            IThings::Requested::SIGNATURE_HASH,
            IThings::StatusChanged::SIGNATURE_HASH,
            IThings::Published::SIGNATURE_HASH,
            IThings::MessageRejected::SIGNATURE_HASH,
            IThings::GatewayAttested::SIGNATURE_HASH,
            IThings::MinTrustLevelSet::SIGNATURE_HASH,
            IThings::ThingRegistered::SIGNATURE_HASH,
            IThings::Enrolled::SIGNATURE_HASH,
            IThings::ThingUpdated::SIGNATURE_HASH,
            IThings::ThingTransferred::SIGNATURE_HASH,
            IThings::KeyRotated::SIGNATURE_HASH,
            IThings::GatewaysAssigned::SIGNATURE_HASH,
            IThings::ThingRetired::SIGNATURE_HASH,
        ];
        let (mut changed, mut instances) = (BTreeSet::new(), BTreeSet::new());
        for log in self.chain.logs(from, to, &kinds).await? {
            let (Some(kind), Some(subject)) = (log.topics.first().copied(), log.topics.get(1).copied()) else {
                continue;
            };
            match kind {
                IThings::Requested::SIGNATURE_HASH => {
                    let request = self.chain.request(subject.into()).await?;
                    self.admit_requests(state, request.into_iter().collect()).await?;
                }
                IThings::StatusChanged::SIGNATURE_HASH => status_changed(self, state, subject.into(), &log),
                IThings::ThingTransferred::SIGNATURE_HASH => {
                    self.on_transferred(state, subject);
                    changed.insert(subject);
                }
                IThings::Published::SIGNATURE_HASH => {
                    if state.mailbox.published((subject, sequence(&log))) {
                        count_messages("published", 1);
                    }
                }
                IThings::GatewayAttested::SIGNATURE_HASH => on_attested(state, subject, &log),
                IThings::MessageRejected::SIGNATURE_HASH => self.on_rejected(state, subject, &log),
                IThings::Enrolled::SIGNATURE_HASH => {
                    self.status.enrolled(subject);
                    instances.insert(subject);
                }
                // Retiring a fleet retires all of its instances.
                IThings::ThingRetired::SIGNATURE_HASH if state.subscriptions.has_fleet(subject) => {
                    state.fleets.forget();
                    changed.insert(subject);
                }
                _ => {
                    changed.insert(subject);
                }
            }
        }
        self.keys.forget(&changed);
        changed.union(&instances).for_each(|thing| state.fleets.changed(*thing));
        state.subscriptions.refresh(self.chain.clone(), &changed - &instances);
        Ok(true)
    }

    fn on_rejected(&mut self, state: &mut ServiceState, thing: B256, log: &ThingsLog) {
        // Only trust rejections in our own transactions. Anyone can cause a rejection by submitting a forgery with the
        // same sequence number.
        let Some(&TransactionPurpose::Publish(tenant, _)) = self.transactions.purpose(log.transaction_hash) else {
            return;
        };
        let mailbox = state.mailbox.of(tenant);
        let Ok(rejection) = IThings::MessageRejected::abi_decode_data(&log.data) else { return };
        let (code, sequence) = (rejection.0, sequence(log));
        let source = mailbox.source((thing, sequence));
        match mailbox.on_chain_rejection((thing, sequence), code, Instant::now()) {
            RejectionHandling::Unknown => {}
            RejectionHandling::TooEarly => {
                count_messages("too-early", 1);
                if let Some(arrival_ms) = mailbox.arrival_time_mut((thing, sequence)) {
                    *arrival_ms = self.clock.correct_arrival(Instant::now()).min(*arrival_ms);
                }
            }
            RejectionHandling::Permanent => {
                count_messages("rejected-on-chain", 1);
                state.rejections.count(source, rejection_reason(code), &self.status, Instant::now());
            }
        }
    }
}

/// Handles a `GatewayAttested` log. A queued message is complete if the attestation is our own or if one attestation
/// suffices.
fn on_attested(state: &mut ServiceState, thing: B256, log: &ThingsLog) {
    let (Some(payload), Some(gateway)) = (log.topics.get(2), log.topics.get(3)) else { return };
    let Ok((trust_level, sequence)) = IThings::GatewayAttested::abi_decode_data(&log.data) else { return };
    let is_done = match Address::from_word(*gateway) == state.own {
        true => state.mailbox.published((thing, sequence)),
        false => trust_level == IThings::TrustLevel::Gateway && state.mailbox.attested_by_other(thing, *payload),
    };
    if is_done {
        count_messages("published", 1);
    }
}

fn sequence(log: &ThingsLog) -> u64 {
    log.topics.get(2).map(|topic| U256::from_be_bytes(topic.0).saturating_to()).unwrap_or_default()
}

fn status_changed(session: &Session, state: &mut ServiceState, id: U256, log: &ThingsLog) {
    let status = log.topics.get(2).map(|topic| U256::from_be_bytes(topic.0).saturating_to::<u8>());
    match status.map(IThings::Status::try_from) {
        Some(Ok(IThings::Status::Pending)) => {}
        Some(Ok(IThings::Status::Queued)) => {
            if let Some(job) = state.jobs.get_mut(&id) {
                job.request.status = RequestStatus::Queued;
            }
        }
        status => {
            if let (Some(job), Some(Ok(IThings::Status::Expired))) = (state.jobs.remove(&id), status) {
                session.note_if_held_back(&state.usage, id, job.tenant);
            }
            state.evicted.forget(id);
        }
    }
}
