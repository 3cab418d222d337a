//! The node's settings. The command line takes precedence over the environment, then the configuration file, then the
//! defaults.
mod file;
mod options;
mod section;
mod values;

pub use options::*;
pub use values::{ExternalAddress, GcMode, List, LogFormat, Period, SyncMode};

use crate::{
    NodeError,
    datadir::DataDir,
    files,
    keys::{IdentityProvider, read_api_keys},
    signer::{SignerSettings, TlsFiles},
    tls,
};
use alloy_primitives::U256;
use clap::Args;
use pervade_chainspec::Rules;
use pervade_p2p::{Multiaddr, NetworkConfig};
use pervade_rpc::{RpcConfig, RpcLimits};
use pervade_storage::{HistoryMode, StorageOptions};
use pervade_txpool::PoolConfig;
use rustix::fs::{Access, access};
use serde::Serialize;
use std::{
    net::{IpAddr, SocketAddr},
    path::{Path, PathBuf},
};

/// The maximum value of `--dev.accounts`. Each account costs a key derivation at startup.
const DEV_ACCOUNTS_MAX: u32 = 10_000;
/// The maximum history window in blocks. It keeps block number arithmetic far from overflow.
const HISTORY_BLOCKS_MAX: u64 = 1 << 40;
/// The maximum cache size in megabytes. A larger value is assumed to be a typo.
const CACHE_MB_MAX: usize = 1 << 20;
/// The number of bytes in a megabyte, as `--cache` counts them.
const MEGABYTE: usize = 1 << 20;
/// The number of wei in one ether.
const WEI_PER_ETHER: f64 = 1e18;

/// The settings from one source: either the command line and environment, or the configuration file.
#[derive(Debug, Clone, Default, PartialEq, Args)]
pub struct NodeOptions {
    /// The chain and the data directory.
    #[command(flatten, next_help_heading = "Chain and storage")]
    pub chain: ChainOptions,
    /// The storage settings.
    #[command(flatten, next_help_heading = "Chain and storage")]
    pub store: StoreOptions,
    /// The history retention settings.
    #[command(flatten, next_help_heading = "Chain and storage")]
    pub history: HistoryOptions,
    /// The validator settings.
    #[command(flatten, next_help_heading = "Validator and operator")]
    pub validator: ValidatorOptions,
    /// The password file, metrics server and IPC socket.
    #[command(flatten, next_help_heading = "Validator and operator")]
    pub operator: OperatorOptions,
    /// The embedded gateway.
    #[command(flatten, next_help_heading = "Gateway")]
    pub gateway: GatewayOptions,
    /// The node's part in private streams.
    #[command(flatten, next_help_heading = "Private streams")]
    pub private: PrivateOptions,
    /// The peer-to-peer network.
    #[command(flatten, next_help_heading = "Peer-to-peer network")]
    pub network: NetworkOptions,
    /// The JSON-RPC server over HTTP.
    #[command(flatten, next_help_heading = "JSON-RPC")]
    pub http: HttpOptions,
    /// The JSON-RPC server over WebSocket.
    #[command(flatten, next_help_heading = "JSON-RPC")]
    pub ws: WsOptions,
    /// The JSON-RPC limits and access settings.
    #[command(flatten, next_help_heading = "JSON-RPC")]
    pub rpc: RpcOptions,
    /// The transaction pool limits.
    #[command(flatten, next_help_heading = "Transaction pool")]
    pub txpool: TxpoolOptions,
    /// The development network.
    #[command(flatten, next_help_heading = "Development network")]
    pub dev: DevOptions,
    /// The logging settings. Their flags are global, so the CLI fills this in after parsing.
    #[clap(skip)]
    pub log: LogOptions,
    /// The log verbosity. Like `log`, it is filled in after parsing.
    #[clap(skip)]
    pub verbosity: VerbosityOptions,
}

