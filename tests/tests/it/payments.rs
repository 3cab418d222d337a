//! Runs the example contracts that pay on their readings, in random histories on four validators, of which one crashes.
use alloy_primitives::{Address, B256, Bytes, I256, TxKind, U256, hex, keccak256};
use alloy_signer_local::PrivateKeySigner;
use alloy_sol_types::{SolCall, SolValue, sol};
use futures_util::future::join_all;
use pervade_chainspec::params::{SEMANTICS_ADDRESS, THINGS_ADDRESS};
use pervade_client::{Device, MessageNumber, Secp256k1Key};
use pervade_contracts::{ISemantics, IThings};
use pervade_tests::{
    cluster::{LocalCluster, height},
    harness::{DEV_CHAIN_ID, Fees, RunningNode, dev_account, parse_quantity, sign},
};
use rand::{Rng, SeedableRng, rngs::StdRng, seq::SliceRandom};
use serde_json::json;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

sol! {
    interface IPartsOrder {
        function start(bytes32 machines, bytes32 mappingId) external payable;
        function trigger() external view returns (uint256);
    }
    interface IPayOnArrival {
        function start(bytes32 mappingId) external payable;
        function triggers(uint256 index) external view returns (uint256);
    }
}

const WAIT: Duration = Duration::from_secs(180);
const PRICE: u64 = 1_250;
const TRIGGER_WEI: u64 = 1_000_000_000_000_000_000;
const WATCH: u8 = 1 << 3;
const COUNT: &str = "urn:example:partCount";
const CELSIUS: &str = "http://qudt.org/vocab/quantitykind/Temperature";
const POSITION: &str = "urn:example:position";
const DESCRIPTION: &[u8] = br#"{"@context": "https://www.w3.org/2022/wot/td/v1.1", "title": "A device",
    "securityDefinitions": {"none": {"scheme": "nosec"}}, "security": "none"}"#;

/// One account with its own devices, contract and supplier.
struct History<'a> {
    node: &'a RunningNode,
    account: PrivateKeySigner,
    nonce: u64,
    random: StdRng,
    supplier: Address,
}

fn now_s() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs()
}

impl<'a> History<'a> {
    async fn new(node: &'a RunningNode, account: u32, seed: u64) -> Self {
        let account = dev_account(account);
        let nonce = node.rpc.call("eth_getTransactionCount", json!([account.address(), "latest"])).await.unwrap();
        let mut random = StdRng::seed_from_u64(seed);
        let supplier = Address::from(random.random::<[u8; 20]>());
        Self { node, account, nonce: parse_quantity(&nonce).unwrap().to(), random, supplier }
    }

    async fn transact(&mut self, to: TxKind, wei: u64, input: Vec<u8>) {
        let value = U256::from(wei);
        let (hash, raw) =
            sign(&self.account, DEV_CHAIN_ID, self.nonce, to, value, input.into(), 9_000_000, Fees::default());
        self.nonce += 1;
        self.node.rpc.call("eth_sendRawTransaction", json!([raw])).await.unwrap();
        let receipt = self.node.wait_for_receipt(&hash, WAIT).await.unwrap();
        assert_eq!(receipt["status"], "0x1", "{receipt}");
    }

    async fn view<C: SolCall>(&self, to: Address, call: &C) -> C::Return {
        let request = json!({ "from": self.account.address(), "to": to, "input": Bytes::from(call.abi_encode()) });
        let output = self.node.rpc.call("eth_call", json!([request, "latest"])).await.unwrap();
        C::abi_decode_returns(&hex::decode(output.as_str().unwrap()).unwrap()).unwrap()
    }

    async fn send<C: SolCall>(&mut self, to: Address, call: &C) -> C::Return {
        let result = self.view(to, call).await;
        self.transact(to.into(), 0, call.abi_encode()).await;
        result
    }

