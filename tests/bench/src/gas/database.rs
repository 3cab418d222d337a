//! Benchmark cases for the Contract Database precompile (0x…7102).
use super::{
    GasCase,
    attestation::{identifier, large_node, provider_keys, signed_token},
    bench_chain::{GasBench, StorageLoop},
};
use alloy_primitives::{Address, B256, Bytes, U256, keccak256};
use alloy_sol_types::{SolCall, SolValue};
use pervade_attestation::{Codec, ContentId, CountingMeter, HashFunction, KeyType, shorten_proof};
use pervade_chainspec::params::CONTRACT_DATABASE_ADDRESS;
use pervade_contracts::{
    IContractDatabase::{self as abi, Index, IndexKind, ProviderKind},
    Rules,
};

const TO: Address = CONTRACT_DATABASE_ADDRESS;
/// The time between two entries of a series, in milliseconds.
const ENTRY_MS: u64 = 1_000;

/// Encodes calls to a database that the calling contract owns.
pub(super) struct DatabaseCalls {
    pub(super) database: B256,
}

impl DatabaseCalls {
    /// Opens a new database with the given salt.
    pub(super) fn open(bench: &mut GasBench, salt: u8) -> eyre::Result<Self> {
        let salt = B256::repeat_byte(salt);
        bench.call(TO, &[abi::openCall { salt }.abi_encode().into()], 1)?;
        Ok(Self { database: keccak256((bench.caller, salt).abi_encode()) })
    }

    pub(super) fn put(&self, table: u8, key: u64, value: Bytes) -> Bytes {
        abi::putCall { database: self.database, table: name(table), key: word(key), value }.abi_encode().into()
    }

    pub(super) fn put_many(&self, table: u8, keys: std::ops::Range<u64>, length: usize) -> Bytes {
        let values = keys.clone().map(|key| bytes(key, length)).collect();
        let keys = keys.map(word).collect();
        abi::putManyCall { database: self.database, table: name(table), keys, values }.abi_encode().into()
    }

    pub(super) fn get(&self, table: u8, key: u64) -> Bytes {
        abi::getCall { database: self.database, table: name(table), key: word(key) }.abi_encode().into()
    }

    pub(super) fn scan(&self, table: u8, cursor: u64, limit: usize) -> Bytes {
        let cursor = U256::from(cursor);
        let limit = U256::from(limit);
        abi::scanCall { database: self.database, table: name(table), cursor, limit }.abi_encode().into()
    }

    pub(super) fn append(&self, series: u8, entry: u64, value: Bytes) -> Bytes {
        let time = entry * ENTRY_MS;
        abi::appendCall { database: self.database, series: name(series), timeMs: time, value }.abi_encode().into()
    }

    pub(super) fn range(&self, series: u8, entry: u64, limit: usize) -> Bytes {
        let call = abi::rangeCall {
            database: self.database,
            series: name(series),
            fromMs: entry * ENTRY_MS,
            toMs: u64::MAX,
            cursor: U256::ZERO,
            limit: U256::from(limit),
            newestFirst: false,
        };
        call.abi_encode().into()
    }

    fn get_many(&self, table: u8, keys: std::ops::Range<u64>) -> Bytes {
        let keys = keys.map(word).collect();
        abi::getManyCall { database: self.database, table: name(table), keys }.abi_encode().into()
    }

    fn remove(&self, table: u8, key: u64) -> Bytes {
        abi::removeCall { database: self.database, table: name(table), key: word(key) }.abi_encode().into()
    }

    fn trim(&self, series: u8, entry: u64, limit: usize) -> Bytes {
        let call = abi::trimCall {
            database: self.database,
            series: name(series),
            beforeMs: entry * ENTRY_MS,
            limit: U256::from(limit),
        };
        call.abi_encode().into()
    }
}

/// Returns the cases for all functions except `fetch` and `fetchContent`, which are measured with the Things
/// precompile.
pub(super) fn cases(bench: &mut GasBench) -> eyre::Result<Vec<GasCase>> {
    let writer = DatabaseCalls::open(bench, 1)?;
    let mut cases = permission_cases(&writer);
    cases.extend(columns(&writer));
    for (table, length) in (10u8..).zip([1, 31, 32, 1_024, Rules::LATEST.limits.database_value_bytes_max]) {
        cases.extend(values(&writer, table, length));
    }
    cases.extend(batch_cases(&writer));
    for (series, length) in (30u8..).zip([1, 32, Rules::LATEST.limits.database_value_bytes_max]) {
        cases.extend(entries(&writer, series, length));
    }
    cases.extend(providers(bench.caller)?);
    cases.extend(proofs()?);
    cases.extend(segments()?);
    Ok(cases)
}

