//! An on-disk queue that retries calls and messages until they are on chain.
//!
//! ```text
//!  put_call, put_message ──► entries, in order ──► one transaction in flight ──► verified receipt ──► removed
//!                               (synced)             (synced before it is sent)     (in one commit)
//! ```
//!
//! # Guarantees
//!
//! - **Durability.** An entry is on disk when `put_call` or `put_message` returns. It is removed only when a verified
//!   receipt shows its outcome, or when the outcome can no longer be determined ([`DeliveryOutcome::Unknown`]).
//! - **No duplicates.** A transaction is stored before it is sent, and retries send the same bytes. A replacement
//!   reuses the nonce, unless the node has all later blocks and none contains the transaction. The chain deduplicates
//!   messages by sequence.
//! - **Order.** An entry is sent after the previous one has a receipt, and consecutive messages share a transaction. A
//!   message that is rejected because its thing is not registered yet or its clock is ahead does not block the queue.
//!   It is retried with exponential backoff, starting at [`INITIAL_BACKOFF_S`].
//! - **Progress.** A call that a node rejects permanently is already signed and could still be included. The outbox
//!   therefore sends an empty transaction with the same nonce, and the receipt shows which of the two was included.
//!
//! A node cannot forge a receipt. However, a node that hides a receipt while it reports the account's new nonce can
//! cause a call to be sent twice. Use your own node, or one of several.
mod backend;
mod delivery;
mod entry;
mod in_flight;
mod store;

pub use backend::{ChainHead, OutboxBackend};
pub use delivery::{Delivery, DeliveryOutcome, Progress};
pub use store::OutboxError;

use crate::{
    Account, Call, ClientError, Key, KeyError, ProofError, ProvedReceipt,
    contracts::{IThings, Rules, addresses::THINGS_ADDRESS, limits::TRANSACTION_GAS_MAX},
};
use alloc::vec::Vec;
use alloy_primitives::{B256, Bytes, U256};
use alloy_sol_types::SolEvent;
use core::{ops::Range, time::Duration};
use entry::OutboxEntry;
use in_flight::{InFlight, SendContext, SignedAttempt};
use std::{path::Path, time::Instant};
use store::OutboxStore;

/// The capacity of an outbox. It holds one message per second for a day.
pub const ENTRIES_MAX: u64 = 100_000;
/// The delay before the first retry of a temporarily rejected message, in seconds. It doubles after each further
/// rejection.
pub const INITIAL_BACKOFF_S: u64 = 60;
/// The maximum number of retries of a temporarily rejected message. With backoff, they span 34 hours.
pub const REJECTIONS_MAX: u8 = 11;
/// The maximum number of messages per transaction. With mappings, they use about 10 million of the 16.7 million gas
/// allowed.
const BATCH_MESSAGES_MAX: usize = 100;
/// The maximum size of the payloads and signatures in one transaction, padded to 32-byte words. Nodes accept 128 KiB in
/// total.
const BATCH_BYTES_MAX: usize = 96 << 10;
/// The rejection codes that are temporary: the thing is not registered yet, or the timestamp is in the future.
const TEMPORARY_REJECTION_CODES: [u16; 2] = [1, 3];
/// The rejection code for a duplicate sequence number, which means that the message is already on chain.
const DUPLICATE_SEQUENCE: u16 = 2;
/// The JSON-RPC error codes for a call that reverts and for one that fails in another way.
const EXECUTION_ERROR_CODES: [i32; 2] = [3, -32_000];
/// The maximum size of a call's input, in bytes. The other fields of a transaction need less than 256 bytes.
pub const INPUT_BYTES_MAX: usize = (128 << 10) - 256;
/// The gas of an empty transaction.
const EMPTY_GAS: u64 = 21_000;
/// The error messages of rejections that neither waiting nor higher fees can resolve.
const PERMANENT_REJECTIONS: [&str; 6] = [
    "oversized data",
    "gas limit too high",
    "exceeds block gas limit",
    "intrinsic gas too low",
    "floor data gas cost",
    "max initcode size exceeded",
];
/// The polling interval while another process has the file open.
const LOCK_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A durable queue of calls and messages. See the [module documentation](self) for its guarantees.
///
/// # Examples
/// ```no_run
/// use pervade_client::{Account, ChainClient, HttpRpcClient, Secp256k1Key, contracts::IThings::Message};
/// use pervade_client::outbox::{Outbox, OutboxError, Progress};
///
/// # async fn run(mut chain: ChainClient<HttpRpcClient>, payer: Account<Secp256k1Key>, message: Message)
/// # -> Result<(), OutboxError> {
/// let mut outbox = Outbox::open("outbox.redb".as_ref())?;
/// outbox.put_message(&message)?;
/// while outbox.deliver(&mut chain, &payer).await? != Progress::Empty {
///     tokio::time::sleep(std::time::Duration::from_secs(1)).await;
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct Outbox {
    store: OutboxStore,
}

