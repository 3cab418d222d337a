//! Checks in random histories that the example contracts pay the right amount, once, on whole messages.
use super::{super::Device, *};
use alloy_sol_types::{SolValue, sol};
use rand::{Rng, SeedableRng, rngs::StdRng, seq::SliceRandom};

sol! {
    interface IPartsOrder {
        function start(bytes32 machines, bytes32 mappingId) external payable;
    }
    interface IPayOnArrival {
        function start(bytes32 mappingId) external payable;
    }
}

const SUPPLIER: Address = Address::repeat_byte(0x5a);
const PRICE: u64 = 1_250;
const END: u64 = START + 86_400;
const COUNT: &str = "urn:example:partCount";
const CELSIUS: &str = "http://qudt.org/vocab/quantitykind/Temperature";
/// The value that `start` gets: little more than the deposits, of two calls with 1,524,000 gas at about a gwei each.
const TRIGGER_WEI: u64 = 3_050_000 * (4 * BASE_FEE + 1_000_000_000);

/// A chain with two signing devices.
struct Site {
    world: World,
    random: StdRng,
    devices: [Device; 2],
}

impl Site {
    fn new(seed: u64) -> Self {
        let mut world = World::new();
        let devices = [Device::new(8), Device::new(9)];
        devices.iter().for_each(|device| device.register(&mut world.harness));
        Self { world, random: StdRng::seed_from_u64(seed), devices }
    }

    fn deploy(&mut self, code: &str, arguments: &[u8]) -> Address {
        let contract = self.world.harness.deploy(OTHER, code, arguments).unwrap();
        for thing in self.devices.each_ref().map(Device::thing) {
            let grant = IThings::grantBindingCall { thing, consumer: contract, operations: WATCH, expiry: END };
            self.world.send(OWNER, &grant);
        }
        contract
    }

    fn set_balance(&mut self, account: Address, wei: u64) {
        let state = &mut self.world.harness.evm.ctx.journaled_state.database;
        let mut changed = state.account(account).unwrap().cloned().unwrap();
        changed.balance = U256::from(wei);
        state.set_account(account, changed).unwrap();
    }

    /// Publishes messages in order, reversed or shuffled, in bursts between which blocks and lacks of funds come at random.
    fn deliver(&mut self, contract: Address, mut messages: Vec<IThings::Message>) {
        match self.random.random_range(0..3) {
            0 => messages.shuffle(&mut self.random),
            1 => messages.rotate_right(1),
            _ => {}
        }
        while !messages.is_empty() {
            let burst = Vec::from_iter(messages.drain(..self.random.random_range(1..=messages.len())));
            self.world.publish(burst);
            if self.random.random_ratio(1, 4) {
                let value = self.world.send(OTHER, &IThings::balanceOfCall { account: contract }).free;
                self.world.harness.call_free(contract, THINGS_ADDRESS, &IThings::withdrawCall { to: OTHER, value });
            }
            if self.random.random() {
                self.world.wait(1);
            }
        }
    }

    /// Funds the contract's triggers, lets the chain retry, and returns what the supplier has earned.
    fn earned(&mut self, contract: Address) -> u64 {
        self.world.fund(contract, 100 * TRIGGER_WEI);
        self.world.harness.start_block(3_600);
        self.world.run_until_idle();
        self.world.harness.balance(SUPPLIER).to()
    }
}

