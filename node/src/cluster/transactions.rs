//! Transactions between pools.
//!
//! ```text
//!   rpc ──► told ──► batch of a few milliseconds ──► gossip
//!                └─► kept until included; told again, a little at a time ──► gossip
//!   gossip ──► batch ──► pool, by the same rules as a client's ──► verdict
//! ```
use super::batch;
use crate::{NodeError, metrics, shutdown::Shutdown};
use alloy_eips::eip2718::Encodable2718;
use alloy_primitives::{B256, Bytes, keccak256};
use pervade_p2p::{
    GossipMessage, Lane, NetworkEvent, NetworkHandle, Topic, Verdict, limits::TRANSACTIONS_MESSAGE_BYTES_MAX,
};
use pervade_txpool::{PoolError, TxPool};
use std::{
    collections::{BTreeMap, VecDeque},
    thread,
    time::{Duration, Instant},
};
use tokio::{runtime::Handle, sync::mpsc, time::interval};

/// Accepted transactions that wait to be told: a second of the busiest node.
pub(super) const TOLD_MAX: usize = 16_384;
/// Transactions that arrive in so short a time travel together.
const GATHER: Duration = Duration::from_millis(5);
/// What a message's list adds to its transactions, bytes.
const LIST_BYTES: usize = 8;
/// Told transactions that are remembered until they are in a block.
const REMEMBERED_MAX: usize = 16_384;
/// A transaction that waits for so long is told again: whoever proposes may have missed it. Then after twice as long, and so on.
const TELL_AGAIN: Duration = Duration::from_secs(4);
/// The longest such time.
const TELL_AGAIN_MAX: Duration = Duration::from_secs(64);
/// How often transactions are looked at for that: a turn.
const TELL_AGAIN_PERIOD: Duration = Duration::from_secs(1);
/// What a turn tells again at most, bytes: votes go the same way, and must find it free.
const TELL_AGAIN_BYTES_MAX: usize = TRANSACTIONS_MESSAGE_BYTES_MAX - LIST_BYTES;
/// And transactions: two messages of small ones.
const TELL_AGAIN_TRANSACTIONS_MAX: usize = 2 * batch::BATCH_TRANSACTIONS_MAX;

/// A transaction that was told, or that the pool's journal brought back: before the restart it may have been told, or not.
struct Remembered {
    hash: B256,
    encoded: Bytes,
    told: Instant,
    /// How long it waits from then on.
    wait: Duration,
}

impl Remembered {
    fn new(encoded: Bytes, told: Instant) -> Self {
        Self { hash: keccak256(&encoded), encoded, told, wait: TELL_AGAIN }
    }

    /// It is time to tell it again.
    fn is_due(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.told) >= self.wait
    }

    /// It is told again now, and then after twice as long.
    fn tell(&mut self, now: Instant) -> Bytes {
        (self.told, self.wait) = (now, self.wait.saturating_mul(2).min(TELL_AGAIN_MAX));
        self.encoded.clone()
    }
}

/// Tells the network what the pool has accepted from clients.
pub(super) async fn tell(mut told: mpsc::Receiver<Bytes>, network: NetworkHandle, pool: TxPool, shutdown: Shutdown) {
    let mut remembered = brought_back(&pool);
    let mut again = interval(TELL_AGAIN_PERIOD);
    loop {
        let first = tokio::select! {
            () = shutdown.begun() => {
                // What was acknowledged last: the next start may be long after.
                let last: Vec<_> = std::iter::from_fn(|| told.try_recv().ok()).collect();
                return publish(&last, &network).await;
            }
            first = told.recv() => first,
            _ = again.tick() => {
                tell_again(&mut remembered, &pool, &network).await;
                continue;
            }
        };
        let Some(first) = first else { return };
        tokio::time::sleep(GATHER).await;
        let mut waiting = vec![first];
        while waiting.len() < TOLD_MAX
            && let Ok(next) = told.try_recv()
        {
            waiting.push(next);
        }
        publish(&waiting, &network).await;
        let now = Instant::now();
        remembered.extend(waiting.into_iter().map(|encoded| Remembered::new(encoded, now)));
        while remembered.len() > REMEMBERED_MAX {
            remembered.pop_front();
        }
    }
}

/// What the pool holds at the start. Its peers hear of it once they had time to connect.
fn brought_back(pool: &TxPool) -> VecDeque<Remembered> {
    let (content, told) = (pool.content(), Instant::now());
    let of_senders = content.pending.into_values().chain(content.queued.into_values());
    let transactions = of_senders.flat_map(BTreeMap::into_values).take(REMEMBERED_MAX);
    transactions.map(|pooled| Remembered::new(pooled.transaction.encoded_2718().into(), told)).collect()
}

