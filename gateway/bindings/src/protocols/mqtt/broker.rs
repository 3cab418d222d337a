//! Connects to a broker in the way that it requires: the `[[broker]]` section of the configuration, the choice of the
//! protocol version, and the limits that the broker announces.
use super::{
    connection::MqttConnection,
    packets::{ConnectError, ConnectOptions, Incoming, KEEP_ALIVE_SECONDS, Version},
    websocket,
};
use crate::{
    binding::Call,
    config::{BindingsConfig, host, invalid_field, section},
    error::{ConfigError, Failure},
    limits,
    target::{Target, TargetHost},
    transport,
};
use parking_lot::Mutex;
use rand::Rng;
use schnellru::{ByLength, LruMap};
use serde::Deserialize;
use std::{
    net::SocketAddr,
    time::{Duration, Instant},
};
use tokio::time::timeout;

/// The session expiry that the gateway asks for by default.
const SESSION_SECONDS: u32 = limits::SESSION_EXPIRY.as_secs() as u32;
/// The shortest wait for the response to an MQTT 5 CONNECT packet.
const SILENCE_MIN: Duration = Duration::from_secs(1);
/// The divisors of the attempt timeout that give the waits for the first and the second such packet.
const SILENCE_DIVISORS: [u32; 2] = [2, 5];
/// The time for which a broker that has ignored MQTT 5 is not asked again.
const SILENCE_MEMORY: Duration = Duration::from_secs(600);
/// The maximum number of brokers whose version is remembered.
const KNOWN_BROKERS_MAX: u32 = 256;
/// The maximum length of an ALPN protocol name (RFC 7301), and of the other names in a section.
const NAME_BYTES_MAX: usize = 255;
/// The topic on which Mosquitto retains its name and version.
const VERSION_TOPIC: &str = "$SYS/broker/version";

/// A `[[broker]]` section.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct BrokerSettings {
    host: String,
    /// The port, or `None` for every port of the host.
    port: Option<u16>,
    #[serde(default)]
    client_id_prefix: String,
    /// The only protocol version to try.
    version: Option<Version>,
    /// The session expiry. With 0, every connection starts a clean session.
    session_seconds: Option<u32>,
    alpn: Option<String>,
    /// The user name that accompanies a client certificate.
    certificate_user: Option<String>,
    websocket_path: Option<String>,
    /// Whether only subscribers get a message, because the broker has no rules or plugins that forward it.
    subscribers_only: Option<bool>,
}

/// All `[[broker]]` sections.
#[derive(Debug)]
pub(super) struct BrokerSections(Vec<(TargetHost, BrokerSettings)>);

impl BrokerSections {
    /// Validates the sections.
    ///
    /// # Errors
    /// Returns an error that names the invalid field.
    pub(super) fn parse(value: toml::Value) -> Result<Self, ConfigError> {
        let check = |(index, settings): (usize, BrokerSettings)| {
            let field = |name: &str| format!("broker[{index}].{name}");
            let is_printable = |text: &str| text.bytes().all(|byte| byte.is_ascii_graphic());
            let prefix = &settings.client_id_prefix;
            if !is_printable(prefix) || prefix.len() > limits::CLIENT_ID_PREFIX_BYTES_MAX {
                let problem = "must have at most 100 ASCII letters, digits or punctuation marks";
                return Err(invalid_field(field("client_id_prefix"), prefix, problem));
            }
            let BrokerSettings { alpn, certificate_user, websocket_path, .. } = &settings;
            for (name, value) in
                [("alpn", alpn), ("certificate_user", certificate_user), ("websocket_path", websocket_path)]
            {
                let is_valid = |text: &str| is_printable(text) && (1..=NAME_BYTES_MAX).contains(&text.len());
                if let Some(text) = value.as_deref().filter(|text| !is_valid(text)) {
                    let problem = "must have 1 to 255 ASCII letters, digits or punctuation marks";
                    return Err(invalid_field(field(name), text, problem));
                }
            }
            if let Some(path) = websocket_path.as_deref().filter(|path| !path.starts_with('/')) {
                return Err(invalid_field(field("websocket_path"), path, "must start with /"));
            }
            Ok((host(field("host"), &settings.host)?, settings))
        };
        let sections: Vec<BrokerSettings> = section("broker", value)?;
        sections.into_iter().enumerate().map(check).collect::<Result<_, _>>().map(Self)
    }
}

