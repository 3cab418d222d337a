//! Gossips transactions between transaction pools.
//!
//! ```text
//!   rpc ──► broadcast queue ──► outbox, which forms batches ──► gossip
//!                           └─► track until included, rebroadcast with backoff ──► gossip
//!   gossip ──► batch ──► pool, validated like a client's transaction ──► verdict
//! ```
use super::{batch, outbox::Outbox};
use crate::{NodeError, ledger::Ledger, metrics, pacing::Pacing, shutdown::Shutdown};
use alloy_eips::eip2718::Encodable2718;
use alloy_primitives::{B256, Bytes};
use pervade_p2p::{
    EventQueue, GossipMessage, GossipVerdict, NetworkEvent, NetworkHandle, Topic,
    limits::TRANSACTIONS_MESSAGE_BYTES_MAX,
};
use pervade_pacing::Backoff;
use pervade_txpool::{PoolError, TxPool};
use std::{
    collections::{BTreeMap, VecDeque},
    thread,
    time::{Duration, Instant},
};
use tokio::{
    runtime::Handle,
    sync::mpsc,
    time::{interval, sleep_until},
};

/// The capacity of the broadcast queue. It holds about one second of transactions at peak load.
pub(super) const BROADCAST_QUEUE_MAX: usize = 16_384;
/// The overhead of a message's RLP list header, in bytes.
const LIST_BYTES: usize = 8;
/// The maximum number of transactions tracked for rebroadcast.
const TRACKED_MAX: usize = 16_384;
/// The delay before the first rebroadcast, in case the proposer missed the transaction. It doubles after each
/// rebroadcast.
const REBROADCAST_DELAY: Duration = Duration::from_secs(4);
/// The maximum delay between rebroadcasts.
const REBROADCAST_DELAY_MAX: Duration = Duration::from_secs(64);
/// The interval between rebroadcast passes.
const REBROADCAST_PERIOD: Duration = Duration::from_secs(1);
/// The maximum number of bytes per rebroadcast pass, so that transactions do not delay votes on the same connections.
const REBROADCAST_BYTES_MAX: usize = TRANSACTIONS_MESSAGE_BYTES_MAX - LIST_BYTES;
const _: () = assert!(pervade_txpool::THINGS_TRANSACTION_BYTES_MAX + LIST_BYTES <= REBROADCAST_BYTES_MAX);
/// The maximum number of transactions per rebroadcast pass, which fills two messages.
const REBROADCAST_TRANSACTIONS_MAX: usize = 2 * batch::BATCH_TRANSACTIONS_MAX;

/// A transaction that is rebroadcast until it leaves the pool. It was either submitted locally or restored from the
/// pool's journal.
#[derive(Debug)]
pub(super) struct TrackedTransaction {
    hash: B256,
    encoded: Bytes,
    sent_at: Instant,
    /// The delay before the next rebroadcast.
    delay: Duration,
    backoff: Backoff,
}

impl TrackedTransaction {
    pub(super) fn new(hash: B256, encoded: Bytes, sent_at: Instant) -> Self {
        let mut backoff = Backoff::new(REBROADCAST_DELAY, REBROADCAST_DELAY_MAX);
        Self { hash, encoded, sent_at, delay: backoff.fail(), backoff }
    }

    /// Returns whether the transaction is due for a rebroadcast.
    fn is_due(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.sent_at) >= self.delay
    }

    /// Records a rebroadcast, doubles the delay and returns the encoded transaction.
    fn rebroadcast(&mut self, now: Instant) -> Bytes {
        self.sent_at = now;
        self.delay = self.backoff.fail();
        self.encoded.clone()
    }
}

/// Broadcasts the transactions that the pool accepted from local clients, until shutdown.
pub(super) async fn broadcast(
    mut queue: mpsc::Receiver<TrackedTransaction>,
    network: NetworkHandle,
    pool: TxPool,
    ledger: Ledger,
    shutdown: Shutdown,
) {
    let mut tracked = restored_transactions(&pool);
    let mut ticker = interval(REBROADCAST_PERIOD);
    let mut outbox = Outbox::default();
    let mut block_period = Duration::ZERO;
    let mut arrived: Vec<TrackedTransaction> = Vec::new();
    loop {
        let now = Instant::now();
        let due_at = outbox.due_at(block_period, now);
        if due_at == Some(now) {
            publish(&outbox.take(now), &network).await;
            continue;
        }

        tokio::select! {
            () = shutdown.triggered() => break,
            () = sleep_until(due_at.unwrap_or(now).into()), if due_at.is_some() => {}
            // A batch that is about to leave lets the queue fill, so that a flood does not wake this task for each transaction.
            count = queue.recv_many(&mut arrived, BROADCAST_QUEUE_MAX), if !outbox.is_ready() => {
                if count == 0 {
                    break;
                }
            }
            _ = ticker.tick() => {
                // An unreadable state stops the node elsewhere.
                block_period = Pacing::for_next_block(&ledger).ok().flatten().unwrap_or_default().block_period;
                rebroadcast_overdue(&mut tracked, &pool, &network).await;
            }
        }

        let queued = std::iter::from_fn(|| queue.try_recv().ok()).take(BROADCAST_QUEUE_MAX);
        for transaction in arrived.drain(..).chain(queued) {
            outbox.push(transaction.encoded.clone());
            if !outbox.is_ready() && pool.is_urgent(&transaction.hash) {
                outbox.mark_urgent();
            }
            tracked.push_back(transaction);
        }
        while tracked.len() > TRACKED_MAX {
            tracked.pop_front();
        }
    }

    // Send the rest, because these transactions were acknowledged and the node may stay down for a long time.
    let mut last = outbox.take(Instant::now());
    last.extend(std::iter::from_fn(|| queue.try_recv().ok()).map(|transaction| transaction.encoded));
    publish(&last, &network).await;
}

