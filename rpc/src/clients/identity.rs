//! Attributes a request to a client, by its API key or else by its IP address.
use super::ClientId;
use alloy_primitives::{B256, keccak256};
use hyper::{HeaderMap, Uri, header::AUTHORIZATION};
use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
};

/// The API keys and trusted proxies with which clients are identified.
#[derive(Debug, Default)]
pub(crate) struct Identity {
    /// The index of each key, by hash. Hashing prevents the lookup time from leaking information about the keys.
    keys: BTreeMap<B256, usize>,
    proxies: Vec<IpAddr>,
}

/// The error for a request with an unknown API key.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct UnknownKey;

impl Identity {
    /// Creates the rules. The `X-Forwarded-For` header is trusted only from `proxies`.
    pub(crate) fn new(keys: &[String], proxies: &[IpAddr]) -> Self {
        Self { keys: keys.iter().map(keccak256).zip(0..).collect(), proxies: proxies.to_vec() }
    }

    /// Identifies the client of a request from `address`.
    ///
    /// # Errors
    /// Returns an error if API keys are configured and the request has an unknown key.
    pub(crate) fn client(&self, uri: &Uri, headers: &HeaderMap, address: IpAddr) -> Result<ClientId, UnknownKey> {
        match key(uri, headers) {
            Some(key) if !self.keys.is_empty() => {
                self.keys.get(&keccak256(key)).map(|index| ClientId::Key(*index)).ok_or(UnknownKey)
            }
            _ => Ok(self.origin(headers, address.to_canonical()).into()),
        }
    }

    /// Returns the last address in the forwarding chain that is not a trusted proxy. Earlier addresses can be forged.
    fn origin(&self, headers: &HeaderMap, address: IpAddr) -> IpAddr {
        if !self.proxies.contains(&address) {
            return address;
        }
        let lines = headers.get_all("x-forwarded-for").iter().filter_map(|line| line.to_str().ok());
        let hops: Vec<&str> = lines.flat_map(|line| line.split(',')).map(str::trim).collect();
        hops.into_iter().rev().map_while(parse).find(|next| !self.proxies.contains(next)).unwrap_or(address)
    }
}

/// Extracts the API key from `Authorization: Bearer KEY`, or from `http://host/KEY` for clients that only accept a URL.
fn key<'a>(uri: &'a Uri, headers: &'a HeaderMap) -> Option<&'a str> {
    let bearer = headers.get(AUTHORIZATION).and_then(|value| value.to_str().ok()?.strip_prefix("Bearer "));
    bearer.or_else(|| uri.path().strip_prefix('/').filter(|key| !key.is_empty()))
}

/// Parses a forwarded address. Some proxies include the port.
fn parse(text: &str) -> Option<IpAddr> {
    let address = text.parse().ok().or_else(|| text.parse::<SocketAddr>().ok().map(|address| address.ip()));
    address.map(|address: IpAddr| address.to_canonical())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    fn headers(lines: &[(&'static str, &str)]) -> HeaderMap {
        let mut headers = HeaderMap::new();
        for (name, value) in lines {
            headers.append(*name, value.parse().unwrap());
        }
        headers
    }

    #[test]
    fn api_key_takes_precedence_over_address() {
        let identity = Identity::new(&["first-key".into(), "second-key".into()], &[]);
        let client = |path: &'static str, lines: &[(&'static str, &str)]| {
            identity.client(&Uri::from_static(path), &headers(lines), address("192.0.2.1"))
        };
        assert_eq!(client("/", &[]), Ok(address("192.0.2.1").into()));
        assert_eq!(client("/second-key", &[]), Ok(ClientId::Key(1)));
        assert_eq!(client("/", &[("authorization", "Bearer first-key")]), Ok(ClientId::Key(0)));
        assert_eq!(client("/third-key", &[]), Err(UnknownKey));
        assert_eq!(client("/", &[("authorization", "Bearer ")]), Err(UnknownKey));
    }

    #[test]
    fn accepts_any_path_without_keys() {
        let client = Identity::default().client(&Uri::from_static("/rpc"), &HeaderMap::new(), address("192.0.2.1"));
        assert_eq!(client, Ok(address("192.0.2.1").into()));
    }

    #[test]
    fn trusts_forwarded_header_only_from_proxies() {
        let identity = Identity::new(&[], &[address("127.0.0.1"), address("10.0.0.1")]);
        let client = |from: &str, lines: &[&str]| {
            let lines: Vec<_> = lines.iter().map(|line| ("x-forwarded-for", *line)).collect();
            identity.client(&Uri::from_static("/"), &headers(&lines), address(from)).unwrap()
        };
        let is = |text: &str| ClientId::from(address(text));
        assert_eq!(client("192.0.2.9", &["198.51.100.1"]), is("192.0.2.9"));
        assert_eq!(client("127.0.0.1", &["198.51.100.1"]), is("198.51.100.1"));
        assert_eq!(client("127.0.0.1", &["1.1.1.1, 198.51.100.1:4711, 10.0.0.1"]), is("198.51.100.1"));
        assert_eq!(client("127.0.0.1", &["1.1.1.1", "198.51.100.1"]), is("198.51.100.1"));
        assert_eq!(client("127.0.0.1", &["198.51.100.1, nonsense"]), is("127.0.0.1"));
        assert_eq!(client("127.0.0.1", &[]), is("127.0.0.1"));
    }
}
