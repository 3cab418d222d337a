//! Declares every node setting with its flag, environment variable, configuration key and default.
//!
//! The flag `--a.b` is the key `b` in the section `[a]`. A flag without a dot is a top-level key. `--http`, `--ws` and
//! `--dev` are the key `enabled` in the section of the same name, and `--gateway` is the key `config` in `[gateway]`.
use super::{
    section::section,
    values::{ExternalAddress, GcMode, List, LogFormat, Period, SyncMode},
};
use crate::{NodeError, signer::SignerAddress};
use pervade_journal::JOURNAL_MEGABYTES_DEFAULT;
use pervade_p2p::{Admission, PEERS_MAX_DEFAULT, PORT_DEFAULT, PeerId};
use pervade_private_sync::AcceptedOwners;
use std::{
    collections::BTreeSet,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    path::PathBuf,
};

const LOCALHOST: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

/// Returns the JSON-RPC namespaces that are served by default.
fn namespaces(dev: bool) -> List {
    let always = ["eth", "net", "web3", "txpool", "pervade"];
    let costly: &[&str] = if dev { &["debug", "trace", "ots"] } else { &[] };
    List::new(&[&always[..], costly].concat())
}

section! {
    /// The chain and the data directory.
    ChainOptions => ChainConfig (dev)
    switches {}
    values {}
    optional {
        /// Genesis file in geth's JSON format, with `config.pervade` for a Pervade network. Only needed on the first
        /// start, because the data directory keeps a copy
        chain: PathBuf ["chain", "PERVADE_CHAIN", "FILE"];
        /// Data directory. With --dev, defaults to a temporary directory that is removed on exit
        datadir: PathBuf ["datadir", "PERVADE_DATADIR", "DIR"];
    }
}

section! {
    /// The storage settings.
    StoreOptions => StoreConfig (dev)
    switches {}
    values {
        /// State history to keep: recent blocks (full) or all blocks (archive) [default: full]
        gcmode: GcMode ["gcmode", "PERVADE_GCMODE", "MODE"] = GcMode::Full;
        /// Cache size in megabytes. One third caches database blocks and the rest caches state trie nodes [default:
        /// 192]
        cache: usize ["cache", "PERVADE_CACHE", "MB"] = 192;
    }
    optional {}
}

section! {
    /// The history retention settings.
    HistoryOptions => HistoryConfig (dev)
    switches {}
    values {
        /// Number of recent blocks whose state is kept with --gcmode full [default: 10000]
        blocks: u64 ["history.blocks", "PERVADE_HISTORY_BLOCKS", "N"] = 10_000;
        /// Number of blocks beyond --history.chain that are kept for sinks that have not delivered them [default:
        /// 1000000]
        sinks: u64 ["history.sinks", "PERVADE_HISTORY_SINKS", "N"] = 1_000_000;
        /// Number of blocks beyond --history.chain that are kept for agreements [default: 40000000]
        agreements: u64 ["history.agreements", "PERVADE_HISTORY_AGREEMENTS", "N"] = 40_000_000;
    }
    optional {
        /// Number of recent blocks to keep with --gcmode full. Older blocks are pruned with their transactions,
        /// receipts, logs and observations. If unset, all blocks are kept
        chain: u64 ["history.chain", "PERVADE_HISTORY_CHAIN", "N"];
        /// Number of days for which to keep blocks and their readings, instead of --history.chain. Older blocks are
        /// pruned only after pervade-archiver has stored them
        days: f64 ["history.days", "PERVADE_HISTORY_DAYS", "DAYS"];
    }
}

impl HistoryConfig {
    /// Returns the least number of blocks that the node keeps, or `None` if it keeps all.
    pub(crate) fn blocks_kept(&self) -> Option<u64> {
        self.chain.or(self.days.map(|_| 1))
    }

    pub(super) fn check_pruning(&self, mode: GcMode) -> Result<(), NodeError> {
        let reason = match (self.days, self.chain) {
            (None, None) => return Ok(()),
            (Some(_), Some(_)) => "conflicts with --history.chain; remove one of them",
            (Some(days), _) if !days.is_finite() || days <= 0.0 => "must be a positive number, such as 90 or 0.5",
            _ if mode == GcMode::Archive => "conflicts with --gcmode archive, which keeps all blocks",
            _ => return Ok(()),
        };
        let setting = if self.days.is_some() { "history.days" } else { "history.chain" };
        Err(NodeError::Setting { setting, reason: reason.into() })
    }
}

