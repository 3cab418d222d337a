//! What is measured, and its limits.
use cpu_time::ThreadTime;
use peakmem_alloc::{PeakMemAlloc, PeakMemAllocTrait};
use pervade_chainspec::params::CANONICAL_WORK_PER_GAS;
use std::{collections::BTreeMap, hint::black_box};
use tikv_jemallocator::Jemalloc;

#[global_allocator]
static ALLOCATOR: PeakMemAlloc<Jemalloc> = PeakMemAlloc::new(Jemalloc);

/// The greatest time per gas, as a multiple of that of `ecrecover`.
const TIME_RATIO_MAX: f64 = 2.0;
pub(crate) const MIB: f64 = 1_048_576.0;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Time,
    IndexTime,
    IndexWork,
    Memory,
    Resident,
    State,
    UnpaidBlocks,
    RpcTime,
    RpcMemory,
}

impl Kind {
    /// Returns the limit, given the nanoseconds per gas of `ecrecover`.
    pub(crate) fn limit(self, ecrecover: f64) -> f64 {
        match self {
            Self::Time => TIME_RATIO_MAX * ecrecover,
            Self::IndexTime => TIME_RATIO_MAX * ecrecover * CANONICAL_WORK_PER_GAS as f64,
            // A refund takes up to a fifth from the gas that the logs have cost.
            Self::IndexWork => 1.25 * CANONICAL_WORK_PER_GAS as f64,
            // This is 256 MiB for the largest transaction.
            Self::Memory => 16.0,
            // The cache of compiled mappings has 128 MiB, and always admits one more.
            Self::Resident => 160.0,
            Self::State => 2.0,
            // A delay that doubles each time passes the range of the timers after this many steps.
            Self::UnpaidBlocks => 40.0,
            Self::RpcTime => 2.0,
            Self::RpcMemory => 256.0,
        }
    }

    pub(crate) const fn is_time(self) -> bool {
        matches!(self, Self::Time | Self::IndexTime | Self::RpcTime)
    }

    pub(crate) const fn unit(self) -> &'static str {
        match self {
            Self::Time => "CPU time in ns per gas",
            Self::IndexTime => "CPU time of the index in ns per gas",
            Self::IndexWork => "work of the index on events per gas",
            Self::Memory => "peak memory in bytes per gas",
            Self::Resident => "memory that stays in caches in MiB",
            Self::State => "state growth at Ethereum's prices, relative to the gas",
            Self::UnpaidBlocks => "blocks that work on one object, and for which nobody pays",
            Self::RpcTime => "CPU time of an RPC request, relative to the deadline of calls",
            Self::RpcMemory => "peak memory of an RPC request in MiB",
        }
    }
}

/// A kind of cost, and the function, phase or method that causes it.
pub(crate) type Key = (Kind, String);

/// The highest costs within one input.
#[derive(Debug, Default)]
pub(crate) struct Costs(pub(crate) BTreeMap<Key, f64>);

impl Costs {
    pub(crate) fn add(&mut self, kind: Kind, subject: &str, value: f64) {
        let known = self.0.entry((kind, subject.to_owned())).or_default();
        *known = known.max(value);
    }

    pub(crate) fn add_usage(&mut self, time: Kind, subject: &str, usage: Usage, gas: u64) {
        self.add(time, subject, usage.ns / gas as f64);
        self.add(Kind::Memory, subject, usage.peak_bytes / gas as f64);
    }

    /// Keeps the lower values of two runs, because noise only ever adds to a cost.
    pub(crate) fn keep_least(&mut self, other: &Self) {
        for (key, value) in &mut self.0 {
            *value = value.min(other.0.get(key).copied().unwrap_or_default());
        }
    }
}

#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Usage {
    /// The CPU time of this thread, which does not include waiting for a busy machine.
    pub(crate) ns: f64,
    /// The greatest growth of the heap.
    pub(crate) peak_bytes: f64,
}

impl Usage {
    pub(crate) fn of<T>(work: impl FnOnce() -> T) -> (T, Self) {
        let mut usage = Self::default();
        (usage.add(work), usage)
    }

    pub(crate) fn add<T>(&mut self, work: impl FnOnce() -> T) -> T {
        ALLOCATOR.reset_peak_memory();
        let started = ThreadTime::now();
        let result = work();
        self.ns += started.elapsed().as_nanos() as f64;
        self.peak_bytes = self.peak_bytes.max(ALLOCATOR.get_peak_memory() as f64);
        result
    }
}

/// Returns the bytes of the heap that `release` frees, up to 2 GiB.
pub(crate) fn freed_by(release: impl FnOnce()) -> f64 {
    // The allocator only tells its peak, which an untouched probe raises by its size less what was freed.
    const PROBE_BYTES: usize = 2 << 30;
    let ((), usage) = Usage::of(|| {
        release();
        black_box(Vec::<u8>::with_capacity(PROBE_BYTES));
    });
    PROBE_BYTES as f64 - usage.peak_bytes
}
