//! The chain of manifests, and the protocol that adds a segment to it.
#[cfg(test)]
mod tests;

use crate::{
    error::{ArchiveError, Result, invalid, malformed},
    manifest::{ArchivedFile, Contents, DATA_DIRECTORIES, Manifest, staged_for},
    store::{self, STAGING, Store},
};
use alloy_primitives::B256;
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::{collections::BTreeSet, path::Path};

const FORMAT_VERSION: u32 = 1;
const HEAD: &str = "head.json";
/// The file with which an archiver tests its store.
const PROBE: &str = "probe";
/// The maximum number of manifests that are requested at once.
const CONCURRENT_READS_MAX: usize = 32;
/// The maximum number of staged files that may remain when a failed segment is attempted again.
const STAGED_FILES_MAX: usize = 128;

/// The last published segment. Without it, the loss of the last manifests would go unnoticed.
#[derive(Serialize, Deserialize)]
struct Head {
    version: u32,
    segment: usize,
    digest: B256,
}

fn sha256(bytes: &[u8]) -> B256 {
    B256::new(Sha256::digest(bytes).into())
}

fn to_json(value: &impl Serialize) -> Result<Bytes> {
    serde_json::to_vec(value).map(Bytes::from).map_err(malformed)
}

/// An archive, with the manifests that have been read.
pub struct Archive {
    store: Box<dyn Store>,
    manifests: Vec<Manifest>,
    /// The number of segments whose files have their final names.
    published: usize,
}

impl Archive {
    /// Names a directory or `s3://BUCKET/PREFIX`, without reading it. `ca` has additional certificate authorities.
    ///
    /// # Errors
    /// Returns an error if the location or a setting of S3 is invalid.
    pub fn at(location: &str, ca: Option<&Path>) -> Result<Self> {
        Ok(Self { store: store::open(location, ca)?, manifests: Vec::new(), published: 0 })
    }

    /// Reads the manifests that are new since the last call.
    ///
    /// # Errors
    /// Returns an error if one of them is missing or has been changed.
    pub async fn refresh(&mut self) -> Result<()> {
        let head = self.store.get(HEAD).await?.ok_or_else(|| ArchiveError::Missing(HEAD.into()))?;
        let head: Head = serde_json::from_slice(&head).map_err(|_| ArchiveError::Changed(HEAD.into()))?;
        if head.version != FORMAT_VERSION {
            return Err(invalid(format!("the archive has format {}; use the release that wrote it", head.version)));
        }
        // The last one is read again, in case the store has lost it.
        self.manifests.truncate(head.segment.min(self.manifests.len()).saturating_sub(1));
        self.published = head.segment;
        let store = &*self.store;
        let known = self.manifests.len();
        let mut files = stream::iter(known + 1..)
            .map(|segment| async move { store.get(&Manifest::path(segment)).await })
            .buffered((head.segment - known).clamp(1, CONCURRENT_READS_MAX));
        while let Some(bytes) = files.next().await.transpose()?.flatten() {
            let segment = self.manifests.len() + 1;
            let digest = sha256(&bytes);
            let changed = |other: &str| ArchiveError::Changed(format!("{}{other}", Manifest::path(segment)));
            let manifest: Manifest = serde_json::from_slice(&bytes).map_err(|_| changed(""))?;
            let previous = self.manifests.last().map(|last| last.digest).unwrap_or_default();
            if (manifest.segment, manifest.previous) != (segment, previous) {
                self.manifests.clear();
                return Err(changed(" or the manifest before it"));
            }
            if segment == head.segment && digest != head.digest {
                return Err(changed(" or head.json"));
            }
            self.manifests.push(Manifest { digest, ..manifest });
        }
        if self.manifests.len() < head.segment {
            return Err(ArchiveError::Missing(Manifest::path(self.manifests.len() + 1)));
        }
        Ok(())
    }

    /// Returns the manifests in order.
    pub fn manifests(&self) -> &[Manifest] {
        &self.manifests
    }

    /// Returns a number that grows with each commit and each publication, as far as they have been read.
    pub(crate) fn progress(&self) -> usize {
        self.manifests.len() + self.published
    }

    /// Returns the last manifest.
    ///
    /// # Errors
    /// Returns an error if there is none.
    pub fn last(&self) -> Result<&Manifest> {
        self.manifests.last().ok_or_else(|| invalid("the archive is empty; wait for `pervade-archiver run`"))
    }

    /// Returns the files that no erasure has removed, ordered by their segments.
    pub(crate) fn files(&self) -> Vec<&ArchivedFile> {
        let key = |file: &ArchivedFile| (file.segment, file.sha256);
        let removed: BTreeSet<_> = self.manifests.iter().flat_map(|it| &it.removed).map(key).collect();
        let all = self.manifests.iter().flat_map(|it| &it.files);
        let mut files: Vec<_> = all.filter(|file| !removed.contains(&key(file))).collect();
        files.sort_by_key(|file| file.segment);
        files
    }

