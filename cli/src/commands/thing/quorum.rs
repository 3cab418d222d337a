//! Checks that gateways can tell one message from another, where a quorum, a standby or an encrypted meter needs that.
use super::{AddArgs, add::TrustLevel, print_field};
use crate::{CliError, commands::mapping::load};
use alloy_primitives::Address;
use pervade_semantics::Format;
use serde_json::Value;
use std::path::Path;

/// Requires a timestamp in the mapping, or the owner's word that equal payloads are the same message.
///
/// A description of the owner's own is not checked. Its gateways reject a payload once it repeats.
pub(super) fn check(args: &AddArgs, gateways: &[Address]) -> Result<(), CliError> {
    let is_quorum = args.min_trust == Some(TrustLevel::Quorum) && gateways.len() > 1;
    // The uplinks of a LoRaWAN server have a frame counter.
    let is_exempt = args.drop_repeats || args.description.is_some() || args.webhook.server().is_some();
    let Some(file) = args.mapping.as_deref().filter(|_| is_quorum && !is_exempt) else { return Ok(()) };
    if reads_time(file, args)? {
        return Ok(());
    }
    Err(CliError::Setting {
        setting: "min-trust",
        reason: "a quorum recognizes a message by its payload, but the mapping reads no timestamp. Map one, or pass \
                 --drop-repeats if each payload has an ID or counter. Otherwise use the gateways as standbys, with \
                 --min-trust gateway"
            .into(),
    })
}

/// Warns of what an M-Bus meter or a standby cannot guarantee if the mapping reads no time.
pub(super) fn warn_without_time(args: &AddArgs, gateways: &[Address]) {
    let is_wmbus = args.cipher.as_deref() == Some("wmbus");
    // The uplinks of a LoRaWAN server are unique, and the gateways of a private stream divide its devices.
    let has_standby = gateways.len() > 1
        && args.min_trust != Some(TrustLevel::Quorum)
        && args.webhook.server().is_none()
        && !args.private.private;
    let file = args.mapping.as_deref().filter(|_| is_wmbus || has_standby);
    if file.is_none_or(|file| reads_time(file, args).unwrap_or(true)) {
        return;
    }

    if is_wmbus {
        let warning = "the mapping reads no time, so a recorded telegram can pass for a new one unless the meter uses \
                       security mode 7. Map the meter's time if it sends one";
        print_field("warning", warning);
    }
    if has_standby {
        let warning = "the mapping reads no time. If the source drops different messages for each gateway, two equal \
                       payloads can count as one. Map a timestamp if the device sends one";
        print_field("warning", warning);
    }
}

/// Warns that each heartbeat of a polled URL repeats a reading that has its own timestamp.
pub(super) fn warn_of_polled_repeats(args: &AddArgs) {
    let is_polled = args.http.is_some() || args.coap.is_some() && args.plant.interval.is_some();
    let file = args.mapping.as_deref().filter(|_| is_polled && !args.drop_repeats);
    if file.is_some_and(|file| reads_time(file, args).unwrap_or(false)) {
        let warning = "each heartbeat publishes an unchanged response again, with its old timestamp, so sums and \
                       averages count that reading several times. To count it once, pass --drop-repeats";
        print_field("warning", warning);
    }
}

fn reads_time(file: &Path, args: &AddArgs) -> Result<bool, CliError> {
    let (mapping, program) = load(file, args.model.as_deref())?;
    let is_dated =
        matches!(mapping.format(), Format::SenmlJson | Format::SenmlCbor | Format::Sparkplug | Format::Epcis);
    Ok(is_dated || serde_json::from_slice(&program).is_ok_and(|program: Value| selects_time(&program)))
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
