//! `pervade node`: runs a node.
use super::{backup::key, founding::OWN_FILE, genesis::unknown_settings};
use crate::CliError;
use alloy_signer_local::PrivateKeySigner;
use clap::Args;
use pervade_chainspec::{ChainSpec, ProtocolVersion};
use pervade_files::{check_json, read_text};
use pervade_node::{
    NodeError, OpenedChain, bootstrap,
    config::{LogOptions, NodeConfig, NodeOptions, VerbosityOptions},
    datadir::DataDir,
    dev::{DevNetwork, mnemonic_accounts},
    files,
    gateway::GatewayRole,
    keys::unlock_keystore,
    logging,
    reload::SettingsSource,
    service::{Node, Role},
    shutdown::Shutdown,
};
use std::{
    io::Write as _,
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
};

/// Arguments of `pervade node`.
#[derive(Debug, Args)]
pub struct NodeArgs {
    /// TOML configuration file. The command line and the environment take precedence over it
    #[arg(long, env = "PERVADE_CONFIG", value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// Print the effective settings as a configuration file and exit
    #[arg(long)]
    pub dump_config: bool,
    /// Shut down when standard input closes. `pervade devnet` uses this to tie its validators to itself
    #[arg(long, hide = true)]
    pub lifeline: bool,
    /// Behave like an older build that supports no later protocol version. Tests of upgrades use this
    #[arg(long, hide = true, value_name = "VERSION")]
    pub max_protocol_version: Option<u16>,
    /// The node's settings.
    #[command(flatten)]
    pub options: NodeOptions,
}

/// Runs `pervade node` until it receives a signal or hits a fatal error.
///
/// # Errors
/// Returns an error if a setting, the chain or a file is invalid, or if storage fails.
pub fn run(args: NodeArgs, log: LogOptions, verbosity: Option<u8>) -> Result<(), CliError> {
    let options = NodeOptions { log, verbosity: VerbosityOptions { verbosity }, ..args.options };
    let source = SettingsSource { options, file: args.config };
    let config = source.read()?;
    if args.dump_config {
        let text = toml::to_string(&config)
            .map_err(|e| CliError::Setting { setting: "dump-config", reason: e.to_string() })?;
        print!("{text}");
        return Ok(());
    }
    config.check_rpc_exposure()?;
    // This comes first, because even the log file can be in the data directory.
    if let Some(root) = &config.chain.datadir {
        DataDir::checked(root)?;
    }
    logging::init(&config.log, config.verbosity.verbosity)?;
    pervade_host::warn_if_development_build();
    if let Some(dir) = source.file.as_deref().map(pervade_host::fs::parent)
        && dir.join(OWN_FILE).exists()
        && key::lacks_key(dir)
    {
        tracing::warn!(fix = key::KEY_ADVICE, "`pervade backup` will fail, because the node has no key for backups");
    }
    files::raise_limit(config.network.max_peers)?;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let runtime = runtime.map_err(|e| CliError::Stopped { part: "the runtime", reason: e.to_string() })?;
    super::run_on(&runtime, serve(&config, source, args.lifeline, args.max_protocol_version))
}

