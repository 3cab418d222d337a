//! The egress policy. A target must be on the allow list for the tenant and the operation, and
//! must have a public address or an alias.
//!
//! ```text
//! form URL ──► target ──► on allow list? ──► alias? ── yes ──► aliased address ──────────────────► admitted
//!                                              └ no ──► resolve once ──► all addresses public? ──► admitted (first)
//! ```
//!
//! Bindings can only open sockets to an [`Admitted`] target. They never resolve host names or follow redirects.
use crate::{
    config::{Credential, CredentialEntry, GatewayConfig, HostPattern},
    error::Failure,
    limits,
    target::{Scheme, Target, TargetHost, path_matches, percent_decoded},
    tenant::Scope,
    thing::{Form, Security},
};
use std::{
    future::Future,
    net::{IpAddr, SocketAddr},
    pin::Pin,
    sync::Arc,
};

/// The user name sent with a bearer token. Brokers that support tokens read them from the password and ignore the user
/// name, but MQTT 3.1.1 does not allow a password without one.
const TOKEN_USER: &str = "bearer";

/// A DNS resolver.
pub trait Resolve: Send + Sync {
    /// Resolves `name` to its IP addresses.
    fn resolve(&self, name: String) -> Pin<Box<dyn Future<Output = std::io::Result<Vec<IpAddr>>> + Send + '_>>;
}

/// The operating system's DNS resolver.
#[derive(Debug, Clone, Copy, Default)]
pub struct SystemResolver;

impl Resolve for SystemResolver {
    fn resolve(&self, name: String) -> Pin<Box<dyn Future<Output = std::io::Result<Vec<IpAddr>>> + Send + '_>> {
        Box::pin(async move {
            let found = tokio::net::lookup_host((name, 0)).await?;
            Ok(found.take(limits::RESOLVED_ADDRESSES_MAX).map(|address| address.ip()).collect())
        })
    }
}

/// A target that passed the policy, pinned to one address. Only [`Policy::admit`] creates it.
#[derive(Debug, Clone)]
pub(crate) struct Admitted {
    target: Target,
    address: SocketAddr,
}

impl Admitted {
    pub(crate) fn target(&self) -> &Target {
        &self.target
    }

    /// Returns the pinned address to connect to.
    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }
}

/// The operator's rules for outgoing connections and credentials, as they apply to one tenant and operation.
#[derive(Clone)]
pub(crate) struct Policy {
    config: Arc<GatewayConfig>,
    resolver: Arc<dyn Resolve>,
    scope: Scope,
}

impl Policy {
    pub(crate) fn new(config: Arc<GatewayConfig>, resolver: Arc<dyn Resolve>, scope: Scope) -> Self {
        Self { config, resolver, scope }
    }

    /// Returns the policy for a form, which is stricter if the form overrides the request method.
    pub(crate) fn for_form(&self, target: &Target, form: &Form) -> Self {
        Self { scope: self.scope.with_method(form.method(target.scheme)), ..self.clone() }
    }

    /// Checks a target against the policy and pins its address.
    ///
    /// # Errors
    /// Returns a `NotAllowed` failure if the policy denies the target, or `Unreachable` if its host does not resolve.
    pub(crate) async fn admit(&self, target: Target) -> Result<Admitted, Failure> {
        self.check_allow_list(&target)?;
        let alias = self.config.aliases.iter().find(|(host, _)| *host == target.host);
        let address = match (alias, &target.host) {
            (Some((_, address)), _) => *address,
            (None, TargetHost::Address(address)) => first_public_address(&target, &[*address])?,
            (None, TargetHost::Name(name)) => {
                let found = self.resolver.resolve(name.clone()).await;
                let found = found.map_err(|error| Failure::unreachable(format!("{name}: {error}")))?;
                first_public_address(&target, &found)?
            }
        };
        Ok(Admitted { address: SocketAddr::new(address, target.port), target })
    }

    /// Checks that a target is on the allow list.
    ///
    /// # Errors
    /// Returns a `NotAllowed` failure if no rule matches.
    pub(crate) fn check_allow_list(&self, target: &Target) -> Result<(), Failure> {
        if matches!(target.scheme, Scheme::Http | Scheme::Https | Scheme::Coap) && may_traverse(&target.path) {
            return Err(Failure::not_allowed(format!(
                "{target}: a server may read this path as leaving its directory"
            )));
        }
        let is_listed = self.config.allow.iter().filter(|rule| rule.audience.serves(self.scope)).any(|rule| {
            let host = match (&rule.host, &target.host) {
                (HostPattern::Exactly(host), other) => host == other,
                (HostPattern::Below(parent), TargetHost::Name(name)) => name
                    .strip_suffix(parent.as_str())
                    .is_some_and(|subdomain| subdomain.len() > 1 && subdomain.ends_with('.')),
                (HostPattern::Below(_), TargetHost::Address(_)) => false,
            };
            host && rule.scheme == target.scheme && rule.port == target.port && path_matches(&rule.path, &target.path)
        });
        if is_listed {
            Ok(())
        } else {
            Err(self.scope.denied(format!("{target} is not on the allow list"), "[[allow]]"))
        }
    }

