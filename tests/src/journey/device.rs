//! Signs device messages and gateway responses for the in-process chain.
use super::{
    abi::IThings::{self, KeyType},
    chain::CHAIN_ID,
};
use alloy_primitives::{Address, B256, Bytes, U256, keccak256};
use alloy_signer::SignerSync;
use alloy_signer_local::PrivateKeySigner;
use alloy_sol_types::SolValue;
use pervade_contracts::{DeviceMessage, Register, SignedResponse, ThingResponse, digest};

/// A device with its own key.
#[derive(Debug, Clone)]
pub struct SigningDevice {
    key: PrivateKeySigner,
    id: String,
    chain_id: u64,
}

impl SigningDevice {
    /// Creates a device for a [`super::InProcessChain`], with a key that is derived from `id`.
    pub fn new(id: &str) -> Self {
        Self::on(CHAIN_ID, id)
    }

    /// Creates a device for the chain with the given chain ID.
    ///
    /// # Panics
    /// Panics if the hash of `id` is not a valid key, which is negligibly unlikely.
    pub fn on(chain_id: u64, id: &str) -> Self {
        let key = PrivateKeySigner::from_bytes(&keccak256(id)).expect("a hash is a key");
        Self { key, id: id.to_owned(), chain_id }
    }

    /// Returns the device's on-chain thing ID.
    pub fn thing(&self) -> B256 {
        keccak256(&self.id)
    }

    /// Returns the call with which `owner` registers the device. It has the property `reading` and the action `stop`.
    pub fn register(&self, owner: Address) -> IThings::registerCall {
        let id = &self.id;
        let description = format!(
            r#"{{"@context":"https://www.w3.org/2022/wot/td/v1.1","id":"{id}","title":"Machine",
            "securityDefinitions":{{"n":{{"scheme":"nosec"}}}},"security":"n",
            "properties":{{"reading":{{"forms":[{{"href":"http://machine.example/reading"}}]}}}},
            "actions":{{"stop":{{"forms":[{{"href":"http://machine.example/stop"}}]}}}}}}"#
        );
        IThings::registerCall {
            id: id.clone(),
            keyType: KeyType::Secp256k1,
            key: self.key.credential().verifying_key().to_encoded_point(true).as_bytes().to_vec().into(),
            description: description.into_bytes().into(),
            possession: sign(&self.key, digest(&Register { id: id.clone(), owner }, self.chain_id)),
        }
    }

    /// Returns the call that publishes a signed message for the thing's first generation.
    pub fn message(
        &self,
        sequence: u64,
        observed_at_ms: u64,
        mapping_id: B256,
        payload: &[u8],
    ) -> IThings::publishCall {
        let signed = DeviceMessage {
            thing: self.thing(),
            generation: 1,
            sequence,
            observedAtMs: observed_at_ms,
            mappingId: mapping_id,
            payloadHash: keccak256(payload),
        };
        IThings::publishCall {
            message: IThings::Message {
                thing: self.thing(),
                sequence,
                observedAtMs: observed_at_ms,
                mappingId: mapping_id,
                payload: Bytes::copy_from_slice(payload),
                signature: sign(&self.key, digest(&signed, self.chain_id)),
            },
        }
    }
}

/// Returns the call with which a gateway reports the success of a request with `Gateway` aggregation.
pub fn success_report(
    gateway: &PrivateKeySigner,
    request_id: U256,
    result: &[u8],
    observed_at_ms: u64,
) -> IThings::reportCall {
    let result_hash = keccak256(result);
    let response = ThingResponse {
        requestId: request_id,
        attempt: 1,
        code: 0,
        resultHash: result_hash,
        observedAtMs: observed_at_ms,
    };
    let signed = SignedResponse {
        attempt: 1,
        code: 0,
        result: Bytes::new(),
        resultHash: result_hash,
        observedAtMs: observed_at_ms,
        signature: sign(gateway, digest(&response, CHAIN_ID)),
    };
    let proof = (gateway.address(), vec![signed]).abi_encode_params().into();
    IThings::reportCall { requestId: request_id, code: 0, result: Bytes::copy_from_slice(result), proof }
}

fn sign(key: &PrivateKeySigner, digest: B256) -> Bytes {
    key.sign_hash_sync(&digest).expect("a local key signs any hash").as_bytes().to_vec().into()
}
