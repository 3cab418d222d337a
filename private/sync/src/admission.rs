//! Applies the enrollment rule of a private fleet to the batches that its gateways submit.
use crate::Result;
use pervade_private_store::{Definition, DeviceMessage, Error, Store};
use std::collections::BTreeSet;

/// The maximum number of waiting devices that are listed for a fleet.
pub(crate) const WAITING_MAX: usize = 1_024;

/// The age of a missing batch, in seconds, beyond which it is no longer just on its way from another node.
pub(crate) const BEHIND_SECONDS: u64 = 60;

/// The devices of one fleet that the store does not know.
#[derive(Default)]
pub(crate) struct Admission {
    /// The devices that were admitted, and whose first batch is not committed yet.
    pending: BTreeSet<String>,
    /// The devices that were turned away.
    waiting: BTreeSet<String>,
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
    /// Admits the new devices of a batch in the order of their messages, and returns the IDs of the others.
    ///
    /// A store that `is_behind` lacks batches that may have used up the quota, so it admits only enrolled devices.
    pub(crate) fn check(
        &mut self,
        store: &Store,
        definition: &Definition,
        messages: &[DeviceMessage],
        is_behind: bool,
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
            if !is_behind && id.starts_with(&rule.prefix) && stored + (self.pending.len() as u64) < rule.limit {
                self.pending.insert(id.clone());
            } else {
                refused.insert(id.clone());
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
