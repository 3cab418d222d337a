//! MQTT topic filters with placeholders, such as a fleet's `application/+/device/{{EUI}}/event/up`. The topic of a
//! single thing is a filter without wildcards.
use crate::{error::Failure, identity::Variables, limits::NAME_LEVELS_MAX, thing::Form};
use pervade_contracts::fleet::split_placeholder;
use serde::Deserialize;
use std::borrow::Cow;

/// The form term that gives the number of topic levels that the last placeholder may span. It defaults to 1.
pub const NAME_LEVELS_TERM: &str = "pervade:nameLevels";
/// The form term that lists the topic levels that never occur in a device's name.
pub const IGNORED_LEVELS_TERM: &str = "pervade:ignoredLevels";
/// The levels that are ignored in names that may span several: those that zigbee2mqtt uses for other purposes.
const IGNORED_LEVELS: [&str; 4] = ["bridge", "set", "get", "availability"];

#[derive(Debug, Clone, PartialEq, Eq)]
enum Level {
    Exactly(String),
    Any,
    Variable { before: String, name: String, after: String },
}

/// An MQTT topic filter in which each level is a literal, `+`, or text with one placeholder. It may end with `#`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TopicFilter {
    levels: Vec<Level>,
    /// Whether the filter ends with `#`, which here stands for one or more further levels. A broker also matches it
    /// with none, but an allow rule for the topics below a prefix does not cover the prefix itself.
    has_rest: bool,
}

impl TopicFilter {
    /// Parses a topic filter.
    ///
    /// # Errors
    /// Returns a `Malformed` failure if a level has two placeholders, because their boundary would be ambiguous.
    pub(crate) fn parse(topic: &str) -> Result<Self, Failure> {
        let level = |text: &str| match split_placeholder(text) {
            Some((.., after)) if split_placeholder(after).is_some() => {
                Err(Failure::malformed(format!("{text}: a topic level may contain only one placeholder")))
            }
            Some((before, name, after)) => {
                Ok(Level::Variable { before: before.into(), name: name.into(), after: after.into() })
            }
            None if text == "+" => Ok(Level::Any),
            None => Ok(Level::Exactly(text.into())),
        };
        let (fixed, has_rest) = topic.strip_suffix("/#").map_or((topic, false), |fixed| (fixed, true));
        Ok(Self { levels: fixed.split('/').map(level).collect::<Result<_, _>>()?, has_rest })
    }

    /// Returns whether the filter ends with `#`.
    pub(crate) fn has_rest(&self) -> bool {
        self.has_rest
    }

    /// Returns whether several topics of one device can match the filter.
    pub(crate) fn has_wildcard(&self) -> bool {
        self.has_rest || self.levels.contains(&Level::Any)
    }

    /// Returns whether the filter matches only one topic.
    pub(crate) fn is_one_topic(&self) -> bool {
        !self.has_rest && self.levels().all(|level| level.is_some())
    }

    /// Returns the levels of the filter before any `#`, with `None` for wildcards and placeholders.
    pub(crate) fn levels(&self) -> impl Iterator<Item = Option<&str>> {
        self.levels.iter().map(|level| match level {
            Level::Exactly(text) => Some(text.as_str()),
            _ => None,
        })
    }

    fn last_placeholder(&self) -> Option<usize> {
        self.levels.iter().rposition(|level| matches!(level, Level::Variable { .. }))
    }

    /// Matches a topic against the filter. Returns the placeholder values, or `None` if the topic does not match.
    pub(crate) fn captures(&self, topic: &str) -> Option<Variables> {
        self.captures_spanning(topic, 1)
    }

    /// Matches a topic in which the last placeholder spans `span` levels.
    fn captures_spanning(&self, topic: &str, span: usize) -> Option<Variables> {
        let mut texts = topic.split('/');
        let mut variables = Variables::new();
        let last = self.last_placeholder();
        for (position, level) in self.levels.iter().enumerate() {
            let text = texts.next()?;
            match level {
                Level::Exactly(literal) if literal == text => {}
                // RabbitMQ replaces every dot in a topic with a slash.
                Level::Exactly(literal) => {
                    let mut parts = literal.split('.');
                    if parts.next() != Some(text) || !parts.all(|part| texts.next() == Some(part)) {
                        return None;
                    }
                }
                Level::Any => {}
                Level::Variable { before, name, after } => {
                    let mut text = Cow::Borrowed(text);
                    for _ in 1..if Some(position) == last { span } else { 1 } {
                        text.to_mut().extend(["/", texts.next()?]);
                    }
                    let value = text.strip_prefix(before.as_str())?.strip_suffix(after.as_str())?;
                    match variables.iter().find(|(known, _)| known == name) {
                        Some((_, known)) if known != value => return None,
                        Some(_) => {}
                        None => variables.push((name.clone(), value.to_owned())),
                    }
                }
            }
        }
        (texts.next().is_some() == self.has_rest).then_some(variables)
    }
}

/// The rules for the names of a fleet's devices in topics.
#[derive(Debug)]
pub(crate) struct NameRules {
    levels_max: usize,
    ignored: Vec<String>,
}

impl NameRules {
    /// Reads the rules of a form.
    ///
    /// # Errors
    /// Returns a `Malformed` failure if a term has the wrong type or is out of range.
    pub(crate) fn of(form: &Form) -> Result<Self, Failure> {
        let levels_max = form.terms.get(NAME_LEVELS_TERM).map_or(Some(1), |term| usize::deserialize(term).ok());
        let levels_max = levels_max.filter(|levels| (1..=NAME_LEVELS_MAX).contains(levels)).ok_or_else(|| {
            Failure::malformed(format!("{NAME_LEVELS_TERM} must be an integer from 1 to {NAME_LEVELS_MAX}"))
        })?;
        let ignored = match form.terms.get(IGNORED_LEVELS_TERM) {
            Some(term) => Vec::deserialize(term)
                .map_err(|_| Failure::malformed(format!("{IGNORED_LEVELS_TERM} must be a list of strings")))?,
            None if levels_max > 1 => IGNORED_LEVELS.map(str::to_owned).to_vec(),
            None => Vec::new(),
        };
        Ok(Self { levels_max, ignored })
    }

