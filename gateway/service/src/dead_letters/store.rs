//! The files of dead letters. Each holds the lines of JSON of one thing, and is named `OWNER-THING-NUMBER.jsonl`.
//!
//! A line ends in its [checksum](checked_json), which release 0.4.0 ignores and does not write. A line is removed by overwriting it with spaces, and a file is deleted only once it is blank.
//!
//! A full store evicts from its largest user, so each owner has an equal share, which its things and fleets divide
//! equally. Evicting a file takes the letters of all devices in it. A device is therefore stopped before that, once it
//! has as much as is left for its fleet. One such device gets half of the space, two get a third each, and so on.
use super::Letter;
use crate::status::{StatusBoard, count_messages};
use alloy_primitives::{Address, B256, Bytes};
use metrics::gauge;
use pervade_formats::checked_json;
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, DirBuilder, File},
    io::{self, Write},
    ops::Range,
    os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt},
    path::{Path, PathBuf},
};

/// The name of the directory within that of the journal.
pub(super) const DIRECTORY: &str = "dead-letters";
/// The size at which a file gets no more lines. It is the unit of eviction and of a replay.
pub(super) const FILE_BYTES: u64 = 256 << 10;
/// The unit in which files are charged, which also bounds their number.
pub(super) const BLOCK_BYTES: u64 = 4_096;
/// The start of a line, and the text of equal length that marks it.
const UNMARKED: &[u8] = br#"{"possibleDuplicate":false"#;
const MARKED: &[u8] = br#"{"possibleDuplicate":true "#;
/// The divisor of the store's size that gives the use at which the gateway warns. No letter is lost below twice that.
const WARNING_DIVISOR: u64 = 4;

const FILLING: &str = "dead letters fill a quarter of their space; fix their cause, and run `pervade thing replay`";
const DEVICE_FULL: &str = "a device has used its share of the dead letters, so its further messages are not kept";

/// A thing or fleet under one owner. The next owner does not get its letters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct OwnedSource {
    pub(crate) owner: Address,
    pub(crate) source: B256,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FileId {
    pub(crate) of: OwnedSource,
    number: u64,
}

impl FileId {
    fn parse(name: &str) -> Option<Self> {
        let mut parts = name.strip_suffix(".jsonl")?.splitn(3, '-');
        let of = OwnedSource { owner: parts.next()?.parse().ok()?, source: parts.next()?.parse().ok()? };
        Some(Self { of, number: parts.next()?.parse().ok()? })
    }
}

/// One line.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Record {
    pub(super) possible_duplicate: bool,
    #[serde(flatten)]
    pub(super) content: Content,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Content {
    Message(Letter),
    Encrypted(Bytes),
}

/// A letter to store.
pub(super) struct NewLetter {
    pub(super) of: OwnedSource,
    /// The hash of the device, if the source is a fleet.
    pub(super) device: Option<u64>,
    pub(super) record: Record,
}

#[derive(Default)]
struct FileSummary {
    /// The bytes of each device. A full file lists only those with a block or more, which bounds the memory. A private
    /// file lists only what this process has written.
    devices: BTreeMap<u64, u64>,
    bytes: u64,
    letters: u64,
    is_private: bool,
}

impl FileSummary {
    fn charged_bytes(&self) -> u64 {
        self.bytes.next_multiple_of(BLOCK_BYTES)
    }

    fn forget_small_devices(&mut self) {
        if self.bytes >= FILE_BYTES {
            self.devices.retain(|_, bytes| *bytes >= BLOCK_BYTES);
        }
    }
}

/// The directory and an index of its files. After an error, it must be opened again.
pub(super) struct Store {
    directory: PathBuf,
    bytes_max: u64,
    files: BTreeMap<FileId, FileSummary>,
    last_number: u64,
    status: StatusBoard,
}

impl Store {
    pub(super) fn open(directory: &Path, bytes_max: u64, status: StatusBoard) -> io::Result<Self> {
        let mut store = Self { directory: directory.into(), bytes_max, files: BTreeMap::new(), last_number: 0, status };
        if directory.try_exists()? {
            for entry in fs::read_dir(directory)? {
                if let Some(file) = entry?.file_name().to_str().and_then(FileId::parse) {
                    store.last_number = store.last_number.max(file.number);
                    store.files.insert(file, FileSummary::default());
                    store.remove(file, |_| false)?;
                }
            }
        }
        Ok(store)
    }

    fn path(&self, FileId { of, number }: FileId) -> PathBuf {
        self.directory.join(format!("{:#x}-{}-{number}.jsonl", of.owner, of.source))
    }

    fn of(&self, of: OwnedSource) -> impl DoubleEndedIterator<Item = (&FileId, &FileSummary)> {
        self.files.range(FileId { of, number: 0 }..=FileId { of, number: u64::MAX })
    }

