//! Tests of the public pool API: submission, restart, waiting and failure.
use super::*;
use crate::{TxPool, journal::JournalFile};
use pervade_chainspec::params::SYSTEM_ACCOUNT_KEY;
use pervade_evm_ext::TransactionSource;
use std::{path::Path, time::Duration};

pub(super) fn open(dir: &Path, accounts: &Accounts) -> Result<TxPool, PoolError> {
    let head = *accounts.block.lock();
    TxPool::restore(dir, Box::new(accounts.clone()), rules_of(SpecId::OSAKA), head, config())
}

#[tokio::test]
async fn acknowledged_transactions_survive_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let accounts = Accounts::default();
    let pool = open(dir.path(), &accounts).unwrap();
    let mut hashes = Vec::new();
    for index in 0..3 {
        for nonce in [0, 1, 3] {
            hashes.push(pool.submit(encoded(index, transfer(nonce, 5, 5))).await.unwrap());
        }
    }
    let before = pool.content();
    drop(pool);
    // During the restart, a block included one sender's first transaction, and another sender lost its funds.
    accounts.accounts.lock().insert(address(0), rich(1));
    accounts.accounts.lock().insert(address(1), SenderAccount::default());
    let pool = open(dir.path(), &accounts).unwrap();
    assert_eq!((pool.status().pending, pool.status().queued), (1 + 2, 1 + 3 + 1));
    assert!(pool.get(&hashes[0]).is_none());
    for hash in &hashes[1..] {
        let found = pool.get(hash).unwrap();
        let is_same = |tx: &Arc<PooledTransaction>| tx.hash == *hash && tx.transaction == found.transaction;
        let mut all = before.pending.values().chain(before.queued.values()).flat_map(|own| own.values());
        assert!(all.any(is_same));
        assert_eq!(pool.sender(hash), Some(found.sender));
    }
    assert_eq!(pool.next_nonce(&address(2)), Some(2));
    assert_eq!(pool.next_nonce(&address(1)), None);
    assert_eq!(pool.content_from(&address(2)).pending[&address(2)].len(), 2);
}

#[tokio::test]
async fn content_shares_transactions_and_matches_the_reported_size() {
    let dir = tempfile::tempdir().unwrap();
    let pool = open(dir.path(), &Accounts::default()).unwrap();
    for nonce in [0, 2] {
        pool.submit(encoded(1, transfer(nonce, 5, 5))).await.unwrap();
    }
    let all = pool.content();
    let own = pool.content_from(&address(1));
    let first = &all.pending[&address(1)][&0_u64];
    let queued = &all.queued[&address(1)][&2_u64];
    assert!(
        Arc::ptr_eq(first, &own.pending[&address(1)][&0_u64]) && Arc::ptr_eq(queued, &own.queued[&address(1)][&2_u64])
    );
    assert_eq!(pool.bytes(), first.bytes + queued.bytes);
}

#[tokio::test]
async fn dropped_transactions_are_not_restored_unless_resubmitted() {
    let dir = tempfile::tempdir().unwrap();
    let accounts = Accounts::default();
    let file = JournalFile::create(&dir.path().join("transactions.journal"), &[]).unwrap();
    let small = PoolConfig { transactions_max: 4, ..config() };
    let pool = TxPool::start(Box::new(accounts.clone()), state(small), file).unwrap();
    let mut hashes = Vec::new();
    for (index, price) in [(1, 1), (2, 2), (3, 3), (4, 4), (5, 5)] {
        hashes.push(pool.submit(encoded(index, transfer(0, price, price))).await.unwrap());
    }
    // The first was evicted.
    pool.remove(&hashes[1..3]);
    pool.submit(encoded(3, transfer(0, 3, 3))).await.unwrap();
    let kept = |pool: &TxPool| hashes.iter().map(|hash| pool.get(hash).is_some()).collect::<Vec<_>>();
    let expected = [false, false, true, true, true];
    assert_eq!(kept(&pool), expected);
    drop(pool);
    // The reopened pool has capacity for all of them.
    for _ in 0..2 {
        assert_eq!(kept(&open(dir.path(), &accounts).unwrap()), expected);
    }
}

