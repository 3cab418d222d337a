//! The customer's confirmation of a private measurement, and its deposit for the arbiter's gas.
use super::*;

fn approved() -> Trip {
    let mut trip = Trip::new(Private);
    trip.offer(SUPPLIER).unwrap();
    trip.things(SUPPLIER, &abi::approveMeasurementCall { measurement: 1 }).unwrap();
    trip.pay(SUPPLIER, FEE, &Agreement::acceptCall {}).unwrap();
    trip
}

#[test]
fn funding_needs_the_customers_own_confirmation_with_the_whole_deposit() {
    let mut trip = approved();
    let (needed, call) = (U256::from(trip.progress().rulingDeposit), abi::confirmMeasurementCall { measurement: 1 });
    let short = trip.harness.send(CUSTOMER, THINGS_ADDRESS, needed - U256::ONE, &call).map(drop);
    assert!(short.unwrap_err().is(&IThings::Underfunded { needed }));
    assert!(trip.harness.send(CUSTOMER, CONTRACT, needed, &call).is_err());
    assert!(trip.pay(CUSTOMER, PRICE + FEE, &Agreement::fundCall {}).is_err());
    assert_eq!([SUPPLIER, CUSTOMER, CUSTOMER].map(|from| trip.confirm(from, 1).is_ok()), [false, true, false]);
    trip.pay(CUSTOMER, PRICE + FEE, &Agreement::fundCall {}).unwrap();
}

#[test]
fn a_measurement_is_listed_only_once_it_can_be_funded() {
    use things::measurements::Roster;
    let listed = |trip: &mut Trip| {
        [Roster::Private, Roster::Public]
            .map(|roster| trip.harness.as_protocol(THINGS_ADDRESS, |frame| roster.get(frame, 0)).unwrap())
    };
    assert_eq!(listed(&mut approved()), [None; 2]);
    for (visibility, expected) in [(Private, [Some(1), None]), (Public, [None, Some(1)])] {
        let mut trip = Trip::new(visibility);
        trip.offer(CUSTOMER).unwrap();
        assert_eq!(listed(&mut trip), [None; 2]);
        trip.accept();
        assert_eq!(listed(&mut trip), expected);
    }
}

#[test]
fn an_unconfirmed_measurement_ends_with_its_period_and_pays_no_one() {
    let mut trip = approved();
    trip.harness.send(RELAYER, THINGS_ADDRESS, U256::ONE << 55, &IThings::fundCall { account: RELAYER }).unwrap();
    trip.run_to(Stage::Canceled);
    assert!(trip.confirm(CUSTOMER, 1).is_err() && trip.things(ARBITER, &statement(0)).is_err());
    assert_eq!((trip.withdraw_all(), trip.harness.balance(THINGS_ADDRESS)), ([FEE, 0, 0], U256::ONE << 55));
}

#[test]
fn the_deposit_returns_if_the_parties_agree_in_time() {
    let mut trip = Trip::new(Private).funded();
    let expected = trip.harness.balance(CUSTOMER) + U256::from(trip.progress().rulingDeposit);
    trip.settle(&trip.messages(&[], READINGS));
    assert!(!trip.is_ruling_paid(&statement(0)));
    assert_eq!([CUSTOMER, THINGS_ADDRESS].map(|account| trip.harness.balance(account)), [expected, U256::ZERO]);
}

#[test]
fn a_ruling_that_the_parties_preempt_is_paid_once_and_changes_nothing() {
    let mut trip = Trip::new(Private).funded();
    trip.run_to(Stage::Collecting);
    assert_eq!(
        [SUPPLIER, CUSTOMER, CUSTOMER].map(|from| trip.things(from, &statement(0)).is_ok()),
        [true, true, false]
    );
    assert_eq!([(); 2].map(|()| trip.is_ruling_paid(&statement(SLOT))), [true, false]);
    assert_eq!(trip.withdraw_all(), [PRICE + FEE, FEE, 0]);
}
