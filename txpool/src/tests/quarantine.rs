//! Tests of the quarantine.
use super::{Accounts, encoded, pool::open, transfer};
use crate::{
    PoolError, TxPool,
    quarantine::{QUARANTINE_DIR, QUARANTINED_MAX},
};
use pervade_evm_ext::TransactionSource;
use std::fs;

fn quarantine_best(pool: &TxPool) {
    let mut best = pool.best(None);
    let candidate = best.next().unwrap();
    best.on_panic(candidate, "a bug".into());
    pool.quarantine_panicked(best);
}

#[test]
fn quarantined_transaction_is_refused_across_restarts_until_its_file_is_deleted() {
    let dir = tempfile::tempdir().unwrap();
    let raw = encoded(1, transfer(0, 5, 5));
    let pool = open(dir.path(), &Accounts::default()).unwrap();
    let (hash, _) = pool.admit(&raw).unwrap();
    quarantine_best(&pool);
    assert!(matches!(pool.admit(&raw), Err(PoolError::Quarantined { .. })));
    drop(pool);

    let pool = open(dir.path(), &Accounts::default()).unwrap();
    assert_eq!((pool.status().pending, pool.quarantined()), (0, 1));
    assert!(matches!(pool.admit(&raw), Err(PoolError::Quarantined { .. })));
    assert!(matches!(pool.admit_gossip(&raw), Err(PoolError::Quarantined { .. })));
    let file = dir.path().join(format!("quarantine/{hash}"));
    assert!(fs::read_to_string(&file).unwrap().ends_with(&format!("transaction: {raw}\npanic: a bug\n")));
    fs::remove_file(file).unwrap();
    assert_eq!((pool.admit_gossip(&raw).unwrap(), pool.quarantined()), (hash, 0));
}

#[test]
fn full_quarantine_only_drops_a_transaction() {
    let dir = tempfile::tempdir().unwrap();
    let pool = open(dir.path(), &Accounts::default()).unwrap();
    let files = dir.path().join(QUARANTINE_DIR);
    fs::create_dir(&files).unwrap();
    (1..QUARANTINED_MAX).for_each(|name| fs::write(files.join(name.to_string()), "").unwrap());
    // The second transaction has the nonce of the first, which the quarantine has freed.
    for fee_cap in [6, 5] {
        pool.admit_gossip(&encoded(1, transfer(0, fee_cap, 5))).unwrap();
        quarantine_best(&pool);
        assert_eq!((pool.status().pending, pool.quarantined()), (0, QUARANTINED_MAX));
    }
}
