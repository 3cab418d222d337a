//! The `[[opcua]]` section of the configuration, and the choice of an endpoint.
//!
//! The operator decides on security. If a server has a section with a certificate, the gateway connects only over a
//! secure channel to a pinned certificate. A description can demand a secure channel, but it cannot waive one.
use crate::{
    config::{host, invalid_field, read, section},
    error::{ConfigError, Failure},
    limits::CONFIGURED_MAX,
    policy::Policy,
    target::{Target, TargetHost},
    tenant::{Audience, Permission, Tenant},
    thing::Security,
};
use alloy_primitives::{B256, hex};
use aws_lc_rs::digest::{SHA256, digest};
use opcua::{
    crypto::{CertificateStore, PrivateKey, X509},
    types::{DateTime, EndpointDescription, MessageSecurityMode, UserTokenPolicy, UserTokenType},
};
use serde::Deserialize;
use serde_json::Value;
use std::{
    fs, io,
    path::{Path, PathBuf},
};
use tempfile::TempDir;

/// The application URI of a gateway whose section specifies none.
const APPLICATION_URI: &str = "urn:pervade:gateway";
/// The supported security policies, weakest first. The deprecated ones use SHA-1 or RSA with PKCS #1 v1.5 encryption.
const POLICIES: [&str; 3] = ["Aes128_Sha256_RsaOaep", "Basic256Sha256", "Aes256_Sha256_RsaPss"];
const POLICY_PREFIX: &str = "http://opcfoundation.org/UA/SecurityPolicy#";

/// The `[[opcua]]` sections.
#[derive(Debug)]
pub(super) struct OpcUaSettings(Vec<Section>);

#[derive(Debug)]
struct Section {
    host: TargetHost,
    port: u16,
    audience: Audience,
    /// `None` if the operator has chosen a channel without security.
    application: Option<Application>,
}

/// The gateway's identity toward one server, and the certificates that identify that server.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Application {
    uri: String,
    /// The gateway's certificate in DER format.
    certificate: Vec<u8>,
    /// The absolute path of the private key. The library reads keys only from files.
    key: PathBuf,
    /// The SHA-256 fingerprints of the trusted server certificates.
    trusted: Vec<B256>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RawSection {
    host: String,
    port: u16,
    #[serde(default)]
    insecure: bool,
    certificate: Option<PathBuf>,
    key: Option<PathBuf>,
    application_uri: Option<String>,
    #[serde(default)]
    server_certificates: Vec<String>,
    #[serde(default)]
    tenants: Vec<Tenant>,
    #[serde(default)]
    operations: Vec<Permission>,
}

impl OpcUaSettings {
    pub(super) fn parse(value: toml::Value, directory: &Path) -> Result<Self, ConfigError> {
        let sections: Vec<RawSection> = section("opcua", value)?;
        if sections.len() > CONFIGURED_MAX {
            return Err(invalid_field("opcua".to_owned(), sections.len(), "at most 1,024 entries are allowed"));
        }
        let checked = sections.into_iter().enumerate().map(|(index, raw)| raw.check(index, directory));
        checked.collect::<Result<_, _>>().map(Self)
    }
}

impl RawSection {
    fn check(self, index: usize, directory: &Path) -> Result<Section, ConfigError> {
        let field = |name: &str| format!("opcua[{index}].{name}");
        let application = match (&self.certificate, &self.key, self.insecure) {
            (Some(certificate), Some(key), false) => {
                Some(self.application(&field, &directory.join(certificate), &directory.join(key))?)
            }
            (None, None, true) if self.server_certificates.is_empty() => None,
            (.., true) => return Err(invalid_field(field("insecure"), true, "excludes certificates and a key")),
            (.., false) => {
                let problem = "needs both a certificate and a key";
                return Err(invalid_field(format!("opcua[{index}]"), &self.host, problem));
            }
        };
        let audience = Audience::of_secret(&format!("opcua[{index}]"), self.tenants, self.operations)?;
        Ok(Section { host: host(field("host"), &self.host)?, port: self.port, audience, application })
    }

