//! Who must accept a correction of readings, and the amendments that the node drafts for it.
use super::*;
use pervade_rpc_types::CorrectionStatus::{Applied, Pending};

/// Returns the millisecond of the market's reading with a value.
fn time_of(value: u64) -> Range<u64> {
    let time_ms = (FUTURE + 600 * value) * 1_000;
    time_ms..time_ms + 1
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_party_whose_agreement_covers_the_range_must_accept() {
    let mut market = Market::new(READER, FUTURE).await;
    read_during(&market.fixture, &(0..u64::MAX)).await;
    market.wait_until(200);
    for device in DEVICES {
        market.deliver(device, [1, 2, 15]).await;
    }
    // Nothing covers the first corrections, and a later agreement does not take them back.
    market.fixture.invalidate(Some(1), B256::ZERO, &time_of(1)).await;
    let ids = [market.agree(PUBLIC, &[1], |_| ()).await, market.agree(PRIVATE, &[1], |_| ()).await];
    let fixture = &market.fixture;
    for (device, value) in [(1, 2), (1, 15), (SIGNING, 2)] {
        fixture.invalidate(Some(device), B256::ZERO, &time_of(value)).await;
    }

    let all = fixture.corrections(json!({})).await;
    let statuses = Vec::from_iter(all.iter().map(|it| it.status));
    assert_eq!(statuses, [[Applied; 2], [Pending; 2], [Applied; 2], [Applied; 2]].concat());
    assert_eq!([&all[2].agreements[..], &all[3].agreements[..], &all[4].agreements[..]], [&ids[..1], &ids[1..], &[]]);
    for source in fixture.twins(1) {
        let found = fixture.readings(OBSERVATIONS, source, &(0..u64::MAX), json!({})).await;
        assert_eq!(Vec::from_iter(found.iter().map(|it| it.value)), [2, 102]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_member_of_a_binding_grant_that_covers_the_range_must_accept() {
    let market = Market::new(READER, FUTURE).await;
    let fixture = &market.fixture;
    let consumer = reader_key().address();
    let watch = 1 << 3;
    let things = [fixture.twins(1)[PUBLIC], fixture.stream];
    market.wait_until(15);
    for thing in things {
        let expiry = u64::MAX;
        fixture
            .send(&IThings::grantBindingCall { thing, consumer: arbiter_key().address(), operations: watch, expiry })
            .await;
    }
    market.wait_until(25);
    for thing in things {
        fixture.send(&IThings::grantBindingCall { thing, consumer, operations: watch, expiry: u64::MAX }).await;
    }
    market.wait_until(35);
    for thing in things {
        fixture.send_as(&reader_key(), THINGS_ADDRESS, &IThings::releaseBindingCall { thing, consumer }).await;
    }

    market.wait_until(45);
    for value in [2, 3, 4] {
        fixture.invalidate(Some(1), B256::ZERO, &time_of(value)).await;
    }
    let statuses = Vec::from_iter(fixture.corrections(json!({})).await.iter().map(|it| it.status));
    assert_eq!(statuses, [[Applied; 2], [Pending; 2], [Applied; 2]].concat());
}

#[tokio::test(flavor = "multi_thread")]
async fn node_drafts_the_amendment_of_each_correction() {
    let mut market = Market::new(OWNER, FUTURE).await;
    let ids = [market.agree(PUBLIC, &[1], |_| ()).await, market.agree(PRIVATE, &[1], |_| ()).await];
    market.wait_until(125);
    market.deliver(1, [0, 1, 2, 3, 4, 5, 7]).await;
    let mut program: Value = MAPPING.parse().unwrap();
    program["observations"][0]["scale"] = json!(10);
    let tenfold = market.fixture.define_mapping(&program.to_string()).await;
    let invalid = market.fixture.invalidate(Some(1), B256::ZERO, &time_of(3)).await;
    let decoded = market.fixture.decode_again(Some(1), tenfold, &(time_of(2).start..time_of(3).end)).await;
    let unrelated = market.fixture.invalidate(Some(SIGNING), B256::ZERO, &time_of(3)).await;

    let refusal = |market: &Market, id: u64, readings: u64| {
        let request = json!({"agreement": id, "account": signer().address(), "amendment": {"readings": readings}});
        let viewer = pervade_agreements::Viewer { has_private_role: true, customer: None };
        let engine = &market.fixture.node.rpc.agreements;
        let draft = || pervade_agreements::draft_amendment(engine, &viewer, serde_json::from_value(request).unwrap());
        tokio::task::block_in_place(draft).unwrap_err().to_string()
    };
    for (path, id) in ids.into_iter().enumerate() {
        assert!(refusal(&market, id, invalid[path]).contains("once it is settled"));
        market.settle(id).await;
        market.settle(id).await;
    }
    // This reading is too late for the bills, and so is no part of any difference.
    market.deliver(1, [6]).await;

    for (path, id) in ids.into_iter().enumerate() {
        assert!(refusal(&market, id, unrelated[path]).contains("changes no such bill"));
        // The second period bills the first one's sum again. The invalid 3 stays hidden when its message is decoded again.
        for (amendment, period, amount) in [
            (json!({"readings": invalid[path]}), 0, -3),
            (json!({"readings": invalid[path], "corrects": 1}), 1, -3),
            (json!({"readings": decoded[path]}), 0, 20 - 2),
        ] {
            market.amend(id, amendment).await;
            let signed = market.offer_of(id).amendment;
            assert_eq!((signed.isCorrection, signed.period, signed.lumpSums), (true, period, vec![amount]));
        }
    }
}