fn check_parts_order(seed: u64) {
    let mut site = Site::new(seed);
    let property = |iri: &str| ISemantics::Property {
        property: keccak256(iri),
        iri: iri.into(),
        kind: ValueKind::Number,
        unit: String::new(),
        exponent: 0,
        minimum: I256::MIN,
        maximum: I256::MAX,
    };
    let model =
        ISemantics::defineModelCall { iri: "urn:machine".into(), properties: vec![property(COUNT), property(CELSIUS)] };
    site.world.model = site.world.harness.send(OWNER, SEMANTICS_ADDRESS, U256::ZERO, &model).unwrap();
    let rules = format!(r#"{{"property": "{COUNT}", "value": "$[0]"}}, {{"property": "{CELSIUS}", "value": "$[1]"}}"#);
    let mapping = site.world.define_mapping(&format!(r#"{{"observations": [{rules}]}}"#));

    let order = site.deploy(
        include_str!("../../../../../../tests/contracts/PartsOrder.hex"),
        &(SUPPLIER, PRICE, END).abi_encode_params(),
    );
    let start = IPartsOrder::startCall { machines: site.devices[0].thing(), mappingId: mapping };
    site.world.harness.send(OTHER, order, U256::from(2 * TRIGGER_WEI), &start).unwrap();
    // The buyer's money often runs out, which makes the handler revert.
    let advance = site.random.random_range(0..40) * PRICE;
    site.set_balance(order, advance);

    let is_good = Vec::from_iter((0..site.random.random_range(5..45)).map(|_| site.random.random_ratio(3, 4)));
    let mut messages = Vec::from_iter((1..).zip(&is_good).map(|(part, is_good)| {
        let payload = format!("[{part},{}]", if *is_good { 80 } else { 81 });
        site.devices[0].mapped_message(1, part, ms(part), mapping, payload.as_bytes())
    }));
    // The owner may withhold a report, so that neither its lot nor any later one is complete.
    let mut reported = is_good.len();
    if site.random.random_ratio(1, 4) {
        reported = site.random.random_range(0..is_good.len());
        messages.remove(reported);
    }
    site.deliver(order, messages);

    let left: u64 = site.world.harness.balance(order).to();
    site.set_balance(order, left + 100 * PRICE);
    let good = is_good[..reported / 10 * 10].iter().filter(|is_good| **is_good).count() as u64;
    assert_eq!(site.earned(order), good * PRICE, "seed {seed}");
}

fn check_payment_on_arrival(seed: u64) {
    let mut site = Site::new(seed);
    let [container, retailer] = site.devices.each_ref().map(Device::thing);
    let arguments = (SUPPLIER, container, retailer, END).abi_encode_params();
    let contract = site.deploy(include_str!("../../../../../../tests/contracts/PayOnArrival.hex"), &arguments);
    site.set_balance(contract, PRICE);
    let mapping = site.world.mapping;
    let start = IPayOnArrival::startCall { mappingId: mapping };
    site.world.harness.send(OTHER, contract, U256::from(3 * TRIGGER_WEI), &start).unwrap();
    site.world.harness.start_block(3_000);

    // Both devices report at random times. A ten-thousandth of a degree is 11.1 m, so four of them are within 50 m.
    let mut fixes = [Vec::new(), Vec::new()];
    let mut messages = Vec::new();
    for sequence in 1..=12 {
        let index = sequence as usize % 2;
        let second = site.random.random_range(0..1_200_u64);
        let north = site.random.random_range(0..20_u64);
        fixes[index].push((second, north));
        let device = &site.devices[index];
        let time_ms = (START + second) * 1_000;
        let payload = format!(r#"{{"t":[],"p":[["{}",52.{north:04},-13.4,{time_ms}]]}}"#, device.thing());
        messages.push(device.mapped_message(1, sequence, time_ms, mapping, payload.as_bytes()));
    }
    site.deliver(contract, messages);

    let are_close = |a: &(u64, u64), b: &(u64, u64)| a.0.abs_diff(b.0) <= 60 && a.1.abs_diff(b.1) <= 4;
    let have_met = fixes[0].iter().any(|a| fixes[1].iter().any(|b| are_close(a, b)));
    assert_eq!(site.earned(contract), if have_met { PRICE } else { 0 }, "seed {seed}");
}

#[test]
fn long_parts_order_pays_once_for_each_good_part_of_the_complete_lots() {
    (0..100).for_each(check_parts_order);
}

#[test]
fn long_payment_on_arrival_finds_a_meeting_in_any_order() {
    (0..100).for_each(check_payment_on_arrival);
}

#[test]
fn slow_examples_pay_the_right_amount_in_a_thousand_histories() {
    (0..1_000).for_each(check_parts_order);
    (0..1_000).for_each(check_payment_on_arrival);
}
