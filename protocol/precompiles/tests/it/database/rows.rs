//! Tests of rows, their order and their storage layout.
use super::*;
use pervade_chainspec::{PervadeConfig, Rules, params::TRANSACTION_GAS_MAX};
use pervade_evm_ext::test_utils::forwarder;

#[test]
fn values_of_every_length_round_trip() {
    let (mut harness, database) = opened();
    for (n, length) in (0..).zip([0, 1, 26, 27, 28, 31, 32, 33, 1_000, Rules::LATEST.limits.database_value_bytes_max]) {
        let value = bytes(length);
        send(&mut harness, ALICE, &put(database, n, &value)).unwrap();
        assert_eq!(get(&mut harness, database, n).unwrap(), value, "{length}");
        let exists = abi::existsCall { database, table: TABLE, key: key(n) };
        assert!(send(&mut harness, BOB, &exists).unwrap(), "{length}");
    }
    let too_long =
        send(&mut harness, ALICE, &put(database, 99, &bytes(Rules::LATEST.limits.database_value_bytes_max + 1)));
    let limit = U256::from(Rules::LATEST.limits.database_value_bytes_max);
    let failure = too_long.map(|_| ()).unwrap_err();
    assert!(failure.is(&IPrecompile::LimitExceeded { limit: IPrecompile::Limit::ValueBytes, maximum: limit }));
    assert!(get(&mut harness, database, 99).unwrap_err().is(&IPrecompile::NoValue {}));
}

/// Returns the value of one of the precompile's storage slots.
fn slot(harness: &Harness, slot: U256) -> U256 {
    harness.changes().accounts[&DATABASE].storage.get(&slot).copied().unwrap_or_default()
}

#[test]
fn two_slots_commit_to_a_value() {
    let (mut harness, database) = opened();
    let table = keccak256((TABLE, keccak256((database, U256::ONE).abi_encode())).abi_encode());
    let table = U256::from_be_bytes(table.0);
    for (n, length) in (1..).zip([0usize, 5, 27, 28, 500]) {
        let value = bytes(length);
        let far = key(n) | B256::left_padding_from(&[1, 0, 0, 0, 0]);
        for (index, key) in [key(n), far].into_iter().enumerate() {
            let write = abi::putCall { key, ..put(database, n, &value) };
            send(&mut harness, ALICE, &write).unwrap();
            // This is Solidity's layout.
            let first_slot: U256 = match index {
                0 => table + U256::from(8 + 2 * n),
                _ => keccak256((key, table + U256::from(7)).abi_encode()).into(),
            };
            let mut word = [0; 32];
            word[30] = 2 * n as u8 - 1 + index as u8;
            if length <= 27 {
                word[..length].copy_from_slice(&value);
                word[31] = 0x40 | (length as u8 + 1);
            } else {
                word[31] = 0x40 | 34;
            }
            assert_eq!(slot(&harness, first_slot), U256::from_be_bytes(word), "{length}");
            let rest = if length <= 27 { U256::ZERO } else { keccak256(&value).into() };
            assert_eq!(slot(&harness, first_slot + U256::ONE), rest, "{length}");
        }
    }
}

#[test]
fn removed_rows_leave_only_one_bitmap_slot() {
    let (mut harness, database) = opened();
    send(&mut harness, ALICE, &put(database, 1, &bytes(99))).unwrap();
    let count = |harness: &Harness| {
        harness.changes().accounts[&DATABASE].storage.values().filter(|word| !word.is_zero()).count()
    };
    let before = count(&harness);
    for n in 2..200 {
        send(&mut harness, ALICE, &put(database, n, &bytes(99))).unwrap();
        send(&mut harness, ALICE, &abi::removeCall { database, table: TABLE, key: key(n) }).unwrap();
    }
    assert_eq!(count(&harness), before + 1);
}