#[tokio::test]
async fn closing_leaves_only_live_transactions_in_a_large_journal() {
    // The journal is rewritten above 256 KiB. Until then, each removal adds a notice to its entries.
    for (large, expected_entries) in [(2, 1 + 2 + 2), (3, 1)] {
        let dir = tempfile::tempdir().unwrap();
        let pool = open(dir.path(), &Accounts::default()).unwrap();
        let live = pool.submit(encoded(0, transfer(0, 5, 5))).await.unwrap();
        for index in 1..=large {
            let transaction = TxEip1559 { input: vec![0; 100_000].into(), gas_limit: 1_100_000, ..transfer(0, 5, 5) };
            pool.remove(&[pool.submit(encoded(index, transaction)).await.unwrap()]);
        }
        drop(pool);

        let mut entries = 0;
        JournalFile::open(&dir.path().join("transactions.journal"), &mut |_| entries += 1).unwrap();
        assert_eq!(entries, expected_entries);
        assert!(open(dir.path(), &Accounts::default()).unwrap().get(&live).is_some());
    }
}

#[tokio::test]
async fn rejections_use_geth_messages_and_leave_the_pool_unchanged() {
    let dir = tempfile::tempdir().unwrap();
    let pool = open(dir.path(), &Accounts::default()).unwrap();
    let first = encoded(1, transfer(0, 5, 5));
    pool.submit(first.clone()).await.unwrap();
    assert_eq!(message(pool.submit(first.clone()).await), "already known");
    let mut flipped = sign(2, legacy(0, 1));
    if let Transaction::Legacy(signed) = &mut flipped {
        let signature = Signature::new(U256::from(1), U256::MAX >> 1, false);
        *signed = signed.clone().strip_signature().into_signed(signature);
    }
    assert_eq!(
        message(pool.submit(flipped.encoded_2718().into()).await),
        "invalid sender: invalid transaction v, r, s values"
    );
    let system = transfer(0, 5, 5);
    let signature = sign_message(SYSTEM_ACCOUNT_KEY, system.signature_hash()).unwrap();
    let system: Transaction = system.into_signed(signature).into();
    assert!(message(pool.submit(system.encoded_2718().into()).await).starts_with("invalid sender: "));
    assert_eq!(pool.status().pending, 1);
}

