//! Consumption and bills equal what the meters have really used, on both paths, and a false bill does not verify.
use super::super::{bundles::prove, *};
use alloy_primitives::aliases::U96;
use alloy_sol_types::SolValue;
use pervade_client::ChainIdentity;
use pervade_contracts::{
    Agreement, IMeasurements, IThings,
    ITotals::{self, Meter},
    Metered, fleet, thing_name,
};
use pervade_rpc_types::{BillProof, ConsumptionPage, ProofBundle};
use pervade_sinks::{BundleError, BundleVerifier, GenesisAnchor};
use rand::{Rng, SeedableRng, rngs::StdRng, seq::SliceRandom};

/// The start of 2024-10-06 in Sydney, a day of 23 hours, in Unix seconds.
const MIDNIGHT: u64 = START_MS / 1_000 + 26 * 3_600;
/// The number of half hours in that day.
const STEPS: usize = 46;
const MODULUS: u64 = 1_000_000;
/// The half hour at which device 4 replaces device 2.
const EXCHANGE: usize = 21;
const TEMPLATE: &str = include_str!("../../../../../tests/contracts/Metered.hex");
const PUBLIC_ID: &str = "urn:public:meter-{{N}}";

fn time(step: usize) -> u64 {
    MIDNIGHT + 1_800 * step as u64
}

/// A public and a private fleet with the same devices. Path 0 is public.
struct Community {
    fixture: Fixture,
    fleets: [B256; 2],
    mapping: B256,
}

impl Community {
    async fn new(document: Value) -> Self {
        let (fixture, owner) = (Fixture::start(OWNER).await, signer().address());
        let model = json!({
            "@context": "https://www.w3.org/2022/wot/td/v1.1", "@type": "tm:ThingModel", "id": PUBLIC_ID, "title": "Meter",
            "securityDefinitions": {"open": {"scheme": "nosec"}}, "security": "open",
        });
        let thing = thing_name(owner, PUBLIC_ID);
        fixture
            .send(&IThings::registerFleetCall { id: PUBLIC_ID.into(), model: model.to_string().into_bytes().into() })
            .await;
        fixture
            .send(&IThings::enrollCall { fleet: thing, instances: (1..=4).map(|it| vec![it.to_string()]).collect() })
            .await;
        fixture.send(&IThings::assignGatewaysCall { thing, gateways: vec![owner] }).await;
        fixture.send(&IThings::setMinTrustLevelCall { thing, minimum: IThings::TrustLevel::Gateway }).await;
        let (property, iri, kind) = (keccak256("urn:t"), "urn:t".into(), ISemantics::ValueKind::Counter);
        let counter = ISemantics::Property {
            property,
            iri,
            kind,
            unit: "1".into(),
            exponent: 0,
            minimum: I256::ZERO,
            maximum: I256::MAX,
        };
        let model = ISemantics::defineModelCall { iri: "urn:meter".into(), properties: vec![counter] };
        let (format, program) = (ISemantics::Format::Json, document.to_string().into_bytes().into());
        let mapping = ISemantics::defineMappingCall { model: keccak256(&model.abi_encode()[4..]), format, program };
        fixture.send_as(&signer(), SEMANTICS_ADDRESS, &model).await;
        fixture.send_as(&signer(), SEMANTICS_ADDRESS, &mapping).await;
        Self { fleets: [thing, fixture.stream], fixture, mapping: keccak256(&mapping.abi_encode()[4..]) }
    }

    fn device(&self, path: usize, device: u32) -> B256 {
        [fleet::instance_name(self.fleets[0], &format!("urn:public:meter-{device}")), self.fixture.tag(device)][path]
    }

    async fn deliver(&mut self, mapping: B256, payloads: &[(u32, String)]) {
        let (time_ms, mut messages, mut private) = (self.fixture.now_ms(), Vec::new(), Vec::new());
        for (device, payload) in payloads {
            let (thing, message) = (
                self.device(0, *device),
                Message { time_ms, mapping, payload: payload.clone().into_bytes().into(), ..Message::default() },
            );
            messages.push(IThings::Message {
                thing,
                observedAtMs: time_ms,
                mappingId: mapping,
                payload: message.payload.clone(),
                ..Default::default()
            });
            private.push(DeviceMessage { device_id: device_id(*device), message });
        }
        self.fixture.send(&IThings::publishBatchCall { messages }).await;
        self.fixture.commit_messages(private, MessageDates::date).await;
    }