    /// Returns the files of a thing or fleet. Those of one owner are in the order of their age.
    pub(super) fn files(&self, source: B256) -> Vec<FileId> {
        self.files.keys().filter(|file| file.of.source == source).copied().collect()
    }

    pub(super) fn private_streams(&self) -> BTreeSet<B256> {
        self.files.iter().filter(|(_, summary)| summary.is_private).map(|(file, _)| file.of.source).collect()
    }

    /// Stores records durably, and then evicts what exceeds the limit.
    pub(super) fn add(&mut self, letters: Vec<NewLetter>) -> io::Result<()> {
        if self.files.is_empty() {
            DirBuilder::new().recursive(true).mode(0o700).create(&self.directory)?;
            pervade_host::fs::sync_parent(&self.directory)?;
        }
        let mut texts = BTreeMap::<FileId, Vec<u8>>::new();
        let known_number = self.last_number;
        let warning_bytes = self.bytes_max / WARNING_DIVISOR;
        let mut used_bytes = self.used_bytes();
        for NewLetter { of, device, record } in letters {
            if device.is_some_and(|device| self.has_used_share(of, device, used_bytes)) {
                self.count_evicted(of, 1, DEVICE_FULL);
                continue;
            }
            let last = self.of(of).next_back().filter(|(_, summary)| summary.bytes < FILE_BYTES).map(|(file, _)| *file);
            let file = last.unwrap_or(FileId { of, number: self.last_number + 1 });
            self.last_number = self.last_number.max(file.number);
            // The line break comes first, because a crash can leave a line without its end.
            let line = [b"\n".to_vec(), checked_json::encode(&record)?].concat();
            let summary = self.files.entry(file).or_default();
            let bytes = line.len() as u64;
            let charged_before = summary.charged_bytes();
            summary.bytes += bytes;
            let added_bytes = summary.charged_bytes() - charged_before;
            if used_bytes <= warning_bytes && used_bytes + added_bytes > warning_bytes {
                self.status.reject(of.source, FILLING);
            }
            used_bytes += added_bytes;
            if let Some(device) = device {
                *summary.devices.entry(device).or_default() += bytes;
            }
            summary.forget_small_devices();
            summary.letters += 1;
            summary.is_private |= matches!(record.content, Content::Encrypted(_));
            texts.entry(file).or_default().extend(line);
        }
        for (file, text) in texts {
            let mut opened = File::options().append(true).create(true).mode(0o600).open(self.path(file))?;
            opened.write_all(&text)?;
            opened.sync_data()?;
            self.report(file.of);
        }
        if self.last_number > known_number {
            File::open(&self.directory)?.sync_all()?;
        }
        while let Some((file, letters)) = self.next_eviction() {
            self.remove(file, |_| true)?;
            self.count_evicted(file.of, letters, "the dead-letter store is full, so its oldest messages were deleted");
        }
        Ok(())
    }

    fn count_evicted(&self, of: OwnedSource, letters: u64, reason: &str) {
        count_messages("evicted", letters as usize);
        self.status.count(of.source, |counts| counts.evicted += letters);
        self.status.reject(of.source, reason);
    }

    fn used_bytes(&self) -> u64 {
        self.files.values().map(FileSummary::charged_bytes).sum()
    }

    /// Returns whether a device has more than is left for its fleet, which is the free space or the rest of the
    /// fleet's share. A device may always fill one file.
    fn has_used_share(&self, of: OwnedSource, device: u64, used_bytes: u64) -> bool {
        let free_bytes = self.bytes_max.saturating_sub(used_bytes);
        if used_bytes <= free_bytes {
            return false;
        }
        let device_bytes: u64 = self.of(of).filter_map(|(_, summary)| summary.devices.get(&device)).sum();
        if device_bytes <= free_bytes.max(FILE_BYTES) {
            return false;
        }

        let mut sources = Vec::from_iter(self.files.keys().map(|file| file.of));
        sources.dedup();
        let owners = sources.chunk_by(|first, second| first.owner == second.owner).count();
        let of_owner = sources.iter().filter(|source| source.owner == of.owner).count();
        let share = self.bytes_max / (owners * of_owner) as u64;
        let fleet_bytes: u64 = self.of(of).map(|(_, summary)| summary.charged_bytes()).sum();
        device_bytes > share.saturating_sub(fleet_bytes)
    }

    /// Publishes the used fraction of the store as a metric.
    pub(super) fn record_usage(&self) {
        gauge!("pervade_gateway_dead_letters_usage_ratio").set(self.used_bytes() as f64 / self.bytes_max as f64);
    }

    /// Returns the oldest file of the largest thing of the largest owner and its number of letters, if the store is too large.
    fn next_eviction(&self) -> Option<(FileId, u64)> {
        let sizes = || self.files.iter().map(|(file, summary)| (file.of, summary.charged_bytes()));
        if self.used_bytes() <= self.bytes_max {
            return None;
        }
        let owner = largest(sizes().map(|(of, bytes)| (of.owner, bytes)))?;
        let of = largest(sizes().filter(|(of, _)| of.owner == owner))?;
        self.of(of).next().map(|(file, summary)| (*file, summary.letters))
    }

