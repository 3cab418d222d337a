//! The methods through which gateways exchange responses, and the status of the embedded gateway.
use crate::{
    GatewayResponseStore, RpcError,
    api::{Api, Json, Module, heavy, json, light},
    params::{Arguments, Data, Number},
};
use alloy_primitives::U256;
use jsonrpsee::server::RegisterMethodError;
use serde_json::Value;

/// The maximum number of request IDs in one call to `pervade_getResponses`.
const REQUESTS_MAX: usize = 256;

pub(crate) fn register(module: &mut Module) -> Result<(), RegisterMethodError> {
    light(module, "pervade_gatewayStatus", 0, |api, _| {
        json(&api.context.gateway.as_ref().map_or(Value::Null, |gateway| gateway.status()))
    })?;
    heavy(module, "pervade_submitResponse", 1, |api, arguments| {
        let Data(message) = arguments.required(0)?;
        response_store(api)?.submit(message).map_err(invalid_params)?;
        json(&true)
    })?;
    heavy(module, "pervade_getResponses", 1, responses)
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
