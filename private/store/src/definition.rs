//! The definition of a stream, and the devices that it names.
use crate::{
    DESCRIPTION_BYTES_MAX, DEVICE_ID_BYTES_MAX, DeviceKey, Enrollment, Invalid,
    codec::{Put, Reader},
    enrollment,
};
use alloy_primitives::{Address, B256};
use pervade_contracts::{fleet, private as hashes};
use serde_json::{Map, Value, json};
use std::{collections::BTreeMap, fmt};

const VERSION: u8 = 1;
/// An upper bound on the length of a key as text.
const KEY_BYTES_MAX: usize = 256;
/// The member of a description that has the keys of the devices by ID.
const KEYS_TERM: &str = "pervade:deviceKeys";
/// The member of a description that has the hash of the newest page of enrolled keys.
const KEY_PAGE_TERM: &str = "pervade:keyPage";
/// The member of a description that has the lists of gateways during a handover.
const HANDOVER_TERM: &str = "pervade:handover";

/// What the owner's nodes and gateways know of a private stream. The chain stores only its [hash](Self::hash).
///
/// An update changes only the description. Any other change would name a different stream.
#[derive(Clone, PartialEq, Eq)]
pub struct Definition {
    /// The account that registers the stream. The hash does not cover it, but the stream's identifier does.
    pub owner: Address,
    /// The random secret from which the salts of the devices are derived.
    pub secret: B256,
    /// The ID of the thing, or the ID of the fleet with its placeholders.
    pub id: String,
    /// The Thing Description or Thing Model.
    pub description: String,
    /// Whether the stream is a fleet. The hash does not cover it, because the chain records it.
    pub is_fleet: bool,
}

impl Definition {
    /// Returns a definition with a new random secret.
    pub fn generate(owner: Address, id: String, description: String, is_fleet: bool) -> Self {
        Self { owner, secret: B256::new(rand::random()), id, description, is_fleet }
    }

