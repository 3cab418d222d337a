//! Turns a verified response into the outcome of a request, by unwrapping any fetch proof and applying the mapping.
//!
//! ```text
//! Gateway, Identical, Median   gateways decode the payload and report abi.encode(ISemantics.Observation[])
//! Device, Attested, fetched    the raw payload is reported and decoded here
//! ```
//!
//! Gateways decode with [`READ_AT_SECONDS`] as the current time. The chain shifts such timestamps so that they are
//! relative to the median of the gateways' observation times.
use super::{MAPPING_FAILED, Request, TOO_LARGE, source::RequestSource};
use crate::{
    Frame, prices,
    semantics::{self, PayloadDecoder},
    things::{
        IThings::{self, Aggregation},
        Result, TrustLevel, custom,
        entry::Thing,
        observations::ThingObservations,
        triggers,
    },
};
use alloy_primitives::{Address, Bytes};
use pervade_chainspec::params::{OBSERVED_AHEAD_MS_MAX, READ_AT_SECONDS, THINGS_ADDRESS};

const READ_AT_MS: u64 = READ_AT_SECONDS * 1_000;

/// The outcome of a request.
pub(super) struct RequestOutcome {
    /// The failure code, or 0.
    pub(super) code: u16,
    /// The result that the callback receives.
    pub(super) result: Bytes,
    decoded: Option<ThingObservations>,
}

impl RequestOutcome {
    pub(super) fn failure(code: u16) -> Self {
        Self { code, result: Bytes::new(), decoded: None }
    }
}

/// Computes the outcome for a response whose signatures have been verified.
pub(super) fn resolve(
    frame: &mut Frame<'_>,
    request: &Request,
    result: &Bytes,
    observed_at_ms: u64,
) -> Result<RequestOutcome> {
    let source = request.source(frame)?;
    let payload = match &source {
        RequestSource::Thing => result.clone(),
        other => other.data(frame, request.id, result)?,
    };
    let mapping = request.mapping(frame)?;
    let max_bytes = usize::try_from(request.max_result_bytes(frame)?).unwrap_or(usize::MAX);
    if mapping.is_zero() {
        let is_small = payload.len() <= max_bytes;
        return Ok(if is_small {
            RequestOutcome { code: 0, result: payload, decoded: None }
        } else {
            RequestOutcome::failure(TOO_LARGE)
        });
    }
    let by_gateways =
        matches!(request.aggregation(), Aggregation::Gateway | Aggregation::Identical | Aggregation::Median);
    let decoded = if by_gateways && source == RequestSource::Thing {
        read_by_gateways(frame, request, &payload, observed_at_ms)?
    } else {
        let thing = request.thing(frame)?;
        match ThingObservations::read(frame, thing, mapping, &payload, observed_at_ms)? {
            Some(decoded) => decoded,
            None => return Ok(RequestOutcome::failure(MAPPING_FAILED)),
        }
    };
    let result = semantics::encode(frame, &decoded.payload.observations)?;
    if result.len() > max_bytes {
        return Ok(RequestOutcome::failure(TOO_LARGE));
    }
    Ok(RequestOutcome { code: 0, result, decoded: Some(decoded) })
}

/// Validates observations that gateways decoded. A non-canonical encoding is an invalid proof, however many gateways
/// signed it.
fn read_by_gateways(
    frame: &mut Frame<'_>,
    request: &Request,
    encoded: &[u8],
    observed_at_ms: u64,
) -> Result<ThingObservations> {
    let mapping = request.mapping(frame)?;
    let decoder = PayloadDecoder::load(frame, mapping)?;
    let Some(mut observations) = decoder.decode(frame, encoded)? else {
        return Err(custom(&IThings::InvalidProof {}));
    };
    frame.charge_words(observations.len().saturating_mul(32), prices::ABI_WORD_GAS)?;
    for observation in &mut observations {
        observation.time_ms = match observation.time_ms {
            // The payload had no timestamp, and the gateway decoded it with time 0.
            0 => observed_at_ms,
            // Later timestamps are absolute. Even a clock that was never set starts in 1980.
            time_ms if time_ms <= READ_AT_MS.saturating_add(OBSERVED_AHEAD_MS_MAX) => {
                observed_at_ms.saturating_add(time_ms).saturating_sub(READ_AT_MS)
            }
            time_ms => time_ms,
        };
    }
    let payload_hash = frame.keccak(encoded)?;
    let decoded = pervade_semantics::DecodedPayload { observations, rejected: Vec::new() };
    let decoded = ThingObservations { decoder, payload: decoded, payload_hash };
    if decoded.is_ahead(frame) { Err(custom(&IThings::InvalidProof {})) } else { Ok(decoded) }
}

/// Stores the outcome's observations as the thing's latest values and evaluates its triggers.
///
/// This does nothing if the affordance does not allow the mapping, the thing was registered again since the request was
/// created, or the trust level is below the thing's minimum.
pub(super) fn record_and_evaluate(
    frame: &mut Frame<'_>,
    request: &Request,
    outcome: &RequestOutcome,
    signers: &[Address],
) -> Result<()> {
    let Some(decoded) = outcome.decoded.as_ref().filter(|_| request.updates_latest()) else { return Ok(()) };
    let id = request.thing(frame)?;
    let Some(thing) = Thing::find(frame, id)? else { return Ok(()) };
    if thing.generation() != request.generation(frame)? {
        return Ok(());
    }
    let trust_level = match request.aggregation() {
        Aggregation::Gateway => TrustLevel::Gateway,
        Aggregation::Identical | Aggregation::Median => TrustLevel::Quorum,
        _ => TrustLevel::Device,
    };
    if (trust_level as u8) < thing.trust_level() as u8 {
        return Ok(());
    }
    if trust_level != TrustLevel::Device {
        let gateway = if trust_level == TrustLevel::Gateway { signers.first().copied() } else { None };
        let (gateway, payload_hash) = (gateway.unwrap_or_default(), decoded.payload_hash);
        let event = IThings::GatewayAttested {
            thing: id,
            payloadHash: payload_hash,
            gateway,
            trustLevel: trust_level,
            sequence: 0,
        };
        frame.emit(THINGS_ADDRESS, &event)?;
    }
    let observations = decoded.record(frame, id, trust_level)?;
    triggers::observe(frame, &triggers::ReportingThing::new(id, thing), &observations, trust_level)
}
