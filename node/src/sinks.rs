//! The registry of the sinks that read from this node, and the sinks that run inside it.
//!
//! A sink reports its position. The node derives the lag from it, so that it also shows for a sink that has died, and
//! delays pruning there. Positions are stored, because the node can restart while a sink is down.
use crate::{
    NodeError,
    config::HistoryConfig,
    datadir::DataDir,
    notes::{Note, Notes},
    retention::{ArchiveHold, NeededBlocks},
    shutdown::Shutdown,
};
use alloy_primitives::{B256, U64};
use metrics::{describe_gauge, gauge};
use parking_lot::Mutex;
use pervade_client::{
    ClientError,
    rpc::decode_response,
    rpc_types::{ARCHIVE_SINK, SinkProblem, SinkReport, SinkStatus, check_sink_name},
};
use pervade_rpc::{LocalCalls, SinkRegistry};
use pervade_sinks::{NodeClient, Sink, read_sinks_file};
use pervade_storage::{BlockHold, Holder, Storage};
use serde::{Deserialize, Serialize};
use serde_json::{Value, value::RawValue};
use std::{collections::BTreeMap, fs, io, path::Path, sync::Arc, time::Instant};
use tokio::task::{JoinHandle, JoinSet};

/// The maximum number of sinks that a node keeps track of, in addition to the archive.
const SINKS_MAX: usize = 64;
const FILE_VERSION: u32 = 1;
/// What an operator does about unreadable positions.
const REMEDY: &str = "delete it, and run the node without --history.chain and --history.days until `pervade status` \
                      lists every sink again";

/// The contents of [`Note::SinkPositions`].
#[derive(Serialize, Deserialize)]
struct PositionsFile {
    version: u32,
    /// The first undelivered block of each sink.
    sinks: BTreeMap<String, Option<u64>>,
}

/// The last report of a sink.
#[derive(Clone, Copy)]
struct Position {
    next_block: Option<u64>,
    problem: Option<SinkProblem>,
    reported: Instant,
}

/// The positions of the sinks that read from this node.
pub struct SinkPositions {
    storage: Storage,
    notes: Notes,
    history: HistoryConfig,
    archive: Mutex<ArchiveHold>,
    sinks: Mutex<BTreeMap<String, Position>>,
    /// The stored positions. Their lock serializes reports, so that readers of `sinks` never wait for the disk.
    stored: Mutex<BTreeMap<String, Option<u64>>>,
}

impl SinkPositions {
    /// Loads the positions and holds their blocks. Call it before any block is committed.
    ///
    /// # Errors
    /// Returns an error if they exist but cannot be read. Damage is an error only if the node prunes blocks.
    pub(crate) fn open(notes: Notes, storage: Storage, history: &HistoryConfig) -> Result<Self, NodeError> {
        let prunes = history.blocks_kept().is_some() || history.days.is_some();
        let stored = match read_positions(&notes) {
            // Each sink has its own cursor, and reports it again.
            Err(NodeError::File { path, source, .. }) if source.kind() == io::ErrorKind::InvalidData && !prunes => {
                tracing::warn!(file = %path.display(), "discarding the damaged positions of the sinks");
                notes.remove(Note::SinkPositions).map_err(NodeError::file("remove", &path))?;
                BTreeMap::new()
            }
            stored => stored?,
        };
        // The positions of sinks that stay down would otherwise neither get a checksum nor move into the database.
        if notes.has_old_file(Note::SinkPositions) {
            write_positions(&notes, stored.clone())?;
        }

        let position = |(name, next_block)| (name, Position { next_block, problem: None, reported: Instant::now() });
        let sinks = Mutex::new(stored.clone().into_iter().map(position).collect());
        let lacks_archive = history.days.is_some() && !stored.contains_key(ARCHIVE_SINK);
        let history = history.clone();
        let archive = Mutex::default();
        let stored = Mutex::new(stored);
        let positions = Self { storage, notes, history, archive, sinks, stored };
        if lacks_archive {
            // An archiver that never starts then shows as a sink that is behind.
            tracing::warn!("--history.days prunes nothing until pervade-archiver runs with the role archive");
            let next_block = Some(U64::from(positions.storage.first_block()));
            let report = SinkReport { name: ARCHIVE_SINK.into(), next_block, ..SinkReport::default() };
            positions.submit(&report).map_err(|reason| NodeError::Setting { setting: "history.days", reason })?;
        }
        positions.hold(&positions.stored.lock());
        Ok(positions)
    }

