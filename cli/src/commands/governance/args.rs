//! Arguments of `pervade governance`.
use super::{
    change::GovernanceChange,
    now_s,
    units::{PARAMETERS, Unit},
};
use crate::{account::AccountArgs, commands::genesis::validator};
use alloy_primitives::{Address, U256, utils::parse_ether};
use clap::{Args, Subcommand, ValueEnum};
use pervade_chainspec::ValidatorConfig;
use pervade_contracts::{IGovernance::Readiness, Rules};
use pervade_node::NodeError;
use std::path::PathBuf;

/// The margin in seconds subtracted from the longest voting period, to allow for skew between the local clock and the
/// chain's.
const CLOCK_MARGIN_S: u64 = 60;

/// The subcommands of `pervade governance`.
#[derive(Debug, Subcommand)]
pub enum GovernanceCommand {
    /// Propose a new validator, or a new voting power or key for an existing one
    ProposeValidator(ProposeValidatorArgs),
    /// Propose removing a validator
    RemoveValidator(RemoveValidatorArgs),
    /// Generate a new consensus key for this validator and propose it
    RotateValidator(RotateArgs),
    /// Propose a change to a parameter, gateway or permission, a protocol upgrade, or the activation of a precompile
    #[command(subcommand)]
    Propose(ProposeCommand),
    /// Vote for or against a proposal
    Vote(VoteArgs),
    /// List the open and the most recent closed proposals
    List(ListArgs),
    /// Show a proposal with its votes and next steps, or, without a number, the validators, members and parameters
    Show(ShowArgs),
}

/// The subcommands of `pervade governance propose`.
#[derive(Debug, Subcommand)]
pub enum ProposeCommand {
    /// Change a parameter, such as gasLimit 60M, emptyBlockPeriodMs 5s or fetchFee 0.01ether
    Parameter(ParameterArgs),
    /// Add or remove a chain gateway, which serves all things that have no gateways of their own
    Gateway(GatewayArgs),
    /// Set an account's permissions on a permissioned chain
    Permission(PermissionArgs),
    /// Schedule the activation of a precompile that the genesis does not enable
    Fork(ForkArgs),
    /// Schedule the next protocol version, including the Ethereum fork that comes with it
    Upgrade(UpgradeArgs),
    /// Cancel the scheduled protocol upgrade
    CancelUpgrade(ProposalArgs),
}

/// The arguments shared by all proposals.
#[derive(Debug, Args)]
pub struct ProposalArgs {
    /// Length of the voting period, at most 30 days
    #[arg(long = "open", value_name = "TIME", default_value = "7d", value_parser = open_s)]
    pub open_s: u64,
    /// Proceed even if the online validators would no longer form a quorum
    #[arg(long)]
    pub force: bool,
    /// The account of the proposing validator.
    #[command(flatten)]
    pub account: AccountArgs,
}

/// Arguments of `pervade governance propose-validator`.
#[derive(Debug, Args)]
pub struct ProposeValidatorArgs {
    /// Member file, or the account and public key that `pervade keys new` prints and a voting power (default 1)
    #[arg(value_name = "FILE|ACCOUNT:PUBKEY[:POWER]", value_parser = validator)]
    pub validator: ValidatorConfig,
    /// Ether to send to the new key's account if it cannot pay for its own vote; 0 sends none
    #[arg(long, value_name = "ETHER", default_value = "1", value_parser = ether)]
    pub fund: U256,
    /// The shared proposal arguments.
    #[command(flatten)]
    pub proposal: ProposalArgs,
}

/// Arguments of `pervade governance remove-validator`.
#[derive(Debug, Args)]
pub struct RemoveValidatorArgs {
    /// Account of the validator
    #[arg(value_name = "ACCOUNT")]
    pub account: Address,
    /// The shared proposal arguments.
    #[command(flatten)]
    pub proposal: ProposalArgs,
}

/// Arguments of `pervade governance rotate-validator`.
#[derive(Debug, Args)]
pub struct RotateArgs {
    /// Directory for the new keystore (validator.json) and its password (password.txt). Existing files are reused
    #[arg(long, value_name = "DIR", default_value = "next")]
    pub dir: PathBuf,
    /// Ether to send to the new key's account if it cannot pay for its own vote; 0 sends none
    #[arg(long, value_name = "ETHER", default_value = "1", value_parser = ether)]
    pub fund: U256,
    /// The shared proposal arguments. The validator's account does not change.
    #[command(flatten)]
    pub proposal: ProposalArgs,
}

