use super::*;
use alloy_consensus::{SignableTransaction, TxLegacy};
use alloy_primitives::{Address, B256, Signature};
use pervade_storage::StorageError;
use std::{cell::Cell, sync::Arc};

/// Offers the transactions 1 to 6.
#[derive(Default)]
struct Source {
    last: u8,
    included: Vec<u8>,
    skipped: Vec<u8>,
    blamed: Vec<u8>,
}

impl TransactionSource for Source {
    fn next(&mut self) -> Option<ProposalTransaction> {
        self.last += 1;
        let transaction = Arc::new(TxLegacy::default().into_signed(Signature::test_signature()).into());
        let hash = B256::repeat_byte(self.last);
        (self.last <= 6).then_some(ProposalTransaction { transaction, hash, sender: Address::ZERO })
    }
    fn skip_sender(&mut self) {
        self.skipped.push(self.last);
    }
    fn on_included(&mut self, _gas: u64) {
        self.included.push(self.last);
    }
    fn on_panic(&mut self, candidate: ProposalTransaction, message: String) {
        assert_eq!(message, "a bug");
        self.blamed.push(candidate.hash[0]);
    }
}

/// Builds a block, for which transaction 3 is too large. The arguments tell whether execution panics.
fn build(
    time_max: Duration,
    in_transaction: impl Fn(u8) -> bool,
    at_end: impl Fn(&[u8]) -> bool,
) -> (Result<Vec<u8>, BlockError>, Source) {
    let mut source = Source::default();
    let result = build_around_panics(&mut source, time_max, |source| {
        let mut block = Vec::new();
        while let Some(id) = source.next().map(|candidate| candidate.hash[0]) {
            assert!(!in_transaction(id), "a bug");
            if id == 3 {
                source.skip_sender();
            } else {
                source.on_included(1);
                block.push(id);
            }
        }
        assert!(!at_end(&block), "a bug");
        Ok(block)
    });
    (result, source)
}

#[test]
fn block_has_all_transactions_except_those_that_panic() {
    let (block, source) = build(Duration::MAX, |id| id == 1 || id == 5, |_| false);
    assert_eq!((block.unwrap(), source.blamed), (vec![2, 4, 6], vec![1, 5]));
    assert_eq!((source.included, source.skipped), (vec![2, 4, 6], vec![1, 3, 5]));
}

#[test]
fn panic_that_does_not_repeat_blames_nothing() {
    let is_first = Cell::new(true);
    let (block, source) = build(Duration::MAX, |id| id == 2 && is_first.take(), |_| false);
    assert_eq!((block.unwrap(), source.blamed), (vec![1, 2], vec![]));
}

#[test]
fn lack_of_time_blames_nothing() {
    let (block, source) = build(Duration::ZERO, |_| true, |_| false);
    assert!(block.unwrap().is_empty() && source.blamed.is_empty());
}

#[test]
fn panic_at_the_end_of_the_block_blames_the_transaction_that_causes_it() {
    let all = [1_u8, 2, 4, 5, 6];
    for cause in all {
        let (block, source) = build(Duration::MAX, |_| false, |block| block.contains(&cause));
        let others: Vec<u8> = all.into_iter().filter(|id| *id != cause).collect();
        assert_eq!((block.unwrap(), source.blamed), (others, vec![cause]));
    }
}

#[test]
fn panic_of_an_empty_block_blames_nothing() {
    let (block, source) = build(Duration::MAX, |_| false, |_| true);
    assert!(matches!(block, Err(BlockError::Panicked { .. })) && source.blamed.is_empty());
}

#[test]
fn storage_error_is_returned_and_blames_nothing() {
    let mut source = Source::default();
    let result = build_around_panics(&mut source, Duration::MAX, |source| {
        source.next();
        Err::<(), _>(BlockError::Storage(StorageError::UnknownBlock { number: 1 }))
    });
    assert!(matches!(result, Err(BlockError::Storage(_))) && source.blamed.is_empty());
}
