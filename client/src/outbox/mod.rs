//! [`Outbox`]: what has to reach the chain, kept on disk until it has.
//!
//! ```text
//!  put_call, put_message ──► entries, in order ──► one transaction in flight ──► its receipt, proved ──► gone
//!                               (synced)             (synced before it is sent)     (in one commit)
//! ```
//!
//! What holds:
//! - **Nothing is lost.** An entry is on disk when `put_…` returns, and leaves it only when a proved receipt says what came of it, or
//!   when nobody can say it any more ([`Outcome::Unknown`]).
//! - **Each once.** A transaction is on disk before it is sent, and is sent again as it is. Another one takes its place only with
//!   the same nonce, so that one of them counts, or when the node has all blocks since and it is in none of them. Messages count
//!   once by their sequence.
//! - **In order.** The next entry goes out when the one before has its receipt. Messages that follow each other share a
//!   transaction. One that the chain refuses for now, since its thing is not registered yet or its clock is ahead, goes again after
//!   [`FIRST_PAUSE_S`], and later each time, and holds up no others.
//! - **Nothing blocks it for ever.** A call that a node refuses for good is signed, and may still come into a block. So an empty
//!   transaction goes out with its nonce, and the receipt says which of the two counts.
//!
//! A node that hides a receipt while it shows the account's nonce can make a transaction go out twice: ask one's own node, or
//! one of several. It cannot invent a receipt.
mod entry;
mod flight;
mod link;
mod store;

pub use link::{Head, Link};
pub use store::OutboxError;

use crate::{
    Account, Call, ClientError, Key, ProofError, ProvedReceipt,
    contracts::{
        IThings,
        addresses::THINGS_ADDRESS,
        limits::{PAYLOAD_BYTES_MAX, SIGNATURE_BYTES_MAX, TRANSACTION_GAS_MAX},
    },
};
use alloc::vec::Vec;
use alloy_primitives::{B256, Bytes, U256};
use alloy_sol_types::SolEvent;
use core::time::Duration;
use entry::Entry;
use flight::{Attempt, Flight, Origin};
use std::{path::Path, time::Instant};
use store::Store;

/// Entries that an outbox holds: a message a second for a day.
pub const ENTRIES_MAX: u64 = 100_000;
/// Seconds until a message that is refused for now goes again; twice as many after each further refusal.
pub const FIRST_PAUSE_S: u64 = 60;
/// Times that a message may be refused for now: with such pauses, 34 hours.
pub const REFUSALS_MAX: u8 = 11;
/// Messages of one transaction: with mappings they take some 10 million gas, of the 16.7 that a transaction may use.
const BATCH_MESSAGES_MAX: usize = 100;
/// Bytes of payloads and signatures of one transaction, in whole words; nodes take 128 KiB in all.
const BATCH_BYTES_MAX: usize = 96 << 10;
/// Codes of messages that the chain may take later: their thing is not registered yet, or they are from the future.
const REFUSED_FOR_NOW: [u16; 2] = [1, 3];
/// Code of a message whose sequence was seen before: it has arrived already.
const SEEN_BEFORE: u16 = 2;
/// Codes of JSON-RPC's errors for a call that reverts, and for one that fails in another way.
const FAILED: [i32; 2] = [3, -32_000];
/// Input of a call, bytes: the other fields of a transaction need less than 256.
pub const INPUT_BYTES_MAX: usize = (128 << 10) - 256;
/// Gas of a transaction that does nothing.
const EMPTY_GAS: u64 = 21_000;
/// What nodes say of a transaction that neither time nor money mends.
const REFUSED_FOR_GOOD: [&str; 6] = [
    "oversized data",
    "gas limit too high",
    "exceeds block gas limit",
    "intrinsic gas too low",
    "floor data gas cost",
    "max initcode size exceeded",
];
/// Between two looks whether a file is free.
const FILE_PERIOD: Duration = Duration::from_millis(20);

