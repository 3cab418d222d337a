//! Tests of the gas price of scheduled calls under congestion.
use super::host;
use crate::{
    Frame, PrecompileCall,
    memory_host::MemoryHost,
    things::{Result, price},
};
use pervade_chainspec::params::THINGS_ADDRESS;

const BASE_FEE: u64 = 1_000;

fn at<T>(host: &mut MemoryHost, block_number: u64, body: impl FnOnce(&mut Frame<'_>) -> Result<T>) -> T {
    host.run_in(THINGS_ADDRESS, |call| PrecompileCall { block_number, base_fee: BASE_FEE, ..call }, body).unwrap()
}

#[test]
fn price_decays_to_the_base_fee_after_congestion() {
    let mut host = host();
    at(&mut host, 1, |frame| price::note(frame, false));
    assert!(host.is_empty(), "nothing is written without congestion");
    at(&mut host, 2, |frame| price::note(frame, true));
    assert_eq!(at(&mut host, 2, price::of_block), 1_000, "the price of the current block does not change");
    at(&mut host, 3, |frame| price::note(frame, true));
    let prices: Vec<_> = (3..7).map(|number| at(&mut host, number, price::of_block)).collect();
    assert_eq!(prices, [1_125, 1_265, 1_107, 1_000]);
}
