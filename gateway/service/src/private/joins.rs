//! Deals with the return of a gateway to a stream that other gateways have served meanwhile.
//!
//! The gateway's sessions have kept filling, with copies of readings that the owner may have erased. A gateway that was
//! down or has lost its journal has not seen the stream leave, so it asks the chain's state, which is never pruned.
use crate::{GatewayError, chain::Chain, publisher::cuts};
use alloy_primitives::{Address, B256};
use pervade_contracts::IPrivateStreams::joinOfCall;
use pervade_journal::{JournalError, Table, Transaction};

/// The block and the sequence of the last [`Arrival`] that the journal has dealt with, by stream.
const JOINS: Table = Table("private joins");

/// What the chain's state shows of a gateway since its last commitment to a stream.
#[derive(Debug, Clone, Copy)]
pub(super) enum JoinState {
    Continuous,
    JoinedIn {
        block: u64,
    },
    /// The stream has named it since protocol version 3, and only the [logs](super::join_logs) can tell.
    Unrecorded,
}

impl JoinState {
    /// Asks the chain about a gateway that the stream names.
    ///
    /// `accounts` has its former ones, and then its current one. A new key continues the sessions and the journal of the old one.
    pub(super) async fn read(chain: &Chain, stream: B256, accounts: &[Address]) -> Result<Self, GatewayError> {
        let rules = chain.head().await?.rules();
        if !rules.features.gateway_tenures {
            return Ok(Self::Unrecorded);
        }
        let accounts = accounts.iter().rev().take(rules.limits.request_gateways_max).copied().collect();
        let join = chain.view(&joinOfCall { stream, accounts }).await?;
        Ok(match join.blockNumber {
            _ if !join.isKnown => Self::Unrecorded,
            0 => Self::Continuous,
            block => Self::JoinedIn { block },
        })
    }
}

/// A join of this gateway.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Arrival {
    /// The block of the assignment.
    pub(super) block: u64,
    /// The sequence number of the gateway's last batch before it.
    pub(super) sequence: u64,
}

impl Arrival {
    /// Returns the last arrival at a stream that the journal has dealt with.
    pub(super) fn recorded(transaction: &Transaction<'_>, stream: B256) -> Result<Option<Self>, JournalError> {
        let Some(bytes) = transaction.get(JOINS, stream.as_slice())? else { return Ok(None) };
        let (&[block, sequence], _) = bytes.as_chunks::<8>() else { return Ok(None) };
        Ok(Some(Self { block: u64::from_be_bytes(block), sequence: u64::from_be_bytes(sequence) }))
    }

    /// Abandons the stream's sessions, which must have no subscriptions. The messages that the journal has collected from
    /// them get marks, or are dropped if the stream `has_erasures`. Returns the number of dropped messages.
    pub(super) fn record(
        self,
        transaction: &mut Transaction<'_>,
        stream: B256,
        own: Address,
        has_erasures: bool,
        now_ms: u64,
    ) -> Result<u64, JournalError> {
        transaction.set_sessions(stream, &[], own, now_ms)?;
        transaction.put(JOINS, stream.as_slice(), [self.block, self.sequence].map(u64::to_be_bytes).as_flattened())?;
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

    #[tokio::test]
    async fn arrival_abandons_the_sessions_and_drops_the_collected_messages_only_after_an_erasure() {
        for has_erasures in [true, false] {
            let journal = Journal::in_memory();
            let message = Message { time_ms: 5_000, ..Message::default() };
            journal.push_private(STREAM, [DeviceMessage { device_id: "a".into(), message }]).await;
            let arrival = Arrival { block: 9, sequence: 3 };
            let recorded = journal.transact(move |transaction| {
                transaction.set_sessions(STREAM, &[7], OWN, 1)?;
                let before = Arrival::recorded(transaction, STREAM)?;
                let dropped = arrival.record(transaction, STREAM, OWN, has_erasures, 2)?;
                let after = Arrival::recorded(transaction, STREAM)?;
                Ok((dropped, [before, after], transaction.abandoned_sessions(STREAM)?))
            });
            assert_eq!(recorded.await.unwrap(), (u64::from(has_erasures), [None, Some(arrival)], vec![7]));
            assert_eq!(journal.all_private(STREAM).await.is_empty(), has_erasures);
        }
    }
}
