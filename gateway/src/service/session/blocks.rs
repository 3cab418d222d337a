//! Processes new blocks: opened and closed requests, published and rejected messages, and changed things.
use super::{ServiceState, Session, TransactionPurpose, unless_disk_failed};
use crate::{
    GatewayError,
    service::{
        chain::{RequestStatus, ThingsLog, is_command},
        keys::KeyCache,
        limits::{JOBS_MAX, LOG_BLOCKS_MAX},
        transactions::Replacement,
    },
};
use alloy_primitives::U256;
use alloy_sol_types::SolEvent;
use pervade_contracts::{IFleetCommands, IPrivateStreams, IThings};
use std::collections::BTreeSet;

/// The rejection code for a payload that the mapping cannot decode.
pub(super) const UNDECODABLE: u16 = 5;

impl Session {
    /// Processes the blocks that were added since the last call.
    pub(super) async fn process_blocks(&mut self, state: &mut ServiceState) -> Result<(), GatewayError> {
        let (from, to) = (self.processed_block.saturating_add(1), self.head.number.to::<u64>());
        if let Some(commands) = &state.commands {
            commands.see_block(to);
        }
        let applied = match to.saturating_sub(from) < LOG_BLOCKS_MAX {
            true => self.apply_logs(state, from, to).await,
            false => Ok(false),
        };
        match applied {
            Ok(true) => {}
            // There are too many blocks or logs to process individually, so reload all state.
            Ok(false) | Err(GatewayError::Rpc { .. }) => {
                self.list_requests(state).await?;
                unless_disk_failed(self.list_commands(state).await)?;
                self.keys = KeyCache::default();
                state.fleets.forget();
                self.streams.invalidate(|_| true);
                state.subscriptions.scan_all(self.chain.clone(), state.private.ids());
            }
            Err(error) => return Err(error),
        }
        self.processed_block = to;
        let balance = self.chain.balance(state.own).await?;
        self.status.update(|status| status.balance = balance);
        self.transactions.set_balance(balance);
        for purpose in self.transactions.advance(&self.chain, &self.head).await? {
            match purpose {
                TransactionPurpose::Ingest(batch) => self.streams.on_finished(batch),
                TransactionPurpose::Report | TransactionPurpose::Custody(_) | TransactionPurpose::Commit { .. } => {}
            }
        }
        for Replacement { replaced, replacement } in self.transactions.take_replacements() {
            state.usage.replace(replaced, replacement);
        }
        self.settle_gas(state).await?;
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
            IFleetCommands::DevicesUpdated::SIGNATURE_HASH,
            IThings::Published::SIGNATURE_HASH,
            IThings::MessageRejected::SIGNATURE_HASH,
            IThings::MinTrustLevelSet::SIGNATURE_HASH,
            IThings::ThingRegistered::SIGNATURE_HASH,
            IThings::Enrolled::SIGNATURE_HASH,
            IThings::ThingUpdated::SIGNATURE_HASH,
            IThings::ThingTransferred::SIGNATURE_HASH,
            IThings::KeyRotated::SIGNATURE_HASH,
            IThings::GatewaysAssigned::SIGNATURE_HASH,
            IThings::ThingRetired::SIGNATURE_HASH,
            IPrivateStreams::PrivateStreamRegistered::SIGNATURE_HASH,
            IPrivateStreams::DefinitionUpdated::SIGNATURE_HASH,
            IPrivateStreams::Erased::SIGNATURE_HASH,
        ];
        let (mut changed, mut instances) = (BTreeSet::new(), BTreeSet::new());
        for log in self.chain.logs(from, to, &kinds).await? {
            let (Some(kind), Some(subject)) = (log.topics.first().copied(), log.topics.get(1).copied()) else {
                continue;
            };
            match kind {
                IThings::Requested::SIGNATURE_HASH => {
                    let mut request = self.chain.request(subject.into()).await?;
                    // Another gateway may be sending it. The logs that follow show that, and close it again.
                    if let Some(shared) = request.as_mut().filter(|found| is_command(found) && found.gateways.len() > 1)
                        && !shared.is_open()
                    {
                        shared.status = RequestStatus::Queued;
                    }
                    self.admit_requests(state, request.into_iter().collect()).await?;
                }
                IThings::StatusChanged::SIGNATURE_HASH => status_changed(self, state, subject.into(), &log),
                IFleetCommands::DevicesUpdated::SIGNATURE_HASH => self.devices_updated(state, &log),
                IThings::ThingTransferred::SIGNATURE_HASH => {
                    // Stop at once. The old subscription's messages must not become the new owner's data.
                    state.subscriptions.set(subject, None);
                    changed.insert(subject);
                }
                IThings::Published::SIGNATURE_HASH | IThings::MessageRejected::SIGNATURE_HASH => {
                    self.on_message_log(&log)
                }
                IThings::Enrolled::SIGNATURE_HASH => {
                    self.status.enrolled(subject);
                    state.fleets.enrolled(subject);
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
        self.streams.invalidate(|source| changed.contains(source));
        changed.union(&instances).for_each(|thing| state.fleets.changed(*thing));
        state.subscriptions.refresh(self.chain.clone(), &changed - &instances);
        Ok(true)
    }
}

fn status_changed(session: &Session, state: &mut ServiceState, id: U256, log: &ThingsLog) {
    let status = log.topics.get(2).map(|topic| U256::from_be_bytes(topic.0).saturating_to::<u8>());
    match status.map(IThings::Status::try_from) {
        Some(Ok(IThings::Status::Pending)) => {}
        Some(Ok(IThings::Status::Queued)) => {
            if let Some(commands) = &state.commands {
                let submitted = match session.transactions.purpose(log.transaction_hash) {
                    Some(TransactionPurpose::Custody(submitted)) => Some(*submitted),
                    _ => None,
                };
                commands.claimed(id, submitted);
            }
            if let Some(job) = state.jobs.get_mut(&id) {
                job.request.status = RequestStatus::Queued;
            }
        }
        status => {
            let is_reported = matches!(status, Some(Ok(IThings::Status::Settled)));
            let of_command = state.commands.as_mut().and_then(|commands| commands.close(id, is_reported));
            let tenant = state.jobs.remove(&id).map(|job| job.tenant).or(of_command);
            if let (Some(tenant), Some(Ok(IThings::Status::Expired))) = (tenant, status) {
                session.note_if_held_back(&state.usage, id, tenant);
            }
            state.evicted.forget(id);
        }
    }
}
