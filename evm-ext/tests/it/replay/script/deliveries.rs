//! What a contract is owed: the order of its calls, whole messages, retries, and evaluation on credit.
use super::{
    devices::*,
    triggers::{create, leave, publish, published, trigger},
    *,
};
use pervade_contracts::IThings::*;

pub(super) fn record(chain: &mut Recorder) {
    let telemetry = Telemetry::define(chain);
    order(chain, telemetry);
    failures(chain, telemetry);
    credit(chain);
    operators(chain);
}

/// Returns a funded contract that has no triggers yet, and a thing that it may watch.
pub(super) fn watcher(chain: &mut Recorder, id: &str) -> (Actor, B256) {
    let contract = OWNER.through(chain.deploy(OWNER, &consumer_code(THINGS_ADDRESS)));
    let thing = sensor(chain, id);
    chain.send(OWNER, grant(thing, contract));
    chain.send(OWNER, fundCall { account: contract.address() }).value(ETHER);
    (contract, thing)
}

fn report(chain: &mut Recorder, thing: B256, telemetry: Telemetry, degrees: &[i8]) {
    let of = |value| message(chain, thing, telemetry.mapping, &format!(r#"{{"t":{value},"s":"fault"}}"#));
    let messages = degrees.iter().map(of).collect();
    chain.send(GATEWAYS[0], publishBatchCall { messages });
}

fn order(chain: &mut Recorder, telemetry: Telemetry) {
    let (owner, thing) = watcher(chain, "urn:ordered");
    let limit =
        Trigger { thing, model: telemetry.model, property: keccak256("urn:t"), ..trigger(TriggerKind::Threshold) };
    let on_text = Trigger { property: keccak256("urn:s"), ..limit.clone() };
    chain.send(owner, createTriggerCall { trigger: on_text }).gives("TriggerFault.NotNumeric");
    chain.send(owner, createMessageTriggerCall { trigger: limit.clone() }).gives("TriggerFault.NotOnMessages");

    let deleted = create(chain, owner, published(thing));
    chain.send(owner, createMessageTriggerCall { trigger: published(thing) });
    create(chain, owner, limit);
    report(chain, thing, telemetry, &[1, -2, 3, -4]);
    chain.send(owner, deleteTriggerCall { triggerId: deleted });
    chain.blocks(5);
}

fn failures(chain: &mut Recorder, telemetry: Telemetry) {
    let (owner, thing) = watcher(chain, "urn:failing");
    let failing = Trigger { action: REVERT.into(), ..published(thing) };
    let ids = [create(chain, owner, failing.clone()), chain.get(owner, createMessageTriggerCall { trigger: failing })];
    report(chain, thing, telemetry, &[1, 2]);
    chain.blocks(2);
    chain.wait(10);
    for id in ids {
        assert!(chain.get(OTHER, hasFailedCall { triggerId: id, number: 1 }));
        chain.send(OTHER, deliveryOfCall { triggerId: id });
        chain.send(OTHER, retryFiringCall { triggerId: id, number: 1 }).gives("NotAuthorized");
        chain.send(owner, retryFiringCall { triggerId: id, number: 3 }).gives("NotFailed");
        chain.send(owner, retryFiringCall { triggerId: id, number: 1 }).gives("FiringRetried");
        chain.block();
        chain.send(owner, skipFiringCall { triggerId: id, number: 1 }).gives("FiringSkipped");
        chain.blocks(2);
        chain.send(owner, deleteTriggerCall { triggerId: id });
    }
    chain.wait(40);
}

fn credit(chain: &mut Recorder) {
    let (owner, thing) = watcher(chain, "urn:credited");
    let id = create(chain, owner, published(thing));
    create(chain, owner, published(thing));
    // The first pause ends in time, and the second after the credit has.
    for seconds in [10, 30 * 86_400 + 1] {
        leave(chain, owner, U256::ZERO);
        publish(chain, thing, 2);
        leave(chain, owner, U256::ZERO);
        chain.wait(seconds);
        publish(chain, thing, 1);
        chain.send(OTHER, resumeTriggerCall { triggerId: id }).gives("Underfunded");
        chain.send(OTHER, fundCall { account: owner.address() }).value(ETHER);
        chain.blocks(3);
        chain.send(OTHER, resumeTriggerCall { triggerId: id });
    }
}

fn operators(chain: &mut Recorder) {
    let account = OTHER.address().create(7);
    chain.send(OTHER, claimOperatorCall { account, nonce: 8 }).gives("NotAuthorized");
    chain.send(OTHER, claimOperatorCall { account, nonce: 7 }).gives("OperatorSet");
    chain.send(consumer(0), setOperatorCall { operator: Address::ZERO }).gives("OperatorSet");
}
