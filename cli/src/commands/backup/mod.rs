//! `pervade backup` and `pervade restore`: copy what a node cannot get back from its peers.
//!
//! ```text
//! BACKUP/manifest.json   the chain, its rules, its head, and the hash of every file; written last
//! BACKUP/node/           the directory of the settings and keys
//! BACKUP/data/           the private store, agreements, the sinks' cursors, accepted recoveries, and any node key
//! ```
//!
//! Unless the user asks for a plain backup, each file but the manifest is encrypted on its way there, and has the added
//! extension `age`. No plain copy is ever written.
//!
//! A backup never has a sign state, with which a validator could sign twice, or the embedded gateway's journal, which
//! would publish erased messages again.
pub(super) mod key;
mod manifest;
mod restore;
mod source;

pub use restore::{RestoreArgs, run as restore};

use super::{DataDirArgs, founding::own_file, print_field};
use crate::{
    CliError,
    node_dir::{NodeDir, create_private_dir},
    testnet::{CONFIG_FILE, GENESIS_FILE, NODE_KEY_FILE},
};
use clap::Args;
use key::Recipients;
use manifest::Manifest;
use pervade_consensus::sign_state::SIGN_STATE_FILE;
use pervade_formats::FORMAT_FILE;
use pervade_node::{
    config::{ChainOptions, NodeConfig, NodeOptions},
    datadir::DataDir,
    notes::LISTS_RECORD,
};
use pervade_private_store::{Store, StoreEntry};
use pervade_records::{DATABASE_FILE, PACK_FILE, Records};
use pervade_storage::{RulesStamp, StorageOptions};
use std::{
    fs::{self, File},
    io::{self, Read},
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
};

/// The directories of a backup.
const NODE_PART: &str = "node";
const DATA_PART: &str = "data";
/// The extension that an encrypted backup adds to each file.
const ENCRYPTED_EXTENSION: &str = "age";
/// The file that identifies the directory of a gateway's journal.
const JOURNAL_FILE: &str = "journal.redb";
/// The entries of that directory that belong to the journal. An old copy would publish messages again.
const JOURNAL_ENTRIES: [&str; 5] = [JOURNAL_FILE, "journal.log", "journal.end", "dead-letters", FORMAT_FILE];

/// Arguments of `pervade backup`.
#[derive(Debug, Args)]
pub struct BackupArgs {
    /// The backup and the node.
    #[command(flatten)]
    pub paths: BackupPaths,
    /// Do not encrypt the keys, passwords and private readings, because a tool such as restic does that [default:
    /// encrypt to the keys in backup-recipients.txt, in --dir]
    #[arg(long)]
    pub plain: bool,
}

/// The places of a backup and of its node.
#[derive(Debug, Args)]
pub struct BackupPaths {
    /// Directory of the backup
    #[arg(value_name = "BACKUP")]
    pub backup: PathBuf,
    /// The node's settings and keys.
    #[command(flatten)]
    pub node: NodeDir,
    /// Data directory of the node [default: that of the packaged service, or else the one in node.toml]
    #[arg(long, env = "PERVADE_DATADIR", value_name = "DIR")]
    pub datadir: Option<PathBuf>,
}

impl BackupPaths {
    /// Reads the settings in `file`, and locates the data directory as the node would.
    fn settings(&self, file: &Path) -> Result<(NodeConfig, DataDir), CliError> {
        let named = self.datadir.clone().or_else(|| self.node.service_datadir().map(Path::to_owned));
        let chain = ChainOptions { chain: None, datadir: named.clone() };
        let config = NodeOptions { chain, ..NodeOptions::default() }.resolve(Some(file))?;
        let datadir = named.unwrap_or_else(|| self.node.dir.join(config.chain.datadir.clone().unwrap_or_default()));
        Ok((config, DataDir::checked(datadir)?))
    }
}

