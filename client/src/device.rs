//! [`Device`]: a thing that speaks for itself.
use crate::{Key, KeyError, cose, key::signature};
use alloc::{borrow::ToOwned, format, string::String};
use alloy_primitives::{Address, B256, Bytes, U256, keccak256};
use pervade_contracts::{Answer, DeviceMessage, IThings, Register, digest};

/// A message as gateways take it from a broker.
pub fn message_json(message: &IThings::Message) -> String {
    let IThings::Message { thing, sequence, observedAtMs, mappingId, payload, signature } = message;
    format!(
        r#"{{"thing":"{thing}","sequence":{sequence},"observedAtMs":{observedAtMs},"mappingId":"{mappingId}","payload":"{payload}","signature":"{signature}"}}"#
    )
}

/// How a device encodes its signatures. The chain accepts both.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SignatureFormat {
    /// 64 or 65 bytes.
    Raw,
    /// COSE_Sign1 (RFC 9052) with the digest as its payload.
    Cose,
}

/// A thing with its key, on a chain.
#[derive(Debug, Clone)]
pub struct Device<K> {
    id: String,
    key: K,
    chain_id: u64,
    format: SignatureFormat,
}

impl<K: Key> Device<K> {
    /// The thing with this id, a URI.
    pub fn new(id: &str, key: K, chain_id: u64) -> Self {
        Self { id: id.to_owned(), key, chain_id, format: SignatureFormat::Raw }
    }

    /// The same device with another signature format than [`SignatureFormat::Raw`].
    #[must_use]
    pub fn with_format(self, format: SignatureFormat) -> Self {
        Self { format, ..self }
    }

    /// Its id, as its description has it.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Its name on the chain: keccak256 of the id.
    pub fn thing(&self) -> B256 {
        keccak256(&self.id)
    }

    /// The call with which `owner` registers it: the key agrees to that owner. `description` is its Thing Description.
    ///
    /// # Errors
    /// The key does not sign.
    pub fn registration(&self, owner: Address, description: &[u8]) -> Result<IThings::registerCall, KeyError> {
        let signed = Register { id: self.id.clone(), owner };
        Ok(IThings::registerCall {
            id: self.id.clone(),
            keyType: self.key.key_type(),
            key: self.key.public_key(),
            description: Bytes::copy_from_slice(description),
            possession: self.sign(&digest(&signed, self.chain_id))?,
        })
    }

    /// A message. `sequence` counts once in a `generation`, which is 1 until the thing is registered anew; `mapping_id` reads
    /// the payload, zero for none.
    ///
    /// # Errors
    /// The key does not sign.
    pub fn message(
        &self,
        (generation, sequence): (u64, u64),
        observed_at_ms: u64,
        mapping_id: B256,
        payload: &[u8],
    ) -> Result<IThings::Message, KeyError> {
        let signed = DeviceMessage {
            thing: self.thing(),
            generation,
            sequence,
            observedAtMs: observed_at_ms,
            mappingId: mapping_id,
            payloadHash: keccak256(payload),
        };
        Ok(IThings::Message {
            thing: signed.thing,
            sequence,
            observedAtMs: observed_at_ms,
            mappingId: mapping_id,
            payload: Bytes::copy_from_slice(payload),
            signature: self.sign(&digest(&signed, self.chain_id))?,
        })
    }

    /// The signature under an answer of its own (agreement Device): to a request, with a result or a failure code.
    ///
    /// # Errors
    /// The key does not sign.
    pub fn answer(
        &self,
        request_id: U256,
        (code, result): (u16, &[u8]),
        observed_at_ms: u64,
    ) -> Result<Bytes, KeyError> {
        let signed = Answer {
            requestId: request_id,
            attempt: 0,
            code,
            resultHash: keccak256(result),
            observedAtMs: observed_at_ms,
        };
        self.sign(&digest(&signed, self.chain_id))
    }

    fn sign(&self, digest: &B256) -> Result<Bytes, KeyError> {
        match self.format {
            SignatureFormat::Raw => signature(&self.key, digest),
            SignatureFormat::Cose => cose::sign1(&self.key, digest),
        }
    }
}