async fn serve(
    config: &NodeConfig,
    source: SettingsSource,
    lifeline: bool,
    version_max: Option<u16>,
) -> Result<(), CliError> {
    let shutdown = Shutdown::default();
    shutdown.on_signals(crate::exit::force_exit)?;
    if lifeline {
        shutdown.on_end_of_input()?;
    }

    let limited = |spec: &Arc<ChainSpec>| match version_max {
        Some(version) => Arc::new(spec.limited_to(ProtocolVersion::new(version))),
        None => spec.clone(),
    };
    let (mut chain, role, banner) = match config.dev.enabled {
        true => open(config)?,
        false => {
            let setup = NodeSetup::read(config)?;
            bootstrap::prepare(config, &setup.datadir, &limited(&setup.spec), &shutdown).await?;
            if shutdown.is_triggered() {
                return Ok(());
            }
            setup.open(config)?
        }
    };
    chain.spec = limited(&chain.spec);
    // The file only serves these warnings, and a development chain may have none.
    let genesis_file = config.chain.chain.clone().unwrap_or_else(|| chain.datadir.genesis());
    let genesis_json = read_text(genesis_file, ChainSpec::FILE).unwrap_or_default();
    // The chain may be running already, so nothing here stops the node.
    if let Some(advice) = chain.spec.other_client_advice() {
        tracing::warn!(advice, "genesis file of another client");
    } else if !genesis_json.is_empty()
        && let Err(error) = check_json(&genesis_json)
    {
        tracing::warn!(%error, "genesis file may have a typo");
    }
    for setting in unknown_settings(&chain.spec, &genesis_json.into_bytes()) {
        tracing::warn!(?setting, "unknown genesis setting has no effect");
    }
    let gateway = gateway_role(config, &chain.spec)?;

    // The node takes the chain, so keep what the log line and a restart need.
    let chain_id = chain.spec.chain_id();
    let genesis = chain.spec.genesis_hash();
    let head = chain.storage.head();
    let datadir = chain.datadir.root().to_owned();
    // With a remote signer, this process is a validator although it has no key.
    let role_name = if config.validator.signer.is_some() { "validator" } else { role.name() };
    let spec = chain.spec.clone();
    let _temporary = chain.temporary.take();

    let node = match Node::start(config, chain, role.clone(), gateway, shutdown.child()).await {
        // A requested shutdown is not an error.
        Err(NodeError::Interrupted { waiting_for }) => {
            tracing::info!(waiting_for, "node stopped during startup");
            return Ok(());
        }
        started => started?,
    };
    node.reloader.set_source(source.clone());

    if let Some(banner) = banner.filter(|_| !config.log.quiet && config.verbosity.verbosity > 1) {
        let mut text = banner;
        for (kind, scheme, addr) in [("HTTP:", "http", node.http), ("WebSocket:", "ws", node.ws)] {
            if let Some(addr) = addr {
                text += &format!("{kind:11}{scheme}://{addr}\n");
            }
        }
        // Avoid `println!`, which exits at once on a closed pipe and would leave a temporary data directory behind.
        writeln!(std::io::stdout(), "{text}").map_err(CliError::file("write", "standard output"))?;
    }
    tracing::info!(
        chain_id,
        %genesis,
        height = head.number(),
        block_hash = %head.hash,
        datadir = %datadir.display(),
        role = role_name,
        http = node.http.map(tracing::field::display),
        ws = node.ws.map(tracing::field::display),
        metrics = node.metrics.map(tracing::field::display),
        "node started"
    );

    node.run().await?;
    // A development node also stops to take or restore a snapshot.
    while let Role::Producer { travel, .. } = &role
        && travel.finish_pending(&DataDir::new(&datadir))?
        && !shutdown.is_triggered()
    {
        let datadir = DataDir::new(&datadir);
        let (_, storage) = datadir.open_chain(None, config.storage_options()?)?;
        let chain = OpenedChain { spec: spec.clone(), storage, datadir, temporary: None };
        let node = Node::start(config, chain, role.clone(), gateway_role(config, &spec)?, shutdown.child()).await?;
        node.reloader.set_source(source.clone());
        node.run().await?;
    }
    tracing::info!("node stopped");
    if shutdown.wants_restart() { Err(start_again()) } else { Ok(()) }
}

/// Replaces the process with a new run of the same command, and returns only if that fails. A supervisor such as systemd
/// sees no exit.
fn start_again() -> CliError {
    tracing::info!("restarting at the operator's request");
    let error = match std::env::current_exe() {
        Ok(program) => Command::new(program).args(std::env::args_os().skip(1)).exec(),
        Err(error) => error,
    };
    CliError::Stopped { part: "the restart", reason: error.to_string() }
}

/// Loads the embedded gateway's settings. On a development network, its key defaults to the last funded account.
fn gateway_role(config: &NodeConfig, spec: &ChainSpec) -> Result<Option<GatewayRole>, CliError> {
    if config.gateway.is_enabled() && spec.pervade().is_none() {
        let reason = "this chain does not support things; remove the gateway settings".into();
        return Err(CliError::Setting { setting: "gateway", reason });
    }
    let dev = match config.dev.enabled && config.gateway.is_enabled() {
        true => mnemonic_accounts(config.dev.accounts)?.pop(),
        false => None,
    };
    Ok(GatewayRole::read(&config.gateway, dev)?)
}

/// Opens the configured chain. Returns it with the node's role and, for a development network, the startup banner.
///
/// # Errors
/// Returns an error if a file, the chain or the data directory is invalid.
pub fn open(config: &NodeConfig) -> Result<(OpenedChain, Role, Option<String>), CliError> {
    if config.dev.enabled {
        let network = dev_network(config)?;
        let banner = network.banner();
        let account = network.validator.address();
        let accounts = network.accounts.iter().chain([&network.validator]).cloned().collect();
        let role = Role::Producer { account, pacing: network.pacing, accounts, travel: Arc::default() };
        return Ok((open_dev(config, network)?, role, Some(banner)));
    }
    NodeSetup::read(config)?.open(config)
}

