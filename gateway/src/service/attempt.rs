//! One attempt at a request: from the thing's description to what is said to the chain.
use super::{
    chain::{Agreement, BUSY, Chain, Compared, ContentRange, Request},
    last_heard::Heard,
    limits::{READ_PAUSES, REASON_CHARS_MAX},
    provider,
};
use crate::{Bindings, Failure, FailureCode, GatewayError, Input, Response, Thing};
use alloy_primitives::{B256, Bytes, I256, U256, hex::encode_prefixed, keccak256};
use alloy_sol_types::SolValue;
use pervade_chainspec::params::REQUEST_RESULT_BYTES_MAX;
use pervade_contracts::{Fetch, digest};
use pervade_semantics::{number::Decimal, to_i256};
use serde::Deserialize;
use std::ops::RangeInclusive;

/// Failure code: the mapping does not read the answer.
const MAPPING_FAILED: u16 = 8;
/// What a thing can say of itself; the other codes are about gateways.
const CODES_OF_THINGS: RangeInclusive<u16> = FailureCode::Timeout as u16..=FailureCode::TooLarge as u16;
/// Variable of an address that holds the request's id, wherever a form names it.
const REQUEST_VARIABLE: &str = "requestId";
/// Variable of an address that holds the nonce for an attestation token, where a provider of data must prove the answer.
const NONCE_VARIABLE: &str = "nonce";

/// What an attempt came to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Outcome {
    /// Failure code; 0 for a result.
    pub(crate) code: u16,
    /// The result; empty for a failure.
    pub(crate) result: Bytes,
    /// What makes it true without a gateway's word, where there is such.
    pub(crate) own_proof: Option<OwnProof>,
    /// The answer, if the thing said it before it was asked.
    pub(crate) heard: Option<Heard>,
    /// Trying again may help.
    pub(crate) transient: bool,
    /// For the operator; holds no secret.
    pub(crate) reason: String,
}

/// What makes a result true whoever reports it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum OwnProof {
    /// The thing's own signature, or its attestation token.
    SignedByThing {
        /// Unix milliseconds.
        observed_at_ms: u64,
        signature: Bytes,
    },
    /// The result itself: blocks that hash to what was asked for.
    Itself,
}

impl Outcome {
    fn result(result: Vec<u8>) -> Self {
        Self { code: 0, result: result.into(), own_proof: None, heard: None, transient: false, reason: String::new() }
    }

    fn failed(code: u16, reason: impl ToString) -> Self {
        let reason = reason.to_string().chars().take(REASON_CHARS_MAX).collect();
        Self { code, result: Bytes::new(), own_proof: None, heard: None, transient: false, reason }
    }

    /// Depends on this gateway, not on the thing: another gateway may do better.
    pub(crate) fn is_of_this_gateway(&self) -> bool {
        [FailureCode::NotAllowed as u16, FailureCode::UnsupportedForm as u16].contains(&self.code)
    }
}

impl From<Failure> for Outcome {
    fn from(failure: Failure) -> Self {
        Self { transient: failure.transient, ..Self::failed(failure.code as u16, failure.reason) }
    }
}

/// The answer of a thing that signs by itself: a result, or that it failed.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct SignedByThing {
    #[serde(default)]
    code: u16,
    #[serde(default)]
    result: Bytes,
    observed_at_ms: u64,
    signature: Bytes,
}

/// Makes an attempt; with what the thing was last heard to say, if that is its answer.
///
/// # Errors
/// The node does not answer: nothing is known about the thing then.
pub(crate) async fn attempt(
    chain: &Chain,
    bindings: &Bindings,
    request: &Request,
    mut heard: Option<Heard>,
) -> Result<Outcome, GatewayError> {
    if let Some(wanted) = &request.content {
        return Ok(content(bindings, wanted).await.unwrap_or_else(Outcome::from));
    }
    let Some(registered) = chain.thing(request.thing).await? else {
        return Ok(Outcome::failed(FailureCode::Malformed as u16, "the thing is not registered any more"));
    };
    let answer = match &heard {
        Some(heard) => Response { content_type: None, body: heard.body.0.clone(), is_retained: heard.is_retained },
        None => match perform(bindings, request, &registered.description, chain.id).await {
            Ok(answer) => answer,
            Err(failure) => return Ok(failure.into()),
        },
    };
    if answer.is_retained {
        let body = Bytes::copy_from_slice(&answer.body);
        let heard = heard.get_or_insert(Heard { body, at_ms: u64::MAX, is_retained: true, feed: None });
        // The chain remembers longer than this process.
        if let Compared::Same { since_ms } = chain.compare(request.mapping_id, request.thing, &answer.body).await? {
            heard.at_ms = heard.at_ms.min(since_ms);
        }
    }
    let outcome = read(chain, request, &answer).await?;
    if outcome.code == 0
        && let Some(objection) = provider::objection(chain, request, &outcome.result).await?
    {
        return Ok(Outcome::failed(FailureCode::Malformed as u16, objection));
    }
    Ok(Outcome { heard, ..outcome })
}

