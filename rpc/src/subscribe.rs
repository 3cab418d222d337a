//! `pervade_subscribe`, which streams indexed observations and request status changes over a WebSocket.
use crate::{
    ObservedBlock, RpcError,
    api::{Api, Json, Module, json, subscription},
    convert::Quantity,
    eth::LogCursor,
    observations::subscription_filter,
    params::{Arguments, Number, Text},
    roles::has_private_role,
    subscription::{LagPolicy, Subscriber, SubscriptionEnd, log_end, serve},
};
use alloy_primitives::{Address, B256, U256};
use jsonrpsee::{
    Extensions, PendingSubscriptionSink, SubscriptionSink,
    server::RegisterMethodError,
    types::{ErrorObjectOwned, Params},
};
use pervade_contracts::{RequestEvent, request_event};
use pervade_evm_ext::things;
use pervade_history::{
    HistoryError,
    filters::check_sources_and_fleets,
    observations::{EntryBuilder, skipped_gaps},
    private::{PrivateSubscription, Selection, SubscriptionPage},
};
use pervade_rpc_types::{HistoryGap, RequestStatus};
use pervade_storage::{ExecutedBlock, ObservationFilter, ObservationRecord, Storage, StorageError};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, sync::Arc, vec};

pub(crate) fn register(module: &mut Module) -> Result<(), RegisterMethodError> {
    subscription(module, ["pervade_subscribe", "pervade_subscription", "pervade_unsubscribe"], subscribe)
}

enum PervadeSubscription {
    Observations { filter: ObservationFilter, is_private: bool },
    Requests(RequestFilter),
}

/// A request filter. Every given criterion must match.
#[derive(Deserialize, Default)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
struct RequestFilter {
    request_id: Option<Number>,
    thing: Option<B256>,
    requester: Option<Address>,
}

fn kind(params: &Params<'_>) -> Result<PervadeSubscription, RpcError> {
    let arguments = Arguments::new(params, 2)?;
    let Text(kind) = arguments.required(0)?;
    Ok(match &*kind {
        "observations" => {
            let (filter, is_private) = subscription_filter(&arguments, 1)?;
            PervadeSubscription::Observations { filter, is_private }
        }
        "requests" => PervadeSubscription::Requests(arguments.optional(1)?.unwrap_or_default()),
        _ => return Err(RpcError::UnknownSubscription { kind: kind.into_owned(), namespace: "pervade" }),
    })
}

async fn subscribe(params: Params<'static>, pending: PendingSubscriptionSink, api: Arc<Api>, extensions: Extensions) {
    let (kind, subscriber) = match kind(&params).and_then(|kind| Ok((kind, Subscriber::new(&extensions)?))) {
        Ok(admitted) => admitted,
        Err(error) => return pending.reject(ErrorObjectOwned::from(error)).await,
    };

    // Subscribe to the feeds before accepting, so that nothing is missed in between.
    let heads = api.context.heads.subscribe();
    let observed = api.context.observed.subscribe();
    let private = match private_subscription(&api, &kind, &subscriber, has_private_role(&extensions)).await {
        Ok(private) => private,
        Err(error) => return pending.reject(ErrorObjectOwned::from(error)).await,
    };

    let Ok(sink) = pending.accept().await else { return };
    if let Some(private) = private {
        drop((heads, observed));
        return log_end(&sink, &serve_private(private, api, &sink, &subscriber).await);
    }

    let time_max = api.limits.ws_send_time_max;
    let end = match kind {
        PervadeSubscription::Observations { filter, .. } => {
            drop(heads);
            let mut entries = EntryBuilder::default();
            let storage = api.storage().clone();
            let next = move |block: &Arc<ObservedBlock>, cursor: &mut ObservationCursor| {
                cursor.advance(&storage, &filter, block)
            };
            let write = move |block: &Arc<ObservedBlock>, event: ObservationEvent| match event {
                ObservationEvent::Gap(gap) => gap_json(&gap),
                ObservationEvent::Observation(record) => json(&entries.entry(&api.history, block.number, &record)?),
            };
            serve(&sink, &subscriber, time_max, observed, LagPolicy::Ends, next, write).await
        }
        PervadeSubscription::Requests(filter) => {
            drop(observed);
            let next =
                move |head: &ExecutedBlock, cursor: &mut RequestCursor| next_request(&api, &filter, head, cursor);
            let write = |_: &ExecutedBlock, event: RequestEventJson| json(&event);
            serve(&sink, &subscriber, time_max, heads, LagPolicy::Ends, next, write).await
        }
    };
    log_end(&sink, &end);
}

/// Checks the names in a filter, and starts a subscription to a private stream if the filter names one.
async fn private_subscription(
    api: &Arc<Api>,
    kind: &PervadeSubscription,
    subscriber: &Subscriber,
    has_private_role: bool,
) -> Result<Option<PrivateSubscription>, RpcError> {
    let PervadeSubscription::Observations { filter, is_private } = kind else { return Ok(None) };
    check_sources_and_fleets(&api.history, 1, &filter.sources, &filter.fleets, has_private_role)?;
    let Some(selection) = Selection::of(&api.history, filter, has_private_role, *is_private)? else { return Ok(None) };
    let shared = api.clone();
    let start = move || Ok(PrivateSubscription::new(&shared.history, has_private_role, selection)?);
    api.heavy.run(subscriber.caller(), start).await.map(Some)
}

