//! The configuration of the JSON-RPC servers.
use crate::{ApiKey, TokenIssuer, limits::RpcLimits};
use std::{
    net::{IpAddr, SocketAddr},
    path::PathBuf,
    sync::Arc,
};
use tokio_rustls::rustls::ServerConfig;

/// The addresses, namespaces, access rules and limits of the servers.
#[derive(Debug, Clone)]
pub struct RpcConfig {
    /// The address of the HTTP listener.
    pub http: Option<SocketAddr>,
    /// The address of the WebSocket listener. It can be the same as the HTTP address.
    pub ws: Option<SocketAddr>,
    /// The path of the IPC socket, through which the node's user can call every method.
    pub ipc: Option<PathBuf>,
    /// The namespaces to serve over HTTP.
    pub http_api: Vec<String>,
    /// The namespaces to serve over WebSocket.
    pub ws_api: Vec<String>,
    /// The allowed CORS origins, or `*` for all.
    pub http_corsdomain: Vec<String>,
    /// The allowed host names, or `*` for all. This protects against DNS rebinding, so IP addresses are always allowed.
    pub http_vhosts: Vec<String>,
    /// The origins that may open a WebSocket, or `*` for all. Requests without an `Origin` header are always allowed.
    pub ws_origins: Vec<String>,
    /// The API keys. Each key has its own roles and resource budgets.
    pub keys: Vec<ApiKey>,
    /// The identity provider whose tokens are accepted like API keys. Each subject has its own resource budgets.
    pub tokens: Option<TokenIssuer>,
    /// Whether requests without an API key or token are rejected. Otherwise they have [`crate::Roles::IMPLIED`].
    /// Health probes and IPC never need one.
    pub requires_key: bool,
    /// Whether this is a development node, on which requests without an API key also have the role `private`.
    pub is_development: bool,
    /// Whether to log private and admin calls, and refusals, with the target [`crate::ACCESS_LOG_TARGET`].
    pub access_log: bool,
    /// The proxies whose `X-Forwarded-For` header is trusted.
    pub proxies: Vec<IpAddr>,
    /// The TLS configuration of the HTTP and WebSocket listeners, or `None` to disable TLS. The ALPN protocols are `h2`
    /// and `http/1.1`.
    pub tls: Option<Arc<ServerConfig>>,
    /// Whether to serve the explorer at `/` on the HTTP listener.
    pub explorer: bool,
    /// The limits on requests and responses.
    pub limits: RpcLimits,
}

impl Default for RpcConfig {
    fn default() -> Self {
        let api = || ["eth", "net", "web3"].map(String::from).to_vec();
        Self {
            http: None,
            ws: None,
            ipc: None,
            http_api: api(),
            ws_api: api(),
            http_corsdomain: Vec::new(),
            http_vhosts: vec!["localhost".into()],
            ws_origins: Vec::new(),
            keys: Vec::new(),
            tokens: None,
            requires_key: false,
            is_development: false,
            access_log: false,
            proxies: Vec::new(),
            tls: None,
            explorer: false,
            limits: RpcLimits::default(),
        }
    }
}
