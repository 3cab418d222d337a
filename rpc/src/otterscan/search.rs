//! Searches an account's transactions, and lists them newest first.
use super::{
    address,
    blocks::{number, transaction_json},
};
use crate::{
    RpcError,
    api::{Api, Json, Module, heavy, json},
    eth::receipts_json,
    limits::OTTERSCAN_PAGE_MAX,
    params::Arguments,
};
use jsonrpsee::server::RegisterMethodError;
use pervade_storage::{Direction, Involvement, RecoveredBlock};
use serde_json::{Value, json as value};
use std::time::Instant;

pub(super) fn register(module: &mut Module) -> Result<(), RegisterMethodError> {
    heavy(module, "ots_searchTransactionsBefore", 3, |api, arguments| {
        let before = number(arguments, 1)? as u64;
        let newest = before.checked_sub(1).unwrap_or(u64::MAX);
        let (mut pages, ended) = search(api, arguments, newest, Direction::Backward)?;
        pages.iter_mut().for_each(|page| page.reverse());
        page_response(pages, before == 0, ended)
    })?;
    heavy(module, "ots_searchTransactionsAfter", 3, |api, arguments| {
        let after = number(arguments, 1)? as u64;
        let first = if after == 0 { 0 } else { after.saturating_add(1) };
        let (mut pages, ended) = search(api, arguments, first, Direction::Forward)?;
        pages.reverse();
        pages.iter_mut().for_each(|page| page.reverse());
        page_response(pages, ended, after == 0)
    })
}

/// A serialized transaction and its receipt.
type TransactionWithReceipt = (Value, Value);

/// Collects the transactions that an account sent, received or was created by, grouped by block, until a page is full.
/// Blocks are not split. The flag is `true` if no further block has any.
fn search(
    api: &Api,
    arguments: &Arguments<'_>,
    from: u64,
    direction: Direction,
) -> Result<(Vec<Vec<TransactionWithReceipt>>, bool), RpcError> {
    let wanted = Involvement::Any(address(arguments)?);
    let size = number(arguments, 2)?.min(OTTERSCAN_PAGE_MAX);
    let started = Instant::now();
    let mut pages = Vec::new();
    let mut count = 0;
    for number in api.storage().blocks_with_account(wanted, from, direction)? {
        let number = number?;
        if started.elapsed() > api.limits.call_time_max {
            let reason =
                format!("search timed out at block {number}, which the index by account lacks; try again later");
            return if pages.is_empty() { Err(RpcError::Execution { reason }) } else { Ok((pages, false)) };
        }
        let Some(block) = api.storage().block(number)? else { continue };
        let positions = positions_of(&block, wanted);
        if positions.is_empty() {
            continue;
        }
        if count >= size {
            return Ok((pages, false));
        }
        count += positions.len();
        pages.push(serialize(api, &block, positions)?);
    }
    Ok((pages, true))
}

/// Returns the positions of the transactions in which an account has a part.
fn positions_of(block: &RecoveredBlock, wanted: Involvement) -> Vec<usize> {
    let concerns = |position: &usize| {
        let transaction = &block.block.body.transactions[*position];
        Involvement::in_transaction(transaction, block.senders[*position]).any(|part| part == wanted)
    };
    (0..block.senders.len()).filter(concerns).collect()
}

fn serialize(
    api: &Api,
    block: &RecoveredBlock,
    positions: Vec<usize>,
) -> Result<Vec<TransactionWithReceipt>, RpcError> {
    let receipts = receipts_json(api, block, |position| positions.binary_search(&position).is_ok())?;
    let receipts: Vec<Value> = serde_json::from_str(receipts.get())?;
    let found = positions.into_iter().zip(receipts);
    found
        .map(|(position, mut receipt)| {
            receipt["timestamp"] = value!(block.header().timestamp);
            Ok((transaction_json(api, block, position)?, receipt))
        })
        .collect()
}

fn page_response(pages: Vec<Vec<TransactionWithReceipt>>, first_page: bool, last_page: bool) -> Result<Json, RpcError> {
    let (txs, receipts): (Vec<Value>, Vec<Value>) = pages.into_iter().flatten().unzip();
    json(&value!({ "txs": txs, "receipts": receipts, "firstPage": first_page, "lastPage": last_page }))
}
