//! Spreads the items of an agreement over the cores.
use std::{
    sync::{
        LazyLock,
        atomic::{AtomicUsize, Ordering},
    },
    thread,
};

/// The number of cores. Asking for it reads several files.
static CORES: LazyLock<usize> = LazyLock::new(|| thread::available_parallelism().map_or(1, usize::from));

/// Returns the number of threads among which `count` tasks are shared.
pub(crate) fn threads_for(count: usize) -> usize {
    count.clamp(1, *CORES)
}

/// Calls `work` for each index below `count` on all cores, and returns the results in order.
///
/// Each call has its own threads. In a shared pool, terms that loop would delay other agreements and the state root.
///
/// # Errors
/// Returns the error with the lowest index. No further work starts after an error.
pub(crate) fn in_parallel<T: Send, E: Send>(
    count: usize,
    work: impl Fn(usize) -> Result<T, E> + Sync,
) -> Result<Vec<T>, E> {
    let next = AtomicUsize::new(0);
    let run = || {
        let indexes = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed)).take_while(|it| *it < count);
        Vec::from_iter(indexes.map(|index| (index, work(index).inspect_err(|_| next.store(count, Ordering::Relaxed)))))
    };
    let mut results = thread::scope(|scope| {
        // If a thread cannot start, the others do its share.
        let spawn = |_| thread::Builder::new().name("billing".to_owned()).spawn_scoped(scope, run).ok();
        let workers = Vec::from_iter((1..threads_for(count)).filter_map(spawn));
        let mut results = run();
        for worker in workers {
            results.extend(worker.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
        }
        results
    });
    results.sort_unstable_by_key(|(index, _)| *index);
    results.into_iter().map(|(_, result)| result).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parallel_work_reports_its_first_error() {
        assert_eq!(in_parallel(1_000, |index| if index < 7 { Ok(()) } else { Err(index) }), Err(7));
    }

    #[test]
    fn parallel_work_keeps_its_order() {
        assert_eq!(in_parallel(1_000, Ok::<_, ()>), Ok(Vec::from_iter(0..1_000)));
    }
}