section! {
    /// The password file, metrics server and IPC socket.
    OperatorOptions => OperatorConfig (dev)
    switches {}
    values {}
    optional {
        /// File whose first line is the password for --validator.key. If unset, the node prompts for it
        password: PathBuf ["password", "PERVADE_PASSWORD", "FILE"];
        /// Serve /metrics, /health and /ready on this address
        metrics: SocketAddr ["metrics", "PERVADE_METRICS", "ADDR:PORT"];
        /// Serve JSON-RPC on this Unix socket, including the admin namespace. Only the current user can connect
        ipcpath: PathBuf ["ipcpath", "PERVADE_IPCPATH", "FILE"];
        /// TOML file with sinks to run inside the node, each with the settings of `pervade sink run`
        sinks: PathBuf ["sinks", "PERVADE_SINKS", "FILE"];
    }
}

section! {
    /// The embedded gateway.
    GatewayOptions => GatewaySettings (dev)
    switches {}
    values {
        /// Additional URL prefixes that the gateway may connect to, such as mqtt://localhost/plant. Enables the gateway
        /// without a configuration file [default: none]
        allow: List ["gateway.allow", "PERVADE_GATEWAY_ALLOW", "URLS"] = List::default();
        /// Accounts whose things may use --gateway.allow and --gateway.webhooks, or * for anyone. Required with those
        /// flags, except with --dev [default: none; * with --dev]
        tenants: List ["gateway.tenants", "PERVADE_GATEWAY_TENANTS", "ACCOUNTS"] = List::default();
        /// Megabytes of device messages that the gateway keeps in the data directory until they are on chain [default:
        /// 4096]
        journal_size: u64 ["gateway.journal-size", "PERVADE_GATEWAY_JOURNAL_SIZE", "MB"] = JOURNAL_MEGABYTES_DEFAULT;
    }
    optional {
        /// Run an embedded gateway with this TOML file, which lists its allowed URLs and credentials
        config: PathBuf ["gateway", "PERVADE_GATEWAY", "FILE"];
        /// Receive webhooks over HTTP on this address. Enables the gateway without a configuration file
        webhooks: SocketAddr ["gateway.webhooks", "PERVADE_GATEWAY_WEBHOOKS", "ADDR:PORT"];
        /// Keystore (version 3) of the gateway's account. With --dev, defaults to the last funded account
        key: PathBuf ["gateway.key", "PERVADE_GATEWAY_KEY", "FILE"];
        /// File whose first line is the password for --gateway.key. If unset, the node prompts for it
        password: PathBuf ["gateway.password", "PERVADE_GATEWAY_PASSWORD", "FILE"];
    }
}

impl GatewaySettings {
    /// Returns whether the embedded gateway is enabled.
    pub fn is_enabled(&self) -> bool {
        self.config.is_some() || !self.allow.0.is_empty() || self.webhooks.is_some()
    }
}

section! {
    /// The node's part in private streams.
    PrivateOptions => PrivateSettings (dev)
    switches {}
    values {
        /// IDs of the other members whose streams the node stores if they name its member as a reader, or * for all.
        /// One that only * accepts, and that no agreement bills, gets at most a fiftieth of the disk [default: *]
        owners: List ["private.owners", "PERVADE_PRIVATE_OWNERS", "IDS"] = List::new(&["*"]);
        /// Accounts outside the node's member whose public agreements it settles if they name it as their agent
        /// [default: none]
        clients: List ["private.clients", "PERVADE_PRIVATE_CLIENTS", "ACCOUNTS"] = List::default();
        /// Megabytes of each other member's streams after which the node logs an error and fetches only what bills
        /// lack, up to twice that size [default: 102400]
        owner_quota: u64 ["private.owner-quota", "PERVADE_PRIVATE_OWNER_QUOTA", "MB"] = 102_400;
        /// Number of the member's other nodes, if it lists that many, that store a batch before a gateway commits it
        /// [default: 1]
        replicas: usize ["private.replicas", "PERVADE_PRIVATE_REPLICAS", "N"] = 1;
        /// Time for which the node tries to fetch a batch before it challenges the batch on chain [default: 5m]
        challenge_delay: Period ["private.challenge-delay", "PERVADE_PRIVATE_CHALLENGE_DELAY", "DURATION"] = Period::seconds(300);
        /// Longest pause before a failed fetch or transaction is retried [default: 30s]
        retry_interval: Period ["private.retry-interval", "PERVADE_PRIVATE_RETRY_INTERVAL", "DURATION"] = Period::seconds(30);
        /// Gas that the node may spend per hour and other member on reports of firings, and again on other unpaid work
        /// [default: 200000000]
        gas_budget: u64 ["private.gas-budget", "PERVADE_PRIVATE_GAS_BUDGET", "GAS"] = 200_000_000;
    }
    optional {
        /// Keystore (version 3) of an account of the node's member, with which the node reports firings, challenges and
        /// erases. Without it, the node only reads. With --dev, defaults to the validator's account
        key: PathBuf ["private.key", "PERVADE_PRIVATE_KEY", "FILE"];
        /// ID of the member that the node acts for. The member must list the node's key [default: the member of
        /// --private.key]
        member: u32 ["private.member", "PERVADE_PRIVATE_MEMBER", "ID"];
        /// File whose first line is the password for --private.key. If unset, the node prompts for it
        password: PathBuf ["private.password", "PERVADE_PRIVATE_PASSWORD", "FILE"];
    }
}

