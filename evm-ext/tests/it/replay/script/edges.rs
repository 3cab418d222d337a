//! Triggers at the edges of their periods, their areas, their funds and the limits of a block.
use super::{
    devices::*,
    triggers::{create, leave, position, publish, published, trigger},
    *,
};
use pervade_contracts::IThings::{TriggerKind::*, *};

pub(super) fn record(chain: &mut Recorder) {
    finish_recovery(chain);
    let telemetry = Telemetry::define(chain);
    chain.send(OWNER, fundCall { account: consumer(0).address() }).value(ETHER * uint(10));
    periods(chain, telemetry);
    areas(chain, telemetry);
    funds(chain);
    crowd(chain);
}

fn periods(chain: &mut Recorder, Telemetry { model, mapping }: Telemetry) {
    let thing = sensor(chain, "urn:period");
    let now = chain.now;
    create(chain, consumer(0), Trigger { startTime: now - 20, endTime: now - 10, ..published(thing) });
    for age_ms in [20_001, 20_000, 10_001, 10_000] {
        let message = Message { observedAtMs: now * 1_000 - age_ms, ..message(chain, thing, B256::ZERO, "") };
        chain.send(GATEWAYS[0], publishCall { message });
    }
    // The first reading names another subject than the thing, once before the deadline and once after it.
    for duration in [5, 20] {
        create(
            chain,
            consumer(0),
            Trigger { thing, model, property: keccak256("urn:t"), duration, ..trigger(Silence) },
        );
    }
    chain.wait(5);
    for payload in [r#"{"t":1,"id":"probe"}"#, r#"{"t":1}"#] {
        chain.block();
        chain.send(GATEWAYS[0], publishCall { message: message(chain, thing, mapping, payload) });
        run(chain, 20);
    }
    chain.send(OWNER, retireCall { thing });
}

/// Finds the last position before a geofence clears, along rays in several places. This pins the geometry to a centimeter.
fn areas(chain: &mut Recorder, Telemetry { model, mapping }: Telemetry) {
    let thing = sensor(chain, "urn:wandering");
    let triangle = &[(-4_000, -4_000), (-4_000, 4_000), (4_000, 0)][..];
    for ((latitude, longitude), corners, (north, east)) in [
        ((0, 0), &[(0, 0)][..], (1, 1)),
        ((450_000_000, 900_000_000), &[(0, 0)], (-1, 1)),
        ((-600_000_000, 1_800_000_000), &[(0, 0)], (1, -1)),
        ((800_000_000, -1_350_000_000), &[(0, 0)], (1, 1)),
        ((100_000_000, 1_799_900_000), triangle, (1, 0)),
        ((-700_000_000, 5), triangle, (1, 1)),
        ((0, 0), triangle, (-1, 0)),
    ] {
        let area = corners.iter().map(|(north, east)| position(latitude + north, longitude + east)).collect();
        let fence = Trigger { thing, model, area, radiusMeters: 70, hysteresis: uint(30), ..trigger(Geofence) };
        let id = create(chain, consumer(0), fence);
        let mut inside = 0;
        let mut outside = 1 << 14;
        while outside - inside > 1 {
            let middle = (inside + outside) / 2;
            let messages = [0, middle].map(|steps| {
                let payload =
                    format!(r#"{{"lat":{}e-7,"lon":{}e-7}}"#, latitude + steps * north, longitude + steps * east);
                message(chain, thing, mapping, &payload)
            });
            chain.send(GATEWAYS[0], publishBatchCall { messages: messages.to_vec() });
            let has_cleared = chain.block().iter().any(|effects| effects.to_string().contains("FiringKind.Cleared"));
            *if has_cleared { &mut outside } else { &mut inside } = middle;
        }
        assert!(0 < inside && outside < 1 << 14, "the edge at {latitude}, {longitude} is outside the search");
        chain.send(consumer(0), deleteTriggerCall { triggerId: id });
    }
}

/// Lets the funds suffice for evaluation, but not for all of the calls.
fn funds(chain: &mut Recorder) {
    let owner = consumer(7);
    let thing = sensor(chain, "urn:underfunded");
    chain.send(OWNER, grant(thing, owner));
    let call_wei = U256::from(2_524_000 * chain.base_fee());
    let costly = |trigger| Trigger { action: USE_ALL_GAS.into(), actionGas: 2_000_000, ..trigger };
    let at_time = Trigger { startTime: chain.now + 100, ..trigger(AtTime) };
    for trigger in [
        published(thing),
        Trigger { maxFirings: 2, ..published(thing) },
        Trigger { maxFirings: 4, ..published(thing) },
        at_time,
    ] {
        // The fee cap is so low that the deposit cannot pay for further calls.
        chain.send(OWNER, fundCall { account: owner.address() }).value(ETHER);
        let id = create(chain, owner, Trigger { maxFeePerGas: chain.base_fee(), ..costly(trigger.clone()) });
        leave(chain, owner, if trigger.kind == AtTime { U256::ZERO } else { call_wei * uint(3) / uint(2) });
        publish(chain, thing, 4);
        chain.blocks(3);
        chain.send(OTHER, resumeTriggerCall { triggerId: id }).any();
        chain.send(OTHER, triggerOfCall { triggerId: id });
        if trigger.kind != AtTime {
            chain.send(owner, deleteTriggerCall { triggerId: id });
        }
    }
    run(chain, 100);
    chain.block();
    // A timer that cannot be paid for is checked on credit.
    chain.send(OWNER, fundCall { account: owner.address() }).value(ETHER);
    let id = create(chain, owner, Trigger { thing, duration: 5, maxFirings: 1, ..trigger(Silence) });
    leave(chain, owner, U256::ZERO);
    chain.wait(5);
    chain.block();
    chain.send(OTHER, resumeTriggerCall { triggerId: id }).value(ETHER).gives("TriggerEnded");
    chain.wait(5);
    chain.block();
}

/// Creates more triggers than a block checks the timers of, and than a transaction can load.
fn crowd(chain: &mut Recorder) {
    // This contract forwards each call 32 times.
    let repeater =
        OWNER.through(chain.deploy(OWNER, &hex!("365f5f37 6020 5b 5f5f365f5f617101 5af150 60019003 80600657 00")));
    let fleet = fleet(chain, "urn:crowd:{{N}}");
    let end = chain.now + 5;
    let names: Vec<_> = (0..56).map(|number| number.to_string()).collect();
    let mut things = chain.get(OWNER, enrollment(fleet, &names.iter().map(String::as_str).collect::<Vec<_>>()));
    things.sort_unstable();
    chain.send(OWNER, grant(fleet, repeater));
    chain.send(OWNER, fundCall { account: repeater.address() }).value(ETHER * uint(100));
    for thing in &things {
        let trigger = Trigger { thing: *thing, duration: 5, endTime: end, ..trigger(Silence) };
        chain.send(repeater, createTriggerCall { trigger });
        chain.block();
    }
    chain.now = end;
    chain.blocks(2);
    let messages = things.iter().map(|thing| message(chain, *thing, B256::ZERO, "")).collect();
    chain.send(GATEWAYS[0], publishBatchCall { messages }).gives("failed");
    publish(chain, things[55], 1);
}
