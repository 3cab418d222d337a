//! `pervade member`: founds, joins and lists members, and manages a member's accounts and nodes.
use super::{
    operator::Terminal,
    rotation::{self, RotationArgs},
    vote::{force, overrides},
};
use crate::{
    CliError,
    account::{Account, AccountArgs},
    commands::{
        address::{address, node_id},
        backup,
        founding::{self, InitArgs, JoinArgs, KeyDirs, SecondNodeArgs, TrustArgs},
        prepared,
        roster::{all_members, summary},
        text::print_field,
    },
    remote::{Remote, RemoteArgs},
};
use alloy_primitives::{Address, Bytes, U256};
use alloy_signer_local::PrivateKeySigner;
use alloy_sol_types::SolCall;
use clap::{Args, Subcommand};
use pervade_chainspec::{NodeId, params::GOVERNANCE_ADDRESS};
use pervade_contracts::{
    IGovernance,
    agreements::{
        AGREEMENTS_ADDRESS,
        IAgreements::{agentOfCall, setAgentCall},
    },
};
use pervade_node::keys;
use pervade_rpc_types::{NodeRemovalRequest, TypedDataDomain};
use serde_json::json;
use std::path::PathBuf;

/// The subcommands of `pervade member`.
#[derive(Debug, Subcommand)]
pub enum MemberCommand {
    /// Generate this member's keys, and the signed public file with which it founds or joins a network
    Init(InitArgs),
    /// Write the settings of this member's node for a genesis file
    Join(JoinArgs),
    /// After this member's admission, add the accounts of its voter, treasury, agent and gateway to it, and let
    /// the agent rule for the voter
    Activate(ActivateArgs),
    /// Add another validator's node to the trusted peers in this node's settings, or update its address
    Trust(TrustArgs),
    /// As a member's admin, prepare and list a second node, which holds every private batch too
    SecondNode(SecondNodeArgs),
    /// Generate the key to which a node encrypts its backups, unless `member init` has done that
    BackupKey(KeyDirs),
    /// Replace one of this member's keys, and take every step that keeps the member working
    Rotate(RotationArgs),
    /// List the members with their accounts and nodes
    List(RemoteArgs),
    /// As a member's admin, let one of its nodes connect to the closed network
    AddNode(NodeArgs),
    /// As a member's admin, disconnect one of its nodes
    RemoveNode(RemoveNodeArgs),
    /// Sign an account's consent to belong to a member, which is permanent
    Consent(ConsentArgs),
    /// As a member's admin, add an account or restore a revoked one
    AddAccount(AddAccountArgs),
    /// As a member's admin, remove all permissions from one of its accounts or contracts
    RevokeAccount(AccountOfMemberArgs),
    /// As a member's admin, hand that role to another of its accounts or contracts
    SetAdmin(AccountOfMemberArgs),
}

/// Arguments of `pervade member activate`.
#[derive(Debug, Args)]
pub struct ActivateArgs {
    /// The directories of the keys.
    #[command(flatten)]
    pub dirs: KeyDirs,
    /// A node of the network.
    #[command(flatten)]
    pub remote: RemoteArgs,
}

/// Arguments of `pervade member add-node`.
#[derive(Debug, Args)]
pub struct NodeArgs {
    /// Peer ID or address of the node, as printed by `pervade keys node`
    #[arg(value_name = "PEER", value_parser = node_id)]
    pub node: NodeId,
    /// The member's admin.
    #[command(flatten)]
    pub admin: AccountArgs,
}

/// Arguments of `pervade member remove-node`.
#[derive(Debug, Args)]
pub struct RemoveNodeArgs {
    /// Peer ID or address of the node, as printed by `pervade keys node`
    #[arg(value_name = "PEER", value_parser = node_id)]
    pub node: NodeId,
    /// Proceed even if the online validators would no longer form a quorum
    #[arg(long)]
    pub force: bool,
    /// The member's admin.
    #[command(flatten)]
    pub admin: AccountArgs,
}

