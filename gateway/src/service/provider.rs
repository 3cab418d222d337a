//! Answers that a provider of the Contract Database must prove: looked at before gateways say that the thing gave them. The chain
//! would refuse the report, and the contract would hear of a timeout.
use super::chain::{Chain, Request};
use crate::GatewayError;
use pervade_contracts::{Fetch, IContractDatabase::ProviderKind, digest};
use pervade_evidence::{EvidenceError, Policy, PublicKey, Tally, verify_quorum, verify_signed};

/// Why the chain would not take an answer for the provider's word; `None` if it would, or if the request names no provider.
///
/// # Errors
/// The node does not answer.
pub(super) async fn objection(chain: &Chain, request: &Request, answer: &[u8]) -> Result<Option<String>, GatewayError> {
    let Some(provider) = request.provider else { return Ok(None) };
    let provider = chain.provider(provider).await?;
    let now_s = chain.head().await?.timestamp.to();
    let nonce = digest(&Fetch { requestId: request.request_id }, chain.id);
    let keys: Result<Vec<_>, EvidenceError> = provider.keys.iter().map(|key| PublicKey::from_cose(key)).collect();
    let mut meter = Tally::default();
    let proved = match provider.kind {
        ProviderKind::Signed => keys.and_then(|keys| verify_signed(&keys, answer, &mut meter)).map(drop),
        ProviderKind::Quorum => keys.and_then(|keys| verify_quorum(&keys, answer, &mut meter)).map(drop),
        ProviderKind::Attested => Policy::parse(&provider.policy, &mut meter)
            .and_then(|policy| policy.verify(answer, nonce.as_slice(), now_s, &mut meter))
            .map(drop),
        _ => Ok(()),
    };
    Ok(proved.err().map(|error| format!("the provider's word does not hold: {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::service::{
        chain::{Agreement, RequestOperation},
        node::NodeRpc,
    };
    use alloy_primitives::{Address, B256, Bytes, U64, U256};
    use alloy_sol_types::SolCall;
    use async_trait::async_trait;
    use ed25519_dalek::{Signer, SigningKey};
    use pervade_contracts::IContractDatabase;
    use serde_json::{Value, json};
    use std::sync::Arc;

    /// A chain that has one provider, with this key.
    struct Node(SigningKey);

    #[async_trait]
    impl NodeRpc for Node {
        async fn call(&self, method: &'static str, _: Value) -> Result<Box<serde_json::value::RawValue>, GatewayError> {
            let key =
                [&[0xa4, 1, 1, 3, 0x27, 0x20, 6, 0x21, 0x58, 0x20][..], self.0.verifying_key().as_bytes()].concat();
            let provider = IContractDatabase::providerOfReturn {
                owner: Address::ZERO,
                kind: ProviderKind::Signed,
                thing: B256::ZERO,
                keys: vec![key.into()],
                policy: Bytes::new(),
            };
            let answer = match method {
                "eth_chainId" => json!("0x1"),
                "eth_call" => json!(Bytes::from(IContractDatabase::providerOfCall::abi_encode_returns(&provider))),
                _ => json!({ "number": "0x1", "timestamp": "0x1" }),
            };
            Ok(serde_json::value::to_raw_value(&answer).unwrap())
        }

        async fn news(&self) {}
    }

    /// COSE_Sign1 of four bytes, with EdDSA.
    fn signed(key: &SigningKey) -> Vec<u8> {
        let protected = [0x43, 0xa1, 1, 0x27];
        let payload = [0x44, 2, 1, 0x2e, 5];
        let to_sign = [&[0x84, 0x6a][..], b"Signature1", &protected, &[0x40], &payload].concat();
        let signature = key.sign(&to_sign).to_bytes();
        [&[0xd2, 0x84][..], &protected, &[0xa0], &payload, &[0x58, 0x40], &signature].concat()
    }

    #[tokio::test]
    async fn an_answer_that_the_provider_did_not_sign_is_no_answer() {
        let (key, stranger) = (SigningKey::from_bytes(&[1; 32]), SigningKey::from_bytes(&[2; 32]));
        let chain = Chain::open(Arc::new(Node(key.clone()))).await.unwrap();
        let mut request = Request {
            request_id: U256::ONE,
            thing: B256::ZERO,
            operation: RequestOperation::ReadProperty,
            affordance: "price".into(),
            input: Bytes::new(),
            mapping_id: B256::ZERO,
            agreement: Agreement::Gateway,
            created: U64::ZERO,
            deadline: U64::from(9),
            max_attempts: 1,
            max_result_bytes: 1_024,
            status: crate::service::chain::Status::Pending,
            gateways: Vec::new(),
            provider: Some(B256::ZERO),
            content: None,
        };
        assert_eq!(objection(&chain, &request, &signed(&key)).await.unwrap(), None);
        for wrong in [signed(&stranger), b"42".to_vec()] {
            let objection = objection(&chain, &request, &wrong).await.unwrap().unwrap();
            assert!(objection.contains("the provider's word does not hold"), "{objection}");
        }
        request.provider = None;
        assert_eq!(objection(&chain, &request, b"42").await.unwrap(), None);
    }
}