/// Returns the transactions that are in the pool at startup. They are broadcast after the initial delay, which gives
/// peers time to connect.
fn restored_transactions(pool: &TxPool) -> VecDeque<TrackedTransaction> {
    let content = pool.content();
    let sent_at = Instant::now();
    let by_sender = content.pending.into_values().chain(content.queued.into_values());
    let transactions = by_sender.flat_map(BTreeMap::into_values).take(TRACKED_MAX);
    transactions
        .map(|pooled| TrackedTransaction::new(pooled.hash, pooled.transaction.encoded_2718().into(), sent_at))
        .collect()
}

/// Stops tracking transactions that left the pool, and rebroadcasts overdue ones if any peer is connected.
async fn rebroadcast_overdue(tracked: &mut VecDeque<TrackedTransaction>, pool: &TxPool, network: &NetworkHandle) {
    tracked.retain(|transaction| pool.sender(&transaction.hash).is_some());
    if network.peer_count() > 0 {
        let pass = next_pass(tracked, Instant::now(), |hash| pool.is_includable(hash));
        publish(&pass, network).await;
    }
}

/// Selects the transactions that are due and eligible for the next block, up to the limits of one pass. They move to
/// the back of the queue, so that the others come first in the next pass.
fn next_pass(
    tracked: &mut VecDeque<TrackedTransaction>,
    now: Instant,
    is_includable: impl Fn(&B256) -> bool,
) -> Vec<Bytes> {
    let mut pass = Vec::new();
    let mut sent = Vec::new();
    let mut bytes = 0_usize;
    let mut is_full = false;
    let mut rest = VecDeque::with_capacity(tracked.len());
    for mut transaction in std::mem::take(tracked) {
        if !is_full && transaction.is_due(now) && is_includable(&transaction.hash) {
            bytes = bytes.saturating_add(batch::encoded_bytes(&transaction.encoded));
            is_full = bytes > REBROADCAST_BYTES_MAX || pass.len() == REBROADCAST_TRANSACTIONS_MAX;
            if !is_full {
                pass.push(transaction.rebroadcast(now));
                sent.push(transaction);
                continue;
            }
        }
        rest.push_back(transaction);
    }
    rest.extend(sent);
    *tracked = rest;
    pass
}

/// Publishes transactions in as few messages as possible.
async fn publish(transactions: &[Bytes], network: &NetworkHandle) {
    let mut rest = transactions;
    while !rest.is_empty() {
        let (message, others) = rest.split_at(fitting(rest));
        rest = others;
        if let Err(error) = network.publish(Topic::Transactions, batch::encode(message).0).await {
            metrics::transactions_dropped(message.len() as u64);
            tracing::debug!(%error, transactions = message.len(), "failed to broadcast transactions");
        }
    }
}

/// Returns how many of the leading transactions fit into one message. The result is at least one.
fn fitting(transactions: &[Bytes]) -> usize {
    let mut bytes = LIST_BYTES;
    let fits = |transaction: &&Bytes| {
        bytes += batch::encoded_bytes(transaction);
        bytes <= TRANSACTIONS_MESSAGE_BYTES_MAX
    };
    transactions.iter().take(batch::BATCH_TRANSACTIONS_MAX).take_while(fits).count().max(1)
}

/// Spawns a thread that adds gossiped transactions to the pool. It needs its own thread because sender recovery is
/// CPU-intensive.
pub(super) fn spawn_receiver(
    mut queue: EventQueue,
    network: NetworkHandle,
    pool: TxPool,
    runtime: Handle,
) -> Result<(), NodeError> {
    thread::Builder::new()
        .name("transactions".into())
        .spawn(move || {
            // The loop ends when the network shuts down.
            while let Some(event) = runtime.block_on(queue.recv()) {
                if let NetworkEvent::Message(message) = event {
                    let verdict = admit(&message, &pool);
                    network.validate(message.token, verdict);
                }
            }
        })
        .map(|_| ())
        .map_err(|e| NodeError::Stopped { part: "transaction gossip", reason: e.to_string() })
}

