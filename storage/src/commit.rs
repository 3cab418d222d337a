//! Commits blocks.
//!
//! ```text
//! commit(N)   wait for queue capacity ─► one synced batch: header, body, receipts, lookups, log index, head marker
//!             ─► update the durable-head marker ─► publish the head ─► background writer, subscribers
//! ```
use crate::{
    ExecutedBlock, RecoveredBlock, StorageError, TransactionLocation,
    batch::DatabaseBatch,
    codec::{
        block::{encode_body, encode_header, encode_location},
        chunk::{CHUNK_ENTRIES, encode_chunk, encode_receipt, encode_transaction},
        key::{block_key, chunk_key},
        logs::LogEncoding,
        meta,
    },
    columns::Column,
    directory::{CommitState, Store},
    log_index,
    overlay::Tip,
    recent::RecentBlock,
    seal::{put_seal, validator_change},
    writer::BlockPace,
};
use alloy_primitives::{B256, Bytes};
use crossbeam_channel::TrySendError;
use std::sync::Arc;

/// Writes blocks and their certificates in one batch. Every block but the first must already have passed
/// [`check_block`] against its parent.
pub(crate) fn commit(store: &Store, blocks: &[(ExecutedBlock, Option<Bytes>)], sync: bool) -> Result<(), StorageError> {
    let (Some((first, _)), Some(((last, _), earlier))) = (blocks.first(), blocks.split_last()) else { return Ok(()) };
    let mut committing = store.committing.lock();
    store.database.check_writable("commit")?;
    let tip = store.tip();
    check_block(first, &tip)?;

    let mut batch = DatabaseBatch::default();
    let encoding = LogEncoding::for_stamp(committing.rules.last);
    let mut parent = tip.head.header();
    for (executed, certificate) in blocks {
        let next_validators = validator_change(store, parent, executed)?;
        put_block(&mut batch, executed, encoding)?;
        put_seal(&mut batch, executed.block.number(), certificate.as_ref(), next_validators)?;
        parent = executed.block.header();
    }
    let number = last.block.number();
    let hash = last.block.hash;
    batch.put(Column::Meta, meta::HEAD, &meta::encode_head(number, &hash))?;
    let state_bytes = earlier.iter().map(|(executed, _)| executed.state.bytes()).sum();
    store.queue.wait_for_capacity(store, blocks.len(), state_bytes)?;
    metrics::counter!("pervade_storage_block_written_bytes").increment(batch.size_bytes() as u64);
    if store.has_validators {
        committing.rules.extend_to(last.block.header(), &store.database)?;
    }
    store.database.write(batch, sync)?;
    if sync {
        record_durable_head(store, &mut committing, number, &hash)?;
    }
    for (executed, _) in blocks {
        publish(store, &mut committing, executed);
    }
    Ok(())
}

/// Publishes a written block as the head.
fn publish(store: &Store, committing: &mut CommitState, executed: &ExecutedBlock) {
    let number = executed.block.number();
    let pace = BlockPace::of(&executed.block, &store.head());
    store.recent.insert(RecentBlock::new(executed));
    store.nodes.insert_update(&executed.state);
    store.values.apply(&executed.state);
    {
        let mut tip = store.tip.write();
        *tip = Arc::new(tip.with_state(executed.block.clone(), executed.state.clone()));
    }
    store.observations.lag.lock().on_commit(number, std::time::Instant::now());
    store.heads.set(number);
    store.queue.push(executed.state.clone(), pace);
    committing.subscribers.retain(|subscriber| match subscriber.try_send(executed.clone()) {
        Ok(()) => true,
        Err(TrySendError::Full(_)) => {
            tracing::warn!(number, "dropping lagging block subscriber");
            false
        }
        Err(TrySendError::Disconnected(_)) => false,
    });
}

/// Updates the durable-head marker. A failure is fatal, like any other failed write.
pub(crate) fn record_durable_head(
    store: &Store,
    committing: &mut CommitState,
    number: u64,
    hash: &B256,
) -> Result<(), StorageError> {
    committing.head_marker.record(number, hash).map_err(|error| {
        let reason = error.to_string();
        store.database.fail(reason.clone());
        StorageError::Stopped { reason }
    })
}

