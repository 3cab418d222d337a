//! [`SnapshotStore`]: the snapshots that this node gives to new ones.
//!
//! ```text
//! a peer asks what there is ──► the newest file is too old, or there is none
//!                                 │ one thread, which rests as long as it works
//!                                 ▼
//!                               state after a round block ──► file ──► pieces ──► peers, so many bytes a second
//! ```
//! - Nodes that are asked at about the same time make the same pieces, so that a new node gets them from all at once.
//! - A file is a view that nothing changes: blocks come and leave the history window meanwhile, and nobody waits for anybody.
//! - Blocks after the oldest file stay for as long as that does: a new node needs them next.
//! - Without anybody who asks there is no work and no file.
use super::{
    export::export_state,
    message::{SLICE_BYTES, SnapshotOffers, SnapshotRequest},
    pieces::SnapshotPieces,
    segment,
};
use crate::{NodeError, metrics, shutdown::Shutdown};
use parking_lot::Mutex;
use pervade_chainspec::ChainSpec;
use pervade_p2p::InboundRequest;
use pervade_storage::{Storage, StorageError};
use std::{
    fs::{self, File},
    io::{self, BufWriter},
    path::{Path, PathBuf},
    sync::Arc,
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};
use tokio::runtime::Handle;

/// Bytes that a piece has at least, but for the last.
pub const PIECE_BYTES: u64 = 1 << 20;
/// Blocks whose numbers are multiples of this are round.
const ROUND_BLOCKS: u64 = 256;
/// The newest snapshot may be so many blocks old before another one is made: a new node executes them.
const AGE_BLOCKS_MAX: u64 = 4_096;
/// Files at a time: who has begun with one goes on with it while others begin with the next.
const FILES_MAX: usize = 2;
/// One that nobody has read for so long makes room for another.
const IN_USE_TIME: Duration = Duration::from_secs(600);
/// One that nobody has read for so long is removed.
const IDLE_TIME_MAX: Duration = Duration::from_secs(6 * 3_600);
/// One makes room after this time even if it is read: nobody can keep a node from making newer ones.
const AGE_MAX: Duration = Duration::from_secs(24 * 3_600);
/// How often is looked whether files can go.
const TIDY_PERIOD: Duration = Duration::from_secs(60);
/// After making one this part of a node's time is free of it: so many times as long as it took.
const REST_RATIO: u32 = 4;
/// The same after a failure, at least.
const FAILURE_REST: Duration = Duration::from_secs(60);
/// Longest rest between two records.
const PAUSE_MAX: Duration = Duration::from_secs(5);
/// What the file system must have left for everything else.
const DISK_FREE_BYTES_MIN: u64 = 1 << 30;
/// What all peers together get in a second.
const SERVED_BYTES_PER_SECOND_MAX: u32 = 32 << 20;
/// Answers wait in memory for their turn no longer than this: peers may ask and go.
const QUEUE_TIME_MAX: Duration = Duration::from_secs(4);

const EXTENSION: &str = "snapshot";
const UNFINISHED: &str = "part";

/// The snapshots of a running node. Clones share them.
#[derive(Clone)]
pub struct SnapshotStore(Arc<Shared>);

struct Shared {
    spec: Arc<ChainSpec>,
    storage: Storage,
    folder: PathBuf,
    piece_bytes: u64,
    end: Shutdown,
    shelf: Mutex<Shelf>,
    /// When the next answer may leave.
    next_answer: Mutex<Instant>,
    /// The segment of old blocks that was read last. The lock lets one be read at a time.
    segment: Mutex<Option<ReadSegment>>,
}

struct ReadSegment {
    number: u64,
    bytes: Vec<u8>,
    /// When all that was read so far is within the rate.
    paid_at: Instant,
}

#[derive(Default)]
struct Shelf {
    files: Vec<Arc<SnapshotPieces>>,
    /// What an earlier run has left was looked at.
    has_looked: bool,
    /// Makes a snapshot.
    worker: Option<JoinHandle<()>>,
    rests_until: Option<Instant>,
}

impl Shelf {
    fn is_making(&self) -> bool {
        self.worker.as_ref().is_some_and(|worker| !worker.is_finished())
    }
}