impl PrivateSettings {
    /// Returns whether the operator accepts the streams of another member.
    pub fn accepts_owner(&self, member: u32) -> bool {
        AcceptedOwners::from_names(&self.owners.0).contains(member)
    }
}

section! {
    /// The peer-to-peer network. Only chains with validators use it, and `--dev` does not.
    NetworkOptions => NetworkSettings (dev)
    switches {
        /// Exchange peer addresses with other nodes [default: true]
        discovery ["discovery", "PERVADE_DISCOVERY"] = true;
        /// Create and serve snapshots when new nodes request them, and serve backfill requests. A snapshot takes as
        /// much disk space as the state [default: true]
        snapshots ["snapshots", "PERVADE_SNAPSHOTS"] = true;
    }
    values {
        /// Initial sync of a new data directory: download a snapshot (snap), execute all blocks (full), or use a
        /// snapshot if the chain has more than 50,000 blocks and the node is not an archive node
        /// (auto) [default: auto]
        syncmode: SyncMode ["syncmode", "PERVADE_SYNCMODE", "MODE"] = SyncMode::Auto;
        /// Listen address for peer-to-peer connections [default: 0.0.0.0]
        addr: IpAddr ["addr", "PERVADE_ADDR", "IP"] = IpAddr::V4(Ipv4Addr::UNSPECIFIED);
        /// Listen port for peer-to-peer connections over TCP and QUIC (UDP); 0 picks a free port [default: 30303]
        port: u16 ["port", "PERVADE_PORT", "PORT"] = PORT_DEFAULT;
        /// Peers to connect to at startup, such as /ip4/192.0.2.1/tcp/30303/p2p/ID [default: none]
        bootnodes: List ["bootnodes", "PERVADE_BOOTNODES", "ADDRESSES"] = List::default();
        /// Peers that stay connected and take priority over all others, typically the other validators [default: none]
        trusted_peers: List ["trusted-peers", "PERVADE_TRUSTED_PEERS", "ADDRESSES"] = List::default();
        /// Peer IDs that may connect to a closed node in addition to the members' nodes [default: none]
        allowed_peers: List ["allowed-peers", "PERVADE_ALLOWED_PEERS", "IDS"] = List::default();
        /// Maximum number of untrusted peers [default: 50]
        max_peers: usize ["max-peers", "PERVADE_MAX_PEERS", "N"] = PEERS_MAX_DEFAULT;
    }
    optional {
        /// Accept only the members' nodes and --allowed-peers, and send nothing to any other peer [default: true if the
        /// genesis file lists nodes]
        #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true")]
        closed: bool ["closed", "PERVADE_CLOSED", "BOOL"];
        /// Download the blocks, receipts and commit certificates that precede the snapshot, back to this block; 0 for
        /// all
        backfill: u64 ["backfill", "PERVADE_BACKFILL", "BLOCK"];
        /// Trusted block, as printed by `pervade checkpoint`. The node accepts only a chain that leads through it
        checkpoint: crate::checkpoint::Checkpoint ["checkpoint", "PERVADE_CHECKPOINT", "NUMBER:HASH"];
        /// Private key file for the node's peer ID, created if missing [default: nodekey in the data directory]
        nodekey: PathBuf ["nodekey", "PERVADE_NODEKEY", "FILE"];
        /// Public address to advertise when the node is behind NAT
        nat: ExternalAddress ["nat", "PERVADE_NAT", "extip:IP"];
    }
}

