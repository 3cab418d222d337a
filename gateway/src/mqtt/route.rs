//! [`Route`]: which topics a subscription has, and whose messages are those that come on them.
use super::{connection::Connection, packets::Post};
use crate::{
    error::Failure,
    filter::{TopicFilter, Variables},
    limits,
    policy::Policy,
    sparkplug::{Event, Host},
    subscription::{Delivery, Line},
    target::Target,
};
use alloy_primitives::{hex, keccak256};
use bytes::Bytes;
use std::time::Instant;

/// A message of a thing, before it has a receipt.
#[derive(Default)]
pub(super) struct Routed {
    pub(super) body: Bytes,
    pub(super) content_type: Option<String>,
    pub(super) delivery: Delivery,
    pub(super) variables: Variables,
    pub(super) is_death: bool,
}

/// From topics to things.
pub(super) struct Route<'a> {
    policy: &'a Policy,
    target: &'a Target,
    filter: TopicFilter,
    /// As they are subscribed to.
    topics: Vec<String>,
    is_sparkplug: bool,
}

impl<'a> Route<'a> {
    /// The route for a target, which is that of a fleet if there is a filter.
    ///
    /// # Errors
    /// The operator does not allow all of its topics.
    pub(super) fn new(
        policy: &'a Policy,
        target: &'a Target,
        filter: Option<TopicFilter>,
        line: &mut Line,
    ) -> Result<Self, Failure> {
        let topic = target.names()?.join("/");
        let filter = filter.map_or_else(|| TopicFilter::parse(&topic), Ok)?;
        line.sparkplug = line.sparkplug.take().filter(|host| host.follows(&topic)).or_else(|| Host::new(&topic));
        let topics = line.sparkplug.iter().flat_map(Host::topics).chain([topic]).collect();
        let route = Self { policy, target, filter, topics, is_sparkplug: line.sparkplug.is_some() };
        route.topics.iter().try_for_each(|topic| route.allow(topic))?;
        Ok(route)
    }

    fn allow(&self, topic: &str) -> Result<(), Failure> {
        let mut target = self.target.clone();
        target.name_filter(&TopicFilter::parse(topic)?)?;
        self.policy.list(&target)
    }

    fn is_one_topic(&self) -> bool {
        !self.is_sparkplug && self.filter.levels().all(|level| level.is_some())
    }

    /// The name of its session. A message does not tell which filter brought it, so an old one could not be ended: other filters
    /// get another session.
    pub(super) fn session(&self, name: &str) -> String {
        match self.is_one_topic() {
            true => name.to_owned(),
            false => format!("pv{:.20}", hex::encode(keccak256(format!("{name}{}", self.target.path)))),
        }
    }

    /// Births are larger than other messages.
    pub(super) fn payload_bytes_max(&self) -> usize {
        if self.is_sparkplug { limits::ANSWER_BYTES_MAX } else { limits::UPLINK_BYTES_MAX }
    }

    pub(super) async fn subscribe(&self, connection: &mut Connection, line: &mut Line) -> Result<(), Failure> {
        for topic in &self.topics {
            connection.subscribe(topic).await?;
        }
        let asked = line.sparkplug.as_mut().map(|host| host.begin(Instant::now()));
        self.carry_out(connection, asked.unwrap_or_default(), line).await.map(drop)
    }

    /// The messages of things in one from the broker.
    ///
    /// # Errors
    /// The connection fails.
    pub(super) async fn take(
        &self,
        connection: &mut Connection,
        post: Post,
        line: &mut Line,
    ) -> Result<Vec<Routed>, Failure> {
        let delivery = match (post.retain, post.dup) {
            (true, _) => Delivery::Retained,
            (false, true) => Delivery::Again,
            (false, false) => Delivery::First,
        };
        if let Some(host) = &mut line.sparkplug {
            let events = host.take(&post.topic, &post.payload, Instant::now());
            let events = events.map_err(|failure| line.complain(failure)).unwrap_or_default();
            let messages = self.carry_out(connection, events, line).await?;
            return Ok(messages.into_iter().map(|routed| Routed { delivery, ..routed }).collect());
        }
        let Some(variables) = self.filter.read(&post.topic) else {
            if self.is_one_topic() {
                // The session is older than the description, which names another topic now.
                connection.unsubscribe(&post.topic).await?;
            }
            return Ok(Vec::new());
        };
        Ok(vec![Routed { body: post.payload, content_type: post.content_type, delivery, variables, is_death: false }])
    }

    async fn carry_out(
        &self,
        connection: &mut Connection,
        events: Vec<Event>,
        line: &Line,
    ) -> Result<Vec<Routed>, Failure> {
        let mut messages = Vec::new();
        for event in events {
            let (topic, routed) = match event {
                Event::Data { topic, payload } => (topic, Routed { body: payload.into(), ..Routed::default() }),
                Event::Death { topic } => (topic, Routed { is_death: true, ..Routed::default() }),
                Event::Rebirth { topic, payload, is_repeated } => {
                    if is_repeated {
                        line.complain(Failure::malformed(format!(
                            "data are dropped: no birth follows a rebirth request to {topic}; restart that edge node"
                        )));
                    }
                    match self.allow(&topic) {
                        Ok(()) => {
                            connection.announce(Post { topic, payload: payload.into(), ..Post::default() }).await?
                        }
                        Err(failure) => line.complain(Failure::not_allowed(format!(
                            "an edge node is not heard until its next birth, and cannot be asked for it: {}",
                            failure.reason
                        ))),
                    }
                    continue;
                }
            };
            messages.extend(self.filter.read(&topic).map(|variables| Routed { variables, ..routed }));
        }
        Ok(messages)
    }
}
