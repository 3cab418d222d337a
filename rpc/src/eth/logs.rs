//! `eth_getLogs`: the index names the blocks, only those are read.
use crate::{
    RpcError,
    api::{Api, Json, Module, heavy},
    block_id::{BlockId, BlockNumber},
    convert::{LogJson, Place},
    limits::{LOG_BYTES_MAX, LOG_INDEX_BLOCKS, LOG_INDEX_PAGE},
    log_query::{Blocks, LogArguments, LogQuery},
    params::Arguments,
};
use alloy_primitives::Log;
use jsonrpsee::server::RegisterMethodError;
use pervade_storage::{Receipt, RecoveredBlock};
use serde_json::value::RawValue;
use std::time::Instant;

/// Bytes of an answer beside its result: the id of the call is of the client's choice.
const ANSWER_FRAME_BYTES: usize = 1_024;

pub(super) fn register(module: &mut Module) -> Result<(), RegisterMethodError> {
    heavy(module, "eth_getLogs", 1, |api, arguments| logs(api, &query(arguments)?))
}

/// The first argument as a log filter.
pub(super) fn query(arguments: &Arguments<'_>) -> Result<LogQuery, RpcError> {
    LogQuery::new(arguments.required::<LogArguments>(0)?)
}

/// All logs that a query asks for.
pub(super) fn logs(api: &Api, query: &LogQuery) -> Result<Json, RpcError> {
    let (first, last) = match query.blocks {
        Blocks::Hash(hash) => {
            let number = api.number(BlockId::Hash(hash))?.ok_or(RpcError::UnknownBlock)?;
            (number, number)
        }
        Blocks::Range(from, to) => range(api, from, to)?,
    };
    logs_between(api, query, first, last)
}

fn range(api: &Api, from: Option<BlockNumber>, to: Option<BlockNumber>) -> Result<(u64, u64), RpcError> {
    let head = api.storage().head().number();
    let resolve = |bound: Option<BlockNumber>| match bound {
        Some(BlockNumber::Number(number)) => Ok(number),
        Some(BlockNumber::Earliest) => Ok(0),
        Some(BlockNumber::Pending) => Err(RpcError::InvalidParams { reason: "pending logs are not supported" }),
        Some(BlockNumber::Latest) | None => Ok(head),
    };
    let (first, last) = (resolve(from)?, resolve(to)?);
    if first > last {
        return Err(RpcError::InvalidParams { reason: "invalid block range params" });
    }
    if last > head {
        return Err(RpcError::InvalidParams { reason: "block range extends beyond current head block" });
    }
    check_range(first, last, api.limits.log_blocks_max)?;
    Ok((first, last))
}

fn check_range(first: u64, last: u64, limit: u64) -> Result<(), RpcError> {
    // The difference is one less than the number of blocks, and cannot overflow.
    if last.saturating_sub(first) >= limit {
        let last = first.saturating_add(limit.saturating_sub(1));
        return Err(RpcError::LogBlocks { limit, first, last });
    }
    Ok(())
}

/// All matching logs of `first..=last`, which must exist.
fn logs_between(api: &Api, query: &LogQuery, first: u64, last: u64) -> Result<Json, RpcError> {
    let found = search(api, query, first, last)?;
    match found.stopped {
        Some(error) => Err(error),
        None => found.answer(),
    }
}

/// The matching logs from block `first` on, up to the last block that fits into an answer, and the number of that block.
///
/// # Errors
/// The logs of the first block that has any are too large for an answer.
pub(super) fn logs_that_fit(api: &Api, query: &LogQuery, first: u64, last: u64) -> Result<(Json, u64), RpcError> {
    let found = search(api, query, first, last)?;
    let bytes_max = answer_bytes_max(api);
    if found.json.len() > bytes_max {
        return Err(RpcError::LimitExceeded { what: "bytes of a block's logs", limit: bytes_max as u64 });
    }
    let done = found.done;
    Ok((found.answer()?, done))
}

/// Bytes of logs that the server can send as one answer.
fn answer_bytes_max(api: &Api) -> usize {
    (api.limits.response_bytes_max as usize).saturating_sub(ANSWER_FRAME_BYTES)
}

/// Looks for logs until all are found or a limit is reached.
fn search(api: &Api, query: &LogQuery, first: u64, last: u64) -> Result<Found, RpcError> {
    let bytes_max = LOG_BYTES_MAX.min(answer_bytes_max(api));
    let mut found = Found {
        json: vec![b'['],
        logs: 0,
        first,
        done: last,
        stopped: None,
        logs_max: api.limits.log_results_max,
        bytes_max,
    };
    let (begun, mut next) = (Instant::now(), first);
    while next <= last {
        let end = last.min(next.saturating_add(LOG_INDEX_BLOCKS - 1));
        if let Err(error) = api.check_time(begun, first, next) {
            found.stop_before(next, error);
            return Ok(found);
        }
        let page = api.storage().blocks_with_logs(&query.filter, next, end, LOG_INDEX_PAGE)?;
        for number in &page {
            if let Err(error) = api.check_time(begun, first, *number) {
                found.stop_before(*number, error);
                return Ok(found);
            }
            found.append(api, query, *number)?;
            if found.stopped.is_some() {
                return Ok(found);
            }
        }
        let done = page.last().filter(|_| page.len() >= LOG_INDEX_PAGE).copied().unwrap_or(end);
        next = done.saturating_add(1);
    }
    Ok(found)
}

