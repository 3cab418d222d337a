//! The validation and the life cycle of triggers, the evaluation budget, and the queue of scheduled calls.
use super::{devices::*, *};
use alloy_primitives::TxKind;
use pervade_contracts::{
    IThings::{TriggerKind::*, *},
    thing_name,
};

pub(super) fn trigger(kind: TriggerKind) -> Trigger {
    Trigger::new(kind, SUCCEED, 50_000, MAX_FEE)
}

#[track_caller]
pub(super) fn create(chain: &mut Recorder, owner: Actor, trigger: Trigger) -> U256 {
    chain.get(owner, createTriggerCall { trigger })
}

/// Packs a position that is given in units of 1e-7 degrees.
pub(super) fn position(latitude: i64, longitude: i64) -> I256 {
    I256::from_raw(U256::from_be_slice(&[latitude, longitude].map(|half| i128::from(half).to_be_bytes()).concat()))
}

pub(super) fn published(thing: B256) -> Trigger {
    Trigger { thing, ..trigger(Published) }
}

pub(super) fn publish(chain: &mut Recorder, thing: B256, count: usize) {
    chain.send(GATEWAYS[0], publishBatchCall { messages: vec![message(chain, thing, B256::ZERO, "on"); count] });
}

/// Withdraws all but `wei` of the free balance of a contract.
pub(super) fn leave(chain: &mut Recorder, contract: Actor, wei: U256) {
    chain.block();
    let value = chain.get(OTHER, balanceOfCall { account: contract.address() }).free - wei;
    chain.send(contract, withdrawCall { to: OWNER.address(), value });
}

pub(super) fn record(chain: &mut Recorder) {
    for number in 0..8 {
        chain.send(OWNER, fundCall { account: consumer(number).address() }).value(ETHER * uint(10));
    }
    validation(chain);
    suspension(chain);
    notices(chain);
    places(chain);
    budget(chain);
    senders(chain);
    yard(chain);
    congestion(chain);
}

