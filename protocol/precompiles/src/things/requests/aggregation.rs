//! Verifies the proof of a report according to the request's aggregation.
//!
//! A proof is `abi.encode(address relayer, SignedResponse[] responses)`. Gateways sign the EIP-712 struct
//! [`ThingResponse`], and devices sign [`DeviceResponse`]. Both contain the request's hash (`challenge.rs`).
use super::{CODE_MAX, NO_QUORUM, Request, current_thing, invalid_report};
use crate::{
    Frame, PrecompileError,
    meter::{GasMeter, verified},
    semantics::PayloadDecoder,
    things::{
        IThings::{self, Aggregation, ReportFault},
        Result, custom,
        observations::latest_ms,
        signatures::{digest_in, gateway_counts, signed_by, signer},
    },
};
use alloy_primitives::{Address, B256, I256, KECCAK256_EMPTY};
use alloy_sol_types::{SolType, abi::AbiDecoderConfig, sol_data};
use num_bigint::BigInt;
use pervade_attestation::{Claims, Sign1};
use pervade_contracts::{DeviceResponse, SignedResponse, ThingResponse};
use pervade_semantics::ValueKind;
use std::collections::BTreeMap;

/// The decoded proof of a report.
pub(super) struct Proof {
    /// The account that receives the relayer's part of the fee.
    pub(super) relayer: Address,
    responses: Vec<SignedResponse>,
}

impl Proof {
    pub(super) fn decode(frame: &mut Frame<'_>, proof: &[u8]) -> Result<Self> {
        frame.charge_words(proof.len(), frame.rules().gas.abi_word)?;
        let config = AbiDecoderConfig::new().strict(true);
        let decoded =
            <(sol_data::Address, sol_data::Array<SignedResponse>)>::abi_decode_params_with_config(proof, config);
        let Ok((relayer, responses)) = decoded else { return Err(invalid()) };
        if responses.len() > frame.rules().limits.request_gateways_max {
            return Err(invalid());
        }
        Ok(Self { relayer, responses })
    }

    /// Returns whether the proof is a single response from the device. Devices use attempt 0, and gateways count from
    /// 1.
    fn is_from_device(&self) -> bool {
        matches!(self.responses.as_slice(), [only] if only.attempt == 0)
    }

    /// Returns the lower median of the responses' observation times, in Unix milliseconds.
    pub(super) fn observed_at_ms(&self) -> u64 {
        let mut times: Vec<u64> = self.responses.iter().map(|response| response.observedAtMs).collect();
        times.sort_unstable();
        times.get(times.len().saturating_sub(1) >> 1).copied().unwrap_or_default()
    }
}

/// A request and the hash that its responses sign.
struct BoundRequest<'a> {
    stored: &'a Request,
    hash: B256,
}

fn invalid() -> PrecompileError {
    custom(&IThings::InvalidProof {})
}

/// Verifies that the proof supports the reported outcome, and returns the gateways that signed it.
pub(super) fn signers(
    frame: &mut Frame<'_>,
    request: &Request,
    call: &IThings::reportCall,
    proof: &Proof,
) -> Result<Vec<Address>> {
    let request = &BoundRequest { stored: request, hash: request.binding(frame)?.requestHash };
    match request.stored.aggregation() {
        Aggregation::Gateway => by_one_gateway(frame, request, call, proof),
        Aggregation::Identical if call.code == NO_QUORUM => no_quorum(frame, request, proof),
        Aggregation::Median if call.code == NO_QUORUM => no_quorum(frame, request, proof),
        Aggregation::Median if call.code == 0 => by_median(frame, request, call, proof),
        Aggregation::Identical | Aggregation::Median => by_identical(frame, request, call, proof),
        Aggregation::Device | Aggregation::Attested if call.code != 0 && !proof.is_from_device() => {
            by_failure_quorum(frame, request, call, proof)
        }
        Aggregation::Device => by_device(frame, request, call, proof),
        Aggregation::Attested => by_attestation(frame, request, call, proof),
        Aggregation::__Invalid => Err(invalid()),
    }
}

/// Validates the attempt number and time of a gateway's response, and returns its digest.
fn digest_of(frame: &mut Frame<'_>, request: &BoundRequest<'_>, response: &SignedResponse) -> Result<B256> {
    if u64::from(response.attempt) > request.stored.max_attempts() || response.observedAtMs > latest_ms(frame) {
        return Err(invalid());
    }
    let signed = ThingResponse {
        requestId: request.stored.id,
        requestHash: request.hash,
        attempt: response.attempt,
        code: response.code,
        resultHash: response.resultHash,
        observedAtMs: response.observedAtMs,
    };
    digest_in(frame, &signed)
}

/// Returns the proof's only response, which must match the report.
fn only<'p>(frame: &mut Frame<'_>, call: &IThings::reportCall, proof: &'p Proof) -> Result<&'p SignedResponse> {
    let hash = frame.keccak(&call.result)?;
    match proof.responses.as_slice() {
        [response] if response.code == call.code && response.resultHash == hash => Ok(response),
        _ => Err(invalid()),
    }
}

