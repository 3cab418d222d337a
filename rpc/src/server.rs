//! Starts the servers.
use crate::{
    RpcConfig, RpcContext,
    access::AccessLists,
    api::Api,
    cbor::CborLayer,
    clients::serve_http,
    gzip::GzipLayer,
    http::{Access, AccessLayer, cors},
    ipc,
    limits::STOP_TIME_MAX,
    local::LocalCalls,
    methods::module,
    middleware::{CallLayer, Methods},
    reference::openrpc,
    threads::Threads,
};
use jsonrpsee::{
    server::{
        BatchRequestConfig, IdProvider, PingConfig, Server, ServerConfig, ServerHandle,
        middleware::rpc::RpcServiceBuilder, stop_channel,
    },
    types::SubscriptionId,
};
use std::{io, net::SocketAddr, sync::Arc};
use tokio::net::{TcpListener, UnixListener};

/// Namespaces that can be served.
pub const NAMESPACES: [&str; 9] = ["eth", "net", "web3", "txpool", "pervade", "debug", "trace", "ots", "testing"];

/// Running servers. Dropping it stops them.
#[derive(Debug)]
pub struct RpcHandle {
    /// Bound HTTP address.
    pub http: Option<SocketAddr>,
    /// Bound WebSocket address.
    pub ws: Option<SocketAddr>,
    /// The same methods inside this process.
    pub local: LocalCalls,
    /// Who may ask.
    pub access: AccessLists,
    servers: Vec<ServerHandle>,
    threads: Threads,
}

impl RpcHandle {
    /// Stops taking requests and waits for those under way, for a bounded time.
    pub async fn stop(self) {
        for server in &self.servers {
            // An error says that it has stopped already.
            let _ = server.stop();
        }
        let stopped = async {
            for server in self.servers {
                server.stopped().await;
            }
        };
        if tokio::time::timeout(STOP_TIME_MAX, stopped).await.is_err() {
            tracing::warn!("requests were still under way when the servers stopped");
        }
        drop(self.threads);
    }
}

/// Binds the listeners and serves until stopped, on threads of its own.
///
/// # Errors
/// An address that cannot be bound, or a namespace that does not exist.
pub async fn serve(config: RpcConfig, context: RpcContext) -> Result<RpcHandle, io::Error> {
    for name in config.http_api.iter().chain(&config.ws_api) {
        if !NAMESPACES.contains(&name.as_str()) {
            let reason = format!("unknown API namespace {name:?}: there are {}", NAMESPACES.join(", "));
            return Err(io::Error::new(io::ErrorKind::InvalidInput, reason));
        }
    }
    let threads = Threads::start()?;
    let started = threads.spawn(start(config, context)).await.map_err(io::Error::other)??;
    let Started { http, ws, local, access, servers } = started;
    Ok(RpcHandle { http, ws, local, access, servers, threads })
}

/// What runs on the servers' threads.
struct Started {
    http: Option<SocketAddr>,
    ws: Option<SocketAddr>,
    local: LocalCalls,
    access: AccessLists,
    servers: Vec<ServerHandle>,
}

async fn start(config: RpcConfig, context: RpcContext) -> Result<Started, io::Error> {
    let (health, ready) = (context.health.clone(), context.ready.clone());
    let api = Arc::new(Api::new(context, &config, openrpc));
    let lists = AccessLists::new(&config);
    let access =
        Arc::new(Access { lists: lists.clone(), health, ready, clients: api.clients.clone(), page: config.page });
    let start = |address, serves| Listener { config: &config, access: &access, api: &api, serves }.start(address);
    let methods = || module().and_then(|module| module.serve(api.clone())).map_err(io::Error::other);
    let local = LocalCalls::new(methods()?);
    let socket = match &config.ipc {
        Some(path) => {
            let cannot = |error: io::Error| {
                io::Error::new(error.kind(), format!("cannot listen at {}: {error}", path.display()))
            };
            let listener = ipc::bind_private(path).and_then(UnixListener::from_std).map_err(cannot)?;
            let limits = ipc::Limits {
                request_bytes_max: config.limits.request_bytes_max as usize,
                batch_entries_max: config.limits.batch_entries_max as usize,
            };
            let (stop, server) = stop_channel();
            tokio::spawn(ipc::serve(listener, methods()?.into(), limits, stop));
            Some(server)
        }
        None => None,
    };
    let mut started = Started { http: None, ws: None, local, access: lists, servers: Vec::from_iter(socket) };
    match (config.http, config.ws) {
        (Some(http), Some(ws)) if http == ws => {
            let (address, server) = start(http, Serves::Both).await?;
            (started.http, started.ws) = (Some(address), Some(address));
            started.servers.push(server);
        }
        (http, ws) => {
            if let Some(http) = http {
                let (address, server) = start(http, Serves::Http).await?;
                started.http = Some(address);
                started.servers.push(server);
            }
            if let Some(ws) = ws {
                let (address, server) = start(ws, Serves::Ws).await?;
                started.ws = Some(address);
                started.servers.push(server);
            }
        }
    }
    Ok(started)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Serves {
    Http,
    Ws,
    Both,
}

struct Listener<'a> {
    config: &'a RpcConfig,
    access: &'a Arc<Access>,
    api: &'a Arc<Api>,
    serves: Serves,
}

