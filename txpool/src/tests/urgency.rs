//! Tests of the conditions by which a proposer times its blocks.
use super::*;
use crate::state::{BULK_TRANSACTIONS_MAX, InsertionOrigin, URGENT_TRANSACTIONS_MAX};
use pervade_evm_ext::TransactionSource;
use std::{
    pin::pin,
    task::{Context, Poll, Waker},
};

/// The recipient of the transactions that are urgent on the mock chain.
pub(super) const URGENT: Address = Address::repeat_byte(0x99);

fn urgent(nonce: u64) -> TxEip1559 {
    TxEip1559 { to: URGENT.into(), ..transfer(nonce, 1, 1) }
}

fn add(pool: &mut PoolState, account: usize, is_bulk: bool) -> B256 {
    let transaction = PooledTransaction { is_bulk, ..pooled(sender(account as u8), transfer(0, 1, 1)) };
    pool.insert(&transaction, at(0, rich(0)), InsertionOrigin::Client, Instant::now()).unwrap();
    transaction.hash
}

#[test]
fn an_urgent_transaction_wakes_the_proposer_once_it_is_executable_but_overtakes_nothing() {
    for last in [vec![urgent(0)], vec![urgent(1), transfer(0, 1, 1)]] {
        let dir = tempfile::tempdir().unwrap();
        let mut context = Context::from_waker(Waker::noop());
        let pool = pool::open(dir.path(), &Accounts::default()).unwrap();
        pool.admit(&encoded(1, transfer(0, 1, 1))).unwrap();
        let mut waiting = pin!(pool.wait_for_urgent(|_| true));
        for transaction in last {
            assert!(waiting.as_mut().poll(&mut context).is_pending());
            pool.admit_gossip(&encoded(2, transaction)).unwrap();
        }
        assert_eq!(waiting.poll(&mut context), Poll::Ready(None));
        assert!(pin!(pool.wait_for_urgent(|_| false)).poll(&mut context).is_pending());
        assert_eq!(pool.best(Some(0)).next().unwrap().sender, address(1));
    }
}

#[test]
fn only_a_marked_transaction_is_urgent() {
    let mut pool = state(config());
    let [alarm, other] = [1, 2].map(|account| add(&mut pool, account, false));
    pool.mark_urgent(None, alarm);
    assert!(pool.is_urgent(&alarm) && !pool.is_urgent(&other));
}

#[test]
fn a_flood_displaces_only_its_own_members_urgent_transactions() {
    let mut pool = state(config());
    let [honest, hostile] = [1, 2].map(|account| add(&mut pool, account, false));
    pool.mark_urgent(Some(1), honest);
    pool.mark_urgent(Some(2), hostile);
    for _ in 0..URGENT_TRANSACTIONS_MAX {
        assert!(pool.urgent_members().eq([Some(1), Some(2)]));
        pool.mark_urgent(Some(2), B256::ZERO);
    }
    assert!(pool.urgent_members().eq([Some(1)]));
    pool.remove(&[honest]);
    assert_eq!(pool.urgent_members().count(), 0);
}

#[test]
fn bulk_data_holds_back_nothing_else() {
    let mut pool = state(config());
    let bulk = add(&mut pool, 0, true);
    let other = add(&mut pool, 100, false);
    assert!(!pool.has_only_bulk());
    pool.remove(&[other]);
    let mut last = bulk;
    for account in 1..=BULK_TRANSACTIONS_MAX {
        assert!(pool.has_only_bulk());
        last = add(&mut pool, account, true);
    }
    assert!(!pool.has_only_bulk());
    pool.remove(&[last]);
    pool.mark_urgent(None, bulk);
    assert!(!pool.has_only_bulk());
}
