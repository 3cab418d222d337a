//! Decodes payloads into observations, records them and converts units.
use super::{
    ISemantics,
    errors::{metered, revert},
    latest::{LatestKey, LatestValues, PreviousTimes},
    mappings::{self, LoadedMapping, format},
};
use crate::{Frame, PrecompileError};
use alloy_primitives::{B256, Bytes, I256};
use alloy_sol_types::SolValue;
use pervade_chainspec::params::SEMANTICS_ADDRESS;
use pervade_contracts::IThings::TrustLevel;
use pervade_semantics::{
    DecodedPayload, Extracted, Observation, TimeSource, ValueKind, ValueRejected, from_i256,
    number::{Decimal, Rounding},
    to_i256, ucum,
};

/// The attributes of a payload's delivery that are recorded with its observations.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Provenance {
    /// The strength of the proof behind the payload.
    pub(crate) trust_level: TrustLevel,
    /// Whether a gateway could not rule out that the message has been published before.
    pub(crate) possible_duplicate: bool,
}

/// Decodes a payload. Observations without a timestamp get the block time.
pub(super) fn normalize(
    frame: &mut Frame<'_>,
    loaded: &LoadedMapping,
    subject: B256,
    payload: &[u8],
) -> Result<Vec<Observation>, PrecompileError> {
    let now_ms = frame.call().block_timestamp.saturating_mul(1_000);
    metered(frame, |meter| loaded.mapping.normalize(subject, payload, now_ms, meter))
}

pub(super) fn translate(frame: &mut Frame<'_>, call: ISemantics::translateCall) -> Result<Bytes, PrecompileError> {
    let from = mappings::load(frame, call.from)?;
    let to = mappings::load(frame, call.to)?;
    if from.model != to.model {
        return Err(PrecompileError::custom(&ISemantics::ModelMismatch {}));
    }
    let observations = normalize(frame, &from, call.subject, &call.payload)?;
    metered(frame, |meter| to.mapping.write(&observations, meter)).map(Bytes::from)
}

/// Decodes a payload from `source`, stores the latest values and emits `Observed`. Returns the model and the
/// observations.
///
/// Observations without a timestamp get `default_time_ms`. The caller is responsible for authenticating the source and
/// the time.
///
/// # Errors
/// Reverts without writing anything if the mapping does not exist or rejects the payload.
pub(crate) fn observe(
    frame: &mut Frame<'_>,
    source: B256,
    mapping: B256,
    subject: B256,
    payload: &[u8],
    default_time_ms: u64,
) -> Result<(B256, Vec<Observation>), PrecompileError> {
    let loaded = mappings::load(frame, mapping)?;
    let decoded = metered(frame, |meter| loaded.mapping.read(subject, payload, default_time_ms, meter))?;
    store_latest(frame, source, 0, &loaded, &decoded, TrustLevel::None)?;
    emit_all(
        frame,
        source,
        &loaded,
        &decoded,
        Provenance { trust_level: TrustLevel::None, possible_duplicate: false },
    )?;
    Ok((loaded.model.id, decoded.observations))
}

/// Stores the latest values of a generation of `source`.
pub(super) fn store_latest(
    frame: &mut Frame<'_>,
    source: B256,
    generation: u64,
    loaded: &LoadedMapping,
    decoded: &DecodedPayload,
    trust_level: TrustLevel,
) -> Result<PreviousTimes, PrecompileError> {
    let mut previous = PreviousTimes::new();
    for (subject, observations) in group_by(&decoded.observations, |observation| observation.subject) {
        for (model, properties) in loaded.model.revisions().zip(loaded.mapping.model().revisions()) {
            let values = LatestValues::at(frame, LatestKey { source, generation, subject, model }, properties)?;
            values.update(frame, &observations, trust_level as u8, &mut previous)?;
        }
    }
    Ok(previous)
}

/// Emits `Observed` for each subject and time, and `ValueRejected` for each rejected value.
pub(super) fn emit_all(
    frame: &mut Frame<'_>,
    source: B256,
    loaded: &LoadedMapping,
    decoded: &DecodedPayload,
    provenance: Provenance,
) -> Result<(), PrecompileError> {
    let trust_level = provenance.trust_level as u8;
    for ((subject, time_ms, time_source), observations) in group_by(&decoded.observations, log_of) {
        let mut event = ISemantics::Observed {
            source,
            subject,
            mappingId: loaded.id,
            timeMs: time_ms,
            timeSource: time_source_to_abi(time_source),
            trustLevel: ISemantics::TrustLevel::try_from(trust_level).unwrap_or(ISemantics::TrustLevel::None),
            possibleDuplicate: provenance.possible_duplicate,
            values: Vec::with_capacity(observations.len()),
            data: Vec::new(),
        };
        for &Observation { property, kind, number, exponent, ref unit, ref data, .. } in observations {
            let unit = ISemantics::Value::unit_word(unit);
            let value = ISemantics::Value { property, kind: kind_to_abi(kind), number, exponent, unit };
            event.push_value(value, || Bytes::copy_from_slice(data));
        }
        frame.log(SEMANTICS_ADDRESS, event.to_log_data())?;
    }
    for ValueRejected { property, reason, .. } in &decoded.rejected {
        let reason = match revert(reason.clone()) {
            PrecompileError::Revert(revert) => revert.data,
            other => return Err(other),
        };
        let event = ISemantics::ValueRejected { source, mappingId: loaded.id, property: *property, reason };
        frame.emit(SEMANTICS_ADDRESS, &event)?;
    }
    Ok(())
}

