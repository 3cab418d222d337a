//! Checks signed messages before they are sent, so that forgeries and replays cost no gas, and reads their outcomes.
use crate::{
    GatewayError,
    chain::ThingsLog,
    keys::{Authenticity, KeyCache},
    publisher::{Screening, SignedMember, SignedOutcome},
    session::{
        SessionContext,
        sender::{TransactionPurpose, TransactionSender},
    },
    status::count_messages,
    subscriptions::SubscriptionManager,
};
use alloy_primitives::keccak256;
use alloy_sol_types::SolEvent;
use pervade_contracts::{IThings, sequence::fingerprint};
use pervade_journal::CLOCK_SKEW_MAX;
use std::collections::BTreeMap;

/// The checker of signatures and sequence numbers.
#[derive(Default)]
pub(in crate::session) struct Screener {
    pub(in crate::session) keys: KeyCache,
    /// The block time up to which a key rotation could still make a signature valid.
    until_seconds: u64,
}

impl Screener {
    /// Returns whether a message waits for a later block, which may rotate its key.
    pub(in crate::session) fn awaits_block(&self, context: &SessionContext) -> bool {
        context.head.timestamp.to::<u64>() < self.until_seconds
    }

    /// Returns the result for each message of a batch.
    pub(super) async fn screen(
        &mut self,
        context: &SessionContext,
        subscriptions: &SubscriptionManager,
        members: &[SignedMember],
    ) -> Result<Vec<Screening>, GatewayError> {
        // A device that counts up, and has no other gateway, needs no round trip.
        let is_suspect = |member: &SignedMember| {
            subscriptions.gateways(member.source).len() != 1 || !self.keys.is_newest(&member.message)
        };
        let suspects = members.iter().enumerate().filter(|(_, member)| is_suspect(member));
        let suspects = Vec::from_iter(suspects.map(|(index, member)| (index, &member.message)));
        let things = members.iter().map(|member| member.message.thing).collect();
        let (known, ()) = tokio::join!(look_up(context, &suspects), self.keys.read(&context.chain, things));
        let known = known?;

        // A message that is on chain needs no verification.
        let is_published = |index: usize| known.get(&index) == Some(&Screening::Published);
        let unpublished = members.iter().enumerate().filter(|(index, _)| !is_published(*index));
        let (indexes, messages): (Vec<_>, Vec<_>) = unpublished.map(|(index, member)| (index, &member.message)).unzip();
        let verified = self.keys.verify(&messages, context.chain.domain).await;
        let verified = BTreeMap::from_iter(indexes.into_iter().zip(verified));

        let mut results = Vec::new();
        for (index, member) in members.iter().enumerate() {
            results.push(match (known.get(&index), verified.get(&index)) {
                (Some(Screening::Reused), Some(Authenticity::Genuine | Authenticity::Unknown)) => Screening::Reused,
                (Some(_), _) => {
                    count_messages("duplicate", 1);
                    Screening::Published
                }
                (None, Some(Authenticity::Genuine)) => {
                    self.keys.note_verified(&member.message);
                    Screening::Passed
                }
                (None, Some(Authenticity::Unknown) | None) => Screening::Passed,
                (None, Some(Authenticity::Mismatch)) => {
                    self.until_seconds = context.journal.now_ms() / 1_000 + CLOCK_SKEW_MAX.as_secs() + 1;
                    Screening::Mismatch
                }
            });
        }
        Ok(results)
    }
}

/// Returns the messages that the chain would reject as `Published` or `Reused`, by their index in the batch.
async fn look_up(
    context: &SessionContext,
    suspects: &[(usize, &IThings::Message)],
) -> Result<BTreeMap<usize, Screening>, GatewayError> {
    let numbers = Vec::from_iter(suspects.iter().map(|(_, message)| (message.thing, message.sequence)));
    let mut known = BTreeMap::new();
    let mut restarted = Vec::new();
    for (&(index, message), first) in suspects.iter().zip(context.chain.fingerprints(&numbers).await?) {
        if first == 0 {
            continue;
        }
        if first == fingerprint(keccak256(&message.payload), message.observedAtMs) {
            known.insert(index, Screening::Published);
        } else if context.head.rules().features.restarted_numbers {
            restarted.push((index, message));
        } else {
            known.insert(index, Screening::Reused);
        }
    }

    // Another message was the first with the number, but this one may have followed it.
    let (indexes, messages): (Vec<_>, Vec<_>) = restarted.into_iter().unzip();
    for (index, is_published) in indexes.into_iter().zip(context.chain.are_published(&messages).await?) {
        if is_published {
            known.insert(index, Screening::Published);
        }
    }
    Ok(known)
}

/// Adds a `MessagesSigned` or `MessageRejected` log to `outcomes`, or returns `false` for any other. Only this gateway's
/// transactions count, because anyone can cause a rejection by submitting a forgery with the same sequence number.
pub(super) fn read_outcome(sender: &TransactionSender, log: &ThingsLog, outcomes: &mut Vec<SignedOutcome>) -> bool {
    let rejection = match log.topics.first().copied() {
        Some(IThings::MessagesSigned::SIGNATURE_HASH) => None,
        Some(IThings::MessageRejected::SIGNATURE_HASH) => {
            let Ok(event) = IThings::MessageRejected::decode_raw_log(&log.topics, &log.data) else { return true };
            Some(event)
        }
        _ => return false,
    };
    if let Some(&TransactionPurpose::Ingest(batch)) = sender.transactions.purpose(log.transaction_hash) {
        outcomes.extend(batch.is_signed().then_some(SignedOutcome { batch, rejection }));
    }
    true
}
