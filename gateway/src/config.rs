//! The gateway's TOML configuration: the operator's allow list, aliases and credentials.
//!
//! ```toml
//! ca = ["consortium-ca.pem"]        # additional trusted certificate authorities
//! attempt_ms = 10000                # timeout of one attempt, at most 10,000
//!
//! [[allow]]                         # everything else is denied
//! scheme = "https"
//! host = "*.carrier.example"        # a host name, an IP address or a subdomain wildcard
//! port = 8443                       # defaults to the scheme's port
//! path = "/v1/quotes/*"             # * matches within a segment, a trailing ** matches any suffix
//!
//! [[alias]]                         # required to reach a non-public address
//! host = "plc-7.plant.example"
//! address = "10.20.0.7"
//!
//! [[credential]]
//! host = "api.carrier.example"
//! port = 8443
//! kind = "bearer"                   # basic, bearer, apikey or certificate
//! secret = "carrier.token"          # a file whose first line is the secret
//!
//! [[ipfs]]
//! url = "http://127.0.0.1:8080"     # an IPFS gateway or local node; needs an allow rule and possibly an alias
//! ```
//!
//! File paths are relative to the directory of the configuration file.
use crate::{
    error::GatewayError,
    limits,
    target::{Scheme, Target, TargetHost},
    telegram::{KeyFile, RawKeyFile},
};
use serde::Deserialize;
use std::{
    fmt, fs,
    net::{IpAddr, Ipv4Addr},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

/// A validated gateway configuration. The default configuration allows nothing.
#[derive(Debug, Clone)]
pub struct GatewayConfig {
    pub(crate) attempt_timeout: Duration,
    pub(crate) authorities: Vec<Vec<u8>>,
    pub(crate) allow: Vec<AllowRule>,
    pub(crate) aliases: Vec<(TargetHost, IpAddr)>,
    /// The credentials, each with the host and port that it may be sent to.
    pub(crate) credentials: Vec<((TargetHost, u16), Credential)>,
    pub(crate) ipfs: Vec<Target>,
    pub(crate) keys: Vec<Arc<KeyFile>>,
}

/// An entry of the allow list.
#[derive(Debug, Clone)]
pub(crate) struct AllowRule {
    pub(crate) scheme: Scheme,
    pub(crate) host: HostPattern,
    pub(crate) port: u16,
    pub(crate) path: String,
}

/// An exact host, or all subdomains of a domain.
#[derive(Debug, Clone)]
pub(crate) enum HostPattern {
    Exactly(TargetHost),
    Below(String),
}

/// A credential with which the gateway authenticates to a device or broker.
#[derive(Debug, Clone)]
pub(crate) enum Credential {
    Basic { user: String, password: Secret },
    Bearer { token: Secret },
    ApiKey { key: Secret },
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
struct RawConfig {
    #[serde(default)]
    ca: Vec<PathBuf>,
    attempt_ms: Option<u64>,
    #[serde(default)]
    allow: Vec<RawAllowRule>,
    #[serde(default)]
    alias: Vec<RawAlias>,
    #[serde(default)]
    credential: Vec<RawCredential>,
    #[serde(default)]
    ipfs: Vec<RawIpfsGateway>,
    #[serde(default)]
    keys: Vec<RawKeyFile>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RawAllowRule {
    scheme: Scheme,
    host: String,
    port: Option<u16>,
    path: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RawAlias {
    host: String,
    address: IpAddr,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RawCredential {
    host: String,
    port: u16,
    kind: CredentialKind,
    user: Option<String>,
    secret: Option<PathBuf>,
    certificate: Option<PathBuf>,
    key: Option<PathBuf>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RawIpfsGateway {
    url: String,
}

#[derive(Deserialize, Clone, Copy, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
enum CredentialKind {
    Basic,
    Bearer,
    ApiKey,
    Certificate,
}

impl Default for GatewayConfig {
    fn default() -> Self {
        Self {
            attempt_timeout: limits::ATTEMPT_TIMEOUT,
            authorities: Vec::new(),
            allow: Vec::new(),
            aliases: Vec::new(),
            credentials: Vec::new(),
            ipfs: Vec::new(),
            keys: Vec::new(),
        }
    }
}

impl GatewayConfig {
    /// Allows a URL such as `mqtt://localhost/plant` and every path below it.
    ///
    /// If the host is an IP address or `localhost`, an alias is added too, so that it is reachable even if it is not
    /// public.
    ///
    /// # Errors
    /// Returns [`GatewayError::Field`] if the URL is invalid or its scheme is not supported.
    pub fn allow_url(&mut self, url: &str) -> Result<(), GatewayError> {
        let target = Target::parse(&url.replace(' ', "%20"), None).map_err(|failure| GatewayError::Field {
            field: "allow".to_owned(),
            value: format!("{url} ({})", failure.reason),
            problem: "expected a URL with a supported scheme, such as mqtt://localhost/plant",
        })?;
        let address = match &target.host {
            TargetHost::Address(address) => Some(*address),
            TargetHost::Name(name) => (name == "localhost").then_some(IpAddr::V4(Ipv4Addr::LOCALHOST)),
        };
        self.aliases.extend(address.map(|address| (target.host.clone(), address)));
        let path = target.path.trim_end_matches(['/', '*']);
        let whole = (!path.is_empty()).then(|| path.to_owned());
        for path in whole.into_iter().chain([format!("{path}/**")]) {
            let host = HostPattern::Exactly(target.host.clone());
            self.allow.push(AllowRule { scheme: target.scheme, host, port: target.port, path });
        }
        Ok(())
    }

    /// Reads and validates a configuration file and the files that it refers to.
    ///
    /// # Errors
    /// Returns a [`GatewayError`] that names the invalid field.
    pub fn read(file: &Path) -> Result<Self, GatewayError> {
        let text = read(String::new(), file)?;
        let parsed: RawConfig = toml::from_str(&text)
            .map_err(|error| GatewayError::Syntax { file: file.to_owned(), problem: error.to_string() })?;
        let directory = file.parent().unwrap_or(Path::new("."));
        let lengths = [
            ("ca", parsed.ca.len()),
            ("allow", parsed.allow.len()),
            ("alias", parsed.alias.len()),
            ("credential", parsed.credential.len()),
            ("keys", parsed.keys.len()),
        ];
        if let Some((field, length)) = lengths.into_iter().find(|(_, length)| *length > limits::CONFIGURED_MAX) {
            return Err(invalid_field(field.to_owned(), length, "at most 1,024 entries are allowed"));
        }
        if parsed.ipfs.len() > limits::IPFS_GATEWAYS_MAX {
            return Err(invalid_field("ipfs".to_owned(), parsed.ipfs.len(), "at most 8 entries are allowed"));
        }
        let max_ms = u64::try_from(limits::ATTEMPT_TIMEOUT.as_millis()).unwrap_or(u64::MAX);
        let attempt_ms = parsed.attempt_ms.unwrap_or(max_ms);
        if !(1..=max_ms).contains(&attempt_ms) {
            return Err(invalid_field(
                "attempt_ms".to_owned(),
                attempt_ms,
                "must be between 1 and 10,000 milliseconds",
            ));
        }
        let enumerate = |field: &'static str| move |index: usize, part: &str| format!("{field}[{index}].{part}");
        Ok(Self {
            attempt_timeout: Duration::from_millis(attempt_ms),
            authorities: parsed
                .ca
                .iter()
                .enumerate()
                .map(|(i, file)| read(format!("ca[{i}]: "), &directory.join(file)).map(String::into_bytes))
                .collect::<Result<_, _>>()?,
            allow: parsed
                .allow
                .into_iter()
                .enumerate()
                .map(|(i, rule)| rule.check(i, &enumerate("allow")))
                .collect::<Result<_, _>>()?,
            aliases: parsed
                .alias
                .into_iter()
                .enumerate()
                .map(|(i, alias)| alias.check(i, &enumerate("alias")))
                .collect::<Result<_, _>>()?,
            credentials: parsed
                .credential
                .into_iter()
                .enumerate()
                .map(|(i, credential)| credential.check(i, directory, &enumerate("credential")))
                .collect::<Result<_, _>>()?,
            keys: parsed
                .keys
                .into_iter()
                .enumerate()
                .map(|(i, keys)| keys.check(i, directory).map(Arc::new))
                .collect::<Result<_, _>>()?,
            ipfs: parsed
                .ipfs
                .into_iter()
                .enumerate()
                .map(|(i, ipfs)| ipfs.check(enumerate("ipfs")(i, "url")))
                .collect::<Result<_, _>>()?,
        })
    }
}

impl RawAllowRule {
    fn check(self, index: usize, field: &impl Fn(usize, &str) -> String) -> Result<AllowRule, GatewayError> {
        let pattern = match self.host.strip_prefix("*.") {
            Some(parent) => match host(field(index, "host"), parent)? {
                TargetHost::Name(name) if name.contains('.') => HostPattern::Below(name),
                _ => {
                    return Err(invalid_field(
                        field(index, "host"),
                        self.host,
                        "*. must be followed by a domain with at least two labels",
                    ));
                }
            },
            None => HostPattern::Exactly(host(field(index, "host"), &self.host)?),
        };
        if !self.path.starts_with('/') {
            return Err(invalid_field(field(index, "path"), self.path, "must start with /"));
        }
        let rest = self.path.find("**").is_some_and(|offset| offset.saturating_add(2) != self.path.len());
        if rest || self.path.contains('?') {
            return Err(invalid_field(
                field(index, "path"),
                self.path,
                "** is only allowed at the end, and a query is not allowed",
            ));
        }
        if self.port == Some(0) {
            return Err(invalid_field(field(index, "port"), 0, "must be between 1 and 65535"));
        }
        let port = self.port.unwrap_or(self.scheme.default_port());
        // Topic names may contain spaces, which are percent-encoded in target paths.
        Ok(AllowRule { scheme: self.scheme, host: pattern, port, path: self.path.replace(' ', "%20") })
    }
}

impl RawAlias {
    fn check(self, index: usize, field: &impl Fn(usize, &str) -> String) -> Result<(TargetHost, IpAddr), GatewayError> {
        let (alias_host, address) = (host(field(index, "host"), &self.host)?, self.address.to_canonical());
        // Clients always connect to a literal IP address, so it cannot be mapped to another one.
        if matches!(alias_host, TargetHost::Address(written) if written != address) {
            return Err(invalid_field(field(index, "address"), address, "an IP address can only alias itself"));
        }
        Ok((alias_host, address))
    }
}

impl RawIpfsGateway {
    fn check(self, field: String) -> Result<Target, GatewayError> {
        let target = Target::parse(&self.url, None).ok();
        let target = target.filter(|target| matches!(target.scheme, Scheme::Http | Scheme::Https));
        target
            .filter(|target| target.query.is_none())
            .ok_or_else(|| invalid_field(field, &self.url, "expected an http or https URL without a query"))
    }
}

impl RawCredential {
    fn check(
        self,
        index: usize,
        directory: &Path,
        field: &impl Fn(usize, &str) -> String,
    ) -> Result<((TargetHost, u16), Credential), GatewayError> {
        let field_name = |part: &str| field(index, part);
        let endpoint = (host(field_name("host"), &self.host)?, self.port);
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
            CredentialKind::ApiKey => Credential::ApiKey { key: line(self.secret)? },
            CredentialKind::Certificate => {
                let certificate = file("certificate", self.certificate)?;
                Credential::Certificate { pem: Secret(certificate + "\n" + &file("key", self.key)?) }
            }
        };
        Ok((endpoint, credential))
    }
}

fn host(field: String, text: &str) -> Result<TargetHost, GatewayError> {
    TargetHost::parse(text)
        .ok_or_else(|| invalid_field(field, text, "expected a host name or an IP address (IPv6 in brackets)"))
}

fn invalid_field(field: String, value: impl ToString, problem: &'static str) -> GatewayError {
    GatewayError::Field { field, value: value.to_string(), problem }
}

/// Reads a small text file. `field` is the error prefix described at [`GatewayError::File`].
fn read(field: String, file: &Path) -> Result<String, GatewayError> {
    let error = |error| GatewayError::File { field: field.clone(), file: file.to_owned(), error };
    let too_long = || std::io::Error::other("file exceeds 64 KiB");
    if fs::metadata(file).map_err(error)?.len() > limits::SECRET_FILE_BYTES_MAX {
        return Err(error(too_long()));
    }
    fs::read_to_string(file).map_err(error)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<GatewayConfig, String> {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("token"), "s3cret\n").unwrap();
        let file = directory.path().join("gateway.toml");
        fs::write(&file, text).unwrap();
        GatewayConfig::read(&file).map_err(|error| error.to_string())
    }

    #[test]
    fn allow_url_covers_path_and_descendants() {
        let mut config = GatewayConfig::default();
        config.allow_url("mqtt://localhost/plant").unwrap();
        config.allow_url("amqp://10.0.0.7").unwrap();
        assert!(config.allow_url("ftp://localhost").unwrap_err().to_string().contains("mqtt://localhost/plant"));
        let rules: Vec<_> = config.allow.iter().map(|rule| (rule.port, rule.path.as_str())).collect();
        assert_eq!(rules, [(1883, "/plant"), (1883, "/plant/**"), (5672, "/**")]);
        assert_eq!(config.aliases.len(), 2);
        config.allow_url("https://things.example/").unwrap();
        assert_eq!(config.aliases.len(), 2, "a public host name needs no alias");
    }

    #[test]
    fn parses_config_and_redacts_secrets() {
        let config = parse(
            r#"
            [[allow]]
            scheme = "https"
            host = "*.carrier.example"
            path = "/v1/**"
            [[alias]]
            host = "plc.plant.example"
            address = "10.20.0.7"
            [[credential]]
            host = "api.carrier.example"
            port = 443
            kind = "basic"
            user = "pervade"
            secret = "token"
            "#,
        )
        .unwrap();
        assert_eq!(config.allow[0].port, 443);
        assert_eq!(config.attempt_timeout, limits::ATTEMPT_TIMEOUT);
        let debug = format!("{config:?}");
        assert!(!debug.contains("s3cret"), "{debug}");
        let Credential::Basic { user, password } = &config.credentials[0].1 else { panic!("{debug}") };
        assert_eq!((user.as_str(), password.0.as_str()), ("pervade", "s3cret"));
    }

    #[test]
    fn errors_name_the_invalid_field() {
        for (text, field) in [
            ("allowed = 1", "allowed"),
            ("[[allow]]\nscheme = 'ftp'\nhost = 'a.b'\npath = '/'", "ftp"),
            ("[[allow]]\nscheme = 'http'\nhost = 'a.b'\npath = '/'\nmethod = 'GET'", "method"),
            ("[[allow]]\nscheme = 'http'\nhost = 'a.b'", "path"),
            ("[[allow]]\nscheme = 'http'\nhost = 'a b'\npath = '/'", "allow[0].host"),
            ("[[allow]]\nscheme = 'http'\nhost = '*.com'\npath = '/'", "allow[0].host"),
            ("[[allow]]\nscheme = 'http'\nhost = 'a.b'\npath = 'x'", "allow[0].path"),
            ("[[allow]]\nscheme = 'http'\nhost = 'a.b'\npath = '/**/x'", "allow[0].path"),
            ("[[allow]]\nscheme = 'http'\nhost = 'a.b'\npath = '/'\nport = 0", "allow[0].port"),
            ("[[alias]]\nhost = 'a.b'\naddress = 'nowhere'", "address"),
            ("[[alias]]\nhost = '10.0.0.1'\naddress = '10.0.0.2'", "alias[0].address"),
            ("attempt_ms = 0", "attempt_ms"),
            ("attempt_ms = 10001", "attempt_ms"),
            ("[[credential]]\nhost = 'a.b'\nkind = 'bearer'\nsecret = 'token'", "port"),
            ("[[credential]]\nhost = 'a.b'\nport = 0\nkind = 'bearer'\nsecret = 'token'", "credential[0].port"),
            ("[[credential]]\nhost = 'a.b'\nport = 1\nkind = 'bearer'", "credential[0].secret"),
            (
                "[[credential]]\nhost = 'a.b'\nport = 1\nkind = 'bearer'\nsecret = 'token'\nuser = 'x'",
                "credential[0].user",
            ),
            ("[[credential]]\nhost = 'a.b'\nport = 1\nkind = 'bearer'\nsecret = 'missing'", "credential[0].secret: "),
            ("ca = ['token', 'missing.pem']", "ca[1]: "),
            ("[[ipfs]]\nurl = 'ipfs://a.b'", "ipfs[0].url"),
            ("[[ipfs]]\nurl = 'https://a.b/?x=1'", "ipfs[0].url"),
        ] {
            let error = parse(text).unwrap_err();
            assert!(error.contains(field), "{text}: {error}");
        }
    }
}
