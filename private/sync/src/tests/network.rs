//! A chain with four members, and nodes that exchange requests by function calls.
use crate::{
    AcceptedOwners, SyncSettings,
    chain::Identity,
    fetch::{Fetcher, Transport},
    follower::Follower,
    server,
    service::PrivateService,
    wire::Request,
};
use alloy_consensus::{SignableTransaction, TxEip1559};
use alloy_primitives::{Address, B256, I256, Log, TxKind, U64, U256, hex, keccak256};
use alloy_signer::SignerSync;
use alloy_signer_local::PrivateKeySigner;
use alloy_sol_types::SolCall;
use bytes::Bytes;
use parking_lot::Mutex;
use pervade_chainspec::{
    ChainSpec, MemberConfig, NetworkParams, NodeId, PrecompileActivations, ProtocolVersion, ValidatorConfig,
    params::{SEMANTICS_ADDRESS, THINGS_ADDRESS},
};
use pervade_client::rpc_types::{PrivateDefinition, PrivateStreamStatus, PrivateSubmission};
use pervade_contracts::{IPrivateStreams as abi, ISemantics};
use pervade_evm_ext::{ProposalAttributes, ProposalTransaction, TransactionSource, propose_block};
use pervade_p2p::RequestError;
use pervade_private_access::PrivateStreams;
use pervade_private_store::{Definition, DeviceMessage, DeviceQuery, Message, Store, encode_messages};
use pervade_storage::{StateReader, Storage, StorageOptions, Transaction};
use std::{
    cell::Cell,
    fs::{self, File},
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};
use tempfile::TempDir;

/// The members. Each has an account, and two nodes.
pub(super) const OWNER: u32 = 1;
pub(super) const READER: u32 = 2;
pub(super) const AUDITOR: u32 = 3;
pub(super) const OUTSIDER: u32 = 4;
/// The start of a UTC day, at which the chain starts.
pub(super) const START: u64 = 20_000 * 86_400;
pub(super) const PROPERTY: &str = "urn:temperature";
pub(super) const FEE: u128 = 100_000_000_000;

pub(super) fn key(member: u32) -> PrivateKeySigner {
    PrivateKeySigner::from_bytes(&keccak256(member.to_be_bytes())).unwrap()
}

fn counter(iri: &str) -> ISemantics::Property {
    ISemantics::Property {
        property: keccak256(iri),
        iri: iri.into(),
        kind: ISemantics::ValueKind::Counter,
        unit: "Cel".into(),
        exponent: 0,
        minimum: I256::MIN,
        maximum: I256::MAX,
    }
}

pub(super) fn node_id(member: u32, index: u8) -> NodeId {
    NodeId(keccak256([member as u8, index]))
}

/// Returns the node's default settings, except that all owners are accepted.
pub(super) fn settings() -> SyncSettings {
    SyncSettings {
        owners: AcceptedOwners::from_names(&["*"]),
        member: None,
        owner_quota: 102_400,
        stranger_quota: 102_400,
        replicas: 1,
        challenge_delay: Duration::from_secs(300),
        retry_interval: Duration::from_secs(30),
        gas_budget: 200_000_000,
    }
}

struct OneTransaction(Option<ProposalTransaction>);

impl TransactionSource for OneTransaction {
    fn next(&mut self) -> Option<ProposalTransaction> {
        self.0.take()
    }
    fn skip_sender(&mut self) {}
}

/// A chain with one private fleet, whose gateway is its owner's account.
pub(super) struct Network {
    pub(super) spec: Arc<ChainSpec>,
    pub(super) storage: Storage,
    pub(super) definition: Definition,
    pub(super) stream: B256,
    pub(super) model: B256,
    pub(super) mapping: B256,
    /// The current time in Unix seconds.
    pub(super) time: Cell<u64>,
    /// The ages in seconds of the first readings of the next submission.
    pub(super) ages: Cell<Vec<u64>>,
    started: Instant,
    directory: TempDir,
}

impl Network {
    pub(super) fn new() -> Self {
        Self::under(ProtocolVersion::LATEST)
    }

