//! Starts and stops the servers.
use crate::{
    RpcConfig, RpcContext,
    access::AccessLists,
    access_log::AccessLog,
    api::Api,
    cbor::CborLayer,
    clients::serve_http,
    gzip::GzipLayer,
    http::{Access, AccessLayer, cors},
    ipc,
    limits::STOP_TIME_MAX,
    local::LocalCalls,
    methods::module,
    middleware::{Dispatcher, MethodTable, WsLayer},
    post::{PostHandler, PostService},
    reference::openrpc,
    threads::RpcRuntime,
};
use futures_util::future::{BoxFuture, Either};
use hyper::{Method, header::ORIGIN};
use jsonrpsee::{
    Methods,
    server::{
        BatchRequestConfig, HttpRequest, IdProvider, PingConfig, Server, ServerConfig, ServerHandle,
        middleware::rpc::RpcServiceBuilder, stop_channel,
    },
    types::SubscriptionId,
};
use pervade_agreements::Agreements;
use pervade_history::catalog::CatalogHandle;
use std::{io, net::SocketAddr, sync::Arc};
use tokio::net::{TcpListener, UnixListener};
use tower::{Layer, Service, ServiceBuilder, ServiceExt, service_fn};

/// The namespaces that can be enabled.
pub const NAMESPACES: [&str; 9] = ["eth", "net", "web3", "txpool", "pervade", "debug", "trace", "ots", "testing"];

/// A handle to the running servers. Dropping it stops them.
#[derive(Debug)]
pub struct RpcHandle {
    /// The address that the HTTP listener is bound to.
    pub http: Option<SocketAddr>,
    /// The address that the WebSocket listener is bound to.
    pub ws: Option<SocketAddr>,
    /// The in-process client for the same methods.
    pub local: LocalCalls,
    /// The evaluator of agreements, which the node's agent shares with the methods.
    pub agreements: Agreements,
    /// The reloadable access rules.
    pub access: AccessLists,
    servers: Vec<ServerHandle>,
    threads: RpcRuntime,
}

impl RpcHandle {
    /// Stops accepting requests and waits a bounded time for in-flight ones. Returns whether all of them ended.
    pub async fn stop(self) -> bool {
        // No block will come, and a client that gets no hash may send its transaction a second time.
        self.local.end_waits();
        for server in &self.servers {
            // An error only means that the server has already stopped.
            let _ = server.stop();
        }
        let stopped = async {
            for server in self.servers {
                server.stopped().await;
            }
        };
        let is_drained = tokio::time::timeout(STOP_TIME_MAX, stopped).await.is_ok();
        if !is_drained {
            tracing::warn!("RPC servers stopped with requests still in flight");
        }
        drop(self.threads);
        is_drained
    }
}

/// Binds the listeners and serves requests on a dedicated runtime until it is stopped.
///
/// The future is boxed, because an `async fn` would be compiled again in each crate that polls it.
///
/// # Errors
/// Returns an error if an address cannot be bound or a namespace does not exist.
pub fn serve(config: RpcConfig, context: RpcContext) -> BoxFuture<'static, Result<RpcHandle, io::Error>> {
    Box::pin(async move {
        for name in config.http_api.iter().chain(&config.ws_api) {
            if !NAMESPACES.contains(&name.as_str()) {
                let reason =
                    format!("unknown API namespace {name:?}; the available namespaces are {}", NAMESPACES.join(", "));
                return Err(io::Error::new(io::ErrorKind::InvalidInput, reason));
            }
        }
        let threads = RpcRuntime::start()?;
        let started = threads.spawn(start(config, context)).await.map_err(io::Error::other)??;
        let RunningServers { http, ws, local, access, servers } = started;
        Ok(RpcHandle { http, ws, agreements: local.agreements(), local, access, servers, threads })
    })
}

/// The servers that have been started on the RPC runtime.
struct RunningServers {
    http: Option<SocketAddr>,
    ws: Option<SocketAddr>,
    local: LocalCalls,
    access: AccessLists,
    servers: Vec<ServerHandle>,
}

async fn start(config: RpcConfig, context: RpcContext) -> Result<RunningServers, io::Error> {
    let health = context.health.clone();
    let ready = context.ready.clone();
    let has_catalog = config.explorer && context.spec.pervade().is_some();
    let mut api = Api::new(context, &config, openrpc);
    api.catalog = has_catalog.then(|| CatalogHandle::start(api.history.clone())).transpose()?;
    let api = Arc::new(api);

    let lists = AccessLists::new(&config);
    let access = Arc::new(Access {
        lists: lists.clone(),
        health,
        ready,
        clients: api.clients.clone(),
        explorer: config.explorer,
        log: config.access_log.then(AccessLog::default),
    });

    let start =
        |address, transports| Listener { config: &config, access: &access, api: &api, transports }.start(address);
    let methods = || module().and_then(|module| module.serve(api.clone())).map_err(io::Error::other);
    let local = LocalCalls::new(methods()?, api.clone());

    let socket = match &config.ipc {
        Some(path) => {
            let bind_error = |error: io::Error| {
                io::Error::new(error.kind(), format!("cannot listen at {} (--ipcpath): {error}", path.display()))
            };
            let listener = ipc::bind_private(path).and_then(UnixListener::from_std).map_err(bind_error)?;
            let limits = ipc::Limits {
                request_bytes_max: config.limits.request_bytes_max as usize,
                batch_entries_max: config.limits.batch_entries_max as usize,
            };
            let (stop, server) = stop_channel();
            tokio::spawn(ipc::serve(
                listener,
                methods()?.into(),
                limits,
                access.log.as_ref().map(AccessLog::operator),
                stop,
            ));
            Some(server)
        }
        None => None,
    };

    let mut started = RunningServers { http: None, ws: None, local, access: lists, servers: Vec::from_iter(socket) };
    match (config.http, config.ws) {
        (Some(http), Some(ws)) if http == ws => {
            let (address, server) = start(http, Transports::Both).await?;
            started.http = Some(address);
            started.ws = Some(address);
            started.servers.push(server);
        }
        (http, ws) => {
            if let Some(http) = http {
                let (address, server) = start(http, Transports::Http).await?;
                started.http = Some(address);
                started.servers.push(server);
            }
            if let Some(ws) = ws {
                let (address, server) = start(ws, Transports::Ws).await?;
                started.ws = Some(address);
                started.servers.push(server);
            }
        }
    }
    Ok(started)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Transports {
    Http,
    Ws,
    Both,
}

struct Listener<'a> {
    config: &'a RpcConfig,
    access: &'a Arc<Access>,
    api: &'a Arc<Api>,
    transports: Transports,
}

