//! A cache of the fleet devices that topics identify. Without it, each message would have its device's ID checked,
//! built and hashed, and would keep its own copy of it in the journal.
use crate::{limits::DEVICES_BYTES_MAX, subscriptions::Feed};
use alloy_primitives::B256;
use pervade_bindings::Variables;
use pervade_contracts::fleet;
use pervade_journal::FleetDevice;
use schnellru::{LruMap, RandomState, Unlimited};
use std::{hash::BuildHasher, sync::Arc};

/// The approximate memory of an entry and of a variable, besides their strings.
const ENTRY_BYTES: usize = 192;
const VARIABLE_BYTES: usize = 64;

/// A device of a public fleet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct KnownDevice {
    source: B256,
    /// The name of its instance on chain.
    pub(super) thing: B256,
    pub(super) device: Arc<FleetDevice>,
}

/// The most recently seen devices of all public fleets.
pub(super) struct DeviceCache {
    /// The devices by the hash of their fleet and variables, so that a lookup copies neither.
    devices: LruMap<u64, KnownDevice, Unlimited>,
    hasher: RandomState,
    bytes: usize,
}

impl Default for DeviceCache {
    fn default() -> Self {
        Self { devices: LruMap::new(Unlimited), hasher: RandomState::default(), bytes: 0 }
    }
}

impl DeviceCache {
    /// Returns the device of a fleet's subscription whose topic has these variables.
    ///
    /// # Errors
    /// Returns the reason why the variables form no ID.
    pub(super) fn identify(&mut self, feed: &Feed, variables: &Variables) -> Result<KnownDevice, String> {
        let key = self.hasher.hash_one((feed.source, variables));
        if let Some(known) = self.devices.get(&key)
            && known.source == feed.source
            && known.device.variables == *variables
        {
            return Ok(known.clone());
        }

        let id = fleet::instance_id(&feed.id, variables)?;
        let thing = fleet::instance_name(feed.source, &id);
        let device = Arc::new(FleetDevice { id, variables: variables.clone() });
        let known = KnownDevice { source: feed.source, thing, device };

        self.bytes -= self.devices.remove(&key).as_ref().map_or(0, weight);
        self.bytes += weight(&known);
        self.devices.insert(key, known.clone());
        while self.bytes > DEVICES_BYTES_MAX
            && let Some((_, oldest)) = self.devices.pop_oldest()
        {
            self.bytes -= weight(&oldest);
        }
        Ok(known)
    }
}

fn weight(known: &KnownDevice) -> usize {
    let variables = known.device.variables.iter().map(|(name, value)| VARIABLE_BYTES + name.len() + value.len());
    ENTRY_BYTES + known.device.id.len() + variables.sum::<usize>()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn identify(cache: &mut DeviceCache, source: u8, name: &str) -> Result<KnownDevice, String> {
        let feed = Feed { source: B256::repeat_byte(source), id: "urn:{{N}}".to_owned(), ..Feed::default() };
        cache.identify(&feed, &vec![("N".to_owned(), name.to_owned())])
    }

    #[test]
    fn messages_share_their_device_only_within_a_fleet() {
        let mut cache = DeviceCache::default();
        let [first, other, again] = [1, 2, 1].map(|source| identify(&mut cache, source, "a").unwrap());
        assert!(Arc::ptr_eq(&first.device, &again.device));
        assert_eq!(
            [again.thing, other.thing],
            [1, 2].map(|byte| fleet::instance_name(B256::repeat_byte(byte), "urn:a"))
        );
        assert!(identify(&mut cache, 1, "..").is_err());
    }

    #[test]
    fn evicts_oldest_device_past_size_limit() {
        let mut cache = DeviceCache::default();
        let mut numbered = |number: usize| identify(&mut cache, 1, &format!("{number:08}")).unwrap();
        let capacity = DEVICES_BYTES_MAX / weight(&numbered(0));
        let devices = Vec::from_iter((0..=capacity).map(&mut numbered));
        assert!(Arc::ptr_eq(&numbered(1).device, &devices[1].device));
        assert!(!Arc::ptr_eq(&numbered(0).device, &devices[0].device));
    }
}
