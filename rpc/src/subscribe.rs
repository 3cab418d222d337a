//! `pervade_subscribe`: observations as the canonical index gets them, and what becomes of requests, over a WebSocket.
use crate::{
    ObservedBlock, RpcError,
    api::{Api, Module, json, subscription},
    convert::Quantity,
    eth::LogCursor,
    observations::{Entries, FilterArguments, fits},
    params::{Arguments, Number, Text},
    subscription::{Lag, Subscriber, ended, serve},
    things::{STATUSES, named},
};
use alloy_primitives::{Address, B256, U256};
use jsonrpsee::{
    Extensions, PendingSubscriptionSink,
    server::RegisterMethodError,
    types::{ErrorObjectOwned, Params},
};
use pervade_contracts::{RequestEvent, request_event};
use pervade_evm_ext::things;
use pervade_storage::{ExecutedBlock, ObservationFilter, ObservationRecord, StorageError};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, sync::Arc};

pub(crate) fn register(module: &mut Module) -> Result<(), RegisterMethodError> {
    subscription(module, ["pervade_subscribe", "pervade_subscription", "pervade_unsubscribe"], subscribe)
}

enum Kind {
    Observations(ObservationFilter),
    Requests(RequestFilter),
}

/// Which requests: every criterion that is given must hold.
#[derive(Deserialize, Default)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
struct RequestFilter {
    request_id: Option<Number>,
    thing: Option<B256>,
    requester: Option<Address>,
}

fn kind(params: &Params<'_>) -> Result<Kind, RpcError> {
    let arguments = Arguments::new(params, 2)?;
    let Text(kind) = arguments.required(0)?;
    Ok(match &*kind {
        "observations" => Kind::Observations(arguments.optional::<FilterArguments>(1)?.unwrap_or_default().check(1)?),
        "requests" => Kind::Requests(arguments.optional(1)?.unwrap_or_default()),
        _ => return Err(RpcError::UnknownSubscription { kind: kind.into_owned(), namespace: "pervade" }),
    })
}

async fn subscribe(params: Params<'static>, pending: PendingSubscriptionSink, api: Arc<Api>, extensions: Extensions) {
    let (kind, subscriber) = match kind(&params).and_then(|kind| Ok((kind, Subscriber::new(&extensions)?))) {
        Ok(admitted) => admitted,
        Err(error) => return pending.reject(ErrorObjectOwned::from(error)).await,
    };
    // The feed begins before the client knows of it: nothing between the two is lost.
    let (heads, observed) = (api.context.heads.subscribe(), api.context.observed.subscribe());
    let Ok(sink) = pending.accept().await else { return };
    let time_max = api.limits.ws_send_time_max;
    let end = match kind {
        Kind::Observations(filter) => {
            drop(heads);
            let mut entries = Entries::default();
            let next = move |block: &Arc<ObservedBlock>, place: &mut usize| Ok(next_observation(&filter, block, place));
            let write = move |block: &Arc<ObservedBlock>, record: ObservationRecord| {
                json(&entries.entry(&api, block.number, &record)?)
            };
            serve(&sink, &subscriber, time_max, observed, Lag::Ends, next, write).await
        }
        Kind::Requests(filter) => {
            drop(observed);
            let next = move |head: &ExecutedBlock, told: &mut Told| next_request(&api, &filter, head, told);
            let write = |_: &ExecutedBlock, event: RequestEventJson| json(&event);
            serve(&sink, &subscriber, time_max, heads, Lag::Ends, next, write).await
        }
    };
    ended(&sink, &end);
}

/// The next observation of a block that fits, from `place` on.
fn next_observation(filter: &ObservationFilter, block: &ObservedBlock, place: &mut usize) -> Option<ObservationRecord> {
    let mut rest = block.observations.iter().enumerate().skip(*place);
    let (at, record) = rest.find(|(_, record)| fits(filter, record))?;
    *place = at.saturating_add(1);
    Some(record.clone())
}

/// A request was made, or came to another status.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct RequestEventJson {
    request_id: Quantity<U256>,
    thing: Option<B256>,
    requester: Option<Address>,
    status: &'static str,
    code: u16,
    result_hash: B256,
    block_number: Quantity<u64>,
    block_hash: B256,
    transaction_hash: B256,
    log_index: Quantity<u64>,
}

/// How far a block's requests are told.
#[derive(Default)]
struct Told {
    logs: LogCursor,
    /// Thing and requester of those that were there.
    parties: BTreeMap<U256, Option<(B256, Address)>>,
}

/// The next event of a block that fits.
fn next_request(
    api: &Api,
    filter: &RequestFilter,
    head: &ExecutedBlock,
    told: &mut Told,
) -> Result<Option<RequestEventJson>, RpcError> {
    while let Some((log, (transaction, _, index))) = told.logs.advance(&head.receipts) {
        let Some(event) = request_event(log) else { continue };
        if filter.request_id.is_some_and(|Number(id)| id != event.request_id) {
            continue;
        }
        let parties = told.parties_of(api, head.block.number(), &event)?;
        let (thing, requester) = (parties.map(|parties| parties.0), parties.map(|parties| parties.1));
        if filter.thing.is_some() && filter.thing != thing {
            continue;
        }
        if filter.requester.is_some() && filter.requester != requester {
            continue;
        }
        let Some(transaction) = head.block.block.body.transactions.get(transaction) else { continue };
        return Ok(Some(RequestEventJson {
            request_id: Quantity(event.request_id),
            thing,
            requester,
            status: named(&STATUSES, event.status),
            code: event.code,
            result_hash: event.result_hash,
            block_number: Quantity(head.block.number()),
            block_hash: head.block.hash,
            transaction_hash: *transaction.tx_hash(),
            log_index: Quantity(index),
        }));
    }
    Ok(None)
}

impl Told {
    /// `None`: the state does not have the request any more.
    fn parties_of(
        &mut self,
        api: &Api,
        number: u64,
        event: &RequestEvent,
    ) -> Result<Option<(B256, Address)>, RpcError> {
        if let Some(made) = event.made {
            self.parties.insert(event.request_id, Some(made));
            return Ok(Some(made));
        }
        if let Some(known) = self.parties.get(&event.request_id) {
            return Ok(*known);
        }
        let view = match api.storage().view_at(number) {
            // In a short window the state may be gone already.
            Err(StorageError::Pruned { .. }) => return Ok(None),
            view => view?,
        };
        let found = things::request(api.spec(), &view, number, event.request_id)?;
        let parties = found.map(|found| (found.thing, found.requester));
        self.parties.insert(event.request_id, parties);
        Ok(parties)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kinds_and_their_arguments() {
        let of = |text| kind(&Params::new(Some(text)));
        assert!(matches!(of("[\"observations\"]"), Ok(Kind::Observations(_))));
        assert!(matches!(of("[\"requests\", {\"requestId\":\"0x1\"}]"), Ok(Kind::Requests(_))));
        assert!(matches!(of("[\"requests\"]"), Ok(Kind::Requests(_))));
        assert_eq!(of("[\"newHeads\"]").err().unwrap().code(), -32601);
        for wrong in ["[]", "[\"requests\", {\"id\":1}]", "[\"observations\", 5]", "[\"observations\",{},{}]"] {
            assert_eq!(of(wrong).err().unwrap().code(), -32602, "{wrong}");
        }
    }
}
