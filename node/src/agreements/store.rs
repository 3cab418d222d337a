//! Keeps each record of an agreement in a file. Readers check the contents against the hashes on chain.
use alloy_primitives::{Address, B256};
use parking_lot::Mutex;
use pervade_rpc::{AgreementHost, AgreementRecord};
use std::{
    fs::{self, DirBuilder, File},
    io::{self, ErrorKind, Read, Seek, SeekFrom},
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
};

/// The directory with the records, which is created with the first one.
pub(crate) struct RecordStore {
    directory: PathBuf,
    agent: Option<Address>,
    /// A file can have only one writer at a time.
    writer: Mutex<()>,
}

impl RecordStore {
    pub(super) fn new(directory: PathBuf, agent: Option<Address>) -> Self {
        Self { directory, agent, writer: Mutex::default() }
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
    fn records_belong_to_one_offer_and_only_the_nodes_user_can_read_them() {
        let directory = tempfile::tempdir().unwrap();
        let open = || RecordStore::new(directory.path().join("agreements"), None);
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
