//! Stores the things that name this gateway, so that it can collect their messages from boot without a node.
//!
//! A row has the thing's identifier as its key, and the JSON result of `pervade_getThing` as its value. The rows are only
//! a cache. The rows of private streams are secrets of the journal, which are destroyed with the assignment.
use super::{Feed, SubscribedThing, client_ids::prefix_key};
use crate::{
    chain::{Chain, RegisteredThing},
    diagnosis::fetch_definition,
};
use alloy_primitives::{Address, B256, B512, keccak256};
use pervade_bindings::{Bindings, Operation, Thing, fingerprint, limits::ATTEMPT_TIMEOUT};
use pervade_journal::{Journal, JournalError, Row, Table, Transaction};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use tokio::{sync::watch, time::timeout};

const ASSIGNMENTS: Table = Table("assignments");
/// The definitions of the mappings by which long messages are split. The key is a thing's ID followed by a mapping's.
/// The table also has each subscription's Sparkplug devices and the prefix of its client ID, which are deleted in the same way.
pub(super) const MAPPINGS: Table = Table("assigned mappings");

/// The value of an assignment. The name of a private one is its stream's identifier followed by zeros.
#[derive(Serialize, Deserialize)]
pub(super) struct StoredThing {
    #[serde(flatten)]
    pub(super) registered: RegisteredThing,
    /// The salt of a private stream, and whether it is a fleet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) feed: Option<(B256, bool)>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) handover: Vec<Vec<Address>>,
}

fn mapping_key(feed: &Feed) -> B512 {
    let salted = feed.private.as_ref().map(|private| keccak256([private.salt.0, feed.mapping.0].concat()));
    feed.source.concat_const(salted.unwrap_or(feed.mapping))
}

/// Returns a hash for the subscription `name`, and one for each of its URLs, because another broker or topic filter has
/// another session. The name of a private subscription is salted.
pub(super) fn sessions(name: B256, thing: &Thing, operation: Operation, affordance: &str) -> Vec<u64> {
    let hash = |url: &str| fingerprint([name.as_slice(), thing.id().as_bytes(), url.as_bytes()]);
    let urls = Bindings::urls(thing, operation, affordance);
    urls.iter().map(|url| hash(url)).chain([hash("")]).collect()
}

/// Reads the mapping of a feed, if it has one, from the journal or else from the node. Returns whether that succeeded.
pub(super) async fn load_mapping(feed: &Feed, journal: &Journal, chain: &watch::Receiver<Option<Chain>>) -> bool {
    if feed.mapping.is_zero() {
        return true;
    }
    let install = |definition: &[u8]| feed.decoder.install(definition.to_vec());
    let key = mapping_key(feed);
    if let Ok(Some(definition)) = load(feed, key, journal).await {
        return install(&definition);
    }
    let Some(chain) = chain.borrow().clone() else { return false };
    let Ok(Some(definition)) = timeout(ATTEMPT_TIMEOUT, fetch_definition(&chain, feed.mapping)).await else {
        return false;
    };
    install(&definition) && store(feed, key, definition, journal).await.is_ok()
}

fn devices_key(feed: &Feed) -> B512 {
    feed.source.concat_const(keccak256(feed.key.0))
}

/// Returns the topics of a subscription's Sparkplug devices that were online when they were last stored, if ever.
pub(super) async fn load_devices(feed: &Feed, journal: &Journal) -> Option<BTreeSet<String>> {
    let stored = load(feed, devices_key(feed), journal).await.ok().flatten();
    stored.and_then(|json| serde_json::from_slice(&json).ok())
}

/// Replaces the result of [`load_devices`].
pub(super) async fn store_devices(
    feed: &Feed,
    topics: &BTreeSet<String>,
    journal: &Journal,
) -> Result<(), JournalError> {
    store(feed, devices_key(feed), json!(topics).to_string().into_bytes(), journal).await
}

/// Reads a value of a feed, which is a secret if the feed is private.
async fn load(feed: &Feed, key: B512, journal: &Journal) -> Result<Option<Vec<u8>>, JournalError> {
    let is_private = feed.private.is_some();
    let read = move |transaction: &mut Transaction<'_>| match is_private {
        true => Ok(transaction.secrets(key.as_slice())?.pop().map(|row| row.value)),
        false => transaction.get(MAPPINGS, key.as_slice()),
    };
    journal.transact(read).await
}

async fn store(feed: &Feed, key: B512, value: Vec<u8>, journal: &Journal) -> Result<(), JournalError> {
    let is_private = feed.private.is_some();
    let write = move |transaction: &mut Transaction<'_>| match is_private {
        true => transaction.set_secret(key, Some(&value)),
        false => transaction.put(MAPPINGS, key.as_slice(), &value),
    };
    journal.transact(write).await
}