/// Returns the first section that covers a target.
fn settings_for<'a>(config: &'a BindingsConfig, target: &Target) -> Option<&'a BrokerSettings> {
    let mut sections = config.settings::<BrokerSections>()?.0.iter();
    let found =
        sections.find(|(host, settings)| *host == target.host && settings.port.is_none_or(|port| port == target.port));
    found.map(|(_, settings)| settings)
}

/// Returns the text that starts each client ID at a target.
pub(super) fn client_id_prefix<'a>(config: &'a BindingsConfig, target: &Target) -> &'a str {
    settings_for(config, target).map_or("", |settings| &settings.client_id_prefix)
}

/// The state and the limits that a broker announces in its CONNACK packet. MQTT 3.1.1 has only the first field.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct BrokerTerms {
    pub(super) is_session_present: bool,
    /// The session expiry, if it differs from the requested one.
    pub(super) session_seconds: Option<u32>,
    /// The keep-alive interval, if it differs from the requested one.
    pub(super) keep_alive_seconds: Option<u16>,
    pub(super) packet_bytes_max: Option<u32>,
    pub(super) lacks_qos1: bool,
    pub(super) lacks_retain: bool,
}

impl BrokerTerms {
    /// Returns half of the keep-alive interval. A longer one than requested is not used, to notice a stall in time.
    pub(super) fn ping_interval(self) -> Duration {
        let granted = self.keep_alive_seconds.filter(|seconds| (1..KEEP_ALIVE_SECONDS).contains(seconds));
        Duration::from_secs(granted.unwrap_or(KEEP_ALIVE_SECONDS).into()) / 2
    }

    /// Checks that the broker would accept a command. It would otherwise disconnect, which looks like an outage.
    ///
    /// # Errors
    /// Returns a permanent failure that names the missing feature.
    pub(super) fn check_command(self, is_retained: bool) -> Result<(), Failure> {
        if self.lacks_qos1 {
            return Err(Failure::rejected_by_broker("it supports only QoS 0, which cannot confirm a command"));
        }
        if is_retained && self.lacks_retain {
            return Err(Failure::rejected_by_broker("it does not retain messages; remove mqv:retain from the form"));
        }
        Ok(())
    }
}

/// What a broker has done with MQTT 5.
#[derive(Clone, Copy)]
enum Experience {
    Accepted,
    /// It has ignored the CONNECT packets at this time, and accepted 3.1.1.
    Ignored(Instant),
}

struct KnownBrokers(Mutex<LruMap<SocketAddr, Experience>>);

impl Default for KnownBrokers {
    fn default() -> Self {
        Self(Mutex::new(LruMap::new(ByLength::new(KNOWN_BROKERS_MAX))))
    }
}

/// The broker of a call, with the operator's settings for it.
pub(super) struct Broker<'a> {
    call: Call<'a>,
    settings: Option<&'a BrokerSettings>,
}

impl<'a> Broker<'a> {
    pub(super) fn of(call: Call<'a>) -> Self {
        Self { call, settings: settings_for(call.context.policy.config(), call.admitted.target()) }
    }

    fn session_seconds(&self) -> u32 {
        self.settings.and_then(|settings| settings.session_seconds).unwrap_or(SESSION_SECONDS)
    }

    /// Returns whether subscriptions use persistent sessions.
    pub(super) fn keeps_sessions(&self) -> bool {
        self.session_seconds() != 0
    }

    /// Connects in the persistent session `session`, or else in one that ends with the connection.
    ///
    /// # Errors
    /// Returns a [`Failure`] if the broker is unreachable or rejects the gateway.
    pub(super) async fn open(
        &self,
        session: Option<&str>,
        payload_bytes_max: usize,
    ) -> Result<MqttConnection, Failure> {
        let mut options = self.options(session, payload_bytes_max)?;
        if session.is_some() {
            options.keeps_session = self.keeps_sessions();
            options.session_seconds = self.session_seconds();
        }
        self.negotiate(&options).await
    }

