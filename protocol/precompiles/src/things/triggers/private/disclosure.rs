//! Verifies messages against their commitments, and establishes the facts in them.
use super::{agreement::Agreement, facts::invalid};
use crate::{
    Frame,
    error::check_limit,
    things::{
        IThings::TriggerKind,
        Result,
        private::{Decoder, rule},
    },
};
use alloy_primitives::{B256, Bytes};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{
    IPrecompile::Limit,
    IPrivateStreams::{self as abi, FactFault},
    private::{self, BatchHeader, DEVICE_MESSAGES_MAX, Disclosure, PROOF_NODES_MAX},
};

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
            frame.charge(rule(frame.rules().gas.trie_node)?)?;
            charge_hash(frame, node.len())?;
        }
        match private::verify(header.root, header.key_of(self.trigger.terms.device), proof) {
            Ok(Some(value)) => Ok((header, value)),
            Ok(None) | Err(_) => Err(invalid(FactFault::NotCommitted)),
        }
    }

    /// Checks that a disclosed message was committed, and returns the header of its batch.
    fn verify(&self, frame: &mut Frame<'_>, disclosure: &Disclosure) -> Result<BatchHeader> {
        let Disclosure { batch, message, salt, leaves, proof, .. } = disclosure;
        check_limit(Limit::ProofItems, leaves.len(), DEVICE_MESSAGES_MAX)?;
        let (header, value) = self.committed(frame, *batch, proof)?;
        charge_hash(
            frame,
            LEAF_INPUT_BYTES.saturating_add(message.payload.len()).saturating_add(message.signature.len()),
        )?;
        charge_hash(frame, leaves.len().saturating_mul(B256::len_bytes()))?;
        let leaf = private::leaf(*salt, message.into());
        if !leaves.contains(&leaf) || private::device_value(leaves) != value {
            return Err(invalid(FactFault::NotCommitted));
        }
        frame.emit(THINGS_ADDRESS, &abi::Disclosed { triggerId: self.trigger.id, batch: *batch, leaf })?;
        Ok(header)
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
        let (header, device) = (self.verify(frame, disclosure)?, self.trigger.terms.device);
        let decoded = decoder.read(frame, device, message.timeMs, &message.payload, header.blockTime)?;
        for observation in &decoded.observations {
            frame.charge(gas.trigger_match)?;
            let is_selected = disclosure.readingTimeMs == 0 || disclosure.readingTimeMs == observation.time_ms;
            let Some(reading) = self.trigger.reading(observation).filter(|_| is_selected) else { continue };
            frame.charge(side_gas)?;
            if let Some(mark) = self.trigger.mark(&reading) {
                self.establish_mark(frame, mark)?;
            }
        }
        Ok(())
    }
}

pub(in crate::things) fn disclose(frame: &mut Frame<'_>, call: abi::discloseCall) -> Result<abi::discloseReturn> {
    check_limit(Limit::BatchItems, call.disclosures.len(), rule(frame.rules().limits.private_items_max)?)?;
    let mut agreement = Agreement::open(frame, call.triggerId)?;
    if agreement.trigger.config.kind == TriggerKind::Silence {
        return Err(invalid(FactFault::WrongKind));
    }
    let decoder = Decoder::load(frame, agreement.trigger.config.mappingId)?;
    for disclosure in &call.disclosures {
        agreement.evaluate(frame, &decoder, disclosure)?;
    }
    agreement.save(frame)?;
    Ok(abi::discloseReturn {})
}
