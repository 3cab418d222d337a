//! The headings under which the help lists commands and flags. Lists of flags are separated by spaces.

/// Top-level commands that serve one job.
pub(super) struct Group {
    pub(super) heading: &'static str,
    pub(super) commands: &'static [&'static str],
    /// Whether `-h` describes the commands, or only names them.
    pub(super) is_common: bool,
}

/// The groups, in the order in which they are shown.
pub(super) const GROUPS: &[Group] = &[
    Group { heading: "Get started", commands: &["devnet", "status", "explain"], is_common: true },
    Group {
        heading: "Connect devices",
        commands: &["thing", "fleet", "mapping", "gateway", "device"],
        is_common: true,
    },
    Group { heading: "Bill and automate", commands: &["agreement", "contract"], is_common: true },
    Group {
        heading: "Share and verify readings",
        commands: &["readings", "sink", "private", "verify"],
        is_common: true,
    },
    Group {
        heading: "Set up and govern a network",
        commands: &["keys", "genesis", "testnet", "member", "governance", "fund", "recovery"],
        is_common: false,
    },
    Group {
        heading: "Operate a node",
        commands: &["node", "admin", "signer", "backup", "restore", "datadir", "checkpoint", "import", "export"],
        is_common: false,
    },
    Group { heading: "Set up your shell", commands: &["completions", "man"], is_common: false },
];

/// The arrangement of the flags of some commands. A command can have several layouts.
pub(super) struct Layout {
    pub(super) commands: &'static [&'static str],
    /// Headings and their flags.
    pub(super) topics: &'static [(&'static str, &'static str)],
    /// The flags that `-h` shows although they have a heading.
    pub(super) common: &'static str,
    /// The flags that the command parses only to name the command that takes them.
    pub(super) refused: &'static str,
}

const PLAIN: Layout = Layout { commands: &[], topics: &[], common: "", refused: "" };

/// The layouts. Without one, all flags of a command are under "Options".
pub(super) const LAYOUTS: &[Layout] = &[
    Layout {
        commands: &["thing add", "fleet add"],
        topics: &[
            ("Source", "mqtt amqp http coap webhook modbus opcua description"),
            ("MQTT and AMQP", "login commands will-topic will-payload will-field name-levels"),
            ("Webhooks", "new-secret webhook-get"),
            ("Modbus", "register timeout delay message-wait max-registers"),
            ("OPC UA", "node writable"),
            ("Modbus and OPC UA", "deadband part dry-run"),
            ("Polling", "interval heartbeat"),
            ("Decoding", "model property device-field drop-repeats one-sensor cipher meter-key"),
            ("Gateways", "gateway min-trust allowance urgent no-handover gateway-config no-check"),
            ("Who can read", "public private reader device-key allow-plain-http keep-public redefine"),
            ("Registration", "grant replace password"),
        ],
        common: "mqtt amqp http coap webhook modbus opcua description public private",
        refused: "",
    },
    Layout { commands: &["thing add"], refused: "name-levels device-field", ..PLAIN },
    Layout {
        commands: &["fleet add"],
        topics: &[("Registration", "admit-prefix no-latest")],
        refused: "modbus register timeout delay message-wait max-registers opcua node writable deadband part dry-run",
        ..PLAIN
    },
    Layout { commands: &["node"], common: "chain datadir validator.key gateway http.addr http.port dev", ..PLAIN },
    Layout {
        commands: &[
            "import",
            "export",
            "datadir stats",
            "datadir check",
            "datadir prune",
            "datadir reindex",
            "datadir repair-agreements",
            "datadir delete-agreement",
            "recovery report",
            "recovery plan",
            "recovery accept",
        ],
        topics: &[(
            "Storage",
            "gcmode cache history.blocks history.sinks history.agreements history.chain history.days",
        )],
        ..PLAIN
    },
    Layout {
        commands: &["devnet", "testnet init"],
        topics: &[("Network parameters", "open chain-id block-period-ms empty-block-period-ms gas-limit base-fee")],
        common: "gateway.allow gateway.webhooks gateway",
        ..PLAIN
    },
    Layout {
        commands: &["genesis new"],
        topics: &[
            ("Without member files", "validator member"),
            ("Blocks", "block-period-ms empty-block-period-ms"),
            ("Gas and fees", "gas-limit base-fee"),
            ("Features", "permissions"),
        ],
        ..PLAIN
    },
    Layout {
        commands: &["gateway"],
        topics: &[
            ("Connection to the nodes", "proxy ca"),
            ("Without a configuration file", "allow webhooks tenants"),
            ("Operation", "password journal-size metrics"),
        ],
        ..PLAIN
    },
    Layout {
        commands: &["gateway try"],
        topics: &[("Credentials", "login owner"), ("Requests", "operation input")],
        ..PLAIN
    },
    Layout {
        commands: &["signer"],
        topics: &[("Hardware security module", "pkcs11 token label"), ("TLS", "cert ca")],
        ..PLAIN
    },
    Layout {
        commands: &["sink run"],
        topics: &[("TLS and credentials", "ca credentials"), ("PostgreSQL", "schema"), ("Webhooks", "connections")],
        common: "events thing",
        ..PLAIN
    },
    Layout { commands: &["device publish"], topics: &[("Signature", "thing generation cose")], ..PLAIN },
    Layout { commands: &["agreement replace"], topics: &[("Source", "item source property subject mapping")], ..PLAIN },
    Layout { commands: &["agreement amend"], topics: &[("Items and roles", "item remove arbiter referee")], ..PLAIN },
    Layout {
        commands: &["agreement amend", "agreement replace", "agreement correct", "agreement end"],
        topics: &[("Proposal", "reason expiry override details")],
        ..PLAIN
    },
];
