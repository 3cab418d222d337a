//! The top-level command line arguments, and the dispatch to the subcommands.
use crate::help;
use crate::{
    CliError,
    commands::{
        self,
        admin::AdminCommand,
        agreement::AgreementCommand,
        backup::{BackupArgs, RestoreArgs},
        checkpoint::CheckpointArgs,
        datadir::DatadirCommand,
        deploy::DeployArgs,
        device::DeviceCommand,
        devnet::DevnetArgs,
        explain::ExplainArgs,
        export::ExportArgs,
        fund::FundArgs,
        gateway::GatewayArgs,
        genesis::{CheckArgs, NewArgs},
        governance::{GovernanceCommand, MemberCommand},
        import::ImportArgs,
        invoke::{CallArgs, SendArgs},
        keys::KeysCommand,
        mapping::MappingCommand,
        new_contract::NewContractArgs,
        node::NodeArgs,
        private::PrivateCommand,
        readings::ReadingsCommand,
        recovery::RecoveryCommand,
        reference::{CompletionsArgs, ManArgs},
        register_abi::RegisterAbiArgs,
        signer::SignerArgs,
        sink::SinkCommand,
        status::StatusArgs,
        tables::GenerateArgs,
        testnet::TestnetCommand,
        thing::{ThingCommand, fleet::FleetCommand},
        verify::VerifyArgs,
    },
};
use clap::{ArgAction, CommandFactory, Parser, Subcommand};
use pervade_node::{
    config::{LogOptions, VerbosityOptions},
    logging,
};

/// Pervade, an EVM-compatible blockchain node for IoT networks.
///
/// Many flags can also be set through environment variables, such as PERVADE_HTTP_PORT for --http.port. `pervade node`
/// additionally reads a TOML file, where that flag is `port` in the `[http]` section. The command line takes precedence
/// over the environment, and the environment over the file.
#[derive(Debug, Parser)]
#[command(name = "pervade", max_term_width = help::WIDTH_MAX)]
#[command(version = pervade_host::version_text(env!("PERVADE_VERSION")), propagate_version = true)]
pub struct Cli {
    /// The subcommand to run.
    #[command(subcommand)]
    pub command: Command,
    /// The log format and destination.
    #[command(flatten)]
    pub log: LogOptions,
    /// The log verbosity.
    #[command(flatten)]
    pub verbosity: VerbosityOptions,
    /// Increase the log level; use -vv for trace
    #[arg(short = 'v', action = ArgAction::Count, global = true, help_heading = "Logging")]
    pub verbose: u8,
}

/// The subcommands of `pervade`.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run a node
    Node(Box<NodeArgs>),
    /// Run a local network with several validators
    Devnet(DevnetArgs),
    /// Run a gateway, which connects devices to the chain
    Gateway(GatewayArgs),
    /// Deliver readings and events to PostgreSQL, Kafka or a webhook
    #[command(subcommand)]
    Sink(SinkCommand),
    /// Export readings as CSV or JSON Lines, or write a proof bundle for them
    #[command(subcommand)]
    Readings(ReadingsCommand),
    /// Run a remote signer, which holds a validator's key and protects it against double signing
    Signer(SignerArgs),
    /// Generate the keys and configuration for a test network on one machine
    #[command(subcommand)]
    Testnet(TestnetCommand),
    /// Show the status of a running node
    Status(StatusArgs),
    /// Verify a proof bundle offline, or a node's head block
    Verify(VerifyArgs),
    /// Print a block of a node that you trust, for --checkpoint
    Checkpoint(CheckpointArgs),
    /// Import blocks or a snapshot from a file
    Import(ImportArgs),
    /// Export blocks or a snapshot to a file, also while the node runs
    Export(ExportArgs),
    /// Copy a node's keys, settings and private readings to a new, encrypted directory, also while it runs
    Backup(BackupArgs),
    /// Set up a node from its backup
    Restore(RestoreArgs),
    /// Restart a chain that has lost a third or more of its validators' keys
    #[command(subcommand)]
    Recovery(RecoveryCommand),
    /// Create and check genesis files
    #[command(subcommand)]
    Genesis(GenesisCommand),
    /// Manage a running node: peers, log level and settings
    #[command(subcommand)]
    Admin(AdminCommand),
    /// Propose and vote on changes to members, validators, parameters and the protocol
    #[command(subcommand)]
    Governance(GovernanceCommand),
    /// Found or join a network as a member, and manage the member's accounts and nodes
    #[command(subcommand)]
    Member(MemberCommand),
    /// Create, import and inspect keys
    #[command(subcommand)]
    Keys(KeysCommand),
    /// Send funds to accounts, so that they can pay for gas
    Fund(FundArgs),
    /// Act as a device with its own key: register, publish messages and verify the chain
    #[command(subcommand)]
    Device(DeviceCommand),
    /// Inspect, check, prune and migrate a data directory
    #[command(subcommand)]
    Datadir(DatadirCommand),
    /// Add and manage things, watch their data and send them commands
    #[command(subcommand)]
    Thing(ThingCommand),
    /// Find out why nothing is happening to a thing, trigger, request or agreement
    Explain(ExplainArgs),
    /// Add a fleet of similar devices and enroll them. `pervade thing` does the rest
    #[command(subcommand)]
    Fleet(FleetCommand),
    /// Manage private streams: their readers, triggers and erasures
    #[command(subcommand)]
    Private(PrivateCommand),
    /// Pay according to readings: try, offer and accept terms, and get bills and invoices
    #[command(subcommand)]
    Agreement(AgreementCommand),
    /// Create, test and publish mappings, which decode device payloads
    #[command(subcommand)]
    Mapping(MappingCommand),
    /// Print a shell completion script
    Completions(CompletionsArgs),
    /// Generate a manual page for each command
    Man(ManArgs),
    /// Start a Solidity project, and deploy and call contracts
    #[command(subcommand)]
    Contract(ContractCommand),
}

