//! Verifies messages against their commitments, and establishes the facts in them.
use super::{agreement::Agreement, facts::invalid};
use crate::{
    Frame,
    error::check_limit,
    things::{IThings::TriggerKind, Result, private::Decoder},
};
use alloy_primitives::{B256, Bytes};
use pervade_attestation::KeyType;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{
    IPrecompile::Limit,
    IPrivateStreams::{self as abi, FactFault},
    private::{self, BatchHeader, DEVICE_MESSAGES_MAX, Disclosure, PROOF_NODES_MAX},
};
use pervade_readings::{DeviceKey, MessageFault};

/// The size in bytes of the input of a trie key.
const KEY_INPUT_BYTES: usize = 60;
/// The size in bytes of the input of a leaf, without the payload and the signature.
const LEAF_INPUT_BYTES: usize = 77;

fn charge_hash(frame: &mut Frame<'_>, bytes: usize) -> Result<()> {
    frame.charge(frame.rules().gas.keccak)?;
    frame.charge_words(bytes, frame.rules().gas.keccak_word)
}

impl Agreement {
    /// Returns the header of a batch that the trigger counts, and the trie value that `proof` shows for the device.
    pub(super) fn committed(&self, frame: &mut Frame<'_>, batch: u64, proof: &[Bytes]) -> Result<(BatchHeader, B256)> {
        check_limit(Limit::ProofItems, proof.len(), PROOF_NODES_MAX)?;
        let header = self.stream(frame)?.batch(frame, batch)?;
        if !self.trigger.counts(&header) {
            return Err(invalid(FactFault::OutsidePeriod));
        }
        charge_hash(frame, KEY_INPUT_BYTES)?;
        for node in proof {
            frame.charge(frame.rules().gas.trie_node)?;
            charge_hash(frame, node.len())?;
        }
        match private::verify(header.root, header.key_of(self.trigger.terms.device), proof) {
            Ok(Some(value)) => Ok((header, value)),
            Ok(None) | Err(_) => Err(invalid(FactFault::NotCommitted)),
        }
    }

    /// Checks that a disclosed message was committed.
    fn verify(&self, frame: &mut Frame<'_>, disclosure: &Disclosure) -> Result<()> {
        let Disclosure { batch, message, salt, leaves, proof, .. } = disclosure;
        check_limit(Limit::ProofItems, leaves.len(), DEVICE_MESSAGES_MAX)?;
        let (_, value) = self.committed(frame, *batch, proof)?;
        charge_hash(
            frame,
            LEAF_INPUT_BYTES.saturating_add(message.payload.len()).saturating_add(message.signature.len()),
        )?;
        charge_hash(frame, leaves.len().saturating_mul(B256::len_bytes()))?;
        let leaf = private::leaf(*salt, message.into());
        if !leaves.contains(&leaf) || private::device_value(leaves) != value {
            return Err(invalid(FactFault::NotCommitted));
        }
        frame.emit(THINGS_ADDRESS, &abi::Disclosed { triggerId: self.trigger.id, batch: *batch, leaf })
    }

    /// Returns the key of a disclosure, which the device's tag must bind, and charges for the digest that it signs.
    fn key(&self, frame: &mut Frame<'_>, disclosure: &Disclosure) -> Result<Option<DeviceKey>> {
        let (proof, gas) = (&disclosure.signer, &frame.rules().gas);
        if proof.key.is_empty() {
            return Ok(None);
        }
        frame.charge(gas.secp256k1.saturating_add(gas.digest))?;
        charge_hash(frame, disclosure.message.payload.len())?;
        let (owner, tag) = (self.stream(frame)?.entry.owner(), self.trigger.terms.device);
        let is_bound = |key: &DeviceKey| {
            let keyed = key.bind(proof.unkeyed);
            tag == keyed || tag == private::stream_name(owner, keyed)
        };
        let key = KeyType::from_index(proof.keyType).and_then(|key_type| DeviceKey::from_raw(key_type, &proof.key));
        key.filter(is_bound).map(Some).ok_or_else(|| invalid(FactFault::WrongKey))
    }

    fn evaluate(&mut self, frame: &mut Frame<'_>, decoder: &Decoder, disclosure: &Disclosure) -> Result<()> {
        let (message, config, gas) = (&disclosure.message, &self.trigger.config, &frame.rules().gas);
        if message.mappingId != config.mappingId {
            return Err(invalid(FactFault::WrongMapping));
        }
        let side_gas = match config.kind {
            TriggerKind::Geofence => gas.distance.saturating_add(gas.vertex.saturating_mul(config.area.len() as u64)),
            _ => gas.comparison,
        };
        self.verify(frame, disclosure)?;
        let (key, is_exposure) = (self.key(frame, disclosure)?, config.kind == TriggerKind::Exposure);
        let readings = match decoder.read(frame, self.trigger.terms.device, key.as_ref(), message.into())? {
            Ok(readings) if self.trigger.trusts(&readings) => readings,
            Ok(_) | Err(MessageFault::Signature) => return Err(invalid(FactFault::NotSigned)),
            Err(MessageFault::Payload | MessageFault::Misdated) => return Ok(()),
        };
        frame.charge(gas.trigger_match.saturating_mul(readings.observations.len() as u64))?;
        let is_selected = |time_ms: u64| disclosure.readingTimeMs == 0 || disclosure.readingTimeMs == time_ms;
        for reading in self.trigger.readings(&readings).iter().filter(|reading| is_selected(reading.time_ms)) {
            frame.charge(side_gas)?;
            // The chain cannot tell whether the readers have received a message, so only endorsements add coverage.
            if let Some(mark) = self.trigger.mark(reading).filter(|mark| mark.is_beyond() || !is_exposure) {
                self.establish_mark(frame, mark)?;
            }
        }
        Ok(())
    }
}

pub(in crate::things) fn disclose(frame: &mut Frame<'_>, call: abi::discloseCall) -> Result<abi::discloseReturn> {
    check_limit(Limit::BatchItems, call.disclosures.len(), frame.rules().limits.private_items_max)?;
    let mut agreement = Agreement::open(frame, call.triggerId)?;
    // These kinds depend on the absence of other messages, which no message proves.
    if matches!(agreement.trigger.config.kind, TriggerKind::Silence | TriggerKind::Sustained) {
        return Err(invalid(FactFault::WrongKind));
    }
    let decoder = Decoder::load(frame, agreement.trigger.config.mappingId)?;
    for disclosure in &call.disclosures {
        agreement.evaluate(frame, &decoder, disclosure)?;
    }
    agreement.save(frame)?;
    Ok(abi::discloseReturn {})
}
