//! Tests that proposed blocks are valid and that modified blocks are rejected.
use crate::blocks::network::{ETHER, GWEI, Network, PROPOSER, alice, bob, creation, sign, transaction};
use alloy_consensus::{Transaction as _, TxEip1559};
use alloy_primitives::{Address, B256, TxKind, U256, keccak256};
use pervade_chainspec::BaseFeeRule;
use pervade_evm_ext::{BlockError, execute_block, recover_block, validate_block};
use pervade_storage::{Block, RecoveredBlock, StateReader};
use std::sync::Arc;

fn transfer(nonce: u64, wei: u64) -> pervade_storage::Transaction {
    transaction(&alice(), nonce, TxKind::Call(Address::repeat_byte(9)), U256::from(wei), 21_000, vec![])
}

/// Validates and executes a block on top of the head, as another validator would.
fn check(network: &Network, block: Block) -> Result<(), BlockError> {
    let block = recover_block(block, &|_| None)?;
    let head = network.storage.head();
    validate_block(&network.spec, head.header(), U256::ZERO, &block, &network.storage)?;
    execute_block(&network.spec, &network.storage.latest_view(), Arc::new(block), true, U256::ZERO).map(|_| ())
}

fn field(result: Result<(), BlockError>) -> &'static str {
    match result {
        Err(BlockError::Invalid { field, .. }) => field,
        Err(BlockError::Transaction { .. }) => "transaction",
        other => panic!("{other:?}"),
    }
}

/// A function that corrupts one field of a block.
type Corruption = fn(&mut Block);

#[test]
fn validators_compute_same_result_as_proposer() {
    let network = Network::new(BaseFeeRule::default());
    for round in 0..3u64 {
        let first = round * 3;
        let transactions = [
            transfer(first, 5),
            creation(&alice(), first + 1, &[0x5f, 0x5f, 0xa0]),
            transaction(&alice(), first + 2, TxKind::Call(alice().address().create(1)), U256::ZERO, 50_000, vec![]),
        ];
        let (proposal, _) = network.propose(transactions);
        let executed = proposal.executed;
        let block = Block::clone(&executed.block.block);
        check(&network, block.clone()).unwrap();
        let recovered = recover_block(block, &|_| None).unwrap();
        assert_eq!(recovered, RecoveredBlock::clone(&executed.block));
        let view = network.storage.latest_view();
        let again = execute_block(&network.spec, &view, executed.block.clone(), true, U256::ZERO).unwrap();
        assert_eq!(again.receipts, executed.receipts);
        assert_eq!(again.state.state_root, executed.state.state_root);
        network.storage.commit(executed).unwrap();
    }
    let view = network.storage.latest_view();
    assert_eq!(view.account(&Address::repeat_byte(9)).unwrap().unwrap().balance, U256::from(15));
    assert_eq!(network.storage.receipts(2).unwrap().unwrap()[2].logs.len(), 1);
}

#[test]
fn empty_block_has_expected_header() {
    let network = Network::new(BaseFeeRule::Zero);
    let genesis = network.storage.head();
    let block = network.produce([]).block;
    let header = block.header();
    assert_eq!(header.mix_hash, keccak256(genesis.hash));
    assert_eq!(header.extra_data, genesis.header().extra_data);
    assert_eq!(header.parent_beacon_block_root, Some(B256::ZERO));
    assert_eq!((header.blob_gas_used, header.excess_blob_gas), (Some(0), Some(0)));
    assert_eq!((header.base_fee_per_gas, header.gas_limit), (Some(0), genesis.header().gas_limit));
    assert_eq!(header.timestamp, genesis.header().timestamp, "consecutive blocks may share a timestamp");
}

#[test]
fn invalid_candidates_are_rejected_without_side_effects() {
    let network = Network::new(BaseFeeRule::default());
    let too_much =
        transaction(&bob(), 0, TxKind::Call(Address::ZERO), U256::from(ETHER) * U256::from(11), 21_000, vec![]);
    let (proposal, queue) = network.propose([transfer(7, 1), too_much.clone(), transfer(0, 1)]);
    assert_eq!(proposal.executed.block.block.body.transactions.len(), 1);
    assert_eq!(queue.skipped, 2);
    let rejected: Vec<_> = proposal.rejected.iter().map(|(hash, _)| *hash).collect();
    assert_eq!(rejected, [*too_much.tx_hash()], "a transaction with a nonce gap stays in the pool");
    check(&network, proposal.executed.block.block.clone()).unwrap();
}

#[test]
fn transaction_that_does_not_fit_is_skipped() {
    let network = Network::new(BaseFeeRule::default());
    let big = |nonce, gas| transaction(&alice(), nonce, TxKind::Call(Address::ZERO), U256::ZERO, gas, vec![]);
    // Each transaction uses only 21,000 gas, so the next one's limit still fits into the block's 30 million.
    let (proposal, queue) = network.propose([big(0, 16_000_000), big(1, 16_000_000), big(2, 16_000_000)]);
    assert_eq!((proposal.executed.block.block.body.transactions.len(), queue.skipped), (3, 0));
    let burn = creation(&bob(), 0, &[0x5b, 0x5f, 0x56]); // JUMPDEST PUSH0 JUMP: an endless loop
    network.produce([burn]);
    let looping = TxKind::Call(bob().address().create(0));
    let burn = |nonce| transaction(&bob(), nonce, looping, U256::ZERO, 16_000_000, vec![]);
    let (proposal, queue) = network.propose([burn(1), burn(2), transfer(0, 1)]);
    let gas: Vec<_> = proposal.executed.block.block.body.transactions.iter().map(|tx| tx.gas_limit()).collect();
    assert_eq!((gas, queue.skipped, proposal.rejected.len()), (vec![16_000_000, 21_000], 1, 0));
}

