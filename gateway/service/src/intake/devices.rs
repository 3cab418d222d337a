//! A cache of the fleet devices that topics identify. Without it, each message would have its device's ID checked,
//! built and hashed, would have its topic hashed, and would keep its own copy of it in the journal.
use crate::{limits::DEVICES_BYTES_MAX, subscriptions::Feed};
use alloy_primitives::B256;
use pervade_bindings::{Variables, fingerprint};
use pervade_contracts::fleet;
use pervade_journal::FleetDevice;
use schnellru::{LruMap, Unlimited};
use smallvec::SmallVec;
use std::sync::Arc;

/// The approximate memory of an entry and of a variable, besides their strings.
const ENTRY_BYTES: usize = 192;
const VARIABLE_BYTES: usize = 64;
/// The byte that ends each string of a [`DeviceTopic`]. UTF-8 never contains it.
const TERMINATOR: u8 = 0xff;

/// Returns the hash by which the journal knows a topic, or the topic's announcements of presence.
pub(super) fn topic_hash(variables: &Variables, is_presence: bool) -> u64 {
    let values = variables.iter().map(|(_, value)| value.as_bytes());
    fingerprint(values.chain([[u8::from(is_presence)].as_slice()]))
}

/// A fleet and the variables of a topic. Typical ones are inline, so that a lookup neither allocates nor follows pointers.
#[derive(PartialEq, Eq, Hash)]
struct DeviceTopic {
    source: B256,
    variables: SmallVec<[u8; 32]>,
}

impl DeviceTopic {
    fn new(source: B256, variables: &Variables) -> Self {
        let mut topic = Self { source, variables: SmallVec::new() };
        for text in variables.iter().flat_map(|(name, value)| [name, value]) {
            topic.variables.extend_from_slice(text.as_bytes());
            topic.variables.push(TERMINATOR);
        }
        topic
    }
}

/// A device of a public fleet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct KnownDevice {
    /// The name of its instance on chain.
    pub(super) thing: B256,
    pub(super) device: Arc<FleetDevice>,
    /// The [`topic_hash`] of its data.
    pub(super) topic_hash: u64,
}

/// The most recently seen devices of all public fleets.
pub(super) struct DeviceCache {
    devices: LruMap<DeviceTopic, KnownDevice, Unlimited>,
    bytes: usize,
}

impl Default for DeviceCache {
    fn default() -> Self {
        Self { devices: LruMap::new(Unlimited), bytes: 0 }
    }
}

impl DeviceCache {
    /// Returns the device of a fleet's subscription whose topic has these variables.
    ///
    /// # Errors
    /// Returns the reason why the variables form no ID.
    pub(super) fn identify(&mut self, feed: &Feed, variables: &Variables) -> Result<KnownDevice, String> {
        let topic = DeviceTopic::new(feed.source, variables);
        if let Some(known) = self.devices.get(&topic) {
            return Ok(known.clone());
        }

        let id = fleet::instance_id(&feed.id, variables)?;
        let thing = fleet::instance_name(feed.source, &id);
        let device = Arc::new(FleetDevice { id, variables: variables.clone() });
        let known = KnownDevice { thing, device, topic_hash: topic_hash(variables, false) };

        self.bytes += weight(&topic, &known);
        self.devices.insert(topic, known.clone());
        while self.bytes > DEVICES_BYTES_MAX
            && let Some((topic, oldest)) = self.devices.pop_oldest()
        {
            self.bytes -= weight(&topic, &oldest);
        }
        Ok(known)
    }
}

fn weight(topic: &DeviceTopic, known: &KnownDevice) -> usize {
    let spilled = if topic.variables.spilled() { topic.variables.capacity() } else { 0 };
    let variables = known.device.variables.iter().map(|(name, value)| VARIABLE_BYTES + name.len() + value.len());
    ENTRY_BYTES + spilled + known.device.id.len() + variables.sum::<usize>()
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
    fn answers_as_without_a_cache_when_values_run_together() {
        let feed = Feed { id: "urn:{{A}}:{{B}}".to_owned(), ..Feed::default() };
        // Joined with the names, `x` and `xBx` give the same text in either order. The last value is not inline.
        let values = ["x", "xBx", "Bx", "xB", &"x".repeat(40)].map(str::to_owned);
        let mut cache = DeviceCache::default();
        for draw in 0..200_u8 {
            let random = alloy_primitives::keccak256([draw]);
            let [a, b] = [random[0], random[1]].map(|byte| values[usize::from(byte) % values.len()].clone());
            let variables = vec![("A".to_owned(), a.clone()), ("B".to_owned(), b.clone())];
            let known = cache.identify(&feed, &variables).unwrap();

            let id = format!("urn:{a}:{b}");
            assert_eq!(known.thing, fleet::instance_name(feed.source, &id), "draw {draw}");
            assert_eq!(*known.device, FleetDevice { id, variables });
            assert_eq!(known.topic_hash, fingerprint([a.as_bytes(), b.as_bytes(), &[0]]));
        }
    }

    #[test]
    fn evicts_oldest_device_past_size_limit() {
        let mut cache = DeviceCache::default();
        let mut numbered = |number: usize| identify(&mut cache, 1, &format!("{number:08}")).unwrap();
        let first = numbered(0);
        let capacity = DEVICES_BYTES_MAX / weight(&DeviceTopic::new(B256::ZERO, &first.device.variables), &first);
        let devices = Vec::from_iter((0..=capacity).map(&mut numbered));
        assert!(Arc::ptr_eq(&numbered(1).device, &devices[1].device));
        assert!(!Arc::ptr_eq(&numbered(0).device, &devices[0].device));
    }
}
