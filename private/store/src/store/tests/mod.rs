mod behavior;
mod event_time;
pub mod faults;
mod format;
mod keys;
mod memos;
mod model;
mod world;

use super::{Store, Tuning};
use crate::{batch::tests::*, *};
use alloy_primitives::B256;
use flate2::{Decompress, FlushDecompress};
use std::{
    fs,
    path::{Path, PathBuf},
};
use tempfile::TempDir;

/// Makes a few messages fill several pages and segments.
const TINY: Tuning =
    Tuning { page_bytes: 100, index_page_bytes: 8, segment_parts: 3, segment_rows: 12, segment_bytes: 4_000 };

/// Returns a temporary directory, in memory if possible, because the tests sync thousands of times.
fn directory() -> TempDir {
    tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap()
}

fn commitment(number: u64, header: Header) -> Commitment {
    Commitment { number, block_number: 100 + number, block_time: header.last_ms / 1_000 + 1, header }
}

/// Stages and promotes a batch of [`fleet`].
fn commit(store: &Store, number: u64, messages: Vec<DeviceMessage>) -> Commitment {
    let commitment = commitment(number, store.stage(&fleet(), GATEWAY, number, messages, date).unwrap());
    assert!(store.promote(fleet().stream(), &commitment).unwrap());
    commitment
}

/// Returns a tombstone for the day of [`NOON_MS`].
fn tombstone(device: Option<B256>, before_batch: u64) -> Tombstone {
    let day = (NOON_MS / DAY_MS) as u32;
    Tombstone { device, first_day: day, last_day: day, before_batch, ..Tombstone::default() }
}

fn files_in(directory: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    let mut files: Vec<_> = paths.flat_map(|path| if path.is_dir() { files_in(&path) } else { vec![path] }).collect();
    files.sort();
    files
}

/// The contents of all files, and whatever inflates from any offset in them. It does not rely on the format.
struct Remains(Vec<u8>);

impl Remains {
    fn of(directory: &Path) -> Self {
        let mut all = Vec::new();
        let mut inflater = Decompress::new(false);
        let mut text = vec![0; 1 << 12];
        for bytes in files_in(directory).iter().map(|path| fs::read(path).unwrap()) {
            for offset in 0..bytes.len() {
                inflater.reset(false);
                // A stream that breaks off still counts as far as it goes.
                let _ = inflater.decompress(&bytes[offset..], &mut text, FlushDecompress::None);
                let inflated = &text[..inflater.total_out() as usize];
                if inflated.contains(&b'-') || inflated.contains(&b':') {
                    all.extend_from_slice(inflated);
                }
            }
            all.extend(bytes);
        }
        Self(all)
    }

    fn contain(&self, marker: impl AsRef<[u8]>) -> bool {
        let marker = marker.as_ref();
        self.0.windows(marker.len()).any(|window| window[0] == marker[0] && window == marker)
    }
}
