//! Turns a thing's messages and responses into observations for the Things precompile.
//!
//! The chain either decodes the raw payload itself, or validates observations that gateways decoded.
//!
//! ```text
//! raw payload ────────────read───┐
//!                                ├──► observations ──► the thing's latest values, Observed
//! encoded by gateways ────decode─┘
//! ```
use super::{
    ISemantics, MAPPINGS,
    errors::metered,
    latest::PreviousTimes,
    mappings::{self, LoadedMapping},
    observations::{Provenance, emit_all, store_latest, to_abi},
};
use crate::{Frame, PrecompileError};
use alloy_primitives::{B256, Bytes};
use alloy_sol_types::{SolType, SolValue, abi::AbiDecoderConfig, sol_data};
use pervade_chainspec::params::SEMANTICS_ADDRESS;
use pervade_contracts::IThings::TrustLevel;
use pervade_semantics::{DecodedPayload, Error, EventTime, Mapping, Observation, Property, TimeSource, ValueKind};

/// A compiled mapping that decodes a thing's payloads.
#[derive(Clone)]
pub(crate) struct PayloadDecoder(LoadedMapping);

impl PayloadDecoder {
    /// Loads the mapping with this ID.
    ///
    /// # Errors
    /// Reverts with `UnknownMapping` if it does not exist.
    pub(crate) fn load(frame: &mut Frame<'_>, mapping: B256) -> Result<Self, PrecompileError> {
        mappings::load(frame, mapping).map(Self)
    }

    /// Returns the IDs of the mapping's model and of its earlier revisions.
    pub(crate) fn model(&self) -> &super::ModelLineage {
        &self.0.model
    }

    /// Returns the compiled mapping, for use off chain.
    pub(crate) fn compiled(&self) -> &Mapping {
        &self.0.mapping
    }

    /// Decodes a thing's payload, and checks its timestamps against `message_time`.
    ///
    /// # Errors
    /// Reverts if the mapping rejects the payload.
    pub(crate) fn read(
        &self,
        frame: &mut Frame<'_>,
        thing: B256,
        payload: &[u8],
        message_time: EventTime,
    ) -> Result<DecodedPayload, PrecompileError> {
        metered(frame, |meter| self.0.mapping.read_message(thing, payload, message_time, meter))
    }

    /// Decodes a fetched document, whose timestamps may be of any age. Observations without one get `default_time_ms`.
    ///
    /// # Errors
    /// Reverts if the mapping rejects the document.
    pub(crate) fn read_document(
        &self,
        frame: &mut Frame<'_>,
        subject: B256,
        document: &[u8],
        default_time_ms: u64,
    ) -> Result<DecodedPayload, PrecompileError> {
        metered(frame, |meter| self.0.mapping.read(subject, document, default_time_ms, meter))
    }

    /// Checks the timestamp of an observation that gateways decoded, and returns the time to use.
    ///
    /// # Errors
    /// Returns the reason if the mapping rejects the timestamp.
    pub(crate) fn check_time(&self, observation: &Observation, message_time: EventTime) -> Result<EventTime, Error> {
        self.0.mapping.check_time(observation.property, observation.time_ms, message_time)
    }

    /// Decodes the `abi.encode(ISemantics.Observation[])` that gateways produced from a payload.
    ///
    /// Returns `None` if the encoding is malformed or an observation is not canonical.
    ///
    /// # Errors
    /// Returns an error if the call runs out of gas.
    pub(crate) fn decode(
        &self,
        frame: &mut Frame<'_>,
        encoded: &[u8],
    ) -> Result<Option<Vec<Observation>>, PrecompileError> {
        frame.charge_words(encoded.len(), frame.rules().gas.abi_word)?;
        let config = AbiDecoderConfig::new().strict(true);
        let decoded = <(sol_data::Array<ISemantics::Observation>,)>::abi_decode_params_with_config(encoded, config);
        let Ok((list,)) = decoded else { return Ok(None) };
        if list.len() > self.0.mapping.limits().observations_max {
            return Ok(None);
        }
        let properties = self.0.mapping.model().properties();
        let mut observations = Vec::with_capacity(list.len());
        for observed in list {
            // Each observation needs a linear search through the model's properties.
            frame.charge(frame.rules().work.step)?;
            let Some(observation) = canonical(observed, properties) else { return Ok(None) };
            observations.push(observation);
        }
        Ok(Some(observations))
    }

    /// Stores observations as the thing's latest values with their trust level.
    ///
    /// # Errors
    /// Returns an error if the call runs out of gas.
    pub(crate) fn store_latest(
        &self,
        frame: &mut Frame<'_>,
        thing: B256,
        generation: u64,
        decoded: &DecodedPayload,
        trust_level: TrustLevel,
    ) -> Result<PreviousTimes, PrecompileError> {
        store_latest(frame, thing, generation, &self.0, decoded, trust_level)
    }

    /// Emits `Observed` and `ValueRejected`.
    ///
    /// # Errors
    /// Returns an error if the call runs out of gas.
    pub(crate) fn emit(
        &self,
        frame: &mut Frame<'_>,
        thing: B256,
        decoded: &DecodedPayload,
        provenance: Provenance,
    ) -> Result<(), PrecompileError> {
        emit_all(frame, thing, &self.0, decoded, provenance)
    }
}

/// Returns whether a mapping with this ID exists.
///
/// # Errors
/// Returns an error if the call runs out of gas.
pub(crate) fn is_defined(frame: &mut Frame<'_>, mapping: B256) -> Result<bool, PrecompileError> {
    let slot = frame.mapping(MAPPINGS, mapping)?;
    Ok(!frame.load(SEMANTICS_ADDRESS, slot)?.is_zero())
}

/// Returns `abi.encode(ISemantics.Observation[])`.
///
/// # Errors
/// Returns an error if the call runs out of gas.
pub(crate) fn encode(frame: &mut Frame<'_>, observations: &[Observation]) -> Result<Bytes, PrecompileError> {
    let list: Vec<_> = observations.iter().cloned().map(to_abi).collect();
    let encoded = (list,).abi_encode_params();
    frame.charge_words(encoded.len(), frame.rules().gas.abi_word)?;
    Ok(encoded.into())
}

fn canonical(observed: ISemantics::Observation, properties: &[Property]) -> Option<Observation> {
    let property = properties.iter().find(|property| property.id == observed.property)?;
    let observation = Observation {
        subject: observed.subject,
        property: observed.property,
        kind: *ValueKind::ALL.get(usize::from(observed.kind as u8))?,
        number: observed.number,
        exponent: observed.exponent,
        data: observed.data.to_vec(),
        unit: observed.unit,
        time_ms: observed.timeMs,
        time_source: *TimeSource::ALL.get(usize::from(observed.timeSource as u8))?,
    };
    observation.is_canonical(property).then_some(observation)
}
