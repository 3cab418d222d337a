//! The log, to which every commit appends one chunk.
//!
//! ```text
//!  chunk    salt (8) ‖ length (4) ‖ CRC-32C (4) ‖ changes, compressed with Snappy ‖ zeros up to the next page
//!  change   table ‖ key ‖ 0, or table ‖ key ‖ 1 ‖ value; each string follows its length as a varint
//! ```
//!
//! A chunk starts on a page of its own, so a torn write cannot damage an earlier one. A checkpoint chooses a new salt,
//! which invalidates all chunks, and the file is then overwritten from its start.
use super::{JournalError, JournaledMessage, Table, medium::Medium, synced_end::SyncedEnd};

/// The unit in which the log is written.
pub(super) const PAGE_BYTES: usize = 4_096;
const HEADER_BYTES: usize = 16;
/// The memory that is kept for the changes of the next commit, so that they are not copied while they grow.
const KEPT_BYTES_MAX: usize = 1 << 20;
const CORRUPT: JournalError = JournalError::Corrupt("log");
pub(super) static CRC: crc::Crc<u32, crc::Table<16>> = crc::Crc::<u32, crc::Table<16>>::new(&crc::CRC_32_ISCSI);

/// The insertion, replacement or deletion of a row.
#[derive(Debug, Clone, Copy)]
pub(super) struct Change<'a> {
    pub(super) table: &'a str,
    pub(super) key: &'a [u8],
    pub(super) value: Option<&'a [u8]>,
}

impl<'a> Change<'a> {
    pub(super) fn encode(self, out: &mut Vec<u8>) {
        encode_head(self.table, self.key, self.value.map(<[u8]>::len), out);
        out.extend_from_slice(self.value.unwrap_or_default());
    }

    /// Encodes the insertion of an entry.
    pub(super) fn encode_entry(entry: &JournaledMessage, out: &mut Vec<u8>) {
        encode_head(Table::MESSAGES.0, &entry.number.to_be_bytes(), Some(entry.encoded_len()), out);
        entry.write(|bytes| out.extend_from_slice(bytes));
    }

    /// Takes a change from the front of `bytes`.
    pub(super) fn decode(bytes: &mut &'a [u8]) -> Result<Self, JournalError> {
        let string = |bytes: &mut &'a [u8]| {
            let length = prost::decode_length_delimiter(&mut *bytes).map_err(|_| CORRUPT)?;
            bytes.split_off(..length).ok_or(CORRUPT)
        };
        let table = std::str::from_utf8(string(bytes)?).map_err(|_| CORRUPT)?;
        let key = string(bytes)?;
        let has_value = *bytes.split_off_first().ok_or(CORRUPT)? != 0;
        Ok(Self { table, key, value: has_value.then(|| string(bytes)).transpose()? })
    }
}

/// Encodes a change up to the bytes of its value.
fn encode_head(table: &str, key: &[u8], value_bytes: Option<usize>, out: &mut Vec<u8>) {
    // A vector grows as needed.
    let length = |bytes: usize, out: &mut Vec<u8>| prost::encode_length_delimiter(bytes, out).unwrap_or_default();
    for string in [table.as_bytes(), key] {
        length(string.len(), out);
        out.extend_from_slice(string);
    }
    out.push(value_bytes.is_some().into());
    if let Some(bytes) = value_bytes {
        length(bytes, out);
    }
}

/// The end of the log. It outlives a storage failure, so that the next chunk overwrites one that has failed.
#[derive(Default)]
pub(super) struct Log {
    /// The random number that the valid chunks start with, or 0 before the log has been read.
    pub(super) salt: u64,
    /// The size of the durable chunks.
    pub(super) bytes: usize,
    /// The encoded changes for the next chunk.
    pub(super) unsynced: Vec<u8>,
}

impl Log {
    /// Passes the encoded changes since the checkpoint with the given salt to `apply`, including the unsynced ones.
    /// `noted` is what [`Medium::read_synced_end`] has returned.
    pub(super) fn replay(
        &mut self,
        file: &[u8],
        salt: u64,
        noted: Option<SyncedEnd>,
        mut apply: impl FnMut(&[u8]) -> Result<(), JournalError>,
    ) -> Result<(), JournalError> {
        let known_end = (salt == self.salt).then_some(self.bytes);
        let mut end = 0;
        while Some(end) != known_end
            && let Some(body) = chunk_at(file, end, salt)
        {
            apply(&snap::raw::Decoder::new().decompress_vec(body).map_err(|_| CORRUPT)?)?;
            end += (HEADER_BYTES + body.len()).next_multiple_of(PAGE_BYTES);
        }
        // Only the last chunk can be torn. A valid one after it shows that synced data was damaged.
        let has_later_chunk = || (end..file.len()).step_by(PAGE_BYTES).any(|at| chunk_at(file, at, salt).is_some());
        if known_end.map_or_else(has_later_chunk, |known_end| known_end != end) {
            return Err(CORRUPT);
        }
        // A note with another salt is from before the checkpoint.
        if noted.is_some_and(|noted| noted.salt == salt && noted.bytes > end as u64) {
            return Err(CORRUPT);
        }
        self.salt = salt;
        self.bytes = end;
        apply(&self.unsynced)
    }

    /// Appends the unsynced changes as a chunk, and makes it durable.
    pub(super) fn sync(&mut self, medium: &mut dyn Medium) -> Result<(), JournalError> {
        let body = snap::raw::Encoder::new().compress_vec(&self.unsynced).map_err(std::io::Error::from)?;
        let fields = [body.len() as u32, CRC.checksum(&body)].map(u32::to_be_bytes);
        let chunk_bytes = (HEADER_BYTES + body.len()).next_multiple_of(PAGE_BYTES);
        let mut chunk = Vec::with_capacity(chunk_bytes);
        for part in [self.salt.to_be_bytes().as_slice(), fields.as_flattened(), &body] {
            chunk.extend_from_slice(part);
        }
        chunk.resize(chunk_bytes, 0);
        medium.write_log(self.bytes as u64, &chunk)?;
        self.bytes += chunk.len();
        medium.note_synced_end(SyncedEnd { salt: self.salt, bytes: self.bytes as u64 });
        self.unsynced.clear();
        self.unsynced.shrink_to(KEPT_BYTES_MAX);
        Ok(())
    }
}

/// Returns the compressed changes of the chunk at an offset, if it is valid.
fn chunk_at(file: &[u8], offset: usize, salt: u64) -> Option<&[u8]> {
    let (length, rest) = file.get(offset..)?.strip_prefix(&salt.to_be_bytes())?.split_first_chunk()?;
    let (checksum, rest) = rest.split_first_chunk()?;
    let body = rest.get(..u32::from_be_bytes(*length) as usize)?;
    (!body.is_empty() && CRC.checksum(body).to_be_bytes() == *checksum).then_some(body)
}
