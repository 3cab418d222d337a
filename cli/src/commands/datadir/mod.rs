//! `pervade datadir`: inspects, checks, prunes, reindexes, repairs and migrates a data directory.
mod upgrade;

pub use upgrade::RehearseArgs;

use super::DataDirArgs;
use crate::CliError;
use clap::{Args, Subcommand};
use indicatif::{ProgressBar, ProgressStyle};
use pervade_chainspec::ChainSpec;
use pervade_node::{
    agreements::{delete_records, give_up, needed_block, start_over},
    datadir::DataDir,
    ledger::{Certificates, Ledger},
    observer::Observer,
    reserve,
    sinks::stored_holds,
};
use pervade_storage::{CheckProgress, CheckReport, CheckStage, HistoryMode, Holder, Storage, StorageOptions};
use std::{
    io::{self, IsTerminal},
    sync::Arc,
    time::{Duration, Instant},
};

/// The number of bytes in a mebibyte.
const MEBIBYTE: f64 = 1_048_576.0;
/// The interval between progress log lines when there is no terminal.
const LOG_PERIOD: Duration = Duration::from_secs(1);

/// The subcommands of `pervade datadir`.
#[derive(Debug, Subcommand)]
pub enum DatadirCommand {
    /// Show the head block, the retained history and the size of each database column
    Stats(DataDirArgs),
    /// Read the database, the private store, the files of agreements and the journals, and verify their checksums, hashes and certificates
    Check(CheckArgs),
    /// Delete old state history or old blocks, and reclaim the disk space
    Prune(PruneArgs),
    /// Rebuild the observation index and the validator set index from the stored blocks
    Reindex(DataDirArgs),
    /// Keep the intact records of agreements, and make the node examine all agreements and fetch what it lacks
    RepairAgreements(RepairAgreementsArgs),
    /// Delete the items and bills that this node has of an ended agreement
    DeleteAgreement(DeleteAgreementArgs),
    /// Try the upgrade to this release on a temporary copy, and report its time, space and problems. The node may be
    /// running
    Rehearse(RehearseArgs),
    /// Convert all stores now, without waiting for the next protocol version. If any store changes, you cannot go back
    /// to an older release
    Migrate(DataDirArgs),
}

/// Arguments of `pervade datadir check`.
#[derive(Debug, Args)]
pub struct CheckArgs {
    /// The data directory.
    #[command(flatten)]
    pub data: DataDirArgs,
    /// Check the body, receipts and certificate of only every Nth block. Headers and state are always checked in full
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub body_every: u64,
}

/// Arguments of `pervade datadir prune`.
#[derive(Debug, Args)]
pub struct PruneArgs {
    /// The data directory.
    #[command(flatten)]
    pub data: DataDirArgs,
    /// Number of recent blocks whose state to keep
    #[arg(long, value_name = "N", required_unless_present = "keep_blocks")]
    pub keep: Option<u64>,
    /// Number of recent blocks to keep with their transactions, receipts and observations. Blocks whose state is kept
    /// and their 256 ancestors are never deleted. This command ignores --history.chain
    #[arg(long, value_name = "N")]
    pub keep_blocks: Option<u64>,
    /// Also delete the blocks that agreements need. The node cannot bill, invoice or rule on them without these
    #[arg(long, requires = "keep_blocks")]
    pub ignore_agreements: bool,
    /// Also delete the blocks that the archive lacks. The archiver then needs another node that has them
    #[arg(long, requires = "keep_blocks")]
    pub ignore_archive: bool,
    /// Also delete the blocks that sinks have not delivered. The node downloads them again within --history.sinks
    #[arg(long, requires = "keep_blocks")]
    pub ignore_sinks: bool,
}

/// Arguments of `pervade datadir repair-agreements`.
#[derive(Debug, Args)]
pub struct RepairAgreementsArgs {
    /// The data directory.
    #[command(flatten)]
    pub data: DataDirArgs,
    /// Instead, stop waiting for the blocks of this ended agreement, which no peer has
    #[arg(long, value_name = "ID")]
    pub give_up: Option<u64>,
}

