//! Evaluates a private trigger on the stored messages, with the code that the chain uses for disclosures.
use crate::private::{
    PrivateError, Result,
    chain::{AHEAD_SECONDS_MAX, Head},
    ranges::Ranges,
};
use alloy_primitives::{B256, U64, U256};
use alloy_sol_types::SolCall;
use pervade_client::rpc_types::{DisclosedMessage, PrivateDisclosures};
use pervade_contracts::{
    IPrivateStreams::discloseCall,
    IThings::TriggerKind,
    private::{BatchHeader, Disclosure, MessageRef},
};
use pervade_evm_ext::private::{Decoder, Fact, Judge, PrivateTrigger, Source};
use pervade_private_streams::{Access, DeviceQuery, Message, Presence, Scope, Store, trie_leaves};
use std::collections::BTreeSet;

/// The maximum number of batches that [`Evaluation::advance`] examines, so that a long period delays no other trigger.
const ADVANCE_BATCHES_MAX: u64 = 4_096;
/// The maximum number of disclosures in one response. Each takes a pass over its batch.
pub(in crate::private) const DISCLOSURES_MAX: usize = 128;
/// The number of disclosures, and the size in bytes, at which a call gets no further ones. Both are far below the limits
/// of a transaction.
const CALL_DISCLOSURES_MAX: usize = 16;
const CALL_BYTES_TARGET: usize = 32 * 1024;

/// A trigger with the messages that it has seen.
pub(super) struct Evaluation {
    pub(super) judge: Judge,
    /// The decoder of the trigger's mapping. A Silence trigger has none.
    decoder: Option<Decoder>,
    /// The first batch that has not been examined.
    next: u64,
    /// The examined batches that count, but were not in the store.
    pub(super) gaps: Ranges,
    /// The revision of the store at which the gaps were last checked.
    revision: Option<u64>,
}

impl Evaluation {
    /// Creates the evaluation of a trigger whose stream has `batches` batches.
    pub(super) fn new(head: &mut Head<'_>, trigger: PrivateTrigger, batches: u64) -> Result<Self> {
        let decoder = match trigger.config.kind {
            TriggerKind::Silence => None,
            _ => head.state.decoder(trigger.config.mappingId)?,
        };
        // Block times never decrease, so the batches that end before the start can be skipped by binary search.
        let (mut next, mut end) = (1, batches.saturating_add(1));
        while next < end {
            let middle = next.midpoint(end);
            let time = head.batch(trigger.config.thing, middle)?.blockTime;
            match time.saturating_add(AHEAD_SECONDS_MAX) < trigger.config.startTime {
                true => next = middle + 1,
                false => end = middle,
            }
        }
        Ok(Self { judge: Judge::new(trigger), decoder, next, gaps: Ranges::default(), revision: None })
    }

    pub(super) fn is_silence(&self) -> bool {
        self.judge.trigger().config.kind == TriggerKind::Silence
    }

    /// Returns whether all batches up to `batches` have been examined.
    pub(super) const fn has_examined(&self, batches: u64) -> bool {
        self.next > batches
    }

    /// Adds a bounded number of new batches, and the gaps that have been stored since the last `revision` of the store.
    /// Returns whether the device had messages in any.
    pub(super) fn advance(&mut self, head: &mut Head<'_>, store: &Store, batches: u64, revision: u64) -> Result<bool> {
        let (stream, device) = (self.judge.trigger().config.thing, self.judge.trigger().terms.device);
        let scope = Scope::Devices(BTreeSet::from([device]));
        let access = Access::during(self.judge.trigger().config.startTime, self.judge.trigger().terms.expiry);
        let mut has_messages = false;
        if self.revision != Some(revision) {
            for number in self.gaps.clone().iter() {
                if store.missing(stream, number, &scope, &access)?.is_none() {
                    has_messages |= self.add(store, &head.batch(stream, number)?)?;
                    self.gaps.remove(number);
                }
            }
            self.revision = Some(revision);
        }
        for number in self.next..=batches.min(self.next.saturating_add(ADVANCE_BATCHES_MAX - 1)) {
            let batch = head.batch(stream, number)?;
            if self.judge.trigger().counts(&batch) {
                match store.missing(stream, number, &scope, &access)? {
                    None => has_messages |= self.add(store, &batch)?,
                    Some(_) => self.gaps.insert(number),
                }
            }
            self.next = number + 1;
        }
        Ok(has_messages)
    }

    fn add(&mut self, store: &Store, batch: &BatchHeader) -> Result<bool> {
        let (stream, device) = (self.judge.trigger().config.thing, self.judge.trigger().terms.device);
        let mut query = DeviceQuery { batches: batch.number..=batch.number, ..DeviceQuery::new(device) };
        loop {
            let page = store.device_messages(stream, &query)?;
            let Some(last) = page.messages.last() else {
                // A message from outside the reader's time span still ends a silence.
                let is_hidden = self.is_silence()
                    && store.missing(stream, batch.number, &Scope::Devices([device].into()), &Access::all())?.is_some();
                if is_hidden {
                    self.judge.add_batch(batch);
                }
                return Ok(is_hidden || query.after.is_some());
            };
            self.judge.add_batch(batch);
            if let Some(decoder) = &self.decoder {
                for stored in &page.messages {
                    self.judge.add_message(batch, stored.position.index.into(), borrowed(&stored.message), decoder);
                }
            }
            if !page.has_more {
                return Ok(true);
            }
            query.after = Some(last.cursor());
        }
    }

    /// Returns the block time before which the judge has seen every batch.
    pub(super) fn complete_before(&self, head: &mut Head<'_>, batches: u64) -> Result<u64> {
        match self.gaps.first().or((!self.has_examined(batches)).then_some(self.next)) {
            Some(first) => Ok(head.batch(self.judge.trigger().config.thing, first)?.blockTime),
            None => Ok(head.time),
        }
    }
}

fn borrowed(message: &Message) -> MessageRef<'_> {
    MessageRef {
        time_ms: message.time_ms,
        mapping: message.mapping,
        possible_duplicate: message.possible_duplicate,
        payload: &message.payload,
        signature: &message.signature,
    }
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
    while !evaluation.has_examined(batches) {
        evaluation.advance(head, store, batches, 0)?;
    }
    let complete_before = evaluation.complete_before(head, batches)?;
    let mut unproven = head.state.unproven(&evaluation.judge, complete_before)?;
    // Mere coverage only serves the owner, and no other member should publish the harmless readings behind it.
    unproven.retain(|unproven| is_owner || !matches!(unproven.fact, Fact::Slot { is_exposed: false, .. }));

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
    let Presence::Present { messages, leaves, .. } = proof.presence else { return Err(erased()) };
    let disclosed = u8::try_from(source.index).ok().and_then(|index| messages.get(&index)).ok_or_else(erased)?;
    Ok(Disclosure {
        batch: source.batch,
        message: borrowed(&disclosed.message).into(),
        salt: disclosed.salt,
        leaves: trie_leaves(&leaves),
        proof: proof.nodes,
        readingTimeMs: source.time_ms,
    })
}
