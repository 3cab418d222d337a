//! Executes one attempt at a request and converts the device's response into a result for the chain.
use super::{
    chain::{Aggregation, BUSY, Chain, ContentRange, ThingRequest},
    content::{ContentProof, ContentSegment, prove},
    limits::{MAPPING_RETRY_DELAYS, REASON_CHARS_MAX},
    message_cache::{CachedBody, CachedMessage},
    ownership::ServedRequest,
    provider,
};
use crate::{GatewayError, chain::operation_of};
use alloy_primitives::{B256, Bytes, I256, hex::encode_prefixed};
use alloy_sol_types::SolValue;
use pervade_bindings::{
    BindingResponse, Bindings, DescriptionOrigin, Failure, FailureCode, Handover, Input, Principal, Thing,
};
use pervade_contracts::{Fetch, Rules, SigningDomain, digest};
use pervade_semantics::{number::Decimal, to_i256};
use serde::Deserialize;
use std::{ops::RangeInclusive, time::Duration};

/// The failure code for a response that the mapping cannot decode.
const MAPPING_FAILED: u16 = 8;
/// The failure codes that a device may sign itself. The other codes describe gateways.
const DEVICE_FAILURE_CODES: RangeInclusive<u16> = FailureCode::Timeout as u16..=FailureCode::TooLarge as u16;
/// The URI template variable that holds the request ID.
const REQUEST_VARIABLE: &str = "requestId";
/// The URI template variable that holds the request's challenge, which a device needs to sign its response.
const CHALLENGE_VARIABLE: &str = "challenge";
/// The URI template variable that holds the exact text of the request's input, which the device's signature covers.
const INPUT_VARIABLE: &str = "requestInput";
/// The URI template variable that holds the attestation token nonce, for requests that a data provider must prove.
const NONCE_VARIABLE: &str = "nonce";

/// The outcome of one attempt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct AttemptOutcome {
    /// The failure code, or 0 for success.
    pub(crate) code: u16,
    /// The result, which is empty for a failure.
    pub(crate) result: Bytes,
    /// The proof that makes gateway signatures unnecessary, if there is one.
    pub(crate) self_proof: Option<SelfProof>,
    /// The underlying message, if the device published it before the request.
    pub(crate) cached: Option<CachedMessage>,
    /// Whether a retry may succeed.
    pub(crate) transient: bool,
    /// The time for which the device wants no retry, if it has named one.
    pub(crate) retry_after: Option<Duration>,
    /// A description of the failure for the operator. It never contains secrets.
    pub(crate) reason: String,
}

/// A proof of a result that does not depend on the reporting gateway.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum SelfProof {
    /// The device's signature or attestation token.
    SignedByThing {
        /// The observation time in Unix milliseconds.
        observed_at_ms: u64,
        signature: Bytes,
    },
    /// The result proves itself because it consists of blocks that hash to the requested CID.
    ContentHash {
        /// The segments that the chain must verify first.
        segments: Vec<ContentSegment>,
    },
}

impl AttemptOutcome {
    fn result(result: Vec<u8>) -> Self {
        Self {
            code: 0,
            result: result.into(),
            self_proof: None,
            cached: None,
            transient: false,
            retry_after: None,
            reason: String::new(),
        }
    }

    fn failed(code: u16, reason: impl ToString) -> Self {
        let reason = reason.to_string().chars().take(REASON_CHARS_MAX).collect();
        Self { code, result: Bytes::new(), self_proof: None, cached: None, transient: false, retry_after: None, reason }
    }

    /// Returns whether the failure is specific to this gateway, so that another gateway may succeed.
    pub(crate) fn is_gateway_specific(&self) -> bool {
        [FailureCode::NotAllowed as u16, FailureCode::UnsupportedForm as u16].contains(&self.code)
    }
}

impl From<Failure> for AttemptOutcome {
    fn from(failure: Failure) -> Self {
        Self {
            transient: failure.transient,
            retry_after: failure.retry_after,
            ..Self::failed(failure.code as u16, failure.reason)
        }
    }
}

/// The response of a device that signs its own result or failure.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct DeviceResponse {
    #[serde(default)]
    code: u16,
    #[serde(default)]
    result: Bytes,
    observed_at_ms: u64,
    signature: Bytes,
}