fn permission_cases(writer: &DatabaseCalls) -> Vec<GasCase> {
    let database = writer.database;
    let table = name(9);
    let account = |n: u64| Address::from_word(keccak256(n.to_be_bytes()));
    let set = (0..600)
        .map(|n| abi::setWriterCall { database, table, account: account(n), allowed: true }.abi_encode().into());
    let open = (0..600u64).map(|n| abi::openCall { salt: keccak256(n.to_be_bytes()) }.abi_encode().into());
    let list = abi::writersCall { database, cursor: U256::ZERO, limit: U256::ZERO }.abi_encode();
    vec![
        GasCase::new("database.open", "", StorageLoop::Fill, TO).calls(100, open),
        GasCase::new("database.setWriter", "", StorageLoop::Fill, TO).calls(50, set),
        GasCase::new("database.writers", "256 writers", StorageLoop::Load, TO).calls(1, vec![Bytes::from(list); 8]),
    ]
}

/// Returns the cases for a table with columns and indexes.
fn columns(writer: &DatabaseCalls) -> Vec<GasCase> {
    const ROWS: u64 = 640;
    let database = writer.database;
    let table = name(8);
    let index = |kind, offset| Index { kind, offset, length: 8 };
    let indexes = vec![index(IndexKind::Equal, 0), index(IndexKind::Sorted, 8), index(IndexKind::Unique, 16)];
    let declare = abi::declareCall { database, table, columns: "uint64 a".into(), indexes }.abi_encode().into();
    // The three fields have few distinct values, closely spaced values, and one unique value per row.
    let value = |n: u64| [(n % 4).to_be_bytes(), (1_700_000_000 + n * 60).to_be_bytes(), n.to_be_bytes()].concat();
    let add = (0..ROWS).map(|n| abi::addCall { database, table, value: [value(n), vec![7; 200]].concat().into() });
    let field = |offset, value| {
        move |n: u64| abi::setFieldCall {
            database,
            table,
            key: word(n),
            offset: U256::from(offset),
            length: U256::from(8),
            value: U256::from(value + n),
        }
    };
    let find = |index, from: u64, to: u64| {
        let from = U256::from(from);
        let to = U256::from(to);
        let cursor = U256::ZERO;
        let limit = U256::ZERO;
        abi::findCall { database, table, index, from, to, cursor, limit, newestFirst: false }.abi_encode()
    };
    let rows = abi::rowsCall { database, table, cursor: U256::ZERO, limit: U256::ZERO, newestFirst: true }.abi_encode();
    let offset = U256::from(16);
    let length = U256::from(1);
    let column =
        abi::columnCall { database, table, offset, length, cursor: U256::ZERO, limit: U256::ZERO }.abi_encode();
    let calls = |calls: Vec<Vec<u8>>| calls.into_iter().map(Bytes::from);
    vec![
        GasCase::new("database.add", "3 indexes", StorageLoop::Fill, TO)
            .before([declare])
            .calls(40, calls(add.map(|c| c.abi_encode()).collect())),
        GasCase::new("database.setField", "in 3 indexes", StorageLoop::Overwrite, TO)
            .calls(40, calls((1..=ROWS).map(field(8, 1_800_000_000u64)).map(|c| c.abi_encode()).collect())),
        GasCase::new("database.find", "256 equal values", StorageLoop::Load, TO)
            .calls(1, calls(vec![find(0, 1, 1); 8])),
        GasCase::new("database.find", "256 in a range", StorageLoop::Load, TO)
            .calls(1, calls(vec![find(1, 0, u64::MAX); 8])),
        GasCase::new("database.rows", "256 rows of 224 bytes", StorageLoop::Load, TO).calls(1, calls(vec![rows; 8])),
        GasCase::new("database.column", "256 rows", StorageLoop::Load, TO).calls(1, calls(vec![column; 8])),
    ]
}

/// Returns the cases for rows whose values have the given length.
fn values(writer: &DatabaseCalls, table: u8, length: usize) -> Vec<GasCase> {
    let per_transaction = (100_000_000 / (1_000_000 + length * 3_800)).clamp(5, 80);
    let rows = per_transaction as u64 * 8;
    let input = format!("{length} bytes");
    let case = |function, against| GasCase::new(function, input.clone(), against, TO);
    let put = |from: u64| (0..rows).map(move |key| writer.put(table, key, bytes(from + key, length)));
    let mut cases = vec![
        case("database.put", StorageLoop::Fill).calls(per_transaction, put(0)),
        case("database.put again", StorageLoop::Overwrite).calls(per_transaction, put(1 << 20)),
        case("database.get", StorageLoop::Load).calls(per_transaction, (0..rows).map(|key| writer.get(table, key))),
    ];
    if length == 32 {
        let database = writer.database;
        let table = name(table);
        let exists = (0..rows).map(|key| abi::existsCall { database, table, key: word(key) }.abi_encode().into());
        let count = (0..2_000u64).map(|n| abi::countCall { database, table: word(n) }.abi_encode().into());
        cases.push(case("database.exists", StorageLoop::Load).calls(per_transaction, exists));
        cases.push(case("database.count", StorageLoop::Load).calls(500, count));
    }
    let remove = (0..rows).map(|key| writer.remove(table, key));
    cases.push(case("database.remove", StorageLoop::Overwrite).calls(per_transaction, remove));
    cases
}

