//! Decodes the claims of an Entity Attestation Token (RFC 9711) that a policy can check.
use crate::{
    AttestationError, Meter, Work, cbor,
    error::limit,
    limits::{
        DIGEST_BYTES_MAX, NONCE_BYTES_MAX, NONCE_BYTES_MIN, TOKEN_AHEAD_S_MAX, TOKEN_MEASUREMENTS_MAX, TOKEN_NONCES_MAX,
    },
    work::sha256,
};
use coset::cbor::Value;

/// Claim labels from the IANA CWT Claims registry.
pub(crate) mod label {
    pub(crate) const EXPIRES: i64 = 4;
    pub(super) const NOT_BEFORE: i64 = 5;
    pub(crate) const ISSUED: i64 = 6;
    pub(super) const NONCE: i64 = 10;
    pub(super) const UEID: i64 = 256;
    pub(super) const OEM_BOOT: i64 = 262;
    pub(super) const DEBUG_STATUS: i64 = 263;
    pub(super) const SUBMODULES: i64 = 266;
    pub(super) const MANIFESTS: i64 = 272;
    pub(super) const MEASUREMENTS: i64 = 273;
    /// The software components of a PSA token (RFC 9783, 4.4.1).
    pub(super) const PSA_COMPONENTS: i64 = 2399;
    /// The security lifecycle of a PSA token (RFC 9783, 4.3.1).
    pub(super) const PSA_LIFECYCLE: i64 = 2395;

    /// Returns the registered label of a claim that we read. `PSA_IOT_PROFILE_1` has private ones (RFC 9783, 4.6).
    pub(super) const fn registered(label: i64) -> i64 {
        match label {
            -75_002 => PSA_LIFECYCLE,
            -75_006 => PSA_COMPONENTS,
            -75_008 => NONCE,
            other => other,
        }
    }
}

/// The major lifecycle states in which a PSA root of trust can be believed: `SECURED` and `NON_PSA_ROT_DEBUG`. The major
/// state is the upper byte of the claim (RFC 9783, 4.3.1).
const PSA_TRUSTED_STATES: [u64; 2] = [0x30, 0x40];
/// The key of the measurement value in a PSA software component (RFC 9783, 4.4.1).
const PSA_MEASUREMENT: u64 = 2;
/// The valid lengths of a UEID, in bytes (RFC 9711, 4.2.1).
const UEID_BYTES: std::ops::RangeInclusive<usize> = 7..=33;

/// The state of a device's debug facilities, ordered from least to most restricted (RFC 9711, 4.2.9).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum DebugStatus {
    /// 0: At least one debug facility is enabled.
    Enabled,
    /// 1: All debug facilities are currently disabled.
    Disabled,
    /// 2: All debug facilities have been disabled since boot.
    DisabledSinceBoot,
    /// 3: Debugging is permanently disabled for everyone except the manufacturer.
    DisabledPermanently,
    /// 4: Debugging is permanently disabled for everyone, including the manufacturer.
    DisabledFullyAndPermanently,
}

impl DebugStatus {
    /// Returns the status for a `dbgstat` value, or `None` if the value is out of range.
    pub fn from_number(number: u64) -> Option<Self> {
        Some(match number {
            0 => Self::Enabled,
            1 => Self::Disabled,
            2 => Self::DisabledSinceBoot,
            3 => Self::DisabledPermanently,
            4 => Self::DisabledFullyAndPermanently,
            _ => return None,
        })
    }
}

/// The decoded claims of a token. Decoding does not check them against a policy.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Claims {
    /// The complete CBOR claims set, exactly as it was signed.
    pub encoded: Vec<u8>,
    /// The nonces (`eat_nonce`), each 8 to 64 bytes long.
    pub nonces: Vec<Vec<u8>>,
    /// The time at which the token was issued (`iat`), in Unix seconds.
    pub issued_s: Option<u64>,
    /// The time at which the token expires (`exp`), in Unix seconds.
    pub expires_s: Option<u64>,
    /// The time at which the token becomes valid (`nbf`), in Unix seconds.
    pub not_before_s: Option<u64>,
    /// The debug status (`dbgstat`).
    pub debug_status: Option<DebugStatus>,
    /// One digest per measurement: the measurement value of each PSA software component, and the SHA-256 hash of each
    /// entry in the `measurements` claim.
    pub measurements: Vec<Vec<u8>>,
}

impl Claims {
    /// Decodes a claims set. Unknown claims only need to be well-formed. Submodules are not inspected, because their
    /// claims do not apply to the enclosing entity.
    ///
    /// # Errors
    /// Returns an error if the input is not a CBOR map with unique labels, a known claim is invalid, a PSA root of
    /// trust is in a state in which it cannot be believed, a limit is exceeded, or the meter is exhausted.
    pub fn parse(encoded: &[u8], meter: &mut dyn Meter) -> Result<Self, AttestationError> {
        meter.spend(Work::Decode { bytes: encoded.len() })?;
        let Value::Map(map) = cbor::decode("claims set", encoded)? else { return Err(AttestationError::Claims) };
        cbor::labels(&map).ok_or(AttestationError::Claims)?;
        let mut claims = Self { encoded: encoded.to_vec(), ..Self::default() };
        for (key, value) in &map {
            if let Some(label) = key.as_integer().and_then(|label| i64::try_from(label).ok()) {
                claims.read(label, value, meter)?;
            }
        }
        Ok(claims)
    }

