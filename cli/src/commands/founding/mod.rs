//! The founding ceremony: `pervade member init`, `join` and `trust`.
//!
//! ```text
//!  each host: member init ──► NAME.member.json ──► anyone: genesis new ──► genesis.json ──► each host: member join
//!                                    └── later ──► validators: propose member, member trust, propose validator
//! ```
//!
//! `pervade devnet` and `pervade testnet init` take the same steps for all members on one machine.
mod keys;
mod member_file;
mod second_node;
mod settings;

pub use keys::KeyDirs;
pub(super) use keys::default_offline;
pub use member_file::MemberFile;
pub(crate) use member_file::{FOUNDERS_FIELD, MEMBER_FILE_SUFFIX};
pub use second_node::SecondNodeArgs;
pub(super) use second_node::second_node;
pub(crate) use settings::{LocalSettings, first_api_key};

use super::{genesis::GenesisFile, print_field};
use crate::{
    CliError,
    node_dir::{CLIENT_FILE, NodeDir},
    testnet::{
        AGENT_KEYSTORE_FILE, AGENT_PASSWORD_FILE, API_KEYS_FILE, CONFIG_FILE, GENESIS_FILE, NODE_KEY_FILE, check_host,
        multiaddress, write_api_key,
    },
};
use clap::Args;
use member_file::{check_address, check_name};
use pervade_files::{FileKind, read_text};
use pervade_node::checkpoint::Checkpoint;
use pervade_p2p::{PORT_DEFAULT, load_or_create_node_key};
use std::{net::IpAddr, path::PathBuf};

/// The copy of the member's own file in the node's directory.
pub(super) const OWN_FILE: &str = "member.json";
/// The keystores and password files of the node's accounts.
const AGENT_KEY: [&str; 2] = [AGENT_KEYSTORE_FILE, AGENT_PASSWORD_FILE];
pub(super) const GATEWAY_KEY: [&str; 2] = ["gateway.json", "gateway-password.txt"];

/// Arguments of `pervade member init`.
#[derive(Debug, Args)]
pub struct InitArgs {
    /// Name of the member: up to 31 lowercase letters, digits, hyphens and dots
    #[arg(value_name = "NAME", value_parser = check_name)]
    pub name: String,
    /// Host name or IP address at which the other members reach this node
    #[arg(long, value_name = "HOST")]
    pub host: String,
    /// Peer-to-peer port of this node
    #[arg(long, value_name = "PORT", default_value_t = PORT_DEFAULT)]
    #[arg(value_parser = clap::value_parser!(u16).range(1..))]
    pub port: u16,
    /// The directories for the keys.
    #[command(flatten)]
    pub dirs: KeyDirs,
}

/// Arguments of `pervade member join`.
#[derive(Debug, Args)]
pub struct JoinArgs {
    /// Genesis file of the network. Review it first with `pervade genesis check`
    #[arg(value_name = "GENESIS")]
    pub genesis: PathBuf,
    /// Recent block from `pervade checkpoint` on a node that you trust. Required unless this member is a founder
    #[arg(long, value_name = "NUMBER:HASH")]
    pub checkpoint: Option<Checkpoint>,
    /// Member file or node address of a current validator; repeat for each one [default: the founders]
    #[arg(long = "peer", value_name = "FILE|ADDRESS", value_parser = peer)]
    pub peers: Vec<String>,
    /// PEM certificate for this host, with which the node serves JSON-RPC to other hosts [default: local clients only]
    #[arg(long, value_name = "FILE")]
    pub tls_cert: Option<PathBuf>,
    /// PEM file with the certificate's private key, which the node's user must be able to read [default: --tls-cert]
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    pub tls_key: Option<PathBuf>,
    /// JSON-RPC port; the metrics port is 1000 higher
    #[arg(long = "http.port", value_name = "PORT", default_value_t = 8545)]
    pub http_port: u16,
    /// The directory of the node's keys.
    #[command(flatten)]
    pub node: NodeDir,
}

/// Arguments of `pervade member trust`.
#[derive(Debug, Args)]
pub struct TrustArgs {
    /// Member file or node address of the other validator
    #[arg(value_name = "FILE|ADDRESS", value_parser = peer)]
    pub peer: String,
    /// The directory of the settings.
    #[command(flatten)]
    pub node: NodeDir,
}

fn peer(text: &str) -> Result<String, String> {
    match text.ends_with(MEMBER_FILE_SUFFIX) {
        true => MemberFile::read(text).map(|file| file.address().to_owned()),
        false => check_address(text).map(|_| text.to_owned()),
    }
}

/// Generates the keys that the directories lack, and writes the member file to the working directory.
pub(super) fn init(args: &InitArgs) -> Result<(), CliError> {
    let InitArgs { name, dirs, .. } = args;
    let file = create_member(args)?;
    let public = PathBuf::from(format!("{name}{MEMBER_FILE_SUFFIX}"));
    pervade_host::fs::replace(&public, file.to_json().as_bytes()).map_err(CliError::file("write", &public))?;
    print_field("admin", &file.member.admin.to_string());
    print_field("node", file.address());
    print_field("secret", &format!("the node's keys in {}", dirs.node.dir.display()));
    let offline = format!(
        "the backup key, and those of the admin, the voter and the treasury, in {}",
        dirs.offline(name).display()
    );
    print_field("secret", &format!("{offline}. `pervade backup` lacks them, so store them safely, off this host"));
    print_field("next", &format!("send {}, which is public, to the other members", public.display()));
    Ok(())
}