/// Arguments of `pervade datadir delete-agreement`.
#[derive(Debug, Args)]
pub struct DeleteAgreementArgs {
    /// Number of the agreement
    #[arg(value_name = "ID")]
    pub agreement: u64,
    /// The data directory.
    #[command(flatten)]
    pub data: DataDirArgs,
    /// Do not ask for confirmation
    #[arg(long, short)]
    pub yes: bool,
}

/// Runs `pervade datadir`.
///
/// # Errors
/// Returns an error if the directory cannot be opened or is corrupt.
pub fn run(command: &DatadirCommand) -> Result<(), CliError> {
    match command {
        DatadirCommand::Stats(args) => stats(args),
        DatadirCommand::Check(args) => check(args),
        DatadirCommand::Prune(args) => prune(args),
        DatadirCommand::Reindex(args) => reindex(args),
        DatadirCommand::RepairAgreements(args) => repair_agreements(args),
        DatadirCommand::DeleteAgreement(args) => delete_agreement(args),
        DatadirCommand::Rehearse(args) => upgrade::rehearse(args),
        DatadirCommand::Migrate(args) => upgrade::migrate(args),
    }
}

/// Returns options for archive mode, so that nothing is pruned. These commands do not know the node's settings, and
/// the defaults would prune an archive node. Nothing is preallocated, because the disk may be nearly full.
fn options(args: &DataDirArgs, read_only: bool) -> Result<StorageOptions, CliError> {
    Ok(StorageOptions {
        read_only,
        history: HistoryMode::Archive,
        blocks_kept: None,
        awaits_archive: false,
        preallocates: false,
        ..args.storage_options()?
    })
}

/// Opens the directory with [`options`].
pub(super) fn open(args: &DataDirArgs, read_only: bool) -> Result<(Arc<ChainSpec>, Storage), CliError> {
    let options = options(args, read_only)?;
    let datadir = if read_only { args.datadir()? } else { args.datadir_to_write()? };
    Ok(datadir.open_chain(args.chain.chain.as_deref(), options)?)
}

fn stats(args: &DataDirArgs) -> Result<(), CliError> {
    let (spec, storage) = open(args, true)?;
    let stats = storage.stats()?;
    let (number, hash) = stats.head;
    println!("chain id       {}", spec.chain_id());
    println!("genesis        {}", stats.genesis_hash);
    println!("format         {}", stats.format);
    println!("head           block {number} ({hash})");
    if stats.first_block > 0 {
        println!("blocks         {} and later", stats.first_block);
    }
    println!("state          blocks {} to {}", stats.first_state, stats.state);
    println!();
    println!("{:<20} {:>14} {:>12} {:>12}", "column", "keys (approx)", "disk MiB", "memory MiB");
    for column in &stats.columns {
        let files = column.file_bytes as f64 / MEBIBYTE;
        let memory = column.memory_bytes as f64 / MEBIBYTE;
        println!("{:<20} {:>14} {files:>12.2} {memory:>12.2}", column.name, column.keys_estimate);
    }
    let files: u64 = stats.columns.iter().map(|column| column.file_bytes).sum();
    println!("{:<20} {:>14} {:>12.2}", "total", "", files as f64 / MEBIBYTE);
    Ok(())
}

fn check(args: &CheckArgs) -> Result<(), CliError> {
    let (spec, storage) = open(&args.data, true)?;
    check_directory(&args.data.datadir()?, spec, storage, args.body_every)?.print()
}

/// The result of checking a data directory.
struct Findings {
    report: CheckReport,
    /// The number of verified certificates, if the chain has any.
    certificates: Option<u64>,
    warnings: Vec<String>,
}

