//! Validator and account keys: secp256k1 keys in password-protected version 3 keystores (Web3 Secret Storage).
//!
//! A keystore file is never readable by other users (mode 0600), and it appears under its final name only after it is
//! complete and synced to disk. This module never prints or logs a secret.
mod provider;
mod secret;

pub(crate) use pervade_host::check_mode;
pub use pervade_host::{
    read_keystore, read_new_password, read_password, stored_address, unlock_keystore, write_keystore,
    write_light_keystore,
};
pub(crate) use provider::IdentityProvider;
pub use secret::read_api_keys;

use alloy_primitives::{Address, Bytes};
use alloy_signer_local::PrivateKeySigner;
use k256::elliptic_curve::rand_core::{OsRng, RngCore};

/// Returns cryptographically secure random bytes from the operating system.
pub fn random_bytes<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    OsRng.fill_bytes(&mut bytes);
    bytes
}

/// Returns the signer's public key as a compressed secp256k1 point (33 bytes), the format of
/// `config.pervade.validators`.
pub fn compressed_public_key(signer: &PrivateKeySigner) -> Bytes {
    Bytes::copy_from_slice(signer.credential().verifying_key().to_encoded_point(true).as_bytes())
}

/// The public parts of a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PublicIdentity {
    /// The account address.
    pub address: Address,
    /// The compressed public key (33 bytes).
    pub public_key: Bytes,
}

impl From<&PrivateKeySigner> for PublicIdentity {
    fn from(signer: &PrivateKeySigner) -> Self {
        Self { address: signer.address(), public_key: compressed_public_key(signer) }
    }
}
