//! The wire format of the signed responses that gateways exchange.
//!
//! ```text
//! offset  bytes
//! 0       1      version, 1
//! 1       32     request ID
//! 33      32     request hash
//! 65      4      attempt
//! 69      2      failure code, or 0 for success
//! 71      8      observation time in Unix milliseconds
//! 79      65     signature of the EIP-712 struct ThingResponse: r, s, v (27 or 28)
//! 144     n      result; for Median, abi.encode(int256, int8)
//! ```
//!
//! Integers are big-endian. The signer is recovered from the signature.
use alloy_primitives::{Address, B256, Bytes, Signature, U256, keccak256};
use alloy_signer::SignerSync;
use alloy_signer_local::PrivateKeySigner;
use pervade_bindings::FailureCode;
use pervade_contracts::{Rules, SignedResponse, SigningDomain, ThingResponse, digest};

/// The failure code for a request whose gateways cannot reach a quorum.
pub(crate) const NO_QUORUM: u16 = 6;
const VERSION: u8 = 1;
const SIGNATURE_BYTES: usize = 65;
/// The highest defined failure code.
const CODE_MAX: u16 = FailureCode::UnsupportedForm as u16;
/// The length of all fields before the result.
const HEAD_BYTES: usize = 1 + 32 + 32 + 4 + 2 + 8 + SIGNATURE_BYTES;

/// A gateway's signed response to a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GatewayResponse {
    /// The request ID.
    pub request: U256,
    /// The hash of the request's content and challenge.
    pub request_hash: B256,
    /// The number of the attempt that produced the response, starting at 1.
    pub attempt: u32,
    /// The failure code, or 0 for success.
    pub code: u16,
    /// The result, which is empty for a failure.
    pub result: Bytes,
    /// The observation time in Unix milliseconds.
    pub observed_at_ms: u64,
    /// The signature (r, s, v) of the EIP-712 struct `ThingResponse`.
    pub signature: Bytes,
}

impl GatewayResponse {
    /// Sets the signature of `key`. Returns `None` if signing fails, which does not happen with an in-memory key.
    pub(crate) fn sign(self, key: &PrivateKeySigner, domain: SigningDomain) -> Option<Self> {
        let signature = key.sign_hash_sync(&self.digest(domain)).ok()?;
        Some(Self { signature: signature.as_bytes().to_vec().into(), ..self })
    }

    /// Decodes a response, or returns `None` if the bytes are malformed.
    pub fn decode(message: &[u8]) -> Option<Self> {
        if message.len() > HEAD_BYTES.saturating_add(Rules::LATEST.limits.payload_bytes_max) {
            return None;
        }
        let mut rest = message;
        let mut take = |bytes: usize| -> Option<&[u8]> {
            let (part, others) = rest.split_at_checked(bytes)?;
            rest = others;
            Some(part)
        };
        if take(1)? != [VERSION] {
            return None;
        }
        let request = U256::from_be_slice(take(32)?);
        let request_hash = B256::from_slice(take(32)?);
        let attempt = u32::from_be_bytes(take(4)?.try_into().ok()?);
        let code = u16::from_be_bytes(take(2)?.try_into().ok()?);
        let observed_at_ms = u64::from_be_bytes(take(8)?.try_into().ok()?);
        let signature = Bytes::copy_from_slice(take(SIGNATURE_BYTES)?);
        let result = Bytes::copy_from_slice(rest);
        let is_valid = code == 0 || result.is_empty();
        is_valid.then_some(Self { request, request_hash, attempt, code, result, observed_at_ms, signature })
    }

    /// Encodes the response in its wire format.
    pub fn encode(&self) -> Bytes {
        let mut message = Vec::with_capacity(HEAD_BYTES.saturating_add(self.result.len()));
        message.push(VERSION);
        message.extend_from_slice(&self.request.to_be_bytes::<32>());
        message.extend_from_slice(self.request_hash.as_slice());
        message.extend_from_slice(&self.attempt.to_be_bytes());
        message.extend_from_slice(&self.code.to_be_bytes());
        message.extend_from_slice(&self.observed_at_ms.to_be_bytes());
        message.extend_from_slice(&self.signature);
        message.extend_from_slice(&self.result);
        message.into()
    }

    /// Returns the EIP-712 digest that is signed for the given chain.
    pub fn digest(&self, domain: SigningDomain) -> B256 {
        let signed = ThingResponse {
            requestId: self.request,
            requestHash: self.request_hash,
            attempt: self.attempt,
            code: self.code,
            resultHash: self.result_hash(),
            observedAtMs: self.observed_at_ms,
        };
        digest(&signed, domain)
    }

    /// Returns the Keccak-256 hash of the result.
    pub fn result_hash(&self) -> B256 {
        keccak256(&self.result)
    }

