//! Sends the claims and outcomes of a fleet command's devices in batches, and applies those that the chain has accepted.
use super::{ServiceState, Session, TransactionPurpose, sending::TransactionLabel};
use crate::{
    error::GatewayError,
    service::{
        chain::ThingsLog,
        commands::{CommandId, Submission},
        transactions::Call,
    },
};
use alloy_sol_types::{SolCall, SolEvent};
use pervade_contracts::IFleetCommands::{DeviceStatus, DeviceUpdate, DevicesUpdated, updateDevicesCall};
use std::time::Instant;

// An estimate would be too low if other pending updates make this one the last, which settles the request.
const SETTLEMENT_GAS: u64 = 550_000;
const UPDATE_GAS: u64 = 1_500;
/// The gas for a storage slot, which holds the statuses of 32 devices.
const SLOT_GAS: u64 = 22_100;

impl Session {
    /// Sends submissions for the devices of one request, which are sorted.
    pub(super) async fn update_devices(
        &mut self,
        state: &mut ServiceState,
        batch: &[(CommandId, Submission)],
    ) -> Result<(), GatewayError> {
        let Some(commands) = &state.commands else { return Ok(()) };
        let Some((request, tenant)) = batch.iter().find_map(|(id, _)| commands.backlog.get(*id)) else { return Ok(()) };
        if !self.may_send_for_request(state, tenant) {
            batch.iter().for_each(|(id, _)| commands.defer(*id));
            return Ok(());
        }
        // After a transfer, the transaction would revert at the tenant's expense.
        if state.ownership.request(&self.chain, request).await?.is_err() {
            return Ok(());
        }
        let update = |(id, submission): &(CommandId, Submission)| {
            let status = match submission {
                Submission::Claim => DeviceStatus::Claimed,
                Submission::Report(verdict) => verdict.device_status(),
            };
            Some(DeviceUpdate { index: id.device?, status })
        };
        let updates: Vec<_> = batch.iter().filter_map(update).collect();
        let slots = updates.chunk_by(|a, b| a.index / 32 == b.index / 32).count();
        let gas = SETTLEMENT_GAS + UPDATE_GAS * updates.len() as u64 + SLOT_GAS * slots as u64;
        let label = TransactionLabel { kind: "device updates", id: request.request_id, tenant };
        let call = Call::things(updateDevicesCall { requestId: label.id, updates }.abi_encode().into(), Some(gas));
        self.transact(state, call, TransactionPurpose::Custody(Instant::now()), label).await.map(drop)
    }

    /// Applies a `DevicesUpdated` log.
    pub(super) fn devices_updated(&self, state: &mut ServiceState, log: &ThingsLog) {
        let event = DevicesUpdated::decode_raw_log(log.topics.iter().copied(), &log.data);
        let (Ok(event), Some(commands)) = (event, &mut state.commands) else { return };
        let submitted = match self.transactions.purpose(log.transaction_hash) {
            Some(TransactionPurpose::Custody(submitted)) => Some(*submitted),
            _ => None,
        };
        for DeviceUpdate { index, status } in event.updates {
            let id = CommandId { request: event.requestId, device: Some(index) };
            if status == DeviceStatus::Claimed {
                commands.claimed(id, submitted);
            } else {
                commands.close_range(id..=id, true);
            }
        }
    }
}
