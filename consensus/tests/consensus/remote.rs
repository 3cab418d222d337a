//! Tests validators that use a remote signer.
use crate::{
    cluster::{ClusterOptions, SimulatedCluster, key},
    signer::{SharedSigner, SignerProcess},
};
use alloy_primitives::Address;
use pervade_consensus::{Notice, Secp256k1Signer, Signer, signing::consensus_address};

/// Moves a validator's key and sign state to a remote signer, as the operator guide describes.
fn move_key(cluster: &mut SimulatedCluster, index: usize) -> SharedSigner {
    cluster.nodes[index].stop();
    let signer = SignerProcess::take_over(key(index), &cluster.nodes[index].store);
    cluster.nodes[index].signer = Some(signer.clone());
    cluster.restart(index);
    signer
}

fn address(index: usize) -> Address {
    consensus_address(&Secp256k1Signer::new(&key(index)).unwrap().public_key()).unwrap()
}

/// Returns how many of a node's `last` blocks have the validator's signature in their certificate.
fn signed(cluster: &SimulatedCluster, node: usize, validator: usize, last: usize) -> usize {
    let own = address(validator);
    let blocks = cluster.nodes[node].chain.iter().rev().take(last);
    blocks.filter(|block| block.certificate.signatures.iter().any(|signature| signature.address == own)).count()
}

fn is_voting(cluster: &SimulatedCluster, index: usize) -> bool {
    cluster.nodes[index].machine.as_ref().unwrap().status().is_voting
}

/// The node and the signer lose power at arbitrary disk operations. A sole validator must never lock itself out,
/// because no other validator can decide the height.
#[test]
fn long_validator_recovers_from_node_or_signer_power_loss() {
    for (validators, seeds) in [(1, 12), (4, 3)] {
        for seed in 0..seeds {
            let mut cluster = SimulatedCluster::new(ClusterOptions { validators, seed, ..ClusterOptions::default() });
            cluster.run_to(2, 5_000);
            let signer = move_key(&mut cluster, 0);
            for _ in 0..15 {
                let operation = cluster.random.below(12);
                let store = if cluster.random.below(2) == 0 {
                    cluster.nodes[0].store.clone()
                } else {
                    signer.lock().unwrap().store.clone()
                };
                let operations = store.lock().unwrap().operations();
                store.lock().unwrap().fail_from(operations + operation);
                cluster.run_for(700);
                if !cluster.is_up(0) {
                    cluster.restart(0);
                }
                if !signer.lock().unwrap().is_up() {
                    signer.lock().unwrap().lose_power(&mut cluster.random);
                    signer.lock().unwrap().start();
                    cluster.reconnect_signer(&[0]);
                }
                cluster.run_for(300);
            }
            cluster.nodes[0].store.lock().unwrap().fail_from(u64::MAX);
            signer.lock().unwrap().store.lock().unwrap().fail_from(u64::MAX);
            let head = cluster.heads()[0];
            assert!(head > 10, "{validators} validators, seed {seed}: only {head} heights");
            cluster.run_to(head + 5, 20_000);
            assert!(is_voting(&cluster, 0), "{validators} validators, seed {seed}");
        }
    }
}

#[test]
fn node_follows_during_signer_outage_and_votes_afterward() {
    let mut cluster = SimulatedCluster::new(ClusterOptions::default());
    cluster.run_to(3, 5_000);
    let signer = move_key(&mut cluster, 2);
    cluster.run_for(3_000);
    assert!(signed(&cluster, 0, 2, 5) > 0);
    signer.lock().unwrap().lose_power(&mut cluster.random);
    cluster.run_for(5_000);
    let heads = cluster.heads();
    assert!(heads[0] > 10 && heads[2] + 1 >= heads[0], "{heads:?}");
    assert!(!is_voting(&cluster, 2) && signed(&cluster, 0, 2, 5) == 0);
    signer.lock().unwrap().start();
    cluster.reconnect_signer(&[2]);
    cluster.run_to(heads[0] + 10, 10_000);
    assert!(is_voting(&cluster, 2) && signed(&cluster, 0, 2, 8) > 0);
}

#[test]
fn two_validators_resume_same_height_after_signer_outage() {
    let mut cluster = SimulatedCluster::new(ClusterOptions { validators: 2, ..ClusterOptions::default() });
    cluster.run_to(3, 5_000);
    let signer = move_key(&mut cluster, 1);
    cluster.run_for(2_000);
    for _ in 0..4 {
        signer.lock().unwrap().lose_power(&mut cluster.random);
        cluster.run_for(3_000);
        let head = cluster.heads()[0];
        cluster.run_for(3_000);
        assert_eq!(cluster.heads()[0], head, "one of two validators must not decide");
        signer.lock().unwrap().start();
        cluster.reconnect_signer(&[1]);
        cluster.run_to(head + 3, 30_000);
    }
}

/// `SimulatedCluster::check_vote` compares every broadcast vote with all other votes from the same key.
#[test]
fn long_two_nodes_sharing_signer_fail_over_without_double_signing() {
    for seed in 0..4 {
        let options =
            ClusterOptions { followers: 1, seed, loss_percent: 5, delay_ms: (1, 40), ..ClusterOptions::default() };
        let mut cluster = SimulatedCluster::new(options);
        cluster.run_to(2, 5_000);
        let signer = move_key(&mut cluster, 0);
        cluster.crash(4);
        cluster.nodes[4].signer = Some(signer);
        cluster.pays.insert(4, 0);
        cluster.restart(4);
        for twin in [0, 4, 0, 4] {
            cluster.run_for(5_000);
            cluster.crash(twin);
            // The remaining node votes from the next height on.
            cluster.run_for(5_000);
            let other = 4 - twin;
            assert!(signed(&cluster, other, 0, 10) > 0, "seed {seed}: no node took over from {twin}");
            cluster.restart(twin);
        }
        let alarmed = |notice: &Notice| matches!(notice, Notice::KeyInUseElsewhere { .. });
        assert!(!cluster.notices.iter().any(|(_, notice)| alarmed(notice)), "seed {seed}");
        let head = cluster.heads()[1];
        assert!(head > 60, "seed {seed}: {head} heights in 40 s");
    }
}
