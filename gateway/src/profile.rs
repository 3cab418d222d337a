//! The fixed properties of each binding: its schemes, its vocabularies and its guarantees.

/// A protocol that has a binding.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Protocol {
    Http,
    Webhook,
    Coap,
    Mqtt,
    Amqp,
    Modbus,
    OpcUa,
}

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
    /// The extent to which several gateways can confirm the messages of a subscription.
    pub corroboration: Corroboration,
    pub(crate) protocol: Protocol,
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
        [&HTTP, &WEBHOOK, &COAP, &MQTT, &AMQP, &MODBUS, &OPCUA].into_iter()
    }

    /// Returns the names of the binding's URL schemes.
    pub fn scheme_names(&self) -> impl Iterator<Item = &'static str> {
        self.schemes.iter().map(|scheme| scheme.name)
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

/// The extent to which several gateways can confirm the messages of a subscription.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Corroboration {
    /// Every gateway receives the same bytes, so a quorum can confirm them. A device can also sign its messages.
    SameMessages,
    /// Every gateway samples the device by itself, so a quorum is reliable only for reads on request.
    OwnSamples,
}

impl Corroboration {
    /// Returns the trust levels that subscribed messages can reach.
    pub const fn describe(self) -> &'static str {
        match self {
            Self::SameMessages => "one gateway, a quorum of gateways, or the device's signature",
            Self::OwnSamples => "one gateway; a quorum for reads on request",
        }
    }
}

pub(crate) static HTTP: Profile = Profile {
    protocol: Protocol::Http,
    name: "HTTP",
    messages: MessageDelivery::Latest,
    commands: CommandDelivery::Keyed,
    corroboration: Corroboration::SameMessages,
    schemes: &[
        SchemeSpec { name: "http", default_port: 80, has_tls: false },
        SchemeSpec { name: "https", default_port: 443, has_tls: true },
    ],
    prefix: "htv",
    vocabularies: &["http://www.w3.org/2011/http#"],
    method_terms: &["htv:methodName"],
    section: None,
};

static WEBHOOK: Profile = Profile {
    protocol: Protocol::Webhook,
    name: "Webhook",
    messages: MessageDelivery::Pushed,
    commands: CommandDelivery::None,
    corroboration: Corroboration::SameMessages,
    // The port only serves to match allow rules. The operator chooses the one to listen on.
    schemes: &[SchemeSpec { name: "webhook", default_port: 443, has_tls: false }],
    prefix: "pervade",
    vocabularies: &[],
    method_terms: &[],
    section: Some("webhook"),
};

pub(crate) static COAP: Profile = Profile {
    protocol: Protocol::Coap,
    name: "CoAP",
    messages: MessageDelivery::Latest,
    commands: CommandDelivery::Keyed,
    corroboration: Corroboration::SameMessages,
    schemes: &[
        SchemeSpec { name: "coap", default_port: 5683, has_tls: false },
        SchemeSpec { name: "coaps", default_port: 5684, has_tls: true },
    ],
    prefix: "cov",
    vocabularies: &[
        "https://www.w3.org/2019/wot/cov#",
        "https://www.w3.org/2019/wot/coap#",
        "http://www.example.org/coap-binding#",
    ],
    method_terms: &["cov:method", "cov:methodName"],
    section: None,
};

/// The WebSocket schemes are not called `ws` and `wss`, because descriptions use those for other protocols too.
static MQTT: Profile = Profile {
    protocol: Protocol::Mqtt,
    name: "MQTT",
    messages: MessageDelivery::Queued,
    commands: CommandDelivery::Keyed,
    corroboration: Corroboration::SameMessages,
    schemes: &[
        SchemeSpec { name: "mqtt", default_port: 1883, has_tls: false },
        SchemeSpec { name: "mqtts", default_port: 8883, has_tls: true },
        SchemeSpec { name: "mqtt+ws", default_port: 80, has_tls: false },
        SchemeSpec { name: "mqtt+wss", default_port: 443, has_tls: true },
    ],
    prefix: "mqv",
    vocabularies: &["https://www.w3.org/2019/wot/mqtt#", "http://www.example.org/mqtt-binding#"],
    method_terms: &[],
    section: Some("broker"),
};

static AMQP: Profile = Profile {
    protocol: Protocol::Amqp,
    name: "AMQP 0-9-1",
    messages: MessageDelivery::Queued,
    commands: CommandDelivery::Keyed,
    corroboration: Corroboration::SameMessages,
    schemes: &[
        SchemeSpec { name: "amqp", default_port: 5672, has_tls: false },
        SchemeSpec { name: "amqps", default_port: 5671, has_tls: true },
    ],
    prefix: "amqv",
    vocabularies: &[],
    method_terms: &[],
    section: None,
};

static MODBUS: Profile = Profile {
    protocol: Protocol::Modbus,
    name: "Modbus",
    messages: MessageDelivery::Latest,
    commands: CommandDelivery::Unkeyed,
    corroboration: Corroboration::OwnSamples,
    schemes: &[
        SchemeSpec { name: "modbus+tcp", default_port: 502, has_tls: false },
        SchemeSpec { name: "modbus+rtu+tcp", default_port: 502, has_tls: false },
        // The port of a serial line only serves to match allow rules.
        SchemeSpec { name: "modbus+rtu", default_port: 502, has_tls: false },
    ],
    prefix: "modv",
    vocabularies: &["https://www.w3.org/2019/wot/modbus#", "https://www.w3.org/2019/wot/modbus"],
    method_terms: &[],
    section: Some("serial"),
};

static OPCUA: Profile = Profile {
    protocol: Protocol::OpcUa,
    name: "OPC UA",
    messages: MessageDelivery::Latest,
    commands: CommandDelivery::Unkeyed,
    corroboration: Corroboration::OwnSamples,
    schemes: &[SchemeSpec { name: "opc.tcp", default_port: 4840, has_tls: false }],
    prefix: "uav",
    vocabularies: &["http://opcfoundation.org/UA/WoT-Binding/"],
    method_terms: &[],
    section: Some("opcua"),
};
