//! Decides which dead letters the erasures of a private stream cover.
use super::Letter;
use crate::{chain::Chain, private::tag_of};
use alloy_primitives::B256;
use pervade_contracts::{
    IPrivateStreams::{SparedDays, Tombstone, tombstoneOfCall},
    fleet,
    private::day_of,
};
use pervade_journal::CLOCK_SKEW_MAX;
use pervade_private_store::Definition;
use std::{
    collections::{BTreeMap, btree_map::Entry},
    io,
};

/// The exceptions that have been read from the chain, by the index of their tombstone and by device.
pub(super) type KnownExceptions = BTreeMap<(u64, B256), Vec<SparedDays>>;

/// Returns whether a tombstone covers a letter, and has no exception for its device and day.
pub(super) async fn is_erased(
    chain: &Chain,
    definition: &Definition,
    tombstones: &[Tombstone],
    known: &mut KnownExceptions,
    letter: &Letter,
) -> io::Result<bool> {
    if !tombstones.iter().any(|tombstone| covers(tombstone, None, letter)) {
        return Ok(false);
    }
    let tag = device_of(chain, definition, letter).await?;
    let device = tag.unwrap_or_default();
    let day = day_of(letter.arrived_at_ms / 1_000);

    for tombstone in tombstones {
        if !covers(tombstone, tag, letter) {
            continue;
        }
        if !tombstone.sparesHolds {
            return Ok(true);
        }
        let exceptions = match known.entry((tombstone.index, device)) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                let call = tombstoneOfCall { stream: definition.stream(), index: tombstone.index, device };
                entry.insert(chain.view(&call).await.map_err(io::Error::other)?.spared)
            }
        };
        if !exceptions.iter().any(|spared| spared.contains(device, &(day..=day))) {
            return Ok(true);
        }
    }
    Ok(false)
}

pub(super) fn follows(tombstone: &Tombstone, letter: &Letter) -> bool {
    letter.arrived_at_ms / 1_000 <= tombstone.time.saturating_add(CLOCK_SKEW_MAX.as_secs())
}

/// Returns whether a letter may have erased readings, unless an exception applies. The days of its readings are unknown,
/// and so can its device be.
pub(super) fn covers(tombstone: &Tombstone, tag: Option<B256>, letter: &Letter) -> bool {
    let day = day_of(letter.arrived_at_ms / 1_000);
    if !follows(tombstone, letter) || day < tombstone.firstDay {
        return false;
    }
    // A retention period adds such a tombstone every day, which must not take the newer letters.
    if tombstone.device.is_zero() {
        return day <= tombstone.lastDay;
    }
    tag.is_none_or(|tag| tag == tombstone.device)
}

/// Returns the tag of a letter's device, if it is known.
async fn device_of(chain: &Chain, definition: &Definition, letter: &Letter) -> io::Result<Option<B256>> {
    match letter.private_device.clone().or_else(|| fleet::instance_id(&definition.id, &letter.variables).ok()) {
        Some(id) => tag_of(chain, definition, &id).await.map_err(io::Error::other),
        None => Ok(None),
    }
}
