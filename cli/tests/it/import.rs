//! Tests for importing and exporting RLP chain files.
use crate::network::{extend, ledger, network};
use alloy_primitives::B256;
use alloy_rlp::Encodable;
use pervade_cli::{
    CliError,
    commands::{
        DataDirArgs,
        export::{self, ExportArgs, export},
        import::import,
    },
};
use pervade_node::{
    datadir::DataDir,
    ledger::{Ledger, Trust},
    shutdown::Shutdown,
};
use pervade_storage::StorageOptions;
use std::{
    io::{BufReader, Cursor, Write},
    path::Path,
    time::Duration,
};

/// Builds a chain of `blocks` blocks and returns its network and its exported file.
fn chain(blocks: u64) -> (pervade_node::dev::DevNetwork, Vec<u8>) {
    let network = network(2);
    let dir = tempfile::tempdir().unwrap();
    let ledger = ledger(&network, dir.path());
    extend(&ledger, &network, blocks);
    let file = export(ledger.storage(), 1, blocks, Vec::new()).unwrap();
    (network, file)
}

fn import_bytes(ledger: &Ledger, bytes: &[u8]) -> (u64, u64, Result<(), CliError>) {
    let input = Cursor::new(bytes.to_vec());
    let length = Some(bytes.len() as u64);
    let (imported, result) = import(ledger, input, "chain.rlp", length, Trust::Validators, &Shutdown::default());
    (imported.blocks, imported.skipped, result)
}

#[test]
fn export_and_import_round_trip() {
    let (network, file) = chain(5);
    let dir = tempfile::tempdir().unwrap();
    let ledger = ledger(&network, dir.path());
    let (blocks, skipped, result) = import_bytes(&ledger, &file);
    result.unwrap();
    assert_eq!((blocks, skipped), (5, 0));
    assert_eq!(export(ledger.storage(), 1, 5, Vec::new()).unwrap(), file);
}

#[test]
fn pruned_blocks_are_not_called_present() {
    let network = network(2);
    let dir = tempfile::tempdir().unwrap();
    // Pruning spares the 256 ancestors of the oldest state.
    extend(&ledger(&network, &dir.path().join("old")), &network, 300);
    let succeed = |arguments: &str| crate::access::succeed(dir.path(), arguments);
    succeed("export --datadir old early.rlp 1 3");
    succeed("datadir prune --datadir old --keep 1 --keep-blocks 1 --ignore-agreements");
    let output = succeed("import --datadir old early.rlp");
    assert!(output.contains("(0 already present)") && output.contains("ignored 3 blocks"), "{output}");
}

#[test]
fn exports_from_open_directory_without_overwriting() {
    let (network, expected) = chain(3);
    let dir = tempfile::tempdir().unwrap();
    let ledger = ledger(&network, dir.path());
    import_bytes(&ledger, &expected).2.unwrap();
    let file = dir.path().join("chain.rlp");
    let mut data = DataDirArgs::default();
    data.chain.datadir = Some(dir.path().to_owned());
    let args = ExportArgs { data, file: file.clone(), first: None, last: None, snapshot: false };
    export::run(&args).unwrap();
    assert_eq!(std::fs::read(&file).unwrap(), expected);
    assert!(!dir.path().join("chain.rlp.part").exists());
    std::fs::write(&file, "precious").unwrap();
    let error = export::run(&args).unwrap_err().to_string();
    assert!(error.contains("chain.rlp"), "{error}");
    assert_eq!(std::fs::read(&file).unwrap(), b"precious");
}

#[test]
fn resumes_after_truncated_file() {
    let (network, file) = chain(5);
    let dir = tempfile::tempdir().unwrap();
    {
        let ledger = ledger(&network, dir.path());
        let (blocks, _, result) = import_bytes(&ledger, &file[..file.len() - 10]);
        let error = result.unwrap_err().to_string();
        assert_eq!(blocks, 4);
        assert!(error.contains(&format!("byte {}", file.len() - 10)), "{error}");
    }
    let ledger = ledger(&network, dir.path());
    assert_eq!(ledger.head().number(), 4);
    let (blocks, skipped, result) = import_bytes(&ledger, &file);
    result.unwrap();
    assert_eq!((blocks, skipped), (1, 4));
}

