//! Tests that an expelled member's gateway no longer counts, although others can still submit its signatures.
use super::{
    CONTRACT, Device, OTHER, OWNER,
    requests::{custody, gateway, read, report, response, submit},
    send,
};
use crate::members::{self, VALIDATOR, admission, chain, expulsion, govern};
use alloy_primitives::{Address, B256, Bytes, U256};
use alloy_signer::SignerSync;
use alloy_sol_types::SolValue;
use pervade_chainspec::{
    MemberConfig, PermissionRule, ProtocolVersion,
    params::{PERMISSIONS_ALL, THINGS_ADDRESS},
};
use pervade_contracts::{
    BatchConfirmation,
    IGovernance::{self, Action},
    IThings::{self, Aggregation, TrustLevel},
    batch::{self, Batch, Entry, Stream},
    digest,
};
use pervade_evm_ext::test_utils::{DOMAIN, Harness, START, forwarder};

/// The gateway that belongs to the member `acme`.
const ACMES: u8 = 1;

/// A thing with a quorum of gateways, which the contract may read.
struct Site {
    harness: Harness,
    device: Device,
    stream: Stream,
}

impl Site {
    fn new(version: ProtocolVersion, gateways: u8) -> Self {
        let mut chain = chain(PermissionRule::Off, PERMISSIONS_ALL);
        chain.members =
            vec![MemberConfig::new("founder", VALIDATOR), MemberConfig::new("acme", gateway(ACMES).address())].into();
        chain.protocol_version = version;
        let mut harness = Harness::with_code(chain, &[OWNER, OTHER], &[(CONTRACT, &forwarder(THINGS_ADDRESS, 0xf1))]);
        let device = Device::new(7);
        device.register(&mut harness);

        let thing = device.thing();
        let gateways = Vec::from_iter((0..gateways).map(|number| gateway(number).address()));
        send(&mut harness, OWNER, &IThings::assignGatewaysCall { thing, gateways: gateways.clone() }).unwrap();
        send(&mut harness, OWNER, &IThings::setMinTrustLevelCall { thing, minimum: TrustLevel::Quorum }).unwrap();
        let grant = IThings::grantCall { thing, consumer: CONTRACT, operations: 1, expiry: u64::MAX };
        send(&mut harness, OWNER, &grant).unwrap();
        Self { harness, device, stream: Stream { owner: OWNER, gateways, is_quorum: true } }
    }

    fn expel(&mut self) {
        govern(&mut self.harness, Action::ExpelMember, expulsion("acme"));
    }

    fn reinstate(&mut self) {
        let arguments = admission("acme", gateway(ACMES).address(), PERMISSIONS_ALL, &[]);
        govern(&mut self.harness, Action::AdmitMember, arguments);
    }

    fn request(&mut self, aggregation: Aggregation) -> U256 {
        submit(&mut self.harness, read(&self.device, aggregation)).unwrap()
    }

    fn settles(&mut self, id: U256, signers: &[u8]) -> bool {
        let responses = signers.iter().map(|number| response(&gateway(*number), id, 0, b"21")).collect();
        report(&mut self.harness, id, 0, b"21", responses).is_ok()
    }

    /// Returns whether gateway 0 can publish a batch with these confirmations.
    fn publishes(&mut self, signers: &[u8]) -> bool {
        let parent =
            send(&mut self.harness, OTHER, &IThings::streamHeadCall { stream: self.stream.id() }).unwrap().head;
        let entry = Entry {
            device: batch::Device::Thing(self.device.thing()),
            mapping: B256::ZERO,
            time_ms: START * 1_000,
            delay_seconds: 0,
            possible_duplicate: false,
            signed: None,
            payload: Bytes::from_static(b"21"),
        };
        let encoded = Batch { stream: self.stream.clone(), parent, entries: vec![entry] }.encode();
        let digest = digest(&BatchConfirmation { batchHash: batch::hash(&encoded) }, DOMAIN);
        let confirmations =
            signers.iter().flat_map(|number| gateway(*number).sign_hash_sync(&digest).unwrap().as_bytes());
        let call = IThings::ingestCall { batch: encoded.into(), confirmations: confirmations.collect() };
        send(&mut self.harness, gateway(0).address(), &call) == Ok(U256::ONE)
    }

    fn chain_gateways(&mut self) -> Vec<Address> {
        members::send(&mut self.harness, OTHER, &IGovernance::gatewaysCall {}).unwrap()
    }
}

const VERSIONS: [(ProtocolVersion, bool); 2] = [(ProtocolVersion::V3, true), (ProtocolVersion::V4, false)];

#[test]
fn its_responses_settle_no_request_even_an_open_one() {
    for (version, counts) in VERSIONS {
        let mut site = Site::new(version, 4);
        let single = site.request(Aggregation::Gateway);
        let quorum = site.request(Aggregation::Identical);
        let queued = site.request(Aggregation::Gateway);
        let honest = site.request(Aggregation::Identical);
        site.expel();

        assert_eq!(site.settles(single, &[ACMES]), counts);
        assert_eq!(site.settles(quorum, &[0, ACMES, 2]), counts);
        let claim = custody(&gateway(ACMES), queued, site.harness.request_hash(queued));
        assert_eq!(send(&mut site.harness, OTHER, &claim).is_ok(), counts);
        assert!(site.settles(honest, &[0, 2, 3]));
    }
}

#[test]
fn its_confirmations_count_only_after_a_reinstatement() {
    for (version, counts) in VERSIONS {
        let mut site = Site::new(version, 4);
        assert!(site.publishes(&[ACMES, 2]));
        site.expel();
        assert_eq!(site.publishes(&[ACMES, 2]), counts);
        assert!(site.publishes(&[ACMES, 2, 3]), "its confirmation does not spoil a quorum of the others");
        site.reinstate();
        assert!(site.publishes(&[ACMES, 2]));
    }
}

#[test]
fn the_other_party_does_not_become_a_quorum_on_its_own() {
    let mut site = Site::new(ProtocolVersion::V4, 2);
    site.expel();
    assert!(!site.publishes(&[]));
}

#[test]
fn it_leaves_the_gateways_of_the_chain_until_a_reinstatement() {
    let both = [0, ACMES].map(|number| gateway(number).address());
    for (version, counts) in VERSIONS {
        let mut site = Site::new(version, 0);
        for account in both {
            govern(&mut site.harness, Action::SetGateway, (account, true).abi_encode_params());
        }
        site.expel();
        let expected = if counts { &both[..] } else { &both[..1] };
        assert_eq!(site.chain_gateways(), expected);
        let thing = site.device.thing();
        assert_eq!(send(&mut site.harness, OTHER, &IThings::gatewaysOfCall { thing }).unwrap(), expected);
        site.reinstate();
        assert_eq!(site.chain_gateways(), both);

        // A vote can still remove it for good.
        site.expel();
        govern(&mut site.harness, Action::SetGateway, (both[1], false).abi_encode_params());
        site.reinstate();
        assert_eq!(site.chain_gateways(), both[..1]);
    }
}
