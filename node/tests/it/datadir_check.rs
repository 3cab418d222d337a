//! Tests the comparison of a data directory's files with the chain.
use alloy_consensus::{SignableTransaction, TxEip1559};
use alloy_primitives::{B256, U256};
use alloy_signer::SignerSync;
use alloy_signer_local::PrivateKeySigner;
use alloy_sol_types::SolCall;
use bytes::Bytes;
use pervade_chainspec::{
    ChainSpec, MemberConfig, NetworkParams, PrecompileActivations, ProtocolVersion, ValidatorConfig,
    params::THINGS_ADDRESS,
};
use pervade_consensus::{
    DirectoryStore, SignState,
    sign_state::SignStateFile,
    signing::{ChainIdentity, PublicKey},
    wal::{WAL_FILE, WalFile},
};
use pervade_contracts::IPrivateStreams::registerPrivateCall;
use pervade_evm_ext::{ProposalAttributes, ProposalTransaction, TransactionSource};
use pervade_node::{datadir::DataDir, keys::compressed_public_key, ledger::Ledger};
use pervade_private_store::{Commitment, Definition, DeviceMessage, Message, Span, Store};
use pervade_storage::{StorageOptions, Transaction};
use std::{fs, sync::Arc, time::Duration};
use tempfile::TempDir;

const CHAIN_ID: u64 = 1337;

fn key() -> PrivateKeySigner {
    PrivateKeySigner::from_bytes(&B256::repeat_byte(1)).unwrap()
}

/// Returns a chain with one member, and the directory that it needs.
fn chain() -> (TempDir, Ledger) {
    let account = key().address();
    let validator = ValidatorConfig { account, public_key: compressed_public_key(&key()), power: 1 };
    let params = NetworkParams {
        protocol_version: ProtocolVersion::LATEST,
        members: vec![MemberConfig::new("owner".to_owned(), account)],
        funded: [(account, U256::ONE << 100)].into_iter().collect(),
        precompiles: PrecompileActivations::all_from_genesis(),
        empty_block_period_ms: 0,
        ..NetworkParams::new(CHAIN_ID, vec![validator])
    };
    let spec = Arc::new(ChainSpec::from_genesis(ChainSpec::new_network(params), None).unwrap());
    let directory = tempfile::tempdir().unwrap();
    let storage = DataDir::new(directory.path()).open(&spec, StorageOptions::default(), b"{}").unwrap();
    (directory, Ledger::open(spec, storage).unwrap())
}

struct OneTransaction(Option<ProposalTransaction>);

impl TransactionSource for OneTransaction {
    fn next(&mut self) -> Option<ProposalTransaction> {
        self.0.take()
    }

    fn skip_sender(&mut self) {}
}

/// Registers a private fleet with the member's first transaction.
fn register(ledger: &Ledger, definition: &Definition) {
    let sender = key().address();
    let call = registerPrivateCall {
        blindedId: definition.blinded_id(),
        isFleet: true,
        definitionHash: definition.hash(),
        gateways: vec![sender],
    };
    let unsigned = TxEip1559 {
        chain_id: CHAIN_ID,
        gas_limit: 10_000_000,
        max_fee_per_gas: 100_000_000_000,
        to: THINGS_ADDRESS.into(),
        input: call.abi_encode().into(),
        ..Default::default()
    };
    let signature = key().sign_hash_sync(&unsigned.signature_hash()).unwrap();
    let transaction = Transaction::from(unsigned.into_signed(signature));
    let transaction = ProposalTransaction { hash: *transaction.tx_hash(), transaction: Arc::new(transaction), sender };
    let attributes = ProposalAttributes {
        timestamp: 20_000 * 86_400,
        proposer: sender,
        supported_version: ProtocolVersion::LATEST,
        time_max: Duration::from_secs(60),
    };
    let proposal = ledger.propose(&attributes, &mut OneTransaction(Some(transaction))).unwrap();
    ledger.commit(proposal.executed).unwrap();
}

fn warnings_of(ledger: &Ledger, datadir: &DataDir) -> String {
    let mut findings = datadir.check_files().unwrap();
    findings.compare_with_chain(ledger.spec(), ledger.storage());
    assert!(findings.problems.is_empty(), "{findings:?}");
    findings.warnings.join("\n")
}

