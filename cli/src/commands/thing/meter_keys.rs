//! `--meter-key`: registers the keys of meters that sign records in their own format.
use super::{AddArgs, names, print_field};
use crate::{account::Account, commands::mapping::load};
use alloy_primitives::{B256, hex};
use pervade_attestation::{KeyType, PublicKey};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{IThings, fleet};
use pervade_node::NodeError;

/// The starts of a DER SubjectPublicKeyInfo (RFC 5480), and the prefixes of a bare point.
const PREFIXES: [(&str, KeyType); 4] = [
    ("3059301306072a8648ce3d020106082a8648ce3d030107034200", KeyType::P256),
    ("3056301006072a8648ce3d020106052b8104000a034200", KeyType::Secp256k1),
    ("p256:", KeyType::P256),
    ("secp256k1:", KeyType::Secp256k1),
];
/// The object identifiers of the other curves that OCMF allows.
const OTHER_CURVES: [(&str, &str); 5] = [
    ("06052b8104001f", "secp192k1"),
    ("06082a8648ce3d030101", "secp192r1"),
    ("06052b81040022", "secp384r1"),
    ("06092b2403030208010107", "brainpoolP256r1"),
    ("06092b240303020801010b", "brainpoolP384r1"),
];

/// The public key of a meter, with its ID if it belongs to a fleet.
#[derive(Debug, Clone)]
pub struct MeterKey {
    id: Option<String>,
    key: PublicKey,
}

impl MeterKey {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let (id, key) = text.rsplit_once('=').map_or((None, text), |(id, key)| (Some(id.to_owned()), key));
        let text = key.trim_start_matches("0x").split_whitespace().collect::<String>().to_ascii_lowercase();
        if let Some((_, curve)) = OTHER_CURVES.iter().find(|(identifier, _)| text.contains(identifier)) {
            return Err(format!("the key is on the curve {curve}, but only P-256 and secp256k1 are supported"));
        }
        let point = PREFIXES
            .iter()
            .find_map(|(prefix, key_type)| Some((*key_type, hex::decode(text.strip_prefix(prefix)?).ok()?)));
        let (key_type, point) =
            point.ok_or("write a P-256 or secp256k1 key as hexadecimal DER, p256:HEX or secp256k1:HEX")?;
        Ok(Self { id, key: PublicKey::from_raw(key_type, &point).map_err(|error| error.to_string())? })
    }

    fn bound_to(&self, mapping: B256) -> Vec<u8> {
        [&self.key.point()[..], &mapping[..]].concat()
    }

    /// Returns the key and its mapping as a value of `--device-key`.
    pub(super) fn device_key(&self, mapping: B256) -> String {
        let curve = if self.key.key_type() == KeyType::P256 { "p256" } else { "secp256k1" };
        let id = self.id.as_ref().map(|id| format!("{id}=")).unwrap_or_default();
        format!("{id}{curve}:{}", hex::encode(self.bound_to(mapping)))
    }
}

fn invalid(reason: impl Into<String>) -> NodeError {
    NodeError::Setting { setting: "meter-key", reason: reason.into() }
}

/// Checks that the keys fit the ID and the mapping.
pub(super) fn check(args: &AddArgs) -> Result<(), NodeError> {
    let Some(file) = &args.mapping else { return Ok(()) };
    if args.meter_keys.iter().any(|key| key.id.is_some() != names::is_fleet(&args.id)) {
        return Err(invalid("write ID=KEY for a device of a fleet, and KEY for a single thing"));
    }
    match (load(file, args.model.as_deref())?.0.is_signed(), args.meter_keys.is_empty()) {
        (true, true) => Err(invalid("is required, because the mapping verifies the meter's signature")),
        (false, false) => Err(invalid("needs a mapping with a \"signature\", such as smart-meter/ocmf")),
        _ => Ok(()),
    }
}

/// Sets the keys of a public thing or of a public fleet's devices.
pub(super) async fn register(account: &Account, args: &AddArgs, owned: B256, mapping: B256) -> Result<(), NodeError> {
    for meter in &args.meter_keys {
        let (thing, key) =
            (meter.id.as_ref().map_or(owned, |id| fleet::instance_name(owned, id)), meter.bound_to(mapping));
        let (id, known) = (meter.id.as_ref().unwrap_or(&args.id), names::get(&account.node, thing).await?);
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
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_the_keys_of_the_vectors_and_names_other_curves() {
        let cases = include_str!("../../../../protocol/semantics/tests/meters/ocmf.json");
        for case in serde_json::from_str::<Vec<serde_json::Value>>(cases).unwrap() {
            let (der, curve) = (case["publicKey"].as_str().unwrap(), case["curve"].as_str().unwrap());
            let parsed = MeterKey::parse(&format!("urn:a={}", der.to_uppercase()));
            if curve == "brainpoolP256r1" {
                assert!(parsed.unwrap_err().contains(curve));
                continue;
            }
            let expected =
                format!("urn:a={}:{}{:064}", curve.replace("prime256v1", "p256"), &der[der.len() - 130..], 0);
            assert_eq!(parsed.unwrap().device_key(B256::ZERO), expected);
        }
    }
}