/// What came of an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// It is on the chain.
    Succeeded,
    /// It was executed, and failed.
    Reverted,
    /// The chain will never take the message: a code of `IThings.publishBatch`.
    Refused(u16),
    /// The call was not executed and never will be: a node refused it for good, or it was [given up](Outbox::give_up).
    Cancelled,
    /// The call was sent, and nobody can say any more whether it was executed: the node no longer has the blocks since then, or the
    /// account or the chain is another one.
    Unknown,
}

/// An entry that has left the outbox.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Delivery {
    /// What `put_…` gave.
    pub id: u64,
    /// What came of it.
    pub outcome: Outcome,
    /// The transaction that carried it, or the last that should.
    pub transaction: B256,
}

/// How far an outbox is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Progress {
    /// Nothing is left to send now. Messages that the chain refuses for now may wait: [`Outbox::len`] counts them, too.
    Empty,
    /// A transaction is on its way; look again in a while.
    Waiting,
    /// These have left; look again at once.
    Delivered(Vec<Delivery>),
}

/// A durable queue of transactions and messages. See the module's doc for what it promises.
#[derive(Debug)]
pub struct Outbox {
    store: Store,
}

impl Outbox {
    /// Opens the outbox in this file, or makes it.
    ///
    /// # Errors
    /// The file cannot be read or written, is damaged, or in use.
    pub fn open(file: &Path) -> Result<Self, OutboxError> {
        Ok(Self { store: Store::open(file)? })
    }

    /// As [`Self::open`], and waits so long at most while somebody else has it open.
    ///
    /// # Errors
    /// As [`Self::open`].
    pub async fn open_within(file: &Path, time_max: Duration) -> Result<Self, OutboxError> {
        let begun = Instant::now();
        loop {
            match Self::open(file) {
                Err(OutboxError::InUse) if begun.elapsed() < time_max => tokio::time::sleep(FILE_PERIOD).await,
                opened => return opened,
            }
        }
    }

    /// As [`Self::open`], on whatever keeps bytes: flash without a file system, or a test's disk. Empty it if power was cut before this
    /// came back for the first time.
    ///
    /// # Errors
    /// As [`Self::open`].
    pub fn on(backend: impl redb::StorageBackend) -> Result<Self, OutboxError> {
        Ok(Self { store: Store::on(backend)? })
    }

    /// Keeps a call until it is on the chain. Its number is answered when it is on disk; numbers go up.
    ///
    /// # Errors
    /// The outbox is full, or cannot be written; no chain takes so long an input, or so little gas for it.
    pub fn put_call(&self, call: &Call) -> Result<u64, OutboxError> {
        if call.input.len() > INPUT_BYTES_MAX {
            return Err(OutboxError::TooLong);
        }
        // EIP-7623.
        let least = call.input.iter().map(|byte| if *byte == 0 { 10 } else { 40 }).fold(EMPTY_GAS, u64::saturating_add);
        if (1..least).contains(&call.gas_limit) {
            return Err(OutboxError::TooLittleGas { least });
        }
        self.store.put(&Entry::Call(call.clone()))
    }

    /// As [`Self::put_call`], for a signed message of a thing.
    ///
    /// # Errors
    /// As [`Self::put_call`]; the message is longer than the chain takes.
    pub fn put_message(&self, message: &IThings::Message) -> Result<u64, OutboxError> {
        if message.payload.len() > PAYLOAD_BYTES_MAX || message.signature.len() > SIGNATURE_BYTES_MAX {
            return Err(OutboxError::TooLong);
        }
        self.store.put(&Entry::Message { message: message.clone(), refusals: 0 })
    }

    /// Entries that were ever put. Whoever was interrupted in a `put_…` sees here whether it happened.
    ///
    /// # Errors
    /// The outbox cannot be read.
    pub fn count(&self) -> Result<u64, OutboxError> {
        self.store.count()
    }