impl Outbox {
    /// Opens the outbox in the given file, and creates the file if necessary.
    ///
    /// # Errors
    /// Returns an error if the file is inaccessible, corrupt or in use.
    pub fn open(file: &Path) -> Result<Self, OutboxError> {
        Ok(Self { store: OutboxStore::open(file)? })
    }

    /// Opens the outbox, and waits up to `time_max` while another process has it open.
    ///
    /// # Errors
    /// Returns the same errors as [`Self::open`].
    pub async fn open_within(file: &Path, time_max: Duration) -> Result<Self, OutboxError> {
        let started = Instant::now();
        loop {
            match Self::open(file) {
                Err(OutboxError::InUse) if started.elapsed() < time_max => tokio::time::sleep(LOCK_POLL_INTERVAL).await,
                opened => return opened,
            }
        }
    }

    /// Opens the outbox on a custom storage backend, such as raw flash. If power is lost before the first call returns,
    /// erase the backend.
    ///
    /// # Errors
    /// Returns the same errors as [`Self::open`].
    pub fn with_backend(backend: impl redb::StorageBackend) -> Result<Self, OutboxError> {
        Ok(Self { store: OutboxStore::with_backend(backend)? })
    }

    /// Queues a call, and returns its ID once it is on disk. IDs increase.
    ///
    /// # Errors
    /// Returns an error if the outbox is full or cannot be written, if the input is too long, or if the gas limit does
    /// not cover the input.
    pub fn put_call(&self, call: &Call) -> Result<u64, OutboxError> {
        if call.input.len() > INPUT_BYTES_MAX {
            return Err(OutboxError::TooLong);
        }
        // The minimum gas is the calldata floor of EIP-7623.
        let minimum =
            call.input.iter().map(|byte| if *byte == 0 { 10 } else { 40 }).fold(EMPTY_GAS, u64::saturating_add);
        if (1..minimum).contains(&call.gas_limit) {
            return Err(OutboxError::TooLittleGas { minimum });
        }
        self.store.put(&OutboxEntry::Call(call.clone()))
    }

