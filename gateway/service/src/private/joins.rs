//! Deals with the return of a gateway to a stream that other gateways have served meanwhile.
//!
//! The gateway's sessions have kept filling, with copies of readings that the owner may have erased. A gateway that was
//! down or has lost its journal has not seen the stream leave, so the owner records each [`Join`] in the definition.
use crate::publisher::cuts;
use alloy_primitives::{Address, B256};
use pervade_journal::{JournalError, Table, Transaction};
use pervade_private_store::Join;

/// The [`Join::block`] of the last join that the journal has dealt with, by stream.
const JOINS: Table = Table("private joins");

/// A join of this gateway, after which it has committed nothing.
#[derive(Debug, Clone, Copy)]
pub(super) struct Arrival {
    stream: B256,
    block: u64,
}

impl Arrival {
    /// Returns the arrival of a gateway that has had these `accounts`, and is at the batch `sequence`. A new key continues
    /// the sessions and the journal of the old one, so it does not arrive.
    pub(super) fn of(stream: B256, join: &Join, accounts: &[Address], sequence: u64) -> Option<Self> {
        let is_new_key = join.replaced.iter().any(|replaced| accounts.contains(replaced));
        (sequence == join.sequence && !is_new_key).then_some(Self { stream, block: join.block })
    }

    pub(super) fn is_recorded(self, transaction: &Transaction<'_>) -> Result<bool, JournalError> {
        Ok(transaction.get(JOINS, self.stream.as_slice())?.is_some_and(|block| block == self.block.to_be_bytes()))
    }

    /// Abandons the stream's sessions, which must have no subscriptions. The messages that the journal has collected from
    /// them get marks, or are dropped if the stream `has_erasures`. Returns the number of dropped messages.
    pub(super) fn record(
        self,
        transaction: &mut Transaction<'_>,
        own: Address,
        has_erasures: bool,
        now_ms: u64,
    ) -> Result<u64, JournalError> {
        let stream = self.stream;
        transaction.set_sessions(stream, &[], own, now_ms)?;
        transaction.put(JOINS, stream.as_slice(), &self.block.to_be_bytes())?;
        if transaction.private_numbers(stream)?.is_empty() {
            Ok(0)
        } else if has_erasures {
            cuts::discard(transaction, stream)
        } else {
            cuts::reassign(transaction, stream, now_ms).map(|_| 0)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pervade_journal::Journal;
    use pervade_private_store::{DeviceMessage, Message};

    const STREAM: B256 = B256::repeat_byte(5);
    const OWN: Address = Address::repeat_byte(1);

    #[test]
    fn gateway_arrives_unless_it_has_committed_since_or_only_has_a_new_key() {
        let other = Address::repeat_byte(2);
        let join = Join { block: 9, sequence: 3, replaced: vec![other] };
        assert!(Arrival::of(STREAM, &join, &[OWN], 3).is_some());
        assert!(Arrival::of(STREAM, &join, &[OWN], 4).is_none());
        assert!(Arrival::of(STREAM, &join, &[other, OWN], 3).is_none());
    }

    #[tokio::test]
    async fn arrival_abandons_the_sessions_and_drops_the_collected_messages_only_after_an_erasure() {
        for has_erasures in [true, false] {
            let journal = Journal::in_memory();
            let message = Message { time_ms: 5_000, ..Message::default() };
            journal.push_private(STREAM, [DeviceMessage { device_id: "a".into(), message }]).await;
            let recorded = journal.transact(move |transaction| {
                let arrival = Arrival { stream: STREAM, block: 9 };
                transaction.set_sessions(STREAM, &[7], OWN, 1)?;
                let dropped = arrival.record(transaction, OWN, has_erasures, 2)?;
                let next = Arrival { block: 10, ..arrival };
                let is_recorded = [arrival.is_recorded(transaction)?, next.is_recorded(transaction)?];
                Ok((dropped, is_recorded, transaction.abandoned_sessions(STREAM)?))
            });
            assert_eq!(recorded.await.unwrap(), (u64::from(has_erasures), [true, false], vec![7]));
            assert_eq!(journal.all_private(STREAM).await.is_empty(), has_erasures);
        }
    }
}
