//! Searches an account's transactions, newest first. There is no index by account, so a search reads the blocks.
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
use alloy_primitives::Address;
use jsonrpsee::server::RegisterMethodError;
use pervade_history::browse::{Involvement, candidate_block};
use serde_json::{Value, json as value};
use std::{iter, time::Instant};

pub(super) fn register(module: &mut Module) -> Result<(), RegisterMethodError> {
    heavy(module, "ots_searchTransactionsBefore", 3, |api, arguments| {
        let before = number(arguments, 1)? as u64;
        let head = api.storage().head().number();
        let newest = if before == 0 { head } else { before.saturating_sub(1).min(head) };
        let account = address(arguments)?;
        let mut next = Some(newest);
        let numbers = iter::from_fn(|| {
            let found = candidate_block(&api.history, account, next?).transpose()?;
            next = found.as_ref().ok().and_then(|number| number.checked_sub(1));
            Some(found.map_err(RpcError::from))
        });
        let (mut pages, ended) = search(api, arguments, numbers)?;
        pages.iter_mut().for_each(|page| page.reverse());
        page_response(pages, before == 0, ended)
    })?;
    heavy(module, "ots_searchTransactionsAfter", 3, |api, arguments| {
        let after = number(arguments, 1)? as u64;
        let first = if after == 0 { 0 } else { after.saturating_add(1) };
        let first = first.max(api.storage().first_block());
        let (mut pages, ended) = search(api, arguments, (first..=api.storage().head().number()).map(Ok))?;
        pages.reverse();
        pages.iter_mut().for_each(|page| page.reverse());
        page_response(pages, ended, after == 0)
    })
}

/// A serialized transaction and its receipt.
type TransactionWithReceipt = (Value, Value);

/// Collects the transactions that an account sent, received or was created by, grouped by block, until a page is full.
/// Blocks are not split. The flag is `true` if the search ran out of blocks.
fn search(
    api: &Api,
    arguments: &Arguments<'_>,
    numbers: impl Iterator<Item = Result<u64, RpcError>>,
) -> Result<(Vec<Vec<TransactionWithReceipt>>, bool), RpcError> {
    let account = address(arguments)?;
    let size = number(arguments, 2)?.min(OTTERSCAN_PAGE_MAX);
    let started = Instant::now();
    let mut pages = Vec::new();
    let mut count = 0;
    for number in numbers {
        let number = number?;
        if count >= size {
            return Ok((pages, false));
        }
        if started.elapsed() > api.limits.call_time_max {
            let reason = format!("search timed out at block {number}; the node has no index by account");
            return if pages.is_empty() { Err(RpcError::Execution { reason }) } else { Ok((pages, false)) };
        }
        let found = in_block(api, number, &account)?;
        if !found.is_empty() {
            count += found.len();
            pages.push(found);
        }
    }
    Ok((pages, true))
}

fn in_block(api: &Api, number: u64, account: &Address) -> Result<Vec<TransactionWithReceipt>, RpcError> {
    let Some(block) = api.storage().block(number)? else { return Ok(Vec::new()) };
    let concerns = |position: usize| {
        let transaction = &block.block.body.transactions[position];
        Involvement::in_transaction(transaction, block.senders[position]).any(|part| part == Involvement::Any(*account))
    };
    let positions: Vec<usize> = (0..block.senders.len()).filter(|position| concerns(*position)).collect();
    if positions.is_empty() {
        return Ok(Vec::new());
    }
    let receipts = receipts_json(api, &block, |position| positions.binary_search(&position).is_ok())?;
    let receipts: Vec<Value> = serde_json::from_str(receipts.get())?;
    let found = positions.into_iter().zip(receipts);
    found
        .map(|(position, mut receipt)| {
            receipt["timestamp"] = value!(block.header().timestamp);
            Ok((transaction_json(api, &block, position)?, receipt))
        })
        .collect()
}

fn page_response(pages: Vec<Vec<TransactionWithReceipt>>, first_page: bool, last_page: bool) -> Result<Json, RpcError> {
    let (txs, receipts): (Vec<Value>, Vec<Value>) = pages.into_iter().flatten().unzip();
    json(&value!({ "txs": txs, "receipts": receipts, "firstPage": first_page, "lastPage": last_page }))
}
