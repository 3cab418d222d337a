//! The kinds of files that a validator has, and helpers to corrupt and copy them.
use eyre::{WrapErr, eyre};
use rand::{Rng, rngs::StdRng, seq::IndexedRandom};
use std::{
    fmt, fs,
    path::{Path, PathBuf},
};

/// A kind of file in a validator's directory.
#[derive(Debug)]
pub(super) struct FileKind {
    /// The name shown in the report.
    pub(super) name: &'static str,
    /// The directory of the files, relative to the validator's directory.
    dir: &'static str,
    /// The prefix and suffix of the file names.
    prefix: &'static str,
    suffix: &'static str,
    /// Strings that identify the file in an error message, in addition to its name.
    keywords: &'static [&'static str],
    /// Whether the file records what the validator has signed.
    pub(super) holds_signatures: bool,
}

impl FileKind {
    const fn new(name: &'static str, dir: &'static str, prefix: &'static str, suffix: &'static str) -> Self {
        Self { name, dir, prefix, suffix, keywords: &[], holds_signatures: false }
    }

    const fn keywords(self, keywords: &'static [&'static str]) -> Self {
        Self { keywords, ..self }
    }

    const fn with_signatures(self) -> Self {
        Self { holds_signatures: true, ..self }
    }
}

/// All kinds of files.
pub(super) const KINDS: [FileKind; 16] = [
    FileKind::new("consensus WAL", "data/consensus", "log", "").keywords(&["consensus/log"]).with_signatures(),
    FileKind::new("sign state", "data/consensus", "signed", "").keywords(&["sign state"]).with_signatures(),
    FileKind::new("RocksDB table", "data/db/db", "", ".sst").keywords(&["a database file is corrupt"]),
    FileKind::new("RocksDB log", "data/db/db", "0", ".log").keywords(&["write-ahead log"]),
    FileKind::new("RocksDB MANIFEST", "data/db/db", "MANIFEST-", "").keywords(&["MANIFEST"]),
    FileKind::new("RocksDB CURRENT", "data/db/db", "CURRENT", "").keywords(&["MANIFEST"]),
    FileKind::new("RocksDB OPTIONS", "data/db/db", "OPTIONS-", ""),
    FileKind::new("durable-head marker", "data/db", "head", "").keywords(&["\"head\""]),
    FileKind::new("pool journal", "data/txpool", "", ""),
    FileKind::new("address book", "data", "peers", ""),
    FileKind::new("stored genesis", "data", "genesis.json", "").keywords(&["genesis"]),
    FileKind::new("genesis file", "", "genesis.json", "").keywords(&["genesis"]),
    FileKind::new("keystore", "", "validator.json", ""),
    FileKind::new("password", "", "password.txt", "").keywords(&["password"]),
    FileKind::new("node key", "", "nodekey", ""),
    // An invalid setting is rejected where it is used, so the error names the setting or the resource it refers to.
    FileKind::new("settings", "", "node.toml", "").keywords(&[
        "--",
        "cannot read",
        "cannot serve",
        "network:",
        "address",
    ]),
];

/// The location of a flipped bit.
#[derive(Debug, Clone)]
pub(super) struct Flip {
    /// The path of the file, relative to the validator's directory.
    file: PathBuf,
    byte: usize,
    bit: u8,
}

impl fmt::Display for Flip {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, byte {}, bit {}", self.file.display(), self.byte, self.bit)
    }
}

impl FileKind {
    /// Returns the non-empty files of this kind, relative to the validator's directory.
    fn files(&self, node_dir: &Path) -> Vec<PathBuf> {
        let entries = fs::read_dir(node_dir.join(self.dir)).into_iter().flatten().flatten();
        let names = entries.filter(|entry| entry.metadata().is_ok_and(|data| data.is_file() && data.len() > 0));
        let names = names.filter_map(|entry| entry.file_name().into_string().ok());
        let is_match = |name: &String| match (self.prefix, self.suffix) {
            ("", suffix) => name.ends_with(suffix),
            (prefix, "") if prefix.ends_with('-') => name.starts_with(prefix),
            (exact, "") => name == exact,
            (prefix, suffix) => name.starts_with(prefix) && name.ends_with(suffix),
        };
        let mut files: Vec<_> = names.filter(is_match).map(|name| Path::new(self.dir).join(name)).collect();
        files.sort();
        files
    }

    pub(super) fn has_files(&self, node_dir: &Path) -> bool {
        !self.files(node_dir).is_empty()
    }

    /// Returns whether `message` identifies the corrupted file.
    pub(super) fn is_named(&self, flip: &Flip, message: &str) -> bool {
        let name = flip.file.file_name().unwrap_or_default().to_string_lossy();
        message.contains(&*name) || self.keywords.iter().any(|keyword| message.contains(keyword))
    }
}

/// Flips one bit in a file of this kind. Half of the flips target a nonzero byte, because some files consist mostly of
/// padding.
pub(super) fn flip_one_bit(kind: &FileKind, node_dir: &Path, random: &mut StdRng) -> eyre::Result<Flip> {
    let files = kind.files(node_dir);
    let file = files.choose(random).ok_or_else(|| eyre!("no {} in {}", kind.name, node_dir.display()))?.clone();
    let path = node_dir.join(&file);
    let mut bytes = fs::read(&path).wrap_err_with(|| path.display().to_string())?;
    let written: Vec<usize> = (0..bytes.len()).filter(|index| bytes[*index] != 0).collect();
    let end = written.last().map_or(bytes.len(), |last| last + 1);
    let byte = match written.choose(random) {
        Some(byte) if random.random() => *byte,
        _ => random.random_range(0..end),
    };
    let bit = random.random_range(0..8);
    bytes[byte] ^= 1 << bit;
    fs::write(&path, bytes)?;
    Ok(Flip { file, byte, bit })
}

/// Copies a directory recursively, without the socket that a killed node leaves behind.
pub(super) fn copy_dir(from: &Path, to: &Path) -> eyre::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let (entry, source) = entry.map(|entry| (entry.file_name(), entry.path()))?;
        if source.is_dir() {
            copy_dir(&source, &to.join(entry))?;
        } else if source.is_file() {
            fs::copy(&source, to.join(entry))?;
        }
    }
    Ok(())
}