    /// Queues a signed message, and returns its ID once it is on disk.
    ///
    /// # Errors
    /// Returns an error if the outbox is full or cannot be written, or if the payload or signature is too long.
    pub fn put_message(&self, message: &IThings::Message) -> Result<u64, OutboxError> {
        self.store.put(&message_entry(message.clone())?)
    }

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
        sign: impl Fn(u64, &T) -> Result<IThings::Message, KeyError>,
    ) -> Result<Range<u64>, OutboxError> {
        let start = self.store.next_sequence()?.unwrap_or(first);
        let numbers = start..start.checked_add(readings.len() as u64).ok_or(OutboxError::Full)?;
        let mut entries = Vec::new();
        for (sequence, reading) in numbers.clone().zip(readings) {
            entries.push(message_entry(sign(sequence, reading).map_err(ClientError::from)?)?);
        }
        self.store.put_all(&entries, Some(numbers.end))?;
        Ok(numbers)
    }

    /// Passes up to `count` messages from the front of the queue to `send`, and removes them if it succeeds. Returns
    /// their number, which is zero if the queue is empty or starts with a call. A device uses this to hand its messages
    /// to a broker instead of a node.
    ///
    /// # Errors
    /// Returns the error of `send`, or an error if the outbox cannot be read or written.
    pub async fn forward<E: From<OutboxError>>(
        &mut self,
        count: usize,
        send: impl AsyncFnOnce(Vec<IThings::Message>) -> Result<(), E>,
    ) -> Result<usize, E> {
        let leading = self.store.first(count)?.into_iter().map_while(|(id, entry)| match entry {
            OutboxEntry::Message { message, .. } => Some((id, message)),
            OutboxEntry::Call(_) => None,
        });
        let (ids, messages): (Vec<u64>, Vec<IThings::Message>) = leading.unzip();
        if !ids.is_empty() {
            send(messages).await?;
            // A transaction in flight can only carry messages, so it is safe to forget.
            self.store.complete(&ids, &[])?;
        }
        Ok(ids.len())
    }

    /// Returns the number of entries that were ever queued. After a crash, it shows whether an interrupted `put_*` call
    /// took effect.
    ///
    /// # Errors
    /// Returns an error if the outbox cannot be read.
    pub fn count(&self) -> Result<u64, OutboxError> {
        self.store.count()
    }

    /// Returns the number of queued entries.
    ///
    /// # Errors
    /// Returns an error if the outbox cannot be read.
    pub fn len(&self) -> Result<u64, OutboxError> {
        self.store.len()
    }

    /// Returns whether the outbox has no queued entries.
    ///
    /// # Errors
    /// Returns an error if the outbox cannot be read.
    pub fn is_empty(&self) -> Result<bool, OutboxError> {
        Ok(self.len()? == 0)
    }

    /// Performs one step: sends the next transaction, or checks the one in flight. `account` pays the fees, and should
    /// not send other transactions in the meantime.
    ///
    /// # Errors
    /// Returns [`OutboxError::Client`] if a request fails, in which case the caller should retry later. Returns another
    /// error if the outbox cannot be read or written.
    pub async fn deliver<K: Key>(
        &mut self,
        backend: &mut impl OutboxBackend,
        account: &Account<K>,
    ) -> Result<Progress, OutboxError> {
        let Some(in_flight) = self.store.in_flight()? else { return self.send_next(backend, account).await };
        let origin = in_flight.origin;
        // Read the nonce before the receipts. If the nonce is used and there is still no receipt, another sender used
        // it.
        let next = backend.nonce(origin.sender).await?;
        let head = backend.head();
        let mut is_too_old = false;
        for attempt in in_flight.attempts.iter().rev() {
            match backend.outcome(attempt.hash).await {
                Ok(Some(receipt)) => return self.settle(backend, account, &in_flight, attempt.hash, &receipt).await,
                Ok(None) => {}
                Err(ClientError::Proof(ProofError::Ancestor { .. })) => is_too_old = true,
                Err(error) => return Err(error.into()),
            }
        }
        let is_used = next > in_flight.nonce;
        // Detect a chain that was restarted from genesis. A node that is merely behind has no newer blocks.
        let is_other_chain = next < in_flight.nonce && (head.number == 0 || head.timestamp > origin.timestamp);
        if !is_used && !is_other_chain && origin.sender == account.address() {
            return self.send_again(backend, account, in_flight).await;
        }
        // Messages are safe to resend. A call is resent only if it is in no block since it was sent and can no longer
        // be included.
        if !self.carries_messages()?
            && (!is_used || is_too_old || backend.first_block().await? > origin.block.saturating_add(1))
        {
            let transaction = in_flight.attempts.last().map_or(B256::ZERO, |last| last.hash);
            let unknown_outcome = |id: &u64| Delivery { id: *id, outcome: DeliveryOutcome::Unknown, transaction };
            self.store.complete(&in_flight.ids, &[])?;
            return Ok(Progress::Delivered(in_flight.ids.iter().map(unknown_outcome).collect()));
        }
        self.store.complete(&[], &[])?;
        self.send_next(backend, account).await
    }

    /// Tries to cancel the in-flight call, for example if the account cannot pay for it. Returns `false` if there is
    /// none. If the cancellation is in time, [`Self::deliver`] reports [`DeliveryOutcome::Canceled`].
    ///
    /// # Errors
    /// Returns the same errors as [`Self::deliver`].
    pub async fn give_up<K: Key>(
        &mut self,
        backend: &mut impl OutboxBackend,
        account: &Account<K>,
    ) -> Result<bool, OutboxError> {
        let is_own = |in_flight: &InFlight| in_flight.origin.sender == account.address();
        let Some(mut in_flight) = self.store.in_flight()?.filter(is_own) else { return Ok(false) };
        if self.carries_messages()? {
            return Ok(false);
        }
        if !in_flight.is_cancellation() {
            self.sign(backend, account, &mut in_flight, true)?;
        }
        self.submit(backend, account, in_flight).await.map(|_| true)
    }

    async fn send_next<K: Key>(
        &mut self,
        backend: &mut impl OutboxBackend,
        account: &Account<K>,
    ) -> Result<Progress, OutboxError> {
        let now = backend.now();
        self.store.requeue_due(now, now.saturating_add(backoff(REJECTIONS_MAX)), BATCH_MESSAGES_MAX)?;
        let mut count = BATCH_MESSAGES_MAX;
        loop {
            let Some((ids, mut call)) = next_call(&self.store.first(count)?) else { return Ok(Progress::Empty) };
            if call.gas_limit == 0 {
                call.gas_limit = match backend.gas(account.address(), &call).await {
                    // The batch may need more gas than a transaction can have, so halve it.
                    Err(ClientError::Rpc { code, .. }) if EXECUTION_ERROR_CODES.contains(&code) && ids.len() > 1 => {
                        count = ids.len().div_ceil(2);
                        continue;
                    }
                    // An untrusted estimate is no reason to drop the entry. Send it, and let the receipt show the
                    // failure.
                    Err(ClientError::Rpc { code, .. }) if EXECUTION_ERROR_CODES.contains(&code) => TRANSACTION_GAS_MAX,
                    gas => gas?,
                };
            }
            return self.send_first(backend, account, ids, call).await;
        }
    }

    /// Sends a transaction with a new nonce.
    async fn send_first<K: Key>(
        &mut self,
        backend: &mut impl OutboxBackend,
        account: &Account<K>,
        ids: Vec<u64>,
        call: Call,
    ) -> Result<Progress, OutboxError> {
        let sender = account.address();
        let nonce = backend.nonce(sender).await?;
        let ChainHead { number: block, timestamp } = backend.head();
        let origin = SendContext { sender, block, timestamp };
        self.send(backend, account, InFlight { ids, nonce, call, attempts: Vec::new(), origin }).await
    }

    /// Signs a new attempt, stores it, and only then sends it.
    async fn send<K: Key>(
        &mut self,
        backend: &mut impl OutboxBackend,
        account: &Account<K>,
        mut in_flight: InFlight,
    ) -> Result<Progress, OutboxError> {
        let is_cancellation = in_flight.is_cancellation();
        self.sign(backend, account, &mut in_flight, is_cancellation)?;
        self.submit(backend, account, in_flight).await
    }

    /// Signs and stores another attempt, either of the call or of its cancellation.
    fn sign<K: Key>(
        &self,
        backend: &impl OutboxBackend,
        account: &Account<K>,
        in_flight: &mut InFlight,
        is_cancellation: bool,
    ) -> Result<(), OutboxError> {
        let mut fees = backend.fees();
        if let Some(last) = in_flight.attempts.last() {
            // A transaction pool accepts a replacement only if its tip is also higher.
            let tip = last.tip.saturating_mul(2).max(1).max(fees.max_priority_fee_per_gas);
            fees.max_priority_fee_per_gas = tip.min(fees.max_fee_per_gas);
        }
        let empty = Call { to: account.address().into(), value: U256::ZERO, input: Bytes::new(), gas_limit: EMPTY_GAS };
        let call = if is_cancellation { &empty } else { &in_flight.call };
        let signed = account.sign(call, in_flight.nonce, fees).map_err(ClientError::from)?;
        in_flight.attempts.push(SignedAttempt {
            max_fee: fees.max_fee_per_gas,
            hash: signed.hash,
            raw: signed.raw,
            tip: fees.max_priority_fee_per_gas,
            is_cancellation: is_cancellation.then_some(true),
        });
        self.store.save_in_flight(in_flight)
    }

    /// Submits the latest attempt, and cancels the call if the node rejects it permanently.
    async fn submit<K: Key>(
        &mut self,
        backend: &mut impl OutboxBackend,
        account: &Account<K>,
        mut in_flight: InFlight,
    ) -> Result<Progress, OutboxError> {
        while let Some(last) = in_flight.attempts.last() {
            let sent = backend.submit(&last.raw).await;
            let Err(ClientError::Rpc { message, .. }) = &sent else { return Ok(sent.map(|()| Progress::Waiting)?) };
            if in_flight.is_cancellation() || !PERMANENT_REJECTIONS.iter().any(|reason| message.contains(reason)) {
                sent?;
            } else if self.carries_messages()? {
                // The messages are not at fault and are safe to resend, so the next step builds a new batch.
                self.store.complete(&[], &[])?;
                sent?;
            }
            self.sign(backend, account, &mut in_flight, true)?;
        }
        Ok(Progress::Waiting)
    }

    /// Resends the same bytes or, if the base fee has risen too far, a replacement with higher fees.
    async fn send_again<K: Key>(
        &mut self,
        backend: &mut impl OutboxBackend,
        account: &Account<K>,
        in_flight: InFlight,
    ) -> Result<Progress, OutboxError> {
        let Some(last) = in_flight.attempts.last() else { return self.send(backend, account, in_flight).await };
        let fee = backend.fees().max_fee_per_gas;
        if fee > last.max_fee && fee >= last.max_fee.saturating_mul(2) {
            return self.send(backend, account, in_flight).await;
        }
        self.submit(backend, account, in_flight).await
    }

    /// Returns whether the in-flight transaction is a batch of messages.
    fn carries_messages(&self) -> Result<bool, OutboxError> {
        Ok(matches!(self.store.first(1)?[..], [(_, OutboxEntry::Message { .. })]))
    }

    async fn settle<K: Key>(
        &mut self,
        backend: &mut impl OutboxBackend,
        account: &Account<K>,
        in_flight: &InFlight,
        hash: B256,
        receipt: &ProvedReceipt,
    ) -> Result<Progress, OutboxError> {
        let count = in_flight.ids.len();
        let had_all_gas = in_flight.call.gas_limit >= TRANSACTION_GAS_MAX;
        if self.carries_messages()? && !receipt.succeeded && (count > 1 || !had_all_gas) {
            // The batch ran out of gas. Retry with the maximum gas limit or, if it already had that, with half the
            // messages.
            let entries = self.store.first(if had_all_gas { count.div_ceil(2) } else { count })?;
            let Some((ids, call)) = next_call(&entries) else { return Ok(Progress::Empty) };
            return self.send_first(backend, account, ids, Call { gas_limit: TRANSACTION_GAS_MAX, ..call }).await;
        }

        let is_canceled =
            in_flight.attempts.iter().any(|attempt| attempt.hash == hash && attempt.is_cancellation.is_some());
        let now = backend.now();
        let mut delivered = Vec::new();
        let mut deferred = Vec::new();
        for (index, (id, entry)) in self.store.first(count)?.into_iter().enumerate() {
            let outcome = match entry {
                _ if is_canceled => DeliveryOutcome::Canceled,
                _ if !receipt.succeeded => DeliveryOutcome::Reverted,
                OutboxEntry::Call(_) => DeliveryOutcome::Succeeded,
                OutboxEntry::Message { message, rejections } => match rejection_code(receipt, index) {
                    Some(code) if TEMPORARY_REJECTION_CODES.contains(&code) && rejections < REJECTIONS_MAX => {
                        let rejections = rejections.saturating_add(1);
                        deferred.push((
                            now.saturating_add(backoff(rejections)),
                            id,
                            OutboxEntry::Message { message, rejections },
                        ));
                        continue;
                    }
                    code => code.map_or(DeliveryOutcome::Succeeded, DeliveryOutcome::Rejected),
                },
            };
            delivered.push(Delivery { id, outcome, transaction: hash });
        }

        self.store.complete(&in_flight.ids, &deferred)?;
        Ok(if delivered.is_empty() { Progress::Waiting } else { Progress::Delivered(delivered) })
    }
}