    /// Returns the checked contents of a file, which may be staged or being published.
    pub(crate) async fn read(&self, file: &ArchivedFile) -> Result<Bytes> {
        if file.segment > self.manifests.len() {
            return self.read_at(&file.staged_path(file.segment), file.sha256).await;
        }
        let is_pending = self.manifests.iter().skip(self.published).any(|it| it.files.contains(file));
        if is_pending && let Ok(bytes) = self.read_at(&file.staged_path(self.manifests.len()), file.sha256).await {
            return Ok(bytes);
        }
        self.read_at(&file.path(), file.sha256).await
    }

    async fn read_at(&self, path: &str, hash: B256) -> Result<Bytes> {
        let bytes = self.store.get(path).await?.ok_or_else(|| ArchiveError::Missing(path.into()))?;
        if sha256(&bytes) == hash { Ok(bytes) } else { Err(ArchiveError::Changed(path.into())) }
    }

    async fn write_checked(&self, path: &str, bytes: Bytes, hash: B256) -> Result<()> {
        self.store.put(path, bytes).await?;
        self.read_at(path, hash).await.map(drop)
    }

    /// Checks that the store is safe to write to, and creates the archive if it is new.
    pub(crate) async fn prepare(&self, is_private: bool) -> Result<()> {
        self.store.put(PROBE, PROBE.into()).await?;
        if self.store.create(PROBE, PROBE.into()).await? {
            return Err(invalid("the store ignores If-None-Match, so a commit could be replaced; use another store"));
        }
        if is_private {
            self.check_erasable()?;
        }
        self.store.create(HEAD, to_json(&Head { version: FORMAT_VERSION, segment: 0, digest: B256::ZERO })?).await?;
        Ok(())
    }

    fn check_erasable(&self) -> Result<()> {
        match self.store.is_versioned() {
            true => Err(invalid("the bucket would keep erased private data; use a bucket without versioning")),
            false => Ok(()),
        }
    }

    /// Stores a file for the next commit. `segment` is the one that first had the contents.
    pub(crate) async fn stage(&self, segment: usize, contents: Contents, bytes: Vec<u8>) -> Result<ArchivedFile> {
        let file = ArchivedFile { segment, sha256: sha256(&bytes), contents };
        self.write_checked(&file.staged_path(self.manifests.len() + 1), bytes.into(), file.sha256).await?;
        Ok(file)
    }

    /// Adds a segment whose files are staged. The previous one must be published.
    pub(crate) async fn commit(&mut self, manifest: &Manifest) -> Result<()> {
        if !manifest.removed.is_empty() {
            self.check_erasable()?;
        }
        if !self.store.create(&Manifest::path(manifest.segment), to_json(manifest)?).await? {
            return Err(ArchiveError::Overtaken);
        }
        self.recover().await
    }

    /// Deletes the files of failed attempts once they pile up, and returns the segment to attempt next. Another archiver
    /// could still commit these files, so this first commits the segment while it is `empty`.
    pub(crate) async fn discard_attempts(&mut self, empty: Manifest) -> Result<Manifest> {
        if self.store.list(STAGING).await?.len() <= STAGED_FILES_MAX {
            return Ok(empty);
        }
        self.commit(&empty).await?;
        Ok(self.last()?.successor())
    }

    /// Reads new manifests, and publishes the last one if necessary. Any archiver can repeat this at any time.
    pub(crate) async fn recover(&mut self) -> Result<()> {
        self.refresh().await?;
        let Some(last) = self.manifests.last().filter(|last| last.segment > self.published) else { return Ok(()) };
        // Deleting comes first, so that a rewritten file never appears next to its original.
        for file in &last.removed {
            self.store.delete(&file.path()).await?;
        }
        for file in &last.files {
            self.write_checked(&file.path(), self.read(file).await?, file.sha256).await?;
        }
        for path in self.store.list(STAGING).await?.iter().filter(|path| staged_for(path) <= last.segment) {
            self.store.delete(path).await?;
        }
        let head = Head { version: FORMAT_VERSION, segment: last.segment, digest: last.digest };
        self.store.put(HEAD, to_json(&head)?).await?;
        self.published = head.segment;
        Ok(())
    }

    /// Reads every file, and describes each one that is missing, changed or unlisted.
    ///
    /// # Errors
    /// Returns an error if the store fails or a manifest is damaged.
    pub async fn verify(&mut self) -> Result<Vec<String>> {
        let mut unlisted = BTreeSet::new();
        let mut problems = Vec::new();
        self.refresh().await?;
        let published = self.published;
        for directory in DATA_DIRECTORIES {
            unlisted.extend(self.store.list(directory).await?);
        }
        for file in self.files() {
            match self.read(file).await {
                Err(error @ ArchiveError::Transfer(_)) => return Err(error),
                read => problems.extend(read.err().map(|error| (file.path(), error.to_string()))),
            }
        }
        // An archiver can have added and erased files in the meantime.
        self.refresh().await?;
        let erased = self.manifests.iter().skip(published).flat_map(|it| &it.removed);
        let erased: BTreeSet<_> = erased.map(ArchivedFile::path).collect();
        for file in self.files() {
            unlisted.remove(&file.path());
        }
        let describe = |path: &str| format!("{path} is in no manifest, but engines would read it; delete it");
        problems.extend(unlisted.iter().map(|path| (path.clone(), describe(path))));
        Ok(problems.into_iter().filter(|(path, _)| !erased.contains(path)).map(|(_, problem)| problem).collect())
    }
}