/// Arguments of `pervade member consent`.
#[derive(Debug, Args)]
pub struct ConsentArgs {
    /// Name of the member
    #[arg(value_name = "NAME")]
    pub name: String,
    /// Keystore (version 3) of the account that joins
    #[arg(long, value_name = "FILE")]
    pub key: PathBuf,
    /// File whose first line is the keystore password. If unset, prompt for it
    #[arg(long, env = "PERVADE_PASSWORD", value_name = "FILE")]
    pub password: Option<PathBuf>,
    /// A node of the network.
    #[command(flatten)]
    pub remote: RemoteArgs,
}

/// Arguments of `pervade member add-account`.
#[derive(Debug, Args)]
pub struct AddAccountArgs {
    /// Account to add
    #[arg(value_name = "ACCOUNT", value_parser = address)]
    pub account: Address,
    /// Signature that `pervade member consent` printed. A revoked account needs none
    #[arg(value_name = "CONSENT")]
    pub consent: Option<Bytes>,
    /// The member's admin.
    #[command(flatten)]
    pub admin: AccountArgs,
}

/// Arguments of `pervade member revoke-account` and `pervade member set-admin`.
#[derive(Debug, Args)]
pub struct AccountOfMemberArgs {
    /// Account or contract of the member
    #[arg(value_name = "ACCOUNT", value_parser = address)]
    pub account: Address,
    /// The member's admin.
    #[command(flatten)]
    pub admin: AccountArgs,
}

/// Runs `pervade member`.
///
/// # Errors
/// Returns an error if the node does not respond or the chain rejects the transaction.
pub fn run(command: MemberCommand) -> Result<(), CliError> {
    crate::commands::block_on(async {
        match command {
            MemberCommand::Init(args) => founding::init(&args),
            MemberCommand::Join(args) => founding::join(&args),
            MemberCommand::Activate(args) => Box::pin(activate(&args)).await,
            MemberCommand::Trust(args) => founding::trust(&args),
            MemberCommand::SecondNode(args) => Box::pin(founding::second_node(args)).await,
            MemberCommand::BackupKey(dirs) => backup::key::run(&dirs),
            MemberCommand::Rotate(args) => rotation::run(&args).await,
            MemberCommand::List(args) => list(&Remote::new(&args.rpc)).await,
            MemberCommand::AddNode(args) => manage(&args.admin, &IGovernance::addNodeCall { node: args.node.0 }).await,
            MemberCommand::RemoveNode(args) => Box::pin(remove_node(&args)).await,
            MemberCommand::Consent(args) => consent(args).await,
            MemberCommand::AddAccount(AddAccountArgs { account, consent, admin }) => {
                manage(&admin, &IGovernance::addAccountCall { account, consent: consent.unwrap_or_default() }).await
            }
            MemberCommand::RevokeAccount(AccountOfMemberArgs { account, admin }) => {
                // A thief must not gain any time, so the search comes second.
                manage(&admin, &IGovernance::revokeAccountCall { account }).await?;
                let terminal = Terminal { node: Remote::new(&admin.remote.rpc), socket: None };
                Box::pin(pervade_rotation::warn_of_frozen(&terminal, account)).await;
                Ok(())
            }
            MemberCommand::SetAdmin(AccountOfMemberArgs { account, admin }) => {
                manage(&admin, &IGovernance::setAdminCall { admin: account }).await?;
                print_field("next", &format!("{account} becomes the admin in two blocks"));
                Ok(())
            }
        }
    })?
}

async fn list(node: &Remote) -> Result<(), CliError> {
    let members = all_members(node).await?;
    if members.is_empty() {
        println!("No members yet. See `pervade governance propose member --help`.");
    }
    for (index, member) in members.iter().enumerate() {
        if index > 0 {
            println!();
        }
        print_member(member);
    }
    Ok(())
}

fn print_member(member: &IGovernance::Member) {
    print_field("member", &summary(member));
    print_field("admin", &member.admin.to_string());
    for account in member.accounts.iter().filter(|account| **account != member.admin) {
        print_field("account", &account.to_string());
    }
    for node in &member.nodes {
        print_field("node", &NodeId(*node).to_string());
    }
}

