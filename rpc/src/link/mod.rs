//! The node's side of the link to a gateway. `pervade-link` defines its messages and their order.
mod contacts;
mod feed;
mod interests;
mod queries;
mod upgrade;

pub(crate) use contacts::{Contacts, unix_ms};
pub(crate) use upgrade::{is_link, upgrade};

use crate::{
    RpcError,
    api::{Api, Json},
    clients::Caller,
    protocol_status,
};
use alloy_primitives::B256;
use feed::Feed;
use futures_util::{FutureExt, future::BoxFuture};
use interests::Interests;
use jsonrpsee::types::ErrorObjectOwned;
use parking_lot::Mutex;
use pervade_link::{Call, CallError, Challenge, LinkRules, LinkRulesError, NodeEnd, ToGateway, ToNode, Update};
use serde::Deserialize;
use serde_json::value::RawValue;
use std::{sync::Arc, time::Duration};
use tokio::{
    sync::mpsc,
    task::JoinSet,
    time::{Instant, sleep, sleep_until, timeout},
};

/// The longest time for which a block that does not concern the gateway is withheld.
const HEAD_INTERVAL: Duration = Duration::from_secs(20);
/// The time in which a gateway must answer the challenge.
const HELLO_TIME_MAX: Duration = Duration::from_secs(20);
/// The longest time for which the embedded gateway waits for the node to catch up. It is shorter than the gateway's
/// handshake timeout, so that the gateway reports the real reason.
const CATCH_UP_WAIT_MAX: Duration = Duration::from_secs(10);
/// The time between two checks during that wait.
const CATCH_UP_POLL: Duration = Duration::from_millis(20);
/// The maximum number of running calls. Further messages wait.
const CALLS_MAX: usize = 96;
/// The most gas of a block, and the most payers, with which the link's own task reads that block.
const QUICK_BLOCK_GAS_MAX: u64 = 10_000_000;
const QUICK_PAYERS_MAX: usize = 4;
/// The maximum number of tenants and of payers.
const TENANTS_MAX: usize = 256;
/// The maximum number of protocol versions that a gateway names.
const VERSIONS_MAX: usize = 256;

type CallResult = Result<Json, CallError>;

/// A function that runs a JSON-RPC call with the rights of the link's client.
pub(crate) type Dispatch = Box<dyn Fn(Call) -> BoxFuture<'static, CallResult> + Send + Sync>;

