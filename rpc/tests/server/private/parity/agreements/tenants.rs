//! Offers for the meters of homes share no more than they bill, and consecutive bills add up.
use super::{
    tables::{OFFICE, restarted},
    *,
};
use pervade_agreements::{Agreements, Viewer, draft_offer, restore_table, review_offer, save_table, update_table};
use pervade_billing::basis::{Basis, is_omitted};
use pervade_chainspec::params::GOVERNANCE_ADDRESS;
use pervade_contracts::{
    IGovernance,
    agreements::{Item, Offer, SharedStream, THINGS_MAX},
    private::NEIGHBOR_COPIES_MAX,
};
use pervade_private_access::{NeighborSearch, SAMPLED_MESSAGES};
use pervade_rpc_types::{AgreementReview, FindingSeverity};
use std::{ops::RangeInclusive, time::Duration};

const HOUR: u64 = 3_600;

/// A market whose devices are meters.
struct Homes {
    market: Market,
    /// Whether the meters are [`PUBLIC`] or [`PRIVATE`].
    path: usize,
    mapping: B256,
    /// A mapping that scales the values, so that no bill counts them.
    other_mapping: B256,
    /// What the first meter sends six hours before and after a move.
    strays: Option<Strays>,
}

/// Messages that no bill can use.
#[derive(Debug, Clone, Copy)]
enum Strays {
    /// A reading with [`Homes::other_mapping`].
    Scaled,
    /// Hundreds of messages with a mapping that has no counter.
    Statuses,
    /// Hundreds of readings with this mapping, which has another counter.
    OtherCounter(B256),
    /// Hundreds of messages with the agreed mapping, but without a value.
    Unusable,
}

/// Defines a model with one counter, and returns a mapping for it and one that scales its values.
async fn define_counter(fixture: &Fixture, iri: &str) -> [B256; 2] {
    let counter = ISemantics::Property {
        property: keccak256(iri),
        iri: iri.into(),
        kind: ISemantics::ValueKind::Counter,
        unit: "1".into(),
        exponent: 0,
        minimum: I256::ZERO,
        maximum: I256::MAX,
    };
    let model = ISemantics::defineModelCall { iri: format!("{iri}:meter"), properties: vec![counter] };
    let mut document = json!({
        "time": {"path": "$.at", "format": "unix-ms", "fallback": false},
        "observations": [{"property": iri, "value": "$.value"}],
    });
    let mapping = ISemantics::defineMappingCall {
        model: keccak256(&model.abi_encode()[4..]),
        format: ISemantics::Format::Json,
        program: document.to_string().into_bytes().into(),
    };
    fixture.send_as(&signer(), SEMANTICS_ADDRESS, &model).await;
    fixture.send_as(&signer(), SEMANTICS_ADDRESS, &mapping).await;
    document["observations"][0]["scale"] = json!(10);
    let scaled = fixture.define_mapping_of(mapping.model, &document.to_string()).await;
    [keccak256(&mapping.abi_encode()[4..]), scaled]
}

impl Homes {
    async fn new(path: usize, change: fn(&mut NetworkParams)) -> Self {
        let market = Market::on_network(FUTURE, change).await;
        let [mapping, other_mapping] = define_counter(&market.fixture, "urn:energy").await;
        Self { market, path, mapping, other_mapping, strays: None }
    }

    /// Commits hundreds of messages of a private meter, from this moment.
    async fn flood(&mut self, mapping: B256, payload: &Value) {
        let time_ms = self.market.fixture.now_ms();
        let payload = payload.to_string().into_bytes().into();
        let message = Message { time_ms, mapping, payload, ..Message::default() };
        let messages = (0..200).map(|_| DeviceMessage { device_id: device_id(1), message: message.clone() });
        self.market.fixture.commit_messages(messages.collect(), MessageDates::date).await;
    }

    /// Waits until an hour, and lets the first meter send its strays.
    async fn send_strays(&mut self, hour: u64) {
        let Some(strays) = self.strays else { return };
        self.market.wait_until(hour * 60);
        let at = (FUTURE + hour * HOUR) * 1_000;
        match strays {
            Strays::Scaled => {
                let agreed = std::mem::replace(&mut self.mapping, self.other_mapping);
                self.report([(1, hour, 2 * hour)]).await;
                self.mapping = agreed;
            }
            Strays::Statuses => {
                let mapping = self.market.fixture.mapping;
                self.flood(mapping, &json!({"t": 1, "tAt": at, "h": 1, "hAt": at})).await;
            }
            Strays::OtherCounter(mapping) => self.flood(mapping, &json!({"at": at, "value": 1})).await,
            Strays::Unusable => self.flood(self.mapping, &json!({"at": at})).await,
        }
    }