/// Arguments of `pervade governance propose parameter`.
#[derive(Debug, Args)]
pub struct ParameterArgs {
    /// Name of the parameter; `pervade governance show` lists all names, values and ranges
    #[arg(value_name = "NAME")]
    pub name: String,
    /// New value, with its unit
    #[arg(value_name = "VALUE")]
    pub value: String,
    /// The shared proposal arguments.
    #[command(flatten)]
    pub proposal: ProposalArgs,
}

/// Arguments of `pervade governance propose gateway`.
#[derive(Debug, Args)]
pub struct GatewayArgs {
    /// Account of the gateway
    #[arg(value_name = "ACCOUNT")]
    pub account: Address,
    /// Remove the gateway instead of adding it
    #[arg(long)]
    pub remove: bool,
    /// The shared proposal arguments.
    #[command(flatten)]
    pub proposal: ProposalArgs,
}

/// Arguments of `pervade governance propose permission`.
#[derive(Debug, Args)]
pub struct PermissionArgs {
    /// Account whose permissions to set
    #[arg(value_name = "ACCOUNT")]
    pub account: Address,
    /// Comma-separated permissions, which replace the current ones
    #[arg(value_name = "PERMISSIONS", value_delimiter = ',', required = true)]
    pub permissions: Vec<Permission>,
    /// The shared proposal arguments.
    #[command(flatten)]
    pub proposal: ProposalArgs,
}

/// A permission of an account.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Permission {
    /// No permissions
    None,
    /// Send transactions
    Send,
    /// Create contracts
    Create,
    /// Register things
    Register,
    /// Have its contracts' requests and triggers executed on a chain with free gas
    Run,
}

/// Arguments of `pervade governance propose fork`.
#[derive(Debug, Args)]
pub struct ForkArgs {
    /// Name of the precompile: things, contractDatabase or semantics
    #[arg(value_name = "NAME")]
    pub name: String,
    /// Time from now until activation. The vote must pass at least one hour before then
    #[arg(long = "in", value_name = "TIME", value_parser = time_s)]
    pub in_s: u64,
    /// The shared proposal arguments.
    #[command(flatten)]
    pub proposal: ProposalArgs,
}

/// Arguments of `pervade governance propose upgrade`.
#[derive(Debug, Args)]
pub struct UpgradeArgs {
    /// Number of the protocol version that follows the active one; see the release notes
    #[arg(id = "protocol-version", value_name = "VERSION")]
    pub version: u16,
    /// Time from now until the earliest activation. The vote must pass at least one hour before then
    #[arg(long = "in", value_name = "TIME", value_parser = time_s)]
    pub in_s: u64,
    /// Activate once more than two thirds of the voting power is ready, instead of waiting for all validators. The
    /// others stop until they are upgraded
    #[arg(long)]
    pub two_thirds: bool,
    /// The shared proposal arguments.
    #[command(flatten)]
    pub proposal: ProposalArgs,
}

/// Arguments of `pervade governance vote`.
#[derive(Debug, Args)]
pub struct VoteArgs {
    /// Number of the proposal
    #[arg(value_name = "NUMBER")]
    pub proposal: U256,
    /// Vote against the proposal
    #[arg(long)]
    pub against: bool,
    /// Proceed even if the online validators would no longer form a quorum
    #[arg(long)]
    pub force: bool,
    /// The account of the voting validator.
    #[command(flatten)]
    pub account: AccountArgs,
}

/// Arguments of `pervade governance list`.
#[derive(Debug, Args)]
pub struct ListArgs {
    /// List all closed proposals, not only the most recent ones
    #[arg(long)]
    pub all: bool,
    /// JSON-RPC URL of the node. Append /KEY to pass an API key
    #[arg(
        long,
        env = "PERVADE_RPC",
        hide_env_values = true,
        value_name = "URL",
        default_value = "http://127.0.0.1:8545"
    )]
    pub rpc: String,
}