#[test]
fn free_gas_network_accepts_sender_without_funds() {
    let network = Network::new(BaseFeeRule::Zero);
    let unfunded = alloy_signer_local::PrivateKeySigner::from_bytes(&B256::repeat_byte(3)).unwrap();
    // Wallets often offer a priority fee even if the chain needs none.
    for (nonce, offer) in [(0, 0), (1, 1), (2, 7 * GWEI)] {
        let free = TxEip1559 {
            chain_id: crate::blocks::network::CHAIN_ID,
            nonce,
            gas_limit: 21_000,
            max_fee_per_gas: offer,
            max_priority_fee_per_gas: offer,
            to: TxKind::Call(Address::repeat_byte(9)),
            ..TxEip1559::default()
        };
        let executed = network.produce([sign(&unfunded, free)]);
        assert!(executed.receipts[0].success());
    }
    assert!(network.storage.latest_view().account(&PROPOSER).unwrap().is_none(), "the proposer received a fee");
}

#[test]
fn every_header_field_is_checked() {
    let network = Network::new(BaseFeeRule::default());
    let (proposal, _) = network.propose([transfer(0, 1)]);
    let good = proposal.executed.block.block.clone();
    check(&network, good.clone()).unwrap();
    let broken: [(&str, Corruption); 20] = [
        ("number", |block| block.header.number += 1),
        ("timestamp", |block| block.header.timestamp -= 1),
        ("gasLimit", |block| block.header.gas_limit += 1),
        ("gasUsed", |block| block.header.gas_used += 1),
        ("mixHash", |block| block.header.mix_hash = B256::ZERO),
        ("extraData", |block| block.header.extra_data = vec![7; 32].into()),
        ("extraData", |block| block.header.extra_data = vec![7; 33].into()),
        ("difficulty", |block| block.header.difficulty = U256::ONE),
        ("nonce", |block| block.header.nonce = [1; 8].into()),
        ("baseFeePerGas", |block| block.header.base_fee_per_gas = Some(GWEI as u64 + 1)),
        ("excessBlobGas", |block| block.header.excess_blob_gas = None),
        ("parentBeaconBlockRoot", |block| block.header.parent_beacon_block_root = Some(B256::repeat_byte(1))),
        ("requestsHash", |block| block.header.requests_hash = None),
        ("requestsHash", |block| block.header.requests_hash = Some(B256::ZERO)),
        ("stateRoot", |block| block.header.state_root = B256::ZERO),
        ("receiptsRoot", |block| block.header.receipts_root = B256::ZERO),
        ("logsBloom", |block| block.header.logs_bloom.0[0] ^= 1),
        ("transactionsRoot", |block| block.body.transactions.clear()),
        ("withdrawalsRoot", |block| block.body.withdrawals = None),
        // The root is right, but the withdrawal would create funds.
        ("withdrawalsRoot", |block| {
            let withdrawals = vec![alloy_eips::eip4895::Withdrawal { amount: 1, ..Default::default() }];
            block.header.withdrawals_root = Some(alloy_consensus::proofs::calculate_withdrawals_root(&withdrawals));
            block.body.withdrawals = Some(withdrawals.into());
        }),
    ];
    for (name, breaks) in broken {
        let mut block = good.clone();
        breaks(&mut block);
        assert_eq!(field(check(&network, block)), name);
    }
}

#[test]
fn rejects_user_transaction_from_system_account() {
    let network = Network::new(BaseFeeRule::Zero);
    let key = pervade_chainspec::params::SYSTEM_ACCOUNT_KEY;
    let system = alloy_signer_local::PrivateKeySigner::from_bytes(&key).unwrap();
    let free = TxEip1559 {
        chain_id: crate::blocks::network::CHAIN_ID,
        gas_limit: 21_000,
        to: TxKind::Call(Address::repeat_byte(9)),
        ..TxEip1559::default()
    };
    let transaction = sign(&system, free);
    let (proposal, queue) = network.propose([transaction.clone()]);
    assert_eq!((queue.skipped, proposal.rejected.len()), (1, 1));
    let mut block = proposal.executed.block.block.clone();
    block.body.transactions.push(transaction);
    block.header.transactions_root = alloy_consensus::proofs::calculate_transaction_root(&block.body.transactions);
    assert_eq!(field(check(&network, block)), "transactions");
}

#[test]
fn proposal_at_size_limit_is_valid() {
    let network = Network::with(|params| params.gas_limit = 200_000_000);
    let with_bytes = |(nonce, bytes): (u64, usize)| {
        let gas_limit = 21_000 + 10 * bytes as u64;
        transaction(&alice(), nonce, TxKind::Call(Address::repeat_byte(9)), U256::ZERO, gas_limit, vec![0; bytes])
    };
    let sizes = std::iter::repeat_n(130_000, 63).chain(std::iter::repeat_n(300, 700));
    let (proposal, queue) = network.propose((0u64..).zip(sizes).map(with_bytes));
    assert!(queue.skipped > 0, "the test must offer more bytes than fit");
    check(&network, proposal.executed.block.block.clone()).unwrap();
}
