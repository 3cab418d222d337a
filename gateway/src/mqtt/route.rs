//! Determines the topics of a subscription and attributes incoming messages to things.
use super::{connection::MqttConnection, packets::MqttMessage, will::Will};
use crate::{
    error::Failure,
    filter::{TopicFilter, Variables},
    limits,
    policy::Policy,
    sparkplug::{SparkplugEvent, SparkplugHost},
    subscription::{Delivery, Presence, SubscriptionSink},
    target::Target,
    thing::Form,
};
use alloy_primitives::{hex, keccak256};
use bytes::Bytes;
use std::time::Instant;

/// A device message that does not have an ack handle yet.
#[derive(Default)]
pub(super) struct RoutedMessage {
    pub(super) body: Bytes,
    pub(super) content_type: Option<String>,
    pub(super) delivery: Delivery,
    pub(super) variables: Variables,
    pub(super) presence: Option<Presence>,
}

/// The topics of one subscription, with the filter that maps them to things.
pub(super) struct Route<'a> {
    policy: &'a Policy,
    target: &'a Target,
    filter: TopicFilter,
    /// The topic filters that are sent to the broker.
    topics: Vec<String>,
    is_sparkplug: bool,
    will: Will,
}

impl<'a> Route<'a> {
    /// Creates the route for the target of a form.
    ///
    /// # Errors
    /// Returns an error if the form's will is invalid, or if the allow list does not cover all of the route's topics.
    pub(super) fn new(
        policy: &'a Policy,
        target: &'a Target,
        form: &Form,
        sink: &mut SubscriptionSink,
    ) -> Result<Self, Failure> {
        let topic = target.names()?.join("/");
        let will = Will::of(form)?;
        let filter = form.filter.clone().map_or_else(|| TopicFilter::parse(&topic), Ok)?;
        sink.sparkplug =
            sink.sparkplug.take().filter(|host| host.has_topic(&topic)).or_else(|| SparkplugHost::new(&topic));
        // The will comes last, so that a retained will is delivered after the retained data that it outdates.
        let will_topic = will.topic.as_ref().map(|will| will.subscription.clone()).filter(|will| *will != topic);
        let topics = match &sink.sparkplug {
            Some(host) => host.topics().into_iter().chain([topic]).collect(),
            None => std::iter::once(topic).chain(will_topic).collect(),
        };
        let route = Self { policy, target, filter, topics, is_sparkplug: sink.sparkplug.is_some(), will };
        route.topics.iter().try_for_each(|topic| route.allow(topic))?;
        Ok(route)
    }

    fn allow(&self, topic: &str) -> Result<(), Failure> {
        let mut target = self.target.clone();
        target.set_filter(&TopicFilter::parse(topic)?)?;
        self.policy.check_allow_list(&target)
    }

    fn is_one_topic(&self) -> bool {
        !self.is_sparkplug && self.filter.levels().all(|level| level.is_some())
    }

    /// Returns the session name to use at the broker.
    ///
    /// A message does not identify the filter that matched it, so an outdated wildcard filter cannot be unsubscribed.
    /// Each wildcard filter therefore gets its own session.
    pub(super) fn session(&self, name: &str) -> String {
        match self.is_one_topic() {
            true => name.to_owned(),
            false => format!("pv{:.20}", hex::encode(keccak256(format!("{name}{}", self.target.path)))),
        }
    }

    /// Returns the maximum payload size. It is higher for Sparkplug because birth certificates are large.
    pub(super) fn payload_bytes_max(&self) -> usize {
        if self.is_sparkplug { limits::RESPONSE_BYTES_MAX } else { limits::UPLINK_BYTES_MAX }
    }

    pub(super) async fn subscribe(
        &self,
        connection: &mut MqttConnection,
        sink: &mut SubscriptionSink,
    ) -> Result<(), Failure> {
        for topic in &self.topics {
            connection.subscribe(topic).await?;
        }
        let rebirths = sink.sparkplug.as_mut().map(|host| host.on_connect(Instant::now()));
        self.handle_events(connection, rebirths.unwrap_or_default(), sink).await.map(drop)
    }

    /// Converts one message from the broker into zero or more device messages.
    ///
    /// # Errors
    /// Returns an error if the connection fails.
    pub(super) async fn handle_message(
        &self,
        connection: &mut MqttConnection,
        message: MqttMessage,
        sink: &mut SubscriptionSink,
    ) -> Result<Vec<RoutedMessage>, Failure> {
        let delivery = match (message.retain, message.dup) {
            (true, _) => Delivery::Retained,
            (false, true) => Delivery::Redelivered,
            (false, false) => Delivery::First,
        };
        if let Some(host) = &mut sink.sparkplug {
            let events = host.handle_message(&message.topic, &message.payload, Instant::now());
            let events = events.map_err(|failure| sink.report_error(failure)).unwrap_or_default();
            let messages = self.handle_events(connection, events, sink).await?;
            return Ok(messages.into_iter().map(|routed| RoutedMessage { delivery, ..routed }).collect());
        }
        let will_variables = self.will.topic.as_ref().and_then(|will| will.filter.captures(&message.topic));
        let (variables, presence) = match (self.filter.captures(&message.topic), will_variables) {
            (Some(variables), will) if self.will.is_among_data(&message.payload, will.is_some()) => {
                (variables, Some(Presence::Offline))
            }
            (Some(variables), _) => {
                let (body, content_type) = (message.payload, message.content_type);
                return Ok(vec![RoutedMessage { body, content_type, delivery, variables, presence: None }]);
            }
            (None, Some(variables)) => (variables, self.will.presence(&message.payload)),
            (None, None) => {
                if self.is_one_topic() {
                    // The session still has a subscription from an earlier version of the description.
                    connection.unsubscribe(&message.topic).await?;
                }
                return Ok(Vec::new());
            }
        };
        let routed = RoutedMessage { delivery, variables, presence, ..RoutedMessage::default() };
        Ok(Vec::from_iter(presence.map(|_| routed)))
    }

    async fn handle_events(
        &self,
        connection: &mut MqttConnection,
        events: Vec<SparkplugEvent>,
        sink: &SubscriptionSink,
    ) -> Result<Vec<RoutedMessage>, Failure> {
        let mut messages = Vec::new();
        for event in events {
            let (topic, routed) = match event {
                SparkplugEvent::Data { topic, payload } => {
                    (topic, RoutedMessage { body: payload.into(), ..RoutedMessage::default() })
                }
                SparkplugEvent::Death { topic } => {
                    (topic, RoutedMessage { presence: Some(Presence::Offline), ..RoutedMessage::default() })
                }
                SparkplugEvent::Rebirth { topic, payload, is_repeated } => {
                    if is_repeated {
                        sink.report_error(Failure::malformed(format!(
                            "dropping data: no birth after a rebirth request to {topic}; restart the edge node"
                        )));
                    }
                    match self.allow(&topic) {
                        Ok(()) => {
                            connection
                                .publish_qos0(MqttMessage { topic, payload: payload.into(), ..MqttMessage::default() })
                                .await?
                        }
                        Err(failure) => sink.report_error(Failure::not_allowed(format!(
                            "cannot request a rebirth, so the edge node is ignored until its next birth: {}",
                            failure.reason
                        ))),
                    }
                    continue;
                }
            };
            messages.extend(self.filter.captures(&topic).map(|variables| RoutedMessage { variables, ..routed }));
        }
        Ok(messages)
    }
}
