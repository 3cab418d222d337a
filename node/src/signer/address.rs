//! The address of a remote signer: `unix:FILE` or `tls://HOST:PORT`.
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use std::{fmt, path::PathBuf, str::FromStr};

/// The address of a remote signer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SignerAddress {
    /// A Unix domain socket at this path.
    Unix(PathBuf),
    /// A TCP endpoint with mutual TLS.
    Tls {
        /// The host name or IP address, which must match the signer's certificate.
        host: String,
        /// The TCP port.
        port: u16,
    },
}

impl FromStr for SignerAddress {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if let Some(file) = text.strip_prefix("unix:").filter(|file| !file.is_empty()) {
            return Ok(Self::Unix(file.into()));
        }
        let invalid = || format!("invalid signer address `{text}`: expected unix:FILE or tls://HOST:PORT");
        let (host, port) = text.strip_prefix("tls://").and_then(|rest| rest.rsplit_once(':')).ok_or_else(invalid)?;
        let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
        let port = port.parse().ok().filter(|_| !host.is_empty()).ok_or_else(invalid)?;
        Ok(Self::Tls { host: host.to_owned(), port })
    }
}

impl fmt::Display for SignerAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unix(file) => write!(f, "unix:{}", file.display()),
            Self::Tls { host, port } if host.contains(':') => write!(f, "tls://[{host}]:{port}"),
            Self::Tls { host, port } => write!(f, "tls://{host}:{port}"),
        }
    }
}

impl Serialize for SignerAddress {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for SignerAddress {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_round_trips() {
        for text in ["unix:/run/s.sock", "unix:s", "tls://signer.example:7000", "tls://[::1]:7000", "tls://192.0.2.1:1"]
        {
            assert_eq!(text.parse::<SignerAddress>().unwrap().to_string(), text);
        }
    }

    #[test]
    fn rejects_invalid_address_and_names_valid_forms() {
        for text in ["", "unix:", "/run/s.sock", "tls://signer", "tls://:7000", "tls://a:70000", "http://a:7000"] {
            assert!(text.parse::<SignerAddress>().unwrap_err().contains("tls://HOST:PORT"), "{text}");
        }
    }
}
