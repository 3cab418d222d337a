//! Lets a device follow `pervade node --dev`, which signs no blocks.
//!
//! The key of that node's validator is public, so the device makes the missing certificate itself, and verifies the rest
//! as usual. This weakens no other chain: there, the key is no validator's, and the certificate fails like any forgery.
use alloy_consensus::Header;
use alloy_primitives::{Bytes, keccak256};
use alloy_rlp::Decodable;
use alloy_signer::SignerSync;
use pervade_chainspec::params::DEV_CHAIN_ID;
use pervade_client::{CertifiedHeader, ChainIdentity, ClientError, HttpRpcClient, RpcClient};
use pervade_light::{
    CommitCertificate, CommitSignature,
    signing::{VoteKind, digest},
};
use pervade_node::dev;
use serde_json::{Value, json};
use std::sync::Once;

static NOTE: Once = Once::new();

/// The connection of a device to a node.
pub(super) struct DeviceConnection {
    pub(super) node: HttpRpcClient,
    pub(super) chain: ChainIdentity,
}

impl RpcClient for DeviceConnection {
    async fn call(&self, method: &'static str, params: Vec<Value>) -> Result<Value, ClientError> {
        let mut result = RpcClient::call(&self.node, method, params).await?;
        if method == "pervade_getCommitCertificate"
            && self.chain.chain_id == DEV_CHAIN_ID
            && let Ok(CertifiedHeader { header, certificate: None }) = serde_json::from_value(result.clone())
            && let Some(certificate) = certify(&header, self.chain)
        {
            NOTE.call_once(|| eprintln!("note: a development node signs no blocks, so the device trusts its answers"));
            result["certificate"] = json!(certificate);
        }
        Ok(result)
    }
}

/// Returns the development validator's certificate for a header, unless that is the genesis block, which needs none.
fn certify(encoded: &[u8], chain: ChainIdentity) -> Option<Bytes> {
    let height = Header::decode(&mut &encoded[..]).ok().filter(|header| header.number > 0)?.number;
    let block_hash = keccak256(encoded);
    let validator = dev::validator().ok()?;
    let precommit = digest(&chain.vote_bytes(VoteKind::Precommit, height, 0, block_hash));
    let signature = validator.sign_hash_sync(&precommit).ok()?.as_bytes().into();
    let signatures = vec![CommitSignature { address: validator.address(), signature }];
    Some(CommitCertificate { height, round: 0, block_hash, signatures }.encoded().into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::B256;
    use alloy_signer_local::PrivateKeySigner;
    use pervade_client::{LightClient, ValidatorConfig};
    use pervade_light::validator_set_hash;
    use pervade_node::keys::compressed_public_key;

    #[test]
    fn only_a_chain_of_the_development_validator_accepts_the_certificate() {
        for (key, is_accepted) in [(dev::validator().unwrap(), true), (PrivateKeySigner::random(), false)] {
            let validators =
                [ValidatorConfig { account: key.address(), public_key: compressed_public_key(&key), power: 1 }];
            let extra_data = Bytes::from(validator_set_hash(&validators));
            let header =
                |number| alloy_rlp::encode(Header { number, extra_data: extra_data.clone(), ..Header::default() });
            let chain = ChainIdentity { chain_id: DEV_CHAIN_ID, genesis_hash: B256::repeat_byte(1) };
            let mut light = LightClient::new(chain, keccak256(header(0)), &header(0), &validators).unwrap();

            let block = CertifiedHeader { certificate: certify(&header(1), chain), header: header(1).into() };
            assert_eq!(light.finish(&block).is_ok(), is_accepted);
            assert_eq!(light.header().number, u64::from(is_accepted));
        }
    }
}