    /// Returns the lines that are not blank, with their records unless they are corrupt. An evicted file has none.
    pub(super) fn read(&self, file: FileId) -> io::Result<Vec<(Range<u64>, Option<Record>)>> {
        let text = if self.files.contains_key(&file) { fs::read(self.path(file))? } else { Vec::new() };
        Ok(parse_lines(&text))
    }

    /// Durably marks the lines at some offsets as possible duplicates. Returns `false` if any of them is gone.
    pub(super) fn mark(&self, file: FileId, offsets: &BTreeSet<u64>) -> io::Result<bool> {
        if self.read(file)?.iter().filter(|(span, _)| offsets.contains(&span.start)).count() < offsets.len() {
            return Ok(false);
        }
        let opened = File::options().read(true).write(true).open(self.path(file))?;
        let mut start = [0; UNMARKED.len()];
        for offset in offsets {
            opened.read_exact_at(&mut start, *offset)?;
            if start == UNMARKED {
                opened.write_all_at(MARKED, *offset)?;
            }
        }
        opened.sync_data().map(|()| true)
    }

    /// Durably removes the lines whose offsets are selected, and those that are damaged or cut short.
    pub(super) fn remove(&mut self, file: FileId, is_selected: impl Fn(u64) -> bool) -> io::Result<()> {
        if !self.files.contains_key(&file) {
            return Ok(());
        }
        let opened = File::options().write(true).open(self.path(file))?;
        let mut summary = FileSummary { bytes: opened.metadata()?.len(), ..FileSummary::default() };
        for (span, record) in self.read(file)? {
            if record.is_none() {
                tracing::warn!(file = %self.path(file).display(), "dropping a damaged or incomplete dead letter");
            }
            match record.filter(|_| !is_selected(span.start)) {
                Some(record) => {
                    summary.letters += 1;
                    match record.content {
                        Content::Message(letter) => {
                            *summary.devices.entry(letter.device()).or_default() += span.end - span.start;
                        }
                        Content::Encrypted(_) => summary.is_private = true,
                    }
                }
                None => opened.write_all_at(&vec![b' '; (span.end - span.start) as usize], span.start)?,
            }
        }
        opened.sync_data()?;
        if summary.letters == 0 {
            fs::remove_file(self.path(file))?;
            self.files.remove(&file);
        } else {
            if let Some(known) = self.files.remove(&file).filter(|_| summary.is_private) {
                summary.devices = known.devices;
            }
            summary.forget_small_devices();
            self.files.insert(file, summary);
        }
        self.report(file.of);
        Ok(())
    }

    fn report(&self, of: OwnedSource) {
        let letters = self.of(of).map(|(_, summary)| summary.letters).sum();
        self.status.count(of.source, |counts| counts.dead_letters = letters);
    }
}

/// Returns the record of an intact line. The checksum of a line that was marked in place is that of the unmarked one.
fn parse_line(line: &[u8]) -> Option<Record> {
    let Some(rest) = line.strip_prefix(MARKED) else { return checked_json::decode(line).ok() };
    let record: Record = checked_json::decode(&[UNMARKED, rest].concat()).ok()?;
    Some(Record { possible_duplicate: true, ..record })
}

fn parse_lines(text: &[u8]) -> Vec<(Range<u64>, Option<Record>)> {
    let mut lines = Vec::new();
    let mut start = 0;
    for line in text.split(|byte| *byte == b'\n') {
        let end = start + line.len() as u64;
        if !line.trim_ascii().is_empty() {
            lines.push((start..end, parse_line(line)));
        }
        start = end + 1;
    }
    lines
}

/// Returns the files of a journal's dead letters that have an unreadable line, which the next start would drop.
///
/// # Errors
/// Returns an error if a file cannot be read.
pub fn damaged_dead_letters(journal: &Path) -> io::Result<Vec<PathBuf>> {
    let directory = journal.join(DIRECTORY);
    let mut damaged = Vec::new();
    if directory.try_exists()? {
        for entry in fs::read_dir(directory)? {
            let path = entry?.path();
            // A crash can cut the last line short.
            if parse_lines(&fs::read(&path)?).iter().rev().skip(1).any(|(_, record)| record.is_none()) {
                damaged.push(path);
            }
        }
    }
    Ok(damaged)
}

/// Returns the key with the largest sum.
fn largest<K: Ord>(sizes: impl Iterator<Item = (K, u64)>) -> Option<K> {
    let mut sums = BTreeMap::<K, u64>::new();
    sizes.for_each(|(key, bytes)| *sums.entry(key).or_default() += bytes);
    sums.into_iter().max_by_key(|(_, bytes)| *bytes).map(|(key, _)| key)
}
