//! Tests which devices an owner's node lets into a fleet.
use super::network::{Network, OWNER, READER, TestNode, key};
use crate::{
    admission::{BEHIND_SECONDS, WAITING_MAX},
    wire::Request,
};
use alloy_primitives::U64;
use pervade_client::rpc_types::PrivateDefinition;
use pervade_contracts::IThings;
use pervade_private_access::PrivateStreams;
use pervade_private_store::{DeviceKey, Enrollment};

#[test]
fn admits_enrolled_devices_and_others_up_to_the_limit_and_lists_the_rest() {
    let mut network = Network::new();
    let previous = network.definition.hash();
    network
        .definition
        .set_enrollment(&Enrollment { devices: ["van".into()].into(), limit: 2, prefix: "t".into() })
        .unwrap();
    network.update_definition(previous, network.definition.hash());
    let owner = network.with_definition(network.node(OWNER, 0));
    let refused = |ids: &[&str]| {
        let readings = Vec::from_iter(ids.iter().map(|id| (*id, 0)));
        owner.service.submit(&network.submission(&owner, &readings)).unwrap().not_enrolled
    };
    network.commit(&owner, &[("t1", 0), ("van", 0)]);
    assert_eq!(refused(&["x", "t1", "t3", "van", "t2", "t3"]), ["t2", "x"]);
    assert_eq!(owner.service.store.staged(network.stream), []);
    network.commit_unseen(&owner, &[("t3", 0)]);
    for admitted in [1, 2] {
        assert_eq!(refused(&["t2", "t3"]), ["t2"]);
        let status = owner.service.status().unwrap().streams.remove(0);
        assert_eq!((status.admitted, status.waiting.join(" ").as_str()), (admitted, "t2 x"));
        network.sync(&owner, &[]);
    }
    let flood = Vec::from_iter((1..WAITING_MAX).map(|number| format!("x{number}")));
    assert_eq!(refused(&Vec::from_iter(flood.iter().map(String::as_str))).len(), flood.len());
    assert_eq!(owner.service.status().unwrap().streams[0].waiting.len(), WAITING_MAX);
}

#[test]
fn node_that_lacks_batches_does_not_use_the_quota_again() {
    let mut network = Network::new();
    let previous = network.definition.hash();
    network.definition.set_enrollment(&Enrollment { limit: 2, ..Enrollment::default() }).unwrap();
    network.update_definition(previous, network.definition.hash());
    let first = network.owner();
    network.commit(&first, &[("a", 0)]);
    network.wait(BEHIND_SECONDS + 1);

    let second = network.with_definition(network.node(OWNER, 1));
    let refused = || second.service.submit(&network.submission(&second, &[("b", 0), ("c", 0)])).unwrap().not_enrolled;
    network.sync(&second, &[]);
    assert_eq!(refused(), ["b", "c"]);
    network.wait(BEHIND_SECONDS);
    network.sync(&second, &[&first]);
    assert_eq!(refused(), ["c"]);
}

#[test]
fn two_nodes_cannot_exceed_the_quota_together() {
    let mut network = Network::new();
    let previous = network.definition.hash();
    let rule = Enrollment { devices: ["van".into()].into(), limit: 2, prefix: String::new() };
    network.definition.set_enrollment(&rule).unwrap();
    network.update_definition(previous, network.definition.hash());
    let first = network.owner();
    let second = network.with_definition(network.node(OWNER, 1));
    network.sync(&second, &[]);
    let submit = |node: &TestNode, ids: &[&str], ahead: u64| {
        let mut submission = network.submission(node, &Vec::from_iter(ids.iter().map(|id| (*id, 0))));
        submission.sequence += U64::from(ahead);
        node.service.submit(&submission).map(|staging| staging.not_enrolled)
    };

    // The gateway moves to the second node while its batch is pending, and then before that batch has arrived there.
    assert!(submit(&second, &["b", "c"], 1).unwrap_err().contains("earlier batches"));
    network.commit(&first, &[("a", 0)]);
    assert!(submit(&second, &["b", "c"], 0).unwrap_err().contains("earlier batches"));
    assert!(submit(&second, &["van"], 0).unwrap().is_empty());
    network.sync(&second, &[&first]);
    assert_eq!(submit(&second, &["b", "c"], 0).unwrap(), ["c"]);

    // Two gateways could use both nodes at once.
    let gateways = vec![key(OWNER).address(), key(READER).address()];
    network.send(OWNER, &IThings::assignGatewaysCall { thing: network.stream, gateways });
    network.sync(&first, &[]);
    assert_eq!(submit(&first, &["a", "d", "van"], 0).unwrap(), ["d"]);
}

#[test]
fn enrolled_keys_admit_their_devices_and_reach_only_the_owners_nodes() {
    let mut network = Network::new();
    let previous = network.definition.hash();
    let stream = network.stream;
    network.definition.set_enrollment(&Enrollment::default()).unwrap();
    network.update_definition(previous, network.definition.hash());
    network.grant(READER, None, 0, u64::MAX);
    let owner = network.owner();
    let second = network.node(OWNER, 1);
    let reader = network.node(READER, 0);
    network.sync(&owner, &[]);
    for (id, shared) in [("a", vec![]), ("b", vec![0])] {
        let key = format!("{id}=secp256k1:0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798");
        let enrolled = owner.service.enroll_keys(stream, &[key]).unwrap();
        assert_eq!(enrolled.shared, shared, "both devices get the same key");
        let hash = enrolled.definition_hash;
        network.update_definition(enrolled.previous_hash, hash);
        let page = owner.service.store.definition(hash).unwrap().unwrap().key_page().unwrap();
        let ask = |hash| owner.respond(reader.id, &Request::KeyPage { stream, hash });
        assert_eq!(ask(page), ask(stream));
    }
    network.sync(&second, &[&owner]);
    let submission = network.submission(&second, &[("a", 0), ("b", 0), ("c", 0)]);
    assert_eq!(second.service.submit(&submission).unwrap().not_enrolled, ["c"]);
    network.commit(&second, &[("a", 1)]);
    let tag = owner.service.tag(stream, "a").unwrap().unwrap();
    assert!(second.service.store.device(stream, tag).unwrap().unwrap().key.is_some());
    assert_eq!(second.status().admitted, 0);

    let stale = PrivateDefinition { stream, definition: network.definition.encode().into() };
    assert!(owner.service.put_definition(&stale).unwrap_err().contains("keys have changed"));
}

#[test]
fn a_key_cannot_change_a_tag_that_a_reader_names() {
    const KEY: &str = "secp256k1:0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798";
    let network = Network::new();
    let stream = network.stream;
    network.grant(READER, None, 0, u64::MAX);
    network.grant(READER, Some("a"), 0, u64::MAX);
    let owner = network.owner();
    network.sync(&owner, &[]);
    let describe = |id: &str| {
        let mut definition = network.definition.clone();
        definition.set_keys(&[(id.to_owned(), DeviceKey::parse(KEY).unwrap())].into()).unwrap();
        owner.service.put_definition(&PrivateDefinition { stream, definition: definition.encode().into() })
    };
    let enroll = |id: &str| owner.service.enroll_keys(stream, &[format!("{id}={KEY}")]).unwrap().added;

    assert!(describe("a").unwrap_err().contains("would change the device's tag"));
    describe("b").unwrap();
    assert_eq!([enroll("a"), enroll("b")], [0, 1]);

    network.grant(READER, Some("a"), 0, 0);
    describe("a").unwrap();
    assert_eq!(enroll("a"), 1);
}