    /// Entries that wait.
    ///
    /// # Errors
    /// The outbox cannot be read.
    pub fn len(&self) -> Result<u64, OutboxError> {
        self.store.len()
    }

    /// Whether nothing waits.
    ///
    /// # Errors
    /// The outbox cannot be read.
    pub fn is_empty(&self) -> Result<bool, OutboxError> {
        Ok(self.len()? == 0)
    }

    /// Takes one step: sends what is next, or looks what came of it. `account` pays, and should send nothing else meanwhile.
    ///
    /// # Errors
    /// There is no link now ([`OutboxError::Link`]: try again later), or the outbox cannot be read or written.
    pub async fn deliver<K: Key>(
        &mut self,
        link: &mut impl Link,
        account: &Account<K>,
    ) -> Result<Progress, OutboxError> {
        let Some(flight) = self.store.flight()? else { return self.send_next(link, account).await };
        let unknown = Origin { sender: account.address(), block: 0, timestamp: 0 };
        let origin = flight.origin.unwrap_or(unknown);
        // The nonce first: if it is used and there is no receipt afterwards, somebody else has used it.
        let next = link.nonce(origin.sender).await?;
        let head = link.head();
        let mut is_too_old = false;
        for attempt in flight.attempts.iter().rev() {
            match link.outcome(attempt.hash).await {
                Ok(Some(receipt)) => return self.settle(link, account, &flight, attempt.hash, &receipt).await,
                Ok(None) => {}
                Err(ClientError::Proof(ProofError::Ancestor { .. })) => is_too_old = true,
                Err(error) => return Err(error.into()),
            }
        }
        let is_used = next > flight.nonce;
        // A chain that was begun anew. A node that is only behind has no newer blocks.
        let is_other_chain = next < flight.nonce && (head.number == 0 || head.timestamp > origin.timestamp);
        if !is_used && !is_other_chain && origin.sender == account.address() {
            return self.send_again(link, account, flight).await;
        }
        // Messages count once. A call goes again only if it is in none of the blocks since it was sent, and can be in no other.
        if !self.carries_messages()?
            && (!is_used || is_too_old || link.first_block().await? > origin.block.saturating_add(1))
        {
            let transaction = flight.attempts.last().map_or(B256::ZERO, |last| last.hash);
            let told = |id: &u64| Delivery { id: *id, outcome: Outcome::Unknown, transaction };
            self.store.land(&flight.ids, &[])?;
            return Ok(Progress::Delivered(flight.ids.iter().map(told).collect()));
        }
        self.store.land(&[], &[])?;
        self.send_next(link, account).await
    }

    /// Gives up the call that is on its way, such as one that the account cannot pay for; `false` if there is none.
    /// [`Self::deliver`] then says whether that was in time: [`Outcome::Cancelled`].
    ///
    /// # Errors
    /// As [`Self::deliver`].
    pub async fn give_up<K: Key>(&mut self, link: &mut impl Link, account: &Account<K>) -> Result<bool, OutboxError> {
        let is_own = |flight: &Flight| flight.origin.is_none_or(|origin| origin.sender == account.address());
        let Some(mut flight) = self.store.flight()?.filter(is_own) else { return Ok(false) };
        if self.carries_messages()? {
            return Ok(false);
        }
        if !flight.is_given_up() {
            self.sign(link, account, &mut flight, true)?;
        }
        self.submit(link, account, flight).await.map(|_| true)
    }

