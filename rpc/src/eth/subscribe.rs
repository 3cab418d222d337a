//! `eth_subscribe`: new heads, logs and pooled transactions over a WebSocket.
use super::logs::{LogCursor, LogPosition, log_json};
use crate::{
    RpcError,
    api::{Api, Json, Module, json, subscription},
    convert::{HeaderJson, TransactionJson},
    log_query::{Blocks, LogArguments, LogQuery},
    params::{Arguments, Text},
    subscription::{End, Lag, Subscriber, ended, once, serve},
};
use jsonrpsee::{
    Extensions, PendingSubscriptionSink,
    server::RegisterMethodError,
    types::{ErrorObjectOwned, Params},
};
use pervade_storage::ExecutedBlock;
use pervade_txpool::PooledTransaction;
use std::sync::Arc;

pub(super) fn register(module: &mut Module) -> Result<(), RegisterMethodError> {
    subscription(module, ["eth_subscribe", "eth_subscription", "eth_unsubscribe"], subscribe)
}

enum Kind {
    Heads,
    Logs(LogQuery),
    Transactions {
        full: bool,
    },
    /// Never tells anything: the node is never behind.
    Syncing,
}

fn kind(params: &Params<'_>) -> Result<Kind, RpcError> {
    let arguments = Arguments::new(params, 2)?;
    let Text(kind) = arguments.required(0)?;
    Ok(match &*kind {
        "newHeads" => Kind::Heads,
        "logs" => {
            let query = LogQuery::new(arguments.optional::<LogArguments>(1)?.unwrap_or_default())?;
            if let Blocks::Hash(_) = query.blocks {
                return Err(RpcError::argument(1, "a subscription watches new blocks, not one block's hash"));
            }
            Kind::Logs(query)
        }
        "newPendingTransactions" => Kind::Transactions { full: arguments.optional(1)?.unwrap_or(false) },
        "syncing" => Kind::Syncing,
        _ => return Err(RpcError::UnknownSubscription { kind: kind.into_owned(), namespace: "eth" }),
    })
}

async fn subscribe(params: Params<'static>, pending: PendingSubscriptionSink, api: Arc<Api>, extensions: Extensions) {
    let (kind, subscriber) = match kind(&params).and_then(|kind| Ok((kind, Subscriber::new(&extensions)?))) {
        Ok(admitted) => admitted,
        Err(error) => return pending.reject(ErrorObjectOwned::from(error)).await,
    };
    // The feed begins before the client knows of it: nothing between the two is lost.
    let heads = api.context.heads.subscribe();
    let transactions = api.pool().subscribe();
    let Ok(sink) = pending.accept().await else { return };
    let time_max = api.limits.ws_send_time_max;
    let end = match kind {
        Kind::Heads => serve(&sink, &subscriber, time_max, heads, Lag::Ends, once, |head, ()| header(head)).await,
        Kind::Logs(query) => {
            let next = move |head: &ExecutedBlock, cursor: &mut LogCursor| Ok(next_log(&query, head, cursor));
            let write = |head: &ExecutedBlock, at| json(&log_json(&head.block, &head.receipts, at));
            serve(&sink, &subscriber, time_max, heads, Lag::Ends, next, write).await
        }
        Kind::Transactions { full } => {
            drop(heads);
            let write = move |pooled: &PooledTransaction, ()| transaction(pooled, full);
            serve(&sink, &subscriber, time_max, transactions, Lag::Skips, once, write).await
        }
        Kind::Syncing => {
            sink.closed().await;
            End::Closed
        }
    };
    ended(&sink, &end);
}

fn header(head: &ExecutedBlock) -> Result<Json, RpcError> {
    json(&HeaderJson { header: head.block.header(), hash: head.block.hash })
}

fn transaction(pooled: &PooledTransaction, full: bool) -> Result<Json, RpcError> {
    if full {
        json(&TransactionJson { transaction: &pooled.transaction, sender: pooled.sender, place: None })
    } else {
        json(&pooled.hash)
    }
}

/// The next log of a block that a query asks for.
fn next_log(query: &LogQuery, head: &ExecutedBlock, cursor: &mut LogCursor) -> Option<LogPosition> {
    let header = head.block.header();
    let can_match = || query.clamp(header.number, header.number).is_some() && query.can_match(&header.logs_bloom);
    if *cursor == LogCursor::default() && !can_match() {
        return None;
    }
    loop {
        let (log, at) = cursor.advance(&head.receipts)?;
        if query.matches(log) {
            return Some(at);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kinds_and_their_arguments() {
        let of = |text| kind(&Params::new(Some(text)));
        assert!(matches!(of("[\"newHeads\"]"), Ok(Kind::Heads)));
        assert!(matches!(of("[\"newPendingTransactions\", true]"), Ok(Kind::Transactions { full: true })));
        assert!(matches!(of("[\"logs\", {\"topics\":[null]}]"), Ok(Kind::Logs(_))));
        assert!(matches!(of("[\"logs\"]"), Ok(Kind::Logs(_))));
        assert_eq!(of("[\"newTails\"]").err().unwrap().code(), -32601);
        for wrong in ["[]", "[5]", "[\"logs\", 5]", "[\"newPendingTransactions\", \"yes\"]", "{}", "[\"logs\",{},{}]"] {
            assert_eq!(of(wrong).err().unwrap().code(), -32602, "{wrong}");
        }
    }
}