impl NetworkSettings {
    /// Returns which peers may connect.
    pub(super) fn admission(&self) -> Result<Admission, NodeError> {
        let parse = |text: &String| {
            let reason = format!("`{text}` is not a peer ID; use the part of the peer's address after /p2p/");
            text.parse().map_err(|_| NodeError::Setting { setting: "allowed-peers", reason })
        };
        let allowed = self.allowed_peers.0.iter().map(parse).collect::<Result<BTreeSet<PeerId>, _>>()?;
        Ok(match self.closed {
            Some(true) => Admission::Closed(allowed),
            Some(false) => Admission::Open,
            None => Admission::ClosedIfListed(allowed),
        })
    }
}

section! {
    /// The validator settings.
    ValidatorOptions => ValidatorConfig (dev)
    switches {
        /// Confirm that the key has signed nothing at the current height, so that a missing sign state can be created
        /// [default: false]
        unsigned ["validator.unsigned", "PERVADE_VALIDATOR_UNSIGNED"] = false;
    }
    values {}
    optional {
        /// Keystore (version 3) of the validator's consensus key; see `pervade keys new`
        key: PathBuf ["validator.key", "PERVADE_VALIDATOR_KEY", "FILE"];
        /// Remote signer that holds the validator's key: unix:FILE or tls://HOST:PORT; see `pervade signer`
        signer: SignerAddress ["validator.signer", "PERVADE_VALIDATOR_SIGNER", "ADDRESS"];
        /// PEM file with this node's client certificate and private key, for a tls:// signer
        signer_cert: PathBuf ["validator.signer-cert", "PERVADE_VALIDATOR_SIGNER_CERT", "FILE"];
        /// PEM file with the certificate of a tls:// signer, or of its certificate authority
        signer_ca: PathBuf ["validator.signer-ca", "PERVADE_VALIDATOR_SIGNER_CA", "FILE"];
    }
}

section! {
    /// The JSON-RPC server over HTTP.
    HttpOptions => HttpConfig (dev)
    switches {
        /// Serve JSON-RPC over HTTP [default: true]
        enabled ["http", "PERVADE_HTTP"] = true;
        /// Serve the explorer at / on the HTTP server [default: false; true with --dev]
        explorer ["http.explorer", "PERVADE_HTTP_EXPLORER"] = dev;
    }
    values {
        /// Listen address of the HTTP server [default: 127.0.0.1]
        addr: IpAddr ["http.addr", "PERVADE_HTTP_ADDR", "IP"] = LOCALHOST;
        /// Listen port of the HTTP server; 0 picks a free port [default: 8545]
        port: u16 ["http.port", "PERVADE_HTTP_PORT", "PORT"] = 8545;
        /// Namespaces to serve over HTTP. debug, trace and ots re-execute blocks and are expensive [default:
        /// eth,net,web3,txpool,pervade; --dev adds debug,trace,ots]
        api: List ["http.api", "PERVADE_HTTP_API", "NAMES"] = namespaces(dev);
        /// Origins allowed to make cross-origin requests; localhost for local pages, * for all [default: none;
        /// localhost with --dev]
        corsdomain: List ["http.corsdomain", "PERVADE_HTTP_CORSDOMAIN", "ORIGINS"] = if dev { List::new(&["localhost"]) } else { List::default() };
        /// Host names to accept in requests; * for all [default: localhost]
        vhosts: List ["http.vhosts", "PERVADE_HTTP_VHOSTS", "HOSTS"] = List::new(&["localhost"]);
    }
    optional {}
}

section! {
    /// The JSON-RPC server over WebSocket.
    WsOptions => WsConfig (dev)
    switches {
        /// Serve JSON-RPC over WebSocket [default: false; true with --dev, --ws.addr or --ws.port]
        enabled ["ws", "PERVADE_WS"] = dev;
    }
    values {
        /// Listen address of the WebSocket server [default: 127.0.0.1]
        addr: IpAddr ["ws.addr", "PERVADE_WS_ADDR", "IP"] = LOCALHOST;
        /// Listen port of the WebSocket server. It may equal the HTTP port; 0 picks a free port [default: 8546]
        port: u16 ["ws.port", "PERVADE_WS_PORT", "PORT"] = 8546;
        /// Namespaces to serve over WebSocket. debug, trace and ots re-execute blocks and are expensive [default:
        /// eth,net,web3,txpool,pervade; --dev adds debug,trace,ots]
        api: List ["ws.api", "PERVADE_WS_API", "NAMES"] = namespaces(dev);
        /// Origins allowed to open a WebSocket; localhost for local pages, * for all [default: localhost]
        origins: List ["ws.origins", "PERVADE_WS_ORIGINS", "ORIGINS"] = List::new(&["localhost"]);
    }
    optional {}
}