fn validation(chain: &mut Recorder) {
    let owner = consumer(0);
    let thing = sensor(chain, "urn:validated");
    let area = vec![position(0, 0)];
    let valid = Trigger { property: word(1), area, radiusMeters: 1, minReadings: 1, interval: 1, ..published(thing) };
    let with = |change: &dyn Fn(&mut Trigger)| {
        let mut trigger = valid.clone();
        change(&mut trigger);
        createTriggerCall { trigger }
    };
    let id = chain.get(owner, with(&|_| {}));
    chain.send(OTHER, triggerDepositCall { trigger: valid.clone() });
    chain.send(OWNER, with(&|_| {})).gives("CallerIsNotContract");
    chain.send(consumer(1), with(&|_| {})).gives("NotAuthorized");
    let limits: [(&str, usize, fn(&mut Trigger, u32)); 6] = [
        ("Limit.CallbackGas", 2_000_000, |trigger, gas| trigger.actionGas = gas),
        ("Limit.PendingFirings", 65_536, |trigger, count| trigger.maxPending = count),
        ("Limit.MinReadings", 65_535, |trigger, count| (trigger.kind, trigger.minReadings) = (Sustained, count)),
        ("Limit.RadiusMeters", 100_000, |trigger, meters| (trigger.kind, trigger.radiusMeters) = (Geofence, meters)),
        ("Limit.RadiusMeters", 100_000, |trigger, meters| {
            (trigger.kind, trigger.hysteresis) = (Geofence, U256::from(meters))
        }),
        ("Limit.PolygonVertices", 16, |trigger, count| {
            trigger.kind = Geofence;
            trigger.area = (0..i64::from(count)).map(|east| position(east % 2, east)).collect();
        }),
    ];
    for (name, max, change) in limits {
        chain.limit(owner, name, max, |number| with(&|trigger| change(trigger, number as u32)));
    }
    chain.limit(owner, "TriggerFault.TimeOutOfRange", (1 << 37) - 1, |time| {
        with(&|trigger| trigger.startTime = time as u64)
    });
    chain.limit(owner, "TriggerFault.InvalidArea", 900_000_000, |north| {
        with(&|trigger| (trigger.kind, trigger.area) = (Geofence, vec![position(north as i64, 0)]))
    });
    chain.limit(owner, "TriggerFault.InvalidArea", 1_799_999_999, |east| {
        with(&|trigger| {
            (trigger.kind, trigger.area) =
                (Geofence, vec![position(9, 0), position(0, -900_000_000), position(0, east as i64 - 900_000_000)])
        })
    });
    let faults: [(&str, fn(&mut Trigger)); 11] = [
        ("TriggerFault.MissingAction", |trigger| trigger.actionGas = 0),
        ("TriggerFault.MissingAction", |trigger| trigger.action = [0; 4].into()),
        ("TriggerFault.MissingInterval", |trigger| (trigger.kind, trigger.interval) = (Every, 0)),
        ("TriggerFault.SameThing", |trigger| (trigger.kind, trigger.otherThing) = (Colocated, trigger.thing)),
        ("TriggerFault.MissingProperty", |trigger| (trigger.kind, trigger.property) = (Threshold, B256::ZERO)),
        ("TriggerFault.HysteresisTooLarge", |trigger| trigger.hysteresis = U256::ONE << 255),
        ("TriggerFault.MissingDuration", |trigger| trigger.kind = Silence),
        ("TriggerFault.MissingDuration", |trigger| (trigger.kind, trigger.minReadings) = (Sustained, 0)),
        ("TriggerFault.InvalidPeriod", |trigger| (trigger.startTime, trigger.endTime) = (5, 5)),
        ("TriggerFault.InvalidArea", |trigger| (trigger.kind, trigger.radiusMeters) = (Geofence, 0)),
        ("TriggerFault.FeeCapTooLow", |trigger| trigger.maxFeePerGas = 999_999),
    ];
    for (fault, change) in faults {
        chain.send(owner, with(&change)).gives(fault);
    }
    chain.send(OTHER, triggerOfCall { triggerId: uint(9_999) }).gives("UnknownTrigger");
    chain.send(OTHER, resumeTriggerCall { triggerId: id }).gives("TriggerNotSuspended");
    chain.send(OTHER, deleteTriggerCall { triggerId: id }).gives("NotAuthorized");
    chain.send(OWNER, deleteTriggerCall { triggerId: id });
    chain.send(OWNER, deleteTriggerCall { triggerId: id }).gives("TriggerEnded");
    chain.send(OTHER, resumeTriggerCall { triggerId: id }).gives("TriggerEnded");
    chain.send(OWNER, retireCall { thing });
    chain.blocks(2);
}

fn suspension(chain: &mut Recorder) {
    let owner = consumer(2);
    let thing = sensor(chain, "urn:suspended");
    chain.send(OWNER, grant(thing, owner));
    let every = Trigger { startTime: chain.now, interval: 10, maxFirings: 6, ..trigger(Every) };
    let ids = [published(thing), Trigger { thing, duration: 10, ..trigger(Silence) }, every];
    let ids = ids.map(|trigger| create(chain, owner, trigger));
    leave(chain, owner, U256::ZERO);
    publish(chain, thing, 2);
    chain.wait(25);
    publish(chain, thing, 1);
    chain.wait(5);
    for id in ids {
        chain.send(OTHER, resumeTriggerCall { triggerId: id }).value(ETHER).any();
    }
    chain.wait(10);
    chain.block();
    chain.send(OWNER, grantCall { operations: 7, ..grant(thing, owner) }).gives("SuspensionReason.NotAuthorized");
    chain.send(OTHER, resumeTriggerCall { triggerId: ids[0] }).gives("NotAuthorized");
    chain.send(OWNER, setMinTrustLevelCall { thing, minimum: TrustLevel::Gateway });
    publish(chain, thing, 4);
    chain.send(OWNER, grantBindingCall { thing, consumer: owner.address(), operations: 8, expiry: chain.now + 5 });
    chain.send(OTHER, resumeTriggerCall { triggerId: ids[0] });
    chain.send(OWNER, deleteTriggerCall { triggerId: ids[0] }).gives("Bound");
    // The grant expires without a transaction.
    chain.wait(6);
    publish(chain, thing, 1);
    chain.block();
    chain.send(OWNER, retireCall { thing });
    chain.send(owner, deleteTriggerCall { triggerId: ids[2] });
}

