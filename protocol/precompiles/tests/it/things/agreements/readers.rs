//! The readers that a measurement adds to a private stream.
use super::*;
use pervade_contracts::IPrivateStreams::{NotReader, challengeCall, setReaderCall};

#[test]
fn before_an_arbitration_only_the_customer_reads_and_needs_no_span_from_the_owner() {
    let mut trip = Trip::new(Private).funded();
    let (stream, device) = (trip.terms.thing, B256::ZERO);
    for end in [u64::MAX, 0] {
        trip.things(SUPPLIER, &setReaderCall { stream, member: 2, device, fromTime: 0, toTime: end }).unwrap();
    }
    trip.deliver(&trip.messages(&[], 0));
    let challenge = challengeCall { stream, batch: 1, device };
    trip.things(CUSTOMER, &challenge).unwrap();
    for (account, member) in [(ARBITER, 3), (ACCOMPLICE, 4)] {
        assert!(trip.things(account, &challenge).unwrap_err().is(&NotReader { member }));
    }
}
