//! Lists the signatures of devices that a call is going to verify, so that other threads can do that first.
//!
//! Nothing here affects a result. Execution still checks every signature, and merely finds its verdict in a cache.
//!
//! The list leaves out each message that the call would reject before it pays for the verification. It also leaves out
//! the records of meters, whose signatures only their mappings can find.
use super::{
    IThings, Result,
    ingest::{SignedQueue, name_of},
    messages::Claim,
    recorder::{Content, NotAccepted, Recorder},
    signatures::{MessageInDomain, key_type},
    triggers::Inbox,
};
use crate::{Frame, frame::decode, meter::price_of};
use alloy_primitives::{Address, Bytes};
use alloy_sol_types::SolCall;
use pervade_attestation::{AttestationLimits, Exhausted, KeyType, Meter, SignatureCache, Work};
use pervade_contracts::batch::{self, Batch, Entry};
use std::{collections::BTreeSet, ops::RangeInclusive};

/// A transaction to the Things precompile.
#[derive(Debug, Clone, Copy)]
pub struct PendingCall<'a> {
    /// The sender.
    pub sender: Address,
    /// The calldata.
    pub input: &'a [u8],
    /// The gas limit.
    pub gas_limit: u64,
}

/// A device's signature, with everything that is needed to verify it without the state.
pub struct ExpectedSignature {
    key_type: KeyType,
    key: Vec<u8>,
    message: MessageInDomain,
    signature: Bytes,
    limits: &'static AttestationLimits,
}

impl ExpectedSignature {
    /// Verifies the signature as execution does, which leaves the key and the verdict in `cache`.
    pub fn verify_into(&self, cache: &dyn SignatureCache) {
        if let Ok(key) = cache.key(self.key_type, &self.key) {
            let _ = self.message.verify(&key, &self.signature, &mut Unmetered { cache, limits: self.limits });
        }
    }
}

/// A meter for work that execution pays for later.
struct Unmetered<'a> {
    cache: &'a dyn SignatureCache,
    limits: &'static AttestationLimits,
}

impl Meter for Unmetered<'_> {
    fn spend(&mut self, _: Work) -> std::result::Result<(), Exhausted> {
        Ok(())
    }

    fn limits(&self) -> &'static AttestationLimits {
        self.limits
    }

    fn cache(&self) -> Option<&dyn SignatureCache> {
        Some(self.cache)
    }
}

/// Returns the signatures that a call would verify and pay for in the frame's state. A call whose number of messages is
/// not in `sizes` has none.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn expected_signatures(
    frame: &mut Frame<'_>,
    call: PendingCall<'_>,
    sizes: &RangeInclusive<usize>,
) -> Result<Vec<ExpectedSignature>> {
    let entries = entries_of(frame, call, sizes)?;
    let mut inbox = Inbox::default();
    let mut recorder = Recorder::new(&mut inbox);
    let mut numbers = BTreeSet::new();
    let mut gas_left = call.gas_limit;
    let mut expected = Vec::new();
    for entry in entries {
        let Some(signed) = entry.signed.filter(|signed| !signed.signature.is_empty()) else { continue };
        let name = name_of(frame, &entry.device)?;
        let content = Content { name, mapping: entry.mapping, time_ms: entry.time_ms, payload: &entry.payload };
        let checked = content
            .check(frame)
            .and_then(|()| Claim::check(&mut recorder, frame, content, signed.sequence, &signed.signature));
        let Claim { thing, message, fingerprint, .. } = match checked {
            Ok(claim) => claim,
            Err(NotAccepted::Rejected { .. }) => continue,
            Err(NotAccepted::Failed(error)) => return Err(error),
        };
        let Ok(key_type) = key_type(thing.key_type()) else { continue };

        // If the first of these messages is accepted, the others are replays.
        let content = frame.rules().features.restarted_numbers.then_some(fingerprint);
        if !numbers.insert((name, signed.sequence, content)) {
            continue;
        }
        let Some(gas) = gas_left.checked_sub(price_of(&frame.rules().gas, Work::Signature(key_type))) else { break };
        gas_left = gas;
        expected.push(ExpectedSignature {
            key_type,
            key: thing.key_bytes(frame)?,
            message: MessageInDomain { message, domain_separator: recorder.domain_separator(frame) },
            signature: signed.signature,
            limits: &frame.rules().attestation,
        });
    }
    Ok(expected)
}

/// Returns the messages of a call, or none if it would end before it reads them.
fn entries_of(frame: &mut Frame<'_>, call: PendingCall<'_>, sizes: &RangeInclusive<usize>) -> Result<Vec<Entry>> {
    let limits = &frame.rules().limits;
    let Some((selector, arguments)) = call.input.split_first_chunk::<4>() else { return Ok(Vec::new()) };
    let messages = match *selector {
        IThings::publishCall::SELECTOR => decode::<IThings::publishCall>(arguments).map(|it| vec![it.message]),
        IThings::publishBatchCall::SELECTOR => decode::<IThings::publishBatchCall>(arguments).map(|it| it.messages),
        IThings::ingestCall::SELECTOR => {
            if let Ok(ingest) = decode::<IThings::ingestCall>(arguments)
                && batch::is_signed(&ingest.batch)
                && ingest.confirmations.is_empty()
                && Batch::expansion(&ingest.batch, limits).is_ok_and(|it| sizes.contains(&it.entries))
                && let Ok(batch) = Batch::decode_with(&ingest.batch, limits)
                && SignedQueue::of(frame, &batch, call.sender)?.admits(frame, &batch)?
            {
                return Ok(batch.entries);
            }
            return Ok(Vec::new());
        }
        _ => return Ok(Vec::new()),
    };
    let messages = messages.ok().filter(|it| sizes.contains(&it.len()) && it.len() <= limits.batch_messages_max);
    let entry = |message: IThings::Message| Entry::of_signed(batch::Device::Thing(message.thing), message);
    Ok(messages.into_iter().flatten().map(entry).collect())
}