fn notices(chain: &mut Recorder) {
    let owner = consumer(0);
    let id = "urn:notified:{{N}}";
    let fleet = fleet(chain, id);
    let instances = chain.get(OWNER, enrollment(fleet, &["1", "2"]));
    for (thing, action, capacity) in [(fleet, SUCCEED, 2), (instances[0], REVERT, 1), (instances[1], USE_ALL_GAS, 0)] {
        create(chain, owner, Trigger { action: action.into(), maxPending: capacity, ..published(thing) });
    }
    publish(chain, instances[0], 5);
    chain.send(OWNER, updateCall { thing: fleet, description: thing_model(id) });
    chain.blocks(2);
    publish(chain, instances[0], 5);
    chain.block();
    chain.send(OWNER, grantCall { operations: 0, ..grant(instances[0], owner) });
    instances.iter().for_each(|thing| publish(chain, *thing, 1));
    chain.block();
    chain.send(OWNER, offerTransferCall { thing: fleet, to: OTHER.address() });
    chain.send(OTHER, acceptTransferCall { thing: fleet, offer: 1, description: thing_model(id) });
    chain.blocks(2);
}

/// Fills the places on a thing, of which each account gets half of what is left.
fn places(chain: &mut Recorder) {
    let thing = sensor(chain, "urn:crowded");
    for (number, share) in (0..).zip([32, 16, 8, 4, 2, 1, 1]) {
        chain.send(OWNER, grant(thing, consumer(number)));
        for _ in 0..share {
            chain.send(consumer(number), createTriggerCall { trigger: published(thing) });
        }
        chain.send(consumer(number), createTriggerCall { trigger: published(thing) }).gives("Limit.ThingTriggers");
    }
    chain.send(OWNER, retireCall { thing });
    chain.blocks(3);
}

