//! An erasure reaches the items and bills of an ended agreement, and changes nothing else.
use super::{
    tables::{OFFICE, described},
    *,
};
use pervade_agreements::{Agreements, prove_bill, render_invoice};
use pervade_contracts::agreements::{Annex, Phase};
use pervade_rpc_types::ProvedDevice;

const DAY_SECONDS: u64 = 86_400;

/// Returns the stored records of an offer that can have private data.
fn private_records(market: &Market, offer: B256) -> BTreeMap<AgreementRecord, Vec<u8>> {
    let all = market.fixture.records.0.lock();
    let own = all.iter().filter(|((hash, record), _)| *hash == offer && *record != AgreementRecord::Logs);
    own.map(|((_, record), bytes)| (*record, bytes.clone())).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn erasure_reaches_an_ended_agreements_item_and_bill_but_not_its_invoice_or_other_proofs() {
    let mut market = Market::new(OWNER, FUTURE).await;
    let proved = |device: u32| {
        let device = market.fixture.definition.device(&device_id(device));
        ProvedDevice { id: device.id, salt: device.salt, owner: device.owner, key: device.key.map(|it| it.to_text()) }
    };
    let devices = json!(DEVICES.map(proved));
    market.details = described("Flats", "PO-1");
    market.details["devices"] = devices;
    let change = |offer: &mut pervade_contracts::agreements::Offer| {
        offer.timing.boundaries.truncate(2);
        confidential(offer);
    };
    let id = market.agree(PRIVATE, &DEVICES, change).await;
    let engine = market.fixture.node.rpc.agreements.clone();
    market.wait_until(61);
    market.deliver(1, [2, 5]).await;
    market.deliver(SIGNING, [0, 1]).await;
    let evaluation = market.evaluate(id, Default::default()).unwrap();
    engine.store(&market.get(id), &evaluation).unwrap();
    market.state(id, &evaluation).await;
    let agreement = market.get(id);
    assert_eq!(agreement.state.phase, Phase::Ended);

    let root = evaluation.statement.bills;
    let bills = AgreementRecord::Bills(root);
    let erase = || {
        engine.erase_records(agreement.hash, &[AgreementRecord::Items, bills]).unwrap();
        private_records(&market, agreement.hash)
    };
    // The carry of these terms is the sum of the readings: 2 + 5 for the first device, and 0 + 1 for the second.
    let has_carries = |record: &[u8]| {
        [7, 1].map(|sum| String::from_utf8_lossy(record).contains(&format!(r#""carry":"0x{sum:064x}""#)))
    };
    let has_devices = |annex: &Annex| {
        [0, 1].map(|index| {
            (!annex.items[index].name.is_empty(), annex.details.contains(&format!("\"{}\"", device_id(DEVICES[index]))))
        })
    };
    let documents = |engine: &Agreements| {
        let invoice = serde_json::from_value(json!({"agreement": id, "period": 0})).unwrap();
        let other_item = serde_json::from_value(json!({"agreement": id, "period": 0, "item": 1})).unwrap();
        json!([render_invoice(engine, &OFFICE, invoice).unwrap(), prove_bill(engine, &OFFICE, &other_item).unwrap()])
    };
    let expected = documents(&engine);
    let whole = private_records(&market, agreement.hash);
    assert_eq!(
        (has_carries(&whole[&bills]), has_devices(&engine.annex(&agreement).unwrap())),
        ([true; 2], [(true, true); 2])
    );

    // The other party's node may still fetch the records.
    market.fixture.erase(Some(1), (FUTURE / DAY_SECONDS) as u32).await;
    market.fixture.wait(30 * DAY_SECONDS - 60);
    assert_eq!(erase(), whole);

    market.fixture.wait(120);
    let erased = erase();
    assert_eq!(erase(), erased);
    assert_eq!(has_carries(&erased[&bills]), [false, true]);
    for engine in [engine.clone(), engine.with_empty_caches()] {
        assert_eq!(has_devices(&engine.annex(&agreement).unwrap()), [(false, false), (true, true)]);
        assert_eq!(documents(&engine), expected);
    }
    assert_eq!(market.bill(id, 0).await.amounts.due, "0.07");

    // A peer could forge such records. Whole bills still fit the erased items, and lose their carry again.
    assert!(engine.import(&agreement, SharedRecord::Bills(root), &erased[&bills]).is_err());
    assert!(engine.import(&agreement, SharedRecord::Items(agreement.hash), &erased[&AgreementRecord::Items]).is_err());
    engine.import(&agreement, SharedRecord::Bills(root), &whole[&bills]).unwrap();
    assert_eq!(erase(), erased);

    // Both parties can still correct the bill.
    market.amend(id, json!({"corrects": 0, "amount": "-0.01", "reason": "Goodwill"})).await;
    assert_eq!(market.get(id).state.version, 1);
}

/// An agreement that has just ended, and whose only device is erased. Its records are due for erasure in 30 days.
struct ErasedDeal {
    market: Market,
    id: u64,
    bills: B256,
}

impl ErasedDeal {
    async fn new() -> Self {
        let mut market = Market::new(OWNER, FUTURE).await;
        market.details = described("Flats", "PO-1");
        let id = market.agree(PRIVATE, &[1], |offer| offer.timing.boundaries.truncate(2)).await;
        market.wait_until(61);
        market.deliver(1, [2, 5]).await;
        let evaluation = market.evaluate(id, Default::default()).unwrap();
        market.fixture.node.rpc.agreements.store(&market.get(id), &evaluation).unwrap();
        market.state(id, &evaluation).await;

        market.fixture.erase(Some(1), (FUTURE / DAY_SECONDS) as u32).await;
        Self { market, id, bills: evaluation.statement.bills }
    }

    fn wait_days(&self, days: u64) {
        self.market.fixture.wait(days * DAY_SECONDS);
    }

    /// Proposes a correction that can be signed for 50 days.
    async fn propose(&self) {
        let correction = json!({"corrects": 0, "amount": "-0.01", "reason": "Goodwill", "expiry": "+50d"});
        self.market.propose(&signer(), self.id, correction).await;
    }

    /// Runs the eraser, and returns whether it has changed nothing.
    fn stays_whole(&self) -> bool {
        let hash = self.market.get(self.id).hash;
        let before = private_records(&self.market, hash);
        let stored = [AgreementRecord::Items, AgreementRecord::Bills(self.bills)];
        self.market.fixture.node.rpc.agreements.erase_records(hash, &stored).unwrap();
        private_records(&self.market, hash) == before
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn erasure_of_an_agreements_records_waits_for_a_pending_correction() {
    let deal = ErasedDeal::new().await;
    deal.wait_days(31);
    deal.propose().await;
    assert!(deal.stays_whole());

    let expiry = deal.market.get(deal.id).pending[0].offer.timing.expiry;
    deal.market.fixture.wait(expiry + 1 - deal.market.fixture.now_ms() / 1_000);
    assert!(!deal.stays_whole());
}

#[tokio::test(flavor = "multi_thread")]
async fn correction_that_is_pending_when_an_erasure_becomes_due_can_be_signed_on_its_last_day() {
    let deal = ErasedDeal::new().await;
    deal.wait_days(29);
    deal.propose().await;
    deal.wait_days(49);
    assert!(deal.stays_whole());

    deal.market.countersign(&reader_key(), deal.id).await;
    assert_eq!(deal.market.get(deal.id).state.version, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn further_amendments_and_tombstones_postpone_an_erasure_by_at_most_60_days() {
    let deal = ErasedDeal::new().await;
    deal.wait_days(29);
    deal.propose().await;
    deal.wait_days(49);
    deal.propose().await;
    deal.market.fixture.erase(Some(1), (FUTURE / DAY_SECONDS) as u32).await;

    // The erasure was due on day 30, and the second correction is open until day 128.
    deal.wait_days(11);
    assert!(deal.stays_whole(), "day 89");
    deal.wait_days(2);
    assert!(!deal.stays_whole(), "day 91");
}