    /// Funds an agreement for the devices 1 to 3, at a weight of 3 for eight hours and of 7 afterward.
    async fn agree(&self, path: usize) -> Address {
        self.agree_with(path, TEMPLATE).await
    }

    async fn agree_with(&self, path: usize, code: &str) -> Address {
        let register = ITotals::Register {
            property: keccak256("urn:t"),
            maxPerHour: 10_000,
            resolution: 1,
            modulus: MODULUS,
            fallbackMin: 0,
            fallbackMax: 0,
            weights: vec![3, 7],
        };
        let tariff = ITotals::Tariff {
            boundaries: [0, 16, STEPS].map(time).into(),
            maxGapSeconds: 3_600,
            registers: vec![register],
        };
        let (fixture, meters) =
            (&self.fixture, Vec::from_iter((1..=3).map(|it| Meter::unsigned(self.device(path, it)))));
        let terms = ITotals::TotalTerms {
            supplier: signer().address(),
            customer: reader_key().address(),
            arbiter: [Address::ZERO, ARBITER][path],
            thing: self.fleets[path],
            mappingId: self.mapping,
            tariff: keccak256(tariff.abi_encode()),
            meters: keccak256(meters.abi_encode()),
            graceSeconds: 30,
            responseSeconds: 86_400,
        };
        fixture.add_reader(None, 0).await;
        fixture.send(&ITotals::defineTariffCall { tariff }).await;
        fixture.send(&ITotals::defineMetersCall { meters }).await;
        let billing =
            Metered::Billing { billingUnit: U96::from(10u64.pow(16)), divisor: U96::from(100), ..Default::default() };
        let code = hex::decode(code.trim()).unwrap();
        let code = [code, (terms, Agreement::Payment::default(), billing).abi_encode_params()].concat();
        let receipt = fixture.transact(&reader_key(), TxKind::Create, U256::ZERO, code).await;
        let contract = receipt["contractAddress"].as_str().unwrap().parse().unwrap();
        fixture.send(&IMeasurements::approveMeasurementCall { measurement: path as u64 + 1 }).await;
        fixture.send_as(&signer(), contract, &Agreement::acceptCall {}).await;
        if path == 1 {
            let confirm = IMeasurements::confirmMeasurementCall { measurement: 2 }.abi_encode();
            fixture.transact(&reader_key(), TxKind::Call(THINGS_ADDRESS), U256::from(u64::MAX), confirm).await;
        }
        fixture.send_as(&reader_key(), contract, &Agreement::fundCall {}).await;
        contract
    }

    /// Returns the quantity and the numbers of estimated and doubtful meters in each period of the day.
    async fn consumption(&self, name: &str, id: B256, interval: &str) -> Vec<[u64; 3]> {
        let mut query = json!({name: id, "interval": interval, "timeZone": "Australia/Sydney", "fromDate": "2024-10-06", "toDate": "2024-10-07", "limit": "0x3"});
        let mut sum = ConsumptionPage::default();
        loop {
            let page: ConsumptionPage =
                serde_json::from_value(self.fixture.node.call("pervade_getConsumption", json!([query])).await).unwrap();
            page.series.into_iter().for_each(|series| sum.add(series));
            let Some(next) = page.next else { break };
            query["cursor"] = json!(next);
        }
        sum.series
            .iter()
            .flat_map(|series| &series.values)
            .map(|it| [it.quantity.to(), it.estimated, it.doubtful])
            .collect()
    }

    async fn proof(&self, path: usize, device: u32) -> (BillProof, Vec<ProofBundle>) {
        let [measurement, checkpoint] = [path as u64 + 1, self.fixture.node.storage.head().number()].map(hex_of);
        let query = json!({"source": self.device(path, device), "measurement": measurement, "checkpoint": checkpoint});
        let proof: BillProof =
            serde_json::from_value(self.fixture.node.call("pervade_getBillProof", json!([query])).await).unwrap();
        let mut bundles = Vec::new();
        for request in &proof.readings {
            bundles.extend(prove(&self.fixture, json!(request)).await);
        }
        (proof, bundles)
    }

    fn verify(&self, (proof, bundles): &(BillProof, Vec<ProofBundle>)) -> Result<i128, BundleError> {
        let chain = ChainIdentity { chain_id: CHAIN_ID, genesis_hash: self.fixture.node.spec.genesis_hash() };
        let genesis = GenesisAnchor { chain, header: Vec::new(), validators: Vec::new() };
        let mut verifier = BundleVerifier::new(Some(genesis), Some(self.fixture.node.storage.head().hash));
        verifier.verify_bill(proof, bundles).map(|bill| bill.total.amount)
    }
}

