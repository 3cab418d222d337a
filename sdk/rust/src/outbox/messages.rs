//! Lets the outbox of one device number its messages, and hand them to a broker instead of a node.
use super::{Outbox, OutboxError, entry::OutboxEntry};
use crate::{
    ClientError, KeyError,
    contracts::{IThings::Message, Rules},
};
use alloc::vec::Vec;
use core::ops::Range;

pub(super) fn entry(message: Message) -> Result<OutboxEntry, OutboxError> {
    let limits = &Rules::LATEST.limits;
    if message.payload.len() > limits.payload_bytes_max || message.signature.len() > limits.signature_bytes_max {
        return Err(OutboxError::TooLong);
    }
    Ok(OutboxEntry::Message { message, rejections: 0 })
}

impl Outbox {
    /// Signs and queues a message for each reading, and returns their sequence numbers. A new outbox starts at `first`.
    ///
    /// The counter is stored in the same write as the messages, so neither a restart nor an error skips a number.
    ///
    /// # Errors
    /// Returns an error if signing fails, and the errors of [`Self::put_message`]. Nothing is queued then.
    pub fn put_numbered<T>(
        &mut self,
        first: u64,
        readings: &[T],
        sign: impl Fn(u64, &T) -> Result<Message, KeyError>,
    ) -> Result<Range<u64>, OutboxError> {
        let start = self.store.next_sequence()?.unwrap_or(first);
        let numbers = start..start.checked_add(readings.len() as u64).ok_or(OutboxError::Full)?;
        let mut entries = Vec::new();
        for (sequence, reading) in numbers.clone().zip(readings) {
            entries.push(entry(sign(sequence, reading).map_err(ClientError::from)?)?);
        }
        self.store.put_all(&entries, Some(numbers.end))?;
        Ok(numbers)
    }

    /// Passes up to `count` messages from the front of the queue to `send`, and removes them if it succeeds. Returns
    /// their number, which is zero if the queue is empty or starts with a call.
    ///
    /// # Errors
    /// Returns the error of `send`, or an error if the outbox cannot be read or written.
    pub async fn forward<E: From<OutboxError>>(
        &mut self,
        count: usize,
        send: impl AsyncFnOnce(Vec<Message>) -> Result<(), E>,
    ) -> Result<usize, E> {
        let leading = self.store.first(count)?.into_iter().map_while(|(id, entry)| match entry {
            OutboxEntry::Message { message, .. } => Some((id, message)),
            OutboxEntry::Call(_) => None,
        });
        let (ids, messages): (Vec<u64>, Vec<Message>) = leading.unzip();
        if !ids.is_empty() {
            send(messages).await?;
            // A transaction in flight can only carry messages, so it is safe to forget.
            self.store.complete(&ids, &[])?;
        }
        Ok(ids.len())
    }
}
