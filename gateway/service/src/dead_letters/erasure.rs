//! Decides which dead letters the erasures of a private stream cover.
use super::Letter;
use crate::{chain::Chain, private::tag_of};
use alloy_primitives::B256;
use pervade_contracts::{IPrivateStreams::Tombstone, fleet, private::day_of};
use pervade_journal::CLOCK_SKEW_MAX;
use pervade_private_store::Definition;
use std::io;

pub(super) fn follows(tombstone: &Tombstone, letter: &Letter) -> bool {
    letter.arrived_at_ms / 1_000 <= tombstone.time.saturating_add(CLOCK_SKEW_MAX.as_secs())
}

/// Returns whether a letter may have erased readings. The days of its readings are unknown, and so can its device be.
pub(super) fn covers(tombstone: &Tombstone, tag: Option<B256>, letter: &Letter) -> bool {
    let day = day_of(letter.arrived_at_ms / 1_000);
    let is_spared = tombstone.spared.iter().any(|spared| spared.contains(tag.unwrap_or_default(), &(day..=day)));
    if !follows(tombstone, letter) || day < tombstone.firstDay || is_spared {
        return false;
    }
    // A retention period adds such a tombstone every day, which must not take the newer letters.
    if tombstone.device.is_zero() {
        return day <= tombstone.lastDay;
    }
    tag.is_none_or(|tag| tag == tombstone.device)
}

/// Returns the tag of a letter's device, if it is known.
pub(super) async fn device_of(chain: &Chain, definition: &Definition, letter: &Letter) -> io::Result<Option<B256>> {
    match letter.private_device.clone().or_else(|| fleet::instance_id(&definition.id, &letter.variables).ok()) {
        Some(id) => tag_of(chain, definition, &id).await.map_err(io::Error::other),
        None => Ok(None),
    }
}
