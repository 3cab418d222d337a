//! Reads, appends to and rewrites the journal file.
use super::{
    DROPPED,
    format::{self, ENTRY_HEADER_BYTES, HEADER_BYTES, HeaderError, RECORD_HEADER_BYTES, RecordHeader, Salt},
};
use crate::{PoolError, PooledTransaction};
use alloy_primitives::{Address, B256};
use std::{
    collections::hash_map::RandomState,
    fs::{File, OpenOptions},
    hash::BuildHasher,
    io::{self, BufReader, Read, Seek, SeekFrom, Write},
    path::{Path, PathBuf},
    sync::Arc,
};
use tracing::{info, warn};

/// The step in which file space is preallocated. The file size is synced once per about 25,000 transfers.
const PREALLOCATION_BYTES: usize = 4 * 1024 * 1024;
/// The approximate size of each record in a rewritten file.
const REWRITE_RECORD_BYTES: usize = 1024 * 1024;

/// A journal entry, which is either a transaction or a drop notice.
#[derive(Debug, Clone, Copy)]
pub(crate) struct JournalEntry<'a> {
    pub(crate) sender: Address,
    /// The EIP-2718 encoded transaction, or the hash that [`Self::dropped`] returns.
    pub(crate) encoded: &'a [u8],
}

impl JournalEntry<'_> {
    /// Returns the hash of the dropped transaction if this entry is a drop notice.
    pub(crate) fn dropped(&self) -> Option<B256> {
        B256::try_from(self.encoded).ok().filter(|_| self.sender == DROPPED)
    }
}

/// The open journal file. It contains only complete, synced records, except possibly for a torn last record.
#[derive(Debug)]
pub(crate) struct JournalFile {
    path: PathBuf,
    file: File,
    salt: Salt,
    next_sequence: u64,
    /// The offset of the next record.
    end: u64,
    /// The file size. The bytes from `end` up to it are zero.
    allocated_end: u64,
}

impl JournalFile {
    /// Opens or creates the journal, and passes each entry to `on_entry` in order.
    ///
    /// # Errors
    /// Returns [`PoolError::Journal`], [`PoolError::JournalCorrupt`] or [`PoolError::JournalVersion`].
    pub(crate) fn open(path: &Path, on_entry: &mut dyn FnMut(JournalEntry<'_>)) -> Result<Self, PoolError> {
        match std::fs::remove_file(new_path(path)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                return Err(PoolError::journal(path, "remove an incomplete rewrite", error));
            }
            _ => {}
        }
        let file = match OpenOptions::new().read(true).write(true).open(path) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Self::create(path, &[]),
            Err(error) => return Err(PoolError::journal(path, "open", error)),
        };
        JournalReader::new(path, file)?.read_all(on_entry)
    }

    /// Reads the journal, if there is one, without changing it.
    pub(crate) fn check(path: &Path) -> Result<(), PoolError> {
        let file = match File::open(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            file => file.map_err(|error| PoolError::journal(path, "open", error))?,
        };
        let mut reader = JournalReader::new(path, file)?;
        reader.read_entries(&mut |_| {})?;
        // The space for a record is synced before the record is written, so even a torn one fits in the file.
        if reader.torn_bytes()? > 0
            && !reader.next_record_fits().map_err(|error| PoolError::journal(path, "read", error))?
        {
            return Err(corrupt(path, reader.position, "the file ends inside a record"));
        }
        Ok(())
    }

    /// Writes a new journal with the `live` transactions, and atomically replaces any existing one.
    pub(crate) fn create(path: &Path, live: &[Arc<PooledTransaction>]) -> Result<Self, PoolError> {
        Self::write_new(path, live).map_err(|error| PoolError::journal(path, "create", error))
    }

    fn write_new(path: &Path, live: &[Arc<PooledTransaction>]) -> io::Result<Self> {
        let new_path = new_path(path);
        let salt = random_salt();
        let file = OpenOptions::new().read(true).write(true).create(true).truncate(true).open(&new_path)?;
        let mut journal = Self { path: path.to_owned(), file, salt, next_sequence: 1, end: 0, allocated_end: 0 };
        journal.file.write_all(&format::header(&salt))?;
        journal.end = HEADER_BYTES as u64;
        journal.allocated_end = journal.end;
        let mut buffer = RecordBuffer::default();
        for transaction in live {
            buffer.push(&transaction.sender, transaction.bytes, |out| transaction.encode_into(out));
            if buffer.len() >= REWRITE_RECORD_BYTES {
                journal.write_record(&mut buffer)?;
            }
        }
        if !buffer.is_empty() {
            journal.write_record(&mut buffer)?;
        }
        journal.file.sync_all()?;
        pervade_host::fs::persist(&new_path, path)?;
        Ok(journal)
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Appends the contents of `buffer` as one record and syncs it. After an error, the end of the file is unknown and
    /// nothing more may be appended.
    pub(crate) fn append(&mut self, buffer: &mut RecordBuffer) -> Result<(), PoolError> {
        self.write_record(buffer)
            .and_then(|()| self.file.sync_data())
            .map_err(|error| PoolError::journal(&self.path, "append", error))
    }

    fn write_record(&mut self, buffer: &mut RecordBuffer) -> io::Result<()> {
        let record = buffer.seal(&self.salt, self.next_sequence)?;
        let end = self.end.saturating_add(record.len() as u64);
        if end > self.allocated_end {
            self.preallocate(end)?;
        }
        self.file.write_all(record)?;
        buffer.clear();
        self.end = end;
        self.next_sequence = self.next_sequence.saturating_add(1);
        Ok(())
    }

    /// Extends the file with zeros to beyond `needed` bytes, and returns the write position to `end`.
    fn preallocate(&mut self, needed: u64) -> io::Result<()> {
        self.file.seek(SeekFrom::Start(self.allocated_end))?;
        let zeros = vec![0; 64 * 1024];
        let target = needed.saturating_add(PREALLOCATION_BYTES as u64);
        while self.allocated_end < target {
            self.file.write_all(&zeros)?;
            self.allocated_end = self.allocated_end.saturating_add(zeros.len() as u64);
        }
        self.file.sync_all()?;
        self.file.seek(SeekFrom::Start(self.end))?;
        Ok(())
    }

    /// Reopens the file read-only, so that every write fails.
    #[cfg(test)]
    pub(crate) fn without_write_access(self) -> Self {
        let file = File::open(&self.path).unwrap();
        Self { file, ..self }
    }

    /// Returns whether the records exceed `bytes_min` and more than half of them is obsolete. `live_bytes` is the encoded
    /// size of the `live_count` transactions that are still pooled.
    pub(crate) fn is_mostly_obsolete(&self, live_bytes: usize, live_count: usize, bytes_min: u64) -> bool {
        let live = live_bytes.saturating_add(live_count.saturating_mul(ENTRY_HEADER_BYTES)) as u64;
        self.end > bytes_min && self.end > live.saturating_mul(2)
    }
}