impl SnapshotStore {
    /// Files in `folder`, which is made when there is one; pieces of at least `piece_bytes`, which are [`PIECE_BYTES`] but for
    /// tests with small states. What an earlier run has left is given on. Must be called within a runtime.
    pub fn new(spec: Arc<ChainSpec>, storage: Storage, folder: PathBuf, piece_bytes: u64) -> Self {
        let (shelf, next_answer) = (Mutex::default(), Mutex::new(Instant::now()));
        let end = Shutdown::default();
        let store = Self(Arc::new(Shared {
            spec,
            storage,
            folder,
            piece_bytes,
            end: end.clone(),
            shelf,
            next_answer,
            segment: Mutex::default(),
        }));
        let shared = Arc::downgrade(&store.0);
        tokio::spawn(async move {
            loop {
                tokio::select! {
                    () = end.begun() => return,
                    () = tokio::time::sleep(TIDY_PERIOD) => {}
                }
                let Some(shared) = shared.upgrade() else { return };
                shared.tidy();
                if let Some(mut last) = shared.segment.try_lock() {
                    last.take_if(|last| last.paid_at.elapsed() > TIDY_PERIOD);
                }
            }
        });
        store
    }

    /// Makes no more snapshots. When this returns, nothing here reads the storage for one.
    pub fn end(&self) {
        self.0.end.begin();
        let worker = self.0.shelf.lock().worker.take();
        if worker.is_some_and(|worker| worker.join().is_err()) {
            tracing::error!("the thread that makes snapshots has panicked");
        }
    }

    /// Answers a peer, in its turn. The network bounds how many requests there are; one whose turn is far off gets no answer, and
    /// its sender asks another node.
    pub fn give(&self, request: InboundRequest, runtime: &Handle) {
        if self.0.next_answer.lock().saturating_duration_since(Instant::now()) > QUEUE_TIME_MAX {
            return;
        }
        let store = self.clone();
        runtime.spawn(async move {
            let InboundRequest { data, responder, .. } = request;
            let reader = store.clone();
            let answered = tokio::task::spawn_blocking(move || reader.answer(&data)).await;
            // A dropped request tells its sender that there is no answer.
            let Ok(Some(answer)) = answered else { return };
            tokio::time::sleep_until(store.0.turn(answer.len()).into()).await;
            metrics::snapshot_served(answer.len());
            if let Err(error) = responder.respond(answer.into()) {
                tracing::debug!(%error, "no answer to a peer");
            }
        });
    }

    /// The answer to a request; `None`: there is no such thing here, or it is no request. Blocks the thread while it reads.
    pub fn answer(&self, request: &[u8]) -> Option<Vec<u8>> {
        let shared = &self.0;
        let answer = match SnapshotRequest::decode(request)? {
            SnapshotRequest::Offers => return Some(shared.offers().encoded()),
            SnapshotRequest::Head { number, from } => shared.file(number)?.head(from).map(Some),
            SnapshotRequest::Table { number, from } => Ok(Some(shared.file(number)?.table(from))),
            SnapshotRequest::Piece { number, index } => shared.file(number)?.piece(index),
            SnapshotRequest::Segment { number, from } => return shared.segment(number, from),
        };
        answer.unwrap_or_else(|error| {
            tracing::warn!(%error, "a snapshot cannot be read: it is made again when somebody asks");
            shared.remove(|_| true);
            None
        })
    }
}

fn time_for(bytes: usize) -> Duration {
    Duration::from_secs_f64(bytes as f64 / f64::from(SERVED_BYTES_PER_SECOND_MAX))
}

impl Shared {
    /// When an answer of so many bytes may leave.
    fn turn(&self, bytes: usize) -> Instant {
        let mut next = self.next_answer.lock();
        let turn = (*next).max(Instant::now());
        *next = turn + time_for(bytes);
        turn
    }

    /// A slice of old blocks. Reading segments has a rate of its own, so that it cannot use up that of snapshots.
    fn segment(&self, number: u64, from: u64) -> Option<Vec<u8>> {
        let mut last = self.segment.lock();
        if last.as_ref().is_none_or(|last| last.number != number) {
            let now = Instant::now();
            let paid_at = last.as_ref().map_or(now, |last| last.paid_at.max(now));
            if paid_at > now + QUEUE_TIME_MAX {
                return None;
            }
            let read = segment::read(&self.storage, number);
            let bytes = read.inspect_err(|error| tracing::debug!(%error, "old blocks cannot be read")).ok()??;
            *last = Some(ReadSegment { number, paid_at: paid_at + time_for(bytes.len()), bytes });
        }
        let rest = last.as_ref()?.bytes.get(usize::try_from(from).ok()?..)?;
        Some(rest[..rest.len().min(SLICE_BYTES)].to_vec())
    }

