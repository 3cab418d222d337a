//! The arguments of `pervade thing add` and `pervade fleet add`.
use super::{check::CheckArgs, webhook::WebhookArgs};
use crate::{
    CliError,
    account::AccountArgs,
    commands::{address::address, gateway::allowance, mapping::meter_key::MeterKey, names},
};
use alloy_primitives::Address;
use clap::{Args, ValueEnum};
use pervade_bindings::{WebhookSender, limits::NAME_LEVELS_MAX};
use pervade_things::plant::{PlantOptions, ValueShare, milliseconds};
use serde_json::Number;
use std::path::PathBuf;

/// Arguments of `pervade thing add`.
#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("decoded").args(["mapping", "modbus", "opcua"]).multiple(true))]
pub struct AddArgs {
    /// URI, such as urn:example:cellar. For `fleet add`, it has placeholders such as {{NAME}}
    #[arg(value_name = "ID")]
    pub id: String,
    /// MQTT topic of the device, such as mqtt://broker/plant/cellar
    ///
    /// The topic may have wildcards if one of its levels is the last part of the ID, or if the mapping reads a subject.
    /// The other schemes are mqtts, and mqtt+ws and mqtt+wss for WebSocket.
    #[arg(long, value_name = "URL", conflicts_with_all = ["amqp", "description"])]
    pub mqtt: Option<String>,
    /// AMQP queue of the device, such as amqp://broker/vhost/queue
    #[arg(long, value_name = "URL", conflicts_with = "description")]
    pub amqp: Option<String>,
    /// URL to poll at --interval, such as http://10.0.0.7/status
    #[arg(long, value_name = "URL", conflicts_with_all = ["mqtt", "amqp", "webhook", "description"])]
    pub http: Option<String>,
    /// CoAP resource, such as coap://10.0.0.7/climate
    ///
    /// The gateway observes the resource, or polls it at --interval. Use coaps for DTLS.
    #[arg(long, value_name = "URL", conflicts_with_all = ["mqtt", "amqp", "webhook", "description", "login"])]
    pub coap: Option<String>,
    /// The webhook that receives the messages.
    #[command(flatten)]
    pub webhook: WebhookArgs,
    /// The Modbus or OPC UA server that has the values.
    #[command(flatten)]
    pub plant: PlantArgs,
    /// Member of the JSON payload that identifies the device, such as $.device.imei [default: the
    /// topic or path identifies it]
    #[arg(long, value_name = "PATH", conflicts_with = "description")]
    pub device_field: Option<String>,
    /// Thing Description (JSON), or the Thing Model of a fleet
    #[arg(long, value_name = "FILE", required_unless_present_any = ["mqtt", "amqp", "http", "coap", "webhook", "modbus", "opcua"])]
    pub description: Option<PathBuf>,
    /// Mapping file, or a name from `pervade mapping list`. Without one, payloads stay raw bytes
    #[arg(long, value_name = "FILE")]
    pub mapping: Option<PathBuf>,
    /// Model (JSON) of the mapping. With --modbus or --opcua and no mapping, the model to generate mappings for
    /// [default: model.json next to the mapping, or else a bundled model]
    #[arg(long, value_name = "FILE", requires = "decoded")]
    pub model: Option<PathBuf>,
    /// Public key of a meter that signs its own records, as with OCMF: DER or a point, in hexadecimal, base64 or PEM. For a
    /// fleet, prefix the device's ID and repeat the option
    #[arg(long = "meter-key", value_name = "[ID=]KEY", allow_hyphen_values = true, requires = "mapping", conflicts_with_all = ["modbus", "opcua"], value_parser = MeterKey::parse)]
    pub meter_keys: Vec<MeterKey>,
    /// Name of the property that the topic or queue carries (default: state). With --description, a property or event
    /// that the mapping decodes; can be repeated
    #[arg(long = "property", value_name = "NAME")]
    pub properties: Vec<String>,
    /// Log in to the broker with the credentials in the gateway's configuration
    #[arg(long)]
    pub login: bool,
    /// Count a message once if the device repeats it with the same timestamp, as radio sensors do. With a quorum, an ID or
    /// counter in the payload suffices
    #[arg(long, requires = "mapping", conflicts_with_all = ["description", "modbus", "opcua"])]
    pub drop_repeats: bool,
    /// Format of encrypted telegrams, which gateways decrypt with the keys in their configuration
    #[arg(long, value_name = "CIPHER", value_parser = ["wmbus", "dlms"], conflicts_with = "description")]
    pub cipher: Option<String>,
    /// Number of topic levels that a device's name may span, as in zigbee2mqtt/floor1/office
    /// [default: 1]
    #[arg(long, value_name = "COUNT", requires = "mqtt", value_parser = clap::value_parser!(u8).range(1..=NAME_LEVELS_MAX as i64))]
    pub name_levels: Option<u8>,
    /// Commands that the device accepts: tasmota, shelly, zigbee2mqtt, chirpstack, the-things-stack, or the file of another preset
    #[arg(long, value_name = "PRESET", requires = "mqtt", conflicts_with_all = ["amqp", "description", "webhook", "modbus", "opcua"])]
    pub commands: Option<String>,
    /// The MQTT last will of the device.
    #[command(flatten)]
    pub will: WillArgs,
    /// Account of a gateway that serves the thing; can be repeated [default: unchanged, or the node's embedded
    /// gateway]
    #[arg(long = "gateway", value_name = "ADDRESS", value_parser = address)]
    pub gateways: Vec<Address>,
    /// Minimum trust level for messages that the device does not sign [default: unchanged, or gateway]
    #[arg(long, value_name = "LEVEL", value_enum)]
    pub min_trust: Option<TrustLevel>,
    /// Remove the values and reset the options that earlier commands have added to the thing, as --description always
    /// does. Also accept a mapping that cuts off a trigger
    #[arg(long)]
    pub replace: bool,
    /// Accept that several sources or topics report the same property, because they belong to one sensor
    #[arg(long)]
    pub one_sensor: bool,
    /// Contract that may read and watch the thing; can be repeated. For a private thing, use `pervade thing grant`
    #[arg(long = "grant", value_name = "CONTRACT", conflicts_with = "private", value_parser = address)]
    pub grants: Vec<Address>,
    /// Amount that each gateway may charge you for the gas of your messages, such as 10ether. It is deposited now, and
    /// replaces the gateway's allowance for all of your things [default: unchanged]
    #[arg(long, value_name = "AMOUNT", value_parser = allowance::parse)]
    pub allowance: Option<u128>,
    /// The options that trade speed for cost.
    #[command(flatten)]
    pub options: OptionArgs,
    /// Whether the thing is private, and who may read it.
    #[command(flatten)]
    pub private: PrivateArgs,
    /// The connection check.
    #[command(flatten)]
    pub check: CheckArgs,
    /// The account that will own the thing.
    #[command(flatten)]
    pub account: AccountArgs,
}