#[test]
fn added_rows_get_sequential_keys() {
    let (mut harness, database) = opened();
    let add = |length| abi::addCall { database, table: TABLE, value: bytes(length) };
    for (n, length) in (1..).zip([3, 31, 32, 900]) {
        assert_eq!(send(&mut harness, ALICE, &add(length)).unwrap(), key(n));
        assert_eq!(get(&mut harness, database, n).unwrap(), bytes(length));
    }
    let other = abi::KeyModeMismatch { table: TABLE };
    assert!(send(&mut harness, ALICE, &put(database, 9, &bytes(1))).map(|_| ()).unwrap_err().is(&other));
    send(&mut harness, ALICE, &put(database, 2, &bytes(50))).unwrap();
    send(&mut harness, ALICE, &abi::removeCall { database, table: TABLE, key: key(4) }).unwrap();
    assert_eq!(send(&mut harness, ALICE, &add(1)).unwrap(), key(5), "keys are never reused");
    assert_eq!(scan_all(&mut harness, database, 2), [1, 2, 3, 5].map(key));
    assert_eq!(get(&mut harness, database, 2).unwrap(), bytes(50));
    let keyed = B256::repeat_byte(1);
    send(&mut harness, ALICE, &abi::putCall { table: keyed, ..put(database, 1, &bytes(1)) }).unwrap();
    let failure = send(&mut harness, ALICE, &abi::addCall { table: keyed, ..add(1) }).map(|_| ()).unwrap_err();
    assert!(failure.is(&abi::KeyModeMismatch { table: keyed }));
}

#[test]
fn lists_rows_with_values_in_both_directions() {
    let (mut harness, database) = opened();
    for n in 1..=7 {
        send(&mut harness, ALICE, &put(database, 10 * n, &bytes(n as usize))).unwrap();
    }
    send(&mut harness, ALICE, &abi::removeCall { database, table: TABLE, key: key(70) }).unwrap();
    for (newest_first, expected) in [(false, [10, 20, 30, 40, 50, 60]), (true, [60, 50, 40, 30, 20, 10])] {
        let mut cursor = U256::ZERO;
        let mut keys = Vec::new();
        loop {
            let limit = U256::from(4);
            let call = abi::rowsCall { database, table: TABLE, cursor, limit, newestFirst: newest_first };
            let page = send(&mut harness, BOB, &call).unwrap();
            for (key, value) in page.keys.iter().zip(page.values) {
                assert_eq!(value.len() as u64 * 10, U256::from_be_bytes(key.0).to::<u64>());
            }
            keys.extend(page.keys);
            cursor = page.next;
            if cursor.is_zero() {
                break;
            }
        }
        assert_eq!(keys, expected.map(key));
    }
}

#[test]
fn lists_keys_in_insertion_order() {
    let (mut harness, database) = opened();
    let order = [7, 3, 900, 1, 0, 12];
    for n in order {
        send(&mut harness, ALICE, &put(database, n, &bytes(4))).unwrap();
    }
    send(&mut harness, ALICE, &put(database, 3, &bytes(40))).unwrap();
    for limit in [1, 2, 5, 6, 100] {
        assert_eq!(scan_all(&mut harness, database, limit), order.map(key), "pages of {limit}");
    }
    let remove = |n| abi::removeCall { database, table: TABLE, key: key(n) };
    send(&mut harness, ALICE, &remove(900)).unwrap();
    assert!(send(&mut harness, ALICE, &remove(900)).map(|_| ()).unwrap_err().is(&IPrecompile::NoValue {}));
    send(&mut harness, ALICE, &remove(7)).unwrap();
    send(&mut harness, ALICE, &put(database, 7, &bytes(1))).unwrap();
    assert_eq!(scan_all(&mut harness, database, 2), [3, 1, 0, 12, 7].map(key));
    assert_eq!(send(&mut harness, BOB, &abi::countCall { database, table: TABLE }).unwrap(), U256::from(5));
}

