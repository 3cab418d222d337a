//! Tests the limits of the search for the original of a signed private message.
use super::*;

async fn commit(fixture: &mut Fixture, reports: &[Report]) {
    let messages = reports.iter().map(|report| fixture.private_message(report)).collect();
    fixture.commit_messages(messages, MessageDates::date).await;
}

/// Returns whether each message that counts is marked as a possible duplicate.
async fn marks(fixture: &Fixture) -> Vec<bool> {
    let entries = fixture.query(OBSERVATIONS, "observations", fixture.tag(SIGNING), &ALWAYS, json!({})).await;
    entries.iter().step_by(2).map(|entry| entry["possibleDuplicate"] == true).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn search_checks_sixteen_messages_that_claim_the_same_identity() {
    let mut fixture = Fixture::start(OWNER).await;
    for forgeries in 15..=17 {
        let valid = Report::valid(SIGNING, forgeries as i64, [START_MS; 2]);
        let forged = Report { signature: Signature::Forged, ..valid };
        commit(&mut fixture, &[vec![forged; forgeries], vec![valid; 2]].concat()).await;
    }
    assert_eq!(marks(&fixture).await, [&[false][..], &[false, true], &[true, true]].concat());
}

#[tokio::test(flavor = "multi_thread")]
async fn search_reads_1_024_messages_and_then_only_those_that_reach_the_latest_reading() {
    let mut fixture = Fixture::start(OWNER).await;
    let report = |value, last_ms| Report::valid(SIGNING, value, [START_MS - 1, last_ms]);
    for _ in 0..8 {
        commit(&mut fixture, &[Report { signature: Signature::None, ..report(0, START_MS - 1) }; 128]).await;
    }
    for (value, last_ms) in [(1, START_MS - 1), (2, START_MS - 1), (3, START_MS), (3, START_MS)] {
        commit(&mut fixture, &[report(value, last_ms)]).await;
    }
    assert_eq!(marks(&fixture).await, [false, true, false]);
}
