//! A non-extractable key in a hardware security module (PKCS #11 2.40).
//!
//! The `CKM_ECDSA` mechanism returns `r` and `s`, 32 bytes each, with a possibly high `s` and no recovery ID. This
//! module converts that to the signature format of the chain.
use super::SigningKey;
use crate::NodeError;
use alloy_primitives::{B256, hex};
use cryptoki::{
    context::{CInitializeArgs, CInitializeFlags, Pkcs11},
    error::{Error, RvError},
    mechanism::Mechanism,
    object::{Attribute, AttributeType, KeyType, ObjectClass, ObjectHandle},
    session::{Session, UserType},
    types::AuthPin,
};
use k256::ecdsa::{RecoveryId, Signature as CurveSignature, VerifyingKey};
use parking_lot::Mutex;
use pervade_consensus::{ConsensusError, PublicKey, Signature};
use std::path::PathBuf;

/// The DER-encoded object identifier of secp256k1 (SEC 2, A.2.1).
const CURVE: [u8; 7] = hex!("06052b8104000a");
/// The DER octet string header that precedes an uncompressed point.
const POINT_HEADER: [u8; 2] = [0x04, 0x41];
/// The offset that is added to the recovery ID to form `v`.
const RECOVERY_ID_OFFSET: u8 = 27;

/// The location of a key in a PKCS #11 module.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pkcs11Settings {
    /// The path of the module's shared library.
    pub module: PathBuf,
    /// The label of the token.
    pub token: String,
    /// The label of the key pair.
    pub label: String,
}

/// A key that is held by a PKCS #11 module.
pub struct Pkcs11Key {
    context: Pkcs11,
    settings: Pkcs11Settings,
    pin: AuthPin,
    /// The authenticated session and the private key handle. It is `None` after an error, and the next signature opens
    /// a new session.
    session: Mutex<Option<(Session, ObjectHandle)>>,
    point: VerifyingKey,
}

impl Pkcs11Key {
    /// Logs in to the token and finds the key.
    ///
    /// # Errors
    /// Returns an error if the module cannot be loaded, the token or key does not exist, the PIN is wrong, or the key
    /// is not on secp256k1.
    pub fn open(settings: Pkcs11Settings, pin: String) -> Result<Self, NodeError> {
        let key_error =
            |reason: String| NodeError::Key { file: settings.module.clone(), field: "pkcs11".into(), reason };
        let failed = |error: Error| key_error(error.to_string());
        let context = Pkcs11::new(&settings.module).map_err(failed)?;
        context.initialize(CInitializeArgs::new(CInitializeFlags::OS_LOCKING_OK)).map_err(failed)?;
        let pin = AuthPin::new(pin.into());
        let (session, key) = open_session(&context, &settings, &pin).map_err(key_error)?;
        let public = find(&session, &settings, ObjectClass::PUBLIC_KEY).map_err(key_error)?;
        let attributes =
            session.get_attributes(public, &[AttributeType::EcParams, AttributeType::EcPoint]).map_err(failed)?;
        let point = read_point(&attributes).map_err(key_error)?;
        Ok(Self { context, pin, session: Mutex::new(Some((session, key))), point, settings })
    }

    fn raw_signature(&self, digest: B256) -> Result<Vec<u8>, String> {
        let mut cached = self.session.lock();
        // A cached session may have expired with the module's connection, so retry once with a new session.
        for is_cached in [cached.is_some(), false] {
            let (session, key) = match cached.take() {
                Some(open) => open,
                None => open_session(&self.context, &self.settings, &self.pin)?,
            };
            match session.sign(&Mechanism::Ecdsa, key, digest.as_slice()) {
                Ok(signature) => {
                    *cached = Some((session, key));
                    return Ok(signature);
                }
                Err(error) if !is_cached => return Err(error.to_string()),
                Err(_) => {}
            }
        }
        Err("failed to open a session".to_owned())
    }
}

impl SigningKey for Pkcs11Key {
    fn public_key(&self) -> PublicKey {
        PublicKey::from_slice(self.point.to_encoded_point(true).as_bytes())
    }

