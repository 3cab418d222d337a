//! Enciphered telegrams of meters are opened here, with the operator's keys. Keys never reach the chain; what they open does.
//!
//! ```text
//!  "pervade:cipher" ──► key files for this thing and all its forms ──► opener
//!  bytes or hexadecimal text ──► frames removed ──► meter ──► its key ──► deciphered, checked ──► plain telegram
//! ```
//!
//! Anybody can register a thing that names a gateway. So a key file serves only things that the operator's accounts registered, and
//! only telegrams from the operator's source. No state is kept: a replayed telegram is opened again.
mod aes;
mod dlms;
mod frame;
mod keys;
#[cfg(test)]
mod tests;
mod wmbus;

pub(crate) use keys::{KeyFile, KeysText};

use crate::{
    Input, Operation, Thing,
    error::{Failure, FailureCode},
    target::Target,
};
use alloy_primitives::hex;
use bytes::Bytes;
use keys::MeterKeys;
use serde::Deserialize;
use std::sync::Arc;

/// Names how the telegrams of a property or an event are enciphered: `wmbus` or `dlms`.
pub const CIPHER_TERM: &str = "pervade:cipher";

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Cipher {
    Wmbus,
    Dlms,
}

/// Why a telegram is not opened. Holds no key and nothing that was deciphered.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
enum Unopened {
    #[error("it ends early")]
    Short,
    #[error("{0}")]
    Form(&'static str),
    #[error("meter {0} has no key: add it to the file of [[keys]]")]
    NoKey(String),
    #[error("it is not enciphered, so anybody could have sent it")]
    Plain,
    #[error("it has no MAC or tag that can be checked, and its key requires one")]
    Unauthenticated,
    #[error("the key of meter {0} is wrong, or the telegram was changed")]
    WrongKey(String),
}

/// Opens the telegrams of one affordance.
pub(crate) struct Opener {
    cipher: Cipher,
    files: Vec<Arc<KeyFile>>,
}

impl Opener {
    /// The opener that an affordance asks for. Commands have none.
    ///
    /// # Errors
    /// Malformed for an unknown cipher; not allowed if no key file serves this thing.
    pub(crate) fn of(
        keys: &[Arc<KeyFile>],
        thing: &Thing,
        operation: Operation,
        affordance: &str,
        input: &Input,
    ) -> Result<Option<Self>, Failure> {
        let Some(term) = thing.term(operation, affordance, CIPHER_TERM).filter(|_| !operation.is_command()) else {
            return Ok(None);
        };
        let cipher = Cipher::deserialize(term)
            .map_err(|_| Failure::malformed(format!("{CIPHER_TERM} must be \"wmbus\" or \"dlms\"")))?;
        let mut files: Vec<_> = keys.iter().filter(|file| file.serves(cipher, thing)).cloned().collect();
        if files.is_empty() {
            return Err(Failure::not_allowed(format!(
                "no [[keys]] for {term} has the account that registered this thing in registered_by"
            )));
        }
        // Each connection may use another form, so all of them must be of the source.
        let variables = thing.variables(operation, affordance, &input.variables);
        for mut form in thing.forms(operation, affordance)? {
            let target = Target::of(thing, operation, &mut form, &variables)?;
            files.retain(|file| file.has_source(&target));
            if files.is_empty() {
                return Err(Failure::not_allowed(format!("no [[keys]] for this thing has {target} as its source")));
            }
        }
        Ok(Some(Self { cipher, files }))
    }

    /// The plain telegram.
    ///
    /// # Errors
    /// Not allowed if the meter has no key; else malformed.
    pub(crate) fn open(&self, body: &[u8]) -> Result<Bytes, Failure> {
        self.plain(body).map(Bytes::from).map_err(|why| {
            let code = if matches!(why, Unopened::NoKey(_)) { FailureCode::NotAllowed } else { FailureCode::Malformed };
            Failure::new(code, format!("a telegram is refused: {why}"))
        })
    }

    fn plain(&self, body: &[u8]) -> Result<Vec<u8>, Unopened> {
        // No raw telegram consists of digits alone: its headers have other bytes.
        let digits: Vec<u8> = body.iter().copied().filter(|byte| !byte.is_ascii_whitespace()).collect();
        let decoded = hex::decode(digits).ok();
        let telegram = decoded.as_deref().unwrap_or(body);
        match self.cipher {
            Cipher::Wmbus => wmbus::open(telegram, self),
            Cipher::Dlms => dlms::open(telegram, self),
        }
    }

    fn keys(&self, meter: &str) -> Option<&MeterKeys> {
        self.files.iter().find_map(|file| file.of(meter))
    }
}

impl Failure {
    /// Whether a subscription tells of a telegram that it refused. Its connection goes on.
    pub fn is_unopened(&self) -> bool {
        self.code == FailureCode::NotAllowed && self.transient
    }
}
