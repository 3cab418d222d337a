//! The configuration files of a member's node.
use super::{AGENT_KEY, GATEWAY_KEY, JoinArgs, MemberFile, check_address};
use crate::{
    CliError,
    commands::testnet::METRICS_PORT_OFFSET,
    node_dir::CLIENT_FILE,
    testnet::{API_KEYS_FILE, CONFIG_FILE, DATA_DIR, GENESIS_FILE, KEYSTORE_FILE, NODE_KEY_FILE, PASSWORD_FILE},
};
use serde::Deserialize;
use std::{fs, net::IpAddr, path::Path};
use toml::Spanned;

const GATEWAY_FILE: &str = "gateway.toml";
/// The access rules of a founded node.
const ACCESS: &str = "# Every client needs an API key. Append /KEY to the URL.
auth = true
access-log = true";
/// The access rules of a node of a local network.
const LOCAL_ACCESS: &str = "# Only private readings need an API key. Append /KEY to the URL.
# Accept transactions without a chain ID, such as the one that deploys Multicall3. They can be replayed on any chain.
allow-unprotected-txs = true";
/// The namespaces of a node of a local network, which include those that execute blocks again.
const LOCAL_NAMESPACES: &str = "api = \"eth,net,web3,txpool,pervade,debug,trace,ots\"\n";

/// What a node of a network on one machine sets differently. It also has open JSON-RPC, and no gateway.
/// `docs/operate/run-a-network.md` lists the differences.
#[derive(Debug)]
pub(crate) struct LocalSettings {
    /// Whether the node accepts only the members' nodes and its allowed peers.
    pub(crate) is_closed: bool,
    pub(crate) metrics_port: u16,
}

/// Writes the settings of a closed node that authenticates its clients, and whose gateway may reach nothing yet.
pub(super) fn write(
    args: &JoinArgs,
    own: &MemberFile,
    peers: &[String],
    local: Option<&LocalSettings>,
) -> Result<(), CliError> {
    let node = &args.node;
    let http_port = args.http_port;
    let (host, port) = check_address(own.address()).map_err(|reason| CliError::Setting { setting: "host", reason })?;
    let (any, url_host) = if host.contains(':') { ("::", format!("[{host}]")) } else { ("0.0.0.0", host.to_owned()) };

    // Without a certificate, API keys would cross the network in the clear, so RPC stays on the loopback address.
    let (rpc_addr, origin, tls) = match &args.tls_cert {
        Some(certificate) => {
            let key = quoted(args.tls_key.as_ref().unwrap_or(certificate))?;
            let certificate = quoted(certificate)?;
            (any, format!("https://{url_host}"), format!("tls-cert = {certificate}\ntls-key = {key}"))
        }
        None => ("127.0.0.1", "http://127.0.0.1".into(), "# tls-cert = \"tls.crt\"\n# tls-key = \"tls.key\"".into()),
    };

    let [gateway_key, gateway_password] = GATEWAY_KEY;
    let (gateway, namespaces, access) = match local {
        Some(_) => (String::new(), LOCAL_NAMESPACES, LOCAL_ACCESS),
        None => {
            let key = format!("key = \"{gateway_key}\"\npassword = \"{gateway_password}\"");
            (format!("[gateway]\nconfig = \"{GATEWAY_FILE}\"\n{key}\n\n"), "", ACCESS)
        }
    };
    let addr = if local.is_some() && host == "127.0.0.1" { host } else { any };
    // A node answers at every IP address anyway, and one that needs no API key refuses any other name in this list.
    let has_name = local.is_none() && host != "localhost" && host.parse::<IpAddr>().is_err();
    let vhosts = if has_name { format!("\"localhost\", \"{host}\"") } else { "\"localhost\"".to_owned() };
    let metrics_port = local.map_or(http_port.saturating_add(METRICS_PORT_OFFSET), |local| local.metrics_port);
    let is_closed = local.is_none_or(|local| local.is_closed);

    let checkpoint = args.checkpoint.map(|block| format!("checkpoint = \"{block}\"\n\n")).unwrap_or_default();
    let peers: String = peers.iter().map(|peer| format!("    \"{peer}\",\n")).collect();
    let [agent_key, agent_password] = AGENT_KEY;
    let settings = format!(
        r#"{checkpoint}# Settings of one validator. Paths are relative to this directory, so start the node here with
# `pervade node --config node.toml`.
chain = "{GENESIS_FILE}"
datadir = "{DATA_DIR}"
password = "{PASSWORD_FILE}"
# Address for Prometheus metrics and health probes.
metrics = "127.0.0.1:{metrics_port}"
# IPC socket for `pervade admin`. Only the node's user can connect.
ipcpath = "pervade.ipc"

# The peer-to-peer network: the listen address, this node's identity, and the other validators.
addr = "{addr}"
port = {port}
nodekey = "{NODE_KEY_FILE}"
trusted-peers = [
{peers}]
# A closed node accepts only the members' nodes (`pervade member list`) and allowed-peers.
closed = {is_closed}
allowed-peers = [
]

[validator]
key = "{KEYSTORE_FILE}"

# The member's account that reports firings and challenges for private streams. The node stores the streams that
# `owners` share with it. To let a member use more than a fiftieth of the disk, add its ID, as in "*,2".
[private]
owners = "*"
key = "{agent_key}"
password = "{agent_password}"

{gateway}# Set `auth` and the certificate in [rpc] before you listen on an address other than 127.0.0.1.
[http]
addr = "{rpc_addr}"
port = {http_port}
vhosts = [{vhosts}]
explorer = true
{namespaces}
[ws]
addr = "{rpc_addr}"
port = {http_port}

[rpc]
{access}
keys = "{API_KEYS_FILE}"
{tls}
"#
    );

    let admin = own.member.admin;
    let gateway = format!(
        r#"# The gateway connects only to what this file allows. After a change, run `pervade admin reload`.
#
# [[allow]]
# scheme = "mqtts"
# host = "broker.example.org"
# path = "/**"
# tenants = ["{admin}"]
# operations = ["read", "subscribe"]
"#
    );
    if !node.dir.join(GATEWAY_FILE).exists() {
        node.write(GATEWAY_FILE, gateway.as_bytes())?;
    }

    let api_key = first_api_key(&node.dir)?;
    node.write(CLIENT_FILE, format!("export PERVADE_RPC='{origin}:{http_port}/{api_key}'\n").as_bytes())?;
    // This file comes last, because its presence marks the directory as complete.
    node.write(CONFIG_FILE, settings.as_bytes())
}

