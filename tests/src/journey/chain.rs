//! An in-process chain with one validator and an observation index. Tests produce its blocks explicitly.
use super::abi::ISemantics;
use alloy_consensus::{SignableTransaction, TxEip1559};
use alloy_primitives::{Address, B256, Bytes, Log, TxKind, U256, hex, keccak256};
use alloy_signer::SignerSync;
use alloy_signer_local::PrivateKeySigner;
use alloy_sol_types::{SolCall, SolEvent};
use pervade_chainspec::{
    Activation, ChainSpec, NetworkParams, ProtocolVersion, ValidatorConfig,
    params::{SEMANTICS_ADDRESS, THINGS_ADDRESS},
};
use pervade_evm_ext::{ProposalAttributes, ProposalTransaction, TransactionSource, canonical::value_json};
use pervade_node::{ledger::Ledger, observer::Observer};
use pervade_storage::{
    HistoryMode, ObservationFilter, ObservationOrigin, ObservationQuery, ObservationRecord, Receipt, Storage,
    StorageOptions, Transaction,
};
use std::{collections::VecDeque, path::Path, sync::Arc, time::Duration};
use tempfile::TempDir;

/// The chain ID.
const CHAIN_ID: u64 = 77;
/// The gas limit of every transaction, which is close to the protocol's maximum.
const GAS: u64 = 16_000_000;
/// The initial balance of each party, in wei.
const INITIAL_BALANCE: u128 = 1_000_000_000_000_000_000_000;
/// The genesis timestamp, in Unix seconds.
const START: u64 = 1_700_000_000;
/// The validator's account.
const PROPOSER: Address = Address::repeat_byte(0x77);

/// A chain with storage in a temporary directory, and the observer that indexes it.
pub struct InProcessChain {
    /// The blocks and the state.
    pub ledger: Ledger,
    /// The observer that builds the observation index.
    pub observer: Observer,
    dir: TempDir,
    history: HistoryMode,
}

/// An observation from the index, in a form that is easy to compare.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HistoryEntry {
    /// The block number.
    pub block: u64,
    /// The mechanism that produced the observation.
    pub origin: ObservationOrigin,
    /// The thing ID, or the account padded to 32 bytes.
    pub source: B256,
    /// The Keccak-256 hash of the property's IRI.
    pub property: B256,
    /// The value as JSON.
    pub value: String,
    /// The UCUM unit.
    pub unit: String,
}