#[test]
fn check_warns_of_an_absent_private_stream_and_of_an_incomplete_batch() {
    let (_chain, ledger) = chain();
    let directory = tempfile::tempdir().unwrap();
    let datadir = DataDir::new(directory.path());
    let owner = key().address();
    let definition = Definition::generate(owner, "urn:truck:{{ID}}".into(), "{}".into(), true);
    let stream = definition.stream();
    register(&ledger, &definition);
    assert!(warnings_of(&ledger, &datadir).starts_with(&format!("private streams {stream} are absent")));

    let store = Store::open(&datadir.private()).unwrap();
    store.put_definition(&definition).unwrap();
    for number in [1, 2] {
        let message = DeviceMessage { device_id: "a".into(), message: Message::default() };
        let header = store.stage(&definition, owner, number, vec![message], |it| Span::at(it.time_ms)).unwrap();
        assert!(store.promote(stream, &Commitment { number, block_number: number, block_time: 1, header }).unwrap());
    }
    drop(store);
    let segment = datadir.private().join(format!("streams/{stream:x}/0000000000.segment"));
    let bytes = fs::read(&segment).unwrap();
    // The cut is within the second of the two batches.
    fs::write(&segment, &bytes[..bytes.len() * 3 / 4]).unwrap();
    assert!(warnings_of(&ledger, &datadir).contains("incomplete batch"));
}

#[test]
fn check_warns_of_a_lost_consensus_log_only_at_an_undecided_height() {
    let (_chain, ledger) = chain();
    // Consensus starts at height 1, so the chain needs a block.
    register(&ledger, &Definition::generate(key().address(), "urn:truck:{{ID}}".into(), "{}".into(), true));
    let directory = tempfile::tempdir().unwrap();
    let head = ledger.head().number();
    let datadir = DataDir::new(directory.path());
    let mut store = DirectoryStore::open(datadir.consensus()).unwrap();
    let identity = ChainIdentity { chain_id: 1, genesis_hash: ledger.spec().genesis_hash() };
    for height in [head, head + 1] {
        let state = SignState { height, wal_records: 1, ..SignState::default() };
        SignStateFile::create(&mut store, &identity, &PublicKey::ZERO, &state).unwrap();
        assert_eq!(warnings_of(&ledger, &datadir).contains("lacks the records"), height > head);
    }
}

#[test]
fn torn_consensus_log_is_damage_only_at_an_undecided_height() {
    const SECTOR_BYTES: usize = 512;
    let (_chain, ledger) = chain();
    register(&ledger, &Definition::generate(key().address(), "urn:truck:{{ID}}".into(), "{}".into(), true));
    let head = ledger.head().number();
    let identity = ChainIdentity { chain_id: 1, genesis_hash: ledger.spec().genesis_hash() };
    // The first record ends in the first sector, and the second one in the next.
    let records = [Bytes::from(vec![1_u8; 300]), Bytes::from(vec![2_u8; 300])];

    for height in [head, head + 1] {
        let directory = tempfile::tempdir().unwrap();
        let datadir = DataDir::new(directory.path());
        let file = datadir.consensus().join(WAL_FILE);
        let mut store = DirectoryStore::open(datadir.consensus()).unwrap();
        let state = SignState { height, wal_records: 2, ..SignState::default() };
        SignStateFile::create(&mut store, &identity, &PublicKey::ZERO, &state).unwrap();
        let (mut wal, _) = WalFile::open(&mut store).unwrap();
        wal.append(&mut store, height, &records).unwrap();
        let signed = fs::read(&file).unwrap();
        wal.append(&mut store, height + 1, &records).unwrap();
        let overwritten = fs::read(&file).unwrap();

        let is_damaged = |first_sector: &[u8]| {
            fs::write(&file, [&first_sector[..SECTOR_BYTES], &overwritten[SECTOR_BYTES..]].concat()).unwrap();
            let mut findings = datadir.check_files().unwrap();
            findings.compare_with_chain(ledger.spec(), ledger.storage());
            findings.problems.concat().contains("log is damaged")
        };
        // A power loss has kept only the second sector of the next height's write.
        assert_eq!(is_damaged(&signed), height > head);
        assert_eq!(is_damaged(&[0; SECTOR_BYTES]), height > head);
        assert!(is_damaged(&[0xff; SECTOR_BYTES]), "no power loss writes another header");
    }
}