/// The reason why a link ends.
#[derive(Debug, thiserror::Error)]
enum LinkError {
    #[error("the gateway has disconnected")]
    Disconnected,
    #[error(
        "expected a hello with the gateway's signature and at most {TENANTS_MAX} tenants and {VERSIONS_MAX} versions"
    )]
    Hello,
    #[error("this chain has no gateways")]
    NoGateways,
    #[error("upgrade required: the node does not support the chain's protocol version; upgrade it or use another")]
    UpgradeRequired,
    #[error("the node has not caught up with the chain since its start; wait, check its peers or use another node")]
    CatchingUp,
    #[error(transparent)]
    Rules(#[from] LinkRulesError),
    #[error(transparent)]
    Rpc(#[from] RpcError),
}

/// Serves a link until it ends. The embedded gateway has no `caller`, and gets every block.
pub(crate) async fn serve(api: Arc<Api>, caller: Option<Caller>, dispatch: Dispatch, end: NodeEnd) {
    let sender = end.sender.clone();
    let ended = tokio::select! {
        () = sender.closed() => return,
        ended = Box::pin(run(api, caller, dispatch, end)) => ended,
    };
    if let Err(error) = ended {
        tracing::debug!(%error, "gateway link closed");
        // The gateway may be gone already.
        let _ = sender.send(ToGateway::Closed(error.to_string())).await;
    }
}

async fn run(api: Arc<Api>, caller: Option<Caller>, dispatch: Dispatch, mut end: NodeEnd) -> Result<(), LinkError> {
    let relay = api.context.relay.clone().ok_or(LinkError::NoGateways)?;
    let interests = Arc::new(authenticate(&mut end).await?);
    // A standalone gateway does not wait, because it may have another node.
    wait_until_caught_up(&api, if caller.is_none() { CATCH_UP_WAIT_MAX } else { Duration::ZERO }).await?;

    let contact = api.gateways.connect(interests.hello.account);
    let mut heads = api.context.heads.subscribe();
    let mut relayed = relay.cursor();
    let mut cursor = *relayed.borrow_and_update();
    let mut link = Link {
        feed: Arc::new(Mutex::new(Feed::new(interests.clone()))),
        api: api.clone(),
        caller,
        dispatch,
        interests,
        sender: end.sender,
        checked_version: None,
        withheld: None,
        pushed_at: Instant::now(),
        calls: JoinSet::new(),
    };

    let mut is_following = false;
    link.push_head().await?;
    loop {
        tokio::select! {
            message = end.receiver.recv(), if link.calls.len() < CALLS_MAX => {
                // This releases the memory that the message was charged for.
                let _call = link.caller.as_ref().map(Caller::start_call);
                let message = message.ok_or(LinkError::Disconnected)?;
                contact.touch();
                match message {
                    ToNode::Call(call) => link.start(call).await?,
                    ToNode::Relay(message) => relay.send(link.interests.hello.account, &message),
                    ToNode::Status(status) if link.caller.is_some() => {
                        contact.report(*status, link.feed.lock().has_transacted());
                    }
                    ToNode::Follow(follows) => is_following = follows,
                    ToNode::Hello(_) | ToNode::Status(_) | ToNode::Alive => {}
                }
            }
            Some(reply) = link.calls.join_next() => {
                link.send_after_head(reply.map_err(|error| RpcError::Internal { reason: error.to_string() })?).await?;
            }
            // The feed reads from storage, so it does not matter if this receiver lags.
            _ = heads.recv() => {
                link.advance().await?;
                relay.on_block();
            }
            Ok(()) = relayed.changed() => {
                let messages = relay.read(&link.interests.hello, &mut cursor);
                if !messages.is_empty() {
                    link.send_after_head(ToGateway::Relayed(messages)).await?;
                    // Another page may follow.
                    relayed.mark_changed();
                }
            }
            () = sleep_until(link.pushed_at + HEAD_INTERVAL), if link.withheld.is_some() => link.flush().await?,
        }

        // The node's own gateway has no caller, and gets its pushes without asking to follow.
        if is_following || link.caller.is_none() {
            link.flush().await?;
        }
    }
}

async fn authenticate(end: &mut NodeEnd) -> Result<Interests, LinkError> {
    let challenge = Challenge(B256::new(rand::random()));
    end.sender.send(ToGateway::Challenge(challenge)).await.map_err(|_| LinkError::Disconnected)?;
    let Ok(Some(ToNode::Hello(hello))) = timeout(HELLO_TIME_MAX, end.receiver.recv()).await else {
        return Err(LinkError::Hello);
    };
    let fits = hello.payers.len().max(hello.tenants.as_ref().map_or(0, Vec::len)) <= TENANTS_MAX
        && hello.rules.len() <= VERSIONS_MAX;
    if fits && hello.answers(challenge) { Ok(Interests::new(hello)) } else { Err(LinkError::Hello) }
}

/// Waits until the node's state is no longer history, from which a gateway would resume assignments that have ended.
async fn wait_until_caught_up(api: &Api, wait_max: Duration) -> Result<(), LinkError> {
    let started = Instant::now();
    while api.context.cluster.as_ref().is_some_and(|cluster| !cluster.has_caught_up()) {
        if started.elapsed() >= wait_max {
            // An outdated node never catches up.
            let protocol = protocol_status(api.spec(), &api.storage().latest_view());
            let is_outdated = protocol.is_ok_and(|protocol| protocol.upgrade_required);
            return Err(if is_outdated { LinkError::UpgradeRequired } else { LinkError::CatchingUp });
        }
        sleep(CATCH_UP_POLL).await;
    }
    Ok(())
}

struct Link {
    api: Arc<Api>,
    caller: Option<Caller>,
    dispatch: Dispatch,
    interests: Arc<Interests>,
    feed: Arc<Mutex<Feed>>,
    sender: mpsc::Sender<ToGateway>,
    /// The protocol version for which the gateway's rules have been checked.
    checked_version: Option<u16>,
    /// An update that has nothing but a newer head, and the time at which it was made.
    withheld: Option<(Update, Instant)>,
    pushed_at: Instant,
    calls: JoinSet<ToGateway>,
}

impl Link {
    /// Reads the new blocks, and sends them if they concern the gateway.
    async fn advance(&mut self) -> Result<(), LinkError> {
        if self.feed.lock().has_read(self.api.storage().latest_view().number()) {
            return Ok(());
        }
        let api = self.api.clone();
        let feed = self.feed.clone();
        let advance = move || feed.lock().advance(&api);
        let read = if self.is_quick() { advance()? } else { self.api.heavy.run(self.caller.as_ref(), advance).await? };
        if read.protocol.upgrade_required {
            return Err(LinkError::UpgradeRequired);
        }
        let mut update = read.update;
        let version = read.protocol.version;
        let previous = self.checked_version.replace(version);
        if previous != Some(version) {
            let rules = LinkRules::for_version(version).ok_or(LinkError::UpgradeRequired)?;
            rules.check_gateway(&self.interests.hello.rules)?;
            update.rules = previous.is_none().then_some(rules);
        }
        self.withheld = Some((update, Instant::now()));
        if read.is_news { self.flush().await } else { Ok(()) }
    }

    /// Returns whether only one small block is unread. It need not wait for the threads of heavy calls, which a busy
    /// machine runs last.
    fn is_quick(&self) -> bool {
        let head = self.api.storage().head();
        head.header().gas_used <= QUICK_BLOCK_GAS_MAX
            && self.interests.hello.payers.len() <= QUICK_PAYERS_MAX
            && self.feed.lock().has_read(head.number().saturating_sub(1))
    }

    async fn flush(&mut self) -> Result<(), LinkError> {
        let Some((update, made_at)) = self.withheld.take() else { return Ok(()) };
        self.pushed_at = Instant::now();
        let update = Update { age_ms: made_at.elapsed().as_millis() as u64, ..update };
        self.sender.send(ToGateway::Update(Box::new(update))).await.map_err(|_| LinkError::Disconnected)
    }

    async fn push_head(&mut self) -> Result<(), LinkError> {
        self.advance().await?;
        self.flush().await
    }

    async fn send_after_head(&mut self, message: ToGateway) -> Result<(), LinkError> {
        self.push_head().await?;
        self.sender.send(message).await.map_err(|_| LinkError::Disconnected)
    }

    /// Starts a call. A transaction is in the pool when this returns, so the next one finds no gap.
    async fn start(&mut self, call: Call) -> Result<(), LinkError> {
        let id = call.id;
        let is_private = call.is_private();
        if call.method == "pervade_getThing"
            && let Ok([thing]) = serde_json::from_str::<[B256; 1]>(call.params.get())
        {
            self.interests.watch(thing);
        }
        let account = self.interests.hello.account;
        let result = if call.nonce.is_some() && call.nonce > Some(self.api.next_nonce(account)?) {
            let gap = RpcError::InvalidParams { reason: "an earlier transaction of the gateway is missing" };
            std::future::ready(Err(call_error(gap))).boxed()
        } else if call.method.starts_with("link_") {
            let api = self.api.clone();
            let caller = self.caller.clone();
            let interests = self.interests.clone();
            Box::pin(async move {
                let mut guard = caller.as_ref().map(Caller::start_call);
                let heavy = api.heavy.clone();
                let result = heavy.run(caller.as_ref(), move || queries::run(&api, &interests, &call)).await;
                if let (Some(guard), Ok(result)) = (&mut guard, &result) {
                    guard.complete(result.get().len());
                }
                result.map_err(call_error)
            })
        } else {
            (self.dispatch)(call)
        };
        let mut reply = result.map(move |result| ToGateway::Reply { id, result, is_private });
        if let Some(reply) = (&mut reply).now_or_never() {
            return self.send_after_head(reply).await;
        }
        self.calls.spawn(reply);
        Ok(())
    }
}

pub(crate) fn call_error(error: impl Into<RpcError>) -> CallError {
    let error = ErrorObjectOwned::from(error.into());
    CallError { code: error.code().into(), message: error.message().to_owned() }
}

/// Extracts the result or the error of a JSON-RPC response.
pub(crate) fn call_result(response: &RawValue) -> CallResult {
    #[derive(Deserialize)]
    struct Response {
        result: Option<Json>,
        error: Option<CallError>,
    }
    let Response { result, error } = serde_json::from_str(response.get()).map_err(call_error)?;
    error.map_or_else(|| Ok(result.unwrap_or_default()), Err)
}