section! {
    /// The JSON-RPC limits, client identification and TLS settings.
    RpcOptions => RpcSettings (dev)
    switches {
        /// Log the calls that can reach private data, admin calls and refusals, at any log level [default: false]
        access_log ["rpc.access-log", "PERVADE_RPC_ACCESS_LOG"] = false;
        /// Accept transactions without a chain ID (EIP-155), which are valid on every chain. Multicall3 and CreateX are
        /// deployed with such transactions. Every validator that should include them needs this setting [default: false;
        /// true with --dev]
        allow_unprotected_txs ["rpc.allow-unprotected-txs", "PERVADE_RPC_ALLOW_UNPROTECTED_TXS"] = dev;
    }
    values {
        /// Gas limit for eth_call and eth_estimateGas. It must not be 0 [default: 50000000]
        gascap: u64 ["rpc.gascap", "PERVADE_RPC_GASCAP", "GAS"] = 50_000_000;
        /// Timeout for eth_call. It must not be 0 [default: 5s]
        evmtimeout: Period ["rpc.evmtimeout", "PERVADE_RPC_EVMTIMEOUT", "TIME"] = Period::seconds(5);
        /// Maximum fee in ether of a transaction submitted to this node; 0 for no limit [default: 1]
        txfeecap: f64 ["rpc.txfeecap", "PERVADE_RPC_TXFEECAP", "ETHER"] = 1.0;
        /// IP addresses of trusted reverse proxies. Their X-Forwarded-For header identifies the client for rate
        /// limiting [default: none]
        proxies: List ["rpc.proxies", "PERVADE_RPC_PROXIES", "ADDRESSES"] = List::default();
    }
    optional {
        /// Require an API key from --rpc.keys or a token for HTTP, WebSocket and the explorer. Health probes stay open.
        /// Outside --dev, you must choose --rpc.auth or --rpc.auth=false for an address other than loopback, for
        /// --rpc.proxies and for another name in --http.vhosts [default: false]
        #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true")]
        auth: bool ["rpc.auth", "PERVADE_RPC_AUTH", "BOOL"];
        /// File with one API key per line, followed by its roles: KEY read,send,debug. Each key has its own rate limits,
        /// regardless of the client's address
        keys: PathBuf ["rpc.keys", "PERVADE_RPC_KEYS", "FILE"];
        /// URL or file with the JSON Web Key Set of an identity provider, whose access tokens then work like API keys.
        /// The node reads it again every minute
        jwks: PathBuf ["rpc.jwks", "PERVADE_RPC_JWKS", "SOURCE"];
        /// The iss claim that a token must have
        jwt_issuer: String ["rpc.jwt-issuer", "PERVADE_RPC_JWT_ISSUER", "URL"];
        /// The name of this node in the aud claim of a token
        jwt_audience: String ["rpc.jwt-audience", "PERVADE_RPC_JWT_AUDIENCE", "NAME"];
        /// PEM certificate file. Enables TLS on the HTTP and WebSocket servers
        tls_cert: PathBuf ["rpc.tls-cert", "PERVADE_RPC_TLS_CERT", "FILE"];
        /// PEM file with the certificate's private key, which other users must not be able to read [default: the
        /// certificate file]
        tls_key: PathBuf ["rpc.tls-key", "PERVADE_RPC_TLS_KEY", "FILE"];
    }
}

impl RpcSettings {
    /// Returns whether every client needs an API key or a token.
    pub fn requires_key(&self) -> bool {
        self.auth == Some(true)
    }

    /// Returns `--rpc.jwks` if it is a URL.
    pub fn jwks_url(&self) -> Option<&str> {
        self.jwks.as_ref()?.to_str().filter(|text| text.contains("://"))
    }
}