impl Findings {
    /// Prints the findings, and fails if there is a problem.
    fn print(&self) -> Result<(), CliError> {
        let Self { report, certificates, warnings } = self;
        println!("headers        {}", report.headers);
        println!("bodies         {}", report.bodies);
        if let Some(certificates) = certificates {
            println!("certificates   {certificates}");
        }
        println!("accounts       {}", report.accounts);
        println!("slots          {}", report.slots);
        println!("trie nodes     {}", report.nodes);
        println!("blobs          {} ({} bytes)", report.content, report.content_bytes);
        for warning in warnings {
            println!("warning        {warning}");
        }
        for problem in &report.problems {
            println!("problem        {problem}");
        }

        match report.problems.len() {
            0 => {
                match warnings.is_empty() {
                    true => println!("no problem found"),
                    false => println!("no corruption found, but data may be missing: see the warnings"),
                }
                Ok(())
            }
            problems => Err(CliError::CorruptDataDir { problems }),
        }
    }
}

/// Checks the open database and the other stores of `datadir`.
fn check_directory(
    datadir: &DataDir,
    spec: Arc<ChainSpec>,
    storage: Storage,
    body_every: u64,
) -> Result<Findings, CliError> {
    let bar = io::stderr().is_terminal().then(|| {
        let style = ProgressStyle::with_template("{msg:10} {bar:40} {pos}/{len} {eta}");
        ProgressBar::new(0).with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()))
    });
    let mut report = storage.check(body_every, &mut |progress| {
        if let Some(bar) = &bar {
            show(bar, progress);
        }
    })?;

    let mut files = datadir.check_files()?;
    files.compare_with_chain(&spec, &storage);
    report.problems.append(&mut files.problems);
    // The check stops before the headers if a file of the database is unreadable.
    let certificates = match Certificates::are_meaningful(&spec) && report.headers > 0 {
        true => Some(Certificates::new(spec, storage).check_stored(body_every, &mut report.problems)?),
        false => None,
    };
    if let Some(bar) = bar {
        bar.finish_and_clear();
    }

    Ok(Findings { report, certificates, warnings: files.warnings })
}

fn show(bar: &ProgressBar, progress: CheckProgress) {
    bar.set_message(match progress.stage {
        CheckStage::Files => "files",
        CheckStage::Blocks => "blocks",
        CheckStage::Accounts => "accounts",
        CheckStage::Trie => "trie",
    });
    bar.set_length(progress.total);
    bar.set_position(progress.done);
}

fn repair_agreements(args: &RepairAgreementsArgs) -> Result<(), CliError> {
    let datadir = args.data.datadir_to_write()?;
    upgrade::check_has_database(&datadir)?;
    let _lock = datadir.lock()?;
    match args.give_up {
        Some(id) if give_up(&datadir, id)? => println!("the node no longer waits for agreement {id}"),
        Some(id) => {
            let reason =
                format!("the node is not waiting for agreement {id}; `pervade status` names the one to give up");
            return Err(CliError::Setting { setting: "give-up", reason });
        }
        None => {
            start_over(&datadir)?;
            println!("start the node; until `pervade status` names no agreement, lists can lack amounts");
        }
    }
    Ok(())
}

fn delete_agreement(args: &DeleteAgreementArgs) -> Result<(), CliError> {
    let datadir = args.data.datadir()?;
    upgrade::check_has_database(&datadir)?;
    let (spec, storage) = open(&args.data, false)?;
    // Opening the ledger first recovers any state that a crash lost.
    let ledger = Ledger::open(spec, storage)?;
    let id = args.agreement;
    super::private::confirm(&format!("Delete the items and bills of agreement {id}?"), args.yes)?;
    delete_records(&datadir, ledger.spec(), ledger.storage(), id)?;
    println!("deleted the items and bills of agreement {id}; backups and other nodes keep theirs");
    Ok(())
}

