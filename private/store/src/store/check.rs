//! Verifies the checksums of a store without opening or changing it.
use super::{
    DEFINITIONS_DIRECTORY, FORMAT_FILE, STREAMS_DIRECTORY, check_format, files,
    part::MAGIC,
    segment::Segment,
    staging,
    stream::{ANSWERS_FILE, DEVICES_FILE, STAGED_DIRECTORY, TOMBSTONES_FILE},
    tombstones::Tombstones,
};
use crate::{Error, Header, error::At, ranges::Ranges};
use alloy_primitives::B256;
use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    io,
    ops::RangeInclusive,
    path::{Path, PathBuf},
};

/// The contents and the problems that [`crate::Store::check`] has found.
#[derive(Debug, Default)]
pub struct Inventory {
    /// An error for each file that is corrupt, or that the other files prove to be lost.
    pub problems: Vec<Error>,
    /// The segments that end in an incomplete batch, as after a crash or a truncation.
    pub torn: Vec<PathBuf>,
    /// The hashes of the definitions.
    pub definitions: BTreeSet<B256>,
    batches: BTreeMap<B256, Ranges>,
    /// The names of each stream's staged files.
    staged: BTreeMap<B256, Vec<String>>,
    tombstones: BTreeMap<B256, u64>,
}

impl Inventory {
    /// Implements [`Store::check`](super::Store::check).
    pub(super) fn read(directory: &Path) -> Result<Self, Error> {
        let format = directory.join(FORMAT_FILE);
        let mut inventory = Self::default();
        fs::metadata(&format).at(&format)?;
        if let Err(error) = check_format(directory) {
            inventory.problems.push(error);
            return Ok(inventory);
        }
        let definitions = directory.join(DEFINITIONS_DIRECTORY);
        let streams = directory.join(STREAMS_DIRECTORY);
        inventory.problems.extend(check_complete_files(&definitions, 1)?);
        inventory.problems.extend(check_complete_files(&directory.join(super::keys::KEYS_DIRECTORY), 1)?);
        inventory.definitions.extend(files::list(&definitions)?.iter().filter_map(|name| name.parse::<B256>().ok()));
        for name in files::list(&streams)? {
            if let Ok(id) = name.parse::<B256>() {
                inventory.add_stream(id, &streams.join(name))?;
            }
        }
        Ok(inventory)
    }

    /// Returns whether the store has a directory for a stream.
    pub fn has_stream(&self, stream: B256) -> bool {
        self.batches.contains_key(&stream)
    }

    /// Returns the number of a stream's recorded tombstones, unless the stream is absent or their file is corrupt.
    pub fn recorded_tombstones(&self, stream: B256) -> Option<u64> {
        self.tombstones.get(&stream).copied()
    }

    /// Returns whether a batch is staged.
    pub fn is_staged(&self, stream: B256, header: &Header) -> bool {
        self.staged.get(&stream).is_some_and(|names| names.contains(&staging::name(header)))
    }

    /// Returns the batches from 1 to `last` that are in no segment. An erased batch keeps its place in one.
    pub fn absent(&self, stream: B256, last: u64) -> Vec<RangeInclusive<u64>> {
        let mut absent = Vec::new();
        let mut next = 1_u64;
        for held in self.batches.get(&stream).into_iter().flat_map(Ranges::iter) {
            absent.push(next..=last.min(held.start().saturating_sub(1)));
            next = held.end().saturating_add(1);
        }
        absent.push(next..=last);
        absent.retain(|run| !run.is_empty());
        absent
    }