    async fn define_mapping(&mut self, properties: &[(&str, ISemantics::ValueKind, i8)], program: String) -> B256 {
        let properties = Vec::from_iter(properties.iter().map(|(iri, kind, exponent)| ISemantics::Property {
            property: keccak256(iri),
            iri: (*iri).into(),
            kind: *kind,
            unit: String::new(),
            exponent: *exponent,
            minimum: I256::MIN,
            maximum: I256::MAX,
        }));
        let iri = format!("urn:example:model:{}", self.supplier);
        let model = self.send(SEMANTICS_ADDRESS, &ISemantics::defineModelCall { iri, properties }).await;
        let format = ISemantics::Format::Json;
        let define = ISemantics::defineMappingCall { model, format, program: program.into_bytes().into() };
        self.send(SEMANTICS_ADDRESS, &define).await
    }

    async fn register(&mut self, name: &str) -> Device<Secp256k1Key> {
        let key = Secp256k1Key::new(&B256::from(self.random.random::<[u8; 32]>())).unwrap();
        let domain = self.node.rpc.signing_domain().await.unwrap();
        let device = Device::new(self.account.address(), &format!("urn:example:{name}"), key, domain);
        self.send(THINGS_ADDRESS, &device.registration(DESCRIPTION).unwrap()).await;
        device
    }

    /// Deploys a contract that may watch these things until `end`.
    async fn deploy(&mut self, code: &str, arguments: Vec<u8>, wei: u64, things: &[B256], end: u64) -> Address {
        let contract = self.account.address().create(self.nonce);
        self.transact(TxKind::Create, wei, [hex::decode(code.trim()).unwrap(), arguments].concat()).await;
        for thing in things {
            let grant = IThings::grantBindingCall { thing: *thing, consumer: contract, operations: WATCH, expiry: end };
            self.send(THINGS_ADDRESS, &grant).await;
        }
        contract
    }

    /// Publishes messages in bursts: in order, shuffled, or with the live value before the backlog.
    async fn deliver(&mut self, mut messages: Vec<IThings::Message>) {
        match self.random.random_range(0..3) {
            0 => messages.shuffle(&mut self.random),
            1 => messages.rotate_right(1),
            _ => {}
        }
        while !messages.is_empty() {
            let burst = Vec::from_iter(messages.drain(..self.random.random_range(1..=messages.len())));
            let codes = self.send(THINGS_ADDRESS, &IThings::publishBatchCall { messages: burst }).await;
            assert!(codes.iter().all(|code| *code == 0), "{codes:?}");
        }
    }

