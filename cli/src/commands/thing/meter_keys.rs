//! `--meter-key`: registers the keys of meters that sign records in their own format.
use super::add_args::AddArgs;
use crate::{
    CliError,
    account::Account,
    commands::{names, text::print_field},
};
use alloy_primitives::B256;
use pervade_attestation::{KeyType, PublicKey};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{IThings, fleet};
use pervade_semantics::Mapping;
use pervade_things::description;

fn invalid(reason: impl Into<String>) -> CliError {
    CliError::Setting { setting: "meter-key", reason: reason.into() }
}

/// Checks that the keys fit the ID and the mapping.
pub(super) fn check(args: &AddArgs, mapping: &Mapping) -> Result<(), CliError> {
    if args.meter_keys.iter().any(|key| key.id.is_some() != names::is_fleet(&args.id)) {
        return Err(invalid("write ID=KEY for a device of a fleet, and KEY for a single thing"));
    }
    match (mapping.is_signed(), args.meter_keys.is_empty()) {
        (true, true) => Err(invalid("is required, because the mapping verifies the meter's signature")),
        (false, false) => Err(invalid("needs a mapping with a \"signature\", such as smart-meter/ocmf")),
        _ => Ok(()),
    }
}

/// Sets the keys of a public thing or of a public fleet's devices.
pub(super) async fn register(account: &Account, args: &AddArgs, owned: B256, mapping: B256) -> Result<(), CliError> {
    for meter in &args.meter_keys {
        let thing = meter.id.as_ref().map_or(owned, |id| fleet::instance_name(owned, id));
        let key = meter.bound_to(mapping);
        let id = meter.id.as_ref().unwrap_or(&args.id);
        let known = names::get(&account.node, thing).await?;
        if known.is_none() {
            let parts = fleet::split_placeholder(&args.id);
            let value = parts.and_then(|(before, _, after)| id.strip_prefix(before)?.strip_suffix(after));
            let value =
                value.ok_or_else(|| invalid(format!("{id} is not in the fleet; run `pervade fleet enroll` first")))?;
            account
                .send(THINGS_ADDRESS, &IThings::enrollCall { fleet: owned, instances: vec![vec![value.to_owned()]] })
                .await?;
        }
        if known.is_none_or(|known| known.key != key) {
            let key_type = if meter.key.key_type() == KeyType::P256 {
                IThings::KeyType::P256
            } else {
                IThings::KeyType::Secp256k1
            };
            account.send(THINGS_ADDRESS, &IThings::rotateKeyCall { thing, keyType: key_type, key: key.into() }).await?;
        }
        print_field("meter key", &format!("{id}: only the records that it signs count"));
    }
    if names::is_fleet(&args.id) && !args.meter_keys.is_empty() {
        rebind(account, owned, mapping).await?;
    }
    Ok(())
}

/// Binds to `mapping` the keys of a fleet's meters whose own mapping the fleet no longer uses. The chain would otherwise
/// reject their records.
async fn rebind(account: &Account, fleet: B256, mapping: B256) -> Result<(), CliError> {
    let node = &account.node;
    let in_use = description::mappings(&names::get(node, fleet).await?.unwrap_or_default().description);
    let mut rotations = Vec::new();
    for device in names::owned_by(node, account.address()).await?.iter().filter(|it| it.fleet == Some(fleet)) {
        let Some(known) = names::get(node, device.thing).await? else { continue };
        let parts = known.key.split_last_chunk().filter(|_| known.key.len() == PublicKey::METER_KEY_BYTES);
        if let Some((point, _)) = parts.filter(|(_, bound)| !in_use.contains(&B256::new(**bound))) {
            rotations.push(IThings::rotateKeyCall {
                thing: device.thing,
                keyType: (known.key_type as u8).try_into().unwrap_or(IThings::KeyType::__Invalid),
                key: [point, &mapping[..]].concat().into(),
            });
        }
    }
    account.send_all(THINGS_ADDRESS, &rotations).await?;
    if !rotations.is_empty() {
        print_field("meter keys", &format!("{} more now use the new mapping", rotations.len()));
    }
    Ok(())
}