fn admit(message: &GossipMessage, pool: &TxPool) -> GossipVerdict {
    let Some(transactions) = batch::decode(&message.data) else { return GossipVerdict::Reject };
    let mut verdict = GossipVerdict::Ignore;
    for encoded in transactions {
        match pool.admit_gossip(encoded) {
            Ok(_) => {
                metrics::transactions_received(1);
                verdict = GossipVerdict::Accept;
            }
            Err(error) if is_senders_fault(&error) => {
                tracing::debug!(peer = %message.peer, %error, "peer sent an invalid transaction");
                return GossipVerdict::Reject;
            }
            // The transaction is already known or is not acceptable to this pool now. A fatal pool error stops the node
            // elsewhere.
            Err(_) => {}
        }
    }
    verdict
}

/// Returns whether the transaction is invalid on every node of this chain, so that no honest peer would forward it.
///
/// Errors that depend on a node's settings or head must not be listed here, and the pool must check them last.
/// Otherwise honest nodes would ban each other.
fn is_senders_fault(error: &PoolError) -> bool {
    matches!(
        error,
        PoolError::TooShort
            | PoolError::Encoding { .. }
            | PoolError::Oversized { .. }
            | PoolError::ChainId { .. }
            | PoolError::Signature
            | PoolError::SystemAccount { .. }
            | PoolError::NonceMax
            | PoolError::TipAboveFeeCap
            | PoolError::NoAuthorizations
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        config::{DevConfig, NodeOptions},
        dev::DevNetwork,
    };
    use alloy_consensus::{SignableTransaction, Signed, TxEip1559, TxEnvelope, TxLegacy};
    use alloy_primitives::{Address, Signature, TxKind, U256, keccak256};
    use alloy_signer::SignerSync;
    use pervade_chainspec::ChainSpec;
    use pervade_storage::{MemoryDisk, Storage, StorageOptions};
    use pervade_txpool::{MemoryJournal, PoolConfig};
    use std::sync::Arc;

    #[test]
    fn fills_messages_up_to_limits() {
        let one = |bytes: usize| Bytes::from(vec![0xff; bytes]);
        assert_eq!(fitting(&vec![one(100); 10]), 10);
        assert_eq!(fitting(&vec![one(100); batch::BATCH_TRANSACTIONS_MAX + 1]), batch::BATCH_TRANSACTIONS_MAX);
        let large = vec![one(100 * 1024); 4];
        let count = fitting(&large);
        assert_eq!(count, 2);
        assert!(batch::encode(&large[..count]).len() <= TRANSACTIONS_MESSAGE_BYTES_MAX);
        assert!(batch::encode(&large[..=count]).len() > TRANSACTIONS_MESSAGE_BYTES_MAX);
    }

    fn chain() -> (DevNetwork, Arc<ChainSpec>, Storage) {
        let config = NodeOptions::default().dev.or_defaults(true);
        let network = DevNetwork::new(&DevConfig { accounts: 2, ..config }).unwrap();
        let spec = Arc::new(network.spec.clone());
        let storage = Storage::open_in_memory(&MemoryDisk::default(), &spec, StorageOptions::default()).unwrap();
        (network, spec, storage)
    }

    fn transfer(spec: &ChainSpec, nonce: u64) -> TxEip1559 {
        TxEip1559 {
            chain_id: spec.chain_id(),
            nonce,
            gas_limit: 21_000,
            max_fee_per_gas: 100_000_000_000,
            to: TxKind::Call(Address::ZERO),
            ..TxEip1559::default()
        }
    }

    fn encoded<T: SignableTransaction<Signature>>(transaction: T, signature: Signature) -> Bytes
    where
        TxEnvelope: From<Signed<T>>,
    {
        TxEnvelope::from(transaction.into_signed(signature)).encoded_2718().into()
    }

    #[test]
    fn tracks_transactions_restored_from_journal() {
        let (network, spec, storage) = chain();
        let journal = MemoryJournal::default();
        let open = || TxPool::open_in_memory(&journal, spec.clone(), storage.clone(), PoolConfig::default()).unwrap();
        // The second transaction has a nonce gap, so it is queued.
        let transactions = [0, 2].map(|nonce| {
            let transaction = transfer(&spec, nonce);
            let signature = network.accounts[0].sign_hash_sync(&transaction.signature_hash()).unwrap();
            encoded(transaction, signature)
        });
        let pool = open();
        assert!(restored_transactions(&pool).is_empty());
        for transaction in &transactions {
            pool.admit(transaction).unwrap();
        }
        drop(pool);
        journal.restart(usize::MAX);
        let restored: Vec<_> = restored_transactions(&open()).into_iter().map(|one| (one.hash, one.encoded)).collect();
        assert_eq!(restored, transactions.map(|transaction| (keccak256(&transaction), transaction)));
    }

    #[test]
    fn rebroadcast_delay_doubles_up_to_cap() {
        let start = Instant::now();
        let mut waiting = TrackedTransaction::new(B256::ZERO, Bytes::from_static(b"transaction"), start);
        let mut seconds = Vec::new();
        for second in 0..200 {
            let now = start + Duration::from_secs(second);
            if waiting.is_due(now) {
                waiting.rebroadcast(now);
                seconds.push(second);
            }
        }
        // The delays are 4, 8, 16, 32 and then always 64 seconds.
        assert_eq!(seconds, [4, 12, 28, 60, 124, 188]);
    }

    #[test]
    fn rebroadcast_pass_is_limited_and_round_robin() {
        let start = Instant::now();
        let large =
            |byte: u8| TrackedTransaction::new(B256::repeat_byte(byte), Bytes::from(vec![byte; 100 * 1024]), start);
        let mut tracked: VecDeque<_> = (0..5).map(large).collect();
        let ineligible = tracked[0].hash;
        let mut pass = |second| {
            let pass = next_pass(&mut tracked, start + Duration::from_secs(second), |hash| *hash != ineligible);
            pass.iter().map(|transaction| transaction[0]).collect::<Vec<_>>()
        };
        // Two of the transactions fit into a pass, and none is due in the first four seconds.
        assert!(pass(3).is_empty());
        assert_eq!(pass(4), [1, 2]);
        assert_eq!(pass(5), [3, 4]);
        assert!(pass(6).is_empty());
        assert_eq!(pass(20), [1, 2]);
        assert_eq!(pass(21), [3, 4]);
        assert_eq!(tracked.len(), 5);

        let small = |_| TrackedTransaction::new(B256::ZERO, Bytes::from_static(b"transaction"), start);
        let mut tracked: VecDeque<_> = (0..3 * batch::BATCH_TRANSACTIONS_MAX).map(small).collect();
        let pass = next_pass(&mut tracked, start + REBROADCAST_DELAY, |_| true);
        assert_eq!((pass.len(), tracked.len()), (REBROADCAST_TRANSACTIONS_MAX, 3 * batch::BATCH_TRANSACTIONS_MAX));
    }

    #[test]
    fn stale_transaction_is_not_senders_fault() {
        assert!(is_senders_fault(&PoolError::Signature));
        for error in [PoolError::AlreadyKnown, PoolError::Underpriced, PoolError::NonceTooLow { next: 2, nonce: 1 }] {
            assert!(!is_senders_fault(&error), "{error}");
        }
    }

    /// A node forwards what it accepts, and is penalized by any peer that considers the transaction invalid. All nodes
    /// must therefore agree on which transactions are invalid.
    #[test]
    fn sender_fault_is_independent_of_pool_settings() {
        let (network, spec, storage) = chain();
        let open = |min_tip, unprotected| {
            let config = PoolConfig { min_tip, unprotected, ..PoolConfig::default() };
            TxPool::open_in_memory(&MemoryJournal::default(), spec.clone(), storage.clone(), config).unwrap()
        };
        let lenient = open(0, true);
        let strict = open(1_000_000_000_000, false);
        let to = TxKind::Call(Address::ZERO);
        let old = TxLegacy { gas_price: 100_000_000_000, gas_limit: 21_000, to, ..TxLegacy::default() };
        let new = transfer(&spec, 0);
        let foreign = TxEip1559 { chain_id: spec.chain_id() + 1, ..new.clone() };
        let sign = |hash: B256| network.accounts[0].sign_hash_sync(&hash).unwrap();
        // The `s` value of this signature is too high.
        let invalid = Signature::new(U256::from(1), U256::MAX >> 1, false);
        let cases = [
            (encoded(old.clone(), sign(old.signature_hash())), false),
            (encoded(old, invalid), true),
            (encoded(new.clone(), sign(new.signature_hash())), false),
            (encoded(new, invalid), true),
            (encoded(foreign.clone(), sign(foreign.signature_hash())), true),
        ];
        for (index, (transaction, is_fault)) in cases.iter().enumerate() {
            for pool in [&lenient, &strict] {
                let found = pool.admit(transaction).is_err_and(|error| is_senders_fault(&error));
                assert_eq!(found, *is_fault, "transaction {index}");
            }
        }
        assert_eq!((lenient.status().pending, strict.status().pending), (1, 0));
    }
}
