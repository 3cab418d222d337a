//! Selects a mutant at run time. Only the instrumented copy of the source links this crate.
//!
//! `MUTANT` is the number of the active mutant. The numbers of all mutants that would have had an effect are appended to
//! the file `MUTANT_LOG`.
#![feature(core_intrinsics, const_eval_select)]
#![allow(internal_features)]
use std::{
    env,
    fs::File,
    io::Write,
    sync::{
        LazyLock,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

const MUTANTS_MAX: usize = 1 << 15;

static ACTIVE: LazyLock<Option<usize>> = LazyLock::new(|| env::var("MUTANT").ok()?.parse().ok());
static LOG: LazyLock<Option<File>> =
    LazyLock::new(|| env::var("MUTANT_LOG").ok().map(|path| File::options().append(true).open(path).unwrap()));
static IS_LOGGED: [AtomicBool; MUTANTS_MAX] = [const { AtomicBool::new(false) }; MUTANTS_MAX];

/// Returns whether the mutant is active. Constants are never mutated.
pub const fn is_on(mutant: usize) -> bool {
    const fn at_compile_time(_: usize) -> bool {
        false
    }
    std::intrinsics::const_eval_select((mutant,), at_compile_time, at_run_time)
}

/// Returns the result of the original or the mutated comparison.
pub const fn select(mutant: usize, original: bool, mutated: bool) -> bool {
    original ^ (original != mutated && is_on(mutant))
}

fn at_run_time(mutant: usize) -> bool {
    if let Some(mut log) = LOG.as_ref()
        && !IS_LOGGED[mutant].load(Relaxed)
    {
        IS_LOGGED[mutant].store(true, Relaxed);
        log.write_all(format!("{mutant}\n").as_bytes()).unwrap();
    }
    *ACTIVE == Some(mutant)
}