    /// Commits readings, each as a device, an hour and a value.
    async fn report(&mut self, readings: impl IntoIterator<Item = (u32, u64, u64)>) {
        let time_ms = self.market.fixture.now_ms();
        let message = |(device, hour, value): (u32, u64, u64)| {
            let payload = json!({"at": (FUTURE + hour * HOUR) * 1_000, "value": value}).to_string().into_bytes().into();
            let message = Message { time_ms, mapping: self.mapping, payload, ..Message::default() };
            DeviceMessage { device_id: device_id(device), message }
        };
        if self.path == PRIVATE {
            let messages = readings.into_iter().map(message).collect();
            return self.market.fixture.commit_messages(messages, MessageDates::date).await;
        }
        let public = |reading @ (device, hour, _): (u32, u64, u64)| IThings::Message {
            thing: self.market.fixture.twins(device)[PUBLIC],
            sequence: hour,
            observedAtMs: time_ms,
            mappingId: self.mapping,
            payload: message(reading).message.payload,
            signature: Default::default(),
        };
        let messages = readings.into_iter().map(public).collect();
        self.market.fixture.send(&IThings::publishBatchCall { messages }).await;
    }

    /// Returns an offer file for ten days, in which a unit costs one euro.
    fn offer(&self, start: &str, devices: impl IntoIterator<Item = u32>) -> Value {
        let counter = json!({"maxPerHour": "20", "maxStepSeconds": "7h"});
        let item = |device| json!({"device": self.market.fixture.twins(device)[self.path]});
        json!({
            "terms": "metered", "currency": "EUR", "start": start, "period": "10d",
            "supplier": signer().address(), "customer": reader_key().address(), "arbiter": arbiter_key().address(),
            "sources": [{"property": "urn:energy", "mapping": self.mapping}],
            "items": Vec::from_iter(devices.into_iter().map(item)),
            "parameters": {"registers": [{"label": "Units", "counter": counter, "prices": [{"value": "1"}]}]},
        })
    }
}

/// Returns what the old and the new tenant pay by the estimates in cents, if their meters are silent for six days on each
/// side of the move. Each uses 2 units an hour while a meter reports, and the empty home uses half as much.
async fn bills_of_a_move(mut homes: Homes, devices: &[u32], waits: bool) -> [i128; 2] {
    let readings = |hours: RangeInclusive<u64>, unused: u64| {
        hours.step_by(6).flat_map(move |hour| devices.iter().map(move |device| (*device, hour, 2 * hour - unused)))
    };
    homes.report(readings(0..=0, 0)).await;
    let mut ids = [0; 2];
    for (id, start) in ids.iter_mut().zip(["2100-01-01T06:00:00Z", "2100-01-11T06:00:00Z"]) {
        *id = homes.market.agree_to_file(homes.offer(start, devices.iter().copied())).await;
    }
    let engine = homes.market.fixture.node.rpc.agreements.clone();
    let lacks_final_reading =
        |hour| engine.lacks_final_reading(&engine.get(ids[0]).unwrap(), FUTURE + hour * HOUR).unwrap();

    homes.market.wait_until(102 * 60);
    homes.report(readings(6..=102, 0)).await;
    homes.send_strays(240).await;
    homes.send_strays(252).await;
    homes.market.wait_until(380 * 60);
    // The move is in hour 246, and the ruling time is 30 days.
    assert_eq!([380, 246 + 30 * 24].map(lacks_final_reading), [waits, false]);

    homes.market.wait_until(500 * 60);
    homes.report(readings(390..=498, 288)).await;
    assert!(!lacks_final_reading(500));
    ids.map(|id| {
        let amount = homes.market.evaluate(id, Default::default()).unwrap().amounts.remove(0);
        amount.due + amount.byEstimate as i128
    })
}

/// Checks the bills of a move under the latest version, and under version 3 as a control.
async fn check_move(path: usize, devices: &[u32]) {
    let count = devices.len() as i128;
    // Each has 96 hours at 2 units, and half of the 288 units of the silence.
    assert_eq!(bills_of_a_move(Homes::new(path, |_| ()).await, devices, true).await, [count * 100 * (192 + 144); 2]);
    let released = bills_of_a_move(Homes::new(path, under_version_3).await, devices, false).await;
    assert_eq!(released, [count * 100 * 2 * 240; 2], "version 3 estimates each side by its own history");
}

/// Returns whether the supplier's review of an offer file misses a reading within the first bill's reach.
async fn objects(homes: &Homes, offer: &Value) -> bool {
    let request = json!({"offer": offer, "account": signer().address()});
    let review: AgreementReview = homes.market.call("pervade_draftAgreement", request).await;
    is_distant(&review)
}

fn is_distant(review: &AgreementReview) -> bool {
    review.findings.iter().any(|it| it.code == "distant-reading")
}

/// Gives an offer the list of one whose meter comes after the 64 things that fit.
fn crowd_out(offer: &mut Offer) {
    offer.things = (1..=THINGS_MAX as u8).map(B256::repeat_byte).collect();
}

