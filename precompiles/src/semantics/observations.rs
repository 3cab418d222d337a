//! Decodes payloads into observations, stores the latest values and converts units.
use super::{
    ISemantics, LATEST,
    errors::{metered, revert},
    mappings::{self, LoadedMapping, format},
    models,
};
use crate::{
    Frame, PrecompileError,
    error::no_value,
    prices,
    slots::{Field, INLINE_BYTES_MAX, offset},
};
use alloy_primitives::{B256, Bytes, I256, U256};
use alloy_sol_types::SolValue;
use pervade_chainspec::params::SEMANTICS_ADDRESS;
use pervade_semantics::{
    DecodedPayload, Extracted, Observation, TimeSource, ValueKind, ValueRejected, from_i256,
    number::{Decimal, Rounding},
    prices as work, to_i256, ucum,
};

const TIME: Field = Field::new(0, 64);
const KIND: Field = Field::new(64, 8);
const EXPONENT: Field = Field::new(72, 8);
const LENGTH: Field = Field::new(80, 32);
const TRUST_LEVEL: Field = Field::new(112, 8);
const TIME_SOURCE: Field = Field::new(120, 8);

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
    let payload_hash = frame.keccak(payload)?;
    record_all(frame, source, &loaded, &decoded, payload_hash, ISemantics::TrustLevel::None as u8)?;
    Ok((loaded.model, decoded.observations))
}

/// Stores the latest values of `source`, and emits `Observed` for each observation and `ValueRejected` for each
/// rejected value.
pub(super) fn record_all(
    frame: &mut Frame<'_>,
    source: B256,
    loaded: &LoadedMapping,
    decoded: &DecodedPayload,
    payload_hash: B256,
    trust_level: u8,
) -> Result<(), PrecompileError> {
    // Devices send their newest value first. Among values with the same time the first must win, so it is stored last.
    for observation in decoded.observations.iter().rev() {
        store_latest(frame, source, loaded.model, observation, trust_level)?;
    }
    for observation in &decoded.observations {
        let event = ISemantics::Observed {
            source,
            subject: observation.subject,
            property: observation.property,
            mappingId: loaded.id,
            observation: to_abi(observation.clone()),
            payloadHash: payload_hash,
        };
        frame.emit(SEMANTICS_ADDRESS, &event)?;
    }
    for ValueRejected { property, reason, .. } in &decoded.rejected {
        let reason = match revert(reason.clone()) {
            PrecompileError::Revert(revert) => revert.data,
            other => return Err(other),
        };
        let event = ISemantics::ValueRejected {
            source,
            mappingId: loaded.id,
            property: *property,
            reason,
            payloadHash: payload_hash,
        };
        frame.emit(SEMANTICS_ADDRESS, &event)?;
    }
    Ok(())
}

/// Stores an observation as the latest value, unless the stored one is newer.
fn store_latest(
    frame: &mut Frame<'_>,
    source: B256,
    model: B256,
    observation: &Observation,
    trust_level: u8,
) -> Result<(), PrecompileError> {
    let slot = latest_slot(frame, source, observation.subject, model, observation.property)?;
    let known = frame.load(SEMANTICS_ADDRESS, slot)?;
    if !known.is_zero() && TIME.get_u64(known) > observation.time_ms {
        return Ok(());
    }
    let exponent = u64::from(u8::from_be_bytes(observation.exponent.to_be_bytes()));
    let kind = ValueKind::ALL.iter().zip(1u64..).find(|(kind, _)| **kind == observation.kind);
    let head = TIME.set_u64(U256::ZERO, observation.time_ms);
    let head = KIND.set_u64(head, kind.map_or(0, |(_, number)| number));
    let head = EXPONENT.set_u64(head, exponent);
    let head = LENGTH.set_u64(head, u64::try_from(observation.data.len()).unwrap_or(u64::MAX));
    let head = TRUST_LEVEL.set_u64(head, trust_level.into());
    let head = TIME_SOURCE.set_u64(head, observation.time_source as u64);
    frame.store(SEMANTICS_ADDRESS, slot, head)?;
    frame.store(SEMANTICS_ADDRESS, offset(slot, 1), observation.number.into_raw())?;
    let (was, is) = (LENGTH.get_u64(known), LENGTH.get_u64(head));
    if was > 0 && data_offset(was) != data_offset(is) {
        frame.store(SEMANTICS_ADDRESS, offset(slot, data_offset(was)), U256::ZERO)?;
    }
    if was > 0 || is > 0 {
        frame.store_value(SEMANTICS_ADDRESS, offset(slot, data_offset(is)), &observation.data)?;
    }
    Ok(())
}