    async fn send_next<K: Key>(&mut self, link: &mut impl Link, account: &Account<K>) -> Result<Progress, OutboxError> {
        let now = link.now();
        self.store.wake(now, now.saturating_add(pause(REFUSALS_MAX)), BATCH_MESSAGES_MAX)?;
        let mut count = BATCH_MESSAGES_MAX;
        loop {
            let Some((ids, mut call)) = next_call(&self.store.first(count)?) else { return Ok(Progress::Empty) };
            if call.gas_limit == 0 {
                call.gas_limit = match link.gas(account.address(), &call).await {
                    // More gas than a transaction may have: fewer at once.
                    Err(ClientError::Refused { code, .. }) if FAILED.contains(&code) && ids.len() > 1 => {
                        count = ids.len().div_ceil(2);
                        continue;
                    }
                    // A node's word is not enough to drop it: the chain shall say that it fails.
                    Err(ClientError::Refused { code, .. }) if FAILED.contains(&code) => TRANSACTION_GAS_MAX,
                    gas => gas?,
                };
            }
            return self.send_first(link, account, ids, call).await;
        }
    }

    /// Sends a transaction with a nonce of its own.
    async fn send_first<K: Key>(
        &mut self,
        link: &mut impl Link,
        account: &Account<K>,
        ids: Vec<u64>,
        call: Call,
    ) -> Result<Progress, OutboxError> {
        let sender = account.address();
        let nonce = link.nonce(sender).await?;
        let Head { number: block, timestamp } = link.head();
        let origin = Some(Origin { sender, block, timestamp });
        self.send(link, account, Flight { ids, nonce, call, attempts: Vec::new(), origin }).await
    }

    /// Signs, keeps, sends: in this order.
    async fn send<K: Key>(
        &mut self,
        link: &mut impl Link,
        account: &Account<K>,
        mut flight: Flight,
    ) -> Result<Progress, OutboxError> {
        let is_cancellation = flight.is_given_up();
        self.sign(link, account, &mut flight, is_cancellation)?;
        self.submit(link, account, flight).await
    }

    /// Keeps one more attempt: of the call, or of an empty transaction in its place.
    fn sign<K: Key>(
        &self,
        link: &impl Link,
        account: &Account<K>,
        flight: &mut Flight,
        is_cancellation: bool,
    ) -> Result<(), OutboxError> {
        let mut fees = link.fees();
        if let Some(last) = flight.attempts.last() {
            // Pools take another one in its place only if the tip is higher, too.
            let tip = last.tip.unwrap_or_default().saturating_mul(2).max(1).max(fees.max_priority_fee_per_gas);
            fees.max_priority_fee_per_gas = tip.min(fees.max_fee_per_gas);
        }
        let empty = Call { to: account.address().into(), value: U256::ZERO, input: Bytes::new(), gas_limit: EMPTY_GAS };
        let call = if is_cancellation { &empty } else { &flight.call };
        let signed = account.sign(call, flight.nonce, fees).map_err(ClientError::from)?;
        flight.attempts.push(Attempt {
            max_fee: fees.max_fee_per_gas,
            hash: signed.hash,
            raw: signed.raw,
            tip: Some(fees.max_priority_fee_per_gas),
            is_cancellation: is_cancellation.then_some(true),
        });
        self.store.launch(flight)
    }

    /// Sends the last attempt, and gives a call up that is refused for good.
    async fn submit<K: Key>(
        &mut self,
        link: &mut impl Link,
        account: &Account<K>,
        mut flight: Flight,
    ) -> Result<Progress, OutboxError> {
        while let Some(last) = flight.attempts.last() {
            let sent = link.submit(&last.raw).await;
            let Err(ClientError::Refused { message, .. }) = &sent else { return Ok(sent.map(|()| Progress::Waiting)?) };
            if flight.is_given_up() || !REFUSED_FOR_GOOD.iter().any(|words| message.contains(words)) {
                sent?;
            } else if self.carries_messages()? {
                // The fault is not theirs, and they count once: the next call packs them anew.
                self.store.land(&[], &[])?;
                sent?;
            }
            self.sign(link, account, &mut flight, true)?;
        }
        Ok(Progress::Waiting)
    }

