//! Tests of `ColdChain.sol` on the real precompiles, with four validators and a tracker whose key is pinned.
mod adversary;
mod attacks;
mod deposit;
mod escrow;
mod limits;
pub(crate) mod metering;
mod moves;
mod readers;
mod stages;
mod terms;

use super::{CONTRACT, Device, OTHER as CUSTOMER, OWNER as SUPPLIER, RELAYER, send};
use alloy_primitives::{Address, B256, I256, U256, keccak256};
use alloy_sol_types::{SolCall, SolValue};
use pervade_chainspec::{
    MemberConfig, PervadeConfig, ValidatorConfig,
    params::{GOVERNANCE_ADDRESS, INITIAL_BASE_FEE, SEMANTICS_ADDRESS, THINGS_ADDRESS},
};
use pervade_contracts::{
    Agreement::{self, Payment},
    DeviceMessage,
    IMeasurements::{self as abi, MeasurementTerms, Outcome, Progress, Stage},
    IPrivateStreams,
    ISemantics::{self, ValueKind},
    IThings::{self, Message},
    digest,
    private::{BatchHeader, PrivateMessage},
};
use pervade_evm_ext::test_utils::{DOMAIN, Failure, Harness, START, forwarder};
use pervade_precompiles::things::{self, measurements::Assessor};

const ARBITER: Address = Address::repeat_byte(0xa4);
/// The admin of a fourth member, which does what a hostile supplier wants.
const ACCOMPLICE: Address = Address::repeat_byte(0xa5);
const SLOTS: u64 = 6;
const SLOT: u64 = 20;
const BEGIN: u64 = START + SLOT;
const END: u64 = BEGIN + SLOTS * SLOT;
/// Each slot of breach costs 20 of these.
const PRICE: u64 = 200;
const FEE: u64 = 7;
/// The tracker takes two readings per slot, from the slot before the period to the first reading after it.
const READINGS: u64 = 2 * SLOTS + 3;
const PROGRAM: &str = r#"{"observations": [{"property": "urn:t", "value": "$.t"},
    {"property": "urn:p", "position": {"latitude": "$.lat", "longitude": "$.lon"}}]}"#;

const fn time_of(reading: u64) -> u64 {
    START + 3 + reading * SLOT / 2
}

