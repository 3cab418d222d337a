//! `pervade datadir migrate` and `pervade datadir rehearse`: convert a data directory, or try that on a copy.
use super::{MEBIBYTE, check_directory, open};
use crate::{
    CliError,
    commands::{DataDirArgs, backup::key, block_on},
    exit::force_exit,
    node_dir::NodeDir,
};
use clap::Args;
use pervade_formats::CompletedMigration;
use pervade_node::{
    datadir::DataDir,
    ledger::Ledger,
    rehearsal::{self, Rehearsal, Scratch, Upgrade},
    shutdown::Shutdown,
};
use pervade_storage::StorageOptions;
use std::{path::PathBuf, sync::Arc, time::Instant};

/// Arguments of `pervade datadir rehearse`.
#[derive(Debug, Args)]
pub struct RehearseArgs {
    /// The data directory.
    #[command(flatten)]
    pub data: DataDirArgs,
    /// Directory in which to make the copy, which includes private readings. On another file system, the whole
    /// database is copied [default: the data directory]
    #[arg(long, value_name = "DIR")]
    pub scratch: Option<PathBuf>,
}

/// Runs every migration, including those that wait for an activation.
pub(super) fn migrate(args: &DataDirArgs) -> Result<(), CliError> {
    let datadir = args.datadir_to_write()?;
    check_has_database(&datadir)?;
    let spec = datadir.read_chain(args.chain.chain.as_deref())?;
    let mut completed = datadir.migrate_due(&spec)?;

    // As before an activation, the state of all blocks is written before the waiting migrations run.
    let (spec, storage) = open(args, false)?;
    Ledger::open(spec, storage)?.sync()?;
    completed.extend(datadir.migrate_all()?);

    for migration in &completed {
        println!("migrated       {}", describe(migration));
    }
    println!("every store has the newest format");
    Ok(())
}

/// Rehearses the upgrade on a copy, and removes the copy even if the user interrupts the command.
pub(super) fn rehearse(args: &RehearseArgs) -> Result<(), CliError> {
    let original = args.data.datadir()?;
    check_has_database(&original)?;
    // This is the last step before the release is installed, and the next backup would otherwise be the first to fail.
    let settings = NodeDir::of_datadir(original.root()).dir;
    if key::lacks_key(&settings) {
        let reason = format!(
            "this release encrypts backups, but the node has no key for that; run `pervade member backup-key --dir {} \
             --keys DIR`, where DIR is the directory of the admin's key, and rehearse again",
            settings.display()
        );
        return Err(CliError::Argument { name: key::RECIPIENTS_FILE, reason });
    }

    let parent = args.scratch.as_deref().unwrap_or(original.root());
    let scratch = Arc::new(Scratch::create(parent, &original)?);
    let work = || -> Result<_, CliError> {
        let chain = args.data.chain.chain.as_deref();
        let options = super::options(&args.data, false)?;
        let rehearsal = rehearsal::rehearse(&original, &scratch, chain, &options)?;

        let started = Instant::now();
        let (spec, storage) = scratch.datadir().open_chain(chain, StorageOptions { read_only: true, ..options })?;
        let findings = check_directory(scratch.datadir(), spec, storage, 1)?;
        Ok((rehearsal, findings, started.elapsed()))
    };

    let (rehearsal, findings, check_time) = block_on(async {
        let shutdown = Shutdown::default();
        shutdown.on_signals(force_exit)?;
        let scratch = scratch.clone();
        tokio::spawn(async move {
            shutdown.triggered().await;
            scratch.remove();
            force_exit()
        });
        work()
    })??;
    // A closed pipe ends the process at once, so nothing is printed while the copy exists.
    drop(scratch);

    print_steps(&rehearsal);
    println!("checked        in {check_time:.2?}");
    findings.print()?;
    println!("going back     {}", going_back(&rehearsal.upgrade));
    Ok(())
}

/// Fails unless a node has used the directory, and the user may read it.
pub(super) fn check_has_database(datadir: &DataDir) -> Result<(), CliError> {
    if datadir.database().try_exists().map_err(CliError::file("read", datadir.root()))? {
        return Ok(());
    }
    let reason = format!("{} has no directory `db`; specify the node's data directory", datadir.root().display());
    Err(CliError::Setting { setting: "datadir", reason })
}

fn print_steps(rehearsal: &Rehearsal) {
    let size = |bytes: u64| format!("{:.1} MiB", bytes as f64 / MEBIBYTE);
    let Upgrade { head, replayed_blocks, open_time, at_start, waiting, .. } = &rehearsal.upgrade;
    let copied = size(rehearsal.copied_bytes);
    let linked = size(rehearsal.linked_bytes);
    println!("copied         {copied} in {:.2?}, and linked {linked}", rehearsal.copy_time);
    for completed in at_start {
        println!("at the start   {}", describe(completed));
    }
    println!("opened         block {head} in {open_time:.2?}, after executing {replayed_blocks} blocks again");
    for completed in waiting {
        println!("at version {:<3} {}", completed.migration.protocol_version, describe(completed));
    }
    if at_start.is_empty() && waiting.is_empty() {
        println!("migrations     none");
    }
    println!("space          the upgrade needs about {} of free space", size(rehearsal.growth_bytes));
}

fn describe(completed: &CompletedMigration) -> String {
    let CompletedMigration { store, migration, elapsed } = completed;
    format!("the {store} to format {} in {elapsed:.2?}: {}", migration.version, migration.description)
}

/// Says whether the original can still be used by an older release after this one has started.
fn going_back(upgrade: &Upgrade) -> String {
    let version = upgrade.required_version;
    if !upgrade.at_start.is_empty() {
        return "not possible once this release has started, because that migrates stores".to_owned();
    }
    let or_command = if upgrade.waiting.is_empty() { "" } else { " or you run `pervade datadir migrate`" };
    format!(
        "possible to a release with protocol version {version}, until version {} is activated{or_command}",
        version.next()
    )
}
