//! A party to an agreement with a list of devices gets only the listed ones, in the feed and in proof bundles.
use super::{super::super::feed::export, *};
use pervade_contracts::{
    ISettlement::defineDeviceListCall,
    private::{ListedDevice, device_list_id, device_page_hash},
};

const LISTED: [u32; 2] = [11, 12];
const UNLISTED: u32 = 13;
/// A time within the agreement that has all messages, in Unix milliseconds.
const REPORTED: Range<u64> = (FUTURE + 60) * 1_000..(FUTURE + 1_800) * 1_000;

/// Returns a member's node after a batch with the values 1 and 2 of the listed devices and of another one.
async fn with_list(member: u32) -> Fixture {
    let mut market = Market::new(member, FUTURE).await;
    let mut page = LISTED.map(|device| ListedDevice { tag: market.fixture.tag(device), from: 0, until: 0 }).to_vec();
    page.sort_by_key(|it| it.tag);
    let pages = vec![device_page_hash(&page)];
    let list = device_list_id(&pages);
    market.fixture.send(&defineDeviceListCall { stream: market.fixture.stream, newPages: vec![page], pages }).await;
    market.agree(PRIVATE, &LISTED, |offer| offer.streams[0].device = list).await;

    market.wait_until(30);
    let mut messages = Vec::new();
    for device in LISTED.into_iter().chain([UNLISTED]) {
        messages.extend([1, 2].map(|value| market.fixture.private_message(&market.report(device, value))));
    }
    market.fixture.commit_messages(messages, MessageDates::date).await;
    market.fixture
}

#[tokio::test(flavor = "multi_thread")]
async fn feed_of_a_party_has_only_the_listed_devices() {
    for (member, devices) in [(READER, &LISTED[..]), (OWNER, &[LISTED[0], LISTED[1], UNLISTED])] {
        let lines = export(&with_list(member).await, 1_000, &mut EventId::default()).await;
        let found = BTreeSet::from_iter(lines.iter().map(|line| line["thingId"].as_str().unwrap().to_owned()));
        assert_eq!(found, BTreeSet::from_iter(devices.iter().copied().map(device_id)));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn party_proves_only_the_listed_devices() {
    let has_values = async |fixture: &Fixture, device: u32| {
        let bundles = fixture.bundles(fixture.tag(device), &REPORTED).await;
        let (readings, completeness) = fixture.verified(&bundles).unwrap();
        assert!(completeness.unwrap().is_complete());
        [1, 2].iter().all(|value| readings.iter().any(|it| it.value == *value))
    };
    assert!(has_values(&with_list(OWNER).await, UNLISTED).await, "the control");

    let party = with_list(READER).await;
    for device in LISTED {
        assert!(has_values(&party, device).await);
        let file = serde_json::to_string(&party.bundles(party.tag(device), &REPORTED).await).unwrap();
        assert!(!file.contains(&device_id(UNLISTED)) && !file.contains(&hex::encode(party.tag(UNLISTED))));
    }
    let request = json!({
        "source": party.tag(UNLISTED), "fleet": party.stream, "checkpoint": hex_of(party.node.storage.head().number()),
        "fromTimeMs": hex_of(REPORTED.start), "toTimeMs": hex_of(REPORTED.end),
    });
    let (_, message) = party.node.error("pervade_getProofBundle", json!([request])).await;
    assert!(message.contains("time as a reader"), "{message}");
}
