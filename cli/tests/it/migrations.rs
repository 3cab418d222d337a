//! Tests the migration of a data directory with the migrations of an imagined later release, and its rehearsal.
use crate::{
    access::{RunningNode, free_ports, http, pervade, run, succeed},
    founding::fail,
    other_rules::{DATA, hashes, network},
};
use pervade_chainspec::{ProtocolVersion, Rules};
use pervade_formats::{Format, Migration};
use pervade_node::{
    NodeError,
    datadir::DataDir,
    rehearsal::{SCRATCH_DIRECTORY, Scratch, rehearse},
    stores::StoreLocation,
};
use pervade_records::Records;
use pervade_storage::{RulesStamp, StorageOptions};
use std::{fs, io, os::unix::fs::PermissionsExt, path::Path};
use tempfile::TempDir;

/// The length of the file that [`convert`] writes.
const CONVERTED_BYTES: usize = 1 << 20;

/// Replaces the file `old` with a larger one, unless the file `obstacle` exists.
fn convert(directory: &Path) -> io::Result<()> {
    fs::write(directory.join("new"), vec![1; CONVERTED_BYTES])?;
    if directory.join("obstacle").exists() {
        return Err(io::ErrorKind::StorageFull.into());
    }
    // The check of a migrated store of agreements expects its database.
    if directory.ends_with("agreements") {
        Records::migrate(directory, |_| None)?;
    }
    if directory.join("old").exists() { fs::remove_file(directory.join("old")) } else { Ok(()) }
}

const WAITING: Migration =
    Migration { version: 2, protocol_version: ProtocolVersion::TEST.get(), description: "convert", run: convert };
const DUE: Migration = Migration { protocol_version: ProtocolVersion::LATEST.get(), ..WAITING };

const fn store(directory: &'static str, migrations: &'static [Migration]) -> StoreLocation {
    StoreLocation { directory, format: Format::new(directory, 1, migrations), is_optional: false }
}

const BOTH_WAIT: &[StoreLocation] = &[store("agreements", &[WAITING]), store("sinks", &[WAITING])];
const ONE_WAITS: &[StoreLocation] = &[store("agreements", &[DUE]), store("sinks", &[WAITING])];

/// Returns a network whose data directory has two stores to convert.
fn outdated(stores: &'static [StoreLocation]) -> (TempDir, DataDir) {
    let root = network();
    let datadir = DataDir::new(root.path().join(DATA)).with_stores(stores);
    for directory in [datadir.agreements(), datadir.sinks()] {
        fs::create_dir(&directory).unwrap();
        fs::write(directory.join("old"), "records").unwrap();
    }
    (root, datadir)
}

fn open(datadir: &DataDir) -> Result<(), NodeError> {
    datadir.open_chain(None, StorageOptions::default()).map(drop)
}

/// Returns whether the agreements and the sinks are converted.
fn converted(datadir: &DataDir) -> [bool; 2] {
    [datadir.agreements(), datadir.sinks()].map(|directory| !directory.join("old").exists())
}

fn stamped_version(datadir: &DataDir) -> ProtocolVersion {
    RulesStamp::check_directory(&datadir.database()).unwrap().unwrap().last
}

#[test]
fn opening_runs_a_migration_only_once_its_version_is_active() {
    let (_root, datadir) = outdated(ONE_WAITS);
    open(&datadir).unwrap();
    assert_eq!(converted(&datadir), [true, false]);
    assert_eq!(stamped_version(&datadir), ProtocolVersion::LATEST);

    // Storing the first block of a version extends the stamp in the same way.
    RulesStamp::require(&datadir.database(), ProtocolVersion::TEST).unwrap();
    open(&datadir).unwrap();
    assert_eq!(converted(&datadir), [true, true]);
}

#[test]
fn waiting_migrations_leave_the_stamps_and_stores_as_they_are() {
    let (_root, datadir) = outdated(BOTH_WAIT);
    let state = || {
        let mut files = hashes(datadir.root());
        files.retain(|path, _| !path.starts_with(datadir.database().join("db")));
        files
    };
    let before = state();
    open(&datadir).unwrap();
    assert_eq!(state(), before);
    assert_eq!(fs::read_to_string(datadir.root().join("rules")).unwrap(), format!("{}\n", Rules::V3.digest()));
}

#[test]
fn early_migration_shuts_older_releases_out_first_and_resumes_at_the_next_opening() {
    let (_root, datadir) = outdated(BOTH_WAIT);
    let obstacle = datadir.agreements().join("obstacle");
    fs::write(&obstacle, "").unwrap();
    assert!(datadir.migrate_all().unwrap_err().to_string().contains("could not be migrated to format 2"));
    assert_eq!(stamped_version(&datadir), ProtocolVersion::TEST);
    assert_eq!(fs::read_to_string(datadir.root().join("rules")).unwrap(), format!("{}\n", Rules::TEST.digest()));
    let read_only = StorageOptions { read_only: true, ..StorageOptions::default() };
    assert!(datadir.open_chain(None, read_only).unwrap_err().to_string().contains("in the middle of its migration"));

    fs::remove_file(obstacle).unwrap();
    open(&datadir).unwrap();
    assert_eq!(converted(&datadir), [true, true]);
    assert_eq!(stamped_version(&datadir), ProtocolVersion::TEST);

    fs::remove_dir_all(datadir.database()).unwrap();
    open(&datadir).unwrap();
    assert_eq!(stamped_version(&datadir), ProtocolVersion::TEST);
}

