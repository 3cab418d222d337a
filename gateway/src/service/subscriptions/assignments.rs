//! Stores the public things that name this gateway, so that it can collect their messages from boot without a node.
//!
//! A row has the thing's identifier as its key, and the JSON result of `pervade_getThing` as its value. The rows are only
//! a cache. Private streams are left out, because their descriptions are secret.
use super::SubscriptionManager;
use crate::{
    journal::{JournalError, Row, Table, Transaction},
    service::{chain::RegisteredThing, ownership::OwnedThing},
};
use alloy_primitives::B256;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

const ASSIGNMENTS: Table = Table("assignments");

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
        let mut rows = Vec::new();
        for id in &self.assignments.changed {
            let thing = self.things.get(id).filter(|thing| thing.private.is_none() && !thing.tasks.is_empty());
            if thing.is_some() || self.assignments.stored.contains(id) {
                rows.push((*id, thing.map(|thing| json!(thing.registered).to_string().into_bytes())));
            }
        }
        if !rows.is_empty() {
            let work = move |transaction: &mut Transaction<'_>| {
                for (id, row) in &rows {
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