    fn application(
        &self,
        field: &dyn Fn(&str) -> String,
        certificate_file: &Path,
        key: &Path,
    ) -> Result<Application, ConfigError> {
        let invalid = |name: &str, file: &Path, problem| invalid_field(field(name), file.display(), problem);
        let not_pem = || invalid("certificate", certificate_file, "expected one PEM certificate");
        let certificate = read(field("certificate: "), certificate_file)?;
        let certificate = X509::from_pem(certificate.as_bytes()).map_err(|_| not_pem())?;
        let is_key = PrivateKey::from_pem(read(field("key: "), key)?.as_bytes()).is_ok();
        let absolute = std::path::absolute(key).ok().filter(|_| is_key);
        let uri = self.application_uri.clone().unwrap_or_else(|| APPLICATION_URI.to_owned());
        if certificate.is_application_uri_valid(&uri).is_err() {
            let problem = "must be the first subject alternative name of the certificate";
            return Err(invalid_field(field("application_uri"), uri, problem));
        }
        let trusted = self.server_certificates.iter().map(|text| {
            let fingerprint = text.replace(':', "").parse();
            fingerprint.map_err(|_| invalid_field(field("server_certificates"), text, "expected a SHA-256 fingerprint"))
        });
        Ok(Application {
            uri,
            certificate: certificate.to_der().map_err(|_| not_pem())?,
            key: absolute.ok_or_else(|| invalid("key", key, "expected an unencrypted RSA key in PEM format"))?,
            trusted: trusted.collect::<Result<_, _>>()?,
        })
    }
}

/// Everything that determines what a session may do. Only operations with equal access share a session.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct Access {
    /// The user name and the password.
    pub(super) login: Option<(String, String)>,
    /// The identities of a secure channel. Without them, the channel has no security.
    application: Option<Application>,
    /// Whether the description asks for a channel that is signed but not encrypted.
    is_signed_only: bool,
    /// The security policy that the description asks for.
    policy: Option<&'static str>,
}

impl Access {
    /// Combines a form's security schemes with the operator's configuration.
    ///
    /// # Errors
    /// Returns a `NotAllowed` failure if the tenant lacks a certificate or a password, or `UnsupportedForm` for an
    /// unsupported scheme.
    pub(super) fn of(rules: &Policy, target: &Target, security: &[Security]) -> Result<Self, Failure> {
        let mut mode = "None";
        let mut policy = None;
        let mut has_login = false;
        for scheme in security {
            let (name, terms) = match scheme {
                Security::NoSec => continue,
                Security::Basic => {
                    has_login = true;
                    continue;
                }
                Security::Extension { scheme, terms } => (scheme.as_str(), terms),
                other => return Err(Failure::unsupported(format!("OPC UA does not support the scheme {other:?}"))),
            };
            let text = |term: &str| terms.get(term).and_then(Value::as_str).unwrap_or_default();
            match (name, text("uav:securityMode"), text("uav:userIdentityToken")) {
                ("uav:channelsec", "None", _) | ("uav:authentication", _, "Anonymous") => {}
                ("uav:channelsec", wanted @ ("Sign" | "SignAndEncrypt"), _) => {
                    let named = text("uav:securityPolicy");
                    mode = wanted;
                    policy = POLICIES.into_iter().find(|known| *known == short_name(named));
                    if policy.is_none() && !named.is_empty() {
                        let known = POLICIES.join(", ");
                        return Err(Failure::unsupported(format!("uav:securityPolicy {named} is not one of {known}")));
                    }
                }
                ("uav:authentication", _, "UserName") => has_login = true,
                _ => {
                    return Err(Failure::unsupported(format!(
                        "{name}: expected uav:channelsec with a uav:securityMode, or uav:authentication with the \
                         uav:userIdentityToken Anonymous or UserName"
                    )));
                }
            }
        }

        // If the operator has sections for the server, one must serve this owner even without a secure channel.
        let sections = rules.config().settings::<OpcUaSettings>().into_iter().flat_map(|settings| &settings.0);
        let sections: Vec<_> = sections.filter(|it| it.host == target.host && it.port == target.port).collect();
        let serving = sections.iter().find(|section| rules.serves(&section.audience));
        let application = serving.and_then(|section| section.application.clone());
        if (application.is_none() && mode != "None") || (serving.is_none() && !sections.is_empty()) {
            let problem = format!("{}, port {}: a secure channel needs a certificate", target.host, target.port);
            return Err(rules.denied(problem, "[[opcua]]"));
        }

        let login = if has_login { rules.login(target, &[Security::Basic])? } else { None };
        // Encrypting only the password does not help, because nothing vouches for the key that the server presents.
        if login.is_some() && serving.is_none() {
            let problem = format!(
                "{}, port {}: others on the network could obtain the password, so a login needs a certificate, or \
                 `insecure = true` for a server without secure channels",
                target.host, target.port
            );
            return Err(rules.denied(problem, "[[opcua]]"));
        }
        Ok(Self { login, application, is_signed_only: mode == "Sign", policy })
    }

    pub(super) fn is_secure(&self) -> bool {
        self.application.is_some()
    }

    pub(super) fn application_uri(&self) -> &str {
        self.application.as_ref().map_or(APPLICATION_URI, |application| &application.uri)
    }

