//! Keeps what a stream's owner has said about the messages that this node gets only as hashes, or not at all.
//!
//! An answer is a key, and the last batch for which it holds. A bill must stay reproducible after its agreement has ended,
//! when no owner answers any more. The key is a hash, so the file has nothing to erase.
use super::files;
use crate::{
    Error, Invalid,
    codec::{Put, Reader},
    error::At,
};
use alloy_primitives::B256;
use std::{collections::BTreeMap, path::PathBuf};

/// The most frames in a stream's file, at about 45 bytes each. Then the file starts anew, with the newer half of them.
const FRAMES_MAX: usize = 1 << 19;

/// The answers of one stream.
pub struct Answers {
    path: PathBuf,
    bytes: u64,
    frames: usize,
    through: BTreeMap<B256, u64>,
}

impl Answers {
    /// Reads the file. The next write replaces a torn tail, and the node asks again for what that had.
    pub fn open(path: PathBuf) -> Result<Self, Error> {
        let mut frames = 0;
        let mut through = BTreeMap::new();
        let bytes = files::scan_frames(&path, |contents| {
            let (key, batch) = decode(contents).at(&path)?;
            frames += 1;
            through.insert(key, batch);
            Ok(())
        })?;
        Ok(Self { path, bytes, frames, through })
    }

    /// Returns the last batch for which an answer holds, or zero.
    pub fn get(&self, key: B256) -> u64 {
        self.through.get(&key).copied().unwrap_or(0)
    }

    /// Stores the answers that reach further than the known ones, and returns whether there are any.
    pub fn add(&mut self, answers: &[(B256, u64)]) -> Result<bool, Error> {
        self.add_within(answers, FRAMES_MAX)
    }

    fn add_within(&mut self, answers: &[(B256, u64)], frames_max: usize) -> Result<bool, Error> {
        let new = BTreeMap::from_iter(answers.iter().copied().filter(|(key, batch)| *batch > self.get(*key)));
        if new.is_empty() {
            return Ok(false);
        }

        if self.frames + new.len() > frames_max {
            let mut newest = Vec::from_iter(self.through.clone());
            newest.sort_unstable_by_key(|(_, batch)| std::cmp::Reverse(*batch));
            let kept = BTreeMap::from_iter(newest.into_iter().take(frames_max / 2));
            let bytes = encode(&kept);
            files::replace(&self.path, &bytes)?;
            self.bytes = bytes.len() as u64;
            self.frames = kept.len();
            self.through = kept;
        }

        let bytes = encode(&new);
        files::append(&self.path, self.bytes, &bytes)?;
        self.bytes += bytes.len() as u64;
        self.frames += new.len();
        self.through.extend(new);
        Ok(true)
    }
}

fn encode(answers: &BTreeMap<B256, u64>) -> Vec<u8> {
    let mut bytes = Vec::new();
    for (key, batch) in answers {
        let mut contents = key.to_vec();
        contents.put_number(*batch);
        files::put_frame(&mut bytes, &contents);
    }
    bytes
}

fn decode(contents: &[u8]) -> Result<(B256, u64), Invalid> {
    let mut reader = Reader(contents);
    Ok((B256::new(reader.array("the key of an answer")?), reader.number("a batch number")?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_the_furthest_answers_and_beyond_the_limit_the_newer_half() {
        let directory = tempfile::tempdir().unwrap();
        let open = || Answers::open(directory.path().join("answers")).unwrap();
        let key = B256::repeat_byte;
        let stored = || [1, 2, 3, 4].map(|byte| open().get(key(byte)));

        assert!(open().add_within(&[(key(1), 5), (key(2), 6), (key(3), 7)], 4).unwrap());
        assert!(!open().add_within(&[(key(1), 5), (key(2), 1)], 4).unwrap());
        assert!(open().add_within(&[(key(1), 8)], 4).unwrap());
        assert_eq!(stored(), [8, 6, 7, 0]);
        assert!(open().add_within(&[(key(4), 9)], 4).unwrap());
        assert_eq!(stored(), [8, 0, 7, 9]);
    }

    #[test]
    fn matches_golden_bytes() {
        let bytes = encode(&[(B256::repeat_byte(0xaa), 300)].into());
        assert_eq!(files::parse_frame(&bytes).unwrap(), [&[0xaa_u8; 32][..], &[0xac, 0x02][..]].concat());
    }
}