/// Sends the notifications of a private stream until either side closes.
async fn serve_private(
    mut subscription: PrivateSubscription,
    api: Arc<Api>,
    sink: &SubscriptionSink,
    subscriber: &Subscriber,
) -> SubscriptionEnd {
    let Some(mut progress) = api.context.private.as_ref().map(|service| service.progress()) else {
        return SubscriptionEnd::Closed;
    };
    loop {
        progress.mark_unchanged();
        let shared = api.clone();
        let mut next = subscription.clone();
        let read = move || read_private(&shared, &mut next).map(|read| (next, read));
        let has_more = match api.heavy.run(subscriber.caller(), read).await {
            Ok((next, (notifications, has_more))) => {
                subscription = next;
                for notification in notifications {
                    if let Err(end) = subscriber.send(sink, notification, api.limits.ws_send_time_max).await {
                        return end;
                    }
                }
                has_more
            }
            Err(RpcError::Busy | RpcError::History(HistoryError::PrivateBehind)) => false,
            Err(_) => return SubscriptionEnd::Closed,
        };
        let is_open = (has_more && !sink.is_closed())
            || tokio::select! {
                () = sink.closed() => false,
                changed = progress.changed() => changed.is_ok(),
            };
        if !is_open {
            return SubscriptionEnd::Closed;
        }
    }
}

/// Returns the next notifications of a private stream, and whether more are ready.
fn read_private(api: &Api, subscription: &mut PrivateSubscription) -> Result<(Vec<Json>, bool), RpcError> {
    let SubscriptionPage { gaps, entries, has_more } = subscription.read(&api.history)?;
    let gaps = gaps.iter().map(gap_json);
    let notifications = gaps.chain(entries.iter().map(json)).collect::<Result<_, _>>()?;
    Ok((notifications, has_more))
}

fn gap_json(gap: &HistoryGap) -> Result<Json, RpcError> {
    json(&serde_json::json!({ "gap": gap }))
}

/// A notification of a subscription to public observations.
enum ObservationEvent {
    Gap(HistoryGap),
    Observation(ObservationRecord),
}

/// The progress through a block's gaps and observations.
#[derive(Default)]
struct ObservationCursor {
    /// The gaps that are still to be sent, once they have been looked up.
    gaps: Option<vec::IntoIter<HistoryGap>>,
    position: usize,
}

impl ObservationCursor {
    /// Returns the block's next gap that may hide a match, or else its next matching observation.
    fn advance(
        &mut self,
        storage: &Storage,
        filter: &ObservationFilter,
        block: &ObservedBlock,
    ) -> Result<Option<ObservationEvent>, RpcError> {
        if block.has_skipped && self.gaps.is_none() {
            let gaps = skipped_gaps(storage, &filter.sources, &filter.fleets, block.number..=block.number)?;
            self.gaps = Some(gaps.into_iter());
        }
        if let Some(gap) = self.gaps.as_mut().and_then(Iterator::next) {
            return Ok(Some(ObservationEvent::Gap(gap)));
        }

        let mut rest = block.observations.iter().enumerate().skip(self.position);
        let Some((at, record)) = rest.find(|(_, record)| filter.accepts_names(record)) else { return Ok(None) };
        self.position = at.saturating_add(1);
        Ok(Some(ObservationEvent::Observation(record.clone())))
    }
}

/// The notification for a request that was created or changed its status.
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

/// The progress through a block's request events.
#[derive(Default)]
struct RequestCursor {
    logs: LogCursor,
    /// A cache of the thing and the requester of each request seen so far.
    parties: BTreeMap<U256, Option<(B256, Address)>>,
}

/// Returns the block's next matching request event.
fn next_request(
    api: &Api,
    filter: &RequestFilter,
    head: &ExecutedBlock,
    cursor: &mut RequestCursor,
) -> Result<Option<RequestEventJson>, RpcError> {
    while let Some((log, (transaction, _, index))) = cursor.logs.advance(&head.receipts) {
        let Some(event) = request_event(log) else { continue };
        if filter.request_id.is_some_and(|Number(id)| id != event.request_id) {
            continue;
        }
        let parties = cursor.parties_of(api, head.block.number(), &event)?;
        let thing = parties.map(|parties| parties.0);
        let requester = parties.map(|parties| parties.1);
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
            status: RequestStatus::from_abi(event.status).map_or("unknown", RequestStatus::as_str),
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

impl RequestCursor {
    /// Returns a request's thing and requester, or `None` if the state no longer has the request.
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
            // With a short history window, the state may already be pruned.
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
    fn parses_subscription_types_and_arguments() {
        let parse = |text| kind(&Params::new(Some(text)));
        assert!(matches!(parse("[\"observations\"]"), Ok(PervadeSubscription::Observations { .. })));
        assert!(matches!(parse("[\"requests\", {\"requestId\":\"0x1\"}]"), Ok(PervadeSubscription::Requests(_))));
        assert!(matches!(parse("[\"requests\"]"), Ok(PervadeSubscription::Requests(_))));
        assert_eq!(parse("[\"newHeads\"]").err().unwrap().code(), -32601);
        for invalid in ["[]", "[\"requests\", {\"id\":1}]", "[\"observations\", 5]", "[\"observations\",{},{}]"] {
            assert_eq!(parse(invalid).err().unwrap().code(), -32602, "{invalid}");
        }
    }
}
