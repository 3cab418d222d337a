//! Invoices across amendments, corrections and shortfalls. The totals are calculated by hand.
use super::{
    tables::{OFFICE, described, restarted, settle_at},
    *,
};
use pervade_agreements::render_invoice;
use pervade_rpc_types::{BillPage, InvoiceFiles, InvoiceRequest, PaymentStatus};
use std::time::Duration;

const INVOICE: &str = "pervade_getInvoice";
const IBAN: &str = "DE89370400440532013000";

/// Returns all documents of an agreement by the ends of their numbers.
async fn documents(market: &Market, id: u64) -> BTreeMap<String, InvoiceFiles> {
    let page: BillPage = market.call("pervade_getBills", json!({"agreement": id})).await;
    let mut all = BTreeMap::new();
    for number in page.bills.into_iter().flat_map(|bill| bill.earlier_numbers.into_iter().chain(bill.invoice_number)) {
        let files: InvoiceFiles = market.call(INVOICE, json!({"agreement": id, "number": number})).await;
        assert_eq!(files.number, number);
        all.insert(number.splitn(3, '-').nth(2).unwrap().to_owned(), files);
    }
    all
}

/// Returns the type and the total of a document, and the end of the number to which it refers.
fn outline(files: &InvoiceFiles) -> String {
    let row = Vec::from_iter(files.csv.lines().nth(1).unwrap().split(','));
    let earlier = row[14].splitn(3, '-').nth(2).map(|number| format!(" for {number}")).unwrap_or_default();
    format!("{} {}{earlier}", row[1], files.gross)
}