/// The subcommands of `pervade contract`.
#[derive(Debug, Subcommand)]
pub enum ContractCommand {
    /// Create a project with a contract and its tests, from a template
    New(NewContractArgs),
    /// Deploy a compiled contract or a bundled example, publish its ABI, and print its address
    Deploy(DeployArgs),
    /// Call a function in a transaction, and wait for its block
    Send(SendArgs),
    /// Call a function without a transaction, and print the result
    Call(CallArgs),
    /// Print a Solidity library for a Contract Database table with the given columns
    Table(GenerateArgs),
    /// Publish a contract's ABI, so that the explorer of every node decodes its calls and events
    RegisterAbi(RegisterAbiArgs),
}

/// The subcommands of `pervade genesis`.
#[derive(Debug, Subcommand)]
pub enum GenesisCommand {
    /// Create the genesis file of a new network from its members' files
    New(NewArgs),
    /// Validate a genesis file and print its hash, rules, members, keys and balances
    Check(CheckArgs),
}

/// Returns the definition of the command line, with the layout and the examples of its help.
pub fn command() -> clap::Command {
    help::arrange(Cli::command())
}

impl Cli {
    /// Returns `--verbosity` plus one level for each `-v`, starting from 3 by default. Returns `None` if neither flag
    /// is given.
    pub fn verbosity(&self) -> Option<u8> {
        match (self.verbosity.verbosity, self.verbose) {
            (level, 0) => level,
            (level, more) => Some(level.unwrap_or(3).saturating_add(more).min(5)),
        }
    }
}

/// Initializes logging and runs the selected subcommand.
///
/// # Errors
/// Returns the subcommand's error.
pub fn run(cli: Cli) -> Result<(), CliError> {
    let verbosity = cli.verbosity();
    let log = cli.log.clone();
    if let Command::Node(args) = cli.command {
        return commands::node::run(*args, log, verbosity);
    }

    logging::init(&log.or_defaults(false), verbosity.unwrap_or(3))?;
    match cli.command {
        Command::Node(_) => Ok(()),
        Command::Devnet(args) => commands::devnet::run(&args),
        Command::Gateway(args) => commands::gateway::run(&args),
        Command::Sink(command) => commands::sink::run(command),
        Command::Readings(command) => commands::readings::run(&command),
        Command::Signer(args) => commands::signer::run(&args),
        Command::Checkpoint(args) => commands::checkpoint::run(&args),
        Command::Member(command) => commands::governance::run_member(command),
        Command::Testnet(command) => commands::testnet::run(command),
        Command::Status(args) => commands::status::run(&args),
        Command::Verify(args) => commands::verify::run(&args),
        Command::Import(args) => commands::import::run(&args),
        Command::Export(args) => commands::export::run(&args),
        Command::Backup(args) => commands::backup::run(&args),
        Command::Restore(args) => commands::backup::restore(&args),
        Command::Recovery(command) => commands::recovery::run(&command),
        Command::Genesis(GenesisCommand::New(args)) => commands::genesis::new(args),
        Command::Genesis(GenesisCommand::Check(args)) => commands::genesis::check(args),
        Command::Admin(command) => commands::admin::run(command),
        Command::Governance(command) => commands::governance::run(command),
        Command::Fund(args) => commands::fund::run(&args),
        Command::Keys(command) => commands::keys::run(command),
        Command::Datadir(command) => commands::datadir::run(&command),
        Command::Device(command) => commands::device::run(command),
        Command::Mapping(command) => commands::mapping::run(command),
        Command::Completions(args) => commands::reference::completions(&args, command()),
        Command::Man(args) => commands::reference::man(&args, command()),
        Command::Thing(command) => commands::thing::run(command),
        Command::Explain(args) => commands::explain::run(&args),
        Command::Fleet(command) => commands::thing::fleet::run(command),
        Command::Agreement(command) => commands::agreement::run(&command),
        Command::Private(command) => commands::private::run(&command),
        Command::Contract(ContractCommand::Deploy(args)) => commands::deploy::run(&args),
        Command::Contract(ContractCommand::Send(args)) => commands::invoke::send(&args),
        Command::Contract(ContractCommand::Call(args)) => commands::invoke::call(&args),
        Command::Contract(ContractCommand::Table(args)) => commands::tables::run(&args),
        Command::Contract(ContractCommand::RegisterAbi(args)) => commands::register_abi::run(&args),
        Command::Contract(ContractCommand::New(args)) => commands::new_contract::run(&args),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_definition_is_valid() {
        command().debug_assert();
    }

    #[test]
    fn environment_variables_match_flag_names() {
        let command = Cli::command();
        let node = command.find_subcommand("node").unwrap();
        for arg in node.get_arguments().filter(|arg| arg.get_env().is_some()) {
            let expected = format!("PERVADE_{}", arg.get_long().unwrap().replace(['.', '-'], "_").to_uppercase());
            assert_eq!(arg.get_env().unwrap().to_str(), Some(expected.as_str()));
        }
    }

    #[test]
    fn logging_flags_are_accepted_before_and_after_subcommand() {
        for line in [["pervade", "-v", "node", "--dev"], ["pervade", "node", "--dev", "-v"]] {
            assert_eq!(Cli::try_parse_from(line).unwrap().verbosity(), Some(4));
        }
    }
}
