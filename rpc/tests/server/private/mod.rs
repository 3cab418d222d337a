//! Tests private streams with a real chain and real stores. The fixture takes the place of the gateway and the node.
mod access;
mod bundles;
mod damage;
mod feed;
mod history;
mod parity;
mod postgres;

use super::harness::{CHAIN_ID, GAS_PRICE, TestNode, api_key, config, signer};
use alloy_consensus::{SignableTransaction, TxEip1559};
use alloy_eips::Encodable2718;
use alloy_primitives::{Address, B256, I256, TxKind, U256, hex, keccak256};
use alloy_signer::SignerSync;
use alloy_signer_local::PrivateKeySigner;
use alloy_sol_types::SolCall;
use pervade_agreements::{Agreement, AgreementHost, AgreementRecord, SharedRecord};
use pervade_billing::Evidence;
use pervade_chainspec::{
    ChainSpec, MemberConfig, NetworkParams, PrecompileActivations, ProtocolVersion, ValidatorConfig,
    params::{SEMANTICS_ADDRESS, THINGS_ADDRESS},
};
use pervade_client::{ClientError, rpc::decode_response};
use pervade_contracts::{IPrivateStreams, ISemantics};
use pervade_evm_ext::{
    StoredMapping,
    canonical::{CanonicalContext, interpret_block, mark_backlogs},
    private::{self as state, PrivateState},
};
use pervade_private_access::{MessageDates, NeighborQuestion, PrivateProgress, PrivateStreams};
use pervade_private_store::{Access, Commitment, Definition, DeviceKey, DeviceMessage, Message, Scope, Span, Store};
use pervade_rpc::{LocalCalls, RpcConfig};
use pervade_rpc_types::{PrivateDefinition, PrivateStaging, PrivateStatus, PrivateSubmission};
use pervade_sinks::NodeClient;
use pervade_storage::{BlockObservations, StateReader, StateView, StorageError, StorageOptions, Transaction};
use serde_json::{Value, json, value::RawValue};
use std::{collections::BTreeSet, sync::Arc};
use tempfile::TempDir;
use tokio::sync::watch;

const DAY: u32 = 20_000;
const DAY_MS: u64 = 86_400_000;
/// The time of the genesis block, at noon.
const START_MS: u64 = DAY as u64 * DAY_MS + DAY_MS / 2;
const OWNER: u32 = 1;
const READER: u32 = 2;
/// The credential of a customer who has device 1.
const CUSTOMER_KEY: &str = "key-of-a-customer";
/// The same for a tenancy of 23 hours, which starts [`MOVE_IN_MS`] after [`START_MS`].
const TENANT_KEY: &str = "key-of-a-later-tenant";
/// The same for the first of those hours.
const GUEST_KEY: &str = "key-of-a-guest-for-an-hour";
const MOVE_IN_MS: u64 = 26 * 3_600_000;
const PRIVATE_KEY: &str = "key-with-private-role";
const OTHER_KEY: &str = "key-with-all-other-roles";
/// A mapping whose two values can have times of their own.
const MAPPING: &str = r#"{"observations":[
    {"property":"urn:t","value":"$.t","time":{"path":"$.tAt","format":"unix-ms"}},
    {"property":"urn:h","value":"$.h","time":{"path":"$.hAt","format":"unix-ms","tolerance":{"future":3600}}}]}"#;
/// The device of a fleet that has a key.
const SIGNING: u32 = 9;

/// The context of a chain on which no contract is bound to a mapping.
struct NoBindings;

impl CanonicalContext for NoBindings {
    fn binding(&mut self, _: &Address, _: &B256) -> Result<Option<B256>, StorageError> {
        Ok(None)
    }
    fn mapping(&mut self, _: &B256) -> Result<Option<StoredMapping>, StorageError> {
        Ok(None)
    }
}

/// A store and its progress. The methods that manage streams belong to the node, which has its own tests.
struct Service {
    store: Store,
    progress: watch::Sender<Arc<PrivateProgress>>,
    /// The questions of bills, each time with their last batch.
    questions: parking_lot::Mutex<Vec<(u64, Vec<NeighborQuestion>)>>,
}

fn unsupported<T>() -> Result<T, String> {
    Err("unsupported".into())
}

