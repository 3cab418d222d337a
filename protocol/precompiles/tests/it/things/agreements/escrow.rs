//! The life cycle of `Agreement.sol`.
use super::*;

alloy_sol_types::sol! {
    function mint(address to, uint256 value);
    function approve(address spender, uint256 value) returns (bool);
    function balanceOf(address account) returns (uint256);
}

#[test]
fn pays_in_a_token() {
    let mut trip = Trip::new(Public);
    let code = include_str!("../../../../../../tests/contracts/Token.json").rsplit('"').nth(1).unwrap();
    let token = trip.harness.deploy(RELAYER, code, &[0; 32]).unwrap();
    trip.token = token;
    trip.offer(CUSTOMER).unwrap();
    let value = U256::from(1_000);
    for to in [SUPPLIER, CUSTOMER] {
        trip.harness.send(RELAYER, token, U256::ZERO, &mintCall { to, value }).unwrap();
        trip.harness.send(to, token, U256::ZERO, &approveCall { spender: trip.escrow, value }).unwrap();
    }
    trip.accept();
    assert!(trip.harness.send(CUSTOMER, trip.escrow, U256::ONE, &Agreement::fundCall {}).is_err());
    trip.pay(CUSTOMER, 0, &Agreement::fundCall {}).unwrap();
    trip.deliver(&trip.messages(&[4], READINGS));
    trip.withdraw_all();
    let balance =
        |account| trip.harness.send(RELAYER, token, U256::ZERO, &balanceOfCall { account }).unwrap().to::<u64>();
    assert_eq!([SUPPLIER, CUSTOMER].map(balance), [1_180, 820]);
}

#[test]
fn funding_needs_the_acceptance_and_the_exact_amount() {
    let mut trip = Trip::new(Public);
    trip.offer(CUSTOMER).unwrap();
    assert!(trip.pay(SUPPLIER, FEE, &Agreement::acceptCall {}).is_err(), "the measurement is not approved");
    assert!(trip.pay(CUSTOMER, PRICE + FEE, &Agreement::fundCall {}).is_err());
    trip.accept();
    let attempts = [(SUPPLIER, PRICE + FEE), (CUSTOMER, PRICE), (CUSTOMER, PRICE + FEE), (CUSTOMER, PRICE + FEE)];
    assert_eq!(
        attempts.map(|(from, wei)| trip.pay(from, wei, &Agreement::fundCall {}).is_ok()),
        [false, false, true, false]
    );
}

#[test]
fn an_unfunded_agreement_returns_the_deposit_and_frees_the_device() {
    for visibility in [Public, Private] {
        let mut trip = Trip::new(visibility);
        trip.offer(CUSTOMER).unwrap();
        trip.accept();
        assert!(trip.pay(ARBITER, 0, &Agreement::abandonCall {}).is_err());
        trip.pay(SUPPLIER, 0, &Agreement::abandonCall {}).unwrap();
        assert!(trip.pay(CUSTOMER, PRICE + FEE, &Agreement::fundCall {}).is_err());
        trip.things(SUPPLIER, &IThings::retireCall { thing: trip.terms.thing }).unwrap();
        (0..40).for_each(|_| trip.block(5));
        assert_eq!((trip.progress().stage, trip.withdraw_all()), (Stage::Canceled, [FEE, 0, 0]));
    }
}

#[test]
fn the_parties_can_divide_the_disputed_part_without_the_arbiter() {
    let mut trip = Trip::new(Private).funded();
    let propose = |amount| Agreement::proposeSettlementCall { amount };
    trip.run_to(Stage::Stating);
    trip.things(SUPPLIER, &statement(20)).unwrap();
    trip.things(CUSTOMER, &statement(60)).unwrap();
    assert_eq!(
        [139, 140, 180, 181].map(|amount| trip.pay(SUPPLIER, 0, &propose(amount)).is_ok()),
        [false, true, true, false]
    );
    trip.pay(SUPPLIER, 0, &Agreement::retractProposalCall {}).unwrap();
    trip.pay(CUSTOMER, 0, &propose(180)).unwrap();
    trip.pay(SUPPLIER, 0, &propose(150)).unwrap();
    assert_eq!(trip.withdraw_all(), [140, 20, 0]);
    trip.pay(CUSTOMER, 0, &propose(150)).unwrap();
    assert!(
        trip.pay(SUPPLIER, 0, &propose(180)).is_err()
            && trip.pay(SUPPLIER, 0, &Agreement::retractProposalCall {}).is_err()
    );
    assert!(
        trip.pay(SUPPLIER, 0, &Agreement::withdrawCall { to: CONTRACT }).is_err(),
        "the recipient rejects the payment"
    );
    assert_eq!(trip.withdraw_all(), [10 + FEE, 30 + FEE, 0]);
}

#[test]
fn only_a_party_that_the_ruling_proves_wrong_pays_the_arbiter() {
    // The seconds of breach that the supplier and the customer state, and the shares after a ruling of 40.
    let cases = [
        ([Some(40), Some(41)], [160 + FEE, 40, FEE]),
        ([Some(39), Some(40)], [160, 40 + FEE, FEE]),
        ([Some(39), Some(41)], [160, 40, 2 * FEE]),
        ([None, Some(40)], [160, 40 + FEE, FEE]),
        ([Some(40), None], [160 + FEE, 40 + FEE, 0]),
        // The customer has readings that have not reached the arbiter.
        ([Some(40), Some(20)], [160 + FEE, 40 + FEE, 0]),
    ];
    for (stated, shares) in cases {
        let mut trip = Trip::new(Private).funded();
        trip.run_to(Stage::Collecting);
        for (account, seconds) in [(SUPPLIER, stated[0]), (CUSTOMER, stated[1]), (ARBITER, Some(40))] {
            seconds.into_iter().for_each(|seconds| trip.things(account, &statement(seconds)).unwrap());
        }
        assert_eq!(trip.withdraw_all(), shares, "{stated:?}");
    }
}

#[test]
fn overdue_readings_are_a_risk_of_the_supplier_until_they_arrive() {
    use things::measurements::{Risk, risk};
    let of =
        |trip: &mut Trip, member| trip.harness.as_protocol(THINGS_ADDRESS, |frame| risk(frame, 1, member)).unwrap();
    for (visibility, of_customer) in [(Public, Risk::Unconcerned), (Private, Risk::Calm)] {
        let mut trip = Trip::new(visibility).funded();
        (0..15).for_each(|_| trip.block(5));
        assert_eq!(of(&mut trip, 1), Risk::Calm);
        trip.block(10);
        assert_eq!([1, 2].map(|member| of(&mut trip, member)), [Risk::Readings, of_customer]);
        trip.submit(&trip.messages(&[], READINGS)[..8]).unwrap();
        assert_eq!(of(&mut trip, 1), Risk::Calm);
    }
}
