//! Tests the lists of proposals, and the preparation of proposals, votes and removals of nodes.
use super::harness::{CHAIN_ID, TestNode, config};
use alloy_primitives::{Address, B256, Bytes, U256};
use alloy_signer_local::PrivateKeySigner;
use pervade_chainspec::{ChainSpec, MemberConfig, NetworkParams, NodeId, PrecompileActivations, ValidatorConfig};
use pervade_evm_ext::{BlockOverrides, CallEnvironment, StateOverrides};
use pervade_governance::{Chain, ClosedProposals, list_proposals};
use pervade_host::clock::unix_seconds;
use pervade_rpc::{ClusterStatus, ClusterView, PeerStatus, SyncProgress};
use pervade_rpc_types::{GovernanceProposal, PreparedAction, ProposalFilter, ProposalPage, ProposalStage};
use pervade_storage::{ReadCounts, StorageOptions};
use serde_json::{Value, json};
use std::{sync::Arc, time::Duration};

/// Returns the key of a validator, which both votes and signs blocks. Only the first two have a seat.
fn key(number: u8) -> PrivateKeySigner {
    PrivateKeySigner::from_slice(&[number; 32]).unwrap()
}

fn account(number: u8) -> Address {
    key(number).address()
}

fn public_key(number: u8) -> Bytes {
    Bytes::copy_from_slice(key(number).credential().verifying_key().to_encoded_point(true).as_bytes())
}

async fn start() -> TestNode {
    let seat = |number| ValidatorConfig { account: account(number), public_key: public_key(number), power: 1 };
    let network = NetworkParams {
        timestamp: unix_seconds(),
        funded: [1, 2].map(|number| (account(number), U256::from(u128::MAX))).to_vec(),
        precompiles: PrecompileActivations::all_from_genesis(),
        ..NetworkParams::new(CHAIN_ID, vec![seat(1), seat(2)])
    };
    let spec = ChainSpec::from_genesis(ChainSpec::new_network(network), None).unwrap();
    TestNode::start_on(spec, StorageOptions::default(), config(), |context| context.accounts = vec![key(1), key(2)])
        .await
}

async fn prepare(node: &TestNode, method: &str, request: Value) -> PreparedAction {
    serde_json::from_value(node.call(method, json!([request])).await).unwrap()
}

/// Prepares an action, and signs each of its transactions in a block of its own.
async fn take(node: &TestNode, method: &str, request: Value) -> PreparedAction {
    let from = request["account"].clone();
    let action = prepare(node, method, request).await;
    assert!(action.is_approved, "{action:?}");
    for transaction in &action.transactions {
        let unsigned =
            json!({ "from": from, "to": transaction.to, "data": transaction.data, "value": transaction.value });
        let signed = node.call("eth_signTransaction", json!([unsigned])).await;
        node.send(signed["raw"].as_str().unwrap().to_owned()).await;
        assert!(node.mine().receipts[0].success());
    }
    action
}

async fn propose(node: &TestNode, change: Value) -> PreparedAction {
    take(node, "pervade_prepareProposal", json!({ "account": account(1), "change": change, "fund": "0x1000" })).await
}

async fn vote(node: &TestNode, proposal: u64, support: bool) -> PreparedAction {
    take(node, "pervade_prepareVote", json!({ "account": account(2), "proposal": proposal, "support": support })).await
}

async fn proposal(node: &TestNode, id: u64) -> GovernanceProposal {
    serde_json::from_value(node.call("pervade_getProposal", json!([id])).await).unwrap()
}

fn codes(action: &PreparedAction) -> Vec<&str> {
    action.objections.iter().map(|objection| objection.code.as_str()).collect()
}

fn says(action: &PreparedAction, words: &str) -> bool {
    action.effects.iter().any(|effect| effect.to_string().contains(words))
}

fn gateway(number: u8) -> Value {
    json!({ "type": "gateway", "account": Address::repeat_byte(number), "serves": true })
}

