//! Chunk encoding for transactions and receipts.
//!
//! A chunk holds up to [`CHUNK_ENTRIES`] entries, each of which can be read without decoding the others.
//!
//! ```text
//! 1 byte      number of entries n, 1 to 64
//! n times     be4 end offset of the entry, relative to the end of this table
//! remainder   the concatenated entries
//! ```
//!
//! A receipts chunk has a 16-byte prefix: the be8 gas used and the be8 number of logs emitted by earlier transactions
//! in the block.
use super::{
    RecordCursor,
    logs::{LogEncoding, decode_logs},
};
use crate::{Receipt, StorageError, Transaction};
use alloy_consensus::{Eip658Value, TxType};
use alloy_eips::eip2718::{Decodable2718, Encodable2718};
use alloy_primitives::{Address, B256};

/// The maximum number of entries per chunk. For plain transfers this is about 8 KiB, or about one SST block.
pub(crate) const CHUNK_ENTRIES: u32 = 64;

const STATUS_FAILURE: u8 = 0;
const STATUS_SUCCESS: u8 = 1;
const STATUS_ROOT: u8 = 2;

/// Appends a chunk of at most [`CHUNK_ENTRIES`] entries, each of which consists of the bytes that `encode` appends.
pub(crate) fn encode_chunk<T>(
    entries: impl ExactSizeIterator<Item = T>,
    encode: impl Fn(T, &mut Vec<u8>),
    out: &mut Vec<u8>,
) -> Result<(), StorageError> {
    out.push(entries.len() as u8);
    let table = out.len();
    let start = table.saturating_add(entries.len().saturating_mul(4));
    out.resize(start, 0);
    for (index, entry) in entries.enumerate() {
        encode(entry, out);
        let bytes = out.len().saturating_sub(start);
        let end = u32::try_from(bytes).map_err(|_| StorageError::Corrupt {
            column: "transactions",
            reason: format!("chunk too large: {bytes} bytes in {index} entries"),
        })?;
        out[table..start].as_chunks_mut().0[index] = end.to_be_bytes();
    }
    Ok(())
}

/// Random access to the entries of a chunk.
pub(crate) struct ChunkReader<'a> {
    column: &'static str,
    ends: &'a [u8],
    entries: &'a [u8],
}

impl<'a> ChunkReader<'a> {
    fn new(mut cursor: RecordCursor<'a>, column: &'static str) -> Result<Self, StorageError> {
        let count = usize::from(cursor.u8()?);
        let ends = cursor.take(count.saturating_mul(4))?;
        let reader = Self { column, ends, entries: cursor.rest() };
        let end = reader.end(reader.len().saturating_sub(1));
        if end != Some(reader.entries.len()) {
            let reason =
                format!("invalid offset table: {count} entries in {} bytes end at {end:?}", reader.entries.len());
            return Err(StorageError::Corrupt { column, reason });
        }
        Ok(reader)
    }

    pub(crate) fn transactions(bytes: &'a [u8]) -> Result<Self, StorageError> {
        Self::new(RecordCursor::new("transactions", bytes), "transactions")
    }

    /// Opens a receipts chunk. Also returns the gas used and the number of logs before its first entry.
    pub(crate) fn receipts(bytes: &'a [u8]) -> Result<(u64, u64, Self), StorageError> {
        let mut cursor = RecordCursor::new("receipts", bytes);
        Ok((cursor.u64()?, cursor.u64()?, Self::new(cursor, "receipts")?))
    }

    pub(crate) fn len(&self) -> usize {
        self.ends.len() / 4
    }

    /// Returns the entry at `index`.
    pub(crate) fn entry(&self, index: usize) -> Result<&'a [u8], StorageError> {
        let start = match index.checked_sub(1) {
            None => Some(0),
            Some(before) => self.end(before),
        };
        let entry = start.zip(self.end(index)).and_then(|(start, end)| self.entries.get(start..end));
        entry.ok_or_else(|| {
            let reason = format!("entry {index} of {} is out of bounds", self.len());
            StorageError::Corrupt { column: self.column, reason }
        })
    }

    fn end(&self, index: usize) -> Option<usize> {
        let at = index.checked_mul(4)?;
        let bytes = self.ends.get(at..at.checked_add(4)?)?.try_into().ok()?;
        usize::try_from(u32::from_be_bytes(bytes)).ok()
    }
}

/// Encodes a transaction entry.
///
/// ```text
/// 20 bytes    sender
/// remainder   EIP-2718 encoding
/// ```
pub(crate) fn encode_transaction(sender: &Address, transaction: &Transaction, out: &mut Vec<u8>) {
    out.extend_from_slice(sender.as_slice());
    transaction.encode_2718(out);
}

pub(crate) fn decode_transaction(bytes: &[u8]) -> Result<(Transaction, Address), StorageError> {
    let mut cursor = RecordCursor::new("transactions", bytes);
    let sender = Address::from(cursor.array()?);
    let mut rest = cursor.rest();
    let corrupt = |reason| StorageError::Corrupt { column: "transactions", reason };
    let transaction = Transaction::decode_2718(&mut rest).map_err(|error| corrupt(error.to_string()))?;
    if rest.is_empty() { Ok((transaction, sender)) } else { Err(corrupt(format!("{} trailing bytes", rest.len()))) }
}