impl InProcessChain {
    /// Creates a chain on which the given parties are funded.
    ///
    /// # Panics
    /// Panics if the data directory cannot be created.
    pub fn new(parties: &[&PrivateKeySigner], history: HistoryMode) -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let spec = Arc::new(spec(parties));
        Self::open(spec, dir, history)
    }

    fn open(spec: Arc<ChainSpec>, dir: TempDir, history: HistoryMode) -> Self {
        let options = StorageOptions { history, ..StorageOptions::default() };
        let storage = Storage::open(dir.path(), &spec, options).expect("the storage opens");
        let ledger = Ledger::open(spec.clone(), storage.clone()).expect("the ledger opens");
        let mut observer = Observer::new(spec, storage);
        observer.prepare().expect("the index can be written");
        Self { ledger, observer, dir, history }
    }

    /// Closes and reopens the storage, as a restart would.
    pub fn reopen(self) -> Self {
        let Self { ledger, observer, dir, history } = self;
        let spec = ledger.spec().clone();
        drop((ledger, observer));
        Self::open(spec, dir, history)
    }

    /// Returns the data directory.
    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// Returns the domain of the signatures of devices and gateways.
    pub fn domain(&self) -> pervade_contracts::SigningDomain {
        self.ledger.spec().signing_domain()
    }

    /// Returns the storage.
    pub fn storage(&self) -> &Storage {
        self.ledger.storage()
    }

    /// Returns the timestamp of the latest block, in Unix seconds.
    pub fn now_s(&self) -> u64 {
        self.ledger.head().header().timestamp
    }

    /// Returns the timestamp of the latest block, in Unix milliseconds.
    pub fn now_ms(&self) -> u64 {
        self.now_s() * 1_000
    }

    /// Signs a transaction. `ahead` is the number of earlier transactions from the same sender in the same block.
    ///
    /// # Panics
    /// Panics if the state cannot be read.
    pub fn sign(&self, from: &PrivateKeySigner, ahead: u64, to: TxKind, wei: U256, input: Vec<u8>) -> Transaction {
        let unsigned = TxEip1559 {
            chain_id: CHAIN_ID,
            nonce: self.nonce(from.address()) + ahead,
            gas_limit: GAS,
            max_fee_per_gas: 100_000_000_000,
            max_priority_fee_per_gas: 0,
            to,
            value: wei,
            input: input.into(),
            ..TxEip1559::default()
        };
        let signature = from.sign_hash_sync(&unsigned.signature_hash()).expect("a local key signs any hash");
        unsigned.into_signed(signature).into()
    }

    /// Returns the nonce of an account.
    ///
    /// # Panics
    /// Panics if the state cannot be read.
    pub fn nonce(&self, account: Address) -> u64 {
        use pervade_storage::StateReader;
        let account = self.storage().latest_view().account(&account).expect("the state is readable");
        account.map_or(0, |account| account.nonce)
    }

    /// Produces and indexes a block with the given transactions, one second after the previous block. Returns its
    /// receipts, including those of system transactions.
    ///
    /// # Panics
    /// Panics if a transaction is rejected or a write fails.
    pub fn produce(&mut self, transactions: Vec<(Transaction, Address)>) -> Vec<Receipt> {
        let receipts = self.produce_unobserved(transactions);
        while self.observer.advance().expect("blocks are readable").is_some() {}
        receipts
    }

    /// Like [`Self::produce`], but does not index the block.
    ///
    /// # Panics
    /// Panics if a transaction is rejected or a write fails.
    pub fn produce_unobserved(&mut self, transactions: Vec<(Transaction, Address)>) -> Vec<Receipt> {
        let count = transactions.len();
        let attributes = ProposalAttributes {
            timestamp: self.now_s() + 1,
            proposer: PROPOSER,
            supported_version: ProtocolVersion::LATEST,
            time_max: Duration::from_secs(60),
        };
        let proposal =
            self.ledger.propose(&attributes, &mut TransactionQueue(transactions.into())).expect("a proposal");
        assert!(proposal.rejected.is_empty(), "{:?}", proposal.rejected);
        let receipts = proposal.executed.receipts.to_vec();
        assert!(receipts.len() >= count, "only {} of {count} transactions were included", receipts.len());
        self.ledger.commit(proposal.executed).expect("the block is written");
        receipts
    }

    /// Sends a transaction in its own block and returns the block's receipts. The transaction may revert.
    pub fn try_send(&mut self, from: &PrivateKeySigner, to: TxKind, wei: U256, input: Vec<u8>) -> Vec<Receipt> {
        let transaction = self.sign(from, 0, to, wei, input);
        self.produce(vec![(transaction, from.address())])
    }

    /// Sends a call in its own block and returns the block's receipts, starting with that of the call.
    ///
    /// # Panics
    /// Panics if the transaction reverts.
    pub fn send(&mut self, from: &PrivateKeySigner, to: Address, call: &impl SolCall) -> Vec<Receipt> {
        let receipts = self.try_send(from, TxKind::Call(to), U256::ZERO, call.abi_encode());
        assert!(receipts[0].success(), "the transaction reverted");
        receipts
    }

    /// Deploys a contract with the given runtime code and returns its address.
    ///
    /// # Panics
    /// Panics if the deployment fails.
    pub fn create(&mut self, from: &PrivateKeySigner, code: &[u8]) -> Address {
        let address = from.address().create(self.nonce(from.address()));
        let receipts = self.try_send(from, TxKind::Create, U256::ZERO, super::deploy(code));
        assert!(receipts[0].success(), "the deployment failed");
        address
    }

    /// Defines a model from a JSON document in the format of `contracts/models`, and returns its ID.
    ///
    /// # Panics
    /// Panics if the model is invalid.
    pub fn define_model(&mut self, from: &PrivateKeySigner, document: &str) -> B256 {
        let call = model_call(document);
        self.send(from, SEMANTICS_ADDRESS, &call);
        definition_id(&call)
    }

    /// Defines a mapping and returns its ID.
    ///
    /// # Panics
    /// Panics if the transaction reverts.
    pub fn define_mapping(
        &mut self,
        from: &PrivateKeySigner,
        model: B256,
        format: ISemantics::Format,
        program: &str,
    ) -> B256 {
        let call = ISemantics::defineMappingCall { model, format, program: program.as_bytes().to_vec().into() };
        self.send(from, SEMANTICS_ADDRESS, &call);
        definition_id(&call)
    }

    /// Returns the asset history of a subject, oldest first. Small pages are used to exercise pagination.
    ///
    /// # Panics
    /// Panics if the index cannot be read.
    pub fn asset_history(&self, subject: B256) -> Vec<HistoryEntry> {
        let mut query = ObservationQuery::new(ObservationFilter { subjects: vec![subject], ..Default::default() }, 3);
        let mut history = Vec::new();
        loop {
            let page = self.storage().observations(&query).expect("the index is readable");
            history.extend(page.found.iter().map(|found| HistoryEntry::new(found.block, &found.record)));
            match page.next {
                Some(next) => query.cursor = Some(next),
                None => return history,
            }
        }
    }
}