    /// Checks the token's own time claims against `now_s`, the block timestamp in Unix seconds.
    ///
    /// # Errors
    /// Returns [`AttestationError::Age`] if the token has expired, or if `nbf` or `iat` is more than
    /// [`TOKEN_AHEAD_S_MAX`] seconds in the future.
    pub fn check_time(&self, now_s: u64) -> Result<(), AttestationError> {
        let ahead = now_s.saturating_add(TOKEN_AHEAD_S_MAX);
        if self.expires_s.is_some_and(|expires| expires <= now_s) {
            return Err(AttestationError::Age { reason: "expired" });
        }
        if self.not_before_s.is_some_and(|from| from > ahead) || self.issued_s.is_some_and(|at| at > ahead) {
            return Err(AttestationError::Age { reason: "not yet valid" });
        }
        Ok(())
    }

    fn read(&mut self, label: i64, value: &Value, meter: &mut dyn Meter) -> Result<(), AttestationError> {
        let invalid = |reason| AttestationError::Claim { label, reason };
        let time = || cbor::unsigned(value).ok_or(invalid("expected an unsigned Unix timestamp in seconds"));
        let reads_psa = meter.features().psa_claims;
        match if reads_psa { label::registered(label) } else { label } {
            label::EXPIRES => self.expires_s = Some(time()?),
            label::NOT_BEFORE => self.not_before_s = Some(time()?),
            label::ISSUED => self.issued_s = Some(time()?),
            label::NONCE => {
                // A token can have the claim under both of its labels.
                self.nonces.extend(nonces(value)?);
                limit("nonces in a token", self.nonces.len(), TOKEN_NONCES_MAX)?;
            }
            label::PSA_LIFECYCLE if reads_psa && !is_trusted_lifecycle(value) => {
                return Err(invalid(
                    "the device is not provisioned, its root of trust is open to a debugger, or it is decommissioned",
                ));
            }
            label::DEBUG_STATUS => {
                let status = cbor::unsigned(value).and_then(DebugStatus::from_number);
                self.debug_status = Some(status.ok_or(invalid("expected a debug status from 0 to 4"))?);
            }
            label::MEASUREMENTS => {
                for entry in entries(label, value)? {
                    let [Value::Integer(_), Value::Bytes(body)] = entry.as_array().map_or(&[][..], Vec::as_slice)
                    else {
                        return Err(invalid("expected each entry to be a content format and a byte string"));
                    };
                    meter.spend(Work::Hash { bytes: body.len() })?;
                    self.measurements.push(sha256(body).to_vec());
                }
            }
            label::PSA_COMPONENTS => {
                for component in entries(label, value)? {
                    self.measurements.push(
                        psa_measurement(component).ok_or(invalid("software component has no valid measurement"))?,
                    );
                }
            }
            label::UEID if !value.as_bytes().is_some_and(|ueid| UEID_BYTES.contains(&ueid.len())) => {
                return Err(invalid("expected 7 to 33 bytes"));
            }
            label::OEM_BOOT if !value.is_bool() => return Err(invalid("expected a boolean")),
            label::SUBMODULES if !value.is_map() => return Err(invalid("expected a map")),
            label::MANIFESTS if !value.is_array() => return Err(invalid("expected an array")),
            _ => {}
        }
        limit("measurements in a token", self.measurements.len(), TOKEN_MEASUREMENTS_MAX)
    }
}

fn entries(label: i64, value: &Value) -> Result<&[Value], AttestationError> {
    let entries = value.as_array().ok_or(AttestationError::Claim { label, reason: "expected an array" })?;
    limit("measurements in a token", entries.len(), TOKEN_MEASUREMENTS_MAX)?;
    Ok(entries)
}

fn nonces(value: &Value) -> Result<Vec<Vec<u8>>, AttestationError> {
    let invalid = AttestationError::Claim {
        label: label::NONCE,
        reason: "expected a nonce of 8 to 64 bytes or an array of nonces",
    };
    let values = match value {
        Value::Array(values) => values.as_slice(),
        single => std::slice::from_ref(single),
    };
    limit("nonces in a token", values.len(), TOKEN_NONCES_MAX)?;
    let nonce = |value: &Value| {
        value.as_bytes().filter(|nonce| (NONCE_BYTES_MIN..=NONCE_BYTES_MAX).contains(&nonce.len())).cloned()
    };
    values.iter().map(nonce).collect::<Option<_>>().ok_or(invalid)
}

fn is_trusted_lifecycle(value: &Value) -> bool {
    cbor::unsigned(value).is_some_and(|state| PSA_TRUSTED_STATES.contains(&(state >> 8)))
}

fn psa_measurement(component: &Value) -> Option<Vec<u8>> {
    let map = component.as_map().filter(|map| cbor::labels(map).is_some())?;
    let (_, value) = map.iter().find(|(key, _)| cbor::unsigned(key) == Some(PSA_MEASUREMENT))?;
    value.as_bytes().filter(|digest| (1..=DIGEST_BYTES_MAX).contains(&digest.len())).cloned()
}
