//! Commits the journaled messages of one stream, exactly once and in order.
//!
//! The work is done in rounds, and all state is in the journal and on chain. A round can therefore fail or be
//! abandoned at any point, and the next one repeats what is left.
use super::cuts::{self, Settlement};
use crate::{
    journal::{Journal, JournalError, Transaction},
    service::{limits::PRIVATE_BATCHES_IN_FLIGHT_MAX, publisher::Hold, status::count_messages},
};
use alloy_primitives::B256;
use async_trait::async_trait;
use pervade_contracts::Rules;
use pervade_private_streams::DeviceMessage;
use pervade_rpc_types::{HoldReason, PrivateBatchHeader};

/// The arguments of a `commit` transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Commit {
    Heartbeat,
    Batch { sequence: u64, header: PrivateBatchHeader },
}

/// The node and the chain, as one gateway sees them for one stream. A call that fails may still have had its effect.
#[async_trait]
pub(super) trait Ledger: Send {
    /// Returns the sequence number of the gateway's last batch on chain, once no earlier transaction is pending.
    async fn sequence(&mut self) -> Result<u64, Hold>;

    /// Returns the time of the latest block in Unix milliseconds.
    async fn time_ms(&mut self) -> Result<u64, Hold>;

    /// Has the node store a batch durably, and returns what to commit. The messages of devices that are not
    /// enrolled are left out, so the count can be lower, or zero.
    async fn stage(&mut self, sequence: u64, messages: Vec<DeviceMessage>) -> Result<PrivateBatchHeader, Hold>;

    /// Sends a transaction.
    async fn send(&mut self, commit: Commit) -> Result<(), Hold>;

    /// Waits for the transactions that were sent. Returns whether the last of them is known to have succeeded.
    async fn finish(&mut self) -> bool;
}

/// The publisher of one stream.
pub(super) struct PrivatePublisher {
    pub(super) stream: B256,
    pub(super) journal: Journal,
}

/// The result of a successful round.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Round {
    /// Whether the round has committed a batch or a heartbeat.
    pub(super) has_committed: bool,
    /// Whether it has left messages for which it had no room.
    pub(super) has_more: bool,
}

impl PrivatePublisher {
    /// Commits the next batches. If there are none and `is_heartbeat_due`, it commits a heartbeat.
    ///
    /// # Errors
    /// Returns the reason why the messages have to wait.
    pub(super) async fn round(&self, ledger: &mut impl Ledger, is_heartbeat_due: bool) -> Result<Round, Hold> {
        let Some(committed) = self.settle(ledger).await? else {
            // A node that is behind would report a sequence number that is already taken, and the batch that has it
            // would later be mistaken for ours. A transaction of our own proves that the node is synced.
            heartbeat(ledger).await?;
            let (stream, key_changes, sequence) = (self.stream, self.key_changes(), ledger.sequence().await?);
            self.transact(move |transaction| cuts::start(transaction, stream, key_changes, sequence)).await?;
            return Ok(Round { has_committed: true, has_more: true });
        };
        let mut sent = committed;
        let has_more = self.send_batches(ledger, &mut sent).await;
        if sent == committed {
            let has_more = has_more?;
            if is_heartbeat_due {
                heartbeat(ledger).await?;
            }
            return Ok(Round { has_committed: is_heartbeat_due, has_more });
        }
        ledger.finish().await;
        if self.settle(ledger).await? < Some(sent) {
            return Err(failed());
        }
        Ok(Round { has_committed: true, has_more: has_more? })
    }