impl Listener<'_> {
    async fn start(self, address: SocketAddr) -> Result<(SocketAddr, ServerHandle), io::Error> {
        let transports = self.transports;
        let module = module().map_err(io::Error::other)?;
        let http = |name: &str| transports != Transports::Ws && is_enabled(name, &self.config.http_api);
        let ws = |name: &str| transports != Transports::Http && is_enabled(name, &self.config.ws_api);
        let methods = MethodTable::new(module.methods(), http, ws);
        let dispatcher = Arc::new(Dispatcher { api: self.api.clone(), methods });
        let methods = Methods::from(module.serve(self.api.clone()).map_err(io::Error::other)?);
        let handler = PostHandler { dispatcher: dispatcher.clone(), methods: methods.clone() };
        let handler = (transports != Transports::Ws).then(|| Arc::new(handler));

        let layers = ServiceBuilder::new().layer(AccessLayer(self.access.clone())).layer(GzipLayer).layer(CborLayer);
        let cors = cors(self.access.lists.clone());
        let builder = Server::builder()
            .set_config(self.settings())
            .set_rpc_middleware(RpcServiceBuilder::new().layer(WsLayer(dispatcher)))
            .to_service_builder();

        let bind_error = |error: io::Error| {
            io::Error::new(error.kind(), format!("cannot listen on {address} (--http.port, --ws.port): {error}"))
        };
        let listener = match &self.api.context.dev {
            Some(dev) => dev.listener(address).and_then(TcpListener::from_std),
            None => TcpListener::bind(address).await,
        };
        let listener = listener.map_err(bind_error)?;
        let bound = listener.local_addr()?;
        let (stop, server) = stop_channel();

        // Build one service per connection, because subscriptions are keyed by the connection's ID.
        let service = {
            let stop = stop.clone();
            move || {
                let others = builder.clone().build(methods.clone(), stop.clone());
                let others = Arc::new(move |request: HttpRequest| others.clone().call(request));
                let plain = layers.service(PostService { handler: handler.clone(), others });
                let with_cors = Arc::new(cors.layer(plain.clone()));
                // CORS concerns only browsers, which send an origin, and responses that can be cached.
                service_fn(move |request: HttpRequest| {
                    if request.method() == Method::POST && !request.headers().contains_key(ORIGIN) {
                        Either::Left(plain.clone().call(request))
                    } else {
                        Either::Right(Box::pin((*with_cors).clone().oneshot(request)))
                    }
                })
            }
        };

        let lists = self.access.lists.clone();
        let tls = Box::new(move || lists.get().tls.clone());
        tokio::spawn(serve_http(listener, self.api.clients.clone(), service, tls, stop));
        Ok((bound, server))
    }

    fn settings(&self) -> ServerConfig {
        let limits = &self.config.limits;
        let settings = ServerConfig::builder()
            .max_request_body_size(limits.request_bytes_max)
            .max_response_body_size(limits.response_bytes_max)
            // These two are limited per client instead.
            .max_connections(u32::MAX)
            .max_subscriptions_per_connection(u32::MAX)
            .set_batch_request_config(BatchRequestConfig::Limit(limits.batch_entries_max))
            .set_message_buffer_capacity(limits.ws_messages_max.max(1))
            .enable_ws_ping(PingConfig::default())
            .set_id_provider(HexIds);
        match self.transports {
            Transports::Http => settings.http_only().build(),
            Transports::Ws => settings.ws_only().build(),
            Transports::Both => settings.build(),
        }
    }
}

/// Returns whether a method's namespace is enabled. The discovery and development methods are always enabled.
fn is_enabled(method: &str, namespaces: &[String]) -> bool {
    match method.split_once('_').map(|(namespace, _)| namespace) {
        Some("rpc" | "hardhat" | "evm") => true,
        // `personal_sign` is the name under which wallets know `eth_sign`.
        Some("personal") => namespaces.iter().any(|name| name == "eth"),
        // Otterscan also calls a method of Erigon, for which it was written.
        Some("erigon") => namespaces.iter().any(|name| name == "ots"),
        Some(namespace) => namespaces.iter().any(|name| name == namespace),
        None => false,
    }
}

/// A provider of subscription IDs in the format that Ethereum clients expect: 128 random bits in hex.
#[derive(Debug)]
struct HexIds;

impl IdProvider for HexIds {
    fn next_id(&self) -> SubscriptionId<'static> {
        format!("{:#034x}", rand::random::<u128>()).into()
    }
}
