//! Decodes a device's newest message again, to find what its readings do not show: a wrong clock and unread values.
use super::{PathBuilder, thing::Device};
use crate::{HistoryError, HistoryStores, private::PrivateView, things::find_thing};
use alloy_consensus::Transaction as _;
use alloy_primitives::B256;
use alloy_sol_types::SolCall;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{
    IThings::{MessageRejected, ingestCall, publishBatchCall, publishCall},
    batch::{Batch, Device as Sender, Entry},
};
use pervade_evm_ext::mapping;
use pervade_private_access::decode_log;
use pervade_rpc_types::{Part, Sentence, sentence};
use pervade_semantics::{EventTime, Explanation, TimeSource, WorkCounter};
use pervade_storage::{IndexedObservation, TransactionLocation};
use std::collections::{BTreeMap, BTreeSet};

/// The number of a fleet's devices whose newest message is examined.
const DEVICES_MAX: usize = 16;
/// The age in seconds at which a message that reaches the chain is pointed out. A wrong time zone exceeds it.
const DELAY_SECONDS_MAX: u64 = 1_800;

/// Warns of what is wrong with the newest message of a device, or with those of a fleet's most recent devices.
pub(super) fn examine(path: &mut PathBuilder<'_>, device: &Device) -> Result<(), HistoryError> {
    let Some(readings) = &device.readings else { return Ok(()) };
    let stores = path.stores;
    let own = device.thing.thing;
    let newest = newest_of_each(readings);

    let mut sources = Vec::from_iter(newest.iter().map(|reading| reading.record.source));
    let mut found = BTreeMap::<Sentence, Vec<B256>>::new();
    if device.thing.private {
        let Some(mut view) = PrivateView::if_available(stores, path.has_private_role) else {
            path.note("the newest message is not examined, because the private store is not up to date");
            return Ok(());
        };
        // A private message is stored even if it has no readings.
        if sources.is_empty() {
            sources.push(own);
        }
        for source in &sources {
            let explained = view.explain_newest(device.stream, Some(*source).filter(|it| *it != device.stream))?;
            for warning in explained.iter().flat_map(private_warnings) {
                found.entry(warning).or_default().push(*source);
            }
        }
    } else {
        for reading in newest {
            for warning in public_warnings(path, reading)? {
                found.entry(warning).or_default().push(reading.record.source);
            }
        }
    }

    if sources.iter().any(|source| *source != own) {
        let count = sources.len();
        path.note(format!(
            "only the {count} devices that reported last are examined; explain any other device by its ID"
        ));
    }
    for (warning, affected) in found {
        let mut whose = Sentence::default();
        if let Some(first) = affected.first().filter(|first| **first != own) {
            let thing = find_thing(stores, &stores.storage().latest_view(), *first, path.has_private_role)?;
            whose = sentence!(" of {}", thing.map_or_else(|| Part::hex(first), |thing| Part::text(thing.id)));
        }
        if affected.len() > 1 {
            whose = sentence!("{} and {} more", whose, affected.len() - 1);
        }
        path.warn(sentence!("in the newest message{}, {}", whose, warning));
    }
    Ok(())
}

/// Returns the newest reading of each of the most recent sources, given readings with the newest first.
fn newest_of_each(readings: &[IndexedObservation]) -> Vec<&IndexedObservation> {
    let mut seen = BTreeSet::new();
    readings.iter().filter(|reading| seen.insert(reading.record.source)).take(DEVICES_MAX).collect()
}

/// These warnings quote the payload's member names, so they count as a user's text.
fn mapping_warnings(explained: &Explanation) -> Vec<Sentence> {
    explained.warnings().into_iter().map(|warning| Part::text(warning).into()).collect()
}

/// The reason for a rejection is left out, because it can quote the payload.
fn private_warnings(explained: &Explanation) -> Vec<Sentence> {
    let mut warnings = mapping_warnings(explained);
    if explained.result.as_ref().is_ok_and(|decoded| !decoded.rejected.is_empty()) {
        warnings.push("only a part of the payload counts; try one with `pervade mapping run --explain`".into());
    }
    warnings
}

