//! The state of each subscription's connection, for the status and the metrics.
use alloy_primitives::B256;
use metrics::gauge;
use parking_lot::Mutex;
use pervade_rpc_types::{SourceState, SourceStatus};
use std::{collections::BTreeMap, sync::Arc};

/// The state of each thing's properties and events, with the random version of its entry.
#[derive(Debug, Clone, Default)]
pub(super) struct Sources(Arc<Mutex<BTreeMap<(B256, String), (u64, SourceState)>>>);

/// The entry of one subscription, which is removed when this is dropped. A stopped subscription can outlive the start of
/// its successor, so only the last entry counts.
#[derive(Debug, Default)]
pub(crate) struct SourceEntry {
    sources: Sources,
    key: (B256, String),
    version: u64,
}

impl Sources {
    pub(super) fn add(&self, thing: B256, affordance: String) -> SourceEntry {
        let version = rand::random();
        let entry = SourceEntry { sources: self.clone(), key: (thing, affordance), version };
        self.0.lock().insert(entry.key.clone(), (version, SourceState::Connecting));
        entry.record(false);
        entry
    }

    pub(super) fn list(&self) -> Vec<SourceStatus> {
        let entries = self.0.lock().clone().into_iter();
        entries.map(|((thing, affordance), (_, state))| SourceStatus { thing, affordance, state }).collect()
    }
}

impl SourceEntry {
    pub(super) fn set(&self, new: SourceState) {
        if let Some((version, state)) = self.sources.0.lock().get_mut(&self.key)
            && *version == self.version
            && std::mem::replace(state, new) != new
        {
            self.record(new == SourceState::Failing);
        }
    }

    pub(super) fn is_connected(&self) -> bool {
        self.sources.0.lock().get(&self.key) == Some(&(self.version, SourceState::Connected))
    }

    fn record(&self, is_failing: bool) {
        let labels = [("thing", self.key.0.to_string()), ("affordance", self.key.1.clone())];
        gauge!("pervade_gateway_source_failing", &labels).set(u8::from(is_failing));
    }
}

impl Drop for SourceEntry {
    fn drop(&mut self) {
        let mut sources = self.sources.0.lock();
        if sources.get(&self.key).is_some_and(|(version, _)| *version == self.version) {
            sources.remove(&self.key);
            self.record(false);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stopped_subscription_does_not_touch_its_successor() {
        let sources = Sources::default();
        let [old, new] = [(); 2].map(|()| sources.add(B256::ZERO, "door".to_owned()));
        new.set(SourceState::Failing);
        old.set(SourceState::Connected);
        drop(old);
        assert!(sources.list().iter().map(|source| source.state).eq([SourceState::Failing]));
        drop(new);
        assert!(sources.list().is_empty());
    }
}