impl PrivateStreams for Service {
    fn store(&self) -> &Store {
        &self.store
    }
    fn progress(&self) -> watch::Receiver<Arc<PrivateProgress>> {
        self.progress.subscribe()
    }
    fn ask_for_neighbors(&self, _: B256, last_batch: u64, questions: Vec<NeighborQuestion>) {
        self.questions.lock().push((last_batch, questions));
    }
    fn status(&self) -> Result<PrivateStatus, String> {
        unsupported()
    }
    fn put_definition(&self, _: &PrivateDefinition) -> Result<B256, String> {
        unsupported()
    }
    fn definition(&self, _: B256) -> Result<Option<PrivateDefinition>, String> {
        unsupported()
    }
    fn find_definitions(&self, _: &str) -> Result<Vec<PrivateDefinition>, String> {
        unsupported()
    }
    fn enroll_keys(&self, _: B256, _: &[String]) -> Result<pervade_rpc_types::PrivateKeyEnrollment, String> {
        unsupported()
    }
    fn submit(&self, _: &PrivateSubmission) -> Result<PrivateStaging, String> {
        unsupported()
    }
    fn tag(&self, _: B256, _: &str) -> Result<Option<B256>, String> {
        unsupported()
    }
}

/// The records of agreements, and what peers respond if asked for evidence. The node's own store has its own tests.
#[derive(Default)]
struct Records(
    parking_lot::Mutex<std::collections::BTreeMap<(B256, AgreementRecord), Vec<u8>>>,
    parking_lot::Mutex<Vec<Vec<u8>>>,
    /// The number of reads of any items.
    parking_lot::Mutex<usize>,
);

impl AgreementHost for Records {
    fn agent(&self) -> Option<Address> {
        Some(signer().address())
    }
    fn claims_secret(&self) -> Option<B256> {
        Some(B256::repeat_byte(0x5e))
    }
    fn retained_blocks(&self) -> Option<u64> {
        None
    }
    fn problems(&self, _: Option<u64>) -> Vec<String> {
        Vec::new()
    }
    fn put_draft(&self, offer: B256, _: Option<u64>, _: u64, items: &[u8]) -> Result<(), String> {
        self.put(offer, AgreementRecord::Items, items)
    }
    fn put(&self, offer: B256, record: AgreementRecord, bytes: &[u8]) -> Result<(), String> {
        self.0.lock().insert((offer, record), bytes.to_vec());
        Ok(())
    }
    fn get(&self, offer: B256, record: AgreementRecord) -> Result<Option<Vec<u8>>, String> {
        *self.2.lock() += usize::from(record == AgreementRecord::Items);
        Ok(self.0.lock().get(&(offer, record)).cloned())
    }
    fn report_damage(&self, _: u64, offer: B256, record: AgreementRecord) -> String {
        format!("{record:?} of {offer} is damaged")
    }
    fn fetch_evidence(
        &self,
        _: &Agreement,
        _: SharedRecord,
        check: &dyn Fn(&[u8]) -> Option<Evidence>,
    ) -> Option<Evidence> {
        self.1.lock().iter().find_map(|response| check(response))
    }
}

/// An in-process client, as a node gives to its sinks.
struct Local(LocalCalls);

#[async_trait::async_trait]
impl NodeClient for Local {
    async fn request(&self, method: &'static str, params: &Value) -> Result<Box<RawValue>, ClientError> {
        decode_response(method, &self.0.call(method, params).await.unwrap())
    }
}

/// A message as the number of its device, its time after [`START_MS`] and its temperature. Its humidity is 100 more.
type Sent = (u32, u64, i64);

/// A private fleet, and the node of one member. The node's URL has the key with the role `private`.
struct Fixture {
    node: TestNode,
    member: u32,
    service: Arc<Service>,
    records: Arc<Records>,
    /// The store of the owner, which has every batch.
    origin: Store,
    definition: Definition,
    stream: B256,
    mapping: B256,
    batches: u64,
    /// The batches that the owner does not deliver.
    withheld: BTreeSet<u64>,
    directory: TempDir,
}

fn reader_key() -> PrivateKeySigner {
    PrivateKeySigner::from_slice(&[2; 32]).unwrap()
}

fn arbiter_key() -> PrivateKeySigner {
    PrivateKeySigner::from_slice(&[4; 32]).unwrap()
}

