//! Applies the enrollment rule of a private fleet to the batches that its gateways submit.
use crate::{PrivateError, Result};
use alloy_primitives::Address;
use pervade_private_store::{Definition, DeviceMessage, Error, Store};
use std::collections::BTreeSet;

/// The maximum number of waiting devices that are listed for a fleet.
pub(crate) const WAITING_MAX: usize = 1_024;

/// The age of a missing batch, in seconds, beyond which it is no longer just on its way from another node.
pub(crate) const BEHIND_SECONDS: u64 = 60;

/// What a node knows of the devices that other nodes have admitted. Only an exact count may use the quota.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DeviceCount {
    Exact,
    /// The node will know once the gateway's earlier batches have arrived.
    Outdated,
    /// Batches are missing, or another node can admit devices at the same time.
    Unknown,
}

/// The place of a gateway's batch in its stream.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BatchPlace {
    pub(crate) gateway: Address,
    pub(crate) sequence: u64,
    /// The number of batches that other gateways have committed.
    pub(crate) foreign_batches: u64,
}

/// The devices of one fleet that the store does not know.
#[derive(Default)]
pub(crate) struct Admission {
    /// The devices that were admitted, and whose first batch is not committed yet.
    pending: BTreeSet<String>,
    /// The devices that were turned away.
    waiting: BTreeSet<String>,
    /// The last batch that was staged, if the count was exact then.
    pub(crate) last_exact: Option<BatchPlace>,
}

/// Returns the number of stored devices that count toward the limit of a fleet.
pub(crate) fn admitted(store: &Store, definition: &Definition) -> Result<u64> {
    let stream = definition.stream();
    let mut count = store.unsigned_devices(stream);
    for id in definition.enrollment().map_err(Error::from)?.unwrap_or_default().devices {
        count = count.saturating_sub(store.device_by_id(stream, &id)?.is_some_and(|it| it.key.is_none()).into());
    }
    Ok(count)
}

impl Admission {
    /// Returns whether no other node can have staged a batch since the count was exact.
    pub(crate) fn continues(&self, next: BatchPlace) -> bool {
        self.last_exact.is_some_and(|last| {
            (last.gateway, last.foreign_batches) == (next.gateway, next.foreign_batches)
                && matches!(next.sequence.checked_sub(last.sequence), Some(0 | 1))
        })
    }

    /// Admits the new devices of a batch in the order of their messages, and returns the IDs of the others.
    ///
    /// # Errors
    /// Asks the gateway to retry if a device needs the quota while the count is outdated.
    pub(crate) fn check(
        &mut self,
        store: &Store,
        definition: &Definition,
        messages: &[DeviceMessage],
        count: DeviceCount,
    ) -> Result<Vec<String>> {
        let Some(rule) = definition.enrollment().map_err(Error::from)? else { return Ok(Vec::new()) };
        let ids = messages.iter().map(|next| &next.device_id).chain(&self.waiting).map(String::as_str);
        let listed: BTreeSet<_> = store.keys_of(definition, ids)?.into_keys().chain(rule.devices).collect();
        let stream = definition.stream();
        let mut refused = BTreeSet::new();
        for id in self.pending.clone() {
            if store.device_by_id(stream, &id)?.is_some() {
                self.pending.remove(&id);
            }
        }
        let stored = admitted(store, definition)?;
        for DeviceMessage { device_id: id, .. } in messages {
            if listed.contains(id) || self.pending.contains(id) || store.device_by_id(stream, id)?.is_some() {
                continue;
            }
            let has_quota = id.starts_with(&rule.prefix) && stored + (self.pending.len() as u64) < rule.limit;
            if !has_quota || count == DeviceCount::Unknown {
                refused.insert(id.clone());
            } else if count == DeviceCount::Exact {
                self.pending.insert(id.clone());
            } else {
                let reason =
                    "this node cannot admit a new device until it has the stream's earlier batches; retry later";
                return Err(PrivateError::Rejected(reason.into()));
            }
        }
        self.waiting.retain(|id| !listed.contains(id) && !self.pending.contains(id));
        let new: Vec<_> = refused.difference(&self.waiting).take(WAITING_MAX - self.waiting.len()).cloned().collect();
        self.waiting.extend(new);
        Ok(refused.into_iter().collect())
    }

    pub(crate) fn waiting(&self) -> Vec<String> {
        self.waiting.iter().cloned().collect()
    }
}