impl AddArgs {
    /// Returns whether the thing is a Modbus or OPC UA controller.
    pub(super) const fn is_controller(&self) -> bool {
        self.plant.modbus.is_some() || self.plant.opcua.is_some()
    }

    /// Returns the values to poll or subscribe to, and their schedule.
    pub(super) fn plant_options(&self) -> PlantOptions {
        let plant = &self.plant;
        PlantOptions {
            registers: plant.registers.clone(),
            timeout: plant.timeout,
            delay: plant.delay,
            message_wait: plant.message_wait,
            max_registers: plant.max_registers,
            node: plant.node.clone(),
            selected: self.properties.clone(),
            writable: plant.writable.clone(),
            has_login: self.login,
            interval: plant.interval,
            heartbeat: plant.heartbeat,
            deadband: plant.deadband.clone(),
        }
    }

    /// Returns the path of the member that identifies a fleet's device, if the payload does.
    pub(super) fn device_field(&self) -> Option<&str> {
        let default = self.webhook.server().filter(|_| names::is_fleet(&self.id)).map(WebhookSender::device_field);
        self.device_field.as_deref().or(default)
    }

    /// Returns the name of the property of a generated description.
    pub(super) fn property(&self) -> Result<&str, CliError> {
        match self.properties.as_slice() {
            [] => Ok("state"),
            [property] => Ok(property),
            _ => Err(CliError::Setting {
                setting: "property",
                reason: "a topic, queue or webhook carries only one property".into(),
            }),
        }
    }
}