    /// The same bytes again; or, if gas has become too dear for them, the same call with the same nonce at a higher price.
    async fn send_again<K: Key>(
        &mut self,
        link: &mut impl Link,
        account: &Account<K>,
        flight: Flight,
    ) -> Result<Progress, OutboxError> {
        let Some(last) = flight.attempts.last() else { return self.send(link, account, flight).await };
        let fee = link.fees().max_fee_per_gas;
        if fee > last.max_fee && fee >= last.max_fee.saturating_mul(2) {
            return self.send(link, account, flight).await;
        }
        self.submit(link, account, flight).await
    }

    /// Whether the transaction on its way does.
    fn carries_messages(&self) -> Result<bool, OutboxError> {
        Ok(matches!(self.store.first(1)?[..], [(_, Entry::Message { .. })]))
    }

    async fn settle<K: Key>(
        &mut self,
        link: &mut impl Link,
        account: &Account<K>,
        flight: &Flight,
        hash: B256,
        receipt: &ProvedReceipt,
    ) -> Result<Progress, OutboxError> {
        let (count, had_all_gas) = (flight.ids.len(), flight.call.gas_limit >= TRANSACTION_GAS_MAX);
        if self.carries_messages()? && !receipt.succeeded && (count > 1 || !had_all_gas) {
            // Out of gas: with all that a transaction may have; and if it had that, fewer at once.
            let entries = self.store.first(if had_all_gas { count.div_ceil(2) } else { count })?;
            let Some((ids, call)) = next_call(&entries) else { return Ok(Progress::Empty) };
            return self.send_first(link, account, ids, Call { gas_limit: TRANSACTION_GAS_MAX, ..call }).await;
        }
        let is_cancelled = flight.attempts.iter().any(|one| one.hash == hash && one.is_cancellation.is_some());
        let (now, mut delivered, mut later) = (link.now(), Vec::new(), Vec::new());
        for (id, entry) in self.store.first(count)? {
            let outcome = match entry {
                _ if is_cancelled => Outcome::Cancelled,
                _ if !receipt.succeeded => Outcome::Reverted,
                Entry::Call(_) => Outcome::Succeeded,
                Entry::Message { message, refusals } => match refusal(receipt, &message) {
                    Some(code) if REFUSED_FOR_NOW.contains(&code) && refusals < REFUSALS_MAX => {
                        let refusals = refusals.saturating_add(1);
                        later.push((now.saturating_add(pause(refusals)), id, Entry::Message { message, refusals }));
                        continue;
                    }
                    code => code.map_or(Outcome::Succeeded, Outcome::Refused),
                },
            };
            delivered.push(Delivery { id, outcome, transaction: hash });
        }
        self.store.land(&flight.ids, &later)?;
        Ok(if delivered.is_empty() { Progress::Waiting } else { Progress::Delivered(delivered) })
    }
}

/// Seconds after so many refusals.
fn pause(refusals: u8) -> u64 {
    FIRST_PAUSE_S.saturating_mul(1 << refusals.saturating_sub(1).min(REFUSALS_MAX))
}

/// The transaction of the first entries, and which they are.
fn next_call(entries: &[(u64, Entry)]) -> Option<(Vec<u64>, Call)> {
    let (first, entry) = entries.first()?;
    if let Entry::Call(call) = entry {
        return Some((alloc::vec![*first], call.clone()));
    }
    let (mut ids, mut messages, mut bytes) = (Vec::new(), Vec::new(), 0_usize);
    for (id, entry) in entries {
        let Entry::Message { message, .. } = entry else { break };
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

/// Why the chain passed over a message of a batch.
fn refusal(receipt: &ProvedReceipt, message: &IThings::Message) -> Option<u16> {
    let skipped = receipt.logs.iter().filter(|log| log.address == THINGS_ADDRESS);
    let skipped = skipped.filter_map(|log| IThings::Skipped::decode_log(log).ok());
    let mut skipped = skipped.filter(|event| event.thing == message.thing && event.sequence == message.sequence);
    skipped.next().map(|event| event.code).filter(|code| *code != SEEN_BEFORE)
}
