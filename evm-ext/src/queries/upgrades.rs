//! Queries of the protocol version, the scheduled upgrade and the validators' announcements.
//!
//! For a query about block `number`, `state` must be the state after its parent or a later one. A chain that is not a
//! Pervade network always has the oldest version.
use super::governance::query;
use crate::state::{BlockState, StateError};
use alloy_primitives::Address;
use pervade_chainspec::{Announcement, ChainSpec, ProtocolVersion};
use pervade_precompiles::governance::{self, set_at, version_at};
pub use pervade_precompiles::governance::{ActiveVersion, ReadyPower, Upgrade};
use pervade_storage::{StateReader, StorageError};
use std::num::NonZeroU16;

/// Returns the protocol version of block `number`. This build may not support it.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn version(spec: &ChainSpec, state: impl StateReader, number: u64) -> Result<ProtocolVersion, StorageError> {
    Ok(version_in(spec, &mut BlockState::new(state), number)?)
}

/// Returns the versions that votes have activated up to block `number`, oldest first.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn activations(spec: &ChainSpec, state: impl StateReader, number: u64) -> Result<Vec<ActiveVersion>, StorageError> {
    let activations = query(spec, &mut BlockState::new(state), number, |frame, mut number| {
        let mut activations = Vec::new();
        loop {
            let active = version_at(frame, number)?;
            let Some(before) = active.first_block.checked_sub(1) else { return Ok(activations) };
            activations.insert(0, active);
            number = before;
        }
    });
    Ok(activations?.unwrap_or_default())
}

/// Returns the scheduled upgrade, and the power of the validators of block `number` that are ready for it.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn scheduled(
    spec: &ChainSpec,
    state: impl StateReader,
    number: u64,
) -> Result<Option<(Upgrade, ReadyPower)>, StorageError> {
    let scheduled = query(spec, &mut BlockState::new(state), number, |frame, number| {
        let Some(upgrade) = governance::scheduled_upgrade(frame)? else { return Ok(None) };
        Ok(Some((upgrade, governance::ready_power(frame, upgrade.version, number)?)))
    });
    Ok(scheduled?.flatten())
}

/// Returns the highest version that a validator has last announced.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn announced(spec: &ChainSpec, state: impl StateReader, account: Address) -> Result<ProtocolVersion, StorageError> {
    let announced =
        query(spec, &mut BlockState::new(state), 0, |frame, _| governance::announced_version(frame, account));
    Ok(announced?.unwrap_or(ProtocolVersion::V3))
}

/// Like [`version`], but on the state of a block that is being executed.
pub(crate) fn version_in<R: StateReader>(
    spec: &ChainSpec,
    state: &mut BlockState<R>,
    number: u64,
) -> Result<ProtocolVersion, StateError> {
    Ok(query(spec, state, number, version_at)?.map_or(ProtocolVersion::V3, |active| active.version))
}

/// Returns the announcement for the header of block `number`, or `None` if the state already has `version` for the
/// proposer or the proposer is not a validator.
pub(crate) fn announcement_in<R: StateReader>(
    spec: &ChainSpec,
    state: &mut BlockState<R>,
    number: u64,
    proposer: Address,
    version: ProtocolVersion,
) -> Result<Option<Announcement>, StateError> {
    let announcement = query(spec, state, number, |frame, number| {
        if governance::announced_version(frame, proposer)? == version {
            return Ok(None);
        }
        let own = (1..=u16::MAX).zip(set_at(frame, number)?).find(|(_, validator)| validator.account == proposer);
        Ok(own.and_then(|(position, _)| NonZeroU16::new(position)).map(|position| Announcement { position, version }))
    });
    Ok(announcement?.flatten())
}