#[test]
fn cursor_stays_valid_when_its_row_is_removed() {
    let (mut harness, database) = opened();
    for n in 1..=600 {
        send(&mut harness, ALICE, &put(database, n, &bytes(1))).unwrap();
    }
    let page = |cursor, limit| abi::scanCall { database, table: TABLE, cursor, limit };
    let first = send(&mut harness, BOB, &page(U256::ZERO, U256::from(5))).unwrap();
    for n in 6..=520 {
        send(&mut harness, ALICE, &abi::removeCall { database, table: TABLE, key: key(n) }).unwrap();
    }
    let second = send(&mut harness, BOB, &page(first.next, U256::from(2))).unwrap();
    assert_eq!(second.keys, [521, 522].map(key));
    let largest = send(&mut harness, BOB, &page(U256::ZERO, U256::MAX)).unwrap();
    assert_eq!((largest.keys.len(), largest.next), (85, U256::ZERO));
    let none = send(&mut harness, BOB, &page(U256::MAX, U256::from(3))).unwrap();
    assert_eq!((none.keys.len(), none.next), (0, U256::ZERO));
    let all = send(&mut harness, BOB, &page(U256::ZERO, U256::ZERO)).unwrap();
    assert_eq!((all.keys.len(), all.next), (85, U256::ZERO), "a limit of 0 selects the maximum page size");
}

#[test]
fn page_size_is_limited() {
    let (mut harness, database) = opened();
    for n in 1..=Rules::LATEST.limits.page_entries_max as u64 + 1 {
        send(&mut harness, ALICE, &put(database, n, &bytes(1))).unwrap();
    }
    let call = abi::scanCall { database, table: TABLE, cursor: U256::ZERO, limit: U256::MAX };
    let page = send(&mut harness, BOB, &call).unwrap();
    assert_eq!(
        (page.keys.len(), page.next),
        (Rules::LATEST.limits.page_entries_max, U256::from(Rules::LATEST.limits.page_entries_max + 1))
    );
}

#[test]
fn many_rows_are_written_and_read_at_once() {
    let (mut harness, database) = opened();
    let keys: Vec<_> = (0..Rules::LATEST.limits.database_keys_max as u64).map(key).collect();
    let values: Vec<_> = (0..Rules::LATEST.limits.database_keys_max).map(|n| bytes(n % 70)).collect();
    for (keys, values) in keys
        .chunks(Rules::LATEST.limits.database_writes_max)
        .zip(values.chunks(Rules::LATEST.limits.database_writes_max))
    {
        let write = abi::putManyCall { database, table: TABLE, keys: keys.to_vec(), values: values.to_vec() };
        send(&mut harness, ALICE, &write).unwrap();
    }
    let read = abi::getManyCall { database, table: TABLE, keys: keys.clone() };
    assert_eq!(send(&mut harness, BOB, &read).unwrap(), values);
    let missing = abi::getManyCall { database, table: TABLE, keys: vec![key(9_999), key(1)] };
    assert_eq!(send(&mut harness, BOB, &missing).unwrap(), [Bytes::new(), bytes(1)]);
    let uneven = abi::putManyCall { database, table: TABLE, keys: keys.clone(), values: values[1..].to_vec() };
    assert!(send(&mut harness, ALICE, &uneven).map(|_| ()).unwrap_err().reason().starts_with("LengthMismatch: "));
    let limit =
        |limit| IPrecompile::LimitExceeded { limit: IPrecompile::Limit::BatchItems, maximum: U256::from(limit) };
    let more = Rules::LATEST.limits.database_writes_max + 1;
    let write =
        abi::putManyCall { database, table: TABLE, keys: keys[..more].to_vec(), values: values[..more].to_vec() };
    assert!(
        send(&mut harness, ALICE, &write).map(|_| ()).unwrap_err().is(&limit(Rules::LATEST.limits.database_writes_max))
    );
    let read = abi::getManyCall { database, table: TABLE, keys: [&keys[..], &[key(5_000)]].concat() };
    assert!(send(&mut harness, BOB, &read).map(|_| ()).unwrap_err().is(&limit(Rules::LATEST.limits.database_keys_max)));
}

