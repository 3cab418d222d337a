//! Derives the variants of a valid call that probe its decoding and its access checks.
//!
//! A decoder that accepts more, or a function that checks less, changes the outcome of at least one of them.
use crate::replay::{
    interfaces::INTERFACES,
    recorder::{Call, Sample},
    script::{DELEGATE_CALL, OUTSIDER, STATIC_CALL, caller_of},
};
use alloy_primitives::U256;

/// The number of leading words that are changed one by one. It covers the fields of the largest struct.
const WORDS_MAX: usize = 26;

pub(crate) fn variants(Sample { call, gas_used }: &Sample) -> Vec<Call> {
    let changed = |change: &dyn Fn(&mut Call)| {
        let mut call = call.clone();
        change(&mut call);
        call
    };
    let precompile = INTERFACES.function(&call.input).unwrap().precompile;
    let mut variants = vec![
        changed(&|call| call.gas = calldata_floor(&call.input)),
        changed(&|call| call.gas = calldata_floor(&call.input).max(gas_used - 1)),
        changed(&|call| call.value += U256::ONE),
        changed(&|call| (call.from, call.to) = (OUTSIDER, precompile.into())),
        changed(&|call| (call.to, call.value) = (caller_of(precompile, STATIC_CALL).into(), U256::ZERO)),
        changed(&|call| call.to = caller_of(precompile, DELEGATE_CALL).into()),
    ];
    let (selector, arguments) = call.input.split_at(4);
    let with = |arguments: Vec<u8>| changed(&|call| call.input = [selector, &arguments].concat());
    variants.extend(encodings(arguments).into_iter().map(with));
    variants
}

/// Returns the lowest gas limit of a valid transaction with this calldata (EIP-7623).
fn calldata_floor(input: &[u8]) -> u64 {
    21_000 + input.iter().map(|byte| if *byte == 0 { 10 } else { 40 }).sum::<u64>()
}

/// Returns encodings that are truncated or extended, or have dirty padding, odd offsets or neighboring values.
pub(crate) fn encodings(arguments: &[u8]) -> Vec<Vec<u8>> {
    let length = arguments.len();
    let mut all = vec![[arguments, &[1]].concat()];
    if length == 0 {
        return all;
    }
    all.extend([0, length - 32, length - 1].map(|end| arguments[..end].to_vec()));
    let words: Vec<_> = arguments.chunks(32).map(U256::from_be_slice).collect();
    let encode = |words: &[U256]| words.iter().flat_map(U256::to_be_bytes::<32>).collect::<Vec<_>>();
    let word_size = U256::from(32);
    let is_offset = |word: U256| !word.is_zero() && (word % word_size).is_zero() && word < U256::from(length);
    for (index, word) in words.iter().enumerate().filter(|(index, _)| *index < WORDS_MAX || index + 1 == words.len()) {
        // The highest bit is padding in a number or an address, and the lowest bit is padding in a byte string.
        let mut others = vec![*word ^ (U256::ONE << 255), word.wrapping_add(U256::ONE)];
        if is_offset(*word) {
            others.extend([*word - word_size, *word + word_size]);
        }
        all.extend(others.into_iter().map(|other| encode(&[&words[..index], &[other], &words[index + 1..]].concat())));
    }
    // Solidity accepts an unused word between the head and the tail.
    if let Some(first) = words.iter().find(|word| is_offset(**word)) {
        let (head, tail) = words.split_at(first.to::<usize>() / 32);
        let moved = head.iter().map(|word| if is_offset(*word) { *word + word_size } else { *word });
        all.push(encode(&moved.chain([U256::ZERO]).chain(tail.iter().copied()).collect::<Vec<_>>()));
    }
    all
}
