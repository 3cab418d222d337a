//! The paginated methods for the explorer, which work on a chain of any length.
//!
//! `pervade_getLogs` is a variant of `eth_getLogs` that searches the whole chain, newest first. `pervade_getThings`
//! lists the registered things, and `pervade_resolveThing` finds one by its ID.
use crate::{
    RpcError,
    activity::pruned_before,
    api::{Api, Json, Module, heavy, json},
    convert::Quantity,
    eth::{LogArguments, LogQuery, log_json},
    limits::LOG_BYTES_MAX,
    params::{Arguments, Number, Number64},
};
use alloy_primitives::{Address, B256, U256};
use jsonrpsee::server::RegisterMethodError;
use pervade_history::browse::{self, ThingQuery};
use serde::{Deserialize, Serialize, de::IgnoredAny};
use serde_json::value::{RawValue, to_raw_value};
use std::collections::BTreeMap;

/// The maximum number of logs per page.
const LOGS_MAX: u64 = 256;
/// The fields of the filter of `pervade_getLogs`.
const LOG_FIELDS: [&str; 4] = ["address", "topics", "cursor", "limit"];

pub(crate) fn register(module: &mut Module) -> Result<(), RegisterMethodError> {
    heavy(module, "pervade_getLogs", 1, logs)?;
    heavy(module, "pervade_resolveThing", 3, resolve_thing)?;
    heavy(module, "pervade_getThings", 1, things)
}

/// The pagination fields, which are added to the filter of `eth_getLogs`.
#[derive(Deserialize, Default)]
#[serde(default)]
struct PageArguments {
    cursor: Option<Number>,
    limit: Option<Number64>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct LogPageJson {
    logs: Vec<Box<RawValue>>,
    /// The cursor of the next page, or `null` on the last page.
    next: Option<Quantity<U256>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pruned_before: Option<Quantity<u64>>,
}

fn logs(api: &Api, arguments: &Arguments<'_>) -> Result<Json, RpcError> {
    let query = LogQuery::new(arguments.required::<LogArguments>(0)?.without_others())?;
    if query.names_blocks() {
        return Err(RpcError::InvalidParams {
            reason: "pervade_getLogs searches the whole chain; use a cursor instead of a block range",
        });
    }
    let fields: BTreeMap<String, Option<IgnoredAny>> = arguments.required(0)?;
    // Clients that build the filter of `eth_getLogs` can send its other fields as `null`.
    if let Some((name, _)) = fields.iter().find(|(name, value)| value.is_some() && !LOG_FIELDS.contains(&name.as_str()))
    {
        let reason = format!("unknown field `{name}`, expected one of {}", LOG_FIELDS.join(", "));
        return Err(RpcError::argument(0, reason));
    }
    let PageArguments { cursor, limit } = arguments.required(0)?;
    let limit = limit.map_or(LOGS_MAX, |Number64(limit)| limit.clamp(1, LOGS_MAX));
    let mut logs = Vec::new();
    let mut bytes = 0;
    let cursor = cursor.map(|Number(cursor)| cursor);
    let next = browse::walk(&api.history, &query.filter, cursor, |block, receipts, at| {
        let log = to_raw_value(&log_json(block, receipts, at))?;
        bytes += log.get().len();
        logs.push(log);
        // A log can be megabytes in size, so the page can also end at the byte limit.
        Ok((logs.len() as u64) < limit && bytes < LOG_BYTES_MAX)
    })?;
    json(&LogPageJson { logs, next: next.map(|cursor| Quantity(cursor.cursor())), pruned_before: pruned_before(api) })
}

fn resolve_thing(api: &Api, arguments: &Arguments<'_>) -> Result<Json, RpcError> {
    let id: String = arguments.required(0)?;
    let owner: Option<Address> = arguments.optional(1)?;
    let mut found = browse::things_with_id(&api.history, &id, owner, arguments.has_private_role())?;
    if found.is_empty() && arguments.optional(2)?.unwrap_or(false) {
        found = browse::retired_with_id(&api.history, &id, owner, arguments.has_private_role())?;
    }
    let may_be_private = found.is_empty() && arguments.has_private_role() && api.history.private.is_none();
    match browse::only_thing(&found, &id, owner) {
        Err(pervade_history::HistoryError::InvalidArgument { index, reason }) if may_be_private => {
            let note = "this node cannot search private devices, because its private store is not open; see its log";
            Err(RpcError::argument(index, format!("{reason}; {note}")))
        }
        thing => json(&thing?),
    }
}

#[derive(Deserialize, Default)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
struct ThingFilter {
    /// Lists the devices that the node holds of this private stream, instead of registered things.
    private_stream: Option<B256>,
    /// Lists the private streams of this account instead.
    private_owner: Option<Address>,
    /// Matches the things that this account currently owns.
    owner: Option<Address>,
    /// Matches the instances of this public fleet.
    fleet: Option<B256>,
    /// Matches the things with exactly this ID.
    id: Option<String>,
    /// Matches the things whose ID contains this string, ignoring case.
    text: Option<String>,
    cursor: Option<Number>,
    limit: Option<Number64>,
}

fn things(api: &Api, arguments: &Arguments<'_>) -> Result<Json, RpcError> {
    let ThingFilter { private_stream, private_owner, owner, fleet, id, text, cursor, limit } =
        arguments.optional(0)?.unwrap_or_default();
    let cursor = cursor.map(|Number(cursor)| cursor);
    let limit = limit.map(|Number64(limit)| limit);
    let query = ThingQuery { owner, gateway: None, fleet, id, text, cursor, limit };
    json(&match (private_stream, private_owner) {
        (Some(stream), _) => browse::private_page(&api.history, arguments.has_private_role(), stream, &query)?,
        (None, Some(owner)) => browse::private_streams(&api.history, owner, &query)?,
        (None, None) => browse::page(&api.history, query)?,
    })
}
