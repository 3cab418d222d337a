//! Benchmark cases for the Things precompile (0x…7101).
use super::{
    GasCase,
    attestation::{cose_key, identifier},
    bench_chain::{GasBench, StorageLoop},
    database::bytes,
};
use alloy_primitives::{Address, B256, Bytes, FixedBytes, U256, keccak256};
use alloy_signer::SignerSync;
use alloy_signer_local::PrivateKeySigner;
use alloy_sol_types::{SolCall, SolValue};
use pervade_attestation::{Codec, HashFunction};
use pervade_chainspec::params::{CONTRACT_DATABASE_ADDRESS, THINGS_ADDRESS};
use pervade_contracts::{
    Custody, DeviceMessage, IContractDatabase,
    IThings::{self, Aggregation, KeyType, Operation, TriggerKind},
    Register, Rules, SignedResponse, SigningDomain, ThingResponse,
    batch::{Batch, Device::Thing, Entry},
    digest, thing_name,
};

const TO: Address = THINGS_ADDRESS;
/// The number of things to register.
const THINGS: u64 = 64;
/// The number of requests per thing. One account may have twice this many open.
const REQUESTS: u64 = 60;
/// A Unix time in seconds that is far later than all blocks of the benchmark.
pub(super) const LATER: u64 = 1_000_000;
/// The fee cap of triggers in wei per gas.
pub(super) const FEE_MAX: u128 = 100_000_000_000;
/// The failure code for an unreachable thing.
const UNREACHABLE: u16 = 2;

/// A device with its key.
struct Device {
    id: String,
    signer: PrivateKeySigner,
    owner: Address,
    domain: SigningDomain,
}

impl Device {
    fn new(bench: &GasBench, number: u64) -> eyre::Result<Self> {
        let signer = PrivateKeySigner::from_bytes(&keccak256(number.to_be_bytes()))?;
        Ok(Self {
            id: format!("urn:example:device:{number}"),
            signer,
            owner: bench.caller,
            domain: bench.chain.spec.signing_domain(),
        })
    }

    fn thing(&self) -> B256 {
        thing_name(self.owner, &self.id)
    }

    fn key(&self) -> Bytes {
        self.signer.credential().verifying_key().to_encoded_point(true).as_bytes().to_vec().into()
    }