/// Returns the cases for batch and paginated functions.
fn batch_cases(writer: &DatabaseCalls) -> Vec<GasCase> {
    let max_keys = Rules::LATEST.limits.database_keys_max as u64;
    let max_writes = Rules::LATEST.limits.database_writes_max as u64;
    let small = (0..8).map(|round| writer.put_many(20, round * max_writes..(round + 1) * max_writes, 31));
    let get = (0..8).map(|round| writer.get_many(20, (round % 4) * max_keys..(round % 4 + 1) * max_keys));
    let large = (0..64u64).map(|key| writer.put(21, key, bytes(key, Rules::LATEST.limits.database_value_bytes_max)));
    let get_large = (0..16).map(|round| writer.get_many(21, round % 4 * 16..(round % 4 + 1) * 16));
    let scan = (0..8).map(|round| writer.scan(20, 1 + round % 4 * max_keys, Rules::LATEST.limits.page_entries_max));
    vec![
        GasCase::new("database.putMany", format!("{max_writes} rows of 31 bytes"), StorageLoop::Fill, TO)
            .calls(1, small),
        GasCase::new("database.getMany", format!("{max_keys} rows of 31 bytes"), StorageLoop::Load, TO).calls(1, get),
        GasCase::new("database.scan", format!("{} keys", Rules::LATEST.limits.page_entries_max), StorageLoop::Load, TO)
            .calls(1, scan),
        GasCase::new("database.getMany", "16 rows of 24 KiB", StorageLoop::Load, TO).before(large).calls(1, get_large),
    ]
}

/// Returns the cases for a series whose values have the given length.
fn entries(writer: &DatabaseCalls, series: u8, length: usize) -> Vec<GasCase> {
    let per_transaction = (100_000_000 / (1_000_000 + length * 3_800)).clamp(5, 80);
    let entries = per_transaction as u64 * 8;
    let input = format!("{length} bytes");
    let case = |function, against| GasCase::new(function, input.clone(), against, TO);
    let append = (1..=entries).map(|entry| writer.append(series, entry, bytes(entry, length)));
    let page = if length > 32 { 16 } else { Rules::LATEST.limits.page_entries_max };
    let pages = entries / page as u64;
    let range = (0..16).map(|round| writer.range(series, round % pages * page as u64, page));
    let latest = abi::latestEntryCall { database: writer.database, series: name(series) }.abi_encode();
    let trim =
        (1..=8).map(|round| writer.trim(series, round * per_transaction as u64, Rules::LATEST.limits.page_entries_max));
    let database = writer.database;
    let named = name(series);
    let position = U256::ZERO;
    let middle = (1..=entries).rev().take(40).map(|entry| abi::correctCall {
        database,
        series: named,
        timeMs: entry * ENTRY_MS,
        position,
        value: bytes(entry, length),
    });
    let middle = middle.map(|call| call.abi_encode().into());
    vec![
        case("database.append", StorageLoop::Fill).calls(per_transaction, append),
        GasCase::new("database.range", format!("{page} entries of {input}"), StorageLoop::Load, TO).calls(1, range),
        case("database.correct", StorageLoop::Overwrite).calls(5, middle),
        case("database.latestEntry", StorageLoop::Load).calls(1, vec![Bytes::from(latest); 40]),
        GasCase::new("database.trim", format!("{per_transaction} entries of {input}"), StorageLoop::Overwrite, TO)
            .calls(1, trim),
    ]
}

