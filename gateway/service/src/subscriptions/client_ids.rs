//! Remembers the `client_id_prefix` with which each MQTT session was started, so that the gateway can still drain the
//! session after the operator has changed the prefix.
use super::{Feed, assignments::MAPPINGS};
use alloy_primitives::{B512, keccak256};
use pervade_bindings::Thing;
use pervade_journal::Journal;

/// Returns the key of the row with the prefix of a subscription's session.
pub(super) fn prefix_key(feed: &Feed) -> B512 {
    feed.source.concat_const(keccak256([feed.key.0.as_slice(), &feed.address().to_be_bytes()].concat()))
}

pub(super) async fn load_prefix(key: B512, journal: &Journal) -> Option<String> {
    let stored = journal.transact(move |transaction| transaction.get(MAPPINGS, key.as_slice())).await;
    String::from_utf8(stored.ok()??).ok()
}

pub(super) async fn store_prefix(key: B512, prefix: String, journal: &Journal) {
    // The journal reports its own failures, and the next start tries again.
    let _ = journal.transact(move |transaction| transaction.put(MAPPINGS, key.as_slice(), prefix.as_bytes())).await;
}

/// Makes a description reach the session that it has started, whatever the prefix is now.
pub(super) async fn with_stored_prefix(thing: Thing, key: B512, journal: &Journal) -> Thing {
    match load_prefix(key, journal).await {
        Some(prefix) => thing.with_client_id_prefix(prefix),
        None => thing,
    }
}