/// Encodes a receipt entry.
///
/// ```text
/// 1 byte      transaction type
/// 1 byte      status: 0 failure, 1 success, 2 a state root follows (before EIP-658)
/// 32 bytes    state root, if the status is 2
/// be8         cumulative gas used in the block, including this transaction
/// remainder   the logs, as `logs.rs` describes
/// ```
pub(crate) fn encode_receipt(receipt: &Receipt, logs: LogEncoding, out: &mut Vec<u8>) {
    out.push(u8::from(receipt.tx_type));
    match receipt.status {
        Eip658Value::Eip658(false) => out.push(STATUS_FAILURE),
        Eip658Value::Eip658(true) => out.push(STATUS_SUCCESS),
        Eip658Value::PostState(root) => {
            out.push(STATUS_ROOT);
            out.extend_from_slice(root.as_slice());
        }
    }
    out.extend_from_slice(&receipt.cumulative_gas_used.to_be_bytes());
    logs.encode(&receipt.logs, out);
}

pub(crate) fn decode_receipt(bytes: &[u8]) -> Result<Receipt, StorageError> {
    let mut cursor = RecordCursor::new("receipts", bytes);
    let tx_type = cursor.u8()?;
    let tx_type =
        TxType::try_from(tx_type).map_err(|_| cursor.corrupt(format!("unknown transaction type {tx_type}")))?;
    let status = match cursor.u8()? {
        STATUS_FAILURE => false.into(),
        STATUS_SUCCESS => true.into(),
        STATUS_ROOT => B256::from(cursor.array()?).into(),
        other => return Err(cursor.corrupt(format!("unknown status {other}"))),
    };
    let cumulative_gas_used = cursor.u64()?;
    let logs = decode_logs(cursor.rest())?;
    Ok(Receipt { tx_type, status, cumulative_gas_used, logs })
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_consensus::{Signed, TxLegacy};
    use alloy_primitives::{Log, LogData, Signature, U256, hex};

    #[test]
    fn receipts_chunk_matches_golden_bytes_and_round_trips() {
        let data = LogData::new_unchecked(vec![B256::repeat_byte(2)], vec![3].into());
        let logs = vec![Log { address: Address::repeat_byte(1), data }];
        let first = Receipt { tx_type: TxType::Eip1559, status: true.into(), cumulative_gas_used: 21_000, logs };
        let root = B256::repeat_byte(9);
        let second =
            Receipt { tx_type: TxType::Legacy, status: root.into(), cumulative_gas_used: 42_000, logs: vec![] };
        let mut bytes = [5u64, 6].map(u64::to_be_bytes).concat();
        encode_chunk([&first, &second].into_iter(), |it, out| encode_receipt(it, LogEncoding::Rlp, out), &mut bytes)
            .unwrap();
        let address = "01".repeat(20);
        let topic = "02".repeat(32);
        let golden = [
            "0000000000000005",
            "0000000000000006",
            "02",
            "00000046",
            "00000071",
            "02010000000000005208",
            &format!("f83af83894{address}e1a0{topic}03"),
            "0002",
            &"09".repeat(32),
            "000000000000a410c0",
        ]
        .concat();
        assert_eq!(hex::encode(&bytes), golden);

        let (gas, logs, reader) = ChunkReader::receipts(&bytes).unwrap();
        assert_eq!((gas, logs, reader.len()), (5, 6, 2));
        assert_eq!(decode_receipt(reader.entry(0).unwrap()).unwrap(), first);
        assert_eq!(decode_receipt(reader.entry(1).unwrap()).unwrap(), second);
        assert!(reader.entry(2).is_err());
    }

    #[test]
    fn transactions_chunk_round_trips_and_checks_bounds() {
        let signature = Signature::new(U256::from(1), U256::from(2), true);
        let transaction = Transaction::Legacy(Signed::new_unhashed(TxLegacy::default(), signature));
        let sender = Address::repeat_byte(7);
        let mut bytes = Vec::new();
        encode_chunk([&transaction].into_iter(), |it, out| encode_transaction(&sender, it, out), &mut bytes).unwrap();
        assert_eq!(hex::encode(&bytes), format!("010000001e{}c98080808080801c0102", "07".repeat(20)));
        let reader = ChunkReader::transactions(&bytes).unwrap();
        assert_eq!(decode_transaction(reader.entry(0).unwrap()).unwrap(), (transaction, sender));
        assert!(reader.entry(1).is_err());
        assert!(decode_transaction(&bytes[5..bytes.len() - 1]).is_err());
    }

    #[test]
    fn rejects_invalid_offset_table() {
        assert!(ChunkReader::transactions(&[]).is_err());
        assert!(ChunkReader::transactions(&[2, 0, 0, 0, 0]).is_err());
        assert!(ChunkReader::transactions(&[1, 0, 0, 0, 9, 1, 2]).is_err());
        assert!(ChunkReader::transactions(&[1, 0, 0, 0, 1, 1, 2]).is_err());
        let reader = ChunkReader::transactions(&[2, 0, 0, 0, 9, 0, 0, 0, 1, 7]).unwrap();
        assert!(reader.entry(0).is_err() && reader.entry(1).is_err());
    }
}
