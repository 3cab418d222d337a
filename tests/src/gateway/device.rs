//! A simulated device with a key and a Thing Description, which signs its messages.
use super::AccountClient;
use alloy_primitives::{Address, B256, Bytes, keccak256};
use alloy_signer::SignerSync;
use alloy_signer_local::PrivateKeySigner;
use pervade_contracts::{DeviceMessage, IThings, Register, SigningDomain, digest, thing_name};
use serde_json::{Value, json};
use std::time::{SystemTime, UNIX_EPOCH};

/// The expiry of a grant that never expires.
const FOREVER: u64 = u64::MAX;

/// A simulated device with a secp256k1 key.
#[derive(Debug, Clone)]
pub struct SimulatedDevice {
    name: String,
    key: PrivateKeySigner,
    owner: Address,
    domain: SigningDomain,
}

impl SimulatedDevice {
    /// Creates the device `urn:dev:NAME` of `owner`, with a key that is derived from its name.
    pub fn new(owner: &AccountClient, name: &str) -> Self {
        let key = PrivateKeySigner::from_bytes(&keccak256(name)).expect("a hash is a key");
        Self { name: name.to_owned(), key, owner: owner.address(), domain: owner.domain }
    }

    /// Returns the `id` of the device's Thing Description.
    pub fn urn(&self) -> String {
        format!("urn:dev:{}", self.name)
    }

    /// Returns the device's on-chain thing ID.
    pub fn id(&self) -> B256 {
        thing_name(self.owner, &self.urn())
    }

    /// Returns the compressed public key (33 bytes).
    pub fn public_key(&self) -> Vec<u8> {
        self.key.credential().verifying_key().to_encoded_point(true).as_bytes().to_vec()
    }

    /// Signs a digest and returns the 65-byte signature.
    ///
    /// # Errors
    /// Returns an error if signing fails, which does not happen with an in-memory key.
    pub fn sign(&self, digest: B256) -> eyre::Result<Vec<u8>> {
        Ok(self.key.sign_hash_sync(&digest)?.as_bytes().to_vec())
    }

    /// Returns a Thing Description with the mandatory fields and the given affordances.
    pub fn description(&self, affordances: &Value) -> Bytes {
        let mut description = json!({
            "@context": "https://www.w3.org/2022/wot/td/v1.1",
            "id": self.urn(),
            "title": self.name,
            "securityDefinitions": { "open": { "scheme": "nosec" } },
            "security": "open",
        });
        if let (Some(all), Some(more)) = (description.as_object_mut(), affordances.as_object()) {
            all.extend(more.clone());
        }
        description.to_string().into_bytes().into()
    }

    /// Returns the call with which its owner registers the device.
    ///
    /// # Errors
    /// Returns an error if signing fails, which does not happen with an in-memory key.
    pub fn registration(&self, affordances: &Value) -> eyre::Result<IThings::registerCall> {
        let signed = Register { id: self.urn(), owner: self.owner };
        Ok(IThings::registerCall {
            id: self.urn(),
            keyType: IThings::KeyType::Secp256k1,
            key: self.public_key().into(),
            description: self.description(affordances),
            possession: self.sign(digest(&signed, self.domain))?.into(),
        })
    }

    /// Registers the device for `owner` and assigns its gateways.
    ///
    /// # Errors
    /// Returns an error if a transaction reverts.
    pub async fn register(
        &self,
        owner: &mut AccountClient,
        affordances: &Value,
        gateways: &[Address],
    ) -> eyre::Result<()> {
        let registration = self.registration(affordances)?;
        owner.things(&registration).await?;
        let assign = IThings::assignGatewaysCall { thing: self.id(), gateways: gateways.to_vec() };
        owner.things(&assign).await.map(drop)
    }

    /// Lets the results of requests that one of its gateways attests update the device's latest values.
    ///
    /// # Errors
    /// Returns an error if the transaction reverts.
    pub async fn trust_gateways(&self, owner: &mut AccountClient) -> eyre::Result<()> {
        owner
            .things(&IThings::setMinTrustLevelCall { thing: self.id(), minimum: IThings::TrustLevel::Gateway })
            .await
            .map(drop)
    }

    /// Grants `consumer` all operations on the device.
    ///
    /// # Errors
    /// Returns an error if the transaction reverts.
    pub async fn grant(&self, owner: &mut AccountClient, consumer: Address) -> eyre::Result<()> {
        let grant = IThings::grantCall { thing: self.id(), consumer, operations: 0b1111, expiry: FOREVER };
        owner.things(&grant).await.map(drop)
    }

    /// Returns a signed JSON message with the current time and no mapping.
    pub fn message(&self, sequence: u64, payload: &[u8]) -> Value {
        self.signed_json(sequence, now_ms(), B256::ZERO, payload)
    }

    /// Returns a signed message in the JSON format that gateways accept.
    pub fn signed_json(&self, sequence: u64, observed_at_ms: u64, mapping_id: B256, payload: &[u8]) -> Value {
        as_json(&self.signed(sequence, observed_at_ms, mapping_id, payload))
    }

    /// Returns a signed message as the ABI struct that the Things precompile accepts.
    ///
    /// # Panics
    /// Panics if signing fails, which does not happen with an in-memory key.
    pub fn signed(&self, sequence: u64, observed_at_ms: u64, mapping_id: B256, payload: &[u8]) -> IThings::Message {
        let signed = DeviceMessage {
            thing: self.id(),
            generation: 1,
            sequence,
            observedAtMs: observed_at_ms,
            mappingId: mapping_id,
            payloadHash: keccak256(payload),
        };
        IThings::Message {
            thing: self.id(),
            sequence,
            observedAtMs: observed_at_ms,
            mappingId: mapping_id,
            payload: Bytes::copy_from_slice(payload),
            signature: self.sign(digest(&signed, self.domain)).expect("a key in memory signs").into(),
        }
    }
}

/// Encodes a message in the JSON format that gateways accept.
pub(super) fn as_json(message: &IThings::Message) -> Value {
    json!({
        "thing": message.thing,
        "sequence": message.sequence,
        "observedAtMs": message.observedAtMs,
        "mappingId": message.mappingId,
        "payload": message.payload,
        "signature": message.signature,
    })
}

/// Returns the current Unix time in milliseconds.
pub fn now_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}