fn device_key() -> PrivateKeySigner {
    PrivateKeySigner::from_slice(&[3; 32]).unwrap()
}

fn device_public_key() -> Vec<u8> {
    device_key().credential().verifying_key().to_encoded_point(true).as_bytes().to_vec()
}

fn device_id(device: u32) -> String {
    format!("urn:secret:meter-{device}")
}

fn hex_of(number: u64) -> String {
    format!("{number:#x}")
}

impl Fixture {
    async fn start(member: u32) -> Self {
        // No result may depend on the speed of the machine.
        let mut config = config();
        config.limits.call_time_max = std::time::Duration::from_secs(120);
        Self::start_with(member, true, config).await
    }

    async fn start_with(member: u32, is_fleet: bool, config: RpcConfig) -> Self {
        Self::start_on(member, is_fleet, config, |_| ()).await
    }

    async fn start_on(member: u32, is_fleet: bool, config: RpcConfig, change: fn(&mut NetworkParams)) -> Self {
        let [owner, reader, arbiter] = [signer(), reader_key(), arbiter_key()].map(|key| key.address());
        let public_key = signer().credential().verifying_key().to_encoded_point(true).as_bytes().to_vec().into();
        let mut network = NetworkParams {
            timestamp: START_MS / 1_000,
            funded: [owner, reader, arbiter].map(|account| (account, U256::from(10).pow(U256::from(21)))).into(),
            members: vec![
                MemberConfig::new("owner", owner),
                MemberConfig::new("reader", reader),
                MemberConfig::new("arbiter", arbiter),
            ],
            precompiles: PrecompileActivations::all_from_genesis(),
            protocol_version: ProtocolVersion::LATEST,
            // The chain is idle, and not halted, while a test skips time.
            empty_block_period_ms: 0,
            ..NetworkParams::new(CHAIN_ID, vec![ValidatorConfig { account: owner, public_key, power: 1 }])
        };
        change(&mut network);
        let spec = ChainSpec::from_genesis(ChainSpec::new_network(network), None).unwrap();
        let directory = tempfile::tempdir().unwrap();
        let open = |name| Store::open(&directory.path().join(name)).unwrap();
        let origin = open("owner");
        let store = if member == OWNER { origin.clone() } else { open("reader") };
        let service = Arc::new(Service { store, progress: watch::Sender::default(), questions: Default::default() });
        let id = if is_fleet { "urn:secret:meter-{{N}}".into() } else { device_id(0) };
        let mut definition =
            Definition { secret: B256::repeat_byte(7), ..Definition::generate(owner, id, "{}".into(), is_fleet) };
        let key = DeviceKey::parse(&format!("secp256k1:{}", hex::encode(device_public_key()))).unwrap();
        definition.set_keys(&[(device_id(SIGNING), key)].into()).unwrap();
        origin.put_definition(&definition).unwrap();
        let device = format!("device:{}", definition.device(&device_id(1)).tag);
        let from = (START_MS + MOVE_IN_MS) / 1_000;
        let tenant = |key, hours: u64| api_key(key, &format!("{device},period:{from}-{}", from + hours * 3_600));
        let customers = [api_key(CUSTOMER_KEY, &device), tenant(TENANT_KEY, 23), tenant(GUEST_KEY, 1)];
        let mut keys = vec![api_key(PRIVATE_KEY, "read,send,private"), api_key(OTHER_KEY, "read,send,debug")];
        keys.extend(customers);
        let config = RpcConfig { keys, explorer: true, ..config };
        let private = service.clone();
        let records = Arc::new(Records::default());
        let mut node = TestNode::start_on(spec, StorageOptions::default(), config, |it| {
            it.private = Some(private);
            it.agreements = Some(records.clone());
        })
        .await;
        node.url = format!("{}/{PRIVATE_KEY}", node.url);
        node.storage.start_observation_index(1).unwrap();

        let property = |iri: &str| ISemantics::Property {
            property: keccak256(iri),
            iri: iri.into(),
            kind: ISemantics::ValueKind::Number,
            unit: "1".into(),
            exponent: 0,
            minimum: I256::MIN,
            maximum: I256::MAX,
        };
        let model = ISemantics::defineModelCall {
            iri: "urn:model".into(),
            properties: ["urn:t", "urn:h"].map(property).into(),
        };
        let format = ISemantics::Format::Json;
        let program = MAPPING.into();
        let mapping = ISemantics::defineMappingCall { model: keccak256(&model.abi_encode()[4..]), format, program };
        let register = IPrivateStreams::registerPrivateCall {
            blindedId: definition.blinded_id(),
            isFleet: is_fleet,
            definitionHash: definition.hash(),
            gateways: vec![owner],
        };
        let fixture = Self {
            node,
            member,
            service,
            records,
            origin,
            stream: definition.stream(),
            definition,
            mapping: keccak256(&mapping.abi_encode()[4..]),
            batches: 0,
            withheld: BTreeSet::new(),
            directory,
        };
        fixture.send_as(&signer(), SEMANTICS_ADDRESS, &model).await;
        fixture.send_as(&signer(), SEMANTICS_ADDRESS, &mapping).await;
        fixture.send(&register).await;
        fixture
    }

