//! The fixed properties of a binding: its schemes, its vocabularies and its guarantees. Each protocol declares its own.
use crate::{
    binding::Binding,
    config::Settings,
    error::ConfigError,
    protocols::{PROFILES, http},
};
use std::path::Path;

/// A binding's declaration of a URL scheme.
#[derive(Debug)]
pub(crate) struct SchemeSpec {
    /// The name in URLs and in the configuration.
    pub(crate) name: &'static str,
    pub(crate) default_port: u16,
    /// Whether [`crate::transport::connect`] performs a TLS handshake.
    pub(crate) has_tls: bool,
}

/// The fixed properties of a binding.
#[derive(Debug)]
pub struct Profile {
    /// The name of the protocol, such as `MQTT`.
    pub name: &'static str,
    /// The guarantee for the messages of a subscription.
    pub messages: MessageDelivery,
    /// The guarantee for writes and invocations.
    pub commands: CommandDelivery,
    /// The code that speaks the protocol.
    pub(super) binding: &'static dyn Binding,
    pub(crate) schemes: &'static [SchemeSpec],
    /// The canonical prefix of the binding's form terms, such as `mqv`.
    pub(crate) prefix: &'static str,
    /// The IRIs of the vocabularies whose terms are rewritten to use [`Self::prefix`].
    pub(crate) vocabularies: &'static [&'static str],
    /// The form terms that override the request method, in order of precedence.
    pub(crate) method_terms: &'static [&'static str],
    /// The name of the binding's section in the gateway's configuration, if it has one.
    pub(crate) section: Option<&'static str>,
}

impl Profile {
    /// Returns the profiles of all bindings.
    pub fn all() -> impl Iterator<Item = &'static Self> {
        PROFILES.iter().copied()
    }

    /// Returns the names of the binding's URL schemes.
    pub fn scheme_names(&self) -> impl Iterator<Item = &'static str> {
        self.schemes.iter().map(|scheme| scheme.name)
    }

    /// Returns whether this is the profile of HTTP.
    pub(crate) fn is_http(&self) -> bool {
        std::ptr::eq(self, &http::PROFILE)
    }

    /// Parses the binding's section of the configuration. See [`Binding::configure`].
    pub(crate) fn configure(&self, section: toml::Value, directory: &Path) -> Result<Settings, ConfigError> {
        self.binding.configure(section, directory)
    }
}

/// The guarantee that a binding gives for the messages of a subscription.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MessageDelivery {
    /// A broker keeps each message until the gateway has journaled it, even while the gateway is down.
    Queued,
    /// The sender connects to the gateway and learns whether the message was journaled. The binding opens no socket.
    Pushed,
    /// The gateway receives the latest value. Changes can be missed, in particular while it is down.
    Latest,
}

impl MessageDelivery {
    /// Returns a short description for users.
    pub const fn describe(self) -> &'static str {
        match self {
            Self::Queued => "the broker queues messages while the gateway is down",
            Self::Pushed => "the sender must retry while the gateway is down",
            Self::Latest => "changes are missed while the gateway is down",
        }
    }
}

/// The guarantee that a binding gives for writes and invocations.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CommandDelivery {
    /// A command carries an idempotency key.
    Keyed,
    /// The device cannot recognize a repeated command. An operator must allow commands in an `[[allow]]` section,
    /// because a URL on the command line allows only reads and subscriptions.
    Unkeyed,
    /// The binding sends no commands.
    None,
}

impl CommandDelivery {
    /// Returns a short description for users.
    pub const fn describe(self) -> &'static str {
        match self {
            Self::Keyed => "sent with an idempotency key",
            Self::Unkeyed => "off by default",
            Self::None => "none",
        }
    }
}
