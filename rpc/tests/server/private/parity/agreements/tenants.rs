//! Offers for the meters of homes share no more than they bill, and consecutive bills add up.
use super::*;
use pervade_rpc_types::{AgreementReview, FindingSeverity};
use std::ops::RangeInclusive;

const HOUR: u64 = 3_600;

/// A market whose devices are meters.
struct Homes {
    market: Market,
    /// Whether the meters are [`PUBLIC`] or [`PRIVATE`].
    path: usize,
    mapping: B256,
}

impl Homes {
    async fn new(path: usize, change: fn(&mut NetworkParams)) -> Self {
        let market = Market::on_network(FUTURE, change).await;
        let counter = ISemantics::Property {
            property: keccak256("urn:energy"),
            iri: "urn:energy".into(),
            kind: ISemantics::ValueKind::Counter,
            unit: "1".into(),
            exponent: 0,
            minimum: I256::ZERO,
            maximum: I256::MAX,
        };
        let model = ISemantics::defineModelCall { iri: "urn:meter".into(), properties: vec![counter] };
        let document = json!({
            "time": {"path": "$.at", "format": "unix-ms", "fallback": false},
            "observations": [{"property": "urn:energy", "value": "$.value"}],
        });
        let mapping = ISemantics::defineMappingCall {
            model: keccak256(&model.abi_encode()[4..]),
            format: ISemantics::Format::Json,
            program: document.to_string().into_bytes().into(),
        };
        market.fixture.send_as(&signer(), SEMANTICS_ADDRESS, &model).await;
        market.fixture.send_as(&signer(), SEMANTICS_ADDRESS, &mapping).await;
        Self { market, path, mapping: keccak256(&mapping.abi_encode()[4..]) }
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
async fn long_two_tenants_pay_for_what_the_silent_meters_of_a_large_offer_have_counted() {
    check_move(PRIVATE, &Vec::from_iter(11..=27)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_offer_shares_each_of_its_devices_only_for_the_time_of_its_item() {
    let mut homes = Homes::new(PRIVATE, |_| ()).await;
    homes.report((11..=29).map(|device| (device, 0, 0))).await;
    let market = &homes.market;
    let id = market.agree_to_file(homes.offer("2100-01-02T00:00:00Z", 11..=27)).await;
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