    pub(super) fn under(protocol_version: ProtocolVersion) -> Self {
        let members = [OWNER, READER, AUDITOR, OUTSIDER];
        let member = |id: &u32| MemberConfig {
            nodes: vec![node_id(*id, 0), node_id(*id, 1)],
            ..MemberConfig::new(format!("member{id}"), key(*id).address())
        };
        let owner = key(OWNER).address();
        let public_key = key(OWNER).credential().verifying_key().to_encoded_point(true).as_bytes().to_vec().into();
        let validator = ValidatorConfig { account: owner, public_key, power: 1 };
        let params = NetworkParams {
            protocol_version,
            members: members.iter().map(member).collect(),
            funded: members.iter().map(|id| (key(*id).address(), U256::ONE << 100)).collect(),
            precompiles: PrecompileActivations::all_from_genesis(),
            // The chain is idle, and not halted, while a test skips time.
            empty_block_period_ms: 0,
            ..NetworkParams::new(1337, vec![validator])
        };
        let spec = Arc::new(ChainSpec::from_genesis(ChainSpec::new_network(params), None).unwrap());
        let directory = tempfile::tempdir().unwrap();
        let database = directory.path().join("chain");
        fs::create_dir(&database).unwrap();
        let storage = Storage::open(&database, &spec, StorageOptions::default()).unwrap();
        let definition = Definition::generate(owner, "urn:truck:{{ID}}".into(), "{}".into(), true);
        let mut network = Self {
            spec,
            storage,
            stream: definition.stream(),
            definition,
            model: B256::ZERO,
            mapping: B256::ZERO,
            time: Cell::new(START),
            ages: Cell::default(),
            started: Instant::now(),
            directory,
        };
        let blinded = network.definition.blinded_id();
        let hash = network.definition.hash();
        let register =
            abi::registerPrivateCall { blindedId: blinded, isFleet: true, definitionHash: hash, gateways: vec![owner] };
        network.send(OWNER, &register);
        network.define_model();
        network
    }

    fn define_model(&mut self) {
        let define = ISemantics::defineModelCall { iri: "urn:model".into(), properties: vec![counter(PROPERTY)] };
        self.model = self.transact(OWNER, SEMANTICS_ADDRESS, U256::ZERO, define.abi_encode())[0].topics()[1];
        self.define_mapping();
    }

    /// Adds a property to the model. Later messages have a mapping of the new revision.
    pub(super) fn extend_model(&mut self) {
        let extend = ISemantics::extendModelCall { base: self.model, added: vec![counter("urn:added")] };
        self.model = self.transact(OWNER, SEMANTICS_ADDRESS, U256::ZERO, extend.abi_encode())[0].topics()[1];
        self.define_mapping();
    }

    fn define_mapping(&mut self) {
        let program = format!(
            r#"{{"time":{{"path":"$.age","format":"s-ago"}},"observations":[{{"property":"{PROPERTY}","value":"$.t","unit":"Cel"}}]}}"#
        );
        let format = ISemantics::Format::Json;
        let program = program.into_bytes().into();
        let define = ISemantics::defineMappingCall { model: self.model, format, program };
        self.mapping = self.transact(OWNER, SEMANTICS_ADDRESS, U256::ZERO, define.abi_encode())[0].topics()[1];
    }

    /// Returns the monotonic time that corresponds to the current time.
    pub(super) fn instant(&self) -> Instant {
        self.started + Duration::from_secs(self.time.get() - START)
    }

    pub(super) fn head(&self) -> u64 {
        self.storage.head().number()
    }

    /// Lets time pass, and adds an empty block.
    pub(super) fn wait(&self, seconds: u64) {
        self.time.set(self.time.get() + seconds);
        self.produce(None);
    }

    fn produce(&self, transaction: Option<ProposalTransaction>) -> Vec<Log> {
        let attributes = ProposalAttributes {
            timestamp: self.time.get(),
            proposer: key(OWNER).address(),
            supported_version: ProtocolVersion::LATEST,
            time_max: Duration::MAX,
        };
        let is_empty = transaction.is_none();
        let head = self.storage.head();
        let view = self.storage.latest_view();
        let source = &mut OneTransaction(transaction);
        let proposal = propose_block(&self.spec, head.header(), head.hash, &view, &attributes, source).unwrap();
        assert_eq!(proposal.rejected, []);
        let receipts = proposal.executed.receipts.clone();
        assert!(is_empty || receipts[0].status.coerce_status(), "the transaction reverted");
        self.storage.commit(proposal.executed).unwrap();
        receipts.iter().flat_map(|receipt| receipt.logs.clone()).collect()
    }

