//! Replays the committed chains, so that a change to the consensus rules fails a test instead of forking a network.
//!
//! ```text
//! script ──► recorder ──► chains/NETWORK/{genesis.json, SEGMENT.rlp.gz, SEGMENT.txt} ──► node ──► same roots and effects?
//!                                                                             └────────► coverage: anything missing?
//! ```
//!
//! The replay reads only the stored files. `docs/development/testing.md` explains how to record them.
mod coverage;
mod effects;
mod files;
mod interfaces;
mod node;
mod recorder;
mod script;
mod sweep;

use files::{Network, Releases};
use node::Node;
use recorder::Recorder;
use script::{NETWORKS, OPEN, PERMISSIONED, STARTED_AT_2, UPGRADED};

fn replay(network: &Network) {
    let mut node = Node::new(&network.read_genesis());
    for segment in network.segments {
        node.replay(&network.read(segment));
    }
}

#[test]
fn open_network_replays() {
    replay(&OPEN);
}

#[test]
fn permissioned_network_replays() {
    replay(&PERMISSIONED);
}

#[test]
fn upgraded_network_replays() {
    replay(&UPGRADED);
}

#[test]
fn network_that_starts_at_version_2_replays() {
    replay(&STARTED_AT_2);
}

/// `make replay-record` and `make replay-release` run this test with `REPLAY` set, to write the files first.
#[test]
fn released_files_are_unchanged() {
    match std::env::var("REPLAY").as_deref() {
        Ok("record") => record(),
        Ok("release") => release(),
        _ => {}
    }
    Releases::read().check();
}

/// Records all unreleased segments again.
fn record() {
    let releases = Releases::read();
    releases.check();
    let mut surprises = 0;
    for network in NETWORKS {
        let released = network.segments.iter().take_while(|segment| releases.contains(network, segment)).count();
        if released == 0 {
            network.write_genesis();
        }
        let mut node = Node::new(&network.read_genesis());
        for segment in &network.segments[..released] {
            node.replay(&network.read(segment));
        }
        let mut recorder = Recorder::new(node);
        for segment in &network.segments[released..] {
            assert!(!releases.contains(network, segment), "{} is released; add segments at the end", segment.name);
            network.write(segment, &recorder.record(segment));
        }
        surprises += recorder.surprises;
    }
    assert_eq!(surprises, 0, "some transactions did not do what their script expects");
}

/// Makes the recorded segments permanent.
fn release() {
    let mut releases = Releases::read();
    releases.check();
    for network in NETWORKS {
        replay(network);
        releases.add(network);
    }
    releases.write();
}