impl HistoryEntry {
    fn new(block: u64, record: &ObservationRecord) -> Self {
        Self {
            block,
            origin: record.origin,
            source: record.source,
            property: record.property,
            value: value_json(record),
            unit: record.unit.clone(),
        }
    }
}

/// Returns the call that defines the model in a JSON document.
///
/// # Panics
/// Panics if the document is not a valid model.
pub fn model_call(document: &str) -> ISemantics::defineModelCall {
    let model = pervade_semantics::SemanticModel::parse(document.as_bytes()).expect("a model");
    let properties = model.properties().iter().map(|property| ISemantics::Property {
        property: property.id,
        iri: property.iri.clone(),
        kind: ISemantics::ValueKind::try_from(property.abi_kind()).expect("a kind"),
        unit: property.unit.clone(),
        exponent: property.exponent,
        minimum: property.minimum,
        maximum: property.maximum,
    });
    ISemantics::defineModelCall { iri: model.iri().to_owned(), properties: properties.collect() }
}

/// Returns the ID of the model or mapping that a call defines, which is the hash of its arguments.
pub fn definition_id(call: &impl SolCall) -> B256 {
    keccak256(&call.abi_encode()[4..])
}

/// Decodes all precompile events of type `E` in the receipts.
pub fn events<E: SolEvent>(receipts: &[Receipt]) -> Vec<E> {
    let logs = receipts.iter().flat_map(|receipt| &receipt.logs);
    logs.filter(|log| is_event::<E>(log)).filter_map(|log| E::decode_log_data(&log.data).ok()).collect()
}

fn is_event<E: SolEvent>(log: &Log) -> bool {
    [SEMANTICS_ADDRESS, THINGS_ADDRESS].contains(&log.address) && log.topics().first() == Some(&E::SIGNATURE_HASH)
}

fn spec(parties: &[&PrivateKeySigner]) -> ChainSpec {
    // The generator of secp256k1, which is the public key of the private key 1.
    let public_key: Bytes = hex!("0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798").into();
    let validator = ValidatorConfig { account: PROPOSER, public_key, power: 1 };
    let mut params = NetworkParams::new(CHAIN_ID, vec![validator]);
    params.timestamp = START;
    params.funded = parties.iter().map(|party| (party.address(), U256::from(INITIAL_BALANCE))).collect();
    params.precompiles.things = Activation::Block(0);
    params.precompiles.semantics = Activation::Block(0);
    ChainSpec::from_genesis(ChainSpec::new_network(params), None).expect("a valid network")
}

struct TransactionQueue(VecDeque<(Transaction, Address)>);

impl TransactionSource for TransactionQueue {
    fn next(&mut self) -> Option<ProposalTransaction> {
        let (transaction, sender) = self.0.pop_front()?;
        let hash = *transaction.tx_hash();
        Some(ProposalTransaction { transaction: Arc::new(transaction), hash, sender })
    }

    fn skip_sender(&mut self) {}
}