/// Returns the entry for a new message, unless the message exceeds the chain's limits.
fn message_entry(message: IThings::Message) -> Result<OutboxEntry, OutboxError> {
    let limits = &Rules::LATEST.limits;
    if message.payload.len() > limits.payload_bytes_max || message.signature.len() > limits.signature_bytes_max {
        return Err(OutboxError::TooLong);
    }
    Ok(OutboxEntry::Message { message, rejections: 0 })
}

/// Returns the backoff after the given number of rejections, in seconds.
fn backoff(rejections: u8) -> u64 {
    INITIAL_BACKOFF_S.saturating_mul(1 << rejections.saturating_sub(1).min(REJECTIONS_MAX))
}

/// Builds the next transaction from the first entries, and returns it with their IDs.
fn next_call(entries: &[(u64, OutboxEntry)]) -> Option<(Vec<u64>, Call)> {
    let (first, entry) = entries.first()?;
    if let OutboxEntry::Call(call) = entry {
        return Some((alloc::vec![*first], call.clone()));
    }
    let mut ids = Vec::new();
    let mut messages = Vec::new();
    let mut bytes = 0_usize;
    for (id, entry) in entries {
        let OutboxEntry::Message { message, .. } = entry else { break };
        let padded = [message.payload.len(), message.signature.len()].map(|length| length.next_multiple_of(32));
        bytes = padded.into_iter().fold(bytes, usize::saturating_add);
        if bytes > BATCH_BYTES_MAX && !ids.is_empty() {
            break;
        }
        ids.push(*id);
        messages.push(message.clone());
    }
    Some((ids, Call::function(THINGS_ADDRESS, &IThings::publishBatchCall { messages }, 0)))
}

/// Returns the code with which the chain rejected a message of a batch, unless it was a duplicate. Only its index
/// identifies the message, because a device can restart its sequence numbers.
fn rejection_code(receipt: &ProvedReceipt, index: usize) -> Option<u16> {
    let skipped = receipt.logs.iter().filter(|log| log.address == THINGS_ADDRESS);
    let skipped = skipped.filter_map(|log| IThings::MessageRejected::decode_log(log).ok());
    let mut skipped = skipped.filter(|event| usize::from(event.index) == index);
    skipped.next().map(|event| event.code).filter(|code| *code != DUPLICATE_SEQUENCE)
}