async fn perform(
    bindings: &Bindings,
    request: &Request,
    description: &str,
    chain_id: u64,
) -> Result<Response, Failure> {
    let thing = Thing::parse(description.as_bytes())?.with_origin(crate::Origin::Chain(request.thing));
    let mut input = Input::parse(&request.input)?;
    input.set_variable(REQUEST_VARIABLE, encode_prefixed(request.request_id.to_be_bytes::<32>()).into());
    if let Some(nonce) = nonce(request, chain_id) {
        input.set_variable(NONCE_VARIABLE, encode_prefixed(nonce).into());
    }
    let key = idempotency_key(request.agreement, request.request_id, (chain_id, request.created.to()));
    bindings.perform(&thing, request.operation.into(), &request.affordance, &input, key).await
}

/// What makes a command that is given twice one command. Every chain counts its requests from 1, and things remember keys for
/// longer than a chain may last: so chain and time are part of it. A thing that signs needs the request's id itself.
fn idempotency_key(agreement: Agreement, id: U256, (chain_id, created): (u64, u64)) -> [u8; 32] {
    match agreement.is_of_thing() {
        true => id.to_be_bytes::<32>(),
        false => keccak256((U256::from(chain_id), U256::from(created), id).abi_encode_params()).0,
    }
}

/// What the chain looks for in the attestation token of a provider.
fn nonce(request: &Request, chain_id: u64) -> Option<B256> {
    request.provider.map(|_| digest(&Fetch { requestId: request.request_id }, chain_id))
}

/// Content, from the operator's gateways of IPFS: `abi.encode(bytes[] blocks)`.
async fn content(bindings: &Bindings, wanted: &ContentRange) -> Result<Outcome, Failure> {
    let found = bindings.content(&wanted.cid, wanted.offset.to(), wanted.length.to()).await?;
    let blocks: Vec<Bytes> = found.blocks.into_iter().map(Bytes::from).collect();
    Ok(Outcome { own_proof: Some(OwnProof::Itself), ..Outcome::result((blocks,).abi_encode_params()) })
}

/// From a raw answer to the result that the request asks for.
async fn read(chain: &Chain, request: &Request, answer: &Response) -> Result<Outcome, GatewayError> {
    let outcome = match request.agreement {
        Agreement::Device | Agreement::Attested => by_thing(&answer.body),
        Agreement::Median if request.mapping_id.is_zero() => number(&answer.body),
        // What proves itself is read by the chain.
        _ if request.mapping_id.is_zero() || request.provider.is_some() => Outcome::result(answer.body.to_vec()),
        _ => mapped(chain, (request.mapping_id, request.thing), &answer.body).await?,
    };
    let most = usize::try_from(request.max_result_bytes).unwrap_or(usize::MAX).min(REQUEST_RESULT_BYTES_MAX);
    if outcome.result.len() > most {
        let reason = format!("the result has {} bytes, {most} are allowed", outcome.result.len());
        return Ok(Outcome::failed(FailureCode::TooLarge as u16, reason));
    }
    Ok(outcome)
}

fn by_thing(body: &[u8]) -> Outcome {
    match serde_json::from_slice::<SignedByThing>(body) {
        Ok(SignedByThing { code, result, observed_at_ms, signature }) => {
            let own_proof = Some(OwnProof::SignedByThing { observed_at_ms, signature });
            match code {
                0 => Outcome { own_proof, ..Outcome::result(result.to_vec()) },
                _ if result.is_empty() && CODES_OF_THINGS.contains(&code) => {
                    Outcome { own_proof, ..Outcome::failed(code, "the thing says so itself") }
                }
                _ => Outcome::failed(FailureCode::Malformed as u16, "a signed failure has another code, or a result"),
            }
        }
        Err(error) => Outcome::failed(FailureCode::Malformed as u16, format!("not a signed answer: {error}")),
    }
}

/// A decimal number in text, as the chain's median wants it.
fn number(body: &[u8]) -> Outcome {
    let malformed = || Outcome::failed(FailureCode::Malformed as u16, "the answer is no decimal number");
    let Ok(text) = std::str::from_utf8(body) else { return malformed() };
    let Ok(decimal) = Decimal::parse(text.trim()) else { return malformed() };
    match (to_i256(decimal.number()), i8::try_from(decimal.exponent())) {
        (Some(number), Ok(exponent)) => Outcome::result(encoded(number, exponent)),
        _ => malformed(),
    }
}

fn encoded(number: I256, exponent: i8) -> Vec<u8> {
    (number, exponent).abi_encode_params()
}

