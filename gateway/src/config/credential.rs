//! The `[[credential]]` section of the configuration.
use super::{host, invalid_field, read};
use crate::{
    error::GatewayError,
    target::TargetHost,
    tenant::{Audience, Permission, Tenant},
};
use hyper::header::HeaderName;
use serde::Deserialize;
use std::{
    fmt,
    path::{Path, PathBuf},
};

/// A credential with the only host and port that it may be sent to, and the tenants that may use it.
#[derive(Debug, Clone)]
pub(crate) struct CredentialEntry {
    pub(crate) host: TargetHost,
    pub(crate) port: u16,
    pub(crate) audience: Audience,
    pub(crate) credential: Credential,
}

/// The place of an API key in an HTTP request. The operator chooses it, because a description could otherwise move
/// the key to a place that the server echoes.
#[derive(Debug, Clone)]
pub(crate) enum KeyPlacement {
    Header(HeaderName),
    Query(String),
}

/// A credential with which the gateway authenticates to a device or broker.
#[derive(Debug, Clone)]
pub(crate) enum Credential {
    Basic { user: String, password: Secret },
    Bearer { token: Secret },
    ApiKey { key: Secret, placement: KeyPlacement },
    Certificate { pem: Secret },
}

/// A string that is redacted in `Debug` output.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Secret(pub(crate) String);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(…)")
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct RawCredential {
    host: String,
    port: u16,
    kind: CredentialKind,
    user: Option<String>,
    secret: Option<PathBuf>,
    certificate: Option<PathBuf>,
    key: Option<PathBuf>,
    header: Option<String>,
    query: Option<String>,
    #[serde(default)]
    tenants: Vec<Tenant>,
    #[serde(default)]
    operations: Vec<Permission>,
}

#[derive(Deserialize, Clone, Copy, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
enum CredentialKind {
    Basic,
    Bearer,
    ApiKey,
    Certificate,
}

impl RawCredential {
    pub(super) fn check(
        self,
        index: usize,
        directory: &Path,
        field: &impl Fn(usize, &str) -> String,
    ) -> Result<CredentialEntry, GatewayError> {
        let field_name = |part: &str| field(index, part);
        let host = host(field_name("host"), &self.host)?;
        if self.port == 0 {
            return Err(invalid_field(field_name("port"), 0, "must be between 1 and 65535"));
        }
        let given = [
            ("user", self.user.is_some(), self.kind == CredentialKind::Basic),
            ("secret", self.secret.is_some(), self.kind != CredentialKind::Certificate),
            ("certificate", self.certificate.is_some(), self.kind == CredentialKind::Certificate),
            ("key", self.key.is_some(), self.kind == CredentialKind::Certificate),
        ];
        for (part, is_set, is_required) in given {
            if is_set != is_required {
                let problem = if is_required {
                    "required for this credential kind"
                } else {
                    "not allowed for this credential kind"
                };
                return Err(invalid_field(field_name(part), "", problem));
            }
        }
        if self.kind != CredentialKind::ApiKey && (self.header.is_some() || self.query.is_some()) {
            let part = if self.header.is_some() { "header" } else { "query" };
            return Err(invalid_field(field_name(part), "", "not allowed for this credential kind"));
        }
        let file = |part: &str, file: Option<PathBuf>| {
            read(field_name(part) + ": ", &directory.join(file.unwrap_or_default()))
        };
        let line = |path: Option<PathBuf>| {
            file("secret", path).map(|text| Secret(text.lines().next().unwrap_or_default().to_owned()))
        };
        let credential = match self.kind {
            CredentialKind::Basic => {
                Credential::Basic { user: self.user.unwrap_or_default(), password: line(self.secret)? }
            }
            CredentialKind::Bearer => Credential::Bearer { token: line(self.secret)? },
            CredentialKind::ApiKey => Credential::ApiKey {
                key: line(self.secret)?,
                placement: KeyPlacement::new(field_name("header"), self.header, self.query)?,
            },
            CredentialKind::Certificate => {
                let certificate = file("certificate", self.certificate)?;
                Credential::Certificate { pem: Secret(certificate + "\n" + &file("key", self.key)?) }
            }
        };
        let audience = Audience::of_secret(&format!("credential[{index}]"), self.tenants, self.operations)?;
        Ok(CredentialEntry { host, port: self.port, audience, credential })
    }
}

impl KeyPlacement {
    fn new(field: String, header: Option<String>, query: Option<String>) -> Result<Self, GatewayError> {
        match (header, query) {
            (Some(header), None) => match header.parse() {
                Ok(name) if !is_reserved_header(&name) => Ok(Self::Header(name)),
                _ => Err(invalid_field(field, header, "this header cannot carry an API key")),
            },
            (None, Some(parameter)) if !parameter.is_empty() => Ok(Self::Query(parameter)),
            _ => Err(invalid_field(field, "", "an API key needs either header or query, with the name to send it as")),
        }
    }
}

/// Returns whether a header affects the destination, method, framing or identity of a request. Servers and proxies
/// honor several headers that would take a request outside of its allow rule.
pub(crate) fn is_reserved_header(name: &HeaderName) -> bool {
    const NAMES: [&str; 6] =
        ["host", "content-length", "transfer-encoding", "connection", "idempotency-key", "forwarded"];
    const PREFIXES: [&str; 5] = ["x-forwarded-", "x-original-", "x-rewrite-", "x-http-method", "x-method-"];
    // CGI and WSGI servers do not distinguish underscores from hyphens.
    let name = name.as_str().replace('_', "-");
    NAMES.contains(&name.as_str()) || PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}
