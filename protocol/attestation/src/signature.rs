//! A single COSE signature and the supported algorithms.
use crate::{AttestationError, KeyType, Meter, PublicKey, Validity, headers::Headers};
use coset::{
    RegisteredLabelWithPrivate, SignatureContext,
    iana::{self, EnumI64},
};

/// A supported signature algorithm (RFC 9053, 2; RFC 8812; RFC 9864).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Algorithm {
    /// ES256 (-7) and ESP256 (-9): ECDSA over P-256 with SHA-256.
    Es256,
    /// ES256K (-47): ECDSA over secp256k1 with SHA-256.
    Es256k,
    /// EdDSA (-8) and Ed25519 (-19): EdDSA over edwards25519.
    EdDsa,
}

impl Algorithm {
    /// Returns the key type that this algorithm uses.
    pub fn key_type(self) -> KeyType {
        match self {
            Self::Es256 => KeyType::P256,
            Self::Es256k => KeyType::Secp256k1,
            Self::EdDsa => KeyType::Ed25519,
        }
    }

    pub(crate) fn from_label(label: &RegisteredLabelWithPrivate<iana::Algorithm>) -> Result<Self, AttestationError> {
        match label {
            RegisteredLabelWithPrivate::Assigned(iana::Algorithm::ES256 | iana::Algorithm::ESP256) => Ok(Self::Es256),
            RegisteredLabelWithPrivate::Assigned(iana::Algorithm::ES256K) => Ok(Self::Es256k),
            RegisteredLabelWithPrivate::Assigned(iana::Algorithm::EdDSA | iana::Algorithm::Ed25519) => Ok(Self::EdDsa),
            RegisteredLabelWithPrivate::Assigned(other) => {
                Err(AttestationError::UnsupportedAlgorithm { label: Some(other.to_i64()) })
            }
            RegisteredLabelWithPrivate::PrivateUse(label) => {
                Err(AttestationError::UnsupportedAlgorithm { label: Some(*label) })
            }
            RegisteredLabelWithPrivate::Text(_) => Err(AttestationError::UnsupportedAlgorithm { label: None }),
        }
    }
}

/// A COSE signature whose algorithm is protected and supported.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Signature {
    headers: Headers,
    algorithm: Algorithm,
    bytes: Vec<u8>,
}

impl Signature {
    /// Creates a signature from its headers and bytes.
    ///
    /// # Errors
    /// Returns an error if the algorithm is not in the protected header or is not supported.
    pub(crate) fn new(headers: Headers, bytes: Vec<u8>) -> Result<Self, AttestationError> {
        let label = headers.algorithm().ok_or(AttestationError::AlgorithmNotProtected)?;
        let algorithm = Algorithm::from_label(label)?;
        Ok(Self { headers, algorithm, bytes })
    }

    pub(crate) fn algorithm(&self) -> Algorithm {
        self.algorithm
    }

    pub(crate) fn key_id(&self) -> &[u8] {
        self.headers.key_id()
    }

    pub(crate) fn validity(&self) -> Validity {
        self.headers.validity()
    }

    /// Returns whether `key` is a candidate for this signature: the key types match, and so do the key IDs if both are
    /// present.
    pub(crate) fn matches_key(&self, key: &PublicKey, key_id: &[u8]) -> bool {
        let id = self.key_id();
        key.key_type() == self.algorithm.key_type() && (id.is_empty() || key_id.is_empty() || id == key_id)
    }

    /// Verifies the signature over `payload`. `body` holds the message headers for COSE_Sign and is `None` for
    /// COSE_Sign1.
    ///
    /// # Errors
    /// Returns [`AttestationError::Signature`] if the signature is invalid or the key type does not match the
    /// algorithm, or an error if the meter is exhausted.
    pub(crate) fn verify(
        &self,
        body: Option<&Headers>,
        payload: &[u8],
        key: &PublicKey,
        external_aad: &[u8],
        meter: &mut dyn Meter,
    ) -> Result<(), AttestationError> {
        if key.key_type() != self.algorithm.key_type() {
            return Err(AttestationError::Signature);
        }
        let protected = self.headers.protected();
        let (context, body, signer) = match body {
            None => (SignatureContext::CoseSign1, protected, None),
            Some(body) => (SignatureContext::CoseSignature, body.protected(), Some(protected)),
        };
        let signed = coset::sig_structure_data(context, body, signer, external_aad, payload);
        key.verify_message(&signed, &self.bytes, meter)
    }
}
