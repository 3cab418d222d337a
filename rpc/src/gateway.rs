//! The methods through which gateways exchange responses and stream messages, and the status of the embedded gateway.
use crate::{
    GatewayRelay, GatewayResponseStore, RpcError,
    api::{Api, Json, Module, heavy, json, light},
    params::{Arguments, Data, Fixed, Number},
};
use alloy_primitives::{Address, B256, U64, U256};
use jsonrpsee::server::RegisterMethodError;
use pervade_contracts::limits::RELAY_STREAMS_MAX;
use pervade_evm_ext::private::PrivateState;
use pervade_rpc_types::GatewayStreams;
use serde_json::Value;

/// The maximum number of request IDs in one call to `pervade_getResponses`.
const REQUESTS_MAX: usize = 256;
/// The number of private streams that one call to `pervade_getGatewayStreams` examines.
const STREAMS_MAX: usize = 1_024;

pub(crate) fn register(module: &mut Module) -> Result<(), RegisterMethodError> {
    light(module, "pervade_gatewayStatus", 0, |api, _| {
        json(&api.context.gateway.as_ref().map_or(Value::Null, |gateway| gateway.status()))
    })?;
    heavy(module, "pervade_getGatewayStreams", 2, gateway_streams)?;
    heavy(module, "pervade_submitResponse", 1, |api, arguments| {
        let Data(message) = arguments.required(0)?;
        response_store(api)?.submit(message).map_err(invalid_params)?;
        json(&true)
    })?;
    heavy(module, "pervade_getResponses", 1, responses)?;
    heavy(module, "pervade_sendStreamMessage", 1, |api, arguments| {
        let message = arguments.required(0)?;
        relay(api)?.send(&message).map_err(invalid_params)?;
        json(&true)
    })?;
    heavy(module, "pervade_getStreamMessages", 2, stream_messages)
}

fn gateway_streams(api: &Api, arguments: &Arguments<'_>) -> Result<Json, RpcError> {
    let gateway: Address = arguments.required(0)?;
    let skip = arguments.optional::<Number>(1)?.map_or(Ok(0), Number::to_u64).map_err(invalid_params)?;
    let view = api.storage().latest_view();
    // The gateways of a stream do not depend on the time.
    let mut state = PrivateState::new(api.spec(), &view, view.number(), 0);
    let (all, mut streams) = (state.streams(skip)?, Vec::new());
    for stream in all.iter().take(STREAMS_MAX) {
        if state.gateways(*stream)?.contains(&gateway) {
            streams.push(*stream);
        }
    }
    let next = (all.len() > STREAMS_MAX).then(|| U64::from(skip.saturating_add(STREAMS_MAX as u64)));
    json(&GatewayStreams { streams, next })
}

fn relay(api: &Api) -> Result<&dyn GatewayRelay, RpcError> {
    api.context.relay.as_deref().ok_or(invalid_params("this node does not relay stream messages"))
}

fn stream_messages(api: &Api, arguments: &Arguments<'_>) -> Result<Json, RpcError> {
    let streams: Vec<Fixed<32>> = arguments.required(0)?;
    if streams.len() > RELAY_STREAMS_MAX {
        return Err(RpcError::LimitExceeded { what: "stream IDs per call are", limit: RELAY_STREAMS_MAX as u64 });
    }
    let cursor = arguments.optional::<Number>(1)?.map_or(Ok(0), Number::to_u64).map_err(invalid_params)?;
    let streams: Vec<B256> = streams.into_iter().map(B256::from).collect();
    json(&relay(api)?.messages(&streams, cursor))
}

fn response_store(api: &Api) -> Result<&dyn GatewayResponseStore, RpcError> {
    api.context
        .responses
        .as_deref()
        .ok_or(RpcError::InvalidParams { reason: "this node does not relay gateway responses" })
}

fn invalid_params(reason: &'static str) -> RpcError {
    RpcError::InvalidParams { reason }
}

fn responses(api: &Api, arguments: &Arguments<'_>) -> Result<Json, RpcError> {
    let requests: Vec<Number> = arguments.required(0)?;
    if requests.len() > REQUESTS_MAX {
        return Err(RpcError::LimitExceeded { what: "request IDs per call are", limit: REQUESTS_MAX as u64 });
    }
    let requests: Vec<U256> = requests.into_iter().map(|Number(id)| id).collect();
    json(&response_store(api)?.responses(&requests).map_err(invalid_params)?)
}