    /// Returns the filters to send to the broker, one for each number of levels in a name. No topic matches two of them.
    pub(crate) fn subscriptions(&self, filter: &TopicFilter) -> Vec<String> {
        let last = filter.last_placeholder();
        let with_span = |span: usize| {
            let count = |position| if Some(position) == last { span } else { 1 };
            let levels = filter.levels().enumerate();
            let levels =
                levels.flat_map(|(position, level)| std::iter::repeat_n(level.unwrap_or("+"), count(position)));
            levels.chain(filter.has_rest.then_some("#")).collect::<Vec<_>>().join("/")
        };
        // Before `#`, a name has only one level, because nothing would show where it ends.
        (1..=if last.is_some() && !filter.has_rest { self.levels_max } else { 1 }).map(with_span).collect()
    }

    /// Matches a topic like [`TopicFilter::captures`], but with names that follow these rules.
    pub(crate) fn captures(&self, filter: &TopicFilter, topic: &str) -> Option<Variables> {
        let variables = (1..=self.levels_max).find_map(|span| filter.captures_spanning(topic, span))?;
        let mut levels = variables.iter().flat_map(|(_, value)| value.split('/'));
        (!levels.any(|level| self.ignored.iter().any(|ignored| ignored == level))).then_some(variables)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn rules(terms: Value) -> Result<NameRules, Failure> {
        NameRules::of(&Form { terms: terms.as_object().unwrap().clone(), ..Form::default() })
    }

    #[test]
    fn the_last_placeholder_may_span_levels() {
        let rules = rules(json!({ NAME_LEVELS_TERM: 3 })).unwrap();
        let filter = TopicFilter::parse("{{SITE}}/{{NAME}}/up").unwrap();
        assert_eq!(rules.subscriptions(&filter), ["+/+/up", "+/+/+/up", "+/+/+/+/up"]);
        let name = |topic: &str| rules.captures(&filter, topic).map(|variables| variables[1].1.clone());
        for expected in ["hall", "east/hall", "east/up/R & D"] {
            assert_eq!(name(&format!("a/{expected}/up")).as_deref(), Some(expected));
        }
        for other in ["a/b/c/d/e/up", "a/hall/set/up", "a/bridge/state/up", "a/up"] {
            assert_eq!(name(other), None, "{other}");
        }
        assert_eq!(rules.subscriptions(&TopicFilter::parse("a/b").unwrap()), ["a/b"]);
    }

    #[test]
    fn matches_the_layouts_of_real_systems() {
        let rules = rules(json!({})).unwrap();
        for (filter, subscribed, topic) in [
            ("devices/{{N}}/messages/events/#", "devices/+/messages/events/#", "devices/a/messages/events/"),
            ("te/device/{{N}}///m/+", "te/device/+///m/+", "te/device/a///m/environment"),
            ("$aws/things/{{N}}/shadow/update", "$aws/things/+/shadow/update", "$aws/things/a/shadow/update"),
            ("/json/key/{{N}}/attrs", "/json/key/+/attrs", "/json/key/a/attrs"),
            ("homie/{{N}}/#", "homie/+/#", "homie/a/engine/temperature"),
        ] {
            let filter = TopicFilter::parse(filter).unwrap();
            assert_eq!(rules.subscriptions(&filter), [subscribed]);
            assert_eq!(rules.captures(&filter, topic), Some(vec![("N".into(), "a".into())]), "{topic}");
        }
        assert_eq!(TopicFilter::parse("homie/{{N}}/#").unwrap().captures("homie/a"), None);
    }

    #[test]
    fn validates_the_name_rules() {
        assert!(rules(json!({ NAME_LEVELS_TERM: NAME_LEVELS_MAX })).is_ok());
        for levels in [json!(0), json!(NAME_LEVELS_MAX + 1), json!("2")] {
            assert!(rules(json!({ NAME_LEVELS_TERM: levels })).is_err());
        }
        let filter = TopicFilter::parse("{{NAME}}").unwrap();
        let own = rules(json!({ NAME_LEVELS_TERM: 2, IGNORED_LEVELS_TERM: ["cmd"] })).unwrap();
        assert!(own.captures(&filter, "a/set").is_some() && own.captures(&filter, "a/cmd").is_none());
        assert!(rules(json!({})).unwrap().captures(&filter, "bridge").is_some());
    }

    #[test]
    fn extracts_placeholder_values_from_topic() {
        let filter = TopicFilter::parse("v1.0/+/shelly-{{MAC}}/{{MAC}}/up").unwrap();
        assert_eq!(filter.levels().collect::<Vec<_>>(), [Some("v1.0"), None, None, None, Some("up")]);
        for topic in ["v1.0/a/shelly-07/07/up", "v1/0/a/shelly-07/07/up"] {
            assert_eq!(filter.captures(topic), Some(vec![("MAC".into(), "07".into())]));
        }
        for other in
            ["v1.0/a/plug-07/07/up", "v1.0/a/shelly-07/08/up", "v1.0/a/shelly-07/07", "v1.0/a/shelly-07/07/up/x"]
        {
            assert_eq!(filter.captures(other), None, "{other}");
        }
        assert!(TopicFilter::parse("a/{{A}}-{{B}}").is_err());
    }
}
