//! Tests of triggers, with real messages, fees and system transactions. `tests/it/trigger_model` adds random histories.
mod backlogs;
mod binding;
mod cases;
mod costs;
mod counts;
mod delivery;
mod fleets;
mod histories;
mod kinds;
mod large_fleets;
mod limits;
mod messages;
mod model_revisions;
mod owed;
mod payments;
mod planning;
mod private;
mod quotas;
mod recording;
mod strays;
mod yards;

use super::{
    CONTRACT, OTHER, OTHER_CONTRACT, OWNER, RELAYER, gateway_attestation::sensor, harness, pay, send, trigger,
};
use alloy_primitives::{Address, B256, Bytes, I256, Log, U256, keccak256};
use alloy_sol_types::{SolCall, SolError, SolEvent};
use pervade_chainspec::params::{SEMANTICS_ADDRESS, THINGS_ADDRESS};
use pervade_contracts::{
    ISemantics::{self, ValueKind},
    IThings::{self, Firing, FiringKind, Trigger, TriggerKind, TriggerStatus, TrustLevel},
    ProtocolVersion,
};
use pervade_evm_ext::test_utils::{Failure, Harness, START};
use pervade_precompiles::things::next_due_time;

const BASE_FEE: u64 = 1_000;
/// The time from which readings are dated, in Unix seconds. It lies before the first block, so they can have any order.
const EPOCH: u64 = START - 100_000;
/// The initial balance of each contract at the precompile, in wei.
const FUNDS: u64 = 1 << 50;
/// The maximum cost of one call of an action, in wei.
const CALL_WEI: u64 = 624_000 * BASE_FEE;
const WATCH: u8 = 1 << 3;
const TEMPERATURE: &str = "urn:temperature";
const POSITION: &str = "urn:position";
/// Decodes `{"t": [[subject, degrees, ms], ...], "p": [[subject, latitude, longitude, ms], ...]}`.
const PROGRAM: &str = r#"{"observations": [
    {"property": "urn:temperature", "each": "$.t", "subject": "@[0]", "value": "@[1]",
     "time": {"path": "@[2]", "format": "unix-ms"}},
    {"property": "urn:position", "each": "$.p", "subject": "@[0]", "position": {"latitude": "@[1]", "longitude": "@[2]"},
     "time": {"path": "@[3]", "format": "unix-ms"}}]}"#;

/// Runs the scheduled calls of the current block, and returns the IDs of the triggers whose actions were called.
pub(super) fn run_scheduled(harness: &mut Harness) -> Vec<u64> {
    events::<IThings::Triggered>(&harness.run_scheduled_calls()).iter().map(|event| event.triggerId.to()).collect()
}

fn events<E: SolEvent>(logs: &[Log]) -> Vec<E> {
    logs.iter().filter_map(|log| E::decode_log_data(log).ok()).collect()
}

fn ms(second: u64) -> u64 {
    (EPOCH + second) * 1_000
}

fn int(number: i64) -> I256 {
    I256::try_from(number).unwrap()
}

fn position(latitude: f64, longitude: f64) -> I256 {
    let half = |degrees: f64| U256::from_be_slice(&((degrees * 1e7).round() as i128).to_be_bytes());
    I256::from_raw(half(latitude) << 128 | half(longitude))
}

/// Returns the values of firings in whole degrees.
fn degrees(firings: &[Firing]) -> Vec<i64> {
    assert!(firings.iter().all(|firing| firing.kind == FiringKind::Triggered && firing.exponent == -2), "{firings:?}");
    firings.iter().map(|firing| firing.value.as_i64() / 100).collect()
}

fn kinds(firings: &[Firing]) -> Vec<FiringKind> {
    firings.iter().map(|firing| firing.kind).collect()
}

/// Defines a model with a number and a position.
fn define_model(harness: &mut Harness, number: &str, exponent: i8) -> B256 {
    let property = |iri: &str, kind, exponent| ISemantics::Property {
        property: keccak256(iri),
        iri: iri.into(),
        kind,
        unit: String::new(),
        exponent,
        minimum: I256::MIN,
        maximum: I256::MAX,
    };
    let properties = vec![property(number, ValueKind::Number, exponent), property(POSITION, ValueKind::Position, -7)];
    let define = ISemantics::defineModelCall { iri: "urn:model".into(), properties };
    harness.send(OWNER, SEMANTICS_ADDRESS, U256::ZERO, &define).unwrap()
}