    /// Recovers the signer for the given chain. Returns `None` if the signature is invalid or has a high `s` value
    /// (EIP-2).
    pub fn signer(&self, domain: SigningDomain) -> Option<Address> {
        let signature = Signature::from_raw(&self.signature).ok()?;
        if signature.normalize_s().is_some() {
            return None;
        }
        signature.recover_address_from_prehash(&self.digest(domain)).ok()
    }

    /// Returns whether the chain would accept the response at `now_ms`, in Unix milliseconds. One unacceptable response
    /// invalidates a whole proof.
    ///
    /// The no-quorum code is not acceptable because it is derived from all responses and never reported by a single
    /// gateway.
    pub fn is_acceptable(&self, now_ms: u64) -> bool {
        let is_code = self.code <= CODE_MAX && self.code != NO_QUORUM;
        is_code && self.observed_at_ms <= now_ms.saturating_add(Rules::LATEST.limits.observed_ahead_ms_max)
    }

    /// Converts the response into a proof entry. The result is only included if the chain cannot derive it from the
    /// report.
    pub(crate) fn in_proof(&self, with_result: bool) -> SignedResponse {
        SignedResponse {
            attempt: self.attempt,
            code: self.code,
            result: if with_result { self.result.clone() } else { Bytes::new() },
            resultHash: self.result_hash(),
            observedAtMs: self.observed_at_ms,
            signature: self.signature.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::hex;

    const DOMAIN: SigningDomain = SigningDomain { chain_id: 1337, genesis_hash: B256::repeat_byte(1) };

    fn key() -> PrivateKeySigner {
        PrivateKeySigner::from_bytes(&B256::repeat_byte(7)).unwrap()
    }

    fn response(result: &[u8]) -> GatewayResponse {
        let response = GatewayResponse {
            request: U256::from(5),
            request_hash: B256::repeat_byte(0xab),
            attempt: 2,
            code: 0,
            result: Bytes::copy_from_slice(result),
            observed_at_ms: 1_700_000_000_123,
            signature: Bytes::new(),
        };
        response.sign(&key(), DOMAIN).unwrap()
    }

    #[test]
    fn encoding_matches_golden_bytes() {
        let message = response(b"42").encode();
        let head = "01\
            0000000000000000000000000000000000000000000000000000000000000005\
            abababababababababababababababababababababababababababababababab\
            00000002\
            0000\
            0000018bcfe5687b";
        assert_eq!(hex::encode(&message[..79]), head);
        assert_eq!(&message[144..], b"42");
        assert!(matches!(message[143], 27 | 28));
    }

    #[test]
    fn round_trips_and_recovers_signer_per_chain() {
        let response = response(b"42");
        let read = GatewayResponse::decode(&response.encode()).unwrap();
        assert_eq!(read, response);
        assert_eq!(read.signer(DOMAIN), Some(key().address()));
        for other in [SigningDomain { chain_id: 1338, ..DOMAIN }, SigningDomain { genesis_hash: B256::ZERO, ..DOMAIN }]
        {
            assert_ne!(read.signer(other), Some(key().address()));
        }
        for other in
            [GatewayResponse { attempt: 3, ..read.clone() }, GatewayResponse { request_hash: B256::ZERO, ..read }]
        {
            assert_ne!(other.signer(DOMAIN), Some(key().address()));
        }
    }

    #[test]
    fn enforces_result_size_limit() {
        let encoded = |bytes: usize| response(&vec![1; bytes]).encode();
        assert!(GatewayResponse::decode(&encoded(Rules::LATEST.limits.payload_bytes_max)).is_some());
        assert!(GatewayResponse::decode(&encoded(Rules::LATEST.limits.payload_bytes_max + 1)).is_none());
    }

    #[test]
    fn rejects_future_timestamps_and_invalid_codes() {
        let response = response(b"");
        let at = response.observed_at_ms;
        let now = response.observed_at_ms - Rules::LATEST.limits.observed_ahead_ms_max;
        assert!(response.is_acceptable(now) && response.is_acceptable(at) && !response.is_acceptable(now - 1));
        assert!(!GatewayResponse { observed_at_ms: u64::MAX, ..response.clone() }.is_acceptable(at));
        let counts = |code| GatewayResponse { code, ..response.clone() }.is_acceptable(at);
        let codes: Vec<u16> = (0..=300).filter(|code| counts(*code)).collect();
        assert_eq!(codes, [0, 1, 2, 3, 4, 5, 7, 8, 9]);
    }

    #[test]
    fn rejects_malformed_encodings() {
        let message = response(b"42").encode();
        for end in 0..HEAD_BYTES {
            assert!(GatewayResponse::decode(&message[..end]).is_none(), "{end} bytes");
        }
        let mut failed_with_result = message.to_vec();
        failed_with_result[70] = 1;
        assert!(GatewayResponse::decode(&failed_with_result).is_none());
        let mut other_version = message.to_vec();
        other_version[0] = 2;
        assert!(GatewayResponse::decode(&other_version).is_none());
    }
}