pub(crate) fn check_block(executed: &ExecutedBlock, tip: &Tip) -> Result<(), StorageError> {
    if let Some((first, last)) = tip.to_replay() {
        return Err(StorageError::ReplayPending { first, last });
    }
    let block = &executed.block;
    let number = block.number();
    let parent = block.header().parent_hash;
    if Some(number) != tip.head.number().checked_add(1) || parent != tip.head.hash {
        let head_number = tip.head.number();
        let head = tip.head.hash;
        return Err(StorageError::NotChildOfHead { number, parent, head_number, head });
    }
    let transactions = block.block.body.transactions.len();
    if block.senders.len() != transactions || executed.receipts.len() != transactions {
        let senders = block.senders.len();
        let receipts = executed.receipts.len();
        let reason = format!("{transactions} transactions, {senders} senders, {receipts} receipts");
        return Err(StorageError::Inconsistent { number, reason });
    }
    check_state(executed, tip)
}

pub(crate) fn check_state(executed: &ExecutedBlock, tip: &Tip) -> Result<(), StorageError> {
    let number = executed.block.number();
    let state = &executed.state;
    if state.number != number || state.parent_root != tip.state_root {
        let reason = format!("its state update is for block {} with parent root {}", state.number, state.parent_root);
        return Err(StorageError::Inconsistent { number, reason });
    }
    let expected = executed.block.header().state_root;
    let computed = state.state_root;
    if expected != computed {
        return Err(StorageError::StateRoot { number, expected, computed });
    }
    Ok(())
}

/// Adds all of a block's records to `batch`, except for its state.
pub(crate) fn put_block(
    batch: &mut DatabaseBatch,
    executed: &ExecutedBlock,
    encoding: LogEncoding,
) -> Result<(), StorageError> {
    let block = &*executed.block;
    let number = block.number();
    let key = block_key(number);
    let header = encode_header(&block.hash, &executed.total_difficulty, block.header());
    batch.put(Column::Headers, &key, &header)?;
    batch.put(Column::BlockNumbers, block.hash.as_slice(), &key)?;
    let count = u32::try_from(block.block.body.transactions.len())
        .map_err(|_| StorageError::Inconsistent { number, reason: "the transaction count exceeds 32 bits".into() })?;
    batch.put(Column::Bodies, &key, &encode_body(&block.block, count))?;
    put_transactions(batch, block)?;
    put_receipts(batch, executed, encoding)?;
    put_lookups(batch, block)?;
    for key in log_index::keys(&executed.receipts) {
        batch.put(Column::LogIndex, &key.at(number), &[])?;
    }
    Ok(())
}

fn put_transactions(batch: &mut DatabaseBatch, block: &RecoveredBlock) -> Result<(), StorageError> {
    let transactions = &block.block.body.transactions;
    let chunks = transactions.chunks(CHUNK_ENTRIES as usize).zip(block.senders.chunks(CHUNK_ENTRIES as usize));
    for (chunk, (transactions, senders)) in (0u32..).zip(chunks) {
        batch.put_with(Column::Transactions, &chunk_key(block.number(), chunk), |out| {
            let entries = senders.iter().zip(transactions);
            encode_chunk(entries, |(sender, transaction), out| encode_transaction(sender, transaction, out), out)
        })?;
    }
    Ok(())
}

fn put_receipts(
    batch: &mut DatabaseBatch,
    executed: &ExecutedBlock,
    encoding: LogEncoding,
) -> Result<(), StorageError> {
    let mut gas = 0u64;
    let mut logs = 0u64;
    for (chunk, receipts) in (0u32..).zip(executed.receipts.chunks(CHUNK_ENTRIES as usize)) {
        batch.put_with(Column::Receipts, &chunk_key(executed.block.number(), chunk), |out| {
            out.extend_from_slice([gas, logs].map(u64::to_be_bytes).as_flattened());
            encode_chunk(receipts.iter(), |receipt, out| encode_receipt(receipt, encoding, out), out)
        })?;
        for receipt in receipts {
            gas = receipt.cumulative_gas_used;
            logs = logs.saturating_add(receipt.logs.len() as u64);
        }
    }
    Ok(())
}

fn put_lookups(batch: &mut DatabaseBatch, block: &RecoveredBlock) -> Result<(), StorageError> {
    let block_number = block.number();
    for (transaction, index) in block.block.body.transactions.iter().zip(0u32..) {
        let at = encode_location(&TransactionLocation { block_number, index });
        batch.put(Column::TransactionLookup, transaction.tx_hash().as_slice(), &at)?;
    }
    Ok(())
}
