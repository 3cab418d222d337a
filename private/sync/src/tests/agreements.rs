//! Tests that a node follows the streams of its member's agreements, from the chain's state alone.
use super::{
    agent::Party,
    network::{AUDITOR, Network, OWNER, READER, START, TestNode, key, settings},
};
use crate::{AcceptedOwners, SyncSettings};
use alloy_primitives::{Address, B256, U256};
use alloy_sol_types::SolCall;
use pervade_contracts::{
    IPrivateStreams::setRetentionCall,
    agreements::{AGREEMENTS_ADDRESS, Bearer, IAgreements, Money, Offer, SharedStream, Timing},
    private::day_of,
};
use pervade_storage::StateReader;

/// Puts an agreement in force in which the reader pays the owner for the device `a`.
fn agree(network: &Network) {
    agree_on(network, network.tag("a"));
}

/// Like [`agree`], but shares any device, or the whole fleet if that is zero.
fn agree_on(network: &Network, device: B256) {
    agree_for(network, device, [START, START + 3_600], 60);
}

/// Like [`agree_on`], for the time between two Unix seconds, and with a margin in seconds.
pub(super) fn agree_for(network: &Network, device: B256, times: [u64; 2], margin: u32) -> Offer {
    let supplier = key(OWNER).address();
    let terms = network.deploy_forwarder(OWNER);
    let offer = Offer {
        proposer: supplier,
        supplier,
        customer: key(READER).address(),
        payees: vec![supplier],
        arbiter: key(AUDITOR).address(),
        referee: Address::ZERO,
        terms,
        termsHash: network.storage.latest_view().account(&terms).unwrap().unwrap().code_hash,
        annexRoot: B256::ZERO,
        annexBytes: 0,
        itemCount: 1,
        maxReadings: 100,
        things: Vec::new(),
        streams: vec![SharedStream { stream: network.stream, device, from: 0, until: 0 }],
        isConfidential: false,
        timing: Timing {
            expiry: START + 600,
            boundaries: times.into(),
            marginSeconds: margin,
            waitingSeconds: 1,
            responseSeconds: 1,
            rulingSeconds: 1,
            ..Timing::default()
        },
        money: Money {
            token: Address::ZERO,
            currency: (*b"EUR").into(),
            maxCharge: 1,
            maxCredit: 0,
            gapBearer: Bearer::Neither,
            arbitrationDeposit: 10_u128.pow(17),
        },
        amendment: Default::default(),
    };
    let send = |member: u32, value: U256, input: Vec<u8>| network.transact(member, AGREEMENTS_ADDRESS, value, input);
    let deposit = offer.funding(supplier, 0, 1).value;
    let propose = IAgreements::proposeCall {
        offer: offer.clone(),
        periods: 1,
        annex: Default::default(),
        reviewed: Default::default(),
    };
    send(OWNER, deposit, propose.abi_encode());
    send(
        READER,
        deposit,
        IAgreements::acceptCall { offer: offer.clone(), periods: 1, reviewed: Default::default() }.abi_encode(),
    );
    let consent = IAgreements::consentCall { offer: offer.clone(), reviewed: Default::default() };
    send(AUDITOR, U256::ZERO, consent.abi_encode());
    offer
}

/// Lets the deadlines of an offer's ended first period pass without a statement, which gives the arbiter its readings.
pub(super) fn dispute(network: &Network, offer: &Offer) {
    let proceed = IAgreements::proceedCall { offer: offer.clone(), period: 0 }.abi_encode();
    for _stage in ["open", "closed", "disputed"] {
        // A later block confirms that a deadline has passed.
        for _ in 0..5 {
            network.wait(1);
        }
        network.transact(READER, AGREEMENTS_ADDRESS, U256::ZERO, proceed.clone());
    }
}

/// Starts the reader's node with settings that accept no owner.
fn start_reader(network: &Network) -> TestNode {
    network.node_with(READER, 0, SyncSettings { owners: AcceptedOwners::from_names(&[""]), ..settings() })
}

