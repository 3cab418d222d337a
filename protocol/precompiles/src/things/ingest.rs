//! Publishes the batches of a stream, each exactly once and in order, and batches of signed messages.
//!
//! A stream's batches form a hash chain, of which only the head is stored. A gateway can therefore only extend it after
//! it has seen everything that the others wrote.
//!
//! ```text
//! Stream at keccak256(stream ID . 21):
//!   +0  the hash of the last batch
//!   +1  bits 0-63 the number of batches, 64-127 the block that contains the last one
//! ```
//!
//! The signed batches of one sender for one owner form a queue, which has the ID `keccak256(abi.encode(owner, sender))`
//! and only the first of these slots. If a batch fails or is canceled, those behind it therefore cannot overtake it.
//!
//! A call from the zero address, which cannot send transactions, is a dry run. It lets a gateway estimate the gas of a
//! batch before its parent is on chain and before it has the confirmations.
use super::{
    IThings, Result, STREAMS, custom,
    entry::Thing,
    fleets::{self, GatewayEnrollment},
    messages::accept_signed,
    meter_records,
    recorder::{Checked, Content, MessageIndex, NotAccepted, Recorder, RejectionCode, cached},
    refunds::{Refunds, calldata_gas},
    signatures::{digest_in, gateway_counts, signer},
    triggers::Inbox,
};
use crate::{
    Frame, PrecompileError,
    error::not_authorized,
    prices::words,
    slots::{Field, offset, word},
};
use alloy_primitives::{Address, B256, U256};
use alloy_sol_types::SolValue;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{
    BatchConfirmation,
    batch::{Batch, BatchFault, CONFIRMATION_BYTES, Device, Entry, Signed, Stream},
    fleet::instance_preimage,
};
use std::collections::{BTreeMap, BTreeSet};

const POSITION: Field = Field::new(0, 64);
const BLOCK: Field = Field::new(64, 64);

pub(super) fn ingest(frame: &mut Frame<'_>, call: IThings::ingestCall, inbox: &mut Inbox) -> Result<U256> {
    // Gateways read the batch from the transaction's calldata.
    if !frame.is_top_level() {
        return Err(custom(&IThings::CallerIsNotAccount {}));
    }
    let mut refunds = Refunds::start(
        frame,
        calldata_gas(frame, &call.batch).saturating_add(calldata_gas(frame, &call.confirmations)),
    );
    let batch = decode(frame, &call.batch)?;
    let gateway = frame.call().caller;
    let is_dry_run = gateway.is_zero();
    if batch.is_signed() {
        if !call.confirmations.is_empty() {
            return Err(invalid(BatchFault::MalformedConfirmations));
        }
        if !extend_queue(frame, &batch, &call.batch, is_dry_run)? {
            return Ok(U256::ZERO);
        }
        let accepted = publish_entries(frame, &batch, &mut refunds, inbox)?;
        if is_dry_run {
            // No owner gives the zero address an allowance, so the payments would be missing from the estimate.
            frame.charge(frame.rules().gas.refund_payment.saturating_mul(refunds.payers()))?;
        }
        return refunds.pay(frame).map(|()| accepted);
    }
    if !is_dry_run && !batch.stream.gateways.contains(&gateway) {
        return Err(not_authorized(gateway));
    }
    let stream = stream_id(frame, &batch.stream)?;
    let head = frame.keccak(&call.batch)?;
    let slot = frame.mapping(STREAMS, stream)?;
    if frame.load(THINGS_ADDRESS, slot)? != word(batch.parent) && !is_dry_run {
        frame.emit(THINGS_ADDRESS, &IThings::BatchStale { stream, gateway, batchHash: head, parent: batch.parent })?;
        return Ok(U256::ZERO);
    }
    match is_dry_run {
        true => charge_dry_run(frame, &batch.stream)?,
        false => check_quorum(frame, &batch.stream, head, &call.confirmations)?,
    }

    let accepted = publish_entries(frame, &batch, &mut refunds, inbox)?;
    let position = POSITION.get_u64(frame.load(THINGS_ADDRESS, offset(slot, 1))?).saturating_add(1);
    frame.store(THINGS_ADDRESS, slot, word(head))?;
    frame.store(THINGS_ADDRESS, offset(slot, 1), BLOCK.set_u64(U256::from(position), frame.call().block_number))?;
    let event = IThings::BatchIngested { stream, gateway, position, head, accepted };
    frame.emit(THINGS_ADDRESS, &event)?;
    refunds.pay(frame)?;
    Ok(accepted)
}

/// The signed batches of one sender for one owner.
pub(super) struct SignedQueue {
    id: B256,
    slot: U256,
}

