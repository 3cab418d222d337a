//! Tests of totals and `Metered.sol` on the real precompiles, with a fleet of meters that have two registers.
mod adversary;
mod escrow;
pub(crate) mod model;
mod month;
mod totals;

use super::*;
use crate::things::fleets;
use pervade_contracts::{
    ITotals::{self, Exchange, Meter, Quality, Register, Tariff, Total, TotalTerms},
    Metered::{self, Bill, Billing},
    batch::{self, Entry, Stream},
};

const REGISTERS: [&str; 2] = ["urn:import", "urn:export"];
const MAPPING: &str = r#"{"time": {"path": "$.ts", "format": "unix-s"}, "observations": [
    {"property": "urn:import", "value": "$.in", "unit": "W.h"}, {"property": "urn:export", "value": "$.out", "unit": "W.h"}]}"#;
/// The price and the collateral.
const DEPOSIT: u64 = 100_000_000;
const CORRECTION_LIMIT: u64 = 1_000;
const CORRECTION_SECONDS: u32 = 60;

/// One message of the device with this index.
#[derive(Debug, Clone, Copy)]
struct Sample {
    device: usize,
    time: u64,
    values: [u64; 2],
}

impl Sample {
    fn payload(&self) -> alloy_primitives::Bytes {
        format!(r#"{{"ts":{},"in":{},"out":{}}}"#, self.time, self.values[0], self.values[1]).into_bytes().into()
    }
}

fn tariff(boundaries: Vec<u64>, max_gap: u32, max_per_hour: u64, modulus: u64, weights: &[[i64; 2]]) -> Tariff {
    let register = |index: usize| Register {
        property: keccak256(REGISTERS[index]),
        maxPerHour: max_per_hour,
        resolution: 1,
        modulus,
        fallbackMin: 0,
        fallbackMax: max_per_hour,
        weights: weights.iter().map(|pair| pair[index]).collect(),
    };
    Tariff { boundaries, maxGapSeconds: max_gap, registers: vec![register(0), register(1)] }
}

/// Returns a tariff of three windows of 40 seconds, for registers that advance by at most 3 per second.
fn short_tariff(weights: [[i64; 2]; 3]) -> Tariff {
    tariff((BEGIN..=END).step_by(40).collect(), 15, 3 * 3_600, 100_000, &weights)
}

fn counter_model() -> ISemantics::defineModelCall {
    let property = |iri: &str| ISemantics::Property {
        property: keccak256(iri),
        iri: iri.into(),
        kind: ValueKind::Counter,
        unit: "W.h".into(),
        exponent: 0,
        minimum: I256::ZERO,
        maximum: I256::MAX,
    };
    ISemantics::defineModelCall { iri: "urn:meter".into(), properties: REGISTERS.map(property).into() }
}

/// Returns the call that makes the customer a reader.
const fn share(stream: B256, device: B256, times: std::ops::Range<u64>) -> IPrivateStreams::setReaderCall {
    IPrivateStreams::setReaderCall { stream, member: 2, device, fromTime: times.start, toTime: times.end }
}

/// A fleet with its latest agreement. `trip.terms` has the fleet and its mapping.
struct Community {
    trip: Trip,
    meters: Vec<Meter>,
    measurement: u64,
    divisor: u64,
    batches: Vec<(BatchHeader, Vec<(B256, PrivateMessage)>)>,
    /// The gas of all transactions that [`Self::call`] has sent, and of the deployments.
    gas: u64,
}

impl Community {
    fn new(visibility: Visibility, devices: usize) -> Self {
        let mut trip = Trip::new(visibility);
        let harness = &mut trip.harness;
        // This is the cap of EIP-7825.
        harness.gas_limit = 1 << 24;
        let model = harness.send(SUPPLIER, SEMANTICS_ADDRESS, U256::ZERO, &counter_model()).unwrap();
        let define = ISemantics::defineMappingCall { model, format: ISemantics::Format::Json, program: MAPPING.into() };
        trip.terms.mappingId = harness.send(SUPPLIER, SEMANTICS_ADDRESS, U256::ZERO, &define).unwrap();
        let ids: Vec<_> = (0..devices).map(|device| vec![device.to_string()]).collect();
        let names: Vec<_> = if visibility == Public {
            let fleet = fleets::fleet(harness, &[RELAYER], IThings::TrustLevel::Gateway);
            trip.terms.thing = fleet;
            let calls = ids.chunks(64).map(|ids| IThings::enrollCall { fleet, instances: ids.to_vec() });
            calls.flat_map(|call| send(harness, SUPPLIER, &call).unwrap()).collect()
        } else {
            let gateways = vec![RELAYER];
            let stream = IPrivateStreams::registerPrivateCall {
                blindedId: model,
                isFleet: true,
                definitionHash: model,
                gateways,
            };
            trip.terms.thing = send(harness, SUPPLIER, &stream).unwrap();
            send(harness, SUPPLIER, &share(trip.terms.thing, B256::ZERO, 0..u64::MAX)).unwrap();
            ids.iter().map(|id| keccak256(&id[0])).collect()
        };
        let meters = names.into_iter().map(Meter::unsigned).collect();
        Self { trip, meters, measurement: 0, divisor: 1, batches: Vec::new(), gas: 0 }
    }