    /// Returns whether a message without subscribers has certainly reached no one.
    ///
    /// MQTT 5 says only that such a message "is accepted" (section 3.4.2.1), and EMQX reports it after its rules have
    /// forwarded the message. Mosquitto has no rules, so it counts unless the operator says otherwise.
    pub(super) async fn serves_only_subscribers(&self) -> bool {
        if let Some(is_set) = self.settings.and_then(|settings| settings.subscribers_only) {
            return is_set;
        }
        let limit = self.call.context.policy.config().attempt_timeout;
        matches!(Box::pin(timeout(limit, self.is_mosquitto())).await, Ok(Ok(true)))
    }

    /// Asks on a connection of its own, because some brokers disconnect a client for a forbidden subscription.
    async fn is_mosquitto(&self) -> Result<bool, Failure> {
        let mut connection = self.open(None, NAME_BYTES_MAX).await?;
        connection.subscribe(VERSION_TOPIC).await?;
        connection.ping().await?;
        let mut is_mosquitto = false;
        while connection.awaits_response() {
            if let Incoming::MqttMessage(message) = connection.next().await? {
                is_mosquitto = message.payload.starts_with(b"mosquitto version");
            }
        }
        connection.close().await;
        Ok(is_mosquitto)
    }

    /// Connects in a session that ends with the connection, and returns warnings about the broker's persistent ones.
    ///
    /// # Errors
    /// Returns the same errors as [`Self::open`].
    pub(super) async fn open_trial(&self) -> Result<(MqttConnection, Vec<String>), Failure> {
        // Only a request for a long expiry reveals the broker's maximum.
        let mut options = self.options(None, limits::UPLINK_BYTES_MAX)?;
        options.session_seconds = self.session_seconds();
        let first = self.negotiate(&options).await?;
        let version = first.version();
        let granted = first.terms().session_seconds;
        let warning = match granted.filter(|seconds| *seconds < options.session_seconds) {
            _ if !self.keeps_sessions() => {
                Some("messages are lost while the gateway is down (session_seconds = 0)".into())
            }
            Some(seconds) => Some(format!("the broker keeps messages for only {seconds} s while the gateway is down")),
            None if version == Version::V311 => {
                Some("the broker supports only MQTT 3.1.1, so its own settings limit sessions and throughput".into())
            }
            None => None,
        };
        first.close().await;
        // The second connection has the same client ID, so it discards the first one's session.
        options.session_seconds = 0;
        Ok((self.negotiate(&options).await?, Vec::from_iter(warning)))
    }

    /// Deletes the persistent session `session`, with its subscriptions and its queue.
    ///
    /// # Errors
    /// Returns the same errors as [`Self::open`].
    pub(super) async fn delete_session(&self, session: &str) -> Result<(), Failure> {
        self.negotiate(&self.options(Some(session), 0)?).await?.close().await;
        Ok(())
    }

    /// Returns the options for a clean session, with a random name unless one is given.
    fn options(&self, name: Option<&str>, payload_bytes_max: usize) -> Result<ConnectOptions, Failure> {
        let policy = &self.call.context.policy;
        let target = self.call.admitted.target();
        let name = name.map_or_else(|| format!("pv{:020x}", rand::rng().random::<u64>()), str::to_owned);
        let earlier_prefix = self.call.context.client_id_prefix.as_deref();
        let prefix = earlier_prefix.unwrap_or_else(|| client_id_prefix(policy.config(), target));
        // The name belongs to the certificate, so it is sent only for the tenants that may use the certificate.
        let user = self.settings.and_then(|settings| settings.certificate_user.clone());
        let user = user.filter(|_| target.scheme.has_tls() && policy.has_certificate(target));
        let login = policy.login(target, &self.call.exchange.form.security)?.or(user.map(|user| (user, String::new())));
        let client_id = format!("{prefix}{name}");
        Ok(ConnectOptions { client_id, login, keeps_session: false, session_seconds: 0, payload_bytes_max })
    }