/// The effective settings. They serialize to a valid configuration file.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct NodeConfig {
    /// The chain and the data directory.
    #[serde(flatten)]
    pub chain: ChainConfig,
    /// The storage settings.
    #[serde(flatten)]
    pub store: StoreConfig,
    /// The password file, metrics server and IPC socket.
    #[serde(flatten)]
    pub operator: OperatorConfig,
    /// The peer-to-peer network.
    #[serde(flatten)]
    pub network: NetworkSettings,
    /// The log verbosity.
    #[serde(flatten)]
    pub verbosity: VerbosityConfig,
    /// The history retention settings.
    pub history: HistoryConfig,
    /// The validator settings.
    pub validator: ValidatorConfig,
    /// The embedded gateway.
    pub gateway: GatewaySettings,
    /// The node's part in private streams.
    pub private: PrivateSettings,
    /// The JSON-RPC server over HTTP.
    pub http: HttpConfig,
    /// The JSON-RPC server over WebSocket.
    pub ws: WsConfig,
    /// The JSON-RPC limits and access settings.
    pub rpc: RpcSettings,
    /// The transaction pool limits.
    pub txpool: TxpoolConfig,
    /// The development network.
    pub dev: DevConfig,
    /// The log format and destination.
    pub log: LogConfig,
}

impl NodeOptions {
    /// Fills the unset settings from `fallback`.
    #[must_use]
    pub fn or(self, fallback: Self) -> Self {
        Self {
            chain: self.chain.or(fallback.chain),
            store: self.store.or(fallback.store),
            history: self.history.or(fallback.history),
            validator: self.validator.or(fallback.validator),
            operator: self.operator.or(fallback.operator),
            gateway: self.gateway.or(fallback.gateway),
            private: self.private.or(fallback.private),
            network: self.network.or(fallback.network),
            http: self.http.or(fallback.http),
            ws: self.ws.or(fallback.ws),
            rpc: self.rpc.or(fallback.rpc),
            txpool: self.txpool.or(fallback.txpool),
            dev: self.dev.or(fallback.dev),
            log: self.log.or(fallback.log),
            verbosity: self.verbosity.or(fallback.verbosity),
        }
    }

    /// Merges these settings with the file and the defaults, and validates the result.
    ///
    /// # Errors
    /// Returns an error if the file cannot be read or has an unknown or mistyped key, a value is out of range, or two
    /// settings conflict.
    pub fn resolve(self, file: Option<&Path>) -> Result<NodeConfig, NodeError> {
        let all = match file {
            Some(file) => self.or(file::read(file)?),
            None => self,
        };
        let dev = all.dev.enabled.unwrap_or(false);
        // Setting a WebSocket address or port enables the server.
        let ws_named = all.ws.addr.is_some() || all.ws.port.is_some();
        let ws = WsOptions { enabled: all.ws.enabled.or(ws_named.then_some(true)), ..all.ws };
        let config = NodeConfig {
            chain: all.chain.or_defaults(dev),
            store: all.store.or_defaults(dev),
            operator: all.operator.or_defaults(dev),
            gateway: all.gateway.or_defaults(dev),
            private: all.private.or_defaults(dev),
            network: all.network.or_defaults(dev),
            verbosity: all.verbosity.or_defaults(dev),
            history: all.history.or_defaults(dev),
            validator: all.validator.or_defaults(dev),
            http: all.http.or_defaults(dev),
            ws: ws.or_defaults(dev),
            rpc: all.rpc.or_defaults(dev),
            txpool: all.txpool.or_defaults(dev),
            dev: all.dev.or_defaults(dev),
            log: all.log.or_defaults(dev),
        };
        config.check()?;
        Ok(config)
    }
}