    fn tag(&self, device: u32) -> B256 {
        self.definition.device(&device_id(device)).tag
    }

    fn local(&self) -> Arc<dyn NodeClient> {
        Arc::new(Local(self.node.rpc.local.clone()))
    }

    /// Makes the following calls with another API key, or without one.
    fn use_key(&mut self, key: &str) {
        self.node.url = format!("http://{}/{key}", self.node.rpc.http.unwrap());
    }

    fn state(&self) -> PrivateState<'_, StateView> {
        let head = self.node.storage.head();
        PrivateState::new(&self.node.spec, self.node.storage.latest_view(), head.number(), head.header().timestamp)
    }

    async fn send(&self, call: &impl SolCall) {
        self.send_as(&signer(), THINGS_ADDRESS, call).await;
    }

    async fn send_as(&self, key: &PrivateKeySigner, to: Address, call: &impl SolCall) {
        self.transact(key, TxKind::Call(to), U256::ZERO, call.abi_encode()).await;
    }

    /// Mines a transaction that must succeed, and returns its receipt.
    async fn transact(&self, key: &PrivateKeySigner, to: TxKind, value: U256, input: Vec<u8>) -> Value {
        let account = self.node.storage.latest_view().account(&key.address()).unwrap();
        let transaction = TxEip1559 {
            chain_id: CHAIN_ID,
            nonce: account.unwrap().nonce,
            max_fee_per_gas: GAS_PRICE,
            gas_limit: 10_000_000,
            to,
            value,
            input: input.into(),
            ..Default::default()
        };
        let signature = key.sign_hash_sync(&transaction.signature_hash()).unwrap();
        let signed: Transaction = transaction.into_signed(signature).into();
        let hash = self.node.send(hex::encode_prefixed(signed.encoded_2718())).await;
        self.wait(1);
        let receipt = self.node.call("eth_getTransactionReceipt", json!([hash])).await;
        assert_eq!(receipt["status"], "0x1", "{receipt}");
        receipt
    }

    /// Mines a block after some seconds, and lets the node follow it.
    fn wait(&self, seconds: u64) {
        let number = self.node.mine_as(signer().address(), seconds).block.number();
        let storage = &self.node.storage;
        let block = storage.block(number).unwrap().unwrap();
        let receipts = storage.receipts(number).unwrap().unwrap();
        let mut records = interpret_block(&block, &receipts, &mut NoBindings).unwrap().records;
        mark_backlogs(&block.block.body.transactions, &mut records.observations);
        storage.put_observations(number, &records).unwrap();
        self.follow();
    }

    /// Does what a node does after a block: it applies tombstones, and fetches the batches that it may read.
    fn follow(&self) {
        let mut state = self.state();
        let store = &self.service.store;
        let stream = self.stream;
        let block = self.node.storage.head().number();
        let mut progress = PrivateProgress { member: Some(self.member), is_synced: true, block, ..Default::default() };
        if let Some(record) = state.stream(stream).unwrap() {
            let readers = state.readers(stream).unwrap();
            if self.member == OWNER || !readers.is_empty() {
                progress.streams.insert(stream, block);
            }
            let tombstones = state.tombstones(stream, 0).unwrap();
            let holds = state.hold_history(stream, &tombstones).unwrap();
            for tombstone in &tombstones {
                let stored = pervade_private_store::Tombstone::new(tombstone, &holds);
                for store in [&self.origin, store] {
                    store.apply_tombstone(stream, tombstone.index, &stored).unwrap();
                }
            }
            let first = if self.member == OWNER { record.batches.max(1) } else { 1 };
            for batch in first..=record.batches {
                let header = state.batch(stream, batch).unwrap().unwrap();
                let commitment = Commitment::from(&header);
                assert!(self.origin.promote(stream, &commitment).unwrap());
                let scope = match state::scope(&record, &readers, self.member, &header) {
                    state::Scope::All => Scope::Whole,
                    state::Scope::Devices(devices) => Scope::Devices(devices.into_iter().collect()),
                    state::Scope::None => continue,
                };
                if self.withheld.contains(&batch) {
                    progress.missing.entry(stream).or_default().push(batch..=batch);
                    if !state.is_disputed(stream, self.member, batch).unwrap() {
                        progress.streams.entry(stream).and_modify(|last| *last = (header.blockNumber - 1).min(*last));
                    }
                } else if !store.promote(stream, &commitment).unwrap() {
                    let access =
                        readers.iter().fold(Access::default(), |all, it| all.with(it.device, it.from_time, it.to_time));
                    let bytes = self.origin.export(stream, batch, &scope, &access).unwrap().unwrap();
                    store.import(stream, &commitment, &scope, &access, &bytes).unwrap();
                }
            }
        }
        self.service.progress.send_replace(Arc::new(progress));
    }

    /// Commits a batch in a block of its own, after the time of its messages.
    async fn commit(&mut self, messages: &[Sent]) {
        let last_time = (START_MS + messages.iter().map(|sent| sent.1).max().unwrap()) / 1_000;
        if let Some(seconds @ 1..) = last_time.checked_sub(self.node.storage.head().header().timestamp) {
            self.wait(seconds);
        }
        let messages = messages.iter().map(|&(device, after_ms, value)| DeviceMessage {
            device_id: device_id(device),
            message: Message {
                time_ms: START_MS + after_ms,
                mapping: self.mapping,
                payload: json!({"t": value, "h": value + 100}).to_string().into_bytes().into(),
                ..Message::default()
            },
        });
        let messages = messages.collect();
        self.commit_messages(messages, MessageDates::date).await;
    }

    /// Commits a batch, with the event times that `date` declares.
    async fn commit_messages(&mut self, messages: Vec<DeviceMessage>, date: fn(&MessageDates, &Message) -> Span) {
        let dates = MessageDates::of(&mut self.state(), &messages).unwrap();
        self.batches += 1;
        let header = self
            .origin
            .stage(&self.definition, signer().address(), self.batches, messages, |it| date(&dates, it))
            .unwrap();
        let stream = self.stream;
        let sequence = self.batches;
        let root = header.root;
        let count = header.count;
        let times = (header.first_ms, header.last_ms);
        self.send(&IPrivateStreams::commitCall { stream, sequence, root, count, firstMs: times.0, lastMs: times.1 })
            .await;
    }

    /// Makes the second member a reader of a device or of all, from a time after [`START_MS`] on.
    async fn add_reader(&self, device: Option<u32>, after_ms: u64) {
        let stream = self.stream;
        let device = device.map(|device| self.tag(device)).unwrap_or_default();
        let from_time = (START_MS + after_ms) / 1_000;
        self.send(&IPrivateStreams::setReaderCall {
            stream,
            member: READER,
            device,
            fromTime: from_time,
            toTime: u64::MAX,
        })
        .await;
    }

    async fn erase(&self, device: Option<u32>, day: u32) {
        let device = device.map(|device| self.tag(device)).unwrap_or_default();
        self.send(&IPrivateStreams::eraseCall { stream: self.stream, device, firstDay: day, lastDay: day }).await;
    }

    async fn dispute(&self, batch: u64) {
        let stream = self.stream;
        let challenge = IPrivateStreams::challengeCall { stream, batch, device: B256::ZERO };
        self.send_as(&reader_key(), THINGS_ADDRESS, &challenge).await;
        self.wait(601);
        self.send(&IPrivateStreams::declareDisputeCall { stream, member: READER, batch }).await;
    }
}
