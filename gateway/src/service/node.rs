//! [`NodeRpc`]: the way to a node's JSON-RPC, over HTTP or inside its process.
use super::limits::{NODE_ANSWER_BYTES_MAX, NODE_ANSWER_TIME, POLL};
use crate::{GatewayError, error::innermost};
use async_trait::async_trait;
use jsonrpsee::{
    core::{ClientError, client::ClientT},
    http_client::HttpClient,
    types::{ErrorObject, Response, ResponsePayload},
};
use serde_json::{Value, value::RawValue};

/// A node's JSON-RPC.
#[async_trait]
pub trait NodeRpc: Send + Sync + 'static {
    /// Calls a method with a list of parameters.
    ///
    /// # Errors
    /// [`GatewayError::Node`] without an answer; [`GatewayError::Refused`] for an error object.
    async fn call(&self, method: &'static str, params: Value) -> Result<Box<RawValue>, GatewayError>;

    /// Waits until there may be news, or for a while.
    async fn news(&self);
}

/// A node that is asked over HTTP.
#[derive(Debug, Clone)]
pub struct HttpNode {
    url: String,
    client: HttpClient,
}

impl HttpNode {
    /// The node at `url`, `http://host:port`.
    ///
    /// # Errors
    /// [`GatewayError::Node`] if that is no such URL.
    pub fn new(url: impl Into<String>) -> Result<Self, GatewayError> {
        let url = url.into();
        let client = HttpClient::builder().request_timeout(NODE_ANSWER_TIME).max_response_size(NODE_ANSWER_BYTES_MAX);
        let failed = |error| GatewayError::Node { method: "connect", reason: format!("{url}: {error}") };
        Ok(Self { client: client.build(&url).map_err(failed)?, url })
    }
}

#[async_trait]
impl NodeRpc for HttpNode {
    async fn call(&self, method: &'static str, params: Value) -> Result<Box<RawValue>, GatewayError> {
        let params = match params {
            Value::Array(list) => list,
            one => vec![one],
        };
        self.client.request(method, params).await.map_err(|error| match error {
            ClientError::Call(error) => refused(method, &error),
            error => {
                let advice = "is the node running, and does it serve HTTP (--http) there?";
                GatewayError::Node { method, reason: format!("{}: {}: {advice}", self.url, innermost(&error)) }
            }
        })
    }

    async fn news(&self) {
        tokio::time::sleep(POLL).await;
    }
}

/// The result in an answer of JSON-RPC.
///
/// # Errors
/// [`GatewayError::Refused`] if it is an error.
pub fn result(method: &'static str, answer: &RawValue) -> Result<Box<RawValue>, GatewayError> {
    let answer = serde_json::from_str::<Response<'_, Box<RawValue>>>(answer.get());
    match answer.map_err(|error| GatewayError::Node { method, reason: error.to_string() })?.payload {
        ResponsePayload::Success(result) => Ok(result.into_owned()),
        ResponsePayload::Error(error) => Err(refused(method, &error)),
    }
}

fn refused(method: &'static str, error: &ErrorObject<'_>) -> GatewayError {
    GatewayError::Refused { method, code: error.code().into(), message: error.message().to_owned() }
}