/// Reads the first API key in a node's directory. The generated one has the roles `read`, `send` and `private`.
pub(crate) fn first_api_key(dir: &Path) -> Result<String, CliError> {
    let keys = pervade_node::keys::read_api_keys(&dir.join(API_KEYS_FILE))?;
    Ok(keys.into_iter().next().map(|key| key.secret).unwrap_or_default())
}

/// Returns the absolute path of an existing file as a TOML string. Links stay, because renewals replace them.
fn quoted(file: &Path) -> Result<String, CliError> {
    let path = fs::metadata(file).and_then(|_| std::path::absolute(file)).map_err(CliError::file("read", file))?;
    Ok(toml::Value::String(path.display().to_string()).to_string())
}

/// Adds an address to the `trusted-peers` of a configuration file, in place of an entry with the same peer ID, or
/// with the same host and port.
pub(super) fn with_trusted_peer(mut text: String, address: &str) -> Result<String, String> {
    #[derive(Deserialize)]
    #[serde(rename_all = "kebab-case")]
    struct Settings {
        trusted_peers: Spanned<Vec<Spanned<String>>>,
    }
    let peers = toml::from_str::<Settings>(&text).map_err(|error| error.to_string())?.trusted_peers;
    let (transport, id) = address.rsplit_once('/').unwrap_or((address, address));
    let same_id = peers.get_ref().iter().find(|peer| peer.get_ref().ends_with(id));
    let same_transport = peers.get_ref().iter().find(|peer| peer.get_ref().starts_with(transport));
    match same_id.or(same_transport) {
        Some(known) => text.replace_range(known.span(), &format!("\"{address}\"")),
        None => text.insert_str(peers.span().start + 1, &format!("\n    \"{address}\",")),
    }
    Ok(text)
}
