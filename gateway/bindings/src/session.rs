//! The place in which a broker keeps the messages of a subscription. Two versions of an affordance are compared by it.
use crate::target::Target;

/// The kinds of places, which differ in what identifies them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SessionKind {
    /// An MQTT session for one topic. Its client ID is the same for every topic.
    Topic,
    /// An MQTT session for a filter, which is part of its client ID.
    Filter,
    /// The gateway's own AMQP queue. Its name is the same for every exchange and routing key.
    OwnQueue,
    /// An AMQP queue that the form names.
    NamedQueue,
}

/// The MQTT session or the AMQP queue of a subscription. See [`crate::Bindings::session`].
#[derive(Debug, Clone)]
pub struct BrokerSession {
    target: Target,
    kind: SessionKind,
}

impl BrokerSession {
    /// Returns the session of a subscription to `target`, if its protocol has sessions.
    pub(crate) fn at(target: Target) -> Option<Self> {
        let kind = target.scheme.profile().binding.session_kind(&target)?;
        Some(Self { target, kind })
    }

    pub(crate) fn target(&self) -> &Target {
        &self.target
    }

    /// Returns whether any affordance can continue this session, and not only the one that has started it.
    pub fn is_transferable(&self) -> bool {
        self.kind == SessionKind::NamedQueue
    }

    /// Returns whether `next` may continue this session, which must not be drained until that is ruled out.
    ///
    /// A broker can have several names and ports, and a drain deletes a session of the gateway's own. Brokers are
    /// therefore compared only for a named queue.
    pub fn is_continued_by(&self, next: &Self) -> bool {
        self.has_same_name(next) && (self.kind != SessionKind::NamedQueue || self.has_same_broker(next))
    }

    /// Returns whether `next` is certain to continue this session, because it also names the same broker.
    pub fn is_same(&self, next: &Self) -> bool {
        self.has_same_name(next) && self.has_same_broker(next)
    }

    /// Returns whether both may be the same session, so that they cannot be connected at once.
    pub fn excludes(&self, other: &Self) -> bool {
        self.has_same_name(other) || (self.has_same_client_id(other) && self.has_same_broker(other))
    }

    /// Returns whether both have one client ID whatever their topics, provided that they belong to one affordance.
    pub fn has_same_client_id(&self, other: &Self) -> bool {
        self.kind == SessionKind::Topic && other.kind == SessionKind::Topic
    }

    /// Returns whether both are the same session if their brokers are the same, which can have several names.
    pub fn has_same_name(&self, other: &Self) -> bool {
        let is_same_place = match self.kind {
            SessionKind::OwnQueue => self.virtual_host() == other.virtual_host(),
            SessionKind::Topic | SessionKind::Filter | SessionKind::NamedQueue => self.target.path == other.target.path,
        };
        self.kind == other.kind && is_same_place
    }

    fn has_same_broker(&self, other: &Self) -> bool {
        self.target.host == other.target.host && self.target.port == other.target.port
    }

    /// Returns the first segment of the path.
    fn virtual_host(&self) -> Option<&str> {
        self.target.path.split('/').nth(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Bindings, BindingsConfig, DescriptionOrigin, Operation, SystemResolver, Tenant, Thing};
    use serde_json::json;

    /// Returns the session of an event with these forms, at a gateway that allows only `amqp://allowed.example`.
    fn session(urls: &[&str]) -> Option<BrokerSession> {
        let mut config = BindingsConfig::default();
        config.allow_url("amqp://allowed.example", &[Tenant::Anyone]).unwrap();
        let forms = Vec::from_iter(urls.iter().map(|url| json!({ "href": url })));
        let description = json!({ "events": { "e": { "forms": forms } } }).to_string();
        let thing = Thing::parse(description.as_bytes()).unwrap().with_origin(DescriptionOrigin::Operator);
        Bindings::new(config, SystemResolver).unwrap().session(&thing, Operation::SubscribeEvent, "e")
    }

    #[test]
    fn session_is_continued_only_by_a_form_that_reads_its_messages() {
        for (old, new, is_continued, is_excluded) in [
            ("amqp://a.example/v/queue", "amqp://a.example/v/queue", true, true),
            ("amqp://a.example/v/queue", "amqp://a.example/v/other", false, false),
            ("amqp://a.example/v/queue", "amqp://b.example/v/queue", false, true),
            ("amqp://a.example/v/queue", "mqtt://a.example/v/queue", false, false),
            ("amqp://a.example/v/exchange/key", "amqp://b.example/v/other/other", true, true),
            ("amqp://a.example/v/exchange/key", "amqp://a.example/w/exchange/key", false, false),
            ("amqp://a.example/v/exchange/key", "amqp://a.example/v/queue", false, false),
            ("mqtt://a.example/door", "mqtt://b.example/door", true, true),
            ("mqtt://a.example/door", "mqtt://a.example/window", false, true),
            ("mqtt://a.example/door", "mqtt://b.example/window", false, false),
        ] {
            let earlier = session(&[old]).unwrap();
            let later = session(&[new]).unwrap();
            assert_eq!(earlier.is_continued_by(&later), is_continued, "{old} {new}");
            assert_eq!(earlier.excludes(&later), is_excluded, "{old} {new}");
        }
        assert!(session(&["http://a.example/door"]).is_none());
    }

    #[test]
    fn session_is_that_of_the_first_allowed_form() {
        let kind = |second: &str| session(&["mqtt://a.example/door", second]).unwrap().kind;
        assert_eq!(kind("amqp://allowed.example/v/queue"), SessionKind::NamedQueue);
        assert_eq!(kind("amqp://a.example/v/queue"), SessionKind::Topic);
    }
}