/// The difference between the subscribed things and the journal.
#[derive(Default)]
pub(super) struct Assignments {
    pub(super) stored: BTreeSet<B256>,
    /// The stored things that had been neither looked up nor subscribed to by the last save.
    pub(super) dormant: BTreeMap<B256, StoredThing>,
    /// The things that were looked up since the last save.
    pub(super) changed: BTreeSet<B256>,
    /// The sessions that have ended since the last save. They may be in use again.
    pub(super) ended: BTreeSet<u64>,
    /// The changed private streams that name this gateway but lack subscriptions. No other gateway commits their
    /// messages, so their sessions do not count as abandoned, which would discard their backlog.
    pub(super) suspended: BTreeSet<B256>,
}

impl Assignments {
    /// Reads the stored things, which are dormant at first.
    pub(super) async fn load(&mut self, journal: &Journal) -> Result<(), JournalError> {
        let load = |transaction: &mut Transaction<'_>| {
            let private = transaction.secrets(&[])?.into_iter().filter(|row| row.key.ends_with(&[0; 32]));
            Ok(Vec::from_iter(private.chain(transaction.rows(ASSIGNMENTS, &[], None, usize::MAX)?)))
        };
        let rows = journal.transact(load).await?;
        let decode = |Row { key, value }| {
            let id = B256::new(*key.first_chunk()?);
            self.stored.insert(id);
            Some((id, serde_json::from_slice(&value).ok()?))
        };
        let dormant = rows.into_iter().filter_map(decode).collect();
        self.dormant = dormant;
        Ok(())
    }

    /// Stores the things that have changed. Only those with a subscription are kept, which bounds their number.
    ///
    /// A thing keeps its earlier description while it drains or checks sessions, so that a restart repeats that.
    pub(super) async fn save(
        &mut self,
        things: &BTreeMap<B256, SubscribedThing>,
        journal: &Journal,
        own: Address,
    ) -> Result<(), JournalError> {
        let mut rows = Vec::new();
        let mut mappings = BTreeSet::new();
        let mut in_use = Vec::<(B256, Vec<u64>)>::new();
        let is_changing = |id: &B256| things.get(id).is_some_and(SubscribedThing::is_changing);
        let (postponed, due): (BTreeSet<B256>, BTreeSet<B256>) = self.changed.iter().copied().partition(is_changing);
        for id in &due {
            self.dormant.remove(id);
            let thing = things.get(id).filter(|thing| !thing.tasks.is_empty());
            let tasks = thing.iter().flat_map(|thing| &thing.tasks);
            mappings.extend(
                tasks.flat_map(|task| [mapping_key(&task.feed), devices_key(&task.feed), prefix_key(&task.feed)]),
            );
            if thing.is_some() || self.stored.contains(id) {
                let mut current = things.get(id).map(SubscribedThing::sessions).unwrap_or_default();
                if !self.suspended.contains(id) {
                    in_use.push((*id, current.clone()));
                }
                // A second list without the sessions that have ended and come back records those as abandoned. A
                // private one is in use by now, and the next start would discard its backlog.
                if things.get(id).is_some_and(|thing| thing.private.is_none()) {
                    current.retain(|session| !self.ended.contains(session));
                    in_use.push((*id, current));
                }
                rows.push((
                    *id,
                    thing.map(|thing| StoredThing {
                        registered: thing.registered.clone(),
                        feed: thing.private.as_ref().map(|private| (private.salt, private.is_fleet)),
                        handover: thing.handover(),
                    }),
                ));
            }
        }

        if !rows.is_empty() {
            let now_ms = journal.now_ms();
            let work = move |transaction: &mut Transaction<'_>| {
                for (id, sessions) in &in_use {
                    transaction.set_sessions(*id, sessions, own, now_ms)?;
                }
                for (id, thing) in &rows {
                    let name = id.concat_const(B256::ZERO);
                    // Delete the definitions of the mappings that the thing no longer uses.
                    let public = transaction.rows(MAPPINGS, id.as_slice(), None, usize::MAX)?;
                    for Row { key, .. } in public.into_iter().chain(transaction.secrets(id.as_slice())?) {
                        let key = B512::try_from(key.as_slice()).map_err(|_| JournalError::Corrupt("assignment"))?;
                        if key != name && !mappings.contains(&key) {
                            transaction.delete(MAPPINGS, key.as_slice())?;
                            transaction.set_secret(key, None)?;
                        }
                    }

                    // A thing is stored either as a secret or as a row, so the other one is deleted.
                    let [secret, row] = &[true, false].map(|is_private| {
                        let thing = thing.as_ref().filter(|thing| thing.feed.is_some() == is_private);
                        thing.map(|thing| json!(thing).to_string().into_bytes())
                    });
                    transaction.set_secret(name, secret.as_deref())?;
                    match row {
                        _ if transaction.get(ASSIGNMENTS, id.as_slice())? == *row => {}
                        Some(value) => transaction.put(ASSIGNMENTS, id.as_slice(), value)?,
                        None => transaction.delete(ASSIGNMENTS, id.as_slice())?,
                    }
                }
                Ok(rows)
            };
            for (id, row) in journal.transact(work).await? {
                self.stored.remove(&id);
                self.stored.extend(row.map(|_| id));
            }
        }

        self.suspended.retain(|id| postponed.contains(id));
        self.changed = postponed;
        self.ended.clear();
        Ok(())
    }
}
