//! The middleware around every call: namespace and role checks, metrics, tracing spans and concurrent batches.
//!
//! jsonrpsee runs the calls of a batch sequentially. This middleware runs them concurrently in one task, so that 50
//! submitted transactions wait for one sync of the pool's journal instead of 50.
use crate::{
    Role, Roles, RpcError,
    api::{self, Cost},
    clients::{Budget, CallGuard, Caller},
    http::Transport,
    limits::BATCH_CONCURRENCY,
};
use alloy_primitives::map::HashMap;
use futures_util::stream::{FuturesUnordered, StreamExt};
use jsonrpsee::{
    Extensions,
    core::middleware::{Batch, BatchEntry, BatchEntryErr, Notification, RpcServiceT},
    server::{BatchResponseBuilder, MethodResponse},
    types::{ErrorObjectOwned, Id, Request},
};
use metrics::{Counter, Histogram, counter, histogram};
use std::{collections::BTreeMap, sync::Arc, time::Instant};
use tokio::task::coop::consume_budget;
use tracing::Instrument;

/// A layer that creates a [`CallService`] for each connection.
#[derive(Clone)]
pub(crate) struct CallLayer {
    methods: Arc<MethodTable>,
    response_bytes_max: usize,
}

/// The methods of one listener, with their metrics.
pub(crate) struct MethodTable {
    by_name: HashMap<&'static str, Method>,
    unknown: Counter,
}

struct Method {
    http: bool,
    ws: bool,
    cost: Cost,
    role: Role,
    succeeded: Counter,
    failed: Counter,
    seconds: Histogram,
}

impl MethodTable {
    /// Creates the table. `http` and `ws` return whether a method is enabled on that transport. Metric labels come only
    /// from registered names, so clients cannot increase their number.
    pub(crate) fn new(methods: &[api::Method], http: impl Fn(&str) -> bool, ws: impl Fn(&str) -> bool) -> Self {
        let method = |name: &'static str, cost| Method {
            http: http(name),
            ws: ws(name),
            cost,
            role: Role::of_method(name),
            succeeded: counter!("pervade_rpc_requests_total", "method" => name, "outcome" => "success"),
            failed: counter!("pervade_rpc_requests_total", "method" => name, "outcome" => "error"),
            seconds: histogram!("pervade_rpc_request_seconds", "method" => name),
        };
        Self {
            by_name: methods.iter().map(|known| (known.name, method(known.name, known.cost))).collect(),
            unknown: counter!("pervade_rpc_requests_total", "method" => "unknown", "outcome" => "error"),
        }
    }

    fn find(&self, request: &Request<'_>) -> Result<&Method, RpcError> {
        let ws = is_ws(request.extensions());
        let name = request.method_name();
        match self.by_name.get(name) {
            Some(method) if method.cost == Cost::Subscription && !ws => Err(RpcError::NotificationsUnsupported),
            Some(method) if if ws { method.ws } else { method.http } => {
                if request.extensions().get::<Roles>().is_some_and(|roles| roles.contains(method.role)) {
                    return Ok(method);
                }
                method.failed.increment(1);
                Err(RpcError::RoleRequired { role: method.role })
            }
            _ => {
                self.unknown.increment(1);
                Err(RpcError::MethodNotFound { method: name.chars().take(64).collect() })
            }
        }
    }
}

impl CallLayer {
    /// Creates the layer for a listener with the given methods.
    pub(crate) fn new(methods: MethodTable, response_bytes_max: usize) -> Self {
        Self { methods: Arc::new(methods), response_bytes_max }
    }
}

impl<S> tower::Layer<S> for CallLayer {
    type Service = CallService<S>;

    fn layer(&self, inner: S) -> CallService<S> {
        let response_bytes_max = self.response_bytes_max;
        CallService { calls: Arc::new(Calls { inner, methods: self.methods.clone(), response_bytes_max }) }
    }
}

/// The service that handles the calls of one connection.
pub(crate) struct CallService<S> {
    calls: Arc<Calls<S>>,
}

struct Calls<S> {
    inner: S,
    methods: Arc<MethodTable>,
    response_bytes_max: usize,
}

