//! Turns a verified response into the outcome of a request, by unwrapping any fetch proof and applying the mapping.
//!
//! ```text
//! Gateway, Identical, Median   gateways decode the payload and report abi.encode(ISemantics.Observation[])
//! Device, Attested, fetched    the raw payload is reported and decoded here
//! ```
//!
//! Gateways decode with [`READ_AT_SECONDS`] as the current time. The chain shifts such timestamps so that they are
//! relative to the median of the gateways' observation times, and then applies the mapping's tolerances.
use super::{INVALID, MAPPING_FAILED, Request, TOO_LARGE, current_thing, source::RequestSource};
use crate::{
    Frame,
    semantics::{self, PayloadDecoder, Provenance},
    things::{
        IThings::{self, Aggregation},
        Result, TrustLevel, custom,
        observations::{ThingObservations, load_decoder, message_time, unless_reverted},
        triggers::{AcceptedMessage, Inbox},
    },
};
use alloy_primitives::Bytes;
use pervade_chainspec::params::READ_AT_SECONDS;
use pervade_semantics::{DecodedPayload, Error, EventTime, TimeSource, ValueRejected};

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
    pub(super) fn without_result(code: u16) -> Self {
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
    let Some(payload) = source.data(frame, request, result)? else {
        return Ok(RequestOutcome::without_result(INVALID));
    };

    let mapping = request.mapping(frame)?;
    let max_bytes = usize::try_from(request.max_result_bytes(frame)?).unwrap_or(usize::MAX);
    if mapping.is_zero() {
        let is_small = payload.len() <= max_bytes;
        return Ok(if is_small {
            RequestOutcome { code: 0, result: payload, decoded: None }
        } else {
            RequestOutcome::without_result(TOO_LARGE)
        });
    }

    // Gateways sign the decoded observations of a thing's response. In every other case, the chain decodes the payload.
    let by_gateways =
        matches!(request.aggregation(), Aggregation::Gateway | Aggregation::Identical | Aggregation::Median);
    let decoded = if by_gateways && source == RequestSource::Thing {
        read_by_gateways(frame, request, &payload, observed_at_ms)?
    } else {
        read_on_chain(frame, request, &source, &payload, observed_at_ms)?
    };
    let Some(decoded) = decoded else { return Ok(RequestOutcome::without_result(MAPPING_FAILED)) };

    let result = semantics::encode(frame, &decoded.payload.observations)?;
    if result.len() > max_bytes {
        return Ok(RequestOutcome::without_result(TOO_LARGE));
    }
    Ok(RequestOutcome { code: 0, result, decoded: Some(decoded) })
}

/// Decodes a raw response or a fetched document. Returns `None` if the mapping rejects it.
fn read_on_chain(
    frame: &mut Frame<'_>,
    request: &Request,
    source: &RequestSource,
    payload: &[u8],
    observed_at_ms: u64,
) -> Result<Option<ThingObservations>> {
    let thing = request.thing(frame)?;
    let mapping = request.mapping(frame)?;
    let Some(decoder) = load_decoder(frame, mapping)? else { return Ok(None) };
    if *source == RequestSource::Thing {
        return unless_reverted(ThingObservations::read(frame, thing, decoder, payload, observed_at_ms));
    }
    let decoded = unless_reverted(decoder.read_document(frame, thing, payload, observed_at_ms))?;
    Ok(decoded.map(|payload| ThingObservations { decoder, payload }))
}

/// Validates observations that gateways decoded. A non-canonical encoding is an invalid proof, however many gateways
/// signed it. Returns `None` if the mapping rejects every observation as too old.
fn read_by_gateways(
    frame: &mut Frame<'_>,
    request: &Request,
    encoded: &[u8],
    observed_at_ms: u64,
) -> Result<Option<ThingObservations>> {
    let mapping = request.mapping(frame)?;
    let decoder = PayloadDecoder::load(frame, mapping)?;
    let Some(observations) = decoder.decode(frame, encoded)? else {
        return Err(custom(&IThings::InvalidProof {}));
    };
    frame.charge_words(observations.len().saturating_mul(32), frame.rules().gas.abi_word)?;

    let now = message_time(frame, observed_at_ms);
    let mut payload = DecodedPayload::default();
    for mut observation in observations {
        // Later timestamps are absolute. Those of a clock that restarted in 1970 are still years old after the shift.
        if observation.time_ms <= READ_AT_MS.saturating_add(frame.rules().limits.observed_ahead_ms_max) {
            observation.time_ms = now.ms.saturating_add(observation.time_ms).saturating_sub(READ_AT_MS);
        }
        let time = match observation.time_source {
            TimeSource::Message => Ok(now),
            TimeSource::Fallback => Ok(EventTime { source: TimeSource::Fallback, ..now }),
            TimeSource::Payload => decoder.check_time(&observation, now),
        };
        match time {
            Ok(time) => {
                observation.time_ms = time.ms;
                observation.time_source = time.source;
                payload.observations.push(observation);
            }
            Err(Error::TimeAhead { .. }) => return Err(custom(&IThings::InvalidProof {})),
            Err(reason) => {
                payload.rejected.push(ValueRejected { rule: String::new(), property: observation.property, reason });
            }
        }
    }

    let is_usable = payload.rejected.is_empty() || !payload.observations.is_empty();
    Ok(is_usable.then_some(ThingObservations { decoder, payload }))
}

/// Stores the outcome's observations as the thing's latest values and passes them on to its triggers.
///
/// This does nothing unless the thing's current description chose how the response is read. It also does nothing if the
/// trust level is below the thing's minimum, or if the result rests on gateways that have changed since the request.
pub(super) fn record(
    frame: &mut Frame<'_>,
    request: &Request,
    outcome: &RequestOutcome,
    observed_at_ms: u64,
    inbox: &mut Inbox,
) -> Result<()> {
    let listed_in = request.listed_in(frame)?;
    let Some(decoded) = outcome.decoded.as_ref().filter(|_| listed_in != 0) else { return Ok(()) };
    let id = request.thing(frame)?;
    let thing = current_thing(frame, request)?;
    if thing.description_revision(frame)? != listed_in {
        return Ok(());
    }

    let trust_level = match request.aggregation() {
        Aggregation::Gateway => TrustLevel::Gateway,
        Aggregation::Identical | Aggregation::Median => TrustLevel::Quorum,
        _ => TrustLevel::Device,
    };

    // The requester chooses the aggregation. It must not replace the signature of a thing that has a key with the word
    // of a gateway, unless the owner has chosen to trust gateways.
    let minimum = match thing.trust_level() {
        TrustLevel::None if thing.key_type() != IThings::KeyType::None => TrustLevel::Device,
        minimum => minimum,
    };
    if (trust_level as u8) < minimum as u8 {
        return Ok(());
    }
    // Otherwise an owner could open a request for its own gateways, and forge readings under a later binding grant.
    if trust_level != TrustLevel::Device && request.gateways(frame)? != thing.gateways(frame)? {
        return Ok(());
    }

    let recorded = decoded.clone().record(frame, id, &thing, Provenance { trust_level, possible_duplicate: false })?;
    let mapping = request.mapping(frame)?;
    let time_ms = message_time(frame, observed_at_ms).ms;
    inbox.add(
        AcceptedMessage { name: id, thing, mapping, trust_level, time_ms, sequence: 0, possible_duplicate: false },
        Some(recorded),
    );
    Ok(())
}