    /// Adds a block with one transaction, which must succeed, and returns the block's logs.
    pub(super) fn transact(&self, member: u32, to: impl Into<TxKind>, value: U256, input: Vec<u8>) -> Vec<Log> {
        let key = key(member);
        let sender = key.address();
        let unsigned = TxEip1559 {
            chain_id: 1337,
            nonce: self.nonce(sender),
            gas_limit: 10_000_000,
            max_fee_per_gas: FEE,
            to: to.into(),
            value,
            input: input.into(),
            ..Default::default()
        };
        let signature = key.sign_hash_sync(&unsigned.signature_hash()).unwrap();
        let transaction = Transaction::from(unsigned.into_signed(signature));
        self.produce(Some(ProposalTransaction {
            hash: *transaction.tx_hash(),
            transaction: Arc::new(transaction),
            sender,
        }))
    }

    fn nonce(&self, account: Address) -> u64 {
        self.storage.latest_view().account(&account).unwrap().unwrap().nonce
    }

    /// Deploys a contract that forwards every call to the Things precompile, because only contracts can own triggers.
    pub(super) fn deploy_forwarder(&self, member: u32) -> Address {
        const CREATION_CODE: &[u8] = &hex!("75 365f5f37 5f5f365f346171015af1 601457 5f5ffd 5b00 5f52 6016600af3");
        let sender = key(member).address();
        let contract = sender.create(self.nonce(sender));
        self.transact(member, TxKind::Create, U256::ZERO, CREATION_CODE.to_vec());
        contract
    }

    pub(super) fn send(&self, member: u32, call: &impl SolCall) -> Vec<Log> {
        self.transact(member, THINGS_ADDRESS, U256::ZERO, call.abi_encode())
    }

    /// Replaces the definition that the stream has registered.
    pub(super) fn update_definition(&self, previous: B256, next: B256) {
        let call = abi::updateDefinitionCall { stream: self.stream, previousHash: previous, definitionHash: next };
        self.send(OWNER, &call);
    }

    pub(super) fn tag(&self, device: &str) -> B256 {
        self.definition.device(device).tag
    }

    /// Lets a member read a device, or the whole stream, from `from_time` up to `to_time`.
    pub(super) fn grant(&self, member: u32, device: Option<&str>, from_time: u64, to_time: u64) {
        let device = device.map_or(B256::ZERO, |device| self.tag(device));
        self.send(
            OWNER,
            &abi::setReaderCall { stream: self.stream, member, device, fromTime: from_time, toTime: to_time },
        );
    }

    /// Starts a node of a member. Its store survives until the network is dropped.
    pub(super) fn node(&self, member: u32, index: u8) -> TestNode {
        self.node_with(member, index, settings())
    }

    pub(super) fn node_with(&self, member: u32, index: u8, settings: SyncSettings) -> TestNode {
        let id = node_id(member, index);
        let directory = self.directory.path().join(format!("{member}-{index}"));
        let store = Store::open(&directory).unwrap();
        let identity = Identity { node: Some(id), member: settings.member, account: Some(key(member).address()) };
        let spec = self.spec.clone();
        let storage = self.storage.clone();
        let service = Arc::new(PrivateService::new(spec, storage, store, identity, settings));
        let follower = Mutex::new(Follower::new(service.clone()));
        let fetcher = Fetcher::new(service.clone());
        TestNode { id, member, backup: None, service, follower, fetcher, directory, stream: self.stream }
    }

    /// Starts the owner's first node, and gives it the definition.
    pub(super) fn owner(&self) -> TestNode {
        self.with_definition(self.node(OWNER, 0))
    }

    pub(super) fn with_definition(&self, node: TestNode) -> TestNode {
        let put = PrivateDefinition { stream: self.stream, definition: self.definition.encode().into() };
        node.service.put_definition(&put).unwrap();
        node
    }

