//! Checks signed messages before they are sent, so that forgeries and replays cost no gas, and reads their outcomes.
use crate::{
    GatewayError,
    service::{
        chain::ThingsLog,
        limits::CLOCK_SKEW_MAX,
        publisher::{Screening, SignedMember, SignedOutcome},
        session::{ServiceState, Session, TransactionPurpose},
        status::count_messages,
    },
};
use alloy_sol_types::SolEvent;
use pervade_contracts::IThings;
use std::collections::BTreeSet;

impl Session {
    /// Returns the result for each message of a batch.
    pub(super) async fn screen(
        &mut self,
        state: &ServiceState,
        members: &[SignedMember],
    ) -> Result<Vec<Screening>, GatewayError> {
        // A device that counts up, and has no other gateway, needs no round trip.
        let is_suspect = |member: &&SignedMember| {
            state.subscriptions.gateways(member.source).len() != 1 || !self.keys.is_newest(&member.message)
        };
        let suspects: Vec<_> = members.iter().filter(is_suspect).map(SignedMember::key).collect();
        let things = members.iter().map(|member| member.message.thing).collect();
        let (answers, ()) = tokio::join!(self.chain.are_published(&suspects), self.keys.read(&self.chain, things));
        let published: BTreeSet<_> = suspects.iter().zip(answers?).filter_map(|(key, is)| is.then_some(*key)).collect();
        let mut results = Vec::new();
        for member in members {
            results.push(if published.contains(&member.key()) {
                count_messages("duplicate", 1);
                Screening::Published
            } else if !self.keys.has(member.message.thing) || self.keys.verify(&member.message, self.chain.domain) {
                Screening::Passed
            } else {
                self.following.until_seconds = state.journal.now_ms() / 1_000 + CLOCK_SKEW_MAX.as_secs() + 1;
                Screening::Mismatch
            });
            // Signature verification is slow, so yield to other tasks.
            tokio::task::consume_budget().await;
        }
        Ok(results)
    }

    /// Notes a `MessagesSigned` or `MessageRejected` log, or returns `false` for any other. Only this gateway's
    /// transactions count, because anyone can cause a rejection by submitting a forgery with the same sequence number.
    pub(in crate::service::session) fn on_message_log(&mut self, log: &ThingsLog) -> bool {
        let rejection = match log.topics.first().copied() {
            Some(IThings::MessagesSigned::SIGNATURE_HASH) => None,
            Some(IThings::MessageRejected::SIGNATURE_HASH) => {
                let Ok(event) = IThings::MessageRejected::decode_raw_log(&log.topics, &log.data) else { return true };
                Some(event)
            }
            _ => return false,
        };
        if let Some(&TransactionPurpose::Ingest(batch)) = self.transactions.purpose(log.transaction_hash) {
            self.streams.outcomes.extend(batch.is_signed().then_some(SignedOutcome { batch, rejection }));
        }
        true
    }
}
