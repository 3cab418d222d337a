//! Publishes messages. A signed message is accepted once, in any order.
use super::{
    IThings, Result,
    entry::Thing,
    meter_records,
    recorder::{Checked, Content, MessageIndex, NotAccepted, Origin, Recorder, RejectionCode},
    refunds::{Refunds, calldata_gas},
    sequences::SequenceNumber,
    signatures::MessageInDomain,
    triggers::Inbox,
};
use crate::{
    Frame, PrecompileError,
    error::{check_limit, check_same_length},
    meter::{GasMeter, verified},
};
use alloy_primitives::Address;
use alloy_sol_types::SolValue;
use pervade_contracts::{DeviceMessage, IPrecompile::Limit, sequence::fingerprint};

pub(super) fn publish(
    frame: &mut Frame<'_>,
    call: IThings::publishCall,
    inbox: &mut Inbox,
) -> Result<IThings::publishReturn> {
    let mut recorder = Recorder::new(inbox);
    match accept(&mut recorder, frame, &call.message) {
        Ok(_) => recorder.finish(frame).map(|()| IThings::publishReturn {}),
        Err(NotAccepted::Rejected { code: RejectionCode::Payload, cause }) => {
            let error = IThings::PayloadRejected { mappingId: call.message.mappingId };
            Err(PrecompileError::with_diagnostic(&error, cause))
        }
        Err(NotAccepted::Rejected { cause, .. }) => Err(PrecompileError::Revert(cause)),
        Err(NotAccepted::Failed(error)) => Err(error),
    }
}

pub(super) fn publish_batch(
    frame: &mut Frame<'_>,
    call: IThings::publishBatchCall,
    inbox: &mut Inbox,
) -> Result<Vec<u16>> {
    check_limit(Limit::BatchItems, call.messages.len(), frame.rules().limits.batch_messages_max)?;
    let calldata: Vec<u64> = call.messages.iter().map(|message| calldata_gas(frame, &message.abi_encode())).collect();
    let mut refunds = Refunds::start(frame, calldata.iter().sum());
    let mut codes = Vec::with_capacity(call.messages.len());
    let mut recorder = Recorder::new(inbox);
    for ((message, calldata_gas), index) in call.messages.iter().zip(calldata).zip(0..) {
        refunds.start_message(frame);
        let (payer, code) = match accept(&mut recorder, frame, message) {
            Ok(owner) => (Some(owner), 0),
            Err(rejection) => {
                (None, rejection.log(frame, MessageIndex { thing: message.thing, sequence: message.sequence, index })?)
            }
        };
        refunds.end_message(frame, payer, calldata_gas);
        codes.push(code);
    }
    recorder.finish(frame)?;
    refunds.pay(frame)?;
    Ok(codes)
}

pub(super) fn is_published(frame: &mut Frame<'_>, call: IThings::isPublishedCall) -> Result<bool> {
    let thing = Thing::load(frame, call.thing)?;
    Ok(SequenceNumber::load(frame, &thing, call.sequence)?.fingerprint() != 0)
}

pub(super) fn fingerprints_of(frame: &mut Frame<'_>, call: IThings::fingerprintsOfCall) -> Result<Vec<u32>> {
    check_limit(Limit::BatchItems, call.things.len(), frame.rules().limits.batch_messages_max)?;
    check_same_length(call.things.len(), call.sequences.len())?;
    let mut fingerprints = Vec::with_capacity(call.things.len());
    for (id, sequence) in call.things.into_iter().zip(call.sequences) {
        fingerprints.push(match Thing::find(frame, id)? {
            Some(thing) => SequenceNumber::load(frame, &thing, sequence)?.fingerprint(),
            None => 0,
        });
    }
    Ok(fingerprints)
}

pub(super) fn are_published(frame: &mut Frame<'_>, call: IThings::arePublishedCall) -> Result<Vec<bool>> {
    check_limit(Limit::BatchItems, call.things.len(), frame.rules().limits.batch_messages_max)?;
    for length in [call.sequences.len(), call.timesMs.len(), call.payloadHashes.len()] {
        check_same_length(call.things.len(), length)?;
    }

    let mut published = Vec::with_capacity(call.things.len());
    let contents = call.timesMs.into_iter().zip(call.payloadHashes);
    for ((id, sequence), (time_ms, payload_hash)) in call.things.into_iter().zip(call.sequences).zip(contents) {
        let fingerprint = fingerprint(payload_hash, time_ms);
        published.push(match Thing::find(frame, id)? {
            Some(thing) => SequenceNumber::load_for(frame, &thing, sequence, time_ms, fingerprint)?.fingerprint() != 0,
            None => false,
        });
    }
    Ok(published)
}