/// Arguments of `pervade governance show`.
#[derive(Debug, Args)]
pub struct ShowArgs {
    /// Number of the proposal
    #[arg(value_name = "NUMBER")]
    pub proposal: Option<U256>,
    /// JSON-RPC URL of the node. Append /KEY to pass an API key
    #[arg(
        long,
        env = "PERVADE_RPC",
        hide_env_values = true,
        value_name = "URL",
        default_value = "http://127.0.0.1:8545"
    )]
    pub rpc: String,
}

impl Permission {
    /// Returns the on-chain mask of these permissions.
    pub(super) fn mask(permissions: &[Self]) -> u8 {
        permissions.iter().fold(0, |bits, permission| bits | permission.bit())
    }

    /// Returns the permission's bit in the on-chain mask.
    fn bit(self) -> u8 {
        match self {
            Self::None => 0,
            Self::Send => 1,
            Self::Create => 1 << 1,
            Self::Register => 1 << 2,
            Self::Run => 1 << 3,
        }
    }
}

impl ProposeCommand {
    /// Converts the arguments into the proposed change.
    pub(super) fn into_change(self) -> Result<(GovernanceChange, ProposalArgs), NodeError> {
        Ok(match self {
            Self::Parameter(args) => {
                let names = PARAMETERS.map(|(name, _)| name).join(", ");
                let unknown = || format!("unknown parameter `{}`; expected one of {names}", args.name);
                let value = Unit::for_parameter(&args.name).ok_or_else(unknown).and_then(|unit| unit.read(&args.value));
                let value = value.map_err(|reason| NodeError::Setting { setting: "parameter", reason })?;
                (GovernanceChange::Parameter { name: args.name, value: U256::from(value) }, args.proposal)
            }
            Self::Gateway(args) => {
                (GovernanceChange::Gateway { account: args.account, serves: !args.remove }, args.proposal)
            }
            Self::Permission(args) => {
                let permissions = Permission::mask(&args.permissions);
                (GovernanceChange::Permission { account: args.account, permissions }, args.proposal)
            }
            Self::Fork(args) => {
                (GovernanceChange::Fork { name: args.name, time_s: now_s().saturating_add(args.in_s) }, args.proposal)
            }
            Self::Upgrade(args) => {
                let readiness = if args.two_thirds { Readiness::TwoThirds } else { Readiness::AllValidators };
                let time_s = now_s().saturating_add(args.in_s);
                (GovernanceChange::Upgrade { version: args.version, time_s, readiness }, args.proposal)
            }
            Self::CancelUpgrade(proposal) => (GovernanceChange::UpgradeCancellation, proposal),
        })
    }
}

fn time_s(text: &str) -> Result<u64, String> {
    Unit::Seconds.read(text)
}

fn open_s(text: &str) -> Result<u64, String> {
    match time_s(text)? {
        0 => Err("the voting period must be greater than 0".into()),
        time if time > Rules::LATEST.limits.proposal_seconds_max => {
            Err("the voting period must be at most 30 days".into())
        }
        time => Ok(time.min(Rules::LATEST.limits.proposal_seconds_max - CLOCK_MARGIN_S)),
    }
}

fn ether(text: &str) -> Result<U256, String> {
    parse_ether(text).map_err(|_| format!("`{text}` is not an amount of ether such as 1 or 0.5"))
}

#[cfg(test)]
mod tests {
    use super::{super::change::PERMISSIONS, *};
    use pervade_contracts::Rules;

    #[test]
    fn permission_bits_match_their_names() {
        use Permission::{Create, Register, Run, Send};
        for (bit, (permission, (name, _))) in [Send, Create, Register, Run].into_iter().zip(PERMISSIONS).enumerate() {
            assert_eq!(permission.bit(), 1 << bit);
            assert_eq!(permission.to_possible_value().unwrap().get_name(), name);
        }
    }

    #[test]
    fn voting_period_is_at_most_30_days() {
        assert_eq!(Rules::LATEST.limits.proposal_seconds_max, 30 * 86_400);
        assert!(open_s("30d").unwrap() < Rules::LATEST.limits.proposal_seconds_max);
        for text in ["2592001s", "0s", "7"] {
            assert!(open_s(text).is_err(), "{text}");
        }
    }
}