#[test]
fn a_restarted_node_holds_its_feeds_before_a_missing_batch_of_an_agreement() {
    let network = Network::new();
    let owner = network.owner();
    agree(&network);
    network.commit(&owner, &[("a", 1)]);
    network.sync(&start_reader(&network), &[&owner]);
    network.commit(&owner, &[("a", 2)]);

    let reader = start_reader(&network);
    network.sync(&reader, &[]);
    assert_eq!(reader.status().complete_block.to::<u64>(), network.head() - 1);
    network.wait(60);
    network.sync(&reader, &[&owner]);
    assert_eq!(reader.values(network.tag("a")), [1, 2]);
}

#[test]
fn only_a_named_owner_or_a_partner_gets_the_whole_quota() {
    let owner_id = OWNER.to_string();
    for (names, has_agreement, expected) in
        [(["*", "99"], false, 0), (["*", &owner_id], false, 1), (["*", "99"], true, 1)]
    {
        let network = Network::new();
        let owner = network.owner();
        network.grant(READER, Some("a"), 0, u64::MAX);
        if has_agreement {
            agree(&network);
        }
        network.commit(&owner, &[("a", 1)]);
        let settings = SyncSettings { owners: AcceptedOwners::from_names(&names), stranger_quota: 0, ..settings() };
        let reader = network.node_with(READER, 0, settings);
        network.sync(&reader, &[&owner]);
        assert_eq!(reader.status().held, expected, "{names:?}, {has_agreement}");
    }
}

#[test]
fn an_agreement_makes_a_node_follow_a_stream_that_a_grant_does_not() {
    // A stream of which the node has batches stays listed, even if the operator no longer accepts the owner.
    for has_batches in [false, true] {
        let network = Network::new();
        let owner = network.owner();
        network.grant(READER, Some("a"), 0, u64::MAX);
        network.commit(&owner, &[("a", 1)]);
        if has_batches {
            network.sync(&network.node(READER, 0), &[&owner]);
        }
        network.commit(&owner, &[("a", 2)]);

        let reader = start_reader(&network);
        network.sync(&reader, &[&owner]);
        assert_eq!(reader.values(network.tag("a")).len(), usize::from(has_batches));
        agree(&network);
        network.sync(&reader, &[&owner]);
        assert_eq!(reader.values(network.tag("a")), [1, 2]);
    }
}

#[test]
fn a_reader_applies_the_retention_without_the_owner_and_keeps_what_its_agreement_needs() {
    let network = Network::new();
    let owner = network.owner();
    let mut reader = Party::new(network.node(READER, 0));
    let [held, other] = ["a", "b"].map(|device| network.tag(device));
    network.grant(READER, None, 0, u64::MAX);
    agree(&network);
    network.commit(&owner, &[("a", 1), ("b", 2)]);
    network.wait(86_400);
    network.commit(&owner, &[("a", 3), ("b", 4)]);
    network.sync(&reader.node, &[&owner]);
    network.send(OWNER, &setRetentionCall { stream: network.stream, retentionDays: 1 });

    network.wait(2 * 86_400);
    assert!(reader.act(&network, &[]).is_empty(), "the owner has a head start");
    network.wait(settings().challenge_delay.as_secs());
    assert_eq!(reader.act(&network, &[]), ["expire"]);
    assert!(reader.act(&network, &[]).is_empty());

    // The agreement holds only the first day of its device, which a new node can still verify.
    network.sync(&owner, &[]);
    let second = network.node(READER, 1);
    network.sync(&second, &[&owner]);
    for node in [&reader.node, &owner, &second] {
        assert_eq!((node.values(held), node.values(other), node.status().missing), (vec![1], vec![], 0));
    }
}

#[test]
fn the_status_reports_a_whole_fleet_that_an_agreement_keeps_beyond_its_retention() {
    for is_whole in [false, true] {
        let network = Network::new();
        let owner = network.owner();
        agree_on(&network, if is_whole { B256::ZERO } else { network.tag("a") });
        network.commit(&owner, &[("a", 1), ("b", 2)]);
        network.wait(3 * 86_400);
        // The hold starts a margin before the first period.
        let first_day = day_of(START - 60);
        let age_days = day_of(network.time.get()) - first_day;
        for (days, is_expired) in [(0, false), (age_days, false), (age_days - 1, true)] {
            network.send(OWNER, &setRetentionCall { stream: network.stream, retentionDays: days });
            network.sync(&owner, &[]);
            assert_eq!(owner.status().first_overdue_day, (is_whole && is_expired).then_some(first_day));
        }
    }
}