impl Listener<'_> {
    async fn start(self, address: SocketAddr) -> Result<(SocketAddr, ServerHandle), io::Error> {
        let serves = self.serves;
        let module = module().map_err(io::Error::other)?;
        let http = |name: &str| serves != Serves::Ws && served(name, &self.config.http_api);
        let ws = |name: &str| serves != Serves::Http && served(name, &self.config.ws_api);
        let methods = Methods::new(module.methods(), http, ws);
        let module = module.serve(self.api.clone()).map_err(io::Error::other)?;
        let layer = CallLayer::new(methods, self.config.limits.response_bytes_max as usize);
        let pages = tower::ServiceBuilder::new()
            .layer(cors(self.access.lists.clone()))
            .layer(AccessLayer(self.access.clone()))
            .layer(GzipLayer)
            .layer(CborLayer);
        let builder = Server::builder()
            .set_config(self.settings())
            .set_rpc_middleware(RpcServiceBuilder::new().layer(layer))
            .set_http_middleware(pages)
            .to_service_builder();
        let cannot = |error: io::Error| io::Error::new(error.kind(), format!("cannot listen on {address}: {error}"));
        let listener = TcpListener::bind(address).await.map_err(cannot)?;
        let bound = listener.local_addr()?;
        let (stop, server) = stop_channel();
        // One for each connection: subscriptions are known by its number.
        let service = {
            let stop = stop.clone();
            move || builder.clone().build(module.clone(), stop.clone())
        };
        let lists = self.access.lists.clone();
        let encryption = Box::new(move || lists.get().tls.clone());
        tokio::spawn(serve_http(listener, self.api.clients.clone(), service, encryption, stop));
        Ok((bound, server))
    }

    fn settings(&self) -> ServerConfig {
        let limits = &self.config.limits;
        let settings = ServerConfig::builder()
            .max_request_body_size(limits.request_bytes_max)
            .max_response_body_size(limits.response_bytes_max)
            // These are counted by client.
            .max_connections(u32::MAX)
            .max_subscriptions_per_connection(u32::MAX)
            .set_batch_request_config(BatchRequestConfig::Limit(limits.batch_entries_max))
            .set_message_buffer_capacity(limits.ws_messages_max.max(1))
            .enable_ws_ping(PingConfig::default())
            .set_id_provider(HexIds);
        match self.serves {
            Serves::Http => settings.http_only().build(),
            Serves::Ws => settings.ws_only().build(),
            Serves::Both => settings.build(),
        }
    }
}

/// Whether the namespace of a method is among these. What says whom a client talks to is served everywhere.
fn served(method: &str, namespaces: &[String]) -> bool {
    match method.split_once('_').map(|(namespace, _)| namespace) {
        Some("rpc" | "hardhat") => true,
        // Wallets know the method that signs texts under this name.
        Some("personal") => namespaces.iter().any(|name| name == "eth"),
        // Otterscan knows the node that had its methods first.
        Some("erigon") => namespaces.iter().any(|name| name == "ots"),
        Some(namespace) => namespaces.iter().any(|name| name == namespace),
        None => false,
    }
}

/// Subscription ids as Ethereum clients know them: 128 random bits in hex.
#[derive(Debug)]
struct HexIds;

impl IdProvider for HexIds {
    fn next_id(&self) -> SubscriptionId<'static> {
        format!("{:#034x}", rand::random::<u128>()).into()
    }
}
