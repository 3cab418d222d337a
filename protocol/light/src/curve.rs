//! Signature verification on secp256k1. It uses the portable k256 by default, or the faster libsecp256k1 with the
//! `native` feature. Both give identical results.
use crate::signing::{PublicKey, RECOVERY_ID_OFFSET, Signature, Verifier};
use alloy_primitives::{Address, B256, hex, keccak256};

/// Half the order of secp256k1, rounded down. It is the largest valid `s` of a signature (EIP-2).
const HALF_ORDER: [u8; 32] = hex!("7fffffffffffffffffffffffffffffff5d576e7357a4501ddfe92f46681b20a0");

/// Returns the consensus address of a key, which is the last 20 bytes of the Keccak-256 hash of its uncompressed point.
/// Returns `None` if the key is not a valid point.
pub fn consensus_address(public_key: &PublicKey) -> Option<Address> {
    let uncompressed = library::uncompressed(public_key)?;
    let (_, coordinates) = uncompressed.split_first()?;
    Some(Address::from_word(keccak256(coordinates)))
}

/// The production signature verifier.
#[derive(Default)]
pub struct Secp256k1Verifier(library::Context);

impl Verifier for Secp256k1Verifier {
    fn verify(&self, digest: B256, signature: &Signature, public_key: &PublicKey) -> bool {
        let [rs @ .., v] = signature.0;
        let is_low = rs.last_chunk::<32>().is_some_and(|s| *s <= HALF_ORDER);
        let id = v.checked_sub(RECOVERY_ID_OFFSET).filter(|id| *id <= 1);
        is_low && id.is_some_and(|id| library::recover(&self.0, digest, &rs, id) == Some(public_key.0))
    }
}

#[cfg(feature = "native")]
use native as library;
#[cfg(not(feature = "native"))]
use portable as library;

#[cfg(feature = "native")]
mod native {
    use super::{B256, PublicKey};
    use secp256k1::{
        Message, PublicKey as Point, Secp256k1, VerifyOnly,
        ecdsa::{RecoverableSignature, RecoveryId},
    };

    pub(super) struct Context(Secp256k1<VerifyOnly>);

    impl Default for Context {
        fn default() -> Self {
            Self(Secp256k1::verification_only())
        }
    }

    pub(super) fn uncompressed(key: &PublicKey) -> Option<[u8; 65]> {
        Some(Point::from_byte_array_compressed(key.0).ok()?.serialize_uncompressed())
    }

    pub(super) fn recover(context: &Context, digest: B256, rs: &[u8; 64], id: u8) -> Option<[u8; 33]> {
        let id = if id == 0 { RecoveryId::Zero } else { RecoveryId::One };
        let signature = RecoverableSignature::from_compact(rs, id).ok()?;
        let key = context.0.recover_ecdsa(Message::from_digest(digest.0), &signature).ok()?;
        Some(key.serialize())
    }
}

#[cfg(any(test, not(feature = "native")))]
mod portable {
    use super::{B256, PublicKey};
    use k256::{
        ecdsa::{RecoveryId, Signature, VerifyingKey},
        elliptic_curve::sec1::ToEncodedPoint,
    };

    #[derive(Default)]
    pub(super) struct Context;

    pub(super) fn uncompressed(key: &PublicKey) -> Option<[u8; 65]> {
        // k256 also decodes the compact form, which libsecp256k1 rejects.
        let [2 | 3, ..] = key.0 else { return None };
        let key = k256::PublicKey::from_sec1_bytes(key.as_slice()).ok()?;
        key.to_encoded_point(false).as_bytes().try_into().ok()
    }

    pub(super) fn recover(_: &Context, digest: B256, rs: &[u8; 64], id: u8) -> Option<[u8; 33]> {
        let signature = Signature::from_slice(rs).ok()?;
        let id = RecoveryId::from_byte(id)?;
        let key = VerifyingKey::recover_from_prehash(digest.as_slice(), &signature, id).ok()?;
        key.to_encoded_point(true).as_bytes().try_into().ok()
    }
}

#[cfg(all(test, feature = "native"))]
mod tests {
    use super::*;
    use alloc::vec::Vec;
    use proptest::prelude::*;

    #[test]
    fn both_libraries_agree_on_every_prefix() {
        for prefix in 0..=u8::MAX {
            let mut key = PublicKey::repeat_byte(2);
            key.0[0] = prefix;
            assert_eq!(native::uncompressed(&key).is_some(), matches!(prefix, 2 | 3), "{prefix}");
            assert_eq!(native::uncompressed(&key), portable::uncompressed(&key), "{prefix}");
        }
    }

    proptest! {
        /// The inputs are arbitrary, so they include invalid keys and signatures.
        #[test]
        fn both_libraries_agree(key: [u8; 32], odd: bool, digest: [u8; 32], rs: Vec<u8>, id in 0u8..2) {
            let mut public_key = PublicKey::ZERO;
            public_key.0[0] = 2 + u8::from(odd);
            public_key.0[1..].copy_from_slice(&key);
            prop_assert_eq!(native::uncompressed(&public_key), portable::uncompressed(&public_key));
            let mut signature = [0x11; 64];
            signature.iter_mut().zip(rs).for_each(|(to, from)| *to = from);
            // The verifier passes only low `s` values to the library, and k256 rejects all others.
            signature[32] &= 0x3f;
            let native = native::recover(&native::Context::default(), digest.into(), &signature, id);
            prop_assert_eq!(native, portable::recover(&portable::Context, digest.into(), &signature, id));
        }
    }
}
