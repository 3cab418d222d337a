//! The libFuzzer entry. It runs in the directory that `costs prepare` has filled.
#![no_main]
use libfuzzer_sys::{Corpus, fuzz_mutator, fuzz_target, fuzzer_mutate};
use parking_lot::Mutex;
use pervade_costs::Search;
use std::sync::LazyLock;

static SEARCH: LazyLock<Mutex<Search>> =
    LazyLock::new(|| Mutex::new(Search::open(".".as_ref(), fuzzer_mutate).expect("a prepared directory")));

fuzz_target!(init: LazyLock::force(&SEARCH), |bytes: &[u8]| -> Corpus {
    if SEARCH.lock().run(bytes) { Corpus::Keep } else { Corpus::Reject }
});

fuzz_mutator!(|bytes: &mut [u8], size: usize, size_max: usize, seed: u32| {
    let Some(new) = SEARCH.lock().mutate(&bytes[..size], seed).filter(|new| new.len() <= size_max) else { return size };
    bytes[..new.len()].copy_from_slice(&new);
    new.len()
});
