//! Tests of the isolation between the messages of tenants.
use super::*;

const STATION: B256 = B256::with_last_byte(9);

impl SessionFixture {
    /// Subscribes to a thing of the limited tenant, and uses up that tenant's budget with one message.
    async fn exhaust_limited_tenant(&mut self) {
        let description = r#"{"events": {"e": {"forms": [{"href": "mqtt://broker.test/station"}]}}}"#.to_owned();
        let (gateways, trust_level) = (vec![signer().address()], TrustLevel::Gateway);
        let registered = RegisteredThing { description, gateways, trust_level, ..Default::default() };
        let principal = self.state.bindings.tenants().principal(LIMITED);
        self.state.subscriptions.set(STATION, Some(OwnedThing { registered, principal }));
        self.receive_for_limited(Bytes::from_static(b"first")).await;
        assert_eq!(self.publish().await, 1);
    }

    async fn receive_for_limited(&mut self, body: Bytes) {
        let feed = Arc::new(Feed { source: STATION, tenant: Tenant::Account(LIMITED), ..Feed::default() });
        let arrived = ReceivedMessage { feed, thing: STATION, ..self.arrived(body) };
        self.session.receive(&mut self.state, vec![arrived]).await;
    }
}

#[tokio::test]
async fn exhausted_tenant_keeps_its_messages_and_holds_back_nobody_else() {
    let mut fixture = SessionFixture::new(Some(Vec::new())).await;
    fixture.exhaust_limited_tenant().await;
    fixture.receive_for_limited(Bytes::from_static(b"second")).await;
    assert_eq!((fixture.publish().await, fixture.state.mailbox.len()), (1, 2));
    fixture.receive("warm").await;
    assert_eq!(fixture.publish().await, 2);
    for hash in fixture.state.usage.pending() {
        fixture.state.usage.settle(hash, Some(1));
    }
    assert_eq!(fixture.publish().await, 2);
    fixture.state.usage.renew(Instant::now() + crate::service::limits::BUDGET_PERIOD);
    assert_eq!(fixture.publish().await, 3);
}

#[tokio::test]
async fn exhausted_tenant_cannot_hold_back_a_signed_message_by_relaying_it_first() {
    let mut fixture = SessionFixture::new(Some(Vec::new())).await;
    fixture.exhaust_limited_tenant().await;
    fixture.receive_for_limited(fixture.signed(1, FIRST).abi_encode().into()).await;
    assert_eq!(fixture.receive_signed(&[(1, FIRST)]).await, 3);
    assert_eq!(fixture.state.mailbox.of(Tenant::Anyone).len(), 1);
    assert!(fixture.state.mailbox.published((fixture.thing, 1)));
    assert_eq!(fixture.state.mailbox.len(), 1, "both copies are complete");
}

#[tokio::test]
async fn messages_of_the_previous_owner_are_not_published_after_a_transfer() {
    let mut fixture = SessionFixture::new(Some(Vec::new())).await;
    fixture.exhaust_limited_tenant().await;
    fixture.receive_for_limited(Bytes::from_static(b"queued")).await;
    fixture.session.on_transferred(&mut fixture.state, STATION);
    fixture.receive_for_limited(Bytes::from_static(b"late")).await;
    assert_eq!((fixture.state.mailbox.len(), fixture.state.subscriptions.tenant(STATION)), (0, None));
    assert!(fixture.session.status.get().rejections[0].reason.contains("changed its owner"));
}
