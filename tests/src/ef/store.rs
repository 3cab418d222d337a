//! Temporary storage for conformance tests.
use super::{Verdict, json};
use alloy_primitives::{KECCAK256_EMPTY, U256};
use pervade_chainspec::ChainSpec;
use pervade_storage::{HistoryMode, MemoryDisk, StateReader, Storage, StorageOptions};
use serde_json::{Map, Value, json};
use std::{io, path::Path};
use tempfile::TempDir;

/// A memory-backed directory that is used for temporary files if it exists.
const MEMORY_DIRECTORY: &str = "/dev/shm";
/// The size of each storage cache in bytes.
const CACHE_BYTES: usize = 4 << 20;

/// The maximum number of files that a storage keeps open.
const OPEN_FILES_MAX: i32 = 64;

/// What holds the records of a [`TestStore`]. All code above it is the same.
#[derive(Debug, Clone, Copy)]
pub(super) enum Engine {
    /// RocksDB in a temporary directory. Creating it takes far longer than most tests.
    RocksDb,
    /// The in-memory disk of the simulations.
    Memory,
}

/// A storage that is deleted on drop.
pub(super) struct TestStore {
    pub(super) storage: Storage,
    _directory: Option<TempDir>,
}

impl TestStore {
    pub(super) fn open(spec: &ChainSpec, engine: Engine) -> Result<Self, Verdict> {
        let options = StorageOptions {
            history: HistoryMode::Archive,
            block_cache_bytes: CACHE_BYTES,
            node_cache_bytes: CACHE_BYTES,
            open_files_max: OPEN_FILES_MAX,
            ..StorageOptions::default()
        };
        match engine {
            Engine::RocksDb => {
                let directory = temporary_directory()?;
                let storage = Storage::open(directory.path(), spec, options)?;
                Ok(Self { storage, _directory: Some(directory) })
            }
            Engine::Memory => {
                let storage = Storage::open_in_memory(&MemoryDisk::default(), spec, options)?;
                Ok(Self { storage, _directory: None })
            }
        }
    }
}

fn temporary_directory() -> io::Result<TempDir> {
    let memory = Path::new(MEMORY_DIRECTORY);
    let mut builder = tempfile::Builder::new();
    builder.prefix("pervade-ef-");
    if memory.is_dir() { builder.tempdir_in(memory) } else { builder.tempdir() }
}

/// Builds a genesis file from a test's header and accounts.
pub(super) fn genesis(config: Value, header: &Value, alloc: &Value) -> Value {
    let mut genesis = Map::new();
    genesis.insert("config".into(), config);
    genesis.insert("alloc".into(), alloc.clone());
    let fields = [
        "nonce",
        "timestamp",
        "extraData",
        "gasLimit",
        "difficulty",
        "mixHash",
        "coinbase",
        "parentHash",
        "baseFeePerGas",
        "blobGasUsed",
        "excessBlobGas",
    ];
    for field in fields {
        if let Some(value) = header.get(field) {
            genesis.insert(field.into(), value.clone());
        }
    }
    genesis.into()
}

/// Parses a genesis file in the same way as the node.
pub(super) fn chain_spec(genesis: &Value) -> Result<ChainSpec, Verdict> {
    let json = serde_json::to_vec(genesis)?;
    Ok(ChainSpec::from_json("genesis", &json)?)
}

/// Returns default genesis header fields for tests that do not specify a header.
pub(super) fn plain_header() -> Value {
    json!({ "gasLimit": "0x1000000", "difficulty": "0x0" })
}

/// Checks the latest state against a test's expected accounts.
pub(super) fn check_accounts(storage: &Storage, expected: &Value) -> Result<(), Verdict> {
    let Some(expected) = expected.as_object() else { return Ok(()) };
    let view = storage.latest_view();
    for (address, account) in expected {
        let key = address.parse()?;
        let Some(stored) = view.account(&key)? else { return json::failed(format!("account {address} is missing")) };
        let number = |field| json::number_field(account, field).map(Option::unwrap_or_default);
        if stored.balance != number("balance")? {
            return json::failed(format!("{address}: balance {}, expected {}", stored.balance, account["balance"]));
        }
        if number("nonce")? != U256::from(stored.nonce) {
            return json::failed(format!("{address}: nonce {}, expected {}", stored.nonce, account["nonce"]));
        }
        let code = match stored.code_hash == KECCAK256_EMPTY {
            true => Default::default(),
            false => view.code(&stored.code_hash)?,
        };
        if code != json::bytes(json::text(account, "code")?)? {
            return json::failed(format!("{address}: code differs"));
        }
        for (slot, value) in account["storage"].as_object().into_iter().flatten() {
            let found = view.storage(&key, &json::number(slot)?)?;
            if found != json::number(value.as_str().unwrap_or_default())? {
                return json::failed(format!("{address}: slot {slot} is {found:#x}, expected {value}"));
            }
        }
    }
    Ok(())
}