    /// Returns the encoding that nodes store and exchange. It contains the secret.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = vec![VERSION, self.is_fleet.into()];
        out.extend_from_slice(self.owner.as_slice());
        out.extend(self.secret);
        out.put_bytes(self.id.as_bytes());
        out.put_bytes(self.description.as_bytes());
        out
    }

    /// Decodes the result of [`Self::encode`].
    ///
    /// # Errors
    /// Returns an error if the encoding is malformed or exceeds a limit.
    pub fn decode(bytes: &[u8]) -> Result<Self, Invalid> {
        let mut reader = Reader(bytes);
        reader.version(VERSION)?;
        let definition = Self {
            is_fleet: reader.flag("the fleet flag")?,
            owner: reader.array("the owner")?.into(),
            secret: reader.array("the secret")?.into(),
            id: reader.text("the size of the ID", DEVICE_ID_BYTES_MAX)?,
            description: reader.text("the size of the description", DESCRIPTION_BYTES_MAX)?,
        };
        reader.finish()?;
        check_id(&definition.id)?;
        definition.keys()?;
        definition.enrollment()?;
        Ok(definition)
    }

    /// Returns the keys that the description itself has, by ID. A large fleet has its keys [in pages](Self::key_page).
    ///
    /// # Errors
    /// Returns [`Invalid::Key`] if the description has an invalid one. [`Self::decode`] rejects such a definition.
    pub fn keys(&self) -> Result<BTreeMap<String, DeviceKey>, Invalid> {
        let Some(keys) = self.term(KEYS_TERM) else { return Ok(BTreeMap::new()) };
        let parse = |(id, key): (&String, &Value)| {
            Ok((id.clone(), key.as_str().and_then(DeviceKey::parse).ok_or(Invalid::Key)?))
        };
        keys.as_object().ok_or(Invalid::Key)?.iter().map(parse).collect()
    }

    /// Writes the keys of devices into the description.
    ///
    /// # Errors
    /// Returns an error if the description is not a JSON object.
    pub fn set_keys(&mut self, keys: &BTreeMap<String, DeviceKey>) -> Result<(), Invalid> {
        self.set_term(KEYS_TERM, keys.iter().map(|(id, key)| (id.as_str(), key.to_text())).collect())
    }

    /// Returns the hash of the newest page of a fleet's enrolled keys, or zero if the pages are lost. If there is one,
    /// only [`Store::defined_device`](crate::Store::defined_device) knows the tags of the devices.
    pub fn key_page(&self) -> Option<B256> {
        self.term(KEY_PAGE_TERM).filter(|_| self.is_fleet)?.as_str()?.parse().ok()
    }

    /// Writes the hash of the newest page of keys into the description.
    ///
    /// # Errors
    /// Returns an error if the description is not a JSON object.
    pub fn set_key_page(&mut self, hash: B256) -> Result<(), Invalid> {
        self.set_term(KEY_PAGE_TERM, hash.to_string().into())
    }

    /// Returns the lists of gateways that each divide all devices among themselves while the owner changes the
    /// gateways. Without any, the list on chain applies.
    pub fn handover(&self) -> Vec<Vec<Address>> {
        let list = |list: &Value| list.as_array()?.iter().map(|gateway| gateway.as_str()?.parse().ok()).collect();
        self.term(HANDOVER_TERM).and_then(|lists| lists.as_array()?.iter().map(list).collect()).unwrap_or_default()
    }

    /// Writes the lists of a [handover](Self::handover) into the description.
    ///
    /// # Errors
    /// Returns an error if the description is not a JSON object.
    pub fn set_handover(&mut self, lists: &[Vec<Address>]) -> Result<(), Invalid> {
        if self.handover() == lists {
            return Ok(());
        }
        let list = |list: &Vec<Address>| list.iter().map(Address::to_string).collect::<Value>();
        self.set_term(HANDOVER_TERM, lists.iter().map(list).collect())
    }

    /// Returns a member of the description.
    pub(crate) fn term(&self, name: &str) -> Option<Value> {
        self.description
            .contains(name)
            .then(|| serde_json::from_str::<Map<_, _>>(&self.description))?
            .ok()?
            .remove(name)
    }

    pub(crate) fn set_term(&mut self, name: &str, value: Value) -> Result<(), Invalid> {
        let mut description: Map<String, Value> =
            serde_json::from_str(&self.description).map_err(|_| Invalid::Malformed("the description"))?;
        description.insert(name.into(), value);
        self.description = Value::Object(description).to_string();
        Ok(())
    }

    /// Returns the description without the keys, the enrollment rule and the changes of gateways, so that an update
    /// of those restarts no subscription.
    pub fn gateway_description(&self) -> String {
        let Ok(mut description) = serde_json::from_str::<Map<_, _>>(&self.description) else {
            return self.description.clone();
        };
        let omitted = [KEYS_TERM, KEY_PAGE_TERM, HANDOVER_TERM, enrollment::TERM];
        description.retain(|term, _| !omitted.contains(&term.as_str()));
        Value::Object(description).to_string()
    }

    fn key_of(&self, id: &str) -> Option<DeviceKey> {
        self.keys().ok()?.remove(id)
    }

    /// Returns the `definitionHash` of the stream.
    pub fn hash(&self) -> B256 {
        hashes::definition_hash(self.secret, &self.id, self.description.as_bytes())
    }

    /// Returns the blinded ID with which the owner registers the stream.
    pub fn blinded_id(&self) -> B256 {
        let key = if self.is_fleet { None } else { self.key_of(&self.id) };
        bound(hashes::blinded_id(hashes::device_salt(self.secret, &self.id), &self.id), key.as_ref())
    }

    /// Returns the identifier of the stream.
    pub fn stream(&self) -> B256 {
        hashes::stream_name(self.owner, self.blinded_id())
    }

    /// Returns the device with this ID. The tag of a single thing is the stream, but only for the ID of that thing.
    /// It does not know the keys [in pages](Self::key_page).
    pub fn device(&self, id: &str) -> Device {
        self.device_in(self.stream(), id.to_owned(), self.key_of(id))
    }

    /// Does the same as [`Self::device`], given the result of [`Self::stream`] and the key.
    pub(crate) fn device_in(&self, stream: B256, id: String, key: Option<DeviceKey>) -> Device {
        let salt = hashes::device_salt(self.secret, &id);
        Device::new(stream, (!self.is_fleet).then_some(self.owner), id, salt, key)
    }

    /// Returns the rule of a fleet, or `None` if it accepts all devices.
    ///
    /// # Errors
    /// Returns an error if the rule is malformed. [`Self::decode`] rejects such a definition.
    pub fn enrollment(&self) -> Result<Option<Enrollment>, Invalid> {
        let parse = |rule: Value| {
            let devices = serde_json::from_value(rule["devices"].clone()).ok()?;
            Some(Enrollment { devices, limit: rule["limit"].as_u64()?, prefix: rule["prefix"].as_str()?.to_owned() })
        };
        self.term(enrollment::TERM).map(|rule| parse(rule).ok_or(Invalid::Malformed(enrollment::TERM))).transpose()
    }

    /// Writes the rule into the description.
    ///
    /// # Errors
    /// Returns an error if the description is not a JSON object.
    pub fn set_enrollment(&mut self, Enrollment { devices, limit, prefix }: &Enrollment) -> Result<(), Invalid> {
        self.set_term(enrollment::TERM, json!({ "devices": devices, "limit": limit, "prefix": prefix }))
    }
}

impl fmt::Debug for Definition {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Definition").field("stream", &self.stream()).finish_non_exhaustive()
    }
}

/// A device, with what a reader needs to check its tag.
#[derive(Clone, PartialEq, Eq)]
pub struct Device {
    /// The identifier of the device on chain and in queries.
    pub tag: B256,
    /// The ID of the device.
    pub id: String,
    /// The salt that hides the ID.
    pub salt: B256,
    /// The owner of a single thing, on which its tag depends. It is `None` for an instance of a fleet.
    pub owner: Option<Address>,
    /// The key with which the device signs. The tag depends on it, so the owner can neither replace nor deny it.
    pub key: Option<DeviceKey>,
}

