//! Classifies pending transactions by how soon they need a block. This is a policy of nodes, and no rule of consensus.
//!
//! The calls are not validated. A sender gains nothing from an invalid one, because anyone can declare a thing urgent.
use super::things::{query, request, trigger};
use crate::precompiles::StepBlock;
use alloy_consensus::Transaction;
use alloy_primitives::{B256, U256};
use alloy_sol_types::SolCall;
use pervade_chainspec::{ChainSpec, Rules, params::THINGS_ADDRESS};
use pervade_contracts::{IFleetCommands, IPrivateStreams, IThings, batch::Batch};
use pervade_precompiles::things::any_urgent;
use pervade_storage::{StateReader, StorageError};
use std::collections::BTreeSet;

/// The number of messages from which a batch is bulk data. With its default delay, a gateway reaches it at 320 per second.
pub const BULK_MESSAGES_MIN: usize = 32;

/// Returns whether a transaction is a large batch of a gateway. A full one is not, because a backlog waits behind it.
pub fn is_bulk(transaction: &impl Transaction) -> bool {
    let Some((IThings::ingestCall::SELECTOR, arguments)) = things_call(transaction) else { return false };
    let limits = &Rules::LATEST.limits;
    let size = first_bytes(arguments).and_then(|batch| Batch::expansion(batch, limits).ok());
    size.is_some_and(|size| (BULK_MESSAGES_MIN..limits.batch_messages_max).contains(&size.entries))
}

/// Returns whether a transaction has a reading of an urgent thing, or a step that a command to one waits for.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn is_urgent(
    spec: &ChainSpec,
    state: impl StateReader,
    number: u64,
    transaction: &impl Transaction,
) -> Result<bool, StorageError> {
    let Some((selector, arguments)) = things_call(transaction) else { return Ok(false) };
    let Some(first) = word(arguments) else { return Ok(false) };
    let things: Option<BTreeSet<B256>> = match selector {
        IThings::ingestCall::SELECTOR => batch_sources(arguments),
        IThings::publishBatchCall::SELECTOR => message_things(arguments),
        // The thing is the first field of the first argument.
        IThings::publishCall::SELECTOR
        | IThings::requestCall::SELECTOR
        | IFleetCommands::commandFleetCall::SELECTOR => element(arguments, 0).and_then(word).map(|it| [it].into()),
        IPrivateStreams::commitCall::SELECTOR => Some([first].into()),
        IPrivateStreams::reportFiringsCall::SELECTOR => {
            trigger(spec, &state, number, first.into())?.map(|found| [found.trigger.thing].into())
        }
        IThings::queueCall::SELECTOR | IFleetCommands::updateDevicesCall::SELECTOR => {
            request(spec, &state, number, first.into())?.map(|found| [found.thing].into())
        }
        // By the time that a command is reported, the device has acted.
        IThings::reportCall::SELECTOR => request(spec, &state, number, first.into())?
            .filter(|found| found.operation == IThings::Operation::ReadProperty as u8)
            .map(|found| [found.thing].into()),
        _ => None,
    };
    let Some(things) = things else { return Ok(false) };
    Ok(query(spec, state, StepBlock::at(number), |frame| any_urgent(frame, things))?.unwrap_or_default())
}

/// Returns the urgent things among those that a trigger watches.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn urgent_things_of(
    spec: &ChainSpec,
    state: impl StateReader,
    number: u64,
    id: U256,
) -> Result<Vec<B256>, StorageError> {
    let mut urgent = Vec::new();
    for thing in trigger(spec, &state, number, id)?.iter().flat_map(|it| [it.trigger.thing, it.trigger.otherThing]) {
        if query(spec, &state, StepBlock::at(number), |frame| any_urgent(frame, [thing]))? == Some(true) {
            urgent.push(thing);
        }
    }
    Ok(urgent)
}

/// Returns the selector and the arguments of a call to the Things precompile.
fn things_call(transaction: &impl Transaction) -> Option<([u8; 4], &[u8])> {
    let (selector, arguments) = transaction.input().split_first_chunk::<4>()?;
    (transaction.to() == Some(THINGS_ADDRESS)).then_some((*selector, arguments))
}

fn batch_sources(arguments: &[u8]) -> Option<BTreeSet<B256>> {
    let mut entries = Batch::outline(first_bytes(arguments)?).ok()?;
    entries.dedup();
    Some(entries.iter().map(|entry| entry.source).collect())
}

/// Reads the things of signed messages in place. Decoding would copy a payload for each offset that points to it.
fn message_things(arguments: &[u8]) -> Option<BTreeSet<B256>> {
    let (count, messages) = split_number(element(arguments, 0)?)?;
    (0..count.min(Rules::LATEST.limits.batch_messages_max)).map(|index| word(element(messages, index)?)).collect()
}

/// Returns the first argument, which has the type `bytes`.
fn first_bytes(arguments: &[u8]) -> Option<&[u8]> {
    let (length, rest) = split_number(element(arguments, 0)?)?;
    rest.get(..length)
}

/// Returns the data from the start of a dynamic element of an ABI-encoded sequence.
fn element(sequence: &[u8], index: usize) -> Option<&[u8]> {
    let (offset, _) = split_number(sequence.get(index.checked_mul(B256::len_bytes())?..)?)?;
    sequence.get(offset..)
}

fn split_number(data: &[u8]) -> Option<(usize, &[u8])> {
    let (number, rest) = data.split_first_chunk::<32>()?;
    Some((U256::from_be_bytes(*number).saturating_to(), rest))
}

fn word(data: &[u8]) -> Option<B256> {
    data.first_chunk::<32>().map(B256::from)
}
