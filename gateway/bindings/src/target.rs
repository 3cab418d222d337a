//! Parses the URL of a form into a canonical target.
//!
//! The allow list is matched against the target's path. Each binding therefore moves the names that a form provides in
//! binding terms into the path. See [`crate::binding::Binding::locate`].
use crate::{error::Failure, filter::TopicFilter, limits, scheme::Scheme};
use std::{fmt, net::IpAddr};
use url::{Host, Url};

/// The end of a path that stands for any number of further segments. No URL path can contain it.
const ANY_SUFFIX: &str = "/#";

/// A normalized host: an IP address or a lowercase host name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum TargetHost {
    /// An IP address.
    Address(IpAddr),
    /// A host name.
    Name(String),
}

impl TargetHost {
    /// Parses a host as a browser does. Decimal, octal, hexadecimal and shortened IPv4 notations are recognized as
    /// addresses, and names are converted to lowercase ASCII.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        match Host::parse(text).ok()? {
            Host::Ipv4(ip) => Some(Self::Address(ip.into())),
            Host::Ipv6(ip) => Some(Self::Address(ip.to_canonical())),
            Host::Domain(name) => {
                let name = name.strip_suffix('.').unwrap_or(&name).to_ascii_lowercase();
                let is_valid_byte = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.' | b'_');
                (!name.is_empty() && name.len() <= 253 && name.bytes().all(is_valid_byte)).then_some(Self::Name(name))
            }
        }
    }
}

impl fmt::Display for TargetHost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Address(address) => address.fmt(f),
            Self::Name(name) => f.write_str(name),
        }
    }
}

/// The URL of a form with its variables expanded. It has no user name, password or fragment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Target {
    pub(crate) scheme: Scheme,
    pub(crate) host: TargetHost,
    pub(crate) port: u16,
    /// The path, which starts with `/` and has no dot segments.
    pub(crate) path: String,
    pub(crate) query: Option<String>,
}

impl Target {
    /// Parses a URL. A relative URL is resolved against `base`, the base URL of the description.
    ///
    /// # Errors
    /// Returns a `Malformed` failure for an invalid URL and `UnsupportedForm` for an unsupported scheme. Returns
    /// `NotAllowed` if the URL contains anything that parsers may interpret differently: a user name, a password,
    /// control characters, or encoded slashes or dots.
    pub(crate) fn parse(href: &str, base: Option<&str>) -> Result<Self, Failure> {
        for text in [Some(href), base].into_iter().flatten() {
            if text.bytes().any(|byte| byte <= b' ' || byte == 0x7f || byte == b'\\') {
                return Err(Failure::not_allowed("URL contains spaces, control characters or backslashes"));
            }
        }
        let invalid_url = |error: url::ParseError| Failure::malformed(format!("{href}: {error}"));
        let base = base.map(Url::parse).transpose().map_err(invalid_url)?;
        let url = Url::options().base_url(base.as_ref()).parse(href).map_err(invalid_url)?;
        let scheme = Scheme::named(url.scheme());
        let scheme = scheme.ok_or_else(|| Failure::unsupported(format!("unsupported URL scheme {}", url.scheme())))?;
        if !url.username().is_empty() || url.password().is_some() {
            return Err(Failure::not_allowed("URL must not contain a user name or password"));
        }
        if url.cannot_be_a_base() {
            return Err(Failure::malformed(format!("{href}: URL has no host")));
        }
        let host = url.host_str().and_then(TargetHost::parse);
        let host = host.ok_or_else(|| Failure::malformed(format!("{href}: URL has no host")))?;
        let path = if url.path().is_empty() { "/" } else { url.path() };
        scheme.profile().binding.check_url(&url)?;
        let port = url.port().unwrap_or(scheme.default_port());
        if port == 0 {
            return Err(Failure::malformed(format!("{href}: port 0 is invalid")));
        }
        Ok(Self { scheme, host, port, path: path.to_owned(), query: url.query().map(str::to_owned) })
    }

