//! Sends the claims and outcomes of a fleet command's devices in batches, and applies those that the chain has accepted.
use super::{
    SessionContext,
    sender::{TransactionLabel, TransactionPurpose, TransactionSender},
};
use crate::{
    chain::ThingsLog,
    commands::{CommandId, Commands, Submission},
    error::GatewayError,
    ownership::look_up_request,
    transactions::Call,
};
use alloy_sol_types::{SolCall, SolEvent};
use pervade_contracts::IFleetCommands::{DeviceStatus, DeviceUpdate, DevicesUpdated, updateDevicesCall};
use std::time::Instant;

// An estimate would be too low if other pending updates make this one the last, which settles the request.
const SETTLEMENT_GAS: u64 = 550_000;
const UPDATE_GAS: u64 = 1_500;
/// The gas for a storage slot, which holds the statuses of 32 devices.
const SLOT_GAS: u64 = 22_100;

/// Sends submissions for the devices of one request, which are sorted.
pub(super) async fn update_devices(
    context: &SessionContext,
    sender: &mut TransactionSender,
    commands: &Commands,
    batch: &[(CommandId, Submission)],
) -> Result<(), GatewayError> {
    let Some((request, tenant)) = batch.iter().find_map(|(id, _)| commands.backlog.get(*id)) else { return Ok(()) };
    let (batch, deferred): (Vec<_>, Vec<_>) = batch.iter().partition(|(_, it)| sender.may_submit(tenant, it));
    deferred.into_iter().for_each(|(id, _)| commands.defer(*id));
    if batch.is_empty() {
        return Ok(());
    }
    // After a transfer, the transaction would revert at the tenant's expense.
    if look_up_request(&context.chain, context.bindings.tenants(), request).await?.is_err() {
        return Ok(());
    }
    let update = |(id, submission): &(CommandId, Submission)| {
        let status = match submission {
            Submission::Claim => DeviceStatus::Claimed,
            Submission::Report(verdict) => verdict.device_status(),
        };
        Some(DeviceUpdate { index: id.device?, status })
    };
    let updates: Vec<_> = batch.into_iter().filter_map(update).collect();
    let slots = updates.chunk_by(|a, b| a.index / 32 == b.index / 32).count();
    let gas = SETTLEMENT_GAS + UPDATE_GAS * updates.len() as u64 + SLOT_GAS * slots as u64;
    let label = TransactionLabel { kind: "device updates", id: request.request_id, tenant };
    let call = Call::things(updateDevicesCall { requestId: label.id, updates }.abi_encode().into(), Some(gas));
    sender.send_for_request(context, request, call, TransactionPurpose::Custody(Instant::now()), label).await
}

/// Applies a `DevicesUpdated` log. `submitted` is the time at which this gateway sent its transaction, if it did.
pub(super) fn devices_updated(commands: &mut Commands, log: &ThingsLog, submitted: Option<Instant>) {
    let Ok(event) = DevicesUpdated::decode_raw_log(log.topics.iter().copied(), &log.data) else { return };
    for DeviceUpdate { index, status } in event.updates {
        let id = CommandId { request: event.requestId, device: Some(index) };
        if status == DeviceStatus::Claimed {
            commands.claimed(id, submitted);
        } else {
            commands.close_range(id..=id, true);
        }
    }
}
