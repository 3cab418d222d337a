//! A streaming reader for content-addressable archives (CAR), as written by IPFS gateways and tools.
//!
//! ```text
//! version 1   varint length │ CBOR {"roots": [CID ...], "version": 1}
//!             varint length │ CID │ block          one section per block, until the end
//! version 2   0a a1 67 "version" 02 │ 16 characteristics │ 8 data offset │ 8 data size │ 8 index offset   (little endian)
//!             ... version 1 archive at the data offset ... index (ignored)
//! ```
use crate::{
    AttestationError, ContentId, Meter, Work, cbor,
    dag_pb::varint,
    error::limit,
    limits::{CAR_HEADER_BYTES_MAX, CAR_SECTION_BYTES_MAX},
};
use coset::cbor::Value;

/// The version of a CAR container.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CarVersion {
    /// CARv1: a header followed by blocks.
    One,
    /// CARv2: a CARv1 archive wrapped together with an index.
    Two,
}

/// An unverified block from an archive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CarBlock<'a> {
    /// The block's binary CID, which may use an unsupported hash function. See [`ContentId::parse_binary`].
    pub id: &'a [u8],
    /// The block's contents.
    pub bytes: &'a [u8],
}

impl CarBlock<'_> {
    /// Verifies that the block hashes to its CID and returns the CID.
    ///
    /// # Errors
    /// Returns an error if the CID is malformed or unsupported, the hash does not match, or the meter is exhausted.
    pub fn check(&self, meter: &mut dyn Meter) -> Result<ContentId, AttestationError> {
        let id = ContentId::parse_binary(self.id)?;
        id.check(self.bytes, meter)?;
        Ok(id)
    }
}

/// A reader that yields the blocks of a CAR one at a time.
#[derive(Debug, Clone)]
pub struct CarReader<'a> {
    version: CarVersion,
    roots: Vec<Vec<u8>>,
    rest: &'a [u8],
}

const PRAGMA_V2: [u8; 11] = *b"\x0a\xa1gversion\x02";
const CHARACTERISTICS_BYTES: usize = 16;
const TAG_CID: u64 = 42;

impl<'a> CarReader<'a> {
    /// Parses the archive's header and returns a reader positioned at the first block.
    ///
    /// # Errors
    /// Returns an error if the header is malformed or too large, or the meter is exhausted.
    pub fn new(archive: &'a [u8], meter: &mut dyn Meter) -> Result<Self, AttestationError> {
        let (version, inner) = match archive.strip_prefix(&PRAGMA_V2) {
            Some(after) => (CarVersion::Two, inner_of_v2(archive, after)?),
            None => (CarVersion::One, archive),
        };
        let (header, rest) = section(inner, CAR_HEADER_BYTES_MAX)?.ok_or(malformed("missing header"))?;
        meter.spend(Work::Decode { bytes: header.len() })?;
        Ok(Self { version, roots: roots(header)?, rest })
    }

    /// Returns the version of the container.
    pub fn version(&self) -> CarVersion {
        self.version
    }

    /// Returns the binary CIDs of the archive's roots.
    pub fn roots(&self) -> &[Vec<u8>] {
        &self.roots
    }

    /// Returns the next block, or `None` at the end of the archive.
    ///
    /// # Errors
    /// Returns an error if the section is malformed or exceeds [`CAR_SECTION_BYTES_MAX`].
    pub fn next_block(&mut self) -> Result<Option<CarBlock<'a>>, AttestationError> {
        let Some((section, rest)) = section(self.rest, CAR_SECTION_BYTES_MAX)? else { return Ok(None) };
        self.rest = rest;
        let mut bytes = section;
        cid::Cid::read_bytes(&mut bytes).map_err(|_| malformed("section does not start with a CID"))?;
        let id_bytes = section.len().saturating_sub(bytes.len());
        let id = section.get(..id_bytes).ok_or(malformed("section does not start with a CID"))?;
        Ok(Some(CarBlock { id, bytes }))
    }
}

fn inner_of_v2<'a>(archive: &'a [u8], after_pragma: &'a [u8]) -> Result<&'a [u8], AttestationError> {
    let short = malformed("truncated CARv2 header");
    let fields = after_pragma.get(CHARACTERISTICS_BYTES..).ok_or(short.clone())?;
    let number = |index: usize| {
        let from = index.saturating_mul(8);
        let bytes: [u8; 8] = fields.get(from..from.saturating_add(8))?.try_into().ok()?;
        usize::try_from(u64::from_le_bytes(bytes)).ok()
    };
    let (Some(offset), Some(size)) = (number(0), number(1)) else { return Err(short) };
    let header_bytes = PRAGMA_V2.len().saturating_add(CHARACTERISTICS_BYTES).saturating_add(3 * 8);
    if offset < header_bytes {
        return Err(malformed("data offset points into the CARv2 header"));
    }
    let end = offset.checked_add(size).ok_or(malformed("data extends past the end of the archive"))?;
    archive.get(offset..end).ok_or(malformed("data extends past the end of the archive"))
}

/// Splits a length-prefixed section from the remaining input. Returns `None` if the input is empty.
fn section(bytes: &[u8], bytes_max: usize) -> Result<Option<(&[u8], &[u8])>, AttestationError> {
    if bytes.is_empty() {
        return Ok(None);
    }
    let (length, rest) = varint(bytes).ok_or(malformed("malformed section length"))?;
    let length = usize::try_from(length).map_err(|_| malformed("truncated section"))?;
    if length == 0 {
        return Err(malformed("empty section"));
    }
    limit("bytes in a CAR section", length, bytes_max)?;
    rest.split_at_checked(length).map(Some).ok_or(malformed("truncated section"))
}

fn roots(header: &[u8]) -> Result<Vec<Vec<u8>>, AttestationError> {
    let Value::Map(map) = cbor::decode("CAR header", header)? else { return Err(malformed("header is not a map")) };
    cbor::labels(&map).ok_or(malformed("header has a duplicate or invalid key"))?;
    let mut found = (None, None);
    for (key, value) in map {
        match key.as_text() {
            Some("version") => found.0 = cbor::unsigned(&value),
            Some("roots") => found.1 = Some(value),
            _ => return Err(malformed("header has an unknown key")),
        }
    }
    let (Some(1), Some(Value::Array(roots))) = found else {
        return Err(malformed("expected a CARv1 header with roots or a CARv2 header"));
    };
    roots.into_iter().map(root).collect()
}

/// Decodes a DAG-CBOR link: tag 42 around a byte string that holds a zero byte and the CID.
fn root(value: Value) -> Result<Vec<u8>, AttestationError> {
    let Value::Tag(TAG_CID, inner) = value else { return Err(malformed("root is not a DAG-CBOR link")) };
    match inner.as_bytes().and_then(|bytes| bytes.strip_prefix(&[0])) {
        Some(id) => Ok(id.to_vec()),
        None => Err(malformed("root is not a DAG-CBOR link")),
    }
}

fn malformed(reason: &'static str) -> AttestationError {
    AttestationError::Car { reason }
}