/// The minimum trust level for a thing's unsigned messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum TrustLevel {
    /// One of the thing's gateways attests the message, and the others stand by
    Gateway,
    /// More than two thirds of the thing's gateways attest the same message, which needs an ID, counter or timestamp
    Quorum,
}

impl From<TrustLevel> for pervade_rpc_types::TrustLevel {
    fn from(level: TrustLevel) -> Self {
        match level {
            TrustLevel::Gateway => Self::Gateway,
            TrustLevel::Quorum => Self::Quorum,
        }
    }
}

/// The arguments that describe a device's MQTT last will.
#[derive(Debug, Default, Args)]
pub struct WillArgs {
    /// Topic of the device's last will, which marks the thing as offline, such as tele/plug/LWT [default: the topic of
    /// --mqtt]
    #[arg(long, value_name = "TOPIC", requires = "mqtt", conflicts_with_all = ["amqp", "description", "webhook"])]
    pub will_topic: Option<String>,
    /// Payload of the last will, or the value of --will-field [default: offline, false, 0, lost or disconnected]
    #[arg(long, value_name = "TEXT", requires = "mqtt", conflicts_with_all = ["amqp", "description", "webhook"])]
    pub will_payload: Option<String>,
    /// Member of a JSON payload that identifies the last will
    #[arg(long, value_name = "NAME", requires = "mqtt", conflicts_with_all = ["amqp", "description", "webhook"])]
    pub will_field: Option<String>,
}

/// The arguments that describe a Modbus or OPC UA server.
#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("controller").args(["modbus", "opcua"])
    .conflicts_with_all(["mqtt", "amqp", "http", "webhook", "description", "cipher", "device_field"]))]
#[command(group = clap::ArgGroup::new("polled").args(["modbus", "opcua", "http", "coap"]))]
pub struct PlantArgs {
    /// Modbus device to poll, as HOST[:PORT][/UNIT]
    ///
    /// The port defaults to 502 and the unit to 1. For RTU over TCP, write modbus+rtu+tcp://HOST:PORT/UNIT. For a serial
    /// line in the gateway's configuration, write modbus+rtu://LINE/UNIT.
    #[arg(long, value_name = "ADDRESS", requires = "registers", conflicts_with_all = ["login", "properties"])]
    pub modbus: Option<String>,
    /// Value of the Modbus device, such as temperature=input:0,int16,scale=0.1,unit=Cel; can be repeated
    ///
    /// TABLE is coil, discrete, input or holding. ADDRESS counts from 0, as on the wire. The options are a type (uint16
    /// by default, int16, uint32, int32, uint64, int64, float32, float64, bool or text=REGISTERS), swap-words,
    /// swap-bytes, bit=N, bits=LOWEST-HIGHEST, scale=N, offset=N, scale-factor=ADDRESS, absent=N, unit=UCUM, deadband=N,
    /// property=IRI, writable, write-multiple (function 15 or 16), read-back=SECONDS or read-back=off, and, for a unit
    /// that ignores reads, echo=off or echo=on.
    #[arg(long = "register", value_name = "NAME=TABLE:ADDRESS[,OPTION...]", requires = "modbus")]
    pub registers: Vec<String>,
    /// Seconds that the Modbus device has to respond [default: 2]
    #[arg(long, value_name = "SECONDS", requires = "modbus", value_parser = milliseconds)]
    pub timeout: Option<u64>,
    /// Seconds between connecting to the Modbus device and the first request [default: as needed]
    #[arg(long, value_name = "SECONDS", requires = "modbus", value_parser = milliseconds)]
    pub delay: Option<u64>,
    /// Seconds between a Modbus response and the next request [default: 0.03 for RTU, otherwise 0]
    #[arg(long, value_name = "SECONDS", requires = "modbus", value_parser = milliseconds)]
    pub message_wait: Option<u64>,
    /// Number of adjacent Modbus registers to read in one request [default: as many as the device accepts]
    #[arg(long, value_name = "COUNT", requires = "modbus")]
    pub max_registers: Option<u64>,
    /// OPC UA server, such as opc.tcp://plc.example:4840
    ///
    /// The command browses the server, and the gateway subscribes to its variables. --property selects some of them.
    #[arg(long, value_name = "URL")]
    pub opcua: Option<String>,
    /// Object at which to start browsing, such as 'nsu=urn:plant;s=Oven' [default: the Objects folder]
    #[arg(long, value_name = "NODE", requires = "opcua")]
    pub node: Option<String>,
    /// OPC UA variable that contracts may write, or method that they may call; can be repeated
    #[arg(long, value_name = "NAME", requires = "opcua")]
    pub writable: Vec<String>,
    /// Seconds between two samples of a Modbus, OPC UA or HTTP value [default: 1]
    #[arg(long, value_name = "SECONDS", requires = "polled", value_parser = milliseconds)]
    pub interval: Option<u64>,
    /// Seconds after which an unchanged Modbus, OPC UA or HTTP value is reported again [default: 60]
    #[arg(long, value_name = "SECONDS", requires = "polled", value_parser = milliseconds)]
    pub heartbeat: Option<u64>,
    /// Amount by which a Modbus or OPC UA number must change to be reported [default: any change]
    #[arg(long, value_name = "NUMBER", requires = "controller")]
    pub deadband: Option<Number>,
    /// Share of the values to take, such as 1/3, if the controller has more than one thing holds. A value's part depends
    /// only on its name and the number of parts
    #[arg(long, value_name = "N/COUNT", requires = "controller", value_parser = ValueShare::parse)]
    pub part: Option<ValueShare>,
    /// Print the proposed description, and its mappings to standard error, without sending a transaction
    #[arg(long, requires = "controller")]
    pub dry_run: bool,
}

