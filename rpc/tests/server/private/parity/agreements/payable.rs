//! What is to be transferred, and what becomes of proposals. The amounts are calculated by hand, with 19% VAT.
use super::{
    tables::{described, settle_at},
    *,
};
use pervade_chainspec::params::DEV_ACCOUNT;
use pervade_rpc_types::{AgreementPage, AgreementReview, BillPage, FindingSeverity, PaymentStatus};

const DAY_MINUTES: u64 = 24 * 60;

/// Returns an agreement whose first period has cost 10.00, which is 11.90 with VAT.
async fn invoiced(change: fn(&mut IAgreements::Offer)) -> (Market, u64) {
    let mut market = Market::new(OWNER, FUTURE).await;
    market.details = described("Milk", "PO-77");
    let id = market.agree(PUBLIC, &[1], change).await;
    market.wait_until(61);
    settle_at(&market, id, 1_000).await;
    (market, id)
}

async fn bills(market: &Market) -> BillPage {
    let mut page: BillPage = market.call("pervade_getBills", json!({})).await;
    page.bills.sort_by_key(|it| it.version);
    page
}

/// Returns what is payable and overdue, on which both tables and the agreement's details must agree.
async fn open(market: &Market, id: u64) -> [String; 2] {
    let agreements: AgreementPage = market.call("pervade_getAgreements", json!({})).await;
    let totals = bills(market).await.totals.remove(0);
    assert_eq!(agreements.totals[0], totals);
    let summary = market.details(id, &signer()).await.summary;
    assert_eq!([summary.payable, summary.overdue], [Some(totals.payable.clone()), Some(totals.overdue.clone())]);
    [totals.payable, totals.overdue]
}

