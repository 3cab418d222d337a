//! Compresses the pages of parts with raw DEFLATE (RFC 1951), and remembers those that are likely to be read again.
//!
//! A page has about a hundred devices. A search that goes from device to device, as for the neighbors of a fleet's
//! meters, would inflate it once for each of them.
use crate::Invalid;
use alloy_primitives::map::HashMap;
use flate2::{Compression, write::DeflateEncoder};
use parking_lot::Mutex;
use std::{
    io::{self, Write},
    sync::{Arc, LazyLock},
};
use zlib_rs::{Inflate, InflateFlush, Status};

const COMPRESSION_LEVEL: u32 = 4;
/// The base-2 logarithm of the largest window of DEFLATE.
const WINDOW_BITS: u8 = 15;
/// The factor by which signed messages inflate at most, unless they are unusually repetitive.
const EXPECTED_INFLATION: usize = 3;
/// The most memory of the remembered pages. That is about six messages of each of 10,000 meters.
const REMEMBERED_BYTES_MAX: usize = 16 << 20;
/// The memory that a remembered page takes besides its two forms.
const ENTRY_BYTES: usize = 128;

/// The remembered pages of all streams.
pub static RECENT_PAGES: LazyLock<PageCache> = LazyLock::new(|| PageCache::new(REMEMBERED_BYTES_MAX));

/// Appends the compressed text to `out`.
pub fn deflate(out: Vec<u8>, text: &[u8]) -> io::Result<Vec<u8>> {
    let mut encoder = DeflateEncoder::new(out, Compression::new(COMPRESSION_LEVEL));
    encoder.write_all(text)?;
    encoder.finish()
}

/// Reverses [`deflate`]. It uses zlib-rs, which is faster at this than the backend of flate2.
pub fn inflate(compressed: &[u8]) -> Result<Arc<[u8]>, Invalid> {
    let mut decoder = Inflate::new(false, WINDOW_BITS);
    let mut text = vec![0; compressed.len() * EXPECTED_INFLATION];
    loop {
        let read = decoder.total_in() as usize;
        let written = decoder.total_out() as usize;
        if written == text.len() {
            text.resize(2 * written + 1, 0);
        }
        match decoder.decompress(&compressed[read..], &mut text[written..], InflateFlush::NoFlush) {
            Ok(Status::StreamEnd) => return Ok(Arc::from(&text[..decoder.total_out() as usize])),
            Ok(Status::Ok) => {}
            // There was room for the text, so the input has ended too early.
            Ok(Status::BufError) | Err(_) => return Err(Invalid::Malformed("compressed data")),
        }
    }
}

/// Whether a page is likely to be read again soon.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Reuse {
    Likely,
    Unlikely,
}

/// The texts of some pages. The key is the whole compressed page, so no entry can be out of date.
pub struct PageCache {
    bytes_max: usize,
    entries: Mutex<Entries>,
}

#[derive(Default)]
struct Entries {
    texts: HashMap<Box<[u8]>, Arc<[u8]>>,
    bytes: usize,
}

impl PageCache {
    fn new(bytes_max: usize) -> Self {
        Self { bytes_max, entries: Mutex::default() }
    }

    /// Does the same as [`inflate`]. A full cache starts anew.
    pub fn inflate(&self, compressed: &[u8], reuse: Reuse) -> Result<Arc<[u8]>, Invalid> {
        let known = self.entries.lock().texts.get(compressed).cloned();
        if let Some(text) = known {
            return Ok(text);
        }

        let text = inflate(compressed)?;
        let bytes = compressed.len() + text.len() + ENTRY_BYTES;
        if reuse == Reuse::Likely && bytes <= self.bytes_max {
            let mut entries = self.entries.lock();
            if entries.bytes + bytes > self.bytes_max {
                *entries = Entries::default();
            }
            entries.texts.insert(compressed.into(), text.clone());
            entries.bytes += bytes;
        }
        Ok(text)
    }

    /// Forgets all pages, so that erased messages do not stay in memory.
    pub fn clear(&self) {
        *self.entries.lock() = Entries::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::{Rng, SeedableRng, rngs::StdRng};

    /// Returns a text that is anything from constant to incompressible.
    fn random_text(rng: &mut StdRng, length_max: usize) -> Vec<u8> {
        let highest = [0_u8, 1, 15, 255][rng.random_range(0..4_usize)];
        let length = rng.random_range(0..=length_max);
        (0..length).map(|_| rng.random_range(0..=highest)).collect()
    }

    #[test]
    fn a_text_inflates_to_itself_and_a_part_of_it_is_rejected() {
        for seed in 0..60 {
            let mut rng = StdRng::seed_from_u64(seed);
            let text = random_text(&mut rng, [0, 300, 70_000][seed as usize % 3]);
            let compressed = deflate(Vec::new(), &text).unwrap();
            assert!(inflate(&compressed).unwrap()[..] == text[..], "seed {seed}");
            assert!(inflate(&compressed[..rng.random_range(0..compressed.len())]).is_err(), "seed {seed}");
        }
    }

    #[test]
    fn the_cache_returns_each_pages_own_text_within_its_limit() {
        let mut rng = StdRng::seed_from_u64(1);
        let texts = Vec::from_iter((0..40).map(|_| random_text(&mut rng, 3_000)));
        let pages = Vec::from_iter(texts.iter().map(|text| deflate(Vec::new(), text).unwrap()));
        let cache = PageCache::new(4_000);
        for step in 0..500 {
            let index = rng.random_range(0..pages.len());
            let reuse = if rng.random_bool(0.5) { Reuse::Likely } else { Reuse::Unlikely };
            assert!(cache.inflate(&pages[index], reuse).unwrap()[..] == texts[index][..], "step {step}");
            let held: usize = cache.entries.lock().texts.iter().map(|(page, text)| page.len() + text.len()).sum();
            assert!(held <= 4_000, "step {step}");
        }
    }

    #[test]
    fn only_a_page_that_is_likely_to_be_read_again_is_remembered() {
        let page = deflate(Vec::new(), b"a reading").unwrap();
        let cache = PageCache::new(1_000);
        let read = |reuse| cache.inflate(&page, reuse).unwrap();
        let [first, second, third] = [Reuse::Unlikely, Reuse::Likely, Reuse::Unlikely].map(read);
        assert!(!Arc::ptr_eq(&first, &second));
        assert!(Arc::ptr_eq(&second, &third));
        cache.clear();
        assert!(!Arc::ptr_eq(&third, &read(Reuse::Likely)));
    }
}
