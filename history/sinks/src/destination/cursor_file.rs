//! The file in which a sink keeps its position if the target cannot.
//!
//! ```text
//! {"version":1,"genesisHash":"0x…","next":"000000000012-000000-0000000-00000 #11:0x…","crc32c":"…"}
//! ```
//!
//! Once the sink has run with `--private`, the file also has `"hasPrivate":true`, so that erasures go on without that flag.
//!
//! A second file, with the added extension `.omitted`, has the ID of each event that the target has refused, one per line.
//! That list is for the operator, and has no checksum. The cursor therefore has its first block, as `"firstOmitted":N`.
use super::other_chain;
use crate::{Batch, Cursor, EventId, SinkError};
use alloy_primitives::B256;
use pervade_formats::checked_json;
use serde::{Deserialize, Serialize};
use std::{
    fs::{self, File},
    io::{self, Write},
    path::{Path, PathBuf},
    sync::atomic::{AtomicU64, Ordering},
};

const VERSION: u32 = 1;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Contents {
    version: u32,
    genesis_hash: B256,
    next: String,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    has_private: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    first_omitted: Option<u64>,
}

/// An open cursor file, which no other sink can use meanwhile.
#[derive(Debug)]
pub(super) struct CursorFile {
    path: PathBuf,
    genesis_hash: B256,
    next: Option<Cursor>,
    /// Whether the target may have private readings.
    pub(super) has_private: bool,
    /// The first block with an omitted event, or `u64::MAX` if there is none.
    first_omitted: AtomicU64,
    _lock: File,
}

impl CursorFile {
    pub(super) fn open(path: &Path, genesis_hash: B256) -> Result<Self, SinkError> {
        let lock_path = path.with_added_extension("lock");
        let lock = File::create(&lock_path).map_err(SinkError::file(&lock_path))?;
        lock.try_lock().map_err(|_| SinkError::file(path)("another sink is using this cursor"))?;
        let (next, contents) = read(path, genesis_hash)?.unzip();
        let has_private = contents.as_ref().is_some_and(|contents| contents.has_private);
        let omissions = omissions_of(path);
        let first_omitted = match fs::read(&omissions) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            listed => {
                let listed = listed.map_err(SinkError::file(&omissions))?;
                // A cursor of release 0.4.0 does not have the block.
                contents.and_then(|contents| contents.first_omitted).or_else(|| first_block_in(&listed))
            }
        };
        let first_omitted = AtomicU64::new(first_omitted.unwrap_or(u64::MAX));
        Ok(Self { path: path.to_owned(), genesis_hash, next, has_private, first_omitted, _lock: lock })
    }

    /// Notes whether this run of the sink delivers private readings.
    pub(super) fn for_sink(self, is_private: bool) -> Self {
        Self { has_private: self.has_private || is_private, ..self }
    }

    pub(super) fn next(&self) -> Option<Cursor> {
        self.next.clone()
    }

    /// Returns the file that lists the omitted events. The operator deletes it once they have been dealt with.
    pub(super) fn omissions(&self) -> PathBuf {
        omissions_of(&self.path)
    }

    /// Returns the first block with an omitted event, unless the operator has deleted their list.
    pub(super) fn first_omitted_block(&self) -> Option<u64> {
        if self.omissions().try_exists().is_ok_and(|exists| !exists) {
            self.first_omitted.store(u64::MAX, Ordering::Relaxed);
        }
        Some(self.first_omitted.load(Ordering::Relaxed)).filter(|block| *block != u64::MAX)
    }

    /// Durably lists an event that the cursor may pass although the target has refused it.
    pub(super) async fn note_omission(&self, id: EventId) -> Result<(), SinkError> {
        self.first_omitted.fetch_min(id.block, Ordering::Relaxed);
        let path = self.omissions();
        let written = tokio::task::spawn_blocking(move || append(&path, &format!("{id}\n"))).await;
        written.unwrap_or_else(|error| Err(error.into())).map_err(SinkError::file(&self.omissions()))
    }

    /// Records that the events of a batch have been delivered up to `next`, which is not included.
    pub(super) async fn save_within(&mut self, batch: &Batch, next: EventId) -> Result<(), SinkError> {
        let mut cursor = Cursor { last_block: batch.last_block, ..self.next().unwrap_or_default() };
        // A batch has either the late readings of one backlog, or none.
        match cursor.delayed.iter_mut().find(|(backlog, from)| batch.delayed.get(backlog) != Some(from)) {
            Some((_, from)) => (*from, cursor.next) = (next, batch.next),
            None => cursor.next = next,
        }
        self.save(cursor).await
    }

    /// Replaces the position durably and atomically.
    pub(super) async fn save(&mut self, next: Cursor) -> Result<(), SinkError> {
        let contents = Contents {
            version: VERSION,
            genesis_hash: self.genesis_hash,
            next: next.to_string(),
            has_private: self.has_private,
            first_omitted: self.first_omitted_block(),
        };
        let path = self.path.clone();
        let written = tokio::task::spawn_blocking(move || write(&path, &contents)).await;
        written.unwrap_or_else(|error| Err(error.into())).map_err(SinkError::file(&self.path))?;
        self.next = Some(next);
        Ok(())
    }
}