/// Examines the message that a public reading has come from.
fn public_warnings(path: &mut PathBuilder<'_>, reading: &IndexedObservation) -> Result<Vec<Sentence>, HistoryError> {
    let stores = path.stores;
    let record = &reading.record;
    let block_ms = stores.storage().header(reading.block)?.map_or(0, |it| it.timestamp.saturating_mul(1_000));
    let stored = mapping(stores.spec(), stores.storage().latest_view(), record.mapping_id)?;
    let Some((message, stored)) = message_of(stores, reading)?.zip(stored) else {
        path.note(format!(
            "the payload in block {} is not examined, because it answers a request or came through a contract; try it \
             with `pervade mapping run`",
            reading.block
        ));
        let is_substitute = record.time_source == TimeSource::Fallback as u8;
        let warning = "no bill will count a reading whose time is missing or implausible, as here";
        return Ok(Vec::from_iter(is_substitute.then(|| warning.into())));
    };

    let time = EventTime::of_message(message.time_ms, block_ms);
    let explained = stored.mapping.explain(record.source, &message.payload, time.ms, &mut WorkCounter::default());
    let mut warnings = mapping_warnings(&explained);
    let rejected = explained.result.iter().find_map(|decoded| decoded.rejected.first());
    warnings.extend(rejected.map(|it| {
        sentence!("only a part of the payload counts: {}", Part::text(format!("{}: {}", it.rule, it.reason)))
    }));

    // A device that signs dates the message itself, which no mapping can correct.
    let delay_seconds = block_ms.saturating_sub(message.time_ms) / 1_000;
    let delay = Part::duration(delay_seconds).spelled(format!("{delay_seconds} s"));
    if time.source == TimeSource::Fallback && record.time_source == TimeSource::Fallback as u8 {
        warnings.push(sentence!(
            "no bill will count these readings: the message's own time is {} behind the chain; set the device's clock",
            delay
        ));
    } else if delay_seconds > DELAY_SECONDS_MAX {
        warnings.push(sentence!(
            "the message's own time is {} behind the chain; unless it was delayed or replayed, set the clock of the \
             device or its gateway",
            delay
        ));
    }
    Ok(warnings)
}

/// Returns the last accepted message with a reading's source and mapping, from the calldata of its transaction.
fn message_of(stores: &HistoryStores, reading: &IndexedObservation) -> Result<Option<Entry>, HistoryError> {
    let record = &reading.record;
    let at = TransactionLocation { block_number: reading.block, index: record.transaction };
    let Some((transaction, _)) = stores.storage().transaction(at)? else { return Ok(None) };
    let Some((receipt, ..)) = stores.storage().receipt(at)? else { return Ok(None) };
    if transaction.to() != Some(THINGS_ADDRESS) {
        return Ok(None);
    }

    let rejections = receipt.logs.iter().filter_map(decode_log::<MessageRejected>);
    let rejected = BTreeSet::from_iter(rejections.map(|event| usize::from(event.index)));
    let mut messages = messages_in(transaction.input()).into_iter().enumerate();
    let found = messages.rfind(|(index, entry)| {
        entry.mapping == record.mapping_id && entry.device.thing() == record.source && !rejected.contains(index)
    });
    Ok(found.map(|(_, entry)| entry))
}

/// Returns the messages of a call of the Things precompile.
fn messages_in(input: &[u8]) -> Vec<Entry> {
    if let Ok(call) = ingestCall::abi_decode(input) {
        return Batch::decode(&call.batch).map(|batch| batch.entries).unwrap_or_default();
    }
    let single = publishCall::abi_decode(input).map(|call| vec![call.message]);
    let messages = single.or_else(|_| publishBatchCall::abi_decode(input).map(|call| call.messages));
    messages.into_iter().flatten().map(|message| Entry::of_signed(Sender::Thing(message.thing), message)).collect()
}
