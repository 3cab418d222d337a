//! `pervade recovery`: restarts a chain that has lost a third or more of its validators' keys.
use super::{DataDirArgs, datadir, genesis, print_field};
use crate::{CliError, commands::address::address};
use alloy_primitives::Address;
use clap::{Args, Subcommand};
use pervade_chainspec::ValidatorConfig;
use pervade_node::{
    checkpoint::Checkpoint,
    ledger::Ledger,
    recovery::{self, LostBlocks, Plan, Report},
};
use pervade_storage::{Restore, RestoreStatus};
use serde::Serialize;
use std::{
    io,
    path::{Path, PathBuf},
};

/// The subcommands of `pervade recovery`.
#[derive(Debug, Subcommand)]
pub enum RecoveryCommand {
    /// Write a stopped node's last block and lock to a file for the other members
    Report(ReportArgs),
    /// Build a plan from all reports, on a stopped node that has the highest block. This changes nothing
    Plan(PlanArgs),
    /// Make a stopped node follow a plan, which replaces the validators without their vote
    Accept(AcceptArgs),
}

/// Arguments of `pervade recovery report`.
#[derive(Debug, Args)]
pub struct ReportArgs {
    /// File to write
    #[arg(value_name = "REPORT")]
    pub file: PathBuf,
    /// Account of the node's validator, if it uses a remote signer
    #[arg(long, value_name = "ADDRESS", value_parser = address)]
    pub account: Option<Address>,
    /// The data directory.
    #[command(flatten)]
    pub data: DataDirArgs,
}

/// Arguments of `pervade recovery plan`.
#[derive(Debug, Args)]
pub struct PlanArgs {
    /// Reports of all surviving nodes, including this one. Their validators form the new set
    #[arg(value_name = "REPORT", required = true)]
    pub reports: Vec<PathBuf>,
    /// File to write
    #[arg(long, value_name = "PLAN")]
    pub out: PathBuf,
    /// Another validator of the new set, or its member file; repeat for each
    #[arg(long = "validator", value_name = "ACCOUNT:PUBKEY[:POWER]", value_parser = genesis::validator)]
    pub validators: Vec<ValidatorConfig>,
    /// Plan even if the lost validators were a quorum, and give up any final blocks that only they had
    #[arg(long)]
    pub allow_lost_blocks: bool,
    /// The data directory.
    #[command(flatten)]
    pub data: DataDirArgs,
}

/// Arguments of `pervade recovery accept`.
#[derive(Debug, Args)]
pub struct AcceptArgs {
    /// The plan
    #[arg(value_name = "PLAN")]
    pub file: PathBuf,
    /// The plan's checkpoint, as the other members have confirmed it. Without it, the plan is only shown
    #[arg(long, value_name = "NUMBER:HASH")]
    pub checkpoint: Option<Checkpoint>,
    /// The data directory.
    #[command(flatten)]
    pub data: DataDirArgs,
}

/// Runs `pervade recovery`.
///
/// # Errors
/// Returns an error if the node is running, a file is invalid, or the recovery could drop a final block.
pub fn run(command: &RecoveryCommand) -> Result<(), CliError> {
    match command {
        RecoveryCommand::Report(args) => report(args),
        RecoveryCommand::Plan(args) => plan(args),
        RecoveryCommand::Accept(args) => accept(args),
    }
}

fn report(args: &ReportArgs) -> Result<(), CliError> {
    let report = Report::new(&open(&args.data)?, &args.data.datadir()?, args.account)?;
    write(&args.file, &report)?;
    print_field("head", &report.head.to_string());
    print_field("locked", if report.polka.is_some() { "on the next block" } else { "no" });
    match report.validator {
        Some(key) if report.has_all_votes => print_field("validator", &key.to_string()),
        Some(key) => print_field("validator", &format!("{key}, whose last votes this node may have lost")),
        None => print_field("validator", "none; if this node uses a remote signer, report again with --account"),
    }
    print_field("next", "send the file to the other members, and keep the node stopped");
    Ok(())
}

fn plan(args: &PlanArgs) -> Result<(), CliError> {
    let reports = args.reports.iter().map(|file| recovery::read(file)).collect::<Result<Vec<Report>, _>>()?;
    let lost_blocks = if args.allow_lost_blocks { LostBlocks::Allow } else { LostBlocks::Reject };
    let plan = Plan::new(&open(&args.data)?, &reports, &args.validators, lost_blocks)?;
    write(&args.out, &plan)?;
    show(&plan)?;
    print_field("next", "agree on the checkpoint, and run `pervade recovery accept` for every node");
    Ok(())
}

fn accept(args: &AcceptArgs) -> Result<(), CliError> {
    let plan: Plan = recovery::read(&args.file)?;
    show(&plan)?;
    let reason = "is required; confirm it with the other members, because these validators will control the chain";
    let agreed = args.checkpoint.ok_or_else(|| CliError::Setting { setting: "checkpoint", reason: reason.into() })?;
    let datadir = args.data.datadir_to_write()?;
    let spec = datadir.read_chain(args.data.chain.chain.as_deref())?;
    // Opening a new database would keep the node from starting with a snapshot.
    let has_chain = Restore::status(&datadir.database(), &args.data.storage_options()?)? == RestoreStatus::Chain;
    let ledger = has_chain.then(|| open(&args.data)).transpose()?;
    plan.accept(agreed, &spec, &datadir, ledger.as_ref())?;
    print_field("accepted", &datadir.recoveries().display().to_string());
    print_field("next", "start the node once all survivors have accepted, and give light clients the checkpoint");
    Ok(())
}

/// Opens the database for writing, which fails while the node runs and could still vote.
fn open(args: &DataDirArgs) -> Result<Ledger, CliError> {
    let (spec, storage) = datadir::open(args, false)?;
    Ok(Ledger::open(spec, storage)?)
}

fn show(plan: &Plan) -> Result<(), CliError> {
    let checkpoint = plan.checkpoint()?;
    let locked = if plan.polka.is_some() { ", and the locked block after it" } else { "" };
    print_field("keeps", &format!("all blocks up to {}{locked}", checkpoint.number.saturating_sub(2)));
    for ValidatorConfig { account, public_key, power } in &plan.validators {
        print_field("validator", &format!("{account}:{public_key}:{power}"));
    }
    print_field("checkpoint", &checkpoint.to_string());
    Ok(())
}

fn write(file: &Path, contents: &impl Serialize) -> Result<(), CliError> {
    super::write_new(file, |unfinished| {
        let json = serde_json::to_vec_pretty(contents).map_err(io::Error::other);
        json.and_then(|json| pervade_host::fs::replace(unfinished, &json)).map_err(CliError::file("write", file))
    })
}