/// A chain with fees, two funded contracts, and a sensor that [`RELAYER`] serves and both contracts may watch.
struct World {
    harness: Harness,
    model: B256,
    mapping: B256,
    thing: B256,
    /// The time of the last reading of [`Self::report_new`], in seconds after [`EPOCH`].
    second: u64,
}

impl World {
    fn new() -> Self {
        Self::on(harness())
    }

    /// Returns a world with the rules of version 3, which stop a trigger as soon as its contract's funds run out.
    fn version_3() -> Self {
        Self::on(super::harness_of(ProtocolVersion::V3))
    }

    fn on(mut harness: Harness) -> Self {
        harness.evm.ctx.block.basefee = BASE_FEE;
        let thing = sensor(&mut harness, &[RELAYER], TrustLevel::Gateway);
        let model = define_model(&mut harness, TEMPERATURE, -2);
        let mut world = Self { harness, model, mapping: B256::ZERO, thing, second: 0 };
        world.mapping = world.define_mapping(PROGRAM);
        for contract in [CONTRACT, OTHER_CONTRACT] {
            world.grant(thing, contract, WATCH);
            world.fund(contract, FUNDS);
        }
        world
    }

    fn define_mapping(&mut self, program: &str) -> B256 {
        let program = program.as_bytes().to_vec().into();
        let define = ISemantics::defineMappingCall { model: self.model, format: ISemantics::Format::Json, program };
        let defined = self.harness.send(OWNER, SEMANTICS_ADDRESS, U256::ZERO, &define);
        defined.unwrap_or_else(|failure| panic!("{}", self.harness.explain(&failure)))
    }

    fn try_send<C: SolCall>(&mut self, from: Address, call: &C) -> Result<C::Return, Failure> {
        send(&mut self.harness, from, call)
    }

    #[track_caller]
    fn send<C: SolCall>(&mut self, from: Address, call: &C) -> C::Return {
        self.try_send(from, call).map_err(|failure| failure.reason()).unwrap()
    }

    #[track_caller]
    fn assert_reverts<C: SolCall>(&mut self, from: Address, call: &C, error: &impl SolError) {
        let failure = self.try_send(from, call).map(drop).expect_err(C::SIGNATURE);
        assert!(failure.is(error), "{}: {}", C::SIGNATURE, failure.reason());
    }

    fn grant(&mut self, thing: B256, consumer: Address, operations: u8) {
        self.send(OWNER, &IThings::grantCall { thing, consumer, operations, expiry: u64::MAX });
    }

    fn fund(&mut self, account: Address, wei: u64) {
        pay(&mut self.harness, OTHER, U256::from(wei), &IThings::fundCall { account }).unwrap();
    }

    /// Returns the free and the reserved balance.
    fn balance(&mut self, account: Address) -> (u64, u64) {
        let balance = self.send(OTHER, &IThings::balanceOfCall { account });
        (balance.free.to(), balance.reserved.to())
    }

    /// Withdraws all but `wei` of the free balance of [`CONTRACT`].
    fn leave_funds(&mut self, wei: u64) {
        let value = U256::from(self.balance(CONTRACT).0 - wei);
        self.send(CONTRACT, &IThings::withdrawCall { to: OTHER, value });
    }

    /// Returns a trigger on the sensor's temperature, with a limit of 8 degrees and a hysteresis of 1.
    fn on_temperature(&self, kind: TriggerKind) -> Trigger {
        let model = self.model;
        let property = keccak256(TEMPERATURE);
        Trigger { model, property, threshold: int(8), hysteresis: U256::ONE, ..self.on_thing(kind) }
    }

    fn on_thing(&self, kind: TriggerKind) -> Trigger {
        Trigger { thing: self.thing, maxFeePerGas: BASE_FEE.into(), ..trigger(kind) }
    }

    #[track_caller]
    fn create(&mut self, trigger: Trigger) -> U256 {
        self.send(CONTRACT, &IThings::createTriggerCall { trigger })
    }

    fn status(&mut self, id: U256) -> TriggerStatus {
        self.send(OTHER, &IThings::triggerOfCall { triggerId: id }).status
    }

