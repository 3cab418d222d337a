//! TLS configuration for stream-based protocols: trusted certificate authorities and per-host client certificates.
use crate::{
    config::{BindingsConfig, Credential},
    error::{ConfigError, Failure},
    policy::Policy,
    target::{Target, TargetHost},
};
use pervade_host::tls::{Trust, identity};
use rustls::{
    pki_types::{ServerName, UnixTime},
    time_provider::TimeProvider,
};
use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, UNIX_EPOCH},
};
use tokio_rustls::TlsConnector;

/// The start of 2026. A host that reports an earlier time has no clock.
const PLAUSIBLE_SINCE: Duration = Duration::from_secs(1_767_225_600);
/// The last time that a journal of this process has read, in Unix milliseconds.
static STORED_MS: AtomicU64 = AtomicU64::new(0);

/// The time at which certificates are checked. Without a clock, none would be valid yet.
#[derive(Debug)]
struct KnownTime;

impl TimeProvider for KnownTime {
    fn current_time(&self) -> Option<UnixTime> {
        let host = UNIX_EPOCH.elapsed().ok().filter(|host| *host >= PLAUSIBLE_SINCE);
        Some(UnixTime::since_unix_epoch(host.unwrap_or_else(|| Duration::from_millis(noted_time_ms()))))
    }
}

/// Returns the host's clock, or the journal's last time while that clock is not set.
pub fn known_time() -> Arc<dyn TimeProvider> {
    Arc::new(KnownTime)
}

/// Records a time in Unix milliseconds that is known to have passed. [`known_time`] falls back on the latest one.
pub fn note_time(unix_ms: u64) {
    STORED_MS.fetch_max(unix_ms, Ordering::Relaxed);
}

/// Returns the latest time that was passed to [`note_time`], or 0.
pub fn noted_time_ms() -> u64 {
    STORED_MS.load(Ordering::Relaxed)
}

/// Parses the configured certificates, and returns those that the gateway trusts.
///
/// # Errors
/// Returns [`ConfigError::Field`] if a certificate is invalid.
pub(crate) fn load_trust(config: &BindingsConfig) -> Result<Arc<Trust>, ConfigError> {
    let invalid = |field: &str, problem| ConfigError::Field { field: field.to_owned(), value: String::new(), problem };
    for entry in &config.credentials {
        if let Credential::Certificate { pem } = &entry.credential {
            identity(pem.0.as_bytes()).ok_or_else(|| invalid("credential", "expected a PEM certificate and key"))?;
        }
    }
    Trust::new(&config.authorities).map_err(|_| invalid("ca", "expected PEM certificates"))
}

/// Returns the TLS connector for a target and the server name to verify. `alpn` is the application protocol to request
/// (RFC 7301).
///
/// # Errors
/// Returns a `NotAllowed` failure if the client certificate does not match its key, or if the host is not a valid TLS
/// server name.
pub(crate) fn connector(
    trust: &Arc<Trust>,
    policy: &Policy,
    target: &Target,
    alpn: Option<&str>,
) -> Result<(TlsConnector, ServerName<'static>), Failure> {
    let host = &target.host;
    let invalid = |problem: String| Failure::not_allowed(format!("{host}: {problem}"));
    let name = match host {
        TargetHost::Address(address) => ServerName::IpAddress((*address).into()),
        TargetHost::Name(name) => {
            ServerName::try_from(name.clone()).map_err(|_| invalid("invalid TLS server name".to_owned()))?
        }
    };
    let certificate = policy.credential(target, |credential| matches!(credential, Credential::Certificate { .. }));
    let own = if let Some(Credential::Certificate { pem }) = certificate { Some(pem.0.as_bytes()) } else { None };
    let mut config = trust.client(own).map_err(|error| invalid(error.to_string()))?;
    config.time_provider = known_time();
    config.alpn_protocols.extend(alpn.map(Vec::from));
    Ok((Arc::new(config).into(), name))
}
