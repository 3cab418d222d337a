//! The gateway's connection to a node's JSON-RPC API, over HTTP or inside the node's process.
use super::limits::{NODE_CALL_TIMEOUT, POLL};
use crate::GatewayError;
use async_trait::async_trait;
use pervade_client::{ClientError, HttpRpcClient};
use serde_json::{Value, value::RawValue};

/// A transport for the gateway's JSON-RPC calls.
#[async_trait]
pub trait NodeRpc: Send + Sync + 'static {
    /// Calls a method with an array of parameters and returns its result.
    ///
    /// # Errors
    /// Returns [`GatewayError::Node`] if there is no valid response, and [`GatewayError::Rpc`] if the response is an
    /// error.
    async fn call(&self, method: &'static str, params: Value) -> Result<Box<RawValue>, GatewayError>;

    /// Waits until the node may have a new block or a new gateway response. It can return spuriously.
    async fn wait_for_activity(&self);
}

/// Returns a transport to the node at `url`, which has the form `http://host:port`.
///
/// # Errors
/// Returns [`GatewayError::Node`] if the URL is invalid.
pub fn http_node(url: &str) -> Result<HttpRpcClient, GatewayError> {
    let client = HttpRpcClient::new(url).map_err(|error| gateway_error("connect", error))?;
    Ok(client.with_timeout(NODE_CALL_TIMEOUT))
}

#[async_trait]
impl NodeRpc for HttpRpcClient {
    async fn call(&self, method: &'static str, params: Value) -> Result<Box<RawValue>, GatewayError> {
        self.call_raw(method, &params).await.map_err(|error| match error {
            ClientError::Transport { reason, .. } => {
                let advice = "check that the node is running and serves HTTP (--http) at this address";
                GatewayError::Node { method, reason: format!("{}: {reason}: {advice}", self.url()) }
            }
            error => gateway_error(method, error),
        })
    }

    async fn wait_for_activity(&self) {
        tokio::time::sleep(POLL).await;
    }
}

/// Extracts the result from a complete JSON-RPC response, for transports that do not use HTTP.
///
/// # Errors
/// Returns the same errors as [`NodeRpc::call`].
pub fn decode_response(method: &'static str, response: &RawValue) -> Result<Box<RawValue>, GatewayError> {
    pervade_client::rpc::decode_response(method, response).map_err(|error| gateway_error(method, error))
}

fn gateway_error(method: &'static str, error: ClientError) -> GatewayError {
    match error {
        ClientError::Rpc { code, message, .. } => GatewayError::Rpc { method, code: code.into(), message },
        ClientError::Transport { reason, .. } => GatewayError::Node { method, reason },
        error => GatewayError::Node { method, reason: error.to_string() },
    }
}