/// Reads a cursor file, if it exists.
///
/// # Errors
/// Returns an error if the file is unreadable or belongs to another chain.
pub fn read_cursor(path: &Path, genesis_hash: B256) -> Result<Option<Cursor>, SinkError> {
    Ok(read(path, genesis_hash)?.map(|(cursor, _)| cursor))
}

/// Returns the cursor, and the contents from which it was parsed.
fn read(path: &Path, genesis_hash: B256) -> Result<Option<(Cursor, Contents)>, SinkError> {
    let damaged = |reason: String| unusable_cursor(path, &format!("the cursor is damaged: {reason}"));
    let contents = match checked_json::read::<Contents>(path) {
        Ok(Some(contents)) => contents,
        Ok(None) => return Ok(None),
        Err(error) if error.kind() == io::ErrorKind::InvalidData => return Err(damaged(error.to_string())),
        Err(error) => return Err(SinkError::file(path)(error)),
    };
    if contents.version != VERSION {
        let reason = format!("version {} needs a newer release, unless the file is damaged", contents.version);
        return Err(unusable_cursor(path, &reason));
    }
    if contents.genesis_hash != genesis_hash {
        let reason = other_chain(&contents.genesis_hash.to_string(), genesis_hash).detail;
        return Err(unusable_cursor(path, &reason));
    }
    let cursor = contents.next.parse().map_err(damaged)?;
    Ok(Some((cursor, contents)))
}

/// Returns the error for a cursor file from which a sink cannot continue.
pub(crate) fn unusable_cursor(path: &Path, reason: &str) -> SinkError {
    SinkError::file(path)(format!(
        "{reason}; to deliver again, delete this file, and set --from-block to earliest, or to a block whose events the \
         target already has"
    ))
}

/// Returns the first block in a list of omitted events. The cursor has not passed one whose line a crash has cut off.
fn first_block_in(list: &[u8]) -> Option<u64> {
    String::from_utf8_lossy(list).lines().filter_map(|line| line.parse::<EventId>().ok()).map(|id| id.block).min()
}

fn omissions_of(cursor: &Path) -> PathBuf {
    cursor.with_added_extension("omitted")
}

fn append(path: &Path, line: &str) -> io::Result<()> {
    let mut file = File::options().append(true).create(true).open(path)?;
    file.write_all(line.as_bytes())?;
    file.sync_all()?;
    pervade_host::fs::sync_parent(path)
}