/// Makes one attempt. If `cached` is set, it is used as the response and the device is not contacted.
///
/// # Errors
/// Returns an error if a call to the node fails. The attempt has no outcome in that case.
pub(crate) async fn attempt(
    chain: &Chain,
    bindings: &Bindings,
    request: &ThingRequest,
    served: &ServedRequest,
    mut cached: Option<CachedMessage>,
    handover: Handover,
) -> Result<AttemptOutcome, GatewayError> {
    if let Some(range) = &request.content {
        return content(chain, bindings, served.principal, range).await;
    }
    let response = match perform(bindings, request, served, cached.as_ref(), chain.domain, handover).await {
        Ok(response) => response,
        Err(failure) => return Ok(failure.into()),
    };
    if response.is_retained {
        let body = CachedBody::from_slice(&response.body);
        let cached = cached.get_or_insert(CachedMessage { body, at_ms: u64::MAX, is_retained: true, feed: None });
        // The chain may have seen this retained value before this process started.
        if let Some(since_ms) = chain.known_since_ms(request.mapping_id, request.thing, &response.body).await? {
            cached.at_ms = cached.at_ms.min(since_ms);
        }
    }
    let outcome = to_result(chain, request, &response).await?;
    if outcome.code == 0
        && let Some(proof_error) = provider::proof_error(chain, request, &outcome.result).await?
    {
        return Ok(AttemptOutcome::failed(FailureCode::Malformed as u16, proof_error));
    }
    Ok(AttemptOutcome { cached, ..outcome })
}

async fn perform(
    bindings: &Bindings,
    request: &ThingRequest,
    served: &ServedRequest,
    cached: Option<&CachedMessage>,
    domain: SigningDomain,
    handover: Handover,
) -> Result<BindingResponse, Failure> {
    let thing = Thing::parse(served.description.as_bytes())?.with_origin(DescriptionOrigin::Owner(served.principal));
    if let Some(cached) = cached {
        bindings.check(&thing, operation_of(request), &request.affordance).await?;
        return Ok(BindingResponse {
            content_type: None,
            body: cached.body.to_vec().into(),
            is_retained: cached.is_retained,
        });
    }
    let mut input = Input::parse(&request.input)?;
    input.set_variable(REQUEST_VARIABLE, encode_prefixed(request.request_id.to_be_bytes::<32>()).into());
    input.set_variable(CHALLENGE_VARIABLE, encode_prefixed(request.challenge).into());
    input.set_variable(INPUT_VARIABLE, String::from_utf8_lossy(&request.input).into());
    if request.provider.is_some() {
        let nonce = digest(&Fetch { requestHash: request.request_hash }, domain);
        input.set_variable(NONCE_VARIABLE, encode_prefixed(nonce).into());
    }
    // The challenge is unique across requests and chains, so it is also the idempotency key.
    let operation = operation_of(request);
    let mut response =
        bindings.perform_with(&thing, operation, &request.affordance, &input, request.challenge.0, handover).await?;
    // A state, such as a LoRaWAN uplink with its metadata, confirms a command even if it does not fit into the result.
    let is_raw =
        request.aggregation == Aggregation::Gateway && request.mapping_id.is_zero() && request.provider.is_none();
    if operation.is_command()
        && is_raw
        && response.body.len() > result_bytes_max(request)
        && Bindings::has_command_patterns(&thing, operation, &request.affordance)?
    {
        response.body.clear();
    }
    Ok(response)
}

fn result_bytes_max(request: &ThingRequest) -> usize {
    usize::try_from(request.max_result_bytes).unwrap_or(usize::MAX).min(Rules::LATEST.limits.request_result_bytes_max)
}

/// Fetches content from the configured IPFS gateways. The result is `abi.encode(bytes[] blocks)`.
async fn content(
    chain: &Chain,
    bindings: &Bindings,
    principal: Principal,
    range: &ContentRange,
) -> Result<AttemptOutcome, GatewayError> {
    let found = match bindings.content(principal, &range.cid, range.offset.to(), range.length.to()).await {
        Ok(found) => found,
        Err(failure) => return Ok(failure.into()),
    };
    let blocks: Vec<&[u8]> = found.iter().map(AsRef::as_ref).collect();
    let Some(ContentProof { result, segments }) = prove(chain, range, &blocks).await? else {
        let reason = "the proof does not fit into a report; request a range within one chunk, as FileClient.sol does. \
                      Chunks above 256 KiB need raw leaves, SHA-256 and protocol version 4";
        return Ok(AttemptOutcome::failed(FailureCode::TooLarge as u16, reason));
    };
    Ok(AttemptOutcome { self_proof: Some(SelfProof::ContentHash { segments }), ..AttemptOutcome::result(result) })
}

