//! `pervade member second-node`, which prepares and lists another node of a member.
use super::{AGENT_KEY, TrustArgs, own_file, print_field, require_unconfigured, trust};
use crate::{
    CliError,
    account::{Account, AccountArgs},
    commands::{
        address::node_id,
        backup::{copy_tree, key::RECIPIENTS_FILE},
        checkpoint,
    },
    node_dir::NodeDir,
    testnet::{API_KEYS_FILE, CONFIG_FILE, GENESIS_FILE, NODE_KEY_FILE, check_host, multiaddress},
};
use alloy_primitives::U256;
use alloy_sol_types::SolCall;
use clap::Args;
use pervade_chainspec::params::GOVERNANCE_ADDRESS;
use pervade_contracts::IGovernance;
use pervade_node::datadir::DataDir;
use pervade_p2p::{PORT_DEFAULT, load_or_create_node_key};
use std::{
    fs,
    path::{Component, Path, PathBuf},
};
use toml::{Table, Value};

/// The settings that the second node takes from the first. A validator, a gateway and a sink must run only once.
const SHARED_SETTINGS: [&str; 11] =
    ["datadir", "metrics", "ipcpath", "addr", "trusted-peers", "closed", "history", "private", "http", "ws", "rpc"];
const SHARED_MACHINE: &str = "the gateway runs in the first node, so losing that machine also loses the readings in its \
                              journal; run `pervade-gateway` on a third one, with both nodes as --rpc";

/// Arguments of `pervade member second-node`.
#[derive(Debug, Args)]
pub struct SecondNodeArgs {
    /// New directory for the second node's settings and keys
    #[arg(value_name = "OUT")]
    pub out: PathBuf,
    /// Host name or IP address at which the other nodes reach the second node
    #[arg(long, value_name = "HOST")]
    pub host: String,
    /// Peer-to-peer port of the second node
    #[arg(long, value_name = "PORT", default_value_t = PORT_DEFAULT)]
    #[arg(value_parser = clap::value_parser!(u16).range(1..))]
    pub port: u16,
    /// The directory of the first node.
    #[command(flatten)]
    pub node: NodeDir,
    /// The member's admin.
    #[command(flatten)]
    pub admin: AccountArgs,
}

/// Writes the directory, lists its node on chain, and makes the two nodes trust each other.
pub(in crate::commands) async fn second_node(args: SecondNodeArgs) -> Result<(), CliError> {
    let SecondNodeArgs { out, host, port, node: first, admin } = args;
    let second = NodeDir { dir: out };
    let own = own_file(&first)?;
    check_host(&host)?;
    require_unconfigured(&second)?;
    let read = |name: &str| fs::read(first.dir.join(name)).map_err(CliError::file("read", &first.dir.join(name)));
    let invalid = |reason: String| CliError::ConfigFile { file: first.dir.join(CONFIG_FILE), reason };
    let mut settings: Table =
        toml::from_str(&String::from_utf8_lossy(&read(CONFIG_FILE)?)).map_err(|error| invalid(error.to_string()))?;
    let has_gateway = settings.contains_key("gateway");
    let first_address = with_current_key(own.address(), &first)?;
    let admin = Account::open(&admin).await?;

    second.create_dir(&second.dir)?;
    // An account has one agent, so both nodes need its key to state bills.
    for name in [AGENT_KEY, [GENESIS_FILE, API_KEYS_FILE]].concat() {
        second.write(name, &read(name)?)?;
    }
    if first.dir.join(RECIPIENTS_FILE).exists() {
        second.write(RECIPIENTS_FILE, &read(RECIPIENTS_FILE)?)?;
    }
    let datadir = settings.get("datadir").and_then(Value::as_str).unwrap_or_default();
    let records = copy_records(&first, &second, Path::new(datadir))?;
    let peer = load_or_create_node_key(&second.dir.join(NODE_KEY_FILE))?.public().to_peer_id().to_string();
    let call = IGovernance::addNodeCall { node: node_id(&peer).map_err(invalid)?.0 };
    let block = checkpoint::fetch(&admin.node, None).await?;
    admin.transact(GOVERNANCE_ADDRESS, U256::ZERO, call.abi_encode().into()).await?;

    settings.retain(|name, _| SHARED_SETTINGS.contains(&name));
    let files =
        [("chain", GENESIS_FILE.to_owned()), ("nodekey", NODE_KEY_FILE.to_owned()), ("checkpoint", block.to_string())];
    settings.extend(files.map(|(name, value)| (name.to_owned(), Value::String(value))));
    settings.insert("port".into(), Value::Integer(port.into()));
    append(settings.get_mut("trusted-peers"), &first_address);
    append(settings.get_mut("http").and_then(|http| http.get_mut("vhosts")), &host);
    second.write(CONFIG_FILE, settings.to_string().as_bytes())?;
    trust(&TrustArgs { peer: multiaddress(&host, port, &peer), node: first })?;
    print_field(
        "then",
        &format!("move {}, which is secret, to {host}, and start the node there", second.dir.display()),
    );
    if let Some(records) = records {
        print_field("records", &format!("{} belongs in that node's data directory", records.display()));
    }
    if has_gateway {
        print_field("warning", SHARED_MACHINE);
    }
    Ok(())
}

