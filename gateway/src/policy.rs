//! What a gateway reaches: the operator's list, and addresses of the public internet unless an alias says otherwise.
//!
//! ```text
//! form's address ──► target ──► on the list? ──► alias? ── yes ──► its address ─────────────────────────────► admitted
//!                                                   └ no ──► name resolved once ──► every address public? ──► (first)
//! ```
//!
//! Sockets are opened to what is [`Admitted`] and to nothing else: the bindings have no other way to an address, follow no
//! redirects, and resolve no names.
use crate::{
    config::{Credential, GatewayConfig, HostPattern},
    error::Failure,
    limits,
    target::{Scheme, Target, TargetHost, path_matches},
    thing::Security,
};
use std::{
    future::Future,
    net::{IpAddr, SocketAddr},
    pin::Pin,
};

/// The user beside a bearer token: brokers that take tokens take them as the password, and look at nothing else. It is not
/// empty, since MQTT 3.1.1 has no password without a user.
const TOKEN_USER: &str = "bearer";

/// Finds the addresses of a name.
pub trait Resolve: Send + Sync {
    /// The addresses of `name`, at once or later.
    fn resolve(&self, name: String) -> Pin<Box<dyn Future<Output = std::io::Result<Vec<IpAddr>>> + Send + '_>>;
}

/// Resolution by the operating system.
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

/// A target that may be reached, at one address. Made by [`Policy::admit`] only.
#[derive(Debug, Clone)]
pub(crate) struct Admitted {
    target: Target,
    address: SocketAddr,
}

impl Admitted {
    pub(crate) fn target(&self) -> &Target {
        &self.target
    }

    /// The one address to connect to.
    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }
}

/// The operator's word over targets.
pub(crate) struct Policy {
    config: GatewayConfig,
    resolver: Box<dyn Resolve>,
}

impl Policy {
    pub(crate) fn new(config: GatewayConfig, resolver: Box<dyn Resolve>) -> Self {
        Self { config, resolver }
    }

    /// Decides over a target and settles its address, before any socket is opened.
    ///
    /// # Errors
    /// Not allowed; unreachable if the name has no address.
    pub(crate) async fn admit(&self, target: Target) -> Result<Admitted, Failure> {
        self.list(&target)?;
        let alias = self.config.aliases.iter().find(|(host, _)| *host == target.host);
        let address = match (alias, &target.host) {
            (Some((_, address)), _) => *address,
            (None, TargetHost::Address(address)) => public(&target, &[*address])?,
            (None, TargetHost::Name(name)) => {
                let found = self.resolver.resolve(name.clone()).await;
                let found = found.map_err(|error| Failure::unreachable(format!("{name}: {error}")))?;
                public(&target, &found)?
            }
        };
        Ok(Admitted { address: SocketAddr::new(address, target.port), target })
    }

    /// Decides whether a target is on the operator's list.
    ///
    /// # Errors
    /// Not allowed.
    pub(crate) fn list(&self, target: &Target) -> Result<(), Failure> {
        let is_listed = self.config.allow.iter().any(|rule| {
            let host = match (&rule.host, &target.host) {
                (HostPattern::Exactly(host), other) => host == other,
                (HostPattern::Below(parent), TargetHost::Name(name)) => {
                    name.strip_suffix(parent.as_str()).is_some_and(|below| below.len() > 1 && below.ends_with('.'))
                }
                (HostPattern::Below(_), TargetHost::Address(_)) => false,
            };
            host && rule.scheme == target.scheme && rule.port == target.port && path_matches(&rule.path, &target.path)
        });
        if is_listed { Ok(()) } else { Err(Failure::not_allowed(format!("{target} is on no allow list"))) }
    }