    fn file(&self, number: u64) -> Option<Arc<SnapshotPieces>> {
        self.shelf.lock().files.iter().find(|file| file.offer.number == number).cloned()
    }

    /// What there is. Somebody wants it: a thread makes what is missing.
    fn offers(self: &Arc<Self>) -> SnapshotOffers {
        let mut shelf = self.shelf.lock();
        let is_resting = shelf.rests_until.is_some_and(|until| until > Instant::now());
        let is_making = shelf.is_making();
        if !is_making && !is_resting && !self.end.has_begun() {
            let is_wanted = !shelf.has_looked || self.wanted(&shelf).is_ok_and(|wanted| wanted.is_some());
            let shared = self.clone();
            // Without a thread there is no snapshot, and the next who asks tries again.
            let work = || thread::Builder::new().name("snapshots".into()).spawn(move || shared.work()).ok();
            shelf.worker = is_wanted.then(work).flatten();
        }
        SnapshotOffers { is_making: shelf.is_making(), offers: shelf.files.iter().map(|file| file.offer).collect() }
    }

    /// The thread: looks at what an earlier run has left, and makes a newer one if it is time.
    fn work(&self) {
        let begun = Instant::now();
        if !self.shelf.lock().has_looked {
            let found = self.find();
            let mut shelf = self.shelf.lock();
            (shelf.files, shelf.has_looked) = (found, true);
            self.hold_blocks(&shelf.files);
        }
        let made = self.make();
        let mut shelf = self.shelf.lock();
        let mut rest = begun.elapsed() * REST_RATIO;
        if let Err(error) = made
            && !self.end.has_begun()
        {
            tracing::warn!(%error, "no snapshot is made for new nodes");
            rest = rest.max(FAILURE_REST);
        }
        shelf.rests_until = Some(Instant::now() + rest);
    }

    /// Whole files of the folder. Others are removed.
    fn find(&self) -> Vec<Arc<SnapshotPieces>> {
        let mut found = Vec::new();
        for path in self.files() {
            let open = || SnapshotPieces::open(&path, &self.spec.genesis_hash(), self.piece_bytes, &mut self.rests());
            match has_extension(&path, EXTENSION).then(open) {
                // Nobody could go on after it.
                Some(Ok(file)) if file.offer.number.saturating_add(1) < self.storage.first_block() => remove(&path),
                Some(Ok(file)) => found.push(Arc::new(file)),
                Some(Err(NodeError::Interrupted { .. })) => {}
                _ => remove(&path),
            }
        }
        found
    }

    /// Files of snapshots, whoever has written them.
    fn files(&self) -> impl Iterator<Item = PathBuf> {
        let paths = fs::read_dir(&self.folder).into_iter().flatten().flatten().map(|entry| entry.path());
        paths.filter(|path| has_extension(path, EXTENSION) || has_extension(path, UNFINISHED))
    }

    /// Removes files that nobody reads any more, and those that an earlier run has left and nobody has asked for since.
    fn tidy(&self) {
        self.remove(|file| file.idle() > IDLE_TIME_MAX);
        let shelf = self.shelf.lock();
        if shelf.has_looked || shelf.is_making() {
            return;
        }
        let is_old = |path: &Path| {
            let changed = path.metadata().and_then(|metadata| metadata.modified());
            changed.is_ok_and(|changed| changed.elapsed().is_ok_and(|age| age > IDLE_TIME_MAX))
        };
        self.files().filter(|path| has_extension(path, UNFINISHED) || is_old(path)).for_each(|path| remove(&path));
    }

    /// The block whose state is to be offered next, if it is time for one.
    fn wanted(&self, shelf: &Shelf) -> Result<Option<u64>, StorageError> {
        let number = round_block(self.storage.written_state()?);
        let newest = shelf.files.iter().map(|file| file.offer.number).max();
        let is_due = newest.is_none_or(|newest| number >= newest.saturating_add(AGE_BLOCKS_MAX));
        let has_room = shelf.files.len() < FILES_MAX || shelf.files.iter().any(|file| makes_room(file));
        let is_kept = number > 0 && number >= self.storage.first_state();
        Ok((is_due && has_room && is_kept).then_some(number))
    }