/// Returns the number of a payload's `Observed` logs.
pub(crate) fn count_logs(decoded: &DecodedPayload) -> usize {
    group_by(&decoded.observations, log_of).len()
}

/// Returns what the observations of one log have in common.
fn log_of(observation: &Observation) -> (B256, u64, TimeSource) {
    (observation.subject, observation.time_ms, observation.time_source)
}

/// Groups observations by a key, in order of first appearance. The search is linear, which the gas for each group's
/// log pays for many times over.
fn group_by<K: PartialEq>(
    observations: &[Observation],
    key_of: impl Fn(&Observation) -> K,
) -> Vec<(K, Vec<&Observation>)> {
    let mut groups: Vec<(K, Vec<&Observation>)> = Vec::new();
    for observation in observations {
        let key = key_of(observation);
        match groups.iter_mut().rev().find(|(known, _)| *known == key) {
            Some((_, group)) => group.push(observation),
            None => {
                // Most payloads have one group.
                let mut group = Vec::with_capacity(if groups.is_empty() { observations.len() } else { 1 });
                group.push(observation);
                groups.push((key, group));
            }
        }
    }
    groups
}

/// Converts an observation to its ABI struct.
pub(crate) fn to_abi(observation: Observation) -> ISemantics::Observation {
    ISemantics::Observation {
        subject: observation.subject,
        property: observation.property,
        kind: kind_to_abi(observation.kind),
        number: observation.number,
        exponent: observation.exponent,
        data: observation.data.into(),
        unit: observation.unit,
        timeMs: observation.time_ms,
        timeSource: time_source_to_abi(observation.time_source),
    }
}

fn kind_to_abi(kind: ValueKind) -> ISemantics::ValueKind {
    match kind {
        ValueKind::Number => ISemantics::ValueKind::Number,
        ValueKind::Text => ISemantics::ValueKind::Text,
        ValueKind::Bool => ISemantics::ValueKind::Bool,
        ValueKind::Bytes => ISemantics::ValueKind::Bytes,
        ValueKind::Position => ISemantics::ValueKind::Position,
    }
}

fn time_source_to_abi(source: TimeSource) -> ISemantics::TimeSource {
    match source {
        TimeSource::Payload => ISemantics::TimeSource::Payload,
        TimeSource::Message => ISemantics::TimeSource::Message,
        TimeSource::Fallback => ISemantics::TimeSource::Fallback,
    }
}

pub(super) fn convert(frame: &mut Frame<'_>, call: ISemantics::convertCall) -> Result<I256, PrecompileError> {
    converted(frame, call.number, call.exponent, [&call.from, &call.to], call.toExponent, Rounding::Exact)
}

pub(super) fn convert_rounded(
    frame: &mut Frame<'_>,
    call: ISemantics::convertRoundedCall,
) -> Result<I256, PrecompileError> {
    converted(frame, call.number, call.exponent, [&call.from, &call.to], call.toExponent, Rounding::HalfEven)
}

/// Converts a number between units. The gas depends on the length of the units, which also bounds the arithmetic.
fn converted(
    frame: &mut Frame<'_>,
    number: I256,
    exponent: i8,
    [from, to]: [&str; 2],
    to_exponent: i8,
    rounding: Rounding,
) -> Result<I256, PrecompileError> {
    let bytes = u64::try_from(from.len().saturating_add(to.len())).unwrap_or(u64::MAX);
    frame.charge(frame.rules().work.unit_byte.saturating_mul(bytes).saturating_add(frame.rules().gas.convert))?;
    metered(frame, |_| {
        let number = Decimal::new(from_i256(number), exponent.into())?;
        ucum::convert(&number, from, to, to_exponent.into(), rounding)
    })
    .and_then(|integer| {
        to_i256(&integer).ok_or_else(|| PrecompileError::custom(&ISemantics::OutOfRange { property: B256::ZERO }))
    })
}

/// Extracts one value from a document.
///
/// A number is returned as `abi.encode(int256, int8)`, a boolean as `abi.encode(bool)`, and text and bytes as they are.
pub(super) fn extract(
    frame: &mut Frame<'_>,
    call: ISemantics::extractCall,
) -> Result<ISemantics::extractReturn, PrecompileError> {
    let format = format(call.format)?;
    let found = metered(frame, |meter| pervade_semantics::extract(format, &call.document, &call.path, meter))?;
    let (kind, value) = match found {
        Extracted::Number { number, exponent } => (ISemantics::ValueKind::Number, (number, exponent).abi_encode()),
        Extracted::Text(text) => (ISemantics::ValueKind::Text, text.into_bytes()),
        Extracted::Bool(flag) => (ISemantics::ValueKind::Bool, flag.abi_encode()),
        Extracted::Bytes(bytes) => (ISemantics::ValueKind::Bytes, bytes),
    };
    frame.charge_words(value.len(), frame.rules().gas.abi_word)?;
    Ok(ISemantics::extractReturn { kind, value: value.into() })
}