    /// Checks that the credentials for a form's security schemes are configured.
    ///
    /// # Errors
    /// Returns a `NotAllowed` failure if a credential is missing, or `UnsupportedForm` for an unsupported scheme.
    pub(crate) fn check_credentials(&self, target: &Target, security: &[Security]) -> Result<(), Failure> {
        match target.scheme {
            Scheme::Http | Scheme::Https => {}
            // CoAP cannot authenticate without DTLS or OSCORE.
            Scheme::Coap if security.iter().any(|candidate| *candidate != Security::NoSec) => {
                return Err(Failure::unsupported("coap forms support only the nosec security scheme"));
            }
            Scheme::Coap => return Ok(()),
            Scheme::Mqtt | Scheme::Mqtts | Scheme::Amqp | Scheme::Amqps => {
                return self.login(target, security).map(drop);
            }
        }
        security.iter().try_for_each(|candidate| {
            let (kind, found) = match candidate {
                Security::NoSec => return Ok(()),
                Security::Basic => {
                    ("basic", self.credential(target, |candidate| matches!(candidate, Credential::Basic { .. })))
                }
                Security::Bearer => {
                    ("bearer", self.credential(target, |candidate| matches!(candidate, Credential::Bearer { .. })))
                }
                Security::ApiKey => {
                    ("apikey", self.credential(target, |candidate| matches!(candidate, Credential::ApiKey { .. })))
                }
                Security::Other(scheme) => {
                    return Err(Failure::unsupported(format!("unsupported security scheme {scheme}")));
                }
            };
            found.map(drop).ok_or_else(|| self.no_credential(target, kind))
        })
    }

    /// Returns the user name and password for a broker, if the form requires them.
    ///
    /// # Errors
    /// Returns a `NotAllowed` failure if the credential is missing, or `UnsupportedForm` if brokers do not support the
    /// scheme.
    pub(crate) fn login(&self, target: &Target, security: &[Security]) -> Result<Option<(String, String)>, Failure> {
        let mut login = None;
        for scheme in security {
            match scheme {
                Security::NoSec => {}
                Security::Basic => {
                    match self.credential(target, |candidate| matches!(candidate, Credential::Basic { .. })) {
                        Some(Credential::Basic { user, password }) => login = Some((user.clone(), password.0.clone())),
                        _ => return Err(self.no_credential(target, "basic")),
                    }
                }
                Security::Bearer => {
                    match self.credential(target, |candidate| matches!(candidate, Credential::Bearer { .. })) {
                        Some(Credential::Bearer { token }) => login = Some((TOKEN_USER.to_owned(), token.0.clone())),
                        _ => return Err(self.no_credential(target, "bearer")),
                    }
                }
                other => {
                    return Err(Failure::unsupported(format!(
                        "{} forms support only the nosec, basic and bearer security schemes, not {other:?}",
                        target.scheme.name()
                    )));
                }
            }
        }
        Ok(login)
    }

    /// Returns the tenant's first credential for the operation and the target's host and port that satisfies
    /// `predicate`. The port must match because another port may belong to a different service.
    pub(crate) fn credential(&self, target: &Target, predicate: impl Fn(&Credential) -> bool) -> Option<&Credential> {
        let is_usable = |entry: &&CredentialEntry| {
            entry.host == target.host && entry.port == target.port && entry.audience.serves(self.scope)
        };
        let usable = self.config.credentials.iter().filter(is_usable);
        usable.map(|entry| &entry.credential).find(|credential| predicate(credential))
    }

    /// Returns the failure for a form that requires a credential that the tenant does not have.
    pub(crate) fn no_credential(&self, target: &Target, kind: &str) -> Failure {
        let problem = format!("{}, port {}: no {kind} credential is configured", target.host, target.port);
        self.scope.denied(problem, "[[credential]]")
    }

    /// Returns whether a client certificate is configured for a target.
    pub(crate) fn has_certificate(&self, target: &Target) -> bool {
        self.credential(target, |candidate| matches!(candidate, Credential::Certificate { .. })).is_some()
    }

    pub(crate) fn config(&self) -> &GatewayConfig {
        &self.config
    }
}

/// Returns whether a path has a segment that some servers read as `..` or as a separator, although URL parsers do not.
/// Such servers strip parameters (`..;x`) or whitespace, or decode the path twice (`%252e`).
fn may_traverse(path: &str) -> bool {
    path.split('/').any(|segment| {
        let once = percent_decoded(segment);
        let twice = percent_decoded(&String::from_utf8_lossy(&once));
        let name = twice.split(|byte| *byte == b';').next().unwrap_or_default();
        name.trim_ascii() == b".." || twice.iter().any(|byte| matches!(byte, b'/' | b'\\'))
    })
}

/// Returns the first address if all of them are public. A single non-public address suggests a DNS rebinding attack.
fn first_public_address(target: &Target, addresses: &[IpAddr]) -> Result<IpAddr, Failure> {
    for address in addresses {
        if let Some(kind) = crate::address::non_public_range(*address) {
            return Err(Failure::not_allowed(format!("{target}: {address} is not public ({kind}); add an [[alias]]")));
        }
    }
    addresses.first().copied().ok_or_else(|| Failure::unreachable(format!("{target}: the host name has no address")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matches_path_wildcards() {
        for (pattern, path, expected) in [
            ("/", "/", true),
            ("/", "/a", false),
            ("/a", "/a", true),
            ("/a", "/a/", false),
            ("/v1/*", "/v1/quotes", true),
            ("/v1/*", "/v1/", true),
            ("/v1/*", "/v1/quotes/7", false),
            ("/v1/*/t", "/v1/7/t", true),
            ("/v1/*/t", "/v1/t", false),
            ("/a-*.json", "/a-7.json", true),
            ("/a-*.json", "/a-7.xml", false),
            ("/a*b*c", "/a1b2c", true),
            ("/a*b*c", "/a1c2b", false),
            ("/v1/**", "/v1/a/b/c", true),
            ("/v1/**", "/v1/", true),
            ("/v1/**", "/v2/a", false),
            ("/v1/**", "/v10/a", false),
            ("/*/x/**", "/7/x/a/b", true),
            ("/*/x/**", "/7/y/a/b", false),
            ("/**", "/anything/at/all", true),
        ] {
            assert_eq!(path_matches(pattern, path), expected, "{pattern} {path}");
        }
    }
}
