//! Tests three machines with one model and three payload formats. A contract sees the same temperature from each, and
//! stops the hot one once.
use super::parties::{connect, party, stop};
use alloy_primitives::{B256, TxKind, U256};
use alloy_signer_local::PrivateKeySigner;
use alloy_sol_types::SolCall;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_storage::{HistoryMode, Receipt};
use pervade_tests::journey::{
    ACTION, InProcessChain, SigningDevice,
    abi::{
        ISemantics::Format,
        IThings::{self, Status},
    },
    above, commander, events, success_report,
};

const MODEL: &str = include_str!("../../../../contracts/models/machine-state/model.json");
const TEMPERATURE: &str = "http://qudt.org/vocab/quantitykind/Temperature";
const ETHER: u128 = 1_000_000_000_000_000_000;

struct Factory {
    chain: InProcessChain,
    owner: PrivateKeySigner,
    gateway: PrivateKeySigner,
    /// The machines and their mappings: JSON in Fahrenheit, SenML CBOR in kelvin, and binary in tenths of a degree.
    machines: [(SigningDevice, B256); 3],
    sequence: u64,
}

impl Factory {
    fn new() -> Self {
        let [owner, gateway] = ["factory", "gateway"].map(party);
        let mut chain = InProcessChain::new(&[&owner, &gateway], HistoryMode::Archive);
        let model = chain.define_model(&owner, MODEL);
        let rule = |value: &str| format!(r#"{{"observations":[{{"property":"{TEMPERATURE}","value":{value}}}]}}"#);
        let machines = [
            ("urn:example:press", Format::Json, rule(r#""$.temp","unit":"[degF]""#)),
            ("urn:example:lathe", Format::SenmlCbor, rule(r#""temp""#)),
            ("urn:example:mill", Format::Binary, rule(r#"{"offset":0,"bits":16,"signed":true,"scale":"1/10"}"#)),
        ];
        let machines = machines.map(|(id, format, program)| {
            (
                SigningDevice::new(chain.domain(), owner.address(), id),
                chain.define_mapping(&owner, model, format, &program),
            )
        });
        let hot = machines[1].0.thing();
        let contract = chain.create(&owner, &commander(ACTION, &stop(hot, chain.now_s() + 100_000)));
        for (machine, _) in &machines {
            connect(&mut chain, &owner, machine, &gateway, contract);
            let create = IThings::createTriggerCall { trigger: above(machine.thing(), model, TEMPERATURE, 100) };
            let wei = U256::from(ETHER);
            let receipts = chain.try_send(&owner, TxKind::Call(contract), wei, create.abi_encode());
            assert!(receipts[0].success(), "failed to create the trigger");
        }
        Self { chain, owner, gateway, machines, sequence: 0 }
    }

    /// Publishes a temperature of `tenths` tenths of a degree Celsius in the machine's own format.
    fn report(&mut self, machine: usize, tenths: i16) -> Vec<Receipt> {
        let celsius = f64::from(tenths) / 10.0;
        let payload = match machine {
            0 => format!("{{\"temp\":{:.2}}}", celsius * 1.8 + 32.0).into_bytes(),
            1 => {
                let kelvin = (celsius * 100.0 + 27_315.0).round() / 100.0;
                // [{0: "temp", 1: "K", 2: kelvin}]
                let head = [&[0x81, 0xa3, 0x00, 0x64][..], b"temp", &[0x01, 0x61], b"K", &[0x02, 0xfb]].concat();
                [head, kelvin.to_be_bytes().to_vec()].concat()
            }
            _ => tenths.to_be_bytes().to_vec(),
        };
        self.sequence += 1;
        let (device, mapping) = &self.machines[machine];
        let call = device.message(self.sequence, self.chain.now_ms(), *mapping, &payload);
        // Simulate redelivery by submitting the same message two more times.
        let mut receipts = self.chain.send(&self.gateway, THINGS_ADDRESS, &call);
        for _ in 0..2 {
            let again = self.chain.try_send(&self.gateway, TxKind::Call(THINGS_ADDRESS), U256::ZERO, call.abi_encode());
            assert!(!again[0].success(), "a duplicate message was accepted");
            receipts.extend(again);
        }
        receipts
    }

    fn commands(receipts: &[Receipt]) -> Vec<U256> {
        events::<IThings::Requested>(receipts).iter().map(|event| event.requestId).collect()
    }

    fn statuses(receipts: &[Receipt]) -> Vec<Status> {
        events::<IThings::StatusChanged>(receipts).iter().map(|event| event.status).collect()
    }
}

#[test]
fn three_formats_decode_to_the_same_temperature() {
    let mut factory = Factory::new();
    for tenths in [850, -400, 0, 999] {
        for machine in 0..3 {
            factory.report(machine, tenths);
        }
        let last = |machine: usize| {
            let asset_history = factory.chain.asset_history(factory.machines[machine].0.thing());
            let entry = asset_history.last().unwrap().clone();
            assert_eq!(entry.source, factory.machines[machine].0.thing());
            (entry.value, entry.unit, entry.property)
        };
        assert_eq!(last(0), last(1), "{tenths} tenths");
        assert_eq!(last(1), last(2), "{tenths} tenths");
        let value: f64 = last(0).0.parse().unwrap();
        assert_eq!((value * 10.0).round(), f64::from(tenths));
    }
}

#[test]
fn crossing_the_threshold_stops_the_machine_once() {
    let mut factory = Factory::new();
    let mut quiet = factory.report(1, 950);
    quiet.extend(factory.report(0, 990));
    assert_eq!(Factory::commands(&quiet), Vec::<U256>::new());
    let fired = factory.report(1, 1_201);
    assert_eq!(Factory::commands(&fired), [U256::from(1)], "expected one command, in the block with the reading");
    assert_eq!(events::<IThings::Triggered>(&fired).iter().filter(|event| event.succeeded).count(), 1);
    for tenths in [1_210, 1_001, 990, 1_230] {
        assert!(Factory::commands(&factory.report(1, tenths)).is_empty(), "{tenths} must not fire the trigger again");
    }

    // The gateway submits its report twice, as it would after a lost RPC response.
    let now_ms = factory.chain.now_ms();
    let report = success_report(&factory.chain, &factory.gateway, U256::from(1), b"stopped", now_ms);
    let settled = factory.chain.send(&factory.gateway, THINGS_ADDRESS, &report);
    assert_eq!(Factory::statuses(&settled), [Status::Settled, Status::Fulfilled]);
    let again = factory.chain.try_send(&factory.owner, TxKind::Call(THINGS_ADDRESS), U256::ZERO, report.abi_encode());
    assert!(!again[0].success() && Factory::statuses(&again).is_empty());

    // After the machine has cooled down, the trigger fires again.
    assert!(Factory::commands(&factory.report(1, 940)).is_empty());
    assert_eq!(Factory::commands(&factory.report(1, 1_050)), [U256::from(2)]);
}