/// A record under construction.
#[derive(Debug)]
pub(crate) struct RecordBuffer {
    /// Space for the record header, followed by the body.
    bytes: Vec<u8>,
    count: u32,
}

impl Default for RecordBuffer {
    fn default() -> Self {
        Self { bytes: vec![0; RECORD_HEADER_BYTES], count: 0 }
    }
}

impl RecordBuffer {
    pub(crate) fn push(&mut self, sender: &Address, bytes: usize, encode: impl FnOnce(&mut Vec<u8>)) {
        format::push_entry(&mut self.bytes, sender, bytes, encode);
        self.count = self.count.saturating_add(1);
    }

    /// Returns the number of entries.
    pub(crate) fn count(&self) -> u32 {
        self.count
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.count == 0
    }

    fn len(&self) -> usize {
        self.bytes.len()
    }

    fn clear(&mut self) {
        self.bytes.truncate(RECORD_HEADER_BYTES);
        // Release the memory of a burst.
        self.bytes.shrink_to(PREALLOCATION_BYTES);
        self.count = 0;
    }

    fn seal(&mut self, salt: &Salt, sequence: u64) -> io::Result<&[u8]> {
        let too_large = || io::Error::other("the record exceeds 4 GiB");
        let (header, body) = self.bytes.split_at_mut_checked(RECORD_HEADER_BYTES).ok_or_else(too_large)?;
        let body_bytes = u32::try_from(body.len()).map_err(|_| too_large())?;
        header.copy_from_slice(&RecordHeader::new(salt, sequence, self.count, body_bytes, body).to_bytes());
        Ok(&self.bytes)
    }
}

/// A sequential reader of an existing journal.
struct JournalReader {
    path: PathBuf,
    input: BufReader<File>,
    file_bytes: u64,
    salt: Salt,
    sequence: u64,
    position: u64,
}

impl JournalReader {
    fn new(path: &Path, file: File) -> Result<Self, PoolError> {
        let fail = |error| PoolError::journal(path, "read", error);
        let file_bytes = file.metadata().map_err(fail)?.len();
        let mut input = BufReader::with_capacity(1024 * 1024, file);
        let mut header = [0; HEADER_BYTES];
        if file_bytes < HEADER_BYTES as u64 {
            // A journal is only renamed into place after its header is synced, so a crash cannot cause this.
            return Err(corrupt(path, 0, "the file is shorter than its header"));
        }
        input.read_exact(&mut header).map_err(fail)?;
        let salt = format::read_header(&header).map_err(|error| match error {
            HeaderError::Corrupt(reason) => corrupt(path, 0, reason),
            HeaderError::Newer(found) => {
                PoolError::JournalVersion { path: path.to_owned(), found, supported: format::FORMAT }
            }
        })?;
        Ok(Self { path: path.to_owned(), input, file_bytes, salt, sequence: 1, position: HEADER_BYTES as u64 })
    }

