//! Tests of the commit protocol, with a store that fails at each of its writes.
use super::*;
use async_trait::async_trait;
use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering},
    },
};

type Files = Arc<Mutex<BTreeMap<String, Bytes>>>;

/// A store in memory. Its last write takes effect, but is not acknowledged.
struct Memory {
    files: Files,
    writes_left: AtomicUsize,
}

impl Memory {
    fn acknowledge(&self) -> Result<()> {
        if self.writes_left.fetch_sub(1, Ordering::Relaxed) == 1 { Err(invalid("crash")) } else { Ok(()) }
    }
}

#[async_trait]
impl Store for Memory {
    async fn get(&self, path: &str) -> Result<Option<Bytes>> {
        Ok(self.files.lock().unwrap().get(path).cloned())
    }

    async fn put(&self, path: &str, bytes: Bytes) -> Result<()> {
        self.files.lock().unwrap().insert(path.into(), bytes);
        self.acknowledge()
    }

    async fn create(&self, path: &str, bytes: Bytes) -> Result<bool> {
        if self.get(path).await?.is_some() { Ok(false) } else { self.put(path, bytes).await.map(|()| true) }
    }

    async fn delete(&self, path: &str) -> Result<()> {
        self.files.lock().unwrap().remove(path);
        self.acknowledge()
    }

    async fn list(&self, directory: &str) -> Result<Vec<String>> {
        Ok(self.files.lock().unwrap().keys().filter(|path| path.starts_with(directory)).cloned().collect())
    }
}

fn open(files: &Files, writes: usize) -> Archive {
    let store = Box::new(Memory { files: files.clone(), writes_left: writes.into() });
    Archive { store, manifests: Vec::new(), published: 0 }
}

/// Stages the next of two segments, in which each letter is a reading. The second erases `x`. No two attempts agree.
async fn draft(archive: &Archive, attempt: u8) -> Result<Manifest> {
    let mut next = archive.manifests.last().cloned().unwrap_or_default().successor();
    next.removed.extend(archive.files().first().copied().cloned());
    for (segment, text) in if next.segment == 1 { [(1, "ax"), (1, "b")] } else { [(1, "a"), (2, "c")] } {
        let contents = Contents::Readings { day: 0, streams: BTreeSet::new(), decoded_by: None };
        next.files.push(archive.stage(segment, contents, format!("{text}{attempt}").into()).await?);
    }
    Ok(next)
}

async fn write_all(mut archive: Archive, attempt: u8) -> Result<()> {
    archive.prepare(true).await?;
    archive.recover().await?;
    while archive.manifests.len() < 2 {
        archive.commit(&draft(&archive, attempt).await?).await?;
    }
    Ok(())
}

/// Returns the sorted readings that an engine finds in a directory.
fn visible(files: &Files, directory: &str) -> Vec<u8> {
    let files = files.lock().unwrap().clone().into_iter().filter(|(path, _)| path.starts_with(directory));
    let mut letters: Vec<_> = files.flat_map(|(_, bytes)| bytes).filter(u8::is_ascii_alphabetic).collect();
    letters.sort_unstable();
    letters
}

#[tokio::test]
async fn any_two_crashes_neither_repeat_nor_lose_a_reading() {
    const WRITES: usize = 20;
    write_all(open(&Files::default(), WRITES), 0).await.expect("the crashes below reach the last write");
    for crashes in (2..WRITES).flat_map(|first| (1..WRITES).map(move |second| [first, second, usize::MAX])) {
        let files = Files::default();
        for (writes, attempt) in crashes.into_iter().zip(0..) {
            let _ = write_all(open(&files, writes), attempt).await;
            assert!(visible(&files, "readings/").is_sorted_by(|one, next| one < next), "{crashes:?}");
            assert_eq!(open(&files, 1).verify().await.unwrap(), [""; 0], "{crashes:?}");
        }
        assert_eq!([visible(&files, "readings/"), visible(&files, STAGING)], [&b"abc"[..], b""], "{crashes:?}");
    }
}

#[tokio::test]
async fn only_one_of_two_archivers_commits_a_segment() {
    let files = Files::default();
    let directory = tempfile::tempdir().unwrap();
    let on_disk = || Archive::at(directory.path().to_str().unwrap(), None).unwrap();
    for [mut one, mut other] in [[(); 2].map(|()| open(&files, usize::MAX)), [on_disk(), on_disk()]] {
        one.prepare(false).await.unwrap();
        one.commit(&draft(&one, 0).await.unwrap()).await.unwrap();
        let late = draft(&other, 1).await.unwrap();
        assert!(matches!(other.commit(&late).await, Err(ArchiveError::Overtaken)));
        write_all(other, 1).await.unwrap();
        assert_eq!(one.verify().await.unwrap(), [""; 0]);
        assert_eq!((one.files().len(), one.store.list(STAGING).await.unwrap().len()), (3, 0));
    }
}

#[tokio::test]
async fn every_changed_missing_or_added_file_is_detected() {
    let files = Files::default();
    write_all(open(&files, usize::MAX), 0).await.unwrap();
    let intact = files.lock().unwrap().clone();
    let mut cases = vec![("readings/copy.parquet".to_owned(), Some(vec![1]))];
    for (path, bytes) in intact.iter().filter(|(path, _)| *path != PROBE) {
        cases.push((path.clone(), None));
        for at in (0..bytes.len()).step_by(7) {
            cases.push((path.clone(), Some([&bytes[..at], &[bytes[at] ^ 1], &bytes[at + 1..]].concat())));
        }
    }
    for (path, bytes) in cases {
        let mut damaged = intact.clone();
        damaged.remove(&path);
        damaged.extend(bytes.map(|bytes| (path.clone(), bytes.into())));
        let found = open(&Arc::new(damaged.into()), 1).verify().await;
        assert!(!found.is_ok_and(|problems| problems.is_empty()), "{path}");
    }
}

#[tokio::test]
async fn format_of_the_first_version_is_unchanged() {
    let files = Files::default();
    write_all(open(&files, usize::MAX), 0).await.unwrap();
    let files = files.lock().unwrap();
    assert!(files.contains_key("readings/date=1970-01-01/0000000002-122c597083bd438b.parquet"), "{:?}", files.keys());
    // The digest covers every byte of the manifests.
    let digest = "0x2c645cd5b3d3a56345a53d9b59ebc2329992c4e0e2dd30c952ed33dcd8b8db8a";
    assert_eq!(files[HEAD], format!(r#"{{"version":1,"segment":2,"digest":"{digest}"}}"#));
}

#[tokio::test]
async fn failed_attempts_do_not_fill_the_store() {
    for (staged, left, segment) in [(STAGED_FILES_MAX, STAGED_FILES_MAX, 1), (STAGED_FILES_MAX + 1, 0, 2)] {
        let mut archive = open(&Files::default(), usize::MAX);
        archive.prepare(false).await.unwrap();
        for length in 0..staged {
            archive.stage(1, Contents::Blocks { first: 1, last: 1 }, vec![0; length]).await.unwrap();
        }
        let next = archive.discard_attempts(Manifest::default().successor()).await.unwrap();
        assert_eq!((archive.store.list(STAGING).await.unwrap().len(), next.segment), (left, segment));
    }
}
