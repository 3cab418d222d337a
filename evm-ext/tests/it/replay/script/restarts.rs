//! A device that restarts its sequence numbers, before and after the upgrade that allows it.
use super::{devices::*, *};
use pervade_contracts::{IThings::*, thing_name};

const ID: &str = "urn:restarting";
const KEY: Key = Key { kind: KeyType::Ed25519, seed: 52 };

/// Returns a message that the device signs in one of its boots, each of which starts with the number 0.
fn first_of_boot(chain: &Recorder, boot: u64) -> publishCall {
    let unsigned = message(chain, thing_name(OWNER.address(), ID), B256::ZERO, "4");
    let message = Message { sequence: 0, observedAtMs: START * 1_000 + boot, ..unsigned };
    publishCall { message: signed(chain, KEY, message) }
}

pub(super) fn record_before(chain: &mut Recorder) {
    chain.send(OWNER, keyed_registration(chain, ID, KEY));
    chain.send(OTHER, first_of_boot(chain, 0));
    chain.send(OTHER, first_of_boot(chain, 1)).gives("SequenceReused");
}

pub(super) fn record_after(chain: &mut Recorder) {
    chain.send(OTHER, first_of_boot(chain, 0)).gives("Replayed");
    for boot in 1..4 {
        chain.send(OTHER, first_of_boot(chain, boot)).gives("Published");
        chain.send(OTHER, first_of_boot(chain, boot)).gives("Replayed");
    }

    let query = |count: usize| arePublishedCall {
        things: vec![thing_name(OWNER.address(), ID); count],
        sequences: vec![0; count],
        timesMs: (START * 1_000..).take(count).collect(),
        payloadHashes: vec![keccak256("4"); count],
    };
    assert_eq!(chain.get(OTHER, query(5)), [true, true, true, true, false]);
    chain.send(OTHER, arePublishedCall { sequences: Vec::new(), ..query(1) }).gives("LengthMismatch");
}