    /// Holds the blocks of all sinks that can still catch up on this node. The positions must be the stored ones, because
    /// after a restart a position below the first block would mean that the sink has lost events.
    fn hold(&self, stored: &BTreeMap<String, Option<u64>>) {
        let first = self.storage.first_block();
        let extension_max = self.history.sinks;
        let reach = self.history.blocks_kept().map_or(u64::MAX, |kept| kept.saturating_add(extension_max));
        let oldest = oldest_position(stored, first, self.storage.head().number(), reach);
        self.storage.set_hold(Holder::Sinks, oldest.map(|first| BlockHold { first, extension_max }));
        let needed = || NeededBlocks::now(&self.storage, &self.history);
        let kept = stored.get(ARCHIVE_SINK).map(|next| self.archive.lock().first_held(*next, first, needed));
        self.storage.set_hold(Holder::Archive, kept.map(BlockHold::unlimited));
    }

    fn apply(&self, report: &SinkReport) -> Result<(), String> {
        let SinkReport { name, problem, .. } = report;
        let mut sinks = self.sinks.lock();
        if report.forget {
            if name == ARCHIVE_SINK && self.history.days.is_some() {
                return Err("--history.days needs the archive; restart the node without that setting first".into());
            }
            sinks.remove(name).ok_or_else(|| format!("no sink has the name {name}"))?;
            // The recorder cannot remove a metric.
            set_gauges(name, 0, 0, None);
            return Ok(());
        }
        let before = sinks.get(name).map(|sink| sink.next_block);
        // Other sinks must not be able to keep the archive from holding its blocks.
        let others = sinks.keys().filter(|name| *name != ARCHIVE_SINK).count();
        if before.is_none() && name != ARCHIVE_SINK && others >= SINKS_MAX {
            return Err(format!("the node already has {SINKS_MAX} sinks; remove one with `pervade sink forget`"));
        }
        let next_block = report.next_block.map(|next| next.to::<u64>().max(1)).or(before.flatten());
        sinks.insert(name.clone(), Position { next_block, problem: *problem, reported: Instant::now() });
        Ok(())
    }

    /// Updates the gauges of all sinks.
    pub fn record_metrics(&self) {
        for sink in self.statuses() {
            set_gauges(&sink.name, sink.lag_blocks, sink.lag_seconds, sink.problem);
        }
    }
}

impl SinkRegistry for SinkPositions {
    fn submit(&self, report: &SinkReport) -> Result<(), String> {
        check_sink_name(&report.name)?;
        let mut stored = self.stored.lock();
        self.apply(report)?;
        let positions: BTreeMap<_, _> =
            self.sinks.lock().iter().map(|(name, sink)| (name.clone(), sink.next_block)).collect();
        if *stored != positions {
            write_positions(&self.notes, positions.clone()).map_err(|error| {
                tracing::warn!(%error, "failed to store the positions of the sinks");
                "the node cannot store the position; see its log"
            })?;
            *stored = positions;
        }
        self.hold(&stored);
        Ok(())
    }

    fn statuses(&self) -> Vec<SinkStatus> {
        let head = self.storage.head();
        let first = self.storage.first_block();
        let sinks = self.sinks.lock().clone();
        let status = |(name, sink): (String, Position)| {
            let next = sink.next_block.unwrap_or(u64::MAX);
            let oldest = self.storage.header(next.max(first)).ok().flatten();
            SinkStatus {
                name,
                next_block: sink.next_block.map(U64::from),
                lag_blocks: head.number().saturating_add(1).saturating_sub(next),
                lag_seconds: oldest.map_or(0, |oldest| head.header().timestamp.saturating_sub(oldest.timestamp)),
                problem: if next < first { Some(SinkProblem::Pruned) } else { sink.problem },
                silent_seconds: sink.reported.elapsed().as_secs(),
            }
        };
        sinks.into_iter().map(status).collect()
    }
}

/// Returns the oldest position from which a sink can catch up. The node has the blocks from `first` to `head`, and may
/// download older ones until it has `reach` blocks, for example after a restore.
fn oldest_position(positions: &BTreeMap<String, Option<u64>>, first: u64, head: u64, reach: u64) -> Option<u64> {
    let obtainable = head.saturating_add(1).saturating_sub(reach).min(first);
    positions.values().flatten().copied().filter(|next| *next >= obtainable).min()
}

