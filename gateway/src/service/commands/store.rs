//! The command records in the journal. No other part of the command path depends on how the journal stores data.
//!
//! A record is `abi.encode(uint16 sends, bool isRepeatable, bool isDecided, uint16 code, uint64 observedAtMs,
//! bytes result, bytes signature)` under its big-endian request ID.
use super::{
    command::{CommandRecord, CommandVerdict},
    queue::Changes,
};
use crate::journal::{Journal, JournalError, Row, Table, Transaction};
use alloy_primitives::{Bytes, U256};
use alloy_sol_types::SolValue;
use std::collections::BTreeMap;

const RECORDS: Table = Table("commands");
const MARKS: Table = Table("command_marks");
const INHERITED: &[u8] = b"inherited";
const BLOCK: &[u8] = b"block";
const CORRUPT: JournalError = JournalError::Corrupt("command");

type Fields = (u16, bool, bool, u16, u64, Bytes, Bytes);

/// Everything that the journal knows about commands.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct StoredCommands {
    pub(super) records: BTreeMap<U256, CommandRecord>,
    /// The highest request ID that may have been sent before the journal existed.
    pub(super) inherited: U256,
    /// The newest block that the records reflect.
    pub(super) block: u64,
}

/// Loads the records. A new journal notes `newest`, which is at least the ID of every open request.
pub(super) async fn load(journal: &Journal, newest: U256) -> Result<StoredCommands, JournalError> {
    let work = move |transaction: &mut Transaction<'_>| {
        let mark =
            |key| transaction.get(MARKS, key)?.map(|bytes| U256::try_from_be_slice(&bytes).ok_or(CORRUPT)).transpose();
        let (inherited, block) = (mark(INHERITED)?, mark(BLOCK)?.unwrap_or_default().saturating_to());
        if inherited.is_none() {
            transaction.put(MARKS, INHERITED, &newest.to_be_bytes::<32>())?;
        }
        let rows = transaction.rows(RECORDS, &[], None, usize::MAX)?;
        let records = rows.iter().map(decode).collect::<Option<_>>().ok_or(CORRUPT)?;
        Ok(StoredCommands { records, inherited: inherited.unwrap_or(newest), block })
    };
    journal.transact(work).await
}

/// Stores changes atomically and durably.
pub(super) async fn save(journal: &Journal, changes: Changes, block: u64) -> Result<(), JournalError> {
    let work = move |transaction: &mut Transaction<'_>| {
        for (id, record) in changes {
            match record {
                Some(record) => transaction.put(RECORDS, &id.to_be_bytes::<32>(), &encode(record))?,
                None => transaction.delete(RECORDS, &id.to_be_bytes::<32>())?,
            }
        }
        transaction.put(MARKS, BLOCK, &block.to_be_bytes())
    };
    journal.transact(work).await
}

fn encode(CommandRecord { sends, is_repeatable, verdict }: CommandRecord) -> Vec<u8> {
    let (is_decided, CommandVerdict { code, result, observed_at_ms, signature }) =
        (verdict.is_some(), verdict.unwrap_or_default());
    let fields: Fields = (sends.into(), is_repeatable, is_decided, code, observed_at_ms, result, signature);
    fields.abi_encode_params()
}

fn decode(row: &Row) -> Option<(U256, CommandRecord)> {
    let (sends, is_repeatable, is_decided, code, observed_at_ms, result, signature) =
        Fields::abi_decode_params(&row.value).ok()?;
    let verdict = is_decided.then_some(CommandVerdict { code, result, observed_at_ms, signature });
    Some((U256::try_from_be_slice(&row.key)?, CommandRecord { sends: sends.try_into().ok()?, is_repeatable, verdict }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn records_match_golden_bytes_and_survive() {
        let verdict = CommandVerdict {
            code: 3,
            result: U256::from(9).abi_encode().into(),
            observed_at_ms: 7,
            ..CommandVerdict::default()
        };
        let record = CommandRecord { sends: 2, is_repeatable: false, verdict: Some(verdict) };
        assert_eq!(encode(record.clone()), [2_u64, 0, 1, 3, 7, 224, 288, 32, 9, 0].abi_encode());
        let (journal, [kept, deleted, newest]) = (Journal::in_memory(), [1_u64, 2, 3].map(U256::from));
        load(&journal, newest).await.unwrap();
        save(&journal, [(kept, Some(record.clone())), (deleted, Some(CommandRecord::default()))].into(), 5)
            .await
            .unwrap();
        save(&journal, [(deleted, None)].into(), 6).await.unwrap();
        let expected = StoredCommands { records: [(kept, record)].into(), inherited: newest, block: 6 };
        assert_eq!(load(&journal, U256::MAX).await.unwrap(), expected);
    }
}
