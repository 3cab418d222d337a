//! A contract that repeats a call or a log. Repetition removes what hides underpriced work: the intrinsic gas, the
//! calldata and the cold slots.
use alloy_primitives::{Address, B256, Bytes, U256, hex};

/// The code takes the calldata `target 32, total gas 32, gas per call or topic 32, data`. It returns the gas that it
/// has used, and the number of successful calls.
const CODE: &[u8] = &hex!(
    "33 32 14 6007 57 00"                        // Ignore callbacks and payments from contracts.
    "5b 6060 36 03 80 6060 5f 37 5f 5a"          // Copy the data. The stack holds its size, the count and the gas.
    "5b 5f35 6022 57"                            // The loop.
    "604035 83 5f a1 6032 56"                    // LOG1, if the target is zero.
    "5b 5f5f 84 5f5f 5f35 604035 f1 82 01 91 50" // CALL, and count a success.
    "5b 5a 81 03 602035 11 6013 57"              // Continue while gas remains.
    "5a 90 03 5f52 602052 6040 5f f3"
);

pub(crate) fn creation_code() -> Bytes {
    [&[0x60, CODE.len() as u8], &hex!("80 6009 5f 39 5f f3")[..], CODE].concat().into()
}

/// Returns the calldata that calls `to` with `gas_each`, until `gas` is used up.
pub(crate) fn calls(to: Address, gas: u64, gas_each: u64, data: &[u8]) -> Bytes {
    calldata(to, gas, U256::from(gas_each).into(), data)
}

/// Returns the calldata that emits a log until `gas` is used up.
pub(crate) fn logs(gas: u64, topic: B256, data: &[u8]) -> Bytes {
    calldata(Address::ZERO, gas, topic, data)
}

fn calldata(to: Address, gas: u64, argument: B256, data: &[u8]) -> Bytes {
    [&to.into_word()[..], &U256::from(gas).to_be_bytes::<32>(), &argument[..], data].concat().into()
}