    fn add_stream(&mut self, id: B256, stream: &Path) -> Result<(), Error> {
        let _lock = files::lock_directory(stream, File::lock_shared)?;
        self.staged.insert(id, files::list(&stream.join(STAGED_DIRECTORY))?);
        // A staged file has a frame for its header and one for its batch.
        self.problems.extend(check_complete_files(&stream.join(STAGED_DIRECTORY), 2)?);

        let numbers: Vec<u32> = files::list(stream)?.iter().filter_map(|name| Segment::parse_name(name)).collect();
        let mut batches = Ranges::default();
        let mut devices_used = 0;
        for number in &numbers {
            match check_segment(stream, *number) {
                Ok(segment) => {
                    devices_used = segment.summary.devices_used.max(devices_used);
                    batches.extend(&segment.summary.any);
                    if segment.source()?.length()? > segment.summary.bytes {
                        self.torn.push(segment.path);
                    }
                }
                Err(problem) => self.problems.push(problem),
            }
        }

        // Segments are numbered from 0 and never removed. A gap stays after its batches have been fetched again.
        let present = numbers.iter().zip(0_u32..).take_while(|(number, position)| **number == *position).count();
        let next = Segment::new(stream, present as u32);
        let is_lost = match present < numbers.len() {
            true => batches.bounds() != Some(1..=batches.count()),
            false => next.index_path().exists(),
        };
        if is_lost {
            self.problems.push(Error::corrupt(&next.path, "the file is missing"));
        }

        // The table needs a frame for each device that the segments refer to.
        self.problems.extend(check_growing_file(&stream.join(DEVICES_FILE), devices_used).err());
        self.problems.extend(check_growing_file(&stream.join(ANSWERS_FILE), 0).err());
        let path = stream.join(TOMBSTONES_FILE);
        match check_growing_file(&path, 0).and_then(|()| Tombstones::read(path)) {
            Ok((tombstones, _)) => _ = self.tombstones.insert(id, tombstones.recorded()),
            Err(problem) => self.problems.push(problem),
        }
        self.batches.insert(id, batches);
        Ok(())
    }
}

/// Reads a segment, and compares it with its index if it has one.
fn check_segment(stream: &Path, number: u32) -> Result<Segment, Error> {
    let mut segment = Segment::new(stream, number);
    let is_sealed = segment.index_path().try_exists().at(stream)?;
    segment.read_parts()?;
    // No checksum covers the magic bytes, and reads do not need them.
    let source = segment.source()?;
    for part in segment.parts(None)? {
        if source.bytes(part.offset, MAGIC.len() as u64)? != MAGIC {
            return Err(Error::corrupt(&segment.path, format!("invalid part at offset {}", part.offset)));
        }
    }
    if is_sealed {
        let sealed = Segment::open(stream, number)?;
        sealed.load_index()?;
        if sealed.summary.bytes != segment.summary.bytes {
            return Err(Error::corrupt(&segment.path, format!("invalid part at offset {}", segment.summary.bytes)));
        }
    }
    Ok(segment)
}

/// Checks a directory of files that are written atomically and have at least `frames_min` frames.
fn check_complete_files(directory: &Path, frames_min: u32) -> Result<Vec<Error>, Error> {
    let check = |path: &Path| match read_frames(path)? {
        // A running node may have removed a staged file since it was listed.
        (count, rest) if rest.is_empty() && (count >= frames_min || !path.exists()) => Ok(()),
        (count, _) => Err(invalid_frame(path, count)),
    };
    Ok(files::list(directory)?.iter().filter_map(|name| check(&directory.join(name)).err()).collect())
}

/// Checks a file that has at least `frames_min` frames, and whose end may be torn.
fn check_growing_file(path: &Path, frames_min: u32) -> Result<(), Error> {
    let (count, rest) = read_frames(path)?;
    if count < frames_min || (0..rest.len()).any(|offset| files::parse_frame(&rest[offset..]).is_some()) {
        return Err(invalid_frame(path, count));
    }
    Ok(())
}

/// Returns the number of valid frames at the start of a file, and the bytes after them. A missing file is empty.
fn read_frames(path: &Path) -> Result<(u32, Vec<u8>), Error> {
    let mut bytes = match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        bytes => bytes.at(path)?,
    };
    let mut count = 0;
    let mut end = 0;
    while let Some(contents) = files::parse_frame(&bytes[end..]) {
        count += 1;
        end = end + files::FRAME_HEADER_BYTES + contents.len();
    }
    Ok((count, bytes.split_off(end)))
}

fn invalid_frame(path: &Path, index: u32) -> Error {
    Error::corrupt(path, format!("frame {index} is invalid"))
}
