//! Signs registrations, messages and responses on behalf of a device.
use crate::{Key, KeyError, cose, key::signature};
use alloc::{borrow::ToOwned, format, string::String};
use alloy_primitives::{Address, B256, Bytes, keccak256};
use pervade_contracts::{
    DeviceMessage, DeviceResponse, IThings, Register, RequestContent, SigningDomain, digest, thing_name,
};

/// Encodes a message in the JSON format that gateways read from a broker.
pub fn message_json(message: &IThings::Message) -> String {
    let IThings::Message { thing, sequence, observedAtMs, mappingId, payload, signature } = message;
    format!(
        r#"{{"thing":"{thing}","sequence":{sequence},"observedAtMs":{observedAtMs},"mappingId":"{mappingId}","payload":"{payload}","signature":"{signature}"}}"#
    )
}

/// The encoding of a device's signatures. The chain accepts both.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SignatureFormat {
    /// A plain signature of 64 or 65 bytes.
    Raw,
    /// COSE_Sign1 (RFC 9052) with the digest as its payload.
    Cose,
}

/// The position of a message in a device's history. Take it from a [`Numbering`](crate::Numbering).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MessageNumber {
    /// The thing's generation, which is 1 until the thing is transferred, or retired and registered again.
    pub generation: u64,
    /// The message's sequence number within the generation.
    pub sequence: u64,
}

/// A request as a device has understood it.
///
/// Fill it in from what the device has actually done. The signature is then valid only if that is what the contract
/// asked for, whatever a gateway has forwarded.
#[derive(Debug, Clone, Copy)]
pub struct DeviceRequest<'a> {
    /// The operation that the device performed.
    pub operation: IThings::Operation,
    /// The name of the property or action in the Thing Description.
    pub affordance: &'a str,
    /// The exact JSON text of the request's input, which is empty for a plain read. Gateways pass it in the URI variable
    /// `requestInput`.
    pub input: &'a [u8],
    /// The request's challenge. Gateways pass it in the URI variable `challenge`, and as a command's idempotency key.
    pub challenge: B256,
}

/// A device's identity on a specific chain, with its signing key.
///
/// # Examples
/// ```
/// use alloy_primitives::{Address, B256};
/// use pervade_client::{Device, Ed25519Key, Numbering, SigningDomain, message_json};
///
/// let domain = SigningDomain { chain_id: 1337, genesis_hash: B256::repeat_byte(0x11) };
/// let (owner, key) = (Address::repeat_byte(1), Ed25519Key::new(&B256::repeat_byte(7)));
/// let device = Device::new(owner, "urn:example:thermometer", key, domain);
/// let mut numbering = Numbering::from_boot(0);
/// let message = device.message(numbering.advance(), 1_700_000_000_000, B256::ZERO, b"21.5")?;
/// assert_eq!(message.thing, device.thing());
///
/// // Publish this JSON to a broker that one of the thing's gateways subscribes to.
/// println!("{}", message_json(&message));
/// # Ok::<(), pervade_client::KeyError>(())
/// ```
#[derive(Debug, Clone)]
pub struct Device<K> {
    owner: Address,
    id: String,
    thing: B256,
    key: K,
    domain: SigningDomain,
    format: SignatureFormat,
}

impl<K: Key> Device<K> {
    /// Creates a device that `owner` registers with the given ID, which is a URI.
    pub fn new(owner: Address, id: &str, key: K, domain: SigningDomain) -> Self {
        Self { owner, id: id.to_owned(), thing: thing_name(owner, id), key, domain, format: SignatureFormat::Raw }
    }

    /// Sets the on-chain identifier, which is needed for a transferred thing and for an instance of a fleet.
    /// `pervade_resolveThing` returns it.
    #[must_use]
    pub fn with_thing(self, thing: B256) -> Self {
        Self { thing, ..self }
    }

    /// Sets the signature format. The default is [`SignatureFormat::Raw`].
    #[must_use]
    pub fn with_format(self, format: SignatureFormat) -> Self {
        Self { format, ..self }
    }

    /// Returns the device's ID, as it appears in its Thing Description.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Returns the account that registers the device.
    pub const fn owner(&self) -> Address {
        self.owner
    }

    /// Returns the hash that identifies the thing on chain.
    pub const fn thing(&self) -> B256 {
        self.thing
    }

    /// Returns the call with which the owner registers the device. The call includes the device's signed consent to that
    /// owner. `description` is the Thing Description.
    ///
    /// # Errors
    /// Returns an error if the key fails to sign.
    pub fn registration(&self, description: &[u8]) -> Result<IThings::registerCall, KeyError> {
        let signed = Register { id: self.id.clone(), owner: self.owner };
        Ok(IThings::registerCall {
            id: self.id.clone(),
            keyType: self.key.key_type(),
            key: self.key.public_key(),
            description: Bytes::copy_from_slice(description),
            possession: self.sign(&digest(&signed, self.domain))?,
        })
    }

    /// Signs a message. `observed_at_ms` is in Unix milliseconds. `mapping_id` is the mapping that decodes the payload,
    /// or zero for none.
    ///
    /// # Errors
    /// Returns an error if the key fails to sign.
    pub fn message(
        &self,
        MessageNumber { generation, sequence }: MessageNumber,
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
            signature: self.sign(&digest(&signed, self.domain))?,
        })
    }

    /// Signs the response to a request whose aggregation is `Device`. `code` is zero on success and a failure code
    /// otherwise.
    ///
    /// # Errors
    /// Returns an error if the key fails to sign.
    pub fn sign_response(
        &self,
        request: DeviceRequest<'_>,
        code: u16,
        result: &[u8],
        observed_at_ms: u64,
    ) -> Result<Bytes, KeyError> {
        let content = RequestContent {
            thing: self.thing,
            operation: request.operation as u8,
            affordance: request.affordance.to_owned(),
            input: Bytes::copy_from_slice(request.input),
            challenge: request.challenge,
        };
        let signed = DeviceResponse {
            requestHash: content.hash(),
            code,
            resultHash: keccak256(result),
            observedAtMs: observed_at_ms,
        };
        self.sign(&digest(&signed, self.domain))
    }

    fn sign(&self, digest: &B256) -> Result<Bytes, KeyError> {
        match self.format {
            SignatureFormat::Raw => signature(&self.key, digest),
            SignatureFormat::Cose => cose::sign1(&self.key, digest),
        }
    }
}
