//! The access rules and the TLS certificate, which an operator can reload while the server runs.
use crate::{RpcConfig, clients::Identity};
use parking_lot::RwLock;
use std::sync::Arc;
use tokio_rustls::rustls::ServerConfig;

/// A handle to the access rules of the running servers. Clones share the rules.
#[derive(Debug, Clone)]
pub struct AccessLists(Arc<RwLock<Arc<AccessRules>>>);

/// One version of the access rules. A request uses the same version from start to finish.
#[derive(Debug, Default)]
pub(crate) struct AccessRules {
    /// The allowed host names, or `*` for all.
    pub(crate) vhosts: Vec<String>,
    /// The origins that may open a WebSocket, or `*` for all.
    pub(crate) ws_origins: Vec<String>,
    /// The origins that may read HTTP responses (CORS), or `*` for all.
    pub(crate) http_origins: Vec<String>,
    /// The rules that attribute a request to a client.
    pub(crate) identity: Identity,
    /// The TLS configuration, if TLS is enabled.
    pub(crate) tls: Option<Arc<ServerConfig>>,
}

impl AccessLists {
    pub(crate) fn new(config: &RpcConfig) -> Self {
        Self(Arc::new(RwLock::new(Arc::new(AccessRules::from_config(config)))))
    }

    /// Replaces the rules with those of a new configuration. In-flight requests keep the old rules.
    pub fn replace(&self, config: &RpcConfig) {
        *self.0.write() = Arc::new(AccessRules::from_config(config));
    }

    pub(crate) fn get(&self) -> Arc<AccessRules> {
        self.0.read().clone()
    }
}

impl AccessRules {
    fn from_config(config: &RpcConfig) -> Self {
        Self {
            vhosts: config.http_vhosts.clone(),
            ws_origins: config.ws_origins.clone(),
            http_origins: config.http_corsdomain.clone(),
            identity: Identity::new(&config.keys, &config.proxies),
            tls: config.tls.clone(),
        }
    }
}