    /// Sets the path to a list of names, each of which becomes one percent-encoded segment.
    ///
    /// # Errors
    /// Returns a `Malformed` failure if the names are too long, or contain a control character or one of `wildcards`.
    pub(crate) fn set_segments(&mut self, names: &[&str], wildcards: &str) -> Result<(), Failure> {
        self.path = join_segments(names, wildcards)?;
        Ok(())
    }

    /// Sets the path to a topic filter, with `+` for each wildcard or placeholder level and a final `#` for any number
    /// of levels. An allow rule then matches only if it allows any value at those levels.
    ///
    /// # Errors
    /// Returns a `Malformed` failure if the filter is too long or has a wildcard within a level.
    pub(crate) fn set_filter(&mut self, filter: &TopicFilter) -> Result<(), Failure> {
        join_segments(&filter.levels().flatten().collect::<Vec<_>>(), "+#")?;
        self.set_segments(&filter.levels().map(|level| level.unwrap_or("+")).collect::<Vec<_>>(), "")?;
        if filter.has_rest() {
            self.path.push_str(ANY_SUFFIX);
        }
        Ok(())
    }

    /// Returns the host and, unless it is the default one, the port, as in the `Host` header of HTTP.
    pub(crate) fn authority(&self) -> String {
        let host = match &self.host {
            TargetHost::Address(IpAddr::V6(ip)) => format!("[{ip}]"),
            host => host.to_string(),
        };
        if self.port == self.scheme.default_port() { host } else { format!("{host}:{}", self.port) }
    }

    /// Returns the percent-decoded path segments.
    ///
    /// # Errors
    /// Returns a `Malformed` failure if a segment is not valid UTF-8.
    pub(crate) fn names(&self) -> Result<Vec<String>, Failure> {
        let decode = |part: &str| String::from_utf8(percent_decoded(part));
        let parts = self.path.strip_prefix('/').unwrap_or(&self.path).split('/');
        parts.map(decode).collect::<Result<_, _>>().map_err(|_| Failure::malformed("URL path is not valid UTF-8"))
    }

    /// Returns the path followed by the query, if any.
    pub(crate) fn path_and_query(&self) -> String {
        match &self.query {
            Some(query) => format!("{}?{query}", self.path),
            None => self.path.clone(),
        }
    }
}

impl fmt::Display for Target {
    /// Formats the URL without its query, which may contain secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.host {
            TargetHost::Address(IpAddr::V6(ip)) => {
                write!(f, "{}://[{ip}]:{}{}", self.scheme.name(), self.port, self.path)
            }
            host => write!(f, "{}://{host}:{}{}", self.scheme.name(), self.port, self.path),
        }
    }
}

/// Rejects a URL path with encoded slashes or dots, which servers decode at different stages.
///
/// # Errors
/// Returns a `NotAllowed` failure.
pub(super) fn check_encoding(path: &str) -> Result<(), Failure> {
    let lower = path.to_ascii_lowercase();
    if ["%2f", "%5c", "%2e", "%00"].iter().any(|encoded| lower.contains(encoded)) {
        return Err(Failure::not_allowed("URL path contains encoded slashes or dots"));
    }
    Ok(())
}

/// Rejects a path with a segment that some servers read as `..` or as a separator, although URL parsers do not. Such
/// servers strip parameters (`..;x`) or whitespace, or decode the path twice (`%252e`).
///
/// # Errors
/// Returns a `NotAllowed` failure.
pub(crate) fn check_traversal(target: &Target) -> Result<(), Failure> {
    let may_traverse = |segment| {
        let once = percent_decoded(segment);
        let twice = percent_decoded(&String::from_utf8_lossy(&once));
        let name = twice.split(|byte| *byte == b';').next().unwrap_or_default();
        name.trim_ascii() == b".." || twice.iter().any(|byte| matches!(byte, b'/' | b'\\'))
    };
    if target.path.split('/').any(may_traverse) {
        return Err(Failure::not_allowed(format!("{target}: a server may read this path as leaving its directory")));
    }
    Ok(())
}