/// The arguments for `IThings.setOptions`.
#[derive(Debug, Args)]
pub struct OptionArgs {
    /// Publish its readings and commands without waiting for a batch or the block period, which costs more gas.
    /// --urgent=false ends that. A single public thing with a trigger is always urgent [default: unchanged]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub urgent: Option<bool>,
    /// The value of `pervade fleet add --no-latest`.
    #[arg(skip)]
    pub no_latest: bool,
}

/// The arguments that make a thing or fleet private.
#[derive(Debug, Args)]
pub struct PrivateArgs {
    /// Keep the ID, the description and all messages off chain, on the nodes of your member and of the readers
    ///
    /// The mapping and its model stay public. This needs an API key with the role `private`.
    #[arg(long)]
    pub private: bool,
    /// Let every member read the ID, the description and all messages, for good. A network with members requires this
    /// or --private, unless it is a development chain
    // Clap waives `requires = "private"` next to a flag that excludes --private, so each such option is listed.
    #[arg(
        long,
        conflicts_with_all = ["private", "readers", "device_keys", "allow_plain_http", "keep_public", "redefine"]
    )]
    pub public: bool,
    /// Member that may read the private stream from now on; can be repeated. See also `pervade private reader`
    #[arg(long = "reader", value_name = "MEMBER", requires = "private")]
    pub readers: Vec<String>,
    /// Public key of a device that signs its messages, as secp256k1:HEX, p256:HEX or ed25519:HEX. For a fleet, prefix the
    /// device's ID and repeat the option, or use `pervade fleet enroll --csv` for more than 100 devices. A key cannot be
    /// added or changed once the device has messages
    #[arg(long = "device-key", value_name = "[ID=]KEY", requires = "private")]
    pub device_keys: Vec<String>,
    /// Send the private definition to another host without TLS, because a VPN or tunnel encrypts the connection
    #[arg(long, requires = "private")]
    pub allow_plain_http: bool,
    /// Accept that one of your public things publishes the same topic, until you retire that thing
    #[arg(long, requires = "private")]
    pub keep_public: bool,
    /// Change the gateways or the topic at once, without waiting for the gateways. This loses the messages in transit,
    /// so use it only if there are none, or if a gateway or broker is lost for good
    #[arg(long)]
    pub no_handover: bool,
    /// Replace a definition that is lost, because it changed after the node's backup. The stream keeps its readings,
    /// readers and the device keys of the backup. Repeat later keys and all other options, except `--admit`
    #[arg(long, requires = "private")]
    pub redefine: bool,
    /// The values of `pervade fleet add --admit` and `--admit-prefix`.
    #[arg(skip)]
    pub quota: Option<(u32, Option<String>)>,
}
