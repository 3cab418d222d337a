//! The wire format of a transaction gossip message.
//!
//! ```text
//! an RLP list of byte strings, each an EIP-2718 encoded transaction
//! ```
use alloy_primitives::Bytes;
use alloy_rlp::{Encodable, Header};

/// The maximum number of transactions per message. A larger batch would take about 100 ms to process.
pub(super) const BATCH_TRANSACTIONS_MAX: usize = 1_024;

/// Encodes a batch of transactions.
pub(super) fn encode(transactions: &[Bytes]) -> Bytes {
    let payload_length = transactions.iter().map(|transaction| transaction.length()).sum();
    let mut bytes = Vec::with_capacity(payload_length + 4);
    Header { list: true, payload_length }.encode(&mut bytes);
    for transaction in transactions {
        transaction.encode(&mut bytes);
    }
    bytes.into()
}

/// Returns the number of bytes that a transaction occupies in a batch.
pub(super) fn encoded_bytes(transaction: &Bytes) -> usize {
    transaction.length()
}

/// Decodes a batch. Returns `None` if it is malformed, is empty or exceeds [`BATCH_TRANSACTIONS_MAX`].
pub(super) fn decode(mut message: &[u8]) -> Option<Vec<&[u8]>> {
    let mut payload = Header::decode_bytes(&mut message, true).ok()?;
    let mut transactions = Vec::new();
    while !payload.is_empty() {
        if transactions.len() == BATCH_TRANSACTIONS_MAX {
            return None;
        }
        transactions.push(Header::decode_bytes(&mut payload, false).ok()?);
    }
    (message.is_empty() && !transactions.is_empty()).then_some(transactions)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn encoding_matches_golden_bytes() {
        let batch = encode(&[Bytes::from_static(&[2, 0xc0]), Bytes::from_static(&[0xc1, 5])]);
        assert_eq!(batch[..], [0xc6, 0x82, 2, 0xc0, 0x82, 0xc1, 5]);
        assert_eq!(decode(&batch).unwrap(), [&[2, 0xc0][..], &[0xc1, 5]]);
    }

    #[test]
    fn accepts_batch_at_limit_and_rejects_invalid_batches() {
        let transactions = vec![Bytes::from_static(&[1, 2]); BATCH_TRANSACTIONS_MAX + 1];
        assert_eq!(decode(&encode(&transactions[1..])).unwrap().len(), BATCH_TRANSACTIONS_MAX);
        assert_eq!(decode(&encode(&transactions)), None);
        assert_eq!(decode(&encode(&[])), None);
        assert_eq!(decode(&[0xc2, 0x82, 1]), None);
        assert_eq!(decode(&[0xc0, 0]), None);
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_do_not_panic(bytes: Vec<u8>) {
            let _ = decode(&bytes);
        }
    }
}
