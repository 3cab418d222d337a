//! The results that an outbox reports.
#[cfg(doc)]
use super::Outbox;
use alloc::vec::Vec;
use alloy_primitives::B256;

/// The final outcome of an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeliveryOutcome {
    /// The entry is on chain.
    Succeeded,
    /// The transaction was included but reverted.
    Reverted,
    /// The chain rejected the message permanently, with this code of `IThings.publishBatch`.
    Rejected(u16),
    /// The call will never be executed, because a node rejected it permanently or it was [canceled](Outbox::give_up).
    Canceled,
    /// The call was sent, but its outcome cannot be determined. Either the node no longer has the blocks since then, or
    /// the account or the chain has changed.
    Unknown,
}

/// An entry that has been removed from the outbox, with its outcome.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Delivery {
    /// The ID that [`Outbox::put_call`] or [`Outbox::put_message`] returned.
    pub id: u64,
    /// The entry's outcome.
    pub outcome: DeliveryOutcome,
    /// The hash of the transaction that carried the entry, or of the last attempt to send it.
    pub transaction: B256,
}

/// The result of one call to [`Outbox::deliver`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Progress {
    /// Nothing is ready to send. Temporarily rejected messages may still be waiting, and [`Outbox::len`] includes them.
    Empty,
    /// A transaction is in flight. Call again after a delay.
    Waiting,
    /// These entries are finished. Call again immediately.
    Delivered(Vec<Delivery>),
}
