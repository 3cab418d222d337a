//! Makes jemalloc the global allocator of every program that contains `use pervade_allocator as _;`.
//!
//! Every allocation passes through functions that are compiled in the crate that declares the allocator. That crate
//! must therefore be optimized, which the crate of the `pervade` binary is only in packages.

#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;
