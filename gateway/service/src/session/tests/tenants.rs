//! Tests of the isolation between the messages of tenants.
use super::*;
use crate::commands::Submission;
use pervade_bindings::CommandOutcome;

impl SessionFixture {
    /// Uses up the limited tenant's budget with one message.
    async fn exhaust_limited_tenant(&mut self) {
        self.receive_for_limited(100).await;
        assert_eq!(self.publish().await, 1);
    }

    async fn receive_for_limited(&mut self, sequence: u64) {
        self.receive(Tenant::Account(LIMITED), vec![self.signed(sequence, FIRST, "warm")]).await;
    }
}

#[tokio::test]
async fn exhausted_tenant_keeps_its_messages_and_holds_back_nobody_else() {
    let mut fixture = SessionFixture::new().await;
    fixture.exhaust_limited_tenant().await;
    fixture.receive_for_limited(101).await;
    assert_eq!((fixture.publish().await, fixture.remaining().await.len()), (1, 2));
    fixture.receive_signed(&[(1, FIRST)]).await;
    assert_eq!(fixture.publish().await, 2);
    for hash in fixture.session.sender.spending.usage.pending() {
        fixture.session.sender.spending.usage.settle(hash, Some(1));
    }
    assert_eq!(fixture.publish().await, 2);
    fixture.session.sender.spending.usage.renew(Instant::now() + crate::limits::BUDGET_PERIOD);
    assert_eq!(fixture.publish().await, 3);
}

#[tokio::test]
async fn exhausted_tenant_cannot_hold_back_a_signed_message_by_relaying_it_first() {
    let mut fixture = SessionFixture::new().await;
    fixture.exhaust_limited_tenant().await;
    fixture.receive_for_limited(1).await;
    assert_eq!(fixture.receive_signed(&[(1, FIRST)]).await, 2);
}

#[tokio::test]
async fn exhausted_tenant_still_gets_the_reports_of_commands_that_were_sent() {
    use CommandOutcome::{Confirmed, HandedOver, NotAllowed, Refused, Replaced, Unknown, Unreachable};
    let mut fixture = SessionFixture::new().await;
    fixture.exhaust_limited_tenant().await;
    let may_submit = |submission: Submission| fixture.session.sender.may_submit(Tenant::Account(LIMITED), &submission);
    let may_report = |outcome: CommandOutcome| may_submit(Submission::Report(outcome.into()));
    assert_eq!([Confirmed, HandedOver, Refused, Unknown].map(may_report), [true; 4]);
    assert_eq!([Unreachable, NotAllowed, Replaced].map(may_report), [false; 3]);
    assert!(!may_submit(Submission::Claim));
}