impl NodeConfig {
    fn check(&self) -> Result<(), NodeError> {
        let invalid = |setting: &'static str, reason: String| Err(NodeError::Setting { setting, reason });
        if self.dev.enabled && self.chain.chain.is_some() {
            return invalid("dev", "creates its own chain; remove --chain".into());
        }
        if self.dev.enabled && (self.validator.key.is_some() || self.validator.signer.is_some()) {
            return invalid("dev", "uses a built-in validator; remove --validator.key and --validator.signer".into());
        }
        if self.validator.key.is_some() && self.validator.signer.is_some() {
            return invalid(
                "validator.signer",
                "conflicts with --validator.key; the remote signer holds the key".into(),
            );
        }
        if self.validator.signer.is_none()
            && (self.validator.signer_cert.is_some() || self.validator.signer_ca.is_some())
        {
            return invalid(
                "validator.signer-cert",
                "requires --validator.signer: set the address of the remote signer".into(),
            );
        }
        if !self.dev.enabled && self.chain.datadir.is_none() {
            return invalid("datadir", "is required; specify a data directory or use --dev".into());
        }

        if !self.gateway.is_enabled() && self.gateway.key.is_some() {
            return invalid("gateway.key", "requires --gateway or --gateway.allow to enable the gateway".into());
        }
        if self.gateway.allow.0.is_empty() && self.gateway.webhooks.is_none() && !self.gateway.tenants.0.is_empty() {
            return invalid(
                "gateway.tenants",
                "requires --gateway.allow or --gateway.webhooks; a gateway file lists its own tenants".into(),
            );
        }

        if let Some(owner) = self.private.owners.0.iter().find(|owner| *owner != "*" && owner.parse::<u32>().is_err()) {
            return invalid("private.owners", format!("`{owner}` is not a member's ID; use a number, or * for all"));
        }
        if self.private.retry_interval.0.is_zero() {
            return invalid("private.retry-interval", "must be greater than 0".into());
        }

        if self.network.backfill.is_some() && self.history.blocks_kept().is_some() {
            return invalid(
                "backfill",
                "conflicts with --history.chain or --history.days, which would prune the blocks; remove one of them"
                    .into(),
            );
        }

        crate::dev::check_unlock(self)?;
        if self.dev.accounts > DEV_ACCOUNTS_MAX {
            return invalid("dev.accounts", format!("{} exceeds the maximum of {DEV_ACCOUNTS_MAX}", self.dev.accounts));
        }
        if self.dev.enabled
            && !(Rules::LATEST.limits.gas_limit_min..=Rules::LATEST.limits.gas_limit_max).contains(&self.dev.gaslimit)
        {
            let min = Rules::LATEST.limits.gas_limit_min;
            let max = Rules::LATEST.limits.gas_limit_max;
            return invalid("dev.gaslimit", format!("{} is not between {min} and {max}", self.dev.gaslimit));
        }

        // In geth, 0 means unlimited. Reject it here instead of silently failing every call.
        if self.rpc.gascap == 0 {
            return invalid("rpc.gascap", "must be greater than 0; an unlimited gas cap is not supported".into());
        }
        if self.rpc.evmtimeout.0.is_zero() {
            return invalid("rpc.evmtimeout", "must be greater than 0; an unlimited timeout is not supported".into());
        }
        if !self.rpc.txfeecap.is_finite() || self.rpc.txfeecap < 0.0 {
            return invalid("rpc.txfeecap", format!("{} is not a valid amount of ether", self.rpc.txfeecap));
        }
        if self.rpc.tls_key.is_some() && self.rpc.tls_cert.is_none() {
            return invalid("rpc.tls-key", "requires --rpc.tls-cert".into());
        }
        if self.rpc.requires_key() && self.rpc.keys.is_none() && self.rpc.jwks.is_none() {
            return invalid("rpc.auth", "requires --rpc.keys or --rpc.jwks: name the file with the keys".into());
        }
        let token_settings = [self.rpc.jwks.is_some(), self.rpc.jwt_issuer.is_some(), self.rpc.jwt_audience.is_some()];
        if token_settings.contains(&true) && token_settings.contains(&false) {
            return invalid("rpc.jwks", "set --rpc.jwks, --rpc.jwt-issuer and --rpc.jwt-audience together".into());
        }

        if self.network.closed == Some(false) && !self.network.allowed_peers.0.is_empty() {
            return invalid("allowed-peers", "conflicts with --closed=false, which allows every peer".into());
        }
        if self.log.quiet && self.verbosity.verbosity > 3 {
            return invalid("log.quiet", "conflicts with a --verbosity above 3".into());
        }
        if self.txpool.accountslots == 0 || self.txpool.globalslots == 0 || self.txpool.globalbytes == 0 {
            return invalid("txpool", "accountslots, globalslots and globalbytes must be greater than 0".into());
        }

        // Building these values checks the remaining settings.
        self.network_config(Path::new(""))?;
        self.proxies()?;
        IdentityProvider::from_settings(&self.rpc)?;
        storage_options(&self.store, &self.history).map(drop)
    }

