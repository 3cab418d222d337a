//! Checks that gateways can tell one message from another, where a quorum, a standby or an encrypted meter needs that.
use crate::{
    description::{mappings_of, merge, sources},
    mapping::MappingDefinition,
    plan::Plan,
};
use pervade_bindings::{CIPHER_TERM, INTERVAL_TERM, SENDER_TERM};
use pervade_rpc_types::{Part, ThingDescribing, TrustLevel, sentence};
use pervade_semantics::Format;
use serde_json::Value;

/// Checks each source of the description `draft` whose mapping is part of the request.
pub(crate) fn check(plan: &mut Plan<'_>, request: &ThingDescribing, draft: &Value) {
    let has_several = plan.result.gateways.len() > 1;
    let is_quorum = request.min_trust == Some(TrustLevel::Quorum);
    for (_, source) in sources(draft) {
        // A gateway dates the values of a controller, whose URLs are relative, by itself.
        let Some(url) = merge::source(source).map(|(url, _)| url).or(request.is_own.then_some("")) else { continue };
        let Some(is_dated) = mappings_of(source).iter().find_map(|id| plan.mappings.get(id)).map(reads_time) else {
            continue;
        };
        let form = &source["forms"][0];
        let drops_repeats = source["pervade:dropRepeats"] == true;
        // The uplinks of a LoRaWAN server have a frame counter.
        let is_unique = is_dated || !form[SENDER_TERM].is_null();

        // The gateways of an owner's own description reject a payload once it repeats.
        if has_several && is_quorum && !is_unique && !drops_repeats && !request.is_own {
            let message = sentence!(
                "The gateways cannot match these messages, because a quorum recognizes a message by its payload, but \
                 the mapping reads no timestamp. Map one, or use the gateways as standbys.{}",
                Part::hint(
                    " For standbys, pass --min-trust gateway. If each payload has an ID or counter, pass --drop-repeats."
                )
            );
            plan.refuse("quorum-without-time", message);
        }
        if source[CIPHER_TERM] == "wmbus" && !is_dated {
            let message = sentence!(
                "The mapping reads no time, so a recorded telegram can pass for a new one unless the meter uses security \
                 mode 7. Map the meter's time if it sends one."
            );
            plan.note("replayable-telegram", message);
        }
        // The gateways of a private stream divide its devices.
        if has_several && !is_quorum && !is_unique && !request.is_private {
            let message = sentence!(
                "The mapping reads no time. If the source drops different messages for each gateway, two equal payloads \
                 can count as one. Map a timestamp if the device sends one."
            );
            plan.note("standby-without-time", message);
        }
        let is_polled = (url.starts_with("http") || url.starts_with("coap")) && !form[INTERVAL_TERM].is_null();
        if is_polled && is_dated && !drops_repeats {
            let message = sentence!(
                "A reading has its own time, but each heartbeat publishes an unchanged response again. Queries \
                 count that reading once, but each copy costs gas.{}",
                Part::hint(" To publish it once, pass --drop-repeats.")
            );
            plan.note("polled-repeats", message);
        }
    }
}

fn reads_time(definition: &MappingDefinition) -> bool {
    let format = definition.mapping.format();
    let is_dated = matches!(format, Format::SenmlJson | Format::SenmlCbor | Format::Sparkplug | Format::Epcis);
    is_dated || serde_json::from_slice(&definition.program).is_ok_and(|program: Value| selects_time(&program))
}

fn selects_time(part: &Value) -> bool {
    match part {
        Value::Object(members) => {
            members.get("time").is_some_and(Value::is_object) || members.values().any(selects_time)
        }
        Value::Array(items) => items.iter().any(selects_time),
        _ => false,
    }
}