    /// Returns the gateway's next batch, with a temperature for each of the devices.
    pub(super) fn submission(&self, node: &TestNode, readings: &[(&str, i32)]) -> PrivateSubmission {
        let ages = self.ages.take().into_iter().chain(std::iter::repeat(0));
        let message = |((device, value), age): (&(&str, i32), u64)| DeviceMessage {
            device_id: (*device).into(),
            message: Message {
                time_ms: self.time.get() * 1_000,
                mapping: self.mapping,
                payload: format!(r#"{{"t":{value},"age":{age}}}"#).into_bytes().into(),
                ..Message::default()
            },
        };
        let gateway = key(OWNER).address();
        let sequence = U64::from(node.service.head().unwrap().state.sequence(self.stream, gateway).unwrap() + 1);
        let messages = encode_messages(&readings.iter().zip(ages).map(message).collect::<Vec<_>>()).into();
        PrivateSubmission { stream: self.stream, gateway, sequence, messages, round_times: false }
    }

    /// Submits a batch to a node and commits it, without stepping the node.
    pub(super) fn commit_unseen(&self, node: &TestNode, readings: &[(&str, i32)]) {
        self.commit_submission(node, &self.submission(node, readings));
    }

    pub(super) fn commit_submission(&self, node: &TestNode, submission: &PrivateSubmission) {
        let header = node.service.submit(submission).unwrap().header;
        let commit = abi::commitCall {
            stream: self.stream,
            sequence: submission.sequence.to(),
            root: header.root,
            count: header.count,
            firstMs: header.first_ms.to(),
            lastMs: header.last_ms.to(),
        };
        self.send(OWNER, &commit);
    }

    /// Submits a batch to a node, commits it, and lets the node promote it.
    pub(super) fn commit(&self, node: &TestNode, readings: &[(&str, i32)]) {
        self.commit_unseen(node, readings);
        self.sync(node, &[]);
    }

    /// Steps a node until it has nothing to do at this time. Only the nodes `online` respond to it.
    pub(super) fn sync(&self, node: &TestNode, online: &[&TestNode]) {
        self.sync_over(node, &|peer: NodeId, request: &Request| {
            online.iter().find(|online| online.id == peer).map(|peer| peer.respond(node.id, request))
        });
    }

    pub(super) fn sync_over(&self, node: &TestNode, peers: &(dyn Fn(NodeId, &Request) -> Option<Vec<u8>> + Sync)) {
        let mut follower = node.follower.lock();
        loop {
            let jobs = follower.step(true, self.instant());
            assert_eq!(node.service.report().problem, None);
            if jobs.is_empty() && !follower.pause().is_zero() && (node.backup.is_some() || !follower.is_erasing()) {
                return;
            }
            for job in jobs {
                follower.on_fetched(&node.fetcher.run(job, &Calls(peers)), self.instant());
            }
        }
    }
}

pub(super) struct Calls<'a>(pub(super) &'a (dyn Fn(NodeId, &Request) -> Option<Vec<u8>> + Sync));

impl Transport for Calls<'_> {
    fn request(&self, node: NodeId, request: Bytes) -> Result<Bytes, RequestError> {
        self.0(node, &Request::decode(&request).unwrap()).map(Bytes::from).ok_or(RequestError::Stopped)
    }
}

pub(super) struct TestNode {
    pub(super) id: NodeId,
    pub(super) member: u32,
    /// The lock of a running backup. It is dropped before the follower, which waits for its erasures.
    pub(super) backup: Option<File>,
    pub(super) service: Arc<PrivateService>,
    pub(super) follower: Mutex<Follower>,
    pub(super) directory: PathBuf,
    pub(super) fetcher: Fetcher,
    stream: B256,
}

impl TestNode {
    /// Locks the stream as a backup does, so that no erasure can end.
    pub(super) fn start_backup(&mut self) {
        let lock = File::open(self.directory.join(format!("streams/{:x}", self.stream))).unwrap();
        self.backup.insert(lock).lock_shared().unwrap();
    }

    pub(super) fn respond(&self, peer: NodeId, request: &Request) -> Vec<u8> {
        server::respond(&self.service, true, peer, request).unwrap().unwrap()
    }

    pub(super) fn status(&self) -> PrivateStreamStatus {
        self.service.status().unwrap().streams.pop().unwrap()
    }

    /// Returns the stored temperatures of a device, oldest first.
    pub(super) fn values(&self, tag: B256) -> Vec<i64> {
        let page = self.service.store.device_messages(self.stream, &DeviceQuery::new(tag)).unwrap();
        let value =
            |payload: &[u8]| serde_json::from_slice::<serde_json::Value>(payload).unwrap()["t"].as_i64().unwrap();
        page.messages.iter().map(|stored| value(&stored.message.payload)).collect()
    }
}