fn by_one_gateway(
    frame: &mut Frame<'_>,
    request: &BoundRequest<'_>,
    call: &IThings::reportCall,
    proof: &Proof,
) -> Result<Vec<Address>> {
    let response = only(frame, call, proof)?;
    Ok(vec![gateway_of(frame, request, response)?])
}

/// Recovers the signer of a response, which must be one of the request's gateways.
fn gateway_of(frame: &mut Frame<'_>, request: &BoundRequest<'_>, response: &SignedResponse) -> Result<Address> {
    let digest = digest_of(frame, request, response)?;
    let gateways = request.stored.gateways(frame)?;
    match signer(frame, digest, &response.signature)? {
        Some(gateway) if gateways.contains(&gateway) && gateway_counts(frame, gateway)? => Ok(gateway),
        _ => Err(invalid()),
    }
}

/// Returns the responses by signer. A gateway may sign only one of them.
fn by_gateway<'p>(
    frame: &mut Frame<'_>,
    request: &BoundRequest<'_>,
    proof: &'p Proof,
) -> Result<BTreeMap<Address, &'p SignedResponse>> {
    let mut by_gateway = BTreeMap::new();
    for response in &proof.responses {
        let gateway = gateway_of(frame, request, response)?;
        if by_gateway.insert(gateway, response).is_some() {
            return Err(invalid());
        }
    }
    Ok(by_gateway)
}

/// Returns whether `count` is more than two thirds of `total`.
fn is_quorum(count: usize, total: usize) -> bool {
    count.saturating_mul(3) > total.saturating_mul(2)
}

fn by_identical(
    frame: &mut Frame<'_>,
    request: &BoundRequest<'_>,
    call: &IThings::reportCall,
    proof: &Proof,
) -> Result<Vec<Address>> {
    let hash = frame.keccak(&call.result)?;
    let responses = by_gateway(frame, request, proof)?;
    let same = responses.values().all(|response| response.code == call.code && response.resultHash == hash);
    let gateways = request.stored.gateways(frame)?.len();
    match same && is_quorum(responses.len(), gateways) {
        true => Ok(responses.into_keys().collect()),
        false => Err(invalid()),
    }
}

/// Verifies a failure that gateways report for a `Device` or `Attested` request.
///
/// An unreachable device cannot sign its own failure, so more than two thirds of the gateways must report one. Their
/// codes can differ, and the report must carry the lower median.
fn by_failure_quorum(
    frame: &mut Frame<'_>,
    request: &BoundRequest<'_>,
    call: &IThings::reportCall,
    proof: &Proof,
) -> Result<Vec<Address>> {
    let responses = by_gateway(frame, request, proof)?;
    let gateways = request.stored.gateways(frame)?.len();
    let mut codes: Vec<u16> =
        responses.values().filter(|response| is_failure(response)).map(|response| response.code).collect();
    codes.sort_unstable();
    let lower = codes.get(codes.len().saturating_sub(1) >> 1);
    match codes.len() == responses.len() && is_quorum(codes.len(), gateways) && lower == Some(&call.code) {
        true => Ok(responses.into_keys().collect()),
        false => Err(invalid()),
    }
}

fn is_failure(response: &SignedResponse) -> bool {
    let is_possible = (1..=CODE_MAX).contains(&response.code) && response.code != NO_QUORUM;
    is_possible && response.resultHash == KECCAK256_EMPTY
}

/// Verifies that no group of equal responses can exceed two thirds, even if all remaining gateways joined it.
///
/// With `Median` aggregation the numbers may differ, so all successful responses form one group.
fn no_quorum(frame: &mut Frame<'_>, request: &BoundRequest<'_>, proof: &Proof) -> Result<Vec<Address>> {
    let responses = by_gateway(frame, request, proof)?;
    let gateways = request.stored.gateways(frame)?.len();
    let missing = gateways.saturating_sub(responses.len());
    let is_median = request.stored.aggregation() == Aggregation::Median;
    let mut groups: BTreeMap<(u16, B256), usize> = BTreeMap::new();
    for response in responses.values() {
        let hash = if is_median && response.code == 0 { B256::ZERO } else { response.resultHash };
        let group = groups.entry((response.code, hash)).or_default();
        *group = group.saturating_add(1);
    }
    let largest = groups.values().copied().max().unwrap_or_default();
    match is_quorum(largest.saturating_add(missing), gateways) {
        true => Err(invalid()),
        false => Ok(responses.into_keys().collect()),
    }
}