impl SignedQueue {
    pub(super) fn of(frame: &mut Frame<'_>, batch: &Batch, sender: Address) -> Result<Self> {
        let id = frame.keccak(&(batch.stream.owner, sender).abi_encode())?;
        Ok(Self { id, slot: frame.mapping(STREAMS, id)? })
    }

    /// Returns whether a batch names no parent, or the head of this queue.
    pub(super) fn admits(&self, frame: &mut Frame<'_>, batch: &Batch) -> Result<bool> {
        Ok(batch.parent.is_zero() || frame.load(THINGS_ADDRESS, self.slot)? == word(batch.parent))
    }
}

/// Makes a signed batch the head of its queue. Returns `false` if it names a parent that is not the head, except in a
/// dry run.
fn extend_queue(frame: &mut Frame<'_>, batch: &Batch, encoded: &[u8], is_dry_run: bool) -> Result<bool> {
    let gateway = frame.call().caller;
    let queue = SignedQueue::of(frame, batch, gateway)?;
    let head = frame.keccak(encoded)?;
    if !queue.admits(frame, batch)? && !is_dry_run {
        let event = IThings::BatchStale { stream: queue.id, gateway, batchHash: head, parent: batch.parent };
        frame.emit(THINGS_ADDRESS, &event)?;
        return Ok(false);
    }
    frame.store(THINGS_ADDRESS, queue.slot, word(head))?;
    Ok(true)
}

/// Publishes or rejects each entry, and returns the bitmap of the accepted ones.
fn publish_entries(frame: &mut Frame<'_>, batch: &Batch, refunds: &mut Refunds, inbox: &mut Inbox) -> Result<U256> {
    let mut entries = Entries { stream: &batch.stream, recorder: Recorder::new(inbox), enrollments: BTreeMap::new() };
    let mut accepted = U256::ZERO;
    for (entry, index) in batch.entries.iter().zip(0u16..) {
        if index == 1 {
            entries.recorder.reserve(frame, batch.entries.len().saturating_sub(1), batch.is_signed());
        }
        refunds.start_message(frame);
        let owner = entries.publish(frame, entry, index)?;
        accepted.set_bit(index.into(), owner.is_some());
        let signature_gas = entry.signed.as_ref().map_or(0, |signed| calldata_gas(frame, &signed.signature));
        refunds.end_message(frame, owner, calldata_gas(frame, &entry.payload).saturating_add(signature_gas));
    }
    entries.recorder.finish(frame)?;
    Ok(accepted)
}

pub(super) fn stream_head(frame: &mut Frame<'_>, call: IThings::streamHeadCall) -> Result<IThings::streamHeadReturn> {
    let slot = frame.mapping(STREAMS, call.stream)?;
    let head = frame.load(THINGS_ADDRESS, slot)?.into();
    let place = frame.load(THINGS_ADDRESS, offset(slot, 1))?;
    Ok(IThings::streamHeadReturn { head, position: POSITION.get_u64(place), blockNumber: BLOCK.get_u64(place) })
}

/// Decodes a batch. All of the work is charged first, so an invalid batch pays for it too.
fn decode(frame: &mut Frame<'_>, encoded: &[u8]) -> Result<Batch> {
    frame.charge_words(encoded.len(), frame.rules().gas.batch_word)?;
    let expansion = Batch::expansion(encoded, &frame.rules().limits).map_err(invalid)?;
    let entry_gas = words(expansion.prefix_bytes)
        .saturating_mul(frame.rules().gas.batch_prefix_word)
        .saturating_add(frame.rules().gas.batch_entry);
    frame.charge(entry_gas.saturating_mul(expansion.entries as u64))?;
    Batch::decode_with(encoded, &frame.rules().limits).map_err(invalid)
}

fn invalid(fault: BatchFault) -> PrecompileError {
    custom(&IThings::InvalidBatch { fault })
}

/// Charges for hashing an ABI encoding of four words and `bytes` more bytes.
fn charge_hash(frame: &mut Frame<'_>, bytes: usize) -> Result<()> {
    let gas = &frame.rules().gas;
    frame.charge(gas.keccak_word.saturating_mul(4).saturating_add(gas.keccak))?;
    frame.charge_words(bytes, frame.rules().gas.keccak_word)
}

/// Charges for and returns [`Device::thing`].
pub(super) fn name_of(frame: &mut Frame<'_>, device: &Device) -> Result<B256> {
    match device {
        Device::Thing(name) => Ok(*name),
        Device::Instance { fleet, id, .. } => {
            charge_hash(frame, id.len())?;
            Ok(frame.prepaid_key(&instance_preimage(*fleet, id)))
        }
    }
}

fn stream_id(frame: &mut Frame<'_>, stream: &Stream) -> Result<B256> {
    charge_hash(frame, stream.gateways.len().saturating_mul(B256::len_bytes()))?;
    Ok(stream.id())
}