/// Forgets what is in a block, and tells again what has waited too long, once somebody hears it.
async fn tell_again(remembered: &mut VecDeque<Remembered>, pool: &TxPool, network: &NetworkHandle) {
    remembered.retain(|transaction| pool.sender(&transaction.hash).is_some());
    if network.peer_count() > 0 {
        let turn = next_turn(remembered, Instant::now(), |hash| pool.is_offered(hash));
        publish(&turn, network).await;
    }
}

/// What is told again in this turn: what is due and the next block can take, up to the limits. It goes to the end of the
/// queue, so that the rest comes first in the next turn.
fn next_turn(remembered: &mut VecDeque<Remembered>, now: Instant, is_offered: impl Fn(&B256) -> bool) -> Vec<Bytes> {
    let (mut turn, mut told) = (Vec::new(), Vec::new());
    let (mut bytes, mut is_full) = (0_usize, false);
    let mut rest = VecDeque::with_capacity(remembered.len());
    for mut transaction in std::mem::take(remembered) {
        if !is_full && transaction.is_due(now) && is_offered(&transaction.hash) {
            bytes = bytes.saturating_add(batch::encoded_bytes(&transaction.encoded));
            is_full = bytes > TELL_AGAIN_BYTES_MAX || turn.len() == TELL_AGAIN_TRANSACTIONS_MAX;
            if !is_full {
                turn.push(transaction.tell(now));
                told.push(transaction);
                continue;
            }
        }
        rest.push_back(transaction);
    }
    rest.extend(told);
    *remembered = rest;
    turn
}

/// Publishes transactions in as few messages as they fit.
async fn publish(transactions: &[Bytes], network: &NetworkHandle) {
    let mut rest = transactions;
    while !rest.is_empty() {
        let (message, others) = rest.split_at(fitting(rest));
        rest = others;
        if let Err(error) = network.publish(Topic::Transactions, batch::encode(message).0).await {
            metrics::transactions_untold(message.len() as u64);
            tracing::debug!(%error, transactions = message.len(), "transactions are not told");
        }
    }
}

/// How many of the first transactions fit one message; at least one.
fn fitting(transactions: &[Bytes]) -> usize {
    let mut bytes = LIST_BYTES;
    let fits = |transaction: &&Bytes| {
        bytes += batch::encoded_bytes(transaction);
        bytes <= TRANSACTIONS_MESSAGE_BYTES_MAX
    };
    transactions.iter().take(batch::BATCH_TRANSACTIONS_MAX).take_while(fits).count().max(1)
}

/// Takes the others' transactions into the pool, on a thread of its own: recovering senders is work.
pub(super) fn take(mut lane: Lane, network: NetworkHandle, pool: TxPool, runtime: Handle) -> Result<(), NodeError> {
    thread::Builder::new()
        .name("transactions".into())
        .spawn(move || {
            // Ends when the network does.
            while let Some(event) = runtime.block_on(lane.recv()) {
                if let NetworkEvent::Message(message) = event {
                    let verdict = admit(&message, &pool);
                    network.validate(message.token, verdict);
                }
            }
        })
        .map(|_| ())
        .map_err(|e| NodeError::Stopped { part: "transactions of peers", reason: e.to_string() })
}

fn admit(message: &GossipMessage, pool: &TxPool) -> Verdict {
    let Some(transactions) = batch::decode(&message.data) else { return Verdict::Reject };
    let mut verdict = Verdict::Ignore;
    for encoded in transactions {
        match pool.admit_gossip(encoded) {
            Ok(_) => {
                metrics::transactions_heard(1);
                verdict = Verdict::Accept;
            }
            Err(error) if is_senders_fault(&error) => {
                tracing::debug!(peer = %message.peer, %error, "a peer told of an invalid transaction");
                return Verdict::Reject;
            }
            // Known, or not for this pool now. A pool that failed stops the node by itself.
            Err(_) => {}
        }
    }
    verdict
}

