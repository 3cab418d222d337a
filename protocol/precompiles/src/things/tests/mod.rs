//! Tests of the queue, timer wheel, prices, quotas and access rules against simple models. The ABI is tested on revm in
//! `protocol/precompiles/tests`.
mod balances;
mod names;
mod prices;
mod quotas;
mod scheduler;
mod sessions;
mod uptime;

use crate::memory_host::MemoryHost;
use pervade_chainspec::PervadeConfig;

fn host() -> MemoryHost {
    MemoryHost::new(PervadeConfig::new(Vec::new(), 200_000_000))
}
