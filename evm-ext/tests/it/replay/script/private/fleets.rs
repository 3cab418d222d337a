//! The options of a fleet, its shared watermark and the resolution of its `Silence` triggers.
use super::*;
use pervade_contracts::{ISemantics, OPTION_NO_LATEST, OPTION_URGENT};

pub(in crate::replay::script) fn record(chain: &mut Recorder) {
    let Telemetry { model, mapping } = Telemetry::define(chain);
    let (thing, property) = (fleet(chain, "urn:room:{{N}}"), alloy_primitives::keccak256("urn:n4"));
    let rooms = chain.get(OWNER, enrollment(thing, &["a", "b"]));
    chain.send(OWNER, fund(consumer(0))).value(ETHER);
    chain.send(OWNER, IThings::setOptionsCall { thing, options: OPTION_NO_LATEST });
    chain.send(OWNER, IThings::setOptionsCall { thing, options: OPTION_URGENT }).gives("InvalidOptions");
    assert_eq!(chain.get(OTHER, IThings::optionsOfCall { thing: rooms[0] }), OPTION_NO_LATEST);
    for kind in [IThings::TriggerKind::Threshold, IThings::TriggerKind::Silence] {
        let (comparison, base) = (IThings::Comparison::Greater, triggers::trigger(kind));
        triggers::create(
            chain,
            consumer(0),
            IThings::Trigger { thing, model, property, comparison, duration: 480, interval: 60, ..base },
        );
    }
    for (room, age_ms, value) in [(0, 9, 0), (0, 7, 0), (1, 5, 0), (0, 6, 1), (0, 4, 1), (1, 3, 1)] {
        let mut message = message(chain, rooms[room], mapping, &format!(r#"{{"n":{value}}}"#));
        message.observedAtMs -= age_ms;
        chain.send(GATEWAY, IThings::publishCall { message });
    }
    chain
        .send(OTHER, ISemantics::latestCall { source: rooms[0], subject: rooms[0], model, property })
        .gives("LatestNotStored");
    run(chain, 620);
}
