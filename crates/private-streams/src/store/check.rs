//! Verifies the checksums of a store without opening or changing it.
use super::{
    DEFINITIONS_DIRECTORY, FORMAT, FORMAT_FILE, STREAMS_DIRECTORY, Store, files,
    segment::Segment,
    stream::{DEVICES_FILE, STAGED_DIRECTORY, TOMBSTONES_FILE},
};
use crate::{Error, error::At};
use std::{
    fs::{self, File},
    io,
    path::Path,
};

impl Store {
    /// Reads every file of the store in `directory`, and returns a problem for each one that is corrupt.
    ///
    /// Damage to the last write of a file that is still growing looks like a crash, and is not reported.
    pub fn check(directory: &Path) -> Result<Vec<Error>, Error> {
        let format = directory.join(FORMAT_FILE);
        if fs::read(&format).at(&format)? != FORMAT {
            return Ok(vec![Error::corrupt(&format, "unknown format, unless another release wrote it")]);
        }
        let mut problems = check_complete_files(&directory.join(DEFINITIONS_DIRECTORY))?;
        let streams = directory.join(STREAMS_DIRECTORY);
        for stream in files::list(&streams)?.iter().map(|name| streams.join(name)) {
            let _lock = files::lock_directory(&stream, File::lock_shared)?;
            problems.extend(check_complete_files(&stream.join(STAGED_DIRECTORY))?);
            let mut devices_used = 0;
            for number in files::list(&stream)?.iter().filter_map(|name| Segment::parse_name(name)) {
                match check_segment(&stream, number) {
                    Ok(used) => devices_used = used.max(devices_used),
                    Err(problem) => problems.push(problem),
                }
            }
            problems.extend(check_growing_file(&stream.join(DEVICES_FILE), devices_used).err());
            problems.extend(check_growing_file(&stream.join(TOMBSTONES_FILE), 0).err());
        }
        Ok(problems)
    }
}

/// Returns one more than the highest device number in an intact segment.
fn check_segment(stream: &Path, number: u32) -> Result<u32, Error> {
    let mut segment = Segment::new(stream, number);
    let is_sealed = segment.index_path().try_exists().at(stream)?;
    segment.read_parts()?;
    if is_sealed {
        let sealed = Segment::open(stream, number)?;
        sealed.load_index()?;
        if sealed.summary.bytes != segment.summary.bytes {
            return Err(Error::corrupt(&segment.path, format!("invalid part at offset {}", segment.summary.bytes)));
        }
    }
    Ok(segment.summary.devices_used)
}

/// Checks a directory of files that are written atomically.
fn check_complete_files(directory: &Path) -> Result<Vec<Error>, Error> {
    let check = |path: &Path| match read_frames(path)? {
        (_, rest) if rest.is_empty() => Ok(()),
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
    let (mut count, mut end) = (0, 0);
    while let Some(contents) = files::parse_frame(&bytes[end..]) {
        (count, end) = (count + 1, end + files::FRAME_HEADER_BYTES + contents.len());
    }
    Ok((count, bytes.split_off(end)))
}

fn invalid_frame(path: &Path, index: u32) -> Error {
    Error::corrupt(path, format!("frame {index} is invalid"))
}