/// Charges for the steps that a dry run skips: the confirmations of all other gateways, and the refund.
fn charge_dry_run(frame: &mut Frame<'_>, stream: &Stream) -> Result<()> {
    let others = if stream.is_quorum { stream.gateways.len().saturating_sub(1) } else { 0 };
    frame.charge(frame.rules().gas.confirmation.saturating_mul(others as u64))?;
    if others > 0 {
        for gateway in &stream.gateways {
            gateway_counts(frame, *gateway)?;
        }
    }
    frame.charge(frame.rules().gas.digest.saturating_add(frame.rules().gas.refund_payment))
}

/// Checks that enough of the stream's gateways confirm a batch. The caller counts as one of them.
fn check_quorum(frame: &mut Frame<'_>, stream: &Stream, hash: B256, confirmations: &[u8]) -> Result<()> {
    let (signatures, rest) = confirmations.as_chunks::<CONFIRMATION_BYTES>();
    if !rest.is_empty() || signatures.len() > stream.gateways.len() {
        return Err(invalid(BatchFault::MalformedConfirmations));
    }
    let digest = digest_in(frame, &BatchConfirmation { batchHash: hash })?;
    let mut gateways = BTreeSet::from([frame.call().caller]);
    for signature in signatures {
        let gateway = signer(frame, digest, signature)?.filter(|signer| stream.gateways.contains(signer));
        let gateway = gateway.ok_or_else(|| invalid(BatchFault::ForeignConfirmation))?;
        if gateway_counts(frame, gateway)? {
            gateways.insert(gateway);
        }
    }
    if gateways.len() < stream.threshold() { Err(invalid(BatchFault::NoQuorum)) } else { Ok(()) }
}

/// Publishes the entries of one batch.
struct Entries<'a> {
    stream: &'a Stream,
    recorder: Recorder<'a>,
    enrollments: BTreeMap<B256, GatewayEnrollment>,
}

impl Entries<'_> {
    /// Publishes or rejects an entry, and returns the owner of its thing if it was accepted.
    fn publish(&mut self, frame: &mut Frame<'_>, entry: &Entry, index: u16) -> Result<Option<Address>> {
        let thing = name_of(frame, &entry.device)?;
        let sequence = entry.signed.as_ref().map_or(0, |signed| signed.sequence);
        match self.accept(frame, thing, entry) {
            Ok(owner) => Ok(Some(owner)),
            Err(rejection) => rejection.log(frame, MessageIndex { thing, sequence, index }).map(|_| None),
        }
    }

    fn accept(&mut self, frame: &mut Frame<'_>, name: B256, entry: &Entry) -> Checked<Address> {
        let content = Content { name, mapping: entry.mapping, time_ms: entry.time_ms, payload: &entry.payload };
        content.check(frame)?;
        if let Some(Signed { sequence, signature }) = &entry.signed {
            return accept_signed(&mut self.recorder, frame, content, *sequence, signature);
        }
        let thing = match (self.recorder.find(frame, name), &entry.device) {
            (Err(NotAccepted::Rejected { .. }), Device::Instance { fleet, id, enroll }) if !enroll.is_empty() => {
                self.enroll(frame, *fleet, id, enroll)?;
                self.recorder.find(frame, name)?
            }
            (found, _) => found?,
        };
        self.check_stream(frame, name, &thing)?;
        match meter_records::key_for(frame, &thing, content)? {
            Some(key) => meter_records::accept(&mut self.recorder, frame, thing, &key, content)?,
            None => self.recorder.attest(frame, thing, content, entry.possible_duplicate)?,
        }
        Ok(self.stream.owner)
    }

    fn check_stream(&mut self, frame: &mut Frame<'_>, name: B256, thing: &Thing) -> Checked<()> {
        match self.recorder.stream_of(frame, thing)? == Some(self.stream) {
            true => Ok(()),
            false => Err(RejectionCode::WrongStream.because(&IThings::WrongStream { thing: name })),
        }
    }

    fn enroll(&mut self, frame: &mut Frame<'_>, fleet: B256, id: &str, values: &[String]) -> Checked<()> {
        let unknown = |error| RejectionCode::UnknownThing.on_revert(error);
        let entry = fleets::load(frame, fleet).map_err(unknown)?;
        self.check_stream(frame, fleet, &entry)?;
        let enrollment = cached(&mut self.enrollments, fleet, || GatewayEnrollment::load(frame, fleet, entry))?;
        let instance = enrollment.instance(frame, values).map_err(unknown)?;
        if instance.id != id {
            return Err(RejectionCode::UnknownThing.because(&IThings::InvalidInstance {}));
        }
        match enrollment.admit(frame, instance)? {
            Some(_) => Ok(()),
            None => Err(RejectionCode::UnknownThing.because(&IThings::EnrollmentDenied { fleet })),
        }
    }
}
