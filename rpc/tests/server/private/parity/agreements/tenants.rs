//! Offers for the private meters of homes share no more than they bill, and consecutive bills add up.
use super::*;
use pervade_rpc_types::{AgreementReview, FindingSeverity};

const HOUR: u64 = 3_600;

/// A market whose private devices are meters.
struct Homes {
    market: Market,
    mapping: B256,
}

impl Homes {
    async fn new(change: fn(&mut NetworkParams)) -> Self {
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
        Self { market, mapping: keccak256(&mapping.abi_encode()[4..]) }
    }

    /// Commits readings, each as a device, an hour and a value.
    async fn report(&mut self, readings: impl IntoIterator<Item = (u32, u64, u64)>) {
        let time_ms = self.market.fixture.now_ms();
        let message = |(device, hour, value): (u32, u64, u64)| {
            let payload = json!({"at": (FUTURE + hour * HOUR) * 1_000, "value": value}).to_string().into_bytes().into();
            let message = Message { time_ms, mapping: self.mapping, payload, ..Message::default() };
            DeviceMessage { device_id: device_id(device), message }
        };
        let messages = readings.into_iter().map(message).collect();
        self.market.fixture.commit_messages(messages, MessageDates::date).await;
    }

    /// Returns an offer file for ten days, in which a unit costs one euro.
    fn offer(&self, start: &str, devices: impl IntoIterator<Item = u32>) -> Value {
        let counter = json!({"maxPerHour": "20", "maxStepSeconds": "7h"});
        let item = |device| json!({"device": self.market.fixture.tag(device)});
        json!({
            "terms": "metered", "currency": "EUR", "start": start, "period": "10d",
            "supplier": signer().address(), "customer": reader_key().address(), "arbiter": arbiter_key().address(),
            "sources": [{"property": "urn:energy", "mapping": self.mapping}],
            "items": Vec::from_iter(devices.into_iter().map(item)),
            "parameters": {"registers": [{"label": "Units", "counter": counter, "prices": [{"value": "1"}]}]},
        })
    }
}

/// Returns what the old and the new tenant pay by the estimates in cents, if their meter is silent for six days on each
/// side of the move. Each uses 2 units an hour while the meter reports, and the empty home uses half as much.
async fn bills_of_a_move(change: fn(&mut NetworkParams), waits: bool) -> [i128; 2] {
    let mut homes = Homes::new(change).await;
    homes.report([(1, 0, 0)]).await;
    let mut ids = [0; 2];
    for (id, start) in ids.iter_mut().zip(["2100-01-01T06:00:00Z", "2100-01-11T06:00:00Z"]) {
        *id = homes.market.agree_to_file(homes.offer(start, [1])).await;
    }
    let engine = homes.market.fixture.node.rpc.agreements.clone();
    let lacks_final_reading = || engine.lacks_final_reading(&engine.get(ids[0]).unwrap()).unwrap();

    homes.market.wait_until(102 * 60);
    homes.report((6..=102).step_by(6).map(|hour| (1, hour, 2 * hour))).await;
    homes.market.wait_until(380 * 60);
    assert_eq!(lacks_final_reading(), waits);

    homes.market.wait_until(500 * 60);
    homes.report((390..=498).step_by(6).map(|hour| (1, hour, 2 * hour - 288))).await;
    assert!(!lacks_final_reading());
    ids.map(|id| {
        let amount = homes.market.evaluate(id, Default::default()).unwrap().amounts.remove(0);
        amount.due + amount.byEstimate as i128
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn two_tenants_pay_for_what_the_meter_has_counted_although_it_is_silent_during_the_move() {
    // Each has 96 hours at 2 units, and half of the 288 units of the silence.
    assert_eq!(bills_of_a_move(|_| (), true).await, [100 * (192 + 144); 2]);
    let released = bills_of_a_move(|network| network.protocol_version = ProtocolVersion::V3, false).await;
    assert_eq!(released, [100 * 2 * 240; 2], "version 3 estimates each side by its own history");
}

#[tokio::test(flavor = "multi_thread")]
async fn no_override_shares_a_fleet_with_a_device_that_the_offer_does_not_bill() {
    let mut homes = Homes::new(|_| ()).await;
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
