//! Stores the public things that name this gateway, so that it can collect their messages from boot without a node.
//!
//! A row has the thing's identifier as its key, and the JSON result of `pervade_getThing` as its value. The rows are only
//! a cache. Private streams are left out, because their descriptions are secret.
use super::{Feed, SubscriptionManager};
use crate::{
    journal::{Journal, JournalError, Row, Table, Transaction},
    limits::ATTEMPT_TIMEOUT,
    service::{
        chain::{Chain, RegisteredThing},
        diagnosis::{compile_definition, fetch_definition},
        ownership::OwnedThing,
    },
};
use alloy_primitives::B256;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use tokio::{sync::watch, time::timeout};

const ASSIGNMENTS: Table = Table("assignments");
/// The definitions of the mappings by which long messages are split. The key is a thing's ID followed by a mapping's.
const MAPPINGS: Table = Table("assigned mappings");

fn mapping_key(feed: &Feed) -> Vec<u8> {
    [feed.source.as_slice(), feed.mapping.as_slice()].concat()
}

/// Reads the mapping of a feed, if it has one, from the journal or else from the node. Returns whether that succeeded.
pub(super) async fn load_mapping(feed: &Feed, journal: &Journal, chain: &watch::Receiver<Option<Chain>>) -> bool {
    if feed.mapping.is_zero() {
        return true;
    }
    let install = |definition: &[u8]| {
        compile_definition(definition).map(|mapping| feed.decoder.get_or_init(|| mapping)).is_some()
    };
    let key = mapping_key(feed);
    if let Ok(Some(definition)) = journal.transact(move |transaction| transaction.get(MAPPINGS, &key)).await {
        return install(&definition);
    }
    let Some(chain) = chain.borrow().clone() else { return false };
    let Ok(Some(definition)) = timeout(ATTEMPT_TIMEOUT, fetch_definition(&chain, feed.mapping)).await else {
        return false;
    };
    let key = mapping_key(feed);
    install(&definition)
        && (feed.private.is_some()
            || journal.transact(move |transaction| transaction.put(MAPPINGS, &key, &definition)).await.is_ok())
}

/// The difference between the subscribed things and the journal.
#[derive(Default)]
pub(super) struct Assignments {
    pub(super) stored: BTreeSet<B256>,
    /// The things that were looked up since the last save.
    pub(super) changed: BTreeSet<B256>,
}

impl SubscriptionManager {
    /// Returns the stored things. Every scan looks them up again, which removes those that no longer name this gateway.
    pub(crate) async fn load_assignments(&mut self) -> Result<BTreeMap<B256, OwnedThing>, JournalError> {
        let rows = self
            .destinations
            .journal
            .transact(|transaction| transaction.rows(ASSIGNMENTS, &[], None, usize::MAX))
            .await?;
        let decode = |Row { key, value }| {
            let id = B256::try_from(key.as_slice()).ok()?;
            self.assignments.stored.insert(id);
            let registered: RegisteredThing = serde_json::from_slice(&value).ok()?;
            Some((id, OwnedThing { principal: self.bindings.tenants().principal(registered.owner), registered }))
        };
        Ok(rows.into_iter().filter_map(decode).collect())
    }

    /// Stores the things that have changed. Only those with a subscription are kept, which bounds their number.
    pub(crate) async fn save_assignments(&mut self) -> Result<(), JournalError> {
        let (mut rows, mut mappings) = (Vec::new(), BTreeSet::new());
        for id in &self.assignments.changed {
            let thing = self.things.get(id).filter(|thing| thing.private.is_none() && !thing.tasks.is_empty());
            mappings.extend(thing.iter().flat_map(|thing| &thing.tasks).map(|task| mapping_key(&task.feed)));
            if thing.is_some() || self.assignments.stored.contains(id) {
                rows.push((*id, thing.map(|thing| json!(thing.registered).to_string().into_bytes())));
            }
        }
        if !rows.is_empty() {
            let work = move |transaction: &mut Transaction<'_>| {
                for (id, row) in &rows {
                    for Row { key, .. } in transaction.rows(MAPPINGS, id.as_slice(), None, usize::MAX)? {
                        if !mappings.contains(&key) {
                            transaction.delete(MAPPINGS, &key)?;
                        }
                    }
                    match row {
                        _ if transaction.get(ASSIGNMENTS, id.as_slice())? == *row => {}
                        Some(value) => transaction.put(ASSIGNMENTS, id.as_slice(), value)?,
                        None => transaction.delete(ASSIGNMENTS, id.as_slice())?,
                    }
                }
                Ok(rows)
            };
            for (id, row) in self.destinations.journal.transact(work).await? {
                self.assignments.stored.remove(&id);
                self.assignments.stored.extend(row.map(|_| id));
            }
        }
        self.assignments.changed.clear();
        Ok(())
    }
}
