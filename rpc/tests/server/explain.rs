//! Tests the explanation of a public device that signs its messages.

use super::{
    browse::{register, send_to_things, things_node},
    harness::config,
};
use alloy_primitives::{B256, Bytes, keccak256};
use alloy_signer::SignerSync;
use alloy_signer_local::PrivateKeySigner;
use pervade_contracts::{DeviceMessage, IThings, digest, thing_name};
use pervade_storage::BlockObservations;
use serde_json::json;

const ID: &str = "urn:dev:press";

#[tokio::test(flavor = "multi_thread")]
async fn accepted_message_without_a_mapping_is_the_cause_until_one_is_rejected() {
    let node = things_node(config(), |_| ()).await;
    node.storage.start_observation_index(1).unwrap();
    register(&node, 0, ID).await;
    node.storage.put_observations(1, &BlockObservations::default()).unwrap();
    let thing = thing_name(node.signer.address(), ID);

    let rejected = "the chain rejected a message";
    let steps = [("forger", rejected), (ID, "names no mapping"), ("forger", rejected)];
    for (sequence, (secret, cause)) in (1..).zip(steps) {
        let payload = Bytes::from_static(b"21");
        let mut message = IThings::Message {
            thing,
            sequence,
            observedAtMs: 1_000,
            mappingId: B256::ZERO,
            payload,
            signature: Bytes::new(),
        };
        let signed = digest(&DeviceMessage::of(&message, 1, keccak256(&message.payload)), node.spec.signing_domain());
        let key = PrivateKeySigner::from_bytes(&keccak256(secret)).unwrap();
        message.signature = key.sign_hash_sync(&signed).unwrap().as_bytes().to_vec().into();
        send_to_things(&node, sequence, &IThings::publishBatchCall { messages: vec![message] }).await;
        node.storage.put_observations(sequence + 1, &BlockObservations::default()).unwrap();

        let path = node.call("pervade_explain", json!([{"thing": thing}])).await;
        let reason = path["stages"].as_array().unwrap().iter().find_map(|stage| stage["problem"]["reason"].as_str());
        assert!(reason.is_some_and(|reason| reason.contains(cause)), "{path}");
    }
}
