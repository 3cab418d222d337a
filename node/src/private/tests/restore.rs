//! Tests an owner whose store lacks batches, as after the restore of a backup. Its second node plays the lost machine.
use super::network::{AUDITOR, Network, OWNER, READER, START, TestNode};

/// Returns the node that commits, and a node of the same owner that has none of its batches.
fn lost_and_restored(network: &Network) -> (TestNode, TestNode) {
    (network.owner(), network.with_definition(network.node(OWNER, 1)))
}

#[test]
fn owner_gets_back_what_each_reader_has() {
    let network = Network::new();
    let (lost, restored) = lost_and_restored(&network);
    let [reader, auditor] = [READER, AUDITOR].map(|member| network.node(member, 0));
    network.grant(READER, Some("a"), 0, u64::MAX);
    network.grant(AUDITOR, Some("b"), 0, START + 50);
    for value in 1..=2 {
        network.commit(&lost, &[("a", value), ("b", value), ("c", value)]);
        network.wait(100);
    }
    network.grant(AUDITOR, None, START + 150, u64::MAX);
    network.commit(&lost, &[("a", 3), ("b", 3), ("c", 3)]);
    network.sync(&reader, &[&lost]);
    network.sync(&auditor, &[&lost]);

    network.sync(&restored, &[&reader, &auditor]);
    let values = ["a", "b", "c"].map(|device| restored.values(network.tag(device)));
    assert_eq!((values, restored.status().missing), ([vec![1, 2, 3], vec![1, 3], vec![3]], 2));

    network.wait(30);
    network.sync(&restored, &[&lost]);
    let values = ["a", "b", "c"].map(|device| restored.values(network.tag(device)));
    assert_eq!((values, restored.status().missing), ([[1, 2, 3]; 3].map(Vec::from), 0));
}