    fn resume(&mut self, id: U256) {
        self.send(OTHER, &IThings::resumeTriggerCall { triggerId: id });
    }

    /// Registers a second thing, which is served and granted like the first.
    fn second_thing(&mut self) -> B256 {
        let device = super::Device::new(8);
        device.register(&mut self.harness);
        let thing = device.thing();
        self.send(OWNER, &IThings::assignGatewaysCall { thing, gateways: vec![RELAYER] });
        self.send(OWNER, &IThings::setMinTrustLevelCall { thing, minimum: TrustLevel::Gateway });
        self.grant(thing, CONTRACT, WATCH);
        thing
    }

    /// Registers a fleet with two instances that [`CONTRACT`] may watch.
    fn fleet(&mut self) -> (B256, [B256; 2]) {
        let fleet = super::fleets::fleet(&mut self.harness, &[RELAYER], TrustLevel::Gateway);
        self.grant(fleet, CONTRACT, WATCH);
        (fleet, ["1", "2"].map(|value| self.enroll(fleet, value)))
    }

    fn enroll(&mut self, fleet: B256, value: &str) -> B256 {
        super::fleets::enroll(&mut self.harness, OWNER, fleet, value).unwrap()
    }

    fn message(&self, thing: B256, payload: String) -> IThings::Message {
        let observed_at_ms = self.harness.block().1 * 1_000;
        let mapping = self.mapping;
        let signature = Bytes::new();
        IThings::Message {
            thing,
            sequence: 0,
            observedAtMs: observed_at_ms,
            mappingId: mapping,
            payload: payload.into_bytes().into(),
            signature,
        }
    }

    /// Returns a message with temperatures of one subject, given as seconds after [`EPOCH`] and degrees.
    fn temperatures(&self, thing: B256, subject: B256, readings: &[(u64, i64)]) -> IThings::Message {
        let rows = readings.iter().map(|(second, degrees)| format!(r#"["{subject}",{degrees},{}]"#, ms(*second)));
        self.message(thing, format!(r#"{{"t":[{}],"p":[]}}"#, rows.collect::<Vec<_>>().join(",")))
    }

    #[track_caller]
    fn publish(&mut self, messages: Vec<IThings::Message>) {
        let codes = self.send(RELAYER, &IThings::publishBatchCall { messages });
        assert!(codes.iter().all(|code| *code == 0), "{codes:?}");
    }

    /// Publishes one message with temperatures of the sensor itself.
    #[track_caller]
    fn report(&mut self, readings: &[(u64, i64)]) {
        self.report_of(self.thing, readings);
    }

    /// Publishes one message with this many temperatures, none of which repeats an earlier one of this function.
    #[track_caller]
    fn report_new(&mut self, count: u64) {
        let readings = Vec::from_iter((1..=count).map(|number| (self.second + number, 1)));
        self.second += count;
        self.report(&readings);
    }

    #[track_caller]
    fn report_of(&mut self, thing: B256, readings: &[(u64, i64)]) {
        self.publish(vec![self.temperatures(thing, thing, readings)]);
    }

    /// Returns a message with a position of a thing.
    fn fix(&self, thing: B256, second: u64, latitude: f64, longitude: f64) -> IThings::Message {
        self.message(thing, format!(r#"{{"t":[],"p":[["{thing}",{latitude:.7},{longitude:.7},{}]]}}"#, ms(second)))
    }

    /// Publishes a position of a thing, and returns the calls in the same block.
    fn move_to(&mut self, thing: B256, second: u64, latitude: f64, longitude: f64) -> Vec<Firing> {
        self.publish(vec![self.fix(thing, second, latitude, longitude)]);
        self.deliver()
    }

    /// Runs the end-of-block phase, and returns the arguments of the actions.
    fn deliver(&mut self) -> Vec<Firing> {
        events::<IThings::Triggered>(&self.harness.run_scheduled_calls())
            .into_iter()
            .map(|event| event.firing)
            .collect()
    }

    /// Runs a block without user transactions, `seconds` after the current one.
    fn wait(&mut self, seconds: u64) -> Vec<Firing> {
        self.harness.start_block(seconds);
        self.deliver()
    }

    /// Returns whether no call or timer is scheduled for any time.
    fn is_idle(&mut self) -> bool {
        self.harness.as_protocol(THINGS_ADDRESS, next_due_time).unwrap().is_none()
    }
}
