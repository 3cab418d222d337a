//! In-process JSON-RPC, for components such as the embedded gateway that are clients of their own node.
use crate::{
    api::Api,
    link::{self, Dispatch, call_error, call_result},
};
use jsonrpsee::{Methods, RpcModule};
use pervade_agreements::Agreements;
use pervade_link::{Call, GATEWAY_QUEUE_MAX, GatewayEnd, channel};
use serde_json::{Value, json, value::RawValue};
use std::{fmt, sync::Arc};

/// The size of the notification buffer. No method that is called here sends notifications.
const NOTIFICATIONS_MAX: usize = 1;

/// A client that calls methods without a server. All namespaces are available, and per-method limits still apply.
#[derive(Clone)]
pub struct LocalCalls {
    methods: Methods,
    api: Arc<Api>,
}

impl fmt::Debug for LocalCalls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LocalCalls").finish_non_exhaustive()
    }
}

impl LocalCalls {
    pub(crate) fn new(module: RpcModule<Api>, api: Arc<Api>) -> Self {
        Self { methods: module.into(), api }
    }

    pub(crate) fn agreements(&self) -> Agreements {
        self.api.agreements.clone()
    }

    /// Answers the calls of all clients that wait for a block, now and later, as if their time were up.
    pub(crate) fn end_waits(&self) {
        self.api.is_stopping.send_replace(true);
    }

    /// Opens a link for the embedded gateway. It is served on the current runtime until it is dropped.
    pub fn link(&self) -> GatewayEnd {
        let calls = self.clone();
        let (gateway, node) = channel(GATEWAY_QUEUE_MAX);
        let dispatch: Dispatch = Box::new(move |Call { method, params, .. }| {
            let calls = calls.clone();
            Box::pin(async move {
                let params = serde_json::from_str(params.get()).map_err(call_error)?;
                call_result(&calls.call(&method, &params).await.map_err(call_error)?)
            })
        });
        tokio::spawn(link::serve(self.api.clone(), None, dispatch, node));
        gateway
    }

    /// Calls a method and returns the complete JSON-RPC response object, with its `result` or `error`.
    ///
    /// # Errors
    /// Returns an error if the request is not valid JSON-RPC.
    pub async fn call(&self, method: &str, params: &Value) -> Result<Box<RawValue>, serde_json::Error> {
        let request = json!({ "jsonrpc": "2.0", "id": 1, "method": method, "params": params }).to_string();
        let (response, _) = self.methods.raw_json_request(&request, NOTIFICATIONS_MAX).await?;
        Ok(response)
    }
}