async fn deliver_cents(market: &mut Market, minute: u64, cents: i64) {
    let time_ms = (FUTURE + 60 * minute) * 1_000;
    market.fixture.deliver(&[Report::valid(1, cents, [time_ms; 2])]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn long_amendments_and_corrections_add_documents_and_change_none() {
    for is_confidential in [false, true] {
        let mut market = Market::new(OWNER, FUTURE).await;
        market.details = described("Milk", "PO-77");
        let mut settings = market.details["invoice"].clone();
        let id = market
            .agree(PUBLIC, &[1], |offer| {
                if is_confidential {
                    confidential(offer)
                }
            })
            .await;
        market.wait_until(61);
        deliver_cents(&mut market, 30, 400).await;
        market.settle(id).await;
        let first = documents(&market, id).await;

        // Period 2 has a new account and 7% VAT. It bills the first period's 4.00 again, and 1.00 more.
        settings["seller"]["iban"] = json!(IBAN);
        settings["vatPercent"] = json!("7");
        market.amend(id, json!({"invoice": settings, "amount": "2.00", "reason": "Paperwork"})).await;
        market.wait_until(121);
        deliver_cents(&mut market, 90, 100).await;
        market.settle(id).await;
        market.amend(id, json!({"corrects": 0, "amount": "-1.00", "reason": "Spilled"})).await;
        market.amend(id, json!({"corrects": 1, "amount": "3.00"})).await;
        let corrected = documents(&market, id).await;
        assert_eq!(corrected["1-1"], first["1-1"]);
        assert_eq!(["1-1", "2-1", "A2-1"].map(|it| corrected[it].html.contains(IBAN)), [false, true, false]);
        assert!(corrected["A2-1"].csv.contains("Correction of period 1: Spilled"));
        assert!(corrected["A3-1"].csv.contains("Correction of period 2,") && corrected["A3-1"].html.contains(IBAN));

        // The first period should have had 7% too. Its invoice and its credit note are canceled and replaced.
        market.wait_until(2 * 24 * 60);
        for (period, is_backdated) in [(1, false), (0, true)] {
            let review = market.propose(&signer(), id, json!({"corrects": period, "invoice": settings})).await;
            assert_eq!(review.findings.iter().any(|it| it.code == "wrong-invoice"), is_backdated);
        }
        market.countersign(&reader_key(), id).await;
        let all = documents(&market, id).await;
        let expected = [
            "1-1: invoice 4.76",
            "1-1-C4: credit note 4.76 for 1-1",
            "1-1-R4: invoice 4.28 for 1-1",
            "2-1: invoice 5.35",
            "A1-1: invoice 2.14",
            "A2-1: credit note 1.19 for 1-1",
            "A2-1-C4: invoice 1.19 for A2-1",
            "A2-1-R4: credit note 1.07 for 1-1-R4",
            "A3-1: invoice 3.21 for 2-1",
        ];
        assert_eq!(Vec::from_iter(all.iter().map(|(number, files)| format!("{number}: {}", outline(files)))), expected);
        assert!(corrected.iter().all(|(number, files)| all[number] == *files));
        assert!(all["1-1-C4"].csv.contains(",2100-01-03,") && all["1-1"].csv.contains(",2100-01-01,PO-77"));
        assert_eq!(market.call::<InvoiceFiles>(INVOICE, json!({"agreement": id})).await, all["1-1-R4"]);
        assert_eq!(market.details(id, &signer()).await.summary.due.as_deref(), Some("13.00"));

        let engine = restarted(&market, Duration::from_secs(120));
        let render = |number: String| {
            render_invoice(
                &engine,
                &OFFICE,
                InvoiceRequest { agreement: id, number: Some(number), ..Default::default() },
            )
        };
        assert!(all.values().all(|files| render(files.number.clone()).unwrap() == *files));
        // No correction on chain has canceled the second invoice.
        for suffix in ["-C", "-C4", "-R4"] {
            assert!(render(all["2-1"].number.clone() + suffix).unwrap_err().to_string().contains("no such document"));
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn dates_follow_the_signed_offsets_even_if_the_rules_of_the_zone_have_changed() {
    let mut market = Market::new(OWNER, FUTURE).await;
    market.details = described("Milk", "PO-77");
    // This node's rules put London at UTC, but the parties have signed when it was two hours behind.
    market.details["timeZone"] = json!("Europe/London");
    market.change_item = |item| item.utcOffsets = vec![IAgreements::UtcOffset { from: 0, offset: -7_200 }];
    let id = market.agree(PUBLIC, &[1], |_| ()).await;
    market.wait_until(61);
    settle_at(&market, id, 100).await;
    let html = market.call::<InvoiceFiles>(INVOICE, json!({"agreement": id})).await.html;
    for fact in ["Issued</dt><dd>2099-12-31<", "Due</dt><dd>2100-01-30<", "<dd>2099-12-31 to 2099-12-31<"] {
        assert!(html.contains(fact), "{html}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_correction_gives_an_invoice_to_a_period_that_lacked_the_details() {
    let market = Market::new(OWNER, FUTURE).await;
    let id = market.agree(PUBLIC, &[1], |_| ()).await;
    market.wait_until(61);
    settle_at(&market, id, 100).await;
    assert!(market.fixture.node.error(INVOICE, json!([{"agreement": id}])).await.1.contains("invoice.seller"));
    market.amend(id, json!({"corrects": 0, "invoice": described("", "")["invoice"]})).await;
    let all = documents(&market, id).await;
    assert_eq!((all.len(), outline(&all["1-1-R1"]).as_str()), (1, "invoice 1.19"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shortfall_and_added_vat_stay_unpaid_on_their_own_invoices() {
    const CENT: i128 = 10_i128.pow(16);
    let mut market = Market::new(OWNER, FUTURE).await;
    market.details = described("Milk", "PO-77");
    market.details["invoice"]["currency"] = json!("EUR");
    market.change_item = |item| item.highest = 100 * CENT;
    let escrow = |offer: &mut IAgreements::Offer| {
        offer.money.currency = Default::default();
        offer.money.maxCharge = 100 * CENT as u128;
    };
    let id = market.agree(PUBLIC, &[1], escrow).await;
    market.take(&reader_key(), json!({"kind": "fund", "agreement": id})).await;
    market.wait_until(121);
    // The customer has funded 1.00 for each period.
    settle_at(&market, id, 300 * CENT).await;
    settle_at(&market, id, 100 * CENT).await;

    let all = documents(&market, id).await;
    for (number, payable) in [("1-1", "2.57"), ("2-1", "0.19")] {
        assert!(all[number].html.contains(&format!("To be paid</td><td>{payable} EUR")), "{}", all[number].html);
    }
    let payments = async || {
        let page: BillPage = market.call("pervade_getBills", json!({"sort": "start"})).await;
        (Vec::from_iter(page.bills.iter().map(|it| it.payment)), page.totals[0].unpaid.clone())
    };
    assert_eq!(payments().await, (vec![PaymentStatus::Unpaid; 2], "2.76".to_owned()));
    let text = market.details(id, &signer()).await.next_step;
    assert!(text.contains("could not pay 2.00 ether") && text.contains("owner must collect 0.76 ether"), "{text}");

    market.take(&signer(), json!({"kind": "recordPayment", "agreement": id, "period": 0})).await;
    assert_eq!(payments().await, (vec![PaymentStatus::Paid, PaymentStatus::Unpaid], "0.19".to_owned()));
    // Only the second bill's VAT is left to record, so the request needs no period.
    market.take(&signer(), json!({"kind": "recordPayment", "agreement": id})).await;
    assert_eq!(payments().await.0, [PaymentStatus::Paid; 2]);
    assert_eq!(documents(&market, id).await, all);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invoice_says_who_has_decided_on_missing_readings() {
    let mut market = Market::new(OWNER, FUTURE).await;
    market.details = described("Milk", "PO-77");
    let impatient = |offer: &mut IAgreements::Offer| {
        offer.money.gapBearer = IAgreements::Bearer::Customer;
        offer.timing.rulingSeconds = 1;
    };
    let id = market.agree(PUBLIC, &[SIGNING], impatient).await;
    market.wait_until(61);
    market.deliver(SIGNING, [0, 1, 3]).await;
    market.proceed(id, 2).await;
    market.settle(id).await;
    let has_passed = |_| {
        market.fixture.wait(2);
        market.get(id).periods[0].state.hasPassed
    };
    assert!((0..30).any(has_passed));
    let statement = market.get(id).periods[0].decided.clone().unwrap().event.statement;
    market
        .send(&signer(), &IAgreements::settleByDefaultCall { offer: market.offer_of(id), period: 0, statement })
        .await;

    let csv = documents(&market, id).await.remove("1-1").unwrap().csv;
    assert!(
        csv.contains("Sum,1,C62,0.04,0.04,") && csv.contains("borne as the agreement says\",1,C62,1.00,1.00,"),
        "{csv}"
    );
}