    fn call<C: SolCall>(&mut self, from: Address, to: Address, call: &C) -> Result<C::Return, Failure> {
        let result = self.trip.harness.send(from, to, U256::ZERO, call);
        self.gas += self.trip.harness.gas_used;
        result
    }

    fn view<C: SolCall>(&mut self, to: Address, call: &C) -> C::Return {
        self.trip.harness.send(RELAYER, to, U256::ZERO, call).unwrap()
    }

    fn escrow(&mut self, from: Address, call: &impl SolCall) -> Result<(), Failure> {
        self.call(from, self.trip.escrow, call).map(drop)
    }

    /// Gives a device the key of `signer`, and pins it.
    fn pin(&mut self, device: usize, signer: &Device) {
        let (thing, kind) = (self.meters[device].device, IThings::KeyType::Secp256k1);
        self.meters[device] = Meter { device: thing, keyType: kind, key: signer.key() };
        if self.trip.visibility == Public {
            self.trip.things(SUPPLIER, &IThings::rotateKeyCall { thing, keyType: kind, key: signer.key() }).unwrap();
        }
    }

    /// Deploys an agreement for some of the meters.
    fn offer(&mut self, tariff: Tariff, meters: std::ops::Range<usize>) {
        let meters = ITotals::defineMetersCall { meters: self.meters[meters].to_vec() };
        let terms = TotalTerms {
            supplier: SUPPLIER,
            customer: CUSTOMER,
            arbiter: ARBITER,
            thing: self.trip.terms.thing,
            mappingId: self.trip.terms.mappingId,
            tariff: self.call(CUSTOMER, THINGS_ADDRESS, &ITotals::defineTariffCall { tariff }).unwrap(),
            // A list serves all periods, so its gas does not count.
            meters: send(&mut self.trip.harness, CUSTOMER, &meters).unwrap(),
            graceSeconds: 20,
            responseSeconds: 20,
        };
        let payment = Payment { token: self.trip.token, price: DEPOSIT.into(), arbitrationFee: FEE.into() };
        let billing = Billing {
            collateral: DEPOSIT.into(),
            correctionLimit: CORRECTION_LIMIT.into(),
            billingUnit: alloy_primitives::Uint::from(1),
            divisor: alloy_primitives::Uint::from(self.divisor),
            correctionSeconds: CORRECTION_SECONDS,
        };
        let code = include_str!("../../../../../../../tests/contracts/Metered.hex");
        self.trip.escrow =
            self.trip.harness.deploy(CUSTOMER, code, &(terms, payment, billing).abi_encode_params()).unwrap();
        self.gas += self.trip.harness.gas_used;
        self.measurement += 1;
    }

    fn accept(&mut self) {
        self.call(SUPPLIER, THINGS_ADDRESS, &abi::approveMeasurementCall { measurement: self.measurement }).unwrap();
        self.trip.pay(SUPPLIER, DEPOSIT + FEE, &Agreement::acceptCall {}).unwrap();
        self.gas += self.trip.harness.gas_used;
    }

    fn fund(&mut self) {
        self.accept();
        if self.trip.visibility == Private {
            self.trip.confirm(CUSTOMER, self.measurement).unwrap();
            self.gas += self.trip.harness.gas_used;
        }
        self.trip.pay(CUSTOMER, DEPOSIT + FEE, &Agreement::fundCall {}).unwrap();
        self.gas += self.trip.harness.gas_used;
    }

    /// Returns the community once an agreement for all its meters is funded.
    fn funded(mut self, tariff: Tariff) -> Self {
        self.offer(tariff, 0..self.meters.len());
        self.fund();
        self
    }

    fn run_to(&mut self, stage: Stage) {
        for _ in 0..1_000 {
            if self.view(THINGS_ADDRESS, &abi::progressOfCall { measurement: self.measurement }).stage == stage {
                return;
            }
            self.trip.block(5);
        }
        panic!("{stage:?} was not reached");
    }

    /// Submits unsigned messages in one batch, as a gateway does.
    fn submit(&mut self, samples: &[Sample]) {
        let (fleet, mapping, time_ms) = (self.trip.terms.thing, self.trip.terms.mappingId, self.trip.now() * 1_000);
        if self.trip.visibility == Private {
            let messages: Vec<_> = samples.iter().map(|sample| self.message(sample)).collect();
            return self.commit(&messages).unwrap();
        }
        let stream = Stream { owner: SUPPLIER, gateways: vec![RELAYER], is_quorum: false };
        let entry = |sample: &Sample| {
            let id = format!("urn:example:sensor:{}", sample.device);
            let device = batch::Device::Instance { fleet, id, enroll: Vec::new() };
            Entry { device, mapping, time_ms, delay_seconds: 0, possible_duplicate: false, payload: sample.payload() }
        };
        let parent = self.view(THINGS_ADDRESS, &IThings::streamHeadCall { stream: stream.id() }).head;
        let batch = batch::Batch { stream, parent, entries: samples.iter().map(entry).collect() }.encode().into();
        self.call(RELAYER, THINGS_ADDRESS, &IThings::ingestCall { batch, confirmations: [].into() }).unwrap();
    }