fn severity(review: &AgreementReview, code: &str) -> Option<FindingSeverity> {
    review.findings.iter().find(|it| it.code == code).map(|it| it.severity)
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_bills_whose_date_has_passed_are_overdue() {
    let (market, id) = invoiced(|_| ()).await;
    assert_eq!(open(&market, id).await, ["11.90", "0.00"]);
    market.wait_until(20 * DAY_MINUTES);
    market.amend(id, json!({"corrects": 0, "amount": "2.00"})).await;
    market.wait_until(33 * DAY_MINUTES);
    assert_eq!(open(&market, id).await, ["14.28", "11.90"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_credit_note_is_set_off_unless_the_whole_invoice_was_paid() {
    for (is_set_off, left, credit) in [(true, "0.00", PaymentStatus::Paid), (false, "-1.19", PaymentStatus::Unpaid)] {
        let (market, id) = invoiced(|_| ()).await;
        market.amend(id, json!({"corrects": 0, "amount": "-1.00"})).await;
        let amounts =
            Vec::from_iter(bills(&market).await.bills.into_iter().map(|it| [it.gross, it.set_off, it.payable]));
        assert_eq!(json!(amounts), json!([["11.90", "1.19", "10.71"], ["-1.19", "-1.19", "0.00"]]));
        assert_eq!(open(&market, id).await[0], "10.71");

        let payment = json!({"kind": "recordPayment", "agreement": id, "period": 0, "setOff": is_set_off});
        market.take(&signer(), payment).await;
        assert_eq!(open(&market, id).await[0], left);
        assert_eq!(
            Vec::from_iter(bills(&market).await.bills.iter().map(|it| it.payment)),
            [PaymentStatus::Paid, credit]
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn totals_count_the_rows_whose_amounts_the_client_may_not_see() {
    let (mut market, _) = invoiced(|_| ()).await;
    let secret = market.agree(PUBLIC, &[1], confidential).await;
    market.settle(secret).await;
    for (key, expected) in [(PRIVATE_KEY, 0), (OTHER_KEY, 1)] {
        market.fixture.use_key(key);
        for method in ["pervade_getAgreements", "pervade_getBills"] {
            let page: Value = market.call(method, json!({})).await;
            assert_eq!(json!([page["hidden"], page["totals"][0]["payable"]]), json!([expected, "11.90"]), "{method}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proposal_on_something_else_drops_a_pending_one_only_by_choice() {
    let (market, id) = invoiced(|_| ()).await;
    let mut found = Vec::new();
    for file in [
        json!({"corrects": 0, "amount": "-1.00"}),
        json!({"corrects": 0, "amount": "-2.00"}),
        json!({"title": "Cream"}),
    ] {
        let review = market.propose(&signer(), id, file).await;
        found.push((severity(&review, "undone-change"), review.summary.concat().contains("replaces your pending")));
    }
    assert_eq!(found, [(None, false), (Some(FindingSeverity::Note), true), (Some(FindingSeverity::Override), true)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_correction_that_a_party_has_objected_to_no_longer_waits_for_it() {
    let with_referee = |offer: &mut IAgreements::Offer| {
        offer.referee = offer.arbiter;
        offer.timing.correctionSeconds = 3_600;
    };
    let (market, id) = invoiced(with_referee).await;
    // The bill is at its limit, and a referee cannot sign beyond that.
    market.propose(&signer(), id, json!({"corrects": 0, "amount": "-2.00"})).await;
    assert!(market.get(id).pending[0].referee_can_sign);
    let state = async || {
        let details = market.details(id, &reader_key()).await;
        (details.summary.waits_for.is_empty(), details.amendments.iter().any(|it| it.is_pending && it.has_objection))
    };
    assert_eq!(state().await, (false, false));
    market.take(&reader_key(), json!({"kind": "decline", "agreement": id})).await;
    assert_eq!(state().await, (true, true));
    let summary = market.countersign(&arbiter_key(), id).await.summary;
    assert!(summary.concat().contains("you sign in place of the customer"), "{summary:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_correction_out_of_all_proportion_needs_an_override() {
    let (market, id) = invoiced(|_| ()).await;
    for (amount, is_large) in [("-10.00", false), ("-10.01", true), ("99.99", false), ("100.00", true)] {
        let review = market.propose(&signer(), id, json!({"corrects": 0, "amount": amount})).await;
        assert_eq!(severity(&review, "large-correction"), is_large.then_some(FindingSeverity::Override), "{amount}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fee_is_corrected_by_another_and_after_the_end_on_the_last_bill() {
    let (market, id) = invoiced(|_| ()).await;
    market.amend(id, json!({"amount": "50.00"})).await;
    market.amend(id, json!({"amount": "-45.00"})).await;
    assert_eq!(open(&market, id).await[0], "17.85");

    market.wait_until(121);
    settle_at(&market, id, 1_000).await;
    let request = json!({"agreement": id, "account": signer().address(), "amendment": {"amount": "-5.00"}});
    let (_, refusal) = market.fixture.node.error("pervade_draftAmendment", json!([request])).await;
    assert!(refusal.contains("correct the last period by the difference"), "{refusal}");
    market.amend(id, json!({"corrects": 1, "amount": "-5.00"})).await;
    assert_eq!(open(&market, id).await[0], "23.80");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_chain_id_alone_does_not_turn_objections_into_notes() {
    let networks: [(fn(&mut NetworkParams), _); 2] = [
        (|_| (), FindingSeverity::Override),
        (|network| network.funded.push((DEV_ACCOUNT, U256::from(1))), FindingSeverity::Note),
    ];
    for (change, expected) in networks {
        let market = Market::on_network(FUTURE, change).await;
        let id = market.agree(PUBLIC, &[1], |_| ()).await;
        let review = market.propose(&signer(), id, json!({"invoice": described("", "")["invoice"]})).await;
        assert_eq!(severity(&review, "public-details"), Some(expected));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_payment_reference_is_published_only_with_consent() {
    let (market, id) = invoiced(|_| ()).await;
    let payment = |reveal: bool| {
        let account = signer().address();
        json!({
            "kind": "recordPayment", "account": account, "agreement": id, "period": 0,
            "reference": "Rent Doe", "reveal": reveal,
        })
    };

    let (_, refusal) = market.fixture.node.error("pervade_prepareAgreementAction", json!([payment(false)])).await;
    assert!(refusal.contains("reference") && refusal.contains("--reveal"), "{refusal}");

    let action: serde_json::Value = market.call("pervade_prepareAgreementAction", payment(true)).await;
    assert!(action["transactions"][0]["data"].as_str().unwrap().contains(&hex::encode("Rent Doe")));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proposal_that_is_replaced_during_a_query_waits_for_no_one() {
    let (market, id) = invoiced(|_| ()).await;
    let engine = &market.fixture.node.rpc.agreements;
    market.propose(&signer(), id, json!({"corrects": 0, "amount": "-2.00"})).await;
    let earlier = market.get(id);
    let offer = &*earlier.pending[0].offer;
    assert_eq!(earlier.still_awaited_by(engine, offer).unwrap(), Some(vec![offer.customer]));

    market.propose(&signer(), id, json!({"corrects": 0, "amount": "-1.00"})).await;
    assert!(earlier.awaited_by(engine, offer).is_err(), "the contract no longer knows the proposal");
    assert_eq!(earlier.still_awaited_by(engine, offer).unwrap(), None);
}