/// Observations, read as the chain reads them, but all as of one time, so that gateways can agree: the chain puts the median of their times
/// in its place.
async fn mapped(chain: &Chain, (mapping, thing): (B256, B256), body: &[u8]) -> Result<Outcome, GatewayError> {
    let mut pauses = READ_PAUSES.into_iter();
    loop {
        let error = match chain.normalize(mapping, thing, body).await {
            Ok(observations) => return Ok(Outcome::result(observations.abi_encode())),
            Err(GatewayError::Refused { code, message, .. }) if code != BUSY => {
                return Ok(Outcome::failed(MAPPING_FAILED, message));
            }
            Err(error) => error,
        };
        let Some(pause) = pauses.next() else { return Err(error) };
        tokio::time::sleep(pause).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::service::node::NodeRpc;
    use alloy_sol_types::SolCall;
    use async_trait::async_trait;
    use pervade_contracts::ISemantics;
    use serde_json::{Value, value::to_raw_value};
    use std::sync::{Arc, Mutex};

    /// A node that refuses with these codes, the last first, and then reads no observations.
    struct Node(Mutex<Vec<i64>>);

    #[async_trait]
    impl NodeRpc for Node {
        async fn call(&self, method: &'static str, _: Value) -> Result<Box<serde_json::value::RawValue>, GatewayError> {
            if method == "eth_chainId" {
                return Ok(to_raw_value("0x1").unwrap());
            }
            let refusal = self.0.lock().unwrap().pop();
            match refusal {
                Some(code) => Err(GatewayError::Refused { method, code, message: "no".to_owned() }),
                None => {
                    Ok(to_raw_value(&Bytes::from(ISemantics::normalizeCall::abi_encode_returns(&Vec::new()))).unwrap())
                }
            }
        }

        async fn news(&self) {}
    }

    #[tokio::test]
    async fn a_busy_node_is_asked_again_and_any_other_refusal_is_the_mappings() {
        for (refusals, code) in
            [(vec![], 0), (vec![BUSY], 0), (vec![3], MAPPING_FAILED), (vec![3, BUSY], MAPPING_FAILED)]
        {
            let chain = Chain::open(Arc::new(Node(Mutex::new(refusals)))).await.unwrap();
            let outcome = mapped(&chain, (B256::ZERO, B256::ZERO), b"42").await.unwrap();
            assert_eq!(outcome.code, code);
        }
    }

    #[test]
    fn commands_of_other_chains_have_other_keys_and_things_that_sign_get_the_requests_id() {
        let id = U256::from(1);
        let key = |chain_id, created| idempotency_key(Agreement::Gateway, id, (chain_id, created));
        assert_eq!(key(1, 1_000), key(1, 1_000));
        assert_ne!(key(1, 1_000), key(2, 1_000), "another chain");
        assert_ne!(key(1, 1_000), key(1, 1_001), "the same one, begun anew");
        assert_ne!(key(1, 1_000), idempotency_key(Agreement::Gateway, U256::from(2), (1, 1_000)));
        for agreement in [Agreement::Device, Agreement::Attested] {
            assert_eq!(idempotency_key(agreement, id, (1, 1_000)), id.to_be_bytes::<32>());
        }
    }

    #[test]
    fn numbers_are_read_exactly() {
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
    fn a_signed_answer_has_result_time_and_signature_and_nothing_else() {
        let outcome = by_thing(br#"{"result": "0x2a", "observedAtMs": 7, "signature": "0x0102"}"#);
        assert_eq!((outcome.code, &outcome.result[..]), (0, &[0x2a][..]));
        assert_eq!(
            outcome.own_proof,
            Some(OwnProof::SignedByThing { observed_at_ms: 7, signature: Bytes::from_static(&[1, 2]) })
        );
        for wrong in
            ["42", r#"{"result": "0x2a"}"#, r#"{"result": "0x", "observedAtMs": 7, "signature": "0x", "x": 1}"#]
        {
            let outcome = by_thing(wrong.as_bytes());
            assert_eq!((outcome.code, outcome.own_proof), (4, None), "{wrong}");
        }
    }

    #[test]
    fn a_thing_may_sign_that_it_failed_but_not_how_gateways_agreed() {
        let outcome = by_thing(br#"{"code": 3, "observedAtMs": 7, "signature": "0x0102"}"#);
        assert_eq!((outcome.code, outcome.result.len(), outcome.own_proof.is_some()), (3, 0, true));
        for wrong in [
            r#"{"code": 6, "observedAtMs": 7, "signature": "0x0102"}"#,
            r#"{"code": 10, "observedAtMs": 7, "signature": "0x0102"}"#,
            r#"{"code": 3, "result": "0x2a", "observedAtMs": 7, "signature": "0x0102"}"#,
        ] {
            let outcome = by_thing(wrong.as_bytes());
            assert_eq!((outcome.code, outcome.own_proof), (4, None), "{wrong}");
        }
    }
}
