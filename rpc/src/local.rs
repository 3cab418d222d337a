//! In-process JSON-RPC, for components such as the embedded gateway that are clients of their own node.
use crate::api::Api;
use jsonrpsee::{Methods, RpcModule};
use serde_json::{Value, json, value::RawValue};

/// The size of the notification buffer. No method that is called here sends notifications.
const NOTIFICATIONS_MAX: usize = 1;

/// A client that calls methods without a server. All namespaces are available, and per-method limits still apply.
#[derive(Debug, Clone)]
pub struct LocalCalls(Methods);

impl LocalCalls {
    pub(crate) fn new(module: RpcModule<Api>) -> Self {
        Self(module.into())
    }

    /// Calls a method and returns the complete JSON-RPC response object, with its `result` or `error`.
    ///
    /// # Errors
    /// Returns an error if the request is not valid JSON-RPC.
    pub async fn call(&self, method: &str, params: &Value) -> Result<Box<RawValue>, serde_json::Error> {
        let request = json!({ "jsonrpc": "2.0", "id": 1, "method": method, "params": params }).to_string();
        let (response, _) = self.0.raw_json_request(&request, NOTIFICATIONS_MAX).await?;
        Ok(response)
    }
}