pub(crate) fn describe_metrics() {
    describe_gauge!("pervade_sink_lag_blocks", "Blocks that a sink has not delivered");
    describe_gauge!("pervade_sink_lag_seconds", "Time from the first block that a sink has not delivered to the head");
    describe_gauge!("pervade_sink_failing", "Whether a sink cannot deliver");
    describe_gauge!("pervade_sink_pruned", "Whether the node has pruned blocks that a sink has not delivered");
}

fn set_gauges(name: &str, lag_blocks: u64, lag_seconds: u64, problem: Option<SinkProblem>) {
    let labels = [("sink", name.to_owned())];
    gauge!("pervade_sink_lag_blocks", &labels).set(lag_blocks as f64);
    gauge!("pervade_sink_lag_seconds", &labels).set(lag_seconds as f64);
    gauge!("pervade_sink_failing", &labels).set(u8::from(problem.is_some()));
    gauge!("pervade_sink_pruned", &labels).set(u8::from(problem == Some(SinkProblem::Pruned)));
}

/// Returns the claims of the archive and of the other sinks for a node that is not running. A sink that needs a block
/// before `first` has nothing left to wait for.
///
/// # Errors
/// Returns an error if the positions cannot be read.
pub fn stored_holds(datadir: &DataDir, first: u64) -> Result<Vec<(Holder, BlockHold)>, NodeError> {
    let notes = Notes::read_only(datadir)?;
    let mut positions = read_positions(&notes)?;
    if positions.is_empty()
        && let Some(damage) = notes.damage()
    {
        return Err(NodeError::file("read", datadir.agreements())(io::Error::other(damage)));
    }
    let unarchived = positions.remove(ARCHIVE_SINK).map(|next| next.unwrap_or(0));
    let undelivered = positions.into_values().flatten().filter(|next| *next >= first).min();
    let claims = [(Holder::Archive, unarchived), (Holder::Sinks, undelivered)];
    Ok(claims.into_iter().filter_map(|(holder, block)| Some((holder, BlockHold::unlimited(block?)))).collect())
}

fn write_positions(notes: &Notes, sinks: BTreeMap<String, Option<u64>>) -> Result<(), NodeError> {
    let json = serde_json::to_vec(&PositionsFile { version: FILE_VERSION, sinks }).map_err(io::Error::from);
    let written = json.and_then(|json| notes.write(Note::SinkPositions, &json));
    written.map_err(NodeError::file("write", notes.path(Note::SinkPositions)))
}

fn read_positions(notes: &Notes) -> Result<BTreeMap<String, Option<u64>>, NodeError> {
    let parse = |json: Vec<u8>| {
        serde_json::from_slice::<PositionsFile>(&json)
            .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
    };
    let stored = match notes.read(Note::SinkPositions).and_then(|json| json.map(parse).transpose()) {
        Ok(None) => Ok(BTreeMap::new()),
        Ok(Some(PositionsFile { version: FILE_VERSION, sinks })) => Ok(sinks),
        Ok(Some(PositionsFile { version, .. })) => {
            Err(io::Error::other(format!("unknown version {version}; {REMEDY}")))
        }
        Err(error) if error.kind() == io::ErrorKind::InvalidData => {
            Err(io::Error::new(error.kind(), format!("it is damaged ({error}); {REMEDY}")))
        }
        Err(error) => Err(error),
    };
    stored.map_err(NodeError::file("read", notes.path(Note::SinkPositions)))
}

/// Describes the problem with the stored positions, if there is one.
pub(crate) fn check_positions(notes: &Notes) -> Option<String> {
    read_positions(notes).err().map(|error| error.to_string())
}

/// Reads the cursors in `directory`, and describes each problem.
pub(crate) fn check_cursors(directory: &Path, genesis_hash: B256) -> io::Result<Vec<String>> {
    let mut problems = Vec::new();
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "cursor") {
            problems.extend(pervade_sinks::read_cursor(&path, genesis_hash).err().map(|error| error.detail));
        }
    }
    Ok(problems)
}

