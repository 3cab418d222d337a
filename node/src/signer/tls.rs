//! Mutual TLS between a node and its signer. Each side presents a certificate and has its own list of trusted
//! authorities.
use crate::{
    NodeError,
    tls::{certificates, invalid_file, private_key},
};
use rustls::{
    ClientConfig, RootCertStore, ServerConfig,
    crypto::ring,
    pki_types::{CertificateDer, PrivateKeyDer},
    server::WebPkiClientVerifier,
    version::TLS13,
};
use std::{path::PathBuf, sync::Arc};
use tokio_rustls::{TlsAcceptor, TlsConnector};

/// The certificate files of one side of the connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlsFiles {
    /// The PEM file with this side's certificate and private key.
    pub certificate: PathBuf,
    /// The PEM file with the certificate authorities that are trusted for the other side, or with the other side's
    /// certificate itself.
    pub authorities: PathBuf,
}

impl TlsFiles {
    /// Builds the signer's TLS acceptor.
    ///
    /// # Errors
    /// Returns an error if a file is unreadable or invalid.
    pub(super) fn acceptor(&self) -> Result<TlsAcceptor, NodeError> {
        let provider = Arc::new(ring::default_provider());
        let verifier = WebPkiClientVerifier::builder_with_provider(self.roots()?, provider.clone()).build();
        let verifier = verifier.map_err(|error| invalid_file(&self.authorities, "ca", error))?;
        let certificate_error = |error| invalid_file(&self.certificate, "cert", error);
        let builder = ServerConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&TLS13])
            .map_err(certificate_error)?;
        let (chain, key) = self.identity()?;
        let config =
            builder.with_client_cert_verifier(verifier).with_single_cert(chain, key).map_err(certificate_error)?;
        Ok(Arc::new(config).into())
    }

    /// Builds the node's TLS connector.
    ///
    /// # Errors
    /// Returns an error if a file is unreadable or invalid.
    pub(super) fn connector(&self) -> Result<TlsConnector, NodeError> {
        let certificate_error = |error| invalid_file(&self.certificate, "cert", error);
        let provider = Arc::new(ring::default_provider());
        let builder = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&TLS13])
            .map_err(certificate_error)?;
        let (chain, key) = self.identity()?;
        let config = builder
            .with_root_certificates(self.roots()?)
            .with_client_auth_cert(chain, key)
            .map_err(certificate_error)?;
        Ok(Arc::new(config).into())
    }

    fn roots(&self) -> Result<Arc<RootCertStore>, NodeError> {
        let mut roots = RootCertStore::empty();
        for certificate in certificates(&self.authorities, "ca")? {
            roots.add(certificate).map_err(|error| invalid_file(&self.authorities, "ca", error))?;
        }
        Ok(Arc::new(roots))
    }

    fn identity(&self) -> Result<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>), NodeError> {
        Ok((certificates(&self.certificate, "cert")?, private_key(&self.certificate, "cert")?))
    }
}
