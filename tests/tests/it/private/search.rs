//! Searches files, databases and messages for planted markers and their hashes, in every common encoding.
use alloy_primitives::keccak256;
use base64::{
    Engine as _,
    engine::general_purpose::{STANDARD_NO_PAD, URL_SAFE_NO_PAD},
};
use eyre::{WrapErr, ensure};
use flate2::{Compression, Decompress, FlushDecompress, Status, write::DeflateEncoder};
use memchr::memmem::Finder;
use rocksdb::{DB, IteratorMode, Options};
use sha2::{Digest, Sha256};
use std::{
    collections::BTreeMap,
    fs,
    io::{ErrorKind, Write},
    path::Path,
};

/// The minimum length of a marker. A shorter one could occur by chance.
const MARKER_BYTES_MIN: usize = 6;
/// The maximum size of a decompressed DEFLATE stream. All data in this test is far smaller.
const INFLATED_BYTES_MAX: usize = 4 << 20;

/// A value that only some parties may know.
#[derive(Debug, Clone)]
pub struct Marker {
    /// The description in reports.
    pub name: String,
    pub bytes: Vec<u8>,
}

impl Marker {
    pub fn new(name: impl Into<String>, bytes: impl AsRef<[u8]>) -> Self {
        assert!(bytes.as_ref().len() >= MARKER_BYTES_MIN);
        Self { name: name.into(), bytes: bytes.as_ref().to_vec() }
    }

    /// Returns the marker and its hashes in each encoding.
    fn patterns(&self) -> Vec<Vec<u8>> {
        let forms = [self.bytes.clone(), keccak256(&self.bytes).to_vec(), Sha256::digest(&self.bytes).to_vec()];
        let mut patterns: Vec<_> = forms.iter().flat_map(|form| encodings(form)).collect();
        patterns.sort();
        patterns.dedup();
        patterns
    }
}

fn encodings(bytes: &[u8]) -> Vec<Vec<u8>> {
    let mut all = vec![bytes.to_vec(), hex::encode(bytes).into_bytes(), hex::encode_upper(bytes).into_bytes()];
    // Base64 encodes groups of three bytes. Inside longer data, a group can start at any of the first three bytes.
    for rest in (0..3).map(|skipped| &bytes[skipped..]) {
        let groups = &rest[..rest.len() / 3 * 3];
        all.extend([STANDARD_NO_PAD, URL_SAFE_NO_PAD].map(|engine| engine.encode(groups).into_bytes()));
    }
    all.retain(|pattern| pattern.len() >= MARKER_BYTES_MIN);
    all
}

/// The data that one party has, as named byte strings.
#[derive(Debug, Default)]
pub struct Haystack(Vec<(String, Vec<u8>)>);

impl Haystack {
    pub fn add(&mut self, place: impl Into<String>, bytes: impl Into<Vec<u8>>) {
        self.0.push((place.into(), bytes.into()));
    }

    /// Adds bytes, and the content of every DEFLATE stream that starts anywhere in them. This needs no knowledge of the
    /// format, so it also finds data that the format no longer refers to.
    pub fn add_inflated(&mut self, place: &str, bytes: Vec<u8>) {
        self.add(format!("{place}, decompressed"), inflate_all(&bytes));
        self.add(place, bytes);
    }

    /// Adds a file, or all files under a directory. RocksDB databases are also decoded, so none may be in use.
    pub fn add_files(&mut self, path: &Path) -> eyre::Result<()> {
        let place = path.display().to_string();
        if path.is_dir() {
            if path.join("CURRENT").is_file() {
                self.add_database(path).wrap_err(place)?;
            }
            return fs::read_dir(path)?.try_for_each(|entry| self.add_files(&entry?.path()));
        }
        if !path.is_file() {
            return Ok(());
        }
        self.add("a file name", place.as_bytes());
        let is_decoded = path.with_file_name("CURRENT").is_file();
        match fs::read(path).map(without_padding) {
            Ok(bytes) if is_decoded || str::from_utf8(&bytes).is_ok() => self.add(place, bytes),
            Ok(bytes) => self.add_inflated(&place, bytes),
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(error).wrap_err(place),
        }
        Ok(())
    }

