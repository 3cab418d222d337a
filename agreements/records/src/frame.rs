//! The encoding of a row. A frame has its own name and checksum, so it can be found in a file whose structure is damaged.
//!
//! ```text
//! offset  bytes
//!      0      8  MAGIC
//!      8      4  CRC-32C of the rest
//!     12      1  kind
//!     13      8  number of the commit
//!     21      4  length of the record, or for the summary the number of records
//!     25      1  length of the name
//!     26      4  length of the data
//!     30         name, data
//! ```
use crate::Secrecy;
use flate2::{
    Compression,
    read::{DeflateDecoder, DeflateEncoder},
};
use memchr::memmem;
use std::io::{self, Read};

/// The longest record that becomes a row. Longer ones waste little space in files, and would slow every start down.
pub(crate) const ROW_BYTES_MAX: usize = 64 << 10;
/// The name of the summary, which no record can have.
pub(crate) const SUMMARY: &str = "";
const MAGIC: &[u8] = b"\xf7PVREC01";
const HEADER_BYTES: usize = 30;
static CRC: crc::Crc<u32, crc::Table<16>> = crc::Crc::<u32, crc::Table<16>>::new(&crc::CRC_32_ISCSI);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Plain = 0,
    /// The data is compressed with DEFLATE (RFC 1951).
    Compressed = 1,
    /// A frame without data, which shows that a record exists.
    Stub = 2,
    /// The number of records. Its data is one byte, which is 1 if free pages may have private bytes.
    Summary = 3,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Frame {
    pub(crate) kind: Kind,
    /// Tells a row from its older versions in free pages.
    pub(crate) commit: u64,
    pub(crate) length: u32,
    pub(crate) name: String,
    data: Vec<u8>,
}

impl Frame {
    /// Returns the frame of a record, unless the record must be a file.
    pub(crate) fn of_record(name: &str, bytes: &[u8], secrecy: Secrecy) -> Option<Self> {
        if bytes.len() > ROW_BYTES_MAX || name.len() > usize::from(u8::MAX) || !is_name(name) {
            return None;
        }
        let (kind, data) = match secrecy {
            Secrecy::Private => (Kind::Plain, bytes.to_vec()),
            Secrecy::Public => {
                let mut data = Vec::new();
                DeflateEncoder::new(bytes, Compression::default()).read_to_end(&mut data).ok()?;
                (Kind::Compressed, data)
            }
        };
        // Another member chooses the bytes of some records, and must not be able to plant a frame in them.
        let is_safe = memmem::find(&data, MAGIC).is_none();
        is_safe.then(|| Self { kind, commit: 0, length: bytes.len() as u32, name: name.to_owned(), data })
    }

    pub(crate) fn summary(commit: u64, records: u32, has_remains: bool) -> Self {
        Self { kind: Kind::Summary, commit, length: records, name: SUMMARY.to_owned(), data: vec![has_remains.into()] }
    }

    pub(crate) fn stub(&self) -> Self {
        Self { kind: Kind::Stub, name: self.name.clone(), data: Vec::new(), ..*self }
    }

    /// Returns the flag of a summary.
    pub(crate) fn has_remains(&self) -> bool {
        self.data == [1]
    }

    /// Returns the record. A stub stands for a lost one, which is empty.
    pub(crate) fn bytes(&self) -> io::Result<Vec<u8>> {
        if self.kind != Kind::Compressed {
            return Ok(self.data.clone());
        }
        let mut bytes = Vec::new();
        DeflateDecoder::new(self.data.as_slice()).take(self.length.into()).read_to_end(&mut bytes).map(|_| bytes)
    }

    /// Returns the length of [`Self::bytes`].
    pub(crate) fn record_length(&self) -> u64 {
        if self.kind == Kind::Stub { 0 } else { self.length.into() }
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let checked: [&[u8]; 7] = [
            &[self.kind as u8],
            &self.commit.to_be_bytes(),
            &self.length.to_be_bytes(),
            &[self.name.len() as u8],
            &(self.data.len() as u32).to_be_bytes(),
            self.name.as_bytes(),
            &self.data,
        ];
        let checked = checked.concat();
        [MAGIC, &CRC.checksum(&checked).to_be_bytes(), &checked].concat()
    }

    /// Decodes the frame at the start of `bytes`, if it is intact.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let (checksum, checked) = bytes.strip_prefix(MAGIC)?.split_first_chunk::<4>()?;
        let (&kind, rest) = checked.split_first()?;
        let (commit, rest) = rest.split_first_chunk::<8>()?;
        let (length, rest) = rest.split_first_chunk::<4>()?;
        let (&name_bytes, rest) = rest.split_first()?;
        let (data_bytes, rest) = rest.split_first_chunk::<4>()?;
        let (name, rest) = rest.split_at_checked(name_bytes.into())?;
        let (data, rest) = rest.split_at_checked(u32::from_be_bytes(*data_bytes) as usize)?;
        if CRC.checksum(&checked[..checked.len() - rest.len()]) != u32::from_be_bytes(*checksum) {
            return None;
        }

        let kind = *[Kind::Plain, Kind::Compressed, Kind::Stub, Kind::Summary].get(usize::from(kind))?;
        let name =
            str::from_utf8(name).ok().filter(|it| if kind == Kind::Summary { *it == SUMMARY } else { is_name(it) })?;
        let commit = u64::from_be_bytes(*commit);
        Some(Self { kind, commit, length: u32::from_be_bytes(*length), name: name.to_owned(), data: data.to_vec() })
    }

    /// Returns the intact frames at any offset of a file.
    pub(crate) fn scan(mut bytes: &[u8]) -> Vec<Self> {
        let mut frames = Vec::new();
        while let Some(start) = memmem::find(bytes, MAGIC) {
            let frame = Self::decode(&bytes[start..]);
            let length = frame.as_ref().map_or(MAGIC.len(), |it| HEADER_BYTES + it.name.len() + it.data.len());
            bytes = &bytes[start + length..];
            frames.extend(frame);
        }
        frames
    }
}

/// Returns whether a name is a path that stays within the directory.
fn is_name(name: &str) -> bool {
    name.split('/').all(|part| !matches!(part, "" | "." | ".."))
}