pub(super) fn is_offline(frame: &mut Frame<'_>, call: IThings::isOfflineCall) -> Result<bool> {
    Ok(Thing::load_any(frame, call.thing)?.is_offline())
}

/// Publishes one message and returns the owner of its thing. A rejected message writes nothing.
fn accept(recorder: &mut Recorder<'_>, frame: &mut Frame<'_>, message: &IThings::Message) -> Checked<Address> {
    let name = message.thing;
    let mapping = message.mappingId;
    let time_ms = message.observedAtMs;
    let content = Content { name, mapping, time_ms, payload: &message.payload };
    content.check(frame)?;
    if !message.signature.is_empty() {
        return accept_signed(recorder, frame, content, message.sequence, &message.signature);
    }
    let thing = recorder.find(frame, name)?;
    match meter_records::key_for(frame, &thing, content)? {
        Some(key) => meter_records::accept(recorder, frame, thing, &key, content)?,
        None => accept_attested(recorder, frame, thing, content)?,
    }
    Ok(thing.owner())
}

/// A signed message that has passed the checks which cost less than its signature.
pub(super) struct Claim {
    pub(super) thing: Thing,
    number: SequenceNumber,
    pub(super) fingerprint: u32,
    /// What the device must have signed.
    pub(super) message: DeviceMessage,
}

impl Claim {
    /// Rejects a message whose signature is too long, whose thing is unknown, or that is a replay. It writes nothing.
    pub(super) fn check(
        recorder: &mut Recorder<'_>,
        frame: &mut Frame<'_>,
        content: Content<'_>,
        sequence: u64,
        signature: &[u8],
    ) -> Checked<Self> {
        let bytes_max = frame.rules().limits.signature_bytes_max;
        if signature.len() > bytes_max {
            return Err(RejectionCode::TooLong.exceeds(Limit::SignatureBytes, bytes_max as u64));
        }

        let thing = recorder.find(frame, content.name)?;
        let payload_hash = frame.keccak(content.payload)?;
        let fingerprint = fingerprint(payload_hash, content.time_ms);
        let number = SequenceNumber::load_for(frame, &thing, sequence, content.time_ms, fingerprint)?;
        number.check_unused(fingerprint)?;

        let message = DeviceMessage {
            thing: content.name,
            generation: thing.generation(),
            sequence,
            observedAtMs: content.time_ms,
            mappingId: content.mapping,
            payloadHash: payload_hash,
        };
        Ok(Self { thing, number, fingerprint, message })
    }
}

/// Like [`accept`], for a signed message that has passed [`Content::check`].
pub(super) fn accept_signed(
    recorder: &mut Recorder<'_>,
    frame: &mut Frame<'_>,
    content: Content<'_>,
    sequence: u64,
    signature: &[u8],
) -> Checked<Address> {
    let Claim { thing, number, fingerprint, message } = Claim::check(recorder, frame, content, sequence, signature)?;
    let domain_separator = recorder.domain_separator(frame);
    let key = recorder.key_of(frame, &thing)?.ok_or_else(invalid_proof)?;
    frame.charge(frame.rules().gas.digest)?;
    let signed = MessageInDomain { message, domain_separator };
    let origin = Origin { key: key.hash, sequence };
    if verified(signed.verify(&key.public, signature, &mut GasMeter(frame)))?.is_none() {
        return Err(invalid_proof());
    }

    // The sequence number is used up only if the payload can be read.
    let decoded = recorder.read(frame, content)?;
    number.use_for(frame, fingerprint)?;
    recorder.record_signed(frame, thing, content, decoded, origin)?;
    Ok(thing.owner())
}

/// Accepts an unsigned message if the caller is a gateway whose attestation is enough on its own.
fn accept_attested(
    recorder: &mut Recorder<'_>,
    frame: &mut Frame<'_>,
    thing: Thing,
    content: Content<'_>,
) -> Checked<()> {
    let caller = frame.call().caller;
    let stream = recorder.stream_of(frame, &thing)?.filter(|stream| stream.gateways.contains(&caller));
    if stream.ok_or_else(invalid_proof)?.threshold() > 1 {
        return Err(RejectionCode::Signature.because(&IThings::QuorumRequired { thing: content.name }));
    }
    recorder.attest(frame, thing, content, false)
}

pub(super) fn invalid_proof() -> NotAccepted {
    RejectionCode::Signature.because(&IThings::InvalidProof {})
}