    /// Adds the keys and values of all columns, which RocksDB decompresses from its tables and its write-ahead log.
    fn add_database(&mut self, path: &Path) -> eyre::Result<()> {
        // RocksDB crashes if it reads a database with tracked logs without this option.
        let mut options = Options::default();
        options.set_track_and_verify_wals_in_manifest(true);
        let columns = DB::list_cf(&options, path)?;
        let database = DB::open_cf_for_read_only(&options, path, &columns, false)?;
        for name in &columns {
            let mut bytes = Vec::new();
            for record in database.iterator_cf(database.cf_handle(name).expect("it was opened"), IteratorMode::Start) {
                let (key, value) = record?;
                bytes.extend_from_slice(&key);
                bytes.extend_from_slice(&value);
            }
            self.add(format!("{}, column {name}", path.display()), bytes);
        }
        Ok(())
    }

    /// Returns the names of the markers that occur, each with the first place that has it.
    pub fn find<'a>(&'a self, markers: &'a [Marker]) -> BTreeMap<&'a str, &'a str> {
        let place_of = |pattern: &Vec<u8>| {
            let finder = Finder::new(pattern);
            self.0.iter().find(|(_, bytes)| finder.find(bytes).is_some()).map(|(place, _)| place.as_str())
        };
        markers
            .iter()
            .filter_map(|marker| Some((&*marker.name, marker.patterns().iter().find_map(place_of)?)))
            .collect()
    }

    /// Checks that none of the markers occurs.
    pub fn has_none(&self, markers: &[Marker]) -> eyre::Result<()> {
        let found = self.find(markers);
        ensure!(!markers.is_empty() && found.is_empty(), "found {found:#?}");
        Ok(())
    }

    /// Checks that every marker occurs, which shows that the search can find such data here.
    pub fn has_all(&self, markers: &[Marker]) -> eyre::Result<()> {
        let found = self.find(markers);
        let missing: Vec<_> = markers.iter().map(|it| &*it.name).filter(|name| !found.contains_key(name)).collect();
        ensure!(!markers.is_empty() && missing.is_empty(), "the search does not find {missing:?}");
        Ok(())
    }
}

/// Shortens the zeros at the end of a preallocated file, which would take most of the time of a search. More of them
/// remain than any marker has.
fn without_padding(mut bytes: Vec<u8>) -> Vec<u8> {
    const PAGE: usize = 4_096;
    while bytes.ends_with(&[0; 2 * PAGE]) {
        bytes.truncate(bytes.len() - PAGE);
    }
    bytes
}

/// Returns the concatenated output of the DEFLATE streams at all offsets.
fn inflate_all(bytes: &[u8]) -> Vec<u8> {
    let mut all = Vec::new();
    let mut output = vec![0; INFLATED_BYTES_MAX];
    let mut inflater = Decompress::new(false);
    for start in 0..bytes.len() {
        // Bits 1 and 2 are the block type. A stored block (0) is readable as it is, and type 3 is invalid.
        if !matches!(bytes[start] >> 1 & 3, 1 | 2) {
            continue;
        }
        inflater.reset(false);
        let status = inflater.decompress(&bytes[start..], &mut output, FlushDecompress::Finish);
        if matches!(status, Ok(Status::StreamEnd)) {
            all.extend_from_slice(&output[..inflater.total_out() as usize]);
        }
    }
    all
}

#[test]
fn search_finds_encoded_hashed_and_compressed_markers() -> eyre::Result<()> {
    let markers = [Marker::new("marker", "planted-marker")];
    let mut compressed = DeflateEncoder::new(b"odd".to_vec(), Compression::best());
    compressed.write_all(&b"a planted-marker".repeat(9))?;
    let compressed = compressed.finish()?;
    let hashes = [keccak256("planted-marker").to_string(), hex::encode_upper(Sha256::digest("planted-marker"))];
    let base64 = ["", "a", "ab"].map(|before| STANDARD_NO_PAD.encode(format!("{before}planted-marker!")));
    for bytes in hashes.into_iter().chain(base64).map(String::into_bytes).chain([compressed]) {
        let mut haystack = Haystack::default();
        haystack.add_inflated("sample", bytes);
        haystack.has_all(&markers)?;
        haystack.has_none(&[Marker::new("other", "another-secret")])?;
    }
    Ok(())
}
