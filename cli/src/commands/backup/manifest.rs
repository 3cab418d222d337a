//! The manifest of a backup, by which a restore detects missing and damaged files.
use super::{DATA_PART, NODE_PART, invalid, names_in};
use crate::{CliError, commands::private::now};
use alloy_primitives::{B256, Bytes, Keccak256};
use pervade_formats::check_version;
use pervade_storage::RulesStamp;
use pervade_things::format_time;
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, BufRead, BufReader, Read},
    path::{Path, PathBuf},
};

const FILE: &str = "manifest.json";
/// The format of an encrypted backup.
const FORMAT: u32 = 3;
/// The format of a plain backup, which release 0.4.0 can restore too.
const OLDEST_FORMAT: u32 = 2;

/// The field that the manifests of all formats have.
#[derive(Deserialize)]
struct Header {
    format: u32,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Manifest {
    format: u32,
    /// The time of the backup, in Unix seconds.
    time: u64,
    pub(super) genesis: B256,
    /// The encoded [`RulesStamp`].
    rules: Bytes,
    /// The number of the node's latest block, or 0 if it is unknown.
    pub(super) head: u64,
    /// The public keys to which the files are encrypted, if they are.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) recipients: Vec<String>,
    /// The name of the node's member, after which the directory of the secret key is named.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) member: Option<String>,
    /// The keccak-256 hash of each file as it is stored, by its path in the backup. A hash of the plain text would let
    /// anyone confirm a guess.
    files: BTreeMap<PathBuf, B256>,
}

impl Manifest {
    /// Describes the files in `backup`.
    pub(super) fn new(backup: &Path, genesis: B256, rules: &RulesStamp, head: u64) -> Result<Self, CliError> {
        let rules = Bytes::from(rules.encoded());
        let files = hash_files(backup)?;
        Ok(Self {
            format: OLDEST_FORMAT,
            time: now(),
            genesis,
            rules,
            head,
            recipients: Vec::new(),
            member: None,
            files,
        })
    }

    /// Notes that the files are encrypted.
    pub(super) fn set_encryption(&mut self, recipients: Vec<String>, member: Option<String>) {
        self.format = FORMAT;
        self.recipients = recipients;
        self.member = member;
    }

    /// Completes the backup.
    pub(super) fn write(&self, backup: &Path) -> Result<(), CliError> {
        let json = serde_json::to_vec_pretty(self).map_err(|error| invalid(error.to_string()))?;
        pervade_host::fs::replace(&backup.join(FILE), &json).map_err(CliError::file("write", backup.join(FILE)))
    }

    /// Reads the manifest, and verifies each file that it lists. No path in the result leads out of the backup.
    pub(super) fn verify(backup: &Path) -> Result<Self, CliError> {
        let incomplete = |error: io::Error| invalid(format!("is not a complete backup: {FILE}: {error}"));
        let json = fs::read(backup.join(FILE)).map_err(incomplete)?;
        let header: Header = serde_json::from_slice(&json).map_err(|error| incomplete(error.into()))?;
        check_version("the backup", header.format, OLDEST_FORMAT..=FORMAT)
            .map_err(|error| invalid(error.to_string()))?;
        let manifest: Self = serde_json::from_slice(&json).map_err(|error| incomplete(error.into()))?;

        let damaged = || invalid(format!("{FILE} is damaged; use another backup"));
        let rules = RulesStamp::decode(&manifest.rules).ok_or_else(damaged)?;
        rules.check().map_err(|mismatch| invalid(mismatch.to_string()))?;
        if manifest.is_encrypted() == manifest.recipients.is_empty() {
            return Err(damaged());
        }
        let found = hash_files(backup)?;
        if let Some((name, _)) = manifest.files.iter().find(|(name, hash)| found.get(*name) != Some(*hash)) {
            return Err(invalid(format!("{} is missing or damaged; use another backup", name.display())));
        }
        Ok(manifest)
    }

    pub(super) fn is_encrypted(&self) -> bool {
        self.format > OLDEST_FORMAT
    }

    /// Returns the paths of the files within the backup, as they are without encryption.
    pub(super) fn plain_names(&self) -> Vec<PathBuf> {
        let plain = |name: &PathBuf| if self.is_encrypted() { name.with_extension("") } else { name.clone() };
        self.files.keys().map(plain).collect()
    }

    pub(super) fn describe(&self) -> String {
        format!("{} files of {}, at block {}", self.files.len(), format_time(self.time), self.head)
    }
}

fn hash_files(backup: &Path) -> Result<BTreeMap<PathBuf, B256>, CliError> {
    let mut files = BTreeMap::new();
    let mut pending = vec![PathBuf::from(NODE_PART), PathBuf::from(DATA_PART)];
    while let Some(name) = pending.pop() {
        let path = backup.join(&name);
        if path.is_dir() {
            pending.extend(names_in(&path)?.iter().map(|child| name.join(child)));
        } else {
            files.insert(name, File::open(&path).and_then(hash).map_err(CliError::file("read", &path))?);
        }
    }
    Ok(files)
}

pub(super) fn hash(contents: impl Read) -> io::Result<B256> {
    let mut reader = BufReader::new(contents);
    let mut hasher = Keccak256::new();
    while !reader.fill_buf()?.is_empty() {
        hasher.update(reader.buffer());
        reader.consume(reader.buffer().len());
    }
    Ok(hasher.finalize())
}