/// Converts a raw response into the result format that the request requires.
async fn to_result(
    chain: &Chain,
    request: &ThingRequest,
    response: &BindingResponse,
) -> Result<AttemptOutcome, GatewayError> {
    let outcome = match request.aggregation {
        Aggregation::Device | Aggregation::Attested => parse_signed_response(&response.body, request.created.to()),
        Aggregation::Median if request.mapping_id.is_zero() => number(&response.body),
        // The chain decodes a provider's response itself, after verifying it.
        _ if request.mapping_id.is_zero() || request.provider.is_some() => {
            AttemptOutcome::result(response.body.to_vec())
        }
        _ => apply_mapping(chain, request.mapping_id, request.thing, &response.body).await?,
    };
    let bytes_max = result_bytes_max(request);
    if outcome.result.len() > bytes_max {
        let reason = format!("result has {} bytes, but the limit is {bytes_max}", outcome.result.len());
        return Ok(AttemptOutcome::failed(FailureCode::TooLarge as u16, reason));
    }
    Ok(outcome)
}

/// Parses a device's signed response to a request that was created at `created`, in Unix seconds.
fn parse_signed_response(body: &[u8], created: u64) -> AttemptOutcome {
    let earliest_ms = created.saturating_mul(1_000).saturating_sub(Rules::LATEST.limits.observed_ahead_ms_max);
    match serde_json::from_slice::<DeviceResponse>(body) {
        Ok(DeviceResponse { observed_at_ms, .. }) if observed_at_ms < earliest_ms => AttemptOutcome::failed(
            FailureCode::Malformed as u16,
            format!("observedAtMs is {observed_at_ms}, before the request at {created} s; set the device's clock"),
        ),
        Ok(DeviceResponse { code, result, observed_at_ms, signature }) => {
            let self_proof = Some(SelfProof::SignedByThing { observed_at_ms, signature });
            match code {
                0 => AttemptOutcome { self_proof, ..AttemptOutcome::result(result.to_vec()) },
                _ if result.is_empty() && DEVICE_FAILURE_CODES.contains(&code) => {
                    AttemptOutcome { self_proof, ..AttemptOutcome::failed(code, "device reported a signed failure") }
                }
                _ => AttemptOutcome::failed(
                    FailureCode::Malformed as u16,
                    "signed failure has an invalid code or contains a result",
                ),
            }
        }
        Err(error) => {
            AttemptOutcome::failed(FailureCode::Malformed as u16, format!("invalid signed response: {error}"))
        }
    }
}

/// Parses a decimal number from text and encodes it for `Median` aggregation.
fn number(body: &[u8]) -> AttemptOutcome {
    let malformed = || AttemptOutcome::failed(FailureCode::Malformed as u16, "response is not a decimal number");
    let Ok(text) = std::str::from_utf8(body) else { return malformed() };
    let Ok(decimal) = Decimal::parse(text.trim()) else { return malformed() };
    match (to_i256(decimal.number()), i8::try_from(decimal.exponent())) {
        (Some(number), Ok(exponent)) => AttemptOutcome::result(encoded(number, exponent)),
        _ => malformed(),
    }
}

fn encoded(number: I256, exponent: i8) -> Vec<u8> {
    (number, exponent).abi_encode_params()
}

