//! `pervade_`: what gateways say about requests, and the gateway of this node.
use crate::{
    AnswerBoard, RpcError,
    api::{Api, Json, Module, heavy, json, light},
    params::{Arguments, Data, Number},
};
use alloy_primitives::U256;
use jsonrpsee::server::RegisterMethodError;
use serde_json::Value;

/// Requests in one question for answers.
const REQUESTS_MAX: usize = 256;

pub(crate) fn register(module: &mut Module) -> Result<(), RegisterMethodError> {
    light(module, "pervade_gatewayStatus", 0, |api, _| {
        json(&api.context.gateway.as_ref().map_or(Value::Null, |gateway| gateway.status()))
    })?;
    heavy(module, "pervade_submitAnswer", 1, |api, arguments| {
        let Data(message) = arguments.required(0)?;
        board(api)?.submit(message).map_err(refused)?;
        json(&true)
    })?;
    heavy(module, "pervade_getAnswers", 1, answers)
}

fn board(api: &Api) -> Result<&dyn AnswerBoard, RpcError> {
    api.context.answers.as_deref().ok_or(RpcError::InvalidParams { reason: "answers do not meet on this node" })
}

fn refused(reason: &'static str) -> RpcError {
    RpcError::InvalidParams { reason }
}

fn answers(api: &Api, arguments: &Arguments<'_>) -> Result<Json, RpcError> {
    let requests: Vec<Number> = arguments.required(0)?;
    if requests.len() > REQUESTS_MAX {
        return Err(RpcError::LimitExceeded { what: "requests", limit: REQUESTS_MAX as u64 });
    }
    let requests: Vec<U256> = requests.into_iter().map(|Number(id)| id).collect();
    json(&board(api)?.answers(&requests).map_err(refused)?)
}