fn validator(index: u64) -> Address {
    Address::repeat_byte(0xe0 + (index % 4) as u8)
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Visibility {
    Public,
    Private,
}
use Visibility::*;

/// A committed batch with the tracker's messages.
type Batch = (BatchHeader, Vec<PrivateMessage>);

/// A shipment. Its measurement has the ID 1.
struct Trip {
    harness: Harness,
    tracker: Device,
    visibility: Visibility,
    terms: MeasurementTerms,
    token: Address,
    escrow: Address,
    batches: Vec<Batch>,
    /// The wei that a hostile party has forced on the agreement through a precompile. No one is owed them.
    gifts: U256,
}

impl Trip {
    fn new(visibility: Visibility) -> Self {
        Self::on(visibility, |_| {})
    }

    fn on(visibility: Visibility, configure: fn(&mut PervadeConfig)) -> Self {
        let tracker = Device::new(5);
        let validators =
            (0..4).map(|index| ValidatorConfig { account: validator(index), public_key: tracker.key(), power: 1 });
        let mut chain = PervadeConfig::new(validators.collect(), 200_000_000);
        let members = [("carrier", SUPPLIER), ("retailer", CUSTOMER), ("auditor", ARBITER), ("accomplice", ACCOMPLICE)];
        chain.members = members.map(|(name, admin)| MemberConfig::new(name, admin)).to_vec().into();
        configure(&mut chain);
        let code = forwarder(THINGS_ADDRESS, 0xf1);
        let mut harness = Harness::with_code(
            chain,
            &[SUPPLIER, CUSTOMER, ARBITER, ACCOMPLICE, RELAYER, validator(0)],
            &[(CONTRACT, &code)],
        );
        let property = |iri: &str, kind, exponent| ISemantics::Property {
            property: keccak256(iri),
            iri: iri.into(),
            kind,
            unit: String::new(),
            exponent,
            minimum: I256::MIN,
            maximum: I256::MAX,
        };
        let properties = vec![property("urn:t", ValueKind::Number, -2), property("urn:p", ValueKind::Position, -7)];
        let define = ISemantics::defineModelCall { iri: "urn:model".into(), properties };
        let model = harness.send(SUPPLIER, SEMANTICS_ADDRESS, U256::ZERO, &define).unwrap();
        let define = ISemantics::defineMappingCall { model, format: ISemantics::Format::Json, program: PROGRAM.into() };
        let stream = IPrivateStreams::registerPrivateCall {
            blindedId: B256::ZERO,
            isFleet: false,
            definitionHash: model,
            gateways: vec![RELAYER],
        };
        let thing = match visibility {
            Public => send(&mut harness, SUPPLIER, &tracker.registration(SUPPLIER)),
            Private => send(&mut harness, SUPPLIER, &stream),
        };
        let terms = MeasurementTerms {
            supplier: SUPPLIER,
            customer: CUSTOMER,
            arbiter: ARBITER,
            thing: thing.unwrap(),
            keyType: IThings::KeyType::Secp256k1,
            key: tracker.key(),
            mappingId: harness.send(SUPPLIER, SEMANTICS_ADDRESS, U256::ZERO, &define).unwrap(),
            radiusMeters: 100,
            startTime: BEGIN,
            endTime: END,
            interval: SLOT as u32,
            graceSeconds: 20,
            responseSeconds: 20,
            ..MeasurementTerms::at_most(keccak256("urn:t"), I256::unchecked_from(8))
        };
        harness.as_protocol(THINGS_ADDRESS, things::advance_uptime).unwrap();
        Self {
            harness,
            tracker,
            visibility,
            terms,
            token: Address::ZERO,
            escrow: Address::ZERO,
            batches: Vec::new(),
            gifts: U256::ZERO,
        }
    }

    /// Defines a model and a mapping for it, which replaces that of the terms.
    fn use_mapping(&mut self, model: &ISemantics::defineModelCall, program: &'static str) {
        let model = self.harness.send(SUPPLIER, SEMANTICS_ADDRESS, U256::ZERO, model).unwrap();
        let define = ISemantics::defineMappingCall { model, format: ISemantics::Format::Json, program: program.into() };
        self.terms.mappingId = self.harness.send(SUPPLIER, SEMANTICS_ADDRESS, U256::ZERO, &define).unwrap();
    }

    fn offer(&mut self, deployer: Address) -> Result<(), Failure> {
        let payment = Payment { token: self.token, price: PRICE.into(), arbitrationFee: FEE.into() };
        let arguments = (self.terms.clone(), payment, 0u32, 1u128).abi_encode_params();
        let code = include_str!("../../../../../../tests/contracts/ColdChain.hex");
        self.harness.deploy(deployer, code, &arguments).map(|escrow| self.escrow = escrow)
    }

    fn accept(&mut self) {
        self.things(SUPPLIER, &abi::approveMeasurementCall { measurement: 1 }).unwrap();
        self.pay(SUPPLIER, FEE, &Agreement::acceptCall {}).unwrap();
        if self.visibility == Private {
            self.confirm(CUSTOMER, 1).unwrap();
        }
    }

    fn confirm(&mut self, from: Address, measurement: u64) -> Result<(), Failure> {
        let wei = U256::from(self.progress_of(measurement).rulingDeposit);
        self.harness.send(from, THINGS_ADDRESS, wei, &abi::confirmMeasurementCall { measurement }).map(drop)
    }

    /// Sends a statement of the arbiter, and returns whether it is paid for the gas at twice the first base fee.
    fn is_ruling_paid(&mut self, call: &impl SolCall) -> bool {
        let (before, _) = (self.harness.balance(ARBITER), self.things(ARBITER, call));
        self.harness.balance(ARBITER) >= before + U256::from(2 * INITIAL_BASE_FEE * self.harness.gas_used)
    }

    /// Returns the trip once the customer has deployed and funded its agreement.
    fn funded(mut self) -> Self {
        self.offer(CUSTOMER).unwrap();
        self.accept();
        self.pay(CUSTOMER, PRICE + FEE, &Agreement::fundCall {}).unwrap();
        self
    }

    fn pay(&mut self, from: Address, wei: u64, call: &impl SolCall) -> Result<(), Failure> {
        self.harness.send(from, self.escrow, U256::from(if self.token.is_zero() { wei } else { 0 }), call).map(drop)
    }

    fn things(&mut self, from: Address, call: &impl SolCall) -> Result<(), Failure> {
        send(&mut self.harness, from, call).map(drop)
    }

    fn now(&self) -> u64 {
        self.harness.block().1
    }

    fn progress(&mut self) -> Progress {
        self.progress_of(1)
    }

    fn progress_of(&mut self, measurement: u64) -> Progress {
        self.harness.as_protocol(THINGS_ADDRESS, |frame| things::measurements::progress(frame, measurement)).unwrap()
    }

    /// Ends the current block, and starts one of `proposer` after some seconds.
    fn block_of(&mut self, proposer: Address, seconds: u64) {
        self.harness.run_scheduled_calls();
        self.harness.next_block(seconds);
        self.harness.evm.ctx.block.beneficiary = proposer;
        self.harness.as_protocol(THINGS_ADDRESS, things::advance_uptime).unwrap();
        self.harness.as_protocol(THINGS_ADDRESS, things::promote).unwrap();
    }

    fn block(&mut self, seconds: u64) {
        self.block_of(validator(self.harness.block().0), seconds);
    }

    #[track_caller]
    fn run_to(&mut self, stage: Stage) {
        while self.progress().stage != stage {
            assert!(self.now() < END + 10_000, "{:?}", self.progress());
            self.block(5);
        }
    }

    fn sign(&self, sequence: u64, time: u64, celsius: u8, latitude: u8) -> Message {
        let payload = format!(r#"{{"t":{celsius},"lat":{latitude},"lon":10}}"#).into_bytes().into();
        let (thing, mapping) = (self.terms.thing, self.terms.mappingId);
        let message =
            Message { thing, sequence, observedAtMs: time * 1_000, mappingId: mapping, payload, signature: [].into() };
        let signed = DeviceMessage::of(&message, 1, keccak256(&message.payload));
        Message { signature: self.tracker.sign(digest(&signed, DOMAIN)), ..message }
    }

    /// Returns all messages. Their sequence numbers span two words of the bitmap.
    fn messages(&self, warm: &[u64], arrival: u64) -> Vec<Message> {
        let (celsius, latitude) =
            (|index| if warm.contains(&index) { 12 } else { 8 }, |index| 59 + u8::from(index >= arrival));
        (0..READINGS).map(|index| self.sign(250 + index, time_of(index), celsius(index), latitude(index))).collect()
    }

    /// Publishes or commits messages, as a gateway does.
    fn submit(&mut self, messages: &[Message]) -> Result<(), Failure> {
        if self.visibility == Public {
            return self.things(RELAYER, &IThings::publishBatchCall { messages: messages.to_vec() });
        }
        let (stream, sequence, time) = (self.terms.thing, self.batches.len() as u64 + 1, self.now() * 1_000);
        let first = messages.iter().map(|message| message.observedAtMs).fold(time, u64::min).max(START * 1_000);
        let commit =
            IPrivateStreams::commitCall { stream, sequence, root: stream, count: 1, firstMs: first, lastMs: time };
        let batch = send(&mut self.harness, RELAYER, &commit)?;
        let private = |message: &Message| {
            let Message { thing, sequence, observedAtMs, mappingId, payload, signature } = message.clone();
            let signature = (thing, sequence, observedAtMs, mappingId, signature).abi_encode_packed().into();
            PrivateMessage { timeMs: time, mappingId, possibleDuplicate: false, payload, signature }
        };
        let header = send(&mut self.harness, RELAYER, &IPrivateStreams::batchOfCall { stream, batch })?;
        self.batches.push((header, messages.iter().map(private).collect()));
        Ok(())
    }

    /// Submits the statement of a node that has the batches that `has` accepts.
    fn state_from(&mut self, account: Address, has: impl Fn(u64) -> bool) {
        let mut assessor = self.harness.as_protocol(THINGS_ADDRESS, |frame| Assessor::load(frame, 1)).unwrap();
        for (header, messages) in self.batches.iter().filter(|(header, _)| has(header.number)) {
            messages.iter().for_each(|message| assessor.add(self.terms.source(), header, message.into()));
        }
        self.things(account, &abi::submitStatementCall { measurement: 1, statement: assessor.statement() }).unwrap();
    }

    /// Submits messages in the grace period, and runs to its end.
    fn deliver(&mut self, messages: &[Message]) {
        self.run_to(Stage::Grace);
        self.submit(messages).unwrap();
        self.run_to(if self.visibility == Public { Stage::Final } else { Stage::Stating });
    }

    /// Delivers messages, lets honest nodes state the outcome, and returns what the supplier has earned.
    fn settle(&mut self, messages: &[Message]) -> u64 {
        self.deliver(messages);
        if self.visibility == Private {
            [SUPPLIER, CUSTOMER].into_iter().for_each(|party| self.state_from(party, |_| true));
        }
        self.withdraw(SUPPLIER) - FEE
    }

    /// Withdraws an account's credit in ether, and returns the amount that it has received.
    fn withdraw(&mut self, account: Address) -> u64 {
        let before = self.harness.balance(account);
        self.pay(account, 0, &Agreement::withdrawCall { to: account }).unwrap();
        (self.harness.balance(account) - before).to()
    }

    fn withdraw_all(&mut self) -> [u64; 3] {
        [SUPPLIER, CUSTOMER, ARBITER].map(|account| self.withdraw(account))
    }
}

fn statement(exposed: u64) -> abi::submitStatementCall {
    abi::submitStatementCall { measurement: 1, statement: Outcome { exposedSeconds: exposed, ..Outcome::default() } }
}

fn reverted(error: impl alloy_sol_types::SolError) -> Result<(), Failure> {
    Err(Failure::Revert(error.abi_encode().into()))
}