    /// Returns the peer-to-peer network configuration, with its files in `datadir`.
    ///
    /// # Errors
    /// Returns an error if a peer address is invalid.
    pub fn network_config(&self, datadir: &Path) -> Result<NetworkConfig, NodeError> {
        let settings = &self.network;
        let nodekey = settings.nodekey.clone().unwrap_or_else(|| DataDir::new(datadir).node_key());
        Ok(NetworkConfig {
            addr: settings.addr,
            port: settings.port,
            external: settings.nat.map(|address| address.0),
            bootnodes: addresses("bootnodes", &settings.bootnodes)?,
            trusted_peers: addresses("trusted-peers", &settings.trusted_peers)?,
            admission: settings.admission()?,
            max_peers: settings.max_peers,
            discovery: settings.discovery,
            address_book: Some(DataDir::new(datadir).peers()),
            agent: crate::client_version(),
            ..NetworkConfig::new(nodekey)
        })
    }

    /// Returns the remote signer's settings, if one is configured.
    pub fn signer(&self) -> Option<SignerSettings> {
        let ValidatorConfig { signer, signer_cert, signer_ca, .. } = self.validator.clone();
        let tls = signer_cert.zip(signer_ca).map(|(certificate, authorities)| TlsFiles { certificate, authorities });
        signer.map(|address| SignerSettings { address, tls })
    }

    /// Returns the database options.
    ///
    /// # Errors
    /// Returns an error if a value is out of range.
    pub fn storage_options(&self) -> Result<StorageOptions, NodeError> {
        storage_options(&self.store, &self.history)
    }

    /// Returns the configuration of the JSON-RPC servers.
    ///
    /// # Errors
    /// Returns an error if a proxy address, a key file or the TLS certificate is invalid.
    pub fn rpc_config(&self) -> Result<RpcConfig, NodeError> {
        let keys = self.rpc.keys.as_deref().map(read_api_keys).transpose()?;
        let key = |certificate| self.rpc.tls_key.as_deref().unwrap_or(certificate);
        let tls = self.rpc.tls_cert.as_deref().map(|certificate| tls::server(certificate, key(certificate)));
        let tokens = IdentityProvider::from_settings(&self.rpc)?.map(|provider| provider.load_offline()).transpose()?;
        Ok(RpcConfig {
            keys: keys.unwrap_or_default(),
            tokens,
            requires_key: self.rpc.requires_key(),
            is_development: self.dev.enabled || self.dev.unlock.is_some(),
            access_log: self.rpc.access_log,
            proxies: self.proxies()?,
            tls: tls.transpose()?,
            http: self.http.enabled.then_some(SocketAddr::new(self.http.addr, self.http.port)),
            ipc: self.ipc_path(),
            ws: self.ws.enabled.then_some(SocketAddr::new(self.ws.addr, self.ws.port)),
            http_api: self.http.api.0.clone(),
            ws_api: self.ws.api.0.clone(),
            http_corsdomain: self.http.corsdomain.0.clone(),
            http_vhosts: self.http.vhosts.0.clone(),
            ws_origins: self.ws.origins.0.clone(),
            explorer: self.http.explorer,
            limits: RpcLimits {
                connections_max: files::for_clients(self.network.max_peers),
                call_gas_max: self.rpc.gascap,
                call_time_max: self.rpc.evmtimeout.0,
                // `check` ensures that the value is finite and not negative. The cast saturates, which is effectively
                // no cap.
                transaction_fee_max: U256::from((self.rpc.txfeecap * WEI_PER_ETHER) as u128),
                ..RpcLimits::default()
            },
        })
    }

    /// Returns the path of the IPC socket. A bare name is in the data directory if the working directory is read-only.
    fn ipc_path(&self) -> Option<PathBuf> {
        let path = self.operator.ipcpath.as_ref()?;
        let is_moved = path.parent() == Some(Path::new("")) && access(".", Access::WRITE_OK).is_err();
        Some(self.chain.datadir.as_ref().filter(|_| is_moved).map_or_else(|| path.clone(), |dir| dir.join(path)))
    }

    /// Returns the name and the address of each JSON-RPC server that other hosts can use without an API key.
    fn open_servers(&self) -> impl Iterator<Item = (&'static str, IpAddr)> {
        let http = self.http.enabled.then_some(("http", self.http.addr));
        let ws = self.ws.enabled.then_some(("ws", self.ws.addr));
        http.into_iter()
            .chain(ws)
            .filter(|(_, address)| !self.rpc.requires_key() && !address.to_canonical().is_loopback())
    }