fn providers(owner: Address) -> eyre::Result<Vec<GasCase>> {
    let keys = provider_keys()?;
    let kind = ProviderKind::Quorum;
    let thing = |n: u64| keccak256(n.to_be_bytes());
    let set = |keys: &[Bytes], from: u64| -> Vec<Bytes> {
        let call = |n| abi::setProviderCall { kind, thing: thing(n), keys: keys.to_vec(), policy: Bytes::new() };
        (from..from + 64).map(|n| call(n).abi_encode().into()).collect()
    };
    let single_key = keys.get(..1).unwrap_or_default();
    let provider_of = (0..64).map(|n| {
        let provider = keccak256((owner, U256::from(kind as u8), thing(1_000 + n)).abi_encode());
        abi::providerOfCall { provider }.abi_encode().into()
    });
    let max_keys = format!("{} keys", keys.len());
    Ok(vec![
        GasCase::new("database.setProvider", "1 key", StorageLoop::Fill, TO).calls(16, set(single_key, 0)),
        GasCase::new("database.setProvider", max_keys.clone(), StorageLoop::Fill, TO).calls(16, set(&keys, 1_000)),
        GasCase::new("database.providerOf", max_keys, StorageLoop::Load, TO).calls(16, provider_of),
    ])
}

fn proofs() -> eyre::Result<Vec<GasCase>> {
    let mut cases = Vec::new();
    let verify = |cid: &[u8], blocks: Vec<Bytes>, length: u32| -> Bytes {
        abi::verifyContentCall { cid: cid.to_vec().into(), offset: 0, length, blocks }.abi_encode().into()
    };
    for (length, name) in [(32, "32 bytes"), (32usize << 10, "32 KiB")] {
        for (hash, hash_name) in [
            (HashFunction::Sha2_256, "sha2-256"),
            (HashFunction::Keccak256, "keccak-256"),
            (HashFunction::Blake3, "blake3"),
        ] {
            let block = bytes(length as u64, length);
            let call = verify(&identifier(Codec::Raw, hash, &block)?, vec![block], 0);
            let (per_transaction, times) = if length == 32 { (100, 3_000) } else { (10, 120) };
            let input = format!("{hash_name} of {name}");
            let case = GasCase::new("database.verifyContent", input, StorageLoop::Load, TO);
            cases.push(case.calls(per_transaction, vec![call; times]));
        }
    }
    let (root, blocks) = large_node()?;
    let call = verify(&root, blocks, 1);
    cases.push(
        GasCase::new("database.verifyContent", "node of 32 KiB", StorageLoop::Load, TO).calls(10, vec![call; 120]),
    );
    let max_issuers = Rules::LATEST.attestation.policy_issuers_max as u8;
    for (key_type, length, issuers, name) in [
        (KeyType::P256, 0, 1, "small token, P-256"),
        (KeyType::Secp256k1, 0, 1, "small token, secp256k1"),
        (KeyType::Ed25519, 0, 1, "small token, Ed25519"),
        (KeyType::P256, 0, max_issuers, "16 issuers"),
        (KeyType::P256, 16 << 10, 1, "token of 16 KiB"),
    ] {
        let (policy, nonce, evidence) = signed_token(key_type, length, issuers)?;
        let call = abi::verifyAttestationCall { policy, nonce, evidence }.abi_encode();
        let times = if length == 0 { 1_000 } else { 200 };
        let case = GasCase::new("database.verifyAttestation", name, StorageLoop::Load, TO);
        cases.push(case.calls(if length == 0 { 100 } else { 20 }, vec![Bytes::from(call); times]));
    }
    Ok(cases)
}

/// Returns the cases that prove a raw block of 1 MiB in segments.
pub(super) fn segments() -> eyre::Result<Vec<GasCase>> {
    let block = bytes(1, 1 << 20);
    let meter = &mut CountingMeter::default();
    let failed = |error| eyre::eyre!("segments: {error}");
    let id = ContentId::for_block(Codec::Raw, HashFunction::Sha2_256, &block, meter).map_err(failed)?;
    let segments = shorten_proof(&id, 0, 1, &[&block], meter).map_err(failed)?.segments;
    let prove = segments.iter().map(|segment| {
        abi::proveSegmentCall { digest: segment.start.digest, segment: segment.to_bytes().into() }.abi_encode().into()
    });
    let proven_from = (0..400).map(|n| abi::provenFromCall { digest: word(n) }.abi_encode().into());
    Ok(vec![
        GasCase::new("database.proveSegment", "64 KiB", StorageLoop::Fill, TO).calls(1, prove),
        GasCase::new("database.provenFrom", "", StorageLoop::Load, TO).calls(50, proven_from),
    ])
}

/// Returns the name of a table or series.
pub(super) fn name(number: u8) -> B256 {
    B256::repeat_byte(number)
}

fn word(number: u64) -> B256 {
    U256::from(number).into()
}

/// Returns incompressible bytes that differ for each seed.
pub(super) fn bytes(seed: u64, length: usize) -> Bytes {
    let parts = (0u64..).flat_map(|part| keccak256((seed << 20 | part).to_be_bytes()).0);
    parts.take(length).collect()
}
