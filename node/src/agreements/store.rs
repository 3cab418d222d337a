//! Keeps each record of an agreement in a file. Readers check the contents against the hashes on chain.
use crate::{NodeError, datadir::DataDir};
use alloy_primitives::{Address, B256};
use parking_lot::Mutex;
use pervade_rpc::{AgreementHost, AgreementRecord};
use std::{
    fs::{self, DirBuilder, File},
    io::{self, ErrorKind, Read, Seek, SeekFrom},
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
};

/// The directory with an empty file `EXPIRY-OFFER_HASH` for each draft that has not expired.
const DRAFTS: &str = "drafts";
/// The file with the number of the oldest block that an open agreement needs. It is empty or absent if none is open.
const NEEDED_BLOCK: &str = "needed-block";
/// The most expired drafts that are handled at once.
const EXPIRED_DRAFTS_MAX: usize = 256;

/// Returns the oldest block that the node's offers and agreements needed when it last ran.
///
/// # Errors
/// Returns an error if the agent's note of that block cannot be read.
pub fn needed_block(datadir: &DataDir) -> Result<Option<u64>, NodeError> {
    let path = datadir.agreements().join(NEEDED_BLOCK);
    read_number(&path).map_err(NodeError::file("read", &path))
}

fn read_number(path: &Path) -> io::Result<Option<u64>> {
    match fs::read_to_string(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Ok(text) if text.is_empty() => Ok(None),
        text => text?.parse().map(Some).map_err(io::Error::other),
    }
}

/// The directory with the records, which is created with the first one.
pub(crate) struct RecordStore {
    directory: PathBuf,
    agent: Option<Address>,
    retained_blocks: Option<u64>,
    /// A file can have only one writer at a time.
    writer: Mutex<()>,
}

impl RecordStore {
    pub(super) fn new(directory: PathBuf, agent: Option<Address>, retained_blocks: Option<u64>) -> Self {
        Self { directory, agent, retained_blocks, writer: Mutex::default() }
    }

    fn path(&self, offer: B256, record: AgreementRecord) -> PathBuf {
        self.directory.join(format!("{offer:x}")).join(match record {
            AgreementRecord::Items => "items".to_owned(),
            AgreementRecord::Bills(root) => format!("{root:x}.bills"),
            AgreementRecord::Inputs(root) => format!("{root:x}.inputs"),
        })
    }

    /// Returns the length of a record, if it is stored.
    pub(super) fn size(&self, offer: B256, record: AgreementRecord) -> Option<u64> {
        fs::metadata(self.path(offer, record)).ok().map(|metadata| metadata.len())
    }

    /// Returns up to `length` bytes from `offset` on.
    pub(super) fn read(&self, offer: B256, record: AgreementRecord, offset: u64, length: u64) -> io::Result<Vec<u8>> {
        let (mut file, mut bytes) = (File::open(self.path(offer, record))?, Vec::new());
        file.seek(SeekFrom::Start(offset))?;
        file.take(length).read_to_end(&mut bytes).map(|_| bytes)
    }

    /// Removes the records of an offer that has never come into force.
    pub(super) fn remove(&self, offer: B256) {
        let _writer = self.writer.lock();
        let removed = fs::remove_dir_all(pervade_fs::parent(&self.path(offer, AgreementRecord::Items)));
        if let Some(error) = removed.err().filter(|error| error.kind() != ErrorKind::NotFound) {
            tracing::warn!(%offer, %error, "failed to remove the items of a canceled offer");
        }
    }