    /// Connects with the configured protocol version, or else with the newest one that the broker supports.
    async fn negotiate(&self, options: &ConnectOptions) -> Result<MqttConnection, Failure> {
        let context = self.call.context;
        let address = self.call.admitted.address();
        let known = context.state::<KnownBrokers>();
        let experience = known.0.lock().get(&address).copied();
        let was_silent = matches!(experience, Some(Experience::Ignored(since)) if since.elapsed() < SILENCE_MEMORY);
        let configured = self.settings.and_then(|settings| settings.version);
        let mut is_silent = false;
        // amqtt neither responds nor closes the connection, but one silence may also be a broker that is busy.
        for divisor in if configured.is_none() && !was_silent { &SILENCE_DIVISORS[..] } else { &[] } {
            let handshake = MqttConnection::open(self.connect().await?, Version::V5, options);
            let outcome = timeout(SILENCE_MIN.max(context.policy.config().attempt_timeout / *divisor), handshake).await;
            is_silent = outcome.is_err();
            match outcome {
                Ok(Ok(connection)) => {
                    known.0.lock().insert(address, Experience::Accepted);
                    return Ok(connection);
                }
                Ok(Err(ConnectError::Failed(failure))) => return Err(failure),
                Ok(Err(ConnectError::OtherVersion)) => break,
                Err(_) if matches!(experience, Some(Experience::Accepted)) => return Err(Failure::timeout()),
                Err(_) => {}
            }
        }
        match MqttConnection::open(self.connect().await?, configured.unwrap_or(Version::V311), options).await {
            Ok(connection) => {
                if is_silent {
                    known.0.lock().insert(address, Experience::Ignored(Instant::now()));
                }
                Ok(connection)
            }
            Err(ConnectError::Failed(failure)) => Err(failure),
            // A broker that is restarting also closes the connection, so this is worth a retry.
            Err(ConnectError::OtherVersion) if configured == Some(Version::V5) => {
                Err(Failure::unreachable("broker did not accept MQTT 5, which its [[broker]] section requires"))
            }
            Err(ConnectError::OtherVersion) => Err(Failure::unsupported("broker does not support MQTT 3.1.1")),
        }
    }

    async fn connect(&self) -> Result<Box<dyn transport::Transport>, Failure> {
        let Call { context, admitted, .. } = self.call;
        let alpn = self.settings.and_then(|settings| settings.alpn.as_deref());
        let transport = transport::connect_to_broker(context, admitted, alpn).await?;
        if !admitted.target().scheme.name().starts_with("mqtt+ws") {
            return Ok(transport);
        }
        let path = self.settings.and_then(|settings| settings.websocket_path.as_deref()).unwrap_or("/mqtt");
        Box::pin(websocket::upgrade(transport, &admitted.target().authority(), path)).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<BrokerSections, String> {
        let section: toml::Table = toml::from_str(&format!("host = 'b.example'\n{line}")).unwrap();
        BrokerSections::parse(vec![section].into()).map_err(|error| error.to_string())
    }

    #[test]
    fn errors_name_the_invalid_field() {
        let long = |name: &str, bytes: usize| format!("{name} = '{}'", "a".repeat(bytes));
        parse(&long("client_id_prefix", limits::CLIENT_ID_PREFIX_BYTES_MAX)).unwrap();
        parse(&long("alpn", NAME_BYTES_MAX)).unwrap();
        for (line, field) in [
            (long("client_id_prefix", limits::CLIENT_ID_PREFIX_BYTES_MAX + 1), "broker[0].client_id_prefix"),
            (long("alpn", NAME_BYTES_MAX + 1), "broker[0].alpn"),
            (long("alpn", 0), "broker[0].alpn"),
            (long("websocket_path", 1), "broker[0].websocket_path"),
            (long("version", 1), "3.1.1"),
            (long("client_id", 1), "client_id_prefix"),
        ] {
            assert!(parse(&line).unwrap_err().contains(field), "{line}");
        }
    }

    #[test]
    fn pings_within_the_keep_alive_that_the_broker_grants() {
        let interval =
            |keep_alive_seconds| BrokerTerms { keep_alive_seconds, ..BrokerTerms::default() }.ping_interval();
        let milliseconds = [None, Some(0), Some(1), Some(10), Some(1_200)].map(|seconds| interval(seconds).as_millis());
        // Half of the keep-alive, but at most 15 seconds, which also applies without one.
        assert_eq!(milliseconds, [15_000, 15_000, 500, 5_000, 15_000]);
    }
}