/// Generates the keys that the directories lack, and signs the member file with them.
pub(crate) fn create_member(InitArgs { name, host, port, dirs }: &InitArgs) -> Result<MemberFile, CliError> {
    let node = &dirs.node;
    check_host(host)?;
    if host.parse::<IpAddr>().is_ok_and(|address| address.is_unspecified()) {
        let reason = format!("the other members cannot connect to {host}; specify this host's name or address");
        return Err(CliError::Setting { setting: "host", reason });
    }
    require_unconfigured(node)?;
    node.create_dir(&node.dir)?;
    let keys = dirs.create(name)?;
    if !node.dir.join(API_KEYS_FILE).exists() {
        write_api_key(&node.dir)?;
    }
    let peer_id = load_or_create_node_key(&node.dir.join(NODE_KEY_FILE))?.public().to_peer_id();
    for name in [API_KEYS_FILE, NODE_KEY_FILE] {
        node.hand_over(&node.dir.join(name))?;
    }
    let file = MemberFile::sign(name, multiaddress(host, *port, &peer_id.to_string()), &keys);
    let file = file.map_err(|reason| CliError::Setting { setting: "host", reason })?;
    node.write(OWN_FILE, file.to_json().as_bytes())?;
    Ok(file)
}

/// Runs `pervade member join`.
pub(super) fn join(args: &JoinArgs) -> Result<(), CliError> {
    let node = &args.node;
    require_unconfigured(node)?;
    let own = own_file(node)?;
    let genesis = GenesisFile::read(&args.genesis)?;
    configure(args, &own, &genesis, None)?;
    print_field("genesis", &genesis.spec.genesis_hash().to_string());
    print_field("settings", &node.dir.join(CONFIG_FILE).display().to_string());
    print_field("next", "check that every member has this genesis hash, and start the node");
    print_field("then", &format!("connect your shell to it: . {}", node.dir.join(CLIENT_FILE).display()));
    Ok(())
}

/// Checks the member's place in a genesis file, and writes the node's settings.
pub(crate) fn configure(
    args: &JoinArgs,
    own: &MemberFile,
    genesis: &GenesisFile,
    local: Option<&LocalSettings>,
) -> Result<(), CliError> {
    let invalid = |reason: String| CliError::Argument { name: "GENESIS", reason };
    let config = genesis.spec.pervade().ok_or_else(|| invalid("is not a Pervade network".into()))?;
    let name = &own.member.name;
    let is_founder = genesis.founders.contains(own);
    if !is_founder && args.checkpoint.is_none() {
        return Err(invalid(match config.members.iter().any(|member| member.name == *name) {
            true => format!("lists {name}, but not with the file that this host has signed; have it assembled again"),
            false => format!("{name} is not a founder; to join a running network, add --checkpoint"),
        }));
    }
    let mut peers = args.peers.clone();
    if peers.is_empty() {
        peers.extend(genesis.founders.iter().map(|founder| founder.address().to_owned()));
    }
    if peers.is_empty() {
        let reason = "is required, because the genesis file has no addresses".into();
        return Err(CliError::Setting { setting: "peer", reason });
    }
    peers.retain(|peer| peer != own.address());

    args.node.write(GENESIS_FILE, &genesis.json)?;
    settings::write(args, own, &peers, local)
}

/// Adds a trusted peer to the node's settings.
pub(super) fn trust(TrustArgs { peer, node }: &TrustArgs) -> Result<(), CliError> {
    let file = node.dir.join(CONFIG_FILE);
    let text = read_text(&file, FileKind::SETTINGS).map_err(CliError::file("read", &file))?;
    let text = settings::with_trusted_peer(text, peer).map_err(|reason| CliError::ConfigFile { file, reason })?;
    node.write(CONFIG_FILE, text.as_bytes())?;
    print_field("trusted", peer);
    print_field("next", "pervade admin reload");
    Ok(())
}

/// Reads the file that `pervade member init` has signed for this directory.
pub(super) fn own_file(node: &NodeDir) -> Result<MemberFile, CliError> {
    let path = node.dir.join(OWN_FILE).display().to_string();
    MemberFile::read(&path).map_err(|reason| CliError::Setting {
        setting: "dir",
        reason: format!("{path}: {reason}; run `pervade member init` first"),
    })
}

fn require_unconfigured(node: &NodeDir) -> Result<(), CliError> {
    let file = node.dir.join(CONFIG_FILE);
    let reason =
        format!("{} exists; choose another directory, or remove it if this node has never run", file.display());
    if file.exists() { Err(CliError::Setting { setting: "dir", reason }) } else { Ok(()) }
}