fn write(path: &Path, contents: &Contents) -> io::Result<()> {
    pervade_host::fs::replace(path, &checked_json::encode(contents)?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::U64;
    use pervade_rpc_types::KnownBlock;

    #[tokio::test]
    async fn partial_delivery_moves_only_the_position_that_the_batch_continues() {
        let directory = tempfile::tempdir().unwrap();
        let at = EventId::start_of;
        let open = || CursorFile::open(&directory.path().join("erp.cursor"), B256::ZERO).unwrap();
        let of = |owner| crate::Backlog::private(owner, None);
        let hash = B256::repeat_byte(4);
        let cursor = |next: u64, late| Cursor {
            next: at(next),
            last_block: Some(KnownBlock { number: U64::from(next - 1), hash }),
            delayed: [(of(1), at(2)), (of(7), at(late))].into(),
        };
        open().save(cursor(9, 3)).await.unwrap();
        open().save_within(&Batch::empty(B256::ZERO, cursor(9, 6)), at(5)).await.unwrap();
        assert_eq!(open().next(), Some(cursor(9, 5)));
        open().save_within(&Batch::empty(B256::ZERO, cursor(12, 5)), at(10)).await.unwrap();
        assert_eq!(open().next().unwrap().to_string(), format!("{} #11:{hash} 1@{} 7@{}", at(10), at(2), at(5)));
    }

    #[tokio::test]
    async fn knows_the_first_omitted_block_until_the_list_is_deleted() {
        let directory = tempfile::tempdir().unwrap();
        let open = || CursorFile::open(&directory.path().join("erp.cursor"), B256::ZERO).unwrap();
        assert_eq!(open().first_omitted_block(), None);
        for block in [9, 7, 8] {
            open().note_omission(EventId::start_of(block)).await.unwrap();
        }
        let file = open();
        assert_eq!(file.first_omitted_block(), Some(7));
        fs::remove_file(file.omissions()).unwrap();
        assert_eq!(file.first_omitted_block(), None);
        file.note_omission(EventId::start_of(12)).await.unwrap();
        assert_eq!(file.first_omitted_block(), Some(12));
    }

    #[tokio::test]
    async fn damage_to_the_list_of_omitted_events_does_not_release_their_blocks() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("erp.cursor");
        let open = || CursorFile::open(&path, B256::ZERO).unwrap();
        let mut file = open();
        file.note_omission(EventId::start_of(7)).await.unwrap();
        file.save(EventId::start_of(12).into()).await.unwrap();
        drop(file);
        fs::write(omissions_of(&path), format!("{}\n", EventId::start_of(17))).unwrap();
        assert_eq!(open().first_omitted_block(), Some(7));

        // Without the cursor, the same damage counts.
        fs::remove_file(&path).unwrap();
        assert_eq!(open().first_omitted_block(), Some(17));
    }

    #[tokio::test]
    async fn remembers_that_the_target_has_had_private_readings() {
        let directory = tempfile::tempdir().unwrap();
        let open = || CursorFile::open(&directory.path().join("erp.cursor"), B256::ZERO).unwrap();
        for (is_private, has_private) in [(false, false), (true, true), (false, true)] {
            open().for_sink(is_private).save(EventId::start_of(12).into()).await.unwrap();
            assert_eq!(open().has_private, has_private);
        }
    }

    #[tokio::test]
    async fn keeps_the_position_for_one_sink_and_one_chain() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("erp.cursor");
        let mut file = CursorFile::open(&path, B256::ZERO).unwrap();
        assert_eq!(file.next(), None);
        file.save(EventId::start_of(12).into()).await.unwrap();
        let golden =
            format!(r#"{{"version":1,"genesisHash":"{}","next":"000000000012-000000-0000000-00000"}}"#, B256::ZERO);
        assert_eq!(fs::read(&path).unwrap(), checked_json::with_checksum(golden.as_bytes()));
        let error = |chain| CursorFile::open(&path, chain).unwrap_err().detail;
        assert!(error(B256::ZERO).contains("another sink"));
        drop(file);
        assert_eq!(CursorFile::open(&path, B256::ZERO).unwrap().next(), Some(EventId::start_of(12).into()));
        assert!(error(B256::repeat_byte(1)).contains("belongs to the chain"));

        // Release 0.4.0 wrote no checksum, so the same changed digit passes in its file.
        let move_on = |text: &str| fs::write(&path, text.replace("0012-", "0013-")).unwrap();
        move_on(&fs::read_to_string(&path).unwrap());
        assert!(error(B256::ZERO).contains("erp.cursor: the cursor is damaged: the checksum"));
        move_on(&golden);
        assert_eq!(CursorFile::open(&path, B256::ZERO).unwrap().next(), Some(EventId::start_of(13).into()));

        fs::write(&path, "").unwrap();
        assert!(error(B256::ZERO).contains("erp.cursor"), "a damaged file must not restart the sink");
    }
}