impl<S> Calls<S>
where
    S: RpcServiceT<MethodResponse = MethodResponse> + Send + Sync,
{
    async fn call(&self, request: Request<'_>) -> MethodResponse {
        let method = match self.methods.find(&request) {
            Ok(method) => method,
            Err(error) => return MethodResponse::error(request.id, ErrorObjectOwned::from(error)),
        };
        let wait = match request.extensions().get::<Caller>() {
            Some(caller) if method.cost == Cost::Waits => caller.client().take(Budget::Waits).map(Some),
            // Check the subscription limit early. Even a rejected subscription would spawn a task that waits until its
            // response is read.
            Some(caller) if request.method_name().ends_with("_subscribe") => {
                caller.client().take(Budget::Subscriptions).map(|_| None)
            }
            _ => Ok(None),
        };
        let _wait = match wait {
            Ok(wait) => wait,
            Err(error) => return MethodResponse::error(request.id, ErrorObjectOwned::from(error)),
        };
        let started = Instant::now();
        let span = tracing::debug_span!("rpc_request", method = request.method_name());
        let response = self.inner.call(request).instrument(span).await;
        let outcome = if response.is_error() { &method.failed } else { &method.succeeded };
        outcome.increment(1);
        method.seconds.record(started.elapsed());
        response
    }

    /// Handles one batch entry. Returns `None` for a notification, which has no response.
    async fn entry(&self, entry: Result<BatchEntry<'_>, BatchEntryErr<'_>>) -> Option<MethodResponse> {
        // Yield periodically, so that a batch of many small calls does not starve other tasks.
        consume_budget().await;
        match entry {
            Ok(BatchEntry::Call(request)) => Some(self.call(request).await),
            Ok(BatchEntry::Notification(_)) => None,
            Err(error) => {
                let (error, id) = error.into_parts();
                Some(MethodResponse::error(id, error))
            }
        }
    }

    async fn batch(&self, batch: Batch<'_>, mut guard: Option<&mut CallGuard>) -> MethodResponse {
        let mut entries = batch.into_iter().enumerate();
        let mut responses = BTreeMap::new();
        let mut running = FuturesUnordered::new();
        let mut notified = false;
        loop {
            while running.len() < BATCH_CONCURRENCY
                && let Some((index, entry)) = entries.next()
            {
                running.push(async move { (index, self.entry(entry).await) });
            }
            let Some((index, response)) = running.next().await else { break };
            let Some(response) = response else {
                notified = true;
                continue;
            };
            // A client cannot read part of a batch response, so a batch that exceeds its budget would deadlock.
            let bytes = response.as_json().get().len();
            if guard.as_mut().is_some_and(|guard| !guard.grow(bytes)) {
                let error = RpcError::ClientLimitReached { what: Budget::Responses.name() };
                return MethodResponse::error(Id::Null, ErrorObjectOwned::from(error));
            }
            responses.insert(index, response);
        }
        if responses.is_empty() && notified {
            return MethodResponse::notification();
        }
        let mut builder = BatchResponseBuilder::new_with_limit(self.response_bytes_max);
        while let Some((_, response)) = responses.pop_first() {
            if let Err(too_big) = builder.append(response) {
                return too_big;
            }
        }
        MethodResponse::from_batch(builder.finish())
    }
}

/// Returns the extensions that the calls of a batch share. Invalid entries do not have them.
fn extensions<'a>(batch: &'a Batch<'_>) -> Option<&'a Extensions> {
    batch.iter().flatten().map(BatchEntry::extensions).find(|extensions| Caller::from_extensions(extensions).is_some())
}

/// Schedules a call fairly. Over a WebSocket, each call is its own task. Over HTTP, it is part of a task that is
/// already scheduled.
async fn schedule<T>(caller: Option<&Caller>, is_ws: bool, response: impl Future<Output = T>) -> T {
    match caller {
        Some(caller) if is_ws => caller.client().schedule(response).await,
        _ => response.await,
    }
}

fn is_ws(extensions: &Extensions) -> bool {
    extensions.get::<Transport>().is_some_and(|transport| *transport == Transport::Ws)
}

impl<S> RpcServiceT for CallService<S>
where
    S: RpcServiceT<MethodResponse = MethodResponse> + Send + Sync + 'static,
{
    type MethodResponse = MethodResponse;
    type NotificationResponse = MethodResponse;
    type BatchResponse = MethodResponse;

    fn call<'a>(&self, request: Request<'a>) -> impl Future<Output = MethodResponse> + Send + 'a {
        let calls = self.calls.clone();
        async move {
            let (caller, is_ws) = (Caller::from_extensions(request.extensions()), is_ws(request.extensions()));
            let mut guard = caller.as_ref().map(Caller::start_call);
            let response = schedule(caller.as_ref(), is_ws, calls.call(request)).await;
            // The response to a subscription has already been sent at this point.
            if let Some(guard) = guard.as_mut().filter(|_| !response.is_subscription()) {
                guard.complete(response.as_json().get().len());
            }
            response
        }
    }

    fn batch<'a>(&self, batch: Batch<'a>) -> impl Future<Output = MethodResponse> + Send + 'a {
        let calls = self.calls.clone();
        async move {
            let common = extensions(&batch);
            let (caller, is_ws) = (common.and_then(Caller::from_extensions), common.is_some_and(is_ws));
            let mut guard = caller.as_ref().map(Caller::start_call);
            let response = schedule(caller.as_ref(), is_ws, calls.batch(batch, guard.as_mut())).await;
            if let Some(guard) = &mut guard {
                guard.complete(response.as_json().get().len());
            }
            response
        }
    }

    fn notification<'a>(&self, _: Notification<'a>) -> impl Future<Output = MethodResponse> + Send + 'a {
        std::future::ready(MethodResponse::notification())
    }
}