#[test]
fn shutdown_interrupts_import_waiting_for_input() {
    let (network, file) = chain(1);
    let dir = tempfile::tempdir().unwrap();
    let ledger = ledger(&network, dir.path());
    let (input, mut output) = std::io::pipe().unwrap();
    output.write_all(&file).unwrap();
    let shutdown = Shutdown::default();
    let handle = shutdown.clone();
    let interrupter = std::thread::spawn(move || {
        std::thread::sleep(Duration::from_millis(300));
        handle.trigger();
    });
    import(&ledger, BufReader::new(input), "-", None, Trust::Validators, &shutdown).1.unwrap();
    interrupter.join().unwrap();
    // The blocked reader thread must not keep the directory open.
    drop(ledger);
    drop(crate::network::ledger(&network, dir.path()));
    // Keep the pipe open until now, so that the import never sees the end of its input.
    drop(output);
}

#[test]
fn reports_invalid_block_and_keeps_earlier_ones() {
    let (network, file) = chain(5);
    let mut blocks: Vec<_> = pervade_cli::rlp_chain::ChainReader::new(file.as_slice(), "chain.rlp")
        .map(|record| record.unwrap().block)
        .collect();
    blocks[2].header.state_root = B256::repeat_byte(7);
    let mut bad = Vec::new();
    blocks.iter().for_each(|block| block.encode(&mut bad));

    let dir = tempfile::tempdir().unwrap();
    let ledger = ledger(&network, dir.path());
    let (imported, _, result) = import_bytes(&ledger, &bad);
    let error = result.unwrap_err().to_string();
    assert_eq!(imported, 2);
    assert_eq!(ledger.head().number(), 2);
    assert!(error.contains("block 3") && error.contains("stateRoot"), "{error}");
    import_bytes(&ledger, &file).2.unwrap();
    assert_eq!(ledger.head().number(), 5);
}

#[test]
fn rejects_conflicting_block_below_head() {
    let (network, file) = chain(2);
    let dir = tempfile::tempdir().unwrap();
    let ledger = ledger(&network, dir.path());
    import_bytes(&ledger, &file).2.unwrap();
    let mut block = pervade_cli::rlp_chain::ChainReader::new(file.as_slice(), "f").next().unwrap().unwrap().block;
    block.header.extra_data = vec![1].into();
    let mut other = Vec::new();
    block.encode(&mut other);
    let error = import_bytes(&ledger, &other).2.unwrap_err().to_string();
    assert!(error.contains("another chain"), "{error}");
}

/// Requires `PERVADE_FIXTURES` to point to the directory of Ethereum's test fixtures.
#[test]
fn imports_ethereum_fixture_chain() {
    let Some(fixtures) = std::env::var_os("PERVADE_FIXTURES") else {
        eprintln!("skipped: PERVADE_FIXTURES is not set");
        return;
    };
    let rpc_dir = Path::new(&fixtures).join("rpc");
    let dir = tempfile::tempdir().unwrap();
    let (spec, storage) =
        DataDir::new(dir.path()).open_chain(Some(&rpc_dir.join("genesis.json")), StorageOptions::default()).unwrap();
    let ledger = Ledger::open(spec, storage).unwrap();
    let file = std::fs::read(rpc_dir.join("chain.rlp")).unwrap();
    import_bytes(&ledger, &file).2.unwrap();
    assert_eq!(ledger.head().number(), 54);
    let expected = "0xd226371d0b1551adb03fb52b71f08e3e11247fe9b1af994768af8cdaa8e7dcd7";
    assert_eq!(ledger.head().hash.to_string(), expected);
}