    /// Returns a Thing Description of about `length` bytes.
    fn description(&self, length: usize) -> Bytes {
        let head = format!(
            r#"{{"@context":"https://www.w3.org/2022/wot/td/v1.1","id":"{}","title":"T","securityDefinitions":{{"n":{{"scheme":"nosec"}}}},"security":"n","properties":{{"temp":{{"type":"number","forms":[{{"href":"http://t.example/temp"}}]}}"#,
            self.id
        );
        let more = |index: usize| {
            format!(r#","p{index}":{{"type":"number","forms":[{{"href":"http://t.example/p{index}"}}]}}"#)
        };
        let count = length.saturating_sub(head.len() + 2) / more(100).len();
        let more: String = (0..count).map(more).collect();
        format!("{head}{more}}}}}").into_bytes().into()
    }

    /// Returns a maximum-size Thing Description with as many JSON values as possible.
    fn crowded_description(&self) -> Bytes {
        let short = self.description(0);
        let open = String::from_utf8_lossy(&short[..short.len() - 1]).into_owned();
        let count = (Rules::LATEST.limits.description_bytes_max - short.len() - r#","x":[0]"#.len()) / 3;
        format!(r#"{open},"x":[{}0]}}"#, "[],".repeat(count)).into_bytes().into()
    }

    /// Returns a maximum-size Thing Description that repeats a data schema as often as possible.
    fn description_of_schemas(&self, schema: &str) -> Bytes {
        let short = self.description(0);
        let open = String::from_utf8_lossy(&short[..short.len() - 1]).into_owned();
        let with = |schemas: &str| format!(r#"{open},"schemaDefinitions":{{"s":{{"oneOf":[{schemas}{{}}]}}}}}}"#);
        let count = (Rules::LATEST.limits.description_bytes_max - with("").len()) / (schema.len() + 1);
        with(&format!("{schema},").repeat(count)).into_bytes().into()
    }

    fn registration(&self, owner: Address, length: usize) -> eyre::Result<Bytes> {
        self.registration_with(owner, self.description(length))
    }

    fn registration_with(&self, owner: Address, description: Bytes) -> eyre::Result<Bytes> {
        let possession = sign(&self.signer, digest(&Register { id: self.id.clone(), owner }, self.domain))?;
        let call = IThings::registerCall {
            id: self.id.clone(),
            keyType: KeyType::Secp256k1,
            key: self.key(),
            description,
            possession,
        };
        Ok(call.abi_encode().into())
    }

    fn message(&self, sequence: u64, payload: Bytes) -> eyre::Result<IThings::Message> {
        let thing = self.thing();
        let observed_at_ms = 1_000;
        let signed = DeviceMessage {
            thing,
            generation: 1,
            sequence,
            observedAtMs: observed_at_ms,
            mappingId: B256::ZERO,
            payloadHash: keccak256(&payload),
        };
        let signature = sign(&self.signer, digest(&signed, self.domain))?;
        Ok(IThings::Message {
            thing,
            sequence,
            observedAtMs: observed_at_ms,
            mappingId: B256::ZERO,
            payload,
            signature,
        })
    }
}

fn sign(signer: &PrivateKeySigner, digest: B256) -> eyre::Result<Bytes> {
    Ok(signer.sign_hash_sync(&digest)?.as_bytes().to_vec().into())
}

/// Returns the cases for all functions except `resume` and `resumeTrigger`, which require a failed callback or action.
/// Payable functions are called without value.
pub(super) fn cases(bench: &mut GasBench) -> eyre::Result<Vec<GasCase>> {
    bench.fund_caller()?;
    let mut cases = registry(bench)?;
    cases.extend(validations(bench)?);
    cases.extend(messages(bench)?);
    cases.extend(super::fleets::cases(bench)?);
    cases.extend(requests(bench)?);
    cases.extend(triggers());
    let account = |n: u64| Address::from_word(keccak256(n.to_be_bytes()));
    let fund = (0..400).map(|n| IThings::fundCall { account: account(n) }.abi_encode().into());
    let balance_of = (0..400).map(|n| IThings::balanceOfCall { account: account(n) }.abi_encode().into());
    cases.push(GasCase::new("things.fund", "no value", StorageLoop::Load, TO).calls(50, fund));
    cases.push(GasCase::new("things.balanceOf", "", StorageLoop::Load, TO).calls(50, balance_of));
    let withdraw = (0..400).map(|n| IThings::withdrawCall { to: account(n), value: U256::ZERO }.abi_encode().into());
    cases.push(GasCase::new("things.withdraw", "no value", StorageLoop::Load, TO).calls(50, withdraw));
    cases.extend(fetches(bench)?);
    Ok(cases)
}

/// Returns registrations that validate a description and then revert, because they are signed for another owner.
fn validations(bench: &GasBench) -> eyre::Result<Vec<GasCase>> {
    let device = Device::new(bench, 4_000)?;
    let case = |schema| {
        let call = device.registration_with(Address::ZERO, device.description_of_schemas(schema))?;
        let case = GasCase::new("things.register", format!("16 KiB of {schema}, reverted"), StorageLoop::Load, TO);
        Ok(case.calls(8, vec![call; 32]).reverts())
    };
    ["{}", r#"{"":0}"#, r#"{"enum":[1,2,3,4,5,6,7,8,9]}"#, r#"{"minItems":1e4096}"#].into_iter().map(case).collect()
}

fn registry(bench: &GasBench) -> eyre::Result<Vec<GasCase>> {
    let owner = bench.caller;
    let devices = (1_000..1_000 + THINGS).map(|n| Device::new(bench, n)).collect::<eyre::Result<Vec<_>>>()?;
    let full = |from: u64| {
        (from..from + THINGS)
            .map(|n| Device::new(bench, n)?.registration(owner, Rules::LATEST.limits.description_bytes_max))
            .collect::<eyre::Result<Vec<_>>>()
    };
    let crowded = (3_000..3_000 + THINGS).map(|n| {
        let device = Device::new(bench, n)?;
        device.registration_with(owner, device.crowded_description())
    });
    let crowded = crowded.collect::<eyre::Result<Vec<_>>>()?;
    let register: Vec<_> = devices.iter().map(|device| device.registration(owner, 0)).collect::<eyre::Result<_>>()?;
    let each = |call: &dyn Fn(&Device) -> Vec<u8>| -> Vec<Bytes> {
        devices.iter().map(|device| call(device).into()).collect()
    };
    let gateways: Vec<_> = (0..Rules::LATEST.limits.request_gateways_max as u64)
        .map(|n| Address::from_word(keccak256(n.to_be_bytes())))
        .collect();
    let case = |function, input: &str, against| GasCase::new(function, input, against, TO);
    let update = |device: &Device| {
        let description = device.description(Rules::LATEST.limits.description_bytes_max);
        IThings::updateCall { thing: device.thing(), description }.abi_encode()
    };
    let assign = |device: &Device| {
        IThings::assignGatewaysCall { thing: device.thing(), gateways: gateways.clone() }.abi_encode()
    };
    let rotate = |device: &Device| {
        IThings::rotateKeyCall { thing: device.thing(), keyType: KeyType::Secp256k1, key: device.key() }.abi_encode()
    };
    let grant = |device: &Device| {
        IThings::grantCall { thing: device.thing(), consumer: owner, operations: 7, expiry: LATER }.abi_encode()
    };
    let grant_of = |device: &Device| IThings::grantOfCall { thing: device.thing(), consumer: owner }.abi_encode();
    let resolve = |device: &Device| IThings::resolveCall { owner, id: device.id.clone() }.abi_encode();
    let offer = |device: &Device| IThings::offerTransferCall { thing: device.thing(), to: owner }.abi_encode();
    let accept = |device: &Device| {
        IThings::acceptTransferCall { thing: device.thing(), offer: 1, description: device.description(0) }.abi_encode()
    };
    Ok(vec![
        case("things.register", "small", StorageLoop::Fill).calls(16, register),
        case("things.register", "8 KiB", StorageLoop::Fill).calls(8, full(2_000)?),
        case("things.register", "8 KiB of lists", StorageLoop::Fill).calls(4, crowded),
        case("things.update", "8 KiB", StorageLoop::Overwrite).calls(8, each(&update)),
        case("things.assignGateways", "64", StorageLoop::Fill).calls(4, each(&assign)),
        case("things.grant", "", StorageLoop::Fill).calls(32, each(&grant)),
        case("things.thingOf", "8 KiB", StorageLoop::Load)
            .calls(16, each(&|device| IThings::thingOfCall { thing: device.thing() }.abi_encode())),
        case("things.gatewaysOf", "64", StorageLoop::Load)
            .calls(16, each(&|device| IThings::gatewaysOfCall { thing: device.thing() }.abi_encode())),
        case("things.grantOf", "", StorageLoop::Load).calls(16, each(&grant_of)),
        case("things.rotateKey", "", StorageLoop::Overwrite).calls(32, each(&rotate)),
        case("things.resolve", "", StorageLoop::Load).calls(16, each(&resolve)),
        case("things.offerTransfer", "", StorageLoop::Fill).calls(32, each(&offer)),
        case("things.transferOfferOf", "", StorageLoop::Load)
            .calls(16, each(&|device| IThings::transferOfferOfCall { thing: device.thing() }.abi_encode())),
        case("things.acceptTransfer", "64 gateways", StorageLoop::Overwrite).calls(16, each(&accept)),
        case("things.retire", "", StorageLoop::Overwrite)
            .calls(32, each(&|device| IThings::retireCall { thing: device.thing() }.abi_encode())),
    ])
}

fn messages(bench: &mut GasBench) -> eyre::Result<Vec<GasCase>> {
    let device = Device::new(bench, 1)?;
    bench.call(TO, &[device.registration(bench.caller, 0)?], 1)?;
    let publish = |from: u64, length: usize, count: u64| -> eyre::Result<Vec<Bytes>> {
        let call = |n| Ok(IThings::publishCall { message: device.message(n, bytes(n, length))? }.abi_encode().into());
        (from..from + count).map(call).collect()
    };
    let batch = |from: u64, length: usize, messages: u64| -> eyre::Result<Bytes> {
        let messages = (from..from + messages).map(|n| device.message(n, bytes(n, length)));
        let messages = messages.collect::<eyre::Result<_>>()?;
        Ok(IThings::publishBatchCall { messages }.abi_encode().into())
    };
    let batch_size = Rules::LATEST.limits.batch_messages_max as u64;
    let batches = (0..6).map(|n| batch((n + 10) * batch_size, 32, batch_size)).collect::<eyre::Result<Vec<_>>>()?;
    // These batches repeat published messages, which are skipped before their signatures are verified.
    let skipped = (0..6).map(|_| batch(10 * batch_size, 32, batch_size)).collect::<eyre::Result<Vec<_>>>()?;
    let compact = |number: u64| -> eyre::Result<Bytes> {
        let entry = |n| eyre::Ok(Entry::of_signed(Thing(device.thing()), device.message(n, Bytes::new())?));
        let entries = (number * batch_size..(number + 1) * batch_size).map(entry).collect::<eyre::Result<_>>()?;
        let batch = Batch::of_signed(entries).encode().into();
        Ok(IThings::ingestCall { batch, confirmations: Bytes::new() }.abi_encode().into())
    };
    let compact = (20..26).map(compact).collect::<eyre::Result<Vec<_>>>()?;
    let is_published = (0..2_000).map(|sequence| {
        IThings::isPublishedCall { thing: device.thing(), sequence: sequence << 8 }.abi_encode().into()
    });
    // The first 256 numbers are used by other messages, so each lookup goes on to the place for a restarted device.
    let are_published = (0..20).map(|day| {
        let call = IThings::arePublishedCall {
            things: vec![device.thing(); 256],
            sequences: (0..256).collect(),
            timesMs: vec![day * 86_400_000; 256],
            payloadHashes: vec![B256::ZERO; 256],
        };
        call.abi_encode().into()
    });
    let case = |function, input: &str, against| GasCase::new(function, input, against, TO);
    Ok(vec![
        case("things.publish", "32 bytes", StorageLoop::Overwrite).calls(50, publish(0, 32, 400)?),
        case("things.publish", "24 KiB", StorageLoop::Overwrite)
            .calls(5, publish(400, Rules::LATEST.limits.payload_bytes_max, 80)?),
        case("things.publishBatch", "256 messages", StorageLoop::Overwrite).calls(1, batches),
        case("things.publishBatch", "256 skipped", StorageLoop::Load).calls(1, skipped),
        case("things.ingest", "256 signed messages", StorageLoop::Overwrite).direct().calls(1, compact),
        case("things.isPublished", "", StorageLoop::Load).calls(200, is_published),
        case("things.arePublished", "256 messages", StorageLoop::Load).calls(1, are_published),
    ])
}

fn requests(bench: &mut GasBench) -> eyre::Result<Vec<GasCase>> {
    let gateways = (0..Rules::LATEST.limits.request_gateways_max as u64)
        .map(|n| Ok(PrivateKeySigner::from_bytes(&keccak256((n, "gateway").abi_encode()))?))
        .collect::<eyre::Result<Vec<_>>>()?;
    let mut before = Vec::new();
    let devices = [Device::new(bench, 2)?, Device::new(bench, 3)?, Device::new(bench, 5)?];
    for device in &devices {
        let accounts = gateways.iter().map(|gateway| gateway.address()).collect();
        before.push(device.registration(bench.caller, 0)?);
        before.push(IThings::assignGatewaysCall { thing: device.thing(), gateways: accounts }.abi_encode().into());
    }
    bench.call(TO, &before, 1)?;
    let [small, large, answered] = &devices;
    let ids = 1..=REQUESTS;
    let request = |device: &Device, input: usize| -> Vec<Bytes> {
        let call = IThings::requestCall { request_: read(device, input) }.abi_encode();
        vec![call.into(); REQUESTS as usize]
    };
    // Signatures depend on the block that created a request, so the requests that get responses must exist first.
    bench.call(TO, &request(answered, 0), 5)?;
    let spec = &bench.chain.spec;
    let view = bench.chain.storage.latest_view();
    let domain = spec.signing_domain();
    let hash_of = |id: U256| match pervade_evm_ext::things::request(spec, &view, view.number(), id)? {
        Some(request) => Ok(request.request_hash),
        None => Err(eyre::eyre!("request {id} does not exist")),
    };
    let each =
        |call: &dyn Fn(U256) -> Vec<u8>| -> Vec<Bytes> { ids.clone().map(|id| call(U256::from(id)).into()).collect() };
    let custody = ids.clone().map(|id| {
        let id = U256::from(id);
        let Some(gateway) = gateways.first() else { eyre::bail!("no gateways") };
        let signature = sign(gateway, digest(&Custody { requestHash: hash_of(id)? }, domain))?;
        Ok(IThings::queueCall { requestId: id, signature }.abi_encode().into())
    });
    // More than two thirds of the gateways report that the thing is unreachable.
    let signers = gateways.get(..gateways.len() * 2 / 3 + 1).unwrap_or_default();
    let report = (1..=REQUESTS / 2).map(|id| {
        let id = U256::from(id);
        let request_hash = hash_of(id)?;
        let responses = signers
            .iter()
            .map(|signer| unreachable_response(signer, domain, id, request_hash))
            .collect::<eyre::Result<Vec<_>>>()?;
        let proof = (bench.caller, responses).abi_encode_params().into();
        Ok(IThings::reportCall { requestId: id, code: UNREACHABLE, result: Bytes::new(), proof }.abi_encode().into())
    });
    let custody = custody.collect::<eyre::Result<Vec<_>>>()?;
    let report = report.collect::<eyre::Result<Vec<_>>>()?;
    let cancel =
        (REQUESTS / 2 + 1..=REQUESTS).map(|id| IThings::cancelCall { requestId: U256::from(id) }.abi_encode().into());
    let quote = IThings::quoteCall { request_: read(large, Rules::LATEST.limits.request_input_bytes_max) }.abi_encode();
    let pending =
        IThings::pendingCall { thing: small.thing(), cursor: U256::ZERO, limit: U256::from(256) }.abi_encode();
    let case = |function, input: &str, against| GasCase::new(function, input, against, TO);
    let request_of = |id| IThings::requestOfCall { requestId: id + U256::from(2 * REQUESTS) }.abi_encode();
    Ok(vec![
        case("things.quote", "8 KiB", StorageLoop::Load).calls(1, vec![quote.into(); 60]),
        case("things.request", "small", StorageLoop::Fill).calls(5, request(small, 0)),
        case("things.request", "8 KiB", StorageLoop::Fill)
            .calls(5, request(large, Rules::LATEST.limits.request_input_bytes_max)),
        case("things.requestOf", "8 KiB", StorageLoop::Load).calls(10, each(&request_of)),
        case("things.challengeOf", "8 KiB", StorageLoop::Load)
            .calls(10, each(&|id| IThings::challengeOfCall { requestId: id + U256::from(2 * REQUESTS) }.abi_encode())),
        case("things.statusOf", "", StorageLoop::Load)
            .calls(40, each(&|id| IThings::statusOfCall { requestId: id }.abi_encode())),
        case("things.resultOf", "none", StorageLoop::Load)
            .calls(40, each(&|id| IThings::resultOfCall { requestId: id }.abi_encode())),
        case("things.pending", &format!("{REQUESTS} requests"), StorageLoop::Load).calls(1, vec![pending.into(); 40]),
        case("things.queue", "", StorageLoop::Overwrite).calls(20, custody),
        case("things.report", "43 signatures", StorageLoop::Overwrite).calls(5, report),
        case("things.cancel", "", StorageLoop::Overwrite).calls(20, cancel),
    ])
}

/// Returns the cases for the Contract Database functions that create requests.
fn fetches(bench: &mut GasBench) -> eyre::Result<Vec<GasCase>> {
    let device = Device::new(bench, 4)?;
    let gateways = vec![bench.voter];
    let kind = IContractDatabase::ProviderKind::Signed;
    let policy = Bytes::new();
    let set = IContractDatabase::setProviderCall { kind, thing: device.thing(), keys: vec![cose_key(1)?], policy };
    let assign = IThings::assignGatewaysCall { thing: device.thing(), gateways };
    bench.call(TO, &[device.registration(bench.caller, 0)?, assign.abi_encode().into()], 1)?;
    bench.call(CONTRACT_DATABASE_ADDRESS, &[set.abi_encode().into()], 1)?;
    let provider = keccak256((bench.caller, U256::from(kind as u8), device.thing()).abi_encode());
    let request = IThings::Request { aggregation: Aggregation::Gateway, minGateways: 1, ..read(&device, 0) };
    let fetch = IContractDatabase::fetchCall { provider, request: request.clone() };
    let cid = identifier(Codec::Raw, HashFunction::Sha2_256, b"a file")?.into();
    let fetch_content = IContractDatabase::fetchContentCall { cid, offset: 0, length: 6, request };
    let [fetch, fetch_content] = [fetch.abi_encode(), fetch_content.abi_encode()].map(Bytes::from);
    let case = |function, call| {
        GasCase::new(function, "", StorageLoop::Fill, CONTRACT_DATABASE_ADDRESS)
            .calls(10, vec![call; REQUESTS as usize])
    };
    Ok(vec![case("database.fetch", fetch), case("database.fetchContent", fetch_content)])
}

/// Returns a request without a failure callback, so that no call is scheduled.
fn read(device: &Device, input: usize) -> IThings::Request {
    IThings::Request {
        thing: device.thing(),
        operation: Operation::ReadProperty,
        affordance: "temp".into(),
        input: bytes(1, input),
        mappingId: B256::ZERO,
        aggregation: Aggregation::Identical,
        minGateways: 4,
        deadline: LATER,
        maxAttempts: 3,
        maxResultBytes: 256,
        onResult: FixedBytes([1; 4]),
        onFailure: FixedBytes::ZERO,
        callbackGas: 100_000,
        maxFeePerGas: 0,
    }
}

fn unreachable_response(
    signer: &PrivateKeySigner,
    domain: SigningDomain,
    id: U256,
    request_hash: B256,
) -> eyre::Result<SignedResponse> {
    let result_hash = keccak256([]);
    let signed = ThingResponse {
        requestId: id,
        requestHash: request_hash,
        attempt: 1,
        code: UNREACHABLE,
        resultHash: result_hash,
        observedAtMs: 1_000,
    };
    Ok(SignedResponse {
        attempt: 1,
        code: UNREACHABLE,
        result: Bytes::new(),
        resultHash: result_hash,
        observedAtMs: 1_000,
        signature: sign(signer, digest(&signed, domain))?,
    })
}

fn triggers() -> Vec<GasCase> {
    let trigger =
        IThings::Trigger { startTime: LATER, ..IThings::Trigger::new(TriggerKind::AtTime, [1; 4], 100_000, FEE_MAX) };
    let deposit = IThings::triggerDepositCall { trigger: trigger.clone() }.abi_encode();
    let create = IThings::createTriggerCall { trigger }.abi_encode();
    let trigger_of = (1..=200u64).map(|id| IThings::triggerOfCall { triggerId: U256::from(id) }.abi_encode().into());
    let delete = (1..=200u64).map(|id| IThings::deleteTriggerCall { triggerId: U256::from(id) }.abi_encode().into());
    let case = |function, input: &str, against| GasCase::new(function, input, against, TO);
    vec![
        case("things.triggerDeposit", "", StorageLoop::Load).calls(100, vec![Bytes::from(deposit); 200]),
        case("things.createTrigger", "timer", StorageLoop::Fill).calls(25, vec![Bytes::from(create); 200]),
        case("things.triggerOf", "", StorageLoop::Load).calls(25, trigger_of),
        case("things.deleteTrigger", "", StorageLoop::Overwrite).calls(25, delete),
    ]
}