impl Device {
    fn new(stream: B256, owner: Option<Address>, id: String, salt: B256, key: Option<DeviceKey>) -> Self {
        let device = Self { tag: B256::ZERO, id, salt, owner, key };
        let hash = bound(device.unkeyed(stream), device.key.as_ref());
        Self { tag: owner.map_or(hash, |owner| hashes::stream_name(owner, hash)), ..device }
    }

    fn unkeyed(&self, stream: B256) -> B256 {
        match self.owner {
            Some(_) => hashes::blinded_id(self.salt, &self.id),
            None => hashes::instance_tag(stream, self.salt, &self.id),
        }
    }

    /// Computes the tag of a device of `stream` from untrusted values.
    ///
    /// # Errors
    /// Returns an error if the ID or the key is invalid, or if the device is the single thing of another stream.
    pub fn derive(
        stream: B256,
        owner: Option<Address>,
        id: String,
        salt: B256,
        key: Option<&str>,
    ) -> Result<Self, Invalid> {
        let device =
            Self::new(stream, owner, id, salt, key.map(|key| DeviceKey::parse(key).ok_or(Invalid::Key)).transpose()?);
        device.check(stream).map(|()| device)
    }

    /// Checks that the device has a valid ID, and is not the single thing of another stream.
    pub(crate) fn check(&self, stream: B256) -> Result<(), Invalid> {
        check_id(&self.id)?;
        if self.owner.is_some() && self.tag != stream { Err(Invalid::OtherDevice) } else { Ok(()) }
    }

    pub(crate) fn put(&self, out: &mut Vec<u8>) {
        out.push(self.owner.is_some().into());
        if let Some(owner) = self.owner {
            out.extend_from_slice(owner.as_slice());
        }
        out.extend(self.salt);
        out.put_bytes(self.id.as_bytes());
        out.put_bytes(self.key.as_ref().map(DeviceKey::to_text).unwrap_or_default().as_bytes());
    }

    /// Reads a device. Its tag is computed rather than read, so it always matches the ID.
    pub(crate) fn read(stream: B256, reader: &mut Reader<'_>) -> Result<Self, Invalid> {
        let owner = reader.flag("the kind of a device")?.then(|| reader.array("an owner")).transpose()?;
        let salt = reader.array("the salt of a device")?.into();
        let id = reader.text("the size of a device ID", DEVICE_ID_BYTES_MAX)?;
        let key = reader.text("the size of a device key", KEY_BYTES_MAX)?;
        let key = (!key.is_empty()).then(|| DeviceKey::parse_unchecked(&key).ok_or(Invalid::Key)).transpose()?;
        let device = Self::new(stream, owner.map(Address::new), id, salt, key);
        device.check(stream).map(|()| device)
    }
}

impl fmt::Debug for Device {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Device").field("tag", &self.tag).finish_non_exhaustive()
    }
}

fn bound(unkeyed: B256, key: Option<&DeviceKey>) -> B256 {
    key.map_or(unkeyed, |key| key.bind(unkeyed))
}

/// Checks that no other placeholder values that pass this check form the same ID in a private fleet.
///
/// A private fleet stores no values that could tell such devices apart. Each value but the last must therefore end at
/// the first occurrence of the text that separates it from the next one.
///
/// # Errors
/// Returns [`Invalid::AmbiguousId`] if a value does not, or if [`fleet::instance_id`] rejects it.
pub fn check_separators<S: AsRef<str>>(fleet_id: &str, values: &[(S, S)]) -> Result<(), Invalid> {
    let mut rest = fleet_id;
    while let Some((_, name, after)) = fleet::split_placeholder(rest)
        && let Some((separator, ..)) = fleet::split_placeholder(after)
    {
        let encoded = fleet::instance_id(&format!("{{{{{name}}}}}"), values).map_err(|_| Invalid::AmbiguousId)?;
        if format!("{encoded}{separator}").find(separator) != Some(encoded.len()) {
            return Err(Invalid::AmbiguousId);
        }
        rest = after;
    }
    Ok(())
}

pub(crate) fn check_id(id: &str) -> Result<(), Invalid> {
    Invalid::check("the size of a device ID", id.len(), DEVICE_ID_BYTES_MAX)?;
    if id.is_empty() || id.bytes().any(|byte| byte.is_ascii_control()) { Err(Invalid::Id) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_must_end_at_the_first_separator() {
        for (fleet_id, first, second, is_valid) in [
            ("urn:{{A}}:{{B}}", "a", "b:c", true),
            ("urn:{{A}}:{{B}}", "a:b", "c", false),
            ("urn:{{A}}--{{B}}", "a-b", "-c", true),
            ("urn:{{A}}--{{B}}", "a-b-", "c", false),
            ("urn:{{A}}/{{B}}", "a/b", "c", true),
            ("urn:{{A}}/{{B}}.{{A}}", "a", "b.c", false),
            ("urn:{{A}}{{B}}", "a", "b", false),
            ("urn:{{A}}:eu", "a:eu", "b", true),
        ] {
            let checked = check_separators(fleet_id, &[("A", first), ("B", second)]);
            assert_eq!(checked.is_ok(), is_valid, "{fleet_id} with {first} and {second}");
        }
    }
}