/// Joins names into a path. Fails if they are too long or contain any character of `wildcards`.
fn join_segments(names: &[&str], wildcards: &str) -> Result<String, Failure> {
    let bytes: usize = names.iter().map(|name| name.len().saturating_add(1)).sum();
    // The sum includes one separator too many, for the last name.
    if bytes > limits::NAME_BYTES_MAX.saturating_add(1) {
        return Err(Failure::malformed("the names in the form exceed 255 bytes"));
    }
    if names.iter().any(|name| name.contains(|character: char| wildcards.contains(character) || character.is_control()))
    {
        return Err(Failure::malformed("a name in the form contains a wildcard or a control character"));
    }
    Ok(names.iter().map(|name| format!("/{}", percent_encoded(name))).collect())
}

/// Percent-encodes text as a single path segment.
fn percent_encoded(text: &str) -> String {
    let mut encoded = String::with_capacity(text.len());
    for byte in text.bytes() {
        let character = char::from(byte);
        if character.is_ascii_alphanumeric() || "-._~!$&'()*+,;=:@".contains(character) {
            encoded.push(character);
        } else {
            encoded.push_str(&format!("%{byte:02X}"));
        }
    }
    encoded
}

/// Decodes the percent-encoded bytes in a URL component.
pub fn percent_decoded(text: &str) -> Vec<u8> {
    let mut decoded = Vec::with_capacity(text.len());
    let mut rest = text.as_bytes();
    while let Some((first, after)) = rest.split_first() {
        let pair = after.get(..2).and_then(|pair| std::str::from_utf8(pair).ok());
        match pair.and_then(|pair| u8::from_str_radix(pair, 16).ok()).filter(|_| *first == b'%') {
            Some(byte) => {
                decoded.push(byte);
                rest = after.get(2..).unwrap_or_default();
            }
            None => {
                decoded.push(*first);
                rest = after;
            }
        }
    }
    decoded
}

/// Returns whether a path matches a pattern. `*` matches any text within a segment, and a trailing `**` matches any
/// suffix.
pub(crate) fn path_matches(pattern: &str, path: &str) -> bool {
    if path.ends_with(ANY_SUFFIX) && !pattern.ends_with("**") {
        return false;
    }
    if let Some(start) = pattern.strip_suffix("**") {
        let depth = start.matches('/').count();
        let cut = path.match_indices('/').nth(depth.saturating_sub(1)).map(|(index, _)| index.saturating_add(1));
        return match cut {
            Some(cut) if start.ends_with('/') => path.get(..cut).is_some_and(|head| path_matches(start, head)),
            _ => path.starts_with(start),
        };
    }
    let mut patterns = pattern.split('/');
    let mut segments = path.split('/');
    loop {
        match (patterns.next(), segments.next()) {
            (None, None) => return true,
            (Some(pattern), Some(segment)) if segment_matches(pattern, segment) => {}
            _ => return false,
        }
    }
}