/// The inputs of a non-development node, before its database is opened.
struct NodeSetup {
    datadir: DataDir,
    spec: Arc<ChainSpec>,
    role: Role,
}

impl NodeSetup {
    /// Reads and validates the key and the genesis, so that mistakes are reported before any slow step.
    fn read(config: &NodeConfig) -> Result<Self, CliError> {
        let missing = || CliError::Setting { setting: "datadir", reason: "is required".into() };
        let datadir = DataDir::new(config.chain.datadir.clone().ok_or_else(missing)?);
        let password = config.operator.password.as_deref();
        let key = config.validator.key.as_deref().map(|file| read_key(file, password)).transpose()?;
        let spec = datadir.read_chain(config.chain.chain.as_deref())?;
        if config.validator.signer.is_some() && spec.pervade().is_none() {
            let reason = "its genesis has no validators: remove --validator.signer to serve it read-only".into();
            return Err(CliError::Chain { reason });
        }
        let role = role(&spec, key.as_ref())?;
        Ok(Self { datadir, spec, role })
    }

    fn open(self, config: &NodeConfig) -> Result<(OpenedChain, Role, Option<String>), CliError> {
        let Self { datadir, role, .. } = self;
        let (spec, storage) = datadir.open_chain(config.chain.chain.as_deref(), config.storage_options()?)?;
        Ok((OpenedChain { spec, storage, datadir, temporary: None }, role, None))
    }
}

/// Returns the development network. An existing chain keeps its genesis file.
fn dev_network(config: &NodeConfig) -> Result<DevNetwork, CliError> {
    let network = DevNetwork::new(&config.dev)?;
    let stored = config.chain.datadir.as_ref().map(|dir| DataDir::new(dir).genesis());
    match stored {
        Some(file) if file.exists() => Ok(network.continuing(ChainSpec::read(&file)?)),
        _ => Ok(network),
    }
}

fn open_dev(config: &NodeConfig, network: DevNetwork) -> Result<OpenedChain, CliError> {
    let (datadir, temporary) = match &config.chain.datadir {
        Some(dir) => (DataDir::new(dir), None),
        None => {
            let dir = tempfile::Builder::new().prefix("pervade-dev-").tempdir();
            let dir = dir.map_err(CliError::file("create", std::env::temp_dir()))?;
            (DataDir::new(dir.path()), Some(dir))
        }
    };
    let spec = Arc::new(network.spec);
    let storage = datadir.open(&spec, config.storage_options()?, &network.genesis_json)?;
    Ok(OpenedChain { spec, storage, datadir, temporary })
}

fn read_key(file: &Path, password: Option<&Path>) -> Result<PrivateKeySigner, CliError> {
    Ok(unlock_keystore(file, password)?)
}

/// Returns the node's role for the given chain and validator key.
fn role(spec: &ChainSpec, key: Option<&PrivateKeySigner>) -> Result<Role, CliError> {
    match (spec.pervade(), key) {
        // A single validator also runs consensus, so that followers can sync and governance can add validators.
        (Some(_), key) => Ok(Role::Member { key: key.cloned() }),
        (None, None) => Ok(Role::ReadOnly),
        (None, Some(_)) => {
            let reason = "its genesis has no validators: remove --validator.key to serve it read-only";
            Err(CliError::Chain { reason: reason.into() })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_genesis::Genesis;
    use pervade_chainspec::{NetworkParams, ValidatorConfig};
    use pervade_node::keys::compressed_public_key;

    fn network(keys: &[&PrivateKeySigner]) -> ChainSpec {
        let validators = keys
            .iter()
            .map(|key| ValidatorConfig { account: key.address(), public_key: compressed_public_key(key), power: 1 })
            .collect();
        ChainSpec::from_genesis(ChainSpec::new_network(NetworkParams::new(7, validators)), None).unwrap()
    }

    #[test]
    fn pervade_chain_runs_consensus_with_any_number_of_validators() {
        let first = PrivateKeySigner::random();
        let second = PrivateKeySigner::random();
        for spec in [network(&[&first]), network(&[&first, &second])] {
            assert!(matches!(role(&spec, Some(&first)).unwrap(), Role::Member { key: Some(key) } if key == first));
            assert!(matches!(role(&spec, None).unwrap(), Role::Member { key: None }));
        }
    }

    #[test]
    fn ethereum_genesis_is_read_only() {
        let genesis = Genesis { gas_limit: 5_000_000, ..Default::default() };
        let spec = ChainSpec::from_genesis(genesis, None).unwrap();
        assert!(matches!(role(&spec, None).unwrap(), Role::ReadOnly));
        assert!(role(&spec, Some(&PrivateKeySigner::random())).is_err());
    }
}
