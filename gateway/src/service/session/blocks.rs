//! Processes new blocks: opened and closed requests, published and rejected messages, and changed things.
use super::{ServiceState, Session, TransactionPurpose, unless_disk_failed};
use crate::{
    GatewayError,
    service::{
        chain::{RequestStatus, ThingRequest, ThingsLog, is_command},
        keys::KeyCache,
        limits::JOBS_MAX,
        transactions::Replacement,
    },
};
use alloy_primitives::{B256, U256};
use alloy_sol_types::SolEvent;
use pervade_contracts::{IFleetCommands, IThings};
use pervade_link::Update;
use std::collections::{BTreeMap, BTreeSet};

/// The rejection code for a payload that the mapping cannot decode.
pub(super) const UNDECODABLE: u16 = 5;

impl Session {
    /// Processes the blocks that were added since the last call.
    pub(super) async fn process_blocks(
        &mut self,
        state: &mut ServiceState,
        update: Update,
    ) -> Result<(), GatewayError> {
        let to = update.head.number;
        self.streams.reader.add(self.processed_block, (!update.has_gap).then_some(update.batches));
        if let Some(commands) = &state.commands {
            commands.see_block(to);
        }
        let applied = match update.has_gap {
            false => self.apply_logs(state, update.logs, update.requests).await,
            true => Ok(false),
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
        self.see_account(state, &update.head);
        for purpose in self.transactions.advance(&self.chain, &self.head, update.head.nonce).await? {
            self.on_finished(purpose);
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

    /// Handles a transaction that has been included, replaced or rejected.
    pub(super) fn on_finished(&mut self, purpose: TransactionPurpose) {
        match purpose {
            TransactionPurpose::Ingest(batch) => self.streams.on_finished(batch),
            TransactionPurpose::Report | TransactionPurpose::Custody(_) => {}
        }
    }

    /// Applies the logs of an update. Returns `true` on success.
    async fn apply_logs(
        &mut self,
        state: &mut ServiceState,
        logs: Vec<ThingsLog>,
        requests: Vec<ThingRequest>,
    ) -> Result<bool, GatewayError> {
        let mut requests: BTreeMap<B256, _> = requests.into_iter().map(|new| (new.request_id.into(), new)).collect();
        let (mut changed, mut instances) = (BTreeSet::new(), BTreeSet::new());
        for log in logs {
            if self.on_message_log(&log) {
                continue;
            }
            let (Some(kind), Some(subject)) = (log.topics.first().copied(), log.topics.get(1).copied()) else {
                continue;
            };
            match kind {
                IThings::Requested::SIGNATURE_HASH => {
                    let mut request = match requests.remove(&subject) {
                        None => self.chain.request(subject.into()).await?,
                        pushed => pushed,
                    };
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