    /// Returns the supplier's balance once the chain owes these triggers nothing.
    async fn earned(&self, triggers: &[U256]) -> u64 {
        let deadline = Instant::now() + WAIT;
        for trigger in triggers {
            loop {
                let state = self.view(THINGS_ADDRESS, &IThings::deliveryOfCall { triggerId: *trigger }).await;
                if state.queued + state.blocked == 0 {
                    break;
                }
                assert!(Instant::now() < deadline, "trigger {trigger} is still owed firings");
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
        }
        let balance = self.node.rpc.call("eth_getBalance", json!([self.supplier, "latest"])).await.unwrap();
        parse_quantity(&balance).unwrap().to()
    }

    /// Returns what the supplier has earned, and what it should have.
    async fn order_parts(mut self) -> (u64, u64) {
        let number = ISemantics::ValueKind::Number;
        let rules =
            format!(r#"{{"property": "{COUNT}", "value": "$[0]"}}, {{"property": "{CELSIUS}", "value": "$[1]"}}"#);
        let program = format!(r#"{{"observations": [{rules}]}}"#);
        let mapping = self.define_mapping(&[(COUNT, number, 0), (CELSIUS, number, 0)], program).await;
        let machine = self.register("machine").await;

        let end = now_s() + 86_400;
        let arguments = (self.supplier, PRICE, end).abi_encode_params();
        let order =
            self.deploy(include_str!("../../contracts/PartsOrder.hex"), arguments, 0, &[machine.thing()], end).await;
        let start = IPartsOrder::startCall { machines: machine.thing(), mappingId: mapping };
        self.transact(order.into(), TRIGGER_WEI, start.abi_encode()).await;
        // The buyer's money often runs out, which makes the handler revert.
        let advance = self.random.random_range(0..20) * PRICE;
        self.transact(order.into(), advance, Vec::new()).await;

        let is_good = Vec::from_iter((0..self.random.random_range(15..45)).map(|_| self.random.random_ratio(3, 4)));
        let first_s = now_s() - 600;
        let mut messages = Vec::from_iter((1..).zip(&is_good).map(|(sequence, is_good)| {
            let payload = format!("[{sequence},{}]", if *is_good { 80 } else { 81 });
            let number = MessageNumber { generation: 1, sequence };
            machine.message(number, (first_s + sequence) * 1_000, mapping, payload.as_bytes()).unwrap()
        }));
        // The owner may withhold a report, so that neither its lot nor any later one is complete.
        let mut reported = is_good.len();
        if self.random.random_ratio(1, 4) {
            reported = self.random.random_range(0..is_good.len());
            messages.remove(reported);
        }
        self.deliver(messages).await;

        self.transact(order.into(), 100 * PRICE, Vec::new()).await;
        let good = is_good[..reported / 10 * 10].iter().filter(|is_good| **is_good).count() as u64;
        let trigger = self.view(order, &IPartsOrder::triggerCall {}).await;
        (self.earned(&[trigger]).await, good * PRICE)
    }

    /// Returns what the supplier has earned, and what it should have.
    async fn ship_container(mut self) -> (u64, u64) {
        let rule = format!(r#"{{"property": "{POSITION}", "position": {{"latitude": "$[0]", "longitude": "$[1]"}}}}"#);
        let program = format!(r#"{{"observations": [{rule}]}}"#);
        let mapping = self.define_mapping(&[(POSITION, ISemantics::ValueKind::Position, -7)], program).await;
        let devices = [self.register("container").await, self.register("retailer").await];

        let end = now_s() + 86_400;
        let things = devices.each_ref().map(Device::thing);
        let arguments = (self.supplier, things[0], things[1], end).abi_encode_params();
        let contract =
            self.deploy(include_str!("../../contracts/PayOnArrival.hex"), arguments, PRICE, &things, end).await;
        self.transact(contract.into(), TRIGGER_WEI, IPayOnArrival::startCall { mappingId: mapping }.abi_encode()).await;

        // All positions are within a minute. A ten-thousandth of a degree is 11.1 m, so four of them are within 50 m.
        let first_ms = (now_s() + 1) * 1_000;
        let norths = [(); 2].map(|()| [(); 3].map(|()| self.random.random_range(0..100_u64)));
        let mut messages = Vec::new();
        for (device, norths) in devices.iter().zip(norths) {
            messages.extend((1..).zip(norths).map(|(sequence, north)| {
                let payload = format!("[52.{north:04},-13.4]");
                let number = MessageNumber { generation: 1, sequence };
                device.message(number, first_ms + sequence, mapping, payload.as_bytes()).unwrap()
            }));
        }
        self.deliver(messages).await;

        let have_met = norths[0].iter().any(|one| norths[1].iter().any(|other| one.abs_diff(*other) <= 4));
        let mut triggers = Vec::new();
        for index in [U256::ZERO, U256::ONE] {
            triggers.push(self.view(contract, &IPayOnArrival::triggersCall { index }).await);
        }
        (self.earned(&triggers).await, if have_met { PRICE } else { 0 })
    }
}

fn check(payments: &[(u64, u64)]) {
    assert!(payments.iter().all(|(earned, owed)| earned == owed), "earned and owed, by seed: {payments:?}");
    assert!(payments.iter().any(|(_, owed)| *owed > 0), "no history has a payment");
}

#[tokio::test(flavor = "multi_thread")]
async fn long_four_validators_pay_the_right_amount_in_ten_histories_of_each_example() {
    let directory = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::create(directory.path(), 4, 200).unwrap();
    cluster.start_all().await.unwrap();

    let shipments = (0..10).map(async |index| {
        History::new(cluster.node(index as usize % 4), index, 100 + u64::from(index)).await.ship_container().await
    });
    check(&join_all(shipments).await);

    cluster.kill(3).unwrap();
    let orders = (0..10).map(async |index| {
        History::new(cluster.node(index as usize % 3), index, index.into()).await.order_parts().await
    });
    check(&join_all(orders).await);

    // The validator that has missed the orders computes the same payments from their blocks.
    cluster.start(&[3]).await.unwrap();
    let head = height(&cluster.node(0).rpc).await.unwrap();
    for index in 0..4 {
        cluster.node(index).wait_for_height(head, WAIT).await.unwrap();
    }
    cluster.assert_same_block(head).await.unwrap();
}
