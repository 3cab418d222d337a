//! The registration of the MQTT binding, its forms and its connection check. The path of a target is the topic.
use super::{
    broker::{Broker, BrokerSections, client_id_prefix},
    packets::Incoming,
    perform,
    route::Route,
    session,
    will::Will,
};
use crate::{
    binding::{Binding, Call},
    config::{BindingsConfig, Settings},
    error::{ConfigError, Failure},
    exchange::BindingResponse,
    filter::{NameRules, TopicFilter},
    limits,
    policy::Policy,
    profile::{CommandDelivery, MessageDelivery, Profile, SchemeSpec},
    session::SessionKind,
    subscription::SubscriptionSink,
    target::{Target, check_encoding},
    thing::{Form, Operation, Security},
};
use async_trait::async_trait;
use serde_json::Value;
use std::{convert::Infallible, path::Path, sync::Arc};
use url::Url;

/// The WebSocket schemes are not called `ws` and `wss`, because descriptions use those for other protocols too.
pub(crate) static PROFILE: Profile = Profile {
    binding: &MqttBinding,
    name: "MQTT",
    messages: MessageDelivery::Queued,
    commands: CommandDelivery::Keyed,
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

/// The MQTT binding.
#[derive(Debug)]
struct MqttBinding;

#[async_trait]
impl Binding for MqttBinding {
    fn configure(&self, section: toml::Value, _: &Path) -> Result<Settings, ConfigError> {
        Ok(Arc::new(BrokerSections::parse(section)?))
    }

    fn check_url(&self, url: &Url) -> Result<(), Failure> {
        check_encoding(url.path())?;
        if url.fragment().is_some() {
            return Err(Failure::malformed("a URL cannot contain the # wildcard; put the topic in mqv:filter"));
        }
        Ok(())
    }

    fn locate(&self, target: &mut Target, form: &Form, operation: Operation) -> Result<(), Failure> {
        let topic = topic_of(target, form)?;
        match operation.is_subscription() && !topic.contains("{{") {
            true => set_filter(target, form, &topic),
            false => set_topic(target, &topic),
        }
    }

    fn locate_fleet(&self, target: &mut Target, form: &mut Form) -> Result<(), Failure> {
        let topic = topic_of(target, form)?;
        form.filter = Some(TopicFilter::parse(&topic)?);
        set_filter(target, form, &topic)
    }

    fn check_security(&self, policy: &Policy, target: &Target, security: &[Security]) -> Result<(), Failure> {
        policy.login(target, security).map(drop)
    }

    async fn perform(&self, call: Call<'_>) -> Result<BindingResponse, Failure> {
        perform(call).await
    }

    async fn subscribe(
        &self,
        call: Call<'_>,
        session: &str,
        sink: &mut SubscriptionSink,
    ) -> Result<Infallible, Failure> {
        session::subscribe(call, session, sink).await
    }

    fn session_kind(&self, target: &Target) -> Option<SessionKind> {
        let filter = TopicFilter::parse(&target.names().ok()?.join("/")).ok()?;
        Some(if filter.is_one_topic() { SessionKind::Topic } else { SessionKind::Filter })
    }

    fn client_id_prefix(&self, config: &BindingsConfig, target: &Target) -> Option<String> {
        Some(client_id_prefix(config, target).to_owned())
    }

    async fn open_empty_session(&self, call: Call<'_>, session: &str) -> Result<bool, Failure> {
        let connection = Broker::of(call).open(Some(session), 0).await?;
        let has_existed = connection.terms().is_session_present;
        connection.close().await;
        Ok(has_existed)
    }

    async fn delete_session(&self, call: Call<'_>, session: &str) -> Result<(), Failure> {
        Broker::of(call).delete_session(session).await
    }

    async fn drain(&self, call: Call<'_>, session: &str, sink: &mut SubscriptionSink) -> Result<(), Failure> {
        session::drain(call, session, sink).await
    }

    /// Logs in and, for a subscription, has the broker grant its topics in a session that ends with the check.
    async fn probe(&self, call: Call<'_>) -> Result<Vec<String>, Failure> {
        let Call { context, admitted, exchange } = call;
        if exchange.operation.is_command() {
            return super::command::probe(call).await;
        }
        let broker = Broker::of(call);
        if !exchange.operation.is_subscription() {
            broker.open(None, limits::RESPONSE_BYTES_MAX).await?.close().await;
            return Ok(Vec::new());
        }
        let route = Route::new(&context.policy, admitted.target(), &exchange.form, &mut None)?;
        let (mut connection, mut warnings) = broker.open_trial().await?;
        for (granted, topic) in route.topics().iter().enumerate() {
            connection.subscribe(topic).await?;
            let is_at_most_once = loop {
                match connection.next().await? {
                    Incoming::Subscribed { is_at_most_once } => break is_at_most_once,
                    Incoming::Rejected(reason) => return Err(route.rejection(granted, &reason)),
                    _ => {}
                }
            };
            if is_at_most_once {
                warnings.push(format!("the broker grants only QoS 0 for {topic}, so messages can be lost"));
            }
        }
        connection.close().await;
        Ok(warnings)
    }
}

/// Returns the topic that a form names in a term, or else in its URL.
fn topic_of(target: &Target, form: &Form) -> Result<String, Failure> {
    let filter = match form.terms.get("mqv:filter").and_then(Value::as_array).map(Vec::as_slice) {
        None => form.term("mqv:filter"),
        Some([filter]) => filter.as_str(),
        Some(_) => return Err(Failure::malformed("mqv:filter lists several topics; use an affordance for each")),
    };
    let topic = match form.term("mqv:topic").or(filter) {
        Some(topic) => topic.to_owned(),
        None => target.names()?.join("/"),
    };
    if topic.is_empty() { Err(Failure::malformed("form has no topic")) } else { Ok(topic) }
}

/// Sets a target's path to a single topic. Each topic level becomes a path segment.
///
/// # Errors
/// Returns a `Malformed` failure if the topic is empty, is too long or contains a wildcard.
pub(super) fn set_topic(target: &mut Target, topic: &str) -> Result<(), Failure> {
    if topic.is_empty() {
        return Err(Failure::malformed("form has no topic"));
    }
    check_unshared(topic)?;
    target.set_segments(&topic.split('/').collect::<Vec<_>>(), "+#")
}

/// Sets a target's path to the filter of a subscription, and validates the terms that concern its topics.
fn set_filter(target: &mut Target, form: &Form, topic: &str) -> Result<(), Failure> {
    check_unshared(topic)?;
    Will::of(form)?;
    NameRules::of(form)?;
    let filter = TopicFilter::parse(topic)?;
    if filter.has_rest() && topic.starts_with("spBv1.0/") {
        return Err(Failure::malformed("a Sparkplug topic cannot end with #; name its NDATA or DDATA topic"));
    }
    target.set_filter(&filter)
}

/// Rejects a shared subscription (MQTT 5, section 4.8.2, and the `$queue` prefix of EMQX). It would give the gateway
/// only some of a device's messages, and several brokers grant it without delivering anything.
///
/// # Errors
/// Returns a `Malformed` failure that names the plain topic.
pub(super) fn check_unshared(topic: &str) -> Result<(), Failure> {
    let shared = topic.strip_prefix("$share/").map(|rest| rest.split_once('/').map_or(rest, |(_, plain)| plain));
    match shared.or_else(|| topic.strip_prefix("$queue/")) {
        None => Ok(()),
        Some(plain) => Err(Failure::malformed(format!(
            "{topic} is a shared subscription, but each gateway needs every message; use {plain}. Several gateways \
             do not publish a message twice"
        ))),
    }
}
