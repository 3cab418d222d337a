//! Benchmark cases for whole messages, failed firings and operators.
//!
//! A block delivers what its transactions have queued. A case that queues firings therefore ends by deleting its trigger,
//! so that no action is measured with it.
use super::{
    GasCase,
    bench_chain::{GasBench, StorageLoop},
    database::bytes,
    fleets::{encoded, registration},
    private::next_trigger,
    things::FEE_MAX,
};
use alloy_primitives::{Address, B256, Bytes, U256};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{
    IThings::{self, Trigger, TriggerKind, TrustLevel},
    fleet::instance_name,
    thing_name,
};

/// The number of devices in each fleet, and so of the firings of its trigger.
const DEVICES: u64 = 64;
const CALLS_PER_TRANSACTION: usize = 16;

/// A fleet that the caller owns and serves.
struct Fleet {
    name: B256,
    devices: Vec<B256>,
}

impl Fleet {
    fn register(bench: &mut GasBench) -> eyre::Result<Self> {
        // Each fleet gets a trigger, so that trigger's ID is a number that no other fleet has.
        let register = registration(1_000 + next_trigger(bench)?.to::<usize>());
        let name = thing_name(bench.caller, &register.id);
        let values = Vec::from_iter((0..DEVICES).map(|number| number.to_string()));
        let instances = values.iter().map(|value| vec![value.clone()]).collect();
        let calls = [
            encoded(&register),
            encoded(&IThings::assignGatewaysCall { thing: name, gateways: vec![bench.caller] }),
            encoded(&IThings::setMinTrustLevelCall { thing: name, minimum: TrustLevel::Gateway }),
            encoded(&IThings::grantCall { thing: name, consumer: bench.caller, operations: 8, expiry: u64::MAX }),
            encoded(&IThings::enrollCall { fleet: name, instances }),
        ];
        bench.call(THINGS_ADDRESS, &calls, 1)?;
        let devices = values.iter().map(|value| instance_name(name, &register.id.replace("{{N}}", value))).collect();
        Ok(Self { name, devices })
    }

    /// Creates a trigger on the fleet, and returns its ID.
    fn watch(&self, bench: &mut GasBench, takes_messages: bool) -> eyre::Result<U256> {
        let id = next_trigger(bench)?;
        let trigger = failing(self.name);
        let create = match takes_messages {
            true => encoded(&IThings::createMessageTriggerCall { trigger }),
            false => encoded(&IThings::createTriggerCall { trigger }),
        };
        bench.call(THINGS_ADDRESS, &[create], 1)?;
        Ok(id)
    }

    /// Returns the calls that publish one message of each device.
    fn publications(&self) -> impl Iterator<Item = Bytes> {
        self.devices.iter().map(|thing| {
            let message =
                IThings::Message { thing: *thing, observedAtMs: 1, payload: bytes(1, 32), ..Default::default() };
            encoded(&IThings::publishCall { message })
        })
    }
}

/// Returns a trigger whose action always runs out of gas.
fn failing(thing: B256) -> Trigger {
    Trigger { thing, ..Trigger::new(TriggerKind::Published, [1; 4], 1, FEE_MAX) }
}

fn case(function: &'static str, input: &str, against: StorageLoop, calls: impl Iterator<Item = Bytes>) -> GasCase {
    GasCase::new(function, input, against, THINGS_ADDRESS).calls(CALLS_PER_TRANSACTION, calls)
}

fn deletion(id: U256) -> [Bytes; 1] {
    [encoded(&IThings::deleteTriggerCall { triggerId: id })]
}

pub(super) fn cases(bench: &mut GasBench) -> eyre::Result<Vec<GasCase>> {
    bench.fund_caller()?;
    let mut cases = Vec::new();
    let retry: fn(U256, u64) -> Bytes = |id, number| encoded(&IThings::retryFiringCall { triggerId: id, number });
    let skip: fn(U256, u64) -> Bytes = |id, number| encoded(&IThings::skipFiringCall { triggerId: id, number });
    for (function, call) in [("things.retryFiring", retry), ("things.skipFiring", skip)] {
        for (input, takes_messages) in [("firing", false), ("whole message", true)] {
            let fleet = Fleet::register(bench)?;
            let id = fleet.watch(bench, takes_messages)?;
            let calls = (1..=DEVICES).map(|number| call(id, number)).chain(deletion(id));
            cases.push(case(function, input, StorageLoop::Overwrite, calls).before(fleet.publications()));
        }
    }

    let fleet = Fleet::register(bench)?;
    let id = fleet.watch(bench, false)?;
    let has_failed = (1..=DEVICES).map(|number| encoded(&IThings::hasFailedCall { triggerId: id, number }));
    cases.push(case("things.hasFailed", "", StorageLoop::Load, has_failed).before(fleet.publications()));
    let delivery_of = (0..400).map(|_| encoded(&IThings::deliveryOfCall { triggerId: id }));
    cases.push(case("things.deliveryOf", "", StorageLoop::Load, delivery_of));

    let fleet = Fleet::register(bench)?;
    let id = fleet.watch(bench, true)?;
    let publications = fleet.publications().chain(deletion(id));
    cases.push(case("things.publish", "to a trigger on whole messages", StorageLoop::Fill, publications));
    let creations = fleet.devices.iter().map(|thing| IThings::createMessageTriggerCall { trigger: failing(*thing) });
    cases.push(case("things.createMessageTrigger", "", StorageLoop::Fill, creations.map(|call| encoded(&call))));

    cases.extend(operators(bench.caller));
    Ok(cases)
}

fn operators(caller: Address) -> [GasCase; 2] {
    let set = (0..400).map(|nonce| encoded(&IThings::setOperatorCall { operator: caller.create(nonce) }));
    let claim = (0..400).map(|nonce| encoded(&IThings::claimOperatorCall { account: caller.create(nonce), nonce }));
    [
        case("things.setOperator", "", StorageLoop::Overwrite, set),
        case("things.claimOperator", "", StorageLoop::Fill, claim),
    ]
}
