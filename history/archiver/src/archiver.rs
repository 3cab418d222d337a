//! The loop that cuts a node's history into segments. All of its state is in the archive.
use crate::{
    Archive, Manifest, bills, blocks, corrections, erasure,
    error::{Result, invalid, malformed},
    fleets,
    manifest::Contents,
    table::{self, Row},
};
use alloy_primitives::U64;
use pervade_rpc_types::{EventFilter, EventId, EventKind, EventPage, SinkProblem, ValidatorsResponse};
use pervade_sinks::{Body, Event, Feed, NodeClient, RecordKind, SinkError, call};
use serde_json::json;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, UNIX_EPOCH},
};

/// The memory of its events after which a segment ends with the current page. That is about a million readings.
const SEGMENT_BYTES: usize = 192 << 20;
/// The memory of an event other than a reading.
const RECORD_BYTES: usize = 2 << 10;
/// The number of days after which a segment ends with the current page, because each day needs a file.
const SEGMENT_DAYS: usize = 1_024;
/// The maximum time between two reports to the node while no segment is due, and between two attempts.
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// Copies the history of one node to an archive.
pub struct Archiver {
    node: Arc<dyn NodeClient>,
    archive: Archive,
    is_private: bool,
    may_start_late: bool,
    is_prepared: bool,
    /// The class of the error since which nothing has been archived.
    problem: Option<SinkProblem>,
}

fn unix_seconds() -> u64 {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_secs()
}

impl Archiver {
    /// Creates an archiver for blocks, public readings and public bills.
    pub fn new(node: Arc<dyn NodeClient>, archive: Archive) -> Self {
        Self { node, archive, is_private: false, may_start_late: false, is_prepared: false, problem: None }
    }

    /// Chooses whether to archive the private readings and bills that the node holds.
    pub fn with_private(self, is_private: bool) -> Self {
        Self { is_private, ..self }
    }

    /// Chooses whether a new archive may start at the node's first block although the chain has earlier ones.
    pub fn with_late_start(self, may_start_late: bool) -> Self {
        Self { may_start_late, ..self }
    }

    /// Adds a segment after each interval, and retries after every error. The future can be dropped at any time.
    pub async fn run(mut self, interval: Duration) {
        loop {
            match self.catch_up_or_retry(interval).await {
                Ok(()) => self.problem = None,
                Err(error) => {
                    tracing::error!(%error, "cannot archive; retrying");
                    self.problem = Some(error.problem());
                    // If the node is down, the error above says so.
                    let _ = self.report(None).await;
                }
            }
            tokio::time::sleep(interval.min(PAUSE_MAX)).await;
        }
    }

    /// Like [`Self::catch_up`], but tries again at once. Another archiver can take the segment, delete its staged files,
    /// and let the node prune its blocks, none of which is a fault.
    ///
    /// # Errors
    /// Returns the second error in a row between which the archive has not advanced.
    pub async fn catch_up_or_retry(&mut self, interval: Duration) -> Result<()> {
        let mut failed_at = self.problem.map(|_| self.archive.progress());
        loop {
            let Err(error) = self.catch_up(interval).await else { return Ok(()) };
            // If the store has failed, so has the attempt.
            let _ = self.archive.refresh().await;
            let progress = self.archive.progress();
            if failed_at.is_some_and(|before| progress <= before) {
                return Err(error);
            }
            tracing::debug!(%error, "attempting the segment again");
            failed_at = Some(progress);
        }
    }

    /// Archives everything up to the node's head, unless that was done less than `interval` ago, and tells the node.
    ///
    /// # Errors
    /// Returns the first error. The next call continues after the last complete segment.
    pub async fn catch_up(&mut self, interval: Duration) -> Result<()> {
        let head = Feed::current_extent(&*self.node).await?.head.to();
        let started = unix_seconds();
        let mut next = self.resume().await?;
        if self.problem.is_some() {
            next = self.archive.discard_attempts(Manifest { private: self.is_private, ..next }).await?;
        }
        let last_time = self.archive.manifests().last().and_then(|last| last.caught_up_at);
        let mut is_due = last_time.is_none_or(|time| started.abs_diff(time) >= interval.as_secs());

        // The segments share a feed, which knows that a grant causes no gap in the readings that it has read itself.
        let kinds = vec![EventKind::Reading, EventKind::Agreement, EventKind::Erasure, EventKind::Correction];
        let filter =
            EventFilter { kinds, private: self.is_private, to_block: Some(U64::from(head)), ..Default::default() };
        let mut feed = Feed::new(self.node.clone(), filter);
        loop {
            self.report(Some(next.next_block.min(next.cursor()?.first_block()))).await?;
            if !is_due || !self.add_segment(&mut feed, next, head).await? {
                return Ok(());
            }
            self.problem = None;
            let last = self.archive.last()?;
            is_due = last.caught_up_at.is_none();
            next = last.successor();
        }
    }

