//! The command line.
use crate::{
    commands::{
        admin::AdminCommand,
        database::DatabaseCommand,
        db::DbCommand,
        device::DeviceCommand,
        devnet::DevnetArgs,
        export::ExportArgs,
        gateway::GatewayArgs,
        genesis::{CheckArgs, NewArgs},
        governance::GovernanceCommand,
        import::ImportArgs,
        keys::KeysCommand,
        mapping::MappingCommand,
        new_contract::NewContractArgs,
        node::NodeArgs,
        reference::{CompletionsArgs, ManArgs},
        signer::SignerArgs,
        snapshot::SnapshotCommand,
        status::StatusArgs,
        testnet::TestnetCommand,
        thing::{ThingCommand, fleet::FleetCommand},
        verify::VerifyArgs,
    },
    config::{LogOptions, VerbosityOptions},
};
use clap::{ArgAction, Parser, Subcommand};

/// Pervade, a blockchain node for devices and those who run them.
///
/// Flags may also be given as environment variables (PERVADE_HTTP_PORT for --http.port) and, for `pervade node`, in a
/// TOML file (`port` in the section `[http]`). The command line wins over the environment, that over the file.
#[derive(Debug, Parser)]
#[command(name = "pervade", version = env!("PERVADE_VERSION"), propagate_version = true, max_term_width = 120)]
pub struct Cli {
    /// What to do.
    #[command(subcommand)]
    pub command: Command,
    /// Where log lines go.
    #[command(flatten)]
    pub log: LogOptions,
    /// How much is logged.
    #[command(flatten)]
    pub verbosity: VerbosityOptions,
    /// Logs more; twice for everything
    #[arg(short = 'v', action = ArgAction::Count, global = true, help_heading = "Logging")]
    pub verbose: u8,
}

/// What to do.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Runs a node
    Node(Box<NodeArgs>),
    /// Runs a network of validators on this machine
    Devnet(DevnetArgs),
    /// Runs a gateway: carries requests of contracts to things, and messages of things to the chain
    Gateway(GatewayArgs),
    /// Signs for a validator's node: has its key and what it signed last, in a process of its own
    Signer(SignerArgs),
    /// Makes a network of validators
    #[command(subcommand)]
    Testnet(TestnetCommand),
    /// Shows the state of a running node
    Status(StatusArgs),
    /// Proves the head that a node shows, from the genesis or a trusted block
    Verify(VerifyArgs),
    /// Executes and stores the blocks of an RLP file
    Import(ImportArgs),
    /// Writes stored blocks to an RLP file
    Export(ExportArgs),
    /// A state with its proof, and the blocks since, as a file: for backups and new nodes
    #[command(subcommand)]
    Snapshot(SnapshotCommand),
    /// Makes and checks genesis files
    #[command(subcommand)]
    Genesis(GenesisCommand),
    /// Changes a running node: its peers, how much it logs, its settings
    #[command(subcommand)]
    Admin(AdminCommand),
    /// What validators decide by vote: who validates, gateways, parameters, permissions
    #[command(subcommand)]
    Governance(GovernanceCommand),
    /// Makes, imports and shows validator keys
    #[command(subcommand)]
    Keys(KeysCommand),
    /// A thing on this machine: its key, its registration, what it says, and what it believes
    #[command(subcommand)]
    Device(DeviceCommand),
    /// Looks into, checks and prunes a data directory
    #[command(subcommand)]
    Db(DbCommand),
    /// Writes Solidity for tables of the Contract Database
    #[command(subcommand)]
    Database(DatabaseCommand),
    /// Registers things on a running chain, and shows what they say
    #[command(subcommand)]
    Thing(ThingCommand),
    /// Registers many devices of one kind at once, which one subscription brings
    #[command(subcommand)]
    Fleet(FleetCommand),
    /// Checks and runs mappings of devices' payloads, and defines them on a chain
    #[command(subcommand)]
    Mapping(MappingCommand),
    /// Prints completions of this command line for a shell
    Completions(CompletionsArgs),
    /// Writes manual pages, one a command
    Man(ManArgs),
    /// Begins a contract that reaches things: a project with a test that scripts one
    NewContract(NewContractArgs),
}

/// What to do with genesis files.
#[derive(Debug, Subcommand)]
pub enum GenesisCommand {
    /// Writes a new network's genesis file
    New(NewArgs),
    /// Checks a genesis file, and prints its hash and state root
    Check(CheckArgs),
}

impl Cli {
    /// `--verbosity` with each `-v` added; 3 if nothing is said.
    pub fn verbosity(&self) -> Option<u8> {
        match (self.verbosity.verbosity, self.verbose) {
            (level, 0) => level,
            (level, more) => Some(level.unwrap_or(3).saturating_add(more).min(5)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn every_flag_has_an_environment_variable_named_after_it() {
        let command = Cli::command();
        let node = command.find_subcommand("node").unwrap();
        for arg in node.get_arguments().filter(|arg| arg.get_env().is_some()) {
            let expected = format!("PERVADE_{}", arg.get_long().unwrap().replace(['.', '-'], "_").to_uppercase());
            assert_eq!(arg.get_env().unwrap().to_str(), Some(expected.as_str()));
        }
    }

    #[test]
    fn logging_flags_stand_before_or_after_the_command() {
        for line in [["pervade", "-v", "node", "--dev"], ["pervade", "node", "--dev", "-v"]] {
            assert_eq!(Cli::try_parse_from(line).unwrap().verbosity(), Some(4));
        }
    }
}