fn mapping() -> Value {
    json!({"time": {"path": "$.tAt", "format": "unix-ms", "fallback": false}, "observations": [{"property": "urn:t", "value": "$.t"}]})
}

fn reading(device: u32, time: u64, value: u64) -> (u32, String) {
    (device, json!({"t": value, "tAt": time * 1_000}).to_string())
}

#[tokio::test(flavor = "multi_thread")]
async fn consumption_and_bills_equal_the_real_use() {
    let seed = rand::random();
    println!("seed {seed}");
    let (mut random, mut world) = (StdRng::seed_from_u64(seed), Community::new(mapping()).await);
    let used: [[u64; STEPS]; 3] = [(); 3].map(|()| [(); STEPS].map(|()| random.random_range(500..2_000)));
    let register = |meter: usize, step: usize| {
        ([995_000, 400_000, 50_000][meter] + used[meter][..step].iter().sum::<u64>()) % MODULUS
    };
    let contracts = [world.agree(0).await, world.agree(1).await];
    world.fixture.wait(time(STEPS) - world.fixture.now_ms() / 1_000);
    for (path, contract) in contracts.into_iter().enumerate() {
        let (successor, last) = (Meter::unsigned(world.device(path, 4)), register(1, EXCHANGE));
        let exchange = ITotals::Exchange {
            meter: 1,
            time: time(EXCHANGE),
            successor,
            last: vec![last],
            first: vec![last - 399_000],
        };
        for party in [signer(), reader_key()] {
            world.fixture.send_as(&party, contract, &Metered::proposeExchangeCall::from(exchange.clone())).await;
        }
    }
    let mut sent = Vec::from_iter((0..3).flat_map(|meter| (0..=STEPS).map(move |step| (meter, step))).map(
        |(meter, step)| match (meter, step) {
            (0, 31) => reading(1, time(step), 0),
            (2, 15) => reading(3, time(step), 900_000),
            (1, EXCHANGE..) => reading(4, time(step), register(meter, step) - 399_000),
            _ => reading(meter as u32 + 1, time(step), register(meter, step)),
        },
    ));
    sent.extend_from_within(..9);
    sent.shuffle(&mut random);
    for batch in sent.chunks(50) {
        world.deliver(world.mapping, batch).await;
    }
    // Neither another mapping nor a meter that has been removed can add to the consumption.
    world.deliver(world.fixture.mapping, &[reading(3, time(16), register(2, 16) + 1)]).await;
    world.deliver(world.mapping, &[reading(2, time(30), register(1, 30))]).await;
    for path in [0, 1] {
        let hour = |meters: &[[u64; STEPS]], hour: usize| {
            [meters.iter().map(|it| it[2 * hour] + it[2 * hour + 1]).sum(), 0, 0]
        };
        for (name, id, meters) in
            [("source", world.device(path, 1), &used[..1]), ("fleet", world.fleets[path], &used[..])]
        {
            assert_eq!(
                world.consumption(name, id, "hour").await,
                Vec::from_iter((0..23).map(|it| hour(meters, it))),
                "{name} {path}"
            );
            assert_eq!(world.consumption(name, id, "month").await, [[meters.as_flattened().iter().sum::<u64>(), 0, 0]]);
        }
    }

    // One long wait would be a halt, during which the grace period does not run.
    (0..20).for_each(|_| world.fixture.wait(2));
    world.deliver(world.mapping, &[reading(1, time(STEPS), register(0, STEPS) + 1)]).await;
    let real = used.map(|used| i128::from(3 * used[..16].iter().sum::<u64>() + 7 * used[16..].iter().sum::<u64>()));
    // The two parties agree to overcharge the third household.
    let totals =
        [real[0], real[1], real[2] + 1].map(|amount| ITotals::Total { amount, quality: ITotals::Quality::Measured });
    for party in [signer(), reader_key()] {
        world
            .fixture
            .send_as(&party, THINGS_ADDRESS, &ITotals::submitTotalsCall { measurement: 2, totals: totals.to_vec() })
            .await;
    }
    for (path, contract) in contracts.into_iter().enumerate() {
        world.fixture.send_as(&signer(), contract, &Metered::billCall { count: 3 }).await;
        let bills =
            async |query: Value| world.fixture.node.call("pervade_getBills", json!([query])).await["bills"].clone();
        let (all, cents) = (bills(json!({"fleet": world.fleets[path]})).await, (real[1] + 50) / 100);
        assert_eq!(all[1]["amount"], format!("{}.{:02}", cents / 100, cents % 100));
        assert_eq!(bills(json!({"source": world.device(path, 2)})).await, json!([all[1]]));
        assert_eq!(world.verify(&world.proof(path, 1).await).unwrap(), real[0]);
        let exchanged = world.proof(path, 4).await;
        assert_eq!(world.verify(&exchanged).unwrap(), real[1]);
        let changes: [fn(&mut BillProof, &mut Vec<ProofBundle>); 6] = [
            |proof, _| proof.meter = 0,
            |proof, _| proof.tariff = [&proof.tariff[..], &[0; 32]].concat().into(),
            |proof, _| drop(proof.receipts.blocks.remove(2)),
            |_, bundles| drop(bundles.pop()),
            |_, bundles| bundles[0].selection.subject = bundles[0].selection.source,
            |_, bundles| (bundles[0].version, bundles[0].private, bundles[0].blocks) = (1, None, Vec::new()),
        ];
        for (index, change) in changes.iter().enumerate() {
            let mut file = exchanged.clone();
            change(&mut file.0, &mut file.1);
            assert!(world.verify(&file).is_err(), "change {index} on path {path}");
        }
    }
    assert!(
        matches!(world.verify(&world.proof(1, 3).await), Err(BundleError::WrongBill { computed, .. }) if computed == real[2])
    );
    customers_see_their_own_bills(&mut world, real[0], used[0][0] + used[0][1]).await;
}

