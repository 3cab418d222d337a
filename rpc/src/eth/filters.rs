//! The methods of polling filters ([`crate::filters`]).
use super::logs;
use crate::{
    RpcError,
    api::{Api, Json, Module, heavy, json, light},
    clients::{Budget, Share},
    convert::Quantity,
    filters::{Filter, Kind, News, Telling},
    log_query::Blocks,
    params::{Arguments, Number},
};
use alloy_primitives::{B256, U256};
use jsonrpsee::server::RegisterMethodError;
use pervade_storage::StorageError;

pub(super) fn register(module: &mut Module) -> Result<(), RegisterMethodError> {
    light(module, "eth_newFilter", 1, |api, arguments| {
        let query = logs::query(arguments)?;
        if let Blocks::Hash(_) = query.blocks {
            return Err(RpcError::argument(0, "a filter watches a range of blocks, not one block's hash"));
        }
        if query.clamp(0, u64::MAX).is_none() {
            return Err(RpcError::InvalidParams { reason: "invalid block range params" });
        }
        install(api, arguments, Kind::Logs(Box::new(query)))
    })?;
    light(module, "eth_newBlockFilter", 0, |api, arguments| install(api, arguments, Kind::Blocks))?;
    // geth takes a flag for full transactions.
    light(module, "eth_newPendingTransactionFilter", 1, |api, arguments| {
        let full = arguments.optional::<bool>(0)?.unwrap_or(false);
        install(api, arguments, Kind::Transactions { feed: api.pool().subscribe(), full })
    })?;
    light(module, "eth_uninstallFilter", 1, |api, arguments| json(&api.filters.remove(id(arguments)?)))?;
    heavy(module, "eth_getFilterChanges", 1, changes)?;
    heavy(module, "eth_getFilterLogs", 1, |api, arguments| {
        let id = id(arguments)?;
        match api.filters.read(id, |filter| filter.query())? {
            Some(query) => logs::logs(api, &query),
            None => Err(RpcError::NotALogFilter),
        }
    })
}

fn id(arguments: &Arguments<'_>) -> Result<U256, RpcError> {
    Ok(arguments.required::<Number>(0)?.0)
}

fn install(api: &Api, arguments: &Arguments<'_>, kind: Kind) -> Result<Json, RpcError> {
    let bytes = kind.bytes();
    let take = || -> Result<[Option<Share>; 2], RpcError> {
        Ok([arguments.take(Budget::Filters, 1)?, arguments.take(Budget::FilterBytes, bytes)?])
    };
    let shares = take().or_else(|_| {
        // Those that nobody asks for any more make room.
        api.filters.make_room();
        take()
    })?;
    let next = api.storage().head().number().saturating_add(1);
    json(&Quantity(api.filters.install(Filter::new(kind, next, shares))))
}

fn changes(api: &Api, arguments: &Arguments<'_>) -> Result<Json, RpcError> {
    let head = api.storage().head().number();
    let blocks_max = api.limits.log_blocks_max.max(1);
    let id = id(arguments)?;
    // What was read is marked as read under the lock, so that two polls at once do not both get it.
    let news = api.filters.read(id, |filter| filter.news(head, blocks_max))?;
    match news {
        News::Blocks { first, last } => {
            let hashes: Result<Vec<B256>, RpcError> =
                (first..=last).map(|number| api.storage().block_hash(number)?.ok_or(RpcError::UnknownBlock)).collect();
            json(&hashes?)
        }
        News::Logs { query, first, last } => {
            let mut telling = Telling { filters: &api.filters, id, next: first };
            let told = logs::logs_that_fit(api, &query, first, last);
            telling.next = match &told {
                Ok((_, done)) => done.saturating_add(1),
                // Blocks that the node let go do not come back: the next poll goes on with those that there are.
                Err(RpcError::Storage(StorageError::BlockNotKept { .. })) => api.storage().first_block().max(first),
                Err(_) => first,
            };
            told.map(|(logs, _)| logs)
        }
        News::Transactions { transactions, full: false } => {
            json(&transactions.iter().map(|tx| tx.hash).collect::<Vec<_>>())
        }
        News::Transactions { transactions, full: true } => {
            let full = transactions.iter().map(|tx| crate::convert::TransactionJson {
                transaction: &tx.transaction,
                sender: tx.sender,
                place: None,
            });
            json(&full.collect::<Vec<_>>())
        }
        News::Nothing => json::<[B256]>(&[]),
    }
}