/// Sends a call as a member's admin, and prints the member afterward.
async fn manage(args: &AccountArgs, call: &impl SolCall) -> Result<(), CliError> {
    let admin = Account::open(args).await?;
    admin.transact(GOVERNANCE_ADDRESS, U256::ZERO, call.abi_encode().into()).await?;
    print_own_member(&admin).await
}

/// Signs the removal that the node has prepared and checked, and prints the member afterward.
async fn remove_node(args: &RemoveNodeArgs) -> Result<(), CliError> {
    let admin = Account::open(&args.admin).await?;
    let request = NodeRemovalRequest { account: admin.address(), node: args.node.0, overrides: overrides(args.force) };
    let action = prepared::review(&admin.node, "pervade_prepareNodeRemoval", &request, force(args.force)).await?;
    prepared::sign(&admin, &action).await?;
    print_own_member(&admin).await
}

async fn print_own_member(admin: &Account) -> Result<(), CliError> {
    let found = admin.view(GOVERNANCE_ADDRESS, &IGovernance::memberOfCall { account: admin.address() }).await?;
    print_member(&admin.view(GOVERNANCE_ADDRESS, &IGovernance::memberCall { memberId: found.memberId }).await?);
    Ok(())
}

/// Prints the account and its signature, which are the arguments of `pervade member add-account`.
async fn consent(args: ConsentArgs) -> Result<(), CliError> {
    let node = Remote::new(&args.remote.rpc);
    member_id(&node, &args.name).await?;
    let key = keys::unlock_keystore(&args.key, args.password.as_deref())?;
    println!("{} {}", key.address(), sign_consent(&node, &args.name, &key).await?);
    Ok(())
}

/// Adds the accounts of the member's own file. An admission cannot, because a consent is valid for only one chain.
async fn activate(args: &ActivateArgs) -> Result<(), CliError> {
    let own = founding::own_file(&args.dirs.node)?;
    let name = own.member.name.clone();
    let (admin, others) = args.dirs.read_accounts(&name)?;
    let admin = Account::with_key(Remote::new(&args.remote.rpc), admin).await?;
    let member = IGovernance::memberCall { memberId: member_id(&admin.node, &name).await? };
    for key in &others {
        let account = key.address();
        if admin.view(GOVERNANCE_ADDRESS, &IGovernance::memberOfCall { account }).await?.memberId != member.memberId {
            let call = IGovernance::addAccountCall { account, consent: sign_consent(&admin.node, &name, key).await? };
            admin.transact(GOVERNANCE_ADDRESS, U256::ZERO, call.abi_encode().into()).await?;
        }
    }

    // Only the voter's agent can rule on disputed agreements for the member's validator.
    let account = own.validator.account;
    let has_agent = admin.view(AGREEMENTS_ADDRESS, &agentOfCall { account }).await? != account;
    if let Some(voter) = others.into_iter().find(|key| key.address() == account && !has_agent) {
        let voter = Account::with_key(Remote::new(&args.remote.rpc), voter).await?;
        voter.transact(AGREEMENTS_ADDRESS, U256::ZERO, setAgentCall { agent: own.agent() }.abi_encode().into()).await?;
    }
    print_member(&admin.view(GOVERNANCE_ADDRESS, &member).await?);
    Ok(())
}

async fn member_id(node: &Remote, name: &str) -> Result<u32, CliError> {
    match node.view(None, GOVERNANCE_ADDRESS, &IGovernance::memberNamedCall { name: name.to_owned() }).await? {
        0 => Err(node.error(format!("no member is named {name}; `pervade member list` lists them"))),
        id => Ok(id),
    }
}

async fn sign_consent(node: &Remote, name: &str, key: &PrivateKeySigner) -> Result<Bytes, CliError> {
    let domain: TypedDataDomain = node.call("pervade_signingDomain", json!([])).await?;
    Ok(pervade_rotation::sign_consent(&domain, name, key)?)
}
