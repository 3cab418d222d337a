//! Tests of the storage layout and of the costs. The ABI is tested on revm in `protocol/precompiles/tests`.
mod fetch;
mod series;
mod sets;
mod tables;

use super::tables::Page;
use alloy_primitives::U256;

fn first_page(limit: u64) -> Page {
    Page { cursor: U256::ZERO, limit: U256::from(limit), newest_first: false }
}