/// Runs `pervade backup`. The node may be running.
///
/// # Errors
/// Returns an error if the backup exists, the node has no key for backups, or a file cannot be copied or is corrupt.
pub fn run(BackupArgs { paths: args, plain }: &BackupArgs) -> Result<(), CliError> {
    let (config, datadir) = args.settings(&args.node.dir.join(CONFIG_FILE))?;
    if !datadir.genesis().exists() {
        let reason = format!("no node has run in {}; specify the node's data directory", datadir.root().display());
        return Err(CliError::Setting { setting: "datadir", reason });
    }
    datadir.check_migrations_finished()?;

    // Resolve links first, so that the comparisons of directories see through them.
    let resolve = |path: &Path| path.canonicalize().map_err(CliError::file("open", path));
    let dir = resolve(&args.node.dir)?;
    let datadir = DataDir::new(resolve(datadir.root())?);
    if dir == datadir.root() {
        let reason = "is also the data directory; move the settings and keys to a directory of their own".into();
        return Err(CliError::Setting { setting: "dir", reason });
    }
    let parent = resolve(pervade_host::fs::parent(&args.backup))?;
    if parent.starts_with(&dir) || parent.starts_with(datadir.root()) {
        return Err(invalid("is inside the node's directories; choose another place".into()));
    }
    if args.backup.exists() {
        return Err(invalid(format!("{} exists; choose a new directory for each backup", args.backup.display())));
    }

    let recipients = if *plain { None } else { Some(Recipients::read(&args.node.dir)?) };

    let options = StorageOptions { read_only: true, ..DataDirArgs::default().storage_options()? };
    // A node whose database has failed needs its backup most.
    let chain = datadir.open_chain(None, options);
    let chain = chain.inspect_err(|error| print_field("warning", &format!("the head is unknown: {error}"))).ok();
    let head = chain.as_ref().map_or(0, |(_, storage)| storage.head().number());

    // The check comes first, because a running node could repair a file of which the backup has the damaged version.
    let mut findings = datadir.check_irreplaceable_files()?;
    if let Some((spec, storage)) = &chain {
        findings.compare_with_chain(spec, storage);
    }

    create_private_dir(&args.backup)?;
    // Report the first error even if the cleanup fails.
    let manifest = write(&dir, &datadir, &args.backup, head, recipients.as_ref())
        .inspect_err(|_| _ = fs::remove_dir_all(&args.backup))?;
    let names = manifest.plain_names();

    print_field("backup", &format!("{}: {}", args.backup.display(), manifest.describe()));
    if let Some(other) = other_datadir(&dir, &datadir) {
        let used = datadir.root().display();
        let other = other.display();
        print_field(
            "warning",
            &format!("it has the data of {used}, but {CONFIG_FILE} names {other}; check --datadir and PERVADE_DATADIR"),
        );
    }
    for file in named_files(&config).map(|file| dir.join(file)) {
        let name = file.strip_prefix(&dir).map(|name| Path::new(NODE_PART).join(name));
        if !name.is_ok_and(|name| names.contains(&name)) {
            print_field("warning", &format!("{} is outside --dir; back it up separately", file.display()));
        }
    }
    if manifest.is_encrypted() {
        print_field("encrypted", &format!("to {}; a restore needs its secret key", manifest.recipients.join(" and ")));
    } else {
        print_field("warning", "it holds keys, passwords and private readings without encryption");
    }
    print_field("note", "later erasures do not reach it");
    if dir.join(super::founding::OWN_FILE).exists() {
        print_field(
            "note",
            "the backup key, and those of the admin, the voter and the treasury, need a backup of their own",
        );
    }

    findings.warnings.iter().for_each(|warning| print_field("warning", warning));
    findings.problems.iter().for_each(|problem| print_field("problem", problem));
    match findings.problems.is_empty() {
        true => Ok(()),
        false => Err(invalid("was written, but the node has corrupt files; keep your older backups".into())),
    }
}

fn write(
    dir: &Path,
    datadir: &DataDir,
    backup: &Path,
    head: u64,
    recipients: Option<&Recipients>,
) -> Result<Manifest, CliError> {
    let copy = DataDir::new(backup.join(DATA_PART));
    let add = |from: &Path, to: &Path| copy_tree(from, to, datadir.root(), recipients);
    add(dir, &backup.join(NODE_PART))?;
    create_private_dir(copy.root())?;
    for name in [FORMAT_FILE, GENESIS_FILE, NODE_KEY_FILE] {
        add(&datadir.root().join(name), &copy.root().join(name))?;
    }
    for store in [DataDir::recoveries, DataDir::sinks, DataDir::agreements] {
        add(&store(datadir), &store(&copy))?;
    }
    if datadir.private().exists() {
        let visited = Store::visit_files(&datadir.private(), |entry| {
            let added = match entry {
                StoreEntry::Directory(name) => create_private_dir(&copy.private().join(name)),
                StoreEntry::File(name) => add(&datadir.private().join(name), &copy.private().join(name)),
            };
            added.map_err(|error| io::Error::other(error.to_string()))
        });
        visited.map_err(|error| invalid(error.to_string()))?;
    }

    let spec = datadir.read_chain(None)?;
    // If the database has failed, only the version of the genesis block is known.
    let rules = RulesStamp::check_directory(&datadir.database()).ok().flatten();
    let rules = rules.unwrap_or_else(|| RulesStamp::new(&spec, spec.genesis_header()));
    let mut manifest = Manifest::new(backup, spec.genesis_hash(), &rules, head)?;
    if let Some(recipients) = recipients {
        let member = own_file(&NodeDir { dir: dir.to_owned() }).ok().map(|file| file.member.name);
        manifest.set_encryption(recipients.names(), member);
    }
    manifest.write(backup).map(|()| manifest)
}