fn by_median(
    frame: &mut Frame<'_>,
    request: &BoundRequest<'_>,
    call: &IThings::reportCall,
    proof: &Proof,
) -> Result<Vec<Address>> {
    let responses = by_gateway(frame, request, proof)?;
    let gateways = request.stored.gateways(frame)?.len();
    if !is_quorum(responses.len(), gateways) {
        return Err(invalid());
    }

    let mapping = request.stored.mapping(frame)?;
    let decoder = if mapping.is_zero() { None } else { Some(PayloadDecoder::load(frame, mapping)?) };
    let mut numbers = Vec::with_capacity(responses.len());
    for response in responses.values() {
        if response.code != 0 || frame.keccak(&response.result)? != response.resultHash {
            return Err(invalid());
        }
        let number = match &decoder {
            Some(decoder) => observed_number(frame, decoder, &response.result)?,
            None => decimal(&response.result),
        };
        numbers.push((number.ok_or_else(invalid)?, &response.result));
    }

    // Sort by value, and then by encoding to order different encodings of the same value.
    frame.charge_words(numbers.len().saturating_mul(256), frame.rules().gas.abi_word)?;
    let smallest = numbers.iter().map(|((_, exponent), _)| *exponent).min().unwrap_or_default();
    let mut sorted: Vec<_> = numbers
        .into_iter()
        .map(|((number, exponent), bytes)| (at_exponent(number, exponent, smallest), bytes))
        .collect();
    sorted.sort();

    // An even number of responses has the lower median, so the result is always one that a gateway has signed.
    let lower = sorted.len().saturating_sub(1) >> 1;
    match sorted.get(lower) {
        Some((_, bytes)) if **bytes == call.result => Ok(responses.into_keys().collect()),
        _ => Err(invalid()),
    }
}

/// Returns the number in a gateway's result, which must be exactly one numeric observation.
fn observed_number(frame: &mut Frame<'_>, decoder: &PayloadDecoder, result: &[u8]) -> Result<Option<(I256, i8)>> {
    let observations = decoder.decode(frame, result)?.unwrap_or_default();
    Ok(match observations.as_slice() {
        [only] if only.kind == ValueKind::Number => Some((only.number, only.exponent)),
        _ => None,
    })
}

fn decimal(result: &[u8]) -> Option<(I256, i8)> {
    let config = AbiDecoderConfig::new().strict(true);
    <(sol_data::Int<256>, sol_data::Int<8>)>::abi_decode_params_with_config(result, config).ok()
}

#[allow(clippy::arithmetic_side_effects, reason = "numbers of any size; exponents differ by 255 at most")]
fn at_exponent(number: I256, exponent: i8, smallest: i8) -> BigInt {
    let digits = i16::from(exponent).saturating_sub(i16::from(smallest));
    let factor = BigInt::from(10u8).pow(u32::try_from(digits).unwrap_or_default());
    BigInt::from_signed_bytes_be(&number.to_be_bytes::<32>()) * factor
}

/// Validates the attempt number and time of a device's response, and returns its digest.
///
/// The response must not be older than the request, but a device's clock may be behind the chain's by as much as it may
/// be ahead. Gateways have no such bound, because they may respond with a message that they received earlier.
fn device_digest(frame: &mut Frame<'_>, request: &BoundRequest<'_>, response: &SignedResponse) -> Result<B256> {
    let SignedResponse { attempt, code, resultHash, observedAtMs, .. } = *response;
    if attempt != 0 || observedAtMs > latest_ms(frame) {
        return Err(invalid());
    }
    if observedAtMs.saturating_add(frame.rules().limits.observed_ahead_ms_max)
        < request.stored.created(frame)?.saturating_mul(1_000)
    {
        return Err(invalid_report(ReportFault::StaleResponse));
    }
    digest_in(frame, &DeviceResponse { requestHash: request.hash, code, resultHash, observedAtMs })
}

fn by_device(
    frame: &mut Frame<'_>,
    request: &BoundRequest<'_>,
    call: &IThings::reportCall,
    proof: &Proof,
) -> Result<Vec<Address>> {
    let response = only(frame, call, proof)?;
    let digest = device_digest(frame, request, response)?;
    let key = current_thing(frame, request.stored)?.key(frame)?.ok_or_else(invalid)?.public;
    match signed_by(frame, &key, digest, &response.signature)? {
        true => Ok(Vec::new()),
        false => Err(invalid()),
    }
}

/// Verifies that the signature is a currently valid Entity Attestation Token (RFC 9711) by the thing's key, with the
/// digest as its nonce.
fn by_attestation(
    frame: &mut Frame<'_>,
    request: &BoundRequest<'_>,
    call: &IThings::reportCall,
    proof: &Proof,
) -> Result<Vec<Address>> {
    let response = only(frame, call, proof)?;
    let digest = device_digest(frame, request, response)?;
    if response.signature.len() > frame.rules().limits.signature_bytes_max {
        return Err(invalid());
    }
    let key = current_thing(frame, request.stored)?.key(frame)?.ok_or_else(invalid)?.public;
    let now_s = frame.call().block_timestamp;
    let mut meter = GasMeter(frame);
    let Some(token) = verified(Sign1::parse(&response.signature, &mut meter))? else { return Err(invalid()) };
    if verified(token.verify(&key, &[], &mut meter))?.is_none() {
        return Err(invalid());
    }
    let Some(claims) = verified(Claims::parse(token.payload(), &mut meter))? else { return Err(invalid()) };
    match claims.check_time(now_s).is_ok() && claims.nonces.iter().any(|nonce| nonce.as_slice() == digest.as_slice()) {
        true => Ok(Vec::new()),
        false => Err(invalid()),
    }
}
