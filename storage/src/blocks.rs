//! Reads whole blocks and their receipts from the database.
use crate::{
    Block, Receipt, RecoveredBlock, StorageError,
    backend::{Database, ReadPattern},
    codec::{
        block::{decode_body, decode_header, decode_transaction_count},
        chunk::{CHUNK_ENTRIES, ChunkReader, decode_receipt, decode_transaction},
        key::{block_key, chunk_key},
    },
    columns::Column,
};
use alloy_consensus::BlockBody;

/// Reads a block from the database.
pub(crate) fn read_block(database: &Database, number: u64) -> Result<Option<RecoveredBlock>, StorageError> {
    let key = block_key(number);
    let Some(header) = database.get(Column::Headers, &key)? else { return Ok(None) };
    let (hash, _, header) = decode_header(&header)?;
    let Some(body) = database.get(Column::Bodies, &key)? else {
        return Err(missing(Column::Bodies, number));
    };
    let body = decode_body(&body)?;
    let mut transactions = Vec::new();
    let mut senders = Vec::new();
    for_each_entry(database, Column::Transactions, number, body.transaction_count, |entry| {
        let (transaction, sender) = decode_transaction(entry)?;
        transactions.push(transaction);
        senders.push(sender);
        Ok(())
    })?;
    let body = BlockBody { transactions, ommers: body.ommers, withdrawals: body.withdrawals };
    Ok(Some(RecoveredBlock { hash, block: Block { header, body }, senders }))
}

/// Reads a block's receipts from the database.
pub(crate) fn read_receipts(database: &Database, number: u64) -> Result<Option<Vec<Receipt>>, StorageError> {
    let Some(body) = database.get(Column::Bodies, &block_key(number))? else { return Ok(None) };
    let count = decode_transaction_count(&body)?;
    let mut receipts = Vec::new();
    for_each_entry(database, Column::Receipts, number, count, |entry| {
        receipts.push(decode_receipt(entry)?);
        Ok(())
    })?;
    Ok(Some(receipts))
}

fn for_each_entry(
    database: &Database,
    column: Column,
    number: u64,
    count: u32,
    mut each: impl FnMut(&[u8]) -> Result<(), StorageError>,
) -> Result<(), StorageError> {
    let mut found = 0u32;
    for chunk in 0..count.div_ceil(CHUNK_ENTRIES) {
        // A client that reads old blocks or logs must not evict the state from the cache.
        let Some(record) = database.get_as(column, &chunk_key(number, chunk), ReadPattern::Scan)? else {
            return Err(missing(column, number));
        };
        let entries = match column {
            Column::Receipts => ChunkReader::receipts(&record)?.2,
            _ => ChunkReader::transactions(&record)?,
        };
        for index in 0..entries.len() {
            each(entries.entry(index)?)?;
            found = found.saturating_add(1);
        }
    }
    if found == count { Ok(()) } else { Err(missing(column, number)) }
}

/// Returns the error for a block that lacks its records in a column.
fn missing(column: Column, number: u64) -> StorageError {
    StorageError::Corrupt { column: column.name(), reason: format!("records of block {number} are missing") }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{StorageOptions, codec::chunk::encode_chunk, columns};

    #[test]
    fn reading_a_whole_block_leaves_it_out_of_the_cache() {
        const BYTES: usize = 1 << 20;
        let directory = tempfile::tempdir().unwrap();
        let cache = columns::block_cache(8 * BYTES);
        let column = Column::Transactions;
        let options = columns::database_options(&StorageOptions::default());
        let rocks =
            rocksdb::DB::open_cf_with_opts(&options, &directory, [(column.name(), column.options(&cache).unwrap())])
                .unwrap();
        let mut chunk = Vec::new();
        encode_chunk([vec![7; BYTES]].into_iter(), |entry, out| out.extend(entry), &mut chunk).unwrap();
        rocks.put_cf(&rocks.cf_handle(column.name()).unwrap(), chunk_key(1, 0), chunk).unwrap();
        rocks.flush_cf(&rocks.cf_handle(column.name()).unwrap()).unwrap();
        let database = Database::new(rocks, false);

        for_each_entry(&database, column, 1, 1, |_| Ok(())).unwrap();
        assert!(cache.get_usage() < BYTES);
        database.get(column, &chunk_key(1, 0)).unwrap();
        assert!(cache.get_usage() > BYTES);
    }
}