    /// Checks that other hosts can read the chain without an API key only if the operator has chosen that. Commands
    /// that only read the settings, such as a backup, do not need this check.
    ///
    /// # Errors
    /// Returns an error that names both choices.
    pub fn check_rpc_exposure(&self) -> Result<(), NodeError> {
        let is_chosen = self.dev.enabled || self.rpc.auth.is_some();
        let address = self.open_servers().next().map(|(server, address)| format!("--{server}.addr {address}"));
        // These two settings reveal a proxy, through which other hosts reach a loopback address.
        let proxy = self.rpc.proxies.0.first().map(|proxy| format!("--rpc.proxies {proxy}"));
        let host = self.http.vhosts.0.iter().find(|name| *name != "localhost");
        let host = host.map(|name| format!("--http.vhosts {name}"));
        let Some(opening) = address.or(proxy).or(host).filter(|_| !is_chosen) else { return Ok(()) };
        let reason = format!(
            "is required with {opening}, or anyone who reaches the port could read the whole chain. Set --rpc.auth and \
             --rpc.keys, or --rpc.auth=false if a proxy or firewall keeps others out"
        );
        Err(NodeError::Setting { setting: "rpc.auth", reason })
    }

    /// Logs a warning for each JSON-RPC server that other hosts can use without an API key.
    pub(crate) fn warn_if_rpc_is_open(&self) {
        for (server, address) in self.open_servers() {
            tracing::warn!(
                server,
                %address,
                "JSON-RPC is exposed without authentication, so anyone who reaches it can read the chain; set \
                 --rpc.auth and --rpc.keys"
            );
        }
    }

    fn proxies(&self) -> Result<Vec<IpAddr>, NodeError> {
        let parse = |text: &String| {
            let reason = format!("`{text}` is not an IP address");
            text.parse().map_err(|_| NodeError::Setting { setting: "rpc.proxies", reason })
        };
        self.rpc.proxies.0.iter().map(parse).collect()
    }

    /// Returns the transaction pool configuration.
    pub fn pool_config(&self) -> PoolConfig {
        PoolConfig {
            sender_transactions_max: self.txpool.accountslots,
            transactions_max: self.txpool.globalslots,
            bytes_max: self.txpool.globalbytes.saturating_mul(MEGABYTE),
            price_bump_percent: self.txpool.pricebump,
            queued_lifetime_s: self.txpool.lifetime.0.as_secs(),
            min_tip: u128::from(self.txpool.pricelimit),
            unprotected: self.rpc.allow_unprotected_txs,
        }
    }
}

fn addresses(setting: &'static str, list: &List) -> Result<Vec<Multiaddr>, NodeError> {
    let parse = |text: &String| {
        text.parse().map_err(|_| {
            let reason = format!("`{text}` is not a multiaddress such as /ip4/192.0.2.1/tcp/30303/p2p/ID");
            NodeError::Setting { setting, reason }
        })
    };
    list.0.iter().map(parse).collect()
}

/// Returns the database options for commands that open a data directory without running a node.
///
/// # Errors
/// Returns an error if a value is out of range or the settings conflict.
pub fn storage_options(store: &StoreConfig, history: &HistoryConfig) -> Result<StorageOptions, NodeError> {
    if history.blocks == 0 || history.blocks > HISTORY_BLOCKS_MAX {
        let reason = format!("{} is not between 1 and {HISTORY_BLOCKS_MAX}", history.blocks);
        return Err(NodeError::Setting { setting: "history.blocks", reason });
    }
    history.check_pruning(store.gcmode)?;
    if store.cache == 0 || store.cache > CACHE_MB_MAX {
        let reason = format!("{} is not between 1 and {CACHE_MB_MAX} megabytes", store.cache);
        return Err(NodeError::Setting { setting: "cache", reason });
    }
    let cache_bytes = store.cache.saturating_mul(MEGABYTE);
    let block_cache_bytes = cache_bytes / 3;
    Ok(StorageOptions {
        history: match store.gcmode {
            GcMode::Full => HistoryMode::Window { blocks: history.blocks },
            GcMode::Archive => HistoryMode::Archive,
        },
        blocks_kept: history.blocks_kept(),
        awaits_archive: history.days.is_some(),
        block_cache_bytes,
        node_cache_bytes: cache_bytes - block_cache_bytes,
        open_files_max: files::DATABASE_FILES_MAX,
        read_only: false,
        preallocates: true,
    })
}