#[test]
fn restore_of_a_migrated_store_shuts_older_releases_out() {
    let root = network();
    let dir = root.path();
    let rules_of = |node: &str| fs::read_to_string(dir.join(node).join("data/rules")).ok();
    succeed(dir, "restore backup --dir unmigrated --yes");
    assert_eq!(rules_of("unmigrated"), None);

    let items = format!("{}/items", "11".repeat(32));
    let file = dir.join(DATA).join("agreements").join(&items);
    fs::create_dir_all(file.parent().unwrap()).unwrap();
    fs::write(&file, "a draft").unwrap();
    assert!(succeed(dir, &format!("datadir migrate --datadir {DATA}")).contains("newest format"));
    succeed(dir, "backup later --dir devnet/node0");
    succeed(dir, "restore later --dir migrated --yes --backup-key devnet/keys/member0/backup-key.txt");
    assert_eq!(fs::read_to_string(dir.join("migrated/data/agreements/FORMAT")).unwrap(), "2\n");
    let restored = Records::open(&dir.join("migrated/data/agreements")).unwrap();
    assert_eq!((file.exists(), restored.get(&items).unwrap()), (false, Some(b"a draft".to_vec())));
    assert_eq!(rules_of("migrated"), Some(format!("{}\n", Rules::V4.digest())));
    // Release 0.4.0 reads that file only in a directory that has a pool.
    assert!(dir.join("migrated/data/txpool").is_dir());
}

#[test]
fn rehearsal_runs_all_migrations_on_a_private_copy_and_removes_it() {
    let (root, datadir) = outdated(ONE_WAITS);
    let before = hashes(root.path());
    let scratch = Scratch::create(datadir.root(), &datadir).unwrap();
    let rehearsal = rehearse(&datadir, &scratch, None, &StorageOptions::default()).unwrap();
    assert_eq!(Vec::from_iter(rehearsal.upgrade.at_start.iter().map(|completed| completed.store)), ["agreements"]);
    assert_eq!(Vec::from_iter(rehearsal.upgrade.waiting.iter().map(|completed| completed.store)), ["sinks"]);
    assert_eq!(converted(scratch.datadir()), [true, true]);
    // Each migration adds a file, and opening the database frees less than one of them.
    assert!(rehearsal.growth_bytes > CONVERTED_BYTES as u64, "{rehearsal:?}");

    let mode = fs::metadata(datadir.root().join(SCRATCH_DIRECTORY)).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o700);
    assert!(Scratch::create(datadir.root(), &datadir).unwrap_err().to_string().contains("another rehearsal"));
    Scratch::remove_abandoned(datadir.root()).unwrap();
    assert!(scratch.datadir().genesis().exists());
    drop(scratch);
    assert_eq!(hashes(root.path()), before);
}

#[test]
fn copy_of_a_killed_rehearsal_is_removed_by_the_node_and_by_the_next_rehearsal() {
    let (root, datadir) = outdated(&[]);
    let abandoned = datadir.root().join(SCRATCH_DIRECTORY);
    fs::create_dir_all(abandoned.join("data/private")).unwrap();
    open(&datadir).unwrap();
    assert!(!abandoned.exists());
    fs::create_dir_all(abandoned.join("data/private")).unwrap();
    succeed(root.path(), &format!("datadir rehearse --datadir {DATA}"));
    assert!(!abandoned.exists());
}

#[test]
fn rehearsal_fails_on_damage_and_leaves_no_copy() {
    let (root, datadir) = outdated(&[]);
    fs::write(datadir.sinks().join("positions.json"), "{").unwrap();
    let before = hashes(root.path());
    let output = run(root.path(), &format!("datadir rehearse --datadir {DATA}"));
    assert_eq!(output.status.code(), Some(3), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stdout).contains("positions.json"), "{output:?}");
    assert_eq!(hashes(root.path()), before);
}

#[test]
fn rehearsal_leaves_no_copy_if_its_reader_has_gone() {
    let (root, datadir) = outdated(&[]);
    let (reader, writer) = io::pipe().unwrap();
    drop(reader);
    let output = pervade(root.path(), &format!("datadir rehearse --datadir {DATA}")).stdout(writer).output().unwrap();
    assert!(!datadir.root().join(SCRATCH_DIRECTORY).exists(), "{output:?}");
}

#[test]
fn long_rehearsal_works_beside_a_running_node_and_after_its_kill() {
    let root = tempfile::tempdir().unwrap();
    let dir = root.path();
    let [port] = free_ports();
    let node = RunningNode::start(dir, port, "--dev --dev.period 1s --datadir data --gateway.allow mqtt://127.0.0.1:1");
    node.wait_until("it has a block", || node.is_zero("eth_blockNumber") == Some(false));
    fail(dir, "datadir migrate --datadir data", "in use");
    for command in ["migrate", "rehearse"] {
        fail(dir, &format!("datadir {command} --datadir typo"), "typo has no directory `db`");
    }
    let report = succeed(dir, "datadir rehearse --datadir data");
    assert!(report.contains("migrations     none") && report.contains("going back     possible"), "{report}");
    assert!(http(port, "GET /health", "").contains("200 OK"), "{}", node.log());

    drop(node);
    let before = hashes(dir);
    assert!(before.keys().any(|path| path.ends_with("gateway/journal.redb")));
    succeed(dir, "datadir rehearse --datadir data");
    assert_eq!(hashes(dir), before);
    assert_eq!(succeed(dir, "datadir migrate --datadir data"), "every store has the newest format\n");
    succeed(dir, "datadir check --datadir data");
}