    /// Stages and sends the batches after the sequence number `sent`, which it advances. Returns whether more are left.
    async fn send_batches(&self, ledger: &mut impl Ledger, sent: &mut u64) -> Result<bool, Hold> {
        let stream = self.stream;
        for position in 0..PRIVATE_BATCHES_IN_FLIGHT_MAX {
            let Some(mut batch) = self.transact(move |transaction| cuts::batch(transaction, stream, position)).await?
            else {
                return Ok(false);
            };
            if is_ahead(&batch.messages, ledger.time_ms().await?) {
                if position > 0 {
                    return Ok(true);
                }
                self.correct_times(ledger, &mut batch.messages).await?;
            }
            let sequence = sent.saturating_add(1);
            let header = ledger.stage(sequence, batch.messages).await?;
            if header.count == 0 {
                if position == 0 {
                    return self.skip(ledger, *sent).await.map(|()| batch.has_more);
                }
                return Ok(true);
            }
            // A device whose clock is fast dates its readings up to half a minute after their arrival.
            if exceeds(header.last_ms.to(), ledger.time_ms().await?) {
                if position > 0 {
                    return Ok(true);
                }
                heartbeat(ledger).await?;
                if exceeds(header.last_ms.to(), ledger.time_ms().await?) {
                    return Err(node_hold("a reading is dated ahead of the chain; waiting for its time"));
                }
            }
            ledger.send(Commit::Batch { sequence, header }).await?;
            *sent = sequence;
            if !batch.has_more {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Removes the batch after `committed`, of which the node accepts nothing. Its sequence number is used again, so a
    /// heartbeat first proves that no earlier attempt has taken it.
    async fn skip(&self, ledger: &mut impl Ledger, committed: u64) -> Result<(), Hold> {
        heartbeat(ledger).await?;
        if self.settle(ledger).await? == Some(committed) {
            let stream = self.stream;
            self.transact(move |transaction| cuts::skip(transaction, stream)).await?;
        }
        Ok(())
    }

    /// Handles messages that are too far ahead of the latest block to be committed. That block may only be old, so a
    /// heartbeat produces a new one. If they are still ahead, the host's clock was wrong, and they get the chain's time.
    async fn correct_times(&self, ledger: &mut impl Ledger, messages: &mut [DeviceMessage]) -> Result<(), Hold> {
        heartbeat(ledger).await?;
        let time_ms = ledger.time_ms().await?;
        if is_ahead(messages, time_ms) {
            tracing::warn!(stream = %self.stream, time_ms, "arrival times are in the future; check the host's clock");
            self.journal.set_clock_back(time_ms);
            messages.iter_mut().for_each(|next| next.message.time_ms = next.message.time_ms.min(time_ms));
        }
        Ok(())
    }

    /// Removes the committed messages. Returns the chain's sequence number, or `None` if the stream is new to the journal.
    async fn settle(&self, ledger: &mut impl Ledger) -> Result<Option<u64>, Hold> {
        let (stream, key_changes, sequence) = (self.stream, self.key_changes(), ledger.sequence().await?);
        match self.transact(move |transaction| cuts::settle(transaction, stream, key_changes, sequence)).await? {
            Settlement::Unknown => Ok(None),
            Settlement::Behind(seen) => Err(node_hold(format!(
                "the node has {sequence} of this gateway's batches, but the journal has seen {seen}; wait until the node \
                 is synced, or delete the journal if the chain was reset"
            ))),
            Settlement::Removed { messages, is_restored } => {
                if is_restored {
                    self.journal.note_restore();
                }
                count_messages("published", messages as usize);
                Ok(Some(sequence))
            }
        }
    }

    fn key_changes(&self) -> u64 {
        self.journal.accounts().len().saturating_sub(1) as u64
    }

    /// Records that the stream names other gateways. Returns the time at which that was first seen.
    pub(super) async fn reassign(&self) -> Result<u64, Hold> {
        let (stream, now_ms) = (self.stream, self.journal.now_ms());
        self.transact(move |transaction| cuts::reassign(transaction, stream, now_ms)).await
    }

    /// Removes all of the stream's messages without committing them, and returns their number.
    pub(super) async fn discard(&self) -> Result<u64, Hold> {
        let stream = self.stream;
        self.transact(move |transaction| cuts::discard(transaction, stream)).await
    }

    async fn transact<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Transaction<'_>) -> Result<T, JournalError> + Send + 'static,
    ) -> Result<T, Hold> {
        self.journal.transact(work).await.map_err(node_hold)
    }
}

/// Returns whether a block of the time `block_ms` would reject a batch.
fn is_ahead(messages: &[DeviceMessage], block_ms: u64) -> bool {
    messages.iter().any(|next| exceeds(next.message.time_ms, block_ms))
}

const fn exceeds(time_ms: u64, block_ms: u64) -> bool {
    time_ms > block_ms.saturating_add(Rules::LATEST.limits.observed_ahead_ms_max)
}

async fn heartbeat(ledger: &mut impl Ledger) -> Result<(), Hold> {
    ledger.send(Commit::Heartbeat).await?;
    if ledger.finish().await { Ok(()) } else { Err(failed()) }
}

fn failed() -> Hold {
    node_hold("a commitment has failed or was not included; it is sent again")
}

pub(super) fn node_hold(problem: impl ToString) -> Hold {
    Hold { reason: HoldReason::Node, problem: problem.to_string() }
}
