//! Tests that a gateway cannot pass off a provider's old signed payload as new.
use super::{
    Device, OWNER,
    database_fetch::{Provider, byte_string, deliver, fetch, prepared, set_provider},
    requests::{read, status},
    send, switch_version,
};
use alloy_primitives::{B256, Bytes, U256, hex};
use alloy_sol_types::SolValue;
use pervade_chainspec::ProtocolVersion;
use pervade_contracts::{
    IContractDatabase::ProviderKind,
    IThings::{self, Aggregation, Status},
    Rules,
};
use pervade_evm_ext::test_utils::{Harness, START};

const LIFETIME: u64 = Rules::LATEST.limits.database_payload_seconds_max;
const STALE: u16 = 4;

/// A thing whose responses the keys 1 and 2 sign.
struct Feed {
    harness: Harness,
    device: Device,
    provider: B256,
}

impl Feed {
    fn new(version: ProtocolVersion, kind: ProviderKind) -> Self {
        let (mut harness, device) = prepared();
        switch_version(&mut harness, version);
        let keys = vec![Provider::new(1).cose_key(), Provider::new(2).cose_key()];
        let provider = set_provider(&mut harness, kind, device.thing(), keys, Bytes::new());
        Self { harness, device, provider }
    }

    fn ask(&mut self, input: &'static str) -> U256 {
        let deadline = self.harness.block().1 + 100;
        let request = IThings::Request { deadline, input: input.into(), ..read(&self.device, Aggregation::Gateway) };
        fetch(&mut self.harness, self.provider, request).unwrap()
    }

    /// Reports a response, and returns the code with which the request settles.
    fn answer(&mut self, id: U256, response: &[u8]) -> u16 {
        deliver(&mut self.harness, id, response).unwrap();
        let (status, code) = status(&mut self.harness, id);
        assert_eq!(status, Status::Settled);
        code
    }

    fn code_of(&mut self, response: &[u8]) -> u16 {
        let id = self.ask("");
        self.answer(id, response)
    }
}

fn undated(payload: &str) -> Vec<u8> {
    Provider::new(1).sign(payload.as_bytes())
}

/// Signs the payload `42` with the protected header `{1: EdDSA, 15: {label: time}}`.
fn dated(key: u8, label: u8, time: u64) -> Vec<u8> {
    Provider::new(key).sign_with(&[&hex!("a201270fa1")[..], &[label, 0x1b], &time.to_be_bytes()].concat(), b"42")
}

const EXPIRES: u8 = 4;
const ISSUED: u8 = 6;
const VERSIONS: [(ProtocolVersion, u16); 2] = [(ProtocolVersion::V3, 0), (ProtocolVersion::V4, STALE)];

#[test]
fn superseded_payload_does_not_return() {
    for (version, replayed) in VERSIONS {
        let mut feed = Feed::new(version, ProviderKind::Signed);
        let codes = ["42", "42", "43", "42", "43"].map(|price| feed.code_of(&undated(price)));
        assert_eq!(codes, [0, 0, 0, replayed, 0]);
        assert_eq!(feed.code_of(&dated(1, ISSUED, START)), 0, "the provider has signed the old price again");
    }
}

#[test]
fn undated_payload_ages_from_its_first_report() {
    for (version, replayed) in VERSIONS {
        let mut feed = Feed::new(version, ProviderKind::Signed);
        let codes = [0, LIFETIME - 1, 1].map(|seconds| {
            feed.harness.next_block(seconds);
            feed.code_of(&undated("42"))
        });
        assert_eq!(codes, [0, 0, replayed]);
    }
}

#[test]
fn dated_payload_is_stale_even_if_the_chain_has_never_seen_it() {
    for (version, replayed) in VERSIONS {
        for (label, time, code) in [
            (ISSUED, START - LIFETIME + 1, 0),
            (ISSUED, START - LIFETIME, replayed),
            (EXPIRES, START + 1, 0),
            (EXPIRES, START, replayed),
        ] {
            assert_eq!(
                Feed::new(version, ProviderKind::Signed).code_of(&dated(1, label, time)),
                code,
                "{label} {time}"
            );
        }
    }
}

#[test]
fn only_an_expiry_extends_the_life_of_a_payload() {
    for (label, code) in [(EXPIRES, 0), (ISSUED, STALE)] {
        let mut feed = Feed::new(ProtocolVersion::V4, ProviderKind::Signed);
        let response = dated(1, label, START + 2 * LIFETIME);
        assert_eq!(feed.code_of(&response), 0);
        feed.harness.next_block(LIFETIME);
        assert_eq!(feed.code_of(&response), code);
    }
}

#[test]
fn one_signer_of_a_quorum_cannot_renew_a_payload() {
    let mut feed = Feed::new(ProtocolVersion::V4, ProviderKind::Quorum);
    let quorum = |first: Vec<u8>, second: Vec<u8>| [vec![0x82], byte_string(&first), byte_string(&second)].concat();
    assert_eq!(feed.code_of(&quorum(undated("42"), dated(2, ISSUED, START))), 0);
    feed.harness.next_block(LIFETIME);
    let now = START + LIFETIME;
    assert_eq!(feed.code_of(&quorum(undated("42"), dated(2, ISSUED, now))), STALE);
    assert_eq!(feed.code_of(&quorum(dated(1, ISSUED, START), dated(2, ISSUED, now))), STALE);
    assert_eq!(feed.code_of(&quorum(dated(1, ISSUED, now), dated(2, ISSUED, now))), 0);
}

#[test]
fn other_questions_and_overtaken_reports_supersede_nothing() {
    let mut feed = Feed::new(ProtocolVersion::V4, ProviderKind::Signed);
    for (input, payload) in [("1", "rain"), ("2", "sun"), ("1", "rain"), ("2", "sun")] {
        let id = feed.ask(input);
        assert_eq!(feed.answer(id, &undated(payload)), 0);
    }

    let earlier = feed.ask("");
    let later = feed.ask("");
    assert_eq!(feed.answer(later, &undated("43")), 0);
    assert_eq!(feed.answer(earlier, &undated("42")), 0);
    assert_eq!(["43", "42"].map(|price| feed.code_of(&undated(price))), [0, STALE]);
}

#[test]
fn example_contract_keeps_the_latest_data() {
    alloy_sol_types::sol! {
        function ask(string property) returns (uint256);
        function data() returns (bytes);
        function failure() returns (uint16);
    }
    let mut feed = Feed::new(ProtocolVersion::V4, ProviderKind::Signed);
    let thing = feed.device.thing();
    let code = include_str!("../../../../../tests/contracts/TrustedData.hex");
    let consumer = feed.harness.deploy(OWNER, code, &(thing, feed.provider).abi_encode()).unwrap();
    send(&mut feed.harness, OWNER, &IThings::grantCall { thing, consumer, operations: 1, expiry: u64::MAX }).unwrap();
    let ask = askCall { property: "temp".into() };
    let ids = [(); 3].map(|()| feed.harness.send(OWNER, consumer, U256::ZERO, &ask).unwrap());

    // The second report overtakes the first, and the third is a replay.
    for (request, price, failure) in [(1, "43", 0), (0, "42", 0), (2, "42", STALE)] {
        feed.answer(ids[request], &undated(price));
        feed.harness.run_scheduled_calls();
        assert_eq!(feed.harness.send(OWNER, consumer, U256::ZERO, &dataCall {}).unwrap(), b"43"[..]);
        assert_eq!(feed.harness.send(OWNER, consumer, U256::ZERO, &failureCall {}), Ok(failure));
    }
}
