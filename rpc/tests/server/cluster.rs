//! Tests the cluster methods: node status, sync progress, transaction broadcast, certificates and evidence.
use crate::harness::{CHAIN_ID, TestNode, config};
use alloy_primitives::{Address, B256, Bytes, hex, keccak256};
use parking_lot::Mutex;
use pervade_chainspec::{
    ChainSpec, NetworkParams, ProtocolVersion, ValidatorConfig, encode_validator_set, validator_set_hash,
};
use pervade_evm_ext::{ProposalAttributes, propose_block};
use pervade_rpc::{ClusterStatus, ClusterView, PeerStatus, SyncProgress};
use pervade_storage::{ExecutedBlock, RecoveredBlock, StorageOptions};
use serde_json::{Value, json};
use std::{sync::Arc, time::Duration};

#[derive(Default)]
pub(super) struct FixedCluster {
    /// The number of further checks that find that the node has not caught up.
    pub(super) checks_behind: Mutex<u32>,
    progress: Option<SyncProgress>,
    published: Mutex<Vec<Bytes>>,
}

impl ClusterView for FixedCluster {
    fn status(&self) -> ClusterStatus {
        let peer = PeerStatus { peer_id: "peer".into(), head: 7, ..PeerStatus::default() };
        ClusterStatus {
            role: "validator".into(),
            height: 3,
            round: 1,
            step: "prevote".into(),
            peers: vec![peer],
            ..Default::default()
        }
    }
    fn syncing(&self) -> Option<SyncProgress> {
        self.progress
    }
    fn has_caught_up(&self) -> bool {
        let mut checks = self.checks_behind.lock();
        let has_caught_up = *checks == 0;
        *checks = checks.saturating_sub(1);
        has_caught_up
    }
    fn peer_count(&self) -> usize {
        20
    }
    fn publish(&self, hash: B256, encoded: Bytes) {
        assert_eq!(hash, keccak256(&encoded));
        self.published.lock().push(encoded);
    }
}

async fn start(cluster: Arc<FixedCluster>) -> TestNode {
    TestNode::start_with(config(), |context| context.cluster = Some(cluster)).await
}

/// Commits an empty block with the given certificate and next validator set.
pub(super) fn decide(node: &TestNode, certificate: &'static [u8], next: &[ValidatorConfig]) {
    let parent = node.storage.head();
    let attributes = ProposalAttributes {
        timestamp: parent.header().timestamp + 1,
        proposer: Address::ZERO,
        supported_version: ProtocolVersion::LATEST,
        time_max: Duration::from_secs(10),
    };
    let view = node.storage.latest_view();
    let mut none = node.pool.best(None);
    let proposal = propose_block(&node.spec, parent.header(), parent.hash, &view, &attributes, &mut none).unwrap();
    let mut block = RecoveredBlock::clone(&proposal.executed.block);
    block.block.header.extra_data = validator_set_hash(next).into();
    block.hash = block.block.header.hash_slow();
    let next_validators = Some(encode_validator_set(next).into());
    let executed = ExecutedBlock { block: Arc::new(block), next_validators, ..proposal.executed };
    node.storage.commit_certified(executed, &Bytes::from_static(certificate)).unwrap();
}

/// Returns a set of one validator with the given power.
pub(super) fn validators(power: u64) -> Vec<ValidatorConfig> {
    let key = hex!("0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798");
    vec![ValidatorConfig { account: Address::with_last_byte(0xb1), public_key: Bytes::copy_from_slice(&key), power }]
}

#[tokio::test(flavor = "multi_thread")]
async fn reports_peers_and_consensus_state() {
    let node = start(Arc::default()).await;
    assert_eq!(node.call("net_peerCount", json!([])).await, "0x14");
    assert_eq!(node.call("eth_syncing", json!([])).await, false);
    let status = node.call("pervade_nodeStatus", json!([])).await;
    assert_eq!((&status["number"], &status["highest"], &status["lag"]), (&json!("0x0"), &json!("0x7"), &json!("0x7")));
    assert_eq!(status["cluster"]["step"], "prevote");
    assert_eq!(status["cluster"]["peers"][0]["head"], 7);
    assert_eq!(status["cluster"].get("clockSkewMs"), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn reports_sync_progress() {
    let progress = Some(SyncProgress { starting: 1, current: 16, highest: 300 });
    let node = start(Arc::new(FixedCluster { progress, ..Default::default() })).await;
    let expected = json!({"startingBlock": "0x1", "currentBlock": "0x10", "highestBlock": "0x12c"});
    assert_eq!(node.call("eth_syncing", json!([])).await, expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn broadcasts_only_accepted_transactions() {
    let cluster = Arc::new(FixedCluster::default());
    let node = start(cluster.clone()).await;
    let raw = node.transfer(0);
    node.send(raw.clone()).await;
    node.error("eth_sendRawTransaction", json!([raw])).await;
    assert_eq!(*cluster.published.lock(), [hex::decode(raw).unwrap()]);
}

#[tokio::test(flavor = "multi_thread")]
async fn serves_certificates_and_validator_changes() {
    let first = validators(1);
    let set = validators(3);
    let genesis = ChainSpec::new_network(NetworkParams::new(CHAIN_ID, first.clone()));
    let spec = ChainSpec::from_genesis(genesis, None).unwrap();
    let node = TestNode::start_on(spec, StorageOptions::default(), config(), |_| ()).await;
    decide(&node, b"one", &first);
    decide(&node, b"two", &set);
    decide(&node, b"three", &set);

    let certified = node.call("pervade_getCommitCertificate", json!(["0x1"])).await;
    assert_eq!(certified["certificate"], hex::encode_prefixed(b"one"));
    let header = hex::decode(certified["header"].as_str().unwrap()).unwrap();
    assert_eq!(certified["hash"], alloy_primitives::keccak256(header).to_string());
    assert_eq!(node.call("pervade_getCommitCertificate", json!(["0x0"])).await["certificate"], Value::Null);

    let changes = node.call("pervade_getValidatorChanges", json!(["0x0", "latest"])).await;
    assert_eq!(changes.as_array().unwrap().len(), 1);
    assert_eq!(
        (&changes[0]["number"], &changes[0]["certificate"]),
        (&json!("0x2"), &json!(hex::encode_prefixed(b"two")))
    );
    assert_eq!(changes[0]["nextValidators"][0]["power"], 3);
    assert_eq!(node.call("pervade_getValidatorChanges", json!(["0x3", "0x3"])).await, json!([]));

    // The set that block 2 announces decides from block 3 on.
    assert_eq!(node.call("pervade_getValidators", json!(["0x2"])).await["validators"], json!(first));
    let decided = node.call("pervade_getValidators", json!(["latest"])).await;
    assert_eq!((&decided["number"], &decided["hash"]), (&json!("0x3"), &json!(validator_set_hash(&set))));
    assert_eq!(node.error("pervade_getValidators", json!(["0x9"])).await.0, -32000);
}

#[tokio::test(flavor = "multi_thread")]
async fn evidence_is_listed_by_height() {
    let node = start(Arc::default()).await;
    for height in [5, 9] {
        node.storage.add_equivocation(height, b"twice").unwrap();
    }
    let all = node.call("pervade_getEvidence", json!([])).await;
    assert_eq!(all.as_array().unwrap().len(), 2);
    assert_eq!(node.call("pervade_getEvidence", json!(["0x6"])).await[0]["height"], "0x9");
    assert_eq!(node.call("pervade_getEvidence", json!(["0x0", "0x1"])).await.as_array().unwrap().len(), 1);
}