    /// Selects the strongest suitable endpoint. The list is not authenticated, so the mode never depends on it.
    ///
    /// # Errors
    /// Returns a `NotAllowed` failure if no endpoint is suitable, or if its certificate is not trusted.
    pub(super) fn choose(&self, endpoints: Vec<EndpointDescription>) -> Result<EndpointDescription, Failure> {
        let mode = match (self.is_secure(), self.is_signed_only) {
            (false, _) => MessageSecurityMode::None,
            (true, true) => MessageSecurityMode::Sign,
            (true, false) => MessageSecurityMode::SignAndEncrypt,
        };
        let offer = |it: &EndpointDescription| {
            format!("{:?} {}", it.security_mode, short_name(it.security_policy_uri.as_ref()))
        };
        let offers = endpoints.iter().map(offer).collect::<Vec<_>>().join(", ");
        let strength = |endpoint: &EndpointDescription| {
            let name = short_name(endpoint.security_policy_uri.as_ref());
            let rank = POLICIES.iter().position(|known| *known == name && self.policy.is_none_or(|it| it == name));
            let rank = if self.is_secure() { rank } else { (name == "None").then_some(0) };
            rank.filter(|_| endpoint.security_mode == mode)
        };
        let best = endpoints.into_iter().filter(|endpoint| strength(endpoint).is_some()).max_by_key(strength);
        let mut endpoint = best.ok_or_else(|| {
            let fix = if self.is_secure() { "" } else { "; add an [[opcua]] section for a secure channel" };
            Failure::not_allowed(format!(
                "the server has no endpoint with the security mode {mode:?}{fix}. It has: {offers}"
            ))
        })?;
        let kind = if self.login.is_some() { UserTokenType::UserName } else { UserTokenType::Anonymous };
        let is_usable = |token: &UserTokenPolicy| {
            let name = short_name(token.security_policy_uri.as_ref());
            // The description chooses `Sign`, and must not thereby expose the operator's password on the network.
            let is_exposed = self.is_signed_only && self.login.is_some() && name == "None";
            token.token_type == kind && !is_exposed && (["", "None"].contains(&name) || POLICIES.contains(&name))
        };
        let tokens = endpoint.user_identity_tokens.get_or_insert_default();
        tokens.retain(is_usable);
        if tokens.is_empty() {
            let fix = "a user needs the security scheme basic (--login) and a [[credential]]";
            return Err(Failure::not_allowed(format!("the server does not accept {kind:?} users; {fix}")));
        }
        self.application.as_ref().map_or(Ok(()), |application| application.check_trust(&endpoint))?;
        Ok(endpoint)
    }

    /// Returns the certificate store for a chosen endpoint, and the directory that must outlive the session.
    ///
    /// The library keeps its trust list in files. The directory holds only the two public certificates.
    pub(super) fn store(&self, endpoint: &EndpointDescription) -> io::Result<(CertificateStore, Option<TempDir>)> {
        let Some(application) = &self.application else { return Ok((empty_store(), None)) };
        let directory = tempfile::Builder::new().prefix("pervade-opcua-").tempdir()?;
        let own = directory.path().join("gateway.der");
        fs::write(&own, &application.certificate)?;
        let (mut store, _, key) = CertificateStore::new_with_x509_data(
            directory.path(),
            false,
            Some(&own),
            Some(&application.key),
            None::<opcua::crypto::X509Data>,
        );
        key.ok_or_else(|| io::Error::other(format!("cannot read {}", application.key.display())))?;
        let server = X509::from_byte_string(&endpoint.server_certificate).map_err(io::Error::other)?;
        let trusted = store.trusted_certs_dir().join(CertificateStore::cert_file_name(&server));
        fs::write(trusted, &endpoint.server_certificate)?;
        // The fingerprint identifies the server, so the host names in its certificate do not matter.
        store.set_skip_verify_certs(true);
        Ok((store, Some(directory)))
    }
}

impl Application {
    fn check_trust(&self, endpoint: &EndpointDescription) -> Result<(), Failure> {
        let fingerprint = B256::from_slice(digest(&SHA256, endpoint.server_certificate.as_ref()).as_ref());
        if !self.trusted.contains(&fingerprint) {
            return Err(Failure::not_allowed(format!(
                "the server's certificate is not trusted. Verify that its SHA-256 fingerprint is {}, and add it to \
                 server_certificates under [[opcua]]",
                hex::encode(fingerprint)
            )));
        }
        let certificate = X509::from_byte_string(&endpoint.server_certificate);
        let is_current = certificate.and_then(|certificate| certificate.is_time_valid(&DateTime::now().as_chrono()));
        is_current.map_err(|error| Failure::not_allowed(format!("the server's certificate is invalid: {error}")))
    }
}

/// Returns a store without any certificate, for a channel without security.
pub(super) fn empty_store() -> CertificateStore {
    CertificateStore::new(Path::new("/dev/null"))
}

fn short_name(policy: &str) -> &str {
    policy.strip_prefix(POLICY_PREFIX).unwrap_or(policy)
}
