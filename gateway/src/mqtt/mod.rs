//! The MQTT binding, over TCP or WebSocket. It uses MQTT 5 with a fallback to 3.1.1, and QoS 1.
//!
//! A read returns the first message on the property's topic, which arrives immediately if it is retained. A command is
//! published and completes when the broker acknowledges it for at least one subscriber. If the form has an
//! `mqv:responseTopic`, the command completes when the device responds on that topic instead.
//!
//! The idempotency key is sent as correlation data (MQTT 5) or as a member of a JSON object (3.1.1). The response must
//! repeat it in the same way.
mod binding;
mod broker;
mod connection;
mod packets;
mod route;
mod subscriber;
mod websocket;
mod will;

pub(crate) use binding::MqttBinding;
pub use will::{WILL_FIELD_TERM, WILL_PAYLOAD_TERM, WILL_TOPIC_TERM};

use crate::{
    binding::Call,
    error::Failure,
    exchange::{BindingResponse, Exchange},
    limits,
    policy::{Admitted, Policy},
    subscription::SubscriptionSink,
    thing::Operation,
};
use broker::Broker;
use bytes::Bytes;
use connection::MqttConnection;
use packets::{Incoming, MqttMessage, Version};
use route::Route;
use std::convert::Infallible;

const SESSION_LOST_WARNING: &str = "broker lost the gateway's session and its queued messages; enable persistence on the broker or raise its session expiry";

const CLEAN_SESSION_WARNING: &str =
    "messages were lost while the gateway was reconnecting, because session_seconds is 0";

/// Executes one read, write or invocation over MQTT.
///
/// # Errors
/// Returns a [`Failure`] with the code to report on chain.
async fn perform(call: Call<'_>) -> Result<BindingResponse, Failure> {
    let Call { context, admitted, exchange } = call;
    let topic = topic(admitted)?;
    let response_topic = response_topic(&context.policy, admitted, exchange)?;
    let mut connection = Broker::of(call).open(None, limits::RESPONSE_BYTES_MAX).await?;
    let response = if exchange.operation == Operation::ReadProperty {
        read(&mut connection, &topic).await
    } else {
        command(&mut connection, exchange, topic, response_topic).await
    };
    connection.close().await;
    response
}

async fn read(connection: &mut MqttConnection, topic: &str) -> Result<BindingResponse, Failure> {
    connection.subscribe(topic).await?;
    loop {
        match connection.next().await? {
            Incoming::MqttMessage(message) if topic_matches(&message.topic, topic) => return into_response(message),
            Incoming::TooLarge { .. } => return Err(Failure::too_large()),
            Incoming::Rejected(reason) => return Err(Failure::rejected_by_broker(&reason)),
            _ => {}
        }
    }
}

async fn command(
    connection: &mut MqttConnection,
    exchange: &Exchange,
    topic: String,
    response_topic: Option<String>,
) -> Result<BindingResponse, Failure> {
    if let Some(topic) = &response_topic {
        connection.subscribe(topic).await?;
        loop {
            match connection.next().await? {
                Incoming::Subscribed { .. } => break,
                Incoming::Rejected(reason) => return Err(Failure::rejected_by_broker(&reason)),
                // Ignore responses to other clients.
                _ => {}
            }
        }
    }
    let retain = exchange.form.terms.get("mqv:retain") == Some(&serde_json::Value::Bool(true));
    connection.terms().check_command(retain)?;
    let payload = match connection.version() {
        Version::V5 => exchange.body.clone(),
        Version::V311 => exchange.body_with_key(),
    };
    let id = connection
        .publish(MqttMessage {
            topic,
            payload: payload.unwrap_or_default().into(),
            retain,
            dup: false,
            id: 0,
            content_type: Some(exchange.form.content_type.clone()),
            response_topic: response_topic.clone(),
            correlation: Some(Bytes::copy_from_slice(&exchange.key)),
        })
        .await?;
    loop {
        match connection.next().await? {
            Incoming::Published { id: acked_id } if acked_id == id && response_topic.is_none() => {
                return into_response(MqttMessage::default());
            }
            // There is no subscriber, but the broker retains the message for future ones.
            Incoming::NoSubscribers if retain && response_topic.is_none() => {
                return into_response(MqttMessage::default());
            }
            Incoming::NoSubscribers if retain => {}
            Incoming::NoSubscribers => return Err(Failure::unreachable("the thing's topic has no subscribers")),
            Incoming::Rejected(reason) => return Err(Failure::rejected_by_broker(&reason)),
            Incoming::TooLarge { .. } => return Err(Failure::too_large()),
            Incoming::MqttMessage(message)
                if response_topic.as_ref().is_some_and(|topic| topic_matches(&message.topic, topic)) =>
            {
                let is_correlated = match connection.version() {
                    Version::V5 => message.correlation.as_deref() == Some(&exchange.key[..]),
                    Version::V311 => exchange.has_matching_key(&message.payload),
                };
                if is_correlated {
                    return into_response(message);
                }
            }
            _ => {}
        }
    }
}