async fn customers_see_their_own_bills(world: &mut Community, total: i128, first_hour: u64) {
    for key in [CUSTOMER_KEY, TENANT_KEY] {
        world.fixture.use_key(key);
        assert_eq!(world.verify(&world.proof(1, 1).await).unwrap(), total);
    }
    let (source, request) = (world.device(1, 1), world.proof(1, 1).await.0.readings.remove(0));
    world.fixture.use_key(GUEST_KEY);
    let fixture = &world.fixture;
    assert_eq!(fixture.node.call("pervade_getBills", json!([{"source": source}])).await["bills"], json!([]));
    fixture.node.error("pervade_getBillProof", json!([{"source": source, "measurement": "0x2"}])).await;
    assert_eq!(prove(fixture, json!(request)).await[0].selection.times_ms(), time(0) * 1_000..time(2) * 1_000);
    assert_eq!(world.consumption("source", source, "month").await, [[first_hour, 0, 0]]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_word_of_a_contract_does_not_prove_a_public_total() {
    let mut world = Community::new(mapping()).await;
    // The compiler pushes a selector without its trailing zero bits, and shifts it back.
    let [reports, reads] =
        [ITotals::reportTotalsCall::SELECTOR, ITotals::totalsOfCall::SELECTOR].map(u32::from_be_bytes);
    let push = |it: u32| format!("63{:08x}60{:02x}1b", it >> it.trailing_zeros(), 224 + it.trailing_zeros());
    let code = TEMPLATE.replace(&push(reports), &push(reads));
    let contract = world.agree_with(0, &code).await;
    world.fixture.wait(time(STEPS) - world.fixture.now_ms() / 1_000);
    world.deliver(world.mapping, &[reading(1, time(0), 5), reading(1, time(STEPS), 9)]).await;
    (0..20).for_each(|_| world.fixture.wait(2));
    world.fixture.send_as(&signer(), contract, &Metered::billCall { count: 3 }).await;
    assert!(world.verify(&world.proof(0, 1).await).unwrap_err().to_string().contains("has not reported"));
}

#[tokio::test(flavor = "multi_thread")]
async fn consumption_equals_the_bill_despite_plausible_false_values_and_late_readings() {
    let mut world = Community::new(mapping()).await;
    let contract = [world.agree(0).await, world.agree(1).await][0];
    world.fixture.wait(time(STEPS) - world.fixture.now_ms() / 1_000);
    // Device 1 falls back and device 2 jumps ahead, by what is plausible for the window. Device 3 ends early.
    let value = |device: u32, step: usize| {
        100 * step as u64 + if step < 30 { 1_000 } else { [200, 9_000, 1_000][device as usize - 1] }
    };
    let sent = |device: u32, steps: std::ops::RangeInclusive<usize>| {
        Vec::from_iter(steps.map(|step| reading(device, time(step), value(device, step))))
    };
    for (device, last) in [(1, STEPS), (2, STEPS), (3, 40)] {
        world.deliver(world.mapping, &sent(device, 0..=last)).await;
    }
    (0..20).for_each(|_| world.fixture.wait(2));
    world.deliver(world.mapping, &sent(3, 41..=STEPS)).await;
    world.fixture.send_as(&signer(), contract, &Metered::billCall { count: 3 }).await;
    for (device, quantity) in [(1, 3_800), (2, 12_600), (3, 4_000)] {
        let billed = world.verify(&world.proof(0, device).await).unwrap();
        for path in [0, 1] {
            let source = world.device(path, device);
            let hours = world.consumption("source", source, "hour").await;
            let priced = hours.iter().zip(0..).map(|(it, hour)| i128::from(it[0]) * if hour < 8 { 3 } else { 7 });
            assert_eq!(priced.sum::<i128>(), billed, "device {device}, path {path}");
            assert_eq!(world.consumption("source", source, "day").await, [[quantity, 0, u64::from(device == 3)]]);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn gaps_are_estimated_and_an_undeclared_reset_is_doubtful() {
    let mut world = Community::new(mapping()).await;
    world.fixture.wait(time(STEPS) - world.fixture.now_ms() / 1_000);
    let values = [(-1, 100), (1, 120), (2, 125), (3, 7), (4, 9), (5, 12)];
    world
        .deliver(
            world.mapping,
            &values.map(|(hour, value)| reading(1, MIDNIGHT.saturating_add_signed(hour * 3_600), value)),
        )
        .await;
    for path in [0, 1] {
        let hours = world.consumption("source", world.device(path, 1), "hour").await;
        assert_eq!(hours[..6], [[10, 1, 0], [5, 0, 0], [0, 0, 1], [2, 0, 0], [3, 0, 0], [0, 0, 1]]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_meters_own_signature_counts_once_on_both_paths() {
    let mut document = mapping();
    (document["signature"], document["sequence"]) = (json!({"signed": {"to": "|"}}), json!("$.t"));
    let mut world = Community::new(document).await;
    let key = [device_key().credential().verifying_key().to_encoded_point(false).as_bytes(), world.mapping.as_slice()]
        .concat();
    let private = DeviceKey::parse(&format!("secp256k1:{}", hex::encode(&key))).unwrap();
    world.fixture.definition.set_keys(&[(device_id(1), private)].into()).unwrap();
    world
        .fixture
        .send(&IThings::rotateKeyCall {
            thing: world.device(0, 1),
            keyType: IThings::KeyType::Secp256k1,
            key: key.into(),
        })
        .await;
    let record = |device, value, key: PrivateKeySigner| {
        let (_, text) = reading(device, START_MS / 1_000, value);
        (
            device,
            format!("{text}|{}", hex::encode(key.credential().sign_recoverable(text.as_bytes()).unwrap().0.to_bytes())),
        )
    };
    let valid = record(1, 5, device_key());
    world
        .deliver(
            world.mapping,
            &[record(1, 5, reader_key()), record(1, 6, reader_key()), valid.clone(), record(2, 5, device_key())],
        )
        .await;
    world.deliver(world.mapping, &[valid, record(1, 4, device_key())]).await;
    world.deliver(world.fixture.mapping, &[reading(1, START_MS / 1_000, 9)]).await;
    for path in [0, 1] {
        let (fixture, source) = (&world.fixture, world.device(path, 1));
        let found = fixture.readings(super::OBSERVATIONS, source, &super::ALWAYS, json!({})).await;
        assert_eq!(
            Vec::from_iter(found.iter().map(|it| (it.value, it.trust_level.as_str()))),
            [(5, "device"), (4, "device")]
        );
        assert_eq!(fixture.verified(&fixture.bundles(source, &super::ALWAYS).await).unwrap().0, found);
        assert!(super::values(fixture, world.device(path, 2)).await.is_empty());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_long_run_of_zeros_before_the_range_is_no_baseline() {
    let mut world = Community::new(mapping()).await;
    world.fixture.wait(time(STEPS) - world.fixture.now_ms() / 1_000);
    let mut sent = vec![reading(1, MIDNIGHT - 200, 90_000)];
    sent.extend((1..=130).map(|seconds| reading(1, MIDNIGHT - seconds, 0)));
    sent.extend([reading(1, time(1), 90_000), reading(1, time(2), 90_005)]);
    for batch in sent.chunks(50) {
        world.deliver(world.mapping, batch).await;
    }
    for path in [0, 1] {
        assert_eq!(world.consumption("source", world.device(path, 1), "hour").await[0], [5, 0, 0], "{path}");
    }
}