#[tokio::test(flavor = "multi_thread")]
async fn lists_open_and_closed_proposals_in_pages() {
    let node = start().await;
    for number in 1..=4 {
        propose(&node, gateway(number)).await;
    }
    assert!(says(&vote(&node, 2, true).await, "Your vote decides"));
    let decided_in = node.storage.head().number();
    assert!(says(&vote(&node, 4, false).await, "Your vote rejects"));

    for (filter, ids, next) in [
        (json!({}), vec![4, 3, 2, 1], None),
        (json!({ "open": true }), vec![3, 1], None),
        (json!({ "open": false, "limit": 1 }), vec![4], Some(3)),
        (json!({ "open": false, "cursor": 3, "limit": 100 }), vec![2], None),
        (json!({ "cursor": u64::MAX, "limit": 1 }), vec![4], Some(3)),
    ] {
        let page: ProposalPage =
            serde_json::from_value(node.call("pervade_getProposals", json!([filter])).await).unwrap();
        assert_eq!(Vec::from_iter(page.proposals.iter().map(|it| it.id)), ids, "{filter}");
        assert_eq!((page.next, page.count), (next, 4), "{filter}");
    }
    for limit in [0, 101] {
        assert!(node.error("pervade_getProposals", json!([{ "limit": limit }])).await.1.contains("limit"));
    }

    assert_eq!(proposal(&node, 2).await.effective_block, Some(decided_in + 2));
    let rejected = proposal(&node, 4).await;
    let support = |number| rejected.voters.iter().find(|voter| voter.account == account(number)).unwrap().support;
    assert_eq!((rejected.stage, support(1), support(2)), (ProposalStage::Rejected, Some(true), Some(false)));
    assert_eq!(node.call("pervade_getProposal", json!([5])).await, Value::Null);
}

