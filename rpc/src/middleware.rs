//! What happens around every call: is the method served here, how long it took, and batches run side by side.
//!
//! jsonrpsee runs the calls of a batch one after the other. Here they run together in one task, so that fifty
//! submitted transactions wait for one sync of the pool's journal and not for fifty.
use crate::{
    RpcError,
    api::{self, Cost},
    clients::{Budget, CallUnderWay, Caller},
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

/// Makes a [`CallService`] for each connection.
#[derive(Clone)]
pub(crate) struct CallLayer {
    methods: Arc<Methods>,
    response_bytes_max: usize,
}

/// The methods of one listener.
pub(crate) struct Methods {
    by_name: HashMap<&'static str, Method>,
    unknown: Counter,
}

struct Method {
    http: bool,
    ws: bool,
    cost: Cost,
    succeeded: Counter,
    failed: Counter,
    seconds: Histogram,
}

impl Methods {
    /// All methods of a listener; `http` and `ws` say over which transports the namespace of a method is served. The
    /// names come from the code and not from clients, so the metrics have as many labels as there are methods.
    pub(crate) fn new(methods: &[api::Method], http: impl Fn(&str) -> bool, ws: impl Fn(&str) -> bool) -> Self {
        let method = |name: &'static str, cost| Method {
            http: http(name),
            ws: ws(name),
            cost,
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
            Some(method) if if ws { method.ws } else { method.http } => Ok(method),
            _ => {
                self.unknown.increment(1);
                Err(RpcError::MethodNotFound { method: name.chars().take(64).collect() })
            }
        }
    }
}

impl CallLayer {
    /// For a listener with these methods.
    pub(crate) fn new(methods: Methods, response_bytes_max: usize) -> Self {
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

/// The calls of one connection.
pub(crate) struct CallService<S> {
    calls: Arc<Calls<S>>,
}

struct Calls<S> {
    inner: S,
    methods: Arc<Methods>,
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
            // Whoever has its share is refused here already: a subscription is a task, refused or not, and waits until its answer is taken.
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
        let response = self.inner.call(request).await;
        let outcome = if response.is_error() { &method.failed } else { &method.succeeded };
        outcome.increment(1);
        method.seconds.record(started.elapsed());
        response
    }

    /// `None` for a notification, which gets no answer.
    async fn entry(&self, entry: Result<BatchEntry<'_>, BatchEntryErr<'_>>) -> Option<MethodResponse> {
        // Many small calls of one batch let others in between.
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

    async fn batch(&self, batch: Batch<'_>, mut under_way: Option<&mut CallUnderWay>) -> MethodResponse {
        let mut entries = batch.into_iter().enumerate();
        let mut answers = BTreeMap::new();
        let mut running = FuturesUnordered::new();
        let mut notified = false;
        loop {
            while running.len() < BATCH_CONCURRENCY
                && let Some((index, entry)) = entries.next()
            {
                running.push(async move { (index, self.entry(entry).await) });
            }
            let Some((index, answer)) = running.next().await else { break };
            let Some(answer) = answer else {
                notified = true;
                continue;
            };
            // Nobody can take a part of a batch: one that fills its client's share would wait for itself.
            let bytes = answer.as_json().get().len();
            if under_way.as_mut().is_some_and(|under_way| !under_way.grow(bytes)) {
                let error = RpcError::ShareUsed { what: Budget::Answers.name() };
                return MethodResponse::error(Id::Null, ErrorObjectOwned::from(error));
            }
            answers.insert(index, answer);
        }
        if answers.is_empty() && notified {
            return MethodResponse::notification();
        }
        let mut whole = BatchResponseBuilder::new_with_limit(self.response_bytes_max);
        while let Some((_, answer)) = answers.pop_first() {
            if let Err(too_big) = whole.append(answer) {
                return too_big;
            }
        }
        MethodResponse::from_batch(whole.finish())
    }
}

/// What all entries of a batch have in common; those that are no calls do not have it.
fn extensions<'a>(batch: &'a Batch<'_>) -> Option<&'a Extensions> {
    batch.iter().flatten().map(BatchEntry::extensions).find(|extensions| Caller::of(extensions).is_some())
}

/// Over a WebSocket each answer is a task of its own; over HTTP it is a part of the connection's.
async fn step_by_step<T>(caller: Option<&Caller>, is_ws: bool, answer: impl Future<Output = T>) -> T {
    match caller {
        Some(caller) if is_ws => caller.client().step_by_step(answer).await,
        _ => answer.await,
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
            let (caller, is_ws) = (Caller::of(request.extensions()), is_ws(request.extensions()));
            let mut under_way = caller.as_ref().map(Caller::begin);
            let response = step_by_step(caller.as_ref(), is_ws, calls.call(request)).await;
            // A subscription's id is sent before it gets here.
            if let Some(under_way) = under_way.as_mut().filter(|_| !response.is_subscription()) {
                under_way.answered(response.as_json().get().len());
            }
            response
        }
    }

    fn batch<'a>(&self, batch: Batch<'a>) -> impl Future<Output = MethodResponse> + Send + 'a {
        let calls = self.calls.clone();
        async move {
            let common = extensions(&batch);
            let (caller, is_ws) = (common.and_then(Caller::of), common.is_some_and(is_ws));
            let mut under_way = caller.as_ref().map(Caller::begin);
            let response = step_by_step(caller.as_ref(), is_ws, calls.batch(batch, under_way.as_mut())).await;
            if let Some(under_way) = &mut under_way {
                under_way.answered(response.as_json().get().len());
            }
            response
        }
    }

    fn notification<'a>(&self, _: Notification<'a>) -> impl Future<Output = MethodResponse> + Send + 'a {
        std::future::ready(MethodResponse::notification())
    }
}