/// Returns the slot offset for data of this length.
///
/// Blob hashes have their own slot. Otherwise an attacker could craft a short value that equals the hash of a long one.
/// Writing that hash would then leave the slot unchanged, and the blob would not be persisted.
fn data_offset(length: u64) -> u64 {
    if length > INLINE_BYTES_MAX as u64 { 3 } else { 2 }
}

fn latest_slot(
    frame: &mut Frame<'_>,
    source: B256,
    subject: B256,
    model: B256,
    property: B256,
) -> Result<U256, PrecompileError> {
    let key = frame.keccak(&(source, subject, model, property).abi_encode())?;
    frame.mapping(LATEST, key)
}

pub(super) fn latest(
    frame: &mut Frame<'_>,
    call: ISemantics::latestCall,
) -> Result<ISemantics::Observation, PrecompileError> {
    let slot = latest_slot(frame, call.source, call.subject, call.model, call.property)?;
    let head = frame.load(SEMANTICS_ADDRESS, slot)?;
    let kind = usize::try_from(KIND.get_u64(head)).ok().and_then(|number| ValueKind::ALL.get(number.checked_sub(1)?));
    let kind = *kind.ok_or_else(no_value)?;
    let number = frame.load(SEMANTICS_ADDRESS, offset(slot, 1))?;
    let data_at = data_offset(LENGTH.get_u64(head));
    let length = usize::try_from(LENGTH.get_u64(head)).unwrap_or(usize::MAX);
    let data = frame.load_value(SEMANTICS_ADDRESS, offset(slot, data_at), length)?;
    let model = models::load(frame, call.model)?;
    let property = model.properties().iter().find(|property| property.id == call.property);
    let exponent = u8::try_from(EXPONENT.get_u64(head)).unwrap_or_default();
    let time_source = TimeSource::ALL.get(usize::from(TIME_SOURCE.get(head).byte(0))).ok_or_else(no_value)?;
    Ok(to_abi(Observation {
        subject: call.subject,
        property: call.property,
        kind,
        number: I256::from_raw(number),
        exponent: i8::from_be_bytes([exponent]),
        data: data.to_vec(),
        unit: property.map(|property| property.unit.clone()).unwrap_or_default(),
        time_ms: TIME.get_u64(head),
        time_source: *time_source,
    }))
}

/// Returns the trust level of the latest value.
pub(super) fn trust_level_of(
    frame: &mut Frame<'_>,
    call: ISemantics::trustLevelOfCall,
) -> Result<ISemantics::TrustLevel, PrecompileError> {
    let slot = latest_slot(frame, call.source, call.subject, call.model, call.property)?;
    let head = frame.load(SEMANTICS_ADDRESS, slot)?;
    if head.is_zero() {
        return Err(no_value());
    }
    Ok(ISemantics::TrustLevel::try_from(TRUST_LEVEL.get(head).byte(0)).unwrap_or(ISemantics::TrustLevel::None))
}

/// Converts an observation to its ABI struct.
pub(super) fn to_abi(observation: Observation) -> ISemantics::Observation {
    let kind = match observation.kind {
        ValueKind::Number => ISemantics::ValueKind::Number,
        ValueKind::Text => ISemantics::ValueKind::Text,
        ValueKind::Bool => ISemantics::ValueKind::Bool,
        ValueKind::Bytes => ISemantics::ValueKind::Bytes,
        ValueKind::Position => ISemantics::ValueKind::Position,
    };
    ISemantics::Observation {
        subject: observation.subject,
        property: observation.property,
        kind,
        number: observation.number,
        exponent: observation.exponent,
        data: observation.data.into(),
        unit: observation.unit,
        timeMs: observation.time_ms,
        timeSource: match observation.time_source {
            TimeSource::Payload => ISemantics::TimeSource::Payload,
            TimeSource::Message => ISemantics::TimeSource::Message,
            TimeSource::Fallback => ISemantics::TimeSource::Fallback,
        },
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
    frame.charge(work::UNIT_BYTE.saturating_mul(bytes).saturating_add(prices::CONVERT_GAS))?;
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
    frame.charge_words(value.len(), prices::ABI_WORD_GAS)?;
    Ok(ISemantics::extractReturn { kind, value: value.into() })
}
