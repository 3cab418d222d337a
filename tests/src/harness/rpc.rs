//! A minimal JSON-RPC client over HTTP.
use alloy_primitives::U256;
use serde_json::{Value, json};
use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

/// The timeout for a response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

/// The reason why a call failed.
#[derive(Debug, Clone, thiserror::Error)]
pub enum RpcFailure {
    /// The node did not respond, or its response was not JSON-RPC.
    #[error("no response: {reason}")]
    Transport {
        /// The underlying error.
        reason: String,
    },
    /// The node responded with an error object.
    #[error("error {code}: {message}")]
    Rejected {
        /// The error code.
        code: i64,
        /// The error message.
        message: String,
        /// The error data, or `null` if there is none.
        data: Value,
    },
}

impl RpcFailure {
    fn transport(reason: impl ToString) -> Self {
        Self::Transport { reason: reason.to_string() }
    }

    /// Returns whether the call got no valid response, which may mean that the node is down.
    pub fn is_transport(&self) -> bool {
        matches!(self, Self::Transport { .. })
    }
}

/// A client for one node. It is not `Clone`, because it numbers its requests.
#[derive(Debug)]
pub struct Rpc {
    url: String,
    client: reqwest::Client,
    next_id: AtomicU64,
}

impl Rpc {
    /// Creates a client for `url` with its own connection pool.
    ///
    /// # Panics
    /// Panics if the HTTP client cannot be built, which does not happen without TLS.
    pub fn new(url: impl Into<String>) -> Self {
        Self::with_timeout(url, RESPONSE_TIMEOUT)
    }

    /// Like [`Self::new`], but with another timeout for each response.
    ///
    /// # Panics
    /// Panics in the same case as [`Self::new`].
    pub fn with_timeout(url: impl Into<String>, timeout: Duration) -> Self {
        let client = reqwest::Client::builder().no_proxy().timeout(timeout).build().expect("a plain HTTP client");
        Self { url: url.into(), client, next_id: AtomicU64::new(1) }
    }

    /// Returns the node's HTTP URL.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Calls a method and returns its result.
    ///
    /// # Errors
    /// Returns an [`RpcFailure`] if the node does not respond or responds with an error.
    pub async fn call(&self, method: &str, params: Value) -> Result<Value, RpcFailure> {
        let response = self.post(&self.request(method, params)).await?;
        result_of(response)
    }

    /// Returns the domain of the signatures of devices and gateways.
    ///
    /// # Errors
    /// Returns an error if the call fails or its result is malformed.
    pub async fn signing_domain(&self) -> eyre::Result<pervade_contracts::SigningDomain> {
        let domain = self.call("pervade_signingDomain", Value::Array(Vec::new())).await?;
        Ok(pervade_contracts::SigningDomain {
            chain_id: serde_json::from_value(domain["chainId"].clone())?,
            genesis_hash: serde_json::from_value(domain["salt"].clone())?,
        })
    }

    /// Sends several calls in one batch, and returns their results in the same order.
    ///
    /// # Errors
    /// Returns an error if the batch as a whole fails. Errors of individual calls are returned in the list.
    pub async fn batch(&self, calls: Vec<(&str, Value)>) -> Result<Vec<Result<Value, RpcFailure>>, RpcFailure> {
        let requests: Vec<Value> = calls.into_iter().map(|(method, params)| self.request(method, params)).collect();
        let mut responses = match self.post(&Value::Array(requests.clone())).await? {
            Value::Array(responses) => responses,
            other => return Err(RpcFailure::transport(format!("unexpected response to a batch: {other}"))),
        };
        if responses.len() != requests.len() {
            return Err(RpcFailure::transport(format!("{} responses to {} calls", responses.len(), requests.len())));
        }
        responses.sort_by_key(|response| response["id"].as_u64());
        Ok(responses.into_iter().map(result_of).collect())
    }

    fn request(&self, method: &str, params: Value) -> Value {
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        json!({"jsonrpc": "2.0", "id": id, "method": method, "params": params})
    }

    async fn post(&self, body: &Value) -> Result<Value, RpcFailure> {
        let response = self.client.post(&self.url).json(body).send().await.map_err(RpcFailure::transport)?;
        let status = response.status();
        let text = response.text().await.map_err(RpcFailure::transport)?;
        serde_json::from_str(&text).map_err(|e| RpcFailure::transport(format!("HTTP {status}: {e}: {text:.200}")))
    }
}

fn result_of(mut response: Value) -> Result<Value, RpcFailure> {
    if let Some(error) = response.get("error") {
        return Err(RpcFailure::Rejected {
            code: error["code"].as_i64().unwrap_or_default(),
            message: error["message"].as_str().unwrap_or_default().to_owned(),
            data: error["data"].clone(),
        });
    }
    match response.get_mut("result") {
        Some(result) => Ok(result.take()),
        None => Err(RpcFailure::transport(format!("neither result nor error: {response}"))),
    }
}

/// Parses a `0x`-prefixed hexadecimal quantity.
///
/// # Errors
/// Returns an error if the value is not a quantity or exceeds 256 bits.
pub fn parse_quantity(value: &Value) -> eyre::Result<U256> {
    let text = value.as_str().ok_or_else(|| eyre::eyre!("not a quantity: {value}"))?;
    let digits = text.strip_prefix("0x").ok_or_else(|| eyre::eyre!("not a quantity: {text}"))?;
    Ok(U256::from_str_radix(digits, 16)?)
}
