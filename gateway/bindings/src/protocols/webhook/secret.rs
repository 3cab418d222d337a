//! The secrets of webhooks. A description is public, so it has only their hashes.
//!
//! Each gateway has its own secret. With a common one, a single gateway could post to the others and forge a quorum.
use crate::{error::Failure, thing::Form};
use alloy_primitives::{Address, B256, Keccak256, hex};
use serde::{Deserialize, Serialize};

/// The form term that lists the [`SecretHash`] of each gateway.
pub const SECRETS_TERM: &str = "pervade:secrets";

/// The public hash of the secret with which senders authenticate to one gateway.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecretHash {
    /// The account of the gateway.
    #[serde(rename = "pervade:gateway")]
    pub gateway: Address,
    /// The Keccak-256 hash of a 20-byte address followed by the text of the secret.
    #[serde(rename = "pervade:hash")]
    pub hash: B256,
    /// That address, if it is not `gateway`. It is the account that the gateway had when the secret was made.
    #[serde(rename = "pervade:salt", default, skip_serializing_if = "Option::is_none")]
    pub salt: Option<Address>,
}

impl SecretHash {
    /// Hashes a secret. Anyone can test guesses against the result, so the secret must be random.
    pub fn new(gateway: Address, secret: &[u8]) -> Self {
        let mut hasher = Keccak256::new();
        hasher.update(gateway);
        hasher.update(secret);
        Self { gateway, hash: hasher.finalize(), salt: None }
    }

    /// Returns the hash of the same secret for the gateway's next account, so that senders need no change.
    pub fn moved_to(self, gateway: Address) -> Self {
        Self { gateway, hash: self.hash, salt: self.salt.or(Some(self.gateway)) }
    }

    /// Returns whether this is the hash of a secret.
    pub(super) fn matches(&self, secret: &[u8]) -> bool {
        Self::new(self.salt.unwrap_or(self.gateway), secret).hash == self.hash
    }

    /// Generates a secret with 256 random bits, and returns it with its hash.
    pub fn generate(gateway: Address) -> (String, Self) {
        let secret = format!("pvw_{}", hex::encode(rand::random::<[u8; 32]>()));
        let hash = Self::new(gateway, secret.as_bytes());
        (secret, hash)
    }

    /// Returns the hashes that a form lists.
    ///
    /// # Errors
    /// Returns a `Malformed` failure if the term is missing or invalid.
    pub(super) fn of(form: &Form) -> Result<Vec<Self>, Failure> {
        form.terms.get(SECRETS_TERM).and_then(|term| Vec::deserialize(term).ok()).ok_or_else(|| {
            Failure::malformed(format!("{SECRETS_TERM} must list objects with pervade:gateway and pervade:hash"))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::keccak256;

    #[test]
    fn hash_covers_the_gateway_and_the_secret() {
        let gateway = Address::repeat_byte(7);
        assert_eq!(SecretHash::new(gateway, b"abc").hash, keccak256([&[7; 20][..], b"abc"].concat()));
        let (first, hash) = SecretHash::generate(gateway);
        let (second, _) = SecretHash::generate(gateway);
        assert!(first != second && first.len() == 68 && hash == SecretHash::new(gateway, first.as_bytes()));
    }

    #[test]
    fn secret_survives_any_number_of_new_keys() {
        let [first, second, third] = [1, 2, 3].map(Address::repeat_byte);
        let moved = SecretHash::new(first, b"abc").moved_to(second).moved_to(third);
        let listed: SecretHash = serde_json::from_value(serde_json::json!(moved)).unwrap();
        assert!(listed.gateway == third && listed.matches(b"abc") && !listed.matches(b"abd"));
    }
}