#[tokio::test]
async fn submit_all_returns_a_result_per_transaction() {
    let dir = tempfile::tempdir().unwrap();
    let pool = open(dir.path(), &Accounts::default()).unwrap();
    let mut batch: Vec<_> = (0..10).map(|nonce| encoded(1, transfer(nonce, 5, 5))).collect();
    batch.push(batch[0].clone());
    let results = pool.submit_all(batch).await;
    assert_eq!(results.iter().filter(|result| result.is_ok()).count(), 10);
    assert!(matches!(results[10], Err(PoolError::AlreadyKnown)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn concurrent_submissions_all_arrive() {
    let dir = tempfile::tempdir().unwrap();
    let accounts = Accounts::default();
    let pool = open(dir.path(), &accounts).unwrap();
    let tasks: Vec<_> = (0..8_u64)
        .map(|index| {
            let pool = pool.clone();
            tokio::spawn(async move {
                for nonce in 0..16 {
                    pool.submit(encoded(index, transfer(nonce, 5, 5))).await.unwrap();
                    let _ = (pool.status(), pool.best(Some(0)).next());
                }
            })
        })
        .collect();
    for task in tasks {
        task.await.unwrap();
    }
    // Eight senders have submitted 16 transactions each.
    assert_eq!(pool.status().pending, 128);
    assert_eq!(*accounts.reads.lock(), 8);
    let mut best = pool.best(Some(0));
    let mut next = BTreeMap::new();
    while let Some(offer) = best.next() {
        let expected: &mut u64 = next.entry(offer.sender).or_default();
        assert_eq!(alloy_consensus::Transaction::nonce(&*offer.transaction), *expected);
        *expected += 1;
    }
    assert_eq!(next.values().sum::<u64>(), 128);
}

#[tokio::test]
async fn skipping_a_sender_omits_its_remaining_transactions() {
    let dir = tempfile::tempdir().unwrap();
    let pool = open(dir.path(), &Accounts::default()).unwrap();
    for nonce in 0..3 {
        pool.submit(encoded(1, transfer(nonce, 9, 9))).await.unwrap();
        pool.submit(encoded(2, transfer(nonce, 5, 5))).await.unwrap();
    }
    let mut best = pool.best(Some(0));
    assert_eq!(best.next().unwrap().sender, address(1));
    best.skip_sender();
    let rest: Vec<_> = std::iter::from_fn(|| best.next().map(|offer| offer.sender)).collect();
    assert_eq!(rest, vec![address(2); 3]);
    assert!(pool.best(Some(10)).next().is_none());
}

#[tokio::test]
async fn wait_for_pending_completes_once_a_transaction_is_executable() {
    let dir = tempfile::tempdir().unwrap();
    let pool = open(dir.path(), &Accounts::default()).unwrap();
    let mut events = pool.subscribe();
    let waiting = tokio::spawn({
        let pool = pool.clone();
        async move { pool.wait_for_pending().await }
    });
    pool.submit(encoded(1, transfer(1, 5, 5))).await.unwrap();
    assert!(tokio::time::timeout(Duration::from_millis(20), pool.wait_for_pending()).await.is_err());
    assert!(!waiting.is_finished());
    pool.submit(encoded(1, transfer(0, 5, 5))).await.unwrap();
    waiting.await.unwrap();
    let nonces = [events.recv().await.unwrap().nonce, events.recv().await.unwrap().nonce];
    assert_eq!(nonces, [0, 1]);
    pool.wait_for_pending().await;
}

#[tokio::test]
async fn journal_write_failure_stops_the_pool() {
    let dir = tempfile::tempdir().unwrap();
    let file = JournalFile::create(&dir.path().join("j"), &[]).unwrap().without_write_access();
    let pool = TxPool::start(Box::new(Accounts::default()), state(config()), file).unwrap();
    let rejected = pool.submit(encoded(1, transfer(0, 5, 5))).await;
    assert!(rejected.as_ref().is_err_and(PoolError::is_fatal));
    let text = message(rejected);
    assert!(text.contains("cannot append"), "{text}");
    assert_eq!(message(pool.submit(encoded(2, transfer(0, 5, 5))).await), text);
    assert_eq!(pool.failure().await.to_string(), text);
}

#[tokio::test]
async fn gossip_is_journaled_alone_or_with_a_client_transaction() {
    let dir = tempfile::tempdir().unwrap();
    let pool = open(dir.path(), &Accounts::default()).unwrap();
    let [alone, before, own] = [0, 1, 2].map(|nonce| encoded(1, transfer(nonce, 5, 5)));
    let is_written = |encoded: &[u8]| {
        let file = std::fs::read(dir.path().join("transactions.journal")).unwrap();
        file.windows(encoded.len()).take(4_096).any(|bytes| bytes == encoded)
    };
    pool.admit_gossip(&alone).unwrap();
    let start = Instant::now();
    while !is_written(&alone) {
        assert!(start.elapsed() < Duration::from_secs(30), "the gossiped transaction was never written");
        std::thread::yield_now();
    }
    pool.admit_gossip(&before).unwrap();
    pool.submit(own.clone()).await.unwrap();
    assert!(is_written(&before) && is_written(&own));
}
