//! Tests of the behavior that all precompiles share: call guards, blob storage and the Solidity storage layout.
use alloy_primitives::{Address, B256, Bytes, U256, keccak256};
use alloy_sol_types::{SolCall, sol};
use pervade_chainspec::{PervadeConfig, params::THINGS_ADDRESS as PROBE};
use pervade_contracts::{IPrecompile, Rules};
use pervade_evm_ext::test_utils::{Failure, Harness, forwarder};
use pervade_precompiles::{Access, Frame, Precompile, PrecompileError, slots};
use proptest::prelude::*;

sol! {
    function put(uint256 slot, bytes value, bool revertAfterwards) external;
    function get(uint256 slot, uint256 length) external view returns (bytes);
    function pay(address to, uint256 wei) external payable;
}

/// A test precompile that stores values and transfers funds.
struct Probe;

impl Precompile for Probe {
    fn call(&self, frame: &mut Frame<'_>) -> Result<Bytes, PrecompileError> {
        match frame.selector()? {
            putCall::SELECTOR => frame.dispatch(Access::Write, |frame, call: putCall| {
                frame.store_value(PROBE, call.slot, &call.value)?;
                match call.revertAfterwards {
                    true => Err(PrecompileError::custom(&IPrecompile::NoValue {})),
                    false => Ok(putReturn {}),
                }
            }),
            getCall::SELECTOR => frame.dispatch(Access::View, |frame, call: getCall| {
                frame.load_value(PROBE, call.slot, call.length.saturating_to())
            }),
            payCall::SELECTOR => frame.dispatch(Access::Payable, |frame, call: payCall| {
                frame.transfer(PROBE, call.to, call.wei)?;
                Ok(payReturn {})
            }),
            _ => Err(frame.unknown_function()),
        }
    }
}

const ALICE: Address = Address::repeat_byte(0xa1);
const CONTRACT: Address = Address::repeat_byte(0xcc);

fn harness(contract: &[u8]) -> Harness {
    let chain = PervadeConfig::new(Vec::new(), 30_000_000);
    Harness::with_precompiles(chain, &[ALICE], &[(CONTRACT, contract)], &[(PROBE, &Probe)])
}

fn put(slot: u64, value: &[u8], revert: bool) -> putCall {
    putCall { slot: U256::from(slot), value: Bytes::copy_from_slice(value), revertAfterwards: revert }
}

fn revert_of(harness: &mut Harness, to: Address, wei: u64, input: impl Into<Bytes>) -> String {
    let failure = harness.transact(ALICE, to, U256::from(wei), input.into()).unwrap_err();
    harness.explain(&failure)
}

#[test]
fn malformed_calls_revert() {
    let mut harness = harness(&[]);
    assert_eq!(revert_of(&mut harness, PROBE, 0, vec![]), "MissingSelector: The calldata has no function selector.");
    assert_eq!(
        revert_of(&mut harness, PROBE, 0, vec![1, 2, 3]),
        "MissingSelector: The calldata has no function selector."
    );
    assert_eq!(
        revert_of(&mut harness, PROBE, 0, vec![1, 2, 3, 4]),
        "UnknownFunction: The precompile has no function with selector 0x01020304."
    );
    let good = put(1, b"value", false).abi_encode();
    for cut in [4, 5, 36, good.len() - 1] {
        let reason = revert_of(&mut harness, PROBE, 0, good[..cut].to_vec());
        assert!(reason.starts_with("MalformedArguments: "), "{cut}: {reason}");
        assert!(reason.contains("Details: put(uint256,bytes,bool): "), "{cut}: {reason}");
    }
    let mut dirty = good.clone();
    dirty[4 + 64 + 30] = 1;
    assert!(revert_of(&mut harness, PROBE, 0, dirty).contains("malformed"), "a bool of 256");
    let mut trailing = good;
    trailing.extend([0; 7]);
    harness.transact(ALICE, PROBE, U256::ZERO, trailing.into()).unwrap();
}

#[test]
fn writes_require_call_opcode_but_reads_do_not() {
    let write = put(1, b"value", false).abi_encode();
    let read = getCall { slot: U256::ONE, length: U256::from(5) }.abi_encode();
    for (instruction, expected_error) in [
        (0xf1, None),
        (0xfa, Some("WriteInStaticCall: A static call cannot write.")),
        (0xf4, Some("WriteInDelegateCall: DELEGATECALL and CALLCODE cannot write; use CALL.")),
        (0xf2, Some("WriteInDelegateCall: DELEGATECALL and CALLCODE cannot write; use CALL.")),
    ] {
        let mut harness = harness(&forwarder(PROBE, instruction));
        let written = harness.transact(ALICE, CONTRACT, U256::ZERO, write.clone().into());
        assert_eq!(written.map_err(|failure| failure.reason()).err().as_deref(), expected_error, "{instruction:#x}");
        let output = harness.transact(ALICE, CONTRACT, U256::ZERO, read.clone().into()).unwrap();
        let expected: &[u8] = if expected_error.is_none() { b"value" } else { &[0; 5] };
        assert_eq!(getCall::abi_decode_returns(&output).unwrap()[..], *expected, "{instruction:#x}");
    }
}

#[test]
fn reverted_call_still_pays_base_cost() {
    // Calldata costs 16 gas per byte (EIP-2028). The total stays above the floor of EIP-7623.
    for (input, data_gas) in [(vec![], 0), (vec![1, 2, 3, 4], 64)] {
        let mut harness = harness(&[]);
        let enough = 21_000 + data_gas + Rules::LATEST.gas.call;
        harness.gas_limit = enough;
        harness.transact(ALICE, PROBE, U256::ZERO, input.clone().into()).unwrap_err().reason();
        assert_eq!(harness.gas_used, enough, "{input:?}");
        harness.gas_limit = enough - 1;
        let failure = harness.transact(ALICE, PROBE, U256::ZERO, input.clone().into());
        assert_eq!(failure, Err(Failure::Halt), "{input:?}");
    }
}

