//! Tests of the warning about a session that the broker loses while the gateway is down.
use super::{Destinations, payloads, publish, start_broker};
use crate::{
    GatewayConfig, GatewaySetup,
    chain::{RegisteredThing, TrustLevel},
    ownership::OwnedThing,
    status::StatusBoard,
    subscriptions::SubscriptionManager,
};
use alloy_primitives::{Address, B256};
use pervade_bindings::Tenant;
use pervade_journal::Journal;
use pervade_testkit::Mosquitto;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// Publishes a payload, and then starts a gateway that has only the journal. Returns it once it has the payload.
async fn start_gateway(broker: &Mosquitto, journal: &Journal, payload: &str) -> SubscriptionManager {
    publish(broker, payload);
    let url = format!("mqtt://127.0.0.1:{}/door", broker.port);
    let mut config = GatewayConfig::default();
    config.bindings.allow_url(&url, &[Tenant::Anyone]).unwrap();
    let GatewaySetup { bindings, settings } = config.into_setup();
    let description = format!(
        r#"{{"securityDefinitions": {{"none": {{"scheme": "nosec"}}}}, "security": "none",
            "events": {{"e": {{"forms": [{{"href": "{url}"}}]}}}}}}"#
    );
    let gateways = vec![Address::ZERO];
    let trust_level = TrustLevel::Gateway;
    let registered = RegisteredThing { description, gateways, trust_level, ..Default::default() };
    let thing = OwnedThing { registered, principal: bindings.tenants().principal(Address::ZERO) };
    let to = Destinations::new(journal.clone(), StatusBoard::default());
    let (mut manager, _lookups) = SubscriptionManager::new(Address::ZERO, bindings, settings, to);
    manager.set(B256::ZERO, Some(thing));
    manager.save_assignments().await.unwrap();
    let journaled = async {
        while !payloads(journal).await.contains(payload) {
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(Duration::from_secs(60), journaled).await.unwrap();
    manager
}

fn warnings(gateway: &SubscriptionManager) -> String {
    gateway.destinations.status.get().rejections.iter().map(|warning| warning.reason.as_str()).collect()
}

/// Restarts a broker, which has no persistence.
fn restart(broker: &mut Mosquitto) {
    broker.stop().unwrap();
    broker.start_again().unwrap();
}

#[tokio::test]
async fn warns_only_if_mosquitto_has_lost_a_session_in_use_while_the_gateway_was_down() {
    let mut broker = start_broker();
    let journal = Journal::in_memory();
    for payload in ["first", "resumed"] {
        assert_eq!(warnings(&start_gateway(&broker, &journal, payload).await), "", "{payload}");
    }

    restart(&mut broker);
    let mut gateway = start_gateway(&broker, &journal, "lost").await;
    assert!(warnings(&gateway).contains("broker lost the gateway's session"), "{}", warnings(&gateway));

    gateway.set(B256::ZERO, None);
    gateway.save_assignments().await.unwrap();
    restart(&mut broker);
    assert_eq!(warnings(&start_gateway(&broker, &journal, "returned").await), "");

    assert_eq!(warnings(&start_gateway(&start_broker(), &journal, "moved").await), "");
}