    fn make(&self) -> Result<(), NodeError> {
        let Some(number) = self.wanted(&self.shelf.lock())? else { return Ok(()) };
        let _held = self.storage.hold_state(number)?;
        self.make_room();
        fs::create_dir_all(&self.folder).map_err(NodeError::file("create", &self.folder))?;
        let path = self.folder.join(format!("{number}.{EXTENSION}"));
        let unfinished = path.with_extension(UNFINISHED);
        let written = self.write(number, &unfinished).and_then(|()| {
            fs::rename(&unfinished, &path).map_err(NodeError::file("write", &path))?;
            SnapshotPieces::open(&path, &self.spec.genesis_hash(), self.piece_bytes, &mut self.rests())
        });
        let file = written.inspect_err(|error| {
            remove(&unfinished);
            // A whole one that was not looked at to its end is there at the next start.
            if !matches!(error, NodeError::Interrupted { .. }) {
                remove(&path);
            }
        })?;
        tracing::info!(height = number, pieces = file.offer.pieces, "a snapshot for new nodes is made");
        let files = &mut self.shelf.lock().files;
        files.push(Arc::new(file));
        self.hold_blocks(files);
        Ok(())
    }

    /// Removes the oldest file that can go, if there are as many as may be.
    fn make_room(&self) {
        let files = &mut self.shelf.lock().files;
        if files.len() >= FILES_MAX {
            files.sort_by_key(|file| file.offer.number);
            let oldest = files.iter().position(|file| makes_room(file)).map(|index| files.remove(index));
            oldest.iter().for_each(|file| remove(&file.path));
            self.hold_blocks(files);
        }
    }

    /// No sync: a file that a crash has cut is found out by its checksums.
    fn write(&self, number: u64, path: &Path) -> Result<(), NodeError> {
        let file = File::create(path).map_err(NodeError::file("create", path))?;
        let mut rest = self.rests();
        let mut between = || {
            check_disk(&self.folder)?;
            rest()
        };
        let (output, name) = (BufWriter::with_capacity(1 << 20, file), path.display().to_string());
        let (_, writer) = export_state(&self.spec, &self.storage, number, output, &name, &mut between)?;
        let flushed = writer.finish()?.into_inner().map_err(|error| error.into_error());
        flushed.map(drop).map_err(NodeError::file("write", path))
    }

    /// Each call rests as long as was worked since the last one.
    fn rests(&self) -> impl FnMut() -> Result<(), NodeError> {
        let mut worked = Instant::now();
        move || {
            if self.end.has_begun() {
                return Err(NodeError::Interrupted { waiting_for: "a snapshot for new nodes" });
            }
            thread::sleep(worked.elapsed().min(PAUSE_MAX));
            worked = Instant::now();
            Ok(())
        }
    }

    /// Removes files. Who reads one still does so to the end of his answer.
    fn remove(&self, is_superfluous: impl Fn(&SnapshotPieces) -> bool) {
        let files = &mut self.shelf.lock().files;
        files.retain(|file| {
            let goes = is_superfluous(file);
            if goes {
                remove(&file.path);
            }
            !goes
        });
        self.hold_blocks(files);
    }

    fn hold_blocks(&self, files: &[Arc<SnapshotPieces>]) {
        let oldest = files.iter().map(|file| file.offer.number).min();
        self.storage.hold_blocks(oldest.map(|number| number.saturating_add(1)));
    }
}

fn has_extension(path: &Path, extension: &str) -> bool {
    path.extension().is_some_and(|found| found == extension)
}

fn makes_room(file: &SnapshotPieces) -> bool {
    file.idle() > IN_USE_TIME || file.age() > AGE_MAX
}

fn remove(path: &Path) {
    if let Err(error) = fs::remove_file(path)
        && path.exists()
    {
        tracing::warn!(%error, path = %path.display(), "a snapshot cannot be removed");
    }
}

/// The last round block up to this one: a multiple of [`ROUND_BLOCKS`], or a power of two on a chain that has none yet.
const fn round_block(number: u64) -> u64 {
    match number {
        0 => 0,
        1..ROUND_BLOCKS => 1 << number.ilog2(),
        _ => number - number % ROUND_BLOCKS,
    }
}

fn check_disk(folder: &Path) -> Result<(), NodeError> {
    let disk = rustix::fs::statvfs(folder).map_err(|error| NodeError::file("look at", folder)(error.into()))?;
    if disk.f_bavail.saturating_mul(disk.f_frsize) >= DISK_FREE_BYTES_MIN {
        return Ok(());
    }
    Err(NodeError::file("write to", folder)(io::ErrorKind::StorageFull.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_at_about_the_same_block_choose_the_same_round_one() {
        let of = [0, 1, 2, 3, 21, 255, 256, 300, 511, 512, 100_000].map(round_block);
        assert_eq!(of, [0, 1, 2, 2, 16, 128, 256, 256, 256, 512, 99_840]);
    }
}
