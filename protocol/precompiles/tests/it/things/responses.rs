//! Signs and reports responses to requests.
use super::{OTHER, RELAYER, send};
use alloy_primitives::{B256, Bytes, U256, keccak256};
use alloy_signer::SignerSync;
use alloy_signer_local::PrivateKeySigner;
use alloy_sol_types::SolValue;
use pervade_contracts::{Custody, DeviceResponse, IThings, SignedResponse, ThingResponse, digest};
use pervade_evm_ext::test_utils::{DOMAIN, Failure, Harness, START};

/// A response that is signed when it is reported, because the signature depends on the stored request.
#[derive(Clone)]
pub(super) struct Response {
    signer: PrivateKeySigner,
    id: U256,
    /// The entry of the proof, without its signature.
    pub(super) fields: SignedResponse,
}

impl Response {
    pub(super) fn digest(&self, request_hash: B256) -> B256 {
        let SignedResponse { attempt, code, resultHash: result, observedAtMs: time, .. } = self.fields;
        match attempt {
            0 => digest(
                &DeviceResponse { requestHash: request_hash, code, resultHash: result, observedAtMs: time },
                DOMAIN,
            ),
            _ => digest(
                &ThingResponse {
                    requestId: self.id,
                    requestHash: request_hash,
                    attempt,
                    code,
                    resultHash: result,
                    observedAtMs: time,
                },
                DOMAIN,
            ),
        }
    }

    pub(super) fn signed_for(&self, request_hash: B256) -> SignedResponse {
        let signature = self.signer.sign_hash_sync(&self.digest(request_hash)).unwrap();
        SignedResponse { signature: signature.as_bytes().to_vec().into(), ..self.fields.clone() }
    }
}

/// Returns the response of a gateway.
pub(super) fn response(signer: &PrivateKeySigner, id: U256, code: u16, result: &[u8]) -> Response {
    let fields = SignedResponse {
        attempt: 1,
        code,
        result: Bytes::copy_from_slice(result),
        resultHash: keccak256(result),
        observedAtMs: START * 1_000,
        signature: Bytes::new(),
    };
    Response { signer: signer.clone(), id, fields }
}

pub(super) fn device_response(signer: &PrivateKeySigner, id: U256, code: u16, result: &[u8]) -> Response {
    let mut response = response(signer, id, code, result);
    response.fields.attempt = 0;
    response
}

/// Returns the call with which a gateway takes custody of a request that has this hash.
pub(super) fn custody(signer: &PrivateKeySigner, id: U256, request_hash: B256) -> IThings::queueCall {
    let signature = signer.sign_hash_sync(&digest(&Custody { requestHash: request_hash }, DOMAIN)).unwrap();
    IThings::queueCall { requestId: id, signature: signature.as_bytes().to_vec().into() }
}

pub(super) fn report(
    harness: &mut Harness,
    id: U256,
    code: u16,
    result: &[u8],
    responses: Vec<Response>,
) -> Result<(), Failure> {
    let signed = responses.iter().map(|response| response.signed_for(harness.request_hash(response.id))).collect();
    report_signed(harness, id, code, result, signed)
}

pub(super) fn report_signed(
    harness: &mut Harness,
    id: U256,
    code: u16,
    result: &[u8],
    responses: Vec<SignedResponse>,
) -> Result<(), Failure> {
    let proof = (OTHER, responses).abi_encode_params().into();
    let call = IThings::reportCall { requestId: id, code, result: Bytes::copy_from_slice(result), proof };
    send(harness, RELAYER, &call).map(|_| ())
}
