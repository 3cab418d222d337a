//! Checks that gateways can tell one message from another, where a quorum or an encrypted meter needs that.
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

/// Warns if an M-Bus meter may have neither a counter nor a time by which a replayed telegram is recognized.
pub(super) fn warn_of_replays(args: &AddArgs) -> Result<(), CliError> {
    let file = args.mapping.as_deref().filter(|_| args.cipher.as_deref() == Some("wmbus"));
    if let Some(file) = file
        && !reads_time(file, args)?
    {
        let warning = "the mapping reads no time, so a recorded telegram can pass for a new one unless the meter uses \
                       security mode 7. Map the meter's time if it sends one";
        print_field("warning", warning);
    }
    Ok(())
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