    fn message(&self, sample: &Sample) -> Message {
        Message {
            thing: self.meters[sample.device].device,
            sequence: sample.time,
            observedAtMs: sample.time * 1_000,
            mappingId: self.trip.terms.mappingId,
            payload: sample.payload(),
            signature: [].into(),
        }
    }

    fn sign(&self, sample: &Sample, signer: &Device) -> Message {
        let message = self.message(sample);
        let signed = DeviceMessage::of(&message, 1, keccak256(&message.payload));
        Message { signature: signer.sign(digest(&signed, DOMAIN)), ..message }
    }

    fn submit_signed(&mut self, messages: &[Message]) -> Result<(), Failure> {
        if self.trip.visibility == Public { self.trip.submit(messages) } else { self.commit(messages) }
    }

    fn commit(&mut self, messages: &[Message]) -> Result<(), Failure> {
        let (stream, sequence) = (self.trip.terms.thing, self.batches.len() as u64 + 1);
        let now_ms = self.trip.now() * 1_000;
        let arrival = |signed_ms: u64| if signed_ms == 0 { now_ms } else { signed_ms };
        let times = || messages.iter().flat_map(|message| [message.observedAtMs, arrival(message.observedAtMs)]);
        let (first, last) = times().min().zip(times().max()).ok_or(Failure::Halt)?;
        let commit =
            IPrivateStreams::commitCall { stream, sequence, root: stream, count: 1, firstMs: first, lastMs: last };
        let batch = send(&mut self.trip.harness, RELAYER, &commit)?;
        let private = |message: &Message| {
            let Message { thing, sequence, observedAtMs, mappingId, payload, mut signature } = message.clone();
            if !signature.is_empty() {
                signature = (thing, sequence, observedAtMs, mappingId, signature).abi_encode_packed().into();
            }
            (
                thing,
                PrivateMessage {
                    timeMs: arrival(observedAtMs),
                    mappingId,
                    possibleDuplicate: false,
                    payload,
                    signature,
                },
            )
        };
        let header = self.view(THINGS_ADDRESS, &IPrivateStreams::batchOfCall { stream, batch });
        self.batches.push((header, messages.iter().map(private).collect()));
        Ok(())
    }

    /// Returns the statement of a node that has the batches that `has` accepts.
    fn assess(&mut self, has: impl Fn(u64) -> bool) -> ITotals::submitTotalsCall {
        let measurement = self.measurement;
        let mut assessor =
            self.trip.harness.as_protocol(THINGS_ADDRESS, |frame| Assessor::load(frame, measurement)).unwrap();
        for (header, messages) in self.batches.iter().filter(|(header, _)| has(header.number)) {
            messages.iter().for_each(|(device, message)| assessor.add(*device, header, message.into()));
        }
        ITotals::submitTotalsCall { measurement, totals: assessor.totals().unwrap() }
    }

    /// Lets the grace period end and honest nodes state the totals, and bills all meters.
    fn close(&mut self) -> Vec<Bill> {
        if self.trip.visibility == Private {
            self.run_to(Stage::Stating);
            let statement = self.assess(|_| true);
            for party in [SUPPLIER, CUSTOMER] {
                self.call(party, THINGS_ADDRESS, &statement).unwrap();
            }
        }
        self.run_to(Stage::Final);
        let count = if self.trip.visibility == Public { 10 } else { 250 };
        while !self.view(self.trip.escrow, &Metered::isBilledCall {}) {
            self.escrow(RELAYER, &Metered::billCall { count }).unwrap();
        }
        self.view(self.trip.escrow, &Metered::billsCall {})
    }

    /// Lets the time for corrections run out.
    fn end_corrections(&mut self) {
        let is_final = (0..1_000).any(|_| {
            self.trip.block(5);
            self.view(self.trip.escrow, &Metered::areBillsFinalCall {})
        });
        assert!(is_final, "the bills are not final");
    }

    fn exchange(&mut self, exchange: Exchange) {
        let call = Metered::proposeExchangeCall::from(exchange);
        for party in [SUPPLIER, CUSTOMER] {
            self.escrow(party, &call).unwrap();
        }
    }

    /// Withdraws a party's ether, and returns how much more that is than its deposit.
    fn gain(&mut self, party: Address) -> i128 {
        i128::from(self.trip.withdraw(party)) - i128::from(DEPOSIT + FEE)
    }
}

const fn bill(amount: i128, quality: Quality) -> Bill {
    Bill { amount, quality: quality as u8, isCorrected: false }
}