    /// Returns the start of the next segment, after checking that the node and the archive belong together.
    async fn resume(&mut self) -> Result<Manifest> {
        if !self.is_prepared {
            self.archive.prepare(self.is_private).await?;
            self.is_prepared = true;
        }
        self.archive.recover().await?;

        let EventPage { genesis_hash, from_block, head, .. } = Feed::extent(&*self.node).await?;
        let first_block = from_block.to();
        let Some(last) = self.archive.manifests().last() else {
            // An empty store can be an unmounted volume. Reporting its position would let the node prune what the real
            // archive lacks.
            if first_block > 1 && !self.may_start_late {
                return Err(invalid(format!(
                    "the archive is empty, but the node has no blocks before {first_block}; check --archive and its \
                     volume, or pass --start-late once to begin a new archive there"
                )));
            }
            let next_block = first_block;
            let cursor = EventId::start_of(first_block).to_string();
            let ValidatorsResponse { validators, .. } =
                call(&*self.node, "pervade_getValidators", json!([from_block.min(head)])).await?;
            return Ok(Manifest {
                segment: 1,
                validators,
                genesis_hash,
                first_block,
                next_block,
                cursor,
                ..Manifest::default()
            });
        };

        if last.genesis_hash != genesis_hash {
            return Err(invalid("the archive belongs to another chain than the node; choose another --archive"));
        }
        if first_block < last.first_block {
            let first = last.first_block;
            return Err(invalid(format!(
                "the node has blocks before {first}, where this archive starts; use a new one"
            )));
        }
        let needed = last.next_block.min(last.cursor()?.first_block());
        if first_block > needed {
            // The report makes the node download the blocks.
            self.report(Some(needed)).await?;
            let detail = format!(
                "the archive needs block {needed}; wait until the node has fetched it from its peers, or use a node \
                 that has it"
            );
            return Err(SinkError { problem: SinkProblem::Pruned, detail }.into());
        }
        Ok(last.successor())
    }

    async fn report(&self, next_block: Option<u64>) -> Result<bool> {
        let report = json!({"nextBlock": next_block.map(U64::from), "problem": self.problem});
        Ok(call(&*self.node, "pervade_submitArchiveStatus", json!([report])).await?)
    }

    /// Adds a segment that ends at `head` or earlier, and returns whether there was anything to add.
    async fn add_segment(&mut self, feed: &mut Feed, mut next: Manifest, head: u64) -> Result<bool> {
        let node = &*self.node;
        let archive = &self.archive;
        let start = (next.next_block, next.cursor.clone());
        if !self.is_private && archive.manifests().last().is_some_and(|last| last.private) {
            tracing::warn!(first_block = start.0, "without --private, the archive will lack private data from here on");
        }
        next.private = self.is_private;
        let events = Self::read_events(feed, &mut next).await?;
        let end = next.cursor()?.next.block.min(head + 1);
        blocks::copy(node, archive, &mut next, end).await?;
        if start == (next.next_block, next.cursor.clone()) {
            return Ok(false);
        }
        next.caught_up_at = next.caught_up_at.filter(|_| next.next_block >= end);
        let mut partitions = BTreeMap::<_, Vec<_>>::new();
        for row in events.iter().filter_map(Row::of) {
            partitions.entry((row.day(), row.stream().is_some(), row.event.decoded_by())).or_default().push(row);
        }
        for ((day, _, decoded_by), rows) in partitions {
            let contents =
                Contents::Readings { day, streams: rows.iter().filter_map(Row::stream).collect(), decoded_by };
            next.files.push(archive.stage(next.segment, contents, table::encode(rows).map_err(malformed)?).await?);
        }
        next.corrections = corrections::among(&events)?;
        fleets::record(node, archive, &mut next, &events).await?;
        bills::copy(node, archive, &mut next, &events).await?;
        erasure::apply(archive, &mut next, &events).await?;
        self.archive.commit(&next).await?;
        tracing::info!(
            segment = next.segment,
            events = events.len(),
            next_block = next.next_block,
            "archived a segment"
        );
        Ok(true)
    }

    /// Reads the events of a segment, and moves its cursor past them.
    async fn read_events(feed: &mut Feed, next: &mut Manifest) -> Result<Vec<Event>> {
        let mut cursor = next.cursor()?;
        let mut events = Vec::new();
        let mut days = BTreeSet::new();
        let mut bytes = 0;
        while bytes < SEGMENT_BYTES && days.len() < SEGMENT_DAYS && next.caught_up_at.is_none() {
            let before = cursor.clone();
            for batch in feed.advance(&mut cursor).await? {
                next.private_gaps += batch.rejected.len();
                for event in batch.events {
                    let row = Row::of(&event);
                    days.extend(row.map(|row| row.day()));
                    bytes += row.map_or(RECORD_BYTES, |row| size_of::<Event>() + row.reading.text.len());
                    let is_gap = matches!(event.body, Body::Record(RecordKind::Gap, _));
                    next.has_skipped_events |= event.is_public_gap();
                    next.private_gaps += usize::from(is_gap && !event.is_public_gap());
                    events.push(event);
                }
            }
            next.caught_up_at = (cursor == before).then(unix_seconds);
        }
        next.cursor = cursor.to_string();
        Ok(events)
    }
}