/// Decodes a response into observations with the chain's own mapping logic.
///
/// All gateways use the same placeholder time, so that their results are identical. The chain replaces it with the
/// median of their observation times.
async fn apply_mapping(chain: &Chain, mapping: B256, thing: B256, body: &[u8]) -> Result<AttemptOutcome, GatewayError> {
    let mut delays = MAPPING_RETRY_DELAYS.into_iter();
    loop {
        let error = match chain.normalize(mapping, thing, body).await {
            Ok(observations) => return Ok(AttemptOutcome::result(observations.abi_encode())),
            Err(GatewayError::Rpc { code, message, .. }) if code != BUSY => {
                return Ok(AttemptOutcome::failed(MAPPING_FAILED, message));
            }
            Err(error) => error,
        };
        let Some(delay) = delays.next() else { return Err(error) };
        tokio::time::sleep(delay).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::NodeRpc;
    use alloy_sol_types::SolCall;
    use async_trait::async_trait;
    use pervade_contracts::ISemantics;
    use serde_json::{Value, value::to_raw_value};
    use std::sync::{Arc, Mutex};

    /// A mock node that fails with these error codes, last one first, and then returns no observations.
    struct MockNode(Mutex<Vec<i64>>);

    #[async_trait]
    impl NodeRpc for MockNode {
        async fn call(&self, method: &'static str, _: Value) -> Result<Box<serde_json::value::RawValue>, GatewayError> {
            if method == "pervade_signingDomain" {
                return Ok(to_raw_value(&pervade_rpc_types::TypedDataDomain::default()).unwrap());
            }
            let error_code = self.0.lock().unwrap().pop();
            match error_code {
                Some(code) => Err(GatewayError::Rpc { method, code, message: "no".to_owned() }),
                None => {
                    Ok(to_raw_value(&Bytes::from(ISemantics::normalizeCall::abi_encode_returns(&Vec::new()))).unwrap())
                }
            }
        }

        async fn wait_for_activity(&self) {}
    }

    #[tokio::test]
    async fn retries_busy_node_and_treats_other_errors_as_mapping_failure() {
        for (error_codes, code) in
            [(vec![], 0), (vec![BUSY], 0), (vec![3], MAPPING_FAILED), (vec![3, BUSY], MAPPING_FAILED)]
        {
            let chain = Chain::open(Arc::new(MockNode(Mutex::new(error_codes)))).await.unwrap();
            let outcome = apply_mapping(&chain, B256::ZERO, B256::ZERO, b"42").await.unwrap();
            assert_eq!(outcome.code, code);
        }
    }

    #[test]
    fn signed_response_must_not_predate_its_request() {
        let code = |time_ms: u64| {
            parse_signed_response(format!(r#"{{"observedAtMs": {time_ms}, "signature": "0x01"}}"#).as_bytes(), 100).code
        };
        assert_eq!(
            (
                code(100_000 - Rules::LATEST.limits.observed_ahead_ms_max),
                code(99_999 - Rules::LATEST.limits.observed_ahead_ms_max)
            ),
            (0, 4)
        );
    }

    #[test]
    fn parses_decimals_exactly() {
        for (text, expected) in [("12.50", (1250, -2)), (" -3\n", (-3, 0)), ("1e3", (1, 3))] {
            let outcome = number(text.as_bytes());
            let (number, exponent) = <(I256, i8)>::abi_decode_params(&outcome.result).unwrap();
            let scale = |(number, exponent): (i128, i32)| number * 10i128.pow((exponent + 4) as u32);
            let read = (i128::try_from(number).unwrap(), i32::from(exponent));
            assert_eq!(scale(read), scale(expected), "{text}");
        }
        for text in ["", "twelve", "\"12\"", "1e999", "{}"] {
            assert_eq!(number(text.as_bytes()).code, 4, "{text}");
        }
    }

    #[test]
    fn signed_response_requires_exact_fields() {
        let outcome = parse_signed_response(br#"{"result": "0x2a", "observedAtMs": 7, "signature": "0x0102"}"#, 0);
        assert_eq!((outcome.code, &outcome.result[..]), (0, &[0x2a][..]));
        assert_eq!(
            outcome.self_proof,
            Some(SelfProof::SignedByThing { observed_at_ms: 7, signature: Bytes::from_static(&[1, 2]) })
        );
        for invalid in
            ["42", r#"{"result": "0x2a"}"#, r#"{"result": "0x", "observedAtMs": 7, "signature": "0x", "x": 1}"#]
        {
            let outcome = parse_signed_response(invalid.as_bytes(), 0);
            assert_eq!((outcome.code, outcome.self_proof), (4, None), "{invalid}");
        }
    }

    #[test]
    fn device_may_sign_only_device_failure_codes() {
        let outcome = parse_signed_response(br#"{"code": 3, "observedAtMs": 7, "signature": "0x0102"}"#, 0);
        assert_eq!((outcome.code, outcome.result.len(), outcome.self_proof.is_some()), (3, 0, true));
        for invalid in [
            r#"{"code": 6, "observedAtMs": 7, "signature": "0x0102"}"#,
            r#"{"code": 10, "observedAtMs": 7, "signature": "0x0102"}"#,
            r#"{"code": 3, "result": "0x2a", "observedAtMs": 7, "signature": "0x0102"}"#,
        ] {
            let outcome = parse_signed_response(invalid.as_bytes(), 0);
            assert_eq!((outcome.code, outcome.self_proof), (4, None), "{invalid}");
        }
    }
}