    fn sign(&self, digest: B256) -> Result<Signature, ConsensusError> {
        let raw = self.raw_signature(digest).map_err(|reason| ConsensusError::SignerUnavailable { reason })?;
        to_recoverable(&raw, digest, &self.point).ok_or_else(|| ConsensusError::SignerUnavailable {
            reason: "the PKCS #11 module returned an invalid signature".into(),
        })
    }
}

/// Normalizes `s` to the lower half and appends the recovery byte `v`.
fn to_recoverable(raw: &[u8], digest: B256, point: &VerifyingKey) -> Option<Signature> {
    let signature = CurveSignature::from_slice(raw).ok()?;
    let signature = signature.normalize_s().unwrap_or(signature);
    let id = RecoveryId::trial_recovery_from_prehash(point, digest.as_slice(), &signature).ok()?;
    let v = RECOVERY_ID_OFFSET.checked_add(id.to_byte())?;
    Signature::try_from(&[&signature.to_bytes()[..], &[v]].concat()[..]).ok()
}

fn open_session(context: &Pkcs11, settings: &Pkcs11Settings, pin: &AuthPin) -> Result<(Session, ObjectHandle), String> {
    let text = |error: Error| error.to_string();
    for slot in context.get_slots_with_initialized_token().map_err(text)? {
        if context.get_token_info(slot).map_err(text)?.label() != settings.token {
            continue;
        }
        let session = context.open_ro_session(slot).map_err(text)?;
        match session.login(UserType::User, Some(pin)) {
            // A login applies to all sessions of the process.
            Ok(()) | Err(Error::Pkcs11(RvError::UserAlreadyLoggedIn, _)) => {}
            Err(error) => return Err(format!("token `{}`: {error}", settings.token)),
        }
        let key = find(&session, settings, ObjectClass::PRIVATE_KEY)?;
        return Ok((session, key));
    }
    Err(format!("token `{}` not found", settings.token))
}

/// Finds the single object of `class` that has the key's label.
fn find(session: &Session, settings: &Pkcs11Settings, class: ObjectClass) -> Result<ObjectHandle, String> {
    let Pkcs11Settings { token, label, .. } = settings;
    let template =
        [Attribute::Class(class), Attribute::KeyType(KeyType::EC), Attribute::Label(label.as_bytes().to_vec())];
    match session.find_objects(&template).map_err(|error| error.to_string())?.as_slice() {
        [handle] => Ok(*handle),
        found => Err(format!(
            "token `{token}` has {} elliptic curve keys labeled `{label}` ({class}); expected exactly one",
            found.len()
        )),
    }
}

fn read_point(attributes: &[Attribute]) -> Result<VerifyingKey, String> {
    let mut point = None;
    for attribute in attributes {
        match attribute {
            Attribute::EcParams(curve) if *curve != CURVE => return Err("the key is not on the secp256k1 curve".into()),
            // Some modules omit the header.
            Attribute::EcPoint(bytes) => point = Some(bytes.strip_prefix(&POINT_HEADER).unwrap_or(bytes)),
            _ => {}
        }
    }
    let point = point.and_then(|point| VerifyingKey::from_sec1_bytes(point).ok());
    point.ok_or_else(|| "the public key is not a valid curve point".into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use k256::ecdsa::{SigningKey as CurveKey, signature::hazmat::PrehashSigner};
    use pervade_consensus::{Secp256k1Verifier, Verifier};

    #[test]
    fn normalizes_high_and_low_s_signatures() {
        let key = CurveKey::from_slice(&[7; 32]).unwrap();
        let public_key = PublicKey::from_slice(key.verifying_key().to_encoded_point(true).as_bytes());
        for number in 0..20 {
            let digest = alloy_primitives::keccak256([number]);
            let low: CurveSignature = key.sign_prehash(digest.as_slice()).unwrap();
            let (r, s) = low.split_scalars();
            let high = CurveSignature::from_scalars(r, -s).unwrap();
            for raw in [low, high] {
                let signature = to_recoverable(&raw.to_bytes(), digest, key.verifying_key()).unwrap();
                assert!(Secp256k1Verifier::default().verify(digest, &signature, &public_key), "{number}");
            }
        }
        assert!(to_recoverable(&[1; 64], B256::ZERO, key.verifying_key()).is_none());
        assert!(to_recoverable(&[1; 63], B256::ZERO, key.verifying_key()).is_none());
    }
}