/// Subscribes to a topic in the persistent session `session` and delivers messages until the connection fails.
///
/// # Errors
/// Returns the [`Failure`] that ended the connection.
async fn run_subscription(call: Call<'_>, session: &str, sink: &mut SubscriptionSink) -> Result<Infallible, Failure> {
    let Call { context, admitted, exchange } = call;
    let route = Route::new(&context.policy, admitted.target(), &exchange.form, &mut sink.sparkplug)?;
    let opening = async {
        let broker = Broker::of(call);
        let mut connection = broker.open(Some(&route.session(session)), route.payload_bytes_max()).await?;
        sink.connection.is_resumed = connection.terms().is_session_present;
        if std::mem::replace(&mut sink.had_session, true) && !sink.connection.is_resumed {
            sink.loss = Some(if broker.keeps_sessions() { SESSION_LOST_WARNING } else { CLEAN_SESSION_WARNING });
        }
        // Subscribe even in a resumed session, because the permission may have been revoked.
        route.subscribe(&mut connection, sink).await?;
        Ok::<_, Failure>(connection)
    };
    let limit = context.policy.config().attempt_timeout;
    let connection = tokio::time::timeout(limit, opening).await.map_err(|_| Failure::timeout())??;
    subscriber::run(connection, route, sink).await
}

/// Returns the topic that is encoded in the target's path.
fn topic(admitted: &Admitted) -> Result<String, Failure> {
    Ok(admitted.target().names()?.join("/"))
}

/// Returns whether a received topic matches the subscribed one. RabbitMQ stores topics with dots as separators, so it
/// delivers every dot as a slash.
fn topic_matches(received: &str, subscribed: &str) -> bool {
    received == subscribed || received == subscribed.replace('.', "/")
}

/// Returns the form's response topic, if any, after checking it against the allow list.
fn response_topic(policy: &Policy, admitted: &Admitted, exchange: &Exchange) -> Result<Option<String>, Failure> {
    let Some(topic) = exchange.form.term("mqv:responseTopic") else { return Ok(None) };
    let mut target = admitted.target().clone();
    binding::set_topic(&mut target, topic)?;
    policy.check_allow_list(&target)?;
    Ok(Some(topic.to_owned()))
}

fn into_response(message: MqttMessage) -> Result<BindingResponse, Failure> {
    if message.payload.len() > limits::RESPONSE_BYTES_MAX {
        return Err(Failure::too_large());
    }
    Ok(BindingResponse { content_type: message.content_type, body: message.payload, is_retained: message.retain })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matches_topic_with_dots_replaced_by_slashes() {
        for (received, expected) in
            [("plant/10.1/t", true), ("plant/10/1/t", true), ("plant/10-1/t", false), ("plant", false)]
        {
            assert_eq!(topic_matches(received, "plant/10.1/t"), expected, "{received}");
        }
        assert!(!topic_matches("plant/10.1/t", "plant/10/1/t"));
    }
}
