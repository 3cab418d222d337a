//! Decrypts meter telegrams with the operator's keys. The keys stay on the gateway, but the plaintext is published on
//! chain.
//!
//! ```text
//!  "pervade:cipher" ──► key files that cover the thing and all its forms ──► decryptor
//!  bytes or hex text ──► strip frames ──► meter ID ──► key ──► decrypt and verify ──► plaintext telegram
//! ```
//!
//! Anyone can register a thing that names a gateway. A key file is therefore restricted to the things of its
//! tenants and to telegrams from the configured source. Decryption is stateless. A subscriber detects replays by the
//! [`TelegramCounter`].
mod aes;
mod dlms;
mod frame;
mod keys;
#[cfg(test)]
mod tests;
mod wmbus;

pub(crate) use keys::{KeyFile, RawKeyFile};

use crate::{
    Input, Operation, Thing,
    error::{Failure, FailureCode},
    identity::fingerprint,
    target::Target,
    tenant::Scope,
    thing::Form,
};
use alloy_primitives::hex;
use bytes::Bytes;
use keys::MeterKeys;
use serde::Deserialize;
use serde_json::{Map, Value};
use std::sync::Arc;

/// The Thing Description term that selects the telegram cipher of a property or event: `wmbus` or `dlms`.
pub const CIPHER_TERM: &str = "pervade:cipher";

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Cipher {
    Wmbus,
    Dlms,
}

/// The reason why a telegram could not be decrypted. It never contains keys or plaintext.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
enum TelegramError {
    #[error("telegram is truncated")]
    Truncated,
    #[error("{0}")]
    Format(&'static str),
    #[error("no key for meter {0}; add it to the [[keys]] file")]
    NoKey(String),
    #[error("telegram is not encrypted, so its sender cannot be verified")]
    NotEncrypted,
    #[error("telegram has no verifiable MAC or tag, but its key requires one")]
    Unauthenticated,
    #[error("wrong key for meter {0}, or the telegram was modified")]
    WrongKey(String),
}

/// The place of a telegram among those of its meter: the message counter of M-Bus mode 7, or the invocation counter of
/// DLMS. It rises for as long as the meter keeps its key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TelegramCounter {
    /// A hash of the meter and its key.
    pub meter: u64,
    /// The value of the counter.
    pub value: u32,
    /// A hash of the plaintext.
    pub digest: u64,
}

impl TelegramCounter {
    fn new(meter: &str, keys: &MeterKeys, value: u32, plaintext: &[u8]) -> Self {
        // With the key in it, the hash reveals nothing about a private reading.
        let hash = |bytes: &[u8]| fingerprint([keys.key.as_slice(), bytes]);
        Self { meter: hash(meter.as_bytes()), value, digest: hash(plaintext) }
    }
}

/// A plaintext, and its counter if the security mode has one.
type Decrypted = (Vec<u8>, Option<TelegramCounter>);

/// A decryptor for the telegrams of one affordance.
pub(crate) struct Decryptor {
    cipher: Cipher,
    files: Vec<Arc<KeyFile>>,
}

impl Decryptor {
    /// Returns the decryptor for an affordance, or `None` if the affordance has no cipher or the operation is a
    /// command. `locate` returns the target of a form.
    ///
    /// # Errors
    /// Returns a `Malformed` failure for an unknown cipher, or `NotAllowed` if no key file covers the thing.
    pub(crate) fn for_affordance(
        keys: &[Arc<KeyFile>],
        thing: &Thing,
        operation: Operation,
        affordance: &str,
        input: &Input,
        locate: fn(&Thing, Operation, &mut Form, &Map<String, Value>) -> Result<Target, Failure>,
    ) -> Result<Option<Self>, Failure> {
        let Some(term) = thing.term(operation, affordance, CIPHER_TERM).filter(|_| !operation.is_command()) else {
            return Ok(None);
        };
        let cipher = Cipher::deserialize(term)
            .map_err(|_| Failure::malformed(format!("{CIPHER_TERM} must be \"wmbus\" or \"dlms\"")))?;
        let scope = Scope::new(thing.origin, operation);
        let mut files: Vec<_> = keys.iter().filter(|file| file.serves(cipher, scope)).cloned().collect();
        if files.is_empty() {
            return Err(scope.denied(format!("no {term} keys are configured"), "[[keys]]"));
        }
        // Each connection may use a different form, so every form must match the source.
        let variables = thing.variables(operation, affordance, &input.variables);
        for mut form in thing.forms(operation, affordance)? {
            let target = locate(thing, operation, &mut form, &variables)?;
            files.retain(|file| file.has_source(&target));
            if files.is_empty() {
                return Err(Failure::not_allowed(format!(
                    "no [[keys]] section for this thing has the source {target}"
                )));
            }
        }
        Ok(Some(Self { cipher, files }))
    }

    /// Decrypts a telegram, given as raw bytes or hexadecimal text.
    ///
    /// # Errors
    /// Returns a `NotAllowed` failure if there is no key for the meter, and `Malformed` for any other problem.
    pub(crate) fn decrypt(&self, body: &[u8]) -> Result<(Bytes, Option<TelegramCounter>), Failure> {
        self.open(body).map(|(plaintext, counter)| (Bytes::from(plaintext), counter)).map_err(|error| {
            let code =
                if matches!(error, TelegramError::NoKey(_)) { FailureCode::NotAllowed } else { FailureCode::Malformed };
            Failure::new(code, format!("telegram rejected: {error}"))
        })
    }

    fn open(&self, body: &[u8]) -> Result<Decrypted, TelegramError> {
        // A raw telegram cannot be mistaken for hexadecimal text, because its headers contain other bytes.
        let digits: Vec<u8> = body.iter().copied().filter(|byte| !byte.is_ascii_whitespace()).collect();
        let decoded = hex::decode(digits).ok();
        let telegram = decoded.as_deref().unwrap_or(body);
        match self.cipher {
            Cipher::Wmbus => wmbus::decrypt(telegram, self),
            Cipher::Dlms => dlms::decrypt(telegram, self),
        }
    }

    fn keys(&self, meter: &str) -> Option<&MeterKeys> {
        self.files.iter().find_map(|file| file.get_keys(meter))
    }
}