    /// Removes the drafts that have expired by the block time `time` without having been offered.
    pub(super) fn remove_drafts(&self, time: u64, is_offered: impl Fn(B256) -> io::Result<bool>) -> io::Result<()> {
        let entries = match fs::read_dir(self.directory.join(DRAFTS)) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            entries => entries?,
        };
        let expired = entries.filter_map(|entry| {
            let path = entry.ok()?.path();
            let (expiry, offer) = path.file_name()?.to_str()?.split_once('-')?;
            let (expiry, offer) = (expiry.parse::<u64>().ok()?, offer.parse::<B256>().ok()?);
            (expiry < time).then_some((path, offer))
        });
        for (path, offer) in expired.take(EXPIRED_DRAFTS_MAX) {
            if !is_offered(offer)? {
                self.remove(offer);
            }
            fs::remove_file(path)?;
        }
        Ok(())
    }

    /// Sets the result of [`needed_block`].
    pub(super) fn set_needed_block(&self, block: Option<u64>) -> io::Result<()> {
        let path = self.directory.join(NEEDED_BLOCK);
        if read_number(&path).is_ok_and(|known| known == block) {
            return Ok(());
        }
        self.write(&path, block.map(|block| block.to_string()).unwrap_or_default().as_bytes())
    }

    fn write(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        let _writer = self.writer.lock();
        for directory in [self.directory.as_path(), pervade_fs::parent(path)] {
            DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
            pervade_fs::sync_parent(directory)?;
        }
        pervade_fs::replace_with_mode(path, bytes, 0o600)
    }
}

impl AgreementHost for RecordStore {
    fn agent(&self) -> Option<Address> {
        self.agent
    }

    fn retained_blocks(&self) -> Option<u64> {
        self.retained_blocks
    }

    fn put_draft(&self, offer: B256, expiry: u64, items: &[u8]) -> Result<(), String> {
        let marker = self.directory.join(DRAFTS).join(format!("{expiry}-{offer:x}"));
        self.write(&marker, &[]).map_err(|error| format!("failed to store a draft: {error}"))?;
        self.put(offer, AgreementRecord::Items, items)
    }

    fn put(&self, offer: B256, record: AgreementRecord, bytes: &[u8]) -> Result<(), String> {
        self.write(&self.path(offer, record), bytes).map_err(|error| format!("failed to store {record:?}: {error}"))
    }

    fn get(&self, offer: B256, record: AgreementRecord) -> Result<Option<Vec<u8>>, String> {
        match fs::read(self.path(offer, record)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            read => read.map(Some).map_err(|error| format!("failed to read {record:?}: {error}")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn a_draft_is_removed_only_if_it_is_known_to_have_expired_without_an_offer() {
        let directory = tempfile::tempdir().unwrap();
        let (store, offers) = (RecordStore::new(directory.path().into(), None, None), [1, 2, 3].map(B256::repeat_byte));
        for (offer, expiry) in offers.into_iter().zip([99, 99, 100]) {
            store.put_draft(offer, expiry, b"items").unwrap();
        }
        let stored = || offers.map(|offer| store.size(offer, AgreementRecord::Items).is_some());
        store.remove_drafts(100, |_| Err(io::Error::other("no state"))).unwrap_err();
        assert_eq!(stored(), [true; 3]);
        store.remove_drafts(100, |offer| Ok(offer == offers[0])).unwrap();
        assert_eq!(stored(), [true, false, true]);
        assert_eq!(fs::read_dir(directory.path().join(DRAFTS)).unwrap().count(), 1);
    }

    #[test]
    fn the_needed_block_outlasts_the_node() {
        let directory = tempfile::tempdir().unwrap();
        let datadir = DataDir::new(directory.path().join("data"));
        for block in [None, Some(7), Some(0), None] {
            RecordStore::new(datadir.agreements(), None, None).set_needed_block(block).unwrap();
            assert_eq!(needed_block(&datadir).unwrap(), block);
        }
    }

    #[test]
    fn records_belong_to_one_offer_and_only_the_nodes_user_can_read_them() {
        let directory = tempfile::tempdir().unwrap();
        let open = || RecordStore::new(directory.path().join("agreements"), None, None);
        let (offer, root) = (B256::repeat_byte(0xaa), B256::repeat_byte(0xbb));
        let bills = AgreementRecord::Bills(root);
        open().put(offer, bills, b"bills").unwrap();
        let path = directory.path().join(format!("agreements/{}/{}.bills", "aa".repeat(32), "bb".repeat(32)));
        assert_eq!(fs::metadata(path).unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(open().get(offer, bills).unwrap().unwrap(), b"bills");
        assert_eq!(open().read(offer, bills, 1, 3).unwrap(), b"ill");
        assert_eq!([open().get(root, bills), open().get(offer, AgreementRecord::Inputs(root))], [Ok(None), Ok(None)]);
        open().remove(offer);
        assert_eq!(open().size(offer, bills), None);
    }
}
