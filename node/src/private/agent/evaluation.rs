//! Evaluates a private trigger on the stored messages, with the code that the chain uses for disclosures.
use super::scan::{DeviceScan, borrowed};
use crate::private::{PrivateError, Result, chain::Head};
use alloy_primitives::{B256, U64, U256};
use alloy_sol_types::SolCall;
use pervade_client::rpc_types::{DisclosedMessage, PrivateDisclosures};
use pervade_contracts::{
    IPrivateStreams::discloseCall,
    IThings::{TriggerKind, TrustLevel},
    OFFLINE_MAPPING,
    private::Disclosure,
};
use pervade_evm_ext::private::{Judge, PrivateTrigger, Source};
use pervade_private_streams::{
    Presence, Readings, SignedId, Store, StoredMessage, is_signed_without_time, trie_leaves,
};
use pervade_rpc::Mappings;
use std::collections::{BTreeMap, BTreeSet};

/// The maximum number of disclosures in one response. Each takes a pass over its batch.
pub(in crate::private) const DISCLOSURES_MAX: usize = 128;
/// The number of disclosures, and the size in bytes, at which a call gets no further ones. Both are far below the limits
/// of a transaction.
const CALL_DISCLOSURES_MAX: usize = 16;
const CALL_BYTES_TARGET: usize = 32 * 1024;

/// A trigger with the messages that it has seen.
pub(super) struct Evaluation {
    pub(super) judge: Judge,
    /// A judge that counts rejected messages against a silence too, as the chain does in a refutation.
    pub(super) committed: Judge,
    /// The first batch of each signed message that a Silence trigger has counted.
    signed: BTreeMap<SignedId, u64>,
    /// Whether the operator has been told that the trigger ignores messages without a signed time.
    has_warned: bool,
    pub(super) scan: DeviceScan,
}

impl Evaluation {
    /// Creates the evaluation of a trigger whose stream has `batches` batches.
    pub(super) fn new(head: &mut Head<'_>, trigger: PrivateTrigger, batches: u64) -> Result<Self> {
        let times = trigger.config.startTime..trigger.terms.expiry;
        let scan = DeviceScan::new(head, trigger.config.thing, [trigger.terms.device].into(), times, batches)?;
        Ok(Self {
            committed: Judge::new(trigger.clone()),
            signed: BTreeMap::new(),
            judge: Judge::new(trigger),
            has_warned: false,
            scan,
        })
    }

    /// Adds what [`DeviceScan::advance`] visits, and returns whether there were any messages.
    pub(super) fn advance(&mut self, head: &mut Head<'_>, store: &Store, batches: u64, revision: u64) -> Result<bool> {
        let (mut has_messages, mut has_counted_replay, mut mappings) = (false, false, Mappings::default());
        let Self { judge, committed, signed, has_warned, scan } = self;
        scan.advance(head, store, batches, revision, &mut |head, batch, stored| {
            has_messages = true;
            committed.add_batch(batch);
            let Some(stored) = stored else { return Ok(()) };
            let decoder = match judge.trigger().config.kind {
                TriggerKind::Silence => None,
                _ => mappings.load(&mut head.state, judge.trigger().config.mappingId)?.cloned(),
            };
            if let Some(decoder) = decoder.as_ref() {
                let needs_time = judge.trigger().config.minTrustLevel == TrustLevel::Device;
                if needs_time && is_signed_without_time(borrowed(&stored.message)) && !std::mem::replace(has_warned, true) {
                    tracing::warn!(trigger = %judge.trigger().id, "ignoring messages without a signed time; set the device's clock");
                }
                if !mappings.is_misdated(&mut head.state, stored)? {
                    let (index, message) = (stored.position.index.into(), borrowed(&stored.message));
                    judge.add_message(batch, index, message, decoder, stored.key.as_ref());
                }
            } else if let Ok(readings) = mappings.read(&mut head.state, head.spec.signing_domain(), stored)?
                && ends_silence(judge.trigger(), stored, &readings)
            {
                let first = readings.signed.map_or(batch.number, |id| *signed.entry(id).or_insert(batch.number));
                has_counted_replay |= first > batch.number;
                if first == batch.number {
                    judge.add_batch(batch);
                }
            }
            Ok(())
        })?;
        if has_counted_replay {
            // Its original has arrived later, and a judge cannot forget.
            *self = Self::new(head, self.judge.trigger().clone(), batches)?;
        }
        Ok(has_messages)
    }