#[test]
fn largest_put_many_fits_into_one_transaction() {
    let (mut harness, database) = opened();
    harness.gas_limit = TRANSACTION_GAS_MAX;
    let keys = (0..Rules::LATEST.limits.database_writes_max as u64).map(|n| keccak256(n.to_be_bytes())).collect();
    let values = vec![vec![7; 320].into(); Rules::LATEST.limits.database_writes_max];
    send(&mut harness, ALICE, &abi::putManyCall { database, table: TABLE, keys, values }).unwrap();
    println!(
        "{database_writes_max} rows of 320 bytes take {} gas",
        harness.gas_used,
        database_writes_max = Rules::LATEST.limits.database_writes_max
    );
}

#[test]
fn only_call_opcode_can_write() {
    let contract = Address::repeat_byte(0xcc);
    for (instruction, writes) in [(0xf1, true), (0xf2, false), (0xf4, false), (0xfa, false)] {
        let chain = PervadeConfig::new(Vec::new(), 30_000_000);
        let code = forwarder(DATABASE, instruction);
        let mut harness = Harness::with_code(chain, &[ALICE], &[(contract, &code)]);
        let open = abi::openCall { salt: SALT }.abi_encode();
        let result = harness.transact(ALICE, contract, U256::ZERO, open.into());
        assert_eq!(result.is_ok(), writes, "{instruction:#x}");
        let count = abi::countCall { database: database_of(contract), table: TABLE }.abi_encode();
        assert!(harness.transact(ALICE, contract, U256::ZERO, count.into()).is_ok(), "every call opcode can read");
    }
}

#[test]
fn out_of_gas_at_any_step_changes_nothing() {
    let setup = || {
        let (mut harness, database) = opened();
        send(&mut harness, ALICE, &put(database, 1, &bytes(100))).unwrap();
        let append = abi::appendCall { database, series: TABLE, timeMs: 5, value: bytes(40) };
        send(&mut harness, ALICE, &append).unwrap();
        (harness, database)
    };
    let (_, database) = setup();
    let calls = [
        put(database, 2, &bytes(200)).abi_encode(),
        put(database, 1, &bytes(3)).abi_encode(),
        abi::removeCall { database, table: TABLE, key: key(1) }.abi_encode(),
        abi::appendCall { database, series: TABLE, timeMs: 5, value: bytes(50) }.abi_encode(),
        abi::trimCall { database, series: TABLE, beforeMs: 9, limit: U256::from(9) }.abi_encode(),
        abi::setWriterCall { database, table: TABLE, account: BOB, allowed: true }.abi_encode(),
    ];
    for call in calls {
        let mut whole = setup().0;
        whole.transact(ALICE, DATABASE, U256::ZERO, call.clone().into()).unwrap();
        let spent = whole.evm.ctx.journaled_state.database.changes();
        let (mut harness, _) = setup();
        let before = harness.changes();
        // Search upward for the gas needed before refunds, starting at the maximum calldata cost (EIP-7623).
        let mut gas = 21_000 + 40 * call.len() as u64;
        loop {
            harness.gas_limit = gas;
            match harness.transact(ALICE, DATABASE, U256::ZERO, call.clone().into()) {
                Ok(_) => break,
                Err(Failure::Halt) => {
                    let after = harness.changes();
                    assert_eq!(after.accounts.get(&DATABASE), before.accounts.get(&DATABASE), "{gas}");
                    assert_eq!(after.code, before.code, "{gas}");
                }
                Err(other) => panic!("{gas}: {other:?}"),
            }
            gas += 613;
            assert!(gas < 2_000_000);
        }
        assert_eq!(harness.changes().accounts.get(&DATABASE), spent.accounts.get(&DATABASE));
    }
}
