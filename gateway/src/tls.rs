//! TLS configuration for stream-based protocols: trusted certificate authorities and per-host client certificates.
use crate::{
    config::{Credential, GatewayConfig},
    error::{Failure, GatewayError},
    policy::Policy,
    target::{Target, TargetHost},
};
use pervade_tls::{Trust, identity};
use rumqttc::tokio_rustls::TlsConnector;
use rustls::pki_types::ServerName;
use std::sync::Arc;

/// The certificates that the gateway trusts.
pub(crate) struct Tls(Arc<Trust>);

impl Tls {
    /// Parses the configured certificates.
    ///
    /// # Errors
    /// Returns [`GatewayError::Field`] if a certificate is invalid.
    pub(crate) fn new(config: &GatewayConfig) -> Result<Self, GatewayError> {
        let invalid =
            |field: &str, problem| GatewayError::Field { field: field.to_owned(), value: String::new(), problem };
        for entry in &config.credentials {
            if let Credential::Certificate { pem } = &entry.credential {
                identity(pem.0.as_bytes())
                    .ok_or_else(|| invalid("credential", "expected a PEM certificate and key"))?;
            }
        }
        Trust::new(&config.authorities).map(Self).map_err(|_| invalid("ca", "expected PEM certificates"))
    }

    /// Returns the TLS connector for a target and the server name to verify. `alpn` is the application protocol to
    /// request (RFC 7301).
    ///
    /// # Errors
    /// Returns a `NotAllowed` failure if the client certificate does not match its key, or if the host is not a valid
    /// TLS server name.
    pub(crate) fn connector(
        &self,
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
        let mut config = self.0.client(own).map_err(|error| invalid(error.to_string()))?;
        config.alpn_protocols.extend(alpn.map(Vec::from));
        Ok((Arc::new(config).into(), name))
    }
}
