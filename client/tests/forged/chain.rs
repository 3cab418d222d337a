//! [`pervade_client::Chain`] behind a node that shows a [`World`].
use crate::world::{World, certified};
use alloy_consensus::Header;
use alloy_primitives::{B256, U64, keccak256};
use pervade_client::{CertifiedHeader, Chain, ClientError, Node, ProofError, ValidatorChange};
use pervade_light::validator_set_hash;
use serde_json::{Value, json};

/// A node whose head is far behind the blocks of the [`World`].
struct Late {
    world: World,
    head: CertifiedHeader,
    /// What it shows as the header of block 900.
    shown: CertifiedHeader,
    /// With their numbers.
    changes: Vec<(u64, ValidatorChange)>,
}

const HEAD: u64 = 10_000;

impl Late {
    fn new() -> Self {
        let world = World::new();
        Self {
            head: world.later_head(HEAD),
            shown: world.head.clone(),
            changes: vec![(700, world.change.clone())],
            world,
        }
    }

    fn certified(&self, block: &Value) -> CertifiedHeader {
        if *block == json!(U64::from(900)) {
            return self.shown.clone();
        }
        if *block == json!({ "blockHash": self.world.chain.genesis_hash }) {
            return CertifiedHeader { header: self.world.genesis.clone(), certificate: None };
        }
        self.head.clone()
    }
}

impl Node for Late {
    async fn call(&self, method: &'static str, params: Vec<Value>) -> Result<Value, ClientError> {
        let answer = match method {
            "pervade_getCommitCertificate" => json!(self.certified(&params[0])),
            "pervade_getValidatorChanges" => {
                let number = |at: usize| serde_json::from_value::<U64>(params[at].clone()).map_or(HEAD, |n| n.to());
                let changes = self.changes.iter().filter(|(at, _)| (number(0)..=number(1)).contains(at));
                json!(changes.map(|(_, change)| change).collect::<Vec<_>>())
            }
            "pervade_getValidators" if params[0] == json!("0x0") => json!({ "validators": self.world.first }),
            "pervade_getValidators" => json!({ "validators": self.world.second }),
            "pervade_getReceiptProof" => {
                let proof = self.world.receipt(1);
                json!({
                    "header": self.shown.header,
                    "transactionIndex": proof.transaction_index,
                    "transaction": proof.transaction,
                    "transactionProof": proof.transaction_proof,
                    "receipt": proof.receipt,
                    "proof": proof.proof,
                })
            }
            _ => panic!("{method}"),
        };
        Ok(answer)
    }
}

async fn begin(node: Late, trusted: B256) -> Chain<Late> {
    let identity = node.world.chain;
    let mut chain = Chain::begin(node, identity, trusted).await.unwrap();
    chain.follow().await.unwrap();
    assert_eq!(chain.light().header().number, HEAD);
    chain
}

#[tokio::test]
async fn a_receipt_that_is_older_than_what_the_chain_remembers_is_proved_by_the_validators_of_then() {
    let node = Late::new();
    let (genesis, transaction) = (node.world.chain.genesis_hash, node.world.hash(1));
    let receipt = begin(node, genesis).await.receipt(transaction).await.unwrap().unwrap();
    assert!(receipt.succeeded);
}

#[tokio::test]
async fn an_old_block_that_too_few_have_signed_is_not_believed() {
    let mut node = Late::new();
    node.shown = node.world.head_signed_by(&[3, 4, 5, 6]);
    let (genesis, transaction) = (node.world.chain.genesis_hash, node.world.hash(1));
    let refused = begin(node, genesis).await.receipt(transaction).await.unwrap_err();
    assert!(matches!(refused, ClientError::Proof(ProofError::Light(_))), "{refused}");
}

#[tokio::test]
async fn an_old_block_from_before_the_client_began_is_not_believed() {
    let node = Late::new();
    let (trusted, transaction) = (keccak256(&node.head.header), node.world.hash(1));
    let refused = begin(node, trusted).await.receipt(transaction).await.unwrap_err();
    assert!(matches!(refused, ClientError::Proof(ProofError::Ancestor { number: 900 })), "{refused}");
}

#[tokio::test]
async fn a_head_that_brings_the_first_validators_back_is_reached_by_way_of_the_second() {
    let mut node = Late::new();
    let header = Header { number: HEAD, extra_data: validator_set_hash(&node.world.first).into(), ..Header::default() };
    node.head = certified(&node.world.chain, &header, &[2, 3, 4, 5, 6]);
    node.changes.push((HEAD, ValidatorChange { block: node.head.clone(), next_validators: node.world.first.clone() }));
    let genesis = node.world.chain.genesis_hash;
    begin(node, genesis).await;
}
