//! What `joinOf` tells a gateway.
use super::*;
use crate::things::switch_version;
use pervade_contracts::IPrecompile::UnknownFunction;

/// The two keys of one gateway, and the account of another.
const OLD: Address = RELAYER;
const NEW: Address = OTHER;
const FOREIGN: Address = RIVAL_ACCOUNT;

/// A stream that was registered with [`OLD`].
struct Site {
    harness: Harness,
    stream: B256,
}

impl Site {
    fn new(version: ProtocolVersion) -> Self {
        let mut harness = harness_with_members();
        switch_version(&mut harness, version);
        let stream = send(&mut harness, OWNER, &registration(1, true)).unwrap();
        Self { harness, stream }
    }

    /// Assigns gateways in a new block, and returns its number.
    fn assign(&mut self, gateways: &[Address]) -> u64 {
        self.harness.next_block(1);
        let call = IThings::assignGatewaysCall { thing: self.stream, gateways: gateways.to_vec() };
        send(&mut self.harness, OWNER, &call).unwrap();
        self.harness.block().0
    }

    fn heartbeat(&mut self, gateway: Address) {
        let stream = self.stream;
        let call = abi::commitCall { stream, sequence: 0, root: B256::ZERO, count: 0, firstMs: 0, lastMs: 0 };
        send(&mut self.harness, gateway, &call).unwrap();
    }

    fn try_join(&mut self, accounts: &[Address]) -> Result<abi::joinOfReturn, Failure> {
        send(&mut self.harness, OWNER, &abi::joinOfCall { stream: self.stream, accounts: accounts.to_vec() })
    }

    /// Returns the block of a join or zero, or `None` if the state does not know.
    fn join(&mut self, accounts: &[Address]) -> Option<u64> {
        let join = self.try_join(accounts).unwrap();
        join.isKnown.then_some(join.blockNumber)
    }
}

#[test]
fn the_join_of_a_gateway_with_two_keys_matches_its_whole_history() {
    let lists: [&[Address]; 4] = [&[FOREIGN], &[OLD], &[NEW, FOREIGN], &[OLD, NEW]];
    let mut site = Site::new(ProtocolVersion::V4);
    let mut expected = 0;
    let mut was_named = true;

    // Every sequence of four lists occurs. A heartbeat follows every seventh list, so it falls at each position.
    let choices = (0..256usize).flat_map(|digits| [0, 2, 4, 6].map(|shift| (digits >> shift) % 4));
    for (step, choice) in choices.enumerate() {
        let gateways = lists[choice];
        let block = site.assign(gateways);
        let is_named = gateways[0] != FOREIGN;
        if !is_named {
            expected = 0;
        } else if !was_named {
            expected = block;
        }
        was_named = is_named;
        assert_eq!(site.join(&[OLD, NEW]), Some(expected), "step {step}");

        if step % 7 == 0 {
            site.heartbeat(gateways[0]);
            expected = 0;
            assert_eq!(site.join(&[NEW, OLD]), Some(0), "step {step}");
        }
    }
}

#[test]
fn only_a_commitment_of_the_gateway_itself_settles_its_join() {
    let mut site = Site::new(ProtocolVersion::V4);
    assert_eq!(site.join(&[OLD]), Some(0), "a registration is no join");
    let added = site.assign(&[OLD, NEW]);
    site.heartbeat(OLD);
    assert_eq!([site.join(&[NEW]), site.join(&[OLD]), site.join(&[FOREIGN])], [Some(added), Some(0), Some(0)]);

    let time_ms = START * 1_000;
    let batch =
        abi::commitCall { stream: site.stream, sequence: 1, root: VAN, count: 1, firstMs: time_ms, lastMs: time_ms };
    send(&mut site.harness, NEW, &batch).unwrap();
    assert_eq!(site.join(&[NEW]), Some(0));

    let maximum = Rules::LATEST.limits.request_gateways_max;
    assert_eq!(site.join(&vec![NEW; maximum]), Some(0));
    assert!(site.try_join(&vec![NEW; maximum + 1]).unwrap_err().is(&exceeded(Limit::Gateways, maximum)));
}

#[test]
fn a_gateway_from_version_3_is_unknown_until_it_commits_or_leaves() {
    let mut site = Site::new(ProtocolVersion::V3);
    site.assign(&[OLD, FOREIGN]);
    site.heartbeat(OLD);
    let unknown = UnknownFunction { selector: abi::joinOfCall::SELECTOR.into() };
    assert!(site.try_join(&[OLD]).unwrap_err().is(&unknown));

    switch_version(&mut site.harness, ProtocolVersion::V4);
    assert_eq!([site.join(&[OLD]), site.join(&[FOREIGN])], [None, None]);
    let replaced = site.assign(&[NEW]);
    assert_eq!([site.join(&[OLD, NEW]), site.join(&[NEW])], [None, Some(replaced)]);
    let returned = site.assign(&[NEW, FOREIGN]);
    assert_eq!(site.join(&[FOREIGN]), Some(returned));

    let mut quiet = Site::new(ProtocolVersion::V3);
    switch_version(&mut quiet.harness, ProtocolVersion::V4);
    quiet.heartbeat(OLD);
    assert_eq!(quiet.join(&[OLD]), Some(0));
}