pub(crate) fn segment_matches(pattern: &str, segment: &str) -> bool {
    let Some((first, rest)) = pattern.split_once('*') else { return pattern == segment };
    let Some(mut left) = segment.strip_prefix(first) else { return false };
    let mut parts = rest.split('*').peekable();
    while let Some(part) = parts.next() {
        if parts.peek().is_none() {
            return left.ends_with(part);
        }
        let Some(index) = left.find(part) else { return false };
        left = left.get(index.saturating_add(part.len())..).unwrap_or_default();
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::thing::{Form, Operation};
    use serde_json::json;

    #[test]
    fn parses_urls_and_applies_defaults() {
        for (href, expected) in [
            ("http://Example.COM/a/../b", "http://example.com:80/b"),
            ("https://example.com.:8443", "https://example.com:8443/"),
            ("coap://[2001:db8::1]/sensors/t", "coap://[2001:db8::1]:5683/sensors/t"),
            ("http://2130706433/", "http://127.0.0.1:80/"),
            ("coap://0x7f.1/", "coap://127.0.0.1:5683/"),
            ("coap://2130706433/", "coap://127.0.0.1:5683/"),
            ("http://[::ffff:10.0.0.1]/", "http://10.0.0.1:80/"),
        ] {
            assert_eq!(Target::parse(href, None).unwrap().to_string(), expected, "{href}");
        }
        let relative = Target::parse("temperature?unit=C", Some("https://example.com/things/7/")).unwrap();
        assert_eq!(relative.path_and_query(), "/things/7/temperature?unit=C");
    }

    fn named(href: &str, terms: serde_json::Value) -> Result<String, Failure> {
        let serde_json::Value::Object(terms) = terms else { unreachable!() };
        let form = Form { href: href.to_owned(), terms, ..Form::default() };
        let mut target = Target::parse(href, None)?;
        target.scheme.profile().binding.locate(&mut target, &form, Operation::ReadProperty)?;
        Ok(target.path)
    }

    #[test]
    fn binding_terms_become_part_of_path() {
        for (href, terms, expected) in [
            ("mqtt://b.example/plant/t%207", json!({}), "/plant/t%207"),
            ("mqtt://b.example", json!({"mqv:topic": "plant/t 7"}), "/plant/t%207"),
            ("mqtt://b.example/public", json!({"mqv:topic": "/secret"}), "//secret"),
            ("mqtt://b.example", json!({"mqv:filter": "plant/gas"}), "/plant/gas"),
            ("mqtt://b.example", json!({"mqv:filter": ["plant/gas"]}), "/plant/gas"),
            ("mqtts://b.example/a/../b", json!({}), "/b"),
            ("mqtt://b.example/x", json!({"mqv:topic": "a/../b"}), "/a/../b"),
            ("amqp://b.example", json!({"amqv:queue": "door"}), "/%2F/door"),
            ("amqp://b.example/plant", json!({"amqv:queue": "a/b"}), "/plant/a%2Fb"),
            ("amqps://b.example/plant", json!({"amqv:exchange": "e", "amqv:routingKey": "k.1"}), "/plant/e/k.1"),
            ("amqp://b.example/plant", json!({"amqv:exchange": "e"}), "/plant/e/"),
            ("amqp://b.example/%2F/door", json!({}), "/%2F/door"),
            ("amqp://b.example/plant/e/k", json!({}), "/plant/e/k"),
        ] {
            assert_eq!(named(href, terms).unwrap(), expected, "{href}");
        }
        for (href, terms) in [
            ("mqtt://b.example", json!({})),
            ("mqtt://b.example/a/+", json!({})),
            ("mqtt://b.example", json!({"mqv:topic": "a/#"})),
            ("mqtt://b.example", json!({"mqv:filter": "a/+"})),
            ("mqtt://b.example", json!({"mqv:filter": ["a", "b"]})),
            ("mqtt://b.example", json!({"mqv:topic": "a\nb"})),
            ("amqp://b.example", json!({})),
            ("amqp://b.example/v/a/b/c", json!({})),
            ("amqp://b.example/v/pv0123456789abcdef0123", json!({})),
            ("amqp://b.example/v//pv0123456789abcdef0123.acks", json!({})),
            ("amqp://b.example/v", json!({"amqv:routingKey": "k"})),
            ("amqp://b.example/v", json!({"amqv:queue": "q", "amqv:exchange": "e"})),
            ("amqp://b.example/v", json!({"amqv:exchange": "e", "amqv:routingKey": "k.*"})),
        ] {
            assert!(named(href, terms).is_err(), "{href}");
        }
        let with_length = |bytes: usize| named("mqtt://b.example", json!({"mqv:topic": "t".repeat(bytes)}));
        assert!(with_length(limits::NAME_BYTES_MAX).is_ok());
        assert!(with_length(limits::NAME_BYTES_MAX + 1).is_err());
    }

    #[test]
    fn display_omits_query() {
        let target = Target::parse("https://example.com/a?token=secret", None).unwrap();
        assert!(!target.to_string().contains("secret"));
    }
}