/// Copies the first node's records of agreements, and returns their new place if there are any.
///
/// They stand in for blocks that every peer may have pruned. `datadir` is the setting that both nodes share.
fn copy_records(first: &NodeDir, second: &NodeDir, datadir: &Path) -> Result<Option<PathBuf>, CliError> {
    let source = DataDir::new(first.service_datadir().map_or_else(|| first.dir.join(datadir), Path::to_owned));
    if !source.agreements().try_exists().map_err(CliError::file("read", source.agreements()))? {
        return Ok(None);
    }
    let is_inside = datadir.components().all(|part| matches!(part, Component::Normal(_)));
    let copy = DataDir::new(second.dir.join(if is_inside { datadir } else { Path::new("data") }));
    second.create_dir(copy.root())?;
    copy_tree(&source.agreements(), &copy.agreements(), source.root(), None)?;
    Ok(Some(copy.agreements()))
}

/// Returns a multiaddress with the peer ID of the node's present key. The member file keeps that of the first key.
fn with_current_key(address: &str, node: &NodeDir) -> Result<String, CliError> {
    let file = node.dir.join(NODE_KEY_FILE);
    fs::metadata(&file).map_err(CliError::file("read", &file))?;
    let peer = load_or_create_node_key(&file)?.public().to_peer_id();
    let transport = address.rsplit_once("/p2p/").map_or(address, |(transport, _)| transport);
    Ok(format!("{transport}/p2p/{peer}"))
}

fn append(list: Option<&mut Value>, entry: &str) {
    if let Some(Value::Array(entries)) = list {
        entries.push(entry.into());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn second_node_gets_the_records_of_agreements() {
        let directory = tempfile::tempdir().unwrap();
        let node = |name: &str| NodeDir { dir: directory.path().join(name) };
        let first = node("first");
        assert_eq!(copy_records(&first, &node("early"), Path::new("data")).unwrap(), None);

        let datadir = first.dir.join("data");
        fs::create_dir_all(datadir.join("agreements/aa")).unwrap();
        fs::write(datadir.join("agreements/aa/logs"), "logs").unwrap();
        for (name, setting) in [("relative", Path::new("data")), ("absolute", datadir.as_path())] {
            copy_records(&first, &node(name), setting).unwrap();
            assert_eq!(fs::read(node(name).dir.join("data/agreements/aa/logs")).unwrap(), b"logs");
        }
    }

    #[test]
    fn second_node_trusts_the_present_key_of_the_first() {
        let directory = tempfile::tempdir().unwrap();
        let first = NodeDir { dir: directory.path().to_owned() };
        let founded = "/dns/a.example.org/tcp/30303/p2p/12D3KooWRemoved";
        assert!(with_current_key(founded, &first).is_err());

        let peer = load_or_create_node_key(&first.dir.join(NODE_KEY_FILE)).unwrap().public().to_peer_id();
        assert_eq!(with_current_key(founded, &first).unwrap(), format!("/dns/a.example.org/tcp/30303/p2p/{peer}"));
    }
}
