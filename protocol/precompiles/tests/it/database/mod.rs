//! Tests of the Contract Database precompile.
mod columns;
mod events;
mod freight_gas;
mod gas;
mod growth;
mod model;
mod owners;
mod program;
mod proofs;
mod rows;
mod scaling;
mod segments;
mod series;
mod upgrade;

use alloy_primitives::{Address, B256, Bytes, U256, keccak256};
use alloy_sol_types::{SolCall, SolEvent, SolValue};
use pervade_chainspec::{
    PervadeConfig,
    params::{CONTRACT_DATABASE_ADDRESS as DATABASE, GAS_LIMIT_DEFAULT},
};
use pervade_contracts::{IContractDatabase as abi, IPrecompile};
use pervade_evm_ext::test_utils::{Failure, Harness};

const ALICE: Address = Address::repeat_byte(0xa1);
const BOB: Address = Address::repeat_byte(0xb0);
const SALT: B256 = B256::repeat_byte(5);
const TABLE: B256 = B256::repeat_byte(0x7a);

/// Converts a number into a key.
fn key(n: u64) -> B256 {
    B256::from(U256::from(n))
}

fn bytes(length: usize) -> Bytes {
    (0..length).map(|index| (index as u8).wrapping_mul(37) ^ 0x5a).collect()
}

/// Creates a chain on which Alice has opened a database.
fn opened() -> (Harness, B256) {
    let mut harness = Harness::new(Vec::new(), &[ALICE, BOB]);
    let database = send(&mut harness, ALICE, &abi::openCall { salt: SALT }).unwrap();
    assert_eq!(database, database_of(ALICE));
    (harness, database)
}

/// Does what [`opened`] does, under protocol version 3.
fn opened_in_version_3() -> (Harness, B256) {
    let mut chain = PervadeConfig::new(Vec::new(), GAS_LIMIT_DEFAULT);
    chain.protocol_version = pervade_contracts::ProtocolVersion::V3;
    let mut harness = Harness::with_code(chain, &[ALICE, BOB], &[]);
    let database = send(&mut harness, ALICE, &abi::openCall { salt: SALT }).unwrap();
    (harness, database)
}

/// Continues with the state of a chain under the newest version.
fn upgraded(old: Harness) -> Harness {
    let mut harness = Harness::new(Vec::new(), &[]);
    harness.evm.ctx.journaled_state.database = old.evm.ctx.journaled_state.database;
    harness
}

fn database_of(admin: Address) -> B256 {
    keccak256((admin, SALT).abi_encode())
}

fn send<C: SolCall>(harness: &mut Harness, from: Address, call: &C) -> Result<C::Return, Failure> {
    harness.send(from, DATABASE, U256::ZERO, call)
}

fn put(database: B256, n: u64, value: &Bytes) -> abi::putCall {
    abi::putCall { database, table: TABLE, key: key(n), value: value.clone() }
}

fn get(harness: &mut Harness, database: B256, n: u64) -> Result<Bytes, Failure> {
    send(harness, BOB, &abi::getCall { database, table: TABLE, key: key(n) })
}

/// Returns all keys of a table, reading `limit` keys per page.
fn scan_all(harness: &mut Harness, database: B256, limit: u64) -> Vec<B256> {
    let mut keys = Vec::new();
    let mut cursor = U256::ZERO;
    loop {
        let call = abi::scanCall { database, table: TABLE, cursor, limit: U256::from(limit) };
        let page = send(harness, BOB, &call).unwrap();
        assert!(page.keys.len() as u64 <= limit);
        keys.extend(page.keys);
        cursor = page.next;
        if cursor.is_zero() {
            return keys;
        }
    }
}

/// Returns all entries in a time range, reading `limit` entries per page.
fn range_all(harness: &mut Harness, database: B256, range: (u64, u64), limit: u64) -> Vec<(u64, Bytes)> {
    pages(harness, database, range.0, range.1, limit, false)
}

fn pages(
    harness: &mut Harness,
    database: B256,
    from: u64,
    to: u64,
    limit: u64,
    newest_first: bool,
) -> Vec<(u64, Bytes)> {
    let mut entries = Vec::new();
    let mut call = abi::rangeCall {
        database,
        series: TABLE,
        fromMs: from,
        toMs: to,
        cursor: U256::ZERO,
        limit: U256::from(limit),
        newestFirst: newest_first,
    };
    loop {
        let page = send(harness, BOB, &call).unwrap();
        assert!(page.values.len() as u64 <= limit);
        entries.extend(page.timesMs.into_iter().zip(page.values));
        call.cursor = page.next;
        if call.cursor.is_zero() {
            return entries;
        }
    }
}