/// Returns the data directory that the settings in `dir` name, if a node has run there and it is not `used`.
fn other_datadir(dir: &Path, used: &DataDir) -> Option<PathBuf> {
    let file = dir.join(CONFIG_FILE);
    let config = NodeOptions::default().resolve(Some(file.as_path())).ok()?;
    let named = dir.join(config.chain.datadir.as_ref()?).canonicalize().ok()?;
    (named != used.root() && DataDir::new(&named).genesis().exists()).then_some(named)
}

/// Returns the files that the settings name and that the chain cannot replace.
fn named_files(config: &NodeConfig) -> impl Iterator<Item = &PathBuf> {
    let NodeConfig { operator, network, validator, gateway, private, rpc, .. } = config;
    let keys = [&validator.key, &operator.password, &private.key, &private.password, &gateway.key, &gateway.password];
    let jwks = if rpc.jwks_url().is_some() { &None } else { &rpc.jwks };
    let access = [&validator.signer_cert, &validator.signer_ca, &rpc.keys, jwks, &rpc.tls_cert, &rpc.tls_key];
    keys.into_iter().chain(access).chain([&network.nodekey, &gateway.config, &operator.sinks]).flatten()
}

/// Copies a file or directory if it exists, without sockets, sign states, gateways' journals, unfinished files and the
/// data directory. A database of agreements becomes a pack. With `recipients`, it encrypts the files.
pub(super) fn copy_tree(
    from: &Path,
    to: &Path,
    datadir: &Path,
    recipients: Option<&Recipients>,
) -> Result<(), CliError> {
    let is_unfinished = from.extension().is_some_and(|extension| extension == "tmp");
    // Kubernetes keeps the files of a mount in directories such as `..data`, and links to them by their real names.
    let is_internal = from.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b".."));
    if is_unfinished || is_internal || !from.try_exists().map_err(CliError::file("read", from))? {
        return Ok(());
    }
    let stored_as = |file: &Path| {
        if recipients.is_some() { file.with_added_extension(ENCRYPTED_EXTENSION) } else { file.to_owned() }
    };
    if from.is_file() && !from.ends_with(SIGN_STATE_FILE) {
        let source = match File::open(from) {
            // A running node has just removed it.
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            source => source.map_err(CliError::file("read", from))?,
        };
        copy_file(source, &stored_as(to), recipients)?;
    } else if from.is_dir() && !from.canonicalize().is_ok_and(|dir| dir == datadir) {
        create_private_dir(to)?;
        let mut names = names_in(from)?;
        if from.join(JOURNAL_FILE).exists() {
            names.retain(|name| !JOURNAL_ENTRIES.iter().any(|entry| name == Path::new(entry)));
        }
        let has_records = from.join(DATABASE_FILE).exists();
        // The lists are a cache, and a file only if they are large.
        let left_out = [DATABASE_FILE, PACK_FILE, LISTS_RECORD].map(Path::new);
        names.retain(|name| !has_records || !left_out.contains(&name.as_path()));

        // The bookmark of agreements is a file or in the pack, and must not be newer than the records that it calls finished.
        let is_directory = |name: &&PathBuf| from.join(name).is_dir();
        let copy = |name: &PathBuf| copy_tree(&from.join(name), &to.join(name), datadir, recipients);
        names.iter().filter(|name| !is_directory(name)).try_for_each(copy)?;
        if has_records {
            let pack = Records::pack(from).map_err(CliError::file("read", from))?;
            copy_file(pack.as_slice(), &stored_as(&to.join(PACK_FILE)), recipients)?;
            // A record that has just outgrown the database can be in a new directory.
            names = names_in(from)?;
        }
        names.iter().filter(is_directory).try_for_each(copy)?;
    }
    Ok(())
}

/// Writes `source` atomically to a new file that only its owner can read. With `recipients`, it encrypts the contents.
fn copy_file(mut source: impl Read, to: &Path, recipients: Option<&Recipients>) -> Result<(), CliError> {
    super::write_new(to, |unfinished| {
        // A crash may have left this file. If it cannot be removed, its creation reports that.
        let _ = fs::remove_file(unfinished);
        let copy = || {
            let mut file = File::options().write(true).create_new(true).mode(0o600).open(unfinished)?;
            match recipients {
                Some(recipients) => recipients.encrypt(source, &mut file)?,
                None => _ = io::copy(&mut source, &mut file)?,
            }
            file.sync_all()
        };
        copy().map_err(CliError::file("write", to))
    })
}

fn names_in(directory: &Path) -> Result<Vec<PathBuf>, CliError> {
    let list = || -> io::Result<Vec<PathBuf>> {
        fs::read_dir(directory)?.map(|entry| entry.map(|entry| PathBuf::from(entry.file_name()))).collect()
    };
    list().map_err(CliError::file("read", directory))
}

fn invalid(reason: String) -> CliError {
    CliError::Argument { name: "BACKUP", reason }
}