fn prune(args: &PruneArgs) -> Result<(), CliError> {
    reserve::release(&args.data.datadir()?)?;
    let (spec, storage) = open(&args.data, false)?;
    // Opening the ledger first recovers any state that a crash lost.
    let ledger = Ledger::open(spec, storage)?;
    if let Some(blocks) = args.keep_blocks.filter(|_| !args.ignore_agreements) {
        let needed = needed_block(&args.data.datadir()?)?.map(|block| block.max(ledger.storage().first_block()));
        check_agreements(needed, ledger.storage().head().number(), blocks)?;
    }
    if let Some(keep) = args.keep {
        let report = ledger.storage().prune_history(keep)?;
        println!(
            "state of blocks {} and later is kept (previously {} and later)",
            report.first_state, report.first_state_before
        );
        println!("freed {} blobs ({} bytes)", report.freed.records, report.freed.bytes);
    }
    if let Some(blocks) = args.keep_blocks {
        let storage = ledger.storage();
        let is_ignored =
            |holder: Holder| if holder == Holder::Archive { args.ignore_archive } else { args.ignore_sinks };
        let mut holds = stored_holds(&args.data.datadir()?, storage.first_block())?;
        holds.retain(|(holder, _)| !is_ignored(*holder));
        holds.iter().for_each(|(holder, hold)| storage.set_hold(*holder, Some(*hold)));

        let first = storage.prune_blocks(blocks)?;
        println!("blocks {first} and later are kept");
        for (holder, _) in holds.into_iter().filter(|(_, hold)| hold.first <= first.max(1)) {
            if holder == Holder::Archive {
                println!("the archive lacks these blocks; to delete more of them, pass --ignore-archive");
            } else {
                println!("a sink has not delivered these blocks; to delete more of them, pass --ignore-sinks");
            }
        }
    }
    Ok(())
}

/// Fails unless the latest `kept` blocks include the oldest one that agreements need.
fn check_agreements(needed: Option<u64>, head: u64, kept: u64) -> Result<(), CliError> {
    let least = needed.map_or(0, |block| (head + 1).saturating_sub(block));
    if kept >= least {
        return Ok(());
    }
    let reason = format!(
        "open or recently ended agreements need the latest {least} blocks; keep that many, or pass \
         --ignore-agreements if another node settles them"
    );
    Err(CliError::Setting { setting: "keep-blocks", reason })
}

/// Rebuilds the indices. After an interruption, a starting node resumes the work, while this command starts over.
fn reindex(args: &DataDirArgs) -> Result<(), CliError> {
    let (spec, storage) = open(args, false)?;
    if !Observer::is_supported(&spec) {
        let reason = "it is not a Pervade network, so there is nothing to index".to_owned();
        return Err(CliError::Chain { reason });
    }

    let ledger = Ledger::open(spec.clone(), storage)?;
    let storage = ledger.storage();
    println!("recorded {} changes of the validator set", ledger.reindex_validators()?);

    // Drop the index of observations, and build it again from the stored blocks.
    storage.clear_observations()?;
    let mut observer = Observer::new(spec, storage.clone());
    observer.prepare()?;
    let first = storage.first_indexed_block();
    let last = ledger.head().number();
    let bar = io::stderr().is_terminal().then(|| {
        let style = ProgressStyle::with_template("blocks {bar:40} {pos}/{len} {eta}");
        ProgressBar::new((last + 1).saturating_sub(first))
            .with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()))
    });

    let mut blocks = 0u64;
    let mut observations = 0usize;
    let mut logged = Instant::now();
    while let Some(observed) = observer.advance()? {
        blocks += 1;
        observations += observed.observations.len();
        match &bar {
            Some(bar) => bar.set_position(blocks),
            None if logged.elapsed() >= LOG_PERIOD => {
                logged = Instant::now();
                tracing::info!(height = observed.number, last, observations, "indexing");
            }
            None => {}
        }
    }
    if let Some(bar) = bar {
        bar.finish_and_clear();
    }

    ledger.sync()?;
    println!("indexed {observations} observations of {blocks} blocks, {first} to {last}");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pruning_must_keep_the_blocks_of_open_agreements() {
        let is_allowed = |(needed, kept)| check_agreements(needed, 100, kept).is_ok();
        assert_eq!([(Some(91), 10), (Some(91), 9), (None, 0)].map(is_allowed), [true, false, true]);
    }
}