/// Logs found so far. Written at once, so that no block outlives its turn.
struct Found {
    json: Vec<u8>,
    logs: usize,
    /// First block of the query.
    first: u64,
    /// Last block whose logs are all here.
    done: u64,
    /// The limit that ended the search before its last block.
    stopped: Option<RpcError>,
    logs_max: usize,
    bytes_max: usize,
}

impl Found {
    /// Adds the logs of a block, or stops before it.
    fn append(&mut self, api: &Api, query: &LogQuery, number: u64) -> Result<(), RpcError> {
        let Some(receipts) = api.storage().receipts(number)? else { return Ok(()) };
        let logs = matching(query, &receipts);
        if logs.is_empty() {
            return Ok(());
        }
        let Some(block) = api.storage().block(number)? else { return Ok(()) };
        // A block is never split: one that exceeds the limits by itself is answered alone, as it could not be had otherwise.
        let is_first = self.logs == 0;
        self.logs = self.logs.saturating_add(logs.len());
        if self.logs > self.logs_max && !is_first {
            self.too_many(self.logs_max, "results", number);
            return Ok(());
        }
        let length = self.json.len();
        for at in logs {
            if self.json.len() > 1 {
                self.json.push(b',');
            }
            serde_json::to_writer(&mut self.json, &log_json(&block, &receipts, at))?;
            if self.json.len() > self.bytes_max && !is_first {
                self.json.truncate(length);
                self.too_many(self.bytes_max, "bytes", number);
                return Ok(());
            }
        }
        Ok(())
    }

    /// The logs of block `number` are too many: what comes before it can be had.
    fn too_many(&mut self, limit: usize, unit: &'static str, number: u64) {
        let (limit, last) = (limit as u64, number.saturating_sub(1));
        self.stop_before(number, RpcError::LogResults { limit, unit, first: self.first, last });
    }

    fn stop_before(&mut self, number: u64, error: RpcError) {
        (self.done, self.stopped) = (number.saturating_sub(1), Some(error));
    }

    fn answer(mut self) -> Result<Json, RpcError> {
        self.json.push(b']');
        let text = String::from_utf8(self.json).map_err(|e| RpcError::Internal { reason: e.to_string() })?;
        Ok(RawValue::from_string(text)?)
    }
}

/// Position of a log: transaction, place in its receipt, place in the block.
pub(crate) type LogPosition = (usize, usize, u64);

/// Goes over the logs of a block, and can stop between them.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct LogCursor(LogPosition);

impl LogCursor {
    /// The next log, and where it is.
    pub(crate) fn advance<'a>(&mut self, receipts: &'a [Receipt]) -> Option<(&'a Log, LogPosition)> {
        let (mut transaction, mut position, index) = self.0;
        loop {
            let receipt = receipts.get(transaction)?;
            if let Some(log) = receipt.logs.get(position) {
                self.0 = (transaction, position.saturating_add(1), index.saturating_add(1));
                return Some((log, (transaction, position, index)));
            }
            (transaction, position) = (transaction.saturating_add(1), 0);
        }
    }
}

/// A log of a block with everything around it.
pub(crate) fn log_json<'a>(block: &RecoveredBlock, receipts: &'a [Receipt], at: LogPosition) -> LogJson<'a> {
    let (transaction, position, index) = at;
    LogJson {
        log: &receipts[transaction].logs[position],
        place: Place::of(block, transaction as u64),
        transaction_hash: *block.block.body.transactions[transaction].tx_hash(),
        index,
    }
}

/// Positions of the matching logs.
pub(crate) fn matching(query: &LogQuery, receipts: &[Receipt]) -> Vec<LogPosition> {
    let all = receipts.iter().enumerate().flat_map(|(transaction, receipt)| {
        receipt.logs.iter().enumerate().map(move |(at, log)| (transaction, at, log))
    });
    all.zip(0..).filter(|((_, _, log), _)| query.matches(log)).map(|((t, at, _), index)| (t, at, index)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_at_the_limit_passes_and_one_past_it_is_refused() {
        assert!(check_range(1, 100, 100).is_ok());
        assert_eq!(check_range(0, 100, 100).unwrap_err().code(), -32005);
        assert!(check_range(0, u64::MAX, u64::MAX).is_err());
    }
}