/// The transaction can be valid nowhere on this chain, so that no honest node's pool has accepted it. What depends on a
/// node's settings or head is not here, and the pool judges it last: else honest nodes would ban each other.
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
    use alloy_primitives::{Address, Signature, TxKind, U256};
    use alloy_signer::SignerSync;
    use pervade_chainspec::ChainSpec;
    use pervade_storage::{MemoryDisk, Storage, StorageOptions};
    use pervade_txpool::{MemoryJournal, PoolConfig};
    use std::sync::Arc;

    #[test]
    fn messages_are_filled_to_their_limits() {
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
    fn what_the_journal_brought_back_is_told_again() {
        let (network, spec, storage) = chain();
        let journal = MemoryJournal::default();
        let open = || TxPool::open_in_memory(&journal, spec.clone(), storage.clone(), PoolConfig::default()).unwrap();
        // The second waits for one that never came.
        let transactions = [0, 2].map(|nonce| {
            let transaction = transfer(&spec, nonce);
            let signature = network.accounts[0].sign_hash_sync(&transaction.signature_hash()).unwrap();
            encoded(transaction, signature)
        });
        let pool = open();
        assert!(brought_back(&pool).is_empty());
        for transaction in &transactions {
            pool.admit(transaction).unwrap();
        }
        drop(pool);
        journal.restart(usize::MAX);
        let told: Vec<_> = brought_back(&open()).into_iter().map(|one| (one.hash, one.encoded)).collect();
        assert_eq!(told, transactions.map(|transaction| (keccak256(&transaction), transaction)));
    }

    #[test]
    fn what_waits_is_told_again_ever_more_seldom() {
        let begun = Instant::now();
        let mut waiting = Remembered::new(Bytes::from_static(b"transaction"), begun);
        let mut told = Vec::new();
        for second in 0..200 {
            let now = begun + Duration::from_secs(second);
            if waiting.is_due(now) {
                waiting.tell(now);
                told.push(second);
            }
        }
        assert_eq!(told, [4, 12, 28, 60, 124, 188]);
    }

    #[test]
    fn a_turn_tells_again_a_little_of_what_can_be_executed_and_the_rest_comes_next() {
        let begun = Instant::now();
        let large = |byte: u8| Remembered::new(Bytes::from(vec![byte; 100 * 1024]), begun);
        let mut remembered: VecDeque<_> = (0..5).map(large).collect();
        let waits = remembered[0].hash;
        let mut turn = |second| {
            let turn = next_turn(&mut remembered, begun + Duration::from_secs(second), |hash| *hash != waits);
            turn.iter().map(|transaction| transaction[0]).collect::<Vec<_>>()
        };
        assert!(turn(3).is_empty());
        assert_eq!(turn(4), [1, 2]);
        assert_eq!(turn(5), [3, 4]);
        assert!(turn(6).is_empty());
        assert_eq!(turn(20), [1, 2]);
        assert_eq!(turn(21), [3, 4]);
        assert_eq!(remembered.len(), 5);

        let small = |_| Remembered::new(Bytes::from_static(b"transaction"), begun);
        let mut remembered: VecDeque<_> = (0..3 * batch::BATCH_TRANSACTIONS_MAX).map(small).collect();
        let turn = next_turn(&mut remembered, begun + TELL_AGAIN, |_| true);
        assert_eq!((turn.len(), remembered.len()), (TELL_AGAIN_TRANSACTIONS_MAX, 3 * batch::BATCH_TRANSACTIONS_MAX));
    }

    #[test]
    fn a_transaction_that_is_only_late_is_nobodys_fault() {
        assert!(is_senders_fault(&PoolError::Signature));
        for error in [PoolError::AlreadyKnown, PoolError::Underpriced, PoolError::NonceTooLow { next: 2, nonce: 1 }] {
            assert!(!is_senders_fault(&error), "{error}");
        }
    }

    /// A node forwards what it accepts. One that rejects it as its sender's fault bans the node that forwarded it.
    #[test]
    fn nodes_with_other_settings_agree_whose_fault_a_transaction_is() {
        let (network, spec, storage) = chain();
        let open = |min_tip, unprotected| {
            let config = PoolConfig { min_tip, unprotected, ..PoolConfig::default() };
            TxPool::open_in_memory(&MemoryJournal::default(), spec.clone(), storage.clone(), config).unwrap()
        };
        let (lenient, strict) = (open(0, true), open(1_000_000_000_000, false));
        let to = TxKind::Call(Address::ZERO);
        let old = TxLegacy { gas_price: 100_000_000_000, gas_limit: 21_000, to, ..TxLegacy::default() };
        let new = transfer(&spec, 0);
        let foreign = TxEip1559 { chain_id: spec.chain_id() + 1, ..new.clone() };
        let sign = |hash: B256| network.accounts[0].sign_hash_sync(&hash).unwrap();
        // Its s is too high.
        let wrong = Signature::new(U256::from(1), U256::MAX >> 1, false);
        let cases = [
            (encoded(old.clone(), sign(old.signature_hash())), false),
            (encoded(old, wrong), true),
            (encoded(new.clone(), sign(new.signature_hash())), false),
            (encoded(new, wrong), true),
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