/// Exceeds the evaluation budget and the credit with batches, and the budget with one message. Delivers the queue of
/// one of the triggers.
fn budget(chain: &mut Recorder) {
    let owner = consumer(0);
    let thing = sensor(chain, "urn:busy");
    let first = create(chain, owner, published(thing));
    for _ in 1..32 {
        chain.send(owner, createMessageTriggerCall { trigger: published(thing) });
    }
    let messages = vec![message(chain, thing, B256::ZERO, ""); 100];
    chain.send(GATEWAYS[0], publishBatchCall { messages }).gives("failed");
    leave(chain, owner, U256::ZERO);
    publish(chain, thing, 30);
    chain.send(OWNER, fundCall { account: owner.address() }).value(ETHER * uint(10));
    for offset in 1..32 {
        chain.send(owner, deleteTriggerCall { triggerId: first + uint(offset) });
    }

    // Each of 31 triggers takes a new slot for each of 128 subjects.
    let Telemetry { model, .. } = Telemetry::define(chain);
    let program = r#"{"observations":[{"property":"urn:t","each":"$","value":"@[0]","subject":{"part":"@[1]"}}]}"#;
    let mapping = define_mapping(chain, model, pervade_contracts::ISemantics::Format::Json, program);
    for _ in 1..32 {
        let trigger = Trigger { model, property: keccak256("urn:t"), ..published(thing) };
        chain.send(owner, createTriggerCall { trigger });
    }
    let rows = Vec::from_iter((0..128).map(|part| format!(r#"[1,"{part}"]"#)));
    let message = message(chain, thing, mapping, &format!("[{}]", rows.join(",")));
    chain.send(GATEWAYS[0], publishCall { message }).gives("MessagesSkipped");
    for offset in 32..63 {
        chain.send(owner, deleteTriggerCall { triggerId: first + uint(offset) });
    }
    chain.blocks(2);
    publish(chain, thing, 1);
    chain.blocks(2);
    chain.send(owner, deleteTriggerCall { triggerId: first });
}

/// Submits the signed messages of several things from senders that do and do not get the separate budget.
fn senders(chain: &mut Recorder) {
    let key = Key { kind: KeyType::Secp256k1, seed: 54 };
    let things = [0, 1, 2, 3].map(|number| {
        let id = format!("urn:relayed:{number}");
        chain.send(OWNER, keyed_registration(chain, &id, key));
        let thing = serve(chain, thing_name(OWNER.address(), &id));
        chain.send(consumer(0), createTriggerCall { trigger: Trigger { maxFirings: 2, ..published(thing) } });
        chain.send(consumer(0), createTriggerCall { trigger: Trigger { mappingId: word(9), ..published(thing) } });
        thing
    });
    let mut sequence = 0;
    let mut relay = |chain: &mut Recorder, sender, things: &[B256]| {
        sequence += 1;
        let messages = things
            .iter()
            .map(|thing| signed(chain, key, Message { sequence, ..message(chain, *thing, B256::ZERO, "") }));
        chain.send(sender, publishBatchCall { messages: messages.collect() });
    };
    for sender in [OWNER, GATEWAYS[0], OTHER, consumer(1)] {
        relay(chain, sender, &things);
    }
    relay(chain, OTHER, &things[..1]);
    // At some length of the lists, the gateway starts to pay for checking them.
    for count in [16, 24, 32, 63] {
        for thing in things {
            let gateways = (0..count).map(unused_address).chain([GATEWAYS[0].address()]).collect();
            chain.send(OWNER, assignGatewaysCall { thing, gateways });
        }
        relay(chain, GATEWAYS[0], &things);
    }
    chain.blocks(2);
}

/// Lets a forklift pass silent instances, until their positions are too old. A full queue and a lack of funds interrupt it.
fn yard(chain: &mut Recorder) {
    let owner = consumer(7);
    let mapping = Telemetry::define(chain).mapping;
    let fleet = fleet(chain, "urn:parked:{{N}}");
    let forklift = sensor(chain, "urn:forklift");
    let instances = chain.get(OWNER, enrollment(fleet, &["1", "2", "3", "4"]));
    for thing in [fleet, forklift] {
        chain.send(OWNER, grant(thing, owner));
    }
    let pair = Trigger { thing: fleet, otherThing: forklift, radiusMeters: 50, interval: 600, ..trigger(Colocated) };
    for trigger in [pair.clone(), Trigger { maxPending: 1, ..pair }] {
        create(chain, owner, trigger);
    }
    let drive = |chain: &mut Recorder, thing, latitudes: &[u8]| {
        let at = |north| message(chain, thing, mapping, &format!(r#"{{"lat":{north},"lon":0}}"#));
        let messages = latitudes.iter().map(at).collect();
        chain.send(GATEWAYS[0], publishBatchCall { messages });
    };
    for instance in &instances {
        drive(chain, *instance, &[1]);
    }
    drive(chain, forklift, &[2, 1]);
    chain.send(OWNER, grantCall { operations: 0, ..grant(instances[1], owner) });
    chain.send(OWNER, retireCall { thing: instances[2] });
    chain.wait(2);
    chain.blocks(2);
    drive(chain, forklift, &[2, 1].repeat(6));
    chain.blocks(4);
    leave(chain, owner, U256::ZERO);
    drive(chain, forklift, &[2]);
    chain.block();
    chain.send(OTHER, fundCall { account: owner.address() }).value(ETHER);
    for seconds in [1, 600] {
        chain.wait(seconds);
        drive(chain, forklift, &[2, 1]);
    }
    chain.send(OWNER, retireCall { thing: forklift });
    chain.blocks(2);
}

/// Schedules more calls than blocks hold, for payers whose fee caps differ, while the base fee rises and falls.
fn congestion(chain: &mut Recorder) {
    let thing = sensor(chain, "urn:congested");
    let base_fee = chain.base_fee();
    for (number, cap) in [(3, MAX_FEE), (4, MAX_FEE), (5, base_fee * 5 / 4), (6, base_fee)] {
        chain.send(OWNER, grant(thing, consumer(number)));
        let large = |trigger| Trigger { actionGas: 2_000_000, maxFeePerGas: cap, ..trigger };
        create(chain, consumer(number), large(published(thing)));
        for delay in [1, 1, 2, 300, 70_000] {
            let trigger = large(Trigger { startTime: chain.now + delay, ..trigger(AtTime) });
            chain.send(consumer(number), createTriggerCall { trigger });
        }
    }
    publish(chain, thing, 16);
    for second in 0..16 {
        if second == 7 {
            publish(chain, thing, 4);
            for _ in 0..5 {
                chain.transact(OTHER, TxKind::Create, vec![0xfe]).gas(100_000_000).gives("failed");
            }
        }
        chain.wait(1);
    }
    for _ in 0..4 {
        chain.wait(1);
    }
    chain.wait(70_000);
}