/// Returns whether the customer's draft of an offer file finds that an agreement may pay for the same.
fn is_paid_in(engine: &Agreements, viewer: &Viewer, offer: &Value, id: u64) -> bool {
    let request = serde_json::from_value(json!({"offer": offer, "account": reader_key().address()})).unwrap();
    let findings = draft_offer(engine, viewer, request).unwrap().findings;
    findings.iter().any(|it| it.code == "already-paid" && it.message.contains(&format!("agreement {id},")))
}

fn update(engine: &Agreements) {
    assert!((0..1_000).any(|_| update_table(engine).unwrap()));
}

fn under_version_3(network: &mut NetworkParams) {
    network.protocol_version = ProtocolVersion::V3;
}

#[tokio::test(flavor = "multi_thread")]
async fn two_tenants_pay_for_what_the_meter_has_counted_although_it_is_silent_during_the_move() {
    check_move(PRIVATE, &[1]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn two_tenants_pay_for_what_a_silent_public_meter_has_counted() {
    check_move(PUBLIC, &[1]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_public_reading_with_another_mapping_does_not_stand_for_the_nearest_one() {
    let homes = Homes { strays: Some(Strays::Scaled), ..Homes::new(PUBLIC, |_| ()).await };
    // These are the amounts of `check_move`, which is the control without such readings.
    assert_eq!(bills_of_a_move(homes, &[1], true).await, [100 * (192 + 144); 2]);
}

/// Checks that a private meter's bills have the amounts of [`check_move`], which is the control without strays.
async fn check_strays(homes: Homes, strays: Strays) {
    let homes = Homes { strays: Some(strays), ..homes };
    assert_eq!(bills_of_a_move(homes, &[1], true).await, [100 * (192 + 144); 2], "{strays:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_bills_of_a_move_add_up_across_status_messages() {
    check_strays(Homes::new(PRIVATE, |_| ()).await, Strays::Statuses).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_bills_of_a_move_add_up_across_another_counter() {
    let homes = Homes::new(PRIVATE, |_| ()).await;
    let [mapping, _] = define_counter(&homes.market.fixture, "urn:water").await;
    check_strays(homes, Strays::OtherCounter(mapping)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_bills_of_a_move_add_up_across_hundreds_of_messages_without_a_usable_counter() {
    check_strays(Homes::new(PRIVATE, |_| ()).await, Strays::Unusable).await;
}

/// Does what the nodes do with the questions that the reader's bills have asked.
fn answer_questions(fixture: &Fixture) {
    let stream = fixture.stream;
    let store = &fixture.service.store;
    let domain = fixture.node.spec.signing_domain();
    let now = fixture.now_ms() / 1_000;
    let mut state = fixture.state();
    let asked = std::mem::take(&mut *fixture.service.questions.lock());
    for (last_batch, questions) in asked {
        let mut owner = NeighborSearch::new(&fixture.origin, stream, domain, now);
        let mut reader = NeighborSearch::new(store, stream, domain, now);
        owner.batches = 0..=last_batch;
        reader.batches = 0..=last_batch;

        let response = owner.answer::<AgreementError>(&mut state, &questions, &|| true).unwrap();
        let scope = Scope::Devices(questions.iter().map(|it| it.device).collect());
        for (number, bytes) in &response.batches {
            let commitment = Commitment::from(&state.batch(stream, *number).unwrap().unwrap());
            store.import_any(stream, &commitment, &scope, bytes).unwrap();
        }
        let accepted = reader.accept::<AgreementError>(&mut state, &questions, &response.answers).unwrap();
        store.add_answers(stream, &accepted).unwrap();
    }
}

/// Checks that a reader cannot bill a period at first, and returns the evaluation once those questions are answered.
fn evaluate_after_one_round(market: &Market, id: u64) -> Evaluation {
    let unanswered = market.evaluate(id, Default::default());
    assert!(matches!(unanswered, Err(AgreementError::NoBatches { .. })), "{unanswered:?}");
    answer_questions(&market.fixture);
    market.evaluate(id, Default::default()).unwrap()
}

/// Returns a member's node and an agreement from hour 4 to hour 6. It shares each further device half an hour later.
async fn with_a_tenancy(member: u32, devices: &[u32], change_item: fn(&mut Item)) -> (Homes, u64) {
    let mut market = Market::new(member, FUTURE).await;
    let [mapping, other_mapping] = define_counter(&market.fixture, "urn:energy").await;
    market.fixture.mapping = mapping;
    market.change_item = change_item;
    let stream = market.fixture.stream;
    let shares = devices.iter().zip(0_u64..).map(|(device, index)| SharedStream {
        stream,
        device: market.fixture.tag(*device),
        from: FUTURE + 4 * HOUR + index * HOUR / 2,
        until: 0,
    });
    let change = |offer: &mut Offer| {
        offer.streams = shares.collect();
        offer.timing.boundaries = vec![FUTURE + 4 * HOUR, FUTURE + 6 * HOUR];
        offer.timing.marginSeconds = 86_400;
    };
    let id = market.agree(PRIVATE, devices, change).await;
    (Homes { market, path: PRIVATE, mapping, other_mapping, strays: Some(Strays::Unusable) }, id)
}

fn read_energy(item: &mut Item) {
    item.sources[0].property = keccak256("urn:energy");
}

/// Returns a tenancy whose first meter reports the number of the hour in the hours 1, 2, 5, 8 and 9, and nothing usable in
/// the hours 3 and 7.
async fn with_a_noisy_meter(member: u32, devices: &[u32]) -> (Market, u64) {
    let (mut homes, id) = with_a_tenancy(member, devices, read_energy).await;
    homes.market.wait_until(2 * 60);
    homes.report([(1, 1, 1), (1, 2, 2)]).await;
    homes.send_strays(3).await;
    homes.market.wait_until(5 * 60);
    homes.report([(1, 5, 5)]).await;
    homes.send_strays(7).await;
    homes.market.wait_until(9 * 60);
    homes.report([(1, 8, 8), (1, 9, 9)]).await;
    (homes.market, id)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_customer_computes_the_owners_bill_without_the_messages_before_its_neighbors() {
    let (owner, id) = with_a_noisy_meter(OWNER, &[1]).await;
    let expected = owner.evaluate(id, Default::default()).unwrap().statement.bills;

    let (customer, id) = with_a_noisy_meter(READER, &[1]).await;
    assert_eq!(evaluate_after_one_round(&customer, id).statement.bills, expected);

    let fixture = &customer.fixture;
    let query = pervade_private_store::DeviceQuery::new(fixture.tag(1));
    let held = fixture.service.store.device_messages(fixture.stream, &query).unwrap().messages;
    let hours = Vec::from_iter(held.iter().map(|it| (it.span.first_ms / 1_000 - FUTURE) / HOUR));
    assert_eq!(hours, [2, 5, 8]);
}

#[tokio::test(flavor = "multi_thread")]
async fn both_parties_count_the_same_messages_of_a_neighbor_that_is_repeated() {
    let with_copies = async |member: u32| {
        let (mut homes, id) = with_a_tenancy(member, &[1], read_energy).await;
        homes.market.wait_until(9 * 60);
        // The values differ, so that each of these messages changes the bill's input.
        homes.report((0..2 * NEIGHBOR_COPIES_MAX as u64).map(|value| (1, 2, value))).await;
        homes.report([(1, 5, 50), (1, 8, 80)]).await;
        (homes.market, id)
    };
    let (owner, id) = Box::pin(with_copies(OWNER)).await;
    let expected = owner.evaluate(id, Default::default()).unwrap().statement.bills;
    let (customer, id) = Box::pin(with_copies(READER)).await;
    assert_eq!(evaluate_after_one_round(&customer, id).statement.bills, expected);
}

/// Returns a reader's tenancy, whose meter has sent one batch. That has the number of the hour in the hours 2, 5 and 6, and
/// messages without a value in the hours 3 and 4.
async fn with_a_backlog(change_item: fn(&mut Item)) -> (Homes, u64) {
    let (mut homes, id) = with_a_tenancy(READER, &[1], change_item).await;
    homes.market.wait_until(7 * 60);
    let messages = [(2_u64, Some(2_u64)), (3, None), (4, None), (5, Some(5)), (6, Some(6))].map(|(hour, value)| {
        let time_ms = (FUTURE + hour * HOUR) * 1_000;
        let payload = json!({"at": time_ms, "value": value}).to_string().into_bytes().into();
        let message = Message { time_ms, mapping: homes.mapping, payload, ..Message::default() };
        DeviceMessage { device_id: device_id(1), message }
    });
    homes.market.fixture.commit_messages(messages.into(), MessageDates::date).await;
    (homes, id)
}

#[tokio::test(flavor = "multi_thread")]
async fn an_arbiter_keeps_the_readings_that_it_has_if_the_owner_does_not_answer() {
    let (mut homes, id) = with_a_backlog(read_energy).await;
    homes.report([(1, 3, 3)]).await;
    let market = &homes.market;
    let unanswered = market.evaluate(id, Default::default());
    assert!(
        matches!(&unanswered, Err(AgreementError::NoBatches { batches, .. }) if *batches == [1, 2]),
        "{unanswered:?}"
    );

    // The node has nothing of the second batch, and the readings of the hours 5 and 6 from the first.
    let ruling = market.evaluate(id, EvaluationOptions { allows_missing: true, ..Default::default() }).unwrap();
    let omitted = Basis::from_bytes(&ruling.basis).unwrap().omitted;
    assert_eq!([1, 2].map(|batch| is_omitted(&omitted, market.fixture.stream, batch)), [false, true]);
    assert_eq!(ruling.statement.amounts[0].due, 5 + 6);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_source_that_is_no_counter_needs_none_of_the_messages_before_the_counters_neighbor() {
    // The second source keeps the property `urn:t`. Its zone ends in hour 4, and no node answers a question about it.
    let read_both: fn(&mut Item) = |item| {
        item.sources.push(item.sources[0].clone());
        read_energy(item);
    };
    let (homes, id) = with_a_backlog(read_both).await;
    assert_eq!(evaluate_after_one_round(&homes.market, id).statement.amounts[0].due, 5 + 6);
}

#[tokio::test(flavor = "multi_thread")]
async fn one_attempt_asks_for_the_neighbors_of_all_items() {
    // The two meters are shared from different times, so they are read one after the other. The second is silent.
    let (customer, id) = with_a_noisy_meter(READER, &[1, 2]).await;
    assert_eq!(evaluate_after_one_round(&customer, id).statement.amounts[0].due, 5);
}

#[tokio::test(flavor = "multi_thread")]
async fn long_a_move_after_96_silent_days_needs_a_margin_with_which_the_bills_add_up() {
    for path in [PUBLIC, PRIVATE] {
        let mut homes = Homes::new(path, |_| ()).await;
        // The move is in hour 2,406.
        let mut old = homes.offer("2100-01-01T06:00:00Z", [1]);
        old["period"] = json!("100d");
        let mut new = homes.offer("2100-04-11T06:00:00Z", [1]);
        new["period"] = json!("1d");
        homes.report([(1, 0, 0)]).await;
        assert!(!objects(&homes, &new).await, "no other agreement bills the meter");
        let old = homes.market.agree_to_file(old).await;
        assert!(objects(&homes, &new).await, "the meter can fall silent before the first bill's reach");

        homes.market.wait_until(102 * 60);
        homes.report((6..=102).step_by(6).map(|hour| (1, hour, 2 * hour))).await;
        homes.market.wait_until(2_400 * 60);
        assert!(objects(&homes, &new).await);
        new["margin"] = json!("97d");
        assert!(!objects(&homes, &new).await);
        let new = homes.market.agree_to_file(new).await;

        // The meter counts 2 units an hour while it reports, and 1 in the silence from hour 102 to hour 2,418.
        homes.market.wait_until(2_440 * 60);
        homes.report((2_418..=2_436).step_by(6).map(|hour| (1, hour, 2 * hour - 2_316))).await;
        let paid = [old, new].map(|id| {
            let amount = homes.market.evaluate(id, Default::default()).unwrap().amounts.remove(0);
            amount.due + amount.byEstimate as i128
        });
        assert_eq!(paid, [100 * (2 * 96 + 2_304), 100 * (12 + 2 * 12)]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn long_the_review_objects_to_a_distant_last_reading_without_seeing_a_previous_agreement() {
    for path in [PUBLIC, PRIVATE] {
        let mut homes = Homes::new(path, |_| ()).await;
        // The start is in hour 2,406, so the first bill's 92 days reach back to hour 198.
        let offer = homes.offer("2100-04-11T06:00:00Z", [1]);
        homes.market.wait_until(197 * 60);
        homes.report([(1, 197, 0)]).await;
        homes.market.wait_until(2_400 * 60);
        assert!(objects(&homes, &offer).await);

        homes.report([(1, 198, 2)]).await;
        assert!(!objects(&homes, &offer).await, "the first bill has this reading");
    }
}

/// Returns homes in hour 2,400, and an offer for a private meter that has sent 200 status messages in that hour. The
/// start is in hour 2,406, so the first bill's 92 days reach back to hour 198. The meter's last counter is from hour 197.
async fn with_only_statuses_in_reach() -> (Homes, Value) {
    let mut homes = Homes { strays: Some(Strays::Statuses), ..Homes::new(PRIVATE, |_| ()).await };
    homes.market.wait_until(197 * 60);
    homes.report([(1, 197, 0)]).await;
    homes.send_strays(2_400).await;
    let offer = homes.offer("2100-04-11T06:00:00Z", [1]);
    (homes, offer)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_review_objects_to_a_private_meter_that_has_sent_only_status_messages_within_the_reach() {
    let (mut homes, offer) = with_only_statuses_in_reach().await;
    assert!(objects(&homes, &offer).await);
    homes.report([(1, 198, 2)]).await;
    assert!(!objects(&homes, &offer).await, "the first bill has this reading");
}

/// Lets two other members make an offer on the owner's meters, and removes the items from the owner's node.
async fn offer_between_others(homes: &Homes, mut offer: Value) -> u64 {
    offer["supplier"] = json!(arbiter_key().address());
    offer["arbiter"] = json!(signer().address());
    let market = &homes.market;
    let id = market.offer_file(&arbiter_key(), offer).await;
    market.fixture.records.0.lock().remove(&(market.get(id).hash, AgreementRecord::Items)).unwrap();
    id
}

/// Like [`objects`], for the review of an owner that does not get the items.
fn owner_objects(homes: &Homes, id: u64) -> bool {
    let engine = homes.market.fixture.node.rpc.agreements.with_empty_caches();
    let request = serde_json::from_value(json!({"agreement": id, "account": signer().address()})).unwrap();
    is_distant(&review_offer(&engine, &OFFICE, request).unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn an_owner_without_the_items_counts_only_the_reading_of_a_counter() {
    let (mut homes, offer) = with_only_statuses_in_reach().await;
    let id = offer_between_others(&homes, offer).await;
    assert!(owner_objects(&homes, id));
    homes.report([(1, 198, 2)]).await;
    assert!(!owner_objects(&homes, id), "the first bill has this reading");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_owner_without_the_items_does_not_object_to_a_device_without_a_counter() {
    let mut homes = Homes { strays: Some(Strays::Statuses), ..Homes::new(PRIVATE, |_| ()).await };
    for hour in 1..=SAMPLED_MESSAGES.div_ceil(200) as u64 {
        homes.send_strays(hour).await;
    }
    // Another agreement shares the device until the start, which is so far ahead that a meter could still fall silent.
    let mut old = homes.offer("2100-01-02T06:00:00Z", [1]);
    old["period"] = json!("99d");
    homes.market.agree_to_file(old).await;
    let id = offer_between_others(&homes, homes.offer("2100-04-11T06:00:00Z", [1])).await;
    assert!(!owner_objects(&homes, id));

    homes.market.wait_until(12 * 60);
    homes.report([(1, 12, 0)]).await;
    assert!(owner_objects(&homes, id), "the device is a meter");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_meter_that_has_never_reported_has_no_distant_reading() {
    let homes = Homes::new(PUBLIC, |_| ()).await;
    homes.market.wait_until(2_400 * 60);
    assert!(!objects(&homes, &homes.offer("2100-04-11T06:00:00Z", [1])).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_review_objects_if_the_previous_tenant_signs_after_a_distant_successor() {
    let mut homes = Homes::new(PUBLIC, |_| ()).await;
    homes.report([(1, 0, 0)]).await;
    let mut old = homes.offer("2100-01-01T06:00:00Z", [1]);
    old["period"] = json!("100d");
    assert!(!objects(&homes, &old).await, "no agreement follows");

    // The move is in hour 2,406, so the first bill's 92 days reach back to hour 198.
    homes.market.agree_to_file(homes.offer("2100-04-11T06:00:00Z", [1])).await;
    assert!(objects(&homes, &old).await);
    homes.market.wait_until(199 * 60);
    assert!(objects(&homes, &old).await, "the meter is silent");
    homes.report([(1, 199, 2)]).await;
    assert!(!objects(&homes, &old).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_review_finds_the_other_tenant_although_its_offer_has_no_room_for_the_meter() {
    for (first, second) in [(0, 1), (1, 0)] {
        let mut homes = Homes::new(PUBLIC, |_| ()).await;
        homes.report([(1, 0, 0)]).await;
        let mut offers = ["2100-01-01T06:00:00Z", "2100-04-11T06:00:00Z"].map(|start| homes.offer(start, [1]));
        offers[0]["period"] = json!("100d");
        assert!(!objects(&homes, &offers[second]).await, "there is no other tenant");

        homes.market.agree_to_changed_file(offers[first].clone(), crowd_out).await;
        assert!(objects(&homes, &offers[second]).await);
        update(&homes.market.fixture.node.rpc.agreements);
        assert!(objects(&homes, &offers[second]).await, "the table knows the meter too");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_review_objects_to_an_extension_into_the_reach_of_a_distant_successor() {
    for path in [PUBLIC, PRIVATE] {
        let mut homes = Homes::new(path, |_| ()).await;
        homes.report([(1, 0, 0)]).await;
        // The successor's 92 days reach back to hour 198. A period ends in each of the hours 78, 150 and 222.
        let mut old = homes.offer("2100-01-01T06:00:00Z", [1]);
        old["period"] = json!("3d");
        let id = homes.market.agree_to_file(old).await;
        homes.market.agree_to_file(homes.offer("2100-04-11T06:00:00Z", [1])).await;

        for (periods, expected) in [(2, false), (3, true)] {
            let request = json!({"agreement": id, "account": signer().address(), "amendment": {"periods": periods}});
            let review: AgreementReview = homes.market.call("pervade_draftAmendment", request).await;
            assert_eq!(is_distant(&review), expected, "{periods} periods");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn long_the_review_finds_a_distant_successor_whose_offer_is_pruned() {
    let mut homes = Homes::new(PUBLIC, |_| ()).await;
    homes.report([(1, 0, 0)]).await;
    homes.market.agree_to_file(homes.offer("2100-04-11T06:00:00Z", [1])).await;
    homes.market.wait_until(60);
    // A node keeps at least the blocks that `BLOCKHASH` can reach.
    (0..256).for_each(|_| homes.market.fixture.wait(1));
    let storage = homes.market.fixture.node.storage.clone();
    storage.prune_history(1).unwrap();
    storage.prune_blocks(256).unwrap();
    homes.report([(1, 1, 2)]).await;

    // The successor's 92 days reach back to hour 198. These offers end in the hours 78 and 246.
    for (period, expected) in [("3d", false), ("10d", true)] {
        let mut old = homes.offer("2100-01-01T06:00:00Z", [1]);
        old["period"] = json!(period);
        assert_eq!(objects(&homes, &old).await, expected, "{period}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_review_reads_only_the_agreements_that_can_bill_its_devices() {
    let homes = Homes::new(PUBLIC, |_| ()).await;
    let market = &homes.market;
    for readings in 1..=3 {
        for path in [PUBLIC, PRIVATE] {
            let change = |offer: &mut Offer| {
                confidential(offer);
                offer.maxReadings = readings;
            };
            market.agree(path, &[SIGNING], change).await;
        }
    }
    // This offer does not name the meter that its items bill.
    let concealing = |offer: &mut Offer| {
        confidential(offer);
        offer.things.clear();
    };
    let id = market.agree(PUBLIC, &[1], concealing).await;
    let engine = &market.fixture.node.rpc.agreements;
    update(engine);
    let saved = save_table(engine).unwrap().unwrap();

    // A restarted node reads the items of each agreement that it examines from its store, once.
    let offer = homes.offer("2100-01-01T00:30:00Z", [1]);
    let reads = |has_table: bool| {
        let engine = restarted(market, Duration::from_secs(120));
        if has_table {
            restore_table(&engine, &saved).unwrap();
        }
        *market.fixture.records.2.lock() = 0;
        assert!(is_paid_in(&engine, &OFFICE, &offer, id));
        *market.fixture.records.2.lock()
    };
    assert_eq!([true, false].map(reads), [1, 3 * 2 + 1]);

    // Without the role, no agreement's items rule it out. Nor does the lack of a row, which the latest one has yet to get.
    assert!(is_paid_in(engine, &Viewer { has_private_role: false, ..OFFICE }, &offer, id));
    let latest = market.agree(PUBLIC, &[1], |offer| offer.things.clear()).await;
    assert!(is_paid_in(engine, &OFFICE, &offer, latest));
}

#[tokio::test(flavor = "multi_thread")]
async fn long_the_review_objects_if_pruned_blocks_can_have_a_meters_last_reading() {
    let mut homes = Homes::new(PUBLIC, |_| ()).await;
    let offer = homes.offer("2100-04-11T06:00:00Z", [1]);
    homes.market.wait_until(2_300 * 60);
    homes.report([(1, 2_300, 0)]).await;
    homes.market.wait_until(2_400 * 60);
    // A node keeps at least the blocks that `BLOCKHASH` can reach.
    (0..256).for_each(|_| homes.market.fixture.wait(1));
    assert!(!objects(&homes, &offer).await, "the node still has the reading");

    let storage = homes.market.fixture.node.storage.clone();
    storage.prune_history(1).unwrap();
    storage.prune_blocks(256).unwrap();
    assert!(objects(&homes, &offer).await);
    homes.report([(1, 2_400, 2)]).await;
    assert!(!objects(&homes, &offer).await, "a retained reading is enough");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_review_objects_to_a_mapping_with_which_the_meter_has_not_reported() {
    let mut homes = Homes::new(PUBLIC, |_| ()).await;
    homes.market.wait_until(31 * 60);
    homes.report((6..=30).step_by(6).map(|hour| (1, hour, 2 * hour))).await;

    for (mapping, is_unseen) in [(homes.mapping, false), (homes.other_mapping, true)] {
        let mut offer = homes.offer("2100-01-03T00:00:00Z", [1]);
        offer["sources"][0]["mapping"] = json!(mapping);
        let request = json!({"offer": offer, "account": signer().address()});
        let review: AgreementReview = homes.market.call("pervade_draftAgreement", request).await;
        let severity = review.findings.iter().find(|it| it.code == "unseen-source").map(|it| it.severity);
        assert_eq!(severity, is_unseen.then_some(FindingSeverity::Override), "{:#?}", review.findings);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_offer_can_name_an_arbiter_whose_admission_has_yet_to_take_effect() {
    let homes = Homes::new(PUBLIC, |_| ()).await;
    let fixture = &homes.market.fixture;
    let admission = ("newcomer".to_owned(), Address::repeat_byte(7), U256::from(1), Vec::<B256>::new());
    let arguments = alloy_sol_types::SolValue::abi_encode_params(&admission).into();
    let action = IGovernance::Action::AdmitMember;
    let vote = IGovernance::proposeCall { action, arguments, expiry: FUTURE + 600 };
    fixture.send_as(&signer(), GOVERNANCE_ADDRESS, &vote).await;

    let mut offer = homes.offer("2100-01-02T00:00:00Z", [1]);
    offer["arbiter"] = json!("newcomer");
    // The admission takes effect two blocks after the vote, which is the control.
    for _ in 0..3 {
        let request = json!({"offer": offer, "account": signer().address()});
        let review: AgreementReview = homes.market.call("pervade_draftAgreement", request).await;
        assert!(review.awaited.iter().any(|it| it.member.as_deref() == Some("newcomer")), "{:?}", review.awaited);
        fixture.wait(1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn long_two_tenants_pay_for_what_the_silent_meters_of_a_large_offer_have_counted() {
    check_move(PRIVATE, &Vec::from_iter(11..=27)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_offer_shares_each_of_its_devices_only_for_the_time_of_its_item() {
    let mut homes = Homes::new(PRIVATE, |_| ()).await;
    homes.report((11..=29).map(|device| (device, 0, 0))).await;
    let market = &homes.market;
    let offer = homes.offer("2100-01-02T00:00:00Z", 11..=27);
    let request = json!({"offer": offer, "account": signer().address()});
    let review: AgreementReview = market.call("pervade_draftAgreement", request).await;
    let shares_more = review.findings.iter().any(|it| matches!(it.code.as_str(), "wide-access" | "shared-fleet"));
    assert!(!shares_more, "{:#?}", review.findings);

    let id = market.agree_to_file(offer).await;
    // Returns the hours for which the customer reads each of some devices, and the number of all that it reads.
    let shared = || {
        let readers = market.fixture.state().readers(market.fixture.stream).unwrap();
        let hours = |device| {
            let reader = readers.iter().find(|it| it.device == market.fixture.tag(device))?;
            Some([reader.from_time, reader.to_time].map(|time| (time - FUTURE) / HOUR))
        };
        ([11, 12, 28, 29].map(hours), readers.len())
    };
    assert_eq!(shared(), ([Some([24, 264]), Some([24, 264]), None, None], 17));

    let added = json!({"device": market.fixture.tag(28)});
    market.amend(id, json!({"from": "2100-01-05T00:00:00Z", "add": [added], "remove": [0]})).await;
    assert_eq!(shared(), ([Some([24, 96]), Some([24, 264]), Some([96, 264]), None], 18));

    // The removed meter is silent, so the period waits for it until 30 days after its own end.
    let day = (FUTURE / 86_400) as u32;
    market.wait_until(270 * 60);
    homes.report((12..=28).map(|device| (device, 265, 0))).await;
    let market = &homes.market;
    let engine = &market.fixture.node.rpc.agreements;
    let waits = |hour| engine.lacks_final_reading(&market.get(id), FUTURE + hour * HOUR).unwrap();
    assert_eq!([270, 96 + 30 * 24].map(waits), [true, false]);

    for device in [12, 29] {
        market.fixture.erase(Some(device), day).await;
    }
    let store = &market.fixture.service.store;
    let has_first_day = |device| {
        let query = pervade_private_store::DeviceQuery::new(market.fixture.tag(device));
        let page = store.device_messages(market.fixture.stream, &query).unwrap();
        page.messages.iter().any(|it| it.position.batch == 1)
    };
    assert_eq!([12, 29].map(has_first_day), [true, false], "only a billed device is spared");
}

#[tokio::test(flavor = "multi_thread")]
async fn no_override_shares_a_fleet_with_a_device_that_the_offer_does_not_bill() {
    // Version 3 has no lists of devices.
    let mut homes = Homes::new(PRIVATE, under_version_3).await;
    homes.report((11..=28).map(|device| (device, 0, 0))).await;
    // The controls list their 16 devices, bill the whole fleet, and go to a customer that reads the fleet anyway.
    for (last, is_granted, is_refused) in [(27, false, true), (26, false, false), (28, false, false), (27, true, false)]
    {
        if is_granted {
            homes.market.fixture.add_reader(None, 0).await;
        }
        let offer = homes.offer("2100-01-02T00:00:00Z", 11..=last);
        let request = json!({"offer": offer, "account": signer().address(), "overrides": ["shared-fleet"]});
        let review: AgreementReview = homes.market.call("pervade_draftAgreement", request).await;
        let errors = review.findings.iter().filter(|it| it.severity == FindingSeverity::Error);
        assert_eq!(
            Vec::from_iter(errors.map(|it| it.code.as_str())),
            Vec::from_iter(is_refused.then_some("shared-fleet"))
        );
    }
}
