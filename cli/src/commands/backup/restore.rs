//! `pervade restore`: puts the files of a backup in place. It never overwrites a file, and can be repeated after a crash.
use super::{
    BackupPaths, DATA_PART, JOURNAL_ENTRIES, JOURNAL_FILE, NODE_PART, copy_file, invalid, manifest::hash,
    source::Source,
};
use crate::{
    CliError,
    commands::{founding::OWN_FILE, print_field, private::confirm},
    testnet::CONFIG_FILE,
};
use clap::Args;
use pervade_consensus::sign_state::SIGN_STATE_FILE;
use pervade_formats::FORMAT_FILE;
use pervade_node::{
    cluster::{RESTORED_FILE, RESTORING_FILE, restored_marker},
    datadir::DataDir,
};
use std::{
    fs::{self, File},
    path::{Path, PathBuf},
};

/// Arguments of `pervade restore`.
#[derive(Debug, Args)]
pub struct RestoreArgs {
    /// The backup and the node.
    #[command(flatten)]
    pub paths: BackupPaths,
    /// File with the secret key of an encrypted backup [default: NAME-keys/backup-key.txt]
    #[arg(long, value_name = "FILE")]
    pub backup_key: Option<PathBuf>,
    /// Confirm that the node is stopped, and that no other machine will run it again
    #[arg(long)]
    pub yes: bool,
}

/// Runs `pervade restore`.
///
/// # Errors
/// Returns an error if the backup is damaged or needs another key, or if the node is running, has a private store or
/// belongs to another chain or member.
pub fn run(args: &RestoreArgs) -> Result<(), CliError> {
    let BackupPaths { backup, node, .. } = &args.paths;
    let source = Source::open(backup, args.backup_key.as_deref())?;
    let manifest = &source.manifest;
    let saved_data = DataDir::checked(source.outline().join(DATA_PART))?;
    // The directory of the settings has a genesis file too.
    DataDir::checked(&node.dir)?;
    let settings = node.dir.join(CONFIG_FILE);
    let saved = source.outline().join(NODE_PART).join(CONFIG_FILE);
    let (_, datadir) = args.paths.settings(if settings.exists() { &settings } else { &saved })?;

    // Refuse to mix the backup with the files of another chain or node.
    if datadir.genesis().exists() && datadir.read_chain(None)?.genesis_hash() != manifest.genesis {
        return Err(invalid(format!("belongs to another chain than {}", datadir.root().display())));
    }
    let member_files = [node.dir.join(OWN_FILE), source.outline().join(NODE_PART).join(OWN_FILE)].map(fs::read);
    if matches!(&member_files, [Ok(own), Ok(copy)] if own != copy) {
        let dir = node.dir.display();
        return Err(invalid(format!("has other keys than {dir}; use this node's backup, or an empty --dir")));
    }
    if datadir.private().exists() {
        let reason = format!("{} exists; to replace it, stop the node and move it away", datadir.private().display());
        return Err(CliError::Setting { setting: "datadir", reason });
    }
    check_same_formats(&saved_data, &datadir)?;

    let _lock = datadir.lock()?;
    print_field("backup", &manifest.describe());
    print_field("warning", "if another machine runs this node as well, its validator can sign twice");
    let signed = datadir.consensus().join(SIGN_STATE_FILE);
    if signed.exists() {
        print_field(
            "warning",
            &format!("if {} is from a disk image, delete it before the node starts", signed.display()),
        );
    }
    confirm("Is the node stopped, and will no other machine run it again?", args.yes)?;

    // The markers precede the keys. Even a backup of an empty chain does not show that the key has not signed since.
    node.create_dir(&node.dir)?;
    node.create_dir(datadir.root())?;
    let head = restored_marker(manifest.head.max(1), saved_data.version_of_formats())
        .map_err(CliError::file("write", datadir.root()))?;
    for (name, bytes) in [(RESTORED_FILE, head), (RESTORING_FILE, Vec::new())] {
        let marker = datadir.root().join(name);
        pervade_host::fs::replace(&marker, &bytes).map_err(CliError::file("write", &marker))?;
        node.hand_over(&marker)?;
    }

    // An older release does not read the version of every store, and must not start on those that follow.
    if let Some(version) = saved_data.version_of_formats() {
        datadir.admit_migrated_stores(version)?.iter().try_for_each(|path| node.hand_over(path))?;
    }

    // The node must never open a part of the private store.
    let store = DataDir::new(DATA_PART).private();
    let unfinished = datadir.unfinished_private();
    if unfinished.exists() {
        fs::remove_dir_all(&unfinished).map_err(CliError::file("remove", &unfinished))?;
    }
    let places: [(&Path, &Path); 3] =
        [(&store, &unfinished), (Path::new(DATA_PART), datadir.root()), (Path::new(NODE_PART), &node.dir)];
    let mut files = manifest.plain_names();
    // A backup of 0.4.0 can have a gateway's journal.
    let journals = files.iter().filter(|name| name.ends_with(JOURNAL_FILE));
    let skipped = Vec::from_iter(journals.flat_map(|name| JOURNAL_ENTRIES.map(|entry| name.with_file_name(entry))));
    files.retain(|name| !skipped.iter().any(|entry| name.starts_with(entry)));
    // A store gets its version first, so that an interrupted restore can be repeated.
    files.sort_by_key(|name| !name.ends_with(FORMAT_FILE));
    for name in &files {
        let target = places.iter().find_map(|(part, place)| Some(place.join(name.strip_prefix(part).ok()?)));
        let target = target.ok_or_else(|| invalid(format!("has the unknown file {}", name.display())))?;
        if !target.exists() {
            node.create_dir(pervade_host::fs::parent(&target))?;
            copy_file(source.read(name)?, &target, None)?;
            node.hand_over(&target)?;
        } else if File::open(&target).and_then(hash).map_err(CliError::file("read", &target))?
            != hash(source.read(name)?).map_err(CliError::file("read", backup.join(name)))?
        {
            print_field("kept", &format!("{}, which differs from the backup", target.display()));
        }
    }
    if unfinished.exists() {
        pervade_host::fs::persist(&unfinished, &datadir.private())
            .map_err(CliError::file("create", datadir.private()))?;
    }

    print_field("restored", &format!("{} and {}", node.dir.display(), datadir.root().display()));
    print_field(
        "next",
        "start the node; it syncs the chain, repeats later erasures and fetches later private readings",
    );
    Ok(())
}

/// Fails if the restore would add files to a store that has another format, which could not be read or migrated then.
fn check_same_formats(saved: &DataDir, datadir: &DataDir) -> Result<(), CliError> {
    for store in datadir.stores() {
        let from = saved.path_of(store);
        let to = datadir.path_of(store);
        let has_files = fs::read_dir(&to).is_ok_and(|mut entries| entries.next().is_some());
        if let (Ok(saved), Ok(present)) = (store.format.read(&from), store.format.read(&to))
            && from.exists()
            && has_files
            && saved != present
        {
            let reason = format!(
                "the {} in {} has format {}, but that of the backup has format {}; move it away first",
                store.format.name,
                to.display(),
                present.number,
                saved.number
            );
            return Err(CliError::Setting { setting: "datadir", reason });
        }
    }
    Ok(())
}
