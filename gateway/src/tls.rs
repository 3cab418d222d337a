//! TLS configuration for stream-based protocols: trusted certificate authorities and per-host client certificates.
use crate::{
    config::{Credential, GatewayConfig},
    error::{Failure, GatewayError},
    policy::Policy,
    target::{Target, TargetHost},
};
use rumqttc::tokio_rustls::TlsConnector;
use rustls::{
    ClientConfig, RootCertStore,
    crypto::ring,
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, pem::PemObject},
};
use std::sync::{Arc, OnceLock};

/// The certificate authorities that the gateway trusts.
pub(crate) struct Tls {
    operator_roots: Vec<CertificateDer<'static>>,
    /// The root store. It is loaded lazily because many gateways only make plaintext connections on a local network.
    roots: OnceLock<Arc<RootCertStore>>,
}

impl Tls {
    /// Parses the configured certificates.
    ///
    /// # Errors
    /// Returns [`GatewayError::Field`] if a certificate is invalid.
    pub(crate) fn new(config: &GatewayConfig) -> Result<Self, GatewayError> {
        let invalid =
            |field: &str, problem| GatewayError::Field { field: field.to_owned(), value: String::new(), problem };
        let mut operator_roots = Vec::new();
        for authority in &config.authorities {
            let found = certificates(authority).filter(|found| !found.is_empty());
            operator_roots.extend(found.ok_or_else(|| invalid("ca", "expected PEM certificates"))?);
        }
        for entry in &config.credentials {
            if let Credential::Certificate { pem } = &entry.credential {
                identity(pem.0.as_bytes())
                    .ok_or_else(|| invalid("credential", "expected a PEM certificate and key"))?;
            }
        }
        Ok(Self { operator_roots, roots: OnceLock::new() })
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
        let builder = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()))
            .with_safe_default_protocol_versions()
            .map_err(|error| invalid(error.to_string()))?
            .with_root_certificates(self.roots.get_or_init(|| Arc::new(self.load())).clone());
        let certificate = policy.credential(target, |credential| matches!(credential, Credential::Certificate { .. }));
        let mut config = match certificate {
            Some(Credential::Certificate { pem }) => {
                let (chain, key) =
                    identity(pem.0.as_bytes()).ok_or_else(|| invalid("invalid client certificate".to_owned()))?;
                builder.with_client_auth_cert(chain, key).map_err(|error| invalid(error.to_string()))?
            }
            _ => builder.with_no_client_auth(),
        };
        config.alpn_protocols.extend(alpn.map(Vec::from));
        Ok((Arc::new(config).into(), name))
    }

    /// Loads the bundled, system and operator-provided authorities. Certificates that rustls cannot parse are skipped.
    fn load(&self) -> RootCertStore {
        let mut roots = RootCertStore { roots: webpki_roots::TLS_SERVER_ROOTS.to_vec() };
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        roots.add_parsable_certificates(self.operator_roots.iter().cloned());
        roots
    }
}

fn certificates(pem: &[u8]) -> Option<Vec<CertificateDer<'static>>> {
    CertificateDer::pem_slice_iter(pem).collect::<Result<_, _>>().ok()
}

/// Parses a certificate chain and its private key from one PEM document.
pub(crate) fn identity(pem: &[u8]) -> Option<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>)> {
    let chain = certificates(pem).filter(|chain| !chain.is_empty())?;
    Some((chain, PrivateKeyDer::from_pem_slice(pem).ok()?))
}