section! {
    /// The transaction pool limits.
    TxpoolOptions => TxpoolConfig (dev)
    switches {}
    values {
        /// Minimum priority fee in wei for a transaction to be accepted [default: 0]
        pricelimit: u64 ["txpool.pricelimit", "PERVADE_TXPOOL_PRICELIMIT", "WEI"] = 0;
        /// Percentage by which a replacement transaction must raise both fees [default: 10]
        pricebump: u64 ["txpool.pricebump", "PERVADE_TXPOOL_PRICEBUMP", "PERCENT"] = 10;
        /// Maximum number of transactions per sender [default: 4096]
        accountslots: usize ["txpool.accountslots", "PERVADE_TXPOOL_ACCOUNTSLOTS", "N"] = 4096;
        /// Maximum number of transactions in the pool [default: 200000]
        globalslots: usize ["txpool.globalslots", "PERVADE_TXPOOL_GLOBALSLOTS", "N"] = 200_000;
        /// Maximum total size of encoded transactions in megabytes [default: 128]
        globalbytes: usize ["txpool.globalbytes", "PERVADE_TXPOOL_GLOBALBYTES", "MB"] = 128;
        /// Maximum time that a transaction stays queued behind a nonce gap or below the base fee [default: 3h]
        lifetime: Period ["txpool.lifetime", "PERVADE_TXPOOL_LIFETIME", "TIME"] = Period::seconds(3 * 3600);
    }
    optional {}
}

section! {
    /// The development network.
    DevOptions => DevConfig (dev)
    switches {
        /// Run a single-validator development network with funded accounts and chain ID 1337. Blocks are produced as
        /// transactions arrive
        enabled ["dev", "PERVADE_DEV"] = false;
        /// Support Hardhat's network helpers with --dev: start the client version with "hardhat", as they require, and
        /// begin with a block at the current time
        hardhat ["dev.hardhat", "PERVADE_DEV_HARDHAT"] = false;
    }
    values {
        /// Block interval with --dev, including empty blocks; 0 produces blocks on demand [default: 0]
        period: Period ["dev.period", "PERVADE_DEV_PERIOD", "TIME"] = Period::default();
        /// Block gas limit with --dev [default: 30000000]
        gaslimit: u64 ["dev.gaslimit", "PERVADE_DEV_GASLIMIT", "GAS"] = 30_000_000;
        /// Number of funded accounts with --dev [default: 10]
        accounts: u32 ["dev.accounts", "PERVADE_DEV_ACCOUNTS", "N"] = 10;
        /// Balance of each funded account in ether with --dev [default: 10000]
        balance: u64 ["dev.balance", "PERVADE_DEV_BALANCE", "ETHER"] = 10_000;
    }
    optional {
        /// Index of a test member's development account. The node signs with it and serves private data to any
        /// client. `pervade devnet` sets this. Only a test network whose members have such accounts allows it. Without
        /// --rpc.auth, the node must serve only this host and its pages
        unlock: u8 ["dev.unlock", "PERVADE_DEV_UNLOCK", "INDEX"];
    }
}

section! {
    /// The log format and destination.
    LogOptions => LogConfig (dev)
    switches {
        /// Log only errors and warnings, and omit the account list of --dev [default: false]
        #[arg(short = 'q', global = true, help_heading = "Logging")]
        quiet ["log.quiet", "PERVADE_LOG_QUIET"] = false;
    }
    values {
        /// Log format [default: text]
        #[arg(global = true, help_heading = "Logging")]
        format: LogFormat ["log.format", "PERVADE_LOG_FORMAT", "FORMAT"] = LogFormat::Text;
    }
    optional {
        /// Write logs to this file instead of standard error
        #[arg(global = true, help_heading = "Logging")]
        file: PathBuf ["log.file", "PERVADE_LOG_FILE", "FILE"];
    }
}

section! {
    /// The log verbosity.
    VerbosityOptions => VerbosityConfig (dev)
    switches {}
    values {
        /// Log level: 0 off, 1 error, 2 warn, 3 info, 4 debug, 5 trace. RUST_LOG overrides it [default: 3]
        #[arg(global = true, help_heading = "Logging", value_parser = clap::value_parser!(u8).range(0..=5))]
        verbosity: u8 ["verbosity", "PERVADE_VERBOSITY", "LEVEL"] = 3;
    }
    optional {}
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn days_must_be_positive_and_the_only_limit() {
        let is_valid = |days, chain, mode| {
            HistoryConfig { blocks: 1, sinks: 0, agreements: 0, chain, days: Some(days) }.check_pruning(mode).is_ok()
        };
        assert_eq!([0.5, 0.0, f64::NAN].map(|days| is_valid(days, None, GcMode::Full)), [true, false, false]);
        assert!(!is_valid(1.0, Some(9), GcMode::Full) && !is_valid(1.0, None, GcMode::Archive));
    }
}