    /// Whether there is what a form wants to be shown.
    ///
    /// # Errors
    /// Not allowed if no such credential is configured; unsupported for schemes that are not spoken.
    pub(crate) fn can_show(&self, target: &Target, security: &[Security]) -> Result<(), Failure> {
        match target.scheme {
            Scheme::Http | Scheme::Https => {}
            // Without DTLS or OSCORE it has no way to show who one is.
            Scheme::Coap if security.iter().any(|one| *one != Security::Nothing) => {
                return Err(Failure::unsupported("coap forms have no security schemes here but nosec"));
            }
            Scheme::Coap => return Ok(()),
            Scheme::Mqtt | Scheme::Mqtts | Scheme::Amqp | Scheme::Amqps => {
                return self.login(target, security).map(drop);
            }
        }
        security.iter().try_for_each(|one| {
            let (kind, found) = match one {
                Security::Nothing => return Ok(()),
                Security::Basic => ("basic", self.credential(target, |one| matches!(one, Credential::Basic { .. }))),
                Security::Bearer => ("bearer", self.credential(target, |one| matches!(one, Credential::Bearer { .. }))),
                Security::ApiKey { .. } => {
                    ("apikey", self.credential(target, |one| matches!(one, Credential::ApiKey { .. })))
                }
                Security::Other(scheme) => {
                    return Err(Failure::unsupported(format!("the security scheme {scheme} is not spoken")));
                }
            };
            found.map(drop).ok_or_else(|| no_credential(target, kind))
        })
    }

    /// User and password for a broker, if a form wants them.
    ///
    /// # Errors
    /// Not allowed if none are configured; unsupported for schemes that brokers do not have.
    pub(crate) fn login(&self, target: &Target, security: &[Security]) -> Result<Option<(String, String)>, Failure> {
        let mut login = None;
        for scheme in security {
            match scheme {
                Security::Nothing => {}
                Security::Basic => match self.credential(target, |one| matches!(one, Credential::Basic { .. })) {
                    Some(Credential::Basic { user, password }) => login = Some((user.clone(), password.0.clone())),
                    _ => return Err(no_credential(target, "basic")),
                },
                Security::Bearer => match self.credential(target, |one| matches!(one, Credential::Bearer { .. })) {
                    Some(Credential::Bearer { token }) => login = Some((TOKEN_USER.to_owned(), token.0.clone())),
                    _ => return Err(no_credential(target, "bearer")),
                },
                other => {
                    return Err(Failure::unsupported(format!(
                        "{} forms have no security schemes here but nosec, basic and bearer, not {other:?}",
                        target.scheme.name()
                    )));
                }
            }
        }
        Ok(login)
    }

    /// What to show to that host at that port, of the kinds that `wanted` takes: another port may be another's.
    pub(crate) fn credential(&self, target: &Target, wanted: impl Fn(&Credential) -> bool) -> Option<&Credential> {
        let is_for = |(host, port): &(TargetHost, u16)| *host == target.host && *port == target.port;
        let mut of = self.config.credentials.iter().filter(|(who, credential)| is_for(who) && wanted(credential));
        of.next().map(|(_, credential)| credential)
    }

    /// Whether a client certificate is configured for a target.
    pub(crate) fn has_certificate(&self, target: &Target) -> bool {
        self.credential(target, |one| matches!(one, Credential::Certificate { .. })).is_some()
    }

    pub(crate) fn config(&self) -> &GatewayConfig {
        &self.config
    }
}

/// A form asks for what the operator has not configured.
pub(crate) fn no_credential(target: &Target, kind: &str) -> Failure {
    Failure::not_allowed(format!("{}, port {}: no {kind} credential is configured", target.host, target.port))
}

/// The first of a name's addresses, if all are public: one that is not shows that somebody plays tricks.
fn public(target: &Target, addresses: &[IpAddr]) -> Result<IpAddr, Failure> {
    for address in addresses {
        if let Some(kind) = crate::address::forbidden(*address) {
            return Err(Failure::not_allowed(format!("{target}: {address} is {kind}; an alias is needed")));
        }
    }
    addresses.first().copied().ok_or_else(|| Failure::unreachable(format!("{target}: the name has no address")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_match_within_segments_and_rests_at_the_end() {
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
