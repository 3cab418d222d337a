//! Refuses a quorum whose gateways could not tell one message from another.
use super::{AddArgs, add::TrustLevel};
use crate::{CliError, commands::mapping::load};
use alloy_primitives::Address;
use pervade_semantics::Format;
use serde_json::Value;

/// Requires a timestamp in the mapping, or the owner's word that equal payloads are the same message.
///
/// A description of the owner's own is not checked. Its gateways reject a payload once it repeats.
pub(super) fn check(args: &AddArgs, gateways: &[Address]) -> Result<(), CliError> {
    let is_quorum = args.min_trust == Some(TrustLevel::Quorum) && gateways.len() > 1;
    // The uplinks of a LoRaWAN server have a frame counter.
    let is_exempt = args.drop_repeats || args.description.is_some() || args.webhook.server().is_some();
    let Some(file) = args.mapping.as_deref().filter(|_| is_quorum && !is_exempt) else { return Ok(()) };

    let (mapping, program) = load(file, args.model.as_deref())?;
    let is_dated =
        matches!(mapping.format(), Format::SenmlJson | Format::SenmlCbor | Format::Sparkplug | Format::Epcis);
    if is_dated || serde_json::from_slice(&program).is_ok_and(|program: Value| selects_time(&program)) {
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

fn selects_time(part: &Value) -> bool {
    match part {
        Value::Object(members) => {
            members.get("time").is_some_and(Value::is_object) || members.values().any(selects_time)
        }
        Value::Array(items) => items.iter().any(selects_time),
        _ => false,
    }
}