    fn read_all(mut self, on_entry: &mut dyn FnMut(JournalEntry<'_>)) -> Result<JournalFile, PoolError> {
        self.read_entries(on_entry)?;
        self.truncate_tail()
    }

    fn read_entries(&mut self, on_entry: &mut dyn FnMut(JournalEntry<'_>)) -> Result<(), PoolError> {
        let mut body = Vec::new();
        while let Some(header) =
            self.read_record(&mut body).map_err(|error| PoolError::journal(&self.path, "read", error))?
        {
            let mut rest = body.as_slice();
            for _ in 0..header.count {
                let Some((sender, encoded)) = format::split_entry(&mut rest) else {
                    return Err(corrupt(
                        &self.path,
                        self.position,
                        "a record has a valid checksum but malformed entries",
                    ));
                };
                on_entry(JournalEntry { sender, encoded });
            }
            self.position = self.position.saturating_add(RECORD_HEADER_BYTES as u64).saturating_add(body.len() as u64);
            self.sequence = self.sequence.saturating_add(1);
        }
        Ok(())
    }

    /// Reads the next record into `body`. Returns `None` if there is no record with the expected sequence number and a
    /// valid checksum.
    fn read_record(&mut self, body: &mut Vec<u8>) -> io::Result<Option<RecordHeader>> {
        let remaining = self.file_bytes.saturating_sub(self.position);
        let mut head = [0; RECORD_HEADER_BYTES];
        if remaining < RECORD_HEADER_BYTES as u64 {
            return Ok(None);
        }
        self.input.read_exact(&mut head)?;
        let Some(header) = RecordHeader::read(&head).filter(|header| {
            header.sequence == self.sequence
                && u64::from(header.body_bytes) <= remaining.saturating_sub(RECORD_HEADER_BYTES as u64)
        }) else {
            return Ok(None);
        };
        body.clear();
        (&mut self.input).take(u64::from(header.body_bytes)).read_to_end(body)?;
        Ok(Some(header).filter(|header| header.has_valid_checksum(&self.salt, body)))
    }

    /// Examines the bytes after the last valid record, which are preallocated zeros, a torn record or corruption.
    fn torn_bytes(&mut self) -> Result<usize, PoolError> {
        let mut rest = Vec::new();
        let read = self.input.seek(SeekFrom::Start(self.position)).and_then(|_| self.input.read_to_end(&mut rest));
        read.map_err(|error| PoolError::journal(&self.path, "read", error))?;
        let Some(last) = rest.iter().rposition(|byte| *byte != 0) else { return Ok(0) };
        rest.truncate(last.saturating_add(1));
        if format::find_record(&rest, &self.salt, self.sequence.saturating_add(1)).is_some() {
            return Err(corrupt(&self.path, self.position, "an invalid record is followed by valid ones"));
        }
        Ok(rest.len())
    }

    /// Returns whether the file is long enough for the record after the last valid one, as far as its header shows.
    fn next_record_fits(&mut self) -> io::Result<bool> {
        let body_start = self.position.saturating_add(RECORD_HEADER_BYTES as u64);
        // A running node may have extended the file since it was opened.
        let Some(space) = self.input.seek(SeekFrom::End(0))?.checked_sub(body_start) else { return Ok(false) };
        let mut head = [0; RECORD_HEADER_BYTES];
        self.input.seek(SeekFrom::Start(self.position))?;
        self.input.read_exact(&mut head)?;
        Ok(RecordHeader::read(&head).is_none_or(|header| u64::from(header.body_bytes) <= space))
    }

    fn truncate_tail(mut self) -> Result<JournalFile, PoolError> {
        let torn_bytes = self.torn_bytes()?;
        let fail = |error| PoolError::journal(&self.path, "read", error);
        let mut file = self.input.into_inner();
        let mut allocated_end = self.file_bytes;
        if torn_bytes > 0 {
            warn!(
                path = %self.path.display(),
                offset = self.position,
                torn_bytes,
                "truncating a torn, unacknowledged record in the transaction journal"
            );
            let truncate_failed = |error| PoolError::journal(&self.path, "truncate a torn record", error);
            file.set_len(self.position).map_err(truncate_failed)?;
            file.sync_all().map_err(truncate_failed)?;
            allocated_end = self.position;
        }
        file.seek(SeekFrom::Start(self.position)).map_err(fail)?;
        info!(path = %self.path.display(), bytes = self.position, "loaded the transaction journal");
        Ok(JournalFile {
            path: self.path,
            file,
            salt: self.salt,
            next_sequence: self.sequence,
            end: self.position,
            allocated_end,
        })
    }
}

fn corrupt(path: &Path, offset: u64, reason: &'static str) -> PoolError {
    PoolError::JournalCorrupt { path: path.to_owned(), offset, reason }
}

fn new_path(path: &Path) -> PathBuf {
    path.with_extension("new")
}

/// Returns a random salt, derived from the OS-seeded keys of the standard library's hash maps.
fn random_salt() -> Salt {
    let mut salt = Salt::default();
    for half in salt.chunks_exact_mut(8) {
        half.copy_from_slice(&RandomState::new().hash_one(half.as_ptr() as usize).to_be_bytes());
    }
    salt
}