#[test]
fn only_payable_functions_accept_value() {
    let mut harness = harness(&[]);
    let write = put(1, b"value", false).abi_encode();
    assert_eq!(
        revert_of(&mut harness, PROBE, 1, write),
        "NotPayable: The function is not payable; call it without value."
    );
    let to = Address::repeat_byte(0x99);
    harness.send(ALICE, PROBE, U256::from(7), &payCall { to, wei: U256::from(5) }).unwrap();
    assert_eq!((harness.balance(PROBE), harness.balance(to)), (U256::from(2), U256::from(5)));
    let reason = revert_of(&mut harness, PROBE, 1, payCall { to, wei: U256::from(4) }.abi_encode());
    assert!(reason.contains("OutOfFunds"), "{reason}");
    assert_eq!(harness.balance(PROBE), U256::from(2), "a revert returns the value");
}

#[test]
fn delegated_read_ignores_the_value_that_its_caller_received() {
    let mut harness = harness(&forwarder(PROBE, 0xf4));
    let read = getCall { slot: U256::ONE, length: U256::ZERO };
    assert_eq!(harness.send(ALICE, CONTRACT, U256::ONE, &read), Ok(Bytes::new()));
}

#[test]
fn short_values_are_inline_and_long_values_are_blobs() {
    let mut harness = harness(&[]);
    for length in [0usize, 1, 31, 32, 33, 1_024, 24_576] {
        let value: Vec<u8> = (0..length).map(|i| i as u8 ^ 0x5a).collect();
        harness.send(ALICE, PROBE, U256::ZERO, &put(length as u64, &value, false)).unwrap();
        let get = getCall { slot: U256::from(length), length: U256::from(length) };
        assert_eq!(harness.send(ALICE, PROBE, U256::ZERO, &get).unwrap(), value, "{length}");
        let content = harness.changes().content.get(&keccak256(&value)).cloned();
        assert_eq!(content.is_some(), length > 31, "{length}");
    }
}

#[test]
fn reverted_call_stores_no_blob() {
    let mut harness = harness(&forwarder(PROBE, 0xf1));
    let value = vec![7; 100];
    let failure = harness.send(ALICE, PROBE, U256::ZERO, &put(1, &value, true)).map(|_| ()).unwrap_err();
    assert!(failure.is(&IPrecompile::NoValue {}));
    assert!(harness.changes().content.is_empty());
    let short_of_gas = |gas| {
        let mut harness = self::harness(&[]);
        harness.gas_limit = gas;
        let result = harness.send(ALICE, PROBE, U256::ZERO, &put(1, &value, false));
        (result.map(|_| ()), harness.changes().content.contains_key(&keccak256(&value)), harness.gas_used)
    };
    let (result, stored, enough) = short_of_gas(1_000_000);
    assert_eq!((result, stored), (Ok(()), true));
    assert_eq!(short_of_gas(enough).0, Ok(()));
    for gas in [enough - 1, enough - 10_000, 30_000] {
        assert_eq!(short_of_gas(gas), (Err(Failure::Halt), false, gas), "{gas}");
    }
}

proptest! {
    #[test]
    fn stored_bytes_use_solidity_layout(values in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..200), 1..6)) {
        let mut harness = harness(&[]);
        let slot = U256::from(9);
        let first = U256::from_be_bytes(keccak256(B256::from(slot)).0);
        for value in values {
            harness.as_protocol(PROBE, |frame| frame.store_bytes(PROBE, slot, &value)).unwrap();
            prop_assert_eq!(harness.as_protocol(PROBE, |frame| frame.load_bytes(PROBE, slot)).unwrap(), value.clone());
            let changes = harness.changes();
            let storage = changes.accounts.get(&PROBE).map(|change| change.storage.clone()).unwrap_or_default();
            let word_at = |slot: U256| storage.get(&slot).copied().unwrap_or_default();
            if value.len() > 31 {
                prop_assert_eq!(word_at(slot), U256::from(value.len() * 2 + 1));
            } else {
                prop_assert_eq!(word_at(slot).byte(0) as usize, value.len() * 2);
            }
            let words = if value.len() > 31 { value.len().div_ceil(32) } else { 0 };
            for index in 0..8 {
                let written = word_at(first + U256::from(index)) != U256::ZERO;
                prop_assert!(!written || index < words, "the slots of a previous, longer value are cleared");
            }
        }
    }

    #[test]
    fn packed_fields_do_not_affect_neighbors(before: [u64; 4], value: u64, index in 0usize..4) {
        let field = slots::Field::new(index as u16 * 64, 64);
        let word = field.set_u64(U256::from_limbs(before), value);
        let mut expected = before;
        expected[index] = value;
        prop_assert_eq!(word, U256::from_limbs(expected));
        prop_assert_eq!(field.get_u64(word), value);
    }
}

#[test]
fn diagnostic_survives_a_contract_that_passes_the_revert_up() {
    let mut harness = harness(&forwarder(PROBE, 0xf1));
    let failure = harness.transact(ALICE, CONTRACT, U256::ZERO, putCall::SELECTOR.into()).unwrap_err();
    assert!(failure.is(&IPrecompile::MalformedArguments { selector: putCall::SELECTOR.into() }));
    assert!(harness.diagnostic(&failure).starts_with(putCall::SIGNATURE));
    assert_eq!(harness.diagnostic(&Failure::Revert(Bytes::new())), "", "other revert data has no diagnostic");
}