/// Returns the IDs of the open proposals, and the number of slots that were read for them.
fn open_proposals(node: &TestNode, closed: &ClosedProposals) -> (Vec<u64>, u64) {
    let head = node.storage.head();
    let view = node.storage.latest_view();
    let environment = CallEnvironment {
        spec: &node.spec,
        view: &view,
        header: head.header(),
        block_overrides: BlockOverrides::default(),
        state_overrides: StateOverrides::default(),
        gas_max: 10_000_000,
        time_max: Duration::from_secs(600),
    };
    let chain = Chain { environment, storage: &node.storage, gas_price: 0 };
    let filter = ProposalFilter { open: Some(true), ..ProposalFilter::default() };
    let (page, reads) = ReadCounts::of(|| list_proposals(&chain, closed, &filter).unwrap());
    (page.proposals.iter().map(|it| it.id).collect(), reads.slots)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_list_of_open_proposals_reads_a_closed_one_only_once() {
    let node = start().await;
    let closed = ClosedProposals::default();
    let (_, slots_without_proposals) = open_proposals(&node, &closed);
    for (number, support) in [(1, true), (2, false)] {
        propose(&node, gateway(number)).await;
        assert_eq!(open_proposals(&node, &closed).0, [u64::from(number)]);
        vote(&node, number.into(), support).await;
        assert!(open_proposals(&node, &closed).1 > slots_without_proposals);
        assert_eq!(open_proposals(&node, &closed), (Vec::new(), slots_without_proposals));
    }

    // On other blocks, as after `evm_revert`, the same ID is open again.
    let other = start().await;
    propose(&other, gateway(1)).await;
    assert_eq!(open_proposals(&other, &closed).0, [1]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_takeover_is_named_before_and_after_it_is_enacted() {
    let node = start().await;
    let admission = |admin| json!({ "type": "admission", "name": "acme", "admin": account(admin), "permissions": 15 });
    assert!(codes(&propose(&node, admission(7)).await).is_empty());
    vote(&node, 1, true).await;

    // The first admission is enacted, but not in effect yet.
    assert_eq!(codes(&propose(&node, admission(8)).await), ["member-takeover"]);
    assert_eq!(codes(&vote(&node, 2, true).await), ["member-takeover"]);
    node.mine();
    node.mine();
    assert!(proposal(&node, 1).await.summary.to_string().starts_with("admit member acme"));
    let expected = format!("hand member acme over from admin {} to {}", account(7), account(8));
    assert!(proposal(&node, 2).await.summary.to_string().starts_with(&expected));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_key_is_named_funded_and_awaited() {
    let node = start().await;
    let change = |owner, key| json!({ "type": "validator", "account": account(owner), "publicKey": public_key(key), "power": 1 });
    let rotation = propose(&node, change(2, 3)).await;
    assert_eq!(codes(&rotation), ["key-replaced"]);
    assert_eq!(rotation.transactions[0].to, Some(account(3)));
    assert!(says(&vote(&node, 1, true).await, "once the new consensus key has confirmed"));
    let waiting = proposal(&node, 1).await;
    assert_eq!(waiting.stage, ProposalStage::AwaitingKey);
    assert!(waiting.next_steps[0].to_string().contains("too low to pay for its vote"), "{waiting:?}");

    let moved = propose(&node, change(4, 2)).await;
    assert_eq!((codes(&moved), moved.transactions.len()), (vec!["seat-moved"], 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_vote_that_cannot_count_gets_no_transaction() {
    let node = start().await;
    for _ in 0..2 {
        propose(&node, gateway(1)).await;
    }
    vote(&node, 1, true).await;
    for (voter, id, code) in
        [(3, 2, "not-validator"), (1, 2, "already-voted"), (2, 1, "not-open"), (2, 3, "unknown-proposal")]
    {
        let request = json!({ "account": account(voter), "proposal": id, "support": true, "overrides": [code] });
        let action = prepare(&node, "pervade_prepareVote", request).await;
        assert_eq!(codes(&action), [code]);
        assert!(!action.is_approved && action.transactions.is_empty(), "{code}");
    }
    // The first proposal has already added this gateway.
    assert_eq!(codes(&vote(&node, 2, true).await), ["obsolete"]);
    assert_eq!(proposal(&node, 2).await.stage, ProposalStage::Rejected);
}

fn node_id(number: u8) -> NodeId {
    NodeId(B256::repeat_byte(number))
}

/// The view of node 1, on which validator 1 signs, and which is connected to the nodes 2 to 5.
struct FirstNode;

impl ClusterView for FirstNode {
    fn status(&self) -> ClusterStatus {
        let peer = |number| PeerStatus { peer_id: node_id(number).to_string(), ..PeerStatus::default() };
        ClusterStatus {
            validator: Some(account(1)),
            peer_id: node_id(1).to_string(),
            peers: (2..=5).map(peer).collect(),
            ..ClusterStatus::default()
        }
    }
    fn syncing(&self) -> Option<SyncProgress> {
        None
    }
    fn has_caught_up(&self) -> bool {
        true
    }
    fn peer_count(&self) -> usize {
        4
    }
    fn publish(&self, _: B256, _: Bytes) {}
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_is_removed_without_an_override_only_if_a_quorum_stays_connected() {
    // A block needs power 5 of 7, so only validator 3 can be missing.
    let seat = |number, power| ValidatorConfig { account: account(number), public_key: public_key(number), power };
    let member = |name: &str, admin: u8, nodes: &[u8]| MemberConfig {
        nodes: nodes.iter().copied().map(node_id).collect(),
        ..MemberConfig::new(name, account(admin))
    };
    let network = NetworkParams {
        timestamp: unix_seconds(),
        members: vec![member("first", 1, &[1, 4]), member("second", 2, &[2, 5]), member("third", 3, &[3])],
        precompiles: PrecompileActivations::all_from_genesis(),
        ..NetworkParams::new(CHAIN_ID, vec![seat(1, 3), seat(2, 3), seat(3, 1)])
    };
    let spec = ChainSpec::from_genesis(ChainSpec::new_network(network), None).unwrap();
    let node = TestNode::start_on(spec, StorageOptions::default(), config(), |context| {
        context.cluster = Some(Arc::new(FirstNode));
    })
    .await;

    for (admin, removed, objection) in [
        (1, 1, Some("quorum-lost")),
        (1, 4, None),
        // Node 1 cannot know on which of its member's nodes validator 2 signs.
        (2, 2, Some("quorum-lost")),
        (2, 5, Some("quorum-lost")),
        (3, 3, None),
        (1, 2, Some("unknown-node")),
        (4, 1, Some("not-admin")),
    ] {
        let mut request = json!({ "account": account(admin), "node": node_id(removed).0 });
        let action = prepare(&node, "pervade_prepareNodeRemoval", request.clone()).await;
        assert_eq!(codes(&action), Vec::from_iter(objection), "{request}");
        assert_eq!(action.transactions.len(), usize::from(objection.is_none()), "{request}");

        request["overrides"] = json!(codes(&action));
        let forced = prepare(&node, "pervade_prepareNodeRemoval", request.clone()).await;
        assert_eq!(forced.is_approved, objection.is_none_or(|code| code == "quorum-lost"), "{request}");
    }
}