/// Reads the sinks that run inside the node. Those that need a cursor file keep it in `directory`.
///
/// # Errors
/// Returns an error if the file or one of its sinks is invalid.
pub fn read_embedded(file: &Path, directory: &Path) -> Result<Vec<Sink>, NodeError> {
    let invalid = |reason: String| NodeError::Setting { setting: "sinks", reason };
    fs::create_dir_all(directory).map_err(NodeError::file("create", directory))?;
    let mut sinks: Vec<Sink> = Vec::new();
    for (config, number) in read_sinks_file(file).map_err(|error| invalid(error.detail))?.into_iter().zip(1..) {
        let sink =
            Sink::new(config, Some(directory)).map_err(|error| invalid(format!("sink {number}: {}", error.detail)))?;
        if sinks.iter().any(|other| other.name() == sink.name()) {
            return Err(invalid(format!("two sinks have the name {}; give each its own `name`", sink.name())));
        }
        sinks.push(sink);
    }
    Ok(sinks)
}

/// An in-process connection to the node.
pub(crate) struct LocalNode(pub(crate) LocalCalls);

#[async_trait::async_trait]
impl NodeClient for LocalNode {
    async fn request(&self, method: &'static str, params: &Value) -> Result<Box<RawValue>, ClientError> {
        let response = self.0.call(method, params).await;
        decode_response(
            method,
            &response.map_err(|error| ClientError::Transport { method, reason: error.to_string() })?,
        )
    }
}

/// Runs sinks until shutdown.
pub fn start(sinks: Vec<Sink>, calls: LocalCalls, shutdown: Shutdown) -> JoinHandle<()> {
    let node: Arc<dyn NodeClient> = Arc::new(LocalNode(calls));
    tokio::spawn(async move {
        let mut tasks = JoinSet::new();
        for sink in sinks {
            tasks.spawn(sink.run(node.clone()));
        }
        shutdown.triggered().await;
        tasks.shutdown().await;
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{agreements::start_over, notes::tests::open_at};
    use pervade_records::DATABASE_FILE;

    #[test]
    fn a_restored_pruning_node_claims_the_blocks_that_its_sinks_lack() {
        // The snapshot is of block 128, and the backup of block 79. Blocks 79 to 150 are 72.
        let positions = BTreeMap::from([("erp".to_owned(), Some(79)), ("kafka".to_owned(), Some(130))]);
        let oldest = |reach| oldest_position(&positions, 128, 150, reach);
        assert_eq!([u64::MAX, 72, 71, 1].map(oldest), [Some(79), Some(79), Some(130), Some(130)]);
    }

    #[test]
    fn a_stopped_node_holds_blocks_for_the_sinks_that_can_still_catch_up() {
        let directory = tempfile::tempdir().unwrap();
        let datadir = DataDir::new(directory.path());
        let file = Note::SinkPositions.old_file(&datadir);
        let of_release_0_4_0 = r#"{"version":1,"sinks":{"archive":30,"erp":20,"kafka":40,"lost":9,"new":null}}"#;
        fs::create_dir(datadir.sinks()).unwrap();
        fs::write(&file, of_release_0_4_0).unwrap();
        let expected = [(Holder::Archive, BlockHold::unlimited(30)), (Holder::Sinks, BlockHold::unlimited(20))];
        assert_eq!(stored_holds(&datadir, 10).unwrap(), expected);

        let notes = open_at(&datadir, 4);
        write_positions(&notes, read_positions(&notes).unwrap()).unwrap();
        assert!(!file.exists());
        assert_eq!(stored_holds(&datadir, 10).unwrap(), expected);
    }

    #[test]
    fn positions_that_the_database_has_lost_do_not_pass_for_none() {
        let directory = tempfile::tempdir().unwrap();
        let datadir = DataDir::new(directory.path());
        write_positions(&open_at(&datadir, 4), BTreeMap::from([("erp".to_owned(), Some(20))])).unwrap();
        start_over(&datadir).unwrap();
        assert_eq!(stored_holds(&datadir, 10).unwrap(), [(Holder::Sinks, BlockHold::unlimited(20))]);

        let error = || stored_holds(&datadir, 10).unwrap_err().to_string();
        let database = datadir.agreements().join(DATABASE_FILE);
        fs::remove_file(&database).unwrap();
        assert!(error().contains("records.redb is missing"), "{}", error());
        fs::write(&database, "nothing of a database").unwrap();
        assert!(error().contains("repair-agreements"), "{}", error());
        start_over(&datadir).unwrap();
        assert!(error().contains("sink-positions.json") && error().contains(REMEDY), "{}", error());

        fs::remove_file(Note::SinkPositions.record_file(&datadir)).unwrap();
        assert!(stored_holds(&datadir, 10).unwrap().is_empty());
    }
}