    pub(super) fn is_silence(&self) -> bool {
        self.judge.trigger().config.kind == TriggerKind::Silence
    }
}

/// Returns whether a valid message shows that its device is alive. Messages from outside the trigger's time do not,
/// because the counterparty may not be able to check them.
fn ends_silence(trigger: &PrivateTrigger, stored: &StoredMessage, readings: &Readings) -> bool {
    let [from_ms, to_ms] = [trigger.config.startTime, trigger.terms.expiry].map(|time| time.saturating_mul(1_000));
    let is_authentic = stored.key.is_none() || readings.signed.is_some();
    is_authentic && stored.message.mapping != OFFLINE_MAPPING && stored.span.touches(from_ms, to_ms)
}

/// Returns the fewest disclosures with which `member` establishes the facts that a trigger lacks.
pub(in crate::private) fn disclosures(
    head: &mut Head<'_>,
    store: &Store,
    member: u32,
    id: U256,
) -> Result<PrivateDisclosures> {
    let rejected = |reason: &str| PrivateError::Rejected(format!("trigger {id} {reason}"));
    let trigger = head.state.trigger(id)?.ok_or_else(|| rejected("is not a private trigger"))?;
    if !trigger.is_open {
        return Err(rejected("has not been approved, or has ended"));
    }
    let (stream, device, is_owner) = (trigger.config.thing, trigger.terms.device, trigger.owner_member == member);
    let is_grant = |reader: &pervade_evm_ext::private::Reader| {
        reader.member == member && (reader.device.is_zero() || reader.device == device)
    };
    if !is_owner && !head.state.readers(stream)?.iter().any(is_grant) {
        return Err(rejected("concerns a device that this node's member may not read; use a reader's node"));
    }
    let batches = head.state.stream(stream)?.map_or(0, |stream| stream.batches);
    let mut evaluation = Evaluation::new(head, trigger, batches)?;
    if evaluation.is_silence() {
        return Err(rejected("reports silence, which no message can prove; the counterparty's node claims it"));
    }
    if evaluation.judge.trigger().config.kind == TriggerKind::Sustained {
        return Err(rejected("needs the endorsements of both parties; only an Exposure trigger can prove a duration"));
    }
    while !evaluation.scan.has_examined(batches) {
        evaluation.advance(head, store, batches, 0)?;
    }
    let complete_before = evaluation.scan.complete_before(head, batches)?;
    let unproven = head.state.unproven(&evaluation.judge, complete_before)?;

    let mut found =
        PrivateDisclosures { trigger_id: id, has_more: unproven.len() > DISCLOSURES_MAX, ..Default::default() };
    let (mut call, mut listed) = (discloseCall { triggerId: id, disclosures: Vec::new() }, BTreeSet::new());
    for source in unproven.iter().take(DISCLOSURES_MAX).filter_map(|unproven| unproven.source.as_ref()) {
        let disclosure = disclosure(store, stream, device, source)?;
        if listed.insert((source.batch, source.index)) {
            let (batch, message) = (U64::from(source.batch), &disclosure.message);
            found.messages.push(DisclosedMessage {
                batch,
                time_ms: U64::from(message.timeMs),
                payload: message.payload.clone(),
            });
        }
        call.disclosures.push(disclosure);
        if call.disclosures.len() >= CALL_DISCLOSURES_MAX || call.abi_encoded_size() >= CALL_BYTES_TARGET {
            found.calls.push(call.abi_encode().into());
            call.disclosures.clear();
        }
    }
    if !call.disclosures.is_empty() {
        found.calls.push(call.abi_encode().into());
    }
    Ok(found)
}

fn disclosure(store: &Store, stream: B256, device: B256, source: &Source) -> Result<Disclosure> {
    let erased = || PrivateError::Rejected(format!("batch {} has just been erased; retry", source.batch));
    let proof = store.prove(stream, source.batch, device)?.ok_or_else(erased)?;
    let Presence::Present { device: Some(device), messages, leaves } = proof.presence else { return Err(erased()) };
    let disclosed = u8::try_from(source.index).ok().and_then(|index| messages.get(&index)).ok_or_else(erased)?;
    Ok(Disclosure {
        batch: source.batch,
        message: borrowed(&disclosed.message).into(),
        salt: disclosed.salt,
        leaves: trie_leaves(&leaves),
        proof: proof.nodes,
        readingTimeMs: source.time_ms,
        signer: device.key_proof(stream),
    })
}
